//! Keeps the ledger within its capacity, by dropping its oldest knowledge.
//!
//! A sender without a stored message is *idle*. Idle senders leave in the order in which their
//! entries last changed, so no clock is involved. Beyond half the capacity they are no longer
//! *listed* to peers, and beyond all of it they are *forgotten*. A node cannot tell a forgotten id
//! from one that it has missed. The unlisted half is the margin within which its peers stop
//! mentioning a sender, without any agreement between them.
//!
//! Holes have the same capacity. Beyond it, the oldest are *closed*: their ids count as gone.
//!
//! Neither forgetting nor closing changes the summary, so nodes that received the same messages
//! still agree. A node acts on a listing of senders that it may have forgotten only if that comes
//! from a neighbour.
//!
//! Senders do not leave in the order of their stamps, because those known only by name have none.
//! An old sender whose message was just refused would also be forgotten, and fetched again at once.

use std::collections::BTreeMap;

use super::{Horizon, Ledger};
use crate::ids::set::IdRange;
use crate::ids::{MessageId, Origin};

/// Making room scans the ledger, so it frees this fraction of the capacity at a time.
const STEP_DIVISOR: usize = 32;

#[derive(Clone, Debug, Default)]
pub(super) struct Room {
    pub(super) horizon: Horizon,
    /// Idle senders up to this version are not listed.
    unlisted: u64,
    /// The highest version of a forgotten entry.
    forgotten: u64,
    /// The number of senders after the last scan.
    scanned_len: usize,
    /// How often a stored message has put an unlisted sender's gone ids back on the list.
    relistings: u64,
}

impl Ledger {
    /// Returns the most senders, and the most holes, that the ledger keeps.
    ///
    /// This is `limit`, unless the messages in memory or on disk have very many senders. A peer may evict a
    /// message a whole store later than this node. With 2.5 times their number, they fit in either
    /// half of the ledger, with some idle senders beside them.
    pub(crate) fn capacity(&self, limit: usize) -> usize {
        let on_disk = self.history.as_ref().map_or(0, |history| history.on_disk.senders());
        limit.max(self.storing.max(on_disk) * 5 / 2)
    }

    /// Returns whether senders and holes are within the capacity.
    pub(crate) fn fits(&self, limit: usize) -> bool {
        self.len().max(self.holes) <= self.capacity(limit)
    }

    /// Makes the ledger fit its capacity, and returns how many senders it forgot. The node's own
    /// sender, `me`, stays.
    pub(crate) fn make_room(&mut self, limit: usize, me: Origin) -> usize {
        let len = self.len();
        let capacity = self.capacity(limit);
        let step = capacity / STEP_DIVISOR;
        if self.holes > capacity {
            self.close_holes(self.holes - capacity + step);
        }

        let scanned_len = self.room.as_ref().map_or(0, |room| room.scanned_len);
        if len <= (scanned_len + step).clamp(capacity.div_ceil(2), capacity) {
            return 0;
        }

        let idle = self.entries().filter(|(origin, entry)| entry.is_idle() && *origin != me);
        let idle = idle.filter(|(origin, _)| !self.has_history_of(*origin));
        let mut idle: Vec<_> = idle.map(|(origin, entry)| (entry.version, origin)).collect();
        let unlisted = lowest(&mut idle, len - capacity.div_ceil(2));
        let version = unlisted.iter().map(|(version, _)| *version).max().unwrap_or(0);

        let forgotten = lowest(unlisted, if len > capacity { len - capacity + step } else { 0 });
        forgotten.iter().for_each(|(_, origin)| self.forget(*origin));
        if let Some(gaps) = &mut self.gaps {
            gaps.timers.retain(|timer| self.entries.get(timer.origin).is_some());
            gaps.supplied.retain(|origin, _| self.entries.get(*origin).is_some());
        }

        let room = self.room.get_or_insert_default();
        room.unlisted = room.unlisted.max(version);
        room.scanned_len = self.entries.len();
        forgotten.len()
    }

    pub(super) fn forget(&mut self, origin: Origin) {
        self.give_up(origin, u64::MAX);
        self.abandon(IdRange::starting_at(MessageId { origin, sequence: 1 }));
        self.history.iter_mut().for_each(|history| history.forget(origin));
        let Some(entry) = self.entries.remove(origin) else { return };
        self.holes -= entry.holes();
        self.gaps.iter_mut().for_each(|gaps| _ = gaps.successors.dates.remove(&origin));
        let room = self.room.get_or_insert_default();
        room.horizon.cover(origin.incarnation, origin.incarnation, entry.stamp);
        room.forgotten = room.forgotten.max(entry.version);
    }

    /// Closes the `count` oldest holes. Awaited ones go last, and are reported as gaps.
    fn close_holes(&mut self, count: usize) {
        let holes = self.entries().flat_map(|(origin, entry)| {
            let ends = entry.known.ranges().iter().skip(1).map(|(first, _)| first - 1);
            ends.map(move |last| (last > entry.given_up, entry.version, origin, last))
        });
        let mut holes: Vec<_> = holes.collect();
        let oldest = lowest(&mut holes, count);
        oldest.sort_unstable();
        // These are each sender's lowest holes, so one range up to the last closes them all.
        let ends: BTreeMap<_, _> =
            oldest.iter().map(|&(.., origin, last)| (origin, last)).collect();
        for (origin, last) in ends {
            self.give_up(origin, last);
            // Once they count as known, their gaps could not be reported.
            let holes = self.known().missing_in(IdRange { origin, first: 1, more: last - 1 });
            Vec::from_iter(holes).into_iter().for_each(|ids| self.abandon(ids));
            self.change(origin, |entry| entry.known.insert_range(entry.known.ranges()[0].0, last));
        }
    }

    /// Returns the known ids in `first..end` that the node lists to its peers.
    pub(crate) fn listed(
        &self,
        first: MessageId,
        end: Option<MessageId>,
    ) -> impl Iterator<Item = IdRange> {
        let unlisted = self.room.as_ref().map_or(0, |room| room.unlisted);
        self.known().between(first, end).filter(move |range| {
            self.entry(range.origin).is_some_and(|it| !it.is_idle() || it.gone_version > unlisted)
        })
    }

    /// Call this before a message of the sender is stored.
    pub(super) fn count_relisting(&mut self, origin: Origin) {
        if let Some(room) = &mut self.room
            && let Some(entry) = self.entries.get(origin)
        {
            let is_unlisted = entry.is_idle() && entry.gone_version <= room.unlisted;
            room.relistings += u64::from(is_unlisted && !entry.known.ranges().is_empty());
        }
    }

    /// Returns a number that changes when ids are listed again, which the checksum does not show.
    pub(crate) fn relistings(&self) -> u64 {
        self.room.as_ref().map_or(0, |room| room.relistings)
    }

    /// Returns whether this node or another has stopped listing a sender.
    pub(crate) fn has_overflowed(&self) -> bool {
        self.room.is_some()
    }

    /// Notes that a peer's ledger has overflowed, so that it cannot name all that this node lacks.
    pub(crate) fn on_peer_overflow(&mut self) {
        self.room.get_or_insert_default();
    }

    /// Returns the highest version of a forgotten entry, or 0 if there is none.
    pub(crate) fn forgotten_version(&self) -> u64 {
        self.room.as_ref().map_or(0, |room| room.forgotten)
    }

    pub(crate) fn horizon(&self) -> Option<&Horizon> {
        self.room.as_ref().map(|room| &room.horizon)
    }

    /// Returns the horizon of an empty ledger, to restore it.
    pub(crate) fn horizon_mut(&mut self) -> &mut Horizon {
        &mut self.room.get_or_insert_default().horizon
    }

    /// Returns whether an unknown message with this stamp may be one that was forgotten.
    pub(crate) fn is_behind_horizon(&self, origin: Origin, stamp: u64) -> bool {
        self.horizon_of(origin).is_some_and(|horizon| stamp <= horizon)
    }

    /// Returns whether a sender has no stored message, and some of its ids may have been forgotten.
    pub(crate) fn may_have_forgotten(&self, origin: Origin) -> bool {
        self.horizon_of(origin).is_some() && self.entry(origin).is_none_or(|it| it.is_idle())
    }

    fn horizon_of(&self, origin: Origin) -> Option<u64> {
        let horizon = self.horizon()?;
        self.entry(origin).map_or_else(|| horizon.stamp_for(origin), |entry| entry.horizon)
    }
}

/// Returns the `count` lowest of `items`, in any order.
fn lowest<T: Ord>(items: &mut [T], count: usize) -> &mut [T] {
    if count < items.len() { items.select_nth_unstable(count).0 } else { items }
}
