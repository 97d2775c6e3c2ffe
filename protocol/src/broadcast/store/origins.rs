//! The index of messages by origin. An incoming copy needs only one lookup.
//!
//! An origin numbers its messages consecutively, and they mostly arrive in order. Their slots are
//! therefore kept sorted by sequence number: the position can usually be computed, and the newest
//! entries, which duplicates look up, are adjacent in memory. A hash table would scatter them and
//! cause cache misses.
//!
//! An *origin*, or *sender*, is one incarnation of a node. A *slot* is a message's position in the
//! store's log. A *stamp* is a message's logical send time. The retained value of a topic is *kept*
//! if it has left the log but is still stored. The *horizon* summarises the senders that the store
//! has forgotten; see `horizon`.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::LazyLock;

use super::Date;
use crate::ids::by_origin::ByOrigin;
use crate::ids::numbers::Numbers;
use crate::ids::set::{IdRange, Ids};
use crate::ids::{MessageId, NodeId, Origin};

/// A non-empty list of slots with at most this capacity is never shrunk.
const CAPACITY_KEPT: usize = 64;

static NO_NUMBERS: LazyLock<Numbers> = LazyLock::new(Numbers::default);

/// The index of a message in arrival order, starting at 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Slot(pub(crate) u64);

impl Slot {
    /// Returns the range that contains only this slot.
    pub(crate) fn as_range(self) -> Range<u64> {
        self.0..self.0 + 1
    }
}

/// The index of one origin's messages.
#[derive(Debug, Default)]
pub(crate) struct OriginIndex {
    /// Whether a message was refused for being behind the horizon.
    was_too_old: bool,
    /// All known sequence numbers, including those of evicted messages.
    known: Numbers,
    /// The sequence numbers of stored messages.
    held: Numbers,
    /// The sequence number and slot of each message in the log, sorted by sequence number. Kept
    /// values are left out, because they would stay at the front, and each eviction would have to
    /// move them.
    slots: VecDeque<(u64, u64)>,
    /// This field and the next two are described in [`SenderInfo`].
    stamp: u64,
    recency: u64,
    listing: Listing,
    /// The date of the last evicted or refused message.
    date: Date,
}

/// What anti-entropy tells peers about a sender's ids.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Listing {
    /// Stored ids are listed as stored, and evicted ones as evicted.
    #[default]
    Full,
    /// All ids are listed as evicted, even those of stored messages.
    Evicted,
    /// No id is listed.
    None,
}

/// The facts that decide when a sender is forgotten.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SenderInfo {
    pub(crate) origin: Origin,
    /// The highest stamp of its messages; 0 if it was saved without one.
    pub(crate) stamp: u64,
    /// A counter value that is higher for a sender whose last message or gap came later.
    pub(crate) recency: u64,
    pub(crate) listing: Listing,
}

/// The index of all messages.
#[derive(Debug, Default)]
pub(crate) struct Origins {
    origins: ByOrigin<OriginIndex>,
    /// The number of id ranges, over all origins, that are known, stored and listed.
    known_ranges: usize,
    held_ranges: usize,
    listed_ranges: usize,
    /// The highest [`SenderInfo::recency`].
    recency: u64,
    /// See [`Origins::take_relisted`].
    relisted: Option<Origin>,
}

/// The result of looking up a message id.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Lookup {
    /// The message is stored in this slot.
    Held(Slot),
    /// The id is known, but the message has left the log or was refused.
    Gone,
    Unknown,
}

impl Origins {
    /// The index's bytes per message, including spare capacity.
    pub(crate) const ENTRY_BYTES: usize = 2 * size_of::<(u64, u64)>();

    /// Returns all known ids.
    pub(crate) fn known(&self) -> Ids<'_, OriginIndex> {
        Ids::new(&self.origins, self.known_ranges, |entry| &entry.known)
    }

    /// Returns the ids of the stored messages.
    pub(crate) fn held(&self) -> Ids<'_, OriginIndex> {
        Ids::new(&self.origins, self.held_ranges, |entry| &entry.held)
    }

    /// Returns the known ids that anti-entropy lists.
    pub(crate) fn listed(&self) -> Ids<'_, OriginIndex> {
        Ids::new(&self.origins, self.listed_ranges, OriginIndex::listed)
    }

    /// Returns the stored ids that anti-entropy offers. Their range count is an upper bound.
    pub(crate) fn offered(&self) -> Ids<'_, OriginIndex> {
        Ids::new(&self.origins, self.held_ranges, |entry| match entry.listing {
            Listing::Full => &entry.held,
            Listing::Evicted | Listing::None => &NO_NUMBERS,
        })
    }

    /// Returns the number of senders.
    pub(crate) fn len(&self) -> usize {
        self.origins.len()
    }

    pub(crate) fn senders(&self) -> impl Iterator<Item = SenderInfo> {
        let all = self.origins.iter_from(Origin { node: NodeId(0), incarnation: 0 });
        all.map(|(origin, &OriginIndex { stamp, recency, listing, .. })| SenderInfo {
            origin,
            stamp,
            recency,
            listing,
        })
    }

    /// Returns `None` for an unknown sender.
    pub(crate) fn listing(&self, origin: Origin) -> Option<Listing> {
        self.origins.get(origin).map(|entry| entry.listing)
    }

    /// Returns the lowest sender that has been *relisted* since the last call: anti-entropy had
    /// stopped offering its stored messages, and offers them again because a new message has
    /// arrived.
    pub(crate) fn take_relisted(&mut self) -> Option<Origin> {
        self.relisted.take()
    }

    pub(crate) fn set_listing(&mut self, origin: Origin, listing: Listing) {
        self.change(origin, |entry| entry.listing = listing);
    }

    pub(super) fn stamp(&self, origin: Origin) -> u64 {
        self.origins.get(origin).map_or(0, |entry| entry.stamp)
    }

    pub(super) fn date(&self, origin: Origin) -> Option<Date> {
        self.origins.get(origin).map(|entry| entry.date)
    }

    /// Notes the date of a known message that is not stored.
    pub(super) fn set_date(&mut self, origin: Origin, date: Date) {
        self.origins.or_default(origin).date.update(date);
    }

    /// Notes the arrival of a message whose id has just become known.
    pub(super) fn on_arrival(&mut self, origin: Origin, stamp: u64, listing: Listing) {
        self.recency += 1;
        let recency = self.recency;
        self.change(origin, |entry| entry.on_arrival(stamp, recency, listing));
    }

    /// Notes that a known sender's message was refused for being behind the horizon.
    pub(super) fn on_too_old(&mut self, origin: Origin) {
        self.change(origin, |entry| entry.was_too_old = true);
    }

    /// Returns whether [`Origins::on_too_old`] was called since the sender became known.
    pub(crate) fn was_too_old(&self, origin: Origin) -> bool {
        self.origins.get(origin).is_some_and(|entry| entry.was_too_old)
    }

    /// Notes a new *gap* of a sender: missing messages that are no longer awaited. It raises the
    /// sender's recency as an arrival does. Subscriptions can only now read the messages after the
    /// gap, so the sender must not be forgotten as if they had been read long ago.
    pub(crate) fn on_gap(&mut self, origin: Origin) {
        if let Some(listing) = self.listing(origin) {
            // A stamp of 0 leaves the sender's highest stamp unchanged.
            self.on_arrival(origin, 0, listing);
        }
    }

    /// Returns the slot of the sender's last message in the log.
    pub(super) fn last_slot(&self, origin: Origin) -> Option<Slot> {
        self.origins.get(origin)?.slots.iter().map(|(_, slot)| *slot).max().map(Slot)
    }

    pub(super) fn remove(&mut self, origin: Origin) {
        // Empty the entry first, so that its ranges are subtracted from the counts.
        self.change(origin, |entry| *entry = OriginIndex::default());
        self.origins.remove(origin);
    }

    /// Looks up a message id.
    pub(crate) fn find(&self, id: MessageId) -> Lookup {
        let Some(entry) = self.origins.get(id.origin) else { return Lookup::Unknown };
        if !entry.known.contains(id.sequence) {
            return Lookup::Unknown;
        }
        // A known id without a slot was evicted or refused.
        entry
            .search(id.sequence)
            .map_or(Lookup::Gone, |index| Lookup::Held(Slot(entry.slots[index].1)))
    }

    /// Records new messages that are stored from `slot` on, and whose highest stamp is `stamp`.
    /// Insertion, like eviction, moves at most half of the origin's list of slots, so the retention
    /// limit bounds the cost of out-of-order sequence numbers.
    pub(crate) fn insert_stored(&mut self, ids: IdRange, slot: Slot, stamp: u64) {
        self.recency += 1;
        let (recency, IdRange { origin, first, more }) = (self.recency, ids);
        self.change(origin, |entry| {
            entry.on_arrival(stamp, recency, Listing::Full);
            // Allocate only one entry at first, since many origins send only one message.
            entry.slots.reserve_exact(usize::from(entry.slots.capacity() == 0));
            let new = (0..more + 1).map(|offset| (first + offset, slot.0 + offset));
            // Fast path: the highest sequence numbers are appended without a search.
            if entry.held.ranges().last().is_none_or(|(_, last)| *last < first) {
                entry.slots.extend(new);
            } else if let Err(index) = entry.search(first) {
                (index..).zip(new).for_each(|(index, new)| entry.slots.insert(index, new));
            }
            entry.known.insert_range(first, first + more);
            entry.held.insert_range(first, first + more);
        });
    }

    /// Marks an id as known without storing its message.
    pub(crate) fn insert_known(&mut self, id: MessageId) {
        self.change(id.origin, |entry| entry.known.insert(id.sequence));
    }

    /// Marks a range of ids as known without storing their messages.
    pub(crate) fn insert_known_range(&mut self, first: MessageId, last: u64) {
        self.change(first.origin, |entry| entry.known.insert_range(first.sequence, last));
    }

    /// Removes the slots of evicted messages, the last of which has this date. Their ids stay known.
    pub(crate) fn mark_evicted(&mut self, ids: IdRange, date: Date) {
        self.change(ids.origin, |entry| {
            entry.date.update(date);
            entry.held.remove_range(ids.first, ids.first + ids.more);
            entry.remove_slots(ids);
        });
    }

    /// Removes the slot of a value that has left the log. Its id still counts as stored.
    pub(super) fn mark_kept(&mut self, id: MessageId) {
        self.change(id.origin, |entry| entry.remove_slots(IdRange::one(id)));
    }

    /// Modifies an origin's entry and updates the range counts.
    fn change(&mut self, origin: Origin, change: impl FnOnce(&mut OriginIndex)) {
        let entry = self.origins.or_default(origin);
        let ranges = |entry: &OriginIndex| {
            [&entry.known, &entry.held, entry.listed()].map(|numbers| numbers.ranges().len())
        };
        let [known_before, held_before, listed_before] = ranges(entry);
        let was_offered = entry.listing == Listing::Full;
        change(entry);
        if !was_offered && entry.listing == Listing::Full && !entry.held.is_empty() {
            self.relisted = Some(self.relisted.map_or(origin, |lowest| lowest.min(origin)));
        }
        let [known, held, listed] = ranges(entry);
        self.known_ranges = self.known_ranges + known - known_before;
        self.held_ranges = self.held_ranges + held - held_before;
        self.listed_ranges = self.listed_ranges + listed - listed_before;
    }
}

impl OriginIndex {
    fn on_arrival(&mut self, stamp: u64, recency: u64, listing: Listing) {
        (self.stamp, self.recency, self.listing) = (self.stamp.max(stamp), recency, listing);
    }

    fn listed(&self) -> &Numbers {
        if self.listing == Listing::None { &NO_NUMBERS } else { &self.known }
    }

    /// Removes the slots of `ids`. Also frees unused capacity, so that an origin that was once busy
    /// does not keep its peak memory.
    fn remove_slots(&mut self, ids: IdRange) {
        if let Ok(index) = self.search(ids.first) {
            self.slots.drain(index..=index + ids.more as usize);
        }
        if self.held.is_empty() {
            self.held = Numbers::default();
        }
        // Halve the list only when it is three quarters empty, so that it does not alternate
        // between shrinking and growing.
        let (capacity, len) = (self.slots.capacity(), self.slots.len());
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

    #[test]
    fn eviction_frees_index_memory() {
        let mut origins = Origins::default();
        let id = |sequence| MessageId::new(1, 1, sequence);
        for sequence in 1..=10_000 {
            origins.insert_stored(IdRange::one(id(sequence)), Slot(sequence), 0);
        }
        for sequence in 1..10_000 {
            origins.mark_evicted(IdRange::one(id(sequence)), Date::default());
        }
        let capacity =
            |origins: &Origins| origins.origins.get(id(1).origin).unwrap().slots.capacity();
        assert!(capacity(&origins) <= 2 * CAPACITY_KEPT, "{}", capacity(&origins));
        assert_eq!(origins.find(id(10_000)), Lookup::Held(Slot(10_000)));
        origins.mark_evicted(IdRange::one(id(10_000)), Date::default());
        assert_eq!((capacity(&origins), origins.find(id(10_000))), (0, Lookup::Gone));
    }

    fn members(ids: Ids<'_, OriginIndex>) -> BTreeSet<MessageId> {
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
            let (mut origins, mut model) = (Origins::default(), BTreeMap::new());
            for (number, (operation, node, sequence)) in (0u64..).zip(steps) {
                let id = MessageId::new(node % 20, 1, sequence.wrapping_sub(3));
                match (operation, model.get(&id)) {
                    (0 | 1, None) => {
                        origins.insert_stored(IdRange::one(id), Slot(number), 0);
                        model.insert(id, Lookup::Held(Slot(number)));
                    }
                    (2, None) => {
                        origins.insert_known(id);
                        model.insert(id, Lookup::Gone);
                    }
                    (3, Some(_)) => {
                        origins.mark_evicted(IdRange::one(id), Date::default());
                        model.insert(id, Lookup::Gone);
                    }
                    _ => {}
                }
                prop_assert_eq!(origins.find(id), model.get(&id).copied().unwrap_or(Lookup::Unknown));
            }
            for (id, found) in &model {
                prop_assert_eq!(origins.find(*id), *found);
            }
            let held = model.iter().filter(|(_, found)| **found != Lookup::Gone).map(|(id, _)| *id);
            prop_assert_eq!(members(origins.held()), held.collect());
            prop_assert_eq!(members(origins.known()), model.keys().copied().collect());
            for ids in [origins.known(), origins.held()] {
                prop_assert_eq!(ids.ranges(), ids.iter().count());
            }
        }
    }
}
