//! Keeps the ledger and the [`History`](crate::broadcast::history::History) in step.
//!
//! An id in the history is known. A node with a history gives up a missing message as any other does, which
//! frees the messages behind it. But it reports the gap only once the message is *abandoned* too, because
//! another history may have it.

use std::time::Duration;

use super::{Date, Ledger};
use crate::broadcast::history::{Cause, HistorySize, Loss, Predecessor, Run};
use crate::config::Limits;
use crate::datagram::extension::Unsent;
use crate::ids::set::{Checksum, IdRange, IdSet};
use crate::ids::{MessageId, Origin};
use crate::time::{Now, Wall};

pub(super) static NO_IDS: IdSet = IdSet::EMPTY;

impl Ledger {
    /// Records messages that the history has gained. Returns how many of them were unknown.
    pub(crate) fn on_history_gained(&mut self, now: Now, run: Run) -> u64 {
        let is_all_held = self.held().missing_in(run.ids).next().is_none();
        let Some(history) = &mut self.history else { return 0 };
        history.add(run);
        if is_all_held {
            return 0;
        }
        history.version += 1;

        let unknown = Vec::from_iter(self.known().missing_in(run.ids));
        for ids in &unknown {
            self.checksum = ids.ids().map(Checksum::of).fold(self.checksum, Checksum::plus);
            self.insert_gone(now.monotonic, *ids, run.last_stamp);
        }
        if let Some(last) = unknown.last().and_then(IdRange::last) {
            let date =
                Date::new(last, Wall(run.last_stamp), now.monotonic, now.wall.since(run.newest));
            self.set_date(run.ids.origin, date, Unsent::Evicted);
        }
        unknown.iter().map(|ids| ids.more + 1).sum()
    }

    /// Records that the driver has dropped a segment, and returns the size of its messages.
    pub(crate) fn on_segment_dropped(&mut self, segment: u64) -> u64 {
        let Some(history) = &mut self.history else { return 0 };
        let runs = Vec::from_iter(history.runs.iter().filter(|run| run.place == segment).copied());
        runs.iter().for_each(|run| history.remove(segment, run.ids));

        runs.iter().for_each(|run| self.on_dropped(run.ids, run.newest));
        runs.iter().map(|run| run.bytes).sum()
    }

    /// Awaits a predecessor that a replay has met. A fetched message goes straight to the disk, so the ledger has
    /// not seen what it names.
    pub(crate) fn on_replayed_predecessor(&mut self, now: Now, predecessor: Predecessor) {
        let Predecessor { id, sent_at, born } = predecessor;
        let is_known = self.entry(id.origin).is_some_and(|entry| id.sequence <= entry.highest);
        if !is_known && !self.may_have_forgotten(id.origin) {
            self.expect(now.monotonic, &[IdRange::one(id)]);
            let date = Date::new(id.sequence, sent_at, now.monotonic, now.wall.since(born));
            self.set_date(id.origin, date, Unsent::Declined);
        }
    }

    /// Records that a replay has not found messages.
    pub(crate) fn on_history_loss(&mut self, now: Wall, Loss { segment, ids, cause }: Loss) {
        let Some(history) = &mut self.history else { return };
        // Another replay may have reported them already.
        let Some(run) = history.runs.in_place(segment, ids) else { return };
        history.remove(segment, ids);

        match cause {
            Cause::Damaged => {
                history.damaged_messages += ids.more + 1;
                history.has_new_holes = true;
            }
            Cause::Expired(before) => self.on_dropped(ids, before.min(run.newest)),
            Cause::Dropped => self.on_dropped(ids, now.min(run.newest)),
        }
    }

    /// Records that the history no longer reaches back to these ids, or to their sender's earlier ones.
    fn on_dropped(&mut self, ids: IdRange, sent_by: Wall) {
        let (Some(history), Some(last)) = (&mut self.history, ids.last_id()) else { return };
        let all = IdRange { first: 1, more: last.sequence - 1, ..ids };
        history.dropped.extend([all]);
        history.set_date(last, sent_by);
        self.abandon(all);
    }

    /// Whether the history could take older messages, without dropping others for their size or their senders.
    pub(crate) fn history_has_room(&self, limits: &Limits) -> bool {
        let ranges_max = HistorySize::short_of(limits.ledger_max() as u64) as usize;
        self.history.as_ref().is_some_and(|it| it.size.has_room() && !it.exceeds(ranges_max))
    }

    /// Abandons the dropped messages that would not be fetched again: all if the history is full, and otherwise
    /// those that were sent before `expiry`.
    pub(crate) fn abandon_beyond_reach(&mut self, limits: &Limits, expiry: Wall) {
        let has_room = self.history_has_room(limits);
        let Some(history) = &self.history else { return };
        let is_beyond = |ids: &IdRange| {
            !has_room || history.dates.get(&ids.origin).is_some_and(|date| date.time < expiry)
        };
        let beyond = Vec::from_iter(history.dropped.ids().iter().filter(is_beyond));
        beyond.into_iter().for_each(|ids| self.abandon(ids));
    }

    /// Abandons a message that exceeds this node's limit, and keeps it out of the offers.
    pub(crate) fn on_oversize(&mut self, id: MessageId) {
        self.history.iter_mut().for_each(|history| history.oversize.insert(id));
        self.abandon(IdRange::one(id));
    }

    /// Like [`Ledger::abandon`], and remembers by when the messages had been sent, if that is known.
    pub(crate) fn abandon_dated(&mut self, now: Now, ids: IdRange) {
        let date = self.entry(ids.origin).map(|entry| entry.date);
        if let (Some(history), Some(date), Some(last)) = (&mut self.history, date, ids.last_id())
            && date.sequence >= last.sequence
        {
            history.set_date(last, now.wall - Duration::from_millis(date.age_ms(now.monotonic)));
        }
        self.abandon(ids);
    }

    /// Ends the wait of subscriptions for those of `ids` that are not on disk, and reports the ones that
    /// were given up.
    pub(crate) fn abandon(&mut self, ids: IdRange) {
        let Some(history) = &mut self.history else { return };
        let new = Vec::from_iter(history.unsettled(ids));
        history.abandoned.extend(new.iter().copied());
        history.version += u64::from(!new.is_empty());

        let unreported = Vec::from_iter(history.unreported.ids().common_with(ids));
        history.unreported.subtract(ids);
        for ids in Vec::from_iter(unreported.iter().flat_map(|ids| self.known().missing_in(*ids))) {
            self.gaps.get_or_insert_default().report(ids);
        }
    }

    /// Reports ids that have just been given up, unless another history may have them.
    pub(super) fn report_given_up(&mut self, ids: IdRange) {
        let gaps = self.gaps.get_or_insert_default();
        let Some(history) = &mut self.history else { return gaps.report(ids) };
        history.version += 1;
        history.abandoned.ids().common_with(ids).for_each(|ids| gaps.report(ids));
        history.unreported.extend(history.abandoned.ids().missing_in(ids));
    }

    /// Iterates over the parts of `ids` that are neither in memory nor on disk.
    pub(crate) fn unstored(&self, ids: IdRange) -> impl Iterator<Item = IdRange> {
        let on_disk = self.history.as_ref().map_or(&NO_IDS, |history| &history.on_disk);
        self.held().missing_in(ids).flat_map(|ids| on_disk.ids().missing_in(ids))
    }

    /// Iterates over the other parts.
    pub(crate) fn stored(&self, ids: IdRange) -> impl Iterator<Item = IdRange> {
        let on_disk = self.history.as_ref().map_or(&NO_IDS, |history| &history.on_disk);
        let only_on_disk = self.held().missing_in(ids).flat_map(|it| on_disk.ids().common_with(it));
        only_on_disk.chain(self.held().common_with(ids))
    }

    /// Like [`Ledger::unstored`], without the ids that are being written.
    pub(crate) fn lacking(&self, ids: IdRange) -> impl Iterator<Item = IdRange> {
        let writing = self.history.as_ref().map_or(&NO_IDS, |history| &history.writing);
        self.unstored(ids).flat_map(|ids| writing.ids().missing_in(ids))
    }

    /// Iterates over a sender's sought ids. They include awaited ones that a peer has evicted.
    pub(crate) fn sought(&self, origin: Origin) -> impl Iterator<Item = IdRange> {
        let history_and_entry = self.history.as_deref().zip(self.entry(origin));
        history_and_entry.into_iter().flat_map(move |(history, entry)| {
            let unawaited = entry.complete_up_to().max(entry.evicted).min(entry.highest);
            let ids = IdRange::spanning(origin, 1, unawaited).into_iter();
            let unsettled = ids.flat_map(|ids| history.unsettled(ids));
            let unheld = unsettled.flat_map(|ids| self.held().missing_in(ids));
            unheld.flat_map(|ids| history.writing.ids().missing_in(ids))
        })
    }

    pub(super) fn has_history_of(&self, origin: Origin) -> bool {
        self.history.as_ref().is_some_and(|history| history.on_disk.has_sender(origin))
    }
}
