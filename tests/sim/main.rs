//! Protocol invariants in the simulator, under faults of every kind generated from seeds.
//!
//! A hostile scenario, or plan, is a random network and schedule of faults, drawn from one seed. A
//! hazard is an optional part of such a scenario, such as encryption or hosts with narrow links.
//!
//! These conventions hold in all modules. The last argument of `Simulation::send` is `relays`, the
//! number of copies per link. `run_until(timeout, step, condition)` returns the time taken, or
//! `None` on timeout. `feed` queues messages that a node sends as fast as its send window allows.
//! `Action::Partition` separates inclusive ranges of nodes from all others.

#![allow(missing_docs, reason = "test names describe the tests")]

mod aggregates;
mod batching;
mod caught_up;
mod churn;
mod cluster;
mod delivery;
mod encryption;
mod findings;
mod flood;
mod harness;
mod hazards;
mod history;
mod idle;
mod liveness;
mod members;
mod near_links;
mod overlay;
mod paths;
mod plan;
mod regressions;
mod repair;
mod replays;
mod retained;
mod send_window;
mod settled;
mod soak;
mod strategies;
mod surveys;
mod traced;
#[path = "../../examples/hush.rs"]
#[expect(dead_code, reason = "only the example calls its `main`")]
mod tutorial;
mod workloads;

use gossip_sim::hostile::plan::draw::hazards::encryption as random_encryption;
use hazards::Hazard;

/// The seeds that the suite runs. `scripts/soak` covers later ones.
const SEEDS: std::ops::Range<u64> = 0..40;

/// The seed in `GOSSIP_SEED`, which selects one run to replay.
fn seed_from_env() -> Option<u64> {
    let seed = std::env::var("GOSSIP_SEED").ok()?;
    Some(seed.parse().expect("GOSSIP_SEED is a number"))
}

/// The file in `GOSSIP_TRACE`. A trace is written only when a single seed is replayed.
fn trace_file() -> Option<std::ffi::OsString> {
    seed_from_env().and(std::env::var_os("GOSSIP_TRACE"))
}

/// Runs the scenario of a seed. On failure, panics with the command that replays it.
fn run(seed: u64, hazards: &[Hazard]) {
    if let Err(failure) = plan::run(&plan::random(seed, hazards)) {
        panic!("{failure}");
    }
}

/// Runs the suite's seeds. With `GOSSIP_SEED`, replays only that seed, and writes its trace to the
/// file that `GOSSIP_TRACE` names, if any.
#[test]
#[ignore = "slow"]
fn random_faults() {
    let Some(seed) = seed_from_env() else {
        SEEDS.for_each(|seed| run(seed, &hazards::in_suite(seed)));
        return;
    };
    let mut plan = plan::random(seed, &hazards::enabled());
    if let Some(file) = trace_file() {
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

/// A sample of [`random_faults`] for the quick tier.
#[test]
fn one_hostile_scenario() {
    run(1, &hazards::in_suite(1));
}

/// A sample of [`random_faults`] for CI.
#[test]
#[ignore = "slow"]
fn sample_of_random_faults() {
    (2..14).for_each(|seed| run(seed, &hazards::in_suite(seed)));
}

/// The invariants hold for every broadcast strategy.
#[test]
#[ignore = "slow"]
fn random_faults_with_every_strategy() {
    for strategy in [
        "push:fanout=2",
        "mongering",
        "mongering:mode=pull",
        "push-pull",
        "tree",
        "tree:roots=separate",
        "mesh",
    ] {
        let strategy = strategy.parse().unwrap();
        for seed in SEEDS.take(10) {
            let mut plan = plan::random(seed, &hazards::in_suite(seed));
            plan.options.spreading.strategy = strategy;
            if let Err(failure) = plan::run(&plan) {
                panic!("{failure}");
            }
        }
    }
}

#[test]
#[ignore = "slow"]
fn random_faults_with_tutorial_strategy() {
    gossip::hostile::check(plan::strategy_named("hush"), SEEDS.take(10)).unwrap();
}

#[test]
#[ignore = "slow"]
fn same_seed_gives_same_trace() {
    // Each line includes a hash of its datagram, so equal traces mean equal bytes.
    let trace = |seed| {
        let mut plan = plan::random(seed, &hazards::in_suite(seed));
        plan.options.traced = true;
        let (trace, result) = plan::run_traced(&plan);
        result.expect("the plan runs");
        assert!(trace.len() > 1_000, "seed {seed}: {} lines", trace.len());
        trace
    };
    let traces = [0, 1, 2].map(trace);
    for (seed, first) in (0..).zip(&traces) {
        assert!(*first == trace(seed), "seed {seed}");
    }
    assert!(traces[0] != traces[1]);
}
