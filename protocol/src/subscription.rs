//! Subscriptions: ordered reading of the store.
//!
//! Relaying is unordered. A subscription restores each sender's order by keeping one *position* per
//! sender, the last message that it has dealt with. Together the positions form its *cursor*. It
//! merges the senders by stamp. It buffers no messages, so a stalled consumer uses no extra memory.
//! If messages are evicted before the consumer reads them, it reads them from the node's [`history`],
//! or else gets a *gap*.
//!
//! The ids of forgotten senders cannot be named. A batch begins with an *unnamed gap* if the ledger
//! has forgotten a sender that changed after the subscription last looked. It also does if senders
//! have been dropped here or at a peer, and the batch has a gap for the last messages of an idle
//! sender: older ones may then have been missed too. A resumed cursor has no version to compare, so
//! it also gets one when its highest stamp first passes that of the forgotten messages.
//!
//! A message's *date* says when it was sent, which decides whether it precedes [`StartAt::Now`].
//!
//! Say the forgotten messages end at 10:00. A resumed cursor that ends at 09:00 gets its unnamed
//! gap with the first message after 10:00, and may get it again after another resume. A cursor
//! beyond 10:00 gets none. A subscription from the start gets one for senders that were forgotten
//! before it began. If a node was away until all its neighbours had stopped listing a sender, and
//! missed no listed one, its subscriptions get no gap for that sender.

use std::cmp::Reverse;
use std::collections::{BTreeSet, BinaryHeap};
use std::time::Duration;

pub use cursor::{Cursor, Position};
pub use dates::Dated;
use end::End;
pub use end::EndAt;
use history::Replayer;
use losses::{Losses, Since};
use resting::Postponed;
pub use resting::{Lookout, Wake};
use sent_from::SentFrom;
use serde::{Deserialize, Serialize};

use crate::broadcast::Broadcast;
use crate::broadcast::history::{LoadError, Saved, Segments};
use crate::broadcast::ledger::Moment;
use crate::broadcast::misses::Misses;
use crate::broadcast::store::{Record, Slot, Store};
use crate::config::Limits;
use crate::ids::set::IdRange;
use crate::ids::topic::{Filter, Topic};
use crate::ids::{MessageId, Origin};
use crate::report::delivery::{Connectivity, Gap, Item, Message, Stamp};
use crate::time::{Now, Wall};

mod cursor;
mod dates;
mod end;
mod history;
mod losses;
mod resting;
mod sent_from;

/// The maximum number of messages and gaps examined for one batch. The node cannot relay while it
/// builds a batch.
pub(crate) const STEPS_MAX: usize = 512;
/// A batch ends once its payloads reach this size.
const BATCH_BYTES: usize = 256 << 10;
/// The maximum number of skipped positions in one batch.
const SKIPPED_MAX: usize = 4_096;
/// The maximum number of topics that [`UnknownValues`] names.
const UNKNOWN_MAX: usize = 10_000;

/// Where a subscription begins.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum StartAt {
    /// With each sender's first message, also from a data directory. Those that the node no longer
    /// has are a gap.
    Beginning,
    /// With the messages that the node has in memory. Without a data directory, that is the same as
    /// [`StartAt::Beginning`]. With one, at most one gap stands for all earlier messages. It is
    /// [unnamed](Gap::is_unnamed) if the node knows of several ranges of them.
    Memory,
    /// With the messages sent from now on. Older ones are skipped even if they arrive later,
    /// provided that the age stated in their copies shows them to be older. That age may be too low
    /// by a second per hop (two for a large message) plus the time in transit. A node that
    /// restarts from a data directory with its clock set back can also lose the time for which it
    /// had held the message.
    ///
    /// A message is not skipped if its send time lies between the start of the subscription and the
    /// present. A gap is shown whole if its sender has also sent a new message, or if its age is
    /// unknown. A new message can be skipped only if it was restored from a data directory by a
    /// clock that jumped forward, and its sender's clock also disagrees with the follower's.
    Now,
    /// After the positions of an earlier subscription. A node with a data directory reads what it has
    /// evicted since from there. The default cursor begins with each sender's first message.
    Cursor(Cursor),
    /// With the messages whose [`sent_at`](Message::sent_at) is this time or later, also from a data
    /// directory. Those that it no longer has are a gap. A message that arrives live, a minute or more
    /// after this time, is never skipped.
    Time(Wall),
    /// With the current [retained values](crate::Node::send_retained), and then their changes.
    ///
    /// There are no other messages and no gaps. The stamps on a topic only rise, and a value that
    /// is replaced before it is read is skipped. A cleared value is a message with an empty
    /// payload, which other subscriptions do not get. The topics that are already cleared come
    /// among the first values.
    Retained,
}

/// What one call of [`Node::read`](crate::Node::read) yields.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Batch {
    /// The next messages and gaps: at most 512, and about 256 KiB plus one message, or up to 1 MiB
    /// from the control port.
    pub items: Vec<Item>,
    /// The positions past messages that were skipped because they are on other topics or precede
    /// [`StartAt::Now`]. Add them to a saved [`Cursor`] once all `items` are handled. Otherwise a
    /// resumed subscription reports those messages as a gap once they are evicted.
    ///
    /// A position with sequence number 0 names no message. It removes a sender that the node has
    /// forgotten, gives the cursor the time of this read, or marks the [last batch](Batch::is_last).
    pub skipped: Vec<Position>,
    /// The state after `items`, if it has changed and the subscription
    /// [asked for it](Subscription::report_connectivity). It is not serialised.
    #[serde(skip)]
    pub connectivity: Option<Connectivity>,
    /// Where a driver passes on [`Node::unknown_values`](crate::Node::unknown_values).
    #[doc(hidden)]
    #[serde(skip)]
    pub unknown: Option<UnknownValues>,
}

/// What a subscription to retained values lacks. Not a stable API.
#[doc(hidden)]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct UnknownValues {
    /// Its unknown topics. The empty one stands for any that are not named.
    pub topics: BTreeSet<Topic>,
    /// Those of them whose value is on its way.
    #[serde(default)]
    pub arriving: BTreeSet<Topic>,
    /// Whether the node has caught up, and the subscription has read all other values.
    pub has_all_others: bool,
    /// The first of `topics` whose value exceeds the node's limits.
    #[serde(default)]
    pub refused: Option<Topic>,
}

impl Batch {
    /// Returns whether the subscription had nothing to read.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.items.is_empty() && self.skipped.is_empty() && self.connectivity.is_none()
    }

    /// Returns whether the subscription has reached its [end](EndAt) with this batch.
    #[must_use]
    pub fn is_last(&self) -> bool {
        self.skipped.contains(&Position::END)
    }
}

/// The state of one subscription; see [`Node::subscribe`](crate::Node::subscribe).
#[derive(Debug, Default)]
pub struct Subscription {
    topic: Option<Topic>,
    /// Whether `topic` also matches the topics that begin with it.
    is_prefix: bool,
    /// For [`StartAt::Retained`], the lowest slot that has not been read. `None` for any other
    /// subscription.
    next_value_slot: Option<u64>,
    reports_connectivity: bool,
    /// The connectivity that was reported last.
    reported: Option<Connectivity>,
    /// The last ids that were awaited when the node was found to have caught up, until that is reported.
    awaited: Option<Vec<MessageId>>,
    /// The unknown values that were reported last, and the version of the values at the last check.
    reported_unknown: UnknownValues,
    checked_version: u64,
    /// Whether the last batch left nothing to read.
    is_drained: bool,
    cursor: Cursor,
    /// Skipped positions not yet reported to the consumer.
    skipped: Cursor,
    postponed: Postponed,
    /// The senders of a resumed cursor whose positions may stem from an earlier network that used
    /// the same ids; see [`Subscription::verify_position`].
    unverified: BTreeSet<Origin>,
    /// Whether the cursor began empty, and has yet to get a read time.
    is_undated: bool,
    /// The senders that may have something to read.
    pending: BTreeSet<Origin>,
    /// The state of the store when `pending` was last updated.
    last_scan: Option<Scan>,
    /// The gaps of the idle senders up to this version of the ledger have been yielded.
    read_version: u64,
    /// The stamp of a forgotten message that is newer than all that a resumed cursor has read.
    missed_stamp: Option<u64>,
    /// The end index of the store when the subscription began. Messages before it are replayed
    /// history.
    live_from: u64,
    /// The number of positions that the cursor had after it was last pruned.
    pruned_to: usize,
    /// Messages sent before this are skipped.
    start: Option<Moment>,
    /// The last id of each sender that the node knew of at [`StartAt::Now`], ordered by sender.
    /// Unlike the cursor, it is never pruned: a peer may offer these messages again after the node
    /// has forgotten them, and their age may be too low to show that they are old.
    known_at_start: Vec<MessageId>,
    end: Option<Box<End>>,
    pub(crate) losses: Losses,
    replayer: Option<Box<Replayer>>,
}

/// What [`Subscription::find_pending`] saw, so that its next call can look only at what is new.
#[derive(Clone, Copy, Debug)]
struct Scan {
    /// The slot after the newest message.
    end: u64,
    /// The number of waits that had ended without a new message of the sender.
    ended_waits: u64,
    /// The version of the ledger.
    version: u64,
}

/// An [`Item`] whose message is still in the store.
#[derive(Clone, Copy)]
pub(crate) enum Entry<'a> {
    Gap(Gap),
    Message(&'a Record, Slot),
}

/// What comes next from one sender. The derived order decides which sender is read first: gaps,
/// then skips, then what needs the disk, then messages by stamp.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Next {
    /// The messages from `first` to sequence number `last` are lost.
    Gap {
        first: MessageId,
        last: u64,
    },
    /// The sender's messages up to `last` were sent before the subscription began.
    Skip {
        last: MessageId,
    },
    /// The sender's next message is only in the history.
    OnDisk {
        first: MessageId,
    },
    Message {
        stamp: Stamp,
        slot: u64,
    },
}

/// Why nothing comes next from a sender.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Wait {
    /// Its next message is still awaited, or has not been sent.
    Message,
    /// The history has yet to get that message, or its predecessor has yet to be replayed.
    History,
}

impl Next {
    fn origin(&self) -> Origin {
        match self {
            Self::Gap { first, .. } | Self::OnDisk { first } => first.origin,
            Self::Skip { last } => last.origin,
            Self::Message { stamp, .. } => stamp.id.origin,
        }
    }
}

/// A sender's new position, and how the consumer learns of it.
#[derive(Clone, Copy)]
enum Progress {
    /// From an item at that position.
    Yielded(Position),
    /// From the batch's `skipped` list.
    Skipped(Position),
}

impl Progress {
    fn position(self) -> Position {
        let (Self::Yielded(position) | Self::Skipped(position)) = self;
        position
    }
}

/// The state of [`Subscription::merge`] while it fills one batch.
struct Merge<'a> {
    now: Now,
    store: &'a Store,
    misses: Option<&'a Misses>,
    /// A min-heap of what comes next from each sender.
    frontier: BinaryHeap<Reverse<Next>>,
    entries: Vec<Entry<'a>>,
    /// Whether the batch will begin with an unnamed gap.
    has_unnamed_gap: bool,
    /// The index in `entries` of the gap for what precedes [`StartAt::Memory`].
    left_out: Option<usize>,
    /// How many of the [`STEPS_MAX`] steps are used.
    steps: usize,
    /// The size of the payloads in `entries`.
    bytes: usize,
    /// Beyond [`BATCH_BYTES`], the batch still takes messages that keep it within this size.
    fill_bytes: usize,
}

impl Merge<'_> {
    /// Takes what sorts first from the frontier, if the batch has room for it.
    fn pop(&mut self) -> Option<Next> {
        let Reverse(next) = self.frontier.peek()?;
        if !self.has_room_for(next) {
            return None;
        }

        self.steps += 1;
        self.frontier.pop().map(|Reverse(next)| next)
    }

    fn sorts_first(&self, next: &Next) -> bool {
        self.frontier.peek().is_none_or(|Reverse(other)| next < other)
    }

    #[inline]
    fn has_room_for(&self, next: &Next) -> bool {
        if self.steps >= STEPS_MAX {
            return false;
        }

        match *next {
            Next::Gap { .. } => true,
            Next::Skip { .. } => self.bytes < BATCH_BYTES,
            Next::OnDisk { .. } => false,
            Next::Message { slot, .. } => self.has_room_for_message(Slot(slot)),
        }
    }

    #[inline]
    fn has_room_for_message(&self, slot: Slot) -> bool {
        // A batch does not end between a retained value and the gap after it; see `losses`.
        let is_last_step = self.steps + 1 == STEPS_MAX;
        let is_value = |record: &Record| record.first_copy().retained().is_some();
        if is_last_step && self.store.at(slot).is_some_and(is_value) {
            return false;
        }

        let fits = |record: &Record| self.bytes + record.payload().len() <= self.fill_bytes;
        self.bytes < BATCH_BYTES || self.store.at(slot).is_some_and(fits)
    }
}

impl Subscription {
    pub(crate) fn new(
        at: Now,
        broadcast: &Broadcast,
        topic: Option<Topic>,
        start: StartAt,
    ) -> Self {
        let now = at.monotonic;
        let store = &broadcast.store;
        let replayer = Replayer::new(at, store, &start);
        let mut new = Self { topic, live_from: store.messages.end, replayer, ..Self::default() };

        match start {
            StartAt::Beginning => new,
            StartAt::Memory => Self { is_undated: true, ..new },
            StartAt::Retained => Self { next_value_slot: Some(0), replayer: None, ..new },
            StartAt::Time(time) => {
                let cursor = vec![Position::of_sent_from(time)].into();
                Self::new(at, broadcast, new.topic, StartAt::Cursor(cursor))
            }
            StartAt::Cursor(cursor) => {
                let unverified = cursor.positions().map(|position| position.id.origin).collect();
                let stamp_of = |position: Position| {
                    Some(Stamp { time: position.stamp_time?, id: position.id })
                };
                let newest = cursor.positions().filter_map(stamp_of).max();
                let began = Moment::before(now, Duration::ZERO);
                let undated = cursor.read_time().map_or(Since::New, Since::ReadTime);
                new.losses.since = newest.map_or(undated, |stamp| Since::Stamp(stamp, began));
                new.is_undated = cursor.is_new();

                let forgotten = store.ledger.horizon().map(|horizon| horizon.stamp);
                let missed_stamp =
                    forgotten.filter(|stamp| newest.is_some_and(|it| it.time < *stamp));
                let starts_among_forgotten = cursor.is_new()
                    && cursor.sent_from().is_some_and(|time| Some(time.0) <= forgotten);
                let read_version =
                    if starts_among_forgotten { 0 } else { store.ledger.forgotten_version() };
                Self { cursor, unverified, read_version, missed_stamp, ..new }
            }
            StartAt::Now => {
                // Start each sender after the last of its messages that is known to exist, whether
                // it has arrived or is still missing.
                let mut cursor = Cursor::default();
                let entries = store.ledger.entries();
                let known = entries.map(|(origin, it)| MessageId { origin, sequence: it.highest });
                let fetching = broadcast.recovery.repair.fetching().filter_map(|ids| ids.last_id());
                for id in known.chain(fetching) {
                    if cursor.get(id.origin).is_none_or(|position| position.id < id) {
                        let stamp_time = store.get(id).map(|record| record.first_copy().stamp());
                        cursor.extend([Position::new(id, stamp_time)]);
                    }
                }

                new.losses.since = Since::Start;
                new.is_undated = cursor == Cursor::default();
                let start = Some(Moment::before(now, Duration::ZERO));
                let known_at_start = cursor.positions().map(|position| position.id).collect();
                let read_version = store.ledger.version;
                Self { skipped: cursor.clone(), cursor, start, known_at_start, read_version, ..new }
            }
        }
    }

    /// Makes the subscription's topic match every topic that begins with it.
    pub fn match_prefix(&mut self) {
        self.is_prefix = true;
    }

    /// Makes batches report the current [`Connectivity`], and then its changes.
    /// [`Connectivity::CaughtUp`] follows the messages and gaps of the catch-up.
    pub fn report_connectivity(&mut self) {
        self.reports_connectivity = true;
    }

    /// Returns the connectivity to report after the last batch, if it has changed.
    /// [`Connectivity::CaughtUp`] is held back until the consumer has been given all messages and
    /// gaps of the catch-up, except those that wait for a partition to heal.
    pub(crate) fn take_change(
        &mut self,
        broadcast: &Broadcast,
        state: impl FnOnce() -> Connectivity,
    ) -> Option<Connectivity> {
        let store = &broadcast.store;
        let awaited = self.awaited.take();
        let state = || if self.lacks_value(store) { Connectivity::CutOff } else { state() };
        let state =
            self.reports_connectivity.then(state).filter(|it| Some(*it) != self.reported)?;

        if state == Connectivity::CaughtUp {
            let mut awaited = awaited.unwrap_or_else(|| store.ledger.last_awaited());
            let is_awaited = |id: &MessageId| {
                self.next_value_slot.is_none()
                    && store.ledger.awaits_up_to(*id)
                    && !broadcast.is_gap_postponed(id.origin)
            };
            awaited.truncate(awaited.iter().rposition(is_awaited).map_or(0, |index| index + 1));
            if !self.is_drained || !awaited.is_empty() {
                self.awaited = Some(awaited);
                return None;
            }
        }

        self.reported = Some(state);
        self.reported
    }

    /// Returns whether this is a subscription to retained values, one of which is unknown.
    fn lacks_value(&self, store: &Store) -> bool {
        self.next_value_slot.is_some() && self.unknown_topics(store).next().is_some()
    }

    /// Iterates over the matching unknown topics. The empty one stands for dropped topics.
    fn unknown_topics<'a>(&self, store: &'a Store) -> impl Iterator<Item = &'a str> {
        let only_topic = self.topic.as_ref().filter(|_| !self.is_prefix).map(Topic::as_str);
        let named = store.unknown_topics().filter(|it| self.matches(it));
        store.may_have_dropped(only_topic).then_some("").into_iter().chain(named)
    }

    /// Returns what the subscription lacks after the last batch, if that has changed. A node that
    /// never `repairs` cannot tell which values exist.
    pub(crate) fn take_unknown(
        &mut self,
        broadcast: &Broadcast,
        repairs: bool,
    ) -> Option<UnknownValues> {
        let has_all_others = repairs && self.is_drained && broadcast.catch_up.is_done();
        let version = broadcast.store.summary().version;
        if std::mem::replace(&mut self.checked_version, version) == version
            && has_all_others == self.reported_unknown.has_all_others
        {
            return None;
        }

        let topics = self.unknown_topics(&broadcast.store).take(UNKNOWN_MAX + 1).enumerate();
        let topics = topics.map(|(index, topic)| if index < UNKNOWN_MAX { topic } else { "" });
        let topics: BTreeSet<_> = topics.map(Topic::from_checked).collect();
        let is_arriving = |topic: &&Topic| broadcast.store.is_value_arriving(topic.as_str());
        let arriving = topics.iter().filter(is_arriving).cloned().collect();
        let is_refused = |topic: &&Topic| broadcast.store.is_value_refused(topic.as_str());
        let refused = topics.iter().find(is_refused).cloned();
        let unknown = UnknownValues { topics, arriving, has_all_others, refused };

        let before = std::mem::replace(&mut self.reported_unknown, unknown);
        (before != self.reported_unknown).then(|| self.reported_unknown.clone())
    }

    /// Skips the messages that are older than `age` at `now`. [`StartAt::Now`] does the same with
    /// an age of zero, measured from the node's last input.
    #[doc(hidden)]
    pub fn skip_older_than(&mut self, now: Now, age: Duration) {
        self.start = Some(Moment::before(now.monotonic, age));
        self.losses.since = Since::Start;
    }

    /// Reads the next batch.
    pub(crate) fn read(
        &mut self,
        now: Now,
        broadcast: &Broadcast,
        limits: &Limits,
        mut copy: impl FnMut(Stamp, &[u8]) -> Vec<u8>,
    ) -> Batch {
        let (entries, batch) = self.advance(now, broadcast, limits, 0);
        let items = entries.into_iter().map(|entry| match entry {
            Entry::Gap(gap) => Item::Gap(gap),
            Entry::Message(record, slot) => Item::Message(to_message(
                &record.as_saved(),
                self.is_replayed(broadcast, record, slot),
                &mut copy,
            )),
        });
        Batch { items: items.collect(), ..batch }
    }

    /// Reads the next batch from the driver's disk, while the subscription
    /// [is replaying](Subscription::is_replaying). Not a stable API.
    ///
    /// # Errors
    ///
    /// Fails with [`LoadError::Unavailable`], and reads nothing, if `segments` does.
    #[doc(hidden)]
    pub fn replay(
        &mut self,
        now: Wall,
        segments: &dyn Segments,
        mut copy: impl FnMut(Stamp, &[u8]) -> Vec<u8>,
    ) -> Result<Batch, LoadError> {
        let mut items = Vec::new();
        let batch = self.replay_with(now, segments, 0, |message, is_replayed| {
            items.push(Item::Message(to_message(message, is_replayed, &mut copy)));
        })?;
        Ok(Batch { items, ..batch })
    }

    /// Returns how many messages the subscription has yet to pass, on any topic, and the time by which
    /// the first of them had been sent. Call it after a read.
    pub(crate) fn unread(&self, store: &Store) -> (u64, Option<Wall>) {
        let waiting = self.replayer.iter().flat_map(|replayer| replayer.waiting());
        let (mut count, mut oldest) = (0u64, None::<Wall>);

        for origin in self.pending.iter().copied().chain(waiting) {
            let read = self.cursor.get(origin).map_or(0, |position| position.id.sequence);
            let highest = store.ledger.entry(origin).map_or(0, |entry| entry.highest);
            count = count.saturating_add(highest.saturating_sub(read));

            let next = MessageId { origin, sequence: read.saturating_add(1) };
            let stored = store.get(next).map(|record| record.as_saved().born());
            let born = stored.or_else(|| store.ledger.history.as_ref()?.estimate_birth(next));
            oldest = oldest.into_iter().chain(born).min();
        }
        (count, oldest)
    }

    fn sent_from(&self) -> Option<SentFrom> {
        self.cursor.sent_from().map(SentFrom)
    }

    /// Advances the cursor past the next batch. Returns the batch's items as references into the
    /// store, and the rest of the batch separately. Beyond [`BATCH_BYTES`], the batch takes the
    /// messages that fit in a total of `fill_bytes`.
    pub(crate) fn advance<'a>(
        &mut self,
        now: Now,
        broadcast: &'a Broadcast,
        limits: &Limits,
        fill_bytes: usize,
    ) -> (Vec<Entry<'a>>, Batch) {
        let mut entries = Vec::new();
        let mut batch = Batch::default();
        let mut end = None;

        // The consumer applies a batch's skipped positions after its items. Skipped positions left
        // over from earlier batches must therefore be reported before any new item. Nothing is read
        // either while the node makes subscriptions wait for history that it is fetching.
        if self.skipped.positions().len() > 0
            || broadcast.holds_subscription(now.monotonic, self.start)
            || self.is_replaying()
        {
            self.is_drained = false;
        } else if let Some(first) = self.next_value_slot {
            self.is_drained = self.read_values(&broadcast.store, first, &mut entries);
        } else {
            let store = &broadcast.store;
            let was_drained = self.is_drained;
            self.find_pending(store);
            self.examine_waiting(store);
            self.verify_positions(now, store);
            // A consumer that stops within a batch must not keep a position of an earlier network.
            if self.skipped.positions().len() == 0 {
                std::mem::swap(&mut self.skipped, &mut self.postponed.positions);
                entries = self.merge(now, broadcast, fill_bytes);
                end = self.take_end(store);
            }
            self.prune(store, store.ledger.capacity(limits.ledger_max()));
            let is_waiting = self.replayer.as_ref().is_some_and(|it| it.waiting().next().is_some());
            self.is_drained = self.pending.is_empty() && !is_waiting;

            if was_drained && entries.is_empty() && self.postpone(now.monotonic, store, limits) {
                return (entries, batch);
            }
        }

        batch.skipped.extend(std::iter::from_fn(|| self.skipped.pop_first()).take(SKIPPED_MAX));
        self.add_read_time(now.wall.0.max(broadcast.stamps.floor), &entries, &mut batch.skipped);
        batch.skipped.extend(end);
        if !entries.is_empty() || !batch.skipped.is_empty() {
            self.postponed.on_batch(now.monotonic, &broadcast.store);
        }
        (entries, batch)
    }

    /// Adds the read time to a batch that may leave the consumer's cursor without a stamp.
    fn add_read_time(&mut self, time: u64, entries: &[Entry<'_>], skipped: &mut Vec<Position>) {
        // A time that skips nothing need not be saved.
        let sent_from = self.cursor.sent_from().filter(|time| self.is_undated && *time > Wall(0));
        skipped.extend(sent_from.map(Position::of_sent_from));
        let is_needed = std::mem::take(&mut self.is_undated)
            || entries.iter().any(|entry| matches!(entry, Entry::Gap(_)))
            || skipped.iter().any(Position::lacks_stamp);
        // A node that has stopped has no wall clock.
        if is_needed && time > 0 {
            skipped.push(Position::of_read_time(time));
        }
    }

    /// Reads the retained values from slot `first` on, and returns whether all of them fitted the
    /// batch. A new value has a later slot than the value that it replaces, so one slot number is
    /// enough to track progress.
    fn read_values<'a>(
        &mut self,
        store: &'a Store,
        first: u64,
        entries: &mut Vec<Entry<'a>>,
    ) -> bool {
        let mut bytes = 0;
        for slot in store.value_slots(first) {
            if entries.len() == STEPS_MAX || bytes >= BATCH_BYTES {
                return false;
            }
            self.next_value_slot = Some(slot.0 + 1);
            if let Some(record) =
                store.at(slot).filter(|it| self.matches(it.as_saved().content().0))
            {
                bytes += record.payload().len();
                entries.push(Entry::Message(record, slot));
            }
        }
        true
    }

    /// Limits the size of the cursor, by dropping the positions of the oldest senders that the node
    /// has forgotten. This happens only once the cursor has grown by a tenth of `senders_max`,
    /// beyond both that limit and its size after the last pruning. Until then, such a position is
    /// useful: it prevents a gap if its sender sends again.
    fn prune(&mut self, store: &Store, senders_max: usize) {
        let count = self.cursor.positions().len();
        if count.saturating_sub(self.pruned_to.max(senders_max)) <= senders_max / 10 {
            return;
        }
        let is_unknown = |position: &Position| store.ledger.entry(position.id.origin).is_none();
        let mut unknown: Vec<Position> = self.cursor.positions().filter(is_unknown).collect();
        unknown.sort_unstable_by_key(|it| (it.stamp_time, it.id.origin.incarnation, it.id));
        for Position { id, .. } in unknown.into_iter().take(count - senders_max) {
            self.cursor.remove(id.origin);
            self.unverified.remove(&id.origin);
            // Sequence number 0 makes the consumer remove the sender from its own cursor too.
            self.skipped.set(Position::new(MessageId { sequence: 0, ..id }, None));
        }
        self.pruned_to = self.cursor.positions().len();
    }

    /// Marks as pending the senders with new messages or gaps since the last call.
    fn find_pending(&mut self, store: &Store) {
        let ledger = &store.ledger;
        let end = store.messages.end;
        let ended_waits = ledger.ended_waits();
        // Scan only the new messages, unless a wait has ended, some of them are already evicted,
        // or scanning all senders is cheaper.
        let is_incremental = |last: &Scan| {
            last.ended_waits == ended_waits
                && (store.messages.first..=end).contains(&last.end)
                && end - last.end <= ledger.len().max(STEPS_MAX) as u64
        };

        let last = self.last_scan.replace(Scan { end, ended_waits, version: ledger.version });
        if let Some(scan) = last.filter(is_incremental) {
            let arrived =
                (scan.end..end).filter_map(|index| Some(store.at(Slot(index))?.id.origin));
            // Insert a run of messages from one sender only once.
            let mut last = None;
            self.pending.extend(arrived.filter(|origin| last.replace(*origin) != Some(*origin)));
        } else {
            let version = last.map_or(0, |scan| scan.version);
            let changed = ledger.entries().filter(|(_, entry)| entry.version > version);
            self.pending.extend(changed.map(|(origin, _)| origin));
        }
    }

    /// Reads the pending senders until the batch is full, in a k-way merge by stamp.
    fn merge<'a>(
        &mut self,
        now: Now,
        broadcast: &'a Broadcast,
        fill_bytes: usize,
    ) -> Vec<Entry<'a>> {
        let store = &broadcast.store;
        let mut merge = self.begin_merge(now, broadcast, fill_bytes);

        while let Some(next) = merge.pop() {
            let origin = next.origin();
            let progress = match next {
                Next::Gap { first, last } if self.last_left_out(now, store, first).is_some() => {
                    self.leave_out(&mut merge, Gap::new(origin, first.sequence, last))
                }
                Next::Gap { first, last } => self.read_gap(&mut merge, first, last),
                Next::Skip { last } => {
                    let stamp_time = store.get(last).map(|record| record.first_copy().stamp());
                    Progress::Skipped(Position::new(last, stamp_time))
                }
                Next::Message { stamp, slot } => self.read_messages(&mut merge, stamp, slot),
                Next::OnDisk { .. } => unreachable!("a batch has no room for it"),
            };

            // Forgotten messages are reported once the cursor passes them. Any sooner, and a consumer
            // that resumes for each batch would get the gap again and again.
            let position = progress.position();
            merge.has_unnamed_gap |=
                self.missed_stamp.is_some_and(|missed| position.stamp_time >= Some(missed));

            self.move_cursor(progress);
            match self.look_at(now, store, origin) {
                Some(next) => merge.frontier.push(Reverse(next)),
                None => self.losses.on_stopped(store, position.id),
            }
        }

        let needs_disk = matches!(merge.frontier.peek(), Some(Reverse(Next::OnDisk { .. })));
        let entries = self.finish_merge(merge);
        if let Some(history) = store.ledger.history.as_deref().filter(|_| needs_disk) {
            self.begin_replay(broadcast, history);
        }
        entries
    }

    /// Moves the pending senders that have something to read to the frontier of a new merge.
    fn begin_merge<'a>(
        &mut self,
        now: Now,
        broadcast: &'a Broadcast,
        fill_bytes: usize,
    ) -> Merge<'a> {
        let store = &broadcast.store;
        let mut frontier = Vec::new();
        for origin in std::mem::take(&mut self.pending) {
            frontier.extend(self.look_at(now, store, origin).map(Reverse));
        }

        Merge {
            now,
            store,
            misses: broadcast.misses.as_deref(),
            frontier: BinaryHeap::from(frontier),
            entries: Vec::new(),
            has_unnamed_gap: self.read_version < store.ledger.forgotten_version(),
            left_out: None,
            // One step is reserved for the unnamed gap.
            steps: usize::from(store.ledger.has_overflowed()),
            bytes: 0,
            fill_bytes,
        }
    }

    /// Yields a gap for the messages from `first` to sequence number `last`.
    fn read_gap(&mut self, merge: &mut Merge<'_>, first: MessageId, last: u64) -> Progress {
        let gap = Gap::new(first.origin, first.sequence, last);
        merge.entries.push(Entry::Gap(gap));
        self.losses.on_gap(merge.now, merge.store, merge.misses, gap);

        // After missing an idle sender's last messages, the consumer may have missed those of
        // dropped senders too.
        let ledger = &merge.store.ledger;
        if ledger.has_overflowed()
            && let Some(sender) = ledger.entry(first.origin)
        {
            merge.has_unnamed_gap |= sender.is_idle() && sender.highest == last;
        }

        Progress::Yielded(Position::new(gap.last, None))
    }

    /// Reads the message in `slot`. As a fast path, continues without the heap while the sender's
    /// next message is in the next slot and sorts first.
    fn read_messages(&self, merge: &mut Merge<'_>, mut stamp: Stamp, mut slot: u64) -> Progress {
        let Merge { now, store, .. } = *merge;
        loop {
            let wanted = store.at(Slot(slot)).filter(|record| self.wants(&record.as_saved()));
            if let Some(record) = wanted {
                merge.bytes += record.payload().len();
                merge.entries.push(Entry::Message(record, Slot(slot)));
            }

            slot += 1;
            if let Some(successor) = self.successor(now, store, stamp.id, Slot(slot)) {
                let next = Next::Message { stamp: successor, slot };
                if merge.sorts_first(&next) && merge.has_room_for(&next) {
                    merge.steps += 1;
                    stamp = successor;
                    continue;
                }
            }

            let time = store.at(Slot(slot - 1)).map(Record::stamp);
            let position = Position::new(stamp.id, time);
            return match wanted {
                Some(_) => Progress::Yielded(position),
                None => Progress::Skipped(position),
            };
        }
    }

    /// Records a sender's new position, and whether it must still be reported as skipped.
    fn move_cursor(&mut self, progress: Progress) {
        let position = progress.position();
        self.cursor.extend([position]);
        // From here on, the position is one of this network.
        self.unverified.remove(&position.id.origin);
        self.replayer.iter_mut().for_each(|replayer| replayer.on_cursor_moved());

        match progress {
            Progress::Yielded(_) => self.skipped.remove(position.id.origin),
            Progress::Skipped(_) => self.skipped.extend([position]),
        }
    }

    /// Notes where the next batch resumes, and returns the entries of this one.
    fn finish_merge<'a>(&mut self, merge: Merge<'a>) -> Vec<Entry<'a>> {
        let Merge { now, store, misses, frontier, mut entries, has_unnamed_gap, left_out, .. } =
            merge;
        let ledger = &store.ledger;

        if has_unnamed_gap {
            self.missed_stamp = None;
            // It stands for what was left out, too.
            if let Some(index) = left_out {
                entries.remove(index);
            }
            entries.insert(0, Entry::Gap(Gap::unnamed()));
            self.losses.on_gap(now, store, misses, Gap::unnamed());
        }
        self.losses.on_batch(now, ledger.version);

        // An idle sender has no stored message, so with only those next, none is left to read.
        let is_stored = |Reverse(next): &Reverse<Next>| matches!(next, Next::Message { .. });
        self.read_version = if frontier.iter().all(is_stored) {
            ledger.version
        } else {
            self.read_version.max(ledger.forgotten_version())
        };

        // The senders that still have something to read stay pending for the next batch.
        self.pending.extend(frontier.into_iter().map(|Reverse(next)| next.origin()));
        entries
    }

    /// Returns the stamp of the message in `slot`, if it is the one that [`Subscription::next_of`]
    /// would yield after `last`.
    fn successor(&self, now: Now, store: &Store, last: MessageId, slot: Slot) -> Option<Stamp> {
        let id = MessageId { sequence: last.sequence.checked_add(1)?, ..last };
        if self.mark(id.origin) < id.sequence {
            return None;
        }

        let record =
            store.at(slot).filter(|it| it.id == id && !self.awaits_predecessor(store, id))?;
        let is_old = |start| store.date_at(slot).is_some_and(|date| date.is_before(start, now));
        (!self.start.is_some_and(is_old) && !self.follows_sought(store, record))
            .then(|| merge_stamp(store, record))
    }

    fn verify_positions(&mut self, now: Now, store: &Store) {
        for origin in Vec::from_iter(self.unverified.intersection(&self.pending).copied()) {
            self.verify_position(now, store, origin);
        }
    }

    /// Forgets a resumed position if it belongs to an earlier network that used the same ids.
    /// Within one network, stamps rise with sequence numbers. So the position is from an earlier
    /// one if a message at or before it is later than the position's stamp, or else than the read
    /// time of the resumed cursor.
    fn verify_position(&mut self, now: Now, store: &Store, origin: Origin) {
        let Some(Position { id, stamp_time }) = self.cursor.get(origin) else { return };
        let Some(time) = stamp_time.or(self.cursor.read_time()) else { return };
        let Some(more) = id.sequence.checked_sub(1) else { return };

        // The oldest stored message among numbers 1 to `id.sequence`. A range's `more` is the
        // number of ids after its first.
        let oldest = store.held().common_with(IdRange { origin, first: 1, more }).next();
        let stored = oldest.and_then(|range| store.get(range.first_id()));
        // A stamp is never below the send time. One in the future comes from a wrong clock.
        let evicted =
            store.ledger.entry(origin).map(|entry| entry.date).filter(|date| {
                (1..=id.sequence).contains(&date.sequence) && date.sent_at <= now.wall
            });
        let stamp = stored.map(|record| record.first_copy().stamp());
        let history = store.ledger.history.as_deref();
        let on_disk = history.and_then(|it| it.run_from(MessageId { origin, sequence: 1 }));
        let on_disk = on_disk.filter(|run| run.ids.first <= id.sequence).map(|run| run.first_stamp);
        let Some(found) = stamp.or(evicted.map(|date| date.sent_at.0)).or(on_disk) else { return };

        self.unverified.remove(&origin);
        if found > time {
            self.cursor.remove(origin);
            self.skipped.set(Position::new(MessageId { sequence: 0, ..id }, None));
        }
    }

    /// Returns what comes next from a sender, or notes what it waits for.
    fn look_at(&mut self, now: Now, store: &Store, origin: Origin) -> Option<Next> {
        let next = self.next_before_end(now, store, origin);
        if let (Err(Wait::History), Some(replayer)) = (&next, &mut self.replayer) {
            replayer.note_waiting(origin);
        }
        next.ok()
    }

    fn next_of(&self, now: Now, store: &Store, origin: Origin) -> Result<Next, Wait> {
        let last_read = self.cursor.get(origin).map_or(0, |position| position.id.sequence);
        // A sender whose position was pruned resumes where the subscription began.
        if last_read == 0
            && let Ok(index) = self.known_at_start.binary_search_by_key(&origin, |id| id.origin)
        {
            return Ok(Next::Skip { last: self.known_at_start[index] });
        }

        let id = MessageId { origin, sequence: last_read.checked_add(1).ok_or(Wait::Message)? };
        if let Some(sequence) = self.start.and_then(|start| store.last_sent_before(start, now, id))
        {
            return Ok(Next::Skip { last: MessageId { origin, sequence } });
        }

        if let Some((slot, record)) = store.slot(id).and_then(|slot| Some((slot, store.at(slot)?)))
        {
            return match () {
                () if self.awaits_predecessor(store, id) => Err(Wait::Message),
                () if self.follows_replayed(id) || self.follows_sought(store, record) => {
                    Err(Wait::History)
                }
                () => Ok(Next::Message { stamp: merge_stamp(store, record), slot: slot.0 }),
            };
        }
        if let Some(sequence) = self.sent_from().and_then(|time| time.last_before(now, store, id)) {
            return Ok(Next::Skip { last: MessageId { origin, sequence } });
        }

        // The next message is not stored. Messages that were evicted, or that the node has given up
        // waiting for, form a gap. The gap ends before the first message that is stored or still
        // awaited. If that is the very next message, there is no gap.
        let given_up = store.ledger.entry(origin).ok_or(Wait::Message)?.given_up;
        let ids_from = |sequence| IdRange::starting_at(MessageId { origin, sequence });
        let first_not_given_up = given_up.max(last_read).saturating_add(1);
        let awaited = store.known().missing_in(ids_from(first_not_given_up)).next();
        let stored = store.held().common_with(ids_from(id.sequence)).next();
        let end = awaited.into_iter().chain(stored).map(|range| range.first - 1).min();
        let last = end.unwrap_or(u64::MAX);
        self.next_in_history(now, store, id, (last > last_read).then_some(last))
    }

    /// Whether a message follows one of an earlier start that this subscription has yet to get.
    #[inline]
    fn awaits_predecessor(&self, store: &Store, id: MessageId) -> bool {
        store.ledger.awaited_predecessor(id).is_some_and(|last| !self.cursor.has_passed(last))
    }

    /// Whether the consumer gets this message. A marker is skipped, like a message on another
    /// topic.
    #[inline]
    fn wants(&self, message: &Saved<'_>) -> bool {
        let (topic, payload) = message.content();
        let is_old = self.sent_from().is_some_and(|time| time.follows_message(message));
        let is_late = self.end.as_ref().is_some_and(|end| end.excludes(message));
        !payload.is_empty() && self.matches(topic) && !is_old && !is_late
    }

    /// Whether `topic` passes the subscription's filter.
    fn matches(&self, topic: &str) -> bool {
        self.filter().unwrap_or(Filter::Prefix("")).matches(topic)
    }

    /// Whether a message is history instead of live: it was stored before the subscription began,
    /// or was fetched by repair while the node caught up.
    pub(crate) fn is_replayed(&self, broadcast: &Broadcast, record: &Record, slot: Slot) -> bool {
        slot.0 < self.live_from || (record.repaired && broadcast.first_catch_up.contains(slot))
    }
}

/// Returns the stamp by which a message is merged. A new start may have sent it before learning of
/// the cluster's stamps, but it still follows its predecessor.
#[inline]
fn merge_stamp(store: &Store, record: &Record) -> Stamp {
    let predecessor = record.predecessor().and_then(|id| store.get(id));
    let floor = predecessor.map_or(0, |it| it.stamp().saturating_add(1));
    Stamp { time: record.stamp().max(floor), id: record.id }
}

pub(crate) fn to_message(
    message: &Saved<'_>,
    replayed: bool,
    copy: impl FnOnce(Stamp, &[u8]) -> Vec<u8>,
) -> Message {
    let id = message.rumor.id;
    let stamp = Stamp { time: message.rumor.stamp(), id };
    let (topic, payload) = message.content();
    Message {
        id,
        stamp,
        topic: Topic::from_checked(topic),
        payload: copy(stamp, payload),
        sent_at: message.rumor.sent_at,
        received_at: message.received_at,
        replayed,
    }
}
