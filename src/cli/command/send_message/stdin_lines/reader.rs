//! Reads the lines of stdin in batches.

use std::io::{self, BufRead, BufReader, Read};
use std::thread;

use crossbeam_channel::{self as channel, Receiver};

use crate::cli::error::reason;
use crate::cli::{Error, lines};

/// The maximum number of messages, and the approximate maximum size, of a batch.
const TEXTS_MAX: usize = 256;
const BYTES_MAX: usize = 256 << 10;
/// The batches that are read ahead, and the bytes that each stands for: a full request in all.
const QUEUED_BATCHES: usize = 64;
const QUEUED_BATCH_BYTES: usize = 16 << 10;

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

/// Reads stdin on a separate thread, so that signals are handled while it blocks.
pub(super) fn read_stdin(line_bytes_max: usize) -> Result<Receiver<Batch>, Error> {
    let (put, batches) = channel::bounded(QUEUED_BATCHES);
    let read = move || {
        let mut stdin = BufReader::with_capacity(BYTES_MAX / 2, io::stdin().lock());
        let mut number = 0;
        while let Some(batch) = next_batch(&mut stdin, &mut number, line_bytes_max) {
            let is_last = batch.bad.is_some();
            let bytes: usize = batch.lines.iter().map(|(_, text)| text.len()).sum();
            // Pad the queue with empty batches in proportion to this one's size, so that the
            // channel's capacity bounds bytes.
            let padding = (0..bytes / QUEUED_BATCH_BYTES).map(|_| Batch::default());
            if [batch].into_iter().chain(padding).any(|it| put.send(it).is_err()) || is_last {
                return;
            }
        }
    };

    let thread = thread::Builder::new().name("stdin".into()).spawn(read);
    thread.map_err(|error| Error::no_thread("cannot read stdin", &error))?;
    Ok(batches)
}

/// Blocks for one line and adds any that are already buffered; `None` at end of input. `number` is
/// the number of the last line read.
fn next_batch(
    input: &mut BufReader<impl Read>,
    number: &mut u64,
    line_bytes_max: usize,
) -> Option<Batch> {
    let mut batch = Batch::default();
    let mut bytes = 0;
    loop {
        match next_line(input, number, line_bytes_max) {
            Ok(Some(text)) => {
                bytes += text.len();
                batch.lines.push((*number, text));
            }
            Ok(None) => return (!batch.lines.is_empty()).then_some(batch),
            Err(bad) => {
                batch.bad = Some((*number, bad));
                return Some(batch);
            }
        }

        // Empty lines do not count: `next_line` would skip them, and block.
        let buffered = input.buffer();
        let text_start = buffered.iter().position(|byte| !matches!(byte, b'\r' | b'\n'));
        let has_buffered_line = text_start.is_some_and(|start| buffered[start..].contains(&b'\n'));
        if !has_buffered_line || batch.lines.len() >= TEXTS_MAX || bytes >= BYTES_MAX {
            return Some(batch);
        }
    }
}

/// The next non-empty line without its terminator; `None` at end of input.
fn next_line(
    input: &mut impl BufRead,
    number: &mut u64,
    bytes_max: usize,
) -> Result<Option<String>, LineError> {
    let mut line = Vec::new();
    loop {
        line.clear();
        *number += 1;
        let mut bounded = input.take((bytes_max + lines::FRAMING_BYTES_MAX) as u64);
        let read = bounded.read_until(b'\n', &mut line);
        if read.map_err(|error| LineError::Unreadable(reason(&error)))? == 0 {
            return Ok(None);
        }

        let text = lines::text_of(&line, *number);
        let bytes = text.len();
        if bytes > bytes_max {
            return Err(LineError::TooLong);
        }
        if bytes > 0 {
            line.copy_within(text, 0);
            line.truncate(bytes);
            return String::from_utf8(line).map(Some).map_err(|_| LineError::NotUtf8);
        }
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

    fn batches(input: impl Read) -> Vec<Batch> {
        let mut input = BufReader::with_capacity(1 << 10, input);
        let mut number = 0;
        let mut all = Vec::new();
        while let Some(batch) = next_batch(&mut input, &mut number, LINE_BYTES_MAX) {
            let is_last = batch.bad.is_some();
            all.push(batch);
            if is_last {
                break;
            }
        }
        all
    }

    fn batch(texts: &[&str], numbers: &[u64], bad: Option<(u64, LineError)>) -> Batch {
        let lines = numbers.iter().copied().zip(texts.iter().map(ToString::to_string)).collect();
        Batch { lines, bad }
    }

    /// A reader that returns one chunk per call, as a pipe does.
    struct ChunkedReader(Vec<&'static [u8]>);

    impl Read for ChunkedReader {
        fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
            if self.0.is_empty() {
                return Ok(0);
            }
            let piece = self.0.remove(0);
            buffer[..piece.len()].copy_from_slice(piece);
            Ok(piece.len())
        }
    }

    #[test]
    fn batches_available_lines_without_waiting() {
        let pieces = ChunkedReader(vec![b"apple\npear\nplu", b"m\r\n", b"\n\nfig"]);
        let expected = [
            batch(&["apple", "pear"], &[1, 2], None),
            batch(&["plum"], &[3], None),
            batch(&["fig"], &[6], None),
        ];
        assert_eq!(batches(pieces), expected);
        assert_eq!(batches(&b""[..]), []);
        assert_eq!(batches(&b"\n\r\n"[..]), []);
    }

    #[test]
    fn empty_line_does_not_delay_the_one_before() {
        let pieces = ChunkedReader(vec![b"apple\n\n", b"pear\r\n\r\nplu", b"m\n\nfig\n"]);
        let expected = [
            batch(&["apple"], &[1], None),
            batch(&["pear"], &[3], None),
            batch(&["plum", "fig"], &[5, 7], None),
        ];
        assert_eq!(batches(pieces), expected);
    }

    #[test]
    fn strips_a_leading_byte_order_mark() {
        let marked = "\u{feff}apple\n\u{feff}pear\n".as_bytes();
        assert_eq!(batches(marked), [batch(&["apple", "\u{feff}pear"], &[1, 2], None)]);
        assert_eq!(batches("\u{feff}\n".as_bytes()), []);
    }

    proptest! {
        #[test]
        fn a_whole_input_has_the_same_lines(input in "(\u{feff}|\r|\n|\r\n|a|é| ){0,30}") {
            let piped = batches(input.as_bytes()).into_iter().flat_map(|batch| batch.lines);
            let split = lines::split(input.as_bytes()).map(|(number, text)| (number, input[text].into()));
            prop_assert_eq!(Vec::from_iter(piped), Vec::from_iter(split));
        }
    }

    #[test]
    fn a_batch_is_bounded() {
        let many = "x\n".repeat(1_000);
        let sizes: Vec<usize> =
            batches(many.as_bytes()).iter().map(|batch| batch.lines.len()).collect();
        assert_eq!(sizes.iter().sum::<usize>(), 1_000);
        assert!(sizes.iter().all(|size| *size <= TEXTS_MAX), "{sizes:?}");
    }

    #[test]
    fn stops_at_an_invalid_line() {
        let bad = batch(&["apple"], &[1], Some((3, LineError::NotUtf8)));
        assert_eq!(batches(&b"apple\n\n\xff\nplum\n"[..]), [bad]);
        let long = format!("{}\n", "x".repeat(LINE_BYTES_MAX + 1));
        assert_eq!(batches(long.as_bytes()), [batch(&[], &[], Some((1, LineError::TooLong)))]);
        let longest = format!("{}\r\n", "x".repeat(LINE_BYTES_MAX));
        assert_eq!(batches(longest.as_bytes()).len(), 1);
        let error = LineError::NotUtf8.at_line(3).to_string();
        assert!(error.starts_with("error: cannot send line 3\n") && error.lines().count() == 3);
    }
}
