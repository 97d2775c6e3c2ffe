//! Turns payloads that were handed to this node into messages, with ids and a stamp.

use super::run::{RUN_MAX, Run};
use crate::broadcast::{Broadcast, store};
use crate::datagram::annotation::{Annotation, Retain};
use crate::datagram::frame::Rumor;
use crate::datagram::outbox::FRAME_BYTES_MAX;
use crate::effects::Effects;
use crate::ids::MessageId;
use crate::report::Event;

/// A run of this node's own messages takes at most 1/1,024 of the retained bytes, which is the size
/// of the smallest send window. The limit is needed because the window is checked only once per
/// run.
const OWN_RUN_DIVISOR: u64 = 1_024;

/// What an application asks this node to send.
#[derive(Clone, Copy)]
pub(crate) struct Draft<'a> {
    pub(crate) topic: &'a str,
    pub(crate) retain: Retain,
    pub(crate) payload: &'a [u8],
    /// The payloads of the next messages, which are taken only as far as they form a run.
    pub(crate) more: &'a [&'a [u8]],
    /// The most copies that a flood sends on one link.
    pub(crate) relays: u8,
}

impl<'a> Draft<'a> {
    /// Returns the draft of a single message.
    pub(crate) fn new(topic: &'a str, retain: Retain, payload: &'a [u8], relays: u8) -> Self {
        Self { topic, retain, payload, more: &[], relays }
    }
}

/// The last message of the start that this one has replaced, as far as the node knows.
#[derive(Debug)]
pub(in crate::broadcast) struct Predecessor {
    id: MessageId,
    /// Whether one of this start's messages has named it.
    is_named: bool,
}

impl Broadcast {
    /// Orders this node's further messages after one of an earlier start.
    pub(crate) fn set_predecessor(&mut self, fx: &Effects, id: MessageId) {
        let order = |id: MessageId| (id.origin.incarnation, id.sequence);
        let is_news = self.predecessor.as_ref().is_none_or(|known| order(known.id) < order(id));
        // Without repair, a node that lacks the earlier messages could only wait in vain.
        if is_news && id.origin.incarnation < fx.me().incarnation && fx.config.spreading.repair {
            self.predecessor = Some(Box::new(Predecessor { id, is_named: false }));
        }
    }

    /// Takes the next stamp, and encodes it with the draft's topic. A message that names the predecessor
    /// is sent alone, because a run has one annotation.
    pub(super) fn annotate(&mut self, fx: &Effects, draft: &mut Draft<'_>) -> Vec<u8> {
        let unnamed = self.predecessor.as_mut().filter(|it| !it.is_named);
        let predecessor = unnamed.map(|predecessor| {
            predecessor.is_named = true;
            draft.more = &[];
            let age = self.store.slot(predecessor.id).and_then(|it| self.store.age(it, fx.now));
            (predecessor.id, age.unwrap_or_default())
        });

        let lead_ns = self.stamps.next(fx.now()) - fx.wall.0;
        Annotation { lead_ns, topic: draft.topic }.encode_with(draft.retain, predecessor)
    }

    /// Numbers the draft's payloads, as far as they form a run. A run is too large to return cheaply.
    pub(super) fn fill_own_run<'a>(
        &mut self,
        fx: &Effects,
        draft: &Draft<'a>,
        annotation: &'a [u8],
        run: &mut Run<'a>,
    ) {
        let first = Rumor {
            id: self.next_id(fx),
            sent_at: fx.wall,
            relays: draft.relays,
            repaired: false,
            hops: 0,
            path: &[],
            payload: draft.payload,
            annotation,
        };
        run.push(first);

        let bytes_max = fx.config.limits.retained_bytes_max as u64 / OWN_RUN_DIVISOR;
        let mut bytes = charge(draft.payload);
        for (offset, payload) in (1..RUN_MAX as u64).zip(draft.more) {
            bytes += charge(payload);
            let id = MessageId { sequence: first.id.sequence + offset, ..first.id };
            let next = Rumor { id, payload, ..first };
            if bytes > bytes_max || !self.extends_run(fx, &run[run.len() - 1], &next) {
                break;
            }
            run.push(next);
        }
    }

    /// Returns the id for a new message, skipping known ids: a node that was wrongly restarted as
    /// the same incarnation may have received its earlier messages.
    fn next_id(&mut self, fx: &Effects) -> MessageId {
        loop {
            self.sequence += 1;
            let id = MessageId { origin: fx.me(), sequence: self.sequence };
            if !self.store.knows(id) {
                return id;
            }
        }
    }

    /// Counts and reports the messages that this node has accepted.
    pub(super) fn on_accepted(&mut self, fx: &mut Effects, run: &[Rumor<'_>]) {
        debug_assert_eq!(self.sequence, run[0].id.sequence, "`next_id` has counted only the first");
        self.sequence += run.len() as u64 - 1;
        fx.counters.accepted += run.len() as u64;
        fx.counters.delivered += run.len() as u64;

        for rumor @ &Rumor { id, payload, .. } in run {
            // Only this node's own messages use up the window; see `send_window`.
            self.flow.window.on_accepted(store::in_flight_bytes(payload.len()));
            self.holders.on_accepted(id);
            if self.emits_messages && !rumor.is_reserved() {
                fx.events.push(Event::Accepted { id, payload: rumor.shown_payload().into() });
            }
        }
    }
}

/// Returns what a payload counts for in the limit on a run: at least one packet.
fn charge(payload: &[u8]) -> u64 {
    store::in_flight_bytes(payload.len().max(FRAME_BYTES_MAX))
}
