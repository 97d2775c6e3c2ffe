//! Decides when to ask other histories, when a sought message becomes a gap, and whether the history is whole.
//!
//! 1. A *round* gets each [source](super::source)'s [offer](super::offer). One begins when the node has caught
//!    up, when an id is newly sought, and when the history's room has grown. A member that returns is asked too.
//! 2. The sources take [turns](super::turn) to send what they offer.
//! 3. Sought ids that nobody offers are *noted*. The peers get time to save, and are asked once more. **A noted id
//!    is abandoned when every source that counts has answered, and none offers it.** An offer undoes that,
//!    so further rounds follow at growing intervals.
//! 4. **The history is whole when all have answered, and no offer remains,** unless its disk
//!    keeps it shorter than that of a member.
//!
//! None of this is saved, so each start finds it out anew.

use std::time::Duration;

use super::conditions::Conditions;
use super::fetched::Fetched;
use super::sought::{Need, Sought};
use super::source::Census;
use super::sources::Sources;
use super::turn::Turn;
use super::wait_log::WaitLog;
use crate::broadcast::coordinator::gaps::TIMEOUTS_DEFAULT;
use crate::broadcast::history::HistorySize;
use crate::broadcast::ledger::Ledger;
use crate::broadcast::store::Store;
use crate::datagram::transfer::Chunk;
use crate::effects::Effects;
use crate::ids::NodeId;
use crate::ids::set::{IdRange, IdSet};
use crate::time::Monotonic;
use crate::time::timers::Due;

/// The least time between two scans of the ledger, and the interval at which the fetch is checked.
const INTERVAL: Duration = Duration::from_millis(100);
/// What each sought or offered range adds to that. A check visits them all, and the node relays nothing meanwhile.
const INTERVAL_PER_RANGE: Duration = Duration::from_micros(10);

#[derive(Debug, Default)]
pub(super) struct Fetch {
    pub(super) timer: Due,
    /// When the interval since the last check ends.
    rests_until: Monotonic,
    /// What the last call of [`Fetch::watch`] saw.
    members_revision: u64,
    was_full: bool,
    phase: Phase,
    sought: Sought,
    sources: Sources,
    turn: Option<Turn>,
    /// Whether the driver is writing what it has taken from a turn.
    is_writing: bool,
    /// What a full history has dropped since that last began a round.
    dropped_bytes: u64,
    /// Whether sought ids waited for an absent source at the last tick.
    is_held_up: bool,
    pub(super) wait_log: WaitLog,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Phase {
    #[default]
    New,
    /// The node may not know all members, and memory comes first, so that it is ready as soon as a node
    /// without a history. If it is still cut off at this time, it makes do with the members that it knows.
    CatchingUp(Monotonic),
    CaughtUp,
}

/// What the fetch has achieved.
pub(super) struct Progress {
    pub(super) is_whole: bool,
    pub(super) missing_messages: u64,
    pub(super) excluded_messages: u64,
    pub(super) absent_members: u64,
}

/// Inputs.
impl Fetch {
    pub(super) fn has_fetched(&self) -> bool {
        self.turn.as_ref().is_some_and(|turn| turn.download.has_page())
    }

    pub(super) fn take_fetched(&mut self, fx: &mut Effects) -> Vec<Fetched> {
        let Some(turn) = &mut self.turn else { return Vec::new() };
        let pages = turn.take_fetched(fx);
        if let Some(source) = self.sources.get_mut(turn.source()).filter(|_| !pages.is_empty()) {
            source.on_page();
            self.is_writing = true;
        }
        pages
    }

    pub(super) fn on_fetched_saved(&mut self, ids: IdRange) {
        self.turn.iter_mut().for_each(|turn| turn.on_saved(ids));
    }

    pub(super) fn on_write_ended(&mut self, fx: &mut Effects, ledger: &Ledger) {
        if !std::mem::take(&mut self.is_writing) {
            return;
        }

        if let Some(turn) = self.turn.as_mut().filter(|turn| turn.download.has_ended()) {
            turn.on_request_saved(fx, &mut self.sources.tokens, ledger);
        }
        if self.turn.as_ref().is_none_or(|turn| turn.download.has_ended()) {
            self.timer.at(fx.now);
        }
    }

    /// The write has lost pages, which the next turn requests again.
    pub(super) fn on_write_failed(&mut self) {
        self.turn = None;
    }

    pub(super) fn on_chunk(
        &mut self,
        fx: &mut Effects,
        ledger: &mut Ledger,
        from: NodeId,
        chunk: &Chunk<'_>,
    ) {
        if let Some(turn) = self.turn.as_mut().filter(|turn| turn.source() == from) {
            turn.download.on_chunk(fx.now, chunk);
        } else if self.sources.on_chunk(fx, ledger, from, chunk) {
            self.timer.at(fx.now);
        }
    }

    pub(super) fn on_probe_answered(&mut self, now: Monotonic, from: NodeId, has_history: bool) {
        if self.sources.get_mut(from).is_some_and(|it| it.on_probe_answered(has_history)) {
            self.timer.at(now);
        }
    }

    /// A partition can heal before the member table has noticed it.
    pub(super) fn on_new_neighbour(&mut self, node: NodeId) {
        self.sources.get_mut(node).into_iter().for_each(|it| it.is_stale = it.may_have_history);
        self.tick_soon();
    }

    /// Call this when a full history has dropped messages, which may leave it shorter than another.
    pub(super) fn on_dropped(&mut self, bytes: u64, size: HistorySize) {
        if self.is_writing {
            // What was fetched does not fit, so the history is not whole until it is compared again.
            self.sources.iter_mut().for_each(|source| source.excluded = None);
        }

        self.dropped_bytes += bytes;
        if self.dropped_bytes >= HistorySize::notable_part(size.bytes_max) {
            self.dropped_bytes = 0;
            self.sources.begin_round();
            self.tick_soon();
        }
    }

    /// Call this when the history may reach further back than before.
    pub(super) fn on_room_grown(&mut self) {
        self.sources.begin_round();
        self.tick_soon();
    }

    /// Sets the timer if there is news.
    pub(super) fn watch(
        &mut self,
        fx: &Effects,
        ledger: &Ledger,
        is_caught_up: bool,
        members_revision: u64,
    ) {
        let is_full = !ledger.history_has_room(&fx.config.limits);
        if self.phase == Phase::New
            || is_caught_up != (self.phase == Phase::CaughtUp)
            || std::mem::replace(&mut self.members_revision, members_revision) != members_revision
            || std::mem::replace(&mut self.was_full, is_full) != is_full
            || self.sought.may_grow(ledger)
        {
            self.tick_soon();
        }
    }

    fn tick_soon(&mut self) {
        self.timer.at(self.rests_until);
    }
}

/// Decisions.
impl Fetch {
    pub(super) fn tick(
        &mut self,
        fx: &mut Effects,
        store: &mut Store,
        conditions: &Conditions<'_>,
    ) {
        self.sources.update(fx, &mut store.ledger, conditions);
        let may_ask = self.update_phase(fx.now, conditions);
        let is_retry =
            store.ledger.history.as_ref().is_some_and(|it| self.sought.take_retry(fx.now, it));
        if self.sought.scan(fx, &mut store.ledger, conditions.age_max) || is_retry {
            self.sources.begin_round();
        }
        self.check_turn(fx, &store.ledger, conditions);

        let census = self.census(fx.now, store, conditions.absence_max());
        let offered = self.sources.offered(census);
        self.sought.seek_offered(&mut store.ledger, &offered);
        self.sources.probe(fx, census, conditions);

        if may_ask {
            self.decide(fx, store, census, &offered, conditions);
            let busy = self.turn.as_ref().map(Turn::source);
            self.sources.compare(fx, &store.ledger, busy, census, conditions);
            self.begin_turn(fx, &store.ledger, conditions);
        }

        self.wait_log.update(self.sought.ids(), &self.sources, census, conditions);
        self.set_timer(census);
    }

    fn set_timer(&mut self, census: Census) {
        let ranges = self.sought.ids().ranges() + self.sources.ranges();
        self.rests_until = census.now + INTERVAL + INTERVAL_PER_RANGE * ranges as u32;
        self.sought.retry_at().into_iter().for_each(|at| self.timer.at(at));

        if !self.sought.ids().is_empty() || self.turn.is_some() || self.sources.have_work(census) {
            self.tick_soon();
        } else if self.phase == Phase::CaughtUp {
            self.sought.on_filled();
        }
    }

    /// Returns whether the node may ask for catalogues, and act on them.
    fn update_phase(&mut self, now: Monotonic, conditions: &Conditions<'_>) -> bool {
        match (self.phase, conditions.is_caught_up) {
            (Phase::CaughtUp, true) => true,
            (Phase::New | Phase::CatchingUp(_), true) => {
                self.phase = Phase::CaughtUp;
                self.sources.iter_mut().for_each(|source| source.ask_anew(now, conditions));
                true
            }
            (Phase::CatchingUp(until), false) => until <= now,
            (Phase::New | Phase::CaughtUp, false) => {
                // As for any gap, a node that is cut off waits even if the partition wait is off.
                let wait = conditions.gap_timeout.saturating_mul(TIMEOUTS_DEFAULT);
                self.phase = Phase::CatchingUp(now + wait.max(conditions.absence_max()));
                false
            }
        }
    }

    fn census(&self, now: Monotonic, store: &Store, absence_max: Duration) -> Census {
        Census { now, absence_max, need: self.sought.need(store) }
    }

    /// Abandons the noted ids if all sources have answered for them, and notes the next.
    fn decide(
        &mut self,
        fx: &Effects,
        store: &mut Store,
        census: Census,
        offered: &IdSet,
        conditions: &Conditions<'_>,
    ) {
        // The present sources may have got more from an absent one, before it went or while they reach it.
        let is_held_up = !self.sought.ids().is_empty() && self.sources.absent(census) > 0;
        if std::mem::replace(&mut self.is_held_up, is_held_up) != is_held_up {
            for source in self.sources.iter_mut().filter(|source| !source.is_absent()) {
                source.answers_from = source.answers_from.max(fx.now);
            }
        }

        if self.sources.have_answered(census) {
            self.sought.abandon_noted(fx, store, offered, conditions);
        }
        if let Some(wait) = self.sought.note(fx.now, &mut store.ledger, offered, conditions) {
            self.sources.iter_mut().for_each(|source| source.answers_from = fx.now + wait);
        }
    }

    /// Strikes from an offer what its source has gone past, and continues or ends the turn.
    fn check_turn(&mut self, fx: &mut Effects, ledger: &Ledger, conditions: &Conditions<'_>) {
        let Some(mut turn) = self.turn.take() else { return };
        let node = turn.source();
        let Some(source) = self.sources.get_mut(node) else { return };

        let passed = turn.take_passed();
        source.offer.strike(&passed);
        self.sought.note_struck(ledger, &passed);

        let silence = turn.download.keep_alive(fx);
        if silence >= conditions.answer_time() {
            source.rate = Some(0);
            return source.on_stalled(fx.now, silence, conditions);
        }

        let is_done = source.offer.is_empty() || (turn.download.has_ended() && !self.is_writing);
        let mut goes_on = !source.is_absent() && !is_done;
        if turn.is_over(source) {
            source.rate = Some(turn.take_rate(fx.now));
            goes_on &= !source.is_stale && !source.owes_answer(fx.now);
            goes_on &= self.sources.best(fx) == Some(node);
        }

        if goes_on {
            self.turn = Some(turn);
        } else {
            turn.download.cancel(fx, &mut self.sources.tokens);
        }
    }

    /// If the best source is sending its catalogue, the turn waits for that.
    fn begin_turn(&mut self, fx: &mut Effects, ledger: &Ledger, conditions: &Conditions<'_>) {
        if self.turn.is_none()
            && !self.is_writing
            && conditions.can_write
            && let Some(node) = self.sources.best(fx)
            && let Some(source) = self.sources.get_mut(node).filter(|it| it.comparison.is_none())
        {
            let offer = source.offer.clone();
            self.turn = Turn::begin(fx, &mut self.sources.tokens, ledger, node, offer, conditions);
        }
    }
}

/// Results.
impl Fetch {
    pub(super) fn progress(&self, fx: &Effects, store: &Store, absence_max: Duration) -> Progress {
        let census = self.census(fx.now, store, absence_max);
        let is_full = !store.ledger.history_has_room(&fx.config.limits);
        let excluded_messages = if is_full { self.sources.excluded() } else { 0 };
        let is_disk_short = store.ledger.history.as_ref().is_some_and(|it| it.size.is_disk_short());

        // What all have dropped need not wait for its gap, which memory gives up only after a timeout.
        let is_settled = match census.need {
            Need::Nothing => true,
            Need::ClusterPast => self.sources.are_current(census),
            Need::Messages => false,
        };

        let mut missing = self.sources.all_offers();
        missing.extend(self.sought.ids().ids().iter().filter(|_| !is_settled));
        let missing = missing.ids().iter().flat_map(|ids| store.ledger.lacking(ids));

        Progress {
            is_whole: self.phase == Phase::CaughtUp
                && is_settled
                && self.sources.are_exhausted(census, is_full)
                && !(is_disk_short && excluded_messages > 0),
            missing_messages: missing.collect::<IdSet>().count(),
            excluded_messages,
            absent_members: self.sources.absent(census) as u64,
        }
    }
}
