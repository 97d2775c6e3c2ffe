//! `messages.csv`: one row per message, with the times at which it reached each coverage level.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use gossip_protocol::MessageId;
use gossip_sim::analysis::metrics::{Message, STEPS};

use super::Stored;
use super::runs;
use super::sheet::{self, Column, Row, Sheet};
use crate::experiment::case::Run;
use crate::experiment::error::{CellError, Error};
use crate::experiment::file::ExperimentFile;

pub(super) const NAME: &str = "messages.csv";
const FIELDS: [&str; 6] =
    ["run", "message", "sent_after_us", "reached", "nodes", "last_delivery_hop"];

/// A message of sentinel values, which stand for empty cells because the fields of a [`Message`]
/// are not optional. They are written back as empty cells.
fn unknown() -> Message {
    Message {
        id: MessageId::new(0, 0, 0),
        sent_after: Duration::MAX,
        reached: Message::UNKNOWN_COUNT,
        nodes: Message::UNKNOWN_COUNT,
        last_delivery_hop: u32::MAX,
        reached_after: [None; STEPS.len()],
    }
}

pub(super) fn header() -> Vec<String> {
    let steps = STEPS.map(|fraction| format!("time_to_{:.0}_us", fraction * 100.0));
    FIELDS.into_iter().map(String::from).chain(steps).collect()
}

pub(super) fn rows(run: &Run) -> impl Iterator<Item = Vec<String>> {
    fn cell<T: PartialEq>(value: T, unknown: T, format: impl Fn(T) -> String) -> String {
        if value == unknown { String::new() } else { format(value) }
    }
    let unknown = unknown();
    run.metrics.messages.iter().map(move |message| {
        let first = [
            run.planned.number.to_string(),
            cell(message.id, unknown.id, |id| id.to_string()),
            cell(message.sent_after, unknown.sent_after, sheet::micros_cell),
            cell(message.reached, unknown.reached, |count| count.to_string()),
            cell(message.nodes, unknown.nodes, |count| count.to_string()),
            cell(message.last_delivery_hop, unknown.last_delivery_hop, |hop| hop.to_string()),
        ];
        let steps = message.reached_after.map(|it| it.map_or(String::new(), sheet::micros_cell));
        first.into_iter().chain(steps).collect()
    })
}

/// Adds the messages to the runs in `stored`. Rows of other runs were written just before a crash.
pub(super) fn read(folder: &Path, file: &ExperimentFile, stored: &mut Stored) -> Result<(), Error> {
    let bytes_max = sheet::bytes_max(file.message_count());
    let Some(mut sheet) = Sheet::open(folder.join(NAME), bytes_max, "run", &[])? else {
        return Ok(());
    };

    let columns = header().into_iter().map(|name| sheet.column(&name));
    let columns = columns.collect::<Result<Vec<Column>, Error>>()?;
    // Excel omits empty cells at the end of some rows.
    sheet.allow_short_rows(&columns[FIELDS.len()..]);

    let mut ids = BTreeSet::new();
    let runs = &mut stored.runs;
    let outcome = sheet.for_each(|row| {
        let planned = runs::planned(row, &columns[0], file)?;
        let Ok(index) = runs.binary_search_by_key(&planned.number, |run| run.planned.number) else {
            return Ok(());
        };

        let message = parse(row, &columns)?;
        if message.id != unknown().id && !ids.insert((planned.number, message.id)) {
            return Err(row.error(&columns[1], CellError::RepeatedMessage));
        }

        let messages = &mut runs[index].metrics.messages;
        if messages.is_empty() {
            messages.reserve_exact(file.cases[planned.case].scenario.messages as usize);
        }
        messages.push(message);
        Ok(())
    })?;

    for run in runs {
        run.metrics.messages.sort_by_key(|message| message.sent_after);
    }
    stored.truncated.extend(outcome.truncated.flatten());
    sheet.report(&outcome, stored);
    Ok(())
}

fn parse(row: &Row, columns: &[Column]) -> Result<Message, Error> {
    let ([_, id, sent_after, reached, nodes, hop], steps) =
        columns.split_first_chunk().expect("the header starts with the fields");

    let mut message = unknown();
    if let Some(text) = row.text(id) {
        // A spreadsheet takes an id for a number, and may give it a decimal comma.
        let parsed = text.replace(',', ".").parse();
        message.id = parsed.map_err(|_| row.error(id, CellError::MessageId))?;
    }

    message.sent_after = row.micros(sent_after)?.unwrap_or(message.sent_after);
    message.reached = row.integer(reached)?.unwrap_or(message.reached);
    message.nodes = row.integer(nodes)?.unwrap_or(message.nodes);
    if message.has_counts() && message.reached > message.nodes {
        return Err(row.error(reached, CellError::OutOfRange));
    }

    if let Some(hops) = row.integer(hop)? {
        let hops = u32::try_from(hops).map_err(|_| row.error(hop, CellError::OutOfRange))?;
        message.last_delivery_hop = hops;
    }
    for (after, column) in message.reached_after.iter_mut().zip(steps) {
        *after = row.micros(column)?;
    }
    Ok(message)
}
