//! The frames of a segment. Integers are little-endian.
//!
//! | Bytes | Field |
//! |---|---|
//! | 4 | The segment's salt, by which the next frame is found after damage |
//! | 4 | A CRC-32 of the segment's id, the frame's offset, and all that follows |
//! | 4 | The length of the body |
//! | 4 | The offset up to which the segment had been synced when the frame was written |
//! | 8 | The index of the first message |
//! | | The body: packed messages |
//!
//! A payload cannot imitate a frame, because its sender does not know the salt. A frame without a body is
//! an *end mark*. One is written after each sync, and the next frame overwrites it.

use std::ops::Range;

use super::SegmentId;

pub(super) const HEADER_BYTES: usize = 24;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Header {
    pub(super) offset: u32,
    pub(super) synced: u32,
    pub(super) first: u64,
}

impl Header {
    pub(super) fn encode(self, segment: SegmentId, body: &[u8]) -> [u8; HEADER_BYTES] {
        let mut bytes = [0; HEADER_BYTES];
        bytes[..4].copy_from_slice(&segment.salt());
        bytes[8..12].copy_from_slice(&(body.len() as u32).to_le_bytes());
        bytes[12..16].copy_from_slice(&self.synced.to_le_bytes());
        bytes[16..].copy_from_slice(&self.first.to_le_bytes());

        let mut crc = crc32fast::Hasher::new();
        for part in [&segment.0.to_le_bytes()[..], &self.offset.to_le_bytes(), &bytes[8..], body] {
            crc.update(part);
        }
        bytes[4..8].copy_from_slice(&crc.finalize().to_le_bytes());
        bytes
    }
}

/// An intact frame.
#[derive(Clone, Debug)]
pub(super) struct Frame {
    pub(super) header: Header,
    /// Where its body is in the bytes that were searched.
    pub(super) body: Range<usize>,
}

/// Returns the length of the frame that begins with `header`, which is not verified.
pub(super) fn stated_bytes(header: &[u8]) -> Option<usize> {
    Some(HEADER_BYTES + u32::from_le_bytes(*header.get(8..)?.first_chunk()?) as usize)
}

/// Iterates over the intact frames in `bytes`, which were read from `offset`.
pub(super) fn intact(segment: SegmentId, offset: u32, bytes: &[u8]) -> impl Iterator<Item = Frame> {
    let frame_at = move |at: usize| {
        let stored: &[u8; HEADER_BYTES] = bytes[at..].first_chunk()?;
        let body = at + HEADER_BYTES..at + stated_bytes(stored)?;
        let header = Header {
            offset: offset.checked_add(at.try_into().ok()?)?,
            synced: u32::from_le_bytes(*stored[12..].first_chunk()?),
            first: u64::from_le_bytes(*stored.last_chunk()?),
        };
        (header.encode(segment, bytes.get(body.clone())?) == *stored)
            .then_some(Frame { header, body })
    };

    let mut next = 0;
    std::iter::from_fn(move || {
        let salt = segment.salt();
        let mut salted = (next..bytes.len()).filter(|at| bytes[*at..].first_chunk() == Some(&salt));
        let frame = salted.find_map(frame_at)?;
        next = frame.body.end;
        Some(frame)
    })
}
