//! Tells broadcast which members are unreachable, so that it can wait through a partition, and
//! reports those waits.

use super::Node;
use crate::broadcast::{Presence, Reachability};
use crate::ids::{NodeId, Origin};
use crate::member_table::{Departure, MemberTable};
use crate::membership::Membership;
use crate::membership::peers::PeerStatus;
use crate::report::{Notice, PartitionWait};
use crate::time::Monotonic;

/// The most waits that are listed.
const LISTED_MAX: usize = 64;

impl Node {
    /// Returns up to 64 of the waits that the gauge `partition_waits` counts. Not a stable API.
    #[doc(hidden)]
    #[must_use]
    pub fn partition_waits(&self) -> Vec<PartitionWait> {
        let waits = self.broadcast.long_waits(self.fx.now).take(LISTED_MAX);
        waits.map(|wait| self.with_names(wait)).collect()
    }

    /// Warns if the node's timings keep it from waiting through a partition.
    pub(super) fn check_gap_timeout(&mut self) {
        let needed = self.broadcast.needed_gap_timeout(&self.fx);
        if let Some(needed) = needed.filter(|_| self.member_table.is_some()) {
            self.report_once.on_short_gap_timeout(needed);
        }
    }

    pub(super) fn next_wait_notice(&mut self) -> Option<Notice> {
        // A driver asks after every input.
        if self.fx.counters.partition_waits == 0 {
            return None;
        }
        let wait = self.broadcast.next_long_wait(self.fx.now)?;
        Some(Notice::PartitionWait(self.with_names(wait)))
    }

    fn with_names(&self, wait: PartitionWait) -> PartitionWait {
        let named = |node: &NodeId| Some((*node, self.member_table.as_ref()?.name_of(*node)?));
        let names = wait.absent.iter().chain([&wait.sender.node]).filter_map(named).collect();
        PartitionWait { names, ..wait }
    }

    pub(super) fn tick_broadcast(&mut self, membership_ticked: bool) {
        let Self { fx, membership, broadcast, member_table, .. } = self;
        let view = member_table.as_deref().map(|table| View {
            me: fx.config.node,
            now: fx.now,
            table,
            membership,
        });
        broadcast.tick(fx, membership_ticked, view.as_ref().map(|view| view as &dyn Reachability));
    }
}

struct View<'a> {
    me: NodeId,
    now: Monotonic,
    table: &'a MemberTable,
    membership: &'a Membership,
}

impl Reachability for View<'_> {
    /// The links count too, because they fail before the verdict.
    fn presence(&self, node: NodeId) -> Presence {
        let link = self.membership.peers.get(node).map(|peer| peer.status);
        if node == self.me || link == Some(PeerStatus::Alive) {
            return Presence::Linked;
        }

        match (self.table.departure(node), link) {
            (Some(Departure::Failed(at)), _) => Presence::Failed(at),
            (Some(Departure::Ended), _) => Presence::Ended,
            (Some(Departure::Forgotten), _) => Presence::Forgotten,
            _ if self.table.incarnation_of(node).is_none() => Presence::Unknown,
            (None, Some(PeerStatus::Lost { since, .. })) => Presence::Unlinked(since),
            (None, Some(PeerStatus::Suspected { .. })) => Presence::Unlinked(self.now),
            (None, _) => Presence::Listed,
        }
    }

    fn is_current(&self, origin: Origin) -> bool {
        self.table.incarnation_of(origin.node).is_none_or(|listed| listed == origin.incarnation)
    }

    fn unreachable(&self) -> Vec<(NodeId, Monotonic)> {
        let mut unreachable = Vec::new();
        for node in self.table.nodes() {
            if let Some(since) = self.presence(node).unreachable_since() {
                unreachable.push((node, since));
            }
        }
        unreachable
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::testing::start;
    use crate::{Config, Key, NodeOptions, Now, Timing};

    /// Returns the seconds of gap timeout that a starting node asks for.
    fn advice(suspect_after_secs: u64, change: fn(&mut NodeOptions)) -> Option<u64> {
        let mut config = Config::new(NodeId(1), start(1), Key([1; 32]), 1);
        let suspect_after = Duration::from_secs(suspect_after_secs);
        config.timing = Timing { suspect_after, ..Timing::default() }.into();
        let mut options = NodeOptions { member_table: Some(true), ..NodeOptions::default() };
        change(&mut options);

        let mut node = Node::new(&config, Now::default());
        node.set_options(options);
        node.start_running(Now::default());
        match node.next_notice()? {
            Notice::GapTimeoutTooShort { needed } => Some(needed.as_secs()),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn warns_only_if_a_raised_suspect_after_ends_the_wait() {
        assert_eq!(advice(10, |_| ()), Some(25));
        assert_eq!(advice(10, |it| it.gap_timeout = Duration::from_secs(24)), Some(25));

        assert_eq!(advice(10, |it| it.gap_timeout = Duration::from_secs(25)), None);
        assert_eq!(advice(10, |it| it.partition_wait = Some(Duration::ZERO)), None);
        assert_eq!(advice(10, |it| it.member_table = Some(false)), None);
        assert_eq!(advice(2, |_| ()), None);
        assert_eq!(advice(2, |it| it.gap_timeout = Duration::from_secs(1)), None);
    }
}
