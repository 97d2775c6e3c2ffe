//! Finds out whether a peer's release is recent enough.
//!
//! Before a node sends an extension frame, it asks the peer with a *capability probe*. This is a
//! liveness probe whose `on_behalf_of` field names the sender itself, and not a third node. The peer
//! replies with [`Extension::Capabilities`]. One that lacks a feature, or sends the usual answer to a
//! probe, is too old: the node reports it once and drops its datagrams, so that it is declared dead.
//!
//! The reply holds until the peer restarts, and is stored with its session. Nodes that were
//! launched together (see `datagram::sessions`) run the same program, and need not ask.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::datagram::extension::Extension;
use crate::effects::Effects;
use crate::ids::{NodeId, PeerAddr};
use crate::time::Monotonic;

/// The minimum time between two capability probes to a peer.
const PROBE_INTERVAL: Duration = Duration::from_millis(100);
/// The maximum number of frames that wait for one peer's reply. Further ones are dropped, and are
/// retransmitted by the code that sent them.
const QUEUED_MAX: usize = 16;
/// The maximum number of peers in the table. Beyond that, the least recently probed is dropped.
const PEERS_MAX: usize = 512;

/// The frames that wait until their receivers have answered.
#[derive(Debug, Default)]
pub(crate) struct Capabilities {
    peers: BTreeMap<NodeId, Peer>,
}

#[derive(Debug, Default)]
struct Peer {
    probed_at: Option<Monotonic>,
    queued: Vec<Extension>,
}

/// Whether a probe or answer with this `on_behalf_of` field belongs to a capability probe by
/// `prober`.
pub(crate) fn is_probe_by(prober: NodeId, on_behalf_of: Option<PeerAddr>) -> bool {
    on_behalf_of.is_some_and(|peer| peer.node == prober)
}

impl Capabilities {
    /// Sends a frame as soon as the peer has answered.
    pub(crate) fn send(&mut self, fx: &mut Effects, to: PeerAddr, extension: Extension) {
        if fx.sessions.has_answered(to.node) {
            fx.send_extension(to, &extension);
        } else {
            self.queue(fx, to, extension);
        }
    }

    /// Queues a frame, and probes the peer if a probe is due. A new probe discards the frames that
    /// waited for the previous one.
    fn queue(&mut self, fx: &mut Effects, to: PeerAddr, extension: Extension) {
        if self.peers.len() >= PEERS_MAX && !self.peers.contains_key(&to.node) {
            let oldest = self.peers.iter().min_by_key(|(_, peer)| peer.probed_at);
            if let Some(node) = oldest.map(|(node, _)| *node) {
                self.peers.remove(&node);
            }
        }

        let peer = self.peers.entry(to.node).or_default();
        if peer.probed_at.is_none_or(|at| fx.now.since(at) >= PROBE_INTERVAL) {
            peer.probed_at = Some(fx.now);
            peer.queued.clear();
            fx.send_to(to, &fx.capability_probe());
        }

        if peer.queued.len() < QUEUED_MAX {
            peer.queued.push(extension);
        }
    }

    /// Sends the frames that have waited for a peer's reply.
    pub(crate) fn on_reply(&mut self, fx: &mut Effects, from: PeerAddr) {
        let Some(peer) = self.peers.remove(&from.node) else { return };
        peer.queued.iter().for_each(|extension| fx.send_extension(from, extension));
    }
}
