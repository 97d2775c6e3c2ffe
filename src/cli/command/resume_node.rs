//! `gossip resume-node`.

use crate::api::Change;
use crate::cli::node_changes::{NodesArgs, each};
use crate::cli::{Error, Global};

pub(crate) const EXAMPLES: &str = "\
Examples:
  gossip resume-node 4
  gossip resume-node 1,3

Has no effect on a node that is not paused.";

/// Resumes the nodes, and reports any that were not paused.
pub(crate) fn run(global: &Global, args: &NodesArgs) -> Result<(), Error> {
    let network = &global.network;
    each(global, args, |state, node| {
        let was_paused = state.resume_node(network, node)?;
        let document = Change::Resumed { resumed: was_paused };
        let text = if was_paused { "resumed" } else { "was not paused" };
        Ok((document, format!("node {node} {text}\n")))
    })
}
