//! One-way latencies between regions, read from a table.
//!
//! ```text
//! one-way, Europe, America        from,   to,      one-way        10  45
//! Europe,  10ms,   45ms           Europe, America, 45             45  20
//! America, 45ms,   20ms
//! ```
//!
//! [`rows`] splits the text into cells. [`layout`] finds the regions and their latencies in a
//! matrix, and [`pairs`] in a table with a row per pair. A [`Reading`] decides what the numbers
//! mean, and states it for the user.

use std::sync::Arc;
use std::time::Duration;

use gossip_sim::topology::file::link_traits::parse_latency;
use gossip_sim::topology::file::{Release, same_name};

use crate::experiment::text::{self, Text};

mod column;
mod error;
mod heading;
mod layout;
mod pair_rows;
mod pairs;
mod reading;
mod rows;
#[cfg(test)]
mod tests;

pub(crate) use error::MatrixError;
use error::quoted;
use layout::{Entry, Form, Layout};
pub(crate) use reading::{Reading, TableOptions};

/// The largest table, in bytes. It holds a row for each pair of regions with the longest names.
pub(crate) const BYTES_MAX: u64 = 16 << 20;
/// The longest region name. Results repeat it for every node.
const NAME_BYTES_MAX: usize = 100;
/// The most regions.
pub(super) const REGIONS_MAX: usize = 256;
/// The one-way latency within a region if the table has none: the simulator's default delay.
const DIAGONAL_DEFAULT: Duration = Duration::from_millis(1);

/// Named regions and the latencies between them.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct LatencyMatrix {
    pub(crate) names: Vec<String>,
    /// One-way, by sender and then receiver, in the order of `names`.
    pub(crate) latencies: Arc<[Vec<Duration>]>,
    /// How the table was read.
    pub(crate) reading: Reading,
}

impl LatencyMatrix {
    /// Parses a file. Fails if it is ambiguous, unless the options name an earlier release.
    pub(crate) fn decode(bytes: &[u8], options: &TableOptions) -> Result<Self, MatrixError> {
        if options.release <= Release::V0_1_9 {
            return Self::parse(&Text::decode(bytes.to_vec()).content, options);
        }

        // Ambiguity is checked last, or else `parse` would go on to a layout that fits by chance.
        let mut matrix = Self::parse(&text::decode(bytes, options.encoding, BYTES_MAX)?, options)?;
        let ambiguity = matrix.reading.ambiguity.take();
        ambiguity.filter(|_| options.release == Release::Current).map_or(Ok(matrix), Err)
    }

    /// Parses a table of any form, with any common separator.
    fn parse(text: &str, options: &TableOptions) -> Result<Self, MatrixError> {
        if !rows::fits(text) {
            return Err(MatrixError::TooLarge);
        }

        let mut first_error = None;
        // A lone region needs no latency, but names that contain a separator can resemble one.
        let mut without_latencies = None;
        for separator in rows::SEPARATORS {
            let mut rows = rows::split(text, separator);
            layout::put_names_first(&mut rows);
            // The most distinctive form is first.
            let pairs = pairs::find(&rows, separator == b' ', options);
            let matrices = [layout::find_matrix, layout::find_square].into_iter();
            for layout in pairs.into_iter().chain(matrices.filter_map(|find| find(&rows))) {
                if layout.as_ref().is_ok_and(|it| hides(it, first_error.as_ref(), separator)) {
                    continue;
                }

                let has_latencies =
                    layout.as_ref().is_ok_and(|it| it.entries.iter().any(Entry::is_given));
                match layout.and_then(|layout| Self::from_layout(layout, options)) {
                    Ok(matrix) if has_latencies => return Ok(matrix),
                    Ok(matrix) => without_latencies = without_latencies.or(Some(matrix)),
                    Err(error) => first_error = first_error.or(Some(error)),
                }
            }

            // Another separator could hide one of the columns, and so choose for the user.
            if matches!(first_error, Some(MatrixError::LatencyColumn { .. })) {
                break;
            }
        }
        without_latencies.ok_or(first_error.unwrap_or(MatrixError::NoTable))
    }

    /// The index of the region with this name.
    pub(crate) fn region(&self, name: &str) -> Option<usize> {
        self.names.iter().position(|it| same_name(it, name))
    }

    /// The lowest and the highest latency.
    pub(crate) fn range(&self) -> (Duration, Duration) {
        let all = || self.latencies.iter().flatten().copied();
        (all().min().unwrap_or_default(), all().max().unwrap_or_default())
    }

    fn from_layout(layout: Layout<'_>, options: &TableOptions) -> Result<Self, MatrixError> {
        let long = layout.names.iter().zip(&layout.lines).find(|it| it.0.len() > NAME_BYTES_MAX);
        if let Some((name, &line)) = long.filter(|_| options.release > Release::V0_1_9) {
            return Err(MatrixError::LongName { line, name: quoted(name) });
        }
        if options.column.is_some() && layout.column.is_none() {
            let line = layout.lines.iter().copied().min().unwrap_or(1);
            return Err(MatrixError::ColumnOfMatrix { line });
        }

        let mut reading = Reading::of(&layout, options);
        let mut given = one_way_latencies(&layout, &reading)?;
        if options.release > Release::V0_1_9 {
            clear_triangle_of_zeros(&mut given);
            reading.ambiguity = reading.ambiguity.or_else(|| unclear_zero(&layout, &given));
        }

        let count = layout.names.len();
        let between = (0..count).flat_map(|from| {
            let others = given[from].iter().enumerate().filter(move |(to, _)| *to != from);
            others.filter_map(|(_, latency)| *latency)
        });
        let diagonal = between.fold(DIAGONAL_DEFAULT, Duration::min);
        reading.diagonal = (0..count).any(|it| given[it][it].is_none()).then_some(diagonal);

        let cell = |from: usize, to: usize| {
            let latency = given[from][to].or(given[to][from]).or((from == to).then_some(diagonal));
            latency.ok_or_else(|| MatrixError::MissingLatency {
                line: layout.lines[from],
                from: quoted(&layout.names[from]),
                to: quoted(&layout.names[to]),
                layout: reading.layout(),
            })
        };
        let row = |from| (0..count).map(|to| cell(from, to)).collect();
        let latencies = (0..count).map(row).collect::<Result<_, _>>()?;
        Ok(Self { names: layout.names, latencies, reading })
    }
}

/// Whether a layout fits only by chance, and would hide the mistake that an earlier one found.
fn hides(layout: &Layout<'_>, error: Option<&MatrixError>, separator: u8) -> bool {
    match (layout.form, error) {
        // A note such as `Measured in 2024` is not a table of one pair.
        (Form::Pairs, Some(_)) => layout.entries.len() == 1,
        // Numbered pairs may have as many rows as columns. Between spaces, a header may be a title.
        (Form::Square, Some(MatrixError::LatencyColumn { example: Some(_), .. })) => {
            separator != b' '
        }
        _ => false,
    }
}

/// If one side of the diagonal has only zeros, they stand for empty cells: `numpy.triu` and
/// spreadsheets fill a triangular table in this way.
fn clear_triangle_of_zeros(given: &mut [Vec<Option<Duration>>]) {
    let count = given.len();
    let lower = (0..count).flat_map(|from| (0..from).map(move |to| (from, to)));
    let upper = lower.clone().map(|(from, to)| (to, from));

    for triangle in [lower.collect::<Vec<_>>(), upper.collect()] {
        if triangle.iter().all(|&(from, to)| given[from][to].is_none_or(|it| it.is_zero())) {
            for (from, to) in triangle {
                // Without a number opposite, the zero is all that the table says.
                given[from][to] = given[from][to].filter(|_| given[to][from].is_none());
            }
        }
    }
}

/// Finds a bare zero between two regions. Data sets write that for a probe that failed.
fn unclear_zero(layout: &Layout<'_>, given: &[Vec<Option<Duration>>]) -> Option<MatrixError> {
    let &Entry { from, to, line, .. } = layout.entries.iter().find(|entry| {
        entry.from != entry.to
            && given[entry.from][entry.to] == Some(Duration::ZERO)
            && entry.is_given()
            && parse_latency(&entry.text, "").is_none()
    })?;
    let [from, to] = [from, to].map(|region| quoted(&layout.names[region]));
    Some(MatrixError::Zero { line, from, to })
}

/// The latencies that the table gives, by sender and then receiver.
fn one_way_latencies(
    layout: &Layout<'_>,
    reading: &Reading,
) -> Result<Vec<Vec<Option<Duration>>>, MatrixError> {
    let names = &layout.names;
    let mut given = vec![vec![None; names.len()]; names.len()];
    for &Entry { from, to, line, ref text } in layout.entries.iter().filter(|it| it.is_given()) {
        let Some(latency) = parse_latency(text, &reading.unit) else {
            return Err(MatrixError::Latency { line, text: quoted(text) });
        };
        let latency = if reading.is_round_trip { latency / 2 } else { latency };
        if given[from][to].replace(latency).is_some_and(|earlier| earlier != latency) {
            let from = quoted(&names[from]);
            let to = quoted(&names[to]);
            return Err(MatrixError::RepeatedPair { line, from, to });
        }
    }
    Ok(given)
}
