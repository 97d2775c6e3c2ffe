//! Test fixtures: temporary directories, a disk that injects faults, and a model of the contents.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::{env, fs, io, process};

use rand::rngs::Xoshiro256PlusPlus;
use rand::{Rng, RngExt};
use redb::StorageBackend;
use redb::backends::FileBackend;
use rustix::io::Errno;

use super::{Batch, Contents, DataDir, StorageError};

pub(super) type Files = BTreeMap<OsString, Vec<u8>>;

/// An empty directory that is removed when dropped.
pub(super) struct TempDir(pub(super) PathBuf);

impl TempDir {
    pub(super) fn new() -> Self {
        static COUNT: AtomicU64 = AtomicU64::new(0);
        let number = COUNT.fetch_add(1, Ordering::Relaxed);
        let path = env::temp_dir().join(format!("gossip-storage-{}-{number}", process::id()));
        let _ = fs::remove_dir_all(&path);
        fs::create_dir(&path).unwrap();
        Self(path)
    }

    pub(super) fn with(files: &Files) -> Self {
        let dir = Self::new();
        for (name, bytes) in files {
            fs::write(dir.0.join(name), bytes).unwrap();
        }
        dir
    }

    /// While the directory is open, this is what `kill -9` would leave.
    pub(super) fn files(&self) -> Files {
        let entries = fs::read_dir(&self.0).unwrap().map(Result::unwrap);
        entries.map(|entry| (entry.file_name(), fs::read(entry.path()).unwrap())).collect()
    }

    pub(super) fn open(&self) -> Result<(DataDir, Contents), StorageError> {
        Disk::default().open(&self.0)
    }
}

impl Drop for TempDir {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}

/// Controls the faults of a database file. Syncs are counted, and skipped for speed.
#[derive(Debug, Default, Clone)]
pub(super) struct Disk(Arc<Mutex<DiskState>>);

#[derive(Debug, Default)]
pub(super) struct DiskState {
    /// After this many more writes, resizes and syncs, all of them fail with the error.
    pub(super) fail_after: Option<(u32, Errno)>,
    pub(super) syncs: u32,
    pub(super) bytes_read: usize,
}

impl Disk {
    pub(super) fn open(&self, path: &Path) -> Result<(DataDir, Contents), StorageError> {
        DataDir::open_with(path, |file| Arc::new(FaultyFile { file, disk: self.clone() }))
    }

    pub(super) fn state(&self) -> MutexGuard<'_, DiskState> {
        self.0.lock().unwrap()
    }

    fn on_operation(&self) -> io::Result<()> {
        match &mut self.state().fail_after {
            Some((0, errno)) => return Err((*errno).into()),
            Some((left, _)) => *left -= 1,
            None => {}
        }
        Ok(())
    }
}

#[derive(Debug)]
struct FaultyFile {
    file: FileBackend,
    disk: Disk,
}

impl StorageBackend for FaultyFile {
    fn len(&self) -> io::Result<u64> {
        self.file.len()
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
        self.disk.state().bytes_read += out.len();
        self.file.read(offset, out)
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.disk.on_operation()?;
        self.file.set_len(len)
    }

    fn sync_data(&self) -> io::Result<()> {
        self.disk.state().syncs += 1;
        self.disk.on_operation()
    }

    fn write(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        let result = self.disk.on_operation();
        // A failed write is torn at a sector boundary.
        let len = if result.is_ok() { data.len() } else { data.len() / 1024 * 512 };
        self.file.write(offset, &data[..len])?;
        result
    }

    fn close(&self) -> io::Result<()> {
        self.file.close()
    }
}

impl Contents {
    pub(super) fn end(&self) -> u64 {
        self.first + self.messages.len() as u64
    }

    /// The specification of [`DataDir::commit`].
    pub(super) fn apply(&mut self, batch: &Batch) {
        self.identity = batch.identity.clone().or(self.identity.take());
        if let Some((below, evicted)) = &batch.prune {
            self.messages.drain(..((*below).clamp(self.first, self.end()) - self.first) as usize);
            self.first = self.first.max(*below);
            self.evicted = Some(evicted.clone());
        }
        if !batch.messages.is_empty() {
            self.messages.truncate(batch.first.saturating_sub(self.first) as usize);
            let pruned = self.first.saturating_sub(batch.first) as usize;
            self.messages.extend(batch.messages.iter().skip(pruned).map(|m| (m.clone(), false)));
        }
        for &index in &batch.read {
            if (self.first..self.end()).contains(&index) {
                self.messages[(index - self.first) as usize].1 = true;
            }
        }
    }
}

pub(super) fn bytes(rng: &mut Xoshiro256PlusPlus, len_max: usize) -> Vec<u8> {
    let mut bytes = vec![0; rng.random_range(0..=len_max)];
    rng.fill_bytes(&mut bytes);
    bytes
}

/// A batch that appends `count` short messages to `contents`, and marks some as read.
pub(super) fn appending(rng: &mut Xoshiro256PlusPlus, contents: &Contents, count: u64) -> Batch {
    let first = contents.end();
    Batch {
        identity: rng.random_ratio(1, 2).then(|| bytes(rng, 60)),
        prune: None,
        first,
        messages: (0..count).map(|_| bytes(rng, 300)).collect(),
        read: (0..count / 2).map(|_| rng.random_range(contents.first..first + count)).collect(),
    }
}
