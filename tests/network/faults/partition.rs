//! A network that is partitioned into two halves and then healed.

use gossip_protocol::{Effect, FaultRule, MessageId, PeerState};

use super::lab::Lab;
use crate::harness::wait_for;

#[test]
#[ignore = "slow"]
fn ring_heals() {
    cut_and_heal("circular");
}

#[test]
#[ignore = "slow"]
fn random_graph_heals() {
    cut_and_heal("random 3");
}

/// Partitions a network into halves until each has given up the other. The messages sent on both
/// sides meanwhile must reach every node after healing.
fn cut_and_heal(topology: &str) {
    let mut lab = Lab::start(topology, 32);
    lab.until_linked();
    lab.set_faults(&[cut((1, 16), (17, 32)), cut((17, 32), (1, 16))]);
    let mut ids: Vec<MessageId> = (1..=32).map(|node| lab.send(node, "early")).collect();
    wait_for("the halves to give each other up", || {
        (1..=32).all(|node| {
            let peers = lab.status(node).peers;
            let mut across = peers.iter().filter(|peer| (peer.node.0 <= 16) != (node <= 16));
            across.all(|peer| !matches!(peer.state, PeerState::Alive | PeerState::Suspected))
        })
    });
    ids.extend((1..=32).map(|node| lab.send(node, "late")));
    // Each side has 16 nodes, and each of them sent two messages.
    lab.until_all_hold(32);
    for node in 1..=32 {
        let held = lab.status(node).messages;
        assert_eq!(held, 32, "node {node} has the messages of its own side, and no more");
    }
    lab.set_faults(&[]);
    lab.until_all_hold(ids.len() as u64);
    ids.sort_unstable();
    lab.assert_all_hold_once(&ids);
    // A ring must also return to its original links.
    if topology == "circular" {
        lab.until_linked();
    }
}

/// A rule that drops all datagrams from one inclusive range of nodes to another.
fn cut(from: (u32, u32), to: (u32, u32)) -> FaultRule {
    let effect = Effect { loss: 1.0, ..Effect::default() };
    FaultRule { from: vec![from], to: vec![to], effect }
}
