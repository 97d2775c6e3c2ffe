//! An idealised network for unit tests of strategies, with 1 ms latency and optional loss of
//! copies.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap};

use rand::rngs::Xoshiro256PlusPlus;
use rand::seq::SliceRandom;
use rand::{RngExt, SeedableRng};

use super::{
    Action, Context, CopyKind, Message, Messages, Output, Partners, Peers, Signal, SignalKind,
    Strategy,
};
use crate::broadcast::copies::Copies;
use crate::config::{RoundPhase, StrategyChoice};
use crate::datagram::frame::About;
use crate::ids::link::LinkId;
use crate::ids::{MessageId, NodeId};
use crate::time::{Monotonic, Now, Wall};

/// The one-way delay of every link, in nanoseconds.
const LATENCY: u64 = 1_000_000;
/// The default round length of all strategies, in nanoseconds.
const ROUND: u64 = 100_000_000;
/// A run fails if it takes more rounds than this.
const ROUNDS_MAX: u64 = 1_000;

/// One node. The id of each link is the index of the neighbour that it leads to.
struct IdealNode {
    strategy: Box<dyn Strategy>,
    links: Neighbours,
    held: Held,
    /// How many messages started here.
    sent: u64,
}

struct Neighbours(Vec<LinkId>);

impl Partners for Neighbours {
    fn count(&self) -> usize {
        self.0.len()
    }

    fn at(&self, index: usize) -> LinkId {
        self.0[index]
    }

    fn has(&self, link: LinkId) -> bool {
        self.0.binary_search(&link).is_ok()
    }
}

impl Peers for Neighbours {
    fn peer(&self, link: LinkId) -> Option<NodeId> {
        self.has(link).then_some(NodeId(link.0 + 1))
    }
}

/// The arrival time, hop count and copies of each message.
#[derive(Default)]
struct Held(BTreeMap<MessageId, (u64, u32, Copies)>);

impl Messages for Held {
    fn is_known(&self, id: MessageId) -> bool {
        self.0.contains_key(&id)
    }

    fn is_stored(&self, id: MessageId) -> bool {
        self.is_known(id)
    }
}

/// An input for a node.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Input {
    Copy { from: u32, id: MessageId, hops: u32 },
    Signal { from: u32, signal: SignalKind, about: Vec<About> },
    Deadline,
}

/// The network. Nodes are indexed from 0, and the node at index i has `NodeId(i + 1)`. Times are in
/// nanoseconds.
pub(super) struct IdealNetwork {
    nodes: Vec<IdealNode>,
    rng: Xoshiro256PlusPlus,
    now: u64,
    /// The number of events scheduled so far, which orders events that are due at the same time.
    scheduled: u64,
    /// The time, sequence number, node and input of each event, earliest first.
    events: BinaryHeap<Reverse<(u64, u64, u32, Input)>>,
    relays: u8,
    /// The fraction of copies that are lost.
    pub(super) lost: f64,
    /// How many copies went from one node to another.
    pub(super) carried: BTreeMap<(u32, u32), u32>,
}

/// How one message spread.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) struct Outcome {
    /// The number of nodes reached.
    pub(super) reached: usize,
    pub(super) copies: usize,
    /// The round of the last delivery, where 1 is the first round after the send.
    pub(super) last_round: u64,
}

impl IdealNetwork {
    /// Creates a network from adjacency lists, in which all nodes begin their rounds together.
    pub(super) fn new(strategy: &str, neighbours: &[Vec<u32>], seed: u64) -> Self {
        Self::with(strategy, neighbours, RoundPhase::Aligned, seed)
    }

    pub(super) fn with(
        strategy: &str,
        neighbours: &[Vec<u32>],
        phase: RoundPhase,
        seed: u64,
    ) -> Self {
        let choice: StrategyChoice = strategy.parse().unwrap();
        let node = |neighbours: &Vec<u32>| {
            let mut links: Vec<LinkId> = neighbours.iter().copied().map(LinkId).collect();
            links.sort_unstable();
            IdealNode {
                strategy: choice.instantiate(phase),
                links: Neighbours(links),
                held: Held::default(),
                sent: 0,
            }
        };
        let mut network = Self {
            nodes: neighbours.iter().map(node).collect(),
            rng: Xoshiro256PlusPlus::seed_from_u64(seed),
            // Start one round in, because a random phase is an offset into the past.
            now: ROUND,
            scheduled: 0,
            events: BinaryHeap::new(),
            relays: 1,
            lost: 0.0,
            carried: BTreeMap::new(),
        };
        (0..network.nodes.len() as u32).for_each(|node| network.arm(node));
        network
    }

    fn now(&self) -> Now {
        Now { monotonic: Monotonic(self.now), wall: Wall(self.now) }
    }

    fn schedule(&mut self, at: u64, node: u32, input: Input) {
        self.scheduled += 1;
        self.events.push(Reverse((at, self.scheduled, node, input)));
    }

    /// Schedules an event for the strategy's deadline, if it has one.
    fn arm(&mut self, node: u32) {
        if let Some(deadline) = self.nodes[node as usize].strategy.deadline() {
            self.schedule(deadline.0.max(self.now), node, Input::Deadline);
        }
    }

    /// Sends a message in the middle of a round, and runs until it stops spreading. `relays` is its
    /// limit on copies per link.
    pub(super) fn spread(&mut self, origin: u32, relays: u8) -> Outcome {
        let began = self.now / ROUND * ROUND + ROUND / 2;
        while self.step(began) {}
        (self.now, self.relays) = (began, relays);
        let sent = &mut self.nodes[origin as usize].sent;
        *sent += 1;
        let id = MessageId::new(origin + 1, 1, *sent);
        let before: u32 = self.carried.values().sum();
        self.receive_copy(None, origin, id, 0);
        while self.is_spreading() {
            let round_end = self.now + ROUND;
            assert!(round_end < began + ROUNDS_MAX * ROUND, "spreading did not stop");
            while self.step(round_end) {}
            self.now = round_end;
        }
        let arrivals =
            self.nodes.iter().filter_map(|node| node.held.0.get(&id)).map(|(at, ..)| *at);
        Outcome {
            reached: arrivals.clone().count(),
            copies: (self.carried.values().sum::<u32>() - before) as usize,
            last_round: arrivals.max().unwrap_or(0) / ROUND - began / ROUND,
        }
    }

    /// Returns whether a copy is in transit or may still be sent.
    fn is_spreading(&self) -> bool {
        let is_copy = |Reverse((.., input)): &Reverse<(u64, u64, u32, Input)>| {
            matches!(input, Input::Copy { .. })
        };
        self.nodes.iter().any(|node| node.strategy.is_spreading())
            || self.events.iter().any(is_copy)
    }

    /// Processes the next event if it is due by `until`, and returns whether it was.
    fn step(&mut self, until: u64) -> bool {
        if self.events.peek().is_none_or(|Reverse((at, ..))| *at > until) {
            return false;
        }
        let Some(Reverse((at, _, node, input))) = self.events.pop() else { return false };
        self.now = at;
        match input {
            Input::Copy { from, id, hops } => self.receive_copy(Some(LinkId(from)), node, id, hops),
            Input::Signal { from, signal, about } => self.run_strategy(node, |strategy, cx| {
                strategy.on_signal(cx, LinkId(from), &Signal::new(signal, &about, &[]));
            }),
            Input::Deadline => {
                let strategy = &self.nodes[node as usize].strategy;
                if strategy.deadline().is_some_and(|deadline| deadline.0 <= at) {
                    self.run_strategy(node, |strategy, cx| strategy.on_timer(cx));
                }
            }
        }
        true
    }

    /// Handles a received copy, or a new message if `from` is `None`.
    fn receive_copy(&mut self, from: Option<LinkId>, node: u32, id: MessageId, hops: u32) {
        let (now, relays) = (self.now(), self.relays);
        let Self { nodes, rng, .. } = self;
        let IdealNode { strategy, links, held, .. } = &mut nodes[node as usize];
        let kind = if !held.is_known(id) { CopyKind::First } else { CopyKind::Duplicate };
        let new = || (now.monotonic.0, hops, Copies::default());
        let (_, _, copies) = held.0.entry(id).or_insert_with(new);
        let within_limit = from.is_none_or(|from| copies.on(from).on_received(relays));
        let (arrived, _, copies) = &held.0[&id];
        let age = now.monotonic.since(Monotonic(*arrived));
        let newest = LinkId(u32::MAX);
        let message =
            Message { id, payload_bytes: 1, relays, hops, age, copies, peers: links, newest };
        let mut output = Output::default();
        let cx = &mut Context::new(NodeId(node + 1), now, links, held, rng, Some(id), &mut output);
        match from {
            None => strategy.on_publish(cx, &message),
            Some(from) => {
                strategy.on_copy(
                    cx,
                    &message,
                    from,
                    if within_limit { kind } else { CopyKind::Excess },
                );
            }
        }
        for action in output.subject {
            self.execute(node, id, action);
        }
        self.arm(node);
    }

    fn execute(&mut self, from: u32, id: MessageId, action: Action) {
        match action {
            Action::Copy(LinkId(to)) => {
                let held = &mut self.nodes[from as usize].held.0;
                let Some((_, hops, copies)) = held.get_mut(&id) else { return };
                let hops = *hops + 1;
                let on_link = copies.on(LinkId(to));
                on_link.sent = on_link.sent.saturating_add(1);
                *self.carried.entry((from, to)).or_default() += 1;
                if self.lost == 0.0 || !self.rng.random_bool(self.lost) {
                    self.schedule(self.now + LATENCY, to, Input::Copy { from, id, hops });
                }
            }
            Action::Signal(LinkId(to), signal, value) => {
                let about = vec![About { id, value }];
                self.schedule(self.now + LATENCY, to, Input::Signal { from, signal, about });
            }
        }
    }

    fn run_strategy(&mut self, node: u32, call: impl FnOnce(&mut dyn Strategy, &mut Context<'_>)) {
        let now = self.now();
        let mut output = Output::default();
        let IdealNode { strategy, links, held, .. } = &mut self.nodes[node as usize];
        call(
            &mut **strategy,
            &mut Context::new(NodeId(node + 1), now, links, held, &mut self.rng, None, &mut output),
        );
        for (id, action) in output.stored {
            self.execute(node, id, action);
        }
        for (LinkId(to), signal, about, _) in output.frames {
            self.schedule(self.now + LATENCY, to, Input::Signal { from: node, signal, about });
        }
        self.arm(node);
    }
}

/// Returns the adjacency lists of a complete graph.
pub(super) fn complete(nodes: u32) -> Vec<Vec<u32>> {
    (0..nodes).map(|node| (0..nodes).filter(|other| *other != node).collect()).collect()
}

/// Returns a random graph with this degree, less any duplicate links. It is a union of random
/// Hamiltonian cycles, plus a perfect matching if the degree is odd.
pub(super) fn regular(nodes: u32, degree: u32, seed: u64) -> Vec<Vec<u32>> {
    let mut rng = Xoshiro256PlusPlus::seed_from_u64(seed);
    let mut neighbours = vec![BTreeSet::new(); nodes as usize];
    for ring in 0..degree.div_ceil(2) {
        let mut order: Vec<u32> = (0..nodes).collect();
        order.shuffle(&mut rng);
        // For an odd degree, the last cycle contributes only every second link: a matching.
        let every = if 2 * ring + 1 == degree { 2 } else { 1 };
        for index in (0..order.len()).step_by(every) {
            let (node, next) = (order[index], order[(index + 1) % order.len()]);
            neighbours[node as usize].insert(next);
            neighbours[next as usize].insert(node);
        }
    }
    neighbours.into_iter().map(|all| all.into_iter().collect()).collect()
}

/// Spreads one message in each of `runs` complete graphs.
pub(super) fn outcomes(strategy: &str, nodes: u32, phase: RoundPhase, runs: u64) -> Vec<Outcome> {
    let neighbours = complete(nodes);
    (0..runs)
        .map(|seed| IdealNetwork::with(strategy, &neighbours, phase, seed).spread(0, 1))
        .collect()
}

/// The mean of a measure, and its standard error.
pub(super) fn mean(outcomes: &[Outcome], measure: impl Fn(&Outcome) -> f64) -> (f64, f64) {
    let runs = outcomes.len() as f64;
    let mean = outcomes.iter().map(&measure).sum::<f64>() / runs;
    let squares = outcomes.iter().map(|outcome| (measure(outcome) - mean).powi(2)).sum::<f64>();
    (mean, (squares / (runs - 1.0) / runs).sqrt())
}
