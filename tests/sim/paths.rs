//! Delivery between hosts: over paths with an MTU, packet loss, long RTTs and narrow links.
//!
//! All times are virtual. Each test prints its measurements before it checks them.

use std::time::Duration;

use gossip_protocol::{MessageId, TransportStatus};
use gossip_sim::simulator::{Host, Hosts, Options, Shaper, Simulation};
use gossip_sim::topology::Kind;
use rand::rngs::Xoshiro256PlusPlus;
use rand::{Rng, SeedableRng};

use super::harness::{SimulationExt, graph, millis, secs};

mod backlog;
mod bad_links;
mod busy;
mod congestion;
mod duplicates;
mod encrypted;
mod fast_streams;
mod large_messages;
mod mobile;
mod narrow_radio;
mod retention;
mod sites;
mod slow_peers;
mod slow_sources;
mod steady_stream;
mod stepping;
mod streams;
mod subscriptions;
mod trains;

const MIB: usize = 1 << 20;
/// The RTT between hosts in one building.
const LAN: Duration = millis(1);
/// A healthy host's link, with 20 ms of queue. The arguments of `Shaper::new` are bits per second
/// and the size of the queue in bytes.
const FAST: Shaper = Shaper::new(100_000_000, 250_000);
/// A slow host's link, with half a second of queue.
const SLOW: Shaper = Shaper::new(256_000, 16_000);

/// A builder for a simulated network whose nodes run on hosts with limited links.
#[derive(Clone)]
struct Setup {
    options: Options,
    hosts: Hosts,
}

impl Setup {
    fn new(kind: Kind, nodes: u32, rtt: Duration) -> Self {
        Self::seeded(kind, nodes, rtt, 1)
    }

    fn seeded(kind: Kind, nodes: u32, rtt: Duration, seed: u64) -> Self {
        let options = Options { latency: rtt / 2, ..Options::new(&graph(kind, nodes, seed), seed) };
        Self { options, hosts: Hosts::default() }
    }

    /// A line topology whose end nodes do not add links of their own.
    fn line(nodes: u32, rtt: Duration) -> Self {
        let mut setup = Self::new(Kind::Line, nodes, rtt);
        setup.options.spreading.healing = false;
        setup
    }

    fn loss(mut self, packet_loss: f64) -> Self {
        self.hosts.packet_loss = packet_loss;
        self
    }

    /// Limits the rate at which each host sends.
    fn uplinks(mut self, shaper: Shaper) -> Self {
        self.hosts.host.uplink = Some(shaper);
        self
    }

    /// Puts one host behind a link that is limited in both directions.
    fn behind(mut self, node: u32, shaper: Shaper) -> Self {
        self.hosts.exceptions.insert(node, Host::behind(shaper));
        self
    }

    /// Starts all nodes, and runs until their links are made.
    fn start(self) -> Simulation {
        let settling = secs(3) + self.options.latency * 10;
        let mut simulation = Simulation::on_hosts(self.options, self.hosts);
        (1..=simulation.nodes()).for_each(|node| simulation.start(node));
        simulation.run_for(settling).unwrap();
        let converged =
            time_until(&mut simulation, secs(30), |s| s.convergence_problem().is_none());
        assert!(converged.is_some(), "{:?}", simulation.convergence_problem());
        simulation
    }
}

/// Sends a message of random bytes.
fn send(simulation: &mut Simulation, node: u32, bytes: usize) -> MessageId {
    let mut payload = vec![0; bytes];
    Xoshiro256PlusPlus::seed_from_u64(simulation.sent() as u64).fill_bytes(&mut payload);
    simulation.send_bytes(node, &payload, 1).unwrap()
}

/// Runs until `done` holds. Returns the time taken, or `None` after `within`.
fn time_until(
    simulation: &mut Simulation,
    within: Duration,
    done: impl FnMut(&Simulation) -> bool,
) -> Option<Duration> {
    simulation.run_until(within, millis(1), done).unwrap()
}

/// Runs until all live nodes have a message. Returns the time taken, or `None` after `within`.
fn time_to_all(simulation: &mut Simulation, id: MessageId, within: Duration) -> Option<Duration> {
    let living = simulation.living().len();
    time_until(simulation, within, |s| s.reached(id) == living)
}

/// The number of messages that a node has delivered.
fn delivered(simulation: &Simulation, node: u32) -> u64 {
    simulation.node(node).unwrap().counters().delivered
}

/// The bytes that all hosts have sent, including headers and packets dropped by their own queues.
fn bytes_sent(simulation: &Simulation) -> u64 {
    let uplinks = (1..=simulation.nodes()).map(|node| simulation.host_traffic(node).uplink);
    uplinks.map(|uplink| uplink.bytes + uplink.dropped_bytes).sum()
}

fn transport(simulation: &Simulation, node: u32) -> TransportStatus {
    simulation.node(node).unwrap().transport_status()
}

#[track_caller]
fn assert_within(took: Option<Duration>, bound: Duration) {
    assert!(took.is_some_and(|took| took <= bound), "took {took:?}, limit {bound:?}");
}
