//! Which message a full store evicts.
//!
//! **Messages leave the queue in arrival order, but none is evicted while more than a quarter of the
//! retention is older.** Such a message is *passed over*: it is [kept](super::kept), still counts
//! against the limits, and goes once its stamp is the lowest in line. The queue retains the
//! latest quarter of arrivals, so a late message has time to be relayed and read.
//!
//! For example, with room for 8, stamps arrive as 20, 1, 2, ..., 8. Then 20 is passed over and 1 is
//! evicted. With 2, 1, 3, ..., 9, it is 2 that goes. Because of this tolerance, the ordinary
//! reordering between senders never moves a message, in memory or on disk.
//!
//! When its turn comes, a message that subscriptions cannot have read moves to the
//! [waiting room](super::waiting_room) instead, and one that a peer still needs may be
//! [spared](super::kept).

use std::collections::VecDeque;

use super::arrival_queue::ArrivalQueue;
use super::{Date, Record, Slot, Store, Usage};
use crate::config::Limits;
use crate::ids::set::{Checksum, IdRange};
use crate::report::statistics::Recorded;
use crate::time::Monotonic;

/// The quarter of the rule.
pub(crate) const RECENT_DIVISOR: u64 = 4;
/// A [`Block`] takes at most this fraction of the retention, or has one message.
const BLOCK_DIVISOR: u64 = 64;

/// Finds the lowest quarter of the queue's stamps without an index of all messages. Each message counts
/// with the lowest stamp in its block, so an error can only cause one more to be passed over.
#[derive(Debug, Default)]
pub(super) struct Stamps {
    blocks: VecDeque<Block>,
    /// The last result of [`Stamps::quartile`], while it is valid.
    quartile: Option<u64>,
}

/// Consecutive messages of the queue, up to the index `end`.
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
    /// Returns a stamp below which the queue has at most a quarter of the retention.
    fn quartile(&mut self, queue: &ArrivalQueue, limits: &Limits) -> u64 {
        self.follow(queue, limits);
        *self.quartile.get_or_insert_with(|| {
            let mut blocks = Vec::from(self.blocks.clone());
            blocks.sort_unstable_by_key(|block| block.lowest_stamp);
            let mut sum = Usage::default();
            let beyond = blocks.into_iter().find(|block| {
                sum = sum + block.usage;
                sum.exceeds(Usage::fraction(limits, RECENT_DIVISOR))
            });
            beyond.map_or(u64::MAX, |block| block.lowest_stamp)
        })
    }

    /// Drops the blocks that have left the queue, and adds its new messages.
    fn follow(&mut self, queue: &ArrivalQueue, limits: &Limits) {
        while self.blocks.pop_front_if(|block| block.end <= queue.first).is_some() {
            self.quartile = None;
        }
        let next = self.blocks.back().map_or(queue.first, |block| block.end);
        let block_max = Usage::fraction(limits, BLOCK_DIVISOR);
        for (end, record) in (next + 1..).zip(queue.iter_from(Slot(next))) {
            let new = Block { end, usage: Usage::of(record), lowest_stamp: record.stamp() };
            match self.blocks.back_mut() {
                Some(last) if !last.plus(new).usage.exceeds(block_max) => *last = last.plus(new),
                _ => self.blocks.push_back(new),
            }
            self.quartile.take_if(|quartile| new.lowest_stamp < *quartile);
        }
    }
}

/// What an eviction asks about the node's neighbours, and reports to those who track them.
pub(crate) trait Peers {
    /// Whether a neighbour may still have to fetch a message.
    fn may_lack(&self, record: &Record) -> bool;

    /// A message has left the queue. It `stays` if neighbours can go on fetching it.
    fn on_left_queue(&mut self, record: &Record, stays: bool);
}

/// One step towards the limits.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Step {
    PassOver,
    /// The message's turn has come, because a limit is exceeded.
    Evict,
    /// Its turn has come, because of its age.
    Expire,
    /// It has had its turn, and leaves the waiting room.
    LeaveRoom,
}

impl Store {
    /// Evicts messages while they have expired or a limit is exceeded. Only the turns that a limit causes
    /// are counted.
    pub(crate) fn evict(
        &mut self,
        now: Monotonic,
        limits: &Limits,
        counters: &mut Recorded,
        peers: &mut impl Peers,
    ) {
        self.limit_values(limits, counters);
        self.limit_spared(limits);
        self.note_releases(now);

        // The ledger is updated once for each run of consecutive messages of one origin. `run` holds
        // the ids evicted so far, and the date of the last.
        let mut run: Option<(IdRange, Date)> = None;
        while let Some((slot, step)) = self.next_step(now, limits, counters) {
            let Some(id) = self.at(slot).map(|record| record.id) else { break };
            let is_in_log = slot.0 == self.messages.first;

            let needs_room = matches!(step, Step::Evict | Step::Expire) && self.needs_room(id);
            let is_deferred = step == Step::Evict && !needs_room && self.is_room_full(limits);
            if step == Step::PassOver || needs_room || is_deferred {
                if is_in_log && let Some(record) = self.pop_log() {
                    peers.on_left_queue(&record, step == Step::PassOver);
                    self.pass_over(slot, record);
                }
                if step == Step::Expire {
                    self.end_wait(now, id);
                }
                if needs_room {
                    // The room is saved, and this move may leave the queue as it is.
                    self.revision += u64::from(!is_in_log);
                    self.enter_room(now, slot, limits, counters);
                } else if is_deferred {
                    self.defer_eviction(now, slot);
                }
                continue;
            }

            let date = self.date_at(slot);
            let record = if is_in_log { self.pop_log() } else { self.remove_kept(slot) };
            let (Some(date), Some(record)) = (date, record) else { break };

            if step == Step::LeaveRoom && record.is_own() {
                self.own.add(&record);
            }
            let is_spared = step != Step::Expire
                && record.is_own()
                && self.should_spare(&record, limits, peers);
            if is_in_log {
                peers.on_left_queue(&record, is_spared);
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

        // What has left the queue counts as acknowledged, because nothing waits for it.
        if self.acknowledged_before < self.messages.first {
            self.acknowledged_before = self.messages.first;
            self.acknowledged_bytes = self.evicted_bytes;
        }
    }

    /// Applies the rule. The slot is the first in the queue, the oldest in line or one in the waiting room.
    fn next_step(
        &mut self,
        now: Monotonic,
        limits: &Limits,
        counters: &mut Recorded,
    ) -> Option<(Slot, Step)> {
        self.forget_old_releases(now, limits);
        if let Some(slot) = self.leave_room(now, limits) {
            return Some((slot, Step::LeaveRoom));
        }

        let first = Slot(self.messages.first);
        if let Some(slot) =
            self.expired_passed_over().or((first.0 < self.expired_before).then_some(first))
        {
            return Some((slot, Step::Expire));
        }

        let counter = if self.len() > limits.messages_max.max(1) {
            &mut counters.limit_messages_evicted
        } else if self.bytes() > limits.retained_bytes_max && self.len() > 1 {
            // A single message may exceed the byte limit, or nothing could be sent.
            &mut counters.limit_bytes_evicted
        } else {
            return None;
        };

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

        *counter += 1;
        Some((Slot(slot), Step::Evict))
    }

    /// Whether the queue has only the latest arrival, or fits a quarter.
    fn is_log_short(&self, limits: &Limits) -> bool {
        let queue = Usage::new(self.messages.len(), self.queue_bytes);
        queue.messages <= 1 || !queue.exceeds(Usage::fraction(limits, RECENT_DIVISOR))
    }

    fn pop_log(&mut self) -> Option<Record> {
        let record = self.messages.pop_first()?;
        self.queue_bytes -= record.bytes();
        self.left_queue_bytes += record.bytes() as u64;
        self.evicted_bytes += record.in_flight_bytes();
        self.trim_large_offsets();
        Some(record)
    }
}

/// A node without neighbours.
#[cfg(test)]
impl Peers for () {
    fn may_lack(&self, _: &Record) -> bool {
        false
    }

    fn on_left_queue(&mut self, _: &Record, _: bool) {}
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use proptest::prelude::*;

    use super::*;
    use crate::broadcast::store::{Arrival, SentCopies};
    use crate::ids::{MessageId, NodeId};
    use crate::report::{MessageQuery, Which};
    use crate::time::Wall;

    /// Stores the next message of node 1.
    fn receive(store: &mut Store, limits: &Limits, stamp: u64, bytes: usize) {
        let origin = MessageId::new(1, 1, 1).origin;
        let sequence = store.ledger.entry(origin).map_or(0, |entry| entry.highest) + 1;
        let payload = vec![7; bytes];
        let mut arrival = Arrival::of(MessageId { origin, sequence }, &payload, 1, &[1]);
        arrival.rumor.sent_at = Wall(stamp);
        store.insert(&arrival, SentCopies::default());
        store.evict(Monotonic(0), limits, &mut Recorded::default(), &mut ());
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
        restored.finish_restore(now);
        assert_eq!(restored.ledger.checksum, saved.ledger.checksum);
        for mut store in [saved, restored] {
            assert_eq!(listed(&store, Which::All, Some(8)), [20, 2, 3, 4, 5, 6, 7, 8]);
            assert_eq!((listed(&store, Which::Read, None), store.unread), (vec![20], 7));
            store.end_reading_time(now + Duration::from_secs(2));
            store.expire(now + Duration::from_secs(2), Duration::from_secs(1));
            store.evict(now, &Limits::default(), &mut Recorded::default(), &mut ());
            assert_eq!((store.len(), store.bytes(), store.unread), (0, 0, 0));
            assert_eq!(store.held().iter().count(), 0);
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]

        /// Each run has a first stamp, a length and a size of its messages.
        #[test]
        fn only_old_messages_are_evicted_and_no_recent_arrival(
            messages_max in 1..300_usize,
            retained_bytes_max in 5_000..150_000_usize,
            runs in prop::collection::vec((0..1_000_u64, 1..120_u64, prop_oneof![4 => 1..40_usize, 1 => 1..9_000_usize]), 1..12),
        ) {
            let limits = Limits { messages_max, retained_bytes_max, ..Limits::default() };
            let exceed_quarter = |sizes: Vec<usize>| {
                sizes.len() > 1 && (sizes.len() > messages_max / 4 || sizes.iter().sum::<usize>() > retained_bytes_max / 4)
            };
            let mut store = Store::default();
            // The slot and stamp of each stored message, and the size of each arrival.
            let (mut held, mut sizes) = (Vec::new(), Vec::new());
            for (first, count, bytes) in runs {
                for stamp in first..first + count {
                    held.push((Slot(store.messages.end), stamp));
                    receive(&mut store, &limits, stamp, bytes);
                    sizes.push(store.messages.newest().unwrap().bytes());
                    for (slot, stamp) in held.extract_if(.., |(slot, _)| store.at(*slot).is_none()) {
                        // The latest arrival stays, however large it is.
                        let others = store.newest_first().skip(usize::from(store.messages.len() == 1));
                        let older = others.filter(|record| record.stamp() < stamp);
                        prop_assert!(!exceed_quarter(older.map(Record::bytes).collect()));
                        prop_assert!(exceed_quarter(sizes[slot.0 as usize..].to_vec()));
                    }
                    let total: usize = held.iter().map(|(slot, _)| sizes[slot.0 as usize]).sum();
                    prop_assert_eq!((store.len(), store.bytes()), (held.len(), total));
                    prop_assert!(held.len() <= messages_max && (total <= retained_bytes_max || held.len() == 1));
                }
            }
        }
    }
}
