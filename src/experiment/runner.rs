//! Many runs of one case or several, on all cores.
//!
//! Each run follows from its case and its seed alone. Sorted by their numbers, they are the same on any number of cores.

use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::thread;
use std::time::Duration;

use crossbeam_channel::{RecvTimeoutError, Sender, unbounded};

use super::case::{Case, Planned, Run, WHOLE, World};
use super::conditions::memory_left;
use super::processes;
use crate::cli::interrupt::Interrupt;
use crate::cli::progress::Progress;
use crate::cli::{Error, output};

/// How often the progress is drawn anew.
const LOOK_INTERVAL: Duration = Duration::from_millis(100);
/// Tells each remarkable thing about the topologies of these cases once.
pub(crate) fn tell_notes(cases: &[Case]) {
    let mut notes: Vec<&String> = cases.iter().flat_map(|case| &case.chosen.notes).collect();
    notes.sort_unstable();
    notes.dedup();
    notes.into_iter().for_each(|note| output::note(note));
}

/// Does these runs, each in its world. Simulated ones come first, on all cores. Node N of a network of processes owns port
/// origin + N; where no origin is given, free ones are looked for.
pub(crate) fn run_all(
    cases: &[Case],
    runs: &[Planned],
    (interrupt, ports_origin): (&Interrupt, Option<u16>),
    mut take: impl FnMut(Run) -> Result<(), Error>,
) -> Result<(), Error> {
    let is_simulated = |run: &Planned| cases[run.case].world == World::Simulated;
    let (simulated, real): (Vec<Planned>, Vec<Planned>) =
        runs.iter().partition(|run| is_simulated(run));
    on_all_cores(cases, &simulated, interrupt, &mut take)?;
    processes::run_each(cases, &real, (interrupt, ports_origin), &mut take)
}

/// Simulates as many runs at a time as there are cores, and memory. Hands each on as it is done; ends early, without an error, if
/// it is interrupted.
pub(crate) fn on_all_cores(
    cases: &[Case],
    runs: &[Planned],
    interrupt: &Interrupt,
    mut take: impl FnMut(Run) -> Result<(), Error>,
) -> Result<(), Error> {
    let cores = thread::available_parallelism().map_or(1, usize::from);
    let needed = cases.iter().map(Case::memory_needed).max().unwrap_or(0).max(1);
    let fitting = usize::try_from(memory_left() / needed).unwrap_or(usize::MAX);
    let workers = cores.min(fitting).min(runs.len()).max(1);
    let (next, done) = (AtomicUsize::new(0), AtomicU64::new(0));
    let (tell, told) = unbounded();
    let work = |tell: Sender<Result<Run, Error>>| {
        while !interrupt.seen() {
            let at = next.fetch_add(1, Ordering::Relaxed);
            let Some(planned) = runs.get(at) else { return };
            let mut before = 0;
            let show = |now: u64| {
                // Nodes that die take their messages along.
                done.fetch_add(now.saturating_sub(before), Ordering::Relaxed);
                before = now.max(before);
            };
            let run = cases[planned.case].simulate(*planned, interrupt, show);
            let Some(run) = run.transpose() else { return };
            if run.is_err() {
                next.store(runs.len(), Ordering::Relaxed);
            }
            // Nobody listens any more after another one failed.
            let _ = tell.send(run);
        }
    };
    thread::scope(|scope| {
        for _ in 0..workers {
            let tell = tell.clone();
            let worker = thread::Builder::new().name("simulation".into());
            let worker = worker.spawn_scoped(scope, || work(tell));
            worker.map_err(|error| Error::no_thread("cannot simulate several runs", &error))?;
        }
        drop(tell);
        let mut progress = Progress::of_work("simulating");
        loop {
            match told.recv_timeout(LOOK_INTERVAL) {
                Ok(run) => {
                    if let Err(error) = run.and_then(&mut take) {
                        next.store(runs.len(), Ordering::Relaxed);
                        return Err(error);
                    }
                }
                Err(RecvTimeoutError::Disconnected) => return Ok(()),
                Err(RecvTimeoutError::Timeout) => {}
            }
            progress.show(done.load(Ordering::Relaxed), runs.len() as u64 * WHOLE);
        }
    })
}
