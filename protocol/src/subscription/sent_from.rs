//! Decides which messages precede a [`StartAt::Time`](super::StartAt::Time).
//!
//! The sender's clock decides. But a message that was fresh when it arrived, well after that time, is
//! new whatever that clock says. Otherwise a host whose clock is behind would be skipped for ever.

use std::time::Duration;

use crate::broadcast::history::{Run, Saved};
use crate::broadcast::store::Store;
use crate::ids::MessageId;
use crate::ids::set::IdRange;
use crate::time::{Now, Wall};

/// By how much this node's dating of a message may be late.
pub(super) const DATING_ERROR_MAX: Duration = Duration::from_secs(60);

#[derive(Clone, Copy, Debug)]
pub(super) struct SentFrom(pub(super) Wall);

impl SentFrom {
    /// `born` is the send time by this node's clock.
    fn follows(self, sent_at: Wall, born: Wall) -> bool {
        sent_at < self.0 && born - DATING_ERROR_MAX < self.0
    }

    #[inline]
    pub(super) fn follows_message(self, message: &Saved<'_>) -> bool {
        self.follows(message.rumor.sent_at, message.born())
    }

    /// A stamp is never below the send time.
    pub(super) fn follows_run(self, run: &Run) -> bool {
        self.follows(Wall(run.last_stamp), run.newest)
    }

    /// For a message that is not held, returns a sequence number up to which its sender's messages are
    /// known to precede the time, unless that would be below `id`.
    pub(super) fn last_before(self, now: Now, store: &Store, id: MessageId) -> Option<u64> {
        let date = store.ledger.entry(id.origin)?.date;
        let born = now.wall - Duration::from_millis(date.age_ms(now.monotonic));
        let evicted = self.follows(date.sent_at, born).then_some(date.sequence);

        let next_held = store.held().common_with(IdRange::starting_at(id)).next();
        let is_old = |ids: &IdRange| {
            store.get(ids.first_id()).is_some_and(|it| self.follows_message(&it.as_saved()))
        };
        let held = next_held.filter(is_old).map(|ids| ids.first - 1);

        evicted
            .max(held)
            .max(self.last_on_disk_before(store, id))
            .filter(|last| *last >= id.sequence)
    }

    fn last_on_disk_before(self, store: &Store, id: MessageId) -> Option<u64> {
        let history = store.ledger.history.as_deref()?;
        let by_run = history.run_from(id).and_then(|run| match self.follows_run(run) {
            true => run.ids.last(),
            false if run.is_cut => None,
            false => self.follows(Wall(run.first_stamp), run.oldest).then(|| run.ids.first - 1),
        });

        let date = history.dates.get(&id.origin).filter(|date| date.time < self.0);
        by_run.max(date.map(|date| date.last))
    }
}
