//! Options for a node that is part of a cluster on several hosts.

use std::net::SocketAddr;
use std::ops::RangeInclusive;

use serde::{Deserialize, Serialize};

/// What [`Node::with_cluster`](crate::Node::with_cluster) adds to a [`Config`](crate::Config).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ClusterOptions {
    /// The node's name in member lists: at most [`Self::NAME_BYTES_MAX`] bytes, without control
    /// characters. Names need not be unique.
    pub name: Option<String>,
    /// How many random neighbours to aim for, within [`Self::LINKS`]. The node accepts at most
    /// twice as many. More links shorten paths and survive more failures, but each carries a copy
    /// of every flooded message. With `None`, the node keeps the links it is given.
    pub links: Option<usize>,
    /// The address that other nodes should pass on, if it is not the source address of this
    /// node's datagrams, as behind a port mapping.
    pub advertise: Option<SocketAddr>,
    /// Whether [`Config::neighbours`](crate::Config::neighbours) are fixed links: they are never
    /// pruned, and are restored when the peer restarts, even after a clean stop.
    pub fixed_neighbours: bool,
}

/// An invalid [`ClusterOptions`] value.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ClusterOptionsError {
    /// The name is empty, too long, or contains a control character.
    #[error(
        "a node name must have 1 to {} bytes and no control characters",
        ClusterOptions::NAME_BYTES_MAX
    )]
    Name,
    /// The number of links is out of range.
    #[error(
        "the number of links must be from {} to {}",
        ClusterOptions::LINKS.start(),
        ClusterOptions::LINKS.end()
    )]
    Links,
    /// No datagram can be sent to the advertised address.
    #[error("the advertised address must have a specific IP address and port")]
    Advertise,
}

impl ClusterOptions {
    /// The usual number of links.
    pub const LINKS_DEFAULT: usize = 4;
    /// The valid numbers of links. With one link each, nodes would only form pairs.
    pub const LINKS: RangeInclusive<usize> = 2..=64;
    /// The maximum length of a name, which is that of a DNS name.
    pub const NAME_BYTES_MAX: usize = 253;

    /// Checks the options.
    ///
    /// # Errors
    ///
    /// The first invalid value.
    pub fn validate(&self) -> Result<(), ClusterOptionsError> {
        let is_valid = |name: &str| {
            (1..=Self::NAME_BYTES_MAX).contains(&name.len()) && !name.contains(char::is_control)
        };
        if !self.name.as_deref().is_none_or(is_valid) {
            return Err(ClusterOptionsError::Name);
        }
        if self.links.is_some_and(|links| !Self::LINKS.contains(&links)) {
            return Err(ClusterOptionsError::Links);
        }
        if self.advertise.is_some_and(|addr| addr.ip().is_unspecified() || addr.port() == 0) {
            return Err(ClusterOptionsError::Advertise);
        }
        Ok(())
    }
}
