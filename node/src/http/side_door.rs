//! Lets another thread add to a streamed response, while the response's own thread waits.
//!
//! That other thread is the node's loop, so it never blocks. What the socket does not take at once is left for
//! the response's thread.

use std::io::{self, Write};
use std::net::TcpStream;
use std::sync::{Arc, Mutex};

use super::client::Client;
use super::response::{Response, frame_chunk};
use crate::sync::lock;

/// It is open only during [`Response::wait_beside`].
#[derive(Debug, Default)]
pub struct SideDoor(Mutex<Option<Open>>);

#[derive(Debug)]
struct Open {
    client: Arc<Client>,
    is_chunked: bool,
    /// The rest of a write. Nothing else may be sent before it.
    unsent: Vec<u8>,
    was_used: bool,
}

/// How much of a write through a [`SideDoor`] has been sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Sent {
    /// The door is closed, or the socket is full.
    Nothing,
    /// The rest follows once the wait has ended.
    Part,
    /// The socket has taken it.
    All,
}

impl SideDoor {
    /// Sends a part of the body, without blocking.
    pub fn write(&self, mut body: Vec<u8>) -> Sent {
        let mut door = lock(&self.0);
        let Some(open) = door.as_mut().filter(|it| it.unsent.is_empty()) else {
            return Sent::Nothing;
        };

        if open.is_chunked {
            frame_chunk(&mut body);
        }
        // The response's thread meets the same error, or waits for room.
        let Some(length) = try_send(&open.client.stream, &body) else { return Sent::Nothing };
        open.was_used = true;
        open.unsent = body[length..].into();
        if open.unsent.is_empty() { Sent::All } else { Sent::Part }
    }
}

#[cfg(target_os = "linux")]
fn try_send(stream: &TcpStream, bytes: &[u8]) -> Option<usize> {
    use rustix::net::{SendFlags, send};
    send(stream, bytes, SendFlags::DONTWAIT | SendFlags::NOSIGNAL).ok()
}

/// On macOS, `DONTWAIT` does not keep a send from waiting for buffer space.
#[cfg(not(target_os = "linux"))]
fn try_send(_: &TcpStream, _: &[u8]) -> Option<usize> {
    None
}

impl Response<'_> {
    /// Calls `wait` with the door open, and also returns whether anything was written through it. That
    /// precedes all later writes.
    ///
    /// # Errors
    ///
    /// Fails if the client has hung up or does not read.
    pub fn wait_beside<T>(
        &mut self,
        door: &SideDoor,
        wait: impl FnOnce() -> T,
    ) -> io::Result<(T, bool)> {
        self.flush()?;
        let client = Arc::clone(&self.request.connection.client);
        let is_chunked = self.is_chunked();
        *lock(&door.0) = Some(Open { client, is_chunked, unsent: Vec::new(), was_used: false });

        let result = wait();
        let Some(open) = lock(&door.0).take() else { return Ok((result, false)) };
        self.send(&open.unsent)?;
        Ok((result, open.was_used))
    }
}
