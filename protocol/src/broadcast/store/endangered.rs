//! Which [held-back](super::waits) messages the store may soon evict unread.
//!
//! Protection saves only a sixteenth of the retention, and expiry spares nothing. So a sender's
//! held-back messages are *endangered* in either of two cases:
//!
//! - They take more than their part of that sixteenth, and one is near eviction.
//! - The first is about to expire.
//!
//! Both leave subscriptions time to read the messages, if the wait for the missing one ends now.
//!
//! A message is *near eviction* if an eighth of the retention has arrived since, and the store
//! would be seven eighths full without its older messages. It is *about to expire* if at most a
//! quarter of its retention age is left, and at most 5 s. If several senders wait, each has an
//! equal part of the sixteenth.
//!
//! To know in time whether anybody can supply the missing message, the node begins to ask when half
//! of that part, or of the age, is used.

use std::time::Duration;

use super::{RECENT_DIVISOR, Slot, Store, Usage};
use crate::config::Limits;
use crate::ids::MessageId;
use crate::time::Monotonic;

impl Store {
    /// If the held-back messages exceed `share`, returns the first of each sender that uses too much of it.
    pub(crate) fn held_back_above(&self, share: Usage) -> Vec<MessageId> {
        let mut total = Usage::default();
        let mut senders = Vec::new();
        for first in self.ledger.first_held_back() {
            let records = self.slots_from(first).filter_map(|slot| self.at(slot));
            let usage = sum_beyond(records.map(Usage::of), share);
            total = total + usage;
            senders.push((first, usage));
        }
        if !total.exceeds(share) {
            return Vec::new();
        }

        // A full share evicts from its busiest sender, which uses more than an equal part.
        let part = share / senders.len() as u64;
        senders.retain(|(_, usage)| usage.exceeds(part));
        senders.into_iter().map(|(first, _)| first).collect()
    }

    /// Returns whether any of these messages, or a later one of their senders, is near eviction.
    pub(crate) fn is_any_near_eviction(&self, limits: &Limits, firsts: &[MessageId]) -> bool {
        // Eviction goes by arrival and by stamp, so the first message by either decides.
        let earliest =
            firsts.iter().flat_map(|first| self.slots_from(*first)).min_by_key(|slot| slot.0);
        let fronts = firsts.iter().filter_map(|first| self.slots_from(*first).next());
        let oldest = fronts.min_by_key(|slot| self.at(*slot).map(|record| record.stamp()));

        earliest.into_iter().chain(oldest).any(|slot| self.is_near_eviction(limits, slot))
    }

    /// Returns each sender's first held-back message, if it is older than `age`.
    pub(crate) fn held_back_beyond(&self, now: Monotonic, age: Duration) -> Vec<MessageId> {
        let is_old = |id: &MessageId| {
            self.slots_from(*id).next().and_then(|slot| self.age(slot, now)) > Some(age)
        };
        self.ledger.first_held_back().filter(is_old).collect()
    }

    /// Iterates over a sender's messages from `first` on, except those that have outlasted eviction.
    fn slots_from(&self, first: MessageId) -> impl Iterator<Item = Slot> {
        let entry = self.ledger.entry(first.origin).into_iter();
        entry.flat_map(move |entry| entry.slots_from(first.sequence)).map(|(_, slot)| slot)
    }

    /// A message is safe while it is among the latest arrivals, or an eighth of the retention is
    /// free or would be [evicted](super::eviction) before it.
    fn is_near_eviction(&self, limits: &Limits, slot: Slot) -> bool {
        let Some(stamp) = self.at(slot).map(|record| record.stamp()) else { return false };
        let eighth = Usage::fraction(limits, RECENT_DIVISOR) / 2;

        let since = self.retention_from(slot.0).map(|(_, record)| Usage::of(record));
        if !sum_beyond(since, eighth).exceeds(eighth) {
            return false;
        }

        let safe_max = Usage::fraction(limits, 1) - eighth;
        let mut remaining = Usage::new(self.len(), self.bytes());
        for (_, earlier) in self.retention_from(0).take_while(|(other, _)| other.0 < slot.0) {
            if !remaining.exceeds(safe_max) {
                break;
            }
            if earlier.stamp() <= stamp {
                remaining = remaining - Usage::of(earlier);
            }
        }
        remaining.exceeds(safe_max)
    }
}

/// Adds up `usages`, but stops once the sum exceeds `limit`.
fn sum_beyond(usages: impl Iterator<Item = Usage>, limit: Usage) -> Usage {
    let mut sum = Usage::default();
    for usage in usages {
        sum = sum + usage;
        if sum.exceeds(limit) {
            break;
        }
    }
    sum
}
