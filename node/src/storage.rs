//! The data directory: a node's identity, messages and read marks on disk.
//!
//! Messages go to the [`history`]. All else is small, and lives in a redb database: the *checkpoint*. A start
//! fills the node's store from the checkpoint and the messages that follow it. This module adds what redb does
//! not provide: a damaged database is refused without a panic, a write or a rollback.
//!
//! Each message has an *index*, which rises by one for each message that the node stores. *Pruning* records
//! that the node has evicted the messages below an index, which are only history from then on. A *read mark*
//! records that a message has been shown to a user. A *retained value* is the current value of a topic, which
//! must outlive the pruning of its message.
//!
//! - [`directory`] locks the directory, checks the format version and makes creation atomic.
//! - [`claim`] keeps other nodes and clusters out.
//! - [`header`] adds a checksum to redb's header, which is the root of its tree of checksums.
//! - [`overlay`] lets redb verify that tree without writing to the file.
//! - [`device`] is redb's access to the file afterwards, and outlives I/O errors.
//! - [`tables`] maps [`Checkpoint`] and [`Contents`] to [`row`]s.
//! - [`migration`] converts format 1.
//! - [`salvage`] repairs a directory that has lost messages.

mod claim;
mod device;
mod directory;
mod error;
mod header;
mod history;
mod identity;
mod migration;
mod overlay;
mod row;
mod salvage;
mod tables;
#[cfg(test)]
pub(crate) mod testing;
#[cfg(test)]
mod tests;
mod volume;

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::Path;
use std::sync::Arc;

use redb::backends::FileBackend;
use redb::{Database, ReadableDatabase, StorageBackend, WriteTransaction};

pub(crate) use self::claim::{Claim, fingerprints};
use self::device::Device;
use self::directory::{Directory, State};
pub use self::error::StorageError;
use self::error::{ErrorCause, is_full};
use self::history::History;
pub(crate) use self::history::{Changes, HistoryReader, Upkeep};
pub(crate) use self::identity::{Identity, SavedTags};
use self::overlay::Overlay;
use self::volume::{Folder, Volume};

/// The size of redb's page cache. It can be small, because commits touch only the ends of each
/// table, and the kernel caches the file anyway.
const CACHE_BYTES: usize = 2 << 20;

/// The limit on the history of a directory that was never given one.
pub(crate) const HISTORY_BYTES_DEFAULT: u64 = 10 << 30;

/// What a start needs from a data directory.
#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub(crate) struct Contents {
    pub(crate) identity: Option<Vec<u8>>,
    /// The record of the evicted messages, from `Node::save_evicted`.
    pub(crate) evicted: Option<Vec<u8>>,
    /// The index of `messages[0]`, or of the next message if there are none.
    pub(crate) first: u64,
    /// Messages with contiguous indexes, each with its read mark.
    pub(crate) messages: Vec<(Vec<u8>, bool)>,
    /// The retained values and other stored messages that were not in the arrival queue at the last pruning, by index.
    pub(crate) retained: BTreeMap<u64, Vec<u8>>,
}

impl Contents {
    /// The index after the last message.
    fn end(&self) -> u64 {
        self.first + self.messages.len() as u64
    }
}

/// Changes to the database, which are applied atomically.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Checkpoint {
    /// Replaces the stored identity.
    pub(crate) identity: Option<Vec<u8>>,
    /// An index and an eviction record, which replace [`Contents::first`] and [`Contents::evicted`]. If the
    /// index is beyond the stored messages, it becomes the index of the next message.
    pub(crate) prune: Option<(u64, Vec<u8>)>,
    /// Indexes to mark as read. Those that earlier batches have not stored are ignored.
    pub(crate) read: Vec<u64>,
    /// Sets entries of [`Contents::retained`], or deletes them with `None`.
    pub(crate) retained: Vec<(u64, Option<Vec<u8>>)>,
}

impl Checkpoint {
    /// Estimates the space that it needs.
    fn bytes(&self) -> usize {
        let evicted = self.prune.as_ref().map(|(_, evicted)| evicted);
        let values = self.retained.iter().filter_map(|(_, value)| value.as_ref());
        self.identity.iter().chain(evicted).chain(values).map(Vec::len).sum()
    }
}

/// The changes of one commit, in the order in which they become durable.
#[derive(Debug, Default)]
pub(crate) struct Batch {
    pub(crate) checkpoint: Checkpoint,
    pub(crate) upkeep: Upkeep,
    /// The index of the first of `messages`, ignored if there are none.
    pub(crate) first: u64,
    /// Packed messages from the node's store, and from other histories.
    pub(crate) messages: Vec<u8>,
    pub(crate) fetched: Vec<u8>,
}

impl Batch {
    /// Estimates the space that it needs.
    fn bytes(&self) -> u64 {
        (self.checkpoint.bytes() + self.messages.len() + self.fetched.len()) as u64
    }
}

/// An open data directory, locked until it is dropped.
#[derive(Debug)]
pub(crate) struct DataDir {
    // Fields are dropped in order: the database closes before the locks are released.
    /// `None` after a failed commit, because redb refuses all work after an I/O error.
    database: Option<Database>,
    history: History,
    volume: Arc<dyn Volume>,
    device: Device,
    directory: Directory,
    /// What the first commit has left to migrate.
    state: State,
    history_bytes_max: u64,
    /// The size of the last checkpoint that failed.
    failed_bytes: usize,
    /// The end index in the database, while the last commit has succeeded.
    recorded_end: Option<u64>,
}

impl DataDir {
    #[cfg(test)]
    pub(crate) fn open(path: &Path) -> Result<(Self, Contents), StorageError> {
        Self::open_for(path, &Claim::default())
    }

    /// Opens and verifies the directory, or creates it if it is missing or empty. No stored data changes
    /// before the first commit, unless the directory has [lost messages](salvage).
    ///
    /// # Errors
    ///
    /// A directory that is locked, corrupt, newer or foreign is left untouched, as is one that
    /// belongs to another node or cluster than that of the `claim`.
    pub(crate) fn open_for(path: &Path, claim: &Claim) -> Result<(Self, Contents), StorageError> {
        let opened = Self::open_with(path, claim, |file| Arc::new(file), |it| Arc::new(it));
        opened.map_err(|cause| cause.at(path))
    }

    /// The implementation of `open_for`. Tests wrap the files to inject faults.
    fn open_with(
        path: &Path,
        claim: &Claim,
        wrap_database: impl FnOnce(FileBackend) -> Arc<dyn StorageBackend>,
        wrap_history: impl FnOnce(Folder) -> Arc<dyn Volume>,
    ) -> Result<(Self, Contents), ErrorCause> {
        let directory = Directory::lock(path)?;
        let state = directory.inspect()?;
        let device =
            Device::lock(wrap_database(FileBackend::new(directory.open_database(state)?)))?;
        let volume = wrap_history(directory.history());

        let (database, history, mut contents) = if state == State::Vacant {
            let history = History::empty(Arc::clone(&volume), 0);
            (create(&directory, &device)?, history, Contents::default())
        } else {
            let (history, contents) = verify(&device, Arc::clone(&volume), state)?;
            if let Some(owner) = contents.identity.as_deref().and_then(Identity::decode) {
                claim.check(&owner)?;
            }
            // The process that created the database may have been killed after renaming the
            // file into place, but before syncing the directory.
            directory.sync()?;
            (open_database(&device)?, history, contents)
        };

        let mut opened = Self {
            database: Some(database),
            history,
            volume,
            device,
            directory,
            state,
            history_bytes_max: 0,
            failed_bytes: 0,
            recorded_end: None,
        };
        opened.limit_history(HISTORY_BYTES_DEFAULT);
        opened.salvage(&mut contents)?;
        Ok((opened, contents))
    }

    pub(crate) fn path(&self) -> &Path {
        self.directory.path()
    }

    /// Sets the size above which commits drop the oldest segments.
    pub(crate) fn limit_history(&mut self, bytes_max: u64) {
        self.history_bytes_max = bytes_max;
        self.history.set_limit(bytes_max);
    }

    /// Logs the size of the history and its limit. Call this after the first commit.
    pub(crate) fn log_history_size(&self) {
        self.history.log_size();
    }

    /// Call this after the first commit.
    pub(crate) fn reader(&self) -> HistoryReader {
        self.history.reader()
    }

    /// Returns what has happened to the history since the last call. The first call returns all that it has.
    pub(crate) fn take_changes(&mut self) -> Changes {
        self.history.take_changes()
    }

    /// Applies `batch`. It is durable when this returns `Ok`.
    ///
    /// # Errors
    ///
    /// After an error a first part of the batch may be stored, and the call can be repeated. A batch that
    /// would skip an index is refused as invalid input.
    pub(crate) fn commit(&mut self, batch: &Batch) -> Result<(), StorageError> {
        let result = self.making_room(batch.bytes(), |directory| directory.try_commit(batch));
        self.recorded_end.take_if(|_| result.is_err());
        result.map_err(|cause| cause.at(self.directory.path()))
    }

    /// Calls `write`, which adds about `bytes`. If the disk is full, drops old history and calls it again.
    fn making_room(
        &mut self,
        bytes: u64,
        write: impl Fn(&mut Self) -> Result<(), ErrorCause>,
    ) -> Result<(), ErrorCause> {
        match write(self) {
            Err(ErrorCause::Io(error)) if is_full(&error) && self.history.free_space(bytes) => {
                write(self)
            }
            result => result,
        }
    }

    fn try_commit(&mut self, batch: &Batch) -> Result<(), ErrorCause> {
        self.migrate()?;
        self.history.repair()?;

        // The checkpoint comes first, because the messages may begin where it prunes.
        if batch.checkpoint != Checkpoint::default() {
            self.write_checkpoint(&batch.checkpoint)?;
        }

        self.history.trim(batch.upkeep, (batch.messages.len() + batch.fetched.len()) as u64)?;
        let newest = self.history.newest_segment();
        self.history.append(batch.first, &batch.messages)?;
        if self.history.newest_segment() != newest {
            // With an end index inside the new segment, a start notices if that file is missing. The
            // messages are saved even if this fails, and the next checkpoint records the index too.
            let _ = self.write_checkpoint(&Checkpoint::default());
        }

        Ok(self.history.append_fetched(&batch.fetched)?)
    }

    fn migrate(&mut self) -> Result<(), ErrorCause> {
        if self.state == State::Old {
            let database = self.take_database()?;
            let database = self.database.insert(database);
            let bytes_max = self.history_bytes_max;
            self.history = migration::copy(&self.directory, database, &self.volume, bytes_max)?;
            self.state = State::Migrated;
        }
        if self.state == State::Migrated {
            let mut database = self.take_database()?;
            migration::clean_up(&self.directory, &mut database)?;
            (self.database, self.state) = (Some(database), State::Complete);
        }
        Ok(())
    }

    fn write_checkpoint(&mut self, checkpoint: &Checkpoint) -> Result<(), ErrorCause> {
        // Reopening after a failure scans the whole file, so first check that space has been
        // freed. Skip the check for a smaller checkpoint, which may fit where the last one did not.
        if self.database.is_none() && checkpoint.bytes() >= self.failed_bytes {
            self.device.check_space()?;
        }

        self.device.forget_failure();
        self.failed_bytes = checkpoint.bytes();
        let database = self.take_database()?;
        transact(&database, |it| tables::apply(it, checkpoint, self.history.end()))?;
        self.database = Some(database);

        checkpoint.prune.iter().for_each(|(below, _)| self.history.on_pruned(*below));
        self.recorded_end = Some(self.history.end());
        Ok(())
    }

    /// Opens the database again after a failure. This needs no [`verify`], because redb's own repair
    /// checks the pages if anything was committed.
    fn take_database(&mut self) -> Result<Database, ErrorCause> {
        if let Some(database) = self.database.take() {
            return Ok(database);
        }
        tracing::debug!(path = %self.directory.path().display(), "reopening the database");
        header::check(self.device.file().as_ref())?;
        open_database(&self.device)
    }
}

impl Drop for DataDir {
    /// Records where the history ends, so that the next start notices if its last messages are missing. Nothing is lost if
    /// this fails.
    fn drop(&mut self) {
        if let Some(end) = self.recorded_end
            && self.history.close().is_ok()
            && end != self.history.end()
        {
            let _ = self.write_checkpoint(&Checkpoint::default());
        }
    }
}

fn create(directory: &Directory, device: &Device) -> Result<Database, ErrorCause> {
    // Discards what an interrupted creation left.
    device.file().set_len(0)?;
    let database = open_database(device)?;
    transact(&database, tables::create)?;
    directory.publish()?;
    // Release 0.2.0 may have begun the creation.
    directory.remove_old_marker()?;
    Ok(database)
}

/// Checks every page that the last commit refers to and reads the contents, without writing. Their messages
/// may have holes.
fn verify(
    device: &Device,
    volume: Arc<dyn Volume>,
    state: State,
) -> Result<(History, Contents), ErrorCause> {
    header::check(device.file().as_ref())?;
    let database = Database::builder()
        .set_cache_size(CACHE_BYTES)
        .set_check_integrity_on_open(true)
        .create_with_backend(Overlay::new(Arc::clone(device.file()))?)?;
    let transaction = database.begin_read()?;
    let bounds = tables::bounds(&transaction)?;

    let (history, messages) = match state {
        State::Old => (History::empty(volume, bounds.start), tables::load_messages(&transaction)?),
        _ => History::open(volume, bounds).map_err(|cause| match cause {
            ErrorCause::Io(error) if error.kind() == ErrorKind::NotFound => {
                ErrorCause::corrupt(format!("{} is missing", directory::HISTORY))
            }
            cause => cause,
        })?,
    };
    Ok((history, tables::load(&transaction, messages)?))
}

fn open_database(device: &Device) -> Result<Database, ErrorCause> {
    // Opening writes the file's length into the header. If `check_space` or a killed process has grown
    // the file without a sync, a power failure could then make it look truncated.
    device.file().sync_data()?;
    Ok(Database::builder().set_cache_size(CACHE_BYTES).create_with_backend(device.backend())?)
}

fn transact(
    database: &Database,
    change: impl FnOnce(&WriteTransaction) -> Result<(), ErrorCause>,
) -> Result<(), ErrorCause> {
    let mut transaction = database.begin_write()?;
    // Two-phase commit costs a second fsync. Without it, damage to the last commit cannot be
    // distinguished from a crash during that commit, and redb would silently roll it back.
    transaction.set_two_phase_commit(true);
    change(&transaction)?;
    Ok(transaction.commit()?)
}
