//! `compare-strategies`: runs several strategies under the same conditions.

use std::path::{Path, PathBuf};

use gossip_protocol::StrategyChoice;

use crate::api;
use crate::cli::args::strategy_options;
use crate::cli::args::topology_choice::print_notes;
use crate::cli::output::{FileOutput, FlagOutput};
use crate::cli::plot::{PlotFile, wrong_extension};
use crate::cli::study::error::{check_finished, check_survivors, interrupted, undelivered};
use crate::cli::study::no_effect;
use crate::cli::study::scenario_options::ScenarioOptions;
use crate::cli::study::setup::Setup;
use crate::cli::{Error, Global, args, interrupt, output};
use crate::experiment::folder::runs_csv;
use crate::experiment::scenario::PROCESSES_DEFAULT;
use crate::experiment::{
    Backend, Case, Comparison, PlannedRun, Run, Runner, SEEDS_DEFAULT, SEEDS_MAX, Scenario,
    check_seeds,
};
use crate::picture::results_page::{Block, Page};
use crate::settings::value;

pub(crate) const USAGE: &str = "gossip compare-strategies [TOPOLOGY] [OPTIONS]";

pub(crate) const EXAMPLES: &str = "\
Examples:
  gossip compare-strategies
  gossip compare-strategies random 6 -n 1000 --html compared.html
  gossip compare-strategies random 8 --strategies flood,push:fanout=3,push:fanout=5 --repair off
  gossip compare-strategies full -n 1000 --strategies mongering:k=1,mongering:k=2 --repair off
  gossip compare-strategies random 4 -n 64 --world both --runs 5
  gossip compare-strategies random 4 --loss 20% --messages 5 --csv compared.csv

In each run, all strategies get the same graph, origins and random seed for losses and delays.
Strategies that learn routes, such as tree, get one unmeasured message first; see --warm-up. With
a --size above 1,200 bytes, every strategy gets one, to open its congestion windows.

Each mean has its 95% confidence interval below it: Wilson's for 'all reached', which counts the
messages that reached every node, and otherwise Student's t.

'by repair' is the fraction of deliveries that needed repair on their path; use --repair off to
measure a strategy alone. Payloads are copies of a message that carry its payload. Redundancy is
payloads per delivery, minus 1, and 'max load' is the payloads of the busiest node.

'datagrams' and 'bytes' count all that a message causes in the whole network: payloads, signals
such as acknowledgements and announcements, and repair. Heartbeats and a strategy's periodic
requests are idle traffic, which is shown separately, per node and second.";

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    #[command(flatten)]
    scenario: ScenarioOptions,
    /// Strategies to compare, with optional parameters as in push:fanout=4
    #[arg(long, value_name = "NAME,NAME…", value_parser = strategies)]
    #[arg(default_value = strategy_options::names())]
    strategies: Strategies,
    /// Run in the simulator, as processes on this machine, or both with the same link delay
    #[arg(long, value_name = "WHERE", default_value_t, value_enum)]
    world: Worlds,
    /// Base port for runs on processes: node N uses port P+N [default: a free range]
    #[arg(long, value_name = "P")]
    ports_origin: Option<u16>,
    /// Number of runs per strategy
    #[arg(long, value_name = "K", default_value_t = SEEDS_DEFAULT)]
    #[arg(value_parser = |text: &str| value::integer(text, 1..=SEEDS_MAX))]
    runs: u32,
    /// Random seed that reproduces a comparison [default: random, and printed]
    #[arg(long, value_name = "S")]
    seed: Option<u64>,
    /// Write an HTML page with the coverage curves and the table; - is stdout
    #[arg(long, value_name = "FILE.html")]
    html: Option<PathBuf>,
    /// Write the metrics of every run as CSV; - is stdout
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
    fn backends(self) -> &'static [Backend] {
        match self {
            Self::Simulated => &[Backend::Simulator],
            Self::Processes => &[Backend::Processes],
            Self::Both => &[Backend::Simulator, Backend::Processes],
        }
    }
}

/// Distinct strategies, each with the text that named it.
#[derive(Clone, Debug)]
struct Strategies(Vec<(String, StrategyChoice)>);

/// Parses `flood,push:fanout=3,mongering:k=2,mode=pull`. A `KEY=VALUE` after a comma belongs to the
/// preceding strategy.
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
            return Err(format!("{same} and {name} are the same strategy"));
        }
        strategies.push((name, strategy));
    }
    Ok(Strategies(strategies))
}

pub(crate) fn run(global: &Global, args: &Args) -> Result<(), Error> {
    check_stdout(global, args)?;
    let files = Files {
        page: open(args.html.as_deref(), "the page", "html")?,
        csv: open(args.csv.as_deref(), "the CSV", "csv")?,
    };

    let first = args::seed(args.seed)?;
    check_seeds(first, args.runs)?;
    let mut cases = cases(args, first)?;
    print_notes(&cases);
    let mut axes = vec!["strategy".to_owned()];
    axes.extend((args.world == Worlds::Both).then(|| "world".to_owned()));
    crate::experiment::labels::shorten(&axes, &mut cases);
    no_effect::warn_before(&axes, &cases, args.runs)?;

    let round = |run| (0..cases.len()).map(move |case| (case, first + run));
    let plan = PlannedRun::numbered((0..u64::from(args.runs)).flat_map(round));
    let runner = Runner { observer: &interrupt::watch()?, ports_origin: args.ports_origin };
    let runs = runner.collect(&cases, &plan)?;
    if runs.is_empty() {
        return Err(interrupted("before any run was complete"));
    }

    no_effect::warn_after(&axes, &cases, &runs)?;
    show(global, args, &axes, &cases, &runs, files)?;
    verdict(&cases, &runs, plan.len())
}

/// Fails if more than one output would go to stdout.
fn check_stdout(global: &Global, args: &Args) -> Result<(), Error> {
    let csv = FileOutput { what: "the CSV", option: "--csv", path: args.csv.as_deref() };
    let page = FileOutput { what: "the page", option: "--html", path: args.html.as_deref() };
    for file in [csv, page] {
        output::alone_on_stdout(file, FlagOutput::json(global.json))?;
    }

    let page_on_stdout = FlagOutput {
        what: "the page",
        flag: "--html -",
        is_given: args.html.as_deref().is_some_and(output::is_stdout),
    };
    output::alone_on_stdout(csv, page_on_stdout)
}

/// One case per strategy and backend.
fn cases(args: &Args, first: u64) -> Result<Vec<Case>, Error> {
    let mut cases = Vec::new();
    let mut common = args.scenario.scenario(StrategyChoice::default());
    common.workload.table_options.encoding = common.topology.encoding;
    common.workload.read_regions()?;
    if args.world != Worlds::Simulated {
        common.default_nodes = PROCESSES_DEFAULT;
    }

    for (name, strategy) in &args.strategies.0 {
        let name = strategy_options::as_run(name);
        let scenario = Scenario { strategy: *strategy, ..common.clone() };
        for backend in args.world.backends() {
            let mut values = vec![name.clone()];
            values.extend((args.world == Worlds::Both).then(|| backend.to_string()));
            cases.push(Case::new(values, scenario.clone(), *backend, first)?);
        }
    }

    if args.world == Worlds::Both {
        cases.iter_mut().for_each(Case::match_simulated_delay);
        cases.iter_mut().for_each(Case::match_process_host);
    }
    Ok(cases)
}

/// The output files. They are opened before the runs, so that a bad path fails early.
#[derive(Debug)]
struct Files {
    page: Option<PlotFile>,
    csv: Option<PlotFile>,
}

fn open(
    path: Option<&Path>,
    description: &'static str,
    extension: &str,
) -> Result<Option<PlotFile>, Error> {
    match path {
        Some(path) if path.extension().is_some_and(|other| other != extension) => {
            Err(wrong_extension(description, path, extension))
        }
        path => path.map(|path| PlotFile::open(path, description)).transpose(),
    }
}

/// Prints the comparison and writes the output files.
fn show(
    global: &Global,
    args: &Args,
    axes: &[String],
    cases: &[Case],
    runs: &[Run],
    files: Files,
) -> Result<(), Error> {
    let comparison = Comparison::new(axes, cases, runs)?;
    let setup = Setup::of(axes, cases, args.runs)?;

    if let Some(file) = files.page {
        let mut blocks: Vec<Block> = setup.description.iter().cloned().map(Block::Text).collect();
        blocks.extend(comparison.page());
        let report = Page { title: "Strategies compared".into(), blocks };
        file.write(report.html().as_bytes())?;
    }
    if let Some(file) = files.csv {
        file.write(&runs_csv(axes, cases, runs))?;
    }

    if [&args.html, &args.csv].into_iter().flatten().any(|path| output::is_stdout(path)) {
        return Ok(());
    }
    let document = api::Comparison { conditions: setup.json(), cases: comparison.json(args.runs)? };
    output::answer(global, &document, &format!("{}\n\n{}", setup.text(), comparison.text()))
}

/// Fails if runs are missing, if no node is left, or if a node lacks a message although repair is on.
fn verdict(cases: &[Case], runs: &[Run], planned: usize) -> Result<(), Error> {
    if runs.len() < planned {
        return Err(interrupted(&format!("after {} of {planned} runs", runs.len())));
    }
    check_survivors(runs)?;
    for Run { planned, shortfall, .. } in runs {
        let case = &cases[planned.case];
        if let Some(shortfall) = shortfall.filter(|shortfall| case.fails_by(shortfall)) {
            let context = format!("with {} and seed {}, ", case.values[0], planned.seed);
            return Err(undelivered(&context, shortfall));
        }
    }
    check_finished(cases, runs)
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
        assert!(of("flood,swim").unwrap_err().contains("swim"));
    }
}
