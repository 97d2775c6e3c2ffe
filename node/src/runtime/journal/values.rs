//! Decides which retained values a transaction saves in their own table.
//!
//! The *log* is the contiguous range of messages on disk. A *retained value* is the current value
//! of a topic. It must survive a restart even if its message is outside that range, so such values
//! are rows of a separate table, keyed by the message's index. So are the other messages that the node
//! keeps outside the log.
//!
//! Pruning deletes old messages from the log and records their ids as evicted. The same transaction
//! must therefore save every value outside the log. That includes a value that is too new to be in
//! the log yet, because the older value that it replaced is being deleted.

use std::collections::BTreeSet;
use std::ops::Range;

use gossip_protocol::Node;

use super::BATCH_BYTES;
use crate::storage::Checkpoint;

/// The indexes in the data directory's table of retained values.
#[derive(Debug, Default)]
pub(super) struct SavedValues {
    /// The rows once the transaction in progress has succeeded.
    rows: BTreeSet<u64>,
    /// The rows that the transaction in progress sets or deletes.
    writing: BTreeSet<u64>,
    /// The rows whose contents are unknown, so that the next pruning must set or delete them.
    unknown: BTreeSet<u64>,
}

impl SavedValues {
    /// `rows` are the indexes found in the table at startup, and `first` is the index at which the
    /// log on disk begins.
    pub(super) fn new(mut rows: BTreeSet<u64>, first: u64) -> Self {
        // A row with an index of `first` or above holds a value that was too new to be in the log
        // when it was saved. A restart gives that value another index, so the row is stale.
        let unknown = rows.split_off(&first);
        Self { rows, writing: BTreeSet::new(), unknown }
    }

    /// Has a row written again, because it holds the read mark of its message.
    #[cfg(feature = "control")]
    pub(super) fn on_read(&mut self, index: u64) {
        self.unknown.extend(self.rows.get(&index));
    }

    /// Adds up to a batch of the rows that the next pruning needs. Returns whether that was all of them.
    pub(super) fn add_ahead(&mut self, node: &Node, checkpoint: &mut Checkpoint) -> bool {
        let mut bytes = 0;
        for index in node.retained_indexes().filter(|index| *index < node.stored().start) {
            if bytes >= BATCH_BYTES {
                return false;
            }
            if self.rows.insert(index) {
                let message = node.save_message(index);
                bytes += message.as_ref().map_or(0, Vec::len);
                self.writing.insert(index);
                checkpoint.retained.push((index, message));
            }
        }
        true
    }

    /// Adds the rows to set or delete to a checkpoint that prunes. `saved` is the range of the log after
    /// that checkpoint.
    pub(super) fn add_changes(
        &mut self,
        node: &Node,
        saved: &Range<u64>,
        checkpoint: &mut Checkpoint,
    ) {
        let rows: BTreeSet<u64> =
            node.retained_indexes().filter(|it| !saved.contains(it)).collect();
        let mut changed = std::mem::take(&mut self.unknown);
        changed.extend(rows.symmetric_difference(&self.rows));
        self.rows = rows;
        self.writing.extend(&changed);
        for index in changed {
            let message = self.rows.get(&index).and_then(|index| node.save_message(*index));
            checkpoint.retained.push((index, message));
        }
    }

    pub(super) fn on_written(&mut self, has_failed: bool) {
        // A failed transaction may or may not have reached the disk, so its rows become unknown.
        self.unknown.extend(std::mem::take(&mut self.writing).into_iter().filter(|_| has_failed));
    }
}
