//! A batch in a spool: in memory, or as a record in a file.
//!
//! A record has a header, which is a list of the [shared payloads](crate::payload_pool) and the batch,
//! and then those payloads.
//! Shared payloads stay in the file until they are written out, so that many readers of large
//! messages need no memory for them.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;

use gossip_protocol::{Batch, Connectivity, Item, Position, Stamp, codec};
use serde::{Deserialize, Serialize};

use crate::framed_batch::{FramedBatch, ItemView};
use crate::payload_pool::{SharedPayload, SharedPayloads};
use crate::spool_files::{Extent, Files, SpoolError};

/// A batch absorbs others within the limits that the node's batches have.
const ITEMS_MAX: usize = 512;
const BYTES_MAX: usize = 256 << 10;

#[derive(Debug)]
pub(super) struct Loaded {
    pub(super) framed: FramedBatch,
    pub(super) shared: SharedPayloads,
    /// About how much memory the items keep in use.
    item_bytes: usize,
}

#[derive(Debug)]
pub(super) struct Stored {
    header: Extent,
    pub(super) connectivity: Option<Connectivity>,
}

/// A shared payload in a record.
#[derive(Serialize, Deserialize)]
struct Listed {
    stamp: Stamp,
    /// `None` if the pool had revoked it.
    bytes: Option<usize>,
    is_text: bool,
}

impl Loaded {
    pub(super) fn new(mut framed: FramedBatch, shared: SharedPayloads) -> Self {
        let size = |view: ItemView<'_>| match view.item {
            Item::Message(message) => view.payload.len() + message.topic.as_str().len(),
            Item::Gap(_) => 0,
        };
        let item_bytes = size_of_val(&framed.batch.items[..])
            + framed.items().map(size).sum::<usize>()
            + shared.values().map(|payload| payload.bytes()).sum::<usize>();

        // Short batches in large buffers would soon use up the allowance of memory.
        if framed.overhead_bytes() > item_bytes {
            framed.unframe();
        }
        Self { framed, shared, item_bytes }
    }

    pub(super) fn bytes(&self) -> usize {
        let skipped_bytes = size_of_val(&self.framed.batch.skipped[..]);
        size_of::<Self>() + self.item_bytes + self.framed.overhead_bytes() + skipped_bytes
    }

    /// Whether the node certainly had nothing more to read.
    pub(super) fn is_short(&self) -> bool {
        let batch = &self.framed.batch;
        batch.skipped.is_empty()
            && batch.items.len() < ITEMS_MAX / 2
            && self.item_bytes < BYTES_MAX / 2
    }

    pub(super) fn can_absorb(&self, next: &Self) -> bool {
        let (ours, theirs) = (&self.framed.batch, &next.framed.batch);
        let count = |batch: &Batch| batch.items.len() + batch.skipped.len();
        let fits = count(ours) + count(theirs) <= ITEMS_MAX
            && self.item_bytes + next.item_bytes <= BYTES_MAX;
        // The first batch of `StartAt::Now` is known by its lack of items.
        let keeps_start = !ours.items.is_empty() || theirs.items.is_empty();
        theirs.is_empty() || (fits && keeps_start && ours.connectivity.is_none())
    }

    pub(super) fn absorb(&mut self, next: Self) {
        let Batch { items, skipped, connectivity, .. } = next.framed.into_batch();
        let batch = self.framed.unframe();

        // Skipped positions apply after all items, so an earlier one would move its sender back.
        if !batch.skipped.is_empty() {
            let positions = items.iter().map(Position::after).chain(skipped.iter().copied());
            let moved = BTreeSet::from_iter(positions.map(|position| position.id.origin));
            batch.skipped.retain(|position| !moved.contains(&position.id.origin));
        }

        batch.items.extend(items);
        batch.skipped.extend(skipped);
        batch.connectivity = connectivity.or(batch.connectivity);
        self.shared.extend(next.shared);
        self.item_bytes += next.item_bytes;
    }

    pub(super) fn store(&mut self, files: &mut Files) -> Result<Stored, SpoolError> {
        let mut payloads = Vec::new();
        let mut list = Vec::new();
        for (&stamp, shared) in &self.shared {
            let payload = shared.in_memory();
            let bytes = payload.as_ref().map(|payload| payload.len());
            list.push(Listed { stamp, bytes, is_text: shared.is_text().unwrap_or(false) });
            payloads.extend(payload);
        }
        let batch = &*self.framed.unframe();
        let header = codec::encode(&(list, batch));

        let mut parts = vec![&header[..]];
        parts.extend(payloads.iter().map(|payload| &payload[..]));
        Ok(Stored { header: files.append(&parts)?, connectivity: batch.connectivity })
    }
}

impl Stored {
    pub(super) fn load(self) -> Loaded {
        let (mut batch, shared) = self.read().unwrap_or_else(|error| {
            tracing::error!("cannot read a follower's spool, so it gets a gap: {error}");
            (Batch::lost(), SharedPayloads::new())
        });
        batch.connectivity = self.connectivity;
        Loaded::new(batch.into(), shared)
    }

    fn read(&self) -> io::Result<(Batch, SharedPayloads)> {
        let header = self.header.read_all()?;
        let (list, used) =
            codec::decode_prefix::<Vec<Listed>>(&header).map_err(io::Error::other)?;
        let batch = Batch::decode(&header[used..]).ok_or(io::ErrorKind::InvalidData)?;

        let mut shared = SharedPayloads::new();
        let mut part = self.header.clone();
        for Listed { stamp, bytes, is_text } in list {
            part = part.next(bytes.unwrap_or(0));
            let payload = match bytes {
                Some(bytes) => SharedPayload::spooled(part.clone(), bytes, is_text),
                None => SharedPayload::revoked(),
            };
            shared.insert(stamp, Arc::new(payload));
        }
        Ok((batch, shared))
    }
}
