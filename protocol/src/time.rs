//! Monotonic and wall-clock time.
//!
//! [`Monotonic`] drives every timer. [`Wall`] may jump, so it is used only for timestamps and for
//! *aligned* gossip rounds, which begin simultaneously on all nodes. This crate reads neither
//! clock: the driver passes a [`Now`] with each input.

use std::ops::{Add, Sub};
use std::time::Duration;

use serde::{Deserialize, Serialize};

pub(crate) mod duration;
pub(crate) mod round_trip;
pub(crate) mod timers;

/// An instant on a monotonic clock, in nanoseconds since an arbitrary epoch.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct Monotonic(pub u64);

/// Wall-clock time in nanoseconds since the Unix epoch, used for timestamps and aligned rounds.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct Wall(pub u64);

/// A simultaneous reading of both clocks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Now {
    /// The time used for deadlines. It must never decrease.
    pub monotonic: Monotonic,
    /// The time used for timestamps such as `sent_at` and `received_at`.
    pub wall: Wall,
}

impl Monotonic {
    /// Returns the earliest of `deadlines`, or `None` if each is `None` or `u64::MAX`.
    #[must_use]
    pub fn earliest<const N: usize>(deadlines: [Option<Self>; N]) -> Option<Self> {
        let never = Self(u64::MAX);
        let earliest = deadlines.iter().fold(never, |first, at| first.min(at.unwrap_or(never)));
        (earliest < never).then_some(earliest)
    }

    /// Returns the time elapsed since `earlier`, or zero if `earlier` is later.
    #[must_use]
    pub fn since(self, earlier: Self) -> Duration {
        Duration::from_nanos(self.0.saturating_sub(earlier.0))
    }
}

impl Add<Duration> for Monotonic {
    type Output = Self;

    /// Saturates at `u64::MAX`, a deadline that never expires.
    fn add(self, duration: Duration) -> Self {
        let nanos = u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX);
        Self(self.0.saturating_add(nanos))
    }
}

impl Sub<Duration> for Monotonic {
    type Output = Self;

    /// Saturates at zero.
    fn sub(self, duration: Duration) -> Self {
        let nanos = u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX);
        Self(self.0.saturating_sub(nanos))
    }
}

impl Wall {
    /// Returns the time elapsed since `earlier`, or zero if `earlier` is later.
    #[must_use]
    pub fn since(self, earlier: Self) -> Duration {
        Duration::from_nanos(self.0.saturating_sub(earlier.0))
    }
}

impl Add<Duration> for Wall {
    type Output = Self;

    /// Saturates in the year 2554.
    fn add(self, duration: Duration) -> Self {
        Self((Monotonic(self.0) + duration).0)
    }
}

impl Sub<Duration> for Wall {
    type Output = Self;

    /// Saturates at the epoch.
    fn sub(self, duration: Duration) -> Self {
        Self((Monotonic(self.0) - duration).0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wall_since_saturates_at_zero() {
        assert_eq!(Wall(5).since(Wall(9)), Duration::ZERO);
        assert_eq!(Wall(9).since(Wall(5)), Duration::from_nanos(4));
    }

    #[test]
    fn deadlines_saturate_instead_of_wrapping() {
        assert_eq!(Monotonic(1) + Duration::MAX, Monotonic(u64::MAX));
        assert_eq!(Monotonic(1) - Duration::from_secs(1), Monotonic(0));
    }
}
