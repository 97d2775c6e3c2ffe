//! What the launcher and a process of `gossip run-node --launched` tell each other.
//!
//! The process reads a [`NodeSpec`] from stdin, writes [`Started`] to stdout, and closes stdout. Both
//! are bincode. The launcher runs its own executable, so the format is free to change.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;

use gossip_node::Launch;
use gossip_node::discovery::{self, Seed};
use gossip_protocol::{NodeOptions, Security};
use serde::{Deserialize, Serialize};

use super::Join;

/// All settings of one launched node.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct NodeSpec {
    pub(crate) network: String,
    pub(crate) launch: Launch,
    pub(crate) listen: SocketAddr,
    pub(crate) metrics: Option<SocketAddr>,
    pub(crate) options: NodeOptions,
    pub(crate) security: Security,
    /// The seeds of the cluster to join, if there is one.
    pub(crate) seeds: Vec<Seed>,
    /// The node's name in that cluster.
    pub(crate) name: Option<String>,
    /// The file from which the node reloads that cluster's keys.
    pub(crate) key_file: Option<PathBuf>,
}

/// The result of a node's startup.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Started {
    /// Both sockets are bound and the event loop is running.
    Ready,
    /// The address is already in use.
    PortTaken(SocketAddr),
    /// Startup failed for another reason.
    Failed(String),
    /// The metrics endpoint could not be started, for this reason.
    NoMetrics(String),
}

/// The address on which a network's nodes listen. Other hosts must reach those that join a cluster.
pub(crate) fn listen_ip(join: Option<&Join>) -> IpAddr {
    match join {
        Some(_) => discovery::default_listen().ip(),
        None => Ipv4Addr::LOCALHOST.into(),
    }
}
