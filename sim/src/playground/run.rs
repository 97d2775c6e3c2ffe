//! A run: a scenario, a seed and timed actions. Shared URLs store a run as JSON, so later versions
//! must still be able to parse that JSON.
//!
//! Unlike other studies, a scripted run starts with the nodes' greetings, and the page skips that
//! time. Links and experiment files name a dropped datagram by its number, which counts them.

use std::collections::BTreeMap;
use std::time::Duration;

use gossip_protocol::{PartnerChoice, RoundPhase, Spreading};
use serde::{Deserialize, Serialize};

use super::Error;
use super::event::Layout;
use crate::analysis::theory::{self, Law, Shape};
use crate::simulator::Simulation;
use crate::simulator::experiment::script::{self, DELAY_MS_MAX, Operation, Step, StrategyText};
use crate::simulator::experiment::{Experiment, RTTS_PER_ROUND, Seeds, Workload};
use crate::topology::file::Particulars;
use crate::topology::{self, Graph, Kind};

/// The most nodes that the page draws.
pub const NODES_MAX: u32 = 256;
/// The most links of a run: the number in a complete graph of 64 nodes.
pub const LINKS_MAX: usize = 2_016;
/// The most simulated time of a run.
pub(super) const DURATION_MAX: Duration = Duration::from_secs(600);
/// The options for reading a topology file.
const FILE_OPTIONS: [&str; 7] =
    ["undirected", "largest-piece", "separator", "columns", "map-column", "header", "encoding"];
/// The current [`Run::format`].
const FORMAT: u32 = 2;

/// Everything that determines the events of a playground.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case", deny_unknown_fields)]
pub struct Run {
    /// The version of this JSON. Format 1 does not state it, and its default round is 100 ms.
    #[serde(default = "first_format")]
    pub format: u32,
    /// The topology as it is typed, such as `random:3`. It is ignored if there is a `file`.
    pub topology: String,
    /// The graph, if it came from a file.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub file: Option<TopologyFile>,
    /// The number of nodes.
    pub nodes: u32,
    /// The seed, in decimal. A number in JavaScript does not hold 64 bits.
    pub seed: String,
    /// The one-way latency of a link.
    pub delay_ms: u32,
    /// The strategy at the start.
    pub strategy: StrategyText,
    /// See [`Spreading::repair`].
    pub repair: bool,
    /// See [`Spreading::healing`].
    pub healing: bool,
    /// See [`Spreading::partners`].
    pub partners: PartnerChoice,
    /// See [`Spreading::rounds`].
    pub round_phase: RoundPhase,
    /// What the user did.
    pub actions: Vec<Step>,
}

/// What was read from a topology file.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TopologyFile {
    /// The ends of each link.
    pub links: Vec<(u32, u32)>,
    /// The file's name, its labels and the properties of its links.
    pub particulars: Particulars,
    /// The options that it was read with, as keys and values of an experiment file.
    pub options: BTreeMap<String, String>,
}

fn first_format() -> u32 {
    1
}

impl Default for Run {
    fn default() -> Self {
        Self {
            format: FORMAT,
            topology: "random".into(),
            file: None,
            nodes: 16,
            seed: "1".into(),
            delay_ms: 100,
            strategy: StrategyText::default(),
            repair: true,
            healing: true,
            partners: PartnerChoice::default(),
            round_phase: RoundPhase::default(),
            actions: Vec::new(),
        }
    }
}

impl Run {
    /// The network of a user who has not chosen one. [`Run::default`], which fills in what a link
    /// omits, has so few links that all strategies use all of them.
    #[doc(hidden)]
    #[must_use]
    pub fn introductory() -> Self {
        Self { topology: "random:5".into(), nodes: 32, ..Self::default() }
    }

    /// The same run in the current format.
    pub(super) fn upgraded(self) -> Result<Self, Error> {
        match self.format {
            1 => Ok(Self { format: FORMAT, ..self.with_rounds_of(Duration::ZERO) }),
            FORMAT => Ok(self),
            _ => Err(Error::Invalid("the run has a newer format than this release reads".into())),
        }
    }

    /// The same run, with the length of every round stated.
    pub(super) fn with_rounds(&self) -> Result<Self, Error> {
        self.check()?;
        let rtt = self.experiment()?.longest_rtt(None, Duration::ZERO);
        Ok(self.clone().with_rounds_of(RTTS_PER_ROUND * rtt))
    }

    fn with_rounds_of(mut self, at_least: Duration) -> Self {
        let later = self.actions.iter_mut().filter_map(|step| match &mut step.operation {
            Operation::SetStrategy { strategy } => Some(strategy),
            _ => None,
        });
        for StrategyText(strategy) in later.chain([&mut self.strategy]) {
            *strategy = strategy.with_default_round(at_least);
        }
        self
    }

    /// Validates all but the graph.
    fn check(&self) -> Result<(), Error> {
        require(
            (1..=NODES_MAX).contains(&self.nodes),
            format!("the number of nodes must be from 1 to {NODES_MAX}"),
        )?;
        require(
            (1..=DELAY_MS_MAX).contains(&self.delay_ms),
            format!("the delay must be from 1 to {DELAY_MS_MAX} ms"),
        )?;
        script::check(&self.actions, self.nodes, DURATION_MAX)?;
        self.file.as_ref().map_or(Ok(()), TopologyFile::check)
    }

    /// Validates the run, and builds its graph.
    pub(super) fn graph(&self) -> Result<Graph, Error> {
        self.check()?;

        let seed = self.seed()?;
        let graph = match &self.file {
            Some(file) => file.graph(self.nodes)?,
            None => topology::build(self.kind()?, self.nodes, seed)?.0,
        };
        check_link_count(graph.edge_count())?;
        Ok(graph)
    }

    /// Starts the simulation exactly as an experiment with the same script would.
    pub(super) fn start(&self) -> Result<Simulation, Error> {
        let workload = Workload { script: self.actions.clone(), ..Workload::default() };
        Ok(self.experiment()?.prepare(&self.graph()?, &workload, true).into_simulation())
    }

    /// The coverage that a model predicts. None applies if the run does more than send messages.
    pub(super) fn predicted_coverage(&self, graph: &Graph) -> Result<Option<Law>, Error> {
        if (script::message_count(&self.actions) as usize) < self.actions.len() {
            return Ok(None);
        }
        let degrees = graph.node_indices().map(|node| graph.neighbors(node).count());
        let shape = Shape {
            nodes: self.nodes,
            links: graph.edge_count(),
            degree_min: degrees.min().unwrap_or(0),
            is_random_regular: self.file.is_none() && matches!(self.kind()?, Kind::Random { .. }),
        };
        Ok(theory::laws(&self.experiment()?, &shape).into_iter().find(|it| it.figure == "coverage"))
    }

    fn experiment(&self) -> Result<Experiment, Error> {
        let Self { strategy, repair, healing, partners, round_phase: rounds, .. } = *self;
        Ok(Experiment {
            seeds: Seeds::drawn_from(self.seed()?),
            messages: 0,
            spreading: Spreading { strategy: strategy.0, repair, healing, partners, rounds },
            latency: self.latency(),
            links: self.file.iter().flat_map(|file| file.particulars.links.clone()).collect(),
            ..Experiment::default()
        })
    }

    pub(super) fn latency(&self) -> Duration {
        Duration::from_millis(self.delay_ms.into())
    }

    /// The numbers of all nodes.
    pub(super) fn all_nodes(&self) -> Vec<u32> {
        (1..=self.nodes).collect()
    }

    pub(super) fn layout(&self, graph: &Graph) -> Layout {
        if self.partners == PartnerChoice::Everybody && self.file.is_none() {
            return Layout::disc(self.nodes);
        }
        let ends = graph.edge_indices().filter_map(|link| graph.edge_endpoints(link));
        let links: Vec<_> = ends.map(|(a, b)| (graph[a], graph[b])).collect();
        let is_ring = self.file.is_none() && self.kind().is_ok_and(|kind| kind == Kind::Circular);
        let labels = self.file.as_ref().map(|file| file.particulars.labels.clone());
        Layout::of(is_ring, &self.all_nodes(), &links, &labels.unwrap_or_default())
    }

    /// The topology as an argument or a value in an experiment file.
    pub(super) fn topology_text(&self) -> String {
        match &self.file {
            Some(file) => format!("file:{}", file.particulars.file),
            None => self.kind().map(|kind| kind.to_string()).unwrap_or_default().replace(' ', ":"),
        }
    }

    /// The options that differ from their defaults, by the names of their flags.
    pub(super) fn options(&self) -> Vec<(&str, String)> {
        let switches = [
            (self.strategy != StrategyText::default(), "strategy", self.strategy.into()),
            (!self.repair, "repair", "off".into()),
            (!self.healing, "overlay", "fixed".into()),
            (self.partners == PartnerChoice::Everybody, "partners", "everybody".into()),
            (self.round_phase == RoundPhase::Aligned, "round-phase", "aligned".into()),
        ];
        let switches = switches.into_iter().filter(|(is_set, ..)| *is_set);
        let of_file = self.file.iter().flat_map(|file| &file.options);
        let of_file = of_file.map(|(name, value)| (name.as_str(), value.clone()));
        of_file.chain(switches.map(|(_, name, value)| (name, value))).collect()
    }

    /// The command that starts a network of processes with the same graph.
    pub(super) fn command(&self) -> String {
        let mut arguments = vec!["start-network".into(), self.topology_text()];
        arguments.extend(["-n".into(), self.nodes.to_string(), "--seed".into(), self.seed.clone()]);
        for (name, value) in self.options() {
            match value.as_str() {
                // A switch that is on has no value on the command line.
                "true" => arguments.push(format!("--{name}")),
                // A value from a link must not become an option.
                _ if value.starts_with('-') => arguments.push(format!("--{name}={value}")),
                _ => arguments.extend([format!("--{name}"), value]),
            }
        }
        script::command_line(&arguments)
    }

    fn kind(&self) -> Result<Kind, Error> {
        // `random 3` means `random:3`, as on the command line.
        let text = self.topology.trim().replacen(' ', ":", 1);
        text.parse().map_err(|error| Error::Invalid(format!("invalid topology: {error}")))
    }

    pub(super) fn seed(&self) -> Result<u64, Error> {
        let invalid = |_| Error::Invalid("the seed must be an integer, 0 or greater".into());
        self.seed.parse().map_err(invalid)
    }
}

impl TopologyFile {
    /// Validates the values, which may come from an untrusted URL.
    fn check(&self) -> Result<(), Error> {
        let delay_max = Duration::from_millis(DELAY_MS_MAX.into());
        let are_properties_valid = self.particulars.links.iter().all(|(_, link)| {
            (0.0..=1.0).contains(&link.loss)
                && link.latency.unwrap_or_default().max(link.jitter) <= delay_max
        });
        require(are_properties_valid, "a link's loss or delay is out of range".into())?;
        let is_known = |name: &String| FILE_OPTIONS.contains(&name.as_str());
        require(self.options.keys().all(is_known), "unknown option of a topology file".into())?;
        check_link_count(self.links.len())
    }

    fn graph(&self, nodes: u32) -> Result<Graph, Error> {
        let mut graph = Graph::default();
        let indices: Vec<_> = (1..=nodes).map(|node| graph.add_node(node)).collect();
        for &(a, b) in &self.links {
            let is_valid = a != b && [a, b].iter().all(|node| (1..=nodes).contains(node));
            require(is_valid, format!("invalid link between nodes {a} and {b}"))?;
            graph.update_edge(indices[a as usize - 1], indices[b as usize - 1], ());
        }
        Ok(graph)
    }
}

fn check_link_count(links: usize) -> Result<(), Error> {
    require(links <= LINKS_MAX, format!("there are {links} links; the limit is {LINKS_MAX}"))
}

fn require(condition: bool, otherwise: String) -> Result<(), Error> {
    if condition { Ok(()) } else { Err(Error::Invalid(otherwise)) }
}
