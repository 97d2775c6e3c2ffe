//! Link health: whether a link with messages in flight still works in both directions.
//!
//! Only acknowledgements and echoed timestamps prove that. Heartbeats and requests do not, since a
//! neighbour that receives nothing sends them too. Flow control stops waiting for a link, until it
//! recovers, in two cases:
//!
//! - It is lossy: most probes go unanswered.
//! - It is silent: there has been no such proof for `suspect_after`. Every probe carries a
//!   timestamp, and from half that time on, timestamps are also sent alone as pings.
//!
//! A *probe* asks the neighbour whether it has messages that it has not acknowledged. The neighbour
//! returns each timestamp in an *echo*.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use crate::config::Timing;
use crate::effects::Effects;
use crate::ids::{MessageId, NodeId};
use crate::time::Monotonic;
use crate::time::round_trip::RoundTrip;
use crate::time::timers::{Due, back_off};

/// A link is lossy after this much unanswered probing: about the time to suspect a silent node.
const UNANSWERED_MAX: Duration = Duration::from_secs(2);
/// Each answer takes this much off the unanswered time, or this many RTTs if that is more. For
/// scale, one probe in four is answered at 50% loss, and one in 25 at 80%.
const ANSWER_CREDIT: Duration = Duration::from_millis(100);
const ANSWER_CREDIT_RTTS: u32 = 8;
/// Retries are at least 1/16 of the unanswered or stalled time apart.
const RETRY_DIVISOR: u32 = 16;
/// Once retries are this far apart, they share a probe. One for each message of a backlog could fill a
/// narrow link.
const SHARED_FROM: Duration = Duration::from_millis(250);
/// Pings are 1/16 of `suspect_after` apart, so that eight are sent before the link times out,
/// but at least an RTT.
const PING_DIVISOR: u32 = 16;

/// Returns the cap on an echo's age. An echo proves only that the link worked when its timestamp
/// was sent, so the silence is counted from then. Without the cap, a slow neighbour would time out
/// although it answers.
pub(in crate::broadcast) fn echo_age_max(timing: &Timing) -> Duration {
    timing.suspect_after / 4
}

/// Returns how long a message is in flight on a healthy link before the first ping.
pub(super) fn default_ping_after(timing: &Timing) -> Duration {
    timing.suspect_after / 2
}

/// The probes and pings on one link, and what their answers show. Allocated on first use, because
/// most links never need a probe.
#[derive(Debug, Default)]
pub(crate) struct LinkHealth {
    /// The messages that were probed for, by the time of their retry. No list is empty.
    retries: BTreeMap<Monotonic, VecDeque<MessageId>>,
    /// When the outstanding probe was sent or last retried.
    probed_at: Monotonic,
    /// When any probe was last sent, even one for other messages.
    pub(crate) last_probe: Monotonic,
    is_probe_outstanding: bool,
    /// Whether a probe or ping has been echoed. Until then, the RTT may be out of date.
    pub(super) has_echo: bool,
    /// The number of retries since the last answer.
    retry_count: u8,
    /// The time spent retrying, minus the credit for answers.
    unanswered: Duration,
    /// The last time that the link is known to have worked.
    silent_since: Monotonic,
    /// Since when messages have been in flight without any acknowledgement.
    stalled_since: Monotonic,
    next_ping: Monotonic,
    /// Whether the silence has lasted for `suspect_after`.
    timed_out: bool,
    /// The number of probes for messages that the neighbour already had.
    pub(crate) spurious_probes: u64,
}

impl LinkHealth {
    /// Returns whether flow control should wait for this link.
    pub(super) fn is_responsive(&self) -> bool {
        self.unanswered < UNANSWERED_MAX && !self.timed_out
    }

    pub(crate) fn is_probe_outstanding(&self) -> bool {
        self.is_probe_outstanding
    }

    /// Records a probe for `ids` and schedules its retry, based on the ack `timeout`.
    pub(super) fn on_probe_sent(
        &mut self,
        fx: &Effects,
        to: NodeId,
        ids: &[MessageId],
        is_retry: bool,
        timeout: Duration,
    ) {
        let now = fx.now;
        let timing = &fx.config.timing;
        let rtt = fx.sessions.rtt(to).latest();
        self.last_probe = now;

        let wait = back_off(timeout, self.retry_count);
        // If the RTT is known, silence means loss, and backing off further does not help.
        let wait = if rtt.is_some() { wait.min(timeout * 3) } else { wait };
        // Probes that make no progress, answered or not, take bandwidth from payloads.
        let stalled = if is_retry { now.since(self.stalled_since) } else { Duration::ZERO };
        let wait = wait.max(self.unanswered.max(stalled) / RETRY_DIVISOR).min(timing.ack_retry_max);
        // The answer cannot arrive sooner than one RTT, plus an eighth as a margin.
        let wait = wait.max(rtt.unwrap_or_default() * 9 / 8);

        if !ids.is_empty() {
            let latest = self.retries.keys().next_back().copied();
            let shared =
                latest.filter(|at| is_retry && wait >= SHARED_FROM && *at >= now + wait / 4);
            self.retries.entry(shared.unwrap_or(now + wait)).or_default().extend(ids);
        }

        if is_retry {
            // Count the time since the last probe as unanswered, but at most two waits, because
            // this node itself may have been paused.
            let silent = now.since(self.probed_at).min(wait * 2);
            // Cap the total, so that three answers in a row make the link responsive again.
            self.unanswered = (self.unanswered + silent).min(UNANSWERED_MAX + 2 * ANSWER_CREDIT);
            self.retry_count = self.retry_count.saturating_add(1);
        }

        // A first probe for other messages does not change the time of the outstanding probe.
        if is_retry || !self.is_probe_outstanding {
            self.probed_at = now;
            self.is_probe_outstanding = true;
        }
    }

    /// Records an answer to a probe. Returns whether that made the link responsive again.
    pub(crate) fn on_answer(&mut self, rtt: RoundTrip) -> bool {
        self.retry_count = 0;
        self.is_probe_outstanding = false;
        let was_responsive = self.is_responsive();
        let credit = ANSWER_CREDIT.max(rtt.latest().unwrap_or_default() * ANSWER_CREDIT_RTTS);
        self.unanswered = self.unanswered.saturating_sub(credit);
        !was_responsive && self.is_responsive()
    }

    /// Records that the link worked in both directions at `at`. Returns whether it had timed out.
    pub(crate) fn on_round_trip(&mut self, at: Monotonic) -> bool {
        self.restart_silence(at);
        std::mem::take(&mut self.timed_out)
    }

    /// Records that a message was acknowledged at `at`, or that none in flight is older than that.
    pub(crate) fn on_progress(&mut self, at: Monotonic) {
        self.restart_silence(at);
        self.stalled_since = self.stalled_since.max(at);
    }

    /// Moves the start of the silence forward to `at`, unless it is already later.
    pub(crate) fn restart_silence(&mut self, at: Monotonic) {
        self.silent_since = self.silent_since.max(at);
    }

    /// Times the link out if it has been silent for too long, and sets `timer` for the next check.
    /// Returns whether to send a ping now.
    pub(crate) fn poll_ping(
        &mut self,
        now: Monotonic,
        rtt: RoundTrip,
        timing: &Timing,
        timer: &mut Due,
    ) -> bool {
        self.next_ping = self.next_ping.max(self.silent_since + self.ping_after(rtt, timing));
        let timeout_at = self.silent_since + timing.suspect_after;
        self.timed_out |= timeout_at <= now;

        let is_due = self.next_ping <= now;
        if is_due {
            // A link that has timed out is pinged less often.
            let divisor = if self.timed_out { 2 } else { PING_DIVISOR };
            // More than one ping per RTT would add to the queue that delays the echoes.
            self.next_ping =
                now + (timing.suspect_after / divisor).max(rtt.latest().unwrap_or_default());
        }

        timer.at(self.next_ping);
        if !self.timed_out {
            timer.at(timeout_at);
        }
        is_due
    }

    /// Returns the delay before the first ping. The delay is shorter on a link whose RTT is so long
    /// that the echo would come after the timeout.
    pub(super) fn ping_after(&self, rtt: RoundTrip, timing: &Timing) -> Duration {
        if self.timed_out {
            return Duration::ZERO;
        }
        // Ping earlier by as much as the RTT exceeds the cap on an echo's age.
        let excess = rtt.latest().unwrap_or_default().saturating_sub(echo_age_max(timing));
        default_ping_after(timing).saturating_sub(excess)
    }

    /// Returns whether a message with a scheduled retry is in flight. Drops the others that it meets,
    /// so that none is examined twice.
    pub(crate) fn has_probed(&mut self, is_in_flight: impl Fn(MessageId) -> bool) -> bool {
        while let Some(mut latest) = self.retries.last_entry() {
            if let Some(index) = latest.get().iter().rposition(|id| is_in_flight(*id)) {
                latest.get_mut().truncate(index + 1);
                return true;
            }
            latest.remove();
        }
        false
    }

    pub(super) fn next_retry(&self) -> Option<Monotonic> {
        self.retries.keys().next().copied()
    }

    /// Dequeues a message whose retry is due by `until`.
    pub(super) fn take_retry(&mut self, until: Monotonic) -> Option<MessageId> {
        let mut first = self.retries.first_entry().filter(|first| *first.key() <= until)?;
        let id = first.get_mut().pop_front();
        if first.get().is_empty() {
            first.remove();
        }
        id
    }
}
