//! Sends the copies of one message: encodes it once, queues it for each link, and counts it.

use crate::broadcast::links::Links;
use crate::broadcast::links::copies::{Ack, Copies};
use crate::broadcast::signals::Signals;
use crate::broadcast::strategy::Act;
use crate::datagram::frame::{About, Frame, Rumor, Signal};
use crate::datagram::outbox::Encoded;
use crate::effects::Effects;
use crate::ids::link::LinkId;

/// Executes a strategy's actions for one message.
///
/// A neighbour that sent the message gets its copies without the payload. They serve as an
/// acknowledgement and tell it a path.
pub(in crate::broadcast) struct Copier<'a> {
    rumor: &'a Rumor<'a>,
    links: &'a Links,
    /// The frames with and without the payload, encoded lazily: a duplicate is rarely relayed.
    whole: Option<Encoded>,
    bare: Option<Encoded>,
    /// Copies sent, and their bytes.
    pub(in crate::broadcast) sent: u32,
    pub(in crate::broadcast) bytes: u64,
}

impl<'a> Copier<'a> {
    /// For a message as it came in; this node adds itself to the path.
    pub(in crate::broadcast) fn new(rumor: &'a Rumor<'a>, links: &'a Links) -> Self {
        Self { rumor, links, whole: None, bare: None, sent: 0, bytes: 0 }
    }

    /// Sends the copies and queues the signals. Calls `on_first` for each link on which the message
    /// is now in flight.
    pub(in crate::broadcast) fn execute(
        &mut self,
        fx: &mut Effects,
        acts: impl IntoIterator<Item = Act>,
        copies: &mut Copies,
        signals: &mut Signals,
        mut on_first: impl FnMut(LinkId),
    ) {
        let repair = fx.config.spreading.repair;
        for act in acts {
            let link = match act {
                Act::Copy(link) | Act::BareCopy(link) => link,
                Act::Tell(link, Signal::Unwanted, _) => {
                    self.send_unwanted(fx, link);
                    continue;
                }
                Act::Tell(link, signal, value) => {
                    if let Some(to) = self.links.node(link) {
                        signals.queue(to, signal, About { id: self.rumor.id, value });
                    }
                    continue;
                }
            };
            let on_link = copies.on(link);
            on_link.sent = on_link.sent.saturating_add(1);
            let is_first = on_link.sent == 1 && on_link.ack == Ack::Open;
            let is_known = act == Act::BareCopy(link) || on_link.shows_message(repair);
            on_link.sent_bare = on_link.sent_bare.saturating_add(u8::from(is_known));
            let frame = self.frame(fx, is_known);
            self.send(fx, link, frame, is_first);
            if !repair || link.unwatched_node().is_some() {
                // Nobody waits for an acknowledgement.
                on_link.ack = Ack::Settled;
            } else if is_first {
                on_first(link);
            }
        }
    }

    /// Tells a neighbour not to send a copy. This goes ahead of the payloads, or it would be late.
    fn send_unwanted(&self, fx: &mut Effects, link: LinkId) {
        let Some(to) = self.links.node(link) else { return };
        let about = vec![About::from(self.rumor.id)];
        let frame = fx.outbox.encode(&Frame::Signal { signal: Signal::Unwanted, about });
        fx.counters.signals_sent += 1;
        fx.outbox.put(to, frame);
    }

    /// The copy for a neighbour that is known to have the message, or not.
    fn frame(&mut self, fx: &mut Effects, is_known: bool) -> Encoded {
        let rumor = self.rumor;
        let (frame, payload) = match is_known {
            true => (&mut self.bare, &[][..]),
            false => (&mut self.whole, rumor.payload),
        };
        fx.counters.rumor_payloads_sent += u64::from(!is_known);
        *frame.get_or_insert_with(|| fx.encode_onward(&Rumor { payload, ..*rumor }))
    }

    /// Sends one copy over a link: the first to a neighbour not known to have the message, or not.
    fn send(&mut self, fx: &mut Effects, link: LinkId, frame: Encoded, is_first: bool) {
        let bytes = frame.len() as u64;
        self.sent += 1;
        self.bytes += bytes;
        fx.counters.rumors_sent += 1;
        fx.counters.rumor_bytes_sent += bytes;
        match self.links.node(link) {
            Some(to) if is_first => fx.outbox.put_first(to, frame),
            Some(to) => fx.outbox.put(to, frame),
            None => {}
        }
    }
}
