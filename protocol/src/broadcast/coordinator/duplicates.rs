//! Finds out which of the flood's payloads a peer needs; see `transport::duplicates`.

use super::Broadcast;
use super::transmit::{ANNOUNCED_ABOVE_BYTES, LATE_AFTER};
use crate::datagram::frame::{Frame, Rumor, Signal};
use crate::effects::Effects;
use crate::ids::set::IdRange;
use crate::ids::{MessageId, NodeId};

/// One in this many duplicates gets a prune.
const PRUNE_INTERVAL: u64 = 4;

impl Broadcast {
    /// Handles duplicates. If they have payloads, the peer sent them before it had this node's copies.
    /// It learns the same from those, or from a prune if they carry no payloads.
    pub(super) fn on_crossing(&mut self, fx: &mut Effects, from: NodeId, run: &[Rumor<'_>]) {
        if run[0].payload.len() > ANNOUNCED_ABOVE_BYTES {
            self.on_crossed(fx, from, run);
        } else if run[0].payload.is_empty() {
            self.on_announcement(fx, from, run[0].id);
        }
    }

    /// A peer that has pruned shows by its announcements that its path is still full. It cannot prune again
    /// until this node has filled the link with payloads.
    pub(super) fn on_announcement(&mut self, fx: &Effects, from: NodeId, id: MessageId) {
        let has_pruned =
            self.transport.duplicates(from).is_some_and(|it| it.is_way_back_full(fx.now));
        if has_pruned && from != id.origin.node {
            self.on_way_back_full(fx, from, id);
        }
    }

    /// Like [`Self::on_crossing`], for copies with payloads or manifests.
    pub(super) fn on_crossed(&mut self, fx: &mut Effects, from: NodeId, run: &[Rumor<'_>]) {
        let Rumor { id, repaired: false, .. } = run[0] else { return };
        let is_full = self.on_redundant(fx, from, id);
        if (is_full || (!fx.is_relaying && self.recovery.acks.are_implicit))
            && id.origin.node != from
            && run.iter().any(|it| it.id.sequence.is_multiple_of(PRUNE_INTERVAL))
        {
            fx.send(from, &Frame::Signal { signal: Signal::Prune, about: vec![id.into()] });
        }
    }

    /// A peer prunes while its path to this node is full. If both it and the origin are at another site, the
    /// origin's stream shares that link, whose way back is rarely any wider. On a lossy path, duplicates
    /// are worth finding that out.
    pub(super) fn on_prune(&mut self, fx: &Effects, peer: NodeId, id: MessageId) {
        self.on_redundant(fx, peer, id);
        self.on_way_back_full(fx, peer, id);
    }

    fn on_way_back_full(&mut self, fx: &Effects, peer: NodeId, id: MessageId) {
        let nodes = [peer, id.origin.node];
        let is_far = nodes.iter().all(|node| fx.sessions.rtt(*node).is_far());
        if is_far && self.recovery.acks.are_implicit && !fx.sessions.is_lossy(fx.now, peer) {
            for node in nodes {
                self.transport
                    .duplicates(node)
                    .into_iter()
                    .for_each(|it| it.on_way_back_full(fx.now));
            }
        }
    }

    /// Notes that a peer has another supplier. Returns whether the path to it is full.
    fn on_redundant(&mut self, fx: &Effects, peer: NodeId, id: MessageId) -> bool {
        let is_flood_relay = self.recovery.acks.are_implicit && id.origin.node != fx.config.node;
        self.transport.duplicates(peer).filter(|_| is_flood_relay).is_some_and(|duplicates| {
            duplicates.on_redundant(fx.now, id);
            duplicates.is_full_either_way(fx.now)
        })
    }

    /// Handles a request. A peer that asks for late messages is far behind, and has no room for new ones.
    pub(super) fn on_needed(&mut self, fx: &Effects, peer: NodeId, ranges: &[IdRange]) {
        let Some(duplicates) = self.transport.duplicates(peer) else { return };
        let rtt = fx.sessions.rtt(peer).latest().unwrap_or_default();
        let late = LATE_AFTER + rtt;
        for ids in ranges {
            if self.store.get(ids.first_id()).is_some_and(|it| fx.now.since(it.arrived) < late) {
                duplicates.on_request(fx.now, rtt, *ids);
            }
        }
    }
}
