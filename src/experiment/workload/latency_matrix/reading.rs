//! Decides what the numbers of a table mean: their unit, and whether they are round trips.
//!
//! An option overrides a caption. Without either, the unit is milliseconds, and the table is
//! refused unless it is the input of stored runs, which took it for one-way times.

use std::fmt;
use std::time::Duration;

use gossip_sim::topology::file::latency_name::{
    BareLatencies, LATENCY_WORDS, ROUND_TRIP_WORDS, has_word, says_halved, says_one_way, unit_in,
};
use gossip_sim::topology::file::link_traits::{decimal_mark, parse_latency};
use gossip_sim::topology::file::{Encoding, Release};

use super::column::LatencyColumn;
use super::error::{MatrixError, quoted};
use super::layout::{Entry, Form, Layout};

/// What the user says about a table or, without one, about the latencies of a topology file.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct TableOptions {
    pub(crate) round_trip: Option<bool>,
    /// The unit of bare numbers.
    pub(crate) unit: Option<&'static str>,
    /// The name of the column of latencies, or its number from 1.
    pub(crate) column: Option<String>,
    /// The encoding of a file that is not UTF-8.
    pub(crate) encoding: Option<Encoding>,
    /// The release whose rules apply.
    pub(crate) release: Release,
}

/// How a table was read. It displays as `matrix, in ms (assumed), round trips halved (line 1)`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Reading {
    form: Form,
    /// Present in a table with a row per pair.
    pub(crate) column: Option<LatencyColumn>,
    /// The unit of bare numbers.
    pub(super) unit: String,
    /// `None` if there are no bare numbers.
    unit_basis: Option<Basis>,
    pub(super) is_round_trip: bool,
    direction_basis: Basis,
    /// The latency that fills the empty cells of the diagonal, if it has any.
    pub(super) diagonal: Option<Duration>,
    /// The first reason to refuse the table, unless it is the input of stored runs.
    pub(super) ambiguity: Option<MatrixError>,
}

/// What a decision rests on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Basis {
    Option,
    /// The caption on this line.
    Line(usize),
    Assumed,
}

impl Reading {
    pub(super) fn of(layout: &Layout<'_>, options: &TableOptions) -> Self {
        let is_above = |line: usize| layout.lines.iter().all(|first| line < *first);
        let reads_notes = options.release > Release::V0_1_1;
        let captions = || layout.captions.iter().filter(|(line, _)| reads_notes || is_above(*line));
        // A note below the table may give the unit of something else, such as a timeout.
        let named = captions()
            .filter(|(line, text)| is_above(*line) || is_about_latencies(text))
            .find_map(|(line, text)| Some((unit_in(text)?, Basis::Line(*line))));
        let given = options.unit.map(|unit| (unit, Basis::Option));
        let (unit, unit_basis) = given.or(named).unwrap_or(("ms", Basis::Assumed));

        let line_of = |says: fn(&str) -> bool| captions().find(|it| says(&it.1)).map(|it| it.0);
        let round_trip = line_of(|text| has_word(text, &ROUND_TRIP_WORDS));
        let one_way = line_of(says_one_way);
        let (is_round_trip, direction_basis) = match (options.round_trip, round_trip, one_way) {
            (Some(is_round_trip), ..) => (is_round_trip, Basis::Option),
            (None, Some(line), None) if line_of(says_halved).is_none() => (true, Basis::Line(line)),
            (None, None, Some(line)) => (false, Basis::Line(line)),
            _ => (false, Basis::Assumed),
        };

        let is_bare = |it: &&Entry<'_>| it.is_given() && parse_latency(&it.text, "").is_none();
        let bare = || layout.entries.iter().filter(is_bare);
        let mut between = BareLatencies::default();
        bare().filter(|it| it.from != it.to).for_each(|it| between.add(&it.text));

        let first_line = layout.entries.first().map(|entry| entry.line);
        let in_m = layout.entries.iter().find(|it| it.text.trim_end().ends_with(['m', 'M']));
        let with_mark =
            |mark| layout.entries.iter().find(|it| decimal_mark(&it.text) == Some(mark));
        let ambiguity = match (first_line.zip(between.doubt()), in_m) {
            _ if let (Some(point), Some(_)) = (with_mark('.'), with_mark(',')) => {
                Some(MatrixError::DecimalMarks { line: point.line })
            }
            (Some((line, doubt)), _) if unit_basis == Basis::Assumed => {
                Some(MatrixError::Unit { line, doubt })
            }
            (_, Some(it)) => Some(MatrixError::Latency { line: it.line, text: quoted(&it.text) }),
            _ if direction_basis == Basis::Assumed => {
                Some(MatrixError::Direction { caption: round_trip })
            }
            _ => None,
        };

        Self {
            form: layout.form,
            column: layout.column.clone(),
            unit: unit.into(),
            unit_basis: bare().next().map(|_| unit_basis),
            is_round_trip,
            direction_basis,
            diagonal: None,
            ambiguity,
        }
    }

    /// The form of the table, and its column of latencies if it has one.
    pub(super) fn layout(&self) -> String {
        match (&self.column, self.form) {
            (Some(column), _) => format!("one row per pair, column {}", column.label),
            (None, Form::Square) => "matrix without row names".into(),
            (None, _) => "matrix".into(),
        }
    }
}

impl fmt::Display for Reading {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.layout())?;
        match self.unit_basis {
            Some(basis) => write!(f, ", in {}{basis}", self.unit)?,
            None => f.write_str(", units in the cells")?,
        }

        let direction = if self.is_round_trip { "round trips halved" } else { "one-way" };
        write!(f, ", {direction}{}", self.direction_basis)?;
        self.diagonal.map_or(Ok(()), |it| write!(f, ", {it:?} within a region (default)"))
    }
}

impl fmt::Display for Basis {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Option => Ok(()),
            Self::Line(line) => write!(f, " (line {line})"),
            Self::Assumed => f.write_str(" (assumed)"),
        }
    }
}

fn is_about_latencies(note: &str) -> bool {
    let subjects = ["latencies", "delays", "time", "times", "values", "numbers", "unit", "units"];
    note.split_whitespace().count() <= 3
        || [&subjects[..], &LATENCY_WORDS, &ROUND_TRIP_WORDS].iter().any(|it| has_word(note, it))
}
