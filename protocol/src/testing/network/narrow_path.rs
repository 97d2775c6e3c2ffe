//! A network path with limited bandwidth, a drop-tail queue and random packet loss.

use std::time::Duration;

use rand::rngs::Xoshiro256PlusPlus;
use rand::{RngExt, SeedableRng};

use crate::time::Monotonic;

/// The UDP payload of one packet. A longer datagram is fragmented, and lost if any fragment is.
const PACKET_BYTES_MAX: usize = 1_472;

/// One direction of a path.
#[derive(Debug)]
pub(crate) struct NarrowPath {
    /// The transmission time of one byte.
    byte_time: Duration,
    /// The maximum queueing delay, beyond which packets are dropped.
    queue_max: Duration,
    /// The probability of random packet loss.
    loss: f64,
    rng: Xoshiro256PlusPlus,
    /// The longest queueing delay so far.
    pub(crate) longest_wait: Duration,
    /// When the queue will be empty.
    free_at: Monotonic,
}

impl NarrowPath {
    pub(crate) fn new(bytes_per_ms: u32, queue_max: Duration, loss: f64) -> Self {
        let byte_time = Duration::from_millis(1) / bytes_per_ms;
        let rng = Xoshiro256PlusPlus::seed_from_u64(1);
        let (longest_wait, free_at) = (Duration::ZERO, Monotonic::default());
        Self { byte_time, queue_max, loss, rng, longest_wait, free_at }
    }

    /// Returns when the datagram leaves the path, or `None` if it is lost. The surviving fragments
    /// of a lost datagram still use bandwidth.
    pub(crate) fn carry(&mut self, now: Monotonic, mut bytes: usize) -> Option<Monotonic> {
        let mut arrives = true;
        while bytes > 0 {
            let packet = bytes.min(PACKET_BYTES_MAX);
            bytes -= packet;
            self.free_at = self.free_at.max(now);
            if self.free_at.since(now) > self.queue_max || self.rng.random_bool(self.loss) {
                arrives = false;
            } else {
                self.longest_wait = self.longest_wait.max(self.free_at.since(now));
                self.free_at = self.free_at + self.byte_time * packet as u32;
            }
        }
        arrives.then_some(self.free_at)
    }
}
