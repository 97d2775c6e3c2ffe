//! Fills the node's [history](crate::broadcast::history) from those of other members.
//!
//! **A node with a history fetches every message that it lacks and another history has,** as far back as its
//! own reaches. That one rule covers an outage, a new host, a slow disk and a damaged segment. [`fetch`] has the
//! steps, and [`serve`] answers others.
//!
//! What is fetched goes straight to the disk. It is neither stored nor relayed, so it evicts nothing and
//! holds no sender.

use conditions::Conditions;
use fetch::Fetch;
use serve::Streams;
use slow_disk::Lag;

use super::{Broadcast, Reachability};
use crate::broadcast::history::{self, HistorySize, Run};
use crate::broadcast::store::{Mark, Slot, Usage};
use crate::datagram::extension::KEEPS_HISTORY;
use crate::datagram::history::WantHistory;
use crate::datagram::transfer::Chunk;
use crate::effects::Effects;
use crate::ids::NodeId;
use crate::ids::set::IdRange;
use crate::report::HistoryWait;
use crate::report::history::HistoryStatus;
use crate::time::Monotonic;

mod conditions;
mod download;
mod fetch;
mod fetched;
mod offer;
pub(super) mod serve;
mod slow_disk;
mod sought;
mod source;
mod sources;
mod turn;
mod wait_log;

pub use fetched::Fetched;
pub use serve::PageJob;

/// Senders wait while this fraction of the retention is unsaved, so that none of it is evicted first.
const UNSAVED_DIVISOR: u64 = 2;

/// Allocated if the driver keeps a history.
#[derive(Debug, Default)]
pub(crate) struct Exchange {
    fetch: Fetch,
    pub(super) streams: Streams,
    lag: Option<Lag>,
}

impl Exchange {
    pub(super) fn deadline(&self) -> Option<Monotonic> {
        Monotonic::earliest([self.fetch.timer.earliest(), self.lag.as_ref().map(|it| it.renew_at)])
    }
}

/// The driver's side.
impl Broadcast {
    pub(crate) fn keep_history(&mut self) {
        self.store.ledger.history.get_or_insert_default();
        self.exchange.get_or_insert_default();
    }

    /// See [`Node::pack_messages`](crate::Node::pack_messages).
    pub(crate) fn pack_messages(&mut self, first: u64, max: Usage, to: &mut Vec<u8>) -> u64 {
        let start = to.len();
        let mut ids: Vec<IdRange> = Vec::new();
        let mut end = first;

        for record in self.store.messages.iter_from(Slot(first)).take(max.messages as usize) {
            history::pack(to, |to| record.as_saved().encode(to));
            match ids.last_mut() {
                Some(last)
                    if last.origin == record.id.origin
                        && last.last() == Some(record.id.sequence - 1) =>
                {
                    last.more += 1;
                }
                _ => ids.push(IdRange::one(record.id)),
            }

            end += 1;
            if (to.len() - start) as u64 >= max.bytes {
                break;
            }
        }

        if let Some(history) = &mut self.store.ledger.history {
            history.writing.extend(ids);
            // A slow disk has skipped messages. Those that are still held are holes once they are evicted.
            let has_skipped = history.saved_end < first;
            history.has_skipped |= has_skipped;
            let has_evicted = std::mem::replace(&mut history.packed_revision, self.store.revision)
                != self.store.revision;
            history.has_new_holes |= has_skipped || (history.has_skipped && has_evicted);
        }
        end
    }

    pub(crate) fn on_history_gained(&mut self, fx: &Effects, run: Run, is_fetched: bool) {
        let unknown = self.store.ledger.on_history_gained(fx.now(), run);
        if is_fetched
            && let (Some(history), Some(exchange)) =
                (&mut self.store.ledger.history, &mut self.exchange)
        {
            history.fetched_messages += run.ids.more + 1;
            exchange.fetch.on_fetched_saved(run.ids);
            // The history may now reach further back than the last checkpoint says.
            self.store.revision += 1;
        }
        if unknown == 0 {
            return;
        }

        self.stamps.observe(fx.now, run.last_stamp);
        self.store.revision += 1;
        let requests = self.recovery.repair.wanted.range(run.ids.first_id()..);
        let requests = requests.map(|(id, _)| *id).take_while(|id| Some(*id) <= run.ids.last_id());
        for id in Vec::from_iter(requests) {
            self.recovery.repair.cancel(id);
            self.cancel_download(id);
        }
    }

    pub(crate) fn on_segment_dropped(&mut self, segment: u64) {
        let bytes = self.store.ledger.on_segment_dropped(segment);
        if let (Some(history), Some(exchange)) = (&self.store.ledger.history, &mut self.exchange)
            && !history.size.has_room()
        {
            exchange.fetch.on_dropped(bytes, history.size);
        }
    }

    pub(crate) fn on_history_size(&mut self, size: HistorySize) {
        if let (Some(history), Some(exchange)) =
            (&mut self.store.ledger.history, &mut self.exchange)
            && history.resize(size)
        {
            exchange.fetch.on_room_grown();
        }
    }

    /// Records whether the driver can write to its disk.
    pub(crate) fn on_storage(&mut self, status: Result<(), String>) {
        if let Some(exchange) = self.exchange.as_mut().filter(|_| status.is_err()) {
            exchange.fetch.on_write_failed();
        }
        self.delivery.get_or_insert_default().storage = Some(status);
    }

    /// See [`Node::on_write_ended`](crate::Node::on_write_ended).
    pub(crate) fn on_write_ended(&mut self, fx: &mut Effects, saved_end: u64) {
        let store = &mut self.store;
        let delivery = self.delivery.get_or_insert_default();
        let unsaved = store.extend_to_newest(delivery.unsaved.unwrap_or_default());
        delivery.unsaved = Some(store.suffix_from(unsaved, saved_end.max(unsaved.first)));

        if let Some(history) = &mut store.ledger.history {
            history.saved_end = saved_end;
            let written = std::mem::take(&mut history.writing);
            let has_failed = |ids| history.on_disk.ids().missing_in(ids).next().is_some();
            history.has_new_holes |= written.ids().iter().any(has_failed);
        }
        if let Some(exchange) = &mut self.exchange {
            exchange.fetch.on_write_ended(fx, &self.store.ledger);
        }
    }

    /// Returns how many more messages the node may accept before its disk has caught up.
    pub(crate) fn room_for_unsaved(&self, fx: &Effects) -> usize {
        let Some(unsaved) = self.unsaved() else { return usize::MAX };
        let (messages, bytes) = self.store.since(unsaved);

        let max = Usage::fraction(&fx.config.limits, UNSAVED_DIVISOR);
        let room = if bytes < max.bytes { max.messages.saturating_sub(messages) } else { 0 };
        room.max((messages == 0).into()) as usize
    }

    /// Returns the messages that the driver has yet to save, if it keeps a history.
    fn unsaved(&self) -> Option<Mark> {
        Some(self.store.extend_to_newest(self.delivery.as_ref()?.unsaved?))
    }

    pub(crate) fn take_fetched(&mut self, fx: &mut Effects) -> Vec<Fetched> {
        let Some(exchange) = &mut self.exchange else { return Vec::new() };
        let pages = exchange.fetch.take_fetched(fx);
        pages.iter().flat_map(Fetched::oversize).for_each(|id| self.store.ledger.on_oversize(id));
        pages
    }

    pub(crate) fn has_fetched(&self) -> bool {
        self.exchange.as_ref().is_some_and(|exchange| exchange.fetch.has_fetched())
    }

    pub(crate) fn next_page_job(&mut self, fx: &Effects) -> Option<PageJob> {
        let expiry = self.retention_age().map(|age| fx.wall - age).unwrap_or_default();
        let history = self.store.ledger.history.as_deref()?;
        self.exchange.as_mut()?.streams.next_job(fx.wall, expiry, history)
    }

    pub(crate) fn on_page_job(&mut self, fx: &Effects, mut job: PageJob) {
        job.take_losses().for_each(|loss| self.store.ledger.on_history_loss(fx.wall, loss));
        if let Some(exchange) = &mut self.exchange {
            exchange.streams.on_job(fx, &mut self.transport, job);
        }
    }

    pub(crate) fn history_status(&self, fx: &Effects) -> HistoryStatus {
        let lag = self.delivery.as_ref().map(|delivery| delivery.followers).unwrap_or_default();
        let status = HistoryStatus {
            followers: lag.followers,
            follower_lag_messages: lag.messages,
            follower_lag_us: lag.time.as_micros() as u64,
            ..HistoryStatus::default()
        };
        let (Some(history), Some(exchange)) = (&self.store.ledger.history, &self.exchange) else {
            return status;
        };

        let oldest = history.runs.iter().map(|run| run.oldest).min().unwrap_or(fx.wall);
        let age =
            fx.wall.since(oldest).min(self.retention_age().unwrap_or(std::time::Duration::MAX));
        let absence_max = conditions::absence_max(self.gap_timeout(fx), self.partition_wait(fx));
        let progress = exchange.fetch.progress(fx, &self.store, absence_max);
        let size = history.size;

        HistoryStatus {
            history_bytes: size.bytes,
            history_limit_bytes: size.bytes_max,
            is_history_limited_by_disk: (size.is_disk_short() && !size.has_room()).into(),
            history_messages: history.on_disk.count(),
            history_age_us: age.as_micros() as u64,
            history_missing_messages: progress.missing_messages,
            history_unobtainable_messages: history.unobtainable(),
            history_excluded_messages: progress.excluded_messages,
            history_absent_members: progress.absent_members,
            is_history_whole: (self.catch_up.is_done() && progress.is_whole).into(),
            history_messages_fetched: history.fetched_messages,
            history_messages_damaged: history.damaged_messages,
            ..status
        }
    }

    /// Returns a long wait for the history that no earlier call has returned, without the members' names.
    pub(crate) fn next_history_wait(&mut self) -> Option<HistoryWait> {
        self.exchange.as_mut()?.fetch.wait_log.report.take()
    }
}

/// The network's side.
impl Broadcast {
    pub(crate) fn features(&self, fx: &Effects) -> u64 {
        let serves = self.exchange.is_some() && fx.is_relaying && fx.config.spreading.repair;
        if serves { KEEPS_HISTORY } else { 0 }
    }

    pub(crate) fn on_capabilities(&mut self, fx: &Effects, from: NodeId, features: u64) {
        if let Some(exchange) = &mut self.exchange {
            exchange.fetch.on_probe_answered(fx.now, from, features & KEEPS_HISTORY != 0);
        }
    }

    pub(super) fn on_want_history(&mut self, fx: &Effects, from: NodeId, frame: &WantHistory) {
        if let Some(exchange) = self.exchange.as_mut().filter(|_| fx.is_relaying) {
            let catalogue = |max, age| serve::catalogue(fx, &self.store, max, age);
            exchange.streams.on_request(fx, &mut self.transport, from, frame, catalogue);
        }
    }

    pub(crate) fn on_history_chunk(&mut self, fx: &mut Effects, from: NodeId, chunk: &Chunk<'_>) {
        if let Some(exchange) = &mut self.exchange {
            exchange.fetch.on_chunk(fx, &mut self.store.ledger, from, chunk);
        }
    }

    pub(super) fn on_new_neighbour(&mut self, node: NodeId) {
        self.exchange.iter_mut().for_each(|exchange| exchange.fetch.on_new_neighbour(node));
    }

    /// Call this at each flush.
    pub(crate) fn watch_history(&mut self, fx: &Effects, members_revision: u64) {
        if let Some(exchange) = &mut self.exchange {
            exchange.fetch.watch(fx, &self.store.ledger, self.catch_up.is_done(), members_revision);
            self.watch_disk(fx);
        }
    }

    pub(super) fn tick_history(&mut self, fx: &mut Effects, members: Option<&dyn Reachability>) {
        self.tick_disk(fx, members);
        if !self.exchange.as_mut().is_some_and(|it| it.fetch.timer.take_if_due(fx.now)) {
            return;
        }

        let is_caught_up = self.catch_up.is_done();
        let conditions = Conditions {
            is_caught_up,
            is_fetching_memory: !is_caught_up && self.has_messages_to_fetch(),
            can_write: self.can_write(),
            gap_timeout: self.gap_timeout(fx),
            partition_wait: self.partition_wait(fx),
            age_max: self.retention_age(),
            links: &self.links,
            members,
        };
        if let Some(exchange) = &mut self.exchange {
            exchange.fetch.tick(fx, &mut self.store, &conditions);
        }
    }

    fn can_write(&self) -> bool {
        let storage = self.delivery.as_ref().and_then(|delivery| delivery.storage.as_ref());
        storage.is_none_or(Result::is_ok)
    }
}
