//! The sample: a few other nodes, drawn from the whole network, for when all neighbours are gone.
//!
//! It is kept fresh by Cyclon's shuffle (Voulgaris, Gavidia, van Steen 2005): now and then a node
//! takes one entry out, sends that node some of its others, and gets as many back. So dead
//! nodes fall out, and the graph of samples stays random. The same datagram carries a summary, so
//! messages meet again that a partition of the overlay kept apart.
//!
//! Nodes on the other side of a long partition fall out as well. So those that did not answer are
//! remembered, and asked once in some minutes; by a node without neighbours, with every shuffle.

use super::Membership;
use super::peer_list::PeerList;
use super::peers::{Peer, Standing};
use crate::datagram::frame::Frame;
use crate::effects::Effects;
use crate::ids::{NodeId, PeerAddr};
use crate::time::Monotonic;
use crate::time::timers;

/// How many entries change hands in one shuffle.
const SHUFFLED: usize = 4;

/// A lost node is asked in one of this many shuffles, on average: every four minutes.
const LOST_TURNS: usize = 20;

/// After a shuffle that brought a message, so many of the next heartbeats are joined by another.
const SHUFFLES_AFTER_REPAIR: u8 = 8;

/// Other nodes, for when neighbours are not enough.
#[derive(Debug)]
pub(crate) struct Sample {
    /// Those that are thought to live.
    pub(crate) list: PeerList,
    /// Those that did not answer.
    pub(crate) lost: PeerList,
    /// Those sent away in the last shuffle, to be replaced first.
    shuffled: Vec<NodeId>,
    pub(super) shuffle_at: Monotonic,
    /// The shuffles that are due out of turn, one with each heartbeat.
    early: u8,
    /// A neighbour that was drawn for a shuffle. It waits for the next heartbeat: where few nodes live, all partners are
    /// neighbours, and their links would not be idle.
    next_partner: Option<NodeId>,
}

impl Sample {
    /// The sample a node starts with: as much of what it was told as its limit allows.
    pub(super) fn new(first: &[PeerAddr], sample_max: usize, shuffle_at: Monotonic) -> Self {
        let list = first.iter().take(sample_max).copied().collect();
        Self {
            list,
            lost: PeerList::default(),
            shuffled: Vec::new(),
            shuffle_at,
            early: 0,
            next_partner: None,
        }
    }

    /// Has the next shuffles come soon, since one brought a message.
    pub(crate) fn shuffle_early(&mut self) {
        self.early = SHUFFLES_AFTER_REPAIR;
    }

    pub(super) fn remove(&mut self, node: NodeId) {
        self.list = self.list.iter().filter(|entry| entry.node != node).collect();
    }

    /// Remembers a node that did not answer. A random one makes room for it: the oldest may be all that is
    /// left of the other side of a partition.
    fn lose(&mut self, fx: &mut Effects, peer: PeerAddr) {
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
        // Random, so that nodes that started together do not shuffle together.
        self.sample.shuffle_at =
            fx.now + timers::between(&mut fx.rng, interval / 2, interval * 3 / 2);
        self.due.at(self.sample.shuffle_at);
        let from_elsewhere = self.next_to_compare(fx.now);
        self.forget_contacts(fx);
        self.shuffle_with_one(fx);
        let lost = self.sample.lost.to_vec();
        let turn = timers::below(&mut fx.rng, lost.len().max(LOST_TURNS));
        if let Some(peer) = from_elsewhere.or(lost.get(turn).copied()) {
            self.meet(fx, peer, Vec::new());
        }
        // A node that is alone has nobody else to ask.
        if self.peers.linked().all(|peer| peer.standing != Standing::Alive) {
            lost.into_iter().for_each(|peer| self.meet(fx, peer, Vec::new()));
        }
    }

    /// Shuffles with a random node of the sample.
    pub(super) fn shuffle_with_one(&mut self, fx: &mut Effects) {
        let mut sample = self.sample.list.to_vec();
        // A node that was told of nobody begins with the neighbours of its neighbours.
        if sample.is_empty() {
            let theirs = self.peers.linked().flat_map(|peer| peer.neighbours.to_vec());
            for entry in theirs.collect::<Vec<PeerAddr>>() {
                self.keep(fx, entry, &mut sample);
            }
        }
        if sample.is_empty() {
            return;
        }
        // The partner is random, as in Cyclon's basic shuffle: entries have no age here. It leaves
        // the sample, and returns with its answer; so a dead one falls out.
        let partner = sample.swap_remove(timers::below(&mut fx.rng, sample.len()));
        self.sample.list = sample.into_iter().collect();
        let is_neighbour =
            self.peers.get(partner.node).is_some_and(|peer| peer.standing == Standing::Alive);
        if is_neighbour && self.sample.next_partner.is_none() {
            self.sample.next_partner = Some(partner.node);
        } else {
            self.shuffle_with(fx, partner);
        }
    }

    /// Shuffles with a node, which need not be in the sample.
    pub(super) fn shuffle_with(&mut self, fx: &mut Effects, partner: PeerAddr) {
        let nodes = self.draw(fx, partner.node);
        self.meet(fx, partner, nodes);
    }

    /// Adds entries that `from` sent to the sample, replacing others if it is full.
    pub(super) fn add_to_sample(&mut self, fx: &mut Effects, entries: &[PeerAddr], from: NodeId) {
        let mut sample = self.sample.list.to_vec();
        for entry in entries {
            if entry.node == from || !self.is_known_gone(entry.node) {
                self.keep(fx, *entry, &mut sample);
            }
        }
        self.sample.list = sample.into_iter().collect();
    }

    /// The shuffles that go with heartbeats: those out of turn, and those with a neighbour.
    pub(super) fn shuffle_with_heartbeats(&mut self, fx: &mut Effects) {
        if self.sample.early > 0 {
            self.sample.early -= 1;
            self.shuffle_with_one(fx);
        }
        if let Some(partner) = self.sample.next_partner.take() {
            let nodes = self.draw(fx, partner);
            fx.send(partner, &Frame::Shuffle { nodes, answer: false });
        }
    }

    /// Offers some entries to a node that need not be a neighbour. A summary and the name of the component
    /// go along: see `partition`.
    fn meet(&mut self, fx: &mut Effects, partner: PeerAddr, nodes: Vec<PeerAddr>) {
        self.make_room_for_contact(fx);
        let peer = self.peers.ensure(partner, fx.now);
        // Not heard in truth: if it does not answer from now on, it is lost when it is forgotten.
        if peer.standing == Standing::Contact {
            peer.heard = fx.now;
        }
        fx.send(partner.node, &Frame::Shuffle { nodes, answer: false });
        fx.send(partner.node, &Frame::Component(self.component(fx.now)));
        // On a fixed overlay, messages go over its links alone.
        if fx.config.spreading.healing {
            self.greeted.push(partner.node);
        }
    }

    /// Some entries to send to a node, which are to be replaced first by what comes back.
    fn draw(&mut self, fx: &mut Effects, partner: NodeId) -> Vec<PeerAddr> {
        let mut entries = self.sample.list.to_vec();
        // A partner need not be told of itself.
        entries.retain(|entry| entry.node != partner);
        while entries.len() > SHUFFLED {
            let at = timers::below(&mut fx.rng, entries.len());
            entries.swap_remove(at);
        }
        self.sample.shuffled = entries.iter().map(|entry| entry.node).collect();
        // The partner would otherwise pass on the source address of the datagram.
        entries.splice(..0, self.advertised(fx));
        entries
    }

    /// A node offers some entries for some of ours. The asker itself is one of those offered.
    pub(crate) fn on_shuffle(
        &mut self,
        fx: &mut Effects,
        from: NodeId,
        nodes: &[PeerAddr],
        answer: bool,
    ) {
        let Some(peer) = self.peers.get_mut(from) else { return };
        let nodes = match nodes {
            [own, others @ ..] if own.node == from => {
                peer.advertised = Some(Box::new(own.addr));
                others
            }
            _ => nodes,
        };
        let (asker, reporter) = (peer.public_addr(), Some(peer.addr.addr));
        if !answer {
            let nodes = self.draw(fx, from);
            fx.send(from, &Frame::Shuffle { nodes, answer: true });
        }
        if self.sample.lost.contains(from) {
            self.sample.lost = self.sample.lost.iter().filter(|lost| lost.node != from).collect();
        }
        // No more than honest nodes send, so that one datagram cannot replace the whole sample.
        let entries = nodes.iter().take(SHUFFLED).map(|entry| entry.reported_by(reporter));
        self.add_to_sample(fx, &entries.chain([asker]).collect::<Vec<PeerAddr>>(), from);
        self.sample.shuffled.clear();
    }

    /// Takes an entry in: in the place of one that was given away, or of a random one.
    fn keep(&mut self, fx: &mut Effects, entry: PeerAddr, sample: &mut Vec<PeerAddr>) {
        if entry.node == fx.config.node || sample.iter().any(|known| known.node == entry.node) {
            return;
        }
        if sample.len() < fx.config.limits.sample_max {
            sample.push(entry);
            return;
        }
        // The partner keeps the entries it was sent, so these can go here: no node is lost from
        // all samples at once.
        let given = self.sample.shuffled.pop();
        let at = given.and_then(|given| sample.iter().position(|known| known.node == given));
        let at = at.unwrap_or_else(|| timers::below(&mut fx.rng, sample.len()));
        sample[at] = entry;
    }

    /// Forgets peers that there is nothing left to say to.
    fn forget_contacts(&mut self, fx: &mut Effects) {
        // A contact stays while a link given up lately is remembered, and until a shuffle is
        // answered.
        let memory = fx.config.timing.unlinked_memory.max(fx.config.timing.shuffle_interval);
        let idle: Vec<(PeerAddr, bool)> = self
            .peers
            .iter()
            .filter(|peer| peer.standing == Standing::Contact && !peer.original)
            .filter(|peer| fx.now.since(peer.heard) > memory)
            .filter(|peer| peer.changes.unlinked.is_none_or(|at| fx.now.since(at) > memory))
            .map(|peer| (peer.addr, peer.spoke < Some(peer.heard)))
            .collect();
        for (peer, is_lost) in idle {
            if is_lost {
                self.sample.lose(fx, peer);
            }
            self.forget(peer.node);
        }
    }

    /// Keeps the number of peers that are no neighbours within its limit: of contacts, the one
    /// longest unheard goes; then of those that left; then of the dead.
    pub(super) fn make_room_for_contact(&mut self, fx: &mut Effects) {
        let others = self.peers.iter().filter(|peer| !peer.is_linked());
        if others.clone().count() < fx.config.limits.contacts_max {
            return;
        }
        // A dead neighbour matters most: it is probed until it returns.
        let rank = |peer: &Peer| match peer.standing {
            Standing::Contact if !peer.original => 0,
            Standing::Removed => 1,
            _ => 2,
        };
        let oldest = others.min_by_key(|peer| (rank(peer), peer.heard));
        if let Some(node) = oldest.map(|peer| peer.addr.node) {
            fx.counters.limit_contacts_dropped += 1;
            self.forget(node);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use crate::testing::table::{Table, addr};

    #[test]
    fn the_dead_fall_out_of_the_samples_and_all_others_stay_known() {
        let sample = |config: &mut crate::Config| {
            let me = config.node.0;
            config.sample = (1..=8).map(|step| addr((me + step * 3) % 30 + 1)).collect();
            config.sample.retain(|peer| peer.node != config.node);
            config.limits_mut().sample_max = 8;
        };
        let links: Vec<(u32, u32)> = (1..=30).map(|n| (n, n % 30 + 1)).collect();
        let mut table = Table::with(30, &links, sample);
        table.run(Duration::from_secs(10));
        table.kill(7);
        let shuffles = table.node(1).fx.config.timing.shuffle_interval * 50;
        table.run(shuffles);
        let mut known = vec![0; 31];
        for node in table.nodes.iter().flatten() {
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
    fn a_sample_larger_than_its_limit_is_cut_at_the_start() {
        let mut table = Table::with(2, &[(1, 2)], |config| {
            config.sample = (3..=30).map(addr).collect();
            config.limits_mut().sample_max = 8;
        });
        assert_eq!(table.node(1).status().sample.len(), 8);
        table.node(1).audit().unwrap();
    }

    #[test]
    fn those_lost_first_are_not_the_first_to_be_forgotten() {
        let mut table = Table::ring(2);
        let crate::Node { fx, membership, .. } = table.node(1);
        for node in 1..=32 {
            membership.sample.lose(fx, addr(node));
        }
        let lost = &membership.sample.lost;
        assert_eq!(lost.len(), 16);
        assert!(lost.iter().any(|peer| peer.node.0 <= 16), "{lost:?}");
    }

    #[test]
    fn contacts_are_few_however_many_strangers_say_hello() {
        let mut table = Table::with(2, &[(1, 2)], |config| config.limits_mut().contacts_max = 5);
        table.run(Duration::from_secs(1));
        for stranger in 100..200 {
            table.feed(1, stranger, &[super::Frame::Probe { on_behalf_of: None }]);
        }
        assert!(table.node(1).membership.peers.iter().count() <= 6);
        assert_eq!(table.neighbours(1), vec![2]);
    }
}
