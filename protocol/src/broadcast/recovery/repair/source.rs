//! A peer as a source of missing messages.

use crate::broadcast::receive_window::Pace;
use crate::ids::set::IdSet;
use crate::ids::{MessageId, Origin};
use crate::time::Monotonic;

/// The most messages of one sender that are requested before the next sender has its turn.
const TURN_MESSAGES: u8 = 32;
/// The smallest congestion window takes this many replies at once.
const QUEUED_ABOVE: usize = 2;

/// The repair state for one peer, which need not be a neighbour.
#[derive(Debug, Default)]
pub(crate) struct Source {
    /// The messages that the peer holds and this node lacks, not yet requested.
    pub(crate) offers: IdSet,
    /// The number of outstanding requests.
    pub(crate) asked: usize,
    /// How many of them have become downloads, which have a pace of their own.
    pub(super) downloading: usize,
    /// Whether a probe of the peer has yet to be answered.
    pub(in crate::broadcast) is_owed_answer: bool,
    /// Whether the peer has announced a message, which may have overtaken the payload from another.
    pub(in crate::broadcast) announces: bool,
    /// Whether it has probed for a missing message since the last flush.
    pub(in crate::broadcast) has_probed: bool,
    /// The send time of the newest request that the peer has answered.
    pub(crate) answered: Monotonic,
    /// When its latest reply arrived.
    pub(crate) replied_at: Monotonic,
    /// The sender whose turn it is, and how many of its messages were taken.
    turn: Option<(Origin, u8)>,
    pub(super) replies: Pace,
}

impl Source {
    /// A peer with a queue of replies pauses while its congestion window is full. A retry would then
    /// bring duplicates, and its later replies reveal any loss, so it gets several timeouts.
    pub(super) fn timeout_factor(&self) -> u32 {
        if self.asked > QUEUED_ABOVE { 3 } else { 1 }
    }

    /// Returns the oldest offer of a sender. They take turns, so that none waits for another's stream.
    pub(super) fn next_offer(&self) -> Option<MessageId> {
        let offers = self.offers.ids();
        let next = self.turn.and_then(|(origin, taken)| {
            let sequence = if taken < TURN_MESSAGES { 0 } else { u64::MAX };
            offers.between(MessageId { origin, sequence }, None).next()
        });
        next.or_else(|| offers.iter().next()).map(|ids| ids.first_id())
    }

    pub(super) fn take_offer(&mut self, id: MessageId) {
        let turn = self.turn.filter(|(origin, _)| *origin == id.origin);
        self.turn = Some((id.origin, turn.map_or(0, |(_, taken)| taken % TURN_MESSAGES) + 1));
        self.offers.remove(id);
    }

    pub(super) fn begin_turn(&mut self, origin: Origin) {
        self.turn = Some((origin, 0));
    }

    pub(super) fn end_turn(&mut self, origin: Origin) {
        self.turn = Some((origin, TURN_MESSAGES));
    }

    /// Returns whether at least `messages` are on offer. Examines no more than that many ranges.
    pub(crate) fn offers_at_least(&self, messages: usize) -> bool {
        let ranges = self.offers.ids().iter().take(messages);
        let offered =
            ranges.fold(0, |sum: u64, range| sum.saturating_add(range.more).saturating_add(1));
        offered >= messages as u64
    }
}
