//! Appends more messages than should be in memory twice.

use std::io;

use gossip_protocol::history::pack;

use super::History;

/// A batch is written once it has this size.
const BATCH_BYTES: usize = 1 << 20;

/// Collects messages of the store, and appends them in batches.
#[derive(Debug)]
pub(in crate::storage) struct BulkWriter<'a> {
    history: &'a mut History,
    packed: Vec<u8>,
    /// The indexes of the first message in `packed`, and of the next one.
    first: u64,
    next: u64,
}

impl<'a> BulkWriter<'a> {
    /// The first message gets the index `first`. As in [`History::append`], known indexes are skipped.
    pub(in crate::storage) fn new(history: &'a mut History, first: u64) -> Self {
        Self { history, packed: Vec::new(), first, next: first }
    }

    pub(in crate::storage) fn push(&mut self, message: &[u8]) -> io::Result<()> {
        pack(&mut self.packed, |to| to.extend_from_slice(message));
        self.next += 1;
        if self.packed.len() >= BATCH_BYTES { self.flush() } else { Ok(()) }
    }

    /// Makes all messages so far durable.
    pub(in crate::storage) fn flush(&mut self) -> io::Result<()> {
        self.history.append(self.first, &self.packed)?;
        self.packed.clear();
        self.first = self.next;
        Ok(())
    }
}
