//! The extension frames of the member table, which holds one *record* for each member of the
//! cluster and is replicated on every node.
//!
//! Two nodes compare their tables by [`Fingerprint`]. If those differ, one node sends a [`Digest`],
//! which hashes its records in *buckets*, and the other replies with the records of the buckets
//! that differ. Records travel in *batches*, each split into [`Part`]s that are acknowledged by
//! [`Ack`].

use std::net::SocketAddr;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::datagram::codec;

/// The size of every part of a batch but the last, chosen so that a part fits one packet.
pub(crate) const PART_BYTES: usize = 1_024;
/// The most parts in a batch. An acknowledgement has one bit for each.
pub(crate) const PARTS_MAX: usize = u8::BITS as usize;
/// The most buckets in a digest, which then fits one packet.
pub(crate) const BUCKETS_MAX: usize = 256;

// The extension kinds.
pub(crate) const FINGERPRINT: u32 = 18;
const DIGEST: u32 = 19;
const PART: u32 = 20;
const ACK: u32 = 21;
const NO_TABLE: u32 = 22;

/// For each bucket, the XOR of the hashes of its records.
pub(crate) type Digest = Vec<[u8; 4]>;

/// A decoded frame.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum TableFrame {
    Fingerprint(Fingerprint),
    /// A request for the records of the buckets that differ.
    Digest(Digest),
    Part(Part),
    Ack(Ack),
    /// The reply to a fingerprint if the replying node keeps no table.
    NoTable,
}

/// A summary of the sender's table.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Fingerprint {
    /// Whether the receiver should answer with its own.
    pub(crate) is_request: bool,
    /// Whether the sender believes that its table is up to date.
    pub(crate) is_current: bool,
    /// The number of records.
    pub(crate) count: u32,
    /// The XOR of the hashes of all records.
    pub(crate) hash: u64,
    /// The time since the cluster began according to the sender, in milliseconds.
    pub(crate) table_time: u64,
    /// The address at which the sender sees the receiver, if they have a session.
    pub(crate) receiver_addr: Option<SocketAddr>,
}

/// A piece of a batch of records.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Part {
    pub(crate) batch: u32,
    pub(crate) index: u8,
    /// The number of parts in the batch.
    pub(crate) count: u8,
    pub(crate) bytes: Vec<u8>,
}

/// The parts of a batch that have arrived, one bit each.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Ack {
    pub(crate) batch: u32,
    pub(crate) parts: u8,
}

impl TableFrame {
    /// Returns the kind and the body.
    pub(crate) fn encode(&self) -> (u32, Vec<u8>) {
        match self {
            Self::Fingerprint(fingerprint) => (FINGERPRINT, codec::encode(fingerprint)),
            Self::Digest(digest) => (DIGEST, codec::encode(digest)),
            Self::Part(part) => (PART, codec::encode(part)),
            Self::Ack(ack) => (ACK, codec::encode(ack)),
            Self::NoTable => (NO_TABLE, Vec::new()),
        }
    }

    /// Decodes an extension. Returns `None` if its kind is not one of the member table's, or the
    /// body is invalid.
    pub(crate) fn decode(kind: u32, body: &[u8]) -> Option<Self> {
        fn prefix<T: DeserializeOwned>(body: &[u8]) -> Option<T> {
            codec::decode_prefix(body).ok().map(|(value, _)| value)
        }
        let frame = match kind {
            FINGERPRINT => Self::Fingerprint(prefix(body)?),
            DIGEST => Self::Digest(prefix(body)?),
            PART => Self::Part(prefix(body)?),
            ACK => Self::Ack(prefix(body)?),
            NO_TABLE => Self::NoTable,
            _ => return None,
        };
        let is_valid = match &frame {
            Self::Digest(digest) => (1..=BUCKETS_MAX).contains(&digest.len()),
            Self::Part(Part { index, count, bytes, .. }) => {
                index < count && usize::from(*count) <= PARTS_MAX && bytes.len() <= PART_BYTES
            }
            _ => true,
        };
        is_valid.then_some(frame)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::datagram::frame::Frame;
    use crate::datagram::outbox::FRAME_BYTES_MAX;

    fn part(index: u8, count: u8, bytes: usize) -> TableFrame {
        TableFrame::Part(Part { batch: u32::MAX, index, count, bytes: vec![255; bytes] })
    }

    #[test]
    fn largest_frames_fit_any_path() {
        for frame in [part(7, 8, PART_BYTES), TableFrame::Digest(vec![[255; 4]; BUCKETS_MAX])] {
            let (kind, body) = frame.encode();
            assert!(
                codec::encode(&Frame::Extension { kind, body: &body }).len() <= FRAME_BYTES_MAX
            );
            assert_eq!(TableFrame::decode(kind, &body), Some(frame));
        }
    }

    #[test]
    fn rejects_frames_beyond_the_limits() {
        let digests = [0, BUCKETS_MAX + 1].map(|buckets| TableFrame::Digest(vec![[0; 4]; buckets]));
        let parts = [part(0, 0, 1), part(8, 8, 1), part(0, 9, 1), part(0, 1, PART_BYTES + 1)];
        for (kind, body) in digests.iter().chain(&parts).map(TableFrame::encode) {
            assert_eq!(TableFrame::decode(kind, &body), None);
        }
    }
}
