//! Test fixtures: temporary directories, a disk that injects faults, and a model of the contents.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicI32, AtomicU32, AtomicU64, AtomicUsize};
use std::sync::{Arc, Mutex};
use std::{env, fs, io, process};

use crossbeam_channel::{Receiver, Sender, bounded, unbounded};
use gossip_protocol::history::{pack, unpack};
use rand::rngs::Xoshiro256PlusPlus;
use rand::{Rng, RngExt};
use redb::backends::FileBackend;
use redb::{BackendError, StorageBackend};
use rustix::io::Errno;

use super::volume::{Folder, Mode, Space, Volume, VolumeFile};
use super::{Batch, Checkpoint, Claim, Contents, DataDir, StorageError};
use crate::sync::lock;

const SECTOR_BYTES: usize = 512;

/// The path and content of each file below a directory. The path of a directory ends with a slash.
pub(super) type Files = BTreeMap<String, Vec<u8>>;

/// An empty directory that is removed when dropped.
pub(crate) struct TempDir(pub(crate) PathBuf);

impl TempDir {
    pub(crate) fn new() -> Self {
        static COUNT: AtomicU64 = AtomicU64::new(0);
        let number = COUNT.fetch_add(1, Relaxed);
        let path = env::temp_dir().join(format!("gossip-storage-{}-{number}", process::id()));
        let _ = fs::remove_dir_all(&path);
        fs::create_dir(&path).unwrap();
        Self(path)
    }

    pub(super) fn with(files: &Files) -> Self {
        let dir = Self::new();
        for (name, bytes) in files {
            let path = dir.0.join(name);
            if name.ends_with('/') { fs::create_dir(path) } else { fs::write(path, bytes) }
                .unwrap();
        }
        dir
    }

    /// Copies the files. While the directory is open, they are what `kill -9` would leave.
    pub(super) fn files(&self) -> Files {
        let mut files = Files::new();
        let mut directories = vec![String::new()];
        while let Some(parent) = directories.pop() {
            for entry in fs::read_dir(self.0.join(&parent)).unwrap().map(Result::unwrap) {
                let name = format!("{parent}{}", entry.file_name().display());
                if entry.path().is_dir() {
                    files.insert(format!("{name}/"), Vec::new());
                    directories.push(format!("{name}/"));
                } else {
                    files.insert(name, fs::read(entry.path()).unwrap());
                }
            }
        }
        files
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

/// Controls the faults of a data directory. Syncs are counted, and skipped for speed.
#[derive(Debug, Default, Clone)]
pub(crate) struct Disk(Arc<DiskState>);

#[derive(Debug, Default)]
struct DiskState {
    /// The error with which operations fail once `operations_left` is zero; 0 for a healthy disk.
    errno: AtomicI32,
    operations_left: AtomicU32,
    syncs: AtomicU32,
    /// What [`Volume::space`] reports, or `None` for an endless disk.
    space: Mutex<Option<Space>>,
    bytes_read: AtomicUsize,
    hangs: Hangs,
}

/// A queue of channels. The next sync blocks until each of them is disconnected.
#[derive(Debug)]
struct Hangs {
    sender: Sender<Receiver<()>>,
    receiver: Receiver<Receiver<()>>,
}

impl Default for Hangs {
    fn default() -> Self {
        let (sender, receiver) = unbounded();
        Self { sender, receiver }
    }
}

impl Disk {
    pub(crate) fn open(&self, path: &Path) -> Result<(DataDir, Contents), StorageError> {
        let database = |file| Arc::new(Faulty { file, disk: self.clone() }) as _;
        let history = |file| Arc::new(Faulty { file, disk: self.clone() }) as _;
        DataDir::open_with(path, &Claim::default(), database, history)
            .map_err(|cause| cause.at(path))
    }

    /// Lets this many more operations (writes, resizes, removals and syncs) succeed. All later ones
    /// fail with `errno`.
    pub(crate) fn fail_after(&self, operations: u32, errno: Errno) {
        self.0.operations_left.store(operations, Relaxed);
        self.0.errno.store(errno.raw_os_error(), Relaxed);
    }

    /// Makes the next sync hang until the returned sender is dropped.
    pub(crate) fn hang(&self) -> Sender<()> {
        let (sender, receiver) = bounded(0);
        self.0.hangs.sender.send(receiver).unwrap();
        sender
    }

    pub(crate) fn heal(&self) {
        self.0.errno.store(0, Relaxed);
    }

    /// Sets the space that the disk reports. It does not make writes fail.
    pub(crate) fn set_space(&self, total: u64, free: u64) {
        *lock(&self.0.space) = Some(Space { total, free });
    }

    pub(super) fn operations_left(&self) -> u32 {
        self.0.operations_left.load(Relaxed)
    }

    pub(super) fn take_syncs(&self) -> u32 {
        self.0.syncs.swap(0, Relaxed)
    }

    pub(super) fn take_bytes_read(&self) -> usize {
        self.0.bytes_read.swap(0, Relaxed)
    }

    /// Counts one operation, and returns the injected error if it is due.
    fn on_operation(&self) -> io::Result<()> {
        match (self.0.errno.load(Relaxed), self.operations_left()) {
            (0, _) => {}
            (errno, 0) => return Err(io::Error::from_raw_os_error(errno)),
            (_, left) => self.0.operations_left.store(left - 1, Relaxed),
        }
        Ok(())
    }

    fn on_sync(&self) -> io::Result<()> {
        for hang in self.0.hangs.receiver.try_iter() {
            // Nothing is ever sent, so this blocks until the sender is dropped.
            let _ = hang.recv();
        }
        self.0.syncs.fetch_add(1, Relaxed);
        self.on_operation()
    }

    /// Returns the part of `data` that a write stores. A failed one is torn: it stores its first half,
    /// rounded down to whole sectors.
    fn on_write<'a>(&self, data: &'a [u8]) -> (&'a [u8], io::Result<()>) {
        let result = self.on_operation();
        let torn = &data[..data.len() / 2 / SECTOR_BYTES * SECTOR_BYTES];
        (if result.is_ok() { data } else { torn }, result)
    }
}

#[derive(Debug)]
struct Faulty<T> {
    file: T,
    disk: Disk,
}

impl Volume for Faulty<Folder> {
    fn list(&self) -> io::Result<Vec<(String, u64)>> {
        self.file.list()
    }

    fn open(&self, name: &str, mode: Mode) -> io::Result<Box<dyn VolumeFile>> {
        Ok(Box::new(Faulty { file: self.file.open(name, mode)?, disk: self.disk.clone() }))
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.disk.on_operation().and_then(|()| self.file.remove(name))
    }

    fn sync(&self) -> io::Result<()> {
        self.disk.on_operation()
    }

    fn space(&self) -> io::Result<Space> {
        Ok(lock(&self.disk.0.space).unwrap_or(Space { total: u64::MAX, free: u64::MAX }))
    }
}

impl VolumeFile for Faulty<Box<dyn VolumeFile>> {
    fn read(&self, offset: u64, len: usize) -> io::Result<Vec<u8>> {
        self.file.read(offset, len)
    }

    fn write(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        let (stored, result) = self.disk.on_write(bytes);
        self.file.write(offset, stored).and(result)
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.disk.on_operation().and_then(|()| self.file.set_len(len))
    }

    fn sync(&self) -> io::Result<()> {
        self.disk.on_sync()
    }
}

impl StorageBackend for Faulty<FileBackend> {
    fn len(&self) -> Result<u64, BackendError> {
        self.file.len()
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        self.disk.0.bytes_read.fetch_add(out.len(), Relaxed);
        self.file.read(offset, out)
    }

    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        self.disk.on_operation()?;
        self.file.set_len(len)
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        Ok(self.disk.on_sync()?)
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        let (stored, result) = self.disk.on_write(data);
        self.file.write(offset, stored)?;
        Ok(result?)
    }

    fn try_lock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<bool, BackendError> {
        self.file.try_lock_range(start, end)
    }

    fn close(&self) -> Result<(), BackendError> {
        self.file.close()
    }
}

impl Contents {
    /// Applies a batch in memory. This is the model against which [`DataDir::commit`] is tested.
    pub(super) fn apply(&mut self, batch: &Batch) {
        self.apply_checkpoint(&batch.checkpoint);
        let new = unpack(&batch.messages).skip(self.end().saturating_sub(batch.first) as usize);
        self.messages.extend(new.map(|message| (batch.messages[message].to_vec(), false)));
    }

    pub(super) fn apply_checkpoint(&mut self, checkpoint: &Checkpoint) {
        self.identity = checkpoint.identity.clone().or(self.identity.take());
        if let Some((below, evicted)) = &checkpoint.prune {
            self.messages.drain(..((*below).clamp(self.first, self.end()) - self.first) as usize);
            self.first = self.first.max(*below);
            self.evicted = Some(evicted.clone());
        }
        for (index, value) in checkpoint.retained.iter().cloned() {
            self.retained.remove(&index);
            self.retained.extend(value.map(|value| (index, value)));
        }
        for &index in &checkpoint.read {
            if (self.first..self.end()).contains(&index) {
                let (_, is_read) = &mut self.messages[(index - self.first) as usize];
                *is_read = true;
            }
        }
    }
}

pub(super) fn packed(messages: impl IntoIterator<Item = Vec<u8>>) -> Vec<u8> {
    let mut packed = Vec::new();
    messages.into_iter().for_each(|message| pack(&mut packed, |to| to.extend(message)));
    packed
}

/// Returns up to `len_max` random bytes.
pub(super) fn bytes(rng: &mut Xoshiro256PlusPlus, len_max: usize) -> Vec<u8> {
    let mut bytes = vec![0; rng.random_range(0..=len_max)];
    rng.fill_bytes(&mut bytes);
    bytes
}

/// A batch that appends `count` short messages to `contents`. It also sets random read marks, sets
/// or deletes some retained values, and may replace the identity.
pub(super) fn appending(rng: &mut Xoshiro256PlusPlus, contents: &Contents, count: u64) -> Batch {
    let first = contents.end();
    let checkpoint = Checkpoint {
        identity: rng.random_ratio(1, 2).then(|| bytes(rng, 60)),
        prune: None,
        read: (0..count / 2).map(|_| rng.random_range(contents.first..first + count)).collect(),
        retained: (0..count / 4)
            .map(|n| (n, rng.random_bool(0.7).then(|| bytes(rng, 60))))
            .collect(),
    };
    let messages = packed((0..count).map(|_| bytes(rng, 300)));
    Batch { checkpoint, first, messages, ..Batch::default() }
}
