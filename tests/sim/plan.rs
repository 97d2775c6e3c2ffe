//! Runs hostile scenarios with the strategy in `GOSSIP_STRATEGY`, and says how to replay a failure.

use gossip_protocol::StrategyChoice;
pub(crate) use gossip_sim::hostile::plan::{Outcome, Plan};

use super::hazards::{self, Hazard};

/// A run that went wrong: what happened, and the line that replays it.
#[derive(Clone, Debug, thiserror::Error)]
#[error(
    "seed {seed}: {wrong}\n\
     replay: GOSSIP_STRATEGY={strategy} GOSSIP_HAZARDS={hazards} GOSSIP_SEED={seed} cargo nextest run --test sim random_faults --no-capture"
)]
pub(crate) struct Failure {
    /// The seed of its plan.
    pub(crate) seed: u64,
    /// The names of the hazards that may be in it.
    pub(crate) hazards: String,
    /// How messages spread in it.
    pub(crate) strategy: StrategyChoice,
    /// The promise that was broken.
    pub(crate) wrong: String,
}

impl Failure {
    pub(crate) fn new(seed: u64, hazards: &[Hazard], wrong: &str) -> Self {
        let hazards = hazards::names_of(hazards);
        Self { seed, hazards, strategy: strategy_asked_for(), wrong: wrong.to_owned() }
    }
}

/// The strategy that `GOSSIP_STRATEGY` names, or the flood.
pub(crate) fn strategy_asked_for() -> StrategyChoice {
    let text = std::env::var("GOSSIP_STRATEGY").unwrap_or_default();
    if text.is_empty() { StrategyChoice::default() } else { strategy_named(&text) }
}

/// A built-in strategy, or that of the tutorial.
pub(crate) fn strategy_named(text: &str) -> StrategyChoice {
    // It fails from the second time on.
    let _ = gossip_protocol::strategy::register(super::tutorial::factory());
    text.parse().expect("a strategy")
}

/// The scenario of a seed, in which these hazards are drawn as well.
pub(crate) fn random(seed: u64, hazards: &[Hazard]) -> Plan {
    let mut plan = Plan::random(seed, hazards);
    plan.options.spreading.strategy = strategy_asked_for();
    plan
}

/// Plays a plan, and checks all promises.
pub(crate) fn run(plan: &Plan) -> Result<Outcome, Failure> {
    run_traced(plan).1
}

/// The same, with a line for everything that happened, if the options say so.
pub(crate) fn run_traced(plan: &Plan) -> (Vec<String>, Result<Outcome, Failure>) {
    let ((trace, result), strategy) = (plan.run_traced(), plan.options.spreading.strategy);
    let failure =
        |wrong: String| Failure { strategy, ..Failure::new(plan.seed, &plan.hazards, &wrong) };
    (trace, result.map_err(failure))
}
