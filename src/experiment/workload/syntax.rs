//! The syntax of the workload's values.

use std::num::NonZeroU64;

use gossip_protocol::MESSAGE_BYTES_MAX;
use gossip_sim::simulator::experiment::Chosen;
use gossip_sim::topology::file::link_traits::parse_bandwidth;

use super::{Bandwidths, Classes, RegionSource};
use crate::experiment::topology::FILE_PREFIX;
use crate::settings::value::{self, ValueError};

/// The highest bandwidth, in bits per second.
const BANDWIDTH_MAX: u64 = 1_000_000_000_000;

/// Parses a payload size such as `500`, `50kB` or `4MiB`.
pub(crate) fn size(text: &str) -> Result<usize, ValueError> {
    match usize::try_from(value::bytes(text)?).unwrap_or(usize::MAX) {
        0 => Err(ValueError::PositiveInteger),
        bytes if bytes > MESSAGE_BYTES_MAX => Err(ValueError::TooLarge("16MiB".into())),
        bytes => Ok(bytes),
    }
}

/// Parses a bandwidth for all nodes, or [`Classes`] of them.
pub(crate) fn bandwidths(text: &str) -> Result<Bandwidths, ValueError> {
    Classes::parse(text, bandwidth)
}

fn bandwidth(text: &str) -> Result<Option<NonZeroU64>, ValueError> {
    match parse_bandwidth(text) {
        Some(bits) if bits.get() > BANDWIDTH_MAX => Err(ValueError::TooLarge("1Tbit".into())),
        None if text != "unlimited" => Err(ValueError::Bandwidth),
        bits => Ok(bits),
    }
}

/// Parses the path of a latency table. A text of several lines is the table itself, which is read
/// once its options are known.
pub(crate) fn regions(text: &str) -> Result<RegionSource, ValueError> {
    if text.contains('\n') {
        return Ok(RegionSource::Text(text.into()));
    }
    match text.strip_prefix(FILE_PREFIX).unwrap_or(text) {
        "" | "-" => Err(ValueError::Path),
        path => Ok(RegionSource::File(path.into())),
    }
}

/// Parses the unit of the bare numbers in a latency table.
pub(crate) fn latency_unit(text: &str) -> Result<&'static str, ValueError> {
    value::keyword(text, &["s", "ms", "us"].map(|unit| (unit, unit)))
}

/// Parses [`Classes`] of region names.
pub(crate) fn placement(text: &str) -> Result<Classes<String>, ValueError> {
    Classes::parse(
        text,
        |name| if name.is_empty() { Err(ValueError::Region) } else { Ok(name.into()) },
    )
}

/// Parses a rate such as `1%/s` or `10%/min` into a fraction per second.
pub(crate) fn churn(text: &str) -> Result<f64, ValueError> {
    let (share, unit) = text.split_once('/').unwrap_or((text, ""));
    let seconds = match unit.trim() {
        "s" => 1.0,
        "min" => 60.0,
        "h" => 3_600.0,
        "" if matches!(text, "0" | "0%") => return Ok(0.0),
        _ => return Err(ValueError::Churn),
    };
    match value::fraction(share.trim_end()) {
        // Without the percent sign, `0.5/s` could mean half a node per second.
        Ok(_) if !share.contains('%') => Err(ValueError::Churn),
        Err(ValueError::Fraction) => Err(ValueError::Churn),
        share => share.map(|share| share / seconds),
    }
}

/// Parses node numbers, or a fraction of all nodes.
pub(crate) fn non_relaying(text: &str) -> Result<Chosen, ValueError> {
    value::fraction(text).map(Chosen::Share).or_else(|_| value::selection(text))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn a_size_has_a_decimal_or_binary_unit() {
        let sizes =
            ["1", "500B", "50kB", "50 KB", "1.5MB", "2KiB", "16MiB"].map(|it| size(it).unwrap());
        assert_eq!(sizes, [1, 500, 50_000, 50_000, 1_500_000, 2_048, 16 << 20]);
        for text in ["", "0", "0kB", "-1", "1.5", "kB", "50k", "1,5MB", "1e3", "5Mbit", "16777217"]
        {
            assert!(size(text).is_err(), "{text:?}");
        }
    }

    #[test]
    fn a_rate_of_churn_is_a_percentage_per_time() {
        let rates = ["2%/s", "60% / min", "0"].map(|it| churn(it).unwrap());
        assert_eq!(rates, [0.02, 0.01, 0.0]);
        for text in ["", "1%", "5/s", "0.5/s", "101%/s", "1%/ms", "-1%/s", "%/s"] {
            assert!(churn(text).is_err(), "{text:?}");
        }
    }

    #[test]
    fn bandwidths_are_bounded() {
        assert!(bandwidths("10kbit,1Tbit,unlimited").is_ok());
        for text in ["50", "50MB", "50MB/s", "9kbit", "1.1Tbit", "1,5Mbit"] {
            assert!(bandwidths(text).is_err(), "{text:?}");
        }
    }

    proptest! {
        #[test]
        fn any_size_is_exact_in_any_unit(bytes in 1..=MESSAGE_BYTES_MAX) {
            for (unit, per) in [("B", 1.0), ("kB", 1e3), ("MB", 1e6), ("MiB", 1_048_576.0)] {
                prop_assert_eq!(size(&format!("{}{unit}", bytes as f64 / per)).unwrap(), bytes);
            }
        }

        #[test]
        fn any_accepted_value_is_within_its_limits(
            parts in prop::collection::vec(
                prop::sample::select(
                    &["1", "0", "99999", ".", "e", "-", "%", "/", "s", "MB", "Gbit", " ", "µ", ":"][..],
                ),
                0..5,
            ),
        ) {
            let text = parts.concat();
            prop_assert!(size(&text).iter().all(|it| (1..=MESSAGE_BYTES_MAX).contains(it)));
            prop_assert!(churn(&text).iter().all(|it| (0.0..=1.0).contains(it)));
            for class in bandwidths(&text).iter().flat_map(Classes::iter) {
                prop_assert!(class.value.is_some_and(|it| it.get() <= BANDWIDTH_MAX));
            }
        }
    }
}
