//! Tests of links between live nodes that fail in one or both directions: senders are not blocked
//! for long, and the links recover.
//!
//! A peer is *cut* if other nodes still hear from it, but the link to it is broken.

use std::time::Duration;

use crate::testing::network::{TestNetwork, addr};
use crate::*;

const SECOND: Duration = Duration::from_secs(1);
/// The links of a complete graph of four nodes.
const COMPLETE_4: [(u32, u32); 6] = [(1, 2), (1, 3), (1, 4), (2, 3), (2, 4), (3, 4)];
/// The minimum number of messages that a node must accept out of 10,000, sent one per millisecond.
/// It allows the node to be blocked for three seconds, which covers the suspicion timeout.
const ACCEPTED_MIN: usize = 7_000;

/// Sends a message every millisecond for ten seconds while the node's window is open, and returns
/// how many were accepted. Calls `each_second` at the start of each second.
fn count_accepted(
    network: &mut TestNetwork,
    node: u32,
    mut each_second: impl FnMut(&mut TestNetwork),
) -> usize {
    let mut accepted = 0;
    for millis in 0..10_000 {
        if millis % 1_000 == 0 {
            each_second(network);
        }
        let now = network.now();
        if network.node(node).send_window(now) > 0 {
            network.send(node, "banana");
            accepted += 1;
        }
        network.run(SECOND / 1_000);
    }
    accepted
}

/// The state of a peer, as `node` sees it.
fn state(network: &mut TestNetwork, node: u32, peer_number: u32) -> PeerState {
    network.node(node).peers().iter().find(|peer| peer.node.0 == peer_number).unwrap().state
}

fn deaths(network: &TestNetwork) -> usize {
    network.count_events(|_, event| matches!(event, Event::PeerDead { .. }))
}

/// The directions in which a link fails.
#[derive(Clone, Copy)]
enum Failure {
    OneWay,
    BothWays,
}

/// Breaks the link from 1 to 2, in one or both directions, and checks that `sender` is blocked only
/// briefly and that the link recovers.
fn check_broken_link(mut network: TestNetwork, failure: Failure, sender: u32) {
    network.run(SECOND * 5);
    network.filter = Box::new(move |from, to, _| match failure {
        Failure::OneWay => (from, to) != (1, 2),
        Failure::BothWays => !matches!((from, to), (1, 2) | (2, 1)),
    });
    let accepted = count_accepted(&mut network, sender, |_| ());
    assert!(accepted > ACCEPTED_MIN, "node {sender} accepted {accepted} messages in ten seconds");
    network.run(SECOND * 5);
    assert_eq!([(1, 2), (2, 1)].map(|(a, b)| state(&mut network, a, b)), [PeerState::Cut; 2]);
    assert_eq!(network.neighbours(1), [3, 4]);
    assert_eq!(deaths(&network), 0);
    let held = network.stored_count(1);
    assert_eq!([2, 3, 4].map(|node| network.stored_count(node)), [held; 3], "by other links");
    network.filter = Box::new(|_, _, _| true);
    network.run(SECOND * 10);
    assert_eq!((network.neighbours(1), network.neighbours(2)), (vec![2, 3, 4], vec![1, 3, 4]));
    assert_eq!(network.count_events(|_, event| matches!(event, Event::LinkBroken { .. })), 2);
}

#[test]
#[ignore = "slow"]
fn two_way_failure_blocks_briefly() {
    check_broken_link(TestNetwork::with_links(4, &COMPLETE_4), Failure::BothWays, 1);
}

#[test]
#[ignore = "slow"]
fn one_way_failure_blocks_briefly() {
    check_broken_link(TestNetwork::with_links(4, &COMPLETE_4), Failure::OneWay, 1);
    check_broken_link(TestNetwork::with_links(4, &COMPLETE_4), Failure::OneWay, 2);
}

/// Node 5 sends, and is at neither end of the broken link. The stores are small, so a backlog on
/// that link would soon block node 5 through back-pressure.
#[test]
#[ignore = "slow"]
fn broken_link_spares_distant_senders() {
    let links = [&COMPLETE_4[..], &[(3, 5), (4, 5)]].concat();
    for failure in [Failure::BothWays, Failure::OneWay] {
        let small_store = |config: &mut Config| config.limits_mut().messages_max = 2_000;
        check_broken_link(TestNetwork::with(5, &links, small_store), failure, 5);
    }
}

#[test]
#[ignore = "slow"]
fn absent_neighbour_blocks_briefly() {
    let mut network = TestNetwork::ring(3);
    network.kill(2);
    let accepted = count_accepted(&mut network, 1, |_| ());
    assert!(accepted > ACCEPTED_MIN, "{accepted} in ten seconds");
}

/// Node 4 receives nothing and restarts in a loop. Checks that it does not block node 1.
/// `before_restart` is called before each restart.
fn restart_loop(before_restart: impl Fn(&mut TestNetwork)) -> TestNetwork {
    let mut network = TestNetwork::with_links(4, &COMPLETE_4);
    network.run(SECOND * 5);
    network.filter = Box::new(|_, to, _| to != 4);
    let mut incarnation = 1;
    let accepted = count_accepted(&mut network, 1, |network| {
        before_restart(network);
        incarnation += 1;
        network.start(4, incarnation, &[1, 2, 3]);
    });
    assert!(accepted > ACCEPTED_MIN, "{accepted} in ten seconds");
    network
}

#[test]
#[ignore = "slow"]
fn crash_looping_peer_blocks_briefly() {
    let mut network = restart_loop(|_| ());
    assert_eq!(state(&mut network, 1, 4), PeerState::Dead, "it cannot complete a handshake");
    network.filter = Box::new(|_, _, _| true);
    network.run(SECOND * 10);
    assert_eq!(network.neighbours(4), [1, 2, 3]);
    let held = network.stored_count(1);
    assert_eq!(network.stored_count(4), held);
}

#[test]
#[ignore = "slow"]
fn repeatedly_leaving_peer_blocks_briefly() {
    restart_loop(|network| {
        let now = network.now();
        network.node(4).leave(now);
        network.flush_all();
    });
}

/// Node 2 never answers, and 10,000 messages are sent. The list of those that await its
/// acknowledgement must stay within twice the size of the store.
#[test]
fn absent_neighbour_backlog_is_bounded() {
    let small_store = |config: &mut Config| config.limits_mut().messages_max = 100;
    let mut network = TestNetwork::with(3, &[(1, 2), (2, 3), (3, 1)], small_store);
    network.kill(2);
    for _ in 0..1_000 {
        for _ in 0..10 {
            network.send(1, "banana");
        }
        network.run(Duration::from_millis(20));
    }
    let link = network.node(1).broadcast.links.to(crate::NodeId(2)).unwrap();
    assert!(link.in_flight.pending.len() <= 200, "{}", link.in_flight.pending.len());
}

/// A *stand-in* is a temporary neighbour that replaces a lost one until it returns.
#[test]
fn stand_ins_cover_broken_link() {
    // Choose the peer samples so that links to these peers form no triangle. In a triangle, any of
    // the three links might later be dropped, including one of the ring.
    let sample = |config: &mut Config| {
        let known: &[u32] = match config.node.0 {
            1 => &[4, 6],
            2 => &[5, 7],
            _ => &[],
        };
        config.sample = known.iter().map(|node| addr(*node)).collect();
        config.timing_mut().shuffle_interval = SECOND * 3_600;
    };
    let ring: Vec<(u32, u32)> = (1..=8).map(|node| (node, node % 8 + 1)).collect();
    let mut network = TestNetwork::with(8, &ring, sample);
    network.run(SECOND * 5);
    network.filter = Box::new(|from, to, _| !matches!((from, to), (1, 2) | (2, 1)));
    network.run(SECOND * 20);
    for (node, lost) in [(1, 2), (2, 1)] {
        let neighbours = network.neighbours(node);
        assert!(neighbours.len() >= 2 && !neighbours.contains(&lost), "{node}: {neighbours:?}");
    }
    network.filter = Box::new(|_, _, _| true);
    network.run(SECOND * 30);
    assert_eq!((network.neighbours(1), network.neighbours(2)), (vec![2, 8], vec![1, 3]));
}

#[test]
fn broken_link_costs_little_traffic() {
    let mut network = TestNetwork::with_links(4, &COMPLETE_4);
    network.run(SECOND * 5);
    network.filter = Box::new(|from, to, _| (from, to) != (1, 2));
    network.send(1, "banana");
    network.run(SECOND * 300);
    network.sent.clear();
    network.run(SECOND * 60);
    let is_across = |(from, to, _): &&(u32, u32, usize)| [(1, 2), (2, 1)].contains(&(*from, *to));
    let across = network.sent.iter().filter(is_across).count();
    assert!((1..=20).contains(&across), "{across} datagrams in a minute");
    // Each of the five working links may carry two datagrams a second.
    let all = network.sent.len();
    assert!(all <= 2 * 5 * 60 + across, "{all} datagrams over five links in a minute");
}
