//! The database file as redb writes to it.
//!
//! A [`Device`] outlives the databases that are opened on it, so the file stays locked while redb
//! is closed after an I/O error.

use std::io;
use std::ops::Bound::Unbounded;
use std::sync::Arc;

use crossbeam_channel::{Receiver, Sender, bounded};
use redb::{BackendError, StorageBackend};

use super::error::{ErrorCause, is_full};
use super::header;

/// An open, locked database file.
#[derive(Debug)]
pub(super) struct Device {
    backend: Backend,
    /// Holds the first operation that ran out of space since the last commit began.
    no_space: Receiver<NoSpace>,
}

/// Adds a checksum to each header that redb writes, and records where space ran out.
#[derive(Debug, Clone)]
struct Backend {
    file: Arc<dyn StorageBackend>,
    no_space: Sender<NoSpace>,
}

/// An operation that failed for lack of space.
#[derive(Debug, Clone, Copy)]
enum NoSpace {
    /// A write whose last byte was at this offset.
    Write { last_offset: u64 },
    /// Growing the file to this length.
    Grow { len: u64 },
}

impl Device {
    /// Locks the file. Unlike the directory's lock, this one also holds between the clients of NFS.
    pub(super) fn lock(file: Arc<dyn StorageBackend>) -> Result<Self, ErrorCause> {
        match file.try_lock_range(Unbounded, Unbounded) {
            Ok(true) | Err(BackendError::Unsupported) => {}
            Ok(false) => return Err(ErrorCause::Locked),
            Err(error) => return Err(error.into()),
        }
        let (sender, no_space) = bounded(1);
        Ok(Self { backend: Backend { file, no_space: sender }, no_space })
    }

    pub(super) fn file(&self) -> &Arc<dyn StorageBackend> {
        &self.backend.file
    }

    /// Returns the backend for a new database handle. The previous one must have been dropped.
    pub(super) fn backend(&self) -> impl StorageBackend {
        self.backend.clone()
    }

    /// Call this before each commit. redb ignores some failed writes, so an earlier one that succeeded
    /// may have left a record, too.
    pub(super) fn forget_failure(&self) {
        let _ = self.no_space.try_recv();
    }

    /// Retries the operation that ran out of space, and fails if there is still none. No stored
    /// data changes.
    pub(super) fn check_space(&self) -> Result<(), BackendError> {
        let Ok(no_space) = self.no_space.try_recv() else { return Ok(()) };
        // Put the record back: it is needed until the next commit begins.
        let _ = self.backend.no_space.try_send(no_space);
        match no_space {
            NoSpace::Grow { len } => self.backend.set_len(len),
            // redb has shrunk the file again.
            NoSpace::Write { last_offset } if last_offset >= self.backend.file.len()? => Ok(()),
            // The file is sparse, so rewriting a byte allocates its block.
            NoSpace::Write { last_offset } => {
                let mut byte = [0];
                self.backend.file.read(last_offset, &mut byte)?;
                self.backend.file.write(last_offset, &byte)
            }
        }
    }
}

impl Drop for Device {
    fn drop(&mut self) {
        // This only releases the lock. If it fails, closing the descriptor does that later.
        let _ = self.backend.file.close();
    }
}

impl Backend {
    fn on_error(&self, error: &BackendError, operation: NoSpace) {
        if matches!(error, BackendError::Io(error) if is_full(error)) {
            let _ = self.no_space.try_send(operation);
        }
    }
}

impl StorageBackend for Backend {
    fn len(&self) -> Result<u64, BackendError> {
        self.file.len()
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        self.file.read(offset, out)
    }

    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        let is_growing = len > self.file.len()?;
        self.file.set_len(len).inspect_err(|error| {
            if is_growing {
                self.on_error(error, NoSpace::Grow { len });
            }
        })
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        self.file.sync_data()
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        // A write at offset 0 is the header, which gets a checksum.
        let result = match (offset, data.try_into()) {
            (0, Ok(header)) => self.file.write(0, &header::seal(header)),
            // Fail now rather than leave a file that the next start refuses.
            (0, Err(_)) => Err(io::Error::other("redb wrote a header of unknown size").into()),
            _ => self.file.write(offset, data),
        };
        let last_offset = (offset + data.len() as u64).saturating_sub(1);
        result.inspect_err(|error| self.on_error(error, NoSpace::Write { last_offset }))
    }
}
