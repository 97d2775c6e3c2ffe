//! A queue of batches that overflows to disk, for a follower that falls behind. Not a stable API.
//!
//! The node evicts messages whether or not its followers have read them. So one thread reads a
//! subscription at the node's pace and gives the batches to a [`Writer`], while the consumer takes
//! them from the [`Spool`] at its own pace. Only what exceeds an allowance of memory goes to files.
//! If those cannot grow, the writer waits, and the subscription later yields a gap for what the node
//! has dropped meanwhile from both memory and its history.
//!
//! The newest batch, the *tail*, stays in memory and absorbs short ones, because each batch may cost
//! the consumer a sync. Neither side holds the lock while it uses a file.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex};
use std::task::Waker;
use std::time::Duration;

use crossbeam_channel::{Receiver, RecvTimeoutError, Sender, bounded};
use gossip_protocol::{Batch, Connectivity, Monotonic};
use nix::sys::signal::{SigSet, Signal};

use crate::framed_batch::FramedBatch;
use crate::payload_pool::SharedPayloads;
use crate::spool_files::{Files, Share, SpoolError};
pub use crate::spool_files::{Options, SPOOL_BYTES_MAX};
use crate::sync::lock;
use record::{Loaded, Stored};

mod record;
#[cfg(test)]
mod tests;

/// What a follower keeps in memory before it uses a file, apart from the tail.
pub(crate) const MEMORY_BYTES_MAX: usize = 4 << 20;
/// How long the writer gives a busy consumer to take a short batch, before it reads the next. The
/// node then fills its batches, which costs less than many short ones.
const SHORT_BATCH_PAUSE: Duration = Duration::from_millis(5);
/// How often a writer without room checks whether others have made some.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// The least time between two warnings about one follower.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// Where a writer gets the time, and reports that it has no room.
#[derive(Clone, Copy, Debug)]
pub struct Log {
    /// Reads the clock.
    pub now: fn() -> Monotonic,
    /// Reports a warning.
    pub warn: fn(&str),
}

/// The side that reads from the node. Dropping it disconnects [`Spool::ready`].
#[derive(Debug)]
pub struct Writer {
    state: Arc<Mutex<State>>,
    files: Files,
    memory_bytes_max: usize,
    ready: Sender<()>,
    taken: Receiver<()>,
    log: Log,
    warned_at: Option<Monotonic>,
}

/// The consumer's side. Dropping it frees all batches.
#[derive(Debug)]
pub struct Spool {
    state: Arc<Mutex<State>>,
    ready: Receiver<()>,
    taken: Sender<()>,
}

/// The consumer has dropped its [`Spool`].
#[derive(Debug, PartialEq, Eq)]
pub struct Closed;

#[derive(Debug, Default)]
struct State {
    queue: VecDeque<Entry>,
    /// The size of the batches in `queue` that are in memory.
    memory_bytes: usize,
    tail: Option<Loaded>,
    /// Whether a [`Connectivity::CutOff`] comes before all batches.
    is_cut_off: bool,
    /// Whether the consumer has found nothing, and has not been woken since.
    is_awaited: bool,
    /// The consumer, if it is a task.
    waker: Option<Waker>,
    is_closed: bool,
}

#[derive(Debug)]
enum Entry {
    Memory(Loaded),
    File(Stored),
}

/// Creates the spool of a process that has only this follower.
#[must_use]
pub fn sole(options: Options, log: Log) -> (Writer, Spool) {
    new(Files::new(options, Share::Whole), MEMORY_BYTES_MAX, log)
}

pub(crate) fn new(files: Files, memory_bytes_max: usize, log: Log) -> (Writer, Spool) {
    let state = Arc::default();
    let (ready_sender, ready) = bounded(1);
    let (taken, taken_receiver) = bounded(1);
    let writer = Writer {
        state: Arc::clone(&state),
        files,
        memory_bytes_max,
        ready: ready_sender,
        taken: taken_receiver,
        log,
        warned_at: None,
    };
    (writer, Spool { state, ready, taken })
}

impl Writer {
    /// Appends a batch, and waits while there is no room for it. Call it on a thread of its own.
    ///
    /// # Errors
    ///
    /// Fails if the consumer has gone.
    pub fn push(&mut self, batch: impl Into<FramedBatch>) -> Result<(), Closed> {
        self.push_shared(batch, SharedPayloads::new())
    }

    pub(crate) fn push_shared(
        &mut self,
        batch: impl Into<FramedBatch>,
        shared: SharedPayloads,
    ) -> Result<(), Closed> {
        let mut next = Loaded::new(batch.into(), shared);
        let connectivity = &mut next.framed.batch.connectivity;
        if *connectivity == Some(Connectivity::CutOff) && lock(&self.state).overtake() {
            *connectivity = None;
        }
        let is_short = next.is_short();

        let mut waiting = Some(next);
        while let Some(next) = waiting.take() {
            waiting = self.offer(next)?;
        }

        let _ = self.taken.try_recv();
        if !self.wake() && is_short && lock(&self.state).has_only_tail() {
            let _ = self.taken.recv_timeout(SHORT_BATCH_PAUSE);
        }
        Ok(())
    }

    /// Puts `next` in the tail. If the tail has to go to a file first, it attempts that instead, and
    /// returns `next`.
    fn offer(&mut self, next: Loaded) -> Result<Option<Loaded>, Closed> {
        let mut state = lock(&self.state);
        if state.is_closed {
            return Err(Closed);
        }

        state.tail = match state.tail.take() {
            None => Some(next),
            Some(mut tail) if tail.can_absorb(&next) => {
                tail.absorb(next);
                Some(tail)
            }
            Some(tail) if state.memory_bytes < self.memory_bytes_max => {
                state.memory_bytes += tail.bytes();
                state.queue.push_back(Entry::Memory(tail));
                Some(next)
            }
            Some(tail) => {
                drop(state);
                return self.store(tail).map(|()| Some(next));
            }
        };
        Ok(None)
    }

    /// Moves the former tail to a file, or else puts it back and waits for a while.
    fn store(&mut self, mut tail: Loaded) -> Result<(), Closed> {
        if self.files.options.bytes_max > 0 {
            // Exceeding `ulimit -f` should fail the write, and not kill the process.
            let _ = SigSet::from(Signal::SIGXFSZ).thread_block();
            match tail.store(&mut self.files) {
                Ok(stored) => {
                    lock(&self.state).queue.push_back(Entry::File(stored));
                    return Ok(());
                }
                Err(error) => self.warn(&error),
            }
        }

        lock(&self.state).tail = Some(tail);
        self.wake();
        match self.taken.recv_timeout(RETRY_INTERVAL) {
            Err(RecvTimeoutError::Disconnected) => Err(Closed),
            _ => Ok(()),
        }
    }

    fn warn(&mut self, error: &SpoolError) {
        let now = (self.log.now)();
        if self.warned_at.is_none_or(|at| now.since(at) >= WARNING_INTERVAL) {
            self.warned_at = Some(now);
            (self.log.warn)(&format!(
                "a follower is behind, and can now read only what the node keeps, because {error}"
            ));
        }
    }

    /// See [`Bell::ring`].
    pub(crate) fn wake(&self) -> bool {
        self.bell().ring()
    }

    /// Returns what wakes the consumer, for use after the writer has been handed on.
    #[must_use]
    pub fn bell(&self) -> Bell {
        Bell { state: Arc::clone(&self.state), ready: self.ready.clone() }
    }

    /// Whether the consumer has taken everything and waits for more, or has gone.
    #[must_use]
    pub fn is_idle(&self) -> bool {
        let state = lock(&self.state);
        state.is_awaited || state.is_closed
    }
}

/// Wakes the consumer of a spool.
#[derive(Debug)]
pub struct Bell {
    state: Arc<Mutex<State>>,
    ready: Sender<()>,
}

impl Bell {
    /// Makes a waiting consumer look again, and returns whether it was waiting.
    pub fn ring(&self) -> bool {
        let mut state = lock(&self.state);
        let was_awaited = std::mem::take(&mut state.is_awaited);
        let waker = state.waker.take();
        drop(state);

        if was_awaited {
            let _ = self.ready.try_send(());
            waker.into_iter().for_each(Waker::wake);
        }
        was_awaited
    }
}

impl State {
    fn has_only_tail(&self) -> bool {
        self.queue.is_empty() && self.tail.is_some()
    }

    /// Puts a cut-off before the waiting batches, unless there are none. Any `CaughtUp` among them
    /// no longer holds.
    fn overtake(&mut self) -> bool {
        if self.queue.is_empty() && self.tail.is_none() {
            return false;
        }

        for entry in &mut self.queue {
            match entry {
                Entry::Memory(loaded) => loaded.framed.batch.connectivity = None,
                Entry::File(stored) => stored.connectivity = None,
            }
        }
        if let Some(tail) = &mut self.tail {
            tail.framed.batch.connectivity = None;
        }
        self.is_cut_off = true;
        true
    }

    fn pop(&mut self) -> Option<Entry> {
        if std::mem::take(&mut self.is_cut_off) {
            let mut batch = Batch::default();
            batch.connectivity = Some(Connectivity::CutOff);
            return Some(Entry::Memory(Loaded::new(batch.into(), SharedPayloads::new())));
        }

        let Some(entry) = self.queue.pop_front() else {
            return self.tail.take().map(Entry::Memory);
        };
        if let Entry::Memory(loaded) = &entry {
            self.memory_bytes -= loaded.bytes();
        }
        Some(entry)
    }
}

impl Spool {
    /// Returns the next batch. If there is none, wait for [`Spool::ready`].
    ///
    /// A [`Connectivity::CutOff`] overtakes the batches and cancels any `CaughtUp` among them, so it
    /// may repeat the last state. A batch that cannot be read back becomes an unnamed gap.
    #[must_use]
    pub fn take(&self) -> Option<Batch> {
        self.take_framed().map(FramedBatch::into_batch)
    }

    /// Like [`Spool::take`], without copying the payloads out of a frame.
    #[must_use]
    pub fn take_framed(&self) -> Option<FramedBatch> {
        self.take_loaded(None).map(|loaded| loaded.framed)
    }

    /// Like [`Spool::take`]. If there is no batch, `waker` is woken along with [`Spool::ready`].
    pub(crate) fn take_shared(&self, waker: Option<&Waker>) -> Option<(Batch, SharedPayloads)> {
        self.take_loaded(waker).map(|loaded| (loaded.framed.into_batch(), loaded.shared))
    }

    fn take_loaded(&self, waker: Option<&Waker>) -> Option<Loaded> {
        let mut state = lock(&self.state);
        let entry = state.pop();
        state.is_awaited = entry.is_none();
        state.waker = waker.filter(|_| entry.is_none()).cloned();
        drop(state);

        let loaded = match entry? {
            Entry::Memory(loaded) => loaded,
            Entry::File(stored) => stored.load(),
        };
        let _ = self.taken.try_send(());
        Some(loaded)
    }

    /// Notes that the consumer reads elsewhere, although it has found nothing here.
    pub fn stop_waiting(&self) {
        lock(&self.state).is_awaited = false;
    }

    /// Gets a value when there may be a batch again, after [`Spool::take`] has found none.
    #[must_use]
    pub fn ready(&self) -> &Receiver<()> {
        &self.ready
    }
}

impl Drop for Spool {
    fn drop(&mut self) {
        *lock(&self.state) = State { is_closed: true, ..State::default() };
    }
}
