//! Repair brings every node the messages that the flood did not, and costs little.

use std::time::Duration;

use gossip_protocol::{Counters, Effect};
use gossip_sim::simulator::experiment::{Experiment, Seeds, Until};
use gossip_sim::simulator::{Checks, Simulation};

use super::harness::{
    RANDOM_3, RING, all_have, arrive, everywhere, graph, is_a_ring, links, loss, millis, partition,
    secs, send_paced, started, started_with,
};

/// Sends 50 messages from different nodes of 32 while `share` of all datagrams is lost.
fn fifty_messages(kind: gossip_sim::topology::Kind, share: f64, within: Duration) {
    for seed in 1..=3 {
        let mut simulation = started(kind, 32, seed);
        simulation.set_faults(loss(share));
        let ids = send_paced(&mut simulation, 50, millis(20));
        let took = arrive(&mut simulation, &ids, within);
        println!("{kind}, {share} lost, seed {seed}: all have all after {took:?}");
    }
}

#[test]
fn messages_arrive_though_a_fifth_or_two_of_all_datagrams_are_lost() {
    fifty_messages(RANDOM_3, 0.2, secs(5));
    fifty_messages(RANDOM_3, 0.4, secs(5));
    fifty_messages(RING, 0.2, secs(5));
    fifty_messages(RING, 0.4, secs(10));
}

#[test]
fn messages_sent_during_a_partition_are_everywhere_five_seconds_after_it() {
    for (kind, seed) in [(RING, 1), (RING, 2), (RANDOM_3, 1), (RANDOM_3, 2)] {
        let mut simulation = started(kind, 32, seed);
        let before = links(&simulation);
        simulation.set_faults(partition(&[(1, 16)], &[(17, 32)]));
        let mut ids = send_paced(&mut simulation, 40, millis(500));
        simulation.set_faults(vec![]);
        ids.push(simulation.send(1, "healed", 1).unwrap());
        arrive(&mut simulation, &ids, secs(5));
        simulation.run_for(secs(30)).unwrap();
        assert_eq!(simulation.unrest(), None);
        if kind == RING {
            assert!(is_a_ring(&simulation));
            assert_eq!(links(&simulation), before, "it is the same ring");
        }
    }
}

#[test]
fn repair_is_idle_under_a_steady_load_without_loss() {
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
        // Heartbeats may ride along with rumors, so this can only be too little.
        let repair = busy.1.saturating_sub(idle.1 * u64::from(seconds) / 5);
        println!("{rate}/s: {busy:?} rumor and control datagrams, idle {idle:?}");
        assert!(repair * 20 < busy.0, "{rate}/s: repair adds {repair} to {} datagrams", busy.0);
        assert_eq!(simulation.counters().repairs_sent, 0, "{rate}/s");
    }
}

/// Datagrams with rumors, and those without.
fn sent_between(before: &Counters, after: &Counters) -> (u64, u64) {
    (
        after.rumor_datagrams_sent - before.rumor_datagrams_sent,
        after.control_datagrams_sent - before.control_datagrams_sent,
    )
}

#[test]
fn an_idle_network_is_quiet_however_much_it_holds() {
    let mut simulation = started_with(RANDOM_3, 64, 9, |options| {
        options.checks = Checks::Deliveries;
    });
    let ids = send_paced(&mut simulation, 3_000, Duration::from_micros(500));
    arrive(&mut simulation, &ids, secs(5));
    simulation.run_for(secs(5)).unwrap();
    let before = simulation.traffic();
    simulation.run_for(secs(20)).unwrap();
    let after = simulation.traffic();
    let datagrams = (after.datagrams - before.datagrams) as f64;
    let bytes = (after.bytes - before.bytes) as f64 / datagrams;
    let each = datagrams / (96.0 * 20.0);
    println!("idle: {each:.2} datagrams per link and second of {bytes:.0} bytes");
    assert!(each <= 2.0, "{each:.2} datagrams per link and second");
    assert!(bytes < 100.0, "{bytes:.0} bytes each");
}

#[test]
fn a_newcomer_fetches_each_message_from_one_neighbour_and_floods_none() {
    let messages = 10_000;
    let mut simulation = Simulation::waiting(newcomers_options());
    for node in 1..=7 {
        simulation.start(node);
    }
    simulation.run_for(secs(3)).unwrap();
    let ids = send_many(&mut simulation, messages);
    simulation.run_for(secs(3)).unwrap();
    let before = simulation.counters();
    simulation.start(8);
    arrive(&mut simulation, &ids, secs(30));
    simulation.run_for(secs(3)).unwrap();
    let after = simulation.counters();
    let repairs = after.repairs_sent - before.repairs_sent;
    assert!((messages..messages + messages / 50).contains(&repairs), "{repairs} sent");
    let flooded = after.rumors_sent - before.rumors_sent;
    assert!(flooded < messages / 50, "{flooded} passed on");
}

fn newcomers_options() -> gossip_sim::simulator::Options {
    let graph = graph(RANDOM_3, 8, 1);
    let mut options = gossip_sim::simulator::Options::new(&graph, 1);
    options.checks = Checks::Deliveries;
    options
}

/// From nodes 1 to 7 in turn, a hundred at a time.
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
fn catching_up_costs_by_the_messages_missed_and_not_by_those_held() {
    let cost = |held: u64| {
        let mut simulation = Simulation::new(newcomers_options());
        simulation.run_for(secs(3)).unwrap();
        let ids = send_many(&mut simulation, held);
        arrive(&mut simulation, &ids, secs(5));
        simulation.run_for(secs(5)).unwrap();
        let idle = simulation.traffic().bytes;
        simulation.run_for(secs(5)).unwrap();
        let idle = simulation.traffic().bytes - idle;
        simulation.set_faults(partition(&[(1, 7)], &[(8, 8)]));
        let missed = send_many(&mut simulation, 20);
        simulation.run_for(millis(500)).unwrap();
        let before = simulation.traffic().bytes;
        simulation.set_faults(vec![]);
        arrive(&mut simulation, &missed, secs(5));
        simulation.run_for(secs(5)).unwrap();
        (simulation.traffic().bytes - before).saturating_sub(idle)
    };
    let (small, large) = (cost(100), cost(5_000));
    println!("to fetch 20 of 120: {small} bytes; of 5,020: {large} bytes");
    assert!(large < small * 2 + 2_000, "{small} bytes, then {large}");
}

#[test]
fn messages_evicted_everywhere_cause_no_traffic() {
    let mut simulation = started_with(RANDOM_3, 16, 2, |options| {
        std::sync::Arc::make_mut(&mut options.limits).messages_max = 100;
    });
    send_paced(&mut simulation, 500, millis(5));
    // A newcomer knows nothing of the messages that are gone.
    simulation.crash(3);
    simulation.start(3);
    simulation.run_for(secs(20)).unwrap();
    let before = simulation.traffic().datagrams;
    simulation.run_for(secs(20)).unwrap();
    let each = (simulation.traffic().datagrams - before) as f64 / (24.0 * 20.0);
    assert!(each <= 2.0, "{each:.2} datagrams per link and second");
}

#[test]
fn nodes_that_tell_of_no_message_get_each_once_and_are_seen_to_lack_it_until_then() {
    let mut simulation = started_with(RING, 8, 1, |options| options.silent = (2..=8).collect());
    simulation.set_faults(loss(1.0));
    simulation.send(1, "banana", 1).unwrap();
    simulation.run_for(millis(100)).unwrap();
    assert_eq!(simulation.lacking().as_deref(), Some("node 2 lacks 1.1, which node 1 holds"));
    simulation.set_faults(vec![]);
    let took = simulation.run_until(secs(5), millis(10), |s| s.lacking().is_none()).unwrap();
    assert!(took.is_some(), "{:?}", simulation.lacking());
    simulation.check_paths().unwrap();
    assert_eq!(simulation.counters().delivered, 8);
}

/// A node that lacked 64 of them took itself for a newcomer, and passed none on: it took 20 s until all had all.
#[test]
fn messages_that_come_late_to_a_node_are_passed_on_at_once() {
    for seed in 1..=2 {
        let mut simulation = started(RING, 40, seed);
        simulation.set_faults(loss(0.4));
        let ids = send_paced(&mut simulation, 1_200, millis(1));
        let took = arrive(&mut simulation, &ids, secs(8));
        println!("seed {seed}: all have all after {took:?}");
    }
}

/// Datagrams that were overtaken were taken for lost, and answers to repeated questions for quick: each copy was sent three times.
#[test]
fn far_links_that_reorder_and_lose_nothing_have_no_copy_sent_again() {
    for (kind, delay, strategy) in
        [(RING, 50, "flood"), (RING, 150, "flood"), (RANDOM_3, 150, "tree")]
    {
        let mut simulation = started_with(kind, 32, 1, |options| {
            options.checks = Checks::Deliveries;
            options.spreading.strategy = strategy.parse().unwrap();
        });
        let (delay, jitter) = (millis(delay), millis(20));
        simulation.set_faults(everywhere(Effect { delay, jitter, ..Effect::default() }));
        let ids = send_paced(&mut simulation, 300, millis(10));
        arrive(&mut simulation, &ids, secs(10));
        assert_eq!(simulation.counters().repairs_sent, 0, "{kind}, {delay:?}, {strategy}");
    }
}

/// A repeated request overtook the first answer, by which the sender would have known how far the link is.
#[test]
fn nor_is_the_first_copy_over_such_links_sent_again() {
    for seed in 1..=40 {
        let mut simulation =
            started_with(RING, 32, seed, |options| options.checks = Checks::Deliveries);
        // Links that were near have copies asked about at once.
        send_paced(&mut simulation, 4, millis(10));
        let (delay, jitter) = (millis(50), millis(20));
        simulation.set_faults(everywhere(Effect { delay, jitter, ..Effect::default() }));
        let ids = send_paced(&mut simulation, 10, millis(20));
        arrive(&mut simulation, &ids, secs(10));
        assert_eq!(simulation.counters().repairs_sent, 0, "seed {seed}");
    }
}

#[test]
fn a_thousand_nodes_repair_their_losses_in_some_round_trips() {
    // A hop takes a millisecond, and a message 13 without loss.
    for (loss, mean_max) in [(0.2, 45), (0.4, 150)] {
        let effect = Effect { loss, ..Effect::default() };
        let experiment = Experiment { messages: 10, effect, ..Experiment::default() };
        let outcome = experiment.run(&graph(RANDOM_3, 1_000, 1)).unwrap();
        let all: Duration = outcome.messages.iter().map(|course| course.time_to[3].unwrap()).sum();
        assert!(all / 10 <= millis(mean_max), "{loss} lost: {:?}", all / 10);
    }
}

/// A node that had timed no answer yet waited 100 ms for the one neighbour that it had asked.
#[test]
fn the_first_message_of_a_network_is_repaired_as_fast() {
    let effect = Effect { loss: 0.4, ..Effect::default() };
    let time_to_all = |seed| {
        let (seeds, until) = (Seeds::drawn_from(seed), Until::Covered);
        let experiment = Experiment { seeds, effect, until, ..Experiment::default() };
        experiment.run(&graph(RANDOM_3, 1_000, seed)).unwrap().everywhere_after.unwrap()
    };
    let mean = (1..=10).map(time_to_all).sum::<Duration>() / 10;
    assert!(mean <= millis(120), "{mean:?}");
}

/// A pause of 1.8 s had losses noticed after half a second, for the next dozens of messages.
#[test]
fn a_pause_of_a_neighbour_leaves_the_timeouts_short() {
    let mut simulation = started(RING, 8, 1);
    send_paced(&mut simulation, 16, millis(100));
    simulation.pause(3);
    send_paced(&mut simulation, 1, millis(500));
    simulation.resume(3);
    simulation.run_for(millis(100)).unwrap();
    let peers = (1..=8).flat_map(|node| simulation.node(node).unwrap().peers());
    let longest = peers.map(|peer| peer.ack_timeout_us).max().unwrap();
    assert!(longest < 200_000, "{longest} µs");
    assert!(simulation.counters().haves_in_vain > 0);
}
