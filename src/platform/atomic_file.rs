//! Replaces a file so that readers see all of the old contents or all of the new.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, fchown};
use std::path::Path;

/// Follows the name of a file in that of its draft, if its writer [holds a lock](AtomicFile::locked).
pub(crate) const DRAFT_SUFFIX: &str = ".gossip-new";

/// Writes a draft beside a file, and renames it. A failure removes the draft and keeps the old file.
///
/// The new file has the mode of the old one and, as far as this user may set it, its owner.
#[derive(Debug)]
pub(crate) struct AtomicFile<'a> {
    path: &'a Path,
    is_locked: bool,
    is_private: bool,
    is_synced: bool,
}

impl<'a> AtomicFile<'a> {
    pub(crate) fn new(path: &'a Path) -> Self {
        Self { path, is_locked: false, is_private: false, is_synced: false }
    }

    /// No other process writes this file. The draft then has a fixed name, so that each write
    /// removes what a killed one left.
    pub(crate) fn locked(self) -> Self {
        Self { is_locked: true, ..self }
    }

    /// Only its owner may read the file, whatever the mode of the old one.
    pub(crate) fn private(self) -> Self {
        Self { is_private: true, ..self }
    }

    /// The contents reach the disk before they get the file's name.
    pub(crate) fn synced(self) -> Self {
        Self { is_synced: true, ..self }
    }

    pub(crate) fn write(self, write: impl FnOnce(&mut File) -> io::Result<()>) -> io::Result<()> {
        let directory = self.path.parent().unwrap_or(Path::new(""));
        let mut fixed_name = self.path.file_name().unwrap_or_default().to_owned();
        fixed_name.push(DRAFT_SUFFIX);

        let mut builder = tempfile::Builder::new();
        if self.is_locked {
            let _ = fs::remove_file(directory.join(&fixed_name));
            builder.prefix(&fixed_name).rand_bytes(0);
        } else {
            builder.prefix(".gossip-").suffix(".part");
        }

        let old = fs::symlink_metadata(self.path).ok().filter(fs::Metadata::is_file);
        let mode = if self.is_private || old.is_some() { 0o600 } else { 0o666 };
        let create =
            |path: &Path| File::options().write(true).create_new(true).mode(mode).open(path);
        let mut draft = builder.make_in(directory, create)?;
        let file = draft.as_file_mut();

        if let Some(old) = old {
            // Both are best effort: only root may give a file away, and some file systems have no modes.
            let _ = fchown(&*file, Some(old.uid()), Some(old.gid()))
                .or_else(|_| fchown(&*file, None, Some(old.gid())));
            if !self.is_private {
                let _ = file.set_permissions(old.permissions());
            }
        }

        write(file)?;
        if self.is_synced {
            file.sync_all()?;
        }
        draft.persist(self.path).map(drop).map_err(|failure| failure.error)
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;
    use std::os::unix::fs::{PermissionsExt, symlink};

    use super::*;

    #[test]
    fn failure_keeps_the_old_file_and_leaves_no_draft() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("file");
        fs::write(&path, "old").unwrap();

        for file in [AtomicFile::new(&path), AtomicFile::new(&path).locked()] {
            let fail = |out: &mut File| out.write_all(b"ne").and(Err(io::Error::other("full")));
            assert_eq!(file.write(fail).unwrap_err().to_string(), "full");
            assert_eq!(fs::read(&path).unwrap(), b"old");
            assert_eq!(fs::read_dir(&directory).unwrap().count(), 1);
        }
    }

    #[test]
    fn mode_is_kept_unless_private() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("file");
        fs::write(&path, "old").unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(0o640)).unwrap();

        for (file, mode) in
            [(AtomicFile::new(&path), 0o640), (AtomicFile::new(&path).private(), 0o600)]
        {
            file.synced().write(|out| out.write_all(b"new")).unwrap();
            assert_eq!(fs::read(&path).unwrap(), b"new");
            assert_eq!(fs::metadata(&path).unwrap().mode() & 0o777, mode);
        }
    }

    #[test]
    fn stale_draft_is_removed_and_not_followed() {
        let directory = tempfile::tempdir().unwrap();
        let [path, other] = ["file", "other"].map(|name| directory.path().join(name));
        fs::write(&other, "other").unwrap();
        symlink(&other, directory.path().join(format!("file{DRAFT_SUFFIX}"))).unwrap();

        AtomicFile::new(&path).locked().write(|out| out.write_all(b"new")).unwrap();
        assert_eq!([path, other].map(|it| fs::read_to_string(it).unwrap()), ["new", "other"]);
        assert_eq!(fs::read_dir(&directory).unwrap().count(), 2);
    }
}
