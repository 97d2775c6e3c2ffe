//! The overlay: adding and dropping links, and healing around nodes that die or leave.
//!
//! # Links
//!
//! A link exists while both ends send each other heartbeats ([`Frame::Beat`]). A node requests one
//! by sending the first heartbeat ([`Membership::join`]). The peer accepts with a heartbeat of its
//! own. [`Frame::Unlink`] refuses or drops a link, which leaves the peer a *contact*: known, but
//! not a neighbour. A peer counts as *linked* from the request on, even before it answers.
//!
//! A *configured* link is one that the node started with, or was given by `link` or `rewire`. The
//! *target degree* is the number of those, or the number of random links that `cluster` aims for if
//! that is larger. A node above its target degree has a link *to spare*.
//!
//! # Healing
//!
//! Each node sends its neighbours an ordered list of its links. When the node dies or leaves, those
//! neighbours connect in a chain in that order: the list `[A, B, C]` yields the links A-B and B-C.
//! This needs no negotiation and closes a ring again. Every neighbour loses one link. The two ends
//! of the list gain one and the others gain two, so the nodes with the most links go at the ends.
//!
//! A neighbour gained in this way is a *stand-in* for the lost one. It is dropped when the lost one
//! returns, if the node then has a link to spare.
//!
//! # Maintenance
//!
//! Before each round, `heartbeats` calls:
//!
//! 1. [`Membership::retire_links`], which drops the links that `rewire` has replaced.
//! 2. [`Membership::find_links`], which adds links if there are too few, as when a lost neighbour's
//!    list had no live node. It draws on the *sample*, the random nodes that `sample` maintains.
//! 3. [`Membership::drop_redundant_link`], which drops a link that both ends can spare.
//!
//! After a change of links, [`Membership::reset_trickle`] makes rounds more frequent for a while.

use smallvec::SmallVec;

use super::Membership;
use super::peer_list::PeerList;
use super::peers::{LinkHistory, Peer, PeerStatus, rtt_allowance};
use crate::config::Encryption;
use crate::datagram::frame::Frame;
use crate::effects::Effects;
use crate::ids::link::LinkState;
use crate::ids::set::mix;
use crate::ids::{NodeId, PeerAddr};
use crate::report::Event;
use crate::time::{Monotonic, timers};

mod heartbeats;

/// Overlay state that is not specific to one peer.
#[derive(Debug, Default)]
pub(super) struct Overlay {
    /// The number of configured links, including those whose peer has since left.
    pub(crate) configured_degree: usize,
    /// The neighbour list that this node advertises.
    list: PeerList,
    /// Whether this node has a link to spare, as advertised with `list`.
    list_spare: bool,
    /// Incremented whenever `list` or `list_spare` changes.
    version: u32,
    /// The bytes of neighbour lists sent since the current round of heartbeats began.
    list_bytes_sent: usize,
    /// The last neighbour that was sent the list in a round of heartbeats.
    last_list_recipient: Option<NodeId>,
    /// After a rewiring, the old links to drop once the new ones are established.
    links_to_retire: Vec<NodeId>,
    /// False if no neighbour is a stand-in, which saves a scan for each new link.
    may_have_stand_ins: bool,
}

/// A node looks for more links if it has fewer than this, and fewer than were configured.
const LINKS_MIN: usize = 2;

impl Overlay {
    pub(super) fn new(configured_degree: usize) -> Self {
        Self { configured_degree, ..Self::default() }
    }

    pub(super) fn set_list(&mut self, list: PeerList, version: u32) {
        self.list = list;
        self.version = version;
    }

    /// Makes all neighbours get the list again, because their spare flags have changed.
    pub(super) fn resend_list(&mut self) {
        self.version += 1;
    }
}

/// Sorts neighbours, each given with its degree, into the order of the advertised list.
pub(super) fn ordered_for_healing(
    links: impl Iterator<Item = (usize, PeerAddr)>,
) -> SmallVec<(usize, PeerAddr), 8> {
    let mut links: SmallVec<_, 8> = links.collect();
    // Highest degree first. Node numbers break ties, so that the list is stable.
    links.sort_by_key(|(degree, peer)| (std::cmp::Reverse(*degree), peer.node));
    // The two with the highest degree go at the ends, where healing does not raise a node's degree.
    if links.len() > 2 {
        links[1..].rotate_left(1);
    }
    links
}

impl Membership {
    /// Handles a neighbour dropping the link.
    pub(crate) fn on_unlink(&mut self, fx: &mut Effects, from: NodeId) {
        if self.peers.get(from).is_some_and(Peer::is_linked) {
            self.drop_link(fx, from);
            self.reset_trickle(fx);
        }
    }

    /// Handles a neighbour leaving the network.
    pub(crate) fn on_leave(&mut self, fx: &mut Effects, from: NodeId) {
        let status = self.peers.get(from).map(|peer| peer.status);
        if matches!(status, None | Some(PeerStatus::Contact | PeerStatus::Removed)) {
            return;
        }
        fx.events.push(Event::PeerLeft { node: from });
        self.set_status(fx, from, PeerStatus::Removed);
        if let Some(peer) = self.peers.get_mut(from) {
            peer.configured = false;
        }
        self.link_around_lost(fx, from);
        self.reset_trickle(fx);
    }

    /// Drops the link to a live neighbour, and notifies it.
    pub(super) fn unlink(&mut self, fx: &mut Effects, node: NodeId) {
        if let Some(peer) = self.peers.get(node) {
            fx.send(peer.addr.node, &Frame::Unlink);
        }
        self.drop_link(fx, node);
    }

    /// Turns a neighbour into a contact, without notifying it.
    fn drop_link(&mut self, fx: &mut Effects, node: NodeId) {
        // A configured link that is dropped as surplus stays configured, so that it is restored
        // when the extra links go. Otherwise a ring would not regain its original shape.
        let is_surplus = self.peers.linked().count() > self.overlay.configured_degree;
        let Some(peer) = self.peers.get_mut(node) else { return };
        peer.history = LinkHistory { unlinked_at: Some(fx.now), ..LinkHistory::default() };
        if !is_surplus {
            peer.configured = false;
        }
        fx.counters.links_dropped += 1;
        fx.events.push(Event::LinkDropped { node });
        self.set_status(fx, node, PeerStatus::Contact);
    }

    /// Links to the nodes before and after this node in a lost neighbour's list. Skips nodes that
    /// are known to be gone, or that recently failed to answer.
    pub(super) fn link_around_lost(&mut self, fx: &mut Effects, lost: NodeId) {
        if let Some(cluster) = &mut self.cluster {
            cluster.near.asked.clear();
        }

        let Some(peer) = self.peers.get(lost) else { return };
        let chain = peer.neighbours.to_vec();
        if let Some(own_index) = chain.iter().position(|it| it.node == fx.config.node) {
            // Pick one node on each side. Those nodes apply the same rule, so both ends request the
            // same link.
            let before = chain[..own_index].iter().rev().find(|it| self.may_answer(fx, it.node));
            let after = chain[own_index + 1..].iter().find(|it| self.may_answer(fx, it.node));
            for next in before.into_iter().chain(after) {
                self.request_stand_in(fx, *next, lost);
            }
        }
    }

    /// Whether a node may answer a link request: it is not known to be gone, and has not ignored a
    /// request recently.
    pub(super) fn may_answer(&self, fx: &Effects, node: NodeId) -> bool {
        let memory = fx.config.timing.unlinked_memory;
        node != fx.config.node
            && self.peers.get(node).is_none_or(|peer| match peer.status {
                PeerStatus::Lost { .. } | PeerStatus::Removed => false,
                PeerStatus::Contact => {
                    let timed_out_recently = peer.history.unanswered
                        && peer.history.unlinked_at.is_some_and(|at| fx.now.since(at) < memory);
                    !timed_out_recently
                }
                _ => true,
            })
    }

    /// Requests a link to `addr` as a replacement for `lost`. If the link replaces no peer, pass
    /// this node's own number as `lost`.
    pub(super) fn request_stand_in(&mut self, fx: &mut Effects, addr: PeerAddr, lost: NodeId) {
        // A leaving node has already sent `Leave`, so a new neighbour would declare it dead.
        if !fx.config.spreading.healing || self.is_saturated() || self.leaving.is_some() {
            return;
        }
        if self.peers.get(addr.node).is_some_and(|peer| peer.is_linked() || peer.is_lost()) {
            return;
        }

        let until = self.link_request_deadline(fx);
        let peer = self.peers.ensure(addr, fx.now);
        peer.history.stand_in_for = Some(lost);
        self.overlay.may_have_stand_ins = true;
        // `cluster` may drop links that are marked as random. A link that replaces no peer is not
        // marked, because it may be all that joins two components of the overlay.
        let replaces_peer = lost != fx.config.node;
        peer.history.is_random = replaces_peer;
        peer.configured = false;

        let was_silent = peer.history.unanswered || self.sample.lost.contains(addr.node);
        self.join(fx, addr.node, until);
        // Heartbeats repeat the request. The heartbeats are not sped up for a node that failed to
        // answer before: when few nodes survive, dead ones are asked repeatedly.
        if !was_silent {
            self.reset_trickle(fx);
        }
    }

    /// When a link request times out. The peer's RTT is usually unknown, so the longest known RTT
    /// is added for each round trip: the handshake, the key exchange if any, and the request.
    pub(super) fn link_request_deadline(&self, fx: &Effects) -> Monotonic {
        // A peer that is gone is never measured again, so its last RTT may reflect a pause that
        // ended long ago. Such a peer is considered only if this node has no neighbour.
        let is_isolated = self.is_isolated();
        let is_considered =
            |peer: &&Peer| is_isolated || !(peer.is_lost() || peer.status == PeerStatus::Removed);
        let longest_rtt =
            self.peers.iter().filter(is_considered).map(|it| rtt_allowance(fx, it.addr.node)).max();
        let round_trips = if fx.sessions.encryption() == Encryption::Off { 2 } else { 3 };
        fx.now + fx.config.timing.stand_in_timeout + longest_rtt.unwrap_or_default() * round_trips
    }

    /// Requests a link to a peer, with a timeout at `until`.
    pub(super) fn join(&mut self, fx: &mut Effects, node: NodeId, until: Monotonic) {
        let Some(peer) = self.peers.get_mut(node) else { return };
        // Measure the peer's silence from now.
        peer.silent_since = fx.now;
        peer.begin_link(fx.now);
        fx.counters.links_made += 1;
        fx.events.push(Event::LinkMade { node });
        self.set_status(fx, node, PeerStatus::Joining { until });
        self.due.at(until);
        // The first heartbeat asks for the link.
        self.send_heartbeat(fx, node);
    }

    /// Requests the configured links that were dropped as surplus.
    pub(super) fn restore_configured_links(&mut self, fx: &mut Effects) {
        let until = self.link_request_deadline(fx);
        let is_dropped = |peer: &&Peer| peer.configured && peer.status == PeerStatus::Contact;
        let dropped = self.peers.iter().filter(is_dropped).map(|peer| peer.addr.node);
        for node in dropped.collect::<Vec<NodeId>>() {
            self.join(fx, node, until);
            self.reset_trickle(fx);
        }
    }

    /// Drops the stand-ins of neighbours that have returned, while this node is above its target
    /// degree.
    pub(super) fn retire_stand_ins(&mut self, fx: &mut Effects) {
        if !self.overlay.may_have_stand_ins {
            return;
        }
        self.overlay.may_have_stand_ins =
            self.peers.iter().any(|peer| peer.history.stand_in_for.is_some());
        let is_alive = |node| self.peers.get(node).is_some_and(|p| p.status == PeerStatus::Alive);
        let stand_ins =
            self.peers.linked().filter(|p| p.history.stand_in_for.is_some_and(is_alive));
        for stand_in in stand_ins.map(|peer| peer.addr.node).collect::<Vec<NodeId>>() {
            if self.peers.linked().count() > self.target_degree() && !self.must_keep(stand_in) {
                self.unlink(fx, stand_in);
            }
        }
    }

    /// Requests links if there are too few: configured ones first, then to random nodes.
    pub(super) fn find_links(&mut self, fx: &mut Effects) {
        if self.peers.linked().count() < self.overlay.configured_degree {
            self.restore_configured_links(fx);
        }
        if self.random_links().is_some() {
            // `cluster` picks this node's neighbours.
            self.request_links(fx);
            self.maintain_near_links(fx);
        } else {
            self.request_links_from_sample(fx);
        }
    }

    /// The fewest links that this node should have; see [`LINKS_MIN`].
    pub(crate) fn links_min(&self) -> usize {
        self.overlay.configured_degree.min(LINKS_MIN)
    }

    /// Requests links to nodes of the sample, if this node has too few.
    fn request_links_from_sample(&mut self, fx: &mut Effects) {
        // A link request is overdue once `liveness` has stopped flow control from waiting for it.
        // It still counts as a link, since the peer may yet answer. But if this node has only
        // overdue requests, all those peers may be dead, so it counts as having no links.
        let is_overdue =
            |peer: &Peer| matches!(peer.status, PeerStatus::Joining { .. }) && !peer.awaited;
        let are_all_overdue = self.peers.linked().all(is_overdue);
        let linked = if are_all_overdue { 0 } else { self.peers.linked().count() };
        let wanted = self.links_min();
        if linked >= wanted || self.sample.list.is_empty() {
            return;
        }

        // The links stand in for a lost neighbour, if any, and are dropped when it returns.
        let is_gone = |peer: &&Peer| peer.configured && (peer.is_lost() || is_overdue(peer));
        let lost = self.peers.iter().find(is_gone);
        let lost = lost.map_or(fx.config.node, |peer| peer.addr.node);

        // Half of the sample may be dead too, so ask twice as many nodes as are missing.
        for _ in 0..(wanted - linked) * 2 {
            // Recompute the candidates each time, because the previous pick is now linked.
            let candidates: Vec<PeerAddr> = self
                .sample
                .list
                .iter()
                .filter(|peer| self.may_answer(fx, peer.node))
                .filter(|peer| !self.peers.get(peer.node).is_some_and(Peer::is_linked))
                .collect();
            if candidates.is_empty() {
                return;
            }
            let pick = timers::below(&mut fx.rng, candidates.len());
            self.request_stand_in(fx, candidates[pick], lost);
        }
    }

    /// Drops one link that neither end needs and whose ends share another neighbour. Of the three
    /// links of such a triangle, only the one with the highest [`rank`] may be dropped. All nodes
    /// agree on the ranks, so the network stays connected even if they all do this at once: the
    /// remaining links include the relative neighbourhood graph (Toussaint 1980), which contains a
    /// spanning tree.
    fn drop_redundant_link(&mut self, fx: &mut Effects) {
        let me = fx.config.node;
        let is_alive = |peer: &&Peer| peer.link_state() == Some(LinkState::Alive);
        let alive = || self.peers.iter().filter(is_alive);
        let has_link_to_spare = || alive().count() > self.target_degree();
        let are_all_alive = || self.peers.linked().count() == alive().count();
        if !fx.config.spreading.healing || !has_link_to_spare() || !are_all_alive() {
            return;
        }

        let ranks_highest_in_triangle = |peer: &&Peer| {
            let link_rank = rank(me, peer.addr.node);
            alive().any(|third| {
                // Both other nodes must report the triangle. This link must have the highest rank,
                // because another node may be dropping a link at the same time.
                let is_triangle = peer.neighbours.contains(third.addr.node)
                    && third.neighbours.contains(peer.addr.node);
                is_triangle
                    && rank(me, third.addr.node) < link_rank
                    && rank(third.addr.node, peer.addr.node) < link_rank
            })
        };

        let redundant = alive()
            // The other end must have a link to spare, and not be a fixed or a needed near peer.
            .filter(|peer| peer.spare && !self.must_keep(peer.addr.node))
            .filter(ranks_highest_in_triangle)
            // Configured links are dropped last.
            .max_by_key(|peer| (!peer.configured, rank(me, peer.addr.node)))
            .map(|peer| peer.addr.node);
        if let Some(node) = redundant {
            self.unlink(fx, node);
        }
    }

    /// Adds configured links to these peers.
    pub(crate) fn link(&mut self, fx: &mut Effects, peers: &[PeerAddr]) {
        let until = fx.now + fx.config.timing.first_contact_timeout;
        let me = fx.config.node;
        for addr in peers.iter().filter(|peer| peer.node != me && peer.node != NodeId(0)) {
            let was_linked = self.peers.get(addr.node).is_some_and(Peer::is_linked);
            let peer = self.peers.ensure(*addr, fx.now);
            peer.configured = true;
            peer.history.stand_in_for = None;
            peer.history.unlinked_at = None;
            if was_linked {
                self.report_link(addr.node);
            } else {
                self.join(fx, addr.node, until);
            }
        }

        // The degree does not fall when a neighbour leaves, so a new link first fills that vacancy.
        let configured = self.peers.iter().filter(|peer| peer.configured).count();
        self.overlay.configured_degree = self.overlay.configured_degree.max(configured);
        self.reset_trickle(fx);
    }

    /// Replaces the neighbours with these peers. The old links stay until the new ones are
    /// established.
    pub(crate) fn rewire(&mut self, fx: &mut Effects, peers: &[PeerAddr]) {
        let kept = |node: NodeId| peers.iter().any(|peer| peer.node == node);
        // A rewiring replaces one that is not finished yet.
        self.overlay.links_to_retire.clear();
        self.retain_fixed(peers);

        for peer in self.peers.iter_mut().filter(|peer| !kept(peer.addr.node)) {
            peer.configured = false;
            if peer.is_linked() {
                self.overlay.links_to_retire.push(peer.addr.node);
            }
            // A lost peer that is no longer configured must not become a neighbour when it returns.
            if peer.is_lost() {
                peer.status = PeerStatus::Contact;
                peer.history.unlinked_at = Some(fx.now);
            }
        }

        // A pending link carries messages only while it is configured. Report the links again, so
        // that broadcast stops using the old ones that were never established.
        self.peers.nodes().into_iter().for_each(|node| self.report_link(node));
        self.link(fx, peers);
        // `link` never lowers the degree.
        self.overlay.configured_degree = peers.len();
    }

    /// After a rewiring, drops the old links once the new ones are established.
    fn retire_links(&mut self, fx: &mut Effects) {
        let has_pending_link = self
            .peers
            .linked()
            .any(|peer| peer.configured && matches!(peer.status, PeerStatus::Joining { .. }));
        if has_pending_link {
            return;
        }
        for node in std::mem::take(&mut self.overlay.links_to_retire) {
            // The peer may have died, or been configured again, in the meantime.
            if self.peers.get(node).is_some_and(|peer| peer.is_linked() && !peer.configured) {
                self.unlink(fx, node);
            }
        }
    }

    /// Starts leaving the network. The neighbours heal the overlay at once. They are sent the
    /// messages that they lack until [`Node::has_left`](crate::Node::has_left) returns true, at the
    /// latest after `leave_timeout`.
    pub(crate) fn leave(&mut self, fx: &mut Effects) {
        if self.leaving.is_some() {
            return;
        }
        let until = fx.now + fx.config.timing.leave_timeout;
        self.leaving = Some(until);
        self.due.at(until);
        // The neighbours connect in a chain in the order of this list, so it must be current.
        self.update_list();
        self.send_leave(fx);
    }

    /// Sends `Leave` to the neighbours, with the order in which they should connect in a chain.
    pub(super) fn send_leave(&self, fx: &mut Effects) {
        let neighbours = fx.outbox.encode(&Frame::Neighbours(self.overlay.neighbours()));
        let leave = fx.outbox.encode(&Frame::Leave);
        for peer in self.peers.linked() {
            fx.outbox.put(peer.addr.node, neighbours);
            fx.outbox.put(peer.addr.node, leave);
        }
    }
}

/// A link's position in an unbiased order that all nodes agree on.
fn rank(a: NodeId, b: NodeId) -> (u64, NodeId, NodeId) {
    let (low, high) = (a.min(b), a.max(b));
    // The pair is hashed, or links between high node numbers would always be the ones dropped.
    (mix(u64::from(low.0) << 32 | u64::from(high.0)), low, high)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use crate::datagram::frame::Frame;
    use crate::testing::network::{TestNetwork, addr};

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn departed_peer_does_not_extend_link_requests() {
        let mut network = TestNetwork::with_links(3, &[(1, 2), (1, 3)]);
        network.run(SECOND * 5);
        let timeout = |network: &mut TestNetwork| {
            let node = network.node(1);
            node.membership.link_request_deadline(&node.fx).since(node.fx.now)
        };
        let usual = timeout(&mut network);
        let fx = &mut network.node(1).fx;
        // A 4 s RTT to node 3 adds two round trips to the timeout, but only until node 3 leaves.
        fx.sessions.on_rtt_sample(fx.now, addr(3).node, SECOND * 4);
        assert_eq!(timeout(&mut network), usual + SECOND * 8);
        network.feed(1, 3, &[Frame::Leave]);
        assert_eq!(timeout(&mut network), usual);
    }

    #[test]
    fn ring_closes_after_leave() {
        let mut network = TestNetwork::ring(6);
        network.run(SECOND * 5);
        let now = network.now();
        network.node(3).leave(now);
        network.run(SECOND / 10);
        assert!(network.nodes[2].as_ref().unwrap().has_left(network.now()));
        network.kill(3);
        network.run(SECOND);
        assert_eq!(network.neighbours(2), vec![1, 4]);
        assert_eq!(network.neighbours(4), vec![2, 5]);
    }

    #[test]
    fn ring_closes_after_immediate_leave() {
        let mut network = TestNetwork::ring(6);
        let now = network.now();
        network.node(3).leave(now);
        network.run(SECOND / 10);
        network.kill(3);
        network.run(SECOND);
        assert_eq!(network.neighbours(2), vec![1, 4]);
        assert_eq!(network.neighbours(4), vec![2, 5]);
    }

    #[test]
    fn restart_restores_links_and_messages() {
        let mut network = TestNetwork::ring(6);
        network.run(SECOND * 5);
        // Node 3 crashes and the ring closes around it. After its restart, node 3 has both
        // messages, and the link between nodes 2 and 4 is gone again.
        network.send(1, "before");
        network.kill(3);
        network.run(SECOND * 8);
        network.send(1, "meanwhile");
        network.run(SECOND);
        assert_eq!(network.neighbours(2), vec![1, 4]);
        let incarnation = 2;
        network.start(3, incarnation, &[2, 4]);
        network.run(SECOND * 5);
        assert_eq!(network.stored_count(3), 2);
        assert_eq!(network.neighbours(2), vec![1, 3]);
        assert_eq!(network.neighbours(4), vec![3, 5]);
    }

    #[test]
    fn list_ends_have_highest_degree() {
        // Node 1 has four neighbours; 2 has five links, 3 has four, 4 and 5 have two each.
        let links = [
            (1, 2),
            (1, 3),
            (1, 4),
            (1, 5),
            (2, 6),
            (2, 7),
            (2, 8),
            (2, 9),
            (3, 6),
            (3, 7),
            (3, 8),
            (4, 6),
            (5, 7),
        ];
        let mut network = TestNetwork::with_links(9, &links);
        network.run(SECOND * 10);
        network.node(1).membership.update_list();
        let list: Vec<u32> =
            network.node(1).membership.overlay.list.iter().map(|peer| peer.node.0).collect();
        assert_eq!((list[0], list[3]), (2, 3), "{list:?}");
    }

    #[test]
    fn isolated_node_relinks_from_sample() {
        let sample = |config: &mut crate::Config| {
            config.sample = (1..=8).map(addr).filter(|peer| peer.node != config.node).collect();
        };
        let links: Vec<(u32, u32)> = (1..=8).map(|n| (n, n % 8 + 1)).collect();
        let mut network = TestNetwork::with(8, &links, sample);
        network.run(SECOND * 5);
        // The survivors form two separate pairs, 8-1 and 4-5, which must find each other.
        for node in [2, 3, 6, 7] {
            network.kill(node);
        }
        network.run(SECOND * 10);
        network.send(1, "banana");
        network.run(SECOND * 2);
        assert_eq!([1, 4, 5, 8].map(|node| network.stored_count(node)), [1; 4]);
    }

    #[test]
    fn triangle_drops_exactly_one_link() {
        let mut network = TestNetwork::with_links(3, &[(1, 2), (2, 3)]);
        network.run(SECOND * 2);
        for node in 1..=3 {
            network.node(node).membership.overlay.configured_degree = 1;
        }
        let now = network.now();
        network.node(1).link(now, &[addr(3)]);
        // `link` raised the degree. Lower it again, so that every node has a link to spare.
        network.node(1).membership.overlay.configured_degree = 1;
        network.run(SECOND * 10);
        let links: usize = (1..=3).map(|node| network.neighbours(node).len()).sum();
        assert_eq!(links, 4, "two links have four ends");
    }

    #[test]
    fn rewiring_loses_no_messages() {
        let mut network = TestNetwork::ring(6);
        network.run(SECOND * 3);
        network.send(1, "before");
        let now = network.now();
        // 1-3-5-2-4-6-1 instead of 1-2-3-4-5-6-1.
        for (node, links) in
            [(1, [3, 6]), (2, [4, 5]), (3, [1, 5]), (4, [2, 6]), (5, [2, 3]), (6, [1, 4])]
        {
            network.node(node).rewire(now, &links.map(addr));
        }
        network.send(4, "meanwhile");
        network.run(SECOND * 5);
        assert_eq!((1..=6).map(|node| network.stored_count(node)).collect::<Vec<_>>(), vec![2; 6]);
        assert_eq!(network.neighbours(1), vec![3, 6]);
        assert_eq!(network.neighbours(5), vec![2, 3]);
    }

    #[test]
    fn separate_components_merge() {
        let sample = |config: &mut crate::Config| {
            config.sample = (1..=6).map(addr).filter(|peer| peer.node != config.node).collect();
        };
        let two_rings = [(1, 2), (2, 3), (3, 1), (4, 5), (5, 6), (6, 4)];
        let mut network = TestNetwork::with(6, &two_rings, sample);
        network.run(SECOND * 5);
        // Shuffles reveal the other ring, and some node links to it.
        network.run(SECOND * 50);
        let across = (1..=3).flat_map(|node| network.neighbours(node)).filter(|n| *n > 3).count();
        assert!(across > 0);
        network.send(1, "apple");
        network.run(SECOND / 10);
        assert_eq!(network.stored_count(5), 1, "the flood reaches the other ring");
    }

    #[test]
    fn list_is_resent_only_on_change() {
        let mut network = TestNetwork::ring(4);
        let lists_sent = std::rc::Rc::new(std::cell::Cell::new(0));
        let count = lists_sent.clone();
        network.filter = Box::new(move |_, _, frames| {
            let lists = frames.iter().filter(|frame| matches!(frame, Frame::Neighbours(_))).count();
            count.set(count.get() + lists);
            true
        });
        network.run(SECOND * 10);
        assert!(lists_sent.take() > 0);
        network.run(SECOND * 60);
        assert_eq!(lists_sent.take(), 0, "every list was acknowledged");
        let now = network.now();
        network.node(1).link(now, &[addr(3)]);
        network.run(SECOND * 10);
        assert!(lists_sent.take() > 0);
    }

    #[test]
    fn full_node_refuses_link() {
        let mut network =
            TestNetwork::with(3, &[(1, 2)], |config| config.limits_mut().neighbours_max = 1);
        network.run(SECOND);
        let now = network.now();
        network.node(3).link(now, &[addr(1)]);
        network.run(SECOND);
        assert_eq!(network.neighbours(1), vec![2]);
        assert!(network.node(1).status().counters.limit_neighbours_refused > 0);
        assert_eq!(network.neighbours(3), Vec::<u32>::new());
    }
}
