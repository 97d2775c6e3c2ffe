//! Simulated nodes with values.

use std::collections::BTreeMap;
use std::time::Duration;

use gossip_protocol::{
    AggregationId, AggregationInfo, AggregationTask, Effect, NodeId, PartnerChoice, StrategyChoice,
};
use gossip_sim::simulator::Simulation;
use gossip_sim::simulator::experiment::{Experiment, Seeds};
use gossip_sim::topology::Kind;
use rand::rngs::Xoshiro256PlusPlus;
use rand::{RngExt, SeedableRng};

use super::{Conditions, Nodes, Setting};
use crate::api;
use crate::cli::Error;
use crate::cli::args::{self, strategy_options};
use crate::cli::command::simulate::timeline::Course;
use crate::cli::render::fault_text::effect_text;
use crate::cli::render::{count, time_text};

const NODES_DEFAULT: u32 = 1_000;
/// The largest value that is drawn.
const DRAWN_MAX: f64 = 100.0;

/// A simulated network.
pub(crate) struct Simulated {
    simulation: Simulation,
    values: Vec<(NodeId, f64)>,
    setting: Setting,
}

impl Simulated {
    /// Nodes with these values, or with drawn ones.
    pub(crate) fn new(
        conditions: &Conditions,
        value_from: Option<impl Fn(NodeId) -> Result<f64, Error>>,
    ) -> Result<Self, Error> {
        let Conditions { topology, num_nodes, seed, timeline } = conditions;
        let seed = args::seed(*seed)?;
        let (seeds, spreading) = (Seeds::drawn_from(seed), strategy_options::Switches::default());
        let nodes = (*num_nodes, NODES_DEFAULT);
        let chosen = topology.chosen("simulate", nodes, &spreading, seeds.graph)?;
        let Course { latency, effect, incidents } = timeline.in_order(chosen.nodes())?;
        let among_all = chosen.partners == PartnerChoice::Everybody || chosen.kind == Kind::Full;
        let faults = if effect == Effect::default() {
            String::new()
        } else {
            format!(", {}", effect_text(&effect))
        };
        let setting = Setting {
            text: format!(
                "{}: {} ({} a hop{faults}), seed {seed}",
                chosen.text(),
                count(chosen.nodes(), "simulated node"),
                time_text::span(latency),
            ),
            json: api::World::Simulated { topology: chosen.json(), seed },
            among_all: among_all && faults.is_empty() && incidents.is_empty(),
            is_whole: true,
        };
        let experiment = Experiment {
            seeds,
            messages: 0,
            spreading: spreading.given(StrategyChoice::default(), chosen.partners),
            latency,
            links: chosen.particulars.links.clone(),
            effect,
            incidents,
            ..Experiment::default()
        };
        let mut simulation = experiment.begin(&chosen.graph).into_simulation();
        let mut rng = Xoshiro256PlusPlus::seed_from_u64(seeds.origins);
        let mut values = Vec::new();
        for node in (1..=simulation.nodes()).map(NodeId) {
            let drawn = rng.random_range(0.0..DRAWN_MAX);
            let value = value_from.as_ref().map_or(Ok(drawn), |value_from| value_from(node))?;
            simulation.ask(node.0, |node, _| node.set_value(value));
            values.push((node, value));
        }
        Ok(Self { simulation, values, setting })
    }
}

impl Nodes for Simulated {
    fn values(&self) -> &[(NodeId, f64)] {
        &self.values
    }

    fn start(&mut self, task: AggregationTask) -> Result<AggregationId, Error> {
        let started = self.simulation.ask(1, |node, now| node.aggregate(now, task)).flatten();
        Ok(started.expect("all nodes are up, and take part in none"))
    }

    fn pass(&mut self, time: Duration) -> Result<(), Error> {
        self.simulation.run_for(time).map_err(|violation| {
            Error::failed(
                "the simulation broke off",
                format!("a promise of the protocol was broken: {violation}"),
                "this is a bug: report the command line, with its --seed",
            )
        })
    }

    fn ask(&mut self, id: AggregationId, end: bool) -> BTreeMap<NodeId, Option<AggregationInfo>> {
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

    fn setting(&self) -> Setting {
        self.setting.clone()
    }
}
