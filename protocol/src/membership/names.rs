//! The names of neighbours, so that a member's name can still be shown after it has died.
//!
//! A node that has a name asks each neighbour once per incarnation, with an ordinary survey
//! request. A lost request or response is repeated with the next round of heartbeats.

use super::Membership;
use super::peers::{Peer, PeerName, PeerStatus};
use crate::datagram::codec;
use crate::datagram::extension::{Envelope, Extension, Outcome, Request};
use crate::datagram::frame::Frame;
use crate::effects::Effects;
use crate::ids::{Incarnation, NodeId};
use crate::report::survey::Query;

/// The survey id that marks a name request. The ids of real surveys start at 1.
pub(crate) const NAME_SURVEY: u64 = 0;

impl Peer {
    /// The answer to the name request, if it came from the peer's current incarnation.
    fn answered_name(&self) -> Option<&PeerName> {
        self.name.as_deref().filter(|it| it.incarnation == self.incarnation)
    }
}

impl Membership {
    /// Asks the live neighbours whose names are unknown.
    pub(super) fn ask_names(&self, fx: &mut Effects) {
        self.ask_names_of(fx, self.peers.iter());
    }

    /// Asks a new neighbour, which may not live until the next heartbeat.
    pub(super) fn ask_name(&self, fx: &mut Effects, node: NodeId) {
        self.ask_names_of(fx, self.peers.get(node).into_iter());
    }

    fn ask_names_of<'a>(&self, fx: &mut Effects, peers: impl Iterator<Item = &'a Peer>) {
        if self.cluster.as_ref().is_none_or(|cluster| cluster.options.name.is_none()) {
            return;
        }

        let alive = peers.filter(|peer| peer.status == PeerStatus::Alive);
        for peer in alive.filter(|peer| peer.answered_name().is_none()) {
            let route = vec![fx.config.node, peer.addr.node];
            let envelope = Envelope { route, survey: NAME_SURVEY, sent_at: fx.now };
            let request = Request { envelope, offset: 0, query: codec::encode(&Query::Members) };
            let (kind, body) = Extension::Request(request).encode();
            fx.send(peer.addr.node, &Frame::Extension { kind, body: &body });
        }
    }

    /// Handles the response to [`Membership::ask_names`].
    pub(crate) fn on_name(&mut self, from: NodeId, outcome: &Outcome) {
        let Some(peer) = self.peers.get_mut(from) else { return };
        let name = match outcome {
            Outcome::Page(page) if page.offset > 0 => return,
            // The first page starts with the first fields of `MemberInfo`: number, incarnation and
            // name.
            Outcome::Page(page) => {
                let start =
                    codec::decode_prefix::<(NodeId, Incarnation, Option<&str>)>(&page.bytes);
                start.ok().and_then(|((_, _, name), _)| name.map(str::to_owned))
            }
            Outcome::Unsupported(_) | Outcome::Unreachable => None,
        };
        peer.name = Some(Box::new(PeerName { incarnation: peer.incarnation, name }));
    }

    /// The known names of the current and former neighbours.
    pub(crate) fn peer_names(&self) -> Vec<(NodeId, String)> {
        let listed = self.peers.iter().filter(|peer| peer.state().is_some());
        listed
            .filter_map(|peer| Some((peer.addr.node, peer.answered_name()?.name.clone()?)))
            .collect()
    }
}
