//! Batching: holds the frames about short messages for each peer, so that they share datagrams.
//!
//! Only copies, acknowledgements and signals wait. Any other frame leaves at once and takes the
//! peer's batch along. Heartbeats, timestamps and chunks are therefore never delayed, so failure
//! detection and congestion control measure the path and not the batch time.

use std::collections::BTreeMap;
use std::time::Duration;

use super::outbox::{Item, Outbox};
use crate::ids::NodeId;
use crate::time::Monotonic;

/// The frames that a node holds back.
#[derive(Debug, Default)]
pub(crate) struct Batches {
    /// How long the first frame of a batch waits. Zero releases all at the next flush.
    pub(crate) time: Duration,
    /// At most one datagram's worth for each peer.
    held: BTreeMap<NodeId, Batch>,
    /// When the oldest batch began.
    oldest: Option<Monotonic>,
}

#[derive(Debug)]
struct Batch {
    since: Monotonic,
    items: Vec<Item>,
    bytes: Vec<u8>,
}

impl Batches {
    /// Takes the frames that may wait out of `outbox`, and puts in the batches that are due or full.
    /// `room` returns the bytes of frames that fit one datagram to a peer.
    pub(crate) fn exchange(
        &mut self,
        now: Monotonic,
        outbox: &mut Outbox,
        room: impl Fn(NodeId) -> usize,
    ) {
        let is_due = |since: Monotonic| since + self.time <= now;
        if outbox.is_empty() && !self.oldest.is_some_and(is_due) {
            return;
        }
        let new = outbox.take_items();
        for items in new.chunk_by(|a, b| a.receiver() == b.receiver()) {
            let (to, named) = items[0].receiver();
            let bytes: usize = items.iter().map(|item| item.frame.len()).sum();
            let may_wait = items.iter().all(|item| item.frame.may_wait()) && bytes <= room(to);
            let is_full = |batch: &Batch| batch.bytes.len() + bytes > room(to);
            if named.is_none()
                && (!may_wait || self.held.get(&to).is_some_and(is_full))
                && let Some(batch) = self.held.remove(&to)
            {
                outbox.put_back(&batch.items, &batch.bytes);
            }
            if named.is_some() || !may_wait {
                outbox.keep(items);
                continue;
            }
            let empty = || Batch { since: now, items: Vec::new(), bytes: Vec::new() };
            let batch = self.held.entry(to).or_insert_with(empty);
            batch.items.extend(items.iter().map(|item| outbox.copy_to(item, &mut batch.bytes)));
        }
        self.held.retain(|_, batch| {
            if is_due(batch.since) {
                outbox.put_back(&batch.items, &batch.bytes);
            }
            !is_due(batch.since)
        });
        self.oldest = self.held.values().map(|batch| batch.since).min();
    }

    /// Returns when the next batch is due, or `None` if nothing is held.
    pub(crate) fn deadline(&self) -> Option<Monotonic> {
        Some(self.oldest? + self.time)
    }
}
