//! Decides when so much is unsaved that it should not wait any longer.

use std::ops::Range;

use gossip_protocol::Node;

use super::{BATCH_BYTES, BATCH_MESSAGES};

/// The size of a full batch, and the bytes that transactions have taken.
#[derive(Debug)]
pub(super) struct Backlog {
    messages_max: u64,
    bytes_max: u64,
    retention_messages: u64,
    /// How much of [`Node::bytes_ever_stored`] transactions have taken.
    bytes_taken: u64,
}

impl Backlog {
    /// A batch is at most a sixteenth of the retention, so that it is saved long before its eviction.
    pub(super) fn new(node: &Node) -> Self {
        let limits = node.status().limits;
        Self {
            messages_max: BATCH_MESSAGES.min(limits.share_messages()) as u64,
            bytes_max: BATCH_BYTES.min(limits.share_bytes()) as u64,
            retention_messages: limits.messages_max as u64,
            bytes_taken: node.bytes_ever_stored(),
        }
    }

    pub(super) fn retention_messages(&self) -> u64 {
        self.retention_messages
    }

    /// Notes that a transaction has these indexes. If it leaves some, all count as equally large.
    pub(super) fn on_taken(&mut self, node: &Node, taken: Range<u64>) {
        let waiting = node.stored().end - taken.start;
        let left = node.stored().end - taken.end;
        let bytes_left = self.bytes(node) / waiting.max(1) * left;
        self.bytes_taken = node.bytes_ever_stored() - bytes_left;
    }

    /// Returns how many transactions the messages from the index `taken_end` on would fill.
    pub(super) fn full_batches(&self, node: &Node, taken_end: u64) -> u32 {
        let messages = node.stored().end.saturating_sub(taken_end);
        let batches = (messages / BATCH_MESSAGES as u64).max(self.bytes(node) / BATCH_BYTES as u64);
        u32::try_from(batches).unwrap_or(u32::MAX)
    }

    fn bytes(&self, node: &Node) -> u64 {
        node.bytes_ever_stored().saturating_sub(self.bytes_taken)
    }

    /// Whether the messages from the index `saved_end` on fill a batch.
    pub(super) fn is_full(&self, node: &Node, saved_end: u64) -> bool {
        node.stored().end - saved_end >= self.messages_max || self.bytes(node) >= self.bytes_max
    }
}
