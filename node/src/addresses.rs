//! Conversions between IPv4 and IPv4-mapped IPv6 addresses, and the addresses of a socket.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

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
pub(crate) fn mapped(addr: SocketAddr, local: &SocketAddr) -> SocketAddr {
    match addr {
        SocketAddr::V4(v4) if local.is_ipv6() => (v4.ip().to_ipv6_mapped(), v4.port()).into(),
        addr => addr,
    }
}

/// Returns the address at which a socket reaches itself. For a wildcard that is IPv4 loopback,
/// because containers often have IPv6 sockets but no `::1`.
pub(crate) fn reachable(local: SocketAddr) -> SocketAddr {
    if local.ip().is_unspecified() {
        return mapped((Ipv4Addr::LOCALHOST, local.port()).into(), &local);
    }
    local
}
