//! The node's UDP socket.
//!
//! Bound to a wildcard address, the socket learns at which local address each datagram arrived, and
//! replies from there; see [`Sources`]. One call may move a burst of datagrams; see [`offload`].
//!
//! Receiving may block, but sending never does: one slow interface would stall the whole node. A
//! datagram that does not fit the send buffer is lost, as it would be in any queue on the path.

use std::io::{self, IoSlice, IoSliceMut};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd};
use std::time::Duration;

use gossip_protocol::{Monotonic, Outputs, Wall};
use nix::libc::{in_addr, in_pktinfo, in6_addr, in6_pktinfo};
use nix::sys::socket::{
    ControlMessage, ControlMessageOwned, MsgFlags, SockaddrStorage, recvmsg, sendmsg, setsockopt,
    sockopt,
};
use nix::sys::time::{TimeVal, TimeValLike};
use rustix::io::Errno;
use rustix::net::sockopt::{
    set_ipv6_v6only, set_socket_recv_buffer_size, set_socket_send_buffer_size,
    socket_recv_buffer_size,
};
use rustix::net::{AddressFamily, RecvFlags, SendFlags, SocketType};

use super::RECEIVE_BUFFER_BYTES;
use super::offload::{self, Offload};
use super::send_errors::SendErrors;
use super::sources::{Source, Sources};
use crate::addresses::{canonical, mapped};

/// The requested send buffer. Datagrams for a host that has vanished occupy it until address
/// resolution fails, and one such host can fill the usual default. On macOS it also limits the size
/// of a datagram, by default to 9,216 bytes.
const SEND_BUFFER_BYTES: usize = 4 << 20;
/// The smallest buffer worth requesting: it holds any datagram.
const BUFFER_BYTES_MIN: usize = 64 << 10;

/// The flags of every send on the socket. On macOS, `DONTWAIT` has no bearing on buffer space. It
/// only makes a send fail while another thread is sending, such as one that wakes the loop.
pub(super) const SEND_FLAGS: SendFlags =
    if cfg!(target_os = "macos") { SendFlags::empty() } else { SendFlags::DONTWAIT };

#[derive(Debug)]
pub(super) struct Socket {
    udp: UdpSocket,
    local: SocketAddr,
    /// Present only if the socket is bound to a wildcard address.
    sources: Option<Sources>,
    errors: SendErrors,
    offload: Offload,
    /// The buffer for a datagram's ancillary data.
    control: Vec<u8>,
}

/// A datagram or a burst in the caller's buffer.
#[derive(Clone, Copy, Debug)]
pub(super) struct Arrival {
    pub(super) length: usize,
    /// The size of the datagrams, if this is a burst.
    pub(super) segment: Option<usize>,
    /// When it reached the host.
    pub(super) at: Option<Wall>,
    pub(super) from: Option<SocketAddr>,
    /// The local address at which it arrived, if the socket is bound to a wildcard address.
    pub(super) local: Option<Source>,
}

impl Socket {
    /// Binds `addr`. `[::]` includes IPv4, whatever the system's default. `fresh_for` is how long a
    /// datagram in a session pins the local address for replies to its peer; see [`Sources::new`].
    pub(super) fn bind(addr: SocketAddr, fresh_for: Duration) -> io::Result<Self> {
        let socket = open(if addr.is_ipv6() { AddressFamily::INET6 } else { AddressFamily::INET })?;
        let is_wildcard = addr.ip().is_unspecified();
        if is_wildcard && addr.is_ipv6() {
            set_ipv6_v6only(&socket, false)?;
            // This covers IPv4 too, with mapped addresses.
            setsockopt(&socket, sockopt::Ipv6RecvPacketInfo, &true)?;
        } else if is_wildcard {
            setsockopt(&socket, sockopt::Ipv4PacketInfo, &true)?;
        }
        rustix::net::bind(&socket, &addr)?;

        request_buffer(RECEIVE_BUFFER_BYTES, |bytes| set_socket_recv_buffer_size(&socket, bytes));
        request_buffer(SEND_BUFFER_BYTES, |bytes| set_socket_send_buffer_size(&socket, bytes));
        let udp = UdpSocket::from(socket);
        let local = udp.local_addr()?;
        // Without timestamps, congestion control is more cautious on a busy host.
        let _ = setsockopt(&udp, sockopt::ReceiveTimestamp, &true);

        let sources = is_wildcard.then(|| Sources::new(fresh_for));
        let control = nix::cmsg_space!(in6_pktinfo, TimeVal, i32);
        Ok(Self {
            udp,
            local,
            sources,
            errors: SendErrors::default(),
            offload: Offload::default(),
            control,
        })
    }

    pub(super) fn set_offload(&mut self, is_on: bool) {
        self.offload.is_on = offload::enable(&self.udp, is_on);
    }

    /// Limits how long a blocking receive waits. This must go through std: rustix sets
    /// `SO_RCVTIMEO_NEW`, which gVisor accepts and ignores.
    pub(super) fn set_read_timeout(&self, timeout: Duration) -> io::Result<()> {
        self.udp.set_read_timeout(Some(timeout))
    }

    /// See [`Offload::on_lasting_loss`].
    pub(super) fn on_lasting_loss(&mut self, now: Monotonic, to: SocketAddr) -> bool {
        self.offload.on_lasting_loss(now, to)
    }

    pub(super) fn local_addr(&self) -> SocketAddr {
        self.local
    }

    /// Returns the local address at which a datagram arrived.
    pub(super) fn arrival_addr(&self, arrival: &Arrival) -> SocketAddr {
        let ip = arrival.local.map_or(self.local.ip(), |source| source.ip);
        SocketAddr::new(ip.to_canonical(), self.local.port())
    }

    pub(super) fn try_clone(&self) -> io::Result<UdpSocket> {
        self.udp.try_clone()
    }

    /// Returns the size of the receive buffer that the system granted. Linux reports twice that
    /// size, to account for its own bookkeeping.
    pub(super) fn receive_buffer_bytes(&self) -> u64 {
        let granted = socket_recv_buffer_size(&self.udp).unwrap_or(0) as u64;
        if cfg!(target_os = "linux") { granted / 2 } else { granted }
    }

    /// The local addresses that peers use, on a wildcard socket.
    pub(super) fn sources(&mut self) -> Option<&mut Sources> {
        self.sources.as_mut()
    }

    /// Receives one datagram or burst. `flags` is empty or `DONTWAIT`.
    pub(super) fn receive(
        &mut self,
        buffer: &mut [u8],
        flags: RecvFlags,
    ) -> Result<Arrival, Errno> {
        let flags = if flags.is_empty() { MsgFlags::empty() } else { MsgFlags::MSG_DONTWAIT };
        let mut buffers = [IoSliceMut::new(buffer)];
        let control = Some(&mut *self.control);
        let message =
            recvmsg::<SockaddrStorage>(self.udp.as_raw_fd(), &mut buffers, control, flags)
                .map_err(errno)?;

        let from = message.address.and_then(|from| match from.as_sockaddr_in() {
            Some(v4) => Some(SocketAddr::from(*v4)),
            None => from.as_sockaddr_in6().map(|v6| canonical((*v6).into())),
        });
        let mut arrival =
            Arrival { length: message.bytes, segment: None, at: None, from, local: None };
        for control in message.cmsgs().into_iter().flatten() {
            if let ControlMessageOwned::ScmTimestamp(time) = control {
                arrival.at = time.num_nanoseconds().try_into().ok().map(Wall);
            }
            arrival.segment = arrival.segment.or(offload::segment_size(&control));
            arrival.local = arrival.local.or(source_of(control));
        }
        Ok(arrival)
    }

    /// Sends and clears the datagrams in `out`. Returns how many failed, which count as lost.
    pub(super) fn send(&mut self, now: Monotonic, out: &mut Outputs) -> u64 {
        let Self { udp, local, sources, errors, offload, .. } = self;
        let send = |to, burst: &[IoSlice<'_>]| {
            let source = sources.as_ref().and_then(|sources| sources.get(now, to));
            match send_from(udp, source, mapped(to, local), burst) {
                // The host may have lost that address, so let the system choose. A burst can fail
                // in the same way for other reasons, and comes back as single datagrams.
                Err(
                    Errno::INVAL
                    | Errno::NETUNREACH
                    | Errno::ADDRNOTAVAIL
                    | Errno::NODEV
                    | Errno::NXIO,
                ) if source.is_some() && burst.len() == 1 => {
                    sources.iter_mut().for_each(|sources| sources.forget(to));
                    send_from(udp, None, mapped(to, local), burst)
                }
                sent => sent,
            }
        };

        let mut failed = 0;
        offload.send(now, out.datagrams(), send, |to, error| {
            errors.log(now, *local, to, error);
            failed += 1;
        });
        out.clear_datagrams();
        failed
    }
}

impl AsFd for Socket {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.udp.as_fd()
    }
}

/// Opens a UDP socket that child processes do not inherit.
#[cfg(not(target_vendor = "apple"))]
fn open(family: AddressFamily) -> Result<OwnedFd, Errno> {
    rustix::net::socket_with(family, SocketType::DGRAM, rustix::net::SocketFlags::CLOEXEC, None)
}

/// macOS cannot set that flag when it creates the socket.
#[cfg(target_vendor = "apple")]
fn open(family: AddressFamily) -> Result<OwnedFd, Errno> {
    let socket = rustix::net::socket(family, SocketType::DGRAM, None)?;
    rustix::io::fcntl_setfd(&socket, rustix::io::FdFlags::CLOEXEC)?;
    Ok(socket)
}

/// Requests a buffer size, and halves it until the system accepts it. Linux silently caps a size
/// above its limit, but macOS may refuse the request and keep the default.
fn request_buffer(mut bytes: usize, mut set: impl FnMut(usize) -> Result<(), Errno>) {
    while bytes >= BUFFER_BYTES_MIN && set(bytes).is_err() {
        bytes /= 2;
    }
}

/// Returns the local address at which a datagram arrived, if this ancillary message has it.
fn source_of(message: ControlMessageOwned) -> Option<Source> {
    match message {
        ControlMessageOwned::Ipv4PacketInfo(info) => {
            // `ipi_spec_dst` is the local address. macOS leaves it zero and fills in only
            // `ipi_addr`, the destination in the IP header.
            let local =
                if info.ipi_spec_dst.s_addr == 0 { info.ipi_addr } else { info.ipi_spec_dst };
            let ip = Ipv4Addr::from(local.s_addr.to_ne_bytes());
            Some(Source { ip: ip.into(), interface: 0 })
        }
        ControlMessageOwned::Ipv6PacketInfo(info) => {
            let ip = Ipv6Addr::from(info.ipi6_addr.s6_addr);
            let interface = if ip.is_unicast_link_local() { info.ipi6_ifindex } else { 0 };
            Some(Source { ip: ip.into(), interface })
        }
        _ => None,
    }
}

/// Sends a datagram or a burst without blocking, from the local address `source` if given.
fn send_from(
    udp: &UdpSocket,
    source: Option<Source>,
    to: SocketAddr,
    burst: &[IoSlice<'_>],
) -> Result<(), Errno> {
    let size = burst[0].len() as u16;
    let segments = offload::segment_message(&size).filter(|_| burst.len() > 1);
    let flags = MsgFlags::from_bits_retain(SEND_FLAGS.bits().cast_signed());
    let send = |source: Option<ControlMessage<'_>>| {
        let controls: &[_] = match (source, segments) {
            (None, None) => return rustix::net::sendto(udp, &burst[0], SEND_FLAGS, &to),
            (Some(one), None) | (None, Some(one)) => &[one],
            (Some(source), Some(segments)) => &[source, segments],
        };
        let to = SockaddrStorage::from(to);
        sendmsg(udp.as_raw_fd(), burst, controls, flags, Some(&to)).map_err(errno)
    };

    // For an IPv4 peer of a dual-stack socket, macOS ignores IPv6 packet info. Linux takes either.
    let sent = match source.map(|source| (source.ip.to_canonical(), source.interface)) {
        None => send(None),
        Some((IpAddr::V4(ip), _)) => send(Some(ControlMessage::Ipv4PacketInfo(&in_pktinfo {
            ipi_ifindex: 0,
            ipi_spec_dst: in_addr { s_addr: u32::from_ne_bytes(ip.octets()) },
            ipi_addr: in_addr { s_addr: 0 },
        }))),
        Some((IpAddr::V6(ip), interface)) => {
            send(Some(ControlMessage::Ipv6PacketInfo(&in6_pktinfo {
                ipi6_addr: in6_addr { s6_addr: ip.octets() },
                ipi6_ifindex: interface,
            })))
        }
    };
    sent.map(drop)
}

fn errno(error: nix::Error) -> Errno {
    Errno::from_raw_os_error(error as i32)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn on_loopback() -> Socket {
        Socket::bind((Ipv4Addr::LOCALHOST, 0).into(), Duration::ZERO).unwrap()
    }

    #[test]
    fn receive_times_out() {
        let mut socket = on_loopback();
        socket.set_read_timeout(Duration::from_millis(1)).unwrap();

        let (done, result) = crossbeam_channel::bounded(1);
        let receive = move || done.send(socket.receive(&mut [0], RecvFlags::empty()).err());
        std::thread::Builder::new().name("receive".into()).spawn(receive).unwrap();
        assert_eq!(result.recv_timeout(Duration::from_secs(60)), Ok(Some(Errno::AGAIN)));
    }

    #[test]
    fn offload_is_on_exactly_if_the_system_splits_bursts() {
        let mut sender = on_loopback();
        sender.set_offload(true);
        let mut receiver = on_loopback();
        receiver.set_read_timeout(Duration::from_secs(60)).unwrap();
        let to = receiver.local_addr();

        let burst = [IoSlice::new(b"apple"), IoSlice::new(b"pear")];
        let mut next = || receiver.receive(&mut [0; 16], RecvFlags::empty()).unwrap().length;
        let is_split = cfg!(target_os = "linux")
            && send_from(&sender.udp, None, to, &burst).is_ok()
            && next() == 5
            && next() == 4;
        assert_eq!(sender.offload.is_on, is_split);
    }

    #[test]
    fn refused_buffer_size_is_halved() {
        // The system refuses sizes above `limit`. At 1.5 MiB, the request is halved twice.
        for (limit, expected) in
            [(usize::MAX, Some(4 << 20)), (1_536 << 10, Some(1 << 20)), (0, None)]
        {
            let mut granted = None;
            request_buffer(4 << 20, |bytes| {
                granted = Some(bytes).filter(|bytes| *bytes <= limit);
                granted.map(drop).ok_or(Errno::NOBUFS)
            });
            assert_eq!(granted, expected);
        }
    }

    /// The source is `ipi_spec_dst` (192.0.2.1), unless that is zero, as on macOS. It is then
    /// `ipi_addr` (192.0.2.2).
    #[test]
    fn source_falls_back_to_header_destination() {
        let address = |last_octet| in_addr { s_addr: u32::from_ne_bytes([192, 0, 2, last_octet]) };
        for (ipi_spec_dst, last_octet) in [(address(1), 1), (in_addr { s_addr: 0 }, 2)] {
            let info = in_pktinfo { ipi_ifindex: 1, ipi_spec_dst, ipi_addr: address(2) };
            let source = source_of(ControlMessageOwned::Ipv4PacketInfo(info)).unwrap();
            assert_eq!(source.ip, IpAddr::from([192, 0, 2, last_octet]));
        }
    }
}
