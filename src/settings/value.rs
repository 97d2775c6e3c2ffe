//! The syntax of option values, shared by command-line flags and experiment files.

use std::fmt::Display;
use std::ops::RangeInclusive;
use std::time::Duration;

use gossip_protocol::{NodeId, NodeRanges, StrategyError, parse_duration};
use gossip_sim::simulator::experiment::Chosen;
use gossip_sim::topology::Bounds;
use serde::{Deserialize, Deserializer, de};

/// The longest injected delay: no request waits longer for its response.
const DELAY_MAX: Duration = Duration::from_secs(60);
/// The longest simulated time.
pub(crate) const SIMULATED_MAX: Duration = Duration::from_secs(24 * 60 * 60);
/// An optional, case-insensitive prefix of node numbers, as earlier programs named their nodes.
const NODE_PREFIX: &str = "gossip-node-";

/// Why a value is invalid. The messages complete "invalid value 'X' for KEY: ".
#[derive(Debug, thiserror::Error)]
pub(crate) enum ValueError {
    #[error("expected an integer from {min} to {max}")]
    Integer { min: u64, max: u64 },
    #[error("expected one of: {}", .0.join(", "))]
    Keyword(Vec<&'static str>),
    #[error("expected a percentage such as 20% or a fraction such as 0.2")]
    Fraction,
    #[error("must be at most 100%")]
    FractionTooLarge,
    #[error("expected a duration with a unit, such as 200us, 50ms, 1.5s or 2min")]
    Duration,
    #[error("expected off, or a duration with a unit, such as 50ms, 1.5s or 2min")]
    DurationOrOff,
    #[error("must be at most {0}")]
    TooLarge(String),
    #[error("expected a node number, starting at 1")]
    Node,
    #[error("expected node numbers and ranges starting at 1, such as 1-8,12")]
    Nodes,
    #[error("expected node numbers and ranges such as 1-8,12, or a percentage such as 10%")]
    Selection,
    #[error("the range {first}-{last} is reversed: did you mean {last}-{first}?")]
    ReversedRange { first: u32, last: u32 },
    #[error("expected the minimum and maximum number of neighbours, such as 2-4")]
    Degrees,
    #[error("expected a name and at most one word of parameters, such as \"random 3\"")]
    Topology,
    #[error(transparent)]
    Strategy(#[from] StrategyError),
    #[error("expected a size such as 500B, 50kB or 4MiB")]
    Size,
    #[error("expected 0, or a size with a unit, such as 500MB or 20GiB")]
    SizeWithUnit,
    #[error(
        "expected a bandwidth of at least 10kbit, such as 50Mbit, or classes such as 10Mbit:20%,1Gbit"
    )]
    Bandwidth,
    #[error("expected region names, each with optional nodes, such as eu:50%,us:1-8,asia")]
    Region,
    #[error("must have at most {0} classes")]
    ClassCount(usize),
    #[error("the percentages add up to more than 100%")]
    ClassesExceedAll,
    #[error("node {0} is in two classes")]
    ClassesOverlap(u32),
    #[error("expected the path of a CSV file")]
    Path,
    #[error("expected a percentage of the nodes per s, min or h, such as 1%/s")]
    Churn,
    #[error("expected NAME=VALUE")]
    Override,
    #[error("unknown name '{0}'")]
    UnknownName(String),
    #[error("expected a positive duration with a unit, such as 250ms or 1.5s")]
    PositiveDuration,
    #[error("expected a positive integer")]
    PositiveInteger,
    /// The value does not fit the field's type.
    #[error("the number is too large")]
    Field(#[source] serde_json::Error),
}

/// Parses an integer within `range`.
pub(crate) fn integer<T>(text: &str, range: RangeInclusive<T>) -> Result<T, ValueError>
where
    T: std::str::FromStr + PartialOrd + Copy + Into<u64>,
{
    let min = (*range.start()).into();
    let max = (*range.end()).into();
    text.parse().ok().filter(|it| range.contains(it)).ok_or(ValueError::Integer { min, max })
}

/// Looks `text` up among named `choices`.
pub(crate) fn keyword<T: Copy>(text: &str, choices: &[(&'static str, T)]) -> Result<T, ValueError> {
    let found = choices.iter().find(|(name, _)| *name == text).map(|(_, value)| *value);
    found.ok_or_else(|| ValueError::Keyword(choices.iter().map(|(name, _)| *name).collect()))
}

/// Parses `true` or `false`.
pub(crate) fn boolean(text: &str) -> Result<bool, ValueError> {
    keyword(text, &[("true", true), ("false", false)])
}

/// Parses `20%` or `0.2`. A bare `1` could mean 1% or 100%, so it is rejected.
pub(crate) fn fraction(text: &str) -> Result<f64, ValueError> {
    let (number, whole) = match text.strip_suffix('%') {
        Some(percent) => (percent.trim_end(), 100.0),
        None if text.contains('.') || text == "0" => (text, 1.0),
        None => return Err(ValueError::Fraction),
    };
    let is_decimal = number.chars().all(|c| c.is_ascii_digit() || c == '.');
    match number.parse::<f64>() {
        Ok(number) if is_decimal && number <= whole => Ok(number / whole),
        Ok(_) if is_decimal => Err(ValueError::FractionTooLarge),
        _ => Err(ValueError::Fraction),
    }
}

/// Parses a number of bytes, such as `500`, `50kB` or `1.5GiB`.
pub(crate) fn bytes(text: &str) -> Result<u64, ValueError> {
    let (number, unit) =
        text.split_at(text.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(text.len()));
    let bytes_per_unit = match unit.trim_start().to_ascii_lowercase().as_str() {
        "" | "b" => return number.parse().map_err(|_| ValueError::Size),
        "kb" => 1e3,
        "mb" => 1e6,
        "gb" => 1e9,
        "kib" => 1_024.0,
        "mib" => 1_048_576.0,
        "gib" => 1_073_741_824.0,
        _ => return Err(ValueError::Size),
    };

    let bytes = number.parse::<f64>().map(|number| (number * bytes_per_unit).round());
    bytes.ok().filter(|it| *it < u64::MAX as f64).map(|it| it as u64).ok_or(ValueError::Size)
}

/// Like [`bytes`], but only zero may lack a unit. Use it where a forgotten unit would erase data.
pub(crate) fn bytes_with_unit(text: &str) -> Result<u64, ValueError> {
    let has_unit = text.ends_with(char::is_alphabetic);
    bytes(text).ok().filter(|bytes| has_unit || *bytes == 0).ok_or(ValueError::SizeWithUnit)
}

/// Parses the delay of a datagram: from zero to 60 s.
pub(crate) fn delay(text: &str) -> Result<Duration, ValueError> {
    duration(text, DELAY_MAX)
}

/// Parses a simulated time: positive, and at most 24 hours.
pub(crate) fn simulated_time(text: &str) -> Result<Duration, ValueError> {
    match event_time(text)? {
        time if time.is_zero() => Err(ValueError::PositiveDuration),
        time => Ok(time),
    }
}

/// Parses the time until an event: from zero to 24 hours.
pub(crate) fn event_time(text: &str) -> Result<Duration, ValueError> {
    duration(text, SIMULATED_MAX)
}

/// Parses a duration above zero.
pub(crate) fn positive_time(text: &str) -> Result<Duration, ValueError> {
    parse_duration(text).ok().filter(|time| !time.is_zero()).ok_or(ValueError::PositiveDuration)
}

/// Parses a duration of at most `max`, or `off`, which means zero.
pub(super) fn time_or_off(text: &str, max: Duration) -> Result<Duration, ValueError> {
    match duration(text, max) {
        Err(ValueError::Duration) if text == "off" => Ok(Duration::ZERO),
        Err(ValueError::Duration) => Err(ValueError::DurationOrOff),
        time => time,
    }
}

/// Writes a bound in whole hours or seconds, as in `24h`.
pub(super) fn whole_duration(time: Duration) -> String {
    match time.as_secs() {
        seconds if seconds % 3_600 == 0 => format!("{}h", seconds / 3_600),
        seconds => format!("{seconds}s"),
    }
}

/// Parses a duration of at most `max`. Zero needs no unit.
fn duration(text: &str, max: Duration) -> Result<Duration, ValueError> {
    match parse_duration(text) {
        Ok(duration) if duration <= max => Ok(duration),
        Ok(_) => Err(ValueError::TooLarge(whole_duration(max))),
        Err(_) if text == "0" => Ok(Duration::ZERO),
        Err(_) => Err(ValueError::Duration),
    }
}

/// Parses a node number or a name such as `Gossip-Node-5`.
pub(crate) fn node(text: &str) -> Result<NodeId, ValueError> {
    let prefix = text.get(..NODE_PREFIX.len()).filter(|it| it.eq_ignore_ascii_case(NODE_PREFIX));
    let number = text[prefix.map_or(0, str::len)..].parse().ok();
    number.filter(|number| *number > 0).map(NodeId).ok_or(ValueError::Node)
}

/// Parses a set of nodes such as `1-8,12` into ascending ranges that do not touch or overlap.
pub(crate) fn nodes(text: &str) -> Result<NodeRanges, ValueError> {
    let mut ranges = text.split(',').map(node_range).collect::<Result<NodeRanges, _>>()?;
    ranges.sort_unstable();
    Ok(merge_ranges(ranges))
}

fn node_range(text: &str) -> Result<(u32, u32), ValueError> {
    // A node's name contains dashes too.
    if let Ok(NodeId(number)) = node(text) {
        return Ok((number, number));
    }
    let (first, last) = text.split_once('-').unwrap_or((text, text));
    let number = |text| node(text).map(|node| node.0).map_err(|_| ValueError::Nodes);
    match (number(first)?, number(last)?) {
        (first, last) if first > last => Err(ValueError::ReversedRange { first, last }),
        range => Ok(range),
    }
}

/// Merges ascending ranges that touch or overlap.
pub(crate) fn merge_ranges(ranges: impl IntoIterator<Item = (u32, u32)>) -> NodeRanges {
    let mut merged = NodeRanges::new();
    for (first, last) in ranges {
        match merged.last_mut() {
            Some((_, end)) if first <= end.saturating_add(1) => *end = last.max(*end),
            _ => merged.push((first, last)),
        }
    }
    merged
}

/// Parses the nodes that an event affects: `10%` or `1-8,12`.
pub(crate) fn selection(text: &str) -> Result<Chosen, ValueError> {
    if text.ends_with('%') {
        return fraction(text).map(Chosen::Share);
    }
    match nodes(text) {
        Err(ValueError::Nodes) => Err(ValueError::Selection),
        nodes => nodes.map(Chosen::Nodes),
    }
}

/// Parses bounds on a node's degree: `2-4` or `3`.
pub(crate) fn degrees(text: &str) -> Result<Bounds, ValueError> {
    let (min, max) = text.split_once('-').unwrap_or((text, text));
    match (min.parse(), max.parse()) {
        (Ok(min), Ok(max)) if 0 < min && min <= max => Ok(Bounds { min, max }),
        _ => Err(ValueError::Degrees),
    }
}

/// Deserializes a string, number or boolean by passing its text to `parse`.
pub(crate) fn deserialize<'de, D: Deserializer<'de>, T, E: Display>(
    deserializer: D,
    parse: impl FnOnce(&str) -> Result<T, E>,
) -> Result<T, D::Error> {
    parse(&Scalar::deserialize(deserializer)?.into_text()).map_err(de::Error::custom)
}

/// A single value of any type that an option accepts.
#[derive(Deserialize)]
#[serde(untagged, expecting = "expected a string, number or boolean")]
pub(crate) enum Scalar {
    Text(String),
    Integer(u64),
    Float(f64),
    Boolean(bool),
}

impl Scalar {
    /// The value as it would be typed on the command line.
    pub(crate) fn into_text(self) -> String {
        match self {
            Self::Text(text) => text,
            Self::Integer(number) => number.to_string(),
            Self::Float(number) => format!("{number:?}"),
            Self::Boolean(boolean) => boolean.to_string(),
        }
    }
}

/// Defines functions for `#[serde(deserialize_with)]` from text parsers.
macro_rules! deserializers {
    ($($name:ident -> $type:ty = $parse:expr;)*) => {$(
        fn $name<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<$type, D::Error> {
            $crate::settings::value::deserialize(deserializer, $parse)
        }
    )*};
}
pub(crate) use deserializers;

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    #[test]
    fn nodes_are_numbers_and_ranges() {
        assert_eq!(nodes("1-8,12").unwrap(), [(1, 8), (12, 12)]);
        assert_eq!(nodes("Gossip-Node-3,7").unwrap(), [(3, 3), (7, 7)]);
        assert_eq!(nodes("9-16,20,1,2,3-4,12-17").unwrap(), [(1, 4), (9, 17), (20, 20)]);
        assert_eq!(nodes("1-4294967295,5").unwrap(), [(1, u32::MAX)]);
        for text in ["", ",", "1,", "0", "0-3", "a", "1-", "-3", "1-2-3", "1 2", "gossip-node-"] {
            assert!(nodes(text).is_err(), "{text:?}");
        }
        assert_matches!(nodes("8-1"), Err(ValueError::ReversedRange { first: 8, last: 1 }));
    }

    #[test]
    fn a_fraction_is_a_percentage_or_has_a_decimal_point() {
        for (text, expected) in [("20%", 0.2), ("20 %", 0.2), (".2", 0.2), ("1.0", 1.0), ("0", 0.0)]
        {
            assert_eq!(fraction(text).unwrap(), expected, "{text}");
        }
        for text in ["1.01", "1", "20", "-1%", "+1%", "", "%", ".", "nan%", "1e1%", "inf%"] {
            assert!(fraction(text).is_err(), "{text:?}");
        }
        assert_matches!(fraction("101%"), Err(ValueError::FractionTooLarge));
    }

    #[test]
    fn a_size_has_a_decimal_or_binary_unit() {
        for (text, expected) in
            [("0", 0), ("17", 17), ("500 mb", 500_000_000), ("4GiB", 4 << 30), ("1.5kB", 1_500)]
        {
            assert_eq!(bytes(text).unwrap(), expected, "{text}");
        }
        for text in ["", "GiB", "-1", "1.5", "4G", "99999999999GiB", "é"] {
            assert!(bytes(text).is_err(), "{text}");
        }
    }

    #[test]
    fn a_delay_is_bounded() {
        assert_eq!(["0", "0ms"].map(|text| delay(text).unwrap()), [Duration::ZERO; 2]);
        assert_eq!(delay("200us").unwrap(), Duration::from_micros(200));
        for text in ["50", "", "ms", "-1s", "61s", "1h", "1e99s"] {
            assert!(delay(text).is_err(), "{text:?}");
        }
    }
}
