//! Batching: holds the frames about short messages for each peer, so that they share datagrams.
//!
//! Copies, acknowledgements and strategy signals wait in the peer's *batch*. A heartbeat joins a
//! batch only if that is nearly due. Any other frame is sent at once and flushes the batch; see
//! [`Batching`]. Timestamps and chunks are therefore never delayed, so RTTs and congestion control
//! measure the path and not the batch time.
//!
//! A batch also leaves when its first frame has waited for the batch time, when it fills a
//! datagram, and when the node leaves. *Nearly due* means within an eighth of `suspect_after`.
//!
//! The wait for the first probe grows by two batch times. Its retries get no such allowance,
//! because neither a probe nor its answer is held. A sender whose window is nearly used still
//! probes after 10 ms, which ends the batch, so batching does not cap throughput. A peer that does
//! not batch may probe early, and so shorten the batches.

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
        let time = self.time;
        let is_due = |since: Monotonic| since + time <= now;
        if outbox.is_empty() && !self.oldest.is_some_and(is_due) {
            return;
        }

        let new = outbox.take_items();
        for items in new.chunk_by(|a, b| a.receiver() == b.receiver()) {
            self.hold_or_send(now, items, outbox, slack, &room);
        }

        self.held.retain(|_, batch| {
            if is_due(batch.since) {
                outbox.send_now_from(&batch.items, &batch.bytes);
            }
            !is_due(batch.since)
        });
        self.oldest = self.held.values().map(|batch| batch.since).min();
    }

    /// Takes the new frames to one receiver, and either adds each to that receiver's batch or sends
    /// it now.
    fn hold_or_send(
        &mut self,
        now: Monotonic,
        items: &[Item],
        outbox: &mut Outbox,
        slack: Duration,
        room: impl Fn(NodeId) -> usize,
    ) {
        let (to, explicit_addr) = items[0].receiver();
        // A batch goes to the session's address, so frames for an explicit address bypass it.
        if explicit_addr.is_some() {
            outbox.send_now(items);
            return;
        }

        let bytes: usize = items.iter().map(|item| item.frame.len()).sum();
        let is_urgent = items.iter().any(|item| item.frame.batching() == Batching::Flush);
        if is_urgent || bytes > room(to) {
            self.send_batch(to, outbox);
            outbox.send_now(items);
            return;
        }

        let would_overflow = |batch: &Batch| batch.bytes.len() + bytes > room(to);
        if self.held.get(&to).is_some_and(would_overflow) {
            self.send_batch(to, outbox);
        }

        // Only a `Wait` frame starts a batch. A `Join` frame is added to an existing batch only if
        // that batch is due within `slack`.
        let waits = |item: &Item| item.frame.batching() == Batching::Wait;
        if items.iter().any(waits) {
            self.held.entry(to).or_insert_with(|| Batch { since: now, ..Batch::default() });
        }
        let Some(batch) = self.held.get_mut(&to) else {
            outbox.send_now(items);
            return;
        };

        let leaves_soon = batch.since + self.time <= now + slack;
        for item in items {
            if leaves_soon || waits(item) {
                batch.items.push(outbox.copy_to(item, &mut batch.bytes));
            } else {
                outbox.send_now(&[*item]);
            }
        }
    }

    /// Moves the batch for `to`, if there is one, into `outbox`.
    fn send_batch(&mut self, to: NodeId, outbox: &mut Outbox) {
        if let Some(batch) = self.held.remove(&to) {
            outbox.send_now_from(&batch.items, &batch.bytes);
        }
    }

    /// Returns when the next batch is due, or `None` if nothing is held.
    pub(crate) fn deadline(&self) -> Option<Monotonic> {
        Some(self.oldest? + self.time)
    }
}
