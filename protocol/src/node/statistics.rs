//! Collects a node's counters and gauges.

use super::Node;
use crate::report::statistics::{Reports, Statistics};

impl Node {
    /// Returns that one statistic, without the cost of collecting all. Not a stable API.
    #[doc(hidden)]
    #[must_use]
    pub fn copies_announced(&self) -> u64 {
        self.fx.counters.copies_announced
    }

    /// Likewise. Not a stable API.
    #[doc(hidden)]
    #[must_use]
    pub fn repair_payloads_sent(&self) -> u64 {
        self.fx.counters.repair_payloads_sent
    }

    /// Returns all of the node's counters and gauges.
    #[must_use]
    pub fn statistics(&self) -> Statistics {
        Reports {
            status: Some(&self.status()),
            transport: Some(&self.transport_status()),
            traffic: Some(&self.traffic()),
            delivery: Some(&self.delivery_status()),
            history: Some(&self.broadcast.history_status(&self.fx)),
            security: Some(&self.security_status()),
            recorded: Some(&self.fx.counters),
        }
        .statistics()
    }
}
