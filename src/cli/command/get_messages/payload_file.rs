//! `get-messages --output PATH`: writes one payload unchanged.

use std::fs::{self, File};
use std::io::{self, ErrorKind, IsTerminal, Write};
use std::path::Path;
use std::process;

use nix::sys::signal::{SigSet, Signal};

use crate::cli::render::escape;
use crate::cli::{Error, output};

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
            return replace(path, payload, None).map_err(failed);
        }
        opened => opened.map_err(failed)?,
    };

    let metadata = existing.metadata().map_err(failed)?;
    if metadata.is_file() && !names_descriptor(path) {
        let target = fs::canonicalize(path).map_err(failed)?;
        return replace(&target, payload, Some(metadata.permissions())).map_err(failed);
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
fn replace(path: &Path, payload: &[u8], permissions: Option<fs::Permissions>) -> io::Result<()> {
    // Exceeding `ulimit -f` should fail the write, so that the temporary file is removed.
    let _ = SigSet::from(Signal::SIGXFSZ).thread_block();
    let temporary = path.with_file_name(format!(".gossip-{}.part", process::id()));
    let mut file = File::create_new(&temporary)?;
    let written = permissions
        .map_or(Ok(()), |permissions| file.set_permissions(permissions))
        .and_then(|()| file.write_all(payload))
        .and_then(|()| file.sync_all())
        .and_then(|()| fs::rename(&temporary, path));
    if written.is_err() {
        // The error to report is the first one.
        let _ = fs::remove_file(&temporary);
    }
    written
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
