//! The control port, through which the `gossip` program queries and commands a running node.
//!
//! A node listens on loopback TCP, on the same port number as its UDP socket. Each frame is a
//! little-endian `u32` length of at most [`FRAME_BYTES_MAX`], followed by that many bytes of
//! bincode. Only a response with a large payload is longer, by up to the size of that payload.
//!
//! Client and node first prove to each other that they have the [`Token`]. Requests and responses
//! then alternate. [`Client`] makes every request, and the [`server`] turns each into a call on a
//! [`Handle`](crate::Handle). A connection that carries a stream of messages moves to a Unix socket,
//! if the node offers one.

use std::fmt;

use gossip_protocol::Key;
use serde::{Deserialize, Serialize};

mod channel;
pub mod client;
mod fields;
pub mod frame;
pub mod fuzzing_frames;
mod handshake;
pub mod server;
mod socket;
mod unix;
mod wire;

pub use client::Client;
pub use wire::{
    EXCERPT_BYTES_MAX, Excerpt, FollowOptions, FollowSupport, Hello, Request, Response, VERSION,
};

pub use crate::runtime::activity::{Activity, ActivityCursor};
pub use crate::runtime::members::PersistError;
pub use crate::runtime::readers::FollowerStatus;

/// The maximum frame length in either direction, not counting one large payload in a response.
pub const FRAME_BYTES_MAX: u32 = 1 << 20;
/// The maximum length of a response. A page of messages ends after its first large payload.
const RESPONSE_BYTES_MAX: u32 = FRAME_BYTES_MAX + gossip_protocol::MESSAGE_BYTES_MAX as u32;

/// Authenticates a control client. It is derived from the network key but cannot sign datagrams.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Token(pub [u8; 32]);

impl fmt::Debug for Token {
    /// Redacts the token, to keep it out of logs.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Token(…)")
    }
}

impl Token {
    /// Derives the token from a network key.
    #[must_use]
    pub fn of(key: &Key) -> Self {
        Self(blake3::derive_key("gossip-network 2026 control token v1", &key.0))
    }
}
