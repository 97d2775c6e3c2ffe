//! What happens when a run exceeds an internal bound on time or traffic. Not a stable API.
//!
//! Such a bound detects regressions, but is not promised to users. Exceeding it is a *miss*. By
//! default, a miss fails the run like any violation. A soak records it and continues instead, so that
//! a slow run is still checked for losses. At ten times the bound, every run fails.
//!
//! Only a check that names a [`Bound`] can be missed. Every other failed check is a violation.

use std::cell::OnceCell;
use std::error::Error;
use std::fmt;
use std::time::Duration;

use gossip_protocol::NodeId;

use super::Simulation;

/// The multiple of a bound at which a miss becomes a violation.
const VIOLATION_FACTOR: f64 = 10.0;

/// An internal bound on time or traffic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Bound {
    /// The time until the network is connected and every node has every message.
    Delivery,
    /// The time until every subscriber has read each message or a gap.
    Reading,
    /// The time until nodes have caught up.
    CatchUp,
    /// The time until the network is at rest.
    Rest,
    /// The datagrams per second at rest.
    IdleTraffic,
    /// The time for which a send window stays closed.
    SendWindow,
    /// The time for which flow control waits on a broken link.
    BrokenLink,
    /// The time for which a missing message holds back later ones.
    GapDelay,
    /// How often a node's timer fires in a second.
    Ticks,
}

impl Bound {
    const COUNT: usize = Self::Ticks as usize + 1;
}

/// What a run does after a miss.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum MissPolicy {
    /// It fails.
    #[default]
    Fail,
    /// It records the miss and continues.
    Continue,
}

/// An exceeded bound.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Miss {
    /// The bound.
    pub bound: Bound,
    /// The virtual time since the start.
    pub at: Duration,
    /// The node that exceeded the bound; `None` for the network as a whole.
    pub node: Option<NodeId>,
    /// A description of the miss.
    pub what: String,
}

impl Miss {
    pub(super) fn of_node(bound: Bound, at: u64, node: NodeId, what: String) -> Self {
        Self { bound, at: Duration::from_nanos(at), node: Some(node), what }
    }
}

impl fmt::Display for Miss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { bound, at, node, what } = self;
        match node {
            Some(node) => write!(f, "{bound:?} after {at:?}: node {node} {what}"),
            None => write!(f, "{bound:?} after {at:?}: {what}"),
        }
    }
}

/// The misses of a run. Checks only borrow the simulation.
#[derive(Debug, Default)]
pub(super) struct Misses {
    policy: MissPolicy,
    /// The first miss of each bound. An overdue wait exceeds its bound again at every step.
    first: [OnceCell<Miss>; Bound::COUNT],
}

impl Misses {
    /// Records a measurement of `factor` times its bound. An error describes why the run must fail.
    pub(super) fn record(&self, miss: Miss, factor: f64) -> Result<(), String> {
        if self.policy == MissPolicy::Fail {
            return Err(miss.what);
        }
        if factor >= VIOLATION_FACTOR {
            return Err(format!("{} ({factor:.0} times the bound)", miss.what));
        }

        self.first[miss.bound as usize].get_or_init(|| miss);
        Ok(())
    }
}

impl Simulation {
    /// Sets what the run does after a miss. Not a stable API.
    #[doc(hidden)]
    pub fn set_miss_policy(&mut self, policy: MissPolicy) {
        self.checker.misses.policy = policy;
    }

    /// The first miss of each bound, in order of time. Not a stable API.
    #[doc(hidden)]
    #[must_use]
    pub fn missed_bounds(&self) -> Vec<Miss> {
        let recorded = self.checker.misses.first.iter().filter_map(OnceCell::get);
        let mut misses: Vec<Miss> = recorded.cloned().collect();
        misses.sort_by_key(|miss| miss.at);
        misses
    }

    /// Reports a measurement of `factor` times its bound. Not a stable API.
    ///
    /// # Errors
    ///
    /// If the run must fail.
    #[doc(hidden)]
    pub fn on_exceeded(&self, bound: Bound, factor: f64, what: String) -> Result<(), String> {
        self.checker.misses.record(Miss { bound, at: self.elapsed(), node: None, what }, factor)
    }

    /// Advances in steps until there is no `problem`, which should take at most `within`. Not a
    /// stable API.
    ///
    /// # Errors
    ///
    /// As [`Simulation::run_for`] and [`Simulation::on_exceeded`].
    #[doc(hidden)]
    pub fn converge(
        &mut self,
        bound: Bound,
        within: Duration,
        step: Duration,
        problem: impl Fn(&Self) -> Option<String>,
    ) -> Result<(), Box<dyn Error>> {
        let began = self.elapsed();

        while let Some(problem) = problem(self) {
            let waited = self.elapsed() - began;
            if waited >= within {
                let what = format!("{problem}, after a wait of {waited:?}");
                self.on_exceeded(bound, waited.div_duration_f64(within), what)?;
            }

            self.run_for(step)?;
        }
        Ok(())
    }
}
