//! Encodes a struct by field name, so that releases can add fields to it.

use std::fmt::Error;

use gossip_protocol::codec;
use serde::de::DeserializeOwned;
use serde::ser::{Impossible, SerializeStruct};
use serde::{Deserialize, Serialize, Serializer};

/// The name and the encoded value of each field of a struct. Any other value is one unnamed field.
///
/// Only the outermost struct can grow: the value of a field is encoded by position. No field may
/// have `skip_serializing_if` or `flatten`, and none may change its type. One value that cannot be
/// decoded, such as an enum variant of a later release, makes the whole struct fail to decode.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Fields(Vec<(String, Vec<u8>)>);

impl Fields {
    pub(super) fn of(value: &impl Serialize) -> Self {
        // `Fields` is its own serializer, which fails for anything but a struct.
        let unnamed = |_| Self(vec![(String::new(), codec::encode(value))]);
        value.serialize(Self::default()).unwrap_or_else(unnamed)
    }

    /// Decodes the value. Unknown fields are skipped, and missing ones take their defaults. Returns
    /// `None` if a field is malformed.
    pub(super) fn decode<T: Default + Serialize + DeserializeOwned>(&self) -> Option<T> {
        // The codec encodes a struct as its fields in order, without names. So build that encoding:
        // for each field of `T`, take the received value, or else the default.
        let mut bytes = Vec::new();
        for (name, default) in &Self::of(&T::default()).0 {
            let received = self.0.iter().find(|(other, _)| other == name);
            let value = received.map_or(default, |(_, value)| value);
            bytes.extend_from_slice(value);
        }
        codec::decode(&bytes).ok()
    }
}

impl SerializeStruct for Fields {
    type Ok = Self;
    type Error = Error;

    fn serialize_field<T: Serialize + ?Sized>(
        &mut self,
        name: &'static str,
        value: &T,
    ) -> Result<(), Error> {
        self.0.push((name.into(), codec::encode(&value)));
        Ok(())
    }

    fn end(self) -> Result<Self, Error> {
        Ok(self)
    }
}

/// Implements methods of [`Serializer`] that fail.
macro_rules! reject {
    ($($method:ident$(<$value:ident>)?($($argument:ty),*) -> $output:ty;)*) => {$(
        fn $method$(<$value: Serialize + ?Sized>)?(self $(, _: $argument)*) -> Result<$output, Error> {
            Err(Error)
        }
    )*};
}

type Never = Impossible<Fields, Error>;

/// Accepts only structs.
impl Serializer for Fields {
    type Ok = Self;
    type Error = Error;
    type SerializeStruct = Self;
    type SerializeSeq = Never;
    type SerializeTuple = Never;
    type SerializeTupleStruct = Never;
    type SerializeTupleVariant = Never;
    type SerializeMap = Never;
    type SerializeStructVariant = Never;

    fn serialize_struct(self, _: &str, _: usize) -> Result<Self, Error> {
        Ok(self)
    }

    reject! {
        serialize_bool(bool) -> Self; serialize_char(char) -> Self;
        serialize_i8(i8) -> Self; serialize_i16(i16) -> Self;
        serialize_i32(i32) -> Self; serialize_i64(i64) -> Self;
        serialize_u8(u8) -> Self; serialize_u16(u16) -> Self;
        serialize_u32(u32) -> Self; serialize_u64(u64) -> Self;
        serialize_f32(f32) -> Self; serialize_f64(f64) -> Self;
        serialize_str(&str) -> Self; serialize_bytes(&[u8]) -> Self;
        serialize_none() -> Self; serialize_some<T>(&T) -> Self;
        serialize_unit() -> Self; serialize_unit_struct(&str) -> Self;
        serialize_unit_variant(&str, u32, &str) -> Self;
        serialize_newtype_struct<T>(&str, &T) -> Self;
        serialize_newtype_variant<T>(&str, u32, &str, &T) -> Self;
        serialize_seq(Option<usize>) -> Never; serialize_map(Option<usize>) -> Never;
        serialize_tuple(usize) -> Never; serialize_tuple_struct(&str, usize) -> Never;
        serialize_tuple_variant(&str, u32, &str, usize) -> Never;
        serialize_struct_variant(&str, u32, &str, usize) -> Never;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
    struct Earlier {
        count: u64,
        name: String,
    }

    #[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
    struct Later {
        name: String,
        added: Option<u32>,
        count: u64,
    }

    #[test]
    fn unknown_fields_are_skipped_and_missing_ones_default() {
        let later = Later { name: "pear".into(), added: Some(1), count: 300 };
        let earlier = Earlier { count: 300, name: "pear".into() };
        assert_eq!(Fields::of(&earlier).decode(), Some(Later { added: None, ..later }));
        let later = Later { name: "pear".into(), added: Some(1), count: 300 };
        assert_eq!(Fields::of(&later).decode(), Some(earlier));
    }

    #[test]
    fn non_struct_values_round_trip() {
        assert_eq!(Fields::of(&vec![1u32, 2]).decode(), Some(vec![1u32, 2]));
    }

    #[test]
    fn a_malformed_field_is_rejected() {
        // The string claims a length of 9, but no bytes follow.
        assert_eq!(Fields(vec![("name".into(), vec![9])]).decode::<Earlier>(), None);
    }
}
