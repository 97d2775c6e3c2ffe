//! `gossip pause-node`.

use crate::api::Change;
use crate::cli::node_changes::{NodesArgs, each};
use crate::cli::{Error, Global};

pub(crate) const EXAMPLES: &str = "\
Examples:
  gossip pause-node 4
  gossip pause-node 1,3

Stops the node's process where it is (SIGSTOP), as if the machine had frozen: after a while the
others take it for dead. `gossip resume-node 4` lets it go on, and catch up.";

/// Stops nodes where they are.
pub(crate) fn run(global: &Global, args: &NodesArgs) -> Result<(), Error> {
    each(global, args, |state, node| {
        state.pause_node(&global.network, node)?;
        Ok((Change::Paused { paused: true }, format!("node {node} paused\n")))
    })
}
