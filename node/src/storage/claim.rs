//! Decides whether a node may use a data directory that has been used before.
//!
//! A directory remembers a *fingerprint* of each key that its node had last, together with the
//! cluster label. Every step of a rotation keeps a key of the step before, so a node that shares no
//! fingerprint with its directory is in another cluster, or has missed a whole rotation.

use gossip_protocol::{Key, Keys, NodeId};

use super::Identity;
use super::error::ErrorCause;

/// Who wants to open a directory.
#[derive(Clone, Debug, Default)]
pub(crate) struct Claim {
    /// The node's number, if it was given one.
    pub(crate) node: Option<NodeId>,
    pub(crate) fingerprints: Vec<String>,
    /// The fingerprint of a directory that the operator says is this cluster's.
    pub(crate) adopted: Option<String>,
}

impl Claim {
    pub(super) fn check(&self, owner: &Identity) -> Result<(), ErrorCause> {
        if !owner.accepts(self.fingerprints.iter().chain(&self.adopted)) {
            return Err(ErrorCause::OtherCluster(owner.fingerprints[0].clone()));
        }

        match self.node {
            Some(node) if node != owner.node => Err(ErrorCause::OtherNode(owner.node)),
            _ => Ok(()),
        }
    }
}

impl Identity {
    /// Returns whether a node with these fingerprints may use the directory, at a start or later.
    pub(crate) fn accepts<'a>(&self, fingerprints: impl IntoIterator<Item = &'a String>) -> bool {
        // A directory without fingerprints was last used by a release that kept none.
        self.fingerprints.is_empty()
            || fingerprints.into_iter().any(|fingerprint| self.fingerprints.contains(fingerprint))
    }
}

/// Returns the fingerprint of each key. Without a label, it is the one that member lists show.
pub(crate) fn fingerprints(keys: &Keys, label: Option<&str>) -> Vec<String> {
    let labelled = |fingerprint: String| {
        let Some(label) = label else { return fingerprint };
        let input = format!("{fingerprint}{label}");
        Key(blake3::derive_key("gossip-network 2026 data directory label v1", input.as_bytes()))
            .fingerprint()
    };
    keys.iter().map(Key::fingerprint).map(labelled).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Directories store them, so a change would lock every node out of its own.
    #[test]
    fn fingerprints_keep_their_format() {
        let keys = Keys::from(Key([1; 32]));
        let found = [None, Some("blue")].map(|label| fingerprints(&keys, label).concat());
        assert_eq!(found, ["516e2d8e36f67b2c", "2e5c08aac95b5ae9"]);
    }
}
