//! Connects gap detection, receipts and expiry to the other components.

use std::time::Duration;

use super::Broadcast;
use super::gaps::Gaps;
use super::receipts::{self, Receipts};
use super::store::RestoreError;
use crate::config::DeliveryOptions;
use crate::datagram::frame::Rumor;
use crate::effects::Effects;
use crate::ids::set::IdRange;
use crate::ids::{MessageId, NodeId};
use crate::report::delivery::Gap;
use crate::time::Monotonic;
use crate::time::timers::Due;

const GAP_TIMEOUT_MIN: Duration = Duration::from_millis(10);
/// Finding and fetching a message takes four round trips. Four more allow for retries.
const GAP_ROUND_TRIPS: u32 = 8;
/// How often messages are checked for their age.
const EXPIRY_INTERVAL: Duration = Duration::from_millis(500);

/// Allocated on first use, to keep simulated nodes small.
#[derive(Debug, Default)]
pub(crate) struct Delivery {
    pub(crate) options: DeliveryOptions,
    pub(crate) gaps: Gaps,
    receipts: Option<Receipts>,
    expiry: Due,
    /// No sender is forgotten before this time.
    pub(super) make_room_after: Monotonic,
    /// What the driver has reported about its disk.
    pub(crate) storage: Option<Result<(), String>>,
}

impl Delivery {
    pub(super) fn deadline(&self) -> Option<Monotonic> {
        let receipts = self.receipts.as_ref().map(Receipts::deadline);
        Monotonic::earliest([self.gaps.deadline(), receipts, self.expiry.earliest()])
    }
}

impl Broadcast {
    pub(crate) fn set_delivery(&mut self, fx: &mut Effects, options: DeliveryOptions) {
        let delivery = self.delivery.get_or_insert_default();
        delivery.options = options;
        delivery.expiry.at(fx.now);
    }

    pub(crate) fn gap_timeout(&self, fx: &Effects) -> Duration {
        let options = self.delivery.as_ref().map(|it| it.options).unwrap_or_default();
        let rtt = self.links.probe_rtt(fx.config.node).smoothed().unwrap_or_default();
        let least = options.gap_timeout.max(GAP_TIMEOUT_MIN).max(rtt * GAP_ROUND_TRIPS);
        least.saturating_add(self.strategy.max_delay())
    }

    /// Notes that a message exists, and with it all earlier ones of its sender.
    pub(super) fn expect(&mut self, fx: &Effects, id: MessageId) {
        if Gaps::precede(&self.store, id) {
            let due = fx.now + self.gap_timeout(fx);
            let gaps = &mut self.delivery.get_or_insert_default().gaps;
            gaps.expect(&self.store, id, due, fx.config.limits.id_ranges_max);
        }
    }

    /// Like [`Broadcast::expect`], for the ids that a peer names.
    pub(super) fn expect_all(&mut self, fx: &Effects, ranges: &[IdRange]) {
        for range in ranges {
            if let Some(sequence) = range.last() {
                self.expect(fx, MessageId { origin: range.origin, sequence });
            }
        }
    }

    pub(super) fn check_order(&mut self, fx: &Effects, id: MessageId) {
        if let Some(delivery) = &mut self.delivery {
            delivery.gaps.on_stored(id);
        }
        self.expect(fx, id);
    }

    /// Marks a message as known without storing it, and reports it as a gap.
    pub(super) fn refuse(&mut self, fx: &mut Effects, rumor: &Rumor<'_>) {
        let id = rumor.id;
        if !self.store.knows(id) {
            self.store.refuse_copy(rumor);
            let gaps = &mut self.delivery.get_or_insert_default().gaps;
            if id.sequence > gaps.given_up(id.origin) {
                gaps.report(Gap::new(id.origin, id.sequence, id.sequence));
            }
            self.expect(fx, id);
            self.make_room(fx);
        }
    }

    pub(super) fn retention_age(&self) -> Option<Duration> {
        self.delivery.as_ref()?.options.retention_age
    }

    /// Refuses a new message that is older than the retention age, and returns whether it did.
    /// Eviction is in arrival order, so it would otherwise live on behind younger messages.
    pub(super) fn refuse_if_expired(&mut self, fx: &mut Effects, rumor: &Rumor<'_>) -> bool {
        let is_expired = self.retention_age().is_some_and(|age_max| rumor.age() > age_max);
        if is_expired {
            self.refuse(fx, rumor);
        }
        is_expired
    }

    /// Starts or continues the catch-up if a comparison has found messages.
    pub(super) fn check_history(&mut self, fx: &Effects) {
        if self.history.on_comparison(fx.now) && self.missing() > 0 {
            self.history.is_fetching = true;
        }
    }

    pub(crate) fn count_replicas(&mut self, fx: &Effects, id: MessageId, wanted: usize) -> usize {
        let receipts = self.delivery.get_or_insert_default().receipts.get_or_insert_default();
        receipts.watch(fx, &self.store, id, wanted)
    }

    pub(super) fn on_receipt(&mut self, from: NodeId, ids: &[IdRange]) {
        if let Some(receipts) = self.delivery.as_mut().and_then(|it| it.receipts.as_mut()) {
            receipts.on_got(&self.store, from, ids);
        }
    }

    pub(crate) fn hand_over(&mut self, now: Monotonic) {
        if self.only_here().next().is_some() {
            self.delivery.get_or_insert_default().receipts.get_or_insert_default().hand_over(now);
        }
    }

    pub(crate) fn only_here(&self) -> impl Iterator<Item = MessageId> {
        receipts::only_here(&self.store, self.anti_entropy.shared_before)
    }

    pub(super) fn tick_delivery(&mut self, fx: &mut Effects) {
        if self.delivery.is_none() {
            return;
        }
        let timeout = self.gap_timeout(fx);
        let Self { delivery: Some(delivery), store, links, recovery, downloads, .. } = self else {
            return;
        };
        let first_awaited = |range: IdRange| {
            if links.alive().next().is_none() {
                return Some(range.first);
            }
            let ids = downloads.iter().flat_map(|downloads| downloads.ids());
            let within = |id: &MessageId| {
                id.origin == range.origin
                    && id.sequence.checked_sub(range.first).is_some_and(|at| at <= range.more)
            };
            ids.filter(within)
                .map(|id| id.sequence)
                .chain(recovery.repair.first_fetching(range))
                .min()
        };
        delivery.gaps.tick(fx.now, timeout, store, first_awaited);
        let shared_before = self.anti_entropy.shared_before;
        delivery.receipts.take_if(|receipts| !receipts.tick(fx, store, links, shared_before));
        if delivery.expiry.take_if_due(fx.now)
            && let Some(age) = delivery.options.retention_age
        {
            delivery.expiry.at(fx.now + EXPIRY_INTERVAL);
            store.expire(fx.now, age);
            self.evict(fx);
        }
    }

    pub(crate) fn restore<M: AsRef<[u8]>>(
        &mut self,
        fx: &mut Effects,
        evicted: Option<&[u8]>,
        first: u64,
        messages: impl IntoIterator<Item = (M, bool)>,
    ) -> Result<(), RestoreError> {
        let floor = self.store.restore_evicted(evicted, first)?;
        self.stamps.observe(fx.now, floor.saturating_sub(1));
        for (bytes, is_read) in messages {
            let stamp =
                self.store.restore_message(fx.config.node, fx.now, bytes.as_ref(), is_read)?;
            self.stamps.observe(fx.now, stamp);
        }
        self.store.restored = (self.store.messages.end, fx.wall);
        self.recovery.on_restored(&self.store);
        self.evict(fx);
        let known: Vec<IdRange> = self.store.known().iter().collect();
        self.expect_all(fx, &known);
        Ok(())
    }
}
