//! Decides which retained values a transaction saves apart from the log.
//!
//! Pruning deletes the old messages and records the evicted ids. The same transaction must save the
//! values that the log on disk does not hold. That includes those that it does not hold *yet*,
//! because the values that they replaced are being deleted.

use std::collections::BTreeSet;
use std::ops::Range;

use gossip_protocol::Node;

/// The indexes in the data directory's table of retained values.
#[derive(Debug, Default)]
pub(super) struct SavedValues {
    /// The rows once the transaction in progress has succeeded.
    rows: BTreeSet<u64>,
    /// The rows that this transaction changes.
    writing: BTreeSet<u64>,
    /// The rows whose contents are unknown, so that the next pruning must set or delete them.
    doubtful: BTreeSet<u64>,
}

impl SavedValues {
    /// `first` is the index at which the log on disk begins.
    pub(super) fn new(mut rows: BTreeSet<u64>, first: u64) -> Self {
        // A value that was saved ahead of the log has another index after a restart.
        let doubtful = rows.split_off(&first);
        Self { rows, writing: BTreeSet::new(), doubtful }
    }

    /// Returns the changes for a transaction that prunes, after which the disk has the log `saved`.
    pub(super) fn changes(
        &mut self,
        node: &Node,
        saved: &Range<u64>,
    ) -> Vec<(u64, Option<Vec<u8>>)> {
        let rows: BTreeSet<u64> =
            node.retained_indexes().filter(|it| !saved.contains(it)).collect();
        self.writing = std::mem::take(&mut self.doubtful);
        self.writing.extend(rows.symmetric_difference(&self.rows));
        self.rows = rows;
        let value = |index| self.rows.get(index).and_then(|index| node.save_message(*index));
        self.writing.iter().map(|index| (*index, value(index))).collect()
    }

    pub(super) fn on_written(&mut self, has_failed: bool) {
        // A failed transaction may have reached the disk.
        self.doubtful.extend(std::mem::take(&mut self.writing).into_iter().filter(|_| has_failed));
    }
}
