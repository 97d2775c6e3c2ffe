//! Tracks whether the node has caught up since it last had no live neighbour, or was suspended.
//!
//! The node has caught up once it has compared ids with a neighbour, and has fetched every message
//! that it then knew to be missing. Anti-entropy does the comparing: with a *summary*, which is a
//! checksum of ids, and if summaries differ, with a *listing* of the ids themselves.

use super::Broadcast;
use crate::datagram::frame::{Offer, Summary};
use crate::effects::Effects;
use crate::ids::NodeId;
use crate::ids::link::{Link, LinkChange, LinkState};
use crate::time::Monotonic;

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct CatchUp {
    state: State,
    /// A listing that began before this time does not end the comparison.
    since: Monotonic,
    /// After this time, a neighbour's summary reflects everything that this node has missed. An
    /// earlier summary leaves recent ids out of its checksum, and may be outdated because it waited
    /// in the socket while this node was suspended.
    settled_at: Monotonic,
    /// Whether `settled_at` follows a suspension.
    was_suspended: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum State {
    /// No neighbour is alive.
    #[default]
    Isolated,
    /// A neighbour is alive, but no comparison has ended.
    Comparing,
    /// A comparison has ended, and the messages that it found are being fetched.
    Fetching,
    Done,
}

impl CatchUp {
    /// Begins a new catch-up in `state`. `is_suspended` is whether a suspension is the cause.
    fn restart(&mut self, fx: &Effects, state: State, is_suspended: bool) {
        // An earlier suspension still counts until its `settled_at` has passed.
        let was_suspended = is_suspended || (self.was_suspended && fx.now < self.settled_at);
        let settled_at = fx.now + fx.config.timing.recent_window * 2;
        *self = Self { state, since: fx.now, settled_at, was_suspended };
    }
}

impl Broadcast {
    pub(crate) fn has_caught_up(&self, fx: &Effects) -> bool {
        match self.catch_up.state {
            State::Isolated => false,
            // Without repair there is nothing to wait for.
            state => state == State::Done || !fx.config.spreading.repair,
        }
    }

    /// Notices when the node gains its first live neighbour or loses its last. Call this before
    /// `change` is applied.
    ///
    /// The links are scanned only if the change affects a live one. Otherwise a hub would take
    /// quadratic time to start.
    pub(super) fn check_isolation(&mut self, fx: &Effects, change: LinkChange) {
        let (LinkChange::Up(Link { node, .. }) | LinkChange::Down(node) | LinkChange::Gone(node)) =
            change;
        if matches!(change, LinkChange::Up(Link { state: LinkState::Alive, .. })) {
            if self.catch_up.state == State::Isolated {
                let is_suspended = false;
                self.catch_up.restart(fx, State::Comparing, is_suspended);
            }
        } else if self.is_live_neighbour(node) && self.links.alive().all(|it| it.node == node) {
            // `node` was the only live neighbour.
            self.catch_up.state = State::Isolated;
        }
    }

    fn is_live_neighbour(&self, node: NodeId) -> bool {
        self.links.to(node).is_some_and(|it| it.link.state == LinkState::Alive)
    }

    /// Handles a pause of this process that was so long that the neighbours may have declared it
    /// dead.
    pub(crate) fn on_suspended(&mut self, fx: &Effects) {
        let is_isolated = self.catch_up.state == State::Isolated;
        let state = if is_isolated { State::Isolated } else { State::Comparing };
        let is_suspended = true;
        self.catch_up.restart(fx, state, is_suspended);
    }

    /// Handles a message that has not arrived, but no longer counts as missing.
    pub(super) fn compare_again(&mut self, fx: &Effects) {
        // A listing in progress may already have passed that message, so require a new one.
        if matches!(self.catch_up.state, State::Comparing | State::Fetching) {
            (self.catch_up.state, self.catch_up.since) = (State::Comparing, fx.now);
        }
    }

    /// Ends the catch-up once nothing is missing.
    pub(super) fn check_fetched(&mut self) {
        if self.catch_up.state == State::Fetching
            && self.missing() == 0
            && !self.links.alive().any(|link| self.anti_entropy.heads.is_comparing(link.node))
        {
            self.catch_up.state = State::Done;
        }
    }

    /// Ends the comparison if a summary left nothing to list or to fetch from its sender. Call this
    /// once anti-entropy has handled the summary.
    pub(super) fn catch_up_by_summary(&mut self, fx: &Effects, from: NodeId, summary: &Summary) {
        self.end_comparison(fx, from, summary, |it| {
            !it.anti_entropy.is_listing(from) && !it.recovery.repair.is_fetching_from(from)
        });
    }

    /// Ends the comparison if `offer` completes a listing of all ids that began during this
    /// catch-up. Summaries alone are not enough, because under a stream of messages with loss, no
    /// summary may ever match. `listing_began` is `None` unless `offer` completes such a listing.
    pub(super) fn catch_up_by_offer(
        &mut self,
        fx: &Effects,
        from: NodeId,
        offer: &Offer,
        listing_began: Option<Monotonic>,
    ) {
        self.end_comparison(fx, from, &offer.summary, |it| {
            listing_began >= Some(it.catch_up.since) && !it.anti_entropy.is_listing(from)
        });
    }

    /// Moves from `Comparing` to `Fetching` if `from` is a live neighbour, its `summary` is up to
    /// date, and `is_complete` holds.
    fn end_comparison(
        &mut self,
        fx: &Effects,
        from: NodeId,
        summary: &Summary,
        is_complete: impl FnOnce(&Self) -> bool,
    ) {
        let CatchUp { state: State::Comparing, settled_at, was_suspended, .. } = self.catch_up
        else {
            return;
        };
        // Before `settled_at`, the summary counts only if no suspension has delayed it and this
        // node knows all the recent ids in it.
        let mut unknown_recent =
            summary.recent.iter().flat_map(|it| self.store.known().missing_in(*it));
        let is_current =
            fx.now >= settled_at || (!was_suspended && unknown_recent.next().is_none());
        drop(unknown_recent);
        if is_current && self.is_live_neighbour(from) && is_complete(self) {
            self.catch_up.state = State::Fetching;
        }
    }
}
