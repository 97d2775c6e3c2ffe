//! `runs.csv`: one row per run, with its seed, its case's axis values, its metrics and its version.
//!
//! Only the `run` column is required, because the number of a run determines its case and seed.
//! The axis values are never read back: spreadsheets turn `1-8` into a date and `10%` into 0.1.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::path::Path;

use gossip_sim::analysis::run_metrics::{RunMetrics, Unit, metrics};

use super::Stored;
use super::sheet::{self, Column, Row, Sheet};
use crate::experiment::case::{Case, PlannedRun, Run};
use crate::experiment::error::{CellError, Error};
use crate::experiment::file::ExperimentFile;

pub(super) const NAME: &str = crate::experiment::file::RUNS;
const VERSION: &str = "version";
const VERSION_BYTES_MAX: usize = 64;

/// The header and the rows of these runs.
pub(super) fn table(
    axes: &[String],
    cases: &[Case],
    runs: &[Run],
) -> impl Iterator<Item = Vec<String>> {
    let first = ["run", "seed"].into_iter().chain(axes.iter().map(String::as_str));
    let header = first
        .chain(metrics().map(|figure| figure.name))
        .chain([VERSION])
        .map(sheet::text_cell)
        .collect();
    std::iter::once(header).chain(runs.iter().map(|run| row(&cases[run.planned.case], run)))
}

pub(super) fn row(case: &Case, run: &Run) -> Vec<String> {
    let first = [run.planned.number, run.planned.seed].map(|number| number.to_string());
    let labels = case.values.iter().map(|value| sheet::text_cell(value));
    // `to_string` round-trips every `f64`.
    let values = run.metrics.values().map(|it| it.map_or(String::new(), |it| it.to_string()));
    let version = run.version.as_deref().unwrap_or_default().into();
    first.into_iter().chain(labels).chain(values).chain([version]).collect()
}

/// Reads the runs, without their messages. They have `implied_version` if the table has none.
pub(super) fn read(
    folder: &Path,
    file: &ExperimentFile,
    implied_version: Option<&'static str>,
    stored: &mut Stored,
) -> Result<(), Error> {
    let label_bytes = |case: &Case| case.values.iter().map(String::len).sum::<usize>() as u64;
    let labels = file.cases.iter().map(label_bytes).sum::<u64>() * u64::from(file.seeds);
    let bytes_max = sheet::bytes_max(file.run_count() as u64) + labels;
    let Some(mut sheet) = Sheet::open(folder.join(NAME), bytes_max, "run", &[])? else {
        return Ok(());
    };

    let number = sheet.column("run")?;
    let seed = sheet.column("seed")?;
    let columns = metrics().map(|figure| Ok((figure, sheet.column(figure.name)?)));
    let columns = columns.collect::<Result<Vec<_>, Error>>()?;
    let versions = sheet.text_column(VERSION);
    sheet.ignore(&file.axes);

    // The index of each run in `stored.runs`, by number.
    let mut indices = BTreeMap::new();
    let runs = &mut stored.runs;
    let outcome = sheet.for_each(|row| {
        let planned = planned(row, &number, file)?;
        check_seed(row, &seed, planned.seed)?;

        let values =
            columns.iter().map(|(it, column)| Ok((it.name, row.number(column, range(it.unit))?)));
        let values = values.collect::<Result<BTreeMap<_, _>, Error>>()?;
        let metrics = RunMetrics::from_values(|name| values.get(name).copied().flatten());
        let version = match &versions {
            Some(column) => row.text(column).and_then(version).map(Cow::Owned),
            None => implied_version.map(Cow::Borrowed),
        };

        let index = *indices.entry(planned.number).or_insert(runs.len());
        match runs.get(index) {
            None => runs.push(Run {
                planned,
                metrics,
                shortfall: None,
                hop_times_us: Vec::new(),
                version,
            }),
            Some(earlier) if earlier.metrics == metrics => {}
            Some(_) => return Err(row.error(&number, CellError::RepeatedRun)),
        }
        Ok(())
    })?;

    stored.runs.sort_unstable_by_key(|run| run.planned.number);
    stored.has_truncated_run = outcome.truncated.is_some();
    sheet.report(&outcome, stored);
    Ok(())
}

/// The version in a cell, unless it holds anything else. The result needs no escaping.
fn version(cell: &str) -> Option<String> {
    // Converting a file to decimal commas may have replaced every point.
    let text = cell.replace(',', ".");
    let is_version = text.len() <= VERSION_BYTES_MAX
        && text.starts_with(|c: char| c.is_ascii_digit())
        && text.chars().all(|c| c.is_ascii_alphanumeric() || ".-+ ".contains(c));
    is_version.then_some(text)
}

/// The run that a row belongs to.
pub(super) fn planned(
    row: &Row,
    column: &Column,
    file: &ExperimentFile,
) -> Result<PlannedRun, Error> {
    let planned = row.integer(column)?.and_then(|number| file.planned(number));
    planned.ok_or_else(|| row.error(column, CellError::UnknownRun { runs: file.run_count() }))
}

/// Another seed means that digits were lost, or that the row is from elsewhere.
fn check_seed(row: &Row, column: &Column, expected: u64) -> Result<(), Error> {
    match row.integer(column) {
        Ok(seed) if seed.is_none_or(|seed| seed == expected) => Ok(()),
        _ => Err(row.error(column, CellError::Seed { expected })),
    }
}

/// The values that a metric can have. Redundancy is the only one that can be negative.
fn range(unit: Unit) -> RangeInclusive<f64> {
    match unit {
        Unit::Share => 0.0..=1.0,
        Unit::Time => 0.0..=sheet::NUMBER_MAX,
        Unit::Number(_) => -1.0..=sheet::NUMBER_MAX,
    }
}
