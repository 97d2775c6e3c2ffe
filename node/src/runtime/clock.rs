//! System clock access. No other module reads a clock.

use std::time::Duration;

use gossip_protocol::{Monotonic, Now, Wall};
use rustix::time::{ClockId, clock_gettime};

/// Reads the monotonic and wall clocks.
#[must_use]
pub fn now() -> Now {
    Now { monotonic: monotonic(), wall: Wall(nanos(ClockId::Realtime)) }
}

/// Reads the monotonic clock.
#[must_use]
pub fn monotonic() -> Monotonic {
    Monotonic(nanos(ClockId::Monotonic))
}

/// Returns the time since the host booted. Unlike [`monotonic`], it includes time spent suspended.
#[doc(hidden)]
#[must_use]
pub fn uptime() -> Duration {
    #[cfg(target_os = "linux")]
    let clock = ClockId::Boottime;
    #[cfg(not(target_os = "linux"))]
    let clock = ClockId::Monotonic;
    Duration::from_nanos(nanos(clock))
}

/// Reads a clock in nanoseconds. This bypasses libc, whose code and data are cold after a wake-up.
#[expect(clippy::disallowed_methods, reason = "the one place that may read a clock")]
fn nanos(clock: ClockId) -> u64 {
    let time = clock_gettime(clock);
    let positive = |part: i64| u64::try_from(part).unwrap_or(0);
    positive(time.tv_sec).saturating_mul(1_000_000_000).saturating_add(positive(time.tv_nsec))
}

/// A node's clocks. Tests can shift the wall clock.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Clock {
    pub(crate) skew_ns: i64,
}

impl Clock {
    /// Returns the time since the system's own wall clock showed `at`.
    pub(crate) fn since(self, now: Now, at: Wall) -> Duration {
        now.wall.since(Wall(at.0.saturating_add_signed(self.skew_ns)))
    }

    pub(crate) fn now(self) -> Now {
        let Now { monotonic, wall } = now();
        Now { monotonic, wall: Wall(wall.0.saturating_add_signed(self.skew_ns)) }
    }
}

/// Detects that the host was suspended, which stops the monotonic clock but not the uptime.
#[derive(Debug)]
pub(crate) struct SleepDetector {
    /// Shorter suspensions are ignored until they add up to more than this.
    threshold: Duration,
    /// The wall clock minus the monotonic clock, in nanoseconds. It changes when the host sleeps,
    /// but also when the wall clock is set.
    wall_lead: i128,
    /// The uptime minus the monotonic clock, in nanoseconds. It grows only when the host sleeps.
    uptime_lead: i128,
}

impl SleepDetector {
    pub(crate) fn new(now: Now, threshold: Duration) -> Self {
        Self { threshold, wall_lead: wall_lead(now), uptime_lead: uptime_lead() }
    }

    /// Returns how long the host has slept since the last report. The uptime is read only after the
    /// wall clock has jumped, so this is cheap enough for each datagram.
    pub(crate) fn check(&mut self, now: Now) -> Option<Duration> {
        self.check_with(now, uptime_lead)
    }

    /// Like `check`, with a source of the uptime lead that tests can replace.
    fn check_with(&mut self, now: Now, uptime_lead: impl FnOnce() -> i128) -> Option<Duration> {
        if wall_lead(now).abs_diff(self.wall_lead) <= self.threshold.as_nanos() {
            return None;
        }
        self.wall_lead = wall_lead(now);
        let lead = uptime_lead();
        let slept = Duration::from_nanos((lead - self.uptime_lead).try_into().ok()?);
        (slept > self.threshold).then(|| {
            self.uptime_lead = lead;
            slept
        })
    }
}

fn wall_lead(now: Now) -> i128 {
    i128::from(now.wall.0) - i128::from(now.monotonic.0)
}

/// Returns the uptime minus the monotonic clock, in nanoseconds. The uptime is read first, so that
/// a delay between the readings does not look like sleep.
fn uptime_lead() -> i128 {
    i128::try_from(uptime().as_nanos()).unwrap_or(i128::MAX) - i128::from(monotonic().0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn detects_sleep_but_not_clock_steps() {
        const SECOND: u64 = 1_000_000_000;
        let threshold = Duration::from_secs(2);
        let mut detector = SleepDetector { threshold, wall_lead: 0, uptime_lead: 0 };
        // The arguments are totals in seconds: how far the wall clock has been set forward, and how
        // long the host has slept.
        let mut check = |stepped: u64, slept: u64| {
            let now = Now { monotonic: Monotonic(0), wall: Wall((stepped + slept) * SECOND) };
            detector.check_with(now, || (slept * SECOND).into()).map(|it| it.as_secs())
        };
        // In order: nothing happens, the clock is set forward, the host sleeps for 90 s, nothing
        // more happens, and the clock is set back after a sleep below the threshold.
        let seen = [check(0, 0), check(50, 0), check(50, 90), check(50, 90), check(0, 91)];
        assert_eq!(seen, [None, None, Some(90), None, None]);
    }
}
