//! A consumer's position in every sender's messages.
//!
//! Stamps tell a cursor's own network from a recreated one, and its losses from history. A cursor
//! has no stamp after a gap, or before its first message, so it then also keeps the time of that
//! read. This *read time* travels as the position `0.0`, which belongs to no sender. The time at
//! which a [`StartAt::Time`](super::StartAt::Time) began travels in the same way.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::ids::{MessageId, NodeId, Origin};
use crate::report::delivery::Item;
use crate::time::Wall;

/// The id of the position that carries a read time. No node has number 0.
const READ_TIME_ID: MessageId =
    MessageId { origin: Origin { node: NodeId(0), incarnation: 0 }, sequence: 0 };

/// The id of the position that carries [`Cursor::sent_from`]. Incarnation 1 is that of an unnamed gap.
const SENT_FROM_ID: MessageId =
    MessageId { origin: Origin { node: NodeId(0), incarnation: 2 }, sequence: 0 };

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
    /// Marks the [last batch](super::Batch::is_last). It belongs to no sender, and moves no cursor.
    pub(super) const END: Self = Self {
        id: MessageId { origin: Origin { node: NodeId(0), incarnation: 3 }, sequence: 0 },
        stamp_time: None,
    };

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

    /// Returns the position that sets a cursor's [read time](Cursor::read_time). Not a stable API.
    #[doc(hidden)]
    #[must_use]
    pub fn of_read_time(time: u64) -> Self {
        Self::new(READ_TIME_ID, Some(time))
    }

    /// Returns the position that sets [`Cursor::sent_from`]. Not a stable API.
    #[doc(hidden)]
    #[must_use]
    pub fn of_sent_from(time: Wall) -> Self {
        Self::new(SENT_FROM_ID, Some(time.0))
    }

    /// Returns whether this sets a read time, and moves no sender. Not a stable API.
    #[doc(hidden)]
    #[must_use]
    pub fn is_read_time(&self) -> bool {
        self.id == READ_TIME_ID
    }

    /// Whether this is after a message whose stamp is unknown.
    pub(super) fn lacks_stamp(&self) -> bool {
        self.id.sequence > 0 && self.stamp_time.is_none()
    }
}

/// One [`Position`] per sender. It does not depend on the node that was read, so it stays valid
/// across restarts and at any node of the network. The default cursor is before all messages.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Vec<Position>", into = "Vec<Position>")]
pub struct Cursor {
    positions: BTreeMap<Origin, Position>,
    read_time: Option<u64>,
    sent_from: Option<Wall>,
}

impl Cursor {
    /// Moves past `item`. Call it once the item has been handled.
    pub fn advance(&mut self, item: &Item) {
        self.extend([Position::after(item)]);
    }

    /// Returns the positions, ordered by sender.
    pub fn positions(&self) -> impl ExactSizeIterator<Item = Position> {
        self.positions.values().copied()
    }

    /// Returns the time of the last read that gave the cursor no stamp, on the scale of stamps. The
    /// messages up to each position without a stamp are no later. Not a stable API.
    #[doc(hidden)]
    #[must_use]
    pub fn read_time(&self) -> Option<u64> {
        self.read_time
    }

    /// Returns the time before which it skips all messages. Not a stable API.
    #[doc(hidden)]
    #[must_use]
    pub fn sent_from(&self) -> Option<Wall> {
        self.sent_from
    }

    /// Whether nothing has been read with it.
    pub(super) fn is_new(&self) -> bool {
        self.positions.is_empty() && self.read_time.is_none()
    }

    /// Returns whether it is at this message or after it. Not a stable API.
    #[doc(hidden)]
    #[must_use]
    pub fn has_passed(&self, id: MessageId) -> bool {
        self.get(id.origin).is_some_and(|position| id <= position.id)
    }

    /// Iterates over the positions, and then those that carry its times. Not a stable API.
    #[doc(hidden)]
    pub fn entries(&self) -> impl Iterator<Item = Position> {
        let read_time = self.read_time.map(Position::of_read_time);
        self.positions().chain(read_time).chain(self.sent_from.map(Position::of_sent_from))
    }

    /// Like `extend`, but no sender moves back or is removed, and nor does the read time. Not a stable API.
    #[doc(hidden)]
    pub fn merge(&mut self, positions: impl IntoIterator<Item = Position>) {
        for position in positions {
            if self.is_behind(position) {
                self.extend([position]);
            }
        }
    }

    /// Returns what [`Cursor::merge`] would take from this cursor into `earlier`. Not a stable API.
    #[doc(hidden)]
    #[must_use]
    pub fn changes_since(&self, earlier: &Self) -> Vec<Position> {
        self.entries().filter(|position| earlier.is_behind(*position)).collect()
    }

    /// Returns how many ids it has passed, and `other` has not. Not a stable API.
    #[doc(hidden)]
    #[must_use]
    pub fn ids_beyond(&self, other: &Self) -> u64 {
        let passed_there = |id: MessageId| other.get(id.origin).map_or(0, |it| it.id.sequence);
        let ids = self.positions().map(|it| it.id.sequence.saturating_sub(passed_there(it.id)));
        ids.fold(0, u64::saturating_add)
    }

    fn is_behind(&self, position: Position) -> bool {
        match position.id {
            READ_TIME_ID => self.read_time < position.stamp_time,
            SENT_FROM_ID => self.sent_from != position.stamp_time.map(Wall),
            id => id.sequence > 0 && !self.has_passed(id),
        }
    }

    /// Returns the position of one sender. Not a stable API.
    #[doc(hidden)]
    #[must_use]
    pub fn get(&self, origin: Origin) -> Option<Position> {
        self.positions.get(&origin).copied()
    }

    /// Replaces a sender's position. Unlike `extend`, it stores sequence number 0.
    ///
    /// A subscription also uses a `Cursor` to queue the positions that it has yet to report. There,
    /// a stored 0 tells the consumer to remove the sender from its own cursor.
    pub(super) fn set(&mut self, position: Position) {
        self.positions.insert(position.id.origin, position);
    }

    pub(super) fn remove(&mut self, origin: Origin) {
        self.positions.remove(&origin);
    }

    pub(super) fn pop_first(&mut self) -> Option<Position> {
        self.positions.pop_first().map(|(_, position)| position)
    }
}

impl Extend<Position> for Cursor {
    /// Replaces the positions of these senders. Sequence number 0 removes the sender's position.
    fn extend<T: IntoIterator<Item = Position>>(&mut self, positions: T) {
        for position in positions {
            match position.id.sequence {
                0 if position.is_read_time() => self.read_time = position.stamp_time,
                0 if position.id == SENT_FROM_ID => self.sent_from = position.stamp_time.map(Wall),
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
        cursor.entries().collect()
    }
}
