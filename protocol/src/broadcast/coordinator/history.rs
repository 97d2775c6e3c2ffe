//! The node's *history*: the messages that it fetches while it first catches up.
//!
//! In each catch-up, subscriptions wait for what the node fetches, to yield it in stamp order. A node
//! is a new sender after a restart, so its newer messages could otherwise overtake its older ones.
//!
//! After an outage, subscriptions also wait for the first comparison, except those to retained
//! values. So that nothing is evicted unread, the wait ends when the fetched messages fill half the
//! retention (an eighth if the store was not empty), or after half the retention age. It ends
//! sooner if the store would lack room for one more burst, or for a message of the largest size.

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
    /// When the current catch-up had a live neighbour or something to fetch, and the end of the store then.
    began: Option<(Monotonic, Mark)>,
    /// When the current attempt to catch up began, if there is one.
    attempt: Option<Monotonic>,
    /// Whether a peer has shown, since the wait began, which messages the node lacks.
    pub(super) has_compared: bool,
    /// Whether new messages may soon evict what subscriptions are waiting to read.
    is_crowded: bool,
    /// The store's index when it had first caught up with a neighbour.
    pub(super) end: Option<u64>,
}

impl History {
    /// Ends the wait of subscriptions, until the next catch-up.
    pub(super) fn end_wait(&mut self) {
        self.began = None;
        self.is_crowded = false;
    }

    /// Whether the node has yet to catch up with a neighbour for the first time.
    pub(crate) fn is_open(&self) -> bool {
        self.end.is_none()
    }

    /// Returns whether a repaired message belongs to it.
    pub(crate) fn contains(&self, slot: Slot) -> bool {
        self.end.is_none_or(|end| slot.0 < end)
    }
}

impl Broadcast {
    /// Call this after each flush until the node has caught up.
    pub(super) fn update_history(&mut self, fx: &Effects) {
        // The node may have been cut off for long, so each attempt of a later catch-up waits anew.
        let attempt = self.catch_up.attempt().map(|attempt| attempt.began);
        if std::mem::replace(&mut self.history.attempt, attempt) != attempt
            && !self.history.is_open()
        {
            self.history.end_wait();
        }

        if self.history.began.is_none() && self.has_contact(fx) {
            self.history.began = Some((fx.now, self.store.next()));
            self.history.has_compared = self.history.is_open();
        }

        // This includes a wait that has just begun, because a small store is crowded at once.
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
                || fills(bytes, limits.message_bytes_max() as u64, limits.retained_bytes_max);
        }
    }

    /// Whether the messages of a catch-up may be arriving. The first ones can precede the first link.
    fn has_contact(&self, fx: &Effects) -> bool {
        let is_linked = self.links.alive().next().is_some();
        if self.history.is_open() {
            return is_linked || self.has_messages_to_fetch();
        }

        let newest = self.store.messages.newest();
        let has_received =
            newest.is_some_and(|record| !record.is_own() && record.arrived == fx.now);
        self.history.attempt.is_some() || (has_received && !is_linked)
    }

    /// Returns whether subscriptions have to wait for the history.
    pub(crate) fn holds_subscriptions(&self, now: Monotonic) -> bool {
        let wait_max = || self.retention_age().map_or(WAIT_MAX, |age| WAIT_MAX.min(age / 2));
        !self.history.is_crowded
            && self.history.began.is_some_and(|(began, _)| now.since(began) < wait_max())
            && (self.has_messages_to_fetch() || !self.history.has_compared)
    }

    fn has_messages_to_fetch(&self) -> bool {
        self.recovery.repair.is_waiting() || self.missing() > 0
    }
}
