//! What a node sent about one message.
//!
//! A link is *eager* if the strategy sends payloads over it at once, instead of only announcing
//! ids.

use serde::{Deserialize, Serialize};

use crate::ids::NodeId;

/// Everything that a node's strategy sent about one message, and the node's eager links.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sent {
    /// The recipient, kind and count of each transmission.
    pub list: Vec<(NodeId, What, u32)>,
    /// Whether the list is complete. A node forgets old signals and the peers of dropped links.
    pub is_all: bool,
}

/// A kind of transmission made by a strategy. Repairs are not included.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub enum What {
    /// A copy with the payload.
    Text,
    /// A copy without the payload, to a peer that already has it.
    Bare,
    /// An announcement that the sender has the message.
    Announcement,
    /// A request for the message.
    Request,
    /// A request to receive future messages eagerly.
    Graft,
    /// A request to stop receiving messages eagerly.
    Prune,
    /// Not a transmission: the link is in the tree or mesh, so it gets the next message eagerly.
    Eager,
}
