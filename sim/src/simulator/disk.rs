//! The simulated disk on which a node saves its messages across restarts.

use std::collections::VecDeque;

use gossip_protocol::{Incarnation, Node, Now, RestoreError};

/// A copy of a node's store as it was at the last save.
#[derive(Clone, Debug, Default)]
pub(super) struct Disk {
    /// The virtual time of the last save, in nanoseconds.
    pub(super) saved_at: u64,
    /// The node's saved incarnation, which tells its successive runs apart; 0 if there is none.
    pub(super) incarnation: Incarnation,
    /// The saved state of the hybrid logical clock that stamps messages.
    stamp_clock: Vec<u8>,
    /// The members that the node knew.
    pub(super) members: Vec<u8>,
    /// The node's saved record of the messages that it has evicted, if there are any.
    evicted: Option<Vec<u8>>,
    /// The index in the node's store of the first entry of `messages`.
    first: u64,
    revision: u64,
    messages: VecDeque<Vec<u8>>,
    /// The messages whose index in the store is below `first`, each with that index. They
    /// are kept separately because they outlive the eviction of the messages around them.
    retained: Vec<(u64, Vec<u8>)>,
}

impl Disk {
    /// Whether any message has ever been saved.
    pub(super) fn is_used(&self) -> bool {
        self.evicted.is_some() || !self.messages.is_empty()
    }

    /// Drops the messages that the node has evicted since the last save, and appends the new ones.
    pub(super) fn save(&mut self, node: &Node, at: u64) {
        let stored = node.stored();
        if stored.start > self.first || node.store_revision() != self.revision {
            self.revision = node.store_revision();
            let evicted = (stored.start - self.first).min(self.messages.len() as u64);
            self.messages.drain(..evicted as usize);
            self.first = stored.start;
            self.evicted = Some(node.save_evicted());
            let kept = node.retained_indexes().take_while(|index| *index < stored.start);
            self.retained = kept.filter_map(|it| Some((it, node.save_message(it)?))).collect();
        }
        let unsaved = self.first + self.messages.len() as u64..stored.end;
        self.messages.extend(unsaved.filter_map(|index| node.save_message(index)));
        self.saved_at = at;
        self.stamp_clock = node.save_clock();
    }

    /// Loads the saved clock and messages into a node that has just started.
    pub(super) fn restore(&self, node: &mut Node, now: Now) -> Result<(), RestoreError> {
        // This disk does not record which messages were marked as read.
        let is_read = false;
        let messages = self.messages.iter().map(|bytes| (bytes, is_read));
        node.restore_clock(now, &self.stamp_clock);
        node.restore(now, self.evicted.as_deref(), self.first, messages)?;
        node.restore_retained(self.retained.iter().map(|(index, bytes)| (*index, bytes)))
    }
}
