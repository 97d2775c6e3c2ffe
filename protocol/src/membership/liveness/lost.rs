//! The dead, and links given up: they are probed ever more rarely, and others are asked about them.

use super::LINK_PROBES_FACTOR;
use crate::config::Timing;
use crate::datagram::frame::Frame;
use crate::effects::Effects;
use crate::ids::{NodeId, PeerAddr};
use crate::membership::Membership;
use crate::membership::peers::{Peer, Standing};
use crate::time::{Monotonic, timers};

/// Others are asked about a dead peer at most once in this time: ten seconds.
const DEAD_ASKED_ABOUT_NANOS: u64 = 10_000_000_000;

impl Membership {
    /// Probes a lost peer when it is time to, and asks others about it. If they hear one that is dead to
    /// this node, only the link to it is cut. If they hear a cut one no more, it is dead in the end.
    pub(super) fn check_lost(&mut self, fx: &mut Effects, node: NodeId) {
        let Some(peer) = self.peers.get(node) else { return };
        let Standing::Lost { dead, since, probed } = peer.standing else { return };
        if !peer.original && self.is_replaced(peer) {
            self.forget(node);
            return;
        }
        let timing = &fx.config.timing;
        let news = peer.spoke.max(peer.vouched).unwrap_or_default();
        // A cut one of which nobody said anything for long may have died: others are asked, and soon again.
        let is_doubted = !dead && fx.now.since(news) >= timing.dead_probe_interval_max;
        let pace_since = if is_doubted { probed } else { since };
        let next = probe_lost_at(timing, pace_since, probed);
        if next > fx.now {
            self.due.at(next);
            return;
        }
        let probes = timing.probes.saturating_mul(LINK_PROBES_FACTOR);
        let asked_for = timing.dead_probe_interval_min.saturating_mul(probes);
        let patience = timing.dead_probe_interval_max.saturating_add(asked_for);
        if dead && news >= probed {
            self.give_link_up(fx, node);
        } else if !dead && fx.now.since(news) > patience {
            self.declare_dead(fx, node);
        }
        let Some(target) = self.probe_lost(fx, node) else { return };
        // The dead seldom live, and each of their neighbours asks.
        let turn = |at: Monotonic| at.0 / DEAD_ASKED_ABOUT_NANOS;
        if is_doubted {
            self.probe_through_another(fx, target);
        } else if let Some(peer) = self.peers.get_mut(node) {
            peer.is_to_be_asked_about |= dead && turn(fx.now) > turn(probed);
        }
    }

    /// Asks neighbours about the dead whose turn has come. Due with heartbeats, so that it takes no datagram of its own.
    pub(in crate::membership) fn ask_about_the_dead(&mut self, fx: &mut Effects) {
        let is_due = |peer: &mut Peer| {
            (std::mem::take(&mut peer.is_to_be_asked_about) && peer.is_lost()).then_some(peer.addr)
        };
        for peer in self.peers.iter_mut().filter_map(is_due).collect::<Vec<PeerAddr>>() {
            let target = self.draw_place(fx, peer);
            self.probe_through_another(fx, target);
        }
    }

    /// Whether another node is heard where this one was. It had this one's number for a while, by mistake, and the node
    /// that the number belongs to is elsewhere.
    fn is_replaced(&self, peer: &Peer) -> bool {
        let is_there = |other: &Peer| other.addr.addr == peer.addr.addr && other.spoke > peer.spoke;
        self.peers.iter().any(is_there)
    }

    /// Probes a lost peer at one of the places where it may be, and says which.
    pub(super) fn probe_lost(&mut self, fx: &mut Effects, node: NodeId) -> Option<PeerAddr> {
        let peer = self.peers.get_mut(node)?;
        let Standing::Lost { probed, .. } = &mut peer.standing else { return None };
        *probed = fx.now;
        let known = peer.addr;
        let place = self.draw_place(fx, known);
        self.due.at(fx.now + fx.config.timing.dead_probe_interval_min);
        fx.send_to(place, &Frame::Probe { on_behalf_of: None });
        fx.counters.probes_sent += 1;
        Some(place)
    }

    /// One of the places where a lost peer may be. It may have moved at the same time as this node, or another node had its
    /// number for a while. Others may know where it is. They may be wrong as well, so no place is given up for another.
    fn draw_place(&self, fx: &mut Effects, known: PeerAddr) -> PeerAddr {
        let mut places = vec![known];
        let theirs = self.peers.linked().flat_map(|peer| peer.neighbours.iter());
        places.extend(theirs.chain(self.sample.list.iter()).filter(|told| told.node == known.node));
        places[timers::below(&mut fx.rng, places.len())]
    }
}

/// When a lost peer is probed next: after an eighth of the time it has been lost for, within bounds.
/// The longer that is, the less likely its return.
fn probe_lost_at(timing: &Timing, since: Monotonic, probed: Monotonic) -> Monotonic {
    // Not `clamp`, which panics where the least is above the most.
    let wait = probed.since(since) / 8;
    probed + wait.min(timing.dead_probe_interval_max).max(timing.dead_probe_interval_min)
}
