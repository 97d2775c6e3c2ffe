//! Tests of node identity: incarnations out of order, duplicate node numbers, and mismatched keys.
//!
//! An *incarnation* numbers one start of a node, and comes from the wall clock. Peers refuse an
//! incarnation that is lower than one they have seen, so the node has to *raise* its own.

use std::time::Duration;

use crate::testing::network::{KEY, TestNetwork, addr};
use crate::testing::start;
use crate::*;

const SECOND: Duration = Duration::from_secs(1);
const MS: Duration = Duration::from_millis(1);

/// A ring of three in which node 3 has been killed. Its clock was ahead in its last run, so its
/// neighbours remember a very high incarnation.
fn after_fast_clock() -> TestNetwork {
    let mut network = TestNetwork::ring(3);
    network.run(SECOND * 5);
    network.kill(3);
    network.start(3, 1 << 40, &[1, 2]);
    network.send(3, "ahead");
    network.run(SECOND * 5);
    assert_eq!([1, 2, 3].map(|node| network.stored_count(node)), [1; 3]);
    network.kill(3);
    network
}

/// The number of times that a node delivered a message.
fn deliveries(network: &TestNetwork, node: u32, id: MessageId) -> usize {
    network.count_events(|reporter, event| {
        reporter == node && matches!(event, Event::Delivered { id: it, .. } if *it == id)
    })
}

/// The `IncarnationRaised` events, which must all be node 3's.
fn raised(network: &TestNetwork) -> Vec<Event> {
    let is_raised = |event: &Event| matches!(event, Event::IncarnationRaised { .. });
    let events = network.events.iter().filter(|(_, event)| is_raised(event));
    assert!(events.clone().all(|(node, _)| *node == 3));
    events.map(|(_, event)| event.clone()).collect()
}

/// Node 3 restarts with a correct clock, and so with a lower incarnation. Regression: it was
/// excluded for as long as its neighbours ran, while it kept accepting messages.
#[test]
fn lower_incarnation_is_raised_at_once() {
    let mut network = after_fast_clock();
    network.start(3, 500, &[1, 2]);
    let early = network.send(3, "early");
    assert_eq!(early, MessageId::new(3, 500, 1));
    // Five datagrams: a hello and its answer, then a second hello, the welcome and the message.
    network.run(MS * 5);
    let [Event::IncarnationRaised { before: 500, known, now }] = raised(&network)[..] else {
        panic!("{:?}", raised(&network))
    };
    assert!(known == 1 << 40 && now > known);
    assert_eq!([1, 2].map(|node| deliveries(&network, node, early)), [1; 2]);
    let late = network.send(3, "late");
    assert_eq!(late, MessageId::new(3, now, 1));
    network.run(SECOND * 20);
    for id in [early, late] {
        // Node 3 does not deliver its own messages, even those of its former incarnation.
        assert_eq!([1, 2, 3].map(|node| deliveries(&network, node, id)), [1, 1, 0]);
    }
    assert_eq!(
        [1, 2, 3].map(|node| network.neighbours(node)),
        [vec![2, 3], vec![1, 3], vec![1, 2]]
    );
    assert_eq!(raised(&network).len(), 1);
}

/// The restarted node's neighbours have forgotten its sessions, but not its incarnation.
#[test]
fn incarnation_is_raised_after_sessions_expire() {
    for neighbours in [&[1, 2][..], &[]] {
        let mut network = after_fast_clock();
        network.run(SECOND * 100);
        network.start(3, 500, neighbours);
        let early = network.send(3, "early");
        network.run(SECOND * 35);
        assert_eq!([1, 2].map(|node| deliveries(&network, node, early)), [1; 2], "{neighbours:?}");
        assert_eq!(raised(&network).len(), 1);
        assert_eq!(network.neighbours(3), vec![1, 2]);
    }
}

/// Regression: the node discarded its RTTs with its sessions, and suspected all distant neighbours
/// during the new handshakes.
#[test]
fn raising_incarnation_suspects_no_distant_neighbour() {
    let mut network = TestNetwork::ring(3);
    network.latency = MS * 1_100;
    network.run(SECOND * 30);
    network.events.clear();
    network.node(3).raise_incarnation(500);
    network.run(SECOND * 20);
    let suspects = |node, event: &Event| node == 3 && matches!(event, Event::PeerSuspected { .. });
    assert_eq!(network.count_events(suspects), 0);
    assert_eq!(network.neighbours(3), vec![1, 2]);
}

/// Starts another node 3 in a ring of three, at an address of its own. The test network refers to
/// this newcomer as node 4.
fn with_a_second_node_3(incarnation: u64) -> TestNetwork {
    let mut network = TestNetwork::ring(3);
    network.run(SECOND * 5);
    network.events.clear();
    let mut config = Config::new(NodeId(3), start(incarnation), KEY, 4);
    config.start.nonce = [4; 16];
    config.neighbours = [1, 2].map(addr).to_vec();
    let now = network.now();
    network.nodes.push(Some(Node::new(&config, now)));
    network.addresses.push(addr(4).addr);
    network
}

/// Regression: two nodes with the same number silently displaced each other.
#[test]
fn duplicate_number_affects_only_newcomer() {
    // The running node 3 has incarnation 1. The newcomer's is the same, or higher.
    for incarnation in [1, 1 << 40] {
        let mut network = with_a_second_node_3(incarnation);
        network.run(MS * 5);
        let taken = Event::NumberTaken { addr: addr(3).addr };
        let reports = network.count_events(|node, event| node == 4 && *event == taken);
        assert!(reports > 0, "{:?}", network.events);
        for _ in 0..100 {
            network.run(SECOND / 10);
            network.send(3, "banana");
            let neighbours = [1, 2, 3].map(|node| network.neighbours(node));
            assert_eq!(neighbours, [vec![2, 3], vec![1, 3], vec![1, 2]]);
        }
        // Messages for node 3 must reach the original, and none the newcomer.
        network.send(1, "cherry");
        network.run(MS * 10);
        assert_eq!([1, 2, 3, 4].map(|node| network.stored_count(node)), [101, 101, 101, 0]);
        for node in [1, 2] {
            let peers = network.node(node).peers();
            assert!(peers.iter().all(|peer| peer.addr == addr(peer.node.0).addr), "{peers:?}");
        }
        // The original nodes report nothing but messages, which are the events that have a payload.
        let others: Vec<_> = network
            .events
            .iter()
            .filter(|(node, event)| *node != 4 && event.payload().is_empty())
            .collect();
        assert!(others.is_empty(), "{others:?}");
    }
}

/// A second node 3, which the test network calls node 4, links to node 2 before the original does.
/// It must still be the one that is told that its number is taken. Regression: the original exited,
/// because it was the one that node 2 refused.
#[test]
fn later_duplicate_loses_even_if_linked() {
    for incarnation in [1, 1 << 40] {
        let mut network = TestNetwork::with_links(3, &[(1, 3)]);
        network.run(SECOND);
        let mut config = Config::new(NodeId(3), start(incarnation), KEY, 4);
        (config.neighbours, config.start.nonce) = (vec![addr(2)], [4; 16]);
        let now = network.now();
        network.nodes.push(Some(Node::new(&config, now)));
        network.addresses.push(addr(4).addr);
        network.run(SECOND);
        assert_eq!(network.neighbours(2), [3]);
        let now = network.now();
        network.node(3).link(now, &[addr(2)]);
        network.run(MS * 50);
        let reports_taken = |node| {
            network.count_events(|reporter, event| {
                reporter == node && matches!(event, Event::NumberTaken { .. })
            }) > 0
        };
        assert_eq!([3, 4].map(reports_taken), [false, true]);
        network.kill(4);
        network.run(SECOND * 10);
        assert_eq!([1, 2, 3].map(|node| network.neighbours(node)), [vec![3], vec![3], vec![1, 2]]);
    }
}

/// A ring of twelve in which node 6 is killed, restarted with the number 12, and killed again.
fn after_a_number_was_taken() -> TestNetwork {
    let ring: Vec<(u32, u32)> = (1..=12).map(|node| (node, node % 12 + 1)).collect();
    let mut network = TestNetwork::with(12, &ring, |config| {
        config.sample = (1..=12).map(addr).filter(|peer| peer.node != config.node).collect();
    });
    network.run(SECOND * 5);
    network.kill(6);
    let mut config = Config::new(NodeId(12), start(1 << 40), KEY, 4);
    config.neighbours = [5, 7].map(addr).to_vec();
    let now = network.now();
    network.nodes[5] = Some(Node::new(&config, now));
    network.run(SECOND * 10);
    assert!([5, 7].iter().all(|node| network.neighbours(*node).contains(&12)));
    network.kill(6);
    network
}

/// Regression: node 6's neighbours kept probing node 12 at node 6's address, and linked to the real
/// node 12 once they found it.
#[test]
fn ring_recovers_from_node_with_wrong_number() {
    let mut network = after_a_number_was_taken();
    network.start(6, 2, &[5, 7]);
    network.run(SECOND * 60);
    for node in 1..=12u32 {
        // The previous and the next node in the ring.
        let mut expected = [(node + 10) % 12 + 1, node % 12 + 1];
        expected.sort_unstable();
        let peers = network.node(node).peers();
        let seen: Vec<_> = peers.iter().map(|peer| (peer.node.0, peer.state)).collect();
        assert_eq!(
            seen,
            [(expected[0], PeerState::Alive), (expected[1], PeerState::Alive)],
            "node {node}"
        );
    }
}

/// Regression: node 6's neighbours reported the real node 12 as dead or cut until they met it by
/// chance.
#[test]
fn real_owner_of_number_is_found() {
    let mut network = after_a_number_was_taken();
    // Long enough for the killed node to be suspected, declared dead, and probed a few times.
    network.run(SECOND * 12);
    for node in [5, 7] {
        let peers = network.node(node).peers();
        let seen = peers.iter().find(|peer| peer.node.0 == 12).map(|peer| (peer.state, peer.addr));
        assert_eq!(seen, Some((PeerState::Alive, addr(12).addr)), "node {node}");
    }
}

/// The original node 3 is killed, and the newcomer sends a datagram to its address to check whether
/// the number is still in use. An attacker reflects that datagram, from various addresses. The
/// newcomer must not take it for a sign of another node 3.
#[test]
fn reflected_number_check_is_ignored() {
    let mut network = with_a_second_node_3(1 << 40);
    network.kill(3);
    network.recorded = Some(Vec::new());
    network.run(MS * 3);
    let checks = network.recorded.take().unwrap();
    let checks: Vec<_> =
        checks.into_iter().filter(|(from, to, _)| (*from, *to) == (4, 3)).collect();
    assert!(!checks.is_empty(), "its neighbours still regard the killed node as alive");
    for (.., bytes) in checks {
        // No node has the address of number 66.
        for from in [3, 4, 66] {
            network.inject(4, from, &bytes);
        }
    }
    network.run(SECOND * 5);
    assert_eq!(network.count_events(|_, event| matches!(event, Event::NumberTaken { .. })), 0);
    assert_eq!([1, 2].map(|node| network.neighbours(node)), [vec![2, 3], vec![1, 3]]);
}

#[test]
fn wrong_key_is_reported_once() {
    let mut network = TestNetwork::with(3, &[(1, 2), (2, 3)], |config| {
        config.launch = None;
        if config.node == NodeId(3) {
            config.key = Key([8; 32]);
        }
    });
    network.run(SECOND * 10);
    let reports = |node, other| {
        let event = Event::OtherKey { addr: addr(other).addr };
        network.count_events(|reporter, it| reporter == node && *it == event)
    };
    assert_eq!([reports(2, 3), reports(3, 2), reports(2, 1), reports(1, 2)], [1, 1, 0, 0]);
}
