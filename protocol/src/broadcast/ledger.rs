//! The ledger: what a node knows about each sender's ids, in bounded memory.
//!
//! Senders number their messages from 1, so any id shows that all lower ones exist. Each such id is
//! in one of these states:
//!
//! | State | Meaning | A copy of it is |
//! |---|---|---|
//! | Held | The message is stored | A duplicate |
//! | Gone | The message was evicted or refused | A duplicate |
//! | Awaited | The message is missing | Accepted |
//! | Given up | The message is missing, and was reported as a gap ([`gaps`]) | Accepted, as late |
//!
//! Held and gone ids are *known*. Two rules bound the ledger, and [`room`] applies them:
//!
//! 1. **A new id is never refused for lack of room.** The oldest knowledge goes instead.
//! 2. **Ids outlive messages.** A sender with a stored message is listed and remembered, and one with a
//!    message in the history is remembered.
//!
//! The ledger knows nothing of payloads, peers or frames.
//!
//! A *hole* is missing ids between known ones: a node with 8.1 and 8.5 has the hole 8.2 to 8.4. The
//! node accepts those messages, even after their gap, until a full ledger closes the hole.

use gaps::Gaps;
use room::Room;

use super::history::History;
use crate::datagram::extension::Unsent;
use crate::ids::by_origin::ByOrigin;
use crate::ids::set::{Checksum, IdRange, Ids};
use crate::ids::{Incarnation, MessageId, NodeId, Origin};
use crate::time::Monotonic;

mod date;
mod entry;
#[cfg(test)]
mod exhaustive;
mod gaps;
mod history;
mod horizon;
mod room;
mod successors;

pub(crate) use date::{Date, Moment};
pub(crate) use entry::{Entry, Slot};
pub(crate) use gaps::QuietSender;
pub(crate) use horizon::Horizon;

/// One [`Entry`] per sender. The boxes are allocated on first use, to keep simulated nodes small.
#[derive(Clone, Debug, Default)]
pub(crate) struct Ledger {
    entries: ByOrigin<Entry>,
    /// The number of changes so far; see [`Entry::version`].
    pub(crate) version: u64,
    /// The number of senders with a stored message.
    storing: usize,
    /// The number of holes: runs of missing ids between two known ones.
    holes: usize,
    /// Covers each message that has arrived, once. Making room does not change it, so nodes that
    /// have received the same messages agree, whatever they have forgotten.
    pub(crate) checksum: Checksum,
    pub(crate) gaps: Option<Box<Gaps>>,
    room: Option<Box<Room>>,
    /// Present if the driver keeps one.
    pub(crate) history: Option<Box<History>>,
}

/// The result of looking up a message id.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Lookup {
    /// The message is stored in this slot.
    Held(Slot),
    /// The id is known, but the message has left the arrival queue or was refused.
    Gone,
    Unknown,
}

impl Ledger {
    /// The ledger's bytes per stored message, including spare capacity.
    pub(crate) const BYTES_PER_MESSAGE: usize = 2 * size_of::<(u64, u64)>();

    /// Returns the number of senders.
    pub(crate) fn len(&self) -> usize {
        self.entries.len()
    }

    pub(crate) fn entry(&self, origin: Origin) -> Option<&Entry> {
        self.entries.get(origin)
    }

    pub(crate) fn entries(&self) -> impl Iterator<Item = (Origin, &Entry)> {
        self.entries.iter_from(Origin { node: NodeId(0), incarnation: 0 })
    }

    /// Returns the held and gone ids.
    pub(crate) fn known(&self) -> Ids<'_, Entry> {
        Ids::new(&self.entries, |entry| &entry.known)
    }

    /// Returns the ids of the stored messages.
    pub(crate) fn held(&self) -> Ids<'_, Entry> {
        Ids::new(&self.entries, |entry| &entry.held)
    }

    /// Returns the last message that is stored or awaited, of a node's starts before the incarnation
    /// `before`. Naming one that is gone would only give a gap to those who have never heard of it.
    pub(crate) fn last_before(&self, node: NodeId, before: Incarnation) -> Option<MessageId> {
        let entries = self.entries.iter_from(Origin { node, incarnation: 0 });
        let earlier =
            entries.take_while(|(origin, _)| *origin < Origin { node, incarnation: before });

        let last_ids = earlier.filter_map(|(origin, entry)| {
            let awaited = self.awaited(origin, 1, u64::MAX).last().and_then(|ids| ids.last());
            let held = entry.held.ranges().last().map(|(_, last)| *last);
            Some(MessageId { origin, sequence: awaited.max(held)? })
        });
        last_ids.last()
    }

    pub(crate) fn find(&self, id: MessageId) -> Lookup {
        let entry = self.entry(id.origin).filter(|entry| entry.known.contains(id.sequence));
        entry.map_or(Lookup::Unknown, |it| it.slot(id.sequence).map_or(Lookup::Gone, Lookup::Held))
    }

    /// Records messages that are stored from `slot` on, and whose highest stamp is `stamp`. Either
    /// all of them are unknown, or all are gone.
    pub(crate) fn insert(&mut self, now: Monotonic, ids: IdRange, slot: Slot, stamp: u64) {
        self.count_relisting(ids.origin);
        let (was_known, given_up) = self.learn(now, ids, |entry| {
            let was_known = entry.known.contains(ids.first);
            entry.add_known(ids, stamp);
            entry.add_held(ids, slot);
            (was_known, entry.given_up)
        });
        if !was_known {
            self.checksum = ids.ids().map(Checksum::of).fold(self.checksum, Checksum::plus);
        }
        if let (Some(gaps), Some(more_late)) = (&mut self.gaps, given_up.checked_sub(ids.first)) {
            gaps.late += more_late.min(ids.more) + 1;
        }
    }

    /// Records an unknown message that has arrived but is not stored, and reports it as a gap.
    pub(crate) fn refuse(&mut self, now: Monotonic, id: MessageId, stamp: u64) {
        if self.entry(id.origin).is_none_or(|entry| entry.given_up < id.sequence) {
            self.gaps.get_or_insert_default().report(IdRange::one(id));
        }
        let ids = IdRange::one(id);
        if self.is_behind_horizon(id.origin, stamp) {
            // It is usually in the checksum already, and peers may have forgotten it too.
            self.learn(now, ids, |entry| entry.add_known(ids, stamp));
        } else {
            self.checksum = self.checksum.plus(Checksum::of(id));
            self.insert_gone(now, ids, stamp);
        }
    }

    /// Records gone ids that the checksum already covers.
    pub(crate) fn insert_gone(&mut self, now: Monotonic, ids: IdRange, stamp: u64) {
        self.learn(now, ids, |entry| {
            entry.add_known(ids, stamp);
            entry.gone_version = entry.version;
        });
    }

    /// Records that these ids exist. The missing ones are awaited, as are their senders' earlier
    /// ones.
    pub(crate) fn expect(&mut self, now: Monotonic, ranges: &[IdRange]) {
        for id in ranges.iter().filter_map(IdRange::last_id) {
            if self.entry(id.origin).is_none_or(|entry| entry.highest < id.sequence) {
                self.learn(now, IdRange::one(id), |_| ());
            }
        }
    }

    /// Records the eviction of held messages, the last of which has this date.
    pub(crate) fn evict(&mut self, ids: IdRange, date: Date) {
        self.change(ids.origin, |entry| {
            entry.date.update(date);
            entry.evicted = entry.evicted.max(date.sequence);
            entry.gone_version = entry.version;
            entry.held.remove_range(ids.first, ids.first + ids.more);
            entry.remove_slots(ids);
        });
    }

    /// Records that a retained value has left the arrival queue. It stays held, without a slot.
    pub(crate) fn keep(&mut self, id: MessageId) {
        self.change(id.origin, |entry| entry.remove_slots(IdRange::one(id)));
    }

    /// Notes the date of a message that is not stored, if its sender has an entry.
    pub(crate) fn set_date(&mut self, origin: Origin, date: Date, why: Unsent) {
        if let Some(entry) = self.entries.get_mut(origin) {
            entry.date.update(date);
            if why == Unsent::Evicted {
                entry.evicted = entry.evicted.max(date.sequence);
            }
        }
    }

    /// Like [`Ledger::change`], for a change that shows the valid range `ids` to exist.
    fn learn<T>(
        &mut self,
        now: Monotonic,
        ids: IdRange,
        change: impl FnOnce(&mut Entry) -> T,
    ) -> T {
        let (result, needs_timer) = self.change(ids.origin, |entry| {
            entry.highest = entry.highest.max(ids.first + ids.more);
            (change(entry), !entry.has_timer && entry.awaits_any())
        });
        if needs_timer {
            self.start_timer(now, ids.origin);
        }
        result
    }

    /// Changes a sender's entry, which is created if needed, and makes it the newest.
    fn change<T>(&mut self, origin: Origin, change: impl FnOnce(&mut Entry) -> T) -> T {
        let entry = self.entries.or_default(origin);
        if let Some(room) = self.room.as_ref().filter(|_| entry.version == 0) {
            entry.horizon = room.horizon.stamp_for(origin);
        }
        self.version += 1;
        entry.version = self.version;

        self.holes -= entry.holes();
        self.storing -= usize::from(!entry.is_idle());
        let held_back = entry.first_held_back();
        let has_timer = entry.has_timer;

        let result = change(entry);
        self.holes += entry.holes();
        self.storing += usize::from(!entry.is_idle());

        if let Some(sequence) = held_back {
            self.note_released(MessageId { origin, sequence });
        }
        if has_timer {
            self.release_successors(origin);
        }
        result
    }
}
