//! `POST /v1/lines`: the pipe of `send-message N -`, for a batch of lines in one request.
//!
//! The node accepts a long batch in parts. Each part is confirmed before the next is sent, so that no
//! line is evicted while it waits for its turn, however many clients post.

use std::sync::Arc;

use gossip_node::http::Request;
use gossip_node::runtime::clock;
use gossip_node::{Error, Handle, MessageId, Refused, Requester};
use gossip_protocol::{Monotonic, Topic};
use schemars::JsonSchema;
use serde::Serialize;

use super::Api;
use super::query::{DEFAULT_TIMEOUT, Query, body};
use super::reply::{self, Refusal, Reply, Status};
use crate::api::{self, Document};
use crate::cli::lines;
use crate::cli::render::{count, time};

const BODY_BYTES_MAX: usize = 16 << 20;
/// About how many bytes a stored message needs beside its payload and topic.
const RECORD_BYTES: usize = 320;

/// What one batch may have: half the retention, so that it evicts none of its own lines.
#[derive(Clone, Copy, Debug)]
pub(super) struct Limits {
    lines_max: u64,
    stored_bytes_max: usize,
    line_bytes_max: usize,
}

/// The error of a batch that may be partly sent.
#[derive(Debug, Serialize, JsonSchema)]
pub(super) struct LinesUnfinished {
    #[serde(flatten)]
    failure: api::Failure,
    /// The number of messages that were sent, from the first line on. If the node did not answer, `why`
    /// says that there may be more.
    count: u64,
    /// How many of those, from the first on, have their replicas and are as safe as after a success.
    confirmed: u64,
    /// The id of the first message; null if there was none.
    first: Option<String>,
    /// The id of the last message; null if there was none.
    last: Option<String>,
}

impl Document for LinesUnfinished {
    const NAME: &'static str = "LinesUnfinished";
}

pub(super) fn send(api: &Api, query: &Query, request: &mut Request) -> Result<Reply, Refusal> {
    // The body is read even for a refusal, which keeps the connection open.
    let body = Arc::new(body(request, &api.uploads, BODY_BYTES_MAX)?);
    check_encoding(request)?;
    let topic = query.topics.topic.clone().unwrap_or_default();
    let text = (*body).as_ref();
    let total = api.batch_limits.check(text, &topic)?;

    let began = clock::monotonic();
    let timeout = query.timeout.unwrap_or(DEFAULT_TIMEOUT);
    let client = request.client();
    let mut batch = Batch::new(&api.node, &client, query.replicas, began + timeout);
    let was_running = !api.node.is_stopped();

    let ranges = lines::split(text).map(|(_, range)| range);
    let sent = api.node.send_all_for(&client, &topic, (body.clone(), ranges), timeout, |ids| {
        batch.on_accepted(ids);
        if batch.count < total { batch.confirm() } else { Ok(()) }
    });

    // The last part waits for its replicas without holding up other uploads.
    drop(body);
    match sent.and_then(|()| batch.confirm()) {
        Ok(()) => Ok(Reply::of(&batch.summary(began))),
        Err(error) => batch.fail(error, total, was_running),
    }
}

fn check_encoding(request: &Request) -> Result<(), Refusal> {
    let is_plain = |name: &str| name.is_empty() || name.eq_ignore_ascii_case("identity");
    if request.headers("content-encoding").all(is_plain) {
        return Ok(());
    }
    let why = "the request has a Content-Encoding, and compressed bytes have no lines";
    Err(Status::UNSUPPORTED_ENCODING.refuse("cannot split the body into lines", why))
}

impl Limits {
    pub(super) fn of(limits: &gossip_protocol::Limits) -> Self {
        Self {
            lines_max: limits.messages_max as u64 / 2,
            stored_bytes_max: limits.retained_bytes_max / 2,
            line_bytes_max: limits.message_bytes_max(),
        }
    }

    /// Returns the number of messages in a body, unless one of them would be refused.
    fn check(self, body: &[u8], topic: &Topic) -> Result<u64, Refusal> {
        const FIX: &str = "nothing was sent; fix the line, and send the batch again";
        let mut messages = 0;
        let mut stored_bytes = 0;

        for (number, range) in lines::split(body) {
            let bytes = range.len();
            let what = || format!("cannot send line {number}");
            if bytes > self.line_bytes_max {
                let why =
                    format!("it is {bytes} bytes long, but the limit is {}", self.line_bytes_max);
                return Err(Status::TOO_LARGE.advising(FIX).refuse(what(), why));
            }
            if str::from_utf8(&body[range]).is_err() {
                let why = "the text is not valid UTF-8";
                return Err(Status::UNPROCESSABLE.advising(FIX).refuse(what(), why));
            }

            stored_bytes += RECORD_BYTES + topic.as_str().len() + bytes;
            if messages == self.lines_max || stored_bytes > self.stored_bytes_max {
                let why = format!(
                    "only its first {} fit in half of the node's retention",
                    count(messages, "line")
                );
                return Err(Status::TOO_LARGE.refuse("the batch is too large", why));
            }
            messages += 1;
        }

        if messages == 0 {
            return Err(Status::UNPROCESSABLE.refuse("nothing to send", "the body has no line"));
        }
        Ok(messages)
    }
}

/// How far a batch has got.
struct Batch<'a> {
    node: &'a Handle,
    client: &'a Arc<dyn Requester>,
    wanted: Option<usize>,
    deadline: Monotonic,
    /// The accepted messages, and their first and last id.
    count: u64,
    ends: Option<(MessageId, MessageId)>,
    /// The last of them, which are not known to be safe.
    unconfirmed: Vec<MessageId>,
    /// The fewest replicas of a confirmed message.
    replicas: Option<usize>,
}

impl<'a> Batch<'a> {
    fn new(
        node: &'a Handle,
        client: &'a Arc<dyn Requester>,
        wanted: Option<usize>,
        deadline: Monotonic,
    ) -> Self {
        let unconfirmed = Vec::new();
        Self { node, client, wanted, deadline, count: 0, ends: None, unconfirmed, replicas: None }
    }

    fn on_accepted(&mut self, ids: Vec<MessageId>) {
        if let (Some(&first), Some(&last)) = (ids.first(), ids.last()) {
            self.ends = Some((self.ends.map_or(first, |(first, _)| first), last));
        }
        self.count += ids.len() as u64;
        self.unconfirmed.extend(ids);
    }

    /// Waits until the accepted messages have their replicas.
    fn confirm(&mut self) -> Result<(), Error> {
        if let Some(wanted) = self.wanted {
            let left = self.deadline.since(clock::monotonic());
            let replicas = self.node.confirm_for(self.client, &self.unconfirmed, wanted, left)?;
            self.replicas = Some(self.replicas.map_or(replicas, |fewest| fewest.min(replicas)));
        }
        self.unconfirmed.clear();
        Ok(())
    }

    fn summary(&self, began: Monotonic) -> api::LinesSent {
        let (first, last) = self.ends.expect("a batch has at least one line");
        let took = clock::monotonic().since(began);
        api::LinesSent {
            node: first.origin.node,
            count: self.count,
            first: Some(first.to_string()),
            last: Some(last.to_string()),
            elapsed_us: time::micros(took),
            rate: self.count as f64 / took.as_secs_f64().max(1e-6),
            replicas: self.replicas.map(|count| count as u64),
            unknown_lines: Vec::new(),
            warning: None,
        }
    }

    /// Reports the failure of a batch of `total` messages.
    fn fail(mut self, error: Error, total: u64, was_running: bool) -> Result<Reply, Refusal> {
        match &error {
            Error::Unconfirmed { id, .. } => self.unconfirmed.retain(|other| other >= id),
            Error::Storage(failure) => self.on_accepted(failure.ids.clone()),
            _ => {}
        }

        let is_unanswered = matches!(error, Error::Busy | Error::Stopped) && was_running;
        let cause = match error {
            _ if is_unanswered => format!("{error}, and may have sent more lines"),
            // Nothing was sent, which the usual statuses say.
            _ if self.count == 0 => return Err(error.into()),
            Error::Refused(Refused::Full) => {
                "the timeout passed before the node took the rest".into()
            }
            _ => error.to_string(),
        };

        let confirmed = self.count - self.unconfirmed.len() as u64;
        let failure = crate::cli::Error::failed(
            format!(
                "the node sent {} of {}, and confirmed {confirmed}",
                self.count,
                count(total, "line")
            ),
            cause,
            "send the lines after the confirmed ones again, which may make duplicates; empty lines do not count",
        );
        Ok(Reply::Partial(reply::json(&LinesUnfinished {
            failure: failure.document(),
            count: self.count,
            confirmed,
            first: self.ends.map(|(first, _)| first.to_string()),
            last: self.ends.map(|(_, last)| last.to_string()),
        })))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(limits: &gossip_protocol::Limits, body: &str) -> Result<u64, Status> {
        Limits::of(limits).check(body.as_bytes(), &Topic::default()).map_err(|refusal| refusal.0)
    }

    #[test]
    fn default_retention_holds_the_largest_batch() {
        let limits = gossip_protocol::Limits::default();
        let line = "x".repeat(BODY_BYTES_MAX / 50_000 - 1) + "\n";
        assert_eq!(check(&limits, &line.repeat(50_000)), Ok(50_000));
        assert_eq!(check(&limits, &"x\n".repeat(50_001)), Err(Status::TOO_LARGE));
    }

    #[test]
    fn batch_must_fit_half_the_retained_bytes() {
        let limits =
            gossip_protocol::Limits { retained_bytes_max: 2_000_000, ..Default::default() };
        let line = "x".repeat(1_000 - RECORD_BYTES) + "\n\n";
        assert_eq!(check(&limits, &line.repeat(1_000)), Ok(1_000));
        assert_eq!(check(&limits, &line.repeat(1_001)), Err(Status::TOO_LARGE));
    }
}
