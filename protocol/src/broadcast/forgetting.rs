//! Forgets the oldest senders, so that restarts never fill the table of known ids.
//!
//! A *sender* is one incarnation of a node. A node cannot tell a forgotten id from one that it has
//! missed, and has to report both as a *gap*, a range of lost messages. Senders are therefore
//! removed in two stages, a tenth of them at a time. At three quarters of `id_ranges_max`, the
//! oldest are *unlisted*: anti-entropy no longer tells peers about them. At the limit they are
//! *forgotten*, and by then no peer with the same limit mentions them. Senders are ordered by the
//! highest *stamp* (logical send time) of their messages, on which all nodes agree.
//!
//! Both stages leave one sender of the batch visible, but without its messages. A peer or
//! subscriber that missed the batch then gets a gap for that sender, and so learns of the loss.
//!
//! The *horizon* (`store::horizon`) summarises the forgotten senders. A message from behind it is
//! refused, which makes its sender known again, but unlisted.

use std::time::Duration;

use super::Broadcast;
use super::store::{Listing, SenderInfo};
use crate::effects::Effects;
use crate::ids::Origin;

/// Each step unlists or forgets one sender in this many.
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
        // Never forget the sender of a retained value either, because the value must stay on offer.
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

    /// Returns whether the known ids have reached `limit` ranges, so that senders must be
    /// forgotten.
    fn is_full(&self, fx: &Effects, limit: usize) -> bool {
        self.store.is_at_range_limit(fx.me(), limit) && self.has_many_senders(limit)
    }

    /// Returns whether the listed ids exceed three quarters of `limit` ranges.
    fn lists_too_many(&self, limit: usize) -> bool {
        self.store.origins.listed().ranges() > limit - limit / 4 && self.has_many_senders(limit)
    }

    /// Returns how many senders are unlisted or forgotten at a time.
    fn step_size(&self) -> usize {
        self.store.origins.len().div_ceil(STEP_DIVISOR)
    }

    /// Stops listing the oldest of `senders`. The last sender of this batch stays listed, but with
    /// all its ids shown as evicted.
    fn unlist_oldest(&mut self, senders: &[SenderInfo], limit: usize) {
        if !self.lists_too_many(limit) {
            return;
        }
        let target_ranges = (limit - limit / 4).saturating_sub(self.step_size());
        // The latest arrivals stay listed even if their stamps are low, as from a clock that is
        // behind. A peer that was briefly cut off would otherwise never learn of them.
        let arrivals: Vec<u64> = senders.iter().map(|sender| sender.recency).collect();
        let Some(cutoff) = highest_after_skipping(arrivals, self.step_size()) else { return };
        let (origins, mut last_unlisted) = (&mut self.store.origins, None);
        // The ranges of `last_unlisted` still count, because it is listed again below.
        let mut last_unlisted_ranges = 0;
        let listed = senders.iter().filter(|sender| sender.listing != Listing::None);
        for sender in listed.filter(|sender| sender.recency <= cutoff) {
            let listed_ranges = origins.listed().ranges();
            let is_above_target = listed_ranges + last_unlisted_ranges > target_ranges;
            // A sender that an earlier batch left visible is unlisted in any case.
            if is_above_target || sender.listing == Listing::Evicted {
                origins.set_listing(sender.origin, Listing::None);
                (last_unlisted, last_unlisted_ranges) =
                    (Some(sender.origin), listed_ranges - origins.listed().ranges());
            }
        }
        if let Some(origin) = last_unlisted {
            origins.set_listing(origin, Listing::Evicted);
        }
    }

    /// Forgets some of the oldest of `senders`, which are sorted by stamp. Returns whether any was
    /// forgotten.
    fn forget_oldest(&mut self, fx: &mut Effects, senders: &[SenderInfo]) -> bool {
        // This many of the chosen senders are not forgotten; see the calls of `pop` below.
        const KEPT_KNOWN: usize = 2;
        let count = self.step_size() + KEPT_KNOWN;
        // The highest incarnations are forgotten last. Incarnations come from the wall clock, and
        // the horizon (`store::horizon`) covers the whole range of forgotten ones. Forgetting an
        // incarnation from a clock that was ahead would extend the horizon over all senders that
        // start before that future time.
        let incarnations: Vec<_> = senders.iter().map(|it| it.origin.incarnation).collect();
        let Some(cutoff) = highest_after_skipping(incarnations, self.step_size()) else {
            return false;
        };
        let low = senders.iter().filter(|sender| sender.origin.incarnation <= cutoff);
        let high = senders.iter().filter(|sender| sender.origin.incarnation > cutoff);
        let finished = low.chain(high).filter(|sender| self.is_finished(fx, sender.origin));
        // A sender's messages are evicted before it is forgotten, and eviction is in arrival order.
        // Choosing a sender whose old message arrived late would therefore evict all other messages
        // too. So take about twice as many candidates as needed, and choose those that arrived
        // first.
        //
        // Senders that the horizon already covers, and that are known only because their messages
        // were refused again, are chosen before all others. Otherwise a peer that offers many
        // forgotten senders would displace the senders that this node still lists.
        let mut oldest: Vec<SenderInfo> = finished.take(2 * count - KEPT_KNOWN).copied().collect();
        oldest.sort_by_cached_key(|it| (!self.store.is_covered_by_horizon(it), it.recency));
        oldest.truncate(count);
        oldest.sort_unstable_by_key(|sender| sender.recency);
        if oldest.len() <= KEPT_KNOWN {
            return false;
        }
        self.store.expire_senders(&oldest);
        self.flow.evict(fx, &mut self.store, &mut self.links);
        // Two senders stay known, so that readers that missed the batch get a gap. The first is the
        // sender that arrived last, which a slow subscription to this node has not read. The second
        // is the sender with the highest stamp, which a cursor from another node has not read.
        oldest.pop();
        oldest.sort_unstable_by_key(|sender| (sender.stamp, sender.origin));
        oldest.pop();
        let gaps = &mut self.delivery.get_or_insert_default().gaps;
        // One datagram can bring more refused senders than a step forgets, so a refused sender may
        // be forgotten before any subscription has read its gap. Gap detection keeps that gap. This
        // loop comes before the store forgets the senders, because forgetting moves the horizon.
        for sender in &oldest {
            gaps.forget(sender.origin);
            let is_refused_sender = sender.listing == Listing::None
                && self.store.origins.was_too_old(sender.origin)
                && self.store.is_behind_horizon(sender.origin, sender.stamp);
            if is_refused_sender {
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
