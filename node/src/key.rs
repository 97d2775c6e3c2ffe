//! Reads key files, and gets random bytes from the operating system.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use gossip_protocol::Keys;

use crate::secret_file;

/// Reads a key file: one key per line, as `gossip new-key` writes them. To have the node follow
/// changes to the file, use [`Builder::from_key_file`](crate::Builder::from_key_file) instead.
///
/// # Errors
///
/// Fails if the file cannot be read, or with `InvalidData` if it is not a list of [`Keys`] or is
/// larger than 16 KiB. The error names the file.
pub fn read_keys(path: impl AsRef<Path>) -> io::Result<Keys> {
    read_opened(path.as_ref(), File::open(&path))
}

/// Reads the keys from the result of opening `path`, and adds the path to any error.
pub(crate) fn read_opened(path: &Path, file: io::Result<File>) -> io::Result<Keys> {
    file.and_then(read_keys_from).map_err(|error| {
        let path = shown_key_path(path);
        io::Error::new(error.kind(), format!("cannot read the key in {path}: {error}"))
    })
}

/// Returns the path of a secret's file for an error message. A key that was given in place of its
/// path is hidden, because the error ends up in a log. Not a stable API.
#[must_use]
pub fn shown_key_path(path: &Path) -> String {
    let text = path.to_string_lossy();
    match text.parse::<Keys>() {
        Ok(_) => "<a secret, given instead of a path>".into(),
        Err(_) => text.into_owned(),
    }
}

/// Like [`read_keys`], from an open file.
///
/// # Errors
///
/// The same as [`read_keys`], without the file's name.
pub fn read_keys_from(file: impl Read) -> io::Result<Keys> {
    secret_file::parse(file, str::parse)
}

/// Returns random bytes from the operating system. `N` must be at most 256, because a longer
/// `getrandom` call may fill only part of the buffer.
pub(crate) fn random<const N: usize>() -> io::Result<[u8; N]> {
    let mut bytes = [0; N];
    #[cfg(target_os = "linux")]
    rustix::io::retry_on_intr(|| {
        rustix::rand::getrandom(&mut bytes[..], rustix::rand::GetRandomFlags::empty())
    })?;
    #[cfg(not(target_os = "linux"))]
    getrandom::fill(&mut bytes).map_err(io::Error::other)?;
    Ok(bytes)
}
