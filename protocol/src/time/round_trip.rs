//! RTT estimation and retransmission timeouts (RFC 6298, section 2).

use std::time::Duration;

use crate::time::Monotonic;

/// Longer RTT samples are ignored: the peer was suspended, or the datagram was held back.
const RTT_SAMPLE_MAX: Duration = Duration::from_secs(10);
/// A difference in RTT of up to this can be noise within one site.
pub(crate) const SITE_RTT_MAX: Duration = Duration::from_millis(20);

/// Whether a peer with the RTT `near` is at a much nearer site than one with the RTT `far`.
pub(crate) fn is_much_nearer(near: Duration, far: Duration) -> bool {
    near * 2 + SITE_RTT_MAX < far
}

/// The timestamp that a probe carries and its reply echoes (RFC 7323, section 4), in wrapping
/// microseconds. It identifies which of several identical probes was answered.
pub(crate) fn timestamp(now: Monotonic) -> u32 {
    (now.0 / 1_000) as u32
}

/// The time since a [`timestamp`].
pub(crate) fn since_timestamp(now: Monotonic, stamp: u32) -> Duration {
    Duration::from_micros(timestamp(now).wrapping_sub(stamp).into())
}

/// A smoothed RTT and its variation. There is no estimate before the first sample.
///
/// Stored as 32-bit microseconds, because every link in a simulation of a million nodes has
/// several.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct RoundTrip {
    /// SRTT in the RFC, or 0 if there is no estimate.
    smoothed: u32,
    /// RTTVAR in the RFC.
    variation: u32,
    /// The latest sample, or 0 if there is none.
    latest: u32,
    /// The lowest sample, in milliseconds so that it fits the padding.
    lowest_ms: u16,
    /// Whether the latest sample was the first, or more than twice the one before.
    has_jumped: bool,
    /// Whether the estimate is provisional, so that the next sample replaces it.
    is_provisional: bool,
}

impl RoundTrip {
    /// Adds a sample.
    pub(crate) fn measure(&mut self, sample: Duration) {
        // At least 1, because 0 stands for no sample.
        let sample = u32::try_from(sample.as_micros()).unwrap_or(u32::MAX).max(1);
        let millis = u16::try_from(sample / 1_000).unwrap_or(u16::MAX);
        self.lowest_ms = if self.latest == 0 { millis } else { self.lowest_ms.min(millis) };
        self.has_jumped = self.latest == 0 || sample / 2 > self.latest;
        self.latest = sample;

        if self.smoothed == 0 || self.is_provisional {
            self.smoothed = sample;
            self.variation = sample / 2;
            self.is_provisional = false;
            return;
        }

        // A moving average in which the new value has the weight `1 / divisor`. The RFC uses 1/4
        // for the variation and 1/8 for the RTT.
        let smooth = |before: u32, new: u32, divisor: u64| {
            let sum = u64::from(before) * (divisor - 1) + u64::from(new);
            u32::try_from(sum / divisor).unwrap_or(u32::MAX)
        };
        self.variation = smooth(self.variation, self.smoothed.abs_diff(sample), 4);
        self.smoothed = smooth(self.smoothed, sample, 8).max(1);
    }

    /// Whether the peer is known to be at this site.
    pub(crate) fn is_near(&self) -> bool {
        self.lowest().is_some_and(|rtt| rtt < SITE_RTT_MAX)
    }

    /// Whether the peer is known to be at another site.
    pub(crate) fn is_far(&self) -> bool {
        self.lowest().is_some_and(|rtt| rtt >= SITE_RTT_MAX)
    }

    /// Adds a sample of a path's RTT, which is measured rarely.
    ///
    /// With so few samples, an outlier would distort the average for long, so two kinds of sample
    /// replace the estimate. One is the second sample, because the first may include the peer's
    /// startup. The other is a sample below a sixteenth of the estimate, which shows that the
    /// earlier samples came from a paused node or another path.
    pub(crate) fn measure_path(&mut self, sample: Duration) {
        if sample > RTT_SAMPLE_MAX {
            return;
        }
        let before = self.smoothed();
        self.is_provisional |= before.is_some_and(|smoothed| sample < smoothed / 16);
        self.measure(sample);
        // If this was the first sample, the next one replaces it.
        self.is_provisional = before.is_none();
    }

    /// Raises the estimate to at least `time` until the next sample. Call it when a wait ends
    /// without yielding a sample.
    pub(crate) fn raise_to(&mut self, time: Duration) {
        let micros = u32::try_from(time.as_micros()).unwrap_or(u32::MAX);
        if micros > self.smoothed {
            self.smoothed = micros;
            self.variation = micros / 2;
            self.is_provisional = true;
        }
    }

    /// The smoothed RTT, if there is an estimate.
    pub(crate) fn smoothed(self) -> Option<Duration> {
        (self.smoothed > 0).then(|| Duration::from_micros(self.smoothed.into()))
    }

    /// The latest sample, if there is one. Unlike the smoothed RTT, it shows a queue at once.
    pub(crate) fn latest(self) -> Option<Duration> {
        (self.latest > 0).then(|| Duration::from_micros(self.latest.into()))
    }

    /// The lowest sample, if there is one. It shows the distance, whatever the queues and the load.
    pub(crate) fn lowest(self) -> Option<Duration> {
        (self.latest > 0).then(|| Duration::from_millis(self.lowest_ms.into()))
    }

    /// Whether the latest sample was the first, or more than twice the one before.
    pub(crate) fn has_jumped(self) -> bool {
        self.has_jumped
    }

    /// Whether the latest sample is within a quarter of the estimate, so that more would change little.
    pub(crate) fn is_steady(self) -> bool {
        !self.has_jumped && self.latest.abs_diff(self.smoothed) <= self.smoothed / 4
    }

    /// Returns this estimate, or `fallback` if there is none.
    pub(crate) fn or(self, fallback: Self) -> Self {
        if self.smoothed > 0 { self } else { fallback }
    }

    /// The smoothed variation.
    pub(crate) fn variation(self) -> Duration {
        Duration::from_micros(self.variation.into())
    }

    /// The retransmission timeout: the smoothed RTT plus four times the variation, or plus
    /// `margin_min` if that is more.
    pub(crate) fn timeout(self, margin_min: Duration) -> Option<Duration> {
        Some(self.smoothed()? + (self.variation() * 4).max(margin_min))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: Duration = Duration::from_millis(1);

    #[test]
    fn timeout_follows_rfc_6298() {
        let mut rtt = RoundTrip::default();
        assert_eq!((rtt.smoothed(), rtt.timeout(MS)), (None, None));
        rtt.measure(MS * 8);
        // Section 2.2: SRTT = R, RTTVAR = R / 2, RTO = SRTT + max(G, 4 × RTTVAR).
        assert_eq!((rtt.smoothed(), rtt.timeout(MS)), (Some(MS * 8), Some(MS * 24)));
        // Section 2.3: RTTVAR = 3/4 × 4 + 1/4 × 8, and SRTT = 7/8 × 8 + 1/8 × 16.
        rtt.measure(MS * 16);
        assert_eq!((rtt.smoothed(), rtt.timeout(MS)), (Some(MS * 9), Some(MS * 29)));
        for _ in 0..100 {
            rtt.measure(MS * 2);
        }
        assert_eq!(rtt.timeout(MS).unwrap().as_millis(), 3, "the minimum margin applies");
    }

    #[test]
    fn lower_bound_lasts_until_next_sample() {
        let mut rtt = RoundTrip::default();
        rtt.measure(MS * 2);
        rtt.raise_to(MS);
        assert_eq!(rtt.smoothed(), Some(MS * 2));
        rtt.raise_to(MS * 50);
        assert_eq!(rtt.timeout(MS), Some(MS * 150));
        rtt.measure(MS * 2);
        assert_eq!(rtt.timeout(MS), Some(MS * 6));
    }

    #[test]
    fn extreme_samples_saturate() {
        let mut rtt = RoundTrip::default();
        rtt.measure(Duration::ZERO);
        assert!(rtt.smoothed().is_some());
        for _ in 0..100 {
            rtt.measure(Duration::MAX);
        }
        assert!(rtt.timeout(MS).unwrap() > Duration::from_secs(3_600));
    }

    /// The second sample, 800 ms, replaces the first, and 400 ms is averaged in. The sample of 60 s
    /// is ignored. Finally, 2 ms is so far below the estimate that it replaces it.
    #[test]
    fn misleading_path_samples_are_discarded() {
        let mut rtt = RoundTrip::default();
        for millis in [3_000, 800, 400, 60_000] {
            rtt.measure_path(MS * millis);
        }
        assert_eq!((rtt.smoothed(), rtt.latest()), (Some(MS * 750), Some(MS * 400)));
        rtt.measure_path(MS * 2);
        assert_eq!(rtt.timeout(MS), Some(MS * 6));
    }

    #[test]
    fn timestamps_wrap_around() {
        let before = Monotonic(u64::from(u32::MAX) * 1_000);
        assert_eq!(since_timestamp(before + MS, timestamp(before)), MS);
    }
}
