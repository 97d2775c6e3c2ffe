//! Lines that are written together, and that borrow their long payloads instead of copying them.

use std::io::IoSlice;
use std::ops::Range;

use crate::cli::stopping::Text;

/// Copying a shorter payload costs less than another part of a vectored write.
const BORROWED_BYTES_MIN: usize = 4 << 10;

/// Whole lines. Offsets count their bytes as they are printed, including the borrowed ones.
#[derive(Debug, Default)]
pub(crate) struct Group<'a> {
    /// All that is not borrowed. Append to it, and then call [`Group::end_line`].
    pub(super) own: Vec<u8>,
    /// Each borrowed payload, with the index in `own` before which it stands.
    borrowed: Vec<(usize, &'a [u8])>,
    borrowed_bytes: usize,
    ends: Vec<End>,
}

/// Where a line ends.
#[derive(Clone, Copy, Debug, Default)]
struct End {
    offset: usize,
    in_own: usize,
}

/// What remains to be written of a group's first lines.
#[derive(Clone, Debug)]
pub(crate) struct Unwritten<'a> {
    group: &'a Group<'a>,
    offsets: Range<usize>,
}

impl<'a> Group<'a> {
    pub(crate) fn with_capacity(bytes: usize) -> Self {
        Self { own: Vec::with_capacity(bytes), ..Self::default() }
    }

    pub(crate) fn bytes(&self) -> usize {
        self.own.len() + self.borrowed_bytes
    }

    /// Appends a payload that needs no escapes.
    pub(super) fn push_verbatim(&mut self, payload: &'a [u8]) {
        if payload.len() < BORROWED_BYTES_MIN {
            self.own.extend_from_slice(payload);
        } else {
            self.borrowed.push((self.own.len(), payload));
            self.borrowed_bytes += payload.len();
        }
    }

    pub(super) fn end_line(&mut self) {
        debug_assert!(self.own.ends_with(b"\n"));
        self.ends.push(End { offset: self.bytes(), in_own: self.own.len() });
    }

    pub(crate) fn all(&self) -> Unwritten<'_> {
        Unwritten { group: self, offsets: 0..self.bytes() }
    }

    pub(crate) fn all_but_last(&self) -> Unwritten<'_> {
        Unwritten { group: self, offsets: 0..self.before_last().offset }
    }

    /// Removes [all lines but the last](Group::all_but_last).
    pub(crate) fn keep_last(&mut self) {
        let removed = self.before_last();
        self.own.drain(..removed.in_own);
        self.borrowed.retain(|(index, _)| *index >= removed.in_own);
        self.borrowed.iter_mut().for_each(|(index, _)| *index -= removed.in_own);
        self.borrowed_bytes -= removed.offset - removed.in_own;

        self.ends.clear();
        self.end_line();
    }

    fn before_last(&self) -> End {
        self.ends.iter().nth_back(1).copied().unwrap_or_default()
    }

    /// Returns all bytes in order.
    fn parts(&self) -> impl Iterator<Item = &[u8]> {
        let mut start = 0;
        let last = (self.own.len(), &[][..]);
        self.borrowed.iter().copied().chain([last]).flat_map(move |(index, payload)| {
            [&self.own[std::mem::replace(&mut start, index)..index], payload]
        })
    }
}

impl Unwritten<'_> {
    pub(crate) fn advance(&mut self, bytes: usize) {
        debug_assert!(bytes <= self.bytes());
        self.offsets.start += bytes;
    }

    /// The number of lines that are not completely written.
    pub(crate) fn lines(&self) -> usize {
        self.ends_within(self.bytes()).len()
    }

    fn ends_within(&self, bytes: usize) -> &[End] {
        let ends = &self.group.ends;
        let count_up_to = |offset| ends.partition_point(|end| end.offset <= offset);
        &ends[count_up_to(self.offsets.start)..count_up_to(self.offsets.start + bytes)]
    }
}

impl Text for Unwritten<'_> {
    fn bytes(&self) -> usize {
        self.offsets.len()
    }

    fn line_ends(&self, bytes: usize) -> impl DoubleEndedIterator<Item = usize> {
        self.ends_within(bytes).iter().map(|end| end.offset - self.offsets.start)
    }

    fn start(&self, mut bytes: usize) -> Vec<IoSlice<'_>> {
        let mut skipped_bytes = self.offsets.start;
        let mut slices = Vec::new();
        for part in self.group.parts() {
            let (skipped, rest) = part.split_at(skipped_bytes.min(part.len()));
            let taken = &rest[..bytes.min(rest.len())];
            skipped_bytes -= skipped.len();
            bytes -= taken.len();
            slices.extend((!taken.is_empty()).then(|| IoSlice::new(taken)));
        }
        slices
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn joined(text: &(impl Text + ?Sized), bytes: usize) -> Vec<u8> {
        Vec::from_iter(text.start(bytes).iter().map(|slice| &**slice)).concat()
    }

    /// After any partial write, the rest must look the same as that of a plain copy.
    fn assert_same(mut lines: Unwritten<'_>, mut copy: &[u8]) {
        for step in [0, 1, 1, BORROWED_BYTES_MIN, 1, 1, 3, 1_000].into_iter().cycle() {
            let step = step.min(copy.len());
            lines.advance(step);
            copy = &copy[step..];

            assert_eq!(lines.bytes(), copy.len());
            assert_eq!(lines.lines(), copy.line_ends(copy.len()).count());
            for bytes in [0, 1, 2, BORROWED_BYTES_MIN, usize::MAX].map(|it| it.min(copy.len())) {
                assert!(joined(&lines, bytes) == copy[..bytes]);
                assert!(lines.line_ends(bytes).eq(copy.line_ends(bytes)));
            }
            if copy.is_empty() {
                return;
            }
        }
    }

    #[test]
    fn reads_like_a_copy_of_its_lines() {
        let long = BORROWED_BYTES_MIN;
        let lengths = [long, 1, long - 1, long + 1, 3 * long, 0, 5];
        let payloads = Vec::from_iter(lengths.iter().zip(b'a'..).map(|(n, byte)| vec![byte; *n]));

        for lines_max in 1..=lengths.len() {
            let (mut group, mut copy) = (Group::default(), Vec::new());
            for payload in &payloads {
                group.own.extend(b"> ");
                group.push_verbatim(payload);
                group.own.push(b'\n');
                group.end_line();

                assert_same(group.all_but_last(), &copy);
                if group.all().lines() > lines_max {
                    group.keep_last();
                    copy.clear();
                }
                copy.extend([b"> ", &payload[..], b"\n"].concat());
                assert_same(group.all(), &copy);
            }
        }
    }
}
