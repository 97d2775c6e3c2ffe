//! Decides whether a soak passes, and prints each finding as it arrives.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use super::known::Known;
use super::scenario::Scenario;
use crate::findings::Findings;
use crate::plan::Plan;

/// The percentage of seeds that may have a miss.
const MISSED_PERCENT_MAX: usize = 1;

/// The findings so far. The result does not depend on the order in which seeds finish.
#[derive(Debug, Default)]
pub(super) struct Verdict {
    seeds: BTreeSet<u64>,
    seeds_with_misses: BTreeSet<u64>,
    /// The violations that are not known.
    violations: BTreeSet<String>,
    /// The violation of each valid known entry, by seed.
    known: BTreeMap<u64, String>,
    /// What is wrong with the other entries.
    entry_errors: Vec<String>,
}

impl Verdict {
    /// Checks a known entry against its plan and page. Call this before its seed is run.
    pub(super) fn on_known(&mut self, known: &Known<'_>, plan: &Plan, page: &str) {
        println!("known: {known}");

        if let Err(error) = known.check(plan, page) {
            let error = format!("the known entry of seed {} {error}", known.seed);
            println!("{error}");
            self.entry_errors.push(error);
            return;
        }

        self.known.insert(known.seed, known.violation.to_owned());
    }

    pub(super) fn on_run(&mut self, seed: u64, scenario: Scenario, findings: &Findings) {
        let run = format!("seed {seed}, {}", scenario.name());
        self.seeds.insert(seed);

        for miss in &findings.misses {
            println!("miss: {run}: {miss}");
            self.seeds_with_misses.insert(seed);
        }

        if let Some(violation) = &findings.violation {
            if scenario == Scenario::Faults && self.known.get(&seed) == Some(violation) {
                println!("known violation: {run}: {violation}");
            } else {
                println!("violation: {run}: {violation}");
                self.violations.insert(format!("{run}: {violation}"));
            }
        }

        if findings.violation.is_some() || !findings.misses.is_empty() {
            println!("  replay: {}", scenario.replay_command(seed));
        }
    }

    /// The number of seeds that have run.
    pub(super) fn seeds(&self) -> usize {
        self.seeds.len()
    }

    /// The reasons why the soak fails; none if it passes.
    pub(super) fn failures(&self) -> Vec<String> {
        let mut failures = self.entry_errors.clone();
        failures.extend(self.violations.iter().cloned());

        let missed = &self.seeds_with_misses;
        if missed.len() * 100 > self.seeds() * MISSED_PERCENT_MAX {
            failures
                .push(format!("misses in over {MISSED_PERCENT_MAX} % of the seeds: {missed:?}"));
        }
        failures
    }
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "seeds: {}, with a miss: {}, violations: {}, known: {}",
            self.seeds(),
            self.seeds_with_misses.len(),
            self.violations.len(),
            self.known.len(),
        )
    }
}
