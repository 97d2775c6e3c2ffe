//! JSON documents about the members of a cluster.

use std::net::SocketAddr;

use gossip_protocol::members::{self, EventKind, Tags};
use gossip_protocol::{NodeId, SecurityStatus, Statistics, Status};
use gossip_sim::analysis::trace::NodeState;
use schemars::JsonSchema;
use serde::Serialize;

/// The members of a network, on all hosts.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct MemberList {
    /// The network's name.
    pub(crate) network: String,
    #[serde(flatten)]
    pub(crate) view: ClusterView,
    /// Whether the member table, which has the tags, is complete; null if no local node has one.
    pub(crate) table_complete: Option<bool>,
}

/// The members that a command could see.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct ClusterView {
    /// False if `unanswered` or `cut_off` is not empty, or `truncated` is true. There may then be
    /// further members.
    pub(crate) complete: bool,
    /// The members in order of number, without those that left cleanly.
    pub(crate) members: Vec<Member>,
    /// The members that did not answer, except local nodes whose process has exited.
    pub(crate) unanswered: Vec<NodeId>,
    /// The members that have seed nodes or peers, but no live neighbour.
    pub(crate) cut_off: Vec<NodeId>,
    /// Whether the survey failed or reached its limit on members, memory or time.
    pub(crate) truncated: bool,
}

/// One member of a network.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct Member {
    /// The node's number.
    pub(crate) node: NodeId,
    /// The node's name; null if it has none or it is unknown.
    pub(crate) name: Option<String>,
    /// The node's UDP address; null if it is unknown.
    pub(crate) addr: Option<SocketAddr>,
    /// Whether the node answered, or why not.
    pub(crate) state: MemberState,
    /// The version that the node runs; null unless it is alive.
    pub(crate) version: Option<String>,
    /// Whether the node is recorded on this host, so that commands can change it.
    pub(crate) local: bool,
    /// Whether messages can leave the node; null unless it is alive.
    pub(crate) ready: Option<bool>,
    /// The number of links in use; null if the node did not answer.
    pub(crate) peer_count: Option<usize>,
    /// The round-trip time of the query; null if the node is local or did not answer.
    pub(crate) rtt_us: Option<u64>,
    /// How far the node's clock is ahead of this host's, give or take half of `rtt_us`; null if the
    /// node is local or did not answer.
    pub(crate) clock_offset_us: Option<i64>,
    /// The node's keys and encryption. Only `list-members` has this, and only if the node is alive.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) security: Option<SecurityStatus>,
    /// The node's tags. Only `list-members` has this, and only if the node is in the member table.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) tags: Option<Tags>,
}

/// A change to a member table. Each is printed on its own line.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct MemberEvent {
    /// What happened to the member.
    pub(crate) event: EventKind,
    /// The member's number.
    pub(crate) node: NodeId,
    /// The member's name; null if it has none.
    pub(crate) name: Option<String>,
    /// The member's UDP address; null only for the node itself, until it has had a peer.
    pub(crate) addr: Option<SocketAddr>,
    /// The version that the member runs.
    pub(crate) version: String,
    /// All of the member's tags.
    pub(crate) tags: Tags,
}

impl From<members::Event> for MemberEvent {
    fn from(event: members::Event) -> Self {
        let members::Member { node, name, addr, version, tags, .. } = event.member;
        Self { event: event.kind, node, name, addr, version, tags }
    }
}

/// The end of the first listing. It is printed once, among the member events.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct MembersListed {
    /// Always `listed`.
    pub(crate) event: &'static str,
    /// False if members may be missing, because the table is full or some nodes keep none.
    pub(crate) table_complete: bool,
}

/// How a member responded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum MemberState {
    /// The node answered.
    Alive,
    /// The node is running, but its answer exceeds 768 KiB.
    Unsupported,
    /// The node did not answer in time, or could not be asked.
    NoAnswer,
    /// The node's process has exited. For a remote node: its neighbours declared it dead, so it has
    /// crashed or is behind a partition.
    Dead,
}

/// A node on another host.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct RemoteNode {
    /// The node's number.
    pub(crate) node: NodeId,
    /// The node's name; null if it has none or does not respond.
    pub(crate) name: Option<String>,
    /// The node's UDP address; null if it is unknown.
    pub(crate) addr: Option<SocketAddr>,
    /// The node's state.
    pub(crate) state: NodeState,
    /// The number of links in use; null if the node does not respond.
    pub(crate) peer_count: Option<u64>,
    /// The node's own report; null if it does not respond.
    pub(crate) status: Option<Status>,
    /// All of the node's counters and gauges; absent if it does not respond.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) statistics: Option<Statistics>,
}

/// How the times of a trace were taken from the clocks of several hosts.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct TraceClocks {
    /// Whether arrival times were converted to the origin's clock. False if the origin did not
    /// answer.
    pub(crate) corrected: bool,
    /// The maximum error of a corrected time; null if the times are uncorrected.
    pub(crate) uncertainty_us: Option<u64>,
}
