//! The routes that send and read messages and retained values.

use std::time::Duration;

use gossip_node::Reader;
use gossip_node::http::Request;
use gossip_node::runtime::{CATCH_UP_TIMEOUT, UNORDERED_WRITE, clock};
use gossip_protocol::{Cursor, MessageId, StartAt, Topic};
use schemars::JsonSchema;

use super::Api;
use super::query::{Query, body};
use super::reply::{Refusal, Reply, Status};
use crate::api;
use crate::cli::args::topics::Topics;
use crate::cli::follow::cursor_format::{self, Contents};
use crate::cli::render::item::{Lines, value_json};
use crate::cli::render::time::TimeZone;

const DEFAULT_TIMEOUT: Duration = Duration::from_secs(10);
/// The least time that a read gives the node, and all that it waits with `from=now`.
const READ_TIME_MIN: Duration = Duration::from_millis(50);

/// A batch of a subscription.
#[derive(JsonSchema)]
#[expect(dead_code, reason = "`read` writes it from its encoded parts, which is much faster")]
pub(super) struct Read {
    /// The next messages and gaps; empty after the timeout.
    items: Vec<api::Followed>,
    /// The body of the next request. Save it once all items are handled.
    cursor: Contents,
}

pub(super) fn send(api: &Api, query: &Query, request: &mut Request) -> Result<Reply, Refusal> {
    let (node, topic, payload) = (&api.node, query.topic(), body(request, api.message_bytes_max)?);
    match query.retain {
        true => confirmed(api, query, !payload.is_empty(), |time| {
            node.send_retained_timeout(topic, payload, time)
        }),
        false => confirmed(api, query, false, |time| node.send_timeout(topic, payload, time)),
    }
}

pub(super) fn clear(api: &Api, query: &Query, _: &mut Request) -> Result<Reply, Refusal> {
    confirmed(api, query, true, |time| api.node.clear_retained_timeout(query.topic(), time))
}

/// Sends, and waits for any replicas within the same timeout.
fn confirmed(
    api: &Api,
    query: &Query,
    sets_value: bool,
    send: impl FnOnce(Duration) -> Result<MessageId, gossip_node::Error>,
) -> Result<Reply, Refusal> {
    let timeout =
        query.timeout.unwrap_or(if sets_value { CATCH_UP_TIMEOUT } else { DEFAULT_TIMEOUT });
    let deadline = clock::monotonic() + timeout;
    let needs_stamp = sets_value && !query.topic().is_empty();
    let is_unordered =
        needs_stamp && !api.node.wait_for_stamp(query.replicas.is_some(), timeout)?;
    let was_running = !api.node.is_stopped();
    let id = send(deadline.since(clock::monotonic())).map_err(|error| match error {
        gossip_node::Error::Stopped if was_running => {
            Status::UNCERTAIN.refuse("the node did not answer", error)
        }
        error => error.into(),
    })?;
    let confirm = |wanted| api.node.confirm(id, wanted, deadline.since(clock::monotonic()));
    let replicas = query.replicas.map(confirm).transpose()?.map(|count| count as u64);
    Ok(Reply::of(&api::MessageSent {
        id: id.to_string(),
        replicas,
        warning: is_unordered.then_some(UNORDERED_WRITE),
    }))
}

fn reader(api: &Api, topics: &Topics, start: StartAt) -> Result<Reader, gossip_node::Error> {
    match &topics.topic_prefix {
        Some(prefix) => api.node.prefix_reader(prefix.as_str(), start),
        None => api.node.reader(topics.topic.as_ref().map(Topic::as_str), start),
    }
}

pub(super) fn follow(api: &Api, query: &Query, _: &mut Request) -> Result<Reply, Refusal> {
    let mut reader = reader(api, &query.topics, query.from.clone().unwrap_or(StartAt::Beginning))?;
    if query.connectivity {
        reader.report_connectivity();
    }
    let mut lines = Lines::new(true, TimeZone::UTC);
    Ok(Reply::stream(query.timeout, move |wait| {
        let (batch, mut text) = (reader.read(wait)?, Vec::new());
        batch.items.iter().for_each(|item| lines.push(&mut text, item));
        batch.connectivity.into_iter().for_each(|state| lines.push_connectivity(&mut text, state));
        Some(text)
    }))
}

pub(super) fn read(api: &Api, query: &Query, request: &mut Request) -> Result<Reply, Refusal> {
    let (topics, start) = beginning(query, &body(request, cursor_format::BYTES_MAX)?)?;
    // Until it has a cursor for "now", a client would lose messages with its connection.
    let timeout = if start == StartAt::Now {
        Duration::ZERO
    } else {
        query.timeout.unwrap_or(DEFAULT_TIMEOUT)
    };
    let mut cursor = if let StartAt::Cursor(it) = &start { it.clone() } else { Cursor::default() };
    let mut reader = reader(api, &topics, start)?;
    let deadline = clock::monotonic() + timeout.max(READ_TIME_MIN);
    let (mut lines, mut items) = (Lines::new(true, TimeZone::UTC), Vec::new());
    while items.is_empty() && clock::monotonic() < deadline {
        let batch =
            reader.read(deadline.since(clock::monotonic())).ok_or(gossip_node::Error::Stopped)?;
        for item in &batch.items {
            lines.push(&mut items, item);
            cursor.advance(item);
        }
        cursor.extend(batch.skipped);
    }
    let items = String::from_utf8_lossy(&items).trim_end().replace('\n', ",");
    let (format, cursor) = (api::FORMAT, cursor_format::encode(&topics, &cursor, None));
    let cursor = cursor.trim_end();
    Ok(Reply::Json(format!("{{\"format\":{format},\"items\":[{items}],\"cursor\":{cursor}}}\n")))
}

/// Returns what a read selects, and where it begins.
fn beginning(query: &Query, body: &[u8]) -> Result<(Topics, StartAt), Refusal> {
    let from = query.from.clone().unwrap_or(StartAt::Beginning);
    if from == StartAt::Retained {
        return Err(Status::UNPROCESSABLE.refuse(
            "retained values have no cursor",
            "only GET /v1/messages takes from=retained",
        ));
    }
    if matches!(body.trim_ascii(), b"" | b"null") {
        return Ok((query.topics.clone(), from));
    }
    let why = match cursor_format::decode(body) {
        Ok((topics, ..)) if query.topics.start().is_some() && topics != query.topics => {
            format!("it follows {topics}, and has skipped all others")
        }
        Ok((topics, cursor, _)) => return Ok((topics, StartAt::Cursor(cursor))),
        Err(error) => error.to_string(),
    };
    Err(Status::UNPROCESSABLE.refuse("the body is not a usable cursor", why))
}

pub(super) fn retained(api: &Api, query: &Query, _: &mut Request) -> Result<Reply, Refusal> {
    api.node.wait_caught_up(query.timeout.unwrap_or(CATCH_UP_TIMEOUT))?;
    let check = || match api.node.unknown_retained(query.topic())?.first() {
        Some(topic) => {
            let why = format!("the node lacks {}", Topics::explain_unknown(topic).0);
            Err(Status::UNAVAILABLE.refuse("cannot list all values", why))
        }
        None => Ok(()),
    };
    // A value may arrive or become unknown during the listing.
    check()?;
    let retained_values = api.node.retained(query.topic())?.iter().map(value_json).collect();
    check()?;
    let (node, unknown_topics) = (api.node.info()?.node, Vec::new());
    Ok(Reply::of(&api::RetainedList { node, caught_up: true, unknown_topics, retained_values }))
}
