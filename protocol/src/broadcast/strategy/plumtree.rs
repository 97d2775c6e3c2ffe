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
//!   finds the fastest paths, and has [rules of its own](separate).
//!
//! As in the paper, `optimisation` prunes the old link at once, so messages in flight may have to
//! wait for a graft. With `per-source`, concurrent first messages make the second ones wait for
//! grafts, and a node that had sent before the strategy was chosen floods once.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use separate::SenderTrees;
use smallvec::SmallVec;
use timeouts::GraftTimeouts;

use super::{
    About, Context, CopyKind, Factory, LinkId, Message, MessageId, Monotonic, NodeId, Now, Signal,
    SignalKind, Strategy,
};
use crate::time::timers::Due;

mod separate;
mod timeouts;

/// The paper prunes on the first duplicate, and leaves the timeouts to the deployment.
pub(super) fn factory() -> Factory {
    let summary = "forward along a spanning tree that earlier messages build (Plumtree, 2007)";
    let build = |settings: &mut super::Settings<'_>| -> Box<dyn Strategy> {
        let timeouts = || Duration::from_millis(1)..=Duration::from_secs(60);
        let roots = [
            ("shared", Roots::Shared),
            ("per-source", Roots::PerSource),
            ("separate", Roots::Separate),
        ];

        let tree = PlumTree {
            prune_after: settings.about("duplicates in a row that prune a link").integer(
                "prune-after",
                1,
                1..=100,
            ),
            timeouts: GraftTimeouts::new(
                settings
                    .about("wait for an announced message")
                    .duration_or_auto("graft-timeout", timeouts()),
                settings
                    .about("wait before asking another node")
                    .duration_or_auto("graft-retry", timeouts()),
            ),
            optimisation: settings.about("hops that a new path must save; 0 is off").integer(
                "optimisation",
                0,
                0..=1_000,
            ),
            roots: settings.about("whether senders share a tree").choice("roots", roots),
            shared: Tree::default(),
            trees: BTreeMap::new(),
            announced: BTreeMap::new(),
            due: Due::default(),
        };

        match tree.roots {
            Roots::Separate => {
                Box::new(SenderTrees::new(tree.prune_after, tree.timeouts, tree.optimisation))
            }
            _ => Box::new(tree),
        }
    };

    Factory { name: "tree", summary, build: Box::new(build) }
}

/// The maximum number of per-sender trees. Beyond this limit a tree is dropped, and rebuilt when
/// needed.
const TREES_MAX: usize = 1_024;
/// The maximum number of announced messages that are awaited. Further announcements are ignored,
/// and their messages are left to repair.
const ANNOUNCED_MAX: usize = 10_000;
/// The value of a graft signal that also requests the message.
const GRAFT_AND_REQUEST: u32 = 1;

#[derive(Debug)]
struct PlumTree {
    prune_after: u32,
    timeouts: GraftTimeouts,
    optimisation: u32,
    roots: Roots,
    shared: Tree,
    /// The per-sender trees.
    trees: BTreeMap<NodeId, Tree>,
    /// Announced messages that have not arrived.
    announced: BTreeMap<MessageId, Announcements>,
    /// The earliest graft deadline.
    due: Due,
}

/// Which messages share a tree.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Roots {
    Shared,
    PerSource,
    Separate,
}

/// This node's state for one tree.
#[derive(Clone, Debug, Default)]
struct Tree {
    /// The links outside the tree.
    lazy: BTreeSet<LinkId>,
    /// The consecutive duplicates on each eager link.
    duplicates: BTreeMap<LinkId, u32>,
}

/// The announcements of a missing message.
#[derive(Debug)]
struct Announcements {
    /// The link and hop count of each announcement, in the order in which to graft.
    announcers: SmallVec<(LinkId, u32), 2>,
    /// When to graft the next link.
    due: Monotonic,
}

impl PlumTree {
    /// Returns whether a message uses the shared tree because it is its sender's first. This
    /// depends only on the id, so all nodes agree.
    fn is_first_of_sender(&self, id: MessageId) -> bool {
        self.roots == Roots::PerSource && id.sequence == 1
    }

    /// The tree that a message spreads along.
    fn tree(&mut self, id: MessageId) -> &mut Tree {
        if self.roots == Roots::Shared || self.is_first_of_sender(id) {
            return &mut self.shared;
        }
        let root = id.origin.node;
        if self.trees.len() >= TREES_MAX && !self.trees.contains_key(&root) {
            self.trees.pop_first();
        }
        self.trees.entry(root).or_insert_with(|| self.shared.clone())
    }

    /// Sends copies on eager links and announcements on lazy links, except on `from`.
    fn relay(&mut self, cx: &mut Context<'_>, message: &Message<'_>, from: Option<LinkId>) {
        let id = message.id();
        self.timeouts.on_relayed(id, cx.now().monotonic);
        let tree = self.tree(id);
        for link in cx.links().filter(|link| Some(*link) != from) {
            if tree.lazy.contains(&link) {
                cx.signal(link, SignalKind::ANNOUNCE, About { id, value: message.hops() });
            } else {
                cx.send_copy(link, id);
            }
        }
    }

    /// Replaces `from` in the tree with a link that announced the message in fewer hops, if any.
    fn optimise(&mut self, cx: &mut Context<'_>, message: &Message<'_>, from: LinkId) {
        let Some(announced) = self.announced.remove(&message.id()) else { return };
        let shortest = announced.announcers.iter().min_by_key(|(_, hops)| *hops);
        // Do not optimise the shared tree for a sender's first message, because the next message on
        // that tree has another origin.
        let may_optimise = self.optimisation > 0 && !self.is_first_of_sender(message.id());
        let Some(&(link, hops)) = shortest.filter(|_| may_optimise) else { return };

        // An announced hop count excludes the announcing link.
        let hops_via_link = hops.saturating_add(1);
        if link != from && hops_via_link.saturating_add(self.optimisation) <= message.hops() {
            let tree = self.tree(message.id());
            tree.lazy.remove(&link);
            tree.lazy.insert(from);
            cx.signal(link, SignalKind::GRAFT, message.id());
            cx.signal(from, SignalKind::PRUNE, message.id());
        }
    }

    fn on_announcement(&mut self, now: Now, from: LinkId, about: &About) {
        // The value of an announcement is its hop count.
        let due = now.monotonic + self.timeouts.first();
        if let Some(announced) = self.announced.get_mut(&about.id) {
            if announced.announcers.iter().all(|(link, _)| *link != from) {
                announced.announcers.push((from, about.value));
            }
        } else if self.announced.len() < ANNOUNCED_MAX {
            let announcers = SmallVec::from_iter([(from, about.value)]);
            self.announced.insert(about.id, Announcements { announcers, due });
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
            let tree = self.tree(message.id());
            tree.lazy.remove(&from);
            tree.duplicates.remove(&from);
            self.relay(cx, message, Some(from));
            return self.optimise(cx, message, from);
        }

        if kind == CopyKind::Excess {
            // Repair already brought the message over this link, so the copy is late, not
            // redundant.
            return;
        }

        let prune_after = self.prune_after;
        let tree = self.tree(message.id());
        let duplicates = tree.duplicates.entry(from).or_default();
        *duplicates += 1;
        if *duplicates >= prune_after {
            tree.duplicates.remove(&from);
            tree.lazy.insert(from);
            cx.signal(from, SignalKind::PRUNE, message.id());
        }
    }

    fn on_signal(&mut self, cx: &mut Context<'_>, from: LinkId, signal: &Signal<'_>) {
        for about in signal.about() {
            match signal.kind() {
                SignalKind::PRUNE => {
                    self.timeouts.on_prune(about.id, cx.now().monotonic);
                    self.tree(about.id).lazy.insert(from);
                }
                SignalKind::GRAFT => {
                    self.tree(about.id).lazy.remove(&from);
                    if about.value == GRAFT_AND_REQUEST {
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

    /// Grafts a link for each announced message that is overdue.
    fn on_timer(&mut self, cx: &mut Context<'_>) {
        let now = cx.now().monotonic;
        if !self.due.take_if_due(now) {
            return;
        }

        let mut announced = std::mem::take(&mut self.announced);
        announced.retain(|id, announced| {
            if announced.due > now {
                self.due.at(announced.due);
                return true;
            }

            // Skip links that are down.
            announced.announcers.retain(|(link, _)| cx.has_link(*link));
            if cx.is_known(*id) || announced.announcers.is_empty() {
                return false;
            }

            let (link, _) = announced.announcers.remove(0);
            self.tree(*id).lazy.remove(&link);
            cx.signal(link, SignalKind::GRAFT, About { id: *id, value: GRAFT_AND_REQUEST });
            self.timeouts.on_graft_sent(*id, link, now);
            announced.due = now + self.timeouts.retry();
            self.due.at(announced.due);
            true
        });
        self.announced = announced;

        // Link ids are not reused, so forget links that are down.
        for tree in self.trees.values_mut().chain([&mut self.shared]) {
            tree.lazy.retain(|link| cx.has_link(*link));
            tree.duplicates.retain(|link, _| cx.has_link(*link));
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

    use super::super::ideal::{IdealNetwork, Outcome, regular};

    const NODES: u32 = 1_000;

    /// Returns the mean relative message redundancy of ten messages after a warm-up of twenty. For
    /// m copies among n nodes it is m / (n − 1) − 1, which is 0 if there are no duplicates.
    fn redundancy(strategy: &str, one_sender: bool) -> f64 {
        let mut network = IdealNetwork::new(strategy, &regular(NODES, 6, 1), 1);
        let mut rng = Xoshiro256PlusPlus::seed_from_u64(2);
        let mut sender = || if one_sender { 7 } else { rng.random_range(0..NODES) };
        let outcomes: Vec<Outcome> = (0..30).map(|_| network.spread(sender(), 1)).collect();
        assert!(outcomes.iter().all(|outcome| outcome.reached == NODES as usize));
        let copies: usize = outcomes[20..].iter().map(|outcome| outcome.copies).sum();
        copies as f64 / 10.0 / f64::from(NODES - 1) - 1.0
    }

    /// Leitão et al. 2007, section 4: with one sender, there are almost no duplicates.
    #[test]
    #[ignore = "slow"]
    fn stable_tree_has_low_redundancy() {
        for (strategy, one_sender, redundancy_max) in
            [("tree", true, 0.01), ("tree:roots=per-source", false, 0.1), ("tree", false, 0.5)]
        {
            let redundancy = redundancy(strategy, one_sender);
            println!("{strategy}, one sender: {one_sender}: {redundancy:.4}");
            assert!((0.0..=redundancy_max).contains(&redundancy), "{strategy}: {redundancy}");
        }
    }
}
