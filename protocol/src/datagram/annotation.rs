//! Annotations: what a copy of a message carries beyond the fields of wire version 2, namely its
//! topic, its clock lead, its age, whether it is retained, and which message it follows.
//!
//! On the wire, a copy's time field holds its *order stamp*, the timestamp by which messages are
//! ordered, so a copy without its annotation has it too. The stamp normally equals
//! the send time. If the origin had seen a later stamp, the *lead* says by how much the stamp is
//! ahead of the send time.
//!
//! An annotation encodes, in order, the lead, the topic, the age in milliseconds, [`Retain`], the
//! id of the message's *predecessor* from an earlier start, and how much older that is. All but the first
//! two fields are optional.

use std::borrow::Cow;
use std::time::Duration;

use crate::datagram::codec::{self, take_bytes, take_u64};
use crate::ids::MessageId;
use crate::ids::topic::Topic;

/// The maximum size of an encoded annotation. It leaves room for fields that later releases add,
/// which nodes relay unchanged.
pub(crate) const ANNOTATION_BYTES_MAX: usize = 320;
/// A message younger than this travels without its age, so that a fresh copy needs no annotation.
const ANNOTATED_AGE_MIN: Duration = Duration::from_secs(1);

/// The topic of a [`Retain::Marker`] on the wire. The topic that it clears is its payload.
pub(crate) const MARKER_TOPIC: &str = "$cleared";

/// What a message does to the *retained value* of a topic, which nodes keep even when they evict
/// other messages. The numbers are its encoding.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Retain {
    No = 0,
    /// Its payload is the value of its topic.
    Value = 1,
    /// It clears the value of the topic that its payload names.
    Marker = 2,
}

/// A decoded annotation. Most messages have the default one, which is encoded as no bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Annotation<'a> {
    pub(crate) lead_ns: u64,
    pub(crate) topic: &'a str,
}

impl<'a> Annotation<'a> {
    pub(crate) fn encode(self) -> Vec<u8> {
        if self == Self::default() {
            Vec::new()
        } else {
            codec::encode(&(self.lead_ns, self.topic))
        }
    }

    /// Like [`Annotation::encode`], for a new message that may be retained or have a predecessor.
    /// That comes with its age.
    pub(crate) fn encode_with(
        self,
        retain: Retain,
        predecessor: Option<(MessageId, Duration)>,
    ) -> Vec<u8> {
        let age_ms = 0u64;
        let fields = (self.lead_ns, self.topic, age_ms, retain as u8);
        match (retain, predecessor) {
            (Retain::No, None) => self.encode(),
            (_, None) => codec::encode(&fields),
            (_, Some((id, age))) if age < ANNOTATED_AGE_MIN => codec::encode(&(fields, id)),
            (_, Some((id, age))) => codec::encode(&(fields, id, millis(age))),
        }
    }

    /// Decodes the [`Retain`] field. If it is missing or unknown, the message is an ordinary one.
    #[inline]
    pub(crate) fn retain(bytes: &[u8]) -> Retain {
        match Annotation::after_age(bytes) {
            [1, ..] => Retain::Value,
            [2, ..] => Retain::Marker,
            _ => Retain::No,
        }
    }

    /// Decodes the last message of the start that the message's sender has replaced, if it names one.
    /// That message is older by at least the returned time.
    #[inline]
    pub(crate) fn predecessor(bytes: &[u8]) -> Option<(MessageId, Duration)> {
        let [_retain, rest @ ..] = Annotation::after_age(bytes) else { return None };
        let (id, used) = codec::decode_prefix(rest).ok()?;
        Some((id, Duration::from_millis(split_age(&rest[used..]).0)))
    }

    #[inline]
    fn after_age(bytes: &[u8]) -> &[u8] {
        split_age(after_topic(bytes)).1
    }

    /// Decodes and validates untrusted bytes.
    pub(crate) fn parse(bytes: &'a [u8]) -> Option<Self> {
        let is_valid =
            |it: &Self| bytes.len() <= ANNOTATION_BYTES_MAX && Topic::check(it.topic).is_ok();
        Self::decode(bytes).filter(is_valid)
    }

    /// Decodes bytes that have passed [`Annotation::parse`].
    #[inline]
    pub(crate) fn of(bytes: &'a [u8]) -> Self {
        if bytes.is_empty() { Self::default() } else { Self::decode(bytes).unwrap_or_default() }
    }

    /// Like [`Annotation::of`], but returns only the lead.
    #[inline]
    pub(crate) fn lead_ns(mut bytes: &[u8]) -> u64 {
        take_u64(&mut bytes).unwrap_or(0)
    }

    /// Returns the age that the message had when this copy was sent; zero if it states none.
    #[inline]
    pub(crate) fn age(bytes: &[u8]) -> Duration {
        let (age_ms, _) = split_age(after_topic(bytes));
        Duration::from_millis(age_ms)
    }

    /// Returns the annotation for a copy of this age. It is `bytes` unchanged if the age is too low
    /// to be stated, or does not fit.
    #[inline]
    pub(crate) fn aged(bytes: &[u8], age: Duration) -> Cow<'_, [u8]> {
        if age < ANNOTATED_AGE_MIN {
            return Cow::Borrowed(bytes);
        }
        Annotation::with_age(bytes, age).map_or(Cow::Borrowed(bytes), Cow::Owned)
    }

    /// Returns `bytes` with another age, or `None` if that would exceed the size limit.
    pub(crate) fn with_age(bytes: &[u8], age: Duration) -> Option<Vec<u8>> {
        let (Annotation { lead_ns, topic }, rest) = Annotation::split(bytes)?;
        let mut aged = codec::encode(&(lead_ns, topic, millis(age)));
        let (_, later_fields) = split_age(rest);
        aged.extend_from_slice(later_fields);
        (aged.len() <= ANNOTATION_BYTES_MAX).then_some(aged)
    }

    fn decode(bytes: &'a [u8]) -> Option<Self> {
        Self::split(bytes).map(|(annotation, _)| annotation)
    }

    /// Decodes the lead and the topic, and returns them with the remaining bytes.
    #[inline]
    fn split(mut bytes: &'a [u8]) -> Option<(Self, &'a [u8])> {
        if bytes.is_empty() {
            return Some((Self::default(), bytes));
        }
        let lead_ns = take_u64(&mut bytes)?;
        let topic = str::from_utf8(take_bytes(&mut bytes)?).ok()?;
        Some((Self { lead_ns, topic }, bytes))
    }
}

/// Returns the bytes after the topic. Each subscription asks for them several times per message, so this does not
/// check the topic's text.
#[inline]
fn after_topic(mut bytes: &[u8]) -> &[u8] {
    let topic = take_u64(&mut bytes).and_then(|_| take_bytes(&mut bytes));
    if topic.is_some() { bytes } else { &[] }
}

/// Splits the bytes after the topic into the age in milliseconds and any later fields.
#[inline]
fn split_age(mut bytes: &[u8]) -> (u64, &[u8]) {
    take_u64(&mut bytes).map_or((0, &[]), |age_ms| (age_ms, bytes))
}

fn millis(age: Duration) -> u64 {
    u64::try_from(age.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use rand::rngs::Xoshiro256PlusPlus;
    use rand::{Rng, RngExt, SeedableRng};

    use super::*;

    #[test]
    fn round_trips_and_validates_topics() {
        for seed in 0..2_000 {
            let mut rng = Xoshiro256PlusPlus::seed_from_u64(seed);
            let topic = "ä".repeat(rng.random_range(0..=Topic::BYTES_MAX / 2));
            let lead_ns = rng.random::<u64>() >> rng.random_range(0..64);
            let annotation = Annotation { lead_ns, topic: &topic };
            assert_eq!(Annotation::parse(&annotation.encode()), Some(annotation));

            // Random bytes parse only if the topic is valid. Small values for the lead and the
            // topic's length make that likely enough.
            let mut bytes = vec![0; rng.random_range(0..12)];
            rng.fill_bytes(&mut bytes);
            bytes.iter_mut().take(2).for_each(|byte| *byte %= 8);
            let parsed = Annotation::parse(&bytes);
            assert!(parsed.is_none_or(|it| it.topic.parse::<Topic>().is_ok()), "{bytes:?}");

            // Setting the age changes no other field.
            let age = Duration::from_millis(rng.random::<u64>() >> rng.random_range(0..64));
            let retain = [Retain::No, Retain::Value, Retain::Marker][rng.random_range(0..3)];
            let older_by = Duration::from_secs(rng.random_range(0..3));
            let predecessor = MessageId::new(rng.random(), rng.random(), rng.random());
            let predecessor = rng.random_bool(0.5).then_some((predecessor, older_by));
            let retained = annotation.encode_with(retain, predecessor);
            assert_eq!(Annotation::predecessor(&retained), predecessor);
            assert_eq!(Annotation::parse(&retained), Some(annotation));
            assert_eq!(Annotation::retain(&retained), retain);
            for bytes in [retained].into_iter().chain(parsed.map(|_| bytes.clone())) {
                let aged = Annotation::with_age(&bytes, age).unwrap();
                assert_eq!(Annotation::parse(&aged), Annotation::parse(&bytes));
                assert_eq!(Annotation::age(&aged), age);
                assert_eq!(Annotation::retain(&aged), Annotation::retain(&bytes));
                assert_eq!(Annotation::predecessor(&aged), Annotation::predecessor(&bytes));
            }
        }
    }

    #[test]
    fn skips_unknown_fields_within_limit() {
        let annotation = Annotation { lead_ns: 7, topic: "cache" };
        let mut bytes = annotation.encode();
        bytes.resize(ANNOTATION_BYTES_MAX, 9);
        assert_eq!(Annotation::parse(&bytes), Some(annotation));
        // The padding reads as an age of 9 ms. An age of 1,000 ms takes two more bytes.
        let aged = |millis| Annotation::with_age(&bytes, Duration::from_millis(millis));
        assert_eq!([aged(9), aged(1_000)], [Some(bytes.clone()), None]);
        bytes.push(9);
        assert_eq!(Annotation::parse(&bytes), None);
    }
}
