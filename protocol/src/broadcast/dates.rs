//! Sends peers the age of evicted messages.
//!
//! A *date* is the send time and age of one message. All earlier messages of the same sender are at
//! least as old. A peer that learns of evicted messages reports a *gap*: a range of messages that
//! it no longer waits for. With their date, the peer can leave that gap out of a subscription that
//! began after they were sent. Dates are not retransmitted, because a lost one costs only an
//! unnecessary gap.
//!
//! Not every release understands dates, so they wait until a *capability probe* has revealed the
//! peer's features. A neighbour is sent a capability probe at once. A non-neighbour is not probed,
//! so that membership's periodic exchanges with non-neighbours stay cheap. If the non-neighbour has
//! found a new gap, it sends a probe first, and this node then probes it in return.
//!
//! An id is *awaited* if its message is missing but not yet part of a gap. Where its date comes
//! from depends on how this node learnt of the id:
//!
//! | The id was named by | The date comes with |
//! |---|---|
//! | A copy, even one that is refused or dropped | That copy |
//! | A peer that cannot supply the message | The dates that follow its listing or refusal |
//! | A peer that holds the message | The copy that repair or `request_dates` requests |
//! | A later id of its sender | The date of that id, for which a subscription waits |

use std::time::Duration;

use super::Broadcast;
use super::links::Links;
use super::store::{Date, Store};
use crate::datagram::extension::{DATES, DATES_MAX, Dated, Extension};
use crate::datagram::frame::Frame;
use crate::datagram::purpose::Purpose;
use crate::effects::Effects;
use crate::ids::set::IdRange;
use crate::ids::{MessageId, NodeId, Origin};

/// The most lists that wait for capability replies. Beyond that, the oldest is dropped.
const WAITING_MAX: usize = 32;

/// The dates that wait until a peer's features are known: each entry is a peer and its list. The
/// dates are looked up when they are queued, because their senders may be forgotten meanwhile.
#[derive(Debug, Default)]
pub(super) struct Dates(Vec<(NodeId, Vec<(Origin, Date)>)>);

impl Dates {
    /// Sends the dates of the ranges that were just reported to a peer as evicted.
    pub(super) fn send(
        &mut self,
        fx: &mut Effects,
        store: &Store,
        links: &Links,
        to: NodeId,
        evicted: Vec<IdRange>,
    ) {
        let dates = dates_of(store, &evicted);
        match fx.sessions.supports(to, DATES) {
            Some(true) => send_dates(fx, to, &dates),
            // The peer's features are not known yet.
            None if !dates.is_empty() => {
                if self.0.len() == WAITING_MAX {
                    self.0.remove(0);
                }
                self.0.push((to, dates));
                if links.to(to).is_some() {
                    fx.send(to, &fx.capability_probe());
                }
            }
            _ => {}
        }
    }
}

fn dates_of(store: &Store, evicted: &[IdRange]) -> Vec<(Origin, Date)> {
    let date = |range: &IdRange| Some((range.origin, store.date_near(range.last_id()?)?));
    evicted.iter().filter_map(date).collect()
}

fn send_dates(fx: &mut Effects, to: NodeId, dates: &[(Origin, Date)]) {
    let dated = |&(origin, date): &(Origin, Date)| {
        let id = MessageId { origin, sequence: date.sequence };
        Dated { id, age_ms: date.age_ms(fx.now), sent_at: date.sent_at }
    };
    let mut dates: Vec<Dated> = dates.iter().map(dated).collect();
    dates.dedup();
    for dates in dates.chunks(DATES_MAX) {
        let (kind, body) = Extension::Dates(dates.to_vec()).encode();
        fx.send_for(Purpose::Repair, to, &Frame::Extension { kind, body: &body });
    }
}

impl Broadcast {
    /// Returns whether this node has the date of `id` or of a later message of its sender.
    fn has_date(&self, MessageId { origin, sequence }: MessageId) -> bool {
        let from_id_on = IdRange { origin, first: sequence, more: u64::MAX - sequence };
        let date = self.delivery.as_ref().and_then(|delivery| delivery.gaps.date(origin));
        date.is_some_and(|date| date.sequence >= sequence)
            || self.store.known().common_with(from_id_on).next().is_some()
    }

    /// Returns whether `id` is awaited, and would become a gap without a date.
    fn needs_date(&self, id: MessageId) -> bool {
        let is_awaited = self.delivery.as_ref().is_some_and(|it| {
            it.gaps.given_up(id.origin) < id.sequence && id.sequence <= it.gaps.highest(id.origin)
        });
        is_awaited && !self.has_date(id)
    }

    /// Returns whether any message in `range` is on offer, requested or being downloaded.
    fn is_fetching_any(&self, range: IdRange) -> bool {
        self.recovery.repair.first_fetching(range).is_some()
            || self.store.arriving().is_some_and(|it| it.ids().common_with(range).next().is_some())
    }

    /// Returns whether the last message in `range` is being fetched. Its date covers the others.
    pub(super) fn is_fetching_last(&self, range: &IdRange) -> bool {
        range.last_id().is_some_and(|id| self.is_fetching_any(IdRange::one(id)))
    }

    /// Returns whether the gap from `first` to `last` has no date, but will get one from a later
    /// message that is being fetched.
    pub(crate) fn is_fetching_date(&self, first: MessageId, last: u64) -> bool {
        let origin = first.origin;
        let highest = self.delivery.as_ref().map_or(0, |delivery| delivery.gaps.highest(origin));
        last < highest
            && !self.has_date(first)
            && self.is_fetching_any(IdRange { origin, first: last + 1, more: highest - last - 1 })
    }

    /// Requests the last message of each offered range that is awaited, but that repair had no room
    /// for. The copy that comes back carries the date, which is recorded even if the copy is then
    /// dropped.
    pub(super) fn request_dates(&self, fx: &mut Effects, from: NodeId, offered: &[IdRange]) {
        let undated = offered.iter().filter_map(IdRange::last_id).filter(|id| self.needs_date(*id));
        let unfetched = undated.filter(|id| !self.is_fetching_any(IdRange::one(*id)));
        let ids: Vec<MessageId> = unfetched.take(fx.config.limits.request_max()).collect();
        if fx.config.spreading.repair && !ids.is_empty() {
            fx.counters.wants_sent += 1;
            fx.send_timed(from, Frame::Want, ids);
        }
    }

    /// Records the ids that a peer reports as evicted. If any of them needs a date and the peer is
    /// not a neighbour, sends a capability probe, which prompts the peer to send the dates.
    pub(super) fn expect_evicted(&mut self, fx: &mut Effects, from: NodeId, ranges: &[IdRange]) {
        self.expect_all(fx, ranges);
        if self.links.to(from).is_none()
            && ranges.iter().filter_map(IdRange::last_id).any(|id| self.needs_date(id))
        {
            fx.send(from, &fx.capability_probe());
        }
    }

    /// Sends the dates of the `wanted` messages that were evicted after they had been offered, and
    /// of the stored but `unsent` ones that were already old when they arrived here. The other
    /// unsent ones are still spreading, and reach the peer by another path.
    pub(super) fn date_lacking(
        &mut self,
        fx: &mut Effects,
        to: NodeId,
        wanted: &[IdRange],
        unsent: &[IdRange],
    ) {
        let Self { store, links, anti_entropy, .. } = self;
        let store: &Store = store;
        let is_old = |range: &IdRange| {
            let record = range.last_id().and_then(|id| store.get(id));
            record.is_some_and(|record| !record.first_copy().age().is_zero())
        };
        let evicted = wanted.iter().flat_map(|range| store.held().missing_in(*range));
        let lacking = evicted.chain(unsent.iter().copied().filter(is_old));
        let lacking: Vec<IdRange> = lacking.take(fx.config.limits.wanted_per_peer_max).collect();
        anti_entropy.dates.send(fx, store, links, to, lacking);
    }

    /// Answers a peer's capability probe with one of our own, if dates are queued for that peer.
    pub(crate) fn on_capability_probe(&self, fx: &mut Effects, from: NodeId) {
        if self.anti_entropy.dates.0.iter().any(|(node, _)| *node == from) {
            fx.send(from, &fx.capability_probe());
        }
    }

    /// Sends the dates that waited for a peer whose features are now known.
    pub(crate) fn send_waiting_dates(&mut self, fx: &mut Effects, to: NodeId) {
        for (_, dates) in self.anti_entropy.dates.0.extract_if(.., |(node, _)| *node == to) {
            if fx.sessions.supports(to, DATES) == Some(true) {
                send_dates(fx, to, &dates);
            }
        }
    }

    /// Records the dates that a peer sent for messages that are missing here.
    pub(crate) fn on_dates(&mut self, fx: &Effects, dates: &[Dated]) {
        if !fx.config.spreading.repair {
            return;
        }
        for &Dated { id, age_ms, sent_at } in dates {
            self.expect_all(fx, &[IdRange::one(id)]);
            if let Some(delivery) = &mut self.delivery {
                let date = Date::new(id.sequence, sent_at, fx.now, Duration::from_millis(age_ms));
                delivery.gaps.on_date(id.origin, date);
            }
        }
    }
}
