//! Fills the node's [history](crate::broadcast::history) from those of other members.
//!
//! **A node with a history fetches every message that it lacks and another history has.** That one rule
//! covers an outage, a new host, a slow disk and a damaged segment. [`round`] decides when to ask [`sources`],
//! [`download`] fetches from one member, and [`serve`] answers others.
//!
//! What is fetched goes straight to the disk. It is neither stored nor relayed, so it evicts nothing and
//! holds no sender.

use round::Round;
use serve::Streams;

use super::{Broadcast, Reachability};
use crate::broadcast::history::{self, Run};
use crate::broadcast::store::{Mark, Slot, Usage};
use crate::datagram::extension::KEEPS_HISTORY;
use crate::datagram::history::WantHistory;
use crate::datagram::transfer::Chunk;
use crate::effects::Effects;
use crate::ids::NodeId;
use crate::ids::set::IdRange;
use crate::report::history::HistoryStatus;
use crate::time::Monotonic;

mod download;
mod round;
pub(super) mod serve;
mod sources;

pub use download::Fetched;
pub use serve::PageJob;

/// Senders wait while this fraction of the retention is unsaved, so that none of it is evicted first.
const UNSAVED_DIVISOR: u64 = 2;

/// Allocated if the driver keeps a history.
#[derive(Debug, Default)]
pub(crate) struct Exchange {
    round: Round,
    pub(super) streams: Streams,
}

impl Exchange {
    pub(super) fn deadline(&self) -> Option<Monotonic> {
        self.round.timer.earliest()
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

    pub(crate) fn on_history_gained(&mut self, fx: &Effects, run: Run) {
        let fetched = self.store.ledger.on_history_gained(fx.now(), run);
        if fetched == 0 {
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

    /// See [`Node::on_write_ended`](crate::Node::on_write_ended).
    pub(crate) fn on_write_ended(&mut self, fx: &Effects, saved_end: u64) {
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
            exchange.round.on_write_ended(fx.now);
        }
    }

    /// Returns how many more messages the node may accept before its disk has caught up.
    pub(crate) fn room_for_unsaved(&self, fx: &Effects) -> usize {
        let unsaved: Option<Mark> = self.delivery.as_ref().and_then(|delivery| delivery.unsaved);
        let Some(mark) = unsaved else { return usize::MAX };
        let (messages, bytes) = self.store.since(self.store.extend_to_newest(mark));

        let max = Usage::fraction(&fx.config.limits, UNSAVED_DIVISOR);
        let room = if bytes < max.bytes { max.messages.saturating_sub(messages) } else { 0 };
        room.max((messages == 0).into()) as usize
    }

    pub(crate) fn take_fetched(&mut self, fx: &mut Effects) -> Vec<Fetched> {
        let Some(exchange) = &mut self.exchange else { return Vec::new() };
        exchange.round.take_fetched(fx, &mut self.store)
    }

    pub(crate) fn has_fetched(&self) -> bool {
        self.exchange.as_ref().is_some_and(|exchange| exchange.round.has_fetched())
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
        HistoryStatus {
            history_bytes: history.bytes,
            history_limit_bytes: history.bytes_max,
            history_messages: history.on_disk.count(),
            history_age_us: age.as_micros() as u64,
            history_missing_messages: exchange.round.missing(history),
            history_unobtainable_messages: history.unobtainable(),
            is_history_whole: self.is_history_whole().into(),
            history_messages_fetched: history.fetched_messages,
            history_messages_damaged: history.damaged_messages,
            ..status
        }
    }

    fn is_history_whole(&self) -> bool {
        self.catch_up.is_done() && self.exchange.as_ref().is_some_and(|it| it.round.is_whole())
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
            exchange.round.on_answer(fx, from, features & KEEPS_HISTORY != 0);
        }
    }

    pub(super) fn on_want_history(&mut self, fx: &Effects, from: NodeId, frame: &WantHistory) {
        if let Some(exchange) = self.exchange.as_mut().filter(|_| fx.is_relaying) {
            let catalogue = |max, age| serve::catalogue(fx, &self.store, max, age);
            exchange.streams.on_request(fx, &mut self.transport, from, frame, catalogue);
        }
    }

    pub(super) fn on_history_chunk(&mut self, fx: &mut Effects, from: NodeId, chunk: &Chunk<'_>) {
        if let Some(exchange) = &mut self.exchange {
            exchange.round.on_chunk(fx, &self.store, from, chunk);
        }
    }

    pub(super) fn on_new_neighbour(&mut self, fx: &Effects) {
        self.exchange.iter_mut().for_each(|exchange| exchange.round.on_members_changed(fx.now));
    }

    /// Call this at each flush.
    pub(crate) fn watch_history(&mut self, fx: &Effects, members_revision: u64) {
        if self.exchange.is_none() {
            return;
        }
        let can_fetch = self.can_fetch_history();
        self.exchange.get_or_insert_default().round.watch(
            fx.now,
            &self.store.ledger,
            can_fetch,
            members_revision,
        );
    }

    pub(super) fn tick_history(&mut self, fx: &mut Effects, members: Option<&dyn Reachability>) {
        if !self.exchange.as_mut().is_some_and(|it| it.round.timer.take_if_due(fx.now)) {
            return;
        }

        let conditions = sources::Conditions {
            can_fetch: self.can_fetch_history(),
            gap_timeout: self.gap_timeout(fx),
            partition_wait: self.partition_wait(fx),
            age_max: self.retention_age(),
            links: &self.links,
            members,
        };
        let Exchange { round, .. } = &mut **self.exchange.get_or_insert_default();
        round.tick(fx, &mut self.store, &conditions);
    }

    /// Memory comes first, so that a new node is ready as soon as one without a history.
    fn can_fetch_history(&self) -> bool {
        let storage = self.delivery.as_ref().and_then(|delivery| delivery.storage.as_ref());
        self.catch_up.is_done() && storage.is_none_or(Result::is_ok)
    }
}
