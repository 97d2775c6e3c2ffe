//! A node's instance of its strategy, with bounds on the times that the strategy reports.

use std::time::Duration;

use super::Strategy;
use crate::config::{RoundPhase, StrategyChoice};
use crate::time::Monotonic;

/// The strategy's timer runs at most once per interval of this length, on average.
const TIMER_INTERVAL: Duration = Duration::from_millis(1);
/// How much unused time may accumulate, to be spent on a burst of timer runs.
const TIMER_CREDIT: Duration = Duration::from_millis(100);
/// The cap on [`Strategy::max_delay`]. It exceeds the longest delay of a built-in strategy, which
/// is 20 minutes.
const DELAY_MAX: Duration = Duration::from_secs(3_600);

#[derive(Debug)]
pub(crate) struct Instance {
    pub(crate) handlers: Box<dyn Strategy>,
    /// See [`Strategy::takes_runs`].
    pub(crate) takes_runs: bool,
    /// The earliest time at which the timer may run again.
    timer_allowed: Monotonic,
}

impl Instance {
    pub(crate) fn new(handlers: Box<dyn Strategy>) -> Self {
        Self { takes_runs: handlers.takes_runs(), handlers, timer_allowed: Monotonic(0) }
    }

    pub(crate) fn deadline(&self) -> Option<Monotonic> {
        self.handlers.deadline().map(|deadline| deadline.max(self.timer_allowed))
    }

    /// Charges one timer run to the rate limit. If the strategy's deadline is still due after the
    /// run, all burst credit is forfeited. The next run is then in the future, so the node does not
    /// spin.
    pub(crate) fn on_timer_ran(&mut self, now: Monotonic) {
        let is_stuck = self.handlers.deadline().is_some_and(|deadline| deadline <= now);
        let earliest = if is_stuck { now } else { now - TIMER_CREDIT };
        self.timer_allowed = self.timer_allowed.max(earliest) + TIMER_INTERVAL;
    }

    pub(crate) fn max_delay(&self) -> Duration {
        self.handlers.max_delay().min(DELAY_MAX)
    }
}

impl Default for Instance {
    /// Returns an instance of `flood`.
    fn default() -> Self {
        Self::new(StrategyChoice::default().instantiate(RoundPhase::default()))
    }
}
