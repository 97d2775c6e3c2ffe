//! Conditions that an operator should know about.
//!
//! A *stamp* is the timestamp by which all nodes order messages.

use std::fmt;
use std::net::SocketAddr;
use std::time::Duration;

use super::{HistoryWait, PartitionWait};

/// The step for a node that requires encryption, and meets a peer that has it off.
const TURN_ON_ENCRYPTION: &str = "to upgrade a cluster that sends clear text, restart each host \
    with GOSSIP_ENCRYPT=transitional, and then each without it; a peer on loopback needs --encrypt";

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
    /// A seed has not answered for five seconds, and the node has no neighbour or has never reached
    /// any seed. Reported once per address, for at most 16 addresses. The node keeps trying.
    #[non_exhaustive]
    SilentSeed {
        /// The seed's address.
        addr: SocketAddr,
    },
    /// The seeds keep leading to one node, whose own address is another. Behind a load balancer with
    /// client affinity, the cluster may be split. Reported once per address, for at most 16 addresses.
    #[non_exhaustive]
    PinnedSeed {
        /// The seed's address.
        addr: SocketAddr,
    },
    /// A peer has the key but does not encrypt, so this node, which requires it, ignores that peer.
    /// Reported once per address, for at most 16 addresses.
    #[non_exhaustive]
    PeerSendsClearText {
        /// The peer's address.
        addr: SocketAddr,
    },
    /// A peer has the key but ignores this node's key exchange, as one that does not encrypt does.
    /// Reported once per address, for at most 16 addresses.
    #[non_exhaustive]
    NoKeyExchange {
        /// The peer's address.
        addr: SocketAddr,
    },
    /// A peer requires encryption, so it ignores this node, which has it off. Reported once per
    /// address, for at most 16 addresses.
    #[non_exhaustive]
    PeerRequiresEncryption {
        /// The peer's address.
        addr: SocketAddr,
    },
    /// A peer sends the custom signals of a strategy that this program lacks. They are ignored.
    /// Reported once per address, for at most 16 addresses.
    #[non_exhaustive]
    UnknownStrategy {
        /// The peer's address.
        addr: SocketAddr,
    },
    /// This node's wall clock differs from a neighbour's by more than a second. Reported once per
    /// address, for at most 16 addresses.
    #[non_exhaustive]
    ClockOffset {
        /// The neighbour's address.
        addr: SocketAddr,
        /// Whether this node's clock is the one that is ahead.
        is_ahead: bool,
        /// A lower bound on the difference between the clocks.
        by: Duration,
    },
    /// New stamps are more than a second ahead of this node's wall clock. Reported once.
    #[non_exhaustive]
    StampsAhead {
        /// How far the stamps are ahead.
        by: Duration,
    },
    /// A neighbour keeps no member table, so the tables of the other nodes are incomplete. Reported
    /// once per address, for at most 16 addresses.
    #[non_exhaustive]
    NoMemberTable {
        /// The neighbour's address.
        addr: SocketAddr,
    },
    /// The path to a peer drops long datagrams and carries short ones, probably because its MTU is
    /// too small. Messages that need long datagrams do not cross it. Reported once per address, for
    /// at most 16 addresses.
    #[non_exhaustive]
    LongDatagramsLost {
        /// The peer's address.
        addr: SocketAddr,
    },
    /// The node has waited through a partition for two gap timeouts. Reported once per wait.
    PartitionWait(PartitionWait),
    /// The node holds its senders, because it is cut off and more messages would evict some that only
    /// it has. Reported once per outage.
    HoldsOnlyCopies,
    /// The node's history has lacked messages for two gap timeouts. Reported once per wait and cause.
    HistoryWait(HistoryWait),
}

/// Each text is a sentence without its subject, which is the reporting node.
impl fmt::Display for Notice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::ClockOffset { addr, is_ahead, by } => write!(
                f,
                "is {:.1} s {} the peer at {addr}; synchronise the clocks of the two hosts",
                by.as_secs_f64(),
                if *is_ahead { "ahead of" } else { "behind" }
            ),
            Self::PartitionWait(wait) => wait.fmt(f),
            Self::HistoryWait(wait) => wait.fmt(f),
            Self::HoldsOnlyCopies => f.write_str(
                "holds its senders, because it is cut off and its retention is full of messages that \
                 no other node has; restore its network, run `gossip forget-member` for members that \
                 are gone for good, or restart it with --slow-peers skip",
            ),
            Self::StampsAhead { by } => write!(
                f,
                "stamps messages {:.1} s ahead of its own time to keep them in order, because \
                 the clocks of some hosts differ or have differed",
                by.as_secs_f64()
            ),
            Self::OtherWireVersion { addr, version } => write!(
                f,
                "cannot link to the peer at {addr}, which uses wire version {version}; upgrade the \
                 older of the two nodes"
            ),
            Self::LongDatagramsLost { addr } => write!(
                f,
                "reaches the peer at {addr} with short datagrams but not with long ones, so \
                 messages stall; the likely cause is the path's MTU, so {}",
                if addr.ip().to_canonical().is_loopback() {
                    "start all nodes with --limit packed-datagram-bytes-max=1200"
                } else {
                    "make sure that it carries packets of 1,280 bytes"
                }
            ),
            Self::SilentSeed { addr } => write!(
                f,
                "gets no answer from the seed at {addr}; check that it is running \
                 with the same key and cluster label, and that no firewall blocks UDP"
            ),
            Self::PinnedSeed { addr } => write!(
                f,
                "always reaches the same node through the seed at {addr}, which is not that \
                 node's address; for a load balancer, turn off client affinity, or the cluster \
                 can stay split; for a port mapping, start that node with --advertise {addr}"
            ),
            Self::UnknownStrategy { addr } => write!(
                f,
                "ignores the signals of the peer at {addr}, which uses a strategy that this \
                 program lacks; run the same program on all nodes"
            ),
            Self::PeerSendsClearText { addr } => write!(
                f,
                "cannot link to the peer at {addr}, which does not encrypt; {TURN_ON_ENCRYPTION}"
            ),
            Self::NoKeyExchange { addr } => write!(
                f,
                "cannot link to the peer at {addr}, which ignores the key exchange, so probably \
                 does not encrypt; {TURN_ON_ENCRYPTION}"
            ),
            Self::PeerRequiresEncryption { addr } => write!(
                f,
                "cannot link to the peer at {addr}, which requires encryption; start this node \
                 with --encrypt, or with Builder::encrypt in the library"
            ),
            Self::NoMemberTable { addr } => write!(
                f,
                "has an incomplete member table, because the peer at {addr} keeps none; turn \
                 that peer's table on"
            ),
        }
    }
}
