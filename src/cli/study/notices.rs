//! Prints the remarks on an experiment's files.

use crate::cli::output;
use crate::cli::render::{count, listing};
use crate::experiment::notice::Notice;

/// Writes each distinct notice to stderr.
pub(crate) fn print(notices: &[Notice]) {
    let mut printed = std::collections::BTreeSet::new();
    for text in notices.iter().map(text) {
        if printed.insert(text.clone()) {
            output::warn(&text);
        }
    }
}

fn text(notice: &Notice) -> String {
    match notice {
        Notice::RejectedInput { file, reason } => format!(
            "this release cannot read {file} ({reason}); the runs that used it are merged without \
             their conditions and theory"
        ),
        Notice::OldReading { file, reason } => format!(
            "a new study would refuse {file} ({reason}); this folder keeps the reading of the \
             release that made it"
        ),
        Notice::Unverified { folder, files } => format!(
            "{} has no record of its inputs; assuming that its runs used the current {}",
            folder.display(),
            listing(&files.iter().map(|file| file.display()).collect::<Vec<_>>())
        ),
        Notice::MissingColumns { path, columns } => format!(
            "{} has no column for {}; the values are unknown for its runs",
            path.display(),
            listing(columns)
        ),
        Notice::IncompleteRuns { folder, runs } => format!(
            "{}: ignoring {} with a truncated row or with rows missing from messages.csv",
            folder.display(),
            count(*runs as u64, "run")
        ),
        Notice::ConflictingRuns { folder, runs, first } => format!(
            "{} has different results for {}, such as run {first}; the merge keeps those of the \
             folder that was given first",
            folder.display(),
            count(*runs as u64, "run")
        ),
        Notice::Preserved { path, copy } => format!(
            "{} is rewritten with only the results that are used; the original is kept as {}",
            path.display(),
            copy.display()
        ),
    }
}
