//! Detects a policer: a path that drops what exceeds its rate, without queueing.
//!
//! With a short RTT, even the smallest window can be many times that rate. As in BBR (Cardwell et
//! al. 2016), the sender then follows the measured delivery rate for a while.

use std::time::Duration;

use crate::time::Monotonic;

/// A sample has at least this many packets and lasts at least this long.
const SAMPLE_PACKETS: u32 = 64;
const SAMPLE_TIME: Duration = Duration::from_millis(50);
/// Loss above this indicates a policer. Even 50% random loss each way fails only 75% of round
/// trips.
const LOSS_MIN: f64 = 0.85;
/// The limit is this many times the delivery rate, and at least this many bytes per second.
const GAIN: f64 = 1.5;
const RATE_MIN: f64 = 24_000.0;
/// The limit ends after this time, or after this many packets in a row have arrived.
const LIMITED_FOR: Duration = Duration::from_secs(2);
const STREAK_TO_END: u32 = 8;

#[derive(Debug, Default)]
pub(super) struct Policer {
    /// The start of the current sample. The next three fields count what happened since.
    began: Option<Monotonic>,
    packets: u32,
    lost: u32,
    delivered_bytes: usize,
    /// How many packets in a row have arrived.
    streak: u32,
    /// The rate limit in bytes per second, and when it ends.
    limit: Option<(f64, Monotonic)>,
}

impl Policer {
    pub(super) fn on_packet(&mut self, now: Monotonic, bytes: usize, is_lost: bool) {
        self.packets += 1;
        if is_lost {
            self.lost += 1;
            self.streak = 0;
        } else {
            self.delivered_bytes += bytes;
            self.streak = self.streak.saturating_add(1);
        }
        self.limit.take_if(|(_, until)| *until <= now || self.streak >= STREAK_TO_END);

        let time = now.since(*self.began.get_or_insert(now));
        if self.packets < SAMPLE_PACKETS || time < SAMPLE_TIME {
            return;
        }

        if f64::from(self.lost) > f64::from(self.packets) * LOSS_MIN {
            let rate = self.delivered_bytes as f64 / time.as_secs_f64();
            self.limit = Some(((rate * GAIN).max(RATE_MIN), now + LIMITED_FOR));
        }

        self.began = Some(now);
        self.packets = 0;
        self.lost = 0;
        self.delivered_bytes = 0;
    }

    /// The highest rate to send at, in bytes per second, if a policer was detected.
    pub(super) fn rate(&self) -> Option<f64> {
        self.limit.map(|(rate, _)| rate)
    }
}
