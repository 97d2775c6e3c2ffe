//! The database file as redb writes to it.
//!
//! A [`Device`] outlives the databases that are opened on it, so the file stays locked while redb
//! is closed after an I/O error.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use crossbeam_channel::{Receiver, Sender, bounded};
use redb::StorageBackend;

use super::error::is_full;
use super::header;

/// An open, locked database file.
#[derive(Debug)]
pub(super) struct Device {
    backend: Backend,
    /// Holds the first operation that ran out of space since the database was opened.
    no_space: Receiver<NoSpace>,
    /// Whether writes are blocked. The flag is shared with the backend of the open database. The
    /// `backend` field has a separate flag that is never set, so that [`Device::check_space`] can
    /// still write.
    is_blocked: Arc<AtomicBool>,
}

/// Adds a checksum to each header that redb writes, and records where space ran out.
#[derive(Debug, Clone)]
struct Backend {
    file: Arc<dyn StorageBackend>,
    no_space: Sender<NoSpace>,
    is_blocked: Arc<AtomicBool>,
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
    pub(super) fn new(file: Arc<dyn StorageBackend>) -> Self {
        let (sender, no_space) = bounded(1);
        let backend = Backend { file, no_space: sender, is_blocked: Arc::default() };
        Self { backend, no_space, is_blocked: Arc::default() }
    }

    pub(super) fn file(&self) -> &Arc<dyn StorageBackend> {
        &self.backend.file
    }

    /// Returns the backend for a new database handle. The previous one must have been dropped.
    pub(super) fn backend(&self) -> impl StorageBackend {
        // The new database starts with no recorded failure, and may write.
        let _ = self.no_space.try_recv();
        self.is_blocked.store(false, Ordering::Relaxed);
        Backend { is_blocked: Arc::clone(&self.is_blocked), ..self.backend.clone() }
    }

    /// Keeps the open database from changing the file any more.
    pub(super) fn block_writes(&self) {
        self.is_blocked.store(true, Ordering::Relaxed);
    }

    /// Retries the operation that ran out of space, and fails if there is still none. No stored
    /// data changes.
    pub(super) fn check_space(&self) -> io::Result<()> {
        let Ok(no_space) = self.no_space.try_recv() else { return Ok(()) };
        // Put the record back: it is needed until a new database is opened.
        let _ = self.backend.no_space.try_send(no_space);
        match no_space {
            NoSpace::Grow { len } => self.backend.set_len(len),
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
    fn check_writable(&self) -> io::Result<()> {
        if self.is_blocked.load(Ordering::Relaxed) {
            return Err(io::Error::other("an earlier commit failed"));
        }
        Ok(())
    }

    fn on_error(&self, error: &io::Error, operation: NoSpace) {
        if is_full(error) {
            let _ = self.no_space.try_send(operation);
        }
    }
}

impl StorageBackend for Backend {
    fn len(&self) -> io::Result<u64> {
        self.file.len()
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
        self.file.read(offset, out)
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.check_writable()?;
        if len <= self.file.len()? {
            return self.file.set_len(len);
        }
        self.file.set_len(len).inspect_err(|error| self.on_error(error, NoSpace::Grow { len }))?;
        // Sync the new length before a header can refer to it. Otherwise the file could look
        // truncated after a power failure.
        self.file.sync_data()
    }

    fn sync_data(&self) -> io::Result<()> {
        self.file.sync_data()
    }

    fn write(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        self.check_writable()?;
        // A write at offset 0 is the header, which gets a checksum.
        let result = match (offset, data.try_into()) {
            (0, Ok(header)) => self.file.write(0, &header::seal(header)),
            // Fail now rather than leave a file that the next start refuses.
            (0, Err(_)) => Err(io::Error::other("redb wrote a header of unknown size")),
            _ => self.file.write(offset, data),
        };
        let last_offset = (offset + data.len() as u64).saturating_sub(1);
        result.inspect_err(|error| self.on_error(error, NoSpace::Write { last_offset }))
    }
}
