//! Why a text is not a latency table.

use gossip_sim::topology::file::decode::DecodeError;

use super::rows::{CELLS_MAX, LINES_MAX};
use super::{NAME_BYTES_MAX, REGIONS_MAX};

/// The most characters of a cell that an error quotes.
const QUOTED_CHARS_MAX: usize = 40;
/// The most columns that a message lists.
const LISTED_MAX: usize = 32;

/// A mistake in a latency table. Lines are counted from 1.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum MatrixError {
    #[error(transparent)]
    Decode(#[from] DecodeError),
    #[error(
        "expected a matrix with region names above and to the left, a square of numbers, or rows \
         of from,to,latency"
    )]
    NoTable,
    #[error("the table has more than {LINES_MAX} lines or {CELLS_MAX} cells")]
    TooLarge,
    #[error("line {line}: the region name '{name}…' is longer than {NAME_BYTES_MAX} bytes")]
    LongName { line: usize, name: String },
    #[error("line {line}: the table has more than {REGIONS_MAX} regions")]
    TooManyRegions { line: usize },
    #[error("line {line}: column {column} has no region name")]
    Unnamed { line: usize, column: usize },
    #[error("line {line}: the region '{name}' appears twice")]
    Repeated { line: usize, name: String },
    #[error("line {line}: an earlier line gives another latency from '{from}' to '{to}'")]
    RepeatedPair { line: usize, from: String, to: String },
    #[error("line {line}: '{name}' is not a region of the header")]
    UnknownRegion { line: usize, name: String },
    #[error("line {line}: the region '{name}' has no row")]
    MissingRow { line: usize, name: String },
    #[error("line {line} has more cells than the first row; quote numbers with a decimal comma")]
    LongRow { line: usize },
    #[error("line {line} has {cells} cells, but the matrix has {rows} rows and no region names")]
    NotSquare { line: usize, cells: usize, rows: usize },
    #[error(
        "line {line}: the first numbers could be latencies or region names; add a header such as \
         from,to,latency, or names above and to the left"
    )]
    NumbersOrNames { line: usize },
    #[error("line {line}: expected two columns that name the same regions, but found {found}")]
    RegionColumns { line: usize, found: String },
    /// `example` is a value for `latency-column`, if any column could be the latency.
    #[error("line {line}: {cause}")]
    LatencyColumn { line: usize, cause: String, example: Option<String> },
    #[error("line {line}: the table is a matrix, so there is no latency column to choose")]
    ColumnOfMatrix { line: usize },
    #[error("line {line}: '{text}' is not a latency of at most 1 minute, such as 40ms or 1.5ms")]
    Latency { line: usize, text: String },
    #[error("line {line}: the latency from '{from}' to '{to}' is missing (read as {layout})")]
    MissingLatency { line: usize, from: String, to: String, layout: String },
    #[error("line {line}: the numbers have no unit and {doubt}")]
    Unit { line: usize, doubt: &'static str },
    #[error(
        "line {line}: other numbers have a decimal comma, so this point may separate thousands"
    )]
    DecimalMarks { line: usize },
    /// `caption` is a line that mentions round trips, if there is one.
    #[error("{}", match caption {
        Some(line) => format!("line {line} mentions round trips, but the times may be halved already"),
        None => "the table does not say whether its times are round trips or one-way".into(),
    })]
    Direction { caption: Option<usize> },
    #[error("line {line}: the 0 from '{from}' to '{to}' could mean no delay, or no measurement")]
    Zero { line: usize, from: String, to: String },
}

/// The start of a cell, safe to print.
pub(super) fn quoted(cell: &str) -> String {
    cell.chars().take(QUOTED_CHARS_MAX).flat_map(char::escape_debug).collect()
}

/// The names of columns, safe to print: `'min', 'max'`.
pub(super) fn listed(mut names: impl Iterator<Item = impl AsRef<str>>) -> String {
    let first = names.by_ref().take(LISTED_MAX).map(|name| format!("'{}'", quoted(name.as_ref())));
    let first = first.collect::<Vec<_>>().join(", ");
    match names.count() {
        0 if first.is_empty() => "none".into(),
        0 => first,
        more => format!("{first} and {more} more"),
    }
}
