//! The simulator backend.

use std::sync::Arc;
use std::time::Duration;

use gossip_sim::analysis::accounting::IdleRate;
use gossip_sim::analysis::run_metrics::RunMetrics;
use gossip_sim::simulator::experiment::{Ending, IdleWindow, Outcome, Running};
use gossip_sim::simulator::{Simulation, Violation};

use super::case::{Case, PlannedRun, Run, Shortfall, refusal};
use super::error::Error;
use super::observer::{Observer, unless_cancelled};

/// The progress of one complete run.
pub(super) const PROGRESS_MAX: u64 = 1_000;
/// The simulated time between checks for cancellation while the network idles.
const IDLE_STEP: Duration = Duration::from_millis(1);
/// A network with up to this many links is set up in milliseconds, which is not worth a thread.
const QUICK_SETUP_LINKS: usize = 10_000;

/// Simulates one run, reporting progress up to [`PROGRESS_MAX`]. Returns `None` if cancelled.
pub(super) fn run(
    case: &Case,
    planned: PlannedRun,
    observer: &dyn Observer,
    mut on_progress: impl FnMut(u64),
) -> Result<Option<Run>, Error> {
    let experiment = case.experiment(planned.seed)?;
    let workload = case.workload(&experiment);

    let begin = {
        let topology = Arc::clone(&case.topology);
        let experiment = experiment.clone();
        let workload = workload.clone();
        move || {
            let graph = topology.graph_for(experiment.seeds.graph);
            graph.map(|graph| experiment.begin_with(&graph, &workload))
        }
    };
    let is_quick = case.topology.graph.edge_count() <= QUICK_SETUP_LINKS;
    let running = if is_quick { Some(begin()) } else { unless_cancelled(observer, begin)? };
    let Some(mut running) = running.transpose()? else { return Ok(None) };

    let outcome = drive(&mut running, planned.seed, observer, |running| {
        let (done, total) = running.progress();
        on_progress(done * PROGRESS_MAX / total.max(1));
        Ok::<_, Error>(())
    })?;
    if observer.is_cancelled() {
        return Ok(abandon(running));
    }

    let mut accounting = running.accounting();
    refusal::check_drops(case, &accounting)?;
    let idle_window = case.idle_window(planned.seed, &experiment, &workload);
    let mut simulation = running.into_simulation();
    if let Some(window) = idle_window.filter(|_| outcome.ending == Ending::Quiet) {
        accounting.idle = measure_idle(&mut simulation, window, observer)
            .map_err(|violation| Error::Violation { seed: planned.seed, violation })?;
    }
    on_progress(PROGRESS_MAX);
    if observer.is_cancelled() {
        return Ok(abandon(simulation));
    }

    let shortfall = shortfall(&outcome);
    let metrics = RunMetrics::of(outcome.into(), &accounting, &experiment.spreading);
    Ok(Some(Run {
        planned,
        metrics,
        shortfall,
        hop_times_us: Vec::new(),
        version: Run::THIS_VERSION,
    }))
}

/// Leaks a cancelled run. The process is about to exit, and freeing each node can take seconds.
fn abandon(network: impl Sized) -> Option<Run> {
    std::mem::forget(network);
    None
}

/// Keeps a quiet network running to measure its idle traffic. Stops early if cancelled.
fn measure_idle(
    simulation: &mut Simulation,
    window: IdleWindow,
    observer: &dyn Observer,
) -> Result<Option<IdleRate>, Violation> {
    let mut idle_after = |time| {
        simulation.run_until(time, IDLE_STEP, |_| observer.is_cancelled())?;
        Ok(simulation.traffic_by_purpose().idle)
    };
    let before = idle_after(window.settle)?;
    let sent = idle_after(window.length)? - before;
    Ok(IdleRate::of(sent, simulation.living().len(), window.length))
}

/// Steps a simulation until it ends or is cancelled, calling `on_step` after each step. `seed`
/// identifies the run in errors.
pub(crate) fn drive<E: From<Error>>(
    running: &mut Running,
    seed: u64,
    observer: &dyn Observer,
    mut on_step: impl FnMut(&mut Running) -> Result<(), E>,
) -> Result<Outcome, E> {
    loop {
        let ending = running.go_on().map_err(|violation| Error::Violation { seed, violation })?;
        on_step(running)?;
        if let Some(ending) = ending.or(observer.is_cancelled().then_some(Ending::Interrupted)) {
            return Ok(running.outcome(ending));
        }
    }
}

/// The first failed delivery of a run, if any.
pub(crate) fn shortfall(outcome: &Outcome) -> Option<Shortfall> {
    if outcome.everywhere_after.is_some() {
        return None;
    }
    let after = outcome.elapsed;
    Some(match outcome.messages.iter().find(|message| message.reached < message.nodes) {
        Some(message) => Shortfall::Unreached {
            after: Some(after),
            id: message.id,
            reached: message.reached,
            nodes: message.nodes,
            is_cut_off: outcome.ending == Ending::Quiet && outcome.unsent == 0,
        },
        None if outcome.unsent > 0 => Shortfall::Unsent { after, messages: outcome.unsent },
        // A node that had every message has restarted, and is cut off now.
        None if outcome.ending == Ending::Quiet => return None,
        None => Shortfall::Unrecovered { after },
    })
}
