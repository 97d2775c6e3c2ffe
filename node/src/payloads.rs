//! Payloads on their way from a caller to the socket loop.

use std::ops::Range;
use std::sync::Arc;

/// The most messages in one [part](Payloads::part), and the bytes after which it ends.
const PART_MESSAGES: usize = 4_096;
const PART_BYTES: usize = 1 << 20;

type Buffer = Arc<dyn AsRef<[u8]> + Send + Sync>;

/// Payloads in order. Clones share the bytes, so a caller keeps what the loop does not accept.
#[derive(Clone)]
pub struct Payloads {
    source: Source,
    /// The payloads of `source` that are meant.
    indexes: Range<usize>,
}

#[derive(Clone)]
enum Source {
    One(Buffer),
    Slices(Buffer, Arc<Vec<Range<usize>>>),
}

impl std::fmt::Debug for Payloads {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} payloads", self.len())
    }
}

impl Payloads {
    /// One payload.
    pub fn one(payload: impl AsRef<[u8]> + Send + Sync + 'static) -> Self {
        Self { source: Source::One(Arc::new(payload)), indexes: 0..1 }
    }

    /// Copies payloads into one buffer.
    pub(crate) fn many(payloads: impl IntoIterator<Item = impl AsRef<[u8]>>) -> Self {
        let payloads = Vec::from_iter(payloads);
        let mut buffer = Vec::with_capacity(payloads.iter().map(|it| it.as_ref().len()).sum());
        let append = |payload: &[u8]| {
            buffer.extend_from_slice(payload);
            buffer.len() - payload.len()..buffer.len()
        };
        let ranges = payloads.iter().map(AsRef::as_ref).map(append).collect();
        Self::slices(Arc::new(buffer), ranges)
    }

    /// The payloads at `ranges` of `buffer`.
    pub(crate) fn slices(buffer: Buffer, ranges: Vec<Range<usize>>) -> Self {
        Self { indexes: 0..ranges.len(), source: Source::Slices(buffer, Arc::new(ranges)) }
    }

    /// Takes the next part of `ranges`, which are the payloads in `buffer`. Returns `None` at the end.
    pub fn next_slices(
        buffer: &Arc<impl AsRef<[u8]> + Send + Sync + 'static>,
        ranges: &mut impl Iterator<Item = Range<usize>>,
    ) -> Option<Self> {
        let ranges = Vec::from_iter(Self::part(ranges, Range::len));
        (!ranges.is_empty()).then(|| Self::slices(Arc::clone(buffer) as Buffer, ranges))
    }

    /// Takes as many items as suit one request. The one that crosses the byte limit is included.
    fn part<T>(
        items: &mut impl Iterator<Item = T>,
        bytes_of: impl Fn(&T) -> usize,
    ) -> impl Iterator<Item = T> {
        let mut bytes = 0;
        let next = move || {
            let item = if bytes < PART_BYTES { items.next()? } else { return None };
            bytes += bytes_of(&item);
            Some(item)
        };
        std::iter::from_fn(next).take(PART_MESSAGES)
    }

    pub(crate) fn len(&self) -> usize {
        self.indexes.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.indexes.is_empty()
    }

    pub(crate) fn first(&self) -> Option<&[u8]> {
        self.iter().next()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &[u8]> {
        self.indexes.clone().map(|index| match &self.source {
            Source::One(payload) => (**payload).as_ref(),
            Source::Slices(buffer, ranges) => &(**buffer).as_ref()[ranges[index].clone()],
        })
    }

    /// Removes the first `count` payloads.
    pub(crate) fn advance(&mut self, count: usize) {
        debug_assert!(count <= self.len());
        self.indexes.start += count;
    }

    /// Keeps at most the first `count` payloads.
    pub(crate) fn truncate(&mut self, count: usize) {
        self.indexes.end = self.indexes.start + count.min(self.len());
    }
}

/// Copies borrowed payloads one part at a time, so that a long burst is never in memory twice.
pub(crate) struct Copies<'a, T>(pub(crate) std::slice::Iter<'a, T>);

impl<T: AsRef<[u8]>> Iterator for Copies<'_, T> {
    type Item = Payloads;

    fn next(&mut self) -> Option<Payloads> {
        let part = Payloads::part(&mut self.0, |payload| payload.as_ref().len());
        Some(Payloads::many(part)).filter(|part| !part.is_empty())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_are_bounded_and_lose_nothing() {
        for (count, bytes, expected) in
            [(5_000, 1, &[4_096, 904][..]), (3, PART_BYTES - 1, &[2, 1]), (0, 1, &[])]
        {
            let payloads = vec![vec![7; bytes]; count];
            let copies = Copies(payloads.iter());
            assert_eq!(Vec::from_iter(copies.map(|part| part.len())), expected);

            let buffer = Arc::new(payloads.concat());
            let mut ranges = (0..count).map(|index| index * bytes..(index + 1) * bytes);
            let slices = std::iter::from_fn(|| Payloads::next_slices(&buffer, &mut ranges));
            assert_eq!(Vec::from_iter(slices.map(|part| part.len())), expected);
        }
    }

    #[test]
    fn copies_and_slices_give_the_same_run() {
        let slices = Payloads::next_slices(&Arc::new("abcde"), &mut (0..5).map(|at| at..at + 1));
        for mut payloads in [Payloads::many(["a", "b", "c", "d", "e"]), slices.unwrap()] {
            payloads.advance(1);
            payloads.truncate(3);
            assert_eq!(payloads.first(), Some(&b"b"[..]));
            assert_eq!(Vec::from_iter(payloads.iter()), [b"b", b"c", b"d"]);
        }
    }
}
