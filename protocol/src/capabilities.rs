//! Which peers understand extension frames.
//!
//! A node of release 577b404 drops any datagram with an unknown frame, so a peer is asked first,
//! with a frame that every release knows: a probe on behalf of the sender itself, which has no
//! other use. An old node sends the usual answer. A newer one sends
//! [`Extension::Capabilities`]. Either reply settles the question until the peer restarts.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use crate::datagram::extension::Extension;
use crate::datagram::frame::Frame;
use crate::effects::Effects;
use crate::ids::{Incarnation, NodeId, PeerAddr};
use crate::time::Monotonic;

/// The feature bit for forwarding and answering queries.
pub(crate) const QUERIES: u64 = 1;
/// All features of this release.
pub(crate) const SUPPORTED: u64 = QUERIES;

/// The minimum time between two capability probes to a peer.
const PROBE_INTERVAL: Duration = Duration::from_millis(100);
/// The maximum number of frames that wait for one peer's reply. Their senders retransmit.
const QUEUED_MAX: usize = 16;
/// The maximum number of peers in the table. The least recently used one makes room.
const PEERS_MAX: usize = 512;

/// The peer lacks a feature.
#[derive(Debug)]
pub(crate) struct Unsupported;

/// What is known about the features of peers.
#[derive(Debug, Default)]
pub(crate) struct Capabilities {
    peers: BTreeMap<NodeId, Peer>,
}

#[derive(Debug, Default)]
struct Peer {
    /// The incarnation that replied, and its features.
    features: Option<(Incarnation, u64)>,
    probed_at: Option<Monotonic>,
    used_at: Monotonic,
    /// Frames that wait for the reply, each with the feature it needs.
    queued: Vec<(u64, Extension)>,
}

/// Whether a probe or answer on behalf of this peer is a capability probe by `prober`.
pub(crate) fn is_probe_by(prober: NodeId, on_behalf_of: Option<PeerAddr>) -> bool {
    on_behalf_of.is_some_and(|peer| peer.node == prober)
}

impl Capabilities {
    /// Sends a frame that needs `feature`, as soon as the peer is known to support it.
    pub(crate) fn send(
        &mut self,
        fx: &mut Effects,
        to: PeerAddr,
        feature: u64,
        extension: Extension,
    ) -> Result<(), Unsupported> {
        if self.peers.len() >= PEERS_MAX && !self.peers.contains_key(&to.node) {
            let oldest = self.peers.iter().min_by_key(|(_, peer)| peer.used_at);
            oldest.map(|(node, _)| *node).and_then(|node| self.peers.remove(&node));
        }
        let peer = self.peers.entry(to.node).or_default();
        peer.used_at = fx.now;
        let current = fx.sessions.peer_incarnation(to.node);
        match peer.features.filter(|(incarnation, _)| *incarnation == current) {
            Some((_, features)) if features & feature == 0 => return Err(Unsupported),
            Some(_) => fx.send_extension(to, &extension),
            None => {
                if peer.probed_at.is_none_or(|at| fx.now.since(at) >= PROBE_INTERVAL) {
                    peer.probed_at = Some(fx.now);
                    peer.queued.clear();
                    let addr = SocketAddr::from((Ipv4Addr::UNSPECIFIED, 0));
                    let on_behalf_of = Some(PeerAddr { node: fx.config.node, addr });
                    fx.send_to(to, &Frame::Probe { on_behalf_of });
                }
                if peer.queued.len() < QUEUED_MAX {
                    peer.queued.push((feature, extension));
                }
            }
        }
        Ok(())
    }

    /// Records a peer's reply to a probe. An old peer has no features.
    pub(crate) fn on_reply(&mut self, fx: &mut Effects, from: PeerAddr, features: u64) {
        let Some(peer) = self.peers.get_mut(&from.node) else { return };
        peer.features = Some((fx.sessions.peer_incarnation(from.node), features));
        for (feature, extension) in std::mem::take(&mut peer.queued) {
            if features & feature != 0 {
                fx.send_extension(from, &extension);
            }
        }
    }
}
