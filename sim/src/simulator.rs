//! A deterministic, single-threaded network simulator with a virtual clock.
//!
//! It runs the same [`Node`] as a real process and passes encoded datagrams, so every run also
//! exercises the codec. The same seed gives the same run, byte for byte. Invariants are checked
//! after every step, and [`Simulation::unrest`] checks that the network has converged once faults
//! end.
//!
//! Use [`experiment`] to measure broadcasts, or drive a [`Simulation`] directly for other
//! scenarios. Nodes are numbered from 1; most methods panic on a number that does not exist.

// Conventions in this module and its children:
// - A *member* is the simulated machine that a node runs on. It outlives crashes and restarts.
// - A member's *index* is its node number minus 1.
// - Times of type `u64`, usually named `at`, are virtual nanoseconds since the start.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use gossip_protocol::settled::{Incarnations, Profile};
use gossip_protocol::{
    self as protocol, Buffers, Config, Counters, FaultRule, Key, Limits, MessageId, Node, NodeId,
    NodeOptions, Now, Outputs, PartnerChoice, Refused, Spreading, Start, Topic, TrafficCounters,
    Volume, Wall,
};
use rand::rngs::Xoshiro256PlusPlus;
use rand::{Rng, SeedableRng};

use crate::topology::file::link_traits::LinkTraits;
use crate::topology::{self, Graph};

mod action;
mod allowances;
mod application;
mod arrival;
#[doc(hidden)]
pub mod bounds;
mod cluster;
mod departure;
mod detection;
mod disk;
mod drain;
mod drops;
mod eavesdropper;
mod event_queue;
mod evictions;
pub mod experiment;
mod feed;
mod history;
mod history_invariants;
mod holders;
mod hosts;
mod invariants;
mod member;
mod member_tables;
mod observed;
mod outages;
mod pcapng;
mod predecessors;
mod quiescence;
mod readiness;
mod regions;
mod retained;
mod secrecy;
mod security;
mod settled;
mod subscriber;
mod supply;
mod tap;
mod virtual_network;

pub use action::Action;
pub(crate) use allowances::Allowance;
pub use application::Application;
use application::Applications;
use eavesdropper::Eavesdropper;
pub use eavesdropper::{EARS, Recorded};
use event_queue::{EventQueue, SHORT_BYTES_MAX};
use feed::Feed;
#[doc(hidden)]
pub use history::HistorySettings;
pub use hosts::{Host, HostTraffic, Hosts, LinkTraffic, Shaper};
use hosts::{Packet, Paths};
use invariants::{Accepted, Checker};
pub use invariants::{Checks, Violation};
pub use member::Life;
use member::Member;
use pcapng::Capture;
pub use regions::Regions;
pub(crate) use tap::{Departure, Tap};
pub use virtual_network::Traffic;
use virtual_network::{Addresses, Network};

/// A placeholder in the shared configuration. Each node gets its own value when it starts.
const START: Start = Start { incarnation: 0, nonce: [0; 16] };
/// The key of all simulated networks.
const KEY: Key = Key(*b"the simulated net has no secrets");

/// The configuration of a [`Simulation`].
#[derive(Clone, Debug)]
pub struct Options {
    /// The seed for all randomness.
    pub seed: u64,
    /// The neighbours of each node, node 1 first.
    pub neighbours: Vec<Vec<u32>>,
    /// The limits of every node.
    pub limits: Arc<Limits>,
    /// The broadcast settings of every node.
    pub spreading: Spreading,
    /// The one-way latency of a link, before faults.
    pub latency: Duration,
    /// Measured latencies to use instead of `latency`: see [`experiment::Experiment::hop_times`].
    pub hop_times: Arc<[Vec<Duration>]>,
    /// Per-link properties, keyed by node pair with the lower number first.
    pub links: Vec<((u32, u32), LinkTraits)>,
    /// How long a node waits after an arrival before it reads its receive buffer as one batch. Zero
    /// processes each datagram on arrival.
    pub drain_after: Duration,
    /// The nodes without a subscriber, which emit no delivery events, like launched processes.
    pub silent: Vec<u32>,
    /// Which invariants to check.
    pub checks: Checks,
    /// Whether to log every event: see [`Simulation::into_trace`].
    pub traced: bool,
}

impl Options {
    /// Returns the options for this graph, without faults.
    #[must_use]
    pub fn new(graph: &Graph, seed: u64) -> Self {
        let nodes = 1..=u32::try_from(graph.node_count()).expect("nodes are numbered with u32");
        Self {
            seed,
            neighbours: nodes.map(|node| topology::neighbours(graph, node)).collect(),
            limits: Arc::default(),
            spreading: Spreading::default(),
            latency: Duration::from_micros(100),
            hop_times: Arc::default(),
            links: Vec::new(),
            drain_after: Duration::ZERO,
            silent: Vec::new(),
            checks: Checks::All,
            traced: false,
        }
    }
}

/// A scheduled event.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Event {
    /// A datagram arrives from the member at this index.
    Datagram { from: u32, bytes: Vec<u8> },
    /// Like `Datagram`, for a short one whose contents are in this range of [`EventQueue::bytes`].
    Short { from: u32, start: usize, end: usize },
    /// An IP packet reaches the downlink of the node's host.
    Packet(Packet),
    /// The node's timer expires, unless it has been rearmed.
    Deadline,
    /// The node reads its receive buffer.
    Drain,
    /// The next message of a steady sender is due.
    Stream,
    /// A scheduled action, by index.
    Act(usize),
}

/// A simulated network.
#[derive(Debug)]
pub struct Simulation {
    /// The current virtual time.
    at: u64,
    queue: EventQueue,
    /// All scheduled actions, including those already applied.
    actions: Vec<Action>,
    /// The number of actions still pending.
    pending_actions: usize,
    members: Vec<Member>,
    /// The initial number of members.
    initial_nodes: u32,
    network: Network,
    addresses: Addresses,
    /// The paths between hosts; `None` on loopback.
    paths: Option<Box<Paths>>,
    node_options: NodeOptions,
    /// The nodes that relay nothing after their next start.
    non_relaying: BTreeSet<u32>,
    /// Per-node limits that override those in `config`.
    limit_overrides: BTreeMap<u32, Arc<Limits>>,
    /// The size to which [`Action::Send`] cuts or pads its text.
    payload_bytes: Option<usize>,
    /// The configuration shared by all nodes, from which each node's own is derived.
    config: Config,
    checker: Checker,
    pub(crate) allowances: allowances::Tally,
    /// The most that any strategy so far may add to the gap timeout.
    pauses_max: Duration,
    applications: Option<Box<Applications>>,
    /// The packet capture, if enabled.
    capture: Option<Capture>,
    /// What the nodes did in the current step, if a playground displays that.
    tap: Option<Box<Tap>>,
    /// The replay attacker, if enabled.
    eavesdropper: Option<Box<Eavesdropper>>,
    /// The messages waiting for a send window, by member index.
    feeds: BTreeMap<usize, Feed>,
    /// The longest time that a send window stayed closed.
    held_up: Duration,
    /// The members that ran under another member's node number, each with that number.
    numbers_taken: Vec<(NodeId, NodeId)>,
    /// The launch ID shared by the nodes that start at time zero. It gives them sessions without a
    /// handshake.
    launch: [u8; 16],
    /// The state in which each node starts, while a settled network is being started.
    profiles: Vec<Profile>,
    /// What spares random partners their handshakes in a settled network.
    incarnations: Option<Incarnations>,
    detections: detection::Detections,
    /// The event log, if enabled.
    trace: Option<Vec<String>>,
    rng: Xoshiro256PlusPlus,
    /// `Options::drain_after`, in nanoseconds.
    drain_after: u64,
    /// When a node last sent anything but idle traffic.
    last_activity_at: u64,
    /// When anti-entropy last found a difference between two nodes.
    last_difference_at: Option<u64>,
    /// When a node last received a copy of a message.
    last_arrival_at: Option<u64>,
    /// The number of datagrams that full queues have dropped.
    queue_drops: u64,
    /// The fault rules that nodes apply to outgoing datagrams.
    node_faults: Vec<FaultRule>,
    /// The summed counters of nodes that have exited.
    exited_counters: Counters,
    /// The summed traffic of nodes that have exited.
    exited_traffic: TrafficCounters,
    /// The copies that those nodes announced.
    exited_announced: u64,
    /// The payloads that those nodes sent as repairs.
    exited_repair_payloads: u64,
    /// The number of running and paused nodes.
    live_nodes: u64,
    /// Scratch buffers shared by all nodes. Each node borrows them until its next flush.
    buffers: Buffers,
    out: Outputs,
    /// What all nodes are started with, if they form a cluster.
    cluster: Option<cluster::Cluster>,
    /// The security settings by node number. Nodes that use the defaults have no entry.
    security: BTreeMap<u32, security::Settings>,
    /// A simulated reader of each node's member table, which is the node's list of all nodes.
    table_readers: BTreeMap<NodeId, member_tables::TableReader>,
    /// Whether a node publishes different tags to the member tables at each start.
    tags_each_start: bool,
}

impl Simulation {
    /// Creates a network whose nodes have not started yet.
    #[must_use]
    pub fn waiting(options: Options) -> Self {
        Self::with_paths(options, None)
    }

    fn with_paths(options: Options, paths: Option<Box<Paths>>) -> Self {
        let addresses = if paths.is_some() { Addresses::Hosts } else { Addresses::Loopback };
        let mut rng = Xoshiro256PlusPlus::seed_from_u64(options.seed);
        let network_rng = Xoshiro256PlusPlus::seed_from_u64(rng.next_u64());
        let mut network = Network::new(options.latency, &options.links, network_rng);
        network.hop_times = options.hop_times;

        let nodes = u32::try_from(options.neighbours.len()).expect("nodes are numbered with u32");
        let members = (1..).zip(options.neighbours);
        let members = members.map(|(node, peers)| Member {
            is_silent: options.silent.contains(&node),
            ..Member::new(NodeId(node), peers, &mut rng)
        });

        Self {
            at: 0,
            queue: EventQueue::default(),
            actions: Vec::new(),
            pending_actions: 0,
            members: members.collect(),
            initial_nodes: nodes,
            network,
            addresses,
            paths,
            node_options: NodeOptions::default(),
            non_relaying: BTreeSet::new(),
            limit_overrides: BTreeMap::new(),
            payload_bytes: None,
            config: Config {
                directory: match options.spreading.partners {
                    PartnerChoice::Neighbours => Arc::default(),
                    PartnerChoice::Everybody => {
                        (1..=nodes).map(|node| addresses.peer(node)).collect()
                    }
                },
                limits: options.limits,
                spreading: options.spreading.into(),
                ..Config::new(NodeId(0), START, KEY, 0)
            },
            checker: Checker::new(options.checks, options.spreading.strategy, addresses),
            allowances: allowances::Tally::default(),
            pauses_max: allowances::pauses_max(options.spreading.strategy),
            applications: Applications::for_checks(options.checks),
            capture: None,
            tap: None,
            eavesdropper: None,
            feeds: BTreeMap::new(),
            held_up: Duration::ZERO,
            numbers_taken: Vec::new(),
            launch: u128::from(options.seed).to_le_bytes(),
            profiles: Vec::new(),
            incarnations: None,
            detections: Default::default(),
            trace: options.traced.then(Vec::new),
            rng,
            drain_after: nanos(options.drain_after),
            last_activity_at: 0,
            last_difference_at: None,
            last_arrival_at: None,
            queue_drops: 0,
            node_faults: Vec::new(),
            exited_counters: Counters::default(),
            exited_traffic: TrafficCounters::default(),
            exited_announced: 0,
            exited_repair_payloads: 0,
            live_nodes: 0,
            buffers: Buffers::default(),
            out: Outputs::default(),
            cluster: None,
            security: BTreeMap::new(),
            table_readers: BTreeMap::new(),
            tags_each_start: false,
        }
    }

    /// Creates a network and starts all its nodes.
    #[must_use]
    pub fn new(options: Options) -> Self {
        let mut simulation = Self::waiting(options);
        for node in 1..=simulation.nodes() {
            simulation.start(node);
        }
        simulation
    }

    /// The number of nodes, running or not.
    #[must_use]
    pub fn nodes(&self) -> u32 {
        u32::try_from(self.members.len()).expect("nodes are numbered with u32")
    }

    /// The virtual time since the start.
    #[must_use]
    pub fn elapsed(&self) -> Duration {
        Duration::from_nanos(self.at)
    }

    /// Advances the simulation by `time`.
    ///
    /// # Errors
    ///
    /// Returns the first [`Violation`], leaving the simulation in the state that caused it.
    pub fn run_for(&mut self, time: Duration) -> Result<(), Violation> {
        self.advance(self.at + nanos(time), usize::MAX).map(|_| ())
    }

    /// Advances to `until`, or by at most `events_max` events. Returns whether `until` was reached.
    fn advance(&mut self, until: u64, events_max: usize) -> Result<bool, Violation> {
        for _ in 0..events_max {
            let Some((at, member, event)) = self.queue.next(until) else {
                self.at = until;
                return Ok(true);
            };

            self.at = at;
            self.prefetch();

            match (event, member) {
                (Event::Act(index), _) => {
                    self.pending_actions -= 1;
                    self.act(&self.actions[index].clone());
                }
                (_, None) => {}
                (Event::Datagram { from, bytes }, Some(to)) => self.arrive(from, to, &bytes),
                (Event::Short { from, start, end }, Some(to)) => {
                    let bytes = &mut [0; SHORT_BYTES_MAX][..end - start];
                    bytes.copy_from_slice(self.queue.bytes(start..end));
                    self.arrive(from, to, bytes);
                }
                (Event::Packet(packet), Some(to)) => self.on_packet(to, &packet),
                (Event::Deadline, Some(member)) => self.on_deadline(member as usize),
                (Event::Stream, Some(member)) => self.stream(member + 1),
                (Event::Drain, Some(member)) => self.drain(member as usize),
            }

            if let Some(violation) = &self.checker.violation {
                return Err(violation.clone());
            }
        }
        Ok(false)
    }

    /// Advances in steps until the predicate holds. Returns the time taken, or `None` after a
    /// timeout of `within`.
    ///
    /// # Errors
    ///
    /// As [`Simulation::run_for`].
    pub fn run_until(
        &mut self,
        within: Duration,
        step: Duration,
        mut is_done: impl FnMut(&Self) -> bool,
    ) -> Result<Option<Duration>, Violation> {
        let began = self.elapsed();
        while !is_done(self) {
            if self.elapsed() - began >= within {
                return Ok(None);
            }
            self.run_for(step)?;
        }
        Ok(Some(self.elapsed() - began))
    }

    /// Ticks the node if the expired timer is still the current one.
    fn on_deadline(&mut self, index: usize) {
        let member = &mut self.members[index];
        if member.life != Life::Up || member.timer_at != self.at {
            return;
        }
        // `u64::MAX` means that no timer is armed.
        member.timer_at = u64::MAX;
        self.checker.on_tick(self.at, member);
        log_event(&mut self.trace, self.at, || format!("{} ticks", member.id));
        self.drive(index, |node, now, _| node.tick(now));
    }

    /// Calls `act` with the node of the member at `index`, then does what the socket loop does:
    /// tick if due, flush, send and rearm the timer.
    fn drive(&mut self, index: usize, act: impl FnOnce(&mut Node, Now, &mut Outputs)) {
        let member = &mut self.members[index];
        let now = member.now(self.at);
        self.checker.check_waits(self.at, member);
        let Some(node) = member.node.as_mut() else { return };

        let sent_before = node.traffic().for_messages();
        let received_before = node.rumors_received();
        let differing_before = node.summaries_differing();

        node.lend_buffers(std::mem::take(&mut self.buffers));
        settled::lend(self.incarnations.as_ref(), index, node);
        act(node, now, &mut self.out);
        if let Some(applications) = &mut self.applications {
            let began_to_leave = applications.drive(index, self.at, node, now);
            member.leaving |= began_to_leave;
            if let Some(history) = &mut member.history {
                history.drive(self.at, now, node, &mut applications.of(index).disk);
            }
        }

        if node.rumors_received() > received_before {
            self.last_arrival_at = Some(self.at);
        }
        if node.summaries_differing() > differing_before {
            self.last_difference_at = Some(self.at);
        }

        if node.deadline().is_some_and(|deadline| deadline <= now.monotonic) {
            node.tick(now);
        }
        self.flush(index, now, sent_before);
        // The input may have opened the send window for queued messages.
        if !self.feeds.is_empty() {
            self.offer(index);
        }
    }

    /// Sends a node's output. `sent_before` is the node's message traffic before the current input,
    /// and is used to detect activity.
    fn flush(&mut self, index: usize, now: Now, sent_before: Volume) {
        self.observe_before_flush(index);
        let nodes = self.nodes();
        let Self { members, out, checker, trace, eavesdropper, at: time, buffers, .. } = self;
        let member = &mut members[index];
        let Some(node) = member.node.as_mut() else { return };

        node.flush(out);
        checker.on_flush(*time, member.id, node, out);
        if let Some(eavesdropper) = eavesdropper {
            eavesdropper.on_flush(*time, member.id, nodes, out, checker);
        }
        if node.traffic().for_messages() != sent_before {
            self.last_activity_at = *time;
        }

        *buffers = node.take_buffers();
        node.set_incarnations(None);

        // A node that has left stays until its fault injector has sent all delayed datagrams, but
        // not beyond its deadline for leaving.
        let has_left = member.leaving && node.has_left(now);
        let is_overdue = node.leaves_by().is_some_and(|by| by <= now.monotonic);
        let has_delayed_datagrams = member.apply_faults(now, out);
        let exits = has_left && (!has_delayed_datagrams || is_overdue);
        let mut ended = exits.then_some(Life::Left);

        member.note_incarnation();
        for event in &out.events {
            log_event(trace, *time, || format!("{} {event:?}", members[index].id));
            checker.on_event(*time, members, index, event);
            self.detections.on_event(*time, members, &members[index], event);
            // Like a real process, the node exits if another node already uses its number.
            if matches!(event, protocol::Event::NumberTaken { .. }) {
                ended = Some(Life::Crashed);
            }
        }

        checker.after_step(*time, &members[index]);
        if eavesdropper.is_some() {
            Eavesdropper::check(*time, &members[index], nodes, checker);
        }

        // Let the simulated subscribers read what this step has delivered.
        if self.applications.is_some() {
            self.run_application(index);
        }
        if self.node_options.member_table == Some(true) {
            self.read_member_table(index);
        }

        self.send_datagrams(index);
        match ended {
            Some(life) => self.end(index, life),
            None => self.arm(index),
        }
    }

    /// Rearms a node's timer if its deadline has moved earlier.
    fn arm(&mut self, index: usize) {
        let member = &mut self.members[index];
        let Some(due) = member.due().filter(|_| member.life == Life::Up) else { return };
        let due = due.max(self.at);
        if due < member.timer_at {
            member.timer_at = due;
            self.queue.schedule(due, Some(member.id.0 - 1), Event::Deadline);
        }
    }

    /// Removes a node that has exited.
    fn end(&mut self, index: usize, life: Life) {
        self.end_application(index, life == Life::Left);
        if let Some(node) = &self.members[index].node {
            self.exited_counters.add(&node.counters());
            self.exited_traffic = self.exited_traffic + node.traffic();
            self.exited_announced += node.copies_announced();
            self.exited_repair_payloads += node.repair_payloads_sent();
            self.live_nodes -= 1;
            self.checker.ended(&self.members[index]);
        }
        self.members[index].end(life);
        self.checker.outages.on_ended(self.members[index].id);
        if self.members[index].history.is_some() {
            self.observe_histories();
        }
        self.feeds.remove(&index);
    }

    /// Broadcasts a message from a node.
    ///
    /// # Errors
    ///
    /// Returns [`Refused`] if the node rejects the message.
    ///
    /// # Panics
    ///
    /// If the node is not up.
    pub fn send(&mut self, node: u32, text: &str, relays: u8) -> Result<MessageId, Refused> {
        self.send_bytes(node, text.as_bytes(), relays)
    }

    /// Like [`Simulation::send`], for any payload.
    ///
    /// # Errors
    ///
    /// Returns [`Refused`] if the node rejects the message.
    ///
    /// # Panics
    ///
    /// If the node is not up.
    pub fn send_bytes(
        &mut self,
        node: u32,
        payload: &[u8],
        relays: u8,
    ) -> Result<MessageId, Refused> {
        self.send_on(node, &self.topic_of(node), payload, relays)
    }

    /// Like [`Simulation::send_bytes`], on `topic` instead of the default topic of the node's
    /// [`Application`].
    ///
    /// # Errors
    ///
    /// Returns [`Refused`] if the node rejects the message.
    ///
    /// # Panics
    ///
    /// If the node is not up.
    pub fn send_on(
        &mut self,
        node: u32,
        topic: &Topic,
        payload: &[u8],
        relays: u8,
    ) -> Result<MessageId, Refused> {
        let index = node as usize - 1;
        let member = &mut self.members[index];
        assert!(member.life == Life::Up, "node {node} is not up");

        let now = member.now(self.at);
        let node = member.node.as_mut().expect("a node that is up");
        settled::lend(self.incarnations.as_ref(), index, node);
        let id = node.send_anyway_on(now, topic, payload, relays)?;

        let message = Accepted { id, topic, payload, relays };
        self.checker.accepted(self.at, &self.members[index], message, self.members.len());
        self.on_accepted(index, id);

        // Choose measured latencies for this message, if there are any, and flush its copies.
        self.network.draw_hop_times();
        self.drive(index, |_, _, _| ());
        Ok(id)
    }

    /// The number of live nodes that received a message, including its origin.
    #[must_use]
    pub fn reached(&self, id: MessageId) -> usize {
        let Some(sent) = self.checker.sent.get(&id) else { return 0 };
        self.alive().filter(|member| sent.is_received_by(member)).count()
    }

    /// The time from sending a message until a node first delivered it; `None` if it has not.
    #[must_use]
    pub fn latency(&self, id: MessageId, node: u32) -> Option<Duration> {
        let sent = self.checker.sent.get(&id)?;
        let receipt = sent.receipts[node as usize - 1];
        receipt.has_arrived().then(|| Duration::from_nanos(receipt.at - sent.at))
    }

    fn alive(&self) -> impl Iterator<Item = &Member> {
        self.members.iter().filter(|member| member.is_alive())
    }

    /// The numbers of the running and paused nodes.
    #[must_use]
    pub fn living(&self) -> Vec<u32> {
        self.alive().map(|member| member.id.0).collect()
    }

    /// The lifecycle state of a node.
    #[must_use]
    pub fn life(&self, node: u32) -> Life {
        self.members[node as usize - 1].life
    }

    /// Returns a node, or `None` if it is neither running nor paused.
    #[must_use]
    pub fn node(&self, node: u32) -> Option<&Node> {
        self.members[node as usize - 1].node.as_deref()
    }

    /// Returns a node's last known state: like [`Simulation::node`], but a node that has crashed or
    /// left is returned as it was when it stopped.
    #[doc(hidden)]
    #[must_use]
    pub fn node_at_last(&self, node: u32) -> Option<&Node> {
        let member = &self.members[node as usize - 1];
        member.node.as_deref().or(member.dead.as_deref())
    }

    /// The sum of all nodes' counters, including nodes that have exited.
    #[must_use]
    pub fn counters(&self) -> Counters {
        let mut sum = self.exited_counters.clone();
        for node in self.members.iter().filter_map(|member| member.node.as_ref()) {
            sum.add(&node.counters());
        }
        sum
    }

    /// The total traffic sent so far.
    #[must_use]
    pub fn traffic(&self) -> Traffic {
        self.network.traffic
    }

    /// The same traffic as [`Simulation::traffic`], split by purpose.
    #[must_use]
    pub fn traffic_by_purpose(&self) -> TrafficCounters {
        let nodes = self.members.iter().filter_map(|member| member.node.as_ref());
        nodes.fold(self.exited_traffic, |sum, node| sum + node.traffic())
    }

    /// Returns the event log, which is empty unless [`Options::traced`] was set.
    #[must_use]
    pub fn into_trace(self) -> Vec<String> {
        self.trace.unwrap_or_default()
    }

    /// Appends the internal state of all nodes and applications to the event log, if enabled.
    pub(crate) fn log_state(&mut self) {
        for member in &self.members {
            log_event(&mut self.trace, self.at, || {
                format!("{} state {:?}", member.id, member.node)
            });
        }
        log_event(&mut self.trace, self.at, || format!("applications {:?}", self.applications));
    }

    /// The reading of an accurate wall clock at this time after the start.
    #[must_use]
    pub fn wall(&self, after: Duration) -> Wall {
        Wall(member::wall(nanos(after)))
    }

    /// Replaces the network's fault rules. An empty list removes them.
    pub fn set_faults(&mut self, rules: Vec<FaultRule>) {
        self.network.rules = rules;
        self.observe_outages();
    }

    /// Takes latencies from regions, except on links that have their own. `None` removes them.
    pub fn set_regions(&mut self, regions: Option<Regions>) {
        self.network.regions = regions;
    }
}

/// Appends to the event log, if enabled.
fn log_event(trace: &mut Option<Vec<String>>, at: u64, line: impl FnOnce() -> String) {
    if let Some(lines) = trace {
        lines.push(format!("{:>12.6} {}", Duration::from_nanos(at).as_secs_f64(), line()));
    }
}

fn nanos(time: Duration) -> u64 {
    u64::try_from(time.as_nanos()).expect("a simulation lasts less than five centuries")
}
