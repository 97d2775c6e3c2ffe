//! The promises of the protocol hold in the simulator, under faults of every kind drawn from seeds.

#![allow(missing_docs, reason = "the names of tests say what they prove")]
#![expect(
    clippy::unwrap_used,
    clippy::print_stdout,
    reason = "a test may panic, and says what it measured"
)]

mod aggregates;
mod batching;
mod churn;
mod cluster;
mod delivery;
mod encryption;
mod flood;
mod harness;
mod hazards;
mod liveness;
mod overlay;
mod paths;
mod plan;
mod repair;
mod replays;
mod send_window;
mod soak;
mod strategies;
mod surveys;
mod traced;
#[path = "../../examples/hush.rs"]
#[expect(dead_code, reason = "its main function is for the program")]
mod tutorial;
mod workloads;

use gossip_sim::hostile::plan::draw::hazards::encryption as drawn_encryption;
use hazards::Hazard;

/// The seeds that the suite runs; `scripts/soak` runs on from there.
const SEEDS: std::ops::Range<u64> = 0..40;

/// Seeds that found bugs, all fixed since, in plans without further hazards: a leaving node that ticked without end (131),
/// too much asked of one peer (44, 165), the dead asked round and round (2556), a question for
/// each message (364), an overlay in two closed rings (1288, 1705, 1995), a node with an empty
/// sample (4827), a copy too many over a link made anew (2007081).
const FOUND: [u64; 10] = [44, 131, 165, 364, 1288, 1705, 1995, 2556, 4827, 2_007_081];

/// The same with all hazards but hosts, applications and encryption: a helper that failed five times in a row (1350), a small closed ring that met nobody (106340), a
/// node that forgot who had left (108959), others asked about a peer at an old address only (202931), two
/// survivors whose heartbeats came in a hurry whenever they asked the dead for a link (307094), questions of a
/// neighbour that hears nothing taken for a sign that its link works (1100051), a neighbour
/// that answered but never joined (11114).
const FOUND_WITH_HAZARDS: [u64; 13] = [
    1_350, 11_114, 106_340, 108_959, 202_931, 209_981, 213_385, 214_951, 306_506, 307_094, 308_123,
    607_166, 1_100_051,
];

/// The same with hosts: an old copy taken as proof of a link (84), requests for chunks repeated
/// without backoff (263), link requests that timed out before one RTT (281), frames that
/// expired before their handshake ended (720), outdated back-pressure answered without end (1147),
/// sources changed during every slow start (2996), RTT and capability probes repeated with every
/// heartbeat before a reply could arrive (22010), all nodes fetching from a slow origin (30774), a
/// blocked sender's timer that the simulator did not arm (40218), a window kept small by its
/// own bursts (51896).
const FOUND_WITH_HOSTS: [u64; 10] =
    [84, 263, 281, 720, 1_147, 2_996, 22_010, 30_774, 40_218, 51_896];

/// A seed from the environment, to replay a run.
fn seed_asked_for() -> Option<u64> {
    let seed = std::env::var("GOSSIP_SEED").ok()?;
    Some(seed.parse().expect("GOSSIP_SEED is a number"))
}

/// Runs the plan of a seed; a failure ends the test with the line that replays it.
fn run(seed: u64, hazards: &[Hazard]) {
    if let Err(failure) = plan::run(&plan::random(seed, hazards)) {
        panic!("{failure}");
    }
}

#[test]
fn random_faults() {
    let Some(seed) = seed_asked_for() else {
        SEEDS.for_each(|seed| run(seed, &hazards::drawn()));
        let hazards = hazards::drawn_except(&["applications", "encryption", "batching"]);
        FOUND_WITH_HOSTS.into_iter().for_each(|seed| run(seed, &hazards));
        let hazards = hazards::drawn_except(&["hosts", "applications", "encryption", "batching"]);
        FOUND_WITH_HAZARDS.into_iter().for_each(|seed| run(seed, &hazards));
        FOUND.into_iter().for_each(|seed| run(seed, &[]));
        return;
    };
    let mut plan = plan::random(seed, &hazards::drawn());
    if let Ok(file) = std::env::var("GOSSIP_TRACE") {
        plan.options.traced = true;
        let (trace, result) = plan::run_traced(&plan);
        std::fs::write(file, trace.join("\n")).expect("the trace can be written");
        match result {
            Ok(outcome) => println!("seed {seed}: {outcome:?}"),
            Err(failure) => panic!("{failure}"),
        }
        return;
    }
    match plan::run(&plan) {
        Ok(outcome) => println!("seed {seed}: {outcome:?}"),
        Err(failure) => panic!("{failure}"),
    }
}

/// The promises do not depend on how messages spread.
#[test]
fn random_faults_whatever_the_strategy() {
    for strategy in
        ["push:fanout=2", "mongering", "mongering:mode=pull", "push-pull", "tree", "mesh"]
    {
        let strategy = strategy.parse().unwrap();
        for seed in SEEDS.take(10) {
            let mut plan = plan::random(seed, &hazards::drawn());
            plan.options.spreading.strategy = strategy;
            if let Err(failure) = plan::run(&plan) {
                panic!("{failure}");
            }
        }
    }
}

#[test]
fn random_faults_with_the_strategy_of_the_tutorial() {
    gossip::hostile::check(plan::strategy_named("hush"), SEEDS.take(10)).unwrap();
}

#[test]
fn a_strategy_that_never_rests_fails_the_hostile_scenarios() {
    let error = gossip::hostile::check("mongering:mode=pull,round=5ms".parse().unwrap(), 1..2);
    assert!(error.unwrap_err().to_string().contains("seed 1: at rest with"));
}

#[test]
fn the_same_seed_gives_the_same_trace() {
    // A line holds a hash of the bytes that it is about.
    let trace = |seed| {
        let mut plan = plan::random(seed, &hazards::drawn());
        plan.options.traced = true;
        let (trace, result) = plan::run_traced(&plan);
        result.expect("the plan runs");
        assert!(trace.len() > 1_000, "seed {seed}: {} lines", trace.len());
        trace
    };
    for seed in 0..3 {
        assert!(trace(seed) == trace(seed), "seed {seed}");
    }
    assert!(trace(0) != trace(1));
}
