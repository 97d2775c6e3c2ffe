//! Retained values: for each topic, the message with the highest stamp among those that were sent
//! to be retained.
//!
//! Such a message enters the queue like any other. When its turn to be evicted comes, it is *kept*
//! instead (see `kept`), until a higher stamp replaces it. A topic is cleared by a *marker*, an empty
//! value that is retained like any other.
//!
//! **A value is current or known to be unknown.** A topic has the highest stamp that the node has
//! heard of, its *head*, whether or not the node has that message. Without it the topic is
//! *unknown*, and has no value at all.
//!
//! **A write that reached no survivor did not happen.** A topic is also unknown while a newer value
//! is *overdue*, but keeps its head and value, which count again if that write is lost.
//!
//! The number of topics and the bytes of all values are limited. A sender refuses to exceed these
//! limits, but concurrent senders can exceed them together, so a receiver allows [`OVERDRAFT`] times
//! as much. Beyond that, the values with the lowest stamps become unknown.
//!
//! A topic without a value gets a marker too, because its value may be in transit or behind a
//! partition. So that those take no room from values, a sender allows as many markers again as
//! topics. Only markers beyond that count as topics, and it then clears no unheard-of topic.
//!
//! If 8.1 and 8.9 are values and the messages between them were evicted, a new node has a hole
//! there. It compares its id ranges with each new shuffle partner, so thousands of such holes add
//! idle traffic. Values that are set in one burst form a single range.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

use super::{Slot, Store};
use crate::config::Limits;
use crate::datagram::annotation::Retain;
use crate::datagram::extension::{Head, StoreSummary};
use crate::datagram::frame::Rumor;
use crate::ids::MessageId;
use crate::ids::set::Checksum;
use crate::report::delivery::{RetainError, Stamp};
use crate::report::statistics::Recorded;
use crate::time::Monotonic;

/// The most payload bytes of all values that a sender allows.
const BYTES_MAX: usize = 16 << 20;
/// A sender's limit on topics is `id_ranges_max` divided by this.
const RANGES_PER_TOPIC: usize = 10;
/// A receiver allows this multiple of a sender's limits.
const OVERDRAFT: usize = 4;

/// Allocated with the first retained message.
#[derive(Debug, Default)]
pub(super) struct Values {
    by_topic: BTreeMap<Arc<str>, Value>,
    /// The topics of `by_topic`, in the order in which they are dropped.
    by_stamp: BTreeSet<(Stamp, Arc<str>)>,
    /// The same topics by [`Value::version`].
    by_version: BTreeMap<u64, Arc<str>>,
    /// The number of changes so far.
    version: u64,
    /// The sum of [`Value::fingerprint`].
    fingerprint: u64,
    /// The topics whose value the node lacks.
    unknown: BTreeSet<Arc<str>>,
    /// The other topics with an overdue value: its stamp, and when a holder was last known to have it.
    overdue: BTreeMap<String, (Stamp, Monotonic)>,
    /// The heads of `unknown` that are being fetched although the ledger has their ids as gone.
    accepted_again: BTreeSet<MessageId>,
    /// Their heads that were dropped for their size. A queue must not have a message twice, so these
    /// are not fetched again.
    dropped: BTreeSet<MessageId>,
    /// The heads of `unknown` whose value exceeds this node's limits.
    refused: BTreeSet<MessageId>,
    /// The slots of the values in `by_topic`. Slots follow arrival order, and so the order of the
    /// changes.
    slots: BTreeSet<u64>,
    /// The number of markers in `by_topic`.
    markers: usize,
    /// The sum of [`Value::bytes`].
    bytes: usize,
    /// Whether there are more topics than the overdraft allows. The lowest head then gives way to
    /// each new topic. Topics never leave otherwise, so a dropped marker's value cannot return.
    is_full: bool,
}

#[derive(Clone, Copy, Debug)]
struct Value {
    stamp: Stamp,
    /// `None` if the topic is unknown.
    slot: Option<Slot>,
    /// The length of the stored value, without its topic; 0 for a marker.
    bytes: usize,
    /// The [`Values::version`] at which it was set.
    version: u64,
}

impl Value {
    fn is_marker(&self) -> bool {
        self.slot.is_some() && self.bytes == 0
    }

    /// Differs between a node that has the value and one that has only heard of it.
    fn fingerprint(&self) -> u64 {
        Checksum::of(self.stamp.id).fingerprint.rotate_left(self.slot.is_none().into())
    }
}

impl Values {
    /// Whether a sender may add a topic, with a value of this length or with a marker for 0.
    fn has_room_for_topic(&self, bytes: usize, topics_max: usize) -> bool {
        let counted = self.by_topic.len() - self.markers.min(topics_max);
        match bytes {
            // The second bound holds although a cleared topic may always be set again.
            0 => self.markers < topics_max && self.by_topic.len() < 2 * topics_max,
            _ => counted < topics_max,
        }
    }
}

fn topics_max(limits: &Limits) -> usize {
    (limits.id_ranges_max / RANGES_PER_TOPIC).max(1)
}

pub(super) fn stamp_of(rumor: &Rumor<'_>) -> Stamp {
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
        let total = values.map_or(0, |it| it.bytes);
        let has_room = values.is_none_or(|it| it.has_room_for_topic(bytes, topics_max(limits)));
        let replaced = values.and_then(|it| it.by_topic.get(topic)).map(|value| value.bytes);
        let freed = replaced.unwrap_or(0);
        if topic.is_empty() {
            Err(RetainError::NoTopic)
        } else if replaced.is_none() && !has_room {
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
        self.lacks_value(topic, stamp_of(rumor))
    }

    /// Returns whether a retained message with this stamp would become the value of `topic`.
    pub(crate) fn lacks_value(&self, topic: &str, stamp: Stamp) -> bool {
        self.values.as_ref().is_none_or(|values| match values.by_topic.get(topic) {
            Some(value) => value.stamp < stamp || (value.stamp == stamp && value.slot.is_none()),
            None => !values.is_full || values.by_stamp.first().is_none_or(|(it, _)| *it < stamp),
        })
    }

    /// Returns whether the peer that sent `head` has its value, and this node could keep it.
    pub(crate) fn can_fetch(&self, head: &Head, limits: &Limits) -> bool {
        let others = self.values.as_ref().map_or(0, |values| {
            values.bytes - values.by_topic.get(&*head.topic).map_or(0, |value| value.bytes)
        });
        let room = (OVERDRAFT * BYTES_MAX).saturating_sub(others).min(limits.message_bytes_max());
        let was_dropped =
            self.values.as_ref().is_some_and(|it| it.dropped.contains(&head.stamp.id));
        head.bytes.is_some_and(|bytes| bytes as usize <= room)
            && !was_dropped
            && self.slot(head.stamp.id).is_none()
    }

    /// Makes the store accept the head of an unknown topic, although its id is gone.
    pub(crate) fn accept_again(&mut self, id: MessageId) {
        self.values.get_or_insert_default().accepted_again.insert(id);
    }

    /// Notes that there is room for a value, which may have been refused earlier.
    pub(crate) fn on_value_fits(&mut self, id: MessageId) {
        self.values.iter_mut().for_each(|values| _ = values.refused.remove(&id));
    }

    pub(crate) fn accepts_again(&self, id: MessageId) -> bool {
        self.values.as_ref().is_some_and(|values| values.accepted_again.contains(&id))
    }

    /// Makes a newly stored message the value of its topic, unless the topic has a higher stamp.
    pub(super) fn track_value(&mut self, slot: Slot, rumor: &Rumor<'_>) {
        if let Some((topic, value)) = rumor.retained().filter(|_| self.is_new_value(rumor)) {
            self.set_value(topic, stamp_of(rumor), Some(slot), value.len());
        }
    }

    /// Records that the current value of `topic` has this stamp, and that the node lacks it.
    pub(crate) fn set_unknown(&mut self, topic: &str, stamp: Stamp) {
        let old = self.values.as_ref().and_then(|values| values.by_topic.get(topic));
        if old.is_none_or(|old| (old.stamp, old.slot) != (stamp, None)) {
            self.set_value(topic, stamp, None, 0);
        }
    }

    /// Like [`Self::set_unknown`], for a value that exceeds this node's limits.
    pub(crate) fn refuse_value(&mut self, topic: &str, stamp: Stamp) {
        self.set_unknown(topic, stamp);
        self.values.get_or_insert_default().refused.insert(stamp.id);
    }

    /// Returns whether `id` is the head of its topic, and exceeds this node's limits.
    pub(crate) fn refuses_value(&self, id: MessageId) -> bool {
        self.values.as_ref().is_some_and(|values| values.refused.contains(&id))
    }

    /// Returns whether the node has so many topics that it keeps none whose head has this stamp.
    pub(crate) fn has_dropped_topics_at(&self, stamp: Stamp) -> bool {
        let values = self.values.as_ref().filter(|values| values.is_full);
        values.and_then(|values| values.by_stamp.first()).is_some_and(|(lowest, _)| stamp < *lowest)
    }

    /// Returns whether this node's limits keep it from having the value of an unknown topic.
    pub(crate) fn is_value_refused(&self, topic: &str) -> bool {
        self.values.as_ref().is_some_and(|values| match values.by_topic.get(topic) {
            Some(head) => values.refused.contains(&head.stamp.id),
            None => values.is_full,
        }) && !self.is_value_arriving(topic)
    }

    /// Records that the value of `head` is overdue, and returns whether that is news: the node lacks
    /// the value, and has not heard of it since `stale_before`.
    pub(crate) fn set_overdue(
        &mut self,
        now: Monotonic,
        stale_before: Monotonic,
        head: &Head,
        limits: &Limits,
    ) -> bool {
        if !self.lacks_value(&head.topic, head.stamp) {
            return false;
        }
        let values = self.values.get_or_insert_default();
        let is_news = match values.overdue.get(&head.topic) {
            _ if values.unknown.contains(&*head.topic) => false,
            Some((_, confirmed_at)) => *confirmed_at <= stale_before,
            None => values.overdue.len() < OVERDRAFT * topics_max(limits),
        };
        if is_news && values.overdue.insert(head.topic.clone(), (head.stamp, now)).is_none() {
            values.version += 1;
        }
        is_news
    }

    pub(crate) fn is_overdue(&self, topic: &str) -> bool {
        self.values.as_ref().is_some_and(|values| values.overdue.contains_key(topic))
    }

    /// Returns whether the value of an unknown topic is being fetched.
    pub(crate) fn is_value_arriving(&self, topic: &str) -> bool {
        let head = self.values.as_ref().and_then(|values| values.by_topic.get(topic));
        self.is_overdue(topic) || head.is_some_and(|head| self.is_arriving(head.stamp.id))
    }

    pub(crate) fn has_overdue(&self) -> bool {
        self.values.as_ref().is_some_and(|values| !values.overdue.is_empty())
    }

    /// Forgets the overdue values that were last confirmed before `time`.
    pub(crate) fn lapse_overdue(&mut self, time: Monotonic) {
        let Some(values) = &mut self.values else { return };
        let before = values.overdue.len();
        values.overdue.retain(|_, (_, confirmed_at)| *confirmed_at >= time);
        values.version += u64::from(values.overdue.len() < before);
    }

    fn set_value(&mut self, topic: &str, stamp: Stamp, slot: Option<Slot>, bytes: usize) {
        self.remove_value(topic);
        let values = self.values.get_or_insert_default();
        if values.overdue.get(topic).is_some_and(|(overdue, _)| *overdue <= stamp || slot.is_none())
        {
            values.overdue.remove(topic);
        }

        let topic = Arc::from(topic);
        values.version += 1;
        let value = Value { stamp, slot, bytes, version: values.version };

        values.by_stamp.insert((stamp, Arc::clone(&topic)));
        values.by_version.insert(value.version, Arc::clone(&topic));
        match slot {
            Some(slot) => values.slots.insert(slot.0),
            None => values.unknown.insert(Arc::clone(&topic)),
        };
        values.by_topic.insert(topic, value);
        values.fingerprint = values.fingerprint.wrapping_add(value.fingerprint());
        values.bytes += bytes;
        values.markers += usize::from(value.is_marker());
    }

    /// Removes a topic. Its value becomes an ordinary message, and is evicted if it has left the
    /// queue.
    fn remove_value(&mut self, topic: &str) {
        let old = self.values.as_mut().and_then(|it| it.by_topic.remove_entry(topic));
        let Some((topic, old)) = old else { return };

        let values = self.values.get_or_insert_default();
        values.unknown.remove(&topic);
        values.by_stamp.remove(&(old.stamp, topic));
        values.by_version.remove(&old.version);
        values.dropped.remove(&old.stamp.id);
        values.refused.remove(&old.stamp.id);
        values.accepted_again.remove(&old.stamp.id);
        values.fingerprint = values.fingerprint.wrapping_sub(old.fingerprint());
        values.bytes -= old.bytes;
        values.markers -= usize::from(old.is_marker());

        if let Some(slot) = old.slot {
            values.slots.remove(&slot.0);
            self.evict_kept(slot);
        }
    }

    /// Drops the topics, or only the values, with the lowest stamps while the overdraft is exceeded.
    pub(super) fn limit_values(&mut self, limits: &Limits, counters: &mut Recorded) {
        while let Some(values) = &mut self.values {
            counters.retained_topics = values.by_topic.len() as u64;
            counters.retained_topics_unknown = (values.unknown.len() + values.overdue.len()) as u64;

            let excess = values.by_topic.len().saturating_sub(OVERDRAFT * topics_max(limits));
            values.is_full = excess > 0;
            let mut oldest = values.by_stamp.iter().cloned();
            if excess > 1
                && let Some((_, topic)) = oldest.next()
            {
                self.remove_value(&topic);
            } else if values.bytes > OVERDRAFT * BYTES_MAX
                && let Some((stamp, topic)) = oldest.find(|(_, it)| values.by_topic[it].bytes > 0)
            {
                self.refuse_value(&topic, stamp);
                self.values.get_or_insert_default().dropped.insert(stamp.id);
            } else {
                return;
            }

            counters.retained_topics_dropped += 1;
        }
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
        matching
            .filter(move |(topic, value)| value.bytes > 0 && !self.is_overdue(topic))
            .filter_map(|(_, value)| value.slot)
    }

    /// Iterates over the unknown topics, including those with an overdue value, in any order.
    pub(crate) fn unknown_topics(&self) -> impl Iterator<Item = &str> {
        let overdue = self.values.iter().flat_map(|values| values.overdue.keys());
        self.lacking_heads().map(|(topic, _)| topic).chain(overdue.map(String::as_str))
    }

    /// Iterates over the heads whose value the node lacks, ordered by topic.
    pub(super) fn lacking_heads(&self) -> impl Iterator<Item = (&str, Stamp)> {
        let values = self.values.iter();
        values.flat_map(|it| it.unknown.iter().map(|topic| (&**topic, it.by_topic[topic].stamp)))
    }

    /// Returns whether `topic` may have been dropped with its head. `None` stands for any topic.
    pub(crate) fn may_have_dropped(&self, topic: Option<&str>) -> bool {
        let values = self.values.as_ref().filter(|values| values.is_full);
        values.is_some_and(|values| topic.is_none_or(|it| !values.by_topic.contains_key(it)))
    }

    /// Returns what the neighbours need to know beyond the ids.
    pub(crate) fn summary(&self) -> StoreSummary {
        let values = self.values.as_ref();
        let (version, fingerprint) = values.map_or((0, 0), |it| (it.version, it.fingerprint));
        StoreSummary { version, fingerprint, has_overflowed: self.ledger.has_overflowed() }
    }

    /// Iterates over the heads that have changed since version `after`, each with its version.
    pub(crate) fn heads_after(&self, after: u64) -> impl Iterator<Item = (u64, Head)> {
        self.values.iter().flat_map(move |values| {
            let changed = values.by_version.range((Bound::Excluded(after), Bound::Unbounded));
            changed.map(move |(_, topic)| {
                let Value { stamp, slot, version, .. } = values.by_topic[topic];
                let bytes = slot.and_then(|slot| Some(self.at(slot)?.payload().len() as u32));
                (version, Head { topic: topic.to_string(), stamp, bytes })
            })
        })
    }
}
