//! Finds a table with a row per pair: its header, and its two columns of regions, the *ends*.
//!
//! The ends are the columns that the header calls `from` and `to` or the like, or else the two that
//! hold the same names. [`LatencyColumn`] chooses among the others.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use gossip_sim::topology::file::latency_name::{Evidence, has_word, is_blank, unit, words};
use gossip_sim::topology::file::link_traits::is_quantity;
use gossip_sim::topology::file::{Release, fold};

use super::column::LatencyColumn;
use super::error::{MatrixError, listed};
use super::heading::{FROM_WORDS, TO_WORDS, named_ends};
use super::layout::{Entry, Form, Found, Layout, TITLE_ROWS_MAX, find_matrix, find_square};
use super::pair_rows::{Pairs, SAMPLE_ROWS, has_quantity};
use super::rows::{Row, is_numeric};
use super::{REGIONS_MAX, TableOptions};

/// The first columns, among which ends are found by their values.
const COMPARED_COLUMNS_MAX: usize = 32;

/// How well two columns fit as ends. Earlier fields weigh more.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Fit {
    /// Whether the columns differ, but at least half of the names in one also occur in the other.
    shares_names: bool,
    is_text: bool,
    distinct_pairs: usize,
    names: Reverse<usize>,
    ends: Reverse<[usize; 2]>,
}

/// `is_spaced` is whether spaces separate the cells, so that titles have several too.
pub(super) fn find<'r>(
    rows: &'r [Row],
    is_spaced: bool,
    options: &TableOptions,
) -> Option<Found<'r>> {
    let by_header = |needs_latency: bool| {
        (1..rows.len().min(TITLE_ROWS_MAX + 2)).find_map(|start| {
            let header = &rows[start - 1];
            let row = &rows[start];
            let ends = named_ends(header)?;
            let is_latency = |it: usize| {
                is_numeric(row.cell(it))
                    || is_blank(row.cell(it)) && Evidence::of(header.cell(it)) > Evidence::None
            };
            let mut others = (0..header.cells.len()).filter(|it| !ends.contains(it));
            let is_first_pair = row.cells.len() <= header.cells.len() + 1
                && ends.iter().all(|it| !row.cell(*it).is_empty())
                && (!needs_latency || others.any(is_latency));
            is_first_pair.then(|| Pairs::new(rows, start, true).read(ends, options))
        })
    };

    // A header without a latency below it may be a title, so it is the last resort.
    by_header(true).or_else(|| by_values(rows, is_spaced, options)).or_else(|| by_header(false))
}

fn by_values<'r>(rows: &'r [Row], is_spaced: bool, options: &TableOptions) -> Option<Found<'r>> {
    if matches!(find_matrix(rows), Some(Ok(_))) {
        return None;
    }

    // Rows of two cells lack a column, and are found only to report that.
    let (start, width) = first_pair(rows, 3).or_else(|| first_pair(rows, 2))?;
    let has_header = rows[..start].last().is_some_and(|row| match is_spaced {
        true => row.cells.len() == width && !has_quantity(row),
        // Either the last columns are empty, or this is a title with many commas.
        false if row.cells.len() > width => {
            width > 3 || Evidence::of(row.cell(width - 1)) != Evidence::None
        }
        false => row.cells.len() >= width.min(rows[start].label().0 + 3),
    });
    let table = Pairs::new(rows, start, has_header);

    let sample: Vec<&Row> = table.sample().filter(|row| has_quantity(row)).collect();
    let labels: BTreeSet<_> = sample.iter().map(|it| fold(it.label().1)).collect();
    let headings = || table.header.iter().flat_map(|header| &header.cells);
    let mut above = rows[..start].iter().flat_map(|row| &row.cells);
    let heads_matrix = above.any(|name| labels.contains(&fold(name)));
    let expects_pairs = options.column.is_some() || table.header.is_some_and(names_quantity);

    // Unlike a matrix, which has a row for each of its numbers or blanks.
    let quantities = |row: &Row| {
        row.cells[row.label().0..].iter().filter(|it| is_quantity(it) || is_blank(it)).count()
    };
    let is_long = sample.iter().all(|row| quantities(row) < sample.len());
    let is_square = || {
        let is_value = |it: &Entry<'_>| !it.is_given() || is_quantity(&it.text);
        matches!(find_square(rows), Some(Ok(square)) if square.entries.iter().all(is_value))
    };

    let is_plausible = |fit: &Fit| match fit.is_text {
        true if fit.shares_names => true,
        true => !heads_matrix && (fit.distinct_pairs == 1 || !has_header),
        // Any two columns of a matrix may share numbers.
        false => {
            (fit.shares_names || fit.distinct_pairs == 1)
                && !(heads_matrix && rows[..start].last().is_some_and(has_quantity))
                && (is_long || expects_pairs)
                && (expects_pairs && !is_spaced || !is_square())
        }
    };

    match table.best_ends(&sample).filter(is_plausible) {
        Some(fit) => Some(table.read(table.directed(fit.ends.0), options)),
        None if has_header && !heads_matrix && (expects_pairs || is_long) => {
            Some(Err(MatrixError::RegionColumns {
                line: table.line(),
                found: listed(headings().filter(|it| !it.is_empty())),
            }))
        }
        None => None,
    }
}

fn names_quantity(header: &Row) -> bool {
    let mut names = header.cells.iter().take(COMPARED_COLUMNS_MAX);
    names.any(|name| Evidence::of(name) != Evidence::None || has_word(name, &["ms"]))
}

/// The index of the first row below the titles and the header, and the width of a full row.
fn first_pair(rows: &[Row], cells_min: usize) -> Option<(usize, usize)> {
    let is_full = |row: &Row| row.cells.len() >= cells_min && has_quantity(row);
    let shape =
        |row: &Row| row.cells.iter().map(|it| is_quantity(it) || is_blank(it)).collect::<Vec<_>>();

    // A title such as `Cloud regions 2024` has a number too, but is unlike the next row.
    let is_first = |at: &usize| {
        let row = &rows[*at];
        let below = &rows[at + 1..];
        let is_like = |next: &Row| shape(row) == shape(next) || row.label() == next.label();
        let has_header = rows[..*at]
            .last()
            .is_some_and(|it| it.cells.len() == row.cells.len() && names_quantity(it));
        is_full(row)
            && row.label().1 != "#"
            && (below.first().is_none_or(is_like) || has_header && !below.iter().any(is_full))
    };
    let first = (0..rows.len().min(TITLE_ROWS_MAX + 2)).find(is_first)?;

    // The pairs may start earlier, with rows whose latency is blank or malformed.
    let is_pair = |row: &&Row| {
        let (column, _) = rows[first].label();
        let recurs = |at: usize| {
            let mut below = rows[first..].iter().take(SAMPLE_ROWS);
            below.any(|it| [it.cell(column), it.cell(column + 1)].contains(&row.cell(at)))
        };
        row.label().0 == column && recurs(column) && recurs(column + 1) && !names_quantity(row)
    };
    let earlier = rows[..first].iter().rev().take_while(is_pair).count();
    Some((first - earlier, rows[first].cells.len()))
}

impl<'r> Pairs<'r> {
    fn best_ends(&self, sample: &[&Row]) -> Option<Fit> {
        let cells = |column| sample.iter().map(|it| fold(it.cell(column))).collect();
        let columns: Vec<Vec<String>> =
            (0..self.width().min(COMPARED_COLUMNS_MAX)).map(cells).collect();
        let is_mostly = |column: usize, test: fn(&str) -> bool| {
            2 * columns[column].iter().filter(|cell| test(cell)).count() > sample.len()
        };
        let numeric: Vec<_> = (0..columns.len()).filter(|it| is_mostly(*it, is_quantity)).collect();

        let could_be_end = |column: &usize| match numeric.contains(column) {
            true => {
                let name = self.name(*column);
                // `site_id` may name regions, but `id` numbers the rows.
                let is_id = words(name).contains(' ') && has_word(&words(name), &["id", "index"]);
                // A number with decimals or a unit of time is not a name.
                (Evidence::of(name) == Evidence::None || is_id)
                    && !columns[*column].iter().any(|it| {
                        is_quantity(it) && it.trim_end_matches(".0").contains(['.', ',', 's'])
                    })
            }
            // `NA` may be North America, but a dash is the diagonal of a matrix.
            false => {
                !is_mostly(*column, str::is_empty)
                    && !columns[*column].iter().any(|it| it.trim_end_matches(',') == "-")
            }
        };
        let names = |column: usize| (column, columns[column].iter().collect::<BTreeSet<_>>());
        let candidates: Vec<_> = (0..columns.len()).filter(could_be_end).map(names).collect();

        let mut best = None;
        for (index, (a, senders)) in candidates.iter().enumerate() {
            for (b, receivers) in &candidates[index + 1..] {
                let shared = senders.intersection(receivers).count();
                let numeric_ends = [a, b].into_iter().filter(|it| numeric.contains(it)).count();
                let pairs: BTreeSet<_> = columns[*a].iter().zip(&columns[*b]).collect();
                let fit = Fit {
                    shares_names: 2 * shared >= senders.len().min(receivers.len())
                        && columns[*a] != columns[*b],
                    is_text: numeric_ends == 0,
                    distinct_pairs: pairs.len(),
                    names: Reverse(senders.len() + receivers.len() - shared),
                    ends: Reverse([*a, *b]),
                };
                // Some numbers must remain as latencies.
                if numeric_ends < numeric.len() && (numeric_ends != 1 || fit.shares_names) {
                    best = best.max(Some(fit));
                }
            }
        }
        best
    }

    /// The sender is on the left, unless the header says otherwise.
    fn directed(&self, [left, right]: [usize; 2]) -> [usize; 2] {
        let says = |column: usize, nouns: &[&str], participle: &str| {
            has_word(&words(self.name(column)), &[nouns, &[participle]].concat())
        };
        let is_reversed = says(left, &TO_WORDS, "receiving") && says(right, &FROM_WORDS, "sending");
        if is_reversed { [right, left] } else { [left, right] }
    }

    fn read(&self, ends: [usize; 2], options: &TableOptions) -> Found<'r> {
        let column = LatencyColumn::choose(self, ends, options)?;
        let latency = column.index;
        let width = self.width();

        let mut layout = Layout::new(Form::Pairs, Vec::new());
        if let Some(header) = self.header {
            layout.add_heading(header, latency);
        }
        if let Some(header) = self.header.filter(|_| options.release > Release::V0_1_2) {
            let words = words(header.cell(latency));
            let unit = unit(header.cell(latency));
            layout.captions.push((header.line, format!("{words} ({})", unit.unwrap_or_default())));
        }
        layout.add_captions(self.titles.iter().rev());

        let last = self.body.iter().rposition(|row| is_numeric(row.cell(latency))).unwrap_or(0);
        // The index of each region, by its name in lower case.
        let mut regions = BTreeMap::new();
        for (index, row) in self.body.iter().enumerate() {
            let line = row.line;
            let text = row.cell(latency);
            let key = |column: usize| fold(row.cell(column));
            let is_known = |column: &usize| regions.contains_key(&key(*column));
            // A full row among the latencies is a mistake, not a note.
            let may_be_note = index > last || text.is_empty();
            if may_be_note && !is_numeric(text) && !ends.iter().any(is_known) {
                layout.add_captions([row]);
                continue;
            }

            if row.cells.len() > width {
                return Err(MatrixError::LongRow { line });
            }

            let mut region = |column: usize| match regions.get(&key(column)) {
                Some(region) => Ok(*region),
                None if row.cell(column).is_empty() => {
                    Err(MatrixError::Unnamed { line, column: column + 1 })
                }
                None if regions.len() == REGIONS_MAX => Err(MatrixError::TooManyRegions { line }),
                None => {
                    regions.insert(key(column), layout.names.len());
                    layout.names.push(row.cell(column).into());
                    layout.lines.push(line);
                    Ok(layout.names.len() - 1)
                }
            };
            let from = region(ends[0])?;
            let to = region(ends[1])?;
            layout.entries.push(Entry { from, to, line, text: column.cell(row) });
        }

        // A first pair with a cell too many looks like a header or a title.
        if let Some(above) = self.header.or(self.titles.last())
            && is_quantity(above.cell(latency))
            && ends.iter().any(|it| regions.contains_key(&fold(above.cell(*it))))
            && above.cells.len() > self.body[0].cells.len()
        {
            return Err(MatrixError::LongRow { line: above.line });
        }

        layout.column = Some(column);
        if layout.names.is_empty() { Err(MatrixError::NoTable) } else { Ok(layout) }
    }
}
