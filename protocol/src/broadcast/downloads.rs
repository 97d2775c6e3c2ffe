//! Fetches the payloads of large messages, each from one peer at a time.
//!
//! The first source is the first peer that announces a message, which may still be receiving it.
//! These choices form a tree in which chunks are relayed as they arrive. A node changes its source
//! only to a peer that has the whole message, so no cycle can form. It does so if the current
//! source is gone, if another source may be much faster, or if one would [answer sooner](first_answer).
//!
//! The sender retransmits lost chunks (see `transport`), so a request is repeated only if it may
//! have been lost or forgotten.
//!
//! A peer reveals a large message with a *manifest*, the length and hash of its payload. The
//! manifest comes alone in an *announcement*, or with a *copy* if the peer has the whole message,
//! which makes that peer a *complete* source. A download first *waits* for memory and the
//! [`ReceiveWindow`], and is then *active*. It counts against the quota of one peer, its *owner*.
//!
//! A source is replaced once its rate has stopped rising, if a complete one is twice as fast or not
//! yet measured. The chunks that have arrived are kept. Every peer that has sent a copy, a probe or
//! a listing of the message is a candidate. After a hash mismatch, the node discards the chunks and
//! fetches from another peer.
//!
//! A node remembers the last 1,024 messages that it has abandoned. It announces one again only if a
//! peer has all of it, or more chunks have arrived than before, so a message that no node can
//! complete dies out. Beyond the limit on downloads, a node notes only which ids each peer offers.
//!
//! All neighbours of the origin fetch a large message at once. If its uplink is narrow, the first
//! complete copy therefore takes as many times longer as it has neighbours. Meanwhile it does not
//! offer the message to other nodes, which would all turn to it.
//!
//! A node fetches about 128 medium messages of over 16 KiB per RTT from one peer, which is
//! 1,600 a second at 80 ms.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

pub(super) use download::Download;
use download::{Body, PendingCopy, Request, SOURCES_MAX};
use early::Early;
use first_answer::RecentRate;

use super::links::Links;
use super::receive_window::{Pace, ReceiveWindow, Requests, Transfers};
use super::store::Store;
use super::transport::{Available, UPLOADS_MAX};
use crate::config::Limits;
use crate::datagram::frame::Rumor;
use crate::datagram::transfer::{CHUNK_BYTES, Chunk, Manifest, TransferFrame};
use crate::effects::Effects;
use crate::ids::link::Sender;
use crate::ids::set::{IdRange, IdSet};
use crate::ids::{MessageId, NodeId, Origin};
use crate::time::Monotonic;
use crate::time::timers::{Due, back_off};

mod download;
mod early;
mod first_answer;

/// The maximum number of incomplete messages, and of those being fetched. One peer's announcements
/// may use half of each limit, and half of the memory.
pub(crate) const DOWNLOADS_MAX: usize = 1_024;
/// How many of the incomplete messages are reserved for those that repair has requested. It asks for
/// each sender's oldest first, which a stream of new ones would otherwise crowd out.
pub(super) const RESERVED: usize = DOWNLOADS_MAX / 2;
const ACTIVE_MAX: usize = UPLOADS_MAX;
/// A source's rate is measured over this period, or over two answer timeouts if that is longer.
const PERIOD_MIN: Duration = Duration::from_millis(125);
/// The most sources that are asked for one message while chunks still arrive. Each change restarts
/// congestion control, which takes several RTTs.
const SOURCES_TRIED_MAX: usize = 4;
/// A confirmed request is repeated after this time without a chunk, or twice this time if the source
/// is itself waiting for chunks.
const REFRESH_AFTER: Duration = Duration::from_secs(4);
/// A download is abandoned after this time without a chunk from its source.
const ABANDON_AFTER: Duration = Duration::from_secs(30);
/// Replaces `ABANDON_AFTER` if other downloads wait for this one, and no source is complete.
const DISPLACED_AFTER: Duration = Duration::from_secs(2);
/// The origin serves its neighbours one by one, so its push may trail a relay's announcement. It gets
/// this long for each chunk, up to a limit, plus a quarter of its RTT.
const PUSH_WAIT_PER_CHUNK: Duration = Duration::from_millis(2);
const PUSH_WAIT_MAX: Duration = Duration::from_millis(20);
/// This much of a sender's backlog may be requested, however few chunks arrive.
const WINDOW_MIN_BYTES: usize = 32 << 10;
/// A new source is in slow start, so it averages at most about this much per RTT, even over 4 MiB.
const SLOW_START_BYTES_PER_RTT: f64 = 512_000.0;
/// The resolution of the timer.
const GRANULARITY: Duration = Duration::from_millis(2);

/// The memory for the payloads of incomplete messages.
pub(crate) fn reassembly_bytes_max(limits: &Limits) -> usize {
    (limits.retained_bytes_max / 2).max(limits.message_bytes_max() * 2)
}

#[derive(Debug, Default)]
pub(crate) struct Downloads {
    /// Boxed, because the map moves its values with each removal.
    by_id: BTreeMap<MessageId, Box<Download>>,
    /// The downloads that wait for memory, the window or a push, oldest first.
    waiting: VecDeque<MessageId>,
    peers: BTreeMap<NodeId, Supplier>,
    pub(crate) used: Usage,
    /// Whether a waiting download may be able to start.
    pub(super) may_start: bool,
    /// The bytes of new chunks from all peers.
    pace: Pace,
    timer: Due,
    /// Messages that have lost their last complete source, so that repair has to find another. The
    /// coordinator takes them in `release_orphans`.
    pub(super) orphaned: Vec<MessageId>,
    /// The latest abandoned messages, each with its [`Download::stalled_at`], oldest first.
    abandoned: VecDeque<(MessageId, u32)>,
    /// Unlike `peers`, these outlast the pause between two messages.
    recent_rates: BTreeMap<NodeId, RecentRate>,
    pub(super) early: Early,
}

/// A large message as a peer has revealed it.
pub(super) struct Revealed<'a> {
    pub(super) id: MessageId,
    pub(super) manifest: Manifest,
    /// `None` for an announcement.
    pub(super) copy: Option<&'a Rumor<'a>>,
}

/// The number of incomplete messages, how many of them are being fetched, and the payload bytes
/// allocated for those.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Usage {
    pub(crate) messages: usize,
    active: usize,
    pub(crate) bytes: usize,
}

/// What one peer has announced and supplied.
#[derive(Debug, Default)]
struct Supplier {
    used: Usage,
    /// The total bytes of new chunks from this peer, and when the last one arrived.
    supplied: u64,
    supplied_at: Monotonic,
    /// Bytes per second in the last period in which it was a source.
    rate: Option<u64>,
}

impl Supplier {
    /// Measures this peer's rate over the `period` of a request that ends now, and begins the next.
    fn end_period(
        &mut self,
        now: Monotonic,
        request: &mut Request,
        period: Duration,
        missing: u32,
    ) -> Measured {
        let supplied = self.supplied.saturating_sub(request.supplied_before);
        let rate = (supplied as f64 / period.as_secs_f64()) as u64;

        // Whether, at this rate, the download ends within two more periods. That is
        // `missing <= 2 * (missing_before - missing)`, rearranged.
        let ends_soon = 2 * request.missing_before >= 3 * missing;
        // A rate that has grown by more than a quarter in every period may still be in slow start.
        let is_rising = request.last_rate.replace(rate).is_none_or(|last| rate > last + last / 4)
            && !request.has_levelled_off;
        request.has_levelled_off |= !is_rising && rate > 0;

        self.rate = Some(rate);
        request.period_began = now;
        request.missing_before = missing;
        request.supplied_before = self.supplied;
        Measured { rate, ends_soon, is_rising }
    }
}

/// How a source has performed in one period.
struct Measured {
    /// Bytes per second.
    rate: u64,
    ends_soon: bool,
    is_rising: bool,
}

impl Transfers for Downloads {
    fn iter_from(&self, first: MessageId) -> impl Iterator<Item = (MessageId, usize)> {
        self.by_id.range(first..).map(|(id, download)| (*id, download.manifest.length as usize))
    }

    fn first_under_way(&self, first: MessageId) -> Option<MessageId> {
        let found = self.by_id.range(first..).find(|(_, it)| {
            it.has_complete_source()
                || (it.request.is_some() && it.missing() < it.manifest.chunks())
        });
        found.map(|(id, _)| *id)
    }
}

impl Downloads {
    pub(super) fn ids(&self) -> impl Iterator<Item = MessageId> {
        self.by_id.keys().copied()
    }

    pub(super) fn contains(&self, id: MessageId) -> bool {
        self.by_id.contains_key(&id)
    }

    pub(super) fn get_mut(&mut self, id: MessageId) -> Option<&mut Download> {
        self.by_id.get_mut(&id).map(Box::as_mut)
    }

    /// Returns the first message in `range` whose download can be expected to end.
    pub(super) fn first_supplied(
        &self,
        fx: &Effects,
        range: IdRange,
        is_trusted: impl Fn(NodeId) -> bool,
    ) -> Option<MessageId> {
        // An incomplete source is trusted only if it cannot be asked whether it has a holder. Its
        // chunks prove nothing, because a part keeps spreading after the last holder has gone.
        let can_ask = fx.config.spreading.repair;
        let mut downloads = self.by_id.range(range.first_id()..=range.last_id()?);
        let supplied = downloads.find(|(_, download)| {
            let mut trusted = download.sources.iter().filter(|it| is_trusted(it.node));
            trusted.any(|source| source.is_complete || !can_ask)
        });
        supplied.map(|(id, _)| *id)
    }

    /// Returns the peers that have announced a message, whether or not they have all of it.
    pub(super) fn sources(&self, id: MessageId) -> impl Iterator<Item = NodeId> {
        self.by_id.get(&id).into_iter().flat_map(|it| &it.sources).map(|source| source.node)
    }

    /// Returns when a download last got further than any earlier attempt.
    pub(super) fn progress_at(&self, id: MessageId) -> Option<Monotonic> {
        let download = self.by_id.get(&id)?;
        let missing_before = download.stalled_at.unwrap_or(download.manifest.chunks());
        (download.missing() < missing_before).then_some(download.progress_at)
    }

    /// Returns when a download was announced, started or last got a chunk.
    pub(super) fn changed_at(&self, id: MessageId) -> Option<Monotonic> {
        Some(self.by_id.get(&id)?.progress_at)
    }

    /// Returns whether repair has to hold back, because its replies may find no download.
    pub(super) fn is_crowded(&self) -> bool {
        self.used.messages >= RESERVED / 2
    }

    /// The chunks of a message that have arrived so far.
    pub(super) fn available(&self, id: MessageId) -> Option<Available<'_>> {
        let body = self.by_id.get(&id)?.body.as_ref()?;
        Some(Available { payload: &body.payload, missing: Some(&body.missing) })
    }

    /// Records an announcement, or a `copy` from a peer that has the whole message. Returns whether
    /// it was accepted.
    pub(super) fn on_manifest(
        &mut self,
        fx: &mut Effects,
        links: &Links,
        from: Sender,
        Revealed { id, manifest, copy }: Revealed<'_>,
        is_requested: bool,
    ) -> bool {
        if let Some(known) = self.by_id.get(&id).filter(|known| known.manifest != manifest) {
            // The manifests conflict. A copy overrides mere announcements, because only the sender
            // of a copy has verified the payload.
            if copy.is_none() || known.has_complete_source() {
                return false;
            }
            self.remove(id);
        }

        if !self.by_id.contains_key(&id) {
            let owned = self.peers.get(&from.node).map_or(0, |owner| owner.used.messages);
            let limit = if is_requested { DOWNLOADS_MAX } else { DOWNLOADS_MAX - RESERVED };
            let is_later = |other: &MessageId| other.origin == id.origin && *other > id;
            if self.used.messages >= limit || owned >= limit / 2 {
                // Its sender's later messages may be waiting for this one, so the last makes room.
                let last = self.waiting.iter().copied().rfind(is_later).filter(|_| is_requested);
                fx.transport_counters().transfers_refused += 1;
                let Some(last) = last else { return false };
                self.remove(last);
                self.orphaned.push(last);
            }

            self.peers.entry(from.node).or_default().used.messages += 1;
            self.used.messages += 1;
            let index = self.waiting.iter().position(is_later).unwrap_or(self.waiting.len());
            self.waiting.insert(index, id);
            self.may_start = true;
        }

        let download = self
            .by_id
            .entry(id)
            .or_insert_with(|| Download::new(fx.now, from.node, manifest).into());
        download.add_source(from.node, copy.is_some());
        self.may_start |= download.push_due.or(download.nearer_due).is_some();

        // Make the peer that sent this copy the owner of a waiting download if it uses less memory
        // than the current owner, so that the download does not wait behind a stalled peer's
        // messages.
        if copy.is_some() && download.body.is_none() {
            let [owner_usage, sender_usage] =
                [download.owner, from.node].map(|node| self.peers.entry(node).or_default().used);
            if sender_usage.bytes < owner_usage.bytes
                && sender_usage.messages < (DOWNLOADS_MAX - RESERVED) / 2
            {
                self.peers.entry(download.owner).or_default().used.messages -= 1;
                self.peers.entry(from.node).or_default().used.messages += 1;
                download.owner = from.node;
                self.may_start = true;
            }
        }

        if let Some(copy) = copy.filter(|_| download.copies.len() < SOURCES_MAX) {
            download.copies.push(PendingCopy::new(fx.now, from, copy));
        }

        if copy.is_some() && self.should_turn_to(fx, id, from.node) {
            self.request(fx, links, id, from.node);
        }

        self.request_if_idle(fx, links, id);
        true
    }

    /// Notes that a peer has listed these messages or probed for them, and so can replace a slower source.
    pub(super) fn on_have(&mut self, from: NodeId, range: IdRange) {
        let downloads = self.by_id.range_mut(range.first_id()..);
        for (_, download) in downloads.take_while(|(id, _)| Some(**id) <= range.last_id()) {
            if download.has_complete_source() {
                download.add_source(from, true);
            }
        }
    }

    /// Removes a peer as a source of waiting downloads. An active one gets a refusal of its own.
    pub(super) fn on_lacks(&mut self, from: NodeId, lacked: &IdSet) {
        let is_stale =
            |id: &MessageId| lacked.ids().contains(*id) && self.by_id[id].has_source(from);
        for id in Vec::from_iter(self.waiting.iter().copied().filter(is_stale)) {
            self.remove_source(id, from);
        }
    }

    /// Returns whether a download waits to be started, and `node` has the whole message.
    pub(super) fn is_waiting_for(&self, id: MessageId, node: NodeId) -> bool {
        self.by_id.get(&id).is_some_and(|download| {
            download.body.is_none()
                && download.sources.iter().any(|source| source.node == node && source.is_complete)
        })
    }

    /// Gives the origin time to push a message, so that it is not fetched from a relay as well.
    pub(super) fn expect_push(&mut self, fx: &Effects, id: MessageId) {
        if let Some(download) = self.by_id.get_mut(&id) {
            let rtt = fx.sessions.rtt(id.origin.node).smoothed().unwrap_or_default();
            let wait = (PUSH_WAIT_PER_CHUNK * download.manifest.chunks()).min(PUSH_WAIT_MAX);
            download.push_due.get_or_insert(fx.now + wait + rtt / 4);
        }
    }

    /// Takes chunks from a message's origin even if another source was asked for them.
    pub(super) fn accept_push(&mut self, id: MessageId) {
        let sources = self
            .by_id
            .get_mut(&id)
            .filter(|it| it.body.is_some())
            .into_iter()
            .flat_map(|it| &mut it.sources);
        sources.for_each(|source| source.was_asked |= source.node == id.origin.node);
    }

    /// Starts the next waiting download for which there is room. Returns its id and manifest, and
    /// the source to which the caller must send the request. There is none if it is being `pushed`.
    pub(super) fn start_next(
        &mut self,
        fx: &Effects,
        store: &Store,
        links: &Links,
        repair: &dyn Requests,
        pushed: Option<(MessageId, NodeId)>,
    ) -> Option<(MessageId, Manifest, Option<NodeId>)> {
        if !(std::mem::take(&mut self.may_start) || pushed.is_some())
            || self.used.active >= ACTIVE_MAX
        {
            return None;
        }

        let index = self.find_startable(fx, store, repair, pushed)?;
        let id = self.waiting.remove(index)?;
        self.may_start = !self.waiting.is_empty();
        let download = self.activate(fx.now, id)?;
        let manifest = download.manifest;

        let first = download.sources.first().map(|source| source.node);
        let pusher = pushed.filter(|(pushed, _)| *pushed == id).map(|(_, node)| node);
        let origin = Some(id.origin.node)
            .filter(|it| download.push_due.is_some() && download.has_source(*it));
        // This node has not announced the message yet, so no source is fetching it from here. Even
        // an incomplete source therefore cannot form a cycle.
        let source = pusher.or(origin).or_else(|| {
            let fastest = self.fastest_source(fx, id, None).or(first)?;
            Some(self.sooner_source(fx, id, fastest, fx.now).unwrap_or(fastest))
        });
        source.inspect(|source| self.note_request(fx, links, id, *source, pusher.is_some()));
        Some((id, manifest, source.filter(|_| pusher.is_none())))
    }

    /// Returns the index in `waiting` of the first download that may start. Sets the timer for the
    /// earlier ones that wait for a push or for the window.
    fn find_startable(
        &mut self,
        fx: &Effects,
        store: &Store,
        repair: &dyn Requests,
        pushed: Option<(MessageId, NodeId)>,
    ) -> Option<usize> {
        // Each peer's downloads start in order, or small ones would starve a large one.
        let mut blocked_owners: Vec<NodeId> = Vec::new();
        let mut blocked_senders: Vec<Origin> = Vec::new();
        let mut timer = Due::default();
        let window = ReceiveWindow::new(fx, store, repair, Some(self));

        let index = self.waiting.iter().position(|id| {
            let is_pushed = pushed.is_some_and(|(pushed, _)| pushed == *id)
                && repair.first_from(*id) != Some(*id);
            if blocked_senders.contains(&id.origin) && !is_pushed {
                return false;
            }

            let download @ Download { owner, manifest, .. } = &*self.by_id[id];
            if let Some(due) = self
                .better_source_due(fx, *id)
                .filter(|_| !is_pushed || download.push_due.is_some())
            {
                timer.at(due);
                return false;
            }
            if blocked_owners.contains(owner) {
                return false;
            }

            if !self.has_memory(fx, download) {
                blocked_owners.push(*owner);
                return false;
            }
            if !is_pushed && !self.is_in_window(&window, *id, manifest.length as usize) {
                blocked_senders.push(id.origin);
                timer.at(fx.now + PERIOD_MIN);
                return false;
            }
            true
        });

        if let Some(at) = timer.earliest() {
            self.timer.at(at);
        }
        index
    }

    /// Starts a waiting download even if it lies beyond the window, provided that there is memory.
    /// Returns whether it has done so.
    pub(super) fn start_now(&mut self, fx: &mut Effects, links: &Links, id: MessageId) -> bool {
        let can_start = self.by_id.get(&id).is_some_and(|download| {
            download.body.is_none()
                && download.has_complete_source()
                && self.has_memory(fx, download)
        });
        if can_start {
            self.waiting.retain(|waiting| *waiting != id);
            self.activate(fx.now, id);
            self.request_if_idle(fx, links, id);
        }
        can_start
    }

    /// Allocates the payload of a download that has stopped waiting.
    fn activate(&mut self, now: Monotonic, id: MessageId) -> Option<&Download> {
        let download = self.by_id.get_mut(&id)?;
        let earlier = self.abandoned.iter().position(|(other, _)| *other == id);
        download.stalled_at = earlier.and_then(|index| Some(self.abandoned.remove(index)?.1));
        download.body = Some(Body::new(download.manifest));
        download.progress_at = now;

        for used in [&mut self.used, &mut self.peers.entry(download.owner).or_default().used] {
            used.active += 1;
            used.bytes += download.manifest.length as usize;
        }
        self.timer.at(now + PERIOD_MIN);
        Some(download)
    }

    fn has_memory(&self, fx: &Effects, Download { owner, manifest, .. }: &Download) -> bool {
        let bytes_max = reassembly_bytes_max(&fx.config.limits);
        let owner_usage = self.peers[owner].used;
        let length = manifest.length as usize;
        self.used.active < ACTIVE_MAX
            && owner_usage.active < ACTIVE_MAX / 2
            && owner_usage.bytes + length <= bytes_max / 2
            && self.used.bytes + length <= bytes_max
    }

    /// Returns whether the store has room for a message and, if repair has requested it, the link too.
    fn is_in_window(&self, window: &ReceiveWindow<'_, Self>, id: MessageId, bytes: usize) -> bool {
        let link_has_room = || {
            let earlier = self.by_id.range(MessageId { sequence: 0, ..id }..id);
            let requested =
                earlier.filter(|(_, it)| it.request.is_some() && it.has_complete_source());
            let chunks: usize = requested.map(|(_, it)| it.missing() as usize).sum();
            chunks * CHUNK_BYTES < self.pace.window().max(WINDOW_MIN_BYTES)
        };

        let is_requested = window.repair.first_from(id) == Some(id);
        (!is_requested || link_has_room()) && window.room(id, bytes) > 0
    }

    /// Returns the complete source with the highest rate, other than `except`. A source that was
    /// never measured counts as the fastest, unless it is too far away to beat a measured one.
    fn fastest_source(
        &self,
        fx: &Effects,
        id: MessageId,
        except: Option<NodeId>,
    ) -> Option<NodeId> {
        let sources = self.by_id.get(&id)?.sources.iter();
        let complete = sources.filter(|source| source.is_complete).map(|source| source.node);

        let measured = |node| self.measured_rate(node);
        let best_rate = complete.clone().filter_map(measured).max().unwrap_or(0);
        let is_too_far = |node| {
            let rtt = fx.sessions.rtt(node).smoothed().unwrap_or_default();
            measured(node).is_none()
                && best_rate as f64 * rtt.as_secs_f64() > SLOW_START_BYTES_PER_RTT
        };

        // `max_by_key` returns the last of equals, so reversing prefers the earliest source.
        let candidates = complete.rev().filter(|node| Some(*node) != except && !is_too_far(*node));
        candidates.max_by_key(|node| self.rate(*node))
    }

    /// Returns a peer's bytes per second, or `u64::MAX` if it was never measured.
    fn rate(&self, node: NodeId) -> u64 {
        self.measured_rate(node).unwrap_or(u64::MAX)
    }

    /// A slow source stays known between two downloads. Fast ones may send the messages in between whole.
    fn measured_rate(&self, node: NodeId) -> Option<u64> {
        let current = self.peers.get(&node).and_then(|peer| peer.rate);
        current.or_else(|| Some(self.recent_rates.get(&node)?.rate))
    }

    /// Sends a request to a complete source if a started download has no current request.
    fn request_if_idle(&mut self, fx: &mut Effects, links: &Links, id: MessageId) {
        let is_idle =
            |it: &Download| it.body.is_some() && it.request.is_none() && !it.has_all_chunks();
        if self.by_id.get(&id).is_some_and(|download| is_idle(download))
            && let Some(source) = self.fastest_source(fx, id, None)
        {
            self.request(fx, links, id, source);
        }
    }

    /// Asks `node` for the missing chunks, and cancels the request to any other source.
    fn request(&mut self, fx: &mut Effects, links: &Links, id: MessageId, node: NodeId) {
        let Some(download) = self.by_id.get_mut(&id) else { return };
        let Some(body) = &download.body else { return };
        if let Some(other) = download.request.as_ref().filter(|previous| previous.node != node) {
            // A request for no chunks cancels the previous one.
            fx.send_transfer(other.node, &TransferFrame::Fetch { id, chunks: Vec::new() });
        }
        fx.send_timestamp(node);
        fx.send_transfer(node, &TransferFrame::Fetch { id, chunks: body.missing.ranges() });
        self.note_request(fx, links, id, node, false);
    }

    /// Makes `node` the source, and sets the timer for repeating the request.
    fn note_request(
        &mut self,
        fx: &Effects,
        links: &Links,
        id: MessageId,
        node: NodeId,
        is_implied: bool,
    ) {
        let Some(download) = self.by_id.get_mut(&id) else { return };
        let previous = download.request.take();
        let mut request =
            previous.filter(|previous| previous.node == node).unwrap_or_else(|| Request {
                node,
                attempts: 0,
                is_implied,
                sent_at: fx.now,
                period_began: fx.now,
                last_rate: None,
                has_levelled_off: false,
                missing_before: download.missing(),
                supplied_before: self.peers.entry(node).or_default().supplied,
            });

        request.attempts = request.attempts.saturating_add(1);
        request.sent_at = fx.now;
        request.is_implied = is_implied;

        self.timer.at(retry_at(&request, links.answer_timeout(fx, node)));
        download.request = Some(request);
        download.sources.iter_mut().for_each(|source| source.was_asked |= source.node == node);
    }

    /// Handles a source's reply to a request, which confirms or refuses it.
    pub(super) fn on_reply(
        &mut self,
        fx: &mut Effects,
        links: &Links,
        from: NodeId,
        id: MessageId,
        accepted: bool,
    ) {
        let request = self.by_id.get_mut(&id).and_then(|download| download.request.as_mut());
        let Some(request) = request.filter(|request| request.node == from) else { return };
        request.attempts = 0;
        if !accepted {
            self.remove_source(id, from);
            self.request_if_idle(fx, links, id);
        }
    }

    /// Stores the chunks of a frame. Returns how many bytes were new, and whether more are wanted
    /// from this peer.
    pub(super) fn on_chunk(
        &mut self,
        fx: &Effects,
        from: NodeId,
        chunk: &Chunk<'_>,
    ) -> (usize, bool) {
        let Some(download) = self.by_id.get_mut(&chunk.id) else { return (0, false) };
        let was_asked = download.sources.iter().any(|it| it.node == from && it.was_asked);
        let Some(body) = download.body.as_mut().filter(|_| was_asked) else { return (0, false) };

        let stored = body.insert(chunk);
        if stored > 0 {
            let supplier = self.peers.entry(from).or_default();
            supplier.supplied += stored as u64;
            supplier.supplied_at = fx.now;
            download.progress_at = fx.now;
            self.pace.on_arrival(fx.now, fx.sessions.likely_rtt(from).smoothed(), stored);
            self.may_start |= body.missing.len() as usize * CHUNK_BYTES < self.pace.window();
        }

        let request = download.request.as_mut().filter(|request| request.node == from);
        let Some(request) = request else { return (stored, false) };
        // A chunk from the current source confirms the request, if there was one.
        request.attempts = request.is_implied.into();
        (stored, true)
    }

    /// Takes a download that has all its chunks and a copy, if its hash is right. The copy from the
    /// peer that supplied the chunks comes first.
    pub(super) fn take_complete(
        &mut self,
        fx: &mut Effects,
        links: &Links,
        id: MessageId,
    ) -> Option<Box<Download>> {
        let download =
            self.by_id.get_mut(&id).filter(|it| it.has_all_chunks() && !it.copies.is_empty())?;
        let supplier = download.request.as_ref().map(|request| request.node);
        if Manifest::of(&download.body.as_ref()?.payload) == download.manifest {
            download.copies.sort_by_key(|copy| Some(copy.from.node) != supplier);
            return self.remove(id);
        }

        fx.transport_counters().hash_mismatches += 1;
        download.body = Some(Body::new(download.manifest));

        // Any of the peers that were asked may be at fault. Repair finds the honest ones again.
        let asked = download.sources.iter().filter(|source| source.was_asked);
        for node in asked.map(|source| source.node).collect::<Vec<NodeId>>() {
            self.remove_source(id, node);
        }
        self.request_if_idle(fx, links, id);
        None
    }

    fn remove_source(&mut self, id: MessageId, node: NodeId) {
        let Some(download) = self.by_id.get_mut(&id) else { return };
        let had_complete_source = download.has_complete_source();
        download.remove_source(node);
        if had_complete_source && !download.has_complete_source() {
            self.orphaned.push(id);
        }
        if download.sources.is_empty() && download.body.is_none() {
            self.remove(id);
        }
    }

    /// Forgets a message, and frees its memory.
    pub(super) fn remove(&mut self, id: MessageId) -> Option<Box<Download>> {
        let download = self.by_id.remove(&id)?;
        for used in [&mut self.used, &mut self.peers.entry(download.owner).or_default().used] {
            used.messages -= 1;
            if download.body.is_some() {
                used.active -= 1;
                used.bytes -= download.manifest.length as usize;
            }
        }
        if download.body.is_none() {
            self.waiting.retain(|waiting| *waiting != id);
        }
        self.may_start = true;
        Some(download)
    }

    /// Forgets a peer. Its requests go to other sources at the next tick.
    pub(super) fn on_peer_gone(&mut self, now: Monotonic, node: NodeId) {
        let is_source_of = |download: &Download| download.sources.iter().any(|it| it.node == node);
        let ids =
            self.by_id.iter().filter(|(_, download)| is_source_of(download)).map(|(id, _)| *id);
        for id in ids.collect::<Vec<MessageId>>() {
            self.remove_source(id, node);
            self.timer.at(now);
        }
        if self.peers.get(&node).is_some_and(|peer| peer.used.messages == 0) {
            self.peers.remove(&node);
        }
    }

    /// Forgets the peers' rates if no message is incomplete. Returns whether nothing is left.
    pub(super) fn clear_if_idle(&mut self, fx: &mut Effects) -> bool {
        self.early.trim(fx);
        self.recent_rates.retain(|_, recent| recent.is_valid(fx.now));
        let is_idle = self.by_id.is_empty() && self.orphaned.is_empty() && self.early.is_empty();
        if is_idle {
            *self = Self {
                abandoned: std::mem::take(&mut self.abandoned),
                recent_rates: std::mem::take(&mut self.recent_rates),
                ..Self::default()
            };
        }
        is_idle && self.abandoned.is_empty() && self.recent_rates.is_empty()
    }

    pub(super) fn deadline(&self) -> Option<Monotonic> {
        self.timer.earliest()
    }

    /// Repeats requests, replaces slow sources and abandons stalled downloads.
    pub(super) fn tick(&mut self, fx: &mut Effects, links: &Links) {
        if !self.timer.take_if_due(fx.now) {
            return;
        }
        self.may_start = true;
        let active = self.by_id.iter().filter(|(_, download)| download.body.is_some());
        for id in active.map(|(id, _)| *id).collect::<Vec<MessageId>>() {
            self.request_if_idle(fx, links, id);
            self.check_progress(fx, links, id);
        }
        if self.used.active > 0 {
            self.timer.at(fx.now + PERIOD_MIN);
        }
    }

    /// Drops a stalled download, and the waiting ones that only the same peer has announced.
    fn abandon(&mut self, fx: &mut Effects, id: MessageId) {
        let Some(download) = self.by_id.get(&id) else { return };
        let Download { owner, stalled_at, .. } = **download;

        if self.abandoned.len() == DOWNLOADS_MAX {
            self.abandoned.pop_front();
        }
        self.abandoned.push_back((id, download.missing().min(stalled_at.unwrap_or(u32::MAX))));

        // A waiting download for which the owner is a complete source is normally kept. It is
        // dropped too if the owner is unreliable even as a complete source: the stalled download
        // had a complete source, and the owner has stopped supplying chunks.
        let is_silent = |peer: &Supplier| fx.now.since(peer.supplied_at) > ABANDON_AFTER;
        let had_complete_source = download.has_complete_source();
        let is_owner_unreliable =
            had_complete_source && self.peers.get(&owner).is_none_or(is_silent);
        let has_no_other_source = |id: &MessageId| {
            let sources = &self.by_id[id].sources;
            sources.iter().all(|it| it.node == owner && (is_owner_unreliable || !it.is_complete))
        };
        let ids: Vec<MessageId> =
            self.waiting.iter().copied().filter(has_no_other_source).collect();

        for id in ids.into_iter().chain([id]) {
            fx.transport_counters().transfers_abandoned += 1;
            self.remove(id);
            self.orphaned.push(id);
        }
    }

    /// Returns whether a download has gone without chunks for so long that it should be abandoned.
    fn has_stalled(&self, fx: &Effects, id: MessageId) -> bool {
        let waits_for_it = |other: &MessageId| {
            let download = &self.by_id[other];
            let is_behind =
                other.origin == id.origin && *other > id && download.has_complete_source();
            (is_behind || !self.has_memory(fx, download))
                && download.push_due.is_none_or(|due| due + PERIOD_MIN < fx.now)
        };
        let blocks_others = self.by_id.get(&id).is_some_and(|it| !it.has_complete_source())
            && self.waiting.iter().any(waits_for_it);

        let Some(download) = self.by_id.get(&id) else { return false };
        let source = download.request.as_ref().and_then(|request| self.peers.get(&request.node));
        // A source that is busy with other messages will get to this one.
        let alive_at = download.progress_at.max(source.map_or(Monotonic(0), |it| it.supplied_at));
        let stall_timeout = if blocks_others { DISPLACED_AFTER } else { ABANDON_AFTER };
        fx.now.since(alive_at) > stall_timeout
    }

    /// Checks one active download: abandons it if it has stalled, switches to a faster source, or
    /// repeats the request.
    fn check_progress(&mut self, fx: &mut Effects, links: &Links, id: MessageId) {
        if self.has_stalled(fx, id) {
            return self.abandon(fx, id);
        }

        let Some(download) = self.by_id.get_mut(&id) else { return };
        let missing = download.missing();
        let Some(request) = download.request.as_mut().filter(|_| missing > 0) else { return };
        let node = request.node;
        let timeout = links.answer_timeout(fx, request.node);

        // If the origin is gone, every node waits for an incomplete source, and asking gains nothing.
        let is_complete = download.sources.iter().any(|it| it.node == node && it.is_complete);
        let refresh_after = if is_complete { REFRESH_AFTER } else { REFRESH_AFTER * 2 };
        let quiet_for = fx.now.since(download.progress_at.max(request.sent_at));
        let mut should_repeat = match request.attempts {
            // The source has confirmed the request.
            0 => quiet_for > refresh_after.max(timeout * 2),
            _ => retry_at(request, timeout) <= fx.now,
        };
        if request.attempts > 0 && !should_repeat {
            self.timer.at(retry_at(request, timeout).max(fx.now + GRANULARITY));
        }

        // At the end of each period, measure the source's rate and consider another source.
        let period = fx.now.since(request.period_began);
        if period >= PERIOD_MIN.max(timeout * 2) {
            let supplier = self.peers.entry(node).or_default();
            let Measured { rate, ends_soon, is_rising } =
                supplier.end_period(fx.now, request, period, missing);
            if is_complete && rate > 0 {
                self.recent_rates.insert(node, RecentRate { rate, measured_at: fx.now });
            }

            // If a confirmed request brought nothing in this period, repeat it. The wait is at least
            // half the time since the last chunk.
            let is_repeat_due = quiet_for >= fx.now.since(download.progress_at) / 2;
            should_repeat |= is_complete && rate == 0 && request.attempts == 0 && is_repeat_due;

            let sources_tried = download.sources.iter().filter(|source| source.was_asked).count();
            let may_change =
                !ends_soon && !is_rising && (sources_tried < SOURCES_TRIED_MAX || rate == 0);
            // Switch only to a source that is at least twice as fast.
            let other = self.fastest_source(fx, id, Some(node)).filter(|_| may_change);
            if let Some(other) = other.filter(|other| self.rate(*other) / 2 >= rate) {
                return self.request(fx, links, id, other);
            }
        }

        if should_repeat {
            self.request(fx, links, id, node);
        }
    }
}

/// When an unconfirmed request is repeated.
fn retry_at(request: &Request, timeout: Duration) -> Monotonic {
    let wait = back_off(timeout.max(GRANULARITY), request.attempts);
    request.sent_at + wait.min(REFRESH_AFTER.max(timeout))
}
