//! Tests of nodes that hear of more senders or holes than their ledger has room for.
//!
//! `MessageId::new` takes the node, the incarnation and the sequence number.

use std::time::Duration;

use crate::datagram::frame::{Frame, Rumor};
use crate::datagram::{codec, path};
use crate::ids::set::{Checksum, IdRange};
use crate::testing::network::narrow_path::NarrowPath;
use crate::testing::network::{TestNetwork, UNREAD, addr};
use crate::{Cursor, Event, Item, MessageId, NodeId, Position, StartAt, Subscription, Wall};

const SECOND: Duration = Duration::from_secs(1);
/// The peer that sends the copies. It is not a full node.
const SOURCE: u32 = 9;

/// The id of the only message of short-lived sender `number`. The number is also its incarnation. A
/// multiplicative hash scatters the node numbers, so that id order differs from arrival order.
fn id(number: u32) -> MessageId {
    MessageId::new(1_000 + number.wrapping_mul(2_654_435_761) % 1_000_000, number.into(), 1)
}

/// Feeds `node` a copy of a message with this stamp time, as if `SOURCE` had relayed it.
fn feed_message(network: &mut TestNetwork, node: u32, id: MessageId, stamp: u64) {
    let mut path = Vec::new();
    // Each node has a source of its own.
    let source = SOURCE + node - 1;
    [id.origin.node, NodeId(source)].into_iter().for_each(|node| path::push(&mut path, node));
    let (sent_at, payload, path) = (Wall(stamp), &b"x"[..], &path[..]);
    let rumor =
        Rumor { id, sent_at, relays: 1, repaired: false, hops: 2, path, payload, annotation: &[] };
    network.feed(node, source, &[Frame::Rumor(rumor)]);
}

/// Feeds node 1 one message from each of these senders, ten per second. A sender's number is also
/// its stamp, so lower numbers are older.
fn churn(network: &mut TestNetwork, senders: std::ops::RangeInclusive<u32>) {
    for number in senders {
        feed_message(network, 1, id(number), number.into());
        network.run(SECOND / 10);
    }
}

/// Returns a line with one node per entry of `limits`, which is that node's `id_ranges_max`. Its
/// `messages_max` is the highest that does not raise the ledger's capacity.
fn line(limits: &[usize]) -> TestNetwork {
    let nodes = limits.len() as u32;
    let links: Vec<(u32, u32)> = (1..nodes).map(|node| (node, node + 1)).collect();
    let mut network = TestNetwork::with(nodes, &links, |config| {
        let limit = limits[config.node.0 as usize - 1];
        (config.limits_mut().id_ranges_max, config.limits_mut().messages_max) =
            (limit, (limit * 2 / 5).max(1));
    });
    network.run(SECOND);
    network
}

/// Reads all that node 1 has, and advances `cursor` as a consumer does.
fn drain(
    network: &mut TestNetwork,
    subscription: &mut Subscription,
    cursor: &mut Cursor,
) -> Vec<Item> {
    let (now, mut items) = (network.now(), Vec::new());
    loop {
        let batch = network.node(1).read(now, subscription);
        if batch.is_empty() {
            return items;
        }
        batch.items.iter().for_each(|item| cursor.advance(item));
        cursor.extend(batch.skipped);
        items.extend(batch.items);
    }
}

/// The number of gaps that `node` has reported.
fn gaps(network: &mut TestNetwork, node: u32) -> u64 {
    network.node(node).broadcast.store.ledger.gap_count()
}

/// More senders appear than the 250,000 that a store of 100,000 of them needs. Every message must be
/// delivered, while the node's sender table and the consumer's cursor stay bounded.
#[test]
#[ignore = "slow"]
fn default_limits_outlast_300_000_senders() {
    let mut network = TestNetwork::with_links(1, &[]);
    network.node(1).tell_messages(false);
    let mut subscription = network.node(1).subscribe(None, StartAt::Beginning);
    // For each third of the run, `peaks` has the highest number of known senders and the highest
    // number of cursor positions.
    let (mut cursor, mut peaks) = (Cursor::default(), [(0, 0); 3]);
    for first in (0..300_000).step_by(500) {
        (first + 1..=first + 500).for_each(|it| feed_message(&mut network, 1, id(it), it.into()));
        network.run(SECOND / 10);
        let items = drain(&mut network, &mut subscription, &mut cursor);
        assert!(items.len() == 500 && items.iter().all(|it| matches!(it, Item::Message(_))));
        let (senders, positions) = &mut peaks[first as usize / 100_000];
        *senders = network.node(1).broadcast.store.ledger.len().max(*senders);
        *positions = cursor.positions().len().max(*positions);
    }
    assert!(
        peaks.iter().all(|&(senders, positions)| senders <= 250_000 && positions <= 275_000),
        "{peaks:?}"
    );
    assert_eq!(gaps(&mut network, 1), 0);
}

#[test]
fn equal_limits_cause_no_gaps() {
    let mut network = line(&[100, 100]);
    // This extra sender makes node 2 forget at other times than node 1. Each of the ten rounds then
    // has 47 senders and one loss, which makes the nodes compare their ids.
    network.send(2, "banana");
    for round in 0..10 {
        churn(&mut network, round * 47 + 1..=round * 47 + 46);
        // Lose the last message of the round, and forget that it is in flight, so that only
        // anti-entropy can repair it.
        network.filter = Box::new(|_, _, _| false);
        churn(&mut network, round * 47 + 47..=round * 47 + 47);
        let links = network.node(1).broadcast.links.iter_mut();
        links.for_each(|record| record.in_flight = Default::default());
        network.filter = Box::new(|_, _, _| true);
        network.run(SECOND * 6);
    }
    assert!(network.count(|c| c.ranges_sent) > 0);
    // Both nodes deliver the messages of the 470 senders, and "banana".
    assert_eq!(network.count(|c| c.delivered), 2 * 471);
    assert_eq!((gaps(&mut network, 1), gaps(&mut network, 2)), (0, 0));
}

/// Node 1 remembers all 300 senders, and node 2 at most 20. Node 2 must deliver no message twice,
/// and repair traffic must end.
#[test]
fn peer_that_forgets_nothing_causes_no_endless_repair() {
    let mut network = line(&[100_000, 20]);
    churn(&mut network, 1..=300);
    network.run(SECOND * 5);
    assert_eq!(network.count(|c| c.ranges_sent), 0, "forgotten ids stay in the summary");
    // Give node 1 three more messages. The summaries then differ, so node 1 offers these three
    // along with all that node 2 has forgotten.
    network.preload(1, IdRange { more: 2, ..IdRange::one(MessageId::new(SOURCE, 1_000, 1)) });
    network.run(SECOND * 60);
    assert_eq!(network.node(2).status().counters.delivered, 303);
    let traffic = |network: &TestNetwork| network.count(|c| c.ranges_sent + c.wants_sent);
    let before = traffic(&network);
    network.run(SECOND * 60);
    assert_eq!(traffic(&network), before);
}

/// Messages of senders that the node has forgotten arrive again. Refusing them must not evict the
/// messages that it still offers.
#[test]
fn forgotten_messages_displace_no_listed_sender() {
    let mut network = line(&[40]);
    churn(&mut network, 1..=200);
    let offered: Vec<IdRange> = network.node(1).broadcast.store.held().iter().collect();
    churn(&mut network, 1..=150);
    assert!(offered.iter().all(|range| network.node(1).holds(range.first_id())));
}

/// Every message is delivered, so forgetting must report no gap.
#[test]
fn delivered_senders_leave_no_gap() {
    let mut network = line(&[20]);
    // The first 18 senders arrive in reverse stamp order, so the horizon moves past some senders
    // that are still known.
    for number in (1..=18).rev().chain(19..=60) {
        feed_message(&mut network, 1, MessageId::new(1_000 + number, 1, 1), number.into());
        network.run(SECOND / 10);
        assert_eq!(gaps(&mut network, 1), 0, "after sender {number}");
    }
    assert_eq!(network.count(|c| c.delivered), 60);
    assert!(network.node(1).fx.counters.senders_forgotten > 18);
}

/// Sender 5 is forgotten, so a new copy of its message is refused and reported as a gap. A node
/// that is restored from the saved state must do the same.
#[test]
fn message_behind_horizon_is_a_gap_even_after_restore() {
    let mut network = line(&[20]);
    churn(&mut network, 1..=100);
    let node = network.node(1);
    let (evicted, first) = (node.save_evicted(), node.stored().start);
    let saved: Vec<_> =
        node.stored().map(|index| (node.save_message(index).unwrap(), UNREAD)).collect();
    let mut restored = line(&[20]);
    let now = restored.now();
    restored.node(1).restore(now, Some(&evicted), first, saved).unwrap();
    for mut network in [network, restored] {
        feed_message(&mut network, 1, id(5), 5);
        assert!(!network.node(1).holds(id(5)));
        assert!(network.node(1).next_gap().is_some_and(|gap| gap.contains(id(5))));
        // Both are accepted: a forgotten sender that sends again, and a new one whose clock is
        // behind.
        for (id, stamp) in [(MessageId { sequence: 2, ..id(6) }, 101), (id(101), 1)] {
            feed_message(&mut network, 1, id, stamp);
            assert!(network.node(1).holds(id));
        }
    }
}

/// Sender 5's message precedes a subscription from now, and is later forgotten by both the node and
/// the cursor. When a copy arrives again, it looks fresh, but the subscription must yield neither
/// the message nor a gap.
#[test]
fn from_now_skips_forgotten_message_that_returns_without_its_age() {
    let mut network = line(&[20]);
    churn(&mut network, 1..=10);
    let mut subscription = network.node(1).subscribe(None, StartAt::Now);
    let mut cursor = Cursor::default();
    for number in 11..=100 {
        churn(&mut network, number..=number);
        drain(&mut network, &mut subscription, &mut cursor);
    }
    assert!(cursor.positions().all(|position| position.id != id(5)), "pruned");
    feed_message(&mut network, 1, id(5), 5);
    assert!(drain(&mut network, &mut subscription, &mut cursor).is_empty());
}

/// Incarnations come from the wall clock, and one sender's clock is far ahead. Once that sender is
/// forgotten, the horizon must not cover all incarnations below its own.
#[test]
fn future_incarnation_blocks_no_new_sender() {
    const AHEAD: u64 = 1_000_000;
    let mut network = line(&[20]);
    feed_message(&mut network, 1, MessageId::new(999, AHEAD, 1), AHEAD);
    for number in 1..=100 {
        feed_message(&mut network, 1, id(number), AHEAD + u64::from(number));
        network.run(SECOND / 10);
    }
    // Sender 101 has a correct clock, and has not yet learned that the others' stamps are ahead.
    feed_message(&mut network, 1, id(101), 101);
    assert!(network.node(1).holds(id(101)));
}

/// A node restores 20 evicted senders, which fill its table, from a release that could not forget.
/// It must still refuse their messages, and accept that of a new sender.
#[test]
fn full_id_table_saved_by_old_release_makes_room() {
    let ranges: Vec<IdRange> = (1..=20).map(|number| IdRange::one(id(number))).collect();
    let checksum = ranges.iter().map(|it| Checksum::of(it.first_id())).reduce(Checksum::plus);
    // The eviction record as release 0.1.1 (dc9e2ea) saved it: the lower bound for new stamps, the
    // checksum and the ranges.
    let evicted = codec::encode(&(21u64, checksum.unwrap(), ranges));
    let mut network = line(&[20]);
    let now = network.now();
    network.node(1).restore::<&[u8]>(now, Some(&evicted), 20, []).unwrap();
    churn(&mut network, 21..=21);
    churn(&mut network, 1..=20);
    assert!(network.stored_count(1) == 1 && network.node(1).holds(id(21)));
}

fn has_unnamed_gap(items: &[Item]) -> bool {
    items.iter().any(|item| matches!(item, Item::Gap(gap) if gap.is_unnamed()))
}

#[test]
fn only_followers_that_missed_forgotten_senders_get_an_unnamed_gap() {
    let mut network = line(&[20]);
    let [mut current, mut stalled] =
        [(); 2].map(|()| network.node(1).subscribe(None, StartAt::Now));
    let mut cursors = vec![Cursor::default()];
    for number in 1..=60 {
        churn(&mut network, number..=number);
        let mut cursor = cursors[cursors.len() - 1].clone();
        let items = drain(&mut network, &mut current, &mut cursor);
        assert!(matches!(items[..], [Item::Message(_)]), "{items:?}");
        cursors.push(cursor);
    }
    let mut cursor = Cursor::default();
    assert!(has_unnamed_gap(&drain(&mut network, &mut stalled, &mut cursor)));
    for (start, expected) in [
        (StartAt::Beginning, true),
        (StartAt::Cursor(cursors[30].clone()), true),
        (StartAt::Cursor(cursors[55].clone()), false),
        (StartAt::Cursor(cursor), false),
    ] {
        assert_eq!(has_unnamed_gap(&network.read(1, start.clone())), expected, "{start:?}");
    }
}

/// Only senders that the cursor has read are left idle, so no named gap hints at the loss.
#[test]
fn cursor_behind_the_horizon_gets_one_unnamed_gap() {
    let (mut network, mut cursor) = (line(&[20]), Cursor::default());
    churn(&mut network, 1..=60);
    let ledger = &network.node(1).broadcast.store.ledger;
    let idle = ledger.entries().filter(|(_, entry)| entry.is_idle());
    cursor
        .extend(idle.map(|(origin, _)| Position::new(MessageId { origin, sequence: 1 }, Some(5))));
    for (sender, expected) in [(None, true), (Some(61), false)] {
        sender.into_iter().for_each(|it| churn(&mut network, it..=it));
        let mut subscription = network.node(1).subscribe(None, StartAt::Cursor(cursor.clone()));
        let items = drain(&mut network, &mut subscription, &mut cursor);
        assert_eq!(has_unnamed_gap(&items), expected, "{items:?}");
    }
}

/// Node 2 is down while node 1 hears of fewer or more senders than it lists.
#[test]
fn node_that_missed_unlisted_senders_has_an_unnamed_gap() {
    for (senders, expected) in [(50, false), (90, true)] {
        let mut network = line(&[100, 100]);
        network.kill(2);
        churn(&mut network, 1..=senders);
        let incarnation = 2;
        network.start(2, incarnation, &[1]);
        network.run(SECOND * 15);
        let items = network.read(2, StartAt::Beginning);
        assert_eq!((items.len() < senders as usize, has_unnamed_gap(&items)), (expected, expected));
    }
}

/// A node that joins fetches the stored messages in the order of their ids, so it evicts some of
/// them a whole store later than its peer. The peer must still remember them while they are listed.
#[test]
fn late_joiner_causes_no_gap_at_its_peer() {
    let mut network = line(&[100, 100]);
    network.filter = Box::new(|_, _, _| false);
    churn(&mut network, 1..=200);
    network.filter = Box::new(|_, _, _| true);
    network.run(SECOND * 20);
    for number in 201..=400 {
        churn(&mut network, number..=number);
        let listed: Vec<_> = network.node(2).last_listed().collect();
        assert!(listed.iter().all(|id| network.node(1).knows(*id)), "after sender {number}");
    }
}

/// Each outage outlasts the retention, and leaves a hole in the ids of the only sender.
#[test]
fn node_hears_after_any_number_of_outages() {
    let mut network = line(&[10, 10]);
    for _ in 0..30 {
        network.filter = Box::new(|_, _, _| false);
        network.run(SECOND * 10);
        (0..20).for_each(|_| _ = network.send(1, "missed"));
        network.run(SECOND * 10);
        network.filter = Box::new(|_, _, _| true);
        network.run(SECOND * 20);
        let id = network.send(1, "new");
        network.run(SECOND);
        assert!(network.node(2).holds(id));
        network.node(2).audit().unwrap();
    }
    let node = network.node(2);
    assert_eq!(node.counters().delivered + node.delivery_status().gap_messages, 30 * 21);
}

/// Release 0.1.2 refused every new id once holes had used up its ranges.
#[test]
fn state_saved_by_a_deaf_node_hears_again() {
    let id = |sequence| MessageId::new(999, 1, sequence);
    let ranges: Vec<IdRange> = (1..=20).map(|number| IdRange::one(id(2 * number))).collect();
    let (horizon, senders) = ((0u64, None::<u64>, 0u64), vec![(40u64, 40u64, 40u64, 0u64); 20]);
    let evicted = codec::encode(&((41u64, Checksum::default(), ranges), (horizon, senders)));
    let mut network = line(&[20]);
    let now = network.now();
    network.node(1).restore::<&[u8]>(now, Some(&evicted), 20, []).unwrap();
    for sequence in (2..200).step_by(2) {
        feed_message(&mut network, 1, id(sequence), sequence);
        network.run(SECOND);
        assert_eq!(network.node(1).holds(id(sequence)), sequence > 40);
    }
}

/// Each of three ids of three senders reaches node 1, node 2 or both while they are apart, in every
/// combination. The two then exchange listings.
fn exchange_every_history(limits: [usize; 2]) {
    let ids = (1..=3).flat_map(|it| (11..=13).map(move |node| MessageId::new(node, 1, it)));
    let ids: Vec<MessageId> = ids.collect();
    for history in 0..3u32.pow(9) {
        let mut network = TestNetwork::with(2, &[], |config| {
            let limit = limits[config.node.0 as usize - 1];
            (config.limits_mut().id_ranges_max, config.limits_mut().messages_max) =
                (limit, limit / 2);
        });
        for (index, id) in (0..).zip(&ids) {
            for node in (1..=2).filter(|node| history / 3u32.pow(index) % 3 != *node) {
                feed_message(&mut network, node, *id, (index + 1).into());
            }
            network.run(Duration::ZERO);
        }
        network.run(SECOND);
        let now = network.now();
        network.node(1).link(now, &[addr(2)]);
        network.run(SECOND * 16);
        let traffic = network.count(|c| c.ranges_sent + c.wants_sent);
        network.run(SECOND * 4);
        assert_eq!(network.count(|c| c.ranges_sent + c.wants_sent), traffic, "history {history}");
        for (node, peer) in [(1, 2), (2, 1)] {
            let gaps: Vec<_> = std::iter::from_fn(|| network.node(node).next_gap()).collect();
            let listed: Vec<_> = network.node(peer).last_listed().collect();
            for id in &ids {
                let deliveries = network.count_events(|at, event| {
                    at == node && matches!(event, Event::Delivered { id: it, .. } if it == id)
                });
                let is_owed = listed.iter().any(|last| last.origin == id.origin && id <= last)
                    && !gaps.iter().any(|gap| gap.contains(*id));
                assert!(
                    deliveries == 1 || (deliveries == 0 && !is_owed),
                    "history {history}: {id}"
                );
            }
        }
        let fresh = network.send(1, "fresh");
        network.run(SECOND / 10);
        assert!(network.node(2).holds(fresh), "history {history}");
    }
}

#[test]
#[ignore = "slow"]
fn every_exchange_between_small_ledgers_ends() {
    [[2, 2], [3, 4]].into_iter().for_each(exchange_every_history);
}

/// Like release 0.1.1, node 2 forgets nothing.
#[test]
#[ignore = "slow"]
fn every_exchange_with_a_larger_ledger_ends() {
    exchange_every_history([2, 100]);
}

/// Node 1 hears of 50 senders only through `Lacks` frames, by which a peer says that it cannot
/// supply their messages. It reports all 50 gaps, but keeps no more senders than its limit.
#[test]
fn senders_known_only_as_gaps_are_forgotten_too() {
    let mut network = line(&[20, 20]);
    for number in 1..=50 {
        network.feed(1, 2, &[Frame::Lacks(vec![IdRange::one(id(number))])]);
        network.run(SECOND);
    }
    network.run(SECOND * 6);
    assert_eq!(gaps(&mut network, 1), 50);
    assert!(network.node(1).broadcast.store.ledger.len() <= 20);
}

/// Node 2 knows the ids of 100 senders, but has none of their messages. Node 1 has room for only 20
/// senders, yet must report every gap, after which the listings must stop.
#[test]
fn reports_more_evicted_senders_than_its_limit() {
    let mut network = line(&[20, 100_000]);
    let mut subscription = network.node(1).subscribe(None, StartAt::Beginning);
    (1..=100).for_each(|number| network.refuse(2, id(number)));
    network.run(SECOND * 20);
    let items = drain(&mut network, &mut subscription, &mut Cursor::default());
    assert!(has_unnamed_gap(&items));
    let reports: Vec<_> = std::iter::from_fn(|| network.node(1).next_gap()).collect();
    assert!((1..=100).all(|number| reports.iter().any(|gap| gap.contains(id(number)))));
    let listings = network.count(|c| c.ranges_sent);
    network.run(SECOND * 60);
    assert_eq!(
        (gaps(&mut network, 1), network.count(|c| c.ranges_sent)),
        (reports.len() as u64, listings)
    );
}

#[test]
fn slow_download_from_a_forgotten_sender_causes_no_gap() {
    let mut network = TestNetwork::with(3, &[(1, 2), (2, 3)], |it| {
        std::sync::Arc::make_mut(&mut it.spreading).healing = false
    });
    network.run(SECOND);
    network.node(2).broadcast.store.ledger.horizon_mut().cover(1, 1, 0);
    let (bytes_per_ms, queue_max, loss) = (50, SECOND / 2, 0.0);
    network.narrow_paths.insert((1, 2), NarrowPath::new(bytes_per_ms, queue_max, loss));
    let (id, now) = (network.send(1, &"x".repeat(1_000_000)), network.now);
    network.node(3).broadcast.store.ledger.expect(now, &[IdRange::one(id)]);
    network.run(SECOND * 60);
    assert_eq!((network.stored_count(3), gaps(&mut network, 3)), (1, 0));
}
