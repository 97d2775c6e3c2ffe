//! The conditions of one or more cases, in words. Every output of a study prints these lines.
//!
//! The first line has what all cases share, apart from events. Each further line is an event, a
//! detail, or a condition of some cases only.

use std::collections::BTreeSet;

use gossip_sim::analysis::accounting::Accounting;

use super::clauses::{self, Clause, Place};
use super::grouping::grouped;
use crate::cli::Error;
use crate::cli::render::{escape, listing};
use crate::experiment::Case;

/// The most lines about conditions that only some cases have.
const PARTIAL_LINES_MAX: usize = 12;
/// With more axis values than this, cases are counted instead of named.
const NAMED_MAX: usize = 6;

/// The remark on runs in which this fraction of deliveries did not follow the topology, if any.
pub(crate) fn off_topology(share: Option<f64>) -> Option<String> {
    let remark =
        "copies left the topology, by new links or repair; `--overlay fixed` keeps them on it";
    (share? > 0.0).then(|| remark.into())
}

/// The remark on runs in which the flood announced this many copies, if any.
pub(crate) fn announced(copies: Option<f64>) -> Option<String> {
    let remark =
        "the flood only announced some copies, on paths that seemed full; `--repair off` sends all";
    (copies? > 0.0).then(|| remark.into())
}

/// Both of these remarks, for a single run.
pub(crate) fn remarks(accounting: &Accounting) -> Vec<String> {
    let copies = accounting.copies_announced.map(|copies| copies as f64);
    off_topology(accounting.off_topology_share).into_iter().chain(announced(copies)).collect()
}

/// Describes `runs` runs of each of `cases`, which is not empty.
pub(crate) fn lines(axes: &[String], cases: &[Case], runs: u32) -> Result<Vec<String>, Error> {
    let all = clauses::of(cases, runs)?;
    // The tables show the values of an axis, such as `loss`, `kill at 2s` or `limit.paths-max`.
    let is_axis = |clause: &Clause| {
        axes.iter().any(|axis| axis.split([' ', '.']).next() == Some(clause.option.as_str()))
    };

    let sets: Vec<BTreeSet<&Clause>> = all.iter().map(|own| own.iter().collect()).collect();
    let is_shared = |clause: &Clause| sets.iter().all(|own| own.contains(clause));
    let shared: Vec<&Clause> = all[0].iter().filter(|it| is_shared(it)).collect();
    let at = |place| -> Vec<&str> {
        shared.iter().filter(|it| it.place == place).map(|it| it.text.as_str()).collect()
    };

    let mut lines = vec![headline(at)];
    lines.extend(at(Place::Line).into_iter().map(String::from));

    let common: BTreeSet<&Clause> = shared.iter().copied().collect();
    let rest = |own: &Vec<Clause>| {
        let rest = own.iter().filter(|it| !common.contains(it) && !is_axis(it));
        rest.map(|clause| clause.text.clone()).collect()
    };
    lines.extend(attributed(axes, cases, &all.iter().map(rest).collect::<Vec<_>>()));

    Ok(lines.iter().map(|line| escape::lines(line)).collect())
}

/// `random 4: 1 message on 1000 nodes (1.0 ms per hop) by flood, relays limit 1, seed 7`.
fn headline<'a>(at: impl Fn(Place) -> Vec<&'a str>) -> String {
    let part = |before: &str, place, separator: &str, after: &str| match at(place).join(separator) {
        text if text.is_empty() => text,
        text => format!("{before}{text}{after}"),
    };
    [
        part("", Place::Topology, " ", ": "),
        at(Place::Count).first().map_or("messages".into(), |count| (*count).to_owned()),
        part(" ", Place::Messages, " ", ""),
        part(" (", Place::Network, ", ", ")"),
        part(" ", Place::Strategy, "", ""),
        part(", ", Place::Settings, ", ", ""),
    ]
    .concat()
}

/// Makes a line of each distinct text, which starts with the cases that have it unless all do.
/// `texts` has one entry per case.
pub(super) fn attributed(axes: &[String], cases: &[Case], texts: &[Vec<String>]) -> Vec<String> {
    let pairs =
        texts.iter().enumerate().flat_map(|(case, own)| own.iter().map(move |it| (case, it)));
    let groups = grouped(pairs, |(_, text)| *text);
    let line = |(text, pairs): &(&String, Vec<(usize, &String)>)| {
        let mut owners: Vec<usize> = pairs.iter().map(|(case, _)| *case).collect();
        owners.dedup();
        match owners.len() == cases.len() {
            true => (*text).clone(),
            false => format!("{}: {text}", selection(axes, cases, &owners)),
        }
    };

    let mut lines: Vec<String> = groups.iter().take(PARTIAL_LINES_MAX).map(line).collect();
    if groups.len() > lines.len() {
        lines.push(format!("… {} more for other cases", groups.len() - lines.len()));
    }
    lines
}

/// Names the cases with these ascending indices by the axes that distinguish them from the others:
/// `with size 50kB and 1MB`.
fn selection(axes: &[String], cases: &[Case], chosen: &[usize]) -> String {
    let values = |axis: usize, indices: &mut dyn Iterator<Item = usize>| {
        let all = grouped(indices, |case| &cases[*case].values[axis]);
        all.into_iter().map(|(value, _)| value).collect::<Vec<&String>>()
    };
    let narrowed = (0..axes.len()).filter_map(|axis| {
        let own = values(axis, &mut chosen.iter().copied());
        (own.len() < values(axis, &mut (0..cases.len())).len()).then_some((axis, own))
    });
    let narrowed: Vec<(usize, Vec<&String>)> = narrowed.collect();

    let matches =
        |case: &&Case| narrowed.iter().all(|(axis, own)| own.contains(&&case.values[*axis]));
    let is_short = narrowed.iter().all(|(_, own)| own.len() <= NAMED_MAX);
    if !is_short || cases.iter().filter(matches).count() != chosen.len() {
        return format!("in {} of {} cases", chosen.len(), cases.len());
    }

    let name = |(axis, own): &(usize, Vec<&String>)| format!("{} {}", axes[*axis], listing(own));
    format!("with {}", narrowed.iter().map(name).collect::<Vec<_>>().join("; "))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;
    use serde::Deserialize;
    use serde::de::value::{Error, MapDeserializer};

    use super::*;
    use crate::experiment::{Backend, Scenario, scenario};

    /// Each key with values that are close to each other, so that rounding would hide the change.
    const VALUES: &[(&str, &[&str])] = &[
        ("strategy", &["tree", "push:fanout=1", "push:fanout=2", "mesh:large=push", "push-pull"]),
        ("topology", &["random 4", "circular", "full"]),
        ("undirected", &["true"]),
        ("largest-piece", &["true"]),
        ("separator", &["comma"]),
        ("columns", &["1,2"]),
        ("map-column", &["3=unused"]),
        ("header", &["yes"]),
        ("encoding", &["latin-1"]),
        ("num-nodes", &["8", "10"]),
        ("messages", &["2", "3"]),
        ("warm-up", &["1", "2", "3"]),
        ("from", &["1", "2"]),
        ("interval", &["1010us", "1020us", "1s"]),
        ("relays", &["2", "3"]),
        ("repair", &["off"]),
        ("overlay", &["fixed", "healing"]),
        ("partners", &["everybody"]),
        ("round-phase", &["aligned"]),
        ("until", &["covered"]),
        ("time-limit", &["2ms", "3ms", "9s"]),
        ("graph-seed", &["5", "6"]),
        ("noise-seed", &["5", "6"]),
        ("size", &["100", "1200", "1201"]),
        ("hosts", &["separate", "shared"]),
        ("uplink", &["1Mbit", "1Mbit:25%,9Mbit", "1Mbit:50%,9Mbit", "9Mbit:25%,1Mbit"]),
        ("downlink", &["1Mbit:1,9Mbit", "1Mbit:2,9Mbit"]),
        ("queue", &["1s", "2s"]),
        ("regions", &["one-way,a,b\na,1,5\nb,5,2", "one-way,a,b\na,1,6\nb,6,2"]),
        ("round-trip", &["yes", "no"]),
        ("latency-unit", &["us"]),
        ("latency-column", &["3"]),
        ("placement", &["a:25%,b", "a:75%,b", "b"]),
        ("churn", &["50%/s", "90%/s"]),
        ("downtime", &["10ms", "20ms"]),
        ("lead-in", &["0s", "1s"]),
        ("settle", &["1s", "2s"]),
        ("non-relaying", &["25%", "1-2", "3-4"]),
        ("limit", &["short-text-bytes-max=50", "in-flight-max=16"]),
        ("timing", &["suspect-after=3s"]),
        ("slow-peers", &["skip"]),
        ("batch", &["5ms", "6ms"]),
        ("gap-timeout", &["1s"]),
        ("retention-age", &["1h"]),
        ("member-table", &["on", "off"]),
        ("min-members", &["3"]),
        ("partition-wait", &["off", "1min"]),
        ("loss", &["10%", "10.5%"]),
        ("delay", &["1010us", "1020us"]),
        ("jitter", &["1ms", "2ms"]),
        ("duplicate", &["20%"]),
        ("reorder", &["20%"]),
        ("corrupt", &["20%"]),
        ("kill", &["3", "4", "25%"]),
        ("start", &["3", "4"]),
        ("add", &["1", "2"]),
        ("pause", &["5", "6"]),
        ("resume", &["5", "6"]),
        ("remove", &["7", "25%"]),
        ("rewire", &["2-3", "3-4"]),
        ("set-strategy", &["flood", "tree"]),
        ("partition", &["1-2", "1-3"]),
        ("heal", &["true"]),
    ];

    /// An index into [`VALUES`], one of its values, and the time of a fault in microseconds.
    type Setting = (usize, &'static str, u32);

    /// The case with these settings, unless it is refused. The last value of a key counts.
    fn case(settings: &[Setting]) -> Option<Case> {
        let mut by_key = BTreeMap::from([("num-nodes", ("8", 0)), ("time-limit", ("8s", 0))]);
        by_key.extend(settings.iter().map(|(key, value, at)| (VALUES[*key].0, (*value, *at))));
        let mut entries = Vec::new();
        for (key, (value, at)) in by_key {
            entries.push((key, value.to_owned()));
            if crate::experiment::timeline::KEYS.iter().any(|(fault, _)| *fault == key) {
                entries.push(("at", format!("{at}us")));
            }
        }
        let scenario = Scenario::deserialize(MapDeserializer::<_, Error>::new(entries.into_iter()));
        Case::new(Vec::new(), scenario.unwrap(), Backend::Simulator, 1).ok()
    }

    fn result(case: &Case) -> String {
        let experiment = case.experiment(1).unwrap();
        let mut outcome = experiment.run_with(&case.topology.graph, &case.workload(&experiment));
        outcome.iter_mut().for_each(|outcome| outcome.incidents.clear());
        format!("{outcome:?}")
    }

    fn setting() -> impl Strategy<Value = Setting> {
        (0..VALUES.len(), 0..12_usize, prop::sample::select(&[0, 1_010, 1_020][..]))
            .prop_map(|(key, value, at)| (key, VALUES[key].1[value % VALUES[key].1.len()], at))
    }

    #[test]
    fn every_key_is_drawn() {
        let drawn: BTreeSet<&str> = VALUES.iter().map(|(key, _)| *key).collect();
        assert_eq!(drawn, scenario::keys().collect());
    }

    /// The node would have restarted, so the event has an effect.
    #[test]
    fn event_names_a_node_that_churn_had_already_crashed() {
        let key = |name| VALUES.iter().position(|(key, _)| *key == name).unwrap();
        let describe = |node| {
            let case = case(&[(key("churn"), "50%/s", 0), (key("kill"), node, 1_010)]).unwrap();
            lines(&[], &[case], 1).unwrap()
        };
        let distinct = BTreeSet::from(["1", "2", "3", "4", "5", "6", "7", "8"].map(describe));
        assert_eq!(distinct.len(), 8);
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(12))]

        /// Sets each key to each of its values, in a random scenario.
        #[test]
        #[ignore = "slow"]
        fn an_option_that_changes_the_result_changes_the_description(
            base in prop::collection::vec(setting(), 0..8),
            runs in 1..=2_u32,
        ) {
            let mut variants = vec![base.clone()];
            for (key, (_, values)) in VALUES.iter().enumerate() {
                let settings = values.iter().flat_map(|it| [0, 1_010, 1_020].map(|at| (key, *it, at)));
                variants.extend(settings.map(|setting| [&base[..], &[setting]].concat()));
            }
            let mut seen: BTreeMap<Vec<String>, Vec<Case>> = BTreeMap::new();
            for case in variants.iter().filter_map(|settings| case(settings)) {
                let description = lines(&[], std::slice::from_ref(&case), runs).unwrap();
                let same = seen.entry(description).or_default();
                if same.iter().all(|other| other.scenario != case.scenario) {
                    same.push(case);
                }
            }
            for (description, cases) in seen.iter().filter(|(_, cases)| cases.len() > 1) {
                let expected = result(&cases[0]);
                for case in &cases[1..] {
                    let both = (&cases[0].scenario, &case.scenario);
                    prop_assert!(result(case) == expected, "{description:?} is both of {both:?}");
                }
            }
        }
    }
}
