//! Finds the regions, the latencies and the captions among the rows of a table.
//!
//! A *caption* is any text that may say what the numbers mean: a title above the table, a note
//! below it, the corner cell of a matrix, or the name of the column of latencies.

use std::borrow::Cow;
use std::time::Duration;

use gossip_sim::topology::file::latency_name::is_blank;
use gossip_sim::topology::file::link_traits::parse_latency;
use gossip_sim::topology::file::same_name;

use super::REGIONS_MAX;
use super::column::LatencyColumn;
use super::error::{MatrixError, quoted};
use super::heading::named_ends;
use super::rows::{Row, is_numeric};

/// The most rows above the header.
pub(super) const TITLE_ROWS_MAX: usize = 20;

/// How a table arranges its latencies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Form {
    /// A row for each sender and a column for each receiver, both with names.
    Matrix,
    /// A matrix whose rows have no names.
    Square,
    /// A row for each pair of regions.
    Pairs,
}

/// The parts of a table, with its latencies still as text.
pub(super) struct Layout<'r> {
    pub(super) form: Form,
    pub(super) names: Vec<String>,
    /// The first line of each region's latencies.
    pub(super) lines: Vec<usize>,
    pub(super) entries: Vec<Entry<'r>>,
    /// Each with its line: the header first, then the titles upwards, then the notes.
    pub(super) captions: Vec<(usize, String)>,
    /// Present in a table with a row per pair.
    pub(super) column: Option<LatencyColumn>,
}

/// The cell for the latency between two regions.
pub(super) struct Entry<'r> {
    pub(super) from: usize,
    pub(super) to: usize,
    pub(super) line: usize,
    pub(super) text: Cow<'r, str>,
}

impl Entry<'_> {
    pub(super) fn is_given(&self) -> bool {
        !is_blank(&self.text)
    }
}

/// The layout, or the mistake, in a form that the rows resemble.
pub(super) type Found<'r> = Result<Layout<'r>, MatrixError>;

impl<'r> Layout<'r> {
    pub(super) fn new(form: Form, names: Vec<String>) -> Self {
        Self {
            form,
            lines: vec![0; names.len()],
            names,
            entries: Vec::new(),
            captions: Vec::new(),
            column: None,
        }
    }

    fn region(&self, name: &str) -> Option<usize> {
        self.names.iter().position(|it| same_name(it, name))
    }

    /// Adds the cells of each row, and the whole row in case a sentence was split into cells.
    pub(super) fn add_captions<'c>(&mut self, rows: impl IntoIterator<Item = &'c Row>) {
        for row in rows {
            let texts = row.cells.iter().cloned().chain([row.cells.join(" ")]);
            self.captions.extend(texts.map(|text| (row.line, text)));
        }
    }

    /// Adds a cell of the header as a caption. It may be just a unit.
    pub(super) fn add_heading(&mut self, header: &Row, column: usize) {
        self.captions.push((header.line, format!("in {}", header.cell(column))));
    }

    /// Adds the row of a matrix.
    fn add_row(&mut self, from: usize, row: &'r Row, columns: &[usize]) {
        let line = row.line;
        let entry =
            |(to, column): (_, &usize)| Entry { from, to, line, text: row.cell(*column).into() };
        self.lines[from] = line;
        self.entries.extend(columns.iter().enumerate().map(entry));
    }
}

/// Moves the row names of a matrix to its first column, and adds a corner cell if it has none.
pub(super) fn put_names_first(rows: &mut [Row]) {
    let find = |at: usize| {
        let (header, body) = (&rows[at].cells, &rows[at + 1..]);
        let has_names = |column: &usize| {
            let is_row = |name| {
                body.iter().take(2 * REGIONS_MAX).any(|it| same_name(it.cell(*column), name))
            };
            let mut names = (0..).zip(header).filter(|(other, _)| other != column || *other == 0);
            names.all(|(_, name)| !name.is_empty() && !is_numeric(name) && is_row(name))
        };
        let is_wider = body.iter().any(|row| row.cells.len() > header.len());
        let columns = usize::from(!is_wider)..=header.len();
        let is_header = (2..=REGIONS_MAX + 1).contains(&header.len());
        Some((at, columns.filter(|_| is_header).find(has_names)?))
    };

    match (0..rows.len().min(TITLE_ROWS_MAX + 1)).find_map(find) {
        Some((at, 0)) => rows[at] = rows[at].indented(),
        Some((at, column)) => rows[at..].iter_mut().for_each(|row| row.move_first(column)),
        None => {}
    }
}

pub(super) fn find_matrix(rows: &[Row]) -> Option<Found<'_>> {
    find_plain_matrix(rows).or_else(|| find_indexed_matrix(rows))
}

/// Finds a matrix whose rows have numbers before their name, as pandas and R write them.
fn find_indexed_matrix(rows: &[Row]) -> Option<Found<'_>> {
    // The header names the region of the next row or, if that has a mistake, of the one after it.
    (1..=2).find_map(|distance| {
        (0..=TITLE_ROWS_MAX).find_map(|at| indexed_matrix(rows, at, rows.get(at + distance)?))
    })
}

/// Reads the matrix whose header is `rows[at]`, if that names the region after the index of `row`.
fn indexed_matrix<'r>(rows: &'r [Row], at: usize, row: &Row) -> Option<Found<'r>> {
    let (column, index) = row.label();
    let more_indices = row.cells[column + 1..].iter().take_while(|it| number(it).is_some()).count();
    let name_column = column + 1 + more_indices;
    let name = row.cell(name_column);
    if !is_numeric(index) || is_blank(name) || is_numeric(rows[at].cell(column)) {
        return None;
    }

    // R's `write.table` and a printed data frame have no cell above the index. Their header then
    // has its first region above the names.
    let body = &rows[at + 1..];
    let above_names = rows[at].cell(name_column);
    let has_that_name =
        |row: &Row| is_numeric(row.label().1) && same_name(row.cell(name_column), above_names);
    let is_short = !above_names.is_empty() && body.iter().any(has_that_name);
    let header = if is_short { &rows[at].indented() } else { &rows[at] };

    let first = name_column + 1;
    let is_region = header.cells.iter().skip(first).any(|cell| same_name(cell, name));
    is_region.then(|| matrix(&rows[..at], header, body, first))
}

/// Finds a matrix whose rows start with their name.
fn find_plain_matrix(rows: &[Row]) -> Option<Found<'_>> {
    // The header is the row that names the region of the next one or, if that is misspelt, of one
    // soon after.
    let names_row = |at: usize, row: &Row| {
        let (column, _) = rows[at + 1].label();
        let name = row.cell(column);
        !name.is_empty() && rows[at].cells.iter().skip(column + 1).any(|it| same_name(it, name))
    };
    let names_later_row = |at: &usize| {
        let mut later = rows[at + 2..].iter().take(TITLE_ROWS_MAX);
        rows[at + 1].cells.iter().any(|cell| is_numeric(cell))
            && later.any(|row| number(row.label().1).is_none() && names_row(*at, row))
    };

    let headers = || 0..rows.len().saturating_sub(1).min(TITLE_ROWS_MAX + 1);
    let at = headers().find(|at| names_row(*at, &rows[at + 1]));
    let at = at.or_else(|| headers().find(names_later_row))?;
    let header = &rows[at];
    let (column, name) = rows[at + 1].label();

    // Among rows of latencies, a number may match by chance, or because they are symmetric.
    let is_number = |cell| number(cell).is_some();
    let follows_row = at > 0 && rows[at - 1].cells.len() == header.cells.len();
    let is_latencies = is_blank(header.cell(column))
        && header.cell(column + 1) == name
        && is_blank(rows[at + 1].cell(column + 1))
        && !counts_up(&header.cells[column + 1..]);
    let is_coincidence =
        is_number(name) && (follows_row || is_number(header.cell(column)) || is_latencies);
    (!is_coincidence).then(|| matrix(&rows[..at], header, &rows[at + 1..], column + 1))
}

/// The latencies start in the column `first`, directly after the names of the rows.
fn matrix<'r>(titles: &[Row], header: &Row, body: &'r [Row], first: usize) -> Found<'r> {
    if header.cells.len() - first > REGIONS_MAX {
        return Err(MatrixError::TooManyRegions { line: header.line });
    }

    let holds_notes = |column: usize| {
        let mut cells = body.iter().map(|row| row.cell(column)).filter(|it| !it.is_empty());
        let is_text = |cell: &str| !cell.starts_with(|c: char| c.is_ascii_digit());
        let is_named = |row: &Row| same_name(row.cell(first - 1), header.cell(column));
        cells.next().is_some_and(is_text) && cells.all(is_text) && !body.iter().any(is_named)
    };
    let columns: Vec<usize> = (first..header.cells.len()).filter(|it| !holds_notes(*it)).collect();

    let mut layout = Layout::new(Form::Matrix, names(header, &columns)?);
    (0..first).rev().for_each(|column| layout.add_heading(header, column));
    layout.add_captions(titles.iter().rev());

    for row in body {
        let line = row.line;
        let name = row.cell(first - 1);
        match layout.region(name) {
            None if row.cells[row.label().0 + 1..].iter().any(|cell| is_numeric(cell)) => {
                return Err(MatrixError::UnknownRegion { line, name: quoted(name) });
            }
            None => layout.add_captions([row]),
            Some(_) if row.cells.len() > header.cells.len() => {
                return Err(MatrixError::LongRow { line });
            }
            Some(region) if layout.lines[region] > 0 => {
                return Err(MatrixError::Repeated { line, name: quoted(name) });
            }
            Some(region) => layout.add_row(region, row, &columns),
        }
    }

    match layout.lines.iter().position(|line| *line == 0) {
        Some(region) => {
            Err(MatrixError::MissingRow { line: header.line, name: quoted(&layout.names[region]) })
        }
        None => Ok(layout),
    }
}

/// The region names in these columns of a header.
fn names(header: &Row, columns: &[usize]) -> Result<Vec<String>, MatrixError> {
    let mut names = Vec::<String>::new();
    let line = header.line;
    for column in columns {
        let name = header.cell(*column);
        if name.is_empty() {
            return Err(MatrixError::Unnamed { line, column: column + 1 });
        }
        if names.iter().any(|other| same_name(other, name)) {
            return Err(MatrixError::Repeated { line, name: quoted(name) });
        }
        names.push(name.into());
    }
    Ok(names)
}

/// The value of a cell, for comparison with others. The table's unit is not known yet.
fn number(cell: &str) -> Option<Duration> {
    parse_latency(cell, "us")
}

/// Whether the cells number things from 0 or 1.
fn counts_up(cells: &[String]) -> bool {
    (0..2).any(|first: usize| (first..).zip(cells).all(|(number, it)| it.parse() == Ok(number)))
}

pub(super) fn find_square(rows: &[Row]) -> Option<Found<'_>> {
    let is_latencies = |row: &Row| {
        let is_value = |cell: &str| is_numeric(cell) || is_blank(cell);
        let values = row.cells.iter().filter(|cell| is_value(cell)).count();
        is_value(row.label().1)
            && 2 * values > row.cells.len()
            && row.cells.iter().any(|cell| is_numeric(cell))
    };

    let is_first = |row: &Row| row.cells.len() > 1 && is_latencies(row);
    let start = rows.iter().take(TITLE_ROWS_MAX + 2).position(is_first)?;
    let end = rows.iter().rposition(is_latencies).filter(|end| *end > start)? + 1;
    let body = start + usize::from(numbers_columns(&rows[start], &rows[start + 1..end]));

    let heads_pairs =
        |row: &Row| row.cells.len() == rows[start].cells.len() && named_ends(row).is_some();
    (!rows[..start].last().is_some_and(heads_pairs))
        .then(|| square(&rows[..body], &rows[body..end], &rows[end..]))
}

/// Whether a row numbers the columns of the square below it, as pandas does with `0,1,2`.
fn numbers_columns(header: &Row, body: &[Row]) -> bool {
    let first = header.label().0;
    let numbers = &header.cells[first..];
    // The same row may be the first of four pairs: from region 0 to region 1 in 2 ms.
    let is_pair = |row: &Row| row.cells.iter().skip(first).take(2).all(|end| numbers.contains(end));
    counts_up(numbers)
        && numbers.len() == body.len()
        && body.iter().all(|row| row.label().0 >= first)
        && !(numbers.len() == 3 && body.iter().all(is_pair))
}

/// The regions are numbered from 1, unless the row above names the columns.
fn square<'r>(mut titles: &[Row], body: &'r [Row], notes: &[Row]) -> Found<'r> {
    let size = body.len();
    let line = body[0].line;
    let first = body.iter().map(|row| row.label().0).min().unwrap_or(0);

    for (index, row) in body.iter().enumerate() {
        let cells = row.cells.len() - first;
        // An empty diagonal shortens the last row.
        if cells != size && (cells, index) != (size - 1, size - 1) {
            return Err(MatrixError::NotSquare { line: row.line, cells, rows: size });
        }
    }
    if size > REGIONS_MAX {
        return Err(MatrixError::TooManyRegions { line });
    }

    // Three rows of `from,to,latency` are square too, but the diagonal is not their minimum.
    let has_lowest_diagonal = body.iter().enumerate().all(|(index, row)| {
        let diagonal = number(row.cell(first + index));
        row.cells.iter().filter_map(|cell| number(cell)).all(|it| Some(it) >= diagonal)
    });
    let has_ids = |row: &Row| (first..first + 2).all(|it| row.cell(it).parse::<u32>().is_ok());
    let may_have_names =
        size == 3 && body.iter().all(has_ids) || counts_up(&body[0].cells[first + 1..]);
    if may_have_names && !has_lowest_diagonal {
        return Err(MatrixError::NumbersOrNames { line });
    }

    let columns: Vec<usize> = (first..first + size).collect();
    let mut layout = Layout::new(Form::Square, (1..=size).map(|it| it.to_string()).collect());
    let is_header = |row: &Row| row.cells.len() == first + size && !row.cell(0).starts_with('#');
    if let Some(header) = titles.last().filter(|row| is_header(row)) {
        layout.names = names(header, &columns)?;
        // Words between spaces may just as well be a title, so they remain a caption.
        layout.captions.push((header.line, header.cells.join(" ")));
        titles = &titles[..titles.len() - 1];
    }
    layout.add_captions(titles.iter().rev().chain(notes));

    body.iter().enumerate().for_each(|(from, row)| layout.add_row(from, row, &columns));
    Ok(layout)
}
