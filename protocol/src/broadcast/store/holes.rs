//! Tells the holes in a history from what precedes it.
//!
//! A new host lacks all that the cluster dropped before it joined, which is no loss.

use super::Store;
use crate::ids::MessageId;
use crate::ids::set::IdRange;

impl Store {
    /// Whether these missing ids directly follow a message in the history. A retained value does not count,
    /// because it outlives the messages after it.
    pub(crate) fn is_hole_in_history(&self, ids: IdRange) -> bool {
        let previous = MessageId { sequence: ids.first - 1, ..ids.first_id() };
        self.ledger.history.as_ref().is_some_and(|history| history.on_disk.ids().contains(previous))
            && self.get(previous).is_none_or(|record| record.first_copy().retained().is_none())
    }
}
