//! The one way to send. The library's methods, the control port and the HTTP API all make a
//! [`SendRequest`], and get back how far it came: [`Sent`].
//!
//! A send has three steps, which share the request's [`Timeout`]:
//!
//! 1. A retained value waits for the cluster's highest *stamp*, so that it beats all earlier values.
//! 2. The payloads wait in the loop's admission queue, for enough live members and for the node's
//!    *send window*. Each visit there accepts some of them.
//! 3. The messages wait for their *replicas*: other nodes that hold them.
//!
//! In a long stream, steps 2 and 3 overlap. Only a [window](Unconfirmed) of messages may be without
//! their replicas, so that they are confirmed before the later ones evict them.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use gossip_protocol::{Confirmed, MessageId, Monotonic, Refused, RetainError, Topic};

use crate::catch_up_goal::{Goal, Outcome};
use crate::confirm_request::ConfirmRequest;
use crate::error::{Error, StorageFailure};
use crate::payloads::Payloads;
use crate::runtime::admission::{
    ADMISSION_TIMEOUT, Admitted, RELAYS, Refusal, Submission, WaitPolicy,
};
use crate::runtime::caller::Caller;
use crate::runtime::command_queue::Unanswered;
use crate::runtime::{catch_up, clock, replicas};

mod streams;
mod unconfirmed;
mod window;

use streams::Stream;
pub(crate) use streams::Streams;
pub use unconfirmed::Unconfirmed;

/// The warning for a retained value that was sent without the cluster's stamp.
pub const UNORDERED_WRITE: &str =
    "the node has not caught up with its cluster, so a value that was set elsewhere may win";

/// How long a [polled](Timeout::Polled) send waits for the stamp.
const STAMP_STEP: Duration = Duration::from_secs(1);
/// How often a stream collects its confirmations while it still has room to send.
const COLLECT_INTERVAL: Duration = Duration::from_millis(10);

/// What to send, and what to wait for.
#[derive(Clone, Debug)]
pub struct SendRequest<P> {
    /// The topic of all messages.
    pub topic: Topic,
    /// An iterator of [`Payloads`]. Its first item is taken only after the wait for the stamp, so a
    /// server need not hold an upload meanwhile. The time that an item takes is not counted.
    pub payloads: P,
    /// The most copies of each message that a node may send per link.
    pub relays: u8,
    /// Makes each payload the topic's value. An empty one clears it.
    pub retain: Option<Retain>,
    /// How many other nodes must hold each message. Nothing is sent while fewer are alive, so a
    /// client that repeats its request after [`Error::TooFewMembers`] makes no copies.
    pub replicas: usize,
    /// When to give up.
    pub timeout: Timeout,
}

/// What becomes of a retained value if the node does not learn the cluster's highest stamp.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Retain {
    /// It is sent after the discovery time or the timeout; see [`Sent::is_unordered`].
    MayLose,
    /// It fails with [`Error::NotCaughtUp`] at the timeout.
    MustWin,
}

/// When a send gives up. The node gets one chance to accept messages in any case.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Timeout {
    /// Only when the node stops.
    Never,
    /// After this time.
    After(Duration),
    /// After this time in which no message was accepted or confirmed.
    Stalled(Duration),
    /// After one visit to the admission queue, because a client in another process asks again for
    /// the rest, and for the replicas. A send that has made progress has no error.
    Polled {
        /// How much longer the client lets [`Retain::MayLose`] wait, if it has a limit.
        stamp_left: Option<Duration>,
        /// The client's own timeout, if it has stated one. The visit lasts no longer.
        visit_max: Option<Duration>,
    },
}

/// How far a send came.
#[derive(Debug, Default)]
#[must_use]
pub struct Sent {
    /// How many messages the node accepted, from the first on.
    pub count: u64,
    /// The first and last of their ids.
    pub ends: Option<(MessageId, MessageId)>,
    /// How many of them, from the first on, have their replicas, and the fewest that any has.
    pub confirmed: Confirmed,
    /// Whether a retained value was sent without the cluster's stamp.
    pub is_unordered: bool,
    /// Whether the node gave no answer for further messages, which it may have sent.
    pub is_uncertain: bool,
    /// What ended the send early.
    pub error: Option<Error>,
}

impl<P> SendRequest<P> {
    /// Creates a request that waits only for the send window, and for as long as that takes.
    pub fn new(topic: Topic, payloads: P) -> Self {
        Self { topic, payloads, relays: RELAYS, retain: None, replicas: 0, timeout: Timeout::Never }
    }

    /// Returns the same request for other payloads.
    pub fn with<Q>(self, payloads: Q) -> SendRequest<Q> {
        let Self { topic, relays, retain, replicas, timeout, .. } = self;
        SendRequest { topic, payloads, relays, retain, replicas, timeout }
    }
}

impl Sent {
    /// Counts further messages as accepted.
    pub fn add(&mut self, ids: &[MessageId]) {
        self.count += ids.len() as u64;
        if let (Some(&first), Some(&last)) = (ids.first(), ids.last()) {
            self.ends = Some((self.ends.map_or(first, |(first, _)| first), last));
        }
    }

    /// Returns the id of a lone message, or the error.
    pub fn into_id(self) -> Result<MessageId, Error> {
        match (self.error, self.ends) {
            (Some(error), _) => Err(error),
            (None, Some((id, _))) => Ok(id),
            (None, None) => Err(Refused::Empty.into()),
        }
    }
}

/// Sends the request's messages in order. Their ids are appended to `ids` as they are accepted.
pub(crate) async fn send(
    caller: Caller<'_>,
    streams: &Streams,
    request: SendRequest<impl IntoIterator<Item = Payloads>>,
    ids: Option<&mut Vec<MessageId>>,
) -> Sent {
    let SendRequest { topic, payloads, relays, retain, replicas, timeout } = request;
    let request = SendRequest { topic, payloads: (), relays, retain, replicas, timeout };
    let is_polled = matches!(timeout, Timeout::Polled { .. });

    let now = clock::monotonic();
    let mut sending = Sending {
        caller,
        request,
        deadline: match timeout {
            Timeout::After(time) | Timeout::Stalled(time) => Some(now + time),
            Timeout::Never | Timeout::Polled { .. } => None,
        },
        stream: (replicas > 0 && !is_polled).then(|| streams.open()),
        collected_at: now,
        ids,
        sent: Sent::default(),
    };

    let error = sending.run(payloads.into_iter()).await.err();
    // A client of the control port makes many requests, so its connection warns once instead.
    if let Some((id, _)) = sending.sent.ends.filter(|_| sending.sent.is_unordered && !is_polled) {
        tracing::warn!(%id, "{UNORDERED_WRITE}");
    }
    Sent { error, ..sending.sent }
}

/// Waits until `wanted` other nodes hold each of these messages, and returns the fewest that any has.
pub(crate) async fn confirm(
    caller: Caller<'_>,
    mut ids: &[MessageId],
    wanted: usize,
    timeout: Duration,
) -> Result<usize, Error> {
    let deadline = clock::monotonic() + timeout;
    let mut total = Confirmed::default();
    while !ids.is_empty() {
        let next = confirm_first(caller, ids, wanted, deadline).await?;
        ids = &ids[next.messages as usize..];
        total.append(next);
    }
    Ok(total.replicas)
}

/// Waits until at least the first of `ids` is confirmed.
async fn confirm_first(
    caller: Caller<'_>,
    ids: &[MessageId],
    wanted: usize,
    deadline: Monotonic,
) -> Result<Confirmed, Error> {
    let mut replicas = 0;
    loop {
        let request = ConfirmRequest::new(ids, wanted, deadline.since(clock::monotonic()));
        match replicas::wait(caller, request).await {
            Ok(confirmed) if confirmed.messages > 0 => return Ok(confirmed),
            // No node needs to hold anything, not even a message that has been evicted.
            _ if wanted == 0 => return Ok(Confirmed { messages: ids.len() as u64, replicas }),
            Ok(shortfall) => replicas = shortfall.replicas,
            // The message was sent, so its id matters more than the state of the node.
            Err(_) => break,
        }
        if deadline <= clock::monotonic() {
            break;
        }
    }
    Err(Error::Unconfirmed { id: ids[0], replicas, wanted })
}

/// A send in progress.
struct Sending<'a> {
    caller: Caller<'a>,
    request: SendRequest<()>,
    deadline: Option<Monotonic>,
    /// The messages that wait for their replicas, if any are wanted.
    stream: Option<Stream<'a>>,
    /// When the stream last asked for confirmations.
    collected_at: Monotonic,
    ids: Option<&'a mut Vec<MessageId>>,
    sent: Sent,
}

impl Sending<'_> {
    async fn run(&mut self, parts: impl Iterator<Item = Payloads>) -> Result<(), Error> {
        if let Some(retain) = self.request.retain {
            self.wait_for_stamp(retain).await?;
        }

        // This drops the payloads, so they take no memory during the last wait.
        if let Err(error) = self.offer_all(parts).await {
            if let Error::Refused(_) = error {
                self.collect_confirmations().await;
            }
            return Err(error);
        }

        while self.has_unconfirmed() {
            self.wait_for_replicas().await?;
        }
        Ok(())
    }

    async fn wait_for_stamp(&mut self, retain: Retain) -> Result<(), Error> {
        if self.request.topic.is_empty() {
            return Err(RetainError::NoTopic.into());
        }

        let (time, is_last_wait) = match self.request.timeout {
            // No poll is due near the end, where the client would time out instead.
            Timeout::Polled { stamp_left: Some(left), .. } if left <= 2 * STAMP_STEP => {
                (left, true)
            }
            Timeout::Polled { .. } => (STAMP_STEP, false),
            _ => (self.time_left().unwrap_or(Duration::MAX), true),
        };
        let goal = match retain {
            Retain::MayLose => Goal::MayRetain,
            Retain::MustWin => Goal::KnowsStamps,
        };

        match self.wait_for(goal, time).await? {
            Outcome::Reached => {}
            Outcome::TimedOut if retain == Retain::MustWin || !is_last_wait => {
                return Err(Error::NotCaughtUp);
            }
            Outcome::TimedOut | Outcome::Waived => self.sent.is_unordered = true,
        }
        Ok(())
    }

    async fn wait_for(&self, goal: Goal, time: Duration) -> Result<Outcome, Error> {
        // After any wait, however short, the loop must check that the client is still there.
        if self.caller.requester().is_some() {
            match catch_up::wait(self.caller, goal, Duration::ZERO).await? {
                Outcome::TimedOut => self.check_client()?,
                outcome => return Ok(outcome),
            }
        }
        Ok(catch_up::wait(self.caller, goal, time).await?)
    }

    async fn offer_all(&mut self, mut parts: impl Iterator<Item = Payloads>) -> Result<(), Error> {
        let mut has_had_chance = false;
        while let Some(mut part) = self.next_part(&mut parts) {
            while !part.is_empty() {
                let room = self.wait_for_room(&part).await?;
                if has_had_chance {
                    self.check_client()?;
                    self.check_deadline()?;
                }

                let admitted = self.offer(&part, room).await?;
                // A client that has only half-closed gets another visit, even after the deadline.
                has_had_chance = admitted.refusal != Some(Refusal::ClientInDoubt);
                self.on_admitted(admitted, &mut part)?;

                if let Timeout::Polled { .. } = self.request.timeout {
                    return if self.sent.count > 0 { Ok(()) } else { Err(Refused::Full.into()) };
                }
            }
        }
        Ok(())
    }

    /// Takes the next part, and moves the deadline by the time that this took.
    fn next_part(&mut self, parts: &mut impl Iterator<Item = Payloads>) -> Option<Payloads> {
        let left = self.time_left();
        let part = parts.next();
        self.deadline = left.map(|left| clock::monotonic() + left);
        part
    }

    /// Returns how many of these payloads may be sent now, which is at least one.
    async fn wait_for_room(&mut self, part: &Payloads) -> Result<usize, Error> {
        if clock::monotonic().since(self.collected_at) >= COLLECT_INTERVAL {
            self.collect_confirmations().await;
        }
        loop {
            match self.stream.as_mut().map_or(part.len(), |stream| stream.room(part)) {
                0 => self.wait_for_replicas().await?,
                room => return Ok(room),
            }
        }
    }

    /// Visits the admission queue with the first `count` payloads.
    async fn offer(&mut self, part: &Payloads, count: usize) -> Result<Admitted, Error> {
        let is_taken = Arc::new(AtomicBool::new(false));
        let mut submission = Submission {
            payloads: part.clone(),
            topic: self.request.topic.clone(),
            relays: self.request.relays,
            retains: self.request.retain.is_some(),
            // Once a stream has begun, its window of unconfirmed messages stops it instead.
            replicas_min: if self.sent.count == 0 { self.request.replicas } else { 0 },
            policy: self.wait_policy(),
            is_taken: Arc::clone(&is_taken),
            requester: self.caller.requester().cloned(),
        };
        submission.payloads.truncate(count);

        self.caller.admit(submission).await.map_err(|unanswered| {
            let may_still_take = unanswered == Unanswered::Busy;
            self.sent.is_uncertain = may_still_take || is_taken.load(Ordering::SeqCst);
            unanswered.into()
        })
    }

    /// A visit is short, so that a caller that has gone leaves nothing behind for long.
    fn wait_policy(&self) -> WaitPolicy {
        let limit = match self.request.timeout {
            Timeout::Polled { visit_max, .. } => visit_max.filter(|time| *time < ADMISSION_TIMEOUT),
            _ => self.time_left().map(|left| left.min(ADMISSION_TIMEOUT)),
        };
        limit.map_or(WaitPolicy::RefuseIfHeld, WaitPolicy::Timeout)
    }

    /// Removes the accepted payloads from `part`, and fails if the next one cannot follow.
    fn on_admitted(&mut self, admitted: Admitted, part: &mut Payloads) -> Result<(), Error> {
        let Admitted { ids, refusal } = admitted;
        let result = match refusal {
            None | Some(Refusal::WindowClosed) => Ok(()),
            Some(Refusal::TooFewMembers { alive }) => {
                let wanted = self.request.replicas;
                self.check_deadline().map_err(|_| Error::TooFewMembers { alive, wanted })
            }
            Some(Refusal::ClientInDoubt) => self.check_client(),
            Some(Refusal::Refused(refused)) => Err(refused.into()),
            Some(Refusal::NotRetainable(error)) => Err(error.into()),
            // These messages were relayed, but they do not count, because they are not saved.
            Some(Refusal::Storage(reason)) => return Err(StorageFailure::new(reason, ids).into()),
        };

        self.on_accepted(&ids, part);
        part.advance(ids.len());
        result
    }

    /// Records that the node has accepted the first payloads of `part` under these ids.
    fn on_accepted(&mut self, ids: &[MessageId], part: &Payloads) {
        if ids.is_empty() {
            return;
        }
        self.on_progress();
        self.sent.add(ids);
        if let Some(all) = &mut self.ids {
            all.extend_from_slice(ids);
        }

        match &mut self.stream {
            Some(stream) => {
                stream.unconfirmed.extend(clock::monotonic(), ids, part.iter().map(<[u8]>::len));
            }
            None => self.sent.confirmed.messages = self.sent.count,
        }
    }

    fn has_unconfirmed(&self) -> bool {
        self.stream.as_ref().is_some_and(|stream| !stream.unconfirmed.ids().is_empty())
    }

    /// Waits until at least one more message is confirmed.
    async fn wait_for_replicas(&mut self) -> Result<(), Error> {
        let time = self.time_left().unwrap_or(Duration::MAX);
        self.confirm_within(time).await
    }

    /// Takes the confirmations that have arrived, and has the node ask for the others.
    async fn collect_confirmations(&mut self) {
        if self.has_unconfirmed() {
            // It is no failure if there are none yet.
            let _ = self.confirm_within(Duration::ZERO).await;
        }
    }

    async fn confirm_within(&mut self, time: Duration) -> Result<(), Error> {
        let Some(Stream { unconfirmed, .. }) = &mut self.stream else { return Ok(()) };
        let deadline = clock::monotonic() + time;
        let answer =
            confirm_first(self.caller, unconfirmed.ids(), self.request.replicas, deadline).await;
        self.collected_at = clock::monotonic();

        let confirmed = answer?;
        unconfirmed.on_confirmed(self.collected_at, confirmed.messages as usize);
        self.sent.confirmed.append(confirmed);
        self.on_progress();
        Ok(())
    }

    fn on_progress(&mut self) {
        if let Timeout::Stalled(time) = self.request.timeout {
            self.deadline = Some(clock::monotonic() + time);
        }
    }

    fn time_left(&self) -> Option<Duration> {
        self.deadline.map(|deadline| deadline.since(clock::monotonic()))
    }

    fn check_deadline(&self) -> Result<(), Error> {
        if self.time_left() == Some(Duration::ZERO) { Err(Refused::Full.into()) } else { Ok(()) }
    }

    fn check_client(&self) -> Result<(), Error> {
        if self.caller.has_left() { Err(Error::ClientLeft) } else { Ok(()) }
    }
}
