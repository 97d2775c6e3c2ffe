//! Chooses the column of latencies in a table with a row per pair.

use std::borrow::Cow;

use gossip_sim::topology::file::latency_name::{Evidence, has_word, is_time_unit};
use gossip_sim::topology::file::link_traits::{is_quantity, parse_latency};
use gossip_sim::topology::file::{Release, same_name};

use super::TableOptions;
use super::error::{MatrixError, listed, quoted};
use super::heading::{evidence_in, is_typical};
use super::pair_rows::Pairs;
use super::rows::Row;

/// The first columns, among which the latencies are found.
const COLUMNS_MAX: usize = 1024;

/// The column that was chosen.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LatencyColumn {
    pub(super) index: usize,
    /// Its name or number, safe to print.
    pub(crate) label: String,
    /// The list of the columns that are not used, if there are any.
    pub(crate) ignored: Option<String>,
    /// Whether the next column has the unit of each number, as in `eu us 40 ms`.
    has_unit_column: bool,
}

impl LatencyColumn {
    /// The column that the options name, or else the only one with the best [`Evidence`].
    pub(super) fn choose(
        table: &Pairs<'_>,
        ends: [usize; 2],
        options: &TableOptions,
    ) -> Result<Self, MatrixError> {
        let others = || (0..table.width().min(COLUMNS_MAX)).filter(|it| !ends.contains(it));
        let label = |column: usize| match table.name(column) {
            "" => (column + 1).to_string(),
            name => name.into(),
        };
        let list = |columns: &[usize]| listed(columns.iter().copied().map(label));
        let find = |name: &str| {
            let named = others().find(|it| same_name(table.name(*it), name));
            named.or_else(|| others().find(|it| name.parse() == Ok(it + 1)))
        };

        let has = |column: usize, test: fn(&str) -> bool| {
            table.sample().any(|row| test(row.cell(column)))
        };
        let evidence = |column: usize| match table.name(column) {
            // pandas and R number the rows in a first column without a name.
            "" if column == 0 && table.header.is_some() => Evidence::Against,
            name => evidence_in(options.release, name),
        };

        // A column of remarks may have a number further down, but not in the first pair.
        let first = table.sample().find(|row| others().any(|it| is_quantity(row.cell(it))));
        let is_candidate = |column: &usize| {
            first.is_some_and(|row| is_quantity(row.cell(*column)))
                || evidence(*column) > Evidence::None
        };
        let rank = |it: usize| (evidence(it), has(it, |cell| parse_latency(cell, "ns").is_some()));
        let mut best: Vec<usize> = others().filter(is_candidate).collect();
        let top = best.iter().copied().map(rank).max();
        best.retain(|column| Some(rank(*column)) == top);

        // A value of the option that selects this column, and needs no quotes in a shell or TOML.
        let example = |column: usize| {
            let name = quoted(table.name(column));
            let is_plain = name.starts_with(|c: char| c.is_ascii_alphabetic())
                && name.chars().all(|c| c.is_ascii_alphanumeric() || "_-.".contains(c));
            if is_plain && find(&name) == Some(column) { name } else { (column + 1).to_string() }
        };
        let typical = best.iter().find(|column| is_typical(table.name(**column)));
        let example = typical
            .or(best.first())
            .copied()
            .filter(|it| evidence(*it) > Evidence::Against)
            .map(example);

        let line = table.line();
        let refuse =
            |cause: String| MatrixError::LatencyColumn { line, cause, example: example.clone() };
        let index = match (options.column.as_deref(), &best[..]) {
            (Some(name), _) => find(name).ok_or_else(|| {
                let name = quoted(name);
                let all = listed(others().map(label));
                refuse(format!("'{name}' is not among the columns beside the regions: {all}"))
            })?,
            (None, []) => return Err(refuse("no column beside the regions has numbers".into())),
            (None, [_, _, ..]) if example.is_some() => {
                return Err(refuse(format!(
                    "several columns could be the latency: {}",
                    list(&best)
                )));
            }
            (None, [.., last]) => *last,
        };

        let is_guessed = options.column.is_none() && options.release > Release::V0_1_9;
        if is_guessed && evidence(index) < Evidence::None {
            return Err(refuse(format!(
                "the column {} is not named like a latency",
                list(&[index])
            )));
        }

        let has_unit_column = options.release > Release::V0_1_2
            && !ends.contains(&(index + 1))
            && (table.header.is_none() || has_word(table.name(index + 1), &["unit", "units"]))
            && first.is_some_and(|row| is_time_unit(row.cell(index + 1)));

        let used = index..=index + usize::from(has_unit_column);
        let is_ignored = |it: &usize| !used.contains(it) && has(*it, |cell| !cell.is_empty());
        let ignored: Vec<usize> = others().filter(is_ignored).collect();
        let ignored = (!ignored.is_empty()).then(|| list(&ignored));
        Ok(Self { index, label: list(&[index]), ignored, has_unit_column })
    }

    /// The latency in a row.
    pub(super) fn cell<'r>(&self, row: &'r Row) -> Cow<'r, str> {
        let text = row.cell(self.index);
        match self.has_unit_column && text.ends_with(|c: char| c.is_ascii_digit()) {
            true => format!("{text} {}", row.cell(self.index + 1)).into(),
            false => text.into(),
        }
    }
}
