//! `gossip remove-node`.

use crate::api::Change;
use crate::cli::node_changes::{NodesArgs, each};
use crate::cli::{Error, Global};

pub(crate) const EXAMPLES: &str = "\
Examples:
  gossip remove-node 9
  gossip remove-node 4-6,9

The node says goodbye to its neighbours, which close ranks, and ends. A node that does not answer
(paused, for instance) is killed, and its neighbours find out by themselves.";

/// Has nodes leave, and returns when they are gone.
pub(crate) fn run(global: &Global, args: &NodesArgs) -> Result<(), Error> {
    let network = &global.network;
    each(global, args, |state, node| {
        let killed = state.remove_node(network, node)?;
        let text = if killed {
            format!("node {node} did not leave network {network} by itself, and was killed\n")
        } else {
            format!("node {node} left network {network}\n")
        };
        Ok((Change::Removed { removed: true, killed }, text))
    })
}
