//! Applies [`NodeOptions`] to a node.

use super::Node;
use crate::config::{BATCH_MAX, NodeOptions};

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

        options.partition_wait =
            options.partition_wait.map(|time| time.min(NodeOptions::PARTITION_WAIT_MAX));
        if options.delivery() != self.options().delivery() {
            self.broadcast.set_delivery(&mut self.fx, &options);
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
}
