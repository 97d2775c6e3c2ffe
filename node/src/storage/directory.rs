//! The files of a data directory: the lock, the format marker and atomic creation.
//!
//! The *marker* is an empty file whose name contains the format version.
//!
//! Creation builds the database as [`DRAFT_DATABASE`], adds the marker and renames the draft to
//! [`DATABASE`]. Data is committed only after the rename, so a draft can safely be discarded. The
//! marker is added only once the draft exists, so a marker with neither file means data loss.

use std::fs::{self, DirBuilder, File, OpenOptions, Permissions, TryLockError};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{DirBuilderExt, FileExt, OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};

use super::error::ErrorCause;
use super::header;
use super::volume::{FILE_MODE, Folder, Volume, ignoring};

const VERSION: u32 = 2;
/// The name of the format marker, up to the version. The marker is an empty file, so it cannot be
/// half written, and a flipped bit in a file cannot pass for a newer format.
const MARKER_PREFIX: &str = "gossip-format-";
pub(super) const DATABASE: &str = "gossip.redb";
pub(super) const DRAFT_DATABASE: &str = "gossip.redb.new";
/// The directory of the [history](super::history).
pub(super) const HISTORY: &str = "log";

const DIRECTORY_MODE: u32 = 0o700;

/// What an acceptable directory holds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum State {
    /// Nothing, or the remains of an interrupted creation.
    Vacant,
    /// Format 1, which needs a [migration](super::migration).
    Old,
    /// Format 2, and the remains of format 1.
    Migrated,
    /// A marker, a database and a history.
    Complete,
}

/// A directory under an exclusive lock.
#[derive(Debug)]
pub(super) struct Directory {
    path: PathBuf,
    /// The lock is on the directory itself, because creating a lock file would modify a directory
    /// that may belong to another program.
    handle: File,
}

impl Directory {
    /// Locks the directory, after creating it if it is missing.
    pub(super) fn lock(path: &Path) -> Result<Self, ErrorCause> {
        match DirBuilder::new().recursive(true).mode(DIRECTORY_MODE).create(path) {
            Err(error) if error.kind() == ErrorKind::AlreadyExists => {
                // The path exists, but is not a directory.
                return Err(ErrorCause::Foreign);
            }
            result => result?,
        }
        let handle = File::open(path)?;
        match handle.try_lock() {
            Ok(()) => Ok(Self { path: path.to_owned(), handle }),
            Err(TryLockError::WouldBlock) => Err(ErrorCause::Locked),
            Err(TryLockError::Error(error)) => Err(error.into()),
        }
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// Classifies the directory by its entries. A newer format is reported before any other
    /// problem.
    pub(super) fn inspect(&self) -> Result<State, ErrorCause> {
        let mut version = None;
        let mut has_old_marker = false;
        let mut has_database = false;
        let mut has_draft = false;
        let mut has_others = false;
        for entry in fs::read_dir(&self.path)? {
            let entry = entry?;
            match entry.file_name().to_str() {
                // The root of a freshly formatted volume has this entry, and still counts as empty.
                Some("lost+found") => {}
                Some(DATABASE) if entry.path().is_file() => has_database = true,
                // Require a regular file: a draft is overwritten, which would destroy a symbolic
                // link's target.
                Some(DRAFT_DATABASE) if entry.file_type()?.is_file() => has_draft = true,
                name => match name.and_then(marker_version) {
                    Some(found) => {
                        version = version.max(Some(found));
                        has_old_marker |= found < VERSION;
                    }
                    None => has_others = true,
                },
            }
        }

        match version {
            Some(version) if version > VERSION => Err(ErrorCause::Newer(version)),
            Some(..VERSION) if has_database => Ok(State::Old),
            Some(_) if has_database && has_old_marker => Ok(State::Migrated),
            Some(_) if has_database => Ok(State::Complete),
            Some(_) if has_draft => Ok(State::Vacant),
            Some(_) => Err(ErrorCause::corrupt(format!("{DATABASE} is missing"))),
            None if has_database && self.database_is_ours()? => {
                Err(ErrorCause::corrupt(format!("{MARKER_PREFIX}{VERSION} is missing")))
            }
            None if has_database || has_others => Err(ErrorCause::Foreign),
            None => Ok(State::Vacant),
        }
    }

    /// Whether the database's header has the checksum that only this crate writes.
    fn database_is_ours(&self) -> io::Result<bool> {
        let mut start = [0; header::SEALED_BYTES];
        match File::open(self.path.join(DATABASE))?.read_exact_at(&mut start, 0) {
            Err(error) if error.kind() == ErrorKind::UnexpectedEof => Ok(false),
            result => result.map(|()| header::is_sealed(&start)),
        }
    }

    /// Opens the database file, or the draft in a vacant directory.
    pub(super) fn open_database(&self, state: State) -> io::Result<File> {
        match state {
            State::Vacant => self.create_file(DRAFT_DATABASE),
            _ => File::options().read(true).write(true).open(self.path.join(DATABASE)),
        }
    }

    /// Turns the finished draft into the database. Each step is durable before the next.
    pub(super) fn publish(&self) -> io::Result<()> {
        // This may fail on a mounted volume that belongs to another user. That is harmless, because
        // the files have private permissions of their own.
        if let Err(error) = self.handle.set_permissions(Permissions::from_mode(DIRECTORY_MODE)) {
            tracing::debug!(%error, "cannot make the data directory private");
        }
        self.sync_ancestors()?;
        self.add_marker()?;
        self.create_history()?;
        fs::rename(self.path.join(DRAFT_DATABASE), self.path.join(DATABASE))?;
        self.sync()
    }

    /// Marks the directory as having this format, after all its entries so far.
    pub(super) fn add_marker(&self) -> io::Result<()> {
        self.sync()?;
        self.create_file(&format!("{MARKER_PREFIX}{VERSION}"))?.sync_all()?;
        self.sync()
    }

    pub(super) fn remove_old_marker(&self) -> io::Result<()> {
        ignoring(ErrorKind::NotFound, fs::remove_file(self.path.join(format!("{MARKER_PREFIX}1"))))
    }

    pub(super) fn history(&self) -> Folder {
        Folder(self.path.join(HISTORY))
    }

    pub(super) fn create_history(&self) -> io::Result<()> {
        DirBuilder::new().recursive(true).mode(DIRECTORY_MODE).create(self.history().0)?;
        self.sync()
    }

    /// Removes the history's files, and nothing else that someone keeps in its directory.
    pub(super) fn clear_history(&self) -> io::Result<()> {
        let history = self.history();
        let remove = |(name, _): (String, u64)| match super::history::is_own_file(&name) {
            true => history.remove(&name),
            false => Ok(()),
        };
        let removed = history.list().and_then(|files| files.into_iter().try_for_each(remove));
        ignoring(ErrorKind::NotFound, removed.and_then(|()| history.sync()))
    }

    pub(super) fn free_bytes(&self) -> io::Result<u64> {
        Ok(Folder(self.path.clone()).space()?.free)
    }

    /// Makes the directory's entries durable.
    pub(super) fn sync(&self) -> io::Result<()> {
        self.handle.sync_all()
    }

    /// Syncs all ancestors, because this attempt or one that was killed may have created any of
    /// them.
    fn sync_ancestors(&self) -> io::Result<()> {
        use ErrorKind::{InvalidInput, PermissionDenied, ReadOnlyFilesystem};
        for ancestor in fs::canonicalize(&self.path)?.ancestors().skip(1) {
            match File::open(ancestor).and_then(|handle| handle.sync_all()) {
                // An ancestor that fails like this was not created by us, so it needs no sync.
                Err(error)
                    if matches!(
                        error.kind(),
                        InvalidInput | PermissionDenied | ReadOnlyFilesystem
                    ) => {}
                result => result?,
            }
        }
        Ok(())
    }

    fn create_file(&self, name: &str) -> io::Result<File> {
        let mut options = OpenOptions::new();
        options.read(true).write(true).create(true).truncate(false).mode(FILE_MODE);
        options.open(self.path.join(name))
    }
}

impl Drop for Directory {
    fn drop(&mut self) {
        // Unlock explicitly. Closing would not release the lock while a forked child that has yet
        // to exec shares the descriptor.
        let _ = self.handle.unlock();
    }
}

fn marker_version(name: &str) -> Option<u32> {
    name.strip_prefix(MARKER_PREFIX)?.parse().ok().filter(|&version| version > 0)
}
