//! Conditions that an operator should know about.

use std::fmt;
use std::net::SocketAddr;

/// A condition to log; see [`Node::next_notice`](crate::Node::next_notice).
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Notice {
    /// A peer uses another wire version, so the two nodes cannot link. Reported once per address,
    /// for at most 16 addresses. Such datagrams cannot be authenticated.
    #[non_exhaustive]
    OtherWireVersion {
        /// The source address of the datagram.
        addr: SocketAddr,
        /// The peer's wire version.
        version: u8,
    },
}

impl fmt::Display for Notice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::OtherWireVersion { addr, version } => write!(
                f,
                "cannot link to the peer at {addr}, which uses wire version {version}; upgrade the \
                 older of the two nodes"
            ),
        }
    }
}
