//! The randomness of strategies. The wrapper keeps the version of `rand` out of the public API.

use std::time::Duration;

use rand::RngExt;
use rand::rngs::Xoshiro256PlusPlus;

use crate::time::timers::{below, between};

/// A node's seeded random number generator; see [`Context::rng`](super::Context::rng).
#[derive(Debug)]
pub struct Rng<'a>(&'a mut Xoshiro256PlusPlus);

impl<'a> Rng<'a> {
    pub(super) fn new(rng: &'a mut Xoshiro256PlusPlus) -> Self {
        Self(rng)
    }

    /// Returns an integer from 0 to `end - 1`, or 0 if `end` is 0.
    pub fn below(&mut self, end: usize) -> usize {
        below(self.0, end.max(1))
    }

    /// Returns a number that is at least 0 and below 1.
    pub fn fraction(&mut self) -> f64 {
        self.0.random()
    }

    /// Returns `true` with this probability: never for 0 or less, and always for 1 or more.
    pub fn chance(&mut self, probability: f64) -> bool {
        self.fraction() < probability
    }

    /// Returns a duration that is shorter than `end`, or zero if `end` is zero.
    pub fn duration_below(&mut self, end: Duration) -> Duration {
        between(self.0, Duration::ZERO, end)
    }

    /// Returns `amount` of the items, or all if there are fewer. Every subset is equally likely,
    /// but the order is not random.
    pub fn sample<T>(&mut self, items: impl IntoIterator<Item = T>, amount: usize) -> Vec<T> {
        // Algorithm R (Vitter 1985).
        let mut items = items.into_iter();
        let mut sample: Vec<T> = items.by_ref().take(amount).collect();
        if sample.len() == amount {
            for (index, item) in items.enumerate() {
                if let Some(slot) = sample.get_mut(self.below(amount + index + 1)) {
                    *slot = item;
                }
            }
        }
        sample
    }
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;

    use super::*;

    #[test]
    fn handles_extreme_arguments() {
        let mut source = Xoshiro256PlusPlus::seed_from_u64(1);
        let mut rng = Rng::new(&mut source);
        assert_eq!((rng.below(0), rng.duration_below(Duration::ZERO)), (0, Duration::ZERO));
        assert_eq!([-1.0, 0.0, f64::NAN].map(|p| rng.chance(p)), [false; 3]);
        assert_eq!([1.0, f64::INFINITY].map(|p| rng.chance(p)), [true; 2]);
        assert_eq!(rng.sample(0..3, usize::MAX), [0, 1, 2]);
        assert!(rng.sample(0..3, 0).is_empty());
    }

    #[test]
    fn sample_is_uniform() {
        let mut source = Xoshiro256PlusPlus::seed_from_u64(1);
        let mut drawn = [0; 10];
        for _ in 0..10_000 {
            Rng::new(&mut source).sample(0..10, 3).into_iter().for_each(|item| drawn[item] += 1);
        }
        assert!(drawn.iter().all(|count| (2_800..3_200).contains(count)), "{drawn:?}");
    }
}
