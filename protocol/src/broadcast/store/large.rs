//! What the store knows about large messages, beyond their records.

use std::collections::{BTreeMap, VecDeque};

use super::{Slot, Store, in_flight_bytes};
use crate::config::MEDIUM_BYTES_MAX;
use crate::datagram::frame::Rumor;
use crate::datagram::transfer::{CHUNK_BYTES, Manifest};
use crate::ids::MessageId;
use crate::ids::set::IdSet;

/// The extra state for large messages. Allocated with the first of them.
#[derive(Debug, Default)]
pub(super) struct Large {
    /// The manifests of stored messages, so that each is hashed once.
    manifests: BTreeMap<MessageId, Manifest>,
    /// Unknown messages that are being fetched from a peer that has them. They need no repair.
    arriving: IdSet,
    /// For each stored message above [`MEDIUM_BYTES_MAX`]: its index, and the value of `bytes` just
    /// before it arrived.
    offsets: VecDeque<(u64, u64)>,
    /// The total [`in_flight_bytes`] of all messages above [`MEDIUM_BYTES_MAX`] that were ever
    /// stored.
    bytes: u64,
}

impl Store {
    pub(crate) fn is_arriving(&self, id: MessageId) -> bool {
        self.arriving().is_some_and(|arriving| arriving.ids().contains(id))
    }

    pub(crate) fn arriving(&self) -> Option<&IdSet> {
        self.large.as_ref().map(|large| &large.arriving).filter(|ids| !ids.is_empty())
    }

    pub(crate) fn set_arriving(&mut self, id: MessageId, is_arriving: bool) {
        let arriving = &mut self.large.get_or_insert_default().arriving;
        if is_arriving {
            arriving.insert(id);
        } else {
            arriving.remove(id);
        }
    }

    /// Returns the manifest of a stored message: the length and hash of its payload. It is cached
    /// if the payload exceeds one chunk.
    pub(crate) fn manifest(&mut self, slot: Slot) -> Option<Manifest> {
        // The lookup of `Store::at`, written out so that `self.large` can be borrowed mutably.
        let kept = || self.kept.as_ref()?.records.get(&slot.0);
        let record = self.messages.get(slot).or_else(kept)?;
        if record.payload().len() <= CHUNK_BYTES {
            return Some(Manifest::of(record.payload()));
        }
        let manifests = &mut self.large.get_or_insert_default().manifests;
        Some(*manifests.entry(record.id).or_insert_with(|| Manifest::of(record.payload())))
    }

    /// Remembers the manifest that a message was verified against, if it is stored.
    pub(crate) fn cache_manifest(&mut self, id: MessageId, manifest: Manifest) {
        if manifest.length as usize > CHUNK_BYTES && self.get(id).is_some() {
            self.large.get_or_insert_default().manifests.insert(id, manifest);
        }
    }

    /// Returns the [`in_flight_bytes`] of the large messages from index `first` on.
    pub(super) fn large_bytes_from(&self, first: u64) -> u64 {
        let Some(large) = &self.large else { return 0 };
        let position = large.offsets.partition_point(|(index, _)| *index < first);
        large.offsets.get(position).map_or(0, |(_, before)| large.bytes - before)
    }

    /// Adds a newly stored message to `offsets` if it is large.
    pub(super) fn track_large(&mut self, slot: Slot, rumor: &Rumor<'_>) {
        // `offsets` covers only the queue. A retained value restored from disk may have an older
        // slot.
        if rumor.payload.len() > MEDIUM_BYTES_MAX && slot.0 >= self.messages.first {
            let large = self.large.get_or_insert_default();
            large.offsets.push_back((slot.0, large.bytes));
            large.bytes += in_flight_bytes(rumor.payload.len());
        }
    }

    pub(super) fn forget_large(&mut self, id: MessageId) {
        if let Some(large) = &mut self.large {
            large.manifests.remove(&id);
        }
    }

    /// Drops the oldest entry of `offsets` if its message has left the queue. Call this for each
    /// message that leaves the queue.
    pub(super) fn trim_large_offsets(&mut self) {
        if let Some(large) = &mut self.large {
            large.offsets.pop_front_if(|(index, _)| *index < self.messages.first);
        }
    }
}
