//! The duration syntax of all options, strategy parameters and experiment files.

use std::time::Duration;

/// The text is not a duration; see [`parse_duration`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("expected a duration in us, ms, s, min, h or d, such as 250ms or 1.5s")]
#[non_exhaustive]
pub struct ParseDurationError;

/// Parses a decimal number followed by `us`, `ms`, `s`, `min`, `h` or `d`. Callers check the range.
///
/// ```
/// # use std::time::Duration;
/// assert_eq!(gossip_protocol::parse_duration("1.5s"), Ok(Duration::from_millis(1_500)));
/// ```
///
/// # Errors
///
/// If the unit is missing or unknown, or the number is invalid, negative or too large.
pub fn parse_duration(text: &str) -> Result<Duration, ParseDurationError> {
    let unit_at = text.find(|c: char| c.is_ascii_alphabetic()).ok_or(ParseDurationError)?;
    let (number, unit) = text.split_at(unit_at);
    let unit_seconds = match unit {
        "us" => 1e-6,
        "ms" => 1e-3,
        "s" => 1.0,
        "min" => 60.0,
        "h" => 3_600.0,
        "d" => 86_400.0,
        _ => return Err(ParseDurationError),
    };
    let number: f64 = number.parse().map_err(|_| ParseDurationError)?;
    Duration::try_from_secs_f64(number * unit_seconds).map_err(|_| ParseDurationError)
}

#[cfg(test)]
mod tests {
    use rand::rngs::Xoshiro256PlusPlus;
    use rand::{Rng, SeedableRng};

    use super::*;

    #[test]
    fn all_units_agree() {
        let mut rng = Xoshiro256PlusPlus::seed_from_u64(1);
        for _ in 0..10_000 {
            let us = rng.next_u64() % 86_400_000_000;
            for (unit, scale) in
                [("us", 1.0), ("ms", 1e3), ("s", 1e6), ("min", 6e7), ("h", 3.6e9), ("d", 8.64e10)]
            {
                let text = format!("{}{unit}", us as f64 / scale);
                assert_eq!(parse_duration(&text), Ok(Duration::from_micros(us)), "{text}");
            }
        }
    }

    #[test]
    fn invalid_durations_are_rejected() {
        for text in ["", "5", "ms", "-1s", "1w", "1e9s", "infs", "é1s", "99999999999999999999s"] {
            assert_eq!(parse_duration(text), Err(ParseDurationError), "{text}");
        }
    }
}
