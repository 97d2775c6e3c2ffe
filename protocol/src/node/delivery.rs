//! The node's interface for applications: topics, subscriptions, gaps, replicas and handover.

use smallvec::SmallVec;

use super::{Node, RUN_MAX};
use crate::broadcast::{Broadcast, Draft};
use crate::datagram::annotation::Retain;
use crate::datagram::extension::Verdict;
use crate::ids::set::IdRange;
use crate::ids::topic::Topic;
use crate::ids::{MessageId, NodeId};
use crate::report::delivery::{DeliveryStatus, Gap, Stamp};
use crate::report::{PeerState, Refused};
use crate::subscription::{Batch, Dated, Lookout, StartAt, Subscription, Wake};
use crate::time::Now;

impl Node {
    /// Like [`Node::send`], with a topic.
    ///
    /// # Errors
    ///
    /// The same as for [`Node::send`].
    pub fn send_on(
        &mut self,
        now: Now,
        topic: &Topic,
        payload: &[u8],
        relays: u8,
    ) -> Result<MessageId, Refused> {
        self.send_run(now, topic, (payload, &[] as &[&[u8]]), relays).map(|(id, _)| id)
    }

    /// Like [`Node::send_on`], and also accepts the first few payloads of `more` if that is cheaper
    /// than sending them one by one. Returns the id of `payload` and the number of messages
    /// accepted, whose ids are consecutive.
    #[doc(hidden)]
    pub fn send_run(
        &mut self,
        now: Now,
        topic: &Topic,
        (payload, more): (&[u8], &[impl AsRef<[u8]>]),
        relays: u8,
    ) -> Result<(MessageId, usize), Refused> {
        self.fx.set_time(now);
        // Validate first, so that an invalid message gets its own error and not `Refused::Full`.
        self.check(payload, relays)?;

        // `payload` takes one slot of the window, and the rest is room for `more`.
        let Some(room) = self.window_for(payload.len()).checked_sub(1) else {
            // Count only the first refusal of a series.
            if self.broadcast.flow.window.on_refused() {
                self.count_held_up();
            }
            return Err(Refused::Full);
        };

        let more = more.iter().take(room.min(RUN_MAX)).map(AsRef::as_ref);
        let mut more = SmallVec::<&[u8], RUN_MAX>::from_iter(more);

        // The window may be open for short messages only.
        let is_long = |bytes: usize| bytes > self.fx.config.limits.short_text_bytes_max;
        if !is_long(payload.len())
            && let Some(index) = more.iter().position(|next| is_long(next.len()))
            && self.window_for(more[index].len()) == 0
        {
            more.truncate(index);
        }

        self.before_send();
        let draft =
            Draft { more: &more, ..Draft::new(topic.as_str(), Retain::No, payload, relays) };
        let ids = self.broadcast.send(&mut self.fx, draft);
        // `ids.more` is the number of ids after the first.
        Ok((ids.first_id(), ids.more as usize + 1))
    }

    /// Like [`Node::send_anyway`], with a topic.
    ///
    /// # Errors
    ///
    /// The same as for [`Node::send_anyway`].
    pub fn send_anyway_on(
        &mut self,
        now: Now,
        topic: &Topic,
        payload: &[u8],
        relays: u8,
    ) -> Result<MessageId, Refused> {
        self.send_draft(now, Draft::new(topic.as_str(), Retain::No, payload, relays))
    }

    /// Returns the topic of a stored message.
    #[must_use]
    pub fn topic(&self, id: MessageId) -> Option<Topic> {
        self.broadcast.store.get(id).map(|record| Topic::from_checked(record.first_copy().topic()))
    }

    /// Begins a subscription to one topic, or to all. It includes this node's own messages.
    ///
    /// The node keeps no state for it. Pass it to [`Node::read`] after each flush.
    #[must_use]
    pub fn subscribe(&self, topic: Option<Topic>, start: StartAt) -> Subscription {
        Subscription::new(self.fx.now(), &self.broadcast, topic, start)
    }

    /// Returns the subscription's next items. Call it until the batch is empty.
    ///
    /// Each sender's messages come in order, after those of the start that it replaced, and each id is
    /// either delivered once or inside a gap. Messages that are stored together come in stamp order. A
    /// node that has just started yields nothing while it first catches up, for at most one gap timeout,
    /// or until its store is about to evict unread messages. [`StartAt::Now`] does not wait for that.
    pub fn read(&self, now: Now, subscription: &mut Subscription) -> Batch {
        self.read_with(now, subscription, |_, payload| payload.to_vec())
    }

    /// Like [`Node::read`], with the payloads that `copy` returns. Not a stable API.
    #[doc(hidden)]
    pub fn read_with(
        &self,
        now: Now,
        subscription: &mut Subscription,
        copy: impl FnMut(Stamp, &[u8]) -> Vec<u8>,
    ) -> Batch {
        subscription.look_for_end(now, &self.broadcast.store, || self.has_all_obtainable());
        let batch = subscription.read(now, &self.broadcast, &self.fx.config.limits, copy);
        let connectivity = subscription.take_change(&self.broadcast, || self.connectivity());
        Batch { connectivity, ..batch }
    }

    /// Like [`Node::read`], but returns the items apart from the batch, as
    /// [`codec::encode`](crate::codec::encode) would write them. There are no bytes if there are no
    /// items.
    #[doc(hidden)]
    pub fn read_encoded(&self, now: Now, subscription: &mut Subscription) -> (Vec<u8>, Batch) {
        subscription.look_for_end(now, &self.broadcast.store, || self.has_all_obtainable());
        let (items, batch) =
            subscription.read_encoded(now, &self.broadcast, &self.fx.config.limits);
        let connectivity = subscription.take_change(&self.broadcast, || self.connectivity());
        (items, Batch { connectivity, ..batch })
    }

    /// Like [`Node::read`], with only the ids and dates of the items, apart from the batch. Not a stable API.
    #[doc(hidden)]
    pub fn read_dates(&self, now: Now, subscription: &mut Subscription) -> (Vec<Dated>, Batch) {
        subscription.read_dates(now, &self.broadcast, &self.fx.config.limits)
    }

    /// Iterates over the messages that are known to exist with the node and sequence number of `id`, in any
    /// incarnation. Not a stable API.
    #[doc(hidden)]
    pub fn namesakes(&self, id: MessageId) -> impl Iterator<Item = MessageId> {
        let senders = self.broadcast.store.ledger.entries();
        let matching = senders
            .filter(move |(origin, it)| origin.node == id.origin.node && id.sequence <= it.highest);
        matching.map(move |(origin, _)| MessageId { origin, ..id })
    }

    /// Says which resting subscriptions have to be read, and calls `on_topic` with the topics that it
    /// names. Not a stable API.
    #[doc(hidden)]
    pub fn look_out(
        &self,
        now: Now,
        lookout: &mut Lookout,
        mut on_topic: impl FnMut(&str),
    ) -> Wake {
        let limits = &self.fx.config.limits;
        lookout.look(now.monotonic, &self.broadcast, limits, self.connectivity(), &mut on_topic)
    }

    /// Returns whether the message is stored. Not a stable API.
    #[doc(hidden)]
    pub fn holds(&self, id: MessageId) -> bool {
        self.broadcast.store.get(id).is_some()
    }

    /// Removes and returns the oldest gap that the node has found.
    ///
    /// The queue is bounded, so a driver may ignore it. A subscription also has gaps of its own if
    /// it is read too slowly.
    pub fn next_gap(&mut self) -> Option<Gap> {
        self.broadcast.store.ledger.gaps.as_mut()?.reports.pop_front()
    }

    /// Returns the counts of gaps, and the state of the driver's storage.
    #[must_use]
    pub fn delivery_status(&self) -> DeliveryStatus {
        let store = &self.broadcast.store;
        let (gaps, gap_messages) =
            self.broadcast.misses.as_ref().map_or((0, 0), |misses| (misses.gaps, misses.messages));
        let late_messages = store.ledger.gaps.as_ref().map_or(0, |gaps| gaps.late);
        let storage = self.broadcast.delivery.as_ref().and_then(|it| it.storage.clone());
        let durable = storage.is_some();
        let storage_error = storage.and_then(Result::err);
        DeliveryStatus { gaps, gap_messages, late_messages, durable, storage_error }
    }

    /// Starts the handover of all stored messages: the node offers its neighbours what they may
    /// lack, and asks them to keep the rest. It no longer keeps messages for other stopping nodes.
    ///
    /// Call it before [`Node::leave`], and drive the node until [`Node::is_handed_over`] or for as
    /// long as you can afford. It cannot be undone.
    pub fn hand_over(&mut self, now: Now) {
        self.fx.set_time(now);
        if self.fx.config.spreading.repair {
            let missing = self.absent_members();
            let Broadcast { holders, store, links, .. } = &mut self.broadcast;
            holders.hand_over(&mut self.fx, store, links, &missing);
        }
    }

    /// Returns whether the [handover](Node::hand_over) is complete: no live neighbour lacks a
    /// message, and none is [unshared](Node::unshared).
    #[must_use]
    pub fn is_handed_over(&self, now: Now) -> bool {
        let Broadcast { holders, store, links, .. } = &self.broadcast;
        !self.needs_handover()
            || holders
                .is_handed_over(&self.fx, store, links, now.monotonic, &|node| self.state_of(node))
    }

    /// Returns the stored messages that may be lost if this node stops now, newest first.
    ///
    /// These are its own messages that no other node is known to have stored. Once the
    /// [handover](Node::hand_over) has begun, they include any message that a neighbour or a missing
    /// member may lack, unless a neighbour that is not stopping has confirmed that it keeps it.
    ///
    /// There are none if the node is meant to be alone, or if repair is off, because nothing is
    /// acknowledged then.
    pub fn unshared(&self) -> impl Iterator<Item = MessageId> {
        let Broadcast { holders, store, links, .. } = &self.broadcast;
        let at_risk =
            self.needs_handover().then(|| holders.at_risk(store, links, &|it| self.state_of(it)));
        at_risk.filter(|ids| !ids.is_empty()).into_iter().flat_map(|at_risk| {
            let stored = self.broadcast.store.newest_first().map(|record| record.id);
            stored.filter(move |id| at_risk.ids().contains(*id))
        })
    }

    /// Returns the neighbours and missing members that may lack an [unshared](Node::unshared) message,
    /// in ascending order. There are none before the [handover](Node::hand_over).
    #[must_use]
    pub fn unserved_peers(&self) -> Vec<NodeId> {
        let Broadcast { holders, store, links, .. } = &self.broadcast;
        match self.needs_handover() {
            true => holders.unserved(store, links, &|node| self.state_of(node)),
            false => Vec::new(),
        }
    }

    /// False if repair is off, or if the node is meant to be alone and has no current or former
    /// neighbour, and no missing member.
    fn needs_handover(&self) -> bool {
        let is_alone = self.is_ready()
            && self.membership.peers.iter().all(|it| it.state().is_none())
            && self.missing().next().is_none();
        self.fx.config.spreading.repair && !is_alone
    }

    /// A missing member that is no present or former neighbour counts as dead.
    fn state_of(&self, node: NodeId) -> Option<PeerState> {
        let is_missing = || self.member_table.as_ref().is_some_and(|it| it.is_missing(node));
        let state = self.membership.peers.get(node).and_then(|peer| peer.state());
        state.or_else(|| is_missing().then_some(PeerState::Dead))
    }

    /// Handles a peer's report that it has refused these messages, keeps them, or stores them but
    /// is stopping.
    pub(super) fn on_receipt(&mut self, from: NodeId, verdict: Verdict, ids: &[IdRange]) {
        let is_leaving = self.is_leaving();
        if let Some(from) = self.membership.sender(from).filter(|_| self.fx.config.spreading.repair)
        {
            self.broadcast.on_receipt(&mut self.fx, from, verdict, ids, is_leaving);
        }
    }
}
