//! The chunks that one peer has requested and not yet acknowledged.
//!
//! A large message's payload is split into *chunks*. An *upload* is the peer's request for chunks
//! of one message. This node may serve it while it is still fetching that message itself. A *pushed*
//! upload begins without a request.
//!
//! A push takes one trip instead of three. The origin does not push to a neighbour that lags by
//! more than a congestion window or by over 192 messages, or that is fetching a large message from
//! it. That neighbour fetches instead, so it can choose another source.
//!
//! The pages of a node's [history](crate::datagram::history) are uploads too. They come after all others.

use std::collections::VecDeque;
use std::time::Duration;

use super::chunk_set::ChunkSet;
use super::flight::{Chunks, Flight};
use crate::config::MEDIUM_BYTES_MAX;
use crate::datagram::frame::Frame;
use crate::datagram::header::{HEADER_BYTES_MAX, TAG_BYTES};
use crate::datagram::history::PageId;
use crate::datagram::transfer::{
    CHUNK_BYTES, CHUNK_OVERHEAD_BYTES, Chunk, ChunkRange, TransferFrame,
};
use crate::effects::Effects;
use crate::ids::set::IdRange;
use crate::ids::{MessageId, NodeId};
use crate::time::Monotonic;

/// The most messages that one peer may be fetching. An honest peer fetches no more at a time.
pub(in crate::broadcast) const UPLOADS_MAX: usize = 256;
/// Pushes leave the rest to requests.
pub(super) const PUSHES_MAX: usize = UPLOADS_MAX - UPLOADS_MAX / 4;
/// Uploads are served in the order of their request time plus this delay for each requested chunk.
/// A small message thus overtakes a large one, but cannot delay it for ever.
const DELAY_PER_CHUNK: Duration = Duration::from_millis(1);

/// The sort key of a page of history.
const LAST: Monotonic = Monotonic(u64::MAX);

/// A payload, whole or in part.
#[derive(Clone, Copy)]
pub(in crate::broadcast) struct Available<'a> {
    pub(in crate::broadcast) payload: &'a [u8],
    /// The chunks of `payload` that have yet to arrive.
    pub(in crate::broadcast) missing: Option<&'a ChunkSet>,
}

/// Where chunks are read from, and their cost is recorded.
pub(in crate::broadcast) trait Payloads {
    fn get(&self, id: MessageId) -> Option<Available<'_>>;
    fn page(&self, to: NodeId, id: PageId) -> Option<&[u8]>;
    fn on_sent(&mut self, id: MessageId, frame_bytes: u64);
    fn on_last_chunk_sent(&mut self, id: MessageId);
}

/// What an upload counts as, once it has sent the payload's last chunk. A peer may turn to another
/// source before that, so counting at the start would count one payload several times.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CountsAs {
    Copy,
    Repair,
}

/// The chunks that a peer asks for.
pub(super) struct Request {
    pub(super) id: MessageId,
    pub(super) chunks: ChunkSet,
    pub(super) counts_as: CountsAs,
}

#[derive(Debug)]
struct Upload {
    id: MessageId,
    /// The sort key; see [`DELAY_PER_CHUNK`].
    order: Monotonic,
    unsent: ChunkSet,
    /// The number of its packets that are neither acknowledged nor lost.
    packets: u32,
    /// `None` once it is counted.
    counts_as: Option<CountsAs>,
    is_pushed: bool,
    /// Whether a request followed the push. It may have overtaken the cancellation of early chunks.
    ignores_cancel: bool,
}

#[derive(Debug, Default)]
pub(super) struct Uploads {
    list: VecDeque<Upload>,
    /// This many at the front only await acknowledgements. In a stream, that is nearly all.
    sent: usize,
}

impl Uploads {
    pub(super) fn is_empty(&self) -> bool {
        self.list.is_empty()
    }

    pub(super) fn has_bulk(&self) -> bool {
        self.unsent_messages()
            .any(|upload| upload.unsent.len() as usize > MEDIUM_BYTES_MAX.div_ceil(CHUNK_BYTES))
    }

    fn unsent_messages(&self) -> impl Iterator<Item = &Upload> {
        self.list.range(self.sent..).take_while(|upload| upload.order < LAST)
    }

    pub(super) fn unsent_bytes(&self) -> usize {
        self.unsent_messages().map(|upload| upload.unsent.len() as usize * CHUNK_BYTES).sum()
    }

    /// Returns for how long the next upload has been due.
    pub(super) fn lag(&self, now: Monotonic) -> Duration {
        self.list.get(self.sent).map_or(Duration::ZERO, |upload| now.since(upload.order))
    }

    pub(super) fn contains(&self, id: MessageId) -> bool {
        self.list.iter().any(|upload| upload.id == id)
    }

    /// Records a request. Returns whether it is new, or `None` if there are too many.
    pub(super) fn request(&mut self, now: Monotonic, request: Request) -> Option<bool> {
        let Request { id, chunks: set, counts_as } = request;
        if let Some(upload) = self.list.iter_mut().find(|upload| upload.id == id) {
            // A repeated request can only remove chunks. Those that it names and that are not in
            // `unsent` are in flight.
            upload.unsent.intersect(&set);
            upload.ignores_cancel = upload.is_pushed;
            return Some(false);
        }

        if self.list.len() >= UPLOADS_MAX {
            return None;
        }

        let order = now + DELAY_PER_CHUNK * set.len();
        let index = self.list.partition_point(|upload| upload.order <= order);
        self.sent = self.sent.min(index);
        let upload = Upload {
            id,
            order,
            unsent: set,
            packets: 0,
            counts_as: Some(counts_as),
            is_pushed: false,
            ignores_cancel: false,
        };
        self.list.insert(index, upload);
        Some(true)
    }

    /// Begins the upload of all `count` chunks, unless the peer is fetching the message already.
    pub(super) fn push(&mut self, now: Monotonic, id: MessageId, count: u32) {
        let chunks = ChunkSet::of(count, &[ChunkRange { first: 0, count }]);
        if self.request(now, Request { id, chunks, counts_as: CountsAs::Copy }) == Some(true)
            && let Some(upload) = self.list.iter_mut().rfind(|upload| upload.id == id)
        {
            upload.is_pushed = true;
        }
    }

    /// Begins the upload of a page of history that has `count` chunks.
    pub(super) fn push_page(&mut self, id: MessageId, count: u32) {
        self.list.push_back(Upload {
            id,
            order: LAST,
            unsent: ChunkSet::of(count, &[ChunkRange { first: 0, count }]),
            packets: 0,
            counts_as: None,
            is_pushed: false,
            ignores_cancel: false,
        });
    }

    /// Sends what is left of the pushed uploads, so that each message's chunks follow its manifest.
    /// Returns whether that is done, and there is room for another.
    pub(super) fn finish_push(
        &mut self,
        fx: &mut Effects,
        to: NodeId,
        flight: &mut Flight,
        payloads: &mut dyn Payloads,
    ) -> bool {
        self.send_messages(fx, to, flight, payloads);
        self.list.len() < PUSHES_MAX
            && self
                .list
                .range(self.sent..)
                .all(|upload| !upload.is_pushed || upload.unsent.is_empty())
    }

    pub(super) fn cancel(&mut self, id: MessageId) {
        self.sent = 0;
        self.list
            .retain_mut(|upload| upload.id != id || std::mem::take(&mut upload.ignores_cancel));
    }

    pub(super) fn on_acked(&mut self, (id, _): Chunks) {
        self.on_resolved(id, None);
    }

    pub(super) fn on_lost(&mut self, (id, range): Chunks) {
        self.on_resolved(id, Some(range));
    }

    /// Takes one packet of a message out of flight, and queues its `lost` chunks again.
    fn on_resolved(&mut self, id: MessageId, lost: Option<ChunkRange>) {
        let Some(index) = self.list.iter().position(|upload| upload.id == id) else { return };
        let upload = &mut self.list[index];
        upload.packets = upload.packets.saturating_sub(1);
        if let Some(range) = lost {
            upload.unsent.insert_range(range);
            self.sent = self.sent.min(index);
        }
        if upload.packets == 0 && upload.unsent.is_empty() {
            self.list.remove(index);
            self.sent -= usize::from(index < self.sent);
        }
    }

    /// Sends as many chunks as `flight` allows. Returns whether a chunk that is ready has to wait
    /// for the congestion window or the pacer.
    pub(super) fn send(
        &mut self,
        fx: &mut Effects,
        to: NodeId,
        flight: &mut Flight,
        payloads: &mut dyn Payloads,
    ) -> bool {
        self.send_messages(fx, to, flight, payloads) || self.send_pages(fx, to, flight, payloads)
    }

    /// Like [`Uploads::send`], for the pages of history.
    fn send_pages(
        &mut self,
        fx: &mut Effects,
        to: NodeId,
        flight: &mut Flight,
        payloads: &dyn Payloads,
    ) -> bool {
        let mut index = self.list.partition_point(|upload| upload.order < LAST);
        while let Some(upload) = self.list.get_mut(index) {
            let Some(payload) = PageId::of(upload.id).and_then(|id| payloads.page(to, id)) else {
                self.list.remove(index);
                continue;
            };

            while let Some(first) = upload.unsent.first_without(None) {
                if !flight.may_send_chunks(fx.now) {
                    return true;
                }
                upload.send_from(fx, to, flight, Available { payload, missing: None }, first);
            }
            index += 1;
        }
        false
    }

    /// Like [`Uploads::send`], for the messages.
    fn send_messages(
        &mut self,
        fx: &mut Effects,
        to: NodeId,
        flight: &mut Flight,
        payloads: &mut dyn Payloads,
    ) -> bool {
        let mut index = self.sent;
        while let Some(upload) = self.list.get_mut(index).filter(|upload| upload.order < LAST) {
            if upload.unsent.is_empty() && upload.packets == 0 {
                self.list.remove(index);
            } else if upload.unsent.is_empty() {
                self.sent += usize::from(index == self.sent);
                index += 1;
            } else if let Some(available) = payloads.get(upload.id) {
                match upload.unsent.first_without(available.missing) {
                    // None of the unsent chunks has arrived here yet.
                    None => index += 1,
                    Some(_) if !flight.may_send_chunks(fx.now) => return true,
                    Some(first) => {
                        let last = available.payload.len().saturating_sub(1) / CHUNK_BYTES;
                        let had_last = upload.unsent.contains(last as u32);
                        let bytes = upload.send_from(fx, to, flight, available, first);

                        payloads.on_sent(upload.id, bytes);
                        if had_last && !upload.unsent.contains(last as u32) {
                            upload.count(fx, payloads);
                        }
                    }
                }
            } else {
                // This node no longer has the payload, so it ends the upload and any repair.
                fx.send(to, &Frame::Lacks(vec![IdRange::one(upload.id)]));
                fx.send_transfer(to, &TransferFrame::FetchReply { id: upload.id, accepted: false });
                self.list.remove(index);
            }
        }
        false
    }
}

impl Upload {
    fn count(&mut self, fx: &mut Effects, payloads: &mut dyn Payloads) {
        let Some(counts_as) = self.counts_as.take() else { return };
        match counts_as {
            CountsAs::Copy => fx.counters.rumor_payloads_sent += 1,
            CountsAs::Repair => fx.counters.repair_payloads_sent += 1,
        }
        payloads.on_last_chunk_sent(self.id);
    }

    /// Sends one frame that starts with the chunk `first`, and returns its size.
    fn send_from(
        &mut self,
        fx: &mut Effects,
        to: NodeId,
        flight: &mut Flight,
        Available { payload, missing }: Available<'_>,
        first: u32,
    ) -> u64 {
        let chunks_max = chunks_per_frame(fx, to, flight.controller.window());
        let has_arrived = |index| missing.is_none_or(|missing| !missing.contains(index));
        // Take consecutive chunks out of `unsent`, up to the first that cannot be sent.
        let run = (first..first + chunks_max)
            .take_while(|it| has_arrived(*it) && self.unsent.remove(*it));
        let count = run.count() as u32;

        // A message that was announced again with another length may be shorter than the request.
        let offset = |index: u32| (index as usize * CHUNK_BYTES).min(payload.len());
        let bytes = &payload[offset(first)..offset(first + count)];
        if bytes.is_empty() {
            return 0;
        }

        // `None` if this is the upload's last frame, and otherwise whether another chunk can follow
        // at once.
        let more_is_ready =
            (!self.unsent.is_empty()).then(|| self.unsent.first_without(missing).is_some());
        let chunks = (self.id, ChunkRange { first, count });
        let charged = bytes.len() + CHUNK_OVERHEAD_BYTES + HEADER_BYTES_MAX + TAG_BYTES;
        let (packet, ack_now) = flight.on_chunks_sent(fx.now, chunks, charged, more_is_ready);
        self.packets += 1;

        let chunk = Chunk { packet, ack_now, id: self.id, index: first, bytes };
        let frame = fx.outbox.encode_transfer(&TransferFrame::Chunk(chunk));
        fx.outbox.put(to, frame);
        fx.transport_counters().chunk_bytes_sent += bytes.len() as u64;
        fx.counters.rumor_bytes_sent += frame.len() as u64;
        frame.len() as u64
    }
}

/// Returns how many chunks go in one frame. One chunk fits any path. Loopback takes several, which
/// saves system calls.
fn chunks_per_frame(fx: &Effects, to: NodeId, window: usize) -> u32 {
    let overhead = CHUNK_OVERHEAD_BYTES + HEADER_BYTES_MAX + TAG_BYTES;
    let room = fx.datagram_bytes_max(to).saturating_sub(overhead);
    (room.min(window / 4) / CHUNK_BYTES).max(1) as u32
}
