//! Interprets the attributes of a link in the same way for every file format.
//!
//! An *attribute* is any named value in a file. A *link property* is an attribute that the network
//! applies: latency, jitter, packet loss or bandwidth.

use super::label::excerpt;
use super::latency_name::is_blank;
use super::link_traits::{Properties, Property};

/// Attributes with longer names are not recognised.
const NAME_BYTES_MAX: usize = 64;

/// What suggests each property in a name: substrings of it, in lower case and without punctuation;
/// its first word; and its last word. Earlier properties take precedence, as in `jitter_avg_ms`.
const HINTS: [(Property, [&[&str]; 3]); 4] = [
    (Property::Jitter, [&["jitter"], &[], &[]]),
    (Property::Loss, [&["packetloss"], &["loss", "drop"], &[]]),
    (
        Property::Latency,
        [&["latenc", "delay"], &["rtt", "ping"], &["ms", "msec", "millis", "milliseconds"]],
    ),
    (
        Property::Bandwidth,
        [
            &["bandwidth", "linkspeed", "throughput", "bitrate"],
            &["bw", "capacity", "speed", "datarate"],
            &["bps", "kbps", "mbps", "gbps", "kbit", "mbit", "gbit"],
        ],
    ),
];

/// The direction of a link in a file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Direction {
    #[default]
    Undirected,
    /// From its source to its target.
    Forward,
    /// One-way, but backwards or in a direction that is not understood.
    Other,
}

/// The meaning of an attribute's name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Meaning {
    /// The name, shortened if it is very long.
    pub(super) name: String,
    pub(super) role: Role,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Role {
    /// A link property, with the unit in its name if any, as in `latency_ms` or `Latency (ms)`.
    Property(Property, String),
    /// `directed`, `direction` or `dir`.
    Direction,
    /// `type`, which holds the direction in Gephi's files but may hold anything in others.
    Type,
    /// A name that only resembles that of a property, such as `capacity` or `delay`.
    Related(Property),
    /// The user has called it unused, or it is an index or a weight.
    Unused,
    Other,
}

impl Meaning {
    pub(super) fn of(name: &str) -> Self {
        match name.len() > NAME_BYTES_MAX {
            true => Self { name: excerpt(name), role: Role::Other },
            false => Self { name: name.into(), role: Role::of(name) },
        }
    }
}

impl Role {
    pub(super) fn of(name: &str) -> Self {
        let letters = name.chars().filter(char::is_ascii_alphanumeric);
        let normalised: String = letters.map(|c| c.to_ascii_lowercase()).collect();
        match normalised.as_str() {
            "directed" | "isdirected" | "direction" | "dir" => return Self::Direction,
            "type" | "edgetype" => return Self::Type,
            _ => {}
        }

        let Some(related) = resembled(name, &normalised) else { return Self::Other };
        let exact = |property: Property| {
            let unit = strip_name(name, property.name())?;
            (unit.is_empty() || property.has_unit(unit))
                .then(|| Self::Property(property, unit.into()))
        };
        Property::ALL.into_iter().find_map(exact).unwrap_or(Self::Related(related))
    }
}

/// The property that `name` suggests. `normalised` is the name in lower case and without punctuation.
fn resembled(name: &str, normalised: &str) -> Option<Property> {
    let words = || name.split(|c: char| !c.is_ascii_alphabetic());
    let first_word = words().next().unwrap_or_default();
    // Skip the `s` in units such as `Mbit/s`.
    let last_word = words().rfind(|word| !matches!(*word, "" | "s")).unwrap_or_default();
    let hinted = HINTS.iter().find(|(_, [substrings, first_words, last_words])| {
        substrings.iter().any(|part| normalised.contains(part))
            || first_words.iter().any(|word| first_word.eq_ignore_ascii_case(word))
            || last_words.iter().any(|word| last_word.eq_ignore_ascii_case(word))
    });

    // `avgrtt` and `minRttUs`, but not `starttime`.
    let is_rtt = |word: &str| {
        word.starts_with("rtt")
            || word.ends_with("rtt")
            || word.contains("Rtt")
            || word.ends_with("RTT")
    };
    hinted.map(|hint| hint.0).or_else(|| words().any(is_rtt).then_some(Property::Latency))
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

/// Everything that a file says about a link, apart from its ends.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) struct LinkAttributes {
    pub(super) properties: Properties,
    pub(super) direction: Direction,
}

impl LinkAttributes {
    /// Makes the link directed if an attribute with this role says so.
    pub(super) fn set_direction(&mut self, role: &Role, value: &str) {
        const TWO_WAY: [&str; 8] =
            ["0", "false", "no", "none", "both", "undirected", "mutual", "bidirectional"];
        let is_any = |words: &[&str]| words.iter().any(|word| value.eq_ignore_ascii_case(word));
        if self.direction != Direction::Undirected || is_blank(value) {
            return;
        }

        self.direction = match role {
            Role::Type | Role::Direction if is_any(&["directed"]) => Direction::Forward,
            Role::Direction if is_any(&["1", "true", "yes", "forward"]) => Direction::Forward,
            Role::Direction if !is_any(&TWO_WAY) => Direction::Other,
            _ => Direction::Undirected,
        };
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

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
            assert_eq!(Role::of(name), Role::Property(property, unit.into()), "{name}");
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
            assert_matches!(Role::of(name), Role::Related(_), "{name}");
        }
        for name in ["weight", "glossary", "mapping", "startTime", "Latitude"] {
            assert_eq!(Role::of(name), Role::Other);
        }
    }
}
