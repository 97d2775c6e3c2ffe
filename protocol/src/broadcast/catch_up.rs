//! Decides whether the node has caught up. Probes, followers, retained values and the member table
//! all use this one answer.
//!
//! A node that starts or was cut off tells its peers that it is catching up, and those that have
//! caught up answer. Such a neighbour is a *voucher*. There are three rules:
//!
//! 1. **Catch up to a fixed mark:** what a voucher held, and this node lacked, when they compared.
//!    A later comparison can only take items away from it.
//! 2. **A group without a voucher first waits to be found** by running members. Word of a voucher
//!    anywhere in the group, a *lead*, prolongs that. Each node then takes a mark from each neighbour.
//! 3. **A node waits only for what it may lack.** Those in such a group say what they are fetching,
//!    and a node waits for the part of this *hearsay* that it lacks too. After [`PATIENCE`], one
//!    reached mark is enough.
//!
//! A node whose limits keep it from having a retained value of a neighbour has fetched all that it
//! can, but is *refusing* instead of caught up. That stops a rolling restart before the last holder
//! goes. It works and vouches as usual. Only an attempt ends in that state, or one node with higher
//! limits could take all its running neighbours out of service.
//!
//! This type knows nothing of frames, ids or the store.
//!
//! If voucher A holds 8.1 to 8.100, B has caught up once it has those, even if 8.101 has been sent
//! since. In the line A-B-C, B's lead makes C wait however long B's fetch takes. If all three
//! restart and only A has a disk, B reports that it is fetching 8.1, so C waits for 8.1 and passes
//! that on.
//!
//! Leads and hearsay carry their age. They lapse after the discovery time, or after three
//! heartbeats if that is longer. A report names up to 24 items. A node that lacks all 24 assumes
//! that there are more, and treats the report as a lead until its patience ends.
//!
//! One voucher is enough, so a group that is found just as its wait ends can still catch up by
//! itself.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::ids::NodeId;
use crate::time::Monotonic;

#[cfg(test)]
mod exhaustive;

/// How long a node waits for neighbours that have not caught up themselves.
pub(super) const PATIENCE: Duration = Duration::from_secs(60);

/// The most items of hearsay that are remembered. The oldest go first.
const HEARSAY_MAX: usize = 64;

/// A set of things that a node may lack.
pub(crate) trait Items: Default {
    type Item: Copy + Ord + std::fmt::Debug;

    fn is_empty(&self) -> bool;
    fn intersect(&mut self, other: &Self);
    /// Iterates over those that hearsay can name.
    fn iter(&self) -> impl Iterator<Item = Self::Item>;
}

/// What the node has.
pub(super) trait Holdings<I: Items> {
    fn lacks(&self, item: I::Item) -> bool;
    /// Removes items that have arrived, and empties the set if all have.
    fn trim(&self, items: &mut I);
}

#[derive(Debug, Default)]
pub(crate) enum CatchUp<I: Items> {
    #[default]
    CutOff,
    CatchingUp(Box<Attempt<I>>),
    Refusing,
    CaughtUp,
}

/// The node's place in the cluster, according to membership.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Reach {
    /// There are, or may be, members that it cannot reach.
    CutOff,
    /// It has nobody to catch up with.
    Complete,
    Linked(Times),
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Times {
    /// How long running members may need to find the node.
    pub(crate) discovery: Duration,
    /// How long a lead or hearsay lasts after somebody last had it at first hand.
    pub(crate) memory: Duration,
}

#[derive(Debug)]
pub(crate) struct Attempt<I: Items> {
    pub(super) began: Monotonic,
    times: Times,
    pub(super) lead_at: Option<Monotonic>,
    /// When somebody was last known to be fetching each item.
    pub(super) hearsay: BTreeMap<I::Item, Monotonic>,
    /// The live neighbours.
    neighbours: BTreeMap<NodeId, Neighbour<I>>,
}

/// What is left of a neighbour's items, and when their comparison began.
#[derive(Debug)]
struct Dated<I> {
    at: Monotonic,
    items: I,
}

#[derive(Debug, Default)]
struct Neighbour<I> {
    vouched_at: Option<Monotonic>,
    mark: Option<Dated<I>>,
}

/// What keeps an attempt from succeeding.
pub(super) enum Wait<'a, I> {
    Comparison(NodeId),
    Mark(NodeId, &'a I),
    Discovery(Duration),
    Lead(Duration),
    Hearsay,
    /// No neighbour is recorded yet.
    Neighbour,
}

impl<I: Items> CatchUp<I> {
    /// Whether the node has fetched all that it can.
    pub(crate) fn is_done(&self) -> bool {
        matches!(self, Self::CaughtUp | Self::Refusing)
    }

    pub(crate) fn is_caught_up(&self) -> bool {
        matches!(self, Self::CaughtUp)
    }

    pub(super) fn attempt(&self) -> Option<&Attempt<I>> {
        if let Self::CatchingUp(attempt) = self { Some(attempt) } else { None }
    }

    pub(super) fn attempt_mut(&mut self) -> Option<&mut Attempt<I>> {
        if let Self::CatchingUp(attempt) = self { Some(attempt) } else { None }
    }

    /// Starts over, because the node may have missed anything. Nothing else ends being caught up.
    pub(crate) fn restart(&mut self) {
        *self = Self::CutOff;
    }

    /// Applies the rules.
    pub(super) fn update(&mut self, now: Monotonic, reach: Reach, holdings: &impl Holdings<I>) {
        match (&mut *self, reach) {
            (Self::CaughtUp | Self::Refusing, _) => {}
            (_, Reach::Complete) => *self = Self::CaughtUp,
            (_, Reach::CutOff) => *self = Self::CutOff,
            (Self::CutOff, Reach::Linked(times)) => {
                let attempt = Attempt {
                    began: now,
                    times,
                    lead_at: None,
                    hearsay: BTreeMap::new(),
                    neighbours: BTreeMap::new(),
                };
                *self = Self::CatchingUp(Box::new(attempt));
            }
            (Self::CatchingUp(attempt), Reach::Linked(times)) => {
                attempt.times = times;
                attempt.refresh(now, holdings);
                if attempt.wait(now).is_none() {
                    *self = Self::CaughtUp;
                }
            }
        }
    }
}

impl<I: Items> Attempt<I> {
    /// Returns what the node is waiting for, or `None` if it has caught up.
    pub(super) fn wait(&self, now: Monotonic) -> Option<Wait<'_, I>> {
        let for_neighbour = |node: NodeId| match self.mark(node) {
            None => Some(Wait::Comparison(node)),
            Some(items) => (!items.is_empty()).then_some(Wait::Mark(node, items)),
        };
        let is_reached = |node| for_neighbour(node).is_none();

        if let Some(voucher) = self.vouchers().next() {
            return for_neighbour(voucher).filter(|_| !self.vouchers().any(is_reached));
        }

        if now < self.found_by() {
            let left = self.found_by().since(now);
            return Some(self.lead_at.map_or(Wait::Discovery(left), |_| Wait::Lead(left)));
        }

        if self.neighbours.is_empty() {
            return Some(Wait::Neighbour);
        }
        if now >= self.found_by() + PATIENCE && self.neighbours().any(is_reached) {
            return None;
        }

        let hearsay = (!self.hearsay.is_empty()).then_some(Wait::Hearsay);
        self.neighbours().find_map(for_neighbour).or(hearsay)
    }

    /// Returns when the wait for running members ends.
    pub(super) fn found_by(&self) -> Monotonic {
        let lead_ends = self.lead_at.map(|at| at + self.times.memory);
        lead_ends.unwrap_or_default().max(self.began + self.times.discovery)
    }

    /// Returns whether the running members have not all had the time to find the node.
    pub(super) fn is_new(&self, now: Monotonic) -> bool {
        now < self.began + self.times.discovery
    }

    /// Returns the time from which a comparison with a neighbour counts.
    pub(super) fn compares_from(&self, node: NodeId) -> Option<Monotonic> {
        Some(self.neighbours.get(&node)?.vouched_at.unwrap_or(self.found_by()))
    }

    pub(super) fn vouched_at(&self, node: NodeId) -> Option<Monotonic> {
        self.neighbours.get(&node)?.vouched_at
    }

    /// Returns what is left of a neighbour's mark, if one was taken.
    pub(super) fn mark(&self, node: NodeId) -> Option<&I> {
        let mark = self.neighbours.get(&node)?.mark.as_ref()?;
        (mark.at >= self.compares_from(node)?).then_some(&mark.items)
    }

    pub(super) fn marks_mut(&mut self) -> impl Iterator<Item = &mut I> {
        self.neighbours
            .values_mut()
            .filter_map(|neighbour| Some(&mut neighbour.mark.as_mut()?.items))
    }

    pub(super) fn neighbours(&self) -> impl Iterator<Item = NodeId> {
        self.neighbours.keys().copied()
    }

    fn vouchers(&self) -> impl Iterator<Item = NodeId> {
        self.neighbours.iter().filter_map(|(node, neighbour)| neighbour.vouched_at.and(Some(*node)))
    }

    /// Returns the hearsay for the neighbours. All that the node is `fetching` counts until its
    /// marks are fixed. With a voucher, the lead says more.
    pub(super) fn report(&self, now: Monotonic, fetching: &I) -> BTreeMap<I::Item, Monotonic> {
        if self.vouchers().next().is_some() {
            return BTreeMap::new();
        }
        let mut report = self.hearsay.clone();
        for items in self.neighbours().map(|node| self.mark(node).unwrap_or(fetching)) {
            report.extend(items.iter().take(HEARSAY_MAX).map(|item| (item, now)));
        }
        report
    }

    pub(super) fn on_neighbour(&mut self, node: NodeId) {
        self.neighbours.entry(node).or_default();
    }

    pub(super) fn on_neighbour_lost(&mut self, node: NodeId) {
        self.neighbours.remove(&node);
    }

    /// Records whether a neighbour says that it has caught up.
    pub(super) fn on_claim(&mut self, now: Monotonic, node: NodeId, is_caught_up: bool) {
        let neighbour = self.neighbours.entry(node).or_default();
        if neighbour.vouched_at.is_some() != is_caught_up {
            *neighbour = Neighbour { vouched_at: is_caught_up.then_some(now), mark: None };
        }
    }

    pub(super) fn on_lead(&mut self, at: Monotonic) {
        self.lead_at = self.lead_at.max(Some(at));
    }

    /// Records an item that this node lacks too.
    pub(super) fn on_hearsay(&mut self, item: I::Item, at: Monotonic) {
        let latest = self.hearsay.entry(item).or_default();
        *latest = at.max(*latest);
        if self.hearsay.len() > HEARSAY_MAX
            && let Some((&oldest, _)) = self.hearsay.iter().min_by_key(|(_, at)| **at)
        {
            self.hearsay.remove(&oldest);
        }
    }

    /// Records what a whole comparison found to be lacking.
    pub(super) fn on_compared(&mut self, node: NodeId, began: Monotonic, items: I) {
        let from = self.compares_from(node).filter(|from| *from <= began);
        let (Some(from), Some(neighbour)) = (from, self.neighbours.get_mut(&node)) else { return };
        match &mut neighbour.mark {
            Some(mark) if mark.at >= from => mark.items.intersect(&items),
            outdated => *outdated = Some(Dated { at: began, items }),
        }
    }

    fn refresh(&mut self, now: Monotonic, holdings: &impl Holdings<I>) {
        debug_assert!(self.hearsay.len() <= HEARSAY_MAX);
        if self.vouchers().next().is_some() {
            self.on_lead(now);
        }
        self.marks_mut().for_each(|mark| holdings.trim(mark));
        self.hearsay.retain(|item, at| now < *at + self.times.memory && holdings.lacks(*item));
    }
}
