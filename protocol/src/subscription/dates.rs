//! Reads only the ids and dates of a subscription's items, to measure how far a consumer is behind.

use super::{Batch, Entry, Position, Subscription};
use crate::broadcast::Broadcast;
use crate::broadcast::history::{LoadError, Saved, Segments};
use crate::config::Limits;
use crate::ids::MessageId;
use crate::time::{Now, Wall};

/// A message or a gap, without its contents. Not a stable API.
#[derive(Clone, Copy, Debug)]
pub struct Dated {
    /// Its id, or the first of a gap.
    pub first: MessageId,
    /// The position after it.
    pub position: Position,
    /// When a message was sent, by this node's clock. `None` for a gap.
    pub born: Option<Wall>,
}

impl Dated {
    fn of(message: &Saved<'_>, born: Wall) -> Self {
        let id = message.rumor.id;
        Self {
            first: id,
            position: Position::new(id, Some(message.rumor.stamp())),
            born: Some(born),
        }
    }
}

impl Subscription {
    /// Returns whether the last batch has left nothing to read or to wait for. Not a stable API.
    #[doc(hidden)]
    #[must_use]
    pub fn is_drained(&self) -> bool {
        self.is_drained
    }

    pub(crate) fn read_dates(
        &mut self,
        now: Now,
        broadcast: &Broadcast,
        limits: &Limits,
    ) -> (Vec<Dated>, Batch) {
        let (entries, batch) = self.advance(now, broadcast, limits, usize::MAX);
        let dated = |entry| match entry {
            Entry::Gap(gap) => {
                Dated { first: gap.first, position: Position::new(gap.last, None), born: None }
            }
            Entry::Message(record, slot) => {
                let age = broadcast.store.age(slot, now.monotonic).unwrap_or_default();
                Dated::of(&record.as_saved(), now.wall - age)
            }
        };
        (entries.into_iter().map(dated).collect(), batch)
    }

    /// Like [`Subscription::replay`], with the items apart from the batch. Not a stable API.
    ///
    /// # Errors
    ///
    /// The same as for [`Subscription::replay`].
    #[doc(hidden)]
    pub fn replay_dates(
        &mut self,
        now: Wall,
        segments: &dyn Segments,
    ) -> Result<(Vec<Dated>, Batch), LoadError> {
        let mut items = Vec::new();
        let on_message = |message: &Saved<'_>, _| items.push(Dated::of(message, message.born()));
        let batch = self.replay_with(now, segments, usize::MAX, on_message)?;
        Ok((items, batch))
    }
}
