//! Keeps the ledger and the [`Archive`](crate::broadcast::archive::Archive) in step.
//!
//! An archived id is known. A node with an archive gives up a missing message as any other does, which
//! frees the messages behind it. But it reports the gap only once the message is *abandoned* too, because
//! another archive may have it.

use super::{Date, Ledger};
use crate::broadcast::archive::{Cause, Loss, Run};
use crate::datagram::extension::Unsent;
use crate::ids::Origin;
use crate::ids::set::{Checksum, IdRange};
use crate::time::{Now, Wall};

impl Ledger {
    /// Records messages that the archive has gained. Returns how many of them were unknown.
    pub(crate) fn on_archived(&mut self, now: Now, run: Run) -> u64 {
        let is_all_held = self.held().missing_in(run.ids).next().is_none();
        let Some(archive) = &mut self.archive else { return 0 };
        archive.add(run);
        if is_all_held {
            return 0;
        }
        archive.version += 1;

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
        let Some(archive) = &mut self.archive else { return };
        let runs = Vec::from_iter(archive.runs.iter().filter(|run| run.place == segment).copied());
        runs.iter().for_each(|run| archive.remove(segment, run.ids));

        for Run { ids, newest, .. } in runs {
            self.decline(IdRange { first: 1, more: ids.first + ids.more - 1, ..ids }, newest);
        }
    }

    /// Records that a replay has not found messages.
    pub(crate) fn on_archive_loss(&mut self, now: Wall, Loss { segment, ids, cause }: Loss) {
        let Some(archive) = &mut self.archive else { return };
        // Another replay may have reported them already.
        let Some(run) = archive.runs.in_place(segment, ids) else { return };
        archive.remove(segment, ids);

        match cause {
            Cause::Damaged => {
                archive.damaged_messages += ids.more + 1;
                archive.has_new_holes = true;
            }
            Cause::Expired(before) => self.decline(ids, before.min(run.newest)),
            Cause::Dropped => self.decline(ids, now.min(run.newest)),
        }
    }

    /// Abandons those of `ids` that are not archived, and never fetches them.
    pub(crate) fn decline(&mut self, ids: IdRange, sent_by: Wall) {
        self.abandon(ids, sent_by);
        if let Some(archive) = &mut self.archive {
            archive.declined.extend(archive.archived.ids().missing_in(ids));
        }
    }

    /// Ends the wait of subscriptions for those of `ids` that are not archived, and reports the ones that
    /// were given up.
    pub(crate) fn abandon(&mut self, ids: IdRange, sent_by: Wall) {
        let Some(archive) = &mut self.archive else { return };
        let new = Vec::from_iter(archive.unsettled(ids));
        if new.is_empty() {
            return;
        }

        archive.abandoned.extend(new.iter().copied());
        archive.version += 1;
        let time = archive.abandoned_by.entry(ids.origin).or_default();
        *time = sent_by.max(*time);

        let given_up = self.entry(ids.origin).map_or(0, |entry| entry.given_up);
        let given_up = IdRange::spanning(ids.origin, 1, given_up);
        let new = new.into_iter().filter_map(|ids| ids.common_with(given_up?));
        for ids in Vec::from_iter(new.flat_map(|ids| self.known().missing_in(ids))) {
            self.gaps.get_or_insert_default().report(ids);
        }
    }

    /// Reports ids that have just been given up, unless another archive may have them.
    pub(super) fn report_given_up(&mut self, ids: IdRange) {
        let gaps = self.gaps.get_or_insert_default();
        let Some(archive) = &mut self.archive else { return gaps.report(ids) };
        archive.version += 1;
        archive.abandoned.ids().common_with(ids).for_each(|ids| gaps.report(ids));
    }

    /// Iterates over a sender's sought ids. They include awaited ones that a peer has evicted.
    pub(crate) fn sought(&self, origin: Origin) -> impl Iterator<Item = IdRange> {
        let archive_and_entry = self.archive.as_deref().zip(self.entry(origin));
        archive_and_entry.into_iter().flat_map(move |(archive, entry)| {
            let unawaited = entry.complete_up_to().max(entry.evicted).min(entry.highest);
            let ids = IdRange::spanning(origin, 1, unawaited).into_iter();
            let unsettled = ids.flat_map(|ids| archive.unsettled(ids));
            let unheld = unsettled.flat_map(|ids| self.held().missing_in(ids));
            unheld.flat_map(|ids| archive.writing.ids().missing_in(ids))
        })
    }

    pub(super) fn is_archived_sender(&self, origin: Origin) -> bool {
        self.archive.as_ref().is_some_and(|archive| archive.archived.has_sender(origin))
    }
}
