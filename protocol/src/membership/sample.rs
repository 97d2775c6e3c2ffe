//! The peer sample: a few random nodes from the whole network, used to find new neighbours.
//!
//! Cyclon's shuffle (Voulgaris, Gavidia, van Steen 2005) keeps the sample fresh. Periodically a
//! node removes one entry, sends that node some of its other entries, and receives as many in
//! return. Dead nodes thus drop out, and the graph of samples stays random. The same datagram
//! carries a summary of the sender's message ids, so messages also spread between components of a
//! partitioned overlay.
//!
//! Nodes on the other side of a long partition drop out too. Nodes that did not answer are
//! therefore remembered as *lost*, and retried every few minutes, or with every shuffle if this
//! node has no live neighbour.
//!
//! A shuffle partner that is not a neighbour stays in the peer table for a while, as a *contact*.
//!
//! A node without an initial sample starts with its neighbours' neighbours. It remembers up to 16
//! lost nodes.

use super::Membership;
use super::peer_list::PeerList;
use super::peers::{Peer, PeerStatus};
use crate::datagram::frame::Frame;
use crate::effects::Effects;
use crate::ids::{NodeId, PeerAddr};
use crate::time::Monotonic;
use crate::time::timers;

/// The number of entries exchanged in one shuffle.
const SHUFFLE_LENGTH: usize = 4;

/// Each lost node is retried once in this many shuffles on average, which is every four minutes.
const LOST_RETRY_SHUFFLES: usize = 20;

/// After a shuffle leads to the repair of missing messages, this many rounds of heartbeats include
/// an extra shuffle.
const SHUFFLES_AFTER_REPAIR: u8 = 8;

/// The peer sample and the state of its shuffles.
#[derive(Debug)]
pub(crate) struct Sample {
    /// Nodes believed to be alive.
    pub(crate) list: PeerList,
    /// Nodes that did not answer.
    pub(crate) lost: PeerList,
    /// The entries sent in the last shuffle, which are replaced first.
    shuffled: Vec<NodeId>,
    /// When the next regular shuffle is due.
    pub(super) shuffle_at: Monotonic,
    /// The number of extra shuffles left, one per round of heartbeats.
    extra_shuffles: u8,
    /// A neighbour that was chosen as shuffle partner. The shuffle waits for the next heartbeat, so
    /// that both share a datagram. With few live nodes every partner is a neighbour, and separate
    /// datagrams would add to the links' idle traffic.
    next_partner: Option<NodeId>,
}

impl Sample {
    /// Creates the initial sample from at most `sample_max` entries of `first`.
    pub(super) fn new(first: &[PeerAddr], sample_max: usize, shuffle_at: Monotonic) -> Self {
        let list = first.iter().take(sample_max).copied().collect();
        Self {
            list,
            lost: PeerList::default(),
            shuffled: Vec::new(),
            shuffle_at,
            extra_shuffles: 0,
            next_partner: None,
        }
    }

    /// Schedules extra shuffles, because the last shuffle led to a repair.
    pub(crate) fn shuffle_early(&mut self) {
        self.extra_shuffles = SHUFFLES_AFTER_REPAIR;
    }

    pub(super) fn remove(&mut self, node: NodeId) {
        self.list = self.list.iter().filter(|entry| entry.node != node).collect();
    }

    /// Remembers a node that did not answer. A full list evicts a random entry, because the oldest
    /// may be the only one left from the other side of a partition.
    fn mark_lost(&mut self, fx: &mut Effects, peer: PeerAddr) {
        let mut lost = self.lost.to_vec();
        lost.retain(|known| known.node != peer.node);
        if lost.len() >= fx.config.limits.sample_max {
            lost.swap_remove(timers::below(&mut fx.rng, lost.len()));
        }
        lost.push(peer);
        self.lost = lost.into_iter().collect();
    }
}

impl Membership {
    /// Shuffles with a random node when it is time to.
    pub(super) fn shuffle(&mut self, fx: &mut Effects) {
        if self.leaving.is_some() {
            return;
        }
        if self.sample.shuffle_at > fx.now {
            self.due.at(self.sample.shuffle_at);
            return;
        }

        let interval = fx.config.timing.shuffle_interval;
        // The interval is random, so that nodes that started together do not shuffle together.
        self.sample.shuffle_at =
            fx.now + timers::between(&mut fx.rng, interval / 2, interval * 3 / 2);
        self.due.at(self.sample.shuffle_at);

        let to_compare = self.next_to_compare(fx.now);
        self.forget_contacts(fx);
        self.shuffle_with_one(fx);

        // Also contact one more node: one that may be in another component (see the `partition`
        // module), or else occasionally a lost one.
        let lost = self.sample.lost.to_vec();
        // An index past the end means that no lost node is retried this time.
        let index = timers::below(&mut fx.rng, lost.len().max(LOST_RETRY_SHUFFLES));
        if let Some(peer) = to_compare.or(lost.get(index).copied()) {
            self.send_shuffle(fx, peer, Vec::new());
        }

        // Without a live neighbour, retry all lost nodes.
        if self.peers.linked().all(|peer| peer.status != PeerStatus::Alive) {
            lost.into_iter().for_each(|peer| self.send_shuffle(fx, peer, Vec::new()));
        }
    }

    /// Shuffles with a random node of the sample.
    pub(super) fn shuffle_with_one(&mut self, fx: &mut Effects) {
        let mut sample = self.sample.list.to_vec();
        // Refill an empty sample from the neighbours' neighbours.
        if sample.is_empty() {
            let theirs = self.peers.linked().flat_map(|peer| peer.neighbours.to_vec());
            for entry in theirs.collect::<Vec<PeerAddr>>() {
                self.insert_entry(fx, entry, &mut sample);
            }
        }
        if sample.is_empty() {
            return;
        }

        // The partner is random, as in Cyclon's basic shuffle, since entries have no age here. It
        // is removed from the sample and added again when it answers, so dead nodes drop out.
        let partner = sample.swap_remove(timers::below(&mut fx.rng, sample.len()));
        self.sample.list = sample.into_iter().collect();

        let is_neighbour =
            self.peers.get(partner.node).is_some_and(|peer| peer.status == PeerStatus::Alive);
        if is_neighbour && self.sample.next_partner.is_none() {
            self.sample.next_partner = Some(partner.node);
        } else {
            self.shuffle_with(fx, partner);
        }
    }

    /// Shuffles with a node, which need not be in the sample.
    pub(super) fn shuffle_with(&mut self, fx: &mut Effects, partner: PeerAddr) {
        let nodes = self.pick_entries(fx, partner.node);
        self.send_shuffle(fx, partner, nodes);
    }

    /// Adds the entries received from `from`, replacing others if the sample is full. Skips
    /// nodes that are known to be gone, except `from` itself, which has just been heard.
    pub(super) fn add_to_sample(&mut self, fx: &mut Effects, entries: &[PeerAddr], from: NodeId) {
        let mut sample = self.sample.list.to_vec();
        for entry in entries {
            if entry.node == from || !self.is_known_gone(entry.node) {
                self.insert_entry(fx, *entry, &mut sample);
            }
        }
        self.sample.list = sample.into_iter().collect();
    }

    /// Sends the shuffles that accompany heartbeats: extra ones, and those with a neighbour.
    pub(super) fn shuffle_with_heartbeats(&mut self, fx: &mut Effects) {
        if self.sample.extra_shuffles > 0 {
            self.sample.extra_shuffles -= 1;
            self.shuffle_with_one(fx);
        }
        if let Some(partner) = self.sample.next_partner.take() {
            let nodes = self.pick_entries(fx, partner);
            fx.send(partner, &Frame::Shuffle { nodes, answer: false });
        }
    }

    /// Sends a shuffle request to any node, with a summary and the component id (see `partition`).
    fn send_shuffle(&mut self, fx: &mut Effects, partner: PeerAddr, nodes: Vec<PeerAddr>) {
        let peer = self.ensure_peer(fx, partner);
        // Measure the partner's silence from now. If it has not answered by the time the contact
        // expires, it is recorded as lost.
        if peer.status == PeerStatus::Contact {
            peer.silent_since = fx.now;
        }
        fx.send(partner.node, &Frame::Shuffle { nodes, answer: false });
        fx.send(partner.node, &Frame::Component(self.component(fx.now)));
        if self.cluster.as_ref().is_some_and(|cluster| cluster.near.is_looking) {
            // The partner may have been busy during the handshake.
            fx.send_timestamp(partner.node);
        }
        // With healing off, messages travel only over the overlay's links, so no summary is sent.
        if fx.config.spreading.healing {
            self.needs_summary.push(partner.node);
        }
    }

    /// Picks random entries to send to `partner`, and marks them to be replaced first.
    fn pick_entries(&mut self, fx: &mut Effects, partner: NodeId) -> Vec<PeerAddr> {
        let mut entries = self.sample.list.to_vec();
        // The partner does not need its own entry.
        entries.retain(|entry| entry.node != partner);
        while entries.len() > SHUFFLE_LENGTH {
            let index = timers::below(&mut fx.rng, entries.len());
            entries.swap_remove(index);
        }
        self.sample.shuffled = entries.iter().map(|entry| entry.node).collect();
        // Put this node's advertised address first, if it has one. The partner would otherwise pass
        // on the source address of the datagram.
        if let Some(me) = self.advertised(fx) {
            entries.insert(0, me);
        }
        entries
    }

    /// Handles a shuffle request or, if `answer` is set, the answer to one. The sender itself
    /// counts as one of the offered entries.
    pub(crate) fn on_shuffle(
        &mut self,
        fx: &mut Effects,
        from: NodeId,
        nodes: &[PeerAddr],
        answer: bool,
    ) {
        let Some(peer) = self.peers.get_mut(from) else { return };
        // A first entry that names the sender is its advertised address.
        let nodes = match nodes {
            [own, others @ ..] if own.node == from => {
                peer.advertised = Some(Box::new(own.addr));
                others
            }
            _ => nodes,
        };
        let sender = peer.public_addr();
        let reporter = Some(peer.addr.addr);

        if !answer {
            let nodes = self.pick_entries(fx, from);
            fx.send(from, &Frame::Shuffle { nodes, answer: true });
        }

        if self.sample.lost.contains(from) {
            self.sample.lost = self.sample.lost.iter().filter(|lost| lost.node != from).collect();
        }
        // Accept no more than an honest node sends, so that one datagram cannot replace the whole
        // sample.
        let entries = nodes.iter().take(SHUFFLE_LENGTH).map(|entry| entry.reported_by(reporter));
        self.add_to_sample(fx, &entries.chain([sender]).collect::<Vec<PeerAddr>>(), from);
        self.sample.shuffled.clear();
    }

    /// Inserts an entry. In a full sample it replaces one that was sent to the partner, or else a
    /// random one.
    fn insert_entry(&mut self, fx: &mut Effects, entry: PeerAddr, sample: &mut Vec<PeerAddr>) {
        if entry.node == fx.config.node || sample.iter().any(|known| known.node == entry.node) {
            return;
        }
        if sample.len() < fx.config.limits.sample_max {
            sample.push(entry);
            return;
        }
        // The partner keeps the entries that it was sent, so replacing them here cannot remove a
        // node from all samples.
        let sent = self.sample.shuffled.pop();
        let index = sent.and_then(|sent| sample.iter().position(|known| known.node == sent));
        let index = index.unwrap_or_else(|| timers::below(&mut fx.rng, sample.len()));
        sample[index] = entry;
    }

    /// Removes idle contacts, and records those that did not answer as lost.
    fn forget_contacts(&mut self, fx: &mut Effects) {
        // Keep a contact long enough to remember a dropped link, and for a shuffle to be answered.
        let memory = fx.config.timing.unlinked_memory.max(fx.config.timing.shuffle_interval);
        let idle: Vec<(PeerAddr, bool)> = self
            .peers
            .iter()
            .filter(|peer| peer.status == PeerStatus::Contact && !peer.configured)
            .filter(|peer| fx.now.since(peer.silent_since) > memory)
            .filter(|peer| peer.history.unlinked_at.is_none_or(|at| fx.now.since(at) > memory))
            // `send_shuffle` set `silent_since`, so a peer not heard since then did not answer.
            .map(|peer| (peer.addr, peer.last_heard < Some(peer.silent_since)))
            .collect();

        for (peer, is_lost) in idle {
            if is_lost {
                self.sample.mark_lost(fx, peer);
            }
            self.forget(peer.node);
        }
    }

    /// Returns the peer with this number. An unknown one is added as a contact, which may evict
    /// another.
    pub(super) fn ensure_peer(&mut self, fx: &mut Effects, addr: PeerAddr) -> &mut Peer {
        if self.peers.get(addr.node).is_none() {
            self.make_room_for_contact(fx);
        }
        self.peers.ensure(addr, fx.now)
    }

    /// Enforces the limit on peers that are not neighbours. Evicts unconfigured contacts first,
    /// then peers that left, then the rest, such as dead neighbours. Within each group, it evicts
    /// the one that has been silent longest.
    fn make_room_for_contact(&mut self, fx: &mut Effects) {
        let others = self.peers.iter().filter(|peer| !peer.is_linked());
        if others.clone().count() < fx.config.limits.contacts_max {
            return;
        }

        // A dead neighbour matters most: it is probed until it returns.
        let rank = |peer: &Peer| match peer.status {
            PeerStatus::Contact if !peer.configured => 0,
            PeerStatus::Removed => 1,
            _ => 2,
        };
        let oldest = others.min_by_key(|peer| (rank(peer), peer.silent_since));
        if let Some(node) = oldest.map(|peer| peer.addr.node) {
            fx.counters.limit_contacts_dropped += 1;
            self.forget(node);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use crate::testing::network::{TestNetwork, addr};

    #[test]
    #[ignore = "slow"]
    fn shuffles_drop_only_dead_nodes() {
        // Each node starts with a sample of eight others, spread around the ring.
        let configure = |config: &mut crate::Config| {
            let me = config.node.0;
            config.sample = (1..=8).map(|step| addr((me + step * 3) % 30 + 1)).collect();
            config.sample.retain(|peer| peer.node != config.node);
            config.limits_mut().sample_max = 8;
        };
        let links: Vec<(u32, u32)> = (1..=30).map(|n| (n, n % 30 + 1)).collect();
        let mut network = TestNetwork::with(30, &links, configure);
        network.run(Duration::from_secs(10));
        // After 50 shuffle intervals, no sample has the dead node, and each live node is in some
        // sample.
        network.kill(7);
        let shuffles = network.node(1).fx.config.timing.shuffle_interval * 50;
        network.run(shuffles);
        // For each node number, how many samples contain it.
        let mut known = vec![0; 31];
        for node in network.nodes.iter().flatten() {
            let status = node.status();
            assert!(status.sample.len() <= 8);
            assert!(status.known_nodes < 20, "{}", status.known_nodes);
            for entry in &status.sample {
                known[entry.node.0 as usize] += 1;
            }
        }
        assert_eq!(known[7], 0, "{known:?}");
        assert!((1..=30).filter(|node| *node != 7).all(|node| known[node] > 0), "{known:?}");
    }

    #[test]
    fn initial_sample_is_truncated() {
        let mut network = TestNetwork::with(2, &[(1, 2)], |config| {
            config.sample = (3..=30).map(addr).collect();
            config.limits_mut().sample_max = 8;
        });
        assert_eq!(network.node(1).status().sample.len(), 8);
        network.node(1).audit().unwrap();
    }

    #[test]
    fn lost_list_evicts_at_random() {
        let mut network = TestNetwork::ring(2);
        let crate::Node { fx, membership, .. } = network.node(1);
        for node in 1..=32 {
            membership.sample.mark_lost(fx, addr(node));
        }
        let lost = &membership.sample.lost;
        // The list holds `sample_max` nodes. Evicting the oldest would have left only 17 to 32.
        assert_eq!(lost.len(), 16);
        assert!(lost.iter().any(|peer| peer.node.0 <= 16), "{lost:?}");
    }

    #[test]
    fn contacts_are_bounded() {
        let mut network =
            TestNetwork::with(2, &[(1, 2)], |config| config.limits_mut().contacts_max = 5);
        network.run(Duration::from_secs(1));
        for contact in 100..200 {
            network.feed(1, contact, &[super::Frame::Probe { on_behalf_of: None }]);
        }
        // Five contacts and the neighbour.
        assert!(network.node(1).membership.peers.iter().count() <= 6);
        assert_eq!(network.neighbours(1), vec![2]);
    }

    #[test]
    fn known_shuffle_partner_evicts_no_contact() {
        let mut network =
            TestNetwork::with(2, &[(1, 2)], |config| config.limits_mut().contacts_max = 5);
        let crate::Node { fx, membership, .. } = network.node(1);
        // Fill the table with five contacts, then shuffle with one of them and with the neighbour.
        for partner in [100, 101, 102, 103, 104, 102, 2] {
            membership.send_shuffle(fx, addr(partner), Vec::new());
        }
        assert_eq!((membership.peers.iter().count(), fx.counters.limit_contacts_dropped), (6, 0));
        membership.send_shuffle(fx, addr(105), Vec::new());
        assert_eq!((membership.peers.iter().count(), fx.counters.limit_contacts_dropped), (6, 1));
    }
}
