//! A replay attacker: it has no key, records all datagrams, and resends them to any node from any
//! address.
//!
//! It checks that each datagram is accepted at most once, that no node adopts an attacker's address
//! for a peer, and that no such address receives more than three times the bytes it sent.

use std::collections::{BTreeMap, HashSet, VecDeque};
use std::sync::Arc;

use gossip_protocol::{Node, NodeId, Outputs, inspect};

use super::invariants::Checker;
use super::member::Member;
use super::virtual_network::node_at;

/// The number of addresses that the eavesdropper owns. They belong to the unused node numbers that
/// follow the last node.
#[doc(hidden)]
pub const EARS: u32 = 2;
/// The number of most recent datagrams that are kept.
const RECENT_MAX: usize = 256;
/// The maximum size of the sparse sample, which keeps older datagrams available for replay.
const SAMPLE_MAX: usize = 256;
/// The sparse sample takes one datagram out of this many.
const SAMPLE_INTERVAL: u64 = 37;
/// The maximum ratio of bytes received to bytes sent at one of the eavesdropper's addresses.
const AMPLIFICATION_MAX: usize = 3;

/// A recorded datagram: sender index, receiver index (both from 0), and bytes.
#[doc(hidden)]
pub type Recorded = (u32, u32, Arc<[u8]>);

#[derive(Debug, Default)]
pub(super) struct Eavesdropper {
    /// The latest datagrams, oldest first.
    recent: VecDeque<Recorded>,
    /// Every [`SAMPLE_INTERVAL`]th datagram, oldest first. It reaches further back than `recent`.
    sample: VecDeque<Recorded>,
    /// The number of datagrams seen so far.
    observed: u64,
    /// The traffic at each of the eavesdropper's addresses, by node index.
    balance: BTreeMap<u32, Balance>,
    /// The hashes of all datagrams that any node accepted.
    accepted: HashSet<blake3::Hash>,
}

/// The bytes that one address has sent and received.
#[derive(Debug, Default)]
struct Balance {
    sent: usize,
    received: usize,
}

impl Eavesdropper {
    /// Records a datagram that was sent, whether or not it arrives.
    pub(super) fn record(&mut self, datagram: Recorded) {
        self.observed += 1;
        if self.observed.is_multiple_of(SAMPLE_INTERVAL) {
            self.sample.push_back(datagram.clone());
            if self.sample.len() > SAMPLE_MAX {
                self.sample.pop_front();
            }
        }
        self.recent.push_back(datagram);
        if self.recent.len() > RECENT_MAX {
            self.recent.pop_front();
        }
    }

    /// The recorded datagrams: the recent ones, then the sample, each newest first.
    pub(super) fn recorded(&self) -> impl Iterator<Item = &Recorded> {
        self.recent.iter().rev().chain(self.sample.iter().rev())
    }

    /// Records that the eavesdropper sent `bytes` from the address at index `from`.
    pub(super) fn on_send(&mut self, from: u32, bytes: usize) {
        self.balance.entry(from).or_default().sent += bytes;
    }

    /// Records what a node sends to the eavesdropper's addresses, and checks for amplification.
    ///
    /// Call this before the node's fault injector, which stands for the network: a reply counts
    /// once, whether it is then lost or duplicated.
    pub(super) fn on_flush(
        &mut self,
        at: u64,
        from: NodeId,
        nodes: u32,
        out: &Outputs,
        checker: &mut Checker,
    ) {
        for (to, bytes) in out.datagrams() {
            let Some(to) = node_at(to).filter(|to| to.0 > nodes) else { continue };
            let Balance { sent, received } = self.balance.entry(to.0 - 1).or_default();
            *received += bytes.len();

            if *received > AMPLIFICATION_MAX * *sent {
                let what = format!("sent {received} bytes to an address that sent only {sent}");
                checker.violated(at, from, what);
            }
        }
    }

    /// Records that a node accepted a datagram, and checks that it was not accepted before.
    pub(super) fn on_accepted(&mut self, at: u64, by: NodeId, bytes: &[u8], checker: &mut Checker) {
        let is_first = self.accepted.insert(blake3::hash(bytes));
        if !is_first {
            let what = format!("accepted a replayed datagram: {}", inspect::describe(bytes));
            checker.violated(at, by, what);
        }
    }

    /// Checks that all of a node's peer addresses belong to nodes.
    pub(super) fn check(at: u64, member: &Member, nodes: u32, checker: &mut Checker) {
        let Some(node) = &member.node else { return };
        let foreign =
            node.addresses().find(|addr| node_at(*addr).is_none_or(|owner| owner.0 > nodes));
        if let Some(addr) = foreign {
            checker.violated(
                at,
                member.id,
                format!("adopted the attacker's address {addr} for a peer"),
            );
        }
    }
}

/// Calls `receive`, and returns whether the datagram contained frames and the node accepted it. The
/// datagram counts as accepted if none of the node's counters of dropped datagrams rose.
pub(super) fn receive_checked(
    node: &mut Node,
    bytes: &[u8],
    receive: impl FnOnce(&mut Node),
) -> bool {
    let dropped = |node: &Node| {
        let counters = node.counters();
        let counts_drops = |(name, _): &(&str, u64)| name.starts_with("dropped_");
        let drops = counters.list().into_iter().filter(counts_drops).map(|(_, count)| count);
        // A refused session drops the datagram too, but its counter lacks the prefix.
        drops.sum::<u64>() + counters.limit_sessions_refused
    };
    let before = dropped(node);
    receive(node);
    dropped(node) == before && inspect::has_frames(bytes)
}
