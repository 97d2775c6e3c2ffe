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
//!
//! Dates wait until the peer has answered a capability probe. A neighbour is sent one at once. A
//! non-neighbour is not probed,
//! so that membership's periodic exchanges with non-neighbours stay cheap. If the non-neighbour has
//! found a new gap, it sends a probe first, and this node then probes it in return.

use std::collections::BTreeMap;
use std::time::Duration;

use super::Context;
use crate::broadcast::ledger::Date;
use crate::broadcast::store::Store;
use crate::datagram::extension::{DATES_MAX, Dated, Extension, Unsent};
use crate::effects::Effects;
use crate::ids::set::IdRange;
use crate::ids::{MessageId, NodeId, Origin};

/// The most lists that wait for capability replies. Beyond that, the oldest is dropped.
const WAITING_MAX: usize = 32;

#[derive(Debug, Default)]
pub(crate) struct Dates {
    waiting: Vec<Waiting>,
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

/// Dates that wait until a peer has answered. They are looked up when they are queued,
/// because their senders may be forgotten meanwhile.
#[derive(Debug)]
struct Waiting {
    to: NodeId,
    dates: Vec<SenderDate>,
}

impl Dates {
    /// Sends the dates of the ranges that were just reported to a peer as evicted.
    pub(super) fn send(&mut self, cx: &mut Context<'_>, to: NodeId, evicted: &[IdRange]) {
        self.send_or_queue(cx, to, dates_of(cx.store, evicted));
    }

    fn send_or_queue(&mut self, cx: &mut Context<'_>, to: NodeId, dates: Vec<SenderDate>) {
        let Context { fx, links, .. } = cx;
        if fx.sessions.has_answered(to) || dates.is_empty() {
            return send_dates(fx, to, &dates);
        }

        if self.waiting.len() == WAITING_MAX {
            self.waiting.remove(0);
        }
        self.waiting.push(Waiting { to, dates });
        if links.to(to).is_some() {
            fx.send(to, &fx.capability_probe());
        }
    }

    /// Sends the dates of the `wanted` messages that were evicted after they had been offered.
    pub(in crate::broadcast) fn on_want(
        &mut self,
        cx: &mut Context<'_>,
        to: NodeId,
        wanted: &[IdRange],
    ) {
        let evicted = wanted.iter().flat_map(|range| cx.store.held().missing_in(*range));
        let evicted: Vec<IdRange> = evicted.take(cx.fx.config.limits.wanted_per_peer_max).collect();
        self.send(cx, to, &evicted);
    }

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
            self.pass_on(cx, Some(from), &news);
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
            self.pass_on(cx, None, &lost);
        }
    }

    fn pass_on(&mut self, cx: &mut Context<'_>, from: Option<NodeId>, news: &[SenderDate]) {
        let links = cx.links;
        for link in links.alive().filter(|link| Some(link.node) != from) {
            self.send_or_queue(cx, link.node, news.to_vec());
        }
    }

    /// Answers a peer's capability probe with one of our own, if dates are queued for that peer.
    pub(crate) fn on_capability_probe(&self, fx: &mut Effects, from: NodeId) {
        if self.waiting.iter().any(|waiting| waiting.to == from) {
            fx.send(from, &fx.capability_probe());
        }
    }

    /// Sends the dates that waited for a peer that has now answered.
    pub(crate) fn send_waiting(&mut self, fx: &mut Effects, to: NodeId) {
        for Waiting { dates, .. } in self.waiting.extract_if(.., |it| it.to == to) {
            send_dates(fx, to, &dates);
        }
    }
}

impl Context<'_> {
    /// Records the ids that a peer reports as evicted. If any of them needs a date and the peer is
    /// not a neighbour, sends a capability probe, which prompts the peer to send the dates.
    pub(in crate::broadcast) fn on_evicted(&mut self, from: NodeId, ranges: &[IdRange]) {
        let ranges = self.relevant(from, ranges);
        let ledger = &mut self.store.ledger;
        ledger.expect(self.fx.now, &ranges);
        let needs_date = |id: MessageId| {
            let entry = ledger.entry(id.origin);
            entry.is_some_and(|it| id.sequence > it.given_up.max(it.date.sequence))
                && ledger.known().common_with(IdRange::starting_at(id)).next().is_none()
        };
        if self.links.to(from).is_none()
            && ranges.iter().filter_map(IdRange::last_id).any(needs_date)
        {
            self.fx.send(from, &self.fx.capability_probe());
        }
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
