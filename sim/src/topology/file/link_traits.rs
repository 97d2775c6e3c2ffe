//! Link properties and host bandwidths.
//!
//! The names are those of the Shadow network simulator: `latency`, `jitter` and `packet_loss` on
//! edges, and `host_bandwidth_up` and `host_bandwidth_down` on nodes. Shadow has no counterpart of
//! a link's `bandwidth`.

use std::num::NonZeroU64;
use std::time::Duration;

use serde::{Deserialize, Serialize};

/// The maximum latency or jitter. On a slower link, every request would time out.
const LINK_TIME_MAX: Duration = Duration::from_secs(60);

/// The minimum bandwidth in bits per second. Heartbeats and probes alone would fill a slower link.
const BANDWIDTH_MIN: u64 = 10_000;

/// The properties of a link (latency, jitter, loss and bandwidth), which apply in both directions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct LinkTraits {
    /// The one-way latency; `None` uses the network's default.
    pub latency: Option<Duration>,
    /// The maximum random extra delay.
    pub jitter: Duration,
    /// The packet loss rate, from 0 to 1.
    pub loss: f64,
    /// The bandwidth per direction in bits per second; `None` is unlimited.
    pub bandwidth: Option<NonZeroU64>,
}

/// The bandwidths of a node's host in bits per second, shared by all its links.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct HostBandwidth {
    /// The rate at which the host can send; `None` is unlimited.
    pub up: Option<NonZeroU64>,
    /// The rate at which the host can receive; `None` is unlimited.
    pub down: Option<NonZeroU64>,
}

/// Parses a bandwidth such as `10 Mbit` or `1.5Gbit/s` into bits per second. Returns `None` if it
/// has no unit or is below 10 kbit/s.
#[doc(hidden)]
#[must_use]
pub fn parse_bandwidth(text: &str) -> Option<NonZeroU64> {
    quantity(text).and_then(bandwidth)
}

/// Parses a latency of up to one minute, such as `10 ms`. A bare number has `default_unit`.
#[doc(hidden)]
#[must_use]
pub fn parse_latency(text: &str, default_unit: &str) -> Option<Duration> {
    duration(quantity(text)?.or_unit(default_unit))
}

/// A link property that a file can set.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Property {
    /// [`LinkTraits::latency`].
    Latency,
    /// [`LinkTraits::jitter`].
    Jitter,
    /// [`LinkTraits::loss`].
    Loss,
    /// [`LinkTraits::bandwidth`].
    Bandwidth,
}

impl Property {
    pub(super) const ALL: [Self; 4] = [Self::Latency, Self::Jitter, Self::Loss, Self::Bandwidth];

    /// The name of its attribute.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Latency => "latency",
            Self::Jitter => "jitter",
            Self::Loss => "packet_loss",
            Self::Bandwidth => "bandwidth",
        }
    }

    /// Whether values of this property can have the unit.
    pub(super) fn has_unit(self, unit: &str) -> bool {
        match self {
            Self::Latency | Self::Jitter => seconds_per(unit).is_some(),
            Self::Loss => matches!(&*unit.to_ascii_lowercase(), "%" | "pct" | "percent"),
            Self::Bandwidth => bits_per(unit).is_some(),
        }
    }

    /// Whether `text` is a time without a unit. Such times are read as milliseconds.
    pub(super) fn is_bare_time(self, text: &str, default_unit: &str) -> bool {
        matches!(self, Self::Latency | Self::Jitter)
            && default_unit.is_empty()
            && quantity(text).is_some_and(|quantity| quantity.unit.is_empty())
    }

    /// Whether `text` is a time in `m`, by which its author may have meant minutes or metres.
    pub(super) fn is_ambiguous_time(self, text: &str, default_unit: &str) -> bool {
        matches!(self, Self::Latency | Self::Jitter)
            && quantity(text)
                .is_some_and(|time| time.or_unit(default_unit).unit.eq_ignore_ascii_case("m"))
    }

    /// Describes the valid values.
    pub(super) fn expected(self) -> &'static str {
        match self {
            Self::Latency | Self::Jitter => "a duration of at most 1 minute, such as 10 ms",
            Self::Loss => "a percentage or a number from 0 to 1",
            Self::Bandwidth => "a rate of at least 10 kbit with its unit, such as 10 Mbit",
        }
    }
}

/// The value of one property in a file.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
enum Value<T> {
    #[default]
    Absent,
    Invalid,
    Valid(T),
}

impl<T: Copy + PartialEq> Value<T> {
    fn new(parsed: Option<T>) -> Self {
        parsed.map_or(Self::Invalid, Self::Valid)
    }

    fn get(self) -> Option<T> {
        if let Self::Valid(value) = self { Some(value) } else { None }
    }

    /// Copies `other` if `self` is absent. Returns whether both are present and differ.
    fn fill(&mut self, other: Self) -> bool {
        if *self == Self::Absent {
            *self = other;
        }
        other != Self::Absent && other != *self
    }
}

/// The properties of a link as a file gives them, valid or not.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) struct Properties {
    latency: Value<Duration>,
    jitter: Value<Duration>,
    loss: Value<f64>,
    bandwidth: Value<NonZeroU64>,
    /// Whether the bandwidth is invalid only because it is a bare number.
    pub(super) lacks_bandwidth_unit: bool,
}

impl Properties {
    /// Sets a property. `default_unit` applies if `text` is a bare number.
    pub(super) fn set(&mut self, property: Property, text: &str, default_unit: &str) {
        let default_unit =
            if property.is_bare_time(text, default_unit) { "ms" } else { default_unit };
        let quantity = quantity(text).map(|quantity| quantity.or_unit(default_unit));
        match property {
            Property::Latency => self.latency = Value::new(quantity.and_then(duration)),
            Property::Jitter => self.jitter = Value::new(quantity.and_then(duration)),
            Property::Loss => self.loss = Value::new(quantity.and_then(fraction)),
            Property::Bandwidth => {
                self.bandwidth = Value::new(quantity.and_then(bandwidth));
                self.lacks_bandwidth_unit = quantity.is_some_and(|it| it.unit.is_empty());
            }
        }
    }

    /// Turns a round-trip time into the latency.
    pub(super) fn halve_latency(&mut self) {
        if let Value::Valid(latency) = &mut self.latency {
            *latency /= 2;
        }
    }

    /// Copies absent properties from `other`. Returns a property that has conflicting values.
    pub(super) fn fill(&mut self, other: &Self) -> Option<Property> {
        if self.bandwidth == Value::Absent {
            self.lacks_bandwidth_unit = other.lacks_bandwidth_unit;
        }
        let conflicts = [
            self.latency.fill(other.latency),
            self.jitter.fill(other.jitter),
            self.loss.fill(other.loss),
            self.bandwidth.fill(other.bandwidth),
        ];
        first_of(conflicts)
    }

    /// The valid properties, or `None` if they have no effect.
    pub(super) fn applied(&self) -> Option<LinkTraits> {
        let properties = LinkTraits {
            latency: self.latency.get(),
            jitter: self.jitter.get().unwrap_or_default(),
            loss: self.loss.get().unwrap_or_default(),
            bandwidth: self.bandwidth.get(),
        };
        (properties != LinkTraits::default()).then_some(properties)
    }

    /// A property whose value is invalid, apart from a bandwidth that only lacks its unit.
    pub(super) fn invalid(&self) -> Option<Property> {
        first_of([
            self.latency == Value::Invalid,
            self.jitter == Value::Invalid,
            self.loss == Value::Invalid,
            self.bandwidth == Value::Invalid && !self.lacks_bandwidth_unit,
        ])
    }

    pub(super) fn has(&self, property: Property) -> bool {
        match property {
            Property::Latency => self.latency != Value::Absent,
            Property::Jitter => self.jitter != Value::Absent,
            Property::Loss => self.loss != Value::Absent,
            Property::Bandwidth => self.bandwidth != Value::Absent,
        }
    }
}

/// The first property whose flag is set. The flags are in the order of [`Property::ALL`].
fn first_of(flags: [bool; 4]) -> Option<Property> {
    Property::ALL.into_iter().zip(flags).find_map(|(property, flag)| flag.then_some(property))
}

/// The property whose unit a number has: the latency for `10 ms`, or the bandwidth for `1 Gbit`.
pub(super) fn property_of(text: &str) -> Option<Property> {
    let unit = quantity(text)?.unit;
    [Property::Latency, Property::Bandwidth].into_iter().find(|property| property.has_unit(unit))
}

/// Whether `word` is a unit of time or bandwidth.
pub(super) fn is_unit(word: &str) -> bool {
    Property::Latency.has_unit(word) || Property::Bandwidth.has_unit(word)
}

/// A number and its unit, which is empty for a bare number.
#[derive(Clone, Copy)]
struct Quantity<'a> {
    number: f64,
    unit: &'a str,
}

impl<'a> Quantity<'a> {
    /// Gives a bare number the unit `default`.
    fn or_unit(self, default: &'a str) -> Self {
        if self.unit.is_empty() { Self { unit: default, ..self } } else { self }
    }
}

/// Splits `10 ms` into 10 and `ms`. A decimal comma is accepted unless it could separate thousands.
fn quantity(text: &str) -> Option<Quantity<'_>> {
    let text = text.trim();
    let (number, unit) = text.split_at(text.rfind(|c: char| c.is_ascii_digit() || c == '.')? + 1);
    let number = match number.split_once(',') {
        Some((whole, decimals)) if decimals.len() == 3 && whole != "0" => return None,
        Some((whole, decimals)) => format!("{whole}.{decimals}").parse(),
        None => number.parse(),
    };
    Some(Quantity { number: number.ok()?, unit: unit.trim() })
}

/// The length of a time unit in seconds. In the inputs of stored results, `m` means milliseconds.
fn seconds_per(unit: &str) -> Option<f64> {
    let unit = unit.to_lowercase();
    // A final `s` is stripped, whether it stands for seconds or a plural.
    match unit.strip_suffix('s').unwrap_or(&unit) {
        "n" | "nanosecond" => Some(1e-9),
        "u" | "µ" | "μ" | "usec" | "microsecond" => Some(1e-6),
        "m" | "msec" | "millisecond" => Some(1e-3),
        "sec" | "second" => Some(1.0),
        _ => (unit == "s").then_some(1.0),
    }
}

/// The bits per second in one `Mbit`, `Gbit/s` or `kbps`.
fn bits_per(unit: &str) -> Option<f64> {
    let suffixes = ["bit", "bits", "bit/s", "bps", "b/s"];
    let prefix = suffixes.iter().find_map(|suffix| unit.strip_suffix(suffix))?;
    Some(match prefix.to_ascii_lowercase().as_str() {
        "" => 1.0,
        "k" | "kilo" => 1e3,
        "m" | "mega" => 1e6,
        "g" | "giga" => 1e9,
        "t" | "tera" => 1e12,
        "ki" => 1024.0,
        "mi" => 1024.0 * 1024.0,
        "gi" => 1024.0 * 1024.0 * 1024.0,
        _ => return None,
    })
}

fn duration(Quantity { number, unit }: Quantity<'_>) -> Option<Duration> {
    let duration = Duration::try_from_secs_f64(number * seconds_per(unit)?).ok()?;
    (duration <= LINK_TIME_MAX).then_some(duration)
}

fn bandwidth(Quantity { number, unit }: Quantity<'_>) -> Option<NonZeroU64> {
    NonZeroU64::new((number * bits_per(unit)?) as u64).filter(|bits| bits.get() >= BANDWIDTH_MIN)
}

fn fraction(Quantity { number, unit }: Quantity<'_>) -> Option<f64> {
    let fraction = match unit {
        "" => number,
        _ if Property::Loss.has_unit(unit) => number / 100.0,
        _ => return None,
    };
    (0.0..=1.0).contains(&fraction).then_some(fraction)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_need_a_unit() {
        let parse = |text| quantity(text).and_then(duration);
        for (text, micros) in [
            ("10 ms", 10_000),
            ("0.5s", 500_000),
            ("200 us", 200),
            ("1m", 1_000),
            ("3 microseconds", 3),
            ("0 ms", 0),
            ("1,5 ms", 1_500),
            ("0,125 s", 125_000),
            ("2e-3 s", 2_000),
        ] {
            assert_eq!(parse(text), Some(Duration::from_micros(micros)), "{text}");
        }
        for text in ["10", "", "ms", "-1 ms", "10 km", "61 s", "1.2.3 ms", "1,500 ms"] {
            assert_eq!(parse(text), None, "{text:?}");
        }
    }

    #[test]
    fn bandwidths_are_in_bits() {
        let parse = |text| quantity(text).and_then(bandwidth);
        let parsed = ["10 Mbit", "1.5Gbit/s", "64 kbps", "10 Kibit"].map(parse);
        assert_eq!(parsed, [10_000_000, 1_500_000_000, 64_000, 10_240].map(NonZeroU64::new));
        for text in ["100000", "10 MBps", "0 Mbit", "9 kbit", "-1 Mbit", "Mbit"] {
            assert_eq!(parse(text), None, "{text:?}");
        }
    }
}
