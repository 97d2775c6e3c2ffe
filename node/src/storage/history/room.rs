//! Decides how large the history may be, so that it never fills a disk.
//!
//! The *floor* is the space that it leaves free. That is at most half of the space that other files leave, so
//! a history also gets room on a disk that is nearly full. Below the floor it keeps the size that it has had,
//! and so another program that fills the disk for a while does not erase the history.

use crate::storage::volume::Space;

/// The floor is this share of the file system, up to [`FLOOR_BYTES_MAX`].
const FLOOR_PERCENT: u64 = 15;
const FLOOR_BYTES_MAX: u64 = 4 << 30;

/// A segment is this fraction of the history, within the two limits.
const SEGMENTS: u64 = 16;
const SEGMENT_BYTES_MIN: u64 = 64 << 10;
const SEGMENT_BYTES_MAX: u64 = 32 << 20;

#[derive(Debug, Default)]
pub(super) struct Room {
    configured: u64,
    /// The result of the last [`Room::measure`].
    limit: u64,
    /// The size that the history has earned: its largest, unless it has shrunk for another reason than that.
    peak: u64,
    /// What was dropped because the disk was full, and has not been written again.
    debt: u64,
    has_warned: bool,
}

impl Room {
    pub(super) fn configure(&mut self, bytes_max: u64) {
        self.configured = bytes_max;
        self.limit = bytes_max;
    }

    pub(super) fn configured(&self) -> u64 {
        self.configured
    }

    pub(super) fn limit(&self) -> u64 {
        self.limit
    }

    /// Updates the limit for a history of `bytes`.
    pub(super) fn measure(&mut self, bytes: u64, space: Space) {
        // This sum does not change while the history grows.
        let available = bytes.saturating_add(space.free);
        let floor = (space.total / 100 * FLOOR_PERCENT).min(FLOOR_BYTES_MAX).min(available / 2);
        // A commit may exceed the limit a little, which must not raise it.
        self.peak = self.peak.max(bytes.min(self.limit));
        let limit = self.configured.min((available - floor).max(self.peak));

        // Free space always varies a little, and each rise of the limit makes the node ask for history.
        let slight_rise = self.limit..self.limit.saturating_add(self.segment_bytes(0));
        if limit == self.configured || !slight_rise.contains(&limit) {
            self.limit = limit;
        }
        self.has_warned &= self.limit < self.configured;
    }

    /// Returns the size of a full segment, in a history that must hold `bytes` whatever its limit.
    pub(super) fn segment_bytes(&self, bytes: u64) -> u64 {
        (self.limit.max(bytes) / SEGMENTS).clamp(SEGMENT_BYTES_MIN, SEGMENT_BYTES_MAX)
    }

    /// Logs the limit of a history of `bytes`.
    pub(super) fn log(&self, bytes: u64) {
        let [bytes, limit, configured] = [bytes, self.limit, self.configured].map(readable);
        let disk = match self.limit < self.configured {
            true => format!(", but the disk has room for only {limit}"),
            false => String::new(),
        };
        tracing::info!("the history takes {bytes}; its limit is {configured}{disk}");
    }

    /// Call this when a segment is dropped for the limit.
    pub(super) fn on_limit_reached(&mut self) {
        if self.limit < self.configured && !std::mem::replace(&mut self.has_warned, true) {
            let [limit, configured] = [self.limit, self.configured].map(readable);
            tracing::warn!(
                "the disk is nearly full, so the history keeps {limit} instead of {configured}"
            );
        }
    }

    /// Call this when a segment of `bytes` is dropped for another reason.
    pub(super) fn on_shrunk(&mut self, bytes: u64) {
        self.peak = self.peak.saturating_sub(bytes);
    }

    /// Returns what a full disk has cost, and new messages have not paid for. Counting it keeps a program
    /// that takes all free space from erasing the history.
    pub(super) fn debt(&self) -> u64 {
        self.debt
    }

    pub(super) fn on_borrowed(&mut self, bytes: u64) {
        self.debt += bytes;
    }

    /// Each byte pays for two, because indexes and the database also take some of what was freed.
    pub(super) fn on_written(&mut self, bytes: u64) {
        self.debt = self.debt.saturating_sub(2 * bytes);
    }
}

/// Formats a size in the largest unit that it reaches.
fn readable(bytes: u64) -> String {
    let units = [(1u64 << 30, "GiB"), (1 << 20, "MiB"), (1 << 10, "KiB")];
    match units.into_iter().find(|(size, _)| bytes >= *size) {
        Some((size, unit)) => format!("{:.1} {unit}", bytes as f64 / size as f64),
        None => format!("{bytes} bytes"),
    }
}
