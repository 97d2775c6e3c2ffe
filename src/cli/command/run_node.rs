//! `gossip run-node`: runs one node in the foreground. Its peers may be on other hosts.

use std::collections::BTreeSet;
use std::env;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::thread::{self, JoinHandle};
use std::time::Duration;

use crossbeam_channel::Receiver;
use gossip_node::discovery::{self, ParseSeedError, SEEDS_MAX, Seed};
use gossip_node::runtime::{self, ClusterConfig, Events, Options, Runtime, clock};
use gossip_protocol::{
    ClusterOptions, Config, Event, Incarnation, NodeId, PartnerChoice, PeerAddr, Start,
    incarnation_at,
};
use gossip_sim::topology::Kind;

use crate::cli::args::node_choice::{self, NodeChoice};
use crate::cli::args::slow_peers::SlowPeersChoice;
use crate::cli::args::strategy_options;
use crate::cli::error::not_listening;
use crate::cli::logging::{Log, LogLevel};
use crate::cli::render::event_line::{Form, Line};
use crate::cli::render::time::TimeZone;
use crate::cli::{Error, Global, args, interrupt, key_file, limit_options, output};
use crate::network::{self, NodeRecord, ProcessId, StateDir};

pub(crate) const EXAMPLES: &str = "\
Examples:
  gossip run-node --join seeds.example --key-file my.key
  gossip run-node 1 --listen 127.0.0.1:7001 --peer 2@127.0.0.1:7002 --key-file my.key

Create the key file with `gossip new-key`. The first example is the same on every host, including
the seeds. On Ctrl-C, the node leaves the network. The other commands also work with nodes started
this way on this machine. Events go to stdout, and the log goes to stderr.

Each option of this command can be set in the environment: GOSSIP_NODE for the number, GOSSIP_JOIN
for --join, GOSSIP_KEY_FILE for --key-file, and so on; GOSSIP_JSON=true stands for --json. Separate
repeated values with commas. The command line takes precedence, and an empty variable is ignored.

Exit code 2 means that the configuration is invalid, so a restart will not help. With --join or
without a number, that includes an unusable key file.";

/// The approximate maximum size of a write.
const WRITE_BYTES_MAX: usize = 128 << 10;

const CANNOT_RUN: &str = "cannot run this node";

#[derive(Debug, clap::Args)]
#[command(mut_args(args::with_variable))]
pub(crate) struct Args {
    /// Node number [default: random, and drawn again if it is taken]
    #[arg(value_name = "N", value_parser = args::node)]
    node: Option<NodeId>,
    /// File that contains the network key
    #[arg(long, value_name = "FILE")]
    key_file: PathBuf,
    /// Seed through which to find the cluster; can be repeated
    #[arg(long, value_name = "HOST[:PORT]", value_parser = seed)]
    join: Vec<Seed>,
    /// Fixed neighbour; can be repeated
    #[arg(long = "peer", value_name = "N@ADDR", value_parser = |text: &str| args::peer(text.trim()))]
    peers: Vec<PeerAddr>,
    /// UDP address; the control port has the same number [default: port 7000 on all addresses]
    #[arg(long, value_name = "ADDR")]
    listen: Option<SocketAddr>,
    /// Address at which others reach this node, if a port mapping changes it
    #[arg(long, value_name = "IP:PORT")]
    advertise: Option<SocketAddr>,
    /// Name in member lists [default: the host name]
    #[arg(long, value_name = "NAME", value_parser = name)]
    name: Option<String>,
    /// Random neighbours to aim for [default: 4 with --join or without a number, otherwise none]
    #[arg(long, value_name = "K", value_parser = args::integer(ClusterOptions::LINKS))]
    links: Option<usize>,
    /// Serve /metrics, /health and /ready over HTTP: PORT on loopback, or IP:PORT
    #[arg(long, value_name = "ADDR", value_parser = args::metrics)]
    metrics: Option<SocketAddr>,
    /// What to log on stderr: off, error, warn, info or debug [default: info, or error with -q]
    #[arg(long, value_name = "LEVEL", ignore_case = true)]
    log_level: Option<LogLevel>,
    /// Seed for the node's RNG [default: random]
    #[arg(long, value_name = "S")]
    seed: Option<u64>,
    /// Incarnation number; must increase with each restart [default: microseconds since 1970]
    #[arg(long, value_name = "I", value_parser = args::integer::<u64>(1..=INCARNATION_MAX))]
    incarnation: Option<Incarnation>,
    #[command(flatten)]
    policy: SlowPeersChoice,

    #[command(flatten)]
    changes: limit_options::Changes,
}

/// The largest integer that every JSON parser represents exactly.
const INCARNATION_MAX: u64 = (1 << 53) - 1;

fn seed(text: &str) -> Result<Seed, ParseSeedError> {
    text.trim().parse()
}

/// Commands take a name wherever they take a node, so it must not look like one.
fn name(text: &str) -> Result<String, String> {
    let mut options = ClusterOptions::default();
    options.name = Some(text.to_owned());
    options.validate().map_err(|error| error.to_string())?;
    match node_choice::one(text) {
        Ok(NodeChoice::Name(name)) if !name.contains(',') => Ok(name),
        // A host name such as `gossip-node-5` is accepted as the default, so it is here too.
        Ok(NodeChoice::Number(_)) if text.starts_with(char::is_alphabetic) => Ok(text.to_owned()),
        _ => Err("a node name must not be a number, a range, a list or 'local'".into()),
    }
}

impl Args {
    /// Whether the command line is one for a cluster, which release 577b404 did not accept.
    fn is_for_cluster(&self) -> bool {
        self.node.is_none() || !self.join.is_empty()
    }
}

/// Runs the node until it is asked to stop.
pub(crate) fn run(global: &Global, args: &Args) -> Result<(), Error> {
    let (json, cluster) = (global.json || json_variable()?, cluster_config(args)?);
    let mut config = config(args, &cluster)?;
    let state = StateDir::from_env()?;
    // Another node on this host may have been given the same seed.
    let is_taken = |node| state.load(&global.network).is_ok_and(|it| it.find_up(node).is_ok());
    while args.node.is_none() && is_taken(config.node) {
        config.node = runtime::draw_number(args::seed(None)?);
    }
    let (node, key, incarnation) = (config.node, config.key, config.start.incarnation);
    let listen = args.listen.unwrap_or_else(discovery::default_listen);
    let options = Options { config, faults: Vec::new(), listen, confirm_within: None };
    let mut runtime = Runtime::bind_in_cluster(options, cluster)?;
    runtime.set_slow_peers(args.policy.slow_peers);
    if let Some(addr) = args.metrics {
        let refused = |error| network::Error::NoMetrics(node, not_listening(addr, &error));
        runtime.serve_metrics(addr).map_err(refused)?;
    }
    let level = if output::is_quiet() { LogLevel::Error } else { LogLevel::Info };
    let log = Log::start(args.log_level.unwrap_or(level))
        .map_err(|error| Error::no_thread(CANNOT_RUN, &error))?;
    // Before others can find the node, so that their signals make it leave.
    let stopper = runtime.stopper();
    interrupt::call(move || stopper.stop())?;

    let process = ProcessId::current().map_err(|error| Error::no_proc(CANNOT_RUN, &error))?;
    let (addr, peers) = (runtime.local_addr(), args.peers.iter().map(|peer| peer.node).collect());
    let record = NodeRecord { node, addr, incarnation, process, removed: false, peers };
    state.register(&global.network, &key, record)?;
    let mut registrar = None;
    if args.node.is_none() {
        // Leftover entries are harmless: their processes are visibly gone.
        let _ = state.forget_drawn(&global.network);
        let numbers = runtime.redrawn_numbers();
        registrar = Some(record_numbers(state.clone(), global.network.clone(), process, numbers)?);
    }
    let done = live(json, node, runtime, &log);
    let redrawn = registrar.and_then(|registrar| registrar.join().ok().flatten());
    let _ = state.unregister(&global.network, redrawn.unwrap_or(node));
    done
}

/// Runs a node that is registered.
fn live(json: bool, node: NodeId, mut runtime: Runtime, log: &Log) -> Result<(), Error> {
    log.note(&format!(
        "node {node} listens on {}, with a receive buffer of {} KiB; press Ctrl-C to leave",
        runtime.local_addr(),
        runtime.receive_buffer_bytes() / 1024,
    ));
    interrupt::wait_for_children();
    let printer = print(json, node, runtime.redrawn_numbers(), runtime.subscribe())?;
    let ended = runtime.run(&mut |_, _| {});
    // The panic hook has already reported any panic.
    let _ = printer.join();
    Ok(ended?)
}

fn json_variable() -> Result<bool, Error> {
    match env::var_os("GOSSIP_JSON").unwrap_or_default().to_str() {
        Some("" | "0" | "false") => Ok(false),
        Some("1" | "true") => Ok(true),
        _ => Err(Error::usage(
            "invalid value in GOSSIP_JSON",
            "expected true or false",
            "correct it, or `unset GOSSIP_JSON`",
        )),
    }
}

fn cluster_config(args: &Args) -> Result<ClusterConfig, Error> {
    if args.join.len() > SEEDS_MAX {
        let why = format!("it has {} seeds, but the limit is {SEEDS_MAX}", args.join.len());
        return Err(Error::usage(CANNOT_RUN, why, "use a host name that has several addresses"));
    }
    let mut cluster = ClusterConfig::default();
    cluster.seeds.clone_from(&args.join);
    cluster.redraw_number = args.node.is_none();
    let options = &mut cluster.options;
    options.name = args.name.clone().or_else(|| name(&network::host_name()).ok());
    options.links = args.links.or(args.is_for_cluster().then_some(ClusterOptions::LINKS_DEFAULT));
    options.advertise = args.advertise.map(runtime::canonical);
    options.fixed_neighbours = true;
    options.validate().map_err(|error| {
        Error::usage(CANNOT_RUN, error.to_string(), "`gossip help run-node` shows the usage")
    })?;
    Ok(cluster)
}

fn config(args: &Args, cluster: &ClusterConfig) -> Result<Config, Error> {
    let seed = args::seed(args.seed)?;
    let node = args.node.unwrap_or_else(|| runtime::draw_number(seed));
    let mut numbers = BTreeSet::from([node]);
    if let Some(twice) = args.peers.iter().find(|peer| !numbers.insert(peer.node)) {
        return Err(Error::usage(
            CANNOT_RUN,
            format!("node number {} is used twice", twice.node),
            "give each node a unique number",
        ));
    }
    let nodes = u32::try_from(numbers.len()).unwrap_or(u32::MAX);
    let partners = args.changes.spreading.switches.partners(Kind::FromFile, nodes);
    if partners == PartnerChoice::Everybody {
        return Err(Error::usage(
            "run-node cannot select partners from the whole network",
            "the node knows only its neighbours and the nodes that they report",
            "omit --partners, or use start-network, whose nodes all know each other",
        ));
    }
    let settings = args.changes.settings(nodes, partners)?;
    if cluster.options.links.is_some() && !settings.spreading.healing {
        return Err(Error::usage(
            "a node with a fixed overlay cannot pick random neighbours",
            "it picks them if it has --join or --links, or no number",
            "omit --overlay, or give a number and use only --peer",
        ));
    }
    strategy_options::warn(&settings.spreading);
    let incarnation = args.incarnation.unwrap_or_else(|| incarnation_at(clock::now().wall));
    let start = Start { incarnation, nonce: args::random_bytes()? };
    // Release 577b404 exits with 1 for the command lines that it accepts.
    let read = if args.is_for_cluster() { key_file::read_for_service } else { key_file::read };
    Ok(Config {
        neighbours: args.peers.clone(),
        limits: settings.limits.into(),
        timing: settings.timing.into(),
        spreading: settings.spreading.into(),
        ..Config::new(node, start, read(&args.key_file)?, seed)
    })
}

/// Writes each redrawn number to the state, on a separate thread because that takes a lock. The
/// thread ends with the node, and returns the last number that it wrote.
fn record_numbers(
    state: StateDir,
    network: String,
    process: ProcessId,
    numbers: Receiver<NodeId>,
) -> Result<JoinHandle<Option<NodeId>>, Error> {
    let record = move |recorded, node: NodeId| match state.renumber(&network, process, node) {
        Ok(()) => Some(node),
        Err(error) => {
            let error = Error::from(error).on_one_line();
            tracing::error!(node = node.0, error, "cannot record the new number");
            recorded
        }
    };
    let run = move || numbers.iter().fold(None, record);
    let thread = thread::Builder::new().name("register".into()).spawn(run);
    thread.map_err(|error| Error::no_thread(CANNOT_RUN, &error))
}

/// Prints events on a separate thread, so that a slow reader cannot block the node. After a broken
/// pipe or on a full disk, lines are dropped and counted.
fn print(
    json: bool,
    mut node: NodeId,
    redrawn: Receiver<NodeId>,
    events: Events,
) -> Result<JoinHandle<()>, Error> {
    let write = move || {
        let form = Form { json, zone: TimeZone::system(), style: output::style(), digits: 1 };
        let mut out = output::Lossy::default();
        let mut lines = |told: runtime::Told| {
            let lost = (told.lost > 0).then(|| Line::lost(told.at, node, Some(told.lost)));
            let event = told.event.as_ref().map(|event| Line::of(told.at, node, event));
            if told.lost > 0 || matches!(told.event, Some(Event::NumberTaken { .. })) {
                node = redrawn.try_iter().last().unwrap_or(node);
            }
            lost.into_iter().chain(event).map(|line| form.text(line)).collect::<String>()
        };
        while let Ok(first) = events.wait(Duration::MAX) {
            // Batch pending events: one system call per event would be too slow.
            let mut text = lines(first);
            while text.len() < WRITE_BYTES_MAX
                && let Some(next) = events.take()
            {
                text.push_str(&lines(next));
            }
            out.write(&text);
        }
    };
    let thread = thread::Builder::new().name("print".into()).spawn(write);
    thread.map_err(|error| Error::no_thread(CANNOT_RUN, &error))
}
