//! Reads text files as editors and spreadsheets save them: with any line ending, and as UTF-8 or
//! UTF-16.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

/// The contents of a text file.
#[derive(Debug)]
pub(super) struct Text {
    /// The text without a byte order mark. Every line ends in `\n`, except perhaps the last.
    pub(super) content: String,
    /// Whether the file holds exactly the bytes of `content`.
    pub(super) is_verbatim: bool,
    /// Whether invalid sequences were replaced with U+FFFD.
    pub(super) is_lossy: bool,
}

impl Text {
    /// Reads a file. Fails with [`io::ErrorKind::FileTooLarge`] if it has more than `bytes_max`
    /// bytes, without reading it if its size is known.
    pub(super) fn read(path: &Path, bytes_max: u64) -> io::Result<Self> {
        read_bytes(path, bytes_max).map(Self::decode)
    }

    pub(super) fn decode(bytes: Vec<u8>) -> Self {
        let (mut content, is_lossy) = match bytes[..] {
            [0xff, 0xfe, ..] => utf16(&bytes, u16::from_le_bytes),
            [0xfe, 0xff, ..] => utf16(&bytes, u16::from_be_bytes),
            _ => match String::from_utf8(bytes) {
                Ok(content) => (content, false),
                Err(error) => (String::from_utf8_lossy(error.as_bytes()).into_owned(), true),
            },
        };
        let is_marked = content.starts_with('\u{feff}') || content.contains('\r');
        if is_marked {
            content = content.trim_start_matches('\u{feff}').replace("\r\n", "\n");
            content = content.replace('\r', "\n");
        }
        Self { content, is_verbatim: !is_marked && !is_lossy, is_lossy }
    }
}

/// Like [`Text::read`], without decoding.
pub(super) fn read_bytes(path: &Path, bytes_max: u64) -> io::Result<Vec<u8>> {
    read_file(File::open(path)?, bytes_max)
}

/// Like [`read_bytes`], from an open file or pipe.
pub(super) fn read_file(file: File, bytes_max: u64) -> io::Result<Vec<u8>> {
    let too_large = || {
        let why = format!("the file is larger than the limit of {} MiB", bytes_max >> 20);
        io::Error::new(io::ErrorKind::FileTooLarge, why)
    };
    let size = file.metadata()?.len();
    if size > bytes_max {
        return Err(too_large());
    }

    let mut bytes = Vec::new();
    bytes.try_reserve_exact(usize::try_from(size).unwrap_or(usize::MAX))?;
    // Pipes and devices report a size of 0.
    if file.take(bytes_max.saturating_add(1)).read_to_end(&mut bytes)? as u64 > bytes_max {
        return Err(too_large());
    }
    Ok(bytes)
}

/// The number of the line that contains the byte at `offset`, counted from 1.
pub(super) fn line_at(text: &str, offset: usize) -> usize {
    text.bytes().take(offset).filter(|byte| *byte == b'\n').count() + 1
}

/// Decodes UTF-16, and returns whether any of it was invalid.
fn utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> (String, bool) {
    let (pairs, rest) = bytes.as_chunks();
    let mut units: Vec<u16> = pairs.iter().copied().map(unit).collect();
    // An odd byte becomes an unpaired surrogate, which is invalid.
    units.extend(rest.iter().map(|_| 0xd800));
    match String::from_utf16(&units) {
        Ok(content) => (content, false),
        Err(_) => (String::from_utf16_lossy(&units), true),
    }
}
