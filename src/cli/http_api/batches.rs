//! `POST /v1/lines`: the pipe of `send-message N -`, for a batch of lines in one request.
//!
//! Its clients are log shippers, which read only the status: they drop a batch after a 4xx, and repeat
//! all of it after a 5xx. So the route refuses as little as it can, sends nothing that cannot be
//! confirmed, and does not give up on a batch that is making progress.
//!
//! Unlike in a pipe, lines may be any bytes. A leading byte order mark is skipped, and other clients'
//! messages may come between the lines. Lines are confirmed while later ones are sent, so a batch may
//! exceed the retention. A client that hangs up ends its batch.
//!
//! These refusals send nothing: 413 for a body or line that is too long, 415 for a `Content-Encoding`,
//! 422 for a body without a line, and 503 if the members were too few or the node took no line.

use std::iter;
use std::sync::Arc;
use std::time::Duration;

use gossip_node::http::{Body, Request};
use gossip_node::runtime::clock;
use gossip_node::send::{SendRequest, Sent, Timeout};
use gossip_node::{Error, Payloads, Refused};
use schemars::JsonSchema;
use serde::Serialize;

use super::Api;
use super::query::{DEFAULT_TIMEOUT, Query, body};
use super::reply::{self, Refusal, Reply, Status};
use crate::api::{self, Document};
use crate::cli::lines;
use crate::cli::render::{count, time};

const BODY_BYTES_MAX: usize = 16 << 20;

/// The error of a batch that may be partly sent.
#[derive(Debug, Serialize, JsonSchema)]
pub(super) struct LinesUnfinished {
    #[serde(flatten)]
    failure: api::Failure,
    /// The number of messages that were sent, from the first line on, not counting empty lines. If the node did not answer, `why`
    /// says that there may be more.
    count: u64,
    /// How many of those, from the first on, have their replicas and are as safe as after a success.
    confirmed: u64,
    /// The id of the first message; null if there was none.
    first: Option<String>,
    /// The id of the last message; null if there was none.
    last: Option<String>,
}

impl Document for LinesUnfinished {}

pub(super) fn send(api: &Api, query: &Query, request: &mut Request) -> Result<Reply, Refusal> {
    // The body is read even for a refusal, which keeps the connection open.
    let body = body(request, &api.uploads, BODY_BYTES_MAX)?;
    check_encoding(request)?;
    let total = count_lines(body.as_ref(), api.message_bytes_max)?;

    let batch = SendRequest {
        timeout: query.timeout.map_or(Timeout::Stalled(DEFAULT_TIMEOUT), Timeout::After),
        ..query.send_request()
    };

    let began = clock::monotonic();
    let mut sent = api.node.submit(batch.with(parts(body)), Some(&request.client()), None);
    match sent.error.take() {
        None => Ok(Reply::of(&summary(&sent, query, clock::monotonic().since(began)))),
        Some(error) => unfinished(sent, error, total),
    }
}

/// Returns the lines of a body, which is released as soon as the last has been accepted.
fn parts(body: Body) -> impl Iterator<Item = Payloads> {
    let body = Arc::new(body);
    let mut position = lines::Position::default();
    iter::from_fn(move || {
        let mut ranges = iter::from_fn(|| Some(position.next((*body).as_ref())?.1));
        Payloads::next_slices(&body, &mut ranges)
    })
}

fn check_encoding(request: &Request) -> Result<(), Refusal> {
    let is_plain = |name: &str| name.is_empty() || name.eq_ignore_ascii_case("identity");
    if request.headers("content-encoding").all(is_plain) {
        return Ok(());
    }
    let why = "the request has a Content-Encoding, and compressed bytes have no lines";
    Err(Status::UNSUPPORTED_ENCODING.refuse("cannot split the body into lines", why))
}

/// Counts the messages in a body, unless one of them would be refused.
fn count_lines(body: &[u8], bytes_max: usize) -> Result<u64, Refusal> {
    let mut messages = 0;
    for (number, range) in lines::split(body) {
        if range.len() > bytes_max {
            let why = format!("it is {} bytes long, but the limit is {bytes_max}", range.len());
            let next = "nothing was sent; fix the line, and send the batch again";
            return Err(Status::TOO_LARGE
                .advising(next)
                .refuse(format!("cannot send line {number}"), why));
        }
        messages += 1;
    }

    if messages == 0 {
        return Err(Status::UNPROCESSABLE.refuse("nothing to send", "the body has no line"));
    }
    Ok(messages)
}

fn summary(sent: &Sent, query: &Query, took: Duration) -> api::LinesSent {
    let (first, last) = sent.ends.expect("a batch has at least one line");
    api::LinesSent {
        node: first.origin.node,
        count: sent.count,
        first: Some(first.to_string()),
        last: Some(last.to_string()),
        elapsed_us: time::micros(took),
        rate: sent.count as f64 / took.as_secs_f64().max(1e-6),
        replicas: query.replicas.map(|_| sent.confirmed.replicas as u64),
        unknown_lines: Vec::new(),
    }
}

/// Reports the failure of a batch of `total` messages.
fn unfinished(mut sent: Sent, error: Error, total: u64) -> Result<Reply, Refusal> {
    if let Error::Storage(failure) = &error {
        sent.add(&failure.ids);
    }

    let cause = match error {
        _ if sent.is_uncertain => format!("{error}, and may have sent more lines"),
        // Nothing was sent, which the usual statuses say.
        _ if sent.count == 0 => return Err(error.into()),
        Error::Refused(Refused::Full) => "the timeout passed before the node took the rest".into(),
        _ => error.to_string(),
    };

    let confirmed = sent.confirmed.messages;
    let failure = crate::cli::Error::failed(
        format!(
            "the node sent {} of {}, and confirmed {confirmed}",
            sent.count,
            count(total, "line")
        ),
        cause.clone(),
        "send the lines after the confirmed ones again, which may make duplicates; empty lines do not count",
    );
    let body = reply::json(&LinesUnfinished {
        failure: failure.document(),
        count: sent.count,
        confirmed,
        first: sent.ends.map(|(first, _)| first.to_string()),
        last: sent.ends.map(|(_, last)| last.to_string()),
    });
    Ok(Reply::Partial { body, cause })
}
