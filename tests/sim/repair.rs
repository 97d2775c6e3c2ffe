//! Repair delivers the messages that the flood missed, at little cost.
//!
//! In repair, neighbours compare the message ids that they know and fetch the missing messages. A
//! rumor is a copy sent by the flood; control datagrams are those without one.
//!
//! A *probe* asks a neighbour about a message that the neighbour has not acknowledged.

use std::time::Duration;

use gossip_protocol::{Counters, Effect};
use gossip_sim::simulator::experiment::Experiment;
use gossip_sim::simulator::{Checks, Options, Simulation};

use super::harness::{
    RANDOM_3, RING, SimulationExt, all_have, await_delivery, graph, is_a_ring, links, loss, millis,
    on_all_links, partition, secs, send_paced, started, started_with,
};

/// Sends 50 messages from different nodes in a network of 32, and asserts that all arrive despite
/// loss.
fn assert_delivers_despite_loss(
    kind: gossip_sim::topology::Kind,
    loss_rate: f64,
    within: Duration,
) {
    for seed in 1..=3 {
        let mut simulation = started(kind, 32, seed);
        simulation.set_faults(loss(loss_rate));
        let ids = send_paced(&mut simulation, 50, millis(20));
        let took = await_delivery(&mut simulation, &ids, within);
        println!("{kind}, loss {loss_rate}, seed {seed}: delivered after {took:?}");
    }
}

#[test]
#[ignore = "slow"]
fn delivers_despite_heavy_loss() {
    assert_delivers_despite_loss(RANDOM_3, 0.2, secs(5));
    assert_delivers_despite_loss(RANDOM_3, 0.4, secs(5));
    assert_delivers_despite_loss(RING, 0.2, secs(5));
    assert_delivers_despite_loss(RING, 0.4, secs(10));
}

/// Repair starts later for round-based strategies, hence the longer deadline.
#[test]
#[ignore = "slow"]
fn strategies_deliver_despite_loss() {
    for strategy in ["push", "mongering", "push-pull", "tree", "mesh"] {
        let mut simulation = started_with(RANDOM_3, 32, 1, |options| {
            options.spreading.strategy = strategy.parse().unwrap();
        });
        simulation.set_faults(loss(0.2));
        let ids = send_paced(&mut simulation, 50, millis(1));
        await_delivery(&mut simulation, &ids, secs(15));
    }
}

#[test]
fn delivers_soon_after_partition() {
    for (kind, seed) in [(RING, 1), (RING, 2), (RANDOM_3, 1), (RANDOM_3, 2)] {
        let mut simulation = started(kind, 32, seed);
        let before = links(&simulation);
        simulation.set_faults(partition(&[(1, 16)], &[(17, 32)]));
        let mut ids = send_paced(&mut simulation, 40, millis(500));
        simulation.set_faults(vec![]);
        ids.push(simulation.send(1, "healed", 1).unwrap());
        await_delivery(&mut simulation, &ids, secs(5));
        simulation.run_for(secs(30)).unwrap();
        assert_eq!(simulation.convergence_problem(), None);
        if kind == RING {
            assert!(is_a_ring(&simulation));
            assert_eq!(links(&simulation), before, "it is the same ring");
        }
    }
}

/// Compares five idle seconds with a period in which `rate` messages are sent per second.
#[test]
#[ignore = "slow"]
fn repair_is_idle_without_loss() {
    for rate in [10, 100, 1_000] {
        let mut simulation = started(RANDOM_3, 32, 5);
        let began = simulation.counters();
        simulation.run_for(secs(5)).unwrap();
        let idle = sent_between(&began, &simulation.counters());
        let before = simulation.counters();
        let seconds = if rate == 1_000 { 2 } else { 5 };
        let ids = send_paced(&mut simulation, rate * seconds, secs(1) / rate);
        let after = simulation.counters();
        simulation.run_for(secs(2)).unwrap();
        assert!(all_have(&simulation, &ids));
        let busy = sent_between(&before, &after);
        // The control datagrams beyond the idle rate. This is a lower bound, because heartbeats may
        // share datagrams with rumors.
        let repair = busy.control.saturating_sub(idle.control * u64::from(seconds) / 5);
        println!("{rate}/s: busy {busy:?}, idle {idle:?}");
        assert!(
            // Repair may add less than 5 %.
            repair * 20 < busy.rumor,
            "{rate}/s: repair adds {repair} to {} datagrams",
            busy.rumor
        );
        assert_eq!(simulation.counters().repairs_sent, 0, "{rate}/s");
    }
}

/// Numbers of datagrams with rumors, and without.
#[derive(Debug)]
struct Datagrams {
    rumor: u64,
    control: u64,
}

/// Counts the datagrams sent between two snapshots.
fn sent_between(before: &Counters, after: &Counters) -> Datagrams {
    Datagrams {
        rumor: after.rumor_datagrams_sent - before.rumor_datagrams_sent,
        control: after.control_datagrams_sent - before.control_datagrams_sent,
    }
}

#[test]
#[ignore = "slow"]
fn full_store_adds_no_idle_traffic() {
    let mut simulation = started_with(RANDOM_3, 64, 9, |options| {
        options.checks = Checks::Deliveries;
    });
    let ids = send_paced(&mut simulation, 3_000, Duration::from_micros(500));
    await_delivery(&mut simulation, &ids, secs(5));
    simulation.run_for(secs(5)).unwrap();
    let before = simulation.traffic();
    simulation.run_for(secs(20)).unwrap();
    let after = simulation.traffic();
    let datagrams = (after.datagrams - before.datagrams) as f64;
    let bytes = (after.bytes - before.bytes) as f64 / datagrams;
    // 96 links, 20 seconds.
    let per_link = datagrams / (96.0 * 20.0);
    println!("idle: {per_link:.2} datagrams per link and second of {bytes:.0} bytes");
    assert!(per_link <= 2.0, "{per_link:.2} datagrams per link and second");
    assert!(bytes < 100.0, "{bytes:.0} bytes each");
}

/// Node 8 starts after 10,000 messages were sent. It must fetch at most 2 % of them twice, and
/// relay less than 2 % to neighbours that have them already.
#[test]
#[ignore = "slow"]
fn newcomer_fetches_each_message_once() {
    let messages = 10_000;
    let mut simulation = Simulation::waiting(newcomer_options());
    for node in 1..=7 {
        simulation.start(node);
    }
    simulation.run_for(secs(3)).unwrap();
    let ids = send_many(&mut simulation, messages);
    simulation.run_for(secs(3)).unwrap();
    let before = simulation.counters();
    simulation.start(8);
    await_delivery(&mut simulation, &ids, secs(30));
    simulation.run_for(secs(3)).unwrap();
    let after = simulation.counters();
    let repairs = after.repairs_sent - before.repairs_sent;
    assert!((messages..messages + messages / 50).contains(&repairs), "{repairs} sent");
    let flooded = after.rumors_sent - before.rumors_sent;
    assert!(flooded < messages / 50, "{flooded} relayed");
}

/// The options of a network of eight nodes, in which node 8 is the one that must catch up.
fn newcomer_options() -> gossip_sim::simulator::Options {
    let graph = graph(RANDOM_3, 8, 1);
    let mut options = gossip_sim::simulator::Options::new(&graph, 1);
    options.checks = Checks::Deliveries;
    options
}

/// Sends from nodes 1 to 7 in turn, in bursts of 100.
fn send_many(simulation: &mut Simulation, messages: u64) -> Vec<gossip_protocol::MessageId> {
    let mut ids = Vec::new();
    for number in 0..messages {
        let node = u32::try_from(number % 7).unwrap() + 1;
        ids.push(simulation.send(node, "one of many", 1).unwrap());
        if number % 100 == 99 {
            simulation.run_for(millis(10)).unwrap();
        }
    }
    ids
}

#[test]
#[ignore = "slow"]
fn catch_up_cost_is_independent_of_store_size() {
    // The bytes beyond idle traffic that it takes to deliver 20 messages that node 8 has missed.
    let cost = |store_size: u64| {
        let mut simulation = Simulation::new(newcomer_options());
        simulation.run_for(secs(3)).unwrap();
        let ids = send_many(&mut simulation, store_size);
        await_delivery(&mut simulation, &ids, secs(5));
        simulation.run_for(secs(5)).unwrap();
        let before_idle = simulation.traffic().bytes;
        simulation.run_for(secs(5)).unwrap();
        let idle = simulation.traffic().bytes - before_idle;
        simulation.set_faults(partition(&[(1, 7)], &[(8, 8)]));
        let missed = send_many(&mut simulation, 20);
        simulation.run_for(millis(500)).unwrap();
        let before = simulation.traffic().bytes;
        simulation.set_faults(vec![]);
        await_delivery(&mut simulation, &missed, secs(5));
        simulation.run_for(secs(5)).unwrap();
        (simulation.traffic().bytes - before).saturating_sub(idle)
    };
    let (small, large) = (cost(100), cost(5_000));
    println!("to fetch 20 of 120: {small} bytes; of 5,020: {large} bytes");
    assert!(large < small * 2 + 2_000, "{small} bytes, then {large}");
}

/// Nodes retain only 100 of 500 messages. A restarted node can never get the others, and the
/// network must still return to its idle rate.
#[test]
#[ignore = "slow"]
fn evicted_messages_cause_no_traffic() {
    let mut simulation = started_with(RANDOM_3, 16, 2, |options| {
        std::sync::Arc::make_mut(&mut options.limits).messages_max = 100;
    });
    send_paced(&mut simulation, 500, millis(5));
    // The restarted node has no record of the evicted messages.
    simulation.crash(3);
    simulation.start(3);
    simulation.run_for(secs(20)).unwrap();
    let before = simulation.traffic().datagrams;
    simulation.run_for(secs(20)).unwrap();
    // 24 links, 20 seconds.
    let per_link = (simulation.traffic().datagrams - before) as f64 / (24.0 * 20.0);
    assert!(per_link <= 2.0, "{per_link:.2} datagrams per link and second");
}

/// `options.silent` lists the nodes that have no subscriber, and so emit no delivery events.
#[test]
fn simulator_checks_nodes_without_subscribers() {
    let mut simulation = started_with(RING, 8, 1, |options| options.silent = (2..=8).collect());
    simulation.set_faults(loss(1.0));
    simulation.send(1, "banana", 1).unwrap();
    simulation.run_for(millis(100)).unwrap();
    let problem = simulation.missing_message().unwrap();
    assert!(["node 2", "1.1", "node 1"].iter().all(|part| problem.contains(part)), "{problem}");
    simulation.set_faults(vec![]);
    let took =
        simulation.run_until(secs(5), millis(10), |s| s.missing_message().is_none()).unwrap();
    assert!(took.is_some(), "{:?}", simulation.missing_message());
    simulation.check_paths().unwrap();
    assert_eq!(simulation.counters().delivered, 8);
}

/// A newcomer does not relay the messages that it fetches to catch up. A node that lacks 64 or more
/// messages because of loss must still relay them, or full delivery takes 20 s.
#[test]
#[ignore = "slow"]
fn late_messages_are_relayed_immediately() {
    for seed in 1..=2 {
        let mut simulation = started(RING, 40, seed);
        simulation.set_faults(loss(0.4));
        let ids = send_paced(&mut simulation, 1_200, millis(1));
        let took = await_delivery(&mut simulation, &ids, secs(8));
        println!("seed {seed}: delivered after {took:?}");
    }
}

/// Jitter reorders datagrams, but loses none. Each copy would be sent three times if nodes took
/// reordering for loss, and took too short RTT samples from the replies to repeated probes.
#[test]
#[ignore = "slow"]
fn reordering_causes_no_retransmissions() {
    for (kind, delay, strategy) in
        [(RING, 50, "flood"), (RING, 150, "flood"), (RANDOM_3, 150, "tree")]
    {
        let mut simulation = started_with(kind, 32, 1, |options| {
            options.checks = Checks::Deliveries;
            options.spreading.strategy = strategy.parse().unwrap();
        });
        let (delay, jitter) = (millis(delay), millis(20));
        simulation.set_faults(on_all_links(Effect { delay, jitter, ..Effect::default() }));
        let ids = send_paced(&mut simulation, 300, millis(10));
        await_delivery(&mut simulation, &ids, secs(10));
        assert_eq!(simulation.counters().repairs_sent, 0, "{kind}, {delay:?}, {strategy}");
    }
}

/// Links suddenly become slow, but lose nothing. A repeated request can then overtake the first
/// reply, from which the sender would learn the new RTT. That must not cause a retransmission.
#[test]
#[ignore = "slow"]
fn sudden_delay_causes_no_retransmissions() {
    for seed in 1..=40 {
        let mut simulation =
            started_with(RING, 32, seed, |options| options.checks = Checks::Deliveries);
        // After these messages the RTT estimates are short, so later copies are probed at once.
        send_paced(&mut simulation, 4, millis(10));
        let (delay, jitter) = (millis(50), millis(20));
        simulation.set_faults(on_all_links(Effect { delay, jitter, ..Effect::default() }));
        let ids = send_paced(&mut simulation, 10, millis(20));
        await_delivery(&mut simulation, &ids, secs(10));
        assert_eq!(simulation.counters().repairs_sent, 0, "seed {seed}");
    }
}

#[test]
#[ignore = "slow"]
fn large_network_repairs_within_few_rtts() {
    // A hop takes 1 ms. Without loss, a message spreads in 13 ms.
    for (loss, mean_max_ms) in [(0.2, 45), (0.4, 150)] {
        let effect = Effect { loss, ..Effect::default() };
        let experiment = Experiment { messages: 10, effect, ..Experiment::default() };
        let outcome = experiment.run(&graph(RANDOM_3, 1_000, 1)).unwrap();
        // `time_to[3]` is the time to reach all nodes.
        let total: Duration =
            outcome.messages.iter().map(|message| message.time_to[3].unwrap()).sum();
        assert!(total / 10 <= millis(mean_max_ms), "{loss} lost: {:?}", total / 10);
    }
}

/// Before the first message, a node may have no RTT sample. It must not then wait 100 ms for the
/// only neighbour that it has asked.
#[test]
#[ignore = "slow"]
fn first_message_is_repaired_quickly() {
    let effect = Effect { loss: 0.4, ..Effect::default() };
    let time_to_all = |seed| {
        // An experiment would start settled, with all RTTs known.
        let mut simulation = Simulation::new(Options::new(&graph(RANDOM_3, 1_000, seed), seed));
        simulation.set_faults(on_all_links(effect));
        let id = simulation.send(1, "banana", 1).unwrap();
        simulation.run_until(secs(60), millis(1), |it| it.reached(id) == 1_000).unwrap().unwrap()
    };
    let mean = (1..=10).map(time_to_all).sum::<Duration>() / 10;
    assert!(mean <= millis(120), "{mean:?}");
}

/// Node 3's replies are late while it is paused. They must not inflate the acknowledgement
/// timeouts, as that would slow loss detection for dozens of later messages.
#[test]
fn paused_neighbour_keeps_timeouts_short() {
    let mut simulation = started(RING, 8, 1);
    send_paced(&mut simulation, 16, millis(100));
    simulation.pause(3);
    send_paced(&mut simulation, 1, millis(500));
    simulation.resume(3);
    simulation.run_for(millis(100)).unwrap();
    let peers = (1..=8).flat_map(|node| simulation.node(node).unwrap().peers());
    let longest = peers.map(|peer| peer.ack_timeout_us).max().unwrap();
    assert!(longest < 200_000, "{longest} µs");
    // The pause caused spurious probes, about messages that the neighbour already had.
    assert!(simulation.counters().haves_in_vain > 0);
}
