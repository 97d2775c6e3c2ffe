//! `gossip remove-node`.

use crate::api::Change;
use crate::cli::node_changes::{NodesArgs, each};
use crate::cli::{Error, Global, stop};

pub(crate) const EXAMPLES: &str = "\
Examples:
  gossip remove-node 9
  gossip remove-node 4-6,9

The node notifies its neighbours, which link to each other, and exits. A node that does not
respond (because it is paused, for example) is killed, and its neighbours have to detect the
failure.

A node first passes its stored messages to the neighbours that lack them, for up to 8 s by
default. If that fails and the node has no data directory, the command names the messages and
exits with 1.";

/// Asks the nodes to leave and waits until they exit.
pub(crate) fn run(global: &Global, args: &NodesArgs) -> Result<(), Error> {
    let network = &global.network;
    each(global, args, |state, node| {
        let outcome = state.remove_node(network, node)?;
        stop::check_clean(&outcome)?;
        let killed = !outcome.report.signalled.is_empty();
        let text = if killed {
            format!("node {node} did not leave network {network} gracefully and was killed\n")
        } else if !outcome.detached.is_empty() {
            format!("node {node} was detached from network {network}; its program still runs\n")
        } else {
            format!("node {node} left network {network}\n")
        };
        Ok((Change::Removed { removed: true, killed }, text))
    })
}
