//! Delay that varies without a queue, and keeps packets in order, as on a radio link.

use rand::rngs::Xoshiro256PlusPlus;
use rand::{RngExt, SeedableRng};

use super::Host;
use crate::simulator::nanos;

/// The nanoseconds in which [`Host::wander`] moves from one random level to the next.
const WANDER_PERIOD: u64 = 500_000_000;

/// The state of one uplink.
#[derive(Debug, Default)]
pub(super) struct Variation {
    /// When the last packet left.
    last: u64,
}

impl Variation {
    /// Returns when a packet leaves that is ready `at` this time. All hosts with the same `seed`
    /// wander together, so that both directions of a path do.
    pub(super) fn delay(
        &mut self,
        at: u64,
        host: &Host,
        seed: u64,
        rng: &mut Xoshiro256PlusPlus,
    ) -> u64 {
        let mut delayed = at;
        if !host.jitter.is_zero() {
            delayed += rng.random_range(0..nanos(host.jitter));
        }

        if !host.wander.is_zero() {
            let level = |period: u64| {
                Xoshiro256PlusPlus::seed_from_u64(seed.rotate_left(32) ^ period).random::<f64>()
            };
            let from = level(at / WANDER_PERIOD);
            let to = level(at / WANDER_PERIOD + 1);
            let progress = (at % WANDER_PERIOD) as f64 / WANDER_PERIOD as f64;
            delayed += nanos(host.wander.mul_f64(from + (to - from) * progress));
        }

        self.last = self.last.max(delayed);
        self.last
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn delay_varies_within_its_bound_and_keeps_the_order() {
        let most = Duration::from_millis(20);
        for host in
            [Host { jitter: most, ..Host::default() }, Host { wander: most, ..Host::default() }]
        {
            let (mut variation, mut rng) =
                (Variation::default(), Xoshiro256PlusPlus::seed_from_u64(1));
            let ready = (0..2_000).map(|packet| packet * 5_000_000);
            let left =
                Vec::from_iter(ready.clone().map(|at| variation.delay(at, &host, 1, &mut rng)));
            let delays_ms = left.iter().zip(ready).map(|(left, ready)| (left - ready) / 1_000_000);
            assert!(left.is_sorted() && delays_ms.clone().min() < Some(5));
            assert!((15..20).contains(&delays_ms.max().unwrap()));
        }
    }
}
