//! The size of a history, and whether it has room for older messages.

/// A history has room while this fraction of its limit is free. One that drops segments has less than that.
const FREE_DIVISOR: u64 = 5;
/// Histories that differ by less than this fraction, which is two segments, count as equally long.
const CHANGE_DIVISOR: u64 = 8;

/// The size of a history, and its limits. Not a stable API.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct HistorySize {
    /// The size of the segments.
    pub bytes: u64,
    /// The size up to which they may grow at present.
    pub bytes_max: u64,
    /// What that limit would be on a larger disk.
    pub configured_bytes_max: u64,
}

impl HistorySize {
    pub(crate) fn has_room(self) -> bool {
        self.bytes < Self::short_of(self.bytes_max)
    }

    /// Returns how much of a limit can be used by a history that has room.
    pub(crate) fn short_of(limit: u64) -> u64 {
        limit - limit / FREE_DIVISOR
    }

    /// Whether the disk, and not the option, sets the limit.
    pub(crate) fn is_disk_short(self) -> bool {
        self.bytes_max < self.configured_bytes_max
    }

    /// Returns the part of an amount from which a difference matters.
    pub(crate) fn notable_part(amount: u64) -> u64 {
        amount / CHANGE_DIVISOR
    }

    /// Whether the history has room for messages that did not fit within an `earlier` limit.
    pub(super) fn has_outgrown(self, earlier: u64, was_full: bool) -> bool {
        let margin = if was_full { 0 } else { Self::notable_part(earlier) };
        self.has_room() && self.bytes_max > earlier.saturating_add(margin)
    }
}
