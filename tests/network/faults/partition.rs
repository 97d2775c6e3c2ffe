//! A network that is partitioned into two halves and then healed.

use std::time::Duration;

use gossip_protocol::{Effect, FaultRule, MessageId};

use super::lab::Lab;
use crate::harness::{TEST_TIMEOUT, pause};

#[test]
fn ring_heals() {
    cut_and_heal("circular");
}

#[test]
fn random_graph_heals() {
    cut_and_heal("random 3");
}

/// Partitions a network into halves for 20 seconds. The messages sent on both sides meanwhile must
/// reach every node within 5 seconds of healing.
fn cut_and_heal(topology: &str) {
    let mut lab = Lab::start(topology, 32);
    lab.until_linked();
    lab.set_faults(&[cut((1, 16), (17, 32)), cut((17, 32), (1, 16))]);
    pause(Duration::from_secs(2));
    let mut ids: Vec<MessageId> = (1..=32).map(|node| lab.send(node, "early")).collect();
    pause(Duration::from_secs(17));
    ids.extend((1..=32).map(|node| lab.send(node, "late")));
    pause(Duration::from_secs(1));
    // Each side has 16 nodes, and each of them sent two messages.
    lab.until_all_hold(32, TEST_TIMEOUT);
    for node in 1..=32 {
        let held = lab.status(node).messages;
        assert_eq!(held, 32, "node {node} has the messages of its own side, and no more");
    }
    lab.set_faults(&[]);
    let took = lab.until_all_hold(ids.len() as u64, Duration::from_secs(5));
    ids.sort_unstable();
    lab.assert_all_hold_once(&ids);
    eprintln!("{topology}: converged {took:?} after the heal");
    // A ring must also return to its original links.
    if topology == "circular" {
        let relink_time = lab.until_linked();
        eprintln!("the same ring after {relink_time:?}");
    }
}

/// A rule that drops all datagrams from one inclusive range of nodes to another.
fn cut(from: (u32, u32), to: (u32, u32)) -> FaultRule {
    let effect = Effect { loss: 1.0, ..Effect::default() };
    FaultRule { from: vec![from], to: vec![to], effect }
}
