//! The history's access to the file system, which tests replace with one that fails.

use std::fmt::Debug;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::PathBuf;

/// Only the owner may read a data directory's files.
pub(super) const FILE_MODE: u32 = 0o600;

/// A directory of files. A new entry is durable after [`Volume::sync`].
pub(crate) trait Volume: Debug + Send + Sync {
    /// Returns the name and length of each file.
    fn list(&self) -> io::Result<Vec<(String, u64)>>;
    fn open(&self, name: &str, mode: Mode) -> io::Result<Box<dyn VolumeFile>>;
    fn remove(&self, name: &str) -> io::Result<()>;
    fn sync(&self) -> io::Result<()>;
    fn space(&self) -> io::Result<Space>;
}

/// A change is durable after [`VolumeFile::sync`].
pub(crate) trait VolumeFile: Debug + Send {
    /// Reads `len` bytes, or as many as there are.
    fn read(&self, offset: u64, len: usize) -> io::Result<Vec<u8>>;
    fn write(&self, offset: u64, bytes: &[u8]) -> io::Result<()>;
    fn set_len(&self, len: u64) -> io::Result<()>;
    fn sync(&self) -> io::Result<()>;
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mode {
    Read,
    /// Creates the file if it is missing.
    Write,
}

/// The size of a file system, and how much of it this user may still fill.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Space {
    pub(crate) total: u64,
    pub(crate) free: u64,
}

#[derive(Debug)]
pub(super) struct Folder(pub(super) PathBuf);

impl Volume for Folder {
    fn list(&self) -> io::Result<Vec<(String, u64)>> {
        let describe = |entry: io::Result<fs::DirEntry>| {
            let entry = entry?;
            Ok((entry.file_name().to_string_lossy().into_owned(), entry.metadata()?.len()))
        };
        fs::read_dir(&self.0)?.map(describe).collect()
    }

    fn open(&self, name: &str, mode: Mode) -> io::Result<Box<dyn VolumeFile>> {
        let mut options = File::options();
        options.read(true).write(mode == Mode::Write).create(mode == Mode::Write).mode(FILE_MODE);
        Ok(Box::new(options.open(self.0.join(name))?))
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        fs::remove_file(self.0.join(name))
    }

    fn sync(&self) -> io::Result<()> {
        File::open(&self.0)?.sync_all()
    }

    fn space(&self) -> io::Result<Space> {
        let found = rustix::fs::statvfs(&self.0)?;
        let bytes = |blocks: u64| blocks.saturating_mul(found.f_frsize);
        Ok(match found.f_blocks {
            // Such a file system, as ramfs, does not say.
            0 => Space { total: u64::MAX, free: u64::MAX },
            blocks => Space { total: bytes(blocks), free: bytes(found.f_bavail) },
        })
    }
}

impl VolumeFile for File {
    fn read(&self, offset: u64, len: usize) -> io::Result<Vec<u8>> {
        let available = self.metadata()?.len().saturating_sub(offset);
        let mut bytes = vec![0; available.min(len as u64) as usize];
        self.read_exact_at(&mut bytes, offset)?;
        Ok(bytes)
    }

    fn write(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.write_all_at(bytes, offset)
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        File::set_len(self, len)
    }

    fn sync(&self) -> io::Result<()> {
        self.sync_data()
    }
}

pub(super) fn ignoring(kind: io::ErrorKind, result: io::Result<()>) -> io::Result<()> {
    result.or_else(|error| if error.kind() == kind { Ok(()) } else { Err(error) })
}
