//! `get-messages --output PATH`: writes one payload unchanged.

use std::fs::{self, File};
use std::io::{self, ErrorKind, IsTerminal, Write};
use std::path::Path;

use nix::sys::signal::{SigSet, Signal};

use crate::cli::render::escape;
use crate::cli::{Error, output};
use crate::platform::atomic_file::AtomicFile;

/// Writes a payload to a file, or to stdout if `path` is `-`.
pub(super) fn write(path: &Path, payload: &[u8]) -> Result<(), Error> {
    if is_stdout(path) {
        check_terminal(&io::stdout(), payload)?;
        return output::bytes(payload);
    }

    let failed = |error| Error::file("write the message to", path, &error);
    // Opening an existing file also checks that it may be overwritten.
    let mut existing = match File::options().append(true).open(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => {
            return replace(path, payload).map_err(failed);
        }
        opened => opened.map_err(failed)?,
    };

    let metadata = existing.metadata().map_err(failed)?;
    if metadata.is_file() && !names_descriptor(path) {
        let target = fs::canonicalize(path).map_err(failed)?;
        return replace(&target, payload).map_err(failed);
    }

    check_terminal(&existing, payload)?;
    existing.write_all(payload).map_err(failed)
}

/// Whether the payload goes to stdout, which then must get nothing else.
pub(super) fn is_stdout(path: &Path) -> bool {
    ["-", "/dev/stdout", "/dev/fd/1"].iter().any(|name| path == Path::new(name))
}

/// Whether the path stands for an open file, which must be written in place.
fn names_descriptor(path: &Path) -> bool {
    ["/dev/stderr", "/dev/fd", "/proc"].iter().any(|start| path.starts_with(start))
}

/// Writes a temporary file and renames it, so that `path` never holds part of a payload.
fn replace(path: &Path, payload: &[u8]) -> io::Result<()> {
    // Exceeding `ulimit -f` should fail the write, so that the temporary file is removed.
    let _ = SigSet::from(Signal::SIGXFSZ).thread_block();
    AtomicFile::new(path).synced().write(|file| file.write_all(payload))
}

/// Fails if `to` is a terminal and the payload could garble or control it.
fn check_terminal(to: &impl IsTerminal, payload: &[u8]) -> Result<(), Error> {
    if !to.is_terminal() || std::str::from_utf8(payload).is_ok_and(escape::is_plain) {
        return Ok(());
    }
    Err(Error::usage(
        "cannot write this message to a terminal",
        "it is binary or contains control characters",
        "give --output a file name, or redirect stdout to a file or a pipe",
    ))
}
