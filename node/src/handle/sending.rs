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

/// The most messages and bytes that [`Caller::send_all`] copies for one request.
pub(super) const BATCH_MESSAGES: usize = 4_096;
const BATCH_BYTES: usize = 1 << 20;
/// Its requests adapt their limit on messages, but never below this.
pub(super) const BATCH_MESSAGES_MIN: usize = BATCH_MESSAGES / 16;

/// How [`Caller::send_all`] begins and ends.
#[derive(Clone, Copy)]
pub(super) struct Pace {
    /// The most messages in the first request.
    pub(super) first_batch: usize,
    /// When to give up on the messages that are left.
    pub(super) until: Option<Monotonic>,
}

/// Returns the payloads of one request. The one that crosses the byte limit is included, so the
/// result is empty only at the end.
fn next_batch<T: AsRef<[u8]>>(
    payloads: impl Iterator<Item = T>,
    messages_max: usize,
) -> impl Iterator<Item = T> {
    let mut bytes = 0;
    payloads.take(messages_max).take_while(move |payload| {
        let before = bytes;
        bytes += payload.as_ref().len();
        before < BATCH_BYTES
    })
}

/// Returns the policy of one request, of a send that has this time `left`.
fn wait_policy(left: Option<Duration>) -> WaitPolicy {
    left.map_or(WaitPolicy::RefuseIfHeld, |left| WaitPolicy::Timeout(left.min(ADMISSION_TIMEOUT)))
}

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

    /// Sends payloads in order, and calls `on_accepted` with the ids of each request's. `detach` makes a
    /// payload fit to pass to the loop, which turns it into bytes.
    pub(super) async fn send_all<T: AsRef<[u8]>, P: Into<Vec<u8>> + Send + 'static>(
        self,
        topic: &Topic,
        payloads: impl Iterator<Item = T> + Clone,
        detach: impl Fn(T) -> P,
        Pace { first_batch, until }: Pace,
        mut on_accepted: impl FnMut(Vec<MessageId>) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let mut rest = payloads;
        let mut batch = Vec::from_iter(next_batch(rest.clone(), first_batch).map(&detach));

        while !batch.is_empty() {
            let policy = wait_policy(until.map(|until| until.since(clock::monotonic())));
            let topic = topic.clone();
            let requester = self.requester().cloned();
            let submission =
                move || Submission { requester, ..Submission::new(batch, topic, RELAYS, policy) };
            let (accepted, refused) = self.admit_with(submission).await??;

            // Limit the next batch to twice what the node accepted. A much larger one would be
            // wasteful, because payloads that the node does not accept have to be copied again.
            let messages_max = (2 * accepted.len()).clamp(BATCH_MESSAGES_MIN, BATCH_MESSAGES);
            if let Some(last) = accepted.len().checked_sub(1) {
                rest.nth(last);
                on_accepted(accepted)?;
            }
            if let Some(refused) = refused.filter(|refused| *refused != Refused::Full) {
                return Err(refused.into());
            }

            batch = next_batch(rest.clone(), messages_max).map(&detach).collect();
            let has_timed_out = until.is_some_and(|until| until <= clock::monotonic());
            if !batch.is_empty() && (has_timed_out || self.has_left()) {
                return Err(Refused::Full.into());
            }
        }
        Ok(())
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
            let policy = wait_policy(left);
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
