//! The rules by which a pipe and `POST /v1/lines` turn lines into messages.
//!
//! A line ends with LF, CRLF or the end of the input. Empty lines and a leading byte order mark are
//! skipped.

use std::ops::Range;

/// Some editors begin a file with this, which is not part of the text.
const BYTE_ORDER_MARK: &[u8] = "\u{feff}".as_bytes();
/// The most bytes that a line has besides its text: a byte order mark and CRLF.
pub(super) const FRAMING_BYTES_MAX: usize = BYTE_ORDER_MARK.len() + 2;

/// Returns the part of a line that is its text. `number` starts at 1.
pub(super) fn text_of(line: &[u8], number: u64) -> Range<usize> {
    let has_mark = number == 1 && line.starts_with(BYTE_ORDER_MARK);
    let start = if has_mark { BYTE_ORDER_MARK.len() } else { 0 };

    let text = line[start..].strip_suffix(b"\n").unwrap_or(&line[start..]);
    let text = text.strip_suffix(b"\r").unwrap_or(text);
    start..start + text.len()
}

/// A position in a whole input.
#[derive(Debug, Default)]
pub(super) struct Position {
    offset: usize,
    lines: u64,
}

impl Position {
    /// Returns the next non-empty line: its number, and where its text is.
    pub(super) fn next(&mut self, input: &[u8]) -> Option<(u64, Range<usize>)> {
        loop {
            let start = self.offset;
            let rest = Some(&input[start..]).filter(|rest| !rest.is_empty())?;
            self.offset += memchr::memchr(b'\n', rest).map_or(rest.len(), |at| at + 1);
            self.lines += 1;

            let text = text_of(&input[start..self.offset], self.lines);
            if !text.is_empty() {
                return Some((self.lines, start + text.start..start + text.end));
            }
        }
    }
}

/// Iterates over the non-empty lines of a whole input; see [`Position::next`].
pub(super) fn split(input: &[u8]) -> impl Iterator<Item = (u64, Range<usize>)> {
    let mut position = Position::default();
    std::iter::from_fn(move || position.next(input))
}
