//! A copy-on-write view of the database file.
//!
//! redb writes when it opens, repairs and closes a database. Behind an [`Overlay`] those few
//! writes stay in memory, so a file can be verified and refused without being modified.

use std::io::{self, ErrorKind};
use std::iter;
use std::sync::{Arc, OnceLock};

use redb::{BackendError, StorageBackend};

#[derive(Debug)]
pub(super) struct Overlay {
    file: Arc<dyn StorageBackend>,
    file_len: u64,
    log: Log,
}

/// An append-only linked list of changes. It grows through a shared reference, because redb gives a
/// backend no mutable access.
#[derive(Debug, Default)]
struct Log(OnceLock<Box<Entry>>);

#[derive(Debug)]
struct Entry {
    change: Change,
    rest: Log,
}

#[derive(Debug)]
enum Change {
    Write { offset: u64, data: Vec<u8> },
    SetLen(u64),
}

impl Log {
    fn push(&self, change: Change) {
        let mut entry = Box::new(Entry { change, rest: Self::default() });
        let mut log = self;
        // Walk to the end of the list. `set` fails on a link that is occupied, and returns the
        // entry.
        while let Err(returned) = log.0.set(entry) {
            log = &log.0.wait().rest;
            entry = returned;
        }
    }

    /// Returns the changes, oldest first.
    fn iter(&self) -> impl Iterator<Item = &Change> {
        iter::successors(self.0.get(), |entry| entry.rest.0.get()).map(|entry| &entry.change)
    }
}

impl Overlay {
    pub(super) fn new(file: Arc<dyn StorageBackend>) -> Result<Self, BackendError> {
        Ok(Self { file_len: file.len()?, file, log: Log::default() })
    }
}

impl StorageBackend for Overlay {
    fn len(&self) -> Result<u64, BackendError> {
        Ok(self.log.iter().fold(self.file_len, |len, change| match change {
            Change::SetLen(new) => *new,
            Change::Write { .. } => len,
        }))
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        let wanted = out.len();
        if bytes_below(self.len()?, offset, wanted) < wanted {
            return Err(io::Error::from(ErrorKind::UnexpectedEof).into());
        }

        // Start from the real file, padded with zeros, and then replay the changes in order.
        let (in_file, beyond) = out.split_at_mut(bytes_below(self.file_len, offset, wanted));
        self.file.read(offset, in_file)?;
        beyond.fill(0);

        for change in self.log.iter() {
            match change {
                // Bytes that were truncated read as zeros if the file has grown again since.
                Change::SetLen(len) => out[bytes_below(*len, offset, wanted)..].fill(0),
                Change::Write { offset: start, data } => {
                    // Copy the part of this write that overlaps the range being read.
                    let source = &data[bytes_below(offset, *start, data.len())..];
                    let out_start = bytes_below(*start, offset, wanted);
                    let overlap = source.len().min(wanted - out_start);
                    out[out_start..][..overlap].copy_from_slice(&source[..overlap]);
                }
            }
        }
        Ok(())
    }

    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        self.log.push(Change::SetLen(len));
        Ok(())
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        Ok(())
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        self.log.push(Change::Write { offset, data: data.to_vec() });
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
