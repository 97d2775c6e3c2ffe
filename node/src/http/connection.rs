//! Reads the requests of one connection. `ureq-proto` parses their heads and frames their bodies.

use std::io::{self, ErrorKind, Read, Write};
use std::net::{Shutdown, TcpStream};
use std::sync::Arc;
use std::time::Duration;

use gossip_protocol::Monotonic;
use ureq_proto::http;
use ureq_proto::server::{RecvRequestResult, Reply};

use super::budget::{Body, Budget};
use super::client::Client;
use crate::runtime::clock;

/// The most bytes in one read, and in a chunk's header or trailers.
const READ_BYTES: usize = 16 << 10;
/// How long a closing connection discards input. A reset would destroy the unread response.
const LINGER: Duration = Duration::from_secs(2);
/// How long a connection that is refused unread may take to reveal its method.
const METHOD_TIMEOUT: Duration = Duration::from_secs(1);
const POST: &[u8] = b"POST ";
/// A longer body needs room in a [`Budget`].
const SHORT_BODY_BYTES: usize = 64 << 10;
/// While others wait for that room, a body is dropped unless it brings [`STEP_BYTES`] in this time. On a
/// shared link, TCP can be silent for several retransmission timeouts.
pub(super) const STEP_TIME: Duration = Duration::from_secs(5);
pub(super) const STEP_BYTES: usize = 64 << 10;

#[derive(Debug)]
pub(super) struct Connection {
    pub(super) client: Arc<Client>,
    /// What has arrived and is not parsed yet.
    input: Vec<u8>,
    /// Whether the last head that was read is a post; `None` if the next has yet to be read.
    is_post: Option<bool>,
}

/// A request's head, and the state from which its body is read.
pub(super) struct Head {
    pub(super) request: http::Request<()>,
    pub(super) body: RecvRequestResult,
}

/// The length that a body must reach next, and by when.
struct Step {
    bytes: usize,
    due: Monotonic,
}

impl Step {
    fn after(received: usize) -> Self {
        Self { bytes: received + STEP_BYTES, due: clock::monotonic() + STEP_TIME }
    }
}

impl Connection {
    pub(super) fn new(
        stream: TcpStream,
        write_timeout: Duration,
        has_waited: bool,
    ) -> io::Result<Self> {
        stream.set_write_timeout(Some(write_timeout))?;
        stream.set_nodelay(true)?;
        let client = Arc::new(Client::new(stream, has_waited));
        Ok(Self { client, input: Vec::new(), is_post: None })
    }

    /// Waits for more input.
    fn fill(&mut self, deadline: Monotonic) -> io::Result<()> {
        let left = deadline.since(clock::monotonic());
        let mut buffer = [0; READ_BYTES];
        if left.is_zero() {
            return Err(ErrorKind::TimedOut.into());
        }
        self.client.stream.set_read_timeout(Some(left))?;
        match (&self.client.stream).read(&mut buffer) {
            Ok(0) => Err(ErrorKind::UnexpectedEof.into()),
            Ok(length) => self.input.write_all(&buffer[..length]),
            Err(it) if matches!(it.kind(), ErrorKind::Interrupted | ErrorKind::WouldBlock) => {
                Ok(())
            }
            Err(error) => Err(error),
        }
    }

    /// Returns the bytes of the next head, or `None` if there are more than `bytes_max`.
    pub(super) fn read_head(
        &mut self,
        bytes_max: usize,
        timeout: Duration,
    ) -> io::Result<Option<Vec<u8>>> {
        let deadline = clock::monotonic() + timeout;
        let mut searched = 0;
        self.is_post = None;
        loop {
            let input = &self.input[..self.input.len().min(bytes_max)];
            let ends_head = |end: &usize| {
                matches!(input[..*end], [.., b'\n', b'\r', b'\n'] | [.., b'\n', b'\n'])
            };
            match (searched..=input.len()).find(ends_head) {
                Some(end) => {
                    self.is_post = Some(input.starts_with(POST));
                    return Ok(Some(self.input.drain(..end).collect()));
                }
                None if input.len() == bytes_max => return Ok(None),
                None => searched = input.len(),
            }
            self.fill(deadline)?;
        }
    }

    /// Returns whether the current request is a post, even if its head is invalid or unread.
    pub(super) fn is_post(&mut self) -> bool {
        self.is_post.unwrap_or_else(|| {
            let deadline = clock::monotonic() + METHOD_TIMEOUT;
            while self.input.len() < POST.len() && self.fill(deadline).is_ok() {}
            self.input.starts_with(POST)
        })
    }

    /// Returns the body, or `None` as soon as it is known to exceed `bytes_max`.
    pub(super) fn read_body(
        &mut self,
        state: RecvRequestResult,
        budget: &Budget,
        bytes_max: usize,
        timeout: Duration,
    ) -> io::Result<Option<Body>> {
        let mut deadline = clock::monotonic() + timeout;
        let mut part = [0; READ_BYTES];
        let (continue_bytes, mut reader) = match state {
            RecvRequestResult::ProvideResponse(_) => return Ok(Some(Body::default())),
            RecvRequestResult::Send100(reply) => reply.accept(&mut part).map_err(invalid)?,
            RecvRequestResult::RecvBody(reader) => (0, reader),
        };
        if reader.remaining() > Some(bytes_max as u64) {
            return Ok(None);
        }
        if continue_bytes > 0 {
            self.client.write_head(&part[..continue_bytes])?;
        }

        let is_length_known = reader.remaining().is_some();
        let expected_bytes = reader.remaining().map_or(bytes_max, |bytes| bytes as usize);
        let mut body = Body::default();
        let mut step = Step::after(0);
        while !reader.is_ended() {
            let received = body.as_ref().len();
            if received > SHORT_BODY_BYTES && !body.has_reservation() {
                let left = deadline.since(clock::monotonic());
                body.move_to(budget.reserve(expected_bytes, &*self.client)?, is_length_known)?;
                step = Step::after(received);
                deadline = clock::monotonic() + left;
            }

            match reader.read(&self.input, &mut part).map_err(invalid)? {
                (0, _) if self.input.len() > READ_BYTES => return Err(invalid("invalid chunk")),
                (0, _) => {
                    let is_stalled = step.due <= clock::monotonic();
                    if is_stalled && body.has_reservation() && budget.has_waiting() {
                        let why = "it has stalled or trickles, and others wait";
                        return Err(io::Error::new(ErrorKind::TimedOut, why));
                    }
                    self.fill(deadline.min(clock::monotonic() + STEP_TIME / 5))?;
                }
                (_, length) if received + length > expected_bytes => return Ok(None),
                (used, length) => {
                    self.input.drain(..used);
                    body.append(&part[..length]);
                    if received + length >= step.bytes {
                        step = Step::after(received + length);
                    }
                }
            }
        }
        body.release_unused();
        Ok(Some(body))
    }

    /// Closes the connection although the client may still be sending.
    pub(super) fn linger(mut self) {
        let deadline = clock::monotonic() + LINGER;
        // The client may have hung up.
        let _ = self.client.stream.shutdown(Shutdown::Write);
        while self.fill(deadline).is_ok() {
            self.input.clear();
        }
    }
}

pub(super) fn parse(head: &[u8]) -> io::Result<Head> {
    let mut reply = Reply::new().map_err(invalid)?;
    let (_, request) = reply.try_request(head).map_err(|error| match error {
        ureq_proto::Error::HttpParseTooManyHeaders => {
            io::Error::new(ErrorKind::QuotaExceeded, "there are more than 128 headers")
        }
        error => invalid(error),
    })?;
    match (request, reply.proceed()) {
        (Some(request), Some(body)) => Ok(Head { request, body }),
        _ => Err(invalid("the request line is missing")),
    }
}

/// Takes only the first two words of a head, as its method and target.
pub(super) fn parse_loosely(head: &[u8]) -> io::Result<Head> {
    let words: Vec<_> = str::from_utf8(head).map_err(invalid)?.split_whitespace().take(2).collect();
    parse(format!("{} HTTP/1.0\r\n\r\n", words.join(" ")).as_bytes())
}

fn invalid(why: impl ToString) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, why.to_string())
}
