//! `merge-results`: combines the results folders of an experiment's shards.

use std::path::PathBuf;

use crate::cli::render::count;
use crate::cli::study::folder_error::resume_command;
use crate::cli::study::{no_effect, notices, results, versions};
use crate::cli::{Error, Global};
use crate::experiment::Run;
use crate::experiment::batch::Batch;

pub(crate) const EXAMPLES: &str = "\
Examples:
  gossip merge-results part-1 part-2 part-3 --out links

Combines the folders that `gossip run-experiment --shard` wrote, checks the expectations and writes
the reports. All folders must come from the same experiment file and topology files.

Exits with code 1 if runs are missing or an expectation does not hold.";

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Results folders of the shards
    #[arg(value_name = "DIR", required = true)]
    folders: Vec<PathBuf>,
    /// Folder for the merged results
    #[arg(short, long, value_name = "DIR")]
    out: PathBuf,
}

pub(crate) fn run(global: &Global, args: &Args) -> Result<(), Error> {
    let batch = Batch::merge(&args.folders, &args.out)?;
    notices::print(&batch.notices);
    versions::warn(&batch.runs);
    no_effect::warn_before(&batch.file.axes, &batch.file.cases, batch.file.seeds)?;

    let published = results::publish(global, &batch);
    if batch.missing() == 0 {
        return published;
    }

    let total = count(batch.file.run_count() as u64, "run");
    Err(Error::failed(
        format!("{} of {total} are missing", batch.missing()),
        "none of the folders contains them",
        match batch.runs.iter().any(|run| run.version != Run::THIS_VERSION) {
            true => "run the rest with the release that wrote these folders".into(),
            false => format!("`{}` runs the rest", resume_command(&args.out)),
        },
    ))
}
