//! Continues a subscription from the node's [history](crate::broadcast::history).
//!
//! While any sender's next message is only on disk, the subscription *replays* all senders from there,
//! which keeps them in stamp order. The driver runs the replay apart from the node. Only the cursor
//! says how far it has got, so the subscription moves between disk and memory without a repeat or a skip.
//!
//! A subscription from [`StartAt::Memory`] *leaves out* what the node has evicted by then. Its consumer gets
//! one gap for all of that, and a skipped position for each of those senders.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::losses::is_value;
use super::{
    BATCH_BYTES, Batch, Entry, Filter, Merge, Next, Position, Progress, SKIPPED_MAX, STEPS_MAX,
    StartAt, Subscription, Wait,
};
use crate::broadcast::Broadcast;
use crate::broadcast::history::{
    History, LoadError, Loss, Predecessor, Replay, Run, Saved, Segments, Sink, Taken,
};
use crate::broadcast::ledger::Moment;
use crate::broadcast::store::{Record, Store};
use crate::ids::set::{IdRange, IdSet};
use crate::ids::{MessageId, Origin};
use crate::report::delivery::Gap;
use crate::time::{Now, Wall};

/// A batch ends after this much of other topics, so that its consumer's cursor keeps moving.
const SCANNED_BYTES_MAX: usize = 4 << 20;
/// How many earlier starts are examined for one message.
const STARTS_MAX: usize = 16;

/// What only the subscriptions of a node with a history have.
#[derive(Debug, Default)]
pub(super) struct Replayer {
    began: Wall,
    /// For [`StartAt::Memory`]: when it began, and what the node held then.
    first_read: Option<(Moment, IdSet)>,
    /// Whether the consumer has had its gap for what is left out.
    has_left_out: bool,
    /// The senders that wait for a sought message, or for another sender.
    waiting: BTreeSet<Origin>,
    /// The history's version when they were last examined; `None` if the cursor has moved since.
    examined_at: Option<u64>,
    /// The saved messages that a replay has stopped at, each with its predecessor until that is read.
    successors: BTreeMap<MessageId, Option<MessageId>>,
    replay: Option<Replay>,
    age_max: Option<Duration>,
    losses: Vec<Loss>,
    /// The predecessors that replays have met, and that the node may never have heard of.
    predecessors: Vec<Predecessor>,
}

impl Replayer {
    pub(super) fn new(now: Now, store: &Store, start: &StartAt) -> Option<Box<Self>> {
        store.ledger.history.as_ref()?;
        let began = Moment::before(now.monotonic, Duration::ZERO);
        let first_read =
            (*start == StartAt::Memory).then(|| (began, store.held().iter().collect()));
        Some(Box::new(Self { began: now.wall, first_read, ..Self::default() }))
    }

    pub(super) fn note_waiting(&mut self, origin: Origin) {
        self.waiting.insert(origin);
    }

    pub(super) fn waiting(&self) -> impl Iterator<Item = Origin> {
        self.waiting.iter().copied()
    }

    /// Iterates over the saved messages that wait, each with its predecessor.
    pub(super) fn successors(&self) -> impl Iterator<Item = (MessageId, MessageId)> {
        self.successors.iter().filter_map(|(id, predecessor)| Some((*id, (*predecessor)?)))
    }

    pub(super) fn on_cursor_moved(&mut self) {
        self.examined_at = None;
    }
}

impl Subscription {
    /// Returns whether the next batch comes from [`Subscription::replay`]. Not a stable API.
    #[doc(hidden)]
    #[must_use]
    pub fn is_replaying(&self) -> bool {
        self.replayer.as_ref().is_some_and(|replayer| replayer.replay.is_some())
    }

    /// Frees the memory that a replay keeps between batches. Not a stable API.
    #[doc(hidden)]
    pub fn free_blocks(&mut self) {
        self.replayer.iter_mut().flat_map(|it| &mut it.replay).for_each(Replay::free_blocks);
    }

    pub(crate) fn take_history_losses(&mut self) -> Vec<Loss> {
        self.replayer.as_mut().map(|it| std::mem::take(&mut it.losses)).unwrap_or_default()
    }

    pub(crate) fn take_predecessors(&mut self) -> Vec<Predecessor> {
        self.replayer.as_mut().map(|it| std::mem::take(&mut it.predecessors)).unwrap_or_default()
    }

    /// Makes the waiting senders pending again, if their wait may have ended.
    pub(super) fn examine_waiting(&mut self, store: &Store) {
        let (Some(replayer), Some(history)) = (&mut self.replayer, &store.ledger.history) else {
            return;
        };
        if replayer.examined_at.replace(history.version) == Some(history.version) {
            return;
        }

        replayer.successors.retain(|id, predecessor| {
            predecessor.take_if(|last| {
                let highest = store.ledger.entry(last.origin).map_or(0, |entry| entry.highest);
                let known = MessageId { sequence: last.sequence.min(highest), ..*last };
                highest == 0 || self.cursor.has_passed(known)
            });
            !self.cursor.has_passed(*id)
        });
        self.pending.append(&mut replayer.waiting);
    }

    /// Decides about a message that is not held. Without a history, the next thing would be `gap`.
    pub(super) fn next_in_history(
        &self,
        now: Now,
        store: &Store,
        id: MessageId,
        gap: Option<u64>,
    ) -> Result<Next, Wait> {
        let gap_up_to = |end: u64| {
            gap.map(|last| Next::Gap { first: id, last: last.min(end) }).ok_or(Wait::Message)
        };
        let (Some(_), Some(history)) = (&self.replayer, &store.ledger.history) else {
            return gap_up_to(u64::MAX);
        };
        if let Some(last) = self.last_left_out(now, store, id) {
            return gap_up_to(last);
        }

        if history.on_disk.ids().contains(id) {
            let has_to_wait = self.follows_replayed(id);
            return if has_to_wait { Err(Wait::History) } else { Ok(Next::OnDisk { first: id }) };
        }
        match history.abandoned.ids().common_with(IdRange::starting_at(id)).next() {
            Some(ids) if ids.first == id.sequence => gap_up_to(ids.first + ids.more),
            _ => Err(if gap.is_some() { Wait::History } else { Wait::Message }),
        }
    }

    /// Returns the last of the messages from `id` on that a subscription from memory leaves out.
    pub(super) fn last_left_out(&self, now: Now, store: &Store, id: MessageId) -> Option<u64> {
        let (began, held) = self.replayer.as_ref()?.first_read.as_ref()?;

        // Once it has read a sender's message, it reads on. But a retained value outlives those after it.
        let is_reading = self.cursor.get(id.origin).is_some_and(|last| {
            last.stamp_time.is_some() && !store.get(last.id).is_some_and(is_value)
        });
        if is_reading {
            return None;
        }

        match held.ids().common_with(IdRange::starting_at(id)).next() {
            Some(next) => (next.first > id.sequence).then(|| next.first - 1),
            None => store.last_sent_before(*began, now, id),
        }
    }

    /// Skips messages that are left out. Only the first such range yields a gap, which loses its ids
    /// if the same batch has another.
    pub(super) fn leave_out(&mut self, merge: &mut Merge<'_>, gap: Gap) -> Progress {
        if let Some(index) = merge.left_out {
            merge.entries[index] = Entry::Gap(Gap::unnamed());
        } else if let Some(replayer) = self.replayer.as_mut().filter(|it| !it.has_left_out) {
            replayer.has_left_out = true;
            merge.left_out = Some(merge.entries.len());
            merge.entries.push(Entry::Gap(gap));
        }
        Progress::Skipped(Position::new(gap.last, None))
    }

    /// Whether a replay has stopped at this message, for a predecessor that is still unread.
    #[inline]
    pub(super) fn follows_replayed(&self, id: MessageId) -> bool {
        self.replayer.as_ref().is_some_and(|it| it.successors.get(&id).is_some_and(Option::is_some))
    }

    /// Whether a stored message follows one of an earlier start that waits for the history.
    #[inline]
    pub(super) fn follows_sought(&self, store: &Store, record: &Record) -> bool {
        let Some(replayer) = &self.replayer else { return false };
        let next_of = |origin| {
            let read = self.cursor.get(origin).map_or(0, |position| position.id.sequence);
            MessageId { origin, sequence: read.saturating_add(1) }
        };
        let waits = |last: MessageId| {
            let next = next_of(last.origin);
            let unread = IdRange::spanning(last.origin, next.sequence, last.sequence);
            replayer.waiting.contains(&last.origin)
                || self.follows_replayed(next)
                || store
                    .ledger
                    .sought(last.origin)
                    .any(|ids| unread.is_some_and(|it| it.overlaps(ids)))
        };

        let earlier = |last: &MessageId| store.get(next_of(last.origin))?.predecessor();
        let starts = std::iter::successors(record.predecessor(), earlier).take(STARTS_MAX);
        starts.take_while(|last| !self.cursor.has_passed(*last)).any(waits)
    }

    /// Begins a replay of the pending senders.
    pub(super) fn begin_replay(&mut self, broadcast: &Broadcast, history: &History) {
        let lead = |origin: &Origin| {
            let read = self.cursor.get(*origin).map_or(0, |position| position.id.sequence);
            history.lead(IdRange::spanning(*origin, read.checked_add(1)?, self.mark(*origin))?)
        };
        let replay = Replay::new(self.pending.iter().filter_map(lead).collect());

        if let Some(replayer) = &mut self.replayer {
            replayer.replay = Some(replay);
            replayer.age_max = broadcast.retention_age();
        }
    }

    /// Reads the next batch of a replay, and passes each message to `on_message`, with whether it is
    /// history to this subscription. The batch has no items.
    pub(crate) fn replay_with(
        &mut self,
        now: Wall,
        segments: &dyn Segments,
        fill_bytes: usize,
        on_message: impl FnMut(&Saved<'_>, bool),
    ) -> Result<Batch, LoadError> {
        let mut batch = Batch::default();
        let Some(mut replayer) = self.replayer.take() else { return Ok(batch) };
        let mut result = Ok(());

        // As in `advance`, positions that are left over come before any new item.
        if let Some(mut replay) = replayer.replay.take_if(|_| self.skipped.positions().len() == 0) {
            let expiry = replayer.age_max.map_or(Wall(0), |age| now - age);
            let mut sink = BatchSink {
                subscription: self,
                replayer: &mut replayer,
                on_message,
                progress: None,
                bytes_max: fill_bytes.max(BATCH_BYTES),
                messages: 0,
                bytes: 0,
                scanned_bytes: 0,
            };
            result = replay.read(segments, expiry, &mut sink);
            sink.save_progress();
            if sink.scanned_bytes > 0 {
                // What was read comes first. The next batch meets the error again.
                result = Ok(());
            }

            replayer.on_cursor_moved();
            replayer.losses.append(&mut replay.losses);
            replayer.replay = Some(replay).filter(|replay| !replay.has_ended());
        }

        self.replayer = Some(replayer);
        result?;
        batch.skipped.extend(std::iter::from_fn(|| self.skipped.pop_first()).take(SKIPPED_MAX));
        Ok(batch)
    }
}

/// Fills one batch from a replay.
struct BatchSink<'a, F> {
    subscription: &'a mut Subscription,
    replayer: &'a mut Replayer,
    on_message: F,
    /// The position of the sender that was read last, which is not in the cursor yet.
    progress: Option<Progress>,
    bytes_max: usize,
    messages: usize,
    bytes: usize,
    scanned_bytes: usize,
}

impl<F> BatchSink<'_, F> {
    #[inline]
    fn set_progress(&mut self, progress: Progress) {
        let origin = progress.position().id.origin;
        if self.progress.is_some_and(|earlier| earlier.position().id.origin != origin) {
            self.save_progress();
        }
        self.progress = Some(progress);
    }

    fn save_progress(&mut self) {
        if let Some(progress) = self.progress.take() {
            self.subscription.move_cursor(progress);
        }
    }

    /// Whether a message has to wait for the last one of its sender's earlier start.
    fn awaits_predecessor(&mut self, message: &Saved<'_>) -> bool {
        let id = message.rumor.id;
        let Some(last) = message.predecessor() else { return false };
        self.save_progress();

        let has_to_wait = last.origin.incarnation < id.origin.incarnation
            && !self.subscription.cursor.has_passed(last);
        let Replayer { successors, predecessors, .. } = &mut *self.replayer;
        let begin_wait = || {
            predecessors.extend(message.dated_predecessor());
            Some(last)
        };
        has_to_wait && successors.entry(id).or_insert_with(begin_wait).is_some()
    }
}

impl<F: FnMut(&Saved<'_>, bool)> Sink for BatchSink<'_, F> {
    #[inline]
    fn is_full(&self) -> bool {
        self.messages >= STEPS_MAX
            || self.bytes >= self.bytes_max
            || self.scanned_bytes >= SCANNED_BYTES_MAX
    }

    fn filter(&self) -> Option<Filter<'_>> {
        self.subscription.filter()
    }

    fn skip(&mut self, run: &Run, last: MessageId, are_other_topics: bool) -> bool {
        let is_old = || self.subscription.sent_from().is_some_and(|time| time.follows_run(run));
        let is_unwanted = are_other_topics || is_old();
        if is_unwanted {
            // The stamp is that of `last`, or a later one.
            self.set_progress(Progress::Skipped(Position::new(last, Some(run.last_stamp))));
        }
        is_unwanted
    }

    #[inline]
    fn take(&mut self, message: &Saved<'_>, bytes: &[u8]) -> Taken {
        if self.awaits_predecessor(message) {
            return Taken::NotYet;
        }

        self.scanned_bytes += bytes.len();
        let position = Position::new(message.rumor.id, Some(message.rumor.stamp()));
        if self.subscription.wants(message) {
            self.messages += 1;
            self.bytes += message.content().1.len();
            (self.on_message)(message, message.born() < self.replayer.began);
            self.set_progress(Progress::Yielded(position));
        } else {
            self.set_progress(Progress::Skipped(position));
        }
        Taken::Yes
    }
}
