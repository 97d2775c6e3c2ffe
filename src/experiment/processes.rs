//! Runs on real processes: each starts a network of its own, does what the simulator would do at the same times, and stops it.
//!
//! The nodes themselves lose and hold back what they send, as `inject-faults` has them do it. Where no delay is asked for, a
//! datagram takes as long as it takes.

use std::collections::BTreeMap;
use std::time::Duration;

use gossip_node::control::{Request, Response};
use gossip_node::runtime::clock;
use gossip_protocol::{
    Counters, Effect, FaultRule, Incarnation, Limits, MessageId, Monotonic, NodeId, NodeRanges,
    Status,
};
use gossip_sim::analysis::measurement::{Account, Measured, Message};
use gossip_sim::analysis::metrics::{Delivery, Spread};
use gossip_sim::analysis::spread::Trace;
use gossip_sim::simulator::Action;
use gossip_sim::simulator::experiment::{Experiment, Plan, STEPS};
use procfs::process::Process;
use rustix::process::{WaitOptions, wait};

use super::case::{Case, Planned, Run};
use crate::cli::command::trace_message;
use crate::cli::interrupt::Interrupt;
use crate::cli::progress::Progress;
use crate::cli::{Error, launched, survey};
use crate::network::{self, Fault, Record, Settings, StartSpec, StateDir};

/// The ports that are tried, one range after another.
const PORTS: std::ops::Range<u16> = 21_000..31_000;
const PORTS_STEP: usize = 1_000;
/// The names of these networks begin so; the number of the process that started them follows.
const NAME: &str = "study-of-process-";
/// How often nodes are asked whether anything moves.
const LOOK_INTERVAL: Duration = Duration::from_millis(50);

/// Does these runs one after another.
pub(crate) fn run_each(
    cases: &[Case],
    runs: &[Planned],
    (interrupt, ports_origin): (&Interrupt, Option<u16>),
    mut take: impl FnMut(Run) -> Result<(), Error>,
) -> Result<(), Error> {
    if !runs.is_empty() {
        stop_leftovers()?;
    }
    let mut progress = Progress::of_work("running on processes");
    for (done, run) in (0u64..).zip(runs) {
        progress.show(done, runs.len() as u64);
        if interrupt.seen() {
            return Ok(());
        }
        match one(&cases[run.case], *run, (interrupt, ports_origin)) {
            // A run that was cut short is none: messages were not sent, or not waited for.
            _ if interrupt.seen() => return Ok(()),
            Ok(run) => take(run)?,
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

/// Stops networks of commands that were killed: nobody else would.
fn stop_leftovers() -> Result<(), Error> {
    let state = StateDir::from_env()?;
    for (name, _) in state.list()? {
        let starter = name.strip_prefix(NAME).and_then(|pid| pid.parse().ok());
        if starter.is_some_and(|pid: i32| Process::new(pid).is_err()) {
            state.stop(&name, &mut |_| {})?;
        }
    }
    Ok(())
}

fn one(case: &Case, planned: Planned, means: (&Interrupt, Option<u16>)) -> Result<Run, Error> {
    let experiment = case.conditions.experiment(case.strategy, &case.chosen, planned.seed)?;
    let mut network = Running::start(case, &experiment, means)?;
    network.is_delayed = case.conditions.timeline.has_delay();
    network.set_links(experiment.latency, vec![everywhere(experiment.effect)])?;
    let plan = Plan::of(&experiment, case.chosen.nodes());
    // As in the simulator: others have nothing to learn.
    for node in plan.warm_up.iter().filter(|_| case.strategy.learns()) {
        network.send(*node, "warm-up", experiment.relays)?;
        network.wait_until_quiet(&experiment)?;
    }
    network.begin(plan.warm_up.is_empty());
    for (after, action) in &plan.actions {
        network.wait_for(*after);
        network.act(action)?;
    }
    network.wait_until_quiet(&experiment)?;
    let traces = network.traces()?;
    let measured = Measured::of(network.account(&traces), &experiment.spreading);
    let hop_times_us = traces.iter().map(Trace::hop_times_us).collect();
    let short = measured.messages.iter().find(|message| message.reached < message.nodes);
    let lacking = short.map(|it| format!("{} was at {} of {} nodes", it.id, it.reached, it.nodes));
    Ok(Run { planned, measured, lacking, hop_times_us })
}

/// The counters of each start of a node.
type Counts = BTreeMap<(NodeId, Incarnation), Counters>;

/// A network that runs for as long as this lives.
struct Running<'a> {
    state: StateDir,
    name: String,
    record: Record,
    interrupt: &'a Interrupt,
    /// Whether datagrams are held back, and for how long.
    is_delayed: bool,
    latency: Duration,
    /// When the messages began that count, and the counters of that moment.
    began: Monotonic,
    before: Counts,
    /// The counts of nodes that were ended or paused, from the moment before.
    past: Counts,
    partitions: Vec<Fault>,
    sent: Vec<(Duration, MessageId)>,
    /// All messages, those of the warm-up included.
    all_sent: u64,
}

impl Drop for Running<'_> {
    fn drop(&mut self) {
        // A node that cannot be stopped stays in the record, and `list-networks` shows it.
        let _ = self.state.stop(&self.name, &mut |_| {});
        // They were children of this process: a long study would else use up all process ids.
        while let Ok(Some(_)) = wait(WaitOptions::NOHANG) {}
    }
}

impl<'a> Running<'a> {
    fn start(
        case: &Case,
        experiment: &Experiment,
        (interrupt, ports_origin): (&'a Interrupt, Option<u16>),
    ) -> Result<Self, Error> {
        let state = StateDir::from_env()?;
        let name = format!("{NAME}{}", std::process::id());
        let spec = |ports_origin| -> Result<StartSpec, Error> {
            Ok(StartSpec {
                name: name.clone(),
                kind: case.chosen.kind,
                graph: case.chosen.drawn_from(experiment.seeds.graph)?,
                particulars: case.chosen.particulars.clone(),
                ports_origin,
                seed: experiment.seeds.noise,
                program: launched::this_program()?,
                settings: Settings {
                    limits: Limits::default(),
                    spreading: experiment.spreading,
                    ..Settings::default()
                },
            })
        };
        let free = || PORTS.step_by(PORTS_STEP).collect();
        let mut tries =
            ports_origin.map_or_else(free, |origin| vec![origin]).into_iter().peekable();
        let record = loop {
            let origin = tries.next().expect("the loop ends with the last");
            match state.start(&spec(origin)?, &mut |_| {}, &interrupt.seen) {
                Err(network::Error::PortTaken { .. }) if tries.peek().is_some() => {}
                started => break started?,
            }
        };
        Ok(Self {
            state,
            name,
            record,
            interrupt,
            is_delayed: false,
            latency: Duration::ZERO,
            began: clock::now().monotonic,
            before: Counts::new(),
            past: Counts::new(),
            partitions: Vec::new(),
            sent: Vec::new(),
            all_sent: 0,
        })
    }

    /// Has all nodes hold back and mistreat what they send.
    fn set_links(&mut self, latency: Duration, rules: Vec<FaultRule>) -> Result<(), Error> {
        self.latency = latency;
        self.state.heal(&self.name, None)?;
        let delay = if self.is_delayed { latency } else { Duration::ZERO };
        let delayed = everywhere(Effect { delay, ..Effect::default() });
        let rules = rules.into_iter().chain([delayed]);
        let rules = rules.filter(|rule| rule.effect != Effect::default()).map(Fault::Effect);
        for fault in rules.chain(self.partitions.iter().cloned()) {
            self.state.inject_fault(&self.name, fault)?;
        }
        Ok(())
    }

    /// The messages that count begin now. Without a warm-up, costs count from the start, as in the simulator.
    fn begin(&mut self, from_start: bool) {
        self.before = if from_start { Counts::new() } else { self.counters() };
        self.sent.clear();
        self.began = clock::now().monotonic;
    }

    /// Waits until so long after the beginning, or until somebody wants an end.
    fn wait_for(&self, after: Duration) {
        let left = after.saturating_sub(clock::now().monotonic.since(self.began));
        if !left.is_zero() && !self.interrupt.seen() {
            let _ = self.interrupt.signals.recv_timeout(left);
        }
    }

    fn send(&mut self, node: u32, text: &str, relays: u8) -> Result<(), Error> {
        let request = Request::Send { texts: vec![text.into()], relays };
        let after = clock::now().monotonic.since(self.began);
        let ids =
            survey::one(&self.record, NodeId(node), |client| match client.ask(&request)? {
                Response::Sent { ids, .. } => Ok(Some(ids)),
                _ => Ok(None),
            })?;
        self.all_sent += ids.len() as u64;
        self.sent.extend(ids.into_iter().map(|id| (after, id)));
        Ok(())
    }

    fn act(&mut self, action: &Action) -> Result<(), Error> {
        let name = &self.name.clone();
        match action {
            Action::Send { node, text, relays } => self.send(*node, text, *relays)?,
            Action::Crash(node) => {
                self.remember(NodeId(*node));
                self.state.kill_node(name, NodeId(*node))?;
            }
            Action::Leave(node) => {
                self.remember(NodeId(*node));
                self.state.remove_node(name, NodeId(*node))?;
            }
            Action::Start(node) => {
                self.state.start_node(name, NodeId(*node), &launched::this_program()?)?;
            }
            Action::Add(neighbours) => {
                let peers: Vec<NodeId> = neighbours.iter().copied().map(NodeId).collect();
                self.state.add_node(name, Some(&peers), &launched::this_program()?)?;
            }
            Action::Pause(node) => {
                self.remember(NodeId(*node));
                self.state.pause_node(name, NodeId(*node))?;
            }
            Action::Resume(node) => drop(self.state.resume_node(name, NodeId(*node))?),
            Action::Partition(nodes) => {
                let groups = vec![nodes.clone(), others(nodes, self.record.nodes.len() as u32)];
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
            // A plan has no other.
            _ => {}
        }
        self.record = self.state.load(&self.name)?;
        Ok(())
    }

    /// Each node's account of itself. Nodes that do not answer are left out.
    fn statuses(&self) -> Vec<(NodeId, Status)> {
        let asked = survey::all(&self.record, |client| match client.ask(&Request::Status)? {
            Response::Status(status) => Ok(Some(*status)),
            _ => Ok(None),
        });
        asked.into_iter().filter_map(|node| Some((node.record.node, node.answer?))).collect()
    }

    fn counters(&self) -> Counts {
        let count =
            |(node, status): (NodeId, Status)| ((node, status.incarnation), status.counters);
        self.statuses().into_iter().map(count).collect()
    }

    /// Keeps the counts of a node that is about to end, or to pause.
    fn remember(&mut self, node: NodeId) {
        self.past.extend(self.counters().into_iter().filter(|((other, _), _)| *other == node));
    }

    /// Waits until no copy was sent for a while and none is owed, and, with repair on, every node has every message; or
    /// for as long as a run may take.
    fn wait_until_quiet(&self, experiment: &Experiment) -> Result<(), Error> {
        let began = clock::now().monotonic;
        let slowest = experiment.latency + experiment.effect.jitter + experiment.effect.delay;
        let still = LOOK_INTERVAL.max(slowest * 4);
        let mut last = None;
        while !self.interrupt.seen() && clock::now().monotonic.since(began) < experiment.within {
            let statuses = self.statuses();
            let copies: u64 = statuses.iter().map(|(_, status)| copies(&status.counters)).sum();
            let is_everywhere = statuses.iter().all(|(_, status)| status.messages >= self.all_sent);
            let owes = statuses.iter().any(|(_, status)| status.owes_copies);
            let is_done = !owes && (is_everywhere || !experiment.spreading.repair);
            if is_done && last == Some(copies) {
                return Ok(());
            }
            last = Some(copies);
            let _ = self.interrupt.signals.recv_timeout(still);
        }
        Ok(())
    }

    /// How the messages that count spread.
    fn traces(&self) -> Result<Vec<Trace>, Error> {
        let ids: Vec<MessageId> = self.sent.iter().map(|(_, id)| *id).collect();
        trace_message::traces_of(&self.record, &ids)
    }

    /// The nodes' account of these messages, and their cost.
    fn account(&self, traces: &[Trace]) -> Account {
        let (mut counters, mut load) = (Counters::default(), 0);
        // A node that answers says more than what was kept of it.
        let mut counts = self.past.clone();
        counts.extend(self.counters());
        for (start, mut own) in counts {
            if let Some(before) = self.before.get(&start) {
                own.subtract(before);
            }
            load = load.max(copies(&own));
            counters.add(&own);
        }
        let spreads: Vec<Spread> = traces.iter().map(spread).collect();
        let sum = |of: fn(&Spread) -> u64| spreads.iter().map(of).sum();
        let message = |((after, id), spread): (&(Duration, MessageId), &Spread)| Message {
            id: *id,
            sent_after: *after,
            reached: spread.reached(),
            nodes: spread.nodes,
            last_delivery_hop: spread.last_delivery_hop(),
            reached_after: STEPS.map(|share| spread.time_to(share)),
        };
        let deliveries = traces.iter().flat_map(deliveries).collect();
        Account {
            nodes: self.record.nodes.len() as u32,
            spread: Spread::new(sum(|one| one.origins), sum(|one| one.nodes), deliveries),
            messages: self.sent.iter().zip(&spreads).map(message).collect(),
            counters,
            load,
        }
    }
}

fn deliveries(trace: &Trace) -> Vec<Delivery> {
    let arrivals = trace.nodes.iter().filter_map(|node| node.arrival());
    let delivery = |(after_us, hops): (Option<f64>, u32)| {
        let after = Duration::from_nanos((after_us? * 1e3).round() as u64);
        (hops > 0).then_some(Delivery { after, hops })
    };
    arrivals.filter_map(delivery).collect()
}

/// How a message spread. A node that does not tell, as it is paused, is taken to lack it, as in the simulator.
fn spread(trace: &Trace) -> Spread {
    let coverage = trace.figures.coverage;
    Spread::new(1, coverage.nodes + coverage.unknown, deliveries(trace))
}

fn copies(counters: &Counters) -> u64 {
    counters.rumors_sent + counters.repairs_sent
}

fn everywhere(effect: Effect) -> FaultRule {
    FaultRule { from: Vec::new(), to: Vec::new(), effect }
}

/// All nodes but these, which are ranges in ascending order.
pub(crate) fn others(nodes: &NodeRanges, count: u32) -> NodeRanges {
    let mut next = 1;
    let mut others = Vec::new();
    for (first, last) in nodes.iter().copied().chain([(count + 1, count + 1)]) {
        if next < first {
            others.push((next, first - 1));
        }
        next = last + 1;
    }
    others
}
