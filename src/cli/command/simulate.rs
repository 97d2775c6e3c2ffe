//! `simulate`.

use std::path::{Path, PathBuf};

use capture_file::CaptureFile;
use gossip_sim::simulator::experiment::{Ending, Experiment, Outcome};
use gossip_sim::topology::measure::Figures;
use outcome_text::Setting;

use crate::api::Simulation;
use crate::cli::args::strategy_options::Strategy;
use crate::cli::args::topology_choice::Chosen;
use crate::cli::command::plot_network::{Pictures, PlotFile};
use crate::cli::interrupt::{self, Interrupt};
use crate::cli::progress::Progress;
use crate::cli::render::{count, figures_text, time_text};
use crate::cli::study::case::{Case, World, interrupted, lacking, not_everywhere, watched};
use crate::cli::study::conditions::Conditions;
use crate::cli::study::many_runs::tell_notes;
use crate::cli::{Error, Global, args, output};
use crate::compat;

mod capture_file;
mod incident_text;
pub(crate) mod outcome_text;
mod replay;
mod several_seeds;
mod simulated_trace;
pub(crate) mod timeline;

pub(crate) const USAGE: &str = "gossip simulate [TOPOLOGY] [OPTIONS]";

pub(crate) const EXAMPLES: &str = "\
Examples:
  gossip simulate -n 10000
  gossip simulate circular -n 1000 --from 1 --delay 5ms --jitter 2ms
  gossip simulate powerlaw -n 5000 --messages 10 --loss 20% --seed 7
  gossip simulate --messages 40 --interval 100ms --kill 10% --at 2s
  gossip simulate --messages 40 --interval 100ms --partition 50% --at 1s --heal --at 2s
  gossip simulate random 8 --strategy push --repair off --seeds 100
  gossip simulate circular -n 16 --loss 10% --capture lossy.pcapng --html spread.html
  gossip simulate -n 1000000 --until covered
  gossip trace-message last --json | gossip simulate --replay - --html both.html
  gossip simulate random 5 -n 2000 --json | jq .relative_message_redundancy

The nodes of a simulation are those of real networks, on a clock and a network that are made up:
no socket is opened, and the same seed gives the same run on any machine. It ends when every node
has every message and no copy is under way any more, or after --time-limit of its own time. All
costs until then count. With --until covered it ends as soon as every node has every message,
and a flood without faults leaves out how neighbours greet each other at the start.
Ctrl-C ends it, too, and shows what there is.

Options for faults hold from the start. With --at right behind one, it holds from then on. NODES
are numbers, such as 3,8-12, or a share drawn at random, such as 10%. A run does not end before the
last thing has happened. A node that died without a message does not miss it.

Coverage is the share of nodes that have a message. The last delivery hop is the depth of the
tree along which first copies spread. Relative message redundancy is m / (n - 1) - 1 for m copies
with the text and n nodes that have the message: 0 for a perfect tree.

All that is drawn follows from --seed: the links, which are those that start-network draws from it,
the nodes where messages start, and the noise, which is what nodes and the network draw meanwhile
(partners, timers, losses, delays). To hold one of them while the others change, give it a seed of its own.

Exit code 1: some node lacks a message, though repair is on; or it was interrupted.";

/// All that a replayed message brings with it.
const REPLAYED: [&str; 34] = [
    "topology",
    "undirected",
    "largest_piece",
    "num_nodes",
    "messages",
    "warm_up",
    "from",
    "interval",
    "relays",
    "strategy",
    "repair",
    "overlay",
    "partners",
    "round_phase",
    "until",
    "time_limit",
    "graph_seed",
    "noise_seed",
    "seeds",
    "dot",
    "capture",
    "loss",
    "delay",
    "jitter",
    "duplicate",
    "reorder",
    "corrupt",
    "kill",
    "start",
    "pause",
    "resume",
    "remove",
    "rewire",
    "partition",
];

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    #[command(flatten)]
    strategy: Strategy,
    #[command(flatten)]
    conditions: Conditions,
    /// Reproduce a run; drawn and shown when not given
    #[arg(long, value_name = "S")]
    seed: Option<u64>,
    /// Simulate from this many seeds, --seed and those after it, on all cores, and show means
    #[arg(long, value_name = "K", default_value_t = 1)]
    #[arg(value_parser = clap::value_parser!(u32).range(1..=100_000))]
    #[arg(conflicts_with_all = ["dot", "html", "capture"])]
    seeds: u32,
    /// Replay the message that `trace-message --json` describes, over the same links; - is stdin. --html draws both spreads
    #[arg(long, value_name = "FILE", conflicts_with_all = REPLAYED)]
    replay: Option<PathBuf>,
    #[command(flatten)]
    pictures: Pictures,
    /// Write all datagrams for Wireshark, which scripts/gossip.lua teaches to read them; - is stdout
    #[arg(long, value_name = "FILE.pcapng")]
    capture: Option<PathBuf>,
}

/// Lets messages spread through a simulated network, and shows how they did.
pub(crate) fn run(global: &Global, args: &Args) -> Result<(), Error> {
    args.pictures.check(args.conditions.messages as usize, global.json)?;
    capture_file::check(args, global.json)?;
    let seed = args::seed(args.seed)?;
    check_seeds(seed, args.seeds)?;
    if let Some(told) = &args.replay {
        return replay(global, args, told, seed);
    }
    let case = Case::new(Vec::new(), args.conditions.clone(), args.strategy.strategy, seed)?;
    tell_notes(std::slice::from_ref(&case));
    check_picture(args, &case.chosen)?;
    let interrupt = interrupt::watch()?;
    match args.seeds {
        1 => one(global, args, &case, seed, &interrupt),
        _ => several_seeds::run(global, args, case, seed, &interrupt),
    }
}

/// Has a message that real nodes spread do so once more, simulated.
fn replay(global: &Global, args: &Args, told: &Path, seed: u64) -> Result<(), Error> {
    let page = args.pictures.page().map(|path| PlotFile::open(path, "the page")).transpose()?;
    let replayed = replay::run(told, seed, &interrupt::watch()?)?;
    if let Some(file) = page {
        file.write(replayed.page.html().as_bytes())?;
    }
    if args.pictures.to_stdout() {
        return Ok(());
    }
    output::answer(global, &replayed.document, &replayed.text)
}

/// Does one run, and shows all that there is of it.
fn one(
    global: &Global,
    args: &Args,
    Case { conditions, strategy, chosen, .. }: &Case,
    seed: u64,
    interrupt: &Interrupt,
) -> Result<(), Error> {
    let experiment = conditions.experiment(*strategy, chosen, seed)?;
    let mut capture = args.capture.as_deref().map(CaptureFile::create).transpose()?;
    let mut progress = Progress::of_work("simulating");
    let mut running = experiment.begin(&chosen.graph);
    if capture.is_some() {
        running.capture();
    }
    let outcome = watched(&mut running, (seed, interrupt), |running| {
        let (done, all) = running.progress();
        progress.show(done, all);
        capture.as_mut().map_or(Ok(()), |capture| capture.write(&running.take_captured()))
    })?;
    drop(progress);
    if args.pictures.are_wanted() {
        let spreading = experiment.spreading;
        let traces = simulated_trace::traces(running.simulation(), spreading, &outcome);
        args.pictures.write(&chosen.scene(), &traces)?;
    }
    // The program ends soon, and the system takes the memory of all nodes back at once.
    std::mem::forget(running);
    let seeds = conditions.seeds_text(&format!("seed {seed}"));
    let setting = Setting { chosen, seeds, experiment, world: World::Simulated };
    if !args.pictures.to_stdout() && !args.capture.as_deref().is_some_and(output::is_stdout) {
        let figures = Figures::of(&chosen.graph);
        let document = Simulation {
            conditions: setting.json(),
            run: outcome_text::json(&setting, seed, &outcome),
            graph: figures_text::document(&figures),
            deprecated: compat::json::SimulationFields::new(&outcome.spread),
        };
        let text = outcome_text::text(&setting, &outcome);
        output::answer(global, &document, &figures_text::below_headline(&text, &figures))?;
    }
    verdict(&setting.experiment, &outcome)
}

/// Refuses more seeds than there are after the first.
pub(crate) fn check_seeds(first: u64, seeds: u32) -> Result<(), Error> {
    if first.checked_add(u64::from(seeds) - 1).is_some() {
        return Ok(());
    }
    Err(Error::misused(
        format!("cannot simulate from {seeds} seeds, beginning with {first}"),
        format!("there is none above {}", u64::MAX),
        "begin with a smaller --seed",
    ))
}

/// Fails where a promise was made, and some node lacks a message.
fn verdict(experiment: &Experiment, outcome: &Outcome) -> Result<(), Error> {
    if outcome.ending == Ending::Interrupted {
        return Err(interrupted(&format!(
            "{} of its time had passed",
            time_text::span(outcome.elapsed)
        )));
    }
    match lacking(outcome).filter(|_| experiment.spreading.repair) {
        Some(lacking) => Err(not_everywhere(&lacking)),
        None => Ok(()),
    }
}

/// Refuses a picture in which nothing could be seen.
fn check_picture(args: &Args, chosen: &Chosen) -> Result<(), Error> {
    if !args.pictures.are_wanted() || chosen.nodes() <= DRAWN_MAX {
        return Ok(());
    }
    Err(Error::misused(
        format!("cannot draw {}", count(chosen.nodes(), "node")),
        format!("a picture of more than {DRAWN_MAX} would show nothing, and take very long"),
        "lower --num-nodes, or leave --dot and --html out",
    ))
}

/// The most nodes that are drawn.
const DRAWN_MAX: u32 = 10_000;
