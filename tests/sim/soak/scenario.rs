//! The five scenarios of a seed, run so that they continue after a miss.

use std::panic::{UnwindSafe, catch_unwind};

use gossip_protocol::StrategyChoice;
use gossip_sim::simulator::bounds::MissPolicy;

use crate::findings::Findings;
use crate::plan::{self, Plan};
use crate::{caught_up, churn, hazards, history};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Scenario {
    /// A hostile scenario. Only this one draws limits and timeouts.
    Faults,
    /// Joins, stops and partitions in a cluster.
    Churn,
    /// Mass joins and restarts.
    CaughtUp,
    /// A start under traffic.
    Busy,
    /// Outages of nodes that keep a history on disk.
    History,
}

impl Scenario {
    pub(super) const ALL: [Self; 5] =
        [Self::Faults, Self::Churn, Self::CaughtUp, Self::Busy, Self::History];

    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Faults => "faults",
            Self::Churn => "churn",
            Self::CaughtUp => "caught_up",
            Self::Busy => "busy",
            Self::History => "history",
        }
    }

    pub(super) fn named(name: &str) -> Self {
        let names = Self::ALL.map(Self::name).join(", ");
        let found = Self::ALL.into_iter().find(|scenario| scenario.name() == name);
        found.unwrap_or_else(|| panic!("unknown scenario `{name}`; expected one of {names}"))
    }

    pub(super) fn run(self, seed: u64) -> Findings {
        catch_panic(|| match self {
            Self::Faults => run_plan(&plan_from_env(seed)),
            Self::Churn => churn::run_with(seed, MissPolicy::Continue),
            Self::CaughtUp => caught_up::run_with(seed, MissPolicy::Continue),
            Self::Busy => caught_up::busy::run_with(seed, MissPolicy::Continue),
            Self::History => history::run_with(seed, MissPolicy::Continue),
        })
    }

    /// The command that repeats [`Scenario::run`].
    pub(super) fn replay_command(self, seed: u64) -> String {
        let command = format!("scripts/soak --replay {seed} {}", self.name());
        if self != Self::Faults {
            return command;
        }

        let strategy = strategy_from_env(seed);
        let hazards = hazards::names_of(&hazards::enabled());
        format!("GOSSIP_STRATEGY={strategy} GOSSIP_HAZARDS={hazards} {command}")
    }
}

/// Runs a hostile scenario, and writes its trace if it has one.
pub(super) fn run_plan(plan: &Plan) -> Findings {
    let report = plan.run(MissPolicy::Continue);

    if let Some(file) = crate::trace_file().filter(|_| plan.options.traced) {
        std::fs::write(file, report.trace.join("\n")).expect("the trace can be written");
    }
    report.into()
}

/// Turns a panic into a violation. The panic hook has already printed its message.
pub(super) fn catch_panic(run: impl FnOnce() -> Findings + UnwindSafe) -> Findings {
    let on_panic = |_| Findings { violation: Some("panicked".into()), ..Findings::default() };
    catch_unwind(run).unwrap_or_else(on_panic)
}

/// The hostile scenario of a seed, whatever the environment says.
pub(super) fn standard_plan(seed: u64) -> Plan {
    let mut plan = Plan::random(seed, &hazards::all());
    plan.options.spreading.strategy = standard_strategy(seed);
    plan
}

fn plan_from_env(seed: u64) -> Plan {
    let mut plan = Plan::random(seed, &hazards::enabled());
    plan.options.spreading.strategy = strategy_from_env(seed);
    plan.options.traced = crate::trace_file().is_some();
    plan
}

/// A third of the seeds use a tree per sender, and the others the flood.
fn standard_strategy(seed: u64) -> StrategyChoice {
    if seed.is_multiple_of(3) {
        plan::strategy_named("tree:roots=separate")
    } else {
        StrategyChoice::default()
    }
}

fn strategy_from_env(seed: u64) -> StrategyChoice {
    match std::env::var_os("GOSSIP_STRATEGY") {
        Some(_) => plan::strategy_from_env(),
        None => standard_strategy(seed),
    }
}
