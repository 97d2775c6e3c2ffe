//! `compare-strategies`.

use std::path::{Path, PathBuf};

use gossip_protocol::StrategyChoice;

use super::run_experiment::results_folder::runs_csv;
use super::simulate::check_seeds;
use super::simulate::outcome_text::Setting;
use crate::api;
use crate::cli::args::strategy_options;
use crate::cli::command::plot_network::{PlotFile, false_name};
use crate::cli::interrupt;
use crate::cli::study::case::{Case, Planned, Run, World, interrupted, not_everywhere};
use crate::cli::study::comparison::Comparison;
use crate::cli::study::conditions::Conditions;
use crate::cli::study::many_runs::{run_all, tell_notes};
use crate::cli::{Error, Global, args, output};
use crate::picture::results_page::{Part, Report};

pub(crate) const USAGE: &str = "gossip compare-strategies [TOPOLOGY] [OPTIONS]";

pub(crate) const EXAMPLES: &str = "\
Examples:
  gossip compare-strategies
  gossip compare-strategies random 6 -n 1000 --html compared.html
  gossip compare-strategies random 8 --strategies flood,push:fanout=3,push:fanout=5 --repair off
  gossip compare-strategies full -n 1000 --strategies mongering:k=1,mongering:k=2 --repair off
  gossip compare-strategies random 4 -n 64 --world both --runs 5
  gossip compare-strategies random 4 --loss 20% --messages 5 --csv compared.csv

All strategies meet the same: in their first run the same links, the same nodes where messages start and the same seed
for losses and delays, in their second run others, and so on. Means come with their 95 % interval.

Before the messages that count, another one is sent where a strategy learns from it, so that a tree stands: see --warm-up.

A copy is one message on one link, with its text or without. Redundancy is m / (n - 1) - 1 for m copies with
the text and n nodes that have the message. Control bytes are all others. The greatest load is the most copies that any node sent.";

#[derive(Debug, clap::Args)]
#[command(mut_arg("warm_up", |arg| arg.default_value("1")))]
pub(crate) struct Args {
    #[command(flatten)]
    conditions: Conditions,
    /// The strategies, with parameters as in push:fanout=4
    #[arg(long, value_name = "NAME,NAME…", value_parser = strategies)]
    #[arg(default_value = "flood,push,mongering,push-pull,tree,mesh")]
    strategies: Strategies,
    /// Where they run: simulated, on processes of this machine, or both
    #[arg(long, value_name = "WHERE", default_value_t, value_enum)]
    world: Worlds,
    /// Where networks of processes have their ports: node N owns port P+N [default: free ones]
    #[arg(long, value_name = "P")]
    ports_origin: Option<u16>,
    /// How many runs of each
    #[arg(long, value_name = "K", default_value_t = 30)]
    #[arg(value_parser = clap::value_parser!(u32).range(1..=100_000))]
    runs: u32,
    /// Reproduce a comparison; drawn and shown when not given
    #[arg(long, value_name = "S")]
    seed: Option<u64>,
    /// Write a page with the curves and the table; - is stdout
    #[arg(long, value_name = "FILE.html")]
    html: Option<PathBuf>,
    /// Write the figures of every run; - is stdout
    #[arg(long, value_name = "FILE.csv")]
    csv: Option<PathBuf>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
enum Worlds {
    #[default]
    Simulated,
    Processes,
    Both,
}

impl Worlds {
    fn all(self) -> &'static [World] {
        match self {
            Self::Simulated => &[World::Simulated],
            Self::Processes => &[World::Processes],
            Self::Both => &[World::Simulated, World::Processes],
        }
    }
}

/// How many nodes run as processes where that is not said.
const PROCESSES_DEFAULT: u32 = 32;

/// Strategies, each once, with the text that was typed.
#[derive(Clone, Debug)]
struct Strategies(Vec<(String, StrategyChoice)>);

/// `flood,push:fanout=3,mongering:k=2,mode=pull`: a comma before KEY=VALUE belongs to the strategy before it.
fn strategies(text: &str) -> Result<Strategies, String> {
    let mut names: Vec<String> = Vec::new();
    for part in text.split(',') {
        match names.last_mut() {
            Some(last) if part.contains('=') && !part.contains(':') => *last += &format!(",{part}"),
            _ => names.push(part.trim().into()),
        }
    }
    let mut strategies: Vec<(String, StrategyChoice)> = Vec::new();
    for name in names {
        let strategy = strategy_options::strategy(&name)?;
        if let Some((same, _)) = strategies.iter().find(|(_, other)| *other == strategy) {
            return Err(format!("{same} and {name} are the same"));
        }
        strategies.push((name, strategy));
    }
    Ok(Strategies(strategies))
}

/// Has all strategies spread messages under the same conditions, and shows how they did.
pub(crate) fn run(global: &Global, args: &Args) -> Result<(), Error> {
    let csv = ("the figures of every run", "--csv", args.csv.as_deref());
    let page = ("the page", "--html", args.html.as_deref());
    for what in [csv, page] {
        output::alone_on_stdout(what, ("JSON", "--json", global.json))?;
    }
    output::alone_on_stdout(
        csv,
        ("the page", "--html -", args.html.as_deref().is_some_and(output::is_stdout)),
    )?;
    let files = Files {
        page: open(args.html.as_deref(), "the page", "html")?,
        csv: open(args.csv.as_deref(), "the figures of every run", "csv")?,
    };
    let first = args::seed(args.seed)?;
    check_seeds(first, args.runs)?;
    let cases = cases(args, first)?;
    tell_notes(&cases);
    let planned = (0..u64::from(args.runs)).flat_map(|run| {
        let seed = first + run;
        (0..cases.len()).map(move |case| (case, seed))
    });
    let planned = (0..).zip(planned).map(|(number, (case, seed))| Planned { number, case, seed });
    let planned: Vec<Planned> = planned.collect();
    let interrupt = interrupt::watch()?;
    let mut runs = Vec::new();
    run_all(&cases, &planned, (&interrupt, args.ports_origin), |run| {
        runs.push(run);
        Ok(())
    })?;
    if runs.is_empty() {
        return Err(interrupted("no run was done"));
    }
    runs.sort_by_key(|run| run.planned.number);
    show(global, args, (&cases, &runs, first), files)?;
    verdict(args, &runs, planned.len())
}

/// A case for each strategy in each world.
fn cases(args: &Args, first: u64) -> Result<Vec<Case>, Error> {
    let mut conditions = args.conditions.clone();
    if args.world != Worlds::Simulated && !conditions.topology.is_file() {
        conditions.num_nodes.get_or_insert(PROCESSES_DEFAULT);
    }
    let mut cases = Vec::new();
    for (name, strategy) in &args.strategies.0 {
        for world in args.world.all() {
            let mut values = vec![name.clone()];
            values.extend((args.world == Worlds::Both).then(|| world.to_string()));
            let case = Case::new(values, conditions.clone(), *strategy, first)?;
            cases.push(Case { world: *world, ..case });
        }
    }
    Ok(cases)
}

/// The files to be written, opened before anything is simulated.
#[derive(Debug)]
struct Files {
    page: Option<PlotFile>,
    csv: Option<PlotFile>,
}

fn open(path: Option<&Path>, what: &'static str, ending: &str) -> Result<Option<PlotFile>, Error> {
    match path {
        Some(path) if path.extension().is_some_and(|other| other != ending) => {
            Err(false_name(what, path, ending))
        }
        path => path.map(|path| PlotFile::open(path, what)).transpose(),
    }
}

/// Shows what the runs say, and writes what is to be written.
fn show(
    global: &Global,
    args: &Args,
    (cases, runs, first): (&[Case], &[Run], u64),
    files: Files,
) -> Result<(), Error> {
    let mut axes = vec!["strategy".to_owned()];
    axes.extend((args.world == Worlds::Both).then(|| "world".to_owned()));
    let comparison = Comparison::new(&axes, cases, runs)?;
    let last = first + (u64::from(args.runs) - 1);
    let seeds = cases[0].conditions.seeds_text(&format!("seeds {first} to {last}"));
    let setting = Setting::of(&cases[0], first, seeds)?;
    let headline = setting.common_headline();
    if let Some(file) = files.page {
        let mut parts = vec![Part::Text(headline.clone())];
        parts.extend(comparison.page());
        let report = Report { title: "Strategies compared".into(), parts };
        file.write(report.html().as_bytes())?;
    }
    if let Some(file) = files.csv {
        file.write(&runs_csv(&axes, cases, runs))?;
    }
    if [&args.html, &args.csv].into_iter().flatten().any(|path| output::is_stdout(path)) {
        return Ok(());
    }
    let document = api::Comparison { conditions: setting.json(), cases: comparison.json() };
    output::answer(global, &document, &format!("{headline}\n\n{}", comparison.text()))
}

/// Fails where runs are missing, or where a promise was made and some node lacks a message.
fn verdict(args: &Args, runs: &[Run], planned: usize) -> Result<(), Error> {
    if runs.len() < planned {
        return Err(interrupted(&format!("{} of {planned} runs were done", runs.len())));
    }
    let lacking = runs.iter().find_map(|run| Some((run, run.lacking.as_ref()?)));
    match lacking.filter(|_| args.conditions.repairs()) {
        Some((run, lacking)) => {
            let strategy = &args.strategies.0[run.planned.case / args.world.all().len()].0;
            let seed = run.planned.seed;
            Err(not_everywhere(&format!("with {strategy} and seed {seed}, {lacking}")))
        }
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_comma_before_a_parameter_belongs_to_its_strategy() {
        let of = |text| {
            let strategies = strategies(text)?;
            Ok::<_, String>(strategies.0.into_iter().map(|(name, _)| name).collect::<Vec<_>>())
        };
        let expected = ["flood", "mongering:mode=pull,k=2", "push:fanout=4"];
        assert_eq!(of("flood,mongering:mode=pull,k=2,push:fanout=4").unwrap(), expected);
        assert!(of("push,push:fanout=3").unwrap_err().contains("are the same"));
        assert!(of("flood,swim").unwrap_err().contains("no strategy called"));
    }
}
