//! A set of one origin's sequence numbers, stored as sorted, disjoint, non-adjacent ranges.

use smallvec::SmallVec;

/// A set of one origin's sequence numbers.
///
/// Each range is an inclusive `(first, last)` pair. There is usually only one, which is stored
/// inline.
#[derive(Clone, Debug, Default)]
pub(crate) struct Numbers(SmallVec<(u64, u64), 1>);

impl Numbers {
    /// The inclusive ranges, in ascending order.
    pub(crate) fn ranges(&self) -> &[(u64, u64)] {
        &self.0
    }

    /// Whether the set is empty.
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn contains(&self, number: u64) -> bool {
        // Fast path: the number is usually in the last range, or just after it.
        match self.0.last() {
            Some((first, last)) if *first <= number => number <= *last,
            _ => {
                let index = self.0.partition_point(|range| range.1 < number);
                self.0.get(index).is_some_and(|range| range.0 <= number)
            }
        }
    }

    /// Adds one number.
    pub(crate) fn insert(&mut self, number: u64) {
        self.insert_range(number, number);
    }

    /// Adds all numbers from `first` to `last`.
    pub(crate) fn insert_range(&mut self, first: u64, last: u64) {
        // Fast path: new numbers usually extend the last range.
        if let Some((_, end)) = self.0.last_mut()
            && end.checked_add(1) == Some(first)
        {
            *end = last;
            return;
        }

        // Merge the ranges in `start..end`, which overlap or touch the new one.
        let start = self.0.partition_point(|range| range.1.saturating_add(1) < first);
        let end = self.0.partition_point(|range| range.0 <= last.saturating_add(1));
        if start < end {
            let merged = (first.min(self.0[start].0), last.max(self.0[end - 1].1));
            self.0[start] = merged;
            self.0.drain(start + 1..end);
        } else {
            self.0.insert(start, (first, last));
        }
    }

    /// Removes the numbers from `first` to `last`. Does nothing unless the set has all of them.
    pub(crate) fn remove_range(&mut self, first: u64, last: u64) {
        let index = self.0.partition_point(|range| range.1 < last);
        let Some(range) = self.0.get(index).copied().filter(|range| range.0 <= first) else {
            return;
        };

        // Keep the parts of the containing range that lie below `first` and above `last`.
        let keeps_below = range.0 < first;
        let keeps_above = last < range.1;
        match (keeps_below, keeps_above) {
            (false, false) => drop(self.0.remove(index)),
            (false, true) => self.0[index].0 = last + 1,
            (true, false) => self.0[index].1 = first - 1,
            (true, true) => {
                self.0[index].1 = first - 1;
                self.0.insert(index + 1, (last + 1, range.1));
            }
        }
    }
}
