//! A path as between hosts: it carries so many bytes a second, has a queue before it, and loses
//! packets.

use std::time::Duration;

use rand::rngs::Xoshiro256PlusPlus;
use rand::{RngExt, SeedableRng};

use crate::time::Monotonic;

/// The bytes of a datagram that one packet carries; longer ones are lost with any of their
/// fragments.
const PACKET_BYTES_MAX: usize = 1_472;

/// One direction of a path.
#[derive(Debug)]
pub(crate) struct NarrowPath {
    /// How long a byte takes.
    byte_time: Duration,
    /// The longest that a packet waits; beyond that it is dropped.
    queue_max: Duration,
    /// The share of packets that is lost in any case.
    lost: f64,
    dice: Xoshiro256PlusPlus,
    /// The longest that any packet had to wait so far.
    pub(crate) longest_wait: Duration,
    /// When the queue is empty.
    free_at: Monotonic,
}

impl NarrowPath {
    pub(crate) fn new(bytes_per_ms: u32, queue_max: Duration, lost: f64) -> Self {
        let byte_time = Duration::from_millis(1) / bytes_per_ms;
        let dice = Xoshiro256PlusPlus::seed_from_u64(1);
        let (longest_wait, free_at) = (Duration::ZERO, Monotonic::default());
        Self { byte_time, queue_max, lost, dice, longest_wait, free_at }
    }

    /// When a datagram has passed; `None` if it is lost. Those of its packets that are not take
    /// their time all the same.
    pub(crate) fn carry(&mut self, now: Monotonic, mut bytes: usize) -> Option<Monotonic> {
        let mut arrives = true;
        while bytes > 0 {
            let packet = bytes.min(PACKET_BYTES_MAX);
            bytes -= packet;
            self.free_at = self.free_at.max(now);
            if self.free_at.since(now) > self.queue_max || self.dice.random_bool(self.lost) {
                arrives = false;
            } else {
                self.longest_wait = self.longest_wait.max(self.free_at.since(now));
                self.free_at = self.free_at + self.byte_time * packet as u32;
            }
        }
        arrives.then_some(self.free_at)
    }
}
