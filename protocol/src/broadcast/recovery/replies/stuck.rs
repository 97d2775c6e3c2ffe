//! Backoff for stuck messages: those that are sent whole because the peer lacks chunk support, need
//! IP fragmentation, and repeatedly fail to arrive.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::ids::{MessageId, NodeId};
use crate::time::Monotonic;

/// A message is stuck after this many retransmissions to one peer.
const STUCK_FROM: u8 = 8;
/// The delay between retransmissions of a stuck message doubles from the minimum to the maximum.
const STUCK_WAIT_MIN: Duration = Duration::from_secs(1);
const STUCK_WAIT_MAX: Duration = Duration::from_secs(30);
/// Enough to reach the maximum. The cap keeps the shift from overflowing.
const DOUBLINGS_MAX: u8 = 5;
/// The maximum number of tracked (peer, message) pairs.
const TRACKED_MAX: usize = 1_024;
/// A full table drops entries that have been idle this long. A peer that still lacks the message
/// requests it again sooner.
const TRACKED_FOR: Duration = Duration::from_secs(60);

/// Counts repeated retransmissions of messages larger than one packet. A path that drops IP
/// fragments delivers small messages, but never such a large one.
#[derive(Debug, Default)]
pub(super) struct StuckMessages(BTreeMap<(NodeId, MessageId), Sent>);

#[derive(Debug)]
struct Sent {
    times: u8,
    last: Monotonic,
}

impl StuckMessages {
    /// Returns whether the backoff allows sending a message to a peer now.
    pub(super) fn may_send(&self, now: Monotonic, to: NodeId, id: MessageId) -> bool {
        let Some(sent) = self.0.get(&(to, id)) else { return true };
        let Some(doublings) = sent.times.checked_sub(STUCK_FROM) else { return true };
        let wait = STUCK_WAIT_MIN * (1_u32 << doublings.min(DOUBLINGS_MAX));
        now.since(sent.last) >= wait.min(STUCK_WAIT_MAX)
    }

    /// Forgets a peer. A restarted peer requests messages that it had already received, and those
    /// requests must not count as failures.
    pub(super) fn forget(&mut self, node: NodeId) {
        self.0.retain(|(to, _), _| *to != node);
    }

    /// Records a retransmission. Returns whether the message has just become stuck.
    pub(super) fn on_sent(&mut self, now: Monotonic, to: NodeId, id: MessageId) -> bool {
        if self.0.len() >= TRACKED_MAX && !self.0.contains_key(&(to, id)) {
            self.0.retain(|_, sent| now.since(sent.last) < TRACKED_FOR);
            if self.0.len() >= TRACKED_MAX {
                return false;
            }
        }
        let sent = self.0.entry((to, id)).or_insert(Sent { times: 0, last: now });
        sent.times = sent.times.saturating_add(1);
        sent.last = now;
        sent.times == STUCK_FROM
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn full_table_still_counts_tracked_messages() {
        let (mut messages, now, to) = (StuckMessages::default(), Monotonic(1), NodeId(2));
        let id = |sequence: usize| MessageId::new(1, 1, sequence as u64);
        for _ in 0..STUCK_FROM {
            for sequence in 1..=TRACKED_MAX + 1 {
                messages.on_sent(now, to, id(sequence));
            }
        }
        assert!(!messages.may_send(now, to, id(1)));
        assert_eq!(messages.0.len(), TRACKED_MAX);
    }

    #[test]
    fn stuck_message_backs_off() {
        let (mut messages, to, id) = (StuckMessages::default(), NodeId(2), MessageId::new(1, 1, 1));
        let mut now = Monotonic(1);
        let mut waits = Vec::new();
        for _ in 0..16 {
            let began = now;
            while !messages.may_send(now, to, id) {
                now = now + Duration::from_secs(1);
            }
            waits.push(now.since(began).as_secs());
            let is_stuck = messages.on_sent(now, to, id);
            assert_eq!(is_stuck, waits.len() == usize::from(STUCK_FROM), "reported once");
        }
        assert_eq!(waits, [0, 0, 0, 0, 0, 0, 0, 0, 1, 2, 4, 8, 16, 30, 30, 30]);
        assert!(messages.may_send(now, NodeId(3), id), "the backoff is per peer");
    }
}
