//! `gossip run-node`: runs one node in the foreground. Its peers may be on other hosts.

use std::collections::BTreeSet;
use std::iter;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::thread::{self, JoinHandle};
use std::time::Duration;

use crossbeam_channel::{Sender, bounded};
use gossip_node::runtime::{self, Events, Options, Runtime, clock};
use gossip_protocol::{
    Config, Event, Incarnation, NodeId, Notice, PartnerChoice, PeerAddr, Start, incarnation_at,
};
use gossip_sim::topology::Kind;

use crate::cli::args::strategy_options;
use crate::cli::error::not_listening;
use crate::cli::render::event_line::{Form, Line};
use crate::cli::render::events;
use crate::cli::render::time::TimeZone;
use crate::cli::{Error, Global, args, interrupt, key_file, limit_options, output};
use crate::network::{self, NodeRecord, ProcessId, StateDir};

pub(crate) const EXAMPLES: &str = "\
Examples:
  gossip run-node 1 --listen 127.0.0.1:7001 --peer 2@127.0.0.1:7002 --key-file my.key
  gossip run-node 2 --listen 127.0.0.1:7002 --peer 1@127.0.0.1:7001 --key-file my.key

Create the key file with `gossip new-key`. On Ctrl-C, the node leaves the network. The other
commands also work with nodes started this way on this machine.";

/// The maximum number of lines per write.
const LINES_MAX: usize = 1_000;

/// The most warnings that wait for a blocked stderr.
const NOTICES_MAX: usize = 64;

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Node number
    #[arg(value_name = "N", value_parser = args::node)]
    node: NodeId,
    /// UDP address to listen on; the control port uses the same port number on loopback
    #[arg(long, value_name = "ADDR")]
    listen: SocketAddr,
    /// Initial neighbour; can be repeated
    #[arg(long = "peer", value_name = "N@ADDR", value_parser = args::peer)]
    peers: Vec<PeerAddr>,
    /// File that contains the network key
    #[arg(long, value_name = "FILE")]
    key_file: PathBuf,
    /// Seed for the node's RNG [default: random]
    #[arg(long, value_name = "S")]
    seed: Option<u64>,
    /// Incarnation number; must increase with each restart [default: microseconds since 1970]
    #[arg(long, value_name = "I", value_parser = args::integer::<u64>(1..=INCARNATION_MAX))]
    incarnation: Option<Incarnation>,
    /// Serve /metrics, /health and /ready over HTTP: PORT on loopback, or IP:PORT
    #[arg(long, value_name = "ADDR", value_parser = args::metrics)]
    metrics: Option<SocketAddr>,

    #[command(flatten)]
    changes: limit_options::Changes,
}

/// The largest integer that every JSON parser represents exactly.
const INCARNATION_MAX: u64 = (1 << 53) - 1;

/// Runs the node until it is asked to stop.
pub(crate) fn run(global: &Global, args: &Args) -> Result<(), Error> {
    let config = config(args)?;
    let options = Options {
        config: config.clone(),
        faults: Vec::new(),
        listen: args.listen,
        confirm_within: None,
    };
    let runtime = Runtime::bind(options)?;
    if let Some(addr) = args.metrics {
        let refused = |error| network::Error::NoMetrics(args.node, not_listening(addr, &error));
        runtime.serve_metrics(addr).map_err(refused)?;
    }
    let record = NodeRecord {
        node: args.node,
        addr: runtime.local_addr(),
        incarnation: config.start.incarnation,
        process: ProcessId::current()
            .map_err(|error| Error::no_proc("cannot run this node", &error))?,
        removed: false,
        peers: args.peers.iter().map(|peer| peer.node).collect(),
    };
    let state = StateDir::from_env()?;
    state.register(&global.network, &config.key, record)?;
    let done = live(global, args.node, runtime);
    // A leftover entry is harmless: its process is visibly gone.
    let _ = state.unregister(&global.network, args.node);
    done
}

/// Runs a node that is registered.
fn live(global: &Global, node: NodeId, mut runtime: Runtime) -> Result<(), Error> {
    let stopper = runtime.stopper();
    interrupt::call(move || stopper.stop())?;
    output::note(&format!(
        "node {node} listens on {}, with a receive buffer of {} KiB; press Ctrl-C to leave",
        runtime.local_addr(),
        runtime.receive_buffer_bytes() / 1024,
    ));
    interrupt::wait_for_children();
    let printer = print(global.json, node, runtime.subscribe())?;
    let notices = print_notices(node)?;
    let ended = runtime.run_with_notices(&mut |_, _| {}, &mut |_, notice| {
        let _ = notices.try_send(notice);
    });
    // The panic hook has already reported any panic.
    let _ = printer.join();
    Ok(ended?)
}

fn config(args: &Args) -> Result<Config, Error> {
    let mut numbers = BTreeSet::from([args.node]);
    if let Some(twice) = args.peers.iter().find(|peer| !numbers.insert(peer.node)) {
        return Err(Error::usage(
            "cannot run this node",
            format!("node number {} is used twice", twice.node),
            "give each node a unique number",
        ));
    }
    let nodes = u32::try_from(numbers.len()).unwrap_or(u32::MAX);
    let partners = args.changes.spreading.switches.partners(Kind::FromFile, nodes);
    if partners == PartnerChoice::Everybody {
        return Err(Error::usage(
            "run-node cannot select partners from the whole network",
            "the node knows only its --peer neighbours and the nodes that they report",
            "omit --partners, or use start-network, whose nodes all know each other",
        ));
    }
    let settings = args.changes.settings(nodes, partners)?;
    strategy_options::warn(&settings.spreading);
    let incarnation = args.incarnation.unwrap_or_else(|| incarnation_at(clock::now().wall));
    let start = Start { incarnation, nonce: args::random_bytes()? };
    let (key, seed) = (key_file::read(&args.key_file)?, args::seed(args.seed)?);
    Ok(Config {
        neighbours: args.peers.clone(),
        limits: settings.limits.into(),
        timing: settings.timing.into(),
        spreading: settings.spreading.into(),
        ..Config::new(args.node, start, key, seed)
    })
}

/// Prints events on a separate thread, so that a slow reader cannot block the node. After a broken
/// pipe or on a full disk, lines are dropped and counted.
fn print(json: bool, node: NodeId, events: Events) -> Result<JoinHandle<()>, Error> {
    let write = move || {
        let form = Form { json, zone: TimeZone::system(), style: output::style(), digits: 1 };
        let mut out = output::Lossy::default();
        let lines = |told: runtime::Told| {
            if let Some(event @ (Event::IncarnationRaised { .. } | Event::OtherKey { .. })) =
                &told.event
            {
                output::note(&format!("warning: node {node} {}", events::words(event)));
            }
            let lost = (told.lost > 0).then(|| Line::lost(told.at, node, Some(told.lost)));
            let event = told.event.map(|event| Line::of(told.at, node, &event));
            lost.into_iter().chain(event).map(|line| form.text(line)).collect::<String>()
        };
        while let Ok(first) = events.wait(Duration::MAX) {
            // Batch pending events: one system call per event would be too slow.
            let others = iter::from_fn(|| events.take()).take(LINES_MAX);
            let text: String = iter::once(first).chain(others).map(lines).collect();
            out.write(&text);
        }
    };
    let thread = thread::Builder::new().name("print".into()).spawn(write);
    thread.map_err(|error| Error::no_thread("cannot run this node", &error))
}

/// Writes notices to stderr on a thread of its own, so that a full pipe cannot block the node.
fn print_notices(node: NodeId) -> Result<Sender<Notice>, Error> {
    let (sender, notices) = bounded(NOTICES_MAX);
    let write =
        move || notices.iter().for_each(|notice| output::warn(&format!("node {node} {notice}")));
    let thread = thread::Builder::new().name("warn".into()).spawn(write);
    thread.map(|_| sender).map_err(|error| Error::no_thread("cannot run this node", &error))
}
