//! When heartbeats measure a neighbour's RTT, and how the RTT extends membership's timeouts.
//!
//! A measurement is a timestamp that accompanies a heartbeat, and that the peer echoes.
//!
//! Heartbeats carry one until the RTT is known. If that RTT, or the mean over all peers, exceeds
//! `probe_interval`, the cause may be a passing queue, so it is measured again: an RTT of 1 s after
//! eight heartbeats. To another host, an unanswered timestamp is repeated no faster than idle
//! heartbeats. Timeouts allow for an RTT of up to 10 s.

use std::time::Duration;

use crate::config::Timing;
use crate::effects::Effects;
use crate::ids::NodeId;
use crate::time::Monotonic;
use crate::time::round_trip::{RoundTrip, SITE_RTT_MAX};

/// A long RTT is measured again after this many heartbeats, because it may be due to temporary
/// queueing.
pub(in crate::membership) const HEARTBEATS_PER_SAMPLE: u8 = 8;
/// Replaces that in a cluster if the RTT is steady. Its nodes also poll seeds and compare
/// clocks, which leaves less room for idle traffic.
const HEARTBEATS_PER_STEADY_SAMPLE: u8 = 48;
/// If the RTT jumps to more than this, it is measured again, because the peer may only have been
/// busy.
const CONFIRM_ABOVE: Duration = Duration::from_millis(10);
/// A neighbour that seems to be at another site is measured this often, in case it was only busy.
const DISTANCE_SAMPLES: u8 = 8;

/// Returns the time to add to the timeouts for a peer: its RTT if that exceeds the probe interval,
/// and otherwise zero.
pub(in crate::membership) fn rtt_allowance(fx: &Effects, node: NodeId) -> Duration {
    allowance(fx.sessions.rtt(node), &fx.config.timing)
}

fn allowance(rtt: RoundTrip, timing: &Timing) -> Duration {
    rtt.latest().filter(|rtt| *rtt > timing.probe_interval).unwrap_or_default()
}

/// Decides which heartbeats to one neighbour carry a timestamp.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct RttSchedule {
    pub(in crate::membership) heartbeats_since_sample: u8,
    measurements: u8,
    /// Until this time, the reply to the last measurement may still be in flight.
    awaited_until: Monotonic,
}

impl RttSchedule {
    /// Whether a measurement was sent too recently to be repeated.
    pub(crate) fn is_awaited(self, now: Monotonic) -> bool {
        now < self.awaited_until
    }

    /// Delays the next measurement by the RTT allowance, and by at least half the idle heartbeat
    /// interval. Heartbeats are frequent after a link changes, so a long path would otherwise
    /// carry several measurements, each with its own reply.
    pub(crate) fn on_measurement_sent(&mut self, now: Monotonic, rtt: RoundTrip, timing: &Timing) {
        self.awaited_until = now + allowance(rtt, timing).max(timing.summary_interval_max / 2);
        self.heartbeats_since_sample = 0;
        self.measurements = self.measurements.saturating_add(1);
    }

    pub(crate) fn doubts_distance(self, rtt: RoundTrip) -> bool {
        self.measurements < DISTANCE_SAMPLES && rtt.lowest() > Some(SITE_RTT_MAX)
    }

    /// Allows the next measurement at once, because the last one has been answered.
    pub(crate) fn on_echo(&mut self) {
        self.awaited_until = Monotonic::default();
    }

    /// Counts a heartbeat to `peer`, and returns whether it should carry a timestamp.
    pub(crate) fn on_heartbeat(
        &mut self,
        fx: &Effects,
        peer: NodeId,
        is_loopback: bool,
        is_in_cluster: bool,
    ) -> bool {
        self.heartbeats_since_sample = self.heartbeats_since_sample.saturating_add(1);
        let rtt = fx.sessions.rtt(peer);
        let Some(latest) = rtt.latest() else { return true };

        // A jump is doubtful if the RTT is now more than twice the usual one. Between hosts, the
        // usual RTT is the average over all peers. On loopback it is close to zero.
        let overall = fx.sessions.overall_rtt().smoothed().unwrap_or_default();
        let usual = if is_loopback { Duration::ZERO } else { overall };
        let is_doubtful = latest > CONFIRM_ABOVE.max(usual * 2);

        // A long overall RTT also calls for new samples. It may have come from a peer that was
        // paused and is no longer measured, so only other peers' samples can correct it.
        let is_long = latest.max(overall) > fx.config.timing.probe_interval;
        let is_steady = is_in_cluster && rtt.is_steady();
        let interval = if is_steady { HEARTBEATS_PER_STEADY_SAMPLE } else { HEARTBEATS_PER_SAMPLE };
        let is_old = self.heartbeats_since_sample > interval;

        (rtt.has_jumped() && is_doubtful) || (is_old && is_long)
    }
}
