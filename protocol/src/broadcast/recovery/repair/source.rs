//! A peer as a source of missing messages.

use std::time::Duration;

use crate::ids::set::IdSet;
use crate::ids::{MessageId, Origin};
use crate::time::Monotonic;

/// The most messages of one sender that are requested before the next sender has its turn.
const TURN_MESSAGES: u8 = 32;

/// How many messages are requested from a peer before its pace is known.
const WINDOW_MIN: usize = 256;

/// The repair state for one peer, which need not be a neighbour.
#[derive(Debug, Default)]
pub(crate) struct Source {
    /// The messages that the peer holds and this node lacks, not yet requested.
    pub(crate) offers: IdSet,
    /// The number of outstanding requests.
    pub(crate) asked: usize,
    /// The send time of the newest request that the peer has answered.
    pub(crate) answered: Monotonic,
    /// When its latest reply arrived.
    pub(crate) replied_at: Monotonic,
    /// The sender whose turn it is, and how many of its messages were taken.
    turn: Option<(Origin, u8)>,
    /// When the current round trip began, and the replies in it and in the one before.
    round_began: Monotonic,
    replies: usize,
    replies_before: usize,
}

impl Source {
    /// Returns how many requests may be outstanding: twice the replies of a round trip. The peer then
    /// always has some queued, so its congestion window sets the pace, and a slow peer holds few.
    pub(super) fn window(&self, limit: usize) -> usize {
        (2 * self.replies.max(self.replies_before)).max(WINDOW_MIN).min(limit)
    }

    pub(super) fn on_reply(&mut self, now: Monotonic, rtt: Duration) {
        if now.since(self.round_began) > rtt {
            self.round_began = now;
            self.replies_before = std::mem::take(&mut self.replies);
        }
        self.replies += 1;
        self.replied_at = now;
    }

    /// Takes the oldest offer of a sender. They take turns, so that none waits for another's stream.
    pub(super) fn pop_offer(&mut self) -> Option<MessageId> {
        let offers = self.offers.ids();
        let next = self.turn.and_then(|(origin, taken)| {
            let sequence = if taken < TURN_MESSAGES { 0 } else { u64::MAX };
            offers.between(MessageId { origin, sequence }, None).next()
        });
        let id = next.or_else(|| offers.iter().next())?.first_id();
        let turn = self.turn.filter(|(origin, _)| *origin == id.origin);
        self.turn = Some((id.origin, turn.map_or(0, |(_, taken)| taken % TURN_MESSAGES) + 1));
        self.offers.remove(id);
        Some(id)
    }

    /// Returns whether at least `messages` are on offer. Examines no more than that many ranges.
    pub(crate) fn offers_at_least(&self, messages: usize) -> bool {
        let ranges = self.offers.ids().iter().take(messages);
        let offered =
            ranges.fold(0, |sum: u64, range| sum.saturating_add(range.more).saturating_add(1));
        offered >= messages as u64
    }
}
