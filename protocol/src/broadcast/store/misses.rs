//! Decides which gaps are *misses*, on which operators alert.
//!
//! Every start finds the ids that the cluster evicted long ago, and followers get them as gaps. The
//! node has missed only what was sent in its own time: since its start or, with a disk, since the
//! oldest arrival on that. A miss is counted once, because the disk remembers it.

use std::time::Duration;

use super::Store;
use crate::broadcast::ledger::Moment;
use crate::ids::set::{IdRange, IdSet};
use crate::time::Now;

/// The most ranges of missed ids that are remembered. Others may count again after a restart.
const REMEMBERED_MAX: usize = 1_024;

#[derive(Debug, Default)]
pub(crate) struct Misses {
    /// The gaps since the start that were misses, and the messages in them.
    pub(crate) gaps: u64,
    pub(crate) messages: u64,
    /// How far the disk reaches back before the start.
    pub(crate) disk_age: Duration,
    pub(super) counted: IdSet,
}

impl Store {
    /// Counts the misses among the gaps since the last call.
    pub(crate) fn count_misses(&mut self, now: Now, running_time: Duration) {
        while let Some(ids) = self.ledger.gaps.as_mut().and_then(|gaps| gaps.unjudged.pop()) {
            let disk_age = self.misses.as_ref().map_or(Duration::ZERO, |misses| misses.disk_age);
            let began = Moment::before(now.monotonic, running_time + disk_age);
            if ids.last_id().and_then(|id| self.last_sent_before(began, now, id)).is_none() {
                self.count_miss(ids);
            }
        }
    }

    fn count_miss(&mut self, ids: IdRange) {
        let misses = self.misses.get_or_insert_default();
        for new in Vec::from_iter(misses.counted.ids().missing_in(ids)) {
            misses.gaps += 1;
            misses.messages = misses.messages.saturating_add(new.more).saturating_add(1);
            // A refused message is not saved early: a restart with higher limits should fetch it.
            if !self.ledger.known().contains(new.first_id()) {
                if misses.counted.ranges() >= REMEMBERED_MAX {
                    misses.counted = IdSet::default();
                }
                misses.counted.extend([new]);
                self.revision += 1;
            }
        }
    }
}
