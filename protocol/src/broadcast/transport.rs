//! Congestion control and scheduling for each peer.
//!
//! Everything that carries a payload shares one congestion window per peer, which is kept in its
//! [`Channel`]. Control frames never wait for it. When it opens, repairs go first, then queued
//! copies, then chunks. The queues hold ids, not payloads, so a slow peer reads from the store at
//! its own pace.
//!
//! A node that sends little keeps no state here and sends no extra frames.
//!
//! A *repair* is a copy that the peer has requested because it missed the message. A *short
//! message* is sent whole in one frame, and a large one in *chunks*.

use std::collections::VecDeque;
use std::time::Duration;

use duplicates::Duplicates;
use flight::Flight;
use received::Received;
pub(super) use uploads::{Available, Payloads, UPLOADS_MAX};
use uploads::{CountsAs, PUSHES_MAX, Request, Uploads};

use self::chunk_set::ChunkSet;
use super::links::Links;
use crate::datagram::transfer::{CHUNK_BYTES, PacketAck, TransferFrame};
use crate::effects::Effects;
use crate::ids::link::LinkId;
use crate::ids::set::mix;
use crate::ids::{MessageId, NodeId};
use crate::report::transport::LinkStatus;
use crate::time::Monotonic;
use crate::time::timers::Due;

mod black_hole;
#[cfg(test)]
mod bottleneck;
pub(super) mod chunk_set;
mod congestion;
mod delay;
mod duplicates;
mod flight;
pub(super) mod form;
mod lasting_loss;
mod policer;
mod received;
mod reserve;
mod saturation;
mod uploads;
mod way_back;

/// Traffic below this many bytes per period (38 kbit/s) bypasses congestion control.
const LIGHT_BYTES: usize = 2_400;
const LIGHT_PERIOD: Duration = Duration::from_millis(500);
/// An unused channel is dropped after this time, so that an outdated window is not used.
const IDLE_TIMEOUT: Duration = Duration::from_secs(10);
/// A channel to a non-neighbour is dropped after this much silence.
const SILENCE_MAX: Duration = Duration::from_secs(30);
/// An unchanged channel is still flushed this often, to notice that it is idle.
const SKIP_MAX: Duration = Duration::from_millis(250);
/// Beyond this many queued copies for one peer, repeated copies of a message are dropped.
const QUEUED_REPEATS_MAX: usize = 65_536;
/// The least time for which a backlog is remembered. It waits at the peer until that requests it.
const BACKLOG_MEMORY_MIN: Duration = Duration::from_millis(250);
/// Once uploads lag by this much, those requested within this many milliseconds may swap places.
const SHUFFLE_FROM: Duration = Duration::from_millis(100);
const SHUFFLE_MS: u64 = 200;

/// A peer that lags by more has no dip of its link, but needs other sources.
const FED_LAG_MAX: Duration = Duration::from_secs(3);
/// A peer with more unacknowledged messages is behind.
const BEHIND_ABOVE: usize = 256;
/// A stream is heavy with more unacknowledged messages and bytes. That is 800 kB/s at 40 ms of RTT.
const HEAVY_ABOVE: usize = 8;
const HEAVY_ABOVE_BYTES: u64 = 32_000;

/// Announcements wait for each other for one RTT, up to this, so that they share a datagram.
const ANNOUNCEMENT_DELAY_MAX: Duration = Duration::from_millis(50);

/// The channels of one node.
#[derive(Debug, Default)]
pub(crate) struct Transport {
    /// An upper bound on the bytes sent to any one peer without a channel since `light_since`.
    light_bytes: usize,
    light_since: Monotonic,
    /// Sorted by node.
    channels: Vec<Channel>,
    /// The first packet number of a new channel. It is above all numbers of dropped channels, which
    /// their peers may still remember.
    first_packet: u64,
    timer: Due,
}

/// A copy that waits for the congestion window.
#[derive(Clone, Copy, Debug)]
pub(super) struct Queued {
    pub(super) id: MessageId,
    pub(super) link: LinkId,
    /// Whether to leave out the payload, because the peer is known to have it.
    pub(super) is_bare: bool,
    pub(super) since: Monotonic,
}

/// The traffic with one peer, which need not be a neighbour.
#[derive(Debug)]
pub(super) struct Channel {
    pub(super) node: NodeId,
    pub(super) queue: VecDeque<Queued>,
    /// While only announcements are queued, when they are due.
    pub(super) gathers_until: Monotonic,
    /// Until when further acknowledgements wait for each other, and whether any does.
    acks_wait_until: Monotonic,
    has_waiting_acks: bool,
    pub(super) duplicates: Duplicates,
    /// Whether no other channel lags, and whether the peer has got a message of its backlog elsewhere.
    pub(super) lags_alone: bool,
    pub(super) is_overtaken: bool,
    /// The chunk frames that the current flush has found lost.
    lost_frames: u64,
    flight: Flight,
    uploads: Uploads,
    received: Received,
    /// When the latest packet reached the socket.
    received_at: Monotonic,
    /// Whether a short message has found the window closed since the last flush.
    is_blocked: bool,
    used_at: Monotonic,
    /// Until when the peer counts as having a backlog; see [`Channel::keeps_up`].
    behind_until: Monotonic,
    /// The channel's next deadline, as computed when it was last flushed.
    deadline: Option<Monotonic>,
    /// Flushes skip the channel until this time, because a busy node has many channels and most
    /// inputs affect only one. Any change to the channel resets it to 0.
    skip_until: Monotonic,
}

impl Transport {
    fn search(&self, node: NodeId) -> Result<usize, usize> {
        self.channels.binary_search_by_key(&node, |channel| channel.node)
    }

    fn get_mut(&mut self, node: NodeId) -> Option<&mut Channel> {
        self.search(node).ok().map(|index| self.channels[index].mark_dirty())
    }

    pub(super) fn duplicates(&mut self, node: NodeId) -> Option<&mut Duplicates> {
        self.search(node).ok().map(|index| &mut self.channels[index].duplicates)
    }

    /// Returns the channel to a peer, creating it if necessary.
    pub(super) fn channel(&mut self, fx: &Effects, node: NodeId) -> &mut Channel {
        let index = self.search(node).unwrap_or_else(|index| {
            let channel = Channel {
                node,
                queue: VecDeque::new(),
                gathers_until: Monotonic(0),
                duplicates: Duplicates::default(),
                acks_wait_until: Monotonic(0),
                has_waiting_acks: false,
                lags_alone: false,
                is_overtaken: false,
                lost_frames: 0,
                flight: Flight::new(fx.now, fx.datagram_bytes_max(node), self.first_packet),
                uploads: Uploads::default(),
                received: Received::default(),
                received_at: fx.now,
                is_blocked: false,
                used_at: fx.now,
                behind_until: Monotonic(0),
                deadline: None,
                skip_until: Monotonic(0),
            };
            self.channels.insert(index, channel);
            index
        });

        self.channels[index].used_at = fx.now;
        self.channels[index].mark_dirty()
    }

    /// Counts a short message that is about to be sent to one or more peers.
    pub(super) fn on_short_message(&mut self, now: Monotonic, bytes: usize) {
        if now.since(self.light_since) > LIGHT_PERIOD {
            self.light_bytes = 0;
            self.light_since = now;
        }
        self.light_bytes += bytes;
    }

    /// Charges a copy of `bytes` to a peer's window. Returns `false` if it has to be queued.
    pub(super) fn try_send(&mut self, fx: &Effects, to: NodeId, bytes: usize) -> bool {
        let channel = match self.search(to) {
            Ok(index) => &mut self.channels[index],
            Err(_) if self.light_bytes <= LIGHT_BYTES => return true,
            Err(_) => self.channel(fx, to),
        };
        let may_send = channel.queue.is_empty() && channel.may_send(fx.now);
        if may_send {
            channel.on_sent(fx.now, bytes);
        }
        may_send
    }

    /// Returns the size up to which a run (a batch of consecutive messages) can be handled as a
    /// unit, because [`Transport::try_send`] would give the same answer for each of its copies.
    pub(super) fn run_bytes_max(&self, fx: &Effects, to: NodeId) -> usize {
        match self.search(to).map(|index| &self.channels[index]) {
            // All copies are queued behind the waiting ones, however many there are.
            Ok(channel) if !channel.queue.is_empty() => usize::MAX,
            Ok(channel) => channel.run_bytes_max(fx),
            Err(_) => 0,
        }
    }

    /// Queues a copy. If the queue is very long, the copy is dropped unless it `is_first` on its
    /// link.
    pub(super) fn queue(&mut self, fx: &Effects, to: NodeId, copy: Queued, is_first: bool) {
        let channel = self.channel(fx, to);
        if !channel.gathers(fx, copy.id, copy.is_bare) {
            channel.gathers_until = Monotonic(0);
        } else if channel.queue.is_empty() {
            channel.gathers_until = fx.now + channel.gathering_time();
        }
        if is_first || channel.queue.len() < QUEUED_REPEATS_MAX {
            channel.queue.push_back(copy);
        }
    }

    /// Whether a copy waits for others to share its datagram, even if the window has room.
    pub(super) fn gathers(&self, fx: &Effects, to: NodeId, id: MessageId, is_bare: bool) -> bool {
        self.search(to).is_ok_and(|index| self.channels[index].gathers(fx, id, is_bare))
    }

    /// Returns whether acknowledgements may go to a peer now. If not, the node wakes up when they may.
    pub(super) fn may_acknowledge(&mut self, fx: &Effects, to: NodeId) -> bool {
        let Ok(index) = self.search(to) else { return true };
        let channel = &mut self.channels[index];

        channel.has_waiting_acks = fx.now < channel.acks_wait_until;
        if channel.has_waiting_acks {
            channel.mark_dirty();
        } else if channel.duplicates.is_way_back_full(fx.now) {
            channel.acks_wait_until = fx.now + channel.gathering_time() / 2;
        }
        !channel.has_waiting_acks
    }

    /// Whether copies for a peer wait for its window.
    pub(super) fn has_backlog(&self, node: NodeId) -> bool {
        self.search(node).is_ok_and(|index| !self.channels[index].queue.is_empty())
    }

    /// Returns since when the oldest of those copies has waited.
    pub(super) fn backlog_since(&self, node: NodeId) -> Option<Monotonic> {
        Some(self.channels[self.search(node).ok()?].queue.front()?.since)
    }

    /// Whether other peers are fetching a message, and `node` is not.
    pub(super) fn is_uploading_to_others(&self, id: MessageId, node: NodeId) -> bool {
        let mut fetching = self.channels.iter().filter(|it| it.uploads.contains(id)).peekable();
        fetching.peek().is_some() && fetching.all(|channel| channel.node != node)
    }

    pub(super) fn channels_mut(&mut self) -> impl Iterator<Item = &mut Channel> {
        self.channels.iter_mut()
    }

    /// Records a request for chunks. Returns whether it is new, or `None` if it is refused.
    pub(super) fn on_fetch(
        &mut self,
        fx: &Effects,
        from: NodeId,
        id: MessageId,
        chunks: ChunkSet,
    ) -> Option<bool> {
        let Channel { uploads, flight, .. } = self.channel(fx, from);
        let counts_as = if flight.has_repaired(id) { CountsAs::Repair } else { CountsAs::Copy };
        let request = Request { id, chunks, counts_as };

        // An origin serves each neighbour's backlog in another order, so that they can supply each other.
        let is_shuffled = id.origin.node == fx.config.node && uploads.lag(fx.now) > SHUFFLE_FROM;
        let offset_ms =
            if is_shuffled { mix(id.sequence ^ mix(from.0.into())) % SHUFFLE_MS } else { 0 };
        uploads.request(fx.now + Duration::from_millis(offset_ms), request)
    }

    /// Sends a page of history of `bytes`, after all else.
    pub(super) fn send_history(&mut self, fx: &Effects, to: NodeId, id: MessageId, bytes: usize) {
        self.channel(fx, to).uploads.push_page(id, bytes.div_ceil(CHUNK_BYTES) as u32);
    }

    /// Notes that chunks of a message have arrived, or that its download has ended.
    pub(super) fn on_payload_changed(&mut self, id: MessageId) {
        for channel in self.channels.iter_mut().filter(|channel| channel.uploads.contains(id)) {
            channel.mark_dirty();
        }
    }

    pub(super) fn on_cancel(&mut self, from: NodeId, id: MessageId) {
        if let Some(channel) = self.get_mut(from) {
            channel.uploads.cancel(id);
        }
    }

    /// Records a chunk frame or a ping, to be acknowledged.
    pub(super) fn on_packet(&mut self, fx: &mut Effects, from: NodeId, packet: u64, ack_now: bool) {
        let channel = self.channel(fx, from);
        channel.received.on_packet(packet, ack_now);
        channel.received_at = fx.now - fx.socket_wait;
        if channel.received.is_full() {
            channel.acknowledge(fx);
        }
    }

    /// Notes for how long the peer's host held what its next echo or acknowledgement answers.
    pub(crate) fn on_ack_delay(&mut self, from: NodeId, delay: Duration) {
        if let Some(channel) = self.get_mut(from) {
            channel.flight.ack_delay = delay;
        }
    }

    /// Takes the peer's timestamp of its next answer, or without one, its request for such timestamps.
    pub(crate) fn on_answer_time(&mut self, fx: &Effects, from: NodeId, stamp: Option<u32>) {
        match stamp {
            None => self.channel(fx, from).flight.way_back.on_request(fx.now),
            Some(stamp) => {
                self.get_mut(from)
                    .into_iter()
                    .for_each(|it| it.flight.way_back.on_stamp(fx.now, stamp));
            }
        }
    }

    /// Call this before an echo.
    pub(crate) fn stamp_answer(&self, fx: &mut Effects, to: NodeId) {
        if let Ok(index) = self.search(to) {
            self.channels[index].flight.way_back.stamp_answer(fx, to);
        }
    }

    pub(super) fn on_ack(&mut self, fx: &mut Effects, from: NodeId, ack: PacketAck) {
        if let Some(Channel { flight, uploads, .. }) = self.get_mut(from) {
            flight.on_ack(fx, from, ack, |chunks| uploads.on_acked(chunks));
        }
    }

    /// Handles the echo of a timestamp, which shows that the short messages sent before the
    /// timestamp have left the network.
    pub(super) fn on_echo(&mut self, fx: &Effects, from: NodeId, stamp: u32) {
        if let Some(channel) = self.get_mut(from) {
            let in_flight = channel.flight.bytes();
            channel.flight.on_echo(fx, from, stamp);
            let controller = &channel.flight.controller;
            if controller.has_queue(fx.now)
                && (controller.has_standing_queue()
                    || controller.is_cpu_bound(in_flight)
                    || channel.duplicates.is_on_trial(fx.now))
            {
                channel.duplicates.on_full(fx.now);
            }
        }
    }

    pub(super) fn on_peer_gone(&mut self, node: NodeId) {
        if let Ok(index) = self.search(node) {
            self.first_packet =
                self.first_packet.max(self.channels.remove(index).flight.next_packet);
        }
    }

    pub(crate) fn deadline(&self) -> Option<Monotonic> {
        self.timer.earliest()
    }

    /// Stops an expired timer. The flush that follows does the work and sets it again.
    pub(super) fn tick(&mut self, now: Monotonic) {
        self.timer.take_if_due(now);
    }

    /// Sends acknowledgements, chunks and probes. Call it after short messages have had their turn.
    pub(super) fn flush(
        &mut self,
        fx: &mut Effects,
        links: &Links,
        payloads: &mut dyn Payloads,
    ) -> u64 {
        let Self { channels, timer, first_packet, .. } = self;
        *timer = Due::default();
        let mut lost_frames = 0;

        channels.retain_mut(|channel| {
            let is_due = channel.skip_until <= fx.now;
            if is_due {
                let mut due = Due::default();
                channel.flush(fx, links, payloads, &mut due);
                lost_frames += std::mem::take(&mut channel.lost_frames);
                // The channel is not notified of a new session, so it is never skipped before that.
                let skip = if channel.has_session(fx) { SKIP_MAX } else { Duration::ZERO };
                channel.deadline = due.earliest();
                channel.skip_until =
                    channel.deadline.map_or(fx.now + skip, |at| at.min(fx.now + skip));
            }
            channel.deadline.into_iter().for_each(|at| timer.at(at));

            let is_expired = is_due && channel.is_expired(fx.now, links);
            if is_expired {
                *first_packet = channel.flight.next_packet.max(*first_packet);
            }
            !is_expired
        });
        lost_frames
    }

    /// Returns the peers whose paths drop long datagrams.
    pub(crate) fn black_holes(&self) -> impl Iterator<Item = NodeId> {
        let proven = self.channels.iter().filter(|channel| channel.flight.black_hole.is_proven());
        proven.map(|channel| channel.node)
    }

    /// See [`Node::report_lasting_loss`](crate::Node::report_lasting_loss).
    pub(crate) fn report_lasting_loss(
        &mut self,
        now: Monotonic,
        mut fall_back: impl FnMut(NodeId) -> bool,
    ) {
        for channel in &mut self.channels {
            if std::mem::take(&mut channel.flight.lasting_loss.is_found) && fall_back(channel.node)
            {
                channel.mark_dirty().flight.controller.forget_loss(now);
            }
        }
    }

    pub(super) fn is_unused(&self) -> bool {
        self.channels.is_empty()
    }

    /// Whether copies or chunks are still to be sent or acknowledged.
    pub(crate) fn is_sending(&self) -> bool {
        self.channels.iter().any(Channel::is_sending)
    }

    pub(crate) fn status(&self) -> Vec<LinkStatus> {
        let status = |channel: &Channel| LinkStatus {
            node: channel.node,
            rtt_us: channel.flight.controller.rtt.smoothed().map(|rtt| rtt.as_micros() as u64),
            window_bytes: channel.flight.controller.window() as u64,
            in_flight_bytes: channel.flight.bytes() as u64,
            queued_messages: channel.queue.len() as u64,
        };
        self.channels.iter().map(status).collect()
    }
}

impl Channel {
    /// Makes the next flush look at the channel.
    fn mark_dirty(&mut self) -> &mut Self {
        self.skip_until = Monotonic(0);
        self
    }

    fn gathers(&self, fx: &Effects, id: MessageId, is_bare: bool) -> bool {
        self.duplicates.announces(fx.now, id)
            || (is_bare && self.duplicates.is_way_back_full(fx.now))
    }

    fn gathering_time(&self) -> Duration {
        self.flight.rtt().min(ANNOUNCEMENT_DELAY_MAX)
    }

    /// Whether a short message may be sent now. If not, the node wakes up when one may.
    pub(super) fn may_send(&mut self, now: Monotonic) -> bool {
        let may_send = self.mark_dirty().flight.may_send_short(now);
        self.is_blocked |= !may_send;
        if !may_send && self.flight.controller.has_queue(now) {
            self.duplicates.on_full(now);
        }
        may_send
    }

    /// Returns the bytes below which a run may be sent now. Until the handshake has established a
    /// session, only a few frames can wait for it, so the result is 0 and messages go one by one.
    pub(super) fn run_bytes_max(&self, fx: &Effects) -> usize {
        if self.has_session(fx) { self.flight.room(fx.now) } else { 0 }
    }

    /// Charges a short message to the window.
    pub(super) fn on_sent(&mut self, now: Monotonic, bytes: usize) {
        self.mark_dirty().used_at = now;
        self.flight.on_short_sent(now, bytes);
    }

    /// Returns the longest payload that may go in one frame, even if that exceeds a packet. Its parts
    /// leave together, and the loss of one costs all. So narrow and lossy paths keep to chunks.
    pub(super) fn whole_bytes_max(&self, fx: &Effects) -> usize {
        if fx.sessions.is_lossy(fx.now, self.node) {
            return 0;
        }

        let controller = &self.flight.controller;
        let burst = controller.burst_bytes().max(controller.window() / 4);
        form::IN_PARTS_BYTES_MAX.min(controller.window()).min(burst)
    }

    /// Whether copies or chunks wait so long that the peer may be better served by another source.
    pub(super) fn lags(&self, now: Monotonic) -> bool {
        let copies = self.queue.front().map_or(Duration::ZERO, |copy| now.since(copy.since));
        copies.max(self.uploads.lag(now)) > SHUFFLE_FROM
    }

    /// Whether the flood's origin goes on pushing its stream to a peer that lags, which then reads the store in
    /// order, as with TCP. Requests would cost round trips on a path that has just stalled.
    ///
    /// Peers that lag together may share a link, and had better supply each other.
    pub(super) fn is_fed(&self, now: Monotonic) -> bool {
        let is_recent = |copy: &Queued| now.since(copy.since) < FED_LAG_MAX;
        self.lags_alone && !self.is_overtaken && self.queue.front().is_some_and(is_recent)
    }

    /// Takes what the peer has yet to acknowledge, to see whether duplicates would do more harm than good.
    ///
    /// A peer that is behind needs the room to catch up. And a heavy stream to another site has to be ready
    /// for a dip, so it has duplicates only while they make up for losses.
    pub(super) fn on_unacked(&mut self, fx: &Effects, messages: usize, bytes: u64) {
        let is_behind = messages > BEHIND_ABOVE && self.duplicates.is_full(fx.now);
        let is_heavy = bytes > HEAVY_ABOVE_BYTES
            && messages > HEAVY_ABOVE
            && fx.sessions.rtt(self.node).is_far()
            && !fx.sessions.is_lossy(fx.now, self.node);
        if is_behind || is_heavy {
            self.duplicates.on_full(fx.now);
        }
    }

    /// Whether a large upload is in progress, behind which a pushed message would block the queue.
    pub(super) fn has_bulk(&self) -> bool {
        self.uploads.has_bulk()
    }

    /// Whether at most one window has lately waited beside the first queued copy, if each has a payload
    /// of `bytes`. Otherwise a request costs the peer no time, and lets it choose another source.
    /// Many `unacked` messages show a backlog at the peer, which has no room for pushed chunks then.
    pub(super) fn keeps_up(&mut self, now: Monotonic, bytes: usize, unacked: usize) -> bool {
        let controller = &self.flight.controller;
        let queued = self.queue.len().saturating_sub(1).saturating_mul(bytes);
        if queued.saturating_add(self.uploads.unsent_bytes()) > controller.window()
            || unacked > PUSHES_MAX
        {
            let rtt = controller.rtt.smoothed().unwrap_or_default();
            self.behind_until = now + BACKLOG_MEMORY_MIN.max(rtt * 2);
        }
        self.behind_until <= now
    }

    /// Sends the chunks of the last pushed message, and returns whether another may follow.
    pub(super) fn may_push(&mut self, fx: &mut Effects, payloads: &mut dyn Payloads) -> bool {
        self.uploads.finish_push(fx, self.node, &mut self.flight, payloads)
    }

    /// Sends a payload of `bytes` as if the peer had requested it.
    pub(super) fn push(&mut self, now: Monotonic, id: MessageId, bytes: usize) {
        self.uploads.push(now, id, bytes.div_ceil(CHUNK_BYTES) as u32);
    }

    /// Like [`Channel::on_sent`], for a repair.
    pub(super) fn on_repair_sent(&mut self, fx: &Effects, id: MessageId, bytes: usize) {
        self.flight.on_repair(fx.now, id, bytes);
        self.on_sent(fx.now, bytes);
    }

    /// Sends the acknowledgement, chunks and probes that are due, and sets `timer` to the channel's
    /// next deadline.
    fn flush(
        &mut self,
        fx: &mut Effects,
        links: &Links,
        payloads: &mut dyn Payloads,
        timer: &mut Due,
    ) {
        if self.gathers_until > fx.now {
            timer.at(self.gathers_until);
        }
        if self.has_waiting_acks && self.acks_wait_until > fx.now {
            timer.at(self.acks_wait_until);
        }

        let awaits_handshake = !self.has_session(fx) && links.to(self.node).is_some();
        self.acknowledge(fx);

        let Self { node, flight, uploads, lost_frames, .. } = self;
        let mut is_blocked = std::mem::take(&mut self.is_blocked);
        flight.close_batch_if_due(fx, *node, is_blocked);
        flight.detect_losses(fx.now, |chunks| {
            let (_, range) = &chunks;
            let bytes = u64::from(range.count) * CHUNK_BYTES as u64;
            fx.transport_counters().chunk_bytes_lost += bytes;
            *lost_frames += 1;
            uploads.on_lost(chunks);
        });
        if std::mem::take(&mut flight.has_new_loss) {
            fx.sessions.on_loss(fx.now, *node);
        }

        if !uploads.is_empty() {
            self.used_at = fx.now;
            let has_blocked_chunks = uploads.send(fx, *node, flight, payloads);
            if has_blocked_chunks {
                is_blocked = true;
                flight.close_batch_if_due(fx, *node, is_blocked);
            }
        }

        // Do not probe: membership already retries the handshake with a neighbour, and each probe
        // would trigger another attempt.
        if awaits_handshake {
            return;
        }

        if flight.bytes() > LIGHT_BYTES {
            flight.way_back.request_stamps(fx, *node);
        }
        if let Some(deadline) = flight.check_path(fx, *node) {
            self.used_at = fx.now;
            timer.at(deadline);
        }
        let initial_timeout = |fx: &Effects| links.answer_timeout(fx, *node);
        if let Some(deadline) = flight.poll(fx, *node, is_blocked, initial_timeout) {
            timer.at(deadline);
        }
    }

    /// Acknowledges the peer's packets, if that is due.
    fn acknowledge(&mut self, fx: &mut Effects) {
        if let Some(ack) = self.received.take_ack() {
            self.flight.way_back.stamp_answer(fx, self.node);
            fx.send_ack_delay(self.node, fx.now.since(self.received_at));
            fx.send_transfer(self.node, &TransferFrame::Ack(ack));
        }
    }

    pub(super) fn has_session(&self, fx: &Effects) -> bool {
        fx.sessions.addr_of(self.node).is_some()
    }

    fn is_sending(&self) -> bool {
        !self.queue.is_empty() || !self.uploads.is_empty() || self.flight.has_packets()
    }

    /// Whether the channel is idle, or leads to a silent peer that membership does not watch.
    fn is_expired(&self, now: Monotonic, links: &Links) -> bool {
        if !self.is_sending() {
            return now.since(self.used_at) > IDLE_TIMEOUT;
        }
        self.flight.silence(now) > SILENCE_MAX && links.to(self.node).is_none()
    }
}
