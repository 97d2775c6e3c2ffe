//! The message store: payloads, their paths, and the [`Ledger`] of their ids.
//!
//! Messages are retained up to a limit on their number and one on their bytes. Beyond these, the
//! oldest are evicted (`eviction`). Their ids stay known, so that they are neither delivered again nor
//! counted as missing, until their sender is forgotten. The store knows nothing about neighbours.
//!
//! Each message has an index in arrival order, its [`Slot`]. It is in one of two places: the *arrival queue* of
//! consecutive slots, or among those that are `kept` after they have left the queue.

mod age;
mod arrival_queue;
mod eviction;
mod holes;
mod kept;
mod large;
mod record;
mod saved;
mod usage;
mod values;
mod waiting_room;

use std::ops::Range;

use arrival_queue::ArrivalQueue;
use eviction::Stamps;
pub(crate) use eviction::{Peers, RECENT_DIVISOR};
use kept::{Kept, Own};
use large::Large;
pub(crate) use record::{AckLevel, Arrival, Record, SentCopies, in_flight_bytes};
pub use saved::RestoreError;
pub(crate) use usage::Usage;
use values::Values;
use waiting_room::WaitingRoom;

use super::ledger::{Date, Entry, Ledger};
pub(crate) use super::ledger::{Lookup, Slot};
use crate::config::Limits;
use crate::datagram::annotation::Annotation;
use crate::datagram::extension::Unsent;
use crate::datagram::frame::Rumor;
use crate::ids::set::{Checksum, IdRange, Ids};
use crate::ids::{MessageId, NodeId};
use crate::report::{MessageInfo, MessagePage, MessageQuery, Which};
use crate::time::{Monotonic, Wall};

/// The maximum messages, and bytes of payloads and paths, per page. The control port's frame limit
/// is 1 MiB, and relaying is blocked while a page is built.
const PAGE_MESSAGES_MAX: usize = 1_000;
const PAGE_BYTES_MAX: usize = 512 << 10;
/// The maximum number of messages scanned for one page, including those that do not match.
const PAGE_STEPS_MAX: usize = 10_000;
/// The maximum capacity reserved in a new record for the paths of duplicates, in bytes.
const SPARE_BYTES_MAX: usize = 256;
/// How often the reserved capacity is recalculated, in messages.
const SPARE_PERIOD_MESSAGES: u64 = 1_024;

/// All messages of one node.
#[derive(Debug, Default)]
pub(crate) struct Store {
    pub(crate) messages: ArrivalQueue,
    pub(crate) ledger: Ledger,
    large: Option<Box<Large>>,
    values: Option<Box<Values>>,
    kept: Option<Box<Kept>>,
    own: Own,
    /// Allocated when the store is first full.
    stamps: Option<Box<Stamps>>,
    room: Option<Box<WaitingRoom>>,
    /// Whether own messages that a peer lacks are spared. With repair off, nobody would fetch it.
    pub(crate) spares: bool,
    /// Counts the changes that a disk needs beside those of the queue.
    pub(crate) revision: u64,
    /// The index after the last value that was stored for a second time.
    pub(crate) repeated_end: u64,
    /// The count and fingerprint of the stored messages.
    stored_checksum: Checksum,
    /// The messages before this index have expired.
    expired_before: u64,
    /// The index after the last message that was restored from disk, and the time of the restore.
    pub(crate) restored_end: u64,
    pub(crate) restored_at: Wall,
    queue_bytes: usize,
    /// The bytes of all messages that have left the queue.
    left_queue_bytes: u64,
    /// The number of stored messages that are unread.
    pub(crate) unread: u64,
    /// The capacity to reserve in the next record, so that duplicates do not allocate: the most
    /// bytes that one message's duplicate paths took in this period or the previous one.
    spare_bytes: usize,
    /// The same maximum for this period only.
    spare_bytes_seen: usize,
    /// The scan position: all messages before this index were acknowledged at the last scan.
    acknowledged_before: u64,
    /// Running totals of [`in_flight_bytes`] for the messages inserted, those evicted, and those
    /// before `acknowledged_before`.
    inserted_bytes: u64,
    evicted_bytes: u64,
    acknowledged_bytes: u64,
}

/// A range `first..end` of messages in arrival order. It also holds the total [`in_flight_bytes`]
/// of all earlier messages, so that the bytes from `first` on are known without a scan.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Mark {
    pub(crate) first: u64,
    pub(crate) end: u64,
    bytes_before: u64,
}

impl Store {
    /// Returns whether a copy of this message would be a duplicate, even if it is no longer stored.
    pub(crate) fn knows(&self, id: MessageId) -> bool {
        self.ledger.known().contains(id) && !self.accepts_again(id)
    }

    /// Returns all known ids, including those of evicted messages.
    pub(crate) fn known(&self) -> Ids<'_, Entry> {
        self.ledger.known()
    }

    /// Returns the ids of the stored messages.
    pub(crate) fn held(&self) -> Ids<'_, Entry> {
        self.ledger.held()
    }

    /// Iterates over the stored messages, from the last to arrive.
    pub(crate) fn newest_first(&self) -> impl Iterator<Item = &Record> {
        let queue =
            (self.messages.first..self.messages.end).rev().filter_map(|index| self.at(Slot(index)));
        queue.chain(self.kept.iter().flat_map(|kept| kept.records.values().rev()))
    }

    /// Iterates over the stored messages from slot `first` on, in arrival order.
    pub(crate) fn records_from(
        &self,
        first: u64,
    ) -> impl DoubleEndedIterator<Item = (Slot, &Record)> {
        let kept = self.kept.iter().flat_map(move |kept| kept.records.range(first..));
        let queue = (first.max(self.messages.first)..self.messages.end).map(Slot);
        let queue = queue.filter_map(|slot| Some((slot, self.messages.get(slot)?)));
        kept.map(|(slot, record)| (Slot(*slot), record)).chain(queue)
    }

    /// Like [`Store::records_from`], without the messages that outlast eviction.
    pub(crate) fn retention_from(
        &self,
        first: u64,
    ) -> impl DoubleEndedIterator<Item = (Slot, &Record)> {
        self.records_from(first).filter(|(_, record)| !self.outlasts_eviction(record.id))
    }

    /// Returns the number of messages that count against the limits.
    pub(crate) fn len(&self) -> usize {
        self.messages.len() + self.kept.as_ref().map_or(0, |kept| kept.passed_over.len())
    }

    /// Returns their bytes.
    pub(crate) fn bytes(&self) -> usize {
        self.queue_bytes + self.kept.as_ref().map_or(0, |kept| kept.passed_over_bytes)
    }

    /// Makes [`Store::in_flight`] scan all messages again, because a link that flow control
    /// ignored may have recovered.
    pub(crate) fn rescan_in_flight(&mut self) {
        self.acknowledged_before = self.messages.first;
        self.acknowledged_bytes = self.evicted_bytes;
    }

    /// Like [`Store::rescan_in_flight`], from the first message of `mark`, which must be stored.
    pub(crate) fn rescan_in_flight_from(&mut self, mark: Mark) {
        self.acknowledged_before = self.acknowledged_before.min(mark.first);
        self.acknowledged_bytes = self.acknowledged_bytes.min(mark.bytes_before);
    }

    /// The messages that may be in flight, without scanning any.
    pub(crate) fn maybe_in_flight(&self) -> Mark {
        let first = self.acknowledged_before;
        let bytes_before = self.acknowledged_bytes;
        Mark { first, end: self.messages.end, bytes_before }
    }

    /// Returns an empty range at the position of the next message.
    pub(crate) fn next(&self) -> Mark {
        Mark { first: self.messages.end, end: self.messages.end, bytes_before: self.inserted_bytes }
    }

    /// Returns the range of stored messages from the start of `mark` to the newest.
    pub(crate) fn extend_to_newest(&self, mark: Mark) -> Mark {
        let first = mark.first.max(self.messages.first);
        Mark {
            first,
            end: self.messages.end,
            bytes_before: mark.bytes_before.max(self.evicted_bytes),
        }
    }

    /// Returns the part of `mark` from index `first` on. All of `mark` must be stored.
    pub(crate) fn suffix_from(&self, mark: Mark, first: u64) -> Mark {
        let before = (mark.first..first).filter_map(|index| self.at(Slot(index)));
        let bytes: u64 = before.map(Record::in_flight_bytes).sum();
        Mark { first, bytes_before: mark.bytes_before + bytes, ..mark }
    }

    /// Returns the range from the oldest unacknowledged message to the newest. The scan resumes
    /// where it stopped, so an acknowledged message is not checked again until
    /// [`Store::rescan_in_flight`].
    pub(crate) fn in_flight(&mut self, is_in_flight: impl Fn(&Record) -> bool) -> Mark {
        while let Some(record) = self.messages.get(Slot(self.acknowledged_before)) {
            if is_in_flight(record) {
                break;
            }
            self.acknowledged_before += 1;
            self.acknowledged_bytes += record.in_flight_bytes();
        }
        self.maybe_in_flight()
    }

    /// Returns the number of messages from the start of `mark` on, and an estimate of their bytes.
    pub(crate) fn since(&self, mark: Mark) -> (u64, u64) {
        // The running totals exclude paths. Assume that paths are about equally long throughout the
        // store, and scale by the ratio of the stored bytes with paths to those without.
        let stored_without_paths = (self.inserted_bytes - self.evicted_bytes).max(1);
        let since_without_paths = self.inserted_bytes - mark.bytes_before;
        let scaled = u128::from(since_without_paths) * self.queue_bytes as u128;
        let bytes = u64::try_from(scaled / u128::from(stored_without_paths)).unwrap_or(u64::MAX);
        (self.messages.end - mark.first, bytes)
    }

    /// Returns an estimate of the bytes of the messages from the start of `mark` on.
    pub(crate) fn bytes_since(&self, mark: Mark) -> u64 {
        let (_, bytes) = self.since(mark);
        bytes
    }

    /// Returns whether the messages since `mark` take more than 1/`divisor` of a retention limit.
    pub(crate) fn exceeds_fraction(&self, limits: &Limits, mark: Mark, divisor: u64) -> bool {
        let (messages, bytes) = self.since(mark);
        // A single message never counts as a backlog, however large it is.
        messages > 1 && Usage { messages, bytes }.exceeds(Usage::fraction(limits, divisor))
    }

    /// Returns `mark` with the bytes of its large messages left out.
    pub(crate) fn without_large(&self, mark: Mark) -> Mark {
        Mark { bytes_before: mark.bytes_before + self.large_bytes_from(mark.first), ..mark }
    }

    /// Looks up a message in the queue. A kept message is no longer relayed,
    /// so it counts as gone here; [`Store::slot`] finds it too. Slots are never reused, so a stale
    /// slot cannot refer to another message.
    pub(crate) fn find(&self, id: MessageId) -> Lookup {
        // Fast path: most copies are duplicates of the newest message, or of one from the same run
        // of consecutive messages.
        if let Some(newest) = self.messages.newest()
            && let Some(distance) = newest.id.sequence.checked_sub(id.sequence)
            && let Some(slot) = (self.messages.end - 1).checked_sub(distance).map(Slot)
            && newest.id.origin == id.origin
            && self.messages.get(slot).is_some_and(|record| record.id == id)
        {
            return Lookup::Held(slot);
        }
        match self.ledger.find(id) {
            Lookup::Held(slot) if slot.0 < self.messages.first => Lookup::Gone,
            Lookup::Gone if self.accepts_again(id) => Lookup::Unknown,
            found => found,
        }
    }

    /// Returns the slot of a stored message.
    pub(crate) fn slot(&self, id: MessageId) -> Option<Slot> {
        match self.find(id) {
            Lookup::Held(slot) => Some(slot),
            Lookup::Gone => self.kept_slot(id),
            Lookup::Unknown => None,
        }
    }

    /// Returns the message in `slot`, unless it has been evicted.
    pub(crate) fn at(&self, slot: Slot) -> Option<&Record> {
        self.messages.get(slot).or_else(|| self.kept.as_ref()?.records.get(&slot.0))
    }

    /// Returns a stored message.
    pub(crate) fn get(&self, id: MessageId) -> Option<&Record> {
        self.at(self.slot(id)?)
    }

    /// Modifies a message in the queue and updates the byte count.
    pub(crate) fn update<T>(
        &mut self,
        id: MessageId,
        change: impl FnOnce(&mut Record) -> T,
    ) -> Option<T> {
        self.update_at(self.slot(id)?, change)
    }

    /// Like [`Store::update`], for a message whose slot is known.
    pub(crate) fn update_at<T>(
        &mut self,
        slot: Slot,
        change: impl FnOnce(&mut Record) -> T,
    ) -> Option<T> {
        let record = self.messages.get_mut(slot)?;
        let before = record.bytes();
        let result = change(record);
        let after = record.bytes();
        self.queue_bytes = self.queue_bytes - before + after;
        // Reserve as much in the next record as the paths of this one needed.
        let spare = record.later_paths_bytes().min(SPARE_BYTES_MAX);
        self.spare_bytes_seen = self.spare_bytes_seen.max(spare);
        self.spare_bytes = self.spare_bytes.max(spare);
        Some(result)
    }

    /// Records a first copy, and the copies of it that were sent. The id must be unknown.
    pub(crate) fn insert(&mut self, arrival: &Arrival<'_>, sent_copies: SentCopies) -> Slot {
        Slot(self.insert_run([(*arrival, sent_copies)]).start)
    }

    /// Like [`Store::insert`], for consecutive messages of one origin. Returns their slots.
    pub(crate) fn insert_run<'a>(
        &mut self,
        run: impl IntoIterator<Item = (Arrival<'a>, SentCopies)>,
    ) -> Range<u64> {
        let start = self.messages.end;
        let mut first = None;
        let mut stamp = 0;

        for (arrival, sent_copies) in run {
            let id = arrival.rumor.id;
            debug_assert!(!self.held().contains(id), "a message is stored once");

            let record = Record::new(&arrival, sent_copies, self.spare_bytes);
            self.queue_bytes += record.bytes();
            self.inserted_bytes += record.in_flight_bytes();
            self.unread += 1;
            if record.is_own() {
                self.own.add(&record);
            }
            self.stored_checksum = self.stored_checksum.plus(Checksum::of(id));

            // Start a new period, so that one message with long paths does not inflate all later
            // records.
            if self.messages.end.is_multiple_of(SPARE_PERIOD_MESSAGES) {
                self.spare_bytes = std::mem::take(&mut self.spare_bytes_seen);
            }

            let slot = self.messages.push(record);
            self.track_large(slot, &arrival.rumor);
            self.track_value(slot, &arrival.rumor);
            if arrival.rumor.retained().is_some() && self.knows(id) {
                self.repeated_end = self.messages.end;
            }

            // A run has one annotation.
            if first.is_none() {
                first = Some((id, arrival.arrived));
                self.track_predecessor(arrival.arrived, &arrival.rumor);
            }
            stamp = stamp.max(arrival.rumor.stamp());
        }

        if let Some((first, now)) = first {
            let ids = IdRange { more: self.messages.end - start - 1, ..IdRange::one(first) };
            self.ledger.insert(now, ids, Slot(start), stamp);
        }
        start..self.messages.end
    }

    /// Holds a new message back if it names a predecessor that is missing.
    fn track_predecessor(&mut self, now: Monotonic, rumor: &Rumor<'_>) {
        if let Some((predecessor, older_by)) = Annotation::predecessor(rumor.annotation) {
            let older_by_ns = u64::try_from(older_by.as_nanos()).unwrap_or(u64::MAX);
            let sent_at = Wall(rumor.sent_at.0.saturating_sub(older_by_ns));
            let age = rumor.age().saturating_add(older_by);
            let date = Date::new(predecessor.sequence, sent_at, now, age);
            self.ledger.order_after(now, rumor.id, date, predecessor);
        }
    }

    /// Returns all that has ever arrived.
    pub(crate) fn arrived(&self) -> Usage {
        Usage {
            messages: self.messages.end,
            bytes: self.left_queue_bytes + self.queue_bytes as u64,
        }
    }

    /// Records an unknown message without storing it, so that later copies are ignored, and reports
    /// it as a gap. If it is a new retained value, its topic becomes unknown.
    pub(crate) fn refuse(&mut self, now: Monotonic, rumor: &Rumor<'_>, why: Unsent) {
        let id = rumor.id;
        match why {
            Unsent::Declined => self.ledger.on_oversize(id),
            Unsent::Evicted => self.ledger.abandon(IdRange::one(id)),
        }
        self.ledger.history.iter_mut().for_each(|history| history.set_date(id, rumor.sent_at));
        self.ledger.refuse(now, id, rumor.stamp());
        let date = Date::new(id.sequence, rumor.sent_at, now, rumor.age());
        self.ledger.set_date(id.origin, date, why);
        if let Some((topic, _)) = rumor.retained().filter(|_| self.is_new_value(rumor)) {
            self.refuse_value(topic, values::stamp_of(rumor));
        }
    }

    /// Marks messages as read.
    pub(crate) fn mark_shown(&mut self, ids: &[MessageId]) {
        for id in ids {
            let Some(slot) = self.slot(*id).filter(|_| !self.outlasts_eviction(*id)) else {
                continue;
            };
            let is_kept = slot.0 < self.messages.first;
            let record = if is_kept { self.kept_mut(*id) } else { self.messages.get_mut(slot) };
            if record.is_some_and(|record| !std::mem::replace(&mut record.read, true)) {
                self.unread -= 1;
                self.revision += u64::from(is_kept);
            }
        }
    }

    /// Returns up to `PAGE_MESSAGES_MAX` messages in arrival order, with `node` appended to each
    /// path.
    pub(crate) fn page(&self, query: &MessageQuery, node: NodeId) -> MessagePage {
        let first = query.after.unwrap_or_else(|| self.start_of(query));
        let mut messages = Vec::new();
        let mut bytes = 0;

        for (steps, (Slot(index), record)) in self.retention_from(first).enumerate() {
            // The first two limits bound the size of the page. The third bounds the time if few
            // messages match.
            if messages.len() == PAGE_MESSAGES_MAX
                || bytes > PAGE_BYTES_MAX
                || steps == PAGE_STEPS_MAX
            {
                return MessagePage { messages, next: Some(index) };
            }

            if query.which.matches(record.read) {
                messages.push(record.info(node));
                bytes += record.bytes();
            }
        }

        MessagePage { messages, next: None }
    }

    /// Returns the start index that yields only the newest `query.last` matching messages. Markers
    /// do not count, because listings leave them out.
    fn start_of(&self, query: &MessageQuery) -> u64 {
        let Some(last) = query.last else { return 0 };
        let Some(newer) = usize::try_from(last).unwrap_or(usize::MAX).checked_sub(1) else {
            return self.messages.end;
        };
        let shown = self.retention_from(0).filter(|(_, record)| {
            query.which.matches(record.read) && !record.first_copy().shown_payload().is_empty()
        });
        shown.rev().nth(newer).map_or(0, |(slot, _)| slot.0)
    }

    /// Returns the report of one message.
    pub(crate) fn info(&self, id: MessageId, node: NodeId) -> Option<MessageInfo> {
        self.get(id).map(|record| record.info(node))
    }
}

impl Which {
    /// Returns whether the filter matches a message with this read state.
    fn matches(self, read: bool) -> bool {
        match self {
            Self::All => true,
            Self::Read => read,
            Self::Unread => !read,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::statistics::Recorded;

    fn id(sequence: u64) -> MessageId {
        MessageId::new(1, 1, sequence)
    }

    fn insert(store: &mut Store, sequence: u64, text: &str) {
        let arrival = Arrival::of(id(sequence), text.as_bytes(), 1, &[1]);
        store.insert(&arrival, SentCopies::default());
    }

    /// Evicts until all limits hold. Returns the evictions due to the count limit and the byte
    /// limit.
    fn evict(store: &mut Store, limits: &Limits) -> (u64, u64) {
        let mut counters = Recorded::default();
        store.evict(Monotonic(0), limits, &mut counters, &mut ());
        (counters.limit_messages_evicted, counters.limit_bytes_evicted)
    }

    fn store_of(count: u64) -> Store {
        let mut store = Store::default();
        for sequence in 1..=count {
            insert(&mut store, sequence, "apple");
        }
        store
    }

    fn query(which: Which, last: Option<u64>) -> MessageQuery {
        MessageQuery { which, last, after: None }
    }

    /// Returns the sequence numbers on the first page, and marks those messages as read.
    fn shown(store: &mut Store, which: Which, last: Option<u64>) -> Vec<u64> {
        let page = store.page(&query(which, last), NodeId(2));
        if which != Which::Read {
            let ids: Vec<MessageId> = page.messages.iter().map(|message| message.id).collect();
            store.mark_shown(&ids);
        }
        page.messages.iter().map(|message| message.id.sequence).collect()
    }

    #[test]
    fn evicted_ids_stay_known() {
        let mut store = store_of(5);
        let limits = Limits { messages_max: 3, ..Limits::default() };
        assert_eq!(evict(&mut store, &limits), (2, 0));
        assert!(store.knows(id(1)) && store.get(id(1)).is_none());
        assert_eq!((store.len(), store.ledger.checksum.count), (3, 5));
        assert_eq!((store.known().iter().count(), store.held().iter().count()), (1, 1));
    }

    /// A retained value whose turn to be evicted has come is no longer in the queue, but stays
    /// stored.
    #[test]
    fn kept_value_leaves_the_slot_list() {
        use crate::datagram::annotation::{Annotation, Retain};
        let (mut store, mut value) = (Store::default(), Arrival::of(id(1), b"x", 1, &[1]));
        let annotation = Annotation { lead_ns: 0, topic: "a" }.encode_with(Retain::Value, None);
        value.rumor.annotation = &annotation;
        store.insert(&value, SentCopies::default());
        insert(&mut store, 2, "apple");
        evict(&mut store, &Limits { messages_max: 1, ..Limits::default() });
        assert_eq!((store.ledger.find(id(1)), store.slot(id(1))), (Lookup::Gone, Some(Slot(0))));
        assert!(store.held().contains(id(1)));
    }

    #[test]
    fn evicts_at_byte_limit() {
        let mut store = store_of(4);
        let each = store.bytes() / 4;
        let limits = Limits { retained_bytes_max: each * 2, ..Limits::default() };
        assert_eq!(evict(&mut store, &limits), (0, 2));
        assert_eq!((store.len(), store.bytes()), (2, each * 2));
        let limits = Limits { retained_bytes_max: 0, ..Limits::default() };
        evict(&mut store, &limits);
        assert_eq!(store.len(), 1, "the newest stays");
    }

    #[test]
    fn estimates_bytes_since_mark() {
        let mut store = store_of(100);
        let small = store.bytes() as u64;
        for sequence in 101..=104 {
            insert(&mut store, sequence, &"x".repeat(50_000));
        }
        let all = store.bytes() as u64;
        // Returns the count and the bytes of the messages from sequence number `first` on.
        let since = |store: &mut Store, first| {
            let mark = store.in_flight(|record| record.id == id(first));
            store.since(mark)
        };
        assert_eq!(since(&mut store, 1), (104, all));
        let (messages, bytes) = since(&mut store, 101);
        assert_eq!(messages, 4);
        assert!(bytes.abs_diff(all - small) < all / 50, "{bytes}");

        // The estimate holds after an eviction, which leaves messages 103 and 104.
        let limits = Limits { messages_max: 2, ..Limits::default() };
        evict(&mut store, &limits);
        assert_eq!(since(&mut store, 103), (2, store.bytes() as u64));
        let (messages, bytes) = since(&mut store, 104);
        assert_eq!((messages, bytes), (1, store.bytes() as u64 / 2));
        // Message 7 is evicted, so the scan finds nothing in flight.
        assert_eq!(since(&mut store, 7), (0, 0));
    }

    #[test]
    fn unread_messages_are_shown_once() {
        let mut store = store_of(3);
        assert_eq!(shown(&mut store, Which::Read, None), Vec::<u64>::new());
        assert_eq!(shown(&mut store, Which::Unread, Some(1)), vec![3]);
        assert_eq!(shown(&mut store, Which::Unread, None), vec![1, 2]);
        assert_eq!(shown(&mut store, Which::Unread, None), Vec::<u64>::new());
        assert_eq!(shown(&mut store, Which::Read, Some(2)), vec![2, 3]);
        assert_eq!(shown(&mut store, Which::All, Some(0)), Vec::<u64>::new());
        assert_eq!(store.unread, 0);
    }

    #[test]
    fn paginates_long_results() {
        let store = store_of(2_500);
        let (mut after, mut seen) = (None, Vec::new());
        loop {
            let page = store.page(&MessageQuery { after, ..query(Which::All, None) }, NodeId(2));
            assert!(page.messages.len() <= PAGE_MESSAGES_MAX);
            seen.extend(page.messages.iter().map(|message| message.id.sequence));
            match page.next {
                Some(next) => after = Some(next),
                None => break,
            }
        }
        assert_eq!(seen, (1..=2_500).collect::<Vec<_>>());
    }
}
