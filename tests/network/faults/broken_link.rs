//! One link drops all datagrams, in one direction or both, while all other links work.

use gossip_protocol::PeerState;

use super::lab::Lab;
use crate::harness::namespace::{drop_between, inside};
use crate::harness::{TEST_TIMEOUT, wait_until};

const NODES: u16 = 8;
/// About twice the send window (the limit on unacknowledged messages), so a node that keeps waiting
/// for the broken link fails.
const MESSAGES: usize = 501;

#[derive(PartialEq)]
enum Break {
    OneWay,
    BothWays,
}

#[test]
#[ignore = "needs namespaces"]
fn two_way_break_blocks_no_sender() {
    inside(|| {
        break_a_link(Break::BothWays);
    });
}

#[test]
#[ignore = "needs namespaces"]
fn one_way_break_blocks_no_sender() {
    inside(|| {
        break_a_link(Break::OneWay);
    });
}

/// Breaks one of node 1's links, then streams messages from both of its ends and from a third node.
/// No sender may stall, every message must arrive, and no node may be declared dead.
fn break_a_link(kind: Break) {
    let mut lab = Lab::start("random 3", NODES);
    lab.until_linked();
    let (near_end, far_end) = (1, lab.initial_peers(1)[0]);
    let bystander = lab.nodes().into_iter().find(|node| {
        ![near_end, far_end].contains(node) && !lab.initial_peers(near_end).contains(node)
    });
    let (from, to) = (lab.addr(near_end).port(), lab.addr(far_end).port());
    drop_between(from, to);
    if kind == Break::BothWays {
        drop_between(to, from);
    }
    for node in [near_end, far_end, bystander.unwrap()] {
        lab.send_many(node, MESSAGES);
    }
    lab.until_all_hold(3 * MESSAGES as u64);
    wait_until("both ends to mark the link as cut", TEST_TIMEOUT, || {
        let state = |lab: &mut Lab, a, b| {
            lab.status(a).peers.iter().find(|peer| peer.node.0 == b).map(|peer| peer.state)
        };
        let states = [(near_end, far_end), (far_end, near_end)].map(|(a, b)| state(&mut lab, a, b));
        if states == [Some(PeerState::Cut); 2] { Ok(()) } else { Err(format!("{states:?}")) }
    });
    assert_eq!(lab.counters().peers_dead, 0);
}
