//! Tells broadcast which members are unreachable, so that it can wait through a partition, and
//! reports those waits.

use super::Node;
use crate::broadcast::{Presence, Reachability};
use crate::ids::{NodeId, Origin, PeerAddr};
use crate::member_table::{Departure, MemberTable};
use crate::membership::Membership;
use crate::membership::peers::PeerStatus;
use crate::report::{HistoryWait, Notice, PartitionWait};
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

    pub(super) fn next_wait_notice(&mut self) -> Option<Notice> {
        if let Some(wait) = self.broadcast.next_history_wait() {
            let names = self.names_of(&wait.members);
            return Some(Notice::HistoryWait(HistoryWait { names, ..wait }));
        }

        // A driver asks after every input.
        if self.fx.counters.partition_waits == 0 {
            return None;
        }
        let wait = self.broadcast.next_long_wait(self.fx.now)?;
        Some(Notice::PartitionWait(self.with_names(wait)))
    }

    fn with_names(&self, wait: PartitionWait) -> PartitionWait {
        let names = self.names_of(wait.absent.iter().chain([&wait.sender.node]));
        PartitionWait { names, ..wait }
    }

    fn names_of<'a>(&self, nodes: impl IntoIterator<Item = &'a NodeId>) -> Vec<(NodeId, String)> {
        let named = |node: &NodeId| Some((*node, self.member_table.as_ref()?.name_of(*node)?));
        nodes.into_iter().filter_map(named).collect()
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
            (Some(Departure::Failed(at)), _) => Presence::Unreachable(at),
            (Some(Departure::Left(at)), _) => Presence::Left(at),
            (Some(Departure::Ended), _) => Presence::Ended,
            _ if self.table.incarnation_of(node).is_none() => Presence::Unknown,
            (None, Some(PeerStatus::Lost { since, .. })) => Presence::Unreachable(since),
            (None, Some(PeerStatus::Suspected { .. })) => Presence::Unreachable(self.now),
            (None, _) => Presence::Listed,
        }
    }

    fn is_current(&self, origin: Origin) -> bool {
        self.table.incarnation_of(origin.node).is_none_or(|listed| listed == origin.incarnation)
    }

    fn address(&self, node: NodeId) -> Option<PeerAddr> {
        let addr = self.table.addr_of(node).or_else(|| self.membership.addr_of(node))?;
        Some(PeerAddr { node, addr })
    }

    fn unreachable(&self) -> Vec<(NodeId, Monotonic)> {
        let mut unreachable = Vec::new();
        for node in self.table.nodes() {
            if let Presence::Unreachable(since) = self.presence(node) {
                unreachable.push((node, since));
            }
        }
        unreachable
    }

    fn others(&self) -> Vec<NodeId> {
        let is_member = |node: &NodeId| *node != self.me && self.presence(*node) != Presence::Ended;
        self.table.nodes().filter(is_member).collect()
    }

    fn has_other_members(&self) -> bool {
        self.table.has_other_members()
    }
}
