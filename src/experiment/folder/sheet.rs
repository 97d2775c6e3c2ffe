//! CSV tables that may have been through a spreadsheet. Columns are found by name, and the
//! delimiter and the decimal separator are determined once per file.

use std::io::{self, Write};
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::time::Duration;

use csv::StringRecord;

use super::Stored;
use super::number;
use crate::experiment::error::{CellError, Error, TableError};
use crate::experiment::notice::Notice;
use crate::experiment::text::{Text, line_at};

/// Spreadsheets keep 15 digits. Larger numbers are decimals that lost their separator.
pub(super) const NUMBER_MAX: f64 = 1e15;
const DELIMITERS: [u8; 4] = *b",;\t|";
/// The header is among this many first lines, and is at most this long.
const HEADER_LINES_MAX: usize = 50;
const HEADER_BYTES_MAX: usize = 2 << 20;
/// How R, pandas and spreadsheets write a missing value.
const MISSING: [&str; 5] = ["", "NA", "N/A", "#N/A", "NaN"];

/// The largest table of this many rows that is read. It leaves room for added columns.
pub(super) fn bytes_max(rows: u64) -> u64 {
    rows.saturating_mul(1 << 10).saturating_add(64 << 20)
}

/// Writes rows in the standard dialect: UTF-8, commas and LF.
pub(super) fn write(
    out: impl Write,
    rows: impl IntoIterator<Item = Vec<String>>,
) -> io::Result<()> {
    let mut writer = csv::Writer::from_writer(out);
    for row in rows {
        writer.write_record(&row).map_err(|error| match error.into_kind() {
            csv::ErrorKind::Io(error) => error,
            other => unreachable!("all rows have the same length: {other:?}"),
        })?;
    }
    writer.flush()
}

/// A cell for the user's text. An apostrophe keeps a spreadsheet from evaluating it as a formula.
pub(super) fn text_cell(text: &str) -> String {
    match text.trim_start().starts_with(['=', '+', '-', '@']) {
        true => format!("'{text}"),
        false => text.into(),
    }
}

/// A duration in microseconds, exact to the nanosecond.
pub(super) fn micros_cell(duration: Duration) -> String {
    (duration.as_nanos() as f64 / 1e3).to_string()
}

/// A table whose header has been read.
#[derive(Debug)]
pub(super) struct Sheet {
    path: PathBuf,
    text: Text,
    header: Header,
    /// What each column of the file is used for.
    roles: Vec<Role>,
    /// The requested columns that the file lacks.
    missing: Vec<String>,
    /// The index of the column that identifies rows.
    key: usize,
}

#[derive(Debug)]
struct Header {
    delimiter: u8,
    /// The column names, [`normalized`].
    names: Vec<String>,
    /// The byte offset of the first row after the header.
    end: usize,
    /// Whether there is text above it.
    has_title: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Role {
    /// It is read, and every row has a cell for it.
    Read,
    /// It is read, and a row may end before it.
    Optional,
    /// It is written, but no number is read from it.
    Ignored,
    /// Somebody else added it.
    Foreign,
}

/// A requested column. All its values are unknown if the file lacks it.
#[derive(Debug)]
pub(super) struct Column {
    name: String,
    index: Option<usize>,
}

/// What reading all rows revealed.
#[derive(Debug, Default)]
pub(super) struct Outcome {
    /// Present if a truncated last row was skipped. It holds the row's key, if that is complete.
    pub(super) truncated: Option<Option<u64>>,
    has_foreign_cells: bool,
}

impl Sheet {
    /// Opens a table whose header has the column `key`. If there is no such header, `implied` names
    /// the columns unless it is empty. Returns `None` if the file is absent or blank.
    pub(super) fn open(
        path: PathBuf,
        bytes_max: u64,
        key: &'static str,
        implied: &[&str],
    ) -> Result<Option<Self>, Error> {
        match Text::read(&path, bytes_max) {
            Ok(text) => Self::new(path, text, key, implied),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(Error::io("read", path, error)),
        }
    }

    fn new(
        path: PathBuf,
        text: Text,
        key: &'static str,
        implied: &[&str],
    ) -> Result<Option<Self>, Error> {
        if text.content.trim().is_empty() {
            return Ok(None);
        }
        let header = Header::find(&text.content, key);
        let header = header.or_else(|| Header::implied(&text.content, implied));
        let index = header.as_ref().and_then(|it| it.names.iter().position(|name| name == key));
        let Some((header, key)) = header.zip(index) else {
            return Err(Error::Table { path, line: None, error: TableError::NoHeader { key } });
        };
        let roles = vec![Role::Foreign; header.names.len()];
        Ok(Some(Self { path, text, header, roles, missing: Vec::new(), key }))
    }

    /// Requests a column. Fails if several have its name.
    pub(super) fn column(&mut self, name: &str) -> Result<Column, Error> {
        let mut indices = (0..self.roles.len()).filter(|at| self.header.names[*at] == name);
        let index = indices.next();
        if indices.next().is_some() {
            let error = TableError::RepeatedColumn { name: name.into() };
            return Err(self.error(self.header.end.saturating_sub(1), error));
        }
        match index {
            Some(index) => self.roles[index] = Role::Read,
            None => self.missing.push(name.into()),
        }
        Ok(Column { name: name.into(), index })
    }

    /// Requests a column of text, which says nothing about the decimal separator. Of several with
    /// this name, the last counts.
    pub(super) fn text_column(&mut self, name: &str) -> Option<Column> {
        let index = self.header.names.iter().rposition(|it| it == name)?;
        self.roles[index] = Role::Ignored;
        Some(Column { name: name.into(), index: Some(index) })
    }

    /// Declares columns that belong to the table but are not read.
    pub(super) fn ignore(&mut self, names: &[String]) {
        for (name, role) in self.header.names.iter().zip(&mut self.roles) {
            if *role == Role::Foreign && names.iter().any(|it| normalized(it) == *name) {
                *role = Role::Ignored;
            }
        }
    }

    /// Lets a row end before these columns.
    pub(super) fn allow_short_rows(&mut self, columns: &[Column]) {
        for index in columns.iter().filter_map(|column| column.index) {
            self.roles[index] = Role::Optional;
        }
    }

    /// Passes each row to `on_row`, except for blank rows, comments and repeated headers.
    pub(super) fn for_each(
        &self,
        mut on_row: impl FnMut(&Row) -> Result<(), Error>,
    ) -> Result<Outcome, Error> {
        let mark = self.decimal_mark();
        let mut outcome = Outcome::default();
        let cells_min =
            self.roles.iter().rposition(|role| *role == Role::Read).map_or(0, |it| it + 1);

        let mut reader = self.reader();
        let mut record = StringRecord::new();
        // Reading cannot fail: the text is valid UTF-8, and rows may have any length.
        while let Ok(true) = reader.read_record(&mut record) {
            let start = record.position().map_or(0, csv::Position::byte) as usize;
            let offset = self.header.end + start;
            if self.is_truncated_at(self.header.end + reader.position().byte() as usize) {
                let key = record.get(self.key).filter(|_| record.len() > self.key + 1);
                outcome.truncated = Some(key.and_then(|key| key.parse().ok()));
                break;
            }

            let is_comment = record.get(0).is_some_and(|cell| cell.starts_with("# "));
            let key_name = &self.header.names[self.key];
            let is_header =
                record.get(self.key).is_some_and(|it| it.eq_ignore_ascii_case(key_name));
            let filled = || (0..record.len()).filter(|at| !record[*at].trim().is_empty());
            outcome.has_foreign_cells |= is_comment;
            let Some(last) = filled().next_back().filter(|_| !is_comment && !is_header) else {
                continue;
            };

            if last >= self.roles.len() || record.len() < cells_min {
                let error =
                    TableError::CellCount { cells: record.len(), columns: self.roles.len() };
                return Err(self.row_error(offset, error));
            }
            outcome.has_foreign_cells |= filled().any(|at| self.roles[at] == Role::Foreign);
            on_row(&Row { sheet: self, record: &record, offset, mark })?;
        }
        Ok(outcome)
    }

    /// Records what the user should know about this table.
    pub(super) fn report(self, outcome: &Outcome, stored: &mut Stored) {
        if outcome.has_foreign_cells || self.header.has_title {
            stored.annotated.push(self.path.clone());
        }
        if !self.missing.is_empty() {
            stored.notices.push(Notice::MissingColumns { path: self.path, columns: self.missing });
        }
    }

    /// Whether the row that ends at `offset` was cut short by a crash. Rows are appended only to
    /// files in the standard dialect; other programs may omit the last line ending.
    fn is_truncated_at(&self, offset: usize) -> bool {
        let Text { content, is_verbatim, is_lossy } = &self.text;
        let is_standard = self.header.delimiter == b',' && (*is_verbatim || *is_lossy);
        is_standard && offset == content.len() && !content.ends_with('\n')
    }

    /// The decimal separator: that of the first unambiguous number, or else the one that the
    /// delimiter implies.
    fn decimal_mark(&self) -> Option<char> {
        let mut has_comma = false;
        let mut has_point = false;
        for record in self.reader().into_records().map_while(Result::ok) {
            for (cell, role) in record.iter().zip(&self.roles) {
                if matches!(role, Role::Read | Role::Optional) && cell.contains(['.', ',']) {
                    if let Some(mark) = number::decimal_mark(cell.trim()) {
                        return Some(mark);
                    }
                    has_comma |= cell.contains(',');
                    has_point |= cell.contains('.');
                }
            }
        }

        match self.header.delimiter {
            b',' if !has_comma => Some('.'),
            b';' if !has_point => Some(','),
            _ => None,
        }
    }

    fn reader(&self) -> csv::Reader<&[u8]> {
        reader(&self.text.content[self.header.end..], self.header.delimiter)
    }

    /// An error in the row that follows `offset`, after any empty lines.
    fn row_error(&self, offset: usize, error: TableError) -> Error {
        let empty = self.text.content.bytes().skip(offset).take_while(|byte| *byte == b'\n');
        self.error(offset + empty.count(), error)
    }

    fn error(&self, offset: usize, error: TableError) -> Error {
        let line = Some(line_at(&self.text.content, offset));
        Error::Table { path: self.path.clone(), line, error }
    }
}

impl Header {
    /// Finds the first line that has `key` among its cells, with the delimiter that gives it the
    /// most cells. A line that holds only `key` may be a title, so it is the last resort.
    fn find(text: &str, key: &str) -> Option<Self> {
        let mut start = 0;
        let mut headers = Vec::new();
        for line in text.split_inclusive('\n').take(HEADER_LINES_MAX) {
            let has_title = text[..start].lines().any(|above| {
                !above.starts_with("sep=") && above.chars().any(char::is_alphanumeric)
            });
            start += line.len();
            if start > HEADER_BYTES_MAX {
                break;
            }

            let Self { delimiter, names, .. } = Self::split(line);
            if names.iter().any(|name| name == key) {
                headers.push(Self { delimiter, names, end: start, has_title });
            }
        }

        let has_columns = |it: &Self| it.names.iter().filter(|name| !name.is_empty()).count() > 1;
        let index = headers.iter().position(has_columns).unwrap_or(0);
        headers.into_iter().nth(index)
    }

    /// The header of a file that starts with its first row.
    fn implied(text: &str, names: &[&str]) -> Option<Self> {
        let first = text.lines().next().filter(|line| line.len() <= HEADER_BYTES_MAX)?;
        // A decimal comma splits the row too, so a comma is the last choice.
        let delimiter = DELIMITERS.into_iter().rfind(|it| first.contains(char::from(*it)));
        let names = names.iter().map(|name| (*name).to_owned()).collect();
        Some(Self { delimiter: delimiter.unwrap_or(b','), names, end: 0, has_title: false })
    }

    fn split(line: &str) -> Self {
        let with = |delimiter| {
            let record = reader(line, delimiter).into_records().next().and_then(Result::ok);
            let names = record.iter().flatten().map(normalized).collect();
            Self { delimiter, names, end: 0, has_title: false }
        };
        let headers = DELIMITERS.into_iter().rev().map(with);
        headers.max_by_key(|header: &Self| header.names.len()).expect("there are delimiters")
    }
}

/// A column name as gossip spells it: `Time to 50 us` is `time_to_50_us`.
fn normalized(name: &str) -> String {
    name.trim().trim_matches('"').to_lowercase().replace([' ', '\u{a0}', '-'], "_")
}

fn reader(text: &str, delimiter: u8) -> csv::Reader<&[u8]> {
    let mut builder = csv::ReaderBuilder::new();
    builder.delimiter(delimiter).has_headers(false).flexible(true).from_reader(text.as_bytes())
}

/// One row of a [`Sheet`]. Its accessors return `None` for an empty cell or a missing column.
#[derive(Debug)]
pub(super) struct Row<'a> {
    sheet: &'a Sheet,
    record: &'a StringRecord,
    offset: usize,
    mark: Option<char>,
}

impl Row<'_> {
    pub(super) fn text(&self, column: &Column) -> Option<&str> {
        let text = self.record.get(column.index?)?.trim().trim_start_matches('\'');
        Some(text).filter(|text| !MISSING.iter().any(|it| it.eq_ignore_ascii_case(text)))
    }

    pub(super) fn number(
        &self,
        column: &Column,
        range: RangeInclusive<f64>,
    ) -> Result<Option<f64>, Error> {
        let Some(text) = self.text(column) else { return Ok(None) };
        match number::parse(text, self.mark) {
            Ok(number) if range.contains(&number) => Ok(Some(number)),
            Ok(_) => Err(self.error(column, CellError::OutOfRange)),
            Err(error) => Err(self.error(column, error)),
        }
    }

    /// An integer. One above [`NUMBER_MAX`] must be spelled out, or it has lost digits.
    pub(super) fn integer(&self, column: &Column) -> Result<Option<u64>, Error> {
        if let Some(Ok(integer)) = self.text(column).map(str::parse) {
            return Ok(Some(integer));
        }
        match self.number(column, 0.0..=NUMBER_MAX)? {
            Some(number) if number.fract() != 0.0 => Err(self.error(column, CellError::OutOfRange)),
            number => Ok(number.map(|number| number as u64)),
        }
    }

    /// A duration that is given in microseconds.
    pub(super) fn micros(&self, column: &Column) -> Result<Option<Duration>, Error> {
        let micros = self.number(column, 0.0..=NUMBER_MAX)?;
        Ok(micros.map(|micros| Duration::from_nanos((micros * 1e3).round() as u64)))
    }

    /// An error that names this row's line, the column and the value.
    pub(super) fn error(&self, column: &Column, error: CellError) -> Error {
        let value = column.index.and_then(|index| self.record.get(index)).unwrap_or("").into();
        let error = TableError::Cell { column: column.name.clone(), value, error };
        self.sheet.row_error(self.offset, error)
    }
}

#[cfg(test)]
mod tests;
