//! Tells broadcast's catch-up what membership and the member table know, and reports its result.
//!
//! A node waits to be found for the following time, from its first link or else from its start:
//!
//! | A node with | Waits |
//! |---|---|
//! | Seed nodes | The discovery time, and once more for every four silent ones, up to four times in all |
//! | Only fixed peers | Half the discovery time |
//! | Neither | The discovery time, because other nodes may name it. On port 0, it does not wait |
//! | Neighbours that were launched with it, and no seed nodes | Not at all |
//!
//! A member to which the node cannot link, because only one of them encrypts, counts as a lead. It
//! also keeps a node that has no neighbour, and has not caught up, from being ready. The node
//! forgets it after twice the sum of `first_contact_timeout` and the discovery time without a sign
//! of it.
//!
//! - If all other members leave cleanly, a node stays caught up, even if they return out of its
//!   reach. A member that is listed as failed prevents that, until it is forgotten.
//! - A node that was alone compares with its first neighbour, and is not caught up meanwhile.
//! - With repair off, a live neighbour is enough.
//! - A host's sleep is detected on Linux. The pause of a virtual machine that stops all its clocks
//!   is not.

use super::{Node, SummaryCause};
use crate::broadcast::catch_up::{CatchUp, Reach, Times};
use crate::broadcast::{Members, describe_discovery};
use crate::member_table::MemberTable;
use crate::report::PeerState;
use crate::report::delivery::Connectivity;
use crate::{Monotonic, NodeId, Now};

/// Leads and hearsay come with each heartbeat, and last for at least this many.
const MEMORY_HEARTBEATS: u32 = 3;
/// The most silent seeds that are named.
const NAMED_SEEDS_MAX: usize = 4;

impl Node {
    /// Starts the wait for running members at `now`, for a node that has read no datagram since its
    /// creation, such as while it opened its data directory. Not a stable API.
    #[doc(hidden)]
    pub fn start_running(&mut self, now: Now) {
        self.fx.set_time(now);
        self.fx.running_since = now.monotonic;
    }

    /// Says that the system chose the node's port, so no running member is looking for it. Not a
    /// stable API.
    #[doc(hidden)]
    pub fn set_ephemeral_port(&mut self) {
        self.may_be_known = false;
    }

    /// Returns whether the node was up to date at its last flush, as far as it can tell.
    #[must_use]
    pub fn connectivity(&self) -> Connectivity {
        if self.broadcast.catch_up.is_caught_up() {
            Connectivity::CaughtUp
        } else {
            Connectivity::CutOff
        }
    }

    /// Returns whether the node has caught up, or would have but for retained values that it refuses.
    /// Not a stable API.
    #[doc(hidden)]
    #[must_use]
    pub fn has_fetched_all(&self) -> bool {
        self.broadcast.catch_up.is_done()
    }

    /// Returns whether the node has learned the cluster's highest stamp since it started. Until
    /// then, a [retained value](Node::send_retained) that it sets may lose to an older one.
    #[must_use]
    pub fn knows_stamps(&self) -> bool {
        self.broadcast.first_catch_up.knows_stamps
    }

    /// Says what the node is waiting for, as a phrase that follows "it is", or returns `None` if it
    /// has caught up. Not a stable API.
    #[doc(hidden)]
    #[must_use]
    pub fn catch_up_wait(&self) -> Option<String> {
        let name = |node| match self.membership.addr_of(node) {
            Some(addr) => format!("node {node} at {addr}"),
            None => format!("node {node}"),
        };
        let describe = || self.broadcast.describe_wait(self.fx.now, name);
        let mismatch = self.fx.sessions.mismatches().iter().find(|it| it.is_lasting(self.fx.now));
        (!self.broadcast.catch_up.is_caught_up()).then(|| match mismatch {
            Some(mismatch) => format!("cut off, because it {}", mismatch.notice()),
            None => describe().unwrap_or_else(|| self.describe_isolation()),
        })
    }

    fn describe_isolation(&self) -> String {
        let silent = self.membership.unanswered_seeds();
        if !silent.is_empty() {
            let named =
                Vec::from_iter(silent.iter().take(NAMED_SEEDS_MAX).map(ToString::to_string));
            let rest = if silent.len() > named.len() { " and others" } else { "" };
            format!("waiting for a seed to answer: {}{rest}", named.join(", "))
        } else if let Some(addr) = self.membership.seed_leading_back() {
            format!(
                "waiting for another node, because the seed at {addr} only leads back to it; for \
                 a load balancer, turn off client affinity; for a port mapping, pass --advertise \
                 {addr}"
            )
        } else if self.lacks_members() {
            let wanted = self.options().min_members;
            format!("waiting for {wanted} live members, and knows of {}", self.live_members())
        } else if self.membership.has_unresolved_seeds() {
            "waiting for a seed's name to resolve".into()
        } else if let Some(until) = self.discovery_deadline().filter(|_| self.is_only_member()) {
            describe_discovery(until.since(self.fx.now))
        } else {
            "waiting for a live neighbour".into()
        }
    }

    /// Whether there may be members to which the node has no path.
    pub(super) fn is_cut_off(&self) -> bool {
        !self.broadcast.catch_up.is_done() && self.membership.is_cut_off(&self.fx)
            || self.is_shut_out()
    }

    /// Whether the node has only found members whose encryption does not fit its own. A node that
    /// has caught up is not, or any stray node with the key could take it out of service.
    pub(super) fn is_shut_out(&self) -> bool {
        !self.fx.sessions.mismatches().is_empty()
            && !self.broadcast.catch_up.is_done()
            && self.broadcast.links.alive().next().is_none()
    }

    /// Handles the loss of the last live neighbour. **Being left is not being cut off.**
    pub(super) fn on_isolated(&mut self) {
        let has_failed = self.member_table.as_ref().is_some_and(|table| table.has_failed_members());
        if has_failed || !self.is_only_member() || !self.broadcast.catch_up.is_done() {
            self.broadcast.catch_up.restart();
        }
    }

    /// Whether any peers have announced their leave, and no other member is listed as alive.
    fn is_only_member(&self) -> bool {
        let mut states = self.membership.peers.iter().filter_map(|peer| peer.state());
        states.all(|state| state == PeerState::Removed) && self.live_members() <= 1
    }

    /// The live members that the node knows of, itself included.
    pub(super) fn live_members(&self) -> usize {
        let neighbours = || 1 + self.broadcast.links.alive().count();
        self.member_table.as_ref().map_or_else(neighbours, |table| table.live_members())
    }

    fn lacks_members(&self) -> bool {
        self.options().min_members > 1 && self.live_members() < self.options().min_members
    }

    /// Whether the whole network was launched together.
    fn is_launched(&self) -> bool {
        self.fx.config.launch.is_some() && !self.membership.has_seeds()
    }

    /// Returns when running members will have found a new node without neighbours, if that is ahead.
    pub(super) fn discovery_deadline(&self) -> Option<Monotonic> {
        let is_waiting = matches!(self.broadcast.catch_up, CatchUp::CutOff)
            && self.may_be_known
            && !self.is_launched()
            && !self.knows_stamps();
        let until = is_waiting.then(|| self.fx.running_since + self.fx.discovery_time);
        until.filter(|until| self.fx.now < *until)
    }

    /// Whether a node that took itself for the whole cluster has learned of others.
    fn is_no_longer_alone(&self) -> bool {
        let Self { fx, membership, broadcast, .. } = self;
        broadcast.first_catch_up.was_alone
            && broadcast.catch_up.is_done()
            && (broadcast.links.alive().next().is_some() || membership.is_cut_off(fx))
    }

    fn reach(&self) -> Reach {
        let Self { fx, membership, broadcast, .. } = self;
        if self.lacks_members() || membership.is_cut_off(fx) || self.is_shut_out() {
            return Reach::CutOff;
        }
        if broadcast.links.alive().next().is_none() {
            let is_whole_cluster = self.is_only_member() && self.discovery_deadline().is_none();
            return if is_whole_cluster { Reach::Complete } else { Reach::CutOff };
        }

        let timing = &fx.config.timing;
        let is_launching =
            self.is_launched() && !self.knows_stamps() && fx.running_time() < timing.suspect_after;
        // There is nothing to fetch, or no way to fetch it.
        if is_launching || !fx.config.spreading.repair {
            return Reach::Complete;
        }

        let discovery = membership.discovery_time(fx);
        let memory = discovery.max(timing.summary_interval_max * MEMORY_HEARTBEATS);
        // A node that was alone has waited already.
        let discovery = discovery * u32::from(!broadcast.first_catch_up.was_alone);
        Reach::Linked(Times { discovery, memory })
    }

    pub(super) fn update_catch_up(&mut self) {
        if self.lacks_members() || self.is_no_longer_alone() || self.broadcast.has_refusal_ended() {
            self.broadcast.catch_up.restart();
        } else if self.broadcast.catch_up.is_done() {
            return;
        }

        let reach = self.reach();
        let Self { fx, membership, broadcast, member_table, .. } = self;
        let vouched_for = broadcast.update_catch_up(fx, reach, member_table);

        let is_done = broadcast.catch_up.is_done();
        fx.counters.is_caught_up = broadcast.catch_up.is_caught_up().into();
        member_table.iter_mut().for_each(|table| table.set_caught_up(is_done));

        if !vouched_for.is_empty() {
            membership.needs_summary.extend(vouched_for);
            self.send_summaries(SummaryCause::Reply);
        }
        if is_done {
            self.find_predecessor();
        }
    }
}

impl Members for Option<Box<MemberTable>> {
    fn has_matched(&self, node: NodeId, since: Monotonic) -> bool {
        self.as_ref().is_none_or(|table| table.has_matched(node, since))
    }

    fn lacks(&self, node: NodeId) -> bool {
        self.as_ref().is_some_and(|table| table.lacks(node))
    }

    fn is_kept_by(&self, node: NodeId) -> bool {
        self.as_ref().is_some_and(|table| table.is_kept_by(node))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::start;
    use crate::{Config, Key, NodeOptions, Outputs, Wall};

    #[test]
    fn slow_start_does_not_shorten_the_wait_for_members() {
        let wait = NodeOptions::DEFAULT.discovery_time;
        let at = |polls| Now { monotonic: Monotonic(0) + wait * polls, wall: Wall(0) };
        let mut node = Node::new(&Config::new(NodeId(1), start(1), Key([1; 32]), 1), at(0));
        node.start_running(at(2));
        for (polls, expected) in [(2, Connectivity::CutOff), (3, Connectivity::CaughtUp)] {
            node.tick(at(polls));
            node.flush(&mut Outputs::default());
            assert_eq!(node.connectivity(), expected);
        }
    }
}
