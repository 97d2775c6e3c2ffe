//! Messages in the order of their arrival.
//!
//! Messages are appended at the back and evicted from the front, so lookup by index is O(1). They
//! are stored in chunks, because reallocating a single large buffer would stall incoming messages.

use std::collections::VecDeque;

use super::record::Record;
use crate::broadcast::ledger::Slot;

/// Messages per chunk. The first chunk has fewer after an eviction.
const CHUNK: u64 = 64;

/// Messages, oldest first.
#[derive(Debug, Default)]
pub(crate) struct ArrivalQueue {
    chunks: VecDeque<VecDeque<Record>>,
    /// The index of the oldest message.
    pub(crate) first: u64,
    /// The index of the next message.
    pub(crate) end: u64,
}

impl ArrivalQueue {
    /// Returns the number of messages.
    pub(crate) fn len(&self) -> usize {
        usize::try_from(self.end - self.first).unwrap_or(usize::MAX)
    }

    /// Returns the index of a message's chunk, and its offset in that chunk.
    fn locate(&self, slot: Slot) -> Option<(usize, usize)> {
        let number = (self.first..self.end).contains(&slot.0).then_some(slot.0)?;
        // Chunks are aligned: message n is in chunk n / 64, counted from the chunk of the oldest.
        // The first chunk has lost its evicted messages, so it begins at the oldest.
        let chunk = number / CHUNK;
        let start = self.first.max(chunk * CHUNK);
        let chunk = usize::try_from(chunk - self.first / CHUNK).ok()?;
        Some((chunk, usize::try_from(number - start).ok()?))
    }

    /// Returns the message in `slot`.
    pub(crate) fn get(&self, slot: Slot) -> Option<&Record> {
        let (chunk, offset) = self.locate(slot)?;
        self.chunks.get(chunk)?.get(offset)
    }

    /// Iterates over the messages from `slot` on. There are none if it has been evicted.
    pub(crate) fn iter_from(&self, slot: Slot) -> impl Iterator<Item = &Record> {
        (slot.0..).map_while(|slot| self.get(Slot(slot)))
    }

    /// Returns the message that arrived last.
    pub(crate) fn newest(&self) -> Option<&Record> {
        self.chunks.back()?.back()
    }

    /// Returns the message in `slot` mutably.
    pub(crate) fn get_mut(&mut self, slot: Slot) -> Option<&mut Record> {
        let (chunk, offset) = self.locate(slot)?;
        self.chunks.get_mut(chunk)?.get_mut(offset)
    }

    /// Appends a message.
    pub(crate) fn push(&mut self, record: Record) -> Slot {
        if self.chunks.is_empty() || self.end.is_multiple_of(CHUNK) {
            // The first chunk starts with room for one message, to save memory on nodes that store
            // few.
            let is_first = self.chunks.is_empty();
            let capacity = if is_first { 1 } else { CHUNK };
            if is_first {
                self.chunks.reserve_exact(1);
            }
            self.chunks.push_back(VecDeque::with_capacity(usize::try_from(capacity).unwrap_or(0)));
        }

        let slot = Slot(self.end);
        self.end += 1;
        if let Some(last) = self.chunks.back_mut() {
            last.push_back(record);
        }
        slot
    }

    /// Removes and returns the oldest message.
    pub(crate) fn pop_first(&mut self) -> Option<Record> {
        let record = self.chunks.front_mut()?.pop_front()?;
        self.first += 1;
        // Drop the first chunk once it is empty.
        if self.first.is_multiple_of(CHUNK) || self.first == self.end {
            self.chunks.pop_front();
        }
        Some(record)
    }
}

#[cfg(test)]
mod tests {
    use super::super::record::Arrival;
    use super::*;
    use crate::ids::MessageId;

    fn record(sequence: u64) -> Record {
        let arrival = Arrival::of(MessageId::new(1, 1, sequence), b"apple", 1, &[1]);
        Record::new(&arrival, Default::default(), 0)
    }

    #[test]
    fn lookup_across_push_and_pop() {
        let mut queue = ArrivalQueue::default();
        let (mut first, mut end) = (0, 0);
        for (pushes, pops) in [(1, 1), (200, 10), (3, 150), (64, 40), (0, 66), (130, 129), (1, 2)] {
            for _ in 0..pushes {
                assert_eq!(queue.push(record(end)), Slot(end));
                end += 1;
            }
            for _ in 0..pops {
                assert_eq!(
                    queue.pop_first().map(|record| record.id.sequence),
                    (first < end).then_some(first)
                );
                first = end.min(first + 1);
            }
            assert_eq!((queue.first, queue.end, queue.len() as u64), (first, end, end - first));
            for number in 0..end + 2 {
                let held = (first..end).contains(&number);
                let sequence = queue.get(Slot(number)).map(|record| record.id.sequence);
                assert_eq!(sequence, held.then_some(number));
                assert_eq!(queue.get_mut(Slot(number)).is_some(), held);
            }
        }
    }
}
