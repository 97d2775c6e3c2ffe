//! Decides what the numbers of a table mean: their unit, and whether they are round trips.
//!
//! An option overrides a caption. Without either, they are one-way milliseconds.

use std::fmt;
use std::time::Duration;

use gossip_sim::topology::file::link_traits::parse_latency;

use super::column::LatencyColumn;
use super::heading::{LATENCY_WORDS, has_word, is_time_unit};
use super::layout::{Entry, Form, Layout};
use crate::experiment::release::Release;

const ROUND_TRIP_WORDS: [&str; 6] = ["rtt", "rtts", "ping", "roundtrip", "trip", "trips"];
/// Beside a round-trip word, these suggest that the times are already one-way.
const HALVED_WORDS: [&str; 4] = ["half", "halved", "divided", "not"];

/// What the user says about a table.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct TableOptions {
    pub(crate) round_trip: Option<bool>,
    /// The unit of bare numbers.
    pub(crate) unit: Option<&'static str>,
    /// The name of the column of latencies, or its number from 1.
    pub(crate) column: Option<String>,
    /// Whether the table is from a results folder. Release 0.1.2 accepted any name for a region or
    /// the latency column, and its folders must still resume.
    pub(crate) is_stored: bool,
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
    /// The number of zeros between different regions. Some data sets mean "not measured".
    pub(super) zeros: usize,
    /// The first line of latencies, if milliseconds were assumed but seconds are likelier.
    pub(crate) seconds_line: Option<usize>,
    /// A caption that mentions round trips, although one-way times were assumed.
    pub(crate) round_trip_line: Option<usize>,
    /// The first line with a latency in `m`, which is read as `ms`.
    pub(crate) ambiguous_unit_line: Option<usize>,
    /// Whether a note below the table changed the latencies. Release 0.1.1 ignored such notes.
    pub(crate) follows_note: bool,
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
        let between = bare().filter(|it| it.from != it.to);
        let values = between.filter_map(|it| parse_latency(&it.text, "ms"));
        let (small, large): (Vec<_>, Vec<_>) =
            values.filter(|it| !it.is_zero()).partition(|it| it.as_millis() == 0);
        let may_be_seconds = unit_basis == Basis::Assumed && small.len() > large.len();

        let first_line = layout.entries.first().map(|entry| entry.line);
        let ambiguous = layout.entries.iter().find(|it| it.text.trim_end().ends_with(['m', 'M']));
        let is_note = |basis| matches!(basis, Basis::Line(line) if Some(line) > first_line);
        let is_scaled = parse_latency("1", unit) != parse_latency("1", "ms");

        Self {
            form: layout.form,
            column: layout.column.clone(),
            unit: unit.into(),
            unit_basis: bare().next().map(|_| unit_basis),
            is_round_trip,
            direction_basis,
            diagonal: None,
            zeros: 0,
            seconds_line: first_line.filter(|_| may_be_seconds),
            round_trip_line: round_trip.filter(|_| direction_basis == Basis::Assumed),
            ambiguous_unit_line: ambiguous.map(|entry| entry.line),
            follows_note: is_round_trip && is_note(direction_basis)
                || is_scaled && is_note(unit_basis),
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

    /// Whether nothing says if the times are one-way or round trips.
    pub(crate) fn assumes_one_way(&self) -> bool {
        self.direction_basis == Basis::Assumed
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
        if let Some(latency) = self.diagonal {
            write!(f, ", {latency:?} within a region (default)")?;
        }

        match self.zeros {
            0 => Ok(()),
            1 => f.write_str(", 1 zero between regions"),
            zeros => write!(f, ", {zeros} zeros between regions"),
        }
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

fn says_one_way(caption: &str) -> bool {
    let caption = caption.to_lowercase().replace(['-', '_'], " ");
    caption.contains("one way") || caption.contains("oneway")
}

fn is_about_latencies(note: &str) -> bool {
    let subjects = ["latencies", "delays", "time", "times", "values", "numbers", "unit", "units"];
    note.split_whitespace().count() <= 3
        || [&subjects[..], &LATENCY_WORDS, &ROUND_TRIP_WORDS].iter().any(|it| has_word(note, it))
}

fn says_halved(caption: &str) -> bool {
    let squeezed = caption.to_lowercase().replace(' ', "");
    let has_division = ROUND_TRIP_WORDS.iter().any(|word| squeezed.contains(&format!("{word}/2")));
    has_division || has_word(caption, &HALVED_WORDS) && has_word(caption, &ROUND_TRIP_WORDS)
}

/// The unit in a caption such as `latency (µs)`, `latency_us` or `Times in seconds, one-way`.
fn unit_in(caption: &str) -> Option<&str> {
    let is_unit = |word: &str| !matches!(word, "US" | "n" | "m" | "M") && is_time_unit(word);
    let last = caption.trim_end_matches([')', ']', '.']).rsplit_once(['(', '[', '_', ' ']);
    let last = last.filter(|(before, unit)| {
        let rest = &caption[before.len()..];
        let is_plural = rest.starts_with("(s)")
            && before.ends_with(char::is_alphabetic)
            && !has_word(before, &LATENCY_WORDS)
            && !has_word(before, &["time"]);
        (!rest.starts_with(' ') || before.ends_with(" in")) && !is_plural && is_unit(unit)
    });

    last.map(|(_, unit)| unit).or_else(|| {
        let words = caption.split_whitespace();
        words.clone().zip(words.skip(1)).find_map(|(before, word)| {
            let unit = word.trim_matches(|c: char| c.is_ascii_punctuation());
            let is_marked =
                word.starts_with(['(', '[']) || has_word(before, &["in", "unit", "units"]);
            // Within a sentence, these are more likely something else.
            let is_clear = unit.chars().count() > 1 && !has_word(unit, &["us", "second"]);
            (is_marked && is_clear && is_unit(unit)).then_some(unit)
        })
    })
}
