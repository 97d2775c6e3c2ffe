//! Tests of nodes that hear of more senders than `id_ranges_max` has room for.
//!
//! A *sender* is one incarnation of a node. A node first *unlists* its oldest senders, which hides
//! them from anti-entropy, and later *forgets* them. It then refuses messages behind the *horizon*:
//! those as old as the forgotten ones. See `broadcast::forgetting`.
//!
//! Known ids are stored as ranges, and each sender takes at least one. Unlisting begins at three
//! quarters of `id_ranges_max`, and forgetting at the limit. A *listing* (`Ranges`) tells a peer
//! which ids a node knows. A missing message is *awaited* in the *gap table* until it arrives or is
//! reported as a gap. A *hole* is a run of missing ids, which splits a sender's range in two. A
//! *stamp* is the time by which all nodes order messages.
//!
//! `MessageId::new` takes the node, the incarnation and the sequence number.

use std::time::Duration;

use crate::datagram::frame::{Frame, Page, Ranges, Rumor, Summary};
use crate::datagram::{codec, path};
use crate::ids::set::{Checksum, IdRange};
use crate::testing::network::{TestNetwork, UNREAD};
use crate::{Cursor, Item, MessageId, NodeId, StartAt, Subscription, Wall};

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
    [id.origin.node, NodeId(SOURCE)].into_iter().for_each(|node| path::push(&mut path, node));
    let (sent_at, payload, path) = (Wall(stamp), &b"x"[..], &path[..]);
    let rumor =
        Rumor { id, sent_at, relays: 1, repaired: false, hops: 2, path, payload, annotation: &[] };
    network.feed(node, SOURCE, &[Frame::Rumor(rumor)]);
}

/// Feeds node 1 one message from each of these senders, ten per second. A sender's number is also
/// its stamp, so lower numbers are older.
fn churn(network: &mut TestNetwork, senders: std::ops::RangeInclusive<u32>) {
    for number in senders {
        feed_message(network, 1, id(number), number.into());
        network.run(SECOND / 10);
    }
}

/// Returns a line with one node per entry of `limits`, which is that node's `id_ranges_max`.
fn line(limits: &[usize]) -> TestNetwork {
    let nodes = limits.len() as u32;
    let links: Vec<(u32, u32)> = (1..nodes).map(|node| (node, node + 1)).collect();
    let mut network = TestNetwork::with(nodes, &links, |config| {
        config.limits_mut().id_ranges_max = limits[config.node.0 as usize - 1];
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
    network.node(node).delivery_status().gaps
}

/// Three times as many senders appear as the default limit of 100,000 ranges. Every message must be
/// delivered, while the node's sender table and the consumer's cursor stay bounded.
#[test]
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
        *senders = network.node(1).broadcast.store.origins.len().max(*senders);
        *positions = cursor.positions().len().max(*positions);
    }
    assert!(
        peaks.iter().all(|&(senders, positions)| senders <= 100_000 && positions <= 110_000),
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

/// A message with the lowest stamp arrives just before unlisting begins at 75 ranges. Old senders
/// are unlisted, but the new arrival must still be offered, because peers may not have it yet.
#[test]
fn recent_message_with_low_stamp_stays_on_offer() {
    let mut network = line(&[100]);
    let late = MessageId::new(999, 1_000, 1);
    churn(&mut network, 1..=72);
    feed_message(&mut network, 1, late, 1);
    churn(&mut network, 73..=78);
    let offered = network.node(1).broadcast.store.origins.offered();
    assert!(!offered.contains(id(2)) && offered.contains(late));
}

/// The oldest sender has only even sequence numbers, so it takes 30 ranges. With 49 other senders
/// that makes 79, and unlisting must bring the listed ranges down to the threshold of 75.
#[test]
fn oldest_sender_with_many_ranges_is_unlisted() {
    let mut network = line(&[100]);
    for number in 1..=30 {
        feed_message(&mut network, 1, MessageId::new(999, 1, 2 * number), 1);
    }
    churn(&mut network, 2..=50);
    let listed = network.node(1).broadcast.store.origins.listed().ranges();
    assert!(listed <= 75, "{listed} of 79 ranges");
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
    let offered: Vec<IdRange> = network.node(1).broadcast.store.origins.offered().iter().collect();
    churn(&mut network, 1..=150);
    assert!(offered.iter().all(|range| network.node(1).holds(range.first_id())));
}

/// A peer lists a second message for each of two old senders. The node requests only the message of
/// the sender that it currently knows.
#[test]
fn listing_causes_requests_only_for_known_senders() {
    let mut network = line(&[20, 20]);
    churn(&mut network, 1..=100);
    // Senders 5 and 6 have both been forgotten. Refusing this copy makes sender 5 known again.
    feed_message(&mut network, 1, id(5), 5);
    let ids = [5, 6].map(|number| MessageId { sequence: 2, ..id(number) });
    let listing = Ranges {
        summary: Summary { checksum: Checksum::default(), recent: Vec::new() },
        page: Page { first: MessageId::new(0, 0, 0), end: None },
        held: ids.map(IdRange::one).to_vec(),
        gone: Vec::new(),
    };
    network.feed(1, 2, &[Frame::Ranges(Box::new(listing))]);
    let wanted = &network.node(1).broadcast.recovery.repair.wanted;
    assert_eq!(ids.map(|id| wanted.contains_key(&id)), [true, false]);
}

/// Every message is delivered, so forgetting must never put a sender into the gap table.
#[test]
fn delivered_senders_leave_no_gap() {
    let mut network = line(&[20]);
    // The first 18 senders arrive in reverse stamp order, so the horizon moves past some senders
    // that are still known.
    for number in (1..=18).rev().chain(19..=60) {
        feed_message(&mut network, 1, MessageId::new(1_000 + number, 1, 1), number.into());
        network.run(SECOND / 10);
        let delivery = network.node(1).broadcast.delivery.as_ref();
        assert!(delivery.is_none_or(|it| it.gaps.origins().count() == 0), "after sender {number}");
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

/// Incarnations come from the wall clock, and one sender's clock is far ahead. If that sender were
/// forgotten, the horizon would cover all incarnations below its own, and new senders would be
/// refused.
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
    (1..=21).for_each(|number| feed_message(&mut network, 1, id(number), number.into()));
    assert!(network.stored_count(1) == 1 && network.node(1).holds(id(21)));
}

/// Node 2 is down while node 1 unlists senders, and a subscription reads nothing while node 1
/// forgets them. Each misses messages, and must learn of that through a gap.
#[test]
fn missing_forgotten_senders_causes_a_gap() {
    let mut network = line(&[100, 100]);
    let mut stalled = network.node(1).subscribe(None, StartAt::Beginning);
    network.kill(2);
    churn(&mut network, 1..=90);
    let incarnation = 2;
    network.start(2, incarnation, &[1]);
    network.run(SECOND * 15);
    assert!(network.stored_count(2) < 90 && gaps(&mut network, 2) > 0);
    churn(&mut network, 91..=200);
    let items = drain(&mut network, &mut stalled, &mut Cursor::default());
    assert!(items.len() < 200 && items.iter().any(|item| matches!(item, Item::Gap(_))));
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
    assert!(network.node(1).broadcast.delivery.as_ref().unwrap().gaps.origins().count() <= 20);
}

/// Node 2 knows the ids of 100 senders, but has none of their messages. Node 1 has room for only 20
/// ranges, yet must report every gap exactly once, after which the listings must stop.
#[test]
fn reports_more_evicted_senders_than_its_limit() {
    let mut network = line(&[20, 100_000]);
    let mut subscription = network.node(1).subscribe(None, StartAt::Beginning);
    (1..=100).for_each(|number| network.node(2).broadcast.store.refuse(id(number)));
    network.run(SECOND * 20);
    let items = drain(&mut network, &mut subscription, &mut Cursor::default());
    let is_in_gap = |id| items.iter().any(|it| matches!(it, Item::Gap(gap) if gap.contains(id)));
    assert!((1..=100).map(id).all(is_in_gap), "{} gaps", items.len());
    let listings = network.count(|c| c.ranges_sent);
    network.run(SECOND * 60);
    assert_eq!((gaps(&mut network, 1), network.count(|c| c.ranges_sent)), (100, listings));
}

#[test]
fn message_without_a_free_range_is_a_gap() {
    let mut network = line(&[20, 100_000]);
    let mut subscription = network.node(1).subscribe(None, StartAt::Beginning);
    // The holes of one sender use up the ranges, so forgetting cannot make room.
    for number in 1..=19 {
        feed_message(&mut network, 1, MessageId::new(999, 1, 2 * number), number);
    }
    // Awaited senders take more than half of the gap table.
    let evicted = (11..=21).map(|number| IdRange::one(id(number))).collect();
    network.feed(1, 2, &[Frame::Lacks(evicted)]);
    // The node learns of one message each from a copy, a probe and anti-entropy.
    feed_message(&mut network, 1, id(1), 100);
    network.feed(1, 2, &[Frame::Have(vec![IdRange::one(id(2))])]);
    network.preload(2, IdRange::one(id(3)));
    network.run(SECOND * 20);
    let items = drain(&mut network, &mut subscription, &mut Cursor::default());
    let is_in_gap = |id| items.iter().any(|it| matches!(it, Item::Gap(gap) if gap.contains(id)));
    assert_eq!([1, 2, 3].map(id).map(is_in_gap), [true; 3]);
}

/// As above, the holes of one sender use up the ranges, so node 1 gives up on a message that node 2
/// holds. That message is older than the subscription, so the subscription must not yield the gap.
#[test]
fn from_now_skips_old_message_without_a_free_range() {
    let mut network = line(&[20, 100_000]);
    for number in 1..=19 {
        feed_message(&mut network, 1, MessageId::new(999, 1, 2 * number), number);
    }
    network.run(SECOND * 5);
    let mut subscription = network.node(1).subscribe(None, StartAt::Now);
    let old = MessageId::new(SOURCE, 1, 1);
    network.preload(2, IdRange::one(old));
    network.run(SECOND * 20);
    assert_eq!(network.node(1).broadcast.delivery.as_ref().unwrap().gaps.given_up(old.origin), 1);
    assert!(drain(&mut network, &mut subscription, &mut Cursor::default()).is_empty());
}

/// A missing message normally becomes a gap only after a timeout. When the gap table has no room to
/// await it, it is reported immediately.
#[test]
fn full_gap_table_reports_at_once() {
    let mut network = line(&[20, 20]);
    let report_missing = |network: &mut TestNetwork, ids: &[MessageId]| {
        network.feed(1, 2, &[Frame::Lacks(ids.iter().copied().map(IdRange::one).collect())]);
    };
    // The table of awaited senders has room for 100,000.
    let ids: Vec<MessageId> = (1..=100_003).map(id).collect();
    ids[..100_000].chunks(1_000).for_each(|ids| report_missing(&mut network, ids));
    assert_eq!(gaps(&mut network, 1), 0);
    // The full table has one overflow entry, which holds the latest sender that did not fit. Three
    // more senders follow, and each one's first message is reported at once. `beyond[1]` is from
    // the sender in the overflow entry, so it is awaited until the next sender replaces that one.
    let beyond =
        [ids[100_000], MessageId { sequence: 2, ..ids[100_000] }, ids[100_001], ids[100_002]];
    beyond.iter().for_each(|id| report_missing(&mut network, &[*id]));
    let reported: Vec<_> = std::iter::from_fn(|| network.node(1).next_gap()).collect();
    assert_eq!(reported.iter().map(|gap| gap.last).collect::<Vec<_>>(), beyond);
    // A subscription sees only the gap of the sender that is now in the overflow entry.
    let items = network.read(1, StartAt::Beginning);
    assert!(matches!(&items[..], [Item::Gap(gap)] if gap.contains(beyond[3])), "{items:?}");
    let senders = network.node(1).broadcast.delivery.as_ref().unwrap().gaps.origins().count();
    assert_eq!(senders, 100_001);
}

/// Node 2 has forgotten sender 1, which node 1 has unlisted but still stores. Node 1's handover
/// must not mention that sender, or node 2 would report a gap for a message that it has delivered.
#[test]
fn handover_offers_no_unlisted_sender() {
    let mut network = line(&[100, 80]);
    churn(&mut network, 1..=85);
    assert!(network.node(1).holds(id(1)) && !network.node(2).knows(id(1)));
    // Break the link, so that a new one replaces it. On a new link, node 1 does not know what the
    // peer has, so the handover probes for every message.
    network.filter = Box::new(|_, _, _| false);
    network.run(SECOND * 10);
    let now = network.now();
    network.node(1).hand_over(now);
    network.filter = Box::new(|_, _, _| true);
    network.run(SECOND * 10);
    let now = network.now();
    assert!(network.neighbours(1) == [2] && network.node(1).is_handed_over(now));
    assert_eq!(gaps(&mut network, 2), 0);
}
