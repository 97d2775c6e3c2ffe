//! Non-fatal warnings about an experiment's files.

use std::path::PathBuf;

/// A remark on an input or a results folder. It carries data only: the caller formats it.
#[derive(Debug)]
pub(crate) enum Notice {
    /// This release rejects an input of stored runs, so they are merged without it.
    RejectedInput { file: String, reason: String },
    /// This release would refuse an input of stored runs, so it is read as their release did.
    OldReading { file: String, reason: String },
    /// The folder has runs but no record of their inputs, so the current `files` are assumed.
    Unverified { folder: PathBuf, files: Vec<PathBuf> },
    /// A table lacks these columns, so their values are unknown.
    MissingColumns { path: PathBuf, columns: Vec<String> },
    /// Some runs in the folder have a truncated row or lack messages, and count as not done.
    IncompleteRuns { folder: PathBuf, runs: usize },
    /// A merge drops some of the folder's runs, for which an earlier folder has other results.
    /// `first` is the lowest of their numbers.
    ConflictingRuns { folder: PathBuf, runs: usize, first: u64 },
    /// A table held more than usable results, so it was copied before it was rewritten.
    Preserved { path: PathBuf, copy: PathBuf },
}
