//! Surveys: read-only queries to every member of a cluster, and their results.

use std::net::SocketAddr;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::delivery::DeliveryStatus;
use super::security::SecurityStatus;
use super::statistics::Statistics;
use super::transport::TransportStatus;
use super::{Holding, PeerInfo, Status};
use crate::ids::{Incarnation, MessageId, NodeId};
use crate::time::Wall;

// Nodes of different releases exchange `Query`, `QueryResult` and `MemberInfo`, so their encoding
// must stay compatible. Add variants only at the end of the enums. An answer is encoded as
// `MemberInfo` followed by `QueryResult`, so new member data must go after both.

/// What a survey asks each member for, in addition to its [`MemberInfo`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Query {
    /// Nothing more.
    Members,
    /// [`Node::status`](crate::Node::status).
    Status,
    /// [`Node::holding`](crate::Node::holding).
    Message {
        /// The message.
        id: MessageId,
        /// The only member that includes the payload, cut to [`Query::PAYLOAD_BYTES_MAX`]. The
        /// others leave it empty.
        payload_from: Option<NodeId>,
    },
    /// [`Node::numbered`](crate::Node::numbered).
    Numbered {
        /// The node that sent the messages.
        node: NodeId,
        /// Their sequence number.
        sequence: u64,
    },
    /// [`Node::transport_status`](crate::Node::transport_status).
    Transport,
    /// The length of a message's payload.
    PayloadBytes(MessageId),
    /// [`Node::delivery_status`](crate::Node::delivery_status).
    Delivery,
    /// [`Node::security_status`](crate::Node::security_status).
    Security,
    /// [`Node::statistics`](crate::Node::statistics).
    Statistics,
    /// The names of a member's current and former neighbours, including dead ones. Only members
    /// that have a name collect them.
    PeerNames,
    /// What a member that has not caught up is waiting for.
    CatchUp,
    /// Whether the history on disk has a message.
    InHistory(MessageId),
}

impl Query {
    /// The most bytes of a payload in an answer to [`Query::Message`]. If that many arrive, there
    /// may be more: [`Query::PayloadBytes`] gives the length.
    pub const PAYLOAD_BYTES_MAX: usize = 64 << 10;
}

/// One member's result for a [`Query`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum QueryResult {
    /// For [`Query::Members`].
    Members,
    /// For [`Query::Status`].
    Status(Box<Status>),
    /// For [`Query::Message`].
    Message(Holding),
    /// For [`Query::Numbered`].
    Numbered(Vec<MessageId>),
    /// For [`Query::Transport`].
    Transport(Box<TransportStatus>),
    /// For [`Query::PayloadBytes`]; `None` if the message is not retained.
    PayloadBytes(Option<u64>),
    /// For [`Query::Delivery`].
    Delivery(DeliveryStatus),
    /// For [`Query::Security`].
    Security(SecurityStatus),
    /// For [`Query::Statistics`].
    Statistics(Statistics),
    /// For [`Query::PeerNames`].
    PeerNames(Vec<(NodeId, String)>),
    /// For [`Query::CatchUp`]: a phrase for people, or `None` if the member has caught up.
    CatchUp(Option<String>),
    /// For [`Query::InHistory`]: about when the message was sent, or `None` if it is not there.
    InHistory(Option<Wall>),
}

/// A node's description of itself.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct MemberInfo {
    /// Its number.
    pub node: NodeId,
    /// Its incarnation.
    pub incarnation: Incarnation,
    /// Its name, if it has one.
    pub name: Option<String>,
    /// The version of its protocol crate, such as `0.1.1`.
    pub version: String,
    /// Its advertised address, if it has one.
    pub advertised: Option<SocketAddr>,
    /// See [`Node::is_ready`](crate::Node::is_ready).
    pub ready: bool,
    /// Its neighbours, including former ones.
    pub peers: Vec<PeerInfo>,
    /// The incarnation of each of `peers`, or 0 if it was never heard from.
    pub peer_incarnations: Vec<Incarnation>,
    /// Whether there may be members that this node cannot reach. This differs from `!ready` in two
    /// cases. A sole seed that has only just started is ready, but cut off. A node whose fixed
    /// peers all left cleanly is not ready, but not cut off either.
    pub cut_off: bool,
}

/// Identifies a survey at the node that started it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SurveyId(pub(crate) u64);

/// The node is already running the maximum number of surveys. Try again when one has finished.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("too many surveys are in progress")]
#[non_exhaustive]
pub struct SurveyBusyError;

/// The result of [`Node::survey`](crate::Node::survey).
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Survey {
    /// Every member found, in ascending order of number. Nodes that left cleanly are omitted.
    pub members: Vec<Member>,
    /// Whether the survey reached its limit on members, memory or time.
    pub truncated: bool,
}

impl Survey {
    /// Whether every member answered, and none of them is cut off from its seeds or peers.
    #[must_use]
    pub fn is_complete(&self) -> bool {
        let is_connected =
            |member: &Member| member.answer.as_ref().is_some_and(|it| !it.info.cut_off);
        !self.truncated && self.members.iter().all(is_connected)
    }
}

/// One member in a [`Survey`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Member {
    /// Its number.
    pub node: NodeId,
    /// Its advertised address, or else the one at which a neighbour knows it. `None` for a
    /// surveying node that has neither.
    pub addr: Option<SocketAddr>,
    /// Whether it answered, or why not.
    pub state: MemberState,
    /// Its answer, if the state is [`MemberState::Alive`].
    pub answer: Option<Answer>,
}

/// How a member responded to a survey.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum MemberState {
    /// It answered.
    Alive,
    /// It is running, but its answer exceeds 768 KiB, or it does not know the query.
    Unsupported,
    /// It did not answer before the timeout.
    NoAnswer,
    /// Its neighbours declared it dead. It may have crashed, or be behind a partition.
    Dead,
}

/// One member's answer.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Answer {
    /// Its description of itself.
    pub info: MemberInfo,
    /// Its result for the query.
    pub result: QueryResult,
    /// The round-trip time of the query. Zero for the surveying node.
    pub rtt: Duration,
    /// How far its wall clock is ahead of the surveying node's, in nanoseconds. As in NTP, the
    /// estimate assumes a symmetric path and is wrong by at most half of `rtt`.
    pub clock_offset_ns: i64,
}
