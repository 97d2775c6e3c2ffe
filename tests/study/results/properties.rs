//! Property tests: invariants that the metrics of every run must satisfy, checked on random
//! scenarios.

use std::time::Duration;

use gossip_protocol::{Effect, PartnerChoice, Spreading};
use gossip_sim::analysis::misses::Cause;
use gossip_sim::analysis::run_metrics::{RunMetrics, metrics};
use gossip_sim::analysis::summary::Unit;
use gossip_sim::simulator::experiment::{
    Chosen, Churn, Ending, Experiment, Incident, Seeds, Workload,
};
use gossip_sim::simulator::{Hosts, Shaper};
use gossip_sim::topology::{self, Graph, Kind};
use rand::rngs::Xoshiro256PlusPlus;
use rand::{RngExt, SeedableRng};

const SCENARIOS: u64 = 400;
const STRATEGIES: [&str; 8] = [
    "flood",
    "push:fanout=2",
    "mongering",
    "mongering:mode=pull",
    "push-pull",
    "tree",
    "mesh",
    "mesh:large=push",
];
/// Pairs of a total and its disjoint parts. The sum of the parts must not exceed the total.
const PARTS: [(&str, &[&str]); 6] = [
    ("copies", &["with_text"]),
    ("with_text", &["repairs"]),
    ("load", &["payload_load"]),
    ("copies_per_node", &["payloads_per_node"]),
    (
        "datagrams_per_message",
        &[
            "payload_datagrams_per_message",
            "signal_datagrams_per_message",
            "repair_datagrams_per_message",
        ],
    ),
    (
        "bytes_per_message",
        &["payload_bytes_per_message", "signal_bytes_per_message", "repair_bytes_per_message"],
    ),
];

fn pick<T: Clone>(rng: &mut Xoshiro256PlusPlus, choices: &[T]) -> T {
    choices[rng.random_range(0..choices.len())].clone()
}

/// Draws a fault at a random time. Two times out of three, an incident that ends it follows.
fn draw_fault(rng: &mut Xoshiro256PlusPlus) -> Vec<(Duration, Incident)> {
    let (some, all) = (Chosen::Share(pick(rng, &[0.2, 0.5, 1.0])), Chosen::Share(1.0));
    let faults = [
        (Incident::Kill(some.clone()), Incident::Start(all.clone())),
        (Incident::Kill(some.clone()), Incident::Start(some.clone())),
        (Incident::Pause(some.clone()), Incident::Resume(all)),
        (Incident::Partition(some), Incident::Heal),
        (Incident::Remove(Chosen::Share(0.2)), Incident::Heal),
    ];
    let (fault, end) = pick(rng, &faults);
    let mut time = || Duration::from_millis(pick(rng, &[0, 2, 100, 900, 3_000, 6_000]));
    let (at, duration) = (time(), time());
    [(at, fault), (at + duration, end)].into_iter().take(pick(rng, &[1, 2, 2])).collect()
}

/// Generates the scenario for `seed`.
fn draw(seed: u64) -> (Graph, Experiment, Workload) {
    let rng = &mut Xoshiro256PlusPlus::seed_from_u64(seed);
    let kind = pick(rng, &[Kind::Line, Kind::Star, Kind::Random { degree: Some(4) }]);
    let (graph, _) = topology::build(kind, rng.random_range(5..=12), seed).unwrap();
    let partners = [PartnerChoice::Neighbours, PartnerChoice::Everybody];
    let experiment = Experiment {
        seeds: Seeds::drawn_from(seed),
        messages: rng.random_range(1..=5),
        interval: Duration::from_millis(pick(rng, &[1, 700, 3_000])),
        latency: Duration::from_millis(pick(rng, &[1, 40])),
        spreading: Spreading {
            strategy: pick(rng, &STRATEGIES).parse().unwrap(),
            repair: rng.random_bool(0.3),
            partners: partners[usize::from(rng.random_bool(0.2))],
            ..Spreading::default()
        },
        effect: Effect { loss: pick(rng, &[0.0, 0.0, 0.2]), ..Effect::default() },
        incidents: (0..rng.random_range(0..3)).flat_map(|_| draw_fault(rng)).collect(),
        ..Experiment::default()
    };
    let (mut workload, mut hosts) = (Workload::default(), Hosts::default());
    hosts.host.uplink = Some(Shaper::access_link(1_000_000));
    workload.hosts = rng.random_bool(0.3).then_some(hosts);
    workload.payload_bytes = pick(rng, &[None, Some(1_000), Some(20_000)]);
    workload.churn = rng.random_bool(0.3).then_some(Churn::new(0.1, Duration::from_secs(2)));
    (graph, experiment, workload)
}

#[test]
fn metrics_are_consistent() {
    let mut finished = 0;
    for seed in 0..SCENARIOS {
        let (graph, experiment, workload) = draw(seed);
        let what = format!("seed {seed}: {experiment:?} {workload:?}");
        let mut running = experiment.begin_with(&graph, &workload);
        let ending = loop {
            if let Some(ending) = running.go_on().unwrap() {
                break ending;
            }
        };
        let (outcome, accounting) = (running.outcome(ending), running.accounting());
        let (reached, nodes) = (outcome.spread.reached(), outcome.spread.nodes);

        let missed: u64 = Cause::ALL.iter().map(|it| accounting.misses.unwrap().count(*it)).sum();
        assert_eq!(reached + missed, nodes, "{what}");
        assert_eq!(running.deliveries().flatten().flatten().count() as u64, reached, "{what}");
        let run = RunMetrics::of(outcome.into(), &accounting, &experiment.spreading);
        for (total, parts) in PARTS {
            let sum: f64 = parts.iter().filter_map(|part| run.value(part)).sum();
            assert!(sum <= run.value(total).unwrap_or(0.0) + 1e-6, "{total} of {what}");
        }
        for figure in metrics().filter(|figure| figure.unit == Unit::Share) {
            let is_fraction = run.value(figure.name).is_none_or(|it| (0.0..=1.0).contains(&it));
            assert!(is_fraction, "{} of {what}", figure.name);
        }

        // If the run ended because the network was quiet, running longer must not change coverage.
        if ending == Ending::Quiet {
            finished += 1;
            let mut simulation = running.into_simulation();
            simulation.run_for(Duration::from_secs(12)).unwrap();
            let later = simulation.spread();
            assert_eq!((later.reached(), later.nodes), (reached, nodes), "prolonging {what}");
        }
    }
    assert!(finished > SCENARIOS / 2, "only {finished} runs ended before the time limit");
}
