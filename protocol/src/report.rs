//! The values that a node reports: query results, events and counters.

use std::borrow::Cow;
use std::net::SocketAddr;

use serde::{Deserialize, Serialize};
use statistic::with_statistics;

use crate::config::{Limits, RELAYS_MAX};
use crate::ids::{Incarnation, MessageId, NodeId, Path, PeerAddr};
use crate::time::Wall;

mod aggregate;
pub(crate) mod bytes;
pub(crate) mod delivery;
pub(crate) mod history;
mod history_wait;
mod notice;
pub(crate) mod observation;
mod partition_wait;
pub(crate) mod security;
mod sent;
mod statistic;
pub(crate) mod statistics;
pub(crate) mod survey;
pub(crate) mod traffic;
pub(crate) mod transport;

pub use aggregate::{
    Aggregate, AggregationId, AggregationInfo, AggregationTask, Mass, Mixing, ROUND_MS_MAX,
    ROUND_MS_MIN, ROUNDS_MAX,
};
pub use history_wait::HistoryWait;
pub(crate) use history_wait::HistoryWaitCause;
pub use notice::Notice;
pub use partition_wait::PartitionWait;
pub use sent::{Sent, What};
pub use statistic::Statistic;

/// Why a node rejected a message. A rejected message is neither stored nor sent.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
pub enum Refused {
    /// The payload is empty.
    #[error("the message is empty")]
    Empty,
    /// The payload exceeds [`Limits::message_bytes_max`].
    #[error("the message is {bytes} bytes long, but the limit is {bytes_max}")]
    TooLong {
        /// The payload's length in bytes.
        bytes: usize,
        /// The maximum length in bytes.
        bytes_max: usize,
    },
    /// The relay limit is not between 1 and [`RELAYS_MAX`].
    #[error("the relay limit must be from 1 to {RELAYS_MAX}, but is {relays}")]
    Relays {
        /// The rejected value.
        relays: u8,
    },
    /// The node is leaving the network.
    #[error("the node is leaving the network")]
    Leaving,
    /// The send window is closed because too many messages are in flight, here or elsewhere in the
    /// network. Keep the message and retry after each datagram and tick.
    #[error("the send window is closed")]
    Full,
    /// The topic begins with [`Topic::RESERVED_PREFIX`](crate::ids::topic::Topic::RESERVED_PREFIX).
    #[error(
        "the topics that begin with {} are reserved",
        crate::ids::topic::Topic::RESERVED_PREFIX
    )]
    ReservedTopic,
}

/// Selects the messages that a [`MessageQuery`] returns.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Which {
    /// Messages not yet marked as shown.
    Unread,
    /// Messages marked as shown.
    Read,
    /// All messages.
    All,
}

/// A paginated query for stored messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MessageQuery {
    /// The messages to include.
    pub which: Which,
    /// If set, return only this many of the most recently received.
    pub last: Option<u64>,
    /// The previous page's [`MessagePage::next`], or `None` for the first page.
    pub after: Option<u64>,
}

/// One page of messages, in order of arrival.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MessagePage {
    /// The messages on this page.
    pub messages: Vec<MessageInfo>,
    /// The cursor of the next page, or `None` if this is the last.
    pub next: Option<u64>,
}

/// A message and one node's statistics about it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MessageInfo {
    /// The message id.
    pub id: MessageId,
    /// The payload, as submitted at the origin. It is empty if the message clears a retained value.
    #[serde(serialize_with = "bytes::as_bytes", deserialize_with = "bytes::from_bytes")]
    pub payload: Vec<u8>,
    /// When the origin accepted it, by the origin's wall clock.
    pub sent_at: Wall,
    /// When the first copy arrived, by this node's wall clock.
    pub received_at: Wall,
    /// Whether it has not yet been marked as shown.
    pub unread: bool,
    /// The maximum copies that a node may send per link.
    pub relays: u8,
    /// The hop count of the first copy.
    pub hops: u32,
    /// Whether the first copy was sent by repair on any of its hops.
    pub repaired: bool,
    /// The stored paths, starting with the first copy's. Each ends at this node.
    pub paths: Vec<PathInfo>,
    /// Copies sent by the strategy.
    pub copies_sent: u32,
    /// Copies sent with the payload. The other copies had none, because they went to neighbours
    /// that had already sent the message to this node. A repair that only announces a large message
    /// reduces this by one, so that its sum with `repairs_sent` is the number of payloads sent.
    pub texts_sent: u32,
    /// Copies sent in reply to repair requests.
    pub repairs_sent: u32,
    /// Total frame bytes of all copies sent, excluding datagram overhead. A copy counts in full
    /// even if a run frame shortened it.
    pub bytes_sent: u64,
    /// Copies received, the first included.
    pub copies_received: u32,
}

impl MessageInfo {
    /// Returns the payload as text, replacing invalid UTF-8 with U+FFFD.
    #[must_use]
    pub fn text(&self) -> Cow<'_, str> {
        String::from_utf8_lossy(&self.payload)
    }
}

/// A node's knowledge of one message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Holding {
    /// The message is stored. Includes what the node sent about it.
    Held(Box<MessageInfo>, Sent),
    /// The id is known, but the message was evicted or refused because of a limit.
    Gone,
    /// The id is unknown.
    Unknown,
}

/// The path of one copy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PathInfo {
    /// The number of links crossed, which is correct even if the path was truncated.
    pub hops: u32,
    /// The nodes from the origin to this node.
    pub path: Path,
}

/// The state of a peer, as seen by one node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub enum PeerState {
    /// A link was requested but is not yet confirmed.
    Joining,
    /// The peer was heard from recently.
    Alive,
    /// The peer is silent and being probed.
    Suspected,
    /// The peer did not answer. It is still probed, with backoff.
    Dead,
    /// Others report the peer alive, but the link to it is broken. It is probed like a dead peer.
    Cut,
    /// The peer left the network.
    Removed,
}

/// A current or former neighbour.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct PeerInfo {
    /// The peer's node number.
    pub node: NodeId,
    /// The peer's UDP address.
    pub addr: SocketAddr,
    /// The peer's state, as seen by the reporting node.
    pub state: PeerState,
    /// The peer's own neighbours, as it last reported them.
    pub neighbours: Vec<PeerAddr>,
    /// Messages sent to the peer and not yet acknowledged.
    pub in_flight: u32,
    /// Smoothed acknowledgement time in microseconds; `None` until measured.
    pub ack_time_us: Option<u64>,
    /// Variation of the acknowledgement time in microseconds; `None` until measured.
    pub ack_variation_us: Option<u64>,
    /// Current acknowledgement timeout in microseconds; 0 without a link.
    pub ack_timeout_us: u64,
    /// Spurious probes: those about messages that the peer already had.
    pub asked_in_vain: u64,
}

/// A snapshot of a node's state.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Status {
    /// The node's number.
    pub node: NodeId,
    /// The node's incarnation, which increases with each restart.
    pub incarnation: Incarnation,
    /// Current and former neighbours.
    pub peers: Vec<PeerInfo>,
    /// A random sample of other nodes, kept for reconnecting.
    pub sample: Vec<PeerAddr>,
    /// The number of distinct other nodes known.
    pub known_nodes: u64,
    /// The node's input to aggregations.
    pub value: f64,
    /// The number of stored messages.
    #[serde(rename = "message_count")]
    pub messages: u64,
    /// The number of stored messages not yet shown.
    #[serde(rename = "unread_count")]
    pub unread: u64,
    /// Bytes used by stored messages.
    pub retained_bytes: u64,
    /// The number of known message ids, including those of evicted messages.
    pub known_messages: u64,
    /// The number of messages known to exist but not yet received.
    pub missing: u64,
    /// Whether copies remain to be sent, for repair or by the strategy.
    pub owes_copies: bool,
    /// The limits in effect.
    pub limits: Limits,
    /// Counters since the node started.
    pub counters: Counters,
}

/// Declares [`Counters`]. Its wire format is frozen: new counters go into [`statistics::Recorded`].
macro_rules! counters {
    ($($(#[doc = $doc:literal])* $name:ident,)*) => {
        with_statistics! {
            /// Cumulative counters since a node started.
            #[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
            #[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
            pub struct Counters {
                $($(#[doc = $doc])* pub $name: u64 as Counter,)*
            }
        }

        impl Counters {
            /// The description of each counter, in the order of [`Counters::list`].
            pub const ABOUT: &[&str] = &[$(concat!($($doc),*),)*];

            /// Adds the counts in `other`.
            pub fn add(&mut self, other: &Self) {
                $(self.$name += other.$name;)*
            }

            /// Subtracts an earlier snapshot of the same nodes' counters.
            pub fn subtract(&mut self, earlier: &Self) {
                $(self.$name -= earlier.$name;)*
            }

            /// Returns each counter's name and value, in declaration order.
            #[must_use]
            pub fn list(&self) -> Vec<(&'static str, u64)> {
                vec![$((stringify!($name), self.$name),)*]
            }

            /// Like [`Counters::list`], without allocating.
            pub(crate) fn for_each(&self, mut visit: impl FnMut(&'static str, u64)) {
                $(visit(stringify!($name), self.$name);)*
            }
        }
    };
}

counters! {
    /// Datagrams sent.
    datagrams_sent,
    /// UDP payload bytes sent.
    bytes_sent,
    /// Datagrams received, including invalid ones.
    datagrams_received,
    /// UDP payload bytes received.
    bytes_received,
    /// Incoming datagrams presumed lost, from gaps in their sequence numbers. A train counts once.
    datagrams_lost,
    /// Datagrams presumed lost that later arrived out of order.
    datagrams_late,
    /// Message copies sent by the strategy.
    rumors_sent,
    /// Frame bytes of the message copies sent by the strategy.
    rumor_bytes_sent,
    /// Message copies sent by the strategy that included the payload. One in chunks counts with its last chunk.
    rumor_payloads_sent,
    /// Datagrams sent with at least one message copy.
    rumor_datagrams_sent,
    /// Message copies received, including repairs.
    rumors_received,
    /// Duplicate message copies received.
    rumors_duplicate,
    /// Messages delivered, including this node's own.
    delivered,
    /// Messages originated by this node.
    accepted,
    /// Message copies sent in reply to repair requests.
    repairs_sent,
    /// Frame bytes of the repairs sent.
    repair_bytes_sent,
    /// Message copies received for a pending repair request.
    repairs_received,
    /// Always 0. It keeps its place, because counters travel by position.
    messages_stuck,
    /// Datagrams sent with only control frames.
    control_datagrams_sent,
    /// Bytes of the datagrams sent with only control frames.
    control_bytes_sent,
    /// Anti-entropy summaries sent.
    summaries_sent,
    /// Received summaries that did not match the local one.
    summaries_differing,
    /// Listings of known id ranges sent.
    ranges_sent,
    /// Probes sent about unacknowledged messages.
    haves_sent,
    /// Spurious probes sent, about messages that the neighbour already had.
    haves_in_vain,
    /// Repair requests sent.
    wants_sent,
    /// Back-pressure requests originated or relayed.
    back_pressure_sent,
    /// Strategy signals sent, such as announcements, grafts and prunes.
    signals_sent,
    /// Liveness probes sent, direct and indirect.
    probes_sent,
    /// Handshake requests sent.
    hellos_sent,
    /// Handshake replies sent.
    welcomes_sent,
    /// Sessions established, excluding those derived at launch.
    sessions_made,
    /// Times a neighbour became suspected.
    peers_suspected,
    /// Times a neighbour was declared dead.
    peers_dead,
    /// Times a dead peer returned.
    peers_returned,
    /// Links created after startup.
    links_made,
    /// Links to live peers dropped.
    links_dropped,
    /// Links to live peers dropped because they failed in at least one direction.
    links_broken,
    /// Datagrams dropped because they were empty, excluding the node's own wake-ups.
    dropped_empty,
    /// Datagrams dropped because they were too short or lacked the magic bytes.
    dropped_magic,
    /// Datagrams dropped because of an unsupported wire version.
    dropped_version,
    /// Datagrams dropped because authentication failed.
    dropped_tag,
    /// Datagrams dropped because they were malformed.
    dropped_malformed,
    /// Datagrams dropped because their session was unknown or expired.
    dropped_session,
    /// Datagrams dropped as replayed or too far out of order.
    dropped_replayed,
    /// Datagrams dropped because the source address did not match the session.
    dropped_elsewhere,
    /// Datagrams dropped because they claimed this node's own number.
    dropped_own,
    /// Datagrams dropped because they came from an outdated incarnation.
    dropped_stale,
    /// Message copies dropped because the payload or path exceeded a limit.
    dropped_oversize,
    /// Datagrams that the socket failed to send.
    send_errors,
    /// Socket receive errors.
    receive_errors,
    /// Datagrams dropped, delayed, duplicated or corrupted by injected faults.
    faults_applied,
    /// Submitted messages refused by [`Limits::text_bytes_max`].
    limit_text_refused,
    /// Times a sender had to wait because of [`Limits::in_flight_max`].
    limit_in_flight_held_up,
    /// Messages evicted before a neighbour had acknowledged them.
    limit_in_flight_evicted,
    /// Messages evicted by [`Limits::messages_max`].
    limit_messages_evicted,
    /// Messages evicted by [`Limits::retained_bytes_max`].
    limit_bytes_evicted,
    /// Paths not kept because of [`Limits::paths_max`].
    limit_paths_dropped,
    /// Paths truncated by [`Limits::path_nodes_max`].
    limit_paths_cut,
    /// Offers of missing messages postponed by [`Limits::id_ranges_max`].
    limit_ranges_refused,
    /// Links refused by [`Limits::neighbours_max`].
    limit_neighbours_refused,
    /// Repair requests truncated by [`Limits::repair_replies_max`].
    limit_repair_replies_cut,
    /// Sessions refused because there were too many, in total or with one peer.
    limit_sessions_refused,
    /// Frames dropped because the queue waiting for a session was full.
    limit_waiting_dropped,
    /// Control frames dropped because too many were queued at once.
    limit_control_dropped,
    /// Peers forgotten by [`Limits::contacts_max`].
    limit_contacts_dropped,
    /// Delayed datagrams dropped by [`Limits::delayed_datagrams_max`].
    limit_delayed_dropped,
    /// Aggregations refused by [`Limits::aggregations_max`].
    limit_aggregations_refused,
    /// Control connections refused by [`Limits::control_connections_max`].
    limit_connections_refused,
}

/// An event emitted by a node; see [`Outputs::events`](crate::Outputs::events).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Event {
    /// This node accepted a message for broadcast.
    Accepted {
        /// The message id.
        id: MessageId,
        /// The payload.
        #[serde(serialize_with = "bytes::as_bytes", deserialize_with = "bytes::from_bytes")]
        payload: Vec<u8>,
    },
    /// The first copy of a message arrived.
    Delivered {
        /// The message id.
        id: MessageId,
        /// The payload.
        #[serde(serialize_with = "bytes::as_bytes", deserialize_with = "bytes::from_bytes")]
        payload: Vec<u8>,
        /// The peer that sent the copy.
        from: NodeId,
        /// The number of links that the copy crossed.
        hops: u32,
        /// Microseconds since it was sent, by the two nodes' wall clocks; 0 if clock skew makes
        /// that negative.
        latency_us: u64,
    },
    /// A neighbour has been silent for too long and is now suspected.
    PeerSuspected {
        /// The neighbour.
        node: NodeId,
    },
    /// A neighbour answered no probes and was declared dead.
    PeerDead {
        /// The neighbour.
        node: NodeId,
    },
    /// A neighbour announced that it is leaving.
    PeerLeft {
        /// The neighbour.
        node: NodeId,
    },
    /// A new, suspected or dead neighbour was heard from.
    PeerAlive {
        /// The neighbour.
        node: NodeId,
    },
    /// A link was created.
    LinkMade {
        /// The peer at the other end.
        node: NodeId,
    },
    /// A link to a live peer was dropped.
    LinkDropped {
        /// The peer at the other end.
        node: NodeId,
    },
    /// A link to a live peer was dropped because it failed in at least one direction.
    LinkBroken {
        /// The peer at the other end.
        node: NodeId,
    },
    /// No node reports this any more. It keeps its place, because events travel by position.
    MessageStuck {
        /// The message id.
        id: MessageId,
        /// The peer that lacks the message.
        node: NodeId,
    },
    /// A limit was reached for the first time.
    LimitHit {
        /// The name of the limit's counter in [`Counters`].
        limit: String,
    },
    /// Peers know a later incarnation of this node, so it raised its own. This indicates that a
    /// clock is or was wrong.
    IncarnationRaised {
        /// The previous incarnation, which remains in the ids of earlier messages.
        before: Incarnation,
        /// The incarnation known to peers.
        known: Incarnation,
        /// The new incarnation.
        now: Incarnation,
    },
    /// An older node has the same number. Peers that know it reject this node, which should shut
    /// down. The event repeats for as long as the conflict lasts.
    NumberTaken {
        /// The other node's address.
        addr: SocketAddr,
    },
    /// A node with a different key attempted a handshake. Reported once per address, for at most 16
    /// addresses.
    OtherKey {
        /// The other node's address.
        addr: SocketAddr,
    },
}

impl Event {
    /// Returns the message payload, or an empty slice if the event has none.
    #[must_use]
    pub fn payload(&self) -> &[u8] {
        match self {
            Self::Accepted { payload, .. } | Self::Delivered { payload, .. } => payload,
            _ => &[],
        }
    }
}
