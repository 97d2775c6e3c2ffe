//! The checks do not count the lost chunks of a pushed message against the receive window.

use std::sync::Arc;

use gossip_protocol::Limits;
use gossip_sim::simulator::{Hosts, Options, Simulation};
use gossip_sim::topology::Kind;

use crate::harness::{graph, loss, millis, secs};

const RETENTION: u32 = 64;

/// Node 2 returns after the first message was evicted. While it waits for that, node 1 pushes several
/// retentions of medium messages. Node 2 asks for their lost chunks, also beyond its window.
#[test]
#[ignore = "slow"]
fn completing_a_push_is_no_early_request() {
    for rng_seed in 1..=6 {
        let mut options = Options::new(&graph(Kind::Line, 2, rng_seed), rng_seed);
        options.latency = millis(5);
        options.limits = Arc::new(Limits { messages_max: RETENTION as usize, ..Limits::default() });
        let mut simulation = Simulation::on_hosts(options, Hosts::default());
        (1..=2).for_each(|node| simulation.start(node));
        simulation.run_for(secs(3)).unwrap();

        simulation.crash(2);
        simulation.run_for(secs(10)).unwrap();
        simulation.feed(1, RETENTION + 1);
        simulation.run_for(secs(1)).unwrap();
        simulation.start(2);
        simulation.run_for(secs(1)).unwrap();

        simulation.set_faults(loss(0.25));
        simulation.feed_bytes(1, 300, 8_000);
        simulation.run_for(secs(20)).unwrap();
    }
}
