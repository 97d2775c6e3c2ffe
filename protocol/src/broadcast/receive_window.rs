//! The receive window: how much a node requests at a time.
//!
//! It has two bounds, like TCP's. A fetch must not fill the *store's* waiting room by itself, so at
//! most a sixteenth of the retention is requested beyond a sender's *front*: the first message that is
//! being fetched. The *link* gets twice what it has delivered in a round trip; see [`Pace`].
//!
//! Say that 8.3 to 8.9 are on offer, with 1.5 MiB each, and the sixteenth is 4 MiB. The node fetches
//! 8.3, the front, with 8.4 and 8.5, and starts 8.6 once 8.3 has arrived. The front is always allowed,
//! however large. Nobody offers 8.1 and 8.2, so they close it only for the [`offer_wait`], in which a
//! search can find a distant holder, and not at all if a peer is known to have evicted them.
//!
//! A new start's messages are held back by its predecessor, so that one's front closes their window too.
//!
//! Senders take turns, and share the sixteenth equally. A small retention therefore slows a fetch
//! over a long path. Pushed messages and requests for their lost chunks do not wait for the window,
//! and a download that has begun goes on if it has to change its source.

use std::time::Duration;

use super::store::{Store, Usage};
use crate::config::Limits;
use crate::effects::Effects;
use crate::ids::MessageId;
use crate::ids::set::IdRange;
use crate::time::Monotonic;

/// The senders that are being fetched get equal parts of the sixteenth, but no more parts than this.
const SENDERS_MAX: usize = 64;
/// The window looks back over this many earlier starts.
const PREDECESSORS_MAX: usize = 8;
/// A busy host answers in bursts, so a shorter round trip would show too little of its rate.
const ROUND_MIN: Duration = Duration::from_millis(5);

/// Returns that sixteenth, which is half of what may be held back in the waiting room.
pub(super) fn ahead_max(limits: &Limits) -> Usage {
    Usage::fraction(limits, 16)
}

/// Returns for how long a hole closes the window without an offer. An announcement may overtake the
/// comparison of ids that finds its sender's backlog, and a source may be restarting.
pub(super) fn offer_wait(fx: &Effects) -> Duration {
    Duration::from_secs(1) + fx.sessions.overall_rtt().smoothed().unwrap_or_default() * 4
}

/// What repair is fetching.
pub(super) trait Requests {
    /// Returns the first message from `first` on that has a request.
    fn first_from(&self, first: MessageId) -> Option<MessageId>;

    /// Returns the first missing message in `range` that is on offer.
    fn first_unrequested(&self, store: &Store, range: IdRange) -> Option<MessageId>;

    /// Estimates up to `limit` messages in a valid `range` that are on offer or await their reply.
    fn expected(&self, limits: &Limits, range: IdRange, limit: u64) -> Usage;
}

/// What is being downloaded.
pub(super) trait Transfers {
    /// Iterates over the messages from `first` on, with the lengths of their payloads.
    fn iter_from(&self, first: MessageId) -> impl Iterator<Item = (MessageId, usize)>;

    /// Returns the first message from `first` on that has a holder, or whose chunks are arriving.
    fn first_under_way(&self, first: MessageId) -> Option<MessageId>;
}

/// The store's bound. It has no state of its own.
pub(super) struct ReceiveWindow<'a, T> {
    limits: &'a Limits,
    store: &'a Store,
    pub(super) repair: &'a dyn Requests,
    downloads: Option<&'a T>,
    /// A hole that has made no progress since before this time no longer closes the window.
    stale_before: Monotonic,
}

impl<'a, T: Transfers> ReceiveWindow<'a, T> {
    pub(super) fn new(
        fx: &'a Effects,
        store: &'a Store,
        repair: &'a dyn Requests,
        downloads: Option<&'a T>,
    ) -> Self {
        let stale_before = fx.now - offer_wait(fx);
        Self { limits: &fx.config.limits, store, repair, downloads, stale_before }
    }

    /// Returns how many messages of `bytes` each may be requested, from `id` on.
    pub(super) fn room(&self, id: MessageId, bytes: usize) -> u64 {
        match self.waiting_successor(id).or_else(|| self.front_before(id)) {
            Some(front) => self.room_behind(front, id, bytes),
            None => 1 + self.part().holds(bytes),
        }
    }

    /// Like [`ReceiveWindow::room`], for an earlier message of the same sender as the `front`.
    fn room_behind(&self, front: MessageId, id: MessageId, bytes: usize) -> u64 {
        debug_assert!(front.origin == id.origin && front < id);
        let part = self.part();
        let Some(between) = IdRange::between(front.sequence, id) else { return part.holds(bytes) };

        let mut used = Usage::default();
        for usage in self.received(between, bytes).chain(self.downloading(between)) {
            used = used + usage;
            if used.exceeds(part) {
                return 0;
            }
        }

        let others = (between.more + 1).saturating_sub(used.messages);
        let expected = self.repair.expected(self.limits, between, others.min(part.messages));
        (part - used - expected).holds(bytes)
    }

    /// Iterates over the room that each received message in `range` takes. Evicted ones count too, with
    /// a payload of `presumed_bytes`, or the window would open just when the store overflows.
    fn received(&self, range: IdRange, presumed_bytes: usize) -> impl Iterator<Item = Usage> {
        let store = self.store;
        // A stream asks this for each download, so looking up every id would be too slow.
        let entry = store.ledger.entry(range.origin);
        let mut slots = entry.map(|entry| entry.slots_from(range.first).peekable());

        store.known().known_in(range).map(move |id| {
            let is_this = |(sequence, _): &(u64, _)| *sequence == id.sequence;
            let record = match slots.as_mut().and_then(|slots| slots.next_if(is_this)) {
                Some((_, slot)) => store.at(slot),
                None => store.get(id),
            };
            record.map_or(Usage::estimate(1, presumed_bytes), Usage::of)
        })
    }

    /// Iterates over the room that each download in `range` will take.
    fn downloading(&self, range: IdRange) -> impl Iterator<Item = Usage> {
        let last = range.last_id();
        self.downloads
            .into_iter()
            .flat_map(move |downloads| downloads.iter_from(range.first_id()))
            .take_while(move |(id, _)| Some(*id) <= last)
            .map(|(_, bytes)| Usage::estimate(1, bytes))
    }

    /// Returns an earlier message of `id`'s sender whose predecessors are still being fetched.
    fn waiting_successor(&self, id: MessageId) -> Option<MessageId> {
        let first_wait = |origin| self.store.ledger.successors_of(origin).next();
        let (successor, predecessor) = first_wait(id.origin).filter(|(it, _)| *it < id)?;

        let earlier = |it: &MessageId| Some(first_wait(it.origin)?.1);
        std::iter::successors(Some(predecessor), earlier)
            .take(PREDECESSORS_MAX)
            .map(|last| MessageId { sequence: last.sequence.saturating_add(1), ..last })
            .any(|next| self.front_before(next).is_some())
            .then_some(successor)
    }

    /// Returns the front of `id`'s sender, if it precedes `id`. No subscription waits for a message
    /// that was given up.
    fn front_before(&self, id: MessageId) -> Option<MessageId> {
        let given_up = self.store.ledger.entry(id.origin).map_or(0, |entry| entry.given_up);
        let earlier = IdRange::between(given_up, id)?;

        let started = self.first_started(earlier.first_id()).filter(|first| *first < id);
        let offered = self.repair.first_unrequested(self.store, earlier);
        let front = offered.into_iter().chain(started).min();
        self.new_hole_before(front.unwrap_or(id)).or(front)
    }

    /// Returns the first awaited message before `id`, if a holder may yet offer it.
    fn new_hole_before(&self, id: MessageId) -> Option<MessageId> {
        let ledger = &self.store.ledger;
        let after_evicted = ledger.last_evicted(id.origin).checked_add(1)?;
        let hole = ledger.awaited(id.origin, after_evicted, id.sequence - 1).next()?;
        (ledger.stalled_since(id.origin)? > self.stale_before).then_some(hole.first_id())
    }

    /// Returns the first message from `first` on that has a request, or a download that is under way.
    fn first_started(&self, first: MessageId) -> Option<MessageId> {
        let download = self.downloads.and_then(|all| all.first_under_way(first));
        self.repair.first_from(first).into_iter().chain(download).min()
    }

    /// Returns one sender's part of the sixteenth.
    fn part(&self) -> Usage {
        let first_sender = self.first_started(MessageId::new(0, 0, 0));
        let next_sender =
            |id: &MessageId| self.first_started(MessageId { sequence: u64::MAX, ..*id });
        let senders = std::iter::successors(first_sender, next_sender).take(SENDERS_MAX).count();

        ahead_max(self.limits) / senders.max(1) as u64
    }
}

/// What has arrived in the current round trip and in the one before, in messages or bytes.
#[derive(Debug, Default)]
pub(super) struct Pace {
    round_began: Monotonic,
    arrived: usize,
    arrived_before: usize,
}

impl Pace {
    /// Returns how much may be outstanding. Sources then always have some requests queued, so their
    /// congestion windows set the pace, but a retry waits behind few others.
    pub(super) fn window(&self) -> usize {
        2 * self.arrived.max(self.arrived_before)
    }

    pub(super) fn on_arrival(&mut self, now: Monotonic, rtt: Option<Duration>, amount: usize) {
        if now.since(self.round_began) > rtt.unwrap_or_default().max(ROUND_MIN) {
            self.round_began = now;
            self.arrived_before = std::mem::take(&mut self.arrived);
        }
        self.arrived += amount;
    }
}
