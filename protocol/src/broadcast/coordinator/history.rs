//! Tracks the catch-up after a node starts, so that subscriptions can yield it in stamp order.
//!
//! In the *catch-up*, anti-entropy compares ids with peers, and the node fetches the messages that
//! it has missed. They arrive in any order. A *stamp* is the logical send time that orders messages
//! in the same way on all nodes.

use std::time::Duration;

use crate::broadcast::store::Slot;
use crate::time::Monotonic;

/// For this long after the first comparison with a peer, the messages that anti-entropy finds count
/// as history, and subscriptions wait until they have arrived.
const STARTUP: Duration = Duration::from_secs(5);

/// The messages that were sent before this node started, or while it was down.
#[derive(Debug, Default)]
pub(crate) struct History {
    /// The end of [`STARTUP`]; `None` before the first comparison.
    startup_until: Option<Monotonic>,
    /// Whether messages of the catch-up are still missing.
    pub(super) is_fetching: bool,
    /// The store's index after the last message of the catch-up.
    end: u64,
}

impl History {
    /// Handles a frame of anti-entropy. Returns whether the node is still starting up.
    pub(super) fn on_comparison(&mut self, now: Monotonic) -> bool {
        now < *self.startup_until.get_or_insert(now + STARTUP)
    }

    /// Ends the catch-up. `end` is the store's index for the next message.
    pub(super) fn on_fetched(&mut self, end: u64) {
        (self.is_fetching, self.end) = (false, end);
    }

    /// Returns whether subscriptions have to wait.
    pub(crate) fn holds_subscriptions(&self, now: Monotonic) -> bool {
        self.is_fetching && self.startup_until.is_some_and(|until| now < until)
    }

    /// Returns whether a repaired message at `slot` belongs to the catch-up.
    pub(crate) fn includes(&self, slot: Slot) -> bool {
        self.is_fetching || slot.0 < self.end
    }
}
