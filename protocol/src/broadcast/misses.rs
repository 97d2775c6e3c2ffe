//! Counts the gaps that are *misses*, on which operators alert.
//!
//! Every start finds the ids that the cluster evicted long ago, and followers get them as gaps. The
//! node has missed only what was sent in its own time: since its start or, with a disk, since the
//! oldest arrival on that. Subscriptions add what they have lost; see `subscription::losses`.

use std::time::Duration;

use super::ledger::Moment;
use super::store::Store;
use crate::ids::MessageId;
use crate::ids::set::{IdRange, IdSet};
use crate::time::Now;

/// The most ranges that are remembered as counted. Beyond that, a message may count again.
const REMEMBERED_MAX: usize = 1_024;

#[derive(Debug, Default)]
pub(crate) struct Misses {
    /// The gaps since the start that were misses, and the messages in them.
    pub(crate) gaps: u64,
    pub(crate) messages: u64,
    /// How far the disk reaches back before the start.
    pub(crate) disk_age: Duration,
    counted: IdSet,
    /// The messages that were still awaited when a consumer read the retained value before them.
    stopped_readers: IdSet,
}

impl Misses {
    /// Counts a gap that the node has reported, unless it precedes the node's time.
    pub(crate) fn on_gap(&mut self, store: &Store, now: Now, running_time: Duration, ids: IdRange) {
        let began = Moment::before(now.monotonic, running_time + self.disk_age);
        if ids.last_id().and_then(|id| store.last_sent_before(began, now, id)).is_none() {
            self.count(ids);
        }
    }

    pub(crate) fn on_reader_stopped(&mut self, id: MessageId) {
        if self.stopped_readers.ranges() < REMEMBERED_MAX {
            self.stopped_readers.extend([IdRange::one(id)]);
        }
    }

    pub(crate) fn has_stopped_reader(&self, id: MessageId) -> bool {
        self.stopped_readers.ids().contains(id)
    }

    /// Counts each message once, however many followers lose it.
    pub(crate) fn count(&mut self, ids: IdRange) {
        // An unnamed gap has no valid ids.
        self.gaps += u64::from(ids.last().is_none());
        for new in self.counted.ids().missing_in(ids) {
            self.gaps += 1;
            self.messages = self.messages.saturating_add(new.more).saturating_add(1);
        }
        if self.counted.ranges() >= REMEMBERED_MAX {
            self.counted = IdSet::default();
        }
        self.counted.extend([ids]);
    }
}
