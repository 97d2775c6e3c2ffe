//! The frames of the control port.
//!
//! The last release's commands and nodes exchange these too, and enums travel by position. So change
//! no variant, and add a request as a *named* one: a [name](names), with arguments that are encoded by
//! field name. A node can reply that it does not know a name.
//!
//! A connection carries either [`Call`]s or [`ClusterRequest`]s, as its [`Hello`] selects. Whole
//! payloads follow their frame as raw bytes. Any [`Response`] is sent as an [`Excerpt`], in which *large*
//! payloads are cut, so that listing or watching large messages stays cheap.

use std::time::Duration;

use gossip_protocol::{
    AggregationId, AggregationInfo, AggregationTask, Batch, DeliveryStatus, Event, FaultRule, Gap,
    Holding, Member, MemberInfo, MessageId, MessagePage, MessageQuery, NodeId, PeerAddr, PeerInfo,
    Position, Query, Refused, RetainError, SecurityStatus, Status, StrategyChoice, Topic,
    TrafficCounters, TransportStatus, Wall,
};
use serde::{Deserialize, Serialize};

use super::Token;
use super::fields::Fields;
use crate::error::StorageFailure;
use crate::runtime::subscribers::SHORT_BYTES_MAX;

pub(super) mod names;

/// The version in a [`Hello`] that selects all requests but those about the cluster.
pub const VERSION: u32 = 13;
/// The version that selects [`ClusterRequest`]s.
pub(super) const CLUSTER_VERSION: u32 = 12;

/// The most bytes of each payload in an [`Excerpt`]. A longer payload is called large.
pub const EXCERPT_BYTES_MAX: usize = SHORT_BYTES_MAX;
/// The longest timeout of a survey. A longer one is reduced to this.
pub(super) const SURVEY_TIMEOUT_MAX: Duration = Duration::from_secs(600);
/// How long a read waits for a subscription's next items before it answers with none.
pub(super) const READ_WAIT: Duration = Duration::from_millis(500);
/// The longest such wait, if the client [allows it](FollowOptions::is_patient).
const PATIENT_READ_WAIT: Duration = Duration::from_millis(4_500);
/// The interval between keep-alives while a survey runs.
pub(super) const PENDING_INTERVAL: Duration = Duration::from_millis(200);

/// The variant numbers of [`Call::SendTexts`] and [`Reply::Batch`]. These
/// frames are also encoded and decoded by hand, which avoids copying their payloads.
pub(super) const SEND_TEXTS: u32 = 6;
pub(super) const BATCH: u8 = 15;

/// What a client sends on a connection of [`VERSION`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) enum Call {
    /// Answered with `Excerpt`, or with a stream of them after [`Request::Subscribe`].
    Ask(Request),
    /// Answered with `Transport`.
    Transport,
    /// Asks whether a payload of this length is allowed. Answered with `Proceed` or `Refused`.
    Check { bytes: u64 },
    /// Announces a payload of this length. Answered with `Refused`, `Wait` or `Proceed`. After
    /// `Proceed` the client writes the payload, and gets `Sent` or an error. Before that it may get
    /// `Held` any number of times, and replies to each with a `bool`: whether to keep waiting.
    Send { bytes: u64, relays: u8, topic: Topic },
    /// Answered with `Payload` or `NotRetained`.
    Get(MessageId),
    /// Answered with `Traffic`.
    Traffic,
    /// Answered with `SentTexts` or `StorageFailed`.
    SendTexts { texts: Vec<String>, relays: u8, topic: Topic },
    /// Answered with `Delivery`.
    Delivery,
    /// An unused variant number.
    Reserved,
    /// Adds positions to the cursor for `Follow`. Answered with `Proceed`.
    Seek(Vec<Position>),
    /// Begins a subscription after the cursor, or now. Answered with `Proceed`.
    Follow { topic: Option<Topic>, from_now: bool },
    /// Fetches the subscription's next items. Answered with `Batch`.
    Read,
    /// Answered with `Security`.
    Security,
    /// Answered with `Named`. The [`names`] say what each takes and returns.
    Named { name: String, fields: Fields },
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) enum Reply {
    Excerpt(Excerpt),
    Transport(Box<TransportStatus>),
    /// The request is accepted, and the client may take its next step.
    Proceed,
    Refused(Refused),
    /// New messages are blocked by back-pressure from a slow peer.
    Held,
    Sent(MessageId),
    /// This many raw bytes follow.
    Payload {
        bytes: u64,
    },
    /// The node does not have the requested message.
    NotRetained,
    /// Other large payloads are in transit. The client repeats its request.
    Wait,
    /// The socket loop did not answer in time.
    Busy,
    Traffic(TrafficCounters),
    SentTexts {
        ids: Vec<MessageId>,
        refused: Option<Refused>,
    },
    StorageFailed(StorageFailure),
    Delivery(DeliveryStatus),
    /// An unused variant number.
    Reserved,
    Batch(Batch),
    Security(SecurityStatus),
    /// `None` if the node does not know the request.
    Named(Option<Fields>),
    /// The message cannot be a retained value. This answers only a send that follows [`names::RETAIN`].
    NotRetainable(RetainError),
}

/// The frame that authenticates a client and selects the protocol.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hello {
    /// The set of requests that the client wants, or 0 to begin the handshake.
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
    /// An unused variant number.
    Reserved,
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
    /// connection, so check a custom one with `Client::strategy_refusal` first.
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
    /// An unused variant number.
    Reserved,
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
    Busy,
}

/// A response whose payloads are cut to [`EXCERPT_BYTES_MAX`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Excerpt {
    /// The response.
    pub response: Response,
    /// The whole length of each payload in it, in order.
    pub payload_bytes: Vec<u64>,
    /// In an event stream: a gap (a range of lost messages), and when the node found it. The
    /// response then has no event.
    pub gap: Option<(Wall, Gap)>,
}

impl Excerpt {
    pub(super) fn of(mut response: Response) -> Self {
        let cut = |payload: &mut Vec<u8>| {
            let bytes = payload.len() as u64;
            payload.truncate(EXCERPT_BYTES_MAX);
            payload.shrink_to_fit();
            bytes
        };
        let payload_bytes = payloads_mut(&mut response).into_iter().map(cut).collect();
        Self { response, payload_bytes, gap: None }
    }
}

/// Returns the payloads that a response contains, in order.
fn payloads_mut(response: &mut Response) -> Vec<&mut Vec<u8>> {
    match response {
        Response::Messages(page) => page.messages.iter_mut().map(|it| &mut it.payload).collect(),
        Response::Message(Holding::Held(message, _)) => vec![&mut message.payload],
        Response::Event {
            event: Event::Accepted { payload, .. } | Event::Delivered { payload, .. },
            ..
        } => vec![payload],
        _ => Vec::new(),
    }
}

/// How long a retained send waits for the cluster's stamp, if less than the discovery time.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct StampWait {
    pub(super) timeout: Option<Duration>,
}

/// How many other nodes must be alive before a send is accepted, and the client's timeout for that.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(super) struct MemberWait {
    pub(super) replicas: usize,
    pub(super) timeout: Option<Duration>,
}

/// What a client asks of the subscription that it is about to begin.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct FollowOptions {
    /// Skips the messages that were sent before the host reached this uptime.
    pub since: Option<Duration>,
    /// Whether the topic is a prefix.
    pub is_prefix: bool,
    /// Whether to report when the node is cut off or has caught up. Each report is sent as a
    /// `Named` response just before its batch.
    pub reports_connectivity: bool,
    /// Whether the subscription is to the retained values.
    pub(super) is_retained: bool,
    /// Whether to report the unknown values, in the same way as the connectivity.
    pub reports_unknown: bool,
    /// Where the subscription ends.
    pub end: Option<gossip_protocol::EndAt>,
    /// Whether a read may stay unanswered for seconds, because the client has nothing to do
    /// between items.
    pub is_patient: bool,
    /// Whether the client works for a named consumer, which has a lag of its own.
    pub is_worker: bool,
}

impl FollowOptions {
    /// Returns how long a read may stay unanswered at a healthy node.
    #[must_use]
    pub fn read_wait(&self) -> Duration {
        if self.is_patient { PATIENT_READ_WAIT } else { READ_WAIT }
    }
}

/// What a node offers its followers.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct FollowSupport {
    /// Whether it keeps messages on disk after their eviction.
    pub has_history: bool,
    /// Always true. Without it, the last release's commands refuse to follow from a time.
    pub(super) reads_by_time: bool,
    /// Always true. Without it, the last release's commands do not send [`names::UNHANDLED`].
    pub(super) measures_lag: bool,
    /// Whether it obeys [`FollowOptions::end`]. An older node would ignore that.
    pub(super) can_end: bool,
}

/// A query about the cluster. A *survey* is one that the node puts to every member.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) enum ClusterRequest {
    /// Answered with `Info`.
    Member,
    /// Answered with any number of `Pending`, then one `Member` per member, then `End`.
    Survey { query: Query, timeout: Duration },
    /// Answered with `StrategyRefusal`. The strategy is sent as text, because the node may not know
    /// it and so could not decode it.
    CheckStrategy(String),
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) enum ClusterResponse {
    Info(Box<MemberInfo>),
    /// A keep-alive while a survey runs.
    Pending,
    Member(Box<Member>),
    End {
        /// Whether part of the survey was left out.
        truncated: bool,
    },
    /// The request failed and may be repeated on this connection.
    Busy,
    StrategyRefusal(Option<String>),
}
