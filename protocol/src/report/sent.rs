//! A node's account of all that it sent about one message.

use serde::{Deserialize, Serialize};

use crate::ids::NodeId;

/// All that a node sent to others about a message, and the links that get the next one at once.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sent {
    /// To whom, what, and how many times.
    pub list: Vec<(NodeId, What, u32)>,
    /// Whether that is all: a node remembers only its last signals, and not where links led that are gone.
    pub is_all: bool,
}

/// Something that a strategy has a node send. Copies that others asked for by repair are none of these.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub enum What {
    /// A copy with the text.
    Text,
    /// A copy without the text, to a node that had sent one here.
    Bare,
    /// The word that the message is here.
    Announcement,
    /// The wish for this message.
    Request,
    /// The wish for copies from now on.
    Graft,
    /// The wish for no more copies.
    Prune,
    /// Nothing yet: the link is one of the tree or of the mesh, and gets the next message at once.
    Eager,
}
