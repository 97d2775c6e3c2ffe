//! **A node that is cut off holds its senders before it evicts a message that only it has.**
//!
//! A node that is alone by design, or whose peers have all left or been forgotten, is never held:
//! nobody would come to fetch its messages.

use super::Node;
use crate::config::SlowPeers;
use crate::membership::peers::{Peer, PeerStatus};

/// What the node knows of other members, for the time when it has no live neighbour.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Isolation {
    /// It has had no neighbour since its start.
    #[default]
    Unjoined,
    /// No member is missing.
    Accounted,
    /// It has lost members. This outlasts their records, which expire.
    Lost,
}

impl Node {
    /// Whether the node has no live neighbour, but members may be waiting for its messages.
    pub(super) fn check_stranded(&mut self) -> bool {
        if self.broadcast.links.alive().next().is_some() {
            return false;
        }

        let is_lost =
            |peer: &Peer| peer.is_lost() || matches!(peer.status, PeerStatus::Suspected { .. });
        let has_failed = self.member_table.as_ref().is_some_and(|table| table.has_failed_members());
        if has_failed || self.membership.peers.iter().any(is_lost) {
            self.isolation = Isolation::Lost;
        }

        match self.isolation {
            Isolation::Unjoined => self.membership.is_cut_off(&self.fx),
            Isolation::Accounted => self.live_members() > 1,
            Isolation::Lost => true,
        }
    }

    /// Updates the hold, and returns whether senders have to wait.
    pub(super) fn hold_for_only_copies(&mut self) -> bool {
        let may_hold =
            self.options().slow_peers == SlowPeers::Wait && self.fx.config.spreading.repair;
        let is_stranded = may_hold && self.check_stranded();
        if !is_stranded && self.only_copies.is_none() {
            return false;
        }

        let is_caught_up = !is_stranded && self.broadcast.catch_up.is_done();
        let copies = self.only_copies.get_or_insert_default();
        let matters = may_hold && copies.update(&self.broadcast.store, is_stranded, is_caught_up);
        // Without a neighbour or anybody to wait for, nothing would end the hold.
        let can_end = is_stranded || self.broadcast.links.alive().next().is_some();
        let is_held = matters && can_end && copies.fill(&self.fx.config.limits);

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

    pub(super) fn holds_for_only_copies(&self) -> bool {
        self.fx.counters.senders_held_for_only_copies > 0
    }
}
