//! Actions on a simulated network: a test does them at once, a plan at their time.
//!
//! An action that makes no sense at its time (a message from a node that is down) does nothing,
//! so that a plan stays a plan when parts of it are left out.

use std::sync::Arc;
use std::time::Duration;

use gossip_protocol::{
    Config, FaultRule, Incarnation, Node, NodeId, NodeRanges, Now, Start, StrategyChoice,
    incarnation_at,
};
use rand::Rng;

use super::eavesdropper::Recorded;
use super::member::Member;
use super::{Event, Life, Simulation, nanos, note, virtual_network};
use crate::topology::{self, Bounds};

/// How many other nodes a node is told of when it starts, as the launcher does.
const SAMPLE: usize = 16;

/// One thing that is done. Nodes are meant by their number.
#[derive(Clone, Debug, PartialEq)]
pub enum Action {
    /// A message is handed to a node.
    Send {
        /// Which.
        node: u32,
        /// The text.
        text: String,
        /// Its relays limit.
        relays: u8,
    },
    /// A node starts, for the first time or again, with an empty store.
    Start(u32),
    /// A node starts as `run-node` starts one: with the incarnation of its clock.
    Run {
        /// Which.
        node: u32,
        /// The number that it is given: its own, or by mistake that of another node.
        number: u32,
    },
    /// A node is killed.
    Crash(u32),
    /// A node is stopped, as by SIGSTOP.
    Pause(u32),
    /// And goes on.
    Resume(u32),
    /// A node is told to leave.
    Leave(u32),
    /// The network mistreats datagrams by these rules from now on.
    Faults(Vec<FaultRule>),
    /// The nodes mistreat the datagrams that they send by these rules from now on.
    NodeFaults(Vec<FaultRule>),
    /// Nothing passes any more between these nodes and all others. Partitions add up.
    Partition(NodeRanges),
    /// All partitions are over, and the network mistreats no datagram any more.
    Heal,
    /// A datagram takes so long from now on, without faults.
    Latency(Duration),
    /// A node with the next number starts, and links up with these.
    Add(Vec<u32>),
    /// A link breaks for good.
    Break {
        /// The node whose datagrams do not arrive any more.
        from: u32,
        /// Where they do not arrive.
        to: u32,
    },
    /// A node is told to link up with another.
    Link {
        /// Which.
        node: u32,
        /// The other.
        to: u32,
    },
    /// The nodes that run are linked anew, as `rewire-network` does it.
    Rewire {
        /// How many neighbours each gets, where there are as many nodes.
        bounds: Bounds,
        /// The links follow from it.
        seed: u64,
    },
    /// All nodes spread messages in another way from now on.
    SetStrategy(StrategyChoice),
    /// A node has this many texts to send, as fast as its send window lets it. They replace those that it had before.
    Feed {
        /// Which.
        node: u32,
        /// How many.
        texts: u32,
    },
    /// A node's wall clock steps.
    StepWall {
        /// Which.
        node: u32,
        /// By how much.
        by_ms: i64,
    },
    /// Rubbish arrives at a node.
    Rubbish {
        /// Which.
        node: u32,
        /// Its length.
        bytes: u16,
    },
    /// An eavesdropper sends something again that it recorded.
    Replay {
        /// How many it passes over, of those that it has; the latest come first.
        back: u32,
        /// From the address of this node, or from its own: the numbers after the last node's. `None`: from where
        /// it came.
        from: Option<u32>,
        /// To this node. `None`: to the one that it was meant for.
        to: Option<u32>,
    },
}

impl Simulation {
    /// Does something, now.
    pub fn act(&mut self, action: &Action) {
        note(&mut self.trace, self.at, || format!("{action:?}"));
        match action {
            Action::Send { node, text, relays } => {
                if self.life(*node) == Life::Up {
                    // A node may refuse: while it leaves, for instance.
                    let _ = self.send(*node, text, *relays);
                }
            }
            Action::Start(node) => self.start(*node),
            Action::Add(neighbours) => self.add(neighbours),
            Action::Run { node, number } => self.run_node(*node, NodeId(*number)),
            Action::Crash(node) => self.crash(*node),
            Action::Pause(node) => self.pause(*node),
            Action::Resume(node) => self.resume(*node),
            Action::Leave(node) => self.leave(*node),
            Action::Faults(rules) => self.set_faults(rules.clone()),
            Action::NodeFaults(rules) => self.set_node_faults(rules),
            Action::Partition(nodes) => self.network.part(nodes),
            Action::Heal => self.network.heal(),
            Action::Latency(latency) => self.network.latency = *latency,
            Action::Break { from, to } => {
                self.network.broken.insert((NodeId(*from), NodeId(*to)));
            }
            Action::Link { node, to } => self.link(*node, *to),
            Action::SetStrategy(strategy) => self.set_strategy(*strategy),
            Action::Rewire { bounds, seed } => self.rewire(*bounds, *seed),
            Action::Feed { node, texts } => self.feed(*node, *texts),
            Action::StepWall { node, by_ms } => {
                self.members[*node as usize - 1].wall_off += by_ms * 1_000_000;
            }
            Action::Rubbish { node, bytes } => self.throw_rubbish(*node, *bytes),
            Action::Replay { back, from, to } => self.replay(*back, *from, *to),
        }
    }

    /// Has something done later.
    pub fn schedule(&mut self, after: Duration, action: Action) {
        if matches!(action, Action::Replay { .. }) {
            self.listen();
        }
        self.queue.schedule(self.at + nanos(after), None, Event::Act(self.actions.len()));
        self.actions.push(action);
        self.to_do += 1;
    }

    /// Starts a node that does not run: the next incarnation, with an empty store.
    pub fn start(&mut self, node: u32) {
        let incarnation = self.members[node as usize - 1].incarnation + 1;
        self.start_as(node, NodeId(node), incarnation);
    }

    /// Starts a node with the next number.
    fn add(&mut self, neighbours: &[u32]) {
        let node = self.nodes() + 1;
        let member = Member::new(NodeId(node), neighbours.to_vec(), &mut self.rng);
        self.members.push(member);
        self.checker.added();
        self.start(node);
    }

    /// Starts a node that does not run, with the incarnation of its clock and a number that may be another node's.
    fn run_node(&mut self, node: u32, number: NodeId) {
        let incarnation = incarnation_at(self.members[node as usize - 1].now(self.at).wall);
        self.start_as(node, number, incarnation);
    }

    fn start_as(&mut self, node: u32, number: NodeId, incarnation: Incarnation) {
        let (at, nodes) = (node as usize - 1, self.nodes());
        let member = &mut self.members[at];
        if member.is_alive() {
            return;
        }
        let sample = topology::sample(nodes, node, SAMPLE, member.sample_seed);
        (member.number, member.incarnation) = (number, incarnation);
        self.numbers_taken.extend((number != member.id).then_some((member.id, number)));
        member.starts += 1;
        member.lives += 1;
        member.life = Life::Up;
        let peers = |nodes: &[u32]| {
            let others = nodes.iter().filter(|node| **node != number.0);
            others.map(|node| virtual_network::peer(*node)).collect()
        };
        // Each start draws another seed, so it has a nonce of its own.
        let seed = self.rng.next_u64();
        let nonce = (u128::from(seed) << 64 | u128::from(self.at)).to_le_bytes();
        let start = Start { incarnation, nonce };
        // Those that start at once are launched together, as all that they are told of.
        let is_launched = self.at == 0 && incarnation == 1 && node <= self.first_nodes;
        let config = Config {
            node: number,
            start,
            launch: is_launched.then_some(self.launch),
            seed,
            neighbours: peers(&member.neighbours),
            sample: peers(&sample),
            ..self.config.clone()
        };
        member.set_faults(&self.config, &self.node_faults);
        let mut started = Node::new(&config, member.now(self.at));
        started.tell_messages(!member.is_silent);
        member.node = Some(Box::new(started));
        self.living += 1;
        self.arm(at);
    }

    /// Asks a node that is up for something, as its driver may. `None` if it is not up.
    pub fn ask<T>(&mut self, node: u32, ask: impl FnOnce(&mut Node, Now) -> T) -> Option<T> {
        let (at, mut answer) = (node as usize - 1, None);
        if self.members[at].life == Life::Up {
            self.drive(at, |node, now, _| answer = Some(ask(node, now)));
        }
        answer
    }

    /// Kills a node.
    pub fn crash(&mut self, node: u32) {
        if self.members[node as usize - 1].is_alive() {
            self.end(node as usize - 1, Life::Crashed);
        }
    }

    /// Stops a node, as SIGSTOP does: datagrams wait in its receive buffer until that is full.
    pub fn pause(&mut self, node: u32) {
        let member = &mut self.members[node as usize - 1];
        if member.life == Life::Up {
            member.life = Life::Paused;
            member.armed = u64::MAX;
        }
    }

    /// A stopped node goes on: for it, time jumps.
    pub fn resume(&mut self, node: u32) {
        let at = node as usize - 1;
        if self.members[at].life == Life::Paused {
            self.members[at].life = Life::Up;
            self.forgive(at);
            self.drain(at);
            self.arm(at);
        }
    }

    /// Tells a node to leave.
    pub fn leave(&mut self, node: u32) {
        let at = node as usize - 1;
        if self.members[at].life == Life::Up {
            self.members[at].leaving = true;
            self.drive(at, |node, now, _| node.leave(now));
        }
    }

    /// Has a node link up with another, if both run.
    fn link(&mut self, node: u32, to: u32) {
        if node != to && [node, to].iter().all(|node| self.life(*node) == Life::Up) {
            let peer = virtual_network::peer(to);
            self.drive(node as usize - 1, |node, now, _| node.link(now, &[peer]));
        }
    }

    /// Links the nodes that run anew. Nodes that start again later have these links as well.
    fn rewire(&mut self, bounds: Bounds, seed: u64) {
        let up: Vec<u32> = (1..=self.nodes()).filter(|node| self.life(*node) == Life::Up).collect();
        let Ok(graph) = topology::build_within(up.len() as u32, bounds, seed) else { return };
        for (place, node) in (1..).zip(&up) {
            let peers = topology::neighbours(&graph, place).into_iter();
            let peers: Vec<u32> = peers.map(|place| up[place as usize - 1]).collect();
            let at = *node as usize - 1;
            let there: Vec<_> = peers.iter().map(|node| virtual_network::peer(*node)).collect();
            self.members[at].neighbours = peers.into();
            self.drive(at, |node, now, _| node.rewire(now, &there));
        }
    }

    /// Has all nodes spread messages in another way, also those that start later.
    fn set_strategy(&mut self, strategy: StrategyChoice) {
        Arc::make_mut(&mut self.config.spreading).strategy = strategy;
        for at in 0..self.members.len() {
            self.drive(at, |node, now, _| node.set_strategy(now, strategy));
        }
    }

    /// Has all nodes mistreat the datagrams that they send, also nodes that start later.
    fn set_node_faults(&mut self, rules: &[FaultRule]) {
        let tampers = |rule: &FaultRule| rule.effect.duplicate > 0.0 || rule.effect.corrupt > 0.0;
        self.checker.nodes_tamper |= rules.iter().any(tampers);
        self.node_faults = rules.to_vec();
        for member in self.members.iter_mut().filter(|member| member.node.is_some()) {
            member.set_faults(&self.config, rules);
        }
    }

    /// Rubbish from the node before, so that it comes from an address of the network.
    fn throw_rubbish(&mut self, node: u32, bytes: u16) {
        let mut rubbish = vec![0; bytes.into()];
        self.rng.fill_bytes(&mut rubbish);
        let from = (node + self.nodes() - 2) % self.nodes();
        self.arrive(from, node - 1, &rubbish);
    }

    /// Has an eavesdropper record all that is sent from now on.
    pub fn listen(&mut self) {
        self.eavesdropper.get_or_insert_default();
    }

    /// The eavesdropper's recording, as far as it keeps it; the latest come first.
    #[must_use]
    pub fn recorded(&self) -> Vec<Recorded> {
        self.eavesdropper.iter().flat_map(|ears| ears.recorded()).cloned().collect()
    }

    fn replay(&mut self, back: u32, from: Option<u32>, to: Option<u32>) {
        let recorded = self.eavesdropper.as_ref();
        let chosen = recorded.and_then(|recorded| recorded.recorded().nth(back as usize).cloned());
        let Some((sender, receiver, bytes)) = chosen else { return };
        let place = |node: u32| node - 1;
        self.inject((from.map_or(sender, place), to.map_or(receiver, place), bytes));
    }

    /// The eavesdropper sends a datagram.
    ///
    /// # Panics
    ///
    /// If it does not listen.
    pub fn inject(&mut self, (from, to, bytes): Recorded) {
        let ears = self.eavesdropper.as_mut().expect("it listens before it sends");
        if from >= self.members.len() as u32 {
            ears.sends(from, bytes.len());
        }
        self.arrive(from, to, &bytes);
    }
}
