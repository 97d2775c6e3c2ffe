//! Checks the invariants of encryption: no nonce is reused, and a node that requires encryption
//! neither sends nor accepts clear text. Also records the contents of encrypted datagrams, so that
//! the other invariants can be checked on them.
//!
//! Ephemeral keys derive from the random seed, so runs with encryption are reproducible too.

use std::collections::{BTreeSet, HashMap, HashSet};

use gossip_protocol::inspect::{self, RumorSeen};
use gossip_protocol::{Encryption, Node, NodeId, Outputs, TAG_BYTES};

use super::virtual_network::node_at;

/// What an encrypted datagram contains.
#[derive(Debug)]
pub(super) struct Contents {
    /// The copies of broadcast messages in it.
    pub(super) rumors: Vec<RumorSeen>,
    pub(super) requests: inspect::Requests,
    /// Whether it contains a reply of any kind: see [`inspect::answers`].
    pub(super) answers: bool,
}

/// The state of the encryption checks, created when the first node starts with encryption.
#[derive(Debug, Default)]
pub(super) struct Secrecy {
    /// The members that were last started with encryption required.
    requiring: BTreeSet<NodeId>,
    /// The nonces used with each key, by key hash, across all nodes and restarts.
    nonces: HashMap<[u8; 32], HashSet<u64>>,
    /// The contents of each encrypted datagram, by authentication tag. They are stored because the
    /// sender's key may be gone by the time that a datagram leaves or arrives.
    contents: HashMap<[u8; TAG_BYTES], Contents>,
}

impl Secrecy {
    pub(super) fn on_start(&mut self, member: NodeId, encryption: Encryption) {
        if encryption == Encryption::Required {
            self.requiring.insert(member);
        } else {
            self.requiring.remove(&member);
        }
    }

    pub(super) fn requires_encryption(&self, member: NodeId) -> bool {
        self.requiring.contains(&member)
    }

    /// Checks the datagrams that a node has just flushed.
    pub(super) fn on_flush(
        &mut self,
        member: NodeId,
        node: &Node,
        out: &Outputs,
    ) -> Result<(), String> {
        let mut train = Vec::new();
        for (addr, packet) in out.datagrams() {
            // The last piece of a train stands for all of it.
            let whole;
            let bytes = match inspect::piece(packet) {
                Some((bytes, is_last)) => {
                    train.extend_from_slice(bytes);
                    if !is_last {
                        continue;
                    }
                    whole = std::mem::take(&mut train);
                    &whole
                }
                None => packet,
            };

            if inspect::is_encrypted(bytes) {
                // Try the node that owns the address first, since it is usually the receiver.
                let mut receivers = node_at(addr).into_iter().chain(node.session_peers());
                let revealed = receivers.find_map(|to| node.reveal(to, bytes));
                self.on_encrypted(packet, &revealed.ok_or("encrypted with a key that it lacks")?)?;
            } else if bytes.len() > packet.len() {
                return Err("sent a train that is not encrypted".into());
            } else if self.requires_encryption(member) && inspect::has_clear_text(bytes) {
                return Err(format!("sent clear text: {}", inspect::describe(bytes)));
            }
        }
        Ok(())
    }

    /// Checks that the nonce of an encrypted datagram is new, and stores its decrypted contents.
    fn on_encrypted(&mut self, bytes: &[u8], revealed: &inspect::Revealed) -> Result<(), String> {
        if !self.nonces.entry(revealed.key).or_default().insert(revealed.nonce) {
            return Err(format!("used nonce {} twice with one key", revealed.nonce));
        }
        let mut rumors = Vec::new();
        inspect::rumors(&revealed.clear, |rumor| rumors.push(rumor));
        let requests = inspect::requests(&revealed.clear);
        let contents = Contents { rumors, requests, answers: inspect::answers(&revealed.clear) };
        self.contents.extend(bytes.last_chunk().map(|tag| (*tag, contents)));
        Ok(())
    }

    /// Returns `None` unless a node has encrypted this datagram.
    pub(super) fn contents(&self, bytes: &[u8]) -> Option<&Contents> {
        self.contents.get(bytes.last_chunk()?)
    }
}

/// Checks that a node that requires encryption did not accept `bytes` if they are clear text.
pub(super) fn check_refused(node: &Node, bytes: &[u8]) -> Result<(), String> {
    if node.last_datagram_was_in_session() && inspect::has_clear_text(bytes) {
        return Err(format!("accepted clear text: {}", inspect::describe(bytes)));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::simulator::{Options, Simulation};
    use crate::topology::{self, Kind};

    #[test]
    fn detects_nonce_reuse() {
        let mut secrecy = Secrecy::default();
        let mut send = |key, nonce| {
            let revealed = inspect::Revealed { clear: Vec::new(), key: [key; 32], nonce };
            secrecy.on_encrypted(&[], &revealed).is_ok()
        };
        assert!(send(1, 0));
        assert!(send(1, 1), "the same key with another nonce");
        assert!(send(2, 0), "the same nonce with another key");
        assert!(!send(1, 0), "the same key and nonce");
    }

    /// Triggers a violation by checking a node without encryption as if it required it.
    #[test]
    fn detects_clear_text() {
        let graph = topology::build(Kind::Line, 2, 1).unwrap().0;
        let mut simulation = Simulation::new(Options::new(&graph, 1));
        // Record all datagrams.
        simulation.listen();
        simulation.run_for(Duration::from_secs(1)).unwrap();

        // A node has accepted clear text.
        let (_, to_index, bytes) = simulation.recorded().pop().unwrap();
        assert!(check_refused(simulation.node(to_index + 1).unwrap(), &bytes).is_err());

        // A node sends clear text.
        simulation.checker.on_start(NodeId(1), Encryption::Required);
        let violation = simulation.run_for(Duration::from_secs(3)).unwrap_err();
        assert!(violation.what.starts_with("sent clear text"), "{violation}");
    }
}
