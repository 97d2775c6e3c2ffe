//! The memory for large request bodies, which all connections share in order of arrival.

use std::collections::VecDeque;
use std::io::{self, ErrorKind};
use std::sync::{Arc, Mutex};
use std::thread::{self, Thread};
use std::time::Duration;

use memmap2::{MmapMut, MmapOptions};

use crate::requester::{HANG_UP_INTERVAL, Requester};
use crate::runtime::clock;
use crate::sync::lock;

const TURN_TIMEOUT: Duration = Duration::from_secs(300);

/// A number of bytes that bodies may occupy together.
#[derive(Clone, Debug)]
pub struct Budget(Arc<Mutex<State>>);

#[derive(Debug)]
struct State {
    free_bytes: usize,
    waiting: VecDeque<Thread>,
}

/// A request's body. A large one counts against its [`Budget`] until it is dropped.
#[derive(Debug, Default)]
pub struct Body {
    short: Vec<u8>,
    /// Replaces `short` once the body has its room.
    long: Option<Long>,
}

#[derive(Debug)]
struct Long {
    /// Not from the allocator, because glibc would keep a freed block in each thread's arena.
    memory: MmapMut,
    length: usize,
    reservation: Reservation,
}

/// Bytes of a [`Budget`], which return to it when this is dropped.
#[derive(Debug)]
pub(super) struct Reservation {
    budget: Budget,
    bytes: usize,
}

impl Budget {
    /// Creates a budget, which must have room for the longest body.
    #[must_use]
    pub fn new(bytes: usize) -> Self {
        Self(Arc::new(Mutex::new(State { free_bytes: bytes, waiting: VecDeque::new() })))
    }

    /// Waits in turn for `bytes`. Fails after [`TURN_TIMEOUT`], or if the client hangs up.
    pub(super) fn reserve(&self, bytes: usize, client: &dyn Requester) -> io::Result<Reservation> {
        let deadline = clock::monotonic() + TURN_TIMEOUT;
        let me = thread::current();
        lock(&self.0).waiting.push_back(me.clone());

        let result = loop {
            let mut state = lock(&self.0);
            if state.waiting[0].id() == me.id() && bytes <= state.free_bytes {
                state.free_bytes -= bytes;
                break Ok(Reservation { budget: self.clone(), bytes });
            }
            drop(state);
            if client.has_left() || deadline <= clock::monotonic() {
                break Err(io::Error::new(ErrorKind::ResourceBusy, "too many large bodies wait"));
            }
            thread::park_timeout(HANG_UP_INTERVAL.min(deadline.since(clock::monotonic())));
        };

        let mut state = lock(&self.0);
        state.waiting.retain(|thread| thread.id() != me.id());
        state.wake_next();
        result
    }

    pub(super) fn has_waiting(&self) -> bool {
        !lock(&self.0).waiting.is_empty()
    }
}

impl State {
    fn wake_next(&self) {
        if let Some(next) = self.waiting.front() {
            next.unpark();
        }
    }
}

impl Body {
    pub(super) fn has_reservation(&self) -> bool {
        self.long.is_some()
    }

    /// Moves the body into reserved memory, which must be enough for all of it. If the body `fills` that,
    /// its pages are mapped at once, which takes half the time of one page fault for each.
    pub(super) fn move_to(&mut self, reservation: Reservation, fills: bool) -> io::Result<()> {
        let mut options = MmapOptions::new();
        if fills {
            options.populate();
        }

        let memory = options
            .len(reservation.bytes)
            .map_anon()
            .map_err(|_| io::Error::new(ErrorKind::ResourceBusy, "the node is out of memory"))?;
        self.long = Some(Long { memory, length: 0, reservation });
        let start = std::mem::take(&mut self.short);
        self.append(&start);
        Ok(())
    }

    /// Returns the room that a body of unknown length has not needed. Its pages were never touched.
    pub(super) fn release_unused(&mut self) {
        if let Some(Long { length, reservation, .. }) = &mut self.long {
            reservation.shrink_to(*length);
        }
    }

    pub(super) fn append(&mut self, bytes: &[u8]) {
        let Some(long) = &mut self.long else { return self.short.extend_from_slice(bytes) };
        long.memory[long.length..][..bytes.len()].copy_from_slice(bytes);
        long.length += bytes.len();
    }
}

impl AsRef<[u8]> for Body {
    fn as_ref(&self) -> &[u8] {
        self.long.as_ref().map_or(&self.short, |long| &long.memory[..long.length])
    }
}

impl Reservation {
    fn shrink_to(&mut self, bytes: usize) {
        let mut state = lock(&self.budget.0);
        state.free_bytes += std::mem::replace(&mut self.bytes, bytes) - bytes;
        state.wake_next();
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.shrink_to(0);
    }
}
