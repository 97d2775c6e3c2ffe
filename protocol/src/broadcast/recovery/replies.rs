//! Retransmits the messages that peers request, as their congestion windows allow.
//!
//! A request is *declined* if the message is so recent that it is probably still on its way to the
//! peer by another path, or if this node does not relay it.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use super::IDS_PER_FRAME_MAX;
use crate::broadcast::copies::Ack;
use crate::broadcast::links::Links;
use crate::broadcast::store::{Record, Store};
use crate::broadcast::strategy::Instance;
use crate::broadcast::transport::Transport;
use crate::broadcast::transport::form::{self, Form};
use crate::datagram::frame::{Frame, Rumor};
use crate::datagram::purpose::Purpose;
use crate::effects::Effects;
use crate::ids::link::Sender;
use crate::ids::set::{self, IdRange, IdSet};
use crate::ids::{MessageId, NodeId};
use crate::time::Monotonic;

/// The longest that a message is presumed to be in transit. After that it counts as missing.
pub(in crate::broadcast) const TRANSIT_TIME_MAX: Duration = Duration::from_secs(5);
/// The time that a message is given to reach a peer by another path, in link RTTs. For a
/// non-neighbour, this allows for 64 hops.
const ROUND_TRIPS_TO_NON_NEIGHBOUR: u32 = 32;
const ROUND_TRIPS_TO_NEIGHBOUR: u32 = 8;
/// A non-neighbour's queue is dropped this long after its last request. It has usually got the
/// messages from its neighbours by then, and otherwise asks again.
const REQUEST_LIFE: Duration = Duration::from_secs(30);

/// The messages that peers have requested and not been sent yet.
#[derive(Debug, Default)]
pub(crate) struct Replies {
    /// One queue per peer, in request order, and when it expires.
    pub(crate) queues: VecDeque<(NodeId, VecDeque<MessageId>, Option<Monotonic>)>,
    /// The entries of all queues, to detect repeated requests.
    pub(crate) queued: BTreeSet<(NodeId, MessageId)>,
}

/// What a node knows about how far its messages have spread.
pub(super) struct Propagation<'a> {
    pub(super) store: &'a Store,
    pub(super) links: &'a Links,
    pub(super) transport: &'a Transport,
    pub(super) strategy: &'a Instance,
    pub(super) is_flooding: bool,
}

impl Replies {
    /// Queues the requested messages, and answers [`Frame::Lacks`] for those that it will not send.
    /// Returns how many earlier copies the request shows to be lost.
    pub(super) fn on_want(
        &mut self,
        fx: &mut Effects,
        propagation: &Propagation<'_>,
        from: Sender,
        ranges: &[IdRange],
    ) -> u64 {
        let Propagation { store, links, .. } = propagation;

        // Evicted messages cannot be sent, so they are reported as lacking.
        let held = store.held();
        let lacks = ranges.iter().flat_map(|range| held.missing_in(*range));
        // An honest peer requests no more than this at a time.
        send_lacks(fx, store, from.node, lacks.take(fx.config.limits.wanted_per_peer_max));

        let ids = ranges.iter().flat_map(|range| held.known_in(*range)).take(IDS_PER_FRAME_MAX);
        let mut lost = 0;
        let is_needed = |id: &MessageId| {
            // A child's queued copy leaves with its payload, however late it is.
            let strategy = &propagation.strategy.handlers;
            let is_child =
                strategy.peer_has_one_parent(from.link) && strategy.is_eager(*id, from.link);
            let is_queued = || Some(store.get(*id)?.copies.get(from.link)?.ack == Ack::Queued);
            let fate = match is_child && is_queued() == Some(true) {
                true => Some(Fate::InTransit),
                false => fate_of_copy(fx, store, links, from, *id),
            };

            lost += u64::from(fate == Some(Fate::Lost));
            fate != Some(Fate::InTransit)
        };

        let is_declined = |id: &MessageId| {
            !fx.may_forward(*id) || may_arrive_otherwise(fx, propagation, from, *id)
        };
        let (declined, ids): (Vec<MessageId>, Vec<MessageId>) =
            ids.filter(is_needed).partition(is_declined);
        fx.send_ids(from.node, Frame::Lacks, set::to_ranges(declined));

        let Self { queues, queued } = self;
        let queue_index =
            queues.iter().position(|(to, ..)| *to == from.node).unwrap_or_else(|| {
                queues.push_back((from.node, VecDeque::new(), None));
                queues.len() - 1
            });
        queues[queue_index].2 = links.get(from.link).is_none().then(|| fx.now + REQUEST_LIFE);

        for id in ids {
            if queued.len() >= fx.config.limits.repair_replies_max {
                fx.counters.limit_repair_replies_cut += 1;
                break;
            }
            // Ignore a repeated request whose reply is still queued.
            if queued.insert((from.node, id)) {
                queues[queue_index].1.push_back(id);
            }
        }

        lost
    }

    /// Returns whether any peer has a queue.
    pub(crate) fn is_pending(&self) -> bool {
        !self.queues.is_empty()
    }

    /// Returns whether `node` has a queue.
    pub(in crate::broadcast) fn is_pending_for(&self, node: NodeId) -> bool {
        self.queues.iter().any(|(to, ..)| *to == node)
    }

    /// Forgets a peer. Returns whether it had a queue.
    pub(super) fn on_peer_gone(&mut self, node: NodeId) -> bool {
        let was_pending = self.is_pending_for(node);
        if was_pending {
            self.queues.retain(|(to, ..)| *to != node);
            self.queued.retain(|(to, _)| *to != node);
        }
        was_pending
    }

    /// Sends the replies that the congestion windows allow. Replies
    /// wait for the flush, so that repeated requests get only one.
    pub(super) fn flush(&mut self, fx: &mut Effects, store: &mut Store, transport: &mut Transport) {
        let is_repair = true;
        let Self { queues, queued } = self;

        // A queue is kept only if its next reply has to wait.
        queues.retain_mut(|(to, ids, expires_at)| {
            if expires_at.is_some_and(|at| at <= fx.now) {
                queued.retain(|(node, _)| node != to);
                return false;
            }

            let channel = transport.channel(fx, *to);
            while let Some(&id) = ids.front() {
                // The message may have been evicted since it was requested.
                if let Some(slot) = store.slot(id)
                    && let Some(record) = store.at(slot)
                {
                    let annotation = &store.annotation_at(slot, fx.now);
                    let rumor = Rumor { annotation, ..record.first_copy() };
                    if !channel.may_send(fx.now) {
                        return true;
                    }
                    let form = Form::for_repair(fx, channel, &rumor);

                    if let Some(frame) = form::encode(fx, store, slot, form, is_repair) {
                        // The record is in the arrival queue, or else kept as the retained value of a topic.
                        let has_payload = form.has_payload();
                        let count_repair = |it: &mut Record| {
                            it.repairs_sent = it.repairs_sent.saturating_add(1);
                            it.add_chunked_payloads(-i16::from(!has_payload));
                        };
                        store
                            .update_at(slot, count_repair)
                            .or_else(|| store.kept_mut(id).map(count_repair));

                        let frame = frame.of_copies(1, has_payload).with_purpose(Purpose::Repair);
                        fx.outbox.put(*to, frame);
                        channel.on_repair_sent(fx, id, frame.len());
                    }
                }

                ids.pop_front();
                queued.remove(&(*to, id));
            }
            false
        });
    }
}

/// Reports messages that are not held, each with the evicted ones that directly follow it. The peer
/// would otherwise request those too, one window per round trip.
pub(in crate::broadcast) fn send_lacks(
    fx: &mut Effects,
    store: &Store,
    to: NodeId,
    lacks: impl IntoIterator<Item = IdRange>,
) {
    let evicted_from = |id| {
        let known = store.known().common_with(IdRange::starting_at(id)).next()?;
        store.held().missing_in(known).next().filter(|ids| ids.first_id() == id)
    };
    let lacks = lacks.into_iter().flat_map(|ids| [Some(ids), ids.last_id().and_then(evicted_from)]);
    fx.send_ids(to, Frame::Lacks, IdSet::from_iter(lacks.flatten()).ids().iter().collect());
}

/// What became of a copy whose receiver now requests the message.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Fate {
    Lost,
    /// It may have crossed the request.
    InTransit,
}

/// Returns what became of the copy sent to `peer`, or `None` if no payload was sent, or if the peer
/// had the message but has forgotten its sender.
fn fate_of_copy(
    fx: &Effects,
    store: &Store,
    links: &Links,
    peer: Sender,
    id: MessageId,
) -> Option<Fate> {
    let record = store.get(id)?;
    let copies =
        record.copies.get(peer.link).filter(|copies| copies.sent > 0 || copies.received > 0)?;
    let age = fx.now.since(record.copied);
    let rtt = fx.sessions.likely_rtt(peer.node);

    // The peer has sent a copy, so it had the message. Either that copy overtook the peer's
    // request, or the peer has since forgotten the sender and needs another copy, whose stamp shows
    // that the message is old and must be refused.
    if copies.received > 0 {
        let crossing_time =
            (rtt.latest().unwrap_or_default() * 2).max(fx.config.timing.recent_window);
        return (age < crossing_time).then_some(Fate::InTransit);
    }

    // The copy is still queued, or only announced the message.
    if copies.sent_bare >= copies.sent {
        return None;
    }

    let may_be_in_transit = links.get(peer.link)?.in_flight.may_be_in_transit(rtt, age);
    Some(if may_be_in_transit { Fate::InTransit } else { Fate::Lost })
}

/// Returns whether a message is recent enough to reach `peer` by another path. This applies to a
/// non-neighbour, which may be many hops away, and to a neighbour that the strategy skipped.
fn may_arrive_otherwise(
    fx: &Effects,
    propagation: &Propagation<'_>,
    peer: Sender,
    id: MessageId,
) -> bool {
    let Propagation { store, links, transport, is_flooding, .. } = propagation;
    let Some(record) = store.get(id) else { return false };

    // The message has already been exchanged with this peer or offered to it, so it was not
    // skipped.
    if record.copies.get(links.counting_link(peer)).is_some() {
        return false;
    }

    let is_non_neighbour = links.get(peer.link).is_none();
    // A large message is in transit for as long as it is fetched. Otherwise every node that
    // compared ids with the origin would fetch from there too, and slow down the transfers that all
    // others depend on.
    if is_non_neighbour && transport.is_uploading_to_others(id, peer.node) {
        return true;
    }

    let rtt = fx.sessions.overall_rtt().smoothed().unwrap_or_default() + links.batch_delay();
    let transit_time = if is_non_neighbour {
        (rtt * ROUND_TRIPS_TO_NON_NEIGHBOUR).max(fx.config.timing.recent_window)
    } else if !is_flooding {
        rtt * ROUND_TRIPS_TO_NEIGHBOUR
    } else {
        return false;
    };
    fx.now.since(record.arrived) < transit_time.min(TRANSIT_TIME_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::network::TestNetwork;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn drops_replies_to_departed_peer() {
        let mut network = TestNetwork::with_links(3, &[(1, 2), (1, 3)]);
        network.run(SECOND);
        let ids = IdRange { more: 199, ..IdRange::one(MessageId::new(9, 1, 1)) };
        network.preload(1, ids);
        for node in [2, 3] {
            network.feed(1, node, &[Frame::Want(vec![ids])]);
        }
        assert!(network.node(1).broadcast.recovery.replies.is_pending_for(NodeId(2)));
        network.feed(1, 2, &[Frame::Leave]);
        let replies = &network.node(1).broadcast.recovery.replies;
        assert_eq!(
            (replies.is_pending_for(NodeId(2)), replies.is_pending_for(NodeId(3))),
            (false, true)
        );
        assert!(replies.queues.iter().all(|(to, ..)| *to == NodeId(3)));
    }

    #[test]
    fn replies_are_fair_and_ordered() {
        let mut network = TestNetwork::with_links(3, &[(1, 2), (1, 3)]);
        network.run(SECOND);
        let ids = IdRange { more: 3_999, ..IdRange::one(MessageId::new(9, 1, 1)) };
        network.preload(1, ids);

        // Node 2's request for messages 1 to 10 queues behind its 3,000 earlier ones.
        for first in [1_000, 2_000, 3_000] {
            network.feed(1, 2, &[Frame::Want(vec![IdRange { first, more: 999, ..ids }])]);
        }
        network.feed(1, 2, &[Frame::Want(vec![IdRange { more: 9, ..ids }])]);
        let (to, queue, _) = &network.node(1).broadcast.recovery.replies.queues[0];
        let last = queue.back().map(|id| id.sequence);
        assert_eq!((*to, last, queue.len() > 100), (NodeId(2), Some(10), true));

        // Node 3 does not wait for that queue.
        network.feed(1, 3, &[Frame::Want(vec![IdRange::one(ids.first_id())])]);
        network.run(SECOND / 1_000);
        assert_eq!(network.stored_count(3), 1);
        assert!(network.stored_count(2) < 3_000, "{}", network.stored_count(2));
    }

    /// Node 2 requests the same 200 messages 50 times. One window is sent at once, and each message
    /// is sent only once in all.
    #[test]
    fn replies_respect_congestion_window() {
        let mut network = TestNetwork::with_links(2, &[(1, 2)]);
        network.run(SECOND);
        for _ in 0..200 {
            network.send(1, &"x".repeat(1_000));
        }
        // Wait until the congestion window has expired.
        network.run(SECOND * 15);
        network.sent.clear();
        let origin = MessageId::new(1, 1, 1).origin;
        let all = IdRange { origin, first: 1, more: u64::MAX - 1 };
        network.feed(1, 2, &[Frame::Want(vec![all; 50])]);
        network.run(Duration::ZERO);
        let bytes: usize = network.sent.iter().map(|(_, _, bytes)| bytes).sum();
        // One initial window on loopback is 32 KiB.
        assert!((32_000..36_000).contains(&bytes), "{bytes}");
        network.run(SECOND);
        assert_eq!(network.node(1).status().counters.repairs_sent, 200, "each once, paced");
    }
}
