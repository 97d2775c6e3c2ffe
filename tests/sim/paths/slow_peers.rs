//! A slow host catches up from its neighbours' stored messages. It blocks senders only when its
//! backlog nears the retention limit, beyond which messages would be evicted before it has them.
//!
//! That is the policy `SlowPeers::Wait`. With `SlowPeers::Skip`, senders continue and the slow host
//! misses messages. Nodes 1 to 4 are healthy, and node 5 is slow. `feed_bytes(node, count, bytes)`
//! makes a node send `count` messages as fast as flow control allows.

use std::sync::Arc;

use gossip_protocol::{NodeId, SlowPeers};
use gossip_sim::simulator::Simulation;
use gossip_sim::topology::Kind;

use super::{FAST, LAN, SLOW, Setup, assert_within, delivered, time_until, transport};
use crate::harness::{SimulationExt, millis, secs};

/// Whether the four healthy hosts have `messages`.
fn healthy_hosts_have(simulation: &Simulation, messages: u64) -> bool {
    (1..=4).all(|node| delivered(simulation, node) == messages)
}

/// Whether a healthy host is blocking its senders or waiting for a slow peer.
fn is_sender_blocked(simulation: &Simulation) -> bool {
    let mut all = (1..=4).map(|node| transport(simulation, node));
    all.any(|status| status.senders_held || !status.waiting_for.is_empty())
}

/// Five linked hosts that each retain 2,000 messages. The fifth is slow.
fn retaining_2000(slow_peers: SlowPeers) -> Simulation {
    let mut setup = Setup::new(Kind::Full, 5, LAN).uplinks(FAST).behind(5, SLOW);
    Arc::make_mut(&mut setup.options.limits).messages_max = 2_000;
    let mut simulation = setup.start();
    simulation.change_options(|options| options.slow_peers = slow_peers);
    simulation
}

#[test]
fn slow_host_delays_no_others() {
    let healthy = Setup::new(Kind::Full, 5, LAN).uplinks(FAST);
    // The time until the healthy hosts have all messages, without and with a slow fifth host.
    let [(usual, _), (took, mut simulation)] =
        [healthy.clone(), healthy.behind(5, SLOW)].map(|setup| {
            let mut simulation = setup.start();
            simulation.feed_bytes(1, 3_000, 200);
            (time_until(&mut simulation, secs(200), |s| healthy_hosts_have(s, 3_000)), simulation)
        });
    let slow = simulation.run_until(secs(300), millis(100), |s| delivered(s, 5) == 3_000).unwrap();
    let dead = simulation.counters().peers_dead;
    println!(
        "healthy hosts {took:?} instead of {usual:?}; the slow one {slow:?} later, \
         {dead} declared dead"
    );
    assert_within(took, usual.unwrap() * 2);
    // One copy of each message takes 24 s on the slow link, and the flood sends up to four copies.
    assert_within(slow, secs(120));
    assert_eq!(dead, 0);
}

#[test]
#[ignore = "slow"]
fn wait_policy_blocks_senders_near_retention_limit() {
    let mut simulation = retaining_2000(SlowPeers::Wait);
    // A small backlog blocks nobody.
    simulation.feed_bytes(1, 400, 200);
    let mut was_blocked = false;
    let caught_up = time_until(&mut simulation, secs(60), |s| {
        was_blocked |= is_sender_blocked(s);
        delivered(s, 5) == 400 && (1..=4).all(|node| s.node(node).unwrap().in_flight() == 0)
    });
    assert!(caught_up.is_some() && !was_blocked, "a fifth of retention must not block senders");

    // A large backlog blocks senders until the slow host has caught up.
    simulation.feed_bytes(1, 3_000, 200);
    let reports_slow_host = |s: &Simulation| {
        let awaited = (1..=4).flat_map(|node| transport(s, node).waiting_for);
        let awaited: Vec<_> = awaited.map(|peer| peer.node).collect();
        assert!(awaited.iter().all(|node| *node == NodeId(5)), "{awaited:?}");
        !awaited.is_empty() && transport(s, 1).senders_held
    };
    assert_within(time_until(&mut simulation, secs(10), reports_slow_host), secs(2));
    let accepted = simulation.sent() - 400;
    let took = simulation.run_until(secs(300), millis(100), |s| delivered(s, 5) == 3_400).unwrap();
    println!("blocked after {accepted} messages; the slow host had all {took:?} later");
    assert!(
        (500..2_000).contains(&accepted),
        "senders must block between a quarter and all of the retention limit"
    );
    assert_within(took, secs(150));
    assert_eq!(simulation.counters().limit_in_flight_evicted, 0);
    assert_within(time_until(&mut simulation, secs(60), |s| !is_sender_blocked(s)), secs(20));
}

#[test]
#[ignore = "slow"]
fn wait_policy_releases_senders_when_slow_peer_dies() {
    let mut simulation = retaining_2000(SlowPeers::Wait);
    simulation.feed_bytes(1, 3_000, 200);
    simulation.run_for(secs(2)).unwrap();
    assert!(simulation.sent() < 3_000);
    simulation.crash(5);
    let took = time_until(&mut simulation, secs(60), |s| healthy_hosts_have(s, 3_000));
    println!("the healthy hosts had all {took:?} after the crash");
    assert_within(took, secs(15));
}

#[test]
#[ignore = "slow"]
fn skip_policy_never_blocks_senders() {
    let mut simulation = retaining_2000(SlowPeers::Skip);
    simulation.feed_bytes(1, 5_000, 200);
    let took = time_until(&mut simulation, secs(200), |s| {
        assert!((1..=4).all(|node| transport(s, node).waiting_for.is_empty()));
        healthy_hosts_have(s, 5_000)
    });
    let catch_up_time =
        simulation.run_until(secs(200), secs(1), |s| s.missing_message().is_none()).unwrap();
    let slow = delivered(&simulation, 5);
    println!("healthy hosts {took:?}; the slow one has {slow} of 5,000 after {catch_up_time:?}");
    assert_within(took, secs(1));
    // The slow host gets the messages that are still retained.
    assert_within(catch_up_time, secs(100));
    assert!((2_000..5_000).contains(&slow));
}
