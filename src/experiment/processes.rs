//! The process backend: each run starts its own network, performs the simulator's plan in real
//! time, and stops the network.
//!
//! The nodes drop and delay their own datagrams, as with `inject-faults`. No delay is added unless
//! the scenario sets one or has regions, or the case is compared with the simulator.

use std::collections::{BTreeMap, BTreeSet};
use std::env;
use std::path::PathBuf;
use std::time::Duration;

use gossip_node::control::client::SendError;
use gossip_node::runtime::clock;
use gossip_protocol::{Effect, FaultRule, MessageId, Monotonic, NodeId};
use gossip_sim::analysis::accounting::{Accounting, IdleRate};
use gossip_sim::analysis::metrics::{Delivery, Message, Spread};
use gossip_sim::analysis::run_metrics::{Account, RunMetrics};
use gossip_sim::analysis::statistics::Proportion;
use gossip_sim::analysis::trace::{Lacks, NodeState, Trace, TraceNode};
use gossip_sim::simulator::Action;
use gossip_sim::simulator::experiment::{Experiment, IdleWindow, Plan, Workload};
use gossip_sim::topology::Graph;
use gossip_sim::topology::file::Particulars;
use gossip_sim::topology::file::link_traits::LinkTraits;
use rustix::process::{WaitOptions, wait};
use snapshot::{NodeSnapshot, Snapshot};
pub(super) use workload::check;

use super::case::{Backend, Case, PlannedRun, Run, Shortfall};
use super::error::Error;
use super::observer::Observer;
use super::scenario::defaults::TIME_AFTER_PLAN;
use super::topology::complement;
use crate::network::query::QueryError;
use crate::network::{
    self, Fault, KeptConnections, LaunchOptions, Record, Settings, StartSpec, StateDir, query,
    trace,
};

mod snapshot;
mod workload;

/// The port origins to try, `PORTS_STEP` apart.
const PORTS: std::ops::Range<u16> = 21_000..31_000;
const PORTS_STEP: usize = 1_000;
/// The prefix of these networks' names. The id of the process that started them follows.
const NAME_PREFIX: &str = "study-of-process-";
/// How long the strategy `mesh` takes to form its mesh.
const MESH_TIME: Duration = Duration::from_secs(1);
/// How often nodes are polled for activity.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Executes `runs` one at a time. Stops at the first error, or without one when cancelled.
pub(super) fn run_each(
    cases: &[Case],
    runs: &[PlannedRun],
    observer: &dyn Observer,
    ports_origin: Option<u16>,
    mut on_run: impl FnMut(Run) -> Result<(), Error>,
) -> Result<(), Error> {
    if !runs.is_empty() {
        stop_leftovers()?;
    }

    let mut progress = observer.on_start(Backend::Processes);
    for (done, run) in (0u64..).zip(runs) {
        progress(done, runs.len() as u64);
        if observer.is_cancelled() {
            return Ok(());
        }

        match run_one(&cases[run.case], *run, observer, ports_origin) {
            // A cancelled run is discarded: some messages were not sent or not awaited.
            _ if observer.is_cancelled() => return Ok(()),
            Ok(run) => on_run(run)?,
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

/// Stops networks left behind by experiments that were killed.
fn stop_leftovers() -> Result<(), Error> {
    let state = StateDir::from_env()?;
    for (name, _) in state.list()? {
        let starter = name.strip_prefix(NAME_PREFIX).and_then(|pid| pid.parse().ok());
        if starter.is_some_and(crate::platform::is_gone) {
            state.stop(&name, &mut |_| {})?;
        }
    }
    Ok(())
}

fn run_one(
    case: &Case,
    planned: PlannedRun,
    observer: &dyn Observer,
    ports_origin: Option<u16>,
) -> Result<Run, Error> {
    let experiment = case.experiment(planned.seed)?;
    let workload = case.workload(&experiment);
    let mut network = Network::start(case, &experiment, &workload, observer, ports_origin)?;
    network.settle(&experiment)?;

    let plan = Plan::with_workload(&experiment, &workload, case.topology.nodes());
    for node in plan.warm_up.iter().filter(|_| workload.sends_warm_up(&experiment)) {
        network.send(*node, "warm-up", experiment.relays)?;
        network.wait_until_quiet(&experiment);
    }

    if !plan.lead_in.length.is_zero() {
        network.perform(&plan.lead_in.actions)?;
        network.wait_for(plan.lead_in.length);
    }

    network.perform(&plan.actions)?;
    let is_quiet = network.wait_until_quiet(&experiment);

    let traces = network.traces()?;
    let (account, mut accounting) = network.account(&traces);
    accounting.is_complete &= is_quiet;
    if let Some(window) =
        case.idle_window(planned.seed, &experiment, &workload).filter(|_| is_quiet)
    {
        accounting.idle = network.measure_idle(window);
    }
    let mut metrics = RunMetrics::of(account, &accounting, &experiment.spreading);
    if forgets_deliveries(&plan.actions) {
        metrics.forget_arrivals();
    }
    let hop_times_us = traces.iter().map(Trace::hop_times_us).collect();

    let short = metrics.messages.iter().find(|message| message.reached < message.nodes);
    let shortfall = short.map(|it| Shortfall::Unreached {
        after: None,
        id: it.id,
        reached: it.reached,
        nodes: it.nodes,
        is_cut_off: network.sent.len() as u32 == plan.messages
            && network.are_others_cut_off(&traces, &experiment),
    });
    let refused = plan.messages.saturating_sub(network.sent.len() as u32);
    let after = clock::now().monotonic.since(network.began);
    let shortfall =
        shortfall.or((refused > 0).then_some(Shortfall::Unsent { after, messages: refused }));

    Ok(Run { planned, metrics, shortfall, hop_times_us, version: Run::THIS_VERSION })
}

/// Whether a node crashes after a message was sent, and restarts. It then reports the time of its
/// second delivery, and nobody knows that of its first.
fn forgets_deliveries(actions: &[(Duration, Action)]) -> bool {
    let actions = actions.iter().map(|(_, action)| action);
    let mut crashed = BTreeSet::new();
    actions.skip_while(|action| !matches!(action, Action::Send { .. })).any(|action| {
        if let Action::Crash(node) = action {
            crashed.insert(node);
        }
        matches!(action, Action::Start(node) if crashed.contains(node))
    })
}

/// A running network, which is stopped on drop.
struct Network<'a> {
    state: StateDir,
    name: String,
    record: Record,
    observer: &'a dyn Observer,
    workload: &'a Workload,
    /// The delays between regions, which last for the whole run.
    region_rules: Vec<FaultRule>,
    /// The longest wait for a node's send window.
    time_limit: Duration,
    /// The longest wait for the network to become quiet.
    quiet_timeout: Duration,
    /// Whether `latency` is added to each datagram.
    is_delayed: bool,
    latency: Duration,
    /// When measuring began, and the counters at that time.
    began: Monotonic,
    before: Snapshot,
    /// The last counters of nodes that were killed, removed or paused.
    saved: Snapshot,
    partitions: Vec<Fault>,
    sent: Vec<(Duration, MessageId)>,
    /// The number of messages sent, including the warm-up.
    all_sent: u64,
}

impl Drop for Network<'_> {
    fn drop(&mut self) {
        // A node that cannot be stopped stays in the record, and `list-networks` shows it.
        let _ = self.state.stop(&self.name, &mut |_| {});
        // Reap the nodes, or a long experiment would exhaust process ids.
        while let Ok(Some(_)) = wait(WaitOptions::NOHANG) {}
    }
}

impl<'a> Network<'a> {
    fn start(
        case: &Case,
        experiment: &Experiment,
        workload: &'a Workload,
        observer: &'a dyn Observer,
        ports_origin: Option<u16>,
    ) -> Result<Self, Error> {
        let state = StateDir::from_env()?;
        let name = format!("{NAME_PREFIX}{}", std::process::id());

        let graph = case.topology.graph_for(experiment.seeds.graph)?;
        let mut particulars = case.topology.particulars.clone();
        // In the simulator, a link's own latency replaces the delay, but faults would add to it.
        let has_latencies = case.topology.has_latencies();
        if has_latencies && case.is_delayed {
            set_missing_latencies(&mut particulars, &graph, experiment.latency);
        }

        let spec = |ports_origin| -> Result<StartSpec, Error> {
            Ok(StartSpec {
                name: name.clone(),
                kind: case.topology.kind,
                graph: graph.clone(),
                particulars: particulars.clone(),
                ports_origin,
                seed: experiment.seeds.noise,
                program: program()?,
                settings: Settings {
                    limits: workload.limits.clone(),
                    timing: workload.timing.clone(),
                    spreading: experiment.spreading,
                    ..Settings::default()
                },
            })
        };
        let options = LaunchOptions {
            node: workload.node_options.clone(),
            non_relaying: workload.non_relaying.clone(),
            ..LaunchOptions::default()
        };
        let regions = workload.regions.as_ref();
        let region_rules = regions.map(|it| workload::region_rules(it, case.topology.nodes()));

        let free = || PORTS.step_by(PORTS_STEP).collect();
        let mut tries =
            ports_origin.map_or_else(free, |origin| vec![origin]).into_iter().peekable();
        let record = loop {
            let origin = tries.next().expect("the loop ends with the last");
            let cancellation = observer.cancellation();
            match state.start(&spec(origin)?, None, &options, &mut |_| {}, cancellation) {
                Err(network::Error::PortTaken { .. }) if tries.peek().is_some() => {}
                started => break started?,
            }
        };

        Ok(Self {
            state,
            name,
            record,
            observer,
            workload,
            region_rules: region_rules.unwrap_or_default(),
            time_limit: experiment.within,
            quiet_timeout: case.scenario.time_limit.unwrap_or(TIME_AFTER_PLAN),
            is_delayed: case.is_delayed && !has_latencies && regions.is_none(),
            latency: Duration::ZERO,
            began: clock::now().monotonic,
            before: Snapshot::default(),
            saved: Snapshot::default(),
            partitions: Vec::new(),
            sent: Vec::new(),
            all_sent: 0,
        })
    }

    /// Replaces the delay and fault rules of all links. Partitions stay in effect.
    fn set_links(&mut self, latency: Duration, rules: Vec<FaultRule>) -> Result<(), Error> {
        self.latency = latency;
        self.state.heal(&self.name, None)?;
        let delay = if self.is_delayed { latency } else { Duration::ZERO };
        let delayed = everywhere(Effect { delay, ..Effect::default() });
        let rules = rules.into_iter().chain([delayed]).chain(self.region_rules.iter().cloned());
        let rules = rules.filter(|rule| rule.effect != Effect::default()).map(Fault::Effect);
        for fault in rules.chain(self.partitions.iter().cloned()) {
            self.state.inject_fault(&self.name, fault)?;
        }
        Ok(())
    }

    /// Runs idle for `--settle`, applies the link faults, and lets neighbours measure their RTTs.
    fn settle(&mut self, experiment: &Experiment) -> Result<(), Error> {
        let is_mesh = experiment.spreading.strategy.name() == "mesh";
        let idle_time = self.workload.settle.max(if is_mesh { MESH_TIME } else { Duration::ZERO });
        if !idle_time.is_zero() {
            self.set_links(experiment.latency, Vec::new())?;
            self.observer.sleep(idle_time);
        }
        self.set_links(experiment.latency, vec![everywhere(experiment.effect)])?;
        self.observer.sleep(self.quiet_period(experiment));
        Ok(())
    }

    /// Two RTTs of the slowest link, or the poll interval if that is longer.
    fn quiet_period(&self, experiment: &Experiment) -> Duration {
        let own = experiment.links.iter().filter_map(|(_, it)| Some(it.latency? + it.jitter));
        let of_regions = self.region_rules.iter().map(|rule| rule.effect.delay);
        let latency = own.chain(of_regions).fold(self.latency, Duration::max)
            + self.workload.node_options.batch;
        let slowest = latency + experiment.effect.jitter + experiment.effect.delay;
        POLL_INTERVAL.max(slowest * 4)
    }

    /// Starts measuring anew, and applies each action at its time.
    fn perform(&mut self, actions: &[(Duration, Action)]) -> Result<(), Error> {
        self.before = Snapshot::of(&self.record);
        self.saved = Snapshot::default();
        self.sent.clear();
        self.began = clock::now().monotonic;

        for (after, action) in actions {
            self.wait_for(*after);
            self.act(action)?;
        }
        Ok(())
    }

    /// Waits until `after` has passed since measuring began, or until cancelled.
    fn wait_for(&self, after: Duration) {
        let left = after.saturating_sub(clock::now().monotonic.since(self.began));
        if !left.is_zero() && !self.observer.is_cancelled() {
            self.observer.sleep(left);
        }
    }

    fn send(&mut self, node: u32, text: &str, relays: u8) -> Result<(), Error> {
        let after = clock::now().monotonic.since(self.began);
        let ids = match self.workload.payload_bytes {
            Some(_) => self.send_payload(NodeId(node), &self.workload.payload(text), relays),
            None => self.send_payload(NodeId(node), text.as_bytes(), relays),
        };
        let ids = ids.map_err(Error::Query)?;
        self.all_sent += ids.len() as u64;
        self.sent.extend(ids.into_iter().map(|id| (after, id)));
        Ok(())
    }

    /// Waits for the send window, up to the time limit. Returns no id if the node refuses.
    fn send_payload(
        &self,
        node: NodeId,
        payload: &[u8],
        relays: u8,
    ) -> Result<Vec<MessageId>, QueryError> {
        let mut keep_waiting = || {
            !self.observer.is_cancelled()
                && clock::now().monotonic.since(self.began) < self.time_limit
        };
        query::one(&self.record, node, |client| {
            match client.send(payload, relays, &mut keep_waiting) {
                Ok(id) => Ok(Some(vec![id])),
                Err(SendError::Refused(_)) => Ok(Some(Vec::new())),
                Err(SendError::Control(error)) => Err(error),
                Err(_) => Ok(None),
            }
        })
    }

    fn act(&mut self, action: &Action) -> Result<(), Error> {
        let name = &self.name.clone();
        match action {
            Action::Send { node, text, relays } => self.send(*node, text, *relays)?,
            Action::Crash(node) => {
                self.save_counters(NodeId(*node));
                self.state.kill_node(name, NodeId(*node))?;
            }
            Action::Leave(node) => {
                self.save_counters(NodeId(*node));
                self.state.remove_node(name, NodeId(*node))?;
            }
            Action::Start(node) => {
                self.state.start_node(name, NodeId(*node), &program()?)?;
            }
            Action::Add(neighbours) => {
                let peers: Vec<NodeId> = neighbours.iter().copied().map(NodeId).collect();
                self.state.add_node(name, Some(&peers), &program()?)?;
            }
            Action::Pause(node) => {
                self.save_counters(NodeId(*node));
                self.state.pause_node(name, NodeId(*node))?;
            }
            Action::Resume(node) => drop(self.state.resume_node(name, NodeId(*node))?),
            Action::Partition(nodes) => {
                let groups = vec![nodes.clone(), complement(nodes, self.record.nodes.len() as u32)];
                self.partitions.push(Fault::Partition(groups.clone()));
                self.state.inject_fault(name, Fault::Partition(groups))?;
            }
            Action::Heal => {
                self.partitions.clear();
                self.set_links(self.latency, Vec::new())?;
            }
            Action::Latency(latency) => self.latency = *latency,
            Action::Faults(rules) => self.set_links(self.latency, rules.clone())?,
            Action::SetStrategy(strategy) => drop(self.state.set_strategy(name, *strategy)?),
            Action::Rewire { bounds, seed } => {
                self.state.rewire(name, (Some(bounds.min), Some(bounds.max)), *seed)?;
            }
            // A plan contains no other actions.
            _ => {}
        }

        self.record = self.state.load(&self.name)?;
        Ok(())
    }

    /// Saves the counters of a node that is about to stop or pause.
    fn save_counters(&mut self, node: NodeId) {
        let nodes = Snapshot::of(&self.record).nodes.into_iter();
        self.saved.nodes.extend(nodes.filter(|((other, _), _)| *other == node));
    }

    /// Waits until the messages have caused no traffic for a while, anti-entropy has settled, no
    /// copy or acknowledgement is outstanding and, with repair on, every node has every message or
    /// is cut off.
    /// Gives up at the time limit. Returns whether the network was quiet in the end.
    fn wait_until_quiet(&self, experiment: &Experiment) -> bool {
        let began = clock::now().monotonic;
        let quiet_period = self.quiet_period(experiment);
        let _connections = KeptConnections::new();

        let mut last = None;
        let mut differing_summaries = 0;
        let mut settles_at = began;
        loop {
            let now = Snapshot::of(&self.record);
            let sent = Some(now.traffic().for_messages());
            let time = clock::now().monotonic;
            let found = now.counters().summaries_differing;
            if found != differing_summaries {
                differing_summaries = found;
                settles_at = time + self.workload.timing.summary_interval_max;
            }

            let is_quiet = !now.is_busy() && last == sent && time >= settles_at;
            let is_everywhere = now.nodes.values().all(|node| node.messages >= self.all_sent);
            let is_cut_off =
                || self.traces().is_ok_and(|it| self.are_others_cut_off(&it, experiment));
            if (is_quiet && (is_everywhere || !experiment.spreading.repair || is_cut_off()))
                || self.observer.is_cancelled()
                || time.since(began) >= self.quiet_timeout
            {
                return is_quiet;
            }

            last = sent;
            self.observer.sleep(quiet_period);
        }
    }

    /// Whether some nodes lack a message, and no way is left from a node that has it to any of them.
    fn are_others_cut_off(&self, traces: &[Trace], experiment: &Experiment) -> bool {
        let is_confined = |trace: &Trace| {
            let node = |id: NodeId| trace.nodes.iter().find(|it| it.node == id);
            let offers = |id: NodeId| {
                let relays = id == trace.origin || !self.workload.non_relaying.contains(&id.0);
                relays && node(id).is_some_and(|it| it.receipt.is_some())
            };
            let is_out_of_reach = |it: &TraceNode| {
                let links = trace.links.iter().filter(|link| [link.u, link.v].contains(&it.node));
                let mut ends = links.flat_map(|link| [link.u, link.v]);
                it.lacks == Some(Lacks::CutOff)
                    || (!experiment.spreading.healing && !ends.any(offers))
            };

            let is_gone =
                |it: &&TraceNode| matches!(it.state, NodeState::Down | NodeState::Removed);
            let mut lacking = trace.nodes.iter().filter(|it| !is_gone(it) && it.receipt.is_none());
            trace.nodes.iter().any(|it| it.receipt.is_some())
                && lacking.all(|it| it.state == NodeState::Up && is_out_of_reach(it))
        };

        let is_short = |trace: &Trace| trace.figures.coverage.have < trace.figures.coverage.nodes;
        traces.iter().any(is_short) && traces.iter().all(is_confined)
    }

    /// Keeps a quiet network running to measure its idle traffic. Returns `None` if a node does not
    /// respond.
    fn measure_idle(&self, window: IdleWindow) -> Option<IdleRate> {
        let snapshot_after = |time| {
            self.observer.sleep(time);
            (clock::now().monotonic, Snapshot::of(&self.record))
        };
        let (began, before) = snapshot_after(window.settle);
        let (ended, after) = snapshot_after(window.length);
        let is_complete = before.is_complete && after.nodes.keys().eq(before.nodes.keys());
        let sent = after.since(&before).traffic().idle;
        IdleRate::of(sent, before.nodes.len(), ended.since(began)).filter(|_| is_complete)
    }

    /// The traces of the measured messages.
    fn traces(&self) -> Result<Vec<Trace>, Error> {
        let ids: Vec<MessageId> = self.sent.iter().map(|(_, id)| *id).collect();
        trace::gather(&self.record, &ids).map_err(Error::Trace)
    }

    /// The deliveries of the measured messages, and their cost.
    fn account(&self, traces: &[Trace]) -> (Account, Accounting) {
        let mut all = Snapshot::of(&self.record);
        // Current counters supersede saved ones.
        all.nodes = self.saved.nodes.clone().into_iter().chain(all.nodes).collect();
        let sent = all.since(&self.before);

        let costs = || sent.nodes.values().map(NodeSnapshot::cost);
        let spreads: Vec<Spread> = traces.iter().map(spread).collect();
        let sum = |of: fn(&Spread) -> u64| spreads.iter().map(of).sum();
        let message = |((after, id), spread)| Message::of(id, after, spread);
        let deliveries = traces.iter().flat_map(deliveries).collect();
        let account = Account {
            nodes: self.record.nodes.len() as u32,
            spread: Spread::new(sum(|one| one.origins), sum(|one| one.nodes), deliveries),
            messages: self.sent.iter().copied().zip(&spreads).map(message).collect(),
            counters: sent.counters(),
            load: costs().map(|cost| cost.copies).max().unwrap_or(0),
        };

        let mut accounting = Accounting::default();
        accounting.traffic = sent.traffic();
        accounting.is_complete = sent.is_complete;
        accounting.copies_announced = sent.is_complete.then(|| sent.copies_announced());
        accounting.payload_load = costs().map(|cost| cost.payloads).max().unwrap_or(0);
        accounting.repaired_share = repaired_share(traces);
        (account, accounting)
    }
}

/// Gives `latency` to the links that have none of their own.
fn set_missing_latencies(particulars: &mut Particulars, graph: &Graph, latency: Duration) {
    let mut links: BTreeMap<(u32, u32), LinkTraits> = particulars.links.iter().copied().collect();
    for edge in graph.raw_edges() {
        let (a, b) = (graph[edge.source()], graph[edge.target()]);
        links.entry((a.min(b), a.max(b))).or_default().latency.get_or_insert(latency);
    }
    particulars.links = links.into_iter().collect();
}

/// The fraction of deliveries with a repair on their path, of those that a node can still report.
fn repaired_share(traces: &[Trace]) -> Option<f64> {
    let nodes = traces.iter().flat_map(|trace| &trace.nodes);
    // A restarted node reports its second delivery.
    let receipts = nodes.filter(|node| node.passed_on.is_none()).flat_map(|node| &node.receipt);
    let deliveries = receipts.filter(|receipt| receipt.hops > 0);
    Some(Proportion::of(deliveries.map(|receipt| receipt.repaired))?.fraction())
}

fn deliveries(trace: &Trace) -> Vec<Delivery> {
    let arrivals = trace.nodes.iter().filter_map(|node| node.arrival());
    let delivery = |(after_us, hops): (Option<f64>, u32)| {
        let after = Duration::from_nanos((after_us? * 1e3).round() as u64);
        (hops > 0).then_some(Delivery { after, hops })
    };
    arrivals.filter_map(delivery).collect()
}

/// How a message spread. A paused node cannot respond and counts as unreached, as in the simulator.
fn spread(trace: &Trace) -> Spread {
    let coverage = trace.figures.coverage;
    Spread::new(1, coverage.nodes + coverage.unknown, deliveries(trace))
}

fn everywhere(effect: Effect) -> FaultRule {
    FaultRule { from: Vec::new(), to: Vec::new(), effect }
}

/// The executable of the nodes: this program.
fn program() -> Result<PathBuf, Error> {
    env::current_exe().map_err(Error::Executable)
}
