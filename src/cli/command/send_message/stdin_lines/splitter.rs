//! Splits the bytes of stdin into lines, and queues those in batches.

use std::collections::VecDeque;

use crate::cli::{Error, lines};

/// The maximum number of messages, and the approximate maximum size, of a batch.
const TEXTS_MAX: usize = 256;
const BYTES_MAX: usize = 256 << 10;
/// What is worth reading ahead: a full request.
const QUEUED_LINES_MAX: usize = 16_384;
const QUEUED_BYTES_MAX: usize = 1 << 20;

/// Lines that were available together.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Batch {
    /// Each line with its 1-based number.
    pub(super) lines: Vec<(u64, String)>,
    /// The invalid or unreadable line that ended the batch.
    pub(super) bad: Option<(u64, LineError)>,
}

/// Why a line cannot be sent.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum LineError {
    #[error("the text is not valid UTF-8")]
    NotUtf8,
    #[error("it is longer than the node's limit")]
    TooLong,
    #[error("{0}")]
    Unreadable(String),
}

#[derive(Debug, Default)]
pub(super) struct Splitter {
    line_bytes_max: usize,
    /// The number of lines that have ended, and the start of the next.
    number: u64,
    partial: Vec<u8>,
    /// Each batch with the bytes of its texts, and the totals of all.
    batches: VecDeque<(Batch, usize)>,
    queued_lines: usize,
    queued_bytes: usize,
    is_closed: bool,
}

impl Splitter {
    pub(super) fn new(line_bytes_max: usize) -> Self {
        Self { line_bytes_max, ..Self::default() }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.batches.is_empty()
    }

    pub(super) fn has_room(&self) -> bool {
        self.queued_lines < QUEUED_LINES_MAX && self.queued_bytes < QUEUED_BYTES_MAX
    }

    /// Whether the input has ended, or had a bad line. No further line follows.
    pub(super) fn is_closed(&self) -> bool {
        self.is_closed
    }

    pub(super) fn pop(&mut self) -> Option<Batch> {
        let (batch, bytes) = self.batches.pop_front()?;
        self.queued_lines -= batch.lines.len();
        self.queued_bytes -= bytes;
        Some(batch)
    }

    /// Takes the next bytes of the input.
    pub(super) fn feed(&mut self, mut bytes: &[u8]) {
        while !self.is_closed
            && let Some(at) = memchr::memchr(b'\n', bytes)
        {
            let (end, rest) = bytes.split_at(at + 1);
            self.end_line(end);
            bytes = rest;
        }

        self.partial.extend_from_slice(bytes);
        if self.partial.len() >= self.line_bytes_max + lines::FRAMING_BYTES_MAX {
            self.fail(LineError::TooLong);
        }
    }

    /// Ends the input, whose last line needs no terminator.
    pub(super) fn finish(&mut self) {
        self.end_line(&[]);
        self.is_closed = true;
    }

    /// Ends the input with an error in the current line.
    pub(super) fn fail(&mut self, error: LineError) {
        if !std::mem::replace(&mut self.is_closed, true) {
            let bad = Some((self.number + 1, error));
            let (batch, _) = self.open_batch();
            batch.bad = bad;
        }
    }

    /// Completes the current line with `end`, and queues it unless it is empty.
    fn end_line(&mut self, end: &[u8]) {
        let mut line = std::mem::take(&mut self.partial);
        line.extend_from_slice(end);
        let text = lines::text_of(&line, self.number + 1);
        if text.len() > self.line_bytes_max {
            return self.fail(LineError::TooLong);
        }

        line.truncate(text.end);
        line.drain(..text.start);
        let Ok(text) = String::from_utf8(line) else { return self.fail(LineError::NotUtf8) };
        self.number += 1;
        if !text.is_empty() {
            self.push(self.number, text);
        }
    }

    fn push(&mut self, number: u64, text: String) {
        self.queued_lines += 1;
        self.queued_bytes += text.len();

        let (batch, bytes) = self.open_batch();
        *bytes += text.len();
        batch.lines.push((number, text));
    }

    /// Returns the last batch, which is a new one if that was full.
    fn open_batch(&mut self) -> &mut (Batch, usize) {
        let is_full =
            |(batch, bytes): &(Batch, usize)| batch.lines.len() >= TEXTS_MAX || *bytes >= BYTES_MAX;
        if self.batches.back().is_none_or(is_full) {
            self.batches.push_back(Default::default());
        }
        self.batches.back_mut().expect("there is a batch now")
    }
}

pub(super) const FIX_AND_RESEND: &str =
    "fix the line and resend from there; the earlier lines were accepted";

impl LineError {
    pub(super) fn at_line(&self, number: u64) -> Error {
        let (what, next) = match self {
            Self::Unreadable(_) => (
                format!("cannot read line {number} of stdin"),
                "check the source of stdin; the earlier lines were accepted",
            ),
            _ => (format!("cannot send line {number}"), FIX_AND_RESEND),
        };
        Error::failed(what, self.to_string(), next)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const LINE_BYTES_MAX: usize = 5_000;

    /// Returns the batches that are available after each piece, and after the end.
    fn batches(pieces: &[&[u8]]) -> Vec<Batch> {
        let mut splitter = Splitter::new(LINE_BYTES_MAX);
        let mut all = Vec::new();
        for piece in pieces {
            splitter.feed(piece);
            all.extend(std::iter::from_fn(|| splitter.pop()));
        }
        if !splitter.is_closed() {
            splitter.finish();
        }
        all.extend(splitter.pop());
        all
    }

    fn batch(texts: &[&str], numbers: &[u64], bad: Option<(u64, LineError)>) -> Batch {
        let lines = numbers.iter().copied().zip(texts.iter().map(ToString::to_string)).collect();
        Batch { lines, bad }
    }

    #[test]
    fn batches_available_lines_without_waiting() {
        let pieces: [&[u8]; 3] = [b"apple\npear\nplu", b"m\r\n", b"\n\nfig"];
        let expected = [
            batch(&["apple", "pear"], &[1, 2], None),
            batch(&["plum"], &[3], None),
            batch(&["fig"], &[6], None),
        ];
        assert_eq!(batches(&pieces), expected);
        assert_eq!(batches(&[b""]), []);
        assert_eq!(batches(&[b"\n\r\n"]), []);
    }

    #[test]
    fn empty_line_does_not_delay_the_one_before() {
        let pieces: [&[u8]; 3] = [b"apple\n\n", b"pear\r\n\r\nplu", b"m\n\nfig\n"];
        let expected = [
            batch(&["apple"], &[1], None),
            batch(&["pear"], &[3], None),
            batch(&["plum", "fig"], &[5, 7], None),
        ];
        assert_eq!(batches(&pieces), expected);
    }

    #[test]
    fn strips_a_leading_byte_order_mark() {
        let marked = "\u{feff}apple\n\u{feff}pear\n".as_bytes();
        assert_eq!(batches(&[marked]), [batch(&["apple", "\u{feff}pear"], &[1, 2], None)]);
        assert_eq!(batches(&["\u{feff}\n".as_bytes()]), []);
    }

    proptest! {
        #[test]
        fn a_whole_input_has_the_same_lines(input in "(\u{feff}|\r|\n|\r\n|a|é| ){0,30}", size in 1..9_usize) {
            let pieces = Vec::from_iter(input.as_bytes().chunks(size));
            let piped = batches(&pieces).into_iter().flat_map(|batch| batch.lines);
            let split = lines::split(input.as_bytes()).map(|(number, text)| (number, input[text].into()));
            prop_assert_eq!(Vec::from_iter(piped), Vec::from_iter(split));
        }
    }

    #[test]
    fn a_batch_is_bounded() {
        let many = "x\n".repeat(1_000);
        let sizes: Vec<usize> =
            batches(&[many.as_bytes()]).iter().map(|batch| batch.lines.len()).collect();
        assert_eq!(sizes.iter().sum::<usize>(), 1_000);
        assert!(sizes.iter().all(|size| *size <= TEXTS_MAX), "{sizes:?}");
    }

    #[test]
    fn stops_at_an_invalid_line() {
        let bad = batch(&["apple"], &[1], Some((3, LineError::NotUtf8)));
        assert_eq!(batches(&[b"apple\n\n\xff\nplum\n"]), [bad]);
        let long = format!("{}\n", "x".repeat(LINE_BYTES_MAX + 1));
        assert_eq!(batches(&[long.as_bytes()]), [batch(&[], &[], Some((1, LineError::TooLong)))]);
        let mut endless = Splitter::new(LINE_BYTES_MAX);
        endless.feed(&[b'x'; 2 * LINE_BYTES_MAX]);
        assert_eq!(endless.pop(), Some(batch(&[], &[], Some((1, LineError::TooLong)))));
        let longest = format!("{}\r\n", "x".repeat(LINE_BYTES_MAX));
        assert_eq!(batches(&[longest.as_bytes()]).len(), 1);
        let error = LineError::NotUtf8.at_line(3).to_string();
        assert!(error.starts_with("error: cannot send line 3\n") && error.lines().count() == 3);
    }
}
