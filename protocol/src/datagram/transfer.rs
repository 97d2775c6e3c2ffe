//! The extension frames that carry messages: large ones in chunks, and those with an annotation,
//! such as a topic (see [`super::annotation`]).
//!
//! A large message spreads as a [`TransferFrame::Copy`], which has a [`Manifest`] instead of the
//! payload. The receiver fetches the chunks from one peer. Each frame fits a 1,200-byte datagram,
//! except that a chunk frame on loopback may hold several chunks.

use serde::{Deserialize, Serialize};

use crate::config::MESSAGE_BYTES_MAX;
use crate::datagram::codec;
use crate::datagram::frame::{Frame, Rumor};
use crate::ids::set::IdRange;
use crate::ids::{MessageId, NodeId};

// The extension kind of each `TransferFrame` variant.
const COPY: u32 = 3;
const ANNOUNCE: u32 = 4;
const FETCH: u32 = 5;
const FETCH_REPLY: u32 = 6;
pub(crate) const CHUNK: u32 = 7;
const PING: u32 = 8;
const ACK: u32 = 9;
pub(crate) const ANNOTATED: u32 = 10;
const FETCH_RUN: u32 = 38;
const RUN_REPLY: u32 = 39;

/// The size of every chunk of a message but the last.
pub(crate) const CHUNK_BYTES: usize = 1_024;
/// The most bytes that a chunk frame takes apart from its data.
pub(crate) const CHUNK_OVERHEAD_BYTES: usize = 48;
/// The longest path in a copy. A longer one is cut, so that the frame fits any datagram.
pub(crate) const COPY_PATH_BYTES_MAX: usize = 1_000;
/// The most ranges in one fetch.
pub(crate) const FETCH_RANGES_MAX: usize = 128;
/// The most messages that are fetched together.
pub(crate) const FETCH_RUN_MAX: u64 = 128;

/// Describes a payload without containing it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Manifest {
    /// The length of the payload in bytes.
    pub(crate) length: u32,
    /// The BLAKE3 hash of the payload.
    pub(crate) hash: [u8; 32],
}

impl Manifest {
    pub(crate) fn of(payload: &[u8]) -> Self {
        let length = u32::try_from(payload.len()).unwrap_or(u32::MAX);
        Self { length, hash: blake3::hash(payload).into() }
    }

    /// The number of chunks.
    pub(crate) fn chunks(&self) -> u32 {
        self.length.div_ceil(CHUNK_BYTES as u32)
    }

    fn is_valid(&self) -> bool {
        (1..=MESSAGE_BYTES_MAX).contains(&(self.length as usize))
    }
}

/// `count` consecutive chunks, from the one with index `first`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ChunkRange {
    pub(crate) first: u32,
    pub(crate) count: u32,
}

/// Part of a payload.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
pub(crate) struct Chunk<'a> {
    /// Counts up with each chunk frame and ping to this peer. A retransmission has a new number.
    pub(crate) packet: u64,
    /// Asks for an acknowledgement now. An acknowledgement is also sent when a packet number is
    /// skipped.
    pub(crate) ack_now: bool,
    pub(crate) id: MessageId,
    /// The index of the first chunk in `bytes`.
    pub(crate) index: u32,
    /// One or more whole chunks.
    pub(crate) bytes: &'a [u8],
}

/// Reports which packets (chunk frames and pings) have arrived.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct PacketAck {
    /// The highest packet number received.
    pub(crate) largest: u64,
    /// Bit `n` is set if packet `largest - 1 - n` has not been received.
    pub(crate) missing: u128,
}

/// A decoded frame. The numbers are extension kinds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum TransferFrame<'a> {
    /// 3: a copy of a message that the sender holds. The rumor's payload is empty.
    Copy { rumor: Rumor<'a>, manifest: Manifest },
    /// 4: the sender is receiving this message, and relays its chunks as they arrive.
    Announce { id: MessageId, manifest: Manifest },
    /// 5: requests these chunks. An empty list cancels the request.
    Fetch { id: MessageId, chunks: Vec<ChunkRange> },
    /// 6: whether the requested chunks will be sent.
    FetchReply { id: MessageId, accepted: bool },
    /// 7: part of a payload.
    Chunk(Chunk<'a>),
    /// 8: a packet without data, which asks for an acknowledgement.
    Ping { packet: u64 },
    /// 9: acknowledges chunk frames and pings.
    Ack(PacketAck),
    /// 10: a whole copy with its annotation.
    Annotated(Rumor<'a>),
    /// 38: requests all chunks of these messages.
    FetchRun(IdRange),
    /// 39: confirms that request, except for the messages that were refused one by one.
    RunReply(IdRange),
}

impl<'a> Frame<'a> {
    /// Returns the copy of a short message that the frame carries, with or without an annotation.
    #[inline]
    pub(crate) fn copy(&self, sender: NodeId) -> Option<Rumor<'a>> {
        match *self {
            Self::Rumor(rumor) => Some(rumor),
            Self::Extension { kind: ANNOTATED, body } => {
                match TransferFrame::decode(sender, ANNOTATED, body)? {
                    TransferFrame::Annotated(rumor) => Some(rumor),
                    _ => None,
                }
            }
            _ => None,
        }
    }
}

impl<'a> TransferFrame<'a> {
    /// Appends the body to `to`, and returns the kind.
    pub(crate) fn encode_into(&self, to: &mut Vec<u8>) -> u32 {
        match self {
            Self::Copy { rumor, manifest } => {
                codec::encode_into(&(rumor.plain(), manifest), to);
                if !rumor.annotation.is_empty() {
                    codec::encode_into(&rumor.annotation, to);
                }
                COPY
            }
            Self::Annotated(rumor) => {
                codec::encode_into(&(rumor.plain(), rumor.annotation), to);
                ANNOTATED
            }
            Self::Announce { id, manifest } => {
                codec::encode_into(&(id, manifest), to);
                ANNOUNCE
            }
            Self::Fetch { id, chunks } => {
                codec::encode_into(&(id, chunks), to);
                FETCH
            }
            Self::FetchReply { id, accepted } => {
                codec::encode_into(&(id, accepted), to);
                FETCH_REPLY
            }
            Self::Chunk(Chunk { packet, ack_now, id, index, bytes }) => {
                // serde would write the data byte by byte.
                codec::encode_into(&(packet, ack_now, id, index, bytes.len()), to);
                to.extend_from_slice(bytes);
                CHUNK
            }
            Self::FetchRun(ids) => {
                codec::encode_into(ids, to);
                FETCH_RUN
            }
            Self::RunReply(ids) => {
                codec::encode_into(ids, to);
                RUN_REPLY
            }
            Self::Ping { packet } => {
                codec::encode_into(packet, to);
                PING
            }
            Self::Ack(ack) => {
                codec::encode_into(ack, to);
                ACK
            }
        }
    }

    /// Decodes an extension from `sender`. Returns `None` for another kind or an invalid body.
    pub(crate) fn decode(sender: NodeId, kind: u32, body: &'a [u8]) -> Option<Self> {
        fn prefix<'a, T: Deserialize<'a>>(body: &'a [u8]) -> Option<T> {
            codec::decode_prefix(body).ok().map(|(value, _)| value)
        }

        let frame = match kind {
            COPY => {
                let ((rumor, manifest), used): ((Rumor<'_>, _), _) =
                    codec::decode_prefix(body).ok()?;
                // A copy without an annotation ends after the manifest.
                let annotation = if used < body.len() { prefix(&body[used..])? } else { &[][..] };
                Some(Self::Copy { rumor: rumor.annotated(annotation)?, manifest })
            }
            ANNOUNCE => prefix(body).map(|(id, manifest)| Self::Announce { id, manifest }),
            FETCH => prefix(body).map(|(id, chunks)| Self::Fetch { id, chunks }),
            FETCH_REPLY => prefix(body).map(|(id, accepted)| Self::FetchReply { id, accepted }),
            FETCH_RUN => prefix(body).map(Self::FetchRun),
            RUN_REPLY => prefix(body).map(Self::RunReply),
            CHUNK => prefix(body).map(Self::Chunk),
            PING => prefix(body).map(|packet| Self::Ping { packet }),
            ACK => prefix(body).map(Self::Ack),
            ANNOTATED => {
                let (rumor, annotation): (Rumor<'_>, _) = prefix(body)?;
                rumor.annotated(annotation).map(Self::Annotated)
            }
            _ => None,
        };
        frame.filter(|frame| frame.is_valid(sender))
    }

    fn is_valid(&self, sender: NodeId) -> bool {
        match self {
            Self::Copy { rumor, manifest } => {
                rumor.is_valid(sender)
                    && rumor.payload.is_empty()
                    && rumor.path.len() <= COPY_PATH_BYTES_MAX
                    && manifest.is_valid()
            }
            Self::Announce { id, manifest } => {
                id.sequence != 0 && id.origin.node != NodeId(0) && manifest.is_valid()
            }
            Self::Annotated(rumor) => rumor.is_valid(sender),
            Self::Fetch { chunks, .. } => chunks.len() <= FETCH_RANGES_MAX,
            Self::FetchRun(ids) | Self::RunReply(ids) => {
                ids.last().is_some() && ids.more < FETCH_RUN_MAX
            }
            Self::Chunk(chunk) => !chunk.bytes.is_empty(),
            Self::FetchReply { .. } | Self::Ping { .. } | Self::Ack(_) => true,
        }
    }
}

#[cfg(test)]
mod tests {
    use rand::rngs::Xoshiro256PlusPlus;
    use rand::{Rng, RngExt, SeedableRng};

    use super::*;
    use crate::config::RELAYS_MAX;
    use crate::datagram::frame::Frame;
    use crate::datagram::outbox::FRAME_BYTES_MAX;
    use crate::datagram::path;
    use crate::time::Wall;

    const SENDER: NodeId = NodeId(u32::MAX);
    const CHUNKS_MAX: u32 = (MESSAGE_BYTES_MAX / CHUNK_BYTES) as u32;

    fn encoded(frame: &TransferFrame<'_>) -> (u32, Vec<u8>) {
        let mut body = Vec::new();
        (frame.encode_into(&mut body), body)
    }

    fn is_accepted(frame: &TransferFrame<'_>) -> bool {
        let (kind, body) = encoded(frame);
        TransferFrame::decode(SENDER, kind, &body).is_some()
    }

    /// The size of the whole extension frame.
    fn size(frame: &TransferFrame<'_>) -> usize {
        let (kind, body) = encoded(frame);
        codec::encode(&Frame::Extension { kind, body: &body }).len()
    }

    fn largest_id() -> MessageId {
        MessageId::new(u32::MAX, u64::MAX, u64::MAX)
    }

    fn manifest(length: usize) -> Manifest {
        Manifest { length: length as u32, hash: [255; 32] }
    }

    /// A cut path of this many bytes, at least 11: the sender (5 bytes), the cut marker, node 1 as
    /// padding, and the sender again.
    fn cut_path(bytes: usize) -> Vec<u8> {
        let mut encoded = Vec::new();
        path::push(&mut encoded, SENDER);
        encoded.push(0);
        encoded.resize(bytes - 5, 1);
        path::push(&mut encoded, SENDER);
        encoded
    }

    fn largest_rumor(path: &[u8]) -> Rumor<'_> {
        let (id, sent_at, relays) = (largest_id(), Wall(u64::MAX), RELAYS_MAX);
        Rumor {
            id,
            sent_at,
            relays,
            repaired: true,
            hops: u32::MAX,
            path,
            payload: &[],
            annotation: &[],
        }
    }

    fn largest_chunk(bytes: &[u8]) -> TransferFrame<'_> {
        let id = largest_id();
        TransferFrame::Chunk(Chunk { packet: u64::MAX, ack_now: true, id, index: u32::MAX, bytes })
    }

    /// Checks a valid frame of each kind for each seed, with numbers of every encoded width.
    fn for_random_frames(seeds: u64, check: impl Fn(&TransferFrame<'_>)) {
        fn number(rng: &mut Xoshiro256PlusPlus) -> u64 {
            rng.random::<u64>() >> rng.random_range(0..64)
        }
        for seed in 0..seeds {
            let rng = &mut Xoshiro256PlusPlus::seed_from_u64(seed);
            let id = MessageId::new((number(rng) as u32).max(1), number(rng), number(rng).max(1));
            let length = 1 + number(rng) as u32 % MESSAGE_BYTES_MAX as u32;
            let manifest = Manifest { length, hash: rng.random() };
            let (hops, mut path) = (rng.random_range(2..20), Vec::new());
            path::push(&mut path, id.origin.node);
            (2..hops).for_each(|_| path::push(&mut path, NodeId((number(rng) as u32).max(1))));
            path::push(&mut path, SENDER);
            let (sent_at, relays) = (Wall(number(rng)), rng.random_range(1..=RELAYS_MAX));
            let repaired = rng.random();
            let rumor = Rumor {
                id,
                sent_at,
                relays,
                repaired,
                hops,
                path: &path,
                payload: &[],
                annotation: &[],
            };
            let chunks = (0..rng.random_range(0..=FETCH_RANGES_MAX))
                .map(|_| ChunkRange { first: number(rng) as u32, count: number(rng) as u32 })
                .collect();
            let mut bytes = vec![0; rng.random_range(1..=3 * CHUNK_BYTES)];
            rng.fill_bytes(&mut bytes);
            let (packet, index) = (number(rng), number(rng) as u32);
            let missing = rng.random::<u128>() >> rng.random_range(0..128);
            let frames = [
                TransferFrame::Copy { rumor, manifest },
                TransferFrame::Announce { id, manifest },
                // The annotation encodes a clock lead of 0 and the one-byte topic "t".
                TransferFrame::Annotated(Rumor { payload: b"x", annotation: b"\0\x01t", ..rumor }),
                TransferFrame::Fetch { id, chunks },
                TransferFrame::FetchReply { id, accepted: rng.random() },
                TransferFrame::Chunk(Chunk { packet, ack_now: repaired, id, index, bytes: &bytes }),
                TransferFrame::Ping { packet },
                TransferFrame::Ack(PacketAck { largest: packet, missing }),
            ];
            frames.iter().for_each(&check);
        }
    }

    #[test]
    fn round_trip_ignores_unknown_fields() {
        for_random_frames(500, |frame| {
            let (kind, mut body) = encoded(frame);
            assert_eq!(TransferFrame::decode(SENDER, kind, &body).as_ref(), Some(frame));
            // The extra bytes start with 0, because a copy reads that byte as its annotation
            // length.
            body.extend([0, 255, 7]);
            assert_eq!(TransferFrame::decode(SENDER, kind, &body).as_ref(), Some(frame));
        });
    }

    #[test]
    fn every_truncation_is_invalid() {
        for_random_frames(30, |frame| {
            let (kind, body) = encoded(frame);
            for end in 0..body.len() {
                assert_eq!(TransferFrame::decode(SENDER, kind, &body[..end]), None, "{frame:?}");
            }
        });
    }

    #[test]
    fn other_kinds_are_not_transfer_frames() {
        for_random_frames(10, |frame| {
            for kind in [0, 1, 2, 11, u32::MAX] {
                assert_eq!(TransferFrame::decode(SENDER, kind, &encoded(frame).1), None);
            }
        });
    }

    #[test]
    fn largest_frames_fit_any_path() {
        let (id, manifest) = (largest_id(), manifest(MESSAGE_BYTES_MAX));
        let path = cut_path(COPY_PATH_BYTES_MAX);
        // A node asks only for chunks that a message can have. Larger numbers would not fit.
        let range = ChunkRange { first: CHUNKS_MAX - 1, count: CHUNKS_MAX };
        for frame in [
            TransferFrame::Copy { rumor: largest_rumor(&path), manifest },
            TransferFrame::Announce { id, manifest },
            TransferFrame::Fetch { id, chunks: vec![range; FETCH_RANGES_MAX] },
            TransferFrame::FetchReply { id, accepted: true },
            largest_chunk(&[255; CHUNK_BYTES]),
            TransferFrame::Ping { packet: u64::MAX },
            TransferFrame::Ack(PacketAck { largest: u64::MAX, missing: u128::MAX }),
        ] {
            assert!(is_accepted(&frame), "{frame:?}");
            assert!(size(&frame) <= FRAME_BYTES_MAX, "{} bytes: {frame:?}", size(&frame));
        }
    }

    #[test]
    fn chunk_overhead_is_bounded() {
        const { assert!(CHUNK_BYTES + CHUNK_OVERHEAD_BYTES <= FRAME_BYTES_MAX) };
        // The last length is the most that a datagram on loopback can hold.
        for length in [1, 251, CHUNK_BYTES, 63 * CHUNK_BYTES] {
            assert!(size(&largest_chunk(&vec![255; length])) <= length + CHUNK_OVERHEAD_BYTES);
        }
    }

    #[test]
    fn rejects_out_of_range_values() {
        let (id, valid) = (largest_id(), manifest(1));
        let (path, too_long) = (cut_path(11), cut_path(COPY_PATH_BYTES_MAX + 1));
        let rumor = largest_rumor(&path);
        assert!(is_accepted(&TransferFrame::Copy { rumor, manifest: valid }));
        let range = ChunkRange { first: 0, count: 1 };
        for frame in [
            TransferFrame::Copy { rumor: largest_rumor(&too_long), manifest: valid },
            TransferFrame::Copy { rumor: Rumor { payload: b"x", ..rumor }, manifest: valid },
            // This path ends at the cut marker instead of the sender.
            TransferFrame::Copy { rumor: Rumor { path: &path[..6], ..rumor }, manifest: valid },
            TransferFrame::Copy { rumor, manifest: manifest(0) },
            TransferFrame::Copy { rumor, manifest: manifest(MESSAGE_BYTES_MAX + 1) },
            TransferFrame::Announce { id, manifest: manifest(0) },
            TransferFrame::Announce { id, manifest: manifest(MESSAGE_BYTES_MAX + 1) },
            TransferFrame::Announce { id: MessageId::new(0, 1, 1), manifest: valid },
            TransferFrame::Announce { id: MessageId::new(1, 1, 0), manifest: valid },
            TransferFrame::Fetch { id, chunks: vec![range; FETCH_RANGES_MAX + 1] },
            largest_chunk(&[]),
        ] {
            assert!(!is_accepted(&frame), "{frame:?}");
        }
    }
}
