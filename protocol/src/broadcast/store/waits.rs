//! Which messages are *held back*: subscriptions cannot read them, or have only just become able
//! to, because an earlier message of their sender was missing.
//!
//! The store samples the awaited ids after each sixteenth of a retention that arrives, and uses the
//! last two samples. A message stays in the log for longer than that, so a sample finds it in time.
//! When its wait ends, subscriptions have one to two sixteenths of arrivals to read it.

use std::collections::BTreeMap;

use super::{Slot, Store};
use crate::config::Limits;
use crate::ids::Origin;

/// That sixteenth, which is also the share of the retention for held-back messages.
pub(super) const HELD_BACK_DIVISOR: u64 = 16;

#[derive(Debug, Default)]
pub(super) struct Waits {
    /// The first awaited sequence number of each sender.
    samples: [BTreeMap<Origin, u64>; 2],
    /// The number and bytes of all arrivals up to the last sample.
    sampled_at: (u64, u64),
}

/// Whether these messages exceed that share.
pub(super) fn exceed_share(limits: &Limits, messages: u64, bytes: u64) -> bool {
    messages > limits.messages_max as u64 / HELD_BACK_DIVISOR
        || bytes > limits.retained_bytes_max as u64 / HELD_BACK_DIVISOR
}

impl Store {
    /// Takes a sample, if one is due.
    pub(super) fn sample_waits(&mut self, limits: &Limits) {
        let (messages, bytes) = self.waits.as_ref().map_or((0, 0), |waits| waits.sampled_at);
        let arrived = (self.messages.end, self.left_log_bytes + self.log_bytes as u64);
        if exceed_share(limits, arrived.0 - messages, arrived.1.saturating_sub(bytes)) {
            let waits = self.waits.get_or_insert_default();
            waits.samples.swap(0, 1);
            waits.samples[0] = self.ledger.first_awaited().collect();
            waits.sampled_at = arrived;
            self.unprotect();
        }
    }

    /// Whether a message is held back, and small enough for the share.
    pub(super) fn should_protect(&self, limits: &Limits, slot: Slot) -> bool {
        self.waits.as_ref().zip(self.at(slot)).is_some_and(|(waits, record)| {
            let mut awaited = waits.samples.iter().filter_map(|it| it.get(&record.id.origin));
            awaited.any(|first| *first < record.id.sequence)
                && !exceed_share(limits, 1, record.bytes() as u64)
        })
    }
}
