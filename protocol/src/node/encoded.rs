//! The encoding of a subscription's batches for the control port, through which clients read them.
//!
//! The bytes are the same as with the derived `Serialize`. Writing them straight from the store
//! saves the node an allocation per message, and reading them by hand takes a fraction of the time.

use crate::broadcast::Broadcast;
use crate::broadcast::history::{LoadError, Saved, Segments};
use crate::config::Limits;
use crate::datagram::codec::{
    self, put_bytes, put_id, put_u16, put_u64, take_bytes, take_u32, take_u64,
};
use crate::ids::MessageId;
use crate::report::delivery::{Gap, Item, Message, Stamp};
use crate::subscription::{Batch, Entry, STEPS_MAX, Subscription};
use crate::time::{Now, Wall};

/// The variant number of [`Item::Message`].
const MESSAGE: u8 = 0;
/// The usual size of an item without its payload.
const FIELDS_BYTES: usize = 64;
/// Each batch costs another process a round trip. On a busy host, a follower with smaller batches
/// than the senders' would fall out of the retention.
const FILL_BYTES: usize = 1 << 20;

impl Subscription {
    /// See [`Node::read_encoded`](crate::Node::read_encoded).
    pub(super) fn read_encoded(
        &mut self,
        now: Now,
        broadcast: &Broadcast,
        limits: &Limits,
    ) -> (Vec<u8>, Batch) {
        let (entries, batch) = self.advance(now, broadcast, limits, FILL_BYTES);
        (self.encode(broadcast, &entries), batch)
    }

    /// Returns the encoding of [`Batch::items`], or nothing if there are none.
    fn encode(&self, broadcast: &Broadcast, entries: &[Entry<'_>]) -> Vec<u8> {
        if entries.is_empty() {
            return Vec::new();
        }

        let size = |entry: &Entry<'_>| match entry {
            Entry::Gap(_) => FIELDS_BYTES,
            Entry::Message(record, _) => FIELDS_BYTES + record.payload().len(),
        };
        let mut bytes = Vec::with_capacity(entries.iter().map(size).sum());

        put_u64(entries.len() as u64, &mut bytes);
        for entry in entries {
            match *entry {
                Entry::Gap(gap) => codec::encode_into(&Item::Gap(gap), &mut bytes),
                Entry::Message(record, slot) => {
                    let is_replayed = self.is_replayed(broadcast, record, slot);
                    put_message(&record.as_saved(), is_replayed, &mut bytes);
                }
            }
        }
        bytes
    }

    /// Like [`Subscription::replay`], with the items as [`Node::read_encoded`](crate::Node::read_encoded)
    /// returns them. Not a stable API.
    ///
    /// # Errors
    ///
    /// The same as for [`Subscription::replay`].
    #[doc(hidden)]
    pub fn replay_encoded(
        &mut self,
        now: Wall,
        segments: &dyn Segments,
    ) -> Result<(Vec<u8>, Batch), LoadError> {
        let mut bytes = Vec::with_capacity(FILL_BYTES / 4);
        put_u16(0, &mut bytes);
        let mut count = 0;
        let batch = self.replay_with(now, segments, FILL_BYTES / 2, |message, is_replayed| {
            put_message(message, is_replayed, &mut bytes);
            count += 1;
        })?;

        let mut length = Vec::new();
        put_u16(count, &mut length);
        bytes[..length.len()].copy_from_slice(&length);
        Ok((if count == 0 { Vec::new() } else { bytes }, batch))
    }
}

#[inline]
fn put_message(message: &Saved<'_>, is_replayed: bool, to: &mut Vec<u8>) {
    let copy = &message.rumor;
    to.push(MESSAGE);
    put_id(copy.id, to);
    // A `Stamp` is a time and the id again.
    put_u64(copy.stamp(), to);
    put_id(copy.id, to);

    let (topic, payload) = message.content();
    put_bytes(topic.as_bytes(), to);
    put_bytes(payload, to);
    put_u64(copy.sent_at.0, to);
    put_u64(message.received_at.0, to);
    to.push(is_replayed.into());
}

impl Batch {
    /// Returns an unnamed gap, in the place of a batch that a driver has lost. Not a stable API.
    #[doc(hidden)]
    #[must_use]
    pub fn lost() -> Self {
        Self { items: vec![Item::Gap(Gap::unnamed())], ..Self::default() }
    }

    /// Like [`codec::decode`], but faster. Returns `None` if the bytes are invalid.
    #[doc(hidden)]
    #[must_use]
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        Self::decode_with(bytes, |_, payload| payload.to_vec())
    }

    /// Like [`Batch::decode`]. `own` gets a message's index among the items and its payload, and
    /// returns what the message is to hold instead.
    #[doc(hidden)]
    #[must_use]
    pub fn decode_with(
        mut bytes: &[u8],
        mut own: impl FnMut(usize, &[u8]) -> Vec<u8>,
    ) -> Option<Self> {
        let count = usize::try_from(take_u64(&mut bytes)?).ok()?;
        let mut items = Vec::with_capacity(count.min(STEPS_MAX));
        for index in 0..count {
            if let Some(rest) = bytes.strip_prefix(&[MESSAGE]) {
                bytes = rest;
                items.push(Item::Message(take_message(&mut bytes, |payload| own(index, payload))?));
            } else {
                let (item, used) = codec::decode_prefix(bytes).ok()?;
                bytes = &bytes[used..];
                items.push(item);
            }
        }
        Some(Self { items, skipped: codec::decode(bytes).ok()?, ..Self::default() })
    }
}

#[inline]
fn take_id(rest: &mut &[u8]) -> Option<MessageId> {
    Some(MessageId::new(take_u32(rest)?, take_u64(rest)?, take_u64(rest)?))
}

#[inline]
fn take_message(rest: &mut &[u8], own: impl FnOnce(&[u8]) -> Vec<u8>) -> Option<Message> {
    let id = take_id(rest)?;
    let stamp = Stamp { time: take_u64(rest)?, id: take_id(rest)? };
    let topic = match take_bytes(rest)? {
        [] => Default::default(),
        topic => std::str::from_utf8(topic).ok()?.parse().ok()?,
    };
    let payload = own(take_bytes(rest)?);
    let sent_at = Wall(take_u64(rest)?);
    let received_at = Wall(take_u64(rest)?);
    let replayed = match *rest.split_off_first()? {
        0 => false,
        1 => true,
        _ => return None,
    };
    Some(Message { id, stamp, topic, payload, sent_at, received_at, replayed })
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use proptest::prelude::*;

    use super::*;
    use crate::StartAt;
    use crate::testing::network::TestNetwork;

    /// A large message must not join a full batch, because clients limit the length of a response.
    #[test]
    fn batches_are_filled_with_messages_that_fit() {
        let mut network = TestNetwork::with_links(1, &[]);
        network.run(Duration::from_secs(10));
        for bytes in [100_000; 15].into_iter().chain([2 * FILL_BYTES, 1]) {
            network.send(1, &"x".repeat(bytes));
        }
        let (now, node) = (network.now(), network.node(1));
        let mut subscription = node.subscribe(None, StartAt::Beginning);
        let counts = [(); 4].map(|()| {
            let (items, _) = node.read_encoded(now, &mut subscription);
            codec::decode::<Vec<Item>>(&items).unwrap().len()
        });
        assert_eq!(counts, [10, 5, 1, 1]);
    }

    proptest! {
        #[test]
        #[ignore = "slow"]
        fn encoding_matches_serde(
            // The sender, topic and length of each message.
            messages in prop::collection::vec((1..=2u32, "[tü]{0,2}", 1..300usize), 1..40),
            // One corrupted byte. Small values are tags and flags, and those above 250 begin a
            // multi-byte integer.
            (at, byte) in (any::<usize>(), prop_oneof![0u8..3, 250u8..]),
        ) {
            let mut network =
                TestNetwork::with(2, &[(1, 2)], |config| config.limits_mut().messages_max = 32);
            for (node, topic, length) in messages {
                network.send_on(node, &topic, &"x".repeat(length));
                network.run(Duration::from_millis(5));
            }
            let (now, node) = (network.now(), network.node(1));
            let batch = node.read(now, &mut node.subscribe(None, StartAt::Beginning));
            let mut subscription = node.subscribe(None, StartAt::Beginning);
            let (items, rest) = node.read_encoded(now, &mut subscription);
            prop_assert_eq!(items, codec::encode(&batch.items));
            prop_assert_eq!(&rest.skipped, &batch.skipped);

            let mut bytes = codec::encode(&batch);
            prop_assert_eq!(Batch::decode(&bytes), Some(batch));

            // Both decoders also agree on corrupted and on truncated input.
            let at = at % bytes.len();
            bytes[at] = byte;
            for bytes in [&bytes[..], &bytes[..at]] {
                prop_assert_eq!(Batch::decode(bytes), codec::decode(bytes).ok());
            }
        }
    }
}
