//! Detects *lasting loss*: heavy loss that goes on after congestion control had time to respond.
//!
//! The driver may be able to end it, by sending datagrams one by one instead of in bursts.
//! If it does so, the congestion window returns to slow start.

use std::time::Duration;

use crate::time::Monotonic;

/// A sample begins with a loss, and covers at least this time, this many RTTs and this many bytes.
const SAMPLE_TIME: Duration = Duration::from_millis(200);
const SAMPLE_RTTS: u32 = 8;
const SAMPLE_BYTES: u64 = 32_000;
/// Loss is heavy from one byte in this many.
const HEAVY_ONE_IN: u64 = 3;

#[derive(Debug, Default)]
pub(super) struct LastingLoss {
    began: Option<Monotonic>,
    sent_bytes: u64,
    lost_bytes: u64,
    /// Whether the previous sample had heavy loss, until the driver is notified.
    pub(super) is_found: bool,
}

impl LastingLoss {
    pub(super) fn on_sent(&mut self, bytes: usize) {
        self.sent_bytes += bytes as u64;
    }

    pub(super) fn on_lost(
        &mut self,
        now: Monotonic,
        sent_at: Monotonic,
        bytes: usize,
        rtt: Duration,
    ) {
        let is_complete = |began| {
            // A peer that gets nothing requests little, so do not wait once the result is certain.
            self.sent_bytes.max(self.lost_bytes * HEAVY_ONE_IN) >= SAMPLE_BYTES
                && now.since(began) >= SAMPLE_TIME.max(rtt * SAMPLE_RTTS)
        };
        if self.began.is_none_or(is_complete) {
            let is_found = self.lost_bytes * HEAVY_ONE_IN > self.sent_bytes;
            *self = Self { began: Some(now), is_found, ..Self::default() };
        }
        // An outage or an overflowing queue may take all that was in flight, but only once.
        if self.began.is_some_and(|began| sent_at >= began) {
            self.lost_bytes += bytes as u64;
        }
    }
}
