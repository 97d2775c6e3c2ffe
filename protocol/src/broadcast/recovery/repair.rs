//! Repair: requests the messages that this node is missing.
//!
//! Probes and anti-entropy reveal which peers hold a missing message. It is requested from one of
//! them at a time ([`Frame::Want`]), and arrives as a rumor that is marked as repaired. Each
//! flush requests the oldest that fit the [`ReceiveWindow`].
//!
//! A *source* is a peer that holds missing messages. Its *offers* are the ids that it holds and
//! that have not been requested yet. During a *backfill*, a node that is far behind does not relay
//! what it fetches.

use std::collections::BTreeMap;
use std::time::Duration;

use smallvec::SmallVec;
use source::Source;

use super::IDS_PER_FRAME_MAX;
use crate::broadcast::downloads::{self, Downloads};
use crate::broadcast::links::Links;
use crate::broadcast::receive_window::{ReceiveWindow, Requests, offer_wait};
use crate::broadcast::store::{Store, Usage};
use crate::config::Limits;
use crate::datagram::frame::{Frame, Rumor};
use crate::effects::Effects;
use crate::ids::link::Sender;
use crate::ids::set::{IdRange, IdSet};
use crate::ids::{MessageId, NodeId};
use crate::time::Monotonic;
use crate::time::timers::{Due, back_off};

mod patience;
mod source;

/// The requests that all sources share, however few replies arrive.
const WINDOW_MIN: usize = 32;
/// The most senders with a closed window that one source skips in a flush.
const SKIPPED_MAX: usize = 64;
/// The most interrupted fetches that close the window at a time.
const INTERRUPTED_MAX: usize = 16;
/// The most retries for one message. After that, only a later summary causes a new request.
const WANT_ATTEMPTS_MAX: u8 = 20;
/// Backoff does not lengthen a request timeout beyond this.
const WANT_WAIT_MAX: Duration = Duration::from_secs(2);
/// A source's queue of replies lengthens a request timeout by at most this.
const QUEUE_WAIT_MAX: Duration = Duration::from_secs(4);
/// A source that is no neighbour is dropped if it leaves a request unanswered for this long. Failure
/// detection does not watch it, and a request to it delays the report of a gap.
const NON_NEIGHBOUR_SILENCE_MAX: Duration = Duration::from_secs(20);
/// The request must also have been retried this often, so that one lost datagram drops no source.
const NON_NEIGHBOUR_RETRIES_MIN: u8 = 3;
/// The most outstanding requests examined for one [`Frame::Lacks`].
const SCANNED_PER_LACKS_MAX: usize = 65_536;
/// Marks a request that is assigned to no source. No node has this number.
const NO_SOURCE: NodeId = NodeId(0);
/// The resolution of request timers, which keeps a busy node from ticking too often.
const GRANULARITY: Duration = Duration::from_millis(1);
/// With this many messages missing, a node begins a backfill and does not relay what it
/// receives. Under heavy loss, a hundred or more messages in transit may be missing, so a lower
/// threshold would make every hop wait for a summary.
const BACKFILL_FROM: usize = 256;

/// The outstanding requests of a node, and the peers that can serve them.
#[derive(Debug, Default)]
pub(crate) struct Repair {
    /// The outstanding requests.
    pub(crate) wanted: BTreeMap<MessageId, Wanted>,
    /// The peers that messages are, or may be, requested from. Usually empty.
    pub(crate) sources: BTreeMap<NodeId, Source>,
    /// The next retry.
    pub(in crate::broadcast) timer: Due,
    /// Set when a non-neighbour supplied a missing message. The neighbours may then have evicted
    /// more messages that other nodes still hold.
    pub(crate) repaired_by_non_neighbour: bool,
    /// The requests and offers that were dropped since the last flush.
    pub(in crate::broadcast) abandoned: Vec<IdRange>,
    /// What was being fetched from sources that went away, and until when that closes the window.
    interrupted: Vec<(IdSet, Monotonic)>,
    /// Whether there are new offers, or the window may have opened.
    pub(in crate::broadcast) may_request: bool,
    /// The largest payload of the recent replies that came whole; 0 before the first.
    reply_bytes: u32,
    /// Whether the node is in a backfill, which lasts until nothing is missing.
    backfilling: bool,
}

/// The result of [`Repair::add_offers`].
#[derive(Clone, Copy, Debug, Default)]
pub(in crate::broadcast) struct Offered {
    /// Whether any of the ids is unknown.
    pub(in crate::broadcast) lacks_any: bool,
    /// Whether any of those cannot have been forgotten.
    pub(in crate::broadcast) has_missed_any: bool,
    /// The id from which on there was no room for the offers.
    pub(in crate::broadcast) postponed: Option<MessageId>,
}

/// Whether a message that has arrived was requested.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::broadcast) enum Requested {
    No,
    AsRepair,
    InBackfill,
}

/// An outstanding request for one message.
#[derive(Debug)]
pub(crate) struct Wanted {
    /// The peer that got the latest request, or [`NO_SOURCE`].
    pub(in crate::broadcast) asked: NodeId,
    /// When it was first requested.
    pub(in crate::broadcast) first_requested: Monotonic,
    /// When it was last requested.
    last_requested: Monotonic,
    /// When the request times out and is retried.
    retry_at: Monotonic,
    attempts: u8,
    /// Whether it has failed: the peer has answered a later request, or the download has no source.
    is_overtaken: bool,
    /// The payload for which the window had room; `None` once the reply has begun a download.
    pub(in crate::broadcast) reserved_bytes: Option<usize>,
    /// Other peers that have the message.
    other_sources: SmallVec<NodeId, 2>,
}

impl Wanted {
    fn new(now: Monotonic, asked: NodeId, retry_at: Monotonic, reserved_bytes: usize) -> Self {
        Self {
            asked,
            first_requested: now,
            last_requested: now,
            retry_at,
            attempts: 0,
            is_overtaken: false,
            reserved_bytes: Some(reserved_bytes),
            other_sources: SmallVec::new(),
        }
    }

    /// Frees the request's place at its source. That may have been removed and added again since.
    fn release(&mut self, sources: &mut BTreeMap<NodeId, Source>) {
        if let Some(peer) = sources.get_mut(&self.asked) {
            peer.asked = peer.asked.saturating_sub(1);
            peer.downloading =
                peer.downloading.saturating_sub(self.reserved_bytes.is_none().into());
        }
        // An older message may have been offered since, so a retry's reply must fit the window anew.
        self.reserved_bytes = Some(0);
    }

    /// Returns when the reply is overdue. A peer that keeps replying is working through its queue,
    /// and gets more time. But a message that holds back stored ones is worth a duplicate.
    fn reply_due(&self, peer: &Source, wait: Duration, holds_back_stored: bool) -> Monotonic {
        if holds_back_stored {
            return self.last_requested + wait * peer.timeout_factor().min(2);
        }
        let quiet_since = self.last_requested.max(peer.replied_at);
        quiet_since + (wait * peer.timeout_factor()).min(wait + QUEUE_WAIT_MAX)
    }

    /// Returns whether the source that was asked is not a neighbour and has stopped answering.
    fn awaits_silent_non_neighbour(
        &self,
        now: Monotonic,
        links: &Links,
        sources: &BTreeMap<NodeId, Source>,
    ) -> bool {
        let is_silent = |peer: &Source| {
            now.since(self.first_requested.max(peer.replied_at)) > NON_NEIGHBOUR_SILENCE_MAX
        };
        links.to(self.asked).is_none()
            && self.attempts >= NON_NEIGHBOUR_RETRIES_MIN
            && sources.get(&self.asked).is_some_and(is_silent)
    }

    fn restart_timeout(&mut self, fx: &Effects, links: &Links) {
        // The timeout depends on the source, and backs off with each attempt.
        let wait = request_timeout(fx, links, self.asked);
        self.last_requested = fx.now;
        self.retry_at = fx.now + back_off(wait, self.attempts).min(WANT_WAIT_MAX.max(wait));
    }

    /// Returns when to check this request again. Requests that expire close together share a tick.
    /// The granularity grows while they go unanswered, because retries take bandwidth from replies.
    fn next_check(&self, now: Monotonic) -> Monotonic {
        let granularity = (now.since(self.first_requested) / 16).clamp(GRANULARITY, WANT_WAIT_MAX);
        self.retry_at.max(now + granularity)
    }
}

impl Requests for Repair {
    fn first_from(&self, first: MessageId) -> Option<MessageId> {
        self.wanted.range(first..).next().map(|(id, _)| *id)
    }

    fn first_unrequested(&self, store: &Store, range: IdRange) -> Option<MessageId> {
        let offered = self.window_offers().filter_map(|offers| {
            let offers = offers.ids().common_with(range);
            offers.flat_map(|ids| store.known().missing_in(ids)).next()
        });
        offered.map(|ids| ids.first_id()).min()
    }

    fn expected(&self, limits: &Limits, range: IdRange, limit: u64) -> Usage {
        let offered = self.window_offers().map(|offers| {
            let offers = offers.ids().common_with(range).take(limit as usize);
            offers.map(|ids| ids.more + 1).sum::<u64>()
        });
        let offered = offered.max().unwrap_or(0).min(limit);
        let wanted = self.wanted.range(range.first_id()..);
        let wanted = wanted.take_while(|(id, _)| Some(**id) <= range.last_id());
        let unanswered = wanted.filter(|(_, wanted)| wanted.reserved_bytes.is_some());
        let count = offered + unanswered.take((limit - offered) as usize).count() as u64;
        Usage::estimate(count, self.reply_bytes(limits))
    }
}

impl Repair {
    /// Iterates over the offers that take room in the window.
    fn window_offers(&self) -> impl Iterator<Item = &IdSet> {
        let interrupted = self.interrupted.iter().map(|(ids, _)| ids);
        self.sources.values().map(|peer| &peer.offers).chain(interrupted)
    }

    /// Returns how many messages are known to exist but have not arrived.
    pub(crate) fn missing(&self) -> u64 {
        // Saturate, because a hostile member can offer enough ids to overflow the sum.
        let add_range = |sum: u64, range: IdRange| sum.saturating_add(range.more).saturating_add(1);
        // Peers mostly offer the same messages, so the longest offer counts, not their sum.
        let offers = self.sources.values().map(|peer| peer.offers.ids().iter());
        let offers = offers.map(|ranges| ranges.fold(0, add_range));
        offers.max().unwrap_or(0).saturating_add(self.wanted.len() as u64)
    }

    /// Returns the first ids in `range` that a trusted peer has offered, requested or not.
    pub(in crate::broadcast) fn first_offered(
        &self,
        store: &Store,
        range: IdRange,
        is_trusted: impl Fn(NodeId) -> bool,
    ) -> Option<IdRange> {
        let mut wanted = self.wanted.range(range.first_id()..=range.last_id()?);
        // A request is not repeated during the download, so it no longer shows who has the message.
        let wanted =
            wanted.find(|(id, wanted)| is_trusted(wanted.asked) && !store.is_arriving(**id));
        let sources = self
            .sources
            .iter()
            .filter(|(node, source)| !source.offers.is_empty() && is_trusted(**node));
        let offered =
            sources.filter_map(|(_, source)| source.offers.ids().common_with(range).next());
        offered.chain(wanted.map(|(id, _)| IdRange::one(*id))).min_by_key(|ids| ids.first)
    }

    /// Returns the payload that a reply is presumed to have.
    fn reply_bytes(&self, limits: &Limits) -> usize {
        if self.reply_bytes == 0 { limits.short_text_bytes_max } else { self.reply_bytes as usize }
    }

    /// Returns the ids that are on offer or requested.
    pub(crate) fn fetching(&self) -> impl Iterator<Item = IdRange> {
        let offers = self.sources.values().flat_map(|peer| peer.offers.ids().iter());
        offers.chain(self.wanted.keys().rev().copied().map(IdRange::one))
    }

    pub(in crate::broadcast) fn is_fetching(&self, id: MessageId) -> bool {
        self.wanted.contains_key(&id)
            || self.sources.values().any(|peer| peer.offers.ids().contains(id))
    }

    /// Iterates over the peers that have offered a message, and were not asked for it.
    pub(in crate::broadcast) fn other_holders(
        &self,
        id: MessageId,
    ) -> impl Iterator<Item = NodeId> {
        let noted = self.wanted.get(&id).map_or(&[][..], |wanted| &wanted.other_sources);
        self.sources
            .iter()
            .filter(move |(node, peer)| noted.contains(node) || peer.offers.ids().contains(id))
            .map(|(node, _)| *node)
    }

    /// Forgets a source. Returns whether `node` was one.
    pub(super) fn remove_source(&mut self, fx: &Effects, node: NodeId) -> bool {
        let Some(Source { mut offers, .. }) = self.sources.remove(&node) else { return false };
        self.abandoned.extend(offers.ids().iter());
        let requests = self.wanted.iter().filter(|(_, wanted)| wanted.asked == node);
        offers.extend(requests.map(|(id, _)| IdRange::one(*id)));
        self.on_interrupted(fx, offers);
        true
    }

    /// Keeps the room of messages whose source has gone, because it may be restarting.
    pub(in crate::broadcast) fn on_interrupted(&mut self, fx: &Effects, ids: IdSet) {
        if !ids.is_empty() && self.interrupted.len() < INTERRUPTED_MAX {
            let until = fx.now + offer_wait(fx);
            self.interrupted.push((ids, until));
            self.timer.at(until);
        }
    }

    /// Returns whether any request is open, or was abandoned since the last flush.
    pub(in crate::broadcast) fn is_waiting(&self) -> bool {
        !self.wanted.is_empty() || !self.abandoned.is_empty()
    }

    /// Returns whether `node` has offers or requests outstanding.
    pub(in crate::broadcast) fn is_fetching_from(&self, node: NodeId) -> bool {
        self.sources.get(&node).is_some_and(|peer| !peer.offers.is_empty() || peer.asked > 0)
    }

    /// Records which of `ranges` this node lacks. The work is bounded, however wide the ranges or
    /// fragmented the known ids.
    pub(in crate::broadcast) fn add_offers(
        &mut self,
        fx: &mut Effects,
        store: &Store,
        from: NodeId,
        ranges: &[IdRange],
    ) -> Offered {
        let limits = &fx.config.limits;
        let mut offered = Offered::default();

        let missing = ranges.iter().flat_map(|range| store.known().missing_in(*range));
        // Large messages that are being downloaded do not count as missing.
        let nothing_arriving = IdSet::default();
        let missing = missing
            .flat_map(|part| store.arriving().unwrap_or(&nothing_arriving).ids().missing_in(part));

        // Counted in ranges, not ids: a single forged range may name 2⁶⁴ − 1 ids.
        for (index, part) in missing.enumerate() {
            offered.lacks_any = true;
            offered.has_missed_any |= !store.ledger.may_have_forgotten(part.origin);
            if index == limits.ledger_max() || !self.add_offer(limits, from, part) {
                fx.counters.limit_ranges_refused += 1;
                offered.postponed = Some(part.first_id());
                break;
            }
        }

        offered
    }

    /// Records one offer, and returns whether there was room for it.
    pub(in crate::broadcast) fn add_offer(
        &mut self,
        limits: &Limits,
        from: NodeId,
        ids: IdRange,
    ) -> bool {
        let offers = &mut self.sources.entry(from).or_default().offers;
        let has_room = offers.ranges() < limits.ledger_max();
        offers.extend(has_room.then_some(ids));
        self.may_request = true;
        has_room
    }

    fn withdraw_offers(&mut self, limits: &Limits, from: NodeId, range: IdRange) {
        let Some(Source { offers, .. }) = self.sources.get_mut(&from) else { return };
        // Removing ids may split a range.
        if offers.ranges() < limits.ledger_max() {
            for ids in Vec::from_iter(offers.ids().common_with(range)).into_iter().rev() {
                offers.remove_range(ids);
                self.abandoned.push(ids);
                self.may_request = true;
            }
        }
    }

    /// Requests what the window allows from each source, and answers their probes.
    pub(in crate::broadcast) fn flush(
        &mut self,
        fx: &mut Effects,
        store: &Store,
        links: &Links,
        downloads: Option<&Downloads>,
    ) {
        let is_busy = |peer: &Source| peer.asked > 0 || !peer.offers.is_empty();
        let busy = self.sources.iter().filter(|(_, peer)| is_busy(peer));
        let busy = Vec::from_iter(busy.map(|(node, _)| *node));

        for &node in &busy {
            let count = match self.room_at(&fx.config.limits, downloads, node, busy.len()) {
                0 => self.make_room_for_front(store, node).map_or(0, |()| 1),
                count => count,
            };
            let ids = self.take_requests(fx, store, links, downloads, node, count);

            let peer = self.sources.entry(node).or_default();
            peer.announces &= !peer.offers.is_empty();
            peer.has_probed = false;
            if std::mem::take(&mut peer.is_owed_answer) && ids.is_empty() {
                // An empty answer shows that the link still works.
                fx.send(node, &Frame::Got(Vec::new()));
            }

            // A backfill lasts until nothing is missing, so that the last messages that a new node
            // fetches are not relayed either.
            self.backfilling |= !ids.is_empty()
                && peer.offers_at_least(BACKFILL_FROM.saturating_sub(self.wanted.len()));
            send_request(fx, node, ids);
        }

        // Everything on offer may already have arrived by other paths.
        self.backfilling &= !self.wanted.is_empty();
    }

    /// Returns how many more requests a peer may get, as one of `sources` that share the link.
    fn room_at(
        &self,
        limits: &Limits,
        downloads: Option<&Downloads>,
        node: NodeId,
        sources: usize,
    ) -> usize {
        let peer = &self.sources[&node];
        let mut limit = limits.request_max();
        if peer.downloading > 0 && downloads.is_some_and(Downloads::is_crowded) {
            limit = limit.min(downloads::RESERVED.div_ceil(sources));
        }
        let window = peer.replies.window().max(WINDOW_MIN.div_ceil(sources)).min(limit);
        let room = (window + peer.downloading).min(limit).saturating_sub(peer.asked);
        // Also bound the total, because requests can outlive the sources that they were sent to.
        let total_max = limits.wanted_per_peer_max.saturating_mul(limits.neighbours_max);
        // Request in batches, instead of once for each reply.
        if room * 4 < window { 0 } else { room.min(total_max.saturating_sub(self.wanted.len())) }
    }

    /// A peer's requests may all have become downloads, which wait for an older message that it has
    /// offered since. One of them then goes on without its request.
    fn make_room_for_front(&mut self, store: &Store, node: NodeId) -> Option<()> {
        let peer = self.sources.get_mut(&node).filter(|peer| peer.asked == peer.downloading)?;
        let offers = peer.offers.ids().iter().flat_map(|ids| store.known().missing_in(ids));
        let front = offers.take(SKIPPED_MAX).map(|ids| ids.first_id()).find(|id| {
            let first = self.wanted.range(MessageId { sequence: 0, ..*id }..).next();
            first.is_some_and(|(first, _)| first.origin == id.origin && first > id)
                && !store.is_arriving(*id)
        })?;
        peer.begin_turn(front.origin);
        let (&last, _) = self.wanted.iter().rfind(|(_, wanted)| wanted.asked == node)?;
        self.cancel(last);
        Some(())
    }

    /// Turns up to `count` of a peer's offers into requests.
    fn take_requests(
        &mut self,
        fx: &Effects,
        store: &Store,
        links: &Links,
        downloads: Option<&Downloads>,
        from: NodeId,
        count: usize,
    ) -> Vec<MessageId> {
        let limits = &fx.config.limits;
        let wait = request_timeout(fx, links, from);
        // On a lossy network, a repeated offer more likely indicates loss than a long RTT.
        let presumed_rtt = if links.has_recent_loss() { Duration::ZERO } else { wait / 2 };
        let rtt = fx.sessions.rtt(from).latest().unwrap_or(presumed_rtt);
        let now = fx.now;
        let retry_at = fx.now + wait;

        let mut requests = Vec::new();
        let bytes = self.reply_bytes(limits);
        // The room in each sender's window, and the id from which it counts.
        let mut rooms = BTreeMap::new();
        let mut skipped = 0;

        while requests.len() < count
            && skipped <= rooms.len().min(SKIPPED_MAX)
            && let Some(id) = self.sources[&from].next_offer()
        {
            // The message may have arrived by the flood since it was offered.
            let is_needless = store.knows(id) || store.is_arriving(id);
            let mut fits = true;
            if !is_needless && !self.wanted.contains_key(&id) {
                let window = ReceiveWindow::new(fx, store, self, downloads);
                let (first, room) = rooms.entry(id.origin).or_insert((0, 0));
                // Ids that nobody offers take no room, so look again at the end of it.
                if *first < id.sequence && id.sequence - *first >= *room {
                    *first = id.sequence;
                    *room = window.room(id, bytes);
                }
                let due = patience::request_at(store, id, (from, &self.sources[&from]), wait);
                let due = due.filter(|due| *due > now);
                due.into_iter().for_each(|due| self.timer.at(due));
                fits = *room > 0 && due.is_none();
            }

            let peer = self.sources.entry(from).or_default();
            if !fits {
                peer.end_turn(id.origin);
                skipped += 1;
                continue;
            }

            skipped = 0;
            peer.take_offer(id);
            if is_needless {
                continue;
            }

            if let Some(wanted) = self.wanted.get_mut(&id) {
                // A message is requested from one peer at a time. A repeated offer from that peer
                // means that the request or its reply was lost, unless the request and the offer
                // crossed, or the peer is still working through its queue. Both are ruled out after
                // a silence of one RTT, plus an eighth as a margin.
                let silence = now.since(wanted.last_requested.max(peer.replied_at));
                if wanted.asked == from && silence > rtt * peer.timeout_factor() * 9 / 8 {
                    wanted.last_requested = now;
                    wanted.retry_at = retry_at;
                    requests.push(id);
                } else if wanted.asked != from && !wanted.other_sources.contains(&from) {
                    wanted.other_sources.push(from);
                }
                continue;
            }

            // This is the first request for the message.
            self.wanted.insert(id, Wanted::new(now, from, retry_at, bytes));
            peer.asked += 1;
            requests.push(id);
        }

        if !requests.is_empty() {
            self.timer.at(retry_at);
        }
        requests
    }

    /// Requests a message of `bytes` ahead of the backlog that a peer offers. If there is no backlog,
    /// the message is probably in transit, and is not requested. Returns whether it was.
    pub(in crate::broadcast) fn request_now(
        &mut self,
        fx: &mut Effects,
        links: &Links,
        from: NodeId,
        id: MessageId,
        bytes: usize,
    ) -> bool {
        let Some(peer) = self.sources.get_mut(&from) else { return false };
        let has_backlog = !peer.offers.is_empty() || peer.downloading > 0;
        // The backlog keeps the link's window full, so allow a smallest window beyond it.
        let window = peer.replies.window().max(WINDOW_MIN) + WINDOW_MIN;
        let has_room = peer.asked < (peer.downloading + window).min(fx.config.limits.request_max());
        if !has_backlog || !has_room || self.wanted.contains_key(&id) {
            return false;
        }

        let retry_at = fx.now + request_timeout(fx, links, from);
        self.wanted.insert(id, Wanted::new(fx.now, from, retry_at, bytes));
        self.timer.at(retry_at);
        peer.asked += 1;
        send_request(fx, from, vec![id]);
        true
    }

    /// Notes that a download has begun, which answers any request for its message.
    pub(in crate::broadcast) fn on_download(&mut self, fx: &Effects, id: MessageId) {
        if let Some(wanted) = self.wanted.get_mut(&id)
            && wanted.reserved_bytes.take().is_some()
            && let Some(peer) = self.sources.get_mut(&wanted.asked)
        {
            peer.downloading += 1;
            peer.replies.on_arrival(fx.now, fx.sessions.likely_rtt(wanted.asked).smoothed(), 1);
            self.may_request = true;
        }
    }

    /// Notes that a download has lost its last source, so that its request closes no window for long.
    pub(in crate::broadcast) fn on_orphaned(&mut self, now: Monotonic, id: MessageId) {
        if let Some(wanted) = self.wanted.get_mut(&id) {
            wanted.retry_at = now;
            wanted.is_overtaken = true;
            self.timer.at(now);
        }
        self.may_request = true;
    }

    /// Completes the request for a message that has arrived, if there was one.
    pub(in crate::broadcast) fn on_message(
        &mut self,
        fx: &mut Effects,
        store: &Store,
        links: &Links,
        Sender { node: from, link }: Sender,
        rumor: &Rumor<'_>,
    ) -> Requested {
        // Any message may be the front of a window.
        self.may_request = true;
        let Some(mut wanted) = self.wanted.remove(&rumor.id) else { return Requested::No };
        fx.counters.repairs_received += u64::from(rumor.repaired);

        // A copy from another path says nothing about the requested peer.
        let is_answer = rumor.repaired && from == wanted.asked;
        // A message from behind the horizon (the ledger's summary of forgotten senders) was probably
        // received before and then forgotten. It is fetched again from each peer that holds it, so
        // it does not count as missing.
        let was_missing = !store.ledger.is_behind_horizon(rumor.id.origin, rumor.stamp());
        self.repaired_by_non_neighbour |= is_answer && was_missing && links.get(link).is_none();

        // A large message is fetched separately, so its arrival says nothing about other requests.
        let is_short_answer =
            is_answer && wanted.reserved_bytes.is_some() && !store.is_arriving(rumor.id);
        wanted.release(&mut self.sources);
        if let Some(peer) = self.sources.get_mut(&wanted.asked).filter(|_| is_short_answer) {
            let rtt = fx.sessions.likely_rtt(from).smoothed().unwrap_or_default();
            peer.replies.on_arrival(fx.now, Some(rtt), 1);
            peer.replied_at = fx.now;
            self.reply_bytes = (self.reply_bytes * 255 / 256).max(rumor.payload.len() as u32);

            let was_requested_once = wanted.first_requested == wanted.last_requested;
            // Replies arrive in request order, so earlier requests are presumed lost. Retry them
            // after a short reordering window.
            if was_requested_once && peer.answered < wanted.last_requested {
                peer.answered = wanted.last_requested;
                // An eighth of a round trip (RFC 9002, section 6.1.2).
                let retry_at = fx.now + (rtt / 8).max(GRANULARITY);
                let is_lost = |other: &&mut Wanted| {
                    other.asked == wanted.asked
                        && other.last_requested < wanted.last_requested
                        && !other.is_overtaken
                };
                for lost in self.wanted.values_mut().filter(is_lost) {
                    lost.retry_at = lost.retry_at.min(retry_at);
                    lost.is_overtaken = true;
                    self.timer.at(lost.retry_at);
                }
            }
        }

        if self.backfilling { Requested::InBackfill } else { Requested::AsRepair }
    }

    /// Drops the request for a message that this node refuses.
    pub(in crate::broadcast) fn cancel(&mut self, id: MessageId) {
        if let Some(mut wanted) = self.wanted.remove(&id) {
            wanted.release(&mut self.sources);
        }
        self.may_request = true;
    }

    /// Turns a reply for which the window has no room back into an offer.
    pub(in crate::broadcast) fn postpone(
        &mut self,
        limits: &Limits,
        from: NodeId,
        reply: &Rumor<'_>,
    ) {
        self.reply_bytes = self.reply_bytes.max(reply.payload.len() as u32);
        self.cancel(reply.id);
        self.add_offer(limits, from, IdRange::one(reply.id));
    }

    pub(in crate::broadcast) fn is_backfilling(&self) -> bool {
        self.backfilling
    }

    /// Retries the requests that have timed out, with another source if there is one.
    pub(in crate::broadcast) fn retry(&mut self, fx: &mut Effects, store: &Store, links: &Links) {
        let mut requests: BTreeMap<NodeId, Vec<MessageId>> = BTreeMap::new();
        self.interrupted.retain(|(_, until)| *until > fx.now);
        self.interrupted.iter().for_each(|(_, until)| self.timer.at(*until));

        let mut given_up = Vec::new();
        let mut previous_sender = None;
        // The source and time of a request that was probably lost as a whole.
        let mut lost = None;

        for (id, wanted) in &mut self.wanted {
            let is_senders_first = previous_sender.replace(id.origin) != Some(id.origin);
            if lost == Some((wanted.asked, wanted.last_requested)) && !store.is_arriving(*id) {
                wanted.retry_at = fx.now;
            } else if wanted.retry_at <= fx.now && store.is_arriving(*id) {
                // The message is being downloaded in chunks, so only check on it later.
                wanted.retry_at = fx.now + WANT_WAIT_MAX;
            } else if wanted.retry_at <= fx.now
                && !wanted.is_overtaken
                && let Some(peer) = self.sources.get(&wanted.asked)
            {
                let wait = request_timeout(fx, links, wanted.asked);
                let mut later = store.held().common_with(IdRange::starting_at(*id));
                let holds_back_stored = is_senders_first && later.next().is_some();
                let due = wanted.reply_due(peer, wait, holds_back_stored);
                if due <= fx.now && fx.now.since(peer.replied_at) >= wait {
                    lost = Some((wanted.asked, wanted.last_requested));
                }
                // By then, this message may be the one that holds back stored ones.
                wanted.retry_at = due.min(fx.now + wait);
            }

            if wanted.retry_at <= fx.now {
                if wanted.awaits_silent_non_neighbour(fx.now, links, &self.sources)
                    && let Some(source) = self.sources.remove(&wanted.asked)
                {
                    self.abandoned.extend(source.offers.ids().iter());
                }

                wanted.attempts += 1;
                wanted.is_overtaken = false;
                // Round robin: the source that was just asked moves to the end of the queue.
                let next = next_source(wanted, &mut self.sources, fx.config.limits.request_max());
                // Give up after the last attempt, or if no source can take another request now.
                let Some(next) = next.filter(|_| wanted.attempts <= WANT_ATTEMPTS_MAX) else {
                    given_up.push(*id);
                    continue;
                };

                wanted.asked = wanted.other_sources.remove(next);
                let peer = self.sources.entry(wanted.asked).or_default();
                peer.asked += 1;
                wanted.restart_timeout(fx, links);
                requests.entry(wanted.asked).or_default().push(*id);
            }

            self.timer.at(wanted.next_check(fx.now));
        }

        for id in given_up {
            self.give_up_request(&fx.config.limits, id);
        }

        for (node, ids) in requests {
            send_request(fx, node, ids);
        }
        self.may_request = true;
    }

    /// Drops a request that has no attempt or no source left.
    fn give_up_request(&mut self, limits: &Limits, id: MessageId) {
        let Some(wanted) = self.wanted.remove(&id) else { return };
        self.abandoned.push(IdRange::one(id));
        // If all its sources are at their request limit, request it once they have room.
        if wanted.attempts <= WANT_ATTEMPTS_MAX {
            for node in wanted.other_sources {
                self.add_offer(limits, node, IdRange::one(id));
            }
        }
    }

    /// Expires the requests to a removed source, so that the next tick sends them elsewhere.
    pub(super) fn expire_requests(&mut self, now: Monotonic, node: NodeId) {
        // The next tick skips this node, because it no longer has a source entry.
        for wanted in self.wanted.values_mut().filter(|wanted| wanted.asked == node) {
            wanted.retry_at = now;
        }
        self.timer.at(now);
    }

    /// Handles a peer's refusal of requests by trying other sources immediately. An offered message
    /// may have been evicted since, or be so recent that it may still arrive by another path.
    pub(in crate::broadcast) fn on_lacks(
        &mut self,
        fx: &mut Effects,
        store: &Store,
        links: &Links,
        from: NodeId,
        ranges: &[IdRange],
    ) {
        let mut refused = 0;
        let mut scan_budget = SCANNED_PER_LACKS_MAX;

        for range in ranges {
            let Some(last) = range.last_id() else { continue };
            self.withdraw_offers(&fx.config.limits, from, *range);
            for (_, wanted) in self.wanted.range_mut(range.first_id()..=last).take(scan_budget) {
                scan_budget -= 1;
                wanted.other_sources.retain(|node| *node != from);
                if wanted.asked == from {
                    wanted.release(&mut self.sources);
                    wanted.asked = NO_SOURCE;
                    wanted.retry_at = fx.now;
                    refused += 1;
                }
            }
        }

        if let Some(peer) = self.sources.get_mut(&from).filter(|_| refused > 0) {
            // Otherwise a peer that evicts under a stream could stay ahead of the requests.
            peer.replies.on_arrival(fx.now, fx.sessions.likely_rtt(from).smoothed(), refused);
            self.retry(fx, store, links);
        }
    }
}

/// Moves the source that was just asked to the end of `wanted.other_sources`, and returns the index
/// of the first source there that has room for a request. That may be the same source again.
fn next_source(
    wanted: &mut Wanted,
    sources: &mut BTreeMap<NodeId, Source>,
    asked_max: usize,
) -> Option<usize> {
    wanted.release(sources);
    wanted.other_sources.push(wanted.asked);
    // Drop the sources that have been removed.
    wanted.other_sources.retain(|node| sources.contains_key(node));
    let has_room = |node: &NodeId| sources.get(node).is_some_and(|peer| peer.asked < asked_max);
    wanted.other_sources.iter().position(has_room)
}

/// Requests `ids`, in as many frames as they need.
fn send_request(fx: &mut Effects, to: NodeId, ids: Vec<MessageId>) {
    for ids in ids.chunks(IDS_PER_FRAME_MAX) {
        fx.counters.wants_sent += 1;
        fx.send_timed(to, Frame::Want, ids.to_vec());
    }
}

/// Returns the request timeout. It is at least two RTTs, because the peer paces its replies.
fn request_timeout(fx: &Effects, links: &Links, node: NodeId) -> Duration {
    let rtt = fx.sessions.rtt(node).latest().unwrap_or_default();
    links.answer_timeout(fx, node).max(rtt * 2)
}

#[cfg(test)]
mod tests {
    use rand::rngs::Xoshiro256PlusPlus;
    use rand::{RngExt, SeedableRng};

    use super::*;
    use crate::Event;
    use crate::testing::network::TestNetwork;

    const SECOND: Duration = Duration::from_secs(1);

    fn is_rumor(frames: &[Frame<'_>]) -> bool {
        frames.iter().any(|frame| matches!(frame, Frame::Rumor(_)))
    }

    fn is_lacks(frame: &Frame<'_>) -> bool {
        matches!(frame, Frame::Lacks(_))
    }

    /// Node 2 loses most incoming datagrams for a minute. Its failed requests must not delay later
    /// retries: it has all messages within five seconds after the loss ends.
    #[test]
    #[ignore = "slow"]
    fn recovers_quickly_after_heavy_loss() {
        for (seed, lost) in [(1, 0.8), (2, 0.9), (3, 0.95)] {
            let mut network = TestNetwork::ring(3);
            network.run(SECOND);
            let mut rng = Xoshiro256PlusPlus::seed_from_u64(seed);
            network.filter = Box::new(move |_, to, _| to != 2 || !rng.random_bool(lost));
            for _ in 0..3_000 {
                network.send(1, "banana");
                network.run(SECOND / 50);
            }
            network.filter = Box::new(|_, _, _| true);
            let ended = network.now;
            while network.stored_count(2) < 3_000 {
                network.run(SECOND / 10);
                let took = network.now.since(ended);
                assert!(
                    took <= SECOND * 5,
                    "{lost} lost: {} after {took:?}",
                    network.stored_count(2)
                );
            }
            println!("{lost} lost: all after {:?}", network.now.since(ended));
        }
    }

    #[test]
    fn drops_stale_offers_immediately() {
        for offered in [2_000, 8_000] {
            let mut network = TestNetwork::with_links(3, &[(1, 2), (1, 3)]);
            network.run(SECOND);
            let ids = IdRange { more: offered - 1, ..IdRange::one(MessageId::new(9, 1, 1)) };
            // Node 2 offers all of `ids` but has none. Node 3 has the last 100.
            let held = IdRange { first: offered - 99, more: 99, ..ids };
            network.filter = Box::new(|_, _, _| false);
            network.preload(3, held);
            network.filter = Box::new(|_, _, _| true);
            network.feed(1, 2, &[Frame::Have(vec![ids])]);
            network.feed(1, 3, &[Frame::Have(vec![held])]);
            network.run(SECOND);
            assert_eq!((network.stored_count(1), network.node(1).status().missing), (100, 0));
        }
    }

    /// The window takes two messages, and node 2 has evicted all but 16 of those that it offered.
    #[test]
    fn one_refusal_withdraws_all_evicted_offers() {
        let mut network =
            TestNetwork::with(2, &[(1, 2)], |config| config.limits_mut().messages_max = 16);
        network.run(SECOND);
        let ids = IdRange { more: 999, ..IdRange::one(MessageId::new(9, 1, 1)) };
        network.preload(2, ids);
        let crate::Node { broadcast, fx, .. } = network.node(2);
        broadcast.flow.evict(fx, &mut broadcast.store, &mut broadcast.links);
        network.feed(1, 2, &[Frame::Have(vec![ids])]);
        network.run(SECOND / 20);
        assert_eq!((network.stored_count(1), network.node(1).status().missing), (16, 0));
    }

    /// Node 2 learns of the first message only when all its requests have become downloads.
    #[test]
    fn late_offer_of_the_front_finds_room() {
        let mut network = TestNetwork::with(2, &[(1, 2)], |config| {
            config.limits_mut().wanted_per_peer_max = 16;
        });
        network.run(SECOND);
        let ids = IdRange { first: 9, more: 15, ..IdRange::one(MessageId::new(9, 1, 1)) };
        network.filter = Box::new(|_, _, _| false);
        network.feed(2, 1, &[Frame::Have(vec![ids])]);
        network.flush_all();
        let node = network.node(2);
        ids.ids().for_each(|id| node.broadcast.recovery.repair.on_download(&node.fx, id));
        let front = MessageId::new(9, 1, 1);
        network.feed(2, 1, &[Frame::Have(vec![IdRange::one(front)])]);
        network.flush_all();
        let wanted = &network.node(2).broadcast.recovery.repair.wanted;
        assert!(wanted.contains_key(&front) && wanted.len() == 16);
    }

    #[test]
    fn lost_copy_is_repaired() {
        let mut network = TestNetwork::with_links(2, &[(1, 2)]);
        network.run(SECOND);
        let mut lost = 0;
        network.filter = Box::new(move |_, _, frames| {
            lost += u32::from(is_rumor(frames));
            !is_rumor(frames) || lost > 1
        });
        let id = network.send(1, "banana");
        network.run(SECOND);
        assert_eq!(network.stored_count(2), 1);
        let info = network.node(2).message(id).unwrap();
        assert!(info.repaired);
        assert_eq!(info.paths[0].path, vec![Some(NodeId(1)), Some(NodeId(2))]);
        assert_eq!(network.count(|c| c.rumors_sent), 1);
        assert_eq!(network.count(|c| c.repairs_sent), 1);
        assert_eq!(network.node(1).in_flight(), 0);
    }

    #[test]
    fn lossless_ring_needs_no_probes() {
        let mut network = TestNetwork::ring(8);
        network.run(SECOND);
        for _ in 0..20 {
            network.send(1, "banana");
            network.run(SECOND / 10);
        }
        network.run(SECOND);
        assert_eq!(network.count(|c| c.haves_sent + c.wants_sent + c.repairs_sent), 0);
        let acknowledged = network.node(1).peers()[0].ack_time_us.unwrap();
        assert!((7_000..9_000).contains(&acknowledged), "once round the ring: {acknowledged} µs");
    }

    /// Nodes 2 and 3 both offer a message that neither has, and their refusals are lost.
    #[test]
    fn requests_one_source_at_a_time() {
        let mut network = TestNetwork::with_links(3, &[(1, 2), (1, 3)]);
        network.run(SECOND);
        network.filter = Box::new(|_, _, frames| !frames.iter().any(is_lacks));
        let range = IdRange::one(MessageId::new(9, 1, 1));
        network.feed(1, 2, &[Frame::Have(vec![range])]);
        network.feed(1, 3, &[Frame::Have(vec![range])]);
        network.run(Duration::from_millis(3));
        assert_eq!(network.node(1).status().counters.wants_sent, 1);
        // Neither replies, so the request alternates between them until its attempts run out.
        network.run(SECOND * 60);
        let wants = network.node(1).status().counters.wants_sent;
        assert_eq!(wants, 1 + u64::from(WANT_ATTEMPTS_MAX));
        assert_eq!(network.node(1).status().missing, 0);
    }

    /// Nodes 2 and 3 offer the same messages. Node 2 is asked first and cannot be reached. Once it
    /// leaves, node 3 is asked without waiting for a timeout.
    #[test]
    fn switches_source_when_peer_leaves() {
        let mut network = TestNetwork::with_links(3, &[(1, 2), (1, 3)]);
        network.run(SECOND);
        // Few enough for a single request.
        let ids = IdRange { more: 3, ..IdRange::one(MessageId::new(9, 1, 1)) };
        network.preload(3, ids);
        network.filter = Box::new(|from, to, _| from != 2 && to != 2);
        network.feed(1, 2, &[Frame::Have(vec![ids])]);
        network.feed(1, 3, &[Frame::Have(vec![ids])]);
        network.run(Duration::from_millis(5));
        assert_eq!(network.stored_count(1), 0, "node 2 was asked");
        network.feed(1, 2, &[Frame::Leave]);
        network.run(Duration::from_millis(5));
        assert_eq!(network.stored_count(1), 4);
    }

    /// Only node 2 offers the first message, and leaves. The store keeps four that wait behind it.
    #[test]
    fn departed_source_closes_the_window_briefly() {
        let mut network = TestNetwork::with(3, &[(1, 2), (1, 3)], |config| {
            config.limits_mut().messages_max = 64;
        });
        network.run(SECOND);
        let front = IdRange::one(MessageId::new(9, 1, 1));
        let later = IdRange { first: 2, more: 19, ..front };
        network.preload(3, later);
        network.filter = Box::new(|from, to, _| from != 2 && to != 2);
        network.feed(1, 2, &[Frame::Have(vec![front])]);
        network.feed(1, 3, &[Frame::Have(vec![later])]);
        network.run(SECOND / 100);
        network.feed(1, 2, &[Frame::Leave]);
        network.run(SECOND * 9 / 10);
        assert_eq!(network.stored_count(1), 4);
        network.run(SECOND / 4);
        assert_eq!(network.stored_count(1), 20);
    }

    #[test]
    fn repairs_do_not_affect_ack_time() {
        let mut network = TestNetwork::ring(3);
        network.run(SECOND);
        // The copy from 1 to 2 is lost, so the message takes the other way round the ring.
        network.filter = Box::new(|from, to, frames| !(from == 1 && to == 2 && is_rumor(frames)));
        network.send(1, "banana");
        network.run(SECOND);
        network.filter = Box::new(|_, _, _| true);
        network.send(1, "apple");
        network.run(SECOND);
        let acknowledged = network.node(1).peers()[0].ack_time_us.unwrap();
        assert!(acknowledged < 10_000, "{acknowledged} µs");
        assert_eq!(network.stored_count(2), 2);
    }

    #[test]
    fn delivers_exactly_once_under_loss() {
        let mut network = TestNetwork::ring(4);
        network.run(SECOND);
        let mut count = 0;
        network.filter = Box::new(move |_, _, _| {
            count += 1;
            count % 3 != 0
        });
        for _ in 0..30 {
            network.send(2, "banana");
        }
        network.run(SECOND * 10);
        assert_eq!((1..=4).map(|node| network.stored_count(node)).collect::<Vec<_>>(), vec![30; 4]);
        // Each of the three receivers delivers each of the 30 messages once.
        assert_eq!(network.count_events(|_, event| matches!(event, Event::Delivered { .. })), 90);
    }
}
