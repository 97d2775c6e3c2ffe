//! `gossip kill-node`.

use crate::api::Change;
use crate::cli::node_changes::{NodesArgs, each};
use crate::cli::{Error, Global};

pub(crate) const EXAMPLES: &str = "\
Examples:
  gossip kill-node 4
  gossip kill-node 4-6

Sends SIGKILL to the node's process to simulate a crash, so its neighbours have to detect the
failure. `gossip start-node 4` restarts it.";

/// Kills the nodes.
pub(crate) fn run(global: &Global, args: &NodesArgs) -> Result<(), Error> {
    each(global, args, |state, node| {
        state.kill_node(&global.network, node)?;
        Ok((Change::Killed { killed: true }, format!("node {node} killed\n")))
    })
}
