//! Property tests: invariants that the metrics of every run must satisfy, checked on random
//! scenarios.

use std::time::Duration;

use gossip_protocol::{Effect, PartnerChoice, Spreading};
use gossip_sim::analysis::misses::Cause;
use gossip_sim::analysis::run_metrics::{RunMetrics, Unit, metrics};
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
    // `with_text` counts the copies that carry a payload.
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

/// Generates a fault at a random time. Two times out of three, an incident that ends it follows.
fn random_fault(rng: &mut Xoshiro256PlusPlus) -> Vec<(Duration, Incident)> {
    // `Chosen::Share` selects a fraction of the nodes.
    let (some, all) = (Chosen::Share(pick(rng, &[0.2, 0.5, 1.0])), Chosen::Share(1.0));
    let faults = [
        (Incident::Kill(some.clone()), Incident::Start(all.clone())),
        (Incident::Kill(some.clone()), Incident::Start(some.clone())),
        (Incident::Pause(some.clone()), Incident::Resume(all)),
        (Incident::Partition(some), Incident::Heal),
        (Incident::Remove(Chosen::Share(0.2)), Incident::Heal),
    ];
    let (fault, end) = pick(rng, &faults);
    let mut random_time = || Duration::from_millis(pick(rng, &[0, 2, 100, 900, 3_000, 6_000]));
    let (start, duration) = (random_time(), random_time());
    let incident_count = pick(rng, &[1, 2, 2]);
    [(start, fault), (start + duration, end)].into_iter().take(incident_count).collect()
}

/// Generates the scenario for `seed`.
fn random_scenario(seed: u64) -> (Graph, Experiment, Workload) {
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
        incidents: (0..rng.random_range(0..3)).flat_map(|_| random_fault(rng)).collect(),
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
#[ignore = "slow"]
fn metrics_are_consistent() {
    let mut quiet_runs = 0;
    for seed in 0..SCENARIOS {
        let (graph, experiment, workload) = random_scenario(seed);
        let scenario = format!("seed {seed}: {experiment:?} {workload:?}");
        let mut running = experiment.begin_with(&graph, &workload);
        let ending = loop {
            if let Some(ending) = running.go_on().unwrap() {
                break ending;
            }
        };
        let (outcome, accounting) = (running.outcome(ending), running.accounting());
        let (reached, nodes) = (outcome.spread.reached(), outcome.spread.nodes);

        // Each pair of a node and a message is either a delivery or a miss with one cause.
        let missed: u64 = Cause::ALL.iter().map(|it| accounting.misses.unwrap().count(*it)).sum();
        assert_eq!(reached + missed, nodes, "{scenario}");
        // `deliveries` has a list of results per node. The second `flatten` keeps only the `Ok`
        // results, which are the deliveries.
        assert_eq!(running.deliveries().flatten().flatten().count() as u64, reached, "{scenario}");
        // No total is less than the sum of its parts, and every fraction is between 0 and 1.
        let run = RunMetrics::of(outcome.into(), &accounting, &experiment.spreading);
        for (total, parts) in PARTS {
            let sum: f64 = parts.iter().filter_map(|part| run.value(part)).sum();
            assert!(sum <= run.value(total).unwrap_or(0.0) + 1e-6, "{total} of {scenario}");
        }
        for metric in metrics().filter(|metric| metric.unit == Unit::Share) {
            let is_fraction = run.value(metric.name).is_none_or(|it| (0.0..=1.0).contains(&it));
            assert!(is_fraction, "{} of {scenario}", metric.name);
        }

        // If the run ended because the network was quiet, running longer must not change coverage.
        if ending == Ending::Quiet {
            quiet_runs += 1;
            let mut simulation = running.into_simulation();
            simulation.run_for(Duration::from_secs(12)).unwrap();
            let later = simulation.spread();
            assert_eq!((later.reached(), later.nodes), (reached, nodes), "prolonging {scenario}");
        }
    }
    assert!(quiet_runs > SCENARIOS / 2, "only {quiet_runs} runs ended before the time limit");
}
