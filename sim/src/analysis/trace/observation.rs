//! The input of a trace: the state of each node and its reply.

use gossip_protocol::{Holding, NodeId, PeerInfo};
use schemars::JsonSchema;
use serde::Serialize;

/// One node's state and its reply to a query about a message.
#[derive(Clone, Debug)]
pub struct Said {
    /// The node number.
    pub node: NodeId,
    /// The state of its process.
    pub state: NodeState,
    /// The node's record of the message, as of its death if it has died. `None` if the node did
    /// not reply.
    pub holding: Option<Holding>,
    /// Its neighbours; empty if it did not reply.
    pub peers: Vec<PeerInfo>,
}

/// The state of a node as observed from outside.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum NodeState {
    /// The node responds.
    Up,
    /// The process exists, or the node is remote, but it does not respond.
    Silent,
    /// The process is suspended.
    Paused,
    /// The process has exited, or the node is remote and its neighbours declared it dead.
    Down,
    /// The node was removed from the network.
    Removed,
}

impl NodeState {
    /// Whether the node is still a member of the network, even if it does not respond.
    pub fn lives(self) -> bool {
        matches!(self, Self::Up | Self::Silent | Self::Paused)
    }
}
