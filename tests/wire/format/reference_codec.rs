//! An independent encoder and decoder of datagrams, written from the document alone.
//!
//! The document is `docs/internals/wire-format.md`. Every datagram starts with the magic `67c5`, the version
//! `02` and a form: `00` for a hello, `01` for a welcome, `02` for an opening, `03` in a session
//! and `06` if encrypted.

use std::sync::Arc;

use gossip_protocol::Key;

use super::noise::Transport;

/// The length of the authentication tag that ends each datagram.
const TAG_BYTES: usize = 16;

/// The document's key: the bytes 00 to 1f.
pub(crate) fn key() -> Key {
    Key(std::array::from_fn(|offset| u8::try_from(offset).unwrap()))
}

/// The document's launch value, from which nodes that were started together derive their sessions.
pub(crate) const LAUNCH: [u8; 16] = *b"started together";

/// Decodes hexadecimal digits, ignoring whitespace.
pub(crate) fn hex(text: &str) -> Vec<u8> {
    let digits: Vec<u8> = text.bytes().filter(|byte| !byte.is_ascii_whitespace()).collect();
    let byte = |pair: &[u8]| u8::from_str_radix(std::str::from_utf8(pair).unwrap(), 16).unwrap();
    assert_eq!(digits.len() % 2, 0, "{text}");
    digits.chunks(2).map(byte).collect()
}

/// Encodes a number as a varint: one byte up to 250, or else a prefix and 2, 4 or 8 bytes.
pub(crate) fn varint(number: u64) -> Vec<u8> {
    let bytes = number.to_le_bytes();
    match number {
        0..=250 => vec![bytes[0]],
        251..=0xffff => [&[0xfb], &bytes[..2]].concat(),
        0x1_0000..=0xffff_ffff => [&[0xfc], &bytes[..4]].concat(),
        _ => [&[0xfd], &bytes[..]].concat(),
    }
}

/// Appends the authentication tag.
pub(crate) fn tagged(key: &[u8; 32], mut bytes: Vec<u8>) -> Vec<u8> {
    let hash = blake3::keyed_hash(key, &bytes);
    bytes.extend_from_slice(&hash.as_bytes()[..TAG_BYTES]);
    bytes
}

/// A node and its incarnation.
type Instance = (u32, u64);

/// Encodes a node and its incarnation as two varints.
fn encode_instance((node, incarnation): Instance) -> Vec<u8> {
    [varint(node.into()), varint(incarnation)].concat()
}

/// Builds a hello. The nonce is arbitrary, since only its sender has to recognise it. The
/// receiver's incarnation is 0 if the sender does not know it.
pub(crate) fn hello(sender: Instance, receiver: Instance, nonce: [u8; 16]) -> Vec<u8> {
    hello_with_address(sender, receiver, "00", nonce)
}

/// Like [`hello`], with the optional address, in hexadecimal, at which the sender already knows a
/// node with the receiver's number.
pub(crate) fn hello_with_address(
    sender: Instance,
    receiver: Instance,
    known_address: &str,
    nonce: [u8; 16],
) -> Vec<u8> {
    let header =
        [hex("67c5 02 00"), encode_instance(sender), encode_instance(receiver), hex(known_address)]
            .concat();
    tagged(&key().0, [&header, &nonce[..]].concat())
}

/// Verifies a welcome, and returns the session that it establishes.
pub(crate) fn verify_welcome(
    welcome: &[u8],
    sender: Instance,
    receiver: Instance,
    nonce: [u8; 16],
) -> Session {
    let prefix =
        [&hex("67c5 02 01")[..], &encode_instance(sender), &varint(receiver.0.into()), &nonce];
    let prefix = prefix.concat();
    let (body, _) = welcome.split_at(welcome.len() - TAG_BYTES);
    let welcome_nonce = body.strip_prefix(&prefix[..]).unwrap();
    let session =
        Session::from_handshake(receiver, sender, nonce, welcome_nonce.try_into().unwrap());
    assert_eq!(tagged(&session.key, body.to_vec()), welcome);
    session
}

/// The state that both ends of a session share.
#[derive(Clone, Debug)]
pub(crate) struct Session {
    pub(crate) key: [u8; 32],
    pub(crate) id: [u8; 4],
    /// The nonces of the hello and the welcome, or zeros if there was no handshake.
    nonces: [[u8; 16]; 2],
    /// The keys from the session's latest key exchange, if it had one.
    pub(super) transport: Option<Arc<Transport>>,
}

impl Session {
    /// Derives a session's key and ID from the network key and these byte strings.
    fn derive(inputs: &[&[u8]]) -> Self {
        let mut hasher = blake3::Hasher::new_keyed(&key().0);
        hasher.update(&inputs.concat());
        // The output is the key of 32 bytes, followed by the ID of 4.
        let mut bytes = [0; 36];
        hasher.finalize_xof().fill(&mut bytes);
        let (key, id) = bytes.split_at(32);
        Self {
            key: key.try_into().unwrap(),
            id: id.try_into().unwrap(),
            nonces: [[0; 16]; 2],
            transport: None,
        }
    }

    /// The session of two nodes that were launched together, in their first incarnation.
    pub(crate) fn launched(a: u32, b: u32) -> Self {
        let (low, high) = (a.min(b).to_le_bytes(), a.max(b).to_le_bytes());
        let incarnation = 1u64.to_le_bytes();
        Self::derive(&[b"gossip-network 2026 launch v2", &LAUNCH, &low, &high, &incarnation])
    }

    /// The session that results from a handshake with these nonces.
    pub(crate) fn from_handshake(
        initiator: Instance,
        responder: Instance,
        hello_nonce: [u8; 16],
        welcome_nonce: [u8; 16],
    ) -> Self {
        let end = |(node, incarnation): Instance| {
            [&node.to_le_bytes()[..], &incarnation.to_le_bytes()].concat()
        };
        let (first, second) = (end(initiator), end(responder));
        let inputs: [&[u8]; 5] =
            [b"gossip-network 2026 session v2", &first, &second, &hello_nonce, &welcome_nonce];
        Self { nonces: [hello_nonce, welcome_nonce], ..Self::derive(&inputs) }
    }

    /// The header of a datagram in an established session. It has form 6 (encrypted) after a key
    /// exchange, and form 3 (session) before.
    pub(crate) fn header(&self, sender: u32, counter: u64) -> Vec<u8> {
        let (form, key_id) = self.transport.as_ref().map_or((3, &[][..]), |it| (6, &it.id));
        let (sender, counter) = (varint(sender.into()), varint(counter));
        [&hex("67c5 02")[..], &[form], &sender, &self.id, key_id, &counter].concat()
    }

    /// Builds a datagram from a header of [`Session::header`] and arbitrary bytes, which it
    /// authenticates or, after a key exchange, encrypts.
    pub(crate) fn sealed(&self, header: &[u8], frames: &[u8]) -> Vec<u8> {
        let Some(transport) = &self.transport else {
            return tagged(&self.key, [header, frames].concat());
        };
        // This reads the counter from the header, and so supports only counters of one byte.
        let counter = *header.last().unwrap();
        assert_eq!(header.len(), 12, "sender and counter take one byte each");
        [header, &transport.encrypt(counter.into(), frames)].concat()
    }

    /// Builds a datagram for a session that both ends have.
    pub(crate) fn datagram(&self, sender: u32, counter: u64, frames: &[u8]) -> Vec<u8> {
        self.sealed(&self.header(sender, counter), frames)
    }

    /// Like [`Session::datagram`], but in clear text even after a key exchange.
    pub(crate) fn clear_datagram(&self, sender: u32, counter: u64, frames: &[u8]) -> Vec<u8> {
        Self { transport: None, ..self.clone() }.datagram(sender, counter, frames)
    }

    /// Builds an opening datagram, for a session that the other end may not have yet.
    pub(crate) fn opening(&self, sender: Instance, counter: u64, frames: &[u8]) -> Vec<u8> {
        let nonces = self.nonces.concat();
        let header =
            [&hex("67c5 02 02")[..], &encode_instance(sender), &nonces, &varint(counter)].concat();
        tagged(&self.key, [&header, frames].concat())
    }

    /// Verifies a datagram, and returns its frames.
    pub(crate) fn opened(&self, sender: u32, counter: u64, bytes: &[u8]) -> Vec<u8> {
        // Byte 3 is the form, and form 6 is encrypted.
        if let Some(transport) = self.transport.as_ref().filter(|_| bytes[3] == 6) {
            let message = bytes.strip_prefix(&self.header(sender, counter)[..]).unwrap();
            return transport.decrypt(counter, message);
        }
        let header_bytes = self.clear_datagram(sender, counter, &[]).len() - TAG_BYTES;
        let frames = &bytes[header_bytes..bytes.len() - TAG_BYTES];
        assert_eq!(self.clear_datagram(sender, counter, frames), bytes);
        frames.to_vec()
    }
}
