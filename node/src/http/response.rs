//! Writes a response in pieces: with its length if it is short, and otherwise in chunks.

use std::io::{self, ErrorKind, Write};

use ureq_proto::http::Version;

use super::{CLOSE, Request, content_length, head};

/// How much of a body is collected before it is sent.
const BUFFER_BYTES: usize = 64 << 10;

/// A response in progress. If it is dropped, an HTTP/1.1 client sees that the body is incomplete. If
/// none of it was sent yet, another response can take its place.
#[derive(Debug)]
pub struct Response<'a> {
    pub(super) request: &'a mut Request,
    pub(super) status: &'a str,
    pub(super) headers: &'a [&'a str],
    pub(super) buffer: Vec<u8>,
}

impl Response<'_> {
    /// Completes the body. [`Request::end`] must follow.
    ///
    /// # Errors
    ///
    /// Fails if the client has hung up or does not read.
    pub fn finish(mut self) -> io::Result<()> {
        if !self.request.has_responded {
            let body = std::mem::take(&mut self.buffer);
            return self.send_whole(&body);
        }
        self.flush()?;
        if self.is_chunked() { self.send(b"0\r\n\r\n") } else { Ok(()) }
    }

    pub(super) fn send_whole(mut self, body: &[u8]) -> io::Result<()> {
        // One write, because a simple probe reads only once. A large body is not copied for that.
        let (start, rest) = body.split_at(body.len().min(BUFFER_BYTES));
        self.send_head(Some(&content_length(body)), start)?;
        self.send(rest)
    }

    fn send_head(&mut self, framing: Option<&str>, body: &[u8]) -> io::Result<()> {
        let request = &mut *self.request;
        if std::mem::replace(&mut request.has_responded, true) {
            return Err(ErrorKind::ConnectionAborted.into());
        }
        if request.has_unread_body || request.slots.is_crowded() {
            request.close_after_response();
        }
        let close = request.reuse.is_none().then_some(CLOSE);
        let head = head(self.status, self.headers.iter().copied().chain(framing).chain(close));
        let body = if request.method == "HEAD" { &[] } else { body };
        request.connection.client.write_head(&[head.as_bytes(), body].concat())
    }

    pub(super) fn send(&self, bytes: &[u8]) -> io::Result<()> {
        let mut stream = &self.request.connection.client.stream;
        if self.request.method == "HEAD" { Ok(()) } else { stream.write_all(bytes) }
    }

    pub(super) fn is_chunked(&self) -> bool {
        self.request.version >= Version::HTTP_11
    }
}

impl Write for Response<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.buffer.extend_from_slice(bytes);
        if self.buffer.len() >= BUFFER_BYTES {
            self.flush()?;
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        if !self.request.has_responded {
            self.send_head(self.is_chunked().then_some("Transfer-Encoding: chunked"), &[])?;
            // Zeros may precede a chunk's size, and spaces a JSON value.
            let padding = if self.is_chunked() { b"0000" } else { b"    " };
            self.request.connection.client.on_body_begun(*padding);
        }
        if self.is_chunked() && !self.buffer.is_empty() {
            frame_chunk(&mut self.buffer);
        }
        self.send(&self.buffer)?;
        self.buffer.clear();
        Ok(())
    }
}

/// Turns a part of a body into a chunk.
pub(super) fn frame_chunk(bytes: &mut Vec<u8>) {
    bytes.splice(..0, format!("{:x}\r\n", bytes.len()).into_bytes());
    bytes.extend_from_slice(b"\r\n");
}
