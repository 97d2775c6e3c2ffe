//! JSON documents about individual nodes and their events.

use std::net::SocketAddr;

use gossip_protocol::{NodeId, PeerInfo};
use schemars::JsonSchema;
use serde::Serialize;

use super::networks::Fault;

/// The result of a command on one node.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct NodeChanged {
    /// The network's name.
    pub(crate) network: String,
    /// The node's number.
    pub(crate) node: NodeId,
    #[serde(flatten)]
    pub(crate) change: Change,
}

/// The change made to a node.
#[derive(Debug, Serialize, JsonSchema)]
#[serde(untagged)]
pub(crate) enum Change {
    /// From `add-node` and `start-node`.
    Started {
        /// The node's UDP address.
        addr: SocketAddr,
        /// The node's process id.
        pid: u32,
        /// The node's incarnation, which increases with each restart.
        incarnation: u64,
        /// The node's initial neighbours.
        peers: Vec<NodeId>,
    },
    /// From `remove-node`.
    Removed {
        /// Always true.
        removed: bool,
        /// Whether the node had to be killed because it did not leave.
        killed: bool,
    },
    /// From `kill-node`.
    Killed {
        /// Always true.
        killed: bool,
    },
    /// From `pause-node`.
    Paused {
        /// Always true.
        paused: bool,
    },
    /// From `resume-node`.
    Resumed {
        /// False if the node was not paused.
        resumed: bool,
    },
    /// From `set-value`.
    Valued {
        /// The node's new input to aggregations.
        value: f64,
    },
    /// From `set-tags`.
    Tagged {
        /// All of the node's tags.
        tags: gossip_protocol::members::Tags,
    },
    /// From `forget-member`.
    Forgotten {
        /// Always true.
        forgotten: bool,
    },
}

/// The result of a command on several nodes.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct NodesChanged {
    /// The network's name.
    pub(crate) network: String,
    /// One result per node.
    pub(crate) nodes: Vec<NodeChanged>,
}

/// A node of another program. It is printed again whenever that node returns.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct NodeAttached {
    /// The network's name.
    pub(crate) network: String,
    /// The node's number.
    pub(crate) node: NodeId,
    /// The address of the node's control port.
    pub(crate) addr: SocketAddr,
}

/// A node that passed `check-node`.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct NodeChecked {
    /// The network's name.
    pub(crate) network: String,
    /// The node's number.
    pub(crate) node: NodeId,
    /// The node's name; null if it has none.
    pub(crate) name: Option<String>,
    /// Whether the node is ready. False only with `--live` or `--caught-up`.
    pub(crate) ready: bool,
    /// The number of neighbours heard from recently.
    pub(crate) alive_neighbours: u64,
}

/// A node's neighbours and, with `--depth`, more distant nodes.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct PeerList {
    /// The node's number.
    pub(crate) node: NodeId,
    /// The value of `--depth`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) depth: Option<u32>,
    /// The peers found.
    pub(crate) peers: Vec<Peer>,
    /// The nodes that could not be queried for their neighbours.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) unreached: Option<Vec<NodeId>>,
}

/// A peer, as reported by a node linked to it.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct Peer {
    #[serde(flatten)]
    pub(crate) info: PeerInfo,
    /// The distance from the queried node, in hops.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) hops: Option<u32>,
    /// The node that reported this peer.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) via: Option<NodeId>,
}

/// An event. Each is printed on its own line.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct Event {
    /// When the event occurred.
    pub(crate) at: String,
    /// The node concerned; null for faults, which concern the whole network.
    pub(crate) node: Option<NodeId>,
    #[serde(flatten)]
    pub(crate) what: Happened,
}

/// The kind of event, and its details.
#[derive(Debug, Serialize, JsonSchema)]
#[serde(tag = "event", rename_all = "snake_case")]
pub(crate) enum Happened {
    /// The node accepted a message for broadcast.
    Accepted {
        /// The message id, such as `8.1`.
        id: String,
        #[serde(flatten)]
        text: super::Text,
    },
    /// The first copy of a message arrived.
    Delivered {
        /// The message id, such as `8.1`.
        id: String,
        #[serde(flatten)]
        text: super::Text,
        /// The peer that sent the copy.
        from: NodeId,
        /// The number of links that the first copy crossed.
        hops: u32,
        /// The time from sending to the first copy's arrival, by the two nodes' clocks.
        latency_us: u64,
    },
    /// A neighbour is silent and now suspected.
    PeerSuspected {
        /// The other node's number.
        peer: NodeId,
    },
    /// A neighbour answered no probes and was declared dead.
    PeerDead {
        /// The other node's number.
        peer: NodeId,
    },
    /// A neighbour left the network.
    PeerLeft {
        /// The other node's number.
        peer: NodeId,
    },
    /// A new, suspected or dead neighbour was heard from.
    PeerAlive {
        /// The other node's number.
        peer: NodeId,
    },
    /// A link was created.
    LinkMade {
        /// The other node's number.
        peer: NodeId,
    },
    /// A working link was dropped.
    LinkDropped {
        /// The other node's number.
        peer: NodeId,
    },
    /// A link was dropped because it failed in at least one direction.
    LinkBroken {
        /// The other node's number.
        peer: NodeId,
    },
    /// A message repeatedly fails to reach a neighbour.
    MessageStuck {
        /// The message id, such as `8.1`.
        id: String,
        /// The other node's number.
        peer: NodeId,
    },
    /// The node gave up on messages that no peer could supply.
    Gap {
        #[serde(flatten)]
        gap: super::Gap,
    },
    /// A limit was reached for the first time.
    LimitHit {
        /// The name of the limit's counter.
        limit: String,
    },
    /// Peers know a later incarnation of the node, so it raised its own.
    IncarnationRaised {
        /// The previous incarnation.
        before: u64,
        /// The incarnation known to peers.
        known: u64,
        /// The new incarnation.
        now: u64,
    },
    /// Another node has the same number.
    NumberTaken {
        /// The other node's address.
        addr: SocketAddr,
    },
    /// A node with a different key attempted a handshake.
    OtherKey {
        /// The other node's address.
        addr: SocketAddr,
    },
    /// The node was started by `add-node` or `start-node`.
    Started,
    /// The node was killed by `kill-node`.
    Killed,
    /// The node was removed by `remove-node`.
    Removed,
    /// The node was paused by `pause-node`.
    Paused,
    /// The node was resumed by `resume-node`.
    Resumed,
    /// A fault was added by `inject-faults` or `partition-network`.
    FaultInjected {
        /// The added fault.
        fault: Fault,
    },
    /// A fault was removed by `heal-network`.
    FaultHealed {
        /// The removed fault.
        fault: Fault,
    },
    /// The command started watching the node.
    Joined,
    /// The connection to the node was closed.
    Gone,
    /// Events were dropped because they arrived too fast, or missed during a reconnection.
    Lost {
        /// The number of dropped events; null if unknown.
        count: Option<u64>,
    },
}
