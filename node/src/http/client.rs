//! The socket of a connection, and whether its client is still there.
//!
//! A client that has hung up looks like one that has only *half-closed* and still reads, until the
//! server writes: the first then answers with a reset. So at the end of the input, the server
//! *probes* with bytes that do not change the response, such as the start of its status line.

use std::io::{self, Write};
use std::net::TcpStream;
use std::os::fd::{AsFd, BorrowedFd};
use std::sync::Mutex;
use std::thread;
use std::time::Duration;

use crate::requester::Requester;
use crate::sync::lock;

/// What every response begins with. A TCP forwarder needs several probes to pass on a reset.
const STATUS_START: Probes = *b"HTTP";
/// The wait for a reset after each probe.
const PROBE_INTERVAL: Duration = Duration::from_millis(125);

/// One byte per probe.
pub(super) type Probes = [u8; 4];

#[derive(Debug)]
pub(super) struct Client {
    pub(super) stream: TcpStream,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    has_waited: bool,
    is_half_closed: bool,
    /// What may be written between two parts of the body in progress.
    padding: Option<Probes>,
    /// How much of the next head the probes have written.
    head_bytes_written: usize,
}

impl Client {
    pub(super) fn new(stream: TcpStream, has_waited: bool) -> Self {
        Self { stream, state: Mutex::new(State { has_waited, ..State::default() }) }
    }

    /// Writes bytes that begin with a status line.
    pub(super) fn write_head(&self, bytes: &[u8]) -> io::Result<()> {
        debug_assert!(bytes.starts_with(&STATUS_START));
        let written = std::mem::take(&mut lock(&self.state).head_bytes_written);
        (&self.stream).write_all(&bytes[written..])
    }

    pub(super) fn on_body_begun(&self, padding: Probes) {
        lock(&self.state).padding = Some(padding);
    }

    pub(super) fn on_response_ended(&self) {
        *lock(&self.state) = State::default();
    }

    fn is_reset(&self) -> bool {
        self.stream.peer_addr().is_err()
    }

    #[cfg(target_os = "linux")]
    fn has_input_ended(&self) -> bool {
        use rustix::event::{PollFd, PollFlags, Timespec, poll};
        poll(&mut [PollFd::new(&self.stream, PollFlags::RDHUP)], Some(&Timespec::default()))
            == Ok(1)
    }

    /// Other systems show the end only once the body has been read.
    #[cfg(not(target_os = "linux"))]
    fn has_input_ended(&self) -> bool {
        use rustix::net::{RecvFlags, recv};
        let flags = RecvFlags::PEEK | RecvFlags::DONTWAIT;
        matches!(recv(&self.stream, &mut [0_u8; 1], flags), Ok((0, _)))
    }
}

impl AsFd for Client {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.stream.as_fd()
    }
}

impl Requester for Client {
    fn has_left(&self) -> bool {
        lock(&self.state).has_waited = true;
        if !self.may_have_left(true) {
            return false;
        }

        let padding = lock(&self.state).padding;
        for byte in padding.unwrap_or(STATUS_START) {
            if (&self.stream).write_all(&[byte]).is_err() || self.is_reset() {
                return true;
            }
            thread::park_timeout(PROBE_INTERVAL);
        }

        let mut state = lock(&self.state);
        state.is_half_closed = true;
        state.head_bytes_written = STATUS_START.len();
        self.is_reset()
    }

    fn may_have_left(&self, has_waited: bool) -> bool {
        let state = lock(&self.state);
        (has_waited || state.has_waited)
            && (self.is_reset() || (!state.is_half_closed && self.has_input_ended()))
    }
}
