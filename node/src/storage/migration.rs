//! Converts a directory of format 1, which has its messages in the database.
//!
//! The messages are copied to an empty history, which is synced. Then the marker of format 2 is added, and the
//! old table and marker are removed. A start after a crash repeats the copy if the new marker is missing, and
//! the removal otherwise.

use std::io::{self, ErrorKind};
use std::sync::Arc;

use redb::{CompactionMode, Database, ReadableDatabase};

use super::directory::Directory;
use super::error::ErrorCause;
use super::history::{BulkWriter, History};
use super::volume::Volume;
use super::{tables, transact};

/// What the migration needs besides the copy: indexes, and pages of the database.
const SPARE_BYTES: u64 = 1 << 20;

/// Copies the messages, and returns the history. Without room for them, it changes nothing.
pub(super) fn copy(
    directory: &Directory,
    database: &Database,
    volume: &Arc<dyn Volume>,
    bytes_max: u64,
) -> Result<History, ErrorCause> {
    let transaction = database.begin_read()?;
    let first = tables::bounds(&transaction)?.start;
    let mut bytes = 0;
    tables::visit_messages(&transaction, |_, message| {
        bytes += (size_of::<u32>() + message.len()) as u64;
        Ok(())
    })?;

    // An earlier attempt may have left files, and release 0.2.0 may have run since.
    directory.clear_history()?;
    if directory.free_bytes()? < bytes + SPARE_BYTES {
        return Err(io::Error::from(ErrorKind::StorageFull).into());
    }

    directory.create_history()?;
    let mut history = History::empty(Arc::clone(volume), first);
    history.set_limit(bytes_max);
    let mut writer = BulkWriter::new(&mut history, first);
    tables::visit_messages(&transaction, |_, message| writer.push(message))?;
    writer.flush()?;

    history.close()?;
    directory.add_marker()?;
    Ok(history)
}

/// Removes what is left of format 1.
pub(super) fn clean_up(directory: &Directory, database: &mut Database) -> Result<(), ErrorCause> {
    transact(database, tables::remove_messages)?;
    database.compact(CompactionMode::Balanced)?;
    Ok(directory.remove_old_marker()?)
}
