use proptest::prelude::*;

use super::*;
use crate::broadcast::store::{Arrival, SentCopies};
use crate::datagram::annotation::{Annotation, Retain};
use crate::ids::NodeId;
use crate::time::Wall;

const SECOND: Duration = Duration::from_secs(1);

/// A store whose clock advances with each message.
#[derive(Default)]
struct Fixture {
    store: Store,
    limits: Limits,
    now: Monotonic,
}

impl Fixture {
    /// Retains 64 messages, so that the room takes 16.
    fn small() -> Self {
        Self { limits: Limits { messages_max: 64, ..Limits::default() }, ..Self::default() }
    }

    /// Has 3.2 to 3.`last` without 3.1, and then `others` messages of node 1.
    fn with_hole(last: u64, others: u64) -> Self {
        let mut fixture = Self::small();
        (2..=last).for_each(|sequence| fixture.receive(MessageId::new(3, 1, sequence)));
        fixture.stream(others);
        fixture
    }

    fn insert(&mut self, id: MessageId, stamp: u64, bytes: usize, predecessor: Option<MessageId>) {
        let (payload, path) = (vec![7; bytes], [id.origin.node.0 as u8]);
        let predecessor = predecessor.map(|id| (id, Duration::ZERO));
        let annotation = Annotation::default().encode_with(Retain::No, predecessor);
        let mut arrival = Arrival::of(id, &payload, 1, &path);
        arrival.rumor.sent_at = Wall(stamp);
        arrival.rumor.annotation = &annotation;
        arrival.arrived = self.now;
        self.store.insert(&arrival, SentCopies::default());
    }

    fn evict(&mut self) {
        self.now.0 += 1;
        self.store.evict(self.now, &self.limits, &mut Recorded::default(), &mut ());
    }

    fn receive(&mut self, id: MessageId) {
        self.insert(id, self.now.0, 1, None);
        self.evict();
    }

    fn stream(&mut self, count: u64) {
        let origin = MessageId::new(1, 1, 1).origin;
        let last = self.store.ledger.entry(origin).map_or(0, |entry| entry.highest);
        (last + 1..=last + count).for_each(|sequence| self.receive(MessageId { origin, sequence }));
    }

    /// Lets subscriptions have their time.
    fn rest(&mut self) {
        self.evict();
        self.now.0 += 1;
        self.store.end_reading_time(self.now);
        self.evict();
    }

    /// Returns the stored sequence numbers of a node.
    fn stored(&self, node: u32) -> Vec<u64> {
        let ranges = self.store.held().iter().filter(|ids| ids.origin.node == NodeId(node));
        ranges.flat_map(|ids| ids.first..=ids.first + ids.more).collect()
    }

    fn given_up(&self) -> Vec<MessageId> {
        self.store.ledger.given_up().map(|ids| ids.first_id()).collect()
    }

    fn restarted(&self) -> Self {
        let Self { store: saved, now, .. } = self;
        let bytes = |slot| saved.save_message(slot).unwrap();
        let me = NodeId(2);

        let mut store = Store::default();
        let evicted = saved.save_evicted(*now, 0);
        store.restore_evicted(*now, Some(&evicted), saved.messages.first).unwrap();
        for index in saved.messages.first..saved.messages.end {
            store.restore_message(me, *now, &bytes(Slot(index)), false).unwrap();
        }
        store.finish_restore(*now);
        for slot in saved.lasting_slots() {
            store.restore_value(me, *now, slot.0, &bytes(slot)).unwrap();
        }
        store.finish_restore(*now);
        store.refill_room(*now, &self.limits, &mut Recorded::default());

        let mut restarted = Self { store, limits: self.limits.clone(), now: *now };
        restarted.evict();
        restarted
    }
}

#[test]
fn hole_is_given_up_when_half_the_room_is_full() {
    let mut fixture = Fixture::with_hole(65, 8);
    assert_eq!(fixture.given_up(), []);

    fixture.stream(1);
    assert_eq!(fixture.given_up(), [MessageId::new(3, 1, 1)]);

    fixture.stream(7);
    assert_eq!(fixture.stored(3), Vec::from_iter(2..=65));
    fixture.stream(1);
    assert_eq!(fixture.stored(3), Vec::from_iter(3..=65));
}

#[test]
fn few_messages_wait_through_any_amount_of_traffic() {
    let fixture = Fixture::with_hole(9, 1_000);
    assert_eq!((fixture.stored(3), fixture.given_up()), (Vec::from_iter(2..=9), vec![]));
    assert_eq!(fixture.store.len(), 64);
}

#[test]
fn released_messages_stay_for_their_readers_whenever_the_wait_ends() {
    for others in 40..140 {
        let mut fixture = Fixture::with_hole(5, others);
        fixture.receive(MessageId::new(3, 1, 1));
        fixture.stream(30);
        assert_eq!(fixture.stored(3), [1, 2, 3, 4, 5], "{others}");

        fixture.rest();
        assert_eq!(fixture.stored(3), [1], "{others}");
    }
}

#[test]
fn quickly_repaired_stream_does_not_use_the_room() {
    let mut fixture = Fixture::small();
    for sequence in 2..500 {
        fixture.receive(MessageId::new(3, 1, (sequence ^ 1) - 1));
        assert!(fixture.store.kept.is_none());
    }
}

#[test]
fn busy_sender_gives_up_its_hole_and_a_quiet_one_waits_on() {
    let mut fixture = Fixture::with_hole(3, 0);
    (2..300).for_each(|sequence| fixture.receive(MessageId::new(4, 1, sequence)));
    assert_eq!(fixture.given_up(), [MessageId::new(4, 1, 1)]);
    assert_eq!(fixture.stored(3), [2, 3]);
}

#[test]
fn only_as_many_holes_are_given_up_as_make_room() {
    let mut fixture = Fixture::small();
    let ids = (2..=11).filter(|sequence| *sequence != 9);
    ids.for_each(|sequence| fixture.receive(MessageId::new(3, 1, sequence)));
    fixture.stream(200);
    assert_eq!(fixture.given_up(), [MessageId::new(3, 1, 1)]);
}

#[test]
fn burst_evicts_nothing_at_the_instant_of_its_release() {
    let mut fixture = Fixture::with_hole(40, 25);
    (26..60).for_each(|sequence| fixture.insert(MessageId::new(1, 1, sequence), 100, 1, None));
    fixture.evict();
    assert_eq!(fixture.given_up(), [MessageId::new(3, 1, 1)]);
    assert_eq!(fixture.stored(3), Vec::from_iter(2..=40));
}

#[test]
fn newer_messages_go_only_with_the_excess_of_the_room() {
    let mut fixture = Fixture::with_hole(40, 25);
    (26..=75).for_each(|sequence| fixture.insert(MessageId::new(1, 1, sequence), 100, 1, None));
    fixture.evict();
    assert_eq!(fixture.stored(3), Vec::from_iter(2..=40));
    assert_eq!(fixture.stored(1), Vec::from_iter(1..=75));

    fixture.evict();
    assert_eq!(fixture.stored(3), Vec::from_iter(25..=40));
    assert_eq!(fixture.stored(1), Vec::from_iter(12..=75));
}

/// Has deferred the eviction of 2.1 to 2.11, which are its own messages and nowhere else.
fn deferring_own_messages() -> Fixture {
    let mut fixture = Fixture::with_hole(40, 0);
    fixture.store.spares = true;
    for sequence in 1..=11 {
        let mut own = Arrival::of(MessageId::new(2, 1, sequence), b"x", 0, &[]);
        own.rumor.sent_at = Wall(50);
        fixture.store.insert(&own, SentCopies::default());
    }
    (1..=64).for_each(|sequence| fixture.insert(MessageId::new(1, 1, sequence), 100, 1, None));
    fixture.evict();
    assert_eq!(fixture.store.room_len(), 39 + 11);
    fixture
}

#[test]
fn only_copies_are_spared_after_a_deferred_eviction() {
    let mut fixture = deferring_own_messages();
    fixture.evict();
    assert_eq!((fixture.store.room_len(), fixture.store.spared().count()), (16, 11));
}

/// In any other order, the ledger would take quadratic time to forget them.
#[test]
fn deferred_messages_leave_oldest_first() {
    let Fixture { mut store, limits, mut now } = deferring_own_messages();
    assert_eq!(store.leave_room(now, &limits), None);

    now.0 += 1;
    let slots = Vec::from_iter(std::iter::from_fn(|| store.leave_room(now, &limits)).take(11));
    let ids = slots.into_iter().map(|slot| store.at(slot).unwrap().id);
    assert!(ids.eq((1..=11).map(|sequence| MessageId::new(2, 1, sequence))));
}

#[test]
fn restart_completes_a_deferred_eviction() {
    let mut fixture = Fixture::with_hole(40, 25);
    (26..=75).for_each(|sequence| fixture.insert(MessageId::new(1, 1, sequence), 100, 1, None));
    fixture.evict();

    let restarted = fixture.restarted();
    assert_eq!(restarted.stored(3), Vec::from_iter(25..=40));
    assert_eq!(restarted.stored(1), Vec::from_iter(12..=75));
}

#[test]
fn move_from_the_line_to_the_room_asks_for_a_save() {
    let mut fixture = Fixture::small();
    fixture.insert(MessageId::new(3, 1, 2), 1_000, 1, None);
    fixture.now = fixture.now + SECOND * 2;
    (1..=64).for_each(|sequence| fixture.insert(MessageId::new(1, 1, sequence), sequence, 1, None));
    fixture.evict();
    assert!(fixture.store.is_passed_over(Slot(0)));

    let (first, revision) = (fixture.store.messages.first, fixture.store.revision);
    fixture.store.expire(fixture.now, SECOND);
    fixture.evict();
    assert_eq!((fixture.store.room_len(), fixture.store.messages.first), (1, first));
    assert_ne!(fixture.store.revision, revision);
}

#[test]
fn expired_message_gives_up_its_hole_and_can_still_be_read() {
    // The messages are in the queue, or in the room already.
    for others in [0, 200] {
        let mut fixture = Fixture::with_hole(5, others);
        fixture.now = fixture.now + SECOND * 2;
        fixture.store.expire(fixture.now, SECOND);
        fixture.evict();
        assert_eq!(fixture.given_up(), [MessageId::new(3, 1, 1)]);
        assert_eq!((fixture.stored(3), fixture.stored(1)), (vec![2, 3, 4, 5], vec![]));

        fixture.rest();
        assert_eq!((fixture.store.held().iter().count(), fixture.store.unread), (0, 0));
    }
}

#[test]
fn successors_wait_in_the_room_and_give_up_their_predecessors() {
    let mut fixture = Fixture::small();
    let [first, second, third] = [1, 2, 3].map(|start| MessageId::new(3, start, 1));
    fixture.insert(third, 0, 1, Some(second));
    fixture.insert(second, 0, 1, Some(first));
    fixture.stream(200);
    assert!(fixture.store.ledger.holds_back(third) && fixture.store.get(third).is_some());

    (2..=8).for_each(|sequence| fixture.receive(MessageId { sequence, ..third }));
    fixture.stream(64);
    assert_eq!(fixture.given_up(), [first]);
    assert!(!fixture.store.ledger.holds_back(third) && fixture.store.get(third).is_some());
}

#[test]
fn only_copies_are_spared_when_they_leave_the_room() {
    let mut fixture = Fixture::small();
    fixture.limits.retained_bytes_max = 100_000;
    fixture.store.spares = true;
    for sequence in 2..=7 {
        let own = Arrival::of(MessageId::new(2, 1, sequence), b"x", 0, &[]);
        fixture.store.insert(&own, SentCopies::default());
    }
    for sequence in 1..=5 {
        fixture.insert(MessageId::new(1, 1, sequence), 2 + sequence, 40_000, None);
        fixture.evict();
    }
    assert_eq!(fixture.store.room_len(), 6);

    fixture.store.end_wait(fixture.now, MessageId::new(2, 1, 7));
    fixture.rest();
    assert_eq!((fixture.store.room_len(), fixture.stored(2).len()), (0, 6));
}

#[test]
fn own_messages_in_the_room_do_not_displace_newer_ones() {
    let mut fixture = Fixture::small();
    fixture.store.spares = true;
    let held_back = (2..=5).map(|sequence| MessageId::new(2, 1, sequence));
    let newer = (1..=64).map(|sequence| MessageId::new(2, 2, sequence));
    for id in held_back.chain(newer.clone()) {
        fixture.store.insert(&Arrival::of(id, b"x", 0, &[]), SentCopies::default());
        fixture.evict();
    }
    assert_eq!(fixture.store.room_len(), 4);

    fixture.stream(100);
    assert!(newer.into_iter().all(|id| fixture.store.get(id).is_some()));
}

#[test]
fn full_room_survives_a_restart() {
    let mut fixture = Fixture::with_hole(10, 0);
    (2..=8).for_each(|sequence| fixture.receive(MessageId::new(4, 1, sequence)));
    fixture.stream(64);
    assert_eq!(fixture.store.room.as_ref().unwrap().usage.messages, 16);

    let mut restarted = fixture.restarted();
    assert!(restarted.store.held().iter().eq(fixture.store.held().iter()));
    assert_eq!((restarted.store.len(), restarted.given_up()), (64, vec![MessageId::new(3, 1, 1)]));

    restarted.stream(200);
    assert_eq!(restarted.stored(4), Vec::from_iter(2..=8));
}

#[test]
fn restored_room_displaces_no_message_with_a_lower_stamp() {
    let mut fixture = Fixture::small();
    fixture.now = Monotonic(1_000);
    (2..=5).for_each(|sequence| fixture.receive(MessageId::new(3, 1, sequence)));
    fixture.stream(64);
    for sequence in 1..=20 {
        fixture.insert(MessageId::new(4, 1, sequence), sequence, 1, None);
        fixture.evict();
    }
    assert_eq!(fixture.store.room_len(), 4);

    assert!(fixture.restarted().store.held().iter().eq(fixture.store.held().iter()));
}

/// What happens next to the store.
#[derive(Clone, Debug)]
enum Input {
    /// A sender skips `lost` messages, and then sends `count` of `bytes`, from this stamp on.
    Run {
        node: u32,
        lost: u64,
        count: u64,
        bytes: usize,
        stamp: u64,
    },
    /// A sender's first missing message arrives.
    Repair {
        node: u32,
    },
    Rest,
    Restart,
}

fn input() -> impl Strategy<Value = Input> {
    let bytes = prop_oneof![4 => 1..40_usize, 1 => 1..9_000_usize];
    let run = (3..7_u32, 0..3_u64, 1..120_u64, bytes, 0..1_000_u64);
    prop_oneof![
        8 => run.prop_map(|(node, lost, count, bytes, stamp)| Input::Run { node, lost, count, bytes, stamp }),
        4 => (3..7_u32).prop_map(|node| Input::Repair { node }),
        1 => Just(Input::Rest),
        1 => Just(Input::Restart),
    ]
}

/// Stores a message, and checks the room's rules in both directions.
fn check_arrival(fixture: &mut Fixture, id: MessageId, stamp: u64, bytes: usize) {
    let held_back = |store: &Store| {
        let records = store.newest_first().filter(|record| store.ledger.holds_back(record.id));
        Vec::from_iter(records.map(|record| (record.id, Usage::of(record))))
    };
    let sum = |usages: &[(MessageId, Usage)]| {
        usages.iter().fold(Usage::default(), |sum, (_, usage)| sum + *usage)
    };
    let exceeds = |usage: Usage, limit| usage.messages > 1 && usage.exceeds(limit);
    let quarter = Usage::fraction(&fixture.limits, 4);

    let mut waiting = held_back(&fixture.store);
    let gaps = fixture.store.ledger.gap_count();
    fixture.insert(id, stamp, bytes, None);
    waiting.extend(held_back(&fixture.store).into_iter().filter(|(other, _)| *other == id));
    fixture.evict();

    // Nothing goes before a subscription could read it.
    let store = &fixture.store;
    assert!(waiting.iter().all(|(id, _)| store.get(*id).is_some()));

    // A hole goes only if more than half the room has had its turn, and then it does.
    waiting.retain(|(id, _)| store.slot(*id).is_some_and(|slot| slot.0 < store.messages.first));
    assert!(store.ledger.gap_count() == gaps || exceeds(sum(&waiting), quarter / 2));
    let room = store.room.as_ref();
    assert!(!room.is_some_and(|room| exceeds(room.held_back, quarter / 2)));

    // A moment later, the store is within its limits and one room.
    fixture.evict();
    let Fixture { store, limits, .. } = fixture;
    let counted = Usage::new(store.len(), store.bytes());
    let all = Vec::from_iter(store.newest_first().map(|record| (record.id, Usage::of(record))));
    assert!(!exceeds(counted, Usage::fraction(limits, 1)));
    assert!(!exceeds(sum(&all) - counted, quarter));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn room_is_bounded_and_loses_nothing_that_is_held_back(
        messages_max in 1..200_usize,
        retained_bytes_max in 5_000..150_000_usize,
        inputs in prop::collection::vec(input(), 1..16),
    ) {
        let limits = Limits { messages_max, retained_bytes_max, ..Limits::default() };
        let mut fixture = Fixture { limits, ..Fixture::default() };
        for input in inputs {
            match input {
                Input::Run { node, lost, count, bytes, stamp } => {
                    let origin = MessageId::new(node, 1, 1).origin;
                    let last = fixture.store.ledger.entry(origin).map_or(0, |it| it.highest) + lost;
                    for offset in 1..=count {
                        let id = MessageId { origin, sequence: last + offset };
                        check_arrival(&mut fixture, id, stamp + offset, bytes);
                    }
                }
                Input::Repair { node } => {
                    let origin = MessageId::new(node, 1, 1).origin;
                    let hole = fixture.store.ledger.awaited(origin, 1, u64::MAX).next();
                    hole.into_iter().for_each(|ids| check_arrival(&mut fixture, ids.first_id(), 0, 1));
                }
                Input::Rest => {
                    fixture.rest();
                    let room = fixture.store.room.as_ref();
                    prop_assert!(room.is_none_or(|room| room.released.is_empty()));
                }
                Input::Restart => {
                    let restarted = fixture.restarted();
                    prop_assert!(restarted.store.held().iter().eq(fixture.store.held().iter()));
                    fixture = restarted;
                }
            }
        }
    }
}
