//! No node gives up a confirmed message as a short partition heals under a stream.
//!
//! Nodes 1 to 3 hold every message and evict none. The others are behind narrow links, so some large
//! message is usually on its way to them when the partition begins.

use std::ops::Range;

use gossip_sim::simulator::{Hosts, Options, Shaper, Simulation};
use gossip_sim::topology::Kind;
use rand::rngs::Xoshiro256PlusPlus;
use rand::{RngExt, SeedableRng};

use super::set_application;
use crate::harness::{cut, graph, millis, partition, secs};
use crate::members::keep_tables;

const NODES: u32 = 12;
const NEAR: &[(u32, u32)] = &[(1, 3)];
const FAR: &[(u32, u32)] = &[(4, NODES)];
const INTERVAL_MS: u64 = 40;
const SEEDS: Range<u64> = 0..3;

struct Case {
    latency_ms: u64,
    downlink: u64,
    /// The size of one message in fifty.
    large_bytes: usize,
    partition_ms: Range<u64>,
    is_two_way: bool,
}

impl Case {
    fn start(&self, seed: u64) -> Simulation {
        let mut options = Options::new(&graph(Kind::Line, NODES, seed), seed);
        options.neighbours.iter_mut().for_each(Vec::clear);
        options.latency = millis(self.latency_ms);
        let mut hosts = Hosts::default();
        for node in FAR[0].0..=NODES {
            let downlink = Shaper::new(self.downlink, 64_000);
            hosts.exceptions.entry(node).or_default().downlink = Some(downlink);
        }

        let mut simulation = Simulation::on_hosts(options, hosts);
        keep_tables(&mut simulation, true);
        set_application(&mut simulation, 1, |application| application.replicas = 2);
        simulation.set_seeds(&[1, 2, NODES]);
        (1..=NODES).for_each(|node| simulation.start(node));
        simulation.run_for(secs(12)).unwrap();
        simulation
    }

    /// Sends messages of mixed sizes from node 1.
    fn stream(&self, simulation: &mut Simulation, rng: &mut Xoshiro256PlusPlus, duration_ms: u64) {
        for _ in 0..duration_ms / INTERVAL_MS {
            let bytes = match rng.random_range(0..100) {
                0..66 => 100,
                66..81 => 1_000,
                81..95 => 3_000,
                95..98 => 20_000,
                _ => self.large_bytes,
            };
            // The send window may be closed.
            let _ = simulation.send_bytes(1, &vec![1; bytes], 1);
            simulation.run_for(millis(INTERVAL_MS)).unwrap();
        }
    }

    fn assert_no_gap(&self, seed: u64) {
        println!("seed {seed}");
        let mut rng = Xoshiro256PlusPlus::seed_from_u64(seed);
        let mut simulation = self.start(seed);
        self.stream(&mut simulation, &mut rng, 1_000);

        let faults = if self.is_two_way { partition(FAR, NEAR) } else { vec![cut(FAR, NEAR)] };
        simulation.set_faults(faults);
        let partition_ms = rng.random_range(self.partition_ms.clone());
        self.stream(&mut simulation, &mut rng, partition_ms);

        simulation.set_faults(Vec::new());
        self.stream(&mut simulation, &mut rng, 12_000);
        for node in 1..=NODES {
            assert_eq!(simulation.node(node).unwrap().delivery_status().gaps, 0, "node {node}");
        }
    }
}

/// Neighbours that have just fetched a message are asked for it. Its date would look like an eviction.
#[test]
#[ignore = "slow"]
fn two_way_partition_heals_without_a_gap() {
    let case = Case {
        latency_ms: 40,
        downlink: 10_000_000,
        large_bytes: 500_000,
        partition_ms: 8_000..14_000,
        is_two_way: true,
    };
    SEEDS.for_each(|seed| case.assert_no_gap(seed));
}

/// The sender's link returns before any verdict, and after the gap timer has run out.
#[test]
#[ignore = "slow"]
fn one_way_partition_heals_without_a_gap() {
    let case = Case {
        latency_ms: 20,
        downlink: 4_000_000,
        large_bytes: 300_000,
        partition_ms: 8_000..11_000,
        is_two_way: false,
    };
    SEEDS.for_each(|seed| case.assert_no_gap(seed));
}
