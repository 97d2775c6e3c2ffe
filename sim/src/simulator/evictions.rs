//! Checks that retention keeps the newest messages.
//!
//! protocol.md: "A message is not evicted while more than a quarter of the retention is older."
//! The waiting room comes on top of that, for messages that were held back or restored from a disk.
//! Retained values and a node's own messages may outlast eviction, and have checks of their own.

use gossip_protocol::MessageId;

use super::Simulation;
use super::invariants::Sent;

impl Simulation {
    /// Checks what the member at `index` has evicted since the last call.
    pub(super) fn check_evictions(&mut self, index: usize) -> Result<(), String> {
        let member = &self.members[index];
        let Some(audit) = self.checker.observed.take_evictions(self.at, member) else {
            return Ok(());
        };

        let ordinary = |id: &MessageId| {
            let sent = self.checker.sent.get(id)?;
            (sent.effect.is_none() && id.origin.node != member.number).then_some((*id, sent))
        };
        let evicted = audit.evicted.iter().filter_map(ordinary);
        let unexpired =
            evicted.filter(|(_, sent)| !self.has_expired(sent) && !self.may_seem_expired(sent));
        let Some((id, newest)) = unexpired.max_by_key(|(_, sent)| sent.stamp_time) else {
            return Ok(());
        };

        let stayed = audit.stayed.iter().filter_map(ordinary);
        let mut older =
            Vec::from_iter(stayed.filter(|(_, sent)| sent.stamp_time < newest.stamp_time));
        // The latest arrival stays, however large it is, and one message always fits the room.
        let exceed = |messages: &[(MessageId, &Sent)], quarters: usize| {
            let bytes: usize = messages.iter().map(|(_, sent)| sent.bytes).sum();
            messages.len() > quarters
                && (messages.len() > audit.limits.messages_max / 4 * quarters
                    || bytes > audit.limits.retained_bytes_max / 4 * quarters)
        };
        if !exceed(&older, 1) {
            return Ok(());
        }

        let observed = &self.checker.observed;
        let held_back = observed.held_back(member, 0, self.checker.predecessors());
        // A node that has forgotten a sender may await its messages a second time.
        let may_have_waited = |id: &MessageId| {
            held_back.binary_search(id).is_ok()
                || observed.has_overtaken(member, *id)
                || observed.stored_at(member, *id).is_none()
                || self.has_many_senders(member)
        };

        // A message leaves the room after its turn, which the later arrivals had no part in.
        if may_have_waited(&id) {
            older.retain(|(it, _)| {
                observed.stored_at(member, *it) <= observed.stored_at(member, id)
            });
        }
        let mut never_waited = older.clone();
        never_waited.retain(|(id, _)| !may_have_waited(id));

        if exceed(&never_waited, 1) || exceed(&older, 2) {
            return Err(format!("evicted {id}, but kept {} older messages", older.len()));
        }
        Ok(())
    }
}
