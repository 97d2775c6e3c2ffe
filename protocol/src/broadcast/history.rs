//! What a node knows of its *history*: the messages on its driver's disk, which outlast their
//! eviction from memory.
//!
//! The driver writes *segments*, and says which [runs](Run) each has. It reads them only for a
//! [`Replay`], on another thread, so the node never waits for the disk.
//!
//! A message that is known to exist, and is neither held nor awaited, is in one of three states:
//!
//! | State | Meaning | A subscription |
//! |---|---|---|
//! | On disk | A segment has it | Replays it |
//! | Abandoned | This history has just dropped it or is too short for it, or no member offers it | Gets a gap |
//! | Sought | Neither; other histories are being asked | Waits |
//!
//! Only what is on disk outlasts a restart. An abandoned message is sought again when a member offers it, or the
//! history has more room.

use std::collections::BTreeMap;

use crate::ids::set::{IdRange, IdSet};
use crate::ids::{MessageId, Origin};
use crate::time::Wall;

mod block;
mod lookup;
mod replay;
mod runs;
mod saved;
mod size;
mod topics;

pub use block::{Block, pack, unpack};
pub use lookup::Lookup;
pub(crate) use replay::{Cause, Lead, Loss, Replay, Sink, Taken};
pub use replay::{LoadError, Segments};
pub use runs::{Run, Runs};
pub(crate) use saved::{Predecessor, Saved};
pub use size::HistorySize;
pub use topics::BlockTopics;

/// The runs that a history may have for each range that the ledger keeps.
const RUNS_PER_RANGE: usize = 4;

/// Each sender's ids up to its [date](History::dates), the [dropped](History::dropped) ids, and the times of
/// those dates. These bytes outlive releases.
pub(crate) type SavedPast = (Vec<IdRange>, Vec<IdRange>, Vec<(Origin, Wall)>);

/// A sender's messages up to the sequence number `last` had been sent by this time.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SentBy {
    pub(crate) last: u64,
    pub(crate) time: Wall,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct History {
    /// The place of each is its segment.
    pub(crate) runs: Runs,
    /// The ids of `runs`.
    pub(crate) on_disk: IdSet,
    /// The ids in the write that is in progress.
    pub(crate) writing: IdSet,
    /// The index after the last saved message of the store, and whether any before it was not saved.
    pub(crate) saved_end: u64,
    pub(crate) has_skipped: bool,
    /// The store's revision when the last write began.
    pub(crate) packed_revision: u64,
    pub(crate) abandoned: IdSet,
    /// The missing ids that belong in this history, and that nobody may be left to supply.
    pub(crate) lost: IdSet,
    /// The ids whose messages exceed this node's limit.
    pub(crate) oversize: IdSet,
    /// The ids that memory has given up, and whose gap is reported once they are abandoned.
    pub(crate) unreported: IdSet,
    /// Each sender's ids up to the last that was dropped. They are fetched again only if there is room.
    pub(crate) dropped: IdSet,
    /// The dates of each sender's last dropped or abandoned message, for subscriptions that begin at a time.
    pub(crate) dates: BTreeMap<Origin, SentBy>,
    /// Changes whenever a subscription may no longer have to wait.
    pub(crate) version: u64,
    /// Whether ids may have become sought without a change of the ledger.
    pub(crate) has_new_holes: bool,
    /// Whether a hole was given up without its timeout, to free the messages behind it.
    pub(crate) has_given_up_early: bool,
    /// The messages that could not be read back, and those that came from other histories.
    pub(crate) damaged_messages: u64,
    pub(crate) fetched_messages: u64,
    pub(crate) size: HistorySize,
    /// The lowest limit since the room last grew.
    lowest_bytes_max: u64,
}

impl History {
    pub(crate) fn add(&mut self, run: Run) {
        self.runs.add(run);
        self.on_disk.extend([run.ids]);
        self.abandoned.subtract(run.ids);
        self.lost.subtract(run.ids);
        self.unreported.subtract(run.ids);
    }

    /// Removes ids that one segment no longer has. Another may still have them.
    pub(crate) fn remove(&mut self, segment: u64, ids: IdRange) {
        self.runs.remove(segment, ids);
        self.on_disk.subtract(ids);
        let others = self.runs.overlapping(ids).filter_map(|run| run.ids.common_with(ids));
        self.on_disk.extend(others);
        self.version += 1;
    }

    /// Whether the history has more senders or runs than a node with this limit on ranges tracks.
    pub(crate) fn exceeds(&self, ranges_max: usize) -> bool {
        self.on_disk.senders() > ranges_max / 2 || self.runs.len() > ranges_max * RUNS_PER_RANGE
    }

    /// Records the size, and returns whether the room has grown. Nothing is abandoned then.
    pub(crate) fn resize(&mut self, size: HistorySize) -> bool {
        let was_full = !std::mem::replace(&mut self.size, size).has_room();
        let has_grown = size.has_outgrown(self.lowest_bytes_max, was_full);

        self.lowest_bytes_max = self.lowest_bytes_max.min(size.bytes_max);
        if has_grown {
            self.lowest_bytes_max = size.bytes_max;
            self.abandoned = IdSet::default();
            self.has_new_holes = true;
        }
        has_grown
    }

    /// Returns how many messages it lacks because no member could supply them.
    pub(crate) fn unobtainable(&self) -> u64 {
        let lost = self.lost.ids().iter().flat_map(|ids| self.abandoned.ids().common_with(ids));
        lost.flat_map(|ids| self.dropped.ids().missing_in(ids)).collect::<IdSet>().count()
    }

    /// Extends the history's reach to these ids, which it is about to fetch.
    pub(crate) fn reach_back_to(&mut self, ranges: impl Iterator<Item = IdRange>) {
        ranges.for_each(|ids| self.dropped.subtract(IdRange::starting_at(ids.first_id())));
    }

    /// Records that `last` and its sender's earlier messages had been sent by this time.
    pub(crate) fn set_date(&mut self, last: MessageId, time: Wall) {
        if self.dates.get(&last.origin).is_none_or(|date| date.last <= last.sequence) {
            self.dates.insert(last.origin, SentBy { last: last.sequence, time });
        }
    }

    /// Iterates over the parts of `range` that are neither on disk nor abandoned.
    pub(crate) fn unsettled(&self, range: IdRange) -> impl Iterator<Item = IdRange> {
        let unsaved = self.on_disk.ids().missing_in(range);
        unsaved.flat_map(|ids| self.abandoned.ids().missing_in(ids))
    }

    /// Returns the first of `range`'s ids, as far as one segment has them.
    pub(crate) fn lead(&self, range: IdRange) -> Option<Lead> {
        let run = self.run_with(range.first_id())?;
        let ids = run.ids.common_with(range)?;

        // After a hole, the sender may go on with any later stamp.
        let next = range.skip(ids.more + 1).map(|rest| rest.first_id());
        let then = next.and_then(|id| self.run_from(id)).map(|run| run.first_stamp);
        Some(Lead::new(ids, run.place, run.first_stamp, then))
    }

    pub(crate) fn run_with(&self, id: MessageId) -> Option<&Run> {
        self.on_disk.ids().contains(id).then(|| self.runs.with(id)).flatten()
    }

    /// Returns a run that has this message, or else its sender's next one.
    pub(crate) fn run_from(&self, id: MessageId) -> Option<&Run> {
        let next = self.on_disk.ids().common_with(IdRange::starting_at(id)).next()?;
        self.runs.with(next.first_id())
    }

    /// Estimates when a message was sent by this node's clock, as if its run were evenly spaced.
    pub(crate) fn estimate_birth(&self, id: MessageId) -> Option<Wall> {
        let run = self.run_from(id)?;
        let step = run.newest.0.saturating_sub(run.oldest.0) / run.ids.more.max(1);
        Some(Wall(run.oldest.0 + step * id.sequence.saturating_sub(run.ids.first)))
    }

    pub(crate) fn save_past(&self) -> SavedPast {
        let dated = self.dates.iter().filter_map(|(it, date)| IdRange::spanning(*it, 1, date.last));
        let times = self.dates.iter().map(|(origin, date)| (*origin, date.time));
        (dated.collect(), self.dropped.ids().iter().collect(), times.collect())
    }

    /// Release 0.3.0 saved further ranges in both lists, of messages that it had given up fetching.
    pub(crate) fn restore_past(&mut self, (dated, dropped, times): SavedPast) {
        let times = BTreeMap::from_iter(times);
        for last in dated.iter().filter_map(IdRange::last_id) {
            times.get(&last.origin).into_iter().for_each(|time| self.set_date(last, *time));
        }
        self.dropped.extend(dropped.into_iter().filter(|it| it.first == 1 && it.last().is_some()));
    }

    /// Forgets a sender that has no saved message.
    pub(crate) fn forget(&mut self, origin: Origin) {
        let all = IdRange::starting_at(MessageId { origin, sequence: 1 });
        let Self { abandoned, lost, oversize, unreported, dropped, .. } = self;
        for set in [abandoned, lost, oversize, unreported, dropped] {
            set.subtract(all);
        }
        self.dates.remove(&origin);
    }
}
