//! The event queue, ordered by time, then node, then order of scheduling.
//!
//! Simultaneous events at different nodes are independent, so they are grouped by node for cache
//! locality, which dominates the run time of large networks. The node order is reversed at some
//! instants so that no node is always first.
//!
//! Events are grouped into *buckets*, each a fixed period of time (R. Brown, "Calendar queues",
//! 1988). A bucket is sorted only when it becomes current. The bytes of short datagrams share one
//! buffer in their bucket, because allocating each separately would scatter them over the heap.
//!
//! Times are virtual nanoseconds. A *global* event, such as a scheduled action, belongs to no node.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};
use std::ops::Range;

use super::Event;

mod prefetch;

/// A bucket spans 2¹⁶ ns, about 65 µs. Even short delays span several buckets, as do most
/// deadlines.
const BUCKET_BITS: u32 = 16;
/// An epoch spans 2⁸ buckets, about 17 ms.
const EPOCH_BITS: u32 = 8;

/// The number of events from which a bucket may take over the buffer of a finished bucket
/// (`EventQueue::spare`).
const LARGE_BUCKET: usize = 1_000;

/// The longest datagram that is stored in its bucket's buffer. A longer datagram has its own
/// allocation, which is freed as soon as the datagram arrives.
pub(super) const SHORT_BYTES_MAX: usize = 256;

/// A scheduled event. Each has a unique `sequence`, so ordering never compares the `event` field.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Entry {
    at: u64,
    /// The node's rank among simultaneous events; see [`node_order`]. `None` for a global event,
    /// which comes first.
    rank: Option<u32>,
    sequence: u64,
    event: Event,
}

impl Entry {
    /// Creates an entry, and counts it in `scheduled`.
    fn new(at: u64, node: Option<u32>, scheduled: &mut u64, event: Event) -> Self {
        *scheduled += 1;
        Self { at, rank: node.map(|node| node_order(at, node)), sequence: *scheduled, event }
    }

    /// A sort key that orders the entries of one bucket as `Ord` does. One integer sorts much
    /// faster.
    fn order_in_bucket(&self) -> u128 {
        let rank = self.rank.map_or(0, |rank| u64::from(rank) + 1);
        // From the high bits down: the time within the bucket, 33 bits of rank, 64 of sequence.
        let time_and_rank = ((self.at % (1 << BUCKET_BITS)) << 33) | rank;
        (u128::from(time_and_rank) << 64) | u128::from(self.sequence)
    }
}

/// The events of one period.
#[derive(Debug, Default)]
struct Bucket {
    entries: Vec<Entry>,
    /// The contents of each [`Event::Short`].
    bytes: Vec<u8>,
}

impl Bucket {
    fn push(&mut self, entry: Entry, spare: &mut Self) {
        // If a large bucket is about to reallocate and the spare buffer has more room, move the
        // entries into the spare buffer instead. This avoids growing step by step.
        let is_full = self.entries.len() == self.entries.capacity();
        if is_full && (LARGE_BUCKET..spare.entries.capacity()).contains(&self.entries.len()) {
            spare.entries.append(&mut self.entries);
            std::mem::swap(&mut spare.entries, &mut self.entries);
        }
        self.entries.push(entry);
    }
}

/// The pending events.
#[derive(Debug, Default)]
pub(super) struct EventQueue {
    /// The future buckets by number, each unsorted.
    later: BTreeMap<u64, Bucket>,
    /// Events beyond the next epoch, by epoch. The idle timers of a large network would otherwise
    /// make tens of thousands of tiny buckets.
    distant: BTreeMap<u64, Vec<Entry>>,
    /// The current bucket, sorted with the next event last.
    current: Bucket,
    /// The number of the current bucket: its start time shifted right by [`BUCKET_BITS`].
    bucket: u64,
    /// Events scheduled for the current bucket after it was sorted.
    added: BinaryHeap<Reverse<Entry>>,
    /// The empty buffers of finished buckets, kept for reuse.
    spare: Bucket,
    /// The number of events scheduled so far, from which each gets its `sequence`.
    scheduled: u64,
}

impl EventQueue {
    /// Adds an event for the node at this index, or a global event for `None`. The event must not
    /// be earlier than the last one that was removed.
    pub(super) fn schedule(&mut self, at: u64, node: Option<u32>, event: Event) {
        let entry = Entry::new(at, node, &mut self.scheduled, event);
        if at >> BUCKET_BITS <= self.bucket {
            return self.added.push(Reverse(entry));
        }
        let epoch = at >> (BUCKET_BITS + EPOCH_BITS);
        if epoch > (self.bucket >> EPOCH_BITS) + 1 {
            return self.distant.entry(epoch).or_default().push(entry);
        }
        self.later.entry(at >> BUCKET_BITS).or_default().push(entry, &mut self.spare);
    }

    /// Moves the first distant epoch into buckets, if it may hold the next event.
    fn open_epoch(&mut self) {
        let next_bucket = self.later.keys().next().copied().unwrap_or(u64::MAX);
        let epoch = self.distant.first_entry().filter(|it| it.key() << EPOCH_BITS <= next_bucket);
        for entry in epoch.into_iter().flat_map(|it| it.remove()) {
            self.later.entry(entry.at >> BUCKET_BITS).or_default().push(entry, &mut self.spare);
        }
    }

    /// Adds the arrival of a datagram. `from` and `to` are member indices.
    pub(super) fn schedule_datagram(&mut self, at: u64, from: u32, to: u32, bytes: &[u8]) {
        if at >> BUCKET_BITS <= self.bucket || bytes.len() > SHORT_BYTES_MAX {
            return self.schedule(at, Some(to), Event::Datagram { from, bytes: bytes.to_vec() });
        }
        let bucket = self.later.entry(at >> BUCKET_BITS).or_default();
        if bucket.bytes.is_empty() {
            bucket.bytes = std::mem::take(&mut self.spare.bytes);
        }
        let start = bucket.bytes.len();
        bucket.bytes.extend_from_slice(bytes);
        let event = Event::Short { from, start, end: bucket.bytes.len() };
        bucket.push(Entry::new(at, Some(to), &mut self.scheduled, event), &mut self.spare);
    }

    /// The contents of an [`Event::Short`] of the current bucket.
    pub(super) fn bytes(&self, range: Range<usize>) -> &[u8] {
        &self.current.bytes[range]
    }

    /// Peeks at the event roughly `by` positions after the next one, and its node index. Returns
    /// `None` beyond the sorted bucket, and for a global event.
    fn peek(&self, by: usize) -> Option<(u32, &Event)> {
        let entry = self.current.entries.iter().nth_back(by)?;
        Some((node_order(entry.at, entry.rank?), &entry.event))
    }

    /// Removes the next event that is due by `until`, and returns its time, its node index and the
    /// event.
    pub(super) fn next(&mut self, until: u64) -> Option<(u64, Option<u32>, Event)> {
        if self.current.entries.is_empty() && self.added.is_empty() {
            self.open_epoch();
            let first =
                self.later.first_entry().filter(|first| *first.key() <= until >> BUCKET_BITS)?;
            let (number, bucket) = first.remove_entry();
            self.bucket = number;
            let finished = std::mem::replace(&mut self.current, bucket);
            recycle(&mut self.current.entries, finished.entries, &mut self.spare.entries);
            recycle(&mut self.current.bytes, finished.bytes, &mut self.spare.bytes);
            self.current.entries.sort_unstable_by_key(|entry| Reverse(entry.order_in_bucket()));
        }

        let sorted = self.current.entries.last();
        let added = self.added.peek().map(|Reverse(added)| added);
        let added_is_first = sorted.is_none_or(|sorted| added.is_some_and(|added| added < sorted));
        let next = if added_is_first { added } else { sorted };
        if next?.at > until {
            return None;
        }

        let next = if added_is_first {
            self.added.pop().map(|Reverse(next)| next)
        } else {
            self.current.entries.pop()
        };
        next.map(|Entry { at, rank, event, .. }| (at, rank.map(|rank| node_order(at, rank)), event))
    }
}

/// Keeps the larger of the `finished` and `spare` buffers as the new spare. Also shrinks `current`:
/// it may have taken over a far larger spare buffer, whose capacity would otherwise never be freed.
fn recycle<T>(current: &mut Vec<T>, mut finished: Vec<T>, spare: &mut Vec<T>) {
    current.shrink_to(LARGE_BUCKET.max(2 * current.len()));
    if finished.capacity() > spare.capacity() {
        finished.clear();
        *spare = finished;
    }
}

/// Maps a node index to its rank among the events at time `at`. The order is reversed if `at` has
/// an odd number of set bits, as about half of all instants do. Applying the function to a rank
/// gives the index back.
fn node_order(at: u64, index: u32) -> u32 {
    if at.count_ones().is_multiple_of(2) { index } else { !index }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Schedules a deadline for each `(time, node)`, then removes all events that are due by
    /// `until`.
    fn schedule_and_drain(
        queue: &mut EventQueue,
        events: &[(u64, u32)],
        until: u64,
    ) -> Vec<(u64, u32)> {
        events.iter().for_each(|(at, node)| queue.schedule(*at, Some(*node), Event::Deadline));
        let next = || queue.next(until).map(|(at, node, _)| (at, node.unwrap()));
        std::iter::from_fn(next).collect()
    }

    #[test]
    fn orders_by_time_then_node() {
        let mut queue = EventQueue::default();
        // Events in the current bucket. The one at time 9 is not due yet.
        let soon = [(5, 2), (3, 2), (5, 1), (9, 5), (3, 1)];
        assert_eq!(schedule_and_drain(&mut queue, &soon, 5), [(3, 1), (3, 2), (5, 1), (5, 2)]);

        // Events in later buckets. Those in bucket 7 are not due yet.
        let bucket = 1 << BUCKET_BITS;
        let later = [(3 * bucket, 1), (7 * bucket + 2, 4), (7 * bucket + 1, 9), (8, 6)];
        assert_eq!(
            schedule_and_drain(&mut queue, &later, 3 * bucket),
            [(8, 6), (9, 5), (3 * bucket, 1)]
        );

        // Add an event that precedes the others in its bucket, then add another after the bucket
        // has been sorted.
        assert_eq!(
            schedule_and_drain(&mut queue, &[(7 * bucket, 3)], 7 * bucket + 1),
            [(7 * bucket, 3), (7 * bucket + 1, 9)]
        );
        assert_eq!(schedule_and_drain(&mut queue, &[(7 * bucket + 2, 1)], 7 * bucket + 1), []);
        assert_eq!(
            schedule_and_drain(&mut queue, &[], u64::MAX),
            [(7 * bucket + 2, 1), (7 * bucket + 2, 4)]
        );
        assert!(queue.next(u64::MAX).is_none());
    }

    #[test]
    fn distant_events_interleave_with_near_ones() {
        let (mut queue, epoch) = (EventQueue::default(), 1 << (BUCKET_BITS + EPOCH_BITS));
        let first = [(9 * epoch, 1), (3 * epoch, 1), (2 * epoch, 1), (4 * epoch - 1, 1)];
        assert_eq!(schedule_and_drain(&mut queue, &first, 2 * epoch), [(2 * epoch, 1)]);
        assert_eq!(
            schedule_and_drain(&mut queue, &[(3 * epoch + 1, 1), (5 * epoch, 1)], u64::MAX),
            [3 * epoch, 3 * epoch + 1, 4 * epoch - 1, 5 * epoch, 9 * epoch].map(|at| (at, 1))
        );
    }

    #[test]
    fn datagrams_keep_their_bytes() {
        let mut queue = EventQueue::default();
        // Each round has its own bucket, and reuses the buffers of an earlier one.
        for round in 0..4 {
            let at = round << BUCKET_BITS;
            let sent = [1, SHORT_BYTES_MAX, SHORT_BYTES_MAX + 1, 0, 7]
                .map(|length| vec![round as u8 + length as u8; length]);
            sent.iter().for_each(|bytes| queue.schedule_datagram(at, 0, 1, bytes));
            for expected in sent {
                match queue.next(at).unwrap().2 {
                    Event::Short { start, end, .. } => {
                        assert_eq!(queue.bytes(start..end), expected)
                    }
                    other => assert_eq!(other, Event::Datagram { from: 0, bytes: expected }),
                }
            }
        }
    }

    #[test]
    fn node_order_alternates() {
        let mut queue = EventQueue::default();
        // Time 7 has an odd number of set bits, so `node_order` reverses its nodes.
        let all = schedule_and_drain(&mut queue, &[(6, 1), (6, 2), (7, 1), (7, 2)], 7);
        assert_eq!(all, [(6, 1), (6, 2), (7, 2), (7, 1)]);
    }

    #[test]
    fn simultaneous_node_events_are_fifo() {
        let mut queue = EventQueue::default();
        let datagram = |from| Event::Datagram { from, bytes: [].into() };
        for (node, from) in [(7, 3), (2, 9), (7, 1), (7, 2)] {
            queue.schedule(3, Some(node), datagram(from));
        }
        queue.schedule(3, None, Event::Act(0));
        let order = std::iter::from_fn(|| queue.next(3)).map(|(_, node, event)| (node, event));
        let expected = [(Some(2), 9), (Some(7), 3), (Some(7), 1), (Some(7), 2)];
        let expected = expected.map(|(node, from)| (node, datagram(from)));
        let all: Vec<_> = std::iter::once((None, Event::Act(0))).chain(expected).collect();
        assert_eq!(order.collect::<Vec<_>>(), all, "global events come first");
    }
}
