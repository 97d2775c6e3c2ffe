//! Outgoing frames, buffered in the [`Outbox`] until a flush turns them into [`Outputs`].
//!
//! A frame goes through these steps:
//!
//! 1. **Encode.** An `encode` method appends the frame to the outbox's buffer, and returns an
//!    [`Encoded`] handle to its bytes.
//! 2. **Queue.** A `put` method pairs the handle with a receiver, as an [`Item`]. A frame for
//!    several receivers is thus encoded and stored once.
//! 3. **Batch**, if batching is on. During a flush, `batches` takes all items, holds those that may
//!    wait, and hands back the others along with those that have waited long enough.
//! 4. **Pack.** [`Outbox::drain`] passes each receiver's frames, in order, to `sessions::packing`,
//!    which writes the datagrams to [`Outputs`].
//!
//! [`Outbox::send`] does steps 1 and 2 at once. The frames that it queues are *control frames*, and
//! only they count towards [`CONTROL_BYTES_MAX`].
//!
//! A *copy*, or [`Rumor`], is a frame that carries a broadcast message and its *path*, the nodes
//! that it has passed through. A *first copy* goes to a receiver that is not known to have the
//! message; to any other receiver, a copy is only an acknowledgement. A *run* is a series of copies
//! with the same path that share one [`Encoded`]. A [`TransferFrame`] is an extension frame for a
//! message that is sent in chunks or has an annotation.

use std::cmp::Ordering;
use std::net::SocketAddr;
use std::ops::Range;

use crate::config::{Config, UDP_PAYLOAD_BYTES_MAX};
use crate::datagram::codec;
use crate::datagram::extension::CUSTOM_SIGNAL;
use crate::datagram::frame::{self, Frame, Rumor};
use crate::datagram::header::{HEADER_BYTES_MAX, TAG_BYTES};
use crate::datagram::members::FINGERPRINT;
use crate::datagram::observer::{Observer, classify};
use crate::datagram::parts::Cargo;
use crate::datagram::path;
use crate::datagram::purpose::Purpose;
use crate::datagram::transfer::{COPY_PATH_BYTES_MAX, Manifest, TransferFrame};
use crate::ids::{MessageId, NodeId, PeerAddr};
use crate::report::Event;
use crate::report::observation::FrameGroup;
use crate::report::statistics::Recorded;

/// The most bytes of control frames per flush, which bounds the response to any one datagram.
const CONTROL_BYTES_MAX: usize = 128 << 10;

/// The largest datagram that frames are packed into, except on loopback. It fits one packet on any
/// path (RFC 8200 requires 1,280 bytes, headers included), so short messages get through even if
/// fragments are dropped.
pub(crate) const REMOTE_BYTES_MAX: usize = 1_200;
/// The most bytes of a frame that any path carries in one packet.
pub(crate) const FRAME_BYTES_MAX: usize = REMOTE_BYTES_MAX - HEADER_BYTES_MAX - TAG_BYTES;

/// The datagrams and events that a node has produced; see [`Node::flush`](crate::Node::flush).
///
/// Reuse one value for all flushes, so that a node in a steady state does not allocate.
#[derive(Debug, Default)]
pub struct Outputs {
    pub(crate) bytes: Vec<u8>,
    pub(crate) datagrams: Vec<(PeerAddr, Range<usize>)>,
    /// A scratch buffer for a train, before it is cut into pieces.
    pub(super) train: Vec<u8>,
    /// The events, oldest first.
    pub events: Vec<Event>,
    /// Describes the datagrams, if set. Not a stable API.
    #[doc(hidden)]
    pub observer: Option<Box<Observer>>,
}

impl Outputs {
    /// Returns the destination and bytes of each datagram, in the order in which to send them.
    pub fn datagrams(&self) -> impl Iterator<Item = (SocketAddr, &[u8])> {
        self.datagrams.iter().map(|(to, range)| (to.addr, &self.bytes[range.clone()]))
    }

    /// Removes the datagrams, keeping the events and the allocated memory.
    pub fn clear_datagrams(&mut self) {
        self.bytes.clear();
        self.datagrams.clear();
        if let Some(observer) = &mut self.observer {
            observer.on_clear();
        }
    }

    /// Removes the datagrams and the events, keeping the allocated memory.
    pub fn clear(&mut self) {
        self.clear_datagrams();
        self.events.clear();
    }

    /// Adds a datagram.
    pub(crate) fn push(&mut self, to: PeerAddr, bytes: &[u8]) {
        let start = self.bytes.len();
        self.bytes.extend_from_slice(bytes);
        self.datagrams.push((to, start..self.bytes.len()));
    }

    /// Passes the last datagram to the observer. It has several `pieces` if it is a train.
    pub(super) fn observe(&mut self, pieces: usize, purpose: Purpose, frames: Vec<FrameGroup>) {
        let Some(observer) = &mut self.observer else { return };
        if let Some((to, first)) = self.datagrams.iter().nth_back(pieces - 1) {
            observer.push(to.node, first.start..self.bytes.len(), purpose, frames);
        }
    }

    /// Like [`Outputs::observe`], for a datagram that opens a session.
    pub(super) fn observe_handshake(&mut self) {
        if let Some(frames) = self.observer.as_mut().and_then(|it| it.describe_handshake()) {
            self.observe(1, Purpose::Idle, frames);
        }
    }
}

/// How a frame affects the batch for its receiver, if batching is on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Batching {
    /// The frame waits in the batch, or starts one.
    Wait,
    /// The frame joins a batch that leaves soon, and otherwise goes alone.
    Join,
    /// The frame leaves at once, and flushes the batch.
    Flush,
}

/// A handle to a frame or a run in the outbox's buffer, with the properties needed to pack it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Encoded {
    start: usize,
    end: usize,
    /// Whether the frame belongs to a message's data: a copy, or a transfer frame.
    pub(super) rumor: bool,
    /// Whether the frame is a [`Frame::Summary`]. If the receiver has no session yet, packing
    /// schedules a new summary instead of keeping this one.
    pub(super) summary: bool,
    /// The class of traffic under which the frame is counted.
    pub(super) purpose: Purpose,
    batching: Batching,
    /// Whether the bytes are a run of several frames, which may be split across datagrams.
    is_run: bool,
    /// The number of copies to count if the frames are sent.
    copies: u8,
    has_payload: bool,
}

/// A strategy's copy that found no session with its receiver.
#[derive(Clone, Copy, Debug)]
pub(crate) struct HeldCopy {
    pub(crate) id: MessageId,
    pub(crate) to: NodeId,
    pub(crate) bytes: u64,
    pub(crate) has_payload: bool,
    /// Whether it has now been sent after all.
    pub(crate) is_released: bool,
}

impl Encoded {
    /// Marks the frames as this many copies of messages.
    pub(crate) fn of_copies(self, copies: usize, has_payload: bool) -> Self {
        Self { copies: copies.try_into().expect("a run is short"), has_payload, ..self }
    }

    /// The most frames that a receiver parses these into.
    pub(super) fn frames_max(&self) -> usize {
        self.copies.max(1).into()
    }

    /// Counts the copies as sent. Until then, they may be dropped in a batch or for lack of a session.
    pub(super) fn count_copies(&self, counters: &mut Recorded) {
        match (u64::from(self.copies), self.purpose) {
            (0, _) => {}
            (copies, Purpose::Repair) => {
                counters.repairs_sent += copies;
                counters.repair_payloads_sent += if self.has_payload { copies } else { 0 };
                counters.repair_bytes_sent += self.len() as u64;
            }
            (copies, _) => {
                counters.rumors_sent += copies;
                counters.rumor_bytes_sent += self.len() as u64;
                counters.rumor_payloads_sent += if self.has_payload { copies } else { 0 };
            }
        }
    }

    /// Describes a single frame with these `bytes`, if it is a strategy's copy.
    pub(super) fn as_held(&self, from: NodeId, to: NodeId, bytes: &[u8]) -> Option<HeldCopy> {
        if self.copies == 0 || self.purpose == Purpose::Repair {
            return None;
        }
        let id = *classify(from, frame::parse(from, bytes)?.first()?).1.first()?;
        let bytes = bytes.len() as u64;
        let has_payload = self.has_payload;
        Some(HeldCopy { id, to, bytes, has_payload, is_released: false })
    }

    /// Returns how the frame is batched. Repairs do not wait, because they are already late.
    /// Periodic signals ([`Purpose::Idle`]) do not wait either, because they have their own timers.
    pub(super) fn batching(&self) -> Batching {
        match (self.batching, self.purpose) {
            (Batching::Wait, Purpose::Repair | Purpose::Idle) => Batching::Flush,
            (batching, _) => batching,
        }
    }

    /// Overrides the purpose under which the frame is counted.
    pub(crate) fn with_purpose(self, purpose: Purpose) -> Self {
        Self { purpose, ..self }
    }

    /// The frame's length in bytes.
    pub(crate) fn len(&self) -> usize {
        self.end - self.start
    }

    /// Returns the frame's bytes within the outbox's `buffer`.
    pub(super) fn bytes<'a>(&self, buffer: &'a [u8]) -> &'a [u8] {
        &buffer[self.start..self.end]
    }

    /// Removes and returns the leading frames that fit in `room` bytes. An empty datagram takes
    /// the first frame even if it does not fit.
    pub(super) fn take_front<'a>(
        &mut self,
        buffer: &'a [u8],
        room: usize,
        is_datagram_empty: bool,
    ) -> &'a [u8] {
        let bytes = self.bytes(buffer);
        let length = if bytes.len() <= room {
            bytes.len()
        } else if self.is_run {
            frame::leading_frames_len(bytes, room, is_datagram_empty)
        } else if is_datagram_empty {
            bytes.len()
        } else {
            0
        };
        self.start += length;
        &bytes[..length]
    }

    /// If these frames are a run, moves those that fit in `room` to `datagram`, with a run frame.
    /// Returns whether it moved any.
    pub(super) fn pack_run(&mut self, buffer: &[u8], room: usize, datagram: &mut Vec<u8>) -> bool {
        let length =
            if self.is_run { frame::run::pack(self.bytes(buffer), room, datagram) } else { 0 };
        self.start += length;
        length > 0
    }

    /// Whether the frames carry payloads, which packing may cut into parts.
    pub(super) fn may_be_cut(&self, buffer: &[u8]) -> bool {
        match Cargo::of(self.bytes(buffer)) {
            Some(Cargo::Copy { .. }) => self.has_payload,
            Some(Cargo::Chunk(_)) => true,
            None => false,
        }
    }

    /// Removes and returns the first frame, if any is left.
    pub(super) fn take_first(&mut self, buffer: &[u8]) -> Option<Self> {
        let start = self.start;
        // An empty datagram without room takes exactly one frame.
        let room = 0;
        let is_datagram_empty = true;
        let frame = self.take_front(buffer, room, is_datagram_empty);
        let end = self.start;
        let copies = self.copies.min(1);
        (!frame.is_empty()).then_some(Self { start, end, is_run: false, copies, ..*self })
    }
}

/// One frame to one receiver.
#[derive(Clone, Copy, Debug)]
pub(super) struct Item {
    to: NodeId,
    /// An explicit destination address, such as one that a peer reported. With `None`, the frame
    /// goes to the address of the receiver's session.
    explicit_addr: Option<SocketAddr>,
    pub(super) frame: Encoded,
    /// Whether the frame is a first copy, whose receiver [`Outbox::drain`] serves early.
    is_first_copy: bool,
}

impl Item {
    pub(super) fn receiver(&self) -> (NodeId, Option<SocketAddr>) {
        (self.to, self.explicit_addr)
    }

    /// Orders items by [`Item::receiver`], without copying the addresses.
    fn cmp_receiver(&self, other: &Self) -> Ordering {
        self.to.cmp(&other.to).then_with(|| self.explicit_addr.cmp(&other.explicit_addr))
    }

    /// Returns the item with its bytes moved to `start` of another buffer.
    fn moved_to(self, start: usize) -> Self {
        Self { frame: Encoded { start, end: start + self.frame.len(), ..self.frame }, ..self }
    }
}

/// All frames since the last flush.
#[derive(Debug, Default)]
pub(crate) struct Outbox {
    /// The encoded frames, back to back. An [`Encoded`] is a range of this buffer.
    bytes: Vec<u8>,
    items: Vec<Item>,
    /// Bytes of control frames since the last flush.
    control_bytes: usize,
    /// Reusable buffers for encoding a copy's path and an extension's body.
    path_scratch: Vec<u8>,
    body_scratch: Vec<u8>,
}

impl Outbox {
    /// Returns whether no frame is queued.
    pub(crate) fn is_empty(&self) -> bool {
        self.items.is_empty()
    }

    /// Discards frames that were encoded but never queued. The queue must be empty.
    pub(crate) fn cleared(mut self) -> Self {
        self.bytes.clear();
        self
    }

    /// Encodes a frame, which can then be queued for any number of receivers.
    pub(crate) fn encode(&mut self, frame: &Frame<'_>) -> Encoded {
        let start = self.bytes.len();
        frame.encode_into(&mut self.bytes);

        let rumor = matches!(frame, Frame::Rumor(_));
        let summary = matches!(frame, Frame::Summary(_));
        let batching = match frame {
            Frame::Rumor(_) | Frame::Got(_) | Frame::Signal { .. } => Batching::Wait,
            Frame::Extension { kind: CUSTOM_SIGNAL, .. } => Batching::Wait,
            Frame::Beat(_) | Frame::Summary(_) | Frame::Neighbours(_) | Frame::Component(_) => {
                Batching::Join
            }
            Frame::Extension { kind: FINGERPRINT, .. } => Batching::Join,
            _ => Batching::Flush,
        };

        let end = self.bytes.len();
        let purpose = Purpose::of(frame);
        Encoded {
            start,
            end,
            rumor,
            summary,
            purpose,
            batching,
            is_run: false,
            copies: 0,
            has_payload: false,
        }
    }

    /// Encodes a run of rumors for relaying: increments their hop count and appends this node to
    /// their path. Calls `on_frame` with the length of each frame. Returns the frames, and the
    /// number of them whose path was truncated: all or none. Panics if `run` is empty.
    pub(crate) fn encode_onward<'a>(
        &mut self,
        run: impl IntoIterator<Item = Rumor<'a>>,
        config: &Config,
        mut on_frame: impl FnMut(usize),
    ) -> (Encoded, u64) {
        let mut run = run.into_iter();
        let first = run.next().expect("a run has a message");

        // The first rumor determines the path and hop count of the whole run. Take the scratch
        // buffer, because `encode` borrows the outbox.
        let mut path = std::mem::take(&mut self.path_scratch);
        path.clear();
        path.extend_from_slice(first.path);
        path::push(&mut path, config.node);
        // The path may use the space that the payload leaves in the largest datagram.
        let other_bytes =
            frame::RUMOR_OVERHEAD_BYTES_MAX + first.payload.len() + first.annotation_cost();
        let path_bytes_max = UDP_PAYLOAD_BYTES_MAX.saturating_sub(other_bytes);
        let was_cut = path::cut(&mut path, config.limits.path_nodes_max, path_bytes_max);
        let hops = first.hops.saturating_add(1);

        // Encode the first rumor, then extend its handle over each rumor that is appended.
        let first = Rumor { hops, path: &path, ..first };
        let mut frames = match first.annotation {
            [] => self.encode(&Frame::Rumor(first)),
            _ => self.encode_transfer(&TransferFrame::Annotated(first)),
        };
        on_frame(frames.len());

        let mut count = 1;
        for rumor in run.map(|rumor| Rumor { hops, path: &path, ..rumor }) {
            match rumor.annotation {
                [] => rumor.put_frame(&mut self.bytes),
                _ => _ = self.encode_transfer(&TransferFrame::Annotated(rumor)),
            }
            on_frame(self.bytes.len() - frames.end);
            frames.end = self.bytes.len();
            frames.is_run = true;
            count += 1;
        }

        self.path_scratch = path;
        (frames, if was_cut { count } else { 0 })
    }

    /// Like [`Outbox::encode_onward`], for one large message with a manifest in place of its
    /// payload. Also returns whether the path was truncated.
    pub(crate) fn encode_manifest(
        &mut self,
        rumor: &Rumor<'_>,
        manifest: Manifest,
        config: &Config,
    ) -> (Encoded, bool) {
        let mut path = std::mem::take(&mut self.path_scratch);
        rumor.path.clone_into(&mut path);
        path::push(&mut path, config.node);
        let path_bytes_max = COPY_PATH_BYTES_MAX - rumor.annotation_cost();
        let was_cut = path::cut(&mut path, config.limits.path_nodes_max, path_bytes_max);
        let hops = rumor.hops.saturating_add(1);
        let rumor = Rumor { hops, path: &path, payload: &[], ..*rumor };
        let frame = self.encode_transfer(&TransferFrame::Copy { rumor, manifest });
        self.path_scratch = path;
        (frame, was_cut)
    }

    /// Like [`Outbox::encode`], for a transfer frame.
    pub(crate) fn encode_transfer(&mut self, frame: &TransferFrame<'_>) -> Encoded {
        let start = self.bytes.len();
        self.body_scratch.clear();
        let kind = frame.encode_into(&mut self.body_scratch);
        // This writes the same bytes as `Frame::Extension`, but faster: serde would write the body
        // byte by byte.
        codec::encode_into(&(frame::EXTENSION, kind, self.body_scratch.len()), &mut self.bytes);
        self.bytes.extend_from_slice(&self.body_scratch);

        let (purpose, batching) = match frame {
            // A short message, batched like any other copy.
            TransferFrame::Annotated(_) => (Purpose::Payload, Batching::Wait),
            TransferFrame::Chunk(_) => (Purpose::Payload, Batching::Flush),
            _ => (Purpose::Signal, Batching::Flush),
        };

        let end = self.bytes.len();
        Encoded {
            start,
            end,
            rumor: true,
            summary: false,
            purpose,
            batching,
            is_run: false,
            copies: 0,
            has_payload: false,
        }
    }

    /// Queues an encoded frame for one receiver.
    pub(crate) fn put(&mut self, to: NodeId, frame: Encoded) {
        self.items.push(Item { to, explicit_addr: None, frame, is_first_copy: false });
    }

    /// Like [`Outbox::put`], for a first copy. The frame still goes at the end of the queue.
    pub(crate) fn put_first(&mut self, to: NodeId, frame: Encoded) {
        self.items.push(Item { to, explicit_addr: None, frame, is_first_copy: true });
    }

    /// Queues the frames that waited for a handshake, ahead of all other frames. `rumor` says
    /// whether they include a copy of a message.
    pub(crate) fn put_ahead(&mut self, to: NodeId, frames: &[u8], rumor: bool, purpose: Purpose) {
        let start = self.bytes.len();
        self.bytes.extend_from_slice(frames);
        let end = self.bytes.len();

        let summary = false;
        let batching = Batching::Flush;
        let frame = Encoded {
            start,
            end,
            rumor,
            summary,
            purpose,
            batching,
            is_run: false,
            copies: 0,
            has_payload: false,
        };
        self.items.insert(0, Item { to, explicit_addr: None, frame, is_first_copy: rumor });
    }

    /// Queues a control frame, for `explicit_addr` if given. Frames beyond
    /// [`CONTROL_BYTES_MAX`] are dropped and counted, which limits amplification.
    pub(crate) fn send(
        &mut self,
        to: NodeId,
        explicit_addr: Option<SocketAddr>,
        frame: &Frame<'_>,
        counters: &mut Recorded,
    ) {
        self.send_for(Purpose::of(frame), to, explicit_addr, frame, counters);
    }

    /// Like [`Outbox::send`], for a frame whose purpose depends on its context.
    pub(crate) fn send_for(
        &mut self,
        purpose: Purpose,
        to: NodeId,
        explicit_addr: Option<SocketAddr>,
        frame: &Frame<'_>,
        counters: &mut Recorded,
    ) {
        if self.control_bytes > CONTROL_BYTES_MAX {
            counters.limit_control_dropped += 1;
            return;
        }
        let frame = self.encode(frame).with_purpose(purpose);
        self.control_bytes += frame.len();
        self.items.push(Item { to, explicit_addr, frame, is_first_copy: false });
    }

    /// Takes all items, grouped by receiver and otherwise in order. Their bytes stay here.
    pub(super) fn take_items(&mut self) -> Vec<Item> {
        self.items.sort_by(Item::cmp_receiver);
        std::mem::take(&mut self.items)
    }

    /// Queues items from [`Outbox::take_items`] again, so that this flush sends them.
    pub(super) fn send_now(&mut self, items: &[Item]) {
        self.items.extend_from_slice(items);
    }

    /// Appends the bytes of an item to `buffer`, and returns an item that points to the copy.
    pub(super) fn copy_to(&self, item: &Item, buffer: &mut Vec<u8>) -> Item {
        let moved = item.moved_to(buffer.len());
        buffer.extend_from_slice(item.frame.bytes(&self.bytes));
        moved
    }

    /// Like [`Outbox::send_now`], for items whose bytes [`Outbox::copy_to`] copied to `buffer`.
    pub(super) fn send_now_from(&mut self, items: &[Item], buffer: &[u8]) {
        let offset = self.bytes.len();
        self.bytes.extend_from_slice(buffer);
        self.items.extend(items.iter().map(|item| item.moved_to(offset + item.frame.start)));
    }

    /// Empties the outbox, calling `send` with each receiver, its frames and the buffer that holds
    /// their bytes. Frames for a node that `addr_of` cannot find are dropped.
    pub(super) fn drain(
        &mut self,
        addr_of: impl Fn(NodeId) -> Option<SocketAddr>,
        mut send: impl FnMut(PeerAddr, &[Item], &[u8]),
    ) {
        // The sort is stable: frames to one receiver keep their order.
        self.items.sort_by(Item::cmp_receiver);
        // Two passes: receivers of a first copy are waiting for it, so they go before the others.
        let has_first_copy = |items: &[Item]| items.iter().any(|item| item.is_first_copy);
        for is_first_pass in [true, false] {
            let per_receiver = self.items.chunk_by(|a, b| a.cmp_receiver(b).is_eq());
            for items in per_receiver.filter(|items| has_first_copy(items) == is_first_pass) {
                let node = items[0].to;
                let Some(addr) = items[0].explicit_addr.or_else(|| addr_of(node)) else { continue };
                send(PeerAddr { node, addr }, items, &self.bytes);
            }
        }
        self.reset();
    }

    /// Discards all frames and starts the count of control bytes again.
    pub(crate) fn reset(&mut self) {
        self.items.clear();
        self.bytes.clear();
        self.control_bytes = 0;
    }
}

/// Whether this address is on the host's loopback.
pub(crate) fn is_loopback(addr: SocketAddr) -> bool {
    addr.ip().to_canonical().is_loopback()
}

/// Adds one sent datagram to the counters.
pub(crate) fn count(has_rumors: bool, bytes: usize, counters: &mut Recorded) {
    counters.datagrams_sent += 1;
    counters.bytes_sent += bytes as u64;
    if has_rumors {
        counters.rumor_datagrams_sent += 1;
    } else {
        counters.control_datagrams_sent += 1;
        counters.control_bytes_sent += bytes as u64;
    }
}
