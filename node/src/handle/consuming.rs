//! Named consumers: their workers, and what operators do to them.

use std::time::Duration;

use crossbeam_channel::bounded;
use gossip_protocol::{MessageId, StartAt};

use super::Handle;
use crate::consumers::{Change, CheckIn, ConsumerError, ConsumerInfo, Duty, Key, Lag, Reset};
use crate::error::{Error, StorageFailure};
use crate::runtime::Runtime;
use crate::runtime::admission::{Admitted, Refusal, SEND_TIMEOUT};
use crate::runtime::consumers::lag::{self, Goal};
use crate::worker::{Consumer, Worker, check_in};

/// How long a change waits until another node has it.
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(5);

impl Handle {
    /// Adds a worker to a named consumer, whose position the cluster keeps. The first worker creates the
    /// consumer. One worker is active, and another takes over within seconds if that one is lost.
    ///
    /// # Errors
    ///
    /// Fails with [`Error::Consumer`] if the name or the start is invalid, the consumer has other topics, or
    /// it cannot be created. A node that has yet to catch up reports the last two from [`Worker::next`].
    pub fn consume(&self, consumer: Consumer) -> Result<Worker, Error> {
        self.shared.queue.block(|caller| Worker::join(self, caller, consumer))
    }

    /// Lists the cluster's consumers by name, whether or not they have workers. It counts the waiting
    /// messages for about two seconds in all.
    ///
    /// Until the node has [caught up](Handle::wait_caught_up), consumers may be missing.
    ///
    /// # Errors
    ///
    /// Fails if the member table is off or the node has stopped.
    pub fn consumers(&self) -> Result<Vec<ConsumerInfo>, Error> {
        let list = |runtime: &mut Runtime| -> Result<(Vec<Key>, Vec<ConsumerInfo>), ConsumerError> {
            let table = &runtime.consumers()?.0.table;
            Ok(table.keys().filter_map(|key| Some((key, table.info(key)?))).unzip())
        };
        let (keys, mut consumers) = self.shared.queue.call(list)??;

        let lags = lag::measure(&self.shared.queue, &keys, Goal::Count)?;
        consumers.iter_mut().zip(lags).for_each(|(consumer, lag)| consumer.lag = lag);
        consumers.sort_unstable_by(|a, b| a.name.cmp(&b.name));
        Ok(consumers)
    }

    /// Moves a consumer to the start of the history, to now, to a time or to a cursor. A running worker
    /// goes on from there after its current message.
    ///
    /// # Errors
    ///
    /// Fails with [`Error::Consumer`] if the consumer does not exist or the node has not caught up. After
    /// [`Error::Unconfirmed`] or [`Error::Storage`], the change has been made, but a crash of the node may undo it.
    pub fn reset_consumer(&self, name: &str, to: StartAt) -> Result<Reset, Error> {
        self.change_consumer(name, Change::Reset(to.try_into()?))
    }

    /// Makes a consumer leave out one message, or the gap that includes this id.
    ///
    /// # Errors
    ///
    /// The same as [`Handle::reset_consumer`], and if the message is unknown or has been passed.
    pub fn skip_message(&self, name: &str, id: MessageId) -> Result<(), Error> {
        self.change_consumer(name, Change::Skip(id)).map(drop)
    }

    /// Deletes a consumer and its position. Its messages stay.
    ///
    /// # Errors
    ///
    /// The same as [`Handle::reset_consumer`], and while the consumer has workers.
    pub fn remove_consumer(&self, name: &str) -> Result<(), Error> {
        self.change_consumer(name, Change::Remove).map(drop)
    }

    /// Makes any change, and returns the consumer's lag before and after it. Not a stable API.
    #[doc(hidden)]
    pub fn change_consumer(&self, name: &str, change: Change) -> Result<Reset, Error> {
        let queue = &self.shared.queue;
        let count = || -> Result<Option<Lag>, Error> {
            Ok(lag::measure(queue, &[Key::of(name)], Goal::Count)?.pop().flatten())
        };

        let before = count()?;
        let owned = name.to_owned();
        let (reply, saved) = bounded(1);
        let has_other_members =
            queue.call(move |runtime| runtime.change_consumer(&owned, change, reply))??;
        let after = count()?;

        let Admitted { ids, refusal } = queue.wait(&saved, SEND_TIMEOUT)?;
        if has_other_members {
            self.confirm_all(&ids, 1, CONFIRM_TIMEOUT)?;
        } else if let Some(Refusal::Storage(reason)) = refusal {
            return Err(StorageFailure::new(reason, ids).into());
        }
        Ok(Reset { before, after })
    }

    /// See [`Runtime::last_consumer_lags`].
    #[cfg(feature = "metrics")]
    pub(crate) fn last_consumer_lags(
        &self,
    ) -> Result<Vec<(ConsumerInfo, Option<Duration>)>, Error> {
        Ok(self.shared.queue.call(|runtime| runtime.last_consumer_lags())?)
    }

    /// Checks in a worker of another process. Not a stable API.
    #[doc(hidden)]
    pub fn check_in(&self, request: CheckIn) -> Result<Duty, Error> {
        self.shared.queue.block(|caller| check_in(caller, request))
    }

    /// Says that such a worker has gone without leaving. Not a stable API.
    #[doc(hidden)]
    pub fn on_worker_lost(&self, name: String, worker: u64) {
        // If the node is overloaded, the worker's lease runs out instead.
        let _ = self.shared.queue.submit(move |runtime| runtime.on_worker_lost(&name, worker));
    }
}
