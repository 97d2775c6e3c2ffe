//! Subscriptions that other threads read, one batch at a time.
//!
//! A [`Subscription`] is a position in the node's store, which only the socket loop may access. A
//! [`StoreReader`] therefore lends its subscription to the loop, and the loop returns it with a batch as
//! soon as there is something to read. Nothing is queued for a reader that does not ask.
//!
//! A reader that would only forward the items lends their destination too, as an [`Outlet`]. The loop puts
//! a lone item straight into it and keeps the loan, so the reader's thread sleeps on.
//!
//! A loan that waits for its topic [rests](resting), and costs the loop nothing for other messages.
//!
//! Messages that are only on disk do not pass the loop: the reader [replays](replay) them itself.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, Weak};
#[cfg(feature = "async")]
use std::task::Poll;
use std::task::Waker;
use std::time::Duration;

use crossbeam_channel::{Receiver, Sender, bounded};
use gossip_protocol::{
    Batch, EndAt, Monotonic, Node, Now, Position, StartAt, Subscription, Topic, Wall,
};

use super::caller::Caller;
use super::clock;
use super::command_queue::{ANSWER_TIMEOUT, CommandQueue, Unanswered};
use crate::backlog::{Backlog, Unhandled};
use crate::outlet::{Offered, Outlet};
use crate::payload_pool::{PayloadPool, SharedPayloads};
use crate::raw_batch::RawBatch;
use crate::retained::SeenValues;
use crate::spool;
use crate::sync::lock;

mod lag;
mod replay;
mod resting;

#[cfg(feature = "control")]
pub use lag::FollowerStatus;
use lag::Progress;
use replay::Disk;
pub(super) use replay::History;
#[cfg(feature = "storage")]
pub(super) use replay::pause_for_disk;
use resting::Resting;

/// The time at which a stopped node is read. It is past every deadline, so that a subscription does
/// not wait for a catch-up that cannot happen.
pub(super) const END_OF_TIME: Now = Now { monotonic: Monotonic(u64::MAX), wall: Wall(0) };

/// The loop checks the [`Watched`] followers this often while it is awake, and whenever this fraction
/// of the store is new.
const CHECK_INTERVAL: Duration = Duration::from_millis(10);
const CHECKS_PER_RETENTION: u64 = 16;
/// A subscription that replays visits the loop this often, which then knows its lag, and tells it of a cut-off.
const VISIT_INTERVAL: Duration = Duration::from_millis(20);
/// One turn of the loop can store many batches, and a reader may miss several turns. To keep pace, it
/// gets up to this many times what was stored since its last batch, in a bounded number of batches.
const PACE_FACTOR: usize = 2;
const FURTHER_BATCHES_MAX: usize = 32;
/// A reader gets no further batch beyond this many bytes, or fewer if it is one of a server's many.
const FURTHER_BYTES_MAX: usize = 8 << 20;
const SERVED_BYTES_MAX: usize = 1 << 20;
/// What a batch that skips messages counts as, because it does not say how many.
const SKIPPING_BATCH_MESSAGES: usize = 512;
/// How often other topics wake a reader, to move its cursor. The longer time is for one that saves none meanwhile.
const SKIP_INTERVAL: Duration = Duration::from_secs(1);
const RARE_SKIP_INTERVAL: Duration = Duration::from_secs(3);

/// A subscription that is read straight from the store.
#[derive(Debug)]
pub(crate) struct StoreReader {
    queue: Arc<CommandQueue>,
    /// `None` while the subscription is lent to the loop. The loan continues after a read times
    /// out, so that no batch is lost.
    subscription: Option<Subscription>,
    /// The batches that came back along with the last one.
    further: VecDeque<RawBatch>,
    /// The end of the store when those were read.
    served_end: Option<u64>,
    /// For [`StartAt::Now`], the initial batch, which carries the starting position.
    start: Option<Batch>,
    /// For [`StartAt::Retained`], the values returned so far, used to filter out stale ones.
    seen: Option<SeenValues>,
    /// `None` if the node keeps no history.
    disk: Option<Disk>,
    /// When the subscription was last lent to the loop.
    visited_at: Monotonic,
    #[cfg(feature = "async")]
    replayer: Option<replay::Replayer>,
    /// `None` if it should not spool: of retained values, a slow consumer wants only the latest. A history
    /// is no substitute, because other topics or a full disk can push any message out of it.
    pub(crate) spool: Option<spool::Options>,
    /// Whether batches say which retained values are unknown.
    pub(crate) reports_unknown: bool,
    /// Where long payloads go, if they are shared.
    pub(crate) pool: Option<Arc<PayloadPool>>,
    /// With `returned`, the channel on which the loop returns the subscription and its batch.
    return_to: Sender<Returned>,
    returned: Receiver<Returned>,
    /// The loop holds a weak reference to this, to detect that the reader has been dropped.
    signals: Arc<Signals>,
}

/// What a reader and the loop share, also during a loan.
#[derive(Debug, Default)]
struct Signals {
    reports_connectivity: AtomicBool,
    has_rested: AtomicBool,
    /// The task that waits for the loan's return.
    waker: Mutex<Option<Waker>>,
    progress: Mutex<Progress>,
    /// The items that [`StoreReader::read`] has returned.
    backlog: Backlog,
    /// Whether it is left out of the followers, whose lag the node reports.
    is_unlisted: AtomicBool,
}

/// Changes the settings of a [`StoreReader`] that another thread may be using.
#[derive(Debug)]
pub(crate) struct Remote {
    queue: Arc<CommandQueue>,
    signals: Arc<Signals>,
}

impl Remote {
    /// See [`Reader::report_connectivity`](crate::Reader::report_connectivity).
    pub(crate) fn report_connectivity(&self) {
        self.signals.reports_connectivity.store(true, Ordering::Release);
        if self.signals.has_rested.load(Ordering::Acquire) {
            // A node that is overloaded reads all subscriptions within a second anyway.
            let _ = self.queue.submit(|runtime| runtime.readers.wake_all());
        }
        self.queue.wake();
    }

    /// Leaves the reader out of the followers: it serves only one request, or its lag is that of a named consumer.
    pub(crate) fn unlist(&self) {
        self.signals.is_unlisted.store(true, Ordering::Relaxed);
    }

    /// See [`Backlog::set_handled`].
    pub(crate) fn set_handled(&self, total: u64) {
        self.signals.backlog.set_handled(total);
    }

    /// Records the backlog of a follower in another process.
    #[cfg_attr(not(feature = "control"), expect(dead_code, reason = "only clients report"))]
    pub(crate) fn set_unhandled(&self, unhandled: Unhandled) {
        lock(&self.signals.progress).reported = unhandled;
    }
}

/// A follower that the loop checks on, because it cannot see by itself that it falls behind.
pub(crate) trait Watched: std::fmt::Debug + Send + Sync {
    /// Begins to spool if the consumer is busy. This must not block.
    fn check(self: Arc<Self>);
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
    further: VecDeque<RawBatch>,
    served_end: Option<u64>,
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
    further: VecDeque<RawBatch>,
    served_end: Option<u64>,
    outlet: Option<Arc<dyn Outlet>>,
    return_to: Sender<Returned>,
    reader: Weak<Signals>,
}

impl Loan {
    fn read(&mut self, now: Now, node: &Node) -> RawBatch {
        if self.format == ItemFormat::Plain {
            return RawBatch::read(now, node, &mut self.subscription, self.pool.as_deref());
        }
        let (encoded_items, batch) = node.read_encoded(now, &mut self.subscription);
        RawBatch { encoded_items, ..batch.into() }
    }

    fn note_progress(&self, node: &Node) {
        if let Some(reader) = self.reader.upgrade() {
            lock(&reader.progress).on_read(node, &self.subscription);
        }
    }

    /// Moves a lone item to the outlet, and reads what follows it.
    fn pass_lone_item(&mut self, now: Now, node: &Node) {
        let RawBatch { batch, shared, .. } = &mut self.raw;
        let is_lone = batch.items.len() == 1 && batch.connectivity.is_none() && shared.is_empty();
        let Some(outlet) = self.outlet.as_ref().filter(|_| is_lone) else { return };

        let item = batch.items.remove(0);
        let position = Position::after(&item);
        match outlet.offer(item) {
            Offered::Taken => self.raw = self.read(now, node),
            // A batch that is not empty wakes the reader.
            Offered::Begun => batch.skipped.insert(0, position),
            Offered::Refused(item) => batch.items.push(item),
        }
    }

    /// Reads what there is for the reader, and returns whether that still has to wait.
    fn serve(&mut self, now: Now, node: &mut Node, reader: &Signals, last_turn_end: u64) -> bool {
        if reader.reports_connectivity.load(Ordering::Acquire) {
            self.subscription.report_connectivity();
        }

        node.on_replayed(&mut self.subscription);
        self.raw = self.read(now, node);
        self.pass_lone_item(now, node);

        // What is unknown goes with the first batch, and would not hold for it after further ones.
        let end = node.stored().end;
        let served_end = self.served_end.replace(end).unwrap_or(last_turn_end);
        if !self.reports_unknown {
            self.keep_pace(now, node, end.saturating_sub(served_end) as usize);
        }

        node.count_losses(&mut self.subscription);
        if self.reports_unknown {
            self.raw.batch.unknown = node.unknown_values(&mut self.subscription);
        }
        self.raw.is_empty() && !self.subscription.is_replaying()
    }

    /// Reads on after the first batch, if `arrived` messages were stored since the reader's last one.
    fn keep_pace(&mut self, now: Now, node: &Node, arrived: usize) {
        let messages = |raw: &RawBatch| match raw.batch.skipped.is_empty() {
            true => raw.item_count(),
            false => SKIPPING_BATCH_MESSAGES,
        };
        let is_served = self.format == ItemFormat::Encoded || self.pool.is_some();
        let bytes_max = if is_served { SERVED_BYTES_MAX } else { FURTHER_BYTES_MAX };

        let mut last = messages(&self.raw);
        let mut read = last;
        let mut bytes = 0;
        while last > 0
            && read < PACE_FACTOR * arrived
            && self.further.len() < FURTHER_BATCHES_MAX
            && bytes < bytes_max
        {
            let next = self.read(now, node);
            last = messages(&next);
            read += last;
            bytes += next.bytes_with_shared();
            self.further.extend(Some(next).filter(|next| !next.is_empty()));
        }
    }
}

impl Drop for Loan {
    fn drop(&mut self) {
        let returned = Returned {
            subscription: std::mem::take(&mut self.subscription),
            raw: std::mem::take(&mut self.raw),
            further: std::mem::take(&mut self.further),
            served_end: self.served_end,
        };
        // The reader may have been dropped.
        let _ = self.return_to.try_send(returned);

        let waker = self.reader.upgrade().and_then(|reader| lock(&reader.waker).take());
        waker.into_iter().for_each(Waker::wake);
    }
}

impl StoreReader {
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
        let signals = Arc::<Signals>::default();
        lock(&signals.progress).topic.clone_from(&topic);
        let follower = Arc::downgrade(&signals);

        let subscribed = caller.call(move |runtime| {
            runtime.readers.followers.push(follower);
            let is_from_now = start == StartAt::Now;
            let mut subscription = runtime.node.subscribe(topic, start);
            subscription.postpone_skips(SKIP_INTERVAL);

            // The uptime is read second, so that a delay between the two readings moves the cutoff
            // back and skips fewer messages.
            let now = runtime.clock.now();
            let uptime = clock::uptime();
            if let Some(since) = since.or(is_from_now.then_some(uptime)) {
                subscription.skip_older_than(now, uptime.saturating_sub(since));
            }

            let read = || runtime.node.read(now, &mut subscription);
            let first_batch = is_from_now.then(read);
            let disk = runtime
                .readers
                .history
                .clone()
                .map(|history| Disk { history, clock: runtime.clock });
            (Some(subscription), first_batch, disk, runtime.readers.spool.clone())
        });
        let (subscription, first_batch, disk, spool) = subscribed.await?;
        let spool = Some(spool).filter(|it| it.bytes_max > 0 && seen.is_none());

        let (return_to, returned) = bounded(1);
        Ok(Self {
            queue: Arc::clone(queue),
            subscription,
            further: VecDeque::new(),
            served_end: None,
            start: first_batch,
            seen,
            disk,
            visited_at: Monotonic(0),
            #[cfg(feature = "async")]
            replayer: None,
            spool,
            reports_unknown: false,
            pool: None,
            return_to,
            returned,
            signals,
        })
    }

    /// Makes the topic a prefix. Call it before the first read.
    pub(crate) fn match_prefix(&mut self) {
        self.subscription.iter_mut().for_each(Subscription::match_prefix);
        lock(&self.signals.progress).is_prefix = true;
    }

    /// See [`Subscription::end_at`].
    pub(crate) fn end_at(&mut self, end: EndAt) {
        self.subscription.iter_mut().for_each(|subscription| subscription.end_at(end));
    }

    /// Says that its consumer saves no cursor while it waits. Call it before the first read.
    pub(crate) fn report_skips_rarely(&mut self) {
        self.subscription.iter_mut().for_each(|it| it.postpone_skips(RARE_SKIP_INTERVAL));
    }

    /// Whether the next read returns a batch that has been loaded already.
    pub(crate) fn has_loaded(&self) -> bool {
        !self.further.is_empty()
    }

    /// Says that it serves only one request, and so neither spools nor counts as a follower.
    pub(crate) fn make_brief(&mut self) {
        self.spool = None;
        self.remote().unlist();
    }

    pub(crate) fn remote(&self) -> Remote {
        Remote { queue: Arc::clone(&self.queue), signals: Arc::clone(&self.signals) }
    }

    pub(crate) fn is_stopped(&self) -> bool {
        self.queue.is_stopped()
    }

    /// Whether the loop has been asked for a batch, and has had nothing to return.
    pub(crate) fn is_waiting(&self) -> bool {
        self.subscription.is_none() && self.returned.is_empty()
    }

    /// Returns the first batch of [`StartAt::Now`] without waiting, even if it is empty.
    pub(crate) fn take_start(&mut self) -> Option<Batch> {
        self.start.take()
    }

    /// See [`Reader::read_shared`](crate::Reader::read_shared).
    /// Items that go to the `outlet` come before those of the batch, and are not in it.
    pub(crate) fn read(
        &mut self,
        timeout: Duration,
        outlet: Option<&Arc<dyn Outlet>>,
    ) -> Option<(Batch, SharedPayloads)> {
        // Retained values have to pass the filter.
        let outlet = outlet.filter(|_| self.seen.is_none());
        let raw = self.read_raw(timeout, ItemFormat::Plain, outlet)?;
        Some((self.filtered(raw.batch), raw.shared))
    }

    /// Like [`StoreReader::read`], for a task.
    #[cfg(feature = "async")]
    pub(crate) fn poll_read(&mut self, waker: &Waker) -> Poll<Option<Batch>> {
        if let Some(batch) = self.take_start() {
            return Poll::Ready(Some(batch));
        }
        if let Some(raw) = self.further.pop_front() {
            return Poll::Ready(Some(self.filtered(raw.batch)));
        }

        loop {
            *lock(&self.signals.waker) = Some(waker.clone());
            if let Some(loan) = self.lend(ItemFormat::Plain, None) {
                self.lend_without_blocking(loan);
            }

            let Ok(returned) = self.returned.try_recv() else { return Poll::Pending };
            match self.on_returned(returned) {
                Some(raw) if raw.is_empty() => {}
                raw => return Poll::Ready(raw.map(|raw| self.filtered(raw.batch))),
            }
        }
    }

    #[cfg(feature = "async")]
    fn lend_without_blocking(&mut self, loan: Loan) {
        let Some(disk) = self.disk_for(&loan) else {
            return self.queue.submit_call(Box::new(|runtime| runtime.readers.loans.push(loan)));
        };

        let replayer = self.replayer.take().or_else(|| replay::Replayer::spawn(disk.clone()).ok());
        match &replayer {
            Some(replayer) => replayer.replay(loan),
            None => loan.replay(&disk),
        }
        self.replayer = replayer;
    }

    fn filtered(&mut self, mut batch: Batch) -> Batch {
        self.seen.iter_mut().for_each(|seen| seen.filter(&mut batch.items));
        self.signals.backlog.on_read(&batch.items);
        batch
    }

    /// Returns the disk if the next batch comes from there, and `None` if the loan goes to the loop.
    fn disk_for(&mut self, loan: &Loan) -> Option<Disk> {
        let disk = self.disk.as_ref().filter(|_| loan.subscription.is_replaying())?;
        let now = clock::monotonic();
        if now.since(self.visited_at) >= VISIT_INTERVAL && !self.is_stopped() {
            self.visited_at = now;
            return None;
        }
        Some(disk.clone())
    }

    /// Takes the subscription, unless it is lent already.
    fn lend(&mut self, format: ItemFormat, outlet: Option<&Arc<dyn Outlet>>) -> Option<Loan> {
        let subscription = self.subscription.take()?;
        let return_to = self.return_to.clone();
        let reader = Arc::downgrade(&self.signals);
        let reports_unknown = self.reports_unknown;
        let raw = RawBatch::default();
        let further = VecDeque::new();
        let pool = self.pool.clone();
        let outlet = outlet.cloned();
        Some(Loan {
            subscription,
            format,
            pool,
            reports_unknown,
            raw,
            further,
            served_end: self.served_end,
            outlet,
            return_to,
            reader,
        })
    }

    /// Like [`StoreReader::read`], with the items in `format`, which must not change between calls.
    pub(crate) fn read_raw(
        &mut self,
        timeout: Duration,
        format: ItemFormat,
        outlet: Option<&Arc<dyn Outlet>>,
    ) -> Option<RawBatch> {
        if let Some(batch) = self.take_start().filter(|batch| !batch.is_empty()) {
            return Some(batch.into());
        }
        if let Some(raw) = self.further.pop_front() {
            return Some(raw);
        }

        let began = clock::monotonic();
        let mut left = timeout;
        loop {
            if let Some(loan) = self.lend(format, outlet) {
                match self.disk_for(&loan) {
                    Some(disk) => loan.replay(&disk),
                    // If this fails, the loan is dropped, which returns the subscription at once.
                    None => _ = self.queue.submit(|runtime| runtime.readers.loans.push(loan)),
                }
            }

            let returned = match self.queue.wait_in_steps(&self.returned, left, left) {
                Ok(returned) => returned,
                // The timeout has passed. The subscription stays lent for the next call.
                Err(Unanswered::Busy) => return Some(RawBatch::default()),
                // The loop has stopped, and returns the subscription when it drops its loans.
                Err(Unanswered::Closed) => self.returned.recv_timeout(ANSWER_TIMEOUT).ok()?,
            };

            // It comes back without a batch on its way to and from the disk.
            let raw = self.on_returned(returned)?;
            if !raw.is_empty() || left.is_zero() {
                return Some(raw);
            }
            left = timeout.saturating_sub(clock::monotonic().since(began));
        }
    }

    fn on_returned(&mut self, returned: Returned) -> Option<RawBatch> {
        let Returned { subscription, raw, further, served_end } = returned;
        self.further = further;
        self.served_end = served_end;
        let subscription = self.subscription.insert(subscription);
        if !raw.is_empty() || subscription.is_replaying() || !self.queue.is_stopped() {
            return Some(raw);
        }
        // The loop has stopped, so read what is left directly from its node.
        let read = |node: &mut Node| {
            node.on_replayed(subscription);
            RawBatch::read(END_OF_TIME, node, subscription, self.pool.as_deref())
        };
        self.queue
            .with_stopped_node(read)
            .filter(|raw| !raw.is_empty() || subscription.is_replaying())
    }
}

/// The loop's side of all readers.
#[derive(Debug, Default)]
pub(crate) struct Readers {
    /// The lent subscriptions, whose readers are waiting for a batch.
    loans: Vec<Loan>,
    resting: Resting,
    pub(crate) spool: spool::Options,
    pub(crate) history: Option<History>,
    followers: Vec<Weak<Signals>>,
    /// When their lag is next reported to the node.
    report_at: Monotonic,
    watched: Vec<Weak<dyn Watched>>,
    /// The time and the end of the store at their last check.
    checked_at: Monotonic,
    checked_end: u64,
    /// The end of the store in the last turn.
    served_end: u64,
}

impl Readers {
    pub(crate) fn watch(&mut self, follower: Weak<impl Watched + 'static>) {
        self.watched.push(follower);
    }

    /// Returns when a waiting subscription must be read next.
    pub(super) fn deadline(&self) -> Option<Monotonic> {
        let ends = self.loans.iter().filter_map(|loan| loan.subscription.deadline());
        ends.chain(self.resting.deadline()).min()
    }

    fn wake_all(&mut self) {
        self.resting.wake_all(&mut self.loans);
    }

    /// Checks the watched followers, if that is due.
    fn check_watched(&mut self, now: Monotonic, node: &Node) {
        let are_all_waiting = self.loans.len() + self.resting.len() >= self.followers.len();
        if self.watched.is_empty() || are_all_waiting {
            return;
        }

        let stored = node.stored();
        let arrived = stored.end.saturating_sub(self.checked_end);
        let has_turned_over = arrived * CHECKS_PER_RETENTION > stored.end - stored.start;
        if has_turned_over || now.since(self.checked_at) >= CHECK_INTERVAL {
            self.checked_at = now;
            self.checked_end = stored.end;
            self.watched.retain(|follower| follower.upgrade().map(Watched::check).is_some());
        }
    }

    /// Answers the readers that have something to read.
    pub(super) fn serve(&mut self, now: Now, node: &mut Node) {
        // This comes first, because a reader that has just been answered would seem busy.
        self.check_watched(now.monotonic, node);

        let last_turn_end = std::mem::replace(&mut self.served_end, node.stored().end);
        self.resting.wake(now, node, &mut self.loans);

        // Dropping a loan delivers its batch.
        self.loans.retain_mut(|loan| {
            let Some(reader) = loan.reader.upgrade() else { return false };
            let is_waiting = loan.serve(now, node, &reader, last_turn_end);
            if !is_waiting {
                loan.note_progress(node);
            }
            is_waiting
        });
        self.resting.admit(now, node, &mut self.loans);
        self.report_lag(now, node);
    }
}

#[cfg(test)]
mod tests {
    use gossip_protocol::testing::start;
    use gossip_protocol::{Config, Item, Key, NodeId};

    use super::*;

    const NOW: Now = Now { monotonic: Monotonic(0), wall: Wall(0) };

    fn node() -> Node {
        Node::new(&Config::new(NodeId(1), start(1), Key([1; 32]), 1), NOW)
    }

    /// Lends a new subscription. The loan lasts while the signals exist.
    fn lend(
        readers: &mut Readers,
        node: &mut Node,
        outlet: Option<Arc<dyn Outlet>>,
    ) -> (Arc<Signals>, Receiver<Returned>) {
        let signals = Arc::default();
        let (return_to, returned) = bounded(1);
        readers.loans.push(Loan {
            subscription: node.subscribe(None, StartAt::Beginning),
            format: ItemFormat::Plain,
            pool: None,
            reports_unknown: false,
            raw: RawBatch::default(),
            further: VecDeque::new(),
            served_end: None,
            outlet,
            return_to,
            reader: Arc::downgrade(&signals),
        });
        (signals, returned)
    }

    #[test]
    fn lone_item_goes_to_the_outlet_only_while_that_is_empty() {
        let (mut readers, mut node) = (Readers::default(), node());
        let (outlet, items) = bounded(8);
        let (_signals, returned) = lend(&mut readers, &mut node, Some(Arc::new(outlet)));
        let mut send = |payload: &[u8]| {
            node.send_anyway(NOW, payload, 1).unwrap();
            readers.serve(END_OF_TIME, &mut node);
        };
        let is = |item: &Item, text: &[u8]| matches!(item, Item::Message(it) if it.payload == text);

        send(b"apple");
        assert!(is(&items.try_recv().unwrap(), b"apple"));
        send(b"pear");
        assert!(returned.is_empty());

        send(b"plum");
        assert!(is(&returned.try_recv().unwrap().raw.batch.items[0], b"plum"));
        assert!(matches!(&Vec::from_iter(items)[..], [item] if is(item, b"pear")));
    }

    /// Returns how many items one turn of the loop gives a new subscription.
    fn serve_one(readers: &mut Readers, node: &mut Node) -> usize {
        let (_signals, returned) = lend(readers, node, None);
        readers.serve(END_OF_TIME, node);

        let Returned { raw, further, .. } = returned.try_recv().unwrap();
        further.iter().chain([&raw]).map(|raw| raw.batch.items.len()).sum()
    }

    #[test]
    fn reader_keeps_pace_with_a_burst_but_gets_history_in_single_batches() {
        let mut node = node();
        for number in 0..2_000 {
            node.send_retained(NOW, &number.to_string().parse().unwrap(), b"x", 1).unwrap();
        }

        let mut readers = Readers::default();
        assert_eq!(serve_one(&mut readers, &mut node), 2_000);
        assert!(serve_one(&mut readers, &mut node) <= 512);
    }

    #[test]
    fn client_makes_up_for_the_turns_that_it_missed() {
        let (mut readers, mut node) = (Readers::default(), node());
        for number in 0..2_000 {
            node.send_retained(NOW, &number.to_string().parse().unwrap(), b"x", 1).unwrap();
            readers.serve(END_OF_TIME, &mut node);
        }

        let (_signals, returned) = lend(&mut readers, &mut node, None);
        readers.loans[0].format = ItemFormat::Encoded;
        readers.loans[0].served_end = Some(0);
        readers.serve(END_OF_TIME, &mut node);

        let Returned { raw, further, .. } = returned.try_recv().unwrap();
        assert_eq!(further.iter().chain([&raw]).map(RawBatch::item_count).sum::<usize>(), 2_000);
    }

    /// Lends a subscription to a topic or prefix, and lets it come to rest.
    fn rest(
        readers: &mut Readers,
        node: &mut Node,
        topic: &str,
    ) -> (Arc<Signals>, Receiver<Returned>) {
        let lent = lend(readers, node, None);
        let mut subscription =
            node.subscribe(topic.trim_end_matches('*').parse().ok(), StartAt::Now);
        if topic.ends_with('*') {
            subscription.match_prefix();
        }
        subscription.postpone_skips(SKIP_INTERVAL);
        node.read(at(0), &mut subscription);

        readers.loans[0].subscription = subscription;
        readers.serve(at(0), node);
        assert!(readers.loans.is_empty() && lent.1.is_empty());
        lent
    }

    fn at(millis: u64) -> Now {
        Now { monotonic: Monotonic(millis * 1_000_000), wall: Wall((millis + 1) * 1_000_000) }
    }

    #[test]
    fn message_wakes_only_the_readers_of_its_topic_and_the_others_skip_it_later() {
        let (mut readers, mut node) = (Readers::default(), node());
        let lent = ["a/b", "a/*", "a", "a/c*"].map(|topic| rest(&mut readers, &mut node, topic));

        let id = node.send_anyway_on(at(1), &"a/b".parse().unwrap(), b"x", 1).unwrap();
        readers.serve(at(1), &mut node);
        let items = |(_, returned): &(_, Receiver<Returned>)| {
            returned.try_recv().ok().map(|returned| returned.raw.batch.items.len())
        };
        assert_eq!(lent.each_ref().map(items), [Some(1), Some(1), None, None]);

        let due = readers.deadline().unwrap();
        readers.serve(Now { monotonic: due, ..at(1) }, &mut node);
        for (_, returned) in &lent[2..] {
            assert_eq!(returned.try_recv().unwrap().raw.batch.skipped[0].id, id);
        }
    }

    #[test]
    fn resting_reader_gets_no_gap_for_what_a_small_store_evicts() {
        let mut config = Config::new(NodeId(1), start(1), Key([1; 32]), 1);
        config.limits_mut().messages_max = 40;
        let (mut readers, mut node) = (Readers::default(), Node::new(&config, NOW));
        let (_signals, returned) = rest(&mut readers, &mut node, "a");

        let mut sent = 0;
        while returned.is_empty() {
            node.send_anyway(at(1), b"x", 1).unwrap();
            readers.serve(at(1), &mut node);
            sent += 1;
        }
        assert!(sent < 10 && returned.try_recv().unwrap().raw.batch.items.is_empty());
    }
}
