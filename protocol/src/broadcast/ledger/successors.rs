//! Keeps a writer's messages in order across a restart of its node.
//!
//! Each start of a node is a new sender. One of its messages, usually the first, names its
//! *predecessor*: the last message of the start that it replaced. That message is then awaited like any
//! other, and holds the *successor* back as a hole would, until it arrives or is given up.
//!
//! Say 8.1@2 names 8.900@1. A node that has only 8.1@1 to 8.500@1 fetches the rest, and its subscriptions
//! get 8.1@2 and all later messages after that.

use std::collections::{BTreeMap, BTreeSet};

use super::{Date, Ledger};
use crate::ids::set::IdRange;
use crate::ids::{MessageId, Origin};
use crate::time::Monotonic;

/// The stored messages that wait for their predecessors.
#[derive(Clone, Debug, Default)]
pub(super) struct Successors {
    predecessors: BTreeMap<MessageId, MessageId>,
    /// The same pairs, with the predecessor first.
    by_predecessor: BTreeSet<(MessageId, MessageId)>,
    /// For each sender that was awaited so, the date that its successor gives. Its own may never be known.
    pub(super) dates: BTreeMap<Origin, Date>,
    /// How many of these waits have ended.
    ended: u64,
}

impl Ledger {
    /// Makes a message wait for its predecessor, which was sent by `date`. Call this before the
    /// message is inserted.
    pub(crate) fn order_after(
        &mut self,
        now: Monotonic,
        id: MessageId,
        date: Date,
        predecessor: MessageId,
    ) {
        // Incarnations rise, so senders cannot wait for each other.
        let is_earlier = predecessor.origin.incarnation < id.origin.incarnation;
        let is_late = self.entry(id.origin).is_some_and(|it| id.sequence <= it.complete_up_to());
        if !is_earlier || is_late || self.may_have_forgotten(predecessor.origin) {
            return;
        }

        self.expect(now, &[IdRange::one(predecessor)]);
        if self.holds_back(predecessor) {
            let successors = &mut self.gaps.get_or_insert_default().successors;
            successors.predecessors.insert(id, predecessor);
            successors.by_predecessor.insert((predecessor, id));
            successors.dates.entry(predecessor.origin).or_default().update(date);
        }
    }

    /// Returns the predecessor for which this very message waits.
    #[inline]
    pub(crate) fn awaited_predecessor(&self, id: MessageId) -> Option<MessageId> {
        self.gaps.as_ref()?.successors.predecessors.get(&id).copied()
    }

    /// Returns a date by which a sender had sent the message that its successor names.
    pub(crate) fn date_by_successor(&self, origin: Origin) -> Option<Date> {
        self.gaps.as_ref()?.successors.dates.get(&origin).copied()
    }

    /// Iterates over a sender's messages that wait for a predecessor, each with that predecessor.
    pub(crate) fn successors_of(
        &self,
        origin: Origin,
    ) -> impl Iterator<Item = (MessageId, MessageId)> {
        let ids = MessageId { origin, sequence: 0 }..=MessageId { origin, sequence: u64::MAX };
        let pairs =
            self.gaps.iter().flat_map(move |it| it.successors.predecessors.range(ids.clone()));
        pairs.map(|(id, predecessor)| (*id, *predecessor))
    }

    /// Returns a number that changes whenever a sender may have become readable without a new message.
    pub(crate) fn ended_waits(&self) -> u64 {
        let successors = self.gaps.as_ref().map_or(0, |gaps| gaps.successors.ended);
        self.gap_count() + successors + self.history.as_ref().map_or(0, |history| history.version)
    }

    /// Ends the waits for a sender that has just changed, and in turn those for its successors.
    pub(super) fn release_successors(&mut self, mut origin: Origin) {
        let mut changed = Vec::new();
        loop {
            while let Some(id) = self.take_successor(origin) {
                self.version += 1;
                if let Some(entry) = self.entries.get_mut(id.origin) {
                    entry.version = self.version;
                }
                self.note_released(id);
                changed.push(id.origin);
            }

            let Some(next) = changed.pop() else { return };
            origin = next;
        }
    }

    /// Removes a message that no longer has to wait for this sender.
    fn take_successor(&mut self, origin: Origin) -> Option<MessageId> {
        let lowest = (MessageId { origin, sequence: 0 }, MessageId::new(0, 0, 0));
        let &(predecessor, id) =
            self.gaps.as_ref()?.successors.by_predecessor.range(lowest..).next()?;
        if predecessor.origin != origin || self.holds_back(predecessor) {
            return None;
        }

        let successors = &mut self.gaps.as_mut()?.successors;
        successors.predecessors.remove(&id);
        successors.by_predecessor.remove(&(predecessor, id));
        successors.ended += 1;
        Some(id)
    }
}
