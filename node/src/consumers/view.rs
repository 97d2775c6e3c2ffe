//! Which members a node sees, and whether that lets its workers work.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use gossip_protocol::{Monotonic, NodeId, Origin};

use super::WorkerState;

/// The larger side stops counting a member that has been missing for this long. Otherwise, hosts that have died over
/// the years would stop every worker.
const MISSING_TIME_MAX: Duration = Duration::from_hours(1);
/// How long a node that has never caught up tries to, before even a worker that ignores partitions begins.
const FIRST_CATCH_UP_WAIT: Duration = Duration::from_secs(30);

/// What the node knows of its cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Members {
    pub(crate) me: Origin,
    /// With their names. They include this node.
    pub(crate) live: BTreeMap<Origin, Option<String>>,
    pub(crate) missing: BTreeSet<NodeId>,
    pub(crate) is_caught_up: bool,
    /// A live member whose release has no consumers, with its version.
    pub(crate) old: Option<(NodeId, String)>,
}

#[derive(Debug)]
pub(super) struct View {
    pub(super) members: Members,
    /// The missing members that the cluster no longer counts. It is shared, so that it outlasts a restart.
    pub(super) absent: BTreeSet<NodeId>,
    missing_since: BTreeMap<NodeId, Monotonic>,
    started_at: Monotonic,
    has_ever_caught_up: bool,
}

impl View {
    pub(super) fn new(now: Monotonic, members: Members) -> Self {
        let mut view = Self {
            members: members.clone(),
            absent: BTreeSet::new(),
            missing_since: BTreeMap::new(),
            started_at: now,
            has_ever_caught_up: false,
        };
        view.set_members(now, members);
        view
    }

    pub(super) fn set_members(&mut self, now: Monotonic, members: Members) {
        let since = |node: &NodeId| (*node, self.missing_since.get(node).copied().unwrap_or(now));
        self.missing_since = members.missing.iter().map(since).collect();
        self.has_ever_caught_up |= members.is_caught_up;
        self.members = members;
    }

    pub(super) fn is_live(&self, node: Origin) -> bool {
        self.members.live.contains_key(&node)
    }

    /// Whether no other node can have written a value.
    pub(super) fn is_alone(&self) -> bool {
        self.members.live.len() == 1 && self.members.missing.is_empty()
    }

    /// Whether the node has the cluster's values. So it has if all others have left or been forgotten.
    pub(super) fn is_current(&self) -> bool {
        self.members.is_caught_up || (self.has_ever_caught_up && self.is_alone())
    }

    /// Returns why a worker of this node cannot work.
    pub(super) fn obstacle(&self, now: Monotonic, ignores_partitions: bool) -> Option<WorkerState> {
        let has_tried = self.has_ever_caught_up || self.started_at + FIRST_CATCH_UP_WAIT <= now;
        if ignores_partitions && has_tried {
            None
        } else if !self.is_current() {
            Some(WorkerState::CutOff)
        } else {
            (!self.has_majority()).then_some(WorkerState::Minority)
        }
    }

    fn has_majority(&self) -> bool {
        self.members.live.len() > self.members.missing.difference(&self.absent).count()
    }

    /// Returns the new list of absent members, if it has changed and is this node's to write.
    pub(super) fn new_absent(&self, now: Monotonic) -> Option<BTreeSet<NodeId>> {
        let Members { me, live, is_caught_up, old, .. } = &self.members;
        let is_writer = live.keys().next() == Some(me) && *is_caught_up && old.is_none();

        // A member stays on the list until it is back, even if this node has never heard of it.
        let is_back = |node: &NodeId| live.keys().any(|member| member.node == *node);
        let listed = self.absent.iter().copied().filter(|node| !is_back(node));
        let is_overdue = |since: &Monotonic| now.since(*since) >= MISSING_TIME_MAX;
        let overdue = self.missing_since.iter().filter(|(_, since)| is_overdue(since));
        let absent = BTreeSet::from_iter(listed.chain(overdue.map(|(node, _)| *node)));

        (is_writer && self.has_majority() && absent != self.absent).then_some(absent)
    }
}
