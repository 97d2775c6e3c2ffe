//! Coverage as a function of time since sending, averaged over messages and runs.

use std::time::Duration;

use super::metrics::{Message, STEPS, coverage};
use super::statistics::Estimate;
use super::summary::Measured;

/// The number of points in a curve, excluding the first.
const POINTS: u32 = 100;
/// If the durations of two curves differ by more than this factor, a linear axis hides the shorter
/// one.
const LINEAR_RATIO_MAX: f64 = 20.0;

/// A time, and the mean coverage of all runs at that time.
pub type Point = (Duration, Estimate);

/// A time axis shared by several curves.
#[derive(Clone, Debug, PartialEq)]
pub struct Scale {
    /// The sample times, in ascending order.
    pub moments: Vec<Duration>,
    /// Whether the times are spaced logarithmically.
    pub is_log: bool,
}

impl Scale {
    /// Chooses an axis that shows every curve. Each group of runs is one curve.
    #[must_use]
    pub fn of(groups: &[Vec<&Measured>]) -> Self {
        let ends: Vec<f64> = groups.iter().map(|runs| end(runs).as_secs_f64()).collect();
        let end = ends.iter().copied().fold(0.0, f64::max);
        let shortest = ends.iter().copied().filter(|end| *end > 0.0).fold(end, f64::min);
        let is_log = end > shortest * LINEAR_RATIO_MAX;
        // The first delivery is much earlier than the last.
        let first = shortest / LINEAR_RATIO_MAX;
        let moment = |point: u32| {
            let share = f64::from(point) / f64::from(POINTS);
            Duration::from_secs_f64(if is_log {
                first * (end / first).powf(share)
            } else {
                end * share
            })
        };
        Self { moments: (0..=POINTS).map(moment).collect(), is_log }
    }
}

/// Returns the coverage at each time, averaged over the messages of a run and then over runs.
#[must_use]
pub fn curve(runs: &[&Measured], moments: &[Duration]) -> Vec<Point> {
    let at = |after: &Duration| {
        let mean = |run: &&Measured| {
            let shares = run.messages.iter().map(|message| interpolated_coverage(message, *after));
            shares.sum::<f64>() / run.messages.len().max(1) as f64
        };
        let runs: Vec<f64> = runs.iter().map(mean).collect();
        Some((*after, Estimate::of(&runs)?))
    };
    moments.iter().filter_map(at).collect()
}

/// The latest time at which any message reached a level in [`STEPS`].
fn end(runs: &[&Measured]) -> Duration {
    let messages = runs.iter().flat_map(|run| &run.messages);
    let last = messages.filter_map(|message| message.reached_after.iter().flatten().max());
    last.copied().max().unwrap_or_default()
}

/// The coverage at a time, interpolated linearly between the levels in [`STEPS`].
fn interpolated_coverage(message: &Message, after: Duration) -> f64 {
    let last = coverage(message.reached, message.nodes);
    let mut before = (Duration::ZERO, coverage(1, message.nodes.max(1)));
    for (share, time) in STEPS.iter().zip(message.reached_after) {
        let Some(time) = time else { return last };
        if time > after {
            let (from, low) = before;
            let passed = (after - from).as_secs_f64() / (time - from).as_secs_f64();
            return low + (share - low).max(0.0) * passed;
        }
        before = (time, share.max(before.1));
    }
    last
}

#[cfg(test)]
mod tests {
    use gossip_protocol::Spreading;

    use super::*;
    use crate::simulator::experiment::Experiment;
    use crate::topology::{self, Kind};

    #[test]
    fn a_curve_rises_from_one_node_to_all() {
        let (graph, _) = topology::build(Kind::Circular, 100, 1).unwrap();
        let outcome = Experiment::default().run(&graph).unwrap();
        let run = Measured::of(outcome.into(), &Spreading::default());
        let scale = Scale::of(&[vec![&run]]);
        let end = Duration::from_millis(50);
        assert_eq!((scale.is_log, scale.moments.last()), (false, Some(&end)));
        let curve = curve(&[&run], &scale.moments);
        assert_eq!((curve[0].1.mean, curve[POINTS as usize].1.mean), (0.01, 1.0));
        assert!(curve.windows(2).all(|pair| pair[0].1.mean <= pair[1].1.mean));
        // A ring is covered at the same speed all the time.
        for (after, estimate) in curve {
            let expected = after.as_secs_f64() / end.as_secs_f64();
            assert!((estimate.mean - expected).abs() < 0.03, "{after:?}: {}", estimate.mean);
        }
    }

    #[test]
    fn curves_of_very_different_length_have_a_scale_that_shows_both() {
        let run = |latency| {
            let (graph, _) = topology::build(Kind::Circular, 100, 1).unwrap();
            let outcome = Experiment { latency, ..Experiment::default() }.run(&graph).unwrap();
            Measured::of(outcome.into(), &Spreading::default())
        };
        let (fast, slow) = (run(Duration::from_millis(1)), run(Duration::from_millis(100)));
        let scale = Scale::of(&[vec![&fast], vec![&slow]]);
        assert!(scale.is_log);
        let by_then = scale.moments.iter().filter(|after| **after < Duration::from_millis(50));
        assert!((20..80).contains(&by_then.count()), "{:?}", scale.moments);
    }
}
