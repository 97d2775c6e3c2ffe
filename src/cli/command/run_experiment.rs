//! `run-experiment`: runs an experiment file, or one shard of it, into a results folder.

use std::collections::BTreeSet;
use std::path::PathBuf;

use crate::api;
use crate::cli::args::strategy_options;
use crate::cli::args::topology_choice::print_notes;
use crate::cli::render::{count, escape, time};
use crate::cli::study::{no_effect, notices, results, versions};
use crate::cli::{Error, Global, interrupt, output};
use crate::experiment::Error::OutOfMemory;
use crate::experiment::batch::Batch;
use crate::experiment::{ExperimentFile, PlannedRun, Runner, SEEDS_MAX, Shard};
use crate::settings::value;

pub(crate) const EXAMPLES: &str = "\
Examples:
  gossip run-experiment links.toml
  gossip run-experiment links.toml --check
  gossip run-experiment links.toml --shard 3/8 --out part-3
  gossip merge-results part-* --out links

`gossip help experiments` describes the file format.

The results folder holds copies of the experiment and its input files, runs.csv (one row per
run), messages.csv, results.json, report.md, and report.html, a self-contained page of charts and
tables. In the simulator, the same files give the same runs.csv on any machine. After Ctrl-C or a
crash, run the same command to resume.

Exits with code 1 if an expectation does not hold, if the default time limit ends a run while
messages are spreading, or if the experiment is interrupted.";

/// The page `gossip help experiments`.
pub(crate) const FILE_HELP: &str = "\
An experiment file is TOML. Its keys are the options of `gossip simulate`. A list sweeps over its
values, and several lists make one case per combination:

  title = \"How many links make up for losses?\"
  topology = [\"random 3\", \"random 4\", \"random 6\"]
  num-nodes = 1000
  loss = [\"0%\", \"20%\", \"40%\"]
  repair = \"off\"
  size = [\"1kB\", \"50kB\"]
  limit.in-flight-max = 64    # likewise timing.NAME
  seeds = 10                  # runs per case, with random seeds from 1
  world = \"simulated\"         # or \"processes\", or \"both\"

  [[events]]                  # a timed fault: any option under Faults
  at = \"5ms\"
  kill = \"10%\"

  [[expect]]                  # exit code 1 if it does not hold
  figure = \"coverage\"         # any metric in runs.csv
  at-least = \"90%\"
  where = { loss = \"0%\" }

With topology = \"file:my graph.csv\", the path is relative to the experiment file. So is
regions = \"latencies.csv\"; a string of several lines is the latency matrix itself.";

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Experiment file
    #[arg(value_name = "FILE.toml")]
    file: PathBuf,
    /// Results folder [default: FILE-results]
    #[arg(short, long, value_name = "DIR")]
    out: Option<PathBuf>,
    /// Run only shard I of N: every Nth run, starting with the Ith [default: taken from a Slurm
    /// job array or a Kubernetes indexed Job, if any]
    #[arg(long, value_name = "I/N")]
    shard: Option<Shard>,
    /// Number of runs per case, overriding the file
    #[arg(long, value_name = "K", value_parser = |text: &str| value::integer(text, 1..=SEEDS_MAX))]
    seeds: Option<u32>,
    /// Base port for runs on processes: node N uses port P+N [default: a free range]
    #[arg(long, value_name = "P")]
    ports_origin: Option<u16>,
    /// Validate the file, and estimate the duration from a few trial runs
    #[arg(long)]
    check: bool,
}

pub(crate) fn run(global: &Global, args: &Args) -> Result<(), Error> {
    let mut file = ExperimentFile::read(&args.file, args.seeds)?;
    notices::print(&file.take_notices());
    print_notes(&file.cases);
    // Cases keep the labels of the file, which identify their rows in a results folder.
    let labels: BTreeSet<&String> = file.cases.iter().flat_map(|case| &case.values).collect();
    for label in labels {
        strategy_options::as_run(label);
    }

    let shard = args.shard.map_or_else(Shard::from_env, Ok)?;
    let runs = file.plan_shard(shard)?;
    no_effect::warn_before(&file.axes, &file.cases, file.seeds)?;

    let interrupt = interrupt::watch()?;
    let runner = Runner { observer: &interrupt, ports_origin: args.ports_origin };
    if args.check {
        file.check_runnable(&runs)?;
        return print_plan(global, &file, &runs, runner);
    }

    let name = args.file.file_stem().unwrap_or_default().to_string_lossy();
    let out = args.out.clone().unwrap_or_else(|| format!("{name}-results").into());
    let mut batch = Batch::open(file, &out, &runs)?;
    notices::print(&batch.notices);
    versions::warn(&batch.runs);
    batch.save()?;

    let executed = batch.execute(&runs, runner);
    if batch.runs.is_empty() && matches!(executed, Err(OutOfMemory { .. })) {
        return executed.map_err(Error::from);
    }

    // The completed runs are published before a failure or an interruption is reported.
    let published = match shard {
        Shard::ALL => results::publish(global, &batch),
        _ => publish_shard(global, &batch, shard),
    };

    executed?;
    if interrupt.seen() {
        return Err(Error::failed(
            "the experiment was interrupted",
            format!("a signal arrived; the completed runs are saved in {}", out.display()),
            "run the same command to resume",
        ));
    }
    published
}

/// Saves a shard's runs. The reports are left to `merge-results`.
fn publish_shard(global: &Global, batch: &Batch, shard: Shard) -> Result<(), Error> {
    batch.save()?;
    let part = shard.index + 1;
    let part_count = shard.count;
    let run_count = batch.runs.len();
    let runs = count(run_count as u64, "run");
    let out = batch.folder.path().display();
    let text = format!("shard {part} of {part_count}: {runs} in {out}\n");
    output::answer(global, &api::Part { part, part_count, run_count }, &text)
}

fn print_plan(
    global: &Global,
    file: &ExperimentFile,
    runs: &[PlannedRun],
    runner: Runner,
) -> Result<(), Error> {
    let duration = runner.estimate(&file.cases, runs)?;
    if runner.observer.is_cancelled() {
        return Err(Error::failed(
            "the check was interrupted",
            "the file is valid, but a signal arrived before the trial runs had ended",
            "run the same command again for the estimate",
        ));
    }

    let document = api::Plan {
        title: escape::lines(&file.title),
        case_count: file.cases.len(),
        run_count: runs.len(),
        estimated_us: time::micros(duration),
    };
    let text = format!(
        "{}: {} of {}, about {}\n",
        document.title,
        count(runs.len() as u64, "run"),
        count(file.cases.len() as u64, "case"),
        time::span(duration)
    );
    output::answer(global, &document, &text)
}
