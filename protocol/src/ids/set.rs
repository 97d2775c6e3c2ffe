//! Sets of message ids stored as ranges, and their checksums.
//!
//! An *origin* is one incarnation of a sending node. Its sequence numbers are consecutive, so a
//! complete set has one range per origin. Nodes compare sets by [`Checksum`], a count and a
//! fingerprint. Both are sums over the ids, so they are independent of order and can be subtracted.

use serde::{Deserialize, Serialize};

use crate::ids::by_origin::ByOrigin;
use crate::ids::numbers::Numbers;
use crate::ids::{MessageId, NodeId, Origin};

/// The ids `first` to `first + more` of one origin.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct IdRange {
    pub(crate) origin: Origin,
    pub(crate) first: u64,
    /// The number of ids after the first.
    pub(crate) more: u64,
}

impl IdRange {
    /// The range of one id.
    pub(crate) fn one(id: MessageId) -> Self {
        Self { origin: id.origin, first: id.sequence, more: 0 }
    }

    /// The range of `id` and all later ids of its origin.
    pub(crate) fn starting_at(id: MessageId) -> Self {
        Self { more: u64::MAX - id.sequence, ..Self::one(id) }
    }

    /// The ids of `end`'s sender after the sequence number `after` and before `end`, if any.
    pub(crate) fn between(after: u64, end: MessageId) -> Option<Self> {
        let more = end.sequence.checked_sub(after)?.checked_sub(2)?;
        Some(Self { origin: end.origin, first: after + 1, more })
    }

    /// The range without its first `count` ids, if any is left.
    pub(crate) fn skip(self, count: u64) -> Option<Self> {
        let more = self.more.checked_sub(count)?;
        Some(Self { origin: self.origin, first: self.first.checked_add(count)?, more })
    }

    /// The ids of a sender from sequence number `first` to `last`, if any.
    pub(crate) fn spanning(origin: Origin, first: u64, last: u64) -> Option<Self> {
        Some(Self { origin, first, more: last.checked_sub(first)? })
    }

    /// The ids that two valid ranges of one sender have in common, if any.
    pub(crate) fn common_with(self, other: Self) -> Option<Self> {
        Self::spanning(self.origin, self.first.max(other.first), self.last()?.min(other.last()?))
    }

    /// Whether both ranges are valid and have an id in common.
    pub(crate) fn overlaps(self, other: Self) -> bool {
        self.origin == other.origin
            && Some(self.first) <= other.last()
            && Some(other.first) <= self.last()
    }

    /// The first id of the range.
    pub(crate) fn first_id(&self) -> MessageId {
        MessageId { origin: self.origin, sequence: self.first }
    }

    /// Iterates over its ids. The range must be valid. Do not use this on a range from a peer,
    /// which may be huge.
    pub(crate) fn ids(self) -> impl Iterator<Item = MessageId> {
        let Self { origin, first, more } = self;
        (0..more + 1).map(move |n| MessageId { origin, sequence: first + n })
    }

    /// The last sequence number. `None` if the range is invalid: it overflows, or its first
    /// sequence number or its node number is 0.
    pub(crate) fn last(&self) -> Option<u64> {
        if self.first == 0 || self.origin.node == NodeId(0) {
            return None;
        }
        self.first.checked_add(self.more)
    }

    /// The last id, or `None` if [`IdRange::last`] is.
    pub(crate) fn last_id(&self) -> Option<MessageId> {
        Some(MessageId { origin: self.origin, sequence: self.last()? })
    }

    /// The encoded size of the range in bytes: four of the varints of `datagram::codec`.
    pub(crate) fn encoded_bytes(&self) -> usize {
        let Self { origin, first, more } = *self;
        let numbers = [origin.node.0.into(), origin.incarnation, first, more];
        let bytes: [usize; 4] = numbers.map(|number| match number {
            0..=250 => 1,
            251..=0xffff => 3,
            0x1_0000..=0xffff_ffff => 5,
            _ => 9,
        });
        bytes.iter().sum()
    }
}

/// The number of leading ranges whose encoding fits in `bytes`.
pub(crate) fn count_fitting(ranges: &[IdRange], bytes: usize) -> usize {
    let mut taken = 0;
    let fits = ranges.iter().take_while(|range| {
        taken += range.encoded_bytes();
        taken <= bytes
    });
    fits.count()
}

/// A count and an order-independent fingerprint of a set of ids.
///
/// Both are sums modulo 2⁶⁴, so a checksum can be updated incrementally, and the checksum of a
/// difference is the difference of the checksums. Different sets collide with probability 2⁻⁶⁴.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Checksum {
    pub(crate) count: u64,
    pub(crate) fingerprint: u64,
}

impl Checksum {
    /// The checksum of one id.
    pub(crate) fn of(id: MessageId) -> Self {
        // Mix the fields one at a time, so that ids whose fields have the same sum still differ.
        let node = mix(id.origin.node.0.into());
        let origin = mix(node.wrapping_add(id.origin.incarnation));
        Self { count: 1, fingerprint: mix(origin.wrapping_add(id.sequence)) }
    }

    /// The checksum of the union of two disjoint sets.
    pub(crate) fn plus(self, other: Self) -> Self {
        Self {
            count: self.count.wrapping_add(other.count),
            fingerprint: self.fingerprint.wrapping_add(other.fingerprint),
        }
    }

    /// The checksum of this set without `other`, which must be a subset.
    pub(crate) fn minus(self, other: Self) -> Self {
        Self {
            count: self.count.wrapping_sub(other.count),
            fingerprint: self.fingerprint.wrapping_sub(other.fingerprint),
        }
    }
}

/// The finaliser of SplitMix64 (Steele, Lea, Flood 2014): every input bit affects every output bit.
pub(crate) fn mix(value: u64) -> u64 {
    let mut z = value.wrapping_add(0x9e37_79b9_7f4a_7c15);
    z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    z ^ (z >> 31)
}

/// A set of ids, kept as ranges.
#[derive(Clone, Debug, Default)]
pub(crate) struct IdSet {
    origins: ByOrigin<Numbers>,
    /// The total number of ranges of all origins.
    ranges: usize,
}

impl Extend<IdRange> for IdSet {
    /// Adds the valid ranges.
    fn extend<T: IntoIterator<Item = IdRange>>(&mut self, ranges: T) {
        for range in ranges {
            if let Some(last) = range.last() {
                self.insert_range(range.origin, range.first, last);
            }
        }
    }
}

impl FromIterator<IdRange> for IdSet {
    fn from_iter<T: IntoIterator<Item = IdRange>>(ranges: T) -> Self {
        let mut set = Self::default();
        set.extend(ranges);
        set
    }
}

impl IdSet {
    pub(crate) const EMPTY: Self = Self { origins: ByOrigin::new(), ranges: 0 };

    /// The number of ranges.
    pub(crate) fn ranges(&self) -> usize {
        self.ranges
    }

    /// Whether the set is empty.
    pub(crate) fn is_empty(&self) -> bool {
        self.ranges == 0
    }

    /// The number of senders.
    pub(crate) fn senders(&self) -> usize {
        self.origins.len()
    }

    pub(crate) fn has_sender(&self, origin: Origin) -> bool {
        self.origins.get(origin).is_some()
    }

    /// The number of ids.
    pub(crate) fn count(&self) -> u64 {
        self.ids().iter().fold(0, |sum, ids| sum.saturating_add(ids.more).saturating_add(1))
    }

    /// A read-only view of the set.
    pub(crate) fn ids(&self) -> Ids<'_, Numbers> {
        Ids::new(&self.origins, |numbers| numbers)
    }

    /// Adds one id.
    pub(crate) fn insert(&mut self, id: MessageId) {
        self.change(id.origin, |numbers| numbers.insert(id.sequence));
    }

    /// Adds all ids from `first` to `last`.
    pub(crate) fn insert_range(&mut self, origin: Origin, first: u64, last: u64) {
        self.change(origin, |numbers| numbers.insert_range(first, last));
    }

    /// Removes one id.
    pub(crate) fn remove(&mut self, id: MessageId) {
        if self.ids().contains(id) {
            self.remove_range(IdRange::one(id));
        }
    }

    /// Removes the leading ranges for which `is_removed` is true.
    pub(crate) fn remove_while(&mut self, is_removed: impl Fn(IdRange) -> bool) {
        let ranges: Vec<_> = self.ids().iter().take_while(|ids| is_removed(*ids)).collect();
        ranges.into_iter().rev().for_each(|range| self.remove_range(range));
    }

    /// Removes whichever ids of `range` the set has.
    pub(crate) fn subtract(&mut self, range: IdRange) {
        let common = Vec::from_iter(self.ids().common_with(range));
        common.into_iter().rev().for_each(|range| self.remove_range(range));
    }

    /// Removes a range, if the set has all of it.
    pub(crate) fn remove_range(&mut self, IdRange { origin, first, more }: IdRange) {
        if self.change(origin, |numbers| numbers.remove_range(first, first + more)) {
            self.origins.remove(origin);
        }
    }

    /// Modifies an origin's numbers and updates the range count. Returns whether the origin is now
    /// empty.
    fn change(&mut self, origin: Origin, change: impl FnOnce(&mut Numbers)) -> bool {
        let numbers = self.origins.or_default(origin);
        let before = numbers.ranges().len();
        change(numbers);
        self.ranges = self.ranges + numbers.ranges().len() - before;
        numbers.is_empty()
    }
}

/// A read-only view of a set of ids, over any map whose values contain [`Numbers`]. It lets an
/// [`IdSet`] and the ledger share the same queries.
pub(crate) struct Ids<'a, T> {
    origins: &'a ByOrigin<T>,
    numbers: fn(&T) -> &Numbers,
}

impl<T> Clone for Ids<'_, T> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<T> Copy for Ids<'_, T> {}

impl<'a, T> Ids<'a, T> {
    /// Creates a view. `numbers` extracts each origin's numbers.
    pub(crate) fn new(origins: &'a ByOrigin<T>, numbers: fn(&T) -> &Numbers) -> Self {
        Self { origins, numbers }
    }

    /// The numbers of one origin.
    fn numbers_of(self, origin: Origin) -> Option<&'a Numbers> {
        self.origins.get(origin).map(self.numbers)
    }

    /// Whether the set contains `id`.
    pub(crate) fn contains(self, id: MessageId) -> bool {
        self.numbers_of(id.origin).is_some_and(|numbers| numbers.contains(id.sequence))
    }

    /// The parts of `range` that are in this set, in order.
    pub(crate) fn common_with(self, range: IdRange) -> impl Iterator<Item = IdRange> + use<'a, T> {
        // An invalid range matches nothing, because sequence numbers start at 1.
        let last = range.last().unwrap_or(0);
        let origin = range.origin;
        let known = self.numbers_of(origin).map_or(&[][..], Numbers::ranges);
        // Skip the ranges that end before `range`, and stop at the first that starts after it.
        known[known.partition_point(|&(_, high)| high < range.first)..]
            .iter()
            .take_while(move |&&(low, _)| low <= last)
            .map(move |&(low, high)| (low.max(range.first), high.min(last)))
            .map(move |(first, last)| IdRange { origin, first, more: last - first })
    }

    /// The parts of this set in `first..end`, in order. An `end` of `None` means no upper bound.
    pub(crate) fn between(
        self,
        first: MessageId,
        end: Option<MessageId>,
    ) -> impl Iterator<Item = IdRange> + use<'a, T> {
        // Clip the ranges of the first and last origin, and drop any that become empty.
        let last_origin = end.map(|end| end.origin);
        self.ranges_of_origins(first.origin, last_origin).filter_map(move |mut range| {
            let mut last = range.last()?;
            if range.origin == first.origin && range.first < first.sequence {
                range.first = first.sequence;
            }
            if let Some(end) = end
                && range.origin == end.origin
            {
                last = last.min(end.sequence.checked_sub(1)?);
            }
            range.more = last.checked_sub(range.first)?;
            Some(range)
        })
    }

    /// All ranges of the origins in `first..=last`, in order. Later origins are not visited,
    /// because the map may have very many that contribute no ids.
    fn ranges_of_origins(
        self,
        first: Origin,
        last: Option<Origin>,
    ) -> impl Iterator<Item = IdRange> + use<'a, T> {
        let within = move |origin: Origin| last.is_none_or(|last| origin <= last);
        let origins = self.origins.iter_from(first).take_while(move |(origin, _)| within(*origin));
        origins.flat_map(move |(origin, entry)| {
            let ranges = (self.numbers)(entry).ranges().iter();
            ranges.map(move |(first, last)| IdRange { origin, first: *first, more: last - first })
        })
    }

    /// All ranges in order.
    pub(crate) fn iter(self) -> impl Iterator<Item = IdRange> + use<'a, T> {
        self.ranges_of_origins(Origin { node: NodeId(0), incarnation: 0 }, None)
    }

    /// The parts of `range` that are not in this set, in order.
    pub(crate) fn missing_in(self, range: IdRange) -> impl Iterator<Item = IdRange> + use<'a, T> {
        let origin = range.origin;
        let last = range.last();
        // The first number not yet examined, or `None` at the end.
        let mut next = last.map(|_| range.first);
        let mut known = self.common_with(range);

        std::iter::from_fn(move || {
            loop {
                let first = next?;
                let last = last?;
                let Some(part) = known.next() else {
                    next = None;
                    return Some(IdRange { origin, first, more: last - first });
                };

                // Skip the known part, and yield the missing range before it, if any.
                next = part.first.saturating_add(part.more).checked_add(1).filter(|n| *n <= last);
                if first < part.first {
                    return Some(IdRange { origin, first, more: part.first - 1 - first });
                }
            }
        })
    }

    /// The ids of `range` that are in this set, in order. The cost depends on their number, not on
    /// the length of `range`.
    pub(crate) fn known_in(self, range: IdRange) -> impl Iterator<Item = MessageId> + use<'a, T> {
        self.common_with(range).flat_map(|part| {
            let last = part.first.saturating_add(part.more);
            (part.first..=last).map(move |sequence| MessageId { origin: part.origin, sequence })
        })
    }
}

/// Merges consecutive ids into ranges. `ids` need not be sorted.
pub(crate) fn to_ranges(ids: Vec<MessageId>) -> Vec<IdRange> {
    merge(ids.into_iter().map(IdRange::one).collect())
}

/// Sorts ranges, and merges those that overlap or touch.
pub(crate) fn merge(mut ranges: Vec<IdRange>) -> Vec<IdRange> {
    let merge = |next: &mut IdRange, range: &mut IdRange| {
        let offset = next.first.checked_sub(range.first).filter(|_| next.origin == range.origin);
        let offset = offset.filter(|offset| *offset <= range.more + 1);
        offset.inspect(|offset| range.more = range.more.max(offset + next.more)).is_some()
    };
    // Most ids come in runs, so merging first leaves little to sort.
    ranges.dedup_by(merge);
    ranges.sort_unstable_by_key(IdRange::first_id);
    ranges.dedup_by(merge);
    ranges
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    fn id(sequence: u64) -> MessageId {
        MessageId::new(1, 1, sequence)
    }

    fn range(first: u64, last: u64) -> IdRange {
        IdRange { origin: id(1).origin, first, more: last - first }
    }

    fn members(set: &IdSet) -> BTreeSet<u64> {
        set.ids().iter().flat_map(|r| r.first..=r.first + r.more).collect()
    }

    proptest! {
        #[test]
        fn matches_btree_set(steps in prop::collection::vec((any::<bool>(), 1u64..40), 0..80)) {
            let (mut set, mut model) = (IdSet::default(), BTreeSet::new());
            for (add, sequence) in steps {
                if add {
                    set.insert(id(sequence));
                    model.insert(sequence);
                } else {
                    set.remove(id(sequence));
                    model.remove(&sequence);
                }
                prop_assert_eq!(set.ranges(), set.ids().iter().count());
            }
            prop_assert_eq!(&members(&set), &model);
            // Adjacent ranges must have been merged.
            let touching = set.ids().iter().zip(set.ids().iter().skip(1)).any(|(a, b)| a.first + a.more + 1 >= b.first);
            prop_assert!(!touching);

            // Each range query agrees with the model.
            let missing: BTreeSet<u64> =
                set.ids().missing_in(range(5, 30)).flat_map(|r| r.first..=r.first + r.more).collect();
            let expected: BTreeSet<u64> = (5..=30).filter(|s| !model.contains(s)).collect();
            prop_assert_eq!(missing, expected);
            let known: BTreeSet<u64> = set.ids().known_in(range(5, 30)).map(|id| id.sequence).collect();
            let expected: BTreeSet<u64> = (5..=30).filter(|s| model.contains(s)).collect();
            prop_assert_eq!(known, expected);
            let between: BTreeSet<u64> =
                set.ids().between(id(5), Some(id(30))).flat_map(|r| r.first..=r.first + r.more).collect();
            let expected: BTreeSet<u64> = model.range(5..30).copied().collect();
            prop_assert_eq!(between, expected);
        }

        #[test]
        fn checksums_are_order_independent(
            ids in prop::collection::btree_set((1u32..5, 1u64..50), 0..40),
        ) {
            let all: Vec<Checksum> =
                ids.iter().map(|(node, sequence)| Checksum::of(MessageId::new(*node, 1, *sequence))).collect();
            let forward = all.iter().fold(Checksum::default(), |sum, one| sum.plus(*one));
            let backward = all.iter().rev().fold(Checksum::default(), |sum, one| sum.plus(*one));
            prop_assert_eq!(forward, backward);
            let none = all.iter().fold(forward, |sum, one| sum.minus(*one));
            prop_assert_eq!(none, Checksum::default());
        }
    }

    /// The map has 1,000 origins, of which only the first has ids. A query that ends at the second
    /// origin must visit only those two.
    #[test]
    fn between_skips_later_origins() {
        thread_local!(static ORIGINS_VISITED: Cell<u32> = const { Cell::new(0) });
        let mut origins: ByOrigin<Numbers> = ByOrigin::new();
        for node in 1..=1_000 {
            origins.or_default(MessageId::new(node, 1, 1).origin);
        }
        origins.or_default(id(1).origin).insert_range(1, 9);
        let ids = Ids::new(&origins, |numbers| {
            ORIGINS_VISITED.set(ORIGINS_VISITED.get() + 1);
            numbers
        });
        let page: Vec<IdRange> = ids.between(id(3), Some(MessageId::new(2, 1, 1))).collect();
        assert_eq!((page, ORIGINS_VISITED.get()), (vec![range(3, 9)], 2));
    }

    #[test]
    fn consecutive_ids_share_a_range() {
        let ranges = to_ranges(vec![id(3), id(1), id(2), id(2), id(7)]);
        assert_eq!(ranges, vec![range(1, 3), range(7, 7)]);
    }

    #[test]
    fn huge_range_is_cheap() {
        let mut set = IdSet::default();
        set.insert(id(5));
        let all = IdRange { origin: id(1).origin, first: 1, more: u64::MAX - 1 };
        assert_eq!(set.ids().known_in(all).count(), 1);
        assert_eq!(set.ids().missing_in(all).count(), 2);
        let over = IdRange { more: u64::MAX, ..all };
        assert_eq!(over.last(), None);
        assert_eq!(set.ids().known_in(over).count(), 0);
    }
}
