//! The ledger's entry for one sender. An incoming copy needs only this one lookup.
//!
//! A sender numbers its messages consecutively, and they mostly arrive in order. Their slots are
//! therefore kept sorted by sequence number: the position can usually be computed, and the newest
//! entries, which duplicates look up, are adjacent in memory. A hash table would scatter them and
//! cause cache misses.

use std::collections::VecDeque;
use std::ops::Range;

use super::Date;
use crate::ids::numbers::Numbers;
use crate::ids::set::IdRange;

/// A non-empty list of slots with at most this capacity is never shrunk.
const CAPACITY_KEPT: usize = 64;

/// The index of a message in arrival order, starting at 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Slot(pub(crate) u64);

impl Slot {
    /// Returns the range that contains only this slot.
    pub(crate) fn as_range(self) -> Range<u64> {
        self.0..self.0 + 1
    }
}

/// What is known about one sender, in sequence numbers.
#[derive(Clone, Debug, Default)]
pub(crate) struct Entry {
    pub(super) known: Numbers,
    pub(super) held: Numbers,
    /// The sequence number and slot of each message, sorted by sequence number. Those that outlast
    /// eviction are left out, because they would stay at the front, and each eviction would have to
    /// move them.
    slots: VecDeque<(u64, u64)>,
    /// The highest number that is known to exist.
    pub(crate) highest: u64,
    /// Unknown messages up to this number are given up, and later ones are awaited.
    pub(crate) given_up: u64,
    pub(crate) has_timer: bool,
    /// The highest stamp of the known messages.
    pub(crate) stamp: u64,
    /// The horizon's stamp when the entry was created, if the sender may have been forgotten before.
    pub(super) horizon: Option<u64>,
    /// The date of the last message that this node or a peer has evicted or refused.
    pub(crate) date: Date,
    /// The number of the last message that this node or a peer has evicted, or refused as too old.
    pub(crate) evicted: u64,
    /// The ledger's version at the last change of this entry.
    pub(crate) version: u64,
    /// The version at which a message last left, which decides whether an idle sender is listed.
    /// Other changes must not list it again: they leave the checksum alone, so no peer would look.
    pub(super) gone_version: u64,
}

impl Entry {
    /// Returns whether none of the sender's messages is stored.
    pub(crate) fn is_idle(&self) -> bool {
        self.held.is_empty()
    }

    pub(super) fn holes(&self) -> usize {
        self.known.ranges().len().saturating_sub(1)
    }

    pub(super) fn awaits_any(&self) -> bool {
        let has_rest = |&(first, last)| first <= self.given_up + 1 && last == self.highest;
        self.given_up < self.highest && !self.known.ranges().last().is_some_and(has_rest)
    }

    /// Returns the highest number up to which no message is awaited or yet to come.
    pub(crate) fn complete_up_to(&self) -> u64 {
        let known = self.known.ranges();
        let next = known.get(known.partition_point(|(_, last)| *last <= self.given_up));
        let adjacent = next.filter(|(first, _)| *first <= self.given_up + 1);
        adjacent.map_or(self.given_up, |(_, last)| *last)
    }

    /// Returns the first stored message behind an awaited one.
    pub(super) fn first_held_back(&self) -> Option<u64> {
        let complete = self.has_timer.then(|| self.complete_up_to())?;
        let held = self.held.ranges();
        held.get(held.partition_point(|(_, last)| *last <= complete)).map(|(first, _)| *first)
    }

    /// Returns the slot of a message in the arrival queue.
    pub(super) fn slot(&self, sequence: u64) -> Option<Slot> {
        self.search(sequence).ok().map(|index| Slot(self.slots[index].1))
    }

    /// Iterates over the sequence numbers and slots of the messages in the arrival queue, from `first` on.
    pub(crate) fn slots_from(&self, first: u64) -> impl Iterator<Item = (u64, Slot)> {
        let (Ok(index) | Err(index)) = self.search(first);
        self.slots.range(index..).map(|(sequence, slot)| (*sequence, Slot(*slot)))
    }

    pub(super) fn add_known(&mut self, ids: IdRange, stamp: u64) {
        self.known.insert_range(ids.first, ids.first + ids.more);
        self.stamp = self.stamp.max(stamp);
    }

    /// Adds messages that are stored from `slot` on. Insertion, like eviction, moves at most half
    /// of the slots, so the retention limit bounds the cost of out-of-order sequence numbers.
    pub(super) fn add_held(&mut self, IdRange { first, more, .. }: IdRange, slot: Slot) {
        // Allocate only one slot at first, since many senders send only one message.
        self.slots.reserve_exact(usize::from(self.slots.capacity() == 0));
        let new = (0..more + 1).map(|offset| (first + offset, slot.0 + offset));
        // Fast path: the highest sequence numbers are appended without a search.
        if self.held.ranges().last().is_none_or(|(_, last)| *last < first) {
            self.slots.extend(new);
        } else if let Err(index) = self.search(first) {
            (index..).zip(new).for_each(|(index, new)| self.slots.insert(index, new));
        }
        self.held.insert_range(first, first + more);
    }

    /// Removes the slots of `ids`. Also frees unused capacity, so that a sender that was once busy
    /// does not keep its peak memory.
    pub(super) fn remove_slots(&mut self, ids: IdRange) {
        if let Ok(index) = self.search(ids.first) {
            self.slots.drain(index..=index + ids.more as usize);
        }
        if self.held.is_empty() {
            self.held = Numbers::default();
        }

        // Halve the list only when it is three quarters empty, so that it does not alternate
        // between shrinking and growing.
        let capacity = self.slots.capacity();
        let len = self.slots.len();
        if len == 0 {
            self.slots = VecDeque::new();
        } else if capacity > CAPACITY_KEPT && len < capacity / 4 {
            self.slots.shrink_to(capacity / 2);
        }
    }

    /// Returns the index of `sequence` in `slots`, or the index at which to insert it.
    fn search(&self, sequence: u64) -> Result<usize, usize> {
        let slots = &self.slots;
        let Some((last, _)) = slots.back() else { return Err(0) };
        // With no hole up to the last sequence number, the index follows from the difference.
        // Otherwise, fall back to a binary search.
        let Some(distance) = last.checked_sub(sequence) else { return Err(slots.len()) };
        let index = usize::try_from(distance)
            .ok()
            .and_then(|distance| (slots.len() - 1).checked_sub(distance));
        match index.filter(|index| slots[*index].0 == sequence) {
            Some(index) => Ok(index),
            None => slots.binary_search_by_key(&sequence, |(sequence, _)| *sequence),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use proptest::prelude::*;

    use super::*;
    use crate::broadcast::ledger::{Ledger, Lookup};
    use crate::ids::MessageId;
    use crate::ids::set::Ids;
    use crate::time::Monotonic;

    #[test]
    fn eviction_frees_index_memory() {
        let mut ledger = Ledger::default();
        let id = |sequence| MessageId::new(1, 1, sequence);
        for sequence in 1..=10_000 {
            ledger.insert(Monotonic(0), IdRange::one(id(sequence)), Slot(sequence), 0);
        }
        for sequence in 1..10_000 {
            ledger.evict(IdRange::one(id(sequence)), Date::default());
        }
        let capacity = |ledger: &Ledger| ledger.entry(id(1).origin).unwrap().slots.capacity();
        assert!(capacity(&ledger) <= 2 * CAPACITY_KEPT, "{}", capacity(&ledger));
        assert_eq!(ledger.find(id(10_000)), Lookup::Held(Slot(10_000)));
        ledger.evict(IdRange::one(id(10_000)), Date::default());
        assert_eq!((capacity(&ledger), ledger.find(id(10_000))), (0, Lookup::Gone));
    }

    fn members(ids: Ids<'_, Entry>) -> BTreeSet<MessageId> {
        let all = |range: IdRange| (0..=range.more).map(move |n| (range, range.first + n));
        ids.iter()
            .flat_map(all)
            .map(|(range, sequence)| MessageId { origin: range.origin, sequence })
            .collect()
    }

    proptest! {
        /// Compares the index with a map after random operations: 0 and 1 store a message, 2
        /// refuses it, and 3 evicts it. Sequence numbers wrap around, to cover both ends of `u64`.
        #[test]
        fn index_matches_model(steps in prop::collection::vec((0u8..4, 1u32..40, 0u64..12), 0..300)) {
            let (mut ledger, mut model) = (Ledger::default(), BTreeMap::new());
            for (number, (operation, node, sequence)) in (0u64..).zip(steps) {
                let id = MessageId::new(node % 20 + 1, 1, sequence.wrapping_sub(3).max(1));
                match (operation, model.get(&id)) {
                    (0 | 1, None) => {
                        ledger.insert(Monotonic(0), IdRange::one(id), Slot(number), 0);
                        model.insert(id, Lookup::Held(Slot(number)));
                    }
                    (2, None) => {
                        ledger.refuse(Monotonic(0), id, 0);
                        model.insert(id, Lookup::Gone);
                    }
                    (3, Some(_)) => {
                        ledger.evict(IdRange::one(id), Date::default());
                        model.insert(id, Lookup::Gone);
                    }
                    _ => {}
                }
                prop_assert_eq!(ledger.find(id), model.get(&id).copied().unwrap_or(Lookup::Unknown));
            }
            for (id, found) in &model {
                prop_assert_eq!(ledger.find(*id), *found);
            }
            let held = model.iter().filter(|(_, found)| **found != Lookup::Gone).map(|(id, _)| *id);
            prop_assert_eq!(members(ledger.held()), held.collect());
            prop_assert_eq!(members(ledger.known()), model.keys().copied().collect());
            prop_assert_eq!(ledger.holes + ledger.len(), ledger.known().iter().count());
        }
    }
}
