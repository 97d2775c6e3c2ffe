//! One member that may have a history: whether it is absent, and what it has answered.
//!
//! A source is *absent* while it has crashed, is cut off or has left, and it *stalls* while it sends no
//! requested page. It *counts* until the two have lasted for the partition wait. That is the fetch's only timer.

use std::time::Duration;

use super::conditions::Conditions;
use super::offer::{Compared, Comparison, Offer};
use super::sought::Need;
use crate::broadcast::coordinator::Presence;
use crate::ids::set::IdSet;
use crate::time::Monotonic;

/// The probes to an absent member slow down from the first interval to the second.
const PROBE_INTERVAL_MIN: Duration = Duration::from_millis(100);
const PROBE_INTERVAL_MAX: Duration = Duration::from_secs(2);

#[derive(Debug)]
pub(super) struct Source {
    /// The last that was known. It outlasts the member's record.
    presence: Presence,
    has_been_reachable: bool,
    /// True until it answers that it has none.
    pub(super) may_have_history: bool,
    /// Lasts until it answers a probe.
    absence: Option<Absence>,
    /// How long it has stalled since its last page. A wait for its turn is not part of that.
    stalled_for: Duration,

    pub(super) comparison: Option<Comparison>,
    /// When its latest catalogue was requested.
    listed_at: Option<Monotonic>,
    /// Only a catalogue that is requested at this time or later answers for the noted ids.
    pub(super) answers_from: Monotonic,
    /// Whether a round has begun since it was last asked.
    pub(super) is_stale: bool,
    pub(super) offer: Offer,
    /// See [`Compared::excluded`].
    pub(super) excluded: Option<u64>,
    /// The bytes per second of its last turn; `None` if it is untried.
    pub(super) rate: Option<u64>,
}

/// What decides which sources count at one moment.
#[derive(Clone, Copy, Debug)]
pub(super) struct Census {
    pub(super) now: Monotonic,
    pub(super) absence_max: Duration,
    pub(super) need: Need,
}

#[derive(Clone, Copy, Debug)]
struct Absence {
    noticed_at: Monotonic,
    counts_until: Monotonic,
    probed_at: Option<Monotonic>,
}

/// Presence.
impl Source {
    pub(super) fn new(now: Monotonic, presence: Presence, conditions: &Conditions<'_>) -> Self {
        let mut source = Self {
            presence,
            has_been_reachable: presence.is_reachable(),
            may_have_history: true,
            absence: None,
            stalled_for: Duration::ZERO,
            comparison: None,
            listed_at: None,
            answers_from: Monotonic(0),
            is_stale: false,
            offer: Offer::default(),
            excluded: None,
            rate: None,
        };
        source.on_lost(now, conditions);
        source
    }

    pub(super) fn is_reachable(&self) -> bool {
        self.presence.is_reachable()
    }

    pub(super) fn is_absent(&self) -> bool {
        self.absence.is_some()
    }

    /// Whether it has been absent for longer than an answer takes.
    pub(super) fn is_silent(&self, now: Monotonic, conditions: &Conditions<'_>) -> bool {
        self.absence.is_some_and(|it| now.since(it.noticed_at) >= conditions.answer_time())
    }

    /// Whether a missing message, or the word that the history is whole, has to wait for it.
    pub(super) fn counts(&self, census: Census) -> bool {
        self.may_have_history
            && self.stalled_for < census.absence_max
            && self.absence.is_none_or(|absence| census.now < absence.counts_until)
            && !self.has_left_nothing_behind(census.need)
    }

    /// A host that was replaced must not delay the next replacement.
    fn has_left_nothing_behind(&self, need: Need) -> bool {
        let is_needed = match need {
            Need::Nothing => false,
            Need::ClusterPast => self.has_been_reachable,
            Need::Messages => true,
        };
        matches!(self.presence, Presence::Left(_)) && self.offer.is_empty() && !is_needed
    }

    /// Returns until when it counts, if it is absent.
    pub(super) fn counts_until(&self) -> Option<Monotonic> {
        Some(self.absence?.counts_until)
    }

    /// Follows the member's presence, and returns whether it is still worth remembering. If it is given up, its
    /// offer moves to `lost`.
    pub(super) fn update(
        &mut self,
        now: Monotonic,
        presence: Presence,
        lost: &mut IdSet,
        conditions: &Conditions<'_>,
    ) -> bool {
        let was_reachable = self.is_reachable();
        if presence != Presence::Unknown || was_reachable {
            self.presence = presence;
        }

        self.has_been_reachable |= presence.is_reachable();
        match (was_reachable, presence.is_reachable()) {
            (false, true) => self.ask_anew(now, conditions),
            (true, false) => self.on_lost(now, conditions),
            _ => {}
        }

        let is_given_up = self.counts_until().is_some_and(|until| until <= now);
        if is_given_up || presence == Presence::Ended {
            lost.extend(self.offer.ranges());
            (self.offer, self.listed_at, self.excluded) = Default::default();
        }
        match presence {
            Presence::Ended => false,
            Presence::Unknown => self.may_have_history && !is_given_up,
            _ => true,
        }
    }

    /// Call this when the member or this node has returned. A member that comes and goes without an answer
    /// does not renew its time.
    pub(super) fn ask_anew(&mut self, now: Monotonic, conditions: &Conditions<'_>) {
        if self.stalled_for >= conditions.absence_max() {
            self.stalled_for = Duration::ZERO;
        }
        let mut absence = self.new_absence(now, conditions);
        if let Some(until) = self.counts_until().filter(|until| now < *until) {
            absence.counts_until = until.max(now + conditions.answer_time());
        }

        // A restart may have added a history.
        self.may_have_history |= self.is_reachable();
        self.absence = Some(absence);
        (self.comparison, self.listed_at, self.rate) = Default::default();
    }

    /// Call this when a download has failed after so much `silence`.
    pub(super) fn on_stalled(
        &mut self,
        now: Monotonic,
        silence: Duration,
        conditions: &Conditions<'_>,
    ) {
        if !conditions.is_fetching_memory {
            self.stalled_for = self.stalled_for.saturating_add(silence);
        }
        self.on_lost(now, conditions);
    }

    fn on_lost(&mut self, now: Monotonic, conditions: &Conditions<'_>) {
        self.absence.get_or_insert(self.new_absence(now, conditions));
        self.comparison = None;
    }

    /// It may be this node that was away, so even a member that was lost long ago gets time to answer.
    fn new_absence(&self, now: Monotonic, conditions: &Conditions<'_>) -> Absence {
        let since = match self.presence {
            Presence::Unreachable(at) | Presence::Left(at) => at.min(now),
            _ => now,
        };
        let until = since + conditions.absence_max().saturating_sub(self.stalled_for);
        let counts_until = until.max(now + conditions.answer_time());
        Absence { noticed_at: now, counts_until, probed_at: None }
    }

    /// Returns whether to probe it now. An absent source that does not count gets one probe in each round.
    pub(super) fn take_probe(&mut self, census: Census) -> bool {
        let now = census.now;
        let is_awaited = self.counts(census) && self.is_awaited();
        let Some(absence) = &mut self.absence else { return false };

        let interval =
            (now.since(absence.noticed_at) / 4).clamp(PROBE_INTERVAL_MIN, PROBE_INTERVAL_MAX);
        let is_due = |at| (is_awaited || self.is_stale) && now.since(at) >= interval;
        if !absence.probed_at.is_none_or(is_due) {
            return false;
        }

        absence.probed_at = Some(now);
        self.is_stale = false;
        true
    }

    /// Returns whether the answer has ended an absence.
    pub(super) fn on_probe_answered(&mut self, has_history: bool) -> bool {
        // A member still answers while it stops.
        if matches!(self.presence, Presence::Left(_)) {
            return false;
        }

        self.may_have_history = has_history;
        if !has_history {
            (self.offer, self.excluded, self.comparison) = Default::default();
        }

        let was_absent = self.absence.take().is_some();
        // A stalled source answers every probe, which must not make it worth asking for ever.
        self.is_stale = has_history && (self.is_stale || was_absent && self.stalled_for.is_zero());
        was_absent
    }
}

/// Answers.
impl Source {
    /// Whether it has sent a catalogue since it, or this node, last returned.
    pub(super) fn is_listed(&self) -> bool {
        self.listed_at.is_some()
    }

    /// Whether its catalogue is recent enough for the noted ids.
    pub(super) fn has_answered(&self) -> bool {
        self.listed_at >= Some(self.answers_from)
    }

    /// Whether it owes an answer, or has something to offer.
    pub(super) fn is_awaited(&self) -> bool {
        !self.has_answered() || !self.offer.is_empty()
    }

    /// Whether it is time to ask for the answer that it owes.
    pub(super) fn owes_answer(&self, now: Monotonic) -> bool {
        self.listed_at.is_none() || (!self.has_answered() && self.answers_from <= now)
    }

    /// Whether a new round should ask it. Rounds may begin in quick succession, so that has a pause.
    pub(super) fn is_due_again(&self, now: Monotonic, pause: Duration) -> bool {
        self.is_stale && self.listed_at.is_none_or(|at| at + pause <= now)
    }

    pub(super) fn on_compared(&mut self, compared: Compared) {
        self.comparison = None;
        self.listed_at = Some(compared.asked_at);
        self.excluded = compared.excluded;
        self.offer = compared.offer;
    }

    /// Call this when it has sent a page of messages.
    pub(super) fn on_page(&mut self) {
        self.stalled_for = Duration::ZERO;
    }

    /// Forgets how it has performed, once there is nothing to get from it.
    pub(super) fn rest_if_done(&mut self) {
        if self.has_answered() && self.offer.is_empty() {
            self.stalled_for = Duration::ZERO;
            self.rate = None;
        }
    }
}
