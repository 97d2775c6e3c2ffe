//! Reports which versions of `gossip` made an experiment's runs.

use std::collections::BTreeMap;

use crate::api;
use crate::cli::output;
use crate::cli::render::{count, listing};
use crate::experiment::{Run, VERSION};

/// The most versions that a warning names.
const NAMED_MAX: usize = 10;

/// The number of runs of each version.
pub(super) fn counts(runs: &[Run]) -> Vec<api::RunVersion> {
    let mut counts = BTreeMap::<Option<&str>, usize>::new();
    for run in runs {
        *counts.entry(run.version.as_deref()).or_default() += 1;
    }
    let entry = |(version, run_count): (Option<&str>, usize)| api::RunVersion {
        version: version.map(String::from),
        run_count,
    };
    counts.into_iter().map(entry).collect()
}

/// The warning, unless all runs are from this version.
pub(super) fn warning(runs: &[Run]) -> Option<String> {
    if runs.iter().all(|run| run.version == Run::THIS_VERSION) {
        return None;
    }

    let part = |it: &api::RunVersion| {
        let version = it.version.as_deref().unwrap_or("an unknown version");
        format!("{} from {version}", count(it.run_count as u64, "run"))
    };
    let counts = counts(runs);
    let mut parts: Vec<String> = counts.iter().take(NAMED_MAX).map(part).collect();
    parts.extend((counts.len() > NAMED_MAX).then(|| "others".into()));

    Some(format!(
        "this is gossip {}, but the results have {}; versions may read inputs and measure \
         differently, so repeat the experiment in a new folder for comparable figures",
        VERSION,
        listing(&parts)
    ))
}

/// Writes the warning, if there is one, to stderr.
pub(crate) fn warn(runs: &[Run]) {
    if let Some(warning) = warning(runs) {
        output::warn(&warning);
    }
}
