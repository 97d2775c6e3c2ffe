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
use crate::broadcast::recovery::skips::{self, Skips};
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
pub(super) use own::Predecessor;

pub(super) mod copier;
mod duplicate;
mod own;
pub(crate) mod run;
mod unknown;

impl Broadcast {
    /// Broadcasts a message of this node, and as many of the draft's further payloads as form a run
    /// with it. Returns their ids; see [`Node::send`](crate::Node::send).
    pub(crate) fn send(&mut self, fx: &mut Effects, mut draft: Draft<'_>) -> IdRange {
        let annotation = self.annotate(fx, &mut draft);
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
            self.recovery.acks.queue(from.node, run::ids(&run[..count]));
        }
        count
    }

    /// Relays, stores and delivers new messages, which [`Self::on_unknown`] has found complete and
    /// within the limits. A congestion window may cut the run short. A message with a download comes alone.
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

        self.record(fx, run, relayed);
        self.deliver(fx, inbound.from.node, run);
        let ack = self.ack_for_new(fx, inbound.from.node, run);

        if onward == Onward::Relay {
            self.anti_entropy.on_relayed(fx, &self.links, &self.strategy, run::ids(run));
        }
        self.on_download_overtaken(fx, run[0].id);
        self.evict(fx);
        Handled { count: run.len(), ack }
    }

    /// An origin probes early for a frame in parts, before a copy could return by a detour.
    fn ack_for_new(&self, fx: &Effects, from: NodeId, run: &[Rumor<'_>]) -> Acknowledge {
        let came_in_parts = |rumor: &Rumor<'_>| {
            rumor.id.origin.node == from
                && fx.is_medium_or_large(from, rumor)
                && !self.store.is_arriving(rumor.id)
        };
        if run.iter().any(came_in_parts) { Acknowledge::Explicitly } else { Acknowledge::ByCopy }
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
        let is_skipped = self.store.at(slot).is_some_and(|it| it.copies.is_skipped(inbound.link));
        let count = self.relay_and_record_paths(fx, run, slot, inbound.link, onward);
        fx.counters.rumors_duplicate += count as u64;

        if inbound.awaits_ack {
            // The peer has another supplier, which matters once the path to it is full.
            self.on_crossing(fx, inbound.from.node, &run[..count]);
        }
        // The paths take room in the store.
        self.evict(fx);

        let ack = match onward {
            Onward::Relay if !is_skipped => Acknowledge::ByCopy,
            Onward::Relay | Onward::Withhold => Acknowledge::Explicitly,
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

        if let Some(from) = from
            && recovery.acks.are_implicit
            && skips::is_in_stream(fx, store, rumor)
        {
            let skips = recovery.skips.get_or_insert_with(|| Skips::new(fx.now, links).into());
            skips.skip(fx.now, store, (from, run.len()), &mut copies);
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
        recovery.settle_announced(store, links, run::ids(run));
    }

    /// Reports stored messages to the driver. Subscriptions read them from the store.
    fn deliver(&mut self, fx: &mut Effects, from: NodeId, run: &[Rumor<'_>]) {
        self.stamps.observe(fx.now, run.iter().map(Rumor::stamp).max().unwrap_or(0));
        fx.counters.delivered += run.len() as u64;

        if self.emits_messages {
            let shown = run.iter().filter(|rumor| !rumor.is_reserved());
            fx.events.extend(shown.map(|rumor| Event::Delivered {
                id: rumor.id,
                payload: rumor.shown_payload().into(),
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
                rumors.array_windows().take_while(|[last, next]| self.extends_run(fx, last, next));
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

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::time::Duration;

    use proptest::prelude::*;

    use super::*;
    use crate::datagram::frame::Frame;
    use crate::ids::MessageId;
    use crate::ids::link::COMPARISONS;
    use crate::inspect;
    use crate::testing::network::{TestNetwork, addr, number_of};
    use crate::{MessageQuery, Outputs, Refused, Wall, Which};

    const SHORT_WAIT: Duration = Duration::from_millis(100);

    /// Returns the link entries examined per copy at a hub that exchanges one copy with each of
    /// `degree` neighbours.
    fn comparisons_per_copy(degree: u32) -> u64 {
        let neighbours = 2..degree + 2;
        let links: Vec<(u32, u32)> = neighbours.clone().map(|neighbour| (1, neighbour)).collect();
        let mut network = TestNetwork::with_links(1, &links);
        COMPARISONS.set(0);
        for neighbour in neighbours {
            let mut path = vec![];
            for node in [9_999, neighbour] {
                crate::datagram::path::push(&mut path, NodeId(node));
            }
            let (id, sent_at, payload) = (MessageId::new(9_999, 1, 1), Wall(1), &b"x"[..]);
            let rumor = Rumor {
                id,
                sent_at,
                relays: 1,
                repaired: false,
                hops: 2,
                path: &path,
                payload,
                annotation: &[],
            };
            network.feed(1, neighbour, &[Frame::Rumor(rumor)]);
        }
        network.flush_all();
        let counters = network.node(1).status().counters;
        let copies = u64::from(degree);
        assert_eq!((counters.rumors_received, counters.rumors_sent), (copies, copies));
        assert_eq!(network.node(1).in_flight(), 0, "each copy acknowledges the one sent");
        COMPARISONS.take() / (2 * copies)
    }

    #[test]
    fn hub_link_lookup_is_sublinear() {
        let (few, many) = (comparisons_per_copy(64), comparisons_per_copy(1_024));
        println!("{few} and {many} entries looked at for each copy");
        assert!(few > 0 && many <= 2 * few, "{few} and {many}");
    }

    #[test]
    fn triangle_delivers_once_per_node() {
        let (alice, bob, eve) = (1, 2, 3);
        let mut network = TestNetwork::ring(3);
        let id = network.send(alice, "banana");
        network.run(SHORT_WAIT);
        let delivered = |node| {
            network.count_events(|at, event| {
                at == node && matches!(event, Event::Delivered { id: got, .. } if *got == id)
            })
        };
        assert_eq!((delivered(alice), delivered(bob), delivered(eve)), (0, 1, 1));
        assert_eq!(network.count(|c| c.rumors_sent), 6, "each of three links, both ways");
        assert_eq!(network.count(|c| c.rumors_duplicate), 4);
    }

    /// Of the 32 links, 15 carry the payload to a node that lacks it. On the other 17, two payloads
    /// may cross. That makes 15 to 15 + 2 · 17 = 49 payloads.
    #[test]
    fn return_copies_omit_payload() {
        // A ring of 16 with chords that span five nodes, so each node has four links.
        let next = |node: u32, by: u32| (node - 1 + by) % 16 + 1;
        let links: Vec<(u32, u32)> =
            (1..=16).flat_map(|node| [1, 5].map(|by| (node, next(node, by)))).collect();
        let mut network = TestNetwork::with_links(16, &links);
        network.run(Duration::from_secs(1));
        let before = network.count(|c| c.rumor_bytes_sent);
        network.send(3, &"x".repeat(60_000));
        network.run(SHORT_WAIT);
        assert_eq!((1..=16).filter(|node| network.stored_count(*node) == 1).count(), 16);
        let texts = network.count(|c| c.rumor_payloads_sent);
        assert_eq!(network.count(|c| c.rumors_sent), 64, "2·|E|·R copies");
        assert!((15..=49).contains(&texts), "{texts}");
        let bytes = network.count(|c| c.rumor_bytes_sent) - before;
        assert!(bytes < texts * 60_000 + 64 * 100, "{bytes}");
        assert_eq!(network.count(|c| c.repairs_sent), 0);
    }

    /// Node 1 has no sessions when it sends. Node 2 answers its handshake, and node 3 never does.
    #[test]
    fn copy_counts_only_once_it_has_a_session() {
        let mut network = TestNetwork::with_links(3, &[]);
        network.kill(3);
        network.start(1, 2, &[2, 3]);
        let id = network.send(1, "apple");
        network.run(Duration::from_secs(10));
        network.kill(2);
        let info = network.node(1).broadcast.store.get(id).unwrap().info(crate::NodeId(1));
        assert_eq!((info.copies_sent, info.texts_sent), (1, 1));
        assert_eq!(info.bytes_sent, network.count(|c| c.rumor_bytes_sent + c.repair_bytes_sent));
    }

    /// A copy without a payload cannot be stored, so node 2 requests the message.
    #[test]
    fn unknown_bare_copy_triggers_request() {
        let mut network = TestNetwork::ring(3);
        network.run(SHORT_WAIT);
        let (id, path) = (MessageId::new(1, 1, 7), [1]);
        let (sent_at, payload) = (Wall(1), &b""[..]);
        let rumor = Rumor {
            id,
            sent_at,
            relays: 1,
            repaired: false,
            hops: 1,
            path: &path,
            payload,
            annotation: &[],
        };
        network.feed(2, 1, &[Frame::Rumor(rumor)]);
        network.flush_all();
        assert_eq!((network.stored_count(2), network.node(2).status().counters.wants_sent), (0, 1));
    }

    /// With a relay limit of 2 on a ring of four, node 3 records both direct paths from node 1, and
    /// a path that went round the ring once more.
    #[test]
    fn records_paths_from_origin() {
        let mut network = TestNetwork::ring(4);
        let now = network.now();
        network.node(1).send(now, b"banana", 2).unwrap();
        network.run(SHORT_WAIT);
        let query = MessageQuery { which: Which::All, last: None, after: None };
        let page = network.node(3).messages(&query);
        let paths: Vec<Vec<u32>> = page.messages[0]
            .paths
            .iter()
            .map(|path| path.path.iter().map(|node| node.unwrap().0).collect())
            .collect();
        assert!(paths.contains(&vec![1, 2, 3]) && paths.contains(&vec![1, 4, 3]), "{paths:?}");
        assert!(paths.contains(&vec![1, 2, 3, 4, 1, 2, 3]), "{paths:?}");
        assert_eq!(network.count(|c| c.rumors_sent), 2 * 4 * 2);
    }

    /// `receive_alone` sends the copies of a new message before the flush reports its delivery.
    #[test]
    fn fast_path_relays_before_delivery() {
        let mut network = TestNetwork::ring(3);
        network.run(SHORT_WAIT);
        let now = network.now();
        // Returns the receivers of node 2's immediate copies and of its flush, and the event count.
        let mut relayed = |from: u32, sequence| {
            let (id, path) = (MessageId::new(from, 1, sequence), [from as u8]);
            let (sent_at, payload) = (now.wall, &b"banana"[..]);
            let rumor = Rumor {
                id,
                sent_at,
                relays: 2,
                repaired: false,
                hops: 1,
                path: &path,
                payload,
                annotation: &[],
            };
            let bytes = network.sealed(2, from, &[Frame::Rumor(rumor)]);
            let (mut out, mut at_once) = (Outputs::default(), vec![]);
            network.node(2).receive_alone(now, addr(from).addr, &bytes, &mut out, &mut |out| {
                at_once.extend(out.datagrams().map(|(to, _)| number_of(to)));
                assert!(out.events.is_empty(), "relaying precedes delivery");
                out.clear_datagrams();
            });
            assert!(out.events.is_empty() && out.datagrams().next().is_none());
            network.node(2).flush(&mut out);
            let later: Vec<u32> = out.datagrams().map(|(to, _)| number_of(to)).collect();
            (at_once, later, out.events.len())
        };
        assert_eq!(relayed(1, 1), (vec![3], vec![], 1));
        assert_eq!(relayed(1, 1), (vec![], vec![3], 0), "duplicates wait for the flush");
        assert_eq!(relayed(3, 1), (vec![1], vec![], 1));
        assert_eq!((network.stored_count(1), network.stored_count(2)), (0, 2));
    }

    #[test]
    fn invalid_send_changes_nothing() {
        let mut network = TestNetwork::ring(3);
        let now = network.now();
        let long = "x".repeat((4 << 20) + 1);
        let node = network.node(1);
        assert_eq!(node.send(now, b"", 1), Err(Refused::Empty));
        assert_eq!(node.send(now, b"x", 0), Err(Refused::Relays { relays: 0 }));
        assert_eq!(node.send(now, b"x", 17), Err(Refused::Relays { relays: 17 }));
        let refused = Refused::TooLong { bytes: (4 << 20) + 1, bytes_max: 4 << 20 };
        assert_eq!(node.send(now, long.as_bytes(), 1), Err(refused));
        assert_eq!(node.status().counters.limit_text_refused, 1);
        assert_eq!(network.send(1, "x").sequence, 1);
    }

    /// A payload of 60,000 bytes and a path of 5 KB arrive at node 2. It shortens the path, and the
    /// message still reaches node 1.
    #[test]
    fn largest_payload_truncates_longest_path() {
        let mut network = TestNetwork::ring(3);
        network.send(1, &"x".repeat(60_000));
        network.run(SHORT_WAIT);
        assert_eq!((network.stored_count(2), network.stored_count(3)), (1, 1));

        // A path of 1,024 hops, each node 65,536 in its five-byte encoding.
        let path: Vec<u8> = std::iter::repeat_n([252, 0, 0, 1, 0], 1_024).flatten().collect();
        let text = "x".repeat(60_000);
        let rumor = Rumor {
            id: MessageId::new(65_536, 1, 1),
            sent_at: network.now().wall,
            relays: 1,
            repaired: false,
            hops: 1_024,
            path: &path,
            payload: text.as_bytes(),
            annotation: &[],
        };
        network.feed(2, 3, &[]);
        let mut path = path.clone();
        crate::datagram::path::push(&mut path, NodeId(3));
        network.feed(2, 3, &[Frame::Rumor(Rumor { hops: 1_025, path: &path, ..rumor })]);
        network.run(SHORT_WAIT);
        assert_eq!(network.stored_count(1), 2);
        assert_eq!(network.node(1).status().counters.send_errors, 0);
        assert!(network.count(|c| c.limit_paths_cut) > 0);
    }

    #[test]
    fn evicted_message_is_not_redelivered() {
        let mut network =
            TestNetwork::with(2, &[(1, 2)], |config| config.limits_mut().messages_max = 2);
        for text in ["a", "b", "c"] {
            network.send(1, text);
        }
        network.run(Duration::from_secs(5));
        assert_eq!((network.stored_count(1), network.stored_count(2)), (2, 2));
        assert_eq!(network.count_events(|_, event| matches!(event, Event::Delivered { .. })), 3);
    }

    /// Takes the output of a flush: the frames by receiver, and the events.
    fn take_output(out: &mut Outputs) -> (BTreeMap<u32, String>, Vec<Event>) {
        let mut frames: BTreeMap<u32, String> = BTreeMap::new();
        for (to, bytes) in out.datagrams() {
            let (_, seen) = inspect::parse(bytes).unwrap();
            let text = frames.entry(number_of(to)).or_default();
            seen.iter().for_each(|frame| *text += &format!("{frame:?} "));
        }
        let events = std::mem::take(&mut out.events);
        out.clear();
        (frames, events)
    }

    proptest! {
        /// Feeds the same datagrams to node 2 of two equal networks, through `receive` in one and
        /// through `receive_alone` in the other. The outputs may differ only in how frames are
        /// packed into datagrams.
        #[test]
        fn fast_path_matches_general_path(
            emits_messages in any::<bool>(),
            steps in prop::collection::vec(
                (any::<bool>(), 1u64..5, 1u8..4, any::<bool>(), 0u64..40, any::<bool>()), 1..40),
        ) {
            let mut networks = [TestNetwork::ring(3), TestNetwork::ring(3)];
            for network in &mut networks {
                network.run(SHORT_WAIT);
                network.node(2).tell_messages(emits_messages);
            }
            for (from_first, sequence, relays, is_alone, wait, ticks) in steps {
                let from = if from_first { 1 } else { 3 };
                let path = [from as u8];
                let rumor = Frame::Rumor(Rumor {
                    id: MessageId::new(from, 1, sequence),
                    sent_at: Wall(1),
                    relays,
                    repaired: false,
                    hops: 1,
                    path: &path,
                    payload: b"banana", annotation: &[] });
                let more = Frame::Have(vec![]);
                let frames = if is_alone { vec![rumor] } else { vec![rumor, more] };
                let [general, fast] = &mut networks;
                let bytes = general.sealed(2, from, &frames);
                assert_eq!(fast.sealed(2, from, &frames), bytes);
                general.now = general.now + Duration::from_millis(wait);
                let now = general.now();
                let (mut out, from) = (Outputs::default(), addr(from).addr);
                general.node(2).receive(now, from, &bytes);
                if ticks {
                    general.node(2).tick(now);
                }
                general.node(2).flush(&mut out);
                let expected = take_output(&mut out);
                fast.node(2).receive_alone(now, from, &bytes, &mut out, &mut |_| ());
                if ticks {
                    fast.node(2).tick(now);
                }
                fast.node(2).flush(&mut out);
                prop_assert_eq!(take_output(&mut out), expected);
            }
            let [general, fast] = networks.map(|mut network| network.node(2).status());
            prop_assert_eq!(general.messages, fast.messages);
            prop_assert_eq!(general.unread, fast.unread);
            prop_assert_eq!(general.retained_bytes, fast.retained_bytes);
            prop_assert_eq!(general.peers, fast.peers);
            prop_assert_eq!(general.counters.rumors_sent, fast.counters.rumors_sent);
            prop_assert_eq!(general.counters.rumors_duplicate, fast.counters.rumors_duplicate);
        }
    }
}
