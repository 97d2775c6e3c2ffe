//! The payloads of a stream: of one size, or of sizes as in recorded events.

use rand::distr::{Alphanumeric, SampleString};
use rand::rngs::Xoshiro256PlusPlus;
use rand::{RngExt, SeedableRng};

use crate::load::SEED;

/// Payloads repeat only after this many bytes, because JetStream compresses what it replicates.
const DISTINCT_BYTES: usize = 4_000_000;
const PERCENTILES: [u32; 8] = [0, 10, 25, 50, 75, 90, 99, 100];

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Payloads {
    /// Letters and digits.
    Fixed { bytes: usize },
    /// JSON objects, with these sizes in bytes at the [`PERCENTILES`].
    Events { quantiles: [usize; 8] },
}

impl Payloads {
    /// Short events, of 100 to 700 bytes.
    pub(crate) const SHORT: Self =
        Self::Events { quantiles: [100, 160, 250, 400, 550, 640, 694, 700] };
    /// The sizes of 2,900 recorded events of AWS CloudTrail.
    pub(crate) const AUDIT: Self =
        Self::Events { quantiles: [650, 960, 1_100, 1_170, 1_290, 1_670, 2_270, 5_400] };
    /// The sizes of 273 examples of GitHub's webhooks.
    pub(crate) const WEBHOOKS: Self =
        Self::Events { quantiles: [900, 2_900, 6_700, 7_900, 12_000, 23_600, 26_300, 27_000] };

    /// Returns the same payloads on every call.
    pub(crate) fn generate(self) -> Vec<String> {
        let rng = &mut Xoshiro256PlusPlus::seed_from_u64(SEED);
        let mut payloads = Vec::new();
        let mut total_bytes = 0;

        while total_bytes < DISTINCT_BYTES {
            let payload = match self {
                Self::Fixed { bytes } => Alphanumeric.sample_string(rng, bytes),
                Self::Events { quantiles } => event(draw_size(quantiles, rng), rng),
            };
            total_bytes += payload.len();
            payloads.push(payload);
        }
        payloads
    }
}

/// Sizes are uniform between two quantiles.
fn draw_size(quantiles: [usize; 8], rng: &mut Xoshiro256PlusPlus) -> usize {
    let percentile = rng.random_range(0..100);
    let above = PERCENTILES.partition_point(|it| *it <= percentile);
    rng.random_range(quantiles[above - 1]..=quantiles[above])
}

/// Returns an object with a quote per ten bytes, as in those events. A follower has to escape them.
fn event(bytes: usize, rng: &mut Xoshiro256PlusPlus) -> String {
    const FIELD_BYTES: usize = r#""":"","#.len() + 8 + 26;
    const LAST_FIELD_BYTES: usize = r#""end":""}"#.len();

    let mut text = String::from("{");
    while text.len() + FIELD_BYTES + LAST_FIELD_BYTES <= bytes {
        let name = Alphanumeric.sample_string(rng, 8);
        let value = Alphanumeric.sample_string(rng, 26);
        text += &format!(r#""{name}":"{value}","#);
    }

    let rest = Alphanumeric.sample_string(rng, bytes - text.len() - LAST_FIELD_BYTES);
    text + &format!(r#""end":"{rest}"}}"#)
}
