//! Encrypted clusters on long, narrow and lossy paths. They must meet the same time limits as the
//! unencrypted clusters in `bad_links.rs`.

use std::time::Duration;

use gossip_protocol::Encryption;
use gossip_sim::simulator::{Shaper, Simulation};
use gossip_sim::topology::Kind;

use super::{LAN, SLOW, Setup, assert_within, delivered, send, time_to_all, time_until};
use crate::harness::{SimulationExt, millis, secs, secure, security};
use crate::random_encryption::rotation_steps;

/// Starts nodes that join through node 1. They rekey often enough that every test includes a
/// rekeying.
fn start_joining(Setup { mut options, hosts }: Setup) -> Simulation {
    options.neighbours.iter_mut().for_each(Vec::clear);
    let mut simulation = Simulation::on_hosts(options, hosts);
    let mut security = security(Encryption::Required);
    security.rekey_after = secs(20);
    secure(&mut simulation, &security);
    simulation.set_seeds(&[1]);
    (1..=simulation.nodes()).for_each(|node| simulation.start(node));
    simulation
}

fn time_to_form(simulation: &mut Simulation) -> Option<Duration> {
    simulation.run_until(secs(120), millis(100), |s| s.disconnected_node().is_none()).unwrap()
}

#[test]
#[ignore = "slow"]
fn cluster_works_at_long_rtt() {
    for seed in 1..=6 {
        let loss_rate = [0.0, 0.05][seed as usize % 2];
        let mut simulation =
            start_joining(Setup::seeded(Kind::Line, 8, millis(2_200), seed).loss(loss_rate));
        let formed = time_to_form(&mut simulation);
        simulation.run_for(secs(60)).unwrap();
        let id = send(&mut simulation, 8, 100);
        let latency = time_to_all(&mut simulation, id, secs(60));
        let dead_before_rotation = simulation.counters().peers_dead;

        // Rotate the key, and send another message.
        for keys in rotation_steps() {
            (1..=8).for_each(|node| simulation.set_keys(node, &keys));
            simulation.run_for(secs(1)).unwrap();
        }
        let id = send(&mut simulation, 8, 100);
        let rotated = time_to_all(&mut simulation, id, secs(60));
        simulation.run_for(secs(30)).unwrap();
        let dead = (dead_before_rotation, simulation.counters().peers_dead);

        // Crash the seed node and one other, then restart the seed node.
        [1, 2].into_iter().for_each(|node| simulation.crash(node));
        simulation.run_for(secs(30)).unwrap();
        simulation.start(1);
        let healed = time_to_form(&mut simulation);
        println!(
            "loss {loss_rate}: formed in {formed:?}, a message in {latency:?}, and in {rotated:?} \
             after a rotation, {dead:?} declared dead, healed in {healed:?}"
        );
        [formed, healed].into_iter().for_each(|took| assert_within(took, secs(45)));
        [latency, rotated].into_iter().for_each(|took| assert_within(took, secs(20)));
        assert_eq!(dead, (0, 0), "seed {seed}");
    }
}

#[test]
#[ignore = "slow"]
fn large_messages_cross_bad_links() {
    let pair = || Setup::line(2, LAN);
    // `Shaper::new` takes a link's rate in bits per second and the size of its queue in bytes.
    for (setup, messages, bytes, bound) in [
        (pair().loss(0.05), 50, 60_000, secs(3)),
        (pair().uplinks(Shaper::new(64_000, 1_000_000)), 1, 60_000, secs(12)),
        (pair().uplinks(Shaper::new(256_000, 10_000_000)), 20, 50_000, secs(45)),
        (pair().behind(2, SLOW), 20, 50_000, secs(45)),
    ] {
        let mut simulation = start_joining(setup);
        simulation.run_for(secs(15)).unwrap();
        simulation.feed_bytes(1, messages, bytes);
        let took =
            time_until(&mut simulation, secs(120), |s| delivered(s, 2) == u64::from(messages));
        println!("{messages} × {bytes} bytes: {took:?}");
        assert_within(took, bound);
        assert_eq!(simulation.counters().peers_dead, 0);
    }
}
