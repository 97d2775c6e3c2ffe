//! The simulator backend.

use gossip_sim::analysis::summary::Measured;
use gossip_sim::simulator::experiment::{Ending, Outcome, Running};

use super::case::{Case, PlannedRun, Run, Shortfall};
use super::error::Error;
use super::observer::Observer;

/// The progress of one complete run.
pub(super) const PROGRESS_MAX: u64 = 1_000;

/// Simulates one run, reporting progress up to [`PROGRESS_MAX`]. Returns `None` if cancelled.
pub(super) fn run(
    case: &Case,
    planned: PlannedRun,
    observer: &dyn Observer,
    mut on_progress: impl FnMut(u64),
) -> Result<Option<Run>, Error> {
    let experiment = case.experiment(planned.seed)?;
    let graph = case.topology.graph_for(experiment.seeds.graph)?;
    let outcome = drive(&mut experiment.begin(&graph), planned.seed, observer, |running| {
        let (done, total) = running.progress();
        on_progress(done * PROGRESS_MAX / total.max(1));
        Ok::<_, Error>(())
    })?;
    on_progress(PROGRESS_MAX);
    if outcome.ending == Ending::Interrupted {
        return Ok(None);
    }
    let shortfall = shortfall(&outcome);
    let measured = Measured::of(outcome.into(), &experiment.spreading);
    Ok(Some(Run { planned, measured, shortfall, hop_times_us: Vec::new() }))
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
        },
        None if outcome.unsent > 0 => Shortfall::Unsent { after, messages: outcome.unsent },
        None => Shortfall::Unrecovered { after },
    })
}
