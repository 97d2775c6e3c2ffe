//! The violations that come from a documented limit, and so do not fail the soak.
//!
//! A hostile scenario may draw settings against the manual's advice, such as a gap timeout below the
//! RTT. Every soak checks every entry, whether or not the entry's seed is among its own.

use std::fmt;
use std::path::Path;
use std::sync::Arc;

use gossip_protocol::NodeOptions;

use super::scenario::run_plan;
use crate::plan::Plan;

pub(super) const KNOWN: &[Known<'static>] = &[];

/// A violation in the scenario `faults` of a seed.
#[derive(Clone, Copy, Debug)]
pub(super) struct Known<'a> {
    pub(super) seed: u64,
    /// The violation as the soak prints it. The entry covers no other.
    pub(super) violation: &'a str,
    /// The page of the manual, from the root of the repository.
    pub(super) page: &'a str,
    /// The sentence on that page that states the limit.
    pub(super) sentence: &'a str,
}

/// Why an entry fails the soak.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum EntryError {
    #[error("is stale: its page does not have the sentence")]
    Undocumented,
    #[error("is stale: the seed has no violation")]
    NoViolation,
    #[error("is stale: the seed has another violation: {0}")]
    OtherViolation(String),
    #[error("also fails with default settings: {0}")]
    FailsWithDefaults(String),
}

impl Known<'_> {
    /// The text of the page, which is empty if the page is gone.
    pub(super) fn read_page(&self) -> String {
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(self.page);
        std::fs::read_to_string(path).unwrap_or_default()
    }

    /// Checks the entry against the plan of its seed and the text of its page.
    pub(super) fn check(&self, plan: &Plan, page: &str) -> Result<(), EntryError> {
        let sentence = on_one_line(self.sentence);
        if sentence.is_empty() || !on_one_line(page).contains(&sentence) {
            return Err(EntryError::Undocumented);
        }

        let violation = run_plan(plan).violation.ok_or(EntryError::NoViolation)?;
        if violation != self.violation {
            return Err(EntryError::OtherViolation(violation));
        }

        let findings = run_plan(&with_default_settings(plan));
        for miss in &findings.misses {
            println!("miss: seed {}, with default settings: {miss}", self.seed);
        }
        findings.violation.map_or(Ok(()), |what| Err(EntryError::FailsWithDefaults(what)))
    }
}

impl fmt::Display for Known<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { seed, violation, page, sentence } = self;
        write!(f, "seed {seed}: {violation}\n  {page}: \"{sentence}\"")
    }
}

/// Resets all limits and node options. The network, faults, load, strategy and encryption stay.
fn with_default_settings(plan: &Plan) -> Plan {
    let mut plan = plan.clone();
    plan.options.limits = Arc::default();
    plan.limits.clear();
    plan.node_options = NodeOptions::default();
    plan
}

fn on_one_line(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}
