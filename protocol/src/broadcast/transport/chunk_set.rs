//! A set of the chunks of one message, as a bitmap.

use smallvec::SmallVec;

use crate::datagram::transfer::{ChunkRange, FETCH_RANGES_MAX};

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ChunkSet {
    words: SmallVec<u64, 2>,
    /// The number of chunks in the message.
    total: u32,
    /// The number of chunks in the set.
    len: u32,
}

impl ChunkSet {
    /// The chunks of `ranges` that exist in a message of `total` chunks.
    pub(in crate::broadcast) fn of(total: u32, ranges: &[ChunkRange]) -> Self {
        let words = std::iter::repeat_n(0, total.div_ceil(64) as usize).collect();
        let mut set = Self { words, total, len: 0 };
        ranges.iter().for_each(|range| set.insert_range(*range));
        set
    }

    pub(in crate::broadcast) fn len(&self) -> u32 {
        self.len
    }

    pub(in crate::broadcast) fn is_empty(&self) -> bool {
        self.len == 0
    }

    pub(in crate::broadcast) fn contains(&self, index: u32) -> bool {
        self.words.get(index as usize / 64).is_some_and(|word| (word >> (index % 64)) & 1 == 1)
    }

    pub(in crate::broadcast) fn insert_range(&mut self, ChunkRange { first, count }: ChunkRange) {
        let mut index = first;
        let end = first.saturating_add(count).min(self.total);
        while index < end {
            // Set the part of the range that lies in this word.
            let offset = index % 64;
            let bits = (end - index).min(64 - offset);
            let mask = (u64::MAX >> (64 - bits)) << offset;
            let word = &mut self.words[index as usize / 64];
            self.len += (mask & !*word).count_ones();
            *word |= mask;
            index += bits;
        }
    }

    /// Removes a chunk, and returns whether it was in the set.
    pub(in crate::broadcast) fn remove(&mut self, index: u32) -> bool {
        let was_present = self.contains(index);
        if was_present {
            self.words[index as usize / 64] &= !(1 << (index % 64));
            self.len -= 1;
        }
        was_present
    }

    pub(in crate::broadcast) fn intersect(&mut self, other: &Self) {
        self.words.iter_mut().zip(&other.words).for_each(|(word, other)| *word &= other);
        self.len = self.words.iter().map(|word| word.count_ones()).sum();
    }

    /// The first chunk that is not in `excluded`.
    pub(in crate::broadcast) fn first_without(&self, excluded: Option<&Self>) -> Option<u32> {
        (0..).zip(&self.words).find_map(|(word_index, word)| {
            let excluded = excluded.and_then(|set| set.words.get(word_index as usize));
            let left = word & !excluded.unwrap_or(&0);
            (left != 0).then(|| word_index * 64 + left.trailing_zeros())
        })
    }

    /// Ranges that cover the set and fit one frame. If the set needs more ranges than fit, the last
    /// range is extended over all the rest, and so includes chunks outside the set.
    pub(in crate::broadcast) fn ranges(&self) -> Vec<ChunkRange> {
        let mut ranges: Vec<ChunkRange> = Vec::new();
        for index in (0..self.total).filter(|index| self.contains(*index)) {
            let is_full = ranges.len() == FETCH_RANGES_MAX;
            match ranges.last_mut() {
                Some(last) if is_full || last.first + last.count == index => {
                    last.count = index + 1 - last.first;
                }
                _ => ranges.push(ChunkRange { first: index, count: 1 }),
            }
        }
        ranges
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        /// Applies the same insertions and removals to a `ChunkSet` and a `BTreeSet`, including
        /// indices beyond the end of the message.
        #[test]
        fn matches_set_model(
            total in 1..700u32,
            ranges in prop::collection::vec((0..800u32, 0..100u32), 0..8),
            removed in prop::collection::vec(0..800u32, 0..400),
        ) {
            let chunks = ranges.iter().flat_map(|(first, count)| *first..first + count);
            let mut model: BTreeSet<u32> = chunks.filter(|index| *index < total).collect();
            let ranges = ranges.iter().map(|&(first, count)| ChunkRange { first, count });
            let mut set = ChunkSet::of(total, &ranges.collect::<Vec<_>>());
            for index in removed {
                prop_assert_eq!(set.remove(index), model.remove(&index));
            }
            prop_assert_eq!(set.len() as usize, model.len());
            prop_assert_eq!(set.first_without(None), model.first().copied());
            // The ranges cover the whole set, and nothing else unless the frame is full.
            let ranges = set.ranges();
            let covered = ChunkSet::of(total, &ranges);
            prop_assert_eq!(set.first_without(Some(&covered)), None);
            prop_assert!(ranges.len() == FETCH_RANGES_MAX || covered == set);
        }
    }
}
