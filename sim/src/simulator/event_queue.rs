//! The event queue, ordered by time, then node, then order of scheduling.
//!
//! Simultaneous events at different nodes are independent, so they are grouped by node for cache
//! locality, which dominates the run time of large networks. The node order is reversed at some
//! instants so that no node is always first.
//!
//! Events are bucketed by time (R. Brown, "Calendar queues", 1988), and a bucket is sorted when it
//! becomes current.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};

use super::Event;

mod prefetch;

/// A slot is two to this power of nanoseconds long: 65 µs. Short delays take several slots, and so
/// do most deadlines.
const SLOT_BITS: u32 = 16;

/// Slots of fewer events get memory of their own.
const LARGE: usize = 1_000;

/// One event. No two have the same number, so events themselves are never compared.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Entry {
    at: u64,
    /// When it is the turn of the node that it happens to; `None` for what happens to all.
    turn: Option<u32>,
    number: u64,
    event: Event,
}

impl Entry {
    /// Orders the entries of one slot as their fields do. One integer sorts much faster.
    fn order_in_slot(&self) -> u128 {
        let turn = self.turn.map_or(0, |turn| u64::from(turn) + 1);
        u128::from((self.at % (1 << SLOT_BITS)) << 33 | turn) << 64 | u128::from(self.number)
    }
}

/// The events to come.
#[derive(Debug, Default)]
pub(super) struct EventQueue {
    /// The slots to come, in no order within.
    later: BTreeMap<u64, Vec<Entry>>,
    /// The slot whose time it is, the next event last.
    now: Vec<Entry>,
    slot: u64,
    /// Events that were scheduled for that slot since it was put in order.
    added: BinaryHeap<Reverse<Entry>>,
    /// The memory of the largest slot that is over.
    spare: Vec<Entry>,
    scheduled: u64,
}

impl EventQueue {
    /// Adds an event, no earlier than the last one that was taken out.
    pub(super) fn schedule(&mut self, at: u64, node: Option<u32>, event: Event) {
        self.scheduled += 1;
        let turn = node.map(|node| turn(at, node));
        let entry = Entry { at, turn, number: self.scheduled, event };
        let slot = at >> SLOT_BITS;
        if slot <= self.slot {
            return self.added.push(Reverse(entry));
        }
        let entries = self.later.entry(slot).or_default();
        // A large slot that outgrows its memory moves into that of another, or it would move again
        // and again.
        let is_full = entries.len() == entries.capacity();
        if is_full && (LARGE..self.spare.capacity()).contains(&entries.len()) {
            self.spare.append(entries);
            std::mem::swap(&mut self.spare, entries);
        }
        entries.push(entry);
    }

    /// The event that is about so many behind the next, and its node, if that is known already.
    fn ahead(&self, by: usize) -> Option<(u32, &Event)> {
        let entry = self.now.iter().nth_back(by)?;
        Some((turn(entry.at, entry.turn?), &entry.event))
    }

    /// Takes out the next event that happens no later than `until`: its time, its node, and what it
    /// is.
    pub(super) fn next(&mut self, until: u64) -> Option<(u64, Option<u32>, Event)> {
        if self.now.is_empty() && self.added.is_empty() {
            let first =
                self.later.first_entry().filter(|first| *first.key() <= until >> SLOT_BITS)?;
            let (slot, entries) = first.remove_entry();
            let over = std::mem::replace(&mut self.now, entries);
            if over.capacity() > self.spare.capacity() {
                self.spare = over;
            }
            self.slot = slot;
            self.now.sort_unstable_by_key(|entry| Reverse(entry.order_in_slot()));
        }
        let (ordered, added) = (self.now.last(), self.added.peek().map(|Reverse(added)| added));
        let is_added = ordered.is_none_or(|ordered| added.is_some_and(|added| added < ordered));
        let next = if is_added { added } else { ordered };
        next.filter(|next| next.at <= until)?;
        let next =
            if is_added { self.added.pop().map(|Reverse(next)| next) } else { self.now.pop() };
        next.map(|Entry { at, turn: its, event, .. }| (at, its.map(|its| turn(at, its)), event))
    }
}

/// When it is the turn of the node at this place; and the place of the node whose turn it is then.
fn turn(at: u64, place: u32) -> u32 {
    if at.count_ones().is_multiple_of(2) { place } else { !place }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Schedules deadlines, each for a node, and takes out all that are due by then.
    fn taken(queue: &mut EventQueue, events: &[(u64, u32)], until: u64) -> Vec<(u64, u32)> {
        events.iter().for_each(|(at, node)| queue.schedule(*at, Some(*node), Event::Deadline));
        let next = || queue.next(until).map(|(at, node, _)| (at, node.unwrap()));
        std::iter::from_fn(next).collect()
    }

    #[test]
    fn events_come_by_time_and_then_node_by_node() {
        let mut queue = EventQueue::default();
        let soon = [(5, 2), (3, 2), (5, 1), (9, 5), (3, 1)];
        assert_eq!(taken(&mut queue, &soon, 5), [(3, 1), (3, 2), (5, 1), (5, 2)]);
        let slot = 1 << SLOT_BITS;
        let later = [(3 * slot, 1), (7 * slot + 2, 4), (7 * slot + 1, 9), (8, 6)];
        assert_eq!(taken(&mut queue, &later, 3 * slot), [(8, 6), (9, 5), (3 * slot, 1)]);
        // Into the slot that was put in order, and behind it.
        assert_eq!(
            taken(&mut queue, &[(7 * slot, 3)], 7 * slot + 1),
            [(7 * slot, 3), (7 * slot + 1, 9)]
        );
        assert_eq!(taken(&mut queue, &[(7 * slot + 2, 1)], 7 * slot + 1), []);
        assert_eq!(taken(&mut queue, &[], u64::MAX), [(7 * slot + 2, 1), (7 * slot + 2, 4)]);
        assert!(queue.next(u64::MAX).is_none());
    }

    #[test]
    fn no_node_always_comes_first() {
        let mut queue = EventQueue::default();
        let all = taken(&mut queue, &[(6, 1), (6, 2), (7, 1), (7, 2)], 7);
        assert_eq!(all, [(6, 1), (6, 2), (7, 2), (7, 1)]);
    }

    #[test]
    fn what_happens_to_one_node_at_one_instant_keeps_its_order() {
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
        assert_eq!(order.collect::<Vec<_>>(), all, "what happens to all comes first");
    }
}
