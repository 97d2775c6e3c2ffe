//! What a route returns: a document, a stream of lines, or a refusal with its status.

use std::io::{self, Write};
use std::time::Duration;

use gossip_node::http::{Request, Response};
use gossip_node::runtime::clock;
use gossip_node::{ConsumerError, hang_up_interval};
use gossip_protocol::{Refused, RetainError, members};

use crate::api::Document;
use crate::cli::render::escape;
use crate::cli::{Error, consumers};

/// An idle stream sends a space this often. JSON allows it before the next line. A stream with a
/// timeout sends none, because it may have no next line.
const HEARTBEAT: Duration = Duration::from_secs(2);

pub(super) const OK: &str = "200 OK";
pub(super) const JSON: &str = "Content-Type: application/json";
pub(super) const NO_STORE: &str = "Cache-Control: no-store";
/// The last one keeps nginx from holding lines back.
pub(super) const STREAM_HEADERS: &[&str] =
    &["Content-Type: application/x-ndjson", NO_STORE, "X-Accel-Buffering: no"];

pub(super) enum Reply {
    Json(String),
    /// A failure after which some of the request was sent.
    Partial {
        body: String,
        cause: String,
    },
    /// The route has written the whole response.
    Written,
}

impl Reply {
    pub(super) fn of(document: &impl Document) -> Self {
        Self::Json(json(document))
    }

    /// Sends the document that `write` writes in pieces.
    pub(super) fn in_pieces(
        request: &mut Request,
        write: impl FnOnce(&mut dyn Write) -> Result<(), Refusal>,
    ) -> Result<Self, Refusal> {
        let mut response = request.response(OK, &[JSON, NO_STORE]);
        write(&mut response)?;
        response.finish()?;
        Ok(Self::Written)
    }

    /// Streams lines until `timeout`. `write` waits up to the given time for any number of them, and
    /// returns whether it wrote one.
    pub(super) fn stream(
        request: &mut Request,
        timeout: Option<Duration>,
        mut write: impl FnMut(&mut Response<'_>, Duration) -> Result<bool, Refusal>,
    ) -> Result<Self, Refusal> {
        let client = request.client();
        let has_body = request.method != "HEAD";
        request.close_after_response();
        let mut response = request.response(OK, STREAM_HEADERS);
        response.flush()?;

        let began = clock::monotonic();
        let mut written_at = began;
        let end = began + timeout.unwrap_or(Duration::MAX);
        while has_body && clock::monotonic() < end {
            let now = clock::monotonic();
            let due = timeout.map_or(written_at + HEARTBEAT, |_| end);
            if write(&mut response, due.since(now).min(hang_up_interval(now.since(began))))? {
                written_at = clock::monotonic();
            } else if client.has_left() {
                break;
            } else if timeout.is_none() && written_at + HEARTBEAT <= clock::monotonic() {
                response.write_all(b" ")?;
                written_at = clock::monotonic();
            }
            response.flush()?;
        }

        response.finish()?;
        Ok(Self::Written)
    }
}

pub(super) fn json(document: &impl Document) -> String {
    escape::json(&document.written())
}

#[derive(Debug)]
pub(super) struct Refusal(pub(super) Status, pub(super) Box<Error>);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Status {
    pub(super) line: &'static str,
    /// What the client should do.
    next: &'static str,
}

const SEE_DOCUMENT: &str = "correct the request; GET /v1/openapi.json describes the routes";

impl Status {
    pub(super) const BAD_REQUEST: Self = Self::new("400 Bad Request", SEE_DOCUMENT);
    pub(super) const UNAUTHORIZED: Self = Self::new(
        "401 Unauthorized",
        "send `Authorization: Bearer TOKEN`, with the text of the node's --api-token-file",
    );
    pub(super) const FORBIDDEN: Self = Self::new("403 Forbidden", "call it from your server");
    pub(super) const NOT_FOUND: Self = Self::new("404 Not Found", SEE_DOCUMENT);
    pub(super) const METHOD_NOT_ALLOWED: Self = Self::new("405 Method Not Allowed", SEE_DOCUMENT);
    pub(super) const TIMEOUT: Self = Self::new("408 Request Timeout", "send it again");
    const NO_TOPIC: Self = Self::new(
        "409 Conflict",
        "reuse a topic, or raise the limit id-ranges-max on all nodes, by 10 for each topic",
    );
    const NO_ROOM: Self = Self::new("409 Conflict", "shorten the value, or clear other values");
    const CONFLICT: Self = Self::new("409 Conflict", SEE_DOCUMENT);
    const NO_TABLE: Self = Self::new("409 Conflict", "run the nodes with `--member-table on`");
    pub(super) const TOO_LARGE: Self = Self::new("413 Content Too Large", "send less at a time");
    pub(super) const UNSUPPORTED_ENCODING: Self =
        Self::new("415 Unsupported Media Type", "turn compression off in the client");
    /// For what the OpenAPI document has no way to rule out.
    pub(super) const UNPROCESSABLE: Self = Self::new("422 Unprocessable Content", SEE_DOCUMENT);
    pub(super) const UNAVAILABLE: Self =
        Self::new("503 Service Unavailable", "nothing was sent; try again, or use another node");
    pub(super) const UNCERTAIN: Self = Self::new(
        "504 Gateway Timeout",
        "a message may still spread, so sending it again may make a duplicate",
    );
    const NO_STORAGE: Self = Self::new(
        "507 Insufficient Storage",
        "nothing was sent; free disk space or repair the disk, or use another node",
    );

    const fn new(line: &'static str, next: &'static str) -> Self {
        Self { line, next }
    }

    /// Replaces the advice.
    pub(super) const fn advising(self, next: &'static str) -> Self {
        Self { next, ..self }
    }

    pub(super) fn refuse(self, what: impl Into<String>, why: impl ToString) -> Refusal {
        let new = if self.line.starts_with('4') { Error::usage } else { Error::failed };
        Refusal(self, Box::new(new(what, why.to_string(), self.next)))
    }
}

impl From<io::Error> for Refusal {
    fn from(error: io::Error) -> Self {
        Status::UNAVAILABLE.refuse("cannot write the response", error)
    }
}

impl From<gossip_node::Error> for Refusal {
    fn from(error: gossip_node::Error) -> Self {
        use gossip_node::Error as E;
        let uncertain = |what, ids: &[_]| {
            let Self(status, error) = Status::UNCERTAIN.refuse(what, &error);
            Self(status, Box::new(error.with_message_ids(ids)))
        };

        let status = match &error {
            E::Unconfirmed { id, .. } => return uncertain("the message is unconfirmed", &[*id]),
            E::Storage(it) if it.was_relayed => {
                return uncertain("the message is unsaved", &it.ids);
            }
            E::Busy => return uncertain("the node did not answer", &[]),
            E::Storage(_) => Status::NO_STORAGE,
            E::Refused(Refused::TooLong { .. }) => Status::TOO_LARGE,
            E::Members(members::Error::Off) => Status::NO_TABLE,
            E::Consumer(error) => consumer_status(error),
            E::Refused(Refused::Empty | Refused::ReservedTopic)
            | E::Retain(RetainError::NoTopic)
            | E::Members(_) => Status::UNPROCESSABLE,
            E::Retain(RetainError::TooManyTopics { .. }) => Status::NO_TOPIC,
            E::Retain(_) => Status::NO_ROOM,
            _ => Status::UNAVAILABLE,
        };
        status.refuse("the node refused the request", &error)
    }
}

fn consumer_status(error: &ConsumerError) -> Status {
    let status = match error {
        ConsumerError::NotFound => Status::NOT_FOUND,
        ConsumerError::NotCaughtUp => Status::UNAVAILABLE,
        ConsumerError::InvalidName | ConsumerError::InvalidStart => return Status::UNPROCESSABLE,
        _ => Status::CONFLICT,
    };
    status.advising(consumers::advice(error))
}
