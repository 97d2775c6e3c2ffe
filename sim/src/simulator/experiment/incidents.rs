//! Scheduled incidents: crashes, pauses, churn, degraded links and partitions.
//!
//! Incidents and message origins are planned before the run, so that each message starts at a node
//! that is up at that time.
//!
//! An experiment may set a *fixed origin* for all its messages. Times, including those named
//! `after`, count from the end of the warm-up.

use std::collections::BTreeSet;
use std::time::Duration;

use gossip_protocol::{Effect, FaultRule, NodeRanges, StrategyChoice};
use rand::rngs::Xoshiro256PlusPlus;
use rand::{Rng, RngExt, SeedableRng, seq};

use super::churn::{self, ChurnSchedule};
use super::script::{Operation, Step, ranges};
use super::{Experiment, Workload};
use crate::simulator::{Action, Life};
use crate::topology::Bounds;

/// The degree of an added node: the minimum that keeps random graphs connected.
const ADDED_NODE_DEGREE: usize = 3;

/// A change to the network during an experiment.
#[derive(Clone, Debug, PartialEq)]
pub enum Incident {
    /// Crash nodes.
    Kill(Chosen),
    /// Restart dead nodes with empty stores.
    Start(Chosen),
    /// Add this many nodes, numbered consecutively. Each links to three random running nodes.
    Add(u32),
    /// Suspend nodes.
    Pause(Chosen),
    /// Resume paused nodes.
    Resume(Chosen),
    /// Make nodes leave gracefully.
    Remove(Chosen),
    /// Replace the links between running nodes with random ones.
    Rewire(Bounds),
    /// Change the broadcast strategy of all nodes.
    SetStrategy(StrategyChoice),
    /// Partition these nodes from all others. Partitions accumulate.
    Partition(Chosen),
    /// Remove all partitions and network faults.
    Heal,
    /// Change the network conditions.
    Links {
        /// The one-way latency of a link, before faults.
        latency: Duration,
        /// The faults applied to every datagram.
        effect: Effect,
    },
}

impl Incident {
    /// The affected nodes, or `None` if the incident does not select nodes.
    #[must_use]
    pub fn chosen(&self) -> Option<&Chosen> {
        match self {
            Self::Kill(nodes)
            | Self::Start(nodes)
            | Self::Pause(nodes)
            | Self::Resume(nodes)
            | Self::Remove(nodes)
            | Self::Partition(nodes) => Some(nodes),
            Self::Add(_)
            | Self::Heal
            | Self::Links { .. }
            | Self::Rewire(_)
            | Self::SetStrategy(_) => None,
        }
    }
}

impl Step {
    /// The step as an incident with its time, if it is one.
    #[must_use]
    pub fn incident(&self) -> Option<(Duration, Incident)> {
        let named = |nodes: &[u32]| Chosen::Nodes(ranges(nodes));
        let incident = match &self.operation {
            Operation::Kill { nodes } => Incident::Kill(named(nodes)),
            Operation::Start { nodes } => Incident::Start(named(nodes)),
            Operation::Pause { nodes } => Incident::Pause(named(nodes)),
            Operation::Resume { nodes } => Incident::Resume(named(nodes)),
            Operation::Partition { nodes } => Incident::Partition(named(nodes)),
            Operation::SetStrategy { strategy } => Incident::SetStrategy(strategy.0),
            Operation::Heal {} => Incident::Heal,
            Operation::Send { .. } | Operation::Degrade(_) | Operation::Drop { .. } => return None,
        };
        Some((self.at(), incident))
    }
}

/// A selection of nodes for an incident.
#[derive(Clone, Debug, PartialEq)]
pub enum Chosen {
    /// This fraction of the eligible nodes, chosen at random and excluding a fixed origin.
    Share(f64),
    /// These nodes, if eligible.
    Nodes(NodeRanges),
}

/// The schedule of an experiment.
#[derive(Debug)]
#[doc(hidden)]
pub struct Plan {
    /// The actions, each with its time.
    pub actions: Vec<(Duration, Action)>,
    /// The incidents with random node choices resolved, for reporting.
    pub incidents: Vec<(Duration, Incident)>,
    /// The same without those of churn. They also list the nodes that they keep from restarting.
    pub scheduled: Vec<(Duration, Incident)>,
    /// The origins of the warm-up messages.
    pub warm_up: Vec<u32>,
    /// The churn between those messages and the measurement.
    pub lead_in: LeadIn,
    /// The number of messages that will be sent. None is sent while a fixed origin is down, or once
    /// the time limit is reached.
    pub messages: u32,
    /// The state of each node at the point that planning has reached.
    node_states: Vec<Life>,
    /// The fixed origin, which random choices exclude.
    fixed_origin: Option<u32>,
    /// Chooses nodes; derived from the noise seed.
    rng: Xoshiro256PlusPlus,
    churn: Option<ChurnSchedule>,
}

/// The unmeasured churn at the end of the warm-up: see [`Churn::lead_in`](super::Churn::lead_in).
#[derive(Debug, Default)]
#[non_exhaustive]
#[doc(hidden)]
pub struct LeadIn {
    /// How long it lasts.
    pub length: Duration,
    /// The crashes and restarts, each with its time since the lead-in began.
    pub actions: Vec<(Duration, Action)>,
    /// The nodes that are down at its end, in ascending order.
    pub down: Vec<u32>,
}

impl Plan {
    /// Plans an experiment on a network of `nodes` nodes.
    #[must_use]
    pub fn of(experiment: &Experiment, nodes: u32) -> Self {
        Self::with_workload(experiment, &Workload::default(), nodes)
    }

    /// Like [`Plan::of`], with the workload's churn. Messages keep their short texts, which
    /// [`Workload::payload`] expands when they are sent.
    #[must_use]
    pub fn with_workload(experiment: &Experiment, workload: &Workload, nodes: u32) -> Self {
        // Invert the seed, so that this stream differs from the simulation's, which uses it as is.
        let rng = Xoshiro256PlusPlus::seed_from_u64(!experiment.seeds.noise);
        let node_states = vec![Life::Up; nodes as usize];
        let length =
            workload.churn.map_or(Duration::ZERO, |it| experiment.whole_rounds(it.lead_in));
        let mut plan = Self {
            actions: Vec::new(),
            incidents: Vec::new(),
            scheduled: Vec::new(),
            warm_up: Vec::new(),
            lead_in: LeadIn { length, ..LeadIn::default() },
            messages: 0,
            node_states,
            fixed_origin: experiment.from,
            rng,
            churn: workload.churn.map(|churn| ChurnSchedule::new(churn, length, experiment, nodes)),
        };

        if !workload.script.is_empty() {
            plan.plan_script(&workload.script, experiment);
            return plan;
        }

        let mut incidents = experiment.incidents.clone();
        incidents.sort_by_key(|(after, _)| *after);
        let mut incidents = incidents.into_iter().peekable();

        // The warm-up has a stream of its own, so that it does not change the measured origins.
        let mut warm_up_rng = Xoshiro256PlusPlus::seed_from_u64(!experiment.seeds.origins);
        for _ in 0..experiment.warm_up {
            plan.warm_up.extend(plan.origin(experiment.from, &mut warm_up_rng));
        }

        plan.plan_lead_in();

        let mut origin_rng = Xoshiro256PlusPlus::seed_from_u64(experiment.seeds.origins);
        for number in 0..experiment.messages_within_limit() {
            let after = experiment.interval * number;
            while let Some((at, incident)) = incidents.next_if(|(at, _)| *at <= after) {
                plan.plan_incident(at, incident);
            }
            plan.churn_until(after);
            if let Some(node) = plan.origin(experiment.from, &mut origin_rng) {
                let text = format!("message {}", number + 1);
                plan.actions.push((after, Action::Send { node, text, relays: experiment.relays }));
                plan.messages += 1;
            }
        }

        incidents.for_each(|(after, incident)| plan.plan_incident(after, incident));
        plan.churn_until(Duration::MAX);

        if experiment.warms_up_each_sender() {
            plan.warm_up_senders(nodes);
        }
        plan
    }

    /// Makes the measured senders take turns in the warm-up, each at least once. Only the first
    /// `nodes` exist by then.
    fn warm_up_senders(&mut self, nodes: u32) {
        let senders = self.actions.iter().filter_map(|(_, action)| match action {
            Action::Send { node, .. } if *node <= nodes => Some(*node),
            _ => None,
        });
        let senders: BTreeSet<u32> = senders.collect();
        let count = self.warm_up.len().max(senders.len());
        self.warm_up = senders.iter().copied().cycle().take(count).collect();
    }

    /// Plans the steps of a valid script.
    fn plan_script(&mut self, script: &[Step], experiment: &Experiment) {
        let mut rules = everywhere(experiment.effect);
        for step in script {
            match &step.operation {
                Operation::Send { node, text } => {
                    let node = *node;
                    let text = text.clone();
                    let relays = experiment.relays;
                    self.actions.push((step.at(), Action::Send { node, text, relays }));
                    self.messages += 1;
                }
                Operation::Degrade(degradation) => {
                    rules.push(degradation.rule());
                    self.actions.push((step.at(), Action::Faults(rules.clone())));
                }
                Operation::Heal {} => rules.clear(),
                // The remaining operations are incidents, which are planned below. The exception is
                // `Drop`: the network is given all datagrams to drop before the run starts.
                _ => {}
            }

            step.incident().into_iter().for_each(|(at, incident)| self.plan_incident(at, incident));
        }
    }

    /// Plans the churn before the measurement, starting from a state of the long run.
    fn plan_lead_in(&mut self) {
        let has_lead_in = !self.lead_in.length.is_zero();
        let Some(churn) = self.churn.as_mut().filter(|_| has_lead_in) else { return };
        let nodes = 1..=self.node_states.len() as u32;

        for node in churn.draw_down(nodes.clone().filter(|node| Some(*node) != self.fixed_origin)) {
            self.node_states[node as usize - 1] = Life::Crashed;
            self.lead_in.actions.push((Duration::ZERO, Action::Crash(node)));
        }
        self.churn_until(Duration::ZERO);

        let is_down = |node: &u32| self.node_states[*node as usize - 1] == Life::Crashed;
        self.lead_in.down = nodes.filter(is_down).collect();
    }

    /// Plans the crashes and restarts that churn causes up to this time.
    fn churn_until(&mut self, until: Duration) {
        let Some(churn) = &mut self.churn else { return };
        let until = until.saturating_add(self.lead_in.length);
        while let Some((at, step)) = churn.next(until, self.node_states.len() as u32) {
            let only = |node| Chosen::Nodes(vec![(node, node)]);
            let (node, life, action, incident) = match step {
                churn::Step::Crash(node) => {
                    if self.node_states[node as usize - 1] != Life::Up
                        || self.fixed_origin == Some(node)
                    {
                        continue;
                    }
                    churn.on_crash(at, node);
                    (node, Life::Crashed, Action::Crash(node), Incident::Kill(only(node)))
                }
                churn::Step::Restart(node) => {
                    (node, Life::Up, Action::Start(node), Incident::Start(only(node)))
                }
            };

            self.node_states[node as usize - 1] = life;
            if at <= self.lead_in.length {
                self.lead_in.actions.push((at, action));
            } else {
                self.actions.push((at - self.lead_in.length, action));
                self.incidents.push((at - self.lead_in.length, incident));
            }
        }
    }

    /// Returns the origin of the next message: `named`, or a random running node if that is `None`.
    /// Returns `None` if the named node is down or no node is up.
    fn origin(&self, named: Option<u32>, rng: &mut impl Rng) -> Option<u32> {
        let is_up = |node: &u32| self.node_states[*node as usize - 1] == Life::Up;
        if named.is_some() || !self.node_states.contains(&Life::Up) {
            return named.filter(is_up);
        }
        let nodes = self.node_states.len() as u32;
        std::iter::repeat_with(|| rng.random_range(1..=nodes)).find(is_up)
    }

    /// Converts an incident into actions, and records it with its random choices resolved.
    fn plan_incident(&mut self, after: Duration, incident: Incident) {
        use Life::{Crashed, Left, Paused, Up};
        self.churn_until(after);

        // A node that is killed or removed by name stays down, even if churn has just crashed it.
        let mut kept_down = Vec::new();
        if let Incident::Kill(Chosen::Nodes(named)) | Incident::Remove(Chosen::Nodes(named)) =
            &incident
            && let Some(churn) = &mut self.churn
        {
            let nodes = self.node_states.len() as u32;
            for &(first, last) in named {
                kept_down.extend((first..=last.min(nodes)).filter(|it| churn.cancel_restart(*it)));
            }
        }

        let incident = match incident {
            Incident::Kill(chosen) => Incident::Kill(self.transition(
                after,
                &chosen,
                &[Up, Paused],
                Crashed,
                Action::Crash,
            )),
            Incident::Start(chosen) => {
                Incident::Start(self.transition(after, &chosen, &[Crashed], Up, Action::Start))
            }
            Incident::Add(count) => {
                self.add(after, count);
                Incident::Add(count)
            }
            Incident::Pause(chosen) => {
                Incident::Pause(self.transition(after, &chosen, &[Up], Paused, Action::Pause))
            }
            Incident::Resume(chosen) => {
                Incident::Resume(self.transition(after, &chosen, &[Paused], Up, Action::Resume))
            }
            Incident::Remove(chosen) => {
                Incident::Remove(self.transition(after, &chosen, &[Up], Left, Action::Leave))
            }
            Incident::Rewire(bounds) => {
                let seed = self.rng.next_u64();
                self.actions.push((after, Action::Rewire { bounds, seed }));
                Incident::Rewire(bounds)
            }
            Incident::SetStrategy(strategy) => {
                self.actions.push((after, Action::SetStrategy(strategy)));
                Incident::SetStrategy(strategy)
            }
            Incident::Partition(chosen) => {
                let nodes = ranges(&self.choose(&chosen, &[Up, Paused, Crashed]));
                self.actions.push((after, Action::Partition(nodes.clone())));
                Incident::Partition(Chosen::Nodes(nodes))
            }
            Incident::Heal => {
                self.actions.push((after, Action::Heal));
                Incident::Heal
            }
            Incident::Links { latency, effect } => {
                self.actions.push((after, Action::Latency(latency)));
                self.actions.push((after, Action::Faults(everywhere(effect))));
                Incident::Links { latency, effect }
            }
        };

        let mut scheduled = incident.clone();
        if let Incident::Kill(Chosen::Nodes(nodes)) | Incident::Remove(Chosen::Nodes(nodes)) =
            &mut scheduled
        {
            kept_down.extend(nodes.iter().flat_map(|&(first, last)| first..=last));
            kept_down.sort_unstable();
            *nodes = ranges(&kept_down);
        }
        self.scheduled.push((after, scheduled));
        self.incidents.push((after, incident));
    }

    /// Adds nodes one after another, so that later ones may link up with earlier ones.
    fn add(&mut self, after: Duration, count: u32) {
        let all_nodes = Chosen::Nodes(vec![(1, u32::MAX)]);
        let mut up = self.choose(&all_nodes, &[Life::Up]);
        for _ in 0..count {
            let drawn =
                seq::index::sample(&mut self.rng, up.len(), ADDED_NODE_DEGREE.min(up.len()));
            self.actions
                .push((after, Action::Add(drawn.into_iter().map(|index| up[index]).collect())));
            self.node_states.push(Life::Up);
            up.push(self.node_states.len() as u32);
        }
    }

    /// Plans `action` for each chosen node whose state is in `from`, changes its state to `to`, and
    /// returns those nodes.
    fn transition(
        &mut self,
        after: Duration,
        chosen: &Chosen,
        from: &[Life],
        to: Life,
        action: fn(u32) -> Action,
    ) -> Chosen {
        let nodes = self.choose(chosen, from);
        for node in &nodes {
            self.node_states[*node as usize - 1] = to;
            if let Some(churn) = &mut self.churn {
                churn.cancel_restart(*node);
            }
            self.actions.push((after, action(*node)));
        }
        Chosen::Nodes(ranges(&nodes))
    }

    /// Resolves `chosen` among the nodes whose state is in `states`. The result is in ascending
    /// order.
    fn choose(&mut self, chosen: &Chosen, states: &[Life]) -> Vec<u32> {
        let all = (1..).zip(&self.node_states).filter(|(_, life)| states.contains(life));
        let mut nodes: Vec<u32> = all.map(|(node, _)| node).collect();
        match chosen {
            Chosen::Nodes(named) => {
                let is_named = |node: &u32| named.iter().any(|(a, b)| (a..=b).contains(&node));
                nodes.retain(is_named);
            }
            Chosen::Share(share) => {
                nodes.retain(|node| Some(*node) != self.fixed_origin);
                let count = (nodes.len() as f64 * share).round() as usize;
                let drawn = seq::index::sample(&mut self.rng, nodes.len(), count);
                nodes = drawn.into_iter().map(|index| nodes[index]).collect();
                nodes.sort_unstable();
            }
        }
        nodes
    }
}

/// Returns the fault rules that apply `effect` to every datagram.
pub(super) fn everywhere(effect: Effect) -> Vec<FaultRule> {
    let rule = FaultRule { from: vec![], to: vec![], effect };
    if effect == Effect::default() { Vec::new() } else { vec![rule] }
}
