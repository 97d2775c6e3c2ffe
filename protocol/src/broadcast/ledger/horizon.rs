//! The horizon: a fixed-size summary of the senders that a node has forgotten. A message *behind*
//! the horizon may have been delivered before, so it is refused.
//!
//! The horizon is the highest stamp of those senders and the ranges of their incarnations. Say B
//! has forgotten A, and its horizon is at 10:00. B refuses A's message of 09:59, unless that is a
//! new retained value. It delivers one of 10:01, possibly after a gap for A's earlier ids.

use crate::ids::numbers::Numbers;
use crate::ids::{Incarnation, Origin};

/// The most ranges of incarnations. Incarnations come from the wall clock. With a single range, one
/// start with a clock that was ahead would cover every sender that starts until that future time.
const RANGES_MAX: usize = 16;

/// Bounds on the messages of all forgotten senders.
///
/// A message must be within both bounds to be refused. The stamp alone would refuse new messages
/// from a host whose clock is behind. The incarnations alone would refuse those from a node that
/// has been running for a long time.
#[derive(Clone, Debug, Default)]
pub(crate) struct Horizon {
    /// The highest stamp.
    pub(crate) stamp: u64,
    pub(crate) incarnations: Numbers,
}

impl Horizon {
    /// Extends the horizon over the incarnations from `low` to `high`, and up to `stamp`.
    pub(crate) fn cover(&mut self, low: Incarnation, high: Incarnation, stamp: u64) {
        self.stamp = self.stamp.max(stamp);
        self.incarnations.insert_range(low, high);
        let ranges = self.incarnations.ranges();
        if ranges.len() > RANGES_MAX {
            // Join the two ranges that are closest together.
            let between = ranges.array_windows().map(|[before, after]| (before.1, after.0));
            let (low, high) = between.min_by_key(|(low, high)| high - low).unwrap_or((low, high));
            self.incarnations.insert_range(low, high);
        }
    }

    /// Returns the highest stamp of a forgotten message, if this sender may have been forgotten.
    pub(super) fn stamp_for(&self, origin: Origin) -> Option<u64> {
        self.incarnations.contains(origin.incarnation).then_some(self.stamp)
    }
}
