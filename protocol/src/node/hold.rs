//! **A node that is cut off holds its senders before it evicts a message that only it has.**
//!
//! It does so while another member may come to fetch them: one that has neither left nor been
//! forgotten. A node that has never had a neighbour knows no members, so it goes by its seed nodes and
//! fixed peers. One that is alone by design is never held.

use super::Node;
use crate::broadcast::Broadcast;
use crate::config::SlowPeers;
use crate::membership::peers::Peer;

impl Node {
    /// Whether the node has no live neighbour, but members may be waiting for its messages.
    fn is_stranded(&self) -> bool {
        if self.broadcast.links.alive().next().is_some() {
            return false;
        }

        // A neighbour need not be in the member table, nor this node have one.
        let has_vanished = |peer: &Peer| peer.last_heard.is_some() && peer.is_suspected_or_lost();
        self.member_table.as_ref().is_some_and(|table| table.has_other_members())
            || self.membership.peers.iter().any(has_vanished)
            || (!self.has_joined && self.membership.is_cut_off(&self.fx))
    }

    /// Updates the hold, and returns whether senders have to wait.
    pub(super) fn hold_for_only_copies(&mut self) -> bool {
        let may_hold =
            self.options().slow_peers == SlowPeers::Wait && self.fx.config.spreading.repair;
        let is_stranded = may_hold && self.is_stranded();
        if !is_stranded && self.only_copies.is_none() {
            return false;
        }

        let Broadcast { store, links, .. } = &self.broadcast;
        let copies = self.only_copies.get_or_insert_default();
        let matters = may_hold && copies.update(store, links, is_stranded);
        // Without a neighbour or anybody to wait for, nothing would end the hold.
        let can_end = is_stranded || links.alive().next().is_some();
        let is_held = matters && can_end && copies.fill(&self.fx.config.limits);
        if is_held && !is_stranded {
            copies.probe(&mut self.fx, store, links);
        }

        // A node that has just restarted is about to have a neighbour.
        let is_news = is_held && is_stranded && self.fx.running_time() >= self.fx.discovery_time;
        if is_news && !std::mem::replace(&mut copies.is_reported, true) {
            self.report_once.on_senders_held();
        }
        if !(matters && can_end) {
            self.only_copies = None;
        }

        self.fx.counters.senders_held_for_only_copies = is_held.into();
        is_held
    }

    /// Returns whether a further message could evict one that only this node has. Not a stable API.
    #[doc(hidden)]
    pub fn is_held_for_only_copies(&mut self) -> bool {
        self.hold_for_only_copies()
    }

    pub(super) fn holds_for_only_copies(&self) -> bool {
        self.fx.counters.senders_held_for_only_copies > 0
    }
}
