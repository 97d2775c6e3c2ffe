//! Counts the *replicas* of messages: the other nodes that are known to have stored them.
//!
//! Acknowledgements name ranges, and are kept as ranges, so a stream costs no state per message.
//! Every id still needs its own evidence, because relaying is unordered: that a peer has message 9
//! says nothing about message 8.

use std::collections::BTreeMap;

use smallvec::SmallVec;

use crate::broadcast::links::Links;
use crate::broadcast::store::Store;
use crate::ids::set::{IdRange, IdSet};
use crate::ids::{MessageId, NodeId};
use crate::report::delivery::Confirmed;
use crate::time::Monotonic;

/// The most ranges for one peer. They are then forgotten, and probes restore those that matter.
const RANGES_MAX: usize = 4_096;

/// The other parts of the node that a count reads.
#[derive(Clone, Copy)]
pub(crate) struct Context<'a> {
    pub(super) me: NodeId,
    pub(super) store: &'a Store,
    pub(super) links: &'a Links,
    /// When a neighbour last came or went. Older messages' paths may name a node that has restarted.
    pub(super) neighbours_changed_at: Monotonic,
}

/// What the neighbours have stored, and the *distant* holders that the last survey found.
#[derive(Debug, Default)]
pub(super) struct Replicas {
    stored: BTreeMap<NodeId, IdSet>,
}

impl Replicas {
    pub(super) fn on_stored(&mut self, peer: NodeId, ids: IdRange) {
        let stored = self.stored.entry(peer).or_default();
        if stored.ranges() >= RANGES_MAX {
            *stored = IdSet::default();
        }
        stored.extend([ids]);
    }

    pub(super) fn stored_at(&self, peer: NodeId) -> Option<&IdSet> {
        self.stored.get(&peer)
    }

    pub(super) fn retain(&mut self, keeps: impl Fn(NodeId) -> bool) {
        self.stored.retain(|peer, _| keeps(*peer));
    }

    /// Returns how many messages at the start of `ids` have `wanted` replicas.
    pub(super) fn confirmed(&self, cx: Context<'_>, ids: IdRange, wanted: usize) -> Confirmed {
        let mut total = Confirmed::default();
        while let Some(rest) = ids.skip(total.messages) {
            let next = self.acknowledged(rest, wanted).unwrap_or_else(|| {
                let replicas = self.count(cx, rest.first_id());
                Confirmed { messages: u64::from(replicas >= wanted), replicas }
            });

            total.append(next);
            if next.messages == 0 {
                break;
            }
        }
        total
    }

    /// Returns the longest start of `ids` that the same `wanted` peers have acknowledged, if any.
    fn acknowledged(&self, ids: IdRange, wanted: usize) -> Option<Confirmed> {
        let parts = self.stored.values().filter_map(|stored| stored.ids().common_with(ids).next());
        let starts = parts.filter(|part| part.first == ids.first);
        let mut lengths: SmallVec<u64, 8> = starts.map(|part| part.more + 1).collect();
        lengths.sort_unstable();

        let messages = *lengths.get(lengths.len().checked_sub(wanted)?)?;
        let replicas = lengths.iter().filter(|length| **length >= messages).count();
        Some(Confirmed { messages, replicas })
    }

    /// Counts the replicas of one message. Each node on one of its paths has relayed and stored it.
    pub(super) fn count(&self, cx: Context<'_>, id: MessageId) -> usize {
        let peers = self.stored.iter().filter(|(_, stored)| stored.ids().contains(id));
        let mut holders: SmallVec<NodeId, 16> = peers.map(|(peer, _)| *peer).collect();
        let acknowledged = holders.len();

        // A distant holder may be a node on a path that has restarted under another number.
        holders.retain(|peer| cx.links.to(*peer).is_some());
        if let Some(record) = cx.store.get(id)
            && record.arrived >= cx.neighbours_changed_at
        {
            holders.extend(record.nodes_on_paths().filter(|node| *node != cx.me));
        }
        holders.sort_unstable();
        holders.dedup();

        holders.len().max(acknowledged)
    }
}
