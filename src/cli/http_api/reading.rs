//! The routes that read messages and retained values.
//!
//! Each read is a new subscription. A message that arrives between two reads is therefore marked as
//! replayed, and no unnamed gap reports a sender that the node forgets between them. The cursor
//! carries the connectivity from one read to the next.
//!
//! A listing of values waits for any that is unknown. It fails with 503 at the timeout, or at once if
//! such a value exceeds the node's limits.

use std::io::Write;
use std::sync::Arc;
use std::time::Duration;

use gossip_node::http::{Request, Sent, SideDoor};
use gossip_node::runtime::{CATCH_UP_TIMEOUT, clock};
use gossip_node::{
    Error, HANG_UP_INTERVAL, Lifetime, Offered, Outlet, Reader, SharedPayloads, hang_up_interval,
};
use gossip_protocol::{Connectivity, Cursor, Item, StartAt};
use schemars::JsonSchema;
use serde_json::json;

use super::query::{DEFAULT_TIMEOUT, Query, body};
use super::reply::{self, Refusal, Reply, Status};
use super::{Api, pieces, until};
use crate::api;
use crate::cli::args::beginning::Beginning;
use crate::cli::args::topics::Topics;
use crate::cli::follow::cursor_format::{self, Contents, Since};
use crate::cli::render::escape;
use crate::cli::render::item::value_json;
use crate::cli::values::Lacking;

/// The least time that a read gives the node, and all that it waits with `from=now`.
const READ_TIME_MIN: Duration = Duration::from_millis(50);

/// A batch of a subscription.
#[derive(JsonSchema)]
#[expect(dead_code, reason = "`read` writes it in pieces")]
pub(super) struct Read {
    /// The next messages and gaps, and any change of connectivity; empty after the timeout.
    items: Vec<api::Followed>,
    /// The body of the next request. Save it once all items are handled.
    cursor: Contents,
    /// With `until=now`: whether the cursor has passed all messages that the node knew of at this read.
    #[serde(skip_serializing_if = "Option::is_none")]
    at_end: Option<bool>,
}

/// What a subscription selects, and where it begins.
struct Selection {
    topics: Topics,
    start: StartAt,
    since: Option<Since>,
    /// The connectivity that the client knows.
    caught_up: Option<bool>,
}

/// Lets the node's loop write a lone item to a stream, which saves a switch of threads.
#[derive(Debug, Default)]
struct StreamOutlet(SideDoor);

impl Outlet for StreamOutlet {
    fn offer(&self, item: Item) -> Offered {
        match self.0.write(pieces::line(&item)) {
            Sent::All => Offered::Taken,
            Sent::Part => Offered::Begun,
            Sent::Nothing => Offered::Refused(item),
        }
    }
}

fn reader(
    api: &Api,
    query: &Query,
    topics: &Topics,
    start: StartAt,
    since: Option<&Since>,
    lifetime: Lifetime,
) -> Result<Reader, Refusal> {
    until::check(query, &start)?;

    // The uptime of another host or boot means nothing here.
    let since = since
        .filter(|since| Some(&since.boot_id) == api.boot_id.as_ref())
        .map(|since| Duration::from_micros(since.uptime_us))
        .filter(|uptime| *uptime <= clock::uptime());
    let is_prefix = topics.topic_prefix.is_some();
    let topic = topics.start().cloned();
    let mut reader = api.node.shared_reader(
        &api.payloads,
        topic,
        is_prefix,
        (start, query.until),
        since,
        lifetime,
    )?;
    if query.connectivity {
        reader.report_connectivity();
    }
    Ok(reader)
}

fn connectivity_line(is_caught_up: bool) -> String {
    reply::json(&if is_caught_up { api::Followed::CaughtUp } else { api::Followed::CutOff })
}

pub(super) fn follow(api: &Api, query: &Query, request: &mut Request) -> Result<Reply, Refusal> {
    let start = match query.from {
        None => StartAt::Memory,
        Some(Beginning::Start) => StartAt::Beginning,
        Some(Beginning::Now) => StartAt::Now,
        Some(Beginning::Retained) => StartAt::Retained,
        Some(Beginning::Time(time)) => StartAt::Time(time),
    };
    let mut reader = reader(api, query, &query.topics, start, None, Lifetime::Stream)?;
    if query.until.is_some() {
        return until::stream(request, query.timeout, reader);
    }

    let stream = Arc::new(StreamOutlet::default());
    let outlet: Arc<dyn Outlet> = stream.clone();
    Reply::stream(request, query.timeout, |to, wait| {
        let (read, has_written) =
            to.wait_beside(&stream.0, || reader.read_beside(wait, Some(&outlet)))?;
        let (batch, shared) = read.ok_or(Error::Stopped)?;
        for item in &batch.items {
            pieces::write_line(to, item, &shared)?;
        }
        if let Some(state) = batch.connectivity {
            to.write_all(connectivity_line(state == Connectivity::CaughtUp).as_bytes())?;
        }
        Ok(has_written || !batch.items.is_empty() || batch.connectivity.is_some())
    })
}

pub(super) fn read(api: &Api, query: &Query, request: &mut Request) -> Result<Reply, Refusal> {
    let Selection { topics, start, since, caught_up } = selection(api, query, request)?;
    // Every read returns a cursor, even if it begins without one.
    until::check(query, &StartAt::Cursor(Cursor::default()))?;

    // Until it has a cursor for "now", a client would lose messages with its connection.
    let timeout = if start == StartAt::Now {
        Duration::ZERO
    } else {
        query.timeout.unwrap_or(DEFAULT_TIMEOUT)
    };
    let mut cursor =
        if let StartAt::Cursor(saved) = &start { saved.clone() } else { Cursor::default() };
    let mut reader = reader(api, query, &topics, start, since.as_ref(), Lifetime::Request)?;

    let began = clock::monotonic();
    let deadline = began + timeout.max(READ_TIME_MIN);
    let left = || deadline.since(clock::monotonic());
    let (mut items, mut shared) = (Vec::new(), SharedPayloads::new());
    let (change, is_at_end) = loop {
        let wait = left().min(hang_up_interval(clock::monotonic().since(began)));
        let (batch, payloads) = reader.read_shared(wait).ok_or(Error::Stopped)?;
        batch.items.iter().for_each(|item| cursor.advance(item));
        let is_at_end = batch.is_last();
        cursor.extend(batch.skipped);
        items.extend(batch.items);
        shared.extend(payloads);

        // The next request could not use what this one has loaded.
        let state = batch.connectivity.map(|state| state == Connectivity::CaughtUp);
        let change = state.filter(|_| state != caught_up);
        if change.is_none() && reader.has_loaded() {
            continue;
        }

        let has_news = !items.is_empty() || change.is_some() || is_at_end;
        // The check may take time, which a read that can be answered at once must not lose.
        let has_left =
            || began + HANG_UP_INTERVAL <= clock::monotonic() && request.client().has_left();
        if has_news || left().is_zero() || has_left() {
            break (change, is_at_end);
        }
    };
    drop(reader);

    let cursor = cursor_format::encode_with(&topics, &cursor, since.as_ref(), change.or(caught_up));
    Reply::in_pieces(request, |to| {
        write!(to, r#"{{"format":{},"items":["#, api::FORMAT)?;
        let mut separator = "";
        for item in &items {
            to.write_all(separator.as_bytes())?;
            pieces::write_item(to, item, &shared)?;
            separator = ",";
        }
        if let Some(is_caught_up) = change {
            write!(to, "{separator}{}", connectivity_line(is_caught_up).trim_end())?;
        }
        let at_end = query.until.map(|_| format!(r#","at_end":{is_at_end}"#)).unwrap_or_default();
        Ok(writeln!(to, r#"],"cursor":{}{at_end}}}"#, cursor.trim_end())?)
    })
}

fn selection(api: &Api, query: &Query, request: &mut Request) -> Result<Selection, Refusal> {
    let body = body(request, &api.documents, cursor_format::BYTES_MAX)?;
    let body = body.as_ref();
    let from = query.from.unwrap_or_default();
    if from == Beginning::Retained {
        return Err(Status::UNPROCESSABLE.refuse(
            "retained values have no cursor",
            "only GET /v1/messages takes from=retained",
        ));
    }

    if matches!(body.trim_ascii(), b"" | b"null") {
        let uptime_us = u64::try_from(clock::uptime().as_micros()).unwrap_or(0);
        let boot_id = api.boot_id.clone().filter(|_| from == Beginning::Now);
        let since = boot_id.map(|boot_id| Since { boot_id, uptime_us });
        // Only a subscription with a cursor dates it.
        let start = from.cursor().map_or(StartAt::Now, StartAt::Cursor);
        return Ok(Selection { topics: query.topics.clone(), start, since, caught_up: None });
    }

    let why = match cursor_format::decode_with(body) {
        Ok(((topics, ..), _)) if query.topics.start().is_some() && topics != query.topics => {
            format!("it follows {topics}, and has skipped all others")
        }
        Ok(((topics, cursor, since), caught_up)) => {
            let caught_up = caught_up.filter(|_| query.connectivity);
            return Ok(Selection { topics, start: StartAt::Cursor(cursor), since, caught_up });
        }
        Err(error) => error.to_string(),
    };
    Err(Status::UNPROCESSABLE.refuse("the body is not a usable cursor", why))
}

pub(super) fn retained(api: &Api, query: &Query, request: &mut Request) -> Result<Reply, Refusal> {
    let node = api.node.info()?.node;
    let timeout = query.timeout.unwrap_or(CATCH_UP_TIMEOUT);
    let unknown = || api.node.unknown_values(query.topics.start().cloned(), true);
    let check = |lacking: Lacking| {
        lacking.check(node, timeout).map_err(|error| Refusal(Status::UNAVAILABLE, Box::new(error)))
    };

    let mut has_waited = false;
    check(Lacking::wait(timeout, || {
        if std::mem::replace(&mut has_waited, true) && request.client().has_left() {
            return Err(Refusal::from(Error::NotCaughtUp));
        }
        let is_caught_up = api.node.wait_caught_up(Duration::ZERO).is_ok();
        let Lacking { is_cut_off, mut unknown } = Lacking::new(is_caught_up, unknown()?);
        // Waiting cannot bring a refused value, but catching up may bring one that replaces it.
        if !is_cut_off && let Some(topic) = unknown.refused.take() {
            unknown.topics = [topic].into();
            check(Lacking { is_cut_off, unknown: unknown.clone() })?;
        }
        Ok(Lacking { is_cut_off, unknown })
    })?)?;

    let empty = api::RetainedList {
        node,
        caught_up: true,
        unknown_topics: Vec::new(),
        retained_values: Vec::new(),
    };
    Reply::in_pieces(request, |to| {
        // The values are the document's last field.
        const END: &str = "]}\n";
        to.write_all(reply::json(&empty).trim_end_matches(END).as_bytes())?;

        let mut last = None;
        loop {
            let (values, shared) =
                api.node.retained_page(&api.payloads, query.topic(), last.clone())?;
            if values.is_empty() {
                break;
            }
            for value in values {
                if last.is_some() {
                    to.write_all(b",")?;
                }
                let json = escape::json(&json!(value_json(&value)));
                let payload = shared.get(&value.stamp).map(AsRef::as_ref);
                pieces::write(to, json.trim_end().as_bytes(), payload)?;
                last = Some(value.topic);
            }
        }

        // A value may have become unknown during the listing.
        check(Lacking { is_cut_off: false, unknown: unknown()? })?;
        Ok(to.write_all(END.as_bytes())?)
    })
}
