//! The operations that wait, written once for the blocking and the async handle.

use std::time::Duration;

use gossip_protocol::{MessageId, Query, Refused, Survey};

use super::shared::Shared;
use crate::catch_up_goal::{Goal, Outcome};
use crate::error::{Error, StorageFailure};
use crate::payloads::{Copies, Payloads};
use crate::runtime::admission::{Admitted, Refusal, SEND_TIMEOUT};
use crate::runtime::caller::Caller;
use crate::runtime::command_queue::ANSWER_TIMEOUT;
use crate::runtime::send_queue::Wait;
use crate::runtime::{SURVEY_TIMEOUTS, catch_up, clock};
use crate::send::{self, Retain, SendRequest, Timeout};

/// How long [`Operations::members`] waits for one member.
const MEMBER_TIMEOUT: Duration = Duration::from_secs(3);

#[derive(Clone, Copy)]
pub(super) struct Operations<'a> {
    pub(super) caller: Caller<'a>,
    pub(super) shared: &'a Shared,
}

/// A request for one message.
type Single = SendRequest<[Payloads; 1]>;

fn single(topic: &str, payload: &[u8], timeout: Option<Duration>) -> Result<Single, Error> {
    let request = SendRequest::new(topic.parse()?, [Payloads::one(payload.to_vec())]);
    Ok(SendRequest { timeout: timeout.map_or(Timeout::Never, Timeout::After), ..request })
}

impl Operations<'_> {
    pub(super) async fn wait_caught_up(self, timeout: Duration) -> Result<(), Error> {
        let outcome = catch_up::wait(self.caller, Goal::CaughtUp, timeout).await?;
        (outcome == Outcome::Reached).then_some(()).ok_or(Error::NotCaughtUp)
    }

    async fn send_single(self, request: Single) -> Result<MessageId, Error> {
        send::send(self.caller, &self.shared.streams, request, None).await.into_id()
    }

    pub(super) async fn send(
        self,
        topic: &str,
        payload: &[u8],
        timeout: Option<Duration>,
    ) -> Result<MessageId, Error> {
        self.send_single(single(topic, payload, timeout)?).await
    }

    pub(super) async fn send_confirmed(
        self,
        topic: &str,
        payload: &[u8],
        replicas: usize,
        timeout: Duration,
    ) -> Result<MessageId, Error> {
        self.send_single(SendRequest { replicas, ..single(topic, payload, Some(timeout))? }).await
    }

    /// Sets a retained value, or clears it with `None`.
    pub(super) async fn set_retained(
        self,
        topic: &str,
        value: Option<&[u8]>,
        timeout: Option<Duration>,
    ) -> Result<MessageId, Error> {
        if value == Some(&[]) {
            return Err(Refused::Empty.into());
        }
        let request = single(topic, value.unwrap_or_default(), timeout)?;
        self.send_single(SendRequest { retain: Some(Retain::MayLose), ..request }).await
    }

    pub(super) async fn send_all(
        self,
        topic: &str,
        payloads: &[impl AsRef<[u8]>],
        ids: &mut Vec<MessageId>,
    ) -> Result<(), Error> {
        if payloads.is_empty() {
            return Ok(());
        }

        let request = SendRequest::new(topic.parse()?, Copies(payloads.iter()));
        let sent = send::send(self.caller, &self.shared.streams, request, Some(ids)).await;
        sent.error.map_or(Ok(()), Err)
    }

    pub(super) async fn confirm(
        self,
        ids: &[MessageId],
        replicas: usize,
        timeout: Duration,
    ) -> Result<usize, Error> {
        send::confirm(self.caller, ids, replicas, timeout).await
    }

    pub(super) async fn enqueue(self, topic: &str, payload: &[u8]) -> Result<(), Error> {
        let topic = topic.parse()?;
        let queue = &self.shared.queue;

        while !queue.is_stopped() {
            let pushed = queue.sends().push(&topic, payload);
            if pushed != Err(Refused::Full) {
                if pushed? {
                    queue.wake();
                }
                return Ok(());
            }
            let room = queue.sends().room();
            self.wait_for_queue(room).await?;
        }
        Err(Error::Stopped)
    }

    pub(super) async fn flush(self) -> Result<(), Error> {
        let all = self.shared.queue.sends().flush();
        while !self.wait_for_queue(all).await? {}
        Ok(())
    }

    /// Returns whether the wait is over.
    async fn wait_for_queue(self, wait: Wait) -> Result<bool, Error> {
        let reply = self.caller.ask(SEND_TIMEOUT, move |runtime, reply| {
            runtime.queue.sends().add_waiter(clock::monotonic(), wait, reply);
        });
        match reply.await? {
            Admitted { ids, refusal: Some(Refusal::Storage(reason)) } => {
                Err(StorageFailure::new(reason, ids).into())
            }
            Admitted { refusal, .. } => Ok(refusal.is_none()),
        }
    }

    pub(super) async fn members(self) -> Result<Survey, Error> {
        let timeout = self.caller.call(|runtime| runtime.node.survey_timeout()).await?;
        let timeout = timeout.max(MEMBER_TIMEOUT);

        let whole_timeout = timeout * SURVEY_TIMEOUTS + ANSWER_TIMEOUT;
        let survey = self.caller.ask(whole_timeout, move |runtime, reply| {
            runtime.on_survey(Query::Members, timeout, reply);
        });
        survey.await?.ok_or(Error::Busy)
    }
}
