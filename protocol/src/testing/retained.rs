//! Tests of retained values and of connectivity events.
//!
//! A topic's *value* is its retained message with the highest *stamp*, or logical time. A *marker*
//! is the message that clears a value. Ordinary messages are evicted from the *arrival queue*, oldest first,
//! while a value stays stored after it has left the arrival queue. The tests send "noise" to push values out
//! of the arrival queue. A sender allows 16 MiB of values and `id_ranges_max / 10` topics; a receiver allows
//! four times as much.
//!
//! A node is *cut off* while it may be missing messages. It is *caught up* once it has compared ids
//! with a neighbour and fetched what it lacked. In that comparison, a *summary* is a checksum of a
//! node's ids, and a *listing* is a `Ranges` frame that names them.

use std::collections::BTreeMap;
use std::time::Duration;

use rand::rngs::Xoshiro256PlusPlus;
use rand::seq::SliceRandom;
use rand::{RngExt, SeedableRng};

use crate::broadcast::Draft;
use crate::datagram::annotation::{Annotation, MARKER_TOPIC, Retain};
use crate::datagram::frame::{Frame, Offer, Page, Rumor, Summary};
use crate::datagram::path;
use crate::datagram::transfer::TransferFrame;
use crate::ids::set::Checksum;
use crate::testing::network::{TestNetwork, UNREAD};
use crate::{
    Connectivity, Item, Limits, MessageId, NodeId, RetainError, StartAt, Subscription, Wall,
};

const SECOND: Duration = Duration::from_secs(1);
/// The peer that sends forged copies. It is not a full node.
const SOURCE: u32 = 9;

/// Sends a retained message from `node`. An empty `value` clears the topic.
fn set(
    network: &mut TestNetwork,
    node: u32,
    topic: &str,
    value: &[u8],
) -> Result<MessageId, RetainError> {
    let now = network.now();
    network.node(node).send_retained(now, &topic.parse().unwrap(), value, 1)
}

/// Returns the retained values of `node`, by topic.
fn values(network: &mut TestNetwork, node: u32) -> BTreeMap<String, Vec<u8>> {
    network.node(node).retained("", None).map(|it| (it.topic.to_string(), it.payload)).collect()
}

/// Feeds node 1 a copy with this stamp time, as if `SOURCE` had relayed it. A marker is sent on
/// `MARKER_TOPIC`, and its payload names the topic that it clears.
fn feed(
    network: &mut TestNetwork,
    id: MessageId,
    stamp: u64,
    (topic, retain): (&str, Retain),
    payload: &[u8],
) {
    let mut path = Vec::new();
    [id.origin.node, NodeId(SOURCE)].into_iter().for_each(|node| path::push(&mut path, node));
    let annotation = &Annotation { lead_ns: 0, topic }.encode_with(retain, None);
    let (sent_at, path, mut body) = (Wall(stamp), &path[..], Vec::new());
    let rumor =
        Rumor { id, sent_at, relays: 1, repaired: false, hops: 2, path, payload, annotation };
    let kind = TransferFrame::Annotated(rumor).encode_into(&mut body);
    network.feed(1, SOURCE, &[Frame::Extension { kind, body: &body }]);
}

/// Restarts node 1 from what a driver would have saved. `damage` may first change the saved values,
/// each of which is a store index and an encoded message. Returns whether the node accepted them.
fn restart(network: &mut TestNetwork, damage: impl FnOnce(&mut [(u64, Vec<u8>)])) -> bool {
    let (now, node) = (network.now(), network.node(1));
    let (evicted, first, mut config) =
        (node.save_evicted(), node.stored().start, node.fx.config.clone());
    let saved = |index| node.save_message(index).unwrap();
    let messages: Vec<_> = node.stored().map(|index| (saved(index), UNREAD)).collect();
    let mut values: Vec<_> = node.retained_indexes().map(|index| (index, saved(index))).collect();
    damage(&mut values);
    config.start.incarnation += 1;
    *node = crate::Node::new(&config, now);
    node.restore(now, Some(&evicted), first, messages).unwrap();
    node.restore_retained(values).is_ok()
}

#[test]
fn sender_enforces_the_default_limits() {
    let mut network = TestNetwork::with_links(1, &[]);
    let (large, bytes_max) = (vec![0; 4 << 20], 16 << 20);
    // Four values of 4 MiB reach the byte limit. Replacing "a" needs no more room.
    for topic in ["a", "b", "c", "d", "a"] {
        set(&mut network, 1, topic, &large).unwrap();
    }
    let too_large = RetainError::TooManyBytes { bytes: bytes_max + 1, bytes_max };
    assert_eq!(set(&mut network, 1, "e", b"x"), Err(too_large));
    // Clearing "a" frees its bytes. Then fill up to 10,000 topics with values.
    set(&mut network, 1, "a", b"").unwrap();
    for number in 3..10_000 {
        set(&mut network, 1, &number.to_string(), b"x").unwrap();
    }
    let too_many = RetainError::TooManyTopics { topics_max: 10_000 };
    assert_eq!(set(&mut network, 1, "e", b"x"), Err(too_many));
    set(&mut network, 1, "b", b"x").unwrap();
    assert_eq!(values(&mut network, 1).len(), 10_000);
}

/// With 20 id ranges, a sender allows two topics.
#[test]
fn clearing_unset_topics_leaves_the_room_for_values() {
    let mut network = TestNetwork::with(2, &[(1, 2)], |it| it.limits_mut().id_ranges_max = 20);
    let too_many = Err(RetainError::TooManyTopics { topics_max: 2 });
    for topic in ["a", "b"] {
        set(&mut network, 1, topic, b"").unwrap();
    }
    network.run(SECOND * 3);
    assert_eq!(set(&mut network, 2, "c", b""), too_many);
    for topic in ["c", "d"] {
        set(&mut network, 2, topic, b"x").unwrap();
    }

    // No order of writes to these four topics makes room for a fifth.
    for (topic, value) in [("a", "x"), ("b", "x"), ("a", ""), ("b", ""), ("c", ""), ("d", "")] {
        set(&mut network, 2, topic, value.as_bytes()).unwrap();
        assert_eq!(set(&mut network, 2, "e", b"x"), too_many);
        assert_eq!(set(&mut network, 2, "e", b""), too_many);
    }
}

/// Node 2 clears a topic before it has heard of the value, and then evicts all other messages.
#[test]
fn clear_beats_a_value_that_its_node_has_not_heard_of() {
    let mut network = TestNetwork::with(2, &[(1, 2)], |it| it.limits_mut().messages_max = 16);
    network.run(SECOND);
    outage(&mut network, |network| {
        set(network, 1, "a", b"x").unwrap();
        network.run(SECOND);
        set(network, 2, "a", b"").unwrap();
        (0..20).for_each(|_| _ = network.send(2, "noise"));
    });
    network.run(SECOND * 30);
    for node in [1, 2] {
        assert!(values(&mut network, node).is_empty() && unknown(&mut network, node).is_empty());
    }
}

/// With 20 id ranges, a sender allows two topics. Two nodes set two topics each at the same moment.
/// Both must keep all four and allow updates to them, but refuse a fifth.
#[test]
fn concurrent_senders_beyond_the_limit_lose_nothing() {
    let mut network = TestNetwork::with(2, &[(1, 2)], |it| it.limits_mut().id_ranges_max = 20);
    for (node, topic) in [(1, "a"), (1, "b"), (2, "c"), (2, "d")] {
        set(&mut network, node, topic, b"x").unwrap();
    }
    network.run(SECOND * 3);
    for node in [1, 2] {
        assert_eq!(values(&mut network, node).len(), 4);
        assert!(set(&mut network, node, "e", b"x").is_err());
        set(&mut network, node, "a", b"y").unwrap();
    }
}

/// A node receives writes to more topics than it has room for, in random order. It must keep the
/// topics whose latest writes have the highest stamps, and still have them after a restart.
#[test]
fn overflow_keeps_the_highest_stamps_in_any_order() {
    for seed in 0..100 {
        let mut rng = Xoshiro256PlusPlus::seed_from_u64(seed);
        // With 100 id ranges, a receiver has room for 40 topics, and one to mark the excess.
        let mut network = TestNetwork::with(1, &[], |config| {
            (config.limits_mut().id_ranges_max, config.limits_mut().messages_max) = (100, 16);
        });
        // Each write is a stamp, a topic, and whether it sets the value or clears it.
        let mut writes: Vec<(u64, u32, bool)> =
            (1..=90).map(|stamp| (stamp, rng.random_range(0..60), rng.random_bool(0.7))).collect();
        let latest: BTreeMap<u32, _> =
            writes.iter().map(|&(stamp, topic, is_set)| (topic, (stamp, topic, is_set))).collect();
        let mut latest: Vec<_> = latest.into_values().collect();
        latest.sort_unstable();
        let kept = latest.iter().rev().take(41).filter(|(.., is_set)| *is_set);
        let expected = kept.map(|(stamp, topic, _)| (topic.to_string(), vec![*stamp as u8]));
        writes.shuffle(&mut rng);
        for (stamp, topic, is_set) in writes {
            let (id, topic) = (MessageId::new(50, 1, stamp), topic.to_string());
            match is_set {
                true => feed(&mut network, id, stamp, (&topic, Retain::Value), &[stamp as u8]),
                false => {
                    feed(&mut network, id, stamp, (MARKER_TOPIC, Retain::Marker), topic.as_bytes())
                }
            }
        }
        let expected = expected.collect();
        assert_eq!(unknown(&mut network, 1) == [""], latest.len() > 40, "seed {seed}");
        assert_eq!(values(&mut network, 1), expected, "seed {seed}");
        assert!(restart(&mut network, |_| ()));
        assert_eq!(values(&mut network, 1), expected, "seed {seed}");
    }
}

/// The values exceed the receiver's limit on bytes. An older value that a marker has cleared
/// arrives after a restart, and must not become the topic's value.
#[test]
fn values_beyond_the_byte_limit_are_unknown() {
    let mut network = TestNetwork::with(1, &[], |it| it.limits_mut().text_bytes_max = 16 << 20);
    let (id, large) = (|sequence| MessageId::new(50, 1, sequence), vec![0; 16 << 20]);
    feed(&mut network, id(2), 2, (MARKER_TOPIC, Retain::Marker), b"cleared");
    // Bypass the sender's limit, which only concurrent senders could exceed like this. Five values
    // of 16 MiB do not fit in 64 MiB, so the one with the lowest stamp is dropped.
    let (now, node) = (network.now(), network.node(1));
    for topic in ["a", "b", "c", "d", "e"] {
        node.fx.set_time(now);
        node.broadcast.send(&mut node.fx, Draft::new(topic, Retain::Value, &large, 1));
    }
    assert_eq!(node.statistics().get("retained_topics_dropped"), Some(1));
    assert_eq!(unknown(&mut network, 1), ["a"]);
    for topic in ["b", "c", "d", "e"] {
        set(&mut network, 1, topic, b"").unwrap();
    }
    // Clearing those values has made room again. The restarted node has no session with `SOURCE`,
    // so move it into a new test network, which creates one.
    assert!(restart(&mut network, |_| ()));
    let restarted = network.nodes[0].take();
    network = TestNetwork::with_links(1, &[]);
    network.nodes[0] = restarted;
    feed(&mut network, id(1), 1, ("cleared", Retain::Value), b"old");
    assert!(network.node(1).knows(id(1)) && values(&mut network, 1).is_empty());
}

/// So many senders appear that node 1 forgets the oldest, and then refuses ordinary messages that
/// are as old (*behind the horizon*). Values are exempt: an early one stays, a late one is
/// accepted, and a restarted peer fetches both.
#[test]
fn values_outlast_forgotten_senders() {
    let mut network = TestNetwork::with(2, &[], |config| {
        (config.limits_mut().id_ranges_max, config.limits_mut().messages_max) = (40, 16);
    });
    let id = |sender: u32| MessageId::new(100 + sender, 1, 1);
    feed(&mut network, id(2), 2, ("first", Retain::Value), b"x");
    for sender in (1..200).filter(|sender| ![2, 3].contains(sender)) {
        feed(&mut network, id(sender), sender.into(), ("noise", Retain::No), b"x");
        network.run(SECOND / 10);
    }
    assert!(network.node(1).is_behind_horizon(id(3), 3));
    feed(&mut network, id(3), 3, ("late", Retain::Value), b"x");
    network.start(2, 2, &[1]);
    network.run(SECOND * 5);
    for node in [1, 2] {
        assert_eq!(values(&mut network, node).into_keys().collect::<Vec<_>>(), ["first", "late"]);
    }
}

/// Node 2 subscribes from now, and then fetches three values that were set before it started. It
/// stores them, but the subscription yields only the new message.
#[test]
fn subscription_from_now_skips_old_values() {
    let mut network = TestNetwork::with(2, &[], |it| it.limits_mut().messages_max = 16);
    for topic in ["a", "b", "c"] {
        set(&mut network, 1, topic, b"x").unwrap();
        (0..20).for_each(|_| _ = network.send(1, "noise"));
    }
    network.run(SECOND * 60);
    network.start(2, 2, &[1]);
    let mut subscription = network.node(2).subscribe(None, StartAt::Now);
    network.run(SECOND * 20);
    let (new, now) = (network.send(1, "new"), network.now());
    network.run(SECOND);
    let items = network.node(2).read(now, &mut subscription).items;
    assert!(matches!(&items[..], [Item::Message(only)] if only.id == new), "{items:?}");
    assert_eq!(values(&mut network, 2).len(), 3);
}

/// Node 1 sets a value while all datagrams are lost, and begins its handover. The value must count
/// as `unshared`, which means that no peer is known to have it, until node 2 has fetched it.
#[test]
fn handover_reports_a_value_that_has_left_the_log() {
    let mut network = TestNetwork::with(2, &[(1, 2)], |it| it.limits_mut().messages_max = 16);
    network.run(SECOND);
    network.filter = Box::new(|_, _, _| false);
    let id = set(&mut network, 1, "a", b"x").unwrap();
    (0..20).for_each(|_| _ = network.send(1, "noise"));
    let now = network.now();
    network.node(1).hand_over(now);
    assert!(network.node(1).unshared().any(|it| it == id));
    network.filter = Box::new(|_, _, _| true);
    network.run(SECOND * 3);
    assert_eq!((network.node(1).unshared().count(), values(&mut network, 2).len()), (0, 1));
}

/// A node receives values and markers that may be invalid, and restarts from saved values that may
/// be damaged. If it accepts them, its state must be consistent and every topic valid.
#[test]
fn arbitrary_markers_and_damaged_values_are_harmless() {
    for seed in 0..300 {
        let mut rng = Xoshiro256PlusPlus::seed_from_u64(seed);
        let mut network = TestNetwork::with(1, &[], |it| it.limits_mut().messages_max = 2);
        for sequence in 1..=8 {
            let length = [1, 2, 255, 256][rng.random_range(0..4)];
            let payload = vec![b"ab\n\xff"[rng.random_range(0..4)]; length];
            let topic = ["", "a", "b"][rng.random_range(0..3)];
            let retain = [Retain::Value, Retain::Marker][rng.random_range(0..2)];
            let id = MessageId::new(50, 1, sequence);
            feed(&mut network, id, rng.random_range(0..4), (topic, retain), &payload);
        }
        let is_restored = restart(&mut network, |values| {
            for (index, bytes) in values {
                let offset = rng.random_range(0..bytes.len());
                match rng.random_range(0..6) {
                    0 => bytes[offset] = rng.random(),
                    1 => *index = rng.random_range(0..10),
                    _ => {}
                }
            }
        });
        if is_restored {
            assert_eq!(network.node(1).audit(), Ok(()), "seed {seed}");
            for item in network.read(1, StartAt::Retained) {
                let Item::Message(value) = item else { panic!("seed {seed}: {item:?}") };
                assert_eq!(value.topic.as_str().parse(), Ok(value.topic.clone()), "seed {seed}");
                assert!(!value.topic.is_empty(), "seed {seed}");
            }
        }
    }
}

/// Runs the network for `seconds`, and returns what the subscription to node 2 reads, as letters:
/// `m` for messages, `g` for gaps, `-` for becoming cut off and `+` for having caught up.
/// Consecutive equal letters are merged into one.
fn watch(network: &mut TestNetwork, subscription: &mut Subscription, seconds: u32) -> String {
    let mut seen = Vec::new();
    for _ in 0..seconds * 200 {
        network.run(SECOND / 200);
        let now = network.now();
        let batch = network.node(2).read(now, subscription);
        seen.extend(
            batch.items.iter().map(|it| if matches!(it, Item::Gap(_)) { 'g' } else { 'm' }),
        );
        seen.extend(
            batch.connectivity.map(|it| if it == Connectivity::CutOff { '-' } else { '+' }),
        );
    }
    seen.dedup();
    seen.into_iter().collect()
}

/// Returns two linked nodes that hold up to 1,000 messages, and a subscription to node 2 that
/// reports connectivity. Node 2 has caught up.
fn watched_pair() -> (TestNetwork, Subscription) {
    let mut network = TestNetwork::with(2, &[(1, 2)], |it| it.limits_mut().messages_max = 1_000);
    let mut subscription = network.node(2).subscribe(None, StartAt::Beginning);
    subscription.report_connectivity();
    assert_eq!(watch(&mut network, &mut subscription, 5).trim_start_matches('-'), "+");
    (network, subscription)
}

/// After an outage, "caught up" must come after all that node 2 missed. Of 1,100 missed messages,
/// node 1 has evicted the first 100, which become a gap.
#[test]
fn caught_up_follows_missed_messages_and_gaps() {
    for (missed, expected) in [(0, "+"), (900, "m+"), (1_100, "gm+")] {
        let (mut network, mut subscription) = watched_pair();
        network.filter = Box::new(|_, _, _| false);
        assert_eq!(watch(&mut network, &mut subscription, 20), "-");
        (0..missed).for_each(|_| _ = network.send(1, "missed"));
        network.filter = Box::new(|_, _, _| true);
        assert_eq!(watch(&mut network, &mut subscription, 30), expected);
    }
}

#[test]
fn suspended_node_counts_as_cut_off() {
    let (mut network, mut subscription) = watched_pair();
    let suspended = network.nodes[1].take();
    network.run(SECOND * 30);
    network.send(1, "missed");
    network.nodes[1] = suspended;
    assert_eq!(watch(&mut network, &mut subscription, 20), "-m+");
}

/// Whether node 2 has caught up.
fn is_caught_up(network: &mut TestNetwork) -> bool {
    network.node(2).connectivity() == Connectivity::CaughtUp
}

/// Separates nodes 1 and 2 until they have noticed, calls `meanwhile`, and reconnects them.
fn outage(network: &mut TestNetwork, meanwhile: impl FnOnce(&mut TestNetwork)) {
    network.filter = Box::new(|_, _, _| false);
    network.run(SECOND * 20);
    meanwhile(network);
    network.filter = Box::new(|_, _, _| true);
}

/// Reports to node 2 that its host was suspended for `slept`.
fn resume(network: &mut TestNetwork, slept: Duration) {
    let now = network.now();
    network.node(2).on_host_resumed(now, slept);
}

/// In each outage, node 2 misses four values with evicted messages between them, so each value
/// needs an id range of its own. Twenty outages must not use up its 40 ranges, and the nodes must
/// stop exchanging listings afterwards.
#[test]
fn repeated_outages_leave_id_ranges() {
    let mut network = TestNetwork::with(2, &[(1, 2)], |config| {
        (config.limits_mut().id_ranges_max, config.limits_mut().messages_max) = (40, 16);
    });
    network.run(SECOND);
    for round in 0..20 {
        outage(&mut network, |network| {
            for topic in ["a", "b", "c", "d"] {
                set(network, 1, topic, &[round]).unwrap();
                (0..20).for_each(|_| _ = network.send(1, "noise"));
            }
        });
        network.run(SECOND * 40);
        assert_eq!(values(&mut network, 2), values(&mut network, 1), "round {round}");
        assert!(is_caught_up(&mut network), "round {round}");
    }
    let listings = network.count(|c| c.ranges_sent);
    network.run(SECOND * 60);
    assert_eq!(network.count(|c| c.ranges_sent), listings);
    assert_eq!(network.count(|c| c.limit_ranges_refused), 0);
}

fn unknown(network: &mut TestNetwork, node: u32) -> Vec<String> {
    network.node(node).unknown_retained("").map(|topic| topic.to_string()).collect()
}

/// Node 1 refuses a value for its size, and is the only path from node 3 to node 2.
#[test]
fn value_that_is_too_large_is_unknown_until_it_is_replaced() {
    for bytes in [200, 70_000] {
        let mut network = TestNetwork::with(3, &[(3, 1), (1, 2)], |config| {
            config.limits_mut().text_bytes_max = if config.node.0 == 1 { 100 } else { 100_000 };
        });
        network.filter = Box::new(|from, to, _| from == 1 || to == 1);
        let mut subscription = network.node(2).subscribe(None, StartAt::Retained);
        subscription.report_connectivity();
        set(&mut network, 3, "a", b"old").unwrap();
        assert!(watch(&mut network, &mut subscription, 5).ends_with('+'));
        set(&mut network, 3, "a", &vec![0; bytes]).unwrap();
        assert_eq!(watch(&mut network, &mut subscription, 10), "-");
        for node in [1, 2] {
            assert!(values(&mut network, node).is_empty() && unknown(&mut network, node) == ["a"]);
        }
        let repair = |network: &mut TestNetwork| network.node(1).traffic().repair;
        let before = repair(&mut network);
        network.run(SECOND * 30);
        assert_eq!(repair(&mut network), before, "a lasting difference costs nothing");
        set(&mut network, 2, "a", b"new").unwrap();
        assert_eq!(watch(&mut network, &mut subscription, 5), "m+");
        assert!((1..=3).all(|node| values(&mut network, node)["a"] == b"new"));
    }
}

/// Node 2 restarts with a lower limit, as in a rolling restart. Node 1 holds what it then refuses.
#[test]
fn node_that_refuses_a_neighbours_value_does_not_catch_up() {
    let lower_size = |limits: &mut Limits| limits.text_bytes_max = 100;
    let lower_topics = |limits: &mut Limits| limits.id_ranges_max = 20;
    for (lower, limit) in
        [(lower_size as fn(&mut Limits), "text-bytes-max"), (lower_topics, "id-ranges-max")]
    {
        let mut network = TestNetwork::with_links(2, &[(1, 2)]);
        for topic in 0..12 {
            set(&mut network, 1, &topic.to_string(), &[0; 200]).unwrap();
        }
        network.run(SECOND * 5);

        network.start(2, 2, &[1]);
        lower(network.node(2).fx.config.limits_mut());
        let mut steps = (0..3_000).map(|_| (network.run(SECOND / 100), is_caught_up(&mut network)));
        assert!(!steps.any(|((), is_caught_up)| is_caught_up), "{limit}");
        assert!(network.node(2).catch_up_wait().unwrap().contains(limit));
        assert_eq!(network.node(2).statistics().get("is_caught_up"), Some(0));

        network.start(2, 3, &[1]);
        network.run(SECOND * 30);
        assert!(is_caught_up(&mut network) && values(&mut network, 2).len() == 12, "{limit}");
    }
}

/// A large value takes no running node out of service. After an outage, it holds up node 2 until it is replaced.
#[test]
fn refusal_begins_with_a_catch_up_and_ends_with_the_value() {
    let (mut network, _) = watched_pair();
    network.node(2).fx.config.limits_mut().text_bytes_max = 100;
    set(&mut network, 1, "a", &[0; 200]).unwrap();
    network.run(SECOND * 20);
    assert!(is_caught_up(&mut network) && unknown(&mut network, 2) == ["a"]);

    outage(&mut network, |_| ());
    network.run(SECOND * 30);
    assert!(!is_caught_up(&mut network));

    set(&mut network, 2, "a", b"small").unwrap();
    network.run(SECOND * 5);
    assert!(is_caught_up(&mut network));
}

/// Nodes with the same limits drop the same topics, so neither holds what the other refuses.
#[test]
fn equal_overflow_keeps_no_node_from_catching_up() {
    let mut network = TestNetwork::with(2, &[(1, 2)], |it| it.limits_mut().id_ranges_max = 20);
    for stamp in 1..=12 {
        let id = MessageId::new(50, 1, stamp);
        feed(&mut network, id, stamp, (&stamp.to_string(), Retain::Value), b"x");
        network.run(SECOND);
    }
    network.start(2, 2, &[1]);
    network.node(2).fx.config.limits_mut().id_ranges_max = 20;
    network.run(SECOND * 30);
    assert!(is_caught_up(&mut network) && unknown(&mut network, 2) == [""]);
}

/// Node 2 gains room for a value, which then does not get through.
#[test]
fn refused_value_is_awaited_once_it_fits() {
    let mut network = TestNetwork::with(2, &[(1, 2)], |config| {
        config.limits_mut().text_bytes_max = if config.node.0 == 1 { 100_000 } else { 100 };
    });
    set(&mut network, 1, "a", &[0; 1_000]).unwrap();
    network.run(SECOND * 5);
    let is_refused =
        |network: &mut TestNetwork| network.node(2).broadcast.store.is_value_refused("a");
    assert!(is_refused(&mut network));
    network.node(2).fx.config.limits_mut().text_bytes_max = 100_000;
    // A new link makes the nodes compare their values again.
    outage(&mut network, |_| ());
    let is_value = |it: &Frame<'_>| crate::datagram::codec::encode(it).len() > 1_000;
    network.filter = Box::new(move |_, _, frames| !frames.iter().any(is_value));
    network.run(SECOND * 10);
    assert!(unknown(&mut network, 2) == ["a"] && !is_refused(&mut network));
}

#[test]
fn unknown_topic_survives_a_restart() {
    let mut network = TestNetwork::with(1, &[], |it| it.limits_mut().text_bytes_max = 3);
    feed(&mut network, MessageId::new(50, 1, 1), 1, ("a", Retain::Value), b"old");
    feed(&mut network, MessageId::new(50, 1, 2), 2, ("a", Retain::Value), b"too long");
    assert!(restart(&mut network, |_| ()));
    assert!(values(&mut network, 1).is_empty() && unknown(&mut network, 1) == ["a"]);
}

/// Node 2 has the ids of 100 values as gone, as after release 0.1.1 evicted them, or a hole was
/// closed. It fetches them before it is caught up, but does not deliver them again.
#[test]
fn values_whose_ids_are_gone_are_fetched() {
    let (mut network, _) = watched_pair();
    outage(&mut network, |network| {
        for number in 0..100 {
            let id = set(network, 1, &number.to_string(), &vec![0; 1 + number * 30]).unwrap();
            network.refuse(2, id);
        }
        network.run(SECOND * 10);
    });
    let evicted = network.node(2).save_evicted();
    let mut steps = (0..30_000).map(|_| (network.run(SECOND / 1_000), is_caught_up(&mut network)));
    assert!(steps.any(|((), is_caught_up)| is_caught_up));
    assert_eq!(values(&mut network, 2), values(&mut network, 1));
    assert_eq!(network.node(2).counters().delivered, 0);
    // The ids were saved as evicted before the messages were.
    let (now, node) = (network.now(), network.node(2));
    let saved: Vec<_> = node.stored().map(|it| (node.save_message(it).unwrap(), UNREAD)).collect();
    network.start(2, 2, &[]);
    network.node(2).restore(now, Some(&evicted), 0, saved).unwrap();
    assert_eq!(values(&mut network, 2), values(&mut network, 1));
}

#[test]
fn value_that_does_not_get_through_is_unknown_meanwhile() {
    let mut network =
        TestNetwork::with(2, &[(1, 2)], |it| it.limits_mut().packed_datagram_bytes_max = 900);
    set(&mut network, 1, "a", b"old").unwrap();
    network.run(SECOND);
    let is_long = |it: &Frame<'_>| crate::datagram::codec::encode(it).len() > 900;
    network.filter = Box::new(move |_, _, frames| !frames.iter().any(is_long));
    set(&mut network, 1, "a", &[0; 1_000]).unwrap();
    network.run(SECOND * 15);
    assert!(values(&mut network, 2).is_empty() && unknown(&mut network, 2) == ["a"]);
    network.filter = Box::new(|_, _, _| true);
    network.run(SECOND * 15);
    assert_eq!(values(&mut network, 2), values(&mut network, 1));
}

#[test]
fn host_sleep_counts_as_cut_off() {
    let (mut network, mut subscription) = watched_pair();
    network.latency = SECOND / 100;
    resume(&mut network, SECOND * 90);
    assert_eq!(watch(&mut network, &mut subscription, 10), "-+");
}

/// A matching summary that arrives just after a suspension may have waited in the socket, so it
/// does not show that the node has missed nothing. Only a later summary does.
#[test]
fn stale_summary_does_not_end_an_isolated_pause() {
    let mut network = TestNetwork::with_links(2, &[(1, 2)]);
    network.run(SECOND * 3);
    network.filter = Box::new(|_, _, _| false);
    resume(&mut network, SECOND * 90);
    network.run(SECOND / 2);
    let summary = Summary { checksum: Checksum::default(), recent: Vec::new() };
    network.feed(2, 1, &[Frame::Summary(summary)]);
    network.run(SECOND / 10);
    assert!(!is_caught_up(&mut network));
    network.filter = Box::new(|_, _, _| true);
    network.run(SECOND * 5);
    assert!(is_caught_up(&mut network));
}

/// All of node 2's requests (`Want`) for a missed message are lost, until it gives up. It must not
/// report having caught up before a request gets through.
#[test]
fn abandoned_request_is_not_caught_up() {
    let (mut network, mut subscription) = watched_pair();
    outage(&mut network, |network| _ = network.send(1, "missed"));
    network.filter = Box::new(|_, _, frames| !frames.iter().any(|it| matches!(it, Frame::Want(_))));
    assert!(!watch(&mut network, &mut subscription, 90).contains('+'));
    network.filter = Box::new(|_, _, _| true);
    network.run(SECOND * 20);
    assert!(is_caught_up(&mut network));
}

/// Node 2 resumes from a suspension while its listing is unanswered. An answer then arrives, for
/// all ids or only for those from `first` on. Neither may count as having caught up: that takes a
/// listing that began after the suspension and covers all ids.
#[test]
fn only_a_whole_new_listing_ends_the_comparison() {
    for first in [MessageId::new(0, 0, 0), MessageId::new(7, 1, 1)] {
        let (mut network, _) = watched_pair();
        // Give node 1 an id that node 2 lacks, so that their summaries differ and node 2 sends a
        // listing. The filter drops it.
        network.refuse(1, MessageId::new(8, 1, 1));
        network.filter =
            Box::new(|_, _, frames| !frames.iter().any(|it| matches!(it, Frame::Ranges(_))));
        network.run(SECOND * 5);
        resume(&mut network, SECOND * 90);
        network.run(SECOND * 2);
        let summary = Summary { checksum: Checksum::default(), recent: Vec::new() };
        let page = Page { first, end: None };
        let offer = Offer { summary, page, wanting: false, held: Vec::new() };
        network.feed(2, 1, &[Frame::Offer(Box::new(offer))]);
        network.run(SECOND / 100);
        assert!(!is_caught_up(&mut network), "{first}");
    }
}

/// Node 2 receives a value, but its acknowledgements are lost until the value has left node 1's
/// arrival queue. Node 1 must still learn later that a peer has it.
#[test]
fn kept_value_is_confirmed_by_a_peer() {
    let mut network = TestNetwork::with(2, &[(1, 2)], |it| it.limits_mut().messages_max = 16);
    network.run(SECOND);
    network.filter = Box::new(|from, _, _| from == 1);
    let id = set(&mut network, 1, "a", b"x").unwrap();
    for _ in 0..20 {
        network.run(SECOND / 100);
        network.send(1, "noise");
    }
    network.run(SECOND / 100);
    assert!(network.node(1).unshared().any(|it| it == id));
    network.filter = Box::new(|_, _, _| true);
    network.run(SECOND * 20);
    assert_eq!(network.node(1).unshared().count(), 0);
}
