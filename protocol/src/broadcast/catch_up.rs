//! Tracks whether the node has caught up since it last had no live neighbour, or was suspended.
//!
//! It has once it has compared ids with a neighbour, and fetched all that it then knew to be
//! missing.

use super::Broadcast;
use crate::datagram::frame::{Offer, Summary};
use crate::effects::Effects;
use crate::ids::NodeId;
use crate::ids::link::{Link, LinkChange, LinkState};
use crate::time::Monotonic;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum CatchUp {
    #[default]
    Isolated,
    /// A neighbour is alive, but no comparison has ended.
    Comparing {
        /// After this time, what a neighbour sends reflects all that this node has missed. Earlier,
        /// a summary leaves recent ids out of its checksum, and may have waited in the socket.
        settled_at: Monotonic,
        was_suspended: bool,
    },
    Fetching,
    Done,
}

impl CatchUp {
    fn comparing(fx: &Effects, was_suspended: bool) -> Self {
        Self::Comparing { settled_at: fx.now + fx.config.timing.recent_window * 2, was_suspended }
    }
}

impl Broadcast {
    pub(crate) fn has_caught_up(&self, fx: &Effects) -> bool {
        match self.catch_up {
            CatchUp::Isolated => false,
            // Without repair there is nothing to wait for.
            state => state == CatchUp::Done || !fx.config.spreading.repair,
        }
    }

    /// Call this before a change is applied. Links are scanned only if a live one is affected, or a
    /// hub would take quadratic time to start.
    pub(super) fn check_isolation(&mut self, fx: &Effects, change: LinkChange) {
        let (LinkChange::Up(Link { node, .. }) | LinkChange::Down(node) | LinkChange::Gone(node)) =
            change;
        if matches!(change, LinkChange::Up(Link { state: LinkState::Alive, .. })) {
            if self.catch_up == CatchUp::Isolated {
                self.catch_up = CatchUp::comparing(fx, false);
            }
        } else if self.is_live_neighbour(node) && self.links.alive().all(|it| it.node == node) {
            self.catch_up = CatchUp::Isolated;
        }
    }

    fn is_live_neighbour(&self, node: NodeId) -> bool {
        self.links.to(node).is_some_and(|it| it.link.state == LinkState::Alive)
    }

    /// Handles a pause for which the neighbours may have given this node up.
    pub(crate) fn on_suspended(&mut self, fx: &Effects) {
        if self.catch_up != CatchUp::Isolated {
            self.catch_up = CatchUp::comparing(fx, true);
        }
    }

    /// Call this once anti-entropy has handled the summary.
    pub(super) fn catch_up_by_summary(&mut self, fx: &Effects, from: NodeId, summary: &Summary) {
        self.end_comparison(fx, from, summary, |it| {
            !it.anti_entropy.is_listing(from) && !it.recovery.repair.is_fetching_from(from)
        });
    }

    /// Under a lossy stream, no summary may ever match. A complete listing then has to do.
    pub(super) fn catch_up_by_offer(&mut self, fx: &Effects, from: NodeId, offer: &Offer) {
        self.end_comparison(fx, from, &offer.summary, |_| offer.page.end.is_none());
    }

    fn end_comparison(
        &mut self,
        fx: &Effects,
        from: NodeId,
        summary: &Summary,
        is_complete: impl FnOnce(&Self) -> bool,
    ) {
        let CatchUp::Comparing { settled_at, was_suspended } = self.catch_up else { return };
        let mut unknown = summary.recent.iter().flat_map(|it| self.store.known().missing_in(*it));
        let is_current = fx.now >= settled_at || (!was_suspended && unknown.next().is_none());
        drop(unknown);
        if is_current && self.is_live_neighbour(from) && is_complete(self) {
            self.catch_up = CatchUp::Fetching;
        }
    }
}
