//! A token bucket behind a tail-drop queue, like Linux's `tbf` queueing discipline.

use std::time::Duration;

use super::LinkTraffic;

/// 8 bits times 10⁹. Dividing nanobits by bits per second gives nanoseconds.
const NANOBITS_PER_BYTE: u128 = 8_000_000_000;
/// The queue of an access link holds the traffic of this time.
const ACCESS_QUEUE: Duration = Duration::from_millis(100);
/// Ten full packets: the initial congestion window of RFC 9002.
const ACCESS_QUEUE_BYTES_MIN: u64 = 15_000;

/// A rate limit with a finite queue. Sizes include IP and UDP headers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Shaper {
    /// The rate. At 0, every packet is dropped.
    pub bits_per_second: u64,
    /// The capacity of the queue in bytes. A packet that does not fit is dropped.
    pub queue_bytes: u64,
    /// The bytes that pass without delay after an idle period. At 0, every packet takes its
    /// serialisation time, as on a wire.
    pub burst_bytes: u64,
}

impl Shaper {
    /// Returns a shaper without a burst.
    #[must_use]
    pub const fn new(bits_per_second: u64, queue_bytes: u64) -> Self {
        Self { bits_per_second, queue_bytes, burst_bytes: 0 }
    }

    /// Returns a shaper whose queue holds 100 ms of traffic, and at least 15,000 bytes. That is the
    /// bandwidth-delay product of a typical Internet path, the usual size of a router's buffer.
    #[must_use]
    pub fn access_link(bits_per_second: u64) -> Self {
        Self::new(bits_per_second, 0).with_queue_of(ACCESS_QUEUE)
    }

    /// Returns the shaper with a queue for the traffic of this time, but at least 15,000 bytes. Not
    /// a stable API.
    #[doc(hidden)]
    #[must_use]
    pub fn with_queue_of(self, time: Duration) -> Self {
        let bytes = self.bytes_in(time.as_nanos().try_into().unwrap_or(u64::MAX));
        Self { queue_bytes: bytes.max(ACCESS_QUEUE_BYTES_MIN), ..self }
    }

    /// Returns the shaper with this burst.
    #[must_use]
    pub const fn with_burst(self, burst_bytes: u64) -> Self {
        Self { burst_bytes, ..self }
    }

    /// The time that sending `bytes` takes at this rate.
    fn nanos_for(&self, bytes: u64) -> u64 {
        let nanos = u128::from(bytes) * NANOBITS_PER_BYTE / u128::from(self.bits_per_second);
        u64::try_from(nanos).unwrap_or(u64::MAX)
    }

    /// The bytes that can be sent in `nanos` at this rate.
    fn bytes_in(&self, nanos: u64) -> u64 {
        let bytes = u128::from(nanos) * u128::from(self.bits_per_second) / NANOBITS_PER_BYTE;
        u64::try_from(bytes).unwrap_or(u64::MAX)
    }
}

/// The state of one uplink or downlink.
#[derive(Debug, Default)]
pub(super) struct Queue {
    /// When the token bucket will be full again, in nanoseconds. This time stands in for a count of
    /// tokens: each packet postpones it by the packet's transmission time.
    refilled_at: u64,
    /// When the last queued packet leaves. Later packets never overtake it, even if the shaper
    /// changes.
    empty_at: u64,
    pub(super) traffic: LinkTraffic,
}

impl Queue {
    /// Adds a packet. Returns when it leaves, or `None` if it is dropped.
    pub(super) fn add(&mut self, now: u64, bytes: usize, shaper: Option<Shaper>) -> Option<u64> {
        let bytes = bytes as u64;
        self.empty_at = self.empty_at.max(now);

        if let Some(shaper) = shaper {
            let queued = shaper.bytes_in(self.empty_at - now).saturating_add(bytes);
            if queued > shaper.queue_bytes || shaper.bits_per_second == 0 {
                self.traffic.dropped_packets += 1;
                self.traffic.dropped_bytes += bytes;
                return None;
            }
            self.traffic.queue_peak_bytes = self.traffic.queue_peak_bytes.max(queued);

            self.refilled_at = self.refilled_at.max(self.empty_at) + shaper.nanos_for(bytes);
            // A packet takes its tokens at once, which may overdraw the bucket, and leaves when the
            // balance is back at zero. Refilling from zero takes the time of one burst.
            let tokens_ready_at =
                self.refilled_at.saturating_sub(shaper.nanos_for(shaper.burst_bytes));
            self.empty_at = self.empty_at.max(tokens_ready_at);
        }

        self.traffic.packets += 1;
        self.traffic.bytes += bytes;
        Some(self.empty_at)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// 1,000 bytes take 1 ms.
    const WIRE: Shaper = Shaper::new(8_000_000, 3_000);

    /// Adds a packet of 1,000 bytes at each time, and returns when they leave, in milliseconds.
    fn departures(shaper: Shaper, times: &[u64]) -> Vec<Option<u64>> {
        let mut queue = Queue::default();
        let add = |at: &u64| Some(queue.add(at * 1_000_000, 1_000, Some(shaper))? / 1_000_000);
        times.iter().map(add).collect()
    }

    #[test]
    fn full_queue_drops_packets() {
        // The queue holds three packets, so the fourth is dropped. After 1 ms, there is room for
        // one more. After 10 ms, the queue is empty.
        let left = departures(WIRE, &[0, 0, 0, 0, 1, 1, 10]);
        assert_eq!(left, [Some(1), Some(2), Some(3), None, Some(4), None, Some(11)]);
    }

    #[test]
    fn burst_passes_immediately_and_refills() {
        // The full bucket lets two packets pass at once, and the next two leave 1 ms apart. At 3
        // ms, the bucket has tokens for one packet. At 20 ms, it is full again.
        let left = departures(WIRE.with_burst(2_000), &[0, 0, 0, 0, 3, 3, 20, 20, 20]);
        assert_eq!(left, [0, 0, 1, 2, 3, 4, 20, 20, 21].map(Some));
    }

    #[test]
    fn zero_rate_drops_everything() {
        assert_eq!(departures(Shaper::new(0, 3_000), &[0]), [None]);
    }
}
