//! `POST /v1/lines`: the pipe of `send-message N -`, for a batch of lines in one request.
//!
//! A long batch is sent in parts, and each is confirmed before the next is sent. The unconfirmed parts
//! of all clients share a quarter of the retention, so that they do not evict each other.

use std::ops::Range;
use std::sync::Arc;

use gossip_node::http::{Budget, Request, Reservation};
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

/// A part has up to a sixteenth of the retention, as does the window of a confirmed pipe.
const PARTS_PER_RETENTION: usize = 16;
/// This many full parts may wait for their replicas.
const UNCONFIRMED_PARTS_MAX: usize = 4;

/// What one batch may have, which is half the retention, and what all may leave unconfirmed.
#[derive(Debug)]
pub(super) struct Limits {
    messages_max: usize,
    retained_bytes_max: usize,
    line_bytes_max: usize,
    unconfirmed: Budget,
}

/// Consecutive lines that are confirmed together.
#[derive(Debug)]
struct Part {
    lines: usize,
    /// Their share of the retention. A short line counts as the mean that `messages-max` allows.
    bytes: usize,
}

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
    let body = Arc::new(body(request, &api.uploads, BODY_BYTES_MAX)?);
    check_encoding(request)?;
    let topic = query.topics.topic.clone().unwrap_or_default();
    let text = (*body).as_ref();
    let parts = api.batch_limits.split(text, &topic)?;
    let total = parts.iter().map(|part| part.lines as u64).sum();

    let began = clock::monotonic();
    let timeout = query.timeout.unwrap_or(DEFAULT_TIMEOUT);
    let client = request.client();
    let mut batch = Batch::new(&api.node, &client, query.replicas, began + timeout);
    let was_running = !api.node.is_stopped();

    let mut ranges = lines::split(text).map(|(_, range)| range);
    let sent = parts.iter().try_for_each(|part| {
        batch.make_room(&api.batch_limits.unconfirmed, part)?;
        batch.send(&topic, body.clone(), ranges.clone().take(part.lines))?;
        ranges.nth(part.lines - 1);
        Ok(())
    });
    drop(ranges);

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
        let part_bytes_max = limits.retained_bytes_max / PARTS_PER_RETENTION;
        Self {
            messages_max: limits.messages_max,
            retained_bytes_max: limits.retained_bytes_max,
            line_bytes_max: limits.message_bytes_max(),
            unconfirmed: Budget::new(UNCONFIRMED_PARTS_MAX * part_bytes_max),
        }
    }

    /// Divides the messages of a body into parts, unless one of them would be refused.
    fn split(&self, body: &[u8], topic: &Topic) -> Result<Vec<Part>, Refusal> {
        const FIX: &str = "nothing was sent; fix the line, and send the batch again";
        let part_bytes_max = self.retained_bytes_max / PARTS_PER_RETENTION;
        let mut parts: Vec<Part> = Vec::new();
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

            let record_bytes = RECORD_BYTES + topic.as_str().len() + bytes;
            stored_bytes += record_bytes;
            if messages == self.messages_max / 2 || stored_bytes > self.retained_bytes_max / 2 {
                let why = format!(
                    "only its first {}, up to line {}, fit in half of the node's retention",
                    count(messages as u64, "line"),
                    number - 1
                );
                return Err(Status::TOO_LARGE.refuse("the batch is too large", why));
            }
            messages += 1;

            let share =
                record_bytes.max(self.retained_bytes_max / self.messages_max).min(part_bytes_max);
            match parts.last_mut().filter(|part| part.bytes + share <= part_bytes_max) {
                Some(part) => *part = Part { lines: part.lines + 1, bytes: part.bytes + share },
                None => parts.push(Part { lines: 1, bytes: share }),
            }
        }

        if messages == 0 {
            return Err(Status::UNPROCESSABLE.refuse("nothing to send", "the body has no line"));
        }
        Ok(parts)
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
    /// Their room in [`Limits::unconfirmed`].
    room: Option<Reservation>,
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
        Self {
            node,
            client,
            wanted,
            deadline,
            count: 0,
            ends: None,
            unconfirmed,
            room: None,
            replicas: None,
        }
    }

    /// Waits until the previous part is confirmed, and other batches leave room for the `next`.
    fn make_room(&mut self, budget: &Budget, next: &Part) -> Result<(), Error> {
        if self.count > 0 {
            self.confirm()?;
            if self.deadline <= clock::monotonic() || self.client.has_left() {
                return Err(Refused::Full.into());
            }
        }

        if self.wanted.is_some_and(|wanted| wanted > 0) {
            let room = budget.reserve_until(next.bytes, &**self.client, self.deadline);
            self.room = Some(room.ok_or(Refused::Full)?);
        }
        Ok(())
    }

    fn send(
        &mut self,
        topic: &Topic,
        body: Arc<dyn AsRef<[u8]> + Send + Sync>,
        ranges: impl Iterator<Item = Range<usize>> + Clone,
    ) -> Result<(), Error> {
        let left = self.deadline.since(clock::monotonic());
        self.node.send_all_for(self.client, topic, (body, ranges), left, |ids| {
            self.on_accepted(ids);
            // Without replicas, a line is safe once it is accepted.
            if self.room.is_none() { self.confirm() } else { Ok(()) }
        })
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
        self.room = None;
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
            Error::Unconfirmed { id, .. } => drop_before(&mut self.unconfirmed, id),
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

/// Removes the ids in front of `first`. They need not ascend, because a node can draw a new number.
fn drop_before(ids: &mut Vec<MessageId>, first: &MessageId) {
    ids.drain(..ids.iter().position(|id| id == first).unwrap_or(0));
}

#[cfg(test)]
mod tests {
    use super::*;

    fn split(limits: &gossip_protocol::Limits, body: &str) -> Result<Vec<usize>, Status> {
        let parts = Limits::of(limits).split(body.as_bytes(), &Topic::default());
        Ok(parts.map_err(|refusal| refusal.0)?.iter().map(|part| part.lines).collect())
    }

    fn check(limits: &gossip_protocol::Limits, body: &str) -> Result<usize, Status> {
        split(limits, body).map(|parts| parts.iter().sum())
    }

    #[test]
    fn part_has_a_sixteenth_of_either_limit() {
        let limits = gossip_protocol::Limits::default();
        assert_eq!(split(&limits, &"x\n".repeat(7_000)), Ok(vec![6_250, 750]));
        assert_eq!(split(&limits, &("x".repeat(1 << 20) + "\n").repeat(4)), Ok(vec![3, 1]));
        assert_eq!(split(&limits, &("x".repeat(4 << 20) + "\ny")), Ok(vec![1, 1]));
    }

    #[test]
    fn lines_after_an_unconfirmed_one_stay_unconfirmed_under_a_lower_number() {
        let sent = [MessageId::new(9, 1, 1), MessageId::new(9, 1, 2), MessageId::new(4, 1, 1)];
        let mut unconfirmed = sent.to_vec();
        drop_before(&mut unconfirmed, &sent[1]);
        assert_eq!(unconfirmed, sent[1..]);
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
