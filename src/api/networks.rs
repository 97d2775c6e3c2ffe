//! The documents about whole networks, and their faults.

use std::net::SocketAddr;

use gossip_protocol::{Counters, NodeId, NodeRanges, PartnerChoice, RoundPhase, Status};
use gossip_sim::analysis::spread::NodeState;
use gossip_sim::topology::Kind;
use schemars::JsonSchema;
use serde::Serialize;

use super::messages::Reach;
use crate::network::Rewiring;

/// Which nodes were linked at the start.
#[derive(Clone, Debug, Serialize, JsonSchema)]
pub(crate) struct Topology {
    #[serde(flatten)]
    pub(crate) kind: Kind,
    /// The file that the links come from.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) file: Option<String>,
}

/// The figures of a topology.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct Graph {
    pub(crate) link_count: usize,
    pub(crate) degree_min: usize,
    pub(crate) degree_mean: f64,
    pub(crate) degree_max: usize,
    /// The hops between the two nodes that are farthest apart.
    pub(crate) diameter: u32,
    /// The mean of the hops between two nodes.
    pub(crate) mean_path: f64,
    /// From how many nodes distances were measured. They are estimates unless these are all.
    pub(crate) measured_from: usize,
}

/// How messages spread.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct Spreading {
    /// As `--strategy` takes it.
    pub(crate) strategy: String,
    pub(crate) repair: bool,
    /// `healing` or `fixed`.
    pub(crate) overlay: &'static str,
    pub(crate) partners: PartnerChoice,
    pub(crate) round_phase: RoundPhase,
}

/// A network that was just started.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct NetworkStarted {
    pub(crate) network: String,
    pub(crate) topology: Option<Topology>,
    pub(crate) node_count: usize,
    pub(crate) link_count: usize,
    pub(crate) graph: Graph,
    /// The first and the last.
    pub(crate) ports: Option<(u16, u16)>,
    pub(crate) spreading: Option<Spreading>,
    pub(crate) seed: u64,
    /// The file that `--plot` wrote.
    pub(crate) plot: Option<String>,
}

/// What became of the nodes of a network that was stopped.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct NetworkStopped {
    pub(crate) network: String,
    /// They ended when asked.
    pub(crate) asked: Vec<NodeId>,
    /// They had to be killed.
    pub(crate) signalled: Vec<NodeId>,
    /// They had ended before.
    pub(crate) gone: Vec<NodeId>,
    /// They could not be ended.
    pub(crate) left: Vec<NodeId>,
}

/// A network and each of its nodes.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct NetworkShown {
    pub(crate) network: String,
    /// Null where the nodes were started by hand, as are `spreading` and `seed`.
    pub(crate) topology: Option<Topology>,
    pub(crate) spreading: Option<Spreading>,
    pub(crate) seed: Option<u64>,
    pub(crate) rewired: Option<Rewiring>,
    pub(crate) faults: Vec<Fault>,
    /// Node N has this port plus N.
    pub(crate) ports_origin: u16,
    pub(crate) started_at: String,
    pub(crate) totals: Totals,
    pub(crate) nodes: Vec<NodeShown>,
}

/// Sums over the nodes of a network.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct Totals {
    pub(crate) node_count: usize,
    /// How many answer. The sums below are over these.
    pub(crate) up: usize,
    pub(crate) message_count: u64,
    pub(crate) unread_count: u64,
    pub(crate) counters: Counters,
}

/// One node. Its counts and its status are null unless it answers.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct NodeShown {
    pub(crate) node: NodeId,
    /// Its label in the file of the topology.
    pub(crate) name: Option<String>,
    pub(crate) addr: SocketAddr,
    /// Where it serves metrics, after `start-network --metrics`.
    pub(crate) metrics_addr: Option<SocketAddr>,
    pub(crate) pid: Option<u32>,
    pub(crate) incarnation: u64,
    pub(crate) state: NodeState,
    /// The neighbours that it was given.
    pub(crate) started_with: Vec<NodeId>,
    /// Its links in use.
    pub(crate) peer_count: Option<u64>,
    pub(crate) message_count: Option<u64>,
    pub(crate) unread_count: Option<u64>,
    pub(crate) status: Option<Status>,
}

/// Your networks on this machine.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct NetworkList {
    pub(crate) networks: Vec<Listed>,
}

/// One network of a list.
#[derive(Debug, Serialize, JsonSchema)]
#[serde(untagged)]
pub(crate) enum Listed {
    /// It runs.
    Running {
        network: String,
        topology: Option<Topology>,
        rewired: Option<Rewiring>,
        node_count: usize,
        up: usize,
        ports: Option<(u16, u16)>,
    },
    /// Its record cannot be read; `broken` says why.
    Broken { network: String, broken: String },
}

/// How your networks are.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct Overview {
    pub(crate) networks: Vec<Health>,
}

/// How one network is.
#[derive(Debug, Serialize, JsonSchema)]
#[serde(untagged)]
pub(crate) enum Health {
    /// It runs.
    Running {
        network: String,
        node_count: usize,
        up: usize,
        components: usize,
        faults: Vec<Fault>,
        last_message: Option<Reach>,
    },
    /// Its record cannot be read; `broken` says why.
    Broken { network: String, broken: String },
}

/// A network that is as it was waited for.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct NetworkAwaited {
    pub(crate) network: String,
    /// How many nodes answer.
    pub(crate) up: usize,
    /// Null without `--quiet`.
    pub(crate) quiet: Option<bool>,
}

/// The new links of a network.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct NetworkRewired {
    pub(crate) network: String,
    pub(crate) node_count: u32,
    pub(crate) link_count: u64,
    #[serde(flatten)]
    pub(crate) rewiring: Rewiring,
    /// The nodes that did not hear of it.
    pub(crate) unreached: Vec<NodeId>,
}

/// The new strategy of a network.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct StrategySet {
    pub(crate) network: String,
    pub(crate) strategy: String,
    /// The nodes that did not hear of it.
    pub(crate) unreached: Vec<NodeId>,
}

/// The overlay, as a picture shows it.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct NetworkDrawn {
    pub(crate) network: String,
    pub(crate) topology: Option<Topology>,
    pub(crate) file: String,
    /// As `--format` takes it.
    pub(crate) file_format: String,
    /// Into how many pieces the nodes that are up fall.
    pub(crate) components: usize,
    pub(crate) faults: Vec<Fault>,
    pub(crate) nodes: Vec<NodeDrawn>,
    pub(crate) links: Vec<LinkDrawn>,
}

/// A node in a picture.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct NodeDrawn {
    pub(crate) node: NodeId,
    pub(crate) state: NodeState,
}

/// A link in a picture.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct LinkDrawn {
    pub(crate) nodes: [NodeId; 2],
    pub(crate) in_use: bool,
    pub(crate) made_by_nodes: bool,
    pub(crate) suspected: bool,
    /// A fault mistreats what crosses it.
    pub(crate) faulty: bool,
    /// Nothing crosses it.
    pub(crate) cut: bool,
}

/// A fault. Sets of nodes are lists of ranges, both ends included.
#[derive(Debug, Serialize, JsonSchema)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub(crate) enum Fault {
    /// Datagrams are mistreated; null stands for all nodes.
    Effect {
        senders: Option<NodeRanges>,
        receivers: Option<NodeRanges>,
        loss: f64,
        delay_us: u64,
        jitter_us: u64,
        duplicate: f64,
        reorder: f64,
        corrupt: f64,
    },
    /// Nothing passes between the groups.
    Partition { groups: Vec<NodeRanges> },
}

/// The faults in force.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct FaultList {
    pub(crate) network: String,
    pub(crate) faults: Vec<Fault>,
    /// The nodes that did not hear of a new one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) unreached: Option<Vec<NodeId>>,
}

/// The faults that were taken away.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct NetworkHealed {
    pub(crate) network: String,
    pub(crate) healed: Vec<Fault>,
    /// The nodes that did not hear of it.
    pub(crate) unreached: Vec<NodeId>,
}
