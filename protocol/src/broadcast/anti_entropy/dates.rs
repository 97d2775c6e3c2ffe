//! Sends peers the age of evicted messages.
//!
//! A *date* is the send time and age of one message. All earlier messages of the same sender are at
//! least as old. A peer that learns of evicted messages reports a gap. With their date, the peer
//! can leave that gap out of a subscription that began after they were sent. Dates are not
//! retransmitted, because a lost one costs only an unnecessary gap, or a later one.
//!
//! **A date is also the news of an eviction.** The peer stops waiting through a partition for that
//! message and all earlier ones, so a node never sends the date of a message that it can supply.
//! The date of one that it merely [declines](Unsent::Declined) is marked, and ends no wait.

use std::collections::BTreeMap;
use std::time::Duration;

use super::Context;
use crate::broadcast::ledger::Date;
use crate::broadcast::store::Store;
use crate::datagram::extension::{DATES_MAX, Dated, Extension, Unsent};
use crate::effects::Effects;
use crate::ids::set::IdRange;
use crate::ids::{MessageId, NodeId, Origin};

#[derive(Debug, Default)]
pub(crate) struct Dates {
    /// The dates that are passed on once their messages are given up.
    postponed: BTreeMap<Origin, SenderDate>,
}

/// The date of one of a sender's messages, and why this node does not supply that.
#[derive(Clone, Copy, Debug)]
struct SenderDate {
    origin: Origin,
    date: Date,
    why: Unsent,
}

impl Dates {
    /// Records the dates that a peer sent. They may overtake the frame that names their ids.
    ///
    /// A new date of a sender's last message is passed on if that message is missing. This node
    /// lists only ids that it has received, so nothing else would reveal the loss to those behind it.
    pub(in crate::broadcast) fn on_dates(
        &mut self,
        cx: &mut Context<'_>,
        from: NodeId,
        dates: &[Dated],
        why: Unsent,
    ) {
        let mut news = Vec::new();
        for &Dated { id, age_ms, sent_at } in dates {
            let now = cx.fx.now;
            let ledger = &mut cx.store.ledger;
            // A date may have come from afar, so it must not revive a forgotten sender.
            if !ledger.may_have_forgotten(id.origin) {
                ledger.expect(now, &[IdRange::one(id)]);
                let is_news = ledger.entry(id.origin).is_some_and(|entry| {
                    entry.highest == id.sequence && entry.date.sequence < id.sequence
                });
                if is_news && !ledger.known().contains(id) && cx.fx.may_forward(id) {
                    news.push(IdRange::one(id));
                }
            }

            let date = Date::new(id.sequence, sent_at, now, Duration::from_millis(age_ms));
            ledger.set_date(id.origin, date, why);
        }

        let news = dates_of(cx.store, &news);
        if cx.store.ledger.awaits_few_senders() {
            pass_on(cx, Some(from), &news);
        } else {
            // The neighbours could not search for them all, and would give up on earlier messages
            // that this node is still fetching.
            self.postponed.extend(news.into_iter().map(|date| (date.origin, date)));
        }
    }

    /// Passes on the postponed dates of messages that have been given up.
    pub(in crate::broadcast) fn tick(&mut self, cx: &mut Context<'_>) {
        let mut lost = Vec::new();
        self.postponed.retain(|&origin, date| {
            let id = MessageId { origin, sequence: date.date.sequence };
            let is_awaited = cx.store.ledger.awaits_up_to(id);
            if !is_awaited && !cx.store.knows(id) {
                lost.push(*date);
            }
            is_awaited
        });
        if !lost.is_empty() {
            pass_on(cx, None, &lost);
        }
    }
}

impl Context<'_> {
    /// Sends the dates of the ranges that were just reported to a peer as evicted.
    pub(super) fn send_dates(&mut self, to: NodeId, evicted: &[IdRange]) {
        send_dates(self.fx, to, &dates_of(self.store, evicted));
    }

    /// Sends the dates of the `wanted` messages that were evicted after they had been offered.
    pub(in crate::broadcast) fn send_dates_of_wanted(&mut self, to: NodeId, wanted: &[IdRange]) {
        let evicted = wanted.iter().flat_map(|range| self.store.held().missing_in(*range));
        let evicted = Vec::from_iter(evicted.take(self.fx.config.limits.wanted_per_peer_max));
        self.send_dates(to, &evicted);
    }

    /// Records the ids that a peer reports as evicted.
    pub(in crate::broadcast) fn on_evicted(&mut self, from: NodeId, ranges: &[IdRange]) {
        let ranges = self.relevant(from, ranges);
        self.store.ledger.expect(self.fx.now, &ranges);
    }
}

fn pass_on(cx: &mut Context<'_>, from: Option<NodeId>, news: &[SenderDate]) {
    for link in cx.links.alive().filter(|link| Some(link.node) != from) {
        send_dates(cx.fx, link.node, news);
    }
}

fn dates_of(store: &Store, unsent: &[IdRange]) -> Vec<SenderDate> {
    let date_of = |range: &IdRange| {
        let (origin, date) = (range.origin, store.date_near(range.last_id()?)?);
        let is_evicted = date.sequence <= store.ledger.last_evicted(origin);
        let why = if is_evicted { Unsent::Evicted } else { Unsent::Declined };
        Some(SenderDate { origin, date, why })
    };
    unsent.iter().filter_map(date_of).collect()
}

fn send_dates(fx: &mut Effects, to: NodeId, dates: &[SenderDate]) {
    let now = fx.now;
    let dated = |&SenderDate { origin, date, .. }: &SenderDate| {
        let id = MessageId { origin, sequence: date.sequence };
        Dated { id, age_ms: date.age_ms(now), sent_at: date.sent_at }
    };

    for why in [Unsent::Evicted, Unsent::Declined] {
        let mut dates = Vec::from_iter(dates.iter().filter(|date| date.why == why).map(dated));
        dates.dedup();
        for dates in dates.chunks(DATES_MAX) {
            fx.send_repair(to, &Extension::Dates(dates.to_vec(), why));
        }
    }
}
