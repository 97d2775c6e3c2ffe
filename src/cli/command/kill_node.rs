//! `gossip kill-node`.

use crate::api::Change;
use crate::cli::node_changes::{NodesArgs, each};
use crate::cli::{Error, Global};

pub(crate) const EXAMPLES: &str = "\
Examples:
  gossip kill-node 4
  gossip kill-node 4-6

Ends the node's process at once (SIGKILL), as a crash would: its neighbours have to find out by
themselves. `gossip start-node 4` brings it back.";

/// Ends nodes at once.
pub(crate) fn run(global: &Global, args: &NodesArgs) -> Result<(), Error> {
    each(global, args, |state, node| {
        state.kill_node(&global.network, node)?;
        Ok((Change::Killed { killed: true }, format!("node {node} killed\n")))
    })
}
