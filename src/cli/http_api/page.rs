//! The answer to one `POST /v1/reads`.

use std::time::Duration;

use gossip_node::http::Request;
use gossip_node::runtime::clock;
use gossip_node::{Error, HANG_UP_INTERVAL, Reader, SharedPayloads, hang_up_interval};
use gossip_protocol::{Connectivity, Cursor, Item, Monotonic};
use schemars::JsonSchema;

use super::pieces;
use super::query::Query;
use super::reply::{self, Refusal, Reply};
use crate::api;
use crate::cli::follow::cursor_format::Contents;

/// The least time that a read gives the node, and all that it waits with `from=now`.
const READ_TIME_MIN: Duration = Duration::from_millis(50);

/// A batch of a subscription.
#[derive(JsonSchema)]
#[expect(dead_code, reason = "`Page::write` writes it in pieces")]
pub(super) struct Read {
    /// The next messages and gaps, and any change of connectivity; empty after the timeout.
    items: Vec<api::Followed>,
    /// The body of the next request. Save it once all items are handled.
    cursor: Contents,
    /// With `until=now`: whether the cursor has passed all messages that the node knew of at this read.
    #[serde(skip_serializing_if = "Option::is_none")]
    at_end: Option<bool>,
    /// With `consumer`: whether this worker gets the messages, or why not.
    #[serde(skip_serializing_if = "Option::is_none")]
    state: Option<api::WorkerState>,
}

/// How long a read waits for items.
#[derive(Clone, Copy)]
pub(super) struct Patience {
    began: Monotonic,
    deadline: Monotonic,
}

impl Patience {
    pub(super) fn new(timeout: Duration) -> Self {
        let began = clock::monotonic();
        Self { began, deadline: began + timeout.max(READ_TIME_MIN) }
    }

    /// Returns how long to wait before the client is checked again, which is zero at the timeout.
    pub(super) fn step(self) -> Duration {
        let now = clock::monotonic();
        self.deadline.since(now).min(hang_up_interval(now.since(self.began)))
    }

    /// The check may take time, which a read that can be answered at once must not lose.
    pub(super) fn has_client_left(self, request: &Request) -> bool {
        self.began + HANG_UP_INTERVAL <= clock::monotonic() && request.client().has_left()
    }
}

/// What a read has collected.
#[derive(Default)]
pub(super) struct Page {
    pub(super) items: Vec<Item>,
    shared: SharedPayloads,
    /// The cursor after the items.
    pub(super) cursor: Cursor,
    /// The connectivity that the client knows, and any change of it.
    known: Option<bool>,
    change: Option<bool>,
    is_at_end: bool,
}

impl Page {
    pub(super) fn new(cursor: Cursor, caught_up: Option<bool>) -> Self {
        Self { cursor, known: caught_up, ..Self::default() }
    }

    /// Waits for one batch, and also takes those that came with it, which the next request could not use.
    pub(super) fn fill(&mut self, reader: &mut Reader, wait: Duration) -> Result<(), Error> {
        loop {
            let (batch, payloads) = reader.read_shared(wait).ok_or(Error::Stopped)?;
            batch.items.iter().for_each(|item| self.cursor.advance(item));
            self.is_at_end = batch.is_last();
            self.cursor.extend(batch.skipped);
            self.items.extend(batch.items);
            self.shared.extend(payloads);

            let state = batch.connectivity.map(|state| state == Connectivity::CaughtUp);
            self.change = state.filter(|_| state != self.known);
            if self.change.is_some() || !reader.has_loaded() {
                return Ok(());
            }
        }
    }

    pub(super) fn has_news(&self) -> bool {
        !self.items.is_empty() || self.change.is_some() || self.is_at_end
    }

    /// Returns the connectivity that the client knows after this page.
    pub(super) fn caught_up(&self) -> Option<bool> {
        self.change.or(self.known)
    }

    /// Sends the page, with the text of its cursor.
    pub(super) fn write(
        &self,
        query: &Query,
        request: &mut Request,
        cursor: &str,
        state: Option<api::WorkerState>,
    ) -> Result<Reply, Refusal> {
        Reply::in_pieces(request, |to| {
            write!(to, r#"{{"format":{},"items":["#, api::FORMAT)?;
            let mut separator = "";
            for item in &self.items {
                to.write_all(separator.as_bytes())?;
                pieces::write_item(to, item, &self.shared)?;
                separator = ",";
            }
            if let Some(is_caught_up) = self.change {
                write!(to, "{separator}{}", connectivity_line(is_caught_up).trim_end())?;
            }

            write!(to, r#"],"cursor":{}"#, cursor.trim_end())?;
            if query.until.is_some() {
                write!(to, r#","at_end":{}"#, self.is_at_end)?;
            }
            if let Some(state) = state {
                write!(to, r#","state":{}"#, serde_json::json!(state))?;
            }
            Ok(writeln!(to, "}}")?)
        })
    }
}

pub(super) fn connectivity_line(is_caught_up: bool) -> String {
    reply::json(&if is_caught_up { api::Followed::CaughtUp } else { api::Followed::CutOff })
}
