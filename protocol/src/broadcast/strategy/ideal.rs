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
use crate::broadcast::links::copies::Copies;
use crate::config::{RoundPhase, StrategyChoice};
use crate::datagram::frame::About;
use crate::ids::link::LinkId;
use crate::ids::{MessageId, NodeId};
use crate::time::{Monotonic, Now, Wall};

const LATENCY: u64 = 1_000_000;
/// The rounds of all strategies by default.
const ROUND: u64 = 100_000_000;
/// Nothing spreads for longer.
const ROUNDS_MAX: u64 = 1_000;

/// One node, and the links to its neighbours, which have their numbers.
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

    fn at(&self, place: usize) -> LinkId {
        self.0[place]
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

/// When each message came, over how many links, and its copies.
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

/// What arrives at a node. Deadlines come behind what arrives at the same time.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Happens {
    Copy { from: u32, id: MessageId, hops: u32 },
    Told { from: u32, signal: SignalKind, about: Vec<About> },
    Deadline,
}

pub(super) struct Ideal {
    nodes: Vec<IdealNode>,
    rng: Xoshiro256PlusPlus,
    now: u64,
    scheduled: u64,
    /// By time, and then in the order of scheduling; with the node.
    events: BinaryHeap<Reverse<(u64, u64, u32, Happens)>>,
    relays: u8,
    /// The share of copies that is lost.
    pub(super) lost: f64,
    /// How many copies went from one node to another.
    pub(super) carried: BTreeMap<(u32, u32), u32>,
}

/// How one message spread.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) struct Course {
    /// How many nodes got it.
    pub(super) reached: usize,
    pub(super) copies: usize,
    /// The round in which the last of them got it; 1 is the first after it was sent.
    pub(super) last_round: u64,
}

impl Ideal {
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
                strategy: choice.make(phase),
                links: Neighbours(links),
                held: Held::default(),
                sent: 0,
            }
        };
        let mut network = Self {
            nodes: neighbours.iter().map(node).collect(),
            rng: Xoshiro256PlusPlus::seed_from_u64(seed),
            // A phase is drawn by looking back one round.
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

    fn schedule(&mut self, at: u64, node: u32, happens: Happens) {
        self.scheduled += 1;
        self.events.push(Reverse((at, self.scheduled, node, happens)));
    }

    fn arm(&mut self, node: u32) {
        if let Some(deadline) = self.nodes[node as usize].strategy.deadline() {
            self.schedule(deadline.0.max(self.now), node, Happens::Deadline);
        }
    }

    /// Lets a message spread from a node until nobody spreads it any more. It is sent in the middle
    /// of a round.
    pub(super) fn spread(&mut self, origin: u32, relays: u8) -> Course {
        let began = self.now / ROUND * ROUND + ROUND / 2;
        while self.step(began) {}
        (self.now, self.relays) = (began, relays);
        let sent = &mut self.nodes[origin as usize].sent;
        *sent += 1;
        let id = MessageId::new(origin + 1, 1, *sent);
        let before: u32 = self.carried.values().sum();
        self.copy(None, origin, id, 0);
        while self.is_spread() {
            let round = self.now + ROUND;
            assert!(round < began + ROUNDS_MAX * ROUND, "it does not end");
            while self.step(round) {}
            self.now = round;
        }
        let kind = self.nodes.iter().filter_map(|node| node.held.0.get(&id)).map(|(at, ..)| *at);
        Course {
            reached: kind.clone().count(),
            copies: (self.carried.values().sum::<u32>() - before) as usize,
            last_round: kind.max().unwrap_or(0) / ROUND - began / ROUND,
        }
    }

    /// Whether a copy is under way, or will be.
    fn is_spread(&self) -> bool {
        let is_copy = |Reverse((.., happens)): &Reverse<(u64, u64, u32, Happens)>| {
            matches!(happens, Happens::Copy { .. })
        };
        self.nodes.iter().any(|node| node.strategy.is_spreading())
            || self.events.iter().any(is_copy)
    }

    /// Lets the next thing happen, if it does until then.
    fn step(&mut self, until: u64) -> bool {
        if self.events.peek().is_none_or(|Reverse((at, ..))| *at > until) {
            return false;
        }
        let Some(Reverse((at, _, node, happens))) = self.events.pop() else { return false };
        self.now = at;
        match happens {
            Happens::Copy { from, id, hops } => self.copy(Some(LinkId(from)), node, id, hops),
            Happens::Told { from, signal, about } => self.consult(node, |strategy, cx| {
                strategy.on_signal(cx, LinkId(from), &Signal::new(signal, &about, &[]));
            }),
            Happens::Deadline => {
                let strategy = &self.nodes[node as usize].strategy;
                if strategy.deadline().is_some_and(|deadline| deadline.0 <= at) {
                    self.consult(node, |strategy, cx| strategy.on_timer(cx));
                }
            }
        }
        true
    }

    /// A copy comes in, or a message starts.
    fn copy(&mut self, from: Option<LinkId>, at: u32, id: MessageId, hops: u32) {
        let (now, relays) = (self.now(), self.relays);
        let Self { nodes, rng, .. } = self;
        let IdealNode { strategy, links, held, .. } = &mut nodes[at as usize];
        let kind = if !held.is_known(id) { CopyKind::First } else { CopyKind::Duplicate };
        let new = || (now.monotonic.0, hops, Copies::default());
        let (_, _, copies) = held.0.entry(id).or_insert_with(new);
        let counts = from.is_none_or(|from| copies.on(from).take_in(relays));
        let (first, _, copies) = &held.0[&id];
        let age = now.monotonic.since(Monotonic(*first));
        let message = Message::new((id, 1, relays), (hops, age), copies, (links, LinkId(u32::MAX)));
        let mut output = Output::default();
        let cx =
            &mut Context::new((NodeId(at + 1), now), (links, held), rng, Some(id), &mut output);
        match from {
            None => strategy.on_publish(cx, &message),
            Some(from) => {
                strategy.on_copy(cx, &message, from, if counts { kind } else { CopyKind::Excess });
            }
        }
        for action in output.subject {
            self.carry_out(at, id, action);
        }
        self.arm(at);
    }

    fn carry_out(&mut self, from: u32, id: MessageId, act: Action) {
        match act {
            Action::Copy(LinkId(to)) => {
                let held = &mut self.nodes[from as usize].held.0;
                let Some((_, hops, copies)) = held.get_mut(&id) else { return };
                let hops = *hops + 1;
                let on_link = copies.on(LinkId(to));
                on_link.sent = on_link.sent.saturating_add(1);
                *self.carried.entry((from, to)).or_default() += 1;
                if self.lost == 0.0 || !self.rng.random_bool(self.lost) {
                    self.schedule(self.now + LATENCY, to, Happens::Copy { from, id, hops });
                }
            }
            Action::Signal(LinkId(to), signal, value) => {
                let about = vec![About { id, value }];
                self.schedule(self.now + LATENCY, to, Happens::Told { from, signal, about });
            }
        }
    }

    fn consult(&mut self, node: u32, ask: impl FnOnce(&mut dyn Strategy, &mut Context<'_>)) {
        let (at, mut output) = ((NodeId(node + 1), self.now()), Output::default());
        let IdealNode { strategy, links, held, .. } = &mut self.nodes[node as usize];
        ask(
            &mut **strategy,
            &mut Context::new(at, (links, held), &mut self.rng, None, &mut output),
        );
        for (id, action) in output.stored {
            self.carry_out(node, id, action);
        }
        for (LinkId(to), signal, about, _) in output.frames {
            self.schedule(self.now + LATENCY, to, Happens::Told { from: node, signal, about });
        }
        self.arm(node);
    }
}

/// The neighbours of each node where all are linked.
pub(super) fn complete(nodes: u32) -> Vec<Vec<u32>> {
    (0..nodes).map(|node| (0..nodes).filter(|other| *other != node).collect()).collect()
}

/// A random graph in which all nodes have this many neighbours, but for a few that were drawn
/// twice: rings through all nodes, each in an order of its own, and for an odd number every second
/// link of one more.
pub(super) fn regular(nodes: u32, degree: u32, seed: u64) -> Vec<Vec<u32>> {
    let mut rng = Xoshiro256PlusPlus::seed_from_u64(seed);
    let mut neighbours = vec![BTreeSet::new(); nodes as usize];
    for ring in 0..degree.div_ceil(2) {
        let mut order: Vec<u32> = (0..nodes).collect();
        order.shuffle(&mut rng);
        let every = if 2 * ring + 1 == degree { 2 } else { 1 };
        for at in (0..order.len()).step_by(every) {
            let (node, next) = (order[at], order[(at + 1) % order.len()]);
            neighbours[node as usize].insert(next);
            neighbours[next as usize].insert(node);
        }
    }
    neighbours.into_iter().map(|all| all.into_iter().collect()).collect()
}

/// How messages spread in this many networks of nodes that are all linked, one in each.
pub(super) fn courses(strategy: &str, nodes: u32, phase: RoundPhase, runs: u64) -> Vec<Course> {
    let neighbours = complete(nodes);
    (0..runs).map(|seed| Ideal::with(strategy, &neighbours, phase, seed).spread(0, 1)).collect()
}

/// The mean of a measure, and its standard error.
pub(super) fn mean(courses: &[Course], measure: impl Fn(&Course) -> f64) -> (f64, f64) {
    let runs = courses.len() as f64;
    let mean = courses.iter().map(&measure).sum::<f64>() / runs;
    let squares = courses.iter().map(|course| (measure(course) - mean).powi(2)).sum::<f64>();
    (mean, (squares / (runs - 1.0) / runs).sqrt())
}
