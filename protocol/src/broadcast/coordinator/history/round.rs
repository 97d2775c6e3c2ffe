//! Decides when to ask other histories, and when a sought message is abandoned.
//!
//! A *round* compares this history with each of its [sources](super::sources), one after the other. There is
//! one when the node has caught up. After that, **rounds repeat for as long as the history lacks anything:**
//! at once when ids become sought, and otherwise at growing intervals. So a missed event only delays a fetch.
//!
//! Sought ids are abandoned by a round that has begun after all waiting has ended. The wait is for histories
//! to write what they have just received, and for members that are silent.

use std::time::Duration;

use super::download::{Download, Fetched};
use super::sources::{Conditions, STALL_MAX, Sources};
use crate::broadcast::coordinator::Presence;
use crate::broadcast::history::History;
use crate::broadcast::ledger::Ledger;
use crate::broadcast::store::Store;
use crate::datagram::transfer::Chunk;
use crate::effects::Effects;
use crate::ids::NodeId;
use crate::ids::set::{IdRange, IdSet};
use crate::time::Monotonic;
use crate::time::timers::Due;

/// The least time between two scans of the ledger, and the interval at which a round is checked.
const INTERVAL: Duration = Duration::from_millis(100);
/// The longest pause between two rounds while abandoned messages are missing.
const PAUSE_MAX: Duration = Duration::from_secs(600);
/// A member that is late in each round cannot prevent the last of this many from deciding.
const DECIDING_ROUNDS_MAX: u8 = 3;

#[derive(Debug, Default)]
pub(super) struct Round {
    pub(super) timer: Due,
    /// What was sought at the last scan. Some of it may have been fetched since.
    sought: IdSet,
    /// The part that is abandoned next, by a round that begins at `decides_from` or later.
    doomed: IdSet,
    decides_from: Monotonic,
    doomed_at: Monotonic,
    deciding_rounds: u8,
    sources: Sources,
    download: Option<Download>,
    /// Whether the driver is writing what it has taken from the download, and when it last took any.
    is_writing: bool,
    fetched_at: Monotonic,
    /// Whether the last download was cut short, so that a member has had more than this history.
    lacks_offered: bool,
    /// When the latest round began, and whether one has ended, since the node was last unable to fetch.
    began: Option<Monotonic>,
    has_ended: bool,
    /// When ids last became sought or the members changed. The pauses grow from then on.
    news_at: Monotonic,
    /// Whether ids have become sought since the latest round began.
    has_new_ids: bool,
    members_revision: u64,
    /// Since when the node has been unable to fetch what it seeks.
    blocked_since: Option<Monotonic>,
    /// When the ledger was last scanned, and its version then.
    scanned_at: Monotonic,
    scanned_version: u64,
    last_token: u64,
}

impl Round {
    pub(super) fn is_whole(&self) -> bool {
        self.has_ended
            && !self.lacks_offered
            && self.sought.is_empty()
            && self.download.as_ref().is_none_or(|download| download.wanted().is_empty())
    }

    /// Returns how many messages are known to be missing from the history.
    pub(super) fn missing(&self, history: &History) -> u64 {
        let wanted = self.download.iter().flat_map(|download| download.wanted().ids().iter());
        let ids = self.sought.ids().iter().chain(wanted);
        ids.flat_map(|ids| history.on_disk.ids().missing_in(ids)).collect::<IdSet>().count()
    }

    pub(super) fn has_fetched(&self) -> bool {
        self.download.as_ref().is_some_and(Download::has_page)
    }

    pub(super) fn take_fetched(&mut self, fx: &mut Effects, store: &mut Store) -> Vec<Fetched> {
        let Some(download) = &mut self.download else { return Vec::new() };
        let pages = download.take_pages(fx, store, &mut self.last_token);
        for id in pages.iter().flat_map(Fetched::oversize) {
            store.ledger.decline(IdRange::one(id), fx.wall);
        }
        if !pages.is_empty() {
            (self.is_writing, self.fetched_at) = (true, fx.now);
        }
        pages
    }

    pub(super) fn on_write_ended(&mut self, now: Monotonic) {
        if std::mem::take(&mut self.is_writing)
            && self.download.as_ref().is_some_and(Download::has_ended)
        {
            self.timer.at(now);
        }
    }

    pub(super) fn on_chunk(
        &mut self,
        fx: &mut Effects,
        store: &Store,
        from: NodeId,
        chunk: &Chunk<'_>,
    ) {
        if let Some(download) = self.download.as_mut().filter(|download| download.peer == from) {
            let awaited_catalogue = download.wanted().is_empty();
            download.on_chunk(fx, store, chunk, &mut self.last_token);
            if download.has_ended() || (awaited_catalogue && !download.wanted().is_empty()) {
                self.timer.at(fx.now);
            }
        }
    }

    pub(super) fn on_answer(&mut self, fx: &Effects, from: NodeId, has_history: bool) {
        if self.sources.on_answer(fx.now, from, has_history) {
            self.timer.at(fx.now);
        }
    }

    /// A member that has joined or returned may have what is missing.
    pub(super) fn on_members_changed(&mut self, now: Monotonic) {
        self.news_at = now;
        self.timer.at((self.scanned_at + INTERVAL).max(now));
    }

    /// Sets the timer if there is news.
    pub(super) fn watch(
        &mut self,
        now: Monotonic,
        ledger: &Ledger,
        can_fetch: bool,
        members_revision: u64,
    ) {
        if std::mem::replace(&mut self.members_revision, members_revision) != members_revision {
            self.on_members_changed(now);
        }
        if !can_fetch {
            // A write that has failed has lost pages, so the next round asks anew.
            (self.began, self.has_ended, self.sources) = Default::default();
            self.abort_download(now);
        }

        let has_new_holes = ledger.history.as_ref().is_some_and(|history| history.has_new_holes);
        if can_fetch && self.began.is_none() {
            self.timer.at(now);
        } else if has_new_holes
            || ledger.version != self.scanned_version
            || ledger.waiting_since().is_some()
        {
            self.timer.at((self.scanned_at + INTERVAL).max(now));
        }
    }

    pub(super) fn tick(
        &mut self,
        fx: &mut Effects,
        store: &mut Store,
        conditions: &Conditions<'_>,
    ) {
        self.check_download(fx, conditions);
        self.seek_offered(&mut store.ledger);
        self.sought = still_sought(&self.sought, &store.ledger);
        if self.scan(&mut store.ledger) {
            (self.news_at, self.has_new_ids) = (fx.now, true);
        }
        self.scanned_at = fx.now;
        self.doom(fx.now, &mut store.ledger, conditions);

        if conditions.can_fetch {
            self.blocked_since = None;
            self.go_on(fx, store, conditions);
        } else if !self.sought.is_empty() {
            let wait = STALL_MAX.max(conditions.partition_wait);
            if fx.now.since(*self.blocked_since.get_or_insert(fx.now)) >= wait {
                self.abandon(fx, store);
            }
        }

        if self.download.is_some() || self.is_writing || !self.sought.is_empty() {
            self.timer.at(fx.now + INTERVAL);
        }
    }

    /// Adds the ids that have become sought, and returns whether there are any.
    fn scan(&mut self, ledger: &mut Ledger) -> bool {
        let scans_all =
            ledger.history.as_mut().is_some_and(|it| std::mem::take(&mut it.has_new_holes));
        let version = std::mem::replace(&mut self.scanned_version, ledger.version);
        let changed = ledger
            .entries()
            .filter(|(_, entry)| scans_all || entry.version > version || entry.has_timer);

        let sought = changed.flat_map(|(origin, _)| ledger.sought(origin));
        let new = Vec::from_iter(sought.flat_map(|ids| self.sought.ids().missing_in(ids)));
        self.sought.extend(new.iter().copied());
        !new.is_empty()
    }

    /// Begins the wait of the sought ids, once earlier ones have ended theirs.
    fn doom(&mut self, now: Monotonic, ledger: &mut Ledger, conditions: &Conditions<'_>) {
        self.doomed = still_sought(&self.doomed, ledger);
        if !self.doomed.is_empty() || self.sought.is_empty() {
            return;
        }
        self.doomed = self.sought.clone();

        // A full waiting room cuts the gap timeout short to free memory. A wait for the disk takes none.
        let is_awaited = |ids: IdRange| ids.last_id().is_some_and(|id| ledger.awaits_up_to(id));
        let has_yet_to_time_out = self.doomed.ids().iter().any(is_awaited)
            | ledger.history.as_mut().is_some_and(|it| std::mem::take(&mut it.has_given_up_early));
        let wait = if has_yet_to_time_out { conditions.gap_timeout } else { conditions.reaction() };
        (self.decides_from, self.doomed_at, self.deciding_rounds) = (now + wait, now, 0);
    }

    /// Whether another history could still have something to offer.
    fn lacks_any(&self, ledger: &Ledger) -> bool {
        let has_abandoned = ledger.history.as_ref().is_some_and(|it| it.unobtainable() > 0);
        !self.has_ended || self.lacks_offered || !self.sought.is_empty() || has_abandoned
    }

    /// Probes the sources, and begins the next download or round.
    fn go_on(&mut self, fx: &mut Effects, store: &mut Store, conditions: &Conditions<'_>) {
        let began = *self.began.get_or_insert(fx.now);
        if !self.lacks_any(&store.ledger) {
            self.sources.forget_questions();
            return;
        }

        if fx.config.spreading.repair {
            self.sources.update(fx, conditions);
        }
        let mut awaited = self.sources.probe(fx, conditions, !self.sought.is_empty());
        let is_late = |since: &Monotonic| fx.now.since(*since) > conditions.reaction();
        // Members that come and go without an answer must not renew the wait for ever.
        let wait_max = STALL_MAX.max(conditions.partition_wait) + conditions.gap_timeout * 2;
        if !self.doomed.is_empty() && fx.now.since(self.doomed_at.max(self.fetched_at)) > wait_max {
            awaited.retain(|since| !is_late(since));
        }
        if awaited.iter().any(is_late) && self.deciding_rounds < DECIDING_ROUNDS_MAX {
            self.decides_from = self.decides_from.max(fx.now);
        }
        if !awaited.is_empty() {
            self.timer.at(fx.now + INTERVAL);
        }

        if self.download.is_some() || self.is_writing {
            return;
        }
        if let Some(peer) = self.sources.nearest() {
            let bytes_max = store.ledger.history.as_ref().map_or(0, |history| history.bytes_max);
            let token = &mut self.last_token;
            self.download = Some(Download::begin(fx, peer, token, bytes_max, conditions));
            return;
        }
        if !awaited.iter().all(is_late) {
            return;
        }

        // The round has heard from all that answer.
        self.has_ended |= awaited.is_empty();
        let may_decide = awaited.is_empty() && !self.doomed.is_empty();
        if may_decide && began >= self.decides_from {
            self.abandon(fx, store);
        }

        let pause =
            began.since(self.news_at).clamp(conditions.gap_timeout.min(PAUSE_MAX), PAUSE_MAX);
        let is_deciding = may_decide && began < self.decides_from && self.decides_from <= fx.now;
        if std::mem::take(&mut self.has_new_ids) || is_deciding || began + pause <= fx.now {
            self.deciding_rounds = self.deciding_rounds.saturating_add(is_deciding.into());
            self.began = Some(fx.now);
            self.sources.begin_round(fx.now);
            self.timer.at(fx.now);
        } else if self.lacks_any(&store.ledger) {
            self.timer.at(began + pause);
        }
    }

    /// Ends the download if it is complete, or its source has failed.
    fn check_download(&mut self, fx: &mut Effects, conditions: &Conditions<'_>) {
        let Some(download) = &mut self.download else { return };
        if download.has_ended() {
            self.sources.on_compared(download.peer);
            self.lacks_offered = false;
            self.download = None;
        } else if conditions.presence(download.peer) == Presence::Ended
            || !download.keep_alive(fx, conditions.gap_timeout)
        {
            self.abort_download(fx.now);
        }
    }

    fn abort_download(&mut self, now: Monotonic) {
        let Some(download) = self.download.take() else { return };
        self.lacks_offered |= !download.wanted().is_empty();
        self.sources.on_failed(now, download.peer, self.fetched_at);
    }

    /// Makes subscriptions wait again for abandoned messages that the source has offered.
    fn seek_offered(&mut self, ledger: &mut Ledger) {
        let (Some(download), Some(history)) = (&self.download, &mut ledger.history) else { return };
        let offered =
            download.wanted().ids().iter().flat_map(|ids| history.abandoned.ids().common_with(ids));
        for ids in Vec::from_iter(offered.flat_map(|ids| history.declined.ids().missing_in(ids))) {
            history.abandoned.subtract(ids);
            self.sought.extend([ids]);
        }
    }

    fn abandon(&mut self, fx: &Effects, store: &mut Store) {
        for ids in std::mem::take(&mut self.doomed).ids().iter() {
            self.sought.subtract(ids);
            let date = store.ledger.entry(ids.origin).map(|entry| entry.date);
            let date = date.filter(|date| Some(date.sequence) >= ids.last());
            let age = Duration::from_millis(date.map_or(0, |date| date.age_ms(fx.now)));
            store.ledger.abandon(ids, fx.wall - age);
            store.revision += 1;
        }
    }
}

fn still_sought(ids: &IdSet, ledger: &Ledger) -> IdSet {
    let Some(history) = &ledger.history else { return IdSet::default() };
    let unsettled = ids.ids().iter().flat_map(|ids| history.unsettled(ids));
    let unheld = unsettled.flat_map(|ids| ledger.held().missing_in(ids));
    unheld.filter(|ids| ledger.entry(ids.origin).is_some()).collect()
}
