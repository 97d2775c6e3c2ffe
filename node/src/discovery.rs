//! Seeds: the names or addresses through which a node finds its cluster.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use std::str::FromStr;

use serde::{Deserialize, Serialize};

pub(crate) mod fresh_port;
pub(crate) mod resolver;

/// The port of a seed that does not specify one.
const DEFAULT_PORT: u16 = 7000;

/// The most seeds of a node. Each host name has a resolver thread, and may have many addresses.
pub const SEEDS_MAX: usize = 64;

/// The longest host name and label (RFC 1035).
const NAME_BYTES_MAX: usize = 253;
const LABEL_BYTES_MAX: usize = 63;

/// Returns the wildcard address with port 7000: dual-stack, or only IPv4 if the system has
/// no IPv6.
#[must_use]
pub fn default_listen() -> SocketAddr {
    match UdpSocket::bind((Ipv6Addr::UNSPECIFIED, 0)) {
        Ok(_) => (Ipv6Addr::UNSPECIFIED, DEFAULT_PORT).into(),
        Err(_) => (Ipv4Addr::UNSPECIFIED, DEFAULT_PORT).into(),
    }
}

/// A host name or IP address with a port, written `HOST[:PORT]`.
///
/// A name stands for all its A and AAAA records. An IPv6 address needs brackets if it has a port.
///
/// ```
/// use gossip_node::discovery::Seed;
///
/// assert_eq!("seeds.example".parse::<Seed>()?.to_string(), "seeds.example:7000");
/// assert_eq!("2001:db8::1".parse::<Seed>()?.to_string(), "[2001:db8::1]:7000");
/// # Ok::<(), gossip_node::discovery::ParseSeedError>(())
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Seed(Target);

#[derive(Clone, Debug, PartialEq, Eq)]
enum Target {
    Addr(SocketAddr),
    Name(String, u16),
}

/// The text is not a valid [`Seed`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ParseSeedError {
    /// The host is neither a host name nor an IP address.
    #[error("expected HOST[:PORT], such as seeds.example, 192.0.2.1:7001 or [2001:db8::1]:7001")]
    Host,
    /// The port is not a number from 1 to 65535.
    #[error("the port must be from 1 to 65535")]
    Port,
    /// The address is a wildcard, multicast or broadcast address.
    #[error("a seed's address must be that of one host")]
    NotUnicast,
}

impl FromStr for Seed {
    type Err = ParseSeedError;

    fn from_str(text: &str) -> Result<Self, ParseSeedError> {
        // Try an IP address first: with a port, without one, and as IPv6 without brackets.
        let with_port = [format!("{text}:{DEFAULT_PORT}"), format!("[{text}]:{DEFAULT_PORT}")];
        if let Some(addr) =
            [text, &with_port[0], &with_port[1]].iter().find_map(|it| it.parse().ok())
        {
            return Self::of_addr(crate::addresses::canonical(addr));
        }

        let (name, port) = match text.rsplit_once(':') {
            // Report a URL, `NODE@ADDRESS` or a malformed IPv6 address as an invalid host, because
            // an error about the port would mislead.
            Some((name, _)) if name.contains(['/', '@']) => return Err(ParseSeedError::Host),
            Some((_, port)) if port.contains(['/', ']']) => return Err(ParseSeedError::Host),
            Some((name, port)) => (name, parse_port(port)?),
            None => (text, DEFAULT_PORT),
        };
        if !is_host_name(name) {
            return Err(ParseSeedError::Host);
        }
        Ok(Self(Target::Name(name.to_owned(), port)))
    }
}

impl Seed {
    fn of_addr(addr: SocketAddr) -> Result<Self, ParseSeedError> {
        match addr.ip() {
            _ if addr.port() == 0 => Err(ParseSeedError::Port),
            ip if is_unicast(ip) => Ok(Self(Target::Addr(addr))),
            _ => Err(ParseSeedError::NotUnicast),
        }
    }
}

fn is_unicast(ip: IpAddr) -> bool {
    !ip.is_unspecified() && !ip.is_multicast() && ip != Ipv4Addr::BROADCAST
}

fn parse_port(text: &str) -> Result<u16, ParseSeedError> {
    let port = text.parse().ok().filter(|port| *port > 0 && !text.starts_with('+'));
    port.ok_or(ParseSeedError::Port)
}

/// Whether `name` is a valid host name. Underscores are allowed, as in Docker Compose's service
/// names. A numeric last label is not: the system would take `7000` or `10.1` for an IPv4 address.
fn is_host_name(name: &str) -> bool {
    let name = name.strip_suffix('.').unwrap_or(name);
    let is_label = |label: &str| {
        (1..=LABEL_BYTES_MAX).contains(&label.len())
            && !label.starts_with('-')
            && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte))
    };
    let is_number = |label: &str| label.bytes().all(|byte| byte.is_ascii_digit());
    name.len() <= NAME_BYTES_MAX
        && name.split('.').all(is_label)
        && !name.rsplit('.').next().is_some_and(is_number)
}

impl fmt::Display for Seed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0 {
            Target::Addr(addr) => addr.fmt(f),
            Target::Name(name, port) => write!(f, "{name}:{port}"),
        }
    }
}

impl TryFrom<String> for Seed {
    type Error = ParseSeedError;

    fn try_from(text: String) -> Result<Self, ParseSeedError> {
        text.parse()
    }
}

impl From<Seed> for String {
    fn from(seed: Seed) -> Self {
        seed.to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_port_is_optional() {
        for (text, full) in [
            ("node", "node:7000"),
            ("my_app-1.svc.cluster.local.:1", "my_app-1.svc.cluster.local.:1"),
            ("192.0.2.1", "192.0.2.1:7000"),
            ("192.0.2.1:65535", "192.0.2.1:65535"),
            ("::1", "[::1]:7000"),
            ("[::1]", "[::1]:7000"),
            ("[::1]:7001", "[::1]:7001"),
            ("fe80::1%2", "[fe80::1%2]:7000"),
            ("::ffff:192.0.2.1", "192.0.2.1:7000"),
        ] {
            assert_eq!(text.parse::<Seed>().unwrap().to_string(), full);
        }
    }

    #[test]
    fn invalid_seeds_are_refused_with_the_reason() {
        use ParseSeedError::{Host, NotUnicast, Port};
        let (long_label, long_name) = ("x".repeat(64), "x.".repeat(127) + "x");
        let hosts = ["", ":7000", "7000", "10.1", "1.2.3.256", "a..b", "-a", "a b", "ä", "a\0"];
        let others =
            ["2@192.0.2.1:7000", "udp://node", "[node]:1", "[::g]", &long_label, &long_name];
        for (texts, error) in [
            (&hosts[..], Host),
            (&others, Host),
            (&["a:", "a:0", "a:65536", "a:+1", "a:x", "192.0.2.1:0", "[::1]:70000"], Port),
            (&["0.0.0.0", "[::]:7000", "224.0.0.1", "255.255.255.255"], NotUnicast),
        ] {
            for text in texts {
                assert_eq!(text.parse::<Seed>(), Err(error), "{text:?}");
            }
        }
    }

    /// Joins up to seven random fragments of addresses. Every text that parses must survive being
    /// printed and parsed again, and enough must parse for the test to be meaningful.
    #[test]
    fn parsed_seeds_round_trip() {
        let parts = ["a", "1", "0", ".", ":", "::", "[", "]", "%", "-", "7000", "1.2.3.4", "é"];
        let mut parsed = 0;
        for seed in 0..20_000_u32 {
            let random = blake3::hash(&seed.to_le_bytes());
            let [length, picks @ ..] = random.as_bytes();
            let picks = picks.iter().take(usize::from(length % 8));
            let text: String = picks.map(|pick| parts[usize::from(*pick) % parts.len()]).collect();
            if let Ok(first) = text.parse::<Seed>() {
                assert_eq!(first.to_string().parse(), Ok(first), "seed {seed}: {text:?}");
                parsed += 1;
            }
        }
        assert!(parsed > 500, "{parsed}");
    }
}
