//! Tests of replica counts and of the *handover*, in which a stopping node makes sure that its
//! messages survive it. Its peers refuse messages or stop too.
//!
//! A *replica* is another node that is known to store a message. A *receipt* is a frame in which a
//! peer says that it keeps or has refused a message, or that it is stopping too. A *probe* asks a peer whether it has certain messages.
//!
//! The last tests cover back-pressure: while a neighbour lags behind, a node *holds* new messages
//! by asking their senders to pause.

use std::time::Duration;

use crate::broadcast::copies::Ack;
use crate::datagram::frame::Frame;
use crate::ids::set::IdRange;
use crate::testing::network::TestNetwork;
use crate::time::Monotonic;
use crate::{MessageId, NodeId};

const SECOND: Duration = Duration::from_secs(1);
const SHORT_WAIT: Duration = Duration::from_millis(10);

fn hand_over(network: &mut TestNetwork, node: u32) {
    let now = network.now();
    network.node(node).hand_over(now);
}

/// The state of a node's handover.
#[derive(Debug, PartialEq, Eq)]
struct Outcome {
    is_complete: bool,
    /// The messages that the node reports might not survive it.
    at_risk: Vec<MessageId>,
}

const COMPLETE: Outcome = Outcome { is_complete: true, at_risk: Vec::new() };

fn incomplete(at_risk: &[MessageId]) -> Outcome {
    Outcome { is_complete: false, at_risk: at_risk.to_vec() }
}

fn outcome(network: &mut TestNetwork, node: u32) -> Outcome {
    let (now, node) = (network.now(), network.node(node));
    Outcome { is_complete: node.is_handed_over(now), at_risk: node.unshared().collect() }
}

/// Makes `node` announce that it leaves, and then stops it.
fn leave(network: &mut TestNetwork, node: u32) {
    let now = network.now();
    network.node(node).leave(now);
    network.run(SHORT_WAIT);
    network.kill(node);
}

/// Returns how many other nodes the origin knows to hold a message, after a second of probing.
fn replicas(network: &mut TestNetwork, id: MessageId) -> usize {
    let (now, origin) = (network.now(), id.origin.node.0);
    // The first call starts the probing, which ends early if this many replicas are found.
    let wanted = 2;
    network.node(origin).replicas(now, id, wanted);
    network.run(SECOND);
    let now = network.now();
    network.node(origin).replicas(now, id, wanted)
}

/// Two linked nodes, of which node 2 refuses messages above 100 bytes.
fn with_small_neighbour() -> TestNetwork {
    let mut network = TestNetwork::with(2, &[(1, 2)], |config| {
        if config.node == NodeId(2) {
            config.limits_mut().text_bytes_max = 100;
        }
    });
    network.run(SECOND);
    network
}

/// A triangle in which node 3 is alive, but cannot get the message that node 1 has sent.
fn with_slow_node() -> (TestNetwork, MessageId) {
    let mut network = TestNetwork::ring(3);
    network.run(SECOND);
    network.filter = Box::new(|_, to, frames| {
        to != 3 || !frames.iter().any(|frame| matches!(frame, Frame::Rumor(_)))
    });
    let id = network.send(1, "banana");
    network.run(SHORT_WAIT);
    (network, id)
}

#[test]
fn answered_probes_do_not_back_off() {
    let mut network = TestNetwork::with_links(2, &[(1, 2)]);
    network.run(SECOND);
    // Each incarnation takes an id range. Asking about 8,192 ranges takes eight probes, which would
    // last about a second if each one increased the backoff.
    for incarnation in 1..=8_192 {
        for node in [1, 2] {
            network.preload(node, IdRange::one(MessageId::new(9, incarnation, 1)));
        }
    }
    // Matching anti-entropy summaries show node 1 that its peer has all earlier messages. Erase
    // that knowledge, so that every message needs a probe. This happens in practice, because
    // summaries never match if one node has missed an evicted message.
    let links = network.node(1).broadcast.links.iter_mut();
    links.for_each(|record| record.known_before = Monotonic(0));
    hand_over(&mut network, 1);
    assert!(!outcome(&mut network, 1).is_complete);
    network.run(SECOND / 2);
    assert_eq!(outcome(&mut network, 1), COMPLETE);
}

/// Node 2 refuses a message for its length. Node 1 must stop probing for it, but must not count
/// node 2 as a replica, and its handover must report the message as at risk.
#[test]
fn refused_message_has_no_holder() {
    for bytes in [500, 100_000] {
        let mut network = with_small_neighbour();
        let (short, long) = (network.send(1, "short"), network.send(1, &"x".repeat(bytes)));
        // Long enough for the nodes' anti-entropy summaries to match.
        network.run(SECOND * 5);
        let probes = network.count(|c| c.haves_sent);
        network.run(SECOND * 5);
        assert_eq!((network.node(1).in_flight(), network.count(|c| c.haves_sent)), (0, probes));
        assert_eq!([short, long].map(|id| replicas(&mut network, id)), [1, 0]);
        hand_over(&mut network, 1);
        network.run(SECOND);
        assert_eq!(outcome(&mut network, 1), incomplete(&[long]));
    }
}

/// Node 2 stores only one message, so the second evicts the first.
#[test]
fn evicted_message_does_not_count_as_replica() {
    let mut network = TestNetwork::with(2, &[(1, 2)], |config| {
        if config.node == NodeId(2) {
            config.limits_mut().messages_max = 1;
        }
    });
    network.run(SECOND);
    let ids = ["apple", "pear"].map(|text| network.send(1, text));
    network.run(SECOND);
    assert_eq!(ids.map(|id| replicas(&mut network, id)), [0, 1]);
}

/// Node 2 links to node 1 after the message was sent, fetches it, and leaves. Node 1 then has
/// nothing to hand over.
#[test]
fn fetched_message_counts_as_shared() {
    let mut network = TestNetwork::with_links(2, &[]);
    network.send(1, "banana");
    network.start(2, 2, &[1]);
    network.run(SECOND * 10);
    leave(&mut network, 2);
    hand_over(&mut network, 1);
    assert_eq!(outcome(&mut network, 1), COMPLETE);
}

/// The origin crashes, so node 2 has the only copy. Its handover must wait for node 3, although the
/// message is not its own.
#[test]
fn serves_messages_of_others() {
    let (mut network, id) = with_slow_node();
    network.kill(1);
    hand_over(&mut network, 2);
    network.run(SECOND * 8);
    assert_eq!(outcome(&mut network, 2), incomplete(&[id]));
    network.filter = Box::new(|_, _, _| true);
    network.run(SECOND);
    assert_eq!((outcome(&mut network, 2), network.stored_count(3)), (COMPLETE, 1));
}

/// Nodes 1 and 2 have a message that node 3 lacks. It is safe while node 2 keeps running, and at
/// risk on both nodes once node 2 is stopping too.
#[test]
fn stopping_neighbour_does_not_take_over_messages() {
    let (mut network, id) = with_slow_node();
    hand_over(&mut network, 1);
    network.run(SECOND);
    assert_eq!(outcome(&mut network, 1), incomplete(&[]), "node 2 keeps it");
    hand_over(&mut network, 2);
    network.run(SECOND);
    for node in [1, 2] {
        assert_eq!(outcome(&mut network, node), incomplete(&[id]));
    }
}

/// Node 3 is partitioned and declared dead. Node 1 may leave, because node 2 has both messages.
/// Node 2 is then the last holder of the later message, and must report only that one as at risk.
#[test]
fn last_holder_reports_messages_that_dead_peer_lacks() {
    let mut network = TestNetwork::ring(3);
    network.run(SECOND);
    network.send(1, "everywhere");
    network.run(SHORT_WAIT);
    network.filter = Box::new(|from, to, _| from != 3 && to != 3);
    network.run(SECOND * 10);
    let id = network.send(1, "during the partition");
    hand_over(&mut network, 1);
    network.run(SECOND / 10);
    assert_eq!(outcome(&mut network, 1), COMPLETE);
    leave(&mut network, 1);
    hand_over(&mut network, 2);
    for _ in 0..8 {
        network.run(SECOND);
        assert_eq!(outcome(&mut network, 2), incomplete(&[id]));
    }
}

/// Node 2 dropped its copy for node 3 while node 3 was unreachable, and awaits no acknowledgement
/// for it. The handover must still notice that node 3 lacks the message.
#[test]
fn dropped_copy_is_handed_over() {
    let mut network = TestNetwork::with_links(3, &[(1, 2), (2, 3)]);
    network.filter = Box::new(|from, to, _| from != 3 && to != 3);
    network.run(SECOND * 5);
    let id = network.send(1, &"x".repeat(70_000));
    network.run(SECOND);
    let broadcast = &network.node(2).broadcast;
    let link = broadcast.links.to(NodeId(3)).unwrap().link.id;
    assert_eq!(broadcast.store.get(id).unwrap().copies.get(link).unwrap().ack, Ack::Dropped);
    leave(&mut network, 1);
    // The same link comes up, but node 3 cannot fetch the message yet.
    network.filter = Box::new(|from, _, frames| {
        from != 3 || !frames.iter().any(|frame| matches!(frame, Frame::Want(_)))
    });
    network.run(SECOND * 3);
    assert_eq!(network.node(2).broadcast.links.alive().map(|it| it.id).collect::<Vec<_>>(), [link]);
    hand_over(&mut network, 2);
    network.run(SECOND);
    assert_eq!(outcome(&mut network, 2), incomplete(&[id]));
    network.filter = Box::new(|_, _, _| true);
    network.run(SECOND * 5);
    assert_eq!((outcome(&mut network, 2), network.stored_count(3)), (COMPLETE, 1));
}

/// Node 2's handover must complete although new messages keep arriving.
#[test]
fn stream_does_not_prolong_handover() {
    let mut network = TestNetwork::with_links(3, &[(1, 2), (2, 3)]);
    network.run(SECOND);
    for turn in 0..20 {
        network.send(1, "banana");
        network.run(SECOND / 1_000);
        if turn == 10 {
            hand_over(&mut network, 2);
        }
    }
    assert_eq!(outcome(&mut network, 2), COMPLETE);
}

/// A line of four nodes that retain 2 MB. Node 3 sends `messages` messages of `bytes` bytes each,
/// none of which reaches node 4.
fn with_lag(messages: usize, bytes: usize) -> TestNetwork {
    let mut network = TestNetwork::with(4, &[(1, 2), (2, 3), (3, 4)], |config| {
        config.limits_mut().retained_bytes_max = 2_000_000;
    });
    network.run(SECOND);
    network.filter = Box::new(|_, to, frames| {
        let has_payload = |it: &Frame<'_>| matches!(it, Frame::Rumor(_) | Frame::Extension { .. });
        to != 4 || !frames.iter().any(has_payload)
    });
    for _ in 0..messages {
        network.send(3, &"x".repeat(bytes));
    }
    network.run(SECOND * 3);
    network
}

/// Whether a node's send window is open for each size of message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Accepts {
    short: bool,
    large: bool,
}

fn accepts(network: &mut TestNetwork, node: u32) -> Accepts {
    let now = network.now();
    let [short, large] =
        [10, 100_000].map(|bytes| network.node(node).send_window_for(now, bytes) > 0);
    Accepts { short, large }
}

#[test]
fn lag_of_large_messages_holds_only_large_messages() {
    let mut network = with_lag(6, 100_000);
    assert_eq!(
        [1, 3].map(|node| accepts(&mut network, node)),
        [Accepts { short: true, large: false }; 2]
    );
    network.filter = Box::new(|_, _, _| true);
    network.run(SECOND * 10);
    assert_eq!(
        [1, 3].map(|node| accepts(&mut network, node)),
        [Accepts { short: true, large: true }; 2]
    );
}

#[test]
fn lag_of_short_messages_or_full_store_holds_all_messages() {
    // Messages that are not large, and large ones that nearly fill the store.
    for (messages, bytes) in [(12, 50_000), (16, 100_000)] {
        assert_eq!(
            accepts(&mut with_lag(messages, bytes), 1),
            Accepts { short: false, large: false }
        );
    }
}

#[test]
fn only_copy_outlasts_a_neighbour_that_cannot_take_it() {
    let mut network = TestNetwork::with(3, &[(1, 2), (2, 3), (3, 1)], |config| {
        let limits = std::sync::Arc::make_mut(&mut config.limits);
        limits.messages_max = 8;
        limits.text_bytes_max = if config.node == NodeId(2) { 10 } else { 100 };
    });
    network.kill(3);
    network.run(SECOND * 10);
    let id = network.send(1, "too long for node 2");
    for _ in 0..20 {
        network.run(SECOND);
        network.send(2, "apple");
    }
    assert!(network.node(1).holds(id));

    network.start(3, 2, &[1, 2]);
    network.run(SECOND * 20);
    assert!(network.node(3).knows(id) && !network.node(1).holds(id));
}
