//! The lines that `-v` prints about queries to nodes.

use super::output;
use super::render::{count, time, word};
use crate::network::query::Diagnostic;

pub(super) fn log_query(diagnostic: Diagnostic<'_>) {
    output::detail(|| match diagnostic {
        Diagnostic::NodeResponded(node, time) => {
            format!("node {node} answered in {}", time::span(time))
        }
        Diagnostic::NodesResponded(nodes, time) => {
            format!("{} answered in {}", count(nodes as u64, "node"), time::span(time))
        }
        Diagnostic::Surveyed(node, time) => {
            format!("node {node} surveyed the cluster in {}", time::span(time))
        }
        Diagnostic::SurveyFailed(node, error) => {
            format!("node {node} could not survey the cluster: {error}")
        }
        Diagnostic::NodeMissing(node, state) => {
            format!("node {} at {} is {}", node.node, node.addr, word(&state))
        }
    });
}
