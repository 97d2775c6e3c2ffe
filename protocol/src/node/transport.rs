//! The node's interface for large messages, congestion control and slow peers.

use std::net::SocketAddr;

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

    /// Calls `fall_back` with the address of each peer to which heavy loss has lasted. It returns
    /// whether the driver now sends in another way, so that congestion control should start afresh.
    /// Call this after a flush. Not a stable API.
    #[doc(hidden)]
    pub fn report_lasting_loss(&mut self, mut fall_back: impl FnMut(SocketAddr) -> bool) {
        let Self { fx, broadcast, .. } = self;
        let for_node = |node| fx.sessions.addr_of(node).is_some_and(&mut fall_back);
        broadcast.transport.report_lasting_loss(fx.now, for_node);
    }

    pub(super) fn report_black_holes(&mut self) {
        let peers = self.broadcast.transport.black_holes();
        for addr in peers.filter_map(|node| self.fx.sessions.addr_of(node)) {
            self.report_once.on_black_hole(addr);
        }
    }

    /// Returns whether back-pressure holds short messages, and not only large ones. Not a stable API.
    #[doc(hidden)]
    #[must_use]
    pub fn holds_short_messages(&self) -> bool {
        self.broadcast.flow.holds_all(self.fx.now)
    }

    /// Returns the neighbour from which the current back-pressure comes. Not a stable API.
    #[doc(hidden)]
    #[must_use]
    pub fn back_pressure_source(&self) -> Option<PeerAddr> {
        let node = self.broadcast.flow.source(self.fx.now)?;
        Some(self.membership.peers.get(node)?.addr)
    }

    /// Returns the state of congestion control, large messages and slow peers.
    #[must_use]
    pub fn transport_status(&self) -> TransportStatus {
        let Self { fx, broadcast, membership, .. } = self;
        let lagging =
            broadcast.flow.waiting_for(&fx.config.limits, &broadcast.store, &broadcast.links);
        let lagging = lagging.into_iter().filter_map(|node| Some(membership.peers.get(node)?.addr));
        let slow_disk = broadcast.flow.slow_disk(fx.now).and_then(|node| self.peer_addr(node));
        let waiting_for = Vec::from_iter(lagging.chain(slow_disk));
        let used = broadcast.downloads.as_ref().map(|downloads| downloads.used).unwrap_or_default();

        TransportStatus {
            slow_peers: broadcast.flow.slow_peers,
            senders_held: !waiting_for.is_empty()
                || broadcast.holds_large_messages(fx)
                || self.holds_for_disk()
                || self.holds_for_only_copies(),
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
mod silent_loss;
#[cfg(test)]
mod tests;
