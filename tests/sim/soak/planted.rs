//! The soak gives the right verdict on planted misses and violations.

use std::assert_matches;
use std::time::Duration;

use gossip_sim::simulator::bounds::Bound;
use gossip_sim::simulator::{Action, Application, Options};
use gossip_sim::topology::Kind;

use super::known::{EntryError, Known};
use super::scenario::{Scenario, catch_panic, run_plan};
use super::verdict::Verdict;
use crate::findings::Findings;
use crate::harness::{graph, secs};
use crate::plan::{self, Plan};

const SEED: u64 = 1;
const FAULTY_FOR: Duration = secs(10);
const PAGE: &str = "A page. Some node\nmust relay.";

/// A line of three nodes without faults, in which node 1 sends after 2 s and after 100 s.
fn healthy() -> Plan {
    let send = Action::Send { node: 1, text: "a message".into(), relays: 1 };
    Plan {
        options: Options::new(&graph(Kind::Line, 3, SEED), SEED),
        applications: vec![Application::default(); 3],
        late: Vec::new(),
        actions: vec![(secs(2), send.clone()), (secs(100), send)],
        faulty_for: FAULTY_FOR,
        ..Plan::random(SEED, &[])
    }
}

/// Node 3 stays cut off for `time` after the faults should have ended. The bound is 35 s.
fn delayed_by(time: Duration) -> Plan {
    let mut plan = healthy();
    plan.actions.push((secs(1), Action::Partition(vec![(3, 3)])));
    plan.actions.push((FAULTY_FOR + time, Action::Heal));
    plan
}

/// Node 3 can get messages only through node 2, and a setting forbids relaying.
fn misconfigured() -> Plan {
    let mut plan = healthy();
    plan.actions.push((Duration::ZERO, Action::Break { from: 1, to: 3 }));
    plan.actions.push((Duration::ZERO, Action::Break { from: 3, to: 1 }));
    plan.node_options.relaying = false;
    plan
}

fn entry(violation: &str) -> Known<'_> {
    Known { seed: SEED, violation, page: "page.md", sentence: "Some node must relay." }
}

/// A soak that has found nothing in this many seeds.
fn clean_soak(seeds: u64) -> Verdict {
    let mut verdict = Verdict::default();
    (0..seeds).for_each(|seed| verdict.on_run(seed, Scenario::Busy, &Findings::default()));
    verdict
}

/// Whether a soak passes if one of its seeds has these findings.
fn passes(mut verdict: Verdict, findings: &Findings) -> bool {
    verdict.on_run(SEED, Scenario::Faults, findings);
    verdict.failures().is_empty()
}

#[test]
fn loss_after_a_miss_fails() {
    let mut plan = delayed_by(secs(40));
    assert!(passes(clean_soak(100), &run_plan(&plan)));

    // The subscriber of node 3 gets neither the second message nor a gap.
    plan.applications[2].stalled = secs(90)..Duration::MAX;
    let findings = run_plan(&plan);

    assert_eq!(findings.misses[0].bound, Bound::Delivery);
    assert!(findings.misses[0].at < secs(90));
    assert!(findings.violation.as_ref().unwrap().contains("node 3 has neither delivered"));
    assert!(!passes(clean_soak(100), &findings));
}

#[test]
fn misses_in_over_one_percent_fail() {
    let findings = run_plan(&delayed_by(secs(40)));

    assert!(passes(clean_soak(100), &findings));
    assert!(!passes(clean_soak(99), &findings));
}

#[test]
fn miss_fails_outside_the_soak() {
    assert!(plan::run(&healthy()).is_ok());
    assert!(plan::run(&delayed_by(secs(40))).is_err());
}

#[test]
fn ten_times_the_bound_fails() {
    assert!(passes(clean_soak(100), &run_plan(&delayed_by(secs(290)))));
    assert!(!passes(clean_soak(100), &run_plan(&delayed_by(secs(351)))));
}

#[test]
fn panic_fails() {
    assert!(!passes(clean_soak(100), &catch_panic(|| panic!("planted"))));
}

#[test]
fn known_entry_covers_only_its_violation() {
    let plan = misconfigured();
    let findings = run_plan(&plan);
    let soak_with_entry = || {
        let mut verdict = clean_soak(100);
        verdict.on_known(&entry(findings.violation.as_ref().unwrap()), &plan, PAGE);
        verdict
    };

    assert!(!passes(clean_soak(100), &findings));
    assert!(passes(soak_with_entry(), &findings));
    assert!(!passes(soak_with_entry(), &run_plan(&delayed_by(secs(351)))));
}

#[test]
fn stale_entry_fails() {
    let plan = misconfigured();
    let violation = run_plan(&plan).violation.unwrap();
    let known = entry(&violation);

    assert_eq!(known.check(&plan, "A rewritten page."), Err(EntryError::Undocumented));
    assert_eq!(known.check(&healthy(), PAGE), Err(EntryError::NoViolation));
    assert_matches!(entry("another").check(&plan, PAGE), Err(EntryError::OtherViolation(_)));

    let mut verdict = clean_soak(100);
    verdict.on_known(&known, &healthy(), PAGE);
    assert!(!passes(verdict, &Findings::default()));
}

#[test]
fn known_seed_must_pass_with_default_settings() {
    let plan = delayed_by(secs(351));
    let violation = run_plan(&plan).violation.unwrap();

    assert_matches!(entry(&violation).check(&plan, PAGE), Err(EntryError::FailsWithDefaults(_)));
}
