//! The node's *history*: the messages that it fetches while it first catches up.

use std::time::Duration;

use super::Broadcast;
use crate::broadcast::ledger::Slot;
use crate::broadcast::store::{Mark, RECENT_DIVISOR};
use crate::effects::Effects;
use crate::time::Monotonic;

/// Subscriptions wait for the history at most this long, to yield it in stamp order.
const WAIT_MAX: Duration = Duration::from_secs(5);
/// About as many messages as one datagram can bring.
const BURST_MESSAGES: u64 = 512;

#[derive(Debug, Default)]
pub(crate) struct History {
    /// Whether the node has ever had a voucher or been caught up, and so knows the highest stamp.
    pub(crate) knows_stamps: bool,
    /// Whether it last caught up by taking itself for the whole cluster.
    pub(crate) was_alone: bool,
    /// When the node first had a live neighbour or something to fetch, and the end of its store then.
    began: Option<(Monotonic, Mark)>,
    /// Whether new messages may soon evict what subscriptions are waiting to read.
    is_crowded: bool,
    /// The store's index when it had first caught up with a neighbour.
    pub(super) end: Option<u64>,
}

impl History {
    /// Returns whether a repaired message belongs to it.
    pub(crate) fn contains(&self, slot: Slot) -> bool {
        self.end.is_none_or(|end| slot.0 < end)
    }
}

impl Broadcast {
    /// Call this after each flush until the node has caught up.
    pub(super) fn update_history(&mut self, fx: &Effects) {
        if let Some((_, start)) = self.history.began {
            // A store that was empty has a whole retention of room. Any other is only sure to keep
            // its recent arrivals. Half of either remains as a margin, and at least room for the
            // next datagram, which may also complete a large message.
            let room_divisor = if start.first == 0 { 1 } else { RECENT_DIVISOR };
            let limits = &fx.config.limits;
            let (messages, bytes) = self.store.since(start);
            let fills = |used: u64, burst: u64, limit: usize| {
                used.saturating_add(used.max(burst)) > limit as u64 / room_divisor
            };

            self.history.is_crowded = fills(messages, BURST_MESSAGES, limits.messages_max)
                || fills(bytes, limits.text_bytes_max as u64, limits.retained_bytes_max);
        } else if self.links.alive().next().is_some() || self.has_messages_to_fetch() {
            // A joiner fetches from its seed before it has a link.
            self.history.began = Some((fx.now, self.store.next()));
        }
    }

    /// Returns whether subscriptions have to wait for the history.
    pub(crate) fn holds_subscriptions(&self, now: Monotonic) -> bool {
        let wait_max = || self.retention_age().map_or(WAIT_MAX, |age| WAIT_MAX.min(age / 2));
        self.history.end.is_none()
            && !self.history.is_crowded
            && self.history.began.is_some_and(|(began, _)| now.since(began) < wait_max())
            && self.has_messages_to_fetch()
    }

    fn has_messages_to_fetch(&self) -> bool {
        self.recovery.repair.is_waiting() || self.missing() > 0
    }
}
