//! Plumtree's graft timeouts, and the RTT estimate that they follow by default.
//!
//! A *prune* answers a duplicate and makes its link *lazy*, which takes it out of the tree. A
//! *graft* requests an announced message and puts the link back. The strategy times these
//! exchanges, which costs no traffic and works with repair off: a copy until the prune that it
//! causes, and a graft until the copy that it requests. Only lazy links carry announcements, and a
//! link becomes lazy when two copies cross on it. So a node normally has a sample before it needs a
//! timeout.

use std::collections::VecDeque;
use std::time::Duration;

use crate::ids::MessageId;
use crate::ids::link::LinkId;
use crate::time::Monotonic;
use crate::time::round_trip::RoundTrip;

/// The wait before the first graft, in RTTs. An announcement can precede its copy by the diameter
/// of the tree. This allows for eight hops; more would slow down concurrent senders, which break a
/// shared tree and then rely on grafts.
const FIRST_RTTS: u32 = 4;
/// The wait between grafts, in RTTs. A graft is answered in one RTT; the second is a margin for
/// jitter.
const RETRY_RTTS: u32 = 2;
/// The lower bounds of both waits. On fast links, scheduling delays matter more than the RTT.
const FIRST_MIN: Duration = Duration::from_millis(100);
const RETRY_MIN: Duration = Duration::from_millis(50);
/// The longest wait before the first graft. It bounds the recovery time after a misleading sample.
const FIRST_MAX: Duration = Duration::from_secs(10);
/// Longer samples are ignored, because they come from a peer that was suspended.
const SAMPLE_MAX: Duration = Duration::from_secs(4);
/// The minimum time between two timed messages, which bounds how many are tracked during a stream
/// of messages.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(100);
/// A broken branch needs several grafts in sequence, so repair waits for several timeouts:
/// `FIXED_GRAFTS` if `graft-timeout` is fixed, and otherwise `SCALED_GRAFTS`, up to
/// [`RECOVERY_MAX`].
const FIXED_GRAFTS: u32 = 5;
const SCALED_GRAFTS: u32 = 8;
const RECOVERY_MAX: Duration = Duration::from_secs(30);
const STREAM_RECOVERY_MAX: Duration = Duration::from_secs(2);

#[derive(Debug)]
pub(super) struct GraftTimeouts {
    fixed_first: Option<Duration>,
    fixed_retry: Option<Duration>,
    pub(super) rtt: RoundTrip,
    /// Some recent messages, and when they were relayed.
    relayed: VecDeque<(MessageId, Monotonic)>,
    /// The graft that is being timed.
    graft: Option<(MessageId, LinkId, Monotonic)>,
}

impl GraftTimeouts {
    /// Takes `graft-timeout` and `graft-retry`, which are `None` for `auto`.
    pub(super) fn new(fixed_first: Option<Duration>, fixed_retry: Option<Duration>) -> Self {
        Self {
            fixed_first,
            fixed_retry,
            rtt: RoundTrip::default(),
            relayed: VecDeque::new(),
            graft: None,
        }
    }

    /// The time from the first announcement of a missing message to the first graft.
    pub(super) fn first(&self) -> Duration {
        self.fixed_first.unwrap_or_else(|| self.rtts(FIRST_RTTS).clamp(FIRST_MIN, FIRST_MAX))
    }

    /// The time from one graft to the next.
    pub(super) fn retry(&self) -> Duration {
        self.fixed_retry.unwrap_or_else(|| self.rtts(RETRY_RTTS).max(RETRY_MIN))
    }

    /// How long repair leaves a missing message to the strategy.
    pub(super) fn recovery_time(&self) -> Duration {
        let scaled =
            || self.rtts(FIRST_RTTS * SCALED_GRAFTS).clamp(FIRST_MIN * FIXED_GRAFTS, RECOVERY_MAX);
        self.fixed_first.map_or_else(scaled, |first| first * FIXED_GRAFTS)
    }

    /// The same for a tree per sender. A stream's queues raise the RTT, and must not put off gaps.
    pub(super) fn stream_recovery_time(&self) -> Duration {
        self.recovery_time().min(self.fixed_first.map_or(STREAM_RECOVERY_MAX, |_| Duration::MAX))
    }

    pub(super) fn on_relayed(&mut self, id: MessageId, now: Monotonic) {
        if self.relayed.back().is_some_and(|(_, at)| now.since(*at) < SAMPLE_INTERVAL) {
            return;
        }
        self.relayed.retain(|(_, at)| now.since(*at) <= SAMPLE_MAX);
        self.relayed.push_back((id, now));
    }

    /// Stops timing a message when a graft makes this node send another copy of it. A prune could
    /// then answer either the original copy or the new one. In the latter case the sample would
    /// include the peer's graft timeout. Timeouts follow the samples, so they would grow without
    /// bound.
    pub(super) fn on_relayed_late(&mut self, id: MessageId) {
        self.relayed.retain(|(timed, _)| *timed != id);
    }

    pub(super) fn on_prune(&mut self, id: MessageId, now: Monotonic) {
        if let Some((_, at)) = self.relayed.iter().find(|(timed, _)| *timed == id) {
            self.on_sample(now.since(*at));
        }
    }

    pub(super) fn on_graft_sent(&mut self, id: MessageId, link: LinkId, now: Monotonic) {
        if self.graft.is_none_or(|(.., at)| now.since(at) > SAMPLE_MAX) {
            self.graft = Some((id, link, now));
        }
    }

    pub(super) fn on_copy(&mut self, id: MessageId, from: LinkId, now: Monotonic) {
        if let Some((.., at)) = self.graft.take_if(|(timed, link, _)| (*timed, *link) == (id, from))
        {
            self.on_sample(now.since(at));
        }
    }

    fn on_sample(&mut self, rtt: Duration) {
        if rtt <= SAMPLE_MAX {
            self.rtt.measure_path(rtt);
        }
    }

    fn rtts(&self, count: u32) -> Duration {
        self.rtt.smoothed().unwrap_or_default() * count
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: Duration = Duration::from_millis(1);
    const AUTO: Option<Duration> = None;

    fn at(ms: u32) -> Monotonic {
        Monotonic::default() + MS * ms
    }

    fn id(sequence: u32) -> MessageId {
        MessageId::new(1, 1, sequence.into())
    }

    /// Returns the first and the retry timeout after one RTT sample, given their settings.
    fn after_a_prune(
        first: Option<Duration>,
        retry: Option<Duration>,
        rtt_ms: u32,
    ) -> [Duration; 2] {
        let mut timeouts = GraftTimeouts::new(first, retry);
        timeouts.on_relayed(id(1), at(0));
        timeouts.on_prune(id(1), at(rtt_ms));
        [timeouts.first(), timeouts.retry()]
    }

    #[test]
    fn timeouts_follow_rtt_unless_fixed() {
        assert_eq!(after_a_prune(AUTO, AUTO, 200), [MS * 800, MS * 400]);
        assert_eq!(after_a_prune(AUTO, AUTO, 2), [FIRST_MIN, RETRY_MIN]);
        // A sample above `SAMPLE_MAX` is ignored.
        assert_eq!(after_a_prune(AUTO, AUTO, 60_000), [FIRST_MIN, RETRY_MIN]);
        assert_eq!(after_a_prune(Some(MS * 30), AUTO, 200), [MS * 30, MS * 400]);
        assert_eq!(after_a_prune(AUTO, Some(MS * 7), 200), [MS * 800, MS * 7]);
    }

    /// Only the first graft is timed, and only the copy on its link ends the sample. The RTT is
    /// therefore 300 ms, and the timeout four times that.
    #[test]
    fn graft_sample_needs_same_link() {
        let mut timeouts = GraftTimeouts::new(AUTO, AUTO);
        timeouts.on_graft_sent(id(1), LinkId(1), at(0));
        timeouts.on_graft_sent(id(1), LinkId(2), at(50));
        timeouts.on_copy(id(1), LinkId(3), at(60));
        timeouts.on_copy(id(1), LinkId(1), at(300));
        assert_eq!(timeouts.first(), MS * 1_200);
    }

    #[test]
    fn ignores_prune_after_grafted_copy() {
        let mut timeouts = GraftTimeouts::new(AUTO, AUTO);
        timeouts.on_relayed(id(1), at(0));
        timeouts.on_relayed_late(id(1));
        timeouts.on_prune(id(1), at(500));
        assert_eq!(timeouts.first(), FIRST_MIN);
    }

    #[test]
    fn stream_uses_bounded_memory() {
        let mut timeouts = GraftTimeouts::new(AUTO, AUTO);
        (0..60_000).for_each(|ms| timeouts.on_relayed(id(ms), at(ms)));
        // One entry per `SAMPLE_INTERVAL`, over `SAMPLE_MAX`.
        assert!(timeouts.relayed.len() <= 41);
        // A message from three seconds ago is still being timed.
        timeouts.on_prune(id(57_000), at(60_000));
        assert_eq!([timeouts.first(), timeouts.retry()], [FIRST_MAX, MS * 6_000]);
    }
}
