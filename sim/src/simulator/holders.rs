//! Checks a node's claims about other holders of a message against the actual deliveries.

use std::collections::{BTreeMap, BTreeSet};

use gossip_protocol::{MessageId, NodeId};

use super::member::Member;

/// The history needed for these checks, which the running nodes do not keep.
#[derive(Debug, Default)]
pub(super) struct Holders {
    /// For each message, the nodes that had it when they stopped, as `(member ID, node number)`.
    ended: BTreeMap<MessageId, BTreeSet<(NodeId, NodeId)>>,
    /// For each member index, the member's own messages that no other member had at the last check.
    unshared: BTreeMap<usize, Vec<MessageId>>,
}

impl Holders {
    pub(super) fn on_accepted(&mut self, at: usize, id: MessageId) {
        self.unshared.entry(at).or_default().push(id);
    }

    pub(super) fn on_end(&mut self, member: &Member, sent: impl Iterator<Item = MessageId>) {
        for id in sent.filter(|id| knows(member, *id)) {
            self.ended.entry(id).or_default().insert((member.id, member.number));
        }
    }

    /// Returns `(member ID, node number)` for each node that has or had a message.
    fn of(&self, members: &[Member], id: MessageId) -> impl Iterator<Item = (NodeId, NodeId)> {
        let running = members.iter().filter(move |member| knows(member, id));
        let ended = self.ended.get(&id).into_iter().flatten().copied();
        running.map(|member| (member.id, member.number)).chain(ended)
    }

    /// Checks that at least `count` other nodes got a message.
    pub(super) fn check_replicas(
        &self,
        members: &[Member],
        at: usize,
        id: MessageId,
        count: usize,
    ) -> Result<(), String> {
        let mut numbers: BTreeSet<NodeId> = self.of(members, id).map(|(_, it)| it).collect();
        numbers.remove(&members[at].number);
        if count > numbers.len() {
            return Err(format!("counts {count} replicas of {id}, but {numbers:?} got it"));
        }
        Ok(())
    }

    /// Checks that a node reports as unshared each stored message that it accepted and no other
    /// member received.
    pub(super) fn check_unshared(&mut self, members: &[Member], at: usize) -> Result<(), String> {
        let (me, Some(node)) = (members[at].id, &members[at].node) else { return Ok(()) };
        let Some(mut ids) = self.unshared.remove(&at) else { return Ok(()) };
        ids.retain(|id| self.of(members, *id).all(|(member, _)| member == me));
        if ids.is_empty() {
            return Ok(());
        }
        let reported: BTreeSet<MessageId> = node.unshared().collect();
        let omitted = ids.iter().copied().find(|id| node.holds(*id) && !reported.contains(id));
        self.unshared.insert(at, ids);
        // A node without peers is standalone, so it needs no handover.
        match omitted.filter(|_| !node.links().is_empty()) {
            Some(id) => Err(format!("reports {id} as shared, but no other node received it")),
            None => Ok(()),
        }
    }
}

fn knows(member: &Member, id: MessageId) -> bool {
    member.node.as_ref().is_some_and(|node| node.knows(id))
}
