//! Failure detection for peers and links: suspicion, probes, and the return of lost peers.
//!
//! A neighbour that has been silent for a while is *suspected*. It is probed, directly and through
//! other neighbours, and declared dead only after a dozen unanswered probes: with 20 % loss, 36 %
//! of direct round trips fail, so three probes would give a false positive once in twenty times.
//! Any authenticated datagram from the suspect ends the suspicion. On a path whose RTT exceeds the
//! probe interval, suspicion waits one RTT longer, and the probes are spread over two more RTTs.
//!
//! A node whose own tick is late was suspended or starved of CPU. All its peers then appear silent,
//! so it restarts their timeouts instead of suspecting them. (SWIM, Das et al. 2002; Lifeguard,
//! Dadgar et al. 2018.)
//!
//! Links and nodes fail separately. If another node *vouches* for a suspect, by reporting that it
//! has just heard from it, the suspect is not declared dead, but a link that still carries nothing
//! is marked as cut. A link may also work in one direction only. Each heartbeat therefore says how
//! long ago its sender heard from its receiver, and a neighbour that does not hear this node is
//! also suspected, until there is evidence that it hears this node again. Such evidence *confirms*
//! the link (`confirm_link`). Dead peers and cut links are still probed, at growing intervals, or a
//! partition would never heal.
//!
//! A peer is *lost* if it is dead or its link is cut. A *stand-in* is a neighbour that replaces a
//! lost one; see `overlay`. Flow control *awaits* a link if it waits for the peer's
//! acknowledgements before it accepts more messages.
//!
//! A dead peer that others can hear becomes cut, and a cut peer that nobody hears becomes dead.

use std::ops::Range;

use super::Membership;
use super::peers::{Peer, PeerStatus, rtt_allowance};
use crate::datagram::frame::Frame;
use crate::effects::Effects;
use crate::ids::link::{LinkChange, LinkState};
use crate::ids::{Incarnation, NodeId, PeerAddr};
use crate::report::Event;
use crate::time::Monotonic;

mod lost;

/// What stopped working when a neighbour is lost.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Failure {
    Node,
    Link,
}

impl Peer {
    /// The period at whose end the peer is suspected. It runs from the peer's last datagram or, if
    /// that is earlier, from when the link became unconfirmed.
    pub(crate) fn suspicion_timer(&self, fx: &Effects) -> Range<Monotonic> {
        let start =
            self.unconfirmed_since.map_or(self.silent_since, |since| since.min(self.silent_since));
        start..start + fx.config.timing.suspect_after + rtt_allowance(fx, self.addr.node)
    }
}

impl Membership {
    /// Records a datagram from a peer. Returns false if it is from an earlier incarnation.
    pub(crate) fn on_heard(
        &mut self,
        fx: &mut Effects,
        sender: PeerAddr,
        incarnation: Incarnation,
    ) -> bool {
        match self.peers.get_mut(sender.node) {
            // Fast path: only the timestamps change.
            Some(peer)
                if peer.incarnation == incarnation
                    && peer.addr.addr == sender.addr
                    && !peer.is_suspected_or_lost() =>
            {
                peer.silent_since = fx.now;
                peer.last_heard = Some(fx.now);
                return true;
            }
            _ => {}
        }

        let peer = self.ensure_peer(fx, sender);
        // A late datagram from an earlier incarnation says nothing about the current one.
        if incarnation < peer.incarnation {
            return false;
        }

        peer.silent_since = fx.now;
        peer.last_heard = Some(fx.now);
        let before = peer.status;
        let was_confirmed = peer.unconfirmed_since.is_none();
        // Incarnation 0 means that the peer has not been heard from before, which is not a restart.
        let restarted = peer.incarnation != 0 && incarnation > peer.incarnation;

        // On first contact with a stand-in, the link request still needs a round trip after the
        // handshake, so restart its timeout.
        match &mut peer.status {
            PeerStatus::Joining { until } if peer.incarnation == 0 && !peer.configured => {
                *until = (*until).max(fx.now + fx.config.timing.stand_in_timeout);
            }
            _ => {}
        }

        peer.incarnation = incarnation;
        // The session has already verified this address.
        peer.addr.addr = sender.addr;
        if restarted {
            self.on_peer_restart(sender.node, fx.now);
        }

        match before {
            // A peer that does not hear this node stays suspected, however much it sends.
            PeerStatus::Suspected { .. } if was_confirmed => {
                self.set_status(fx, sender.node, PeerStatus::Alive);
            }
            // This node hears the peer again. A probe checks the other direction.
            PeerStatus::Lost { probed, .. }
                if fx.now.since(probed) >= fx.config.timing.probe_interval =>
            {
                self.probe_lost(fx, sender.node);
            }
            _ => {}
        }
        true
    }

    /// Handles a new session. If the peer is a neighbour, early heartbeats let it catch up.
    pub(crate) fn on_session(&mut self, fx: &mut Effects, node: NodeId) {
        self.restore_fixed_link(fx, node);
        if self.peers.get(node).is_some_and(Peer::is_linked) {
            self.reset_trickle(fx);
        }
    }

    /// Handles a peer's restart. Its store is empty, so all state about the earlier incarnation is
    /// discarded.
    fn on_peer_restart(&mut self, node: NodeId, now: Monotonic) {
        self.changes.push(LinkChange::Gone(node));
        self.peers.renew_link(node);

        if let Some(peer) = self.peers.get_mut(node) {
            // Only the earlier incarnation left. This one may become a neighbour again.
            if peer.status == PeerStatus::Removed {
                peer.status = PeerStatus::Contact;
            }
            peer.neighbours_version = 0;
            peer.seen_version = 0;
            peer.last_vouched = None;
            peer.advertised = None;
            // The peer may be restarting repeatedly because it cannot receive. Flow control does
            // not wait for it until the link is confirmed.
            peer.unconfirm_link(now);
        }

        self.report_link(node);
    }

    /// Records evidence that a peer has just heard this node, so the link works in both directions.
    pub(super) fn confirm_link(&mut self, fx: &mut Effects, node: NodeId) {
        let Some(peer) = self.peers.get_mut(node) else { return };
        peer.unconfirmed_since = None;
        peer.history.unanswered = false;
        let was_awaited = std::mem::replace(&mut peer.awaited, true);

        if matches!(peer.status, PeerStatus::Joining { .. }) {
            self.due.at(fx.now + fx.config.timing.suspect_after);
        }
        match peer.status {
            PeerStatus::Suspected { .. } => self.set_status(fx, node, PeerStatus::Alive),
            PeerStatus::Lost { .. } => self.revive(fx, node),
            PeerStatus::Alive | PeerStatus::Joining { .. } if !was_awaited => {
                self.report_link(node)
            }
            _ => {}
        }
    }

    /// Sets a peer's status, emits the matching event, and reports the link to broadcast.
    pub(super) fn set_status(&mut self, fx: &mut Effects, node: NodeId, status: PeerStatus) {
        let Some(peer) = self.peers.get_mut(node) else { return };
        let before = peer.status;
        peer.status = status;

        // Other transitions emit their events elsewhere, or are of no interest to users.
        let event = match (before, status) {
            (PeerStatus::Alive, PeerStatus::Suspected { .. }) => {
                fx.counters.peers_suspected += 1;
                Some(Event::PeerSuspected { node })
            }
            (
                PeerStatus::Joining { .. } | PeerStatus::Suspected { .. } | PeerStatus::Lost { .. },
                PeerStatus::Alive,
            ) => Some(Event::PeerAlive { node }),
            _ => None,
        };
        fx.events.extend(event);
        self.report_link(node);
    }

    /// Restarts all peer timeouts if this node's tick is late. A node that was suspended or starved
    /// of CPU must not mistake its own pause for the silence of its peers. Returns whether the
    /// pause was long enough for them to suspect this node.
    pub(crate) fn detect_own_pause(&mut self, fx: &mut Effects) -> bool {
        let late_by = self.due.earliest().map(|due| fx.now.since(due)).unwrap_or_default();
        if late_by <= fx.config.timing.late_tick {
            return false;
        }

        fx.sessions.on_resumed(fx.now);
        // A neighbour that is still joining gets the same timeout as at startup.
        let join_deadline = fx.now + fx.config.timing.first_contact_timeout;
        let mut cleared = Vec::new();
        for peer in self.peers.iter_mut() {
            match &mut peer.status {
                PeerStatus::Suspected { .. } => {
                    peer.status = PeerStatus::Alive;
                    cleared.push(peer.addr.node);
                }
                PeerStatus::Joining { until } if peer.configured => *until = join_deadline,
                _ => {}
            }
            // Restart the timeouts for both silence and confirmation.
            if peer.is_linked() {
                peer.silent_since = fx.now;
                peer.unconfirmed_since = peer.unconfirmed_since.map(|_| fx.now);
            }
        }
        cleared.into_iter().for_each(|node| self.report_link(node));

        self.due.at(fx.now);
        late_by > fx.config.timing.suspect_after
    }

    /// Suspects neighbours that are silent or do not hear this node, probes suspected and lost
    /// peers, and times out link requests.
    pub(super) fn check_liveness(&mut self, fx: &mut Effects) {
        // Every timer that has not expired must register its deadline again, or the node would not
        // wake up for it.
        for node in self.peers.nodes() {
            let Some(peer) = self.peers.get(node) else { continue };
            match peer.status {
                PeerStatus::Alive => {
                    let suspect_at = peer.suspicion_timer(fx).end;
                    if suspect_at <= fx.now {
                        let next = fx.now;
                        self.set_status(fx, node, PeerStatus::Suspected { probes: 0, next });
                        self.probe(fx, node, 0);
                    } else {
                        self.due.at(suspect_at);
                    }
                }
                PeerStatus::Suspected { probes, next } if next <= fx.now => {
                    self.probe_again(fx, node, probes);
                }
                PeerStatus::Suspected { next, .. } => self.due.at(next),
                PeerStatus::Joining { until } if until <= fx.now => self.on_join_timeout(fx, node),
                PeerStatus::Joining { until } => {
                    self.due.at(until);
                    self.stop_awaiting_if_late(fx, node);
                }
                PeerStatus::Lost { .. } => self.check_lost(fx, node),
                PeerStatus::Contact | PeerStatus::Removed => {}
            }
        }
    }

    /// Stops flow control from waiting for a configured neighbour that has not joined within
    /// `suspect_after`. It may not have been started yet, so the link request stays open.
    fn stop_awaiting_if_late(&mut self, fx: &Effects, node: NodeId) {
        let Some(peer) = self.peers.get_mut(node).filter(|peer| peer.configured) else { return };
        if !peer.awaited {
            return;
        }
        // The neighbour may answer a probe and still never join, for example because it is leaving.
        let until =
            peer.unconfirmed_since.unwrap_or(peer.silent_since) + fx.config.timing.suspect_after;
        if until <= fx.now {
            peer.unconfirm_link(fx.now);
            self.report_link(node);
        } else {
            self.due.at(until);
        }
    }

    /// Probes a suspect again. After the last probe, declares it dead, or marks the link as cut if
    /// the peer is known to be alive.
    fn probe_again(&mut self, fx: &mut Effects, node: NodeId, probes: u32) {
        let Some(peer) = self.peers.get(node) else { return };
        let timing = &fx.config.timing;
        let recent_since = fx.now - timing.suspect_after - rtt_allowance(fx, node);
        let is_alive =
            [peer.last_heard, peer.last_vouched].into_iter().flatten().any(|at| at >= recent_since);
        let factor = if is_alive { LINK_PROBES_FACTOR } else { 1 };
        if probes < timing.probes.saturating_mul(factor) {
            self.probe(fx, node, probes);
        } else if is_alive {
            self.mark_link_cut(fx, node);
        } else {
            self.declare_dead(fx, node);
        }
    }

    /// Probes a suspect, directly and through one other neighbour. `probes` is the number of probes
    /// sent to it so far.
    fn probe(&mut self, fx: &mut Effects, node: NodeId, probes: u32) {
        let Some(peer) = self.peers.get_mut(node) else { return };
        let timing = &fx.config.timing;
        // On a slow path, stretch the whole series of probes by two RTTs.
        let spread = rtt_allowance(fx, node) * 2 / timing.probes.max(1);
        let next = fx.now + timing.probe_interval + spread;
        peer.status = PeerStatus::Suspected { probes: probes + 1, next };
        let target = peer.addr;
        self.due.at(next);

        fx.send(node, &Frame::Probe { on_behalf_of: None });
        // The suspect may still hear this node, and be waiting for acknowledgements. A heartbeat
        // informs it that its datagrams do not arrive. The first probes carry no heartbeat, because
        // most suspects answer.
        if probes >= PROBES_BEFORE_HEARTBEAT {
            self.send_heartbeat_only(fx, node);
        }
        fx.counters.probes_sent += 1;

        self.probe_indirectly(fx, target);
    }

    /// Sends SWIM's indirect probe, through each live neighbour in turn. The direct path may be
    /// broken while the peer is alive.
    pub(super) fn probe_indirectly(&mut self, fx: &mut Effects, target: PeerAddr) {
        let works = |peer: &&Peer| peer.link_state() == Some(LinkState::Alive);
        // The round-robin counter is a `u8`, so it can select only the first 256 neighbours.
        let alive = self.peers.iter().filter(works).take(usize::from(u8::MAX) + 1);
        let helpers: Vec<NodeId> = alive.map(|peer| peer.addr.node).collect();
        if let Some(peer) = self.peers.get_mut(target.node).filter(|_| !helpers.is_empty()) {
            // Round-robin, not random: dead peers are probed rarely, so random choice could pick
            // the same failing helper for a minute.
            peer.indirect_probes = peer.indirect_probes.wrapping_add(1);
            let helper = helpers[usize::from(peer.indirect_probes) % helpers.len()];
            fx.send(helper, &Frame::ProbeFor { target });
            fx.counters.probes_sent += 1;
        }
    }

    /// Declares a neighbour dead, and heals the overlay around it.
    fn declare_dead(&mut self, fx: &mut Effects, node: NodeId) {
        fx.counters.peers_dead += 1;
        fx.events.push(Event::PeerDead { node });
        self.mark_lost(fx, node, Failure::Node);
        self.link_around_lost(fx, node);
        self.reset_trickle(fx);
    }

    /// Marks the link to a live neighbour as cut. The other end detects this by itself. No
    /// stand-ins are needed, because the node and its other links still work.
    fn mark_link_cut(&mut self, fx: &mut Effects, node: NodeId) {
        fx.counters.links_broken += 1;
        fx.events.push(Event::LinkBroken { node });
        self.mark_lost(fx, node, Failure::Link);
        self.reset_trickle(fx);
    }

    fn mark_lost(&mut self, fx: &mut Effects, node: NodeId, failure: Failure) {
        let dead = failure == Failure::Node;
        self.set_status(fx, node, PeerStatus::Lost { dead, since: fx.now, probed: fx.now });
        self.due.at(fx.now + fx.config.timing.dead_probe_interval_min);
    }

    /// Handles a link request that timed out.
    fn on_join_timeout(&mut self, fx: &mut Effects, node: NodeId) {
        let Some(peer) = self.peers.get_mut(node) else { return };
        // A configured neighbour may just be starting late. It is declared dead, because dead peers
        // continue to be probed. Any other peer becomes a contact, which is not probed: a stand-in
        // may not exist, and a peer whose link was dropped as surplus may have left since.
        if peer.configured && peer.history.unlinked_at.is_none() {
            self.declare_dead(fx, node);
            return;
        }

        peer.configured = false;
        peer.history.unlinked_at = Some(fx.now);
        peer.history.unanswered = true;
        let replaced = peer.history.stand_in_for.take();
        self.set_status(fx, node, PeerStatus::Contact);
        if self.random_links().is_some() {
            self.sample.remove(node);
        }

        if let Some(dead) = replaced {
            // Remove the unresponsive stand-in from the dead peer's neighbour list, or a long run
            // of dead nodes would be asked in an endless cycle. If the dead peer returns, it sends
            // its list again.
            if let Some(peer) = self.peers.get_mut(dead) {
                peer.reported_neighbours.get_or_insert_with(|| Box::new(peer.neighbours.clone()));
                peer.neighbours = peer.neighbours.iter().filter(|it| it.node != node).collect();
                peer.neighbours_version = 0;
            }
            self.link_around_lost(fx, dead);
        }

        // Look for a replacement. The heartbeats are not sped up here, because `find_links` does
        // that if it finds another node to ask.
        if self.leaving.is_none() {
            self.find_links(fx);
        }
    }

    /// Restores the link to a lost peer that has returned, and drops its stand-ins.
    fn revive(&mut self, fx: &mut Effects, node: NodeId) {
        fx.counters.peers_returned += 1;
        if self.is_saturated() && !self.is_fixed(node) {
            return self.unlink(fx, node);
        }
        self.set_status(fx, node, PeerStatus::Alive);
        self.greet(fx, node);
        self.restore_configured_links(fx);
        self.retire_stand_ins(fx);
    }

    /// Notes that a peer has echoed a timestamp, so another may be sent.
    pub(crate) fn on_echo(&mut self, from: NodeId) {
        if let Some(peer) = self.peers.get_mut(from) {
            peer.rtt_schedule.on_echo();
        }
    }

    /// Answers a probe.
    pub(crate) fn on_probe(
        &mut self,
        fx: &mut Effects,
        from: NodeId,
        on_behalf_of: Option<PeerAddr>,
    ) {
        fx.send(from, &Frame::Answer { on_behalf_of });
    }

    /// Handles the answer to a probe, which confirms the link. If the probe was indirect, vouches
    /// for the peer to the node that requested it.
    pub(crate) fn on_answer(
        &mut self,
        fx: &mut Effects,
        from: NodeId,
        on_behalf_of: Option<PeerAddr>,
    ) {
        self.confirm_link(fx, from);
        self.restore_fixed_link(fx, from);
        if let Some(requester) = on_behalf_of.filter(|requester| requester.node != fx.config.node) {
            fx.send_to(requester, &Frame::Vouch { node: from });
        }
    }

    /// Handles a neighbour's request to probe a third node that it cannot reach.
    pub(crate) fn on_probe_for(&mut self, fx: &mut Effects, from: NodeId, target: PeerAddr) {
        let Some(requester) = self.peers.get(from).map(|peer| peer.addr) else { return };
        let target = target.reported_by(Some(requester.addr));
        // Only a datagram from the target itself counts as evidence. If nodes passed on each
        // other's vouches, a dead node would appear alive for ever.
        let recent_since = fx.now - fx.config.timing.late_tick;
        let was_just_heard = |peer: &Peer| peer.last_heard.is_some_and(|at| at >= recent_since);
        // Vouch if the target was heard recently, and otherwise probe it. Its answer names the
        // requesting node, so that `on_answer` can send the vouch.
        if self.peers.get(target.node).is_some_and(was_just_heard) {
            fx.send(from, &Frame::Vouch { node: target.node });
        } else if target.node != fx.config.node {
            fx.counters.probes_sent += 1;
            fx.send_to(target, &Frame::Probe { on_behalf_of: Some(requester) });
        }
    }

    /// Records that another node has just heard from this peer. The peer is therefore alive,
    /// although the link to it may not work.
    pub(crate) fn on_vouch(&mut self, fx: &Effects, node: NodeId) {
        if let Some(peer) = self.peers.get_mut(node) {
            peer.last_vouched = Some(fx.now);
        }
    }
}

/// The link to a live node is marked as cut after this multiple of
/// [`Timing::probes`](crate::config::Timing::probes). With 40 % loss, 64 % of direct round trips
/// fail, and 36 in a row fail about once in ten million times.
const LINK_PROBES_FACTOR: u32 = 3;

/// After this many probes, each further one includes a heartbeat, which informs the suspect that
/// its datagrams do not arrive.
const PROBES_BEFORE_HEARTBEAT: u32 = 2;

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::testing::network::TestNetwork;

    const SECOND: Duration = Duration::from_secs(1);

    fn deaths(network: &TestNetwork) -> usize {
        network.count_events(|_, event| matches!(event, Event::PeerDead { .. }))
    }

    #[test]
    fn detects_crash_within_five_seconds() {
        let mut network = TestNetwork::ring(5);
        network.run(SECOND * 10);
        network.kill(3);
        network.run(SECOND * 5);
        let reports_by = |node| {
            network.count_events(|reporter, event| {
                reporter == node && *event == Event::PeerDead { node: NodeId(3) }
            })
        };
        // Each of node 3's two neighbours reports the death once, and no other node does.
        assert_eq!((reports_by(2), reports_by(4), deaths(&network)), (1, 1, 2));
    }

    #[test]
    fn cut_link_is_not_a_death() {
        let mut network = TestNetwork::ring(3);
        network.run(SECOND * 5);
        // Cut the link between nodes 1 and 2. Node 3 vouches for each of them.
        network.filter = Box::new(|from, to, _| !matches!((from, to), (1, 2) | (2, 1)));
        network.run(SECOND * 60);
        assert_eq!(deaths(&network), 0);
        assert_eq!(network.count(|c| c.peers_suspected), 2, "once at each end");
        assert_eq!(network.count(|c| c.links_broken), 2);
        assert_eq!((network.neighbours(1), network.neighbours(3)), (vec![3], vec![1, 2]));
    }

    /// Each lost link resets node 1's heartbeat timer, the second time while it is leaving. That must
    /// not restart the wait for node 4, which never joins.
    #[test]
    fn leaving_node_does_not_imagine_a_pause() {
        let mut network = TestNetwork::with_links(4, &[(1, 2), (1, 3), (1, 4)]);
        network.kill(4);
        network.send(1, "banana");
        network.run(SECOND * 5 / 4);
        network.filter = Box::new(|_, _, _| false);
        network.feed(1, 2, &[Frame::Unlink]);
        let now = network.now();
        network.node(1).leave(now);
        network.run(SECOND * 7 / 10);
        network.feed(1, 3, &[Frame::Unlink]);
        let is_awaited = |node: &mut crate::Node| node.awaited().any(|it| it.node == NodeId(4));
        assert!(is_awaited(network.node(1)));
        network.run(SECOND / 10);
        assert!(!is_awaited(network.node(1)));
    }

    /// Node 1 is paused for 30 s, and the ring closes around it. On resuming, it must not blame its
    /// neighbours for the silence, and the original ring must return.
    #[test]
    fn resumed_node_suspects_no_peers() {
        let mut network = TestNetwork::ring(4);
        network.run(SECOND * 10);
        let paused = network.nodes[0].take();
        network.run(SECOND * 30);
        network.events.clear();
        network.nodes[0] = paused;
        network.run(SECOND * 10);
        assert_eq!(deaths(&network), 0);
        let suspects =
            |reporter, event: &Event| reporter == 1 && matches!(event, Event::PeerSuspected { .. });
        assert_eq!(network.count_events(suspects), 0, "node 1 was paused, not its peers");
        assert_eq!(network.neighbours(1), vec![2, 4]);
        assert_eq!(network.neighbours(2), vec![1, 3], "the old link replaces the stand-in");
    }

    #[test]
    fn own_pause_is_no_rtt() {
        let mut network = TestNetwork::with_links(2, &[(1, 2)]);
        network.run(SECOND * 5);
        // Node 1 is paused for 4 s between taking a timestamp and reading its echo. That delay must
        // not count as the RTT.
        let stamp = crate::time::round_trip::timestamp(network.now().monotonic);
        let paused = network.nodes[0].take();
        network.run(SECOND * 4);
        network.nodes[0] = paused;
        network.feed(1, 2, &[Frame::Echo(stamp)]);
        assert_eq!(rtt_allowance(&network.node(1).fx, NodeId(2)), Duration::ZERO);
    }

    #[test]
    fn vouching_requires_direct_contact() {
        let mut network = TestNetwork::with_links(3, &[(1, 2), (2, 3), (3, 1)]);
        network.run(SECOND * 5);
        network.kill(3);
        let paused = network.nodes[1].take();
        network.run(SECOND * 3);
        // Node 3 is dead. Node 2 resumes and restarts all timeouts just as node 1 asks it to probe
        // node 3. Neither the restarted timeout nor node 1's own vouch may make node 2 vouch.
        network.nodes[1] = paused;
        let vouched = std::rc::Rc::new(std::cell::Cell::new(false));
        let flag = vouched.clone();
        network.filter = Box::new(move |_, _, frames| {
            let vouches = |frame: &Frame<'_>| *frame == Frame::Vouch { node: NodeId(3) };
            flag.set(flag.get() || frames.iter().any(vouches));
            true
        });
        let target = crate::testing::network::addr(3);
        network.feed(2, 1, &[Frame::ProbeFor { target }]);
        network.feed(2, 1, &[Frame::ProbeFor { target }, Frame::Vouch { node: NodeId(3) }]);
        network.run(SECOND);
        assert!(!vouched.get());
    }

    #[test]
    fn dead_peer_probes_back_off() {
        let mut network = TestNetwork::with_links(2, &[(1, 2)]);
        network.run(SECOND * 5);
        network.filter = Box::new(|_, _, _| false);
        network.run(SECOND * 600);
        network.sent.clear();
        network.run(SECOND * 60);
        let probes = network.sent.iter().filter(|(from, ..)| *from == 1).count();
        assert!((1..=3).contains(&probes), "{probes} in a minute");
        // The next probe, at most 30 s away, restores the link.
        network.filter = Box::new(|_, _, _| true);
        network.run(SECOND * 31);
        assert_eq!(network.neighbours(1), vec![2]);
    }

    #[test]
    fn ring_is_restored_after_partition() {
        let mut network = TestNetwork::ring(8);
        network.run(SECOND * 5);
        let side = |node: u32| node <= 4;
        network.filter = Box::new(move |from, to, _| side(from) == side(to));
        network.run(SECOND * 20);
        // Each half sends one message. After healing, all nodes have both and their old neighbours.
        network.send(1, "this side");
        network.send(5, "that side");
        network.filter = Box::new(|_, _, _| true);
        network.run(SECOND * 5);
        for node in 1..=8u32 {
            assert_eq!(network.stored_count(node), 2, "node {node}");
            let (previous, next) = ((node + 6) % 8 + 1, node % 8 + 1);
            let mut ring = vec![previous, next];
            ring.sort_unstable();
            assert_eq!(network.neighbours(node), ring, "node {node}");
        }
    }

    #[test]
    fn follows_restart_at_new_address() {
        let mut network = TestNetwork::with_links(2, &[(1, 2)]);
        network.run(SECOND);
        network.kill(2);
        network.addresses[1] = ([127, 0, 0, 2], network.addresses[1].port()).into();
        let incarnation = 2;
        network.start(2, incarnation, &[1]);
        // Node 1 sends its handshake replies to the old address until that has been silent for two
        // seconds.
        network.run(SECOND * 3);
        network.send(1, "banana");
        network.run(SECOND);
        assert_eq!(network.stored_count(2), 1);
    }

    /// Node 2 starts late. Node 1 declares it dead only after the timeout, and still links to it
    /// afterwards.
    #[test]
    fn waits_for_late_neighbour() {
        let mut network = TestNetwork::with_links(2, &[(1, 2)]);
        let late = network.nodes[1].take();
        // `first_contact_timeout` is 30 s.
        network.run(SECOND * 29);
        assert_eq!(deaths(&network), 0);
        network.run(SECOND * 3);
        assert_eq!(deaths(&network), 1);
        network.nodes[1] = late;
        network.run(SECOND * 10);
        assert_eq!(network.neighbours(1), vec![2]);
    }
}
