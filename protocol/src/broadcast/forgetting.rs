//! Forgets the oldest senders, so that restarts never fill the table of known ids.
//!
//! A *sender* is one incarnation of a node. A node cannot tell a forgotten id from one that it has
//! missed, and has to report both as a gap. Senders are therefore removed in two stages, a tenth of
//! them at a time. At three quarters of `id_ranges_max`, the oldest are *unlisted*: anti-entropy no
//! longer tells peers about them. At the limit they are *forgotten*, and by then no peer with the
//! same limit mentions them. Senders are ordered by stamp, on which all nodes agree.
//!
//! Both stages leave one sender of the batch visible, but without its messages. A peer or
//! subscriber that missed the batch then gets a gap for that sender, and so learns of the loss.

use std::time::Duration;

use super::Broadcast;
use super::store::{Listing, SenderInfo};
use crate::effects::Effects;
use crate::ids::Origin;

/// Each step affects this fraction of the senders.
const STEP_DIVISOR: usize = 10;
/// If a search fails to make enough room, the next one waits this long per sender searched.
const PAUSE_PER_SENDER: Duration = Duration::from_micros(10);

impl Broadcast {
    /// Unlists and forgets senders until the table has room.
    pub(super) fn make_room(&mut self, fx: &mut Effects) {
        let limit = fx.config.limits.id_ranges_max;
        if !(self.is_full(fx, limit) || self.lists_too_many(limit))
            || fx.now < self.delivery.get_or_insert_default().make_room_after
        {
            return;
        }
        let mut senders: Vec<SenderInfo> = self.store.origins.senders().collect();
        senders.sort_unstable_by_key(|sender| (sender.stamp, sender.origin));
        // Never forget the sender of the latest arrival, whatever its stamp.
        let latest = senders.iter().map(|sender| sender.recency).max();
        // Nor the sender of a retained value, which must stay on offer.
        let retained = self.store.value_senders();
        senders.retain(|it| Some(it.recency) != latest && !retained.contains(&it.origin));
        self.unlist_oldest(&senders, limit);
        while self.is_full(fx, limit) && self.forget_oldest(fx, &senders) {
            senders.retain(|sender| self.store.origins.listing(sender.origin).is_some());
        }
        if self.is_full(fx, limit) || self.lists_too_many(limit) {
            let pause = PAUSE_PER_SENDER * u32::try_from(senders.len()).unwrap_or(u32::MAX);
            self.delivery.get_or_insert_default().make_room_after = fx.now + pause;
        }
    }

    /// Returns whether forgetting can make room. It cannot if a few senders fill the table with
    /// holes in their sequence numbers.
    fn has_many_senders(&self, limit: usize) -> bool {
        self.store.origins.len() > limit / STEP_DIVISOR
    }

    fn is_full(&self, fx: &Effects, limit: usize) -> bool {
        self.store.is_at_range_limit(fx.me(), limit) && self.has_many_senders(limit)
    }

    fn lists_too_many(&self, limit: usize) -> bool {
        self.store.origins.listed().ranges() > limit - limit / 4 && self.has_many_senders(limit)
    }

    /// Returns how many senders are unlisted or forgotten at a time.
    fn step(&self) -> usize {
        self.store.origins.len().div_ceil(STEP_DIVISOR)
    }

    /// Stops listing the oldest of `senders`. The last of them is still listed, as evicted.
    fn unlist_oldest(&mut self, senders: &[SenderInfo], limit: usize) {
        if !self.lists_too_many(limit) {
            return;
        }
        let target = (limit - limit / 4).saturating_sub(self.step());
        // The latest arrivals stay listed even if their stamps are low, as from a clock that is
        // behind. A peer that was briefly cut off would otherwise never learn of them.
        let arrivals: Vec<u64> = senders.iter().map(|sender| sender.recency).collect();
        let Some(cutoff) = highest_after_skipping(arrivals, self.step()) else { return };
        let (origins, mut last) = (&mut self.store.origins, None);
        // The ranges of `last` still count, because it is listed again below.
        let mut last_ranges = 0;
        let listed = senders.iter().filter(|sender| sender.listing != Listing::None);
        for sender in listed.filter(|sender| sender.recency <= cutoff) {
            let before = origins.listed().ranges();
            if before + last_ranges > target || sender.listing == Listing::Evicted {
                origins.set_listing(sender.origin, Listing::None);
                (last, last_ranges) = (Some(sender.origin), before - origins.listed().ranges());
            }
        }
        if let Some(origin) = last {
            origins.set_listing(origin, Listing::Evicted);
        }
    }

    /// Forgets some of the oldest of `senders`. Returns whether there were any.
    fn forget_oldest(&mut self, fx: &mut Effects, senders: &[SenderInfo]) -> bool {
        // Two more than the step, because two of the chosen senders stay known; see below.
        let count = self.step() + 2;
        // The highest incarnations are forgotten last. Incarnations come from the wall clock, and
        // the horizon (`store::horizon`) covers the whole range of forgotten ones. One from a clock
        // that was ahead would extend it over all senders that start before that time.
        let incarnations: Vec<_> = senders.iter().map(|it| it.origin.incarnation).collect();
        let Some(cutoff) = highest_after_skipping(incarnations, self.step()) else { return false };
        let low = senders.iter().filter(|sender| sender.origin.incarnation <= cutoff);
        let high = senders.iter().filter(|sender| sender.origin.incarnation > cutoff);
        let finished = low.chain(high).filter(|sender| self.is_finished(fx, sender.origin));
        // Eviction is in arrival order, so one old message that arrived late would take all others
        // with it. So take twice as many candidates as needed, and choose those that arrived first.
        // Senders that were only refused again go before all, or a peer that offers many forgotten
        // ones would displace those that this node still lists.
        let mut oldest: Vec<SenderInfo> = finished.take(2 * count - 2).copied().collect();
        oldest.sort_by_cached_key(|it| (!self.store.is_covered_by_horizon(it), it.recency));
        oldest.truncate(count);
        oldest.sort_unstable_by_key(|sender| sender.recency);
        if oldest.len() <= 2 {
            return false;
        }
        self.store.expire_senders(&oldest);
        self.flow.evict(fx, &mut self.store, &mut self.links);
        // Two senders stay known, so that readers that missed the batch get a gap. A slow
        // subscription to this node has not read the sender that arrived last. A cursor from
        // another node has not read the sender with the highest stamp.
        oldest.pop();
        oldest.sort_unstable_by_key(|sender| (sender.stamp, sender.origin));
        oldest.pop();
        let gaps = &mut self.delivery.get_or_insert_default().gaps;
        // One datagram can bring more refused senders than a step forgets, so no subscription may
        // have read their gaps yet. Check this first, because forgetting moves the horizon.
        for sender in &oldest {
            gaps.forget(sender.origin);
            if sender.listing == Listing::None
                && self.store.origins.was_too_old(sender.origin)
                && self.store.is_behind_horizon(sender.origin, sender.stamp)
            {
                gaps.keep_refused(
                    &self.store,
                    sender.origin,
                    fx.now,
                    fx.config.limits.id_ranges_max,
                );
            }
        }
        oldest.iter().for_each(|sender| self.store.forget(sender));
        fx.counters.senders_forgotten += oldest.len() as u64;
        true
    }

    /// Returns whether a sender is neither this node nor a neighbour, and none of its messages is
    /// awaited.
    fn is_finished(&self, fx: &Effects, origin: Origin) -> bool {
        let is_neighbour = self.links.to(origin.node).is_some()
            && fx.sessions.incarnation_of(origin.node) == Some(origin.incarnation);
        let is_awaited =
            self.delivery.as_ref().is_some_and(|it| it.gaps.awaits(&self.store, origin));
        origin != fx.me() && !is_neighbour && !is_awaited
    }
}

/// Returns the highest value apart from the top `skipped`, or the lowest if that leaves none.
fn highest_after_skipping<T: Copy + Ord>(mut values: Vec<T>, skipped: usize) -> Option<T> {
    let last = values.len().checked_sub(1)?;
    let (_, value, _) = values.select_nth_unstable(last.saturating_sub(skipped));
    Some(*value)
}
