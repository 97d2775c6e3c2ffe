//! Offers messages to the neighbours that the strategy skipped or has not reached yet.
//!
//! Nothing is in flight to those neighbours, so nothing would slow a sender down, and messages
//! would be evicted before anti-entropy shows that they are missing. Once enough newer messages
//! have arrived, each neighbour that is not known to have a message is therefore probed for it.
//! Such a probe is an *offer*. From then on the message is in flight and counts for flow control.
//! In this file, the *backlog* is the stored messages that have not been offered yet.
//!
//! A neighbour to which the strategy sent no copy is *unreached*. An offer counts as repair, also in
//! the results of a study.

use super::probes::Probes;
use crate::broadcast::flow_control::FlowControl;
use crate::broadcast::flow_control::send_window::window_max;
use crate::broadcast::links::Links;
use crate::broadcast::store::{Mark, Slot, Store};
use crate::datagram::frame::Frame;
use crate::effects::Effects;
use crate::ids::link::Link;

/// The newest 1/128 of the retention limit is left to the strategy. Each sender can send that much
/// before anything slows it down. With 1/64, twelve senders lost messages in simulations.
const NOT_OFFERED_DIVISOR: u64 = 128;
/// The most messages in one offer: few enough not to put a neighbour into a backfill, in which
/// it would not relay them.
const OFFERED_MAX: usize = 64;

/// Tracks which stored messages have been offered.
#[derive(Debug, Default)]
pub(super) struct Unreached {
    /// The first message that has not been offered.
    not_offered: Mark,
}

impl Unreached {
    /// Excludes the messages that are stored now from all later offers.
    pub(super) fn skip_stored(&mut self, store: &Store) {
        self.not_offered = store.next();
    }

    /// Offers all messages before `new`, the first of those just flooded. Flooded messages need no
    /// offer, because a flood skips no link, but older ones may have been sent by another strategy.
    pub(super) fn offer_all(
        &mut self,
        fx: &mut Effects,
        store: &mut Store,
        links: &mut Links,
        probes: &mut Probes,
        flow: &mut FlowControl,
        new: Slot,
    ) {
        let mut backlog = store.extend_to_newest(self.not_offered);
        while backlog.first < new.0 {
            // `offer_oldest` offers at most half, so include `new` to reach the last message before
            // it.
            backlog.end = new.0 + 1;
            self.offer_oldest(fx, store, links, probes, flow, backlog);
            backlog = self.not_offered;
        }
        self.not_offered = store.next();
    }

    /// Offers the oldest messages if the backlog has grown too long.
    pub(super) fn offer_if_many(
        &mut self,
        fx: &mut Effects,
        store: &mut Store,
        links: &mut Links,
        probes: &mut Probes,
        flow: &mut FlowControl,
    ) {
        let backlog = store.extend_to_newest(self.not_offered);
        if store.exceeds_fraction(&fx.config.limits, backlog, NOT_OFFERED_DIVISOR) {
            self.offer_oldest(fx, store, links, probes, flow, backlog);
        }
    }

    /// Offers up to half of a backlog of two or more messages, on each link that they never took.
    fn offer_oldest(
        &mut self,
        fx: &mut Effects,
        store: &mut Store,
        links: &mut Links,
        probes: &mut Probes,
        flow: &mut FlowControl,
        backlog: Mark,
    ) {
        // An offer must not fill a link by itself.
        let offered_max = (window_max(&fx.config.limits) / 4).clamp(1, OFFERED_MAX) as u64;
        let end = backlog.first.midpoint(backlog.end).min(backlog.first + offered_max);
        self.not_offered = store.suffix_from(backlog, end);

        for link in links.awaited().map(|record| record.link).collect::<Vec<Link>>() {
            let mut ids = Vec::new();
            let mut bytes = 0;
            for slot in backlog.first..end {
                store.update_at(Slot(slot), |record| {
                    if fx.may_forward(record.id) && record.copies.on(link.id).offer() {
                        record.copied = fx.now;
                        ids.push(record.id);
                        bytes += record.in_flight_bytes();
                    }
                });
            }

            if !ids.is_empty() {
                probes.on_offered(fx, store, links, link, &ids, bytes);
                fx.send_timed(link.node, Frame::Have, ids);
            }
        }

        // Flow control may already have passed these messages as acknowledged.
        store.rescan_in_flight_from(backlog);
        flow.check_lag(fx, store, links);
    }
}
