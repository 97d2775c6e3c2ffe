//! The relay path: gossip itself.
//!
//! A node that hears a message for the first time passes it on, stores it and delivers it. When it
//! hears the message again, it notes the path that this copy took, and passes it on only within the
//! relay limit. It still knows the id after it has evicted the message, so a late copy starts no
//! second wave. The strategy chooses the links that get a copy; the flood takes all but the one that
//! the copy came from.
//!
//! Copies enter the outbox before any bookkeeping, so that the next node does not wait for it.
//!
//! Each step handles a [`run`]: consecutive messages of one sender that take the same links. On a
//! first reading, take a run to be one message, as it usually is.

use std::mem::take;

use copier::{Components, Copier, SendStats};

use super::Broadcast;
use super::strategy_driver::{Cause, context};
use crate::broadcast::copies::Copies;
use crate::broadcast::store::{Arrival, Lookup, SentCopies, Slot};
use crate::broadcast::strategy::{CopyKind, Message, Output};
use crate::datagram::frame::Rumor;
use crate::effects::Effects;
use crate::effects::payload_pool::SHARED_BYTES_MIN;
use crate::ids::NodeId;
use crate::ids::link::{LinkId, Sender};
use crate::ids::set::IdRange;
use crate::report::Event;
pub(crate) use own::Draft;

pub(super) mod copier;
mod duplicate;
mod own;
pub(crate) mod run;
#[cfg(test)]
mod tests;
mod unknown;

impl Broadcast {
    /// Broadcasts a message of this node, and as many of the draft's further payloads as form a run
    /// with it. Returns their ids; see [`Node::send`](crate::Node::send).
    pub(crate) fn send(&mut self, fx: &mut Effects, draft: Draft<'_>) -> IdRange {
        let annotation = self.annotate(fx, &draft);
        let mut run = run::Run::new();
        self.fill_own_run(fx, &draft, &annotation, &mut run);

        let relayed = self.relay_first(fx, self.new_prefix(&run), None, Onward::Relay);
        let run = &run[..relayed.stats.messages()];

        self.on_accepted(fx, run);
        self.record(fx, run, relayed);
        self.anti_entropy.on_relayed(fx, &self.links, &self.strategy, run::ids(run));
        self.evict(fx);
        run::ids(run)
    }

    /// Handles the first copy of a run, together with the next ones whose messages are in the same
    /// state at this node. Returns how many it has handled.
    fn on_run(
        &mut self,
        fx: &mut Effects,
        from: Sender,
        run: &[Rumor<'_>],
        send_now: Option<SendNow<'_>>,
    ) -> usize {
        let rumor = &run[0];
        let inbound = self.inbound(fx, from);

        // Copies are matched by id, never by bytes, because one number has several encodings.
        let Handled { count, ack } = match self.store.find(rumor.id) {
            Lookup::Held(slot) => self.on_duplicate(fx, inbound, run, slot),
            Lookup::Gone => self.on_gone(fx, inbound, rumor),
            Lookup::Unknown => self.on_unknown(fx, inbound, run, send_now),
        };
        debug_assert!((1..=run.len()).contains(&count), "the caller must make progress");

        fx.counters.rumors_received += count as u64;
        if inbound.needs_explicit(ack) {
            for rumor in &run[..count] {
                self.recovery.acks.queue(from.node, rumor.id);
            }
        }
        count
    }

    /// Relays, stores and delivers new messages, which [`Self::on_unknown`] has found complete and
    /// within the limits. A congestion window may cut the run short.
    fn on_new(
        &mut self,
        fx: &mut Effects,
        inbound: Inbound,
        run: &[Rumor<'_>],
        onward: Onward,
        send_now: Option<SendNow<'_>>,
    ) -> Handled {
        debug_assert!(!self.store.knows(run[0].id), "a message is delivered only once");

        let relayed = self.relay_first(fx, run, Some(inbound.link), onward);
        if let Some(send_now) = send_now {
            send_now(fx);
        }
        let run = &run[..relayed.stats.messages()];

        // `on_unknown` has ended any fetch of the first message.
        run[1..].iter().for_each(|rumor| self.cancel_download(rumor.id));
        self.record(fx, run, relayed);
        self.deliver(fx, inbound.from.node, run);

        if onward == Onward::Relay {
            self.anti_entropy.on_relayed(fx, &self.links, &self.strategy, run::ids(run));
        }
        self.evict(fx);
        Handled { count: run.len(), ack: Acknowledge::ByCopy }
    }

    /// Records the path of a copy whose message is stored in `slot`. It is not delivered again.
    ///
    /// The flood relays it on the links that have carried fewer copies than the message's relay limit
    /// (`--relays`). Nodes thus learn several paths, at a bounded cost per link.
    fn on_duplicate(
        &mut self,
        fx: &mut Effects,
        inbound: Inbound,
        run: &[Rumor<'_>],
        slot: Slot,
    ) -> Handled {
        let onward = self.onward_for_duplicate(slot);
        let count = self.relay_and_record_paths(fx, run, slot, inbound.link, onward);
        fx.counters.rumors_duplicate += count as u64;

        if inbound.awaits_ack {
            // The peer has another supplier, which matters once the path to it is full.
            self.on_crossing(fx, inbound.from.node, &run[..count]);
        }
        // The paths take room in the store.
        self.evict(fx);

        let ack = match onward {
            Onward::Relay => Acknowledge::ByCopy,
            Onward::Withhold => Acknowledge::Explicitly,
        };
        Handled { count, ack }
    }

    /// Handles a copy of an evicted or refused message, which is not relayed, stored or delivered.
    fn on_gone(&mut self, fx: &mut Effects, inbound: Inbound, rumor: &Rumor<'_>) -> Handled {
        fx.counters.rumors_duplicate += 1;
        self.run_strategy(fx, Cause::Response, |strategy, cx| {
            strategy.on_stale_copy(cx, rumor.id, inbound.link);
        });

        // Normally this node's earlier copy answers the peer, or else the peer probes. But a peer that
        // has fetched the message late holds up the network until it gets an answer.
        Handled::one(if rumor.repaired { Acknowledge::Explicitly } else { Acknowledge::ByCopy })
    }

    /// Asks the strategy for links, and sends new messages on them. `from` is `None` for this node's
    /// own messages.
    fn relay_first(
        &mut self,
        fx: &mut Effects,
        run: &[Rumor<'_>],
        from: Option<LinkId>,
        onward: Onward,
    ) -> Relayed {
        let Self { store, links, strategy, signals, transport, recovery, .. } = self;
        let rumor = &run[0];

        let mut copies = Copies::default();
        // One allocation at most, however many links there are.
        copies.reserve(links.len());
        if let Some(from) = from {
            copies.on(from).on_received(rumor.relays);
        }
        if onward == Onward::Withhold || !fx.may_forward(rumor.id) {
            return Relayed { copies, stats: SendStats::none(run.len()) };
        }

        let mut output = Output::default();
        let message = Message::new(rumor, &copies, links, links.newest);
        let cx = &mut context(fx, links, store, Some(rumor.id), &mut output);
        match from {
            None => strategy.handlers.on_publish(cx, &message),
            Some(from) => strategy.handlers.on_copy(cx, &message, from, CopyKind::First),
        }
        output.remove_repeats();

        // `subject` lists the copies and signals that the strategy wants for this message.
        let components = Components { links, transport, signals, acks: &mut recovery.acks };
        let actions = output.subject.iter().copied();
        let stats = Copier::execute(fx, run, components, actions, &mut copies, |_| ());
        // The strategy may also have asked for something that concerns other messages.
        if !output.is_only_about_subject() {
            self.execute(fx, Cause::Initiative, &mut output);
        }
        Relayed { copies, stats }
    }

    /// Stores a run with the links that its copies took, and awaits their acknowledgements.
    fn record(&mut self, fx: &mut Effects, run: &[Rumor<'_>], mut relayed: Relayed) {
        let Self { store, links, flow, recovery, .. } = self;
        let Relayed { copies, stats } = &mut relayed;
        debug_assert_eq!(run.len(), stats.messages());

        let slots = store.insert_run(run.iter().enumerate().map(|(index, &rumor)| {
            let arrival =
                Arrival { rumor, received_at: fx.wall, arrived: fx.now, newest_link: links.newest };
            let is_last = index + 1 == run.len();
            let copies = if is_last { take(copies) } else { copies.clone() };
            (arrival, SentCopies { copies, sent: stats.sent, bytes: stats.bytes[index] })
        }));

        // Simulated nodes share one copy of a long payload.
        if let Some(pool) = &mut fx.payloads {
            for (slot, rumor) in slots.clone().zip(run) {
                if rumor.payload.len() >= SHARED_BYTES_MIN {
                    let shared = pool.share(rumor.id, rumor.payload);
                    store.update_at(Slot(slot), |record| record.share_payload(shared));
                }
            }
        }

        // In a line A–B–C, B relays nothing during a backfill. It offers the messages to C instead, so
        // that flow control makes A wait for C too. History from before B's start needs no offer.
        let is_backlog =
            stats.sent == 0 && recovery.repair.is_backfilling() && run[0].age() < fx.running_time();
        recovery.on_stored(fx, store, links, flow, slots, is_backlog);
    }

    /// Reports stored messages to the driver. Subscriptions read them from the store.
    fn deliver(&mut self, fx: &mut Effects, from: NodeId, run: &[Rumor<'_>]) {
        self.stamps.observe(fx.now, run.iter().map(Rumor::stamp).max().unwrap_or(0));
        fx.counters.delivered += run.len() as u64;

        if self.emits_messages {
            fx.events.extend(run.iter().map(|rumor| Event::Delivered {
                id: rumor.id,
                payload: rumor.payload.into(),
                from,
                hops: rumor.hops,
                latency_us: fx.wall.since(rumor.sent_at).as_micros().try_into().unwrap_or(u64::MAX),
            }));
        }
    }

    /// Evicts the oldest messages until all limits hold. Their ids stay known.
    pub(super) fn evict(&mut self, fx: &mut Effects) {
        self.flow.evict(fx, &mut self.store, &mut self.links);
    }

    /// Handles one copy from a peer. With `send_now`, a new message is on the wire before it is stored.
    pub(crate) fn on_rumor(
        &mut self,
        fx: &mut Effects,
        from: Sender,
        rumor: &Rumor<'_>,
        send_now: Option<SendNow<'_>>,
    ) {
        self.on_run(fx, from, std::slice::from_ref(rumor), send_now);
    }

    /// Splits the copies that a peer has sent one after the other into runs, and handles those.
    pub(crate) fn on_rumors(&mut self, fx: &mut Effects, from: Sender, mut rumors: &[Rumor<'_>]) {
        while !rumors.is_empty() {
            let continuing =
                rumors.windows(2).take_while(|pair| self.extends_run(fx, &pair[0], &pair[1]));
            let (mut run, later) = rumors.split_at(1 + continuing.count());

            while !run.is_empty() {
                let handled = self.on_run(fx, from, run, None);
                run = &run[handled..];
            }
            rumors = later;
        }
    }

    /// Returns whether `next` may follow `last` in a run.
    fn extends_run(&self, fx: &Effects, last: &Rumor<'_>, next: &Rumor<'_>) -> bool {
        self.strategy.takes_runs && run::continues(last, next, &fx.config.limits)
    }

    /// Returns the part of a run before its first known id. The run must begin with an unknown id.
    fn new_prefix<'r, 'a>(&self, run: &'r [Rumor<'a>]) -> &'r [Rumor<'a>] {
        let [first, _, ..] = run else { return run };
        let known = self.store.known().common_with(run::ids(run)).next();
        known.map_or(run, |known| &run[..(known.first - first.id.sequence) as usize])
    }

    /// Describes the link on which a copy has arrived, as it is before anything is relayed.
    fn inbound(&mut self, fx: &Effects, from: Sender) -> Inbound {
        self.links.note_link_id(from.link);
        let link = self.links.counting_link(from);

        Inbound {
            from,
            link,
            awaits_ack: fx.config.spreading.repair && link == from.link,
            gets_copy_back: self.recovery.acks.are_implicit
                && fx.is_relaying
                && !self.transport.has_backlog(from.node),
        }
    }
}

/// Sends the copies in the outbox immediately.
pub(crate) type SendNow<'a> = &'a mut dyn FnMut(&mut Effects);

/// The peer that has sent a copy.
#[derive(Clone, Copy)]
struct Inbound {
    from: Sender,
    /// The link under which its copies are counted. Between non-neighbours, that is a virtual link.
    link: LinkId,
    /// Whether it waits for an acknowledgement: with repair on, and over a real link.
    awaits_ack: bool,
    /// Whether the strategy sends a copy each way on every link, and no queue delays this node's.
    gets_copy_back: bool,
}

impl Inbound {
    fn needs_explicit(self, ack: Acknowledge) -> bool {
        match ack {
            Acknowledge::ByCopy => self.awaits_ack && !self.gets_copy_back,
            Acknowledge::Explicitly => self.awaits_ack,
            Acknowledge::NotYet => false,
        }
    }
}

/// How the peer learns that it need not send a message again.
#[derive(Clone, Copy)]
enum Acknowledge {
    /// By this node's own copy on that link. If the peer gets none, by a frame.
    ByCopy,
    /// By a frame.
    Explicitly,
    /// This node still lacks the message.
    NotYet,
}

/// How many copies at the start of a run were handled, and how to acknowledge them.
struct Handled {
    count: usize,
    ack: Acknowledge,
}

impl Handled {
    fn one(ack: Acknowledge) -> Self {
        Self { count: 1, ack }
    }
}

/// Whether a message is passed on.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Onward {
    Relay,
    /// It is old, so the neighbours probably have it. If not, anti-entropy finds that out.
    Withhold,
}

/// What was sent for new messages, before they have records to note it in.
struct Relayed {
    copies: Copies,
    stats: SendStats,
}
