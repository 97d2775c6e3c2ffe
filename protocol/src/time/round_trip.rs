//! RTT estimation and retransmission timeouts (RFC 6298, section 2).

use std::time::Duration;

use crate::time::Monotonic;

/// The clock as it travels with a question, and comes back with the answer (RFC 7323, section 4):
/// microseconds that wrap around. It tells which of several equal questions was answered.
pub(crate) fn timestamp(now: Monotonic) -> u32 {
    (now.0 / 1_000) as u32
}

/// The time since a [`timestamp`].
pub(crate) fn since_timestamp(now: Monotonic, stamp: u32) -> Duration {
    Duration::from_micros(timestamp(now).wrapping_sub(stamp).into())
}

/// The smoothed time that something takes, and how much that varies: nothing until it was measured.
///
/// In microseconds of 32 bits, as each link of a million simulated nodes has some.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct RoundTrip {
    smoothed: u32,
    variation: u32,
    /// It took at least this long once, and was not measured since.
    is_guess: bool,
}

impl RoundTrip {
    /// Notes how long it took once.
    pub(crate) fn measure(&mut self, sample: Duration) {
        let sample = u32::try_from(sample.as_micros()).unwrap_or(u32::MAX).max(1);
        if self.smoothed == 0 || self.is_guess {
            *self = Self { smoothed: sample, variation: sample / 2, is_guess: false };
            return;
        }
        let smooth = |before: u32, new: u32, part: u64| {
            let sum = u64::from(before) * (part - 1) + u64::from(new);
            u32::try_from(sum / part).unwrap_or(u32::MAX)
        };
        self.variation = smooth(self.variation, self.smoothed.abs_diff(sample), 4);
        self.smoothed = smooth(self.smoothed, sample, 8).max(1);
    }

    /// The same for something that is measured seldom. A time far shorter than those before takes
    /// their place: they were of a node that was stopped, or of another path.
    pub(crate) fn measure_afresh(&mut self, sample: Duration) {
        self.is_guess |= self.smoothed().is_some_and(|smoothed| sample < smoothed / 16);
        self.measure(sample);
    }

    /// Notes that it takes at least this long: what was waited for came otherwise. Until the next
    /// measurement.
    pub(crate) fn take_longer_than(&mut self, time: Duration) {
        let least = u32::try_from(time.as_micros()).unwrap_or(u32::MAX);
        if least > self.smoothed {
            *self = Self { smoothed: least, variation: least / 2, is_guess: true };
        }
    }

    /// The smoothed time.
    pub(crate) fn smoothed(self) -> Option<Duration> {
        (self.smoothed > 0).then(|| Duration::from_micros(self.smoothed.into()))
    }

    /// The smoothed variation.
    pub(crate) fn variation(self) -> Duration {
        Duration::from_micros(self.variation.into())
    }

    /// How long to wait before it is taken for lost: four times the variation longer than it takes,
    /// and at least `least` longer.
    pub(crate) fn timeout(self, least: Duration) -> Option<Duration> {
        Some(self.smoothed()? + (self.variation() * 4).max(least))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: Duration = Duration::from_millis(1);

    #[test]
    fn the_timeout_follows_what_is_measured() {
        let mut trip = RoundTrip::default();
        assert_eq!((trip.smoothed(), trip.timeout(MS)), (None, None));
        trip.measure(MS * 8);
        // Section 2.2: SRTT = R, RTTVAR = R / 2, RTO = SRTT + max(G, 4 × RTTVAR).
        assert_eq!((trip.smoothed(), trip.timeout(MS)), (Some(MS * 8), Some(MS * 24)));
        // Section 2.3: RTTVAR = 3/4 × 4 + 1/4 × 8, and SRTT = 7/8 × 8 + 1/8 × 16.
        trip.measure(MS * 16);
        assert_eq!((trip.smoothed(), trip.timeout(MS)), (Some(MS * 9), Some(MS * 29)));
        for _ in 0..100 {
            trip.measure(MS * 2);
        }
        assert_eq!(trip.timeout(MS).unwrap().as_millis(), 3, "the least is added");
    }

    #[test]
    fn a_guess_gives_more_time_until_the_next_measurement() {
        let mut trip = RoundTrip::default();
        trip.measure(MS * 2);
        trip.take_longer_than(MS);
        assert_eq!(trip.smoothed(), Some(MS * 2));
        trip.take_longer_than(MS * 50);
        assert_eq!(trip.timeout(MS), Some(MS * 150));
        trip.measure(MS * 2);
        assert_eq!(trip.timeout(MS), Some(MS * 6));
    }

    #[test]
    fn no_sample_is_too_short_or_too_long() {
        let mut trip = RoundTrip::default();
        trip.measure(Duration::ZERO);
        assert!(trip.smoothed().is_some());
        for _ in 0..100 {
            trip.measure(Duration::MAX);
        }
        assert!(trip.timeout(MS).unwrap() > Duration::from_secs(3_600));
    }

    #[test]
    fn a_quick_answer_after_a_pause_counts_by_itself() {
        let mut trip = RoundTrip::default();
        trip.measure_afresh(MS * 800);
        trip.measure_afresh(MS * 400);
        assert_eq!(trip.smoothed(), Some(MS * 750));
        trip.measure_afresh(MS * 2);
        assert_eq!(trip.timeout(MS), Some(MS * 6));
    }

    #[test]
    fn timestamps_wrap_around() {
        let before = Monotonic(u64::from(u32::MAX) * 1_000);
        assert_eq!(since_timestamp(before + MS, timestamp(before)), MS);
    }
}
