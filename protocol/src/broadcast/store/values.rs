//! Retained values: for each topic, the message with the highest stamp (logical send time) among
//! those that were sent to be retained.
//!
//! Such a message enters the log like any other. When its turn to be evicted comes, it is *kept*
//! instead. It then leaves the log, no longer counts against the log's limits, and is no longer
//! relayed. But it stays stored under its slot (its index in the log), so repair and subscriptions
//! still find it. It is dropped once a higher stamp replaces it. A topic is cleared by a *marker*,
//! an empty value that is retained like any other.
//!
//! The number of topics and the bytes of all values are limited. A sender refuses to exceed these
//! limits, but concurrent senders can exceed them together. A receiver that refused their values
//! would disagree with its peers for ever, so it allows [`OVERDRAFT`] times as much. Beyond that it
//! drops the lowest stamps, an order on which all nodes agree.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

use super::{Record, Slot, Store};
use crate::config::Limits;
use crate::datagram::annotation::Retain;
use crate::datagram::frame::Rumor;
use crate::ids::set::{Checksum, IdRange};
use crate::ids::{MessageId, Origin};
use crate::report::delivery::{RetainError, Stamp};
use crate::report::statistics::Recorded;

/// The most payload bytes of all values that a sender allows.
const BYTES_MAX: usize = 16 << 20;
/// A sender's limit on topics is `id_ranges_max` divided by this. Each value may occupy one of the
/// store's id ranges for ever, and even with the overdraft, most ranges must remain for other
/// senders.
const RANGES_PER_TOPIC: usize = 10;
/// A receiver allows this multiple of a sender's limits.
const OVERDRAFT: usize = 4;

/// Allocated with the first retained message.
#[derive(Debug, Default)]
pub(super) struct Values {
    by_topic: BTreeMap<Arc<str>, Value>,
    /// The topics of `by_topic`, in the order in which they are dropped.
    by_stamp: BTreeMap<Stamp, Arc<str>>,
    /// The slots of the values in `by_topic`. Slots follow arrival order, and so the order of the
    /// changes.
    slots: BTreeSet<u64>,
    /// The sum of [`Value::bytes`].
    bytes: usize,
    /// The records that have left the log, by slot.
    pub(super) kept: BTreeMap<u64, Record>,
    /// The slots of `kept`.
    kept_slots: BTreeMap<MessageId, Slot>,
    /// The highest stamp that was dropped for lack of room. A topic without a value accepts only
    /// higher stamps afterwards. Otherwise dropping a marker would let the value that it had
    /// cleared return.
    pub(super) floor: Option<Stamp>,
}

#[derive(Clone, Copy, Debug)]
struct Value {
    stamp: Stamp,
    slot: Slot,
    /// The length of the value, without its topic; 0 for a marker.
    bytes: usize,
}

fn topics_max(limits: &Limits) -> usize {
    (limits.id_ranges_max / RANGES_PER_TOPIC).max(1)
}

fn stamp_of(rumor: &Rumor<'_>) -> Stamp {
    Stamp { time: rumor.stamp(), id: rumor.id }
}

impl Store {
    /// Checks that this node may set `topic` to a value of this length, or clear it with 0.
    pub(crate) fn check_value(
        &self,
        topic: &str,
        bytes: usize,
        limits: &Limits,
    ) -> Result<(), RetainError> {
        let values = self.values.as_deref();
        let (topics, total) = values.map_or((0, 0), |it| (it.by_topic.len(), it.bytes));
        let replaced = values.and_then(|it| it.by_topic.get(topic)).map(|value| value.bytes);
        let freed = replaced.unwrap_or(0);
        if topic.is_empty() {
            Err(RetainError::NoTopic)
        } else if replaced.is_none() && topics >= topics_max(limits) {
            Err(RetainError::TooManyTopics { topics_max: topics_max(limits) })
        } else if bytes > freed && total - freed + bytes > BYTES_MAX {
            Err(RetainError::TooManyBytes { bytes: total - freed + bytes, bytes_max: BYTES_MAX })
        } else {
            Ok(())
        }
    }

    /// Returns whether an unknown message would become the value of its topic. Also returns `true`
    /// for a marker that comes without its payload, because a marker's payload names its topic.
    pub(crate) fn is_new_value(&self, rumor: &Rumor<'_>) -> bool {
        let Some((topic, _)) = rumor.retained() else {
            return rumor.payload.is_empty() && rumor.retain() == Retain::Marker;
        };
        let stamp_to_beat =
            |it: &Values| it.by_topic.get(topic).map(|value| value.stamp).or(it.floor);
        // `None` is less than any stamp.
        self.values.as_deref().and_then(stamp_to_beat) < Some(stamp_of(rumor))
    }

    /// Makes a newly stored message the value of its topic, unless the current value has a higher
    /// stamp.
    pub(super) fn track_value(&mut self, slot: Slot, rumor: &Rumor<'_>) {
        let Some((topic, value)) = rumor.retained().filter(|_| self.is_new_value(rumor)) else {
            return;
        };
        self.remove_value(topic);
        let (values, bytes) = (self.values.get_or_insert_default(), value.len());
        let (topic, stamp) = (Arc::from(topic), stamp_of(rumor));
        values.by_stamp.insert(stamp, Arc::clone(&topic));
        values.by_topic.insert(topic, Value { stamp, slot, bytes });
        values.slots.insert(slot.0);
        values.bytes += bytes;
    }

    /// Makes the value of a topic an ordinary message, and evicts that message if it has left the
    /// log.
    fn remove_value(&mut self, topic: &str) {
        let Some(old) = self.values.as_mut().and_then(|it| it.by_topic.remove(topic)) else {
            return;
        };
        let (date, values) = (self.date_at(old.slot), self.values.get_or_insert_default());
        values.slots.remove(&old.slot.0);
        values.by_stamp.remove(&old.stamp);
        values.kept_slots.remove(&old.stamp.id);
        values.bytes -= old.bytes;
        if let (Some(record), Some(date)) = (values.kept.remove(&old.slot.0), date) {
            self.origins.mark_evicted(IdRange::one(record.id), date);
            self.forget_large(record.id);
            self.evicted_checksum = self.evicted_checksum.plus(Checksum::of(record.id));
        }
    }

    /// Drops the values with the lowest stamps while the overdraft is exceeded.
    pub(super) fn limit_values(&mut self, limits: &Limits, counters: &mut Recorded) {
        while let Some(values) = &mut self.values {
            counters.retained_topics = values.by_topic.len() as u64;
            let is_over = values.by_topic.len() > OVERDRAFT * topics_max(limits)
                || values.bytes > OVERDRAFT * BYTES_MAX;
            let oldest = is_over.then(|| values.by_stamp.pop_first());
            let Some((stamp, topic)) = oldest.flatten() else { return };
            values.floor = Some(stamp);
            counters.retained_topics_dropped += 1;
            self.remove_value(&topic);
        }
    }

    /// Keeps a value that has left the log.
    pub(super) fn keep(&mut self, slot: Slot, record: Record) {
        self.origins.mark_kept(record.id);
        let values = self.values.get_or_insert_default();
        values.kept_slots.insert(record.id, slot);
        values.kept.insert(slot.0, record);
    }

    pub(super) fn kept_slot(&self, id: MessageId) -> Option<Slot> {
        self.values.as_ref()?.kept_slots.get(&id).copied()
    }

    /// Returns a value that has left the log, which [`Store::update`] does not cover.
    pub(crate) fn kept_mut(&mut self, id: MessageId) -> Option<&mut Record> {
        let slot = self.kept_slot(id)?;
        self.values.as_mut()?.kept.get_mut(&slot.0)
    }

    /// Returns whether the store has ever had a value.
    pub(crate) fn has_values(&self) -> bool {
        self.values.is_some()
    }

    /// Returns whether the message in `slot` is a current value or marker.
    pub(super) fn is_value(&self, slot: Slot) -> bool {
        self.values.as_ref().is_some_and(|values| values.slots.contains(&slot.0))
    }

    /// Iterates over the current values and markers from slot `first` on, in arrival order.
    pub(crate) fn value_slots(&self, first: u64) -> impl Iterator<Item = Slot> {
        self.values.iter().flat_map(move |it| it.slots.range(first..)).map(|slot| Slot(*slot))
    }

    /// Iterates over the values, without markers, whose topics begin with `prefix` and sort after
    /// `after`.
    pub(crate) fn values_by_topic<'a>(
        &'a self,
        prefix: &'a str,
        after: &'a str,
    ) -> impl Iterator<Item = Slot> {
        let first = if after < prefix { Bound::Included(prefix) } else { Bound::Excluded(after) };
        let range = (first, Bound::Unbounded);
        let rest = self.values.iter().flat_map(move |it| it.by_topic.range::<str, _>(range));
        let matching = rest.take_while(move |(topic, _)| topic.starts_with(prefix));
        matching.filter(|(_, value)| value.bytes > 0).map(|(_, value)| value.slot)
    }

    /// Returns the senders of the current values and markers, which must not be forgotten.
    pub(crate) fn value_senders(&self) -> BTreeSet<Origin> {
        let values = self.values.iter().flat_map(|it| it.by_topic.values());
        values.map(|value| value.stamp.id.origin).collect()
    }
}
