//! Subscriptions that other threads read, one batch at a time.
//!
//! A [`Subscription`] is a position in the node's store, which only the socket loop may access. A
//! [`Reader`] therefore lends its subscription to the loop, and the loop returns it with a batch as
//! soon as there is something to read. Nothing is queued for a reader that does not ask.

use std::sync::{Arc, Weak};
use std::time::Duration;

use crossbeam_channel::{Receiver, Sender, bounded};
use gossip_protocol::{Batch, Monotonic, Node, Now, StartAt, Subscription, Topic, Wall};

use super::caller::Caller;
use super::clock;
use super::command_queue::{ANSWER_TIMEOUT, CommandQueue};
use crate::control::Unanswered;
use crate::payload_pool::{PayloadPool, SharedPayloads};
use crate::raw_batch::RawBatch;
use crate::retained::SeenValues;

/// The time at which a stopped node is read. It is past every deadline, so that a subscription does
/// not wait for a catch-up that cannot happen.
pub(super) const END_OF_TIME: Now = Now { monotonic: Monotonic(u64::MAX), wall: Wall(0) };

/// A subscription that is read in batches; see [`Handle::reader`](crate::Handle::reader).
#[derive(Debug)]
pub struct Reader {
    queue: Arc<CommandQueue>,
    /// `None` while the subscription is lent to the loop. The loan continues after a read times
    /// out, so that no batch is lost.
    subscription: Option<Subscription>,
    /// For [`StartAt::Now`], the initial batch, which carries the starting position.
    start: Option<Batch>,
    /// For [`StartAt::Retained`], the values returned so far, used to filter out stale ones.
    seen: Option<SeenValues>,
    /// Set by `report_connectivity`, and applied to the subscription when it is next lent.
    reports_connectivity: bool,
    /// Whether batches say which retained values are unknown.
    pub(super) reports_unknown: bool,
    /// Where long payloads go, if they are shared.
    pub(crate) pool: Option<Arc<PayloadPool>>,
    /// With `returned`, the channel on which the loop returns the subscription and its batch.
    return_to: Sender<Returned>,
    returned: Receiver<Returned>,
    /// The loop holds a weak reference to this, to detect that the reader has been dropped.
    alive: Arc<()>,
}

/// How the loop returns the items of a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ItemFormat {
    Plain,
    /// Already encoded for the control port.
    Encoded,
}

/// A subscription on its way back to its reader, with what the loop has read.
struct Returned {
    subscription: Subscription,
    raw: RawBatch,
}

/// A subscription lent to the loop. Dropping this, for any reason, returns it to its reader.
#[derive(Debug)]
struct Loan {
    subscription: Subscription,
    format: ItemFormat,
    pool: Option<Arc<PayloadPool>>,
    reports_unknown: bool,
    /// The batch that is returned with the subscription.
    raw: RawBatch,
    return_to: Sender<Returned>,
    /// Refers to `Reader::alive`.
    reader: Weak<()>,
}

impl Drop for Loan {
    fn drop(&mut self) {
        let returned = Returned {
            subscription: std::mem::take(&mut self.subscription),
            raw: std::mem::take(&mut self.raw),
        };
        // The reader may have been dropped.
        let _ = self.return_to.try_send(returned);
    }
}

impl Reader {
    /// Subscribes. If `since` is given, messages sent before the host reached that uptime are
    /// skipped.
    pub(crate) async fn new(
        caller: Caller<'_>,
        queue: &Arc<CommandQueue>,
        topic: Option<Topic>,
        start: StartAt,
        since: Option<Duration>,
    ) -> Result<Self, Unanswered> {
        let seen = (start == StartAt::Retained).then(SeenValues::default);
        let subscribed = caller.call(move |runtime| {
            let is_from_now = start == StartAt::Now;
            let mut subscription = runtime.node.subscribe(topic, start);

            // The uptime is read second, so that a delay between the two readings moves the cutoff
            // back and skips fewer messages.
            let now = runtime.clock.now();
            let uptime = clock::uptime();
            if let Some(since) = since.or(is_from_now.then_some(uptime)) {
                subscription.skip_older_than(now, uptime.saturating_sub(since));
            }

            let read = || runtime.node.read(now, &mut subscription);
            let first_batch = is_from_now.then(read);
            (Some(subscription), first_batch)
        });
        let (subscription, first_batch) = subscribed.await?;

        let (return_to, returned) = bounded(1);
        Ok(Self {
            queue: Arc::clone(queue),
            subscription,
            start: first_batch,
            seen,
            reports_connectivity: false,
            reports_unknown: false,
            pool: None,
            return_to,
            returned,
            alive: Arc::new(()),
        })
    }

    /// Makes the topic a prefix. Call it before the first read.
    pub(crate) fn match_prefix(&mut self) {
        self.subscription.iter_mut().for_each(Subscription::match_prefix);
    }

    /// Makes [`Batch::connectivity`] report whether the node is cut off or has caught up: first the
    /// current state, and then its changes.
    pub fn report_connectivity(&mut self) {
        self.reports_connectivity = true;
    }

    /// Returns the first batch of [`StartAt::Now`] without waiting, even if it is empty.
    pub(crate) fn take_start(&mut self) -> Option<Batch> {
        self.start.take()
    }

    /// Returns the next items, or an empty batch after `timeout` at the latest. Returns `None` once
    /// the node has stopped and everything that it stored has been read.
    pub fn read(&mut self, timeout: Duration) -> Option<Batch> {
        self.read_raw(timeout, ItemFormat::Plain).map(|raw| self.filtered(raw.batch))
    }

    /// Like [`Reader::read`], for a reader with a pool. Not a stable API.
    #[doc(hidden)]
    pub fn read_shared(&mut self, timeout: Duration) -> Option<(Batch, SharedPayloads)> {
        self.read_raw(timeout, ItemFormat::Plain).map(|raw| (self.filtered(raw.batch), raw.shared))
    }

    /// Like [`Reader::read`], for a task. The reader is unusable if the future is dropped.
    #[cfg(feature = "async")]
    pub(crate) async fn read_async(&mut self) -> Option<Batch> {
        if let Some(batch) = self.take_start() {
            return Some(batch);
        }
        let loan = self.lend(ItemFormat::Plain)?;
        let caller = Caller::Task(&self.queue);
        let returned =
            caller.run(|it| it.readers.0.push(loan), &self.returned, Duration::MAX).await;
        self.on_returned(returned.ok()?).map(|raw| self.filtered(raw.batch))
    }

    fn filtered(&mut self, mut batch: Batch) -> Batch {
        self.seen.iter_mut().for_each(|seen| seen.filter(&mut batch.items));
        batch
    }

    /// Takes the subscription, unless it is lent already.
    fn lend(&mut self, format: ItemFormat) -> Option<Loan> {
        let mut subscription = self.subscription.take()?;
        if self.reports_connectivity {
            subscription.report_connectivity();
        }
        let return_to = self.return_to.clone();
        let reader = Arc::downgrade(&self.alive);
        let reports_unknown = self.reports_unknown;
        let raw = RawBatch::default();
        let pool = self.pool.clone();
        Some(Loan { subscription, format, pool, reports_unknown, raw, return_to, reader })
    }

    /// Like [`Reader::read`], with the items in `format`, which must not change between calls.
    pub(crate) fn read_raw(&mut self, timeout: Duration, format: ItemFormat) -> Option<RawBatch> {
        if let Some(batch) = self.take_start().filter(|batch| !batch.is_empty()) {
            return Some(batch.into());
        }
        if let Some(loan) = self.lend(format) {
            // If this fails, the loan is dropped, which returns the subscription at once.
            let _ = self.queue.submit(|runtime| runtime.readers.0.push(loan));
        }
        let returned = match self.queue.wait(&self.returned, timeout) {
            Ok(returned) => returned,
            // The timeout has passed. The subscription stays lent for the next call.
            Err(Unanswered::Busy) => return Some(RawBatch::default()),
            // The loop has stopped, and returns the subscription when it drops its loans.
            Err(Unanswered::Closed) => self.returned.recv_timeout(ANSWER_TIMEOUT).ok()?,
        };
        self.on_returned(returned)
    }

    fn on_returned(&mut self, returned: Returned) -> Option<RawBatch> {
        let Returned { subscription, raw } = returned;
        let subscription = self.subscription.insert(subscription);
        if !raw.is_empty() || !self.queue.is_stopped() {
            return Some(raw);
        }
        // The loop has stopped, so read what is left directly from its node.
        let read =
            |node: &Node| RawBatch::read(END_OF_TIME, node, subscription, self.pool.as_deref());
        self.queue.with_stopped_node(read).filter(|raw| !raw.is_empty())
    }
}

/// The lent subscriptions, whose readers are waiting for a batch.
#[derive(Debug, Default)]
pub(super) struct Readers(Vec<Loan>);

impl Readers {
    /// Answers the readers that have something to read.
    pub(super) fn serve(&mut self, now: Now, node: &mut Node) {
        self.0.retain_mut(|loan| {
            loan.raw = if loan.format == ItemFormat::Encoded {
                let (encoded_items, batch) = node.read_encoded(now, &mut loan.subscription);
                RawBatch { encoded_items, ..batch.into() }
            } else {
                RawBatch::read(now, node, &mut loan.subscription, loan.pool.as_deref())
            };
            node.count_losses(&mut loan.subscription);
            if loan.reports_unknown {
                loan.raw.batch.unknown = node.unknown_values(&mut loan.subscription);
            }
            // Keep the loan while its reader still waits. Dropping it delivers the batch.
            loan.raw.is_empty() && loan.reader.strong_count() > 0
        });
    }
}
