//! Deadlines, backoff and the Trickle timer (RFC 6206).

use std::time::Duration;

use rand::{Rng, RngExt};

use crate::time::Monotonic;

/// A random duration in `from..to`, or `from` if that range is empty.
pub(crate) fn between(rng: &mut impl Rng, from: Duration, to: Duration) -> Duration {
    let nanos = |time: Duration| u64::try_from(time.as_nanos()).unwrap_or(u64::MAX);
    let from = nanos(from);
    let to = nanos(to);
    Duration::from_nanos(if from < to { rng.random_range(from..to) } else { from })
}

/// A random number below `end`, which must not be 0.
pub(crate) fn below(rng: &mut impl Rng, end: usize) -> usize {
    rng.random_range(0..end)
}

/// The number of attempts before the interval starts to grow. Random loss is not congestion, so
/// backing off at once would only add delay.
const STEADY_ATTEMPTS: u8 = 5;

/// The retry interval after this many `attempts`. It is `first` for up to [`STEADY_ATTEMPTS`], and
/// then grows by a factor of 1.5 with each attempt, up to about 17 times `first`.
pub(crate) fn back_off(first: Duration, attempts: u8) -> Duration {
    // (3/2)⁷ is about 17, and 3⁷ cannot overflow.
    let exponent = u32::from(attempts.saturating_sub(STEADY_ATTEMPTS).min(7));
    first * 3u32.pow(exponent) / 2u32.pow(exponent)
}

/// The earliest of several deadlines, initially none. It may be early but is never late: deadlines
/// cannot be cancelled, so a tick may find nothing to do.
#[derive(Debug)]
pub(crate) struct Due(Monotonic);

impl Default for Due {
    fn default() -> Self {
        Self(Self::NEVER)
    }
}

impl Due {
    /// Stands for no deadline, in half the space of an `Option`.
    const NEVER: Monotonic = Monotonic(u64::MAX);

    /// Adds a deadline.
    pub(crate) fn at(&mut self, deadline: Monotonic) {
        self.0 = self.0.min(deadline);
    }

    /// The earliest deadline.
    pub(crate) fn earliest(&self) -> Option<Monotonic> {
        (self.0 != Self::NEVER).then_some(self.0)
    }

    /// Clears the deadline if it has been reached, and returns whether it was cleared.
    pub(crate) fn take_if_due(&mut self, now: Monotonic) -> bool {
        let is_due = self.earliest().is_some_and(|due| due <= now);
        if is_due {
            self.0 = Self::NEVER;
        }
        is_due
    }
}

/// The Trickle timer (RFC 6206, section 4.2), without suppression. It fires once per interval, at a
/// random time in the second half. Intervals double up to a maximum, and an inconsistency resets
/// them to the minimum.
#[derive(Debug)]
pub(crate) struct Trickle {
    interval: Duration,
    /// When the timer fires in this interval; `None` once it has fired.
    fires: Option<Monotonic>,
    /// When this interval ends.
    ends: Monotonic,
}

/// A moment in the life of a [`Trickle`] timer whose interval no longer grows.
#[derive(Debug)]
pub(crate) struct TricklePhase {
    /// The time since the timer last fired.
    pub(crate) since_last: Duration,
    fires_in: Option<Duration>,
    ends_in: Duration,
}

impl TricklePhase {
    /// Draws a uniformly random moment.
    pub(crate) fn draw(interval: Duration, rng: &mut impl Rng) -> Self {
        let elapsed = between(rng, Duration::ZERO, interval);
        let [previous, current] = [(); 2].map(|()| between(rng, interval / 2, interval));
        Self {
            since_last: elapsed.checked_sub(current).unwrap_or(elapsed + interval - previous),
            fires_in: current.checked_sub(elapsed),
            ends_in: interval - elapsed,
        }
    }
}

impl Trickle {
    /// Continues from a phase that was drawn for this interval.
    pub(crate) fn in_phase(now: Monotonic, interval: Duration, phase: &TricklePhase) -> Self {
        Self { interval, fires: phase.fires_in.map(|time| now + time), ends: now + phase.ends_in }
    }

    /// Starts with the shortest interval, and fires at once.
    pub(crate) fn start(now: Monotonic, min: Duration) -> Self {
        Self { interval: min, fires: Some(now), ends: now + min }
    }

    fn begin(&mut self, now: Monotonic, interval: Duration, rng: &mut impl Rng) {
        self.interval = interval;
        // Random within the second half, as in the RFC, so that nodes do not fire in lockstep.
        self.fires = Some(now + between(rng, interval / 2, interval));
        self.ends = now + interval;
    }

    /// Restarts at the shortest interval, unless that is already the current one.
    pub(crate) fn reset(&mut self, now: Monotonic, min: Duration, rng: &mut impl Rng) {
        // Rule 6 of the RFC. Otherwise repeated resets could postpone the firing for ever.
        if self.interval > min {
            self.begin(now, min, rng);
        }
    }

    /// Returns whether the timer fires now. If called late, it fires once and continues from `now`.
    pub(crate) fn fire(&mut self, now: Monotonic, max: Duration, rng: &mut impl Rng) -> bool {
        let fired = self.fires.is_some_and(|at| at <= now);
        if fired {
            self.fires = None;
        }
        if self.ends <= now {
            // Intervals follow each other without a gap, unless the caller missed a whole one.
            let began = if now.since(self.ends) < self.interval { self.ends } else { now };
            self.begin(began, (self.interval * 2).min(max), rng);
        }
        fired
    }

    /// When to call [`Trickle::fire`] next.
    pub(crate) fn next(&self) -> Monotonic {
        self.fires.unwrap_or(self.ends)
    }
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;
    use rand::rngs::Xoshiro256PlusPlus;

    use super::*;

    const MIN: Duration = Duration::from_millis(100);
    const MAX: Duration = Duration::from_millis(1_250);

    #[test]
    fn intervals_double_up_to_maximum() {
        let mut rng = Xoshiro256PlusPlus::seed_from_u64(1);
        let mut trickle = Trickle::start(Monotonic(0), MIN);
        let mut fired = Vec::new();
        while trickle.next() < Monotonic(60_000_000_000) {
            let now = trickle.next();
            if trickle.fire(now, MAX, &mut rng) {
                fired.push(now);
            }
        }
        assert_eq!(fired[0], Monotonic(0));
        // About 47 intervals of 1.25 s fit in 60 s, after the first few short ones.
        assert!((49..=53).contains(&fired.len()), "{}", fired.len());
        let longest = fired.windows(2).map(|pair| pair[1].since(pair[0])).max().unwrap();
        assert!(longest <= MAX * 3 / 2);
    }

    #[test]
    fn reset_shortens_interval_once() {
        let mut rng = Xoshiro256PlusPlus::seed_from_u64(1);
        let mut trickle = Trickle::start(Monotonic(0), MIN);
        let first = trickle.next();
        trickle.reset(Monotonic(0), MIN, &mut rng);
        assert_eq!(trickle.next(), first, "the shortest interval is running already");
        let mut now = first;
        for _ in 0..20 {
            now = trickle.next();
            trickle.fire(now, MAX, &mut rng);
        }
        trickle.reset(now, MIN, &mut rng);
        assert!(trickle.next() <= now + MIN);
    }

    #[test]
    fn due_keeps_earliest_deadline() {
        let mut due = Due::default();
        due.at(Monotonic(7));
        due.at(Monotonic(9));
        assert_eq!(due.earliest(), Some(Monotonic(7)));
        assert!(!due.take_if_due(Monotonic(6)));
        assert!(due.take_if_due(Monotonic(7)));
        assert_eq!(due.earliest(), None);
    }
}
