//! Packet capture for Wireshark, in pcapng format (draft-ietf-opsawg-pcapng) with IPv4 and UDP
//! headers.
//!
//! The output is a section header, one interface, and one block per datagram, all little-endian.
//! The caller drains the bytes and writes them.

use std::net::{Ipv4Addr, SocketAddrV4};

/// The block types.
const SECTION_HEADER_BLOCK: u32 = 0x0a0d_0d0a;
const INTERFACE_BLOCK: u32 = 1;
const ENHANCED_PACKET_BLOCK: u32 = 6;
/// Packets begin with their IP header: `LINKTYPE_RAW`.
const LINK_TYPE: u32 = 101;
/// The option that sets the timestamp unit to 10⁻⁹ s (`if_tsresol`, one byte and three of padding).
const TIMES_IN_NANOSECONDS: [u8; 8] = [9, 0, 1, 0, 9, 0, 0, 0];
/// Terminates a list of options (`opt_endofopt`).
const END_OF_OPTIONS: [u8; 4] = [0; 4];
/// The comment on datagrams that do not arrive (`opt_comment`, four bytes).
const LOST: [u8; 8] = [1, 0, 4, 0, b'l', b'o', b's', b't'];

const IP_HEADER_BYTES: usize = 20;
const UDP_HEADER_BYTES: usize = 8;
const UDP: u8 = 17;

/// The capture bytes that the caller has not drained yet.
#[derive(Debug)]
pub(super) struct Capture {
    bytes: Vec<u8>,
}

impl Capture {
    pub(super) fn begin() -> Self {
        let mut capture = Self { bytes: Vec::new() };

        let byte_order = 0x1a2b_3c4d_u32;
        // In little-endian order, the `u32` 1 is major version 1 followed by minor version 0.
        let version = 1u32;
        let unknown_length = u64::MAX;
        capture.block(
            SECTION_HEADER_BLOCK,
            &[&byte_order.to_le_bytes(), &version.to_le_bytes(), &unknown_length.to_le_bytes()],
        );

        // A snapshot length of 0 means that packets are not truncated.
        capture.block(
            INTERFACE_BLOCK,
            &[&LINK_TYPE.to_le_bytes(), &[0; 4], &TIMES_IN_NANOSECONDS, &END_OF_OPTIONS],
        );
        capture
    }

    /// Adds a datagram that was sent at this time, in nanoseconds since the Unix epoch.
    pub(super) fn add(
        &mut self,
        at: u64,
        from: SocketAddrV4,
        to: SocketAddrV4,
        datagram: &[u8],
        is_lost: bool,
    ) {
        let length = IP_HEADER_BYTES + UDP_HEADER_BYTES + datagram.len();
        let [time_high, time_low] = [(at >> 32) as u32, at as u32].map(u32::to_le_bytes);
        let length_field = (length as u32).to_le_bytes();
        let padding = &[0; 3][..length.next_multiple_of(4) - length];
        let options: &[&[u8]] = if is_lost { &[&LOST, &END_OF_OPTIONS] } else { &[] };

        let packet: [&[u8]; 9] = [
            &[0; 4], // The interface.
            &time_high,
            &time_low,
            &length_field, // The captured length.
            &length_field, // The original length.
            &ip_header(*from.ip(), *to.ip(), length),
            &udp_header(from.port(), to.port(), datagram.len()),
            datagram,
            padding,
        ];
        self.block(ENHANCED_PACKET_BLOCK, &[&packet[..], options].concat());
    }

    /// Appends a block: its type, its length, its body, and its length again.
    fn block(&mut self, kind: u32, parts: &[&[u8]]) {
        let framing_bytes = 3 * size_of::<u32>();
        let length = framing_bytes + parts.iter().map(|part| part.len()).sum::<usize>();
        let length = (length as u32).to_le_bytes();
        self.bytes.extend_from_slice(&kind.to_le_bytes());
        self.bytes.extend_from_slice(&length);
        parts.iter().for_each(|part| self.bytes.extend_from_slice(part));
        self.bytes.extend_from_slice(&length);
    }

    /// Drains the bytes written since the last call.
    pub(super) fn take(&mut self) -> Vec<u8> {
        std::mem::take(&mut self.bytes)
    }
}

/// The header of an IPv4 packet of this length (RFC 791).
fn ip_header(from: Ipv4Addr, to: Ipv4Addr, length: usize) -> [u8; IP_HEADER_BYTES] {
    let [high, low] = (length as u16).to_be_bytes();
    let [a, b, c, d] = from.octets();
    let [e, f, g, h] = to.octets();
    // Version 4 with a 20-byte header, "don't fragment", and a TTL of 64.
    let mut header = [0x45, 0, high, low, 0, 0, 0x40, 0, 64, UDP, 0, 0, a, b, c, d, e, f, g, h];
    // The checksum is the complement of the ones' complement sum of all 16-bit words (RFC 1071).
    let words = header.as_chunks().0.iter().map(|&word| u32::from(u16::from_be_bytes(word)));
    let sum: u32 = words.sum();
    let folded = (sum & 0xffff) + (sum >> 16);
    let checksum = !((folded & 0xffff) + (folded >> 16)) as u16;
    header[10..12].copy_from_slice(&checksum.to_be_bytes());
    header
}

/// The header of a UDP datagram with a payload of `bytes`. It has no checksum, which RFC 768
/// allows.
fn udp_header(from: u16, to: u16, bytes: usize) -> [u8; UDP_HEADER_BYTES] {
    let [[a, b], [c, d]] = [from, to].map(u16::to_be_bytes);
    let [high, low] = ((UDP_HEADER_BYTES + bytes) as u16).to_be_bytes();
    [a, b, c, d, high, low, 0, 0]
}
