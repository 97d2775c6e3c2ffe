//! Aggregation in the simulator.

use std::collections::BTreeMap;
use std::time::Duration;

use gossip_protocol::{
    AggregationId, AggregationInfo, AggregationTask, Effect, NodeId, PartnerChoice, Spreading,
    StrategyChoice,
};
use gossip_sim::simulator::Simulation;
use gossip_sim::simulator::experiment::{Experiment, RTTS_PER_ROUND, Seeds};
use gossip_sim::topology::Kind;
use rand::rngs::Xoshiro256PlusPlus;
use rand::{RngExt, SeedableRng};

use super::nodes::{Nodes, Setup};
use crate::api;
use crate::cli::Error;
use crate::cli::args;
use crate::cli::args::strategy_options::Switches;
use crate::cli::args::topology_choice::{TopologyWords, topology_error};
use crate::cli::render::faults::effect_text;
use crate::cli::render::{count, time};
use crate::cli::study::error::invariant_violated;
use crate::cli::study::fault_options::FaultOptions;
use crate::experiment::scenario::NODES_DEFAULT;
use crate::experiment::timeline::Schedule;
use crate::experiment::topology::BuiltTopology;
use crate::experiment::workload::WorkloadSpec;
use crate::experiment::{gaps, memory};

/// The upper bound of random values.
const RANDOM_VALUE_MAX: f64 = 100.0;

/// The options of the simulated network.
#[derive(Debug, clap::Args)]
pub(super) struct SimulationOptions {
    #[command(flatten)]
    topology: TopologyWords,
    /// Number of nodes [default: 1000, or the size of a topology file]
    #[arg(short, long, value_name = "N")]
    #[arg(value_parser = args::integer::<u32>(1..=10_000))]
    num_nodes: Option<u32>,
    /// Random seed that reproduces a run [default: random, and printed]
    #[arg(long, value_name = "S")]
    seed: Option<u64>,
    #[command(flatten)]
    faults: FaultOptions,
}

impl SimulationOptions {
    /// Builds the topology, unless the network would not fit in memory.
    fn build_topology(&self, switches: &Switches, seed: u64) -> Result<BuiltTopology, Error> {
        let nodes = self.num_nodes.unwrap_or(NODES_DEFAULT);
        if let Some(links) = self.topology.spec().estimate_links(nodes, &switches.spec()) {
            memory::check_network(nodes, links)?;
        }

        let built =
            self.topology.chosen("simulate", self.num_nodes, NODES_DEFAULT, switches, seed)?;
        gaps::check(&built, &self.faults.timeline, &WorkloadSpec::default())
            .map_err(|error| topology_error("simulate", error))?;
        memory::check_network(built.nodes(), built.graph.edge_count() as u64)?;
        Ok(built)
    }
}

/// A simulated network.
pub(super) struct Simulated {
    seed: u64,
    simulation: Simulation,
    values: Vec<(NodeId, f64)>,
    setup: Setup,
}

impl Simulated {
    /// Builds the network, with values from `value_from` or else random ones.
    pub(super) fn new(
        options: &SimulationOptions,
        value_from: Option<impl Fn(NodeId) -> Result<f64, Error>>,
    ) -> Result<Self, Error> {
        let SimulationOptions { seed, faults, .. } = options;
        let seed = args::seed(*seed)?;
        let seeds = Seeds::drawn_from(seed);
        let spreading = Switches::default();
        let chosen = options.build_topology(&spreading, seeds.graph)?;
        let Schedule { latency, effect, incidents } =
            faults.timeline.schedule(Some(chosen.nodes()))?;

        let experiment = Experiment {
            seeds,
            messages: 0,
            spreading: Spreading {
                // A new link would bypass the latencies of a file.
                healing: !chosen.has_latencies(),
                ..spreading.spec().resolve(StrategyChoice::default(), chosen.partners)
            },
            latency,
            links: chosen.particulars.links.clone(),
            effect,
            incidents,
            ..Experiment::default()
        };

        let is_uniform = chosen.partners == PartnerChoice::Everybody || chosen.kind == Kind::Full;
        let faults = if effect == Effect::default() {
            String::new()
        } else {
            format!(", {}", effect_text(&effect))
        };
        let setup = Setup {
            text: format!(
                "{}: {} ({} per hop{faults}), seed {seed}",
                chosen.text(),
                count(chosen.nodes(), "simulated node"),
                time::span(latency),
            ),
            json: api::World::Simulated { topology: chosen.json(), seed },
            is_uniform: is_uniform && faults.is_empty() && experiment.incidents.is_empty(),
            round_needed: RTTS_PER_ROUND * experiment.longest_rtt(None, Duration::ZERO),
            is_complete: true,
        };

        let mut simulation = experiment.begin(&chosen.graph).into_simulation();

        let mut rng = Xoshiro256PlusPlus::seed_from_u64(seeds.origins);
        let mut values = Vec::new();
        for node in (1..=simulation.nodes()).map(NodeId) {
            let random = rng.random_range(0.0..RANDOM_VALUE_MAX);
            let value = value_from.as_ref().map_or(Ok(random), |value_from| value_from(node))?;
            simulation.ask(node.0, |node, _| node.set_value(value));
            values.push((node, value));
        }

        Ok(Self { seed, simulation, values, setup })
    }
}

impl Nodes for Simulated {
    fn values(&self) -> &[(NodeId, f64)] {
        &self.values
    }

    fn start(&mut self, task: AggregationTask) -> Result<AggregationId, Error> {
        let started = self.simulation.ask(1, |node, now| node.aggregate(now, task)).flatten();
        Ok(started.expect("node 1 is up and has no other aggregation"))
    }

    fn advance(&mut self, time: Duration) -> Result<(), Error> {
        self.simulation.run_for(time).map_err(|violation| invariant_violated(self.seed, &violation))
    }

    fn poll(&mut self, id: AggregationId, end: bool) -> BTreeMap<NodeId, Option<AggregationInfo>> {
        let simulation = &mut self.simulation;
        let mut one = |node: NodeId| {
            let answer = simulation.ask(node.0, |node, _| {
                if end {
                    node.end_aggregation(id);
                }
                node.aggregation(id)
            });
            Some((node, answer?))
        };
        self.values.iter().filter_map(|(node, _)| one(*node)).collect()
    }

    fn setup(&self) -> Setup {
        self.setup.clone()
    }
}
