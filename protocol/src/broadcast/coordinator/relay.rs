//! The relay path: from an incoming copy or a new payload to the outgoing copies.
//!
//! In a flood, no timer or round delays this path. Recovery's bookkeeping happens after the copies
//! are in the outbox. Each step handles a [`run`]: consecutive messages of one sender that take the
//! same links. A run is often only one message.
//!
//! A message's *relay limit* (`relays`) is the most copies that a flood sends on one link. A *bare*
//! copy has no payload. A node that is *catching up* is fetching many old messages, and does not
//! relay them.

use std::mem::take;
use std::ops::Range;
use std::time::Duration;

use copier::{Components, Copier, SendStats};
use run::{RUN_MAX, Run};
use smallvec::SmallVec;

use super::Broadcast;
use super::strategy_driver::{Cause, context};
use super::transmit::LATE_AFTER;
use crate::broadcast::copies::{Copies, LinkCopies};
use crate::broadcast::receive_window::ReceiveWindow;
use crate::broadcast::recovery::Recovery;
use crate::broadcast::store::{self, Arrival, Lookup, Record, SentCopies, Slot, Store};
use crate::broadcast::strategy::{CopyKind, Message, Output};
use crate::datagram::annotation::{Annotation, Retain};
use crate::datagram::frame::Rumor;
use crate::datagram::outbox::FRAME_BYTES_MAX;
use crate::datagram::transfer::CHUNK_BYTES;
use crate::effects::Effects;
use crate::effects::payload_pool::SHARED_BYTES_MIN;
use crate::ids::link::{LinkId, Sender};
use crate::ids::set::IdRange;
use crate::ids::{MessageId, NodeId};
use crate::report::Event;

pub(super) mod copier;
pub(crate) mod run;

/// After a message that was repaired upstream, this many copies use the short probe timeout.
const WATCHED_AFTER_REPAIR: u8 = 16;

/// Duplicates form a run only if their messages have used at most this many links. Comparing more
/// would make a hub quadratic.
const COMPARED_LINKS_MAX: usize = 32;
/// A run of this node's own messages takes at most 1/1,024 of the retained bytes, which is the size
/// of the smallest send window. The limit is needed because the window is checked only once per
/// run.
const OWN_RUN_DIVISOR: u64 = 1_024;

/// Sends the copies in the outbox immediately.
pub(crate) type SendNow<'a> = &'a mut dyn FnMut(&mut Effects);

impl Broadcast {
    /// Broadcasts `payload`, and as many of the payloads in `more` as form a run with it. Returns
    /// the ids of the accepted messages; see [`Node::send`](crate::Node::send).
    pub(crate) fn send(
        &mut self,
        fx: &mut Effects,
        (topic, retain): (&str, Retain),
        (payload, more): (&[u8], &[Vec<u8>]),
        relays: u8,
    ) -> IdRange {
        let id = self.next_id(fx);
        let (sent_at, repaired, hops) = (fx.wall, false, 0);
        let lead_ns = self.stamps.next(fx.now()) - sent_at.0;
        let annotation = &Annotation { lead_ns, topic }.encode_with(retain);
        let first = Rumor { id, sent_at, relays, repaired, hops, path: &[], payload, annotation };
        let limits = &fx.config.limits;
        let own_run_max = limits.retained_bytes_max as u64
            / (OWN_RUN_DIVISOR * store::in_flight_bytes(FRAME_BYTES_MAX));
        let mut run = Run::new();
        run.push(first);
        for (offset, payload) in (1..own_run_max.min(RUN_MAX as u64)).zip(more) {
            let id = MessageId { sequence: id.sequence + offset, ..id };
            let next = Rumor { id, payload, ..first };
            if !self.extends_run(fx, &run[run.len() - 1], &next) {
                break;
            }
            run.push(next);
        }
        // Copies go into the outbox first; the records then note the links that they took.
        let (from, backfilling) = (None, false);
        let (copies, stats) = self.relay_first(fx, self.new_prefix(&run), from, backfilling);
        let run = &run[..stats.messages()];
        // `next_id` has counted the first message.
        self.sequence += run.len() as u64 - 1;
        fx.counters.accepted += run.len() as u64;
        fx.counters.delivered += run.len() as u64;
        for &Rumor { id, payload, .. } in run {
            // Only this node's own messages use up the window; see `send_window`.
            self.flow.window.on_accepted(store::in_flight_bytes(payload.len()));
            self.holders.on_accepted(id);
            if self.emits_messages {
                fx.events.push(Event::Accepted { id, payload: payload.into() });
            }
        }
        self.record(fx, run, copies, &stats);
        self.anti_entropy.on_relayed(fx, &self.links, &self.strategy, run::ids(run));
        self.evict(fx);
        run::ids(run)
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

    /// Handles the copies that a peer has sent one after the other.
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

    /// Handles one copy of a message from a peer, and relays it.
    ///
    /// Only the first copy is delivered. A duplicate within the message's relay limit has its path
    /// recorded, and is relayed on the links that are still below that limit. A node thus learns
    /// several paths, at a bounded cost per link. Copies are matched by id, never by bytes, because
    /// one number has several encodings.
    ///
    /// With `send_now`, the copies of a new message are sent before it is recorded.
    pub(crate) fn on_rumor(
        &mut self,
        fx: &mut Effects,
        from: Sender,
        rumor: &Rumor<'_>,
        send_now: Option<SendNow<'_>>,
    ) {
        self.on_run(fx, from, std::slice::from_ref(rumor), send_now);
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
        self.links.note_link_id(from.link);
        let link = self.links.counting_link(from);
        // The sender awaits an acknowledgement only over a real link. `link` differs from
        // `from.link` if copies are counted under virtual links, between non-neighbours.
        let is_awaited = fx.config.spreading.repair && link == from.link;
        // Normally the copy that this node relays back to the sender serves as the acknowledgement.
        // An explicit one is needed if no copy goes back, or if it has to wait in a queue.
        let is_explicit = !self.recovery.acks.are_implicit
            || !fx.is_relaying
            || self.transport.has_backlog(from.node);
        // A bare copy of an unknown message is not acknowledged, because the payload is missing.
        let has_payload = || !rumor.payload.is_empty() || self.store.knows(rumor.id);
        let mut needs_ack = is_awaited && is_explicit && has_payload();
        let count = match self.store.find(rumor.id) {
            Lookup::Held(slot) => {
                // During a catch-up, the flood's late copies relay nothing that the first did not.
                let is_withheld = self.recovery.acks.are_implicit
                    && self.recovery.repair.is_backfilling()
                    && self.store.at(slot).is_some_and(|it| {
                        it.copies_sent == 0 && it.first_copy().age() > LATE_AFTER
                    });
                needs_ack |= is_awaited && is_withheld;
                let count = self.on_duplicates(fx, run, slot, link, is_withheld);
                fx.counters.rumors_duplicate += count as u64;
                if is_awaited {
                    self.on_crossing(fx, from.node, &run[..count]);
                }
                self.evict(fx);
                count
            }
            // An evicted or refused message is neither stored again nor relayed.
            Lookup::Gone => {
                // The sender has fetched it late, and holds up the network until it gets an answer.
                needs_ack |= is_awaited && rumor.repaired;
                fx.counters.rumors_duplicate += 1;
                self.run_strategy(fx, Cause::Response, |strategy, cx| {
                    strategy.on_stale_copy(cx, rumor.id, link);
                });
                1
            }
            Lookup::Unknown if rumor.payload.is_empty() => {
                if !self.strategy.handlers.is_coming(rumor.id, link, fx.now) {
                    self.fetch_payload(fx, from.node, rumor.id);
                }
                1
            }
            Lookup::Unknown if rumor.repaired && self.exceeds_window(fx, rumor) => {
                self.recovery.repair.postpone(&fx.config.limits, from.node, rumor);
                needs_ack = false;
                1
            }
            Lookup::Unknown => self.on_new(fx, (from, link), run, send_now),
        };
        fx.counters.rumors_received += count as u64;
        if needs_ack {
            run[..count].iter().for_each(|rumor| self.recovery.acks.queue(from.node, rumor.id));
        }
        count
    }

    /// Relays and delivers the new messages at the start of a run. `link` is the link under which
    /// the copies of `from` are counted. Returns how many it has handled.
    fn on_new(
        &mut self,
        fx: &mut Effects,
        (from, link): (Sender, LinkId),
        run: &[Rumor<'_>],
        send_now: Option<SendNow<'_>>,
    ) -> usize {
        let (rumor, mut count) = (&run[0], 1);
        // The message was lost upstream, so use the short probe timeout for the next copies.
        if rumor.repaired {
            self.links.watched = self.links.watched.max(WATCHED_AFTER_REPAIR);
        }
        // If repair had requested the message, complete that request.
        let request = self.recovery.repair.on_message(fx, &self.store, &self.links, from, rumor);
        // Children count on their parent for all but the history from before its start.
        let backfilling = request == Some(true)
            && !(self.strategy.handlers.has_one_parent() && rumor.age() < fx.running_time());
        self.cancel_download(rumor.id);
        if self.store.accepts_again(rumor.id) {
            // Only the value is needed. The message has been delivered, or reported as a gap.
            if self.store.is_new_value(rumor) {
                let is_backfilling = true;
                let (copies, stats) = self.relay_first(fx, &run[..1], Some(link), is_backfilling);
                self.record(fx, &run[..1], copies, &stats);
                self.evict(fx);
            }
        } else if self.may_keep(fx, from, rumor, rumor.payload.len()) {
            // Only the first message went through `may_keep`. The next ones need just the checks
            // below, because they are small, and state the same age.
            let continues_run = |next: &&Rumor<'_>| {
                request.is_none()
                    && !next.repaired
                    && !self.recovery.repair.wanted.contains_key(&next.id)
                    && !self.store.ledger.is_behind_horizon(next.id.origin, next.stamp())
            };
            let run = self.new_prefix(run);
            let followers = run[1..].iter().take_while(continues_run).count();
            let run = &run[..=followers];
            let (copies, stats) = self.relay_first(fx, run, Some(link), backfilling);
            if let Some(send_now) = send_now {
                send_now(fx);
            }
            count = stats.messages();
            run[1..count].iter().for_each(|next| self.cancel_download(next.id));
            self.record(fx, &run[..count], copies, &stats);
            self.deliver(fx, from.node, &run[..count], backfilling);
        }
        count
    }

    /// Requests a message whose copy came without the payload. That happens if the path is
    /// full, or this node is catching up or had the message before a restart.
    fn fetch_payload(&mut self, fx: &mut Effects, from: NodeId, id: MessageId) {
        let Self { store, recovery, .. } = self;
        if !fx.config.spreading.repair {
            store.ledger.expect(fx.now, &[IdRange::one(id)]);
        } else {
            recovery.repair.add_offers(fx, store, from, &[IdRange::one(id)]);
            if let Some(source) = recovery.repair.sources.get_mut(&from) {
                source.announces = recovery.acks.are_implicit;
            }
        }
    }

    /// Returns whether a reply is longer than its request presumed, and so lies beyond the window.
    fn exceeds_window(&self, fx: &Effects, rumor: &Rumor<'_>) -> bool {
        let Self { store, recovery: Recovery { repair, .. }, downloads, .. } = self;
        let reserved = repair.wanted.get(&rumor.id).and_then(|wanted| wanted.reserved_bytes);
        let limits = &fx.config.limits;
        let window = ReceiveWindow { limits, store, repair, downloads: downloads.as_deref() };
        reserved.is_some_and(|bytes| bytes < rumor.payload.len())
            && !store.is_arriving(rumor.id)
            && window.room(rumor.id, rumor.payload.len()) == 0
    }

    /// Returns whether a new message with a payload of `bytes` may be stored. If not, it is refused.
    pub(super) fn may_keep(
        &mut self,
        fx: &mut Effects,
        from: Sender,
        rumor: &Rumor<'_>,
        bytes: usize,
    ) -> bool {
        let is_behind_horizon = self.store.ledger.is_behind_horizon(rumor.id.origin, rumor.stamp());
        // Expiry is in arrival order, so an expired message would otherwise stay stored until the
        // younger ones that arrived before it have expired.
        let is_expired = self.retention_age().is_some_and(|age_max| rumor.age() > age_max);
        if bytes > fx.config.limits.message_bytes_max() {
            fx.counters.dropped_oversize += 1;
        } else if !(is_behind_horizon || is_expired) || self.store.is_new_value(rumor) {
            // A new value is never too old. Had it been stored before, it would not be new.
            return true;
        } else {
            fx.counters.messages_behind_horizon += u64::from(is_behind_horizon);
        }
        if is_behind_horizon && fx.config.spreading.repair && self.links.get(from.link).is_some() {
            // Acknowledge the message now. By the time of the peer's next probe, this node may have
            // forgotten the id again, and would request the message once more.
            self.recovery.acks.queue(from.node, rumor.id);
        }
        self.stamps.observe(fx.now, rumor.stamp());
        self.store.refuse(fx.now, rumor);
        if is_behind_horizon {
            self.give_up_before(rumor.id);
        }
        self.evict(fx);
        false
    }

    /// Delivers messages that have just been recorded, and enforces the retention limits.
    fn deliver(&mut self, fx: &mut Effects, from: NodeId, run: &[Rumor<'_>], backfilling: bool) {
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
        // A message that is not relayed is not in transit to the neighbours.
        if !backfilling {
            self.anti_entropy.on_relayed(fx, &self.links, &self.strategy, run::ids(run));
        }
        self.evict(fx);
    }

    /// Stores a run with the state of the copies already sent.
    fn record(
        &mut self,
        fx: &mut Effects,
        run: &[Rumor<'_>],
        mut copies: Copies,
        stats: &SendStats,
    ) {
        let (received_at, arrived, newest_link) = (fx.wall, fx.now, self.links.newest);
        let slots = self.store.insert_run(run.iter().enumerate().map(|(index, rumor)| {
            let copies = if index + 1 < run.len() { copies.clone() } else { take(&mut copies) };
            let sent = SentCopies { copies, sent: stats.sent, bytes: stats.bytes[index] };
            (Arrival { rumor: *rumor, received_at, arrived, newest_link }, sent)
        }));
        if let Some(pool) = &mut fx.payloads {
            for (slot, rumor) in slots.clone().zip(run) {
                if rumor.payload.len() >= SHARED_BYTES_MIN {
                    let shared = pool.share(rumor.id, rumor.payload);
                    self.store.update_at(Slot(slot), |record| record.share_payload(shared));
                }
            }
        }
        // A node that has fallen behind must still hold senders for the nodes behind it. That does
        // not apply to the history from before its start.
        let is_backlog = stats.sent == 0
            && self.recovery.repair.is_backfilling()
            && run[0].age() < fx.running_time();
        let Self { store, links, flow, recovery, .. } = self;
        recovery.on_stored(fx, store, links, flow, slots, is_backlog);
    }

    /// Relays the start of a run of new messages, before they are stored. `from` is `None` for this
    /// node's own messages. Returns the per-link state for their records, and the statistics, which
    /// also say how many messages were handled.
    fn relay_first(
        &mut self,
        fx: &mut Effects,
        run: &[Rumor<'_>],
        from: Option<LinkId>,
        backfilling: bool,
    ) -> (Copies, SendStats) {
        let Self { store, links, strategy, signals, transport, recovery, .. } = self;
        let (rumor, mut copies, mut output) = (&run[0], Copies::default(), Output::default());
        // One allocation at most, however many links there are.
        copies.reserve(links.len());
        if let Some(from) = from {
            copies.on(from).on_received(rumor.relays);
        }
        // A node that is catching up relays nothing. Its neighbours rely on summaries instead.
        if backfilling || !fx.may_forward(rumor.id) {
            return (copies, SendStats::none(run.len()));
        }
        let content = (rumor.id, rumor.payload.len(), rumor.relays);
        let message =
            Message::new(content, (rumor.hops, Duration::ZERO), &copies, (links, links.newest));
        let cx = &mut context(fx, links, store, Some(rumor.id), &mut output);
        match from {
            None => strategy.handlers.on_publish(cx, &message),
            Some(from) => strategy.handlers.on_copy(cx, &message, from, CopyKind::First),
        }
        output.remove_repeats();
        let components = Components { links, transport, signals, acks: &mut recovery.acks };
        let actions = output.subject.iter().copied();
        let stats = Copier::execute(fx, run, components, actions, &mut copies, |_| ());
        if !output.is_only_about_subject() {
            self.execute(fx, Cause::Initiative, &mut output);
        }
        (copies, stats)
    }

    /// Records the duplicates at the start of a run, and relays them if the strategy decides to.
    /// The first duplicate belongs to the message in `slot`. Returns how many it has handled.
    fn on_duplicates(
        &mut self,
        fx: &mut Effects,
        run: &[Rumor<'_>],
        slot: Slot,
        from: LinkId,
        is_withheld: bool,
    ) -> usize {
        let Self { store, links, strategy, signals, transport, recovery, .. } = self;
        let (rumor, Some(record)) = (&run[0], store.at(slot)) else { return 1 };
        // Use the relay limit of the first copy, because a duplicate may claim another.
        let (sent_on_link, received) =
            record.copies.get(from).map_or((0, 0), |copies| (copies.sent, copies.received));
        let (within_limit, is_link_full) =
            (received < record.relays, sent_on_link >= record.relays);
        // Links created after the message arrived get it only by repair. A `newest_link` of `NONE`
        // means that every link has reached the relay limit (see `is_exhausted` below). That is
        // certain only in a flood, so any other strategy may use all current links.
        let is_newest_link_unknown =
            record.newest_link == LinkId::NONE && !recovery.acks.are_implicit;
        let newest = if is_newest_link_unknown { links.newest } else { record.newest_link };
        let content = (record.id, record.payload().len(), record.relays);
        let arrival = (rumor.hops, fx.now.since(record.arrived));
        let message = Message::new(content, arrival, &record.copies, (links, newest));
        let mut output = Output::default();
        let kind = if within_limit { CopyKind::Duplicate } else { CopyKind::Excess };
        let cx = &mut context(fx, links, store, Some(record.id), &mut output);
        strategy.handlers.on_copy(cx, &message, from, kind);
        output.remove_repeats();

        let acknowledges_our_copy = record.awaits_ack_from(from);
        // A transfer's time, even for one chunk, does not predict the RTT of short messages.
        let is_short = record.payload().len() <= CHUNK_BYTES && !store.is_arriving(rumor.id);
        let is_timed = is_short && record.is_timing_sample(from, rumor.repaired);
        let timed_since = is_timed.then_some(record.arrived);
        let run = &run[..=followers_in_same_state(store, slot, run)];

        // All records of the run have the same per-link state. Take it out of the first record,
        // update it once, and write it back to every record below.
        let copies = store.update_at(slot, |record| {
            record.copies.on(from).on_received(record.relays);
            take(&mut record.copies)
        });
        let mut copies = copies.unwrap_or_default();
        // The links that get their first copy of these messages.
        let mut first_links = SmallVec::<[LinkId; 4]>::new();
        let stats = if output.subject.is_empty() || is_withheld {
            SendStats::none(run.len())
        } else {
            // Rebuild the run with the stored payloads. It ends early if they are too large for a
            // run, or if their annotations differ.
            let mut with_payloads = Run::new();
            for (rumor, record) in run.iter().zip(store.messages.iter_from(slot)) {
                // The duplicate may be bare, so take the content from the first copy.
                let Rumor { payload, sent_at, annotation, .. } = record.first_copy();
                let next = Rumor { payload, sent_at, annotation, ..*rumor };
                if with_payloads
                    .last()
                    .is_some_and(|last| !run::continues(last, &next, &fx.config.limits))
                {
                    break;
                }
                with_payloads.push(next);
            }
            let components = Components { links, transport, signals, acks: &mut recovery.acks };
            let actions = output.subject.iter().copied();
            // A first copy on a link is rare here, but happens if a catch-up suppressed the relay.
            Copier::execute(fx, &with_payloads, components, actions, &mut copies, |link| {
                first_links.push(link)
            })
        };
        // A flood relays a duplicate on every other link that is below the relay limit. If it sent
        // nothing and the incoming link is full too, every link has reached the limit, so later
        // duplicates can skip the scan of links. That matters for a hub, which gets a duplicate
        // from each neighbour.
        let is_exhausted = within_limit && stats.sent == 0 && is_link_full;
        let (count, paths_max, mut bytes) = (stats.messages(), fx.config.limits.paths_max, 0);
        // Go backwards, so that the first record can take `copies` once the others have cloned it.
        for index in (0..count).rev() {
            store.update_at(Slot(slot.0 + index as u64), |record| {
                match index {
                    0 => record.copies = take(&mut copies),
                    _ => record.copies.clone_from(&copies),
                }
                if is_exhausted {
                    record.newest_link = LinkId::NONE;
                }
                if !first_links.is_empty() {
                    record.copied = fx.now;
                }
                record.copies_sent = record.copies_sent.saturating_add(stats.sent);
                record.bytes_sent += stats.bytes[index];
                let is_path_kept =
                    record.on_duplicate(within_limit, rumor.hops, rumor.path, paths_max);
                fx.counters.limit_paths_dropped += u64::from(!is_path_kept);
                bytes += record.in_flight_bytes();
            });
        }
        // Only a flood returns copies without a delay of its own, so only it gives RTT samples.
        if let Some(timed_since) = timed_since.filter(|_| self.recovery.acks.are_implicit) {
            self.links.on_ack_rtt(from, fx.now, fx.now.since(timed_since));
        }
        if acknowledges_our_copy {
            self.recovery.probes.on_acked(&mut self.links, from, count as u32, bytes);
            // The copy of a large message may have arrived long before its payload was complete.
            if is_short {
                self.links.on_progress(from, fx.now);
            }
        }
        self.on_first_copies(fx, slot.0..slot.0 + count as u64, &mut first_links);
        if !output.is_only_about_subject() {
            self.execute(fx, Cause::Initiative, &mut output);
        }
        count
    }

    /// Puts a stored run in flight on `first_links`, which have just taken their first copy of it.
    pub(super) fn on_first_copies(
        &mut self,
        fx: &Effects,
        slots: Range<u64>,
        first_links: &mut [LinkId],
    ) {
        if !first_links.is_empty() {
            first_links.sort_unstable();
            let is_first = |copies: &LinkCopies| first_links.binary_search(&copies.link).is_ok();
            self.recovery.probes.on_copies_sent(fx, &self.store, &mut self.links, slots, is_first);
        }
    }

    /// Evicts the oldest messages until all limits hold.
    pub(super) fn evict(&mut self, fx: &mut Effects) {
        self.flow.evict(fx, &mut self.store, &mut self.links);
    }
}

/// Returns how many of the messages after the first one of a run are stored directly after `slot`,
/// with the same relay limit and per-link state as the message in `slot`.
fn followers_in_same_state(store: &Store, slot: Slot, run: &[Rumor<'_>]) -> usize {
    let ([_, later @ ..], Some(first)) = (run, store.at(slot)) else { return 0 };
    if later.is_empty() || first.copies.iter().len() > COMPARED_LINKS_MAX {
        return 0;
    }
    let is_alike = |(rumor, record): &(&Rumor<'_>, &Record)| {
        record.id == rumor.id
            && (record.relays, record.newest_link) == (first.relays, first.newest_link)
            && record.copies == first.copies
    };
    later.iter().zip(store.messages.iter_from(Slot(slot.0 + 1))).take_while(is_alike).count()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::time::Duration;

    use proptest::prelude::*;

    use super::*;
    use crate::datagram::frame::Frame;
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
