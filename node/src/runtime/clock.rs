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
    pub(crate) fn now(self) -> Now {
        let Now { monotonic, wall } = now();
        Now { monotonic, wall: Wall(wall.0.saturating_add_signed(self.skew_ns)) }
    }
}
