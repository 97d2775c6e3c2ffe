//! A batch whose payloads stay in the control frame that brought them.
//!
//! A follower that only prints then neither allocates nor copies for a message. It gives up the whole
//! buffer instead, which returns to its connection once the batch is dropped.

use std::ops::Range;

use crossbeam_channel::Sender;
use gossip_protocol::{Batch, Item};

/// A [`Batch`] whose payloads may be in a frame, and not in its messages. Not a stable API.
#[derive(Debug, Default)]
pub struct FramedBatch {
    /// While there is a frame, no item may be added or removed.
    pub(crate) batch: Batch,
    frame: Option<Frame>,
}

#[derive(Debug)]
struct Frame {
    buffer: Vec<u8>,
    /// Where each item's payload is. The range is empty if the item has its own, or none.
    payloads: Vec<Range<usize>>,
    /// Takes the buffer back.
    spares: Sender<Vec<u8>>,
}

/// An item with its payload, which the item itself may lack. Not a stable API.
#[derive(Clone, Copy, Debug)]
pub struct ItemView<'a> {
    /// Everything but the payload.
    pub item: &'a Item,
    /// It is empty for a gap.
    pub payload: &'a [u8],
}

impl FramedBatch {
    /// Decodes the batch at `range` of `buffer`, and takes the buffer if that succeeds.
    pub fn decode(
        buffer: &mut Vec<u8>,
        range: Range<usize>,
        spares: &Sender<Vec<u8>>,
    ) -> Option<Self> {
        let mut payloads = Vec::new();
        let batch = Batch::decode_with(&buffer[range], |index, payload| {
            let start = payload.as_ptr().addr() - buffer.as_ptr().addr();
            payloads.resize(index, 0..0);
            payloads.push(start..start + payload.len());
            Vec::new()
        })?;
        payloads.resize(batch.items.len(), 0..0);

        let frame = Frame { buffer: std::mem::take(buffer), payloads, spares: spares.clone() };
        Some(Self { batch, frame: Some(frame) })
    }

    /// Returns the batch, in which any payload may be missing.
    #[must_use]
    pub fn without_payloads(&self) -> &Batch {
        &self.batch
    }

    /// Returns the items with their payloads.
    pub fn items(&self) -> impl Iterator<Item = ItemView<'_>> {
        self.batch.items.iter().enumerate().map(|(index, item)| {
            match self.frame.as_ref().and_then(|frame| frame.payload(index)) {
                Some(payload) => ItemView { item, payload },
                None => item.into(),
            }
        })
    }

    /// Copies the payloads into their messages, releases the frame, and returns the complete batch.
    pub fn unframe(&mut self) -> &mut Batch {
        if let Some(frame) = self.frame.take() {
            for (index, item) in self.batch.items.iter_mut().enumerate() {
                if let (Item::Message(message), Some(payload)) = (item, frame.payload(index)) {
                    message.payload = payload.to_vec();
                }
            }
        }
        &mut self.batch
    }

    /// Like [`FramedBatch::unframe`], by value.
    #[must_use]
    pub fn into_batch(mut self) -> Batch {
        std::mem::take(self.unframe())
    }

    /// The memory that the frame keeps in use, apart from the payloads.
    pub(crate) fn overhead_bytes(&self) -> usize {
        self.frame.as_ref().map_or(0, |Frame { buffer, payloads, .. }| {
            buffer.len() - payloads.iter().map(Range::len).sum::<usize>()
                + size_of_val(&payloads[..])
        })
    }
}

impl From<Batch> for FramedBatch {
    fn from(batch: Batch) -> Self {
        Self { batch, frame: None }
    }
}

impl<'a> From<&'a Item> for ItemView<'a> {
    fn from(item: &'a Item) -> Self {
        let payload = if let Item::Message(message) = item { &message.payload[..] } else { &[] };
        Self { item, payload }
    }
}

impl Frame {
    #[inline]
    fn payload(&self, index: usize) -> Option<&[u8]> {
        Some(&self.buffer[self.payloads[index].clone()]).filter(|payload| !payload.is_empty())
    }
}

impl Drop for Frame {
    fn drop(&mut self) {
        // The connection may have enough spares, or be closed.
        let _ = self.spares.try_send(std::mem::take(&mut self.buffer));
    }
}
