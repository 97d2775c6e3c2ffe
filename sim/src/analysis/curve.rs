//! The curve of many messages: the share of nodes that have one, by the time since its sending.

use std::time::Duration;

use super::{Measured, Message};
use crate::analysis::metrics::Estimate;
use crate::simulator::experiment::STEPS;

/// The points of a curve, beside the one at its beginning.
const POINTS: u32 = 100;
/// Where one curve takes so many times as long as another, an even scale has no room for the shorter one.
const EVEN_MAX: f64 = 20.0;

/// A moment of a curve: when, and the coverage of all runs by then.
pub type Point = (Duration, Estimate);

/// Moments to draw several curves by.
#[derive(Clone, Debug, PartialEq)]
pub struct Scale {
    /// The moments.
    pub moments: Vec<Duration>,
    /// Whether each is as many times as late as the one before.
    pub is_log: bool,
}

impl Scale {
    /// The scale on which the curves of all these runs can be seen, each group of which gives one.
    #[must_use]
    pub fn of(groups: &[Vec<&Measured>]) -> Self {
        let ends: Vec<f64> = groups.iter().map(|runs| end(runs).as_secs_f64()).collect();
        let end = ends.iter().copied().fold(0.0, f64::max);
        let shortest = ends.iter().copied().filter(|end| *end > 0.0).fold(end, f64::min);
        let is_log = end > shortest * EVEN_MAX;
        // The first node that gets a message gets it long before the last one.
        let first = shortest / EVEN_MAX;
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

/// The coverage at these moments: the mean of all runs, each of which is the mean of its messages.
#[must_use]
pub fn curve(runs: &[&Measured], moments: &[Duration]) -> Vec<Point> {
    let at = |after: &Duration| {
        let mean = |run: &&Measured| {
            let shares = run.messages.iter().map(|message| coverage(message, *after));
            shares.sum::<f64>() / run.messages.len().max(1) as f64
        };
        let runs: Vec<f64> = runs.iter().map(mean).collect();
        Some((*after, Estimate::of(&runs)?))
    };
    moments.iter().filter_map(at).collect()
}

/// The last time at which a message of these runs came to a node, as far as its steps tell.
fn end(runs: &[&Measured]) -> Duration {
    let messages = runs.iter().flat_map(|run| &run.messages);
    let last = messages.filter_map(|message| message.reached_after.iter().flatten().max());
    last.copied().max().unwrap_or_default()
}

/// The share of nodes that had the message by then. Between two steps it is taken to rise evenly.
fn coverage(message: &Message, after: Duration) -> f64 {
    let last = message.reached as f64 / message.nodes.max(1) as f64;
    let mut before = (Duration::ZERO, 1.0 / message.nodes.max(1) as f64);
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
