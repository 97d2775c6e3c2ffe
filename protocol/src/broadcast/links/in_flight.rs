//! What was sent over one link and is not acknowledged yet, and when to ask about it.

use std::collections::VecDeque;
use std::time::Duration;

use super::health::{LinkHealth, default_ping_after};
use crate::broadcast::store::Slot;
use crate::config::Timing;
use crate::ids::MessageId;
use crate::time::Monotonic;
use crate::time::round_trip::RoundTrip;

/// Where datagrams get lost and no answer was timed yet, a neighbour is given this part of `ack_timeout_initial`. A question
/// that comes too early costs no copy: see [`InFlight::may_be_in_transit`].
const INITIAL_PROBE_DIVISOR: u32 = 32;

/// An acknowledgement counts as taking at most this many timeouts, of at least this length. One pause of a node would else
/// have the next dozens of losses noticed late.
const OUTLIER_TIMEOUTS: u32 = 4;
const OUTLIER_FROM: Duration = Duration::from_millis(10);

/// The most that an acknowledgement is guessed to take, which makes a timeout of 1.5 s. Behind a broken link of a ring none
/// comes unasked, and each guess is longer than the last.
const GUESS_MAX: Duration = Duration::from_millis(250);

/// For so long a message is timed.
const TIMED_FOR: Duration = Duration::from_secs(2);

/// How fast a link is, or all links of a node are.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct RttEstimates {
    /// From a copy that goes out to its acknowledgement. The flood brings a copy back by another way: on a ring that is once
    /// round.
    pub(crate) ack: RoundTrip,
    /// From a question to its answer, which takes no other way.
    pub(crate) probe: RoundTrip,
}

/// A message that is timed. One at a time, as TCP does it (RFC 6298, section 4).
#[derive(Clone, Copy, Debug)]
struct Timed {
    slot: Slot,
    since: Monotonic,
    /// The neighbour was asked about it, so the answer may have come before the acknowledgement.
    was_probed: bool,
}

/// Messages that were sent over a link and are not acknowledged yet.
#[derive(Debug, Default)]
pub(crate) struct InFlight {
    pub(crate) rtt: RttEstimates,
    timed: Option<Timed>,
    /// The longest time to an acknowledgement of late, and when it counts.
    slowest: Duration,
    counts_from: Monotonic,
    pub(crate) health: Option<Box<LinkHealth>>,
    /// Messages sent, in order, and when that was. Acknowledged ones are skipped lazily.
    pub(crate) pending: VecDeque<(Monotonic, Slot)>,
    /// How many messages are in flight.
    pub(crate) messages: u32,
    /// Their bytes, about.
    pub(crate) bytes: u64,
}

impl InFlight {
    /// Notes that a first copy of a message of `bytes` went out.
    pub(super) fn on_sent(&mut self, now: Monotonic, slot: Slot, bytes: u64) {
        // Mostly one message is in flight at a time, so memory is taken for one.
        self.pending.reserve_exact(usize::from(self.pending.capacity() == 0));
        self.pending.push_back((now, slot));
        self.messages += 1;
        self.bytes += bytes;
        // Some are never acknowledged.
        if self.timed.is_none_or(|timed| now.since(timed.since) > TIMED_FOR) {
            self.timed = Some(Timed { slot, since: now, was_probed: false });
        }
    }

    /// One message of `bytes` is acknowledged, or gone.
    pub(super) fn on_acked(&mut self, bytes: u64) {
        self.messages = self.messages.saturating_sub(1);
        self.bytes = self.bytes.saturating_sub(bytes);
        if self.messages == 0 {
            self.pending.clear();
        }
    }

    /// How long a message may be in flight before the neighbour is asked about it. `all` is what all links measured, for a
    /// link that measured nothing yet.
    ///
    /// Mostly a message is left alone until its acknowledgement is late. Where some got lost just now, it is worth a question
    /// as soon as that could have been answered.
    pub(crate) fn timeout(&self, all: &RttEstimates, is_lossy: bool, timing: &Timing) -> Duration {
        let timeout =
            if is_lossy { self.answer_timeout(all, timing) } else { self.ack_timeout(all, timing) };
        timeout.min(timing.ack_timeout_max)
    }

    /// How long to wait for an acknowledgement. Twice the timeout, as copies from different origins come back by ways of
    /// different lengths.
    fn ack_timeout(&self, all: &RttEstimates, timing: &Timing) -> Duration {
        let least = timing.ack_timeout_min;
        let measured = self.rtt.ack.timeout(least).or(all.ack.timeout(least));
        measured.map_or(timing.ack_timeout_initial.max(least), |timeout| timeout * 2)
    }

    /// How long to wait for an answer.
    fn answer_timeout(&self, all: &RttEstimates, timing: &Timing) -> Duration {
        let least = timing.ack_timeout_min;
        let measured = self.rtt.probe.timeout(least).or(all.probe.timeout(least));
        measured.unwrap_or((timing.ack_timeout_initial / INITIAL_PROBE_DIVISOR).max(least))
    }

    /// Notes how long a copy took to be acknowledged. Of all that come in within the time that one takes, the longest counts: a
    /// busy link would else forget within a moment how much the time varies (RFC 7323, appendix G).
    pub(super) fn on_ack_rtt(&mut self, now: Monotonic, took: Duration) -> Option<Duration> {
        self.slowest = self.slowest.max(took);
        if now < self.counts_from {
            return None;
        }
        let most = self
            .rtt
            .ack
            .timeout(OUTLIER_FROM)
            .map_or(Duration::MAX, |timeout| timeout * OUTLIER_TIMEOUTS);
        let slowest = std::mem::take(&mut self.slowest).min(most);
        self.rtt.ack.measure(slowest);
        self.counts_from = now + self.rtt.ack.smoothed().unwrap_or_default();
        Some(slowest)
    }

    /// The other end said that it has a message. If that one is timed: how long its acknowledgement took. Where the neighbour
    /// had to be asked, that takes longer yet.
    pub(super) fn stop_timing(&mut self, now: Monotonic, slot: Slot) -> Option<Duration> {
        let timed = self.timed.take_if(|timed| timed.slot == slot)?;
        let took = now.since(timed.since);
        if timed.was_probed {
            self.rtt.ack.take_longer_than(took.min(GUESS_MAX));
            return None;
        }
        Some(took)
    }

    /// The neighbour is asked about these messages now, which were in flight for `timeout` or longer.
    pub(crate) fn on_probe_sent(
        &mut self,
        now: Monotonic,
        ids: &[MessageId],
        is_retry: bool,
        timeout: Duration,
        timing: &Timing,
    ) {
        if let Some(timed) = self.timed.as_mut().filter(|timed| timed.since + timeout <= now) {
            timed.was_probed = true;
        }
        self.health.get_or_insert_default().on_probe_sent(now, ids, is_retry, timeout, timing);
    }

    /// Returns how long a message is in flight before its link is pinged.
    pub(crate) fn ping_after(&self, timing: &Timing) -> Duration {
        self.health.as_ref().map_or(default_ping_after(timing), |health| health.ping_after(timing))
    }

    /// When the next question is to be repeated.
    pub(crate) fn next_retry(&self) -> Option<Monotonic> {
        self.health.as_ref()?.next_retry()
    }

    /// Takes out a message that is to be asked about again by then.
    pub(crate) fn take_retry(&mut self, until: Monotonic) -> Option<MessageId> {
        self.health.as_mut()?.take_retry(until)
    }

    /// How many questions were about messages that the neighbour had already.
    pub(crate) fn spurious_probes(&self) -> u64 {
        self.health.as_ref().map_or(0, |health| health.spurious_probes)
    }

    /// Whether a copy of this age may still arrive, though the neighbour says that it lacks the message. A question that left
    /// within a round trip of the copy may have overtaken it (the reordering window of RFC 8985), and the answer took another.
    pub(crate) fn may_be_in_transit(&self, all: &RttEstimates, age: Duration) -> bool {
        let health = self.health.as_deref();
        let latest_rtt = health.and_then(|health| health.latest_rtt);
        let round_trip = latest_rtt.or(all.probe.smoothed());
        // A request may overtake the answer to the first question, which is about to tell.
        round_trip.map_or(health.is_some() && age < TIMED_FOR, |round_trip| age < round_trip * 2)
    }

    /// Whether the neighbour answers enough questions to be waited for.
    pub(super) fn is_responsive(&self) -> bool {
        self.health.as_deref().is_none_or(LinkHealth::is_responsive)
    }
}
