//! Which messages are *held back*: subscriptions cannot read them, because an earlier message of
//! their sender is missing. When the wait ends, they count as held back until another sixteenth of a
//! retention has arrived, so that subscriptions have time to read them.

use std::collections::{BTreeSet, VecDeque};

use super::{Store, Usage};
use crate::config::Limits;
use crate::ids::MessageId;

/// That sixteenth, which is also the share of the retention for held-back messages.
pub(crate) fn held_back_share(limits: &Limits) -> Usage {
    Usage::fraction(limits, 16)
}

/// The waits that have ended recently, each named by the first message that it held back.
#[derive(Debug, Default)]
pub(super) struct EndedWaits {
    ids: BTreeSet<MessageId>,
    /// Oldest first, with all arrivals up to the end of the wait.
    queue: VecDeque<(MessageId, Usage)>,
}

impl Store {
    pub(super) fn is_held_back(&self, id: MessageId) -> bool {
        let up_to_id = MessageId { sequence: 0, ..id }..=id;
        self.ended_waits.as_ref().is_some_and(|waits| waits.ids.range(up_to_id).next().is_some())
            || (self.ledger.waiting_since().is_some() && self.ledger.awaits_up_to(id))
    }

    /// Takes over the waits that have ended since the last call.
    pub(super) fn note_ended_waits(&mut self) {
        for id in self.ledger.take_unblocked() {
            let arrived = self.arrived();
            let waits = self.ended_waits.get_or_insert_default();
            waits.ids.insert(id);
            waits.queue.push_back((id, arrived));
        }
    }

    /// Stops protecting the messages that subscriptions have had time to read.
    pub(super) fn drop_old_waits(&mut self, limits: &Limits) {
        while let Some(id) = self.pop_old_wait(limits) {
            while let Some(slot) = self.protected().and_then(|it| it.oldest_of(id.origin))
                && self.at(slot).is_some_and(|record| !self.is_held_back(record.id))
            {
                self.unprotect(slot);
            }
        }
    }

    fn pop_old_wait(&mut self, limits: &Limits) -> Option<MessageId> {
        let &(id, ended_at) = self.ended_waits.as_ref()?.queue.front()?;
        // An arrival counts once there is room for it, so that a run acts like its single messages.
        let excess = Usage::new(self.len(), self.bytes()) - Usage::fraction(limits, 1);
        let is_old = (self.arrived() - excess - ended_at).exceeds(held_back_share(limits));
        let waits = self.ended_waits.as_mut().filter(|_| is_old)?;
        waits.queue.pop_front();
        waits.ids.take(&id)
    }

    /// Call this after a restore, in which messages only seem to wait for those not yet loaded.
    pub(crate) fn finish_restore(&mut self) {
        self.ledger.restore_given_up();
        self.ledger.take_unblocked();
        self.unprotect_all();
    }

    /// Returns all that has ever arrived.
    pub(crate) fn arrived(&self) -> Usage {
        Usage { messages: self.messages.end, bytes: self.left_log_bytes + self.log_bytes as u64 }
    }
}
