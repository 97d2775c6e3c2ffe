//! Reads files within a size limit, and their text with one kind of line end.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use gossip_sim::topology::file::Encoding;
use gossip_sim::topology::file::decode::{self, DecodeError};

/// The contents of a file that the program wrote, and that a spreadsheet may have saved again.
#[derive(Debug)]
pub(super) struct Text {
    /// The text without a byte order mark. Every line ends in `\n`, except perhaps the last.
    pub(super) content: String,
    /// Whether the file holds exactly the bytes of `content`.
    pub(super) is_verbatim: bool,
    /// Whether invalid sequences were replaced with U+FFFD. Numbers and keys are ASCII, so that
    /// changes none of them.
    pub(super) is_lossy: bool,
}

impl Text {
    /// Reads a file. Fails with [`io::ErrorKind::FileTooLarge`] if it has more than `bytes_max`
    /// bytes, without reading it if its size is known.
    pub(super) fn read(path: &Path, bytes_max: u64) -> io::Result<Self> {
        read_bytes(path, bytes_max).map(Self::decode)
    }

    pub(super) fn decode(bytes: Vec<u8>) -> Self {
        let decoded = decode::decode_lossy(&bytes, None);
        let content = decoded.text.trim_start_matches('\u{feff}').replace("\r\n", "\n");
        Self { is_verbatim: content.as_bytes() == bytes, content, is_lossy: decoded.is_lossy }
    }
}

/// Decodes a file that a user wrote. Every line ends in `\n`, except perhaps the last.
pub(super) fn decode(
    bytes: &[u8],
    encoding: Option<Encoding>,
    bytes_max: u64,
) -> Result<String, DecodeError> {
    Ok(decode::decode(bytes, encoding, bytes_max as usize)?.trimmed().replace("\r\n", "\n"))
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
