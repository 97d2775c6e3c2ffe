//! Encrypted clusters: confidentiality, rekeying, idle traffic and labels.
//!
//! A label names a cluster. Nodes with different labels do not communicate, even if they share a
//! key.

use gossip_protocol::{ClusterOptions, Effect, Encryption, Query, Security};
use gossip_sim::simulator::{Hosts, Options, Simulation};
use gossip_sim::topology::Kind;

use super::harness::{
    SimulationExt, await_delivery, graph, millis, on_all_links, secs, secure, security, send_paced,
};

mod rollouts;

/// How many copies of a message a node may send on each link.
const RELAYS: u8 = 1;
const NODES: u32 = 8;

/// Eight hosts that will join through the first three. None has started.
fn hosts(seed: u64, packet_loss: f64) -> Simulation {
    let mut options = Options::new(&graph(Kind::Line, NODES, seed), seed);
    options.neighbours.iter_mut().for_each(Vec::clear);
    options.latency = millis(1);
    let mut hosts = Hosts::default();
    hosts.packet_loss = packet_loss;
    let mut simulation = Simulation::on_hosts(options, hosts);
    simulation.set_seeds(&[1, 2, 3]);
    simulation
}

/// Starts all nodes with these security options, and runs until they form one cluster.
fn form_cluster(mut simulation: Simulation, security: &Security) -> Simulation {
    secure(&mut simulation, security);
    (1..=NODES).for_each(|node| simulation.start(node));
    simulation.run_for(secs(15)).unwrap();
    assert_eq!(simulation.disconnected_node(), None);
    simulation
}

fn key_exchanges(simulation: &Simulation) -> u64 {
    (1..=NODES).map(|node| simulation.node(node).unwrap().security_status().key_exchanges).sum()
}

#[test]
fn capture_reveals_no_plaintext() {
    for (mode, is_readable) in [(Encryption::Off, true), (Encryption::Required, false)] {
        let (mut simulation, mut options) = (hosts(1, 0.05), ClusterOptions::default());
        options.name = Some("secret-name".into());
        simulation.use_cluster_options(options);
        simulation.capture();
        let mut security = security(mode);
        security.label = Some("secret-label".into());
        let mut simulation = form_cluster(simulation, &security);
        // Send one short message, and one that needs several datagrams.
        let ids = [1, 1_000].map(|times| {
            let (topic, payload) = ("secret-topic".parse().unwrap(), "secret-text".repeat(times));
            simulation.send_on(8, &topic, payload.as_bytes(), RELAYS).unwrap()
        });
        await_delivery(&mut simulation, &ids, secs(10));
        let survey = simulation.survey(1, Query::Members, secs(2)).unwrap().unwrap();
        assert!(survey.is_complete());
        let capture = simulation.take_captured();
        let contains = |text: &str| capture.windows(text.len()).any(|part| part == text.as_bytes());
        assert_eq!(["secret-text", "secret-topic", "secret-name"].map(contains), [is_readable; 3]);
        assert!(!contains("secret-label"));
    }
}

#[test]
#[ignore = "slow"]
fn frequent_rekeying_loses_nothing() {
    for seed in 1..=3 {
        let mut security = security(Encryption::Required);
        security.rekey_after = secs(1);
        let mut simulation = form_cluster(hosts(seed, 0.0), &security);
        let effect = Effect { loss: 0.1, duplicate: 0.05, jitter: millis(100), ..<_>::default() };
        simulation.set_faults(on_all_links(effect));
        let before = key_exchanges(&simulation);
        let ids = send_paced(&mut simulation, 400, millis(50));
        await_delivery(&mut simulation, &ids, secs(10));
        let (exchanges, counters) = (key_exchanges(&simulation) - before, simulation.counters());
        let link_ends: usize = (1..=NODES).map(|node| simulation.neighbours(node).len()).sum();
        println!("seed {seed}: {exchanges} exchanges at {link_ends} ends of links in 20 s");
        // Sending took 20 s, with a rekeying due every second. Require at least half of those.
        assert!(exchanges >= 10 * link_ends as u64);
        // `dropped_tag` counts the datagrams that failed authentication.
        assert_eq!((counters.dropped_tag, counters.peers_dead), (0, 0), "seed {seed}");
    }
}

/// On a long path, the keys of both ends expire before either can hear of the other's exchange.
#[test]
#[ignore = "slow"]
fn only_one_end_of_a_link_rekeys() {
    let options =
        Options { latency: millis(1_100), ..Options::new(&graph(Kind::Full, NODES, 1), 1) };
    let mut simulation =
        form_cluster(Simulation::waiting(options), &security(Encryption::Required));
    simulation.run_for(secs(45)).unwrap();
    let before = key_exchanges(&simulation);
    simulation.run_for(secs(120)).unwrap();
    // Both ends count each exchange.
    assert_eq!(key_exchanges(&simulation) - before, u64::from(NODES * (NODES - 1)));
}

/// Idle traffic stays within the bound for unencrypted clusters in every 10 s window, including
/// windows with a rekeying.
#[test]
#[ignore = "slow"]
fn idle_cluster_stays_quiet() {
    for seed in 1..=3 {
        let mut simulation = form_cluster(hosts(seed, 0.0), &security(Encryption::Required));
        // One datagram per second for each end of a link, plus 1.5 per node for the periodic
        // exchanges of peer addresses.
        let bound: f64 = (1..=NODES).map(|node| simulation.links(node) as f64 + 1.5).sum();
        let mut highest = 0.0_f64;
        for _ in 0..30 {
            let before = simulation.traffic().datagrams;
            simulation.run_for(secs(10)).unwrap();
            highest = highest.max((simulation.traffic().datagrams - before) as f64 / 10.0);
        }
        println!("seed {seed}: up to {highest} datagrams per second, limit {bound}");
        assert!(highest <= bound);
        assert_eq!(
            (simulation.convergence_problem(), simulation.counters().peers_suspected),
            (None, 0)
        );
    }
}

/// Node 4 of one cluster crashes, and another cluster starts a node with its address and number.
/// The clusters merge through that node, unless they have different labels.
#[test]
#[ignore = "slow"]
fn labels_separate_clusters_sharing_a_key() {
    for mode in [Encryption::Off, Encryption::Required] {
        for (labels, should_merge) in [([None; 2], true), ([Some("blue"), Some("green")], false)] {
            let mut simulation = hosts(1, 0.0);
            let start = |simulation: &mut Simulation, nodes: &[u32], label: Option<&str>| {
                let mut security = security(mode);
                security.label = label.map(String::from);
                for node in nodes {
                    simulation.set_security(*node, &security).unwrap();
                    simulation.start(*node);
                }
            };
            start(&mut simulation, &[1, 2, 3, 4], labels[0]);
            simulation.run_for(secs(10)).unwrap();
            simulation.crash(4);
            // Nodes 1 to 3 are paused while the seed list changes, so only the second cluster uses
            // the new seed node.
            (1..=3).for_each(|node| simulation.pause(node));
            simulation.set_seeds(&[5]);
            (1..=3).for_each(|node| simulation.resume(node));
            start(&mut simulation, &[4, 5, 6, 7, 8], labels[1]);
            let ids = [1, 8].map(|node| simulation.send(node, "ours", RELAYS).unwrap());
            simulation.run_for(secs(60)).unwrap();
            // The number of nodes that each message reaches: all, or only its sender's cluster.
            let expected = if should_merge { [8, 8] } else { [3, 5] };
            assert_eq!(ids.map(|id| simulation.reached(id)), expected, "{mode:?}, {labels:?}");
        }
    }
}
