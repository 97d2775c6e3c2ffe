//! Generates a random [`Plan`] from a seed.
//!
//! To *draw* a value is to choose it at random. An expression such as `[a, a, b][self.below(3)]`
//! draws one of the listed values, and a repeated value is more likely. The order of the draws
//! determines the plan of each seed, so reordering them changes every scenario.

use std::time::Duration;

use gossip_protocol::{Effect, FaultRule, Keys, Limits, NodeOptions, Security};
use hazards::{Hazard, minimum_of};
use rand::rngs::Xoshiro256PlusPlus;
use rand::{RngExt, SeedableRng};

use super::Plan;
use crate::simulator::{Action, Application, EARS, Hosts, Options};
use crate::topology::{self, Graph, Kind};

pub mod hazards;

/// A plan that is being drawn. Most fields become the fields of `Plan` with the same names.
pub(super) struct PlanBuilder {
    rng: Xoshiro256PlusPlus,
    nodes: u32,
    options: Options,
    hosts: Option<Hosts>,
    applications: Vec<Application>,
    limits: Vec<(u32, std::sync::Arc<Limits>)>,
    node_options: NodeOptions,
    security: Vec<Security>,
    key_changes: Vec<(Duration, (u32, Keys))>,
    faulty_for: Duration,
    actions: Vec<(Duration, Action)>,
    /// Which nodes are up after the actions drawn so far.
    up: Vec<bool>,
    late: Vec<u32>,
    /// The faults that apply to all datagrams.
    everywhere: Vec<FaultRule>,
    /// The rules that drop all datagrams between some nodes.
    cuts: Vec<FaultRule>,
}

impl PlanBuilder {
    /// Generates the plan for `seed`.
    pub(super) fn plan(seed: u64, hazards: &[Hazard]) -> Plan {
        let mut rng = Xoshiro256PlusPlus::seed_from_u64(seed);
        // Small networks find bugs as well as large ones, and faster.
        let nodes =
            if rng.random_bool(0.1) { rng.random_range(25..=64) } else { rng.random_range(2..=24) };
        let faulty_for = Duration::from_millis(rng.random_range(2_000..=45_000));
        let mut builder = Self {
            rng,
            nodes,
            options: Options::new(&Graph::default(), 0),
            hosts: None,
            applications: vec![Application::default(); nodes as usize],
            limits: Vec::new(),
            node_options: NodeOptions::default(),
            security: Vec::new(),
            key_changes: Vec::new(),
            faulty_for,
            actions: Vec::new(),
            up: vec![true; nodes as usize],
            late: Vec::new(),
            everywhere: Vec::new(),
            cuts: Vec::new(),
        };

        builder.options = builder.draw_options();
        builder.draw_messages();
        builder.draw_late_joiners();
        builder.draw_general_faults();

        let faults = builder.rng.random_range(0..16);
        let mut times: Vec<Duration> = (0..faults).map(|_| builder.time()).collect();
        times.sort_unstable();
        for at in times {
            builder.draw_fault(at);
        }
        builder.end_faults();

        builder.draw_replays();
        hazards.iter().for_each(|hazard| hazard.draw(seed, &mut builder));

        // The sort is stable, so simultaneous actions keep their order.
        builder.actions.sort_by_key(|(at, _)| *at);
        let Self {
            options,
            hosts,
            applications,
            limits,
            node_options,
            security,
            key_changes,
            late,
            actions,
            ..
        } = builder;
        let hazards = hazards.to_vec();
        Plan {
            seed,
            hazards,
            options,
            hosts,
            applications,
            limits,
            node_options,
            security,
            key_changes,
            late,
            actions,
            faulty_for,
        }
    }

    fn draw_options(&mut self) -> Options {
        let graph = self.graph();
        let mut options = Options::new(&graph, self.rng.random());
        options.latency = Duration::from_micros([50, 50, 1_000, 20_000][self.below(4)]);
        if self.rng.random_bool(0.5) {
            options.drain_after = Duration::from_micros(self.rng.random_range(1..1_000));
        }
        if self.rng.random_bool(0.1) {
            options.limits = std::sync::Arc::new(self.tiny_limits());
        }
        options
    }

    /// Draws a topology. Falls back to a ring if the drawn kind is impossible with this many nodes.
    fn graph(&mut self) -> Graph {
        let degree = self.rng.random_range(3..=5);
        let kind = match self.below(4) {
            0 => Kind::Circular,
            1 => Kind::POWERLAW,
            2 => Kind::Random { degree: Some(degree) },
            _ => Kind::Random { degree: None },
        };
        let seed = self.rng.random();
        topology::build(kind, self.nodes, seed)
            .or_else(|_| topology::build(Kind::Circular, self.nodes, seed))
            .expect("any number of nodes makes a ring")
            .0
    }

    /// Draws limits that are low enough to be reached. The guarantees then cover only the messages
    /// that nodes have not evicted.
    fn tiny_limits(&mut self) -> Limits {
        let messages_min = minimum_of(|limits| &mut limits.messages_max, self.nodes);
        Limits {
            messages_max: messages_min + self.rng.random_range(0..50),
            paths_max: self.rng.random_range(1..4),
            wanted_per_peer_max: self.rng.random_range(2..20),
            repair_reply_bytes_max: self.rng.random_range(100..2_000),
            repair_replies_max: self.rng.random_range(5..50),
            path_nodes_max: self.rng.random_range(2..10),
            packed_datagram_bytes_max: self.rng.random_range(100..1_500),
            ..Limits::default()
        }
    }

    /// A random number in `0..end`.
    fn below(&mut self, end: usize) -> usize {
        self.rng.random_range(0..end)
    }

    /// A random node number.
    fn node(&mut self) -> u32 {
        self.rng.random_range(1..=self.nodes)
    }

    /// A random time before the faults end.
    fn time(&mut self) -> Duration {
        let end = u64::try_from(self.faulty_for.as_micros()).expect("a few seconds");
        Duration::from_micros(self.rng.random_range(0..end))
    }

    /// Schedules an action.
    fn schedule(&mut self, at: Duration, action: Action) {
        // An action that would come after the faults end is moved to that time.
        self.actions.push((at.min(self.faulty_for), action));
    }

    /// Schedules messages at random times and nodes. Most are short.
    fn draw_messages(&mut self) {
        let max = [5, 40, 200][self.below(3)];
        for number in 0..self.rng.random_range(1..=max) {
            let at = self.time();
            let node = self.node();
            let padding = match self.below(30) {
                0 => self.below(20_000),
                1..5 => self.below(1_000),
                _ => 0,
            };
            let text = format!("message {number} {}", "x".repeat(padding));
            let relays = if self.rng.random_bool(0.5) { 1 } else { self.rng.random_range(1..=4) };
            self.schedule(at, Action::Send { node, text, relays });
        }
    }

    /// Sometimes delays the start of up to a third of the nodes.
    fn draw_late_joiners(&mut self) {
        if self.rng.random_bool(0.3) {
            for _ in 0..self.rng.random_range(1..=self.nodes.div_ceil(3)) {
                let node = self.node();
                if !self.late.contains(&node) {
                    self.late.push(node);
                    let at = self.time();
                    self.schedule(at, Action::Start(node));
                }
            }
        }
    }

    /// Usually applies a random effect to all datagrams from the start, either in the network or in
    /// the nodes' own fault injectors.
    fn draw_general_faults(&mut self) {
        if self.rng.random_bool(0.2) {
            return;
        }
        let rule = FaultRule { from: vec![], to: vec![], effect: self.effect() };
        if self.rng.random_bool(0.25) {
            self.schedule(Duration::ZERO, Action::NodeFaults(vec![rule]));
        } else {
            self.everywhere = vec![rule];
            self.update_faults(Duration::ZERO);
        }
    }

    /// Schedules an action that sets the network's rules to `everywhere` and `cuts`.
    fn update_faults(&mut self, at: Duration) {
        let rules = self.everywhere.iter().chain(&self.cuts).cloned().collect();
        self.schedule(at, Action::Faults(rules));
    }

    /// Draws link faults. Each kind is enabled with probability 0.5. Delay and jitter are drawn in
    /// seconds, and the rest are probabilities.
    fn effect(&mut self) -> Effect {
        let mut zero_or_up_to = |max: f64| {
            let on = self.rng.random_bool(0.5);
            if on { self.rng.random_range(0.0..max) } else { 0.0 }
        };
        Effect {
            loss: zero_or_up_to(0.5),
            delay: Duration::from_secs_f64(zero_or_up_to(0.05)),
            jitter: Duration::from_secs_f64(zero_or_up_to(0.05)),
            duplicate: zero_or_up_to(0.3),
            reorder: zero_or_up_to(0.3),
            corrupt: zero_or_up_to(0.05),
            bandwidth: None,
        }
    }

    /// Draws one fault. Calls must be in ascending order of `at`.
    fn draw_fault(&mut self, at: Duration) {
        match self.below(12) {
            0 => self.crash_some(at),
            1 | 2 => {
                let node = self.node();
                self.stop(at, node, Action::Crash);
            }
            3 | 4 => self.restart_one(at),
            5 => self.pause_one(at),
            6 => {
                let node = self.node();
                self.stop(at, node, Action::Leave);
            }
            7 => self.cut_some(at),
            8 => {
                // Heal all cuts.
                self.cuts.clear();
                self.update_faults(at);
            }
            9 => {
                // Redraw the effect that applies to all datagrams.
                if !self.everywhere.is_empty() {
                    self.everywhere[0].effect = self.effect();
                    self.update_faults(at);
                }
            }
            10 => {
                let node = self.node();
                let by_ms = self.rng.random_range(-100_000_000..100_000_000);
                self.schedule(at, Action::StepWall { node, by_ms });
            }
            _ => {
                let node = self.node();
                let bytes = self.rng.random_range(0..2_000);
                self.schedule(at, Action::Rubbish { node, bytes });
            }
        }
    }

    /// How many more nodes may stop: at least half keep running.
    fn stoppable_nodes(&self) -> usize {
        let down = self.up.iter().filter(|up| !**up).count();
        (self.nodes as usize / 2).saturating_sub(down)
    }

    /// Whether a node is up after the actions drawn so far. Late joiners never count as up.
    fn is_up(&self, node: u32) -> bool {
        self.up[node as usize - 1] && !self.late.contains(&node)
    }

    /// Stops a node, unless it is down or too few would be left.
    fn stop(&mut self, at: Duration, node: u32, stop: fn(u32) -> Action) {
        if self.stoppable_nodes() > 0 && self.is_up(node) {
            self.up[node as usize - 1] = false;
            self.schedule(at, stop(node));
        }
    }

    /// Crashes up to half of all nodes at once, with consecutive or random numbers.
    fn crash_some(&mut self, at: Duration) {
        let count = self.below(self.nodes as usize / 2 + 1);
        let consecutive_after = self.rng.random_bool(0.5).then(|| self.node());
        for step in 0..count {
            let node = match consecutive_after {
                Some(base) => (base + u32::try_from(step).unwrap_or(0)) % self.nodes + 1,
                None => self.node(),
            };
            self.stop(at, node, Action::Crash);
        }
    }

    /// Starts a random node, crashing it first if it is running. Late joiners are left alone.
    fn restart_one(&mut self, at: Duration) {
        let node = self.node();
        if self.late.contains(&node) {
            return;
        }
        if self.is_up(node) {
            self.schedule(at, Action::Crash(node));
        }
        self.up[node as usize - 1] = true;
        self.schedule(at, Action::Start(node));
    }

    /// Pauses a random node for 30 ms to 30 s.
    fn pause_one(&mut self, at: Duration) {
        let node = self.node();
        let time = Duration::from_millis([300, 1_000, 5_000, 30_000][self.below(4)]);
        let time = time.mul_f64(self.rng.random_range(0.1..1.0));
        self.schedule(at, Action::Pause(node));
        self.schedule(at + time, Action::Resume(node));
    }

    /// Either splits the network in two, or cuts one direction between two nodes.
    fn cut_some(&mut self, at: Duration) {
        let middle = self.node();
        if self.rng.random_bool(0.5) {
            let low = (1, middle);
            let high = (middle + 1, self.nodes);
            self.cuts = vec![cut(low, high), cut(high, low)];
        } else {
            let a = self.node();
            let b = self.node();
            self.cuts.push(cut((a, a), (b, b)));
        }
        self.update_faults(at);
    }

    /// In about a third of all plans, schedules replays of recorded datagrams until the faults end.
    fn draw_replays(&mut self) {
        if self.rng.random_bool(0.66) {
            return;
        }

        for _ in 0..self.rng.random_range(5..=200) {
            let at = self.time();
            // The eavesdropper keeps the recent datagrams and a sample of older ones. `back` counts
            // from the newest, and reaches the very latest, all recent ones, or the sample too.
            let back_limit = [8, 256, 512][self.below(3)];
            let back = self.rng.random_range(0..back_limit);

            // The source is the original one, a node, or one of the eavesdropper's addresses.
            let from = match self.below(3) {
                0 => None,
                1 => Some(self.node()),
                _ => Some(self.nodes + self.rng.random_range(1..=EARS)),
            };
            let to = (self.below(3) == 0).then(|| self.node());
            self.schedule(at, Action::Replay { back, from, to });
        }
    }

    /// Ends all faults, resumes paused nodes, and sends two messages that must arrive.
    fn end_faults(&mut self) {
        let end = self.faulty_for;
        self.schedule(end, Action::Faults(vec![]));
        self.schedule(end, Action::NodeFaults(vec![]));
        for node in 1..=self.nodes {
            self.schedule(end, Action::Resume(node));
        }
        for _ in 0..2 {
            let node = self.node();
            self.schedule(end, Action::Send { node, text: "all is well".into(), relays: 1 });
        }
    }
}

/// Drops everything from one range of nodes to another.
fn cut(from: (u32, u32), to: (u32, u32)) -> FaultRule {
    FaultRule { from: vec![from], to: vec![to], effect: Effect { loss: 1.0, ..Effect::default() } }
}
