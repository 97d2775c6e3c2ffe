//! Loss recovery: acknowledgements, probes and repair.
//!
//! A copy is in flight on a link until the neighbour acknowledges it ([`Acks`]). If that takes too
//! long, the sender probes with [`Frame::Have`] ([`Probes`]), and repeats the probe for as long as
//! the neighbour is alive. The neighbour answers [`Frame::Got`], or requests the message with
//! [`Frame::Want`] ([`Repair`]), and the sender retransmits it ([`Replies`]).
//!
//! `Got` names only stored messages. Those that the neighbour has refused or evicted are answered
//! with a *receipt*, which ends the wait too.

use std::ops::Range;

use acks::Acks;
use announced::Announced;
use probes::Probes;
use repair::Repair;
use replies::{Propagation, Replies};
use skips::Skips;
use unreached::Unreached;

use super::copies::LinkCopies;
use super::flow_control::FlowControl;
use super::links::Links;
use super::store::{AckLevel, Slot, Store};
use super::strategy::Instance;
use super::transport::Transport;
use crate::datagram::frame::Frame;
use crate::effects::Effects;
use crate::ids::NodeId;
use crate::ids::link::Sender;
use crate::ids::set::IdRange;
use crate::time::Monotonic;

pub(super) mod acks;
mod announced;
mod probes;
pub(super) mod repair;
pub(super) mod replies;
pub(super) mod skips;
mod unreached;

/// The most ids that one frame carries or causes to be examined.
pub(super) const IDS_PER_FRAME_MAX: usize = 1_024;

/// The loss recovery state of one node.
#[derive(Debug, Default)]
pub(crate) struct Recovery {
    pub(super) acks: Acks,
    pub(super) announced: Announced,
    pub(super) probes: Probes,
    pub(crate) repair: Repair,
    pub(crate) replies: Replies,
    pub(crate) skips: Option<Box<Skips>>,
    unreached: Unreached,
}

/// A peer's answer that it has stored or refused these messages.
#[derive(Clone, Copy)]
pub(super) struct Answer<'a> {
    pub(super) level: AckLevel,
    pub(super) ranges: &'a [IdRange],
}

/// The components that may be about to send a requested message anyway.
pub(super) struct Outgoing<'a> {
    pub(super) transport: &'a Transport,
    pub(super) strategy: &'a Instance,
}

impl Recovery {
    /// Starts tracking the copies of a run (consecutive messages of one sender) that was just
    /// stored. `is_backlog` is whether the run was not relayed, although the neighbours may lack it.
    pub(super) fn on_stored(
        &mut self,
        fx: &mut Effects,
        store: &mut Store,
        links: &mut Links,
        flow: &mut FlowControl,
        slots: Range<u64>,
        is_backlog: bool,
    ) {
        let Self { acks, probes, unreached, .. } = self;
        let awaits_ack =
            probes.on_copies_sent(fx, store, links, slots.clone(), LinkCopies::is_in_flight);
        if !fx.config.spreading.repair {
            return;
        }

        // No copy has gone to a live neighbour, so there is nothing to wait for before
        // acknowledging.
        if !awaits_ack {
            acks.queue_upstream(store, links, slots.clone());
        }

        // A flood among neighbours skips no link. Any other strategy may, and so may a flood to the
        // nodes of a directory. `unreached` probes the neighbours that were skipped.
        let floods_neighbours = acks.are_implicit && fx.config.directory.is_empty();
        if floods_neighbours && !is_backlog {
            unreached.offer_all(fx, store, links, probes, flow, Slot(slots.start));
        } else {
            unreached.offer_if_many(fx, store, links, probes, flow);
        }
    }

    /// Lets the bare copies that arrived before these messages acknowledge this node's copies.
    pub(super) fn settle_announced(&mut self, store: &mut Store, links: &mut Links, ids: IdRange) {
        for (link, ids) in self.announced.take(ids) {
            let is_skipped = store.get(ids.first_id()).is_some_and(|it| it.copies.is_skipped(link));
            if let Some(to) = links.node(link).filter(|_| is_skipped) {
                self.acks.queue(to, ids);
            }
            let answer = Answer { level: AckLevel::None, ranges: &[ids] };
            self.acks.settle(store, links, &mut self.probes, link, answer);
        }
    }

    /// Leaves the messages that were restored from disk to anti-entropy.
    pub(super) fn on_restored(&mut self, store: &Store) {
        self.unreached.skip_stored(store);
    }

    /// Handles a probe: the peer has these messages and asks whether this node does.
    pub(super) fn on_have(
        &mut self,
        fx: &mut Effects,
        store: &mut Store,
        links: &mut Links,
        flow: &mut FlowControl,
        from: Sender,
        ranges: &[IdRange],
    ) {
        // The peer has these messages, so its probe also acknowledges them.
        self.acks.on_ack(
            fx.now,
            store,
            links,
            &mut self.probes,
            from.link,
            Answer { level: AckLevel::Stored, ranges },
        );
        flow.evict(fx, store, links);

        // The answer names the known messages, even evicted and refused ones, which would not be
        // accepted again.
        let got = ranges.iter().flat_map(|range| store.known().common_with(*range));
        let got: Vec<IdRange> = got.take(IDS_PER_FRAME_MAX).collect();
        let lacks_any = self.repair.add_offers(fx, store, from.node, ranges).lacks_any;
        // A probe for a message that has not arrived counts as one loss.
        self.probes.on_losses(links, fx.now, u64::from(lacks_any));

        let knows_any = !got.is_empty();
        acks::send(fx, store, from.node, got);
        flow.repeat(fx, from.node);
        if let Some(source) = self.repair.sources.get_mut(&from.node).filter(|_| lacks_any) {
            source.is_owed_answer |= !knows_any;
            source.has_probed = true;
        } else if !knows_any {
            // Everything is being downloaded. An empty answer shows that the link still works.
            fx.send(from.node, &Frame::Got(Vec::new()));
        }
    }

    /// Handles an explicit acknowledgement or a refusal.
    pub(super) fn on_got(
        &mut self,
        fx: &mut Effects,
        store: &mut Store,
        links: &mut Links,
        flow: &mut FlowControl,
        from: Sender,
        answer: Answer<'_>,
    ) {
        let was_probed = probes::on_answer(fx, store, links, from);
        // The answer proves that the link works. If it had timed out, restart flow control's scan
        // for unacknowledged messages.
        if links.health_mut(from.link).is_some_and(|health| health.on_round_trip(fx.now)) {
            store.rescan_in_flight();
        }

        let in_flight_before = links.in_flight;
        let arrived_without_repair =
            self.acks.on_ack(fx.now, store, links, &mut self.probes, from.link, answer);
        // Recording acknowledgements can grow the store.
        flow.evict(fx, store, links);
        if links.in_flight < in_flight_before {
            links.on_progress(from.link, fx.now);
        }

        // The probe was spurious if the peer had a message without needing a repair.
        if let Some(health) =
            links.health_mut(from.link).filter(|_| was_probed && arrived_without_repair)
        {
            health.spurious_probes += 1;
            fx.counters.haves_in_vain += 1;
        }
    }

    /// Handles a request for messages.
    pub(super) fn on_want(
        &mut self,
        fx: &mut Effects,
        store: &mut Store,
        links: &mut Links,
        Outgoing { transport, strategy }: Outgoing<'_>,
        from: Sender,
        ranges: &[IdRange],
    ) {
        probes::on_answer(fx, store, links, from);
        self.skips.iter_mut().for_each(|skips| skips.flood(fx.now));
        let propagation =
            Propagation { store, links, transport, strategy, is_flooding: self.acks.are_implicit };
        let lost = self.replies.on_want(fx, &propagation, from, ranges);
        self.probes.on_losses(links, fx.now, lost);
        if lost > 0 {
            fx.sessions.on_loss(fx.now, from.node);
        }
    }

    /// Forgets a peer. Messages requested from it are requested elsewhere at the next tick.
    pub(super) fn on_peer_gone(&mut self, fx: &Effects, node: NodeId) {
        let had_replies = self.replies.on_peer_gone(node);
        if self.repair.remove_source(fx, node) || had_replies {
            self.repair.expire_requests(fx.now, node);
        }
    }

    /// Sends the queued acknowledgements, and the replies that the congestion windows allow.
    pub(super) fn flush(
        &mut self,
        fx: &mut Effects,
        store: &mut Store,
        links: &mut Links,
        flow: &mut FlowControl,
        transport: &mut Transport,
    ) {
        if let Some(skips) = &mut self.skips {
            skips.offer(fx, store, links, &mut self.probes);
        }
        self.acks.flush(fx, store, links, flow, transport);
        self.replies.flush(fx, store, transport);
    }

    /// Returns when the next probe, offer or retry is due.
    pub(super) fn deadline(&self) -> Option<Monotonic> {
        let offer = self.skips.as_ref().and_then(|skips| skips.deadline());
        Monotonic::earliest([self.repair.timer.earliest(), self.probes.deadline(), offer])
    }
}
