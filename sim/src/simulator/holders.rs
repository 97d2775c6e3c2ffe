//! Checks what a node reports about replicas against what the other nodes really stored.
//!
//! - A *holder* is a node that has stored a message.
//! - A message is *unshared* if its origin is its only holder.
//! - A member's ID equals the node's number, unless the scenario runs it under another node's
//!   number.

use std::collections::{BTreeMap, BTreeSet};

use gossip_protocol::{MessageId, NodeId};

use super::member::Member;
use super::observed::Observed;

/// The history needed for these checks, which the running nodes do not keep.
#[derive(Debug, Default)]
pub(super) struct Holders {
    /// For each member index, the member's own messages that no other member had at the last check.
    unshared: BTreeMap<usize, Vec<MessageId>>,
    /// For each member index, all its own messages that it held at the last audit or has sent since.
    own: BTreeMap<usize, Vec<MessageId>>,
    /// For each member index, its live neighbours at the last audit, each with its number of starts.
    neighbours: BTreeMap<usize, Vec<(NodeId, u32)>>,
}

impl Holders {
    /// Records a new message from the member at `index`.
    pub(super) fn on_accepted(&mut self, index: usize, id: MessageId) {
        self.unshared.entry(index).or_default().push(id);
        self.own.entry(index).or_default().push(id);
    }

    /// Returns the own messages that a member has evicted since the last call, and those of its live
    /// `neighbours` that it had then too.
    pub(super) fn audit_own<'a>(
        &mut self,
        member: &Member,
        mut neighbours: Vec<&'a Member>,
    ) -> (Vec<MessageId>, Vec<&'a Member>) {
        let index = member.id.0 as usize - 1;
        let current = neighbours.iter().map(|peer| (peer.id, peer.starts)).collect();
        let before = self.neighbours.insert(index, current).unwrap_or_default();
        neighbours.retain(|peer| before.contains(&(peer.id, peer.starts)));

        let gone = self.own.entry(index).or_default().extract_if(.., |id| !member.holds(*id));
        // What a restarted node has fetched back from a peer is an ordinary message.
        (gone.filter(|id| id.origin.incarnation == member.incarnation).collect(), neighbours)
    }

    /// Removes and returns the unshared messages that a member has evicted since it accepted them.
    /// Call it after [`Holders::check_unshared`].
    pub(super) fn take_evicted(&mut self, observed: &Observed, member: &Member) -> Vec<MessageId> {
        let Some(ids) = self.unshared.get_mut(&(member.id.0 as usize - 1)) else {
            return Vec::new();
        };
        ids.extract_if(.., |id| !member.holds(*id) && observed.stored_at(member, *id).is_some())
            .collect()
    }

    /// Checks the replica `count` that the member at `index` reported for a message: at least that
    /// many other nodes must really have stored the message.
    pub(super) fn check_replicas(
        observed: &Observed,
        member: &Member,
        id: MessageId,
        count: usize,
    ) -> Result<(), String> {
        let mut numbers: BTreeSet<NodeId> =
            observed.holders(id).map(|(_, number)| number).collect();
        numbers.remove(&member.number);
        if count > numbers.len() {
            return Err(format!("counts {count} replicas of {id}, but {numbers:?} stored it"));
        }
        Ok(())
    }

    /// Checks that a node reports all its unshared messages: those that it sent itself, that it
    /// still stores, and that no other member has stored.
    pub(super) fn check_unshared(
        &mut self,
        observed: &Observed,
        members: &[Member],
        index: usize,
    ) -> Result<(), String> {
        let me = members[index].id;
        let Some(node) = &members[index].node else { return Ok(()) };
        let Some(mut ids) = self.unshared.remove(&index) else { return Ok(()) };
        ids.retain(|id| observed.holders(*id).all(|(member, _)| member == me));
        if ids.is_empty() {
            return Ok(());
        }
        let reported: BTreeSet<MessageId> = node.unshared().collect();
        let omitted = ids.iter().copied().find(|id| node.holds(*id) && !reported.contains(id));
        self.unshared.insert(index, ids);
        // A node without peers is standalone, so it needs no handover.
        match omitted.filter(|_| !node.links().is_empty()) {
            Some(id) => Err(format!("reports {id} as shared, but no other node stored it")),
            None => Ok(()),
        }
    }
}
