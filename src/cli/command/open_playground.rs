//! `gossip open-playground`.

use std::time::Duration;

use crossbeam_channel::select;
use gossip_sim::playground::{NODES_MAX, Playground, Run, TopologyFile};
use gossip_sim::simulator::experiment::script::StrategyText;
use gossip_sim::topology::Kind;

use crate::cli::args::strategy_options::Choice;
use crate::cli::args::topology_choice::TopologyWords;
use crate::cli::page_server::{self, PageOptions};
use crate::cli::{Error, Global, args, interrupt, output};
use crate::experiment::topology::{BuiltTopology, TopologySpec};
use crate::page::Call;
use crate::settings::value;

pub(crate) const USAGE: &str = "gossip open-playground [TOPOLOGY] [OPTIONS]";

pub(crate) const EXAMPLES: &str = "\
Examples:
  gossip open-playground
  gossip open-playground circular -n 32
  gossip open-playground small-world -n 64 --strategy tree --repair off

Runs the real protocol in the simulator, and shows it in the browser. Send messages, crash nodes,
cut links, step back in time and compare two strategies, or follow a guided story. The address in
the browser reproduces the run, and the page can save it as an experiment file.

Without a topology or --num-nodes, the network is `random 5 -n 32`, on which strategies differ.
Nodes replace lost neighbours, unless a topology file gives latencies or you pass --overlay fixed.

The page is served on loopback until Ctrl-C. `gossip open-network` shows real processes instead.";

const TOPOLOGY_HELP: &str = "Network topology, such as circular, tree:3 or file:PATH (see `gossip \
    help topologies`) [default: random 5; with --num-nodes, random 3]";

#[derive(Debug, clap::Args)]
#[command(mut_arg("topology", |arg| arg.help(TOPOLOGY_HELP)))]
pub(crate) struct Args {
    #[command(flatten)]
    topology: TopologyWords,
    /// Number of nodes, at most 256 [default: 32; with a topology 16, or the size of its file]
    #[arg(short, long, value_name = "N")]
    #[arg(value_parser = |text: &str| value::integer(text, 1..=NODES_MAX))]
    num_nodes: Option<u32>,
    #[command(flatten)]
    spreading: Choice,
    /// One-way delay of each link, in whole milliseconds
    #[arg(long, value_name = "TIME", default_value = "100ms", value_parser = args::delay)]
    delay: Duration,
    /// Random seed for the graph and the protocol [default: random, and shown in the page]
    #[arg(long, value_name = "S")]
    seed: Option<u64>,
    #[command(flatten)]
    page: PageOptions,
}

/// Serves the page until Ctrl-C.
pub(crate) fn run(global: &Global, args: &Args) -> Result<(), Error> {
    let refused = |why: String| {
        Error::usage(
            "cannot open the playground",
            why,
            "change that option, or use `gossip simulate`",
        )
    };
    if !args.delay.subsec_nanos().is_multiple_of(1_000_000) {
        return Err(refused("--delay must be a whole number of milliseconds".into()));
    }

    let seed = args::seed(args.seed)?;
    let mut words = args.topology.clone();
    let mut default = Run::default();
    if words.spec().words.is_empty() && args.num_nodes.is_none() {
        default = Run::introductory();
        words.begin_with(&default.topology);
    }
    let switches = &args.spreading.switches;
    let topology = words.chosen("simulate", args.num_nodes, default.nodes, switches, seed)?;
    if !topology.hosts.is_empty() {
        output::warn(
            "the playground ignores the bandwidths of hosts; a saved experiment applies them",
        );
    }

    let spreading = args.spreading.given(topology.partners);
    let run = Run {
        format: default.format,
        topology: topology.watched.to_string(),
        file: (topology.kind == Kind::FromFile).then(|| file(&topology, &args.topology.spec())),
        nodes: topology.nodes(),
        seed: seed.to_string(),
        delay_ms: args.delay.as_millis() as u32,
        strategy: StrategyText(spreading.strategy),
        repair: spreading.repair,
        // A new link would bypass the latencies of a file.
        healing: switches.spec().healing.unwrap_or(!topology.has_latencies()),
        partners: spreading.partners,
        round_phase: spreading.rounds,
        actions: Vec::new(),
    };
    let mut playground = Playground::new(run).map_err(|error| refused(error.to_string()))?;

    let interrupt = interrupt::watch()?;
    let server = page_server::start(global, &args.page, "the playground")?;
    output::note("press Ctrl-C to stop");

    loop {
        select! {
            recv(interrupt.signals) -> _ => return Ok(()),
            recv(server.calls) -> call => if let Ok(Call::Ask { request, reply }) = call {
                // The page may have hung up.
                let _ = reply.send(playground.answer(&request));
            },
        }
    }
}

/// What a link needs to reproduce the topology without its file.
fn file(topology: &BuiltTopology, spec: &TopologySpec) -> TopologyFile {
    let options = spec
        .file_options()
        .into_iter()
        .map(|(name, value)| (name.into(), if value.is_empty() { "true".into() } else { value }));
    TopologyFile {
        links: topology.scene().planned,
        particulars: topology.particulars.clone(),
        options: options.collect(),
    }
}
