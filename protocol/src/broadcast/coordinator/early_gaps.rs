//! **A hole never costs the messages behind it.** If nobody can supply a missing message, the node
//! gives it up before the store evicts those that wait for it, whatever the gap timeout.
//!
//! Say a node returns from an outage that outlasted the retention by 5,000 messages. It fetches the
//! other 100,000 in a second, and the stream goes on. If it waited 5 s for the first 5,000, the stream
//! would evict what it has fetched, and its followers would lose that too.
//!
//! There may be no time for a whole search. So a message counts as lost if no peer offers it or has
//! said that it is coming, and either a peer has evicted it or a few questions have had no answer.

use std::collections::BTreeMap;
use std::time::Duration;

use super::Broadcast;
use crate::broadcast::store::Usage;
use crate::config::DeliveryOptions;
use crate::effects::Effects;
use crate::ids::set::IdRange;
use crate::ids::{MessageId, NodeId, Origin};
use crate::time::Monotonic;

/// The store is checked whenever this fraction of the retention has arrived, and in each round.
const CHECK_DIVISOR: u64 = 64;
/// The rounds of a search after which silence counts as an answer.
const SILENT_ROUNDS: u32 = 4;

#[derive(Debug, Default)]
pub(super) struct EarlyGaps {
    /// All that had arrived at the last check.
    checked: Usage,
    /// The first awaited id of each recent *coming* answer, and until when that answer holds.
    coming: BTreeMap<MessageId, Monotonic>,
}

impl Broadcast {
    /// Notes that a peer expects these messages, and will relay them.
    pub(super) fn on_coming(&mut self, fx: &Effects, range: IdRange) {
        let until = fx.now + self.silence_time(fx) * 2;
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
    pub(super) fn check_room_behind_holes(&mut self, fx: &Effects) {
        if self.store.ledger.waiting_since().is_some() {
            let checked = self.search.get_or_insert_default().early_gaps.checked;
            let interval = Usage::fraction(&fx.config.limits, CHECK_DIVISOR);
            if (self.store.arrived() - checked).exceeds(interval) {
                self.give_up_costly_holes(fx);
            }
        }
    }

    /// Gives up the lost messages that hold back endangered ones.
    pub(super) fn give_up_costly_holes(&mut self, fx: &Effects) {
        let early_gaps = &mut self.search.get_or_insert_default().early_gaps;
        early_gaps.checked = self.store.arrived();
        early_gaps.coming.retain(|_, until| fx.now < *until);

        let quiet = self.store.ledger.last_quiet(fx.now - self.silence_time(fx));
        let lost: BTreeMap<Origin, u64> =
            quiet.filter_map(|id| Some((id.origin, self.last_lost(fx, id)?))).collect();
        if lost.is_empty() {
            return;
        }

        let mut endangered = self.store.crowded_senders(&fx.config.limits);
        if let Some(age_max) = self.retention_age() {
            let time_to_read = (age_max / 4).min(DeliveryOptions::default().gap_timeout);
            endangered.extend(self.store.senders_held_back_beyond(fx.now, age_max - time_to_read));
        }

        for origin in endangered {
            if let Some(last) = lost.get(&origin) {
                self.store.ledger.give_up(origin, *last);
                self.recovery.repair.may_request = true;
            }
        }
    }

    /// Returns up to which sequence number nobody can supply a sender's awaited messages, if there
    /// are any. Searches have had no answer for those up to `quiet`.
    fn last_lost(&self, fx: &Effects, quiet: MessageId) -> Option<u64> {
        let ledger = &self.store.ledger;
        let entry = ledger.entry(quiet.origin)?;
        let search = self.search.as_ref()?;

        let last_unanswered = match search.isolated_since {
            Some(since) if fx.now.since(since) >= self.silence_time(fx) => entry.highest,
            _ if self.may_answer_be_queued(fx) => 0,
            _ => quiet.sequence,
        };
        // A hole after the last stored message holds back nothing.
        let last = last_unanswered.max(entry.date.sequence).min(entry.last_held()?);

        let mut last_lost = None;
        for hole in ledger.awaited(quiet.origin, 1, last) {
            let offered = self.first_offered_by(fx, hole, |node| self.may_be_reachable(fx, node));
            let coming = search.early_gaps.coming.range(hole.first_id()..=hole.last_id()?).next();
            let supplied =
                offered.map(|ids| ids.first).into_iter().chain(coming.map(|(id, _)| id.sequence));
            match supplied.min() {
                Some(first) if first == hole.first => break,
                Some(first) => return Some(first - 1),
                None => last_lost = hole.last(),
            }
        }
        last_lost
    }

    /// A suspected neighbour counts, because load can cause a false suspicion.
    fn may_be_reachable(&self, fx: &Effects, node: NodeId) -> bool {
        let heard_at = fx.sessions.heard_at(node);
        self.links.to(node).is_some()
            || heard_at.is_some_and(|at| fx.now.since(at) < fx.config.timing.suspect_after)
    }

    fn silence_time(&self, fx: &Effects) -> Duration {
        self.strategy_delay(fx) + self.round(fx) * SILENT_ROUNDS
    }
}
