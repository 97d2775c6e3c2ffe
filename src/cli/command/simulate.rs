//! `simulate`: runs one scenario in the simulator.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use capture_file::CaptureFile;
use gossip_sim::simulator::experiment::Ending;
use gossip_sim::topology::measure::Figures;

use crate::api::Simulation;
use crate::cli::args::strategy_options::Strategy;
use crate::cli::args::topology_choice::print_notes;
use crate::cli::output::{FileOutput, FlagOutput};
use crate::cli::plot::{Pictures, PlotFile, wrong_extension};
use crate::cli::render::{count, graph, time};
use crate::cli::study::error::{
    check_finished, check_survivors, extinct, interrupted, undelivered, unfinished,
};
use crate::cli::study::scenario_options::ScenarioOptions;
use crate::cli::study::setup::Setup;
use crate::cli::study::{description, no_effect};
use crate::cli::{Error, Global, args, interrupt, output};
use crate::experiment::folder::deliveries_csv;
use crate::experiment::{
    self, Backend, Case, Observer, PlannedRun, Runner, SEEDS_MAX, check_seeds, node_results,
    simulator, trace, unless_cancelled, workload,
};
use crate::picture::Annotations;
use crate::settings::value;

mod capture_file;
mod nodes;
mod outcome;
mod replay;
mod summary;

pub(crate) const USAGE: &str = "gossip simulate [TOPOLOGY] [OPTIONS]";

pub(crate) const EXAMPLES: &str = "\
Examples:
  gossip simulate -n 10000
  gossip simulate circular -n 1000 --from 1 --delay 5ms --jitter 2ms
  gossip simulate powerlaw -n 5000 --messages 10 --loss 20% --seed 7
  gossip simulate random 8 -n 200 --size 50kB --uplink 50Mbit --delay 40ms
  gossip simulate --messages 40 --interval 100ms --kill 10% --at 2s
  gossip simulate --messages 40 --interval 100ms --partition 50% --at 1s --heal --at 2s
  gossip simulate random 8 --strategy push --repair off --seeds 100
  gossip simulate --messages 40 --interval 100ms --churn 1%/s --regions latencies.csv
  gossip simulate circular -n 16 --loss 10% --capture lossy.pcapng --html spread.html
  gossip simulate -n 200 --uplink 1Mbit:20%,50Mbit --size 50kB --csv nodes.csv
  gossip simulate -n 1000000 --until covered
  gossip trace-message last --json | gossip simulate --replay - --html both.html
  gossip simulate random 5 -n 2000 --json | jq .relative_message_redundancy

The simulator runs the real protocol on a virtual clock and network. It opens no sockets, and the
same random seed gives the same run on any machine. A run starts with all links established. It
ends when every node has every message, no copy or acknowledgement is outstanding and each crash
is detected, or after --time-limit of simulated time, counted from the first message. Messages
that are due later are not sent. The cost per message is all traffic until then, except idle
traffic such as heartbeats. With --until covered, it ends as soon as every node has every message.
Ctrl-C ends the run and prints the results so far.

A fault applies from the start, or from the time of the --at directly after it. NODES is a list
such as 3,8-12, or a random percentage such as 10%. A run lasts at least until the last fault. A
node that crashed without a message does not count as unreached.

In a size, kB and MB are powers of 1,000, and KiB and MiB powers of 1,024. The rate of --churn is
a percentage per s, min or h.

--uplink, --downlink and --placement take classes of nodes. For example,
1Gbit:1-8,10Mbit:20%,50Mbit gives nodes 1 to 8 the first rate, 20% of the others the second, and
the rest the third. Several classes without nodes share the rest equally. The same percentages
select the same nodes in both directions. With --size, --batch or a bandwidth, each node is on its
own host, with datagrams of up to 1,200 bytes. A link with a limited bandwidth queues up to 100 ms
of traffic, or that of --queue.

By default, nodes keep the links of the topology (--overlay fixed), so failures may cut some off.
With --overlay healing, they replace lost links. A strategy that learns routes, or a --size above
1,200 bytes, gets one unmeasured message first; see --warm-up.

Coverage is the fraction of nodes that have a message. The last delivery hop is the depth of the
tree of first copies. Relative message redundancy is m / (n - 1) - 1 for m copies with a payload
and n nodes reached; it is 0 for a perfect tree.

--seed determines the graph (the same as for start-network with that seed), the origins of
messages, and the noise: partners, timers, losses and delays. Use --graph-seed or --noise-seed to
fix one of them while the rest varies.

Exits with code 1 if a node that is not cut off lacks a message although repair is on and all nodes
relay, if no node is left, if the default time limit cuts the spreading short, or if the run is
interrupted.";

/// The most nodes that `--dot` and `--html` draw.
const DRAWN_MAX: u32 = 10_000;

/// The options that conflict with `--replay`, because the trace determines them.
const REPLAYED: [&str; 40] = [
    "topology",
    "undirected",
    "largest_piece",
    "separator",
    "columns",
    "map_column",
    "header",
    "encoding",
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
    "csv",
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
    scenario: ScenarioOptions,
    /// Random seed that reproduces a run [default: random, and printed]
    #[arg(long, value_name = "S")]
    seed: Option<u64>,
    /// Average K runs, with random seeds counting up from --seed
    #[arg(long, value_name = "K", default_value_t = 1)]
    #[arg(value_parser = |text: &str| value::integer(text, 1..=SEEDS_MAX))]
    #[arg(conflicts_with_all = ["dot", "html", "capture", "csv"])]
    seeds: u32,
    /// Replay the output of `trace-message --json` over the same links; - reads stdin. With --html,
    /// chart the real and the simulated coverage
    #[arg(long, value_name = "FILE", conflicts_with_all = REPLAYED)]
    #[arg(conflicts_with_all = workload::KEYS.iter())]
    replay: Option<PathBuf>,
    #[command(flatten)]
    pictures: Pictures,
    /// Write all datagrams to a capture for Wireshark (dissector: scripts/gossip.lua); - is stdout
    #[arg(long, value_name = "FILE.pcapng")]
    capture: Option<PathBuf>,
    /// Write each delivery time, or why there was none; - is stdout
    #[arg(long, value_name = "FILE.csv")]
    csv: Option<PathBuf>,
}

pub(crate) fn run(global: &Global, args: &Args) -> Result<(), Error> {
    let scenario = args.scenario.scenario(args.strategy.strategy);
    args.pictures.check(scenario.messages as usize, global.json)?;
    check_files(args, global.json)?;
    let seed = args::seed(args.seed)?;
    check_seeds(seed, args.seeds)?;

    if let Some(path) = &args.replay {
        return run_replay(global, args, path, seed);
    }

    let observer = &interrupt::watch()?;
    let case = set_up(observer, move || Case::new(Vec::new(), scenario, Backend::Simulator, seed))?;
    let cases = [case?];
    print_notes(&cases);
    check_picture(args, cases[0].topology.nodes())?;
    no_effect::warn_before(&[], &cases, args.seeds)?;

    match args.seeds {
        1 => run_once(global, args, &cases[0], seed, observer),
        runs => run_seeds(global, &cases, seed, runs, observer),
    }
}

/// Does a step of the setup, and fails at once if a signal arrives.
fn set_up<T: Send + 'static>(
    observer: &dyn Observer,
    step: impl FnOnce() -> T + Send + 'static,
) -> Result<T, Error> {
    unless_cancelled(observer, step)?.ok_or_else(|| interrupted("while the network was set up"))
}

fn run_replay(global: &Global, args: &Args, path: &Path, seed: u64) -> Result<(), Error> {
    let page = args.pictures.page().map(|path| PlotFile::open(path, "the page")).transpose()?;
    let replayed = experiment::replay::run(path, seed, &interrupt::watch()?)?;
    if let Some(file) = page {
        file.write(replay::page(&replayed, seed).html().as_bytes())?;
    }
    if args.pictures.to_stdout() {
        return Ok(());
    }
    output::answer(global, &replay::json(&replayed, seed), &replay::text(&replayed, seed))
}

/// Simulates one run, and reports it in full.
fn run_once(
    global: &Global,
    args: &Args,
    case: &Case,
    seed: u64,
    observer: &dyn Observer,
) -> Result<(), Error> {
    let setup = Setup::of(&[], std::slice::from_ref(case), 1)?;
    let Setup { topology, experiment, .. } = &setup;
    let csv = args.csv.as_deref().map(|path| PlotFile::open(path, "the CSV")).transpose()?;

    let workload = case.workload(experiment);
    let (figures, mut running) = {
        let topology = Arc::clone(&case.topology);
        let workload = workload.clone();
        let experiment = experiment.clone();
        set_up(observer, move || {
            let measure = || Figures::of(&topology.graph);
            std::thread::scope(|scope| {
                let measuring = std::thread::Builder::new().spawn_scoped(scope, measure);
                let running = experiment.begin_with(&topology.graph, &workload);
                (measuring.ok().and_then(|it| it.join().ok()).unwrap_or_else(measure), running)
            })
        })?
    };

    let mut capture = args.capture.as_deref().map(CaptureFile::create).transpose()?;
    let mut progress = observer.on_start(Backend::Simulator);
    if capture.is_some() {
        running.capture();
    }
    let outcome = simulator::drive(&mut running, seed, observer, |running| {
        let (done, total) = running.progress();
        progress(done, total);
        capture.as_mut().map_or(Ok(()), |capture| capture.write(&running.take_captured()))
    })?;
    drop(progress);
    experiment::refusal::check_drops(case, &running.accounting())
        .map_err(experiment::Error::from)?;
    no_effect::warn_after_run(case, &outcome)?;

    let by_node = || node_results::of(case, &workload, &running);
    if args.pictures.are_wanted() {
        let traces = trace::traces(running.simulation(), experiment.spreading, &outcome);
        let conditions = setup.description.clone();
        let groupings = nodes::groupings(by_node());
        let remarks = description::remarks(&running.accounting());
        let annotations = Annotations { conditions, groupings, remarks, ..Annotations::default() };
        args.pictures.write(&topology.scene(), &annotations, &traces)?;
    }
    if let Some(file) = csv {
        file.write_parts(deliveries_csv(by_node(), &outcome.messages))?;
    }

    let node_results = (global.json && nodes::are_listed(&outcome))
        .then(|| by_node().map(|node| nodes::json(&node)).collect());
    let sent = outcome::Sent::of(&running);
    // The process exits soon, which is faster than freeing each node.
    std::mem::forget(running);

    let mut files = [&args.capture, &args.csv].into_iter().flatten();
    if !args.pictures.to_stdout() && !files.any(|path| output::is_stdout(path)) {
        let document = Simulation {
            conditions: setup.json(),
            run: outcome::json(&setup, seed, &outcome, &sent),
            graph: graph::document(&figures),
            node_results,
        };
        let text = outcome::text(&setup, &outcome, &sent);
        output::answer(global, &document, &graph::below_headline(&text, &figures))?;
    }

    if outcome.ending == Ending::Interrupted {
        let elapsed = time::span(outcome.elapsed);
        return Err(interrupted(&format!("after {elapsed} of simulated time")));
    }
    if sent.is_extinct() {
        return Err(extinct(""));
    }
    match simulator::shortfall(&outcome).filter(|shortfall| case.fails_by(shortfall)) {
        Some(shortfall) => Err(undelivered("", shortfall)),
        None if sent.is_unfinished() && case.scenario.time_limit.is_none() => Err(unfinished("")),
        None => Ok(()),
    }
}

/// Simulates `count` consecutive seeds, and reports the means.
fn run_seeds(
    global: &Global,
    cases: &[Case; 1],
    first: u64,
    count: u32,
    observer: &dyn Observer,
) -> Result<(), Error> {
    let plan = PlannedRun::numbered((0..u64::from(count)).map(|run| (0, first + run)));
    let runs = Runner { observer, ports_origin: None }.collect(cases, &plan)?;
    no_effect::warn_after(&[], cases, &runs)?;
    let setup = Setup::of(&[], cases, count)?;
    output::answer(global, &summary::json(&setup, &runs), &summary::text(&setup, &runs))?;
    if runs.len() < plan.len() {
        return Err(interrupted(&format!("after {} of {count} runs", runs.len())));
    }
    check_survivors(&runs)?;
    let mut shortfalls = runs.iter().filter_map(|run| Some((run.planned.seed, run.shortfall?)));
    match shortfalls.find(|(_, shortfall)| cases[0].fails_by(shortfall)) {
        Some((seed, shortfall)) => Err(undelivered(&format!("with seed {seed}, "), shortfall)),
        None => check_finished(cases, &runs),
    }
}

/// Validates `--capture` and `--csv` before anything is simulated.
fn check_files(args: &Args, json: bool) -> Result<(), Error> {
    let capture =
        FileOutput { what: "the capture", option: "--capture", path: args.capture.as_deref() };
    let csv = FileOutput { what: "the CSV", option: "--csv", path: args.csv.as_deref() };
    let picture = FlagOutput {
        what: "a picture",
        flag: "--dot or --html",
        is_given: args.pictures.to_stdout(),
    };

    for (file, extension) in [(capture, "pcapng"), (csv, "csv")] {
        output::alone_on_stdout(file, FlagOutput::json(json))?;
        output::alone_on_stdout(file, picture)?;
        if let Some(path) = file.path
            && path.extension().is_some_and(|found| found != extension)
        {
            return Err(wrong_extension(file.what, path, extension));
        }
    }

    let is_given = args.capture.as_deref().is_some_and(output::is_stdout);
    output::alone_on_stdout(csv, FlagOutput { what: "the capture", flag: "--capture -", is_given })
}

fn check_picture(args: &Args, nodes: u32) -> Result<(), Error> {
    if !args.pictures.are_wanted() || nodes <= DRAWN_MAX {
        return Ok(());
    }
    Err(Error::usage(
        format!("cannot draw {}", count(nodes, "node")),
        format!("a picture of more than {DRAWN_MAX} nodes is unreadable and slow to lay out"),
        "lower --num-nodes, or omit --dot and --html",
    ))
}
