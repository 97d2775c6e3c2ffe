//! Seeds without end, for `scripts/soak`; in the suite, one seed for each core.

use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use super::hazards::{self, Hazard};
use super::plan::{self, Failure, Outcome};
use super::{SEEDS, churn};

/// Runs seeds on all cores for as long as `GOSSIP_SOAK_SECONDS` says, from `GOSSIP_SOAK_FROM` on;
/// stops at the first failure. Each core runs one seed at least.
#[test]
fn new_seeds_pass() {
    let number = |name: &str, otherwise: u64| {
        let text = std::env::var(name).ok();
        text.map_or(otherwise, |text| text.parse().unwrap_or_else(|_| panic!("{name} is a number")))
    };
    let time = Duration::from_secs(number("GOSSIP_SOAK_SECONDS", 0));
    let soak = Soak::new(number("GOSSIP_SOAK_FROM", SEEDS.end));
    let began = gossip_node::runtime::clock::now().monotonic;
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    std::thread::scope(|scope| {
        for core in 0..cores {
            let worker = || {
                soak.run_one();
                while gossip_node::runtime::clock::now().monotonic.since(began) < time
                    && soak.goes_on()
                {
                    soak.run_one();
                }
            };
            let name = format!("soak {core}");
            std::thread::Builder::new().name(name).spawn_scoped(scope, worker).unwrap();
        }
    });
    soak.report(gossip_node::runtime::clock::now().monotonic.since(began));
}

/// The state that all workers of a soak share.
struct Soak {
    from: u64,
    next: AtomicU64,
    hazards: Vec<Hazard>,
    /// The seeds that passed, with what was seen.
    passed: Mutex<Vec<(u64, Outcome)>>,
    failures: Mutex<Vec<String>>,
    /// Whether it goes on after a failure, to see how many seeds fail.
    keeps_going: bool,
}

impl Soak {
    fn new(from: u64) -> Self {
        Self {
            from,
            next: AtomicU64::new(from),
            hazards: hazards::drawn(),
            passed: Mutex::default(),
            failures: Mutex::default(),
            keeps_going: std::env::var("GOSSIP_SOAK_KEEP_GOING").is_ok(),
        }
    }

    fn goes_on(&self) -> bool {
        self.keeps_going || self.failures.lock().unwrap().is_empty()
    }

    fn run_one(&self) {
        let seed = self.next.fetch_add(1, Ordering::Relaxed);
        // A panic inside the protocol is a failure of this seed as well.
        let outcome = std::panic::catch_unwind(|| plan::run(&plan::random(seed, &self.hazards)));
        let outcome =
            outcome.unwrap_or_else(|_| Err(Failure::new(seed, &self.hazards, "panicked")));
        // Each seed also draws a cluster scenario.
        let churn = std::panic::catch_unwind(|| churn::run(seed));
        let churn = churn.unwrap_or_else(|_| Err(format!("seed {seed}: churn panicked")));
        let outcome = outcome.map_err(|failure| failure.to_string());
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
            "{} seeds from {} on passed in {took:.0?}: {:.1} seeds and {:.0} datagrams a second",
            passed.len(),
            self.from,
            passed.len() as f64 / took.as_secs_f64(),
            datagrams as f64 / took.as_secs_f64(),
        );
        print_spread("everything everywhere after the last fault", &passed, |o| o.everywhere_after);
        print_spread("at rest after the last fault", &passed, |o| o.rest_after);
        print_spread("a sender held up for", &passed, |o| o.held_up);
        let failures = self.failures.into_inner().unwrap();
        assert!(failures.is_empty(), "{} seeds failed, the first: {}", failures.len(), failures[0]);
    }
}

/// Prints how long something took: in half of the runs, in 99 of 100, and in all.
fn print_spread(what: &str, passed: &[(u64, Outcome)], time: impl Fn(&Outcome) -> Duration) {
    let mut times: Vec<_> = passed.iter().map(|(seed, outcome)| (time(outcome), *seed)).collect();
    times.sort_unstable();
    let within =
        |share: usize| times.get(times.len() * share / 100).map_or(Duration::ZERO, |t| t.0);
    let (slowest, seed) = times.last().copied().unwrap_or_default();
    println!(
        "{what}: median {:.1?}, 99 of 100 {:.1?}, all {slowest:.1?} (seed {seed})",
        within(50),
        within(99)
    );
}
