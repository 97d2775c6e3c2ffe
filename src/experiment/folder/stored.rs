//! Reads the runs in a results folder, after checking that they belong to the experiment.

use std::path::Path;

use gossip_sim::analysis::run_metrics::RunMetrics;

use super::{Stored, messages, runs};
use crate::experiment::case::Run;
use crate::experiment::error::{Error, FolderError};
use crate::experiment::file::ExperimentFile;
use crate::experiment::inputs::Manifest;
use crate::experiment::notice::Notice;

impl Stored {
    /// Reads the folder without changing it.
    pub(in crate::experiment) fn read(folder: &Path, file: &ExperimentFile) -> Result<Self, Error> {
        let manifest = Manifest::read(folder)?;
        if let Some(manifest) = &manifest {
            if manifest.settings_blake3 != file.settings_hash {
                return Err(Error::folder(folder, FolderError::SettingsChanged));
            }
            file.inputs.verify(folder, manifest)?;
        }

        let mut stored = Self::default();
        runs::read(folder, file, implied_version(manifest.as_ref()), &mut stored)?;
        messages::read(folder, file, &mut stored)?;
        stored.drop_incomplete(folder);

        stored.has_unverified_runs =
            !stored.runs.is_empty() && manifest.is_none_or(|manifest| manifest.has_unverified_runs);
        if stored.has_unverified_runs {
            stored.check_released_runs(folder, file)?;
        }
        Ok(stored)
    }

    /// Checks what can be checked about the inputs of release 577b404, which recorded none.
    fn check_released_runs(&mut self, folder: &Path, file: &ExperimentFile) -> Result<(), Error> {
        let files = file.inputs.paths();
        if !files.is_empty() {
            check_node_counts(folder, file, &self.runs)?;
            self.notices.push(Notice::Unverified { folder: folder.into(), files });
        }
        Ok(())
    }

    /// Drops the runs that lost rows to a crash, a full disk or an edit.
    fn drop_incomplete(&mut self, folder: &Path) {
        let listed = self.runs.len() + usize::from(self.has_truncated_run);
        self.runs.retain(|Run { planned, metrics, .. }| {
            !lacks_messages(metrics) && !self.truncated.contains(&planned.number)
        });
        if self.runs.len() < listed {
            let runs = listed - self.runs.len();
            self.notices.push(Notice::IncompleteRuns { folder: folder.into(), runs });
            // Runs on processes cannot be repeated exactly, so what is left of them is kept.
            for table in [runs::NAME, messages::NAME].map(|name| folder.join(name)) {
                if table.exists() && !self.annotated.contains(&table) {
                    self.annotated.push(table);
                }
            }
        }
    }
}

/// The version of runs that have none recorded. The manifest shows which release wrote the folder
/// last, but that may have resumed or merged older runs.
fn implied_version(manifest: Option<&Manifest>) -> Option<&'static str> {
    match manifest {
        Some(Manifest { records_versions: true, .. }) => None,
        Some(Manifest { reads_all_latencies: false, .. }) => Some("0.1.1 or earlier"),
        Some(_) => Some("0.1.2 or earlier"),
        // Release 0.1.0 wrote no manifest, but one may also have been lost.
        None => Some("0.1.0 presumably"),
    }
}

/// Whether a run's metrics disagree with its rows in `messages.csv`, which means that some are
/// lost.
fn lacks_messages(run: &RunMetrics) -> bool {
    let messages = &run.messages;
    if messages.is_empty() {
        return run.value("coverage").is_some();
    }
    let delivered = messages.iter().filter(|message| message.reached == message.nodes).count();
    // A spreadsheet may have rounded the fraction.
    let differs = |stored: f64| (stored - delivered as f64 / messages.len() as f64).abs() > 0.01;
    messages.iter().all(|it| it.has_counts()) && run.value("atomic_share").is_some_and(differs)
}

/// Without hashes, the number of nodes is the only evidence of which topology file was used. It is
/// constant in runs without events.
fn check_node_counts(folder: &Path, file: &ExperimentFile, runs: &[Run]) -> Result<(), Error> {
    for runs in runs.chunk_by(|a, b| a.planned.case == b.planned.case) {
        let case = &file.cases[runs[0].planned.case];
        let Some(name) = case.scenario.topology.file() else { continue };
        let has_script = !case.scenario.workload.script.is_empty();
        if has_script || case.lacks_input() || !case.experiment(file.seed)?.incidents.is_empty() {
            continue;
        }

        let nodes = u64::from(case.topology.nodes());
        let mut messages = runs.iter().flat_map(|run| &run.metrics.messages);
        if let Some(other) = messages.find(|it| it.has_counts() && it.nodes != nodes) {
            let error = FolderError::NodeCount { file: name.into(), nodes, stored: other.nodes };
            return Err(Error::folder(folder, error));
        }
    }
    Ok(())
}
