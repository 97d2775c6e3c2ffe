//! `gossip start-node`.

use crate::cli::node_changes::{NodesArgs, each, started_json, started_text};
use crate::cli::{Error, Global, launched};

pub(crate) const EXAMPLES: &str = "\
Examples:
  gossip start-node 9
  gossip start-node 4-6

Restarts nodes that were removed, were killed or crashed. A node keeps its number and address. It
starts as a new incarnation with an empty store and fetches the messages it missed. Its message
numbers start over: 9.1@2 is the first message of node 9's second incarnation.";

/// Restarts the nodes and waits until they respond.
pub(crate) fn run(global: &Global, args: &NodesArgs) -> Result<(), Error> {
    let program = launched::this_program()?;
    each(global, args, |state, node| {
        let started = state.start_node(&global.network, node, &program)?;
        Ok((started_json(&started), started_text(&started)))
    })
}
