//! Describes the setup of a run: the headline above its results, and the same as JSON.

use std::collections::BTreeSet;

use gossip_protocol::StrategyChoice;
use gossip_sim::simulator::experiment::{Churn, Experiment, Until};

use super::workload;
use crate::api;
use crate::cli::Error;
use crate::cli::args::strategy_options;
use crate::cli::render::count;
use crate::cli::render::faults::effect_text;
use crate::cli::render::time::{self, micros};
use crate::experiment::topology::BuiltTopology;
use crate::experiment::workload::WorkloadSpec;
use crate::experiment::{Backend, Case};

/// The network and conditions of a case's first run.
#[derive(Debug)]
pub(crate) struct Setup<'a> {
    pub(crate) topology: &'a BuiltTopology,
    /// The seeds as text: `seed 7, graph seed 8`.
    pub(crate) seeds: String,
    pub(crate) experiment: Experiment,
    pub(crate) workload: &'a WorkloadSpec,
    pub(crate) backend: Backend,
    /// Whether to say that repair is on, which the reader of a table may not expect.
    pub(crate) states_repair: bool,
}

impl<'a> Setup<'a> {
    /// The setup of a single run.
    pub(crate) fn single(case: &'a Case, seed: u64) -> Result<Self, Error> {
        Self::new(case, seed, format!("seed {seed}"))
    }

    /// The setup of `runs` runs with consecutive seeds.
    pub(crate) fn repeated(case: &'a Case, first: u64, runs: u32) -> Result<Self, Error> {
        let last = first + (u64::from(runs) - 1);
        Ok(Self {
            states_repair: true,
            ..Self::new(case, first, format!("seeds {first} to {last}"))?
        })
    }

    fn new(case: &'a Case, seed: u64, mut seeds: String) -> Result<Self, Error> {
        let Case { scenario, topology, backend, .. } = case;
        for (name, fixed) in [("graph", scenario.graph_seed), ("noise", scenario.noise_seed)] {
            seeds.extend(fixed.map(|seed| format!(", {name} seed {seed}")));
        }
        let experiment = case.experiment(seed)?;
        let workload = &scenario.workload;
        Ok(Self { topology, seeds, experiment, workload, backend: *backend, states_repair: false })
    }

    /// The whole setup on one line.
    pub(crate) fn headline(&self) -> String {
        let Self { seeds, experiment, .. } = self;
        let relays = match experiment.spreading.strategy == StrategyChoice::default() {
            true => format!(", relays limit {}", experiment.relays),
            // Other strategies ignore the limit.
            false => String::new(),
        };
        let (messages, strategy) = (self.messages(&self.hop()), experiment.spreading.strategy);
        format!("{messages} by {strategy}{}{relays}, {seeds}", self.switches())
    }

    /// The headline for `cases`, which differ from this setup only in strategy and backend.
    pub(crate) fn common_headline(&self, cases: &[Case]) -> String {
        let mut hop = self.hop();
        if cases.iter().any(|case| case.backend != self.backend) {
            hop += ", on processes added to the real hop time";
        }
        let rounds: BTreeSet<_> =
            cases.iter().filter_map(|it| it.scenario.strategy.round()).collect();
        let rounds: Vec<String> = rounds.into_iter().map(time::exact).collect();
        let rounds = match rounds.as_slice() {
            [] => String::new(),
            rounds => format!(", rounds of {}", rounds.join(" or ")),
        };
        format!("{}{}{rounds}, {}", self.messages(&hop), self.switches(), self.seeds)
    }

    /// Repair, and the other switches that are not at their defaults, each after a comma.
    fn switches(&self) -> String {
        let spreading = &self.experiment.spreading;
        let repair = if self.states_repair && spreading.repair { ", repair on" } else { "" };
        format!("{repair}{}", strategy_options::switches_text(spreading))
    }

    /// How long a hop takes.
    fn hop(&self) -> String {
        let experiment = &self.experiment;
        let regions = workload::regions(self.workload);
        let is_undelayed = regions.is_none() && experiment.latency.is_zero();
        let latency = regions.unwrap_or_else(|| time::span(experiment.latency));
        match self.backend {
            Backend::Processes if is_undelayed => "processes".into(),
            Backend::Processes => format!("processes, {latency} added per hop"),
            Backend::Simulator if experiment.hop_times.is_empty() => format!("{latency} per hop"),
            Backend::Simulator => "measured hop times".into(),
        }
    }

    /// The workload, the network and its links.
    fn messages(&self, hop: &str) -> String {
        let Self { topology, experiment, .. } = self;
        let effect = effect_text(&experiment.effect);
        let warm_up = match experiment.warm_up {
            0 if self.skips_greetings() => " without initial handshakes".into(),
            0 => String::new(),
            _ => " after a warm-up".into(),
        };
        format!(
            "{}: {}{}{}{warm_up} on {} ({}{})",
            topology.text(),
            count(experiment.messages, "message"),
            self.workload.size.map_or(String::new(), |it| format!(" of {}", workload::size(it))),
            experiment.from.map_or(String::new(), |node| format!(" from node {node}")),
            count(topology.nodes(), "node"),
            if effect.is_empty() { hop.to_owned() } else { format!("{hop}, {effect}") },
            workload::conditions(self.workload, topology, Churn::period(experiment)),
        )
    }

    /// Whether links start established, without handshakes.
    pub(crate) fn skips_greetings(&self) -> bool {
        self.experiment.skips_greetings() && self.workload.is_default(self.topology)
    }

    /// The setup as JSON.
    pub(crate) fn json(&self) -> api::Conditions {
        let Self { topology, experiment, .. } = self;
        api::Conditions {
            topology: topology.json(),
            node_count: topology.nodes(),
            message_count: experiment.messages,
            warm_up: experiment.warm_up,
            from: experiment.from,
            interval_us: micros(experiment.interval),
            relays: experiment.relays,
            spreading: strategy_options::json(&experiment.spreading),
            delay_us: micros(experiment.latency),
            jitter_us: micros(experiment.effect.jitter),
            loss: experiment.effect.loss,
            until: if experiment.until == Until::Covered { "covered" } else { "quiet" },
            greetings_left_out: self.skips_greetings(),
            time_limit_us: micros(experiment.within),
            workload: workload::json(self.workload, topology, Churn::period(experiment)),
        }
    }
}
