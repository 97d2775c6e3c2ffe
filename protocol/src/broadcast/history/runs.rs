//! The index of a history, at both of its levels: which block of a segment has a message, and which
//! segment.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{Saved, unpack};
use crate::datagram::codec;
use crate::ids::MessageId;
use crate::ids::set::IdRange;
use crate::time::Wall;

/// Consecutive messages of one sender in one place. Its encoding outlives releases.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Run {
    pub(crate) ids: IdRange,
    /// The driver's number for the segment, or for the block within one.
    pub place: u64,
    /// No message has a stamp outside these two.
    pub(crate) first_stamp: u64,
    /// The higher one, by which histories decide what to drop first.
    pub last_stamp: u64,
    /// When the oldest message was sent, by this node's clock.
    pub oldest: Wall,
    /// When the newest was.
    pub newest: Wall,
    pub(crate) bytes: u64,
    /// Whether its first messages were removed, so that `first_stamp` may be too low.
    #[serde(skip)]
    pub(crate) is_cut: bool,
}

impl Run {
    /// Returns the run of one message of `bytes`, in place 0.
    #[inline]
    pub(super) fn of(message: &Saved<'_>, bytes: usize) -> Self {
        let (stamp, born) = (message.rumor.stamp(), message.born());
        Self {
            ids: IdRange::one(message.rumor.id),
            place: 0,
            first_stamp: stamp,
            last_stamp: stamp,
            oldest: born,
            newest: born,
            bytes: bytes as u64,
            is_cut: false,
        }
    }

    /// Iterates over its messages.
    pub fn ids(&self) -> impl Iterator<Item = MessageId> + use<> {
        self.ids.ids()
    }

    /// Appends `next`, and returns true, if it continues this run.
    #[inline]
    fn absorb(&mut self, next: &Self) -> bool {
        let continues = (self.place, self.ids.origin) == (next.place, next.ids.origin)
            && self.ids.last().and_then(|last| last.checked_add(1)) == Some(next.ids.first);
        if continues {
            self.ids.more += next.ids.more + 1;
            self.last_stamp = self.last_stamp.max(next.last_stamp);
            self.oldest = self.oldest.min(next.oldest);
            self.newest = self.newest.max(next.newest);
            self.bytes = self.bytes.saturating_add(next.bytes);
        }
        continues
    }

    fn key(&self) -> (MessageId, u64) {
        (self.ids.first_id(), self.place)
    }

    /// Returns the run with only these of its ids. Its bounds still hold.
    fn part(&self, ids: IdRange) -> Self {
        let bytes = self.bytes / self.ids.more.saturating_add(1) * ids.more.saturating_add(1);
        Self { ids, bytes, is_cut: self.is_cut || ids.first > self.ids.first, ..*self }
    }
}

/// Runs by their first id. They overlap only if a message was saved twice.
#[derive(Clone, Debug, Default)]
pub struct Runs(BTreeMap<(MessageId, u64), Run>);

impl Runs {
    /// Returns the runs of packed messages, all in place 0.
    #[must_use]
    pub fn of(packed: &[u8]) -> Self {
        let mut runs = Self::default();
        let mut current: Option<Run> = None;

        for range in unpack(packed) {
            let Some(message) = Saved::decode(&packed[range.clone()]) else { continue };
            let run = Run::of(&message, range.len());
            if !current.as_mut().is_some_and(|current| current.absorb(&run)) {
                runs.extend(current.replace(run));
            }
        }

        runs.extend(current);
        runs
    }

    /// Iterates over the runs, ordered by their first ids.
    pub fn iter(&self) -> impl Iterator<Item = &Run> {
        self.0.values()
    }

    /// Iterates over the runs as they would be in another place.
    pub fn moved_to(&self, place: u64) -> impl Iterator<Item = Run> {
        self.iter().map(move |run| Run { place, ..*run })
    }

    /// Returns a run that has this message, or else the next run of its sender.
    #[must_use]
    pub fn find(&self, id: MessageId) -> Option<Run> {
        self.with(id).or_else(|| self.starting_from(id).next()).copied()
    }

    /// Encodes the runs for [`Runs::decode`].
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        self.iter().for_each(|run| codec::encode_into(run, &mut bytes));
        bytes
    }

    /// Returns `None` if the bytes are invalid.
    #[must_use]
    pub fn decode(mut bytes: &[u8]) -> Option<Self> {
        let mut runs = Vec::new();
        while !bytes.is_empty() {
            let (run, used): (Run, _) = codec::decode_prefix(bytes).ok()?;
            run.ids.last()?;
            runs.push((run.key(), run));
            bytes = &bytes[used..];
        }
        Some(Self(runs.into_iter().collect()))
    }

    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    pub(super) fn add(&mut self, mut run: Run) {
        let first = run.ids.first_id();
        if let Some(next) =
            first.sequence.checked_add(run.ids.more).and_then(|it| it.checked_add(1))
            && let Some(later) = self.0.remove(&(MessageId { sequence: next, ..first }, run.place))
        {
            run.absorb(&later);
        }

        let earlier = self.0.range_mut(..(first, 0)).next_back();
        if earlier.is_some_and(|(_, earlier)| earlier.absorb(&run)) {
            return;
        }

        // If both begin with the same message, the longer one has all of them.
        let existing = self.0.entry(run.key()).or_insert(run);
        if existing.ids.more < run.ids.more {
            *existing = run;
        }
    }

    pub(super) fn remove(&mut self, place: u64, ids: IdRange) {
        let affected =
            Vec::from_iter(self.overlapping(ids).filter(|run| run.place == place).copied());
        affected.iter().for_each(|run| _ = self.0.remove(&run.key()));

        for run in affected {
            let before = IdRange::spanning(ids.origin, run.ids.first, ids.first - 1);
            let after = run.ids.skip((ids.first + ids.more - run.ids.first).saturating_add(1));
            self.extend(before.into_iter().chain(after).map(|ids| run.part(ids)));
        }
    }

    /// Returns a run in this place that has any of `ids`.
    pub(crate) fn in_place(&self, place: u64, ids: IdRange) -> Option<Run> {
        self.overlapping(ids).find(|run| run.place == place).copied()
    }

    /// Returns a run that has this message.
    pub(super) fn with(&self, id: MessageId) -> Option<&Run> {
        self.overlapping(IdRange::one(id)).next()
    }

    /// Iterates over the runs that have any id of a valid range, from the last.
    pub(super) fn overlapping(&self, ids: IdRange) -> impl Iterator<Item = &Run> {
        let id = |sequence| MessageId { origin: ids.origin, sequence };
        let earlier = self.0.range((id(0), 0)..=(id(ids.first + ids.more), u64::MAX));
        earlier.rev().map(|(_, run)| run).filter(move |run| run.ids.overlaps(ids))
    }

    /// Iterates over the runs of a message's sender that begin with it or later.
    pub(crate) fn starting_from(&self, id: MessageId) -> impl Iterator<Item = &Run> {
        self.0
            .range((id, 0)..)
            .map(|(_, run)| run)
            .take_while(move |run| run.ids.origin == id.origin)
    }
}

impl Extend<Run> for Runs {
    /// Joins the runs that continue each other.
    fn extend<T: IntoIterator<Item = Run>>(&mut self, runs: T) {
        runs.into_iter().for_each(|run| self.add(run));
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        /// Each step adds or removes a range of one sender in one place.
        #[test]
        fn matches_a_set_of_ids_and_places(
            steps in prop::collection::vec((0..4u8, 1..3u32, 1..40u64, 0..6u64, 0..3u64), 0..60),
        ) {
            let (mut runs, mut model) = (Runs::default(), BTreeSet::new());
            for (operation, node, first, more, place) in steps {
                let ids = IdRange { more, ..IdRange::one(MessageId::new(node, 1, first)) };
                if operation == 0 {
                    runs.remove(place, ids);
                    model.retain(|(id, at)| *at != place || !ids.overlaps(IdRange::one(*id)));
                } else {
                    let time = Wall(0);
                    runs.add(Run { ids, place, first_stamp: 0, last_stamp: 0, oldest: time, newest: time, bytes: 9, is_cut: false });
                    model.extend(ids.ids().map(|id| (id, place)));
                }
            }

            let listed = runs.iter().flat_map(|run| run.ids.ids().map(|id| (id, run.place)));
            prop_assert_eq!(&listed.collect::<BTreeSet<_>>(), &model);
            for sequence in 1..50 {
                let id = MessageId::new(1, 1, sequence);
                let next = model.range((id, 0)..).next().filter(|(it, _)| it.origin == id.origin);
                let found = runs.find(id).map(|run| run.ids.first_id().max(id));
                prop_assert_eq!(found, next.map(|(id, _)| *id));
            }
            prop_assert_eq!(Runs::decode(&runs.encode()).map(|it| it.encode()), Some(runs.encode()));
        }
    }
}
