//! What a case meant to the release that made its stored runs.
//!
//! Defaults have changed, and so has the reading of inputs. Earlier runs keep their conditions, and
//! are not combined with new ones if those would differ.

use std::sync::Arc;
use std::time::Duration;

use gossip_protocol::{PartnerChoice, StrategyChoice};
use gossip_sim::simulator::experiment::script::Operation;
use gossip_sim::simulator::experiment::{Incident, RTTS_PER_ROUND};
use gossip_sim::topology::Kind;
use gossip_sim::topology::file::Release;

use super::case::{Backend, Case, Run};
use super::error::{Change, Error};
use super::scenario::{NODES_DEFAULT, Scenario};
use super::stored_conditions;
use super::timeline::Entry;
use super::topology::BuiltTopology;
use super::workload::Hosting;

/// The default time limit up to release 0.1.9, which counted from the first message.
const FIXED_TIME_LIMIT: Duration = Duration::from_secs(60);

/// Gives the cases the defaults and inputs that their `runs` had. No case may run afterwards.
pub(super) fn restore(cases: &mut [Case], runs: &[Run]) {
    stored_conditions::restore(cases, runs);

    // Earlier runs are stored beside new ones only if they have the current meaning.
    if let Some(latest) = runs.iter().map(release).max() {
        cases.iter_mut().for_each(|case| restore_defaults(case, latest));
    }
}

/// Finds a stored run of an earlier release that a new run of its case would not repeat.
pub(super) fn find_change<'a>(
    cases: &[Case],
    runs: &'a [Run],
) -> Result<Option<(&'a Run, Change)>, Error> {
    let earlier: Vec<&Run> = runs.iter().filter(|run| release(run) < Release::Current).collect();
    if earlier.is_empty() {
        return Ok(None);
    }
    let mut stored = cases.to_vec();
    stored_conditions::restore(&mut stored, runs);

    let is_alike =
        |a: &&Run, b: &&Run| (a.planned.case, release(a)) == (b.planned.case, release(b));
    for alike in earlier.chunk_by(is_alike) {
        let run = alike[0];
        let mut then = stored[run.planned.case].clone();
        restore_defaults(&mut then, release(run));

        if let Some(change) = compare(&then, &cases[run.planned.case], alike)? {
            return Ok(Some((run, change)));
        }
    }
    Ok(None)
}

/// Whether this release made the run, or one that means the same by each case.
pub(super) fn is_current(run: &Run) -> bool {
    release(run) == Release::Current
}

fn release(run: &Run) -> Release {
    Release::of(run.version.as_deref())
}

/// Sets the options that the case leaves open as `release` did.
fn restore_defaults(case: &mut Case, release: Release) {
    let scenario = &mut case.scenario;
    if release <= Release::V0_1_9 {
        scenario.spreading.healing.get_or_insert(true);
        scenario.time_limit.get_or_insert(FIXED_TIME_LIMIT);
        scenario.workload.hosts.get_or_insert(Hosting::Shared);
        scenario.workload.lead_in.get_or_insert(Duration::ZERO);
    }

    if release <= Release::V0_2_0 {
        let healed = healed_in_0_2(scenario, &case.topology);
        scenario.spreading.healing.get_or_insert(healed);
        scenario.warm_up.get_or_insert(0);
        restore_rounds(scenario);
        if has_fewer_nodes(scenario) {
            case.topology = Arc::new(BuiltTopology::unknown(&scenario.spreading));
        }
    }

    if release == Release::V0_1_0 {
        case.is_delayed = case.backend == Backend::Simulator || scenario.timeline.has_delay();
        if scenario.strategy.name() == "tree" {
            let fixed = format!("{:#}", scenario.strategy)
                .replace("graft-timeout=auto", "graft-timeout=100ms")
                .replace("graft-retry=auto", "graft-retry=50ms");
            scenario.strategy = fixed.parse().expect("both values are in range");
        }
    }
}

/// The default overlay of release 0.2.0, which depended on the faults.
fn healed_in_0_2(scenario: &Scenario, topology: &BuiltTopology) -> bool {
    let needs_healing = scenario.has_outages()
        || scenario.timeline.adds_nodes()
        || scenario.workload.non_relaying.is_some();

    (topology.kind == Kind::Full && topology.partners == PartnerChoice::Everybody)
        || scenario.names_datagram()
        || (needs_healing && !topology.has_latencies())
}

/// Gives every default round the shortest length that it can have now.
fn restore_rounds(Scenario { strategy, timeline, workload, .. }: &mut Scenario) {
    let of_events = timeline.0.iter_mut().filter_map(|entry| match entry {
        Entry::Incident(Incident::SetStrategy(strategy)) => Some(strategy),
        _ => None,
    });
    let script = Arc::make_mut(&mut workload.script).iter_mut();
    let of_script = script.filter_map(|step| match &mut step.operation {
        Operation::SetStrategy { strategy } => Some(&mut strategy.0),
        _ => None,
    });

    for strategy in of_events.chain(of_script).chain([strategy]) {
        *strategy = strategy.with_default_round(Duration::ZERO);
    }
}

/// Whether the scenario has the default size of a network of processes, which used to be larger.
fn has_fewer_nodes(scenario: &Scenario) -> bool {
    scenario.num_nodes.is_none()
        && scenario.default_nodes != NODES_DEFAULT
        && !scenario.topology.is_file()
}

/// The first difference between a case as its `runs` had it, and as it is now.
fn compare(then: &Case, now: &Case, runs: &[&Run]) -> Result<Option<Change>, Error> {
    if has_fewer_nodes(&now.scenario) {
        return Ok(Some(Change::ProcessCount));
    }
    if !has_same_inputs(then, now) {
        return Ok(Some(Change::Inputs));
    }

    let heals = |case: &Case| case.scenario.spreading(&case.topology).healing;
    let hosting = |case: &Case| case.scenario.workload.hosting(&case.topology);
    let churn = |case: &Case| case.scenario.workload.churn();
    let changes = [
        (Change::Overlay { healed: heals(then) }, heals(then) != heals(now)),
        (Change::Hosts, now.backend == Backend::Simulator && hosting(then) != hosting(now)),
        (Change::Churn, churn(then) != churn(now)),
        (Change::TimeLimit, was_cut_short(then, now, runs)?),
        (Change::ProcessDelay, then.is_delayed != now.is_delayed),
        (Change::WarmUp, warms_up(then)? != warms_up(now)?),
        (Change::Rounds, rounds(then)? != rounds(now)?),
        (Change::GraftTimeouts, then.strategy() != now.strategy()),
    ];
    Ok(changes.into_iter().find(|(_, differs)| *differs).map(|(change, _)| change))
}

fn warms_up(case: &Case) -> Result<bool, Error> {
    let experiment = case.experiment(case.first_seed)?;
    Ok(experiment.warm_up > 0 && case.workload(&experiment).sends_warm_up(&experiment))
}

/// The round of each strategy that the case runs.
fn rounds(case: &Case) -> Result<Vec<Option<Duration>>, Error> {
    let needed = RTTS_PER_ROUND * case.scenario.longest_rtt(&case.experiment(case.first_seed)?);
    let round = |strategy: StrategyChoice| strategy.with_default_round(needed).round();
    Ok(case.scenario.strategies().map(round).collect())
}

fn has_same_inputs(then: &Case, now: &Case) -> bool {
    let latencies = |case: &Case| case.scenario.workload.matrix().map(|it| it.latencies.clone());
    let (old, new) = (&then.topology, &now.topology);

    !then.lacks_input()
        && !now.lacks_input()
        && latencies(then) == latencies(now)
        && (old.nodes(), old.graph.edge_count()) == (new.nodes(), new.graph.edge_count())
        && (&old.particulars.links, &old.hosts) == (&new.particulars.links, &new.hosts)
}

/// Whether the time limit of that time ended the plan or a run, and now would not in the same way.
fn was_cut_short(then: &Case, now: &Case, runs: &[&Run]) -> Result<bool, Error> {
    let mut plan = now.experiment(now.first_seed)?;
    plan.within = then.scenario.time_limit();
    let was_unfinished =
        |run: &&Run| run.metrics.value("missed_pending").is_some_and(|share| share > 0.0);

    Ok(plan.messages_within_limit() < plan.messages
        || (plan.within != now.scenario.time_limit() && runs.iter().any(was_unfinished)))
}
