//! The period in which a run's idle traffic is measured.
//!
//! With the default timings, the network settles for 1.5 s, or for 5.5 s if nodes crashed, paused
//! or were partitioned. It is then observed for one heartbeat interval of 1.25 s. On lossy or slow
//! links the rate drifts as the network ages, by up to half in 20 s. A study reports no idle rates
//! if other timings would make this take over a minute.

use std::time::Duration;

use super::{Experiment, Incident, Workload};

/// When to measure idle traffic, after the messages of a run have finished spreading.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
#[doc(hidden)]
pub struct IdleWindow {
    /// The wait before measuring. Heartbeats are faster after startup and after a repair, and back
    /// off within this time. If nodes failed, the wait includes the time to detect and replace
    /// them.
    pub settle: Duration,
    /// The time to measure for: one heartbeat interval, rounded up to whole rounds.
    pub length: Duration,
}

impl IdleWindow {
    /// The window for a run of this experiment.
    #[must_use]
    pub fn of(experiment: &Experiment) -> Self {
        Self::with_workload(experiment, &Workload::default())
    }

    /// Like [`IdleWindow::of`], under a workload.
    #[must_use]
    pub fn with_workload(experiment: &Experiment, workload: &Workload) -> Self {
        let timing = &workload.timing;
        let min = timing.summary_interval_min;
        let max = timing.summary_interval_max;
        // The heartbeat interval doubles from `min` until it reaches `max`.
        let intervals = std::iter::successors(Some(min), |interval| Some(*interval * 2));
        let back_off: Duration = intervals.take_while(|interval| *interval < max).sum();

        let mut strategy = experiment.spreading.strategy;
        let mut detection_time = Duration::ZERO;
        if workload.churn.is_some() {
            detection_time = 2 * timing.suspect_after;
        }

        let scripted: Vec<_> = workload.script.iter().filter_map(|step| step.incident()).collect();
        let mut incidents: Vec<_> = experiment.incidents.iter().chain(&scripted).collect();
        incidents.sort_by_key(|(at, _)| *at);
        for (_, incident) in incidents {
            match incident {
                Incident::SetStrategy(later) => strategy = *later,
                // A silent neighbour is suspected, and then probed for about as long again.
                Incident::Kill(_) | Incident::Pause(_) | Incident::Partition(_) => {
                    detection_time = 2 * timing.suspect_after;
                }
                _ => {}
            }
        }

        // A strategy that polls when idle sends traffic in every round, so the window must cover
        // whole rounds. Other strategies need just one heartbeat interval.
        let round = strategy.round().filter(|_| strategy.calls_at_rest()).unwrap_or(max);
        let length = round * max.div_duration_f64(round).ceil() as u32;
        Self { settle: detection_time + back_off, length }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn latest_strategy_sets_window_in_any_order() {
        let changes = [(1, "flood"), (2, "push-pull:round=60s")];
        let incidents = changes.map(|(seconds, strategy)| {
            (Duration::from_secs(seconds), Incident::SetStrategy(strategy.parse().unwrap()))
        });
        let mut experiment = Experiment { incidents: incidents.into(), ..Experiment::default() };
        let window = IdleWindow::of(&experiment);
        assert_eq!(window.length, Duration::from_secs(60));
        experiment.incidents.reverse();
        assert_eq!(IdleWindow::of(&experiment), window);
    }
}
