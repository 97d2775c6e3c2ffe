//! The extension frames that carry large messages in chunks.
//!
//! A large message spreads as a [`TransferFrame::Copy`], which has a [`Manifest`] instead of the
//! payload. The receiver fetches the chunks from one peer. Each frame fits a 1,200-byte datagram,
//! except that a chunk frame on loopback may hold several chunks.

use serde::{Deserialize, Serialize};

use crate::config::MESSAGE_BYTES_MAX;
use crate::datagram::codec;
use crate::datagram::frame::Rumor;
use crate::ids::{MessageId, NodeId};

/// The size of every chunk of a message but the last.
pub(crate) const CHUNK_BYTES: usize = 1_024;
/// The most bytes that a chunk frame takes apart from its data.
pub(crate) const CHUNK_OVERHEAD_BYTES: usize = 48;
/// The longest path in a copy. A longer one is cut, so that the frame fits any datagram.
pub(crate) const COPY_PATH_BYTES_MAX: usize = 1_000;
/// The most ranges in one fetch.
pub(crate) const FETCH_RANGES_MAX: usize = 128;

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
    /// Asks for an acknowledgement now. One is also sent when a packet number is skipped.
    pub(crate) ack_now: bool,
    pub(crate) id: MessageId,
    /// The index of the first chunk in `bytes`.
    pub(crate) index: u32,
    /// One or more whole chunks.
    pub(crate) bytes: &'a [u8],
}

/// The packets that have arrived.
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
    /// 5: send me these chunks. An empty list cancels the request.
    Fetch { id: MessageId, chunks: Vec<ChunkRange> },
    /// 6: whether the requested chunks will be sent.
    FetchReply { id: MessageId, accepted: bool },
    /// 7: part of a payload.
    Chunk(Chunk<'a>),
    /// 8: a packet without data, which asks for an acknowledgement.
    Ping { packet: u64 },
    /// 9: acknowledges chunk frames and pings.
    Ack(PacketAck),
}

impl<'a> TransferFrame<'a> {
    /// Appends the body to `to`, and returns the kind.
    pub(crate) fn encode_into(&self, to: &mut Vec<u8>) -> u32 {
        let (kind, ()) = match self {
            Self::Copy { rumor, manifest } => (3, codec::encode_into(&(rumor, manifest), to)),
            Self::Announce { id, manifest } => (4, codec::encode_into(&(id, manifest), to)),
            Self::Fetch { id, chunks } => (5, codec::encode_into(&(id, chunks), to)),
            Self::FetchReply { id, accepted } => (6, codec::encode_into(&(id, accepted), to)),
            Self::Chunk(Chunk { packet, ack_now, id, index, bytes }) => {
                // serde would write the data byte by byte.
                codec::encode_into(&(packet, ack_now, id, index, bytes.len()), to);
                (7, to.extend_from_slice(bytes))
            }
            Self::Ping { packet } => (8, codec::encode_into(packet, to)),
            Self::Ack(ack) => (9, codec::encode_into(ack, to)),
        };
        kind
    }

    /// Decodes an extension from `sender`. Returns `None` for another kind or an invalid body.
    pub(crate) fn decode(sender: NodeId, kind: u32, body: &'a [u8]) -> Option<Self> {
        fn prefix<'a, T: Deserialize<'a>>(body: &'a [u8]) -> Option<T> {
            codec::decode_prefix(body).ok().map(|(value, _)| value)
        }
        let frame = match kind {
            3 => prefix(body).map(|(rumor, manifest)| Self::Copy { rumor, manifest }),
            4 => prefix(body).map(|(id, manifest)| Self::Announce { id, manifest }),
            5 => prefix(body).map(|(id, chunks)| Self::Fetch { id, chunks }),
            6 => prefix(body).map(|(id, accepted)| Self::FetchReply { id, accepted }),
            7 => prefix(body).map(Self::Chunk),
            8 => prefix(body).map(|packet| Self::Ping { packet }),
            9 => prefix(body).map(Self::Ack),
            _ => None,
        };
        frame.filter(|frame| frame.is_valid(sender))
    }

    fn is_valid(&self, sender: NodeId) -> bool {
        match self {
            Self::Copy { rumor, manifest } => {
                rumor.is_sound(sender)
                    && rumor.payload.is_empty()
                    && rumor.path.len() <= COPY_PATH_BYTES_MAX
                    && manifest.is_valid()
            }
            Self::Announce { id, manifest } => {
                id.sequence != 0 && id.origin.node != NodeId(0) && manifest.is_valid()
            }
            Self::Fetch { chunks, .. } => chunks.len() <= FETCH_RANGES_MAX,
            Self::Chunk(chunk) => !chunk.bytes.is_empty(),
            Self::FetchReply { .. } | Self::Ping { .. } | Self::Ack(_) => true,
        }
    }
}
