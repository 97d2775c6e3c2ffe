//! A consumer's position in every sender's messages.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::ids::{MessageId, Origin};
use crate::report::delivery::Item;

/// The last message of one sender that a consumer has dealt with.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Position {
    /// The id of that message. Sequence number 0 is the position before the first message.
    /// Extending a [`Cursor`] with that position removes the sender from it.
    pub id: MessageId,
    /// The time of the message's stamp, if known. A recreated network may reuse ids, and this time
    /// distinguishes its messages from those of the earlier network.
    pub stamp_time: Option<u64>,
}

impl Position {
    /// Creates a position from its fields.
    #[must_use]
    pub fn new(id: MessageId, stamp_time: Option<u64>) -> Self {
        Self { id, stamp_time }
    }

    /// Returns the position after `item`.
    #[must_use]
    pub fn after(item: &Item) -> Self {
        match item {
            Item::Message(message) => Self::new(message.id, Some(message.stamp.time)),
            Item::Gap(gap) => Self::new(gap.last, None),
        }
    }
}

/// One [`Position`] per sender. It does not depend on the node that was read, so it stays valid
/// across restarts and at any node of the network. The default cursor is before all messages.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Vec<Position>", into = "Vec<Position>")]
pub struct Cursor(BTreeMap<Origin, Position>);

impl Cursor {
    /// Moves past `item`. Call it once the item has been handled.
    pub fn advance(&mut self, item: &Item) {
        self.extend([Position::after(item)]);
    }

    /// Returns the positions, ordered by sender.
    pub fn positions(&self) -> impl ExactSizeIterator<Item = Position> {
        self.0.values().copied()
    }

    pub(super) fn get(&self, origin: Origin) -> Option<Position> {
        self.0.get(&origin).copied()
    }

    /// Replaces a sender's position. Unlike `extend`, it stores sequence number 0.
    ///
    /// A subscription also uses a `Cursor` to queue the positions that it has yet to report. There,
    /// a stored 0 tells the consumer to remove the sender from its own cursor.
    pub(super) fn set(&mut self, position: Position) {
        self.0.insert(position.id.origin, position);
    }

    pub(super) fn remove(&mut self, origin: Origin) {
        self.0.remove(&origin);
    }

    pub(super) fn pop_first(&mut self) -> Option<Position> {
        self.0.pop_first().map(|(_, position)| position)
    }
}

impl Extend<Position> for Cursor {
    /// Replaces the positions of these senders. Sequence number 0 removes the sender's position.
    fn extend<T: IntoIterator<Item = Position>>(&mut self, positions: T) {
        for position in positions {
            match position.id.sequence {
                0 => self.remove(position.id.origin),
                _ => self.set(position),
            }
        }
    }
}

impl From<Vec<Position>> for Cursor {
    fn from(positions: Vec<Position>) -> Self {
        let mut cursor = Self::default();
        cursor.extend(positions);
        cursor
    }
}

impl From<Cursor> for Vec<Position> {
    fn from(cursor: Cursor) -> Self {
        cursor.0.into_values().collect()
    }
}
