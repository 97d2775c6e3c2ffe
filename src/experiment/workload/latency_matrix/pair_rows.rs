//! Divides a table with a row per pair into its titles, its header and its pairs.

use gossip_sim::topology::file::link_traits::is_quantity;

use super::REGIONS_MAX;
use super::rows::Row;

/// The rows that decide what a column holds. They include a second sender.
pub(super) const SAMPLE_ROWS: usize = 2 * REGIONS_MAX;

/// The rows of a table, by their role.
pub(super) struct Pairs<'r> {
    pub(super) titles: &'r [Row],
    pub(super) header: Option<&'r Row>,
    /// The pairs, and any notes below them. Not empty.
    pub(super) body: &'r [Row],
}

impl<'r> Pairs<'r> {
    pub(super) fn new(rows: &'r [Row], start: usize, has_header: bool) -> Self {
        let (titles, header) = rows[..start].split_at(start - usize::from(has_header));
        Self { titles, header: header.first(), body: &rows[start..] }
    }

    /// The line of the header, or else of the first pair.
    pub(super) fn line(&self) -> usize {
        self.header.unwrap_or(&self.body[0]).line
    }

    pub(super) fn width(&self) -> usize {
        let full = self.header.or_else(|| self.sample().find(|row| has_quantity(row)));
        full.map_or(0, |row| row.cells.len())
    }

    /// Empty if the column has no name.
    pub(super) fn name(&self, column: usize) -> &'r str {
        self.header.map_or("", |header| header.cell(column))
    }

    pub(super) fn sample(&self) -> impl Iterator<Item = &'r Row> + use<'r> {
        self.body.iter().take(SAMPLE_ROWS)
    }
}

pub(super) fn has_quantity(row: &Row) -> bool {
    row.cells.iter().any(|cell| is_quantity(cell))
}
