//! Coverage as a function of time since sending, averaged over messages and runs.
//!
//! Coverage is a step function. Only the times of the levels in [`STEPS`] are known, so a curve
//! stays at one level until the next is reached. It is never above the true coverage.
//!
//! A curve *rises* at the times at which one of its messages reaches the next level.

use std::collections::BTreeSet;
use std::time::Duration;

use super::metrics::{Message, STEPS, coverage};
use super::run_metrics::RunMetrics;
use super::statistics::{Estimate, rank};

/// The number of intervals that the time axis is divided into. Each gets at most one sample, which
/// limits the size of a curve.
const INTERVALS: u32 = 200;
/// The axis extends beyond the last step by this fraction of its length, to show the final level.
const TAIL: f64 = 0.04;
/// If the durations of two curves differ by more than this factor, a linear axis hides the shorter
/// one.
const LINEAR_RATIO_MAX: f64 = 20.0;

/// A time, and the mean coverage of all runs at that time.
pub type Point = (Duration, Estimate);

/// A time axis shared by several curves.
#[derive(Clone, Debug, PartialEq)]
pub struct Scale {
    /// The sample times, in ascending order: the ends of the axis, and times at which a curve
    /// rises.
    pub moments: Vec<Duration>,
    /// Whether the axis is logarithmic.
    pub is_log: bool,
}

impl Scale {
    /// Chooses an axis that shows every curve. Each group of runs is one curve.
    #[must_use]
    pub fn of(groups: &[Vec<&RunMetrics>]) -> Self {
        let sorted_rises = |runs: &Vec<&RunMetrics>| -> Vec<Duration> {
            let times = runs.iter().flat_map(|run| rise_times(run)).filter(|time| !time.is_zero());
            times.collect::<BTreeSet<_>>().into_iter().collect()
        };
        let rises: Vec<Vec<Duration>> = groups.iter().map(sorted_rises).collect();

        let last_rises =
            || rises.iter().filter_map(|times| times.last()).map(Duration::as_secs_f64);
        let end = last_rises().fold(0.0, f64::max);
        let earliest_end = last_rises().fold(end, f64::min);
        let is_log = end > earliest_end * LINEAR_RATIO_MAX;
        let first_rises = || rises.iter().filter_map(|times| times.first().copied());
        let start =
            if is_log { first_rises().min().unwrap_or_default() / 2 } else { Duration::ZERO };

        // The time at a fraction of the axis's length.
        let time_at = |fraction: f64| {
            // A logarithmic axis cannot start at zero.
            let start = start.as_secs_f64().max(1e-9);
            Duration::from_secs_f64(if is_log {
                start * (end / start).powf(fraction)
            } else {
                end * fraction
            })
        };

        let mut moments: BTreeSet<Duration> =
            first_rises().chain([start, time_at(1.0 + TAIL)]).collect();
        let mut all_rises: Vec<Duration> = rises.concat();
        all_rises.sort_unstable();
        moments.extend(all_rises.last());
        // Sampling at the last rise in each interval puts the steps where they happened.
        for interval in 1..INTERVALS {
            let until = time_at(f64::from(interval) / f64::from(INTERVALS));
            moments.extend(all_rises[..all_rises.partition_point(|time| *time <= until)].last());
        }

        Self { moments: moments.into_iter().collect(), is_log }
    }
}

/// Returns the coverage at each time, averaged over the messages of a run and then over runs.
#[must_use]
pub fn curve(runs: &[&RunMetrics], moments: &[Duration]) -> Vec<Point> {
    let point_at = |after: &Duration| {
        let mean = |run: &&RunMetrics| {
            // Once the run's last delivery has happened, the exact final coverage is known.
            let is_over = last_delivery(run).is_some_and(|last| last <= *after);
            let coverage_of = |message: &Message| match is_over {
                true => coverage(message.reached, message.nodes),
                false => known_coverage(message, *after),
            };
            run.messages.iter().map(coverage_of).sum::<f64>() / run.messages.len().max(1) as f64
        };
        let means: Vec<f64> = runs.iter().map(mean).collect();
        Some((*after, Estimate::of(&means)?))
    };
    moments.iter().filter_map(point_at).collect()
}

/// The times at which the curve of a run rises, in no order.
fn rise_times(run: &RunMetrics) -> impl Iterator<Item = Duration> {
    let levels = run.messages.iter().flat_map(|message| message.reached_after.iter().flatten());
    levels.copied().chain(last_delivery(run))
}

/// The time by which every message of a run has its final coverage.
fn last_delivery(run: &RunMetrics) -> Option<Duration> {
    run.value("last_delivery_us").map(|micros| Duration::from_nanos((micros * 1e3).round() as u64))
}

/// The coverage that a message is known to have at a time. At first, only its origin has it.
fn known_coverage(message: &Message, after: Duration) -> f64 {
    let level = message.reached_after.iter().rposition(|time| time.is_some_and(|it| it <= after));
    let reached = level.map_or(1, |level| rank(message.nodes, STEPS[level]));
    coverage(reached.min(message.reached), message.nodes)
}

#[cfg(test)]
mod tests {
    use gossip_protocol::{Effect, Spreading};

    use super::*;
    use crate::analysis::accounting::Accounting;
    use crate::simulator::experiment::Experiment;
    use crate::topology::{self, Kind};

    /// The curve must never exceed the true coverage, and must stay within 0.05 of it, which is the
    /// largest distance between two recorded levels.
    #[test]
    fn curve_is_tight_lower_bound() {
        let lossy = Experiment {
            effect: Effect { loss: 0.3, jitter: Duration::from_millis(1), ..Effect::default() },
            spreading: Spreading { repair: false, ..Spreading::default() },
            ..Experiment::default()
        };
        for (kind, experiment) in
            [(Kind::Circular, Experiment::default()), (Kind::Random { degree: Some(4) }, lossy)]
        {
            let (graph, _) = topology::build(kind, 150, 1).unwrap();
            let outcome = experiment.run(&graph).unwrap();
            let spread = outcome.spread.clone();
            let run = RunMetrics::of(outcome.into(), &Accounting::default(), &experiment.spreading);
            let before_first_hop = experiment.latency - Duration::from_nanos(1);
            assert_eq!(curve(&[&run], &[before_first_hop])[0].1.mean, 1.0 / 150.0);
            let scale = Scale::of(&[vec![&run]]);
            assert!(!scale.is_log);
            let curve = curve(&[&run], &scale.moments);
            for (after, estimate) in &curve {
                let shortfall = spread.coverage_after(*after) - estimate.mean;
                assert!((0.0..0.05).contains(&shortfall), "{kind}, {after:?}: {shortfall}");
            }
            assert_eq!(curve.last().unwrap().1.mean, spread.coverage());
        }
    }

    #[test]
    fn different_durations_use_log_scale() {
        let run = |latency| {
            let (graph, _) = topology::build(Kind::Circular, 100, 1).unwrap();
            let outcome = Experiment { latency, ..Experiment::default() }.run(&graph).unwrap();
            RunMetrics::of(outcome.into(), &Accounting::default(), &Spreading::default())
        };
        let (fast, slow) = (run(Duration::from_millis(1)), run(Duration::from_millis(100)));
        let scale = Scale::of(&[vec![&fast], vec![&slow]]);
        assert!(scale.is_log);
        // The fast run takes 50 ms, a hundredth of the slow one, but must still get many samples.
        let early = scale.moments.iter().filter(|after| **after < Duration::from_millis(50));
        assert!((20..80).contains(&early.count()), "{:?}", scale.moments);
    }
}
