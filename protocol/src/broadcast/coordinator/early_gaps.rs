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

use super::Broadcast;
use crate::broadcast::ledger::Entry;
use crate::broadcast::store::{Usage, held_back_share};
use crate::config::DeliveryOptions;
use crate::effects::Effects;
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
    /// The first awaited id of each recent *coming* answer, and until when that answer holds.
    coming: BTreeMap<MessageId, Monotonic>,
    inquiries: BTreeMap<Origin, Inquiry>,
}

/// No peer has offered a sender's awaited messages up to `last`, `since` the node first asked.
#[derive(Clone, Copy, Debug)]
struct Inquiry {
    last: u64,
    since: Monotonic,
}

impl Broadcast {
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

    /// Call this after messages have been stored. Without arrivals, nothing is evicted for room.
    pub(super) fn check_room_behind_holes(&mut self, fx: &mut Effects) {
        if self.store.ledger.waiting_since().is_none() {
            return;
        }
        let checked = &mut self.search.get_or_insert_default().early_gaps.checked;
        if !(self.store.arrived() - *checked)
            .exceeds(Usage::fraction(&fx.config.limits, CHECK_DIVISOR))
        {
            return;
        }
        *checked = self.store.arrived();

        let lost = self.inquire(fx);
        if !lost.is_empty() {
            let limits = &fx.config.limits;
            let unprotected = self.store.held_back_above(held_back_share(limits));
            if self.store.is_any_near_eviction(limits, &unprotected) {
                self.give_up_lost(&lost, unprotected);
            }
        }
    }

    /// Call this in each round of the search. It also keeps the inquiries going.
    pub(super) fn check_age_behind_holes(&mut self, fx: &mut Effects) {
        let lost = self.inquire(fx);
        if let Some(age_max) = self.retention_age() {
            let time_to_read = (age_max / 4).min(DeliveryOptions::default().gap_timeout);
            self.give_up_lost(&lost, self.store.held_back_beyond(fx.now, age_max - time_to_read));
        }
    }

    /// Gives up the `lost` messages that hold back `endangered` ones.
    fn give_up_lost(&mut self, lost: &BTreeMap<Origin, u64>, endangered: Vec<MessageId>) {
        for MessageId { origin, .. } in endangered {
            if let Some(last) = lost.get(&origin) {
                self.store.ledger.give_up(origin, *last);
                self.recovery.repair.may_request = true;
            }
        }
    }

    /// Inquires about the senders whose held-back messages have used half of their room or time.
    /// Returns up to which sequence number the awaited messages of each are lost, if any are.
    fn inquire(&mut self, fx: &mut Effects) -> BTreeMap<Origin, u64> {
        let early_gaps = &mut self.search.get_or_insert_default().early_gaps;
        early_gaps.coming.retain(|_, until| fx.now < *until);
        let earlier = std::mem::take(&mut early_gaps.inquiries);

        let mut firsts = self.store.held_back_above(held_back_share(&fx.config.limits) / 2);
        if let Some(age_max) = self.retention_age() {
            firsts.extend(self.store.held_back_beyond(fx.now, age_max / 2));
        }
        let senders: BTreeSet<Origin> = firsts.iter().map(|first| first.origin).collect();

        let mut sought = Vec::new();
        let mut lost = BTreeMap::new();

        for origin in senders {
            let holes = self.unoffered_holes(fx, origin);
            let Some(last) = holes.last().and_then(IdRange::last) else { continue };
            let inquiry = match earlier.get(&origin).filter(|it| it.last >= holes[0].first) {
                Some(inquiry) => Inquiry { last: inquiry.last.min(last), ..*inquiry },
                None => Inquiry { last, since: fx.now },
            };
            self.search.get_or_insert_default().early_gaps.inquiries.insert(origin, inquiry);

            let last_lost = self.last_lost(fx, &holes, inquiry);
            if last_lost >= holes[0].first {
                lost.insert(origin, last_lost);
            }
            if last_lost < inquiry.last {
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
            if let Some(offered) =
                self.first_offered_by(fx, hole, |node| self.may_be_reachable(fx, node))
            {
                holes.extend(IdRange::between(hole.first - 1, offered.first_id()));
                break;
            }
            holes.push(hole);
        }
        holes
    }

    /// Returns up to which sequence number the inquiry about these holes has failed so far.
    fn last_lost(&self, fx: &Effects, holes: &[IdRange], inquiry: Inquiry) -> u64 {
        let silence = fx.now.since(inquiry.since);
        let unanswered = if silence >= self.silence_time(fx) {
            inquiry.last
        } else if silence >= self.gap_timeout_min(fx) {
            let entry = self.store.ledger.entry(holes[0].origin);
            entry.map_or(0, |entry| entry.date.sequence).min(inquiry.last)
        } else {
            0
        };

        let first_coming = holes.iter().find_map(|hole| {
            let coming = &self.search.as_ref()?.early_gaps.coming;
            coming.range(hole.first_id()..=hole.last_id()?).next()
        });
        first_coming.map_or(unanswered, |(id, _)| unanswered.min(id.sequence - 1))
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
