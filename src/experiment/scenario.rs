//! The description of a run: everything but its seed.

use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use gossip_protocol::{PartnerChoice, RELAYS_MAX, Spreading, StrategyChoice};
use gossip_sim::simulator::experiment::script::Operation;
use gossip_sim::simulator::experiment::{Chosen, Experiment, Incident, Seeds, Until};
use gossip_sim::topology::file::Release;
use serde::Deserialize;

use super::error::{Error, ScenarioError};
use super::inputs::Input;
use super::spreading::SpreadingSpec;
use super::timeline::{self, Schedule, Timeline};
use super::topology::{BuiltTopology, TopologySpec};
use super::workload::{self, TableOptions, WorkloadSpec};
use crate::settings::value::{self, deserializers, integer, keyword};

pub(crate) mod defaults;

/// The number of nodes unless the scenario or a topology file says otherwise.
pub(crate) const NODES_DEFAULT: u32 = 1_000;
/// The same if processes run the scenario.
pub(crate) const PROCESSES_DEFAULT: u32 = 32;
/// The number of unmeasured messages, if they change anything: see [`Scenario::warm_up()`].
const WARM_UP_DEFAULT: u32 = 1;
/// The valid values of [`Scenario::num_nodes`].
pub(crate) const NODES: RangeInclusive<u32> = 1..=1_000_000;
/// The valid values of [`Scenario::messages`].
pub(crate) const MESSAGES: RangeInclusive<u32> = 1..=100_000;
/// The valid numbers of unmeasured messages.
pub(crate) const WARM_UP: RangeInclusive<u32> = 0..=100_000;

/// The keys of a scenario, apart from those of its [`WorkloadSpec`] and [`Timeline`].
const KEYS: [&str; 23] = [
    "strategy",
    "topology",
    "undirected",
    "largest-piece",
    "separator",
    "columns",
    "map-column",
    "header",
    "encoding",
    "num-nodes",
    "messages",
    "warm-up",
    "from",
    "interval",
    "relays",
    "repair",
    "overlay",
    "partners",
    "round-phase",
    "until",
    "time-limit",
    "graph-seed",
    "noise-seed",
];

/// All keys of a scenario except `at`.
pub(crate) fn keys() -> impl Iterator<Item = &'static str> {
    KEYS.into_iter().chain(workload::KEYS.iter().copied()).chain(timeline::fault_keys())
}

/// The network, workload and faults of a run, for either backend.
///
/// It deserializes from a flat map with the names and value syntax of the flags of
/// `gossip simulate`. Missing keys take their defaults.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub(crate) struct Scenario {
    /// The broadcast strategy.
    pub(crate) strategy: StrategyChoice,
    /// Which nodes are linked.
    #[serde(flatten)]
    pub(crate) topology: TopologySpec,
    /// The number of nodes; `None` is `default_nodes`, or the size of a topology file.
    #[serde(deserialize_with = "num_nodes")]
    pub(crate) num_nodes: Option<u32>,
    /// [`NODES_DEFAULT`], or [`PROCESSES_DEFAULT`].
    #[serde(skip)]
    pub(crate) default_nodes: u32,
    /// The number of measured messages.
    #[serde(deserialize_with = "messages")]
    pub(crate) messages: u32,
    /// The number of unmeasured messages sent first.
    #[serde(deserialize_with = "warm_up")]
    pub(crate) warm_up: Option<u32>,
    /// The origin of all messages; `None` draws one for each.
    #[serde(deserialize_with = "origin")]
    pub(crate) from: Option<u32>,
    /// The time between messages.
    #[serde(deserialize_with = "interval")]
    pub(crate) interval: Duration,
    /// The most copies of a message that the flood sends on one link.
    #[serde(deserialize_with = "relays")]
    pub(crate) relays: u8,
    /// Repair, healing, partners and round phase.
    #[serde(flatten)]
    pub(crate) spreading: SpreadingSpec,
    /// When the run is complete.
    #[serde(deserialize_with = "until")]
    pub(crate) until: Until,
    /// When the run ends, complete or not; `None` is some time after its plan.
    #[serde(deserialize_with = "time")]
    pub(crate) time_limit: Option<Duration>,
    /// Fixes the graph across runs.
    #[serde(deserialize_with = "seed")]
    pub(crate) graph_seed: Option<u64>,
    /// Fixes partners, timers, losses and delays across runs.
    #[serde(deserialize_with = "seed")]
    pub(crate) noise_seed: Option<u64>,
    /// Message size, node settings, bandwidths, regions and churn.
    #[serde(flatten)]
    pub(crate) workload: WorkloadSpec,
    /// Faults and events. It takes all remaining keys, so it must be the last flattened field.
    #[serde(flatten)]
    pub(crate) timeline: Timeline,
}

deserializers! {
    num_nodes -> Option<u32> = |text| integer(text, NODES).map(Some);
    messages -> u32 = |text| integer(text, MESSAGES);
    warm_up -> Option<u32> = |text| integer(text, WARM_UP).map(Some);
    origin -> Option<u32> = |text| integer(text, 1..=u32::MAX).map(Some);
    interval -> Duration = value::event_time;
    time -> Option<Duration> = |text| value::simulated_time(text).map(Some);
    relays -> u8 = |text| integer(text, 1..=RELAYS_MAX);
    until -> Until = |text| keyword(text, &[("quiet", Until::Quiet), ("covered", Until::Covered)]);
    seed -> Option<u64> = |text| integer(text, 0..=u64::MAX).map(Some);
}

impl Default for Scenario {
    fn default() -> Self {
        let Experiment { messages, interval, relays, until, .. } = Experiment::default();
        Self {
            strategy: StrategyChoice::default(),
            topology: TopologySpec::default(),
            num_nodes: None,
            default_nodes: NODES_DEFAULT,
            messages,
            warm_up: None,
            from: None,
            interval,
            relays,
            spreading: SpreadingSpec::default(),
            until,
            time_limit: None,
            graph_seed: None,
            noise_seed: None,
            workload: WorkloadSpec::default(),
            timeline: Timeline::default(),
        }
    }
}

impl Scenario {
    /// The number of unmeasured messages. They are sent only if they let a tree form or congestion
    /// windows open. A script says itself what is sent.
    pub(crate) fn warm_up(&self) -> u32 {
        self.warm_up.unwrap_or(if self.workload.script.is_empty() { WARM_UP_DEFAULT } else { 0 })
    }

    /// Whether a script drops a datagram. The playground numbers those in a healing network, unless
    /// it says otherwise.
    pub(super) fn names_datagram(&self) -> bool {
        self.workload.script.iter().any(|step| matches!(step.operation, Operation::Drop { .. }))
    }

    /// Whether any node crashes, leaves, pauses or is cut off.
    pub(crate) fn has_outages(&self) -> bool {
        let is_outage = |incident: Incident| match incident {
            Incident::Kill(nodes)
            | Incident::Remove(nodes)
            | Incident::Pause(nodes)
            | Incident::Partition(nodes) => nodes != Chosen::Share(0.0),
            _ => false,
        };
        self.workload.churn().is_some() || self.incidents().any(is_outage)
    }

    /// The strategy at the start, and those that events switch to.
    pub(crate) fn strategies(&self) -> impl Iterator<Item = StrategyChoice> {
        let later = self.incidents().filter_map(|incident| match incident {
            Incident::SetStrategy(strategy) => Some(strategy),
            _ => None,
        });
        std::iter::once(self.strategy).chain(later)
    }

    /// The events of the timeline and of a script, without their times.
    pub(super) fn incidents(&self) -> impl Iterator<Item = Incident> {
        let scripted = self.workload.script.iter().filter_map(|step| Some(step.incident()?.1));
        self.timeline.incidents().cloned().chain(scripted)
    }

    /// The protocol's settings on this topology.
    pub(crate) fn spreading(&self, topology: &BuiltTopology) -> Spreading {
        let healing = self.spreading.healing.unwrap_or_else(|| defaults::heals(self, topology));
        Spreading { healing, ..self.spreading.resolve(self.strategy, topology.partners) }
    }

    /// When the run ends, complete or not.
    pub(crate) fn time_limit(&self) -> Duration {
        self.time_limit.unwrap_or_else(|| defaults::time_limit(self))
    }

    /// The seeds of a run: derived from `seed`, except for those that the scenario fixes.
    fn seeds(&self, seed: u64) -> Seeds {
        let derived = Seeds::drawn_from(seed);
        Seeds {
            graph: self.graph_seed.unwrap_or(derived.graph),
            noise: self.noise_seed.unwrap_or(derived.noise),
            ..derived
        }
    }

    /// How to read the latencies of a topology file. With regions, these options are the table's.
    pub(super) fn link_options(&self) -> TableOptions {
        match self.topology.is_file() && self.workload.regions.is_none() {
            true => self.workload.table_options.clone(),
            false => TableOptions::default(),
        }
    }

    /// Builds or reads the topology of the run with this seed.
    pub(super) fn build_topology(&self, seed: u64) -> Result<BuiltTopology, Error> {
        self.build_topology_from(None, Release::Current, seed)
    }

    /// Like [`Self::build_topology`], with the topology file if it has already been read, and the
    /// rules of `release` for it.
    pub(super) fn build_topology_from(
        &self,
        file: Option<&Input>,
        release: Release,
        seed: u64,
    ) -> Result<BuiltTopology, Error> {
        let Self { topology, num_nodes, spreading, .. } = self;
        let latencies = &TableOptions { release, ..self.link_options() };
        let topology = match file {
            Some(Input { path, bytes, .. }) => {
                topology.parse(path, bytes, *num_nodes, spreading, latencies)
            }
            None => topology.build(
                *num_nodes,
                self.default_nodes,
                spreading,
                latencies,
                self.seeds(seed).graph,
            ),
        }?;
        let nodes = topology.nodes();
        match self.from {
            Some(node) if node > nodes => Err(ScenarioError::UnknownOrigin { node, nodes }.into()),
            _ => Ok(topology),
        }
    }

    /// Resolves the scenario into the run with this seed.
    pub(super) fn experiment(
        &self,
        topology: &BuiltTopology,
        seed: u64,
    ) -> Result<Experiment, ScenarioError> {
        let Schedule { latency, effect, incidents } =
            self.timeline.schedule(topology.known_nodes())?;

        let limit = self.time_limit();
        if let Some((at, _)) = incidents.last().filter(|(at, _)| *at > limit) {
            return Err(ScenarioError::EventAfterLimit { at: *at, limit });
        }
        let adds = incidents.iter().any(|(_, incident)| matches!(incident, Incident::Add(_)));
        if adds && topology.partners == PartnerChoice::Everybody {
            return Err(ScenarioError::AddWithGlobalPartners);
        }

        let mut experiment = Experiment {
            seeds: self.seeds(seed),
            messages: self.messages,
            warm_up: self.warm_up(),
            from: self.from,
            interval: self.interval,
            relays: self.relays,
            spreading: self.spreading(topology),
            latency,
            hop_times: Arc::default(),
            links: topology.particulars.links.clone(),
            effect,
            incidents,
            until: self.until,
            within: limit,
        };
        experiment.fit_rounds(self.longest_rtt(&experiment));
        Ok(experiment)
    }

    /// The longest RTT in a run of this scenario.
    pub(super) fn longest_rtt(&self, experiment: &Experiment) -> Duration {
        let of_regions = self.workload.matrix().map(|matrix| matrix.range().1);
        experiment.longest_rtt(of_regions, self.workload.node_options.batch)
    }
}
