//! Opens state files and directories only if no other user could have created or linked them.
//!
//! Root may manage another user's networks. Everything it creates there is owned by that user.

use std::fs::{self, DirBuilder, File, OpenOptions};
use std::io::{self, ErrorKind, Read};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt, fchown, lchown};
use std::path::Path;

use rustix::fs::OFlags;
use rustix::io::Errno;
use rustix::process::geteuid;

use super::super::Error;

/// Creates a private directory and any missing parents.
pub(super) fn make_directory(path: &Path) -> io::Result<()> {
    let make = || DirBuilder::new().mode(0o700).create(path);
    let parent = path.parent().unwrap_or(path);
    let made = make().or_else(|error| match error.kind() {
        ErrorKind::NotFound if parent != path => make_directory(parent).and_then(|()| make()),
        _ => Err(error),
    });

    match (made, owner_if_managed_by_root(parent)) {
        (Ok(()), Some((user, group))) => {
            // If this fails, the directory stays owned by root, which can still use it.
            let _ = lchown(path, Some(user), Some(group));
            Ok(())
        }
        (Err(error), _) if error.kind() == ErrorKind::AlreadyExists && path.is_dir() => Ok(()),
        (made, _) => made,
    }
}

/// The uid and gid of a directory, if this process is root and another user owns the directory.
fn owner_if_managed_by_root(directory: &Path) -> Option<(u32, u32)> {
    let metadata = fs::metadata(directory).ok().filter(|_| geteuid().is_root())?;
    (metadata.uid() != 0).then(|| (metadata.uid(), metadata.gid()))
}

/// Rejects a directory if another user owns it or a symbolic link to it, because that user could
/// replace its contents. Root may use a directory that has the same owner as its parent.
pub(super) fn check_owner(directories: &[&Path]) -> Result<(), Error> {
    let me = geteuid().as_raw();
    for directory in directories {
        let parent_owner = directory.parent().and_then(owner_if_managed_by_root);
        for metadata in [fs::symlink_metadata(directory), fs::metadata(directory)] {
            let owner = metadata.map_err(Error::state("look at", directory))?.uid();
            if owner != me && parent_owner.is_none_or(|(user, _)| owner != user) {
                let reason = format!("it is owned by user {owner}, but you are user {me}");
                return Err(Error::StateOpen(directory.to_path_buf(), reason));
            }
        }
    }
    directories.iter().try_for_each(|directory| check_not_writable_by_others(directory))
}

/// Rejects a directory that other users can write to, because they could plant a record that names
/// any process. A missing directory passes.
pub(super) fn check_not_writable_by_others(directory: &Path) -> Result<(), Error> {
    let metadata = match fs::metadata(directory) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
        metadata => metadata.map_err(Error::state("look at", directory))?,
    };
    match metadata.mode() & 0o777 {
        mode if mode & 0o022 == 0 => Ok(()),
        mode => {
            let reason = format!("other users can write to it (mode {mode:o})");
            Err(Error::StateOpen(directory.to_owned(), reason))
        }
    }
}

/// Rejects a symbolic link, which would redirect writes and deletions.
pub(super) fn check_no_link(path: &Path) -> Result<(), Error> {
    if path.is_symlink() { Err(symlink_error(path)) } else { Ok(()) }
}

fn symlink_error(path: &Path) -> Error {
    Error::StateBroken(path.to_owned(), "a symbolic link".into())
}

/// Opens a file if it exists. It must be a regular file: a pipe could block, a device could be
/// endless, and a symbolic link could point to any of the user's files.
pub(super) fn open(
    options: &mut OpenOptions,
    path: &Path,
    doing: &'static str,
) -> Result<Option<File>, Error> {
    let flags = OFlags::NONBLOCK | OFlags::NOFOLLOW;
    let opened = options.custom_flags(flags.bits().cast_signed()).open(path);

    let has_errno =
        |error: &io::Error, what: Errno| error.raw_os_error() == Some(what.raw_os_error());
    // ENXIO means a socket, or a FIFO without a reader.
    let is_not_regular = |error: &io::Error| {
        has_errno(error, Errno::NXIO) || error.kind() == ErrorKind::IsADirectory
    };
    match opened.and_then(|file| Ok((file.metadata()?, file))) {
        Ok((metadata, file)) if metadata.is_file() => {
            // A file with contents or a second hard link could be any of root's files, so it keeps
            // its owner.
            if metadata.uid() == 0 && metadata.len() == 0 && metadata.nlink() == 1 {
                give_to_directory_owner(&file, path);
            }
            Ok(Some(file))
        }
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) if has_errno(&error, Errno::LOOP) => Err(symlink_error(path)),
        Err(error) if !is_not_regular(&error) => Err(Error::state(doing, path)(error)),
        _ => Err(Error::StateBroken(path.to_owned(), "not a regular file".into())),
    }
}

/// Gives a file that root has just created at `path` to the owner of its directory.
pub(super) fn give_to_directory_owner(file: &File, path: &Path) {
    if let Some((user, group)) = path.parent().and_then(owner_if_managed_by_root) {
        let _ = fchown(file, Some(user), Some(group));
    }
}

/// Returns a file's contents and its owner's uid, or `None` if it does not exist.
pub(super) fn read_file(path: &Path) -> Result<Option<(Vec<u8>, u32)>, Error> {
    let Some(mut file) = open(File::options().read(true), path, "read")? else { return Ok(None) };
    let mut text = Vec::new();
    let read = file.read_to_end(&mut text).and_then(|_| Ok(file.metadata()?.uid()));
    let owner = read.map_err(Error::state("read", path))?;
    Ok(Some((text, owner)))
}

/// Opens a file for writing, creating it with mode 0600 if needed.
pub(super) fn open_to_write(options: &mut OpenOptions, path: &Path) -> Result<File, Error> {
    let file = open(options.create(true).mode(0o600), path, "write")?;
    file.ok_or_else(|| Error::state("write", path)(ErrorKind::NotFound.into()))
}

/// Opens or creates the lock file. Without write access, opens an existing one read-only, so that
/// nodes can still be stopped.
pub(super) fn open_lock(path: &Path) -> Result<Option<File>, Error> {
    let opened = open(File::options().create(true).append(true).mode(0o600), path, "lock");
    let is_denied = |error: &io::Error| {
        matches!(error.kind(), ErrorKind::PermissionDenied | ErrorKind::ReadOnlyFilesystem)
    };
    match &opened {
        Err(Error::State { source, .. }) if is_denied(source) => {
            open(File::options().read(true), path, "lock").or(opened)
        }
        _ => opened,
    }
}
