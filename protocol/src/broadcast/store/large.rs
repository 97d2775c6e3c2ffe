//! What the store knows about large messages and those with a topic, beyond their records.

use std::collections::BTreeMap;

use super::{Slot, Store};
use crate::datagram::frame::Rumor;
use crate::datagram::transfer::{CHUNK_BYTES, Manifest};
use crate::ids::MessageId;
use crate::ids::set::IdSet;

/// Allocated with the first such message.
#[derive(Debug, Default)]
pub(super) struct Large {
    /// The manifests of stored messages, so that each is hashed once.
    manifests: BTreeMap<MessageId, Manifest>,
    /// Unknown messages that are being fetched from a peer that has them. They need no repair.
    arriving: IdSet,
    /// Stored messages that a peer of release 577b404 cannot receive.
    extended: IdSet,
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

    pub(crate) fn extended(&self) -> Option<&IdSet> {
        self.large.as_ref().map(|large| &large.extended).filter(|ids| !ids.is_empty())
    }

    pub(crate) fn manifest(&mut self, slot: Slot) -> Option<Manifest> {
        let record = self.messages.get(slot)?;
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

    pub(super) fn track_extended(&mut self, rumor: &Rumor<'_>) {
        if !rumor.suits_every_release() {
            self.large.get_or_insert_default().extended.insert(rumor.id);
        }
    }

    pub(super) fn forget_large(&mut self, id: MessageId) {
        if let Some(large) = &mut self.large {
            large.manifests.remove(&id);
            large.extended.remove(id);
        }
    }
}
