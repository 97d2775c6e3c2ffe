//! Counters that the driver updates, because the node sees no sockets or connections.

use crate::datagram::faults::FaultCounts;
use crate::node::Node;
use crate::subscription::Subscription;

impl Node {
    /// Counts one wait for the send window, by one message or by a batch.
    pub fn count_held_up(&mut self) {
        self.fx.counters.limit_in_flight_held_up += 1;
    }

    /// Counts the messages that a subscription has lost in [`Node::delivery_status`]. Call it after
    /// reading. Not a stable API.
    #[doc(hidden)]
    pub fn count_losses(&mut self, subscription: &mut Subscription) {
        if !subscription.losses.is_empty() {
            subscription.losses.move_to(self.broadcast.misses.get_or_insert_default());
        }
    }

    /// Counts failed socket sends and receives. The protocol treats these datagrams as lost.
    pub fn count_socket_errors(&mut self, sending: u64, receiving: u64) {
        self.fx.counters.send_errors += sending;
        self.fx.counters.receive_errors += receiving;
    }

    /// Counts control connections that the driver refused because it was at its limit.
    pub fn count_refused_connections(&mut self, refused: u64) {
        self.fx.counters.limit_connections_refused += refused;
    }

    /// Counts the faults that the driver injected into this node's outgoing datagrams.
    pub fn count_faults(&mut self, counts: FaultCounts) {
        self.fx.counters.faults_applied += counts.applied;
        self.fx.counters.limit_delayed_dropped += counts.overflowed;
    }
}
