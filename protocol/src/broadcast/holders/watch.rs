//! A range of messages that waits for replicas, and when to ask whom about it.

use std::time::Duration;

use super::replicas::{Context, Replicas};
use crate::broadcast::copies::Ack;
use crate::broadcast::store::Store;
use crate::broadcast::transport::form::withheld;
use crate::datagram::frame::Frame;
use crate::effects::Effects;
use crate::ids::NodeId;
use crate::ids::link::{Link, LinkId};
use crate::ids::set::IdRange;
use crate::time::Monotonic;

/// The bounds of the interval between probes, which doubles.
pub(super) const PROBE_INTERVAL_MIN: Duration = Duration::from_millis(10);
pub(super) const PROBE_INTERVAL_MAX: Duration = Duration::from_millis(320);
/// The cluster is surveyed once this many rounds of probes have confirmed nothing.
const SURVEY_AFTER_ROUNDS: u32 = 3;
/// The longest pause between surveys that find too few replicas.
const SURVEY_PAUSE_MAX: Duration = Duration::from_secs(2);

#[derive(Debug)]
pub(super) struct Watch {
    /// Confirmed messages are removed from the front.
    pub(super) ids: IdRange,
    pub(super) wanted: usize,
    pub(super) until: Monotonic,
    pub(super) probe_at: Monotonic,
    /// No survey begins before this time.
    pub(super) survey_at: Monotonic,
    pub(super) progressed_at: Monotonic,
    /// The rounds of probes since the last progress, including the one that was under way.
    rounds: u32,
}

impl Watch {
    pub(super) fn new(now: Monotonic, ids: IdRange, wanted: usize, until: Monotonic) -> Self {
        Self { ids, wanted, until, probe_at: now, survey_at: now, progressed_at: now, rounds: 0 }
    }

    /// Returns whether a wait for `wanted` replicas of `ids` includes this watch's first message.
    pub(super) fn belongs_to(&self, ids: IdRange, wanted: usize) -> bool {
        self.wanted == wanted && ids.overlaps(IdRange::one(self.ids.first_id()))
    }

    /// Notes that its sender's messages are confirmed up to `sequence`. Returns whether any is left.
    pub(super) fn on_confirmed(&mut self, now: Monotonic, sequence: u64) -> bool {
        let confirmed = sequence.checked_sub(self.ids.first).map_or(0, |more| more + 1);
        let Some(rest) = self.ids.skip(confirmed) else { return false };

        self.ids = rest;
        self.rounds = self.rounds.min(1);
        self.progressed_at = now;
        self.survey_at = now;
        true
    }

    /// Asks the neighbours which of the messages they store, and sets the time of the next round.
    pub(super) fn probe(&mut self, fx: &mut Effects, cx: Context<'_>, replicas: &Replicas) {
        // A probe makes a peer fetch what it lacks, so those that the strategy has skipped are
        // asked only if the others are too few or too slow.
        let first = cx.store.get(self.ids.first_id());
        let took_copy = |link: &Link| {
            first
                .and_then(|record| record.copies.get(link.id))
                .is_some_and(|copies| copies.sent > 0)
        };
        let asks_all = self.rounds > 1 || cx.links.alive().filter(took_copy).count() < self.wanted;

        let backoff = PROBE_INTERVAL_MIN.saturating_mul(2u32.saturating_pow(self.rounds));
        let mut interval = backoff.min(PROBE_INTERVAL_MAX);
        for link in cx.links.alive().filter(|link| asks_all || took_copy(link)) {
            // A far neighbour that has answered must not delay the next probe of a near one.
            let stored = replicas.stored_at(link.node);
            if stored.is_some_and(|stored| stored.ids().missing_in(self.ids).next().is_none()) {
                continue;
            }

            let rtt = fx.sessions.likely_rtt(link.node);
            let timeout = rtt.timeout(fx.config.timing.ack_timeout_min);
            interval = interval.max(timeout.unwrap_or_default());

            if let Some(sent) = without_queued(cx.store, link.id, self.ids) {
                send_probe(fx, cx.store, replicas, link.node, sent);
            }
        }

        self.rounds = self.rounds.saturating_add(1);
        self.probe_at = fx.now + interval;
    }

    /// Returns whether the neighbours cannot be expected to confirm the first message.
    pub(super) fn needs_survey(&self, fx: &Effects, cx: Context<'_>, replicas: &Replicas) -> bool {
        if fx.now < self.survey_at {
            return false;
        }
        if cx.links.alive().count() < self.wanted {
            return true;
        }
        if !fx.config.spreading.repair {
            // No probe is sent, so only the paths of returning copies are worth one round.
            return self.rounds > 1;
        }

        // Nobody has a message that is still on its way to all neighbours, however long that takes.
        let id = self.ids.first_id();
        let is_in_flight =
            |link: Link| cx.store.get(id).is_some_and(|record| record.awaits_ack_from(link.id));
        self.rounds > SURVEY_AFTER_ROUNDS
            && (replicas.count(cx, id) > 0 || !cx.links.alive().all(is_in_flight))
    }

    /// Pauses surveys for as long as the watch has waited, so that their interval doubles.
    pub(super) fn on_survey_failed(&mut self, now: Monotonic) {
        let waited = now.since(self.progressed_at);
        self.survey_at = now + waited.clamp(PROBE_INTERVAL_MIN, SURVEY_PAUSE_MAX);
    }
}

/// Returns the start of `ids` whose copies do not wait for the link's congestion window. A probe
/// would overtake the others, and make the peer request them.
fn without_queued(store: &Store, link: LinkId, ids: IdRange) -> Option<IdRange> {
    let is_queued = |id| {
        let copies = store.get(id).and_then(|record| record.copies.get(link));
        copies.is_some_and(|copies| copies.ack == Ack::Queued)
    };
    if !is_queued(ids.last_id()?) {
        return Some(ids);
    }
    let first_queued = store.held().known_in(ids).find(|id| is_queued(*id))?;
    IdRange::between(ids.first - 1, first_queued)
}

fn send_probe(fx: &mut Effects, store: &Store, replicas: &Replicas, to: NodeId, ids: IdRange) {
    let ranges = unacknowledged(fx, store, replicas, to, ids);
    if !ranges.is_empty() {
        fx.counters.haves_sent += 1;
        fx.send_timestamp(to);
        fx.send_ids(to, Frame::Have, ranges);
    }
}

/// Returns the parts of `ids` that a peer has not acknowledged, and that this node could send it
/// as repairs.
pub(super) fn unacknowledged(
    fx: &Effects,
    store: &Store,
    replicas: &Replicas,
    peer: NodeId,
    ids: IdRange,
) -> Vec<IdRange> {
    if !fx.config.spreading.repair {
        return Vec::new();
    }

    let withheld = withheld(fx, store);
    let mut ranges: Vec<IdRange> = store.held().common_with(ids).collect();
    for excluded in [replicas.stored_at(peer), withheld.as_ref()].into_iter().flatten() {
        ranges = ranges.iter().flat_map(|range| excluded.ids().missing_in(*range)).collect();
    }
    ranges
}
