//! The steps of a send, for blocking and async handles alike.

use std::sync::Arc;
use std::time::Duration;

use gossip_protocol::{MessageId, Monotonic, NodeOptions, Refused, RetainError, Topic};

use super::Error;
use crate::catch_up_goal::{Goal, Outcome, UNORDERED_WRITE};
use crate::runtime::admission::{ADMISSION_TIMEOUT, RELAYS, SEND_TIMEOUT, Submission, WaitPolicy};
use crate::runtime::caller::Caller;
use crate::runtime::catch_up;
use crate::runtime::command_queue::CommandQueue;
use crate::runtime::send_queue::Wait;
use crate::runtime::{clock, replicas};

impl Caller<'_> {
    pub(super) async fn wait_for(self, goal: Goal, timeout: Duration) -> Result<(), Error> {
        let outcome = catch_up::wait(self, goal, timeout).await?;
        (outcome == Outcome::Reached).then_some(()).ok_or(Error::NotCaughtUp)
    }

    pub(super) async fn send(
        self,
        topic: &str,
        payload: &[u8],
        timeout: Option<Duration>,
    ) -> Result<MessageId, Error> {
        let until = timeout.map(|timeout| clock::monotonic() + timeout);
        let retains = false;
        self.submit(topic.parse()?, Arc::new(payload.to_vec()), retains, until).await
    }

    pub(super) async fn enqueue(
        self,
        queue: &CommandQueue,
        topic: &str,
        payload: &[u8],
    ) -> Result<(), Error> {
        let topic = topic.parse()?;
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

    pub(super) async fn flush(self, queue: &CommandQueue) -> Result<(), Error> {
        let all = queue.sends().flush();
        while !self.wait_for_queue(all).await? {}
        Ok(())
    }

    /// Returns whether the wait is over.
    async fn wait_for_queue(self, wait: Wait) -> Result<bool, Error> {
        let reply = self.ask(SEND_TIMEOUT, move |runtime, reply| {
            runtime.queue.sends().add_waiter(clock::monotonic(), wait, reply);
        });
        let (_, refused) = reply.await??;
        Ok(refused.is_none())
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
        let topic: Topic = topic.parse()?;
        if topic.is_empty() {
            return Err(RetainError::NoTopic.into());
        }

        let until = timeout.map(|timeout| clock::monotonic() + timeout);
        let retains = true;
        let timeout = timeout.unwrap_or(NodeOptions::DISCOVERY_TIME_MAX);
        let outcome = catch_up::wait(self, Goal::MayRetain, timeout).await?;

        let payload = Arc::new(value.unwrap_or_default().to_vec());
        let id = self.submit(topic, payload, retains, until).await?;
        if outcome != Outcome::Reached {
            tracing::warn!(%id, "{UNORDERED_WRITE}");
        }
        Ok(id)
    }

    /// Retries while the send window is closed, because one request waits only briefly.
    pub(super) async fn submit(
        self,
        topic: Topic,
        payload: Arc<dyn AsRef<[u8]> + Send + Sync>,
        retains: bool,
        until: Option<Monotonic>,
    ) -> Result<MessageId, Error> {
        let requester = self.requester();
        let is_in_doubt = || requester.is_some_and(|client| client.may_have_left(true));

        loop {
            let left = until.map(|until| until.since(clock::monotonic()));
            let step = left.map(|left| left.min(ADMISSION_TIMEOUT));
            let policy = step.map_or(WaitPolicy::RefuseIfHeld, WaitPolicy::Timeout);
            let submission = Submission {
                shared: Some(Arc::clone(&payload)),
                requester: requester.cloned(),
                ..Submission::new(None::<Vec<u8>>, topic.clone(), RELAYS, policy)
            };

            let has_time = left.is_none_or(|it| it > ADMISSION_TIMEOUT);
            // The three errors are: no answer, a value that cannot be retained, and a disk failure.
            match self.admit_as(submission, retains).await??? {
                (ids, _) if !ids.is_empty() => return Ok(ids[0]),
                // A client that has only half-closed gets another attempt.
                (_, None | Some(Refused::Full))
                    if (has_time || is_in_doubt()) && !self.has_left() => {}
                (_, refused) => return Err(refused.unwrap_or(Refused::Full).into()),
            }
        }
    }

    pub(super) async fn send_confirmed(
        self,
        topic: &str,
        payload: &[u8],
        replicas: usize,
        timeout: Duration,
    ) -> Result<MessageId, Error> {
        let until = clock::monotonic() + timeout;
        let id = self.send(topic, payload, Some(timeout)).await?;
        self.confirm(id, replicas, until.since(clock::monotonic())).await.map(|_| id)
    }

    pub(super) async fn confirm(
        self,
        id: MessageId,
        wanted: usize,
        timeout: Duration,
    ) -> Result<usize, Error> {
        self.confirm_all(&[id], wanted, timeout).await
    }

    pub(super) async fn confirm_all(
        self,
        ids: &[MessageId],
        wanted: usize,
        timeout: Duration,
    ) -> Result<usize, Error> {
        let mut progress = replicas::Progress::default();
        // If the node stops or does not answer, report the message as unconfirmed, with its id.
        let _ = replicas::wait(self, ids, wanted, timeout, &mut progress).await;

        match ids.get(progress.confirmed.messages as usize) {
            Some(&id) if wanted > 0 => {
                Err(Error::Unconfirmed { id, replicas: progress.next_replicas, wanted })
            }
            _ => Ok(progress.confirmed.replicas),
        }
    }
}
