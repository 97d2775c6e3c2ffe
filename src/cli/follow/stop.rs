//! What ends a follower early: a signal, its timeout, or a reader that closes stdout.

use std::cell::Cell;
use std::os::fd::{AsFd, BorrowedFd};
use std::time::Duration;

use crossbeam_channel::{Receiver, RecvError, never, select};
use gossip_node::runtime::clock;
use gossip_protocol::Monotonic;

use super::Handler;
use crate::cli::interrupt::{self, Interrupt};
use crate::cli::latch::Latch;
use crate::cli::{Error, output};
use crate::platform::await_readable;

#[derive(Debug)]
pub(crate) struct Stop {
    interrupt: Interrupt,
    reader_left: Receiver<()>,
    has_reader_left: Cell<bool>,
    /// Set by a signal, and when the reader leaves.
    latch: Latch,
    deadline: Option<Monotonic>,
}

impl Stop {
    /// `timeout` is that of the command. Its stop may take longer by the timeout of `handler`.
    pub(crate) fn watch(
        timeout: Option<Duration>,
        handler: Option<&Handler<'_>>,
    ) -> Result<Self, Error> {
        let run_timeout = handler.map_or(Duration::ZERO, Handler::timeout);
        let stop_timeout = interrupt::STOP_TIMEOUT.saturating_add(run_timeout);
        let (interrupt, latch) = interrupt::watch_with_latch(stop_timeout)?;
        let shared = latch.clone();
        Ok(Self {
            interrupt,
            reader_left: output::reader_left_and(move || shared.set()),
            latch,
            has_reader_left: Cell::new(false),
            deadline: timeout.map(|timeout| clock::monotonic() + timeout),
        })
    }

    pub(crate) fn is_requested(&self) -> bool {
        self.interrupt.seen() || self.has_reader_left.get() || self.has_timed_out()
    }

    /// Whether the command should stop without waiting for its handler.
    pub(super) fn is_forced(&self) -> bool {
        self.interrupt.is_repeated()
    }

    pub(crate) fn has_reader_left(&self) -> bool {
        self.has_reader_left.get()
    }

    pub(crate) fn has_timed_out(&self) -> bool {
        self.deadline.is_some_and(|deadline| deadline <= clock::monotonic())
    }

    /// Sleeps, and returns whether the command should go on.
    pub(crate) fn sleep(&self, time: Duration) -> bool {
        self.receive(&never::<()>(), time);
        !self.is_requested()
    }

    /// Like [`Stop::sleep`], but also after the command's timeout.
    pub(crate) fn linger(&self, time: Duration) -> bool {
        let should_go_on = || !self.interrupt.seen() && !self.has_reader_left.get();
        if should_go_on() {
            let _ = self.wait(&never::<()>(), time);
        }
        should_go_on()
    }

    /// Returns whether `source` became readable, before `timeout` and before the command should stop.
    pub(crate) fn await_readable(&self, source: BorrowedFd<'_>, timeout: Duration) -> bool {
        let sources = [source, self.latch.as_fd()];
        let [is_readable, is_latched] = await_readable(sources, self.at_most(timeout));
        if is_latched {
            // This ends with the notification of the cause.
            self.sleep(timeout);
        }
        is_readable && !is_latched
    }

    /// Shortens a wait to the time that the command has left.
    fn at_most(&self, time: Duration) -> Duration {
        self.deadline.map_or(time, |deadline| time.min(deadline.since(clock::monotonic())))
    }

    /// Waits for a value. Returns `None` after `timeout`, or once the command should stop.
    pub(crate) fn receive<T>(&self, channel: &Receiver<T>, timeout: Duration) -> Option<T> {
        self.receive_or_end(channel, timeout).ok()?
    }

    /// Like [`Stop::receive`], but fails if the channel is disconnected.
    pub(crate) fn receive_or_end<T>(
        &self,
        channel: &Receiver<T>,
        timeout: Duration,
    ) -> Result<Option<T>, RecvError> {
        if self.is_requested() {
            return Ok(None);
        }
        self.wait(channel, self.at_most(timeout))
    }

    fn wait<T>(&self, channel: &Receiver<T>, timeout: Duration) -> Result<Option<T>, RecvError> {
        select! {
            recv(channel) -> value => return value.map(Some),
            recv(self.interrupt.signals) -> _ => {}
            recv(self.reader_left) -> _ => self.has_reader_left.set(true),
            default(timeout) => {}
        }
        Ok(None)
    }
}
