//! Encoding of a datagram's header (sender, session, counter) and its authentication tag.
//!
//! The forms hello, welcome and opening make up the handshake; see [`super::sessions`].
//!
//! | Form | Fields after magic and version | Tagged with |
//! |---|---|---|
//! | hello | `00`, sender, incarnation, receiver, known, elsewhere, initiator's nonce | the network's key |
//! | welcome | `01`, sender, incarnation, receiver, initiator's nonce, responder's nonce | the session's key |
//! | opening | `02`, sender, incarnation, both nonces, counter, frames | the session's key |
//! | session | `03`, sender, session, counter, frames | the session's key |
//! | encrypted | `06`, sender, session, key id, counter, encrypted frames | the AEAD key of that direction |
//!
//! | Field | Encoding | Bytes | Why it is there |
//! |---|---|---|---|
//! | magic | `67 c5` | 2 | identifies the protocol, for nodes and for packet dissectors |
//! | version | `02` | 1 | any other is dropped and counted |
//! | form | one of those above | 1 | most datagrams are of the shortest form |
//! | sender, receiver | varints | 1–5 | the receiver looks up the session by the sender |
//! | incarnation | varint | 1–9 | identifies this start of the sender |
//! | known | varint | 1–9 | the receiver's latest incarnation known to the sender, or 0. An earlier incarnation is outdated. In a hello to the sender's own number: its uptime in milliseconds |
//! | elsewhere | option of an address | 1–21 | the address of another node with the receiver's number |
//! | nonces | raw | 16 each | inputs to the session key; see [`super::sessions`] |
//! | session | raw | 4 | selects one of the two sessions with the sender without hashing |
//! | key id | raw | 2 | selects the key exchange that produced the key |
//! | counter | varint | 1–9 | increments with each datagram of a session, for replay protection |
//! | tag | BLAKE3, keyed, over all preceding bytes, truncated | 16 | rejects non-members and other sessions |
//!
//! This module holds no keys; [`Sealed::is_tagged`] takes one as an argument. Any change to this
//! layout or to that of the frames ([`super::frame`]) needs a new version.

use std::net::SocketAddr;

use constant_time_eq::constant_time_eq_16;
use serde::de::DeserializeOwned;

use crate::datagram::codec;
use crate::ids::{Incarnation, NodeId, Origin};
use crate::report::Counters;

/// The first two bytes of every datagram. They are not valid UTF-8 and start no common protocol.
pub const MAGIC: [u8; 2] = [0x67, 0xc5];
/// The wire format version, which is the third byte of every datagram.
pub const VERSION: u8 = 2;
/// The length of the authentication tag that ends every datagram.
pub const TAG_BYTES: usize = 16;
/// The longest header before frames: magic (2), version, form, sender (5), incarnation (9), nonces
/// (32), counter (9).
pub(crate) const HEADER_BYTES_MAX: usize = 59;
/// The header of an encrypted datagram without its varints: magic, version, form, session, key id.
const ENCRYPTED_FIXED_BYTES: usize = 10;
/// The longest datagram that is parsed. UDP cannot carry more, but other drivers might.
const DATAGRAM_BYTES_MAX: usize = u16::MAX as usize;

// The form byte of each `Header` variant. Forms 4 and 5 are in `discovery`, and 7 is in `train`.
const HELLO: u8 = 0;
const WELCOME: u8 = 1;
const OPENING: u8 = 2;
const SESSION: u8 = 3;
const ENCRYPTED: u8 = 6;

/// A handshake nonce, bound to one peer and address. Its creator can verify it without state.
#[derive(Clone, Copy, Debug, Eq)]
pub(crate) struct Nonce(pub(crate) [u8; 16]);

impl PartialEq for Nonce {
    /// Compares in constant time, because a nonce is a keyed hash that proves an address.
    fn eq(&self, other: &Self) -> bool {
        constant_time_eq_16(&self.0, &other.0)
    }
}

/// The nonces of both ends of a session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Nonces {
    pub(crate) initiator: Nonce,
    pub(crate) responder: Nonce,
}

/// Distinguishes the sessions between two nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SessionId(pub(crate) [u8; 4]);

/// Distinguishes the encryption keys of a session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct KeyId(pub(crate) [u8; 2]);

/// The header that precedes the frames of a datagram. The module documentation describes the
/// fields.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Header {
    /// 0: requests a session, because the sender has none or only a stale one. Carries no frames.
    Hello {
        sender: Origin,
        receiver: NodeId,
        known: Incarnation,
        elsewhere: Option<SocketAddr>,
        initiator: Nonce,
    },
    /// 1: an answer to a hello. Carries no frames.
    Welcome { sender: Origin, receiver: NodeId, nonces: Nonces },
    /// 2: frames, with the fields that the receiver needs to create the session.
    Opening { sender: Origin, nonces: Nonces, counter: u64 },
    /// 3: frames in an established session.
    Session { sender: NodeId, session: SessionId, counter: u64 },
    /// 6: encrypted frames, or none to confirm a key exchange. The counter is the AEAD nonce.
    Encrypted { sender: NodeId, session: SessionId, key: KeyId, counter: u64 },
}

impl Header {
    /// The number of the node that sent the datagram.
    pub(crate) fn sender(&self) -> NodeId {
        match self {
            Self::Hello { sender, .. }
            | Self::Welcome { sender, .. }
            | Self::Opening { sender, .. } => sender.node,
            Self::Session { sender, .. } | Self::Encrypted { sender, .. } => *sender,
        }
    }

    /// Returns the receiver's number. Only hellos and welcomes have one, and they carry no frames.
    pub(crate) fn receiver(&self) -> Option<NodeId> {
        match self {
            Self::Hello { receiver, .. } | Self::Welcome { receiver, .. } => Some(*receiver),
            Self::Opening { .. } | Self::Session { .. } | Self::Encrypted { .. } => None,
        }
    }
}

/// Why a datagram was dropped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Dropped {
    /// The datagram is too short or has the wrong magic.
    Magic,
    /// It has an unsupported version.
    Version,
    /// It is malformed.
    Malformed,
    /// It claims to come from this node.
    Own,
    /// It is a welcome from another node with this node's number.
    NumberTaken,
    /// A peer knows a later incarnation of this node.
    Outdated(Incarnation),
    /// Its session is unknown, or its nonces are not valid for this node, address and time.
    Session,
    /// It is a replay, or too old for the replay window.
    Replayed,
    /// Its tag is invalid.
    Tag,
    /// It is a hello that is not tagged with the network's key.
    Key,
    /// It did not come from the address of its session.
    WrongAddress,
    /// It is from an earlier incarnation of its sender.
    Stale,
    /// There is no room for another session.
    Refused,
}

impl Dropped {
    /// Returns the counter for this reason.
    pub(crate) fn counter(self, counters: &mut Counters) -> &mut u64 {
        match self {
            Self::Magic => &mut counters.dropped_magic,
            Self::Version => &mut counters.dropped_version,
            Self::Malformed => &mut counters.dropped_malformed,
            Self::Own | Self::NumberTaken => &mut counters.dropped_own,
            Self::Session => &mut counters.dropped_session,
            Self::Replayed => &mut counters.dropped_replayed,
            Self::Tag | Self::Key => &mut counters.dropped_tag,
            Self::WrongAddress => &mut counters.dropped_elsewhere,
            Self::Stale | Self::Outdated(_) => &mut counters.dropped_stale,
            Self::Refused => &mut counters.limit_sessions_refused,
        }
    }
}

/// A datagram whose header was read, and whose tag is yet to be checked.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Sealed<'a> {
    pub(crate) header: Header,
    pub(crate) frames: &'a [u8],
    /// The bytes that the tag covers: the header and the frames.
    signed: &'a [u8],
    tag: &'a [u8; TAG_BYTES],
}

impl<'a> Sealed<'a> {
    /// The frames and the tag of an encrypted datagram, if the varints in its header use their
    /// shortest encoding.
    ///
    /// A Noise transport message has no associated data, so the tag does not cover the header. As
    /// in WireGuard, each header field either selects the key or is the nonce, so changing its
    /// value fails decryption. Only a different encoding of the same value would go unnoticed.
    pub(crate) fn noise_message(&self) -> Option<(&'a [u8], &'a [u8; TAG_BYTES])> {
        let Header::Encrypted { sender, counter, .. } = self.header else { return None };
        let shortest =
            ENCRYPTED_FIXED_BYTES + varint_bytes(sender.0.into()) + varint_bytes(counter);
        (self.signed.len() - self.frames.len() == shortest).then_some((self.frames, self.tag))
    }

    /// Returns whether the datagram belongs to a session rather than a handshake.
    pub(crate) fn is_in_session(&self) -> bool {
        self.header.receiver().is_none()
    }

    /// Whether the tag was made with this key.
    pub(crate) fn is_tagged(&self, key: &[u8; 32]) -> bool {
        constant_time_eq_16(&tag(self.signed, key), self.tag)
    }
}

fn varint_bytes(number: u64) -> usize {
    match number {
        0..=250 => 1,
        251..=0xffff => 3,
        0x1_0000..=0xffff_ffff => 5,
        _ => 9,
    }
}

/// Whether a datagram of any form ends with a tag made with this key.
pub(crate) fn has_valid_tag(bytes: &[u8], key: &[u8; 32]) -> bool {
    bytes
        .split_last_chunk()
        .is_some_and(|(signed, found)| constant_time_eq_16(&tag(signed, key), found))
}

/// Reads a header. Its fields are untrusted until the tag has been verified.
pub(crate) fn read(bytes: &[u8]) -> Result<Sealed<'_>, Dropped> {
    if bytes.len() > DATAGRAM_BYTES_MAX {
        return Err(Dropped::Malformed);
    }

    // Cheap checks come first: a datagram of another program costs no hash.
    let rest = bytes.strip_prefix(&MAGIC).ok_or(Dropped::Magic)?;
    let (&version, _) = rest.split_first().ok_or(Dropped::Magic)?;
    // Check the version next, because other versions may have another layout.
    if version != VERSION {
        return Err(Dropped::Version);
    }

    let (signed, tag) = bytes
        .split_last_chunk::<TAG_BYTES>()
        // The tag must not overlap magic and version.
        .filter(|(signed, _)| signed.len() > MAGIC.len())
        .ok_or(Dropped::Magic)?;
    let mut rest = Reader(&signed[MAGIC.len() + 1..]);
    let header = rest.header().ok_or(Dropped::Malformed)?;
    let frames = rest.0;

    let frames_fit_form = match header {
        Header::Hello { .. } | Header::Welcome { .. } => frames.is_empty(),
        Header::Opening { .. } | Header::Session { .. } => !frames.is_empty(),
        Header::Encrypted { .. } => true,
    };
    if !frames_fit_form {
        return Err(Dropped::Malformed);
    }

    Ok(Sealed { header, frames, signed, tag })
}

/// A cursor over the unread bytes.
struct Reader<'a>(&'a [u8]);

impl Reader<'_> {
    fn header(&mut self) -> Option<Header> {
        let [form] = self.raw()?;
        Some(match form {
            HELLO => Header::Hello {
                sender: self.origin()?,
                receiver: self.node()?,
                known: self.value()?,
                elsewhere: self.value()?,
                initiator: self.nonce()?,
            },
            WELCOME => Header::Welcome {
                sender: self.origin()?,
                receiver: self.node()?,
                nonces: self.nonces()?,
            },
            OPENING => Header::Opening {
                sender: self.origin()?,
                nonces: self.nonces()?,
                counter: self.value()?,
            },
            SESSION => Header::Session {
                sender: self.node()?,
                session: SessionId(self.raw()?),
                counter: self.value()?,
            },
            ENCRYPTED => Header::Encrypted {
                sender: self.node()?,
                session: SessionId(self.raw()?),
                key: KeyId(self.raw()?),
                counter: self.value()?,
            },
            _ => return None,
        })
    }

    fn raw<const N: usize>(&mut self) -> Option<[u8; N]> {
        let (taken, rest) = self.0.split_first_chunk()?;
        self.0 = rest;
        Some(*taken)
    }

    /// A node's number, which is never 0.
    fn node(&mut self) -> Option<NodeId> {
        let (number, used) = codec::decode_number(self.0).ok()?;
        self.0 = &self.0[used..];
        (number != 0).then_some(NodeId(number))
    }

    fn value<T: DeserializeOwned>(&mut self) -> Option<T> {
        let (value, used) = codec::decode_prefix(self.0).ok()?;
        self.0 = &self.0[used..];
        Some(value)
    }

    /// A node's number and incarnation, neither of which is ever 0.
    fn origin(&mut self) -> Option<Origin> {
        let node = self.node()?;
        let incarnation: Incarnation = self.value()?;
        (incarnation != 0).then_some(Origin { node, incarnation })
    }

    fn nonce(&mut self) -> Option<Nonce> {
        self.raw().map(Nonce)
    }

    fn nonces(&mut self) -> Option<Nonces> {
        Some(Nonces { initiator: self.nonce()?, responder: self.nonce()? })
    }
}

/// Begins a datagram at the end of `to`.
pub(crate) fn write(header: &Header, to: &mut Vec<u8>) {
    to.extend_from_slice(&MAGIC);
    to.push(VERSION);
    match header {
        Header::Hello { sender, receiver, known, elsewhere, initiator } => {
            to.push(HELLO);
            codec::encode_into(&(sender, receiver, known, elsewhere), to);
            to.extend_from_slice(&initiator.0);
        }
        Header::Welcome { sender, receiver, nonces } => {
            to.push(WELCOME);
            codec::encode_into(&(sender, receiver), to);
            to.extend_from_slice(&nonces.initiator.0);
            to.extend_from_slice(&nonces.responder.0);
        }
        Header::Opening { sender, nonces, counter } => {
            to.push(OPENING);
            codec::encode_into(sender, to);
            to.extend_from_slice(&nonces.initiator.0);
            to.extend_from_slice(&nonces.responder.0);
            codec::encode_into(counter, to);
        }
        Header::Session { sender, session, counter } => {
            to.push(SESSION);
            codec::encode_into(sender, to);
            to.extend_from_slice(&session.0);
            codec::encode_into(counter, to);
        }
        Header::Encrypted { sender, session, key, counter } => {
            to.push(ENCRYPTED);
            codec::encode_into(sender, to);
            to.extend_from_slice(&session.0);
            to.extend_from_slice(&key.0);
            codec::encode_into(counter, to);
        }
    }
}

/// Ends the datagram that began at `start` with its tag.
pub(crate) fn seal(to: &mut Vec<u8>, start: usize, key: &[u8; 32]) {
    let tag = tag(&to[start..], key);
    to.extend_from_slice(&tag);
}

/// The first bytes of the keyed hash.
pub(super) fn tag(bytes: &[u8], key: &[u8; 32]) -> [u8; TAG_BYTES] {
    let hash = blake3::keyed_hash(key, bytes);
    let mut tag = [0; TAG_BYTES];
    tag.copy_from_slice(&hash.as_bytes()[..TAG_BYTES]);
    tag
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const KEY: [u8; 32] = [7; 32];

    fn sealed(header: &Header, frames: &[u8]) -> Vec<u8> {
        let mut bytes = Vec::new();
        write(header, &mut bytes);
        assert!(header.receiver().is_some() || bytes.len() <= HEADER_BYTES_MAX, "{header:?}");
        bytes.extend_from_slice(frames);
        seal(&mut bytes, 0, &KEY);
        bytes
    }

    fn headers() -> impl Strategy<Value = Header> {
        let sender = (1u32.., 1u64..)
            .prop_map(|(node, incarnation)| Origin { node: NodeId(node), incarnation });
        let nonces = any::<([u8; 16], [u8; 16])>()
            .prop_map(|(a, b)| Nonces { initiator: Nonce(a), responder: Nonce(b) });
        (sender, nonces, 1u32.., any::<u64>(), any::<[u8; 4]>(), 0..4).prop_map(
            |(sender, nonces, receiver, counter, session, form)| match form {
                0 => Header::Hello {
                    sender,
                    receiver: NodeId(receiver),
                    // A hello has no counter or session, so those random values fill its own
                    // fields.
                    known: counter,
                    elsewhere: (session[0] > 99).then(|| (session, 7000).into()),
                    initiator: nonces.initiator,
                },
                1 => Header::Welcome { sender, receiver: NodeId(receiver), nonces },
                2 => Header::Opening { sender, nonces, counter },
                _ => Header::Session { sender: sender.node, session: SessionId(session), counter },
            },
        )
    }

    #[test]
    fn session_datagram_golden_bytes() {
        let header =
            Header::Session { sender: NodeId(9), session: SessionId([1, 2, 3, 4]), counter: 300 };
        let bytes = sealed(&header, &[9]);
        let (body, tag) = bytes.split_at(bytes.len() - TAG_BYTES);
        // Magic (2 bytes), version, form, sender, session (4), counter (3), and the frame.
        assert_eq!(body, [0x67, 0xc5, 2, 3, 9, 1, 2, 3, 4, 0xfb, 0x2c, 1, 9]);
        assert_eq!(tag, &blake3::keyed_hash(&KEY, body).as_bytes()[..16]);
    }

    #[test]
    fn reports_drop_reasons() {
        let session = Header::Session { sender: NodeId(9), session: SessionId([0; 4]), counter: 0 };
        let good = sealed(&session, &[9]);
        let reason = |bytes: &[u8]| read(bytes).map(|_| ()).unwrap_err();
        assert_eq!(reason(b""), Dropped::Magic);
        assert_eq!(reason(b"GET / HTTP/1.1\r\n"), Dropped::Magic);
        assert_eq!(reason(&good[..10]), Dropped::Magic);
        // Bytes 2, 3 and 4 are the version, the form and the sender.
        for (index, value, why) in
            [(2, 1, Dropped::Version), (3, 4, Dropped::Malformed), (4, 0, Dropped::Malformed)]
        {
            let mut other = good.clone();
            other[index] = value;
            assert_eq!(reason(&other), why, "{value} at {index}");
        }
        assert_eq!(reason(&sealed(&session, &[])), Dropped::Malformed, "no frames");
        // `good` has one byte of frames, and the rest is its header and tag.
        let frame_bytes_max = DATAGRAM_BYTES_MAX - good.len() + 1;
        assert!(read(&sealed(&session, &vec![9; frame_bytes_max])).is_ok());
        assert_eq!(reason(&sealed(&session, &vec![9; frame_bytes_max + 1])), Dropped::Malformed);
        let hello = Header::Hello {
            sender: Origin { node: NodeId(9), incarnation: 1 },
            receiver: NodeId(8),
            known: 0,
            elsewhere: None,
            initiator: Nonce([1; 16]),
        };
        assert!(read(&sealed(&hello, &[])).is_ok());
        assert_eq!(reason(&sealed(&hello, &[9])), Dropped::Malformed, "a hello with frames");
    }

    proptest! {
        #[test]
        fn headers_round_trip(
            header in headers(), frames in prop::collection::vec(any::<u8>(), 1..20),
        ) {
            let frames = if header.receiver().is_none() { &frames[..] } else { &[] };
            let bytes = sealed(&header, frames);
            let read = read(&bytes).unwrap();
            prop_assert_eq!(read.header, header);
            prop_assert_eq!(read.frames, frames);
            prop_assert!(read.is_tagged(&KEY) && !read.is_tagged(&[8; 32]));
        }

        #[test]
        fn tampering_invalidates_tag(
            header in headers(), position in any::<prop::sample::Index>(), bit in 0u8..8,
        ) {
            let frames: &[u8] = if header.receiver().is_none() { &[9] } else { &[] };
            let mut bytes = sealed(&header, frames);
            let position = position.index(bytes.len());
            let truncated = &bytes[..position];
            prop_assert!(read(truncated).is_err() || !read(truncated).unwrap().is_tagged(&KEY));
            bytes[position] ^= 1 << bit;
            prop_assert!(read(&bytes).is_err() || !read(&bytes).unwrap().is_tagged(&KEY));
        }

        #[test]
        fn encrypted_headers_use_shortest_encoding(
            sender in 1u32.., counter in any::<u64>(), shift in 0u32..64,
        ) {
            let (sender, counter) = (NodeId((sender >> (shift / 2)).max(1)), counter >> shift);
            let (session, key) = (SessionId([1; 4]), KeyId([2; 2]));
            let bytes = sealed(&Header::Encrypted { sender, session, key, counter }, &[9]);
            prop_assert!(read(&bytes).unwrap().noise_message().is_some());
        }

        #[test]
        fn random_input_never_panics(body in prop::collection::vec(any::<u8>(), 0..120)) {
            let _ = read(&[&MAGIC[..], &[VERSION], &body].concat());
        }
    }
}
