//! The data directory: a node's identity, stored messages and read marks on disk.
//!
//! Records are opaque bytes here. They live in one redb database, and this module adds what redb
//! does not provide: a damaged file is refused without a panic, a write or a rollback.
//!
//! Each message has an *index*, which rises by one for each message that the node stores. *Pruning*
//! deletes the messages below an index, after the node has evicted them. A *read mark* records that
//! a message has been shown to a user. A *retained value* is the current value of a topic, which
//! must outlive the pruning of its message.
//!
//! - [`directory`] locks the directory, checks the format version and makes creation atomic.
//! - [`claim`] keeps other nodes and clusters out.
//! - [`header`] adds a checksum to redb's header, which is the root of its tree of checksums.
//! - [`overlay`] lets redb verify that tree without writing to the file.
//! - [`device`] is redb's access to the file afterwards, and outlives I/O errors.
//! - [`tables`] maps [`Batch`] and [`Contents`] to [`row`]s.

mod claim;
mod device;
mod directory;
mod error;
mod header;
mod identity;
mod overlay;
mod row;
mod tables;
#[cfg(test)]
pub(crate) mod testing;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use redb::backends::FileBackend;
use redb::{Database, ReadableDatabase, StorageBackend, WriteTransaction};

pub(crate) use self::claim::{Claim, fingerprints};
use self::device::Device;
use self::directory::{Directory, State};
use self::error::ErrorCause;
pub use self::error::StorageError;
pub(crate) use self::identity::{Identity, SavedTags};
use self::overlay::Overlay;

/// The size of redb's page cache. It can be small, because commits touch only the ends of each
/// table, and the kernel caches the file anyway.
const CACHE_BYTES: usize = 2 << 20;

/// Everything that a data directory holds.
#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub(crate) struct Contents {
    pub(crate) identity: Option<Vec<u8>>,
    /// The record of the evicted messages, from `Node::save_evicted`.
    pub(crate) evicted: Option<Vec<u8>>,
    /// The index of `messages[0]`, or of the next message if there are none.
    pub(crate) first: u64,
    /// Messages with contiguous indexes, each with its read mark.
    pub(crate) messages: Vec<(Vec<u8>, bool)>,
    /// The retained values and other stored messages that were not in the log at the last pruning, by index.
    pub(crate) retained: BTreeMap<u64, Vec<u8>>,
}

/// The changes of one transaction, applied in the order of the fields.
#[derive(Debug, Default)]
pub(crate) struct Batch {
    /// Replaces the stored identity.
    pub(crate) identity: Option<Vec<u8>>,
    /// An index and an eviction record. Messages and marks below the index are deleted, and the
    /// record replaces [`Contents::evicted`]. If the index is beyond the stored messages, it
    /// becomes the index of the next message.
    pub(crate) prune: Option<(u64, Vec<u8>)>,
    /// The index of `messages[0]`, ignored if there are none.
    ///
    /// It is normally the end of the stored messages. It is lower if a commit that reported
    /// failure did reach the disk: `messages` then replaces all messages and marks from here on.
    pub(crate) first: u64,
    pub(crate) messages: Vec<Vec<u8>>,
    /// Indexes to mark as read. Those that are not stored are ignored.
    pub(crate) read: Vec<u64>,
    /// Sets entries of [`Contents::retained`], or deletes them with `None`.
    pub(crate) retained: Vec<(u64, Option<Vec<u8>>)>,
}

impl Batch {
    /// Estimates the space that the batch needs.
    fn bytes(&self) -> usize {
        let evicted = self.prune.as_ref().map(|(_, evicted)| evicted);
        let values = self.retained.iter().filter_map(|(_, value)| value.as_ref());
        self.messages.iter().chain(&self.identity).chain(evicted).chain(values).map(Vec::len).sum()
    }
}

/// An open data directory, locked until it is dropped.
#[derive(Debug)]
pub(crate) struct DataDir {
    // Fields are dropped in order: the database closes before the locks are released.
    /// `None` after a failed commit, because redb refuses all work after an I/O error.
    database: Option<Database>,
    device: Device,
    directory: Directory,
    /// The size of the last batch that failed.
    failed_bytes: usize,
}

impl DataDir {
    #[cfg(test)]
    pub(crate) fn open(path: &Path) -> Result<(Self, Contents), StorageError> {
        Self::open_with(path, |file| Arc::new(file))
    }

    /// Opens and verifies the directory, or creates it if it is missing or empty.
    ///
    /// # Errors
    ///
    /// A directory that is locked, corrupt, newer or foreign is left untouched, as is one that
    /// belongs to another node or cluster than that of the `claim`.
    pub(crate) fn open_for(path: &Path, claim: &Claim) -> Result<(Self, Contents), StorageError> {
        Self::open_checked(path, claim, |file| Arc::new(file))
    }

    /// Like [`open`](Self::open), but tests can `wrap` the database file to inject faults.
    #[cfg(test)]
    fn open_with(
        path: &Path,
        wrap: impl FnOnce(FileBackend) -> Arc<dyn StorageBackend>,
    ) -> Result<(Self, Contents), StorageError> {
        Self::open_checked(path, &Claim::default(), wrap)
    }

    /// The implementation of `open_for`. `wrap` turns the database file into redb's backend.
    fn open_checked(
        path: &Path,
        claim: &Claim,
        wrap: impl FnOnce(FileBackend) -> Arc<dyn StorageBackend>,
    ) -> Result<(Self, Contents), StorageError> {
        let open = || {
            let directory = Directory::lock(path)?;
            let state = directory.inspect()?;
            let device = Device::lock(wrap(FileBackend::new(directory.open_database(state)?)))?;

            let (database, contents) = match state {
                State::Vacant => (create(&directory, &device)?, Contents::default()),
                State::Complete => {
                    let contents = verify(&device)?;
                    if let Some(owner) = contents.identity.as_deref().and_then(Identity::decode) {
                        claim.check(&owner)?;
                    }
                    // The process that created the database may have been killed after renaming the
                    // file into place, but before syncing the directory.
                    directory.sync()?;
                    (open_database(&device)?, contents)
                }
            };

            let database = Some(database);
            Ok((Self { database, device, directory, failed_bytes: 0 }, contents))
        };
        open().map_err(|cause: ErrorCause| cause.at(path))
    }

    pub(crate) fn path(&self) -> &Path {
        self.directory.path()
    }

    /// Applies `batch` atomically. It is durable when this returns `Ok`.
    ///
    /// # Errors
    ///
    /// After an error the batch is stored either completely or not at all, and the call can be
    /// repeated. A batch that would skip an index is refused as invalid input.
    pub(crate) fn commit(&mut self, batch: &Batch) -> Result<(), StorageError> {
        self.try_commit(batch).map_err(|cause| cause.at(self.directory.path()))
    }

    fn try_commit(&mut self, batch: &Batch) -> Result<(), ErrorCause> {
        // Reopening after a failure scans the whole file, so first check that space has been
        // freed. Skip the check for a smaller batch, which may fit where the last one did not.
        if self.database.is_none() && batch.bytes() >= self.failed_bytes {
            self.device.check_space()?;
        }

        self.device.forget_failure();
        let database = self.database.take().map_or_else(|| self.reopen(), Ok);
        let result = database.and_then(|database| {
            transact(&database, |transaction| tables::apply(transaction, batch))?;
            self.database = Some(database);
            Ok(())
        });
        result.inspect_err(|_| self.failed_bytes = batch.bytes())
    }

    /// Opens the database again after a failure. This needs no [`verify`], because redb's own repair
    /// checks the pages if anything was committed.
    fn reopen(&self) -> Result<Database, ErrorCause> {
        tracing::debug!(path = %self.directory.path().display(), "reopening the database");
        header::check(self.device.file().as_ref())?;
        open_database(&self.device)
    }
}

fn create(directory: &Directory, device: &Device) -> Result<Database, ErrorCause> {
    // Discards what an interrupted creation left.
    device.file().set_len(0)?;
    let database = open_database(device)?;
    transact(&database, tables::create)?;
    directory.publish()?;
    Ok(database)
}

/// Checks every page that the last commit refers to and reads the contents, without writing.
fn verify(device: &Device) -> Result<Contents, ErrorCause> {
    header::check(device.file().as_ref())?;
    let database = Database::builder()
        .set_cache_size(CACHE_BYTES)
        .set_check_integrity_on_open(true)
        .create_with_backend(Overlay::new(Arc::clone(device.file()))?)?;
    tables::load(&database.begin_read()?)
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
