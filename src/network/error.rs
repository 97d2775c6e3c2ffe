//! Errors from managing networks.

use std::fmt;
use std::io;
use std::net::SocketAddr;
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::process::ExitStatus;
use std::time::Duration;

use gossip_node::control::client;
use gossip_protocol::NodeId;
use gossip_sim::topology;

use super::host::process_id::Holder;

/// An error from managing a network, its processes or its state.
///
/// `Display` says what happened; the fields hold the details needed to explain why.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The name is not valid as a directory name.
    #[error("invalid network name '{0}'")]
    Name(String),
    /// Neither `XDG_STATE_HOME` nor `HOME` is an absolute path.
    #[error("cannot locate the state directory")]
    NoHome,
    /// The network is not running here. Holds its name, the hosts that have a network of that name
    /// in another boot or container, and the networks that are running here.
    #[error("no network {0} is running")]
    NotRunning(String, Vec<String>, Vec<String>),
    /// A network with this name is already running, with this many nodes up.
    #[error("network {0} is already running")]
    AlreadyRunning(String, u32),
    /// The node does not exist. Also holds the lowest and highest node number, if any.
    #[error("there is no node {0}")]
    UnknownNode(NodeId, Option<(NodeId, NodeId)>),
    /// The fault does not exist. Also holds the number of active faults.
    #[error("there is no fault {0}")]
    UnknownFault(NonZeroUsize, usize),
    /// The node's process, which had this pid, has exited.
    #[error("node {0} is down")]
    NodeDown(NodeId, u32),
    /// The node was removed.
    #[error("node {0} is no longer part of the network")]
    NodeRemoved(NodeId),
    /// The node's process is suspended.
    #[error("node {0} is paused")]
    NodePaused(NodeId),
    /// The node is already running with this pid.
    #[error("cannot start node {0}")]
    NodeUp(NodeId, u32),
    /// The network uses a different key.
    #[error("cannot join network {0}")]
    OtherKey(String),
    /// The state file is invalid for this reason, such as truncation.
    #[error("cannot read {0}")]
    StateBroken(PathBuf, String),
    /// Other users could modify this part of the state, for this reason.
    #[error("cannot trust {0}")]
    StateOpen(PathBuf, String),
    /// The state file has this unsupported format version.
    #[error("cannot read {0}")]
    StateVersion(PathBuf, u32),
    /// An I/O operation on the state failed.
    #[error("cannot {doing} {path}")]
    State {
        /// The file or directory.
        path: PathBuf,
        /// The operation that failed, as a verb.
        doing: &'static str,
        /// The underlying error.
        source: io::Error,
    },
    /// A network was stopped, and its state could not be removed.
    #[error("network {name} was stopped, but its state could not be removed")]
    StateStays {
        /// The network's name.
        name: String,
        /// The number of nodes that were stopped.
        ended: u64,
        /// The file or directory that could not be removed.
        path: PathBuf,
        /// The underlying error.
        source: io::Error,
    },
    /// Timed out waiting for the network's lock. Includes the holder if it is known.
    #[error("network {0} is busy")]
    Locked(String, Option<Holder>),
    /// The topology could not be built.
    #[error(transparent)]
    Topology(#[from] topology::Error),
    /// This port origin plus this node number exceeds 65535.
    #[error("not enough ports for {}", nodes_text(*.1))]
    Ports(u16, u32),
    /// A port is already in use.
    #[error("cannot use port {}", addr.port())]
    PortTaken {
        /// Its address.
        addr: SocketAddr,
        /// The kind of port.
        transport: Transport,
        /// The process that uses it, if known.
        holder: Option<Holder>,
    },
    /// A port could not be bound for another reason.
    #[error("cannot use port {}", .0.port())]
    PortRefused(SocketAddr, #[source] io::Error),
    /// A process limit, included if known, does not allow this many nodes.
    #[error("cannot start {}", nodes_text(*.0))]
    TooManyProcesses(u32, Option<ProcessLimit>),
    /// The limit on open files is too low.
    #[error("cannot start any node")]
    TooFewFiles(#[from] TooFewFiles),
    /// The node executable could not be spawned.
    #[error("cannot run {0}")]
    Spawn(PathBuf, #[source] io::Error),
    /// A node exited during startup. Includes its exit status, if known, and the end of its log.
    #[error("node {0} could not start")]
    NodeDied(NodeId, Option<ExitStatus>, String),
    /// A node reported this startup error.
    #[error("node {0} could not start")]
    NodeFailed(NodeId, String),
    /// A node could not bind its metrics address, for this reason.
    #[error("node {0} cannot serve metrics")]
    NoMetrics(NodeId, String),
    /// A node was not ready within this timeout. Includes the end of its log.
    #[error("node {0} could not start")]
    NotReady(NodeId, Duration, String),
    /// A request to the node's control port failed.
    #[error("node {0} did not answer")]
    Control(NodeId, #[source] client::Error),
    /// A different program or node responds on the node's control port.
    #[error("node {0} did not answer")]
    Impostor(NodeId, SocketAddr),
    /// The start was interrupted and rolled back.
    #[error("the start was interrupted")]
    Interrupted,
    /// The process with this pid could not be terminated, or not verified to be the node.
    #[error("node {0} could not be terminated")]
    NotEnded(NodeId, u32),
    /// The process with this pid could not be signalled, or not verified to be the node.
    #[error("cannot send a signal to node {0}")]
    NotSignalled(NodeId, u32),
    /// The network has no other running node to use as a neighbour.
    #[error("no neighbour is available in network {0}")]
    NoPeers(String),
    /// The network already has [`FAULTS_MAX`](super::FAULTS_MAX) faults.
    #[error("cannot add another fault to network {0}")]
    TooManyFaults(String),
    /// The network's nodes were started manually, so addresses cannot be assigned automatically.
    #[error("cannot start a node of network {0}")]
    ByHand(String),
    /// All nodes of the network have exited.
    #[error("no node of network {0} is up")]
    AllEnded(String),
    /// The user has reached this inotify limit.
    #[error("cannot watch the network's state")]
    TooManyWatches(&'static str),
    /// A system call failed, for example to get random bytes, spawn a thread or read `/proc`.
    #[error("cannot {0}")]
    System(&'static str, #[source] io::Error),
}

impl Error {
    /// Returns a function that wraps an I/O error on the state.
    pub(super) fn state(doing: &'static str, path: &Path) -> impl Fn(io::Error) -> Self {
        move |source| Self::State { path: path.to_owned(), doing, source }
    }
}

/// The two kinds of port that a node has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Transport {
    /// For gossip.
    Udp,
    /// For control.
    Tcp,
}

impl fmt::Display for Transport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Udp => "UDP",
            Self::Tcp => "TCP",
        })
    }
}

/// A system limit on the number of processes.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{name} allows {max} processes and threads; {used} exist and {needed} more are needed")]
pub struct ProcessLimit {
    /// The limit's name, or the file that defines it.
    pub name: String,
    /// How many processes and threads it allows.
    pub max: u64,
    /// How many already exist.
    pub used: u64,
    /// How many the nodes need.
    pub needed: u64,
}

/// The limit on open files (`ulimit -n`) is too low.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{needed} files must be open at once, and the system allows {limit}")]
pub struct TooFewFiles {
    /// The number of open files needed.
    pub needed: u64,
    /// The current limit.
    pub limit: u64,
}

fn nodes_text(nodes: u32) -> String {
    format!("{nodes} node{}", if nodes == 1 { "" } else { "s" })
}
