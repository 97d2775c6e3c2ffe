//! What was sent over one link and is not acknowledged yet, and when to ask about it.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use crate::broadcast::store::Slot;
use crate::config::Timing;
use crate::ids::MessageId;
use crate::time::Monotonic;
use crate::time::round_trip::RoundTrip;
use crate::time::timers::back_off;

/// Nobody waits for a neighbour that answered no question for so long: about as long as it takes to suspect a silent one. An
/// answer makes up for some of it, on far links for some round trips: with half of all datagrams lost, one question in four is
/// answered; with four fifths lost, one in 25.
const UNANSWERED_MAX: Duration = Duration::from_secs(2);
const ANSWER_COUNTS: Duration = Duration::from_millis(100);
const ANSWER_ROUND_TRIPS: u32 = 8;

/// Two questions to a neighbour that answers none are at least this part of its silence apart.
const SILENCE_PART: u32 = 16;

/// Where datagrams get lost and no answer was timed yet, a neighbour is given this part of `ack_timeout_initial`. A question
/// that comes too early costs no copy: see [`InFlight::may_be_under_way`].
const FIRST_ANSWER_PART: u32 = 32;

/// For so long a message is timed.
const TIMED_FOR: Duration = Duration::from_secs(2);

/// How fast a link is, or all links of a node are.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Paces {
    /// From a copy that goes out to its acknowledgement. The flood brings a copy back by another way: on a ring that is once
    /// round.
    pub(crate) returns: RoundTrip,
    /// From a question to its answer, which takes no other way.
    pub(crate) answers: RoundTrip,
}

/// A message that is timed. One at a time, as TCP does it (RFC 6298, section 4).
#[derive(Clone, Copy, Debug)]
struct Timed {
    slot: Slot,
    since: Monotonic,
    /// The neighbour was asked about it, so the answer may have come before the acknowledgement.
    was_asked: bool,
}

/// Messages that were sent over a link and are not acknowledged yet.
#[derive(Debug, Default)]
pub(crate) struct InFlight {
    pub(crate) paces: Paces,
    timed: Option<Timed>,
    /// The longest time to an acknowledgement of late, and when it counts.
    slowest: Duration,
    counts_from: Monotonic,
    /// When the neighbour was last asked, and whether the answer is still to come.
    asked_at: Monotonic,
    pub(crate) is_asked: bool,
    /// How long the last answer took.
    pub(super) last_answer: Option<Duration>,
    /// How often a question was repeated since the last answer.
    repeated: u8,
    /// For how long questions had to be repeated, less what answers made up for.
    unanswered: Duration,
    /// Questions about messages that the neighbour had already.
    pub(crate) asked_in_vain: u32,
    /// Messages sent, in order, and when that was. Acknowledged ones are skipped lazily.
    pub(crate) pending: VecDeque<(Monotonic, Slot)>,
    /// Messages asked about already, and when to ask again.
    pub(crate) retries: BTreeSet<(Monotonic, MessageId)>,
    /// How many messages are in flight.
    pub(crate) messages: u32,
    /// Their bytes, about.
    pub(crate) bytes: u64,
}

impl InFlight {
    /// Notes that a first copy of a message of `bytes` went out.
    pub(super) fn expect(&mut self, now: Monotonic, slot: Slot, bytes: u64) {
        // Mostly one message is in flight at a time, so memory is taken for one.
        self.pending.reserve_exact(usize::from(self.pending.capacity() == 0));
        self.pending.push_back((now, slot));
        self.messages += 1;
        self.bytes += bytes;
        // Some are never acknowledged.
        if self.timed.is_none_or(|timed| now.since(timed.since) > TIMED_FOR) {
            self.timed = Some(Timed { slot, since: now, was_asked: false });
        }
    }

    /// One message of `bytes` is acknowledged, or gone.
    pub(super) fn acknowledged(&mut self, bytes: u64) {
        self.messages = self.messages.saturating_sub(1);
        self.bytes = self.bytes.saturating_sub(bytes);
    }

    /// How long a message may be in flight before the neighbour is asked about it. `all` is what all links measured, for a
    /// link that measured nothing yet.
    ///
    /// Mostly a message is left alone until its acknowledgement is late. Where some got lost just now, it is worth a question
    /// as soon as that could have been answered.
    pub(crate) fn timeout(&self, all: &Paces, some_got_lost: bool, timing: &Timing) -> Duration {
        let timeout = if some_got_lost {
            self.answer_timeout(all, timing)
        } else {
            self.return_timeout(all, timing)
        };
        timeout.min(timing.ack_timeout_max)
    }

    /// How long to wait for an acknowledgement. Twice the timeout, as copies from different origins come back by ways of
    /// different lengths.
    fn return_timeout(&self, all: &Paces, timing: &Timing) -> Duration {
        let least = timing.ack_timeout_min;
        let measured = self.paces.returns.timeout(least).or(all.returns.timeout(least));
        measured.map_or(timing.ack_timeout_initial.max(least), |timeout| timeout * 2)
    }

    /// How long to wait for an answer.
    fn answer_timeout(&self, all: &Paces, timing: &Timing) -> Duration {
        let least = timing.ack_timeout_min;
        let measured = self.paces.answers.timeout(least).or(all.answers.timeout(least));
        measured.unwrap_or((timing.ack_timeout_initial / FIRST_ANSWER_PART).max(least))
    }

    /// How long to wait for the answer to a question, if a message may be in flight for `timeout`: where nothing gets lost, an
    /// answer that is late shows a neighbour that has much to do. One that answers nothing is asked ever more rarely.
    pub(crate) fn retry_timeout(&self, timeout: Duration, timing: &Timing) -> Duration {
        let wait = back_off(timeout, self.repeated).min(timeout * 3);
        wait.max(self.unanswered / SILENCE_PART).min(timing.ack_retry_max)
    }

    /// Notes how long a copy took to be acknowledged. Of all that come in within the time that one takes, the longest counts: a
    /// busy link would else forget within a moment how much the time varies (RFC 7323, appendix G).
    pub(super) fn note_return(&mut self, now: Monotonic, took: Duration) -> Option<Duration> {
        self.slowest = self.slowest.max(took);
        if now < self.counts_from {
            return None;
        }
        let slowest = std::mem::take(&mut self.slowest);
        self.paces.returns.measure(slowest);
        self.counts_from = now + self.paces.returns.smoothed().unwrap_or_default();
        Some(slowest)
    }

    /// The other end said that it has a message. If that one is timed: how long its acknowledgement took. Where the neighbour
    /// had to be asked, that takes longer yet.
    pub(super) fn stop_timing(&mut self, now: Monotonic, slot: Slot) -> Option<Duration> {
        let timed = self.timed.take_if(|timed| timed.slot == slot)?;
        let took = now.since(timed.since);
        if timed.was_asked {
            self.paces.returns.take_longer_than(took);
            return None;
        }
        Some(took)
    }

    /// The neighbour is asked about some messages now, all sent at `until` or before, and perhaps not for the first time. The
    /// question before stood for `wait` at least.
    pub(crate) fn note_question(
        &mut self,
        now: Monotonic,
        is_repeated: bool,
        until: Monotonic,
        wait: Duration,
    ) {
        if let Some(timed) = self.timed.as_mut().filter(|timed| timed.since <= until) {
            timed.was_asked = true;
        }
        if is_repeated {
            // Not more than planned: it may be this node that had a pause. Three answers in a row have senders wait again.
            let silent = now.since(self.asked_at).min(wait * 2);
            self.unanswered = (self.unanswered + silent).min(UNANSWERED_MAX + 2 * ANSWER_COUNTS);
            self.repeated = self.repeated.saturating_add(1);
        }
        (self.asked_at, self.is_asked) = (now, true);
    }

    /// The neighbour told which messages it has or lacks. Says whether senders wait for it again.
    pub(crate) fn note_answer(&mut self) -> bool {
        self.repeated = 0;
        let was_answered = self.is_answered();
        let round_trip = self.paces.answers.smoothed().unwrap_or_default();
        let counts = ANSWER_COUNTS.max(round_trip * ANSWER_ROUND_TRIPS);
        self.unanswered = self.unanswered.saturating_sub(counts);
        !was_answered && self.is_answered()
    }

    /// Whether a copy of this age may still arrive, though the neighbour says that it lacks the message. A question that left
    /// within a round trip of the copy may have overtaken it (the reordering window of RFC 8985), and the answer took another.
    pub(crate) fn may_be_under_way(&self, all: &Paces, age: Duration) -> bool {
        self.last_answer.or(all.answers.smoothed()).is_some_and(|round_trip| age < round_trip * 2)
    }

    /// Whether the neighbour answers enough questions to be waited for.
    pub(super) fn is_answered(&self) -> bool {
        self.unanswered < UNANSWERED_MAX
    }
}
