//! Blocks of ports that stay free, wherever the system's ephemeral range lies.
//!
//! Blocks outside that range come first, because other programs cannot get their ports by chance.
//! A tuned server has none. So the program and the tests connect with `SO_REUSEADDR`, which lets a
//! node listen on the same port, and tests bind ports of their own lab instead of port 0.

use std::net::{SocketAddr, TcpListener, TcpStream, ToSocketAddrs, UdpSocket};
use std::ops::RangeInclusive;
use std::{fs, io};

use socket2::{Domain, Socket, Type};

use super::TEST_TIMEOUT;

const FIRST: u16 = 10_000;
pub(super) const PER_BLOCK: u16 = 80;
const BLOCKS: u16 = 280;

/// Reserves a block of free ports. The first stays bound as a lock, which also works across users
/// and checkouts.
pub(super) fn reserve() -> (u16, UdpSocket) {
    let mut origins: Vec<u16> = (0..BLOCKS).map(|block| FIRST + block * PER_BLOCK).collect();
    // Start at a block that depends on the pid, so that concurrent tests rarely try the same one.
    origins.rotate_left(std::process::id() as usize % usize::from(BLOCKS));
    if let Some(range) = ephemeral_range() {
        origins.sort_by_key(|origin| origin + PER_BLOCK > *range.start() && origin <= range.end());
    }

    origins.into_iter().find_map(try_reserve).expect("there are free ports")
}

fn try_reserve(origin: u16) -> Option<(u16, UdpSocket)> {
    let reserved = UdpSocket::bind(("127.0.0.1", origin)).ok()?;
    (origin + 1..origin + PER_BLOCK).all(is_free).then_some((origin, reserved))
}

fn is_free(port: u16) -> bool {
    let addr = ("127.0.0.1", port);
    UdpSocket::bind(addr).is_ok() && TcpListener::bind(addr).is_ok()
}

fn ephemeral_range() -> Option<RangeInclusive<u16>> {
    let text = fs::read_to_string("/proc/sys/net/ipv4/ip_local_port_range").ok()?;
    let mut ports = text.split_whitespace();
    Some(ports.next()?.parse().ok()?..=ports.next()?.parse().ok()?)
}

/// Like [`TcpStream::connect`], but a node can still listen on the connection's own port.
pub(crate) fn connect(to: impl ToSocketAddrs) -> io::Result<TcpStream> {
    let addr: SocketAddr = to.to_socket_addrs()?.next().expect("an address");
    let socket = Socket::new(Domain::for_address(addr), Type::STREAM, None)?;
    socket.set_reuse_address(true)?;
    socket.connect_timeout(&addr.into(), TEST_TIMEOUT)?;
    Ok(socket.into())
}
