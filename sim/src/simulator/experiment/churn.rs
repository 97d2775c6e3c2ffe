//! Draws the crashes and restarts of [`Churn`]. Times count from the start of its lead-in.
//!
//! At the rate r and the downtime d, a fraction r·d / (1 + r·d) of the nodes is down in the long
//! run. The lead-in starts from that state.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use rand::rngs::Xoshiro256PlusPlus;
use rand::{RngExt, SeedableRng};

use super::{Churn, Experiment};

/// An arbitrary constant that is mixed into the noise seed, so that churn has its own random
/// stream.
const STREAM: u64 = u64::from_be_bytes(*b"churning");

/// One step of churn.
#[derive(Clone, Copy, Debug)]
pub(super) enum Step {
    /// A crash of this node is proposed. If the caller accepts it, because the node is running and
    /// is not the fixed origin, it must call [`ChurnSchedule::on_crash`].
    Crash(u32),
    Restart(u32),
}

/// The pending crashes and restarts, generated lazily.
#[derive(Debug)]
pub(super) struct ChurnSchedule {
    churn: Churn,
    /// When nodes stop crashing.
    end: Duration,
    /// The time of the next crash; `None` after the end.
    crash_at: Option<Duration>,
    /// The pending restarts. Appending keeps them in order of time, because the downtime is fixed.
    restarts: VecDeque<(Duration, u32)>,
    /// The restart time of each node that churn has crashed. An entry in `restarts` that does not
    /// match this map has been cancelled.
    down: BTreeMap<u32, Duration>,
    rng: Xoshiro256PlusPlus,
}

impl ChurnSchedule {
    pub(super) fn new(
        churn: Churn,
        lead_in: Duration,
        experiment: &Experiment,
        nodes: u32,
    ) -> Self {
        let mut schedule = Self {
            churn,
            end: lead_in + Churn::period(experiment),
            crash_at: None,
            restarts: VecDeque::new(),
            down: BTreeMap::new(),
            rng: Xoshiro256PlusPlus::seed_from_u64(experiment.seeds.noise ^ STREAM),
        };
        schedule.draw_crash(Duration::ZERO, nodes);
        schedule
    }

    /// Draws which of the `candidates` are down at a moment of the steady state, and schedules
    /// their restarts. Each is at a random point of its downtime. Call it before any other method.
    pub(super) fn draw_down(&mut self, candidates: impl Iterator<Item = u32>) -> Vec<u32> {
        let downtime_us = (self.churn.downtime.as_micros() as u64).max(1);
        for node in candidates {
            if self.rng.random::<f64>() < self.churn.down_fraction() {
                let restart_at = Duration::from_micros(self.rng.random_range(1..=downtime_us));
                self.restarts.push_back((restart_at, node));
                self.down.insert(node, restart_at);
            }
        }

        self.restarts.make_contiguous().sort_unstable();
        self.down.keys().copied().collect()
    }

    /// Returns the next step and its time, if it is due by `until`. A crash may hit any node from 1
    /// to `nodes`. The caller skips crashes of nodes that are not running, so the crash rate per
    /// running node is constant.
    pub(super) fn next(&mut self, until: Duration, nodes: u32) -> Option<(Duration, Step)> {
        // Restarts that precede the next crash come first.
        let limit = self.crash_at.map_or(until, |at| at.min(until));
        while let Some((at, node)) = self.restarts.pop_front_if(|(at, _)| *at <= limit) {
            if self.down.get(&node) == Some(&at) {
                self.down.remove(&node);
                return Some((at, Step::Restart(node)));
            }
        }
        let at = self.crash_at.filter(|at| *at <= until)?;
        self.draw_crash(at, nodes);
        Some((at, Step::Crash(self.rng.random_range(1..=nodes))))
    }

    /// Records that a node crashed, and schedules its restart.
    pub(super) fn on_crash(&mut self, at: Duration, node: u32) {
        let restart_at = at + self.churn.downtime;
        self.restarts.push_back((restart_at, node));
        self.down.insert(node, restart_at);
    }

    /// Cancels the restart of a node that an incident has killed or removed. Returns whether one was due.
    pub(super) fn cancel_restart(&mut self, node: u32) -> bool {
        self.down.remove(&node).is_some()
    }

    /// Draws the time of the next crash, an exponentially distributed wait from `after`.
    fn draw_crash(&mut self, after: Duration, nodes: u32) {
        let rate = self.churn.rate_per_second * f64::from(nodes);
        let seconds = -(1.0 - self.rng.random::<f64>()).ln() / rate;
        // Whole microseconds hide the last digits of `ln`, which differ between platforms.
        let wait = Duration::from_micros(((seconds * 1e6).round() as u64).max(1));
        self.crash_at = Some(after + wait).filter(|at| rate > 0.0 && *at < self.end);
    }
}
