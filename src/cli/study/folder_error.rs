//! Formats the errors of results folders and of their tables.

use std::path::Path;

use crate::cli::Error;
use crate::cli::render::{count, escape, shell};
use crate::experiment::EXPERIMENT;
use crate::experiment::error::{CellError, Change, FolderError, TableError};

/// The command that continues the experiment in a folder from its own copies of the inputs.
pub(crate) fn resume_command(folder: &Path) -> String {
    let file = shell::path(&folder.join(EXPERIMENT));
    format!("gossip run-experiment {file} --out {}", shell::path(folder))
}

pub(super) fn folder_error(folder: &Path, error: &FolderError) -> Error {
    let path = folder.display();
    let write = format!("cannot write results to {path}");
    let read = format!("cannot read results from {path}");
    let combine = format!("cannot use the results in {path}");

    match error {
        FolderError::OtherExperiment => Error::failed(
            write,
            "it holds another experiment, or the file or --seeds has changed since; compare its \
             experiment.toml",
            "choose another folder with --out, or remove this one",
        ),
        FolderError::NotEmpty => Error::failed(
            write,
            "it is not empty, and not a results folder",
            "choose a new or empty folder with --out",
        ),
        FolderError::Locked => Error::failed(
            write,
            "another process is writing to it",
            "wait for that process, or choose another folder with --out",
        ),
        FolderError::NoResults => Error::failed(
            read,
            "it has no experiment.toml, so it is not a results folder",
            "pass the folders that `gossip run-experiment` wrote",
        ),
        FolderError::MergeMismatch { first } => Error::failed(
            format!("cannot merge {path} with {}", first.display()),
            "they hold results of different experiments",
            "merge only shards of the same experiment file",
        ),
        FolderError::ChangedMeaning { version, change } => Error::failed(
            format!("cannot combine the results in {path} with runs of this release"),
            format!("its runs are from gossip {version}, and {}", change_text(*change)),
            format!(
                "finish the experiment with that release, or repeat it in another folder with \
                 --out; `gossip merge-results {} --out DIR` reports these runs as they are",
                shell::path(folder)
            ),
        ),
        FolderError::SettingsChanged => Error::failed(
            combine,
            "the settings in its experiment.toml have changed since the runs were made",
            "undo the change, or run the experiment into another folder with --out",
        ),
        FolderError::InputChanged { path, copy } => Error::failed(
            combine,
            format!(
                "the topology has changed: {} differs from the file that these runs used, {}",
                path.display(),
                copy.display()
            ),
            format!(
                "run the new topology into another folder with --out, or continue with the old \
                 one: `{}`",
                resume_command(folder)
            ),
        ),
        FolderError::CopyChanged { copy, original } => Error::failed(
            combine,
            format!("{} is missing or has changed since the runs were made", copy.display()),
            format!("copy the original {original} there"),
        ),
        FolderError::NodeCount { file, nodes, stored } => Error::failed(
            combine,
            format!(
                "the topology has changed: these runs had {}, but {file} has {nodes}",
                count(*stored, "node")
            ),
            "restore the topology file, or run the experiment into another folder with --out",
        ),
        FolderError::NoHopTimes => Error::failed(
            combine,
            "hop_times.csv lacks the times that its runs on processes measured",
            "restore that file, or run the experiment into another folder with --out",
        ),
        FolderError::InvalidManifest(error) => Error::failed(
            read,
            format!("its inputs.json is damaged: {error}"),
            "restore that file, or remove it to continue without checking the inputs",
        ),
        FolderError::ManifestVersion(version) => Error::failed(
            read,
            format!("its inputs.json has format version {version}, which this gossip cannot read"),
            "upgrade gossip",
        ),
    }
}

/// Completes "its runs are from an earlier release, and".
fn change_text(change: Change) -> &'static str {
    match change {
        Change::Inputs => "this release reads their topology file or latency table differently",
        Change::Overlay { healed: true } => {
            "had overlay = \"healing\", which is no longer their default"
        }
        Change::Overlay { healed: false } => {
            "had overlay = \"fixed\", which is no longer their default"
        }
        Change::WarmUp => "had warm-up = 0, which is no longer the default",
        Change::Rounds => "had round=100ms, which is no longer the default on such slow links",
        Change::ProcessCount => "had num-nodes = 1000, which is no longer the default on processes",
        Change::Hosts => "had hosts = \"shared\", which is no longer their default",
        Change::Churn => "had lead-in = \"0s\" for churn, which is no longer the default",
        Change::TimeLimit => "their time limit cut them short in a way that it no longer does",
        Change::ProcessDelay => "those on processes lacked the simulator's link delay",
        Change::GraftTimeouts => "those of `tree` had graft timeouts that did not follow the RTT",
    }
}

pub(super) fn table_error(path: &Path, line: Option<usize>, error: &TableError) -> Error {
    let line = line.map_or(String::new(), |line| format!(", line {line}"));
    let (why, next) = match error {
        TableError::NoHeader { key } => (
            format!("it has no header row with the column '{key}', which identifies the rows"),
            "restore that column, or remove the file to repeat its runs".into(),
        ),
        TableError::RepeatedColumn { name } => (
            format!("several columns are named '{name}'"),
            "rename or delete all but the original one".into(),
        ),
        TableError::CellCount { cells, columns } => (
            format!("the row has {}, but the header has {columns}", count(*cells as u64, "cell")),
            "correct or delete the row".into(),
        ),
        TableError::Cell { column, value, error } => {
            let (reason, next) = cell_error(column, error);
            (format!("'{}' in the column {column} {reason}", escape::excerpt(value)), next)
        }
    };
    Error::failed(format!("cannot read {}{line}", path.display()), why, next)
}

/// The reason, which completes "VALUE in the column NAME", and the next step.
fn cell_error(column: &str, error: &CellError) -> (String, String) {
    let correct = "correct the cell, or empty it to make the value unknown".to_owned();
    let delete_row = "correct or delete the row".to_owned();
    let delete_column = format!("delete the column {column}; the results do not depend on it");
    match error {
        CellError::NotANumber => ("is not a number".into(), correct),
        CellError::AmbiguousNumber => (
            "is ambiguous: its separator may mark decimals or thousands".into(),
            "save the file with commas between cells, decimal points and no thousands separators"
                .into(),
        ),
        CellError::OtherDecimalMark { expected } => (
            format!("does not use the decimal separator '{expected}' of the other numbers"),
            correct,
        ),
        CellError::OutOfRange => (
            "is out of range, as when a spreadsheet takes a decimal point for a thousands separator"
                .into(),
            correct,
        ),
        CellError::UnknownRun { runs } => {
            (format!("is not a run of this experiment, which has runs 0 to {}", runs - 1), delete_row)
        }
        CellError::RepeatedRun => {
            ("repeats an earlier row with other results".into(), "delete one of the rows".into())
        }
        CellError::Seed { expected } => (
            format!("is not this run's seed, {expected}; spreadsheets round long numbers"),
            "if the row belongs to this run, delete the column seed, and gossip restores it".into(),
        ),
        CellError::MessageId => ("is not a message id such as 8.1".into(), delete_column),
        CellError::RepeatedMessage => (
            "occurs twice in this run; spreadsheets shorten an id such as 8.10 to 8.1".into(),
            format!("delete the row if it is a duplicate, or else {delete_column}"),
        ),
        CellError::HopMessage => ("is not a run and a message, such as 3/0".into(), delete_row),
    }
}
