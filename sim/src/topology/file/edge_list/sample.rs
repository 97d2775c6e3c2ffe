//! The first rows of an edge list, from which its dialect is decided.

use std::collections::BTreeSet;

use super::rows::{Row, Rows};
use crate::topology::file::error::ReadError;

/// The maximum number of rows in a sample.
pub(super) const SAMPLE_ROWS: usize = 1000;
/// The size in bytes after which a sample ends, provided that it has [`SAMPLE_ROWS_MIN`] rows.
pub(super) const SAMPLE_BYTES: usize = 256 << 10;
/// The number of rows that a sample takes even if they exceed [`SAMPLE_BYTES`].
const SAMPLE_ROWS_MIN: usize = 4;
/// The maximum number of rows above the first link: titles and the header.
pub(super) const PREAMBLE_ROWS_MAX: usize = 20;
/// The maximum number of columns that are searched for values.
const SEARCHED_COLUMNS_MAX: usize = 1000;
/// The maximum number of columns that are compared with each other.
pub(super) const COMPARED_COLUMNS_MAX: usize = 32;

pub(super) fn take(mut source: Rows<'_>) -> Result<Vec<Row<'_>>, ReadError> {
    let mut rows = Vec::new();
    let mut row = Row::default();
    let mut bytes = 0;
    while rows.len() < SAMPLE_ROWS
        && (bytes <= SAMPLE_BYTES || rows.len() < SAMPLE_ROWS_MIN)
        && source.next(&mut row)?
    {
        bytes += row.cells().map(|cell| cell.len() + 1).sum::<usize>();
        rows.push(row.clone());
    }
    Ok(rows)
}

/// The distinct values of a column.
pub(super) fn values<'r>(rows: &'r [Row<'_>], column: usize) -> BTreeSet<&'r str> {
    rows.iter().map(|row| row.cell(column)).filter(|cell| !cell.is_empty()).collect()
}

/// Whether two columns have a value in common, as the two ends of links do.
pub(super) fn share_values(rows: &[Row<'_>], one: usize, other: usize) -> bool {
    !values(rows, one).is_disjoint(&values(rows, other))
}

/// Whether a column holds consecutive row numbers, starting from 0 or 1.
pub(super) fn counts_rows(rows: &[Row<'_>], column: usize) -> bool {
    let counts_from = |first: usize| {
        (first..).zip(rows).all(|(number, row)| row.cell(column).parse() == Ok(number))
    };
    counts_from(0) || counts_from(1)
}

/// The first columns that have a value in at least one row, up to [`COMPARED_COLUMNS_MAX`].
pub(super) fn used_columns(rows: &[Row<'_>]) -> Vec<usize> {
    let width = rows.iter().map(Row::width).max().unwrap_or(0);
    let is_used = |column: &usize| rows.iter().any(|row| !row.cell(*column).is_empty());
    (0..width.min(SEARCHED_COLUMNS_MAX)).filter(is_used).take(COMPARED_COLUMNS_MAX).collect()
}
