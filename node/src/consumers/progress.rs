//! How far a consumer has got, as one node knows it, and how much of that the cluster has.

use gossip_protocol::{Cursor, Position};

use super::Ack;

/// A consumer that handles nothing writes a checkpoint after skipping this many ids. Checkpoints are messages
/// too, so with a low number, idle consumers would feed each other for ever.
const SKIPPED_IDS_MAX: u64 = 10_000;

/// The positions of one generation.
#[derive(Debug, Default)]
pub(super) struct Progress {
    /// The furthest of all that this node has seen.
    position: Cursor,
    /// The part of that which this node makes sure the cluster has: what its own workers have handled.
    owed: Cursor,
    /// The start with the cluster's base, and those with its recent positions.
    base: Cursor,
    saved: Cursor,
}

impl Progress {
    pub(super) fn position(&self) -> &Cursor {
        &self.position
    }

    pub(super) fn saved(&self) -> &Cursor {
        &self.saved
    }

    pub(super) fn on_values(
        &mut self,
        start: &Cursor,
        base: Option<&Cursor>,
        recent: Option<&Cursor>,
    ) {
        self.base.clone_from(start);
        self.base.merge(base.into_iter().flat_map(Cursor::entries));
        self.saved.clone_from(&self.base);
        self.saved.merge(recent.into_iter().flat_map(Cursor::entries));
        self.position.merge(self.saved.entries());
    }

    pub(super) fn on_ack(&mut self, ack: &Ack) {
        self.position.merge(ack.positions.iter().copied());

        // The removal of a forgotten sender always counts, or checkpoints would keep it.
        let is_owed = |position: &Position| ack.has_handled || position.id.sequence == 0;
        self.owed.merge(ack.positions.iter().copied().filter(is_owed));
    }

    /// Adds positions up to which there is nothing for the consumer to handle.
    pub(super) fn on_skipped(&mut self, cursor: &Cursor) {
        self.position.merge(cursor.entries());
    }

    /// Makes this node answer for the present position, in case a stale write replaces it.
    pub(super) fn take_over(&mut self) {
        self.owed.merge(self.saved.positions());
    }

    pub(super) fn has_unsaved_work(&self) -> bool {
        self.owed.ids_beyond(&self.saved) > 0
    }

    pub(super) fn has_skipped_far(&self) -> bool {
        self.position.ids_beyond(&self.saved) >= SKIPPED_IDS_MAX
    }

    /// Returns the positions that the start and the base lack.
    pub(super) fn recent(&self) -> Cursor {
        self.position.changes_since(&self.base).into()
    }
}
