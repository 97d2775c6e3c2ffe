//! An experiment: how messages spread over a topology, what that costs, and how long it takes.
//!
//! [`Experiment::run`] does it in one go. [`Experiment::begin`] gives an experiment [`Running`],
//! for those who want to see how far it is, or to end it early. [`Outcome`] holds what was measured.

use std::sync::Arc;
use std::time::Duration;

use gossip_protocol::{Effect, Limits, Spreading, StrategyChoice};
use rand::rngs::Xoshiro256PlusPlus;
use rand::{Rng, SeedableRng};

use super::{Checks, Options, Simulation, Violation};
use crate::topology::Graph;
use crate::topology::file::link_traits::LinkTraits;

mod incidents;
mod outcome;
mod running;

pub use incidents::{Chosen, Incident, Plan};
pub use outcome::{Course, Outcome, REACHED, STEPS};
pub use running::{Ending, Running};

/// A network's conditions, and the messages to send. All times count from the first message that counts.
#[derive(Clone, Debug)]
pub struct Experiment {
    /// All that is drawn follows from them.
    pub seeds: Seeds,
    /// How many messages to send.
    pub messages: u32,
    /// How many more to send before these, one after another. No figure counts them: some strategies have to learn the
    /// way. For others, some time passes instead.
    pub warm_up: u32,
    /// The node where all of them start. `None`: each starts at a node drawn at random.
    pub from: Option<u32>,
    /// The time from one message to the next.
    pub interval: Duration,
    /// The copies a node may send of each on each link.
    pub relays: u8,
    /// How every node spreads them.
    pub spreading: Spreading,
    /// How long a datagram takes without faults.
    pub latency: Duration,
    /// The times that datagrams take instead, as measured on real nodes: a list for each message, in ascending order. Each
    /// message draws a list, and datagrams draw from that. None: all take `latency`.
    pub hop_times: Arc<[Vec<Duration>]>,
    /// The links that treat what they carry in a way of their own, each from its lower to its higher number.
    pub links: Vec<((u32, u32), LinkTraits)>,
    /// The faults that meet every datagram.
    pub effect: Effect,
    /// The incidents in the network, each with its time.
    pub incidents: Vec<(Duration, Incident)>,
    /// When it is done.
    pub until: Until,
    /// Ends by then, done or not.
    pub within: Duration,
}

/// The seeds of an experiment, one for each kind of chance: each can be held while others change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Seeds {
    /// Which nodes are linked.
    pub graph: u64,
    /// Where messages start.
    pub origins: u64,
    /// All that nodes and the network draw meanwhile: partners, timers, losses, delays.
    pub noise: u64,
}

impl Seeds {
    /// All drawn from one. The graph's is that one itself, so that a network of processes that is started with it has
    /// the same links.
    #[must_use]
    pub fn drawn_from(seed: u64) -> Self {
        let mut rng = Xoshiro256PlusPlus::seed_from_u64(seed);
        // Short enough to be typed again.
        let mut draw = || u64::from(rng.next_u32());
        Self { graph: seed, origins: draw(), noise: draw() }
    }
}

/// When an experiment is done: after the last incident, when this is so.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Until {
    /// Every living node has every message, and no copy is under way any more: all costs count. Without repair some
    /// nodes may never get one, and nobody waits for them.
    #[default]
    Quiet,
    /// Every living node has every message. Copies may be under way, and are not counted. Nor may the start be:
    /// see [`Experiment::skips_greetings`].
    Covered,
}

impl Default for Experiment {
    fn default() -> Self {
        Self {
            seeds: Seeds::drawn_from(1),
            messages: 1,
            warm_up: 0,
            from: None,
            interval: Duration::from_millis(10),
            relays: 1,
            spreading: Spreading::default(),
            latency: Duration::from_millis(1),
            hop_times: Arc::default(),
            links: Vec::new(),
            effect: Effect::default(),
            incidents: Vec::new(),
            until: Until::default(),
            within: Duration::from_secs(60),
        }
    }
}

impl Experiment {
    /// Does the experiment.
    ///
    /// # Errors
    ///
    /// A [`Violation`]: the protocol broke a promise, which is a bug.
    pub fn run(&self, graph: &Graph) -> Result<Outcome, Violation> {
        let mut running = self.begin(graph);
        loop {
            if let Some(ending) = running.go_on()? {
                return Ok(running.outcome(ending));
            }
        }
    }

    /// Whether links stand from the beginning. In a large network, the greetings of neighbours are most of all datagrams until
    /// a message is everywhere. They are left out where not all costs are asked for, and they have no part in the spread: in a
    /// flood, which draws nothing and has no rounds, without faults.
    #[must_use]
    pub fn skips_greetings(&self) -> bool {
        let are_links_plain = self.links.is_empty() && self.hop_times.is_empty();
        let is_faultless = self.effect == Effect::default() && self.incidents.is_empty();
        let is_flood = self.spreading.strategy == StrategyChoice::default();
        self.until == Until::Covered
            && self.warm_up == 0
            && is_flood
            && are_links_plain
            && is_faultless
    }

    /// An experiment of which nothing is done yet.
    #[must_use]
    pub fn begin(&self, graph: &Graph) -> Running {
        let degree_max = graph.node_indices().map(|node| graph.neighbors(node).count()).max();
        let mut options = Options::new(graph, self.seeds.noise);
        options.latency = self.latency;
        options.links = self.links.clone();
        options.hop_times = Arc::clone(&self.hop_times);
        options.spreading = self.spreading;
        options.checks = Checks::Deliveries;
        // As the launcher does: a hub may have more neighbours than the default allows.
        let neighbours_max = Limits::default().neighbours_max.max(degree_max.unwrap_or(0) * 2);
        options.limits = Arc::new(Limits { neighbours_max, ..Limits::default() });
        let mut simulation = Simulation::waiting(options);
        simulation.set_faults(incidents::everywhere(self.effect));
        Running::new(self, simulation)
    }
}
