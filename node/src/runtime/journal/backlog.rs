//! Decides when so much is unsaved that it should not wait any longer.

use gossip_protocol::Node;

use super::{BATCH_BYTES, BATCH_MESSAGES};
use crate::runtime::admission::RETENTION_DIVISOR;

/// The size of a full batch under a commit interval, and the bytes that transactions have taken.
#[derive(Debug, Default)]
pub(super) struct Backlog {
    messages_max: u64,
    bytes_max: u64,
    /// [`Node::bytes_ever_stored`] when a transaction last took all unsaved messages.
    bytes_taken: u64,
}

impl Backlog {
    /// A batch is at most a sixteenth of the retention, so that it is saved long before its eviction.
    pub(super) fn new(node: &Node) -> Self {
        let limits = node.status().limits;
        Self {
            messages_max: BATCH_MESSAGES.min(limits.messages_max / RETENTION_DIVISOR) as u64,
            bytes_max: BATCH_BYTES.min(limits.retained_bytes_max / RETENTION_DIVISOR) as u64,
            bytes_taken: node.bytes_ever_stored(),
        }
    }

    pub(super) fn on_taken(&mut self, node: &Node) {
        self.bytes_taken = node.bytes_ever_stored();
    }

    /// Whether the messages from the index `saved_end` on fill a batch.
    pub(super) fn is_full(&self, node: &Node, saved_end: u64) -> bool {
        let messages = node.stored().end - saved_end;
        if node.options().commit_interval.is_zero() {
            // They wait only briefly, so little can accumulate.
            return messages >= BATCH_MESSAGES as u64;
        }

        let bytes = node.bytes_ever_stored().saturating_sub(self.bytes_taken);
        messages >= self.messages_max || bytes >= self.bytes_max
    }
}
