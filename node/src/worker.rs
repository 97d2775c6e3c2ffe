//! A worker of a [named consumer](crate::Handle::consume), in the node's own process.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use crossbeam_channel::bounded;
use gossip_protocol::{Batch, Cursor, Item, Monotonic, Position, StartAt};

use crate::consumers::{
    Ack, CHECK_IN_WAIT_MAX, CheckIn, Duty, Shift, Standing, Topics, WorkerState,
};
use crate::error::Error;
use crate::handle::{Handle, Selection};
use crate::reader::Reader;
use crate::runtime::caller::Caller;
use crate::runtime::clock;
use crate::runtime::command_queue::ANSWER_TIMEOUT;

#[cfg(feature = "async")]
mod asynchronous;

#[cfg(feature = "async")]
pub use asynchronous::AsyncWorker;

/// A worker yields an item only if the node has confirmed its shift this recently.
const DUTY_AGE_MAX: Duration = Duration::from_millis(100);
/// A node that has just started on its own catches up within this time, so a new consumer exists at once.
const CATCH_UP_WAIT: Duration = Duration::from_secs(1);

/// A named consumer, as its workers describe it; see [`Handle::consume`].
#[derive(Clone, Debug)]
#[must_use]
pub struct Consumer {
    name: String,
    topic: Option<String>,
    is_prefix: bool,
    start: StartAt,
    ignores_partitions: bool,
}

impl Consumer {
    /// Describes a consumer of all topics, from the start of the history. A name has up to 253 bytes.
    pub fn named(name: impl Into<String>) -> Self {
        let (name, start) = (name.into(), StartAt::Beginning);
        Self { name, topic: None, is_prefix: false, start, ignores_partitions: false }
    }

    /// Follows only this topic. All workers of a consumer must have the same topics.
    pub fn topic(self, topic: impl Into<String>) -> Self {
        Self { topic: Some(topic.into()), is_prefix: false, ..self }
    }

    /// Follows the topics that begin with `prefix`.
    pub fn topic_prefix(self, prefix: impl Into<String>) -> Self {
        Self { topic: Some(prefix.into()), is_prefix: true, ..self }
    }

    /// Sets where the consumer begins if it does not exist yet: at the beginning, now, a time or a cursor.
    pub fn start_at(self, start: StartAt) -> Self {
        Self { start, ..self }
    }

    /// Lets the worker go on in the smaller side of a partition, so that both sides may handle a message.
    pub fn ignore_partitions(self, ignores_partitions: bool) -> Self {
        Self { ignores_partitions, ..self }
    }
}

/// One worker of a named consumer. While it is active, it yields the messages and gaps after the consumer's
/// position. Otherwise it stands by.
///
/// Delivery is at least once, in each sender's order: whichever worker comes next gets all items that were not
/// [committed](Worker::commit). An active worker keeps its place until it is dropped, however long an item takes. One
/// that stands by must keep calling [`Worker::next`].
#[derive(Debug)]
pub struct Worker {
    /// It does not keep the node running.
    node: Handle,
    request: CheckIn,
    checked_at: Monotonic,
    reading: Option<Reading>,
    /// What has been yielded or skipped since the last commit. It outlasts the shift, so that a commit still counts.
    passed: Passed,
}

/// The state of an active worker.
#[derive(Debug)]
struct Reading {
    shift: Shift,
    reader: Reader,
    /// The rest of the last batch, and the positions that follow it.
    items: VecDeque<Item>,
    skipped: Vec<Position>,
}

#[derive(Debug, Default)]
struct Passed {
    generation: u64,
    cursor: Cursor,
    has_items: bool,
}

impl Passed {
    fn ack(&self) -> Option<Ack> {
        let positions = Vec::from_iter(self.cursor.entries());
        let Self { generation, has_items: has_handled, .. } = *self;
        (!positions.is_empty()).then_some(Ack { generation, positions, has_handled })
    }
}

impl Worker {
    pub(crate) async fn join(
        node: &Handle,
        caller: Caller<'_>,
        consumer: Consumer,
    ) -> Result<Self, Error> {
        let Consumer { name, topic, is_prefix, start, ignores_partitions } = consumer;
        let topics = match topic.map(|topic| topic.parse()).transpose()? {
            None => Topics::All,
            Some(prefix) if is_prefix => Topics::Prefix(prefix),
            Some(topic) => Topics::One(topic),
        };
        let request =
            CheckIn { ignores_partitions, ..CheckIn::new(&name, topics, start, Duration::MAX)? };

        let (node, passed) = (node.without_ownership(), Passed::default());
        let mut worker = Self { node, request, checked_at: Monotonic(0), reading: None, passed };
        worker.request.knows = Some(Standing::Waiting(WorkerState::CutOff));
        worker.check_in(caller, None, CATCH_UP_WAIT).await?;
        Ok(worker)
    }

    /// Returns the next item, or `None` after `timeout`. A worker that stands by gets none.
    ///
    /// # Errors
    ///
    /// Fails if the node has stopped, or refuses the worker as [`Handle::consume`] describes.
    pub fn next(&mut self, timeout: Duration) -> Result<Option<Item>, Error> {
        let deadline = clock::monotonic() + timeout;
        let queue = Arc::clone(self.node.queue());

        loop {
            let wait = deadline.since(clock::monotonic()).min(CHECK_IN_WAIT_MAX);
            if let Some(item) = queue.block(|caller| self.take_item(caller, wait))? {
                return Ok(Some(item));
            }

            if let Some(reading) = &mut self.reading {
                let wait = deadline.since(clock::monotonic()).min(CHECK_IN_WAIT_MAX);
                let batch = reading.reader.read(wait).ok_or(Error::Stopped)?;
                reading.on_batch(batch);
            }
            let has_items = self.reading.as_ref().is_some_and(|reading| !reading.items.is_empty());
            if !has_items && deadline <= clock::monotonic() {
                return Ok(None);
            }
        }
    }

    /// Tells the cluster that all items so far are handled. Other nodes have that within about a second, and at
    /// once when the worker is dropped.
    ///
    /// # Errors
    ///
    /// The same as [`Worker::next`].
    pub fn commit(&mut self) -> Result<(), Error> {
        Arc::clone(self.node.queue()).block(|caller| self.commit_with(caller))
    }

    /// Makes the items since the last commit come again, such as after one has failed. By then an operator may have
    /// [skipped](Handle::skip_message) it.
    pub fn rewind(&mut self) {
        self.reading = None;
        self.passed = Passed::default();
        self.request.knows = None;
    }

    /// Returns whether the worker was active when it last asked its node.
    #[must_use]
    pub fn is_active(&self) -> bool {
        self.reading.is_some()
    }

    async fn commit_with(&mut self, caller: Caller<'_>) -> Result<(), Error> {
        self.check_in(caller, self.passed.ack(), Duration::ZERO).await
    }

    /// Returns an item that has been read already. A worker that stands by first waits for its turn.
    async fn take_item(
        &mut self,
        caller: Caller<'_>,
        wait: Duration,
    ) -> Result<Option<Item>, Error> {
        let is_stale = clock::monotonic().since(self.checked_at) >= DUTY_AGE_MAX;
        if is_stale || !self.is_active() {
            let wait = if self.is_active() { Duration::ZERO } else { wait };
            self.check_in(caller, self.skipped_ack(), wait).await?;
        }

        let Some(Reading { shift, items, skipped, .. }) = &mut self.reading else {
            return Ok(None);
        };
        while let Some(item) = items.pop_front() {
            self.passed.cursor.advance(&item);
            // A gap needs the read time, even if it is committed before the end of its batch.
            if matches!(item, Item::Gap(_)) {
                self.passed.cursor.extend(skipped.iter().copied().filter(Position::is_read_time));
            }
            if !shift.skips(&item) {
                self.passed.has_items = true;
                return Ok(Some(item));
            }
        }
        self.passed.cursor.extend(skipped.drain(..));
        Ok(None)
    }

    /// Returns what needs no commit, because only other topics have been passed.
    fn skipped_ack(&self) -> Option<Ack> {
        self.passed.ack().filter(|ack| !ack.has_handled)
    }

    async fn check_in(
        &mut self,
        caller: Caller<'_>,
        ack: Option<Ack>,
        wait: Duration,
    ) -> Result<(), Error> {
        let has_acknowledged = ack.is_some();
        let duty = check_in(caller, CheckIn { ack, wait, ..self.request.clone() }).await?;
        if has_acknowledged {
            self.passed = Passed { generation: self.passed.generation, ..Passed::default() };
        }
        self.on_duty(caller, duty).await
    }

    async fn on_duty(&mut self, caller: Caller<'_>, duty: Duty) -> Result<(), Error> {
        let standing = duty.standing();
        match (duty, &mut self.reading) {
            (Duty::Wait(_), _) => self.reading = None,
            (Duty::Work(shift @ Shift { cursor: None, .. }), Some(reading)) => {
                reading.shift = shift
            }
            (Duty::Work(mut shift), _) => {
                // If this fails or is cancelled, the next check-in gets the cursor again.
                self.rewind();
                let start = StartAt::Cursor(shift.cursor.take().unwrap_or_default());
                let selection = match &self.request.topics {
                    Topics::Prefix(prefix) => Selection::Prefix(prefix.as_str()),
                    topics => Selection::Exact(topics.start().map(|topic| topic.as_str())),
                };

                let reader = self.node.open_reader(caller, selection, start).await?;
                reader.unlist();
                self.passed.generation = shift.generation;
                self.reading =
                    Some(Reading { shift, reader, items: VecDeque::new(), skipped: Vec::new() });
            }
        }

        self.request.knows = Some(standing);
        self.checked_at = clock::monotonic();
        Ok(())
    }
}

pub(crate) async fn check_in(caller: Caller<'_>, request: CheckIn) -> Result<Duty, Error> {
    let timeout = CHECK_IN_WAIT_MAX + ANSWER_TIMEOUT;
    Ok(caller.ask(timeout, |runtime, reply| runtime.on_check_in(request, reply)).await??)
}

impl Reading {
    fn on_batch(&mut self, batch: Batch) {
        self.items = batch.items.into();
        self.skipped = batch.skipped;
    }
}

/// Lets another worker take over at once.
impl Drop for Worker {
    fn drop(&mut self) {
        let request = CheckIn {
            lease: Duration::ZERO,
            knows: None,
            ack: self.skipped_ack(),
            ..self.request.clone()
        };
        self.node.queue().submit_detached(|runtime| runtime.on_check_in(request, bounded(1).0));
    }
}
