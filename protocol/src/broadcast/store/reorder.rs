//! The *reorder buffer*: evicted messages that subscriptions have had no chance to read.
//!
//! The log evicts in arrival order, but subscriptions read each sender in sequence. A message that
//! overtakes a backlog would therefore be evicted by it before its turn. Only subscriptions see the
//! buffer: for peers, the disk and all reports, its messages are evicted.

use std::collections::BTreeMap;
use std::time::Duration;

use super::{Record, Slot, Store};
use crate::broadcast::ledger::Date;
use crate::ids::MessageId;
use crate::time::Monotonic;

/// A message that does not fit is dropped.
const BYTES_MAX: usize = 16 << 20;
/// The messages that a wait has held back stay for one to two of these after it.
const SWEEP_INTERVAL: Duration = Duration::from_secs(5);

#[derive(Debug, Default)]
pub(super) struct Reorder {
    /// Allocated with the first message.
    buffer: Option<Box<Buffer>>,
    /// Whether subscriptions had to wait for the history, at their last chance to read.
    were_waiting: bool,
    /// The number of gaps by then.
    gap_count: u64,
}

#[derive(Debug, Default)]
struct Buffer {
    messages: BTreeMap<MessageId, Box<Buffered>>,
    bytes: usize,
    sweep_at: Monotonic,
}

#[derive(Debug)]
pub(crate) struct Buffered {
    pub(crate) slot: Slot,
    pub(crate) date: Date,
    pub(crate) record: Record,
    /// Whether it was readable at the last sweep.
    was_readable: bool,
    /// Whether it was blocked at its eviction. Only a sweep removes it then.
    was_blocked: bool,
}

impl Buffered {
    /// Includes an estimate for the index.
    fn bytes(&self) -> usize {
        self.record.bytes() + 128
    }
}

impl Buffer {
    fn remove(&mut self, id: MessageId) {
        self.bytes -= self.messages.remove(&id).map_or(0, |message| message.bytes());
    }
}

impl Store {
    /// Returns the first buffered message of `id`'s sender from `id` on.
    pub(crate) fn buffered_from(&self, id: MessageId) -> Option<&Buffered> {
        let (first, message) = self.reorder.buffer.as_ref()?.messages.range(id..).next()?;
        (first.origin == id.origin).then_some(message)
    }

    /// Disposes of the message that has just left the log.
    pub(super) fn on_left_log(&mut self, slot: Slot, date: Date, record: Record) {
        let id = record.id;
        if slot.0 >= self.expired_before
            && !self.buffer_if_early(slot, date, record)
            && let Some(buffer) = &mut self.reorder.buffer
        {
            // Those that overtook it have been readable for a whole retention.
            for sequence in (id.sequence..=u64::MAX).skip(1) {
                let id = MessageId { sequence, ..id };
                if buffer.messages.get(&id).is_none_or(|it| it.was_blocked) {
                    break;
                }
                buffer.remove(id);
            }
        }
    }

    /// Returns whether a message was evicted before its turn, and buffers it then if it fits.
    pub(super) fn buffer_if_early(&mut self, slot: Slot, date: Date, record: Record) -> bool {
        let id = record.id;
        let is_blocked = self.is_blocked(slot, id);
        let buffer = self.reorder.buffer.as_ref();
        let earlier = buffer.and_then(|buffer| buffer.messages.range(..id).next_back());
        let earlier = earlier.filter(|(it, _)| it.origin == id.origin).map(|(_, it)| it);
        if !is_blocked && earlier.is_none() && !self.has_overtaken(id) {
            return false;
        }
        // A message leaves with those before it, so that the buffer empties under a stream.
        let was_readable = !is_blocked && earlier.is_none_or(|it| it.was_readable);
        let message = Buffered { slot, date, record, was_readable, was_blocked: is_blocked };
        let buffer = self.reorder.buffer.get_or_insert_default();
        // A retained value can be stored and evicted twice.
        buffer.remove(id);
        if buffer.bytes + message.bytes() <= BYTES_MAX {
            buffer.bytes += message.bytes();
            buffer.messages.insert(id, Box::new(message));
        }
        true
    }

    /// Whether subscriptions have had to wait before this message.
    fn is_blocked(&self, slot: Slot, id: MessageId) -> bool {
        (self.reorder.were_waiting && slot.0 >= self.restored.0)
            || self.ledger.awaits_up_to(id)
            || self.ledger.has_gap_before(id, self.reorder.gap_count)
    }

    /// Whether an earlier message of the sender is still in the log.
    fn has_overtaken(&self, id: MessageId) -> bool {
        let before = self.ledger.entry(id.origin).and_then(|entry| entry.slot_before(id.sequence));
        // The ledger learns of a run of evictions only at its end.
        before.is_some_and(|slot| slot.0 >= self.messages.first)
    }

    /// Call this before subscriptions get to read, with whether they have to wait for the history.
    pub(crate) fn update_reorder(&mut self, now: Monotonic, are_waiting: bool) {
        self.reorder.were_waiting |= are_waiting;
        if let Some(mut buffer) = self.reorder.buffer.take_if(|it| it.sweep_at <= now) {
            let mut staying_sender = None;
            buffer.messages.retain(|id, message| {
                let is_readable = !self.is_blocked(message.slot, *id);
                let was_readable = std::mem::replace(&mut message.was_readable, is_readable);
                if !(is_readable && was_readable) || self.has_overtaken(*id) {
                    staying_sender = Some(id.origin);
                }
                staying_sender == Some(id.origin)
            });
            buffer.bytes = buffer.messages.values().map(|message| message.bytes()).sum();
            buffer.sweep_at = now + SWEEP_INTERVAL;
            self.reorder.buffer = (!buffer.messages.is_empty()).then_some(buffer);
        }
        (self.reorder.were_waiting, self.reorder.gap_count) =
            (are_waiting, self.ledger.gap_count());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::broadcast::store::{Arrival, SentCopies};
    use crate::config::Limits;

    /// Stores messages of one sender, with a retention of four.
    fn receive(store: &mut Store, sequences: impl IntoIterator<Item = u64>, bytes: usize) {
        let limits = Limits { messages_max: 4, ..Limits::default() };
        for sequence in sequences {
            let (id, payload) = (MessageId::new(1, 1, sequence), vec![7; bytes]);
            store.insert(&Arrival::of(id, &payload, 1, &[1]), SentCopies::default());
            store.evict(&limits, &mut Default::default(), |_, _| ());
        }
    }

    fn buffered(store: &Store) -> Vec<u64> {
        let ids = store.reorder.buffer.iter().flat_map(|buffer| buffer.messages.keys());
        ids.map(|id| id.sequence).collect()
    }

    #[test]
    fn overtaking_messages_last_as_long_as_their_predecessor() {
        let mut store = Store::default();
        receive(&mut store, [5, 6, 1, 2, 3, 4, 7, 8, 9], 10);
        (0..3).for_each(|sweep| store.update_reorder(Monotonic(0) + SWEEP_INTERVAL * sweep, false));
        assert_eq!(buffered(&store), [5, 6]);
        receive(&mut store, 10..20, 10);
        store.update_reorder(Monotonic(0) + SWEEP_INTERVAL * 3, false);
        assert_eq!(buffered(&store), [0; 0]);
    }

    #[test]
    fn brief_reordering_needs_no_sweep() {
        let mut store = Store::default();
        receive(&mut store, [2, 1, 3, 4, 5], 10);
        assert_eq!(buffered(&store), [2]);
        receive(&mut store, 6..20, 10);
        assert_eq!(buffered(&store), [0; 0]);
    }

    #[test]
    fn messages_behind_a_gap_outlast_their_predecessor() {
        let mut store = Store::default();
        receive(&mut store, [3, 4, 2, 5, 6, 7], 10);
        store.ledger.give_up(MessageId::new(1, 1, 1).origin, 1);
        store.update_reorder(Monotonic(0), false);
        receive(&mut store, [8], 10);
        assert_eq!(buffered(&store), [3, 4]);
    }

    #[test]
    fn buffer_empties_under_a_stream_once_the_wait_is_over() {
        let mut store = Store::default();
        let counts = [0, 1, 2, 3].map(|sweep| {
            store.update_reorder(Monotonic(0) + SWEEP_INTERVAL * sweep, sweep == 0);
            receive(&mut store, (u64::from(sweep) * 10 + 1..).take(10), 10);
            buffered(&store).len()
        });
        assert_eq!(counts, [6, 16, 26, 0]);
    }

    #[test]
    fn buffer_is_bounded() {
        let mut store = Store::default();
        receive(&mut store, 2..1_000, 50_000);
        let bytes = buffered(&store).len() * 50_000;
        assert!((BYTES_MAX * 9 / 10..=BYTES_MAX).contains(&bytes), "{bytes}");
    }
}
