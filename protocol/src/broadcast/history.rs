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
//! | Abandoned | No reachable history had it, or this one has dropped or declined it | Gets a gap |
//! | Sought | Neither; other histories are being asked | Waits |

use std::collections::BTreeMap;

use crate::ids::set::{IdRange, IdSet};
use crate::ids::{MessageId, Origin};
use crate::time::Wall;

mod block;
mod replay;
mod runs;
mod saved;

pub use block::{Block, pack, unpack};
pub(crate) use replay::{Cause, Lead, Loss, Replay, Sink, Taken};
pub use replay::{LoadError, Segments};
pub use runs::{Run, Runs};
pub(crate) use saved::Saved;

/// The runs that a history may have for each range that the ledger keeps.
const RUNS_PER_RANGE: usize = 4;

/// The abandoned ids, the declined ones, and [`History::abandoned_by`]. These bytes outlive releases.
pub(crate) type Abandoned = (Vec<IdRange>, Vec<IdRange>, Vec<(Origin, Wall)>);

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
    /// The abandoned ids that are not fetched even if they turn up.
    pub(crate) declined: IdSet,
    /// For each sender, a time by which its abandoned messages had been sent.
    pub(crate) abandoned_by: BTreeMap<Origin, Wall>,
    /// Changes whenever a subscription may no longer have to wait.
    pub(crate) version: u64,
    /// Whether ids may have become sought without a change of the ledger.
    pub(crate) has_new_holes: bool,
    /// Whether a hole was given up without its timeout: to free the messages behind it, or by an earlier start.
    pub(crate) has_given_up_early: bool,
    /// The messages that could not be read back, and those that came from other histories.
    pub(crate) damaged_messages: u64,
    pub(crate) fetched_messages: u64,
    /// The size of the segments, and the size up to which they may grow.
    pub(crate) bytes: u64,
    pub(crate) bytes_max: u64,
}

impl History {
    pub(crate) fn add(&mut self, run: Run) {
        self.runs.add(run);
        self.on_disk.extend([run.ids]);
        self.abandoned.subtract(run.ids);
        self.declined.subtract(run.ids);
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

    /// Returns how many messages were abandoned that it would still take.
    pub(crate) fn unobtainable(&self) -> u64 {
        self.abandoned.count().saturating_sub(self.declined.count())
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

    fn run_with(&self, id: MessageId) -> Option<&Run> {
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

    pub(crate) fn save_abandoned(&self) -> Abandoned {
        let times = self.abandoned_by.iter().map(|(origin, time)| (*origin, *time));
        (
            self.abandoned.ids().iter().collect(),
            self.declined.ids().iter().collect(),
            times.collect(),
        )
    }

    pub(crate) fn restore_abandoned(&mut self, (abandoned, declined, times): Abandoned) {
        self.abandoned.extend(abandoned);
        self.declined.extend(declined);
        self.abandoned_by.extend(times);
    }

    /// Forgets a sender that has no saved message.
    pub(crate) fn forget(&mut self, origin: Origin) {
        let all = IdRange::starting_at(MessageId { origin, sequence: 1 });
        self.abandoned.subtract(all);
        self.declined.subtract(all);
        self.abandoned_by.remove(&origin);
    }
}
