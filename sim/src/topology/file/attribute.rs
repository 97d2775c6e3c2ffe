//! Interprets the attributes of a link in the same way for every file format.
//!
//! An *attribute* is any named value in a file. A *link property* is an attribute that the network
//! applies: latency, jitter, packet loss or bandwidth.

use super::label::excerpt;
use super::link_traits::{Properties, Property};

/// Attributes with longer names are not recognised.
const NAME_BYTES_MAX: usize = 64;

/// Substrings of a name that suggest a link property, in lower case and without punctuation.
const RELATED_SUBSTRINGS: [&str; 8] =
    ["latency", "jitter", "packetloss", "bandwidth", "delay", "linkspeed", "throughput", "bitrate"];
/// Words that suggest a link property at the start of a name.
const RELATED_FIRST_WORDS: [&str; 7] =
    ["rtt", "ping", "bw", "loss", "capacity", "speed", "datarate"];
/// Units that suggest a link property at the end of a name.
const RELATED_UNITS: [&str; 11] =
    ["ms", "msec", "millis", "milliseconds", "bps", "kbps", "mbps", "gbps", "kbit", "mbit", "gbit"];

/// How a file gives the direction of a link.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Direction {
    #[default]
    Undirected,
    /// The file declares the link to be directed, as `->` does in DOT. The file is rejected unless
    /// the `undirected` option is set.
    Declared,
    /// An attribute or comment marks the link as directed, often just by a program's default. The
    /// file is read with a warning.
    Marked,
}

/// The meaning of an attribute's name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Meaning {
    /// A link property, with the unit in its name if any, as in `latency_ms` or `Latency (ms)`.
    Property(Property, String),
    /// `directed`, `direction` or `dir`.
    Direction,
    /// `type`, which holds the direction in Gephi's files but may hold anything in others.
    Type,
    /// A name that resembles a link property but is not supported, such as `delay`.
    Related(String),
    /// Any other name, shortened if it is very long.
    Other(String),
}

impl Meaning {
    pub(super) fn of(name: &str) -> Self {
        if name.len() > NAME_BYTES_MAX {
            return Self::Other(excerpt(name));
        }

        let letters = name.chars().filter(char::is_ascii_alphanumeric);
        let normalised: String = letters.map(|c| c.to_ascii_lowercase()).collect();
        let property = |property: Property| {
            let unit = strip_name(name, property.name())?;
            (unit.is_empty() || property.has_unit(unit))
                .then(|| Self::Property(property, unit.into()))
        };

        let first_word = name.split(|c: char| !c.is_ascii_alphabetic()).next().unwrap_or_default();
        let mut words = name.split(|c: char| !c.is_ascii_alphabetic());
        // Skip the `s` in units such as `Mbit/s`.
        let last_word = words.rfind(|word| !matches!(*word, "" | "s")).unwrap_or_default();
        // `avgrtt` and `minRttUs`, but not `starttime`.
        let is_rtt = |word: &str| {
            word.starts_with("rtt")
                || word.ends_with("rtt")
                || word.contains("Rtt")
                || word.ends_with("RTT")
        };
        let is_related = || {
            RELATED_SUBSTRINGS.iter().any(|part| normalised.contains(part))
                || RELATED_FIRST_WORDS.iter().any(|word| first_word.eq_ignore_ascii_case(word))
                || name.split(|c: char| !c.is_ascii_alphabetic()).any(is_rtt)
                || RELATED_UNITS.iter().any(|unit| last_word.eq_ignore_ascii_case(unit))
        };

        match normalised.as_str() {
            "directed" | "isdirected" | "direction" | "dir" => Self::Direction,
            "type" | "edgetype" => Self::Type,
            _ if is_related() => {
                Property::ALL.into_iter().find_map(property).unwrap_or(Self::Related(name.into()))
            }
            _ => Self::Other(name.into()),
        }
    }

    /// Whether the attribute is or resembles a link property.
    pub(super) fn is_property_like(&self) -> bool {
        matches!(self, Self::Property(..) | Self::Related(_))
    }
}

/// Strips the property name `prefix` from `name`, and returns the rest without brackets: `ms` for
/// `Latency (ms)`. Case and word separators are ignored. Returns `None` if `name` starts otherwise.
fn strip_name<'a>(name: &'a str, prefix: &str) -> Option<&'a str> {
    let is_punctuation = |c: char| " _-.()[]".contains(c);
    let mut rest = name;
    for word in prefix.split('_') {
        let (start, after) =
            rest.trim_start_matches(is_punctuation).split_at_checked(word.len())?;
        rest = start.eq_ignore_ascii_case(word).then_some(after)?;
    }
    Some(rest.trim_matches(is_punctuation))
}

/// Whether `value` is how a spreadsheet, R, Python or a database writes a missing value.
pub(super) fn is_missing(value: &str) -> bool {
    matches!(
        value,
        "" | "NA" | "N/A" | "n/a" | "#N/A" | "<NA>" | "NaN" | "nan" | "None" | "null" | "NULL"
    )
}

/// Everything that a file says about a link, apart from its ends.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) struct LinkAttributes {
    pub(super) properties: Properties,
    pub(super) direction: Direction,
}

impl LinkAttributes {
    pub(super) fn with_direction(direction: Direction) -> Self {
        Self { direction, ..Self::default() }
    }

    /// Applies an attribute if it is a property or a direction.
    pub(super) fn set(&mut self, meaning: &Meaning, value: &str) {
        let is_any = |words: &[&str]| words.iter().any(|word| value.eq_ignore_ascii_case(word));
        let is_directed = match meaning {
            _ if is_missing(value) => false,
            Meaning::Property(property, unit) => {
                self.properties.set(*property, value, unit);
                false
            }
            Meaning::Direction => !is_any(&[
                "0",
                "false",
                "no",
                "none",
                "both",
                "undirected",
                "mutual",
                "bidirectional",
            ]),
            Meaning::Type => is_any(&["directed"]),
            Meaning::Related(_) | Meaning::Other(_) => false,
        };

        if is_directed && self.direction == Direction::Undirected {
            self.direction = Direction::Marked;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_unit_in_name() {
        for (name, property, unit) in [
            ("LATENCY", Property::Latency, ""),
            ("latency_ms", Property::Latency, "ms"),
            ("Jitter (µs)", Property::Jitter, "µs"),
            ("packetLoss", Property::Loss, ""),
            ("Packet loss [%]", Property::Loss, "%"),
            ("bandwidthMbps", Property::Bandwidth, "Mbps"),
        ] {
            assert_eq!(Meaning::of(name), Meaning::Property(property, unit.into()), "{name}");
        }
    }

    #[test]
    fn related_names_are_recognised() {
        for name in [
            "delay",
            "rtt_ms",
            "avgrtt",
            "p50_rtt",
            "minRttUs",
            "host_bandwidth_up",
            "latency_p99",
            "LinkSpeedRaw",
        ] {
            assert_eq!(Meaning::of(name), Meaning::Related(name.into()));
        }
        for name in ["weight", "glossary", "mapping", "startTime", "Latitude"] {
            assert_eq!(Meaning::of(name), Meaning::Other(name.into()));
        }
    }
}
