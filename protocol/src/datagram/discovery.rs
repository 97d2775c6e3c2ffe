//! The two datagrams that find out which node is at a seed address.
//!
//! A hello, the first datagram of a handshake, must name its receiver's number, which a joining
//! node does not know. So the node first sends a [`Discover`], and the seed answers with an
//! [`Identity`]. Both are tagged with the network key and need no session, so a seed keeps no state
//! for the nodes that poll it. An identity is only a hint: a link still takes a handshake, which
//! proves each end's address.
//!
//! A discover is padded to at least the size of any identity, so replaying one from a forged
//! address amplifies nothing. Bytes after the known fields are ignored.

use std::net::SocketAddr;

use serde::{Deserialize, Serialize};

use crate::config::Key;
use crate::datagram::codec;
use crate::datagram::frame::Component;
use crate::datagram::header::{self, Dropped, MAGIC, TAG_BYTES, VERSION};
use crate::ids::{NodeId, Origin, PeerAddr};

/// The header form numbers, which continue after forms 0 to 3 of [`header::Header`].
const DISCOVER: u8 = 4;
const IDENTITY: u8 = 5;
/// The length of the magic, the version and the form.
const PREFIX_BYTES: usize = 4;
/// The minimum length of a discover.
const DISCOVER_BYTES: usize = 192;
/// The maximum number of contacts in an identity.
pub(crate) const CONTACTS_MAX: usize = 3;

/// Asks whichever node is at an address to identify itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Discover {
    pub(crate) sender: Origin,
    /// Echoed in the answer, which may come from another address of the same host.
    pub(crate) nonce: [u8; 16],
}

/// The answer to a [`Discover`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Identity {
    pub(crate) sender: Origin,
    pub(crate) nonce: [u8; 16],
    /// Differs between any two runs, so a node can distinguish itself from another node with the
    /// same number.
    pub(crate) instance: [u8; 8],
    /// The sender's component of the overlay.
    pub(crate) component: Component,
    /// Whether the sender has fewer links than it aims for.
    pub(crate) wants_links: bool,
    /// Random other nodes. They spread the load of joining beyond the seed.
    pub(crate) contacts: Vec<PeerAddr>,
    /// The sender's own address, if it knows that. It follows the other fields, and is left out
    /// otherwise.
    #[serde(skip)]
    pub(crate) addr: Option<SocketAddr>,
}

/// A discovery datagram.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Discovery {
    Discover(Discover),
    Identity(Identity),
}

/// Whether a datagram has the prefix of a discover or an identity.
pub(crate) fn matches(bytes: &[u8]) -> bool {
    matches!(bytes, [a, b, VERSION, DISCOVER | IDENTITY, ..] if [*a, *b] == MAGIC)
}

impl Discovery {
    /// Decodes a datagram without checking its tag.
    pub(crate) fn parse(bytes: &[u8]) -> Option<Self> {
        let body = bytes.get(PREFIX_BYTES..bytes.len().checked_sub(TAG_BYTES)?)?;
        let is_valid = |origin: Origin| origin.node != NodeId(0) && origin.incarnation != 0;
        if !matches(bytes) {
            None
        } else if bytes[PREFIX_BYTES - 1] == DISCOVER {
            let (discover, _): (Discover, _) = codec::decode_prefix(body).ok()?;
            (bytes.len() >= DISCOVER_BYTES && is_valid(discover.sender))
                .then_some(Self::Discover(discover))
        } else {
            let (mut identity, used): (Identity, _) = codec::decode_prefix(body).ok()?;
            identity.addr = codec::decode_prefix(&body[used..]).ok().map(|(addr, _)| addr);
            (is_valid(identity.sender)
                && identity.contacts.len() <= CONTACTS_MAX
                && identity.contacts.iter().all(|contact| contact.node != NodeId(0)))
            .then_some(Self::Identity(identity))
        }
    }

    /// Decodes and authenticates a datagram.
    pub(crate) fn open<'a>(
        bytes: &[u8],
        keys: impl IntoIterator<Item = &'a Key>,
    ) -> Result<Self, Dropped> {
        let discovery = Self::parse(bytes).ok_or(Dropped::Malformed)?;
        match discovery {
            _ if keys.into_iter().any(|key| header::has_valid_tag(bytes, &key.0)) => Ok(discovery),
            // Like a hello, a discover with a wrong tag is reported as a node with another key.
            Self::Discover(_) => Err(Dropped::Key),
            Self::Identity(_) => Err(Dropped::Tag),
        }
    }

    /// Encodes and tags the datagram.
    pub(crate) fn seal(&self, key: &Key) -> Vec<u8> {
        let mut bytes = [&MAGIC[..], &[VERSION]].concat();
        match self {
            Self::Discover(discover) => {
                codec::encode_into(&(DISCOVER, discover), &mut bytes);
                bytes.resize(DISCOVER_BYTES - TAG_BYTES, 0);
            }
            Self::Identity(identity) => {
                codec::encode_into(&(IDENTITY, identity), &mut bytes);
                if let Some(addr) = &identity.addr {
                    codec::encode_into(addr, &mut bytes);
                }
            }
        }
        header::seal(&mut bytes, 0, &key.0);
        bytes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const KEY: Key = Key([7; 32]);
    const LARGEST: Origin = Origin { node: NodeId(u32::MAX), incarnation: u64::MAX };

    fn datagrams() -> [Discovery; 2] {
        let contact = PeerAddr { node: LARGEST.node, addr: "[2001:db8::1]:65535".parse().unwrap() };
        let identity = Identity {
            sender: LARGEST,
            nonce: [1; 16],
            instance: [2; 8],
            component: Component { root: LARGEST, beat: u32::MAX, stable: true },
            wants_links: true,
            contacts: vec![contact; CONTACTS_MAX],
            addr: Some(contact.addr),
        };
        let discover = Discover { sender: LARGEST, nonce: [1; 16] };
        [Discovery::Discover(discover), Discovery::Identity(identity)]
    }

    #[test]
    fn reply_never_exceeds_request_size() {
        let [discover, identity] = datagrams().map(|datagram| datagram.seal(&KEY));
        assert!(identity.len() <= discover.len(), "{} bytes", identity.len());
        let mut unpadded = discover[..DISCOVER_BYTES - TAG_BYTES - 1].to_vec();
        header::seal(&mut unpadded, 0, &KEY.0);
        assert_eq!(Discovery::open(&unpadded, [&KEY]), Err(Dropped::Malformed));
    }

    #[test]
    fn rejects_tampering_and_wrong_key() {
        for datagram in datagrams() {
            let bytes = datagram.seal(&KEY);
            assert_eq!(Discovery::open(&bytes, [&KEY]), Ok(datagram));
            assert!(Discovery::open(&bytes, [&Key([8; 32])]).is_err());
            for index in 0..bytes.len() {
                let mut changed = bytes.clone();
                changed[index] ^= 1;
                assert!(Discovery::open(&changed, [&KEY]).is_err(), "byte {index}");
                assert!(Discovery::open(&bytes[..index], [&KEY]).is_err(), "{index} bytes");
            }
        }
    }
}
