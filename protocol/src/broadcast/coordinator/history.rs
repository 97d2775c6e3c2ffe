//! The node's *history*: the messages that it fetches while it first catches up.

use std::time::Duration;

use super::Broadcast;
use crate::broadcast::ledger::Slot;
use crate::time::Monotonic;

/// Subscriptions wait for the history at most this long, to yield it in stamp order.
const WAIT_MAX: Duration = Duration::from_secs(5);

#[derive(Debug, Default)]
pub(crate) struct History {
    /// Whether the node has ever had a voucher or been caught up, and so knows the highest stamp.
    pub(crate) knows_stamps: bool,
    /// Whether it last caught up by taking itself for the whole cluster.
    pub(crate) was_alone: bool,
    /// When the node first had a live neighbour.
    pub(super) began: Option<Monotonic>,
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
    /// Returns whether subscriptions have to wait for the history.
    pub(crate) fn holds_subscriptions(&self, now: Monotonic) -> bool {
        self.history.end.is_none()
            && self.history.began.is_some_and(|began| now.since(began) < WAIT_MAX)
            && (self.recovery.repair.is_waiting() || self.missing() > 0)
    }
}
