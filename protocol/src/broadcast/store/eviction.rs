//! Which message a full store evicts.
//!
//! **Messages leave the log in arrival order, but none is evicted while more than a quarter of the
//! retention is older.** Such a message is *passed over*: it is [kept](super::kept), still counts
//! against the limits, and goes once its stamp is the lowest in line. The log retains the
//! latest quarter of arrivals, so a late message has time to be relayed and read.
//!
//! For example, with room for 8, stamps arrive as 20, 1, 2, ..., 8. Then 20 is passed over and 1 is
//! evicted. With 2, 1, 3, ..., 9, it is 2 that goes. Because of this tolerance, the ordinary
//! reordering between senders never moves a message, in memory or on disk.
//!
//! A message that is [held back](super::waits) when its turn comes is *protected*: others go first,
//! while such messages fit a sixteenth of the retention. That share comes out of both quarters.
//! When it is full, the sender that uses the most of it loses its oldest message.

use std::collections::VecDeque;

use super::log::Log;
use super::waits::held_back_share;
use super::{Date, Record, Slot, Store, Usage};
use crate::config::Limits;
use crate::ids::set::{Checksum, IdRange};
use crate::report::statistics::Recorded;

/// The quarter of the rule.
pub(crate) const RECENT_DIVISOR: u64 = 4;
/// A [`Block`] takes at most this fraction of the retention, or has one message.
const BLOCK_DIVISOR: u64 = 64;

/// Finds the lowest quarter of the log's stamps without an index of all messages. Each message counts
/// with the lowest stamp in its block, so an error can only cause one more to be passed over.
#[derive(Debug, Default)]
pub(super) struct Stamps {
    blocks: VecDeque<Block>,
    /// The last result of [`Stamps::quartile`], while it is valid.
    quartile: Option<u64>,
}

/// Consecutive messages of the log, up to the index `end`.
#[derive(Clone, Copy, Debug)]
struct Block {
    end: u64,
    usage: Usage,
    lowest_stamp: u64,
}

impl Block {
    fn plus(self, next: Self) -> Self {
        Self {
            end: next.end,
            usage: self.usage + next.usage,
            lowest_stamp: self.lowest_stamp.min(next.lowest_stamp),
        }
    }
}

impl Stamps {
    /// Returns a stamp below which the log has at most a quarter of the retention, less the share
    /// for protected messages.
    fn quartile(&mut self, log: &Log, limits: &Limits) -> u64 {
        self.follow(log, limits);
        *self.quartile.get_or_insert_with(|| {
            let mut blocks = Vec::from(self.blocks.clone());
            blocks.sort_unstable_by_key(|block| block.lowest_stamp);
            let mut sum = held_back_share(limits);
            let beyond = blocks.into_iter().find(|block| {
                sum = sum + block.usage;
                sum.exceeds(Usage::fraction(limits, RECENT_DIVISOR))
            });
            beyond.map_or(u64::MAX, |block| block.lowest_stamp)
        })
    }

    /// Drops the blocks that have left the log, and adds its new messages.
    fn follow(&mut self, log: &Log, limits: &Limits) {
        while self.blocks.pop_front_if(|block| block.end <= log.first).is_some() {
            self.quartile = None;
        }
        let next = self.blocks.back().map_or(log.first, |block| block.end);
        let block_max = Usage::fraction(limits, BLOCK_DIVISOR);
        for (end, record) in (next + 1..).zip(log.iter_from(Slot(next))) {
            let new = Block { end, usage: Usage::of(record), lowest_stamp: record.stamp() };
            match self.blocks.back_mut() {
                Some(last) if !last.plus(new).usage.exceeds(block_max) => *last = last.plus(new),
                _ => self.blocks.push_back(new),
            }
            self.quartile.take_if(|quartile| new.lowest_stamp < *quartile);
        }
    }
}

/// One step towards the limits.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Step {
    PassOver,
    Protect,
    Evict,
    Expire,
}

impl Store {
    /// Evicts messages while they have expired or a limit is exceeded. Shows each that leaves the log
    /// to `on_left_log`, with whether it stays for peers to fetch, which a protected one may not. Only
    /// evictions due to a limit are counted.
    pub(crate) fn evict(
        &mut self,
        limits: &Limits,
        counters: &mut Recorded,
        mut on_left_log: impl FnMut(&Record, bool),
    ) {
        self.limit_values(limits, counters);
        self.limit_spared(limits);
        self.note_ended_waits();

        // The ledger is updated once for each run of consecutive messages of one origin. `run` holds
        // the ids evicted so far, and the date of the last.
        let mut run: Option<(IdRange, Date)> = None;
        while let Some((slot, step)) = self.next_step(limits, counters) {
            let is_in_log = slot.0 == self.messages.first;
            if matches!(step, Step::PassOver | Step::Protect) {
                if is_in_log && let Some(record) = self.pop_log() {
                    on_left_log(&record, step == Step::PassOver);
                    self.pass_over(slot, record);
                }
                if step == Step::Protect {
                    self.protect(slot);
                }
                continue;
            }

            let date = self.date_at(slot);
            let record = if is_in_log { self.pop_log() } else { self.remove_passed_over(slot) };
            let (Some(date), Some(record)) = (date, record) else { break };

            let is_spared =
                step == Step::Evict && record.is_own() && self.should_spare(&record, limits);
            if is_in_log {
                on_left_log(&record, is_spared);
            }

            self.unread -= u64::from(!record.read);
            if record.is_own() && !is_spared {
                self.own.remove(&record);
            }
            if is_spared || self.is_value(slot) {
                self.keep(slot, record, is_spared);
                continue;
            }

            match &mut run {
                Some((ids, last))
                    if ids.origin == record.id.origin
                        && last.sequence.checked_add(1) == Some(date.sequence) =>
                {
                    ids.more += 1;
                    *last = date;
                }
                _ => {
                    if let Some((ids, last)) = run.replace((IdRange::one(record.id), date)) {
                        self.ledger.evict(ids, last);
                    }
                }
            }

            self.forget_large(record.id);
            self.stored_checksum = self.stored_checksum.minus(Checksum::of(record.id));
        }
        if let Some((ids, last)) = run {
            self.ledger.evict(ids, last);
        }

        // What has left the log counts as acknowledged, because nothing waits for it.
        if self.acknowledged_before < self.messages.first {
            self.acknowledged_before = self.messages.first;
            self.acknowledged_bytes = self.evicted_bytes;
        }
    }

    /// Applies the rule. The slot is the first in the log, the oldest in line or a protected one.
    fn next_step(&mut self, limits: &Limits, counters: &mut Recorded) -> Option<(Slot, Step)> {
        let first = Slot(self.messages.first);
        if let Some(slot) =
            self.expired_passed_over().or((first.0 < self.expired_before).then_some(first))
        {
            return Some((slot, Step::Expire));
        }

        self.drop_old_waits(limits);
        let counter = if self.len() > limits.messages_max.max(1) {
            &mut counters.limit_messages_evicted
        } else if self.bytes() > limits.retained_bytes_max && self.len() > 1 {
            // A single message may exceed the byte limit, or nothing could be sent.
            &mut counters.limit_bytes_evicted
        } else {
            return None;
        };

        if self.messages.len() <= 1 && self.oldest_passed_over().is_none() {
            // The latest arrival is so large that it leaves no room for the protected messages.
            self.unprotect_all();
            *counter += 1;
            return self.oldest_passed_over().map(|(_, slot)| (Slot(slot), Step::Evict));
        }

        let passed_over = self.oldest_passed_over();
        let slot = match passed_over {
            Some((_, slot)) if self.is_log_short(limits) => slot,
            _ => {
                let front = (self.messages.get(first)?.stamp(), first.0);
                let (stamp, slot) = passed_over.map_or(front, |oldest| oldest.min(front));
                if stamp > self.stamps.get_or_insert_default().quartile(&self.messages, limits) {
                    return Some((first, Step::PassOver));
                }
                slot
            }
        };

        let (slot, step) = self.step_at_turn(limits, Slot(slot))?;
        *counter += u64::from(step == Step::Evict);
        Some((slot, step))
    }

    /// Evicts the message whose turn has come. If it is held back, protects it or makes room for that.
    fn step_at_turn(&mut self, limits: &Limits, slot: Slot) -> Option<(Slot, Step)> {
        let record = self.at(slot)?;
        let share = held_back_share(limits);
        if !self.is_held_back(record.id) || Usage::of(record).exceeds(share) {
            return Some((slot, Step::Evict));
        }

        while let Some(protected) = self.protected()
            && let Some(busiest) = protected.busiest_if_full(self.at(slot)?, share)
        {
            let victim = protected.oldest_of(busiest).unwrap_or(slot);
            let order = |slot| self.at(slot).map(|record| (record.stamp(), record.id));
            if order(victim) <= order(slot) {
                return Some((victim, Step::Evict));
            }
            // Much may be older than a newer victim, so that one waits for a turn of its own.
            self.unprotect(victim);
        }

        Some((slot, Step::Protect))
    }

    /// Whether the log has only the latest arrival, or fits a quarter beside the protected messages.
    fn is_log_short(&self, limits: &Limits) -> bool {
        let log = Usage::new(self.messages.len(), self.log_bytes);
        let used = self.protected().map_or(log, |protected| log + protected.usage);
        log.messages <= 1 || !used.exceeds(Usage::fraction(limits, RECENT_DIVISOR))
    }

    fn pop_log(&mut self) -> Option<Record> {
        let record = self.messages.pop_first()?;
        self.log_bytes -= record.bytes();
        self.left_log_bytes += record.bytes() as u64;
        self.evicted_bytes += record.in_flight_bytes();
        self.trim_large_offsets();
        Some(record)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use proptest::prelude::*;

    use super::*;
    use crate::broadcast::store::{Arrival, SentCopies};
    use crate::ids::{MessageId, NodeId};
    use crate::report::{MessageQuery, Which};
    use crate::time::{Monotonic, Wall};

    /// Stores the next message of node 1.
    fn receive(store: &mut Store, limits: &Limits, stamp: u64, bytes: usize) {
        let origin = MessageId::new(1, 1, 1).origin;
        let sequence = store.ledger.entry(origin).map_or(0, |entry| entry.highest) + 1;
        receive_as(MessageId { origin, sequence }, store, limits, stamp, bytes);
    }

    fn receive_as(id: MessageId, store: &mut Store, limits: &Limits, stamp: u64, bytes: usize) {
        let (payload, path) = (vec![7; bytes], [id.origin.node.0 as u8]);
        let mut arrival = Arrival::of(id, &payload, 1, &path);
        arrival.rumor.sent_at = Wall(stamp);
        store.insert(&arrival, SentCopies::default());
        store.evict(limits, &mut Recorded::default(), |_, _| ());
    }

    fn store_of(stamps: impl IntoIterator<Item = u64>) -> Store {
        let mut store = Store::default();
        let limits = Limits { messages_max: 8, ..Limits::default() };
        stamps.into_iter().for_each(|stamp| receive(&mut store, &limits, stamp, 1));
        store
    }

    /// The stamps of the messages that `get-messages` lists.
    fn listed(store: &Store, which: Which, last: Option<u64>) -> Vec<u64> {
        let page = store.page(&MessageQuery { which, last, after: None }, NodeId(2));
        page.messages.iter().map(|message| message.sent_at.0).collect()
    }

    #[test]
    fn slight_reordering_passes_nothing_over() {
        let store = store_of((0..100).map(|stamp| stamp ^ 1));
        assert!(store.kept.is_none() && store.len() == 8);
    }

    #[test]
    fn passed_over_message_is_listed_restored_and_expired() {
        let mut saved = store_of([20, 1, 2, 3, 4, 5, 6, 7, 8]);
        saved.mark_shown(&[MessageId::new(1, 1, 1)]);
        let (me, now) = (NodeId(2), Monotonic(0));
        let bytes = |index| saved.save_message(Slot(index)).unwrap();
        let mut restored = Store::default();
        restored.restore_evicted(now, Some(&saved.save_evicted(now, 0)), 2).unwrap();
        for index in 2..9 {
            restored.restore_message(me, now, &bytes(index), false).unwrap();
        }
        restored.restore_value(me, now, 0, &bytes(0)).unwrap();
        assert_eq!(restored.ledger.checksum, saved.ledger.checksum);
        for mut store in [saved, restored] {
            assert_eq!(listed(&store, Which::All, Some(8)), [20, 2, 3, 4, 5, 6, 7, 8]);
            assert_eq!((listed(&store, Which::Read, None), store.unread), (vec![20], 7));
            store.expire(now + Duration::from_secs(2), Duration::from_secs(1));
            store.evict(&Limits::default(), &mut Recorded::default(), |_, _| ());
            assert_eq!((store.len(), store.bytes(), store.unread), (0, 0, 0));
            assert_eq!(store.held().iter().count(), 0);
        }
    }

    /// Room for 64 messages, and so for 4 protected ones.
    fn small_limits() -> Limits {
        Limits { messages_max: 64, ..Limits::default() }
    }

    fn stream(store: &mut Store, count: u64) {
        (0..count).for_each(|_| receive(store, &small_limits(), store.messages.end, 1));
    }

    /// Stores 3.2 to 3.`last` without 3.1, and then `others` messages of node 1.
    fn store_with_hole(last: u64, others: u64) -> Store {
        let mut store = Store::default();
        for sequence in 2..=last {
            receive_as(MessageId::new(3, 1, sequence), &mut store, &small_limits(), 0, 1);
        }
        stream(&mut store, others);
        store
    }

    fn behind_hole(store: &Store) -> Vec<u64> {
        (2..20).filter(|sequence| store.get(MessageId::new(3, 1, *sequence)).is_some()).collect()
    }

    #[test]
    fn held_back_messages_outlast_their_wait_whenever_it_ends() {
        for (others, arrives) in (55..140).flat_map(|it| [(it, true), (it, false)]) {
            let (mut store, missing) = (store_with_hole(5, others), MessageId::new(3, 1, 1));
            if arrives {
                receive_as(missing, &mut store, &small_limits(), 0, 1);
            } else {
                store.ledger.give_up(missing.origin, 1);
            }
            stream(&mut store, 4);
            assert_eq!(behind_hole(&store), [2, 3, 4, 5], "{others}");
            stream(&mut store, 10);
            assert_eq!((behind_hole(&store), store.len()), (vec![], 64), "{others}");
        }
    }

    #[test]
    fn newest_held_back_messages_fill_the_share_until_they_expire() {
        let mut store = store_with_hole(12, 200);
        assert_eq!(behind_hole(&store), [9, 10, 11, 12]);
        store.expire(Monotonic(0) + Duration::from_secs(2), Duration::from_secs(1));
        store.evict(&small_limits(), &mut Recorded::default(), |_, _| ());
        assert_eq!((store.len(), store.bytes()), (0, 0));
    }

    #[test]
    fn busy_sender_behind_a_hole_does_not_displace_a_quiet_one() {
        let mut store = store_with_hole(3, 0);
        for sequence in 2..300 {
            receive_as(MessageId::new(4, 1, sequence), &mut store, &small_limits(), sequence, 1);
        }
        assert_eq!((behind_hole(&store), store.len()), (vec![2, 3], 64));
    }

    #[test]
    fn old_backlog_behind_a_hole_gets_its_part_of_the_share() {
        let (mut store, limits) = (Store::default(), small_limits());
        (2..6).for_each(|it| receive_as(MessageId::new(3, 1, it), &mut store, &limits, 100, 1));
        (1_000..1_100).for_each(|stamp| receive(&mut store, &limits, stamp, 1));
        (2..60).for_each(|it| receive_as(MessageId::new(4, 1, it), &mut store, &limits, it, 1));
        assert_eq!((behind_hole(&store), store.len()), (vec![4, 5], 64));
    }

    #[test]
    fn flow_control_learns_of_each_held_back_message_that_may_go() {
        let (mut store, mut at_risk) = (store_with_hole(65, 0), 0);
        let limits = Limits { messages_max: 32, ..Limits::default() };
        store.evict(&limits, &mut Recorded::default(), |_, stays| at_risk += usize::from(!stays));
        assert_eq!((store.len(), at_risk), (32, 64 - store.messages.len()));
    }

    #[test]
    fn protection_ends_at_the_same_arrival_in_a_batch() {
        for count in 1..20 {
            let [single, batched] = [small_limits(), Limits::default()].map(|limits| {
                let mut store = store_with_hole(5, 100);
                receive_as(MessageId::new(3, 1, 1), &mut store, &small_limits(), 0, 1);
                (200..200 + count).for_each(|stamp| receive(&mut store, &limits, stamp, 1));
                store.evict(&small_limits(), &mut Recorded::default(), |_, _| ());
                listed(&store, Which::All, None)
            });
            assert_eq!(single, batched, "{count}");
        }
    }

    /// The messages behind the hole arrive in either order, and into a store that is older or newer.
    #[test]
    fn sender_is_endangered_well_before_it_loses_a_message() {
        let limits = small_limits();
        for (is_reversed, first_stamp, safe) in
            [(false, 2_000, 56), (true, 2_000, 56), (false, 0, 8)]
        {
            let mut store = Store::default();
            (1_000..1_100).for_each(|stamp| receive(&mut store, &limits, stamp, 1));

            let mut arrived = 0;
            while !store
                .is_any_near_eviction(&limits, &store.held_back_above(held_back_share(&limits)))
                && arrived < 64
            {
                let sequence = if is_reversed { 100 - arrived } else { 2 + arrived };
                receive_as(
                    MessageId::new(3, 1, sequence),
                    &mut store,
                    &limits,
                    first_stamp + sequence,
                    1,
                );
                arrived += 1;
            }

            let held = store.newest_first().filter(|record| record.id.origin.node == NodeId(3));
            assert_eq!((arrived, held.count() as u64), (safe + 1, safe + 1));
        }
    }

    #[test]
    fn held_back_message_is_protected_after_a_restart() {
        let saved = store_with_hole(2, 200);
        let (me, now, log) = (NodeId(2), Monotonic(0), &saved.messages);
        let bytes = |index| saved.save_message(Slot(index)).unwrap();
        let mut store = Store::default();
        store.restore_evicted(now, Some(&saved.save_evicted(now, 0)), log.first).unwrap();
        for index in log.first..log.end {
            store.restore_message(me, now, &bytes(index), false).unwrap();
        }
        store.evict(&small_limits(), &mut Recorded::default(), |_, _| ());
        store.restore_value(me, now, 0, &bytes(0)).unwrap();
        stream(&mut store, 100);
        assert_eq!(behind_hole(&store), [2]);
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]

        /// Each run has a first stamp, a length and a size of its messages. `hole_period` says how
        /// often one is from one of the `blocked` senders, whose first messages never arrive.
        #[test]
        fn only_old_messages_are_evicted_and_no_recent_arrival(
            messages_max in 1..300_usize,
            retained_bytes_max in 5_000..150_000_usize,
            hole_period in prop_oneof![Just(u64::MAX), 1..5_u64, 5..200_u64],
            blocked in 1..6_u32,
            runs in prop::collection::vec((0..1_000_u64, 1..120_u64, prop_oneof![4 => 1..40_usize, 1 => 1..9_000_usize]), 1..12),
        ) {
            let limits = Limits { messages_max, retained_bytes_max, ..Limits::default() };
            let exceed_quarter = |sizes: Vec<usize>, (count, size): (usize, usize)| {
                sizes.len() > 1 && (count + sizes.len() > messages_max / 4 || size + sizes.iter().sum::<usize>() > retained_bytes_max / 4)
            };
            let is_held_back = |slot: Slot| (slot.0 + 1).is_multiple_of(hole_period);
            let mut store = Store::default();
            // The slot and stamp of each stored message, and the size of each arrival.
            let (mut held, mut sizes) = (Vec::new(), Vec::new());
            for (first, count, bytes) in runs {
                for stamp in first..first + count {
                    let slot = Slot(store.messages.end);
                    held.push((slot, stamp));
                    if is_held_back(slot) {
                        receive_as(MessageId::new(3 + slot.0.trailing_zeros() % blocked, 1, slot.0 + 2), &mut store, &limits, stamp, bytes);
                    } else {
                        receive(&mut store, &limits, stamp, bytes);
                    }
                    let newest = store.messages.newest().unwrap().bytes();
                    sizes.push(newest);
                    let held_back = held.iter().filter(|(slot, _)| is_held_back(*slot));
                    let held_back: Vec<_> = held_back.map(|(slot, _)| sizes[slot.0 as usize]).collect();
                    let (count, size) = (held_back.len(), held_back.iter().sum::<usize>());
                    let share = (count.min(messages_max / 16), size.min(retained_bytes_max / 16));
                    for (slot, stamp) in held.extract_if(.., |(slot, _)| store.at(*slot).is_none()) {
                        // The latest arrival stays, however large it is.
                        let others = store.newest_first().skip(usize::from(store.messages.len() == 1));
                        let older = others.filter(|record| record.stamp() < stamp);
                        prop_assert!(!exceed_quarter(older.map(Record::bytes).collect(), (0, 0)));
                        prop_assert!(exceed_quarter(sizes[slot.0 as usize..].to_vec(), share));
                        let has_room = share == (count, size) && size + newest <= retained_bytes_max;
                        prop_assert!(!(is_held_back(slot) && has_room));
                    }
                    let total: usize = held.iter().map(|(slot, _)| sizes[slot.0 as usize]).sum();
                    prop_assert_eq!((store.len(), store.bytes()), (held.len(), total));
                    prop_assert!(held.len() <= messages_max && (total <= retained_bytes_max || held.len() == 1));
                }
            }
        }
    }
}
