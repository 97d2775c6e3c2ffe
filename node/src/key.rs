//! Reads key files, and gets random bytes from the operating system.

use std::fs::File;
use std::io::{self, ErrorKind, Read};
use std::path::Path;

use gossip_protocol::Keys;
use rustix::rand::{GetRandomFlags, getrandom};
use zeroize::Zeroizing;

/// The maximum size of a key file, which leaves room for comments.
const FILE_BYTES_MAX: usize = 16 << 10;

/// Reads a key file: one key per line, as `gossip new-key` writes them. To have the node follow
/// changes to the file, use [`Builder::from_key_file`](crate::Builder::from_key_file) instead.
///
/// # Errors
///
/// Fails if the file cannot be read, or with `InvalidData` if it is not a list of [`Keys`] or is
/// larger than 16 KiB. The error names the file.
pub fn read_keys(path: impl AsRef<Path>) -> io::Result<Keys> {
    File::open(&path).and_then(read_keys_from).map_err(|error| {
        let path = path.as_ref().display();
        io::Error::new(error.kind(), format!("cannot read the key in {path}: {error}"))
    })
}

/// Like [`read_keys`], from an open file.
///
/// # Errors
///
/// The same as [`read_keys`], without the file's name.
pub fn read_keys_from(file: impl Read) -> io::Result<Keys> {
    let invalid = |why: String| io::Error::new(ErrorKind::InvalidData, why);
    // Preallocate, because reallocation would leave copies of the keys in freed memory.
    let mut bytes = Zeroizing::new(Vec::with_capacity(2 * FILE_BYTES_MAX));
    if file.take(FILE_BYTES_MAX as u64 + 1).read_to_end(&mut bytes)? > FILE_BYTES_MAX {
        return Err(invalid(format!("it is larger than {} KiB", FILE_BYTES_MAX >> 10)));
    }
    let text = std::str::from_utf8(&bytes).map_err(|_| invalid("it is not UTF-8 text".into()))?;
    text.parse::<Keys>().map_err(|error| invalid(error.to_string()))
}

/// Returns random bytes from the operating system, which fills up to 256 in one call.
pub(crate) fn random<const N: usize>() -> io::Result<[u8; N]> {
    let mut bytes = [0; N];
    rustix::io::retry_on_intr(|| getrandom(&mut bytes[..], GetRandomFlags::empty()))?;
    Ok(bytes)
}
