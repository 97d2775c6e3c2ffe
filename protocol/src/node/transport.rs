//! The node's interface for large messages, congestion control and slow peers.

use super::Node;
use crate::config::SlowPeers;
use crate::report::transport::TransportStatus;

impl Node {
    /// Sets what the node does when a neighbour is about to fall out of retention.
    pub fn set_slow_peers(&mut self, slow_peers: SlowPeers) {
        self.broadcast.flow.slow_peers = slow_peers;
    }

    /// Returns the state of congestion control, large messages and slow peers.
    #[must_use]
    pub fn transport_status(&self) -> TransportStatus {
        TransportStatus {
            slow_peers: self.broadcast.flow.slow_peers,
            message_bytes_max: self.fx.config.limits.message_bytes_max() as u64,
            ..TransportStatus::default()
        }
    }
}
