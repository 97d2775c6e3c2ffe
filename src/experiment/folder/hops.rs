//! `hop_times.csv`: one row per hop measured on processes. It has no header row, but may be given
//! one to reorder its columns.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use super::sheet::{self, Sheet};
use crate::experiment::case::Run;
use crate::experiment::error::{CellError, Error};
use crate::experiment::file::ExperimentFile;

pub(super) const NAME: &str = "hop_times.csv";
/// `message` is the run's number and the message's index, as in `3/0`.
const COLUMNS: [&str; 3] = ["case", "message", "hop_us"];

/// The durations of each message's hops.
pub(super) type Hops = BTreeMap<MessageKey, Vec<Duration>>;

/// Identifies a message within an experiment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct MessageKey {
    /// The index of its case.
    case: usize,
    /// The number of its run.
    run: u64,
    /// Its index within the run.
    index: u64,
}

fn row(key: MessageKey, micros: String) -> Vec<String> {
    vec![key.case.to_string(), format!("{}/{}", key.run, key.index), micros]
}

pub(super) fn rows(run: &Run) -> impl Iterator<Item = Vec<String>> {
    (0..).zip(&run.hop_times_us).flat_map(|(index, hops)| {
        let key = MessageKey { case: run.planned.case, run: run.planned.number, index };
        hops.iter().map(move |micros| row(key, micros.to_string()))
    })
}

/// The rows of those `hops` that belong to `runs`, which are sorted by number.
pub(super) fn table(hops: &Hops, runs: &[Run]) -> impl Iterator<Item = Vec<String>> {
    let is_complete = |number| runs.binary_search_by_key(&number, |it| it.planned.number).is_ok();
    let complete = hops.iter().filter(move |(key, _)| is_complete(key.run));
    complete.flat_map(|(key, hops)| hops.iter().map(|hop| row(*key, sheet::micros_cell(*hop))))
}

pub(super) fn read(folder: &Path, file: &ExperimentFile) -> Result<Hops, Error> {
    // Each process has a port, which bounds the size of an unknown topology.
    let sizes = file.cases.iter().map(|it| it.topology.known_nodes().unwrap_or(u16::MAX.into()));
    let nodes = sizes.max().unwrap_or(0);
    let bytes_max = sheet::bytes_max(file.message_count().saturating_mul(nodes.into()));

    let mut hops = Hops::new();
    let Some(mut sheet) = Sheet::open(folder.join(NAME), bytes_max, "message", &COLUMNS)? else {
        return Ok(hops);
    };
    let message = sheet.column("message")?;
    let hop = sheet.column("hop_us")?;

    sheet.for_each(|row| {
        let key = row.text(&message).and_then(|text| {
            let (run, index) = text.split_once('/')?;
            let planned = file.planned(run.parse().ok()?)?;
            Some(MessageKey { case: planned.case, run: planned.number, index: index.parse().ok()? })
        });
        let key = key.ok_or_else(|| row.error(&message, CellError::HopMessage))?;
        hops.entry(key).or_default().extend(row.micros(&hop)?);
        Ok(())
    })?;
    Ok(hops)
}

/// Groups the messages by case, and sorts the hops of each.
pub(super) fn by_case(hops: Hops) -> BTreeMap<usize, Vec<Vec<Duration>>> {
    let mut cases: BTreeMap<usize, Vec<Vec<Duration>>> = BTreeMap::new();
    for (key, mut hops) in hops.into_iter().filter(|(_, hops)| !hops.is_empty()) {
        hops.sort_unstable();
        cases.entry(key.case).or_default().push(hops);
    }
    cases
}
