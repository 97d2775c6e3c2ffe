//! Plumtree (Leitão, Pereira, Rodrigues 2007): copies follow a spanning tree formed by earlier
//! messages, and all other links carry announcements.
//!
//! Every link starts *eager* and carries copies. A duplicate prunes its link, making it *lazy*: it
//! carries only announcements. If an announced message does not arrive, the node requests it, which
//! grafts that link back into the tree.
//!
//! - `prune-after`: consecutive duplicates that prune a link. Higher values form the tree more
//!   slowly but keep it stable if links have similar latency.
//! - `graft-timeout`: the wait for an announced message before grafting. Keep it above the latency
//!   along the tree. By default it follows the RTT, as does `graft-retry`.
//! - `graft-retry`: the wait before trying the next link that announced the message.
//! - `optimisation`: switch to a lazy link if its announcement saves this many hops; 0 disables it.
//! - `roots`: `shared` uses one tree. `per-source` sends a node's first message on the shared tree
//!   and later ones on its own copy of it. `separate` builds each node's tree from a flood, which
//!   finds the fastest paths.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use smallvec::SmallVec;
use timeouts::GraftTimeouts;

use super::choice::{AUTO, Entry, Parameter, Values};
use super::{Act, CopyKind, Moment, Strategy, Turn};
use crate::datagram::frame::{About, Signal};
use crate::ids::link::LinkId;
use crate::ids::{MessageId, NodeId};
use crate::time::timers::Due;
use crate::time::{Monotonic, Now};

mod timeouts;

/// The paper prunes on the first duplicate, and leaves the timeouts to the deployment.
pub(super) const ENTRY: Entry = Entry {
    name: "tree",
    parameters: &[
        Parameter { name: "prune-after", default: 1, values: Values::Numbers(1, 100) },
        Parameter { name: "graft-timeout", default: AUTO, values: Values::TimesOrAuto(1, 60_000) },
        Parameter { name: "graft-retry", default: AUTO, values: Values::TimesOrAuto(1, 60_000) },
        Parameter { name: "optimisation", default: 0, values: Values::Numbers(0, 1_000) },
        Parameter {
            name: "roots",
            default: 0,
            values: Values::Names(&["shared", "per-source", "separate"]),
        },
    ],
    reconcile: None,
    make: |values, _| {
        Box::new(PlumTree {
            prune_after: values[0],
            timeouts: GraftTimeouts::new(values[1], values[2]),
            optimisation: values[3],
            roots: [Roots::Shared, Roots::PerSource, Roots::Separate][values[4] as usize],
            shared: Branches::default(),
            trees: BTreeMap::new(),
            announced: BTreeMap::new(),
            due: Due::default(),
        })
    },
};

/// The most trees that are remembered: one for each of as many nodes that send. The tree of another
/// begins anew.
const TREES_MAX: usize = 1_024;
/// The most messages that were announced and did not come; announcements of others are passed over.
/// Repair finds those.
const ANNOUNCED_MAX: usize = 10_000;

#[derive(Debug)]
struct PlumTree {
    prune_after: u32,
    timeouts: GraftTimeouts,
    optimisation: u32,
    roots: Roots,
    shared: Branches,
    /// The trees of single senders.
    trees: BTreeMap<NodeId, Branches>,
    /// Messages that others have, and that did not come yet.
    announced: BTreeMap<MessageId, Announced>,
    /// When the first of them is due.
    due: Due,
}

/// Which messages share a tree.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Roots {
    Shared,
    PerSource,
    Separate,
}

/// What this node knows of one tree.
#[derive(Clone, Debug, Default)]
struct Branches {
    /// The links that are no part of it.
    lazy: BTreeSet<LinkId>,
    /// The needless copies in a row on links that are part of it.
    needless: BTreeMap<LinkId, u32>,
}

/// A message that was announced.
#[derive(Debug)]
struct Announced {
    /// By whom, and how many links it had crossed there. The next to be grafted comes first.
    by: SmallVec<[(LinkId, u32); 2]>,
    /// When the first of them is grafted.
    due: Monotonic,
}

impl PlumTree {
    /// Whether a message is the first of a sender that has no tree yet. Its id says so, and so all
    /// nodes agree.
    fn is_first_of_sender(&self, id: MessageId) -> bool {
        self.roots == Roots::PerSource && id.sequence == 1
    }

    /// The tree that a message spreads along.
    fn branches(&mut self, id: MessageId) -> &mut Branches {
        if self.roots == Roots::Shared || self.is_first_of_sender(id) {
            return &mut self.shared;
        }
        let root = id.origin.node;
        if self.trees.len() >= TREES_MAX && !self.trees.contains_key(&root) {
            self.trees.pop_first();
        }
        self.trees.entry(root).or_insert_with(|| self.shared.clone())
    }

    /// Sends copies along the tree, and announcements elsewhere. Nothing goes back to where the
    /// message came from.
    fn pass_on(&mut self, turn: &mut Turn<'_>, from: Option<LinkId>) {
        self.timeouts.on_relayed(turn.id, turn.now.monotonic);
        let (branches, hops) = (self.branches(turn.id), turn.hops);
        let others = turn.links.filter(|link| Some(*link) != from);
        turn.acts.extend(others.map(|link| {
            if branches.lazy.contains(&link) {
                Act::Tell(link, Signal::Announce, hops)
            } else {
                Act::Copy(link)
            }
        }));
    }

    /// A message came over a link: was it announced over a shorter way? Then that way replaces this
    /// one.
    fn optimise(&mut self, turn: &mut Turn<'_>, from: LinkId) {
        let Some(announced) = self.announced.remove(&turn.id) else { return };
        let shortest = announced.by.iter().min_by_key(|(_, hops)| *hops);
        // The next first message comes from elsewhere.
        let is_worth_it = self.optimisation > 0 && !self.is_first_of_sender(turn.id);
        let Some(&(link, hops)) = shortest.filter(|_| is_worth_it) else { return };
        // An announcement has one link yet to cross.
        let over_it = hops.saturating_add(1);
        if link != from && over_it.saturating_add(self.optimisation) <= turn.hops {
            let branches = self.branches(turn.id);
            branches.lazy.remove(&link);
            branches.lazy.insert(from);
            turn.acts
                .extend([Act::Tell(link, Signal::Graft, 0), Act::Tell(from, Signal::Prune, 0)]);
        }
    }

    fn on_announcement(&mut self, now: Now, from: LinkId, about: &About) {
        let due = now.monotonic + self.timeouts.first();
        if let Some(announced) = self.announced.get_mut(&about.id) {
            if announced.by.iter().all(|(link, _)| *link != from) {
                announced.by.push((from, about.value));
            }
        } else if self.announced.len() < ANNOUNCED_MAX {
            let by = SmallVec::from_iter([(from, about.value)]);
            self.announced.insert(about.id, Announced { by, due });
            self.due.at(due);
        }
    }
}

impl Strategy for PlumTree {
    fn on_publish(&mut self, mut turn: Turn<'_>) {
        self.pass_on(&mut turn, None);
    }

    fn on_copy(&mut self, mut turn: Turn<'_>, from: LinkId, kind: CopyKind) {
        self.timeouts.on_copy(turn.id, from, turn.now.monotonic);
        if kind == CopyKind::First {
            let branches = self.branches(turn.id);
            branches.lazy.remove(&from);
            branches.needless.remove(&from);
            self.pass_on(&mut turn, Some(from));
            return self.optimise(&mut turn, from);
        }
        if kind == CopyKind::Beyond {
            // The message came from there before, by repair: the copy is late, not needless.
            return;
        }
        let prune_after = self.prune_after;
        let branches = self.branches(turn.id);
        let needless = branches.needless.entry(from).or_default();
        *needless += 1;
        if *needless >= prune_after {
            branches.needless.remove(&from);
            branches.lazy.insert(from);
            turn.acts.push(Act::Tell(from, Signal::Prune, 0));
        }
    }

    fn on_signal(&mut self, moment: Moment<'_>, from: LinkId, signal: Signal, about: &[About]) {
        for about in about {
            match signal {
                Signal::Prune => {
                    self.timeouts.on_prune(about.id, moment.now.monotonic);
                    self.branches(about.id).lazy.insert(from);
                }
                Signal::Graft => {
                    self.branches(about.id).lazy.remove(&from);
                    // With 1, the message is asked for as well.
                    if about.value == 1 {
                        self.timeouts.on_relayed_late(about.id);
                        moment.acts.push((about.id, Act::Copy(from)));
                    }
                }
                Signal::Announce if !moment.messages.is_known(about.id) => {
                    self.on_announcement(moment.now, from, about);
                }
                _ => {}
            }
        }
    }

    /// Grafts the links over which messages were announced that did not come.
    fn on_timer(&mut self, moment: Moment<'_>) {
        let now = moment.now.monotonic;
        if !self.due.take_if_over(now) {
            return;
        }
        let mut announced = std::mem::take(&mut self.announced);
        announced.retain(|id, announced| {
            if announced.due > now {
                self.due.at(announced.due);
                return true;
            }
            // A link that is gone is no way.
            announced.by.retain(|(link, _)| moment.partners.has(*link));
            if moment.messages.is_known(*id) || announced.by.is_empty() {
                return false;
            }
            let (link, _) = announced.by.remove(0);
            self.branches(*id).lazy.remove(&link);
            moment.acts.push((*id, Act::Tell(link, Signal::Graft, 1)));
            self.timeouts.on_graft_sent(*id, link, now);
            announced.due = now + self.timeouts.retry();
            self.due.at(announced.due);
            true
        });
        self.announced = announced;
        // Links that are gone do not come back.
        for branches in self.trees.values_mut().chain([&mut self.shared]) {
            branches.lazy.retain(|link| moment.partners.has(*link));
            branches.needless.retain(|link, _| moment.partners.has(*link));
        }
    }

    fn deadline(&self) -> Option<Monotonic> {
        self.due.earliest()
    }

    fn is_eager(&self, id: MessageId, link: LinkId) -> bool {
        let own = self.trees.get(&id.origin.node).filter(|_| !self.is_first_of_sender(id));
        !own.unwrap_or(&self.shared).lazy.contains(&link)
    }

    fn learns(&self) -> bool {
        true
    }

    fn is_spreading(&self) -> bool {
        !self.announced.is_empty()
    }

    fn pauses(&self) -> Duration {
        self.timeouts.recovery_time()
    }
}

#[cfg(test)]
mod tests {
    use rand::rngs::Xoshiro256PlusPlus;
    use rand::{RngExt, SeedableRng};

    use super::super::ideal::{Course, Ideal, regular};

    const NODES: u32 = 1_000;

    /// The relative message redundancy, m / (n − 1) − 1, of ten messages after twenty that built
    /// the tree.
    fn redundancy(strategy: &str, one_sender: bool) -> f64 {
        let mut network = Ideal::new(strategy, &regular(NODES, 6, 1), 1);
        let mut rng = Xoshiro256PlusPlus::seed_from_u64(2);
        let mut sender = || if one_sender { 7 } else { rng.random_range(0..NODES) };
        let courses: Vec<Course> = (0..30).map(|_| network.spread(sender(), 1)).collect();
        assert!(courses.iter().all(|course| course.reached == NODES as usize));
        let copies: usize = courses[20..].iter().map(|course| course.copies).sum();
        copies as f64 / 10.0 / f64::from(NODES - 1) - 1.0
    }

    /// Leitão et al. 2007, section 4: one sender has hardly a needless copy.
    #[test]
    fn a_tree_that_stands_carries_hardly_a_needless_copy() {
        for (strategy, one_sender, most) in
            [("tree", true, 0.01), ("tree:roots=per-source", false, 0.1), ("tree", false, 0.5)]
        {
            let redundancy = redundancy(strategy, one_sender);
            println!("{strategy}, one sender: {one_sender}: {redundancy:.4}");
            assert!((0.0..=most).contains(&redundancy), "{strategy}: {redundancy}");
        }
    }
}
