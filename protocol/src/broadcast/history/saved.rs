//! The encoding of one message on disk. These bytes outlive releases.
//!
//! They are what bincode writes for the first copy without its payload, its annotation, its arrival time
//! and the payload's length. Further fields may follow, and the payload comes last. Every message of a
//! stream passes through here, so the code is written by hand.

use std::time::Duration;

use crate::datagram::annotation::Annotation;
use crate::datagram::codec::{put_bytes, put_id, put_u64, take_bytes, take_u32, take_u64};
use crate::datagram::frame::Rumor;
use crate::ids::MessageId;
use crate::ids::set::IdRange;
use crate::time::Wall;

/// A message as it is saved.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Saved<'a> {
    pub(crate) rumor: Rumor<'a>,
    pub(crate) received_at: Wall,
    /// One further byte since release 0.1.5, unless it is 0.
    pub(crate) flags: u8,
}

/// A message that a saved one names as its predecessor.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Predecessor {
    pub(crate) id: MessageId,
    /// By its sender's clock, and by this node's.
    pub(crate) sent_at: Wall,
    pub(crate) born: Wall,
}

impl<'a> Saved<'a> {
    #[inline]
    pub(crate) fn encode(&self, to: &mut Vec<u8>) {
        let Rumor { id, relays, repaired, hops, path, payload, annotation, .. } = self.rumor;
        put_id(id, to);
        put_u64(self.rumor.stamp(), to);
        to.extend_from_slice(&[relays, repaired.into()]);
        put_u64(hops.into(), to);
        put_bytes(path, to);
        put_bytes(&[], to);

        put_bytes(annotation, to);
        put_u64(self.received_at.0, to);
        put_u64(payload.len() as u64, to);
        to.extend((self.flags != 0).then_some(self.flags));
        to.extend_from_slice(payload);
    }

    /// Returns `None` if the bytes are invalid. The path is not checked.
    #[inline]
    pub(crate) fn decode(mut bytes: &'a [u8]) -> Option<Self> {
        let rest = &mut bytes;
        let id = Self::take_id(rest)?;
        let sent_at = Wall(take_u64(rest)?);
        let &[relays, repaired @ (0 | 1)] = rest.split_off(..2)? else { return None };
        let hops = take_u32(rest)?;
        let path = take_bytes(rest)?;
        take_bytes(rest)?;

        let annotation = take_bytes(rest)?;
        let received_at = Wall(take_u64(rest)?);
        let length = take_u32(rest).filter(|length| *length > 0)?;
        let (further, payload) = rest.split_at(rest.len().checked_sub(length as usize)?);

        let repaired = repaired == 1;
        let plain = Rumor { id, sent_at, relays, repaired, hops, path, payload, annotation: &[] };
        let rumor = if annotation.is_empty() { plain } else { plain.annotated(annotation)? };
        Some(Self { rumor, received_at, flags: further.first().copied().unwrap_or(0) })
    }

    /// Removes the id, which comes first.
    #[inline]
    pub(super) fn take_id(rest: &mut &[u8]) -> Option<MessageId> {
        let id = MessageId::new(take_u32(rest)?, take_u64(rest)?, take_u64(rest)?);
        IdRange::one(id).last_id()
    }

    /// Returns the topic and the payload as a consumer sees them. The payload of a marker is empty.
    #[inline]
    pub(crate) fn content(&self) -> (&'a str, &'a [u8]) {
        let copy = &self.rumor;
        copy.retained().unwrap_or_else(|| (copy.topic(), copy.payload))
    }

    /// Returns when it was sent at the latest, by this node's clock.
    #[inline]
    pub(crate) fn born(&self) -> Wall {
        self.received_at - self.rumor.age()
    }

    /// The last message of the start that its sender has replaced, if it names one.
    #[inline]
    pub(crate) fn predecessor(&self) -> Option<MessageId> {
        Annotation::predecessor(self.rumor.annotation).map(|(id, _)| id)
    }

    /// Returns that message, and when it was sent at the latest.
    pub(crate) fn dated_predecessor(&self) -> Option<Predecessor> {
        let (id, older_by) = Annotation::predecessor(self.rumor.annotation)?;
        Some(Predecessor {
            id,
            sent_at: self.rumor.sent_at - older_by,
            born: self.born() - older_by,
        })
    }

    /// Returns its age when this node's clock shows `now`.
    pub(crate) fn age(&self, now: Wall) -> Duration {
        self.rumor.age().saturating_add(now.since(self.received_at))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::datagram::codec;

    proptest! {
        #[test]
        fn matches_bincode_and_survives_damage(
            (node, incarnation, sequence) in (1u32.., any::<u64>(), 1u64..),
            (sent_at, lead_ns, received_at) in (0..u64::MAX / 2, 0..1_000u64, any::<u64>()),
            topic in "[tü]{0,3}",
            payload in prop::collection::vec(any::<u8>(), 1..300),
            flags in 0..4u8,
            (at, byte) in any::<(usize, u8)>(),
        ) {
            let annotation = &Annotation { lead_ns, topic: &topic }.encode()[..];
            let id = MessageId::new(node, incarnation, sequence);
            let (sent_at, received_at, payload) = (Wall(sent_at), Wall(received_at), &payload[..]);
            let rumor =
                Rumor { id, sent_at, relays: 3, repaired: true, hops: 300, path: &[1], payload, annotation };
            let saved = Saved { rumor, received_at, flags };

            let fields = Rumor { payload: &[], ..rumor.plain() };
            let mut expected = codec::encode(&(fields, annotation, received_at, payload.len() as u32));
            expected.extend((flags != 0).then_some(flags));
            expected.extend(payload);
            let mut bytes = Vec::new();
            saved.encode(&mut bytes);
            prop_assert_eq!(&bytes, &expected);
            prop_assert_eq!(Saved::decode(&bytes), Some(saved));

            let at = at % bytes.len();
            bytes[at] = byte;
            for damaged in [&bytes[..], &bytes[..at]] {
                prop_assert!(Saved::decode(damaged).is_none_or(|it| !it.rumor.payload.is_empty()));
            }
        }
    }
}
