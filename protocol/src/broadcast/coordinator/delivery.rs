//! Applies the options for gaps and expiry, and restores saved messages.
//!
//! A gap timeout of 5 s or more is raised to at least 2.5 times `suspect_after`, unless the
//! partition wait is off. The strategy's pauses are added to it: none for `flood` and `push`, and
//! 20 rounds for `mongering` and `push-pull`. If the timeout changes during a wait, as with the
//! first RTT sample, the new one applies.

use std::time::Duration;

use super::Broadcast;
use crate::broadcast::store::{Mark, RestoreError};
use crate::config::NodeOptions;
use crate::effects::Effects;
use crate::report::history::FollowerLag;
use crate::time::Wall;
use crate::time::timers::Due;

const GAP_TIMEOUT_MIN: Duration = Duration::from_millis(10);
/// Finding and fetching a message takes four round trips. Four more allow for retries.
const GAP_ROUND_TRIPS: u32 = 8;
/// The most neighbours whose RTT the gap timeout considers, which keeps it cheap at a hub.
pub(super) const GAP_NEIGHBOURS_MAX: usize = 32;
/// How often messages are checked for their age.
const EXPIRY_INTERVAL: Duration = Duration::from_millis(500);

/// Allocated on first use, to keep simulated nodes small.
#[derive(Debug, Default)]
pub(crate) struct Delivery {
    options: NodeOptions,
    pub(super) expiry: Due,
    /// The last disk status that the driver reported; `None` if it keeps nothing on disk.
    pub(crate) storage: Option<Result<(), String>>,
    /// The messages that the driver has yet to save, if senders wait for that.
    pub(super) unsaved: Option<Mark>,
    pub(crate) followers: FollowerLag,
}

impl Broadcast {
    pub(crate) fn set_delivery(&mut self, fx: &mut Effects, options: &NodeOptions) {
        let delivery = self.delivery.get_or_insert_default();
        delivery.options = options.clone();
        delivery.expiry.at(fx.now);
    }

    /// Returns how long a missing message is awaited before it is reported as a gap.
    pub(crate) fn gap_timeout(&self, fx: &Effects) -> Duration {
        let timeout = self.configured_gap_timeout(fx).max(self.gap_timeout_min(fx));
        timeout.saturating_add(self.strategy_delay(fx))
    }

    pub(super) fn delivery_options(&self) -> &NodeOptions {
        self.delivery.as_ref().map_or(&NodeOptions::DEFAULT, |delivery| &delivery.options)
    }

    /// A gap must not come before the node has noticed a partition, unless the options ask for quick gaps.
    fn configured_gap_timeout(&self, fx: &Effects) -> Duration {
        let NodeOptions { gap_timeout, partition_wait, .. } = *self.delivery_options();
        if gap_timeout < NodeOptions::DEFAULT.gap_timeout || partition_wait == Some(Duration::ZERO)
        {
            return gap_timeout;
        }
        gap_timeout.max(fx.config.timing.detection_time())
    }

    /// Returns the shortest timeout that the RTTs allow.
    pub(super) fn gap_timeout_min(&self, fx: &Effects) -> Duration {
        // Use the highest RTT of any neighbour. The overall RTT alone is too low for a far
        // neighbour, because samples of a near one pull the average down.
        let rtts = self.links.alive().take(GAP_NEIGHBOURS_MAX).map(|it| fx.sessions.rtt(it.node));
        let rtts = rtts.chain([fx.sessions.overall_rtt()]).filter_map(|rtt| rtt.smoothed());
        let rtt = rtts.max().unwrap_or_default();
        GAP_TIMEOUT_MIN.max(rtt * GAP_ROUND_TRIPS)
    }

    /// Counts the misses among the gaps since the last call, and has those that were given up saved.
    pub(crate) fn count_misses(&mut self, fx: &Effects) {
        let Self { store, misses, .. } = self;
        while let Some(ids) = store.ledger.gaps.as_mut().and_then(|gaps| gaps.unjudged.pop()) {
            misses.get_or_insert_default().on_gap(store, fx.now(), fx.running_time(), ids);
            // A refused message is not saved early: a restart with higher limits should fetch it.
            store.revision += u64::from(!store.known().contains(ids.first_id()));
        }
    }

    pub(crate) fn retention_age(&self) -> Option<Duration> {
        self.delivery_options().retention_age
    }

    pub(super) fn tick_expiry(&mut self, fx: &mut Effects) {
        let Self { delivery: Some(delivery), store, .. } = self else { return };
        if delivery.expiry.take_if_due(fx.now)
            && let Some(age) = delivery.options.retention_age
        {
            delivery.expiry.at(fx.now + EXPIRY_INTERVAL);
            store.expire(fx.now, age);
            self.evict(fx);
        }
    }

    /// Evicts the messages whose wait ended a gap timeout ago. That needs no timer of its own.
    pub(super) fn tick_waiting_room(&mut self, fx: &mut Effects) {
        if self.store.has_waited() {
            self.store.end_reading_time(fx.now - self.gap_timeout(fx));
            self.evict(fx);
        }
    }

    /// See [`Node::restore`](crate::Node::restore).
    pub(crate) fn restore<M: AsRef<[u8]>>(
        &mut self,
        fx: &mut Effects,
        evicted: Option<&[u8]>,
        first: u64,
        messages: impl IntoIterator<Item = (M, bool)>,
    ) -> Result<(), RestoreError> {
        let lowest_next_stamp = self.store.restore_evicted(fx.now, evicted, first)?;
        // Subtract one, because `observe` makes later stamps strictly higher.
        self.stamps.observe(fx.now, lowest_next_stamp.saturating_sub(1));

        for (bytes, is_read) in messages {
            let stamp =
                self.store.restore_message(fx.config.node, fx.now, bytes.as_ref(), is_read)?;
            self.stamps.observe(fx.now, stamp);
        }
        self.store.restored_end = self.store.messages.end;
        self.store.restored_at = fx.wall;

        // If all messages have expired, the last stamp still says when the node was there.
        let oldest = self.store.records_from(0).next().map(|(_, record)| record.received_at);
        if let Some(since) = oldest.or(evicted.map(|_| Wall(lowest_next_stamp))) {
            self.misses.get_or_insert_default().disk_age = fx.wall.since(since);
        }

        // Nothing is evicted yet: until the kept messages are loaded, the others seem to wait for them.
        self.store.finish_restore(fx.now);
        self.recovery.on_restored(&self.store);
        Ok(())
    }

    /// See [`Node::restore_retained`](crate::Node::restore_retained).
    pub(crate) fn restore_values<M: AsRef<[u8]>>(
        &mut self,
        fx: &mut Effects,
        values: impl IntoIterator<Item = (u64, M)>,
    ) -> Result<(), RestoreError> {
        for (index, bytes) in values {
            let stamp = self.store.restore_value(fx.config.node, fx.now, index, bytes.as_ref())?;
            self.stamps.observe(fx.now, stamp.time);
        }
        // Values may have been appended to the arrival queue, so move the end of its restored part.
        self.store.restored_end = self.store.messages.end;
        self.store.finish_restore(fx.now);
        self.store.refill_room(fx.now, &fx.config.limits, &mut fx.counters);
        self.recovery.on_restored(&self.store);
        self.evict(fx);
        Ok(())
    }
}
