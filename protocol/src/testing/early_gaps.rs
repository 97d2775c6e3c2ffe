//! A hole is given up early only if nobody can fill it, and the messages behind it will not fit.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use crate::datagram::extension::{Extension, SearchStep};
use crate::datagram::frame::Frame;
use crate::ids::set::IdRange;
use crate::testing::network::TestNetwork;
use crate::{Item, MessageId, NodeOptions, StartAt};

const SECOND: Duration = Duration::from_secs(1);
const RETENTION: usize = 160;
const PROTECTED: u64 = RETENTION as u64 / 16;

/// Node 2 has `behind` messages of node 9, after the `missing` ones. Its gap timeout is a minute.
fn with_holes(missing: u64, behind: u64) -> TestNetwork {
    let mut network =
        TestNetwork::with(2, &[(1, 2)], |config| config.limits_mut().messages_max = RETENTION);
    for node in [1, 2] {
        network
            .node(node)
            .set_options(NodeOptions { gap_timeout: SECOND * 60, ..NodeOptions::default() });
        network.preload(
            node,
            IdRange { more: behind - 1, ..IdRange::one(MessageId::new(9, 1, missing + 1)) },
        );
    }
    network.run(SECOND * 3);
    network
}

/// Streams two retentions from node 1, and returns how many of node 9's messages node 2 reads.
fn read_under_load(network: &mut TestNetwork) -> u64 {
    let mut subscription = network.node(2).subscribe(None, StartAt::Beginning);
    let mut read = 0;
    for _ in 0..2 * RETENTION {
        network.send(1, "other");
        network.run(SECOND / 100);

        let now = network.now();
        for item in network.node(2).read(now, &mut subscription).items {
            read += u64::from(matches!(item, Item::Message(it) if it.id.origin.node.0 == 9));
        }
    }
    read
}

#[test]
fn wait_ends_only_if_the_protected_share_is_too_small() {
    let mut network = with_holes(1, PROTECTED);
    assert_eq!(read_under_load(&mut network), 0);
    assert!(network.node(2).holds(MessageId::new(9, 1, 2)));

    assert_eq!(read_under_load(&mut with_holes(1, PROTECTED + 1)), PROTECTED + 1);
}

#[test]
fn full_store_waits_until_something_arrives() {
    let mut network = with_holes(1, RETENTION as u64 - 1);
    network.run(SECOND * 30);
    assert_eq!(network.read(2, StartAt::Beginning), []);

    assert_eq!(read_under_load(&mut network), RETENTION as u64 - 1);
}

/// The burst evicts one of the waiting messages, after which the others fit the protected share.
#[test]
fn burst_between_two_flushes_ends_the_wait() {
    let mut network = with_holes(1, PROTECTED + 1);
    for _ in 0..RETENTION {
        network.send(2, "other");
    }
    network.run(SECOND / 100);
    assert_eq!(network.node(2).broadcast.store.ledger.gap_count(), 1);
}

/// The answer names messages 1 and 2, and the first then arrives.
#[test]
fn message_that_is_coming_is_not_given_up() {
    let mut network = with_holes(2, RETENTION as u64 - 2);
    let first = IdRange::one(MessageId::new(9, 1, 1));
    let step = SearchStep::Coming(vec![IdRange { more: 1, ..first }]);
    let (kind, body) = Extension::Search { token: 1, step }.encode();
    network.feed(2, 1, &[Frame::Extension { kind, body: &body }]);
    network.preload(2, first);

    network.run(SECOND / 2);
    assert!(matches!(network.read(2, StartAt::Beginning)[..], [Item::Message(_)]));
}

/// Node 1 says that it holds the first message, but declines the request, as if a copy were on its way.
fn answer_and_decline(network: &mut TestNetwork) {
    let ids = vec![IdRange::one(MessageId::new(9, 1, 1))];
    let (kind, body) = Extension::Search { token: 1, step: SearchStep::Held(ids.clone()) }.encode();
    network.feed(2, 1, &[Frame::Extension { kind, body: &body }]);
    network.feed(2, 1, &[Frame::Lacks(ids)]);
}

#[test]
fn message_that_a_peer_holds_is_not_given_up() {
    let mut network = with_holes(1, RETENTION as u64 - 2);
    answer_and_decline(&mut network);

    network.send(1, "other");
    network.run(SECOND / 2);
    assert_eq!(network.node(2).broadcast.store.ledger.gap_count(), 0);
}

/// After an eviction, the silence is much shorter than a round.
#[test]
fn declined_message_is_sought_again_in_the_same_round() {
    let mut network = with_holes(1, RETENTION as u64 - 2);
    let (sought, _) = Extension::Search { token: 0, step: SearchStep::Sought(Vec::new()) }.encode();
    let has_asked = Rc::new(Cell::new(false));
    let seen = Rc::clone(&has_asked);
    network.filter = Box::new(move |from, _, frames| {
        let is_question =
            |it: &Frame<'_>| matches!(it, Frame::Extension { kind, .. } if *kind == sought);
        let asks = frames.iter().any(is_question);
        seen.set(seen.get() || (asks && from == 2));
        // Node 1 has the same hole, and its question would stand for that of node 2.
        !asks
    });
    let asks_within = |network: &mut TestNetwork, millis| {
        (0..millis).any(|_| {
            network.run(SECOND / 1_000);
            has_asked.take()
        })
    };
    assert!(asks_within(&mut network, 1_000));

    answer_and_decline(&mut network);
    network.send(1, "other");
    assert!(asks_within(&mut network, 50));
}

/// The inquiry has long failed when the offer comes. Another message then overtakes the reply.
#[test]
fn late_offer_ends_a_failed_inquiry() {
    let mut network = with_holes(1, RETENTION as u64 - 1);
    network.run(SECOND * 40);
    network.feed(2, 1, &[Frame::Have(vec![IdRange::one(MessageId::new(9, 1, 1))])]);
    network.filter = Box::new(|from, _, _| from == 1);

    network.send(1, "other");
    network.run(SECOND / 50);
    assert_eq!(network.node(2).broadcast.store.ledger.gap_count(), 0);
}
