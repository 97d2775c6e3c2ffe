//! `gossip start-node`.

use crate::cli::node_changes::{NodesArgs, each, started_json, started_text};
use crate::cli::{Error, Global, launched};

pub(crate) const EXAMPLES: &str = "\
Examples:
  gossip start-node 9
  gossip start-node 4-6

Brings back nodes that were removed, killed or died: with the same number and address, as a new
incarnation with an empty store, which fetches what it missed. Its messages are numbered anew:
9.1@2 is the first message of node 9 after its second start.";

/// Starts nodes again, and returns when they answer.
pub(crate) fn run(global: &Global, args: &NodesArgs) -> Result<(), Error> {
    let program = launched::this_program()?;
    each(global, args, |state, node| {
        let started = state.start_node(&global.network, node, &program)?;
        Ok((started_json(&started), started_text(&started)))
    })
}
