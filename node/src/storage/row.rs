//! The encoding of table rows: each row has a checksum, and may hold several messages.
//!
//! redb's checksums are verified only at startup. If a page is damaged later, redb may copy its
//! rows to a new page under a valid checksum, so each row carries its own checksum. A row is a
//! *body* followed by that checksum.

use redb::{ReadableTable, Table};

use super::error::ErrorCause;

const CHECKSUM_BYTES: usize = 16;
const LENGTH_BYTES: usize = size_of::<u32>();
/// The size up to which messages share a row. redb rounds pages up to a power of two, so this
/// leaves room for the checksum and the page header.
const PACKED_BYTES_MAX: usize = (16 << 10) - 64;

pub(super) type Rows<'txn> = Table<'txn, u64, &'static [u8]>;

/// Stores `body` under `key`, followed by a checksum of both.
pub(super) fn put(table: &mut Rows<'_>, key: u64, mut body: Vec<u8>) -> Result<(), ErrorCause> {
    let checksum = checksum(key, &body);
    body.extend_from_slice(&checksum[..CHECKSUM_BYTES]);
    table.insert(key, body.as_slice())?;
    Ok(())
}

/// Returns the verified body that is stored under `key`.
pub(super) fn get(
    table: &impl ReadableTable<u64, &'static [u8]>,
    key: u64,
) -> Result<Option<Vec<u8>>, ErrorCause> {
    table.get(key)?.map(|row| Ok(body(key, row.value())?.to_vec())).transpose()
}

/// Verifies and strips the checksum.
pub(super) fn body(key: u64, row: &[u8]) -> Result<&[u8], ErrorCause> {
    match row.split_last_chunk::<CHECKSUM_BYTES>() {
        Some((body, stored)) if checksum(key, body).starts_with(stored) => Ok(body),
        _ => Err(ErrorCause::corrupt("a record fails its checksum")),
    }
}

fn checksum(key: u64, body: &[u8]) -> [u8; blake3::KEY_LEN] {
    // Use the row key as the hash key rather than as a prefix, so that the body stays aligned to
    // the chunks that BLAKE3 hashes in parallel.
    let mut hash_key = [0; blake3::KEY_LEN];
    hash_key[..size_of::<u64>()].copy_from_slice(&key.to_le_bytes());
    blake3::keyed_hash(&hash_key, body).into()
}

/// Moves as many messages as fit, and at least one, from the front of `messages` into a body. Each
/// is preceded by its length, a little-endian `u32`.
pub(super) fn pack(messages: &mut &[impl AsRef<[u8]>]) -> Result<Vec<u8>, ErrorCause> {
    let mut count = 0;
    let mut bytes = 0;
    for message in *messages {
        let with_message = bytes + LENGTH_BYTES + message.as_ref().len();
        if count > 0 && with_message > PACKED_BYTES_MAX {
            break;
        }
        count += 1;
        bytes = with_message;
    }

    let mut body = Vec::with_capacity(bytes + CHECKSUM_BYTES);
    for message in &messages[..count] {
        let len = u32::try_from(message.as_ref().len());
        body.extend(len.map_err(|_| ErrorCause::invalid("a message exceeds 4 GiB"))?.to_le_bytes());
        body.extend_from_slice(message.as_ref());
    }

    *messages = &messages[count..];
    Ok(body)
}

/// Splits a body that [`pack`] produced into its messages.
pub(super) fn unpack(mut body: &[u8]) -> Result<Vec<&[u8]>, ErrorCause> {
    let mut messages = Vec::new();
    while !body.is_empty() {
        let (message, rest) = body
            .split_first_chunk::<LENGTH_BYTES>()
            .and_then(|(len, rest)| rest.split_at_checked(u32::from_le_bytes(*len) as usize))
            .ok_or_else(|| ErrorCause::corrupt("a message is truncated"))?;
        messages.push(message);
        body = rest;
    }
    Ok(messages)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_checksum_covers_key_and_body() {
        let mut row = [b"body", &checksum(7, b"body")[..CHECKSUM_BYTES]].concat();
        assert_eq!(body(7, &row).unwrap(), b"body");
        assert!(body(8, &row).is_err());
        assert!(body(7, &row[..3]).is_err());
        row[0] ^= 1;
        assert!(body(7, &row).is_err());
    }

    #[test]
    fn a_large_message_has_a_row_of_its_own() {
        let messages = [b"a".to_vec(), Vec::new(), vec![1; PACKED_BYTES_MAX], b"b".to_vec()];
        let mut rest = messages.as_slice();
        // The first row has the two short messages, of lengths 1 and 0.
        assert_eq!(pack(&mut rest).unwrap(), b"\x01\0\0\0a\0\0\0\0");
        assert_eq!(unpack(&pack(&mut rest).unwrap()).unwrap(), [&messages[2]]);
        assert_eq!(rest, [b"b"]);
        // This body announces two bytes, but has only one.
        assert!(unpack(b"\x02\0\0\0a").is_err());
    }
}
