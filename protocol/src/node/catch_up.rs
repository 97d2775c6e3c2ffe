//! Tells broadcast's catch-up what membership and the member table know, and reports its result.

use std::time::Duration;

use super::{Node, SummaryCause};
use crate::Now;
use crate::broadcast::Surroundings;
use crate::membership::seeds::POLLING_TIME;
use crate::report::PeerState;
use crate::report::delivery::Connectivity;

impl Node {
    /// Starts the wait for running members at `now`, for a node that has read no datagram since its
    /// creation, such as while it opened its data directory. Not a stable API.
    #[doc(hidden)]
    pub fn start_running(&mut self, now: Now) {
        self.fx.set_time(now);
        self.fx.running_since = now.monotonic;
    }

    /// Returns whether the node was up to date at its last flush, as far as it can tell.
    #[must_use]
    pub fn connectivity(&self) -> Connectivity {
        if self.broadcast.catch_up.is_done() {
            Connectivity::CaughtUp
        } else {
            Connectivity::CutOff
        }
    }

    /// Returns whether the node has learned the cluster's highest stamp since it started. Until
    /// then, a [retained value](Node::send_retained) that it sets may lose to an older one.
    #[must_use]
    pub fn knows_stamps(&self) -> bool {
        self.broadcast.catch_up.knows_stamps
    }

    /// Whether the node knows of fewer live members than it should, itself included.
    fn lacks_members(&self) -> bool {
        let neighbours = || 1 + self.broadcast.links.alive().count();
        let live = || self.member_table.as_ref().map_or_else(neighbours, |it| it.live_members());
        self.options().min_members > 1 && live() < self.options().min_members
    }

    pub(super) fn update_catch_up(&mut self) {
        let lacks_members = self.lacks_members();
        if self.broadcast.catch_up.is_linked_and_done() && !lacks_members {
            return;
        }
        let Self { fx, membership, broadcast, member_table, .. } = self;
        let mut states = membership.peers.iter().filter_map(|peer| peer.state());
        let age = fx.running_time();
        let is_launched = fx.config.launch.is_some() && !membership.has_seeds();
        let surroundings = Surroundings {
            is_cut_off: lacks_members || membership.is_cut_off(fx),
            is_alone: states.all(|state| state == PeerState::Removed),
            is_launching: is_launched
                && !broadcast.catch_up.knows_stamps
                && age < fx.config.timing.suspect_after,
            discovery_time: membership.discovery_time(),
            polled_by: fx.now
                + if is_launched { Duration::ZERO } else { POLLING_TIME.saturating_sub(age) },
            has_members_of: &|node, at| {
                member_table.as_ref().is_none_or(|it| it.has_matched(node, at))
            },
            lacks_member: &|node| member_table.as_ref().is_some_and(|it| it.lacks_peer(node)),
        };
        drop(states);
        let vouched_for = broadcast.update_catch_up(fx, &surroundings);
        let is_done = broadcast.catch_up.is_done();
        fx.counters.is_caught_up = is_done.into();
        member_table.iter_mut().for_each(|table| table.set_caught_up(is_done));
        if !vouched_for.is_empty() {
            membership.needs_summary.extend(vouched_for);
            self.send_summaries(SummaryCause::Reply);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::start;
    use crate::{Config, Key, Monotonic, NodeId, Outputs, Wall};

    #[test]
    fn slow_start_does_not_shorten_the_wait_for_members() {
        let at = |polls| Now { monotonic: Monotonic(0) + POLLING_TIME * polls, wall: Wall(0) };
        let mut node = Node::new(&Config::new(NodeId(1), start(1), Key([1; 32]), 1), at(0));
        node.start_running(at(2));
        for (polls, expected) in [(2, Connectivity::CutOff), (3, Connectivity::CaughtUp)] {
            node.tick(at(polls));
            node.flush(&mut Outputs::default());
            assert_eq!(node.connectivity(), expected);
        }
    }
}
