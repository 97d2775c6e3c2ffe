//! The node's interface for large messages, congestion control and slow peers.

use super::Node;
use crate::ids::PeerAddr;
use crate::report::transport::TransportStatus;

impl Node {
    /// Discards the measured delays and measures them again.
    ///
    /// Call it when the paths to the peers are known to have changed, for example because a fault
    /// rule adds a delay. Otherwise the node finds out through a round of spurious probes.
    #[doc(hidden)]
    pub fn on_paths_changed(&mut self, now: crate::time::Now) {
        self.fx.set_time(now);
        self.fx.sessions.forget_rtts();
        self.broadcast.links.forget_ack_times();
        self.membership.measure_paths_again(&mut self.fx);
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
