//! `POST /v1/reads` for a worker of a named consumer.
//!
//! The cursor names the worker, and posting it acknowledges the items before it. The read itself begins at the
//! consumer's position, so a worker that has no cursor goes on where the last one stopped.

use std::time::Duration;

use gossip_node::consumers::{Ack, CheckIn, Duty, Shift};
use gossip_node::http::Request;
use gossip_node::runtime::clock;
use gossip_node::{Error, Lifetime, Reader};
use gossip_protocol::{Cursor, StartAt};

use super::Api;
use super::page::{Page, Patience};
use super::query::{DEFAULT_TIMEOUT, Query};
use super::reply::{Refusal, Reply};
use super::selection::{Selection, reader};
use crate::api::WorkerState;
use crate::cli::follow::cursor_format::{self, Hex, ReadState, Worker};

const DEFAULT_LEASE: Duration = Duration::from_secs(60);
/// Items are returned only if the node has confirmed the shift this recently.
const DUTY_AGE_MAX: Duration = Duration::from_millis(100);

pub(super) fn read(
    api: &Api,
    query: &Query,
    request: &mut Request,
    name: &str,
    selection: Selection,
) -> Result<Reply, Refusal> {
    let posted = selection.state.worker.clone();
    let posted_cursor = match &selection.start {
        StartAt::Cursor(cursor) if posted.is_some() => cursor.clone(),
        _ => Cursor::default(),
    };

    let lease = if query.leave { Duration::ZERO } else { query.lease.unwrap_or(DEFAULT_LEASE) };
    let start = query.from.unwrap_or_default().start_at();
    let mut check_in =
        CheckIn::new(name, (&selection.topics).into(), start, lease).map_err(Error::from)?;
    check_in.ignores_partitions = query.ignore_partitions;
    if let Some(Worker { id, generation, had_items: has_handled, .. }) = posted {
        let positions = posted_cursor.entries().collect();
        check_in.worker = id.0;
        check_in.ack = generation.map(|Hex(generation)| Ack { generation, positions, has_handled });
    }

    let id = Hex(check_in.worker);
    let worker =
        |generation, had_items| Worker { consumer: name.into(), id, generation, had_items };
    let answer = await_page(api, query, request, &selection, check_in).and_then(|outcome| {
        let (page, worker, state) = match outcome {
            Outcome::Read(mut page, shift) => {
                let worker = worker(Some(Hex(shift.generation)), !page.items.is_empty());
                page.items.retain(|item| !shift.skips(item));
                (*page, worker, WorkerState::Active)
            }
            // The node may have been unable to save the posted cursor, so it stays.
            Outcome::Waits(state) => {
                let page = Page::new(posted_cursor, selection.state.caught_up);
                (page, posted.unwrap_or_else(|| worker(None, false)), state)
            }
        };

        let read_state = ReadState { caught_up: page.caught_up(), worker: Some(worker) };
        let cursor = cursor_format::encode_with(&selection.topics, &page.cursor, None, read_state);
        page.write(query, request, &cursor, Some(state))
    });

    // A client that has no answer has no items either, and may not even know its id.
    answer.inspect_err(|_| api.node.on_worker_lost(name.into(), id.0))
}

enum Outcome {
    Read(Box<Page>, Shift),
    Waits(WorkerState),
}

/// Waits for the worker's turn and then for items, until the timeout.
fn await_page(
    api: &Api,
    query: &Query,
    request: &Request,
    selection: &Selection,
    mut check_in: CheckIn,
) -> Result<Outcome, Refusal> {
    let patience = Patience::new(query.timeout.unwrap_or(DEFAULT_TIMEOUT));
    let mut reading: Option<(Reader, Page)> = None;

    loop {
        check_in.wait = if reading.is_some() { Duration::ZERO } else { patience.step() };
        let duty = api.node.check_in(CheckIn { ack: check_in.ack.take(), ..check_in.clone() })?;
        let checked_at = clock::monotonic();
        check_in.knows = Some(duty.standing());

        match duty {
            Duty::Wait(state) if query.leave || patience.step().is_zero() => {
                return Ok(Outcome::Waits(state.into()));
            }
            Duty::Wait(_) => reading = None,
            Duty::Work(mut shift) => {
                let is_new = shift.cursor.is_some();
                let (mut reader, mut page) = match (shift.cursor.take(), reading.take()) {
                    (None, Some(reading)) => reading,
                    (cursor, _) => open(api, query, selection, cursor.unwrap_or_default())?,
                };
                let had_page = page.has_news() || (!is_new && patience.step().is_zero());
                if !had_page {
                    page.fill(&mut reader, patience.step().max(DUTY_AGE_MAX / 2))?;
                }

                // After a wait, another check-in confirms the shift and begins the lease anew.
                let is_done = page.has_news() || patience.step().is_zero();
                if is_done && (had_page || clock::monotonic().since(checked_at) < DUTY_AGE_MAX) {
                    return Ok(Outcome::Read(Box::new(page), shift));
                }
                reading = Some((reader, page));
            }
        }

        if patience.has_client_left(request) {
            return Err(Error::ClientLeft.into());
        }
    }
}

fn open(
    api: &Api,
    query: &Query,
    selection: &Selection,
    cursor: Cursor,
) -> Result<(Reader, Page), Refusal> {
    let start = StartAt::Cursor(cursor.clone());
    let reader = reader(api, query, &selection.topics, start, None, Lifetime::Request)?;
    Ok((reader, Page::new(cursor, selection.state.caught_up)))
}
