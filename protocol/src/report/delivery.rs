//! What applications receive: messages with their order stamps, and gaps.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::statistic::with_statistics;
use super::{Refused, bytes};
use crate::ids::topic::Topic;
use crate::ids::{MessageId, NodeId, Origin};
use crate::time::Wall;

/// A message's position in an order on which all nodes agree.
///
/// A message that a node sends after it has sent or received another has the higher stamp, however
/// far the clocks are apart. Applying "highest stamp wins" therefore gives the same result on every
/// node. Stamps are displayed with a fixed width, so they also compare correctly as text.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Stamp {
    /// The origin's hybrid logical clock, in nanoseconds since the Unix epoch. It is ahead of the
    /// send time if the origin had seen a later stamp.
    pub time: u64,
    /// The message's id, which orders messages with the same time.
    pub id: MessageId,
}

impl fmt::Display for Stamp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let MessageId { origin: Origin { node, incarnation }, sequence } = self.id;
        // Write the four fields in hexadecimal by hand, separated by hyphens. `{:016x}` is slower,
        // because it writes each leading zero separately.
        let mut text = [b'-'; 59];
        let fields = [
            (self.time, 0..16),
            (node.0.into(), 17..25),
            (incarnation, 26..42),
            (sequence, 43..59),
        ];
        for (mut number, digits) in fields {
            for digit in text[digits].iter_mut().rev() {
                *digit = b"0123456789abcdef"[(number % 16) as usize];
                number /= 16;
            }
        }
        f.write_str(std::str::from_utf8(&text).map_err(|_| fmt::Error)?)
    }
}

/// A message in a subscription.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Message {
    /// Its id, which names its sender.
    pub id: MessageId,
    /// Its order stamp.
    pub stamp: Stamp,
    /// Its topic.
    pub topic: Topic,
    /// The bytes that were sent. They are empty only if a retained value was cleared, which only
    /// [`StartAt::Retained`](crate::StartAt::Retained) reports.
    #[serde(serialize_with = "bytes::as_bytes", deserialize_with = "bytes::from_bytes")]
    pub payload: Vec<u8>,
    /// When its sender accepted it, by the sender's clock.
    pub sent_at: Wall,
    /// When it arrived, by this node's clock.
    pub received_at: Wall,
    /// Whether the message is history rather than live: the node had it before the subscription
    /// began, or fetched it while catching up after a start.
    pub replayed: bool,
}

/// Consecutive messages of one sender that were missed. Their topics are unknown.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Gap {
    /// The first missing id.
    pub first: MessageId,
    /// The last missing id.
    pub last: MessageId,
}

impl Gap {
    pub(crate) fn new(origin: Origin, first: u64, last: u64) -> Self {
        Self {
            first: MessageId { origin, sequence: first },
            last: MessageId { origin, sequence: last },
        }
    }

    /// No node has number 0, and a cursor stores no position with sequence number 0.
    pub(crate) fn unnamed() -> Self {
        Self::new(Origin { node: NodeId(0), incarnation: 1 }, 0, 0)
    }

    /// Returns whether the gap stands for any number of messages of senders that the node or its
    /// peers have forgotten, or for those before [`StartAt::Memory`](crate::StartAt::Memory). Both
    /// its ids are then `0.0`, and its count is 1.
    #[must_use]
    pub fn is_unnamed(&self) -> bool {
        *self == Self::unnamed()
    }

    /// Returns the number of missing messages.
    #[must_use]
    pub fn count(&self) -> u64 {
        self.last.sequence.saturating_sub(self.first.sequence).saturating_add(1)
    }

    /// Returns whether `id` is one of them.
    #[must_use]
    pub fn contains(&self, id: MessageId) -> bool {
        (self.first..=self.last).contains(&id)
    }
}

impl fmt::Display for Gap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.count() {
            _ if self.is_unnamed() => f.write_str("an unknown number of earlier messages"),
            1 => write!(f, "message {}", self.first),
            count => write!(f, "{count} messages, {} to {}", self.first, self.last),
        }
    }
}

/// One step of a subscription. Each id of each sender occurs once and in order, either as a message
/// or inside a gap.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Item {
    /// The sender's next message on the subscribed topic.
    Message(Message),
    /// Messages that this subscription will not get.
    Gap(Gap),
}

/// Whether a node, or a subscription to it, is up to date.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Connectivity {
    /// The node may be missing messages. Either it should have a live neighbour and has none, or it
    /// has not caught up since it started, lost all neighbours, or was suspended. A subscription to
    /// retained values is also cut off while one of them is [unknown](crate::Node::unknown_retained).
    CutOff,
    /// The node has all the messages, retained values and members of a neighbour that had caught
    /// up. The nodes of a new cluster first wait a few seconds for running members to find them.
    ///
    /// A partition goes unnoticed if the node still has a neighbour on its own side, unless
    /// [`NodeOptions::min_members`](crate::NodeOptions::min_members) is set.
    CaughtUp,
}

/// Why a node rejected a retained message. It was neither stored nor sent.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
#[non_exhaustive]
pub enum RetainError {
    /// It would be rejected as an ordinary message too.
    #[error(transparent)]
    Refused(#[from] Refused),
    /// The topic is empty.
    #[error("a retained message needs a topic")]
    NoTopic,
    /// The topic is new, and there is no room for it. As many cleared topics again do not count.
    #[error("the limit of {topics_max} retained topics, or of as many cleared ones, is reached")]
    TooManyTopics {
        /// A tenth of [`Limits::id_ranges_max`](crate::Limits::id_ranges_max).
        topics_max: usize,
    },
    /// The payloads of all retained values would exceed 16 MiB.
    #[error("the retained values would take {bytes} bytes, but the limit is {bytes_max}")]
    TooManyBytes {
        /// The total size of the values, including the rejected one.
        bytes: usize,
        /// The limit.
        bytes_max: usize,
    },
}

with_statistics! {
    /// Gaps and storage at one node; see [`Node::delivery_status`](crate::Node::delivery_status).
    #[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
    #[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
    #[non_exhaustive]
    pub struct DeliveryStatus {
        /// Runs of one sender's messages that this node or a follower lost, apart from earlier history.
        pub gaps: u64 as Counter,
        /// Messages in those gaps.
        pub gap_messages: u64 as Counter,
        /// Messages that arrived after they were reported in a gap.
        pub late_messages: u64 as Counter,
        /// Whether the node keeps its messages on disk.
        pub durable: bool,
        /// Why it cannot write to disk at present. It then refuses new messages.
        pub storage_error: Option<String>,
    }
}

/// How many messages at the start of a list have enough replicas. Not a stable API.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Confirmed {
    /// The number of messages.
    pub messages: u64,
    /// The fewest known replicas of any of them. If there are none, those of the first in the list.
    pub replicas: usize,
}

impl Confirmed {
    /// Adds the result for the messages that directly follow the confirmed ones.
    pub fn append(&mut self, next: Self) {
        if self.messages == 0 {
            *self = next;
        } else if next.messages > 0 {
            self.messages += next.messages;
            self.replicas = self.replicas.min(next.replicas);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stamps_have_a_fixed_width() {
        let stamp = Stamp { time: 0xfedc_ba98_7654_3210, id: MessageId::new(0xa1, 2, u64::MAX) };
        let expected = "fedcba9876543210-000000a1-0000000000000002-ffffffffffffffff";
        assert_eq!(stamp.to_string(), expected);
    }
}
