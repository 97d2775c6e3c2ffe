//! The file that a picture goes to.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use rustix::io::Errno;

use crate::cli::{Error, output};
use crate::platform;

/// An output file, opened early so that an unwritable path fails before any work is done. Existing
/// contents are kept until [`PlotFile::write`]; a new file is deleted if dropped unwritten.
#[derive(Debug)]
pub(crate) struct PlotFile {
    path: PathBuf,
    /// What the picture shows, for errors.
    what: &'static str,
    /// `None`: stdout.
    file: Option<File>,
    /// The file is new and has not been written yet.
    remove_on_drop: bool,
}

impl PlotFile {
    /// Opens a file for the picture of `what`; `-` is stdout.
    pub(crate) fn open(path: &Path, what: &'static str) -> Result<Self, Error> {
        if output::is_stdout(path) {
            return Ok(Self { path: path.into(), what, file: None, remove_on_drop: false });
        }
        let failed = |error| Error::file(&format!("write {what} to"), path, &error);
        let (opened, remove_on_drop) = match File::create_new(path) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
                (OpenOptions::new().write(true).open(path), false)
            }
            opened => (opened, true),
        };
        let file = Some(opened.map_err(failed)?);
        Ok(Self { path: path.into(), what, file, remove_on_drop })
    }

    /// Replaces the file's contents.
    pub(crate) fn write(self, picture: &[u8]) -> Result<(), Error> {
        self.write_parts([picture])
    }

    /// Like [`Self::write`], for contents that are made part by part. A failure after the first part
    /// loses the old contents.
    pub(crate) fn write_parts(
        mut self,
        parts: impl IntoIterator<Item = impl AsRef<[u8]>>,
    ) -> Result<(), Error> {
        let failed = |error| Error::file(&format!("write {} to", self.what), &self.path, &error);
        for (index, part) in parts.into_iter().enumerate() {
            match &mut self.file {
                None => output::bytes(part.as_ref())?,
                Some(file) if index == 0 => replace(file, part.as_ref()).map_err(failed)?,
                Some(file) => file.write_all(part.as_ref()).map_err(failed)?,
            }
        }
        self.remove_on_drop = false;
        Ok(())
    }
}

/// Overwrites a file. Space is reserved first, so a full disk leaves the old contents intact.
fn replace(file: &mut File, picture: &[u8]) -> io::Result<()> {
    // Pipes and devices have nothing to truncate.
    let is_regular = file.metadata()?.is_file();
    let bytes = picture.len() as u64;
    if is_regular && bytes > 0 {
        let reserved = platform::reserve_space(file, bytes);
        // Other errors mean that the file system does not support reserving space.
        if let Err(full @ (Errno::NOSPC | Errno::DQUOT | Errno::FBIG)) = reserved {
            return Err(full.into());
        }
    }
    file.write_all(picture)?;
    if is_regular { file.set_len(bytes) } else { Ok(()) }
}

impl Drop for PlotFile {
    fn drop(&mut self) {
        if self.remove_on_drop {
            // At worst an empty file stays behind.
            let _ = fs::remove_file(&self.path);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A path that no other test uses.
    fn scratch(name: &str) -> PathBuf {
        std::env::temp_dir().join(format!("gossip-plot-{}-{name}", std::process::id()))
    }

    #[test]
    fn keeps_old_contents_until_written() {
        let path = scratch("old.dot");
        fs::write(&path, "an old and longer drawing").unwrap();
        drop(PlotFile::open(&path, "it").unwrap());
        assert_eq!(fs::read_to_string(&path).unwrap(), "an old and longer drawing");
        PlotFile::open(&path, "it").unwrap().write(b"new").unwrap();
        assert_eq!(fs::read_to_string(&path).unwrap(), "new");
        fs::remove_file(&path).unwrap();
    }

    #[test]
    fn removes_an_unwritten_new_file() {
        let path = scratch("new.dot");
        drop(PlotFile::open(&path, "it").unwrap());
        assert!(!path.exists());
    }

    #[test]
    #[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
    fn a_full_disk_is_reported() {
        let error = PlotFile::open(Path::new("/dev/full"), "it").unwrap().write(b"new");
        let error = error.unwrap_err().to_string();
        assert!(error.contains("no space left on device"), "{error}");
    }

    #[test]
    fn rejects_a_directory() {
        let error = PlotFile::open(&std::env::temp_dir(), "the topology").unwrap_err().to_string();
        assert!(error.starts_with("error: cannot write the topology to "), "{error}");
    }
}
