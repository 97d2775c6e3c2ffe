//! Decides which gaps are *misses*, on which operators alert.
//!
//! Every start finds the ids that the cluster evicted long ago, and followers get them as gaps. The
//! node has missed only what was sent in its own time: since its start or, with a disk, since the
//! oldest arrival on that. A gap is judged once, because the disk remembers it.

use std::collections::VecDeque;
use std::time::Duration;

use super::Store;
use crate::broadcast::ledger::Moment;
use crate::ids::set::{IdRange, IdSet};
use crate::time::Now;

/// The most gaps that are saved as judged.
const REMEMBERED_MAX: usize = 1_024;

#[derive(Debug, Default)]
pub(crate) struct Misses {
    /// The gaps since the start that were misses, and the messages in them.
    pub(crate) gaps: u64,
    pub(crate) messages: u64,
    /// How far the disk reaches back before the start.
    pub(crate) disk_age: Duration,
    /// The latest gaps, of this start and earlier ones.
    pub(super) judged: VecDeque<IdRange>,
    /// The ids that earlier starts have dealt with: their gaps, and all up to an evicted message.
    pub(super) settled: IdSet,
}

impl Store {
    /// Counts the misses among the gaps since the last call.
    pub(crate) fn count_misses(&mut self, now: Now, running_time: Duration) {
        while let Some(ids) = self.ledger.gaps.as_mut().and_then(|gaps| gaps.unjudged.pop()) {
            let disk_age = self.misses.as_ref().map_or(Duration::ZERO, |misses| misses.disk_age);
            let began = Moment::before(now.monotonic, running_time + disk_age);
            let is_miss =
                ids.last_id().and_then(|id| self.last_sent_before(began, now, id)).is_none();
            let misses = self.misses.get_or_insert_default();
            for new in misses.settled.ids().missing_in(ids) {
                if is_miss {
                    misses.gaps += 1;
                    misses.messages = misses.messages.saturating_add(new.more).saturating_add(1);
                }
                // A refused message is not saved early: a restart with higher limits should fetch it.
                if !self.ledger.known().contains(new.first_id()) {
                    misses.judged.push_front(new);
                    misses.judged.truncate(REMEMBERED_MAX);
                    self.revision += 1;
                }
            }
        }
    }
}
