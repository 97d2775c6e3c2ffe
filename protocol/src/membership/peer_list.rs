//! Compact storage for long-lived, rarely read lists of peers.
//!
//! A [`PeerAddr`] takes 36 bytes, because it has room for an IPv6 address, and a node keeps about
//! eighty peer addresses. If a list has only IPv4 addresses, each entry takes ten bytes.

use std::net::{SocketAddr, SocketAddrV4};
use std::sync::Arc;

use smallvec::SmallVec;

use crate::ids::{NodeId, PeerAddr};

/// An immutable list of peers. Clones share one allocation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum PeerList {
    V4(Arc<[V4Peer]>),
    Mixed(Arc<[PeerAddr]>),
}

/// A peer with an IPv4 address. The node number is stored as bytes to avoid padding.
type V4Peer = ([u8; 4], SocketAddrV4);

fn from_v4((node, addr): &V4Peer) -> PeerAddr {
    PeerAddr { node: NodeId(u32::from_ne_bytes(*node)), addr: (*addr).into() }
}

impl Default for PeerList {
    fn default() -> Self {
        Self::V4(Arc::default())
    }
}

impl FromIterator<PeerAddr> for PeerList {
    fn from_iter<T: IntoIterator<Item = PeerAddr>>(peers: T) -> Self {
        let mut peers = peers.into_iter();
        let mut v4 = SmallVec::<V4Peer, 16>::new();
        while let Some(peer) = peers.next() {
            let SocketAddr::V4(addr) = peer.addr else {
                return Self::Mixed(v4.iter().map(from_v4).chain([peer]).chain(peers).collect());
            };
            v4.push((peer.node.0.to_ne_bytes(), addr));
        }
        Self::V4(v4.as_slice().into())
    }
}

impl PeerList {
    pub(crate) fn len(&self) -> usize {
        match self {
            Self::V4(peers) => peers.len(),
            Self::Mixed(peers) => peers.len(),
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The peers, in their original order.
    pub(crate) fn iter(&self) -> impl Iterator<Item = PeerAddr> {
        let (v4, mixed): (&[V4Peer], &[PeerAddr]) = match self {
            Self::V4(peers) => (peers, &[]),
            Self::Mixed(peers) => (&[], peers),
        };
        v4.iter().map(from_v4).chain(mixed.iter().copied())
    }

    pub(crate) fn contains(&self, node: NodeId) -> bool {
        self.iter().any(|peer| peer.node == node)
    }

    pub(crate) fn to_vec(&self) -> Vec<PeerAddr> {
        self.iter().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn peer(node: u32, addr: &str) -> PeerAddr {
        PeerAddr { node: NodeId(node), addr: addr.parse().unwrap() }
    }

    #[test]
    fn list_round_trips() {
        let ipv4 = [peer(1, "127.0.0.1:7001"), peer(70_000, "10.1.2.3:65535")];
        let mixed = [ipv4[0], peer(2, "[2001:db8::1]:7002"), ipv4[1]];
        for peers in [&[][..], &ipv4, &mixed] {
            let list: PeerList = peers.iter().copied().collect();
            assert_eq!(list.to_vec(), peers);
            assert_eq!((list.len(), list.is_empty()), (peers.len(), peers.is_empty()));
            assert!(peers.iter().all(|peer| list.contains(peer.node)));
            assert!(!list.contains(NodeId(3)));
        }
        assert_eq!(size_of::<V4Peer>(), 10);
    }
}
