//! Keeps the node's knowledge of its history in step with the disk, and decides when that needs upkeep.

use std::time::Duration;

use gossip_protocol::history::HistorySize;
use gossip_protocol::{Monotonic, Node, Now};

use super::SLOW_INTERVAL;
use crate::storage::{Changes, Upkeep};

/// Expiry is checked at least this often, because the wall clock may jump.
const EXPIRY_CHECK_INTERVAL: Duration = Duration::from_secs(60);
/// The free space is measured at least this often, because other programs change it.
pub(super) const MEASURE_INTERVAL: Duration = Duration::from_secs(10);

#[derive(Debug, Default)]
pub(super) struct HistoryUpkeep {
    /// When a write is due, to drop segments.
    pub(super) upkeep_at: Option<Monotonic>,
    /// When to measure the free space, unless a write does so first.
    pub(super) measure_at: Option<Monotonic>,
    /// See [`Changes::blocked_until`].
    blocked_until: Option<u64>,
    has_too_many_senders: bool,
    /// Whether the history has messages of a node that was replaced.
    pub(super) is_outdated: bool,
}

impl HistoryUpkeep {
    pub(super) fn upkeep(&self, now: Now, node: &Node) -> Upkeep {
        let excess_segments =
            if self.is_outdated { usize::MAX } else { self.has_too_many_senders.into() };
        Upkeep { now: now.wall, age_max: node.options().retention_age, excess_segments }
    }

    /// Whether pruning now would let a segment be dropped.
    pub(super) fn awaits_pruning(&self, node: &Node) -> bool {
        self.blocked_until.is_some_and(|index| index <= node.stored().start)
    }

    pub(super) fn on_changes(&mut self, now: Now, node: &mut Node, changes: Changes) {
        self.blocked_until = changes.blocked_until;
        let wait = |at: gossip_protocol::Wall| {
            at.since(now.wall).clamp(SLOW_INTERVAL, EXPIRY_CHECK_INTERVAL)
        };
        self.upkeep_at = changes.expires_at.map(|at| now.monotonic + wait(at));
        if !node.has_history() {
            return;
        }

        self.measure_at = Some(now.monotonic + MEASURE_INTERVAL);
        node.on_history_gained(now, changes.runs, false);
        node.on_history_gained(now, changes.fetched_runs, true);
        changes.dropped.iter().for_each(|segment| node.on_segment_dropped(*segment));
        node.report_history_size(HistorySize {
            bytes: changes.bytes,
            bytes_max: changes.bytes_max,
            configured_bytes_max: changes.configured_bytes_max,
        });
        node.on_write_ended(changes.end);

        self.has_too_many_senders = node.has_too_many_history_senders();
        if self.has_too_many_senders && self.blocked_until.is_none() {
            self.upkeep_at = Some(now.monotonic + SLOW_INTERVAL);
        }
    }
}
