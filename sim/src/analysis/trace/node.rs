//! One node in a trace: whether and how it received the message, or why not.
//!
//! A *holder* is a node that reports having the message. A *path* lists the nodes that one copy
//! passed through; a long path is *truncated* by omitting nodes from its middle.

use gossip_protocol::{Holding, MessageInfo, NodeId, Path, Wall};
use schemars::JsonSchema;
use serde::Serialize;

use super::faults::Away;
use super::observation::{NodeState, Said as NodeReply};
use crate::analysis::metrics::micros;

/// What is known about the message at one node.
#[derive(Clone, Debug, PartialEq, Serialize, JsonSchema)]
pub struct TraceNode {
    /// The node number.
    pub node: NodeId,
    /// The node's current state.
    pub state: NodeState,
    /// The periods since the message was sent during which a command had paused, killed or removed
    /// the node.
    pub away: Vec<Away>,
    /// The distance from the origin in hops, over links in use; `None` if unreachable.
    pub distance: Option<u32>,
    /// Whether the node received the message.
    pub has: Has,
    /// The node's own report of how it received the message.
    pub receipt: Option<Receipt>,
    /// The delivery as inferred from other nodes' paths. Present if the node reports none, or
    /// reports a later copy after a restart.
    pub passed_on: Option<PassedOn>,
    /// Why the node does not report holding the message; `None` if it does.
    #[serde(rename = "why")]
    pub lacks: Option<Lacks>,
}

/// Whether a node received a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Has {
    /// The node reports not having it, or has been unavailable since before it was sent.
    No,
    /// The node cannot be queried or has evicted the message.
    Unknown,
    /// The node reports having it, or relayed it to another node.
    Yes,
}

/// A delivery inferred from the paths recorded by other nodes.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, JsonSchema)]
pub struct PassedOn {
    /// An upper bound on the arrival time, in microseconds after sending: when another node
    /// received its first copy from this one. `None` if it relayed only duplicates, which are not
    /// timed.
    pub by_us: Option<f64>,
    /// The sender of the first copy; `None` at the origin or if the path was truncated.
    pub from: Option<NodeId>,
    /// The number of links that the copy crossed.
    pub hops: u32,
}

/// A node's report of how it received and relayed the message.
#[derive(Clone, Debug, PartialEq, Serialize, JsonSchema)]
pub struct Receipt {
    /// The arrival time in microseconds after sending, by the wall clocks of the origin and this
    /// node. 0 at the origin, or if clock skew would make it negative.
    pub after_us: f64,
    /// The node that sent the first copy; `None` at the origin.
    pub from: Option<NodeId>,
    /// The number of links that the first copy crossed.
    pub hops: u32,
    /// The path of the first copy from the origin to this node, with `None` for each node omitted
    /// from a truncated path.
    pub path: Path,
    /// The number of paths that the node stored.
    #[serde(rename = "path_count")]
    pub paths: u32,
    /// The hop count of the longest stored path.
    pub hops_max: u32,
    /// The number of copies sent, excluding repairs.
    pub copies_sent: u32,
    /// The number of those copies that carried the payload. The rest went to neighbours that had
    /// already sent it to this node. A repair that only announces a large message reduces this by one.
    pub texts_sent: u32,
    /// The number of copies sent by repair.
    pub repairs_sent: u32,
    /// The number of copies received, including the first.
    pub copies_received: u32,
    /// The total size of the copies sent in bytes, as frames.
    pub bytes_sent: u64,
    /// Whether any hop of the first copy was a repair.
    pub repaired: bool,
}

/// Why a node is not known to have a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Lacks {
    /// A storage limit made the node evict or reject the message.
    Evicted,
    /// A fault, such as a partition, separates the node from all nodes that have the message.
    CutOff,
    /// There is no path to a node that has the message.
    Unlinked,
    /// The message has not arrived yet. If every path crosses a paused or silent node, it arrives
    /// once that node responds again.
    NotYet,
    /// No copy arrived and repair is off, so the message will not be resent.
    Missed,
    /// The node had the message, restarted, and has not received it again.
    Restarted,
    /// The process is suspended and cannot be queried.
    Paused,
    /// The process exists, or the node is remote, but it did not respond.
    Silent,
    /// The process has exited, or the node is remote and its neighbours declared it dead.
    Down,
    /// The node was removed from the network.
    Removed,
}

impl Lacks {
    /// Whether this reason leaves open that the node received the message at some time.
    fn is_inconclusive(self) -> bool {
        !matches!(self, Self::CutOff | Self::Unlinked | Self::NotYet | Self::Missed)
    }

    /// A short description for display.
    pub fn words(self) -> &'static str {
        match self {
            Self::Evicted => "evicted or rejected because of a storage limit",
            Self::CutOff => "cut off by a fault",
            Self::Unlinked => "no path to a node that has it",
            Self::NotYet => "not yet",
            Self::Missed => "no copy arrived, and repair is off",
            Self::Restarted => "restarted and lost it",
            Self::Paused => "paused, so it cannot be asked",
            Self::Silent => "did not answer",
            Self::Down => "down",
            Self::Removed => "removed",
        }
    }
}

impl TraceNode {
    /// Sets `has` and `passed_on`. The argument `passed_on` is the delivery that other nodes' paths
    /// imply, and `never_seen` is whether this node reports never having seen the message.
    pub(super) fn infer_delivery(&mut self, passed_on: Option<PassedOn>, never_seen: bool) {
        self.has = match self.lacks {
            None => Has::Yes,
            Some(lacks) if passed_on.is_some() => {
                // Another node's path shows that this node had the message. If this node now says
                // that it never had it, it must have restarted.
                self.lacks = Some(if lacks.is_inconclusive() { lacks } else { Lacks::Restarted });
                Has::Yes
            }
            Some(lacks) if never_seen || !lacks.is_inconclusive() => Has::No,
            // A node that has been unavailable since before the sending cannot have received it.
            Some(_) if self.away.iter().any(|away| away.span.covers_whole_trace()) => Has::No,
            Some(_) => Has::Unknown,
        };

        // Keep the inferred delivery only if the node reports no delivery, or a later one.
        let reported_us = self.receipt.as_ref().map(|receipt| receipt.after_us);
        self.passed_on = passed_on.filter(|passed| {
            reported_us
                .is_none_or(|reported_us| passed.by_us.is_some_and(|by_us| by_us < reported_us))
        });
    }

    /// The first arrival: its time in microseconds after sending, and its hop count. An inferred
    /// time is an upper bound, or `None`.
    pub fn arrival(&self) -> Option<(Option<f64>, u32)> {
        let reported = || self.receipt.as_ref().map(|it| (Some(it.after_us), it.hops));
        self.passed_on.map(|passed| (passed.by_us, passed.hops)).or_else(reported)
    }

    /// The sender of the first copy that this node received.
    pub fn from(&self) -> Option<NodeId> {
        self.passed_on.map_or_else(|| self.receipt.as_ref()?.from, |passed| passed.from)
    }
}

impl Receipt {
    pub(super) fn of(info: &MessageInfo, sent_at: Wall) -> Self {
        let first = info.paths.first();
        let path = first.map(|first| first.path.clone()).unwrap_or_default();
        // The path ends with this node, preceded by the sender.
        let from = path.len().checked_sub(2).and_then(|index| path[index]);
        let hops_max = info.paths.iter().map(|path| path.hops).max().unwrap_or(0);

        Self {
            after_us: micros(info.received_at.since(sent_at)),
            from,
            hops: info.hops,
            path,
            paths: u32::try_from(info.paths.len()).unwrap_or(u32::MAX),
            hops_max,
            copies_sent: info.copies_sent,
            texts_sent: info.texts_sent,
            repairs_sent: info.repairs_sent,
            copies_received: info.copies_received,
            bytes_sent: info.bytes_sent,
            repaired: info.repaired,
        }
    }
}

/// Classifies a missing message, given whether a holder is reachable now and whether one would be
/// without faults.
pub(super) fn why_lacking(
    reply: &NodeReply,
    is_reachable: bool,
    is_reachable_without_faults: bool,
) -> Lacks {
    match (reply.state, &reply.holding) {
        (NodeState::Removed, _) => Lacks::Removed,
        (NodeState::Down, _) => Lacks::Down,
        (NodeState::Paused, _) => Lacks::Paused,
        (NodeState::Silent, _) | (NodeState::Up, None) => Lacks::Silent,
        (NodeState::Up, Some(Holding::Gone)) => Lacks::Evicted,
        (NodeState::Up, Some(_)) if is_reachable => Lacks::NotYet,
        (NodeState::Up, Some(_)) if is_reachable_without_faults => Lacks::CutOff,
        (NodeState::Up, Some(_)) => Lacks::Unlinked,
    }
}
