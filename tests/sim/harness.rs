//! Simulated networks, faults and queries that several tests share.
//!
//! Nodes are numbered from 1. Groups of nodes are lists of inclusive ranges, so `[(4, 4)]` is node
//! 4 alone.

use std::time::Duration;

use gossip_protocol::{Effect, Encryption, FaultRule, MessageId, Node, NodeId, Security};
use gossip_sim::analysis::trace::{Faults, NodeState, Said as NodeReport, Trace};
use gossip_sim::simulator::{Life, Options, Simulation};
use gossip_sim::topology::{self, Graph, Kind};

/// How many copies of a message a node may send on each link.
const RELAYS: u8 = 1;

pub(crate) const RING: Kind = Kind::Circular;
pub(crate) const RANDOM_3: Kind = Kind::Random { degree: Some(3) };
/// For tests that run without and with encryption.
pub(crate) const MODES: [Encryption; 2] = [Encryption::Off, Encryption::Required];

/// Descriptive names for the [`Simulation`] methods that these tests use most.
pub(crate) trait SimulationExt {
    /// Describes the first live node that is disconnected from the network, if any.
    fn disconnected_node(&self) -> Option<String>;
    /// Describes the first message that a node lacks and a neighbour holds, if any.
    fn missing_message(&self) -> Option<String>;
    /// Describes the first reason why the network has not converged, if any.
    fn convergence_problem(&self) -> Option<String>;
    /// Starts recording all datagrams, so that they can be replayed.
    fn start_eavesdropper(&mut self);
    /// The longest time that a node with queued messages was blocked by its send window.
    fn longest_send_block(&self) -> Duration;
    /// A node's current state, or its state when it crashed or left.
    fn last_known_node(&self, node: u32) -> Option<&Node>;
}

impl SimulationExt for Simulation {
    fn disconnected_node(&self) -> Option<String> {
        self.apart()
    }

    fn missing_message(&self) -> Option<String> {
        self.lacking()
    }

    fn convergence_problem(&self) -> Option<String> {
        self.unrest()
    }

    fn start_eavesdropper(&mut self) {
        self.listen();
    }

    fn longest_send_block(&self) -> Duration {
        self.held_up()
    }

    fn last_known_node(&self, node: u32) -> Option<&Node> {
        self.node_at_last(node)
    }
}

/// The default security options, with this encryption mode.
pub(crate) fn security(encryption: Encryption) -> Security {
    let mut security = Security::default();
    security.encryption = encryption;
    security
}

/// Sets the security options of all nodes. They take effect at each node's next start.
pub(crate) fn secure(simulation: &mut Simulation, security: &Security) {
    (1..=simulation.nodes()).for_each(|node| simulation.set_security(node, security).unwrap());
}

pub(crate) const fn secs(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

pub(crate) const fn millis(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

pub(crate) fn graph(kind: Kind, nodes: u32, seed: u64) -> Graph {
    topology::build(kind, nodes, seed).unwrap().0
}

/// A network that has run until all links are established and it is idle. `seed` determines the
/// topology and all other random choices.
pub(crate) fn started(kind: Kind, nodes: u32, seed: u64) -> Simulation {
    started_with(kind, nodes, seed, |_| ())
}

/// Like [`started`], with options that `change` adjusts.
pub(crate) fn started_with(
    kind: Kind,
    nodes: u32,
    seed: u64,
    change: impl FnOnce(&mut Options),
) -> Simulation {
    let mut options = Options::new(&graph(kind, nodes, seed), seed);
    change(&mut options);
    let mut simulation = Simulation::new(options);
    simulation.run_for(secs(3)).unwrap();
    assert_eq!(
        simulation.convergence_problem(),
        None,
        "the network must be idle 3 s after its start"
    );
    simulation
}

/// Drops all datagrams between two groups of nodes, given as inclusive ranges.
pub(crate) fn partition(a: &[(u32, u32)], b: &[(u32, u32)]) -> Vec<FaultRule> {
    vec![cut(a, b), cut(b, a)]
}

/// Drops all datagrams in one direction only.
pub(crate) fn cut(from: &[(u32, u32)], to: &[(u32, u32)]) -> FaultRule {
    let effect = Effect { loss: 1.0, ..Effect::default() };
    FaultRule { from: from.to_vec(), to: to.to_vec(), effect }
}

/// A fault that applies to every datagram.
pub(crate) fn on_all_links(effect: Effect) -> Vec<FaultRule> {
    vec![FaultRule { from: vec![], to: vec![], effect }]
}

/// A fault that drops this fraction of all datagrams.
pub(crate) fn loss(fraction: f64) -> Vec<FaultRule> {
    on_all_links(Effect { loss: fraction, ..Effect::default() })
}

/// Sends `messages` from the nodes in turn, one per `interval`. Does not wait for delivery.
pub(crate) fn send_paced(
    simulation: &mut Simulation,
    messages: u32,
    interval: Duration,
) -> Vec<MessageId> {
    let nodes = simulation.nodes();
    (0..messages)
        .map(|number| {
            let id = simulation.send(number % nodes + 1, "a message", RELAYS).unwrap();
            simulation.run_for(interval).unwrap();
            id
        })
        .collect()
}

/// Whether every live node has received all these messages.
pub(crate) fn all_have(simulation: &Simulation, ids: &[MessageId]) -> bool {
    let living = simulation.living().len();
    ids.iter().all(|id| simulation.reached(*id) == living)
}

/// Runs until every live node has all these messages, and returns the time taken. Panics after
/// `within`.
pub(crate) fn await_delivery(
    simulation: &mut Simulation,
    ids: &[MessageId],
    within: Duration,
) -> Duration {
    let took = simulation.run_until(within, millis(10), |s| all_have(s, ids)).unwrap();
    took.unwrap_or_else(|| {
        panic!("delivery is incomplete after {within:?}: {:?}", simulation.missing_message())
    })
}

/// The links between live nodes that both ends report, each listed once.
pub(crate) fn links(simulation: &Simulation) -> Vec<(u32, u32)> {
    let mut links = Vec::new();
    for node in simulation.living() {
        for peer in simulation.neighbours(node) {
            if node < peer && simulation.linked(peer, node) {
                links.push((node, peer));
            }
        }
    }
    links
}

/// The mean number of links per live node.
pub(crate) fn mean_degree(simulation: &Simulation) -> f64 {
    links(simulation).len() as f64 * 2.0 / simulation.living().len() as f64
}

/// Whether the live nodes form one ring.
pub(crate) fn is_a_ring(simulation: &Simulation) -> bool {
    let all_have_degree_2 =
        simulation.living().iter().all(|node| simulation.neighbours(*node).len() == 2);
    all_have_degree_2 && simulation.disconnected_node().is_none()
}

/// Builds the trace of a message from the state of every node.
pub(crate) fn trace(simulation: &Simulation, id: MessageId) -> Trace {
    let report_of = |node: u32| {
        let status = simulation.node(node).map(|node| node.status());
        let state = match simulation.life(node) {
            Life::Up => NodeState::Up,
            Life::Paused => NodeState::Paused,
            Life::Left => NodeState::Removed,
            Life::Waiting | Life::Crashed => NodeState::Down,
        };
        NodeReport {
            node: NodeId(node),
            state,
            holding: simulation
                .node(node)
                .map(|node| node.holding(id))
                .filter(|_| state == NodeState::Up),
            peers: status.map(|status| status.peers).unwrap_or_default(),
        }
    };
    let answers = (1..=simulation.nodes()).map(report_of).collect();
    Trace::of("simulated", id, answers, &Faults::default()).unwrap()
}
