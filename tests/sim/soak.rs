//! The soak test that `scripts/soak` runs. In the ordinary suite it runs one seed per core.
//!
//! Each seed generates four random scenarios: with faults, with churn, with mass joins, and with a
//! start under traffic. Unless `GOSSIP_STRATEGY` is set, a third of the first use a tree per sender.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use super::hazards::{self, Hazard};
use super::plan::{self, Failure, Outcome};
use super::{SEEDS, caught_up, churn};

/// Runs seeds from `GOSSIP_SOAK_FROM` on all cores, for `GOSSIP_SOAK_SECONDS` or until the first
/// failure. It runs at least `GOSSIP_SOAK_SEEDS`, by default one per core.
#[test]
#[ignore = "slow"]
fn new_seeds_pass() {
    let number = |name: &str, default: u64| {
        let text = std::env::var(name).ok();
        text.map_or(default, |text| text.parse().unwrap_or_else(|_| panic!("{name} is a number")))
    };
    let time = Duration::from_secs(number("GOSSIP_SOAK_SECONDS", 0));
    // By default, continue after the seeds that the ordinary suite runs.
    let soak = Soak::new(number("GOSSIP_SOAK_FROM", SEEDS.end));
    let began = gossip_node::runtime::clock::now().monotonic;
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let seeds = number("GOSSIP_SOAK_SEEDS", cores as u64);
    let elapsed = || gossip_node::runtime::clock::now().monotonic.since(began);
    std::thread::scope(|scope| {
        for core in 0..cores {
            let worker = || {
                while soak.should_continue() {
                    let seed = soak.next.fetch_add(1, Ordering::Relaxed);
                    if seed - soak.from >= seeds && elapsed() >= time {
                        break;
                    }
                    soak.run_one(seed);
                }
            };
            let name = format!("soak {core}");
            std::thread::Builder::new().name(name).spawn_scoped(scope, worker).unwrap();
        }
    });
    soak.report(elapsed());
}

/// The state that all workers of a soak share.
struct Soak {
    /// The first seed.
    from: u64,
    /// The next seed that a worker will take.
    next: AtomicU64,
    /// The optional parts of the scenarios that are enabled, such as encryption.
    hazards: Vec<Hazard>,
    /// The seeds that passed, with their measurements.
    passed: Mutex<Vec<(u64, Outcome)>>,
    failures: Mutex<Vec<String>>,
    /// For each of the checker's allowances, how often it applied in each seed that needed it.
    allowances: Mutex<BTreeMap<&'static str, Vec<u64>>>,
    /// Whether to continue after a failure, to count the seeds that fail.
    keeps_going: bool,
}

impl Soak {
    fn new(from: u64) -> Self {
        Self {
            from,
            next: AtomicU64::new(from),
            hazards: hazards::enabled(),
            passed: Mutex::default(),
            failures: Mutex::default(),
            allowances: Mutex::default(),
            keeps_going: std::env::var("GOSSIP_SOAK_KEEP_GOING").is_ok(),
        }
    }

    fn should_continue(&self) -> bool {
        self.keeps_going || self.failures.lock().unwrap().is_empty()
    }

    fn run_one(&self, seed: u64) {
        let on_count = |name, count| {
            let mut allowances = self.allowances.lock().unwrap();
            allowances.entry(name).or_default().extend((count > 0).then_some(count));
        };
        let mut plan = plan::random(seed, &self.hazards);
        if std::env::var_os("GOSSIP_STRATEGY").is_none() && seed.is_multiple_of(3) {
            plan.options.spreading.strategy = plan::strategy_named("tree:roots=separate");
        }
        let strategy = plan.options.spreading.strategy;
        // A panic in the protocol also counts as a failure of this seed.
        let outcome = std::panic::catch_unwind(|| plan.run_counted(on_count).1);
        let outcome = outcome.unwrap_or_else(|_| Err("panicked".into()));
        let churn = std::panic::catch_unwind(|| {
            [churn::run, caught_up::run, caught_up::busy::run].iter().try_for_each(|run| run(seed))
        });
        let churn = churn.unwrap_or_else(|_| Err(format!("seed {seed}: churn panicked")));
        let outcome = outcome.map_err(|what| {
            Failure { strategy, ..Failure::new(seed, &self.hazards, &what) }.to_string()
        });
        match churn.and(outcome) {
            Ok(outcome) => self.passed.lock().unwrap().push((seed, outcome)),
            Err(failure) => {
                println!("{failure}");
                self.failures.lock().unwrap().push(failure);
            }
        }
    }

    fn report(self, took: Duration) {
        let passed = self.passed.into_inner().unwrap();
        let datagrams: u64 = passed.iter().map(|(_, outcome)| outcome.datagrams).sum();
        println!(
            "{} seeds starting at {} passed in {took:.0?}: {:.1} seeds a minute, {:.0} datagrams a second",
            passed.len(),
            self.from,
            passed.len() as f64 * 60.0 / took.as_secs_f64(),
            datagrams as f64 / took.as_secs_f64(),
        );
        print_percentiles("last fault to full delivery", &passed, |o| o.everywhere_after);
        print_percentiles("last fault to idle", &passed, |o| o.rest_after);
        print_percentiles("longest block of a sender", &passed, |o| o.held_up);
        for (name, counts) in self.allowances.into_inner().unwrap() {
            let total: u64 = counts.iter().sum();
            println!("allowance {name}: {total} times in {} seeds", counts.len());
        }
        let failures = self.failures.into_inner().unwrap();
        assert!(failures.is_empty(), "{} seeds failed, the first: {}", failures.len(), failures[0]);
    }
}

/// Prints the median, 99th percentile and maximum of a duration.
fn print_percentiles(what: &str, passed: &[(u64, Outcome)], time: impl Fn(&Outcome) -> Duration) {
    let mut times: Vec<_> = passed.iter().map(|(seed, outcome)| (time(outcome), *seed)).collect();
    times.sort_unstable();
    let percentile =
        |percent: usize| times.get(times.len() * percent / 100).map_or(Duration::ZERO, |t| t.0);
    let (slowest, seed) = times.last().copied().unwrap_or_default();
    println!(
        "{what}: median {:.1?}, p99 {:.1?}, max {slowest:.1?} (seed {seed})",
        percentile(50),
        percentile(99)
    );
}
