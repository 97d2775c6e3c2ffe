//! Checks that a clean stop loses nothing silently.
//!
//! A confirmed message is delivered, in a gap, or named by a failed stop. While it has a holder,
//! the checks of the subscribers cover that. This check covers the moment at which a holder leaves.

use std::collections::BTreeSet;

use gossip_protocol::{MessageId, Node, NodeId, PeerState};

use super::holders::Holders;
use super::member::{Life, Member};

/// One node's handover.
#[derive(Debug)]
pub(super) struct Drain {
    /// The messages that it stored at the start.
    held: Vec<MessageId>,
    /// The members that were down or stopping by then, each with its count of starts.
    unavailable: BTreeSet<(NodeId, u32)>,
    /// The messages that the node reports as possibly lost, once it has decided to leave.
    named: Option<BTreeSet<MessageId>>,
    /// Its peers at that time.
    peers: Vec<(NodeId, PeerState)>,
}

impl Drain {
    pub(super) fn new<'a>(
        held: Vec<MessageId>,
        unavailable: impl Iterator<Item = &'a Member>,
    ) -> Self {
        Self {
            held,
            unavailable: unavailable.map(|it| (it.id, it.starts)).collect(),
            named: None,
            peers: Vec::new(),
        }
    }

    /// Records what the node reports, just before it leaves.
    pub(super) fn on_leave(&mut self, node: &Node) {
        (self.named, self.peers) = (Some(node.unshared().collect()), node.links());
    }

    pub(super) fn is_over(&self) -> bool {
        self.named.is_some()
    }

    /// Checks that each message that a running peer lacks is named, or is stored by a node that was
    /// not stopping yet and so takes over this duty. `peers_seen` has the peers that were ever
    /// alive. The messages of unlisted senders are exempt, as evicted ones are.
    pub(super) fn check(
        &self,
        holders: &Holders,
        (members, index): (&[Member], usize),
        peers_seen: &BTreeSet<NodeId>,
    ) -> Result<(), String> {
        let (Some(named), Some(node)) = (&self.named, &members[index].node) else {
            return Ok(());
        };
        let member = |id: NodeId| &members[id.0 as usize - 1];
        let counts = |(peer, state): &&(NodeId, PeerState)| {
            matches!(state, PeerState::Alive | PeerState::Dead)
                && peers_seen.contains(peer)
                && member(*peer).life == Life::Up
        };
        let is_available = |id: NodeId| !self.unavailable.contains(&(id, member(id).starts));
        for id in self.held.iter().copied().filter(|id| node.offers(*id) && !named.contains(id)) {
            if members[index].is_relaying
                && !holders.storing(members, id).any(|(holder, _)| is_available(holder))
                && let Some((peer, _)) = self
                    .peers
                    .iter()
                    .filter(counts)
                    .find(|(it, _)| !holders.has_seen(members, *it, id))
            {
                return Err(format!("stops without naming {id}, which node {peer} lacks"));
            }
        }
        Ok(())
    }
}
