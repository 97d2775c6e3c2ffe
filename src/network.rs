//! Starts, finds, queries and stops networks of node processes on this machine.
//!
//! A [`StateDir`] holds one [`Record`] per network and has the methods that change networks. Use
//! [`Record::client`] to talk to a node. Errors are typed; the command line adds their
//! explanations.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use gossip_node::control::Token;
use gossip_node::runtime::clock;
use gossip_protocol::{Incarnation, Key, Limits, NodeId, PeerAddr, Spreading, Timing};
use gossip_sim::topology::file::Particulars;
use gossip_sim::topology::{Graph, Kind};
use rand::TryRng;
use rand::rngs::SysRng;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

mod changes;
pub(crate) mod cluster;
mod connections;
pub(crate) mod delivery;
mod error;
pub(crate) mod failed_exit;
mod fan_out;
mod faults;
mod host;
mod launcher;
mod membership;
pub(crate) mod messages;
mod node_config;
mod node_spec;
pub(crate) mod query;
mod reconfigure;
pub(crate) mod slow_peers;
mod state;
pub(crate) mod statistics;
mod stop;
#[cfg(test)]
pub(crate) mod test_support;
pub(crate) mod trace;

pub(crate) use connections::KeptConnections;
pub(crate) use error::{Error, ProcessLimit, TooFewFiles, Transport};
pub(crate) use faults::{FAULTS_MAX, Fault, History, Matter, Trouble};
pub(crate) use gossip_node::control::Client;
pub(crate) use host::limits::allow_files;
pub(crate) use host::node_log::CappedLog;
pub(crate) use host::process_id::Holder;
pub(crate) use host::process_id::is_attachment;
use host::{limits, node_log, ports};
pub(crate) use node_spec::{NodeSpec, Started, listen_ip};
pub(crate) use state::NAME_CHARS_MAX;
pub use state::RECORD_VERSION;
pub(crate) use state::join::Join;
pub(crate) use state::options::LaunchOptions;
use state::place;
pub(crate) use state::place::Elsewhere;
pub(crate) use state::place::host as host_name;
pub(crate) use stop::Outcome;

/// The timeout for a request to a node's control port.
pub const CONTROL_TIMEOUT: Duration = Duration::from_secs(5);

/// The parameters of [`StateDir::start`].
#[derive(Clone, Debug)]
pub(crate) struct StartSpec {
    /// The network's name.
    pub(crate) name: String,
    /// The kind of topology.
    pub(crate) kind: Kind,
    /// The nodes and links.
    pub(crate) graph: Graph,
    /// Node labels and link properties from a topology file.
    pub(crate) particulars: Particulars,
    /// Node N uses port `ports_origin + N`.
    pub(crate) ports_origin: u16,
    /// The seed from which the nodes' RNG seeds are derived.
    pub(crate) seed: u64,
    /// The executable for nodes. It must support `run-node --launched`.
    pub(crate) program: PathBuf,
    /// The settings of all nodes.
    pub(crate) settings: Settings,
}

/// Settings shared by all nodes of a network.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Settings {
    /// Resource limits. The neighbour limit is raised for a node that starts with more neighbours.
    pub limits: Limits,
    /// Protocol intervals and timeouts.
    pub timing: Timing,
    /// The broadcast strategy and its options.
    #[serde(deserialize_with = "state::strategies::spreading")]
    pub spreading: Spreading,
    /// The base address for metrics: node N listens on its port plus N.
    #[serde(default)]
    pub metrics: Option<SocketAddr>,
}

/// Returns a node's metrics address, or `None` if the port would exceed 65535.
#[must_use]
pub(crate) fn metrics_addr(origin: SocketAddr, node: NodeId) -> Option<SocketAddr> {
    Some(SocketAddr::new(origin.ip(), origin.port().checked_add(node.0.try_into().ok()?)?))
}

/// The stored description of a network: `network.json` in its state directory.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Record {
    /// The version of this file's format.
    pub version: u32,
    /// The network's name.
    pub name: String,
    /// The kind of topology; `None` if the nodes were started manually.
    pub kind: Option<Kind>,
    /// The seed of its topology and of its nodes.
    pub seed: u64,
    /// Node labels and link properties, if the topology came from a file.
    #[serde(default)]
    pub particulars: Particulars,
    /// The shared secret key.
    pub key: Key,
    /// Node N uses port `ports_origin + N`.
    pub ports_origin: u16,
    /// The start time, in nanoseconds since the Unix epoch.
    pub started_at: u64,
    /// Identifies the boot and pid namespace in which the recorded pids are valid.
    pub place: String,
    /// The name of the host on which the network was started.
    pub host: String,
    /// The settings of all nodes, including those started later.
    pub settings: Settings,
    /// The most recent rewiring, if any.
    #[serde(default)]
    pub rewired: Option<Rewiring>,
    /// The active faults, which also apply to nodes started later.
    #[serde(default)]
    pub faults: Vec<Fault>,
    /// Past and current faults, outages and strategies.
    #[serde(default)]
    pub history: History,
    /// The nodes, sorted by id.
    pub nodes: Vec<NodeRecord>,
}

/// The parameters with which a network was rewired.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Rewiring {
    /// The minimum number of neighbours assigned to a node.
    pub min_peers: u32,
    /// The maximum number of neighbours assigned to a node.
    pub max_peers: u32,
    /// The seed of the random graph.
    pub seed: u64,
}

/// One node of a [`Record`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct NodeRecord {
    /// The id.
    pub node: NodeId,
    /// Its UDP address.
    pub addr: SocketAddr,
    /// The incarnation, which increases with each restart.
    pub incarnation: Incarnation,
    /// Its process.
    pub process: ProcessId,
    /// Whether the node was removed and has not been restarted.
    pub removed: bool,
    /// The neighbours assigned at startup or by a later command.
    pub peers: Vec<NodeId>,
}

/// Identifies a process even if its pid is later reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProcessId {
    /// The pid.
    pub pid: u32,
    /// The start time: clock ticks since boot on Linux, and seconds since the Unix epoch elsewhere.
    pub started: u64,
}

/// The state directory: `$XDG_STATE_HOME/gossip`, or `~/.local/state/gossip`.
#[derive(Clone, Debug)]
pub struct StateDir(PathBuf);

/// The progress of starting or stopping a network.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Progress {
    /// The number of nodes started or stopped so far.
    pub(crate) done: u32,
    /// The total number of nodes.
    pub(crate) total: u32,
}

/// A network's name, with its record or the error from reading it.
pub(crate) type Listed = (String, Result<Record, Error>);

/// The outcome of [`StateDir::stop`] for each node.
#[derive(Clone, Debug, Default)]
pub(crate) struct StopReport {
    /// Nodes that exited on request.
    pub(crate) asked: Vec<NodeId>,
    /// Nodes that had to be terminated by a signal.
    pub(crate) signalled: Vec<NodeId>,
    /// Nodes that had already exited.
    pub(crate) gone: Vec<NodeId>,
    /// Nodes that could not be terminated.
    pub(crate) left: Vec<NodeId>,
}

impl StateDir {
    /// Locates the state directory from the environment, without creating it. Without a usable
    /// home, it is in the private directory `gossip-UID` under `/dev/shm` or `/tmp`, which is
    /// created.
    ///
    /// # Errors
    ///
    /// Fails if neither `XDG_STATE_HOME` nor `HOME` is an absolute path, and that private directory
    /// cannot be created or trusted.
    pub(crate) fn from_env() -> Result<Self, Error> {
        let variable = |name| std::env::var_os(name).map(PathBuf::from);
        Self::from_variables(variable("XDG_STATE_HOME"), variable("HOME"))
    }

    /// Uses `path` as the state directory.
    #[must_use]
    pub fn at(path: &Path) -> Self {
        Self(path.to_owned())
    }

    /// Where it is. It need not exist.
    pub(crate) fn path(&self) -> &Path {
        &self.0
    }

    /// Starts a network and waits until every node responds. On failure, or if `interrupted`
    /// becomes true, all started processes and the state are removed. With `cluster`, the nodes use
    /// its key and join it.
    ///
    /// # Errors
    ///
    /// Fails if a port is in use, a system limit is too low or a network with this name is running;
    /// these are checked before any process starts. Also fails if a node does not start.
    pub(crate) fn start(
        &self,
        spec: &StartSpec,
        cluster: Option<&(Join, Key)>,
        options: &LaunchOptions,
        progress: &mut dyn FnMut(Progress),
        interrupted: &AtomicBool,
    ) -> Result<Record, Error> {
        let join = cluster.map(|(join, _)| join);
        let renumbered = join.map(|join| join.renumber(spec));
        let spec = renumbered.as_ref().unwrap_or(spec);
        let dir = self.network(&spec.name)?;
        let count = u32::try_from(spec.graph.node_count()).unwrap_or(u32::MAX);
        let addrs = limits::addresses(spec.ports_origin, count)?;
        limits::window()?;
        limits::check_processes(count)?;

        let lock = dir.create_and_lock(&|| interrupted.load(Ordering::Relaxed))?;
        refuse_running(&dir)?;
        dir.clear()?;

        let key = cluster.map_or(Key(random_bytes()?), |(_, key)| *key);
        let launch = random_bytes()?;
        let nodes =
            node_config::configs(&spec.graph, &addrs, key, launch, spec.seed, &spec.settings);

        let program = &spec.program;
        let faults = faults::link_rules(&spec.particulars);
        let mut launcher = launcher::Launcher {
            dir: &dir,
            program,
            faults: &faults,
            metrics: spec.settings.metrics,
            join,
            options,
            interrupted,
            progress,
        };

        let free = addrs.iter().try_for_each(|addr| ports::check_free(*addr));
        let started = free.and_then(|()| {
            join.map_or(Ok(()), |join| dir.write_join(join))?;
            let (nodes, children) = launcher.launch(&nodes)?;
            let record = Record {
                kind: Some(spec.kind),
                seed: spec.seed,
                particulars: spec.particulars.clone(),
                ports_origin: spec.ports_origin,
                settings: spec.settings.clone(),
                nodes,
                ..Record::new(&spec.name, key)
            };
            dir.write_options(&record, options)?;
            // Write the record before any node confirms, so that `stop` can find them all.
            dir.write(&record)?;
            launcher.confirm(&record.nodes, &key)?;
            children.release();
            Ok(record)
        });

        if started.is_err() {
            // Report why the start failed, not a later cleanup error.
            let _ = dir.remove(&lock);
        }
        started
    }

    /// Loads the record of a running network. If all its processes have exited, removes the stale
    /// state.
    ///
    /// # Errors
    ///
    /// Fails if the network is not running or its state cannot be read.
    pub fn load(&self, name: &str) -> Result<Record, Error> {
        let dir = self.network(name)?;
        match dir.read()? {
            Some(record) if record.any_up() => return Ok(record),
            Some(_) => {}
            None => return Err(dir.not_running()),
        }
        // Check again under the lock. If another command holds it, leave the cleanup for later.
        if let Ok(lock) = dir.lock(Duration::ZERO, &|| false) {
            match dir.read()? {
                Some(record) if record.any_up() => return Ok(record),
                // The network is not running even if the cleanup fails.
                _ => drop(dir.remove(&lock)),
            }
        }
        Err(dir.not_running())
    }

    /// Like [`StateDir::load`], but leaves stale state for a later command to report.
    pub(crate) fn peek(&self, name: &str) -> Result<Option<Record>, Error> {
        Ok(self.network(name)?.read()?.filter(Record::any_up))
    }

    /// Returns the names of networks that are running or have unreadable state. Keeps stale state,
    /// so that a later command can distinguish a network that exited from one that never existed.
    ///
    /// # Errors
    ///
    /// Fails if the state directory cannot be read.
    pub fn running(&self) -> Result<Vec<String>, Error> {
        let mut names = self.names()?;
        names.retain(|name| match self.network(name).and_then(|dir| dir.read()) {
            Ok(record) => record.is_some_and(|record| record.any_up()),
            Err(_) => true,
        });
        Ok(names)
    }

    /// Lists the networks that are running or have unreadable state, sorted by name.
    ///
    /// # Errors
    ///
    /// Fails if the state directory cannot be read.
    pub fn list(&self) -> Result<Vec<Listed>, Error> {
        let mut networks = Vec::new();
        for name in self.names()? {
            match self.load(&name) {
                Err(Error::NotRunning(..)) => {}
                loaded => networks.push((name, loaded)),
            }
        }
        Ok(networks)
    }
}

impl Record {
    /// Finds a node in any state.
    ///
    /// # Errors
    ///
    /// Fails if the node does not exist.
    pub fn find(&self, node: NodeId) -> Result<&NodeRecord, Error> {
        let found = self.nodes.iter().find(|record| record.node == node);
        let known = || Some((self.nodes.first()?.node, self.nodes.last()?.node));
        found.ok_or_else(|| Error::UnknownNode(node, known()))
    }

    /// Finds a node whose process exists.
    ///
    /// # Errors
    ///
    /// Fails if the node does not exist, was removed or is down.
    pub(crate) fn find_up(&self, node: NodeId) -> Result<&NodeRecord, Error> {
        let found = self.find(node)?;
        match (found.removed, self.is_up(found)) {
            (true, _) => Err(Error::NodeRemoved(node)),
            (false, false) => Err(Error::NodeDown(node, found.process.pid)),
            (false, true) => Ok(found),
        }
    }

    /// Connects to a node's control port.
    ///
    /// # Errors
    ///
    /// Fails like [`Record::find_up`], and if the node is paused or the handshake fails.
    pub fn client(&self, node: NodeId) -> Result<Client, Error> {
        Client::connect(self.control_addr(node)?, &Token::of(&self.key), CONTROL_TIMEOUT)
            .map_err(|source| Error::Control(node, source))
    }

    /// The control address of a running node.
    pub(crate) fn control_addr(&self, node: NodeId) -> Result<SocketAddr, Error> {
        let found = self.find_up(node)?;
        // The kernel would accept the connection, but nothing would respond.
        if found.process.is_stopped() {
            return Err(Error::NodePaused(node));
        }
        Ok(ports::control_addr(found.addr))
    }

    /// Whether the node's process exists.
    #[must_use]
    pub(crate) fn is_up(&self, node: &NodeRecord) -> bool {
        node.process.is_alive()
    }

    /// Whether the node's process exists and is suspended.
    #[must_use]
    pub fn is_paused(&self, node: &NodeRecord) -> bool {
        self.is_up(node) && node.process.is_stopped()
    }

    /// Whether `stop-network` has begun. It marks all nodes as removed while they still run.
    pub(crate) fn is_stopping(&self) -> bool {
        let was_removed_alone = |node: &NodeRecord| {
            let mut ongoing =
                self.history.troubles.iter().filter(|trouble| trouble.until.is_none());
            ongoing.any(|trouble| trouble.matter == Matter::Removed(node.node))
        };
        self.nodes.iter().all(|node| node.removed) && !self.nodes.iter().all(was_removed_alone)
    }

    /// Whether the node is up and neither removed nor paused.
    #[must_use]
    pub fn is_running(&self, node: &NodeRecord) -> bool {
        self.is_up(node) && !node.removed && !node.process.is_stopped()
    }

    /// Whether any node's process exists.
    pub(crate) fn any_up(&self) -> bool {
        self.nodes.iter().any(|node| self.is_up(node))
    }

    /// The record of a new, empty network of manually started nodes.
    fn new(name: &str, key: Key) -> Self {
        Self {
            version: RECORD_VERSION,
            name: name.to_owned(),
            kind: None,
            seed: 0,
            particulars: Particulars::default(),
            key,
            ports_origin: 0,
            started_at: clock::now().wall.0,
            place: place::here().to_owned(),
            host: place::host(),
            settings: Settings::default(),
            rewired: None,
            faults: Vec::new(),
            history: History::default(),
            nodes: Vec::new(),
        }
    }
}

impl NodeRecord {
    fn peer_addr(&self) -> PeerAddr {
        PeerAddr { node: self.node, addr: self.addr }
    }
}

impl Progress {
    fn new(done: usize, total: usize) -> Self {
        let count = |number| u32::try_from(number).unwrap_or(u32::MAX);
        Self { done: count(done), total: count(total) }
    }
}

/// Fails if the name is in use. An unreadable record counts, because its network may be running.
fn refuse_running(dir: &state::NetworkDir) -> Result<(), Error> {
    let Some(record) = dir.read()? else { return Ok(()) };
    let up = record.nodes.iter().filter(|node| record.is_up(node)).count();
    match u32::try_from(up).unwrap_or(u32::MAX) {
        0 => Ok(()),
        up => Err(Error::AlreadyRunning(record.name, up)),
    }
}

fn random_bytes<const N: usize>() -> Result<[u8; N], Error> {
    let mut bytes = [0; N];
    let failed = |error| Error::System("get random bytes", std::io::Error::other(error));
    SysRng.try_fill_bytes(&mut bytes).map_err(failed)?;
    Ok(bytes)
}
