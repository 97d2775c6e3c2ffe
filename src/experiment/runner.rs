//! Executes many runs: simulated ones in parallel, and those on processes one at a time.
//!
//! A simulated run depends only on its case and seed, so the results do not depend on the number
//! of cores.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::thread;
use std::time::Duration;

use crossbeam_channel::{RecvTimeoutError, Sender, unbounded};
use gossip_node::runtime::clock;

use super::case::{Backend, Case, PlannedRun, Run};
use super::error::Error;
use super::observer::Observer;
use super::{memory, processes, simulator};

/// How often progress is reported.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(100);
/// How long [`Runner::estimate`] keeps starting trial runs on each backend.
const TRIAL_TIME: Duration = Duration::from_secs(3);
/// The approximate number of trial runs on each backend.
const TRIAL_RUNS: usize = 16;

/// Executes runs on their backends.
#[derive(Clone, Copy)]
pub(crate) struct Runner<'a> {
    pub(crate) observer: &'a dyn Observer,
    /// On processes, node N listens on this port plus N. `None` searches for free ports.
    pub(crate) ports_origin: Option<u16>,
}

impl Runner<'_> {
    /// Executes `runs` and returns them sorted by number. Cancellation is not an error: the runs
    /// that completed are returned.
    pub(crate) fn collect(self, cases: &[Case], runs: &[PlannedRun]) -> Result<Vec<Run>, Error> {
        let messages = runs.iter().map(|run| u64::from(cases[run.case].scenario.messages));
        memory::check_results(runs.len() as u64, messages.sum())?;
        cases.iter().try_for_each(processes::check)?;
        let mut completed = Vec::new();
        self.for_each(cases, runs, |run| {
            completed.push(run);
            Ok(())
        })?;
        completed.sort_by_key(|run| run.planned.number);
        Ok(completed)
    }

    /// Executes `runs`, the simulated ones first, and passes each to `on_run` as it completes.
    /// Stops at the first error, or without one when cancelled.
    pub(super) fn for_each(
        self,
        cases: &[Case],
        runs: &[PlannedRun],
        on_run: impl FnMut(Run) -> Result<(), Error>,
    ) -> Result<(), Error> {
        check_memory(cases, runs)?;
        self.execute(cases, runs, on_run)
    }

    fn execute(
        self,
        cases: &[Case],
        runs: &[PlannedRun],
        mut on_run: impl FnMut(Run) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let (simulated, real): (Vec<PlannedRun>, Vec<PlannedRun>) =
            runs.iter().partition(|run| cases[run.case].backend == Backend::Simulator);
        self.simulate(cases, &simulated, &mut on_run)?;
        processes::run_each(cases, &real, self.observer, self.ports_origin, &mut on_run)
    }

    /// Estimates how long `runs` take, by timing an evenly spaced sample of them.
    pub(crate) fn estimate(self, cases: &[Case], runs: &[PlannedRun]) -> Result<Duration, Error> {
        check_memory(cases, runs)?;

        let mut total = Duration::ZERO;
        for (backend, parallelism) in [(Backend::Simulator, cores()), (Backend::Processes, 1)] {
            let runs: Vec<&PlannedRun> =
                runs.iter().filter(|run| cases[run.case].backend == backend).collect();

            let began = clock::now().monotonic;
            let elapsed = || clock::now().monotonic.since(began);
            let mut trials = 0;
            for run in runs.iter().step_by((runs.len() / TRIAL_RUNS).max(1)) {
                self.execute(cases, &[**run], |_| Ok(()))?;
                trials += 1;
                if elapsed() > TRIAL_TIME || self.observer.is_cancelled() {
                    break;
                }
            }

            let scale = runs.len() as f64 / f64::from(trials.max(1)) / parallelism as f64;
            total += elapsed().mul_f64(scale);
        }
        Ok(total)
    }

    /// Simulates as many runs at a time as cores and memory allow.
    fn simulate(
        self,
        cases: &[Case],
        runs: &[PlannedRun],
        on_run: &mut dyn FnMut(Run) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let needed = cases.iter().map(|case| memory::needed_bytes(&case.scenario, &case.topology));
        let workers = memory::fitting_runs(needed.max().unwrap_or(0), cores().min(runs.len()));

        let next = AtomicUsize::new(0);
        let done = AtomicU64::new(0);
        let (sender, results) = unbounded();
        let work = |sender: Sender<Result<Run, Error>>| {
            while !self.observer.is_cancelled() {
                let Some(planned) = runs.get(next.fetch_add(1, Ordering::Relaxed)) else { return };

                let mut reported = 0;
                let on_progress = |now: u64| {
                    // A run's progress can fall: nodes that crash lose their messages.
                    done.fetch_add(now.saturating_sub(reported), Ordering::Relaxed);
                    reported = now.max(reported);
                };
                let run =
                    simulator::run(&cases[planned.case], *planned, self.observer, on_progress);

                let Some(run) = run.transpose() else { return };
                if run.is_err() {
                    next.store(runs.len(), Ordering::Relaxed);
                }
                // Results are ignored once another run has failed.
                let _ = sender.send(run);
            }
        };

        thread::scope(|scope| {
            for _ in 0..workers {
                let sender = sender.clone();
                let worker = thread::Builder::new().name("simulation".into());
                worker.spawn_scoped(scope, || work(sender)).map_err(Error::Thread)?;
            }
            drop(sender);

            let mut progress = self.observer.on_start(Backend::Simulator);
            loop {
                match results.recv_timeout(PROGRESS_INTERVAL) {
                    Ok(run) => {
                        if let Err(error) = run.and_then(&mut *on_run) {
                            next.store(runs.len(), Ordering::Relaxed);
                            return Err(error);
                        }
                    }
                    Err(RecvTimeoutError::Disconnected) => return Ok(()),
                    Err(RecvTimeoutError::Timeout) => {}
                }
                progress(done.load(Ordering::Relaxed), runs.len() as u64 * simulator::PROGRESS_MAX);
            }
        })
    }
}

/// Refuses simulations that do not fit in memory.
fn check_memory(cases: &[Case], runs: &[PlannedRun]) -> Result<(), Error> {
    let pending: BTreeSet<usize> = runs.iter().map(|run| run.case).collect();
    pending.into_iter().try_for_each(|case| cases[case].check_memory(memory::Extent::WithIdleRate))
}

fn cores() -> usize {
    thread::available_parallelism().map_or(1, usize::from)
}
