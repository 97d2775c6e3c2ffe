//! Incidents in a network while messages spread: nodes die, pause and come back, links get worse, a partition
//! parts them.
//!
//! All of it is planned before the run begins, and so are the origins of messages: a message starts at a node that
//! is up by then.

use std::time::Duration;

use gossip_protocol::{Effect, FaultRule, NodeRanges, StrategyChoice};
use rand::rngs::Xoshiro256PlusPlus;
use rand::{Rng, RngExt, SeedableRng, seq};

use super::Experiment;
use crate::simulator::{Action, Life};
use crate::topology::Bounds;

/// The links of a node that is added: the fewest with which random graphs hold together.
const LINKS_OF_ADDED: usize = 3;

/// Something that happens to the network.
#[derive(Clone, Debug, PartialEq)]
pub enum Incident {
    /// Nodes die at once, as in a crash.
    Kill(Chosen),
    /// Dead nodes start again, with empty stores.
    Start(Chosen),
    /// So many new nodes start, with the next numbers. Each links up with three that run, drawn at random.
    Add(u32),
    /// Nodes are stopped where they are.
    Pause(Chosen),
    /// Paused nodes go on.
    Resume(Chosen),
    /// Nodes are told to leave.
    Remove(Chosen),
    /// The nodes that run are linked anew, at random.
    Rewire(Bounds),
    /// All nodes spread messages in another way from now on.
    SetStrategy(StrategyChoice),
    /// Nothing passes any more between these nodes and all others. Partitions add up.
    Partition(Chosen),
    /// All partitions are over, and the network mistreats no datagram any more.
    Heal,
    /// The network carries datagrams like this from now on.
    Links {
        /// How long a datagram takes without faults.
        latency: Duration,
        /// The faults that meet every datagram.
        effect: Effect,
    },
}

impl Incident {
    /// The nodes that it happens to, where it does not happen to all.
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

/// The nodes that something happens to.
#[derive(Clone, Debug, PartialEq)]
pub enum Chosen {
    /// So many of those that it can happen to, drawn at random. The node where all messages start, if there is one, is none of
    /// them.
    Share(f64),
    /// These, as far as it can happen to them.
    Nodes(NodeRanges),
}

/// All that is to happen, in order.
#[derive(Debug)]
pub struct Plan {
    /// The actions, each with its time.
    pub actions: Vec<(Duration, Action)>,
    /// The incidents for people: whom each concerns was drawn.
    pub incidents: Vec<(Duration, Incident)>,
    /// Where the messages of the warm-up start.
    pub warm_up: Vec<u32>,
    /// How many messages are sent: none from a node that is down, and named.
    pub messages: u32,
    lives: Vec<Life>,
    /// Where all messages start, if that was said: nodes that are drawn are others.
    sender: Option<u32>,
    /// Draws the nodes, from the seed of the noise.
    rng: Xoshiro256PlusPlus,
}

impl Plan {
    /// The plan for so many nodes.
    #[must_use]
    pub fn of(experiment: &Experiment, nodes: u32) -> Self {
        // The simulation begins with that very seed, and must not draw the same numbers.
        let rng = Xoshiro256PlusPlus::seed_from_u64(!experiment.seeds.noise);
        let lives = vec![Life::Up; nodes as usize];
        let (actions, incidents) = (Vec::new(), Vec::new());
        let mut plan = Self {
            actions,
            incidents,
            warm_up: Vec::new(),
            messages: 0,
            lives,
            sender: experiment.from,
            rng,
        };
        let mut incidents = experiment.incidents.clone();
        incidents.sort_by_key(|(after, _)| *after);
        let mut incidents = incidents.into_iter().peekable();
        let mut origins = Xoshiro256PlusPlus::seed_from_u64(experiment.seeds.origins);
        for _ in 0..experiment.warm_up {
            plan.warm_up.extend(plan.origin(experiment.from, &mut origins));
        }
        for number in 0..experiment.messages {
            let after = experiment.interval * number;
            while let Some((at, incident)) = incidents.next_if(|(at, _)| *at <= after) {
                plan.happen(at, incident);
            }
            if let Some(node) = plan.origin(experiment.from, &mut origins) {
                let text = format!("message {}", number + 1);
                plan.actions.push((after, Action::Send { node, text, relays: experiment.relays }));
                plan.messages += 1;
            }
        }
        incidents.for_each(|(after, incident)| plan.happen(after, incident));
        plan
    }

    /// Where the next message starts: at the node named, or at any that is up.
    fn origin(&self, named: Option<u32>, rng: &mut impl Rng) -> Option<u32> {
        let is_up = |node: &u32| self.lives[*node as usize - 1] == Life::Up;
        if named.is_some() || !self.lives.contains(&Life::Up) {
            return named.filter(is_up);
        }
        let nodes = self.lives.len() as u32;
        std::iter::repeat_with(|| rng.random_range(1..=nodes)).find(is_up)
    }

    fn happen(&mut self, after: Duration, incident: Incident) {
        use Life::{Crashed, Left, Paused, Up};
        let incident = match incident {
            Incident::Kill(chosen) => {
                Incident::Kill(self.turn(after, &chosen, (&[Up, Paused], Crashed), Action::Crash))
            }
            Incident::Start(chosen) => {
                Incident::Start(self.turn(after, &chosen, (&[Crashed], Up), Action::Start))
            }
            Incident::Add(count) => {
                self.add(after, count);
                Incident::Add(count)
            }
            Incident::Pause(chosen) => {
                Incident::Pause(self.turn(after, &chosen, (&[Up], Paused), Action::Pause))
            }
            Incident::Resume(chosen) => {
                Incident::Resume(self.turn(after, &chosen, (&[Paused], Up), Action::Resume))
            }
            Incident::Remove(chosen) => {
                Incident::Remove(self.turn(after, &chosen, (&[Up], Left), Action::Leave))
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
        self.incidents.push((after, incident));
    }

    /// Adds nodes one after another, so that later ones may link up with earlier ones.
    fn add(&mut self, after: Duration, count: u32) {
        let mut up = self.choose(&Chosen::Nodes(vec![(1, u32::MAX)]), &[Life::Up]);
        for _ in 0..count {
            let drawn = seq::index::sample(&mut self.rng, up.len(), LINKS_OF_ADDED.min(up.len()));
            self.actions.push((after, Action::Add(drawn.into_iter().map(|at| up[at]).collect())));
            self.lives.push(Life::Up);
            up.push(self.lives.len() as u32);
        }
    }

    /// Has something happen to each of the nodes chosen that it can happen to. Gives those.
    fn turn(
        &mut self,
        after: Duration,
        chosen: &Chosen,
        (from, to): (&[Life], Life),
        action: fn(u32) -> Action,
    ) -> Chosen {
        let nodes = self.choose(chosen, from);
        for node in &nodes {
            self.lives[*node as usize - 1] = to;
            self.actions.push((after, action(*node)));
        }
        Chosen::Nodes(ranges(&nodes))
    }

    /// The nodes that are meant, of those in one of these states, in ascending order.
    fn choose(&mut self, chosen: &Chosen, of: &[Life]) -> Vec<u32> {
        let all = (1..).zip(&self.lives).filter(|(_, life)| of.contains(life));
        let mut nodes: Vec<u32> = all.map(|(node, _)| node).collect();
        match chosen {
            Chosen::Nodes(named) => {
                let is_named = |node: &u32| named.iter().any(|(a, b)| (a..=b).contains(&node));
                nodes.retain(is_named);
            }
            Chosen::Share(share) => {
                nodes.retain(|node| Some(*node) != self.sender);
                let count = (nodes.len() as f64 * share).round() as usize;
                let drawn = seq::index::sample(&mut self.rng, nodes.len(), count);
                nodes = drawn.into_iter().map(|at| nodes[at]).collect();
                nodes.sort_unstable();
            }
        }
        nodes
    }
}

/// The rules by which the network does this to every datagram.
pub(super) fn everywhere(effect: Effect) -> Vec<FaultRule> {
    let rule = FaultRule { from: vec![], to: vec![], effect };
    if effect == Effect::default() { Vec::new() } else { vec![rule] }
}

/// The same nodes as ranges.
fn ranges(nodes: &[u32]) -> NodeRanges {
    let runs = nodes.chunk_by(|a, b| a + 1 == *b);
    runs.map(|run| (run[0], run[run.len() - 1])).collect()
}
