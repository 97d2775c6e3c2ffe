//! An attacker without the key captures all datagrams and replays them.
//!
//! The `Sniffer` captures the datagrams, and the `Eavesdropper` sends them again from its own
//! address. The nodes must drop the replays, must not take them for signs of life, and must not
//! answer them with much more data than they received, which would allow an amplification attack.

use std::net::{SocketAddr, UdpSocket};
use std::os::fd::OwnedFd;

use gossip_protocol::{Counters, MessageId, NodeId, PeerState};
use rustix::net::{
    AddressFamily, RecvFlags, SocketFlags, SocketType, eth, recv, socket_with, sockopt,
};

use super::lab::Lab;
use crate::harness::{namespace, wait_for};

/// The address of all nodes.
const LOOPBACK: &str = "127.0.0.1";
/// Where the eavesdropper sends from.
const EAVESDROPPER_ADDR: &str = "127.0.0.66:0";

#[test]
#[ignore = "needs namespaces"]
fn replayed_datagrams_have_no_effect() {
    namespace::inside(|| {
        let mut sniffer = Sniffer::listen();
        let mut lab = Lab::start("random 3", 8);
        lab.until_linked();
        let mut ids: Vec<MessageId> = (1..=8).map(|node| lab.send(node, "banana")).collect();
        lab.until_all_hold(8);
        sniffer.read_packets();
        let before = lab.counters();
        let mut eavesdropper = Eavesdropper::new();
        // Replay each datagram from a foreign address, to its destination and to another node.
        for (index, datagram) in sniffer.captured.iter().enumerate() {
            eavesdropper.send(&datagram.bytes, datagram.to);
            eavesdropper.send(&datagram.bytes, lab.addr(1 + index as u32 % 8));
        }
        ids.push(lab.send(1, "apple"));
        lab.until_all_hold(9);
        eavesdropper.assert_no_amplification();
        // Expect at least one drop per captured datagram, although each was replayed twice.
        let expected = dropped_replays(&before) + sniffer.captured.len() as u64;
        wait_for("the replays to be dropped", || dropped_replays(&lab.counters()) >= expected);
        ids.extend(replay_killed_node(&mut lab, &mut sniffer, &mut eavesdropper));
        ids.sort_unstable();
        lab.assert_all_hold_once(&ids);
        eavesdropper.assert_no_amplification();
    });
}

/// Kills node 1 and replays its datagrams, both from its own address and from another. Its
/// neighbours must still declare it dead. Returns the ids of the messages sent meanwhile.
fn replay_killed_node(
    lab: &mut Lab,
    sniffer: &mut Sniffer,
    eavesdropper: &mut Eavesdropper,
) -> Vec<MessageId> {
    let (addr, neighbours) = (lab.addr(1), lab.neighbours(1));
    sniffer.read_packets();
    lab.kill(&[1]);
    sniffer.read_packets();
    let forger = UdpSocket::bind(addr).unwrap();
    let replayed: Vec<&Captured> =
        sniffer.captured.iter().filter(|captured| captured.from == addr).collect();
    assert!(replayed.len() > 20, "{} captured", replayed.len());
    let mut ids = Vec::new();
    // Each turn replays a seventh of the datagrams, and one of nodes 2 to 8 sends a message.
    wait_for("node 1 to be declared dead", || {
        let turn = ids.len() % 7;
        for captured in replayed.iter().skip(turn).step_by(7) {
            forger.send_to(&captured.bytes, captured.to).unwrap();
            eavesdropper.send(&captured.bytes, captured.to);
        }
        ids.push(lab.send(2 + turn as u32, "cherry"));
        neighbours.iter().all(|node| {
            let peers = lab.status(*node).peers;
            peers.iter().any(|peer| peer.node == NodeId(1) && peer.state == PeerState::Dead)
        })
    });
    // The caller has already sent 9 messages.
    lab.until_all_hold(9 + ids.len() as u64);
    ids
}

/// The datagrams dropped for an unknown session, a repeated counter or a wrong source address.
fn dropped_replays(counters: &Counters) -> u64 {
    counters.dropped_session + counters.dropped_replayed + counters.dropped_elsewhere
}

/// A datagram on the wire.
struct Captured {
    from: SocketAddr,
    to: SocketAddr,
    bytes: Vec<u8>,
}

/// A packet socket that captures all traffic in the test's network namespace.
struct Sniffer {
    socket: OwnedFd,
    captured: Vec<Captured>,
}

impl Sniffer {
    fn listen() -> Self {
        let (family, kind) = (AddressFamily::PACKET, SocketType::DGRAM);
        let socket = socket_with(family, kind, SocketFlags::CLOEXEC, Some(eth::ALL)).unwrap();
        sockopt::set_socket_recv_buffer_size(&socket, 8 << 20).unwrap();
        Self { socket, captured: Vec::new() }
    }

    /// Reads the packets sent so far. Loopback shows each packet twice.
    fn read_packets(&mut self) {
        let mut packet = vec![0; 1 << 16];
        while let Ok((length, _)) = recv(&self.socket, &mut packet[..], RecvFlags::DONTWAIT) {
            self.captured.extend(parse_udp(&packet[..length]));
        }
    }
}

/// Parses an IPv4 packet, and returns its UDP datagram if a node sent it.
fn parse_udp(packet: &[u8]) -> Option<Captured> {
    // The first byte holds the IP version and the header length in 32-bit words. Byte 9 is the
    // protocol, which is 17 for UDP.
    let header_bytes = usize::from(packet.first()? & 0xf) * 4;
    let (ip, udp) = packet.split_at_checked(header_bytes)?;
    let is_udp = packet[0] >> 4 == 4 && *ip.get(9)? == 17;
    let addr = |octets: &[u8], port: &[u8]| {
        let octets = <[u8; 4]>::try_from(octets).ok()?;
        Some(SocketAddr::from((octets, u16::from_be_bytes(port.try_into().ok()?))))
    };
    // The IP header has the addresses at 12 and 16. The 8-byte UDP header starts with the ports.
    let (from, to) =
        (addr(ip.get(12..16)?, udp.get(..2)?)?, addr(ip.get(16..20)?, udp.get(2..4)?)?);
    let bytes = udp.get(8..)?.to_vec();
    let is_ours = from.ip().to_string() == LOOPBACK && bytes.starts_with(&gossip_protocol::MAGIC);
    (is_udp && is_ours).then_some(Captured { from, to, bytes })
}

/// The eavesdropper's socket, and the bytes that it has sent and received.
struct Eavesdropper {
    socket: UdpSocket,
    sent: usize,
    received: usize,
}

impl Eavesdropper {
    fn new() -> Self {
        let socket = UdpSocket::bind(EAVESDROPPER_ADDR).unwrap();
        socket.set_nonblocking(true).unwrap();
        Self { socket, sent: 0, received: 0 }
    }

    fn send(&mut self, bytes: &[u8], to: SocketAddr) {
        self.sent += bytes.len();
        // A failed send is harmless.
        let _ = self.socket.send_to(bytes, to);
        self.receive();
    }

    fn receive(&mut self) {
        let mut bytes = [0; 1 << 16];
        while let Ok(length) = self.socket.recv(&mut bytes) {
            self.received += length;
        }
    }

    /// Asserts that the nodes replied with at most three times the bytes that were sent to them.
    #[track_caller]
    fn assert_no_amplification(&mut self) {
        self.receive();
        assert!(self.received <= 3 * self.sent, "got {} bytes for {}", self.received, self.sent);
    }
}
