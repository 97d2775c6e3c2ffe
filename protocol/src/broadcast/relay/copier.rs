//! Sends the copies of one message: encodes it once, queues it for each link, and counts it.

use crate::broadcast::form::Form;
use crate::broadcast::links::copies::{Ack, Copies};
use crate::broadcast::links::{LinkRecord, Links};
use crate::broadcast::recovery::acks::Acks;
use crate::broadcast::signals::Signals;
use crate::broadcast::strategy::Action;
use crate::broadcast::transport::{Queued, Transport};
use crate::datagram::frame::{About, Rumor};
use crate::datagram::outbox::Encoded;
use crate::effects::Effects;
use crate::ids::NodeId;
use crate::ids::link::LinkId;

/// The components that a strategy's actions go to.
pub(in crate::broadcast) struct Components<'a> {
    pub(in crate::broadcast) links: &'a Links,
    pub(in crate::broadcast) transport: &'a mut Transport,
    pub(in crate::broadcast) signals: &'a mut Signals,
    pub(in crate::broadcast) acks: &'a mut Acks,
}

/// Executes a strategy's actions for one message.
///
/// A neighbour that sent the message gets its copies without the payload. They serve as an
/// acknowledgement and tell it a path. Copies that the congestion window does not allow, and those
/// of large messages, are queued for `transmit`.
pub(in crate::broadcast) struct Copier<'a> {
    rumor: &'a Rumor<'a>,
    components: Components<'a>,
    /// The frames in each form, encoded lazily: a duplicate is rarely relayed.
    whole: Option<Encoded>,
    plain: Option<Encoded>,
    bare: Option<Encoded>,
    /// Copies sent or queued, and the bytes of those sent.
    pub(in crate::broadcast) sent: u32,
    pub(in crate::broadcast) bytes: u64,
}

impl<'a> Copier<'a> {
    /// Takes the message as it was received. This node is appended to the path when it is encoded.
    pub(in crate::broadcast) fn new(rumor: &'a Rumor<'a>, components: Components<'a>) -> Self {
        Self { rumor, components, whole: None, plain: None, bare: None, sent: 0, bytes: 0 }
    }

    /// Sends the copies and queues the signals. Calls `on_first` for each link on which the message
    /// is now in flight.
    pub(in crate::broadcast) fn execute(
        &mut self,
        fx: &mut Effects,
        acts: impl IntoIterator<Item = Action>,
        copies: &mut Copies,
        mut on_first: impl FnMut(LinkId),
    ) {
        let (id, repair) = (self.rumor.id, fx.config.spreading.repair);
        for act in acts {
            let (Action::Copy(link) | Action::Signal(link, ..)) = act;
            let Some(to) = self.components.links.node(link) else { continue };
            if let Action::Signal(_, kind, value) = act {
                self.components.signals.queue(fx, to, kind, About { id, value });
                continue;
            }
            if !fx.may_forward(id) {
                continue;
            }
            let on_link = copies.on(link);
            // A strategy that relays every duplicate would otherwise never stop.
            let Some(sent) = on_link.sent.checked_add(1) else {
                fx.counters.limit_repair_replies_cut += 1;
                continue;
            };
            on_link.sent = sent;
            let is_first = on_link.sent == 1 && on_link.ack == Ack::Open;
            let is_bare = on_link.peer_has_payload(repair);
            // Without acknowledgements there is no congestion control either.
            let is_awaited = repair && link.virtual_peer().is_none();
            let is_sent = self.try_send(fx, to, (is_first, is_bare, is_awaited));
            // Nothing is queued for an unreachable peer, or every neighbour would later send it the
            // whole history. It fetches each message once instead.
            let is_unreachable =
                || self.components.links.get(link).is_some_and(LinkRecord::is_unreachable);
            if !is_sent && is_awaited && is_unreachable() {
                on_link.sent_bare = on_link.sent_bare.saturating_add(1);
                if is_first {
                    on_link.ack = Ack::Dropped;
                }
                continue;
            }
            self.sent += 1;
            // A queued copy counts as bare until its payload is sent.
            on_link.sent_bare = on_link.sent_bare.saturating_add(u8::from(is_bare || !is_sent));
            if !is_sent {
                let waits_for_window = is_bare || Form::unchunked(fx, to, self.rumor).is_some();
                fx.transport_counters().copies_queued += u64::from(waits_for_window);
                let copy = Queued { id, link, is_bare, since: fx.now };
                self.components.transport.queue(fx, to, copy, is_first);
            }
            if !is_awaited {
                on_link.ack = Ack::Settled;
            } else if is_first {
                on_link.ack = if is_sent { Ack::Open } else { Ack::Queued };
                on_first(link);
            } else if is_bare && !is_sent {
                self.components.acks.queue(to, id);
            }
        }
    }

    /// Sends one copy, unless it has to be queued.
    fn try_send(
        &mut self,
        fx: &mut Effects,
        to: NodeId,
        (is_first, is_bare, is_awaited): (bool, bool, bool),
    ) -> bool {
        let form = if is_bare { Some(Form::Bare) } else { Form::unchunked(fx, to, self.rumor) };
        let Some(form) = form else { return false };
        let frame = self.frame(fx, form);
        if is_awaited && !self.components.transport.try_send(fx, to, frame.len()) {
            return false;
        }
        self.bytes += frame.len() as u64;
        fx.counters.rumors_sent += 1;
        fx.counters.rumor_bytes_sent += frame.len() as u64;
        fx.counters.rumor_payloads_sent += u64::from(!is_bare);
        if is_first {
            fx.outbox.put_first(to, frame);
        } else {
            fx.outbox.put(to, frame);
        }
        true
    }

    fn frame(&mut self, fx: &mut Effects, form: Form) -> Encoded {
        let frame = match form {
            Form::Bare => &mut self.bare,
            Form::Plain => &mut self.plain,
            _ => &mut self.whole,
        };
        *frame.get_or_insert_with(|| {
            let frame = fx.encode_onward(&form.of(self.rumor));
            self.components.transport.on_short_message(fx.now, frame.len());
            frame
        })
    }
}
