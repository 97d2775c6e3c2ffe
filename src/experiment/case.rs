//! Cases and their runs. A case is a validated scenario; a run is a case with a seed.

use std::borrow::Cow;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use gossip_protocol::{MessageId, PartnerChoice, StrategyChoice, Timing};
use gossip_sim::analysis::run_metrics::RunMetrics;
use gossip_sim::simulator::experiment::{Experiment, IdleWindow, Incident, Plan, Workload};
use gossip_sim::topology::Kind;

use super::error::{Error, WorkloadError};
use super::gaps;
use super::memory::{self, Extent};
use super::scenario::Scenario;
use super::topology::BuiltTopology;
use super::workload::Hosting;

pub(crate) mod refusal;

/// The number of runs of each case that also measure the rate of idle traffic. That can take longer
/// than the run itself, and the rate hardly varies with the seed.
const IDLE_RUNS: u64 = 3;
/// From this many nodes on, only one run measures idle traffic: it averages over enough nodes, and
/// takes seconds.
const SINGLE_IDLE_RUN_NODES: u32 = 1_000;
/// Idle traffic is not measured if overridden timings would make the measurement take longer than
/// this.
const IDLE_WINDOW_MAX: Duration = Duration::from_secs(60);

/// The version that new runs record.
pub(crate) const VERSION: &str = env!("CARGO_PKG_VERSION");

/// A scenario that is ready to run.
#[derive(Clone, Debug)]
pub(crate) struct Case {
    /// Its value on each axis of the sweep.
    pub(crate) values: Vec<String>,
    /// The same for people, once [`labels::shorten`](super::labels::shorten) has seen all cases.
    pub(crate) labels: Vec<String>,
    pub(crate) scenario: Scenario,
    /// The topology for the first seed, shared by cases that differ in other options only.
    pub(crate) topology: Arc<BuiltTopology>,
    pub(crate) backend: Backend,
    /// Hop times measured on processes, one list per message, for the simulator to sample.
    pub(crate) hop_times: Arc<[Vec<Duration>]>,
    /// Whether links have the scenario's delay. On processes they have none by default.
    pub(crate) is_delayed: bool,
    /// Whether its runs sample measured hop times. A resumed or merged experiment may not have
    /// loaded `hop_times`.
    pub(crate) samples_hop_times: bool,
    /// Whether some of its runs are from another version, whose nodes and simulator may have
    /// behaved differently under the same options.
    pub(crate) has_other_versions: bool,
    pub(crate) first_seed: u64,
}

/// What happens to the nodes in one run.
#[derive(Debug, Default)]
pub(crate) struct Faults {
    /// The scheduled events, each with the nodes that it changes or keeps from restarting.
    pub(crate) events: Vec<(Duration, Incident)>,
    /// The number of crashes through churn.
    pub(crate) crashes: usize,
    /// The number of nodes that churn has taken down before the first message.
    pub(crate) down_at_start: usize,
}

/// What executes a run. Flags and files call it the `world`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Backend {
    Simulator,
    /// One process per node, on real sockets.
    Processes,
}

impl fmt::Display for Backend {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Simulator => "simulated",
            Self::Processes => "processes",
        })
    }
}

/// A run to execute.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct PlannedRun {
    /// Its index among all runs.
    pub(crate) number: u64,
    /// The index of its case.
    pub(crate) case: usize,
    pub(crate) seed: u64,
}

impl PlannedRun {
    /// Numbers pairs of case index and seed in order, from 0.
    pub(crate) fn numbered(runs: impl Iterator<Item = (usize, u64)>) -> Vec<Self> {
        (0..).zip(runs).map(|(number, (case, seed))| Self { number, case, seed }).collect()
    }
}

/// A completed run.
#[derive(Debug)]
pub(crate) struct Run {
    pub(crate) planned: PlannedRun,
    pub(crate) metrics: RunMetrics,
    /// The first failed delivery, if any. A results folder does not store it.
    pub(crate) shortfall: Option<Shortfall>,
    /// The duration of each hop of each message; empty for simulated runs.
    pub(crate) hop_times_us: Vec<Vec<f64>>,
    /// The version of `gossip` that made it, as far as that is known: `0.1.2 or earlier`.
    pub(crate) version: Option<Cow<'static, str>>,
}

impl Run {
    /// The version of new runs.
    pub(crate) const THIS_VERSION: Option<Cow<'static, str>> = Some(Cow::Borrowed(VERSION));
}

/// Why a run ended without every message at every node.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Shortfall {
    /// A message reached too few nodes. `after` is the simulated time, and `None` on processes.
    /// `is_cut_off` is whether no way was left to any node that lacks a message.
    Unreached { after: Option<Duration>, id: MessageId, reached: u64, nodes: u64, is_cut_off: bool },
    /// Some messages were never sent.
    Unsent { after: Duration, messages: u32 },
    /// A restarted node had not recovered all messages.
    Unrecovered { after: Duration },
}

impl Case {
    /// Builds the topology for the first `seed`, and checks that the scenario can run.
    pub(crate) fn new(
        values: Vec<String>,
        mut scenario: Scenario,
        backend: Backend,
        seed: u64,
    ) -> Result<Self, Error> {
        scenario.workload.table_options.encoding = scenario.topology.encoding;
        scenario.workload.read_regions()?;
        memory::check_early(&scenario)?;
        let topology = Arc::new(scenario.build_topology(seed)?);
        gaps::check(&topology, &scenario.timeline, &scenario.workload)?;
        let case = Self::with_topology(topology, values, scenario, backend, seed)?;
        case.check_runnable()?;
        Ok(case)
    }

    /// Validates a scenario whose topology is built and whose regions are read. The case may only
    /// describe stored runs until [`Self::check_runnable`] has passed.
    pub(super) fn with_topology(
        topology: Arc<BuiltTopology>,
        values: Vec<String>,
        scenario: Scenario,
        backend: Backend,
        seed: u64,
    ) -> Result<Self, Error> {
        if let Some(nodes) = topology.known_nodes() {
            scenario.workload.check(&scenario.experiment(&topology, seed)?, nodes)?;
        }
        if scenario.workload.regions.is_some() && scenario.timeline.has_delay() {
            return Err(WorkloadError::RegionsWithDelay.into());
        }

        let is_delayed = backend == Backend::Simulator || scenario.timeline.has_delay();
        Ok(Self {
            labels: values.clone(),
            values,
            scenario,
            topology,
            backend,
            hop_times: Arc::default(),
            is_delayed,
            samples_hop_times: false,
            has_other_versions: false,
            first_seed: seed,
        })
    }

    /// Fails if a run would mislead, or does not fit in memory.
    pub(super) fn check_runnable(&self) -> Result<(), Error> {
        refusal::check(self)?;
        self.check_memory(Extent::Messages)
    }

    /// Fails if a simulated run does not fit in memory.
    pub(super) fn check_memory(&self, extent: Extent) -> Result<(), Error> {
        match self.backend {
            Backend::Simulator => memory::check(&self.scenario, &self.topology, extent),
            Backend::Processes => Ok(()),
        }
    }

    /// Whether a shortfall is a failure rather than a result. Repair must reach every node that is
    /// not cut off, unless some do not relay.
    pub(crate) fn fails_by(&self, shortfall: &Shortfall) -> bool {
        let Scenario { spreading, workload, .. } = &self.scenario;
        let is_cut_off = matches!(shortfall, Shortfall::Unreached { is_cut_off: true, .. });
        spreading.repair && workload.non_relaying.is_none() && !is_cut_off
    }

    /// The strategy as it runs, with the length of its round.
    pub(crate) fn strategy(&self) -> StrategyChoice {
        let experiment = self.scenario.experiment(&self.topology, self.first_seed);
        experiment.map_or(self.scenario.strategy, |it| it.spreading.strategy)
    }

    /// The partners, if the number of nodes decided them.
    pub(crate) fn default_partners(&self) -> Option<PartnerChoice> {
        (self.topology.kind == Kind::Full && self.scenario.spreading.partners.is_none())
            .then_some(self.topology.partners)
    }

    /// Whether this release cannot read its topology file or latency table as its stored runs did.
    /// Such a case exists only to report those runs, and can be neither run nor described.
    pub(crate) fn lacks_input(&self) -> bool {
        let workload = &self.scenario.workload;
        self.topology.known_nodes().is_none()
            || (workload.regions.is_some() && workload.matrix().is_none())
    }

    /// Gives processes the simulator's default delay, so that the two backends can be compared.
    pub(crate) fn match_simulated_delay(&mut self) {
        self.is_delayed = true;
    }

    /// Puts simulated nodes on loopback, where the processes that they are compared with are.
    pub(crate) fn match_process_host(&mut self) {
        if self.scenario.workload.bandwidth_source(&self.topology).is_none() {
            self.scenario.workload.hosts.get_or_insert(Hosting::Shared);
        }
    }

    /// Whether the run with this seed also measures the rate of idle traffic.
    pub(crate) fn measures_idle(&self, seed: u64) -> bool {
        let runs = if self.topology.nodes() < SINGLE_IDLE_RUN_NODES { IDLE_RUNS } else { 1 };
        seed.wrapping_sub(self.first_seed) < runs
    }

    /// When the run with this seed measures idle traffic, if it does.
    pub(super) fn idle_window(
        &self,
        seed: u64,
        experiment: &Experiment,
        workload: &Workload,
    ) -> Option<IdleWindow> {
        let window = IdleWindow::with_workload(experiment, workload);
        let is_short = workload.timing == Timing::default()
            || window.settle + window.length <= IDLE_WINDOW_MAX;
        (is_short && self.measures_idle(seed)).then_some(window)
    }

    /// The workload of the run that has these parameters.
    pub(crate) fn workload(&self, experiment: &Experiment) -> Workload {
        self.scenario.workload.resolve(experiment, &self.topology)
    }

    /// Plans the run with this seed, without running it.
    pub(crate) fn faults(&self, seed: u64) -> Result<Faults, Error> {
        let experiment = self.experiment(seed)?;
        let mut workload = Workload::default();
        workload.churn = self.scenario.workload.churn();
        if experiment.incidents.is_empty() && workload.churn.is_none() {
            return Ok(Faults::default());
        }

        let plan = Plan::with_workload(&experiment, &workload, self.topology.nodes());
        let kills = |events: &[(Duration, Incident)]| {
            events.iter().filter(|(_, event)| matches!(event, Incident::Kill(_))).count()
        };
        Ok(Faults {
            crashes: kills(&plan.incidents) - kills(&plan.scheduled),
            down_at_start: plan.lead_in.down.len(),
            events: plan.scheduled,
        })
    }

    /// The scheduled events, including those of a script.
    pub(crate) fn incidents(&self) -> Result<Vec<(Duration, Incident)>, Error> {
        let scripted = self.scenario.workload.script.iter().filter_map(|step| step.incident());
        Ok(self.experiment(self.first_seed)?.incidents.into_iter().chain(scripted).collect())
    }

    /// The parameters of the run with this seed.
    pub(crate) fn experiment(&self, seed: u64) -> Result<Experiment, Error> {
        let experiment = self.scenario.experiment(&self.topology, seed)?;
        let latency = if self.is_delayed { experiment.latency } else { Duration::ZERO };
        Ok(Experiment { latency, hop_times: Arc::clone(&self.hop_times), ..experiment })
    }
}

/// Returns the last of `count` consecutive seeds, unless it overflows. `count` is at least 1.
pub(crate) fn check_seeds(first: u64, count: u32) -> Result<u64, Error> {
    first.checked_add(u64::from(count) - 1).ok_or(Error::SeedOverflow { first, count })
}
