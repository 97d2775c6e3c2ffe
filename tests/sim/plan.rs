//! Runs hostile scenarios with the strategy in `GOSSIP_STRATEGY`, and reports how to replay a
//! failure.
//!
//! A hostile scenario, or [`Plan`], is a random network and schedule of faults, drawn from a seed.
//! A *hazard* is an optional part of a scenario, such as encryption or hosts with narrow links.

use gossip_protocol::StrategyChoice;
pub(crate) use gossip_sim::hostile::plan::{Outcome, Plan};

use super::hazards::{self, Hazard};

/// A failed run. Its message includes the command that replays it.
#[derive(Clone, Debug, thiserror::Error)]
#[error(
    "seed {seed}: {violation}\n\
     replay: GOSSIP_STRATEGY={strategy} GOSSIP_HAZARDS={hazards} GOSSIP_SEED={seed} cargo test --test sim -- --ignored --exact random_faults --nocapture"
)]
pub(crate) struct Failure {
    /// The seed of the scenario.
    pub(crate) seed: u64,
    /// The names of the enabled hazards.
    pub(crate) hazards: String,
    /// The broadcast strategy.
    pub(crate) strategy: StrategyChoice,
    /// The invariant that was violated.
    pub(crate) violation: String,
}

impl Failure {
    pub(crate) fn new(seed: u64, hazards: &[Hazard], violation: &str) -> Self {
        let hazards = hazards::names_of(hazards);
        Self { seed, hazards, strategy: strategy_from_env(), violation: violation.to_owned() }
    }
}

/// The strategy that `GOSSIP_STRATEGY` names, or the flood.
pub(crate) fn strategy_from_env() -> StrategyChoice {
    let text = std::env::var("GOSSIP_STRATEGY").unwrap_or_default();
    if text.is_empty() { StrategyChoice::default() } else { strategy_named(&text) }
}

/// Parses the name of a built-in strategy, or of the tutorial's strategy in `examples/hush.rs`.
pub(crate) fn strategy_named(text: &str) -> StrategyChoice {
    // Registration fails harmlessly if an earlier call has registered the strategy.
    let _ = gossip_protocol::strategy::register(super::tutorial::factory());
    text.parse().expect("a strategy")
}

/// Generates the scenario of a seed, with these hazards enabled.
pub(crate) fn random(seed: u64, hazards: &[Hazard]) -> Plan {
    let mut plan = Plan::random(seed, hazards);
    plan.options.spreading.strategy = strategy_from_env();
    plan
}

/// Runs a scenario and checks all invariants.
pub(crate) fn run(plan: &Plan) -> Result<Outcome, Failure> {
    run_traced(plan).1
}

/// Like [`run`], and also returns one line per event if `options.traced` is set.
pub(crate) fn run_traced(plan: &Plan) -> (Vec<String>, Result<Outcome, Failure>) {
    let ((trace, result), strategy) = (plan.run_traced(), plan.options.spreading.strategy);
    let failure = |violation: String| Failure {
        strategy,
        ..Failure::new(plan.seed, &plan.hazards, &violation)
    };
    (trace, result.map_err(failure))
}
