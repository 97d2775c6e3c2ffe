//! What a node sends and stores, in enough detail to animate it. Not a stable API.
//!
//! These types are also sent over the control port, in an encoding that identifies fields and
//! variants by position, so they cannot change.

use std::borrow::Cow;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::ids::{MessageId, NodeId, Path};
use crate::time::Wall;

/// The most bytes of a payload in an [`Arrival`].
pub(crate) const EXCERPT_BYTES_MAX: usize = 200;

/// Why a frame is sent. A datagram with frames of several purposes counts under the purpose that is
/// declared first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Purpose {
    /// Carries a message's payload.
    Payload,
    /// Finds or retransmits missing messages.
    Repair,
    /// Is about a message but has no payload, such as an acknowledgement.
    Signal,
    /// Is sent with or without messages, such as a heartbeat.
    #[default]
    Idle,
}

/// A datagram that a node has sent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Datagram {
    /// The receiver.
    pub to: NodeId,
    /// Its length.
    pub bytes: u32,
    /// Why it was sent.
    pub purpose: Purpose,
    /// Its frames, by kind.
    pub frames: Vec<FrameGroup>,
    /// The delay that faults added, or `None` if they dropped or corrupted it.
    pub delay: Option<Duration>,
}

/// The frames of one kind in a [`Datagram`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FrameGroup {
    /// The kind, such as `copy` or `heartbeat`.
    pub kind: Cow<'static, str>,
    /// The messages that they are about. Of a range, only the last id is listed.
    pub messages: Vec<MessageId>,
}

/// How a stored message first reached a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Arrival {
    /// The message.
    pub id: MessageId,
    /// The start of the payload.
    pub excerpt: Vec<u8>,
    /// The length of the whole payload.
    pub bytes: u64,
    /// When the origin accepted it.
    pub sent_at: Wall,
    /// When this node stored it.
    pub received_at: Wall,
    /// The hop count, which is 0 at the origin.
    pub hops: u32,
    /// The path, from the origin to this node.
    pub path: Path,
    /// Whether any hop was a repair.
    pub repaired: bool,
}
