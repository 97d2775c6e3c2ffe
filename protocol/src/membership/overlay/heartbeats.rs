//! Sending and receiving heartbeats and neighbour lists.
//!
//! A heartbeat says that its sender regards the receiver as a neighbour. It carries the version of
//! the sender's neighbour list, and how long ago the sender heard from the receiver, which reveals
//! one-way links. The neighbour list accompanies heartbeats until the neighbour acknowledges its
//! version. A very long list goes to only a few neighbours per round.
//!
//! Each round also sends the *component id*, by which `partition` detects a split overlay, and asks
//! broadcast to add a *summary* of its message ids. A link is *confirmed* while there is evidence
//! that the peer hears this node; see `liveness`.

use std::time::Duration;

use super::{Overlay, ordered_for_healing};
use crate::datagram::frame::{Frame, Heartbeat, Neighbours};
use crate::datagram::outbox::is_loopback;
use crate::effects::Effects;
use crate::ids::NodeId;
use crate::membership::Membership;
use crate::membership::peers::{Peer, PeerStatus, rtt_allowance};
use crate::report::Event;
use crate::time::Monotonic;

/// The budget for neighbour lists in one round of heartbeats; at least one list is always sent.
/// Without it, a node with a thousand neighbours would send megabytes after each change of its
/// links, and its heartbeats would be lost in the burst.
const LIST_BYTES_PER_ROUND: usize = 64 << 10;

impl Overlay {
    /// Builds the heartbeat frame for a peer.
    fn heartbeat_to(&self, peer: &Peer, now: Monotonic) -> Frame<'static> {
        let heard = peer.last_heard.map(|at| now.since(at).as_millis());
        Frame::Beat(Heartbeat {
            asking: matches!(peer.status, PeerStatus::Joining { .. }),
            version: self.version,
            seen: peer.neighbours_version,
            heard: heard.map(|millis| u32::try_from(millis).unwrap_or(u32::MAX)),
        })
    }

    /// The neighbour list that this node advertises.
    pub(super) fn neighbours(&self) -> Neighbours {
        let list = self.list.to_vec();
        Neighbours { version: self.version, spare: self.list_spare, list }
    }

    /// Whether a peer needs the neighbour list. The list is resent until the peer acknowledges this
    /// version. A peer that has never been heard from (incarnation 0) gets no list.
    fn needs_list(&self, peer: &Peer) -> bool {
        peer.seen_version != self.version && peer.incarnation > 0
    }

    /// Charges a list of `bytes` to this round's budget, and returns whether it may be sent. After
    /// one refusal, all further lists wait for the next round.
    fn reserve_list_bytes(&mut self, bytes: usize) -> bool {
        let fits =
            self.list_bytes_sent == 0 || self.list_bytes_sent + bytes <= LIST_BYTES_PER_ROUND;
        self.list_bytes_sent =
            if fits { self.list_bytes_sent + bytes } else { LIST_BYTES_PER_ROUND };
        fits
    }
}

impl Membership {
    /// Maintains the links and sends a round of heartbeats, if one is due.
    pub(in crate::membership) fn tick_heartbeats(&mut self, fx: &mut Effects) {
        if self.leaving.is_some() {
            return;
        }

        let max = fx.config.timing.summary_interval_max;
        if self.trickle.fire(fx.now, max, &mut fx.rng) {
            // Change the links first, so that this round already announces the change.
            self.retire_links(fx);
            self.find_links(fx);
            self.drop_redundant_link(fx);
            self.prune_overlay(fx);
            self.update_list();

            self.renew_component(fx);
            self.send_heartbeats(fx);
            self.probe_dead_indirectly(fx);
            self.shuffle_with_heartbeats(fx);
        }
        self.due.at(self.trickle.next());
    }

    /// Sends each neighbour a heartbeat and the component id.
    ///
    /// Heartbeats bypass the outbox's limit on control frames, because a neighbour that misses them
    /// suspects this node.
    fn send_heartbeats(&mut self, fx: &mut Effects) {
        let component = fx.outbox.encode(&Frame::Component(self.component(fx.now)));
        for peer in self.peers.linked() {
            let node = peer.addr.node;
            let heartbeat = fx.outbox.encode(&self.overlay.heartbeat_to(peer, fx.now));
            fx.outbox.put(node, heartbeat);
            // A peer that has never been heard from may not exist, so it gets only the heartbeat.
            if peer.incarnation > 0 {
                fx.outbox.put(node, component);
                self.needs_summary.push(node);
            }
        }
        self.send_lists(fx);
        self.measure_paths(fx);
        self.ask_names(fx);
    }

    /// Learns the RTT of all neighbours before it is needed.
    fn measure_paths(&mut self, fx: &mut Effects) {
        // Distances are compared, so all of them must be up to date.
        let is_in_doubt =
            |peer: &Peer| peer.rtt_schedule.doubts_distance(fx.sessions.rtt(peer.addr.node));
        let compares = self.random_links().is_some() && self.peers.linked().any(is_in_doubt);

        for peer in self.peers.iter_mut().filter(|peer| peer.is_linked()) {
            let node = peer.addr.node;
            let is_loopback = is_loopback(peer.addr.addr);
            // Without a session, the timestamp would be queued until the handshake completes, which
            // would inflate the RTT.
            if peer.rtt_schedule.is_awaited(fx.now) || fx.sessions.addr_of(node).is_none() {
                continue;
            }

            let rtt = fx.sessions.rtt(node);
            let needs_rtt =
                peer.rtt_schedule.on_heartbeat(fx, node, is_loopback, self.cluster.is_some())
                    || compares;
            if !needs_rtt {
                continue;
            }

            fx.send_timestamp(node);
            // On loopback, an unanswered first timestamp was probably lost, not delayed. It is
            // therefore repeated with every heartbeat.
            let repeats_at_once = is_loopback && rtt.latest().is_none();
            if !repeats_at_once {
                peer.rtt_schedule.on_measurement_sent(fx.now, rtt, &fx.config.timing);
            }
        }
    }

    /// Measures all neighbours' RTTs at once, after the estimates have been discarded.
    pub(crate) fn measure_paths_again(&mut self, fx: &mut Effects) {
        self.peers.iter_mut().for_each(|peer| peer.rtt_schedule = Default::default());
        self.measure_paths(fx);
    }

    /// Sends the neighbour list to the neighbours that have not acknowledged it. Each round
    /// continues after the previous round's last recipient, so that neighbours that never
    /// acknowledge cannot starve the others.
    fn send_lists(&mut self, fx: &mut Effects) {
        self.overlay.list_bytes_sent = 0;
        let outdated = self.peers.linked().filter(|peer| self.overlay.needs_list(peer));
        let mut nodes: Vec<NodeId> = outdated.map(|peer| peer.addr.node).collect();
        if nodes.is_empty() {
            return;
        }
        let next = nodes.partition_point(|node| Some(*node) <= self.overlay.last_list_recipient);
        nodes.rotate_left(next);

        let list_frame = fx.outbox.encode(&Frame::Neighbours(self.overlay.neighbours()));
        for node in nodes {
            if !self.overlay.reserve_list_bytes(list_frame.len()) {
                return;
            }
            self.overlay.last_list_recipient = Some(node);
            if self.must_keep(node) {
                fx.send(node, &Frame::Neighbours(self.neighbours_for(node)));
            } else {
                fx.outbox.put(node, list_frame);
            }
            self.advertise_to(fx, node);
        }
    }

    /// The neighbour list for one neighbour. The spare flag, which invites the neighbour to drop
    /// the link, is always false if this node must keep it.
    fn neighbours_for(&self, node: NodeId) -> Neighbours {
        let neighbours = self.overlay.neighbours();
        Neighbours { spare: neighbours.spare && !self.must_keep(node), ..neighbours }
    }

    /// Sends only a heartbeat, subject to the outbox's limit on control frames.
    pub(in crate::membership) fn send_heartbeat_only(&self, fx: &mut Effects, node: NodeId) {
        let Some(peer) = self.peers.get(node) else { return };
        fx.send(node, &self.overlay.heartbeat_to(peer, fx.now));
    }

    /// Sends an unscheduled heartbeat, with the neighbour list if the peer needs it.
    pub(super) fn send_heartbeat(&mut self, fx: &mut Effects, node: NodeId) {
        self.send_heartbeat_only(fx, node);
        let is_outdated = self.peers.get(node).is_some_and(|peer| self.overlay.needs_list(peer));
        if is_outdated && self.overlay.list_bytes_sent < LIST_BYTES_PER_ROUND {
            let list_frame = fx.outbox.encode(&Frame::Neighbours(self.neighbours_for(node)));
            if self.overlay.reserve_list_bytes(list_frame.len()) {
                fx.outbox.put(node, list_frame);
                self.advertise_to(fx, node);
            }
        }
    }

    /// Sends one neighbour an unscheduled heartbeat and the component id, and queues a summary.
    pub(in crate::membership) fn greet(&mut self, fx: &mut Effects, node: NodeId) {
        // Update the list only if this round's budget still allows sending it. A hub would
        // otherwise sort all its neighbours once for each neighbour that it greets.
        if self.overlay.list_bytes_sent < LIST_BYTES_PER_ROUND {
            self.update_list();
        }
        self.send_heartbeat(fx, node);
        fx.send(node, &Frame::Component(self.component(fx.now)));
        self.ask_name(fx, node);
        // A datagram may hold thousands of heartbeats: one summary answers them all.
        if self.needs_summary.last() != Some(&node) {
            self.needs_summary.push(node);
        }
        self.due.at(fx.now + fx.config.timing.suspect_after);
    }

    /// Rebuilds the advertised neighbour list, and increments its version if it changed.
    pub(super) fn update_list(&mut self) {
        let links = self.peers.linked().filter(|peer| peer.link_state().is_some());
        let links = ordered_for_healing(links.map(|it| (it.neighbours.len(), it.public_addr())));
        let spare = links.len() > self.target_degree();
        let list = links.iter().map(|(_, peer)| *peer);
        if !list.clone().eq(self.overlay.list.iter()) || spare != self.overlay.list_spare {
            self.overlay.list = list.collect();
            self.overlay.list_spare = spare;
            self.overlay.version += 1;
        }
    }

    /// Handles a heartbeat, by which a peer maintains or requests a link.
    pub(crate) fn on_heartbeat(&mut self, fx: &mut Effects, from: NodeId, heartbeat: &Heartbeat) {
        if self.leaving.is_some() {
            return;
        }
        let Some(peer) = self.peers.get_mut(from) else { return };

        let heard = heartbeat.heard.map(|millis| Duration::from_millis(millis.into()));
        let timing = &fx.config.timing;
        // How long ago the peer heard this node, if that is within the suspicion timeout.
        let recently_heard =
            heard.filter(|ago| *ago < timing.suspect_after + rtt_allowance(fx, from));
        // The link is confirmed only if the peer heard this node after it became unconfirmed.
        let confirms_link = recently_heard
            .is_some_and(|ago| peer.unconfirmed_since.is_none_or(|since| fx.now - ago >= since));

        let is_new_link = match peer.status {
            PeerStatus::Joining { .. } => {
                peer.begin_link(fx.now);
                self.set_status(fx, from, PeerStatus::Alive);
                self.retire_stand_ins(fx);
                true
            }
            // `on_heard` has probed the peer, and the answer will confirm the link.
            PeerStatus::Lost { .. } if !confirms_link => return,
            // This incarnation has left, so the heartbeat is a delayed one.
            PeerStatus::Removed => return,
            PeerStatus::Contact => {
                if !self.accept(fx, from, heartbeat.asking) {
                    return;
                }
                true
            }
            _ => false,
        };
        if confirms_link {
            self.confirm_link(fx, from);
        }

        let Some(peer) = self.peers.get_mut(from) else { return };
        // Record the version only after the link is accepted, so that a refused peer's
        // acknowledgement is ignored.
        peer.seen_version = heartbeat.seen;

        if recently_heard.is_none() && peer.unconfirmed_since.is_none() {
            // The peer has not heard this node recently, so the link may work in one direction
            // only.
            peer.unconfirm_link(fx.now);
            let target = peer.addr;
            // The answer confirms the link again within one round trip.
            fx.send(from, &Frame::Probe { on_behalf_of: None });
            fx.counters.probes_sent += 1;
            self.due.at(fx.now + fx.config.timing.suspect_after);
            self.report_link(from);
            // If other nodes vouch for the peer, only this link is faulty, and senders need not
            // wait for it.
            self.probe_indirectly(fx, target);
        }

        if is_new_link || heartbeat.asking {
            self.greet(fx, from);
        }
    }

    /// Accepts or refuses a link from a contact, and returns whether it was accepted. `asking` says
    /// that the heartbeat is an explicit link request.
    fn accept(&mut self, fx: &mut Effects, node: NodeId, asking: bool) -> bool {
        let Some(peer) = self.peers.get(node) else { return false };
        let memory = fx.config.timing.unlinked_memory;
        // A heartbeat that was in flight when the link was dropped must not restore it.
        let was_just_dropped = peer.history.unlinked_at.is_some_and(|at| fx.now.since(at) < memory);
        // On a slow path, the answer to this node's own link request may arrive after the request
        // has timed out. Such an answer is accepted.
        let is_late_answer = peer.history.unanswered && self.random_links().is_some();
        let is_stale = was_just_dropped && !is_late_answer && !asking;

        let full = self.peers.linked().count() >= fx.config.limits.neighbours_max;
        if full {
            fx.counters.limit_neighbours_refused += 1;
        }
        let saturated = self.is_saturated() && !self.is_fixed(node);
        if full || saturated || is_stale {
            fx.send(peer.addr.node, &Frame::Unlink);
            return false;
        }

        fx.counters.links_made += 1;
        fx.events.push(Event::LinkMade { node });
        // The peer may be unable to receive, so its request neither confirms the link nor makes
        // flow control wait for it again.
        if let Some(peer) = self.peers.get_mut(node) {
            peer.unconfirmed_since = Some(fx.now);
        }
        self.set_status(fx, node, PeerStatus::Alive);
        true
    }

    /// Stores a neighbour's list of its own neighbours.
    pub(crate) fn on_neighbours(&mut self, fx: &Effects, from: NodeId, theirs: &Neighbours) {
        let list_max = fx.config.limits.neighbours_max;
        if let Some(peer) = self.peers.get_mut(from).filter(|peer| peer.is_linked()) {
            let list = theirs.list.iter().take(list_max);
            let reporter = Some(peer.addr.addr);
            peer.neighbours = list.map(|entry| entry.reported_by(reporter)).collect();
            peer.reported_neighbours = None;
            peer.neighbours_version = theirs.version;
            peer.spare = theirs.spare;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::network::TestNetwork;

    const SECOND: Duration = Duration::from_secs(1);

    /// Node 1 is the hub; the others are linked to it alone.
    fn star(leaves: u32) -> TestNetwork {
        let links: Vec<(u32, u32)> = (2..=leaves + 1).map(|leaf| (1, leaf)).collect();
        TestNetwork::with(leaves + 1, &links, |config| config.limits_mut().neighbours_max = 2_000)
    }

    #[test]
    #[ignore = "slow"]
    fn large_hub_loses_no_heartbeats() {
        let mut network = star(800);
        network.run(SECOND * 5);
        assert_eq!(network.neighbours(1).len(), 800);
        network.kill(700);
        network.sent.clear();
        network.run(SECOND * 30);
        // The hub's suspicion of the dead node is the only one.
        assert_eq!(
            network.count_events(|_, event| matches!(event, Event::PeerSuspected { .. })),
            1
        );
        let dead =
            |event: &Event| matches!(event, Event::PeerDead { node } if *node == NodeId(700));
        assert_eq!(network.count_events(|node, event| node == 1 && dead(event)), 1);
        assert_eq!(network.count(|counters| counters.limit_control_dropped), 0);
        // Only datagrams with the hub's neighbour list are this long.
        let lists = network.sent.iter().filter(|(from, _, bytes)| *from == 1 && *bytes > 4_096);
        let bytes: usize = lists.map(|(.., bytes)| bytes).sum();
        // Rounds are at least half a second apart, except for a few after the death.
        let (mebibyte, rounds_max) = (1 << 20, 70);
        assert!(
            (mebibyte..rounds_max * LIST_BYTES_PER_ROUND).contains(&bytes),
            "{bytes} bytes of lists"
        );
    }

    #[test]
    #[ignore = "slow"]
    fn unacknowledged_lists_starve_no_neighbour() {
        // Leaves 2 to 41 never receive the list, and leaf 401 dies. The other 359 must get the
        // list.
        let mut network = star(400);
        network.filter = Box::new(|_, to, frames| {
            !(2..=41).contains(&to) || !frames.iter().any(|f| matches!(f, Frame::Neighbours(_)))
        });
        network.run(SECOND * 5);
        network.kill(401);
        network.run(SECOND * 60);
        let membership = &network.node(1).membership;
        let linked = membership.peers.linked();
        let others = linked.filter(|peer| peer.addr.node.0 > 41);
        let (seen, unseen): (Vec<&Peer>, Vec<&Peer>) =
            others.partition(|peer| peer.seen_version == membership.overlay.version);
        assert_eq!((seen.len(), unseen.len()), (359, 0));
    }

    #[test]
    fn list_budget_allows_at_least_one() {
        // Which of four lists, with these sizes in KiB, may be sent in one round of 64 KiB.
        let allowed = |lists: [usize; 4]| {
            let mut overlay = super::Overlay::default();
            lists.map(|kib| overlay.reserve_list_bytes(kib << 10))
        };
        assert_eq!(allowed([30, 30, 30, 1]), [true, true, false, false]);
        assert_eq!(allowed([70, 1, 1, 1]), [true, false, false, false]);
    }
}
