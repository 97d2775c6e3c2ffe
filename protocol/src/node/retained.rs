//! The node's interface for retained values: one message per topic that every node keeps until a
//! later one replaces it.
//!
//! At the limits, a value that is no longer than the one it replaces is always accepted. Concurrent
//! or partitioned senders can exceed the limits together, so a node holds four times what a sender
//! allows.
//!
//! If all holders of a new value are lost before it arrives, the previous value is served again
//! after about a gap timeout. A follower that starts meanwhile gets the previous value at once, with
//! the warning that the topic is unknown. A value that some node has refused for its size stays
//! unknown until it is set again. A node does not catch up while it refuses a value that a neighbour
//! holds. Other unknown values do not keep it from catching up.

use super::Node;
use crate::broadcast::Draft;
use crate::datagram::annotation::{MARKER_TOPIC, Retain};
use crate::ids::MessageId;
use crate::ids::topic::{Filter, Topic};
use crate::report::Refused;
use crate::report::delivery::{Message, RetainError, Stamp};
use crate::subscription::{Subscription, UnknownValues, to_message};
use crate::time::Now;

impl Node {
    /// Broadcasts a message that every node keeps while it has the highest stamp among the retained
    /// ones on its topic. An empty payload clears the value.
    ///
    /// Like [`Node::send_anyway_on`], this ignores the send window, so check
    /// [`Node::send_window_for`] first, and wait until [`Node::knows_stamps`].
    ///
    /// # Errors
    ///
    /// See [`RetainError`].
    pub fn send_retained(
        &mut self,
        now: Now,
        topic: &Topic,
        payload: &[u8],
        relays: u8,
    ) -> Result<MessageId, RetainError> {
        let topic = topic.as_str();
        self.broadcast.store.check_value(topic, payload.len(), &self.fx.config.limits)?;
        Ok(match payload {
            // A message cannot be empty, so a value is cleared by a marker: a message on a reserved
            // topic, whose payload names the topic to clear.
            [] => self.send_draft(
                now,
                Draft::new(MARKER_TOPIC, Retain::Marker, topic.as_bytes(), relays),
            )?,
            _ => self.send_draft(now, Draft::new(topic, Retain::Value, payload, relays))?,
        })
    }

    /// Iterates over the retained values whose topics begin with `prefix`, ordered by topic. With
    /// `after`, it continues after that topic.
    pub fn retained<'a>(
        &'a self,
        prefix: &'a str,
        after: Option<&'a Topic>,
    ) -> impl Iterator<Item = Message> {
        self.retained_with(prefix, after, |_, payload| payload.to_vec())
    }

    /// Like [`Node::retained`], with the payloads that `copy` returns. Not a stable API.
    #[doc(hidden)]
    pub fn retained_with<'a>(
        &'a self,
        prefix: &'a str,
        after: Option<&'a Topic>,
        mut copy: impl FnMut(Stamp, &[u8]) -> Vec<u8>,
    ) -> impl Iterator<Item = Message> {
        let store = &self.broadcast.store;
        let replayed = true;
        let slots = store.values_by_topic(prefix, after.map_or("", Topic::as_str));
        let values = slots.filter_map(move |slot| Some(store.at(slot)?.as_saved()));
        let selected =
            values.filter(move |value| Filter::Prefix(prefix).matches(value.rumor.topic()));
        selected.map(move |value| to_message(&value, replayed, &mut copy))
    }

    /// Returns whether any [reserved](Topic::RESERVED_PREFIX) topic has a value. Not a stable API.
    #[doc(hidden)]
    #[must_use]
    pub fn has_reserved_values(&self) -> bool {
        self.broadcast.store.values_by_topic(Topic::RESERVED_PREFIX, "").next().is_some()
    }

    /// Iterates over the topics that begin with `prefix` and whose current value this node lacks,
    /// in order. [`Node::retained`] leaves them out.
    ///
    /// The value is too large for this node, does not fit beside the others, or is still on its
    /// way after the gap timeout. The empty topic comes first if the node has had more topics than it
    /// can even name.
    pub fn unknown_retained<'a>(&'a self, prefix: &'a str) -> impl Iterator<Item = Topic> {
        let store = &self.broadcast.store;
        let mut topics: Vec<_> =
            store.unknown_topics().filter(|topic| Filter::Prefix(prefix).matches(topic)).collect();
        topics.sort_unstable();
        let unnamed = store.may_have_dropped(None).then_some("").into_iter();
        unnamed.chain(topics).map(Topic::from_checked)
    }

    /// Returns what a subscription to retained values lacks, if that has changed since the last
    /// call. Not a stable API.
    #[doc(hidden)]
    pub fn unknown_values(&self, subscription: &mut Subscription) -> Option<UnknownValues> {
        subscription.take_unknown(&self.broadcast, self.fx.config.spreading.repair)
    }

    /// Takes message `id` from the store of the node `old`, and sends it as a new message of this
    /// node, with the same topic and effect on retained values. Returns `Refused::Empty` if `old`
    /// does not store it. Not a stable API.
    #[doc(hidden)]
    pub fn resend(&mut self, now: Now, old: &Self, id: MessageId) -> Result<MessageId, Refused> {
        let rumor = old.broadcast.store.get(id).ok_or(Refused::Empty)?.first_copy();
        self.send_draft(now, Draft::new(rumor.topic(), rumor.retain(), rumor.payload, rumor.relays))
    }

    /// Sends a message regardless of the send window.
    pub(super) fn send_draft(&mut self, now: Now, draft: Draft<'_>) -> Result<MessageId, Refused> {
        self.fx.set_time(now);
        self.check(draft.payload, draft.relays)?;
        self.before_send();
        Ok(self.broadcast.send(&mut self.fx, draft).first_id())
    }
}
