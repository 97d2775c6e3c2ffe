//! Finds the start that this one has replaced, so that subscriptions yield its messages first.
//!
//! That is an earlier incarnation of the same number, or a member with the same address and name. With a
//! data directory, the node knows the last message of that start at once. Otherwise it learns it by catching
//! up, or from a client.

use super::Node;
use crate::ids::MessageId;

impl Node {
    /// Orders the node's further messages after `id`, which an earlier start has accepted from the same
    /// writer. Not a stable API.
    #[doc(hidden)]
    pub fn continue_after(&mut self, id: MessageId) {
        self.broadcast.set_predecessor(&self.fx, id);
    }

    /// Call this before a message is accepted.
    pub(super) fn before_send(&mut self) {
        if self.broadcast.sequence == 0 {
            self.find_predecessor();
        }
    }

    pub(super) fn find_predecessor(&mut self) {
        let me = self.fx.me();
        let ledger = &self.broadcast.store.ledger;
        let numbers = self.member_table.iter().flat_map(|table| table.earlier_numbers());
        let last_ids =
            numbers.chain([me.node]).filter_map(|it| ledger.last_before(it, me.incarnation));

        if let Some(id) = last_ids.max_by_key(|id| id.origin.incarnation) {
            self.continue_after(id);
        }
    }
}
