//! The messages that stay stored after their turn to be evicted.
//!
//! A *kept* message has left the log. It is no longer relayed and does not count against the log's
//! limits, but keeps its slot, so repair and subscriptions still find it. It is either a retained
//! value, or *spared*, or both.
//!
//! **History never displaces the only copy.** A node spares a message that it has accepted itself,
//! if no peer has stored it. Its own messages, spared or in the log, together have the log's limits,
//! so only its own newer ones can displace such a message.

use std::collections::{BTreeMap, BTreeSet};

use super::{Record, Slot, Store};
use crate::config::Limits;
use crate::ids::MessageId;
use crate::ids::set::{Checksum, IdRange};

/// Which of its own messages a node spares.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Sparing {
    /// With repair off, nobody would fetch them.
    #[default]
    None,
    Unshared,
    /// Until the node has caught up, the peers that have stored them may be fetching history too.
    All,
}

/// Allocated with the first kept message.
#[derive(Debug, Default)]
pub(super) struct Kept {
    /// By slot.
    pub(super) records: BTreeMap<u64, Record>,
    slots: BTreeMap<MessageId, Slot>,
    /// The slots of the spared records.
    spared: BTreeSet<u64>,
}

/// The number of a node's own messages that are spared or in the log, and their in-flight bytes.
#[derive(Debug, Default)]
pub(super) struct Own {
    messages: usize,
    bytes: u64,
}

impl Own {
    pub(super) fn add(&mut self, record: &Record) {
        self.messages += 1;
        self.bytes += record.in_flight_bytes();
    }

    pub(super) fn remove(&mut self, record: &Record) {
        self.messages -= 1;
        self.bytes -= record.in_flight_bytes();
    }

    fn fit(&self, limits: &Limits) -> bool {
        self.messages <= limits.messages_max && self.bytes <= limits.retained_bytes_max as u64
    }
}

impl Store {
    /// Returns whether to spare the node's own message that has just left `slot` of the log.
    pub(super) fn should_spare(&self, slot: Slot, record: &Record, limits: &Limits) -> bool {
        let is_at_risk = match self.sparing {
            Sparing::None => false,
            Sparing::Unshared => record.is_unshared(),
            Sparing::All => true,
        };
        let spared = self.kept.as_ref().map_or(0, |kept| kept.spared.len());
        // `own` still counts this record, and the log does not.
        let is_displaced_by_others = self.own.messages - spared <= self.len();
        is_at_risk
            && is_displaced_by_others
            && self.own.fit(limits)
            && slot.0 >= self.expired_before
    }

    /// Keeps a message that has left the log.
    pub(super) fn keep(&mut self, slot: Slot, record: Record, is_spared: bool) {
        self.ledger.keep(record.id);
        let kept = self.kept.get_or_insert_default();
        kept.slots.insert(record.id, slot);
        kept.records.insert(slot.0, record);
        kept.spared.extend(is_spared.then_some(slot.0));
    }

    pub(super) fn kept_slot(&self, id: MessageId) -> Option<Slot> {
        self.kept.as_ref()?.slots.get(&id).copied()
    }

    /// Returns a kept message, which [`Store::update`] does not cover.
    pub(crate) fn kept_mut(&mut self, id: MessageId) -> Option<&mut Record> {
        let slot = self.kept_slot(id)?;
        self.kept.as_mut()?.records.get_mut(&slot.0)
    }

    /// Iterates over the spared messages, oldest first.
    pub(crate) fn spared(&self) -> impl Iterator<Item = (Slot, &Record)> {
        let kept = self.kept.iter();
        kept.flat_map(|kept| kept.spared.iter().map(|slot| (Slot(*slot), &kept.records[slot])))
    }

    pub(crate) fn is_spared(&self, id: MessageId) -> bool {
        self.kept
            .as_ref()
            .zip(self.kept_slot(id))
            .is_some_and(|(kept, slot)| kept.spared.contains(&slot.0))
    }

    /// Iterates over the slots of the kept messages, and of the retained values in the log.
    pub(crate) fn lasting_slots(&self) -> impl Iterator<Item = Slot> {
        let kept = self.kept.iter().flat_map(|kept| kept.records.keys());
        kept.map(|slot| Slot(*slot)).chain(self.value_slots(self.messages.first))
    }

    /// Stops sparing a message.
    pub(crate) fn release(&mut self, slot: Slot) {
        if let Some(kept) = &mut self.kept
            && kept.spared.remove(&slot.0)
        {
            self.own.remove(&kept.records[&slot.0]);
            self.evict_kept(slot);
        }
    }

    /// Releases the oldest spared messages while `is_due` holds for them.
    pub(super) fn release_while(&mut self, is_due: impl Fn(&Self, Slot) -> bool) {
        while let Some(&slot) = self.kept.as_ref().and_then(|kept| kept.spared.first())
            && is_due(self, Slot(slot))
        {
            self.release(Slot(slot));
        }
    }

    pub(super) fn limit_spared(&mut self, limits: &Limits) {
        self.release_while(|store, _| !store.own.fit(limits));
    }

    /// Evicts a kept message, unless there is still a reason to keep it.
    pub(super) fn evict_kept(&mut self, slot: Slot) {
        if let Some(date) = self.date_at(slot).filter(|_| !self.is_value(slot))
            && let Some(kept) = self.kept.as_mut().filter(|kept| !kept.spared.contains(&slot.0))
            && let Some(record) = kept.records.remove(&slot.0)
        {
            let id = record.id;
            kept.slots.remove(&id);
            self.ledger.evict(IdRange::one(id), date);
            self.forget_large(id);
            self.stored_checksum = self.stored_checksum.minus(Checksum::of(id));
            self.buffer_if_early(slot, date, record);
        }
    }
}
