//! Measures how long answers are queued on their way back, which a smaller window would not shorten.
//!
//! As in LEDBAT (RFC 6817, section 3), the peer stamps an answer with its own clock. The clocks' offset is
//! unknown, but it is the same in the lowest one-way delay, so it drops out of the excess over that.
//!
//! A node requests those timestamps while it streams to another site.

use std::time::Duration;

use crate::datagram::extension::Extension;
use crate::datagram::frame::Frame;
use crate::effects::Effects;
use crate::ids::NodeId;
use crate::time::{Monotonic, round_trip};

/// The lowest delay is forgotten after one to two such periods, because clocks drift and routes change.
const PERIOD: Duration = Duration::from_secs(10);
/// A request is repeated this often, and holds for three times as long.
const REQUEST_INTERVAL: Duration = Duration::from_secs(3);

#[derive(Debug, Default)]
pub(super) struct WayBack {
    /// The lowest one-way delay of this period and of the last, in wrapping microseconds.
    lowest: Option<[u32; 2]>,
    period_began: Monotonic,
    queued: Duration,
    /// When this node repeats its request, and until when that of the peer holds.
    request_at: Monotonic,
    stamps_until: Monotonic,
}

impl WayBack {
    pub(super) fn request_stamps(&mut self, fx: &mut Effects, to: NodeId) {
        if self.request_at <= fx.now && fx.sessions.rtt(to).is_far() {
            self.request_at = fx.now + REQUEST_INTERVAL;
            send(fx, to, None);
        }
    }

    pub(super) fn on_request(&mut self, now: Monotonic) {
        self.stamps_until = now + REQUEST_INTERVAL * 3;
    }

    pub(super) fn stamp_answer(&self, fx: &mut Effects, to: NodeId) {
        if fx.now < self.stamps_until {
            send(fx, to, Some(round_trip::timestamp(fx.now)));
        }
    }

    /// Takes the peer's timestamp of the answer that follows.
    pub(super) fn on_stamp(&mut self, now: Monotonic, stamp: u32) {
        let delay = round_trip::timestamp(now).wrapping_sub(stamp);
        let excess = |lowest: u32| delay.wrapping_sub(lowest).cast_signed().max(0).cast_unsigned();

        let mut lowest = self.lowest.unwrap_or([delay; 2]);
        if now.since(self.period_began) > PERIOD {
            (lowest, self.period_began) = ([delay, lowest[0]], now);
        }
        let excess = lowest.map(excess);
        self.lowest = Some(excess.map(|excess| delay.wrapping_sub(excess)));
        self.queued = Duration::from_micros(excess[0].max(excess[1]).into());
    }

    /// Returns for how long the current answer was queued, or zero if it had no timestamp.
    pub(super) fn take_queued(&mut self) -> Duration {
        std::mem::take(&mut self.queued)
    }
}

fn send(fx: &mut Effects, to: NodeId, stamp: Option<u32>) {
    let (kind, body) = Extension::AnswerTime(stamp).encode();
    fx.send(to, &Frame::Extension { kind, body: &body });
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: Duration = Duration::from_millis(1);

    /// Returns the queue that each answer shows, given when it arrives and how long it has taken.
    fn queued_ms<const N: usize>(offset: u32, answers: [(u32, u32); N]) -> [u128; N] {
        let mut way_back = WayBack::default();
        answers.map(|(at_ms, delay_ms)| {
            let now = Monotonic(0) + MS * at_ms;
            way_back.on_stamp(now, round_trip::timestamp(now - MS * delay_ms).wrapping_add(offset));
            way_back.take_queued().as_millis()
        })
    }

    #[test]
    fn offset_of_the_clocks_drops_out() {
        for offset in [0, 25_000, 1 << 31, u32::MAX - 1_000_000] {
            let answers = [(1_000, 30), (1_100, 20), (2_000, 720), (2_100, 25)];
            assert_eq!(queued_ms(offset, answers), [0, 0, 700, 5]);
        }
    }

    #[test]
    fn longer_route_stops_counting_as_a_queue() {
        let answers = [(1_000, 20), (2_000, 50), (11_000, 50), (22_000, 50)];
        assert_eq!(queued_ms(0, answers), [0, 30, 30, 0]);
    }
}
