//! Reads and writes key files.
//!
//! A key file is one line of 64 hexadecimal digits, so it is easy to inspect and to copy to another
//! host.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Read, Write};
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt};
use std::path::Path;

use blake3::Hash; // 32 bytes, and their digits
use gossip_protocol::Key;

use super::{Error, output};

/// The most bytes read from a key file.
const KEY_FILE_BYTES_MAX: u64 = 1024;

pub(crate) fn write(path: &Path, key: &Key) -> io::Result<()> {
    let mut file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(path)?;
    let written = file.write_all(format!("{}\n", to_hex(key)).as_bytes());
    if written.is_err() {
        // A partial file would block the next attempt.
        let _ = fs::remove_file(path);
    }
    written
}

/// Reads a key file, with a warning if other users can read it.
pub(crate) fn read(path: &Path) -> Result<Key, Error> {
    let mut text = String::new();
    let mut read = || -> io::Result<bool> {
        let file = File::open(path)?;
        let found = file.metadata()?;
        file.take(KEY_FILE_BYTES_MAX).read_to_string(&mut text)?;
        // A pipe or a device keeps nothing that others could read later.
        Ok(found.is_file() && found.permissions().mode() & 0o077 != 0)
    };
    let is_open = read().map_err(|error| match error.kind() {
        io::ErrorKind::InvalidData => no_key(path),
        _ => Error::file("read the key in", path, &error),
    })?;
    // Some editors put a byte order mark before it.
    let key = from_hex(text.trim_start_matches('\u{feff}').trim()).ok_or_else(|| no_key(path))?;
    if is_open {
        let path = path.display();
        output::note(&format!("warning: others can read the key in {path}; `chmod 600 {path}`"));
    }
    Ok(key)
}

pub(crate) fn to_hex(key: &Key) -> String {
    Hash::from_bytes(key.0).to_hex().to_string()
}

fn no_key(path: &Path) -> Error {
    Error::failed(
        format!("there is no key in {}", path.display()),
        "a key file must contain one line of 64 hexadecimal digits",
        "create one with `gossip new-key FILE`, and use the same file for every node",
    )
}

fn from_hex(text: &str) -> Option<Key> {
    Hash::from_hex(text).ok().map(|hash| Key(hash.into()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_read_back_as_they_were_written() {
        let key = Key(std::array::from_fn(|index| 7 * u8::try_from(index).unwrap()));
        assert_eq!(from_hex(&to_hex(&key)), Some(key));
        assert_eq!(from_hex(&to_hex(&key).to_uppercase()), Some(key));
    }

    #[test]
    fn a_text_that_is_no_key_is_refused() {
        let long = "0".repeat(65);
        for text in ["", "0", &long[1..64], &long, &"+0".repeat(32), &"ä".repeat(32)] {
            assert_eq!(from_hex(text), None, "{text}");
        }
    }
}
