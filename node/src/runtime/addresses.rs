//! Addresses of both families, as nodes pass them on and as sockets take them.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

/// An address as all nodes understand it: IPv6 sockets have a form of their own for those of IPv4.
#[must_use]
pub fn canonical(addr: SocketAddr) -> SocketAddr {
    match addr.ip().to_canonical() {
        ip @ IpAddr::V4(_) => SocketAddr::new(ip, addr.port()),
        // With its scope.
        IpAddr::V6(_) => addr,
    }
}

/// The same address as a socket that is bound to `local` takes it.
pub(super) fn mapped(addr: SocketAddr, local: &SocketAddr) -> SocketAddr {
    match addr {
        SocketAddr::V4(v4) if local.is_ipv6() => (v4.ip().to_ipv6_mapped(), v4.port()).into(),
        addr => addr,
    }
}

/// Where a socket that is bound to any address reaches itself.
pub(super) fn reachable(local: SocketAddr) -> SocketAddr {
    match local {
        SocketAddr::V4(v4) if v4.ip().is_unspecified() => (Ipv4Addr::LOCALHOST, v4.port()).into(),
        SocketAddr::V6(v6) if v6.ip().is_unspecified() => (Ipv6Addr::LOCALHOST, v6.port()).into(),
        addr => addr,
    }
}
