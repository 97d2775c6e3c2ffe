//! **A hole never costs the messages behind it.** If nobody can supply a missing message, the node
//! gives it up before the store evicts those that wait for it, whatever the gap timeout.
//!
//! Say a node returns from an outage that outlasted the retention by 5,000 messages. It fetches the
//! other 100,000 in a second, and the stream goes on. If it waited 5 s for the first 5,000, the stream
//! would evict what it has fetched, and its followers would lose that too.
//!
//! There may be no time for a whole search then. So as soon as much waits behind a hole that nobody
//! offers, the node makes an *inquiry*: it asks at once, and takes a short silence for an answer.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::broadcast::Broadcast;
use crate::broadcast::ledger::Entry;
use crate::broadcast::store::{Usage, held_back_share};
use crate::config::NodeOptions;
use crate::effects::Effects;
use crate::ids::link::LinkState;
use crate::ids::set::IdRange;
use crate::ids::{MessageId, NodeId, Origin};
use crate::time::Monotonic;

/// The store is checked whenever this fraction of the retention has arrived.
const CHECK_DIVISOR: u64 = 64;
/// The rounds of a search after which silence counts as an answer. If a peer has evicted the
/// message, eight RTTs are enough.
const SILENT_ROUNDS: u32 = 4;

#[derive(Debug, Default)]
pub(super) struct EarlyGaps {
    /// All that had arrived at the last check.
    checked: Usage,
    /// Whether the next arrival ends a wait, and so must be checked at once.
    is_urgent: bool,
    /// The first awaited id of each recent *coming* answer, and until when that answer holds.
    coming: BTreeMap<MessageId, Monotonic>,
    inquiries: BTreeMap<Origin, Inquiry>,
}

/// Since when the node has asked for a sender's holes, which it may have found one after another.
#[derive(Debug, Default)]
struct Inquiry {
    /// For the last id of each question that named new holes, when it was asked.
    asked_at: BTreeMap<u64, Monotonic>,
    /// The first message that the holes held back at the last check.
    first_held: Option<MessageId>,
}

impl Inquiry {
    /// Notes that the holes without an offer now lie between these sequence numbers.
    fn update(&mut self, now: Monotonic, first: u64, last: u64) {
        let since = self.asked_at.range(last..).next().map_or(now, |(_, at)| *at);
        self.asked_at.retain(|sequence, _| (first..last).contains(sequence));
        self.asked_at.insert(last, since);
    }

    /// Forgets the questions for the holes from this sequence number on, which have been answered.
    /// Returns whether there were any.
    fn on_answer(&mut self, first: u64) -> bool {
        let answered = self.asked_at.split_off(&first);
        let Some(since) = answered.values().next() else { return false };
        self.asked_at.entry(first - 1).or_insert(*since);
        true
    }

    /// Returns the last sequence number that had been asked for by this time, or 0.
    fn last_asked_by(&self, time: Monotonic) -> u64 {
        self.asked_at.iter().rfind(|(_, at)| **at <= time).map_or(0, |(sequence, _)| *sequence)
    }
}

impl Broadcast {
    /// Notes that a peer holds these messages. That ends the silence even if the offer is gone by the
    /// next check, as when the peer declines a request because a copy may be on its way.
    pub(super) fn on_held(&mut self, range: IdRange) {
        let awaited =
            self.store.ledger.awaited(range.origin, range.first, range.first + range.more).next();

        let search = self.search.get_or_insert_default();
        let inquiry = search.early_gaps.inquiries.get_mut(&range.origin);
        if awaited.zip(inquiry).is_some_and(|(ids, inquiry)| inquiry.on_answer(ids.first)) {
            // The next silence must follow a new question.
            search.allow_question(range);
        }
    }

    /// Notes that a peer expects these messages, and will relay them.
    pub(super) fn on_coming(&mut self, fx: &Effects, range: IdRange) {
        let until = fx.now + self.silence_time(fx);
        let awaited =
            self.store.ledger.awaited(range.origin, range.first, range.first + range.more).next();

        let coming = &mut self.search.get_or_insert_default().early_gaps.coming;
        if let Some(ids) = awaited
            && coming.len() < fx.config.limits.ledger_max()
        {
            coming.insert(ids.first_id(), until);
        }
    }

    /// Call this after messages have been stored.
    pub(in crate::broadcast) fn check_room_behind_holes(&mut self, fx: &mut Effects) {
        if self.store.ledger.waiting_since().is_none() {
            return;
        }

        let early_gaps = &self.search.get_or_insert_default().early_gaps;
        let arrived = self.store.arrived() - early_gaps.checked;
        let interval = Usage::fraction(&fx.config.limits, CHECK_DIVISOR);
        if arrived.exceeds(interval) || (early_gaps.is_urgent && arrived.messages > 0) {
            self.give_up_costly_holes(fx);
        }
    }

    /// Gives up the lost messages that hold back endangered ones. Call this in each round of the search.
    pub(super) fn give_up_costly_holes(&mut self, fx: &mut Effects) {
        let overrun = self.overrun_holes(fx);
        let lost = self.inquire(fx);
        let early_gaps = &mut self.search.get_or_insert_default().early_gaps;
        let has_arrivals = self.store.arrived().messages > early_gaps.checked.messages;
        early_gaps.checked = self.store.arrived();
        early_gaps.is_urgent = false;
        if lost.is_empty() {
            return;
        }

        let limits = &fx.config.limits;
        let mut unprotected = self.store.held_back_above(held_back_share(limits));
        unprotected.retain(|first| lost.contains_key(&first.origin));
        if self.store.is_any_near_eviction(limits, &unprotected) {
            // Without arrivals, nothing is evicted. A holder may then still return in time, unless
            // the message is so old that a peer has evicted it.
            early_gaps.is_urgent = !has_arrivals;
            for MessageId { origin, .. } in unprotected {
                let limit =
                    if has_arrivals { u64::MAX } else { self.store.ledger.last_evicted(origin) };
                self.give_up_early(origin, lost[&origin].min(limit));
            }
        }

        for MessageId { origin, sequence } in overrun {
            if let Some(last) = lost.get(&origin) {
                self.give_up_early(origin, sequence.min(*last));
            }
        }

        if let Some(age_max) = self.retention_age() {
            let time_to_read = (age_max / 4).min(NodeOptions::DEFAULT.gap_timeout);
            for MessageId { origin, .. } in
                self.store.held_back_beyond(fx.now, age_max - time_to_read)
            {
                self.give_up_early(origin, lost.get(&origin).copied().unwrap_or(0));
            }
        }
    }

    /// Returns the last hole with a long silence of each sender that has just lost a held-back message.
    /// A burst can pass the danger between two checks, and leave only protected messages.
    fn overrun_holes(&self, fx: &Effects) -> Vec<MessageId> {
        let inquiries = self.search.iter().flat_map(|search| search.early_gaps.inquiries.values());
        let overrun = inquiries.filter_map(|inquiry| {
            let first = inquiry.first_held.filter(|id| self.store.get(*id).is_none())?;
            let sequence = inquiry.last_asked_by(fx.now - self.silence_time(fx));
            self.store.ledger.awaits_up_to(first).then_some(MessageId { sequence, ..first })
        });
        overrun.collect()
    }

    fn give_up_early(&mut self, origin: Origin, last: u64) {
        self.store.ledger.give_up(origin, last);
        self.recovery.repair.may_request = true;
    }

    /// Inquires about the senders whose held-back messages have used half of their room or time.
    /// Returns up to which sequence number the awaited messages of each are lost, if any are.
    fn inquire(&mut self, fx: &mut Effects) -> BTreeMap<Origin, u64> {
        let early_gaps = &mut self.search.get_or_insert_default().early_gaps;
        early_gaps.coming.retain(|_, until| fx.now < *until);
        let mut earlier = std::mem::take(&mut early_gaps.inquiries);

        let mut firsts = self.store.held_back_above(held_back_share(&fx.config.limits) / 2);
        if let Some(age_max) = self.retention_age() {
            firsts.extend(self.store.held_back_beyond(fx.now, age_max / 2));
        }
        let firsts: BTreeSet<MessageId> = firsts.into_iter().collect();

        let mut sought = Vec::new();
        let mut lost = BTreeMap::new();

        for first in firsts {
            let origin = first.origin;
            let holes = self.unoffered_holes(fx, origin);
            let Some(last) = holes.last().and_then(IdRange::last) else { continue };
            let mut inquiry = earlier.remove(&origin).unwrap_or_default();
            inquiry.update(fx.now, holes[0].first, last);
            inquiry.first_held = Some(first);
            let last_lost = self.last_lost(fx, origin, &inquiry);
            self.search.get_or_insert_default().early_gaps.inquiries.insert(origin, inquiry);

            if last_lost >= holes[0].first {
                lost.insert(origin, last_lost);
            }
            if last_lost < last {
                sought.push(holes);
            }
        }

        self.ask_now(fx, sought);
        if self.may_answer_be_queued(fx) { BTreeMap::new() } else { lost }
    }

    /// Returns a sender's holes that hold back a stored message, as far as the first missing message
    /// that a peer offers.
    fn unoffered_holes(&self, fx: &Effects, origin: Origin) -> Vec<IdRange> {
        let ledger = &self.store.ledger;
        let last_held = ledger.entry(origin).and_then(Entry::last_held).unwrap_or(0);

        let mut holes = Vec::new();
        for hole in ledger.awaited(origin, 1, last_held) {
            if let Some(offered) = self.first_valid_offer(fx, hole) {
                holes.extend(IdRange::between(hole.first - 1, offered));
                break;
            }
            holes.push(hole);
        }
        holes
    }

    /// Returns the first id in `range` that a peer offers, unless the request for it is ignored.
    fn first_valid_offer(&self, fx: &Effects, mut range: IdRange) -> Option<MessageId> {
        loop {
            let offered =
                self.first_offered_by(fx, range, |node| self.may_be_reachable(fx, node))?;
            if !self.is_request_ignored(fx, offered.first_id()) {
                return Some(offered.first_id());
            }

            let more = range.more.checked_sub(offered.first - range.first + 1)?;
            range = IdRange { first: offered.first + 1, more, ..range };
        }
    }

    /// Whether a live neighbour has neither answered a request nor confirmed its offer for half a gap
    /// timeout. It may have evicted the message, and its refusal may have been lost.
    fn is_request_ignored(&self, fx: &Effects, id: MessageId) -> bool {
        let Some(wanted) = self.recovery.repair.wanted.get(&id) else { return false };
        let confirmed_at = self.confirmed_at(wanted.asked, id).unwrap_or_default();

        fx.now.since(wanted.first_requested.max(confirmed_at)) > self.search_time(fx) / 2
            && self.links.to(wanted.asked).is_some_and(|it| it.link.state == LinkState::Alive)
            && !self.store.is_arriving(id)
            // Otherwise no search asks for a confirmation.
            && fx.config.spreading.repair
            && self.store.ledger.awaits_few_senders()
    }

    /// Returns up to which sequence number the inquiry about a sender has failed so far.
    fn last_lost(&self, fx: &Effects, origin: Origin, inquiry: &Inquiry) -> u64 {
        let briefly = inquiry.last_asked_by(fx.now - self.gap_timeout_min(fx));
        let at_length = inquiry.last_asked_by(fx.now - self.silence_time(fx));
        let unanswered = at_length.max(briefly.min(self.store.ledger.last_evicted(origin)));

        // An answer stands for the later messages too, also once its first one has arrived.
        let ids = MessageId { origin, sequence: 0 }..=MessageId { origin, sequence: unanswered };
        let first_coming =
            self.search.as_ref().and_then(|it| it.early_gaps.coming.range(ids).next());
        first_coming.map_or(unanswered, |(id, _)| id.sequence - 1)
    }

    /// A suspected neighbour counts, because load can cause a false suspicion.
    fn may_be_reachable(&self, fx: &Effects, node: NodeId) -> bool {
        let heard_at = fx.sessions.heard_at(node);
        self.links.to(node).is_some()
            || heard_at.is_some_and(|at| fx.now.since(at) < fx.config.timing.suspect_after)
    }

    fn silence_time(&self, fx: &Effects) -> Duration {
        (self.round(fx) * SILENT_ROUNDS).max(self.gap_timeout_min(fx))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_hole_counts_from_its_own_first_question() {
        let mut inquiry = Inquiry::default();
        inquiry.update(Monotonic(1), 1, 86);
        inquiry.update(Monotonic(2), 1, 266);
        assert_eq!([0, 1, 2].map(|time| inquiry.last_asked_by(Monotonic(time))), [0, 86, 266]);

        // A peer offers message 100, and then turns out to lack it.
        inquiry.update(Monotonic(3), 1, 99);
        inquiry.update(Monotonic(4), 1, 266);
        assert_eq!([1, 3, 4].map(|time| inquiry.last_asked_by(Monotonic(time))), [86, 99, 266]);
    }

    #[test]
    fn answer_restarts_the_inquiry_from_its_first_id() {
        let mut inquiry = Inquiry::default();
        inquiry.update(Monotonic(1), 1, 266);
        assert!(inquiry.on_answer(100));
        inquiry.update(Monotonic(2), 1, 266);
        assert_eq!([1, 2].map(|time| inquiry.last_asked_by(Monotonic(time))), [99, 266]);
    }
}
