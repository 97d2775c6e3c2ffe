//! The choice between holding senders and leaving a slow neighbour behind.

use serde::{Deserialize, Serialize};

/// What a node does when a neighbour is about to fall out of retention; see
/// [`Node::set_slow_peers`](crate::Node::set_slow_peers).
///
/// Until then a slow neighbour reads from the store at its own pace and delays nobody.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub enum SlowPeers {
    /// Hold all senders until the neighbour catches up or is declared dead.
    #[default]
    Wait,
    /// Keep accepting messages. The neighbour misses those that are evicted before it has them.
    Skip,
}
