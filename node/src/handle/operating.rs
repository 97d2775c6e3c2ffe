//! The calls of the control port that an application does not have.

use std::time::Duration;

use crossbeam_channel::after;
use gossip_protocol::members::{self, Changes, Cursor, Tags};
use gossip_protocol::{
    Confirmed, FaultRule, MessageId, MessageInfo, Node, NodeId, Now, Query, StartAt,
    StrategyChoice, Survey, Topic,
};

use super::Handle;
use crate::confirm_request::ConfirmRequest;
use crate::error::Error;
use crate::runtime::activity::{Activity, ActivityCursor};
use crate::runtime::command_queue::{ANSWER_TIMEOUT, Unanswered};
use crate::runtime::members::PersistError;
use crate::runtime::readers::{FollowerStatus, StoreReader};
use crate::runtime::{self, Events, Runtime, SURVEY_TIMEOUTS, replicas};

impl Handle {
    /// Changes the node's state, and returns once the resulting datagrams have left.
    pub(crate) fn change<T: Send + 'static>(
        &self,
        change: impl FnOnce(&mut Node, Now) -> T + Send + 'static,
    ) -> Result<T, Error> {
        self.command(|runtime| change(&mut runtime.node, runtime.clock.now()))
    }

    fn command<T: Send + 'static>(
        &self,
        command: impl FnOnce(&mut Runtime) -> T + Send + 'static,
    ) -> Result<T, Error> {
        let answer = self.shared.queue.request(|runtime, reply| {
            let result = command(runtime);
            runtime.reply_after_flush(reply, result);
        })?;
        Ok(self.shared.queue.wait(&answer, ANSWER_TIMEOUT)?)
    }

    /// Updates a counter, without waiting.
    pub(crate) fn count(&self, update: impl FnOnce(&mut Node, Now) + Send + 'static) {
        // A node that has stopped or is overloaded loses the count.
        let _ = self.shared.queue.submit(|runtime| update(&mut runtime.node, runtime.clock.now()));
    }

    /// See [`Launch::confirm_within`](crate::Launch::confirm_within). Returns the node's number.
    pub(crate) fn confirm_startup(&self) -> Result<NodeId, Error> {
        Ok(self.shared.queue.call(Runtime::confirm_startup)?)
    }

    /// Like [`Handle::shutdown`], but returns once the handover has begun.
    pub(crate) fn leave(&self) -> Result<(), Error> {
        self.command(Runtime::begin_shutdown)
    }

    /// Stops the node without a handover.
    pub(crate) fn halt(&self) -> Result<(), Error> {
        self.command(Runtime::halt)
    }

    pub(crate) fn set_strategy(&self, strategy: StrategyChoice) -> Result<(), Error> {
        self.command(move |runtime| runtime.set_strategy(strategy))
    }

    pub(crate) fn mark_shown(&self, ids: Vec<MessageId>) -> Result<(), Error> {
        self.command(move |runtime| runtime.mark_shown(&ids))
    }

    pub(crate) fn faults(&self) -> Result<Vec<FaultRule>, Error> {
        Ok(self.shared.queue.call(|runtime| runtime.faults.rules().to_vec())?)
    }

    pub(crate) fn activity(&self, cursor: Option<ActivityCursor>) -> Result<Activity, Error> {
        Ok(self.shared.queue.call(move |runtime| runtime.activity(cursor))?)
    }

    /// Subscribes to the node's events, with large payloads cut.
    pub(crate) fn excerpts(&self) -> Result<Events, Error> {
        Ok(self.shared.queue.call(Runtime::subscribe_to_excerpts)?)
    }

    pub(crate) fn followers(&self) -> Result<Vec<FollowerStatus>, Error> {
        let list =
            |runtime: &mut Runtime| runtime.readers.followers(runtime.clock.now(), &runtime.node);
        Ok(self.shared.queue.call(list)?)
    }

    /// Returns a subscription that does not spool; see [`StoreReader::new`].
    pub(crate) fn store_reader(
        &self,
        topic: Option<Topic>,
        start: StartAt,
        since: Option<Duration>,
    ) -> Result<StoreReader, Error> {
        let queue = &self.shared.queue;
        Ok(queue.block(|caller| StoreReader::new(caller, queue, topic, start, since))?)
    }

    /// Reads a message from the history, on this thread.
    pub(crate) fn saved_message(&self, id: MessageId) -> Result<Option<MessageInfo>, Error> {
        let find = move |runtime: &mut Runtime| {
            runtime.node.find_in_history(id).zip(runtime.readers.history.clone())
        };
        let Some((lookup, history)) = self.shared.queue.call(find)? else { return Ok(None) };
        lookup.read(&*history).map_err(|_| Error::Busy)
    }

    /// Returns how many of the request's messages are confirmed, after a short wait for the first.
    pub(crate) fn confirmed(&self, request: ConfirmRequest) -> Result<Confirmed, Error> {
        Ok(self.shared.queue.block(|caller| replicas::wait(caller, request))?)
    }

    /// See [`runtime::members::changes`].
    pub(crate) fn member_changes(
        &self,
        cursor: Cursor,
    ) -> Result<Result<Changes, members::Error>, Error> {
        Ok(self.shared.queue.block(|caller| runtime::members::changes(caller, cursor))?)
    }

    /// Like [`Handle::update_tags`], but also saves the change in the data directory.
    #[cfg_attr(not(feature = "storage"), expect(unused_variables, reason = "nothing is saved"))]
    pub(crate) fn persist_tags(
        &self,
        set: Tags,
        remove: Vec<String>,
    ) -> Result<Result<Tags, PersistError>, Error> {
        #[cfg(feature = "storage")]
        return Ok(self.shared.queue.persist_tags(set, remove)?);
        #[cfg(not(feature = "storage"))]
        Ok(Err(PersistError::NoDataDir))
    }

    /// Puts a query to every member. Calls `keep_waiting` after each `interval` without the result.
    pub(crate) fn survey(
        &self,
        query: Query,
        timeout: Duration,
        interval: Duration,
        mut keep_waiting: impl FnMut() -> bool,
    ) -> Result<Survey, Error> {
        let queue = &self.shared.queue;
        let answer =
            queue.request(move |runtime, reply| runtime.on_survey(query, timeout, reply))?;
        let deadline = after(timeout * SURVEY_TIMEOUTS + ANSWER_TIMEOUT);

        loop {
            match queue.wait(&answer, interval) {
                Err(Unanswered::Busy) if deadline.try_recv().is_ok() => return Err(Error::Busy),
                Err(Unanswered::Busy) if !keep_waiting() => return Err(Error::ClientLeft),
                Err(Unanswered::Busy) => {}
                result => return result?.ok_or(Error::Busy),
            }
        }
    }
}
