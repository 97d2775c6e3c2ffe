//! Warns about options that have no effect.
//!
//! A share of 0 % is not reported: it is the baseline of a sweep.

use std::time::Duration;

use gossip_protocol::{Effect, RoundPhase, StrategyChoice};
use gossip_sim::simulator::experiment::{Chosen, Churn, Experiment, Incident, Outcome};

use super::description::attributed;
use super::{incidents, workload};
use crate::cli::render::time::{exact, span};
use crate::cli::render::{count, listing};
use crate::cli::{Error, output};
use crate::experiment::timeline::Entry;
use crate::experiment::workload::{Classes, with_added};
use crate::experiment::{Case, Run, Scenario};

/// The most runs of a case that are planned to find out whether a random fault ever hits a node.
const PLANNED_RUNS_MAX: u32 = 100;
/// With more empty regions than this, they are counted instead of named.
const NAMED_MAX: usize = 6;

/// Warns about what is known before `runs` runs of each case.
pub(crate) fn warn_before(axes: &[String], cases: &[Case], runs: u32) -> Result<(), Error> {
    if cases.iter().any(Case::lacks_input) {
        return Ok(());
    }
    inapplicable(cases).iter().for_each(|text| output::warn(text));
    let of_case = |case: &Case| -> Result<_, Error> {
        let experiment = case.experiment(case.first_seed)?;
        Ok([empty_classes(case, &experiment), idle_faults(case, &experiment, runs)?].concat())
    };
    warn(axes, cases, &cases.iter().map(of_case).collect::<Result<Vec<_>, _>>()?);
    Ok(())
}

/// Warns about events that came too late in all of a case's `runs`.
pub(crate) fn warn_after(axes: &[String], cases: &[Case], runs: &[Run]) -> Result<(), Error> {
    if cases.iter().any(Case::lacks_input) {
        return Ok(());
    }

    let mut deliveries = vec![Vec::new(); cases.len()];
    for Run { planned, metrics, .. } in runs {
        let micros = metrics.value("last_delivery_us");
        // An unknown count, which a results folder may hold, is the largest number.
        let reached = metrics.messages.iter().map(|message| message.reached);
        deliveries[planned.case].push(Deliveries {
            count: reached.fold(0, u64::saturating_add),
            slowest: micros.map(|it| Duration::from_micros(it.ceil() as u64)),
        });
    }

    let late = cases.iter().zip(&deliveries).map(|(case, runs)| late_events(case, runs));
    warn(axes, cases, &late.collect::<Result<Vec<_>, _>>()?);
    Ok(())
}

/// Like [`warn_after`], for a single run.
pub(crate) fn warn_after_run(case: &Case, outcome: &Outcome) -> Result<(), Error> {
    let count = outcome.messages.iter().map(|message| message.reached).sum();
    let run = Deliveries { count, slowest: outcome.spread.latency(1.0) };
    warn(&[], std::slice::from_ref(case), &[late_events(case, &[run])?]);
    Ok(())
}

/// The deliveries of all messages of a run.
#[derive(Clone, Copy)]
struct Deliveries {
    count: u64,
    slowest: Option<Duration>,
}

fn warn(axes: &[String], cases: &[Case], texts: &[Vec<String>]) {
    attributed(axes, cases, texts).iter().for_each(|text| output::warn(text));
}

/// The options that apply to none of the cases that set them.
fn inapplicable(cases: &[Case]) -> Vec<String> {
    let mut warnings = Vec::new();
    let mut check =
        |option: &str, is_set: &dyn Fn(&Scenario) -> bool, applies: fn(&Case) -> bool, why| {
            let mut setting = cases.iter().filter(|case| is_set(&case.scenario)).peekable();
            if setting.peek().is_some() && !setting.any(applies) {
                warnings.push(format!("{option} has no effect: {why}"));
            }
        };

    check(
        "relays",
        &|it| it.relays > 1,
        |case| {
            case.scenario
                .strategies()
                .any(|it| it == StrategyChoice::default() || !it.is_built_in())
        },
        "it applies only to flood without a ttl",
    );
    check(
        "round-phase",
        &|it| it.spreading.round_phase == RoundPhase::Aligned,
        |case| uses_other_than(case, &["flood", "push", "tree"]),
        "the strategy has no rounds",
    );
    check(
        "a warm-up of several messages",
        &|it| it.warm_up() > 1,
        |case| {
            let experiment = case.experiment(case.first_seed).ok();
            experiment.is_none_or(|it| case.workload(&it).sends_warm_up(&it))
        },
        "they are sent only if they are large or the strategy learns routes",
    );
    check(
        "interval",
        &|it| it.interval != Scenario::default().interval,
        |case| case.scenario.messages > 1 || case.scenario.workload.churn().is_some(),
        "there is only one message",
    );
    check(
        "downtime",
        &|it| it.workload.downtime.is_some(),
        |case| case.scenario.workload.churn().is_some(),
        "there is no churn",
    );

    let is_file: fn(&Case) -> bool = |case| case.scenario.topology.is_file();
    let has_input: fn(&Case) -> bool =
        |case| case.scenario.topology.is_file() || case.scenario.workload.regions.is_some();
    let mut options: Vec<&str> =
        cases.iter().flat_map(|it| it.scenario.topology.file_options()).map(|it| it.0).collect();
    options.sort_unstable();
    options.dedup();
    for option in options {
        let is_set = |it: &Scenario| it.topology.file_options().iter().any(|it| it.0 == option);
        let applies = if option == "encoding" { has_input } else { is_file };
        check(option, &is_set, applies, "it applies to files only");
    }

    let why = "there is neither a table of regions nor a topology file";
    check("round-trip", &|it| it.workload.table_options.round_trip.is_some(), has_input, why);
    check("latency-unit", &|it| it.workload.table_options.unit.is_some(), has_input, why);
    check("latency-column", &|it| it.workload.table_options.column.is_some(), has_input, why);

    let lacks_latency = |case: &Case| !case.topology.has_all_latencies();
    let why = "it gives each link a latency";
    let has_other_links = |case: &Case| {
        !case.topology.has_all_latencies() || case.scenario.spreading(&case.topology).healing
    };
    check("on the links of the file, delay", &|it| it.timeline.has_delay(), has_other_links, why);
    check(
        "on the links of the file, regions",
        &|it| it.workload.regions.is_some(),
        lacks_latency,
        why,
    );
    warnings
}

/// Whether the case ever runs a strategy that is none of these.
fn uses_other_than(case: &Case, names: &[&str]) -> bool {
    let is_other = |strategy: &StrategyChoice| !names.contains(&strategy.name());
    let sets_other = |entry: &Entry| matches!(entry, Entry::Incident(Incident::SetStrategy(strategy)) if is_other(strategy));
    is_other(&case.scenario.strategy) || case.scenario.timeline.0.iter().any(sets_other)
}

/// The classes of nodes whose share rounds to no node.
fn empty_classes(case: &Case, experiment: &Experiment) -> Vec<String> {
    fn empty<T>(classes: &Classes<T>, nodes: u32) -> impl Iterator<Item = (&T, &Chosen)> {
        let all = classes.iter().zip(classes.sizes(nodes));
        let empty = all.filter(|(class, size)| *size == 0 && class.nodes != Chosen::Share(0.0));
        empty.map(|(class, _)| (&class.value, &class.nodes))
    }

    let spec = &case.scenario.workload;
    let nodes = with_added(experiment, case.topology.nodes());
    let among = count(nodes, "node");
    let warning = |what: String, share: &Chosen| {
        format!("{what} has no effect: {} rounds to 0 of {among}", workload::nodes(share))
    };

    let mut warnings = Vec::new();
    for (option, classes) in [("uplink", &spec.uplink), ("downlink", &spec.downlink)] {
        for (rate, share) in classes.iter().flat_map(|classes| empty(classes, nodes)) {
            warnings.push(warning(format!("{option} {}", workload::rate(*rate)), share));
        }
    }
    if spec.queue.is_some() && spec.bandwidth_source(&case.topology).is_none() {
        warnings.push("queue has no effect without --uplink or --downlink".into());
    }
    if let Some(class) = spec.non_relaying_class() {
        warnings.extend(empty(&class, nodes).map(|(_, it)| warning("non-relaying".into(), it)));
    }

    if let Some(regions) = spec.region_classes() {
        let names: Vec<&String> = empty(&regions, nodes).map(|(name, _)| name).collect();
        let named =
            if names.len() > NAMED_MAX { "".into() } else { format!(" ({})", listing(&names)) };
        let number = names.len();
        let all = regions.iter().len();
        let text =
            format!("no node is in {number} of {all} regions{named}: there are only {among}");
        warnings.extend((number > 0).then_some(text));
    }
    warnings
}

/// The events and the churn that change nothing in any run.
fn idle_faults(case: &Case, experiment: &Experiment, runs: u32) -> Result<Vec<String>, Error> {
    let scheduled = &experiment.incidents;
    let selects = |event: &Incident| event.chosen().is_some_and(|it| *it != Chosen::Share(0.0));
    let mut idle: Vec<usize> =
        (0..scheduled.len()).filter(|it| selects(&scheduled[*it].1)).collect();
    let mut idle_churn = case.scenario.workload.churn().is_some();

    let planned = runs.min(PLANNED_RUNS_MAX);
    for run in 0..u64::from(planned) {
        if idle.is_empty() && !idle_churn {
            break;
        }
        let faults = case.faults(case.first_seed + run)?;
        idle.retain(|it| faults.events[*it].1.chosen() == Some(&Chosen::Nodes(Vec::new())));
        idle_churn &= faults.crashes + faults.down_at_start == 0;
    }

    let scope = if planned < runs { format!(" in the first {planned} runs") } else { "".into() };
    let warning = |index: usize| {
        format!("{} has no effect{scope}: it applies to no node", name(&scheduled[index]))
    };
    let mut warnings: Vec<String> = idle.into_iter().map(warning).collect();
    if idle_churn {
        warnings.push(format!(
            "churn has no effect{scope}: it lasts {} and crashes no node; raise messages or \
             interval to make it last longer",
            exact(Churn::period(experiment))
        ));
    }

    let mut is_faulty = experiment.effect != Effect::default();
    for event in scheduled {
        match event.1 {
            Incident::Heal if !std::mem::take(&mut is_faulty) => warnings.push(format!(
                "{} has no effect: there is no partition or link fault",
                name(event)
            )),
            Incident::Partition(_) | Incident::Links { .. } => is_faulty = true,
            _ => {}
        }
    }
    Ok(warnings)
}

/// The events that came after every node had every message, in each of the `runs`.
fn late_events(case: &Case, runs: &[Deliveries]) -> Result<Vec<String>, Error> {
    let experiment = case.experiment(case.first_seed)?;
    let Experiment { incidents, interval, messages, .. } = &experiment;

    // Otherwise an event may be the very reason why deliveries stopped.
    let all = u64::from(with_added(&experiment, case.topology.nodes())) * u64::from(*messages);
    let slowest = runs.iter().map(|run| run.slowest.filter(|_| run.count >= all));
    let slowest = slowest.collect::<Option<Vec<_>>>().and_then(|all| all.into_iter().max());
    let Some(slowest) = slowest else { return Ok(Vec::new()) };
    let end = *interval * (messages - 1) + slowest;

    // Nodes that start or are added fetch the messages, under the conditions of that time.
    let is_late = |(at, event): &&(Duration, Incident)| {
        *at > end && !matches!(event, Incident::Start(_) | Incident::Add(_))
    };
    let late: Vec<String> = incidents.iter().rev().take_while(is_late).map(name).collect();
    let warning =
        |name| format!("{name} affects no delivery: all were made by {} into the run", span(end));
    Ok(late.into_iter().rev().map(warning).collect())
}

/// `kill after 2.0 s`.
fn name((after, event): &(Duration, Incident)) -> String {
    let option = incidents::option(event).unwrap_or("the change of links");
    format!("{option} {}", incidents::when(*after))
}
