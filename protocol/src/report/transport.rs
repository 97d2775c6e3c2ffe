//! The state of congestion control, large messages and slow peers at one node.

use serde::{Deserialize, Serialize};

use crate::config::SlowPeers;
use crate::ids::{NodeId, PeerAddr};

/// A snapshot of what a node is sending and receiving; see
/// [`Node::transport_status`](crate::Node::transport_status).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct TransportStatus {
    /// What the node does when a neighbour is about to fall out of retention.
    pub slow_peers: SlowPeers,
    /// The neighbours that are so far behind that this node holds all senders for them.
    pub waiting_for: Vec<PeerAddr>,
    /// Whether senders at this node are held: for `waiting_for`, at another node's request, or, for
    /// large messages only, until those that are arriving are complete.
    pub senders_held: bool,
    /// The longest payload that the node accepts, in bytes.
    pub message_bytes_max: u64,
    /// Large messages that are announced and not yet complete.
    pub incomplete_messages: u64,
    /// The memory reserved for their payloads, in bytes.
    pub reassembly_bytes: u64,
    /// The peers that recently got more than light traffic.
    pub links: Vec<LinkStatus>,
    /// Counters since the node started.
    pub counters: TransportCounters,
}

/// Congestion control towards one peer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct LinkStatus {
    /// The peer's node number.
    pub node: NodeId,
    /// The smoothed RTT in microseconds; `None` until measured.
    pub rtt_us: Option<u64>,
    /// The congestion window in bytes.
    pub window_bytes: u64,
    /// Bytes sent and not yet acknowledged or lost.
    pub in_flight_bytes: u64,
    /// Messages that wait for the congestion window.
    pub queued_messages: u64,
}

/// Cumulative counters for large messages and congestion control.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct TransportCounters {
    /// Payload bytes sent in chunks, including retransmissions.
    pub chunk_bytes_sent: u64,
    /// Payload bytes of chunks that were presumed lost and queued again.
    pub chunk_bytes_lost: u64,
    /// Payload bytes received in chunks, including those that were dropped.
    pub chunk_bytes_received: u64,
    /// Payload bytes of received chunks that were duplicates, unsolicited or invalid.
    pub chunk_bytes_dropped: u64,
    /// Reassembled messages discarded because their hash did not match.
    pub hash_mismatches: u64,
    /// Incomplete messages discarded because no peer supplied the rest.
    pub transfers_abandoned: u64,
    /// Announcements and chunk requests refused because too many were pending.
    pub transfers_refused: u64,
    /// Message copies that had to wait for a congestion window.
    pub copies_queued: u64,
}

impl TransportCounters {
    /// Returns each counter's name, description and value.
    #[must_use]
    pub fn list(&self) -> Vec<(&'static str, &'static str, u64)> {
        vec![
            ("chunk_bytes_sent", "Payload bytes sent in chunks.", self.chunk_bytes_sent),
            ("chunk_bytes_lost", "Payload bytes of chunks presumed lost.", self.chunk_bytes_lost),
            (
                "chunk_bytes_received",
                "Payload bytes received in chunks.",
                self.chunk_bytes_received,
            ),
            (
                "chunk_bytes_dropped",
                "Payload bytes of duplicate, unsolicited or invalid chunks.",
                self.chunk_bytes_dropped,
            ),
            ("hash_mismatches", "Reassembled messages with a wrong hash.", self.hash_mismatches),
            ("transfers_abandoned", "Incomplete messages discarded.", self.transfers_abandoned),
            (
                "transfers_refused",
                "Announcements and chunk requests refused by a limit.",
                self.transfers_refused,
            ),
            ("copies_queued", "Copies that waited for a congestion window.", self.copies_queued),
        ]
    }
}
