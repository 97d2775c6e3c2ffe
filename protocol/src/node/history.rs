//! The node's interface for a driver that keeps a [history](crate::broadcast::history). None of it is a
//! stable API.
//!
//! Each write of the driver takes [packed messages](Node::pack_messages), and
//! [what was fetched](Node::take_fetched). When it has ended, the driver reports the
//! [new runs](Node::on_history_gained), any [dropped segments](Node::on_segment_dropped), and then
//! [that end](Node::on_write_ended).

use super::Node;
use crate::broadcast::history::{HistorySize, Lookup, Run};
use crate::broadcast::store::Usage;
use crate::broadcast::{Fetched, PageJob};
use crate::ids::MessageId;
use crate::report::history::FollowerLag;
use crate::subscription::Subscription;
use crate::time::{Now, Wall};

#[doc(hidden)]
impl Node {
    /// Call this before [`Node::restore`], and report the history's runs after that.
    pub fn keep_history(&mut self) {
        self.broadcast.keep_history();
    }

    #[must_use]
    pub fn has_history(&self) -> bool {
        self.broadcast.store.ledger.history.is_some()
    }

    /// Appends the [stored](Node::stored) messages from the index `first` on, until one of the limits is
    /// reached. Returns the index after the last.
    pub fn pack_messages(
        &mut self,
        first: u64,
        messages_max: usize,
        bytes_max: usize,
        to: &mut Vec<u8>,
    ) -> u64 {
        self.broadcast.pack_messages(first, Usage::new(messages_max, bytes_max), to)
    }

    /// Returns whether [`Node::take_fetched`] would return anything.
    #[must_use]
    pub fn has_fetched(&self) -> bool {
        self.broadcast.has_fetched()
    }

    /// Takes the messages that have arrived from another history, and asks for more.
    pub fn take_fetched(&mut self, now: Now) -> Vec<Fetched> {
        self.fx.set_time(now);
        self.broadcast.take_fetched(&mut self.fx)
    }

    /// Records what the history has gained. The place of each run is its segment.
    pub fn on_history_gained(
        &mut self,
        now: Now,
        runs: impl IntoIterator<Item = Run>,
        are_fetched: bool,
    ) {
        self.fx.set_time(now);
        runs.into_iter()
            .for_each(|run| self.broadcast.on_history_gained(&self.fx, run, are_fetched));
    }

    pub fn on_segment_dropped(&mut self, segment: u64) {
        self.broadcast.on_segment_dropped(segment);
    }

    /// Ends a write, whether or not it has succeeded. The stored messages before the index `saved_end`
    /// need no saving. From the first call on, senders wait while half of the retention is unsaved.
    pub fn on_write_ended(&mut self, saved_end: u64) {
        self.broadcast.on_write_ended(&mut self.fx, saved_end);
    }

    pub fn report_history_size(&mut self, size: HistorySize) {
        self.broadcast.on_history_size(size);
    }

    /// Returns whether the driver should drop a segment, because the history has too many senders.
    #[must_use]
    pub fn has_too_many_history_senders(&self) -> bool {
        let history = self.broadcast.store.ledger.history.as_ref();
        history.is_some_and(|history| history.exceeds(self.fx.config.limits.ledger_max()))
    }

    /// Returns a page that another member waits for. Run it, and pass it to [`Node::on_page_job`].
    pub fn next_page_job(&mut self) -> Option<PageJob> {
        self.broadcast.next_page_job(&self.fx)
    }

    pub fn on_page_job(&mut self, now: Now, job: PageJob) {
        self.fx.set_time(now);
        self.broadcast.on_page_job(&self.fx, job);
    }

    /// Learns what a subscription's replay has found to be missing. Call it before the next [`Node::read`].
    pub fn on_replayed(&mut self, subscription: &mut Subscription) {
        for loss in subscription.take_history_losses() {
            self.broadcast.store.ledger.on_history_loss(self.fx.wall, loss);
        }
        for predecessor in subscription.take_predecessors() {
            self.broadcast.store.ledger.on_replayed_predecessor(self.fx.now(), predecessor);
        }
    }

    /// Returns whether the history has this message.
    #[must_use]
    pub fn has_in_history(&self, id: MessageId) -> bool {
        self.broadcast.store.ledger.history.as_ref().is_some_and(|it| it.on_disk.ids().contains(id))
    }

    /// Returns where the history has this message.
    #[must_use]
    pub fn find_in_history(&self, id: MessageId) -> Option<Lookup> {
        let segment = self.broadcast.store.ledger.history.as_ref()?.run_with(id)?.place;
        let expiry = self.broadcast.retention_age().map_or(Wall(0), |age| self.fx.wall - age);
        Some(Lookup { id, node: self.fx.config.node, segment, expiry })
    }

    /// Returns about when a message was sent, if the history has it and it has not expired.
    pub(super) fn date_in_history(&self, id: MessageId) -> Option<Wall> {
        let expiry = self.find_in_history(id)?.expiry;
        self.broadcast.store.ledger.history.as_ref()?.estimate_birth(id).filter(|it| *it >= expiry)
    }

    /// Whether the node has caught up, and fetched as much of the others' histories as it has room for.
    pub(super) fn has_all_obtainable(&self) -> bool {
        if !self.has_fetched_all() {
            return false;
        }

        let history = self.broadcast.history_status(&self.fx);
        let lacks_only_room = history.history_excluded_messages > 0
            && history.history_missing_messages == 0
            && history.history_absent_members == 0;
        !self.has_history() || history.is_history_whole > 0 || lacks_only_room
    }

    /// Returns how many messages a subscription has yet to pass after its last read, on any topic, and
    /// about when the oldest was sent.
    #[must_use]
    pub fn unread(&self, subscription: &Subscription) -> (u64, Option<Wall>) {
        subscription.unread(&self.broadcast.store)
    }

    pub fn report_followers(&mut self, lag: FollowerLag) {
        self.broadcast.delivery.get_or_insert_default().followers = lag;
    }
}
