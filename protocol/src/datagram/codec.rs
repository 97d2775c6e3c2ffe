//! Binary encoding for datagrams and the control port. No other module uses bincode directly.
//!
//! Integers are little-endian varints: one byte up to 250, otherwise a marker and 2, 4 or 8 bytes.
//! Decoding is always bounded, because a ten-byte input that claims 2⁶⁰ elements would otherwise
//! abort the process.

use serde::Serialize;
use serde::de::{Deserialize, DeserializeOwned};

use crate::ids::MessageId;

/// The most memory one decoded value may claim: bincode counts elements × their size in memory,
/// which exceeds the encoded size, so this is larger than any frame we accept. The largest value is
/// a control response with a payload of 16 MiB.
const DECODED_BYTES_MAX: usize = 24 << 20;

/// The first byte of a varint whose value follows in 2, 4 or 8 bytes.
const U16_MARKER: u8 = 251;
const U32_MARKER: u8 = 252;
const U64_MARKER: u8 = 253;

const FORMAT: bincode::config::Configuration<
    bincode::config::LittleEndian,
    bincode::config::Varint,
    bincode::config::Limit<DECODED_BYTES_MAX>,
> = bincode::config::standard().with_limit::<DECODED_BYTES_MAX>();

/// The error returned when decoding fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    /// The input is truncated, claims too much memory or is otherwise invalid.
    #[error("malformed input")]
    Malformed,
    /// The input continues after the value.
    #[error("trailing bytes after the value")]
    Trailing,
}

/// Appends the encoding of `value` to `to`.
///
/// # Panics
///
/// Never for the types of this crate: encoding into memory fails only for values that serde
/// cannot describe, such as a sequence of unknown length.
pub fn encode_into<T: Serialize>(value: &T, to: &mut Vec<u8>) {
    bincode::serde::encode_into_std_write(value, to, FORMAT)
        .expect("our types encode into memory without failing");
}

/// Returns the encoding of `value`.
#[must_use]
pub fn encode<T: Serialize>(value: &T) -> Vec<u8> {
    let mut bytes = Vec::new();
    encode_into(value, &mut bytes);
    bytes
}

/// Decodes a value from the start of `bytes`, and returns it with the number of bytes read.
///
/// # Errors
///
/// Returns [`DecodeError::Malformed`] if the input is invalid.
pub fn decode_prefix<'a, T: Deserialize<'a>>(bytes: &'a [u8]) -> Result<(T, usize), DecodeError> {
    bincode::serde::borrow_decode_from_slice(bytes, FORMAT).map_err(|_| DecodeError::Malformed)
}

/// Like [`decode_prefix`] for the node's saved state, which grows with its configured limits.
///
/// Only `bytes` bounds the memory. So `T` must borrow its strings: bincode allocates an owned one at
/// the length that the input claims.
pub(crate) fn decode_saved<'a, T: Deserialize<'a>>(bytes: &'a [u8]) -> Option<(T, usize)> {
    bincode::serde::borrow_decode_from_slice(bytes, FORMAT.with_no_limit()).ok()
}

/// Like [`decode_prefix`] for a `u32`, but faster.
///
/// # Errors
///
/// Returns [`DecodeError::Malformed`] if the input is invalid.
#[inline]
pub fn decode_number(bytes: &[u8]) -> Result<(u32, usize), DecodeError> {
    let mut rest = bytes;
    let number = take_u32(&mut rest).ok_or(DecodeError::Malformed)?;
    Ok((number, bytes.len() - rest.len()))
}

/// Removes a `u64` from the start of `rest`. The `take_*` and `put_*` functions are fast
/// equivalents of serde's encoding, for the fields that every copy of a message has.
#[inline(always)]
pub(crate) fn take_u64(rest: &mut &[u8]) -> Option<u64> {
    let (number, later) = match **rest {
        [byte @ 0..=250, ref later @ ..] => (byte.into(), later),
        [U16_MARKER, a, b, ref later @ ..] => (u16::from_le_bytes([a, b]).into(), later),
        [U32_MARKER, a, b, c, d, ref later @ ..] => {
            (u32::from_le_bytes([a, b, c, d]).into(), later)
        }
        [U64_MARKER, a, b, c, d, e, f, g, h, ref later @ ..] => {
            (u64::from_le_bytes([a, b, c, d, e, f, g, h]), later)
        }
        _ => return None,
    };
    *rest = later;
    Some(number)
}

#[inline(always)]
pub(crate) fn take_u32(rest: &mut &[u8]) -> Option<u32> {
    // As in bincode, the marker of an eight-byte integer is invalid for a `u32`.
    if rest.first() == Some(&U64_MARKER) { None } else { take_u64(rest)?.try_into().ok() }
}

#[inline(always)]
pub(crate) fn take_bytes<'a>(rest: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length = usize::try_from(take_u64(rest)?).ok()?;
    rest.split_off(..length)
}

#[inline(always)]
pub(crate) fn put_u64(number: u64, to: &mut Vec<u8>) {
    let [a, b, c, d, e, f, g, h] = number.to_le_bytes();
    match number {
        0..=250 => to.push(a),
        251..=0xffff => to.extend_from_slice(&[U16_MARKER, a, b]),
        0x1_0000..=0xffff_ffff => to.extend_from_slice(&[U32_MARKER, a, b, c, d]),
        _ => to.extend_from_slice(&[U64_MARKER, a, b, c, d, e, f, g, h]),
    }
}

/// Appends a number in three bytes, even if one would do.
#[inline(always)]
pub(crate) fn put_u16(number: u16, to: &mut Vec<u8>) {
    let [low, high] = number.to_le_bytes();
    to.extend_from_slice(&[U16_MARKER, low, high]);
}

#[inline(always)]
pub(crate) fn put_bytes(bytes: &[u8], to: &mut Vec<u8>) {
    put_u64(bytes.len() as u64, to);
    to.extend_from_slice(bytes);
}

#[inline(always)]
pub(crate) fn put_id(id: MessageId, to: &mut Vec<u8>) {
    put_u64(id.origin.node.0.into(), to);
    put_u64(id.origin.incarnation, to);
    put_u64(id.sequence, to);
}

/// Decodes a value that spans all of `bytes`.
///
/// # Errors
///
/// Fails if the input is invalid or has trailing bytes.
pub fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, DecodeError> {
    let (value, used) =
        bincode::serde::decode_from_slice(bytes, FORMAT).map_err(|_| DecodeError::Malformed)?;
    if used == bytes.len() { Ok(value) } else { Err(DecodeError::Trailing) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::bytes::{as_bytes, from_bytes};

    #[test]
    fn byte_strings_encode_like_sequences() {
        #[derive(Debug, PartialEq, Serialize, serde::Deserialize)]
        struct Payload(
            #[serde(serialize_with = "as_bytes", deserialize_with = "from_bytes")] Vec<u8>,
        );

        for length in [0, 1, 250, 251, 70_000] {
            let bytes: Vec<u8> = (0..=u8::MAX).cycle().take(length).collect();
            let (encoded, payload) = (encode(&bytes), Payload(bytes));
            assert_eq!(encode(&payload), encoded);
            assert_eq!(
                decode::<Payload>(&encoded[..encoded.len() - 1]),
                Err(DecodeError::Malformed)
            );
            assert_eq!(decode(&encoded), Ok(payload));
        }
    }

    #[test]
    fn rejects_huge_length_prefix() {
        let mut claim = vec![U64_MARKER];
        claim.extend_from_slice(&(1u64 << 60).to_le_bytes());
        assert_eq!(decode::<Vec<u64>>(&claim), Err(DecodeError::Malformed));
        assert_eq!(decode::<String>(&claim), Err(DecodeError::Malformed));
        assert_eq!(decode_saved::<Vec<u64>>(&claim), None);
        assert_eq!(decode_saved::<&str>(&claim), None);
    }

    #[test]
    fn rejects_trailing_bytes() {
        let mut bytes = encode(&7u32);
        assert_eq!(decode::<u32>(&bytes), Ok(7));
        bytes.push(0);
        assert_eq!(decode::<u32>(&bytes), Err(DecodeError::Trailing));
    }

    #[test]
    fn one_number_has_several_encodings() {
        // A value has several valid encodings, so messages are identified by id, never by bytes.
        assert_eq!(decode::<u32>(&[7]), Ok(7));
        assert_eq!(decode::<u32>(&[251, 7, 0]), Ok(7));
        assert_eq!(decode::<u32>(&[252, 7, 0, 0, 0]), Ok(7));
        for bytes in [&[7][..], &[251, 7, 0], &[252, 7, 0, 0, 0], &[250, 1], &[251], &[253], &[]] {
            assert_eq!(decode_number(bytes), decode_prefix::<u32>(bytes), "{bytes:?}");
        }
    }
}
