//! What is in flight to one peer, and loss detection (RFC 9002, section 6).
//!
//! Chunk frames have packet numbers and are acknowledged individually. Copies of short messages
//! have none, so that they stay small. They are counted in
//! batches, each followed by a timestamp whose echo shows that the batch has left the network.
//! Lost copies are retransmitted by `recovery`, not by this module.
//!
//! A *ping* is a packet without chunks. A *probe* asks a silent peer for an answer, with a ping or
//! with a timestamp. A packet or batch is *skipped* if a later one was acknowledged first.
//!
//! With repair off, or if every node is a partner, nothing acknowledges short copies, and they
//! bypass congestion control. One packet of short messages may always pass the chunks that wait,
//! and one chunk the short messages.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use super::black_hole::BlackHole;
use super::congestion::{Controller, PACKET_BYTES, Sent};
use super::delay::Waits;
use super::lasting_loss::LastingLoss;
use super::received::is_acked;
use super::way_back::WayBack;
use super::{LIGHT_BYTES, LIGHT_PERIOD};
use crate::datagram::frame::Frame;
use crate::datagram::header::{HEADER_BYTES_MAX, TAG_BYTES};
use crate::datagram::outbox::FRAME_BYTES_MAX;
use crate::datagram::purpose::Purpose;
use crate::datagram::transfer::{ChunkRange, PacketAck, TransferFrame};
use crate::effects::Effects;
use crate::ids::{MessageId, NodeId};
use crate::time::Monotonic;
use crate::time::round_trip;
use crate::time::timers::back_off;

/// The most bytes between two requests for an acknowledgement.
const ACK_INTERVAL_MAX: usize = 16 * PACKET_BYTES;
/// While chunks are sent only sporadically, an acknowledgement is requested this often.
const ACK_DELAY: Duration = Duration::from_millis(2);
/// The least time that a skipped packet is given to arrive.
const REORDERING_MIN: Duration = Duration::from_millis(1);
/// Silence is an *outage*, which resets the window, once it has lasted longer than both this time
/// and four probe timeouts.
const OUTAGE_AFTER: Duration = Duration::from_secs(1);
/// An outage also takes at least this many unanswered probes.
const OUTAGE_PROBES: u8 = 3;
/// The most batches that wait for an echo. Beyond that, the oldest two are merged.
const BATCHES_MAX: usize = 1_024;

/// The most batches into which a full window is cut.
const BLOCKED_BATCHES_MAX: usize = 32;

/// The most unanswered pings that are remembered.
const PINGS_MAX: usize = 64;
/// The most repairs that are remembered, to notice that one is repeated.
const REPAIRED_MAX: usize = 1_024;
/// The bytes that a datagram takes apart from its frames.
const DATAGRAM_OVERHEAD_BYTES: usize = HEADER_BYTES_MAX + TAG_BYTES;
/// The frame type, kind and length of a long ping.
const PING_OVERHEAD_BYTES: usize = 5;

/// The chunks in a packet.
pub(super) type Chunks = (MessageId, ChunkRange);

#[derive(Debug)]
struct Packet {
    number: u64,
    sent: Sent,
    /// `None` for a ping.
    chunks: Option<Chunks>,
    /// The length of the frame, or 0 for a ping without padding.
    frame_bytes: usize,
}

#[derive(Debug)]
pub(super) struct Flight {
    pub(super) controller: Controller,
    /// The bytes of short messages that no timestamp has followed yet, and when the first was sent.
    open_batch_bytes: usize,
    open_batch_since: Monotonic,
    /// The closed batches that wait for an echo, and their total bytes.
    batches: VecDeque<Sent>,
    batch_bytes: usize,
    /// Batches that a later one has overtaken, and since when. They are no longer in flight.
    skipped_batches: VecDeque<(Monotonic, Sent)>,
    /// The send time of the newest timestamp that was echoed.
    newest_echoed: Monotonic,
    /// The chunk frames and pings that wait for an acknowledgement, and their total bytes.
    packets: VecDeque<Packet>,
    packet_bytes: usize,
    /// Packets that a later one has overtaken, and since when. They are no longer in flight.
    skipped: VecDeque<(Monotonic, Packet)>,
    pub(super) next_packet: u64,
    /// The bytes sent since an acknowledgement was last requested, at `ack_requested_at`.
    bytes_since_ack_request: usize,
    ack_requested_at: Monotonic,
    last_ack: Option<PacketAck>,
    /// The delay that the peer has reported for its next echo or acknowledgement.
    pub(super) ack_delay: Duration,
    pub(super) way_back: WayBack,
    /// Whether the path has reordered packets.
    reorders: bool,
    /// When something was last sent or acknowledged, and the probes since the last answer.
    active_at: Monotonic,
    probes: u8,
    /// Since when an answer has been awaited.
    silent_since: Option<Monotonic>,
    /// The messages that were recently sent as repairs.
    repaired: BTreeSet<MessageId>,
    /// The bytes of frames that fit one datagram.
    datagram_room: usize,
    pub(super) black_hole: BlackHole,
    pub(super) lasting_loss: LastingLoss,
    /// Whether anything was lost since the channel was last flushed.
    pub(super) has_new_loss: bool,
}

impl Flight {
    pub(super) fn new(now: Monotonic, datagram_bytes: usize, next_packet: u64) -> Self {
        Self {
            controller: Controller::new(now, datagram_bytes),
            open_batch_bytes: 0,
            open_batch_since: now,
            batches: VecDeque::new(),
            skipped_batches: VecDeque::new(),
            newest_echoed: Monotonic(0),
            batch_bytes: 0,
            packets: VecDeque::new(),
            packet_bytes: 0,
            skipped: VecDeque::new(),
            next_packet,
            bytes_since_ack_request: 0,
            ack_requested_at: Monotonic::default(),
            last_ack: None,
            ack_delay: Duration::ZERO,
            way_back: WayBack::default(),
            reorders: false,
            active_at: now,
            probes: 0,
            silent_since: None,
            repaired: BTreeSet::new(),
            datagram_room: datagram_bytes.saturating_sub(DATAGRAM_OVERHEAD_BYTES),
            black_hole: BlackHole::default(),
            lasting_loss: LastingLoss::default(),
            has_new_loss: false,
        }
    }

    pub(super) fn bytes(&self) -> usize {
        self.open_batch_bytes + self.batch_bytes + self.packet_bytes
    }

    /// Returns the bytes that the window and the pacer allow now.
    pub(super) fn room(&self, now: Monotonic) -> usize {
        self.controller
            .window()
            .saturating_sub(self.bytes())
            .min(self.controller.pacing_allowance(now))
    }

    fn has_room(&self, now: Monotonic) -> bool {
        self.bytes() < self.controller.window() && self.controller.paced_until(now).is_none()
    }

    /// Whether a short message may be sent now.
    pub(super) fn may_send_short(&self, now: Monotonic) -> bool {
        self.has_room(now) || self.may_bypass_chunks()
    }

    /// Up to one packet of short messages may bypass a window that chunks have filled.
    fn may_bypass_chunks(&self) -> bool {
        self.packet_bytes > 0 && self.open_batch_bytes + self.batch_bytes < PACKET_BYTES
    }

    /// Whether a chunk frame may be sent now. Short messages cannot starve chunks completely.
    pub(super) fn may_send_chunks(&self, now: Monotonic) -> bool {
        self.has_room(now) || (self.packet_bytes == 0 && self.controller.paced_until(now).is_none())
    }

    pub(super) fn has_packets(&self) -> bool {
        !self.packets.is_empty() || !self.skipped.is_empty()
    }

    /// How long the peer has not answered.
    pub(super) fn silence(&self, now: Monotonic) -> Duration {
        self.silent_since.map_or(Duration::ZERO, |since| now.since(since))
    }

    /// Notes that `bytes` were just sent and await an answer, and describes them for the
    /// controller.
    fn sent_now(&mut self, now: Monotonic, bytes: usize) -> Sent {
        self.active_at = now;
        self.silent_since.get_or_insert(now);
        self.controller.track(now, bytes, self.bytes())
    }

    /// Counts a copy of a short message, which is in the outbox.
    pub(super) fn on_short_sent(&mut self, now: Monotonic, bytes: usize) {
        // A batch that is still open after `LIGHT_PERIOD` is forgotten, so that light traffic never
        // adds up to a batch that needs a timestamp.
        if self.open_batch_bytes == 0 || now.since(self.open_batch_since) > LIGHT_PERIOD {
            self.open_batch_bytes = 0;
            self.open_batch_since = now;
        }
        self.open_batch_bytes += bytes;
        self.controller.on_sent(now, bytes);
        self.lasting_loss.on_sent(bytes);
    }

    /// Notes a repair. The first of a message may serve a peer that is far behind, but another
    /// shows that the one before was lost.
    pub(super) fn on_repair(&mut self, now: Monotonic, id: MessageId, bytes: usize) {
        if !self.repaired.insert(id) {
            // Whatever the configured room, only a frame above one packet has parts.
            let part_room = self.datagram_room.max(FRAME_BYTES_MAX);
            // A manifest is also repeated if the peer had no room for its download.
            self.has_new_loss |= bytes > part_room;

            self.black_hole.on_lost(now, bytes.min(part_room), self.datagram_room);
            self.lasting_loss.on_lost(now, now, bytes, self.rtt());
        } else if self.repaired.len() > REPAIRED_MAX {
            self.repaired.clear();
        }
    }

    /// Whether the peer was lately sent a repair of this message.
    pub(super) fn has_repaired(&self, id: MessageId) -> bool {
        self.repaired.contains(&id)
    }

    pub(super) fn rtt(&self) -> Duration {
        self.controller.rtt.smoothed().unwrap_or_default()
    }

    /// Ends the current batch if it is large enough, or if something waits for the window.
    pub(super) fn close_batch_if_due(&mut self, fx: &mut Effects, to: NodeId, is_blocked: bool) {
        let is_large_enough =
            self.open_batch_bytes >= self.controller.batch_bytes().max(LIGHT_BYTES);
        // Each echo makes room for as much as it answers, so tiny batches would stay tiny (RFC 813).
        let blocked_min = match self.batches.is_empty() {
            true => 1,
            false => (self.controller.window() / BLOCKED_BATCHES_MAX).max(PACKET_BYTES / 2),
        };
        if is_large_enough || (is_blocked && self.open_batch_bytes >= blocked_min) {
            self.close_batch(fx, to);
        }
    }

    /// Ends the current batch with a timestamp. Batches with equal timestamps are merged.
    fn close_batch(&mut self, fx: &mut Effects, to: NodeId) {
        let sent = self.sent_now(fx.now, self.open_batch_bytes);
        self.batch_bytes += std::mem::take(&mut self.open_batch_bytes);
        match self.batches.back_mut() {
            Some(last) if round_trip::timestamp(last.at) == round_trip::timestamp(sent.at) => {
                last.bytes += sent.bytes;
                last.was_limited |= sent.was_limited;
            }
            _ => self.batches.push_back(sent),
        }
        if self.batches.len() > BATCHES_MAX {
            let bytes = self.batches.pop_front().map_or(0, |oldest| oldest.bytes);
            self.batches[0].bytes += bytes;
        }
        fx.send_timestamp(to);
    }

    /// Handles the echo of any timestamp. The batch that ended with that timestamp has arrived.
    /// Earlier batches, whose own echo is missing, count as lost, unless the path reorders.
    pub(super) fn on_echo(&mut self, fx: &Effects, from: NodeId, stamp: u32) {
        let now = fx.now;
        let waits = self.take_waits(fx);

        // Timestamps wrap around, so compare their ages instead of their values.
        let age = round_trip::since_timestamp(now, stamp);
        let age_of = |sent: &Sent| round_trip::since_timestamp(now, round_trip::timestamp(sent.at));

        // Timestamps count microseconds.
        if now - age + Duration::from_micros(1) < self.newest_echoed {
            self.on_reordering(now);
            let index = self.skipped_batches.iter().position(|(_, sent)| age_of(sent) == age);
            if let Some((_, sent)) = index.and_then(|index| self.skipped_batches.remove(index)) {
                self.controller.on_acked(now, sent);
            }
        }
        self.newest_echoed = self.newest_echoed.max(now - age);

        while let Some(sent) = self.batches.pop_front_if(|sent| age_of(sent) >= age) {
            self.batch_bytes -= sent.bytes;
            if age_of(&sent) == age {
                self.controller.on_rtt(now, sent, waits, fx.sessions.rtt(from));
                self.controller.on_acked(now, sent);
            } else if self.reorders {
                self.skipped_batches.push_back((now, sent));
            } else {
                self.on_lost(now, sent);
            }
            self.on_answer(now);
        }
    }

    fn on_lost(&mut self, now: Monotonic, sent: Sent) {
        self.controller.on_lost(now, sent);
        self.has_new_loss = true;
    }

    fn take_waits(&mut self, fx: &Effects) -> Waits {
        Waits {
            in_hosts: std::mem::take(&mut self.ack_delay).saturating_add(fx.socket_wait),
            on_way_back: self.way_back.take_queued().saturating_sub(fx.socket_wait),
        }
    }

    fn on_answer(&mut self, now: Monotonic) {
        let awaits_more = !self.batches.is_empty() || !self.packets.is_empty();
        self.active_at = now;
        self.probes = 0;
        self.silent_since = awaits_more.then_some(now);
    }

    /// Records a chunk frame of `bytes`. Returns its packet number, and whether it should ask for
    /// an acknowledgement. `more_is_ready` says whether another frame could follow at once, and is
    /// `None` for the last frame of a message.
    pub(super) fn on_chunks_sent(
        &mut self,
        now: Monotonic,
        chunks: Chunks,
        bytes: usize,
        more_is_ready: Option<bool>,
    ) -> (u64, bool) {
        // Short messages have filled the window, so no other chunk can follow until this one is
        // acknowledged.
        let exceeds_window = self.packet_bytes == 0 && self.bytes() >= self.controller.window();

        self.bytes_since_ack_request += bytes;
        let ack_interval = (self.controller.window() / 4).min(ACK_INTERVAL_MAX);
        let is_last_of_message = more_is_ready.is_none();
        let is_sporadic =
            || more_is_ready == Some(false) && now.since(self.ack_requested_at) >= ACK_DELAY;
        let ack_now = exceeds_window
            || self.bytes_since_ack_request >= ack_interval
            || is_last_of_message
            || is_sporadic();

        if ack_now {
            self.bytes_since_ack_request = 0;
            self.ack_requested_at = now;
        }

        self.controller.on_sent(now, bytes);
        self.lasting_loss.on_sent(bytes);
        let frame_bytes = bytes.saturating_sub(DATAGRAM_OVERHEAD_BYTES);
        (self.push_packet(now, bytes, frame_bytes, Some(chunks)), ack_now)
    }

    fn push_packet(
        &mut self,
        now: Monotonic,
        bytes: usize,
        frame_bytes: usize,
        chunks: Option<Chunks>,
    ) -> u64 {
        self.packet_bytes += bytes;
        let number = self.next_packet;
        let sent = self.sent_now(now, bytes);
        self.packets.push_back(Packet { number, sent, chunks, frame_bytes });
        self.next_packet += 1;
        number
    }

    /// Handles an acknowledgement, and calls `on_acked` with the chunks that have arrived.
    pub(super) fn on_ack(
        &mut self,
        fx: &mut Effects,
        from: NodeId,
        ack: PacketAck,
        mut on_acked: impl FnMut(Chunks),
    ) {
        let now = fx.now;
        let waits = self.take_waits(fx);

        // Ignore the acknowledgement of a packet that was never sent.
        if ack.largest >= self.next_packet {
            return;
        }

        if let Some(last) = self.last_ack {
            // Align the last bitmap with this one, to find packets that arrived after all.
            let step = ack.largest.checked_sub(last.largest).and_then(|it| it.try_into().ok());
            let was_missing = step.and_then(|step| last.missing.checked_shl(step)).unwrap_or(0);
            let has_late_arrival = (was_missing & !ack.missing) != 0;
            if has_late_arrival || ack.largest < last.largest {
                self.on_reordering(now);
            }
        }
        self.last_ack = Some(ack);

        let covered = self.packets.partition_point(|packet| packet.number <= ack.largest);
        if let Some(newest) = covered.checked_sub(1).map(|index| &self.packets[index]) {
            if newest.number == ack.largest
                && fx.sessions.on_rtt_sample(now, from, now.since(newest.sent.at))
            {
                self.controller.on_rtt(now, newest.sent, waits, fx.sessions.rtt(from));
            }

            // Every packet up to the largest acknowledged one leaves the flight. Those that have
            // arrived are removed from `skipped` again below.
            for packet in self.packets.drain(..covered) {
                self.packet_bytes -= packet.sent.bytes;
                self.skipped.push_back((now, packet));
            }
            self.on_answer(now);
        }

        self.skipped.retain(|(_, packet)| {
            let has_arrived = is_acked(ack, packet.number);
            if has_arrived {
                self.controller.on_acked(now, packet.sent);
                self.black_hole.on_acked(packet.frame_bytes);
                packet.chunks.into_iter().for_each(&mut on_acked);
            }
            !has_arrived
        });
    }

    /// Widens the reordering window, and undoes the response to what it was too short for.
    fn on_reordering(&mut self, now: Monotonic) {
        if !std::mem::replace(&mut self.reorders, true) {
            self.controller.on_first_reordering(now);
        }
    }

    /// How long a skipped packet is given to arrive (RFC 8985, section 6.2).
    fn reordering_window(&self) -> Duration {
        let rtt = self.controller.rtt;
        let window = match self.reorders {
            true => rtt.timeout(REORDERING_MIN).unwrap_or_default(),
            false => rtt.smoothed().unwrap_or_default() / 8,
        };
        window.max(REORDERING_MIN)
    }

    /// Calls `on_lost` with the chunks that are now presumed lost.
    pub(super) fn detect_losses(&mut self, now: Monotonic, mut on_lost: impl FnMut(Chunks)) {
        // These need no timer, because nothing is retransmitted for them.
        while self
            .skipped_batches
            .front()
            .is_some_and(|(at, _)| *at + self.reordering_window() <= now)
            && let Some((_, sent)) = self.skipped_batches.pop_front()
        {
            self.on_lost(now, sent);
        }

        while self.skipped.front().is_some_and(|(at, _)| *at + self.reordering_window() <= now)
            && let Some((_, packet)) = self.skipped.pop_front()
        {
            self.on_lost(now, packet.sent);
            if let Some(chunks) = packet.chunks {
                self.black_hole.on_lost(now, packet.frame_bytes, self.datagram_room);
                self.lasting_loss.on_lost(now, packet.sent.at, packet.sent.bytes, self.rtt());
                on_lost(chunks);
            } else {
                self.black_hole.on_ping_lost(now, packet.frame_bytes);
            }
        }
    }

    /// Sends the next ping of a check for a black hole if it is due, and returns the next deadline.
    pub(super) fn check_path(&mut self, fx: &mut Effects, to: NodeId) -> Option<Monotonic> {
        if let Some(frame_bytes) = self.black_hole.take_ping(fx.now, self.rtt()) {
            self.send_ping(fx, to, frame_bytes);
        }
        self.black_hole.ping_at
    }

    /// Sends a ping, padded to `frame_bytes`. Receivers skip the bytes after the known fields.
    fn send_ping(&mut self, fx: &mut Effects, to: NodeId, frame_bytes: usize) {
        let packet = self.push_packet(fx.now, 0, frame_bytes, None);
        let mut body = Vec::new();
        let kind = TransferFrame::Ping { packet }.encode_into(&mut body);
        body.resize(body.len().max(frame_bytes.saturating_sub(PING_OVERHEAD_BYTES)), 0);
        fx.send_for(Purpose::Signal, to, &Frame::Extension { kind, body: &body });
    }

    /// Sends a probe if one is due, and returns the next deadline. A probe carries no data, so a
    /// spurious timeout retransmits nothing. `is_blocked` says whether anything waits for the
    /// window or the pacer. `initial_timeout` gives the probe timeout until the RTT is known.
    pub(super) fn poll(
        &mut self,
        fx: &mut Effects,
        to: NodeId,
        is_blocked: bool,
        initial_timeout: impl FnOnce(&Effects) -> Duration,
    ) -> Option<Monotonic> {
        let now = fx.now;
        let loss_at = self.skipped.front().map(|(at, _)| *at + self.reordering_window());
        let paced_until = is_blocked.then(|| self.controller.paced_until(now)).flatten();

        // A lost echo matters only while something waits for the window. Otherwise the next echo
        // covers its batch too.
        let awaits_echo = is_blocked && !self.batches.is_empty();
        if !awaits_echo && self.packets.is_empty() {
            return Monotonic::earliest([loss_at, paced_until]);
        }

        let margin = fx.config.timing.ack_timeout_min + ACK_DELAY;
        let measured = self.controller.rtt.timeout(margin);
        let timeout = measured.unwrap_or_else(|| initial_timeout(fx).max(margin));

        if self.probe_at(timeout) <= now {
            if self.probes >= OUTAGE_PROBES && self.silence(now) > OUTAGE_AFTER.max(timeout * 4) {
                self.controller.on_outage();
            }
            self.probes = self.probes.saturating_add(1);

            // Probe for chunks with a ping, and for batches with a timestamp.
            if !self.packets.is_empty() {
                if self.packets.iter().filter(|packet| packet.chunks.is_none()).count() >= PINGS_MAX
                    && let Some(oldest) = self.packets.iter().position(|it| it.chunks.is_none())
                {
                    self.packets.remove(oldest);
                }
                self.send_ping(fx, to, 0);
            }
            if awaits_echo {
                self.close_batch(fx, to);
            }
        }

        Monotonic::earliest([loss_at, paced_until, Some(self.probe_at(timeout))])
    }

    /// Returns when the next probe is due. The wait backs off, and is at least an eighth of the
    /// silence so far.
    fn probe_at(&self, timeout: Duration) -> Monotonic {
        let silence = if self.probes > 0 { self.silence(self.active_at) } else { Duration::ZERO };
        let wait = back_off(timeout, self.probes).max(silence / 8);

        // As in RFC 9002, the wait runs from the last packet. An echo acknowledges no chunks, so a
        // stream of short messages must not postpone the ping that takes lost ones out of the window.
        let since = self.packets.back().map_or(self.active_at, |packet| packet.sent.at);
        since + wait.min(OUTAGE_AFTER.max(timeout))
    }
}
