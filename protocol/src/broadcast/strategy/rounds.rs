//! The round timer of periodic strategies.

use std::time::Duration;

use super::context::Context;
use crate::config::RoundPhase;
use crate::time::Monotonic;

/// A timer for a strategy that works in rounds, which follows the network's [`RoundPhase`].
///
/// Rounds follow each other without a gap, but the timer fires only at the start of a round that
/// was scheduled. Return [`deadline`](Self::deadline) from the strategy's `deadline` method, and
/// call [`begin`](Self::begin) at the start of its `on_timer`.
#[derive(Debug)]
pub struct Rounds {
    length: Duration,
    phase: RoundPhase,
    /// The start of any one round, which fixes this node's phase if rounds are not aligned.
    began: Option<Monotonic>,
    /// The start of the scheduled round, if there is one.
    next: Option<Monotonic>,
}

impl Rounds {
    /// Creates a timer with no round scheduled. A round lasts at least 1 ms and at most a day.
    #[must_use]
    pub fn new(length: Duration, phase: RoundPhase) -> Self {
        let length = length.clamp(Duration::from_millis(1), Duration::from_secs(86_400));
        Self { length, phase, began: None, next: None }
    }

    /// Like [`Rounds::new`], but the timer first fires as soon as the node starts.
    #[must_use]
    pub fn starting_at_once(length: Duration, phase: RoundPhase) -> Self {
        Self { next: Some(Monotonic(0)), ..Self::new(length, phase) }
    }

    /// Returns the length of a round.
    #[must_use]
    pub fn length(&self) -> Duration {
        self.length
    }

    /// Returns whether all nodes begin their rounds together.
    #[must_use]
    pub fn are_aligned(&self) -> bool {
        self.phase == RoundPhase::Aligned
    }

    /// Returns the start of the scheduled round.
    #[must_use]
    pub fn deadline(&self) -> Option<Monotonic> {
        self.next
    }

    /// Schedules the next round, unless one is scheduled. Call it when there is new work.
    pub fn wake(&mut self, cx: &mut Context<'_>) {
        if self.next.is_none() {
            let left = self.length - self.elapsed(cx);
            self.next = Some(cx.now().monotonic + left);
        }
    }

    /// Returns whether the scheduled round has begun, and if so clears the deadline.
    pub fn begin(&mut self, cx: &Context<'_>) -> bool {
        self.next.take_if(|next| *next <= cx.now().monotonic).is_some()
    }

    /// Schedules the round after the one that has just begun.
    pub fn repeat(&mut self, cx: &mut Context<'_>) {
        let elapsed = self.elapsed(cx);
        // The timer runs on the monotonic clock, so it may fire just before the wall clock reaches
        // the start of the round. If less than 1/16 of the current round remains, assume that the
        // timer fired early for the next round, and schedule the one after that.
        let is_early = elapsed * 16 > self.length * 15;
        let left = self.length - elapsed + if is_early { self.length } else { Duration::ZERO };
        self.next = Some(cx.now().monotonic + left);
    }

    /// Returns the time since the current round began.
    pub fn elapsed(&mut self, cx: &mut Context<'_>) -> Duration {
        let now = cx.now();
        let length_ns = u64::try_from(self.length.as_nanos()).unwrap_or(u64::MAX);
        Duration::from_nanos(match self.phase {
            // The same for all nodes whose clocks agree.
            RoundPhase::Aligned => now.wall.0 % length_ns,
            RoundPhase::Random => {
                // The first call draws this node's phase, and later calls reuse it.
                let began = || now.monotonic - cx.rng().duration_below(self.length);
                (now.monotonic.0 - self.began.get_or_insert_with(began).0) % length_ns
            }
        })
    }
}
