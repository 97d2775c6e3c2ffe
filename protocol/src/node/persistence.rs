//! The node's interface for a driver that keeps messages on disk.
//!
//! The store is a queue: each message has an index in the order of arrival. A driver saves the
//! messages in that order and at its own pace. Whenever it deletes saved messages, it must also
//! save the result of [`Node::save_evicted`], so that their ids stay known, and the
//! [messages that outlast the arrival queue](Node::retained_indexes), unless they are among the saved ones.

use std::time::Duration;

use std::ops::Range;

use super::Node;
use crate::broadcast::store::{RestoreError, Slot};
use crate::ids::MessageId;
use crate::time::{Monotonic, Now};

impl Node {
    /// Returns the indexes of the queue of stored messages. Both ends only grow. Some earlier messages
    /// are [still stored](Node::retained_indexes).
    #[must_use]
    pub fn stored(&self) -> Range<u64> {
        self.broadcast.store.messages.first..self.broadcast.store.messages.end
    }

    /// Returns the bytes of all messages that were ever stored, as the retention counts them. Not a
    /// stable API.
    #[doc(hidden)]
    #[must_use]
    pub fn bytes_ever_stored(&self) -> u64 {
        self.broadcast.store.arrived().bytes
    }

    /// Returns how many more messages of `bytes` the node accepts now.
    pub(super) fn window_for(&mut self, bytes: usize) -> usize {
        if self.holds_for_disk() || self.hold_for_only_copies() {
            return 0;
        }
        self.broadcast.send_window(&self.fx, bytes).min(self.broadcast.room_for_unsaved(&self.fx))
    }

    /// Records the age of the oldest unsaved message, and whether senders have to wait for the disk.
    /// Not a stable API.
    #[doc(hidden)]
    pub fn report_unsaved(&mut self, age: Duration, holds_senders: bool) {
        self.fx.counters.unsaved_age_us = age.as_micros() as u64;
        self.fx.counters.senders_held_for_disk = holds_senders.into();
    }

    /// Whether the driver has reported that senders have to wait for the disk. Not a stable API.
    #[doc(hidden)]
    #[must_use]
    pub fn holds_for_disk(&self) -> bool {
        self.fx.counters.senders_held_for_disk > 0
    }

    /// Returns when the oldest message of the arrival queue from `index` on arrived. Not a stable API.
    #[doc(hidden)]
    #[must_use]
    pub fn oldest_arrival_from(&self, index: u64) -> Option<Monotonic> {
        let queue = &self.broadcast.store.messages;
        Some(queue.get(Slot(index.max(queue.first)))?.arrived)
    }

    /// Returns the index of a stored message.
    #[must_use]
    pub fn index_of(&self, id: MessageId) -> Option<u64> {
        self.broadcast.store.slot(id).map(|slot| slot.0)
    }

    /// Encodes a stored message for [`Node::restore`]. Later releases can decode it.
    #[must_use]
    pub fn save_message(&self, index: u64) -> Option<Vec<u8>> {
        self.broadcast.store.save_message(Slot(index))
    }

    /// Encodes the known ids that are not [stored](Node::stored), and the logical clock.
    #[must_use]
    pub fn save_evicted(&self) -> Vec<u8> {
        self.broadcast.store.save_evicted(self.fx.now, self.broadcast.stamps.floor)
    }

    /// Fills the store of a new node.
    ///
    /// `evicted` is the result of `save_evicted`, and `first` is the index of the oldest stored
    /// message at the time of that call. `messages` are the saved messages from that index on, each
    /// with whether it was marked as read.
    ///
    /// The node must have a higher incarnation than before: it may have relayed messages that were
    /// never saved, and must not reuse their ids.
    ///
    /// # Errors
    ///
    /// Fails if the bytes are invalid or the node already knows messages. Discard the node then.
    pub fn restore<M: AsRef<[u8]>>(
        &mut self,
        now: Now,
        evicted: Option<&[u8]>,
        first: u64,
        messages: impl IntoIterator<Item = (M, bool)>,
    ) -> Result<(), RestoreError> {
        self.fx.set_time(now);
        self.broadcast.restore(&mut self.fx, evicted, first, messages)
    }

    /// Returns the indexes of the retained values, including cleared ones, and of the other messages
    /// that precede [`Node::stored`]: those that arrived before much older ones, and this node's own
    /// until its peers have them. [`Node::save_message`] encodes them all.
    pub fn retained_indexes(&self) -> impl Iterator<Item = u64> {
        self.broadcast.store.lasting_slots().map(|slot| slot.0)
    }

    /// Returns a number that changes when a driver should save as it does after deleting messages,
    /// although [`Node::stored`] may be the same. Not a stable API.
    #[doc(hidden)]
    #[must_use]
    pub fn store_revision(&self) -> u64 {
        self.broadcast.store.revision
    }

    /// Returns whether a message from `index` on was stored before. [`Node::restore`] must not get both copies.
    /// Not a stable API.
    #[doc(hidden)]
    #[must_use]
    pub fn repeats_from(&self, index: u64) -> bool {
        self.broadcast.store.repeated_end > index
    }

    /// Adds the saved messages of [`Node::retained_indexes`], each with its index. Call it right
    /// after [`Node::restore`].
    ///
    /// # Errors
    ///
    /// Fails if the bytes are invalid. Discard the node then.
    pub fn restore_retained<M: AsRef<[u8]>>(
        &mut self,
        values: impl IntoIterator<Item = (u64, M)>,
    ) -> Result<(), RestoreError> {
        self.broadcast.restore_values(&mut self.fx, values)
    }

    /// Records whether the driver can write to its disk, for [`Node::delivery_status`].
    pub fn report_storage(&mut self, result: Result<(), String>) {
        self.broadcast.on_storage(result);
    }
}
