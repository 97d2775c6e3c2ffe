//! `POST /v1/lines`: the pipe of `send-message N -`, for a batch of lines in one request.

use std::iter;
use std::sync::Arc;
use std::time::Duration;

use gossip_node::http::{Body, Request};
use gossip_node::runtime::clock;
use gossip_node::send::{SendRequest, Sent, Timeout};
use gossip_node::{Error, Payloads, Refused};
use gossip_protocol::{Limits, Topic};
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
    let batch = SendRequest {
        timeout: Timeout::After(query.timeout.unwrap_or(DEFAULT_TIMEOUT)),
        ..query.send_request()
    };
    let total = count_lines(body.as_ref(), &batch.topic, &api.limits)?;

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
fn count_lines(body: &[u8], topic: &Topic, limits: &Limits) -> Result<u64, Refusal> {
    const FIX: &str = "nothing was sent; fix the line, and send the batch again";
    let bytes_max = limits.message_bytes_max();
    let mut messages = 0;
    let mut stored_bytes = 0;

    for (number, range) in lines::split(body) {
        let bytes = range.len();
        let what = || format!("cannot send line {number}");
        if bytes > bytes_max {
            let why = format!("it is {bytes} bytes long, but the limit is {bytes_max}");
            return Err(Status::TOO_LARGE.advising(FIX).refuse(what(), why));
        }
        if str::from_utf8(&body[range]).is_err() {
            let why = "the text is not valid UTF-8";
            return Err(Status::UNPROCESSABLE.advising(FIX).refuse(what(), why));
        }

        stored_bytes += Limits::record_bytes(topic.as_str().len() + bytes);
        if messages == limits.messages_max / 2 || stored_bytes > limits.retained_bytes_max / 2 {
            let why = format!(
                "only its first {}, up to line {}, fit in half of the node's retention",
                count(messages as u64, "line"),
                number - 1
            );
            return Err(Status::TOO_LARGE.refuse("the batch is too large", why));
        }
        messages += 1;
    }

    if messages == 0 {
        return Err(Status::UNPROCESSABLE.refuse("nothing to send", "the body has no line"));
    }
    Ok(messages as u64)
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
        warning: None,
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
        cause,
        "send the lines after the confirmed ones again, which may make duplicates; empty lines do not count",
    );
    Ok(Reply::Partial(reply::json(&LinesUnfinished {
        failure: failure.document(),
        count: sent.count,
        confirmed,
        first: sent.ends.map(|(first, _)| first.to_string()),
        last: sent.ends.map(|(_, last)| last.to_string()),
    })))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(limits: &Limits, body: &str) -> Result<u64, Status> {
        count_lines(body.as_bytes(), &Topic::default(), limits).map_err(|refusal| refusal.0)
    }

    #[test]
    fn default_retention_holds_the_largest_batch() {
        let limits = Limits::default();
        let line = "x".repeat(BODY_BYTES_MAX / 50_000 - 1) + "\n";
        assert_eq!(check(&limits, &line.repeat(50_000)), Ok(50_000));
        assert_eq!(check(&limits, &"x\n".repeat(50_001)), Err(Status::TOO_LARGE));
    }

    #[test]
    fn batch_must_fit_half_the_retained_bytes() {
        let limits = Limits { retained_bytes_max: 2_000_000, ..Default::default() };
        let line = "x".repeat(1_000 - Limits::record_bytes(0)) + "\n\n";
        assert_eq!(check(&limits, &line.repeat(1_000)), Ok(1_000));
        assert_eq!(check(&limits, &line.repeat(1_001)), Err(Status::TOO_LARGE));
    }
}
