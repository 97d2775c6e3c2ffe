//! Experiments that measure the coverage, latency and cost of broadcasts on a topology.
//!
//! [`Experiment::run`] runs to completion and returns an [`Outcome`]. [`Experiment::begin`] returns
//! a [`Running`] experiment instead, for showing progress or stopping early. A [`Workload`] adds
//! message sizes, bandwidths, regions and churn.
//!
//! Every experiment starts from a *settled* network: nodes know their neighbours' links and RTTs,
//! heartbeats have their idle rate, and a random partner needs no handshake. The exception is a
//! [script], whose neighbours first set up links: stored scripts name datagrams by numbers that
//! count that traffic.

use std::sync::Arc;
use std::time::Duration;

use gossip_protocol::{Effect, Limits, RoundPhase, Spreading};
use rand::rngs::Xoshiro256PlusPlus;
use rand::{Rng, SeedableRng};

use super::{Action, Checks, Options, Simulation, Violation, nanos};
use crate::topology::Graph;
use crate::topology::file::link_traits::LinkTraits;

mod churn;
mod cut_off;
mod deliveries;
mod idle_window;
mod incidents;
mod outcome;
mod rounds;
mod running;
#[doc(hidden)]
pub mod script;
mod workload;

pub use crate::analysis::metrics::STEPS;
pub use idle_window::IdleWindow;
pub use incidents::{Chosen, Incident, LeadIn, Plan};
pub use outcome::{Course, Outcome, REACHED};
pub use rounds::RTTS_PER_ROUND;
pub use running::{Ending, Running};
pub(super) use workload::sized;
pub use workload::{Churn, Workload};

/// The network conditions and workload of a run. Times are relative to the end of the warm-up.
#[derive(Clone, Debug)]
pub struct Experiment {
    /// The seeds for all randomness.
    pub seeds: Seeds,
    /// The number of messages to measure.
    pub messages: u32,
    /// The number of unmeasured messages to send first, one at a time, so that adaptive strategies
    /// can learn their routes; see [`Workload::sends_warm_up`].
    pub warm_up: u32,
    /// The origin of all messages. `None` picks a random origin for each.
    pub from: Option<u32>,
    /// The time between messages.
    pub interval: Duration,
    /// The maximum number of copies of a message that a node may send on each link.
    pub relays: u8,
    /// The broadcast settings of every node, such as the strategy and whether repair is on. A
    /// `round` that the strategy leaves open lasts at least twice the longest RTT.
    pub spreading: Spreading,
    /// The one-way latency of a link, before faults.
    pub latency: Duration,
    /// Measured hop latencies to use instead of `latency`, unless empty: one sorted list per real
    /// message. Each simulated message picks a list, and its datagrams sample from that list.
    pub hop_times: Arc<[Vec<Duration>]>,
    /// Per-link properties, keyed as in [`Particulars::links`](crate::topology::file::Particulars::links).
    pub links: Vec<((u32, u32), LinkTraits)>,
    /// The faults applied to every datagram.
    pub effect: Effect,
    /// Scheduled incidents, each with its time.
    pub incidents: Vec<(Duration, Incident)>,
    /// The stop condition.
    pub until: Until,
    /// The time limit, in virtual time. Messages that are due then or later are not sent.
    pub within: Duration,
}

/// Independent seeds, so that one source of randomness can be fixed while the others vary.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Seeds {
    /// The seed for the topology.
    pub graph: u64,
    /// The seed for the origins of messages.
    pub origins: u64,
    /// The seed for everything else: partners, timers, losses and delays.
    pub noise: u64,
}

impl Seeds {
    /// Derives all seeds from one. The graph uses `seed` itself, so a network of processes started
    /// with that seed has the same links.
    #[must_use]
    pub fn drawn_from(seed: u64) -> Self {
        let mut rng = Xoshiro256PlusPlus::seed_from_u64(seed);
        // 32 bits are short enough to type.
        let mut draw = || u64::from(rng.next_u32());
        Self { graph: seed, origins: draw(), noise: draw() }
    }
}

/// Member tables start empty, and get this much idle time to fill.
const TABLES_FILL_TIME: Duration = Duration::from_secs(10);

/// The stop condition of an experiment, checked after the last incident.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Until {
    /// Every live node has every message and no copies or acknowledgements are outstanding, so all
    /// costs are counted. It does not wait for nodes that are cut off or, without repair, were
    /// missed. It does wait until the neighbours of each crashed node have declared it dead.
    #[default]
    Quiet,
    /// Every live node has every message. Copies not yet sent are not counted.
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
    /// Whether the warm-up has to come from the random senders that are measured, because each has
    /// a tree of its own. Not a stable API.
    #[doc(hidden)]
    #[must_use]
    pub fn warms_up_each_sender(&self) -> bool {
        let strategy = self.spreading.strategy;
        let has_sender_trees =
            strategy.name() == "tree" && !format!("{strategy:#}").contains("roots=shared");
        has_sender_trees && self.warm_up > 0 && self.from.is_none()
    }

    /// The number of messages that are due before the time limit. The first always is.
    #[doc(hidden)]
    #[must_use]
    pub fn messages_within_limit(&self) -> u32 {
        if self.interval.is_zero() {
            return self.messages;
        }
        let room = self.within.as_nanos().div_ceil(self.interval.as_nanos()).max(1);
        room.min(self.messages.into()) as u32
    }

    /// Runs the experiment to completion.
    ///
    /// # Errors
    ///
    /// Returns a [`Violation`] if the protocol breaks an invariant, which is a bug.
    pub fn run(&self, graph: &Graph) -> Result<Outcome, Violation> {
        self.run_with(graph, &Workload::default())
    }

    /// Like [`Experiment::run`], under a workload.
    ///
    /// # Errors
    ///
    /// As [`Experiment::run`].
    pub fn run_with(&self, graph: &Graph, workload: &Workload) -> Result<Outcome, Violation> {
        let mut running = self.begin_with(graph, workload);
        loop {
            if let Some(ending) = running.go_on()? {
                return Ok(running.outcome(ending));
            }
        }
    }

    /// Prepares the experiment without running it.
    #[must_use]
    pub fn begin(&self, graph: &Graph) -> Running {
        self.begin_with(graph, &Workload::default())
    }

    /// Like [`Experiment::begin`], under a workload.
    #[must_use]
    pub fn begin_with(&self, graph: &Graph, workload: &Workload) -> Running {
        self.prepare(graph, workload, !workload.script.is_empty())
    }

    /// `is_scripted` also holds for the playground's script while that is still empty.
    pub(crate) fn prepare(&self, graph: &Graph, workload: &Workload, is_scripted: bool) -> Running {
        let (experiment, workload) = self.with_rounds(workload);
        experiment.set_up(graph, &workload, is_scripted)
    }

    fn set_up(&self, graph: &Graph, workload: &Workload, is_scripted: bool) -> Running {
        let degree_max = graph.node_indices().map(|node| graph.neighbors(node).count()).max();
        let mut options = Options::new(graph, self.seeds.noise);
        options.latency = self.latency;
        options.links = self.links.clone();
        options.hop_times = Arc::clone(&self.hop_times);
        options.spreading = self.spreading;
        options.checks = Checks::Deliveries;
        // A hub may have more neighbours than the default limit allows. Raise the limit to twice
        // the largest degree, as the launcher does.
        let neighbours_max = workload.limits.neighbours_max.max(degree_max.unwrap_or(0) * 2);
        options.limits = Arc::new(Limits { neighbours_max, ..workload.limits.clone() });

        let mut simulation = match &workload.hosts {
            Some(hosts) => Simulation::on_hosts(options, hosts.clone()),
            None => Simulation::waiting(options),
        };
        simulation.payload_bytes = workload.payload_bytes;
        simulation.set_timing(workload.timing.clone());
        simulation.set_node_options(workload.node_options.clone());
        simulation.set_regions(workload.regions.clone());
        workload.non_relaying.iter().for_each(|node| simulation.set_relaying(*node, false));
        simulation.network.scripted_drops = script::dropped(&workload.script).collect();
        simulation.set_faults(incidents::everywhere(self.effect));

        let partners = simulation.config.directory.len();
        simulation.incarnations = (partners > 0).then(|| vec![1; partners].into());
        if !is_scripted {
            simulation.plan_settled_start();
        }

        let idle_time = self.idle_time(workload, &simulation, is_scripted);
        if !idle_time.is_zero() {
            let Effect { delay, jitter, .. } = self.effect;
            simulation.schedule(idle_time, Action::Faults(incidents::everywhere(self.effect)));
            simulation.set_faults(incidents::everywhere(Effect {
                delay,
                jitter,
                ..Effect::default()
            }));
        }

        Running::new(self, workload, simulation, idle_time)
    }

    /// How long the network runs before any message or fault.
    fn idle_time(
        &self,
        workload: &Workload,
        simulation: &Simulation,
        is_scripted: bool,
    ) -> Duration {
        let strategy = self.spreading.strategy;
        let mut time = workload.settle;

        // The timers of a periodic strategy all fire at the start, which they never do again. Wait
        // for the replies, unless a script counts its times from the start.
        if strategy.is_periodic() && !is_scripted {
            let two_rtts = 4 * (simulation.slowest_link() + workload.node_options.batch);
            // Without rounds, that burst would be every neighbour's last sign of life.
            let heartbeats = two_rtts + 2 * workload.timing.summary_interval_max;
            time = time.max(two_rtts).max(strategy.round().unwrap_or(heartbeats));
        }

        if workload.node_options.member_table == Some(true) && !is_scripted {
            time = time.max(TABLES_FILL_TIME);
        }

        self.whole_rounds(time)
    }

    /// Rounds a part of the warm-up up to whole aligned rounds, which count from the first message.
    fn whole_rounds(&self, time: Duration) -> Duration {
        let Spreading { strategy, rounds, .. } = self.spreading;
        let round = strategy.round().filter(|_| rounds == RoundPhase::Aligned).map_or(1, nanos);
        Duration::from_nanos(nanos(time).next_multiple_of(round))
    }
}
