//! Flooding without loss, on fast and on slow links.
//!
//! A node forwards each message to its neighbours up to `relays` times, and each transmission is a
//! copy. A flood over E links therefore costs 2E copies per relay.
//!
//! In counters, `rumors` are those copies. The others belong to loss recovery: `haves` are probes
//! about unacknowledged messages, `ranges` are listings of known ids, and `repairs` are copies sent
//! again. `go_on` advances an experiment, and returns `None` until it has ended.

use std::num::NonZeroU64;
use std::sync::Arc;

use gossip_protocol::Effect;
use gossip_sim::simulator::experiment::{Experiment, Until};
use gossip_sim::topology::Kind;

use super::harness::{
    RANDOM_3, RING, all_have, graph, millis, on_all_links, secs, send_paced, started, started_with,
};

#[test]
fn ring_copies_match_theory() {
    let mut simulation = started(RING, 32, 1);
    let banana = simulation.send(8, "banana", 3).unwrap();
    simulation.run_for(secs(2)).unwrap();
    assert_eq!(simulation.reached(banana), 32);
    let counters = simulation.counters();
    // 192 copies: 32 links, both directions, 3 relays.
    assert_eq!((counters.rumors_sent, counters.repairs_sent), (192, 0));
    let spread = simulation.spread();
    assert_eq!(spread.coverage(), 1.0);
    assert_eq!(spread.last_delivery_hop(), 16);
    assert_eq!(spread.relative_message_redundancy(192), Some(192.0 / 31.0 - 1.0));
    simulation.check_paths().unwrap();
}

/// A message costs exactly 2E datagrams, and no traffic goes into setting up links.
#[test]
#[ignore = "slow"]
fn large_network_has_no_startup_traffic() {
    let experiment = Experiment::default();
    let graph = graph(Kind::Random { degree: Some(4) }, 10_001, 1);
    let mut running = experiment.begin(&graph);
    while running.go_on().unwrap().is_none() {}
    let traffic = running.accounting().traffic;
    assert_eq!(traffic.for_messages().datagrams, 2 * graph.edge_count() as u64);
    assert!(traffic.idle.datagrams < 1_000, "{traffic:?}");
}

/// Timers follow the RTT from the first message on, so a long path causes no probes or repairs.
#[test]
#[ignore = "slow"]
fn long_paths_cost_no_more() {
    let random = |degree| Kind::Random { degree: Some(degree) };
    let others = [(RING, 8), (RING, 16), (RING, 32), (RING, 100), (Kind::Star, 50)];
    for (kind, nodes) in
        [(random(8), 50), (random(3), 100), (random(4), 200)].into_iter().chain(others)
    {
        let graph = graph(kind, nodes, 1);
        for (delay, messages) in [(10, 1), (10, 10), (100, 1), (100, 10), (500, 1), (500, 10)] {
            let effect = Effect { delay: millis(delay), ..Effect::default() };
            let interval = millis(delay * 20);
            let within = secs(600);
            let experiment =
                Experiment { effect, messages, interval, within, ..Experiment::default() };
            let mut running = experiment.begin(&graph);
            while running.go_on().unwrap().is_none() {}
            // The ideal cost: one datagram per message in each direction of every link.
            let flood = 2 * graph.edge_count() as u64 * u64::from(messages);
            let cost = running.accounting().traffic.for_messages().datagrams as f64 / flood as f64;
            println!("{kind} of {nodes}, {delay} ms, {messages} messages: {cost:.3} × 2E");
            assert!((1.0..=1.15).contains(&cost));
        }
    }
}

/// A message from the hub or from a leaf costs two datagrams on each of the 49 links.
#[test]
fn hub_gets_one_ack_per_leaf() {
    let graph = graph(Kind::Star, 50, 1);
    for from in [1, 7].map(Some) {
        let mut running = Experiment { from, ..Experiment::default() }.begin(&graph);
        while running.go_on().unwrap().is_none() {}
        assert_eq!(running.accounting().traffic.for_messages().datagrams, 2 * 49, "from {from:?}");
    }
}

#[test]
fn links_carry_one_copy_per_relay() {
    for kind in [RING, RANDOM_3, Kind::POWERLAW, Kind::Random { degree: Some(5) }] {
        let mut simulation = started(kind, 32, 7);
        let links = graph(kind, 32, 7).edge_count() as u64;
        for (node, relays) in [(1, 1), (17, 2), (32, 3)] {
            let before = simulation.counters().rumors_sent;
            simulation.send(node, "banana", relays).unwrap();
            simulation.run_for(secs(1)).unwrap();
            let copies = simulation.counters().rumors_sent - before;
            assert_eq!(copies, 2 * links * u64::from(relays), "{kind}, {relays} relays");
        }
        assert_eq!(simulation.spread().coverage(), 1.0);
        assert_eq!(simulation.counters().repairs_sent, 0, "{kind}");
    }
}

#[test]
#[ignore = "slow"]
fn ten_thousand_nodes_need_few_hops() {
    let outcome = Experiment::default().run(&graph(RANDOM_3, 10_000, 1)).unwrap();
    let spread = outcome.spread;
    assert_eq!(spread.coverage(), 1.0);
    // With degree 3, at most about 3 · 2ᵏ nodes are within k hops (Moore's bound), so 10,000 nodes
    // need at least 12. A random graph takes a few more.
    assert!((12..=20).contains(&spread.last_delivery_hop()), "{}", spread.last_delivery_hop());
}

#[test]
fn experiment_counts_copies_after_last_delivery() {
    for kind in [RING, RANDOM_3, Kind::POWERLAW] {
        let graph = graph(kind, 32, 7);
        for relays in 1..=3 {
            let outcome = Experiment { relays, ..Experiment::default() }.run(&graph).unwrap();
            let all = 2 * graph.edge_count() as u64 * u64::from(relays);
            assert_eq!(outcome.counters.rumors_sent, all, "{kind}, {relays} relays");
            assert_eq!(outcome.counters.rumors_received, all, "no copy is in flight");
            assert!(outcome.is_quiet && outcome.everywhere_after.unwrap() < outcome.elapsed);
        }
    }
}

#[test]
#[ignore = "slow"]
fn delay_causes_few_repairs() {
    let mut repairs = 0;
    for seed in 1..=5 {
        let mut simulation = started(RANDOM_3, 32, seed);
        simulation.set_faults(on_all_links(Effect { delay: millis(50), ..Effect::default() }));
        // The first messages let the RTT estimates adapt to the delay.
        send_paced(&mut simulation, 10, millis(300));
        simulation.run_for(secs(2)).unwrap();
        let before = simulation.counters();
        let ids = send_paced(&mut simulation, 100, millis(100));
        simulation.run_for(secs(2)).unwrap();
        assert!(all_have(&simulation, &ids));
        let after = simulation.counters();
        repairs += after.repairs_sent;
        let probes = after.haves_sent - before.haves_sent;
        // Under 2 % of the copies of 100 messages on 96 directed links may cause a probe.
        assert!(probes < 96 * 100 / 50, "{probes} probes for messages that were still in flight");
    }
    // A node may learn of a message in an unrelated exchange before its copy arrives. Allow repairs
    // for 0.1 % of the deliveries: 5 seeds, 32 nodes and 110 messages.
    assert!(repairs < 5 * 32 * 110 / 1_000, "{repairs} of 17,600 deliveries");
}

#[test]
#[ignore = "slow"]
fn long_ring_causes_no_repairs() {
    let mut simulation = started(RING, 1_000, 3);
    let ids = send_paced(&mut simulation, 8, millis(500));
    simulation.run_for(secs(2)).unwrap();
    assert!(all_have(&simulation, &ids));
    let counters = simulation.counters();
    assert_eq!(counters.rumors_sent, 8 * 2_000);
    assert_eq!((counters.repairs_sent, counters.ranges_sent), (0, 0));
    // Under 5 % of the copies of 8 messages on 2,000 directed links may cause a probe.
    assert!(counters.haves_sent < 8 * 2_000 / 20, "{}", counters.haves_sent);
}

/// IDONTWANT is the signal by which a node asks its neighbours not to send a payload that it
/// already has. The node must send it before relaying the payload, or it comes too late to prevent
/// a duplicate. It must save over 10 % of the payloads.
#[test]
fn idontwant_saves_payloads_on_narrow_links() {
    let payloads_and_copies = |strategy: &str, short_text_bytes_max| {
        let mut simulation = started_with(Kind::Random { degree: Some(4) }, 32, 1, |options| {
            options.spreading.strategy = strategy.parse().unwrap();
            Arc::make_mut(&mut options.limits).short_text_bytes_max = short_text_bytes_max;
        });
        let (bandwidth, jitter) = (NonZeroU64::new(20_000_000), millis(1));
        simulation.set_faults(on_all_links(Effect { bandwidth, jitter, ..Effect::default() }));
        let id = simulation.send(1, &"x".repeat(60_000), 1).unwrap();
        simulation.run_for(millis(23)).unwrap();
        assert_eq!(simulation.reached(id), 1, "a hop takes 24 ms");
        simulation.run_for(secs(2)).unwrap();
        assert_eq!(simulation.reached(id), 32);
        (simulation.counters().rumor_payloads_sent, simulation.counters().rumors_sent)
    };
    for strategy in ["flood", "mesh"] {
        // The signal is sent only for payloads above `short_text_bytes_max`.
        let (with, without) =
            (payloads_and_copies(strategy, 59_999), payloads_and_copies(strategy, 60_000));
        println!("{strategy}: {with:?} with the signal, {without:?} without");
        let ((payloads, copies), (payloads_without_signal, _)) = (with, without);
        assert!(payloads * 10 < payloads_without_signal * 9);
        assert!(strategy == "mesh" || copies == 2 * 64, "each link carries a copy each way");
    }
}

/// The stop rule must not change how the messages spread.
#[test]
#[ignore = "slow"]
fn until_covered_keeps_the_spread() {
    let graph = graph(Kind::Random { degree: Some(4) }, 200, 1);
    for strategy in ["flood", "mongering", "push-pull", "mesh"] {
        let [until_quiet, until_covered] = [Until::Quiet, Until::Covered].map(|until| {
            let mut experiment = Experiment { until, messages: 3, ..Experiment::default() };
            experiment.spreading.strategy = strategy.parse().unwrap();
            experiment.run(&graph).unwrap()
        });
        assert_eq!(until_quiet.messages, until_covered.messages, "{strategy}");
    }
}

/// Nodes also contact non-neighbours, to exchange peer addresses. With `healing` off, those
/// contacts must neither create links nor repair the message, so it takes 250 hops to get halfway
/// round the ring.
#[test]
fn fixed_ring_has_no_shortcuts() {
    let mut experiment = Experiment { latency: millis(20), ..Experiment::default() };
    experiment.spreading.healing = false;
    let outcome = experiment.run(&graph(RING, 501, 1)).unwrap();
    assert_eq!((outcome.spread.last_delivery_hop(), outcome.counters.links_made), (250, 0));
}
