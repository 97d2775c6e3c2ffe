//! How long ago a stored message was sent.
//!
//! No two clocks are compared. Each node that stores a message, a *holder*, adds the time for which
//! it has held the message to the age that it arrived with. Time in transit is not counted, so the
//! result is a lower bound, unless a holder's wall clock jumped forward before it restored the
//! message from disk.
//!
//! The download of a large message counts too, so one that outlasts the retention age ends in a
//! gap. If a wall clock went back across a restart, the restored messages seem younger. Messages
//! expire in the order of their arrival, so one that was fetched late can stay for up to one more
//! retention age.

use std::borrow::Cow;
use std::time::Duration;

use super::Store;
use crate::broadcast::ledger::{Date, Moment, Slot};
use crate::datagram::annotation::Annotation;
use crate::ids::MessageId;
use crate::ids::set::IdRange;
use crate::time::{Monotonic, Now};

/// The most messages behind an awaited one that are examined to date it. Each read of a waiting
/// subscription repeats that, so this is about the work of one batch.
const DATED_BEHIND_MAX: usize = 512;

impl Store {
    /// Returns the age of a stored message.
    pub(crate) fn age(&self, slot: Slot, now: Monotonic) -> Option<Duration> {
        let record = self.at(slot)?;
        let mut held = now.since(record.arrived);

        // For a message restored from disk, `arrived` is the time of the restore. The time before
        // that comes from the wall clock, because only that clock spans a restart.
        if slot.0 < self.restored_end {
            held += self.restored_at.since(record.received_at);
        }
        Some(record.first_copy().age().saturating_add(held))
    }

    /// Returns the annotation (the metadata sent with a copy) of a stored message, with the age
    /// that the message has at `now`.
    pub(crate) fn annotation_at(&self, slot: Slot, now: Monotonic) -> Cow<'_, [u8]> {
        let stored = self.at(slot).map_or(&[][..], |record| record.first_copy().annotation);
        Annotation::aged(stored, self.age(slot, now).unwrap_or_default())
    }

    /// Returns the date of a stored message.
    pub(crate) fn date_at(&self, slot: Slot) -> Option<Date> {
        let record = self.at(slot)?;
        let age = self.age(slot, record.arrived)?;
        Some(Date::new(record.id.sequence, record.sent_at, record.arrived, age))
    }

    /// Returns the date of a stored message, or else that of its sender's last evicted one.
    pub(crate) fn date_near(&self, id: MessageId) -> Option<Date> {
        if let Some(slot) = self.slot(id) {
            return self.date_at(slot);
        }

        let last_evicted = self.ledger.entry(id.origin)?.date;
        (last_evicted.sequence > 0).then_some(last_evicted)
    }

    /// Returns a sequence number up to which `id`'s sender is known to have sent its messages before
    /// `moment`, or `None` if that would be below `id`.
    pub(crate) fn last_sent_before(&self, moment: Moment, now: Now, id: MessageId) -> Option<u64> {
        let stored = self.held().common_with(IdRange::starting_at(id)).next();
        let next_stored = stored.and_then(|range| self.date_near(range.first_id()));
        let last_evicted = self.ledger.entry(id.origin).map(|entry| entry.date);

        // A sender's messages are sent in order, so any one that is dated before the moment shows
        // that all earlier ones are too.
        [next_stored, last_evicted, self.ledger.date_by_successor(id.origin)]
            .into_iter()
            .flatten()
            .chain(self.dates_behind(id))
            .filter(|date| date.sequence >= id.sequence && date.is_before(moment, now))
            .map(|date| date.sequence)
            .max()
    }

    /// Iterates over the dates of the stored messages behind `id`, if that is awaited. Ages are lower
    /// bounds that depend on the path, so 8.3 may prove 8.1 old although 8.2 seems new.
    fn dates_behind(&self, id: MessageId) -> impl Iterator<Item = Date> {
        let awaited = self.ledger.awaited(id.origin, id.sequence, id.sequence).next();
        let entry = awaited.and_then(|_| self.ledger.entry(id.origin));
        let slots = entry.into_iter().flat_map(move |entry| entry.slots_from(id.sequence));
        slots.take(DATED_BEHIND_MAX).filter_map(|(_, slot)| self.date_at(slot))
    }

    /// Marks the messages that are next in line and older than `age_max` for eviction.
    pub(crate) fn expire(&mut self, now: Monotonic, age_max: Duration) {
        let is_expired = |store: &Self, slot| store.age(slot, now) > Some(age_max);

        // Being spared does not extend a message's life, and being held back only by the time to read it.
        self.release_while(is_expired);
        self.expire_held_back(now, age_max);

        // The queue and the passed-over messages each expire from their oldest end.
        let mut queue = self.messages.first..self.messages.end;
        let first_young = queue.find(|index| !is_expired(self, Slot(*index)));
        self.expired_before = self.expired_before.max(first_young.unwrap_or(self.messages.end));

        let passed_over = self.kept.iter().flat_map(|kept| &kept.passed_over);
        let expired = passed_over.take_while(|(_, index)| is_expired(self, Slot(*index))).count();
        if let Some(kept) = &mut self.kept {
            kept.expired = expired;
        }
    }
}
