//! `gossip run-node`: runs one node in the foreground. Its peers may be on other hosts.

use std::collections::BTreeSet;
use std::env;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::thread::{self, JoinHandle};
use std::time::Duration;

use crossbeam_channel::{Receiver, bounded};
use gossip_node::discovery::{ParseSeedError, SEEDS_MAX, Seed};
use gossip_node::{Bound, Builder, runtime};
use gossip_protocol::{ClusterOptions, Incarnation, Keys, NodeId, Origin, PartnerChoice, PeerAddr};
use gossip_sim::topology::Kind;
use nix::sys::signal::{SigSet, Signal};

use crate::cli::args::OnOff;
use crate::cli::args::node_choice::{self, NodeChoice};
use crate::cli::args::node_options::RunNodeFlags;
use crate::cli::args::security::SecurityChoice;
use crate::cli::args::strategy_options;
use crate::cli::logging::{Log, LogLevel};
use crate::cli::render::escape;
use crate::cli::{
    Error, Global, args, http_api, interrupt, key_changes, key_file, limit_options, member_table,
    output, stop, stopping,
};
use crate::network::{self, NodeRecord, ProcessId, StateDir};
use crate::settings::value;

mod error;
mod printer;

pub(crate) const EXAMPLES: &str = "\
Examples:
  gossip new-key cluster.key
  gossip run-node --join seeds.example.org --key-file cluster.key
  gossip run-node --join seeds.example.org --key-file cluster.key --data-dir /var/lib/gossip

Copy the key file to every host, and run the same command on each, including the seed nodes. In
another shell, commands such as `gossip status` and `gossip send-message local` then use this
node. The log goes to stderr, and never contains the text of a message.

On Ctrl-C or SIGTERM, the node passes its stored messages to the neighbours that lack them, and
leaves. If that handover fails and there is no --data-dir, it names the messages and exits with 1.
Exit code 2 means that an option, the key file or the data directory is unusable, so a restart
will not help.

Each option has an environment variable, such as GOSSIP_KEY_FILE for --key-file. GOSSIP_NODE sets
N, and GOSSIP_JSON=true stands for --json. Separate repeated values with commas. The command line
takes precedence, and an empty variable is ignored.";

const CANNOT_RUN: &str = "cannot run this node";

/// How long the process may take to exit once its node has stopped.
const EXIT_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Debug, clap::Args)]
#[command(mut_args(args::with_variable))]
// On the command line, a tag's value may contain commas.
#[command(mut_arg("tags", |arg| arg.value_delimiter(None)))]
pub(crate) struct Args {
    /// Node number, unique in the cluster [default: the one in --data-dir, or a random one]
    ///
    /// If the number is in use, a node that drew it draws another, and a node that was given it exits
    #[arg(value_name = "N", value_parser = args::node)]
    node: Option<NodeId>,
    /// File with the cluster's keys; reloaded when it changes
    #[arg(long, value_name = "FILE")]
    key_file: PathBuf,
    /// Seed node through which to find the cluster; can be repeated
    ///
    /// The default port is 7000
    #[arg(long, value_name = "HOST[:PORT]", value_parser = seed)]
    join: Vec<Seed>,
    /// Fixed neighbour, such as 2@192.0.2.2:7000; can be repeated
    #[arg(long = "peer", value_name = "N@ADDR", value_parser = |text: &str| args::peer(text.trim()))]
    peers: Vec<PeerAddr>,
    /// UDP address [default: port 7000 on all addresses]
    ///
    /// Commands reach the node on the same TCP port, on loopback
    #[arg(long, value_name = "ADDR")]
    listen: Option<SocketAddr>,
    /// Address that other nodes use, if a port mapping changes it
    #[arg(long, value_name = "IP:PORT")]
    advertise: Option<SocketAddr>,
    /// Name in member lists [default: the host name]
    ///
    /// It must not be a number, a range, a list or `local`
    #[arg(long, value_name = "NAME", value_parser = name)]
    name: Option<String>,
    /// Tag that other members see, such as role=db; can be repeated
    #[arg(long = "tag", value_name = "KEY=VALUE")]
    tags: Vec<String>,
    /// Number of random neighbours to aim for, 2 to 64. The node accepts twice as many, and aims for
    /// one more across sites [default: 4, or none if N is given without --join]
    #[arg(long, value_name = "K", value_parser = args::integer(ClusterOptions::LINKS))]
    links: Option<usize>,
    /// Keep the node's number, peers and history of messages on disk
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
    /// Disk space for the history, with a unit; 0 keeps only what memory holds. The data directory
    /// remembers it [default: 10GiB]
    #[arg(long, value_name = "SIZE", value_parser = value::bytes_with_unit, requires = "data_dir")]
    history_bytes_max: Option<u64>,
    /// Accept a data directory that has missed a key rotation; the refusal names its fingerprint
    #[arg(long, value_name = "FINGERPRINT", requires = "data_dir")]
    adopt_data_dir: Option<String>,
    /// How long a stopping node tries to pass on its messages [default: 8s]
    #[arg(long, value_name = "TIME", value_parser = value::positive_time)]
    handover_timeout: Option<Duration>,
    /// Serve metrics and health checks at IP:PORT, or a loopback PORT
    ///
    /// The paths are /metrics, /health, /ready and /caught-up
    #[arg(long, value_name = "ADDR", value_parser = args::metrics)]
    metrics: Option<SocketAddr>,
    /// Serve the HTTP API at IP:PORT, or a loopback PORT
    #[arg(long, value_name = "ADDR", value_parser = args::metrics, requires = "api_token_file")]
    api: Option<SocketAddr>,
    /// File with the bearer tokens for --api; reloaded when it changes
    #[arg(long, value_name = "FILE")]
    api_token_file: Option<PathBuf>,
    #[command(flatten)]
    spool: args::spool::SpoolChoice,
    /// Print events, including the text of each message, on stdout [default: on for a terminal or
    /// with --json]
    #[arg(long, value_name = "on|off", value_enum)]
    events: Option<OnOff>,
    /// Use UDP segmentation and receive offload, if available
    #[arg(long, value_name = "on|off", default_value_t, value_enum)]
    offload: OnOff,
    /// off, error, warn, info or debug [default: info; error with -q]
    ///
    /// Once a second, debug adds what the node and its senders wait for, the longest backlogs, and new
    /// repairs, evictions and dropped datagrams
    #[arg(long, value_name = "LEVEL", ignore_case = true, hide_possible_values = true)]
    log_level: Option<LogLevel>,
    /// Random seed, which is not a seed node [default: random]
    #[arg(long, value_name = "S")]
    seed: Option<u64>,
    /// Number of this start, below 2^53; must increase with each restart [default: the Unix time in
    /// microseconds, plus random bits]
    #[arg(long, value_name = "I", value_parser = args::integer::<u64>(1..=INCARNATION_MAX))]
    incarnation: Option<Incarnation>,
    #[command(flatten)]
    options: RunNodeFlags,
    #[command(flatten)]
    security: SecurityChoice,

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
    /// Whether the command line is one for a cluster, whose nodes pick their own neighbours.
    fn is_for_cluster(&self) -> bool {
        self.node.is_none() || !self.join.is_empty()
    }

    fn tags(&self) -> Result<Vec<(String, String)>, Error> {
        let texts = match &self.tags[..] {
            [only] if env::var("GOSSIP_TAG").is_ok_and(|it| it == *only) => {
                only.split(',').map(str::trim).collect()
            }
            given => Vec::from_iter(given.iter().map(String::as_str)),
        };
        let parse = |text| {
            member_table::tag(text).map_err(|why| {
                let what = format!("invalid tag '{}'", escape::excerpt(text));
                Error::usage(what, why, "`gossip help run-node` shows the usage")
            })
        };
        texts.into_iter().map(parse).collect()
    }
}

/// Runs the node until it is asked to stop.
pub(crate) fn run(global: &Global, args: &Args) -> Result<(), Error> {
    let json = global.json || json_variable()?;
    let seed = args::seed(args.seed)?;
    let mut node = args.node.unwrap_or_else(|| runtime::draw_number(seed));
    let (builder, keys, stop_timeout) = configure(args, node)?;
    let api = args.api.zip(args.api_token_file.as_deref());
    let api =
        api.map(|(addr, token_file)| http_api::Port::bind(addr, token_file, &keys)).transpose()?;

    let state = StateDir::from_env()?;
    // Another node on this host may have been given the same seed.
    let is_taken = |node| state.load(&global.network).is_ok_and(|it| it.find_up(node).is_ok());
    while args.node.is_none() && is_taken(node) {
        node = runtime::draw_number(args::seed(None)?);
    }

    // Exceeding `ulimit -f` should fail the write, like a full disk, and not kill the node.
    let _ = SigSet::from(Signal::SIGXFSZ).thread_block();
    // Before the data directory is opened, which logs any damage.
    let level = if output::is_quiet() { LogLevel::Error } else { LogLevel::Info };
    let log = Log::start(args.log_level.unwrap_or(level))
        .map_err(|error| Error::no_thread(CANNOT_RUN, &error))?;

    let bound = builder.first_number(node).rng_seed(seed).control_socket_dir(state.path()).bind();
    let mut bound = bound.map_err(|cause| error::cannot_start(node, cause))?;
    let runtime = &mut bound.runtime;
    let Origin { node, incarnation } = runtime.origin();

    // Before others can find the node, so that their signals make it leave.
    let stopper = runtime.stopper();
    interrupt::call(stop_timeout, move || stopper.stop())?;

    let process =
        ProcessId::current().map_err(|error| Error::no_process_info(CANNOT_RUN, &error))?;
    let addr = runtime.local_addr();
    let peers = args.peers.iter().map(|peer| peer.node).collect();
    let record = NodeRecord { node, addr, incarnation, process, removed: false, peers };
    state.register(&global.network, &keys, record)?;
    // The node has its own copy, which it zeroes when a key is removed.
    drop(keys);

    key_changes::record(state.clone(), global.network.clone(), runtime.key_changes())
        .map_err(|error| Error::no_thread(CANNOT_RUN, &error))?;
    let mut registrar = None;
    if args.node.is_none() {
        // Leftover entries are harmless: their processes are visibly gone.
        let _ = state.forget_drawn(&global.network);
        let numbers = runtime.redrawn_numbers();
        registrar = Some(record_numbers(state.clone(), global.network.clone(), process, numbers)?);
    }

    let done = live(&Global { json, ..global.clone() }, args, bound, api, &log);
    let redrawn = registrar.and_then(|registrar| registrar.join().ok().flatten());
    let _ = state.unregister(&global.network, redrawn.unwrap_or(node));
    done
}

/// Runs a node that is registered.
fn live(
    global: &Global,
    args: &Args,
    mut bound: Bound,
    api: Option<http_api::Port>,
    log: &Log,
) -> Result<(), Error> {
    let json = global.json;
    let runtime = &mut bound.runtime;
    let node = runtime.origin().node;
    log.note(&format!(
        "node {node} listens on {}, with a receive buffer of {} KiB; press Ctrl-C to leave",
        runtime.local_addr(),
        runtime.receive_buffer_bytes() / 1024,
    ));

    interrupt::wait_for_children();
    let print = || printer::print(json, node, runtime.redrawn_numbers(), runtime.subscribe());
    let printer = args::prints_payloads(args.events, json).then(print).transpose()?;

    // The error of a `Handle` has no room for the peers that lack messages.
    let (explain, explained) = bounded(1);
    let handle = bound.spawn(move |ended| {
        let Err((error, why)) = ended.map_err(stop::explain) else { return Ok(()) };
        // The channel has room for this one.
        let _ = explain.try_send(why);
        Err(error)
    })?;

    let _api = api.map(|port| port.serve(global, &handle)).transpose()?;
    let ended = handle.wait();

    // The node may have stopped without a signal.
    stopping::begin(EXIT_TIMEOUT);
    // The panic hook has already reported any panic.
    let _ = printer.map(JoinHandle::join);
    ended.map_err(|error| {
        error::stopped(
            &error,
            explained.try_recv().unwrap_or(error.to_string()),
            args.data_dir.as_deref(),
        )
    })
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

/// Checks the options, and returns them with the keys and the time that a stop may take.
fn configure(args: &Args, node: NodeId) -> Result<(Builder, Keys, Duration), Error> {
    let settings = checked_settings(args, node)?;
    strategy_options::warn(&settings.spreading);

    let keys = key_file::read(&args.key_file)?;
    let stop_timeout = args
        .handover_timeout
        .unwrap_or(runtime::HANDOVER_TIMEOUT)
        .saturating_add(settings.timing.leave_timeout)
        .saturating_add(interrupt::STOP_TIMEOUT);

    let mut builder = Builder::new(keys.clone())
        .watch_key_file(&args.key_file)
        .join(&args.join)
        .peers(args.peers.iter().copied())
        .limits(settings.limits)
        .timing(settings.timing)
        .spreading(settings.spreading)
        .options(args.changes.node_options(&args.options.0)?)
        .offload(args.offload == OnOff::On)
        .control_port();

    let name = args.name.clone().or_else(|| name(&network::host_name()).ok());
    builder = name.into_iter().fold(builder, Builder::name);
    builder =
        args.tags()?.into_iter().fold(builder, |builder, (key, value)| builder.tag(key, value));
    builder = args.security.encrypt.into_iter().fold(builder, Builder::encryption);
    builder = args.security.cluster.iter().fold(builder, Builder::cluster);
    builder = args.node.into_iter().fold(builder, Builder::number);
    builder = args.incarnation.into_iter().fold(builder, Builder::incarnation);
    builder = args.listen.into_iter().fold(builder, Builder::listen);
    builder = args.advertise.into_iter().fold(builder, Builder::advertise);
    builder = args.links.into_iter().fold(builder, Builder::links);
    builder = args.metrics.into_iter().fold(builder, Builder::metrics);
    if args.api.is_some() {
        builder = builder.further_series(http_api::responses::series);
    }
    builder = args.data_dir.iter().fold(builder, Builder::data_dir);
    builder = args.history_bytes_max.into_iter().fold(builder, Builder::history_bytes_max);
    builder = args.adopt_data_dir.iter().fold(builder, Builder::adopt_data_dir);
    let spool = args.spool.options();
    builder =
        spool.dir.into_iter().fold(builder.spool_bytes_max(spool.bytes_max), Builder::spool_dir);
    builder = args.handover_timeout.into_iter().fold(builder, Builder::handover_timeout);
    Ok((builder, keys, stop_timeout))
}

/// The node's settings. Fails if its seeds, peers and overlay do not fit together.
fn checked_settings(args: &Args, node: NodeId) -> Result<network::Settings, Error> {
    if args.join.len() > SEEDS_MAX {
        let why = format!("it has {} seeds, but the limit is {SEEDS_MAX}", args.join.len());
        return Err(Error::usage(CANNOT_RUN, why, "use a host name that has several addresses"));
    }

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
    if (args.links.is_some() || args.is_for_cluster()) && !settings.spreading.healing {
        return Err(Error::usage(
            "a node with a fixed overlay cannot pick random neighbours",
            "it picks them if it has --join or --links, or no number",
            "omit --overlay, or give a number and use only --peer",
        ));
    }
    Ok(settings)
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
