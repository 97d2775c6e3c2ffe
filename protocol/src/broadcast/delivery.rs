//! Connects gap detection, receipts, the handover and expiry to the other components.
//!
//! A *gap* is a range of missing messages that the node no longer waits for (`gaps`). *Receipts*
//! show which peers store a message (`receipts`). In the *handover*, a stopping node passes its
//! messages on to its neighbours (`handover`).

use std::time::Duration;

use super::Broadcast;
use super::handover::{self, Evidence, Handover};
use super::receipts::{self, Receipts};
use super::store::{AckLevel, Record, RestoreError};
use crate::config::DeliveryOptions;
use crate::datagram::extension::Verdict;
use crate::datagram::frame::Frame;
use crate::effects::Effects;
use crate::ids::link::{LinkChange, LinkState, Sender};
use crate::ids::set::{IdRange, IdSet};
use crate::ids::{MessageId, NodeId};
use crate::report::PeerState;
use crate::time::Monotonic;
use crate::time::timers::Due;

const GAP_TIMEOUT_MIN: Duration = Duration::from_millis(10);
/// Finding and fetching a message takes four round trips. Four more allow for retries.
const GAP_ROUND_TRIPS: u32 = 8;
/// The most neighbours whose RTT the gap timeout considers, which keeps it cheap at a hub.
const GAP_NEIGHBOURS_MAX: usize = 32;
/// How often messages are checked for their age.
const EXPIRY_INTERVAL: Duration = Duration::from_millis(500);
/// The most lost neighbours that a handover considers. Beyond that, the oldest is forgotten.
const LOST_MAX: usize = 256;

/// Allocated on first use, to keep simulated nodes small.
#[derive(Debug, Default)]
pub(crate) struct Delivery {
    pub(crate) options: DeliveryOptions,
    receipts: Option<Receipts>,
    handover: Option<Box<Handover>>,
    /// The former neighbours that were declared dead, oldest first, with what they are known to
    /// have.
    lost: Vec<Evidence>,
    expiry: Due,
    /// The last disk status that the driver reported; `None` if it keeps nothing on disk.
    pub(crate) storage: Option<Result<(), String>>,
}

impl Delivery {
    pub(super) fn deadline(&self) -> Option<Monotonic> {
        let receipts = self.receipts.as_ref().map(Receipts::deadline);
        let handover = self.handover.as_deref().and_then(Handover::deadline);
        Monotonic::earliest([receipts, handover, self.expiry.earliest()])
    }
}

impl Broadcast {
    pub(crate) fn set_delivery(&mut self, fx: &mut Effects, options: DeliveryOptions) {
        let delivery = self.delivery.get_or_insert_default();
        delivery.options = options;
        delivery.expiry.at(fx.now);
    }

    /// Returns how long a missing message is awaited before it is reported as a gap.
    pub(crate) fn gap_timeout(&self, fx: &Effects) -> Duration {
        let options = self.delivery.as_ref().map(|it| it.options).unwrap_or_default();
        // Use the highest RTT of any neighbour. The overall RTT alone is too low for a far
        // neighbour, because samples of a near one pull the average down.
        let rtts = self.links.alive().take(GAP_NEIGHBOURS_MAX).map(|it| fx.sessions.rtt(it.node));
        let rtts = rtts.chain([fx.sessions.overall_rtt()]).filter_map(|rtt| rtt.smoothed());
        let rtt = rtts.max().unwrap_or_default();
        let timeout = options.gap_timeout.max(GAP_TIMEOUT_MIN).max(rtt * GAP_ROUND_TRIPS);
        timeout.saturating_add(self.strategy.max_delay())
    }

    pub(super) fn retention_age(&self) -> Option<Duration> {
        self.delivery.as_ref()?.options.retention_age
    }

    /// Starts or continues the initial catch-up (`history`) if anti-entropy has found missing
    /// messages while the node is starting up.
    pub(super) fn check_history(&mut self, fx: &Effects) {
        if self.history.on_comparison(fx.now) && self.missing() > 0 {
            self.history.is_fetching = true;
        }
    }

    /// See [`Node::replicas`](crate::Node::replicas).
    pub(crate) fn count_replicas(&mut self, fx: &Effects, id: MessageId, wanted: usize) -> usize {
        let receipts = self.delivery.get_or_insert_default().receipts.get_or_insert_default();
        receipts.watch(fx, &self.store, id, wanted)
    }

    /// Passes a peer's acknowledgement of stored messages to the receipts and the handover.
    pub(super) fn on_stored_at(&mut self, fx: &Effects, from: NodeId, ids: &[IdRange]) {
        let Some(delivery) = &mut self.delivery else { return };
        if let Some(receipts) = &mut delivery.receipts {
            receipts.on_got(fx, &self.store, from, ids);
        }
        if let Some(handover) = &mut delivery.handover {
            handover.on_got(fx, &self.store, from, ids);
        }
    }

    /// Handles a peer's receipt. A stopping peer is told which of its messages this node keeps,
    /// unless this node is stopping too.
    pub(crate) fn on_receipt(
        &mut self,
        fx: &mut Effects,
        from: Sender,
        (verdict, ids): (Verdict, &[IdRange]),
        is_leaving: bool,
    ) {
        let Self { store, links, flow, recovery, delivery, .. } = self;
        if verdict == Verdict::Refused {
            recovery.on_got(fx, store, links, flow, from, (AckLevel::Refused, ids));
        }
        if let Some(handover) = delivery.as_mut().and_then(|it| it.handover.as_mut()) {
            handover.on_receipt(fx, store, from.node, (verdict, ids));
        } else if verdict == Verdict::Stopping && !is_leaving {
            let kept =
                handover::stored_among(store, ids).filter(|it| fx.may_forward(it.first_id()));
            fx.send_receipt(from.node, Verdict::Kept, kept.collect());
        }
    }

    /// Handles a summary which shows that a peer knows all messages that arrived here earlier than
    /// `before`. Knowing a message does not imply storing it, so the peer is probed for this node's
    /// own messages that no peer has acknowledged or refused yet, unless they are still in flight.
    pub(super) fn on_equal_summary(&mut self, fx: &mut Effects, from: Sender, before: Monotonic) {
        let Self { store, links, own_settled_before, .. } = self;
        let Some(link) = links.get_mut(from.link) else { return };
        link.known_before = link.known_before.max(before);
        let is_unsettled = |it: &&Record| it.is_unshared() && it.ack_level == AckLevel::None;
        // Skip the messages that are settled or evicted, so that each is scanned only once.
        let first = store.records_from(*own_settled_before).find(|(_, it)| is_unsettled(it));
        *own_settled_before = first.map_or(store.messages.end, |(slot, _)| slot.0);
        let rest = store.records_from(*own_settled_before).map(|(_, record)| record);
        let known_to_peer = rest.take_while(|record| record.arrived < before);
        let unsettled =
            known_to_peer.filter(is_unsettled).filter(|record| !record.awaits_ack_from(from.link));
        let ids: Vec<MessageId> =
            unsettled.take(receipts::IDS_MAX).map(|record| record.id).collect();
        if !ids.is_empty() {
            fx.counters.haves_sent += 1;
            fx.send_timed(from.node, Frame::Have, ids);
        }
    }

    fn handover(&self) -> Option<&Handover> {
        self.delivery.as_ref()?.handover.as_deref()
    }

    fn handover_mut(&mut self) -> Option<&mut Handover> {
        self.delivery.as_mut()?.handover.as_deref_mut()
    }

    pub(super) fn on_accepted(&mut self, id: MessageId) {
        if let Some(handover) = self.handover_mut() {
            handover.on_accepted(id);
        }
    }

    pub(crate) fn on_leave(&mut self) {
        if let Some(handover) = self.handover_mut() {
            handover.on_leave();
        }
    }

    /// Tracks the peers that a handover has to consider. Call it before the change is applied.
    pub(super) fn track_link(&mut self, fx: &Effects, change: LinkChange) {
        match change {
            LinkChange::Up(link) => {
                let Some(delivery) = &mut self.delivery else { return };
                if link.state == LinkState::Alive {
                    delivery.lost.retain(|lost| lost.node != link.node);
                }
                if let Some(handover) = &mut delivery.handover {
                    handover.on_link(fx.now, link);
                }
            }
            LinkChange::Down(node) | LinkChange::Gone(node) => {
                let Some(record) = self.links.to(node) else { return };
                // A neighbour that is gone counts as lost if messages were being retained for it.
                // Any other, such as one that never joined, counts only if there was a session with
                // it, because otherwise it may not exist.
                let exists_and_is_not_yet_lost = || {
                    let mut lost = self.delivery.iter().flat_map(|it| &it.lost);
                    fx.sessions.incarnation_of(node).is_some() && lost.all(|it| it.node != node)
                };
                let is_lost = change == LinkChange::Gone(node)
                    && (record.is_retained_for() || exists_and_is_not_yet_lost());
                if is_lost {
                    let lost = &mut self.delivery.get_or_insert_default().lost;
                    if lost.len() == LOST_MAX {
                        lost.remove(0);
                    }
                    lost.push(Evidence::of(record));
                }
                if let Some(handover) = self.handover_mut() {
                    handover.on_link_down(node, is_lost);
                }
            }
        }
    }

    /// Starts the handover, unless it has begun already.
    pub(crate) fn hand_over(&mut self, fx: &mut Effects) {
        let Self { delivery, store, links, .. } = self;
        let Delivery { handover, lost, .. } = &mut **delivery.get_or_insert_default();
        // Probe now, because the node may leave before its next tick.
        let new = || Box::new(Handover::new(fx, store, links, lost));
        handover.get_or_insert_with(new).tick(fx, store, links);
    }

    /// Returns whether a handover has begun and is complete.
    pub(crate) fn is_handed_over(
        &self,
        fx: &Effects,
        now: Monotonic,
        state_of: &dyn Fn(NodeId) -> Option<PeerState>,
    ) -> bool {
        let rtt = fx.sessions.overall_rtt().smoothed().unwrap_or_default();
        self.handover().is_some_and(|it| it.is_done(now, rtt, &self.store, &self.links, state_of))
    }

    /// Returns the messages that may be lost if the node stops now.
    pub(crate) fn at_risk(&self, state_of: &dyn Fn(NodeId) -> Option<PeerState>) -> IdSet {
        match self.handover() {
            Some(handover) => handover.at_risk(&self.store, &self.links, state_of).collect(),
            None => receipts::unshared(&self.store).map(IdRange::one).collect(),
        }
    }

    /// Returns the peers that may lack a message that no neighbour keeps.
    pub(crate) fn unserved(&self, state_of: &dyn Fn(NodeId) -> Option<PeerState>) -> Vec<NodeId> {
        let unkept = self.handover().map(|it| it.unkept(&self.store, &self.links, state_of));
        let mut nodes: Vec<_> = unkept.into_iter().flatten().map(|(node, _)| node).collect();
        nodes.dedup();
        nodes
    }

    /// Gives up on the missing messages that have timed out.
    pub(super) fn tick_gaps(&mut self, fx: &Effects) {
        if self.store.ledger.waiting_since().is_none() {
            return;
        }
        let timeout = self.gap_timeout(fx);
        let Self { store, links, recovery, downloads, .. } = self;
        // A missing message may still arrive if it is being fetched, or if there is no live
        // neighbour to ask yet. This returns the first such sequence number in a range.
        let first_awaited = |range: IdRange| {
            if links.alive().next().is_none() {
                return Some(range.first);
            }
            let downloading = downloads.iter().flat_map(|downloads| downloads.ids());
            let is_in_range = |id: &MessageId| {
                id.origin == range.origin
                    && id
                        .sequence
                        .checked_sub(range.first)
                        .is_some_and(|offset| offset <= range.more)
            };
            downloading
                .filter(is_in_range)
                .map(|id| id.sequence)
                .chain(recovery.repair.first_fetching(range))
                .min()
        };
        store.ledger.tick(fx.now, timeout, first_awaited);
    }

    /// Runs the timers of the handover, receipts and expiry.
    pub(super) fn tick_delivery(&mut self, fx: &mut Effects) {
        let Self { delivery: Some(delivery), store, links, .. } = self else { return };
        if let Some(handover) = &mut delivery.handover {
            handover.tick(fx, store, links);
        }
        if let Some(receipts) = &mut delivery.receipts {
            let is_active = receipts.tick(fx, store, links);
            if !is_active {
                delivery.receipts = None;
            }
        }
        if delivery.expiry.take_if_due(fx.now)
            && let Some(age) = delivery.options.retention_age
        {
            delivery.expiry.at(fx.now + EXPIRY_INTERVAL);
            store.expire(fx.now, age);
            self.evict(fx);
        }
    }

    /// See [`Node::restore`](crate::Node::restore).
    pub(crate) fn restore<M: AsRef<[u8]>>(
        &mut self,
        fx: &mut Effects,
        evicted: Option<&[u8]>,
        first: u64,
        messages: impl IntoIterator<Item = (M, bool)>,
    ) -> Result<(), RestoreError> {
        let lowest_next_stamp = self.store.restore_evicted(fx.now, evicted, first)?;
        // Subtract one, because `observe` makes later stamps strictly higher.
        self.stamps.observe(fx.now, lowest_next_stamp.saturating_sub(1));
        for (bytes, is_read) in messages {
            let stamp =
                self.store.restore_message(fx.config.node, fx.now, bytes.as_ref(), is_read)?;
            self.stamps.observe(fx.now, stamp);
        }
        self.store.restored = (self.store.messages.end, fx.wall);
        self.recovery.on_restored(&self.store);
        self.evict(fx);
        Ok(())
    }

    /// See [`Node::restore_retained`](crate::Node::restore_retained).
    pub(crate) fn restore_values<M: AsRef<[u8]>>(
        &mut self,
        fx: &mut Effects,
        values: impl IntoIterator<Item = (u64, M)>,
    ) -> Result<(), RestoreError> {
        for (index, bytes) in values {
            let stamp = self.store.restore_value(fx.config.node, fx.now, index, bytes.as_ref())?;
            self.stamps.observe(fx.now, stamp.time);
        }
        // Values may have been appended to the log, so move the end of its restored part.
        self.store.restored.0 = self.store.messages.end;
        self.recovery.on_restored(&self.store);
        self.evict(fx);
        Ok(())
    }
}
