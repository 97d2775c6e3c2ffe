//! The files of a [spool](crate::spool), and the limits on their space.
//!
//! They have no name, so the system frees them when they are closed, also after a crash. A spool
//! appends to one file after another, and closes each once all of it has been read.
//!
//! A record consists of *parts*. Each is encrypted in *blocks*, so that a piece of it can be read alone.

use std::fs::{File, Permissions};
use std::ops::Range;
use std::os::unix::fs::{FileExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::{env, io};

#[cfg(feature = "encryption")]
use cipher::{Cipher, TAG_BYTES};
#[cfg(not(feature = "encryption"))]
use no_cipher::{Cipher, TAG_BYTES};

#[cfg(feature = "encryption")]
mod cipher;
#[cfg(not(feature = "encryption"))]
mod no_cipher;

/// The default limit on the spools of a process.
pub const SPOOL_BYTES_MAX: u64 = 1 << 30;
/// What a spool leaves free on its file system, or half of a smaller one. That is several times
/// what a data directory needs with the default retention.
const FREE_BYTES_MIN: u64 = 1 << 30;
/// The limit is spread over this many files, unless they would be smaller than the minimum.
const FILES_MAX: u64 = 64;
const FILE_BYTES_MIN: u64 = 1 << 20;
/// Each record also has an entry in memory, so this bounds their number.
const RECORD_BYTES_MIN: u64 = 4 << 10;
/// A read decrypts whole blocks, and the HTTP API reads a payload in pieces of about this size.
const BLOCK_BYTES: usize = 4 << 10;
const SEALED_BLOCK_BYTES: usize = BLOCK_BYTES + TAG_BYTES;
/// How many encrypted bytes are collected for one write.
const WRITE_BYTES: usize = 64 << 10;

/// The bytes in all spools of this process.
static USED_BYTES: AtomicU64 = AtomicU64::new(0);

/// Where followers spool, and how much. Not a stable API.
#[derive(Clone, Debug)]
pub struct Options {
    /// See [`Builder::spool_bytes_max`](crate::Builder::spool_bytes_max).
    pub bytes_max: u64,
    /// See [`Builder::spool_dir`](crate::Builder::spool_dir).
    pub dir: Option<PathBuf>,
}

impl Default for Options {
    fn default() -> Self {
        Self { bytes_max: SPOOL_BYTES_MAX, dir: None }
    }
}

/// How much of the limit one spool may use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Share {
    /// All of it, because the process has no other follower.
    Whole,
    /// No more than it leaves free, so that a follower that never reads cannot starve the others.
    Half,
}

/// Why nothing was written.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SpoolError {
    #[error("its spool is full at {held} bytes; raise spool-bytes-max ({max})")]
    Limit { held: u64, max: u64 },
    #[error("the disk of its spool has only {0} bytes free; make room, or set spool-dir")]
    DiskFull(u64),
    #[error("none of $TMPDIR, /var/tmp and /tmp is writable and on a disk; set spool-dir")]
    NoDirectory,
    #[error("it cannot create a file in {}: {}; set another spool-dir", .0.display(), .1)]
    Create(PathBuf, io::Error),
    #[error("it cannot write to its spool: {0}; repair that disk, or set spool-dir")]
    Write(#[from] io::Error),
}

/// The writing side of one spool's files.
#[derive(Debug)]
pub(crate) struct Files {
    pub(crate) options: Options,
    share: Share,
    /// The bytes in all of them.
    held: Arc<AtomicU64>,
    /// Only its extents keep a file open.
    last: Weak<SpoolFile>,
}

#[derive(Debug)]
struct SpoolFile {
    file: File,
    cipher: Cipher,
    /// Its length, which counts in `held` and in [`USED_BYTES`].
    bytes: AtomicU64,
    held: Arc<AtomicU64>,
}

/// A part in a file.
#[derive(Clone, Debug)]
pub(crate) struct Extent {
    file: Arc<SpoolFile>,
    start: u64,
    /// Its length without encryption.
    bytes: usize,
}

impl Files {
    pub(crate) fn new(options: Options, share: Share) -> Self {
        Self { options, share, held: Arc::default(), last: Weak::new() }
    }

    /// Writes the `parts` one after another, and returns the first.
    pub(crate) fn append(&mut self, parts: &[&[u8]]) -> Result<Extent, SpoolError> {
        let bytes =
            parts.iter().map(|part| sealed_bytes(part.len())).sum::<u64>().max(RECORD_BYTES_MIN);
        let file = self.file_with_room()?;
        check_free_space(&file.file, bytes)?;
        self.reserve(bytes)?;
        let start = file.bytes.fetch_add(bytes, Ordering::Relaxed);

        // The file takes further records only if this one is written.
        self.last = Weak::new();
        file.write(start, parts)?;
        self.last = Arc::downgrade(&file);
        Ok(Extent { file, start, bytes: parts.first().map_or(0, |part| part.len()) })
    }

    fn file_with_room(&self) -> Result<Arc<SpoolFile>, SpoolError> {
        let bytes_max = (self.options.bytes_max / FILES_MAX).max(FILE_BYTES_MIN);
        let last = self.last.upgrade();
        if let Some(last) = last.filter(|last| last.bytes.load(Ordering::Relaxed) < bytes_max) {
            return Ok(last);
        }

        let file = match &self.options.dir {
            Some(dir) => create(dir).map_err(|error| SpoolError::Create(dir.clone(), error))?,
            None => create_on_disk().ok_or(SpoolError::NoDirectory)?,
        };
        let cipher = Cipher::new()?;
        Ok(Arc::new(SpoolFile {
            file,
            cipher,
            bytes: AtomicU64::new(0),
            held: Arc::clone(&self.held),
        }))
    }

    fn reserve(&self, bytes: u64) -> Result<(), SpoolError> {
        let max = self.options.bytes_max;
        let held = self.held.load(Ordering::Relaxed);
        let left_free = if self.share == Share::Half { held + bytes } else { 0 };

        let add = |used: u64| Some(used + bytes).filter(|used| used + left_free <= max);
        let added = USED_BYTES.try_update(Ordering::Relaxed, Ordering::Relaxed, add);
        added.map_err(|_| SpoolError::Limit { held, max })?;
        self.held.fetch_add(bytes, Ordering::Relaxed);
        Ok(())
    }
}

impl SpoolFile {
    fn write(&self, mut offset: u64, parts: &[&[u8]]) -> io::Result<()> {
        let mut sealed = Vec::with_capacity(WRITE_BYTES + SEALED_BLOCK_BYTES);
        for block in parts.iter().flat_map(|part| part.chunks(BLOCK_BYTES)) {
            self.cipher.seal(offset + sealed.len() as u64, block, &mut sealed)?;
            if sealed.len() >= WRITE_BYTES {
                self.file.write_all_at(&sealed, offset)?;
                offset += sealed.len() as u64;
                sealed.clear();
            }
        }
        self.file.write_all_at(&sealed, offset)
    }
}

impl Drop for SpoolFile {
    fn drop(&mut self) {
        let bytes = *self.bytes.get_mut();
        self.held.fetch_sub(bytes, Ordering::Relaxed);
        USED_BYTES.fetch_sub(bytes, Ordering::Relaxed);
    }
}

impl Extent {
    /// Returns the part after this one, which has this length.
    pub(crate) fn next(&self, bytes: usize) -> Self {
        Self { file: Arc::clone(&self.file), start: self.start + sealed_bytes(self.bytes), bytes }
    }

    pub(crate) fn read_all(&self) -> io::Result<Vec<u8>> {
        self.read(0..self.bytes)
    }

    pub(crate) fn read(&self, range: Range<usize>) -> io::Result<Vec<u8>> {
        let SpoolFile { file, cipher, .. } = &*self.file;
        let skipped = range.start % BLOCK_BYTES;
        let start = sealed_bytes(range.start - skipped);
        let end = sealed_bytes(range.end.next_multiple_of(BLOCK_BYTES).min(self.bytes));
        let mut bytes = vec![0; (end - start) as usize];
        file.read_exact_at(&mut bytes, self.start + start)?;

        // Each block's content moves up to that of the blocks before it.
        let mut filled = 0;
        for at in (0..bytes.len()).step_by(SEALED_BLOCK_BYTES) {
            let block = at..bytes.len().min(at + SEALED_BLOCK_BYTES);
            let opened = cipher.open(self.start + start + at as u64, &mut bytes[block])?.len();
            bytes.copy_within(at..at + opened, filled);
            filled += opened;
        }

        bytes.truncate(skipped + range.len());
        bytes.drain(..skipped);
        Ok(bytes)
    }
}

/// The space that a part of this length takes in a file.
fn sealed_bytes(bytes: usize) -> u64 {
    (bytes + bytes.div_ceil(BLOCK_BYTES) * TAG_BYTES) as u64
}

fn create(dir: &Path) -> io::Result<File> {
    let file = tempfile::tempfile_in(dir)?;
    // Some file systems have no modes.
    let _ = file.set_permissions(Permissions::from_mode(0o600));
    Ok(file)
}

/// Creates a file in the first temporary directory that is on a disk. One in memory would count
/// against the memory limit of a container, which ends the process.
fn create_on_disk() -> Option<File> {
    let named = env::var_os("TMPDIR").filter(|dir| !dir.is_empty());
    let dirs = named.into_iter().chain(["/var/tmp".into(), "/tmp".into()]);
    dirs.filter_map(|dir| create(dir.as_ref()).ok()).find(|file| !is_in_memory(file))
}

#[cfg(target_os = "linux")]
fn is_in_memory(file: &File) -> bool {
    /// From `linux/magic.h`.
    const TMPFS_MAGIC: rustix::fs::FsWord = 0x0102_1994;
    rustix::fs::fstatfs(file).is_ok_and(|system| system.f_type == TMPFS_MAGIC)
}

#[cfg(not(target_os = "linux"))]
fn is_in_memory(_: &File) -> bool {
    false
}

fn check_free_space(file: &File, bytes: u64) -> Result<(), SpoolError> {
    let system = rustix::fs::fstatvfs(file).map_err(io::Error::from)?;
    let free = system.f_bavail.saturating_mul(system.f_frsize);
    let size = system.f_blocks.saturating_mul(system.f_frsize);
    if leaves_room(size, free, bytes) { Ok(()) } else { Err(SpoolError::DiskFull(free)) }
}

fn leaves_room(size: u64, free: u64, bytes: u64) -> bool {
    free.saturating_sub(bytes) >= FREE_BYTES_MIN.min(size / 2)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn append(parts: &[&[u8]]) -> Extent {
        let options = Options { dir: Some(env::temp_dir()), ..Options::default() };
        Files::new(options, Share::Half).append(parts).unwrap()
    }

    #[test]
    fn reads_any_range_of_any_part() {
        let long =
            Vec::from_iter((0..WRITE_BYTES + 2 * BLOCK_BYTES + 1).map(|at| (at % 251) as u8));
        let first = append(&[b"apple", b"", &long, b"pear"]);
        let third = first.next(0).next(long.len());
        assert_eq!(first.read_all().unwrap(), b"apple");
        assert_eq!(third.next(4).read_all().unwrap(), b"pear");

        let ends =
            [0, 1, BLOCK_BYTES - 1, BLOCK_BYTES, BLOCK_BYTES + 1, long.len() - 1, long.len()];
        for (index, start) in ends.into_iter().enumerate() {
            for &end in &ends[index..] {
                assert!(third.read(start..end).unwrap() == long[start..end], "{start}..{end}");
            }
        }
    }

    #[test]
    #[cfg(feature = "encryption")]
    fn file_shows_no_content_and_a_change_is_noticed() {
        let text = b"hunter2.".repeat(2 * BLOCK_BYTES / 8);
        let extents = [append(&[&text]), append(&[&text])];
        let stored = extents.each_ref().map(|extent| {
            let mut bytes = vec![0; 2 * SEALED_BLOCK_BYTES];
            extent.file.file.read_exact_at(&mut bytes, 0).unwrap();
            bytes
        });
        // Equal blocks differ within a file, and between files.
        assert!(stored[0][..BLOCK_BYTES] != stored[0][SEALED_BLOCK_BYTES..][..BLOCK_BYTES]);
        assert!(stored[0] != stored[1]);
        assert!(!stored[0].windows(8).any(|window| window == b"hunter2."));

        extents[0].file.file.write_all_at(&[!stored[0][9]], 9).unwrap();
        assert!(extents[0].read_all().is_err());
    }

    #[test]
    fn leaves_a_gibibyte_or_half_of_a_small_disk() {
        const MIB: u64 = 1 << 20;
        for (size, least) in [(100_000 * MIB, 1_024 * MIB), (1_024 * MIB, 512 * MIB)] {
            assert!(leaves_room(size, least + MIB, MIB));
            assert!(!leaves_room(size, least + MIB, MIB + 1));
        }
    }
}
