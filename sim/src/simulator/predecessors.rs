//! Checks which message a new start names as its predecessor. [`subscriber`](super::subscriber) checks
//! that subscriptions keep that order, and wait no longer for it than for any missing message.

use gossip_protocol::{MessageId, Origin};

use super::member::Member;
use super::{Checks, Simulation};

impl Simulation {
    /// Checks a message that a member has just accepted.
    pub(super) fn check_predecessor(&self, member: &Member, id: MessageId) -> Result<(), String> {
        let sent = &self.checker.sent;
        if self.checker.checks != Checks::All || !self.config.spreading.repair {
            return Ok(());
        }

        let named = sent[&id].predecessor;
        let is_earlier = |it: &MessageId| it.origin.incarnation < id.origin.incarnation;
        if let Some(named) = named.filter(|it| !sent.contains_key(it) || !is_earlier(it)) {
            return Err(format!("named {named} as the predecessor of {id}"));
        }
        if id.sequence > 1 {
            return Ok(());
        }

        // A start's first message follows all that the node holds of its earlier starts.
        let first = MessageId { origin: Origin { incarnation: 0, ..id.origin }, sequence: 0 };
        let order = |id: MessageId| (id.origin.incarnation, id.sequence);
        match sent.range(first..id).map(|(id, _)| *id).rfind(|id| member.holds(*id)) {
            Some(held) if named.map(order) < Some(order(held)) => {
                Err(format!("sent {id} without ordering it after {held}"))
            }
            _ => Ok(()),
        }
    }
}
