//! Keeps the ledger and the [`History`](crate::broadcast::history::History) in step.
//!
//! An id in the history is known. A node with a history gives up a missing message as any other does, which
//! frees the messages behind it. But it reports the gap only once the message is *abandoned* too, because
//! another history may have it.

use super::{Date, Ledger};
use crate::broadcast::history::{Cause, Loss, Run};
use crate::datagram::extension::Unsent;
use crate::ids::Origin;
use crate::ids::set::{Checksum, IdRange};
use crate::time::{Now, Wall};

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

    /// Records that the driver has dropped a segment. What is older than its messages is not fetched either.
    pub(crate) fn on_segment_dropped(&mut self, segment: u64) {
        let Some(history) = &mut self.history else { return };
        let runs = Vec::from_iter(history.runs.iter().filter(|run| run.place == segment).copied());
        runs.iter().for_each(|run| history.remove(segment, run.ids));

        for Run { ids, newest, .. } in runs {
            self.decline(IdRange { first: 1, more: ids.first + ids.more - 1, ..ids }, newest);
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
            Cause::Expired(before) => self.decline(ids, before.min(run.newest)),
            Cause::Dropped => self.decline(ids, now.min(run.newest)),
        }
    }

    /// Abandons those of `ids` that are not on disk, and never fetches them.
    pub(crate) fn decline(&mut self, ids: IdRange, sent_by: Wall) {
        self.abandon(ids, sent_by);
        if let Some(history) = &mut self.history {
            history.declined.extend(history.on_disk.ids().missing_in(ids));
        }
    }

    /// Ends the wait of subscriptions for those of `ids` that are not on disk, and reports the ones that
    /// were given up.
    pub(crate) fn abandon(&mut self, ids: IdRange, sent_by: Wall) {
        let Some(history) = &mut self.history else { return };
        let new = Vec::from_iter(history.unsettled(ids));
        if new.is_empty() {
            return;
        }

        history.abandoned.extend(new.iter().copied());
        history.version += 1;
        let time = history.abandoned_by.entry(ids.origin).or_default();
        *time = sent_by.max(*time);

        let given_up = self.entry(ids.origin).map_or(0, |entry| entry.given_up);
        let given_up = IdRange::spanning(ids.origin, 1, given_up);
        let new = new.into_iter().filter_map(|ids| ids.common_with(given_up?));
        for ids in Vec::from_iter(new.flat_map(|ids| self.known().missing_in(ids))) {
            self.gaps.get_or_insert_default().report(ids);
        }
    }

    /// Reports ids that have just been given up, unless another history may have them.
    pub(super) fn report_given_up(&mut self, ids: IdRange) {
        let gaps = self.gaps.get_or_insert_default();
        let Some(history) = &mut self.history else { return gaps.report(ids) };
        history.version += 1;
        history.abandoned.ids().common_with(ids).for_each(|ids| gaps.report(ids));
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
