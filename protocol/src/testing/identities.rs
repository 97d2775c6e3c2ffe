//! Tests of node identity: incarnations out of order, duplicate node numbers, and mismatched keys.

use std::time::Duration;

use crate::testing::start;
use crate::testing::table::{KEY, Table, addr};
use crate::*;

const SECOND: Duration = Duration::from_secs(1);
const MS: Duration = Duration::from_millis(1);

/// A ring of three whose node 3 ran with a clock that was ahead, which gave it a high incarnation,
/// and was then killed.
fn after_fast_clock() -> Table {
    let mut table = Table::ring(3);
    table.run(SECOND * 5);
    table.kill(3);
    table.start(3, 1 << 40, &[1, 2]);
    table.send(3, "ahead");
    table.run(SECOND * 5);
    assert_eq!([1, 2, 3].map(|node| table.held(node)), [1; 3]);
    table.kill(3);
    table
}

/// The number of times that a node delivered a message.
fn deliveries(table: &Table, node: u32, id: MessageId) -> usize {
    table.count_events(|at, event| {
        at == node && matches!(event, Event::Delivered { id: it, .. } if *it == id)
    })
}

/// The `IncarnationRaised` events, which must all be node 3's.
fn raised(table: &Table) -> Vec<Event> {
    let raised = |event: &Event| matches!(event, Event::IncarnationRaised { .. });
    let events = table.events.iter().filter(|(_, event)| raised(event));
    events.map(|(node, event)| (*node == 3).then(|| event.clone()).unwrap()).collect()
}

/// Regression: the node was excluded for as long as its neighbours ran, while it kept accepting
/// messages.
#[test]
fn lower_incarnation_is_raised_at_once() {
    let mut table = after_fast_clock();
    table.start(3, 500, &[1, 2]);
    let early = table.send(3, "early");
    assert_eq!(early, MessageId::new(3, 500, 1));
    // Five datagrams: a hello and its answer, then a second hello, the welcome and the message.
    table.run(MS * 5);
    let [Event::IncarnationRaised { before: 500, known, now }] = raised(&table)[..] else {
        panic!("{:?}", raised(&table))
    };
    assert!(known == 1 << 40 && now > known);
    assert_eq!([1, 2].map(|node| deliveries(&table, node, early)), [1; 2]);
    let late = table.send(3, "late");
    assert_eq!(late, MessageId::new(3, now, 1));
    table.run(SECOND * 20);
    for id in [early, late] {
        assert_eq!([1, 2, 3].map(|node| deliveries(&table, node, id)), [1, 1, 0]);
    }
    assert_eq!([1, 2, 3].map(|node| table.neighbours(node)), [vec![2, 3], vec![1, 3], vec![1, 2]]);
    assert_eq!(raised(&table).len(), 1);
}

/// The restarted node's neighbours have forgotten its sessions, but not its incarnation.
#[test]
fn incarnation_is_raised_after_sessions_expire() {
    for neighbours in [&[1, 2][..], &[]] {
        let mut table = after_fast_clock();
        table.run(SECOND * 100);
        table.start(3, 500, neighbours);
        let early = table.send(3, "early");
        table.run(SECOND * 35);
        assert_eq!([1, 2].map(|node| deliveries(&table, node, early)), [1; 2], "{neighbours:?}");
        assert_eq!(raised(&table).len(), 1);
        assert_eq!(table.neighbours(3), vec![1, 2]);
    }
}

/// Starts another node 3 in a ring of three, at an address of its own. The test network refers to
/// this newcomer as node 4.
fn with_a_second_node_3(incarnation: u64) -> Table {
    let mut table = Table::ring(3);
    table.run(SECOND * 5);
    table.events.clear();
    let mut config = Config::new(NodeId(3), start(incarnation), KEY, 4);
    config.start.nonce = [4; 16];
    config.neighbours = [1, 2].map(addr).to_vec();
    let now = table.now();
    table.nodes.push(Some(Node::new(&config, now)));
    table.homes.push(addr(4).addr);
    table
}

/// Regression: two nodes with the same number silently displaced each other.
#[test]
fn duplicate_number_affects_only_newcomer() {
    // The later start may have the lower incarnation, or the same.
    for incarnation in [0, 1, 1 << 40] {
        let mut table = with_a_second_node_3(incarnation.max(1));
        table.run(MS * 5);
        let taken = Event::NumberTaken { addr: addr(3).addr };
        let reports = table.count_events(|node, event| node == 4 && *event == taken);
        assert!(reports > 0, "{:?}", table.events);
        for _ in 0..100 {
            table.run(SECOND / 10);
            table.send(3, "banana");
            assert_eq!([1, 2].map(|node| table.neighbours(node)), [vec![2, 3], vec![1, 3]]);
        }
        table.run(MS * 10);
        assert_eq!([1, 2, 3].map(|node| table.held(node)), [100; 3]);
        for node in [1, 2] {
            let peers = table.node(node).peers();
            assert!(peers.iter().all(|peer| peer.addr == addr(peer.node.0).addr), "{peers:?}");
        }
        let others: Vec<_> = table
            .events
            .iter()
            .filter(|(node, event)| *node != 4 && event.payload().is_empty())
            .collect();
        assert!(others.is_empty(), "{others:?}");
    }
}

/// Regression: the earlier node exited, because it was the one that was refused.
#[test]
fn later_duplicate_loses_even_if_linked() {
    for incarnation in [1, 1 << 40] {
        let mut table = Table::with_links(3, &[(1, 3)]);
        table.run(SECOND);
        let mut config = Config::new(NodeId(3), start(incarnation), KEY, 4);
        (config.neighbours, config.start.nonce) = (vec![addr(2)], [4; 16]);
        let now = table.now();
        table.nodes.push(Some(Node::new(&config, now)));
        table.homes.push(addr(4).addr);
        table.run(SECOND);
        assert_eq!(table.neighbours(2), [3]);
        let now = table.now();
        table.node(3).link(now, &[addr(2)]);
        table.run(MS * 50);
        let reports_taken = |node| {
            table.count_events(|at, event| at == node && matches!(event, Event::NumberTaken { .. }))
                > 0
        };
        assert_eq!([3, 4].map(reports_taken), [false, true]);
        table.kill(4);
        table.run(SECOND * 10);
        assert_eq!([1, 2, 3].map(|node| table.neighbours(node)), [vec![3], vec![3], vec![1, 2]]);
    }
}

/// A ring of twelve in which node 6 is killed, restarted with the number 12, and killed again.
fn after_a_number_was_taken() -> Table {
    let ring: Vec<(u32, u32)> = (1..=12).map(|node| (node, node % 12 + 1)).collect();
    let mut table = Table::with(12, &ring, |config| {
        config.sample = (1..=12).map(addr).filter(|peer| peer.node != config.node).collect();
    });
    table.run(SECOND * 5);
    table.kill(6);
    let mut config = Config::new(NodeId(12), start(1 << 40), KEY, 4);
    config.neighbours = [5, 7].map(addr).to_vec();
    let now = table.now();
    table.nodes[5] = Some(Node::new(&config, now));
    table.run(SECOND * 10);
    assert!([5, 7].iter().all(|node| table.neighbours(*node).contains(&12)));
    table.kill(6);
    table
}

/// Regression: node 6's neighbours kept probing node 12 at node 6's address, and linked to the real
/// node 12 once they found it.
#[test]
fn mistaken_number_leaves_no_trace() {
    let mut table = after_a_number_was_taken();
    table.start(6, 2, &[5, 7]);
    table.run(SECOND * 60);
    for node in 1..=12u32 {
        let mut expected = [(node + 10) % 12 + 1, node % 12 + 1];
        expected.sort_unstable();
        let peers = table.node(node).peers();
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
    let mut table = after_a_number_was_taken();
    // Long enough for the killed node to be suspected, declared dead, and probed a few times.
    table.run(SECOND * 12);
    for node in [5, 7] {
        let peers = table.node(node).peers();
        let seen = peers.iter().find(|peer| peer.node.0 == 12).map(|peer| (peer.state, peer.addr));
        assert_eq!(seen, Some((PeerState::Alive, addr(12).addr)), "node {node}");
    }
}

/// A node checks whether another node has its number. An attacker reflects that check back to it,
/// from any address.
#[test]
fn reflected_number_check_is_ignored() {
    let mut table = with_a_second_node_3(1 << 40);
    table.kill(3);
    table.recorded = Some(Vec::new());
    table.run(MS * 3);
    let asked = table.recorded.take().unwrap();
    let asked: Vec<_> = asked.into_iter().filter(|(from, to, _)| (*from, *to) == (4, 3)).collect();
    assert!(!asked.is_empty(), "its neighbours still regard the killed node as alive");
    for (.., bytes) in asked {
        for from in [3, 4, 66] {
            table.inject(4, from, &bytes);
        }
    }
    table.run(SECOND * 5);
    assert_eq!(table.count_events(|_, event| matches!(event, Event::NumberTaken { .. })), 0);
    assert_eq!([1, 2].map(|node| table.neighbours(node)), [vec![2, 3], vec![1, 3]]);
}

#[test]
fn wrong_key_is_reported_once() {
    let mut table = Table::with(3, &[(1, 2), (2, 3)], |config| {
        config.launch = None;
        if config.node == NodeId(3) {
            config.key = Key([8; 32]);
        }
    });
    table.run(SECOND * 10);
    let reports = |node, other| {
        let event = Event::OtherKey { addr: addr(other).addr };
        table.count_events(|at, it| at == node && *it == event)
    };
    assert_eq!([reports(2, 3), reports(3, 2), reports(2, 1), reports(1, 2)], [1, 1, 0, 0]);
}
