//! The protocol invariants checked after every step, and the records needed to check them.
//!
//! - A member's *start count* tells the successive nodes on it apart.
//! - A node *accepts* a message when it takes the message from its application for broadcast, and
//!   *delivers* a message when the first copy arrives.
//! - Times of type `u64` are virtual nanoseconds since the start of the simulation.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::time::Duration;

use gossip_protocol::{
    Encryption, Event, MessageId, Node, NodeId, Outputs, PeerState, StrategyChoice, Survey, Timing,
    Topic, Wall, inspect,
};

use super::bounds::{Bound, Miss, Misses};
use super::member::Member;
use super::observed::Observed;
use super::outages::Outages;
use super::secrecy::Secrecy;
use super::virtual_network::{Addresses, node_at};
use crate::analysis::misses::Cause;

/// A node whose timer fires more often than this is busy-looping.
const TICKS_PER_SECOND_MAX: u32 = 1_000;
/// The largest UDP payload that a node may send to another host.
pub(super) const HOST_DATAGRAM_BYTES_MAX: usize = 1_200;
/// The longest payload that the checker stores in full. Longer ones are stored as a hash.
const KEPT_BYTES_MAX: usize = 1_200;
/// The hop count of a message that crossed no link: one at its origin, or one restored from disk.
const NO_HOPS: u32 = 0;

/// A violated protocol invariant.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("node {node} after {at:?}: {what}")]
pub struct Violation {
    /// The virtual time since the start.
    pub at: Duration,
    /// The node at which it was detected.
    pub node: NodeId,
    /// A description of the violation.
    pub what: String,
}

/// Which invariants to check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Checks {
    /// All invariants, including those on individual datagrams and on a subscriber at each node.
    All,
    /// Only delivery invariants, which is faster for large networks.
    Deliveries,
}

/// A message's order stamp: its time, and the message ID that breaks ties.
pub(super) type Stamp = (u64, MessageId);

/// A message that its origin has just accepted.
#[derive(Clone, Copy, Debug)]
pub(super) struct Accepted<'a> {
    pub(super) id: MessageId,
    pub(super) topic: &'a Topic,
    pub(super) payload: &'a [u8],
    pub(super) relays: u8,
}

/// The record of a message that its origin accepted.
#[derive(Debug)]
pub(super) struct Sent {
    pub(super) at: u64,
    pub(super) payload: Payload,
    pub(super) bytes: usize,
    pub(super) topic: Topic,
    /// `None` unless the message is a retained one.
    pub(super) effect: Option<ValueEffect>,
    /// The send time by the origin's wall clock.
    pub(super) sent_at: Wall,
    /// The time of the message's order stamp.
    pub(super) stamp_time: u64,
    /// The message of an earlier start that it names as its predecessor.
    pub(super) predecessor: Option<MessageId>,
    /// The maximum number of copies that a node may send on each link.
    relays: u8,
    /// Whether only the flood has spread it. Other strategies may exceed `relays`.
    is_only_flooded: bool,
    /// The time of its latest delivery to any member.
    pub(super) last_at: u64,
    /// The first delivery to each member, by member index.
    pub(super) receipts: Vec<Receipt>,
    /// The number of those first deliveries that had a repair on their path.
    pub(super) repaired: u64,
    /// The number whose last hop is no link of the given topology.
    pub(super) off_topology: u64,
    /// For each member, why the latest failed datagram about this message was dropped. Empty until
    /// one fails.
    failures: Vec<Option<Cause>>,
    /// The number of flood copies sent, keyed by sender, the sender's start count, and receiver.
    copies: HashMap<(NodeId, u32, u32), u8>,
}

/// What a retained message does to the value of its topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ValueEffect {
    Sets,
    Clears,
}

/// What a delivered payload is compared with.
#[derive(Debug)]
pub(super) enum Payload {
    Bytes(Box<[u8]>),
    Hash(blake3::Hash),
}

impl Payload {
    fn of(bytes: &[u8]) -> Self {
        if bytes.len() <= KEPT_BYTES_MAX {
            Self::Bytes(bytes.into())
        } else {
            Self::Hash(blake3::hash(bytes))
        }
    }

    pub(super) fn matches(&self, bytes: &[u8]) -> bool {
        match self {
            Self::Bytes(kept) => **kept == *bytes,
            Self::Hash(hash) => *hash == blake3::hash(bytes),
        }
    }
}

/// The first delivery of a message to a member. If the message is delivered again after a restart,
/// only `start` changes.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Receipt {
    pub(super) at: u64,
    /// 0 at the origin, or if the message has not arrived.
    pub(super) hops: u32,
    /// The member's start count at the latest delivery; 0 if there was none.
    start: u32,
}

impl Receipt {
    /// Whether the member ever received the message.
    pub(super) fn has_arrived(&self) -> bool {
        self.start > 0
    }
}

impl Sent {
    pub(super) fn is_too_large_for(&self, member: &Member) -> bool {
        self.bytes > member.message_bytes_max
    }

    /// Whether a member has received the message since its latest start.
    pub(super) fn is_received_by(&self, member: &Member) -> bool {
        let receipt = &self.receipts[member.id.0 as usize - 1];
        receipt.start > 0 && receipt.start == member.starts
    }

    /// Records why a datagram about this message was dropped, if the member at `index` still lacks
    /// the message.
    pub(super) fn on_failure(&mut self, index: usize, cause: Cause) {
        if self.receipts.get(index).is_some_and(|receipt| !receipt.has_arrived()) {
            self.failures.resize(self.receipts.len(), None);
            self.failures[index] = Some(cause);
        }
    }

    /// The cause of the last such failure for the member at `index`.
    pub(super) fn failure(&self, index: usize) -> Option<Cause> {
        *self.failures.get(index)?
    }

    /// Records a delivery to a member.
    fn on_arrival(&mut self, at: u64, member: &Member, hops: u32) {
        self.last_at = at;
        let receipt = &mut self.receipts[member.id.0 as usize - 1];
        if receipt.start == 0 {
            receipt.at = at;
            receipt.hops = hops;
        }
        receipt.start = member.starts;
    }
}

/// Records what was sent and received, and checks it.
#[derive(Debug)]
pub(super) struct Checker {
    pub(super) checks: Checks,
    addresses: Addresses,
    pub(super) sent: BTreeMap<MessageId, Sent>,
    pub(super) observed: Observed,
    pub(super) outages: Outages,
    /// The links that rewiring has replaced, in both directions. They work until the new ones do.
    pub(super) former_links: BTreeSet<(u32, u32)>,
    /// Whether faults make nodes duplicate or corrupt their datagrams, so that copies cannot be
    /// counted.
    pub(super) nodes_duplicate_or_corrupt: bool,
    /// Whether the current strategy is the flood, whose copies per link are limited.
    pub(super) is_flood: bool,
    /// Whether any retained message has been sent.
    pub(super) has_values: bool,
    /// The longest suspicion timeout of any node.
    pub(super) suspect_after: Duration,
    /// The number of (message, live member) pairs in which the member has received the message
    /// since its latest start. All messages are everywhere when this equals messages times live
    /// members.
    pub(super) held: u64,
    /// The time of the last datagram received, keyed by sender and receiver.
    last_received_at: HashMap<(NodeId, NodeId), u64>,
    /// The time at which each member last resumed after a pause.
    pub(super) resumed: HashMap<NodeId, u64>,
    /// The encryption checks; `None` until a node starts with encryption under `Checks::All`.
    secrecy: Option<Box<Secrecy>>,
    /// The nodes that were reported for using a different network key, once for each
    /// [`Event::OtherKey`].
    pub(super) other_keys: Vec<NodeId>,
    pub(super) misses: Misses,
    pub(super) violation: Option<Violation>,
}

impl Checker {
    /// Iterates over all accepted messages, each with the predecessor that it names.
    pub(super) fn predecessors(&self) -> impl Iterator<Item = (MessageId, Option<MessageId>)> {
        self.sent.iter().map(|(id, sent)| (*id, sent.predecessor))
    }

    pub(super) fn new(checks: Checks, strategy: StrategyChoice, addresses: Addresses) -> Self {
        Self {
            checks,
            addresses,
            sent: BTreeMap::new(),
            observed: Observed::default(),
            outages: Outages::default(),
            former_links: BTreeSet::new(),
            nodes_duplicate_or_corrupt: false,
            is_flood: strategy == StrategyChoice::default(),
            has_values: false,
            suspect_after: Timing::default().suspect_after,
            held: 0,
            last_received_at: HashMap::default(),
            resumed: HashMap::default(),
            secrecy: None,
            other_keys: Vec::new(),
            misses: Misses::default(),
            violation: None,
        }
    }

    /// Records a violation unless there already is one. Later violations follow from the first.
    pub(super) fn violated(&mut self, at: u64, node: NodeId, what: impl Into<String>) {
        let violation = Violation { at: Duration::from_nanos(at), node, what: what.into() };
        self.violation.get_or_insert(violation);
    }

    /// Records that a node has reached `factor` times a bound, as a miss or as a violation.
    fn on_exceeded(&mut self, at: u64, node: NodeId, bound: Bound, factor: f64, what: String) {
        if let Err(what) = self.misses.record(Miss::of_node(bound, at, node, what), factor) {
            self.violated(at, node, what);
        }
    }

    /// Records the encryption with which a member starts.
    pub(super) fn on_start(&mut self, member: NodeId, encryption: Encryption) {
        if self.checks == Checks::All && (encryption != Encryption::Off || self.secrecy.is_some()) {
            self.secrecy.get_or_insert_default().on_start(member, encryption);
        }
    }

    /// Records that all nodes change their strategy.
    pub(super) fn on_strategy(&mut self, strategy: StrategyChoice) {
        self.is_flood = strategy == StrategyChoice::default();
        for sent in self.sent.values_mut() {
            sent.is_only_flooded &= self.is_flood;
        }
    }

    /// Whether a member requires encryption, and so must not accept clear text.
    pub(super) fn requires_encryption(&self, member: NodeId) -> bool {
        self.secrecy.as_ref().is_some_and(|secrecy| secrecy.requires_encryption(member))
    }

    /// Checks the encryption of a node's output, before any fault changes or delays it.
    pub(super) fn on_flush(&mut self, at: u64, member: NodeId, node: &Node, out: &Outputs) {
        if self.checks == Checks::All {
            self.observed.on_flush(at, out);
        }
        if let Some(Err(what)) = self.secrecy.as_mut().map(|it| it.on_flush(member, node, out)) {
            self.violated(at, member, what);
        }
    }

    /// Records that a node accepted a message. Must be called before any copy is sent.
    pub(super) fn accepted(
        &mut self,
        at: u64,
        member: &Member,
        message: Accepted<'_>,
        members: usize,
    ) {
        let Accepted { id, topic, payload, relays } = message;
        let receipts = vec![Receipt::default(); members];
        let bytes = payload.len();
        let payload = Payload::of(payload);
        let copies = HashMap::default();
        let mut sent = Sent {
            at,
            payload,
            bytes,
            topic: topic.clone(),
            effect: None,
            sent_at: member.now(at).wall,
            stamp_time: member.node.as_ref().and_then(|node| node.stamp_time(id)).unwrap_or(0),
            predecessor: member.node.as_ref().and_then(|node| node.predecessor(id)),
            relays,
            is_only_flooded: self.is_flood,
            last_at: at,
            receipts,
            repaired: 0,
            off_topology: 0,
            failures: Vec::new(),
            copies,
        };
        sent.on_arrival(at, member, NO_HOPS);

        self.held += 1;
        self.observed.on_accepted(at, id);
        if self.sent.insert(id, sent).is_some() {
            self.violated(at, member.id, format!("assigned the ID {id} to two messages"));
        }
    }

    /// Records that an accepted message is a retained one.
    pub(super) fn on_retained(&mut self, id: MessageId, effect: ValueEffect) {
        self.has_values = true;
        self.sent.entry(id).and_modify(|sent| sent.effect = Some(effect));
    }

    /// Records the messages that a member restored from its disk, and returns their highest stamp.
    pub(super) fn restored(&mut self, at: u64, member: &Member) -> Option<Stamp> {
        let node = member.node.as_ref()?;
        self.observed.on_restored(at, member);
        let mut latest = None;
        // The disk may have lost messages, but can have none that the member never stored.
        let is_restored = |id| self.observed.has_ever_stored(member, id) && node.knows(id);
        for (id, sent) in self.sent.iter_mut().filter(|(id, _)| is_restored(**id)) {
            sent.on_arrival(at, member, NO_HOPS);
            self.held += 1;
            latest = latest.max(Some((sent.stamp_time, *id)));
        }
        latest
    }

    /// Records that a member was added.
    pub(super) fn added(&mut self) {
        self.sent.values_mut().for_each(|sent| sent.receipts.push(Receipt::default()));
    }

    /// Records that a member stopped, so that its messages no longer count as held.
    pub(super) fn ended(&mut self, member: &Member) {
        self.held -= self.sent.values().filter(|sent| sent.is_received_by(member)).count() as u64;
    }

    /// Checks an event that the member at `index` emitted.
    pub(super) fn on_event(&mut self, at: u64, members: &[Member], index: usize, event: &Event) {
        let member = &members[index];
        if let Event::OtherKey { addr } = event {
            self.other_keys.extend(node_at(*addr));
        }

        let Event::Delivered { id, payload, from, hops, .. } = event else { return };
        let Some(sent) = self.sent.get_mut(id) else {
            return self.violated(at, member.id, format!("delivered {id}, which was never sent"));
        };
        let altered = match sent.effect {
            Some(ValueEffect::Clears) => !payload.is_empty(),
            _ => !sent.payload.matches(payload),
        };
        let is_duplicate = sent.is_received_by(member);

        if !sent.receipts[member.id.0 as usize - 1].has_arrived() {
            let node = member.node.as_ref();
            sent.repaired += u64::from(node.is_some_and(|node| node.was_repaired(*id)));
            // The links of an added node are listed only at that end.
            let lists_member = |sender: &Member| sender.neighbours.contains(&member.id.0);
            let is_given = member.neighbours.contains(&from.0)
                || members.get(from.0 as usize - 1).is_some_and(lists_member)
                || self.former_links.contains(&(from.0, member.id.0));
            sent.off_topology += u64::from(!is_given);
        }

        sent.on_arrival(at, member, *hops);
        self.held += u64::from(!is_duplicate);

        if altered {
            let shown = &payload[..payload.len().min(KEPT_BYTES_MAX)];
            self.violated(at, member.id, format!("delivered {id} altered: {shown:?}"));
        }
        if is_duplicate {
            self.violated(at, member.id, format!("delivered {id} twice"));
        }
        if self.checks == Checks::All {
            self.check_first_path(at, member, *id, *from, *hops);
        }
    }

    /// Checks that the first stored path agrees with the sender and hop count that the delivery
    /// event reported.
    fn check_first_path(
        &mut self,
        at: u64,
        member: &Member,
        id: MessageId,
        sender: NodeId,
        hops: u32,
    ) {
        // With very small limits, the message may already be evicted.
        let Some(info) = member.node.as_ref().and_then(|node| node.message(id)) else { return };
        let Some(first) = info.paths.first() else {
            return self.violated(at, member.id, format!("{id} has no path"));
        };

        // The path ends with this node, so the sender is the last entry but one.
        let from = first.path.iter().rev().nth(1).copied().flatten();
        if from != Some(sender) || first.hops != hops {
            self.violated(
                at,
                member.id,
                format!("{id} arrived by a path other than {:?}", first.path),
            );
        }

        self.check_paths(at, member, id);
    }

    /// Checks that each stored path of a message starts at its origin, ends at this member, and
    /// matches its hop count.
    pub(super) fn check_paths(&mut self, at: u64, member: &Member, id: MessageId) {
        let Some(info) = member.node.as_ref().and_then(|node| node.message(id)) else { return };
        for path in &info.paths {
            let ends = (path.path.first().copied().flatten(), path.path.last().copied().flatten());
            let is_untruncated = path.path.iter().all(Option::is_some);
            let matches_hops = !is_untruncated || path.path.len() == path.hops as usize + 1;
            if ends != (Some(id.origin.node), Some(member.number)) || !matches_hops {
                self.violated(at, member.id, format!("{id} has an invalid path: {path:?}"));
            }
        }
    }

    /// Checks an outgoing datagram: that it fits the path, that a non-relaying node sends only its
    /// own messages, and that a flood stays within the message's relay limit. That limit applies
    /// per link, direction and pair of incarnations.
    pub(super) fn on_send(
        &mut self,
        at: u64,
        members: &mut [Member],
        from: usize,
        to: NodeId,
        bytes: &[u8],
    ) {
        // A node whose fault injector delays datagrams ticks once more for each of them. That is
        // not a busy loop, so each datagram sent takes two ticks off the count that `on_tick`
        // checks.
        members[from].ticks = members[from].ticks.saturating_sub(2);
        if self.checks != Checks::All {
            return;
        }

        if self.addresses == Addresses::Hosts && bytes.len() > HOST_DATAGRAM_BYTES_MAX {
            let what = format!(
                "sent node {to} a datagram too large for the path: {}",
                inspect::describe(bytes)
            );
            self.violated(at, members[from].id, what);
        }
        if self.nodes_duplicate_or_corrupt {
            return;
        }

        // A node that has not started yet counts as being in its first incarnation.
        let receiver_incarnations = members[to.0 as usize - 1].incarnations.max(1);
        let from = &members[from];
        let encrypted = self.secrecy.as_ref().and_then(|secrecy| secrecy.contents(bytes));
        let requests = encrypted.map_or_else(|| inspect::requests(bytes), |it| it.requests.clone());
        self.observed.on_requests(at, from.id, to, members, &requests);

        let encrypted = encrypted.map(|contents| contents.rumors.clone());
        let check = |rumor: inspect::RumorSeen| {
            let Some(sent) = self.sent.get_mut(&rumor.id) else {
                return self.violated(at, from.id, format!("sent unknown message {}", rumor.id));
            };
            if !from.is_relaying && rumor.id.origin.node != from.number {
                let what = format!("does not relay, but sent {} to node {to}", rumor.id);
                return self.violated(at, from.id, what);
            }

            // Repair, and strategies other than the flood, may send a neighbour the same message
            // again.
            if rumor.repaired || !sent.is_only_flooded {
                return;
            }

            // The count starts again when the sender restarts. Each incarnation of the receiver is
            // allowed its own `relays` copies.
            let link = (from.id, from.starts, to.0);
            let copies = sent.copies.entry(link).or_default();
            *copies += 1;
            if u32::from(*copies) > u32::from(sent.relays) * receiver_incarnations {
                let what = format!("sent copy {copies} of {} to node {to}", rumor.id);
                self.violated(at, from.id, what);
            }
        };

        match encrypted {
            Some(rumors) => rumors.into_iter().for_each(check),
            None => inspect::rumors(bytes, check),
        }
    }

    /// Runs the node's own consistency check, between two inputs.
    pub(super) fn after_step(&mut self, at: u64, member: &Member) {
        let Some(node) = member.node.as_ref().filter(|_| self.checks == Checks::All) else {
            return;
        };
        if let Err(what) = node.audit() {
            self.violated(at, member.id, what);
        }
    }

    /// Records when a link last carried a datagram, for [`Checker::check_waits`].
    ///
    /// A reply also counts for the opposite direction, even if that direction has broken since the
    /// request. The node that receives the reply cannot know of the break: to that node, the last
    /// replies on a broken link look just like replies on a slow link.
    pub(super) fn on_receive(&mut self, at: u64, from: NodeId, to: NodeId, bytes: &[u8]) {
        if self.checks == Checks::All {
            self.observed.on_receive(at, to, bytes);
            self.last_received_at.insert((from, to), at);
            let encrypted = self.secrecy.as_ref().and_then(|secrecy| secrecy.contents(bytes));
            if encrypted.map_or_else(|| inspect::answers(bytes), |contents| contents.answers) {
                self.last_received_at.insert((to, from), at);
            }
        }
    }

    /// Checks that flow control does not wait for acknowledgements on a broken link for longer than
    /// the suspicion timeout. A link counts as broken while at least one direction carries nothing.
    /// Call this before each input to the node.
    pub(super) fn check_waits(&mut self, at: u64, member: &Member) {
        let Some(node) = member.node.as_ref().filter(|_| self.checks == Checks::All) else {
            return;
        };

        let me = member.id;
        let timeout = self.suspect_after;
        for peer in node.awaited() {
            let Some(other) = node_at(peer.addr) else { continue };
            // The link last worked both ways at the earlier of its two latest receptions.
            let last_worked = self
                .last_received_at
                .get(&(me, other))
                .min(self.last_received_at.get(&(other, me)));
            // Time that this member spent paused does not count.
            let broken_since = last_worked.max(self.resumed.get(&me)).copied().unwrap_or(0);
            let broken_for = Duration::from_nanos(at - broken_since);
            if broken_for <= timeout {
                continue;
            }

            let Some(since) = node.in_flight_since(peer.node) else { continue };
            let waited = member.now(at).monotonic.since(since).min(broken_for);
            if waited > timeout {
                let what = format!("waited {waited:?} on the broken link to {other}");
                self.on_exceeded(at, me, Bound::BrokenLink, waited.div_duration_f64(timeout), what);
            }
        }
    }

    /// Checks that a complete survey lists every peer that a respondent considers alive, unless
    /// another respondent reports that peer as removed.
    pub(super) fn check_survey(&mut self, at: u64, member: &Member, survey: &Survey) {
        let answers = survey.members.iter().filter_map(|member| member.answer.as_ref());
        let peers = || answers.clone().flat_map(|answer| &answer.info.peers);
        let is_accounted_for = |node: NodeId| {
            survey.members.binary_search_by_key(&node, |member| member.node).is_ok()
                || peers().any(|peer| peer.node == node && peer.state == PeerState::Removed)
        };
        let missing = peers().find(|it| it.state == PeerState::Alive && !is_accounted_for(it.node));
        if let Some(missing) = missing.filter(|_| survey.is_complete()) {
            self.violated(at, member.id, format!("a complete survey lacks node {}", missing.node));
        }
    }

    /// Checks a node's count of messages in flight.
    pub(super) fn check_in_flight(&mut self, at: u64, member: &Member) {
        if let Some(Err(what)) = member.node.as_deref().map(Node::audit_in_flight) {
            self.violated(at, member.id, what);
        }
    }

    /// Records that a node's timer fired, and checks that it is not busy-looping.
    pub(super) fn on_tick(&mut self, at: u64, member: &mut Member) {
        let second = at / 1_000_000_000;
        if member.tick_second != second {
            member.tick_second = second;
            member.ticks = 0;
        }
        member.ticks += 1;
        if member.ticks > TICKS_PER_SECOND_MAX {
            let factor = f64::from(member.ticks) / f64::from(TICKS_PER_SECOND_MAX);
            let what = format!("ticked {} times in a second", member.ticks);
            self.on_exceeded(at, member.id, Bound::Ticks, factor, what);
        }
    }
}
