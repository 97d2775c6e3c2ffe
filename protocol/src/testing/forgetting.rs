//! Nodes that hear of more senders than they have room for.

use std::time::Duration;

use crate::datagram::frame::{Frame, Rumor};
use crate::datagram::{codec, path};
use crate::ids::set::{Account, IdRange};
use crate::testing::table::Table;
use crate::{Cursor, Item, MessageId, NodeId, StartAt, Subscription, Wall};

const SECOND: Duration = Duration::from_secs(1);
/// The peer that brings the messages. It is not a full node.
const SOURCE: u32 = 9;

/// The only message of short-lived sender `number`.
fn id(number: u32) -> MessageId {
    MessageId::new(1_000 + number.wrapping_mul(2_654_435_761) % 1_000_000, number.into(), 1)
}

fn arrive(table: &mut Table, node: u32, id: MessageId, stamp: u64) {
    let mut path = Vec::new();
    [id.origin.node, NodeId(SOURCE)].into_iter().for_each(|node| path::push(&mut path, node));
    let (sent_at, payload, path) = (Wall(stamp), &b"x"[..], &path[..]);
    let rumor =
        Rumor { id, sent_at, relays: 1, repaired: false, hops: 2, path, payload, annotation: &[] };
    table.feed(node, SOURCE, &[Frame::Rumor(rumor)]);
}

fn churn(table: &mut Table, senders: std::ops::RangeInclusive<u32>) {
    for number in senders {
        arrive(table, 1, id(number), number.into());
        table.run(SECOND / 10);
    }
}

/// A line of nodes with these limits on id ranges.
fn line(limits: &[usize]) -> Table {
    let nodes = limits.len() as u32;
    let links: Vec<(u32, u32)> = (1..nodes).map(|node| (node, node + 1)).collect();
    let mut table = Table::with(nodes, &links, |config| {
        config.limits_mut().id_ranges_max = limits[config.node.0 as usize - 1];
    });
    table.run(SECOND);
    table
}

/// Reads all that node 1 has, and advances `cursor` as a consumer does.
fn drain(table: &mut Table, subscription: &mut Subscription, cursor: &mut Cursor) -> Vec<Item> {
    let (now, mut items) = (table.now(), Vec::new());
    loop {
        let batch = table.node(1).read(now, subscription);
        if batch.is_empty() {
            return items;
        }
        batch.items.iter().for_each(|item| cursor.advance(item));
        cursor.extend(batch.skipped);
        items.extend(batch.items);
    }
}

fn gaps(table: &mut Table, node: u32) -> u64 {
    table.node(node).delivery_status().gaps
}

#[test]
fn default_limits_outlast_300_000_senders() {
    let mut table = Table::with_links(1, &[]);
    table.node(1).tell_messages(false);
    let mut subscription = table.node(1).subscribe(None, StartAt::Beginning);
    let (mut cursor, mut peaks) = (Cursor::default(), [(0, 0); 3]);
    for first in (0..300_000).step_by(500) {
        (first + 1..=first + 500).for_each(|it| arrive(&mut table, 1, id(it), it.into()));
        table.run(SECOND / 10);
        let items = drain(&mut table, &mut subscription, &mut cursor);
        assert!(items.len() == 500 && items.iter().all(|it| matches!(it, Item::Message(_))));
        let (senders, positions) = &mut peaks[first as usize / 100_000];
        *senders = table.node(1).broadcast.store.origins.len().max(*senders);
        *positions = cursor.positions().len().max(*positions);
    }
    assert!(peaks.iter().all(|peak| peak.0 <= 100_000 && peak.1 <= 110_000), "{peaks:?}");
    assert_eq!(gaps(&mut table, 1), 0);
}

#[test]
fn equal_limits_cause_no_gaps() {
    let mut table = line(&[100, 100]);
    // Node 2 forgets at other times than node 1, and every loss makes them compare their ids.
    table.send(2, "banana");
    for round in 0..10 {
        churn(&mut table, round * 47 + 1..=round * 47 + 46);
        table.passes = Box::new(|_, _, _| false);
        churn(&mut table, round * 47 + 47..=round * 47 + 47);
        let links = table.node(1).broadcast.links.iter_mut();
        links.for_each(|record| record.in_flight = Default::default());
        table.passes = Box::new(|_, _, _| true);
        table.run(SECOND * 6);
    }
    assert!(table.count(|c| c.ranges_sent) > 0);
    assert_eq!(table.count(|c| c.delivered), 2 * 471);
    assert_eq!((gaps(&mut table, 1), gaps(&mut table, 2)), (0, 0));
}

#[test]
fn recent_message_with_low_stamp_stays_on_offer() {
    let mut table = line(&[100]);
    let late = MessageId::new(999, 1_000, 1);
    churn(&mut table, 1..=72);
    arrive(&mut table, 1, late, 1);
    churn(&mut table, 73..=78);
    let offered = table.node(1).broadcast.store.origins.offered();
    assert!(!offered.contains(id(2)) && offered.contains(late));
}

#[test]
fn peer_that_forgets_nothing_causes_no_endless_repair() {
    let mut table = line(&[100_000, 20]);
    churn(&mut table, 1..=300);
    table.run(SECOND * 5);
    assert_eq!(table.count(|c| c.ranges_sent), 0, "forgotten ids stay in the summary");
    // A difference makes node 1 offer all that node 2 has forgotten.
    table.hold(1, IdRange { more: 2, ..IdRange::one(MessageId::new(SOURCE, 1_000, 1)) });
    table.run(SECOND * 60);
    assert_eq!(table.node(2).status().counters.delivered, 303);
    let traffic = |table: &Table| table.count(|c| c.ranges_sent + c.wants_sent);
    let before = traffic(&table);
    table.run(SECOND * 60);
    assert_eq!(traffic(&table), before);
}

#[test]
fn horizon_refuses_and_reports_also_after_restore() {
    let mut table = line(&[20]);
    churn(&mut table, 1..=100);
    let node = table.node(1);
    let (evicted, first) = (node.save_evicted(), node.stored().start);
    let saved: Vec<_> = node.stored().map(|at| (node.save_message(at).unwrap(), false)).collect();
    let mut restored = line(&[20]);
    let now = restored.now();
    restored.node(1).restore(now, Some(&evicted), first, saved).unwrap();
    for mut table in [table, restored] {
        arrive(&mut table, 1, id(5), 5);
        assert!(!table.node(1).holds(id(5)));
        assert!(table.node(1).next_gap().is_some_and(|gap| gap.contains(id(5))));
        // A forgotten sender that speaks again, and a new one whose clock is behind.
        for (id, stamp) in [(MessageId { sequence: 2, ..id(6) }, 101), (id(101), 1)] {
            arrive(&mut table, 1, id, stamp);
            assert!(table.node(1).holds(id));
        }
    }
}

#[test]
fn future_incarnation_blocks_no_new_sender() {
    const AHEAD: u64 = 1_000_000;
    let mut table = line(&[20]);
    arrive(&mut table, 1, MessageId::new(999, AHEAD, 1), AHEAD);
    for number in 1..=100 {
        arrive(&mut table, 1, id(number), AHEAD + u64::from(number));
        table.run(SECOND / 10);
    }
    // Its clock is right, and it sends before it has learned that stamps are ahead.
    arrive(&mut table, 1, id(101), 101);
    assert!(table.node(1).holds(id(101)));
}

#[test]
fn full_store_of_dc9e2ea_makes_room() {
    let ranges: Vec<IdRange> = (1..=20).map(|number| IdRange::one(id(number))).collect();
    let account = ranges.iter().map(|it| Account::of(it.first_id())).reduce(Account::plus);
    let evicted = codec::encode(&(21u64, account.unwrap(), ranges));
    let mut table = line(&[20]);
    let now = table.now();
    table.node(1).restore::<&[u8]>(now, Some(&evicted), 20, []).unwrap();
    (1..=21).for_each(|number| arrive(&mut table, 1, id(number), number.into()));
    assert!(table.held(1) == 1 && table.node(1).holds(id(21)));
}

#[test]
fn whoever_missed_forgotten_senders_gets_a_gap() {
    let mut table = line(&[100, 100]);
    let mut stalled = table.node(1).subscribe(None, StartAt::Beginning);
    table.kill(2);
    churn(&mut table, 1..=90);
    table.start(2, 2, &[1]);
    table.run(SECOND * 15);
    assert!(table.held(2) < 90 && gaps(&mut table, 2) > 0);
    churn(&mut table, 91..=200);
    let items = drain(&mut table, &mut stalled, &mut Cursor::default());
    assert!(items.len() < 200 && items.iter().any(|item| matches!(item, Item::Gap(_))));
}

#[test]
fn senders_known_only_as_gaps_are_forgotten_too() {
    let mut table = line(&[20, 20]);
    for number in 1..=50 {
        table.feed(1, 2, &[Frame::Lacks(vec![IdRange::one(id(number))])]);
        table.run(SECOND);
    }
    table.run(SECOND * 6);
    assert_eq!(gaps(&mut table, 1), 50);
    assert!(table.node(1).broadcast.delivery.as_ref().unwrap().gaps.origins().count() <= 20);
}
