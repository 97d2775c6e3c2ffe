//! The node's interface for batching, relaying, large messages, congestion control and slow peers.

use std::time::Duration;

use super::Node;
use crate::config::{BATCH_MAX, SlowPeers};
use crate::ids::PeerAddr;
use crate::report::transport::TransportStatus;

impl Node {
    /// Holds short messages and their acknowledgements for up to `time` on each link, so that they
    /// share datagrams. Zero, the default, turns batching off. Times above [`BATCH_MAX`] are capped.
    ///
    /// A batch leaves early when it fills a datagram, or when an urgent frame goes to that peer.
    /// All nodes of a network should have the same time. [`Node::leave`] ends batching.
    pub fn set_batch(&mut self, time: Duration) {
        let time = time.min(BATCH_MAX);
        if time != self.batch() {
            self.fx.batches.get_or_insert_default().time = time;
            self.broadcast.links.batch_us = time.as_micros() as u32;
        }
    }

    /// Returns the batch time; see [`Node::set_batch`].
    #[must_use]
    pub fn batch(&self) -> Duration {
        self.fx.batch_time()
    }

    /// Sets whether the node passes on the messages of others. The default is `true`.
    ///
    /// A node that does not relay models a free rider. It receives, acknowledges and sends its own
    /// messages, but supplies no other message, not even for repair. Nodes that only it connects
    /// to the rest may therefore miss messages. Call this right after [`Node::new`].
    pub fn set_relaying(&mut self, is_relaying: bool) {
        self.fx.is_relaying = is_relaying;
    }

    /// Returns whether the node passes on the messages of others; see [`Node::set_relaying`].
    #[must_use]
    pub fn is_relaying(&self) -> bool {
        self.fx.is_relaying
    }

    /// Sets what the node does when a neighbour is about to fall out of retention.
    pub fn set_slow_peers(&mut self, slow_peers: SlowPeers) {
        self.broadcast.flow.slow_peers = slow_peers;
    }

    /// Returns the state of congestion control, large messages and slow peers.
    #[must_use]
    pub fn transport_status(&self) -> TransportStatus {
        let Self { fx, broadcast, membership, .. } = self;
        let lagging =
            broadcast.flow.waiting_for(&fx.config.limits, &broadcast.store, &broadcast.links);
        let waiting_for: Vec<PeerAddr> =
            lagging.into_iter().filter_map(|node| Some(membership.peers.get(node)?.addr)).collect();
        let used = broadcast.downloads.as_ref().map(|downloads| downloads.used).unwrap_or_default();
        TransportStatus {
            slow_peers: broadcast.flow.slow_peers,
            senders_held: !waiting_for.is_empty() || broadcast.holds_large_messages(fx),
            waiting_for,
            message_bytes_max: fx.config.limits.message_bytes_max() as u64,
            incomplete_messages: used.messages as u64,
            reassembly_bytes: used.bytes as u64,
            links: broadcast.transport.status(),
            counters: fx.transport_counters.as_deref().cloned().unwrap_or_default(),
        }
    }
}

#[cfg(test)]
mod tests;
