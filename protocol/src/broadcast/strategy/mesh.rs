//! A gossipsub mesh (libp2p specification 1.1): copies go to a few neighbours, and some of
//! the others get announcements.
//!
//! - `degree`: the target number of mesh links, which receive copies.
//! - `low`, `high`: each heartbeat grafts or prunes back to `degree` if outside these bounds.
//! - `lazy`: how many other neighbours get an announcement of the last three heartbeats' messages.
//! - `heartbeat`: the interval between heartbeats.
//!
//! A node requests announced messages that it lacks. Coverage is probabilistic; docs/strategies.md
//! lists the differences from the specification.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use rand::rngs::Xoshiro256PlusPlus;
use rand::seq::IteratorRandom;

use super::choice::{Entry, Parameter, Values, millis};
use super::rounds::Rounds;
use super::{Act, CopyKind, Moment, Strategy, Turn};
use crate::datagram::frame::{ABOUT_MAX, About, Signal};
use crate::ids::MessageId;
use crate::ids::link::LinkId;
use crate::time::Monotonic;

/// All defaults are those of the specification: D, D_low, D_high, D_lazy, heartbeat_interval.
pub(super) const ENTRY: Entry = Entry {
    name: "mesh",
    parameters: &[
        Parameter { name: "degree", default: 6, values: Values::Numbers(1, 1_000) },
        Parameter { name: "low", default: 4, values: Values::Numbers(1, 1_000) },
        Parameter { name: "high", default: 12, values: Values::Numbers(1, 1_000) },
        Parameter { name: "lazy", default: 6, values: Values::Numbers(0, 1_000) },
        Parameter { name: "heartbeat", default: 1_000, values: Values::Times(10, 60_000) },
    ],
    // Unless low <= degree <= high, heartbeats would graft and prune in turn.
    reconcile: Some(|values| {
        let [degree, low, high, ..] = values else { unreachable!("as declared") };
        (*low, *high) = ((*low).min(*degree), (*high).max(*degree));
    }),
    make: |values, phase| {
        let &[degree, low, high, lazy, heartbeat] = values else { unreachable!("as declared") };
        Box::new(Mesh {
            degree: degree as usize,
            low: low as usize,
            high: high as usize,
            lazy: lazy as usize,
            heartbeats: Rounds::new(millis(heartbeat), phase, true),
            heartbeat: millis(heartbeat),
            members: BTreeSet::new(),
            pruned: BTreeMap::new(),
            recent: VecDeque::from([Vec::new()]),
            asked: BTreeSet::new(),
        })
    },
};

/// The heartbeats for which a message is announced, and those for which a pruned link is left
/// alone: mcache_gossip, and the prune back-off of a minute.
const ANNOUNCED_FOR: usize = 3;
const PRUNED_FOR: u32 = 60;
/// The most messages announced by one node in one heartbeat, and asked for: max_ihave_length.
const ANNOUNCED_MAX: usize = 5_000;
/// Where many neighbours get no copies, one in so many hears what came, each heartbeat:
/// GossipFactor.
const ANNOUNCED_TO: usize = 4;

#[derive(Debug)]
struct Mesh {
    degree: usize,
    low: usize,
    high: usize,
    lazy: usize,
    heartbeats: Rounds,
    heartbeat: Duration,
    /// The links that get copies.
    members: BTreeSet<LinkId>,
    /// Links that were pruned, and until when none is grafted again.
    pruned: BTreeMap<LinkId, Monotonic>,
    /// The messages of the last heartbeats, the present one last.
    recent: VecDeque<Vec<MessageId>>,
    /// Messages that were announced and asked for since the last heartbeat.
    asked: BTreeSet<MessageId>,
}

impl Mesh {
    /// Takes in as many random links as are missing.
    fn graft(
        &mut self,
        links: impl Iterator<Item = LinkId>,
        now: Monotonic,
        rng: &mut Xoshiro256PlusPlus,
    ) -> Vec<LinkId> {
        let missing = self.degree.saturating_sub(self.members.len());
        let may_be = |link: &LinkId| {
            !self.members.contains(link) && self.pruned.get(link).is_none_or(|until| *until <= now)
        };
        let new = links.filter(may_be).sample(rng, missing);
        self.members.extend(&new);
        new
    }

    fn pass_on(&mut self, turn: Turn<'_>, from: Option<LinkId>) {
        let links: Vec<LinkId> = turn.links.collect();
        // A message may come before the first heartbeat.
        if !links.iter().any(|link| self.members.contains(link)) {
            let new = self.graft(links.iter().copied(), turn.now.monotonic, turn.rng);
            turn.acts.extend(new.into_iter().map(|link| Act::Tell(link, Signal::Graft, 0)));
        }
        let members =
            links.iter().filter(|link| self.members.contains(link) && Some(**link) != from);
        turn.acts.extend(members.map(|link| Act::Copy(*link)));
        if let Some(recent) = self.recent.back_mut() {
            recent.push(turn.id);
        }
    }

    fn prune(&mut self, link: LinkId, now: Monotonic) {
        self.members.remove(&link);
        self.pruned.insert(link, now + self.heartbeat * PRUNED_FOR);
    }

    /// Tells some neighbours that get no copies what came lately.
    fn announce(&mut self, moment: &mut Moment<'_>) {
        let newest = self.recent.iter().rev().take(ANNOUNCED_FOR).flatten();
        let recent: Vec<About> = newest.take(ANNOUNCED_MAX).copied().map(About::from).collect();
        let others: Vec<LinkId> =
            moment.partners.iter().filter(|link| !self.members.contains(link)).collect();
        let told = self.lazy.max(others.len() / ANNOUNCED_TO);
        for link in others.into_iter().sample(moment.rng, told) {
            for part in recent.chunks(ABOUT_MAX) {
                moment.signals.push((link, Signal::Announce, part.to_vec()));
            }
        }
        self.recent.push_back(Vec::new());
        // The last announcements have a heartbeat to be answered in.
        if self.recent.len() > ANNOUNCED_FOR + 1 {
            self.recent.pop_front();
        }
    }
}

impl Strategy for Mesh {
    fn on_publish(&mut self, turn: Turn<'_>) {
        self.pass_on(turn, None);
    }

    fn on_copy(&mut self, turn: Turn<'_>, from: LinkId, kind: CopyKind) {
        if kind == CopyKind::First {
            self.pass_on(turn, Some(from));
        }
    }

    fn on_signal(&mut self, moment: Moment<'_>, from: LinkId, signal: Signal, about: &[About]) {
        let now = moment.now.monotonic;
        match signal {
            Signal::Graft => {
                let is_pruned = self.pruned.get(&from).is_some_and(|until| *until > now);
                let is_full = self.members.len() >= self.high && !self.members.contains(&from);
                if is_pruned || is_full {
                    moment.signals.push((from, Signal::Prune, Vec::new()));
                } else {
                    self.members.insert(from);
                }
            }
            Signal::Prune => self.prune(from, now),
            Signal::Announce => {
                let lacks = |id: &MessageId| !moment.messages.is_known(*id);
                let ids = about.iter().map(|about| about.id).filter(lacks);
                let is_new =
                    |id: &MessageId| self.asked.len() < ANNOUNCED_MAX && self.asked.insert(*id);
                let ask = ids.filter(is_new);
                moment.acts.extend(ask.map(|id| (id, Act::Tell(from, Signal::Ask, 0))));
            }
            Signal::Ask => {
                moment.acts.extend(about.iter().map(|about| (about.id, Act::Copy(from))));
            }
            _ => {}
        }
    }

    fn on_timer(&mut self, mut moment: Moment<'_>) {
        let now = moment.now.monotonic;
        if !self.heartbeats.begin(now) {
            return;
        }
        self.asked.clear();
        self.pruned.retain(|_, until| *until > now);
        self.members.retain(|link| moment.partners.has(*link));
        if self.members.len() < self.low {
            let new = self.graft(moment.partners.iter(), now, moment.rng);
            moment.signals.extend(new.into_iter().map(|link| (link, Signal::Graft, Vec::new())));
        } else if self.members.len() > self.high {
            let spare = self.members.len() - self.degree;
            for link in self.members.iter().copied().sample(moment.rng, spare) {
                self.prune(link, now);
                moment.signals.push((link, Signal::Prune, Vec::new()));
            }
        }
        self.announce(&mut moment);
        self.heartbeats.go_on(moment.now, moment.rng);
    }

    fn deadline(&self) -> Option<Monotonic> {
        self.heartbeats.next
    }

    fn is_eager(&self, _id: MessageId, link: LinkId) -> bool {
        self.members.contains(&link)
    }

    fn is_spreading(&self) -> bool {
        self.recent.iter().any(|recent| !recent.is_empty())
    }

    fn pauses(&self) -> Duration {
        self.heartbeat * (ANNOUNCED_FOR as u32 + 1)
    }
}

#[cfg(test)]
mod tests {
    use super::super::ideal::{Ideal, complete};

    #[test]
    fn copies_go_to_the_mesh_and_all_others_hear_of_them() {
        let mut network = Ideal::new("mesh", &complete(200), 1);
        for origin in 0..20 {
            let course = network.spread(origin, 1);
            assert_eq!(course.reached, 200);
            // Each node but the first sends to its members but one: 12 at most.
            println!("{} copies", course.copies);
            assert!((200 * 3..=200 * 11 + 1).contains(&course.copies), "{}", course.copies);
        }
    }

    /// Gossipsub 1.1, "Adaptive Gossip Dissemination": three rounds of announcements to a quarter
    /// of the peers reach each with probability 1 - (3/4)^3.
    #[test]
    fn a_hub_reaches_the_fraction_that_the_specification_predicts() {
        const LEAVES: u32 = 199;
        let hub = (1..=LEAVES).collect();
        let star: Vec<Vec<u32>> = [hub].into_iter().chain((0..LEAVES).map(|_| vec![0])).collect();
        let mut network = Ideal::new("mesh", &star, 1);
        let reached: usize = (0..40).map(|_| network.spread(0, 1).reached - 1).sum();
        let coverage = reached as f64 / 40.0 / f64::from(LEAVES);
        // The 6 to 12 leaves in the mesh get every message.
        assert!((0.57..0.62).contains(&coverage), "{coverage}");
    }

    #[test]
    fn with_no_more_neighbours_than_members_it_is_a_flood() {
        let ring: Vec<Vec<u32>> = (0..30).map(|n| vec![(n + 29) % 30, (n + 1) % 30]).collect();
        let course = Ideal::new("mesh", &ring, 1).spread(0, 1);
        assert_eq!((course.reached, course.copies), (30, 31));
    }
}
