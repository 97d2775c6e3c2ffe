//! The [held-back](super::waits) messages that eviction skips, and whose go when there are too many.

use std::collections::BTreeMap;

use super::{Record, Slot, Usage};
use crate::ids::Origin;

#[derive(Debug, Default)]
pub(super) struct Protected {
    senders: BTreeMap<Origin, Sender>,
    pub(super) usage: Usage,
}

#[derive(Debug, Default)]
struct Sender {
    /// By sequence number. Never empty.
    slots: BTreeMap<u64, Slot>,
    usage: Usage,
}

impl Protected {
    pub(super) fn insert(&mut self, slot: Slot, record: &Record) {
        let sender = self.senders.entry(record.id.origin).or_default();
        sender.slots.insert(record.id.sequence, slot);
        sender.usage = sender.usage + Usage::of(record);
        self.usage = self.usage + Usage::of(record);
    }

    pub(super) fn remove(&mut self, record: &Record) {
        if let Some(sender) = self.senders.get_mut(&record.id.origin)
            && sender.slots.remove(&record.id.sequence).is_some()
        {
            sender.usage = sender.usage - Usage::of(record);
            self.usage = self.usage - Usage::of(record);
            if sender.slots.is_empty() {
                self.senders.remove(&record.id.origin);
            }
        }
    }

    pub(super) fn any(&self) -> Option<Slot> {
        self.oldest_of(*self.senders.keys().next()?)
    }

    pub(super) fn oldest_of(&self, origin: Origin) -> Option<Slot> {
        self.senders.get(&origin)?.slots.values().next().copied()
    }

    /// If `record` does not fit the `share`, returns the sender that would use the most of it.
    pub(super) fn busiest_if_full(&self, record: &Record, share: Usage) -> Option<Origin> {
        let origin = record.id.origin;
        let new = Usage::of(record);
        let total = Some(self.usage + new).filter(|total| total.exceeds(share))?;
        let own = self.senders.get(&origin).map_or(new, |sender| sender.usage + new);
        let all =
            self.senders.iter().map(|(origin, it)| (*origin, it.usage)).chain([(origin, own)]);
        let weight = |it: Usage| if total.bytes > share.bytes { it.bytes } else { it.messages };
        all.max_by_key(|(_, usage)| weight(*usage)).map(|(origin, _)| origin)
    }
}
