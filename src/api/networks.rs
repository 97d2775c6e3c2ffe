//! JSON documents about networks and injected faults.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use gossip_protocol::{
    Counters, NodeId, NodeRanges, PartnerChoice, RoundPhase, Statistics, Status,
};
use gossip_sim::analysis::trace::NodeState;
use gossip_sim::topology::Kind;
use schemars::JsonSchema;
use serde::Serialize;
use serde_json::Value;

use super::clusters::{ClusterView, RemoteNode};
use super::messages::Reach;
use crate::network::Rewiring;

/// The topology with which a network started.
#[derive(Clone, Debug, Serialize, JsonSchema)]
pub(crate) struct Topology {
    #[serde(flatten)]
    pub(crate) kind: Kind,
    /// The file from which the topology was read.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) file: Option<String>,
}

/// The graph metrics of a topology.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct Graph {
    /// The number of links.
    pub(crate) link_count: usize,
    /// The lowest number of neighbours of any node.
    pub(crate) degree_min: usize,
    /// The mean number of neighbours.
    pub(crate) degree_mean: f64,
    /// The highest number of neighbours of any node.
    pub(crate) degree_max: usize,
    /// The longest shortest path, in hops.
    pub(crate) diameter: u32,
    /// The mean shortest path, in hops.
    pub(crate) mean_path: f64,
    /// The number of nodes from which distances were measured. Unless that is all of them,
    /// `diameter` and `mean_path` are estimates.
    pub(crate) measured_from: usize,
}

/// The broadcast settings.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct Spreading {
    /// The strategy and its parameters, in the syntax of `--strategy`.
    pub(crate) strategy: String,
    /// Whether lost and missed messages are repaired.
    pub(crate) repair: bool,
    /// `healing` if nodes replace lost links, otherwise `fixed`.
    pub(crate) overlay: &'static str,
    /// The nodes from which the strategy chooses partners.
    pub(crate) partners: PartnerChoice,
    /// When the strategy's rounds begin.
    pub(crate) round_phase: RoundPhase,
}

/// A newly started network.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct NetworkStarted {
    /// The network's name.
    pub(crate) network: String,
    /// The initial topology; null if the nodes were started individually.
    pub(crate) topology: Option<Topology>,
    /// The number of nodes.
    pub(crate) node_count: usize,
    /// The number of links.
    pub(crate) link_count: usize,
    /// The graph metrics of the topology.
    pub(crate) graph: Graph,
    /// The lowest and highest UDP port of the nodes; null if there are no nodes.
    pub(crate) ports: Option<(u16, u16)>,
    /// The lowest and highest node number; null if there are no nodes. With `--join`, numbers
    /// start from a random base.
    pub(crate) node_numbers: Option<(NodeId, NodeId)>,
    /// The broadcast settings; null if the nodes were started individually.
    pub(crate) spreading: Option<Spreading>,
    /// The network's random seed.
    pub(crate) seed: u64,
    /// The file written by `--plot`; null without that option.
    pub(crate) plot: Option<String>,
}

/// The outcome of stopping a network.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct NetworkStopped {
    /// The network's name.
    pub(crate) network: String,
    /// The nodes that exited on request.
    pub(crate) asked: Vec<NodeId>,
    /// The nodes that had to be killed.
    pub(crate) signalled: Vec<NodeId>,
    /// The nodes that had already exited.
    pub(crate) gone: Vec<NodeId>,
    /// The nodes that could not be stopped.
    pub(crate) left: Vec<NodeId>,
}

/// A network and each of its nodes.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct NetworkShown {
    /// The network's name.
    pub(crate) network: String,
    /// The initial topology; null if the nodes were started individually.
    pub(crate) topology: Option<Topology>,
    /// The broadcast settings; null if the nodes were started individually.
    pub(crate) spreading: Option<Spreading>,
    /// The node options that differ from their defaults, with durations in microseconds; absent if
    /// the nodes were started individually.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) node_options: Option<BTreeMap<String, Value>>,
    /// The network's random seed; null if the nodes were started individually.
    pub(crate) seed: Option<u64>,
    /// The settings of the last `rewire-network`; null if there was none.
    pub(crate) rewired: Option<Rewiring>,
    /// The active faults.
    pub(crate) faults: Vec<Fault>,
    /// The base port: by default, node N listens on this port plus N.
    pub(crate) ports_origin: u16,
    /// When the network was started.
    pub(crate) started_at: String,
    /// Sums over the local and remote nodes.
    pub(crate) totals: Totals,
    /// One entry per node on this host.
    pub(crate) nodes: Vec<NodeShown>,
    /// One entry per node on another host; absent unless the network is a cluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) remote_nodes: Option<Vec<RemoteNode>>,
    /// The members that the command could see; absent unless the network is a cluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) cluster: Option<ClusterView>,
}

/// Sums over the nodes that respond.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct Totals {
    /// The number of nodes, including those that do not respond.
    pub(crate) node_count: usize,
    /// The number of nodes that respond.
    pub(crate) up: usize,
    /// The total of stored messages, counted once per node.
    pub(crate) message_count: u64,
    /// The total of unread messages, counted once per node.
    pub(crate) unread_count: u64,
    /// The sum of each counter.
    pub(crate) counters: Counters,
    /// The sum of each counter that all of these nodes report, including those in `counters`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) statistics: Option<Statistics>,
}

/// One node of a network.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct NodeShown {
    /// The node's number.
    pub(crate) node: NodeId,
    /// The node's label in the topology file or its name in the cluster, if any.
    pub(crate) name: Option<String>,
    /// The node's UDP address.
    pub(crate) addr: SocketAddr,
    /// The address of the metrics endpoint; null without `start-network --metrics`.
    pub(crate) metrics_addr: Option<SocketAddr>,
    /// The node's process id; null if it is not running.
    pub(crate) pid: Option<u32>,
    /// The node's incarnation, which increases with each restart.
    pub(crate) incarnation: u64,
    /// The node's state.
    pub(crate) state: NodeState,
    /// The node's initial neighbours.
    pub(crate) started_with: Vec<NodeId>,
    /// The number of links in use; null if the node does not respond.
    pub(crate) peer_count: Option<u64>,
    /// The number of stored messages; null if the node does not respond.
    pub(crate) message_count: Option<u64>,
    /// The number of unread messages; null if the node does not respond.
    pub(crate) unread_count: Option<u64>,
    /// The node's options that differ from their defaults; absent if it does not report them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) node_options: Option<BTreeMap<String, Value>>,
    /// The node's own report; null if it does not respond.
    pub(crate) status: Option<Status>,
    /// All of the node's counters and gauges; absent if it does not respond.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) statistics: Option<Statistics>,
}

/// The current user's networks on this machine.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct NetworkList {
    /// One entry per network.
    pub(crate) networks: Vec<Listed>,
}

/// One network in a list.
#[derive(Debug, Serialize, JsonSchema)]
#[serde(untagged)]
pub(crate) enum Listed {
    /// A running network.
    Running {
        /// The network's name.
        network: String,
        /// The initial topology; null if the nodes were started individually.
        topology: Option<Topology>,
        /// The settings of the last `rewire-network`; null if there was none.
        rewired: Option<Rewiring>,
        /// The number of nodes.
        node_count: usize,
        /// The number of nodes that respond.
        up: usize,
        /// The lowest and highest UDP port of the nodes; null if there are no nodes.
        ports: Option<(u16, u16)>,
    },
    /// A network whose record cannot be read.
    Broken {
        /// The network's name.
        network: String,
        /// Why the network's record cannot be read.
        broken: String,
    },
}

/// The health of the current user's networks.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct Overview {
    /// One entry per network.
    pub(crate) networks: Vec<Health>,
}

/// The health of one network.
#[derive(Debug, Serialize, JsonSchema)]
#[serde(untagged)]
pub(crate) enum Health {
    /// A running network.
    Running {
        /// The network's name.
        network: String,
        /// The number of nodes.
        node_count: usize,
        /// The number of nodes that respond.
        up: usize,
        /// The number of connected components among the nodes that are up.
        components: usize,
        /// The active faults.
        faults: Vec<Fault>,
        /// The coverage of the latest message; null if there is none or it is unknown.
        last_message: Option<Box<Reach>>,
        /// The slow peers that senders are held for.
        slow_peers: Box<SlowPeerReport>,
        /// Each node's gaps and storage.
        delivery: Box<DeliveryReport>,
        /// The wrong clocks.
        clocks: Box<ClockReport>,
        /// The nodes that say that they have not caught up.
        not_caught_up: Box<[NotCaughtUp]>,
        /// The nodes that say that they wait through a partition.
        waiting_nodes: Box<[WaitingNode]>,
        /// The members that the nodes on this host miss, up to 1,024. A node without a neighbour holds its
        /// senders for them.
        awaited_members: Box<[MissingMember]>,
        /// The nodes that keep a history on disk.
        histories: Box<[NodeHistory]>,
        /// The nodes that have followers.
        followed_nodes: Box<[FollowedNode]>,
        /// The members that the command could see; absent unless the network is a cluster.
        #[serde(skip_serializing_if = "Option::is_none")]
        cluster: Option<Box<ClusterView>>,
    },
    /// A network whose record cannot be read.
    Broken {
        /// The network's name.
        network: String,
        /// Why the network's record cannot be read.
        broken: String,
    },
}

/// A node that is cut off or catching up.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct NotCaughtUp {
    /// The node's number.
    pub(crate) node: NodeId,
    /// Its name; null if it has none.
    pub(crate) name: Option<String>,
    /// What it is waiting for, in words; null if that is unknown.
    pub(crate) reason: Option<String>,
}

/// A member that has failed or not been heard of since a restart, and has neither left nor been forgotten.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct MissingMember {
    /// The member's number.
    pub(crate) node: NodeId,
    /// Its name; null if it has none.
    pub(crate) name: Option<String>,
}

/// The messages in a node's data directory.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct NodeHistory {
    /// The node's number.
    pub(crate) node: NodeId,
    /// Its name; null if it has none.
    pub(crate) name: Option<String>,
    /// Whether it has all that the other members have, within its `--history-bytes-max`.
    pub(crate) is_whole: bool,
    /// The messages that it has.
    pub(crate) message_count: u64,
    /// The messages that it is still fetching or asking for.
    pub(crate) missing_count: u64,
    /// The messages that it lacks, because no member that it could reach had them.
    pub(crate) unobtainable_count: u64,
    /// The older messages that another member has, and for which it has no room; null if unknown.
    pub(crate) excluded_count: Option<u64>,
    /// The absent members whose histories it waits for; null if unknown.
    pub(crate) absent_count: Option<u64>,
    /// Its size on disk.
    pub(crate) bytes: u64,
    /// The size up to which it can grow, by its limit and the free space.
    pub(crate) limit_bytes: u64,
    /// The age of its oldest message.
    pub(crate) age_us: u64,
}

/// A node that has followers.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct FollowedNode {
    /// The node's number.
    pub(crate) node: NodeId,
    /// Its name; null if it has none.
    pub(crate) name: Option<String>,
    /// The number of its followers.
    pub(crate) follower_count: u64,
    /// Their largest lag in messages.
    pub(crate) lag_messages: u64,
    /// Their largest lag in time.
    pub(crate) lag_us: u64,
    /// Each of them, the slowest first; null for a node on another host.
    pub(crate) lags: Option<Vec<Follower>>,
}

/// A `follow-messages` command, an HTTP stream or a subscription of the library.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct Follower {
    /// Its topic or prefix; null for all topics.
    pub(crate) topic: Option<String>,
    /// Whether `topic` is a prefix.
    pub(crate) is_prefix: bool,
    /// The messages that it has yet to handle or, on other topics, to skip.
    pub(crate) lag_messages: u64,
    /// The age of the oldest of them.
    pub(crate) lag_us: u64,
}

/// A node that holds back messages, because members may have a missing one behind a partition.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct WaitingNode {
    /// The node's number.
    pub(crate) node: NodeId,
    /// Its name; null if it has none.
    pub(crate) name: Option<String>,
    /// The number of senders whose messages it holds back.
    pub(crate) sender_count: u64,
    /// Up to 64 of these waits; null for a node on another host.
    pub(crate) waits: Option<Vec<PartitionWait>>,
}

/// A wait for one sender's missing message.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct PartitionWait {
    /// The sender's node.
    pub(crate) sender: NodeId,
    /// The unreachable members that may have the message. Forgetting them ends the wait.
    pub(crate) absent: Vec<NodeId>,
    /// The time after which the node reports a gap in any case.
    pub(crate) time_left_us: u64,
}

/// The clocks of a network's nodes.
#[derive(Debug, Default, Serialize, JsonSchema)]
pub(crate) struct ClockReport {
    /// The nodes whose wall clock is more than a second from those of most of their neighbours.
    pub(crate) wrong: Vec<WrongClock>,
    /// How far new stamps are ahead of the other nodes' clocks; 0 if by less than a second.
    pub(crate) stamp_lead_us: u64,
    /// The live nodes that did not report, because they are silent, or run or are behind an older
    /// release.
    pub(crate) unknown_at: Vec<NodeId>,
}

/// A node whose wall clock differs from those of its neighbours.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct WrongClock {
    /// The node's number.
    pub(crate) node: NodeId,
    /// The node's name; null if it has none.
    pub(crate) name: Option<String>,
    /// How far its clock is ahead; negative if it is behind.
    pub(crate) offset_us: i64,
}

/// The gaps and storage of a network's nodes.
#[derive(Debug, Default, Serialize, JsonSchema)]
pub(crate) struct DeliveryReport {
    /// The nodes that reported, on all hosts.
    pub(crate) nodes: Vec<NodeDelivery>,
    /// The live nodes that did not report in time.
    pub(crate) unknown_at: Vec<NodeId>,
}

/// The gaps and storage of one node.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct NodeDelivery {
    /// The node's number.
    pub(crate) node: NodeId,
    /// The node's name; null if it has none.
    pub(crate) name: Option<String>,
    #[serde(flatten)]
    pub(crate) status: gossip_protocol::DeliveryStatus,
    /// Its commit interval; 0 if it has none, and null if that is unknown.
    pub(crate) commit_interval_us: Option<u64>,
    /// The age of its oldest unsaved message; 0 if there is none, and null if that is unknown.
    pub(crate) unsaved_age_us: Option<u64>,
}

/// Whether a network's senders are held for slow peers.
#[derive(Debug, Default, Serialize, JsonSchema)]
pub(crate) struct SlowPeerReport {
    /// The nodes that are about to fall out of a neighbour's retention, and hold the senders.
    pub(crate) waiting_for: Vec<SlowPeer>,
    /// The nodes at which senders are held.
    pub(crate) held: Vec<NodeId>,
    /// Those of them whose disk is too far behind the commit interval.
    pub(crate) held_for_disk: Vec<NodeId>,
    /// Those of them that are or were cut off, and would otherwise evict messages that only they have.
    pub(crate) held_for_only_copies: Vec<NodeId>,
    /// The nodes that run with `--slow-peers skip`.
    pub(crate) skipping: Vec<NodeId>,
    /// The live nodes that did not report in time.
    pub(crate) unknown_at: Vec<NodeId>,
}

/// A node that senders are held for.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct SlowPeer {
    /// Its number.
    pub(crate) node: NodeId,
    /// Its name; null if it has none or did not answer.
    pub(crate) name: Option<String>,
    /// Its UDP address, as one of those neighbours knows it.
    pub(crate) addr: std::net::SocketAddr,
    /// Its neighbours that wait for it.
    pub(crate) reported_by: Vec<NodeId>,
}

/// A network that reached the awaited state.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct NetworkAwaited {
    /// The network's name.
    pub(crate) network: String,
    /// The number of nodes that respond.
    pub(crate) up: usize,
    /// True if the command waited for the network to become idle; otherwise null.
    pub(crate) quiet: Option<bool>,
    /// The members that the command could see; absent unless the network is a cluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) cluster: Option<ClusterView>,
}

/// The result of rewiring a network.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct NetworkRewired {
    /// The network's name.
    pub(crate) network: String,
    /// The number of nodes.
    pub(crate) node_count: u32,
    /// The number of links.
    pub(crate) link_count: u64,
    #[serde(flatten)]
    pub(crate) rewiring: Rewiring,
    /// The nodes that did not acknowledge the change.
    pub(crate) unreached: Vec<NodeId>,
}

/// The result of changing a network's strategy.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct StrategySet {
    /// The network's name.
    pub(crate) network: String,
    /// The strategy and its parameters, in the syntax of `--strategy`.
    pub(crate) strategy: String,
    /// The nodes that did not acknowledge the change.
    pub(crate) unreached: Vec<NodeId>,
}

/// The overlay shown in a plot.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct NetworkDrawn {
    /// The network's name.
    pub(crate) network: String,
    /// The initial topology; null if the nodes were started individually.
    pub(crate) topology: Option<Topology>,
    /// The output file.
    pub(crate) file: String,
    /// The file's format, as accepted by `--format`.
    pub(crate) file_format: String,
    /// The number of connected components among the nodes that are up.
    pub(crate) components: usize,
    /// The active faults.
    pub(crate) faults: Vec<Fault>,
    /// The nodes in the plot.
    pub(crate) nodes: Vec<NodeDrawn>,
    /// The links in the plot.
    pub(crate) links: Vec<LinkDrawn>,
    /// The members that the command could see; absent unless the network is a cluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) cluster: Option<ClusterView>,
}

/// A node in a plot.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct NodeDrawn {
    /// The node's number.
    pub(crate) node: NodeId,
    /// The node's state.
    pub(crate) state: NodeState,
}

/// A link in a plot.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct LinkDrawn {
    /// The link's two endpoints.
    pub(crate) nodes: [NodeId; 2],
    /// Whether the link carries messages.
    pub(crate) in_use: bool,
    /// Whether the link is in use and the nodes created it themselves. The initial links of remote
    /// nodes are unknown, and count as created.
    pub(crate) made_by_nodes: bool,
    /// Whether either endpoint suspects the other.
    pub(crate) suspected: bool,
    /// Whether an injected fault affects the link.
    pub(crate) faulty: bool,
    /// Whether the link is cut, so that nothing crosses it.
    pub(crate) cut: bool,
}

/// An injected fault. A set of nodes is a list of inclusive ranges.
#[derive(Debug, Serialize, JsonSchema)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub(crate) enum Fault {
    /// A fault that affects individual datagrams.
    Effect {
        /// The affected senders; null means all.
        senders: Option<NodeRanges>,
        /// The affected receivers; null means all.
        receivers: Option<NodeRanges>,
        /// The probability of dropping a datagram.
        loss: f64,
        /// The fixed delay.
        delay_us: u64,
        /// The maximum additional random delay.
        jitter_us: u64,
        /// The probability of duplicating a datagram.
        duplicate: f64,
        /// The probability of reordering a datagram.
        reorder: f64,
        /// The probability of flipping one bit of a datagram.
        corrupt: f64,
    },
    /// A network partition.
    Partition {
        /// The groups of nodes, between which nothing passes.
        groups: Vec<NodeRanges>,
    },
}

/// A network's active faults.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct FaultList {
    /// The network's name.
    pub(crate) network: String,
    /// The active faults.
    pub(crate) faults: Vec<Fault>,
    /// The nodes that did not acknowledge the new fault.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) unreached: Option<Vec<NodeId>>,
}

/// The result of removing faults.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct NetworkHealed {
    /// The network's name.
    pub(crate) network: String,
    /// The faults that were removed.
    pub(crate) healed: Vec<Fault>,
    /// The nodes that did not acknowledge the change.
    pub(crate) unreached: Vec<NodeId>,
}
