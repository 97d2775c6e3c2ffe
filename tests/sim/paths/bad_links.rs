//! Lossy, narrow and long links.
//!
//! `Shaper::new` takes a link's rate in bits per second and the size of its queue in bytes.
//! `feed_bytes(node, count, bytes)` makes a node send `count` messages as fast as flow control
//! allows.

use std::sync::Arc;

use gossip_sim::simulator::{Shaper, Simulation};
use gossip_sim::topology::Kind;

use super::{LAN, Setup, assert_within, bytes_sent, delivered, send, time_to_all, time_until};
use crate::harness::{SimulationExt, millis, secs};

#[test]
fn large_messages_survive_packet_loss() {
    for seed in 1..=3 {
        let mut simulation = Setup::seeded(Kind::Line, 2, LAN, seed).loss(0.05).start();
        let before = bytes_sent(&simulation);
        simulation.feed_bytes(1, 50, 60_000);
        let took = time_until(&mut simulation, secs(380), |s| delivered(s, 2) == 50);
        let cost = (bytes_sent(&simulation) - before) as f64 / (50.0 * 60_000.0);
        println!("{} of 50 after {took:?}, for {cost:.2} × their bytes", delivered(&simulation, 2));
        assert_within(took, secs(3));
        assert!(cost <= 1.3);
    }
}

#[test]
fn large_message_crosses_token_bucket() {
    let token_bucket = Shaper::new(1_000_000, 15_000).with_burst(3_000);
    let mut simulation = Setup::line(2, LAN).uplinks(token_bucket).start();
    let before = bytes_sent(&simulation);
    let id = send(&mut simulation, 1, 60_000);
    let took = time_to_all(&mut simulation, id, secs(20));
    println!("60 kB over 1 Mbit/s: {took:?}, {} bytes sent", bytes_sent(&simulation) - before);
    assert_within(took, secs(2));
}

/// The queue holds two minutes of traffic. A transfer must not delay heartbeats in it for so long
/// that a peer is declared dead.
#[test]
fn deep_queue_causes_no_false_deaths() {
    let mut simulation = Setup::line(2, LAN).uplinks(Shaper::new(64_000, 1_000_000)).start();
    let id = send(&mut simulation, 1, 60_000);
    simulation.run_for(secs(60)).unwrap();
    let (took, counters) = (simulation.latency(id, 2), simulation.counters());
    let (suspected, dead) = (counters.peers_suspected, counters.peers_dead);
    println!("60 kB over 64 kbit/s: {took:?}, {suspected} suspected, {dead} declared dead");
    assert_eq!(dead, 0);
    // The payload alone takes 7.5 s.
    assert_within(took, secs(12));
}

/// A real socket blocks or drops packets once the packets in the interface's queue fill its send
/// buffer. The simulator has no send buffer, so this test checks the peak queue size instead.
#[test]
fn shaped_interface_never_fills_send_buffer() {
    // Half of Linux's default size, because the kernel's bookkeeping takes about the other half.
    const SEND_BUFFER_BYTES: u64 = 212_992 / 2;
    let mut simulation = Setup::line(2, LAN).uplinks(Shaper::new(256_000, 10_000_000)).start();
    simulation.feed_bytes(1, 20, 50_000);
    let took = time_until(&mut simulation, secs(120), |s| delivered(s, 2) == 20);
    let peak = simulation.host_traffic(1).uplink.queue_peak_bytes;
    let dead = simulation.counters().peers_dead;
    println!("20 × 50 kB over 256 kbit/s: {took:?}, {peak} bytes queued, {dead} declared dead");
    assert!(peak < SEND_BUFFER_BYTES);
    assert_eq!(dead, 0);
    // The payloads alone take 31 s.
    assert_within(took, secs(45));
}

/// Node 1 sends five times as many messages as a node retains. None may be *evicted in flight*,
/// that is, leave a node's store before a neighbour has acknowledged it.
#[test]
#[ignore = "slow"]
fn long_lossy_path_evicts_nothing_in_flight() {
    for (kind, nodes) in [(Kind::Line, 2), (Kind::Line, 3), (Kind::Circular, 4)] {
        let mut setup = Setup::new(kind, nodes, millis(2_200)).loss(0.05);
        Arc::make_mut(&mut setup.options.limits).messages_max = 1_000;
        let mut simulation = setup.start();
        simulation.feed_bytes(1, 5_000, 20);
        let missing = |s: &Simulation| u64::from(nodes) * 5_000 - s.counters().delivered;
        let took = simulation.run_until(secs(900), secs(1), |s| missing(s) == 0).unwrap();
        let (missing, counters) = (missing(&simulation), simulation.counters());
        let (evicted, dead) = (counters.limit_in_flight_evicted, counters.peers_dead);
        println!(
            "{kind} of {nodes}: {} accepted, {missing} missing after {took:?}, \
             {evicted} evicted in flight, {dead} declared dead",
            simulation.sent()
        );
        assert_eq!((missing, evicted, dead), (0, 0, 0));
    }
}

/// Eight nodes start without neighbours, and find each other through the seed node 1.
#[test]
#[ignore = "slow"]
fn cluster_forms_at_long_rtt() {
    for seed in 1..=12 {
        let loss_rate = [0.0, 0.05][seed as usize % 2];
        let Setup { mut options, hosts } =
            Setup::seeded(Kind::Line, 8, millis(2_200), seed).loss(loss_rate);
        options.neighbours.iter_mut().for_each(Vec::clear);
        let mut simulation = Simulation::on_hosts(options, hosts);
        simulation.set_seeds(&[1]);
        (1..=8).for_each(|node| simulation.start(node));
        let took = simulation
            .run_until(secs(120), millis(100), |s| s.disconnected_node().is_none())
            .unwrap();
        simulation.run_for(secs(60)).unwrap();
        let id = send(&mut simulation, 8, 100);
        let latency = time_to_all(&mut simulation, id, secs(60));
        let dead = simulation.counters().peers_dead;
        println!(
            "loss {loss_rate}: formed in {took:?}, a message in {latency:?}, {dead} declared dead"
        );
        assert_within(took, secs(45));
        assert_within(latency, secs(20));
        assert_eq!((dead, simulation.disconnected_node()), (0, None), "seed {seed}");
    }
}
