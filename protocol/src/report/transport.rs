//! The state of congestion control, large messages and slow peers at one node.
//!
//! Senders are *held* while back-pressure makes the node refuse new messages.

use serde::{Deserialize, Serialize};

use super::statistic::with_statistics;
use crate::config::SlowPeers;
use crate::ids::{NodeId, PeerAddr};

with_statistics! {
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
        /// Whether senders at this node are held: for `waiting_for`, at another node's request, or,
        /// for large messages only, until those that are arriving are complete.
        pub senders_held: bool,
        /// The longest payload that the node accepts, in bytes.
        pub message_bytes_max: u64,
        /// Medium or large messages that are announced and not yet complete.
        pub incomplete_messages: u64 as Gauge,
        /// Bytes reserved for the payloads of incomplete messages.
        pub reassembly_bytes: u64 as Gauge,
        /// The peers that recently got more than light traffic.
        pub links: Vec<LinkStatus>,
        /// Counters since the node started.
        pub counters: TransportCounters,
    }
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

with_statistics! {
    /// Cumulative counters for large messages and congestion control.
    #[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
    #[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
    #[non_exhaustive]
    pub struct TransportCounters {
        /// Payload bytes sent in chunks, including retransmissions.
        pub chunk_bytes_sent: u64 as Counter,
        /// Payload bytes of chunks that were presumed lost and queued again.
        pub chunk_bytes_lost: u64 as Counter,
        /// Payload bytes received in chunks, including those that were dropped.
        pub chunk_bytes_received: u64 as Counter,
        /// Payload bytes of received chunks that were duplicates, unsolicited or invalid.
        pub chunk_bytes_dropped: u64 as Counter,
        /// Reassembled messages discarded because their hash did not match.
        pub hash_mismatches: u64 as Counter,
        /// Incomplete messages discarded because no peer supplied the rest.
        pub transfers_abandoned: u64 as Counter,
        /// Announcements and chunk requests refused because too many were pending.
        pub transfers_refused: u64 as Counter,
        /// Message copies that had to wait for a congestion window.
        pub copies_queued: u64 as Counter,
    }
}

impl TransportCounters {
    /// Returns each counter's name, description and value.
    #[must_use]
    pub fn list(&self) -> Vec<(&'static str, &'static str, u64)> {
        let counters = Self::STATISTICS.iter().flatten();
        counters.map(|(counter, read)| (counter.name, counter.docs.trim(), read(self))).collect()
    }
}
