//! The control protocol, for querying and commanding a running node.
//!
//! A node listens on loopback TCP, on the same port number as its UDP socket. Each frame is a
//! little-endian `u32` length of at most [`FRAME_BYTES_MAX`], followed by that many bytes of
//! bincode. Only a response with a large payload is longer, by up to the size of that payload.
//!
//! Client and node first prove to each other that they have the [`Token`]. The client's proof is in
//! a [`Hello`], which the node accepts with [`Response::Done`] or rejects. Requests and responses
//! then alternate. After [`Request::Subscribe`], the node streams events until either side
//! disconnects.
//!
//! Use [`payloads::PayloadClient`], which makes every request. It selects the protocol by the
//! version in its `Hello`:
//!
//! | Version | Requests | Client for this version only |
//! |---|---|---|
//! | 11 | [`Request`] | [`client::Client`] |
//! | 12 | Queries about the whole cluster | [`cluster::ClusterClient`] |
//! | 13 | Those of 11, large payloads, subscriptions and all later additions | |
//!
//! The node's side is in [`server`]. All of these need the `control` feature.

use std::fmt;

use gossip_protocol::{
    AggregationId, AggregationInfo, AggregationTask, Event, FaultRule, Holding, Key, MessageId,
    MessagePage, MessageQuery, NodeId, PeerAddr, PeerInfo, Refused, Status, StrategyChoice,
};
use serde::{Deserialize, Serialize};

#[cfg(feature = "control")]
#[doc(hidden)]
pub mod activity;
#[cfg(feature = "control")]
mod channel;
#[cfg(feature = "control")]
pub mod client;
#[cfg(feature = "control")]
pub mod cluster;
#[cfg(feature = "control")]
pub(crate) mod fields;
#[cfg(feature = "control")]
pub mod frame;
#[cfg(feature = "control")]
#[doc(hidden)]
pub mod fuzzing_frames;
#[cfg(feature = "control")]
mod handshake;
#[cfg(feature = "control")]
#[doc(hidden)]
pub mod members;
#[cfg(feature = "control")]
pub mod payloads;
#[cfg(feature = "control")]
pub mod server;

/// The maximum frame length in either direction, not counting one large payload in a response.
pub const FRAME_BYTES_MAX: u32 = 1 << 20;
/// The maximum length of a response. A page of messages ends after its first large payload.
#[cfg(feature = "control")]
const RESPONSE_BYTES_MAX: u32 = FRAME_BYTES_MAX + gossip_protocol::MESSAGE_BYTES_MAX as u32;

/// The version in a [`Hello`] that selects [`Request`] and [`Response`].
pub const VERSION: u32 = 11;

/// Authenticates a control client. It is derived from the network key but cannot sign datagrams.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Token(pub [u8; 32]);

impl fmt::Debug for Token {
    /// Redacts the token, to keep it out of logs.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Token(…)")
    }
}

impl Token {
    /// Derives the token from a network key.
    #[must_use]
    pub fn of(key: &Key) -> Self {
        Self(blake3::derive_key("gossip-network 2026 control token v1", &key.0))
    }
}

/// A node could not write to its data directory, for example because the disk is full or hangs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[error("{reason}{}", relayed_text(.ids))]
#[non_exhaustive]
pub struct StorageFailure {
    /// The cause, which names the directory.
    pub reason: String,
    /// Whether the message was relayed before the write failed. It is then delivered unless the
    /// nodes that have it crash. If this is false, the message was refused.
    pub was_relayed: bool,
    /// The messages that were relayed, which are a prefix of the request. Sending them again makes
    /// duplicates. A node of release 0.1.1 does not report them.
    // The wire format cannot gain a field, so a client fetches these in a separate request.
    #[serde(skip)]
    pub ids: Vec<MessageId>,
}

impl StorageFailure {
    pub(crate) fn new(reason: String, ids: Vec<MessageId>) -> Self {
        Self { reason, was_relayed: !ids.is_empty(), ids }
    }
}

/// The end of a storage failure's error message, which lists the relayed messages, if any.
fn relayed_text(ids: &[MessageId]) -> String {
    if ids.is_empty() {
        return String::new();
    }
    format!("; the node has already relayed {}", crate::runtime::shutdown::format_ids(ids))
}

/// The maximum length of a short payload, in bytes. Longer ones are called large.
pub(crate) const SHORT_BYTES_MAX: usize = gossip_protocol::Query::PAYLOAD_BYTES_MAX;
/// A survey is a query that every member of the cluster answers. It ends after at most this many
/// times its per-member timeout; see [`gossip_protocol::Node::survey`].
pub(crate) const SURVEY_TIMEOUTS: u32 = 10;

/// Why the node gave no answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Unanswered {
    /// The node is overloaded or the wait timed out. It may answer later.
    Busy,
    /// The node has stopped, or the client has hung up.
    Closed,
}

/// The frame that authenticates a client and selects the protocol.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hello {
    /// The client's [`VERSION`].
    pub version: u32,
    /// A proof that the client has the network's token. The token itself is never sent.
    pub token: Token,
}

/// A request to a node. Unless stated otherwise on [`Response`], the reply is [`Response::Done`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Request {
    /// Confirms the node's startup; see
    /// [`Launch::confirm_within`](crate::Launch::confirm_within).
    Confirm,
    /// Broadcasts messages in order, as many as flow control allows and at most 1,024. For
    /// payloads that are binary or exceed a frame, use [`payloads::PayloadClient::send`].
    Send {
        /// The payloads.
        texts: Vec<String>,
        /// The maximum copies of each message that a node may send per link.
        relays: u8,
    },
    /// Lists retained messages.
    Messages(MessageQuery),
    /// Marks messages as read.
    MarkShown(Vec<MessageId>),
    /// Looks up one message.
    Message(MessageId),
    /// Lists the known ids with a given origin and sequence number, across incarnations.
    Numbered {
        /// The origin's number.
        node: NodeId,
        /// The sequence number.
        sequence: u64,
    },
    /// Lists current and former neighbours.
    Peers,
    /// Returns the node's state and counters.
    Status,
    /// Leaves the network gracefully and exits.
    Leave,
    /// Exits immediately.
    Stop,
    /// Turns the connection into an event stream.
    Subscribe,
    /// Adds links to these peers.
    Link(Vec<PeerAddr>),
    /// Links to these peers, then drops all other links.
    Rewire(Vec<PeerAddr>),
    /// Changes the broadcast strategy. A node that does not know the strategy closes the
    /// connection, so check a custom one with `ClusterClient::strategy_refusal` first.
    SetStrategy(StrategyChoice),
    /// Replaces the fault rules for outgoing datagrams.
    SetFaults(Vec<FaultRule>),
    /// Lists the active fault rules.
    Faults,
    /// Sets the node's input to future aggregations.
    SetValue(f64),
    /// Starts an aggregation over all nodes.
    Aggregate(AggregationTask),
    /// Returns the node's progress in an aggregation.
    Aggregation {
        /// The aggregation.
        id: AggregationId,
        /// Whether the node should also stop initiating exchanges for it.
        end: bool,
    },
}

/// A node's reply to a [`Hello`] or a [`Request`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Response {
    /// The reply to [`Request::Confirm`].
    Ready {
        /// The node's number.
        node: NodeId,
        /// The node's process id.
        pid: u32,
    },
    /// The reply to [`Request::Send`].
    Sent {
        /// The ids of the accepted messages, which are a prefix of the request. The client should
        /// resend the rest unless `refused` is set.
        ids: Vec<MessageId>,
        /// Why the next message was rejected, if it was.
        refused: Option<Refused>,
    },
    /// The reply to [`Request::Messages`].
    Messages(MessagePage),
    /// The reply to [`Request::Message`]: whether the node holds the message, and the message if
    /// so.
    Message(Holding),
    /// The reply to [`Request::Numbered`].
    Ids(Vec<MessageId>),
    /// The reply to [`Request::Peers`].
    Peers(Vec<PeerInfo>),
    /// The reply to [`Request::Faults`].
    Faults(Vec<FaultRule>),
    /// The reply to [`Request::Aggregate`]; `None` if the task is invalid or too many are running.
    Aggregating(Option<AggregationId>),
    /// The reply to [`Request::Aggregation`]; `None` if the aggregation is unknown.
    Aggregation(Option<AggregationInfo>),
    /// The reply to [`Request::Status`].
    Status(Box<Status>),
    /// Success without a result. In an event stream, a keep-alive.
    Done,
    /// An event in the stream started by [`Request::Subscribe`].
    Event {
        /// The node's wall-clock time, in nanoseconds since the Unix epoch.
        at: u64,
        /// The event.
        event: Event,
        /// Events dropped since the previous one because the subscriber was too slow.
        lost: u64,
    },
    /// The number of events dropped for a slow subscriber, if no later event can carry the count.
    Lost(u64),
    /// The token is wrong. The node closes the connection.
    NotAllowed,
    /// The node uses this other protocol version. It closes the connection.
    OtherVersion(u32),
    /// The node is overloaded or has too many connections. Retry later.
    ///
    /// After [`Request::Send`] it can also mean a [`StorageFailure`], so the messages may have been
    /// relayed. [`payloads::PayloadClient::send_texts`] distinguishes these cases.
    Busy,
}
