//! Value parsers and options shared by several commands.

use std::fmt::Display;
use std::net::{Ipv4Addr, SocketAddr};
use std::ops::{Bound, RangeBounds};
use std::str::FromStr;
use std::time::Duration;

use gossip_node::runtime::canonical;
use gossip_protocol::{NodeId, NodeRanges, PeerAddr, RELAYS_MAX};
use rand::TryRng;
use rand::rngs::SysRng;

use crate::cli::{Error, limit_options};

pub(crate) mod network_choice;
pub(crate) mod strategy_options;
pub(crate) mod timeout;
pub(crate) mod topology_choice;

/// The maximum length of a network name, which becomes a directory name.
const NETWORK_NAME_CHARACTERS_MAX: usize = 64;

/// Parses a network name. It becomes part of a path, so only safe characters are allowed.
pub(crate) fn network_name(text: &str) -> Result<String, String> {
    let plain = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.');
    if text.is_empty() || text.len() > NETWORK_NAME_CHARACTERS_MAX || !text.chars().all(plain) {
        return Err(format!(
            "a network name must have 1 to {NETWORK_NAME_CHARACTERS_MAX} letters, digits, '-', '_' or '.'"
        ));
    }
    if text.starts_with(['.', '-']) {
        return Err("a network name must start with a letter, a digit or '_'".into());
    }
    Ok(text.into())
}

/// An optional, case-insensitive prefix of node numbers, as used by earlier programs.
const NODE_NAME: &str = "gossip-node-";

/// Parses a node number (`5`) or name (`Gossip-Node-5`).
pub(crate) fn node(text: &str) -> Result<NodeId, String> {
    let is_name = text.get(..NODE_NAME.len()).is_some_and(|it| it.eq_ignore_ascii_case(NODE_NAME));
    let number = if is_name { &text[NODE_NAME.len()..] } else { text };
    match number.parse() {
        Ok(0) => Err("nodes are numbered from 1".into()),
        Ok(number) => Ok(NodeId(number)),
        Err(_) => Err("expected a node number, 1 or greater".into()),
    }
}

/// Parses a peer: `NODE@IP:PORT`.
pub(crate) fn peer(text: &str) -> Result<PeerAddr, String> {
    let shape = "expected NODE@IP:PORT, such as 2@127.0.0.1:7002; host names are not supported";
    let (number, addr) = text.split_once('@').ok_or(shape)?;
    let addr = canonical(addr.parse().map_err(|_| shape)?);
    Ok(PeerAddr { node: node(number)?, addr })
}

/// Parses the metrics endpoint: a loopback port or a socket address.
pub(crate) fn metrics(text: &str) -> Result<SocketAddr, String> {
    let on_loopback = text.parse().map(|port: u16| SocketAddr::from((Ipv4Addr::LOCALHOST, port)));
    let addr = on_loopback.or_else(|_| text.parse()).ok().filter(|addr| addr.port() > 0);
    addr.ok_or("expected a loopback port (9100) or an IP address and port (0.0.0.0:9100)".into())
}

/// A set of nodes such as `1-8,12`, stored as sorted ranges that neither touch nor overlap.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Nodes(pub(crate) NodeRanges);

/// Parses comma-separated node numbers and ranges.
pub(crate) fn nodes(text: &str) -> Result<Nodes, String> {
    let mut ranges = text.split(',').map(range).collect::<Result<NodeRanges, String>>()?;
    ranges.sort_unstable();
    Ok(Nodes(merge_ranges(ranges)))
}

/// Merges adjacent and overlapping ranges. The input must be sorted.
pub(crate) fn merge_ranges(ranges: impl IntoIterator<Item = (u32, u32)>) -> NodeRanges {
    let mut joined = NodeRanges::new();
    for (first, last) in ranges {
        match joined.last_mut() {
            Some((_, end)) if first <= end.saturating_add(1) => *end = last.max(*end),
            _ => joined.push((first, last)),
        }
    }
    joined
}

fn range(text: &str) -> Result<(u32, u32), String> {
    // Try a single node first: `gossip-node-3` contains dashes but is not a range.
    if let Ok(NodeId(number)) = node(text) {
        return Ok((number, number));
    }
    let (first, last) = text.split_once('-').unwrap_or((text, text));
    let why = |_| "expected node numbers or ranges, 1 or greater, such as 1-8,12".to_owned();
    let number = |text| node(text).map(|node| node.0).map_err(why);
    match (number(first)?, number(last)?) {
        (first, last) if first > last => {
            Err(format!("the range {first}-{last} is reversed; did you mean {last}-{first}?"))
        }
        range => Ok(range),
    }
}

/// Returns a parser for integers in `range`. Unlike clap's, its error states the range in words.
pub(crate) fn integer<T: FromStr + PartialOrd + Display>(
    range: impl RangeBounds<T> + Clone,
) -> impl Fn(&str) -> Result<T, String> + Clone {
    move |text| {
        let value = text.parse().ok().filter(|value| range.contains(value));
        value.ok_or_else(|| match (range.start_bound(), range.end_bound()) {
            (Bound::Included(min), Bound::Included(max)) => {
                format!("expected an integer from {min} to {max}")
            }
            (Bound::Included(min), Bound::Unbounded) => {
                format!("expected a {}-bit integer, {min} or greater", 8 * size_of::<T>())
            }
            _ => "expected an integer within range".into(),
        })
    }
}

/// Returns the parser for `--relays`.
pub(crate) fn relays() -> impl Fn(&str) -> Result<u8, String> + Clone {
    integer(1..=RELAYS_MAX)
}

/// Parses a fraction: `20%` or `0.2`. A bare `1` is rejected: it could mean 1% or 100%.
pub(crate) fn fraction(text: &str) -> Result<f64, String> {
    let (number, whole) = match text.strip_suffix('%') {
        Some(percent) => (percent.trim_end(), 100.0),
        None if text.contains('.') || text == "0" => (text, 1.0),
        None => return Err("expected a percentage (20%) or a fraction (0.2)".into()),
    };
    let plain = number.chars().all(|c| c.is_ascii_digit() || c == '.');
    match number.parse::<f64>() {
        Ok(number) if plain && number <= whole => Ok(number / whole),
        Ok(_) if plain => Err("it must be at most 100%".into()),
        _ => Err("expected a percentage (20%) or a fraction (0.2)".into()),
    }
}

/// The maximum injected delay. No timeout waits longer for a reply.
const DELAY_MAX: Duration = Duration::from_secs(60);

/// Parses an injected delay: `200us`, `50ms`, `1s`.
pub(crate) fn delay(text: &str) -> Result<Duration, String> {
    match limit_options::span(text) {
        Some(span) if span <= DELAY_MAX => Ok(span),
        Some(_) => Err("the maximum delay is 60s".into()),
        None => Err("expected a positive duration with a unit, such as 200us, 50ms or 1s".into()),
    }
}

/// The maximum simulated time.
const SIMULATED_MAX: Duration = Duration::from_secs(24 * 60 * 60);

/// Parses a simulated duration: `200us`, `50ms`, `90s`.
pub(crate) fn simulated(text: &str) -> Result<Duration, String> {
    match limit_options::span(text) {
        Some(span) if span <= SIMULATED_MAX => Ok(span),
        Some(_) => Err("the maximum simulated time is 24 hours".into()),
        None => Err("expected a positive duration with a unit, such as 50ms, 1s or 2min".into()),
    }
}

/// Returns the given seed, or 32 random bits: enough to distinguish runs, and short enough to
/// retype.
pub(crate) fn seed(given: Option<u64>) -> Result<u64, Error> {
    let draw = || SysRng.try_next_u32().map(u64::from).map_err(no_randomness);
    given.map_or_else(draw, Ok)
}

/// Returns cryptographically secure random bytes.
pub(crate) fn random_bytes<const N: usize>() -> Result<[u8; N], Error> {
    let mut bytes = [0; N];
    SysRng.try_fill_bytes(&mut bytes).map_err(no_randomness)?;
    Ok(bytes)
}

/// The operating system's random number generator failed.
fn no_randomness(error: impl ToString) -> Error {
    Error::failed(
        "cannot generate random numbers",
        format!("the system's random number generator failed: {}", error.to_string()),
        "check that /dev/urandom exists",
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_invalid_integer_is_reported_with_the_range() {
        assert_eq!(integer(1..=16u8)("16"), Ok(16));
        for text in ["0", "17", "256", "-1", "ten", ""] {
            assert!(integer(1..=16u8)(text).unwrap_err().contains("from 1 to 16"), "{text:?}");
        }
        assert!(integer(1u32..)("0").unwrap_err().contains("1 or greater"));
    }

    #[test]
    fn nodes_are_numbers_and_ranges() {
        let of = |text| nodes(text).map(|nodes| nodes.0);
        assert_eq!(of("7"), Ok(vec![(7, 7)]));
        assert_eq!(of("1-8,12"), Ok(vec![(1, 8), (12, 12)]));
        assert_eq!(of("gossip-node-3,7"), Ok(vec![(3, 3), (7, 7)]));
        assert_eq!(of("9-16,20,1,2,3-4,12-17"), Ok(vec![(1, 4), (9, 17), (20, 20)]));
        assert_eq!(of("1-4294967295,5"), Ok(vec![(1, u32::MAX)]));
        for text in ["", ",", "1,", "0", "0-3", "a", "1-", "-3", "1-2-3", "1 2", "1..3", "%"] {
            assert!(of(text).is_err(), "{text:?}");
        }
        assert!(of("8-1").unwrap_err().contains("did you mean 1-8?"));
    }

    #[test]
    fn fractions_parse_with_or_without_percent() {
        for (text, expected) in [
            ("20%", 0.2),
            ("20 %", 0.2),
            ("0.2", 0.2),
            (".2", 0.2),
            ("7%", 0.07),
            ("0.5%", 0.005),
            ("100%", 1.0),
            ("1.0", 1.0),
            ("0", 0.0),
            ("0%", 0.0),
        ] {
            assert_eq!(fraction(text), Ok(expected), "{text}");
        }
        for text in ["101%", "1.01", "1", "20", "-1%", "+1%", "", "%", ".", "nan%", "1e1%", "inf%"]
        {
            assert!(fraction(text).is_err(), "{text:?}");
        }
        assert!(fraction("101%").unwrap_err().contains("at most 100%"));
    }

    #[test]
    fn a_delay_needs_a_unit() {
        assert_eq!(delay("50ms"), Ok(Duration::from_millis(50)));
        assert_eq!(delay("1s"), Ok(Duration::from_secs(1)));
        assert_eq!(delay("200us"), Ok(Duration::from_micros(200)));
        for text in ["50", "", "ms", "0ms", "-1s", "61s", "1h", "1e99s"] {
            assert!(delay(text).is_err(), "{text:?}");
        }
    }

    #[test]
    fn a_name_that_would_leave_its_directory_is_refused() {
        for name in ["", ".", "..", ".hidden", "-n", "a/b", "a b", "ä", "a\0", &"x".repeat(65)] {
            assert!(network_name(name).is_err(), "{name:?}");
        }
        for name in ["default", "a", "_a.b-c", "2", &"x".repeat(64)] {
            assert_eq!(network_name(name).as_deref(), Ok(name));
        }
    }

    #[test]
    fn nodes_are_numbered_from_one() {
        assert_eq!(node("1"), Ok(NodeId(1)));
        assert_eq!(node("Gossip-Node-5"), Ok(NodeId(5)));
        for text in ["0", "-1", "", "one", "4294967296", "1.0", "gossip-node-", "gossip-node-0"] {
            assert!(node(text).is_err(), "{text:?}");
        }
    }

    #[test]
    fn a_peer_is_a_number_and_an_address() {
        let peer_addr = peer("2@127.0.0.1:7002").unwrap();
        assert_eq!(peer_addr.node, NodeId(2));
        assert_eq!(peer_addr.addr.port(), 7002);
        assert_eq!(peer("3@[::1]:7003").unwrap().addr.port(), 7003);
        for text in ["2", "@127.0.0.1:1", "2@", "2@localhost", "0@127.0.0.1:1"] {
            assert!(peer(text).is_err(), "{text:?}");
        }
    }
}
