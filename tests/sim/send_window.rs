//! Flow control: nodes send as fast as their send windows allow, more than the network can carry.
//!
//! A node's send window is the number of new messages that it can accept at the moment.
//!
//! A message is *evicted in flight* if it leaves the store before a neighbour has acknowledged it.
//! Flow control exists to prevent that.

use std::sync::Arc;

use gossip_protocol::{ConfigError, Effect, FaultRule, Limits, MessageId, PartnerChoice};
use gossip_sim::simulator::{Action, Life, Simulation};
use gossip_sim::topology::Kind;

use super::harness::{RANDOM_3, RING, all_have, await_delivery, loss, millis, secs, started_with};

/// A lossy network whose nodes retain at most `retained` messages.
fn lossy_network(kind: Kind, nodes: u32, seed: u64, retained: usize, loss_rate: f64) -> Simulation {
    let mut simulation = started_with(kind, nodes, seed, |options| {
        options.limits = Arc::new(Limits { messages_max: retained, ..Limits::default() });
    });
    simulation.set_faults(loss(loss_rate));
    simulation
}

/// Sends `per_node` messages from each node that is up, as soon as its send window is open.
fn send_all_at_once(simulation: &mut Simulation, per_node: usize) -> Vec<MessageId> {
    send_all_with(simulation, per_node, |_| "one of very many".into())
}

/// Like [`send_all_at_once`]. `text` maps a node's number of unsent messages to the next text.
fn send_all_with(
    simulation: &mut Simulation,
    per_node: usize,
    text: impl Fn(usize) -> String,
) -> Vec<MessageId> {
    let mut unsent = vec![per_node; simulation.nodes() as usize];
    let up: Vec<u32> =
        (1..=simulation.nodes()).filter(|node| simulation.life(*node) == Life::Up).collect();
    let mut ids = Vec::new();
    for _ in 0..300_000 {
        for node in &up {
            let unsent = &mut unsent[*node as usize - 1];
            while *unsent > 0 && simulation.send_window(*node) > 0 {
                ids.push(simulation.send(*node, &text(*unsent), 1).unwrap());
                *unsent -= 1;
            }
        }
        if up.iter().all(|node| unsent[*node as usize - 1] == 0) {
            return ids;
        }
        simulation.run_for(millis(1)).unwrap();
    }
    panic!("the send windows did not admit {unsent:?} within 300 s");
}

/// Every node sends 100 messages as fast as it can, in total more than a node retains. Asserts that
/// all arrive and none is evicted in flight.
fn assert_burst_arrives(kind: Kind, nodes: u32, seed: u64, retained: usize, loss_rate: f64) {
    let mut simulation = lossy_network(kind, nodes, seed, retained, loss_rate);
    let began = simulation.elapsed();
    let ids = send_all_at_once(&mut simulation, 100);
    let took = simulation.elapsed() - began;
    simulation.run_for(secs(10)).unwrap();
    let evicted = simulation.counters().limit_in_flight_evicted;
    let all = all_have(&simulation, &ids);
    println!(
        "{kind}, {nodes} nodes, loss {loss_rate}, seed {seed}: {} accepted in {took:?}, \
         all delivered: {all}, {evicted} evicted in flight",
        ids.len()
    );
    assert!(ids.len() > 2 * retained, "more messages than a node retains");
    assert!(all && evicted == 0);
}

#[test]
#[ignore = "slow"]
fn burst_from_16_nodes_arrives() {
    assert_burst_arrives(RANDOM_3, 16, 1, 400, 0.2);
    assert_burst_arrives(RANDOM_3, 16, 2, 400, 0.3);
}

#[test]
#[ignore = "slow"]
fn burst_from_32_nodes_arrives() {
    assert_burst_arrives(RANDOM_3, 32, 3, 1_000, 0.0);
    assert_burst_arrives(RANDOM_3, 32, 4, 1_000, 0.2);
}

#[test]
#[ignore = "slow"]
fn burst_from_64_nodes_arrives() {
    assert_burst_arrives(RANDOM_3, 64, 5, 2_000, 0.1);
}

#[test]
#[ignore = "slow"]
fn burst_on_a_ring_arrives() {
    assert_burst_arrives(RING, 16, 6, 400, 0.2);
}

/// Returns `limits(n)` for the smallest `n` that is valid in a network of this many nodes.
fn smallest_valid(nodes: u32, limits: impl Fn(usize) -> Limits) -> Limits {
    match limits(1).validate_for(nodes) {
        Err(ConfigError::TooSmall { least, .. }) => limits(usize::try_from(least).unwrap()),
        other => panic!("a limit of 1 is too small: {other:?}"),
    }
}

#[test]
#[ignore = "slow"]
fn smallest_valid_limits_lose_nothing() {
    let few_messages = |messages_max| Limits { messages_max, ..Limits::default() };
    let few_bytes = |retained_bytes_max| Limits {
        retained_bytes_max,
        text_bytes_max: 10_000,
        ..Limits::default()
    };
    for (kind, nodes) in [(RANDOM_3, 8), (RING, 16), (RANDOM_3, 40)] {
        for loss_rate in [0.2, 0.4] {
            // Each case: the limits, the messages per node, and the length of a long message.
            let cases = [
                (smallest_valid(nodes, few_messages), 30, 10),
                (smallest_valid(nodes, few_bytes), 10, 10_000),
            ];
            for (limits, per_node, bytes) in cases {
                let mut simulation = started_with(kind, nodes, 1, |options| {
                    options.limits = Arc::new(limits);
                });
                simulation.set_faults(loss(loss_rate));
                // Alternate long and short messages.
                let text =
                    |unsent: usize| "x".repeat(if unsent.is_multiple_of(2) { bytes } else { 10 });
                let ids = send_all_with(&mut simulation, per_node, text);
                simulation.run_for(secs(10)).unwrap();
                let case = format!("{kind}, {nodes} nodes, loss {loss_rate}, {bytes} bytes");
                let lost = ids.iter().filter(|id| simulation.reached(**id) < nodes as usize);
                let evicted = simulation.counters().limit_in_flight_evicted;
                assert_eq!((lost.count(), evicted), (0, 0), "{case}");
            }
        }
    }
}

/// A crashed and a paused node acknowledge nothing. They may block the senders only until the
/// failure detector suspects them.
#[test]
#[ignore = "slow"]
fn silent_nodes_block_only_until_suspected() {
    let mut simulation = lossy_network(RANDOM_3, 16, 7, 400, 0.1);
    let mut ids = send_all_at_once(&mut simulation, 50);
    await_delivery(&mut simulation, &ids, secs(10));
    simulation.crash(3);
    simulation.pause(9);
    let began = simulation.elapsed();
    let later = send_all_at_once(&mut simulation, 50);
    let took = simulation.elapsed() - began;
    println!("two of 16 nodes silent: {took:?}");
    assert!(took < secs(10), "{took:?}");
    ids.extend(later);
    let up = (simulation.nodes() - 2) as usize;
    let all_up_have_them = |s: &Simulation| ids.iter().all(|id| s.reached(*id) >= up);
    assert!(simulation.run_until(secs(10), millis(100), all_up_have_them).unwrap().is_some());
}

#[test]
#[ignore = "slow"]
fn window_grows_despite_loss() {
    let took = |loss_rate| {
        let mut simulation = started_with(RANDOM_3, 4, 1, |options| options.latency = millis(10));
        simulation.set_faults(loss(loss_rate));
        let began = simulation.elapsed();
        send_all_at_once(&mut simulation, 500);
        simulation.elapsed() - began
    };
    let (lossless, lossy) = (took(0.0), took(0.02));
    assert!(lossy < lossless * 2, "{lossless:?} without loss, {lossy:?} with");
}

#[test]
#[ignore = "slow"]
fn senders_wait_for_distant_neighbours() {
    for (kind, latency) in [(RING, 100), (RING, 400), (RANDOM_3, 400), (RANDOM_3, 600)] {
        let mut simulation = lossy_network(kind, 8, 1, 200, 0.0);
        // Increase the delay gradually: a sudden one would make neighbours suspect each other.
        for delay in (100..=latency).step_by(100) {
            let effect = Effect { delay: millis(delay), ..Effect::default() };
            simulation.set_faults(vec![FaultRule { from: vec![], to: vec![], effect }]);
            simulation.run_for(secs(3)).unwrap();
        }
        let ids = send_all_at_once(&mut simulation, 60);
        simulation.run_for(secs(20)).unwrap();
        assert!(all_have(&simulation, &ids), "{kind}, {latency} ms");
        // A window that opened too early would admit every message at once.
        assert_eq!(simulation.counters().limit_in_flight_evicted, 0, "{kind}, {latency} ms");
    }
}

/// One node, or all twelve together, send 1,200 messages: three times as many as a node retains.
#[test]
#[ignore = "slow"]
fn every_strategy_delivers_beyond_retention() {
    for strategy in
        ["flood", "push:fanout=2", "mongering", "push-pull", "tree", "mesh:degree=2,low=2,high=2"]
    {
        for (kind, partners, loss_rate) in [
            (RING, PartnerChoice::Neighbours, 0.0),
            (RANDOM_3, PartnerChoice::Neighbours, 0.2),
            (RANDOM_3, PartnerChoice::Everybody, 0.2),
        ] {
            for senders in [1, 12] {
                let mut simulation = started_with(kind, 12, 1, |options| {
                    Arc::make_mut(&mut options.limits).messages_max = 400;
                    options.spreading.strategy = strategy.parse().unwrap();
                    options.spreading.partners = partners;
                });
                simulation.set_faults(loss(loss_rate));
                (1..=senders).for_each(|node| simulation.feed(node, 1_200 / senders));
                let all = |simulation: &Simulation| simulation.counters().delivered == 12 * 1_200;
                let took = simulation.run_until(secs(60), millis(100), all).unwrap();
                assert!(took.is_some(), "{strategy}, {kind}, {partners:?}, {senders} senders");
                simulation.check_paths().unwrap();
            }
        }
    }
}

/// Eight messages are still spreading by mongering when a flood of 2,000 begins, which is more than
/// a node retains. All must still reach every node.
#[test]
#[ignore = "slow"]
fn flood_does_not_evict_messages_of_slower_strategy() {
    let mut simulation = lossy_network(RANDOM_3, 8, 1, 1_280, 0.0);
    simulation.act(&Action::SetStrategy("mongering".parse().unwrap()));
    simulation.feed(1, 8);
    simulation.act(&Action::SetStrategy("flood".parse().unwrap()));
    simulation.feed(1, 2_000);
    simulation.run_for(secs(10)).unwrap();
    assert_eq!(simulation.counters().delivered, 8 * 2_008);
}
