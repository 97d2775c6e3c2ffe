//! A subscription that is read in batches, and spools while its consumer is behind.
//!
//! A consumer that keeps up reads straight from the node, without a further thread. While messages
//! arrive, the loop checks now and then whether the consumer is waiting for them. If it is not, a
//! new thread *reads ahead* into the [spool](crate::spool). That thread hands the subscription back
//! and ends as soon as the consumer has emptied the spool.

use std::sync::{Arc, Mutex};
#[cfg(feature = "async")]
use std::task::{Poll, Waker};
use std::thread;
use std::time::Duration;

use crossbeam_channel::bounded;
use gossip_protocol::{Batch, Connectivity, Item};

use crate::outlet::Outlet;
use crate::payload_pool::SharedPayloads;
use crate::runtime::caller::Caller;
use crate::runtime::clock;
use crate::runtime::command_queue::Unanswered;
use crate::runtime::readers::{Remote, StoreReader, Watched};
use crate::spool::{self, Log, MEMORY_BYTES_MAX, Spool, Writer};
use crate::spool_files::{Files, Share};
use crate::sync::{lock, receive};

/// How often the thread of a silent subscription checks whether it is still needed.
const IDLE_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// A subscription that is read in batches; see [`Handle::reader`](crate::Handle::reader).
///
/// If it is read too slowly, it [spools](crate::Builder::spool_bytes_max), and then goes on from the node's history.
#[derive(Debug)]
pub struct Reader {
    slot: Arc<Slot>,
    spool: Spool,
    remote: Remote,
    /// The state that was reported last.
    connectivity: Option<Connectivity>,
    /// The number of items returned. They count as handled at the next read.
    returned: u64,
    /// Whether the last batch has been returned.
    has_ended: bool,
    has_had_gap: bool,
}

/// Empty while a thread reads ahead, and locked while the consumer reads.
#[derive(Debug)]
struct Slot(Mutex<Option<Source>>);

#[derive(Debug)]
struct Source {
    store: StoreReader,
    writer: Writer,
}

impl Reader {
    pub(crate) async fn new(caller: Caller<'_>, store: StoreReader) -> Result<Self, Unanswered> {
        // A server has hundreds of readers, whose sockets have buffers of their own.
        let memory_bytes_max = if store.pool.is_some() { 0 } else { MEMORY_BYTES_MAX };
        let files = Files::new(store.spool.clone().unwrap_or_default(), Share::Half);
        let log = Log { now: clock::monotonic, warn: |warning| tracing::warn!("{warning}") };
        let (writer, spool) = spool::new(files, memory_bytes_max, log);

        let spools = store.spool.is_some();
        let remote = store.remote();
        let slot = Arc::new(Slot(Mutex::new(Some(Source { store, writer }))));
        if spools {
            let watched = Arc::downgrade(&slot);
            caller.call(|runtime| runtime.readers.watch(watched)).await?;
        }
        Ok(Self {
            slot,
            spool,
            remote,
            connectivity: None,
            returned: 0,
            has_ended: false,
            has_had_gap: false,
        })
    }

    /// Makes [`Batch::connectivity`] report whether the node is cut off or has caught up: first the
    /// current state, and then its changes. [`Connectivity::CutOff`] overtakes spooled items.
    pub fn report_connectivity(&mut self) {
        self.remote.report_connectivity();
    }

    /// Returns the next items, or an empty batch after `timeout` at the latest. Returns `None` once
    /// the node has stopped and everything that it stored has been read, or after the reader's
    /// [end](crate::Handle::reader_until).
    ///
    /// While only other topics arrive, their [positions](Batch::skipped) come about once a second.
    pub fn read(&mut self, timeout: Duration) -> Option<Batch> {
        self.read_shared(timeout).map(|(batch, _)| batch)
    }

    /// Returns whether the reader has reached its [end](crate::Handle::reader_until) without a gap.
    #[must_use]
    pub fn is_complete(&self) -> bool {
        self.has_ended && !self.has_had_gap
    }

    /// Like [`Reader::read`], for a reader with a pool. Not a stable API.
    #[doc(hidden)]
    pub fn read_shared(&mut self, timeout: Duration) -> Option<(Batch, SharedPayloads)> {
        if self.has_ended {
            return None;
        }

        let (batch, shared) = self.read_beside(timeout, None)?;
        self.has_ended = batch.is_last();
        self.has_had_gap |= batch.items.iter().any(|item| matches!(item, Item::Gap(_)));
        Some((batch, shared))
    }

    /// See [`Remote::unlist`].
    pub(crate) fn unlist(&self) {
        self.remote.unlist();
    }

    /// Returns whether the next read has its batch already. Not a stable API.
    #[doc(hidden)]
    #[must_use]
    pub fn has_loaded(&self) -> bool {
        !self.has_ended && lock(&self.slot.0).as_ref().is_some_and(|it| it.store.has_loaded())
    }

    /// Like [`Reader::read_shared`]. Once nothing is spooled, the loop may put lone items into `outlet`,
    /// until this returns a batch that has items. Not a stable API.
    #[doc(hidden)]
    pub fn read_beside(
        &mut self,
        mut timeout: Duration,
        outlet: Option<&Arc<dyn Outlet>>,
    ) -> Option<(Batch, SharedPayloads)> {
        let unhandled = outlet.map_or(0, |outlet| outlet.backlog());
        self.remote.set_handled(self.returned.saturating_sub(unhandled as u64));
        loop {
            let mut slot = lock(&self.slot.0);
            let (mut batch, shared) = if let Some(spooled) = self.spool.take_shared(None) {
                spooled
            } else if let Some(source) = &mut *slot {
                self.spool.stop_waiting();
                source.store.read(timeout, outlet)?
            } else {
                drop(slot);
                let began = clock::monotonic();
                if receive(self.spool.ready(), timeout).is_err() {
                    return Some(Default::default());
                }
                timeout = timeout.saturating_sub(clock::monotonic().since(began));
                continue;
            };

            if has_news(&mut batch, &mut self.connectivity) || timeout.is_zero() {
                self.returned += batch.items.len() as u64;
                return Some((batch, shared));
            }
        }
    }

    /// Like [`Reader::read`], for a task.
    #[cfg(feature = "async")]
    pub(crate) fn poll_read(&mut self, waker: &Waker) -> Poll<Option<Batch>> {
        self.remote.set_handled(self.returned);
        loop {
            let mut slot = lock(&self.slot.0);
            let mut batch = if let Some((spooled, _)) = self.spool.take_shared(Some(waker)) {
                spooled
            } else if let Some(source) = &mut *slot {
                self.spool.stop_waiting();
                let Some(batch) = std::task::ready!(source.store.poll_read(waker)) else {
                    return Poll::Ready(None);
                };
                batch
            } else {
                return Poll::Pending;
            };

            if has_news(&mut batch, &mut self.connectivity) {
                self.returned += batch.items.len() as u64;
                return Poll::Ready(Some(batch));
            }
        }
    }
}

/// Removes a connectivity that repeats the `last`, and returns false if that was the whole batch.
fn has_news(batch: &mut Batch, last: &mut Option<Connectivity>) -> bool {
    let Some(state) = batch.connectivity else { return true };
    if last.replace(state) == Some(state) {
        batch.connectivity = None;
    }
    !batch.is_empty()
}

impl Watched for Slot {
    fn check(self: Arc<Self>) {
        let Ok(mut slot) = self.0.try_lock() else { return };
        if slot.as_ref().is_none_or(|source| source.store.is_waiting()) {
            return;
        }

        // The source stays here unless the thread has started. The next check tries again.
        let (sender, receiver) = bounded(1);
        let home = Arc::clone(&self);
        let run = move || receiver.into_iter().flatten().for_each(|source| home.read_ahead(source));
        if thread::Builder::new().name("spool".into()).spawn(run).is_ok() {
            let _ = sender.try_send(slot.take());
        }
    }
}

impl Slot {
    /// Spools until the consumer has caught up or gone, or the node has stopped and keeps its
    /// messages anyway.
    fn read_ahead(&self, mut source: Source) {
        let Source { store, writer } = &mut source;
        while !store.is_stopped()
            && let Some((batch, shared)) = store.read(IDLE_CHECK_INTERVAL, None)
        {
            let is_last = writer.is_idle();
            let is_closed = !batch.is_empty() && writer.push_shared(batch, shared).is_err();
            if is_last || is_closed {
                break;
            }
        }

        let bell = writer.bell();
        *lock(&self.0) = Some(source);
        bell.ring();
    }
}
