//! Checks whether ports are free and finds the process that uses one.

use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpListener, UdpSocket};

use super::process_id::Holder;
use crate::network::{Error, Transport};
use crate::platform;

/// A node's control address: loopback, with the same port number as its UDP address.
pub(in crate::network) fn control_addr(addr: SocketAddr) -> SocketAddr {
    SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), addr.port())
}

/// Binds and releases both ports of a node.
///
/// This is racy, but catches most conflicts before any process starts and identifies the transport.
pub(in crate::network) fn check_free(addr: SocketAddr) -> Result<(), Error> {
    check_bind(addr, Transport::Udp, UdpSocket::bind(addr).map(drop))?;
    let control = control_addr(addr);
    check_bind(control, Transport::Tcp, TcpListener::bind(control).map(drop))
}

/// Whether another program has one of the two ports that a node with this address needs.
pub(in crate::network) fn is_taken(addr: SocketAddr) -> bool {
    let in_use = |error: io::Error| error.kind() == io::ErrorKind::AddrInUse;
    UdpSocket::bind(addr).is_err_and(in_use)
        || TcpListener::bind(control_addr(addr)).is_err_and(in_use)
}

/// The error for a port that a node found taken.
pub(in crate::network) fn taken(addr: SocketAddr) -> Error {
    match check_free(addr) {
        Err(error) => error,
        // The port has been released since.
        Ok(()) => Error::PortTaken { addr, transport: Transport::Udp, holder: None },
    }
}

fn check_bind(addr: SocketAddr, transport: Transport, bound: io::Result<()>) -> Result<(), Error> {
    match bound {
        Ok(()) => Ok(()),
        Err(error) if error.kind() == io::ErrorKind::AddrInUse => {
            Err(Error::PortTaken { addr, transport, holder: holder(addr, transport) })
        }
        Err(source) => Err(Error::PortRefused(addr, source)),
    }
}

/// The process that has a port, if the system reveals it.
fn holder(addr: SocketAddr, transport: Transport) -> Option<Holder> {
    Holder::of(match transport {
        Transport::Udp => platform::udp_port_holder(addr)?,
        Transport::Tcp => platform::tcp_port_holder(addr)?,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const LOOPBACK: (Ipv4Addr, u16) = (Ipv4Addr::LOCALHOST, 0);

    #[test]
    #[cfg_attr(any(not(target_os = "linux"), feature = "portable"), ignore = "needs /proc")]
    fn identifies_the_holder_of_a_port() {
        let udp = UdpSocket::bind(LOOPBACK).unwrap();
        let addr = udp.local_addr().unwrap();
        let found = holder(addr, Transport::Udp).unwrap();
        assert_eq!(found.pid, std::process::id());
        assert!(!found.command.is_empty());
        match check_free(addr) {
            Err(Error::PortTaken { addr: taken, transport, holder }) => {
                assert_eq!((taken, transport), (addr, Transport::Udp));
                assert_eq!(holder, Some(found));
            }
            other => panic!("{other:?}"),
        }
    }

    #[test]
    #[cfg_attr(any(not(target_os = "linux"), feature = "portable"), ignore = "needs /proc")]
    fn conflict_on_the_control_port_reports_tcp() {
        let tcp = TcpListener::bind(LOOPBACK).unwrap();
        let addr = tcp.local_addr().unwrap();
        match check_free(addr) {
            Err(Error::PortTaken { transport, holder: Some(holder), .. }) => {
                assert_eq!((transport, holder.pid), (Transport::Tcp, std::process::id()));
            }
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn check_releases_the_port() {
        let addr = UdpSocket::bind(LOOPBACK).unwrap().local_addr().unwrap();
        if check_free(addr).is_ok() {
            assert!(UdpSocket::bind(addr).is_ok());
        }
    }
}
