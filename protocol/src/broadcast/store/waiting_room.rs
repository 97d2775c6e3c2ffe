//! **A hole never costs the messages behind it.**
//!
//! A message is *held back* while subscriptions cannot read it, because an earlier one is missing.
//! Such a message is never evicted. At its turn it moves to the *waiting room*, which takes a quarter
//! of the retention beside the limits.
//!
//! 1. When held-back messages fill half the room, the sender that uses the most gives up the holes
//!    before its first. Nothing is asked or predicted: the volume is the evidence.
//! 2. When a wait ends, for whatever reason, its messages are *released*. They leave the room oldest
//!    first, once it is full or a gap timeout has passed, so that subscriptions have time to read them.
//!
//! Say the retention is 64 messages, 8.1 is missing, and 8.2 to 8.65 fill the store. The next nine
//! messages push 8.2 to 8.10 into the room, and 8.1 becomes a gap. The store can take another seven
//! before it evicts 8.2.
//!
//! A message that is released shortly before its turn needs that time too, so it also passes through
//! the room.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use super::{Slot, Store, Usage};
use crate::config::Limits;
use crate::ids::{MessageId, Origin};
use crate::report::statistics::Recorded;
use crate::time::Monotonic;

/// The room takes this fraction of the retention. One message always fits.
const ROOM_DIVISOR: u64 = 4;
/// A release is recent until this fraction of the retention has arrived. A message that a quick repair
/// releases has a whole retention before it, so a lossy stream does not use the room.
const RECENT_RELEASE_DIVISOR: u64 = 2;

/// Allocated when the first wait ends, or the first message moves in.
#[derive(Debug, Default)]
pub(super) struct WaitingRoom {
    /// The messages that are still held back.
    senders: BTreeMap<Origin, Sender>,
    held_back: Usage,
    /// The others, in the order in which they leave, each with the time of its release.
    released: VecDeque<(Guest, Monotonic)>,
    /// The messages whose [eviction is deferred](Store::defer_eviction), each with the time of its turn.
    deferred: VecDeque<(Guest, Monotonic)>,
    /// All messages in the room.
    usage: Usage,
    /// The recent releases, by their last ids. They do not overlap.
    releases: BTreeMap<MessageId, Release>,
    /// The same ids, oldest release first.
    release_order: VecDeque<MessageId>,
    /// Subscriptions have had their time to read what was released before this.
    read_before: Monotonic,
    /// During a restore, the indexes of the messages that were in the room.
    saved: Vec<u64>,
}

#[derive(Debug, Default)]
struct Sender {
    /// By sequence number. Never empty.
    guests: BTreeMap<u64, Guest>,
    usage: Usage,
}

/// A message in the room. Its record is among the [kept](super::kept) ones.
#[derive(Clone, Copy, Debug)]
struct Guest {
    slot: Slot,
    usage: Usage,
}

/// The end of a wait, which has released one sender's messages from the sequence number `first` on.
#[derive(Clone, Copy, Debug)]
struct Release {
    first: u64,
    at: Monotonic,
    /// All that had arrived by then.
    arrived: Usage,
}

impl WaitingRoom {
    /// Returns when a message was released, if that was recently.
    fn released_at(&self, id: MessageId) -> Option<Monotonic> {
        let (last, release) = self.releases.range(id..).next()?;
        (last.origin == id.origin && release.first <= id.sequence).then_some(release.at)
    }

    /// Releases a sender's messages up to `last`.
    fn release(&mut self, last: MessageId, release: Release) {
        self.releases.insert(last, release);
        self.release_order.push_back(last);

        let Some(sender) = self.senders.get_mut(&last.origin) else { return };
        for (_, guest) in sender.guests.extract_if(..=last.sequence, |_, _| true) {
            sender.usage = sender.usage - guest.usage;
            self.held_back = self.held_back - guest.usage;
            self.released.push_back((guest, release.at));
        }
        if sender.guests.is_empty() {
            self.senders.remove(&last.origin);
        }
    }

    /// If held-back messages exceed `limit`, returns the first one of the sender that uses the most.
    fn first_of_busiest(&self, limit: Usage) -> Option<MessageId> {
        if self.held_back.messages <= 1 || !self.held_back.exceeds(limit) {
            return None;
        }

        let is_about_bytes = self.held_back.bytes > limit.bytes;
        let weight = |usage: Usage| if is_about_bytes { usage.bytes } else { usage.messages };
        let (origin, sender) =
            self.senders.iter().max_by_key(|(_, sender)| weight(sender.usage))?;
        Some(MessageId { origin: *origin, sequence: *sender.guests.first_key_value()?.0 })
    }
}

impl Store {
    /// Returns whether a message moves to the room when its turn comes.
    pub(super) fn needs_room(&self, id: MessageId) -> bool {
        // Usually nothing is awaited, which is quicker to see.
        (self.ledger.waiting_since().is_some() && self.ledger.holds_back(id))
            || self.room.as_ref().is_some_and(|room| room.released_at(id).is_some())
    }

    pub(super) fn room_len(&self) -> usize {
        self.room.as_ref().map_or(0, |room| room.usage.messages as usize)
    }

    /// Takes a kept message out of the line, and gives up holes if too much is held back.
    pub(super) fn enter_room(
        &mut self,
        now: Monotonic,
        slot: Slot,
        limits: &Limits,
        counters: &mut Recorded,
    ) {
        let Some((id, guest)) = self.admit(slot) else { return };
        let (room, usage) = (self.room.get_or_insert_default(), guest.usage);

        if !self.ledger.holds_back(id) {
            room.released.push_back((guest, room.released_at(id).unwrap_or(now)));
            return;
        }

        let sender = room.senders.entry(id.origin).or_default();
        sender.guests.insert(id.sequence, guest);
        sender.usage = sender.usage + usage;
        room.held_back = room.held_back + usage;

        let half = Usage::fraction(limits, ROOM_DIVISOR) / 2;
        while let Some(first) = self.room.as_ref().and_then(|room| room.first_of_busiest(half)) {
            counters.limit_waiting_room_gaps += 1;
            self.end_wait(now, first);
        }
    }

    /// Takes a kept message out of the line, to leave the room before those that were released.
    ///
    /// Call this while the room is [full](Store::is_room_full). Evicting the message now would keep
    /// more older ones than a room holds. So it goes at the next instant, together with that excess.
    pub(super) fn defer_eviction(&mut self, now: Monotonic, slot: Slot) {
        if let Some((_, guest)) = self.admit(slot) {
            self.room.get_or_insert_default().deferred.push_back((guest, now));
        }
    }

    /// Counts a kept message against the room instead of the limits.
    fn admit(&mut self, slot: Slot) -> Option<(MessageId, Guest)> {
        self.leave_line(slot);
        self.uncount_own(slot);

        let (id, usage) = self.at(slot).map(|record| (record.id, Usage::of(record)))?;
        let room = self.room.get_or_insert_default();
        room.usage = room.usage + usage;
        Some((id, Guest { slot, usage }))
    }

    /// Whether the room holds more than its share of the retention.
    pub(super) fn is_room_full(&self, limits: &Limits) -> bool {
        self.room.as_ref().is_some_and(|room| {
            room.usage.messages > 1 && room.usage.exceeds(Usage::fraction(limits, ROOM_DIVISOR))
        })
    }

    /// Gives up what holds a message back.
    pub(super) fn end_wait(&mut self, now: Monotonic, id: MessageId) {
        self.ledger.give_up_before(id);
        self.note_releases(now);
    }

    /// Takes over the waits that have ended since the last call.
    pub(super) fn note_releases(&mut self, now: Monotonic) {
        for (first, last) in self.ledger.take_released() {
            let release = Release { first, at: now, arrived: self.arrived() };
            self.room.get_or_insert_default().release(last, release);
        }
    }

    /// Takes the next message out of the room, if one has to leave.
    ///
    /// None leaves at the instant of its release, when nobody can have read it. That matters only if one
    /// datagram or large message displaces more than half the room.
    pub(super) fn leave_room(&mut self, now: Monotonic, limits: &Limits) -> Option<Slot> {
        let is_full = self.is_room_full(limits);
        let room = self.room.as_mut()?;
        let has_to_leave = |released_at| released_at < if is_full { now } else { room.read_before };

        let deferred = room.deferred.pop_front_if(|(_, at)| *at < now);
        let (guest, _) =
            deferred.or_else(|| room.released.pop_front_if(|(_, at)| has_to_leave(*at)))?;
        room.usage = room.usage - guest.usage;
        Some(guest.slot)
    }

    /// Forgets the releases whose messages subscriptions have had time to read. That is never at the
    /// instant of the release, however much arrives in it.
    pub(super) fn forget_old_releases(&mut self, now: Monotonic, limits: &Limits) {
        if self.room.is_none() {
            return;
        }

        // An arrival counts once there is room for it, so that a run acts like its single messages.
        let excess = Usage::new(self.len(), self.bytes()) - Usage::fraction(limits, 1);
        let arrived = self.arrived() - excess;
        let recent = Usage::fraction(limits, RECENT_RELEASE_DIVISOR);

        let WaitingRoom { releases, release_order, read_before, .. } =
            &mut **self.room.get_or_insert_default();
        let is_old = |it: &Release| {
            it.at < *read_before || (it.at < now && (arrived - it.arrived).exceeds(recent))
        };
        while let Some(last) = release_order.pop_front_if(|it| releases.get(it).is_none_or(is_old))
        {
            releases.remove(&last);
        }
    }

    /// Returns whether a message is in the room, or was released recently.
    pub(crate) fn has_waited(&self) -> bool {
        self.ledger.has_released()
            || self.room.as_ref().is_some_and(|it| it.usage.messages > 0 || !it.releases.is_empty())
    }

    /// Lets the next eviction remove what was released before `time`.
    pub(crate) fn end_reading_time(&mut self, time: Monotonic) {
        self.room.get_or_insert_default().read_before = time;
    }

    /// Ends the wait of the messages in the room that are older than `age_max`.
    pub(super) fn expire_held_back(&mut self, now: Monotonic, age_max: Duration) {
        let senders = self.room.iter().flat_map(|room| &room.senders);
        let last_expired = senders.filter_map(|(&origin, sender)| {
            let is_expired = |(_, guest): &(_, &Guest)| self.age(guest.slot, now) > Some(age_max);
            let (&sequence, _) = sender.guests.iter().take_while(is_expired).last()?;
            Some(MessageId { origin, sequence })
        });

        for id in Vec::from_iter(last_expired) {
            self.end_wait(now, id);
        }
    }

    /// Call this after a restore, in which messages only seem to wait for those not yet loaded.
    ///
    /// Releases are not saved, so all that has left the queue counts as just released.
    pub(crate) fn finish_restore(&mut self, now: Monotonic) {
        self.ledger.restore_given_up();
        self.ledger.take_released();

        let passed_over = self.kept.iter().flat_map(|kept| &kept.passed_over);
        let origins = passed_over.filter_map(|(_, index)| Some(self.at(Slot(*index))?.id.origin));
        for origin in BTreeSet::from_iter(origins) {
            let last = MessageId { origin, sequence: self.ledger.readable_up_to(origin) };
            let release = Release { first: 1, at: now, arrived: self.arrived() };
            self.room.get_or_insert_default().release(last, release);
        }
    }

    /// Returns the indexes of the messages in the room. Those that will leave are first, in their order.
    pub(super) fn save_room(&self) -> Vec<u64> {
        let Some(room) = &self.room else { return Vec::new() };
        let held_back = room.senders.values().flat_map(|sender| sender.guests.values());
        let leaving = room.deferred.iter().chain(&room.released).map(|(guest, _)| guest);
        leaving.chain(held_back).map(|guest| guest.slot.0).collect()
    }

    /// Notes the result of [`Store::save_room`], for [`Store::refill_room`].
    pub(super) fn restore_room(&mut self, indexes: Vec<u64>) {
        if !indexes.is_empty() {
            self.room.get_or_insert_default().saved = indexes;
        }
    }

    /// Returns messages to the room, once they are loaded as passed over.
    pub(crate) fn refill_room(&mut self, now: Monotonic, limits: &Limits, counters: &mut Recorded) {
        let saved = self.room.as_mut().map(|room| std::mem::take(&mut room.saved));
        for slot in saved.into_iter().flatten().map(Slot) {
            if self.is_passed_over(slot) {
                self.enter_room(now, slot, limits, counters);
            }
        }
    }
}

#[cfg(test)]
mod tests;
