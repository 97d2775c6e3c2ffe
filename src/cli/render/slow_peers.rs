//! Formats the slow peers that apply backpressure to a network's senders.

use std::collections::BTreeMap;

use gossip_protocol::{NodeId, SlowPeers, Statistics, TransportStatus};
use gossip_sim::analysis::trace::NodeState;

use super::{count, escape, nodes_text};
use crate::api::{SlowPeer, SlowPeerReport};
use crate::network::cluster::{Names, Observed};

/// Combines the nodes' answers. A slow peer is listed once, with all nodes that wait for it.
pub(crate) fn json(
    nodes: &[Observed<TransportStatus>],
    statistics: &[Observed<Statistics>],
    names: &Names,
) -> SlowPeerReport {
    let mut report = SlowPeerReport {
        held_for_disk: nodes_with(statistics, "senders_held_for_disk"),
        held_for_only_copies: nodes_with(statistics, "senders_held_for_only_copies"),
        ..SlowPeerReport::default()
    };
    let mut slow = BTreeMap::new();

    for Observed { node, state, answer } in nodes {
        let Some(status) = answer else {
            if state.lives() {
                report.unknown_at.push(*node);
            }
            continue;
        };

        if status.senders_held {
            report.held.push(*node);
        }
        if status.slow_peers == SlowPeers::Skip {
            report.skipping.push(*node);
        }

        for peer in &status.waiting_for {
            let entry = slow.entry(peer.node).or_insert_with(|| SlowPeer {
                node: peer.node,
                name: names.get(&peer.node).cloned(),
                addr: peer.addr,
                reported_by: Vec::new(),
            });
            entry.reported_by.push(*node);
        }
    }

    report.waiting_for = slow.into_values().collect();
    report
}

/// Returns the nodes at which a gauge is 1.
fn nodes_with(statistics: &[Observed<Statistics>], gauge: &str) -> Vec<NodeId> {
    let is_set = |it: &Statistics| it.get(gauge) == Some(1);
    let nodes = statistics.iter().filter(|node| node.answer.as_ref().is_some_and(is_set));
    nodes.map(|node| node.node).collect()
}

/// The lines of `status`; none if all nodes report that no sender is held.
pub(crate) fn text(report: &SlowPeerReport, nodes: &[Observed<TransportStatus>]) -> String {
    let mut text: String = report.waiting_for.iter().map(peer_line).collect();
    if !report.held_for_disk.is_empty() {
        let nodes = nodes_text(&report.held_for_disk);
        text += &format!("  slow disk     senders wait at {nodes}, behind the commit interval\n");
    }
    if !report.held_for_only_copies.is_empty() {
        let nodes = nodes_text(&report.held_for_only_copies);
        text += &format!(
            "  cut off       senders wait at {nodes}, until a neighbour has their messages\n"
        );
    }

    let is_explained = |node: &NodeId| {
        report.held_for_disk.contains(node) || report.held_for_only_copies.contains(node)
    };
    let unexplained = report.held.iter().filter(|node| !is_explained(node)).count();
    if report.waiting_for.is_empty() && unexplained > 0 {
        let held = count(unexplained as u64, "node");
        text += &format!("  slow peer     senders wait at {held}, but no node reports for whom\n");
    }

    // Other lines already name the nodes that are silent.
    let unknown =
        nodes.iter().filter(|node| node.state == NodeState::Up && node.answer.is_none()).count();
    if unknown > 0 {
        let unknown = count(unknown as u64, "node");
        text += &format!("  slow peers    unknown at {unknown}, which did not report them\n");
    }
    text
}

fn peer_line(peer: &SlowPeer) -> String {
    let SlowPeer { node, name, addr, reported_by } = peer;
    let name = name.as_ref().map_or(String::new(), |name| escape::text(name) + ", ");
    let ahead = nodes_text(reported_by);
    format!("  slow peer     senders wait for node {node} ({name}{addr}), far behind {ahead}\n")
}

#[cfg(test)]
mod tests {
    use gossip_protocol::PeerAddr;
    use serde_json::json;

    use super::{json as report, *};

    #[test]
    fn a_slow_peer_is_named_once_and_an_old_node_is_unknown() {
        let mut waiting = TransportStatus::default();
        waiting.senders_held = true;
        waiting.waiting_for.push(PeerAddr { node: NodeId(9), addr: ([10, 0, 0, 9], 7).into() });
        let nodes = [
            (1, NodeState::Up, Some(waiting.clone())),
            (2, NodeState::Up, Some(waiting)),
            (3, NodeState::Up, None),
            (4, NodeState::Down, None),
        ];
        let nodes =
            nodes.map(|(node, state, answer)| Observed { node: NodeId(node), state, answer });
        let report = report(&nodes, &[], &[(NodeId(9), "far".into())].into());
        let slow = json!({ "node": 9, "name": "far", "addr": "10.0.0.9:7", "reported_by": [1, 2] });
        let all = json!({ "waiting_for": [slow], "held": [1, 2], "held_for_disk": [], "held_for_only_copies": [], "skipping": [], "unknown_at": [3] });
        assert_eq!(json!(report), all);
        let text = text(&report, &nodes);
        assert!(text.contains("node 9 (far, 10.0.0.9:7)") && text.contains("unknown"), "{text}");
    }
}
