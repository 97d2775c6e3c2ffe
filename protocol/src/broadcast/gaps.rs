//! Gap detection: decides when a missing message is no longer waited for.
//!
//! Senders number their messages from 1, so any id shows that all lower ones exist. A missing
//! message that no peer offers within the timeout is given up and reported. It stays unknown to the
//! store, so the node still accepts and relays it if it turns up, unless [`Gaps::close_old_holes`]
//! needs its id range.
//!
//! Each sender with missing messages has one timer. A *hole* is a range of unknown ids below a
//! known id of the same sender. Each hole splits the sender's known ids, and so costs one of the
//! store's limited id ranges.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use super::store::{Date, Store};
use crate::ids::set::IdRange;
use crate::ids::{MessageId, Origin};
use crate::report::delivery::Gap;
use crate::time::Monotonic;

/// A message that is being fetched is given up after this many timeouts.
const TIMEOUTS_MAX: u8 = 60;
/// The maximum number of gap reports queued for the driver. Older ones are dropped but counted.
const REPORTS_MAX: usize = 1_024;
/// The table has room for this many senders with awaited messages, however low the node's own
/// `id_ranges_max` is. A peer with the default limit can name this many in one anti-entropy
/// comparison. None of them may be dropped, because the peer does not name them again once the
/// comparison has found nothing to fetch.
const AWAITED_ROOM_MIN: usize = 100_000;
/// The pause after a search of a full table that found few senders to drop.
const SEARCH_PAUSE: Duration = Duration::from_millis(500);
/// A given-up hole stays open at least this long, so that anti-entropy can still fill it.
const HOLE_AGE_MIN: Duration = Duration::from_secs(10);

/// The missing messages of all senders.
#[derive(Debug, Default)]
pub(crate) struct Gaps {
    senders: BTreeMap<Origin, Missing>,
    /// The start of the running timer of each sender whose missing messages are still awaited.
    /// Start times are stored instead of deadlines, because the timeout varies with the RTT and its
    /// current value applies to all timers.
    timers: BTreeSet<(Monotonic, Origin)>,
    /// [`Gaps::drop_oldest`] does not scan the table before this time.
    next_search: Monotonic,
    /// [`Gaps::close_old_holes`] does nothing before this time.
    next_close: Monotonic,
    /// The last sender that did not fit in the table; see [`Gaps::give_up_at_once`].
    overflow: Option<Origin>,
    pub(crate) reports: VecDeque<Gap>,
    /// The totals of reported gaps, of the messages in them, and of such messages that arrived
    /// later.
    pub(crate) count: u64,
    pub(crate) messages: u64,
    pub(crate) late: u64,
}

/// The state of one sender, in sequence numbers.
#[derive(Debug, Default)]
struct Missing {
    /// The highest sequence number known to exist.
    highest: u64,
    /// Unknown messages up to this number are no longer awaited.
    given_up: u64,
    /// The value of `given_up` at the last run of [`Gaps::close_old_holes`].
    closable: u64,
    /// The running timer covers messages up to this number; 0 without a timer.
    timed_up_to: u64,
    /// The lowest missing number at the last timeout, and how many timeouts it has outlasted.
    first_missing: u64,
    timeouts: u8,
    /// The start of the running timer, or else of the last one.
    started: Monotonic,
    /// The send time and age of the sender's last message that a peer has evicted.
    date: Date,
}

/// Returns the unknown ids of `origin` above `after` and up to `last`.
fn unknown(store: &Store, origin: Origin, after: u64, last: u64) -> impl Iterator<Item = IdRange> {
    let range =
        (after < last).then(|| IdRange { origin, first: after + 1, more: last - after - 1 });
    range.into_iter().flat_map(|range| store.known().missing_in(range))
}

fn is_unknown_sender(store: &Store, origin: Origin) -> bool {
    store.origins.listing(origin).is_none()
}

impl Gaps {
    /// Returns whether any id up to `id` is unknown.
    pub(super) fn has_unknown_up_to(store: &Store, id: MessageId) -> bool {
        !store.known().contains_all_up_to(id)
    }

    /// Records that `id` exists, and starts a wait for missing ids up to `id`.
    ///
    /// Once the table has `senders_max` entries, a new sender displaces those whose gaps have all
    /// been reported. The senders in `store` always have room, because the store has its own limit.
    pub(super) fn expect(
        &mut self,
        store: &Store,
        id: MessageId,
        now: Monotonic,
        senders_max: usize,
    ) {
        let needs_room =
            self.senders.len() >= senders_max && !self.senders.contains_key(&id.origin);
        let is_still_full = needs_room && !self.drop_oldest(store, now);
        if is_still_full
            && is_unknown_sender(store, id.origin)
            && self.senders.len() >= AWAITED_ROOM_MIN
        {
            return self.give_up_at_once(store, id);
        }
        let sender = self.senders.entry(id.origin).or_default();
        sender.highest = sender.highest.max(id.sequence);
        if sender.timed_up_to == 0 && sender.highest > sender.given_up {
            (sender.timed_up_to, sender.started) = (sender.highest, now);
            self.timers.insert((now, id.origin));
        }
    }

    /// Immediately reports the ids up to `id` as a gap, for a sender that does not fit in the
    /// table. The last such sender stays in the table, so that subscriptions get a gap too.
    fn give_up_at_once(&mut self, store: &Store, id: MessageId) {
        // Remove the previous overflow sender, after reporting what was still awaited of it.
        let previous = self.overflow.replace(id.origin);
        if let Some(origin) = previous.filter(|it| is_unknown_sender(store, *it)) {
            let (given_up, highest) = (self.given_up(origin), self.highest(origin));
            if given_up < highest {
                self.report(Gap::new(origin, given_up + 1, highest));
            }
            self.forget(origin);
        }
        let sender = Missing { highest: id.sequence, given_up: id.sequence, ..Missing::default() };
        self.senders.insert(id.origin, sender);
        self.report(Gap::new(id.origin, 1, id.sequence));
    }

    /// Drops up to a tenth of the senders, oldest first. Only those qualify that are unknown to the
    /// store and whose gaps have all been reported. Returns whether any was dropped.
    fn drop_oldest(&mut self, store: &Store, now: Monotonic) -> bool {
        if now < self.next_search {
            return false;
        }
        let finished = self.senders.iter().filter(|(origin, sender)| {
            sender.timed_up_to == 0
                && is_unknown_sender(store, **origin)
                && self.overflow != Some(**origin)
        });
        let mut oldest: Vec<_> =
            finished.map(|(origin, sender)| (sender.started, *origin)).collect();
        oldest.sort_unstable();
        let count = self.senders.len().div_ceil(10);
        if oldest.len() < count {
            self.next_search = now + SEARCH_PAUSE;
        }
        oldest.iter().take(count).for_each(|(_, origin)| self.forget(*origin));
        !oldest.is_empty()
    }

    /// Keeps the refused messages of a sender as a gap for subscriptions, although the store is
    /// about to forget the sender. Does nothing if the table is full of senders that cannot be
    /// dropped.
    pub(super) fn keep_refused(
        &mut self,
        store: &Store,
        origin: Origin,
        now: Monotonic,
        senders_max: usize,
    ) {
        let Some(date) = store.date_of_evicted(origin) else { return };
        if self.senders.len() < senders_max || self.drop_oldest(store, now) {
            let (highest, given_up) = (date.sequence, date.sequence);
            let sender = Missing { highest, given_up, started: now, date, ..Missing::default() };
            self.senders.insert(origin, sender);
        }
    }

    pub(super) fn forget(&mut self, origin: Origin) {
        if let Some(sender) = self.senders.remove(&origin) {
            self.timers.remove(&(sender.started, origin));
        }
    }

    /// Returns whether any message of `origin` is missing and not yet given up.
    pub(super) fn awaits(&self, store: &Store, origin: Origin) -> bool {
        let sender = self.senders.get(&origin);
        sender.is_some_and(|it| unknown(store, origin, it.given_up, it.highest).next().is_some())
    }

    pub(super) fn awaits_any(&self, store: &Store) -> bool {
        self.timers.iter().any(|(_, origin)| self.awaits(store, *origin))
    }

    /// Counts those of the newly stored `ids` that had been given up, and so arrived late.
    pub(super) fn on_stored(&mut self, ids: IdRange) {
        // `ids` holds `more + 1` messages. Those up to `given_up` are late.
        let more_late = self.given_up(ids.origin).checked_sub(ids.first);
        self.late += more_late.map_or(0, |more| more.min(ids.more) + 1);
    }

    /// Returns the sequence number up to which unknown messages of `origin` are given up.
    pub(crate) fn given_up(&self, origin: Origin) -> u64 {
        self.senders.get(&origin).map_or(0, |sender| sender.given_up)
    }

    /// Returns the highest sequence number of `origin` that is known to exist, or 0 if the sender
    /// is not tracked.
    pub(crate) fn highest(&self, origin: Origin) -> u64 {
        self.senders.get(&origin).map_or(0, |sender| sender.highest)
    }

    pub(super) fn on_date(&mut self, origin: Origin, date: Date) {
        if let Some(sender) = self.senders.get_mut(&origin) {
            sender.date.update(date);
        }
    }

    pub(crate) fn date(&self, origin: Origin) -> Option<Date> {
        self.senders.get(&origin).map(|sender| sender.date)
    }

    pub(crate) fn origins(&self) -> impl Iterator<Item = Origin> {
        self.senders.keys().copied()
    }

    pub(super) fn awaited_senders(&self) -> usize {
        self.timers.len()
    }

    pub(super) fn deadline(&self, timeout: impl FnOnce() -> Duration) -> Option<Monotonic> {
        self.timers.first().map(|(started, _)| *started + timeout())
    }

    /// Gives up on the messages that have timed out, and returns the senders with a new gap.
    /// `first_awaited` returns the lowest sequence number in a range that may still arrive.
    pub(super) fn tick(
        &mut self,
        now: Monotonic,
        timeout: Duration,
        store: &Store,
        first_awaited: impl Fn(IdRange) -> Option<u64>,
    ) -> Vec<Origin> {
        let mut with_gap = Vec::new();
        while self.deadline(|| timeout).is_some_and(|due| due <= now)
            && let Some((_, origin)) = self.timers.pop_first()
        {
            let Some(mut sender) = self.senders.remove(&origin) else { continue };
            // Count the timeouts for which the same message has been the first one missing.
            let missing = || unknown(store, origin, sender.given_up, sender.timed_up_to);
            let first = missing().next().map_or(0, |range| range.first);
            sender.timeouts = if first == sender.first_missing { sender.timeouts + 1 } else { 1 };
            sender.first_missing = first;
            // Give up on the messages below the first one that may still arrive.
            let still_awaited =
                missing().find_map(&first_awaited).filter(|_| sender.timeouts < TIMEOUTS_MAX);
            let give_up_to = still_awaited.map_or(sender.timed_up_to, |sequence| sequence - 1);
            for range in unknown(store, origin, sender.given_up, give_up_to) {
                sender.given_up = range.first + range.more;
                self.report(Gap::new(origin, range.first, sender.given_up));
                with_gap.push(origin);
            }
            // Restart the timer if any are left. Otherwise remember only what was given up.
            if unknown(store, origin, sender.given_up, sender.highest).next().is_some() {
                (sender.timed_up_to, sender.started) = (sender.highest, now);
                self.timers.insert((now, origin));
            } else {
                (sender.highest, sender.timed_up_to) = (sender.given_up, 0);
            }
            if still_awaited.is_none() {
                sender.timeouts = 0;
            }
            // A sender with nothing missing and nothing given up needs no entry.
            if sender.highest > 0 {
                self.senders.insert(origin, sender);
            }
        }
        with_gap
    }

    /// Frees id ranges once holes take half of them, by marking the older half of each sender's
    /// given-up holes as known. Normally the store frees ranges by forgetting a sender. But it must
    /// not forget the sender of a *retained value*, the latest message of a topic that outlasts
    /// eviction, and each such value that is fetched between evicted messages leaves a hole.
    ///
    /// Only holes that were already given up at the previous run count, so each is at least
    /// [`HOLE_AGE_MIN`] old. The store's checksum stays the same, so anti-entropy sees no new
    /// difference.
    pub(super) fn close_old_holes(
        &mut self,
        now: Monotonic,
        store: &mut Store,
        ranges_max: usize,
        first_awaited: impl Fn(IdRange) -> Option<u64>,
    ) {
        if now < self.next_close || !store.has_values() {
            return;
        }
        self.next_close = now + HOLE_AGE_MIN;
        // A sender without holes has one range, so each further range follows a hole.
        let holes = store.known().ranges().saturating_sub(store.origins.len());
        for (&origin, sender) in &mut self.senders {
            let closable = std::mem::replace(&mut sender.closable, sender.given_up);
            if holes <= ranges_max / 2 {
                continue;
            }
            // The ids from 1 to `closable + 1`, to include the known id after the last hole.
            let closable_ids = IdRange { origin, first: 1, more: closable.min(u64::MAX - 1) };
            let awaited_from = first_awaited(closable_ids).unwrap_or(u64::MAX);
            let ranges = store
                .known()
                .common_with(closable_ids)
                .take_while(|range| range.first < awaited_from);
            let ranges: Vec<IdRange> = ranges.collect();
            if ranges.len() > 1 {
                // Join the first half of the known ranges into one.
                let last = ranges[ranges.len() / 2].first;
                store.origins.insert_known_range(ranges[0].first_id(), last);
            }
        }
    }

    pub(super) fn report(&mut self, gap: Gap) {
        self.count += 1;
        self.messages = self.messages.saturating_add(gap.count());
        if self.reports.len() == REPORTS_MAX {
            self.reports.pop_front();
        }
        self.reports.push_back(gap);
    }
}
