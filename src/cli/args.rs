//! Value parsers and options shared by several commands.

use std::env;
use std::fmt::Display;
use std::io::{self, IsTerminal};
use std::net::{Ipv4Addr, SocketAddr};
use std::ops::{Bound, RangeBounds};
use std::str::FromStr;

use clap::{Arg, ArgAction};
use gossip_node::runtime::canonical;
use gossip_protocol::{PeerAddr, RELAYS_MAX};
use rand::TryRng;
use rand::rngs::SysRng;

use crate::cli::Error;
pub(crate) use crate::settings::value::{delay, fraction, merge_ranges, node};

pub(crate) mod beginning;
pub(crate) mod ending;
mod latency_table;
pub(crate) mod network_choice;
pub(crate) mod node_choice;
pub(crate) mod node_options;
pub(crate) mod security;
pub(crate) mod spool;
pub(crate) mod strategy_options;
pub(crate) mod timeout;
pub(crate) mod topics;
pub(crate) mod topology_choice;

/// The maximum length of a network name, which becomes a directory name.
const NETWORK_NAME_CHARACTERS_MAX: usize = 64;

/// Lets an option be set by its `GOSSIP_*` variable, in which commas separate repeated values.
pub(crate) fn with_variable(arg: Arg) -> Arg {
    let variable = variable(arg.get_long().unwrap_or(arg.get_id().as_str()));
    let delimiter = matches!(arg.get_action(), ArgAction::Append).then_some(',');
    let arg = arg.value_delimiter(delimiter);
    // Templates leave a variable empty to mean that it is not set.
    if env::var_os(&variable).is_some_and(|value| value.is_empty()) {
        return arg;
    }
    arg.env(variable).hide_env(true)
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum OnOff {
    #[default]
    On,
    Off,
}

/// Whether a command that runs nodes prints the texts of messages, given its `--events`. Redirected
/// output usually ends up in a log, which more people can read than have the key.
pub(crate) fn prints_payloads(events: Option<OnOff>, is_json: bool) -> bool {
    events.map_or(is_json || io::stdout().is_terminal(), |events| events == OnOff::On)
}

/// The name of an option's environment variable.
fn variable(option: &str) -> String {
    format!("GOSSIP_{}", option.to_uppercase().replace('-', "_"))
}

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

/// Parses a peer: `NODE@IP:PORT`.
pub(crate) fn peer(text: &str) -> Result<PeerAddr, String> {
    let shape = "expected NODE@IP:PORT, such as 2@127.0.0.1:7002; host names are not supported";
    let (number, addr) = text.split_once('@').ok_or(shape)?;
    let addr = canonical(addr.parse().map_err(|_| shape)?);
    Ok(PeerAddr { node: node(number).map_err(|error| error.to_string())?, addr })
}

/// Parses the metrics endpoint: a loopback port or a socket address.
pub(crate) fn metrics(text: &str) -> Result<SocketAddr, String> {
    let on_loopback = text.parse().map(|port: u16| SocketAddr::from((Ipv4Addr::LOCALHOST, port)));
    let addr = on_loopback.or_else(|_| text.parse()).ok().filter(|addr| addr.port() > 0);
    addr.ok_or("expected a loopback port (9100) or an IP address and port (0.0.0.0:9100)".into())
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
    use gossip_protocol::NodeId;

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
    fn rejects_path_traversal_in_names() {
        for name in ["", ".", "..", ".hidden", "-n", "a/b", "a b", "ä", "a\0", &"x".repeat(65)] {
            assert!(network_name(name).is_err(), "{name:?}");
        }
        for name in ["default", "a", "_a.b-c", "2", &"x".repeat(64)] {
            assert_eq!(network_name(name).as_deref(), Ok(name));
        }
    }

    #[test]
    fn nodes_are_numbered_from_one() {
        assert_eq!(node("1").unwrap(), NodeId(1));
        assert_eq!(node("Gossip-Node-5").unwrap(), NodeId(5));
        for text in ["0", "-1", "", "one", "4294967296", "1.0", "gossip-node-", "gossip-node-0"] {
            assert!(node(text).is_err(), "{text:?}");
        }
    }

    #[test]
    fn parses_a_peer() {
        let peer_addr = peer("2@127.0.0.1:7002").unwrap();
        assert_eq!(peer_addr.node, NodeId(2));
        assert_eq!(peer_addr.addr.port(), 7002);
        assert_eq!(peer("3@[::1]:7003").unwrap().addr.port(), 7003);
        for text in ["2", "@127.0.0.1:1", "2@", "2@localhost", "0@127.0.0.1:1"] {
            assert!(peer(text).is_err(), "{text:?}");
        }
    }
}
