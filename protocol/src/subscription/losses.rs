//! Decides which of a subscription's gaps are *losses*, and which are history from before its time.
//!
//! If a resumed cursor has no position for a sender, a gap counts only if its messages are newer
//! than the cursor's newest stamp, by the sender's clock. The count can therefore be wrong after a
//! follower resumes from a retained value. The follower itself always gets its gaps.
//!
//! If a resumed cursor has no stamp at all, a gap counts if its messages were sent after the
//! cursor's read time.

use std::time::Duration;

use super::STEPS_MAX;
use crate::broadcast::ledger::Moment;
use crate::broadcast::misses::Misses;
use crate::broadcast::store::{Record, Store};
use crate::ids::MessageId;
use crate::ids::set::IdRange;
use crate::report::delivery::{Gap, Stamp};
use crate::time::{Now, Wall};

/// Since when a consumer has been following.
#[derive(Clone, Copy, Debug, Default)]
pub(super) enum Since {
    /// It reads from the beginning, and has yet to get its first batch.
    #[default]
    New,
    /// It has resumed a cursor that has only this read time, and has yet to get its first batch.
    ReadTime(u64),
    /// Its first batch, on both clocks, and at this version of the ledger.
    FirstBatch(Moment, Wall, u64),
    /// It has resumed a cursor whose newest message has this stamp, at this moment.
    Stamp(Stamp, Moment),
    /// It skips all history, so each gap is a loss.
    Start,
}

#[derive(Debug, Default)]
pub(crate) struct Losses {
    pub(super) since: Since,
    uncounted: Vec<IdRange>,
    /// The awaited messages at which it has stopped directly after a retained value.
    stopped_at: Vec<MessageId>,
}

impl Losses {
    pub(crate) fn is_empty(&self) -> bool {
        self.uncounted.is_empty() && self.stopped_at.is_empty()
    }

    pub(crate) fn move_to(&mut self, misses: &mut Misses) {
        self.uncounted.drain(..).for_each(|ids| misses.count(ids));
        self.stopped_at.drain(..).for_each(|id| misses.on_reader_stopped(id));
    }

    /// Notes the end of a batch, at this version of the ledger.
    pub(super) fn on_batch(&mut self, now: Now, version: u64) {
        let began = match self.since {
            Since::New => now.wall,
            Since::ReadTime(time) => Wall(time).min(now.wall),
            _ => return,
        };
        self.since = Since::FirstBatch(moment_of(began.0, now), began, version);
    }

    /// Notes that nothing can be read after the message `last` yet.
    pub(super) fn on_stopped(&mut self, store: &Store, last: MessageId) {
        let next = MessageId { sequence: last.sequence.saturating_add(1), ..last };
        if self.stopped_at.len() < STEPS_MAX
            && store.ledger.awaits_up_to(next)
            && store.get(last).is_some_and(is_value)
        {
            self.stopped_at.push(next);
        }
    }

    pub(super) fn on_gap(&mut self, now: Now, store: &Store, misses: Option<&Misses>, gap: Gap) {
        // A driver need not take them.
        if self.uncounted.len() < STEPS_MAX && self.is_loss(now, store, misses, gap) {
            let more = gap.last.sequence - gap.first.sequence;
            self.uncounted.push(IdRange { more, ..IdRange::one(gap.first) });
        }
    }

    fn is_loss(&self, now: Now, store: &Store, misses: Option<&Misses>, gap: Gap) -> bool {
        let Gap { first, last, .. } = gap;
        let was_here = store.known().contains(first);
        // A retained value outlives the history after it.
        let previous = store.get(MessageId { sequence: first.sequence.saturating_sub(1), ..first });
        let follows_value = previous.is_some_and(is_value);

        match (self.since, store.ledger.entry(first.origin)) {
            (Since::New, _) => false,
            (Since::Start, _) | (_, None) => true,
            (Since::ReadTime(time), Some(_)) => {
                store.last_sent_before(moment_of(time, now), now, last).is_none()
            }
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
                    // Only a node that has just joined yields a value before that gap is due.
                    let was_early =
                        !was_here && misses.is_some_and(|it| it.has_stopped_reader(first));
                    is_new
                        || (is_after_cursor && (is_beyond_values || (has_read_value && !was_early)))
                } else {
                    is_new || is_after_cursor || was_here || first.sequence > 1
                }
            }
            (Since::FirstBatch(began, wall, version), Some(sender)) => {
                let is_new = store.last_sent_before(began, now, last).is_none()
                    && !is_dated_by_history(now, store, last, began, wall);
                // A full history drops its oldest messages all the time, also those that it has just fetched.
                let was_missed = was_here && !follows_value && store.ledger.history.is_none();
                sender.version > version && (is_new || was_missed)
            }
        }
    }
}

/// Whether the history has a later message that was sent before `began`. While a gap waits for other
/// histories, the store evicts those that could date it.
///
/// The history's times are on the wall clock, which may have jumped since. Comparing with `wall` guards
/// against a jump forward, and comparing the age against one backward.
fn is_dated_by_history(now: Now, store: &Store, id: MessageId, began: Moment, wall: Wall) -> bool {
    let run = store.ledger.history.as_ref().and_then(|history| history.run_from(id));
    run.filter(|run| run.ids.first >= id.sequence).is_some_and(|run| {
        // A cut run still has the time of a message that it has lost.
        let sent_at = if run.is_cut { run.newest } else { run.oldest };
        sent_at < wall && moment_of(sent_at.0, now) < began
    })
}

fn moment_of(read_time: u64, now: Now) -> Moment {
    Moment::before(now.monotonic, Duration::from_nanos(now.wall.0.saturating_sub(read_time)))
}

pub(super) fn is_value(record: &Record) -> bool {
    record.first_copy().retained().is_some()
}
