//! Retransmits the messages that peers request, rate-limited and round-robin.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use stuck::StuckMessages;

use super::IDS_PER_FRAME_MAX;
use crate::broadcast::links::Links;
use crate::broadcast::links::in_flight::RttEstimates;
use crate::broadcast::store::Store;
use crate::datagram::frame::{Frame, Rumor};
use crate::datagram::outbox::FRAME_BYTES_MAX;
use crate::effects::Effects;
use crate::ids::link::{LinkId, Sender};
use crate::ids::set::{self, IdRange};
use crate::ids::{MessageId, NodeId};
use crate::time::Monotonic;

mod stuck;

/// The longest that a message is presumed to be in transit. After that it counts as missing.
pub(in crate::broadcast) const TRANSIT_TIME_MAX: Duration = Duration::from_secs(5);
/// The link RTTs that a message is given to reach any node (64 hops), and to reach a neighbour.
const ROUND_TRIPS_TO_STRANGER: u32 = 32;
const ROUND_TRIPS_TO_NEIGHBOUR: u32 = 8;

/// The messages that peers have requested and not been sent yet.
#[derive(Debug, Default)]
pub(crate) struct Replies {
    /// One queue per peer, in request order. The peer at the front is served next.
    pub(crate) queues: VecDeque<(NodeId, VecDeque<MessageId>)>,
    /// The entries of all queues, to detect repeated requests.
    pub(crate) queued: BTreeSet<(NodeId, MessageId)>,
    /// The bytes sent in the current rate-limit interval, and when it ends.
    interval_bytes: usize,
    interval_end: Monotonic,
    stuck: StuckMessages,
}

impl Replies {
    /// Queues the requested messages, and answers [`Frame::Lacks`] for those that it will not send.
    /// Returns how many earlier copies the request shows to be lost.
    pub(super) fn on_want(
        &mut self,
        fx: &mut Effects,
        store: &Store,
        links: &Links,
        is_flooding: bool,
        from: Sender,
        ranges: &[IdRange],
    ) -> u64 {
        // Evicted messages cannot be sent, so only ids held count.
        let held = store.held();
        let lacks = ranges.iter().flat_map(|range| held.missing_in(*range));
        // Nobody asks for more at a time.
        let lacks: Vec<IdRange> = lacks.take(fx.config.limits.wanted_per_peer_max).collect();
        fx.send_ids(from.node, Frame::Lacks, lacks);
        let ids = ranges.iter().flat_map(|range| held.known_in(*range)).take(IDS_PER_FRAME_MAX);
        let mut lost = 0;
        let is_needed = |id: &MessageId| {
            let is_lost = is_lost(store, links, fx.now, from.link, *id);
            lost += u64::from(is_lost == Some(true));
            is_lost != Some(false)
        };
        let is_early =
            |id: &MessageId| may_arrive_otherwise(fx, store, links, is_flooding, from, *id);
        let (early, ids): (Vec<MessageId>, Vec<MessageId>) =
            ids.filter(is_needed).partition(is_early);
        fx.send_ids(from.node, Frame::Lacks, set::to_ranges(early));
        let Self { queues, queued, stuck, .. } = self;
        let at = queues.iter().position(|(to, _)| *to == from.node).unwrap_or_else(|| {
            queues.push_back((from.node, VecDeque::new()));
            queues.len() - 1
        });
        for id in ids {
            if queued.len() >= fx.config.limits.repair_replies_max {
                fx.counters.limit_repair_replies_cut += 1;
                break;
            }
            // A request that is repeated while its answer waits changes nothing.
            if stuck.may_send(fx.now, from.node, id) && queued.insert((from.node, id)) {
                queues[at].1.push_back(id);
            }
        }
        lost
    }

    /// Returns whether any peer has a queue.
    pub(crate) fn is_pending(&self) -> bool {
        !self.queues.is_empty()
    }

    /// Returns whether `node` has a queue.
    fn is_pending_for(&self, node: NodeId) -> bool {
        self.queues.iter().any(|(to, _)| *to == node)
    }

    /// Forgets a peer. Returns whether it had a queue.
    pub(super) fn on_peer_gone(&mut self, node: NodeId) -> bool {
        self.stuck.forget(node);
        let was_pending = self.is_pending_for(node);
        if was_pending {
            self.queues.retain(|(to, _)| *to != node);
            self.queued.retain(|(to, _)| *to != node);
        }
        was_pending
    }

    /// Returns whether this interval has budget left. The last message may exceed the budget, so
    /// that large messages are sent too.
    fn may_reply(&mut self, fx: &Effects) -> bool {
        if self.interval_end <= fx.now {
            self.interval_end = fx.now + fx.config.timing.repair_reply_interval;
            self.interval_bytes = 0;
        }
        self.interval_bytes < fx.config.limits.repair_reply_bytes_max
    }

    /// Sends queued replies until the budget is spent, and returns when to continue if any remain.
    ///
    /// Peers take turns, so that none waits for another to catch up. Replying at the flush answers
    /// repeated requests once. `on_stuck` is called when a message is found to be stuck.
    pub(super) fn flush(
        &mut self,
        fx: &mut Effects,
        store: &mut Store,
        mut on_stuck: impl FnMut(&mut Effects, &mut Store, NodeId, MessageId),
    ) -> Option<Monotonic> {
        if self.queues.is_empty() {
            return None;
        }
        while self.may_reply(fx)
            && let Some((to, mut ids)) = self.queues.pop_front()
        {
            let Some(id) = ids.pop_front() else { continue };
            self.queues.push_back((to, ids));
            self.queued.remove(&(to, id));
            if self.reply(fx, store, to, id) {
                on_stuck(fx, store, to, id);
            }
        }
        self.is_pending().then_some(self.interval_end)
    }

    /// Sends one reply. Returns whether the message has just become stuck.
    fn reply(&mut self, fx: &mut Effects, store: &mut Store, to: NodeId, id: MessageId) -> bool {
        let encoded = store.update(id, |record| {
            let (rumor, _) = record.first_copy();
            let frame = fx.encode_onward(&Rumor { repaired: true, ..rumor });
            let was_sent = record.repairs_sent > 0;
            record.repairs_sent = record.repairs_sent.saturating_add(1);
            record.bytes_sent += frame.len() as u64;
            (frame, was_sent)
        });
        // Evicted since it was asked for.
        let Some((frame, was_sent)) = encoded else { return false };
        // Not `Effects::send`, which bounds control frames: replies have a budget of their own.
        fx.outbox.put(to, frame);
        self.interval_bytes += frame.len();
        fx.counters.repairs_sent += 1;
        fx.counters.repair_bytes_sent += frame.len() as u64;
        // Mostly the first one arrives, and nothing needs to be noted.
        let may_be_stuck = was_sent && frame.len() > FRAME_BYTES_MAX;
        may_be_stuck && self.stuck.on_sent(fx.now, to, id)
    }
}

/// Returns whether the copy sent on `link` is lost (`false` while it may still arrive), or `None`
/// if no copy took that link.
fn is_lost(
    store: &Store,
    links: &Links,
    now: Monotonic,
    link: LinkId,
    id: MessageId,
) -> Option<bool> {
    let record = store.get(id)?;
    let copies = record.copies.get(link).filter(|copies| copies.sent > 0 || copies.received > 0)?;
    // Its own copy overtook its request.
    if copies.received > 0 {
        return Some(false);
    }
    let age = now.since(record.copied);
    Some(!links.get(link)?.in_flight.may_be_in_transit(&links.rtt, age))
}

/// Returns whether a message is recent enough to reach `peer` by another path. This applies to a
/// non-neighbour met in a shuffle, many hops away, and to a neighbour that the strategy skipped.
fn may_arrive_otherwise(
    fx: &Effects,
    store: &Store,
    links: &Links,
    is_flooding: bool,
    peer: Sender,
    id: MessageId,
) -> bool {
    let Some(record) = store.get(id) else { return false };
    if record.copies.get(links.way_to(peer)).is_some() {
        return false;
    }
    let RttEstimates { probe, ack } = links.rtt;
    let rtt = probe.smoothed().or(ack.smoothed()).unwrap_or_default();
    let transit_time = if links.get(peer.link).is_none() {
        (rtt * ROUND_TRIPS_TO_STRANGER).max(fx.config.timing.recent_window)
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
    use crate::testing::table::Table;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn a_node_that_is_gone_is_sent_no_more_of_what_it_asked_for() {
        let mut table = Table::with_links(3, &[(1, 2), (1, 3)]);
        table.run(SECOND);
        let ids = IdRange { more: 199, ..IdRange::one(MessageId::new(9, 1, 1)) };
        table.hold(1, ids);
        table.node(1).fx.config.limits_mut().repair_reply_bytes_max = 1_000;
        for node in [2, 3] {
            table.feed(1, node, &[Frame::Want(vec![ids])]);
        }
        assert!(table.node(1).broadcast.recovery.replies.is_pending_for(NodeId(2)));
        table.feed(1, 2, &[Frame::Leave]);
        let replies = &table.node(1).broadcast.recovery.replies;
        assert_eq!(
            (replies.is_pending_for(NodeId(2)), replies.is_pending_for(NodeId(3))),
            (false, true)
        );
        assert!(replies.queues.iter().all(|(to, _)| *to == NodeId(3)));
    }

    #[test]
    fn peers_that_ask_for_much_hold_up_no_other_and_get_answers_in_request_order() {
        let mut table = Table::with_links(3, &[(1, 2), (1, 3)]);
        table.run(SECOND);
        let ids = IdRange { more: 199, ..IdRange::one(MessageId::new(9, 1, 1)) };
        table.hold(1, ids);
        table.node(1).fx.config.limits_mut().repair_reply_bytes_max = 100;
        table.feed(1, 2, &[Frame::Want(vec![IdRange { first: 50, more: 150, ..ids }])]);
        table.feed(1, 2, &[Frame::Want(vec![IdRange { more: 9, ..ids }])]);
        let (to, queue) = &table.node(1).broadcast.recovery.replies.queues[0];
        let last = queue.back().map(|id| id.sequence);
        assert_eq!((*to, last, queue.len() > 100), (NodeId(2), Some(10), true));
        table.feed(1, 3, &[Frame::Want(vec![IdRange::one(ids.first_id())])]);
        table.run(SECOND / 100);
        assert_eq!(table.held(3), 1);
        assert!(table.held(2) < 20, "{}", table.held(2));
    }

    #[test]
    fn no_request_makes_a_node_send_more_than_its_budget_at_once() {
        let mut table = Table::with_links(2, &[(1, 2)]);
        table.run(SECOND);
        for _ in 0..200 {
            table.send(1, &"x".repeat(1_000));
        }
        table.run(SECOND);
        table.sent.clear();
        let origin = MessageId::new(1, 1, 1).origin;
        let all = IdRange { origin, first: 1, more: u64::MAX - 1 };
        table.feed(1, 2, &[Frame::Want(vec![all; 50])]);
        table.run(Duration::ZERO);
        let bytes: usize = table.sent.iter().map(|(_, _, bytes)| bytes).sum();
        assert!((64_000..70_000).contains(&bytes), "{bytes}");
        table.run(SECOND);
        assert_eq!(table.node(1).status().counters.repairs_sent, 200, "each once, paced");
    }
}
