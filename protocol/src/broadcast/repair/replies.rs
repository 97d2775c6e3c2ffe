//! Sending messages to peers that asked for them, at a bounded rate and in turns.

use std::collections::VecDeque;

use super::{IDS_PER_FRAME_MAX, Repair};
use crate::broadcast::Broadcast;
use crate::broadcast::links::in_flight::Paces;
use crate::broadcast::reconcile::RECENT_WINDOW_MAX;
use crate::datagram::outbox::FRAME_BYTES_MAX;
use crate::datagram::wire::{Frame, Rumor};
use crate::effects::Effects;
use crate::ids::link::Sender;
use crate::ids::set::{self, IdRange};
use crate::ids::{MessageId, NodeId};

/// A message is given this many round trips of a link to get to any node, which are 64 hops; and to a neighbour.
const ROUND_TRIPS_TO_STRANGER: u32 = 32;
const ROUND_TRIPS_TO_NEIGHBOUR: u32 = 8;

impl Broadcast {
    /// A peer asks for these.
    pub(crate) fn on_want(&mut self, fx: &mut Effects, from: Sender, ranges: &[IdRange]) {
        self.note_answer(from.link);
        // Evicted messages cannot be sent, so only ids held count.
        let held = self.store.held();
        let lacks = ranges.iter().flat_map(|range| held.missing_in(*range));
        // Nobody asks for more at a time.
        let lacks: Vec<IdRange> = lacks.take(fx.config.limits.wanted_per_peer_max).collect();
        fx.send_ids(from.node, Frame::Lacks, lacks);
        let ids = ranges.iter().flat_map(|range| held.known_in(*range)).take(IDS_PER_FRAME_MAX);
        let mut lost = 0;
        let is_needed = |id: &MessageId| {
            let is_lost = self.is_lost(fx.now, from.link, *id);
            lost += u64::from(is_lost == Some(true));
            is_lost != Some(false)
        };
        let is_early = |id: &MessageId| self.may_come_otherwise(fx, from, *id);
        let (early, ids): (Vec<MessageId>, Vec<MessageId>) =
            ids.filter(is_needed).partition(is_early);
        fx.send_ids(from.node, Frame::Lacks, set::to_ranges(early));
        self.note_losses(fx.now, lost);
        let Repair { replies, queued, long_texts, .. } = &mut self.repair;
        let at = replies.iter().position(|(to, _)| *to == from.node).unwrap_or_else(|| {
            replies.push_back((from.node, VecDeque::new()));
            replies.len() - 1
        });
        for id in ids {
            if queued.len() >= fx.config.limits.repair_replies_max {
                fx.counters.limit_repair_replies_cut += 1;
                break;
            }
            // A request that is repeated while its answer waits changes nothing.
            if long_texts.may_go(fx.now, from.node, id) && queued.insert((from.node, id)) {
                replies[at].1.push_back(id);
            }
        }
    }

    /// Whether a message is so young that it may reach a peer by another way: a stranger met in a shuffle, many hops away, or a
    /// neighbour that the strategy passed over.
    fn may_come_otherwise(&self, fx: &Effects, peer: Sender, id: MessageId) -> bool {
        let Some(record) = self.store.get(id) else { return false };
        if record.copies.get(self.links.way_to(peer)).is_some() {
            return false;
        }
        let Paces { answers, returns } = self.links.paces;
        let round_trip = answers.smoothed().or(returns.smoothed()).unwrap_or_default();
        let way = if self.links.get(peer.link).is_none() {
            (round_trip * ROUND_TRIPS_TO_STRANGER).max(fx.config.timing.recent_window)
        } else if !self.strategy.copies_come_back() {
            round_trip * ROUND_TRIPS_TO_NEIGHBOUR
        } else {
            return false;
        };
        fx.now.since(record.arrived) < way.min(RECENT_WINDOW_MAX)
    }

    /// Whether the bytes of this interval are not spent. The last message may exceed them, so that a long one is sent, too.
    fn may_reply(&mut self, fx: &Effects) -> bool {
        if self.repair.replies_until <= fx.now {
            self.repair.replies_until = fx.now + fx.config.timing.repair_reply_interval;
            self.repair.reply_bytes = 0;
        }
        self.repair.reply_bytes < fx.config.limits.repair_reply_bytes_max
    }

    /// Sends what was asked for, a fixed number of bytes at a time. Peers take turns, so that none waits
    /// until another has caught up. Due before each flush, so that requests that came together are answered once.
    pub(in crate::broadcast) fn send_replies(&mut self, fx: &mut Effects) {
        if self.repair.replies.is_empty() {
            return;
        }
        while self.may_reply(fx)
            && let Some((to, mut ids)) = self.repair.replies.pop_front()
        {
            let Some(id) = ids.pop_front() else { continue };
            self.repair.replies.push_back((to, ids));
            self.repair.queued.remove(&(to, id));
            self.reply(fx, to, id);
        }
        if !self.repair.replies.is_empty() {
            self.due.at(self.repair.replies_until);
        }
    }

    /// Sends one message that was asked for.
    fn reply(&mut self, fx: &mut Effects, to: NodeId, id: MessageId) {
        let encoded = self.store.update(id, |record| {
            let (rumor, _) = record.first_copy();
            let frame = fx.encode_onward(&Rumor { repaired: true, ..rumor });
            let was_sent = record.repairs_sent > 0;
            record.repairs_sent = record.repairs_sent.saturating_add(1);
            record.bytes_sent += frame.len() as u64;
            (frame, was_sent)
        });
        // Evicted since it was asked for.
        let Some((frame, was_sent)) = encoded else { return };
        // Not `Effects::send`, which bounds control frames: replies have a budget of their own.
        fx.outbox.put(to, frame);
        self.repair.reply_bytes += frame.len();
        fx.counters.repairs_sent += 1;
        fx.counters.repair_bytes_sent += frame.len() as u64;
        // Mostly the first one arrives, and nothing needs to be noted.
        let may_be_stuck = was_sent && frame.len() > FRAME_BYTES_MAX;
        if may_be_stuck && self.repair.long_texts.note(fx.now, to, id) {
            self.on_stuck(fx, to, id);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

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
        assert!(table.node(1).broadcast.repair.owes(NodeId(2)));
        table.feed(1, 2, &[Frame::Leave]);
        let repair = &table.node(1).broadcast.repair;
        assert_eq!((repair.owes(NodeId(2)), repair.owes(NodeId(3))), (false, true));
        assert!(repair.replies.iter().all(|(to, _)| *to == NodeId(3)));
    }

    #[test]
    fn peers_that_ask_for_much_hold_up_no_other_and_get_answers_in_the_order_of_questions() {
        let mut table = Table::with_links(3, &[(1, 2), (1, 3)]);
        table.run(SECOND);
        let ids = IdRange { more: 199, ..IdRange::one(MessageId::new(9, 1, 1)) };
        table.hold(1, ids);
        table.node(1).fx.config.limits_mut().repair_reply_bytes_max = 100;
        table.feed(1, 2, &[Frame::Want(vec![IdRange { first: 50, more: 150, ..ids }])]);
        table.feed(1, 2, &[Frame::Want(vec![IdRange { more: 9, ..ids }])]);
        let (to, queue) = &table.node(1).broadcast.repair.replies[0];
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
