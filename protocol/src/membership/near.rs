//! A joined node keeps two near neighbours, if there are any.
//!
//! In a random overlay, a host may have no link within its own site. A message from next door then
//! crosses to another site and back. With one near link each, a site still falls into pieces.
//!
//! Only these two links are chosen by RTT. The others stay random and keep the sites connected, as
//! in X-BOT (Leitão et al. 2009). A node that sees several sites aims for one link more, so that the
//! near ones do not displace them.
//!
//! Distance is the lowest RTT, which load and jitter cannot raise. Before a node adds a link, the
//! samples must also agree with each other.
//!
//! A peer is *much nearer* than another if twice its RTT plus 20 ms is below the other's. A node
//! links to a shuffle partner that is much nearer than its second-nearest neighbour. Neither end
//! drops a link that is much nearer than the third-nearest. If a route becomes longer, its link can
//! go on counting as near.

use std::time::Duration;

use rand::seq::IndexedRandom;

use super::Membership;
use super::peers::{Peer, PeerStatus};
use crate::effects::Effects;
use crate::ids::{NodeId, PeerAddr};
use crate::time::round_trip::is_much_nearer;

/// The near neighbours that a node keeps, unless that is over half of its links.
const NEAR_LINKS: usize = 2;
/// A node asks at most this many peers, once each, until it loses a neighbour. Peers that have no
/// room thus cause no lasting churn.
const ASKED_MAX: usize = 16;

#[derive(Debug, Default)]
pub(super) struct NearLinks {
    /// Whether some neighbours are much nearer than others.
    pub(super) spans_sites: bool,
    /// Whether a near peer would be worth a link.
    pub(super) is_looking: bool,
    /// The near neighbours that no other could replace.
    kept: Vec<NodeId>,
    pub(super) asked: Vec<NodeId>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Distance {
    lowest_rtt: Duration,
    node: NodeId,
    /// That RTT less its uncertainty, which leaves nothing of the first samples.
    certain_rtt: Duration,
    /// The present RTT. One quick sample may have been luck, or the route may have changed.
    usual_rtt: Duration,
}

impl Distance {
    fn to(fx: &Effects, node: NodeId) -> Option<Self> {
        let rtt = fx.sessions.rtt(node);
        let lowest_rtt = rtt.lowest()?;
        Some(Self {
            lowest_rtt,
            node,
            usual_rtt: rtt.latest().max(rtt.smoothed())?,
            certain_rtt: lowest_rtt.saturating_sub(rtt.variation() * 3),
        })
    }
}

impl Membership {
    /// Whether neither end may drop the link to `node` as surplus.
    pub(super) fn must_keep(&self, node: NodeId) -> bool {
        self.is_fixed(node) || self.cluster.as_ref().is_some_and(|it| it.near.kept.contains(&node))
    }

    /// Requests a near link if one is missing, and notes which ones to keep.
    pub(super) fn maintain_near_links(&mut self, fx: &mut Effects) {
        let wanted = self.random_links().map_or(0, |links| NEAR_LINKS.min(links / 2));
        if wanted == 0 {
            return;
        }

        let to_beat = self.distances(fx).get(wanted - 1).map(|it| it.certain_rtt);
        let to_beat = to_beat.filter(|rtt| is_much_nearer(Duration::ZERO, *rtt));
        let chosen = to_beat.and_then(|rtt| self.pick_nearer_than(fx, rtt));
        if let Some(peer) = chosen {
            self.request_droppable_link(fx, peer);
        }

        let distances = self.distances(fx);
        let Some(near) = self.cluster.as_mut().map(|cluster| &mut cluster.near) else { return };
        near.is_looking = to_beat.is_some();
        near.asked.extend(chosen.map(|peer| peer.node));

        // Once the sites are certain, a varying RTT must not undo that.
        near.spans_sites = distances.iter().any(|far| {
            if near.spans_sites {
                is_much_nearer(distances[0].lowest_rtt, far.lowest_rtt)
            } else {
                is_much_nearer(distances[0].usual_rtt, far.certain_rtt)
            }
        });

        let next = distances.get(wanted).filter(|_| near.spans_sites);
        let next_rtt = next.map(|it| it.lowest_rtt).unwrap_or_default();
        let nearer = distances.iter().filter(|it| is_much_nearer(it.lowest_rtt, next_rtt));
        let kept: Vec<NodeId> = nearer.map(|it| it.node).collect();
        if kept != near.kept {
            near.kept = kept;
            self.overlay.resend_list();
        }
    }

    /// The measured neighbours, nearest first. Those that have yet to accept count too.
    fn distances(&self, fx: &Effects) -> Vec<Distance> {
        let measured = self.peers.linked().filter_map(|peer| Distance::to(fx, peer.addr.node));
        let mut distances: Vec<Distance> = measured.collect();
        distances.sort_unstable();
        distances
    }

    /// Picks any of the known peers that are much nearer. The very nearest would become a hub.
    fn pick_nearer_than(&self, fx: &mut Effects, rtt: Duration) -> Option<PeerAddr> {
        let cluster = self.cluster.as_ref()?;
        let asked = &cluster.near.asked;
        if cluster.is_walking() || self.is_saturated() || asked.len() >= ASKED_MAX {
            return None;
        }

        let contacts = self.peers.iter().filter(|peer| peer.status == PeerStatus::Contact);
        let mut candidates: Vec<PeerAddr> =
            contacts.map(Peer::public_addr).chain(self.sample.list.iter()).collect();
        candidates.retain(|&PeerAddr { node, .. }| {
            Distance::to(fx, node).is_some_and(|it| is_much_nearer(it.usual_rtt, rtt))
                && self.is_candidate(fx, node)
                && !self.is_known_gone(node)
                && !asked.contains(&node)
        });
        candidates.choose(&mut fx.rng).copied()
    }
}
