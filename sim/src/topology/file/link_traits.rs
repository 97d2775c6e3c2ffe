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

/// The properties of a link (latency, jitter, loss and bandwidth).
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
    #[must_use]
    pub fn has_unit(self, unit: &str) -> bool {
        match self {
            Self::Latency | Self::Jitter => seconds_per(unit).is_some(),
            Self::Loss => matches!(&*unit.to_ascii_lowercase(), "%" | "pct" | "percent"),
            Self::Bandwidth => bits_per(unit).is_some(),
        }
    }

    /// The unit of `text`, if this property is a time. It is empty if `default_unit` is too.
    pub(super) fn time_unit<'a>(self, text: &'a str, default_unit: &'a str) -> Option<&'a str> {
        let time = quantity(text).filter(|_| matches!(self, Self::Latency | Self::Jitter))?;
        Some(time.or_unit(default_unit).unit)
    }

    /// Describes the valid values.
    pub(super) fn expected(self) -> &'static str {
        match self {
            Self::Latency => "a duration of at most 1 minute, such as 10 ms, or 0 ms for no delay",
            Self::Jitter => "a duration of at most 1 minute, such as 10 ms",
            Self::Loss => "a percentage or a number from 0 to 1",
            Self::Bandwidth => "a rate of at least 10 kbit with its unit, such as 10 Mbit",
        }
    }
}

/// The value of one property in a file: nanoseconds, a fraction, or bits per second.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
enum Value {
    #[default]
    Absent,
    Invalid,
    /// A bandwidth that is a bare number.
    WithoutUnit,
    Valid(f64),
}

/// The properties of a link as a file gives them, valid or not, in the order of [`Property`].
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) struct Properties([Value; 4]);

impl Properties {
    /// Sets a property to `text` divided by `divisor`. `default_unit` applies to a bare number.
    pub(super) fn set(&mut self, property: Property, text: &str, default_unit: &str, divisor: u32) {
        let value = |quantity: Quantity<'_>| match property {
            Property::Latency | Property::Jitter => {
                Some(Value::Valid((duration(quantity.or_unit("ms"))? / divisor).as_nanos() as f64))
            }
            Property::Loss => fraction(quantity).map(Value::Valid),
            Property::Bandwidth if quantity.unit.is_empty() => Some(Value::WithoutUnit),
            Property::Bandwidth => Some(Value::Valid(bandwidth(quantity)?.get() as f64)),
        };
        let quantity = quantity(text).map(|quantity| quantity.or_unit(default_unit));
        self.0[property as usize] = quantity.and_then(value).unwrap_or(Value::Invalid);
    }

    /// Copies absent properties from `other`. Returns a property that has conflicting values.
    pub(super) fn fill(&mut self, other: &Self) -> Option<Property> {
        for (own, other) in self.0.iter_mut().zip(other.0).filter(|it| *it.0 == Value::Absent) {
            *own = other;
        }
        let differs =
            |it: &Property| other.has(*it) && self.0[*it as usize] != other.0[*it as usize];
        Property::ALL.into_iter().find(differs)
    }

    /// The valid properties.
    pub(super) fn applied(&self) -> LinkTraits {
        let [latency, jitter, loss, bandwidth] =
            self.0.map(|value| if let Value::Valid(number) = value { Some(number) } else { None });
        let time = |nanos: f64| Duration::from_nanos(nanos as u64);
        LinkTraits {
            latency: latency.map(time),
            jitter: jitter.map(time).unwrap_or_default(),
            loss: loss.unwrap_or_default(),
            bandwidth: bandwidth.and_then(|bits| NonZeroU64::new(bits as u64)),
        }
    }

    pub(super) fn invalid(&self) -> Option<Property> {
        Property::ALL.into_iter().find(|property| self.0[*property as usize] == Value::Invalid)
    }

    pub(super) fn lacks_bandwidth_unit(&self) -> bool {
        self.0.contains(&Value::WithoutUnit)
    }

    pub(super) fn has(&self, property: Property) -> bool {
        self.0[property as usize] != Value::Absent
    }
}

/// The property whose unit a number has: the latency for `10 ms`, or the bandwidth for `1 Gbit`.
pub(super) fn property_of(text: &str) -> Option<Property> {
    let unit = quantity(text)?.unit;
    [Property::Latency, Property::Bandwidth].into_iter().find(|property| property.has_unit(unit))
}

/// Whether a cell is a number with or without a unit, unlike `10.0.0.1` or `1-eu-west`.
#[doc(hidden)]
#[must_use]
pub fn is_quantity(cell: &str) -> bool {
    let is_in_unit = |c: char| c.is_alphabetic() || c.is_whitespace() || "%/".contains(c);
    let number = cell.trim_end_matches(is_in_unit);
    number.parse::<f64>().is_ok() || number.replace([',', ' ', '\u{a0}'], "").parse::<f64>().is_ok()
}

/// The point or comma in a number, unless a comma may separate thousands.
#[doc(hidden)]
#[must_use]
pub fn decimal_mark(text: &str) -> Option<char> {
    text.chars().find(|c| matches!(c, '.' | ',')).filter(|_| quantity(text).is_some())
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

/// The bits per second in one `Mbit`, `Gbit/s` or `kbps`, in any letter case. Only `MB/s` and `MBps`
/// mean bytes.
fn bits_per(unit: &str) -> Option<f64> {
    let is_bytes = unit.contains("B/") || unit.ends_with("Bps");
    let unit = (!is_bytes).then(|| unit.to_ascii_lowercase())?;
    let suffixes = ["bit", "bits", "bit/s", "bps", "b/s"];
    Some(match suffixes.iter().find_map(|suffix| unit.strip_suffix(suffix))? {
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
        let parsed = ["10 Mbit", "1.5Gbit/s", "64 KBPS", "10 Kibit"].map(parse);
        assert_eq!(parsed, [10_000_000, 1_500_000_000, 64_000, 10_240].map(NonZeroU64::new));
        for text in ["100000", "10 MBps", "10 MB/S", "0 Mbit", "9 kbit", "-1 Mbit", "Mbit"] {
            assert_eq!(parse(text), None, "{text:?}");
        }
    }
}
