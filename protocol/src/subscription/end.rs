//! Ends a subscription once it has read everything up to an [`EndAt`].
//!
//! When that time has passed and the node lacks nothing that it could fetch, each sender's highest id
//! becomes its *mark*. The subscription reads no further, and ends when its cursor has passed all marks.
//! Skipped messages move the cursor too, so a rare topic ends as soon as a busy one.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::sent_from::{DATING_ERROR_MAX, SentFrom};
use super::{Next, Position, Subscription, Wait};
use crate::broadcast::history::Saved;
use crate::broadcast::store::Store;
use crate::ids::{MessageId, Origin};
use crate::time::{Monotonic, Now, Wall};

/// How long after an [`EndAt::Time`] the marks are taken, so that messages in transit have arrived.
const TRANSIT_TIME: Duration = Duration::from_secs(1);
/// How often a waiting subscription checks whether it can take its marks.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// Where a subscription ends. Either end waits until the node has caught up and fetched its history.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum EndAt {
    /// After the messages that the node knows of by then, whatever their senders' clocks say.
    Now,
    /// After the messages whose [`sent_at`](crate::Message::sent_at) precedes this time, which may be
    /// in the future. If a sender's clock is over a minute off, the node's own clock decides.
    Time(Wall),
}

#[derive(Debug)]
pub(super) struct End {
    at: EndAt,
    check_at: Monotonic,
    /// The last sequence number to read of each sender; `None` until the marks are taken.
    marks: Option<BTreeMap<Origin, u64>>,
    /// The senders whose mark the cursor may not have passed.
    unread: Vec<Origin>,
    is_reported: bool,
}

impl End {
    /// Whether a message was sent too late. Those of a right clock are exactly the ones with which a
    /// [`StartAt::Time`](super::StartAt::Time) begins.
    pub(super) fn excludes(&self, message: &Saved<'_>) -> bool {
        let EndAt::Time(time) = self.at else { return false };
        let born = message.born();
        let is_clock_ahead = message.rumor.sent_at.since(born) > DATING_ERROR_MAX;
        if is_clock_ahead { born >= time } else { !SentFrom(time).follows_message(message) }
    }

    /// Whether this message is so late that all further ones of its sender are excluded too.
    fn is_long_before(&self, store: &Store, id: MessageId) -> bool {
        let EndAt::Time(time) = self.at else { return false };
        let on_disk = || {
            let run = store.ledger.history.as_ref()?.run_from(id)?;
            let born = if run.ids.last_id() == Some(id) { run.newest } else { run.oldest };
            (run.ids.first <= id.sequence).then_some(born)
        };
        let born = store.get(id).map(|record| record.as_saved().born()).or_else(on_disk);
        born.is_some_and(|born| born.since(time) > DATING_ERROR_MAX)
    }
}

impl Subscription {
    /// Gives the subscription an end, which [`Batch::is_last`](super::Batch::is_last) reports. Call it
    /// before the first read. A subscription to retained values has no end.
    pub fn end_at(&mut self, at: EndAt) {
        let check_at = Monotonic(0);
        let end = End { at, check_at, marks: None, unread: Vec::new(), is_reported: false };
        self.end = Some(Box::new(end));
    }

    /// Returns when to read again, even if the node has had no input by then.
    #[must_use]
    pub fn deadline(&self) -> Option<Monotonic> {
        self.end.as_ref().filter(|end| !end.is_reported).map(|end| end.check_at)
    }

    /// Takes the marks, if the time has come and the node `has_fetched_all`.
    pub(crate) fn look_for_end(
        &mut self,
        now: Now,
        store: &Store,
        has_fetched_all: impl FnOnce() -> bool,
    ) {
        let Some(end) = self.end.as_mut().filter(|end| end.check_at <= now.monotonic) else {
            return;
        };
        end.check_at = now.monotonic + CHECK_INTERVAL;

        let has_come = match end.at {
            EndAt::Now => true,
            EndAt::Time(time) => now.wall.since(time) >= TRANSIT_TIME,
        };
        if end.marks.is_none() && has_come && has_fetched_all() {
            let marks = store.ledger.entries().map(|(origin, entry)| (origin, entry.highest));
            end.unread = end.marks.insert(marks.collect()).keys().copied().collect();
        }
    }

    /// Returns the last sequence number of a sender that may be read.
    #[inline]
    pub(super) fn mark(&self, origin: Origin) -> u64 {
        let marks = self.end.as_ref().and_then(|end| end.marks.as_ref());
        marks.map_or(u64::MAX, |marks| marks.get(&origin).copied().unwrap_or(0))
    }

    /// Like [`Subscription::next_of`], but not beyond the end.
    pub(super) fn next_before_end(
        &self,
        now: Now,
        store: &Store,
        origin: Origin,
    ) -> Result<Next, Wait> {
        let Some(end) = &self.end else { return self.next_of(now, store, origin) };
        let read = self.last_read(origin);
        let mark = self.mark(origin).min(highest(store, origin));
        if mark <= read {
            return Err(Wait::Message);
        }
        if read > 0 && end.is_long_before(store, MessageId { origin, sequence: read }) {
            return Ok(Next::Skip { last: MessageId { origin, sequence: mark } });
        }

        self.next_of(now, store, origin).map(|next| match next {
            Next::Gap { first, last } => Next::Gap { first, last: last.min(mark) },
            next => next,
        })
    }

    /// Returns the position that reports the end, once the cursor has passed all marks.
    pub(super) fn take_end(&mut self, store: &Store) -> Option<Position> {
        loop {
            let end = self.end.as_ref().filter(|end| end.marks.is_some() && !end.is_reported)?;
            let Some(&origin) = end.unread.last() else { break };
            if self.last_read(origin) < self.mark(origin).min(highest(store, origin)) {
                self.mark_predecessors(store);
                return None;
            }
            self.end.as_mut()?.unread.pop();
        }

        self.end.as_mut()?.is_reported = true;
        Some(Position::END)
    }

    /// Extends the marks to the messages that hold back a marked one. A successor that arrives after
    /// the marks were taken may name a predecessor that was unknown then.
    fn mark_predecessors(&mut self, store: &Store) {
        let Some(end) = self.end.as_ref().filter(|_| self.pending.is_empty()) else { return };
        let stored = end.unread.iter().flat_map(|origin| store.ledger.successors_of(*origin));
        let saved = self.replayer.iter().flat_map(|replayer| replayer.successors());
        let is_blocking = |(id, last): &(MessageId, MessageId)| {
            id.sequence <= self.mark(id.origin) && self.mark(last.origin) < last.sequence
        };

        for (_, last) in Vec::from_iter(stored.chain(saved).filter(is_blocking)) {
            if let Some(End { marks: Some(marks), unread, .. }) = self.end.as_deref_mut() {
                marks.insert(last.origin, last.sequence);
                unread.push(last.origin);
                self.pending.insert(last.origin);
            }
        }
    }

    fn last_read(&self, origin: Origin) -> u64 {
        self.cursor.get(origin).map_or(0, |position| position.id.sequence)
    }
}

/// It is 0 for a sender that the node has forgotten, which an unnamed gap reports.
fn highest(store: &Store, origin: Origin) -> u64 {
    store.ledger.entry(origin).map_or(0, |entry| entry.highest)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::datagram::frame::Rumor;

    #[test]
    fn the_nodes_clock_overrules_a_wrong_one() {
        let seconds = |seconds: u64| Wall(seconds * 1_000_000_000);
        let mut subscription = Subscription::default();
        subscription.end_at(EndAt::Time(seconds(5_000)));
        let excludes = |sent_at, received_at| {
            let rumor = Rumor {
                id: MessageId::new(1, 1, 1),
                sent_at: seconds(sent_at),
                relays: 1,
                repaired: false,
                hops: 1,
                path: &[],
                payload: b"x",
                annotation: &[],
            };
            let message = Saved { rumor, received_at: seconds(received_at), flags: 0 };
            subscription.end.as_ref().unwrap().excludes(&message)
        };

        assert!(!excludes(4_999, 5_001) && excludes(5_000, 4_999));
        assert!(!excludes(8_599, 4_999) && excludes(8_601, 5_001), "an hour ahead");
        assert!(!excludes(1_399, 4_999) && excludes(1_500, 5_100), "an hour behind");
    }
}
