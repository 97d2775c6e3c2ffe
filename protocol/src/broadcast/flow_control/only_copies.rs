//! The messages that a node has accepted while it was cut off, until a peer has them.
//!
//! The node holds its senders before these fill its retention. That lasts beyond the outage: a new
//! neighbour needs time to fetch them, and the senders would otherwise evict them first.

use std::collections::VecDeque;

use crate::broadcast::store::{AckLevel, Record, Slot, Store, Usage};
use crate::config::Limits;

/// This fraction of the retention stays free, for one send window and for what a neighbour sends
/// before it has fetched them.
const MARGIN_DIVISOR: u64 = 8;

#[derive(Debug, Default)]
pub(crate) struct OnlyCopies {
    /// The node's own messages from the oldest that only it has, with their sizes.
    messages: VecDeque<(Slot, Usage)>,
    usage: Usage,
    /// The end of the store at the last update.
    scanned_to: u64,
    /// The end of the store when the node was last cut off.
    outage_end: u64,
    /// Whether the operator has been told of the hold.
    pub(crate) is_reported: bool,
}

impl OnlyCopies {
    /// Takes in the new messages, and drops those that a peer has answered for. Returns whether the
    /// outage still matters.
    pub(crate) fn update(&mut self, store: &Store, is_cut_off: bool, is_caught_up: bool) -> bool {
        for (slot, record) in store.records_from(self.scanned_to).filter(|(_, it)| it.is_own()) {
            self.messages.push_back((slot, Usage::of(record)));
            self.usage = self.usage + Usage::of(record);
        }
        self.scanned_to = store.messages.end;
        if is_cut_off {
            self.outage_end = store.messages.end;
        }

        // A disk does not record who has a message, and asking about all would take long. By the time
        // that the node has caught up, its neighbours are fetching those that they lack, and ordinary
        // flow control takes over.
        let first_slot = if is_caught_up { store.restored_end } else { 0 };
        let is_only_copy =
            |slot: Slot| slot.0 >= first_slot && store.at(slot).is_some_and(is_unanswered);
        while let Some(&(slot, usage)) = self.messages.front()
            && !is_only_copy(slot)
        {
            self.messages.pop_front();
            self.usage = self.usage - usage;
        }

        is_cut_off || self.messages.front().is_some_and(|(slot, _)| slot.0 < self.outage_end)
    }

    /// Whether one more send window, or one of the largest messages, could evict the oldest.
    pub(crate) fn fill(&self, limits: &Limits) -> bool {
        let largest = Usage::estimate(1, limits.message_bytes_max());
        let mut margin = Usage::fraction(limits, MARGIN_DIVISOR);
        margin.bytes = margin.bytes.max(largest.bytes);

        self.usage.exceeds(Usage::fraction(limits, 1) - margin)
    }
}

/// A message that every peer refuses would hold the senders for ever, so a refusal counts as an answer.
fn is_unanswered(record: &Record) -> bool {
    record.is_unshared() && record.ack_level == AckLevel::None
}
