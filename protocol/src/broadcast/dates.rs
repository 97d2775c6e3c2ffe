//! Sends peers the age of evicted messages.
//!
//! A *date* is the send time and age of one message. All earlier messages of the same sender are at
//! least as old. A peer that learns of evicted messages reports a gap. With their date, it can
//! leave that gap out of a subscription that began after they were sent. Dates are not
//! retransmitted, because a lost one costs only an unnecessary gap.
//!
//! Dates wait until the peer's features are known. A neighbour is sent a capability probe at once.
//! A non-neighbour is not, to keep membership's idle shuffles cheap: if it has found a new gap, it
//! sends a probe first, and this node then probes it in return.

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

/// The dates that wait until a peer's features are known. The dates are looked up when they are
/// queued, because their senders may be forgotten meanwhile.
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
        match fx.sessions.supports(to, DATES) {
            Some(true) => send_dates(fx, to, &dates_of(store, &evicted)),
            // The peer's features are not known yet.
            None if !evicted.is_empty() => {
                if self.0.len() == WAITING_MAX {
                    self.0.remove(0);
                }
                self.0.push((to, dates_of(store, &evicted)));
                if links.to(to).is_some() {
                    fx.send(to, &fx.capability_probe());
                }
            }
            _ => {}
        }
    }
}

fn dates_of(store: &Store, evicted: &[IdRange]) -> Vec<(Origin, Date)> {
    let date = |range: &IdRange| {
        let origin = range.origin;
        Some((origin, store.date_near(MessageId { origin, sequence: range.last()? })?))
    };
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
    /// Records the ids that a peer reports as evicted. If they reveal a new gap and the peer is not
    /// a neighbour, sends it a capability probe, which prompts it to send their dates.
    pub(super) fn expect_evicted(&mut self, fx: &mut Effects, from: NodeId, ranges: &[IdRange]) {
        let highest = |broadcast: &Self, origin| {
            broadcast.delivery.as_ref().map_or(0, |delivery| delivery.gaps.highest(origin))
        };
        let mut has_new_gap = false;
        for range in ranges {
            // A date covers only earlier messages, so a higher id of an awaited sender also counts
            // as new.
            let before = highest(self, range.origin);
            self.expect_all(fx, &[*range]);
            has_new_gap |= highest(self, range.origin) > before;
        }
        if has_new_gap && self.links.to(from).is_none() {
            fx.send(from, &fx.capability_probe());
        }
    }

    /// Sends the dates of the requested messages that were evicted after they had been offered.
    pub(super) fn date_evicted(&self, fx: &mut Effects, to: NodeId, wanted: &[IdRange]) {
        if fx.sessions.supports(to, DATES) == Some(true) {
            let evicted = wanted.iter().flat_map(|range| self.store.held().missing_in(*range));
            let evicted: Vec<IdRange> =
                evicted.take(fx.config.limits.wanted_per_peer_max).collect();
            send_dates(fx, to, &dates_of(&self.store, &evicted));
        }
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
