//! The record in a data directory that identifies its node.

use gossip_protocol::{Incarnation, NodeId, PeerAddr, PeerInfo, codec};

/// The most peers that are remembered.
const PEERS_MAX: usize = 16;

/// A node's number, its last incarnation, and recent neighbours through which it can rejoin.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Identity {
    pub(crate) node: NodeId,
    pub(crate) incarnation: Incarnation,
    pub(crate) peers: Vec<PeerAddr>,
    /// The state of the clock that stamps messages, from `Node::save_clock`. Release 0.1.1 ignores
    /// it and writes none.
    pub(crate) clock: Vec<u8>,
}

impl Identity {
    /// Encodes the fields in order. Later releases may append fields, so [`Identity::decode`]
    /// ignores trailing bytes.
    pub(crate) fn encode(&self) -> Vec<u8> {
        codec::encode(&(self.node, self.incarnation, &self.peers, &self.clock))
    }

    pub(crate) fn decode(bytes: &[u8]) -> Option<Self> {
        let ((node, incarnation, peers), used) = codec::decode_prefix(bytes).ok()?;
        // A record from release 0.1.1 ends before the clock.
        let clock =
            codec::decode_prefix(&bytes[used..]).map(|(clock, _)| clock).unwrap_or_default();
        Some(Self { node, incarnation, peers, clock })
    }

    /// Returns a new identity whose peers begin with `neighbours`. Former peers are kept while
    /// there is room, because a node that is cut off has no other addresses to rejoin through.
    pub(crate) fn updated<'a>(
        &self,
        node: NodeId,
        incarnation: Incarnation,
        clock: Vec<u8>,
        neighbours: impl Iterator<Item = &'a PeerInfo>,
    ) -> Self {
        let neighbours = neighbours.map(|peer| PeerAddr { node: peer.node, addr: peer.addr });
        let mut peers: Vec<PeerAddr> = Vec::new();
        for peer in neighbours.chain(self.peers.iter().copied()) {
            let is_new =
                peers.iter().all(|other| other.node != peer.node && other.addr != peer.addr);
            if is_new && peer.node != node && peers.len() < PEERS_MAX {
                peers.push(peer);
            }
        }
        Self { node, incarnation, peers, clock }
    }
}
