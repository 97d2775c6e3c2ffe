//! A checksum for redb's file header, and the checks that must precede redb's own.
//!
//! redb keeps a tree of checksums over its pages, but none over the layout fields or the bit that
//! selects the current commit. Damage to that bit makes it roll back silently. So every header is
//! written together with a *seal*, a BLAKE3 hash in the unused bytes after it. Both lie in the
//! first sector, which the disk writes atomically.
//!
//! The offsets are those of redb's file format 3, from its `page_store/header.rs`. After the header's
//! page, the file is divided into *regions*, each with header pages and data pages. Only the last
//! region may be partial.

use redb::StorageBackend;

use super::error::ErrorCause;

pub(super) const PAGE_BYTES: u64 = 4096;
pub(super) const HEADER_BYTES: usize = 320;
pub(super) const SEALED_BYTES: usize = HEADER_BYTES + blake3::OUT_LEN;

const MAGIC: &[u8] = b"redb\x1a\n\xa9\r\n";
const REGION_HEADER_PAGES_OFFSET: usize = 16;
const REGION_DATA_PAGES_OFFSET: usize = 20;
const FULL_REGIONS_OFFSET: usize = 24;
const TRAILING_PAGES_OFFSET: usize = 28;

/// Appends the seal to a header.
pub(super) fn seal(header: &[u8; HEADER_BYTES]) -> [u8; SEALED_BYTES] {
    let mut sealed = [0; SEALED_BYTES];
    sealed[..HEADER_BYTES].copy_from_slice(header);
    sealed[HEADER_BYTES..].copy_from_slice(&hash(header));
    sealed
}

pub(super) fn is_sealed(start: &[u8; SEALED_BYTES]) -> bool {
    start[HEADER_BYTES..] == hash(&start[..HEADER_BYTES])
}

fn hash(header: &[u8]) -> [u8; blake3::OUT_LEN] {
    blake3::derive_key("gossip data directory header", header)
}

/// Checks that the file's header is intact and matches the file's length.
pub(super) fn check(file: &dyn StorageBackend) -> Result<(), ErrorCause> {
    let file_bytes = file.len()?;
    if file_bytes < PAGE_BYTES {
        return Err(ErrorCause::corrupt("the database file is empty or truncated"));
    }

    let mut start = [0; SEALED_BYTES];
    file.read(0, &mut start)?;
    // A redb file with no seal at all was written by another program.
    if start.starts_with(MAGIC) && start[HEADER_BYTES..] == [0; blake3::OUT_LEN] {
        return Err(ErrorCause::Foreign);
    }
    if !is_sealed(&start) {
        return Err(ErrorCause::corrupt("the database header fails its checksum"));
    }

    // A longer file is normal after a crash, because the file grows before the header is updated.
    if u128::from(file_bytes / PAGE_BYTES) < pages(&start) || file_bytes % PAGE_BYTES != 0 {
        return Err(ErrorCause::corrupt("the database file has the wrong length"));
    }
    Ok(())
}

/// The length of the file in pages according to the header, including the header's own page.
fn pages(header: &[u8; SEALED_BYTES]) -> u128 {
    let field =
        |offset: usize| u128::from(u32::from_le_bytes([0, 1, 2, 3].map(|i| header[offset + i])));
    let region_pages = |data_pages| match data_pages {
        0 => 0,
        _ => field(REGION_HEADER_PAGES_OFFSET) + data_pages,
    };
    1 + field(FULL_REGIONS_OFFSET) * region_pages(field(REGION_DATA_PAGES_OFFSET))
        + region_pages(field(TRAILING_PAGES_OFFSET))
}
