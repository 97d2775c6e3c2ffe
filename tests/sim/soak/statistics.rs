//! The recovery times and allowances of a soak's hostile scenarios.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::findings::Findings;
use crate::plan::Outcome;

#[derive(Debug, Default)]
pub(super) struct Statistics {
    /// The measurements of each scenario that ran to its end, by seed.
    outcomes: BTreeMap<u64, Outcome>,
    /// For each of the checker's allowances, how often it applied in each seed that needed it.
    allowances: BTreeMap<&'static str, Vec<u64>>,
}

impl Statistics {
    pub(super) fn on_run(&mut self, seed: u64, findings: &Findings) {
        if let Some(outcome) = &findings.outcome {
            self.outcomes.insert(seed, outcome.clone());
        }

        for &(name, count) in &findings.allowances {
            self.allowances.entry(name).or_default().extend((count > 0).then_some(count));
        }
    }

    pub(super) fn print(&self, took: Duration) {
        let datagrams: u64 = self.outcomes.values().map(|outcome| outcome.datagrams).sum();
        println!(
            "took {took:.0?}: {:.1} seeds a minute, {:.0} datagrams a second",
            self.outcomes.len() as f64 * 60.0 / took.as_secs_f64(),
            datagrams as f64 / took.as_secs_f64(),
        );

        self.print_percentiles("last fault to full delivery", |outcome| outcome.everywhere_after);
        self.print_percentiles("last fault to idle", |outcome| outcome.rest_after);
        self.print_percentiles("longest block of a sender", |outcome| outcome.held_up);

        self.print_total("frames cut into parts", |outcome| outcome.frames_cut);
        self.print_total("frames that lost a part", |outcome| outcome.unfinished_frames);

        for (name, counts) in &self.allowances {
            let total: u64 = counts.iter().sum();
            println!("allowance {name}: {total} times in {} seeds", counts.len());
        }
    }

    fn print_total(&self, what: &str, count: impl Fn(&Outcome) -> u64) {
        let counts = self.outcomes.values().map(count).filter(|count| *count > 0);
        let (total, seeds) = counts.fold((0, 0), |(sum, seeds), count| (sum + count, seeds + 1));
        println!("{what}: {total} in {seeds} seeds");
    }

    /// Prints the median, 99th percentile and maximum of a duration.
    fn print_percentiles(&self, what: &str, time: impl Fn(&Outcome) -> Duration) {
        let mut times: Vec<_> =
            self.outcomes.iter().map(|(seed, outcome)| (time(outcome), *seed)).collect();
        times.sort_unstable();

        let percentile = |percent: usize| {
            times.get(times.len() * percent / 100).map_or(Duration::ZERO, |(time, _)| *time)
        };
        let (slowest, seed) = times.last().copied().unwrap_or_default();
        println!(
            "{what}: median {:.1?}, p99 {:.1?}, max {slowest:.1?} (seed {seed})",
            percentile(50),
            percentile(99)
        );
    }
}
