//! The unacknowledged messages on one link, its acknowledgement time and its probe timeout.
//!
//! A message that stays unacknowledged for the *probe timeout* causes a *probe*, which asks the
//! neighbour whether it has the message. The *acknowledgement time* can be much longer than the
//! link's RTT, because a flood acknowledges with a copy that returns by another path, the *detour*.
//!
//! The timeout of either estimate is its mean plus the larger of four times its variation and
//! `ack_timeout_min`. Without recent loss, a node probes after twice the acknowledgement timeout,
//! because detours differ in length. While it holds senders for a slow peer, it waits at most 4
//! RTTs or `ack_timeout_max`, whichever is longer. After a loss, it probes after the RTT timeout
//! instead. A gap in a session's datagram numbers shows a loss, as do a lost chunk and a probe for
//! a message that never arrived. Once a path has reordered datagrams, a gap counts only after
//! further ones (RFC 8985, section 6.2).
//!
//! A probe's timestamp is echoed (RFC 7323), so a repeated probe gives a valid sample. A returning
//! copy has no timestamp, and is not sampled if repair was involved (Karn's algorithm). Nor is a
//! reply that waited while this node was paused.
//!
//! A probe can overtake its copy, so a message is not retransmitted within two round trips of its
//! first transmission. A spurious timeout thus rarely costs a copy, and estimates can be kept
//! through idle periods.

use std::collections::VecDeque;
use std::ops::Range;
use std::time::Duration;

use super::health::{LinkHealth, default_ping_after};
use crate::broadcast::ledger::Slot;
use crate::config::Timing;
use crate::effects::Effects;
use crate::ids::{MessageId, NodeId};
use crate::time::Monotonic;
use crate::time::round_trip::RoundTrip;

/// After a loss and without an RTT sample, the timeout is 1/32 of `ack_timeout_initial`. A spurious
/// probe causes no retransmission; see [`InFlight::may_be_in_transit`].
const INITIAL_PROBE_DIVISOR: u32 = 32;

/// In a flood, the copy that acknowledges a message comes back by a longer path, so the timeout is
/// at least `DETOUR_RTTS` RTTs. Until the link has a sample, the timeout is at least
/// `UNKNOWN_DETOUR_RTTS` RTTs, which allows for 32 hops.
const DETOUR_RTTS: u32 = 4;
const UNKNOWN_DETOUR_RTTS: u32 = 16;
/// The same for a node with two links. It may be on a ring, where the detour is a full lap.
const UNKNOWN_LAP_RTTS: u32 = 64;

/// A sample of the acknowledgement time is capped at this multiple of the current timeout: the
/// smoothed time plus a margin of at least `OUTLIER_MARGIN_MIN`. Otherwise one pause of a node
/// would delay detection of the next few dozen losses.
const OUTLIER_TIMEOUTS: u32 = 4;
const OUTLIER_MARGIN_MIN: Duration = Duration::from_millis(10);

/// The cap on an acknowledgement time that was measured after a probe; it gives a timeout of 1.5 s.
/// Without it the estimate would grow without bound on a ring with a broken link, where every
/// acknowledgement needs a probe and so arrives after the current timeout.
const PROBED_ACK_TIME_MAX: Duration = Duration::from_millis(250);

/// How long a message is timed before another one takes its place.
const TIMED_FOR: Duration = Duration::from_secs(2);

/// Returns the probe timeout after a loss: as soon as the neighbour could have answered.
pub(super) fn quick_timeout(rtt: RoundTrip, timing: &Timing) -> Duration {
    let unmeasured = timing.ack_timeout_initial / INITIAL_PROBE_DIVISOR;
    let timeout_min = timing.ack_timeout_min;
    rtt.timeout(timeout_min).unwrap_or(unmeasured.max(timeout_min)).min(timing.ack_timeout_max)
}

/// The message being timed. As in TCP, there is one at a time (RFC 6298, section 4).
#[derive(Clone, Copy, Debug)]
struct TimedMessage {
    slot: Slot,
    since: Monotonic,
    /// Whether it was probed for, in which case the answer to the probe may arrive before the
    /// ordinary acknowledgement would have.
    was_probed: bool,
}

/// Messages that were sent over a link and are not acknowledged yet.
#[derive(Debug, Default)]
pub(crate) struct InFlight {
    /// The time from sending a copy to its acknowledgement. A flood returns the copy by another
    /// path: on a ring, all the way round.
    pub(crate) ack_time: RoundTrip,
    timed: Option<TimedMessage>,
    /// The largest sample in the current period, and when the period ends. A period lasts one
    /// smoothed acknowledgement time.
    slowest: Duration,
    period_end: Monotonic,
    pub(crate) health: Option<Box<LinkHealth>>,
    /// Messages sent, in order, and when that was. Acknowledged ones are skipped lazily.
    pub(crate) pending: VecDeque<(Monotonic, Slot)>,
    /// The end of the last run that had a frame in parts.
    parts_end: u64,
    /// How many messages are in flight.
    pub(crate) messages: u32,
    /// The number of messages acknowledged or evicted so far. It wraps around.
    pub(crate) settled: u32,
    /// The approximate bytes in flight.
    pub(crate) bytes: u64,
}

impl InFlight {
    /// Starts waiting for the acknowledgement of the first copies of these messages.
    pub(super) fn on_sent(&mut self, now: Monotonic, slots: Range<u64>) {
        let slot = Slot(slots.start);
        // Usually one message is in flight at a time, so start with room for one.
        if self.pending.capacity() == 0 {
            self.pending.reserve_exact(1);
        }
        self.pending.extend(slots.map(|slot| (now, Slot(slot))));
        // Replace the timed message after a while, because it may never be acknowledged.
        if self.timed.is_none_or(|timed| now.since(timed.since) > TIMED_FOR) {
            self.timed = Some(TimedMessage { slot, since: now, was_probed: false });
        }
    }

    /// Notes that a run of first copies has a frame in parts.
    pub(crate) fn on_parts_sent(&mut self, slots: Range<u64>) {
        self.parts_end = slots.end;
    }

    /// Returns whether the oldest pending copy went in parts, or before one that did. The neighbour
    /// acknowledges parts at once, so no detour is worth waiting for. And a probe follows them
    /// through any queue, so it cannot cause a needless repair.
    pub(super) fn awaits_parts(&self) -> bool {
        self.pending.front().is_some_and(|(_, slot)| slot.0 < self.parts_end)
    }

    /// Takes acknowledged or evicted messages of `bytes` in total out of flight.
    pub(super) fn on_acked(&mut self, messages: u32, bytes: u64) {
        self.messages = self.messages.saturating_sub(messages);
        self.settled = self.settled.wrapping_add(messages);
        self.bytes = self.bytes.saturating_sub(bytes);
        if self.messages == 0 {
            self.pending.clear();
        }
    }

    /// Returns the probe timeout while nothing is being lost. `overall` is the acknowledgement time
    /// over all links. The result is capped at `ack_timeout_max`, or at the time of a detour if
    /// that is longer. If `is_urgent`, this cap assumes the shortest detour.
    pub(super) fn ack_timeout(
        &self,
        rtt: RoundTrip,
        overall: RoundTrip,
        degree: usize,
        is_urgent: bool,
        timing: &Timing,
    ) -> Duration {
        let timeout_min = timing.ack_timeout_min;
        // Doubled, because copies from different origins return by paths of different lengths.
        let measured = self.ack_time.or(overall).timeout(timeout_min).map(|timeout| timeout * 2);
        let Some(rtt) = rtt.smoothed().min(rtt.latest()) else {
            // The first heartbeats are still measuring the RTT.
            return measured.map_or(timing.ack_timeout_max, |it| it.min(timing.ack_timeout_max));
        };
        let has_sample = self.ack_time.smoothed().is_some();
        let unknown = if degree == 2 { UNKNOWN_LAP_RTTS } else { UNKNOWN_DETOUR_RTTS };
        let detour = rtt * if has_sample { DETOUR_RTTS } else { unknown };
        let timeout = measured.unwrap_or(timing.ack_timeout_initial.max(timeout_min)).max(detour);
        let detour_max = rtt * if is_urgent { DETOUR_RTTS } else { UNKNOWN_DETOUR_RTTS };
        timeout.min(timing.ack_timeout_max.max(detour_max))
    }

    /// Records an acknowledgement time, and returns the sample if one is taken. Only the largest in
    /// each RTT counts, or a busy link would quickly forget the variance (RFC 7323, appendix G).
    pub(super) fn on_ack_rtt(&mut self, now: Monotonic, took: Duration) -> Option<Duration> {
        self.slowest = self.slowest.max(took);
        if now < self.period_end {
            return None;
        }
        let sample_max = self
            .ack_time
            .timeout(OUTLIER_MARGIN_MIN)
            .map_or(Duration::MAX, |timeout| timeout * OUTLIER_TIMEOUTS);
        let slowest = std::mem::take(&mut self.slowest).min(sample_max);
        self.ack_time.measure(slowest);
        self.period_end = now + self.ack_time.smoothed().unwrap_or_default();
        Some(slowest)
    }

    pub(crate) fn timed_slot(&self) -> Option<Slot> {
        self.timed.map(|timed| timed.slot)
    }

    /// Returns the acknowledgement time of `slot` if it is the timed message. After a probe, that
    /// time is only a lower bound: it raises the estimate and is not returned.
    pub(super) fn stop_timing(&mut self, now: Monotonic, slot: Slot) -> Option<Duration> {
        let timed = self.timed.take_if(|timed| timed.slot == slot)?;
        let took = now.since(timed.since);
        if timed.was_probed {
            self.ack_time.raise_to(took.min(PROBED_ACK_TIME_MAX));
            return None;
        }
        Some(took)
    }

    /// Records a probe for messages that have been in flight for at least `timeout`.
    pub(crate) fn on_probe_sent(
        &mut self,
        fx: &Effects,
        to: NodeId,
        ids: &[MessageId],
        is_retry: bool,
        timeout: Duration,
    ) {
        if let Some(timed) = self.timed.as_mut().filter(|timed| timed.since + timeout <= fx.now) {
            timed.was_probed = true;
        }
        self.health.get_or_insert_default().on_probe_sent(fx, to, ids, is_retry, timeout);
    }

    /// Returns how long a message is in flight before its link is pinged.
    pub(crate) fn ping_after(&self, rtt: RoundTrip, timing: &Timing) -> Duration {
        let usual = || default_ping_after(timing);
        self.health.as_ref().map_or_else(usual, |health| health.ping_after(rtt, timing))
    }

    /// Returns when the next probe is to be repeated.
    pub(crate) fn next_retry(&self) -> Option<Monotonic> {
        self.health.as_ref()?.next_retry()
    }

    /// Dequeues a message whose retry is due by `until`.
    pub(crate) fn take_retry(&mut self, until: Monotonic) -> Option<MessageId> {
        self.health.as_mut()?.take_retry(until)
    }

    /// Returns the number of probes for messages that the neighbour already had.
    pub(crate) fn spurious_probes(&self) -> u64 {
        self.health.as_ref().map_or(0, |health| health.spurious_probes)
    }

    /// Returns whether a copy of this age may still arrive although the neighbour lacks it. A probe
    /// sent within one RTT of the copy may have overtaken it (the reordering window of RFC 8985),
    /// and the answer took another RTT.
    pub(crate) fn may_be_in_transit(&self, rtt: RoundTrip, age: Duration) -> bool {
        // Until a probe has been echoed, the RTT may have grown unnoticed, and the neighbour's
        // request can overtake that first echo. So allow a fixed, long time instead.
        if self.health.as_ref().is_some_and(|health| !health.has_echo) {
            return age < TIMED_FOR;
        }
        rtt.latest().is_some_and(|rtt| age < rtt * 2)
    }

    /// Returns whether the neighbour answers enough probes to be waited for.
    pub(super) fn is_responsive(&self) -> bool {
        self.health.as_deref().is_none_or(LinkHealth::is_responsive)
    }
}
