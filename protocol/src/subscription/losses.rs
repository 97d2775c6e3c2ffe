//! Decides which of a subscription's gaps are *losses*, and which are history from before its time.

use super::STEPS_MAX;
use crate::broadcast::ledger::Moment;
use crate::broadcast::store::{Record, Store};
use crate::ids::MessageId;
use crate::ids::set::IdRange;
use crate::report::delivery::{Gap, Stamp};
use crate::time::Now;

/// Since when a consumer has been following.
#[derive(Clone, Copy, Debug, Default)]
pub(super) enum Since {
    /// It reads from the beginning, and has yet to get its first batch.
    #[default]
    New,
    /// Its first batch, at this version of the ledger.
    FirstBatch(Moment, u64),
    /// It has resumed a cursor whose newest message has this stamp, at this moment.
    Stamp(Stamp, Moment),
    /// It skips all history, so each gap is a loss.
    Start,
}

#[derive(Debug, Default)]
pub(crate) struct Losses {
    pub(super) since: Since,
    uncounted: Vec<IdRange>,
}

impl Losses {
    pub(crate) fn take(&mut self) -> Vec<IdRange> {
        std::mem::take(&mut self.uncounted)
    }

    pub(super) fn on_gap(&mut self, now: Now, store: &Store, gap: Gap) {
        // A driver need not take them.
        if self.uncounted.len() < STEPS_MAX && self.is_loss(now, store, gap) {
            let more = gap.last.sequence - gap.first.sequence;
            self.uncounted.push(IdRange { more, ..IdRange::one(gap.first) });
        }
    }

    fn is_loss(&self, now: Now, store: &Store, Gap { first, last, .. }: Gap) -> bool {
        let was_here = store.known().contains(first);
        // A retained value outlives the history after it.
        let previous = store.get(MessageId { sequence: first.sequence.saturating_sub(1), ..first });
        let is_value = |record: &Record| record.first_copy().retained().is_some();
        let follows_value = previous.is_some_and(is_value);

        match (self.since, store.ledger.entry(first.origin)) {
            (Since::New, _) => false,
            (Since::Start, _) | (_, None) => true,
            // A new consumer that resumes for each batch gets the history of a node that has just
            // joined in a later batch. That gap begins at 1, and is older than what it has read.
            (Since::Stamp(stamp, began), Some(sender)) => {
                // After a wrong clock, stamps run ahead of send times.
                let is_new = store.known().contains(last)
                    && store.last_sent_before(began, now, last).is_none();
                let is_after_cursor = sender.date.sent_at.0 >= stamp.time;
                if follows_value {
                    // The values that outlive their history come first, and each shares its batch
                    // with the gap after it. So a consumer that has read this value, or has got beyond
                    // such values, was following before these messages were evicted.
                    let has_read_value = previous.is_some_and(|value| value.stamp() <= stamp.time);
                    let is_beyond_values = !store.get(stamp.id).is_some_and(is_value);
                    is_new
                        || (is_after_cursor && (is_beyond_values || (was_here && has_read_value)))
                } else {
                    is_new || is_after_cursor || was_here || first.sequence > 1
                }
            }
            (Since::FirstBatch(began, version), Some(sender)) => {
                let is_new = store.last_sent_before(began, now, last).is_none();
                sender.version > version && (is_new || (was_here && !follows_value))
            }
        }
    }
}
