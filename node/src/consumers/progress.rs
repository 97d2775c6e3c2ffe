//! How far a consumer has got, as one node knows it, and how much of that the cluster has.

use std::collections::BTreeSet;

use gossip_protocol::{Cursor, MessageId, Position};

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
    /// The positions that this node has removed, while the cluster's values still have them.
    removed: BTreeSet<MessageId>,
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
        let removed = std::mem::take(&mut self.removed);
        let mut is_kept = |position: &Position| {
            let is_removed = removed.contains(&position.id);
            self.removed.extend(is_removed.then_some(position.id));
            !is_removed
        };

        self.base = Cursor::default();
        self.base
            .merge([start].into_iter().chain(base).flat_map(Cursor::entries).filter(&mut is_kept));
        self.saved.clone_from(&self.base);
        self.saved.merge(recent.into_iter().flat_map(Cursor::entries).filter(&mut is_kept));
        self.position.merge(self.saved.entries());
    }

    pub(super) fn on_ack(&mut self, ack: &Ack) {
        let positions =
            || ack.positions.iter().copied().filter(|it| !self.removed.contains(&it.id));
        self.position.merge(positions());
        self.owed.merge(positions().filter(|_| ack.has_handled));
    }

    /// Adds positions up to which there is nothing for the consumer to handle, after removing the useless ones.
    pub(super) fn on_scanned(&mut self, cursor: &Cursor, removed: &[Position]) {
        for &position in removed {
            let removal = Position::new(MessageId { sequence: 0, ..position.id }, None);
            for cursor in [&mut self.position, &mut self.owed, &mut self.base, &mut self.saved] {
                if cursor.get(position.id.origin) == Some(position) {
                    cursor.extend([removal]);
                }
            }
            self.removed.insert(position.id);
        }
        self.position.merge(cursor.entries());
    }

    /// Makes this node write all that it has passed.
    pub(super) fn owe_all(&mut self) {
        self.owed.merge(self.position.positions());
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
