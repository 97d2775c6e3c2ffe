//! `run-experiment`, and `merge-results`, which puts together what several machines did of one.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use expectation::Judged;
use experiment_file::ExperimentFile;
use gossip_node::runtime::clock;
use results_folder::ResultsFolder;

use crate::api::{self, Document};
use crate::cli::interrupt::{self, Interrupt};
use crate::cli::render::{count, time_text};
use crate::cli::study::case::{Case, Planned, Run, World, interrupted};
use crate::cli::study::comparison::Comparison;
use crate::cli::study::many_runs::{run_all, tell_notes};
use crate::cli::{Error, Global, output};

mod expectation;
mod experiment_file;
mod experiment_report;
pub(crate) mod results_folder;

pub(crate) const EXAMPLES: &str = "\
Examples:
  gossip run-experiment links.toml
  gossip run-experiment links.toml --check
  gossip run-experiment links.toml --shard 3/8 --out part-3
  gossip merge-results part-* --out links

A file says what is studied: `gossip help experiments` shows how it looks.

It leaves a folder: experiment.toml, runs.csv (a row a run), messages.csv, results.json, report.md, and report.html, a page
with curves and tables that needs no network. Simulated, the same file gives the same runs.csv on any machine. After Ctrl-C, or worse, the
same command goes on where it ended.

Exit code 1: an expectation does not hold, or it was interrupted.";

/// The file, for people who write one.
pub(crate) const FILE_HELP: &str = "\
A file says what is studied. Its keys are the options of `gossip simulate`; a list makes a case of each of its values, and
several lists make all combinations:

  title = \"How many links make up for losses?\"
  topology = [\"random 3\", \"random 4\", \"random 6\"]
  num-nodes = 1000
  loss = [\"0%\", \"20%\", \"40%\"]
  repair = \"off\"
  seeds = 10                  # runs of each case, from seed 1 on
  world = \"simulated\"         # or \"processes\", or \"both\"

  [[events]]                  # what happens meanwhile: any option under Faults
  at = \"5ms\"
  kill = \"10%\"

  [[expect]]                  # exit code 1 where it is not so
  figure = \"coverage\"         # any column of runs.csv
  at-least = \"90%\"
  where = { loss = \"0%\" }";

pub(crate) const MERGE_EXAMPLES: &str = "\
Examples:
  gossip merge-results part-1 part-2 part-3 --out links

Puts the runs together that `gossip run-experiment --shard` left in several folders. All must be of the same file.";

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// The file that describes the study
    #[arg(value_name = "FILE.toml")]
    file: PathBuf,
    /// The folder for the results [default: the name of the file, without its ending, and `-results`]
    #[arg(short, long, value_name = "DIR")]
    out: Option<PathBuf>,
    /// Do a part of the runs: I/N is every N-th, from the I-th on. Where a job array or an indexed job runs this, it is
    /// taken from its environment
    #[arg(long, value_name = "I/N", value_parser = shard)]
    shard: Option<Shard>,
    /// Do as many runs of each case, whatever the file says
    #[arg(long, value_name = "K", value_parser = clap::value_parser!(u32).range(1..=100_000))]
    seeds: Option<u32>,
    /// Where networks of processes have their ports: node N owns port P+N [default: free ones]
    #[arg(long, value_name = "P")]
    ports_origin: Option<u16>,
    /// Say what would be run, and about how long that takes
    #[arg(long)]
    check: bool,
}

#[derive(Debug, clap::Args)]
pub(crate) struct MergeArgs {
    /// The folders
    #[arg(value_name = "DIR", required = true)]
    folders: Vec<PathBuf>,
    /// The folder for all results
    #[arg(short, long, value_name = "DIR")]
    out: PathBuf,
}

/// A part of all runs: every `of`-th, from the `at`-th on, counted from 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Shard {
    at: u64,
    of: u64,
}

fn shard(text: &str) -> Result<Shard, String> {
    let shape = "a part is written 3/8: the third of eight";
    let (at, of) = text.split_once('/').ok_or(shape)?;
    let (at, of): (u64, u64) = (at.parse().map_err(|_| shape)?, of.parse().map_err(|_| shape)?);
    if at == 0 || at > of {
        return Err(format!("there is no part {at} of {of}: they are numbered from 1"));
    }
    Ok(Shard { at: at - 1, of })
}

impl Shard {
    const ALL: Self = Self { at: 0, of: 1 };

    /// The part that a job array of Slurm, or an indexed job of Kubernetes, means this process to do.
    fn from_env(variable: impl Fn(&str) -> Option<u64>) -> Result<Self, Error> {
        let slurm = variable("SLURM_ARRAY_TASK_ID").map(|at| {
            let first = variable("SLURM_ARRAY_TASK_MIN").unwrap_or(0);
            (at.saturating_sub(first), variable("SLURM_ARRAY_TASK_COUNT"))
        });
        let kubernetes = || Some((variable("JOB_COMPLETION_INDEX")?, variable("JOB_COMPLETIONS")));
        match slurm.or_else(kubernetes) {
            None => Ok(Self::ALL),
            Some((at, Some(of))) if at < of && of < u64::MAX => Ok(Self { at, of }),
            Some((at, of)) => Err(Error::misused(
                "cannot tell which part of the runs to do",
                match of {
                    Some(of) => {
                        let at = at.saturating_add(1);
                        format!("the environment says that this is part {at} of {of}")
                    }
                    None => "the environment says which part this is, and not of how many".into(),
                },
                "give --shard I/N, or have the engine set both the index and the count: see deploy/README.md",
            )),
        }
    }
}

/// Runs what a file describes.
pub(crate) fn run(global: &Global, args: &Args) -> Result<(), Error> {
    let text = fs::read_to_string(&args.file)
        .map_err(|error| Error::file("read the experiment", &args.file, &error))?;
    let text = args.seeds.map_or_else(|| text.clone(), |seeds| with_seeds(&text, seeds));
    let name = args.file.file_stem().unwrap_or_default().to_string_lossy().into_owned();
    let mut file = ExperimentFile::read(&text, &name)?;
    tell_notes(&file.cases);
    // A variable that is no number means no part that there is.
    let variable = |name: &str| Some(std::env::var(name).ok()?.parse().unwrap_or(u64::MAX));
    let shard = args.shard.map_or_else(|| Shard::from_env(variable), Ok)?;
    if file.is_timed && shard != Shard::ALL {
        return Err(Error::misused(
            "cannot do a part of this experiment",
            "hop-times = \"measured\" has simulated runs follow from all runs on processes",
            "run it whole, or leave that key out",
        ));
    }
    let planned = planned(&file);
    let ours = |planned: &&Planned| planned.number % shard.of == shard.at;
    let ours: Vec<Planned> = planned.iter().filter(ours).copied().collect();
    let interrupt = interrupt::watch()?;
    if args.check {
        return check(global, &file, &ours, (&interrupt, args.ports_origin));
    }
    let out = args.out.clone().unwrap_or_else(|| PathBuf::from(format!("{name}-results")));
    let (folder, mut runs) = ResultsFolder::open(&out, &text, &file.axes, &planned)?;
    folder.write_all(&file.cases, &runs)?;
    let is_done = |planned: &Planned| {
        runs.binary_search_by_key(&planned.number, |run| run.planned.number).is_ok()
    };
    let left: Vec<Planned> = ours.iter().filter(|planned| !is_done(planned)).copied().collect();
    if left.len() < ours.len() {
        let done = count((ours.len() - left.len()) as u64, "run");
        output::note(&format!("{} holds {done} already", out.display()));
    }
    let ended = run_left(&mut file, &left, &folder, &mut runs, (&interrupt, args.ports_origin));
    // A run that failed, or an end that somebody wanted, is told after what there is.
    let left = match shard == Shard::ALL {
        true => finish(global, &file, runs, (&folder, &out), planned.len()),
        false => leave_part(global, &file, (runs, shard), &folder, &out),
    };
    ended?;
    if interrupt.seen() {
        return Err(interrupted("the same command goes on from here"));
    }
    left
}

/// The same experiment with as many runs of each case. The folder keeps this text: with it, all can be done again.
fn with_seeds(text: &str, seeds: u32) -> String {
    let is_key = |line: &&str| line.split('=').next().is_some_and(|key| key.trim() == "seeds");
    let line = format!("seeds = {seeds}");
    match text.lines().find(is_key) {
        Some(old) => text.replacen(old, &line, 1),
        // Before the first table.
        None => format!("{line}\n{text}"),
    }
}

/// Does the runs that are left, and writes each down as it is done.
fn run_left(
    file: &mut ExperimentFile,
    left: &[Planned],
    folder: &ResultsFolder,
    runs: &mut Vec<Run>,
    means: (&Interrupt, Option<u16>),
) -> Result<(), Error> {
    let run_these =
        |cases: &[Case], these: &[Planned], folder: &ResultsFolder, runs: &mut Vec<Run>| {
            run_all(cases, these, means, |run| {
                folder.add(&cases[run.planned.case], &run)?;
                runs.push(run);
                Ok(())
            })
        };
    if !file.is_timed {
        return run_these(&file.cases, left, folder, runs);
    }
    let on_processes = |run: &Planned| file.cases[run.case].world == World::Processes;
    let (real, simulated): (Vec<Planned>, Vec<Planned>) =
        left.iter().partition(|run| on_processes(run));
    run_these(&file.cases, &real, folder, runs)?;
    if means.0.seen() {
        return Ok(());
    }
    let times = folder.hop_times()?;
    for pair in (0..file.cases.len()).step_by(2) {
        // The simulated one comes first.
        file.cases[pair].hop_times = times.get(&(pair + 1)).cloned().unwrap_or_default().into();
    }
    run_these(&file.cases, &simulated, folder, runs)
}

/// All runs of a file, by number: those of one case follow each other.
fn planned(file: &ExperimentFile) -> Vec<Planned> {
    let runs = (0..file.cases.len()).flat_map(|case| {
        (0..u64::from(file.seeds)).map(move |run| (case, file.seed.wrapping_add(run)))
    });
    (0..).zip(runs).map(|(number, (case, seed))| Planned { number, case, seed }).collect()
}

/// Leaves the runs of a part. `merge-results` writes the report.
fn leave_part(
    global: &Global,
    file: &ExperimentFile,
    (mut runs, shard): (Vec<Run>, Shard),
    folder: &ResultsFolder,
    out: &Path,
) -> Result<(), Error> {
    runs.sort_by_key(|run| run.planned.number);
    folder.write_all(&file.cases, &runs)?;
    let (part, parts) = (shard.at + 1, shard.of);
    let document = api::Part { part, part_count: parts, run_count: runs.len() };
    let runs = count(runs.len() as u64, "run");
    let text = format!("part {part} of {parts}: {runs} in {}\n", out.display());
    output::answer(global, &document, &text)
}

/// Writes the tables and the report, and holds the runs to what was expected, if these are all.
fn finish(
    global: &Global,
    file: &ExperimentFile,
    mut runs: Vec<Run>,
    (folder, out): (&ResultsFolder, &Path),
    planned: usize,
) -> Result<(), Error> {
    runs.sort_by_key(|run| run.planned.number);
    folder.write_all(&file.cases, &runs)?;
    let comparison = Comparison::new(&file.axes, &file.cases, &runs)?;
    let is_whole = runs.len() == planned;
    let expected = file.expect.iter().filter(|_| is_whole);
    let judged: Vec<Judged> = expected.flat_map(|one| one.judge(&comparison)).collect();
    let document = document(file, &comparison, &judged);
    folder.put("results.json", format!("{:#}\n", document.written()).as_bytes())?;
    let report = experiment_report::report(file, &comparison, &judged)?;
    folder.put("report.html", report.html().as_bytes())?;
    folder.put("report.md", experiment_report::markdown(file, &comparison, &judged)?.as_bytes())?;
    let broken = judged.iter().filter(|judged| !judged.holds).count();
    let text = experiment_report::text(file, &comparison, &judged, out)?;
    output::answer(global, &document, &text)?;
    if broken == 0 {
        return Ok(());
    }
    Err(Error::failed(
        format!("{} of {} expectations do not hold", broken, judged.len()),
        "the runs gave other figures than the file expects",
        format!("{} has both side by side", out.join("report.html").display()),
    ))
}

/// For programs, and for the folder.
fn document(file: &ExperimentFile, comparison: &Comparison, judged: &[Judged]) -> api::Results {
    let expectation = |judged: &Judged| api::Expectation {
        case: judged.case,
        figure: judged.figure.name,
        of: judged.of.clone(),
        measured: judged.measured,
        wanted: judged.wanted.clone(),
        printed: judged.printed,
        holds: judged.holds,
    };
    api::Results {
        title: file.title.clone(),
        program: env!("CARGO_PKG_VERSION"),
        seed_count: file.seeds,
        seed: file.seed,
        run_count: comparison.runs(),
        cases: comparison.json(),
        expectations: judged.iter().map(expectation).collect(),
    }
}

/// How long to run some of the runs, to see how long all take.
const TRIAL: Duration = Duration::from_secs(3);

/// Says what would be run.
fn check(
    global: &Global,
    file: &ExperimentFile,
    runs: &[Planned],
    (interrupt, ports_origin): (&Interrupt, Option<u16>),
) -> Result<(), Error> {
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let mut all = Duration::ZERO;
    for (world, at_once) in [(World::Simulated, cores), (World::Processes, 1)] {
        let runs: Vec<&Planned> =
            runs.iter().filter(|run| file.cases[run.case].world == world).collect();
        let began = clock::now().monotonic;
        let taken = || clock::now().monotonic.since(began);
        // One run of several cases that lie apart.
        let mut tried = 0;
        for run in runs.iter().step_by((runs.len() / 16).max(1)) {
            run_all(&file.cases, &[**run], (interrupt, ports_origin), |_| Ok(()))?;
            tried += 1;
            if taken() > TRIAL || interrupt.seen() {
                break;
            }
        }
        all += taken().mul_f64(runs.len() as f64 / f64::from(tried.max(1)) / at_once as f64);
    }
    let document = api::Plan {
        title: file.title.clone(),
        case_count: file.cases.len(),
        run_count: runs.len(),
        estimated_us: time_text::micros(all),
    };
    let text = format!(
        "{}: {} of {}, about {}\n",
        file.title,
        count(runs.len() as u64, "run"),
        count(file.cases.len() as u64, "case"),
        time_text::span(all)
    );
    output::answer(global, &document, &text)
}

/// Puts the results of several folders together.
pub(crate) fn merge(global: &Global, args: &MergeArgs) -> Result<(), Error> {
    let text = results_folder::experiment_in(&args.folders[0])?;
    for folder in &args.folders[1..] {
        if results_folder::experiment_in(folder)? != text {
            return Err(Error::failed(
                format!("cannot merge {} with {}", folder.display(), args.folders[0].display()),
                "they hold results of different experiments",
                "merge only folders that one file led to",
            ));
        }
    }
    let name = args.out.file_name().unwrap_or_default().to_string_lossy().into_owned();
    let file = ExperimentFile::read(&text, &name)?;
    let planned = planned(&file);
    let (folder, mut runs) = ResultsFolder::open(&args.out, &text, &file.axes, &planned)?;
    for part in &args.folders {
        runs.extend(results_folder::read_runs(part, &file.axes, &planned)?);
    }
    runs.sort_by_key(|run| run.planned.number);
    runs.dedup_by_key(|run| run.planned.number);
    let missing = planned.len() - runs.len();
    let finished = finish(global, &file, runs, (&folder, &args.out), planned.len());
    if missing == 0 {
        return finished;
    }
    Err(Error::failed(
        format!("{missing} of {} are missing", count(planned.len() as u64, "run")),
        "no folder holds them",
        format!(
            "`gossip run-experiment '{}/experiment.toml' --out '{0}'` does the rest",
            args.out.display()
        ),
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_runs_of_each_case_can_be_changed() {
        let text = "title = \"a\"\nseeds = 500 # many\nloss = \"0%\"\n";
        assert_eq!(with_seeds(text, 3), "title = \"a\"\nseeds = 3\nloss = \"0%\"\n");
    }

    #[test]
    fn engines_say_which_part_is_meant() {
        let of = |variables: &[(&str, u64)]| {
            Shard::from_env(|name| Some(variables.iter().find(|(other, _)| *other == name)?.1))
        };
        assert_eq!(of(&[]), Ok(Shard::ALL));
        let slurm = [
            ("SLURM_ARRAY_TASK_ID", 3),
            ("SLURM_ARRAY_TASK_MIN", 1),
            ("SLURM_ARRAY_TASK_COUNT", 8),
        ];
        assert_eq!(of(&slurm), Ok(Shard { at: 2, of: 8 }));
        let kubernetes = [("JOB_COMPLETION_INDEX", 0), ("JOB_COMPLETIONS", 4)];
        assert_eq!(of(&kubernetes), Ok(Shard { at: 0, of: 4 }));
        // A variable that is no number comes as the largest one.
        for at in [0, 1] {
            let mut wrong = kubernetes;
            wrong[at].1 = u64::MAX;
            assert!(of(&wrong).is_err(), "{wrong:?}");
        }
        // Else every pod would do all of it.
        assert!(of(&kubernetes[..1]).is_err());
        assert_eq!(shard("3/8"), Ok(Shard { at: 2, of: 8 }));
        for wrong in ["0/8", "9/8", "3", "a/b", ""] {
            assert!(shard(wrong).is_err(), "{wrong:?}");
        }
    }
}
