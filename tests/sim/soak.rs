//! The soak test that `scripts/soak` runs. In the ordinary suite it runs one seed per core.
//!
//! Each seed generates five random [scenarios](scenario). A scenario continues after a *miss*, which
//! is an exceeded internal bound on time or traffic. Any other failed check is a *violation*, and
//! ends the scenario. The soak always runs all its seeds, and then gives its [verdict].

use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use gossip_node::runtime::clock;
use known::KNOWN;
use scenario::Scenario;
use statistics::Statistics;
use verdict::Verdict;

mod known;
mod planted;
mod scenario;
mod statistics;
mod verdict;

/// The number of seeds between two lines of progress.
const PROGRESS_INTERVAL: usize = 25;

/// Runs seeds from `GOSSIP_SOAK_FROM` on all cores, for `GOSSIP_SOAK_SECONDS`. It runs at least
/// `GOSSIP_SOAK_SEEDS`, by default one per core. With `GOSSIP_SEED`, it replays only that seed.
#[test]
#[ignore = "slow"]
fn new_seeds_pass() {
    let verdict = super::seed_from_env().map_or_else(soak, replay);
    println!("{verdict}");

    let failures = verdict.failures();
    assert!(failures.is_empty(), "the soak failed:\n{}", failures.join("\n"));
}

fn soak() -> Verdict {
    let mut verdict = Verdict::default();
    for known in KNOWN {
        verdict.on_known(known, &scenario::standard_plan(known.seed), &known.read_page());
    }

    let began = clock::now().monotonic;
    let elapsed = || clock::now().monotonic.since(began);
    let results = Mutex::new((verdict, Statistics::default()));
    for_each_seed(elapsed, |seed| {
        let runs = Vec::from_iter(scenarios().into_iter().map(|it| (it, it.run(seed))));

        let (verdict, statistics) = &mut *results.lock().unwrap();
        for (scenario, findings) in &runs {
            verdict.on_run(seed, *scenario, findings);
            statistics.on_run(seed, findings);
        }
        if verdict.seeds().is_multiple_of(PROGRESS_INTERVAL) {
            println!("after {:.0?}: {verdict}", elapsed());
        }
    });

    let (verdict, statistics) = results.into_inner().unwrap();
    statistics.print(elapsed());
    verdict
}

/// Returns the scenario that `GOSSIP_SOAK_SCENARIO` names, or all.
fn scenarios() -> Vec<Scenario> {
    match std::env::var("GOSSIP_SOAK_SCENARIO") {
        Ok(name) => vec![Scenario::named(&name)],
        Err(_) => Scenario::ALL.to_vec(),
    }
}

/// No violation counts as known.
fn replay(seed: u64) -> Verdict {
    let mut verdict = Verdict::default();
    for scenario in scenarios() {
        verdict.on_run(seed, scenario, &scenario.run(seed));
    }
    verdict
}

/// Calls `run` on all cores, with each of the seeds that the environment selects.
fn for_each_seed(elapsed: impl Fn() -> Duration + Sync, run: impl Fn(u64) + Sync) {
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    // By default, continue after the seeds that the ordinary suite runs.
    let first = number_from_env("GOSSIP_SOAK_FROM").unwrap_or(super::SEEDS.end);
    let count = number_from_env("GOSSIP_SOAK_SEEDS").unwrap_or(cores as u64);
    let time = Duration::from_secs(number_from_env("GOSSIP_SOAK_SECONDS").unwrap_or(0));
    println!("starting at seed {first}");

    let next = AtomicU64::new(first);
    let worker = || {
        let seeds = std::iter::repeat_with(|| next.fetch_add(1, Ordering::Relaxed));
        seeds.take_while(|seed| seed - first < count || elapsed() < time).for_each(&run);
    };

    std::thread::scope(|scope| {
        for core in 0..cores {
            let name = format!("soak {core}");
            std::thread::Builder::new().name(name).spawn_scoped(scope, worker).unwrap();
        }
    });
}

fn number_from_env(name: &str) -> Option<u64> {
    let text = std::env::var(name).ok()?;
    Some(text.parse().unwrap_or_else(|_| panic!("{name} is a number")))
}
