//! Reads the network key.

use std::fs::File;
use std::io::{self, ErrorKind, Read};
use std::path::Path;

use gossip_protocol::Key;

/// The most bytes read from a key file.
const FILE_BYTES_MAX: u64 = 1_024;

/// Parses 64 hexadecimal digits, ignoring surrounding whitespace and a byte order mark.
#[must_use]
pub fn parse_key(text: &str) -> Option<Key> {
    let digits = text.trim_start_matches('\u{feff}').trim();
    blake3::Hash::from_hex(digits).ok().map(|hash| Key(hash.into()))
}

/// Reads a key file, as `gossip new-key` writes it.
///
/// # Errors
///
/// Fails if the file cannot be read, or with `InvalidData` if it contains no key. The error names
/// the file.
pub fn read_key(path: impl AsRef<Path>) -> io::Result<Key> {
    let read = || {
        let mut text = String::new();
        File::open(&path)?.take(FILE_BYTES_MAX).read_to_string(&mut text)?;
        parse_key(&text)
            .ok_or(io::Error::new(ErrorKind::InvalidData, "expected 64 hexadecimal digits"))
    };
    read().map_err(|error| {
        let path = path.as_ref().display();
        io::Error::new(error.kind(), format!("cannot read the key in {path}: {error}"))
    })
}
