//! Checks what a node reports about replicas against what the other nodes really stored.
//!
//! - A *holder* is a node that has stored a message.
//! - A message is *unshared* if its origin is its only holder.
//! - A node *knows* a message if it has recorded the id, whether it stored the message or refused
//!   it as too long.
//! - A *member* is the simulated machine that a node runs on. Its ID equals the node's number,
//!   unless the scenario runs it under another node's number.

use std::collections::{BTreeMap, BTreeSet};

use gossip_protocol::{MessageId, NodeId};

use super::member::Member;

/// The history needed for these checks, which the running nodes do not keep.
#[derive(Debug, Default)]
pub(super) struct Holders {
    /// For each message, the nodes that knew it when they stopped, as `(member ID, node number)`.
    known_at_exit: BTreeMap<MessageId, BTreeSet<(NodeId, NodeId)>>,
    /// The length of each message. A node that knows a message has stored it unless it is too long.
    bytes: BTreeMap<MessageId, usize>,
    /// For each member index, the member's own messages that no other member had at the last check.
    unshared: BTreeMap<usize, Vec<MessageId>>,
    /// The timestamp of each message. A node forgets the ids of old senders, so only the timestamp
    /// shows whether it may once have known the message.
    pub(super) stamps: BTreeMap<MessageId, u64>,
}

impl Holders {
    /// Records a new message from the member at `index`.
    pub(super) fn on_accepted(&mut self, index: usize, id: MessageId, bytes: usize) {
        self.bytes.insert(id, bytes);
        self.unshared.entry(index).or_default().push(id);
    }

    /// Records which of the `sent` messages a node knew when it stopped.
    pub(super) fn on_end(&mut self, member: &Member, sent: impl Iterator<Item = MessageId>) {
        for id in sent.filter(|id| knows(member, *id, &self.stamps)) {
            self.known_at_exit.entry(id).or_default().insert((member.id, member.number));
        }
    }

    /// Returns `(member ID, node number)` for each node that has stored or refused a message.
    fn knowing(&self, members: &[Member], id: MessageId) -> impl Iterator<Item = (NodeId, NodeId)> {
        let running = members.iter().filter(move |member| knows(member, id, &self.stamps));
        let exited = self.known_at_exit.get(&id).into_iter().flatten().copied();
        running.map(|member| (member.id, member.number)).chain(exited)
    }

    /// Like [`Holders::knowing`], without those that refused it.
    pub(super) fn storing(
        &self,
        members: &[Member],
        id: MessageId,
    ) -> impl Iterator<Item = (NodeId, NodeId)> {
        let bytes = self.bytes.get(&id).copied().unwrap_or(0);
        self.knowing(members, id)
            .filter(move |(member, _)| bytes <= members[member.0 as usize - 1].message_bytes_max)
    }

    /// Returns whether a node with this number has ever stored or refused a message.
    pub(super) fn has_seen(&self, members: &[Member], number: NodeId, id: MessageId) -> bool {
        self.knowing(members, id).any(|(_, holder_number)| holder_number == number)
    }

    /// Checks the replica `count` that the member at `index` reported for a message: at least that
    /// many other nodes must really have stored the message.
    pub(super) fn check_replicas(
        &self,
        members: &[Member],
        index: usize,
        id: MessageId,
        count: usize,
    ) -> Result<(), String> {
        let mut numbers: BTreeSet<NodeId> =
            self.storing(members, id).map(|(_, number)| number).collect();
        numbers.remove(&members[index].number);
        if count > numbers.len() {
            return Err(format!("counts {count} replicas of {id}, but {numbers:?} stored it"));
        }
        Ok(())
    }

    /// Checks that a node reports all its unshared messages: those that it sent itself, that it
    /// still stores, and that no other member has stored.
    pub(super) fn check_unshared(
        &mut self,
        members: &[Member],
        index: usize,
    ) -> Result<(), String> {
        let (me, Some(node)) = (members[index].id, &members[index].node) else { return Ok(()) };
        let Some(mut ids) = self.unshared.remove(&index) else { return Ok(()) };
        ids.retain(|id| self.storing(members, *id).all(|(member, _)| member == me));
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

/// Whether a member's node knows a message, or may have known it before it forgot the sender.
fn knows(member: &Member, id: MessageId, stamps: &BTreeMap<MessageId, u64>) -> bool {
    member.node.as_ref().is_some_and(|node| {
        node.knows(id) || stamps.get(&id).is_some_and(|stamp| node.is_behind_horizon(id, *stamp))
    })
}
