//! Annotations: what a copy of a message carries beyond the fields of wire version 2, namely its
//! topic and its clock lead.
//!
//! On the wire, a copy's time field holds its *order stamp*, the timestamp by which messages are
//! ordered, so even nodes of release 577b404 pass the stamp on. The stamp normally equals the send
//! time. If the origin had seen a later stamp, the *lead* says by how much the stamp is ahead of
//! the send time.

use crate::datagram::codec;
use crate::ids::topic::Topic;

/// The maximum size of an encoded annotation. It leaves room for fields that later releases add,
/// which nodes relay unchanged.
pub(crate) const ANNOTATION_BYTES_MAX: usize = 320;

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

    /// Decodes and validates untrusted bytes.
    pub(crate) fn parse(bytes: &'a [u8]) -> Option<Self> {
        let is_valid =
            |it: &Self| bytes.len() <= ANNOTATION_BYTES_MAX && Topic::check(it.topic).is_ok();
        Self::decode(bytes).filter(is_valid)
    }

    /// Decodes bytes that have passed [`Annotation::parse`].
    pub(crate) fn of(bytes: &'a [u8]) -> Self {
        Self::decode(bytes).unwrap_or_default()
    }

    fn decode(bytes: &'a [u8]) -> Option<Self> {
        if bytes.is_empty() {
            return Some(Self::default());
        }
        let ((lead_ns, topic), _) = codec::decode_prefix(bytes).ok()?;
        Some(Self { lead_ns, topic })
    }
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

            let mut bytes = vec![0; rng.random_range(0..12)];
            rng.fill_bytes(&mut bytes);
            bytes.iter_mut().take(2).for_each(|byte| *byte %= 8);
            let parsed = Annotation::parse(&bytes);
            assert!(parsed.is_none_or(|it| it.topic.parse::<Topic>().is_ok()), "{bytes:?}");
        }
    }

    #[test]
    fn skips_unknown_fields_within_limit() {
        let annotation = Annotation { lead_ns: 7, topic: "cache" };
        let mut bytes = annotation.encode();
        bytes.resize(ANNOTATION_BYTES_MAX, 9);
        assert_eq!(Annotation::parse(&bytes), Some(annotation));
        bytes.push(9);
        assert_eq!(Annotation::parse(&bytes), None);
    }
}
