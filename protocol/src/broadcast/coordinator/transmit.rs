//! Sends stored messages as the congestion window allows: queued copies and repairs.
//!
//! A copy's *form* says whether it carries the payload, only the payload's length and hash (a
//! *manifest*), or neither (a *bare* copy). Consecutive messages of one sender are sent together as
//! a *run*; see `relay::run`.

use std::borrow::Cow;
use std::cell::OnceCell;
use std::ops::Range;
use std::time::Duration;

use choice::{Choice, Situation};
use smallvec::SmallVec;

use super::Broadcast;
use super::relay::run::{self, RUN_MAX, Run};
use super::transfer::AllPayloads;
use crate::broadcast::copies::{Ack, LinkCopies};
use crate::broadcast::store::{Lookup, Slot};
use crate::broadcast::transport::form::{Form, encode};
use crate::broadcast::transport::{Channel, Queued};
use crate::datagram::frame::Rumor;
use crate::datagram::outbox::HeldCopy;
use crate::effects::Effects;
use crate::ids::MessageId;
use crate::ids::link::{LinkId, Sender};

mod choice;

/// A copy that has been queued for this long is *late*, which means that the peer is far behind.
/// All its neighbours have queued the same messages for it. They therefore send late copies without
/// the payload, and the peer requests each message from only one of them. With one parent per sender,
/// a copy is late only once its link is pruned, or the peer has the message. Nor is one late while the origin
/// [feeds](Channel::is_fed) the peer.
pub(super) const LATE_AFTER: Duration = Duration::from_secs(1);
/// A payload of up to this size costs less than announcing and requesting it.
pub(super) const ANNOUNCED_ABOVE_BYTES: usize = 64;

impl Broadcast {
    /// Sends what each peer's window allows of its queued copies, and then of its chunks.
    pub(super) fn transmit(&mut self, fx: &mut Effects) {
        if self.transport.is_unused() {
            return;
        }

        // Move the transport out of `self`, so that sending a copy can use all other components.
        let mut transport = std::mem::take(&mut self.transport);
        let distant = OnceCell::new();
        let lagging = transport.channels_mut().filter(|channel| channel.lags(fx.now)).count();
        for channel in transport.channels_mut() {
            channel.lags_alone = lagging == 1;
            if let Some(link) = self.links.to(channel.node) {
                let unacked = &link.in_flight;
                channel.on_unacked(fx, unacked.messages as usize, unacked.bytes);
            }

            let mut bare_run_end = None;
            while channel.gathers_until <= fx.now
                && let Some(&copy) = channel.queue.front()
                && let Some(count) =
                    self.send_queued(fx, channel, copy, &distant, &mut bare_run_end)
            {
                channel.queue.drain(..count);
            }
            channel.is_overtaken &= !channel.queue.is_empty();
        }

        let downloads = self.downloads.as_deref_mut();
        let lost = transport.flush(
            fx,
            &self.links,
            &mut AllPayloads {
                store: &mut self.store,
                downloads,
                exchange: self.exchange.as_deref(),
            },
        );
        // Whatever took those chunks may have taken their copy too, which only a probe recovers.
        self.on_losses(fx.now, lost);
        self.transport = transport;
    }

    pub(super) fn payloads(&mut self) -> AllPayloads<'_> {
        let Self { store, downloads, exchange, .. } = self;
        AllPayloads { store, downloads: downloads.as_deref_mut(), exchange: exchange.as_deref() }
    }

    /// Takes a copy out of its message's counts while it waits for a session, which may never come,
    /// and puts it back when it is released. A trace then agrees with the node's counters.
    pub(crate) fn recount(&mut self, copy: HeldCopy, link: LinkId) {
        let link = self.links.counting_link(Sender { node: copy.to, link });
        let sign: i8 = if copy.is_released { 1 } else { -1 };
        let bytes = i64::from(sign) * copy.bytes as i64;
        self.store.update(copy.id, |record| {
            record.copies_sent = record.copies_sent.saturating_add_signed(sign.into());
            record.bytes_sent = record.bytes_sent.saturating_add_signed(bytes);
            if copy.has_payload {
                record.copies.add_payloads(link, sign, |it| self.links.node(it).is_none());
            }
        });
    }

    /// Sends the first queued copy with those that form a run with it, or drops it if it is
    /// obsolete. Returns how many copies to remove from the queue, or `None` if the first has to
    /// wait. `distant` caches [`Self::distant_neighbours`], which scans all links. `bare_run_end` is the
    /// id that would continue a bare run of this flush.
    fn send_queued(
        &mut self,
        fx: &mut Effects,
        channel: &mut Channel,
        copy: Queued,
        distant: &OnceCell<usize>,
        bare_run_end: &mut Option<MessageId>,
    ) -> Option<usize> {
        const DROP_FIRST: Option<usize> = Some(1);

        let (Lookup::Held(slot), Some(to)) = (self.store.find(copy.id), self.links.node(copy.link))
        else {
            return DROP_FIRST;
        };
        let Some(record) = self.store.at(slot) else { return DROP_FIRST };
        let Some(&on_link) = record.copies.get(copy.link) else { return DROP_FIRST };

        let is_repair_on = fx.config.spreading.repair;
        // Copies are acknowledged only with repair on, and only on real links. A *virtual* link
        // leads to a node that need not be a neighbour.
        let expects_ack = is_repair_on && copy.link.virtual_peer().is_none();
        let has_one_parent = self.strategy.handlers.peer_has_one_parent(copy.link);
        let is_own_first = self.recovery.acks.are_implicit && record.is_own() && on_link.sent == 1;
        channel.is_overtaken |= is_own_first && on_link.ack == Ack::Settled;
        let feeds = is_own_first && expects_ack && channel.is_fed(fx.now);
        let has_waited = !feeds && fx.now.since(copy.since) > LATE_AFTER;
        let is_late = expects_ack && self.is_late(copy, on_link.ack, has_one_parent, has_waited);

        // A late copy is still worth sending only if it is the first on its link.
        if is_late && on_link.ack != Ack::Queued {
            return DROP_FIRST;
        }
        // With repair off, drop a copy for a peer that is not responding. Delivering it when the
        // peer returns would amount to a repair.
        if !is_repair_on && fx.sessions.is_wait_futile(&fx.config, fx.now, to, copy.since) {
            return DROP_FIRST;
        }
        if !channel.may_send(fx.now) {
            return None;
        }

        let annotation = &self.store.annotation_at(slot, fx.now);
        let rumor = Rumor { annotation, ..record.first_copy() };
        let bytes = rumor.payload.len();
        let is_flood_origin = is_own_first && !has_waited;
        let relays_stream =
            self.recovery.acks.are_implicit && !record.is_own() && channel.queue.len() > 1;
        let distant = || *distant.get_or_init(|| self.distant_neighbours(fx));
        let situation = Situation {
            peer_has_payload: copy.is_bare || on_link.peer_has_payload(is_repair_on),
            is_parent: has_one_parent,
            is_flood_origin,
            feeds,
            unacked: self.links.get(copy.link).map_or(0, |link| link.in_flight.messages as usize),
            expects_ack,
            is_late,
            relays_local_stream: relays_stream && distant() == 0,
            joins_lone_host: fx.sessions.rtt(to).is_far()
                && [1, self.links.len()].contains(&distant()),
            follows_bare_run: *bare_run_end == Some(copy.id),
        };

        let choice = Choice::new(fx, channel, &rumor, situation);
        let Choice { form, pushes_chunks: is_pushed, .. } = choice;

        // `annotation_at` returns an owned annotation if it has added the message's age. Ages
        // differ between messages, so such a copy cannot be part of a run. An announcement has no age.
        let may_start_run = (form == Form::Bare && choice.is_announced)
            || (!is_late && form != Form::Manifest && matches!(annotation, Cow::Borrowed(_)));

        let mut has_parts = choice.has_parts(fx, to, &rumor);
        if is_pushed && !channel.may_push(fx, &mut self.payloads()) {
            return None;
        }

        let mut run = Run::new();
        if may_start_run && self.strategy.takes_runs {
            self.gather_queued(fx, channel, slot, &on_link, choice, &mut run);
        }
        has_parts |= run.iter().any(|rumor| choice.has_parts(fx, to, rumor));

        // Encode the run, or else the single copy, and send it.
        let count = run.len().max(1);
        let mut lengths = SmallVec::<usize, RUN_MAX>::new();
        let frames = (count > 1).then(|| {
            fx.encode_onward(run.iter().map(|rumor| form.of(rumor)), |length| lengths.push(length))
        });
        drop(run);
        let is_repair = false;
        let frames = frames.or_else(|| encode(fx, &mut self.store, slot, form, is_repair));
        let Some(frames) = frames else { return DROP_FIRST };

        let has_payload = form.has_payload() || is_pushed;
        if choice.is_bare_run {
            let sequence = copy.id.sequence.saturating_add(count as u64);
            *bare_run_end = Some(MessageId { sequence, ..copy.id });
        } else if choice.preferred.has_payload() && !has_payload && self.recovery.acks.are_implicit
        {
            fx.counters.copies_announced += count as u64;
        }
        fx.outbox.put_first(to, frames.of_copies(count, form.has_payload()));
        channel.on_sent(fx.now, frames.len());
        if is_pushed {
            channel.push(fx.now, copy.id, bytes);
            // `record_dequeued` will count the payload, unless the peer's fetch already has.
            let counted = i16::from(on_link.sent_bare > 0);
            self.store.update_at(slot, |record| record.add_chunked_payloads(-counted));
        }

        let slots = slot.0..slot.0 + count as u64;
        if has_parts && let Some(link) = self.links.get_mut(copy.link) {
            link.in_flight.on_parts_sent(slots.clone());
        }

        let is_first = on_link.ack == Ack::Queued;
        self.record_dequeued(fx, copy.link, slots, &lengths, has_payload, is_first);
        Some(count)
    }

    /// Returns how many neighbours are not known to be at this node's site.
    fn distant_neighbours(&self, fx: &Effects) -> usize {
        self.links.iter().filter(|record| !fx.sessions.rtt(record.link.node).is_near()).count()
    }

    /// Returns whether a copy that expects an acknowledgement is late; see [`LATE_AFTER`].
    fn is_late(&self, copy: Queued, ack: Ack, has_one_parent: bool, has_waited: bool) -> bool {
        if !has_one_parent {
            return has_waited;
        }
        let is_pruned = !self.strategy.handlers.is_eager(copy.id, copy.link);
        is_pruned || (has_waited && ack == Ack::Settled)
    }

    /// Updates the records of the messages just sent. If these were their first copies on the link,
    /// the wait for the acknowledgement starts now.
    fn record_dequeued(
        &mut self,
        fx: &mut Effects,
        link: LinkId,
        slots: Range<u64>,
        lengths: &[usize],
        has_payload: bool,
        is_first: bool,
    ) {
        for (index, slot) in slots.clone().enumerate() {
            self.store.update_at(Slot(slot), |record| {
                // `lengths` is empty for a single frame, whose bytes `encode` has counted.
                record.bytes_sent += lengths.get(index).map_or(0, |length| *length as u64);
                let on_link = record.copies.on(link);
                // A queued copy counts as bare until its payload is sent.
                on_link.sent_bare = on_link.sent_bare.saturating_sub(has_payload.into());
                if is_first {
                    on_link.ack = Ack::Open;
                    record.copied = fx.now;
                }
            });
        }
        if is_first {
            self.recovery.probes.on_dequeued(fx, &mut self.links, link, slots);
        }
    }

    /// Fills `run` with the messages at the front of the queue that the window admits together. The
    /// first message is in `slot`, and each must have the per-link state `on_link`.
    fn gather_queued<'a>(
        &'a self,
        fx: &Effects,
        channel: &Channel,
        slot: Slot,
        on_link: &LinkCopies,
        choice: Choice,
        run: &mut Run<'a>,
    ) {
        let first = channel.queue[0];
        let mut room = channel.run_bytes_max(fx);

        let queued = channel.queue.iter().zip(self.store.messages.iter_from(slot));
        for (copy, record) in queued.take(RUN_MAX) {
            let next = record.first_copy();
            let is_next_in_store = copy.id == next.id;
            let continues_run = is_next_in_store
                && (copy.link, copy.is_bare) == (first.link, first.is_bare)
                && record.copies.get(copy.link) == Some(on_link)
                && choice.suits(fx, channel.node, &next)
                && run.last().is_none_or(|last| run::continues(last, &next, &fx.config.limits));
            if room == 0 || !continues_run {
                break;
            }

            room = room.saturating_sub(choice.form.of(&next).frame_bytes_max());
            run.push(next);
        }
    }
}
