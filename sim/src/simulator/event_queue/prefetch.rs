//! Prefetches the memory of the nodes that handle the next events.
//!
//! Thousands of nodes do not fit in cache, and each event would otherwise stall on a dozen tables
//! in turn. Prefetching affects only the run time.

use std::ops::Range;

use gossip_protocol::Node;
use gossip_protocol::inspect::memory_of;

use crate::simulator::{Event, Simulation};

/// The cache line size of most processors.
const CACHE_LINE_BYTES: usize = 64;
/// The maximum number of bytes prefetched from one table, enough for a whole node. A hub's tables
/// are larger, but an event touches little of them.
const BYTES_MAX: usize = size_of::<Node>() + CACHE_LINE_BYTES;

impl Simulation {
    /// Prefetches in three stages, each of which loads the pointers that the next one follows:
    ///
    /// - three events ahead, the member (the simulated machine) and the datagram;
    /// - two events ahead, the member's node;
    /// - one event ahead, the node's heap-allocated tables.
    pub(in crate::simulator) fn prefetch(&self) {
        // Skip packet events: they only enter a downlink queue, and do not touch the node.
        let peek = |by| self.queue.peek(by).filter(|(_, event)| !matches!(event, Event::Packet(_)));
        if let Some((index, event)) = peek(3) {
            fetch(memory_of(&self.members[index as usize]));
            match event {
                Event::Datagram { bytes, .. } => fetch(memory_of(&**bytes)),
                Event::Short { start, end, .. } => fetch(memory_of(self.queue.bytes(*start..*end))),
                _ => {}
            }
        }

        // The node of the event `by` positions ahead. `None` if the preceding event has the same
        // node, because that node is then already being loaded.
        let node = |by| {
            let (index, _) = peek(by)?;
            let previous = peek(by - 1).map(|(index, _)| index);
            self.members[index as usize].node.as_deref().filter(|_| Some(index) != previous)
        };
        node(2).map(memory_of).into_iter().for_each(fetch);
        node(1).iter().flat_map(|node| node.tables()).for_each(fetch);

        if let Some((index, _)) = peek(1) {
            fetch(memory_of(&*self.members[index as usize].neighbours));
        }
    }

    /// Loads the profiles that the members after `index` need to start settled.
    pub(in crate::simulator) fn prefetch_profiles(&self, index: usize) {
        let profiles = |by: usize| {
            let neighbours =
                self.members.get(index + by).into_iter().flat_map(|it| it.neighbours.iter());
            neighbours.map(|node| &self.profiles[*node as usize - 1])
        };
        profiles(2).map(memory_of).for_each(fetch);
        profiles(1).map(|it| it.shared_memory()).for_each(fetch);
    }
}

/// Asks the processor to load the cache lines of `memory`, up to [`BYTES_MAX`].
fn fetch(memory: Range<*const u8>) {
    let Range { start, end } = memory;
    let first = start.addr() - start.addr() % CACHE_LINE_BYTES;
    for line in (first..end.addr().min(first + BYTES_MAX)).step_by(CACHE_LINE_BYTES) {
        branches::prefetch_read_data::<u8, 0>(start.with_addr(line));
    }
}
