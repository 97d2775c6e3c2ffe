//! A peer as a source of missing messages.

use crate::ids::set::IdSet;
use crate::time::Monotonic;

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
}

impl Source {
    /// Returns whether at least `messages` are on offer. Examines no more than that many ranges.
    pub(crate) fn offers_at_least(&self, messages: usize) -> bool {
        let ranges = self.offers.ids().iter().take(messages);
        let offered =
            ranges.fold(0, |sum: u64, range| sum.saturating_add(range.more).saturating_add(1));
        offered >= messages as u64
    }
}
