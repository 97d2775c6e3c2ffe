//! Synthetic traces of messages that spread at 100 µs per hop, for testing the page without a
//! network.
//!
//! A trace is built from each node's report on the message. A report's `Holding` says whether the
//! node has the message and, if so, how it arrived and what the node sent on.

use gossip_protocol::{
    Holding, MessageId, MessageInfo, NodeId, PathInfo, PeerInfo, PeerState, Sent, Wall, What,
};
use gossip_sim::analysis::trace::{Faults, NodeState, Said as NodeReport, Trace};
use gossip_sim::topology::{Graph, measure, neighbours};

/// An arbitrary send time, in nanoseconds since the Unix epoch.
const SENT_AT_NS: u64 = 1_785_499_402_000_000_000;

/// The trace of message `sequence` from `origin`. Each node gets it from its first neighbour that
/// is closer to the origin. The nodes in `missed_by` miss it, and must be leaves of the tree.
pub(crate) fn trace(
    graph: &Graph,
    origin: u32,
    sequence: u64,
    text: &str,
    missed_by: &[u32],
) -> Trace {
    let id = MessageId::new(origin, 1, sequence);
    let answers = answers(graph, id, text, missed_by);
    Trace::of("made-up", id, answers, &Faults::default()).unwrap()
}

/// Each node's report on a message that spread as described for [`trace`].
pub(crate) fn answers(
    graph: &Graph,
    id: MessageId,
    text: &str,
    missed_by: &[u32],
) -> Vec<NodeReport> {
    let origin = id.origin.node.0;
    let distances = measure::distances(graph, origin);
    // A shortest path from the origin to `node`, found by walking back towards the origin.
    let path = |node: u32| {
        let mut path = vec![node];
        while *path.last().unwrap() != origin {
            let current = *path.last().unwrap();
            let hops = distances[current as usize - 1].unwrap();
            let closer = |next: &u32| distances[*next as usize - 1] == Some(hops - 1);
            path.push(neighbours(graph, current).into_iter().find(closer).unwrap());
        }
        path.reverse();
        path
    };
    let answers = graph.node_weights().map(|&node| NodeReport {
        node: NodeId(node),
        state: NodeState::Up,
        holding: Some(match missed_by.contains(&node) {
            true => Holding::Unknown,
            false => {
                let (path, neighbours) = (path(node), neighbours(graph, node));
                let info = info(id, text, &path, neighbours.len());
                Holding::Held(Box::new(info), sent(&path, &neighbours))
            }
        }),
        peers: neighbours(graph, node).into_iter().map(peer).collect(),
    });
    answers.collect()
}

/// What the node at the end of `path` sent: one copy to each neighbour. The copy back to the node
/// from which it got the message has no payload (`What::Bare`).
fn sent(path: &[u32], neighbours: &[u32]) -> Sent {
    let from = path.iter().rev().nth(1);
    let what = |to| if from == Some(to) { What::Bare } else { What::Text };
    // Each entry is a receiver, a kind of transmission and a count.
    Sent { list: neighbours.iter().map(|to| (NodeId(*to), what(to), 1)).collect(), is_all: true }
}

/// The record of the message at the node at the end of `path`, which has `links` neighbours.
fn info(id: MessageId, text: &str, path: &[u32], links: usize) -> MessageInfo {
    let hops = u32::try_from(path.len() - 1).unwrap();
    // An offset of 97 ns per node number makes all delivery times distinct.
    let jitter_ns = u64::from(path[path.len() - 1]) * 97;
    let latency_ns = if hops == 0 { 0 } else { u64::from(hops) * 100_000 + jitter_ns };
    let copies = u32::try_from(links).unwrap();
    MessageInfo {
        id,
        payload: text.into(),
        sent_at: Wall(SENT_AT_NS),
        received_at: Wall(SENT_AT_NS + latency_ns),
        unread: true,
        relays: 1,
        hops,
        repaired: false,
        paths: vec![PathInfo { hops, path: path.iter().map(|n| Some(NodeId(*n))).collect() }],
        copies_sent: copies,
        texts_sent: copies,
        repairs_sent: 0,
        bytes_sent: u64::from(copies) * 40,
        copies_received: copies,
    }
}

fn peer(node: u32) -> PeerInfo {
    PeerInfo {
        node: NodeId(node),
        addr: ([127, 0, 0, 1], 7000).into(),
        state: PeerState::Alive,
        neighbours: vec![],
        in_flight: 0,
        ack_time_us: None,
        ack_variation_us: None,
        ack_timeout_us: 0,
        asked_in_vain: 0,
    }
}
