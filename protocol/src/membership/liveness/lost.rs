//! Probing of *lost* peers, directly and indirectly, at growing intervals.
//!
//! A lost peer is either *dead*, or *cut*: alive, but behind a link that does not work. Another
//! node *vouches* for a peer by reporting that it has just heard from it.

use super::LINK_PROBES_FACTOR;
use crate::config::Timing;
use crate::datagram::frame::Frame;
use crate::effects::Effects;
use crate::ids::{NodeId, PeerAddr};
use crate::membership::Membership;
use crate::membership::peers::{Peer, PeerStatus};
use crate::time::{Monotonic, timers};

/// A dead peer is probed indirectly at most once per period of this length (10 s).
const INDIRECT_PROBE_PERIOD_NANOS: u64 = 10_000_000_000;

impl Membership {
    /// Probes a lost peer if it is due, and reclassifies it. A dead peer that has been heard or
    /// vouched for becomes cut. A cut peer that is no longer heard or vouched for eventually
    /// becomes dead.
    pub(super) fn check_lost(&mut self, fx: &mut Effects, node: NodeId) {
        let Some(peer) = self.peers.get(node) else { return };
        let PeerStatus::Lost { dead, since, probed } = peer.status else { return };
        // A configured neighbour stays in the table even if another node now has its address.
        if !peer.configured && self.is_replaced(peer) {
            self.forget(node);
            return;
        }

        let timing = &fx.config.timing;
        let last_seen = peer.last_heard.max(peer.last_vouched).unwrap_or_default();
        // A cut peer that was not heard or vouched for recently may have died. Probe it indirectly,
        // at the shortest interval.
        let may_have_died = !dead && fx.now.since(last_seen) >= timing.dead_probe_interval_max;
        // The backoff grows with the time since `backoff_since`, so counting from the last probe
        // yields the shortest interval.
        let backoff_since = if may_have_died { probed } else { since };
        let next = probe_lost_at(timing, backoff_since, probed);
        if next > fx.now {
            self.due.at(next);
            return;
        }

        // A cut peer counts as dead once a full series of indirect probes has gone unanswered.
        let probes = timing.probes.saturating_mul(LINK_PROBES_FACTOR);
        let probing_time = timing.dead_probe_interval_min.saturating_mul(probes);
        let dead_after = timing.dead_probe_interval_max.saturating_add(probing_time);
        if dead && last_seen >= probed {
            // The peer was heard or vouched for since the last probe, so only its link is broken.
            self.mark_link_cut(fx, node);
        } else if !dead && fx.now.since(last_seen) > dead_after {
            self.declare_dead(fx, node);
        }

        let Some(target) = self.probe_lost(fx, node) else { return };
        // Indirect probes of dead peers are rate-limited: they are rarely alive, and all their
        // neighbours probe them.
        let period = |at: Monotonic| at.0 / INDIRECT_PROBE_PERIOD_NANOS;
        if may_have_died {
            self.probe_indirectly(fx, target);
        } else if let Some(peer) = self.peers.get_mut(node) {
            peer.indirect_probe_due |= dead && period(fx.now) > period(probed);
        }
    }

    /// Sends the indirect probes of dead peers that are due. Called with each round of heartbeats,
    /// so that a probe shares a datagram with a heartbeat.
    pub(in crate::membership) fn probe_dead_indirectly(&mut self, fx: &mut Effects) {
        let is_due = |peer: &mut Peer| {
            (std::mem::take(&mut peer.indirect_probe_due) && peer.is_lost()).then_some(peer.addr)
        };
        for peer in self.peers.iter_mut().filter_map(is_due).collect::<Vec<PeerAddr>>() {
            let target = self.pick_address(fx, peer);
            self.probe_indirectly(fx, target);
        }
    }

    /// Whether another node has since been heard at this peer's address. If so, the entry came from
    /// a node that was started with the wrong number for a while, and the number's real owner is
    /// elsewhere.
    fn is_replaced(&self, peer: &Peer) -> bool {
        let is_successor =
            |other: &Peer| other.addr.addr == peer.addr.addr && other.last_heard > peer.last_heard;
        self.peers.iter().any(is_successor)
    }

    /// Probes a lost peer at one of its possible addresses, and returns that address.
    pub(super) fn probe_lost(&mut self, fx: &mut Effects, node: NodeId) -> Option<PeerAddr> {
        let peer = self.peers.get_mut(node)?;
        let PeerStatus::Lost { probed, .. } = &mut peer.status else { return None };
        *probed = fx.now;
        let known = peer.addr;
        let target = self.pick_address(fx, known);
        self.due.at(fx.now + fx.config.timing.dead_probe_interval_min);
        fx.send_to(target, &Frame::Probe { on_behalf_of: None });
        fx.counters.probes_sent += 1;
        Some(target)
    }

    /// Picks one of a lost peer's possible addresses at random. The known address may be stale: the
    /// peer may have moved at the same time as this node, or another node may have used its number
    /// for a while. Neighbour lists and the sample may have the right address, but they can be
    /// wrong too, so all remain candidates.
    fn pick_address(&self, fx: &mut Effects, known: PeerAddr) -> PeerAddr {
        let mut addresses = vec![known];
        let theirs = self.peers.linked().flat_map(|peer| peer.neighbours.iter());
        addresses
            .extend(theirs.chain(self.sample.list.iter()).filter(|entry| entry.node == known.node));
        addresses[timers::below(&mut fx.rng, addresses.len())]
    }
}

/// When to probe a peer next that has been lost since `since` and was last probed at `probed`. The
/// wait is an eighth of the time that it has been lost, within the configured bounds, because the
/// longer it has been lost, the less likely it is to return.
fn probe_lost_at(timing: &Timing, since: Monotonic, probed: Monotonic) -> Monotonic {
    // Not `clamp`, which panics if the minimum exceeds the maximum.
    let wait = probed.since(since) / 8;
    probed + wait.min(timing.dead_probe_interval_max).max(timing.dead_probe_interval_min)
}
