//! The round timer of periodic strategies.

use std::time::Duration;

use rand::Rng;

use crate::config::RoundPhase;
use crate::time::timers::between;
use crate::time::{Monotonic, Now};

/// The rounds of one node, one after the other without a gap. It acts at the start of those that it
/// has something to do in.
#[derive(Debug)]
pub(super) struct Rounds {
    every: Duration,
    pub(super) phase: RoundPhase,
    /// Some round began here, where nodes have a phase of their own.
    began: Option<Monotonic>,
    /// The start of the next round in which there is something to do.
    pub(super) next: Option<Monotonic>,
}

impl Rounds {
    /// Rounds of this length. Says whether the node acts before anything wakes it.
    pub(super) fn new(every: Duration, phase: RoundPhase, at_once: bool) -> Self {
        Self { every, phase, began: None, next: at_once.then(Monotonic::default) }
    }

    /// There is something to do in the next round.
    pub(super) fn wake(&mut self, now: Now, rng: &mut impl Rng) {
        if self.next.is_none() {
            let left = self.every - self.elapsed(now, rng);
            self.next = Some(now.monotonic + left);
        }
    }

    /// A round begins; says whether it does, for the caller may be early.
    pub(super) fn begin(&mut self, now: Monotonic) -> bool {
        let begins = self.next.is_some_and(|next| next <= now);
        if begins {
            self.next = None;
        }
        begins
    }

    /// There is something to do in the round after the one that just began.
    pub(super) fn go_on(&mut self, now: Now, rng: &mut impl Rng) {
        let elapsed = self.elapsed(now, rng);
        // The wall clock may show the very end of the last round still.
        let is_early = elapsed * 16 > self.every * 15;
        let left = self.every - elapsed + if is_early { self.every } else { Duration::ZERO };
        self.next = Some(now.monotonic + left);
    }

    /// Whether what came in this long ago came in the present round, and all nodes have the same.
    pub(super) fn is_of_this_round(&mut self, now: Now, age: Duration, rng: &mut impl Rng) -> bool {
        self.phase == RoundPhase::Aligned && age <= self.elapsed(now, rng)
    }

    /// How long ago the present round began.
    fn elapsed(&mut self, now: Now, rng: &mut impl Rng) -> Duration {
        let nanos = u64::try_from(self.every.as_nanos()).unwrap_or(u64::MAX);
        Duration::from_nanos(match self.phase {
            // The same for all nodes whose clocks agree.
            RoundPhase::Aligned => now.wall.0 % nanos,
            RoundPhase::Random => {
                let began = || now.monotonic - between(rng, Duration::ZERO, self.every);
                (now.monotonic.0 - self.began.get_or_insert_with(began).0) % nanos
            }
        })
    }
}
