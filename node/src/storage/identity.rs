//! The record in a data directory that identifies its node.

use std::collections::BTreeMap;

use gossip_protocol::members::Tags;
use gossip_protocol::{Incarnation, NodeId, PeerAddr, PeerInfo, codec};

/// The most peers that are remembered.
const PEERS_MAX: usize = 16;
/// The format of [`SavedTags`].
const TAGS_VERSION: u32 = 1;

/// Changes to the tags that a node is started with. `None` removes a tag.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct SavedTags(pub(crate) BTreeMap<String, Option<String>>);

impl SavedTags {
    pub(crate) fn applied_to(&self, configured: &Tags) -> Tags {
        let kept = configured.iter().filter(|(key, _)| !self.0.contains_key(*key));
        let set = self.0.iter().filter_map(|(key, value)| Some((key, value.as_ref()?)));
        kept.chain(set).map(|(key, value)| (key.clone(), value.clone())).collect()
    }
}

/// A node's number, its last incarnation, and recent neighbours through which it can rejoin.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Identity {
    pub(crate) node: NodeId,
    pub(crate) incarnation: Incarnation,
    pub(crate) peers: Vec<PeerAddr>,
    /// The state of the clock that stamps messages, from `Node::save_clock`. Release 0.1.1 ignores
    /// it and writes none.
    pub(crate) clock: Vec<u8>,
    /// Releases up to 0.1.2 ignore them and write none.
    pub(crate) tags: SavedTags,
    /// See [`claim`](super::claim). Releases up to 0.2.0 wrote none of the fields from here on.
    pub(crate) fingerprints: Vec<String>,
    /// The members that the node knew, from `Node::save_members`.
    pub(crate) members: Vec<u8>,
    /// The limit on the history, if the node was ever given one.
    pub(crate) history_bytes_max: Option<u64>,
}

impl Identity {
    /// Encodes the fields in order. Later releases may append fields, so [`Identity::decode`]
    /// ignores trailing bytes.
    pub(crate) fn encode(&self) -> Vec<u8> {
        let tags = (TAGS_VERSION, &self.tags.0);
        let Self { node, incarnation, peers, clock, fingerprints, members, .. } = self;
        let history = self.history_bytes_max;
        codec::encode(&(node, incarnation, peers, clock, tags, fingerprints, members, history))
    }

    pub(crate) fn decode(bytes: &[u8]) -> Option<Self> {
        let ((node, incarnation, peers), used) = codec::decode_prefix(bytes).ok()?;
        // A record from release 0.1.1 ends before the clock.
        let (clock, clock_bytes) = codec::decode_prefix(&bytes[used..]).unwrap_or_default();
        let (tags, rest) = match &bytes[used + clock_bytes..] {
            [] => Default::default(),
            rest => match codec::decode_prefix(rest).ok()? {
                ((TAGS_VERSION, tags), used) => (SavedTags(tags), &rest[used..]),
                _ => return None,
            },
        };
        let (fingerprints, members, history_bytes_max) = match rest {
            [] => Default::default(),
            rest => codec::decode_prefix(rest).ok()?.0,
        };
        Some(Self {
            node,
            incarnation,
            peers,
            clock,
            tags,
            fingerprints,
            members,
            history_bytes_max,
        })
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
        Self { node, incarnation, peers, clock, ..self.clone() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Node 7, incarnation 9, no peers, a clock of one byte, and tags 1: set `a=x`, remove `b`.
    const GOLDEN: &[u8] = b"\x07\x09\x00\x01c\x01\x02\x01a\x01\x01x\x01b\x00";

    #[test]
    fn saved_tags_keep_their_format() {
        let identity = Identity::decode(GOLDEN).unwrap();
        assert!(identity.encode().starts_with(GOLDEN));
        let configured = ["a", "b", "c"].map(|key| (key.into(), "old".into())).into();
        let expected = Tags::from([("a".into(), "x".into()), ("c".into(), "old".into())]);
        assert_eq!(identity.tags.applied_to(&configured), expected);
    }

    #[test]
    fn fingerprints_and_members_follow_what_earlier_releases_read() {
        assert_eq!(Identity::decode(GOLDEN).unwrap().fingerprints, [""; 0]);
        let bytes = [GOLDEN, b"\x02\x02ab\x02cd\x01m\x01\x07"].concat();
        let identity = Identity::decode(&bytes).unwrap();
        assert_eq!(identity.fingerprints, ["ab", "cd"]);
        assert_eq!(identity.members, b"m");
        assert_eq!(identity.history_bytes_max, Some(7));
        assert_eq!(identity.encode(), bytes);
        assert_eq!(Identity::decode(&bytes[..bytes.len() - 1]), None);
    }

    #[test]
    fn records_of_earlier_releases_have_no_tags() {
        for end in [3, 5] {
            assert_eq!(Identity::decode(&GOLDEN[..end]).unwrap().tags, SavedTags::default());
        }
    }

    #[test]
    fn unreadable_tags_are_not_ignored() {
        assert_eq!(Identity::decode(&GOLDEN[..8]), None);
        assert_eq!(Identity::decode(&[&GOLDEN[..5], &[2, 0]].concat()), None);
    }
}
