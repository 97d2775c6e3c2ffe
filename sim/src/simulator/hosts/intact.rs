//! Storage for datagrams in transit, as long as none of their IP packets has been lost.

use std::num::NonZeroU32;

use gossip_protocol::NodeId;

/// A handle to one datagram. It does not match a later datagram that reuses the slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct DatagramKey {
    slot: u32,
    generation: NonZeroU32,
}

/// A generational slab of datagrams. A search tree would be too slow for a large network.
#[derive(Debug, Default)]
pub(super) struct IntactDatagrams {
    slots: Vec<Slot>,
    free: Vec<u32>,
}

#[derive(Debug)]
struct Slot {
    /// Changes when the datagram is removed.
    generation: NonZeroU32,
    from: NodeId,
    bytes: Vec<u8>,
}

impl IntactDatagrams {
    pub(super) fn insert(&mut self, from: NodeId, bytes: Vec<u8>) -> DatagramKey {
        let index = self.free.pop().unwrap_or_else(|| {
            self.slots.push(Slot { generation: NonZeroU32::MIN, from, bytes: Vec::new() });
            self.slots.len() as u32 - 1
        });
        let slot = &mut self.slots[index as usize];
        slot.from = from;
        slot.bytes = bytes;
        DatagramKey { slot: index, generation: slot.generation }
    }

    /// Returns the sender and the bytes, unless the datagram was removed before.
    pub(super) fn remove(&mut self, key: DatagramKey) -> Option<(NodeId, Vec<u8>)> {
        let slot = &mut self.slots[key.slot as usize];
        if slot.generation != key.generation {
            return None;
        }
        slot.generation = slot.generation.checked_add(1).unwrap_or(NonZeroU32::MIN);
        self.free.push(key.slot);
        Some((slot.from, std::mem::take(&mut slot.bytes)))
    }

    #[cfg(test)]
    pub(super) fn is_empty(&self) -> bool {
        self.free.len() == self.slots.len()
    }
}
