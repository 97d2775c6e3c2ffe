//! What the checks have seen from outside the nodes: which messages each has stored or given up,
//! which links work, and how long datagrams took. Unlike a node, this record forgets no message.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ops::Range;
use std::time::Duration;

use gossip_protocol::inspect::Requests;
use gossip_protocol::{
    Event, Gap, Limits, MessageId, MessageQuery, NodeId, Origin, Outputs, PeerState, Which,
};

use super::member::Member;

/// The time that a node may take to notice a fault, or to end its wait for the history.
pub(super) const GRACE: Duration = Duration::from_secs(5);

#[derive(Debug, Default)]
pub(super) struct Observed {
    /// Every sender so far.
    pub(super) senders: BTreeSet<Origin>,
    /// When any member last restored its disk after its wall clock had jumped forward.
    pub(super) restored_after_jump_at: Option<u64>,
    /// The members whose wall clocks have jumped forward.
    pub(super) jumped: BTreeSet<NodeId>,
    /// Since when the path between two members with histories has worked.
    pub(super) reachable_since: BTreeMap<(NodeId, NodeId), u64>,
    /// When such a path last failed, after it had worked for long enough to compare the two.
    pub(super) parted_at: BTreeMap<(NodeId, NodeId), u64>,
    /// When the latest message was sent.
    last_sent_at: u64,
    /// The longest time from a node's flush until a peer read the datagram.
    pub(super) transit_max: Duration,
    /// When each datagram in transit was flushed, by the end of its tag.
    flushed_at: HashMap<[u8; 8], u64>,
    /// Empty unless the members have applications.
    members: BTreeMap<NodeId, Storage>,
}

/// The messages that one member has stored, and its chances to get the others.
#[derive(Debug, Default)]
struct Storage {
    /// The senders that the scenario lets it remember: the lowest limit of any start.
    limit: Option<usize>,
    /// Those since its latest start, and when.
    since_start: BTreeMap<MessageId, u64>,
    /// Those that it has stored just before an earlier one of their sender, at the same instant.
    overtook: BTreeSet<MessageId>,
    /// Those that it has stored or restored since then, and that no audit has found evicted.
    held: Vec<(MessageId, u64)>,
    /// When an audit found each of the others evicted.
    evicted: BTreeMap<MessageId, u64>,
    /// The time of the last audit, and the indexes of the node's store then.
    audited_at: u64,
    audited: Range<u64>,
    limits: Limits,
    /// Like `since_start`, for the start before.
    before_start: BTreeMap<MessageId, u64>,
    /// Those that it knew from its disk at its latest start.
    restored: BTreeSet<MessageId>,
    /// Those of all starts, each with the number under which the node ran.
    ever: BTreeSet<(MessageId, NodeId)>,
    /// The holes between them, over all starts: now, and at most.
    holes: usize,
    holes_max: usize,
    /// The index in the node's store of the first message that has not been observed.
    next: u64,
    /// The messages that it has reported as gaps, in any start, and when it last did.
    given_up: BTreeMap<MessageId, u64>,
    /// When it first requested each message since its latest start, and whom it asked last, unless that
    /// peer has declined.
    requested: BTreeMap<MessageId, (u64, NodeId)>,
    /// The messages whose chunks a peer has sent unasked since then, unless it later requested a repair.
    pushed: BTreeSet<MessageId>,
    /// The number of gaps since its latest start.
    gaps: u64,
    started_at: u64,
    /// When it received its first datagram after each send, in ascending order.
    received_at: Vec<u64>,
    /// Since when each of its links has worked at this end.
    links: BTreeMap<NodeId, u64>,
}

/// What became of a member's messages between two audits.
pub(super) struct Evictions {
    pub(super) evicted: Vec<MessageId>,
    /// Those that it held all the time.
    pub(super) stayed: Vec<MessageId>,
    pub(super) limits: Limits,
}

impl Storage {
    /// Records that the member, running as node `number`, has stored a message.
    fn on_stored(&mut self, at: u64, id: MessageId, number: NodeId) -> Result<(), String> {
        let has_any = |first, last| {
            let [first, last] = [first, last].map(|sequence| MessageId { sequence, ..id });
            self.since_start.range(first..=last).next().is_some()
        };
        let adjacent = [id.sequence - 1, id.sequence + 1].map(|it| usize::from(has_any(it, it)));
        let holes = self.holes + usize::from(has_any(1, u64::MAX));
        self.holes = holes.saturating_sub(adjacent.iter().sum());
        self.holes_max = self.holes_max.max(self.holes);

        self.held.push((id, at));
        self.evicted.remove(&id);
        self.ever.insert((id, number));
        if self.since_start.insert(id, at).is_some() {
            return Err(format!("stored {id} twice"));
        }
        Ok(())
    }
}

impl Observed {
    /// Returns `None` if the member has never evicted, or its store has not changed.
    pub(super) fn take_evictions(&mut self, at: u64, member: &Member) -> Option<Evictions> {
        let stored = member.node.as_ref()?.stored();
        let storage = self.members.get_mut(&member.id)?;
        if stored.start == 0 {
            storage.audited_at = at;
            return None;
        }
        if std::mem::replace(&mut storage.audited, stored.clone()) == stored {
            return None;
        }

        let since = std::mem::replace(&mut storage.audited_at, at);
        let evicted: Vec<_> =
            storage.held.extract_if(.., |(id, _)| !member.holds(*id)).map(|(id, _)| id).collect();
        storage.evicted.extend(evicted.iter().map(|id| (*id, at)));

        let stayed = storage.held.iter().filter(|(_, stored_at)| *stored_at < since);
        Some(Evictions {
            evicted,
            stayed: stayed.map(|(id, _)| *id).collect(),
            limits: storage.limits.clone(),
        })
    }

    /// Whether any member has evicted this message, or a later one of its sender.
    pub(super) fn has_any_evicted_from(&self, id: MessageId) -> bool {
        let ids = id..=MessageId { sequence: u64::MAX, ..id };
        self.members.values().any(|storage| storage.evicted.range(ids.clone()).next().is_some())
    }

    /// Iterates over the messages that a member held at its last audit, or has stored since.
    pub(super) fn held(&self, member: &Member) -> impl Iterator<Item = MessageId> + Clone {
        self.members[&member.id].held.iter().map(|(id, _)| *id)
    }

    pub(super) fn on_flush(&mut self, at: u64, out: &Outputs) {
        let tags = out.datagrams().filter_map(|(_, bytes)| bytes.last_chunk());
        self.flushed_at.extend(tags.map(|tag| (*tag, at)));
    }

    pub(super) fn on_accepted(&mut self, at: u64, id: MessageId) {
        self.senders.insert(id.origin);
        self.last_sent_at = at;
    }

    pub(super) fn on_receive(&mut self, at: u64, to: NodeId, bytes: &[u8]) {
        if let Some(storage) = self.members.get_mut(&to)
            && storage.received_at.last() < Some(&self.last_sent_at)
        {
            storage.received_at.push(at);
        }
        if let Some(flushed_at) = bytes.last_chunk().and_then(|tag| self.flushed_at.remove(tag)) {
            self.transit_max = self.transit_max.max(Duration::from_nanos(at - flushed_at));
        }
    }

    /// A message whose source has lost it was a hole that nobody could fill, until the next request.
    pub(super) fn on_requests(
        &mut self,
        at: u64,
        from: NodeId,
        to: NodeId,
        members: &[Member],
        requests: &Requests,
    ) {
        for id in &requests.served {
            let receiver = self.members.entry(to).or_default();
            if !receiver.requested.contains_key(id) {
                receiver.pushed.insert(*id);
            }
        }
        for id in &requests.repairs {
            self.members.entry(from).or_default().pushed.remove(id);
        }

        for id in &requests.made {
            let requested = &mut self.members.entry(from).or_default().requested;
            let (since, asked) = requested.entry(*id).or_insert((at, to));
            if *asked != to && !members[asked.0 as usize - 1].holds(*id) {
                *since = at;
            }
            *asked = to;
        }
        if !requests.declined.is_empty() {
            self.members.entry(to).or_default().requested.retain(|id, (_, asked)| {
                *asked != from || !requests.declined.iter().any(|ids| ids.contains(id))
            });
        }
    }

    /// Returns what a member had fetched ahead of its turn once it had fetched `id`: the messages up
    /// to that one, behind an earlier one that it had requested before and that was yet to come.
    ///
    /// Asking for the lost chunks of a pushed message is no fetch: the sender chose when it came.
    pub(super) fn fetched_ahead(&self, member: &Member, id: MessageId) -> Vec<MessageId> {
        let Storage { requested, since_start, given_up, pushed, .. } = &self.members[&member.id];
        let fetched = |id: &MessageId| requested.get(id).filter(|_| !pushed.contains(id));
        let Some(((requested_at, _), stored_at)) = fetched(&id).zip(since_start.get(&id)) else {
            return Vec::new();
        };
        let mut earlier = since_start.range(MessageId { sequence: 0, ..id }..=id);
        earlier.find(|(hole, at)| {
            *at > stored_at
                && requested.get(hole).is_some_and(|(at, _)| at <= requested_at)
                && !given_up.contains_key(hole)
        });
        let ahead = earlier.filter(|(id, at)| *at <= stored_at && fetched(id).is_some());
        ahead.map(|(id, _)| *id).collect()
    }

    pub(super) fn on_start(&mut self, at: u64, member: NodeId, limits: &Limits) {
        let storage = self.members.entry(member).or_default();
        let limit = limits.id_ranges_max.max(limits.messages_max);
        storage.limit = Some(storage.limit.map_or(limit, |before| before.min(limit)));
        storage.before_start = std::mem::take(&mut storage.since_start);
        storage.next = 0;
        storage.started_at = at;
        storage.gaps = 0;
        storage.links.clear();
        storage.requested.clear();
        storage.pushed.clear();
        storage.overtook.clear();
        storage.restored.clear();
        storage.held.clear();
        storage.evicted.clear();
        storage.limits = limits.clone();
    }

    /// Records the peers of a member to which the scenario leaves a working path.
    pub(super) fn on_links(&mut self, at: u64, member: NodeId, peers: &[(NodeId, PeerState)]) {
        let links = &mut self.members.entry(member).or_default().links;
        links.retain(|linked, _| peers.iter().any(|(peer, _)| peer == linked));
        for (peer, _) in peers.iter().filter(|(_, state)| *state == PeerState::Alive) {
            links.entry(*peer).or_insert(at);
        }
    }

    pub(super) fn linked_at(&self, member: NodeId, peer: NodeId) -> Option<u64> {
        self.members.get(&member)?.links.get(&peer).copied()
    }

    /// Records and returns the gaps that a member has reported since the last call.
    pub(super) fn take_gaps<T>(
        &mut self,
        at: u64,
        member: &Member,
        sent: &BTreeMap<MessageId, T>,
    ) -> Vec<Gap> {
        let Some(node) = &member.node else { return Vec::new() };
        let storage = self.members.entry(member.id).or_default();
        let (count, gaps) = node.gaps_after(storage.gaps);
        storage.gaps = count;
        let messages = gaps.iter().flat_map(|gap| sent.range(gap.first..=gap.last));
        storage.given_up.extend(messages.map(|(id, _)| (*id, at)));
        gaps
    }

    pub(super) fn started_at(&self, member: &Member) -> u64 {
        self.members.get(&member.id).map_or(0, |storage| storage.started_at)
    }

    pub(super) fn given_up_at(&self, member: &Member, id: MessageId) -> Option<u64> {
        self.members.get(&member.id)?.given_up.get(&id).copied()
    }

    /// The earliest time at which a member's node can have known of a message sent at `sent_at`.
    pub(super) fn could_know_at(&self, member: &Member, sent_at: u64) -> Option<u64> {
        let Storage { received_at, started_at, .. } = self.members.get(&member.id)?;
        let first = received_at.get(received_at.partition_point(|at| *at < sent_at))?;
        Some(*first.max(started_at))
    }

    /// Skips the messages that a member has restored from its disk.
    pub(super) fn on_restored(&mut self, at: u64, member: &Member) {
        if self.jumped.contains(&member.id) {
            self.restored_after_jump_at = Some(at);
        }
        let Some(node) = &member.node else { return };
        let storage = self.members.entry(member.id).or_default();
        storage.next = node.stored().end;
        storage.restored =
            storage.ever.iter().map(|(id, _)| *id).filter(|id| node.knows(*id)).collect();
        let held = storage.restored.iter().filter(|id| node.holds(**id));
        storage.held = held.map(|id| (*id, at)).collect();
        let gone = storage.restored.iter().chain(storage.given_up.keys());
        let gone = gone.filter(|id| node.knows(**id) && !node.holds(**id));
        storage.evicted = gone.map(|id| (*id, at)).collect();
    }

    /// Records the messages that a member has stored in a step. Fails if one came twice.
    /// `storable` are the messages so far that are not too large for it. Returns whether some were
    /// already evicted, and so not observed.
    pub(super) fn on_step(
        &mut self,
        at: u64,
        member: &Member,
        events: &[Event],
        storable: impl Iterator<Item = MessageId>,
    ) -> Result<bool, String> {
        let Some(node) = &member.node else { return Ok(false) };
        let storage = self.members.entry(member.id).or_default();
        let stored = node.stored();
        let first = std::mem::replace(&mut storage.next, stored.end);

        let reported = events.iter().filter_map(|event| match event {
            Event::Accepted { id, .. } | Event::Delivered { id, .. } => Some(*id),
            _ => None,
        });
        let mut ids = BTreeSet::new();
        for id in reported {
            let later = id..=MessageId { sequence: u64::MAX, ..id };
            let in_earlier_step = storage.since_start.range(later.clone()).filter(|it| *it.1 == at);
            storage.overtook.extend(ids.range(later).chain(in_earlier_step.map(|(id, _)| id)));
            ids.insert(id);
        }

        // A silent member has no events, so list its messages as `get-messages` does.
        let is_short = |ids: &BTreeSet<_>| first + (ids.len() as u64) < stored.end;
        let mut after = Some(first);
        while is_short(&ids) && after.is_some() {
            let page = node.messages(&MessageQuery { which: Which::All, last: None, after });
            ids.extend(page.messages.iter().map(|message| message.id));
            after = page.next;
        }

        // Only their ids are left of those that it stored and evicted within this step.
        let unobserved = stored.end.saturating_sub(first + ids.len() as u64) as usize;
        if unobserved > 0 {
            let is_new =
                |id: &MessageId| !ids.contains(id) && !storage.since_start.contains_key(id);
            let mut known: Vec<_> = storable.filter(|id| node.knows(*id) && is_new(id)).collect();
            // A node also knows the messages that it has restored or refused.
            known.sort_by_key(|id| {
                let was_stored = storage.ever.contains(&(*id, member.number));
                (storage.restored.contains(id), was_stored, storage.given_up.contains_key(id))
            });
            ids.extend(known.into_iter().take(unobserved));
        }

        for id in ids {
            storage.on_stored(at, id, member.number)?;
        }
        Ok(unobserved > 0)
    }

    /// Returns when a member stored a message, if it has since its latest start.
    pub(super) fn stored_at(&self, member: &Member, id: MessageId) -> Option<u64> {
        self.members.get(&member.id)?.since_start.get(&id).copied()
    }

    /// Returns when a member first restored, stored or gave up a message since its latest start.
    pub(super) fn wait_ended_at(&self, member: &Member, id: MessageId) -> Option<u64> {
        let storage = self.members.get(&member.id)?;
        let restored_at = storage.restored.contains(&id).then_some(storage.started_at);
        let given_up_at = self.given_up_at(member, id).filter(|at| *at >= storage.started_at);
        given_up_at.or(self.stored_at(member, id)).or(restored_at)
    }

    /// Returns the messages that a member has stored since its latest start, and that have waited for an
    /// earlier one of their sender or its predecessors until `since` or later. `sent` has all ids in
    /// order, each with the predecessor that it names.
    pub(super) fn held_back(
        &self,
        member: &Member,
        since: u64,
        sent: impl Iterator<Item = (MessageId, Option<MessageId>)>,
    ) -> Vec<MessageId> {
        let storage = &self.members[&member.id];
        // When the last of each sender's messages so far was stored or given up.
        let mut turns = BTreeMap::<Origin, u64>::new();
        // The same for each message, because a predecessor need not be its sender's last.
        let mut turns_after = BTreeMap::<MessageId, u64>::new();
        let mut held_back = Vec::new();

        for (ref id, predecessor) in sent {
            let turn = turns.entry(id.origin).or_default();
            let inherited = predecessor.and_then(|it| turns_after.get(&it));
            *turn = inherited.copied().unwrap_or(0).max(*turn);

            let restored_at = storage.restored.contains(id).then_some(storage.started_at);
            let stored_at = self.stored_at(member, *id).or(restored_at);
            if *turn >= since && stored_at.is_some_and(|at| at < *turn || at == since) {
                held_back.push(*id);
            }

            // An arrival can end a wait by the eviction that it causes, so it comes just before the gap.
            // A start that has restored nothing awaits again what an earlier one gave up.
            let is_remembered =
                |at: &u64| *at >= storage.started_at || !storage.restored.is_empty();
            let given_up_at = self.given_up_at(member, *id).filter(is_remembered);
            let given_up_at = given_up_at.filter(|_| stored_at.is_none());
            let ended_at = given_up_at.map(|at| at + 1).or(self.wait_ended_at(member, *id));
            *turn = ended_at.unwrap_or(u64::MAX).max(*turn);
            turns_after.insert(*id, *turn);
        }
        held_back
    }

    /// Whether a message was held back for a part of one instant, which [`Observed::held_back`] cannot see.
    pub(super) fn has_overtaken(&self, member: &Member, id: MessageId) -> bool {
        self.members[&member.id].overtook.contains(&id)
    }

    /// Like [`Observed::stored_at`], for the start before.
    pub(super) fn stored_before_restart_at(&self, member: &Member, id: MessageId) -> Option<u64> {
        self.members.get(&member.id)?.before_start.get(&id).copied()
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::simulator::{Options, Simulation};
    use crate::topology::{self, Kind};

    /// Node 2 asks for message 1 and then for chunks of message 2, which is complete first.
    #[test]
    fn completing_a_push_is_no_early_request() {
        let graph = topology::build(Kind::Line, 2, 1).unwrap().0;
        let members = Simulation::new(Options::new(&graph, 1)).members;
        let [sender, receiver] = [NodeId(1), NodeId(2)];
        let origin = Origin { node: sender, incarnation: 1 };
        let [hole, next] = [1, 2].map(|sequence| MessageId { origin, sequence });

        for (served, expected) in [(vec![], vec![next]), (vec![next], vec![])] {
            let mut observed = Observed::default();
            let pushed = Requests { served, ..Requests::default() };
            observed.on_requests(1, sender, receiver, &members, &pushed);
            let asked = Requests { made: vec![hole, next], ..Requests::default() };
            observed.on_requests(2, receiver, sender, &members, &asked);

            let storage = observed.members.get_mut(&receiver).unwrap();
            storage.on_stored(3, next, receiver).unwrap();
            storage.on_stored(4, hole, receiver).unwrap();
            assert_eq!(observed.fetched_ahead(&members[1], next), expected);
        }
    }
}
