//! The node's interface for retained values.

use super::Node;
use crate::datagram::annotation::{MARKER_TOPIC, Retain};
use crate::ids::MessageId;
use crate::ids::topic::Topic;
use crate::report::Refused;
use crate::report::delivery::{Message, RetainError};
use crate::subscription::to_message;
use crate::time::Now;

impl Node {
    /// Broadcasts a message that every node keeps while it has the highest stamp among the retained
    /// ones on its topic. An empty payload clears the value.
    ///
    /// Like [`Node::send_anyway_on`], this ignores the send window, so check
    /// [`Node::send_window_for`] first.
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
            [] => self.send_as(now, (MARKER_TOPIC, Retain::Marker), topic.as_bytes(), relays)?,
            _ => self.send_as(now, (topic, Retain::Value), payload, relays)?,
        })
    }

    /// Iterates over the retained values whose topics begin with `prefix`, ordered by topic. With
    /// `after`, it continues after that topic.
    pub fn retained<'a>(
        &'a self,
        prefix: &'a str,
        after: Option<&'a Topic>,
    ) -> impl Iterator<Item = Message> {
        let (store, replayed) = (&self.broadcast.store, true);
        let slots = store.values_by_topic(prefix, after.map_or("", Topic::as_str));
        slots.filter_map(move |slot| Some(to_message(store.at(slot)?, replayed)))
    }

    /// Sends a message that `old` stores again, with the same topic and effect on retained values.
    /// Not a stable API.
    #[doc(hidden)]
    pub fn resend(&mut self, now: Now, old: &Self, id: MessageId) -> Result<MessageId, Refused> {
        let rumor = old.broadcast.store.get(id).ok_or(Refused::Empty)?.first_copy();
        self.send_as(now, (rumor.topic(), rumor.retain()), rumor.payload, rumor.relays)
    }

    pub(super) fn send_as(
        &mut self,
        now: Now,
        label: (&str, Retain),
        payload: &[u8],
        relays: u8,
    ) -> Result<MessageId, Refused> {
        self.fx.set_time(now);
        self.check(payload, relays)?;
        Ok(self.broadcast.send(&mut self.fx, label, (payload, &[]), relays).first_id())
    }
}
