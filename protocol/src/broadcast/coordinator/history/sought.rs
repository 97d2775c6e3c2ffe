//! The ids that the history lacks and subscriptions wait for, and which of them the sources are asked about.

use std::time::Duration;

use super::conditions::Conditions;
use crate::broadcast::history::History;
use crate::broadcast::ledger::Ledger;
use crate::broadcast::store::Store;
use crate::effects::Effects;
use crate::ids::set::{IdRange, IdSet};
use crate::time::Monotonic;

/// The longest pause between two rounds for abandoned messages.
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(600);

#[derive(Debug, Default)]
pub(super) struct Sought {
    /// What was sought at the last scan.
    ids: IdSet,
    /// The part that is abandoned next, unless a source offers it.
    noted: IdSet,
    /// When its gap timeout ends, if memory has cut that short.
    noted_until: Monotonic,
    /// The ledger's version at the last scan; `None` before the first.
    scanned_version: Option<u64>,
    /// Whether the history was empty at this start, and has yet to be filled.
    is_first_fill: bool,
    /// When to ask for the abandoned ids again, and the pause before that.
    retry: Option<(Monotonic, Duration)>,
}

/// What kind of ids are sought.
#[derive(Clone, Copy, Debug)]
pub(super) enum Need {
    Nothing,
    /// Only those that the cluster had dropped before this history began.
    ClusterPast,
    Messages,
}

impl Sought {
    pub(super) fn ids(&self) -> &IdSet {
        &self.ids
    }

    /// Whether a scan may find new ids.
    pub(super) fn may_grow(&self, ledger: &Ledger) -> bool {
        ledger.history.as_ref().is_some_and(|history| history.has_new_holes)
            || Some(ledger.version) != self.scanned_version
            || ledger.waiting_since().is_some()
    }

    /// Brings the ids up to date, and returns whether there are new ones.
    pub(super) fn scan(
        &mut self,
        fx: &Effects,
        ledger: &mut Ledger,
        age_max: Option<Duration>,
    ) -> bool {
        let Some(history) = &mut ledger.history else { return false };
        let scans_all = std::mem::take(&mut history.has_new_holes);
        if self.scanned_version.is_none() {
            self.is_first_fill = history.on_disk.is_empty();
        }
        if scans_all || self.scanned_version.is_none() {
            let expiry = age_max.map(|age| fx.wall - age).unwrap_or_default();
            ledger.abandon_beyond_reach(&fx.config.limits, expiry);
        }

        self.ids = still_sought(&self.ids, ledger);
        self.noted = still_sought(&self.noted, ledger);

        let version = self.scanned_version.replace(ledger.version);
        let changed = ledger
            .entries()
            .filter(|(_, entry)| scans_all || Some(entry.version) > version || entry.has_timer);
        let sought = changed.flat_map(|(origin, _)| ledger.sought(origin));
        let new = Vec::from_iter(sought.flat_map(|ids| self.ids.ids().missing_in(ids)));

        self.ids.extend(new.iter().copied());
        !new.is_empty()
    }

    /// Makes subscriptions wait again for the abandoned messages that are on offer.
    pub(super) fn seek_offered(&mut self, ledger: &mut Ledger, offered: &IdSet) {
        let Some(history) = &mut ledger.history else { return };
        let abandoned = offered.ids().iter().flat_map(|it| history.abandoned.ids().common_with(it));
        for ids in Vec::from_iter(abandoned) {
            history.abandoned.subtract(ids);
            self.ids.extend([ids]);
        }
    }

    /// Notes the ids that nobody offers, unless earlier ones are still noted. Returns the time after which a
    /// catalogue shows whether its member has them.
    pub(super) fn note(
        &mut self,
        now: Monotonic,
        ledger: &mut Ledger,
        offered: &IdSet,
        conditions: &Conditions<'_>,
    ) -> Option<Duration> {
        if !self.noted.is_empty() {
            return None;
        }
        let unoffered = self.ids.ids().iter().flat_map(|ids| offered.ids().missing_in(ids));
        self.noted = unoffered.filter_map(|ids| unawaited(ledger, ids)).collect();

        // A full waiting room cuts the gap timeout short to free memory. A wait for the disk takes none.
        let history = ledger.history.as_mut().filter(|_| !self.noted.is_empty())?;
        if std::mem::take(&mut history.has_given_up_early) {
            self.noted_until = now + conditions.gap_timeout;
        }
        Some(self.noted_until.since(now).max(conditions.saving_time()))
    }

    /// Notes ids that were struck from an offer. A new catalogue would only offer them again.
    pub(super) fn note_struck(&mut self, ledger: &Ledger, struck: &IdSet) {
        let sought = struck.ids().iter().flat_map(|ids| self.ids.ids().common_with(ids));
        self.noted.extend(sought.filter_map(|ids| unawaited(ledger, ids)));
    }

    pub(super) fn abandon_noted(
        &mut self,
        fx: &Effects,
        store: &mut Store,
        offered: &IdSet,
        conditions: &Conditions<'_>,
    ) {
        // Members without a history have no catalogue to wait for.
        if fx.now < self.noted_until {
            return;
        }

        let noted = std::mem::take(&mut self.noted);
        for ids in noted.ids().iter().flat_map(|ids| offered.ids().missing_in(ids)) {
            if self.is_loss(fx, store, ids) {
                store.ledger.history.iter_mut().for_each(|history| history.lost.extend([ids]));
            }

            self.ids.subtract(ids);
            store.ledger.abandon_dated(fx.now(), ids);
            store.revision += 1;
            self.retry = Some((fx.now + conditions.gap_timeout, conditions.gap_timeout));
        }
    }

    /// Returns whether it is time to ask for the abandoned ids again, because a member may have saved or fetched
    /// them since. The pause doubles. After the longest, only those that were lost are worth it.
    pub(super) fn take_retry(&mut self, now: Monotonic, history: &History) -> bool {
        let Some((_, pause)) = self.retry.take_if(|(at, _)| *at <= now) else { return false };
        if pause < RETRY_PAUSE_MAX || history.unobtainable() > 0 {
            let pause = pause.saturating_mul(2).min(RETRY_PAUSE_MAX);
            self.retry = Some((now + pause, pause));
        }
        true
    }

    pub(super) fn retry_at(&self) -> Option<Monotonic> {
        self.retry.map(|(at, _)| at)
    }

    pub(super) fn need(&self, store: &Store) -> Need {
        match self.ids.ids().iter().all(|ids| self.is_past(store, ids)) {
            true if self.ids.is_empty() => Need::Nothing,
            true => Need::ClusterPast,
            false => Need::Messages,
        }
    }

    /// Whether these ids seem to precede the history. A new host seeks all that the cluster has ever dropped, and
    /// does so again at each start. By then it has their dates.
    fn is_past(&self, store: &Store, ids: IdRange) -> bool {
        let date = store.ledger.history.as_ref().and_then(|history| history.dates.get(&ids.origin));
        self.is_first_fill || date.map(|date| date.last) >= ids.last()
    }

    /// Whether ids that nobody offers belong in the history. What the members have dropped has a ragged edge, so
    /// a hole shows nothing during the first fill. A full history may be too short for a sender that it lacks.
    fn is_loss(&self, fx: &Effects, store: &Store, ids: IdRange) -> bool {
        let is_new = !self.is_past(store, ids) && store.ledger.history_has_room(&fx.config.limits);
        is_new || (!self.is_first_fill && store.is_hole_in_history(ids))
    }

    pub(super) fn on_filled(&mut self) {
        self.is_first_fill = false;
    }
}

/// Returns the start of `ids` for which memory no longer waits.
fn unawaited(ledger: &Ledger, ids: IdRange) -> Option<IdRange> {
    let complete = ledger.entry(ids.origin)?.complete_up_to();
    IdRange::spanning(ids.origin, 1, complete)?.common_with(ids)
}

fn still_sought(ids: &IdSet, ledger: &Ledger) -> IdSet {
    let Some(history) = &ledger.history else { return IdSet::default() };
    let unsettled = ids.ids().iter().flat_map(|ids| history.unsettled(ids));
    let unheld = unsettled.flat_map(|ids| ledger.held().missing_in(ids));
    unheld.filter(|ids| ledger.entry(ids.origin).is_some()).collect()
}
