//! Joining a cluster through seeds, and keeping a random overlay in it.
//!
//! A seed only provides first contacts. The joining node then runs the *walk*, a quick series of
//! shuffles (exchanges of peer samples; see `sample`). Like HyParView's forward join, this is a
//! random walk through the cluster, and the node links to random nodes from the resulting sample.
//!
//! As in Araneola (Melamed and Keidar 2004), a node below its target degree adds links, and a link
//! is dropped if both ends have a surplus. The overlay stays close to a random regular graph, and
//! the seeds do not become hubs.
//!
//! A *fixed* peer is a configured neighbour whose link is never pruned, and is restored when the
//! peer restarts. A *component* is a connected part of the overlay.
//!
//! A node accepts at most twice its target degree. It drops a link that it picked if it has two
//! more than its target and the other end has one to spare, unless that link joined two components.
//! If the sample has no candidate, it picks among its neighbours' neighbours. A fixed peer that is
//! down is probed every 3 s by default.

use std::net::SocketAddr;
use std::time::Duration;

use rand::RngExt;
use rand::seq::{IndexedRandom, IteratorRandom};

use super::Membership;
use super::near::NearLinks;
use super::peers::{LinkHistory, Peer, PeerStatus};
use super::seeds::{self, Answer, Seeds};
use crate::config::ClusterOptions;
use crate::datagram::discovery::{CONTACTS_MAX, Discover, Identity};
use crate::datagram::frame::Frame;
use crate::effects::Effects;
use crate::ids::link::LinkState;
use crate::ids::{NodeId, PeerAddr};
use crate::report::PeerState;
use crate::time::Monotonic;

/// The number of shuffles in a walk.
const WALK_STEPS: u8 = 16;
/// The number of shuffles before a walk's first link request.
const WALK_WARM_UP: u8 = 2;
/// In this many final steps of a walk, each step requests a link.
const WALK_FINAL_STEPS: u8 = 4;
/// The time between the shuffles of a walk.
const WALK_INTERVAL: Duration = Duration::from_millis(100);
/// Chance keeps a surplus link for at most this many rounds.
const SHEDS_DEFERRED_MAX: u8 = 8;
/// How long to wait before requesting a link again from a node that refused or dropped one.
const RETRY_AFTER: Duration = Duration::from_secs(2);
/// How long a random neighbour is remembered after it died or left. A node with a randomly drawn
/// number never returns under that number, and after a longer partition the seeds reconnect the
/// cluster.
const FORGET_AFTER: Duration = Duration::from_secs(300);

/// The state of a node that was given [`ClusterOptions`].
#[derive(Debug, Default)]
pub(crate) struct Cluster {
    pub(crate) options: ClusterOptions,
    seeds: Seeds,
    /// The fixed peers, whether they are currently linked or not.
    fixed: Vec<PeerAddr>,
    /// When the fixed peers that are not linked are next probed.
    next_fixed_probe: Monotonic,
    /// The number of shuffles left in the walk; 0 if no walk is in progress.
    walk_steps_left: u8,
    /// When the walk's next shuffle is due.
    next_step: Monotonic,
    /// The rounds since the last shedding in which chance has kept a surplus link.
    sheds_deferred: u8,
    pub(super) near: NearLinks,
}

impl Cluster {
    pub(super) fn is_walking(&self) -> bool {
        self.walk_steps_left > 0
    }
}

impl Membership {
    /// Applies the cluster options. With `fixed_neighbours`, `neighbours` become fixed peers.
    pub(crate) fn enter_cluster(&mut self, options: &ClusterOptions, neighbours: &[PeerAddr]) {
        let fixed = if options.fixed_neighbours { neighbours.to_vec() } else { Vec::new() };
        self.cluster =
            Some(Box::new(Cluster { options: options.clone(), fixed, ..Cluster::default() }));
    }

    /// Replaces the seed addresses. `unresolved` means that some seed name has no address yet.
    pub(crate) fn set_seeds(&mut self, fx: &mut Effects, addrs: &[SocketAddr], unresolved: bool) {
        let cluster = self.cluster.get_or_insert_default();
        cluster.options.links.get_or_insert(ClusterOptions::LINKS_DEFAULT);
        cluster.seeds.set(fx, addrs, unresolved);
        self.due.at(fx.now);
    }

    pub(crate) fn has_seeds(&self) -> bool {
        self.cluster.as_ref().is_some_and(|cluster| !cluster.seeds.is_empty())
    }

    /// How long running members may need to find this node: by polling the seeds, or else by probing
    /// their fixed peers.
    pub(crate) fn discovery_time(&self, fx: &Effects) -> Duration {
        match &self.cluster {
            Some(cluster) if self.has_seeds() => cluster.seeds.polling_time(fx),
            _ if self.overlay.configured_degree > 0 => fx.discovery_time / 2,
            // It names nobody, but may be the seed of others.
            _ => fx.discovery_time,
        }
    }

    pub(crate) fn has_unresolved_seeds(&self) -> bool {
        self.cluster.as_ref().is_some_and(|cluster| cluster.seeds.unresolved)
    }

    /// Like [`Membership::silent_seeds`], however briefly they have been silent.
    pub(crate) fn unanswered_seeds(&self) -> Vec<SocketAddr> {
        let mut addrs = Vec::from_iter(self.needed_seeds().into_iter().flat_map(Seeds::unanswered));
        addrs.sort_unstable();
        addrs
    }

    fn needed_seeds(&self) -> Option<&Seeds> {
        Some(&self.cluster.as_ref()?.seeds)
            .filter(|seeds| self.is_isolated() || seeds.are_unreached())
    }

    /// Whether the node has a live neighbour, or has no reason to expect one.
    pub(crate) fn is_ready(&self, fx: &Effects) -> bool {
        // Links to nodes that were launched together with this one do not show that this node has
        // reached the cluster.
        if fx.config.launch.is_some()
            && self.cluster.as_ref().is_some_and(|it| it.seeds.are_unreached())
        {
            return false;
        }
        let has_seeds = self.cluster.as_ref().is_some_and(|cluster| cluster.seeds.has_others());
        let expects_neighbours = has_seeds || self.overlay.configured_degree > 0;
        !expects_neighbours || self.peers.iter().any(|peer| peer.status == PeerStatus::Alive)
    }

    /// Whether there may be members to which this node has no path; see
    /// [`MemberInfo::cut_off`](crate::MemberInfo::cut_off).
    pub(crate) fn is_cut_off(&self, fx: &Effects) -> bool {
        let seeds = self.cluster.as_ref().map(|cluster| &cluster.seeds);
        let states = || self.peers.iter().filter_map(Peer::state);
        if self.is_ready(fx) {
            // A node that is itself a seed is ready without neighbours. If it has just started and
            // has never had one, a running cluster may exist that has not polled it yet.
            states().next().is_none() && seeds.is_some_and(|seeds| seeds.may_be_unpolled(fx))
        } else {
            // The node has yet to join, or has lost neighbours that did not announce leaving.
            seeds.is_some_and(Seeds::has_others) || states().any(|it| it != PeerState::Removed)
        }
    }

    /// The seeds that do not answer. Empty unless the node is isolated or has never reached a seed.
    pub(crate) fn silent_seeds(&self, now: Monotonic) -> Vec<SocketAddr> {
        self.needed_seeds().map(|seeds| seeds.silent(now).collect()).unwrap_or_default()
    }

    /// Returns a seed that is not this node's own address, but has only led back to it.
    pub(crate) fn seed_leading_back(&self) -> Option<SocketAddr> {
        self.needed_seeds()?.leading_back()
    }

    /// Returns a seed that may be a load balancer with client affinity; see `seeds`.
    pub(crate) fn pinned_seed(&self) -> Option<SocketAddr> {
        self.cluster.as_ref()?.seeds.pinned()
    }

    /// Returns a seed to poll from a new port, and that poll; see `seeds`.
    pub(crate) fn take_fresh_poll(&mut self, fx: &Effects) -> Option<(SocketAddr, Discover)> {
        let (nonce, seed) = self.cluster.as_mut()?.seeds.take_fresh_poll()?;
        Some((seed, Discover { sender: fx.me(), nonce }))
    }

    /// Whether the node has no established link. Pending link requests do not count.
    pub(super) fn is_isolated(&self) -> bool {
        self.peers.linked().all(|peer| matches!(peer.status, PeerStatus::Joining { .. }))
    }

    /// The number of random neighbours to aim for, if the node picks any.
    pub(super) fn random_links(&self) -> Option<usize> {
        self.cluster.as_ref()?.options.links
    }

    /// The degree above which a node can spare a link.
    pub(super) fn target_degree(&self) -> usize {
        self.overlay.configured_degree.max(self.wanted_links())
    }

    /// The random links, and one more to make room for [near ones](super::near).
    fn wanted_links(&self) -> usize {
        let spans_sites = self.cluster.as_ref().is_some_and(|cluster| cluster.near.spans_sites);
        self.random_links().unwrap_or(0) + usize::from(spans_sites)
    }

    /// Whether a node that picks random neighbours has reached its maximum degree. Beyond its
    /// target, it leaves room for as many incoming links as it picks itself.
    pub(super) fn is_saturated(&self) -> bool {
        self.random_links().is_some_and(|links| {
            self.peers.linked().count() >= self.overlay.configured_degree.max(links) + links
        })
    }

    /// Whether a node that picks random neighbours has fewer links than it aims for.
    fn wants_links(&self) -> bool {
        self.random_links().is_some() && self.peers.linked().count() < self.wanted_links()
    }

    pub(super) fn is_fixed(&self, node: NodeId) -> bool {
        self.cluster.as_ref().is_some_and(|it| it.fixed.iter().any(|peer| peer.node == node))
    }

    /// After a rewiring, only the fixed peers among the new neighbours remain fixed.
    pub(super) fn retain_fixed(&mut self, neighbours: &[PeerAddr]) {
        if let Some(cluster) = &mut self.cluster {
            cluster.fixed.retain(|fixed| neighbours.iter().any(|peer| peer.node == fixed.node));
        }
    }

    /// This node at its advertised address, if it has one.
    pub(super) fn advertised(&self, fx: &Effects) -> Option<PeerAddr> {
        Some(PeerAddr { node: fx.config.node, addr: self.cluster.as_ref()?.options.advertise? })
    }

    /// Sends the advertised address to a neighbour, which passes it on in its neighbour list. It
    /// travels as the answer to a shuffle, which gets no reply.
    pub(super) fn advertise_to(&self, fx: &mut Effects, node: NodeId) {
        if let Some(me) = self.advertised(fx) {
            fx.send(node, &Frame::Shuffle { nodes: vec![me], answer: true });
        }
    }

    /// Polls the seeds, probes the fixed peers and continues the walk, where these are due.
    pub(super) fn tick_cluster(&mut self, fx: &mut Effects) {
        if self.cluster.is_none() || self.leaving.is_some() {
            return;
        }
        let is_isolated = self.is_isolated();
        let is_neighbour =
            |node| self.peers.get(node).is_some_and(|it| it.status == PeerStatus::Alive);
        let cluster = self.cluster.as_mut();
        if let Some(next) = cluster.and_then(|it| it.seeds.poll(fx, is_isolated, is_neighbour)) {
            self.due.at(next);
        }
        self.probe_fixed_peers(fx);
        self.continue_walk(fx);
    }

    /// Answers a seed poll. Every node answers, so that any member can be a seed.
    pub(crate) fn on_discover(
        &mut self,
        fx: &mut Effects,
        discover: &Discover,
    ) -> Option<Identity> {
        if self.leaving.is_some() {
            return None;
        }
        let alive = self.peers.iter().filter(|peer| peer.status == PeerStatus::Alive);
        let known = alive.map(Peer::public_addr).chain(self.sample.list.iter());
        let others = known.filter(|peer| peer.node != discover.sender.node);
        Some(Identity {
            sender: fx.me(),
            nonce: discover.nonce,
            instance: seeds::instance(fx),
            component: self.component(fx.now),
            wants_links: self.wants_links(),
            contacts: others.sample(&mut fx.rng, CONTACTS_MAX),
            addr: self.own_addr_for(fx, discover),
        })
    }

    /// The address that the answer to a poll names as this node's own. A node that has polled itself
    /// directly does not name the advertised one, or it would take that seed for translated.
    fn own_addr_for(&self, fx: &Effects, discover: &Discover) -> Option<SocketAddr> {
        let arrival = self.arrival_addr?;
        let is_direct = |cluster: &Cluster| cluster.seeds.is_direct_poll(&discover.nonce, arrival);
        match self.advertised(fx) {
            Some(me) if !self.cluster.as_deref().is_some_and(is_direct) => Some(me.addr),
            _ => Some(arrival),
        }
    }

    /// Handles a seed's answer. Returns false if it matches no pending poll.
    pub(crate) fn on_identity(&mut self, fx: &mut Effects, identity: &Identity) -> bool {
        // A seed's address may lead to this node. `instance` distinguishes that from another node
        // with the same number.
        let is_self = identity.instance == seeds::instance(fx);
        let cluster = self.cluster.as_mut();
        let addr = match cluster.and_then(|it| it.seeds.on_answer(fx.now, identity, is_self)) {
            Some(Answer::From(addr)) => addr,
            Some(Answer::Inconclusive) => {
                // Another poll may be due.
                self.due.at(fx.now);
                return true;
            }
            None => return false,
        };
        if is_self || self.leaving.is_some() {
            return true;
        }

        let seed = PeerAddr { node: identity.sender.node, addr };
        if seed.node == fx.config.node {
            fx.contest_own_number(addr);
            return true;
        }

        fx.sessions.on_identified(fx.now, identity.sender);
        let contacts = identity.contacts.iter().map(|contact| contact.reported_by(Some(addr)));
        let contacts: Vec<PeerAddr> = contacts.chain([seed]).collect();
        let is_linked = self.peers.get(seed.node).is_some_and(Peer::is_linked);
        let known_incarnation = self.peers.get(seed.node).map(|peer| peer.incarnation);

        if known_incarnation.is_some_and(|known| known < identity.sender.incarnation) {
            // The seed has restarted, so even its known address may be stale. The probe triggers a
            // handshake, which updates it.
            fx.send_to(seed, &Frame::Probe { on_behalf_of: None });
            fx.counters.probes_sent += 1;
            // Only the earlier incarnation left, so this one may be asked for a link.
            if self.peers.get(seed.node).is_some_and(|peer| peer.status == PeerStatus::Removed) {
                self.forget(seed.node);
            }
        }

        if self.wants_links() {
            self.add_to_sample(fx, &contacts, seed.node);
        }

        // Find first neighbours, merge a split overlay, or offer addresses to a seed that needs
        // links.
        if self.is_isolated() {
            self.start_walk(fx);
        } else if !is_linked && self.is_other_component(&identity.component) {
            self.bridge(fx, &contacts);
        } else if !is_linked && identity.wants_links {
            self.shuffle_with(fx, seed);
        }
        true
    }

    /// Links to some of `contacts`, which are in another component of the overlay. Such a link is
    /// never dropped as surplus, since it may be the only one between the components.
    fn bridge(&mut self, fx: &mut Effects, contacts: &[PeerAddr]) {
        let candidates: Vec<&PeerAddr> =
            contacts.iter().filter(|contact| self.is_candidate(fx, contact.node)).collect();
        // Ask two contacts, in case one is dead or saturated.
        for &&contact in candidates.sample(&mut fx.rng, 2).collect::<Vec<_>>() {
            // A stand-in is a link that replaces a lost peer. This link replaces none, which is
            // expressed by passing this node's own number.
            self.request_stand_in(fx, contact, fx.config.node);
            self.shuffle_with(fx, contact);
        }
    }

    /// Starts a walk, unless one is in progress.
    fn start_walk(&mut self, fx: &Effects) {
        if let Some(cluster) = self.cluster.as_mut().filter(|cluster| cluster.walk_steps_left == 0)
        {
            cluster.walk_steps_left = WALK_STEPS;
            self.due.at(fx.now);
        }
    }

    /// Takes the walk's next step, if one is due.
    fn continue_walk(&mut self, fx: &mut Effects) {
        let Some(cluster) = self.cluster.as_mut().filter(|cluster| cluster.walk_steps_left > 0)
        else {
            return;
        };
        if cluster.next_step > fx.now {
            return self.due.at(cluster.next_step);
        }

        cluster.walk_steps_left -= 1;
        cluster.next_step = fx.now + WALK_INTERVAL;
        self.due.at(cluster.next_step);

        // Request the link before shuffling, because a shuffle removes its partner from the sample
        // until it answers. Before the final steps, request only one link: the sample still holds
        // mostly nodes near the seed, so nodes that join together would form dense groups, which
        // lengthens paths.
        let is_warmed_up = cluster.walk_steps_left < WALK_STEPS - WALK_WARM_UP;
        let is_ending = cluster.walk_steps_left < WALK_FINAL_STEPS;
        if is_ending || (is_warmed_up && self.peers.linked().next().is_none()) {
            self.request_link(fx);
        }
        self.shuffle_with_one(fx);
    }

    /// Requests all missing links, unless a walk is in progress, which requests them itself.
    pub(super) fn request_links(&mut self, fx: &mut Effects) {
        if self.cluster.as_ref().is_some_and(|cluster| cluster.walk_steps_left == 0) {
            while self.request_link(fx) {}
        }
    }

    /// Drops a surplus link, and forgets neighbours that died or left long ago. Called with each
    /// round of heartbeats.
    pub(super) fn prune_overlay(&mut self, fx: &mut Effects) {
        if self.random_links().is_none() {
            return;
        }

        self.shed_link(fx);
        for node in self.peers.nodes() {
            if self.is_known_gone(node) && self.sample.list.contains(node) {
                self.sample.remove(node);
            }
        }

        let is_expired = |peer: &&Peer| {
            (peer.is_lost() || peer.status == PeerStatus::Removed)
                && !peer.configured
                && fx.now.since(peer.silent_since) >= FORGET_AFTER
        };
        let expired = self.peers.iter().filter(is_expired).map(|peer| peer.addr.node);
        expired.collect::<Vec<NodeId>>().into_iter().for_each(|node| self.forget(node));
    }

    /// Asks a random node for a link if one is missing, and returns whether it did.
    fn request_link(&mut self, fx: &mut Effects) -> bool {
        if !self.wants_links() {
            return false;
        }

        let is_candidate = |peer: &PeerAddr| self.is_candidate(fx, peer.node);
        let mut candidates: Vec<PeerAddr> = self.sample.list.iter().filter(is_candidate).collect();
        // After most nodes have gone, a few nodes may have only each other in their samples, so
        // shuffles bring nothing new. Fall back to the neighbours' neighbours.
        if candidates.is_empty() && self.cluster.as_ref().is_some_and(|it| it.walk_steps_left == 0)
        {
            let alive = self.peers.iter().filter(|peer| peer.status == PeerStatus::Alive);
            let theirs = alive.flat_map(|peer| peer.neighbours.iter()).filter(is_candidate);
            candidates.extend(theirs.filter(|peer| !self.is_known_gone(peer.node)));
        }

        let Some(&chosen) = candidates.choose(&mut fx.rng) else { return false };
        self.request_droppable_link(fx, chosen);
        true
    }

    /// Requests a link that this node may shed again.
    pub(super) fn request_droppable_link(&mut self, fx: &mut Effects, chosen: PeerAddr) {
        let peer = self.ensure_peer(fx, chosen);
        peer.history = LinkHistory { is_random: true, ..LinkHistory::default() };
        peer.configured = false;
        self.join(fx, chosen.node, self.link_request_deadline(fx));
        self.reset_trickle(fx);
    }

    /// Whether `node` is known to have left, died or ignored a request. Always false unless this
    /// node picks random neighbours. A node that is gone is kept out of the sample: in a small
    /// cluster, where links are always missing, members would otherwise pass it back and forth and
    /// keep asking it.
    pub(super) fn is_known_gone(&self, node: NodeId) -> bool {
        let is_gone = |peer: &Peer| match peer.status {
            PeerStatus::Lost { .. } | PeerStatus::Removed => true,
            // The last link request timed out, and the peer has not been heard from since.
            PeerStatus::Contact => {
                peer.history.unanswered && peer.last_heard < peer.history.unlinked_at
            }
            _ => false,
        };
        self.random_links().is_some()
            && self.peers.get(node).map_or_else(|| self.sample.lost.contains(node), is_gone)
    }

    /// Whether `node` may be asked for a random link now.
    pub(super) fn is_candidate(&self, fx: &Effects, node: NodeId) -> bool {
        let is_available = |peer: &Peer| {
            !peer.is_linked()
                && peer.history.unlinked_at.is_none_or(|at| fx.now.since(at) >= RETRY_AFTER)
        };
        self.may_answer(fx, node)
            && !self.is_fixed(node)
            && self.peers.get(node).is_none_or(is_available)
    }

    /// Drops a link that this node picked at random, if this node is two links above its target
    /// degree and the other end has one to spare. Tolerating one extra link shortens paths, because
    /// links made in a burst of joins are less random than later ones.
    fn shed_link(&mut self, fx: &mut Effects) {
        let is_working = |peer: &Peer| peer.link_state() == Some(LinkState::Alive);
        if self.peers.linked().filter(|peer| is_working(peer)).count() <= self.target_degree() + 1 {
            return;
        }
        let droppable = self.peers.linked().filter(|peer| {
            is_working(peer)
                && peer.spare
                && peer.history.is_random
                && !peer.configured
                && !self.must_keep(peer.addr.node)
        });
        let busiest = droppable.max_by_key(|peer| peer.neighbours.len()).map(|peer| peer.addr.node);
        let Some((node, cluster)) = busiest.zip(self.cluster.as_mut()) else { return };

        // Shed the link only half the time, or all neighbours of a node could shed their links to
        // it at once.
        if !fx.rng.random_bool(0.5) && cluster.sheds_deferred < SHEDS_DEFERRED_MAX {
            cluster.sheds_deferred += 1;
            return;
        }
        cluster.sheds_deferred = 0;
        self.unlink(fx, node);
        self.reset_trickle(fx);
    }

    /// Probes the fixed peers that are not linked, so that they are found after a restart.
    fn probe_fixed_peers(&mut self, fx: &mut Effects) {
        let Some(cluster) = self.cluster.as_mut() else { return };
        let is_linked = |peer: &PeerAddr| self.peers.get(peer.node).is_some_and(Peer::is_linked);
        let missing: Vec<PeerAddr> =
            cluster.fixed.iter().copied().filter(|it| !is_linked(it)).collect();
        if missing.is_empty() {
            return;
        }

        if cluster.next_fixed_probe <= fx.now {
            // This finds a peer within half of the discovery time.
            cluster.next_fixed_probe = fx.now + seeds::interval(fx) * 3 / 5;
            for peer in missing {
                fx.send_to(peer, &Frame::Probe { on_behalf_of: None });
                fx.counters.probes_sent += 1;
            }
        }
        self.due.at(cluster.next_fixed_probe);
    }

    /// Restores the link to a fixed peer that has just been heard from.
    pub(super) fn restore_fixed_link(&mut self, fx: &mut Effects, node: NodeId) {
        if self.leaving.is_some() || !self.is_fixed(node) {
            return;
        }
        if let Some(peer) = self.peers.get_mut(node).filter(|it| it.status == PeerStatus::Contact) {
            peer.configured = true;
            peer.history = LinkHistory::default();
            self.join(fx, node, fx.now + fx.config.timing.first_contact_timeout);
            self.reset_trickle(fx);
        }
    }
}
