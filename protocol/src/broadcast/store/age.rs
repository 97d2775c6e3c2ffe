//! How long ago a stored message was sent.
//!
//! No two clocks are compared. Each node that stores a message, a *holder*, adds the time for which
//! it has held the message to the age that it arrived with. Time in transit is not counted, so the
//! result is a lower bound, unless a holder's wall clock jumped forward before it restored the
//! message from disk.

use std::borrow::Cow;
use std::time::Duration;

use super::Store;
use crate::broadcast::ledger::{Date, Moment, Slot};
use crate::datagram::annotation::Annotation;
use crate::ids::MessageId;
use crate::ids::set::IdRange;
use crate::time::{Monotonic, Now};

impl Store {
    /// Returns the age of a stored message.
    pub(crate) fn age(&self, slot: Slot, now: Monotonic) -> Option<Duration> {
        let record = self.at(slot)?;
        // For a message restored from disk, `arrived` is the time of the restore. The time before
        // that comes from the wall clock, because only that clock spans a restart.
        let (restored_end, restored_at) = self.restored;
        let before_restart = (slot.0 < restored_end).then(|| restored_at.since(record.received_at));
        let held = now.since(record.arrived) + before_restart.unwrap_or_default();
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
        let evicted = || Some(self.ledger.entry(id.origin)?.date).filter(|date| date.sequence > 0);
        self.slot(id).map_or_else(evicted, |slot| self.date_at(slot))
    }

    /// Returns the last sequence number of `id`'s sender that is known to have been sent before
    /// `moment`, or `None` if that would be below `id`.
    pub(crate) fn last_sent_before(&self, moment: Moment, now: Now, id: MessageId) -> Option<u64> {
        let stored = self.held().common_with(IdRange::starting_at(id)).next();
        // A sender's messages are sent in order, so any one that is dated before the moment shows
        // that all earlier ones are too.
        let dates = [
            stored.and_then(|range| self.date_near(range.first_id())),
            self.ledger.entry(id.origin).map(|entry| entry.date),
        ];
        let old = dates.into_iter().flatten().filter(|date| date.is_before(moment, now));
        old.map(|date| date.sequence).filter(|last| *last >= id.sequence).max()
    }

    /// Marks the messages that are next in line and older than `age_max` for eviction.
    pub(crate) fn expire(&mut self, now: Monotonic, age_max: Duration) {
        self.release_while(|store, slot| store.age(slot, now) > Some(age_max));
        self.unprotect_all();
        let is_kept = |index: &u64| self.age(Slot(*index), now).is_none_or(|age| age <= age_max);
        let passed_over = self.kept.iter().flat_map(|kept| &kept.passed_over);
        let expired = passed_over.take_while(|(_, index)| !is_kept(index)).count();
        let (first, end) = (self.messages.first, self.messages.end);
        self.expired_before = (first..end).find(is_kept).unwrap_or(end).max(self.expired_before);
        if let Some(kept) = &mut self.kept {
            kept.expired = expired;
        }
    }
}
