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

/// Makes a directory, and those above it.
pub(super) fn make_directory(path: &Path) -> io::Result<()> {
    let make = || DirBuilder::new().mode(0o700).create(path);
    let above = path.parent().unwrap_or(path);
    let made = make().or_else(|error| match error.kind() {
        ErrorKind::NotFound if above != path => make_directory(above).and_then(|()| make()),
        _ => Err(error),
    });
    match (made, other_owner(above)) {
        (Ok(()), Some((user, group))) => {
            // Where the system refuses, it is root's, which can use it all the same.
            let _ = lchown(path, Some(user), Some(group));
            Ok(())
        }
        (Err(error), _) if error.kind() == ErrorKind::AlreadyExists && path.is_dir() => Ok(()),
        (made, _) => made,
    }
}

/// Whose a directory is where root works in that of another user.
fn other_owner(directory: &Path) -> Option<(u32, u32)> {
    let found = fs::metadata(directory).ok().filter(|_| geteuid().is_root())?;
    (found.uid() != 0).then(|| (found.uid(), found.gid()))
}

/// Refuses directories that belong to another user, as a whole or by the symbolic link that leads
/// there: what is put there could be replaced. Root may use those that belong to the owner of the
/// directory above.
pub(super) fn check_owner(directories: &[&Path]) -> Result<(), Error> {
    let me = geteuid().as_raw();
    for directory in directories {
        let above = directory.parent().and_then(other_owner);
        for found in [fs::symlink_metadata(directory), fs::metadata(directory)] {
            let owner = found.map_err(Error::state("look at", directory))?.uid();
            if owner != me && above.is_none_or(|(user, _)| owner != user) {
                let reason = format!("it is owned by user {owner}, but you are user {me}");
                return Err(Error::StateOpen(directory.to_path_buf(), reason));
            }
        }
    }
    directories.iter().try_for_each(|directory| check_closed(directory))
}

/// Refuses a directory that others may write to: a record there may be theirs, and name any
/// process. One that is not there is closed.
pub(super) fn check_closed(directory: &Path) -> Result<(), Error> {
    let found = match fs::metadata(directory) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
        found => found.map_err(Error::state("look at", directory))?,
    };
    match found.mode() & 0o777 {
        mode if mode & 0o022 == 0 => Ok(()),
        mode => {
            let reason = format!("other users can write to it (mode {mode:o})");
            Err(Error::StateOpen(directory.to_owned(), reason))
        }
    }
}

/// Refuses a symbolic link: what is emptied or written there would be somewhere else.
pub(super) fn check_no_link(path: &Path) -> Result<(), Error> {
    if path.is_symlink() { Err(linked(path)) } else { Ok(()) }
}

fn linked(path: &Path) -> Error {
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
    let is = |error: &io::Error, what: Errno| error.raw_os_error() == Some(what.raw_os_error());
    // The system's errors for a pipe that nobody reads, a socket, and a directory.
    let is_other =
        |error: &io::Error| is(error, Errno::NXIO) || error.kind() == ErrorKind::IsADirectory;
    match opened.and_then(|file| Ok((file.metadata()?, file))) {
        Ok((found, file)) if found.is_file() => {
            // Just made, so it is empty. One that holds something, or has a second name, may be any
            // file of root's.
            if found.uid() == 0
                && found.len() == 0
                && found.nlink() == 1
                && let Some((user, group)) = path.parent().and_then(other_owner)
            {
                let _ = fchown(&file, Some(user), Some(group));
            }
            Ok(Some(file))
        }
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) if is(&error, Errno::LOOP) => Err(linked(path)),
        Err(error) if !is_other(&error) => Err(Error::state(doing, path)(error)),
        _ => Err(Error::StateBroken(path.to_owned(), "not a regular file".into())),
    }
}

/// The bytes of a file and its owner, if there is such a file.
pub(super) fn read_file(path: &Path) -> Result<Option<(Vec<u8>, u32)>, Error> {
    let Some(mut file) = open(File::options().read(true), path, "read")? else { return Ok(None) };
    let mut text = Vec::new();
    let read = file.read_to_end(&mut text).and_then(|_| Ok(file.metadata()?.uid()));
    let owner = read.map_err(Error::state("read", path))?;
    Ok(Some((text, owner)))
}

/// Opens a file of ours to write to it, which is created if need be.
pub(super) fn open_to_write(options: &mut OpenOptions, path: &Path) -> Result<File, Error> {
    let file = open(options.create(true).mode(0o600), path, "write")?;
    file.ok_or_else(|| Error::state("write", path)(ErrorKind::NotFound.into()))
}

/// Opens the file that is locked. Where nothing may be written, one that is there will do, so
/// that nodes can be stopped there too.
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
