//! The hybrid logical clock that stamps messages.
//!
//! A plain hybrid logical clock stands still while the highest stamp is ahead of the wall clock, so
//! one message from a clock that is a year ahead would stop time for a year. This clock instead
//! advances from the highest stamp at the rate of the monotonic clock. It runs slightly slow, so
//! that its lead over the wall clock decays.
//!
//! A stamp is a time in nanoseconds.
//!
//! If A's clock is an hour ahead, B's stamps are too once B hears from A. That lead decays by 84 s
//! a day. Neighbours exchange their clocks on each new link, once a minute, and at once when a peer
//! has moved the stamp clock by more than a second; see `node::clocks`.

use std::time::Duration;

use crate::time::{Monotonic, Now};

/// The clock's lead is how far it is ahead of the wall clock. Up to this lead, stamps advance with
/// the wall clock, waiting for it to catch up if necessary. Otherwise the ordinary differences
/// between synchronised clocks would give every message a lead, which takes extra bytes to send.
const LEAD_MIN: Duration = Duration::from_millis(100);
/// The clock loses one part in this many. That is more than the 500 ppm by which NTP slews a clock,
/// so the fastest host cannot make the lead grow.
const DECAY_DIVISOR: u64 = 1_024;

#[derive(Debug, Default)]
pub(crate) struct StampClock {
    /// The lowest stamp that the next message may have. It may equal that of this node's last
    /// message, because the id breaks the tie.
    pub(crate) floor: u64,
    /// The stamp from which the clock advances; 0 if there has been none.
    base: u64,
    /// When `base` was set.
    since: Monotonic,
}

/// Returns the nanoseconds by which a stamp clock advances in `elapsed`.
pub(crate) fn advance_in(elapsed: Duration) -> u64 {
    let nanos = u64::try_from(elapsed.as_nanos()).unwrap_or(u64::MAX);
    nanos - nanos / DECAY_DIVISOR
}

impl StampClock {
    /// Returns the stamp for a new message of this node.
    pub(crate) fn next(&mut self, now: Now) -> u64 {
        let is_ahead = self.lead(now).is_some();
        let time = if is_ahead { self.extrapolate(now.monotonic) } else { now.wall.0 };
        self.floor = self.floor.max(time);
        self.advance_to(now.monotonic, self.floor);
        self.floor
    }

    /// Makes later stamps higher than that of another message.
    pub(crate) fn observe(&mut self, now: Monotonic, stamp: u64) {
        self.floor = self.floor.max(stamp.saturating_add(1));
        self.advance_to(now, stamp);
    }

    /// Sets the running clock to `time`, unless it is later already.
    pub(crate) fn advance_to(&mut self, now: Monotonic, time: u64) {
        if time > self.extrapolate(now) {
            self.base = time;
            self.since = now;
        }
    }

    /// Returns `base` advanced to `now`, or 0 if there has been no stamp. This does not read the
    /// wall clock, so a wrong one affects the result only once its node has stamped a message.
    pub(crate) fn extrapolate(&self, now: Monotonic) -> u64 {
        if self.base == 0 { 0 } else { self.base.saturating_add(advance_in(now.since(self.since))) }
    }

    /// Returns how far new stamps are ahead of the wall clock, unless that is negligible.
    pub(crate) fn lead(&self, now: Now) -> Option<Duration> {
        let lead = Duration::from_nanos(self.extrapolate(now.monotonic).saturating_sub(now.wall.0));
        (lead > LEAD_MIN).then_some(lead)
    }
}

#[cfg(test)]
mod tests {
    use rand::rngs::Xoshiro256PlusPlus;
    use rand::{RngExt, SeedableRng};

    use super::*;
    use crate::time::Wall;

    const SECOND: u64 = 1_000_000_000;

    #[test]
    fn lead_decays_to_wall_clock() {
        let at = |secs: u64| Now { monotonic: Monotonic(secs * SECOND), wall: Wall(secs * SECOND) };
        let mut clock = StampClock::default();
        // A lead of two seconds, which loses one second in every 1,024.
        clock.observe(at(0).monotonic, 2 * SECOND);
        assert_eq!(clock.next(at(1_024)), 1_025 * SECOND);
        // The remaining lead of 47 ms is below `LEAD_MIN`, so the wall clock is used.
        assert_eq!(clock.next(at(2_000)), 2_000 * SECOND);
    }

    /// However the wall clock jumps, a new stamp is above every observed stamp, and below neither
    /// the previous stamp nor the wall clock.
    #[test]
    fn stamps_are_causal_under_any_clock() {
        for seed in 0..200 {
            let mut rng = Xoshiro256PlusPlus::seed_from_u64(seed);
            let (mut clock, mut monotonic, mut lowest_allowed) =
                (StampClock::default(), Monotonic(0), 0);
            for _ in 0..100 {
                // The shift spreads the steps over all scales, from nanoseconds to a second.
                monotonic.0 += rng.random_range(0..SECOND) >> rng.random_range(0..32);
                let time = monotonic.0 + rng.random_range(0..SECOND);
                if rng.random() {
                    clock.observe(monotonic, time);
                    lowest_allowed = lowest_allowed.max(time + 1);
                } else {
                    let stamp = clock.next(Now { monotonic, wall: Wall(time) });
                    assert!(stamp >= lowest_allowed.max(time), "seed {seed}");
                    lowest_allowed = stamp;
                }
            }
        }
    }
}
