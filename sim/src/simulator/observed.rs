//! What the checks have seen from outside the nodes: which messages each has stored, and how long
//! datagrams took. Unlike a node, this record forgets nothing.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::time::Duration;

use gossip_protocol::{Event, Limits, MessageId, MessageQuery, NodeId, Origin, Outputs, Which};

use super::member::Member;

#[derive(Debug, Default)]
pub(super) struct Observed {
    /// Every sender so far.
    pub(super) senders: BTreeSet<Origin>,
    /// The longest time from a node's flush until a peer read the datagram.
    pub(super) transit_max: Duration,
    /// When each datagram in transit was flushed, by the end of its tag.
    flushed_at: HashMap<[u8; 8], u64>,
    /// Empty unless the members have applications.
    members: BTreeMap<NodeId, Storage>,
}

/// The messages that one member has stored.
#[derive(Debug, Default)]
struct Storage {
    /// The senders that the scenario lets it remember: the lowest limit of any start.
    limit: Option<usize>,
    /// Those since its latest start, and when.
    since_start: BTreeMap<MessageId, u64>,
    /// Those of all starts, each with the number under which the node ran.
    ever: BTreeSet<(MessageId, NodeId)>,
    /// The holes between them, over all starts: now, and at most.
    holes: usize,
    holes_max: usize,
    /// The index in the node's store of the first message that has not been observed.
    next: u64,
}

impl Observed {
    pub(super) fn on_flush(&mut self, at: u64, out: &Outputs) {
        let tags = out.datagrams().filter_map(|(_, bytes)| bytes.last_chunk());
        self.flushed_at.extend(tags.map(|tag| (*tag, at)));
    }

    pub(super) fn on_receive(&mut self, at: u64, bytes: &[u8]) {
        if let Some(flushed_at) = bytes.last_chunk().and_then(|tag| self.flushed_at.remove(tag)) {
            self.transit_max = self.transit_max.max(Duration::from_nanos(at - flushed_at));
        }
    }

    pub(super) fn on_start(&mut self, member: NodeId, limits: &Limits) {
        let storage = self.members.entry(member).or_default();
        let limit = limits.id_ranges_max.max(limits.messages_max);
        storage.limit = Some(storage.limit.map_or(limit, |before| before.min(limit)));
        (storage.since_start, storage.next) = (BTreeMap::new(), 0);
    }

    /// Skips the messages that a member has restored from its disk.
    pub(super) fn on_restored(&mut self, member: &Member) {
        let next = member.node.as_ref().map_or(0, |node| node.stored().end);
        self.members.entry(member.id).or_default().next = next;
    }

    /// Records the messages that a member has stored in a step. Fails if one came twice.
    /// `storable` are the messages so far that are not too large for it.
    pub(super) fn on_step(
        &mut self,
        at: u64,
        member: &Member,
        events: &[Event],
        storable: impl Iterator<Item = MessageId>,
    ) -> Result<(), String> {
        let Some(node) = &member.node else { return Ok(()) };
        let (storage, stored) = (self.members.entry(member.id).or_default(), node.stored());
        let first = std::mem::replace(&mut storage.next, stored.end);
        let reported = events.iter().filter_map(|event| match event {
            Event::Accepted { id, .. } | Event::Delivered { id, .. } => Some(*id),
            _ => None,
        });
        let mut ids: BTreeSet<MessageId> = reported.collect();
        // A silent member has no events, so list its messages as `get-messages` does.
        let is_short = |ids: &BTreeSet<_>| first + (ids.len() as u64) < stored.end;
        let mut after = Some(first);
        while is_short(&ids) && after.is_some() {
            let page = node.messages(&MessageQuery { which: Which::All, last: None, after });
            ids.extend(page.messages.iter().map(|message| message.id));
            after = page.next;
        }
        // Only their ids are left of those that it stored and evicted within this step.
        if is_short(&ids) {
            ids.extend(
                storable.filter(|id| node.knows(*id) && !storage.since_start.contains_key(id)),
            );
        }
        for id in ids {
            let has_any = |first, last| {
                let [first, last] = [first, last].map(|sequence| MessageId { sequence, ..id });
                storage.since_start.range(first..=last).next().is_some()
            };
            let adjacent =
                [id.sequence - 1, id.sequence + 1].map(|it| usize::from(has_any(it, it)));
            let holes = storage.holes + usize::from(has_any(1, u64::MAX));
            storage.holes = holes.saturating_sub(adjacent.iter().sum());
            storage.holes_max = storage.holes_max.max(storage.holes);
            storage.ever.insert((id, member.number));
            if storage.since_start.insert(id, at).is_some() {
                return Err(format!("stored {id} twice"));
            }
        }
        Ok(())
    }

    /// Returns when a member stored a message, if it has since its latest start.
    pub(super) fn stored_at(&self, member: &Member, id: MessageId) -> Option<u64> {
        self.members.get(&member.id)?.since_start.get(&id).copied()
    }

    /// Returns `(member ID, node number)` for each node that has ever stored a message.
    pub(super) fn holders(&self, id: MessageId) -> impl Iterator<Item = (NodeId, NodeId)> {
        self.members.iter().flat_map(move |(member, storage)| {
            let stored = storage.ever.range((id, NodeId(0))..=(id, NodeId(u32::MAX)));
            stored.map(|(_, number)| (*member, *number))
        })
    }

    pub(super) fn has_ever_stored(&self, member: &Member, id: MessageId) -> bool {
        self.members.get(&member.id).is_some_and(|it| it.ever.contains(&(id, member.number)))
    }

    pub(super) fn limit(&self, member: &Member) -> usize {
        self.members.get(&member.id).and_then(|it| it.limit).unwrap_or(usize::MAX)
    }

    pub(super) fn holes_max(&self, member: &Member) -> usize {
        self.members.get(&member.id).map_or(0, |it| it.holes_max)
    }
}
