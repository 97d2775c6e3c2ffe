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

use crate::payload_pool::{SharedPayload, SharedPayloads};
use crate::spool_files::{Extent, Files, SpoolError};

/// A batch absorbs others within the limits that the node's batches have.
const ITEMS_MAX: usize = 512;
const BYTES_MAX: usize = 256 << 10;

#[derive(Debug)]
pub(super) struct Loaded {
    pub(super) batch: Batch,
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
    pub(super) fn new(batch: Batch, shared: SharedPayloads) -> Self {
        let size = |item: &Item| match item {
            Item::Message(message) => message.payload.len() + message.topic.as_str().len(),
            Item::Gap(_) => 0,
        };
        let item_bytes = size_of_val(&batch.items[..])
            + batch.items.iter().map(size).sum::<usize>()
            + shared.values().map(|payload| payload.bytes()).sum::<usize>();
        Self { batch, shared, item_bytes }
    }

    pub(super) fn bytes(&self) -> usize {
        size_of::<Self>() + self.item_bytes + size_of_val(&self.batch.skipped[..])
    }

    /// Whether the node certainly had nothing more to read.
    pub(super) fn is_short(&self) -> bool {
        self.batch.skipped.is_empty()
            && self.batch.items.len() < ITEMS_MAX / 2
            && self.item_bytes < BYTES_MAX / 2
    }

    pub(super) fn can_absorb(&self, next: &Self) -> bool {
        let count = |batch: &Batch| batch.items.len() + batch.skipped.len();
        let fits = count(&self.batch) + count(&next.batch) <= ITEMS_MAX
            && self.item_bytes + next.item_bytes <= BYTES_MAX;
        // The first batch of `StartAt::Now` is known by its lack of items.
        let keeps_start = !self.batch.items.is_empty() || next.batch.items.is_empty();
        next.batch.is_empty() || (fits && keeps_start && self.batch.connectivity.is_none())
    }

    pub(super) fn absorb(&mut self, next: Self) {
        let Batch { items, skipped, connectivity, .. } = next.batch;

        // Skipped positions apply after all items, so an earlier one would move its sender back.
        if !self.batch.skipped.is_empty() {
            let positions = items.iter().map(Position::after).chain(skipped.iter().copied());
            let moved = BTreeSet::from_iter(positions.map(|position| position.id.origin));
            self.batch.skipped.retain(|position| !moved.contains(&position.id.origin));
        }

        self.batch.items.extend(items);
        self.batch.skipped.extend(skipped);
        self.batch.connectivity = connectivity.or(self.batch.connectivity);
        self.shared.extend(next.shared);
        self.item_bytes += next.item_bytes;
    }

    pub(super) fn store(&self, files: &mut Files) -> Result<Stored, SpoolError> {
        let mut payloads = Vec::new();
        let mut list = Vec::new();
        for (&stamp, shared) in &self.shared {
            let payload = shared.in_memory();
            let bytes = payload.as_ref().map(|payload| payload.len());
            list.push(Listed { stamp, bytes, is_text: shared.is_text().unwrap_or(false) });
            payloads.extend(payload);
        }
        let header = codec::encode(&(list, &self.batch));

        let mut parts = vec![&header[..]];
        parts.extend(payloads.iter().map(|payload| &payload[..]));
        Ok(Stored { header: files.append(&parts)?, connectivity: self.batch.connectivity })
    }
}

impl Stored {
    pub(super) fn load(self) -> Loaded {
        let (mut batch, shared) = self.read().unwrap_or_else(|error| {
            tracing::error!("cannot read a follower's spool, so it gets a gap: {error}");
            (Batch::lost(), SharedPayloads::new())
        });
        batch.connectivity = self.connectivity;
        Loaded::new(batch, shared)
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
