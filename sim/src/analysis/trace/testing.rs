//! Fixture replies for testing code that builds or renders traces.

#![allow(clippy::unwrap_used, reason = "test fixtures")]

use gossip_protocol::{
    Holding, MessageId, MessageInfo, NodeId, PathInfo, PeerInfo, PeerState, Sent, Wall,
};

use super::{Faults, NodeState, Said, Trace};

/// When the message was sent, in nanoseconds since the Unix epoch.
pub const SENT: u64 = 1_785_499_402_000_000_000;
/// The latency of one hop, in nanoseconds.
const HOP: u64 = 100_000;

/// The reply of a running node with these `peers`. `holding` is its record of the message.
pub fn said(node: u32, holding: Option<Holding>, peers: &[u32]) -> Said {
    let peer = |peer: &u32| PeerInfo {
        node: NodeId(*peer),
        addr: ([127, 0, 0, 1], 7000).into(),
        state: PeerState::Alive,
        neighbours: vec![],
        in_flight: 0,
        ack_time_us: None,
        ack_variation_us: None,
        ack_timeout_us: 0,
        asked_in_vain: 0,
    };
    let peers = peers.iter().map(peer).collect();
    Said { node: NodeId(node), state: NodeState::Up, holding, peers }
}

/// Replaces the node's state in a reply.
pub fn state(said: Said, state: NodeState) -> Said {
    Said { state, ..said }
}

/// The reply of a node that received message 1.1 over `path`, and sent `copies` of 40 bytes each.
pub fn held(node: u32, path: &[u32], copies: u32, peers: &[u32]) -> Said {
    let hops = u32::try_from(path.len() - 1).unwrap();
    // Arrival takes an extra 500 ns, so times are not whole microseconds.
    let after = if hops == 0 { 0 } else { u64::from(hops) * HOP + 500 };
    let info = MessageInfo {
        id: MessageId::new(path[0], 1, 1),
        payload: b"banana".into(),
        sent_at: Wall(SENT),
        received_at: Wall(SENT + after),
        unread: true,
        relays: 1,
        hops,
        repaired: false,
        paths: vec![PathInfo { hops, path: path.iter().map(|n| Some(NodeId(*n))).collect() }],
        copies_sent: copies,
        texts_sent: copies,
        repairs_sent: 0,
        bytes_sent: u64::from(copies) * 40,
        copies_received: 1,
    };
    said(node, Some(Holding::Held(Box::new(info), Sent::default())), peers)
}

/// Adds a stored path to a reply. `None` marks a node omitted by truncation.
pub fn keep(said: &mut Said, path: &[Option<u32>]) {
    let Some(Holding::Held(info, _)) = &mut said.holding else { panic!("{said:?}") };
    let hops = u32::try_from(path.len() - 1).unwrap();
    let path = path.iter().map(|node| node.map(NodeId)).collect();
    info.paths.push(PathInfo { hops, path });
}

/// The replies of a ring that message 1.1 travelled in both directions. If two copies arrive
/// together, the one travelling in ascending order is first.
pub fn ring(nodes: u32, relays: u8) -> Vec<Said> {
    let next = |node: u32| node % nodes + 1;
    let previous = |node: u32| (node + nodes - 2) % nodes + 1;
    let path = |node: u32| -> Vec<u32> {
        let hops_ascending = node - 1;
        if hops_ascending * 2 <= nodes {
            (1..=node).collect()
        } else {
            [1].into_iter().chain((node..=nodes).rev()).collect()
        }
    };
    let reply = |node| {
        let mut said =
            held(node, &path(node), 2 * u32::from(relays), &[previous(node), next(node)]);
        if let Some(Holding::Held(info, _)) = &mut said.holding {
            info.relays = relays;
        }
        said
    };
    (1..=nodes).map(reply).collect()
}

/// The trace of message 1.1 from these replies, without faults.
pub fn trace(said: Vec<Said>) -> Trace {
    Trace::of("default", MessageId::new(1, 1, 1), said, &Faults::default()).unwrap()
}
