//! Conversions between IPv4 and IPv4-mapped IPv6 addresses.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

/// Converts an IPv4-mapped IPv6 address to IPv4. Other addresses are returned unchanged.
#[must_use]
pub fn canonical(addr: SocketAddr) -> SocketAddr {
    match addr.ip().to_canonical() {
        ip @ IpAddr::V4(_) => SocketAddr::new(ip, addr.port()),
        // Keep the scope id.
        IpAddr::V6(_) => addr,
    }
}

/// Converts `addr` to the form that a socket bound to `local` accepts.
pub(super) fn mapped(addr: SocketAddr, local: &SocketAddr) -> SocketAddr {
    match addr {
        SocketAddr::V4(v4) if local.is_ipv6() => (v4.ip().to_ipv6_mapped(), v4.port()).into(),
        addr => addr,
    }
}

/// Returns the address at which a socket reaches itself: loopback, if it is bound to a wildcard.
pub(super) fn reachable(local: SocketAddr) -> SocketAddr {
    match local {
        SocketAddr::V4(v4) if v4.ip().is_unspecified() => (Ipv4Addr::LOCALHOST, v4.port()).into(),
        SocketAddr::V6(v6) if v6.ip().is_unspecified() => (Ipv6Addr::LOCALHOST, v6.port()).into(),
        addr => addr,
    }
}
