//! The results folder: copies of the experiment's inputs, and a CSV row per run and per message.
//!
//! Rows are appended as runs complete, so a killed experiment loses only the runs in progress and
//! can resume. The reports and `results.json` are derived from these rows alone.

mod deliveries;
mod hops;
mod messages;
mod number;
mod runs;
mod sheet;
mod stored;

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File, OpenOptions, TryLockError};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

pub(crate) use deliveries::deliveries_csv;

use super::case::{Case, Run};
use super::error::{Error, FolderError};
use super::file::{self, EXPERIMENT, ExperimentFile};
use super::notice::Notice;
use super::text::Text;
use crate::platform::atomic_file::AtomicFile;

const LOCK: &str = ".lock";

/// An open results folder, locked until it is dropped.
#[derive(Debug)]
pub(crate) struct ResultsFolder {
    path: PathBuf,
    /// Keeps another process from writing the same rows.
    _lock: File,
}

/// The contents of a results folder.
#[derive(Debug, Default)]
pub(super) struct Stored {
    /// The complete runs, sorted by number.
    pub(super) runs: Vec<Run>,
    pub(super) notices: Vec<Notice>,
    /// Whether some runs were written without a record of their inputs, by release 577b404.
    pub(super) has_unverified_runs: bool,
    /// The tables with titles, added columns or unusable rows, which rewriting them would lose.
    annotated: Vec<PathBuf>,
    /// The numbers of the runs whose last message row is truncated.
    truncated: BTreeSet<u64>,
    /// Whether the last row of `runs.csv` is truncated.
    has_truncated_run: bool,
}

impl ResultsFolder {
    /// Opens or creates the folder for `file`, reads its runs, and moves the file's inputs into it.
    /// A folder that cannot be used is left as it was. `gets_unverified_runs` is whether runs with
    /// unknown inputs are about to be merged into it. `admit` may refuse the folder by its runs.
    pub(super) fn open(
        path: &Path,
        file: &mut ExperimentFile,
        gets_unverified_runs: bool,
        admit: impl FnOnce(&ExperimentFile, &[Run]) -> Result<(), Error>,
    ) -> Result<(Self, Stored), Error> {
        let io_error = |error: io::Error| Error::io("write results to", path, error);
        let (folder, mut stored) = if path.join(EXPERIMENT).exists() {
            if read_experiment(path)? != file.text {
                return Err(Error::folder(path, FolderError::OtherExperiment));
            }
            let folder = Self::lock(path)?;
            let stored = Stored::read(path, file)?;
            admit(file, &stored.runs)?;
            (folder, stored)
        } else {
            admit(file, &[])?;
            (Self::create(path, file)?, Stored::default())
        };

        for table in &stored.annotated {
            stored.notices.push(preserve(table)?);
        }

        let has_unverified_runs = stored.has_unverified_runs || gets_unverified_runs;
        let inputs = std::mem::take(&mut file.inputs);
        for (name, bytes) in inputs.into_stored(&file.settings_hash, has_unverified_runs) {
            let copy = path.join(name);
            fs::create_dir_all(copy.parent().unwrap_or(path)).map_err(io_error)?;
            replace(&copy, |out| out.write_all(&bytes))?;
        }
        Ok((folder, stored))
    }

    /// Makes a new or empty directory the results folder of `file`.
    fn create(path: &Path, file: &ExperimentFile) -> Result<Self, Error> {
        let io_error = |error: io::Error| Error::io("write results to", path, error);
        fs::create_dir_all(path).map_err(io_error)?;
        if fs::read_dir(path).map_err(io_error)?.next().is_some() {
            return Err(Error::folder(path, FolderError::NotEmpty));
        }

        replace(&path.join(EXPERIMENT), |out| out.write_all(file.text.as_bytes()))?;
        Self::lock(path)
    }

    fn lock(path: &Path) -> Result<Self, Error> {
        let lock = File::create(path.join(LOCK));
        let lock = lock.map_err(|error| Error::io("write results to", path, error))?;
        match lock.try_lock() {
            Err(TryLockError::WouldBlock) => Err(Error::folder(path, FolderError::Locked)),
            // Some file systems do not support locks.
            Err(TryLockError::Error(_)) | Ok(()) => Ok(Self { path: path.into(), _lock: lock }),
        }
    }

    /// The folder's path, as given.
    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// Replaces the tables of runs and messages with these runs.
    pub(super) fn write_all(&self, file: &ExperimentFile, runs: &[Run]) -> Result<(), Error> {
        let rows = std::iter::once(messages::header()).chain(runs.iter().flat_map(messages::rows));
        replace(&self.path.join(messages::NAME), |out| sheet::write(out, rows))?;
        let rows = runs::table(&file.axes, &file.cases, runs);
        replace(&self.path.join(runs::NAME), |out| sheet::write(out, rows))
    }

    /// Copies the tables of results, before some of their runs are replaced.
    pub(super) fn preserve_tables(&self) -> Result<Vec<Notice>, Error> {
        let tables = [runs::NAME, messages::NAME, hops::NAME].map(|name| self.path.join(name));
        tables.iter().filter(|table| table.exists()).map(|table| preserve(table)).collect()
    }

    /// Appends the rows of a run. Its row in `runs.csv` comes last and marks it complete.
    pub(super) fn append_run(&self, case: &Case, run: &Run) -> Result<(), Error> {
        if !run.hop_times_us.is_empty() {
            self.append(hops::NAME, hops::rows(run))?;
        }
        self.append(messages::NAME, messages::rows(run))?;
        self.append(runs::NAME, [runs::row(case, run)])
    }

    fn append(&self, name: &str, rows: impl IntoIterator<Item = Vec<String>>) -> Result<(), Error> {
        let file = OpenOptions::new().create(true).append(true).open(self.path.join(name));
        file.and_then(|file| sheet::write(file, rows))
            .map_err(|error| Error::io("write results to", &self.path, error))
    }

    /// Rewrites the hop times of `runs` in the form to which rows can be appended. Each message's
    /// times come from the first of `shards` that has them, or else from this folder.
    pub(super) fn write_hop_times(
        &self,
        file: &ExperimentFile,
        runs: &[Run],
        shards: &[PathBuf],
    ) -> Result<(), Error> {
        if !file.measures_hop_times {
            return Ok(());
        }
        let mut hops = hops::read(&self.path, file)?;
        for shard in shards.iter().rev() {
            hops.append(&mut hops::read(shard, file)?);
        }
        replace(&self.path.join(hops::NAME), |out| sheet::write(out, hops::table(&hops, runs)))
    }

    /// The hop times measured on processes, by case index: one sorted list per message.
    pub(super) fn hop_times(
        &self,
        file: &ExperimentFile,
    ) -> Result<BTreeMap<usize, Vec<Vec<Duration>>>, Error> {
        hops::read(&self.path, file).map(hops::by_case)
    }

    /// Atomically creates or replaces a file in the folder.
    pub(crate) fn write(&self, name: &str, bytes: &[u8]) -> Result<(), Error> {
        replace(&self.path.join(name), |out| out.write_all(bytes))
    }
}

/// Writes to a temporary file and renames it, so that a failure leaves the old file intact.
fn replace(path: &Path, write: impl FnOnce(&mut File) -> io::Result<()>) -> Result<(), Error> {
    AtomicFile::new(path).locked().write(write).map_err(|error| Error::io("write", path, error))
}

/// Copies a table to the first unused name of the form `runs.edited-1.csv`.
fn preserve(table: &Path) -> Result<Notice, Error> {
    let mut names = (1_u64..).map(|number| table.with_extension(format!("edited-{number}.csv")));
    let copy = names.find(|copy| !copy.exists()).expect("a folder has finitely many files");
    replace(&copy, |out| io::copy(&mut File::open(table)?, out).map(drop))?;
    Ok(Notice::Preserved { path: table.into(), copy })
}

/// Reads a folder's copy of the experiment file.
pub(super) fn read_experiment(path: &Path) -> Result<String, Error> {
    match Text::read(&path.join(EXPERIMENT), file::STORED_BYTES_MAX) {
        Ok(text) => Ok(text.content),
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            Err(Error::folder(path, FolderError::NoResults))
        }
        Err(error) => Err(Error::io("read the results in", path, error)),
    }
}

/// The contents of `runs.csv` for these runs.
pub(crate) fn runs_csv(axes: &[String], cases: &[Case], runs: &[Run]) -> Vec<u8> {
    let mut bytes = Vec::new();
    sheet::write(&mut bytes, runs::table(axes, cases, runs)).expect("memory accepts all writes");
    bytes
}
