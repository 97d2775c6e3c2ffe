//! Lets a subscription cost nothing for the messages of other topics.
//!
//! A subscription that has read all there is may *rest*: its driver stops reading it, and watches a
//! [`Lookout`] for all that rest. The lookout names the topics of new messages, and says when anything
//! else may have given a subscription an item.
//!
//! A subscription can also *postpone* the positions that it has skipped, so that they reach its consumer
//! with the next item instead of waking it.

use std::time::Duration;

use super::{Cursor, STEPS_MAX, Subscription};
use crate::broadcast::Broadcast;
use crate::broadcast::store::{Slot, Store, Usage};
use crate::config::Limits;
use crate::ids::MessageId;
use crate::ids::topic::Filter;
use crate::report::delivery::Connectivity;
use crate::time::Monotonic;

/// A subscription is read after this long, and after this many messages, which fit one batch.
const REST_TIME_MAX: Duration = Duration::from_secs(1);
const REST_MESSAGES_MAX: u64 = STEPS_MAX as u64 / 2;
/// No cursor stays behind by more than this fraction of the retention. The store keeps the latest quarter.
const BEHIND_DIVISOR: u64 = 16;

/// Watches a node for its resting subscriptions. Not a stable API.
#[derive(Debug, Default)]
pub struct Lookout {
    /// The end of the store at the last look.
    end: u64,
    /// What had arrived when all subscriptions were last read, and when they must be read again.
    arrived: Usage,
    due: Monotonic,
    state: Option<State>,
}

/// What can give a subscription an item without a new message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct State {
    ended_waits: u64,
    forgotten_version: u64,
    connectivity: Connectivity,
}

/// Which of the resting subscriptions have to be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Wake {
    /// Those that match one of the named topics.
    Named,
    /// Every one.
    All,
}

impl Lookout {
    /// Returns when to look again, even if the node has had no input by then.
    #[must_use]
    pub fn deadline(&self) -> Monotonic {
        self.due
    }

    pub(crate) fn look(
        &mut self,
        now: Monotonic,
        broadcast: &Broadcast,
        limits: &Limits,
        connectivity: Connectivity,
        on_topic: &mut dyn FnMut(&str),
    ) -> Wake {
        let store = &broadcast.store;
        let state = Some(State {
            ended_waits: store.ledger.ended_waits(),
            forgotten_version: store.ledger.forgotten_version(),
            connectivity,
        });

        let may_rest = state == self.state
            && now < self.due
            && store.messages.end - self.arrived.messages <= REST_MESSAGES_MAX
            && !is_far_behind(store, limits, self.arrived)
            && self.name_topics(now, broadcast, on_topic).is_some();
        self.end = store.messages.end;
        if may_rest {
            return Wake::Named;
        }

        self.arrived = store.arrived();
        self.due = now + REST_TIME_MAX;
        self.state = state;
        Wake::All
    }

    /// Names the topics of the new messages. Returns `None` at one that concerns other topics too.
    fn name_topics(
        &self,
        now: Monotonic,
        broadcast: &Broadcast,
        on_topic: &mut dyn FnMut(&str),
    ) -> Option<()> {
        let store = &broadcast.store;
        let mut last_topic = None;

        for slot in (self.end..store.messages.end).map(Slot) {
            let record = store.at(slot)?;
            let expires_soon =
                |age_max| store.age(slot, now).is_none_or(|age| age + 2 * REST_TIME_MAX >= age_max);
            if broadcast.retention_age().is_some_and(expires_soon)
                || self.has_filled_hole(store, record.id)
            {
                return None;
            }

            let (topic, _) = record.as_saved().content();
            if last_topic.replace(topic) != Some(topic) {
                on_topic(topic);
            }
        }
        Some(())
    }

    /// Whether an earlier arrival, or a gap, has waited for this new message.
    fn has_filled_hole(&self, store: &Store, id: MessageId) -> bool {
        let next = MessageId { sequence: id.sequence.saturating_add(1), ..id };
        match store.slot(next) {
            Some(slot) => slot.0 < self.end,
            None => {
                let given_up = store.ledger.entry(id.origin).map_or(0, |entry| entry.given_up);
                next.sequence <= given_up || store.knows(next)
            }
        }
    }
}

fn is_far_behind(store: &Store, limits: &Limits, arrived_then: Usage) -> bool {
    (store.arrived() - arrived_then).exceeds(Usage::fraction(limits, BEHIND_DIVISOR))
}

/// The skipped positions that wait for a batch with items.
#[derive(Debug, Default)]
pub(super) struct Postponed {
    pub(super) positions: Cursor,
    /// The longest that they wait after a batch.
    time_max: Duration,
    until: Monotonic,
    /// What had arrived at that batch.
    arrived: Usage,
}

impl Postponed {
    pub(super) fn on_batch(&mut self, now: Monotonic, store: &Store) {
        self.until = now + self.time_max;
        self.arrived = store.arrived();
    }
}

impl Subscription {
    /// Makes a batch that has only skipped positions wait until `time` has passed since the previous
    /// batch, unless those are many. Not a stable API.
    #[doc(hidden)]
    pub fn postpone_skips(&mut self, time: Duration) {
        self.postponed.time_max = time;
    }

    /// Returns its topics if it may rest after an empty batch. Not a stable API.
    #[doc(hidden)]
    #[must_use]
    pub fn resting_filter(&self) -> Option<Filter<'_>> {
        // Each of these can yield something for a message on another topic, or for no message at all.
        let is_watchful = self.next_value_slot.is_some()
            || self.end.is_some()
            || self.missed_stamp.is_some()
            || self.awaited.is_some();
        self.filter().filter(|_| self.is_drained && !is_watchful && !self.is_replaying())
    }

    #[inline]
    pub(super) fn filter(&self) -> Option<Filter<'_>> {
        let topic = self.topic.as_ref()?.as_str();
        Some(if self.is_prefix { Filter::Prefix(topic) } else { Filter::Topic(topic) })
    }

    /// Postpones the skipped positions of a batch without items, and returns whether it has.
    pub(super) fn postpone(&mut self, now: Monotonic, store: &Store, limits: &Limits) -> bool {
        let may_wait = now < self.postponed.until
            && self.is_drained
            && self.end.is_none()
            && !is_far_behind(store, limits, self.postponed.arrived)
            // The removal of a sender must precede its next item.
            && self.skipped.positions().all(|position| position.id.sequence > 0);
        if may_wait {
            std::mem::swap(&mut self.postponed.positions, &mut self.skipped);
        }
        may_wait
    }
}
