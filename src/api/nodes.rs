//! The documents about single nodes, and about what happens to them.

use std::net::SocketAddr;

use gossip_protocol::{NodeId, PeerInfo};
use schemars::JsonSchema;
use serde::Serialize;

use super::networks::Fault;

/// What a command did with a node.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct NodeChanged {
    pub(crate) network: String,
    pub(crate) node: NodeId,
    #[serde(flatten)]
    pub(crate) change: Change,
}

/// What was done.
#[derive(Debug, Serialize, JsonSchema)]
#[serde(untagged)]
pub(crate) enum Change {
    /// By `add-node` and `start-node`.
    Started { addr: SocketAddr, pid: u32, incarnation: u64, peers: Vec<NodeId> },
    /// By `remove-node`, which kills a node that does not leave.
    Removed { removed: bool, killed: bool },
    /// By `kill-node`.
    Killed { killed: bool },
    /// By `pause-node`.
    Paused { paused: bool },
    /// By `resume-node`; false where it was not paused.
    Resumed { resumed: bool },
    /// By `set-value`.
    Valued { value: f64 },
}

/// What a command did with several nodes.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct NodesChanged {
    pub(crate) network: String,
    pub(crate) nodes: Vec<NodeChanged>,
}

/// The neighbours of a node, and with `--depth` theirs.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct PeerList {
    pub(crate) node: NodeId,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) depth: Option<u32>,
    pub(crate) peers: Vec<Peer>,
    /// The nodes that could not be asked for theirs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) unreached: Option<Vec<NodeId>>,
}

/// A peer, as the node tells of it that is linked to it.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct Peer {
    #[serde(flatten)]
    pub(crate) info: PeerInfo,
    /// The fewest links to it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) hops: Option<u32>,
    /// The node that told of it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) via: Option<NodeId>,
}

/// Something that happened; one a line.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct Event {
    pub(crate) at: String,
    /// Null for faults, which are of the whole network.
    pub(crate) node: Option<NodeId>,
    #[serde(flatten)]
    pub(crate) what: Happened,
}

/// What happened.
#[derive(Debug, Serialize, JsonSchema)]
#[serde(tag = "event", rename_all = "snake_case")]
pub(crate) enum Happened {
    /// A message started here.
    Accepted { id: String, text: String },
    /// The first copy of a message came in.
    Delivered { id: String, text: String, from: NodeId, hops: u32, latency_us: u64 },
    /// A neighbour is silent.
    PeerSuspected { peer: NodeId },
    /// A neighbour answered no probe.
    PeerDead { peer: NodeId },
    /// A neighbour said goodbye.
    PeerLeft { peer: NodeId },
    /// A neighbour was heard from, again or for the first time.
    PeerAlive { peer: NodeId },
    /// A link was made.
    LinkMade { peer: NodeId },
    /// A link was given up, though it worked.
    LinkDropped { peer: NodeId },
    /// A link was given up because it carries nothing.
    LinkBroken { peer: NodeId },
    /// A text does not get through to a neighbour.
    MessageStuck { id: String, peer: NodeId },
    /// A limit was reached for the first time.
    LimitHit { limit: String },
    /// Others know a later start of this node.
    IncarnationRaised { before: u64, known: u64, now: u64 },
    /// Another node has this one's number.
    NumberTaken { addr: SocketAddr },
    /// A node with another key called.
    OtherKey { addr: SocketAddr },
    /// By `add-node` or `start-node`.
    Started,
    /// By `kill-node`.
    Killed,
    /// By `remove-node`.
    Removed,
    /// By `pause-node`.
    Paused,
    /// By `resume-node`.
    Resumed,
    /// By `inject-faults` or `partition-network`.
    FaultInjected { fault: Fault },
    /// By `heal-network`.
    FaultHealed { fault: Fault },
    /// The node is watched from now on.
    Joined,
    /// The node hung up.
    Gone,
    /// Events came too fast to be shown; null where nobody counted them.
    Lost { count: Option<u64> },
}
