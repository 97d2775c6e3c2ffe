//! Estimates the queueing delay on a path, and how much of it to allow.
//!
//! The queueing delay is the RTT above a baseline, normally the lowest RTT seen. Delay that remains
//! at the smallest window is not ours: it comes from a longer route or from other traffic, and
//! raises the baseline. A sender that only ever yielded to delay would starve beside a TCP flow that
//! fills the queue, so a large rise starts a period of competition, as in Copa (Arun and
//! Balakrishnan 2018).

use std::time::Duration;

use crate::time::Monotonic;

/// The target delay is half the baseline RTT, within these bounds. It is small because TCP queues
/// only a few packets on its own host, and its share of the link equals its share of that queue.
const TARGET_MIN: Duration = Duration::from_millis(1);
const TARGET_MAX: Duration = Duration::from_millis(12);
/// On a very long path, the target is 1/32 of the baseline instead, up to a limit. The window grows
/// only once per RTT, so a few packets of other traffic would otherwise keep it small.
const LONG_PATH_DIVISOR: u32 = 32;
const LONG_PATH_TARGET_MAX: Duration = Duration::from_millis(50);
/// The most that jitter adds to the target. Except on loopback, the first millisecond of jitter is
/// ignored, because any queue causes that much.
const JITTER_ALLOWANCE_MAX: Duration = Duration::from_millis(40);
/// In competition, the target grows by three times the other flows' delay, up to this limit,
/// because their queue keeps growing until it overflows.
const COMPETITION_ALLOWANCE_MAX: Duration = Duration::from_millis(150);
/// Competition starts when other flows add this much delay. It ends after `COMPETITION_FOR`, to
/// check whether they still cause the queue.
const COMPETITION_FROM: Duration = Duration::from_millis(20);
const COMPETITION_FOR: Duration = Duration::from_secs(8);
/// The delay is the lowest of this many samples, so that one late acknowledgement changes nothing.
const SAMPLES: usize = 4;

#[derive(Debug, Default)]
pub(super) struct Delay {
    /// On loopback, delay is mostly due to CPU scheduling, so the target is `TARGET_MAX`.
    is_loopback: bool,
    base: Option<Duration>,
    latest: Duration,
    /// The smoothed difference between consecutive samples.
    jitter: Duration,
    /// The latest samples, and how many were taken since the last reduction.
    recent: [Duration; SAMPLES],
    samples: usize,
    competition: Option<Competition>,
    rebased_at: Option<Monotonic>,
}

#[derive(Debug)]
struct Competition {
    /// The baseline before the other flows came.
    own_base: Duration,
    until: Monotonic,
    /// Whether a packet was lost, which indicates a full queue. Without loss, the delay is
    /// attributed to a longer route.
    saw_loss: bool,
}

impl Delay {
    pub(super) fn new(is_loopback: bool) -> Self {
        Self { is_loopback, ..Self::default() }
    }

    /// Takes an RTT sample. It `is_current` if its packet was sent after the last reduction.
    pub(super) fn on_sample(&mut self, now: Monotonic, sample: Duration, is_current: bool) {
        if self.base.is_some() {
            self.jitter = (self.jitter * 7 + sample.abs_diff(self.latest)) / 8;
        }
        self.latest = sample;
        let is_over = |it: &mut Competition| it.until <= now || sample < it.own_base + TARGET_MAX;
        if let Some(ended) = self.competition.take_if(is_over).filter(|ended| ended.saw_loss) {
            self.base = Some(ended.own_base);
        }
        if self.competition.is_none() {
            self.base = Some(self.base.map_or(sample, |base| base.min(sample)));
        }
        if is_current {
            self.recent[self.samples % SAMPLES] = sample;
            self.samples += 1;
        }
    }

    pub(super) fn on_reduction(&mut self) {
        self.samples = 0;
    }

    pub(super) fn on_loss(&mut self) {
        self.competition.iter_mut().for_each(|competition| competition.saw_loss = true);
    }

    /// Accepts `rtt`, measured at the smallest window, as the baseline.
    pub(super) fn rebase(&mut self, now: Monotonic, rtt: Duration) {
        let before = self.base.replace(rtt).unwrap_or(rtt);
        // If the baseline keeps rising, it already included the queue of an earlier flow. The RTT
        // without that queue is unknown, so assume half the previous baseline.
        let rose_lately = self.rebased_at.replace(now).is_some_and(|at| now < at + COMPETITION_FOR);
        let own_base = if rose_lately { before / 2 } else { before };
        if !self.is_loopback && rtt >= own_base + COMPETITION_FROM {
            let until = now + COMPETITION_FOR;
            self.competition.get_or_insert(Competition { own_base, until, saw_loss: false });
        }
    }

    pub(super) fn is_competing(&self) -> bool {
        self.competition.is_some()
    }

    pub(super) fn latest(&self) -> Duration {
        self.latest
    }

    /// The filtered RTT, once there are enough samples.
    pub(super) fn current(&self) -> Option<Duration> {
        self.recent.into_iter().min().filter(|_| self.samples >= SAMPLES)
    }

    /// The queueing delay in `rtt`, as a multiple of the target.
    pub(super) fn load(&self, rtt: Duration) -> f64 {
        rtt.saturating_sub(self.base.unwrap_or(rtt)).div_duration_f64(self.target())
    }

    /// The RTT at this multiple of the target.
    pub(super) fn rtt_at(&self, load: f64) -> Duration {
        self.base.unwrap_or_default() + self.target().mul_f64(load)
    }

    fn target(&self) -> Duration {
        let base = self.base.unwrap_or_default();
        let own =
            if self.is_loopback { TARGET_MAX } else { (base / 2).clamp(TARGET_MIN, TARGET_MAX) };
        let own = own.max((base / LONG_PATH_DIVISOR).min(LONG_PATH_TARGET_MAX));
        let others = self.competition.as_ref().map(|it| base.saturating_sub(it.own_base));
        let jitter =
            if self.is_loopback { self.jitter } else { self.jitter.saturating_sub(TARGET_MIN) };
        own + (jitter * 2).min(JITTER_ALLOWANCE_MAX)
            + (others.unwrap_or_default() * 3).min(COMPETITION_ALLOWANCE_MAX)
    }
}
