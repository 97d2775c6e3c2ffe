//! Descriptions of a network that several commands print.

use std::net::SocketAddr;

use gossip_protocol::NodeId;
use gossip_sim::analysis::trace::NodeState;

use super::render::{count, word};
use crate::network::{self, Record, Rewiring};

/// `14 of 16 up, 1 down, 1 removed`.
pub(crate) fn states_text(states: impl Iterator<Item = NodeState>) -> String {
    let nodes: Vec<NodeState> = states.collect();
    let with = |state| nodes.iter().filter(|other| **other == state).count();
    let mut text = format!("{} of {} up", with(NodeState::Up), nodes.len());
    for state in [NodeState::Silent, NodeState::Paused, NodeState::Down, NodeState::Removed] {
        match with(state) {
            0 => {}
            number => text.push_str(&format!(", {number} {}", word(&state))),
        }
    }
    text
}

pub(crate) fn metrics_addr(record: &Record, node: NodeId) -> Option<SocketAddr> {
    network::metrics_addr(
        record.settings.metrics?,
        NodeId(node.0.checked_sub(record.number_base())?),
    )
}

/// The nodes' metrics URLs, if enabled.
pub(crate) fn metrics_text(record: &Record) -> Option<String> {
    let node = NodeId(record.number_base() + 1);
    let first = metrics_addr(record, node)?;
    Some(format!("http://{first}/metrics for node {node}, and consecutive ports for the others"))
}

/// The lowest and highest port of the network's nodes.
pub(crate) fn ports(record: &Record) -> Option<(u16, u16)> {
    let ports = || record.nodes.iter().map(|node| node.addr.port());
    Some((ports().min()?, ports().max()?))
}

/// `7001 to 7016`.
pub(crate) fn ports_text(record: &Record) -> String {
    match ports(record) {
        None => "none".into(),
        Some((first, last)) if first == last => first.to_string(),
        Some((first, last)) => format!("{first} to {last}"),
    }
}

/// Describes the requested bounds and seed. Actual degrees change as old links are dropped.
pub(crate) fn rewiring_text(rewiring: &Rewiring) -> String {
    let Rewiring { min_peers, max_peers, seed } = rewiring;
    let range = if min_peers == max_peers {
        count(*min_peers, "peer")
    } else {
        format!("{min_peers} to {max_peers} peers")
    };
    format!("{range} assigned per node, seed {seed}")
}
