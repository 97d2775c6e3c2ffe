//! Serde helpers that copy a payload in one call instead of byte by byte.

use serde::de::{Deserializer, SeqAccess, Visitor};

/// Serialises a byte slice in one call. In bincode and JSON the result is the same as
/// with serde's default, which writes each byte separately.
pub(crate) fn as_bytes<S: serde::Serializer>(bytes: &[u8], to: S) -> Result<S::Ok, S::Error> {
    to.serialize_bytes(bytes)
}

/// Deserialises what [`as_bytes`] wrote. Also accepts a sequence of numbers, which is how formats
/// without byte strings, such as JSON, represent it.
pub(crate) fn from_bytes<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<u8>, D::Error> {
    struct Bytes;

    impl<'de> Visitor<'de> for Bytes {
        type Value = Vec<u8>;

        fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
            f.write_str("bytes")
        }

        fn visit_bytes<E>(self, bytes: &[u8]) -> Result<Vec<u8>, E> {
            Ok(bytes.to_vec())
        }

        fn visit_byte_buf<E>(self, bytes: Vec<u8>) -> Result<Vec<u8>, E> {
            Ok(bytes)
        }

        fn visit_seq<A: SeqAccess<'de>>(self, mut bytes: A) -> Result<Vec<u8>, A::Error> {
            std::iter::from_fn(|| bytes.next_element().transpose()).collect()
        }
    }

    from.deserialize_byte_buf(Bytes)
}
