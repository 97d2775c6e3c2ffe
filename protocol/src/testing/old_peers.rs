//! Tests of large and annotated messages with an *old* peer: one that has no extensions, like
//! release 577b404.
//!
//! Such a peer cannot receive chunks, or *annotations*: the optional fields of a message, such as
//! its topic. The peer therefore gets no message above 60,000 bytes and no message with a topic.

use std::cell::Cell;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use crate::broadcast::stamp_clock::advance_in;
use crate::datagram::frame::Frame;
use crate::testing::network::{TestNetwork, addr};
use crate::{Item, Message, NodeId, Notice, Now, StartAt, Wall};

const SECOND: Duration = Duration::from_secs(1);

/// The frames that the old node has exchanged.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct FrameCounts {
    /// Extension frames sent to it.
    extensions: u32,
    /// `Want` and `Ranges` frames that it sent.
    requests: u32,
}

/// A triangle in which node 2 is old, and the running counts of its frames.
fn with_an_old_node() -> (TestNetwork, Rc<Cell<FrameCounts>>) {
    with_node_2_old(TestNetwork::ring(3))
}

/// Like [`with_an_old_node`], for any network of three nodes.
fn with_node_2_old(mut network: TestNetwork) -> (TestNetwork, Rc<Cell<FrameCounts>>) {
    network.run(SECOND * 3);
    for (node, peer) in [(1, 2), (3, 2), (2, 1), (2, 3)] {
        network.node(node).fx.sessions.set_features(NodeId(peer), 0);
    }
    let counts = Rc::new(Cell::new(FrameCounts::default()));
    let seen = Rc::clone(&counts);
    network.filter = Box::new(move |from, to, frames| {
        for frame in frames {
            let FrameCounts { extensions, requests } = seen.get();
            let is_extension = to == 2 && matches!(frame, Frame::Extension { .. });
            let is_request = from == 2 && matches!(frame, Frame::Want(_) | Frame::Ranges(_));
            seen.set(FrameCounts {
                extensions: extensions + u32::from(is_extension),
                requests: requests + u32::from(is_request),
            });
        }
        true
    });
    (network, counts)
}

#[test]
fn datagram_sized_messages_travel_whole() {
    let (mut network, counts) = with_an_old_node();
    for node in 1..=3 {
        network.send(node, &"x".repeat(60_000));
    }
    network.run(SECOND);
    assert_eq!([1, 2, 3].map(|node| network.stored_count(node)), [3; 3]);
    assert_eq!((counts.get().extensions, network.node(1).next_notice()), (0, None));
}

#[test]
fn oversized_message_is_reported_once() {
    let (mut network, counts) = with_an_old_node();
    for text in ["x".repeat(60_001), "banana".into(), "y".repeat(100_000)] {
        network.send(1, &text);
    }
    network.run(SECOND * 10);
    assert_eq!([1, 2, 3].map(|node| network.stored_count(node)), [3, 1, 3]);
    let notice = Notice::LargeMessagesUnsupported { addr: addr(2).addr };
    assert_eq!(network.node(1).next_notice(), Some(notice));
    assert_eq!(network.node(1).next_notice(), None);
    assert_eq!(network.node(1).in_flight(), 0);

    // The old node must not keep requesting the messages that it cannot get.
    let FrameCounts { extensions, requests } = counts.get();
    network.send(3, "cherry");
    network.run(SECOND * 60);
    assert_eq!((network.stored_count(2), extensions), (2, 0));
    assert_eq!(counts.get(), FrameCounts { extensions: 0, requests });
}

/// Returns all messages of a node. Panics if it has a gap.
fn messages(network: &mut TestNetwork, node: u32) -> Vec<Message> {
    let message = |item| match item {
        Item::Message(message) => message,
        Item::Gap(gap) => panic!("node {node} has a gap of {gap}"),
    };
    network.read(node, StartAt::Beginning).into_iter().map(message).collect()
}

/// A message's *stamp* is the logical time that orders it. Its *lead* is how far the stamp is ahead
/// of its send time, and travels in an annotation. An old relay drops the annotation, but all nodes
/// must still agree on the stamp.
#[test]
fn stamp_lead_survives_old_relay() {
    let line = TestNetwork::with(3, &[(1, 2), (2, 3)], |config| {
        std::sync::Arc::make_mut(&mut config.spreading).healing = false;
    });
    let (mut network, counts) = with_node_2_old(line);
    let now = network.now();
    // Node 3's clock is an hour ahead, so node 1's next timestamp must run ahead of its own clock.
    let ahead = Now { wall: Wall(now.wall.0 + 3_600_000_000_000), ..now };
    network.node(3).send(ahead, b"first", 1).unwrap();
    network.run(SECOND / 10);
    network.send(1, "second");
    network.run(SECOND / 10);

    let [sent, at_old_relay, beyond_old] = [1, 2, 3].map(|node| messages(&mut network, node));
    let stamps = |all: &[Message]| all.iter().map(|it| it.stamp).collect::<Vec<_>>();
    assert_eq!([stamps(&at_old_relay), stamps(&beyond_old)], [stamps(&sent), stamps(&sent)]);
    // Node 1's stamp clock has run since "first" arrived, two hops after it was sent.
    let stamp = ahead.wall.0 + advance_in(SECOND / 10 - network.latency * 2);
    assert_eq!((&*beyond_old[1].payload, beyond_old[1].stamp.time), (&b"second"[..], stamp));
    assert!(sent[1].sent_at < ahead.wall);
    assert_eq!(beyond_old[1].sent_at.0, beyond_old[1].stamp.time, "the old node drops the lead");
    network.run(SECOND * 3);
    let notices: Vec<Notice> = std::iter::from_fn(|| network.node(1).next_notice()).collect();
    let [Notice::ClocksUnsupported { .. }, Notice::StampsAhead { .. }] = notices[..] else {
        panic!("{notices:?}")
    };
    assert_eq!(counts.get().extensions, 0);
}

#[test]
fn withheld_topic_is_reported_once() {
    let (mut network, counts) = with_an_old_node();
    for topic in ["cache", "", "config"] {
        network.send_on(1, topic, "banana");
    }
    network.run(SECOND * 10);
    assert_eq!([1, 2, 3].map(|node| network.stored_count(node)), [3, 1, 3]);
    let notice = Notice::TopicsUnsupported { addr: addr(2).addr };
    assert_eq!(network.node(1).next_notice(), Some(notice));
    assert_eq!(network.node(1).next_notice(), None);
    assert_eq!(network.node(1).in_flight(), 0);

    // The old node must not keep requesting the messages that it cannot get.
    let FrameCounts { extensions, requests } = counts.get();
    network.run(SECOND * 60);
    assert_eq!(extensions, 0);
    assert_eq!(counts.get(), FrameCounts { extensions: 0, requests });
}

/// The old node is node 1's only live peer. A message with a topic must have no replica, and the
/// handover must report it as `unshared`: not known to be stored anywhere else.
#[test]
fn old_peer_cannot_replicate_topics() {
    let (mut network, counts) = with_an_old_node();
    network.kill(3);
    network.run(SECOND * 10);
    let id = network.send_on(1, "cache", "banana");
    network.run(SECOND * 10);
    let (now, requests) = (network.now(), counts.get().requests);
    network.node(1).replicas(now, id, 1);
    network.node(1).hand_over(now);
    network.run(SECOND);
    let now = network.now();
    assert_eq!((network.node(1).replicas(now, id, 1), counts.get().requests), (0, requests));
    assert_eq!(network.node(1).unshared().collect::<Vec<_>>(), [id]);
}

#[test]
fn only_copy_outlasts_a_neighbour_that_cannot_take_it() {
    let small = |config: &mut crate::Config| Arc::make_mut(&mut config.limits).messages_max = 8;
    let (mut network, _) = with_node_2_old(TestNetwork::with(3, &[(1, 2), (2, 3), (3, 1)], small));
    network.kill(3);
    network.run(SECOND * 10);
    let id = network.send_on(1, "cache", "banana");
    for _ in 0..20 {
        network.run(SECOND);
        network.send(2, "apple");
    }
    assert!(network.node(1).holds(id));
    network.start(3, 2, &[1, 2]);
    network.run(SECOND * 20);
    assert!(network.node(3).knows(id) && !network.node(1).holds(id));
}
