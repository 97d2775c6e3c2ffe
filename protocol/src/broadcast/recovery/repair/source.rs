//! A peer as a source of missing messages.

use crate::ids::MessageId;
use crate::ids::set::IdSet;
use crate::time::Monotonic;

/// Why a message that a peer may hold is not being fetched.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Obstacle {
    /// Nothing prevents another attempt, once the current requests to the peer have ended.
    Transient,
    /// The store has reached its limit on id ranges, and the message would need another.
    NoRange,
    /// The message is fetched only from neighbours, and the peer is not one.
    NoLink,
}

impl Obstacle {
    const ALL: [Self; 3] = [Self::Transient, Self::NoRange, Self::NoLink];
}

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
    /// For each [`Obstacle`], the lowest id that was *skipped* (not fetched) because of it. Once
    /// the obstacle is gone, anti-entropy compares ids with the peer again from this one on, even
    /// if it had concluded that there was nothing to fetch.
    skipped: [Option<MessageId>; Obstacle::ALL.len()],
}

impl Source {
    pub(super) fn skip(&mut self, id: MessageId, obstacle: Obstacle) {
        let lowest = &mut self.skipped[obstacle as usize];
        *lowest = Some(lowest.map_or(id, |lowest| lowest.min(id)));
    }

    /// Returns whether a message was skipped because no id range was free.
    pub(crate) fn needs_range(&self) -> bool {
        self.skipped[Obstacle::NoRange as usize].is_some()
    }

    /// Forgets the skipped ids whose obstacle is gone, and returns the lowest.
    pub(super) fn take_skipped(&mut self, is_gone: impl Fn(Obstacle) -> bool) -> Option<MessageId> {
        let gone = Obstacle::ALL.into_iter().filter(|obstacle| is_gone(*obstacle));
        gone.filter_map(|obstacle| self.skipped[obstacle as usize].take()).min()
    }

    /// Returns whether at least `messages` are on offer. Examines no more than that many ranges.
    pub(crate) fn offers_at_least(&self, messages: usize) -> bool {
        let ranges = self.offers.ids().iter().take(messages);
        let offered =
            ranges.fold(0, |sum: u64, range| sum.saturating_add(range.more).saturating_add(1));
        offered >= messages as u64
    }
}
