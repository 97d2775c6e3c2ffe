//! Flow control for neighbours that the strategy passed over, or has not come to yet.
//!
//! Nothing is in flight to them, so nothing would slow a sender down, and messages would be evicted before a summary shows
//! that they are missing. So a message that many others have followed is offered to each neighbour not known to have it
//! ([`Frame::Have`]), and is in flight from then on.

use std::ops::Range;

use super::window_max;
use crate::broadcast::Broadcast;
use crate::broadcast::store::{Mark, Slot};
use crate::datagram::wire::Frame;
use crate::effects::Effects;
use crate::ids::link::Link;

/// One part in this many of what may be retained is left to the strategy alone. So much goes out from each sender before
/// anything can slow it down: with twice as much, twelve senders lost messages in some simulations.
const NOT_OFFERED_PART: u64 = 128;
/// The most messages in one offer: so few that a neighbour that lacks them all does not take itself for catching up.
const OFFERED_MAX: usize = 64;

impl Broadcast {
    /// Once many messages were not offered yet, offers the oldest. Due after each new message.
    pub(in crate::broadcast) fn offer_to_passed_over(&mut self, fx: &mut Effects) {
        if !fx.config.spreading.repair {
            return;
        }
        let mut waiting = self.store.up_to_now(self.window.not_offered);
        if self.strategy.copies_come_back() && fx.config.directory.is_empty() {
            // The flood passes nobody over, but the strategy before it may have.
            while waiting.first + 1 < waiting.end {
                self.offer_oldest(fx, waiting);
                waiting = self.window.not_offered;
            }
            self.window.not_offered = self.store.next();
        } else if self.is_much(&fx.config.limits, waiting, NOT_OFFERED_PART) {
            self.offer_oldest(fx, waiting);
        }
    }

    /// Offers the oldest of two or more messages to all neighbours, half of them at most.
    fn offer_oldest(&mut self, fx: &mut Effects, waiting: Mark) {
        // An offer must not fill a link by itself.
        let most = (window_max(&fx.config.limits) / 4).clamp(1, OFFERED_MAX) as u64;
        let end = waiting.first.midpoint(waiting.end).min(waiting.first + most);
        self.window.not_offered = self.store.rest_from(waiting, end);
        for link in self.awaited().map(|record| record.link).collect::<Vec<Link>>() {
            self.offer(fx, link, waiting.first..end);
        }
        self.store.look_again_from(waiting);
        self.hold_back(fx);
    }

    /// Offers a neighbour those of some messages that went over its link neither way.
    fn offer(&mut self, fx: &mut Effects, link: Link, slots: Range<u64>) {
        let (mut ids, mut bytes) = (Vec::new(), 0);
        for slot in slots {
            self.store.update_at(Slot(slot), |record| {
                if record.copies.on(link.id).offer() {
                    record.copied = fx.now;
                    ids.push(record.id);
                    bytes += record.in_flight_bytes();
                }
            });
        }
        if ids.is_empty() {
            return;
        }
        let is_idle = self.links.get(link.id).is_some_and(|it| it.in_flight.messages == 0);
        let first_sent = if is_idle { Some(fx.now) } else { self.first_sent(link.id) };
        self.links.expect_answer(link.id, fx.now, (&ids, bytes), &fx.config.timing);
        self.check_silence(fx, link, first_sent);
        // The next tick finds out when to ask again.
        self.ack_due.at(fx.now + fx.config.timing.ack_timeout_min);
        fx.counters.haves_sent += 1;
        fx.ask(link.node, Frame::Have, ids);
    }
}
