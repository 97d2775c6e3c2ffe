//! The messages that stay stored after their turn to be evicted.
//!
//! A *kept* message has left the queue. It is no longer relayed, but keeps its slot, so repair and
//! subscriptions still find it. It is in one of three states:
//!
//! - It was [passed over](super::eviction), and still counts against the limits.
//! - It is in the [waiting room](super::waiting_room).
//! - It *outlasts eviction*, as a retained value or because it is *spared*.
//!
//! **Other senders never displace a message that a peer still needs from its origin.** A node spares a
//! message that it has accepted itself, if a live neighbour may lack it or no peer has stored it. Its own
//! messages, spared or not, together have the same limits, so only its own newer ones can displace such
//! a message.
//!
//! A spared message stays, also on disk, until the node has caught up and each live neighbour has
//! stored or refused it. If none can take it, it waits for a new neighbour. A node that fills its
//! store while it is cut off, and then fetches the history of the others, can thus hold twice its
//! limit.

use std::collections::{BTreeMap, BTreeSet};

use super::{AckLevel, Lookup, Peers, Record, Slot, Store};
use crate::config::Limits;
use crate::ids::MessageId;
use crate::ids::link::LinkId;
use crate::ids::set::{Checksum, IdRange};

/// Allocated with the first kept message.
#[derive(Debug, Default)]
pub(super) struct Kept {
    /// By slot.
    pub(super) records: BTreeMap<u64, Record>,
    /// The stamp and slot of each record that was passed over, and is in line for eviction. The
    /// ledger still has these slots.
    pub(super) passed_over: BTreeSet<(u64, u64)>,
    /// How many of the oldest of them have expired.
    pub(super) expired: usize,
    pub(super) passed_over_bytes: usize,
    /// The slots of the records that outlast eviction.
    slots: BTreeMap<MessageId, Slot>,
    /// The slots of the spared records.
    spared: BTreeSet<u64>,
    /// The slot at which [`Store::spared`] begins.
    spared_from: u64,
}

/// The number of a node's own messages that are spared or in line for eviction, and their in-flight bytes.
/// Those in the waiting room do not count, or they would displace newer ones.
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
    /// Keeps a message that has left the queue, but is not to be evicted yet.
    pub(super) fn pass_over(&mut self, slot: Slot, mut record: Record) {
        record.copies.stop_awaiting();
        let kept = self.kept.get_or_insert_default();
        kept.passed_over.insert((record.stamp(), slot.0));
        kept.passed_over_bytes += record.bytes();
        kept.records.insert(slot.0, record);
    }

    /// Whether more of the retention has been passed over than is in the queue.
    pub(crate) fn is_mostly_passed_over(&self) -> bool {
        self.kept.as_ref().is_some_and(|kept| {
            kept.passed_over.len() > self.messages.len()
                || kept.passed_over_bytes > self.queue_bytes
        })
    }

    pub(super) fn is_passed_over(&self, slot: Slot) -> bool {
        self.kept.as_ref().is_some_and(|kept| {
            let record = kept.records.get(&slot.0);
            record.is_some_and(|record| kept.passed_over.contains(&(record.stamp(), slot.0)))
        })
    }

    /// Returns the stamp and index of the oldest message that was passed over.
    pub(super) fn oldest_passed_over(&self) -> Option<(u64, u64)> {
        self.kept.as_ref()?.passed_over.first().copied()
    }

    /// Returns that message's slot, if it has expired.
    pub(super) fn expired_passed_over(&self) -> Option<Slot> {
        let kept = self.kept.as_ref().filter(|kept| kept.expired > 0)?;
        kept.passed_over.first().map(|(_, slot)| Slot(*slot))
    }

    /// Takes a message that was passed over out of the line, and so out of the limits.
    pub(super) fn leave_line(&mut self, slot: Slot) {
        if let Some(kept) = &mut self.kept
            && let Some(record) = kept.records.get(&slot.0)
            && kept.passed_over.remove(&(record.stamp(), slot.0))
        {
            kept.expired = kept.expired.saturating_sub(1);
            kept.passed_over_bytes -= record.bytes();
        }
    }

    /// Removes a message that was passed over, or has left the waiting room.
    pub(super) fn remove_kept(&mut self, slot: Slot) -> Option<Record> {
        self.leave_line(slot);
        self.revision += 1;
        self.kept.as_mut()?.records.remove(&slot.0)
    }

    /// Call this for a message that moves to the waiting room.
    pub(super) fn uncount_own(&mut self, slot: Slot) {
        let record = self.kept.as_ref().and_then(|kept| kept.records.get(&slot.0));
        record.into_iter().filter(|it| it.is_own()).for_each(|it| self.own.remove(it));
    }

    pub(super) fn outlasts_eviction(&self, id: MessageId) -> bool {
        self.kept.as_ref().is_some_and(|kept| kept.slots.contains_key(&id))
    }

    /// Returns whether to spare the node's own message that is being evicted.
    pub(super) fn should_spare(
        &self,
        record: &Record,
        limits: &Limits,
        peers: &impl Peers,
    ) -> bool {
        let spared = self.kept.as_ref().map_or(0, |kept| kept.spared.len());
        // `own` still counts this record, and `len` does not.
        let is_displaced_by_others = self.own.messages - spared <= self.len() + self.room_len();
        let is_needed = || record.is_unshared() || peers.may_lack(record);
        self.spares && is_displaced_by_others && self.own.fit(limits) && is_needed()
    }

    /// Lets a message outlast its eviction.
    pub(super) fn keep(&mut self, slot: Slot, mut record: Record, is_spared: bool) {
        record.copies.stop_awaiting();
        // A link may have been settled without an answer, as by a summary.
        if is_spared && record.ack_level == AckLevel::None {
            record.copies.unsettle();
        }
        self.ledger.keep(record.id);
        let kept = self.kept.get_or_insert_default();
        kept.slots.insert(record.id, slot);
        kept.records.insert(slot.0, record);
        kept.spared.extend(is_spared.then_some(slot.0));
    }

    pub(super) fn kept_slot(&self, id: MessageId) -> Option<Slot> {
        let kept = self.kept.as_ref()?;
        match self.ledger.find(id) {
            Lookup::Held(slot) => (slot.0 < self.messages.first).then_some(slot),
            _ => kept.slots.get(&id).copied(),
        }
    }

    /// Returns a kept message, which [`Store::update`] does not cover.
    pub(crate) fn kept_mut(&mut self, id: MessageId) -> Option<&mut Record> {
        let slot = self.kept_slot(id)?;
        self.kept.as_mut()?.records.get_mut(&slot.0)
    }

    /// Records a peer's answer for a kept message. Only an own message remembers the `link`.
    pub(crate) fn settle_kept(&mut self, id: MessageId, link: Option<LinkId>, level: AckLevel) {
        let Some(slot) = self.kept_slot(id) else { return };
        let Some(kept) = &mut self.kept else { return };
        let Some(record) = kept.records.get_mut(&slot.0) else { return };
        record.ack_level = record.ack_level.max(level);

        if let Some(link) = link.filter(|_| record.is_own()) {
            let before = record.bytes();
            record.settle(link);
            if kept.passed_over.contains(&(record.stamp(), slot.0)) {
                kept.passed_over_bytes += record.bytes() - before;
            }
        }
    }

    /// Iterates over the spared messages in arrival order, as a ring.
    pub(crate) fn spared(&self) -> impl Iterator<Item = (Slot, &Record)> {
        self.kept.iter().flat_map(|kept| {
            let spared = &kept.spared;
            let from = kept.spared_from;
            let slots = spared.range(from..).chain(spared.range(..from));
            slots.map(|slot| (Slot(*slot), &kept.records[slot]))
        })
    }

    /// Makes [`Store::spared`] begin after `slot`.
    pub(crate) fn rotate_spared(&mut self, slot: Slot) {
        self.kept.get_or_insert_default().spared_from = slot.0 + 1;
    }

    /// Iterates over the slots of the kept messages, and of the retained values in the queue.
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
            && self.at(slot).is_some_and(|record| self.outlasts_eviction(record.id))
            && let Some(kept) = self.kept.as_mut().filter(|kept| !kept.spared.contains(&slot.0))
            && let Some(record) = kept.records.remove(&slot.0)
        {
            let id = record.id;
            kept.slots.remove(&id);
            self.ledger.evict(IdRange::one(id), date);
            self.forget_large(id);
            self.stored_checksum = self.stored_checksum.minus(Checksum::of(id));
            self.revision += 1;
        }
    }
}
