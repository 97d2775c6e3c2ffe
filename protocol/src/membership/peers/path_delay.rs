//! A coarse estimate of a peer's RTT, used to extend the failure detector's timeouts on long paths.

use std::time::Duration;

use crate::config::Timing;
use crate::time::Monotonic;

/// Longer samples are ignored, because they come from a peer that was suspended.
const RTT_MAX: Duration = Duration::from_secs(10);
/// A long RTT may be due to temporary queueing, so it is measured again after this many heartbeats.
const HEARTBEATS_PER_SAMPLE: u8 = 8;

/// The latest RTT sample for one peer, and the schedule for the next measurement.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct PathDelay {
    latest_ms: Option<u16>,
    /// The number of heartbeats until a long RTT is measured again.
    heartbeats_to_sample: u8,
    /// Until this time, the reply to the last measurement may still be in flight.
    awaited_until: Monotonic,
}

impl PathDelay {
    /// Records an RTT sample. A first sample, or one over twice the last, is rechecked with the
    /// next heartbeat if the RTT is long.
    pub(crate) fn on_sample(&mut self, rtt: Duration) {
        if rtt > RTT_MAX {
            return;
        }
        let ms = rtt.as_millis() as u16;
        let has_jumped = self.latest_ms.is_none_or(|before| ms / 2 > before);
        self.heartbeats_to_sample = if has_jumped { 0 } else { HEARTBEATS_PER_SAMPLE };
        self.latest_ms = Some(ms);
        self.awaited_until = Monotonic::default();
    }

    /// Whether a measurement was sent too recently to be repeated.
    pub(crate) fn is_awaited(self, now: Monotonic) -> bool {
        now < self.awaited_until
    }

    /// Delays the next measurement by the RTT allowance, and by at least half the idle heartbeat
    /// interval. Heartbeats are frequent after a link changes, so a long path would otherwise
    /// carry several measurements, each with its own reply.
    pub(crate) fn on_measurement_sent(&mut self, now: Monotonic, timing: &Timing) {
        self.awaited_until = now + self.allowance(timing).max(timing.summary_interval_max / 2);
    }

    /// The time to add to timeouts for this peer: the RTT if it exceeds the probe interval, and
    /// otherwise zero.
    pub(crate) fn allowance(self, timing: &Timing) -> Duration {
        let rtt = Duration::from_millis(self.latest_ms.unwrap_or(0).into());
        if rtt > timing.probe_interval { rtt } else { Duration::ZERO }
    }

    /// Whether this heartbeat should carry a timestamp. A peer on loopback needs no first sample.
    pub(crate) fn on_heartbeat(&mut self, timing: &Timing, is_loopback: bool) -> bool {
        if self.allowance(timing).is_zero() {
            return self.latest_ms.is_none() && !is_loopback;
        }
        let is_due = self.heartbeats_to_sample == 0;
        self.heartbeats_to_sample = self.heartbeats_to_sample.saturating_sub(1);
        is_due
    }
}
