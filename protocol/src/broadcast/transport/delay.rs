//! Estimates the queueing delay on a path, and how much of it to allow.
//!
//! The queueing delay is the RTT above a baseline, normally the lowest RTT seen. Delay that remains
//! at the smallest window is not ours: it comes from a longer route or from other traffic, and
//! raises the baseline. That step is a *rebase*. Jitter and a drifting delay would shrink the window
//! that far again and again, so the baseline is also lifted by what `saturation` finds to be no queue.
//!
//! The *host wait* is the time for which a packet and its answer lay in sockets, while their nodes
//! waited for a CPU. A smaller window does not shorten it, so it is taken out of each sample, like
//! QUIC's acknowledgement delay (RFC 9002, section 5.3). Busy nodes also wait at moments that they
//! cannot measure, such as between two sends, so the usual host wait is added to the target.
//!
//! A sender that only ever yielded to delay would starve beside a TCP flow that fills the queue, so
//! it *competes* when the baseline proves to include a queue: as in Copa (Arun and Balakrishnan
//! 2018), it then allows much more delay. The RTT without that queue is unknown if the TCP flow
//! came first. So, as in BBR's ProbeRTT (Cardwell et al. 2016), the sender periodically *checks*
//! the RTT at the smallest window. A TCP flow's queue differs from one check to the next, whereas a
//! route's delay does not.
//!
//! The target is half the lowest RTT, within the bounds below, plus jitter and the usual host wait.
//! A single RTT far below the baseline is ignored. While the sender competes, its window doubles
//! per RTT at first and then grows by one packet. It skips a check if the window has room. It stops
//! competing if the baseline is the same as at the previous check, so queues are short again one or
//! two checks after the TCP flow has ended.

use std::ops::Range;
use std::time::Duration;

use super::saturation::{STEP, Sample, Saturation};
use crate::time::Monotonic;

/// The target delay is half the baseline RTT, within these bounds. The target is small to be fair
/// to TCP flows from the same host. TCP queues only a few packets on its own host, and a flow's
/// share of the link equals its share of that queue.
const TARGET_MIN: Duration = Duration::from_millis(1);
const TARGET_MAX: Duration = Duration::from_millis(12);
/// Any more host wait counts as queueing, so that an overloaded peer still gets its heartbeats.
const HOST_WAIT_MAX: Duration = Duration::from_millis(100);
/// On a very long path, the target is 1/32 of the baseline instead, up to a limit. The window grows
/// only once per RTT, so a few packets of other traffic would otherwise keep it small.
const LONG_PATH_DIVISOR: u32 = 32;
const LONG_PATH_TARGET_MAX: Duration = Duration::from_millis(50);
/// The most that jitter adds to the target. Its first millisecond is ignored, because any
/// queue causes that much.
const JITTER_ALLOWANCE_MAX: Duration = Duration::from_millis(40);
/// What competition adds to the target, because the other flows' queue grows until it overflows.
const COMPETITION_ALLOWANCE: Duration = Duration::from_millis(100);
/// The sender competes only if the baseline is at least this. It stops competing as soon as an RTT
/// sample is below `TARGET_MAX`.
const COMPETITION_FROM: Duration = Duration::from_millis(20);
/// Checks happen at multiples of this on the clock, so that a node's flows to all its peers drain
/// together and do not mistake each other for TCP.
const CHECK_PERIOD: Duration = Duration::from_secs(5);
/// The fewest RTTs between checks. A check and the slow start after it take about ten.
const CHECK_RTTS_MIN: u32 = 16;
/// The initial baseline is the lowest of this many samples. They span about three RTTs, so a short
/// pause of the peer does not raise it.
const INITIAL_SAMPLES: u8 = 12;
/// If the RTT falls this far below the initial baseline, plus jitter, that baseline included a
/// queue.
const FALL_MIN: Duration = Duration::from_millis(8);
/// The delay is the lowest of this many samples, so that one late acknowledgement changes nothing.
const SAMPLES: usize = 4;

/// The parts of an RTT that a smaller window would not shorten.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Waits {
    pub(super) in_hosts: Duration,
    /// See [`way_back`](super::way_back).
    pub(super) on_way_back: Duration,
}

#[derive(Debug, Default)]
pub(super) struct Delay {
    /// The smoothed host wait.
    pub(super) host_wait: Duration,
    /// The baseline RTT; `None` before the first sample.
    base: Option<Duration>,
    saturation: Saturation,
    latest: Duration,
    /// Whether the last sample was far below the baseline. The first of such samples is ignored.
    was_far_below: bool,
    /// The smoothed difference between consecutive samples.
    jitter: Duration,
    /// The latest samples, and how many were taken since the last reduction.
    recent: [Sample; SAMPLES],
    samples: usize,
    /// What the way back has added to each of them, and to `latest`.
    recent_way_back: [Duration; SAMPLES],
    latest_way_back: Duration,
    /// The number of samples ever taken, saturating.
    samples_ever: u8,
    /// The initial baseline, until the first rebase.
    initial_base: Option<Duration>,
    /// The range of RTTs at the last check, or before that at the first rebase.
    checked_rtts: Range<Duration>,
    /// The time of the next check. It is `Some` exactly while the sender competes.
    check_at: Option<Monotonic>,
}

impl Delay {
    /// Takes an RTT sample. `window` is that under which its packet was sent, unless it has been
    /// reduced since. Returns false if the sample is ignored.
    pub(super) fn on_sample(
        &mut self,
        sample: Duration,
        Waits { in_hosts: host_wait, on_way_back }: Waits,
        window: Option<usize>,
    ) -> bool {
        // One packet that took a shortcut would make the path's real RTT look like a queue.
        let is_far_below = self.samples_ever >= INITIAL_SAMPLES
            && self.base.is_some_and(|base| sample + self.target().max(base / 8) < base);
        if !std::mem::replace(&mut self.was_far_below, is_far_below) && is_far_below {
            return false;
        }

        // A wait longer than the RTT comes from a clock step. No report may lower the baseline.
        let [host_wait, on_way_back] =
            [host_wait, on_way_back].map(|wait| if wait > sample { Duration::ZERO } else { wait });
        let above_base = sample.saturating_sub(self.base.unwrap_or(sample));
        let host_wait = host_wait.min(above_base).min(HOST_WAIT_MAX);
        self.host_wait = (self.host_wait * 7 + host_wait) / 8;
        self.latest_way_back = on_way_back.min(above_base - host_wait);
        let sample = sample - host_wait - self.latest_way_back;

        if self.base.is_some() {
            // A moving average that gives the new difference a weight of 1/8.
            self.jitter = (self.jitter * 7 + sample.abs_diff(self.latest)) / 8;
        }
        self.latest = sample;

        if sample < TARGET_MAX {
            self.check_at = None;
        }
        if !self.is_competing() {
            self.base = Some(self.base.map_or(sample, |base| base.min(sample)));
        }

        self.samples_ever = self.samples_ever.saturating_add(1);
        if self.samples_ever == INITIAL_SAMPLES {
            self.initial_base = self.base;
        }
        if let Some(window) = window {
            self.recent[self.samples % SAMPLES] = Sample { rtt: sample, window };
            self.recent_way_back[self.samples % SAMPLES] = self.latest_way_back;
            self.samples += 1;
        }
        true
    }

    /// See [`Saturation::on_sample`].
    pub(super) fn test_saturation(&mut self, is_limited: bool) {
        self.saturation.unqueued_rtt = self.lifted_base();
        if let Some(sample) = self.filtered() {
            self.saturation.on_sample(sample, is_limited);
        }
    }

    /// Returns the factor by which to shrink the window, because `rtt` exceeds the target.
    pub(super) fn reduction(&self, rtt: Duration) -> f64 {
        // Aim for three quarters of the target delay.
        let factor = self.rtt_at(0.75).div_duration_f64(rtt);
        // If the last reduction has not helped, make this one large enough to show why.
        if self.samples == SAMPLES { factor.min(STEP) } else { factor }
    }

    pub(super) fn on_reduction(&mut self) {
        self.samples = 0;
    }

    /// Ends the lift after a sign of congestion. Flows that share a queue would otherwise raise each
    /// other's step by step, and a queue that overflows would pass for the path's own delay.
    pub(super) fn drop_lift(&mut self) {
        self.saturation.unqueued_rtt = Duration::ZERO;
    }

    /// Makes the current RTT the baseline. Then starts or continues to compete with other flows,
    /// unless the RTT is too short to include a queue, or is unchanged since the last check and so
    /// due to the route.
    pub(super) fn rebase(&mut self, now: Monotonic, rtt: Duration) {
        self.base = Some(rtt);
        self.saturation = Saturation::default();
        let highest = self.recent.iter().map(|it| it.rtt).fold(rtt, Duration::max) + TARGET_MIN;
        // The RTT is unchanged if `rtt..highest` overlaps the range of the last check.
        let is_unchanged = rtt < self.checked_rtts.end && self.checked_rtts.start < highest;
        if self.is_checking(now) || self.checked_rtts.is_empty() {
            self.checked_rtts = rtt..highest;
        }
        let earliest = now + rtt * CHECK_RTTS_MIN;
        let period = CHECK_PERIOD.as_nanos() as u64;
        let check_at = earliest.0.checked_next_multiple_of(period).map(Monotonic);
        self.check_at = check_at.filter(|_| rtt >= COMPETITION_FROM && !is_unchanged);
        self.initial_base = None;
    }

    /// Whether `rtt` shows that the initial baseline included the queue of an earlier flow, which
    /// has now backed off.
    pub(super) fn reveals_queue(&self, rtt: Duration) -> bool {
        self.initial_base.is_some_and(|base| rtt + FALL_MIN + self.jitter * 2 <= base)
            && rtt >= COMPETITION_FROM
    }

    /// Attributes such a fall of the RTT to the route instead.
    pub(super) fn on_shorter_route(&mut self) {
        self.initial_base = None;
    }

    pub(super) fn is_competing(&self) -> bool {
        self.check_at.is_some()
    }

    /// Whether the window must stay at its smallest until the next rebase.
    pub(super) fn is_checking(&self, now: Monotonic) -> bool {
        self.check_at.is_some_and(|at| at <= now)
    }

    pub(super) fn latest(&self) -> Duration {
        self.latest
    }

    /// The filtered RTT, once there are enough samples.
    pub(super) fn current(&self) -> Option<Duration> {
        Some(self.filtered()?.rtt)
    }

    /// Like [`Delay::latest`], with the queue on the way back.
    pub(super) fn latest_both_ways(&self) -> Duration {
        self.latest + self.latest_way_back
    }

    /// Like [`Delay::current`], with the queue on the way back.
    pub(super) fn current_both_ways(&self) -> Option<Duration> {
        let rtts = self.recent.iter().zip(self.recent_way_back).map(|(it, back)| it.rtt + back);
        rtts.min().filter(|_| self.samples >= SAMPLES)
    }

    fn filtered(&self) -> Option<Sample> {
        self.recent.into_iter().min().filter(|_| self.samples >= SAMPLES)
    }

    /// The queueing delay in `rtt`, as a multiple of the target.
    pub(super) fn load(&self, rtt: Duration) -> f64 {
        rtt.saturating_sub(self.lifted_base()).div_duration_f64(self.target())
    }

    /// The RTT at this multiple of the target, without any lift.
    pub(super) fn rtt_at(&self, load: f64) -> Duration {
        self.base.unwrap_or_default() + self.target().mul_f64(load)
    }

    /// The RTT without this sender's queue. The lift is bounded, because a large flow's queue does not
    /// respond to this window either. Beyond the bound, the sender rebases and competes.
    fn lifted_base(&self) -> Duration {
        let base = self.base.unwrap_or_default();
        if self.is_competing() {
            return base;
        }
        self.saturation
            .unqueued_rtt
            .clamp(base, base + JITTER_ALLOWANCE_MAX.clamp(base / 2, base * 2))
    }

    /// Returns the queueing delay to aim for.
    fn target(&self) -> Duration {
        self.own_target() + if self.is_competing() { COMPETITION_ALLOWANCE } else { Duration::ZERO }
    }

    /// The target without competition.
    pub(super) fn own_target(&self) -> Duration {
        let base = self.base.unwrap_or_default();
        let base_target = (base / 2).clamp(TARGET_MIN, TARGET_MAX);
        let base_target = base_target.max((base / LONG_PATH_DIVISOR).min(LONG_PATH_TARGET_MAX));
        let jitter = self.jitter.saturating_sub(TARGET_MIN);
        base_target + (jitter * 2).min(JITTER_ALLOWANCE_MAX) + self.host_wait
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_possible_host_wait_is_taken_out() {
        let ms = Duration::from_millis;
        for (host_wait, expected) in [(15, 15), (25, 10), (3_600_000, 30)] {
            let mut delay = Delay::default();
            delay.on_sample(ms(10), Waits::default(), None);
            delay.on_sample(ms(30), Waits { in_hosts: ms(host_wait), ..Waits::default() }, None);
            assert_eq!(delay.latest(), ms(expected), "{host_wait} ms");
        }
    }
}
