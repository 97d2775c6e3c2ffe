//! Reads a small file of secrets, and follows its changes. Not a stable API.
//!
//! The key file and the token file of the program's HTTP API share this.

use std::convert::Infallible;
use std::fs::File;
use std::io::{self, ErrorKind, Read};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::thread;
use std::time::Duration;

use crossbeam_channel::{RecvTimeoutError, Sender, bounded};
use zeroize::Zeroizing;

/// The maximum size of a file, which leaves room for comments.
const BYTES_MAX: usize = 16 << 10;
/// How often a file is read. Comparing its content, rather than watching its inode, also follows a
/// symbolic link that is swapped.
const RELOAD_INTERVAL: Duration = Duration::from_millis(500);

/// Passes the text of `file` to `parse`, and erases it afterwards.
///
/// # Errors
///
/// Fails if the file cannot be read, or with `InvalidData` if it is larger than 16 KiB, is not
/// UTF-8 or does not parse.
pub fn parse<T, E: ToString>(
    file: impl Read,
    parse: impl FnOnce(&str) -> Result<T, E>,
) -> io::Result<T> {
    let invalid = |why: String| io::Error::new(ErrorKind::InvalidData, why);
    // Preallocate, because reallocation would leave copies of the secrets in freed memory.
    let mut bytes = Zeroizing::new(Vec::with_capacity(2 * BYTES_MAX));
    if file.take(BYTES_MAX as u64 + 1).read_to_end(&mut bytes)? > BYTES_MAX {
        return Err(invalid(format!("it is larger than {} KiB", BYTES_MAX >> 10)));
    }

    let text = std::str::from_utf8(&bytes).map_err(|_| invalid("it is not UTF-8 text".into()))?;
    parse(text).map_err(|error| invalid(error.to_string()))
}

/// The thread that polls a file. It ends when this is dropped.
#[derive(Debug)]
pub struct Watcher {
    _running: Sender<Infallible>,
}

/// Calls `apply` whenever the result of `read` changes, beginning from the `current` content. If
/// `apply` returns `false`, it is called again at the next poll. `read` gets the path and the result
/// of opening it.
///
/// Returns `None` for a pipe or a device, which can be read only once.
///
/// # Errors
///
/// Fails if the path cannot be made absolute, or the thread cannot be spawned.
pub fn watch<T: Clone + PartialEq + Send + 'static>(
    thread_name: &str,
    path: &Path,
    current: Option<T>,
    read: fn(&Path, io::Result<File>) -> io::Result<T>,
    mut apply: impl FnMut(Result<T, String>) -> bool + Send + 'static,
) -> io::Result<Option<Watcher>> {
    if is_special(path) {
        return Ok(None);
    }

    let path = std::path::absolute(path)?;
    let (running, stopped) = bounded(0);
    let poll = move || {
        let mut applied = current.map(Ok);
        let mut last_found = None;
        while stopped.recv_timeout(RELOAD_INTERVAL) == Err(RecvTimeoutError::Timeout) {
            let found = read(&path, reopen(&path)).map_err(|error| error.to_string());
            // A file that is being written may look valid with a line missing, so act only after two
            // consecutive reads agree.
            let is_stable = last_found.as_ref() == Some(&found);
            last_found = Some(found.clone());

            if is_stable && applied.as_ref() != Some(&found) && apply(found.clone()) {
                applied = Some(found);
            }
        }
    };

    thread::Builder::new().name(thread_name.into()).spawn(poll)?;
    Ok(Some(Watcher { _running: running }))
}

/// Opens a file, but fails for a pipe or a device, which could block for ever.
fn reopen(path: &Path) -> io::Result<File> {
    if is_special(path) {
        return Err(io::Error::new(ErrorKind::InvalidInput, "it is not a regular file"));
    }
    // Open without blocking, because a pipe may have replaced the file since that check.
    File::options().read(true).custom_flags(nix::libc::O_NONBLOCK).open(path)
}

/// Whether `path` exists and is not a regular file.
fn is_special(path: &Path) -> bool {
    path.metadata().is_ok_and(|found| !found.is_file())
}
