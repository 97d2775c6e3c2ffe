//! Finds the titles, the header and the node columns of an edge list.
//!
//! The titles and the header form the *preamble*. The *body* is the rest: one link per row. A header
//! may also be written as a comment above the first link.

use std::collections::BTreeSet;

use super::line::{arrow_direction, has_attributes, is_number};
use super::rows::{Row, Rows};
use super::sample::{PREAMBLE_ROWS_MAX, counts_rows, share_values, used_columns, values};
use super::{lookalike, names};
use crate::topology::file::error::{Ambiguity, ImportError, ReadError};
use crate::topology::file::label::{excerpt, same_name};
use crate::topology::file::latency_name::is_blank;
use crate::topology::file::link_traits::is_quantity;
use crate::topology::file::options::{Column, ImportOptions, Separator};

/// The maximum number of columns that are examined to recognise a title or a header.
const HEADING_COLUMNS_MAX: usize = 64;

/// The positions of an edge list's preamble and columns.
pub(super) struct Layout {
    /// The number of rows above the first link, including the header unless it is a comment.
    pub(super) skipped: usize,
    /// The number of title rows.
    pub(super) titles: usize,
    /// The column names. Empty without a header.
    pub(super) names: Vec<String>,
    /// The indices of the source and target columns.
    pub(super) ends: [usize; 2],
    /// The index of the column that holds the arrow, if rows have the form `a -> b`.
    pub(super) arrow: Option<usize>,
}

impl Layout {
    /// Decides the layout of a sample that has at least one row.
    pub(super) fn detect(
        rows: &[Row<'_>],
        separator: Separator,
        options: &ImportOptions,
    ) -> Result<Self, ReadError> {
        let ambiguous =
            |row: usize, cause| ReadError::Ambiguous { offset: rows[row].offset, cause };

        let (titles, header) = preamble(rows, separator, options);
        let skipped = titles + usize::from(header.is_some());
        let body = &rows[skipped..];

        // The arrow in `source -> target` names no column.
        let name = |cell: &str| if arrow_direction(cell).is_some() { "" } else { cell }.into();
        let mut names: Vec<String> = match header {
            Some(header) => header.cells().map(name).collect(),
            None => commented_header(body, separator, options).unwrap_or_default(),
        };
        if header.is_some_and(|header| has_row_names(header, body)) {
            names.insert(0, String::new());
        }

        let is_arrow = |row: &Row<'_>| arrow_direction(row.cell(1)).is_some();
        let has_arrows = body.first().is_some_and(is_arrow)
            && body.iter().all(|row| is_arrow(row) || row.width() < 2);
        let arrow = (has_arrows || separator == Separator::Arrow).then_some(1);

        let named_ends = names::ends(names.iter().map(String::as_str));
        // Names such as `V1` and `V2` look like the ends of a link, but also head the columns of a
        // matrix. `source` is the name of the supposed source column.
        let is_matrix = |source: &str| {
            lookalike::is_labelled_matrix(&names, body)
                || (names::could_be_nodes(source)
                    && !names::are_all_known(names.iter().map(String::as_str))
                    && lookalike::is_matrix(body, 0))
        };

        // In order of precedence: the options, the cells around an arrow, the names in the header,
        // and a guess from the values.
        let ends = match (&options.columns, named_ends) {
            (Some(columns), _) => {
                let find = |column| column_index(column, &names, &rows[titles..]);
                [find(&columns.0[0])?, find(&columns.0[1])?]
            }
            _ if arrow.is_some() => [0, 2],
            (_, Some(ends)) if !is_matrix(&names[ends[0]]) => {
                // Keep the columns in file order if the header is a comment, so that a comment
                // cannot change how nodes are numbered.
                if header.is_none() { [ends[0].min(ends[1]), ends[0].max(ends[1])] } else { ends }
            }
            _ if options.is_current()
                && let Some(format) = lookalike::format(rows, skipped) =>
            {
                return Err(ambiguous(0, Ambiguity::Resembles(format)));
            }
            _ => unnamed_ends(&names, body, options).map_err(|cause| ambiguous(titles, cause))?,
        };

        Ok(Self { skipped, titles, names, ends, arrow })
    }

    /// How a user would refer to a column.
    pub(super) fn column(&self, index: usize) -> Column {
        match self.names.get(index).filter(|name| !name.is_empty()) {
            Some(name) => Column::Name(excerpt(name)),
            None => Column::Number(index + 1),
        }
    }
}

/// Returns the number of title rows, and the header row that follows them, if any.
fn preamble<'r, 'a>(
    rows: &'r [Row<'a>],
    separator: Separator,
    options: &ImportOptions,
) -> (usize, Option<&'r Row<'a>>) {
    let candidates = rows.len().min(PREAMBLE_ROWS_MAX + 1);
    // Prefer a header with requested or well-known names. All rows above it are titles.
    let is_named_header_at = |index: &usize| {
        is_named_header(&rows[*index], &rows[index + 1..], separator, options)
            && !rows[..*index].iter().any(|title| resembles_link(title, &rows[index + 1..]))
    };
    let named =
        (0..candidates).rev().find(is_named_header_at).filter(|_| options.header != Some(false));
    if let Some(index) = named {
        return (index, Some(&rows[index]));
    }

    // Otherwise skip the leading rows that are not links. The last of them may be the header.
    let is_preamble = |index: &usize| {
        let row = &rows[*index];
        let below = &rows[index + 1..];
        (row.filled().count() < 2 && !resembles_link(row, below))
            || (options.header != Some(false) && is_heading(row, below))
    };
    let preamble_len = (0..candidates.min(rows.len() - 1)).take_while(is_preamble).count();

    let fits_as_header = |header: &Row<'_>| {
        // A header may be one cell short, because R omits the first column's name. A row with more
        // words than there are columns is a title.
        let width = rows[preamble_len..].iter().map(Row::width).max().unwrap_or(0);
        let is_too_wide = header.width() > width && separator.delimiter().is_none();
        header.filled().count() >= 2 && header.width() + 1 >= width && !is_too_wide
    };

    match rows[..preamble_len].last().filter(|last| fits_as_header(last)) {
        Some(header) => (preamble_len - 1, Some(header)),
        // The options demand a header, so take the first row that is not a one-cell title.
        None if options.header == Some(true) && preamble_len == 0 => (0, Some(&rows[0])),
        None if options.header == Some(true) && rows[preamble_len - 1].filled().count() < 2 => {
            (preamble_len, Some(&rows[preamble_len]))
        }
        None => (preamble_len, None),
    }
}

/// Whether `row` is a header, judging by its names: the column names in the options if there are
/// any, and otherwise well-known names that do not also occur as nodes in the rows `below`.
fn is_named_header(
    row: &Row<'_>,
    below: &[Row<'_>],
    separator: Separator,
    options: &ImportOptions,
) -> bool {
    if let Some(has_names) = has_requested_names(row, options) {
        return has_names;
    }

    let Some(ends) = names::ends(row.cells()) else { return false };
    let [source, target] = ends.map(|column| row.cell(column));
    let could_be_nodes = names::could_be_nodes(source);

    // Concatenated files repeat their header.
    let links = || below.iter().filter(|other| !other.cells().eq(row.cells()));
    let mut nodes = links().flat_map(|link| ends.map(|column| link.cell(column)));
    // `node1` is a node rather than a column name if the rows below have `node2` and so on.
    let stem = source.trim_end_matches(|c: char| c.is_ascii_digit());
    let is_numbered_alike = |node: &str| {
        stem != source && node.strip_prefix(stem).is_some_and(|it| it.parse::<u64>().is_ok())
    };

    // A title such as `Links from A to B` contains well-known names too. Unlike a header, it does
    // not start with them, has unknown words, and is wider than every link.
    let is_sentence = separator.delimiter().is_none()
        && ends != [0, 1]
        && !names::are_all_known(row.cells())
        && below.iter().all(|link| link.width() < row.width());

    // Names that could be node ids are a header only if there are links below them.
    let may_be_only_link = could_be_nodes && links().next().is_none();
    let matches_name = |node: &str| node == source || node == target || is_numbered_alike(node);
    !may_be_only_link && !is_sentence && !nodes.any(matches_name)
}

/// Whether `row` has all the column names in the options. `None` if the options name no column.
fn has_requested_names(row: &Row<'_>, options: &ImportOptions) -> Option<bool> {
    let names = options.columns.iter().flat_map(|columns| &columns.0);
    let found = names.filter_map(|column| match column {
        Column::Name(name) => Some(row.cells().any(|cell| same_name(cell, name))),
        Column::Number(_) => None,
    });
    found.reduce(|one, other| one && other)
}

/// Whether `row` looks like a link and so must not be skipped: it starts with two numbers, or has
/// a name that recurs in the `links` below it.
fn resembles_link(row: &Row<'_>, links: &[Row<'_>]) -> bool {
    // The nodes are within the first three cells, even with an arrow or a row number.
    let recurs = |name| links.iter().any(|link| link.cells().take(3).any(|cell| cell == name));
    let mut cells = row.filled();
    match (cells.next(), cells.next()) {
        (Some(one), Some(other)) if is_number(one) && is_number(other) => true,
        (Some(one), Some(other)) if !is_number(other) => {
            recurs(one) || (row.width() == 2 && recurs(other))
        }
        (Some(one), _) => recurs(one),
        (None, _) => false,
    }
}

/// Whether `row` is a title or a header rather than a link. The main sign is that it has words
/// where the rows below have numbers.
fn is_heading(row: &Row<'_>, below: &[Row<'_>]) -> bool {
    let starts_with_digit = |cell: &str| cell.starts_with(|c: char| c.is_ascii_digit());
    let is_word = |cell: &str| !starts_with_digit(cell) && !is_number(cell) && !is_blank(cell);
    // Whether at least half of the rows below have a number in this column.
    let is_numeric = |column: usize| {
        let numbers = below.iter().filter(|row| starts_with_digit(row.cell(column)));
        2 * numbers.count() >= below.len()
    };

    // pandas and R leave the name of the index column empty.
    let lacks_first = row.cell(0).is_empty() && row.filled().count() >= 2;
    if lacks_first && below.iter().all(|row| !row.cell(0).is_empty()) {
        return true;
    }

    let words = row.filled().filter(|cell| is_word(cell) && !has_attributes(cell));
    let is_text = words.count() >= 2 && row.filled().next().is_some_and(is_word);
    // Whether a cell reads as a column name: a word above numbers, or the name of a known attribute
    // that does not also occur as a value in its column.
    let is_column_name = |(column, cell): (usize, &str)| {
        (is_word(cell) && !has_attributes(cell) && is_numeric(column))
            || (column >= 2 && names::is_attribute(cell) && !values(below, column).contains(cell))
    };

    is_text
        && row.tail.is_none()
        && row.cells().take(HEADING_COLUMNS_MAX).enumerate().any(is_column_name)
        && !resembles_link(row, below)
}

/// The column names in the last comment above the first link, as SNAP and NumPy write them. `None`
/// if that comment does not look like a header of this table.
fn commented_header(
    body: &[Row<'_>],
    separator: Separator,
    options: &ImportOptions,
) -> Option<Vec<String>> {
    let first = body.first().filter(|_| options.header != Some(false))?;
    let mut header = Row::default();
    Rows::new(first.comments().next_back()?, 0, separator).next(&mut header).ok()?;
    let is_named = has_requested_names(&header, options);
    let fits = is_named.unwrap_or_else(|| match names::ends(header.cells()) {
        // A prose comment may contain `from` and `to`, so require all words to be known names.
        Some(ends) if ends != [0, 1] && separator.delimiter().is_none() => {
            names::are_all_known(header.cells())
        }
        ends => ends.is_some(),
    });
    (fits && header.width() == first.width()).then(|| header.cells().map(String::from).collect())
}

/// Whether the rows start with a name that the header has no cell for, as R's `write.table` and
/// pandas' `to_string` write them.
fn has_row_names(header: &Row<'_>, body: &[Row<'_>]) -> bool {
    let is_wider = |row: &Row<'_>| row.width() == header.width() + 1;
    let is_quoted_alike = |row: &Row<'_>| row.line.starts_with('"') == header.line.starts_with('"');
    let is_from_r = header.line.starts_with('"') && body.iter().all(is_quoted_alike);
    let is_from_pandas = header.line.starts_with(' ');
    // Every row needs one extra cell, and the first cells must all differ.
    !body.is_empty()
        && body.iter().all(is_wider)
        && values(body, 0).len() == body.len()
        && (is_from_r || is_from_pandas || lookalike::has_row_numbers(body, [0, 1, 2]))
}

/// The index of a column that the options select. `rows` starts with the header, if any.
fn column_index(column: &Column, names: &[String], rows: &[Row<'_>]) -> Result<usize, ImportError> {
    let found = match column {
        Column::Number(number) => rows.iter().any(|row| row.width() >= *number).then(|| number - 1),
        Column::Name(name) => names.iter().position(|other| same_name(other, name)),
    };
    found.ok_or_else(|| ImportError::NoColumn {
        column: column.clone(),
        found: rows[0].cells().map(excerpt).collect(),
    })
}

/// Guesses the node columns of a table that has no header, or whose header does not identify them.
fn unnamed_ends(
    names: &[String],
    body: &[Row<'_>],
    options: &ImportOptions,
) -> Result<[usize; 2], Ambiguity> {
    let mut columns = used_columns(body);
    if names.is_empty() {
        return match columns[..] {
            [a, b, c] if options.is_current() => {
                check_third_column(body, [a, b, c]).map(|()| [a, b])
            }
            [source, target, ..] => Ok([source, target]),
            _ => Ok([0, 1]),
        };
    }

    // A column beyond the header gets a placeholder, which `is_row_number` accepts.
    let name = |column: usize| names.get(column).map_or("?", String::as_str);
    // Rule out the columns that are named like attributes, and then those named like row numbers.
    // Skip either step if it would leave fewer than two columns.
    let exclusions: [fn(&str) -> bool; 2] = [names::is_attribute, names::is_row_number];
    for is_excluded in exclusions {
        if columns.iter().filter(|column| !is_excluded(name(**column))).count() >= 2 {
            columns.retain(|column| !is_excluded(name(*column)));
        }
    }

    // Take the first two remaining columns. If there are further columns, the choice must be clear:
    // the two share values as the ends of links do, the first is not a row counter, and no further
    // column contains any of their values.
    let [source, target, ref others @ ..] = columns[..] else { return Ok([0, 1]) };
    let ends: BTreeSet<&str> = &values(body, source) | &values(body, target);
    let could_be_nodes = |column: &usize| values(body, *column).iter().any(|it| ends.contains(it));
    let is_clear = others.is_empty()
        || (share_values(body, source, target)
            && !counts_rows(body, source)
            && !others.iter().any(could_be_nodes));
    if is_clear { Ok([source, target]) } else { Err(Ambiguity::Columns(names.to_vec())) }
}

/// Without a header, the first two columns must hold nodes, and the third must not. That is not so
/// in `a binds b`, or if a name contains the separator.
fn check_third_column(body: &[Row<'_>], [a, b, c]: [usize; 3]) -> Result<(), Ambiguity> {
    let is_word = |cell: &&str| !is_quantity(cell) && !is_blank(cell) && !has_attributes(cell);
    let words = |column| values(body, column).into_iter().filter(is_word).collect::<BTreeSet<_>>();
    let is_clear = match share_values(body, a, b) {
        true => words(c).is_disjoint(&(&words(a) | &words(b))),
        false => words(c).is_empty() && (words(b).is_empty() || !words(a).is_empty()),
    };

    if lookalike::has_row_numbers(body, [a, b, c]) {
        return Err(Ambiguity::RowNumbers);
    }
    if is_clear { Ok(()) } else { Err(Ambiguity::Columns(body[0].cells().map(excerpt).collect())) }
}
