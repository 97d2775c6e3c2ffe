//! The encoding of table rows: each row has a checksum.
//!
//! redb's checksums are verified only at startup. If a page is damaged later, redb may copy its
//! rows to a new page under a valid checksum, so each row carries its own checksum. A row is a
//! *body* followed by that checksum.

use redb::{ReadableTable, Table};

use super::error::ErrorCause;

const CHECKSUM_BYTES: usize = 16;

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
}
