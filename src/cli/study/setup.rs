//! Describes the setup of a run: the headline above its results, and the same as JSON.

use std::time::Duration;

use gossip_protocol::StrategyChoice;
use gossip_sim::simulator::experiment::{Experiment, Until};

use crate::api;
use crate::cli::Error;
use crate::cli::args::strategy_options;
use crate::cli::render::count;
use crate::cli::render::faults::effect_text;
use crate::cli::render::time::{self, micros};
use crate::experiment::topology::BuiltTopology;
use crate::experiment::{Backend, Case};

/// The network and conditions of a case's first run.
#[derive(Debug)]
pub(crate) struct Setup<'a> {
    pub(crate) topology: &'a BuiltTopology,
    /// The seeds as text: `seed 7, graph seed 8`.
    pub(crate) seeds: String,
    pub(crate) experiment: Experiment,
    pub(crate) backend: Backend,
}

impl<'a> Setup<'a> {
    /// The setup of a single run.
    pub(crate) fn single(case: &'a Case, seed: u64) -> Result<Self, Error> {
        Self::new(case, seed, format!("seed {seed}"))
    }

    /// The setup of `runs` runs with consecutive seeds.
    pub(crate) fn repeated(case: &'a Case, first: u64, runs: u32) -> Result<Self, Error> {
        let last = first + (u64::from(runs) - 1);
        Self::new(case, first, format!("seeds {first} to {last}"))
    }

    fn new(case: &'a Case, seed: u64, mut seeds: String) -> Result<Self, Error> {
        let Case { scenario, topology, backend, .. } = case;
        for (name, fixed) in [("graph", scenario.graph_seed), ("noise", scenario.noise_seed)] {
            seeds.extend(fixed.map(|seed| format!(", {name} seed {seed}")));
        }
        let mut experiment = case.experiment(seed)?;
        // Processes add no delay by default.
        if *backend == Backend::Processes && !scenario.timeline.has_delay() {
            experiment.latency = Duration::ZERO;
        }
        Ok(Self { topology, seeds, experiment, backend: *backend })
    }

    /// The whole setup on one line.
    pub(crate) fn headline(&self) -> String {
        let Self { seeds, experiment, .. } = self;
        let relays = match experiment.spreading.strategy == StrategyChoice::default() {
            true => format!(", relays limit {}", experiment.relays),
            // Other strategies ignore the limit.
            false => String::new(),
        };
        let spreading = strategy_options::text(&experiment.spreading);
        format!("{} by {spreading}{relays}, {seeds}", self.messages())
    }

    /// The headline without the strategy, for a comparison of strategies.
    pub(crate) fn common_headline(&self) -> String {
        let switches = strategy_options::switches_text(&self.experiment.spreading);
        format!("{}{switches}, {}", self.messages(), self.seeds)
    }

    /// The workload, the network and its links.
    fn messages(&self) -> String {
        let Self { topology, experiment, .. } = self;
        let latency = time::span(experiment.latency);
        let hop = match self.backend {
            Backend::Processes if experiment.latency.is_zero() => "processes".into(),
            Backend::Processes => format!("processes, {latency} added per hop"),
            Backend::Simulator if experiment.hop_times.is_empty() => format!("{latency} per hop"),
            Backend::Simulator => "measured hop times".into(),
        };
        let effect = effect_text(&experiment.effect);
        let warm_up = match experiment.warm_up {
            0 if experiment.skips_greetings() => " without initial handshakes".into(),
            0 => String::new(),
            _ => " after a warm-up".into(),
        };
        format!(
            "{}: {}{}{warm_up} on {} ({})",
            topology.text(),
            count(experiment.messages, "message"),
            experiment.from.map_or(String::new(), |node| format!(" from node {node}")),
            count(topology.nodes(), "node"),
            if effect.is_empty() { hop } else { format!("{hop}, {effect}") },
        )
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
            greetings_left_out: experiment.skips_greetings(),
            time_limit_us: micros(experiment.within),
        }
    }
}
