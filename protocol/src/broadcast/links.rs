//! The links that messages are relayed over, and what is in flight on each.
//!
//! A message is *in flight* on a link from when its copy is sent or queued until the neighbour
//! acknowledges it. If that takes too long, the neighbour is *probed*: asked whether it has the
//! message. A *virtual link* leads to a node that is not a neighbour, and has no record here. The
//! *batch time* is how long outgoing frames may wait to share a datagram.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use by_node::ByNode;
use health::{LinkHealth, echo_age_max};
use in_flight::InFlight;

use super::ledger::Slot;
use super::store::Record;
use super::strategy::Partners;
use crate::config::Timing;
use crate::effects::Effects;
use crate::ids::link::{Link, LinkId, LinkState, Sender, count_scan, search_by_link};
use crate::ids::{MessageId, NodeId, PeerAddr};
use crate::time::Monotonic;
use crate::time::round_trip::{self, RoundTrip};

mod by_node;
pub(crate) mod health;
pub(crate) mod in_flight;

/// A link that takes longer than this to acknowledge no longer limits the send window.
pub(super) const SLOW_AFTER: Duration = Duration::from_millis(10);

/// The links that are up, sorted by id, because every copy of a message looks one up by id.
#[derive(Debug, Default)]
pub(crate) struct Links {
    list: Vec<LinkRecord>,
    by_node: ByNode,
    /// The number of messages in flight, summed over all links.
    pub(crate) in_flight: u64,
    /// The highest link id seen so far.
    pub(crate) newest: LinkId,
    /// The time from a copy to its acknowledgement, over all links.
    pub(crate) ack_time: RoundTrip,
    /// A countdown that a loss raises and each sent copy lowers. While it is above zero, copies use
    /// the short probe timeout; see [`Links::has_recent_loss`].
    pub(crate) watched: u8,
    /// Whether most of this node's send window is in use. Neighbours are then probed sooner. A copy
    /// from a neighbour also serves as an acknowledgement, but may come by way of a slow node.
    pub(crate) is_window_nearly_full: bool,
    /// Whether senders are paused because a neighbour seems to lag. Probes are then sent sooner, in
    /// case the neighbour has the messages but has not acknowledged them.
    pub(crate) has_lag: bool,
    /// Whether the node has only just found a neighbour, so that others may be about to follow.
    pub(crate) expects_more: bool,
    /// The batch time in microseconds, which peers are presumed to have too.
    pub(crate) batch_us: u32,
    /// All nodes of the network if the strategy may send to any of them over a virtual link
    /// ([`LinkId::virtual_to`]), and otherwise empty. The nodes of one process share it, so it
    /// includes this node, at index `own_index`.
    directory: Arc<[PeerAddr]>,
    own_index: Option<usize>,
}

/// One link.
#[derive(Debug)]
pub(crate) struct LinkRecord {
    pub(crate) link: Link,
    pub(crate) in_flight: InFlight,
    /// The neighbour has stored or refused every message that arrived here before this time.
    pub(crate) known_before: Monotonic,
    /// See [`LinkRecord::is_retained_for`].
    is_retained_for: bool,
    has_been_alive: bool,
}

impl LinkRecord {
    /// Returns whether flow control waits for this link: it is responsive and not suspected.
    pub(crate) fn is_awaited(&self) -> bool {
        self.link.state != LinkState::Suspected && self.in_flight.is_responsive()
    }

    /// Returns whether messages are retained for this neighbour, however slow it is. That begins
    /// when it is first alive. It ends when membership gives the link up, or when the link is
    /// suspected while other nodes reach the neighbour.
    pub(crate) fn is_retained_for(&self) -> bool {
        self.is_retained_for
    }

    /// Returns whether the link is suspected, and the neighbour either has not started or is
    /// reached by other nodes.
    pub(crate) fn is_unreachable(&self) -> bool {
        !self.is_retained_for && self.link.state == LinkState::Suspected
    }
}

impl Links {
    /// Adds or updates a link. Returns its previous state, if it existed.
    pub(crate) fn up(&mut self, link: Link) -> Option<LinkState> {
        self.note_link_id(link.id);

        // The same link in another state keeps what is in flight on it.
        let is_retained_for = link.state == LinkState::Alive;
        if let Some(record) = self.get_mut(link.id) {
            record.is_retained_for |= is_retained_for;
            record.has_been_alive |= is_retained_for;
            return Some(std::mem::replace(&mut record.link, link).state);
        }

        // A new link to the same node starts with nothing in flight.
        self.down(link.node);

        // Grow by an eighth instead of doubling, because most nodes get all their links at once and
        // keep them.
        if self.list.len() == self.list.capacity() {
            self.list.reserve_exact(1 + self.list.len() / 8);
        }
        let index = self.search(link.id).unwrap_or_else(|index| index);
        let in_flight = InFlight::default();
        let known_before = Monotonic(0);
        let has_been_alive = is_retained_for;
        let record = LinkRecord { link, in_flight, known_before, is_retained_for, has_been_alive };
        self.list.insert(index, record);
        self.by_node.on_added(&self.list, link);
        None
    }

    /// Records that another node has just heard from `node`. If the link to `node` is suspected,
    /// other nodes can supply it, so messages are no longer retained for it.
    pub(crate) fn on_vouch(&mut self, node: NodeId) {
        if let Some(index) = self.by_node.find(&self.list, node) {
            let record = &mut self.list[index];
            record.is_retained_for &= record.link.state != LinkState::Suspected;
        }
    }

    /// Removes the link to `node`, if any.
    pub(crate) fn down(&mut self, node: NodeId) {
        let Some(index) = self.by_node.find(&self.list, node) else { return };
        self.by_node.on_removed(node);
        let gone = self.list.remove(index);
        self.in_flight = self.in_flight.saturating_sub(gone.in_flight.messages.into());
    }

    /// Returns whether a neighbour that has been alive, or one that is about to follow, may lack a message.
    /// A suspected link may already work again.
    pub(crate) fn may_lack(&self, message: &Record) -> bool {
        let lacks = |it: &LinkRecord| {
            it.has_been_alive
                && it.known_before <= message.arrived
                && !message.is_settled_on(it.link.id)
        };
        self.expects_more || self.list.iter().any(lacks)
    }

    /// Notes that a link id is in use.
    pub(crate) fn note_link_id(&mut self, id: LinkId) {
        self.newest = self.newest.max(id);
    }

    /// Returns the link with this id.
    pub(crate) fn get(&self, id: LinkId) -> Option<&LinkRecord> {
        self.list.get(self.search(id).ok()?)
    }

    /// Returns the link with this id mutably.
    pub(crate) fn get_mut(&mut self, id: LinkId) -> Option<&mut LinkRecord> {
        let index = self.search(id).ok()?;
        self.list.get_mut(index)
    }

    fn search(&self, id: LinkId) -> Result<usize, usize> {
        search_by_link(&self.list, id, |record| record.link.id)
    }

    /// Returns the link to `node`.
    pub(crate) fn to(&self, node: NodeId) -> Option<&LinkRecord> {
        self.list.get(self.by_node.find(&self.list, node)?)
    }

    /// Counts messages of `bytes` in total as in flight, whether their copies were sent or queued.
    pub(crate) fn add_in_flight(&mut self, id: LinkId, messages: u32, bytes: u64) -> Option<Link> {
        let index = self.search(id).ok()?;
        let record = &mut self.list[index];
        record.in_flight.messages += messages;
        record.in_flight.bytes += bytes;
        self.in_flight += u64::from(messages);
        Some(record.link)
    }

    /// Records that the first copies of these messages were sent. Returns when to check on them.
    pub(crate) fn on_sent(
        &mut self,
        fx: &Effects,
        id: LinkId,
        slots: Range<u64>,
    ) -> Option<Monotonic> {
        let count = u8::try_from(slots.end - slots.start).unwrap_or(u8::MAX);
        self.get_mut(id)?.in_flight.on_sent(fx.now, slots);
        let record = self.get(id)?;
        let rtt = fx.sessions.likely_rtt(record.link.node);
        let ping_after = record.in_flight.ping_after(rtt, &fx.config.timing);
        let wait = self.ack_timeout_with(rtt, record, &fx.config.timing).min(ping_after);
        self.watched = self.watched.saturating_sub(count);
        Some(fx.now + wait)
    }

    /// Puts offered messages, of `bytes` in total, in flight. An offer is a probe for a message of
    /// which no copy was sent on the link.
    pub(crate) fn on_offered(&mut self, fx: &Effects, id: LinkId, ids: &[MessageId], bytes: u64) {
        let Ok(index) = self.search(id) else { return };
        let node = self.list[index].link.node;
        let timeout = self.answer_timeout(fx, node);
        let in_flight = &mut self.list[index].in_flight;
        let is_retry = false;
        in_flight.on_probe_sent(fx, node, ids, is_retry, timeout);
        in_flight.messages += ids.len() as u32;
        in_flight.bytes += bytes;
        self.in_flight += ids.len() as u64;
    }

    /// Returns how long a message may be in flight on a link before it is probed for.
    pub(crate) fn ack_timeout(&self, fx: &Effects, record: &LinkRecord) -> Duration {
        self.ack_timeout_with(fx.sessions.likely_rtt(record.link.node), record, &fx.config.timing)
    }

    fn ack_timeout_with(&self, rtt: RoundTrip, record: &LinkRecord, timing: &Timing) -> Duration {
        // A probe flushes the batch, so allow for the batch delay unless a send window is nearly
        // full.
        let batch_delay =
            if self.is_window_nearly_full { Duration::ZERO } else { self.batch_delay() };
        self.retry_timeout_with(rtt, record, timing) + batch_delay
    }

    /// Returns how long to wait for the answer to a probe or a request. Their timestamp and its
    /// echo flush the batches in both directions, so no batch delay is added.
    pub(crate) fn retry_timeout(&self, fx: &Effects, record: &LinkRecord) -> Duration {
        self.retry_timeout_with(fx.sessions.likely_rtt(record.link.node), record, &fx.config.timing)
    }

    fn retry_timeout_with(&self, rtt: RoundTrip, record: &LinkRecord, timing: &Timing) -> Duration {
        // Right after a loss, one RTT is enough.
        let timeout = if self.has_recent_loss() || record.in_flight.awaits_parts() {
            in_flight::quick_timeout(rtt, timing)
        } else {
            record.in_flight.ack_timeout(rtt, self.ack_time, self.list.len(), self.has_lag, timing)
        };
        if !self.is_window_nearly_full {
            return timeout;
        }
        // A sender is about to be blocked, so ask as soon as the link counts as slow and the
        // neighbour could have answered.
        timeout.min(in_flight::quick_timeout(rtt, timing).max(SLOW_AFTER))
    }

    /// Returns whether a datagram was lost recently; see [`Links::watched`].
    pub(crate) fn has_recent_loss(&self) -> bool {
        self.watched > 0
    }

    /// Returns how much batching can add to the time from a copy to its acknowledgement.
    pub(crate) fn batch_delay(&self) -> Duration {
        Duration::from_micros(self.batch_us.into()) * 2
    }

    /// Records how long a copy took to be acknowledged.
    pub(crate) fn on_ack_rtt(&mut self, id: LinkId, now: Monotonic, took: Duration) {
        let Some(record) = self.get_mut(id) else { return };
        if let Some(slowest) = record.in_flight.on_ack_rtt(now, took) {
            self.ack_time.measure(slowest);
        }
    }

    /// Takes an RTT sample from an explicit acknowledgement, if its message is being timed.
    pub(crate) fn stop_timing(&mut self, id: LinkId, now: Monotonic, slot: Slot) {
        let took = self.get_mut(id).and_then(|record| record.in_flight.stop_timing(now, slot));
        if let Some(took) = took {
            self.on_ack_rtt(id, now, took);
        }
    }

    /// Discards the acknowledgement times, because the paths have changed.
    pub(crate) fn forget_ack_times(&mut self) {
        self.list.iter_mut().for_each(|record| record.in_flight.ack_time = RoundTrip::default());
        self.ack_time = RoundTrip::default();
    }

    /// Returns how long to wait for a peer's answer.
    pub(crate) fn answer_timeout(&self, fx: &Effects, node: NodeId) -> Duration {
        let timing = &fx.config.timing;
        if let Some(timeout) = fx.sessions.rtt(node).timeout(timing.ack_timeout_min) {
            return timeout;
        }
        // The peer's RTT is unknown. A neighbour is presumed to be as far away as the others. On a
        // lossy network, its silence more likely means loss than distance.
        let overall = fx.sessions.overall_rtt().timeout(timing.ack_timeout_min);
        match self.to(node) {
            Some(record) if self.has_recent_loss() => self.retry_timeout(fx, record),
            Some(_) => overall.unwrap_or(timing.ack_timeout_initial),
            None => overall.unwrap_or_default().max(timing.ack_timeout_initial),
        }
    }

    /// Records an echoed timestamp. The echo proves that the link works. Returns whether the link
    /// had timed out before.
    pub(crate) fn on_echo(
        &mut self,
        id: LinkId,
        now: Monotonic,
        stamp: u32,
        timing: &Timing,
    ) -> bool {
        let age = round_trip::since_timestamp(now, stamp).min(echo_age_max(timing));
        let Some(in_flight) = self.get_mut(id).map(|record| &mut record.in_flight) else {
            return false;
        };
        // An idle link needs no health record, unless its RTT is so long that it must be pinged
        // early.
        if in_flight.messages == 0 && in_flight.health.is_none() && age < echo_age_max(timing) {
            return false;
        }
        let health = in_flight.health.get_or_insert_default();
        health.has_echo = true;
        health.on_round_trip(now - age)
    }

    /// Records that a message was acknowledged. The link works, however slowly: a ping may be
    /// queued behind everything that is in flight.
    pub(crate) fn on_progress(&mut self, id: LinkId, now: Monotonic) {
        if let Some(health) = self.health_mut(id) {
            health.on_progress(now);
        }
    }

    /// Returns the links that flow control waits for.
    pub(crate) fn awaited(&self) -> impl Iterator<Item = &LinkRecord> {
        self.list.iter().filter(|link| link.is_awaited())
    }

    /// Returns the most messages in flight on any awaited link.
    pub(crate) fn in_flight_max(&self) -> u64 {
        self.awaited().map(|link| u64::from(link.in_flight.messages)).max().unwrap_or(0)
    }

    /// Returns the health of a link, if it has been allocated.
    pub(crate) fn health_mut(&mut self, id: LinkId) -> Option<&mut LinkHealth> {
        self.get_mut(id)?.in_flight.health.as_deref_mut()
    }

    /// Takes acknowledged or evicted messages of `bytes` in total out of flight. Returns the link
    /// if it is still up.
    pub(crate) fn on_acked(
        &mut self,
        id: LinkId,
        messages: u32,
        bytes: u64,
    ) -> Option<&mut LinkRecord> {
        let index = self.search(id).ok()?;
        self.in_flight = self.in_flight.saturating_sub(messages.into());
        let record = self.list.get_mut(index)?;
        record.in_flight.on_acked(messages, bytes);
        Some(record)
    }

    /// Iterates over the links in id order.
    pub(crate) fn iter(&self) -> std::slice::Iter<'_, LinkRecord> {
        count_scan(self.list.len());
        self.list.iter()
    }

    /// Iterates mutably over the links.
    pub(crate) fn iter_mut(&mut self) -> impl Iterator<Item = &mut LinkRecord> {
        self.list.iter_mut()
    }

    /// Returns the number of links.
    pub(crate) fn len(&self) -> usize {
        self.list.len()
    }

    /// The node at the other end of a link that is up.
    pub(crate) fn node(&self, id: LinkId) -> Option<NodeId> {
        id.virtual_peer().or_else(|| self.get(id).map(|record| record.link.node))
    }

    /// Returns the link under which a peer's copies are counted: its virtual link if there is a
    /// directory, and otherwise its real one.
    pub(crate) fn counting_link(&self, peer: Sender) -> LinkId {
        if self.directory.is_empty() { peer.link } else { LinkId::virtual_to(peer.node) }
    }

    /// Returns the links that can carry copies, in id order up to `newest`.
    pub(crate) fn partners_up_to(&self, newest: LinkId) -> impl Iterator<Item = LinkId> {
        // Virtual links exist from the start, so `newest` excludes them only if it is `NONE`, which
        // means that no link may carry a copy.
        let has_partners = self.directory.is_empty() || newest != LinkId::NONE;
        let newest = if self.directory.is_empty() { newest } else { LinkId(u32::MAX) };
        let count = if has_partners { self.count() } else { 0 };
        (0..count).map(|index| self.at(index)).take_while(move |id| *id <= newest)
    }

    /// Returns the links in the `Alive` state.
    pub(crate) fn alive(&self) -> impl Iterator<Item = Link> {
        let links = self.iter().map(|record| record.link);
        links.filter(|link| link.state == LinkState::Alive)
    }
}

impl Partners for Links {
    fn count(&self) -> usize {
        if self.directory.is_empty() {
            return self.list.len();
        }
        self.directory.len() - usize::from(self.own_index.is_some())
    }

    fn at(&self, index: usize) -> LinkId {
        if self.directory.is_empty() {
            return self.list[index].link.id;
        }
        // Virtual link ids decrease as node numbers increase, so read the directory backwards. Skip
        // this node's own entry.
        let from_end = self.count() - 1 - index;
        let is_after_own = self.own_index.is_some_and(|own| own <= from_end);
        LinkId::virtual_to(self.directory[from_end + usize::from(is_after_own)].node)
    }

    fn has(&self, link: LinkId) -> bool {
        link.virtual_peer().is_some() || self.search(link).is_ok()
    }
}

impl Links {
    /// Creates an empty set. With a directory, copies may go to any other node in it.
    pub(crate) fn new(me: NodeId, directory: &Arc<[PeerAddr]>) -> Self {
        let own_index = directory.binary_search_by_key(&me, |peer| peer.node).ok();
        Self { directory: Arc::clone(directory), own_index, ..Self::default() }
    }

    /// Returns how long to put off a scan of all links, so that one scan serves the many links of a
    /// hub that come up together. The delay is 1 µs per link, rounded down to a multiple of 64
    /// links.
    pub(crate) fn scan_delay(&self) -> Duration {
        const LINKS_PER_STEP: u64 = 64;
        Duration::from_micros(self.list.len() as u64 / LINKS_PER_STEP * LINKS_PER_STEP)
    }

    /// Reserves memory for this many more links.
    pub(crate) fn reserve(&mut self, links: usize) {
        self.list.reserve_exact(links);
    }

    /// Drops the oldest evicted messages from the queues of links that are not alive. Probing trims
    /// the queues of the others.
    pub(crate) fn forget_evicted(&mut self, is_evicted: impl Fn(Slot) -> bool) {
        let not_alive = self.list.iter_mut().filter(|record| record.link.state != LinkState::Alive);
        for record in not_alive {
            let pending = &mut record.in_flight.pending;
            while pending.pop_front_if(|(_, slot)| is_evicted(*slot)).is_some() {}
        }
    }
}
