//! Converts a directory of format 1, which has its messages in the database.
//!
//! The messages are copied to an empty archive, which is synced. Then the marker of format 2 is added, and the
//! old table and marker are removed. A start after a crash repeats the copy if the new marker is missing, and
//! the removal otherwise.

use std::io::{self, ErrorKind};
use std::sync::Arc;

use gossip_protocol::archive::pack;
use redb::{CompactionMode, Database, ReadableDatabase};

use super::archive::Archive;
use super::directory::Directory;
use super::error::ErrorCause;
use super::volume::Volume;
use super::{tables, transact};

/// What the migration needs besides the copy: indexes, and pages of the database.
const SPARE_BYTES: u64 = 1 << 20;

/// Copies the messages, and returns the archive. Without room for them, it changes nothing.
pub(super) fn copy(
    directory: &Directory,
    database: &Database,
    volume: &Arc<dyn Volume>,
    bytes_max: u64,
) -> Result<Archive, ErrorCause> {
    let transaction = database.begin_read()?;
    let first = tables::bounds(&transaction)?.start;
    let mut packed = Vec::new();
    for message in tables::load_messages(&transaction)? {
        pack(&mut packed, |to| to.extend_from_slice(&message));
    }

    // An earlier attempt may have left files, and release 0.2.0 may have run since.
    directory.clear_archive()?;
    if directory.free_bytes()? < packed.len() as u64 + SPARE_BYTES {
        return Err(io::Error::from(ErrorKind::StorageFull).into());
    }

    directory.create_archive()?;
    let mut archive = Archive::empty(Arc::clone(volume), first);
    archive.set_limit(bytes_max);
    archive.append(first, &packed)?;
    archive.close()?;
    directory.add_marker()?;
    Ok(archive)
}

/// Removes what is left of format 1.
pub(super) fn clean_up(directory: &Directory, database: &mut Database) -> Result<(), ErrorCause> {
    transact(database, tables::remove_messages)?;
    database.compact(CompactionMode::Balanced)?;
    Ok(directory.remove_old_marker()?)
}
