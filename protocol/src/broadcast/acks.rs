//! Acknowledgement: what is in flight on each link, and asking about what did not come back.
//!
//! The copy that comes back over a link acknowledges its message there. A node that sends none back
//! acknowledges by id ([`Frame::Got`]) with its next flush: a leaf at once, any other node of a tree
//! once all behind it did. A neighbour is asked by id ([`Frame::Have`]) about a message that stays in
//! flight for too long. It answers with [`Frame::Got`] or [`Frame::Want`], and is asked again while
//! it lives. Nobody waits for a text that the path does not carry, nor on a link that loses most
//! questions or their answers: there the link is broken, and the node not slow.

use std::time::Duration;

use super::Broadcast;
use super::links::copies::{Ack, LinkCopies};
use super::repair::IDS_PER_FRAME_MAX;
use super::store::{Found, Record, Slot};
use crate::config::Timing;
use crate::datagram::wire::Frame;
use crate::effects::Effects;
use crate::ids::link::{Link, LinkId, LinkState, Sender};
use crate::ids::set::{self, IdRange};
use crate::ids::{MessageId, NodeId};
use crate::report::Event;
use crate::time::Monotonic;
use crate::time::timers::Due;

/// Messages that are due within this time are asked about together.
const GRAIN: Duration = Duration::from_micros(250);

/// With each loss, so many more copies are asked about after one round trip.
const WATCHED_AFTER_LOSS: u8 = 64;

impl Broadcast {
    /// Notes that first copies of a message that is held went out over some links; says whether
    /// any of them went to a living neighbour.
    pub(super) fn expect_back(
        &mut self,
        fx: &Effects,
        slot: Slot,
        went_out: impl Fn(&LinkCopies) -> bool,
    ) -> bool {
        let Some(record) = self.store.at(slot) else { return false };
        let (message, timing) = ((slot, record.in_flight_bytes()), &fx.config.timing);
        let mut to_the_living = false;
        for copies in record.copies.iter().filter(|copies| went_out(copies)) {
            let expected = self.links.expect(copies.link, fx.now, message, timing);
            let Some((link, at)) = expected else { continue };
            // A grain later, so that messages sent in a row are asked about together.
            self.ack_due.at(at + GRAIN);
            to_the_living |= link.state == LinkState::Alive;
        }
        to_the_living
    }

    /// Notes that the node at the other end of `link` has a message of this many bytes that was
    /// sent to it.
    pub(super) fn acknowledge(&mut self, link: LinkId, bytes: u64) {
        if self.links.acknowledged(link, bytes).is_none() {
            return;
        }
        // With nothing in flight on any link no timer needs to run.
        if self.links.in_flight == 0 {
            self.ack_due = Due::default();
        }
    }

    /// Owes an acknowledgement of a message to the neighbour that it came from, if no copy went back
    /// there and none will: while a living neighbour has yet to acknowledge the message, a copy may
    /// come from there and lead to one. So on a tree acknowledgements run from the leaves to the
    /// origin. Where every node has two ways to every other, none is owed.
    pub(super) fn owe(&mut self, slot: Slot) {
        // Otherwise each copy is acknowledged as it comes.
        if !self.strategy.copies_come_back() {
            return;
        }
        let Self { store, links, owed, .. } = self;
        let alive = |link| {
            let link = links.get(link)?.link;
            (link.state == LinkState::Alive).then_some(link.node)
        };
        let waits = store.update_at(slot, |record| record.waits(|link| alive(link).is_some()));
        let Some(record) = store.at(slot).filter(|_| waits == Some(false)) else { return };
        let upstream =
            record.copies.iter().filter(|copies| copies.received > 0 && copies.sent == 0);
        owed.extend(upstream.filter_map(|copies| Some((alive(copies.link)?, record.id))));
    }

    /// Sends the acknowledgements that are owed, and what the strategy has to tell. Due before each flush.
    pub(crate) fn send_owed(&mut self, fx: &mut Effects) {
        // These acknowledgements open windows, so a neighbour that lags behind has to be noticed first.
        if !self.owed.is_empty() {
            self.hold_back(fx);
        }
        // Sorted, so that those to one neighbour stand together.
        self.owed.sort_unstable();
        for owed in self.owed.chunk_by(|a, b| a.0 == b.0) {
            for part in owed.chunks(IDS_PER_FRAME_MAX) {
                let ids = part.iter().map(|(_, id)| *id).collect();
                fx.send_ids(owed[0].0, Frame::Got, set::to_ranges(ids));
            }
            self.repeat_back_pressure(fx, owed[0].0);
        }
        self.owed.clear();
        self.send_replies(fx);
        self.asked_bytes = 0;
        if !self.told.is_empty() {
            self.send_told(fx);
        }
    }

    /// Forgets the copies of an evicted message that are in flight.
    pub(super) fn forget_evicted(&mut self, fx: &mut Effects, record: &Record) {
        let mut too_early = false;
        for copies in record.copies.iter().filter(|copies| copies.is_in_flight()) {
            // An evicted message can be neither asked about nor sent again, so nothing waits for
            // it.
            let link = self.links.acknowledged(copies.link, record.in_flight_bytes());
            too_early |= link.is_some_and(|link| link.is_awaited());
        }
        // A neighbour may lack it for good now: more was taken in than it could follow.
        if too_early {
            fx.counters.limit_in_flight_evicted += 1;
            self.hold_back_for_a_moment(fx.now);
        }
    }

    /// Asks neighbours about messages that did not come back in time. A suspected neighbour is not
    /// asked: it is probed, and asked once it is heard of.
    pub(super) fn ask_about_in_flight(&mut self, fx: &mut Effects) {
        self.links.forget_evicted(|slot| self.store.at(slot).is_none());
        // Where datagrams get lost, a neighbour that is still joining may only have lost its first heartbeat.
        let is_asked = |link: &Link| match link.state {
            LinkState::Alive => true,
            LinkState::Joining => self.links.watched > 0,
            LinkState::Suspected => false,
        };
        let asked: Vec<Link> =
            self.links.iter().map(|record| record.link).filter(is_asked).collect();
        for link in asked {
            let first_sent = self.first_sent(link.id);
            let ids = self.overdue(&fx.config.timing, fx.now, link);
            if !ids.is_empty() {
                fx.counters.haves_sent += 1;
                fx.ask(link.node, Frame::Have, ids);
            }
            self.check_silence(fx, link, first_sent);
        }
        // The same tick sees how far the slowest neighbour lags behind.
        self.hold_back(fx);
    }

    /// When the oldest message that is in flight on a link went out; `None` if the neighbour was asked about it.
    pub(super) fn first_sent(&self, link: LinkId) -> Option<Monotonic> {
        let sent = &self.links.get(link)?.in_flight;
        let is_in_flight = |record: Option<&Record>| record.is_some_and(|it| it.acknowledges(link));
        let mut asked = sent.questions.iter().flat_map(|questions| &questions.retries);
        if asked.any(|(_, id)| is_in_flight(self.store.get(*id))) {
            return None;
        }
        sent.pending.iter().find(|(_, slot)| is_in_flight(self.store.at(*slot))).map(|(at, _)| *at)
    }

    /// Takes out the messages that the neighbour at the other end of a link is to be asked about now.
    fn overdue(&mut self, timing: &Timing, now: Monotonic, link: Link) -> Vec<MessageId> {
        let Self { links, store, ack_due, .. } = self;
        let (all, some_got_lost) = (links.paces, links.watched > 0);
        let Some(record) = links.get_mut(link.id) else { return Vec::new() };
        let (link, sent) = (link.id, &mut record.in_flight);
        // Queues are not searched when a message is acknowledged or evicted: its entry is found
        // stale here.
        let in_flight = |record: Option<&Record>| {
            let record = record?;
            record.copies.get(link).is_some_and(LinkCopies::is_in_flight).then_some(record.id)
        };
        let timeout = sent.timeout(&all, some_got_lost, timing);
        // A question goes out in any case then, so repeated ones that are due soon join it.
        let soon = now + timing.ack_timeout_min;
        let (mut ids, mut again_until) = (Vec::new(), now);
        let mut repeats = false;
        while ids.len() < IDS_PER_FRAME_MAX {
            // First repeated questions: their messages have waited for longest. Then first
            // questions, in the order in which the messages were sent.
            let (overdue, is_repeated) = if let Some(id) = sent.take_retry(again_until) {
                (in_flight(store.get(id)), true)
            } else if sent.pending.front().is_some_and(|(at, _)| *at + timeout <= now) {
                let Some((_, slot)) = sent.pending.pop_front() else { break };
                (in_flight(store.at(slot)), false)
            } else {
                break;
            };
            if let Some(id) = overdue {
                ids.push(id);
                repeats |= is_repeated;
                again_until = soon;
            }
        }
        if !ids.is_empty() {
            sent.note_question(now, &ids, repeats, timeout, timing);
        }
        // Messages acknowledged meanwhile leave the front of the queue: they need not wake the
        // node.
        while sent.pending.front().is_some_and(|(_, slot)| in_flight(store.at(*slot)).is_none()) {
            sent.pending.pop_front();
        }
        let first = sent.pending.front().map(|(at, _)| *at + timeout);
        for at in first.into_iter().chain(sent.next_retry()) {
            ack_due.at(at.max(now) + GRAIN);
        }
        ids
    }

    /// A peer has these, and asks whether this node has them.
    pub(crate) fn on_have(&mut self, fx: &mut Effects, from: Sender, ranges: &[IdRange]) {
        // The node that asks has these messages, so the question acknowledges them as well.
        self.take_acknowledged(fx, from, ranges);
        let (known, limits) = (self.store.known(), &fx.config.limits);
        // Known is enough: a message that is gone will not be taken in again, and needs no more
        // questions. Nor does one that is refused whenever it comes.
        let refused = |part: &IdRange| self.store.is_beyond_ranges(part.first_id(), limits);
        let got = ranges.iter().flat_map(|range| {
            let missing = known.missing_in(*range).take(IDS_PER_FRAME_MAX);
            known.common_with(*range).chain(missing.filter(refused))
        });
        let got: Vec<IdRange> = got.take(IDS_PER_FRAME_MAX).collect();
        let lacks_any = self.take_offer(fx, from.node, ranges);
        self.note_losses(fx.now, lacks_any.into());
        let knows_any = !got.is_empty();
        fx.send_ids(from.node, Frame::Got, got);
        self.repeat_back_pressure(fx, from.node);
        let asks = self.pump(fx, from.node);
        if !knows_any && !asks {
            // All is asked for already. An answer tells a slow node from a broken link.
            fx.send(from.node, &Frame::Got(Vec::new()));
        }
    }

    /// A peer says that it has these.
    pub(crate) fn on_got(&mut self, fx: &mut Effects, from: Sender, ranges: &[IdRange]) {
        let was_asked = self.note_answer(from.link);
        self.end_silence(from.link, fx.now);
        let before = self.links.in_flight;
        let had_some = self.take_acknowledged(fx, from, ranges);
        if self.links.in_flight < before {
            self.note_progress(from.link, fx.now);
        }
        if let Some(questions) = self.links.questions(from.link).filter(|_| was_asked && had_some) {
            questions.in_vain += 1;
            fx.counters.haves_in_vain += 1;
        }
    }

    /// A neighbour tells which messages it has or lacks. Says whether that answers a question.
    pub(super) fn note_answer(&mut self, id: LinkId) -> bool {
        let Some(questions) = self.links.questions(id) else { return false };
        let was_asked = questions.is_open;
        if questions.note_answer() {
            // Senders wait for its messages again.
            self.store.look_again();
        }
        was_asked
    }

    /// Acknowledges all of these on the link to a peer. Says whether it got some of them without repair.
    fn take_acknowledged(&mut self, fx: &mut Effects, from: Sender, ranges: &[IdRange]) -> bool {
        let held = self.store.held();
        // Bounded by messages held: a forged range may name 2⁶⁴ − 1 ids.
        let ids: Vec<MessageId> =
            ranges.iter().flat_map(|range| held.known_in(*range)).take(IDS_PER_FRAME_MAX).collect();
        let is_up = self.links.get(from.link).is_some();
        let mut had_some = false;
        for id in ids {
            had_some |= self.time(fx.now, from.link, id);
            self.wait_no_longer(from.link, is_up, id);
        }
        // The notes take memory.
        self.evict(fx);
        had_some
    }

    /// A neighbour acknowledges a message by its id, which says how long that takes, unless the message had to be sent again:
    /// then false.
    fn time(&mut self, now: Monotonic, link: LinkId, id: MessageId) -> bool {
        let Found::Held(slot) = self.store.find(id) else { return false };
        let is_timed = |record: &Record| record.acknowledges(link) && record.repairs_sent == 0;
        let is_timed = self.store.at(slot).is_some_and(is_timed);
        // Watched copies are acknowledged before the flood brings one back.
        let is_early = self.strategy.copies_come_back() && self.links.watched > 0;
        if is_timed && !is_early {
            self.links.stop_timing(link, now, slot);
        }
        is_timed
    }

    /// Waits for no acknowledgement of a message on a link, which may be up.
    fn wait_no_longer(&mut self, link: LinkId, is_up: bool, id: MessageId) {
        let Found::Held(slot) = self.store.find(id) else { return };
        let acknowledged = self.store.update_at(slot, |record| {
            // Noted only where a copy went or may go: anybody may be made up to say this.
            if record.copies.get(link).is_none() && !(is_up && link <= record.newest_link) {
                return None;
            }
            let copies = record.copies.on(link);
            let was_in_flight = copies.is_in_flight();
            copies.ack = Ack::Settled;
            was_in_flight.then(|| record.in_flight_bytes())
        });
        if let Some(Some(bytes)) = acknowledged {
            self.acknowledge(link, bytes);
            self.owe(slot);
        }
    }

    /// A text does not get through to a peer. It is in flight no longer: the peer asks for it whenever
    /// it compares notes, and gets it ever more rarely.
    pub(super) fn on_stuck(&mut self, fx: &mut Effects, to: NodeId, id: MessageId) {
        fx.counters.messages_stuck += 1;
        fx.events.push(Event::MessageStuck { id, node: to });
        if let Some(link) = self.links.to(to).map(|record| record.link.id) {
            self.wait_no_longer(link, true, id);
        }
    }

    /// Whether the copy of a message got lost that a neighbour lacks; false while it may still arrive, `None` if it got none.
    pub(super) fn is_lost(&self, now: Monotonic, link: LinkId, id: MessageId) -> Option<bool> {
        let record = self.store.get(id)?;
        let copies =
            record.copies.get(link).filter(|copies| copies.sent > 0 || copies.received > 0)?;
        // Its own copy overtook its request.
        if copies.received > 0 {
            return Some(false);
        }
        let age = now.since(record.copied);
        Some(!self.links.get(link)?.in_flight.may_be_under_way(&self.links.paces, age))
    }

    /// A datagram came that was taken for lost: the path reorders, and so the other signs of loss mean little.
    pub(crate) fn note_reordering(&mut self) {
        self.links.watched = 0;
    }

    /// Notes how many datagrams just turned out to be lost that were sent here, or from here.
    pub(crate) fn note_losses(&mut self, now: Monotonic, lost: u64) {
        if lost == 0 {
            return;
        }
        self.links.watched = self.links.watched.saturating_add(WATCHED_AFTER_LOSS);
        // What waits for its acknowledgement is asked about sooner now.
        if self.links.in_flight > 0 {
            self.ack_due.at(now + GRAIN);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::broadcast::store::Arrival;
    use crate::datagram::wire::Rumor;
    use crate::ids::NodeId;
    use crate::node::Node;
    use crate::report::Event;
    use crate::testing::table::Table;
    use crate::time::Wall;

    const SECOND: Duration = Duration::from_secs(1);
    /// Shorter than any time after which a node asks about a message.
    const MOMENT: Duration = Duration::from_millis(20);
    const LINE: [(u32, u32); 4] = [(1, 2), (2, 3), (3, 4), (4, 5)];
    const STAR: [(u32, u32); 4] = [(1, 2), (1, 3), (1, 4), (1, 5)];

    fn in_flight(table: &mut Table) -> u64 {
        let nodes = 1..=u32::try_from(table.nodes.len()).unwrap();
        nodes.map(|node| table.nodes[node as usize - 1].as_ref().map_or(0, Node::in_flight)).sum()
    }

    #[test]
    fn a_tree_acknowledges_from_its_leaves_to_the_origin_and_nobody_asks() {
        let ways = [(2, &LINE[..1], 1), (5, &STAR, 1), (5, &STAR, 3), (5, &LINE, 1), (5, &LINE, 3)];
        for (nodes, links, origin) in ways {
            let mut table = Table::with_links(nodes, links);
            table.run(SECOND);
            // More than one frame acknowledges.
            for _ in 0..2_000 {
                table.send(origin, "banana");
            }
            table.run(MOMENT);
            let asked = table.count(|c| c.haves_sent);
            assert_eq!((in_flight(&mut table), asked), (0, 0), "{origin} of {links:?}");
        }
    }

    #[test]
    fn where_each_node_has_two_ways_copies_alone_acknowledge() {
        let mut table = Table::ring(5);
        table.run(SECOND);
        table.passes = Box::new(|_, _, frames| {
            assert!(!frames.iter().any(|frame| matches!(frame, Frame::Got(_))));
            true
        });
        for node in 1..=5 {
            table.send(node, "banana");
        }
        table.run(SECOND);
        assert_eq!(in_flight(&mut table), 0);
    }

    #[test]
    fn a_suspected_leaf_holds_up_no_acknowledgement_of_the_nodes_before_it() {
        let mut table = Table::with_links(3, &LINE[..2]);
        table.run(SECOND);
        table.kill(3);
        let suspected = Event::PeerSuspected { node: NodeId(3) };
        while table.told(|_, event| *event == suspected) == 0 {
            table.run(MOMENT);
        }
        table.send(1, "banana");
        table.run(MOMENT);
        assert_eq!(table.node(1).in_flight(), 0);
    }

    #[test]
    fn an_acknowledgement_that_is_lost_is_asked_for() {
        let mut table = Table::with_links(2, &LINE[..1]);
        table.run(SECOND);
        let mut lost = 0;
        table.passes = Box::new(move |_, _, frames| {
            let acknowledges = frames.iter().any(|frame| matches!(frame, Frame::Got(_)));
            lost += u32::from(acknowledges);
            !acknowledges || lost > 1
        });
        table.send(1, "banana");
        table.run(MOMENT);
        assert_eq!(table.node(1).in_flight(), 1);
        table.run(SECOND);
        assert_eq!((table.node(1).in_flight(), table.count(|c| c.haves_sent)), (0, 1));
    }

    #[test]
    fn acknowledgements_from_made_up_senders_take_no_memory() {
        let mut table = Table::ring(3);
        table.run(SECOND);
        let id = table.send(1, "banana");
        table.run(SECOND);
        let bytes = table.node(1).status().retained_bytes;
        for sender in 10..4_010 {
            table.feed(1, sender, &[Frame::Got(vec![IdRange::one(id)])]);
        }
        assert_eq!(table.node(1).status().retained_bytes, bytes);
    }

    /// Messages that a node fetched went over none of its links.
    #[test]
    fn acknowledgements_of_messages_that_were_fetched_stay_within_the_limit_of_bytes() {
        let mut table = Table::with_links(5, &STAR);
        table.run(SECOND);
        let (id, sent_at, payload) = (MessageId::new(9, 1, 1), Wall(1), &b"banana"[..]);
        let rumor = Rumor { id, sent_at, relays: 1, repaired: true, hops: 1, path: &[9], payload };
        for sequence in 1..=100 {
            let rumor = Rumor { id: MessageId { sequence, ..id }, ..rumor };
            let (received_at, arrived, newest_link) = (Wall(1), Monotonic(1), LinkId(4));
            let arrival = Arrival { rumor, received_at, arrived, newest_link };
            table.node(1).broadcast.store.insert(&arrival, Default::default());
        }
        let all = IdRange { more: 99, ..IdRange::one(id) };
        let bytes = table.node(1).broadcast.store.bytes;
        Arc::make_mut(&mut table.node(1).fx.config.limits).retained_bytes_max = bytes;
        for neighbour in 2..=5 {
            table.feed(1, neighbour, &[Frame::Got(vec![all])]);
        }
        assert!(table.node(1).broadcast.store.bytes <= bytes);
    }
}
