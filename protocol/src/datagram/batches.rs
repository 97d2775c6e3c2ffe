//! Batching: holds the frames about short messages for each peer, so that they share datagrams.
//!
//! Copies, acknowledgements and signals wait. A heartbeat joins a batch that is nearly due. Any
//! other frame leaves at once and flushes the peer's batch. Timestamps and chunks are therefore
//! never delayed, so RTTs and congestion control measure the path and not the batch time.

use std::collections::BTreeMap;
use std::time::Duration;

use super::outbox::{Batching, Item, Outbox};
use crate::ids::NodeId;
use crate::time::Monotonic;

/// The frames that a node holds back.
#[derive(Debug, Default)]
pub(crate) struct Batches {
    /// How long the first frame of a batch waits. If zero, the next flush releases all batches.
    pub(crate) time: Duration,
    /// At most one datagram's worth for each peer.
    held: BTreeMap<NodeId, Batch>,
    /// When the oldest batch began.
    oldest: Option<Monotonic>,
}

#[derive(Debug, Default)]
struct Batch {
    since: Monotonic,
    items: Vec<Item>,
    bytes: Vec<u8>,
}

impl Batches {
    /// Moves the frames that may wait from `outbox` into batches, and moves the batches that are
    /// due or full into `outbox`. `room` returns how many bytes of frames fit in one datagram to a
    /// peer. A heartbeat may wait for up to `slack`.
    pub(crate) fn exchange(
        &mut self,
        now: Monotonic,
        outbox: &mut Outbox,
        slack: Duration,
        room: impl Fn(NodeId) -> usize,
    ) {
        let is_due = |since: Monotonic| since + self.time <= now;
        if outbox.is_empty() && !self.oldest.is_some_and(is_due) {
            return;
        }
        let new = outbox.take_items();
        for items in new.chunk_by(|a, b| a.receiver() == b.receiver()) {
            // `named` is an explicit destination address. Such frames are never batched.
            let (to, named) = items[0].receiver();
            let bytes: usize = items.iter().map(|item| item.frame.len()).sum();
            let is_urgent = items.iter().any(|item| item.frame.batching() == Batching::Flush);
            let may_wait = named.is_none() && !is_urgent && bytes <= room(to);
            let is_full = |batch: &Batch| batch.bytes.len() + bytes > room(to);
            if named.is_none()
                && (!may_wait || self.held.get(&to).is_some_and(is_full))
                && let Some(batch) = self.held.remove(&to)
            {
                outbox.put_back(&batch.items, &batch.bytes);
            }
            if !may_wait {
                outbox.keep(items);
                continue;
            }
            let waits = |item: &Item| item.frame.batching() == Batching::Wait;
            if items.iter().any(waits) {
                self.held.entry(to).or_insert_with(|| Batch { since: now, ..Batch::default() });
            }
            let Some(batch) = self.held.get_mut(&to) else {
                outbox.keep(items);
                continue;
            };
            let leaves_soon = batch.since + self.time <= now + slack;
            for item in items {
                if leaves_soon || waits(item) {
                    batch.items.push(outbox.copy_to(item, &mut batch.bytes));
                } else {
                    outbox.keep(&[*item]);
                }
            }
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
