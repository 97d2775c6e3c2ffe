//! Refuses peers whose release is too old.
//!
//! A node assumes that a peer understands every frame. To find one that does not, heartbeats come
//! with a *capability probe* until the neighbour replies. This is a liveness probe whose
//! `on_behalf_of` field names the sender itself, and not a third node. The reply is
//! [`Extension::Capabilities`]. A peer that lacks a feature, or sends the usual answer to a probe, is
//! too old: the node reports it once and drops its datagrams, so that it is declared dead.
//!
//! The reply holds until the peer restarts, and is stored with its session. Nodes that were
//! launched together (see `datagram::sessions`) run the same program, and need not ask.

use super::Node;
use crate::datagram::extension::{Extension, FEATURES};
use crate::datagram::sessions::Release;
use crate::ids::{NodeId, PeerAddr};

/// Whether a probe or answer with this `on_behalf_of` field belongs to a capability probe by
/// `prober`.
pub(crate) fn is_probe_by(prober: NodeId, on_behalf_of: Option<PeerAddr>) -> bool {
    on_behalf_of.is_some_and(|peer| peer.node == prober)
}

impl Node {
    /// Replies to a probe. A node of release 0.1.9 sends no topic, chunk or query until it has that.
    pub(super) fn on_capability_probe(&mut self, from: NodeId) {
        if let Some(from) = self.peer_addr(from) {
            self.fx.send_extension(from, &Extension::Capabilities(FEATURES));
        }
    }

    pub(super) fn on_capabilities(&mut self, from: NodeId, features: u64) {
        if features & FEATURES == FEATURES {
            self.fx.sessions.set_release(from, Release::Compatible);
        } else {
            self.on_old_peer(from);
        }
    }

    /// Reports a peer whose release is too old. Its datagrams are dropped from now on.
    pub(super) fn on_old_peer(&mut self, from: NodeId) {
        self.fx.sessions.set_release(from, Release::TooOld);
        if let Some(addr) = self.fx.sessions.addr_of(from) {
            self.report_once.on_old_peer(addr);
        }
    }
}
