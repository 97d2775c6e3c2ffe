//! The messages that a node fetches while it first catches up.
//!
//! Subscriptions wait for them, so that they yield a short backlog in stamp order. They wait for at most
//! one gap timeout of the default length, or half the retention age. So that nothing is evicted
//! unread, the wait also ends when the fetched messages fill half the retention (an eighth if the store
//! was not empty). It ends sooner if the store would lack room for one more burst, or for a message of
//! the largest size.
//!
//! A subscription that skips all messages from before the node's start wants none of that backlog, and
//! does not wait.

use std::time::Duration;

use super::Broadcast;
use crate::broadcast::ledger::{Moment, Slot};
use crate::broadcast::store::{Mark, RECENT_DIVISOR};
use crate::config::NodeOptions;
use crate::effects::Effects;
use crate::time::Monotonic;

/// About as many messages as one datagram can bring.
const BURST_MESSAGES: u64 = 512;

#[derive(Debug, Default)]
pub(crate) struct FirstCatchUp {
    /// Whether the node has ever had a voucher or been caught up, and so knows the highest stamp.
    pub(crate) knows_stamps: bool,
    /// Whether it last caught up by taking itself for the whole cluster.
    pub(crate) was_alone: bool,
    /// The end of the store when the node first had a live neighbour or something to fetch.
    start: Option<Mark>,
    /// Until when subscriptions wait for what it fetches.
    awaited_until: Monotonic,
    /// When the node began to run. The backlog was sent before that.
    running_since: Moment,
    /// The store's index when it had first caught up with a neighbour.
    pub(super) end: Option<u64>,
}

impl FirstCatchUp {
    /// Whether the node has yet to catch up with a neighbour for the first time.
    fn is_open(&self) -> bool {
        self.end.is_none()
    }

    /// Returns whether a repaired message is one of these.
    pub(crate) fn contains(&self, slot: Slot) -> bool {
        self.end.is_none_or(|end| slot.0 < end)
    }
}

impl Broadcast {
    /// Call this after each flush until the node has caught up.
    pub(super) fn update_first_catch_up(&mut self, fx: &Effects) {
        // The first messages can precede the first link.
        let has_contact = || self.links.alive().next().is_some() || self.has_messages_to_fetch();
        if self.first_catch_up.start.is_none() && has_contact() {
            let timeout = self.gap_timeout(fx).min(NodeOptions::DEFAULT.gap_timeout);
            let wait = self.retention_age().map_or(timeout, |age| timeout.min(age / 2));
            self.first_catch_up.start = Some(self.store.next());
            self.first_catch_up.awaited_until = fx.now + wait;
            self.first_catch_up.running_since = Moment::before(fx.running_since, Duration::ZERO);
        }

        // This includes a wait that has just begun, because a small store is crowded at once.
        if self.first_catch_up.start.is_some_and(|start| self.is_crowded(fx, start)) {
            self.first_catch_up.awaited_until = Monotonic(0);
        }
    }

    /// Whether new messages may soon evict those from `start` on.
    ///
    /// A store that was empty has a whole retention of room. Any other is only sure to keep its recent
    /// arrivals. Half of either remains as a margin, and at least room for the next datagram, which may
    /// also complete a large message.
    fn is_crowded(&self, fx: &Effects, start: Mark) -> bool {
        let room_divisor = if start.first == 0 { 1 } else { RECENT_DIVISOR };
        let limits = &fx.config.limits;
        let (messages, bytes) = self.store.since(start);
        let fills = |used: u64, burst: u64, limit: usize| {
            used.saturating_add(used.max(burst)) > limit as u64 / room_divisor
        };

        fills(messages, BURST_MESSAGES, limits.messages_max)
            || fills(bytes, limits.message_bytes_max() as u64, limits.retained_bytes_max)
    }

    /// Returns whether a subscription has to wait for these messages, if it skips those that were
    /// sent before `start`.
    pub(crate) fn holds_subscription(&self, now: Monotonic, start: Option<Moment>) -> bool {
        self.first_catch_up.is_open()
            && now < self.first_catch_up.awaited_until
            && start.is_none_or(|start| start < self.first_catch_up.running_since)
            && self.has_messages_to_fetch()
    }

    pub(super) fn has_messages_to_fetch(&self) -> bool {
        self.recovery.repair.is_waiting() || self.missing() > 0
    }
}
