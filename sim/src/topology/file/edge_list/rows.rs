//! Splits an edge list into rows of cells, once its separator is known.

use std::ops::Range;

use csv_core::{ReadRecordResult, ReaderBuilder};

use super::line::{self, first_line, has_content, split_tail, unquote, words};
use crate::topology::file::error::ReadError;
use crate::topology::file::limits::{Limit, ROW_BYTES_MAX};
use crate::topology::file::options::Separator;

/// A row that is neither empty nor a comment.
#[derive(Clone, Debug, Default)]
pub(super) struct Row<'a> {
    /// The offset of the row in the file.
    pub(super) offset: usize,
    /// The row's first line. A quoted CSV cell may continue on further lines.
    pub(super) line: &'a str,
    /// The comments and empty lines between the previous row and this one.
    pub(super) above: &'a str,
    /// The attribute list at the end of the row, which is not one of the cells.
    pub(super) tail: Option<&'a str>,
    /// The contents of all cells, concatenated.
    text: String,
    /// The range of each cell in `text`.
    cells: Vec<Range<usize>>,
}

impl<'a> Row<'a> {
    /// The number of cells, not counting empty ones at the end.
    pub(super) fn width(&self) -> usize {
        self.cells.len()
    }

    /// A cell without surrounding whitespace. Empty if the row is shorter.
    pub(super) fn cell(&self, column: usize) -> &str {
        self.cells.get(column).map_or("", |range| &self.text[range.clone()])
    }

    pub(super) fn cells(&self) -> impl Iterator<Item = &str> + Clone {
        self.cells.iter().map(|range| &self.text[range.clone()])
    }

    /// The cells that are not empty.
    pub(super) fn filled(&self) -> impl Iterator<Item = &str> + Clone {
        self.cells().filter(|cell| !cell.is_empty())
    }

    /// The comments above the row, without their markers.
    pub(super) fn comments(&self) -> impl DoubleEndedIterator<Item = &'a str> + use<'a> {
        let lines = self.above.trim().lines().map(str::trim_start);
        lines
            .filter(|line| line.starts_with(['#', '%', '/']))
            .map(|line| line.trim_start_matches(['#', '%', '/']))
    }

    fn push(&mut self, cell: &str) {
        let start = self.text.len();
        self.text.push_str(cell.trim());
        self.cells.push(start..self.text.len());
    }
}

/// A reader that yields the rows of an edge list one at a time.
pub(super) struct Rows<'a> {
    text: &'a str,
    position: usize,
    separator: Separator,
    csv: csv_core::Reader,
    /// The unquoted cells of the current CSV record, concatenated.
    record: Vec<u8>,
    /// The offset in `record` at which each cell ends.
    ends: Vec<usize>,
}

/// How much of [`Rows::record`] and [`Rows::ends`] the current CSV record uses.
#[derive(Default)]
struct Filled {
    bytes: usize,
    cells: usize,
}

impl<'a> Rows<'a> {
    /// Reads `text` from the offset `start`.
    pub(super) fn new(text: &'a str, start: usize, separator: Separator) -> Self {
        let delimiter = separator.delimiter().unwrap_or(',') as u8;
        let csv = ReaderBuilder::new().delimiter(delimiter).build();
        // `record` has room for the longest allowed row and a line end. `ends` grows on demand.
        let record = vec![0; text.len().min(ROW_BYTES_MAX) + 2];
        Self { text, position: start, separator, csv, record, ends: vec![0; 16] }
    }

    /// Reads the next row into `row`. Returns false at the end, with only `row.above` set.
    pub(super) fn next(&mut self, row: &mut Row<'a>) -> Result<bool, ReadError> {
        let start = self.position;
        let line = loop {
            let rest = self.text[self.position..].trim_start_matches(['\r', '\n']);
            let (line, after) = first_line(rest);
            row.offset = self.text.len() - rest.len();
            self.position = self.text.len() - after.len();
            if rest.is_empty() || has_content(line) {
                break line;
            }
        };
        if line.len() > ROW_BYTES_MAX {
            return Err(Limit::RowBytes.into());
        }

        // `head` is the line without its trailing attribute list or comment.
        let head;
        (head, row.tail) = split_tail(line);
        row.line = line;
        row.above = &self.text[start..row.offset];

        row.text.clear();
        row.cells.clear();
        match self.separator {
            _ if line.is_empty() => return Ok(false),
            Separator::Space => words(head, char::is_whitespace).for_each(|word| row.push(word)),
            Separator::Mixed => words(head, line::is_any_separator).for_each(|word| row.push(word)),
            Separator::Arrow => split_arrow_row(head, row),
            _ => self.split_csv_row(head, row)?,
        }

        while row.cells.last().is_some_and(Range::is_empty) {
            row.cells.pop();
        }
        Ok(true)
    }

    /// Reads a CSV record that starts with `head`, and continues over more lines inside quotes.
    fn split_csv_row(&mut self, head: &str, row: &mut Row<'a>) -> Result<(), ReadError> {
        self.csv.reset();
        let mut filled = Filled::default();
        let mut line = head.trim_start_matches(' ');
        // The record is incomplete after a line's end only if a quote is still open.
        while !(self.feed(line, &mut filled)? || self.feed("\n", &mut filled)?) {
            if self.position == self.text.len() {
                return Err(ReadError::syntax(row.offset, "unterminated quote"));
            }
            let after;
            (line, after) = first_line(&self.text[self.position..]);
            self.position = self.text.len() - after.len();
        }

        let record = str::from_utf8(&self.record[..filled.bytes]).expect("only ASCII was removed");
        let delimiter = self.separator.delimiter().unwrap_or(',');
        // Each cell starts where the previous one ends.
        let mut start = 0;
        let mut cells = self.ends[..filled.cells]
            .iter()
            .map(|end| &record[std::mem::replace(&mut start, *end)..*end]);

        // `may_join` is cleared once a closing character is missing, so that later cells do not
        // repeat the search for it.
        let mut may_join = true;
        while let Some(cell) = cells.next() {
            // The CSV parser wrongly splits the quoted cell in `a, "b, c"` and the tuples in
            // `(0, 0),(0, 1)`. Rejoin the parts up to the closing character.
            let closing = match cell.trim_start().as_bytes() {
                [b'"', ..] if cell.starts_with(' ') && cell.matches('"').count() == 1 => '"',
                [b'(', ..] if !cell.contains(')') && !head.contains('"') => ')',
                _ => {
                    row.push(if cell.starts_with(' ') { unquote(cell.trim()) } else { cell });
                    continue;
                }
            };

            may_join = may_join && head.trim_start().chars().skip(1).any(|it| it == closing);
            let mut joined = cell.to_owned();
            while may_join && let Some(next) = cells.next() {
                joined.push(delimiter);
                joined.push_str(next);
                if next.contains(closing) {
                    break;
                }
            }
            row.push(unquote(joined.trim()));
        }
        Ok(())
    }

    /// Passes `input` to the CSV parser. Returns whether that completes the record.
    fn feed(&mut self, input: &str, filled: &mut Filled) -> Result<bool, Limit> {
        let mut input = input.as_bytes();
        // The parser would take empty input for the end of the file.
        while !input.is_empty() {
            let (result, read, written, ended) = self.csv.read_record(
                input,
                &mut self.record[filled.bytes..],
                &mut self.ends[filled.cells..],
            );
            input = &input[read..];
            filled.bytes += written;
            filled.cells += ended;

            match result {
                ReadRecordResult::Record | ReadRecordResult::End => return Ok(true),
                ReadRecordResult::InputEmpty => {}
                ReadRecordResult::OutputEndsFull if self.ends.len() <= ROW_BYTES_MAX => {
                    self.ends.resize(self.ends.len() * 2, 0);
                }
                ReadRecordResult::OutputFull | ReadRecordResult::OutputEndsFull => {
                    return Err(Limit::RowBytes);
                }
            }
        }
        Ok(false)
    }
}

/// Splits a row into the cells source, arrow, target and attributes. Names may contain spaces.
fn split_arrow_row(head: &str, row: &mut Row<'_>) {
    let Some([source, arrow, rest]) = line::split_at_arrow(head) else { return row.push(head) };
    row.push(unquote(source));
    row.push(arrow);

    let source_words = words(source, char::is_whitespace).count();
    let rest: Vec<&str> = words(rest, char::is_whitespace).collect();
    // The target's name may have several words. It ends at the first attribute, further arrow or
    // number. A number is still part of the name if the source's name has a word at the same
    // position, as in `Room 1 -> Room 2`.
    let is_extra = |(index, word): (usize, &&str)| {
        let is_value = index >= source_words && word.starts_with(|c: char| c.is_ascii_digit());
        is_value
            || line::has_attributes(word)
            || (line::arrow_direction(word).is_some() && *word != "-")
    };
    let extra = rest.iter().enumerate().skip(1).find(|word| is_extra(*word));
    let (target, extra) = rest.split_at(extra.map_or(rest.len(), |(index, _)| index));
    row.push(&target.join(" "));

    // Prepend two dummy nodes, because `words` joins a value to its unit only after the node
    // columns.
    words(&format!("_ _ {}", extra.join(" ")), char::is_whitespace)
        .skip(2)
        .for_each(|it| row.push(it));
}
