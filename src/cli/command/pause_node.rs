//! `gossip pause-node`.

use crate::api::Change;
use crate::cli::node_changes::{NodesArgs, each};
use crate::cli::{Error, Global};

pub(crate) const EXAMPLES: &str = "\
Examples:
  gossip pause-node 4
  gossip pause-node 1,3

Sends SIGSTOP to the node's process to simulate a frozen machine. After a timeout, its neighbours
declare it dead. After `gossip resume-node 4`, it continues and catches up.";

/// Suspends the nodes.
pub(crate) fn run(global: &Global, args: &NodesArgs) -> Result<(), Error> {
    each(global, args, |state, node| {
        state.pause_node(&global.network, node)?;
        Ok((Change::Paused { paused: true }, format!("node {node} paused\n")))
    })
}
