//! Actions on a simulated network, applied immediately or scheduled.
//!
//! An action that does not apply at its time, such as sending from a dead node, is ignored. Any
//! subset of a valid plan is therefore valid.
//!
//! The public methods take node numbers, which start at 1. An `index` is a node number minus 1, and
//! selects a member.

use std::sync::Arc;
use std::time::Duration;

use gossip_protocol::{
    Config, FaultRule, Incarnation, Node, NodeId, NodeOptions, NodeRanges, Now, Start,
    StrategyChoice, Timing, fresh_incarnation,
};
use rand::Rng;

use super::eavesdropper::Recorded;
use super::experiment::sized;
use super::member::Member;
use super::{Event, Life, Simulation, log_event, member_tables, nanos};
use crate::topology::{self, Bounds};

/// An operation on a simulation. Nodes are identified by number.
#[derive(Clone, Debug, PartialEq)]
pub enum Action {
    /// Broadcast a message.
    Send {
        /// The origin.
        node: u32,
        /// The text.
        text: String,
        /// The maximum number of copies per link.
        relays: u8,
    },
    /// Start or restart a node. Its store is empty unless it is durable.
    Start(u32),
    /// Start a node as `run-node` does, with an incarnation taken from its clock.
    Run {
        /// The node to start.
        node: u32,
        /// The number it runs under. Another node's number simulates a misconfiguration.
        number: u32,
    },
    /// Crash a node.
    Crash(u32),
    /// Suspend a node, like SIGSTOP.
    Pause(u32),
    /// Resume a paused node.
    Resume(u32),
    /// Make a node leave gracefully.
    Leave(u32),
    /// Replace the fault rules that the network applies.
    Faults(Vec<FaultRule>),
    /// Replace the fault rules that nodes apply to their outgoing datagrams.
    NodeFaults(Vec<FaultRule>),
    /// Partition these nodes from all others. Partitions accumulate.
    Partition(NodeRanges),
    /// Remove all partitions and network faults.
    Heal,
    /// Set the one-way link latency.
    Latency(Duration),
    /// Add a node with the next number, linked to these nodes.
    Add(Vec<u32>),
    /// Break one direction of a link permanently.
    Break {
        /// The sender.
        from: u32,
        /// The receiver.
        to: u32,
    },
    /// Make a node link to another.
    Link {
        /// The node that initiates the link.
        node: u32,
        /// The node to link to.
        to: u32,
    },
    /// Replace the links between running nodes, like `rewire-network`.
    Rewire {
        /// The degree of each node, if there are enough nodes.
        bounds: Bounds,
        /// The seed for the new links.
        seed: u64,
    },
    /// Change the broadcast strategy of all nodes.
    SetStrategy(StrategyChoice),
    /// Queue messages at a node: see [`Simulation::feed`].
    Feed {
        /// The sender.
        node: u32,
        /// The number of messages to queue. 0 empties the node's queue.
        texts: u32,
    },
    /// Step a node's wall clock.
    StepWall {
        /// The node.
        node: u32,
        /// The size of the step.
        by_ms: i64,
    },
    /// Deliver a datagram of random bytes to a node.
    Rubbish {
        /// The receiver.
        node: u32,
        /// The length in bytes.
        bytes: u16,
    },
    /// Replay a datagram that the eavesdropper recorded.
    Replay {
        /// The number of recorded datagrams to skip, newest first.
        back: u32,
        /// The node whose address is spoofed; numbers after the last node are the eavesdropper's
        /// own. `None` keeps the original source.
        from: Option<u32>,
        /// The receiver. `None` keeps the original destination.
        to: Option<u32>,
    },
}

impl Simulation {
    /// Applies an action immediately.
    pub fn act(&mut self, action: &Action) {
        log_event(&mut self.trace, self.at, || format!("{action:?}"));
        match action {
            Action::Send { node, text, relays } => {
                // Some applications set retained values instead of sending ordinary messages.
                if self.life(*node) == Life::Up && self.retains(*node) {
                    self.send_as_value(*node, &sized(text, self.payload_bytes));
                } else if self.life(*node) == Life::Up {
                    // Ignore a refusal, for example by a node that is leaving.
                    let _ = self.send_bytes(*node, &sized(text, self.payload_bytes), *relays);
                }
            }
            Action::Start(node) => self.start(*node),
            Action::Add(neighbours) => self.add(neighbours),
            Action::Run { node, number } => self.start_as(*node, NodeId(*number), None),
            Action::Crash(node) => self.crash(*node),
            Action::Pause(node) => self.pause(*node),
            Action::Resume(node) => self.resume(*node),
            Action::Leave(node) => self.leave(*node),
            Action::Faults(rules) => self.set_faults(rules.clone()),
            Action::NodeFaults(rules) => self.set_node_faults(rules),
            Action::Partition(nodes) => self.network.partition(nodes),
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
                self.members[*node as usize - 1].wall_error_ns += by_ms * 1_000_000;
                self.checker.observed.jumped.extend((*by_ms > 0).then_some(NodeId(*node)));
            }
            Action::Rubbish { node, bytes } => self.send_garbage(*node, *bytes),
            Action::Replay { back, from, to } => self.replay(*back, *from, *to),
        }

        if !matches!(action, Action::Send { .. } | Action::Rubbish { .. } | Action::Replay { .. }) {
            self.observe_outages();
        }
    }

    /// Schedules an action to be applied after a delay.
    pub fn schedule(&mut self, after: Duration, action: Action) {
        if matches!(action, Action::Replay { .. }) {
            self.listen();
        }
        self.queue.schedule(self.at + nanos(after), None, Event::Act(self.actions.len()));
        self.actions.push(action);
        self.pending_actions += 1;
    }

    /// Starts a node that is not running, with a new incarnation. Its store is empty unless its
    /// [`Application`](super::Application) has saved messages.
    pub fn start(&mut self, node: u32) {
        let incarnation = self.members[node as usize - 1].incarnation + 1;
        self.start_as(node, NodeId(node), Some(incarnation));
    }

    /// Starts a node with the next number.
    fn add(&mut self, neighbours: &[u32]) {
        let node = self.nodes() + 1;
        let member = Member::new(NodeId(node), neighbours.to_vec(), &mut self.rng);
        self.members.push(member);
        self.checker.added();
        self.start(node);
    }

    /// Starts a node on the member of `node`, unless a node already runs there. The new node calls
    /// itself `number`, which may be another node's number. If `incarnation` is `None`, the node
    /// derives one from its clock, as `run-node` does.
    fn start_as(&mut self, node: u32, number: NodeId, incarnation: Option<Incarnation>) {
        let index = node as usize - 1;
        let nodes = self.nodes();
        if self.members[index].is_alive() {
            return;
        }

        self.detections.on_start(&self.members, &self.members[index]);
        let saved_incarnation = self.open_disk(index);
        let member = &mut self.members[index];

        // Each start draws a new seed, which also makes its nonce unique.
        let seed = self.rng.next_u64();
        let nonce = ((u128::from(seed) << 64) | u128::from(self.at)).to_le_bytes();
        let wall = member.now(self.at).wall;
        let incarnation =
            incarnation.unwrap_or_else(|| fresh_incarnation(wall, saved_incarnation, &nonce));

        member.number = number;
        member.incarnation = incarnation;
        if number != member.id {
            self.numbers_taken.push((member.id, number));
        }
        member.starts += 1;
        member.incarnations += 1;
        member.life = Life::Up;
        member.is_relaying = self.node_options.relaying && !self.non_relaying.contains(&node);

        let peers = |nodes: &[u32]| {
            let others = nodes.iter().filter(|node| **node != number.0);
            others.map(|node| self.addresses.peer(*node)).collect()
        };
        let start = Start { incarnation, nonce };
        // Nodes that the launcher starts together share a launch ID. They derive their first
        // sessions from that ID.
        let is_launched = self.at == 0 && incarnation == 1 && node <= self.initial_nodes;
        let security = self.security.get(&node);
        let limits = Arc::clone(self.limit_overrides.get(&node).unwrap_or(&self.config.limits));
        let sample = topology::sample(nodes, node, limits.sample_max, member.sample_seed);
        member.message_bytes_max = limits.message_bytes_max();
        if self.applications.is_some() {
            self.checker.observed.on_start(self.at, member.id, &limits);
        }

        let config = Config {
            node: number,
            limits,
            key: security.map_or(self.config.key, |settings| settings.first_key()),
            start,
            launch: is_launched.then_some(self.launch),
            seed,
            neighbours: peers(&member.neighbours),
            sample: peers(&sample),
            ..self.config.clone()
        };

        member.set_faults(&self.config, &self.node_faults);
        let mut started = match &self.cluster {
            Some(cluster) => cluster.start(config.clone(), member.now(self.at)),
            None => Node::new(&config, member.now(self.at)),
        };
        if let Some(settings) = security {
            settings.apply(&mut started, &config, member.now(self.at));
            self.checker.on_start(member.id, settings.encryption());
        }
        started.tell_messages(!member.is_silent);
        started.set_options(with_relaying(&self.node_options, member.is_relaying));
        if self.tags_each_start {
            member_tables::tag_start(&mut started, member);
        }

        self.settle(index, &mut started);
        self.members[index].node = Some(Box::new(started));
        self.live_nodes += 1;
        self.start_application(index);
        self.observe_outages();
        self.arm(index);
    }

    /// Calls `ask` with a node and its current time, then flushes its output. Returns `None` if the
    /// node is not up.
    pub fn ask<T>(&mut self, node: u32, ask: impl FnOnce(&mut Node, Now) -> T) -> Option<T> {
        let index = node as usize - 1;
        let mut answer = None;
        if self.members[index].life == Life::Up {
            self.drive(index, |node, now, _| answer = Some(ask(node, now)));
        }
        answer
    }

    /// Overrides a node's limits, from its next start on.
    #[doc(hidden)]
    pub fn set_limits(&mut self, node: u32, limits: Arc<gossip_protocol::Limits>) {
        self.limit_overrides.insert(node, limits);
    }

    /// Kills a node.
    pub fn crash(&mut self, node: u32) {
        if self.members[node as usize - 1].is_alive() {
            self.detections.on_crash(self.at, &self.members, &self.members[node as usize - 1]);
            self.end(node as usize - 1, Life::Crashed);
            self.observe_outages();
        }
    }

    /// Suspends a node, like SIGSTOP. Datagrams queue in its receive buffer until it is full.
    pub fn pause(&mut self, node: u32) {
        let member = &mut self.members[node as usize - 1];
        if member.life == Life::Up {
            member.life = Life::Paused;
            // Disarm the timer.
            member.timer_at = u64::MAX;
        }
    }

    /// Resumes a paused node, which sees time jump forward.
    pub fn resume(&mut self, node: u32) {
        let index = node as usize - 1;
        if self.members[index].life == Life::Paused {
            self.members[index].life = Life::Up;
            self.on_resume(index);
            self.drain(index);
            self.reload_keys(node);
            self.arm(index);
        }
    }

    /// Makes a node leave gracefully. If its application has a hand-over timeout, the node first
    /// passes on the messages that its peers may lack.
    pub fn leave(&mut self, node: u32) {
        let index = node as usize - 1;
        if self.members[index].life == Life::Up && !self.hand_over(index) {
            self.members[index].leaving = true;
            self.drive(index, |node, now, _| node.leave(now));
        }
    }

    /// Links two nodes if both are running.
    fn link(&mut self, node: u32, to: u32) {
        if node != to && [node, to].iter().all(|node| self.life(*node) == Life::Up) {
            let peer = self.addresses.peer(to);
            self.drive(node as usize - 1, |node, now, _| node.link(now, &[peer]));
        }
    }

    /// Rewires the running nodes. The new links survive restarts.
    fn rewire(&mut self, bounds: Bounds, seed: u64) {
        let up: Vec<u32> = (1..=self.nodes()).filter(|node| self.life(*node) == Life::Up).collect();
        let Ok(graph) = topology::build_within(up.len() as u32, bounds, seed) else { return };
        for (position, node) in (1..).zip(&up) {
            let peers = topology::neighbours(&graph, position).into_iter();
            let peers: Vec<u32> = peers.map(|position| up[position as usize - 1]).collect();
            let index = *node as usize - 1;
            let addresses: Vec<_> = peers.iter().map(|node| self.addresses.peer(*node)).collect();
            let former = std::mem::replace(&mut self.members[index].neighbours, peers.into());
            self.checker
                .former_links
                .extend(former.iter().flat_map(|it| [(*node, *it), (*it, *node)]));
            self.drive(index, |node, now, _| node.rewire(now, &addresses));
        }
    }

    /// Sets the strategy of all nodes, including those that start later.
    fn set_strategy(&mut self, strategy: StrategyChoice) {
        Arc::make_mut(&mut self.config.spreading).strategy = strategy;
        self.checker.on_strategy(strategy);
        self.pauses_max = self.pauses_max.max(super::allowances::pauses_max(strategy));
        for index in 0..self.members.len() {
            self.drive(index, |node, now, _| node.set_strategy(now, strategy));
        }
    }

    /// Sets the options of all nodes, including those that start later.
    /// [`NodeOptions::relaying`] applies from a node's next start on.
    pub fn set_node_options(&mut self, options: NodeOptions) {
        self.change_options(|current| *current = options);
    }

    /// Applies `change` to the options of all nodes, including those that start later.
    pub fn change_options(&mut self, change: impl FnOnce(&mut NodeOptions)) {
        change(&mut self.node_options);
        for member in &mut self.members {
            if let Some(node) = &mut member.node {
                node.set_options(with_relaying(&self.node_options, member.is_relaying));
            }
        }
        // Flush each node and rearm its timer, since the new options may change its deadline.
        for node in self.living() {
            self.ask(node, |_, _| ());
        }
    }

    /// Sets whether a node passes on the messages of others, from its next start on: see
    /// [`NodeOptions::relaying`]. The node may be one that has yet to be [added](Action::Add).
    pub fn set_relaying(&mut self, node: u32, is_relaying: bool) {
        if is_relaying {
            self.non_relaying.remove(&node);
        } else {
            self.non_relaying.insert(node);
        }
    }

    /// Sets the timeouts and intervals of the nodes that start from now on.
    pub(crate) fn set_timing(&mut self, timing: Timing) {
        self.checker.suspect_after = self.checker.suspect_after.max(timing.suspect_after);
        self.config.timing = Arc::new(timing);
    }

    /// Sets the fault rules of all nodes, including those that start later.
    fn set_node_faults(&mut self, rules: &[FaultRule]) {
        let duplicates_or_corrupts =
            |rule: &FaultRule| rule.effect.duplicate > 0.0 || rule.effect.corrupt > 0.0;
        self.checker.nodes_duplicate_or_corrupt |= rules.iter().any(duplicates_or_corrupts);
        self.node_faults = rules.to_vec();
        for member in self.members.iter_mut().filter(|member| member.node.is_some()) {
            member.set_faults(&self.config, rules);
        }
        // A new delay invalidates the measured RTTs, so make the nodes measure them again.
        if rules.iter().any(|rule| !rule.effect.delay.is_zero()) {
            for node in 1..=self.nodes() {
                self.ask(node, Node::on_paths_changed);
            }
        }
    }

    /// Sends random bytes from the preceding node's address, so that the source is a member.
    fn send_garbage(&mut self, node: u32, bytes: u16) {
        let mut garbage = vec![0; bytes.into()];
        self.rng.fill_bytes(&mut garbage);
        // Node N has index N − 1, so its predecessor has index N − 2, wrapping around.
        let preceding_index = (node + self.nodes() - 2) % self.nodes();
        self.arrive(preceding_index, node - 1, &garbage);
    }

    /// Starts an eavesdropper that records all datagrams.
    #[doc(hidden)]
    pub fn listen(&mut self) {
        self.eavesdropper.get_or_insert_default();
    }

    /// The datagrams that the eavesdropper has retained, newest first.
    #[doc(hidden)]
    #[must_use]
    pub fn recorded(&self) -> Vec<Recorded> {
        self.eavesdropper.iter().flat_map(|it| it.recorded()).cloned().collect()
    }

    /// Performs an [`Action::Replay`]. Does nothing if too few datagrams have been recorded.
    fn replay(&mut self, back: u32, from: Option<u32>, to: Option<u32>) {
        let eavesdropper = self.eavesdropper.as_ref();
        let chosen = eavesdropper.and_then(|it| it.recorded().nth(back as usize).cloned());
        let Some((sender, receiver, bytes)) = chosen else { return };
        let index_of = |node: u32| node - 1;
        self.inject((from.map_or(sender, index_of), to.map_or(receiver, index_of), bytes));
    }

    /// Sends a datagram as the eavesdropper. `from` and `to` are indices, not node numbers.
    ///
    /// # Panics
    ///
    /// If [`Simulation::listen`] has not been called.
    #[doc(hidden)]
    pub fn inject(&mut self, (from, to, bytes): Recorded) {
        let eavesdropper = self.eavesdropper.as_mut().expect("`listen` was called");
        // Count the bytes sent from the eavesdropper's own addresses, whose indices follow those of
        // the members, so that the replies can be checked for amplification.
        if from >= self.members.len() as u32 {
            eavesdropper.on_send(from, bytes.len());
        }
        self.arrive(from, to, &bytes);
    }
}

fn with_relaying(options: &NodeOptions, is_relaying: bool) -> NodeOptions {
    let mut options = options.clone();
    options.relaying = is_relaying;
    options
}
