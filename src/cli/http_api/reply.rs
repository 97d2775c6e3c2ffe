//! What a route returns: a document, a stream of lines, or a refusal with its status.

use std::io::{self, ErrorKind};
use std::time::Duration;

use gossip_node::runtime::clock;
use gossip_protocol::{Refused, RetainError, members};

use crate::api::Document;
use crate::cli::Error;
use crate::cli::render::escape;

/// An idle stream sends a space this often. JSON allows it before the next line. A stream with a
/// timeout sends none, because it may have no next line.
const HEARTBEAT: Duration = Duration::from_secs(5);

pub(super) enum Reply {
    Json(String),
    Lines(Box<dyn Iterator<Item = io::Result<Vec<u8>>>>),
}

impl Reply {
    pub(super) fn of(document: &impl Document) -> Self {
        Self::Json(json(document))
    }

    /// Streams lines until `timeout`. `read` waits up to the given time for any number of them, and
    /// returns `None` once the node has stopped. It is called only when the last ones are written.
    pub(super) fn stream(
        timeout: Option<Duration>,
        mut read: impl FnMut(Duration) -> Option<Vec<u8>> + 'static,
    ) -> Self {
        let end = timeout.map(|timeout| clock::monotonic() + timeout);
        Self::Lines(Box::new(std::iter::from_fn(move || {
            let until = end.unwrap_or(clock::monotonic() + HEARTBEAT);
            while clock::monotonic() < until {
                match read(until.since(clock::monotonic())) {
                    Some(lines) if lines.is_empty() => {}
                    lines => return Some(lines.ok_or(ErrorKind::UnexpectedEof.into())),
                }
            }
            end.is_none().then(|| Ok(vec![b' ']))
        })))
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
    const NO_ROOM: Self = Self::new("409 Conflict", "reuse a topic, or clear other values");
    const NO_TABLE: Self = Self::new("409 Conflict", "run the nodes with `--member-table on`");
    pub(super) const TOO_LARGE: Self = Self::new("413 Content Too Large", "send less at a time");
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

    pub(super) fn refuse(self, what: impl Into<String>, why: impl ToString) -> Refusal {
        let new = if self.line.starts_with('4') { Error::usage } else { Error::failed };
        Refusal(self, Box::new(new(what, why.to_string(), self.next)))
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
            E::Refused(Refused::Empty) | E::Retain(RetainError::NoTopic) | E::Members(_) => {
                Status::UNPROCESSABLE
            }
            E::Retain(_) => Status::NO_ROOM,
            _ => Status::UNAVAILABLE,
        };
        status.refuse("the node refused the request", &error)
    }
}
