//! Authentication of a control connection, without sending the token.
//!
//! | From | Frames | Purpose |
//! |---|---|---|
//! | Client | A [`Hello`] of version 0, with a nonce and a tag in place of the token | Selects a token, and keeps the node from closing the connection to make room for others |
//! | Node | [`Response::Done`], then its nonce and proof, or `None` if it lacks that token | Authenticates the node |
//! | Client | A `Hello` of the version that it wants, with its proof in place of the token | Authenticates the client |
//!
//! A *nonce* is a random value used for one connection. The *tag* and the *proofs* are hashes keyed
//! by the token, so only a holder of the token can compute them. All that follows is authenticated
//! with keys derived in the same way; see [`Channel`].
//!
//! The client's nonce ends in a short hash, the *mark*, by which the node selects its token. The tag
//! also covers both addresses of the connection, so a replayed opening earns no protection. Neither
//! does a forwarded one, which is served nevertheless.
//!
//! # Bytes
//!
//! The 32-byte token is derived from the network key with BLAKE3's `derive_key` and the context
//! `gossip-network 2026 control token v1`. `H(name, ...)` is keyed BLAKE3, whose key is derived
//! from the token with the context `gossip-network 2026 control NAME v1`. Its input is the client's
//! nonce and then the other arguments. `B` is the same, with the client's address and the node's
//! before the nonce. An address is 16 bytes of IPv6 or IPv4-mapped IPv6 and a 2-byte port, and a
//! version has 4 bytes. All numbers are little-endian.
//!
//! | Value | Bytes |
//! |---|---|
//! | The client's nonce | 10 random bytes, and the first 6 of `H(mark)`, computed with zeros in their place |
//! | The tag | The first 16 bytes of `B(opening)` |
//! | The node's nonce and proof | 16 random bytes, and `H(node, nonce)` |
//! | The client's proof | `H(client, node's nonce, version)` |
//! | A record | A 4-byte length from 1 to 65,536, the data, and the first 16 bytes of the keyed hash of the data and the record's 8-byte number, from 0 |
//! | The keys of records | `H(client key, node's nonce)` from the client, and `H(node key, node's nonce)` from the node |
//!
//! A node answers a first hello with *other version* and closes the connection if its version is
//! not 0. It does the same for a second hello of a version that it does not serve. An invalid record
//! ends the connection. A client whose first hello is refused gives up, and never sends the token.

use std::io;
use std::net::{IpAddr, SocketAddr, TcpStream};
use std::time::Duration;

use constant_time_eq::{constant_time_eq, constant_time_eq_32};

use super::channel::Channel;
use super::socket::Socket;
use super::wire::{self, Hello, Response};
use super::{Token, frame};
use crate::key::random;
use crate::listener::timed;

/// The version in a [`Hello`] that begins the handshake.
const VERSION: u32 = 0;
/// How long the node waits for each [`Hello`].
const HELLO_TIMEOUT: Duration = Duration::from_secs(1);
/// The longest frame that the node accepts before authentication.
const HELLO_BYTES_MAX: u32 = 256;

/// The key derivation contexts of the hashes, which keep them distinct.
const OPENING: &str = "gossip-network 2026 control opening v1";
const NODE_PROOF: &str = "gossip-network 2026 control node v1";
const CLIENT_PROOF: &str = "gossip-network 2026 control client v1";
const MARK: &str = "gossip-network 2026 control mark v1";
const NODE_KEY: &str = "gossip-network 2026 control node key v1";
const CLIENT_KEY: &str = "gossip-network 2026 control client key v1";

const NONCE_BYTES: usize = 16;
/// Where the mark begins in the client's nonce. It grants no access, so it can be short.
const MARK_START: usize = 10;
type Nonce = [u8; NONCE_BYTES];
/// The node's nonce and proof, or `None` if it lacks the client's token.
pub(super) type Challenge = Option<(Nonce, [u8; 32])>;

/// What the tag, the proofs and the keys of a connection depend on.
#[derive(Clone, Copy)]
pub(super) struct Transcript {
    token: Token,
    client_nonce: Nonce,
}

impl Transcript {
    /// Begins the client's side, and returns its first frame.
    pub(super) fn begin(stream: &TcpStream, token: Token) -> io::Result<(Self, Hello)> {
        let mut transcript = Self { token, client_nonce: random()? };
        transcript.client_nonce = transcript.marked_nonce();
        let opening = transcript.opening([stream.local_addr()?, stream.peer_addr()?]);
        Ok((transcript, Hello { version: VERSION, token: opening }))
    }

    /// Completes the client's side. Fails with `InvalidData`, and sends nothing, if the node's proof
    /// is wrong.
    pub(super) fn respond(
        self,
        mut stream: TcpStream,
        nonce: Nonce,
        proof: [u8; 32],
        version: u32,
    ) -> io::Result<Channel> {
        if !constant_time_eq_32(&proof, &self.node_proof(&nonce)) {
            return Err(io::ErrorKind::InvalidData.into());
        }
        frame::write(&mut stream, &Hello { version, token: self.client_proof(&nonce, version) })?;
        Ok(self.channel(stream, &nonce, CLIENT_KEY, NODE_KEY))
    }

    /// The client's nonce, with its end replaced by the mark of the rest.
    fn marked_nonce(self) -> Nonce {
        let mut client_nonce = self.client_nonce;
        client_nonce[MARK_START..].fill(0);
        let hash = Self { client_nonce, ..self }.hash(MARK, &[]);
        client_nonce[MARK_START..].copy_from_slice(&hash[..NONCE_BYTES - MARK_START]);
        client_nonce
    }

    /// Authenticates the rest of `stream` with the keys of these contexts.
    fn channel(&self, stream: TcpStream, nonce: &Nonce, outgoing: &str, incoming: &str) -> Channel {
        Channel::new(
            Socket::Tcp(stream),
            self.hash(outgoing, &[nonce]),
            self.hash(incoming, &[nonce]),
        )
    }

    fn hasher(&self, context: &str) -> blake3::Hasher {
        blake3::Hasher::new_keyed(&blake3::derive_key(context, &self.token.0))
    }

    /// Hashes the client's nonce and `rest`, with a key derived from the token and `context`.
    fn hash(&self, context: &str, rest: &[&[u8]]) -> [u8; 32] {
        self.hasher(context).update(&self.client_nonce).update(&rest.concat()).finalize().into()
    }

    /// The client's nonce, followed by the tag for the addresses of the client and the node.
    fn opening(&self, addresses: [SocketAddr; 2]) -> Token {
        let mut hasher = self.hasher(OPENING);
        for addr in addresses {
            let ip = match addr.ip() {
                IpAddr::V4(ip) => ip.to_ipv6_mapped(),
                IpAddr::V6(ip) => ip,
            };
            hasher.update(&ip.octets()).update(&addr.port().to_le_bytes());
        }
        let hash = hasher.update(&self.client_nonce).finalize();

        let mut opening = [0; 32];
        opening[..NONCE_BYTES].copy_from_slice(&self.client_nonce);
        opening[NONCE_BYTES..].copy_from_slice(&hash.as_bytes()[..NONCE_BYTES]);
        Token(opening)
    }

    fn node_proof(&self, node_nonce: &Nonce) -> [u8; 32] {
        self.hash(NODE_PROOF, &[node_nonce])
    }

    fn client_proof(&self, node_nonce: &Nonce, version: u32) -> Token {
        Token(self.hash(CLIENT_PROOF, &[node_nonce, &version.to_le_bytes()]))
    }
}

/// What the node has learnt from a connection's first frame.
pub(super) enum Opening {
    /// The frame does not begin this handshake.
    OtherVersion,
    /// The client has begun the handshake with this token.
    Tag(Transcript),
    /// Like `Tag`, but the frame was made for another connection. It was forwarded or replayed.
    Forwarded(Transcript),
    /// The client has begun the handshake with a token that the node does not have.
    WrongTag,
}

impl Opening {
    /// Reads the first frame.
    pub(super) fn read(stream: &mut TcpStream, tokens: &[Token]) -> io::Result<Self> {
        stream.set_read_timeout(Some(HELLO_TIMEOUT))?;
        let Hello { version, token: Token(given) } = read_hello(stream)?;
        let is_given = |token: &Token| constant_time_eq(&token.0, &given);
        if version != VERSION {
            return Ok(Self::OtherVersion);
        }

        let addresses = [stream.peer_addr()?, stream.local_addr()?];
        // The nonce is the first half of the opening; see `Transcript::opening`.
        let client_nonce = std::array::from_fn(|index| given[index]);
        let mut transcripts = tokens.iter().map(|&token| Transcript { token, client_nonce });
        let is_marked =
            |transcript: &Transcript| constant_time_eq(&transcript.marked_nonce(), &client_nonce);

        Ok(match transcripts.find(is_marked) {
            Some(transcript) if is_given(&transcript.opening(addresses)) => Self::Tag(transcript),
            Some(transcript) => Self::Forwarded(transcript),
            None => Self::WrongTag,
        })
    }

    /// Returns the token with which the client has begun.
    pub(super) fn token(&self) -> Option<Token> {
        match self {
            Self::Tag(transcript) | Self::Forwarded(transcript) => Some(transcript.token),
            Self::OtherVersion | Self::WrongTag => None,
        }
    }

    /// Completes the authentication. Returns the channel and the version that the client wants, or
    /// `None` after rejecting the client.
    pub(super) fn answer(self, mut stream: TcpStream) -> io::Result<Option<(Channel, u32)>> {
        let transcript = match self {
            Self::OtherVersion => {
                let refusal = Response::OtherVersion(wire::VERSION);
                return frame::write(&mut stream, &refusal).map(|()| None);
            }
            Self::WrongTag => return write_challenge(&mut stream, None).map(|()| None),
            Self::Tag(transcript) | Self::Forwarded(transcript) => transcript,
        };

        let nonce = random()?;
        write_challenge(&mut stream, Some((nonce, transcript.node_proof(&nonce))))?;
        let Hello { version, token: proof } = read_hello(&mut stream)?;

        let mut channel = transcript.channel(stream, &nonce, NODE_KEY, CLIENT_KEY);
        if constant_time_eq_32(&proof.0, &transcript.client_proof(&nonce, version).0) {
            Ok(Some((channel, version)))
        } else {
            frame::write(&mut channel, &Response::NotAllowed).map(|()| None)
        }
    }
}

fn read_hello(stream: &mut TcpStream) -> io::Result<Hello> {
    frame::read_up_to(&mut timed(stream, HELLO_TIMEOUT), HELLO_BYTES_MAX)
}

fn write_challenge(stream: &mut impl io::Write, challenge: Challenge) -> io::Result<()> {
    let mut frames = Vec::new();
    frame::write(&mut frames, &Response::Done)?;
    frame::write(&mut frames, &challenge)?;
    io::Write::write_all(stream, &frames)
}

#[cfg(test)]
mod tests;
