//! *Packed* messages: each is [saved](Saved) after its length, a little-endian `u32`.

use std::ops::Range;

use super::Saved;
use crate::ids::MessageId;

const LENGTH_BYTES: usize = size_of::<u32>();

/// Appends one message, which `encode` writes.
#[inline]
pub fn pack(to: &mut Vec<u8>, encode: impl FnOnce(&mut Vec<u8>)) {
    let start = to.len() + LENGTH_BYTES;
    to.resize(start, 0);
    encode(to);
    let length = (to.len() - start) as u32;
    to[start - LENGTH_BYTES..start].copy_from_slice(&length.to_le_bytes());
}

/// Iterates over where each of the `packed` messages is, without its length. It ends at one that is
/// truncated.
pub fn unpack(packed: &[u8]) -> impl Iterator<Item = Range<usize>> {
    let mut end = 0;
    std::iter::from_fn(move || {
        let (length, rest) = packed[end..].split_first_chunk()?;
        let length = rest.get(..u32::from_le_bytes(*length) as usize)?.len();
        end += LENGTH_BYTES + length;
        Some(end - length..end)
    })
}

/// The part of a segment that is read at once.
#[derive(Debug)]
pub struct Block {
    bytes: Vec<u8>,
    /// Sorted by id.
    messages: Vec<(MessageId, Range<u32>)>,
}

impl Block {
    /// `parts` says where in `bytes` there are packed messages.
    #[must_use]
    pub fn new(bytes: Vec<u8>, parts: &[Range<usize>]) -> Self {
        let mut messages = Vec::new();
        for part in parts {
            messages.extend(unpack(&bytes[part.clone()]).filter_map(|range| {
                let (start, end) = (part.start + range.start, part.start + range.end);
                Some((Saved::take_id(&mut &bytes[start..end])?, start as u32..end as u32))
            }));
        }

        messages.sort_by_key(|(id, _)| *id);
        messages.dedup_by_key(|(id, _)| *id);
        Self { bytes, messages }
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes.len()
    }

    /// Iterates over the saved messages from `id` on, in the order of their ids.
    pub(crate) fn messages_from(&self, id: MessageId) -> impl Iterator<Item = &[u8]> {
        let later = &self.messages[self.messages.partition_point(|(other, _)| *other < id)..];
        later.iter().map(|(_, range)| &self.bytes[range.start as usize..range.end as usize])
    }
}
