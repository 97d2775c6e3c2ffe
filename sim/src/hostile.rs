//! Randomised fault testing: checks that the protocol's guarantees hold with a given strategy, in
//! scenarios generated from seeds.
//!
//! A scenario has 2 to 64 nodes and up to 45 simulated seconds of faults: loss, delay, duplication,
//! reordering, corruption, partitions, crashes, restarts, pauses, clock steps, replays, narrow links
//! and tiny limits. Repair is on. The simulator checks its invariants after every step. Once the
//! faults end, every live node must get every message, and the network must become quiet.
//!
//! ```no_run
//! gossip_sim::hostile::check("push:fanout=2".parse()?, 1..3)?;
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

use std::fmt;

use gossip_protocol::StrategyChoice;
use plan::{Plan, draw};

// The parts of a scenario, for this project's own tests. Not a stable API.
#[doc(hidden)]
pub mod plan;

/// Runs the scenario of each seed with this strategy on all nodes.
///
/// The timeouts assume that the strategy's timers delay a message by a few seconds at most. An idle
/// node may send 20 datagrams per second if its strategy
/// [polls](gossip_protocol::strategy::Strategy::polls_when_idle), and otherwise little more than
/// heartbeats. Some scenarios use encryption if this crate's `encryption` feature is on.
///
/// # Errors
///
/// Returns the first scenario in which a guarantee is broken. Within one version, the same seed
/// fails in the same way.
pub fn check(
    strategy: StrategyChoice,
    seeds: impl IntoIterator<Item = u64>,
) -> Result<(), ScenarioError> {
    seeds.into_iter().try_for_each(|seed| {
        let mut plan = Plan::random(seed, &draw::hazards::ALL);
        plan.options.spreading.strategy = strategy;
        let (_log, result) = plan.run_traced();
        result.map(drop).map_err(|reason| ScenarioError { seed, strategy, reason })
    })
}

/// A scenario in which a guarantee was broken.
#[derive(Clone, PartialEq, Eq, thiserror::Error)]
#[error("{strategy} fails the hostile scenario of seed {seed}: {reason}")]
#[non_exhaustive]
pub struct ScenarioError {
    /// The seed of the scenario.
    pub seed: u64,
    /// The strategy of its nodes.
    pub strategy: StrategyChoice,
    /// What went wrong.
    pub reason: String,
}

impl fmt::Debug for ScenarioError {
    /// The same as `Display`, which is what a failed test should show.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}
