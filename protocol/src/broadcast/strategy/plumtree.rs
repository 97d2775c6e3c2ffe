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

use super::{
    About, Context, CopyKind, Factory, LinkId, Message, MessageId, Monotonic, NodeId, Now, Signal,
    SignalKind, Strategy,
};
use crate::time::timers::Due;

mod timeouts;

/// The paper prunes on the first duplicate, and leaves the timeouts to the deployment.
pub(super) fn factory() -> Factory {
    let summary = "forward along a spanning tree that earlier messages build (Plumtree, 2007)";
    Factory::new("tree", summary, |settings| {
        let timeouts = || Duration::from_millis(1)..=Duration::from_secs(60);
        let roots = [
            ("shared", Roots::Shared),
            ("per-source", Roots::PerSource),
            ("separate", Roots::Separate),
        ];
        PlumTree {
            prune_after: settings.integer("prune-after", 1, 1..=100),
            timeouts: GraftTimeouts::new(
                settings.duration_or_auto("graft-timeout", timeouts()),
                settings.duration_or_auto("graft-retry", timeouts()),
            ),
            optimisation: settings.integer("optimisation", 0, 0..=1_000),
            roots: settings.choice("roots", roots),
            shared: Branches::default(),
            trees: BTreeMap::new(),
            announced: BTreeMap::new(),
            due: Due::default(),
        }
    })
}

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
    fn relay(&mut self, cx: &mut Context<'_>, message: &Message<'_>, from: Option<LinkId>) {
        let id = message.id();
        self.timeouts.on_relayed(id, cx.now().monotonic);
        let branches = self.branches(id);
        for link in cx.links().filter(|link| Some(*link) != from) {
            if branches.lazy.contains(&link) {
                cx.signal(link, SignalKind::ANNOUNCE, About { id, value: message.hops() });
            } else {
                cx.send_copy(link, id);
            }
        }
    }

    /// A message came over a link: was it announced over a shorter way? Then that way replaces this
    /// one.
    fn optimise(&mut self, cx: &mut Context<'_>, message: &Message<'_>, from: LinkId) {
        let Some(announced) = self.announced.remove(&message.id()) else { return };
        let shortest = announced.by.iter().min_by_key(|(_, hops)| *hops);
        // The next first message comes from elsewhere.
        let is_worth_it = self.optimisation > 0 && !self.is_first_of_sender(message.id());
        let Some(&(link, hops)) = shortest.filter(|_| is_worth_it) else { return };
        // An announcement has one link yet to cross.
        let over_it = hops.saturating_add(1);
        if link != from && over_it.saturating_add(self.optimisation) <= message.hops() {
            let branches = self.branches(message.id());
            branches.lazy.remove(&link);
            branches.lazy.insert(from);
            cx.signal(link, SignalKind::GRAFT, message.id());
            cx.signal(from, SignalKind::PRUNE, message.id());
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
    fn on_publish(&mut self, cx: &mut Context<'_>, message: &Message<'_>) {
        self.relay(cx, message, None);
    }

    fn on_copy(
        &mut self,
        cx: &mut Context<'_>,
        message: &Message<'_>,
        from: LinkId,
        kind: CopyKind,
    ) {
        self.timeouts.on_copy(message.id(), from, cx.now().monotonic);
        if kind == CopyKind::First {
            let branches = self.branches(message.id());
            branches.lazy.remove(&from);
            branches.needless.remove(&from);
            self.relay(cx, message, Some(from));
            return self.optimise(cx, message, from);
        }
        if kind == CopyKind::Excess {
            // The message came from there before, by repair: the copy is late, not needless.
            return;
        }
        let prune_after = self.prune_after;
        let branches = self.branches(message.id());
        let needless = branches.needless.entry(from).or_default();
        *needless += 1;
        if *needless >= prune_after {
            branches.needless.remove(&from);
            branches.lazy.insert(from);
            cx.signal(from, SignalKind::PRUNE, message.id());
        }
    }

    fn on_signal(&mut self, cx: &mut Context<'_>, from: LinkId, signal: &Signal<'_>) {
        for about in signal.about() {
            match signal.kind() {
                SignalKind::PRUNE => {
                    self.timeouts.on_prune(about.id, cx.now().monotonic);
                    self.branches(about.id).lazy.insert(from);
                }
                SignalKind::GRAFT => {
                    self.branches(about.id).lazy.remove(&from);
                    // With 1, the message is asked for as well.
                    if about.value == 1 {
                        self.timeouts.on_relayed_late(about.id);
                        cx.send_copy(from, about.id);
                    }
                }
                SignalKind::ANNOUNCE if !cx.is_known(about.id) => {
                    self.on_announcement(cx.now(), from, about);
                }
                _ => {}
            }
        }
    }

    /// Grafts the links over which messages were announced that did not come.
    fn on_timer(&mut self, cx: &mut Context<'_>) {
        let now = cx.now().monotonic;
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
            announced.by.retain(|(link, _)| cx.has_link(*link));
            if cx.is_known(*id) || announced.by.is_empty() {
                return false;
            }
            let (link, _) = announced.by.remove(0);
            self.branches(*id).lazy.remove(&link);
            cx.signal(link, SignalKind::GRAFT, About { id: *id, value: 1 });
            self.timeouts.on_graft_sent(*id, link, now);
            announced.due = now + self.timeouts.retry();
            self.due.at(announced.due);
            true
        });
        self.announced = announced;
        // Links that are gone do not come back.
        for branches in self.trees.values_mut().chain([&mut self.shared]) {
            branches.lazy.retain(|link| cx.has_link(*link));
            branches.needless.retain(|link, _| cx.has_link(*link));
        }
    }

    fn deadline(&self) -> Option<Monotonic> {
        self.due.earliest()
    }

    fn is_eager(&self, id: MessageId, link: LinkId) -> bool {
        let own = self.trees.get(&id.origin.node).filter(|_| !self.is_first_of_sender(id));
        !own.unwrap_or(&self.shared).lazy.contains(&link)
    }

    fn learns_routes(&self) -> bool {
        true
    }

    fn is_spreading(&self) -> bool {
        !self.announced.is_empty()
    }

    fn max_delay(&self) -> Duration {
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
