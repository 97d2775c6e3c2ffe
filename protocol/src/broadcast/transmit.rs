//! Sends stored messages as the congestion window allows: queued copies and repairs.

use std::time::Duration;

use super::Broadcast;
use super::form::Form;
use super::links::copies::Ack;
use super::store::{Lookup, Slot, Store};
use super::transfer::AllPayloads;
use super::transport::{Channel, Queued};
use crate::datagram::frame::Rumor;
use crate::datagram::outbox::Encoded;
use crate::effects::Effects;

/// A peer whose copies have waited this long is catching up. All its neighbours hold the same
/// messages for it, so they only announce them, and it requests each from one.
const LATE_AFTER: Duration = Duration::from_secs(1);
/// A payload of up to this size costs less than announcing and requesting it.
const ANNOUNCED_ABOVE_BYTES: usize = 64;

/// Encodes the first copy of a stored message for relaying, and counts the bytes for it.
pub(super) fn encode(
    fx: &mut Effects,
    store: &mut Store,
    slot: Slot,
    form: Form,
    is_repair: bool,
) -> Option<Encoded> {
    let manifest = if form == Form::Manifest { store.manifest(slot) } else { None };
    let (first, annotation) = (store.at(slot)?.first_copy(), &store.annotation_at(slot, fx.now));
    let rumor = Rumor { repaired: first.repaired || is_repair, annotation, ..first };
    let frame = match manifest {
        Some(manifest) => fx.encode_manifest(&rumor, manifest),
        None => fx.encode_onward(&form.of(&rumor)),
    };
    store.update_at(slot, |record| record.bytes_sent += frame.len() as u64);
    Some(frame)
}

impl Broadcast {
    /// Sends what each peer's window allows of its queued copies, and then of its chunks.
    pub(super) fn transmit(&mut self, fx: &mut Effects) {
        if self.transport.is_unused() {
            return;
        }
        // Move the transport out of `self`, so that sending a copy can use all other components.
        let mut transport = std::mem::take(&mut self.transport);
        for channel in transport.channels_mut() {
            while let Some(&copy) = channel.queue.front()
                && self.send_queued(fx, channel, copy)
            {
                channel.queue.pop_front();
            }
        }
        let downloads = self.downloads.as_deref_mut();
        transport.flush(fx, &self.links, &mut AllPayloads { store: &mut self.store, downloads });
        self.transport = transport;
    }

    /// Sends a queued copy, or drops it if it is obsolete. Returns `false` if it has to wait.
    fn send_queued(&mut self, fx: &mut Effects, channel: &mut Channel, copy: Queued) -> bool {
        let (Lookup::Held(slot), Some(to)) = (self.store.find(copy.id), self.links.node(copy.link))
        else {
            return true;
        };
        let Some(record) = self.store.at(slot) else { return true };
        let Some(&on_link) = record.copies.get(copy.link) else { return true };
        let repair = fx.config.spreading.repair;
        let is_awaited = repair && copy.link.virtual_peer().is_none();
        let is_late = is_awaited && fx.now.since(copy.since) > LATE_AFTER;
        if is_late && on_link.ack != Ack::Queued {
            return true;
        }
        if !channel.may_send(fx.now) {
            return false;
        }
        let annotation = &self.store.annotation_at(slot, fx.now);
        let rumor = Rumor { annotation, ..record.first_copy() };
        let form = match () {
            () if copy.is_bare || on_link.peer_has_payload(repair) => Some(Form::Bare),
            () => Form::for_channel(fx, channel, &rumor, false),
        };
        let form = match form {
            None => return false,
            Some(Form::Unsupported) => {
                self.recovery.on_unsupported(&mut self.store, &mut self.links, to, copy.id);
                return true;
            }
            Some(Form::Whole | Form::Plain)
                if is_late && rumor.payload.len() > ANNOUNCED_ABOVE_BYTES =>
            {
                Form::Bare
            }
            Some(form) => form,
        };
        let Some(frame) = encode(fx, &mut self.store, slot, form, false) else { return true };
        fx.outbox.put_first(to, frame);
        channel.on_sent(fx.now, frame.len());
        fx.counters.rumors_sent += 1;
        fx.counters.rumor_bytes_sent += frame.len() as u64;
        fx.counters.rumor_payloads_sent += u64::from(form.has_payload());

        let is_first = on_link.ack == Ack::Queued;
        self.store.update_at(slot, |record| {
            let on_link = record.copies.on(copy.link);
            on_link.sent_bare = on_link.sent_bare.saturating_sub(form.has_payload().into());
            if is_first {
                (on_link.ack, record.copied) = (Ack::Open, fx.now);
            }
        });
        if is_first {
            self.recovery.probes.on_dequeued(fx, &mut self.links, copy.link, slot);
        }
        true
    }
}
