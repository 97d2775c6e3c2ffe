//! Applies [`NodeOptions`] to a node.

use std::time::Duration;

use super::Node;
use crate::config::{BATCH_MAX, DeliveryOptions, NodeOptions, SlowPeers};
use crate::time::Now;

impl Node {
    /// Returns the node's options.
    #[must_use]
    pub fn options(&self) -> &NodeOptions {
        self.options.as_deref().unwrap_or(&NodeOptions::DEFAULT)
    }

    /// Replaces the node's options. Flush and recheck the deadline afterwards.
    pub fn set_options(&mut self, mut options: NodeOptions) {
        options.batch = options.batch.min(BATCH_MAX);
        if options.batch != self.options().batch {
            self.fx.batches.get_or_insert_default().time = options.batch;
            self.broadcast.links.batch_us = options.batch.as_micros() as u32;
        }

        if options.delivery() != self.options().delivery() {
            self.broadcast.set_delivery(&mut self.fx, options.delivery());
        }

        options.partition_wait =
            options.partition_wait.map(|time| time.min(NodeOptions::PARTITION_WAIT_MAX));
        if options.partition_wait != self.options().partition_wait {
            self.broadcast.delivery.get_or_insert_default().partition_wait = options.partition_wait;
        }

        self.broadcast.flow.slow_peers = options.slow_peers;
        options.discovery_time = options.discovery_time.min(NodeOptions::DISCOVERY_TIME_MAX);
        self.fx.discovery_time = options.discovery_time;
        options.commit_interval = options.commit_interval.min(NodeOptions::COMMIT_INTERVAL_MAX);
        self.fx.counters.commit_interval_us = options.commit_interval.as_micros() as u64;
        self.fx.is_relaying = options.relaying;
        // `None` leaves the table on or off, as it is.
        options.member_table.inspect(|is_on| self.keep_member_table(*is_on));

        // Default options are not stored, to keep simulated nodes small.
        self.options = (options != NodeOptions::DEFAULT).then(|| Box::new(options));
    }

    /// Sets [`NodeOptions::batch`]. [`Node::leave`] sets it to zero.
    pub fn set_batch(&mut self, time: Duration) {
        self.set_options(NodeOptions { batch: time, ..self.options().clone() });
    }

    /// Returns [`NodeOptions::batch`].
    #[must_use]
    pub fn batch(&self) -> Duration {
        self.options().batch
    }

    /// Sets [`NodeOptions::relaying`].
    pub fn set_relaying(&mut self, is_relaying: bool) {
        self.set_options(NodeOptions { relaying: is_relaying, ..self.options().clone() });
    }

    /// Returns [`NodeOptions::relaying`].
    #[must_use]
    pub fn is_relaying(&self) -> bool {
        self.options().relaying
    }

    /// Sets [`NodeOptions::slow_peers`].
    pub fn set_slow_peers(&mut self, slow_peers: SlowPeers) {
        self.set_options(NodeOptions { slow_peers, ..self.options().clone() });
    }

    /// Sets [`NodeOptions::gap_timeout`] and [`NodeOptions::retention_age`].
    pub fn set_delivery(&mut self, now: Now, options: DeliveryOptions) {
        self.fx.set_time(now);
        let DeliveryOptions { gap_timeout, retention_age } = options;
        self.set_options(NodeOptions { gap_timeout, retention_age, ..self.options().clone() });
    }
}
