//! The RTT of each peer, which all layers share.
//!
//! Handshakes, echoed timestamps and acknowledged chunks supply the samples. The estimates are kept
//! with the sessions, because that table covers every peer, neighbour or not, and is bounded.
//!
//! A peer without samples is presumed to be as far away as the others.

use std::time::Duration;

use super::Sessions;
use crate::ids::NodeId;
use crate::time::Monotonic;
use crate::time::round_trip::RoundTrip;

impl Sessions {
    /// Returns a peer's RTT, which is empty until it has been measured.
    pub(crate) fn rtt(&self, node: NodeId) -> RoundTrip {
        self.index_of(node).map_or_else(|_| RoundTrip::default(), |index| self.peers[index].rtt)
    }

    /// Returns the RTT over all peers.
    pub(crate) fn overall_rtt(&self) -> RoundTrip {
        self.overall_rtt
    }

    /// Returns a peer's RTT, or the RTT over all peers until it has been measured.
    pub(crate) fn likely_rtt(&self, node: NodeId) -> RoundTrip {
        self.rtt(node).or(self.overall_rtt)
    }

    /// Adds a sample of a peer's RTT that ends at `now`, and returns whether it was used. A sample
    /// is ignored if this node was paused while it was taken, because the reply then waited in the
    /// socket. It is also ignored if its request may have waited for a session.
    pub(crate) fn on_rtt_sample(&mut self, now: Monotonic, node: NodeId, sample: Duration) -> bool {
        let Ok(index) = self.index_of(node) else { return false };
        let released_at = self.peers[index].handshake_state.as_ref().map(|it| it.released_at);
        let is_valid = now - sample >= self.resumed_at.max(released_at.unwrap_or_default());
        if is_valid {
            self.peers[index].rtt.measure_path(sample);
            self.overall_rtt.measure_path(sample);
        }
        is_valid
    }

    /// Records that this node runs again after a pause.
    pub(crate) fn on_resumed(&mut self, now: Monotonic) {
        self.resumed_at = now;
    }

    /// Discards all estimates.
    pub(crate) fn forget_rtts(&mut self) {
        self.peers.iter_mut().for_each(|entry| entry.rtt = RoundTrip::default());
        self.overall_rtt = RoundTrip::default();
    }
}
