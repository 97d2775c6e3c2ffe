//! A copy-on-write view of the database file.
//!
//! redb writes when it opens, repairs and closes a database. Behind an [`Overlay`] those few
//! writes stay in memory, so a file can be verified and refused without being modified.

use std::io::{self, ErrorKind};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use redb::StorageBackend;

#[derive(Debug)]
pub(super) struct Overlay {
    file: Arc<dyn StorageBackend>,
    changes: Mutex<Changes>,
}

#[derive(Debug)]
struct Changes {
    len: u64,
    /// The lowest `len` so far. The file is hidden beyond it, since regrown space reads as zeros.
    visible_len: u64,
    /// Offsets and data, oldest first.
    writes: Vec<(u64, Vec<u8>)>,
}

impl Overlay {
    pub(super) fn new(file: Arc<dyn StorageBackend>) -> io::Result<Self> {
        let len = file.len()?;
        let changes = Mutex::new(Changes { len, visible_len: len, writes: Vec::new() });
        Ok(Self { file, changes })
    }

    fn changes(&self) -> MutexGuard<'_, Changes> {
        self.changes.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl StorageBackend for Overlay {
    fn len(&self) -> io::Result<u64> {
        Ok(self.changes().len)
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
        let changes = self.changes();
        if bytes_below(changes.len, offset, out.len()) < out.len() {
            return Err(ErrorKind::UnexpectedEof.into());
        }
        let (visible, hidden) =
            out.split_at_mut(bytes_below(changes.visible_len, offset, out.len()));
        self.file.read(offset, visible)?;
        hidden.fill(0);
        for (start, data) in &changes.writes {
            let from = &data[bytes_below(offset, *start, data.len())..];
            let skipped = bytes_below(*start, offset, out.len());
            let shared = from.len().min(out.len() - skipped);
            out[skipped..][..shared].copy_from_slice(&from[..shared]);
        }
        Ok(())
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        let mut changes = self.changes();
        changes.len = len;
        changes.visible_len = changes.visible_len.min(len);
        for (start, data) in &mut changes.writes {
            data.truncate(bytes_below(len, *start, data.len()));
        }
        Ok(())
    }

    fn sync_data(&self) -> io::Result<()> {
        Ok(())
    }

    fn write(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        self.changes().writes.push((offset, data.to_vec()));
        Ok(())
    }
}

/// How many of the `len` bytes at `offset` lie below `limit`.
fn bytes_below(limit: u64, offset: u64, len: usize) -> usize {
    usize::try_from(limit.saturating_sub(offset)).map_or(len, |below| below.min(len))
}

#[cfg(test)]
mod tests {
    use redb::backends::InMemoryBackend;

    use super::*;

    fn read(backend: &dyn StorageBackend, offset: u64, len: usize) -> Vec<u8> {
        let mut out = vec![b'?'; len];
        backend.read(offset, &mut out).unwrap();
        out
    }

    #[test]
    fn changes_are_visible_but_never_reach_the_file() {
        let file = Arc::new(InMemoryBackend::new());
        file.set_len(8).unwrap();
        file.write(0, b"abcdefgh").unwrap();
        let overlay = Overlay::new(file.clone()).unwrap();

        overlay.write(1, b"123").unwrap();
        overlay.write(3, b"XYZ").unwrap();
        assert_eq!(read(&overlay, 0, 8), b"a12XYZgh");
        assert_eq!(read(&overlay, 2, 2), b"2X");
        assert_eq!(read(&overlay, 0, 1), b"a");
        assert_eq!(read(&overlay, 7, 1), b"h");

        overlay.set_len(4).unwrap();
        assert!(overlay.read(0, &mut [0; 5]).is_err());
        overlay.set_len(10).unwrap();
        assert_eq!(read(&overlay, 2, 8), b"2X\0\0\0\0\0\0");
        assert_eq!(read(file.as_ref(), 0, 8), b"abcdefgh");
    }
}
