//! Runs an experiment file into a results folder, resuming if possible, and merges such folders.

use std::path::{Path, PathBuf};

use super::case::{Backend, Case, PlannedRun, Run};
use super::earlier_meaning::{self, is_current};
use super::error::{Error, FolderError};
use super::file::{EXPERIMENT, ExperimentFile};
use super::folder::{self, ResultsFolder, Stored};
use super::inputs::{self, Inputs};
use super::notice::Notice;
use super::runner::Runner;
use super::shard::Shard;

/// An experiment with its results folder and the runs completed so far.
#[derive(Debug)]
pub(crate) struct Batch {
    pub(crate) file: ExperimentFile,
    pub(crate) folder: ResultsFolder,
    /// Sorted by number.
    pub(crate) runs: Vec<Run>,
    /// Remarks on the folders that were read.
    pub(crate) notices: Vec<Notice>,
}

impl Batch {
    /// Opens or creates the results folder `out`, and reads the runs that it already holds. Fails
    /// if the rest of `runs` cannot be made, or would mean something else than those.
    pub(crate) fn open(
        mut file: ExperimentFile,
        out: &Path,
        runs: &[PlannedRun],
    ) -> Result<Self, Error> {
        file.inputs.check_new_folder(out)?;
        Self::open_for(file, out, false, |file, stored| {
            let pending = pending(runs, stored);
            if !pending.is_empty() {
                changed_meaning(file, out, stored)?.map_or(Ok(()), Err)?;
            }
            file.check_runnable(&pending)
        })
    }

    fn open_for(
        mut file: ExperimentFile,
        out: &Path,
        gets_unverified_runs: bool,
        admit: impl FnOnce(&ExperimentFile, &[Run]) -> Result<(), Error>,
    ) -> Result<Self, Error> {
        let (folder, Stored { runs, notices, .. }) =
            ResultsFolder::open(out, &mut file, gets_unverified_runs, admit)?;
        Ok(Self { file, folder, runs, notices })
    }

    /// Opens the folder `out` and adds the runs of `shards`, which must all come from the same
    /// experiment file and inputs. `shards` is not empty. [`Self::save`] writes the result.
    pub(crate) fn merge(shards: &[PathBuf], out: &Path) -> Result<Self, Error> {
        let first = &shards[0];
        let text = folder::read_experiment(first)?;
        for shard in &shards[1..] {
            if folder::read_experiment(shard)? != text {
                let error = FolderError::MergeMismatch { first: first.clone() };
                return Err(Error::folder(shard, error));
            }
        }

        let name = out.file_name().unwrap_or_default().to_string_lossy();
        // Folders of release 577b404 have no copies of their inputs.
        let has_inputs = |shard: &&PathBuf| shard.join(inputs::MANIFEST).exists();
        let source = shards.iter().find(has_inputs).unwrap_or(first);
        let path = source.join(EXPERIMENT);
        let mut file = ExperimentFile::parse(text, &path, &name, Inputs::for_merging(source)?)?;
        file.check_memory(Shard::ALL)?;

        // All shards are read first, so that an unusable one leaves `out` untouched.
        let mut runs = Vec::new();
        let mut notices = file.take_notices();
        // The index of each run in `runs`, by number.
        let mut indices = vec![None; file.run_count()];
        let mut add = |folder: &Path, found: Vec<Run>| {
            let mut conflicts = Vec::new();
            for run in found {
                let index = *indices[run.planned.number as usize].get_or_insert(runs.len());
                match runs.get(index) {
                    None => runs.push(run),
                    Some(kept) if disagree(kept, &run) => conflicts.push(run.planned.number),
                    Some(_) => {}
                }
            }
            let first = *conflicts.first()?;
            Some(Notice::ConflictingRuns { folder: folder.into(), runs: conflicts.len(), first })
        };

        let mut has_unverified_runs = false;
        let mut has_current_runs = false;
        let mut changed = None;
        for shard in shards {
            let stored = Stored::read(shard, &file)?;
            has_current_runs |= stored.runs.iter().any(is_current);
            changed = changed.or(changed_meaning(&file, shard, &stored.runs)?);
            has_unverified_runs |= stored.has_unverified_runs;
            notices.extend(add(shard, stored.runs));
            notices.extend(stored.notices);
        }

        let mut batch = Self::open_for(file, out, has_unverified_runs, |file, stored| {
            if !has_current_runs && !stored.iter().any(is_current) {
                return Ok(());
            }
            changed.or(changed_meaning(file, out, stored)?).map_or(Ok(()), Err)
        })?;
        if let Some(conflict) = add(out, std::mem::take(&mut batch.runs)) {
            notices.push(conflict);
            notices.extend(batch.folder.preserve_tables()?);
        }

        runs.sort_unstable_by_key(|run| run.planned.number);
        batch.folder.write_hop_times(&batch.file, &runs, shards)?;
        earlier_meaning::restore(&mut batch.file.cases, &runs);
        batch.runs = runs;
        batch.notices.extend(notices);
        Ok(batch)
    }

    /// The number of runs of the whole experiment that have no result yet.
    pub(crate) fn missing(&self) -> usize {
        self.file.run_count() - self.runs.len()
    }

    /// Rewrites the folder's CSV files in run order, dropping any truncated row.
    pub(crate) fn save(&self) -> Result<(), Error> {
        self.folder.write_hop_times(&self.file, &self.runs, &[])?;
        self.folder.write_all(&self.file, &self.runs)
    }

    /// Executes those of `runs` that have no result yet, and appends each to the folder as it
    /// completes. Call [`Self::save`] first, so that the files have headers and end in a whole
    /// row. Completed runs are kept after an error or a cancellation. Call it only once.
    pub(crate) fn execute(&mut self, runs: &[PlannedRun], runner: Runner) -> Result<(), Error> {
        let pending = pending(runs, &self.runs);
        if pending.len() < runs.len() {
            runner.observer.on_resume(self.folder.path(), runs.len() - pending.len());
        }
        let result = match self.file.measures_hop_times {
            true => self.record_with_measured_hops(&pending, runner),
            false => self.record(&pending, runner),
        };
        self.runs.sort_unstable_by_key(|run| run.planned.number);
        earlier_meaning::restore(&mut self.file.cases, &self.runs);
        result
    }

    fn record(&mut self, runs: &[PlannedRun], runner: Runner) -> Result<(), Error> {
        let cases: &[Case] = &self.file.cases;
        runner.for_each(cases, runs, |run| {
            self.folder.append_run(&cases[run.planned.case], &run)?;
            self.runs.push(run);
            Ok(())
        })
    }

    /// Runs the processes first, and then the simulations with the hop times measured on them.
    fn record_with_measured_hops(
        &mut self,
        runs: &[PlannedRun],
        runner: Runner,
    ) -> Result<(), Error> {
        let (real, simulated): (Vec<PlannedRun>, Vec<PlannedRun>) =
            runs.iter().partition(|run| self.file.cases[run.case].backend == Backend::Processes);
        self.record(&real, runner)?;
        if runner.observer.is_cancelled() {
            return Ok(());
        }

        let mut times = self.folder.hop_times(&self.file)?;
        // Cases come in pairs: a simulated case, then its twin with the same scenario on processes.
        for (index, case) in self.file.cases.iter_mut().enumerate().step_by(2) {
            case.hop_times = times.remove(&(index + 1)).unwrap_or_default().into();
        }

        // A run on processes that made hops, but whose twin has no hop times to sample.
        let lacks_times = |run: &Run| {
            let twin = run.planned.case.checked_sub(1).filter(|twin| twin % 2 == 0);
            let has_hops = run.metrics.value("last_delivery_hop").is_some_and(|hops| hops > 0.0);
            has_hops && twin.is_some_and(|twin| self.file.cases[twin].hop_times.is_empty())
        };
        if !simulated.is_empty() && self.runs.iter().any(lacks_times) {
            return Err(Error::folder(self.folder.path(), FolderError::NoHopTimes));
        }

        self.record(&simulated, runner)
    }
}

/// Those of `runs` that are not among the sorted runs that are `done`.
fn pending(runs: &[PlannedRun], done: &[Run]) -> Vec<PlannedRun> {
    let is_pending = |planned: &&PlannedRun| {
        done.binary_search_by_key(&planned.number, |run| run.planned.number).is_err()
    };
    runs.iter().filter(is_pending).copied().collect()
}

/// The reason, if there is one, why the `runs` in `folder` cannot be combined with new ones.
fn changed_meaning(
    file: &ExperimentFile,
    folder: &Path,
    runs: &[Run],
) -> Result<Option<Error>, Error> {
    Ok(earlier_meaning::find_change(&file.cases, runs)?.map(|(run, change)| {
        let version = run.version.as_deref().unwrap_or_default().into();
        Error::folder(folder, FolderError::ChangedMeaning { version, change })
    }))
}

/// Whether two results of one run differ in a metric that both have.
fn disagree(a: &Run, b: &Run) -> bool {
    let mut pairs = a.metrics.values().zip(b.metrics.values());
    pairs.any(|pair| matches!(pair, (Some(a), Some(b)) if a != b))
}
