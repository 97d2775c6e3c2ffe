//! Checks that retention keeps the newest messages.
//!
//! protocol.md: "A message is not evicted while more than a quarter of the retention is older."
//! Retained values and a node's own messages may outlast eviction, and have checks of their own.

use gossip_protocol::MessageId;

use super::Simulation;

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

        let stayed = audit.stayed.iter().filter_map(ordinary).map(|(_, sent)| sent);
        let older = stayed.filter(|sent| sent.stamp_time < newest.stamp_time);
        let (count, bytes) =
            older.fold((0, 0), |(count, bytes), sent| (count + 1, bytes + sent.bytes));

        // The latest arrival stays, however large it is.
        if count > 1
            && (count > audit.limits.messages_max / 4
                || bytes > audit.limits.retained_bytes_max / 4)
        {
            return Err(format!("evicted {id}, but kept {count} older messages of {bytes} bytes"));
        }
        Ok(())
    }
}
