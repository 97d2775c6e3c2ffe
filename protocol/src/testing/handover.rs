//! Replicas and the handover, with peers that refuse messages, stop too, or run release dc9e2ea.

use std::time::Duration;

use crate::datagram::extension::{RECEIPTS, SUPPORTED};
use crate::datagram::frame::Frame;
use crate::ids::set::IdRange;
use crate::testing::table::Table;
use crate::time::Monotonic;
use crate::{MessageId, NodeId};

const SECOND: Duration = Duration::from_secs(1);
const MOMENT: Duration = Duration::from_millis(10);

fn hand_over(table: &mut Table, node: u32) {
    let now = table.now();
    table.node(node).hand_over(now);
}

/// Returns whether a node's handover is complete, and the messages that it would name.
fn outcome(table: &mut Table, node: u32) -> (bool, Vec<MessageId>) {
    let (now, node) = (table.now(), table.node(node));
    (node.is_handed_over(now), node.unshared().collect())
}

fn leave(table: &mut Table, node: u32) {
    let now = table.now();
    table.node(node).leave(now);
    table.run(MOMENT);
    table.kill(node);
}

fn replicas(table: &mut Table, id: MessageId) -> usize {
    let (now, origin) = (table.now(), id.origin.node.0);
    table.node(origin).replicas(now, id, 2);
    table.run(SECOND);
    let now = table.now();
    table.node(origin).replicas(now, id, 2)
}

/// Nodes 1 and 2, of which the second refuses messages above 100 bytes.
fn with_small_neighbour() -> Table {
    let mut table = Table::with(2, &[(1, 2)], |config| {
        if config.node == NodeId(2) {
            config.limits_mut().text_bytes_max = 100;
        }
    });
    table.run(SECOND);
    table
}

/// A triangle in which node 3 is alive, but cannot get the message that node 1 has sent.
fn with_slow_node() -> (Table, MessageId) {
    let mut table = Table::ring(3);
    table.run(SECOND);
    table.passes = Box::new(|_, to, frames| {
        to != 3 || !frames.iter().any(|frame| matches!(frame, Frame::Rumor(_)))
    });
    let id = table.send(1, "banana");
    table.run(MOMENT);
    (table, id)
}

fn treat_as_dc9e2ea(table: &mut Table, node: u32, peer: u32) {
    table.node(node).fx.sessions.set_features(NodeId(peer), (SUPPORTED & !RECEIPTS).into());
}

#[test]
fn answered_probes_do_not_back_off() {
    let mut table = Table::with_links(2, &[(1, 2)]);
    table.run(SECOND);
    // These take eight probes, or about a second with backoff.
    for incarnation in 1..=8_192 {
        for node in [1, 2] {
            table.hold(node, IdRange::one(MessageId::new(9, incarnation, 1)));
        }
    }
    // Summaries are never equal if one node has missed an evicted message.
    let links = table.node(1).broadcast.links.iter_mut();
    links.for_each(|record| record.known_before = Monotonic(0));
    hand_over(&mut table, 1);
    assert!(!outcome(&mut table, 1).0);
    table.run(SECOND / 2);
    assert_eq!(outcome(&mut table, 1), (true, vec![]));
}

#[test]
fn refused_message_has_no_holder() {
    for bytes in [500, 100_000] {
        let mut table = with_small_neighbour();
        let (short, long) = (table.send(1, "short"), table.send(1, &"x".repeat(bytes)));
        // Long enough for equal summaries.
        table.run(SECOND * 5);
        let probes = table.count(|c| c.haves_sent);
        table.run(SECOND * 5);
        assert_eq!((table.node(1).in_flight(), table.count(|c| c.haves_sent)), (0, probes));
        assert_eq!([short, long].map(|id| replicas(&mut table, id)), [1, 0]);
        hand_over(&mut table, 1);
        table.run(SECOND);
        assert_eq!(outcome(&mut table, 1), (false, vec![long]));
    }
}

#[test]
fn evicted_message_is_no_replica() {
    let mut table = Table::with(2, &[(1, 2)], |config| {
        if config.node == NodeId(2) {
            config.limits_mut().messages_max = 1;
        }
    });
    table.run(SECOND);
    let ids = ["apple", "pear"].map(|text| table.send(1, text));
    table.run(SECOND);
    assert_eq!(ids.map(|id| replicas(&mut table, id)), [0, 1]);
}

#[test]
fn fetched_message_counts_as_shared() {
    let mut table = Table::with_links(2, &[]);
    table.send(1, "banana");
    table.start(2, 2, &[1]);
    table.run(SECOND * 10);
    leave(&mut table, 2);
    hand_over(&mut table, 1);
    assert_eq!(outcome(&mut table, 1), (true, vec![]));
}

#[test]
fn serves_messages_of_others() {
    let (mut table, id) = with_slow_node();
    table.kill(1);
    hand_over(&mut table, 2);
    table.run(SECOND * 8);
    assert_eq!(outcome(&mut table, 2), (false, vec![id]));
    table.passes = Box::new(|_, _, _| true);
    table.run(SECOND);
    assert_eq!((outcome(&mut table, 2), table.held(3)), ((true, vec![]), 1));
}

#[test]
fn stopping_neighbour_is_no_keeper() {
    let (mut table, id) = with_slow_node();
    hand_over(&mut table, 1);
    table.run(SECOND);
    assert_eq!(outcome(&mut table, 1), (false, vec![]), "node 2 keeps it");
    hand_over(&mut table, 2);
    table.run(SECOND);
    assert_eq!([1, 2].map(|node| outcome(&mut table, node)), [(); 2].map(|()| (false, vec![id])));
}

#[test]
fn last_holder_names_what_dead_peer_lacks() {
    let mut table = Table::ring(3);
    table.run(SECOND);
    table.send(1, "everywhere");
    table.run(MOMENT);
    table.passes = Box::new(|from, to, _| from != 3 && to != 3);
    table.run(SECOND * 10);
    let id = table.send(1, "during the partition");
    hand_over(&mut table, 1);
    table.run(SECOND / 10);
    assert_eq!(outcome(&mut table, 1), (true, vec![]));
    leave(&mut table, 1);
    hand_over(&mut table, 2);
    for _ in 0..8 {
        table.run(SECOND);
        assert_eq!(outcome(&mut table, 2), (false, vec![id]));
    }
}

#[test]
fn stream_does_not_prolong_handover() {
    let mut table = Table::with_links(3, &[(1, 2), (2, 3)]);
    table.run(SECOND);
    for turn in 0..20 {
        table.send(1, "banana");
        table.run(SECOND / 1_000);
        if turn == 10 {
            hand_over(&mut table, 2);
        }
    }
    assert_eq!(outcome(&mut table, 2), (true, vec![]));
}

#[test]
fn old_peer_gets_no_receipts() {
    let mut table = with_small_neighbour();
    treat_as_dc9e2ea(&mut table, 1, 2);
    treat_as_dc9e2ea(&mut table, 2, 1);
    table.passes = Box::new(|_, _, frames| {
        assert!(!frames.iter().any(|frame| matches!(frame, Frame::Extension { .. })));
        true
    });
    table.send(1, &"x".repeat(500));
    table.run(SECOND);
    assert_eq!(table.node(1).in_flight(), 0, "a refusal still ends the wait");
    table.send(1, "banana");
    hand_over(&mut table, 1);
    table.run(MOMENT);
    assert_eq!(outcome(&mut table, 1), (true, vec![]));
}

#[test]
fn old_peer_is_a_keeper() {
    let (mut table, _) = with_slow_node();
    treat_as_dc9e2ea(&mut table, 1, 2);
    hand_over(&mut table, 1);
    table.run(SECOND);
    assert_eq!(outcome(&mut table, 1), (false, vec![]));
}

/// A line of four nodes that retain 2 MB. Node 4 gets no payloads, and lags by `messages` of `bytes`.
fn with_lag(messages: usize, bytes: usize, change: impl Fn(&mut Table)) -> Table {
    let mut table = Table::with(4, &[(1, 2), (2, 3), (3, 4)], |config| {
        config.limits_mut().retained_bytes_max = 2_000_000;
    });
    table.run(SECOND);
    change(&mut table);
    table.passes = Box::new(|_, to, frames| {
        let has_payload = |it: &Frame<'_>| matches!(it, Frame::Rumor(_) | Frame::Extension { .. });
        to != 4 || !frames.iter().any(has_payload)
    });
    for _ in 0..messages {
        table.send(3, &"x".repeat(bytes));
    }
    table.run(SECOND * 3);
    table
}

/// Returns whether a node accepts a short message, and whether it accepts a large one.
fn accepts(table: &mut Table, node: u32) -> [bool; 2] {
    let now = table.now();
    [10, 100_000].map(|bytes| table.node(node).send_window_for(now, bytes) > 0)
}

#[test]
fn large_lag_holds_only_large_messages() {
    let mut table = with_lag(6, 100_000, |_| ());
    assert_eq!([1, 3].map(|node| accepts(&mut table, node)), [[true, false]; 2]);
    table.passes = Box::new(|_, _, _| true);
    table.run(SECOND * 10);
    assert_eq!([1, 3].map(|node| accepts(&mut table, node)), [[true, true]; 2]);
}

#[test]
fn other_lag_holds_all_messages() {
    // Messages that are not large, and large ones that nearly fill the store.
    for (messages, bytes) in [(12, 50_000), (16, 100_000)] {
        assert_eq!(accepts(&mut with_lag(messages, bytes, |_| ()), 1), [false, false]);
    }
}

#[test]
fn old_peer_is_held_by_large_lag() {
    let mut table = with_lag(6, 100_000, |table| treat_as_dc9e2ea(table, 2, 1));
    assert_eq!(accepts(&mut table, 1), [false, false]);
}
