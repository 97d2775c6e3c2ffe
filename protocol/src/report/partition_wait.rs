//! [`PartitionWait`]: whom a node awaits before it reports a gap.

use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::ids::{NodeId, Origin};

/// The most absent members that the text names.
const NAMED_MAX: usize = 8;

/// A wait for a missing message whose holders may be behind a partition. The node holds back the
/// sender's later messages meanwhile; see [`NodeOptions::partition_wait`](crate::NodeOptions).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct PartitionWait {
    /// The sender of the missing message.
    pub sender: Origin,
    /// The unreachable members that may have the message: the sender's node first, if that is
    /// one of them, and up to 32 others. The wait ends once they are back or forgotten.
    pub absent: Vec<NodeId>,
    /// The time after which the node reports a gap in any case.
    pub time_left: Duration,
    /// The names that the member table has for these nodes.
    pub(crate) names: Vec<(NodeId, String)>,
}

/// For the control port, which gives the fields that an older node lacks their defaults.
#[doc(hidden)]
impl Default for PartitionWait {
    fn default() -> Self {
        let sender = Origin { node: NodeId(0), incarnation: 0 };
        Self { sender, absent: Vec::new(), time_left: Duration::ZERO, names: Vec::new() }
    }
}

fn label(node: NodeId, names: &[(NodeId, String)]) -> String {
    match names.iter().find(|(named, _)| *named == node) {
        Some((_, name)) => format!("node {node} ({name})"),
        None => format!("node {node}"),
    }
}

/// Lists the first few of these nodes, with their names.
pub(super) fn list(nodes: &[NodeId], names: &[(NodeId, String)]) -> String {
    let named = nodes.iter().take(NAMED_MAX).map(|node| label(*node, names));
    let named = Vec::from_iter(named).join(", ");
    match nodes.len().saturating_sub(NAMED_MAX) {
        0 => named,
        more => format!("{named} and {more} more"),
    }
}

/// A sentence without its subject, which is the waiting node.
impl fmt::Display for PartitionWait {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let absent = list(&self.absent, &self.names);
        write!(
            f,
            "holds back the messages of {} for up to {:.0} s more, because one is missing that \
             unreachable members may have behind a partition: {absent}; if they are gone for good, \
             run `gossip forget-member` for each",
            label(self.sender.node, &self.names),
            self.time_left.as_secs_f64(),
        )
    }
}
