//! A study's results do not depend on the network's age, on a warm-up or on the stop rule.

use std::time::Duration;

use gossip_protocol::{Effect, PartnerChoice, RoundPhase};
use gossip_sim::analysis::run_metrics::{RunMetrics, Summary};
use gossip_sim::simulator::experiment::{Chosen, Experiment, Incident, Seeds, Until, Workload};
use gossip_sim::topology::{Graph, Kind};
use rand::rngs::Xoshiro256PlusPlus;
use rand::{RngExt, SeedableRng};

use super::harness::{RING, graph, millis, secs, started_with};

const RUNS: u64 = 12;

fn run(experiment: &Experiment, graph: &Graph, settle: Duration) -> RunMetrics {
    let mut workload = Workload::default();
    workload.settle = settle;
    let mut running = experiment.begin_with(graph, &workload);
    let ending = std::iter::repeat_with(|| running.go_on().unwrap()).flatten().next().unwrap();
    RunMetrics::of(running.outcome(ending).into(), &running.accounting(), &experiment.spreading)
}

/// Runs the experiment as it is, later, after a warm-up, and until covered. The 95 % intervals of
/// each variant must overlap with those of the first.
fn assert_invariant(base: &Experiment, graph: &Graph, shift: Duration) {
    let runs = |experiment: &Experiment, settle| -> Vec<RunMetrics> {
        let seeded = |seed| Experiment { seeds: Seeds::drawn_from(seed), ..experiment.clone() };
        (0..RUNS).map(|seed| run(&seeded(seed), graph, settle)).collect()
    };
    let first = runs(base, Duration::ZERO);
    let warm_up = if base.spreading.strategy.learns() { 0 } else { 3 };
    let delivery = ["coverage", "time_to_50_us", "last_delivery_us"];
    let all = [&delivery[..], &["first_detection_us", "last_detection_us"]].concat();
    for (variant, metrics, other) in [
        ("shifted", &all[..], runs(base, shift)),
        ("warm", &all, runs(&Experiment { warm_up, ..base.clone() }, Duration::ZERO)),
        (
            "covered",
            &delivery,
            runs(&Experiment { until: Until::Covered, ..base.clone() }, secs(0)),
        ),
    ] {
        for metric in metrics {
            let intervals = [&first, &other].map(|it| Summary::of(it, metric)?.interval);
            let agree = match intervals {
                [Some(a), Some(b)] => a.low.max(b.low) <= a.high.min(b.high) * (1.0 + 1e-9),
                [a, b] => a == b,
            };
            assert!(agree, "{variant}, {metric}: {intervals:?} in {base:?}");
        }
    }
}

#[test]
#[ignore = "slow"]
fn random_studies_ignore_age_warm_up_and_stop_rule() {
    let strategies = ["flood", "push", "mongering", "push-pull", "tree", "mesh"];
    for (seed, strategy) in (0..24).zip(strategies.into_iter().cycle()) {
        let mut rng = Xoshiro256PlusPlus::seed_from_u64(seed);
        let mut experiment = Experiment {
            from: Some(1),
            latency: millis([1, 30, 300][rng.random_range(0..3)]),
            effect: Effect { loss: [0.0, 0.1][rng.random_range(0..2)], ..Effect::default() },
            ..Experiment::default()
        };
        experiment.spreading.strategy = strategy.parse().unwrap();
        experiment.spreading.repair = rng.random();
        if strategy.contains("push") && rng.random() {
            experiment.spreading.partners = PartnerChoice::Everybody;
        }
        if rng.random() {
            experiment.incidents.push((Duration::ZERO, Incident::Kill(Chosen::Share(0.2))));
        }
        let graph = graph(Kind::Random { degree: Some(8) }, rng.random_range(20..40), seed);
        // Processes need handshakes from the age of 10 s.
        assert_invariant(&experiment, &graph, millis(rng.random_range(10_000..13_000)));
    }
}

/// The only size at which the method changes: above 100 nodes, `full` has partners from all nodes
/// and monitors only a few.
#[test]
#[ignore = "slow"]
fn full_graph_is_invariant_on_both_sides_of_100_nodes() {
    let effect = Effect { loss: 0.2, ..Effect::default() };
    let mut experiment = Experiment { effect, messages: 5, ..Experiment::default() };
    (experiment.spreading.strategy, experiment.spreading.repair) = ("push".parse().unwrap(), false);
    assert_invariant(&experiment, &graph(Kind::Full, 100, 1), secs(11));
    experiment.spreading.partners = PartnerChoice::Everybody;
    assert_invariant(&experiment, &graph(RING, 101, 1), secs(70));
}

#[test]
fn aligned_rounds_count_from_the_message() {
    let mut experiment = Experiment::default();
    experiment.spreading.strategy = "push-pull".parse().unwrap();
    experiment.spreading.rounds = RoundPhase::Aligned;
    for settle in [0, 130, 1_000].map(millis) {
        let metrics = run(&experiment, &graph(Kind::Line, 2, 1), settle);
        assert_eq!(metrics.value("rounds"), Some(1.0), "{settle:?}");
    }
}

/// Nothing is left to settle: no node is accused, and the idle rate is steady from the start.
#[test]
#[ignore = "slow"]
fn idle_traffic_is_steady_from_the_start() {
    for delay in [1, 4_000].map(millis) {
        let experiment = Experiment { messages: 0, latency: delay, ..Experiment::default() };
        let mut simulation = experiment.begin(&graph(RING, 300, 1)).into_simulation();
        simulation.run_for(secs(1)).unwrap();
        let first_second = simulation.traffic().datagrams as f64;
        simulation.run_for(secs(29)).unwrap();
        let ratio = first_second * 30.0 / simulation.traffic().datagrams as f64;
        assert!((0.75..1.1).contains(&ratio), "{delay:?}: {ratio}");
        let counters = simulation.counters();
        assert_eq!((counters.peers_suspected, counters.links_made), (0, 0), "{delay:?}");
    }
}

#[test]
fn random_partners_reach_a_restarted_node() {
    let node = || Chosen::Nodes(vec![(5, 5)]);
    let incidents = vec![(secs(1), Incident::Kill(node())), (secs(19), Incident::Start(node()))];
    let (from, interval) = (Some(1), secs(20));
    let mut experiment =
        Experiment { from, messages: 2, interval, incidents, ..Default::default() };
    (experiment.spreading.partners, experiment.spreading.repair) =
        (PartnerChoice::Everybody, false);
    let metrics = run(&experiment, &graph(RING, 10, 1), Duration::ZERO);
    let values = ["coverage", "last_delivery_us"].map(|name| metrics.value(name));
    assert_eq!(values, [Some(1.0), Some(1_000.0)]);
}

/// Outside a study, a late first contact needs a handshake, which a dead node never completes.
#[test]
fn copies_that_wait_for_a_session_count_only_if_sent() {
    let mut simulation = started_with(RING, 12, 1, |options| {
        (options.spreading.partners, options.spreading.repair) = (PartnerChoice::Everybody, false);
    });
    simulation.crash(7);
    simulation.run_for(secs(30)).unwrap();
    simulation.send(1, "banana", 1).unwrap();
    simulation.run_for(secs(5)).unwrap();
    let counters = simulation.counters();
    assert_eq!((counters.rumors_sent, counters.rumor_datagrams_sent), (11 * 10, 11 * 10));
}
