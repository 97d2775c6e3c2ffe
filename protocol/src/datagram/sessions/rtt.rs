//! The RTT of each peer, which all layers share.
//!
//! Handshakes, echoed timestamps and acknowledged chunks supply the samples. The estimates are kept
//! with the sessions, because that table covers every peer, neighbour or not, and is bounded.

use std::time::Duration;

use super::Sessions;
use crate::ids::NodeId;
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

    /// Adds a sample of a peer's RTT.
    pub(crate) fn on_rtt_sample(&mut self, node: NodeId, sample: Duration) {
        if let Ok(index) = self.index_of(node) {
            self.peers[index].rtt.measure_path(sample);
            self.overall_rtt.measure_path(sample);
        }
    }

    /// Discards all estimates.
    pub(crate) fn forget_rtts(&mut self) {
        self.peers.iter_mut().for_each(|entry| entry.rtt = RoundTrip::default());
        self.overall_rtt = RoundTrip::default();
    }
}
