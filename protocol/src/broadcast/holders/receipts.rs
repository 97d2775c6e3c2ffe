//! Finds out which peers store a message, for confirmed sends.
//!
//! A range of messages is *watched* while the driver, the code that runs the node, waits for its
//! confirmation. Ordinary acknowledgements may be implicit or late, and a retransmitted copy gets
//! none. So the neighbours are *probed*, asked whether they have the messages, until they answer.
//!
//! If the neighbours are not enough, a survey finds other holders. It can ask about only one
//! message, so those holders are then probed for all the other watched ones.
//!
//! The nodes on the paths of received copies count as holders too. An equal summary does not,
//! because it includes refused and evicted ids. A neighbour that goes no longer counts. With a new
//! neighbour the count starts again, because it may be a holder that has restarted.
//!
//! A probe makes a peer request what it lacks. It therefore leaves out copies that wait for the
//! congestion window, and at first goes only to the neighbours that got a copy, if those are
//! enough.
//!
//! The survey begins at once if the neighbours are too few. Otherwise it begins after some rounds
//! of probes without progress, unless the message is still in flight to all of them. One runs at a
//! time, and it ends as soon as enough holders are known. With repair off there are no probes, and
//! it begins after the time of one round. Each message then takes a survey, as it does without a
//! direct path to the holders.

use std::time::Duration;

use super::replicas::{Context, Replicas};
use super::watch::{self, Watch};
use crate::broadcast::store::Store;
use crate::datagram::frame::Frame;
use crate::effects::Effects;
use crate::ids::set::{IdRange, IdSet};
use crate::ids::{MessageId, NodeId, PeerAddr};
use crate::report::delivery::Confirmed;
use crate::report::survey::SurveyId;
use crate::time::Monotonic;
use crate::time::timers::Due;

/// A message is no longer watched if the driver has not asked about it for this long.
const WATCHED_FOR: Duration = Duration::from_secs(2);
/// The most watched ranges, and the most ids that are examined one by one for a frame.
pub(super) const IDS_MAX: usize = 1_024;
/// The most distant holders that are probed after a survey. Each takes a session.
const DISTANT_MAX: usize = 64;

/// The messages whose replicas are being counted.
#[derive(Debug, Default)]
pub(crate) struct Receipts {
    watches: Vec<Watch>,
    pub(super) replicas: Replicas,
    /// The running survey, which all watches share.
    pub(crate) survey: Option<(SurveyId, Question)>,
    /// Acknowledgements are recorded until then, because the next send may need them.
    until: Monotonic,
    timer: Due,
}

/// What a survey has to find: this many holders of this message.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Question {
    pub(crate) id: MessageId,
    pub(crate) wanted: usize,
    pub(crate) asked_at: Monotonic,
    /// How long the message had waited by then.
    pub(crate) waited: Duration,
}

/// Returns the node's own messages that no peer is known to have stored, newest first.
pub(super) fn unshared(store: &Store) -> impl Iterator<Item = MessageId> {
    store.newest_first().filter(|record| record.is_unshared()).map(|record| record.id)
}

impl Receipts {
    /// Watches messages until `wanted` other nodes hold them, or for [`WATCHED_FOR`].
    pub(crate) fn watch(&mut self, now: Monotonic, ids: IdRange, wanted: usize) {
        self.until = now + WATCHED_FOR;
        self.timer.at(self.until);

        let mut watched = IdSet::default();
        for watch in &mut self.watches {
            if watch.belongs_to(ids, wanted) {
                watch.until = self.until;
                watched.extend([watch.ids]);
            }
        }

        for new in watched.ids().missing_in(ids).take(IDS_MAX - self.watches.len()) {
            self.watches.push(Watch::new(now, new, wanted, self.until));
            self.timer.at(now);
        }
    }

    /// Returns how many messages at the start of `ids` are confirmed, and stops watching those.
    pub(crate) fn confirmed(
        &mut self,
        now: Monotonic,
        cx: Context<'_>,
        ids: IdRange,
        wanted: usize,
    ) -> Confirmed {
        let confirmed = self.replicas.confirmed(cx, ids, wanted);
        if let Some(more) = confirmed.messages.checked_sub(1) {
            self.watches.retain_mut(|watch| {
                !watch.belongs_to(ids, wanted) || watch.on_confirmed(now, ids.first + more)
            });
        }
        confirmed
    }

    /// Counts a peer as a holder of the messages that it acknowledges.
    pub(super) fn on_got(&mut self, cx: Context<'_>, from: NodeId, ids: &[IdRange]) {
        if cx.links.to(from).is_none() && self.replicas.stored_at(from).is_none() {
            return;
        }
        let is_relevant = |range: &IdRange| {
            range.origin.node == cx.me
                || self.watches.iter().any(|watch| watch.ids.overlaps(*range))
        };
        let ranges = ids.iter().copied().take(IDS_MAX).filter(is_relevant);

        for range in ranges.flat_map(|range| cx.store.known().common_with(range)).take(IDS_MAX) {
            self.replicas.on_stored(from, range);
        }
    }

    pub(super) fn deadline(&self) -> Option<Monotonic> {
        self.timer.earliest()
    }

    /// Sends the probes that are due. Returns whether this state is still needed.
    pub(super) fn tick(&mut self, fx: &mut Effects, cx: Context<'_>) -> bool {
        if self.timer.take_if_due(fx.now) {
            let now = fx.now;
            self.watches.retain(|watch| now < watch.until);
            self.remove_confirmed(now, cx, |watch| watch.probe_at <= now);

            for watch in &mut self.watches {
                if watch.probe_at <= now {
                    watch.probe(fx, cx, &self.replicas);
                }
                self.timer.at(watch.probe_at);
            }
            if now < self.until {
                self.timer.at(self.until);
            }
        }
        fx.now < self.until || self.survey.is_some()
    }

    /// Removes the confirmed messages from the front of the selected watches.
    fn remove_confirmed(
        &mut self,
        now: Monotonic,
        cx: Context<'_>,
        select: impl Fn(&Watch) -> bool,
    ) {
        self.watches.retain_mut(|watch| {
            if !select(watch) {
                return true;
            }
            match self.replicas.confirmed(cx, watch.ids, watch.wanted).messages {
                0 => true,
                messages => watch.on_confirmed(now, watch.ids.first + (messages - 1)),
            }
        });
    }

    /// Returns the question of the watch that has needed a survey for longest, among those whose
    /// first message `is_awaited`.
    pub(crate) fn next_question(
        &self,
        fx: &Effects,
        cx: Context<'_>,
        is_awaited: &dyn Fn(MessageId) -> bool,
    ) -> Option<Question> {
        let due = self.watches.iter().filter(|watch| {
            watch.needs_survey(fx, cx, &self.replicas) && is_awaited(watch.ids.first_id())
        });
        let watch = due.min_by_key(|watch| watch.survey_at)?;

        let waited = fx.now.since(watch.progressed_at);
        Some(Question { id: watch.ids.first_id(), wanted: watch.wanted, asked_at: fx.now, waited })
    }

    /// Returns whether a watch still waits for the answers, and no neighbour can have restarted
    /// since it gave its own.
    pub(crate) fn is_open(&self, cx: Context<'_>, question: Question) -> bool {
        question.asked_at >= cx.neighbours_changed_at
            && self.watches.iter().any(|watch| asks(watch, question))
    }

    /// Records the `holders` that a survey has found among the other members that have `answered`.
    pub(crate) fn on_survey(
        &mut self,
        fx: &mut Effects,
        cx: Context<'_>,
        question: Question,
        holders: &[PeerAddr],
        answered: &[NodeId],
    ) {
        // A distant or silent holder may have restarted unnoticed, and would then count twice.
        self.replicas.retain(|peer| cx.links.to(peer).is_some() && answered.contains(&peer));
        for holder in holders {
            self.replicas.on_stored(holder.node, IdRange::one(question.id));
        }

        if holders.len() < question.wanted {
            let has_failed =
                |watch: &&mut Watch| asks(watch, question) || watch.wanted > answered.len();
            for watch in self.watches.iter_mut().filter(has_failed) {
                watch.on_survey_failed(fx.now);
            }
            return;
        }

        self.probe_distant(fx, cx, holders);
        self.remove_confirmed(fx.now, cx, |watch| asks(watch, question));
    }

    /// Probes the holders that are no neighbours for the other messages that need a survey.
    fn probe_distant(&self, fx: &mut Effects, cx: Context<'_>, holders: &[PeerAddr]) {
        // Leave out what has not even reached a neighbour, or the holders would fetch it from here.
        let spreading = |watch: &Watch| {
            let more = self.replicas.confirmed(cx, watch.ids, 1).messages.checked_sub(1)?;
            Some(IdRange { more, ..watch.ids })
        };
        let due = self.watches.iter().filter(|watch| watch.needs_survey(fx, cx, &self.replicas));
        let ids: IdSet = due.filter_map(spreading).collect();

        let distant = holders.iter().filter(|holder| cx.links.to(holder.node).is_none());
        for &holder in distant.take(DISTANT_MAX) {
            let open = |ids| watch::unacknowledged(fx, cx.store, &self.replicas, holder.node, ids);
            let ranges: Vec<IdRange> = ids.ids().iter().flat_map(open).collect();
            if !ranges.is_empty() {
                fx.counters.haves_sent += 1;
                for ranges in Effects::split_ids(ranges) {
                    fx.send_to(holder, &Frame::Have(ranges));
                }
            }
        }
    }
}

fn asks(watch: &Watch, question: Question) -> bool {
    watch.ids.first_id() == question.id && watch.wanted == question.wanted
}
