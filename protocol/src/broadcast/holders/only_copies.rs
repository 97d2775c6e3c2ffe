//! The messages that a node has accepted while it was cut off, until its neighbours have them.
//!
//! The node holds its senders before these fill its retention. That lasts beyond the outage: each new
//! neighbour needs time to fetch them, and the senders would otherwise evict them first.

use std::collections::VecDeque;

use super::receipts::IDS_MAX;
use super::watch::PROBE_INTERVAL_MAX;
use crate::broadcast::links::Links;
use crate::broadcast::store::{AckLevel, Record, Slot, Store, Usage};
use crate::config::Limits;
use crate::effects::Effects;
use crate::time::Monotonic;

/// This fraction of the retention stays free, for one send window and for what a neighbour sends
/// before it has fetched them.
const MARGIN_DIVISOR: u64 = 8;

#[derive(Debug, Default)]
pub(crate) struct OnlyCopies {
    /// The node's own messages from the oldest that a peer still needs, with their sizes.
    messages: VecDeque<(Slot, Usage)>,
    usage: Usage,
    /// The end of the store at the last update.
    scanned_to: u64,
    /// The end of the store when the node was last cut off.
    outage_end: u64,
    /// The slot after the last message that was probed for, and when to repeat that probe.
    probed_to: u64,
    probe_at: Monotonic,
    /// Whether the operator has been told of the hold.
    pub(crate) is_reported: bool,
}

impl OnlyCopies {
    /// Takes in the new messages, and drops those that no peer needs any more. Returns whether the
    /// outage still matters.
    pub(crate) fn update(&mut self, store: &Store, links: &Links, is_cut_off: bool) -> bool {
        for (slot, record) in store.records_from(self.scanned_to).filter(|(_, it)| it.is_own()) {
            self.messages.push_back((slot, Usage::of(record)));
            self.usage = self.usage + Usage::of(record);
        }
        self.scanned_to = store.messages.end;
        if is_cut_off {
            self.outage_end = store.messages.end;
        }

        let is_needed = |record: &Record| {
            if is_cut_off { is_unanswered(record) } else { links.may_lack(record) }
        };
        while let Some(&(slot, usage)) = self.messages.front()
            && !store.at(slot).is_some_and(is_needed)
        {
            self.messages.pop_front();
            self.usage = self.usage - usage;
        }

        is_cut_off || self.messages.front().is_some_and(|(slot, _)| slot.0 < self.outage_end)
    }

    /// Asks the neighbours for the oldest messages, which they may have got from each other or before
    /// this node restarted. The next probe follows as soon as all have those.
    pub(crate) fn probe(&mut self, fx: &mut Effects, store: &Store, links: &Links) {
        let is_answered = self.messages.front().is_some_and(|(slot, _)| slot.0 >= self.probed_to);
        if !is_answered && fx.now < self.probe_at {
            return;
        }

        let slots = self.messages.iter().take(IDS_MAX).map(|(slot, _)| *slot);
        let records = Vec::from_iter(slots.clone().filter_map(|slot| store.at(slot)));
        super::probe_unsettled(fx, links, &records);

        let rtt = fx.sessions.overall_rtt().smoothed().unwrap_or_default();
        self.probed_to = slots.map(|slot| slot.0 + 1).max().unwrap_or(0);
        self.probe_at = fx.now + PROBE_INTERVAL_MAX.max(rtt * 2);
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
