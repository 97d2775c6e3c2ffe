//! Turns the bytes of a user's file into text: decompression, encodings and line ends.
//!
//! Topologies, latency tables and experiment files all pass through [`decode`].

use std::borrow::Cow;
use std::io::Read;

use encoding_rs::UTF_8;
use flate2::bufread::MultiGzDecoder;

use super::options::Encoding;

/// How much of a text is searched for the zero bytes of binary data.
const PREFIX_BYTES: usize = 1024;

/// The offset, magic bytes and description of each unsupported binary format.
const SIGNATURES: [(usize, &[u8], &str); 20] = [
    (0, b"PK\x03\x04", "a ZIP archive or an Excel or OpenDocument workbook"),
    (0, b"\xd0\xcf\x11\xe0", "an Excel workbook"),
    (0, b"\x1f\x8b", "compressed with gzip twice"),
    (4, b"1AY&SY", "compressed with bzip2"),
    (0, b"\xfd7zXZ", "compressed with xz"),
    (0, b"\x28\xb5\x2f\xfd", "compressed with Zstandard"),
    (0, b"7z\xbc\xaf", "a 7-Zip archive"),
    (257, b"ustar\0", "a tar archive"),
    (257, b"ustar  \0", "a tar archive"),
    (0, b"PAR1\x15", "Parquet"),
    (0, b"ARROW1\0", "Feather (Arrow)"),
    (0, b"\x89HDF", "HDF5"),
    (0, b"\x93NUMPY", "a NumPy array"),
    (0, b"SQLite format 3\0", "an SQLite database"),
    (0, b"r\x02\x01\0", "a Stata data set"),
    (0, b"<stata_dta>", "a Stata data set"),
    (0, b"X\n\0\0", "R data"),
    (0, b"RDX3\n", "R data"),
    (0, b"\x89PNG", "a PNG image"),
    (0, b"%PDF-", "a PDF document"),
];

/// The text of a file.
#[derive(Debug)]
#[non_exhaustive]
#[doc(hidden)]
pub struct Decoded<'a> {
    /// The text without a byte order mark. Its lines end in `\n` or `\r\n`.
    pub text: Cow<'a, str>,
    /// Whether the file was compressed with gzip.
    pub is_gzip: bool,
    /// The encoding that was used.
    pub encoding: Encoding,
    /// Whether invalid sequences were replaced with U+FFFD, which only [`decode_lossy`] does.
    pub is_lossy: bool,
}

/// Why the bytes of a file are not text.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum DecodeError {
    /// The file has the signature of this binary format.
    #[error("the file is {0}, which is not supported")]
    Format(&'static str),
    /// The text has zero bytes.
    #[error("the file is binary data, or UTF-16 without a byte order mark")]
    Binary,
    /// The text is not in its encoding.
    #[error("line {line} is not valid {encoding}")]
    Encoding {
        /// The encoding.
        encoding: Encoding,
        /// The line number, counted from 1.
        line: usize,
    },
    /// The file cannot be decompressed, for this reason.
    #[error("the gzip data is damaged: {0}")]
    Gzip(String),
    /// There are more than this many bytes to decompress or convert.
    #[error("the text is larger than the limit of {} MiB", .0 >> 20)]
    TooLarge(usize),
}

/// Decodes a file, which may be compressed with gzip.
///
/// A byte order mark decides the encoding, and valid UTF-8 is read as such. Any other text needs
/// `encoding` or an XML declaration. So one option can serve several files, of which some are UTF-8.
///
/// # Errors
///
/// Fails if the file is not valid text, or has more than `bytes_max` bytes to decompress or convert.
#[doc(hidden)]
pub fn decode(
    bytes: &[u8],
    encoding: Option<Encoding>,
    bytes_max: usize,
) -> Result<Decoded<'_>, DecodeError> {
    if !bytes.starts_with(b"\x1f\x8b") {
        return decode_plain(bytes, encoding, bytes_max);
    }

    let mut plain = Vec::new();
    let read = MultiGzDecoder::new(bytes).take(bytes_max as u64 + 1).read_to_end(&mut plain);
    if read.map_err(|error| DecodeError::Gzip(error.to_string()))? > bytes_max {
        return Err(DecodeError::TooLarge(bytes_max));
    }

    let Decoded { text, encoding, .. } = decode_plain(&plain, encoding, bytes_max)?;
    Ok(Decoded { text: text.into_owned().into(), is_gzip: true, encoding, is_lossy: false })
}

/// Decodes uncompressed text as its byte order mark says, or else as `encoding` or UTF-8.
#[doc(hidden)]
#[must_use]
pub fn decode_lossy(bytes: &[u8], encoding: Option<Encoding>) -> Decoded<'_> {
    let (mut text, encoding, is_lossy) = encoding.map_or(UTF_8, |it| it.0).decode(bytes);
    if text.match_indices('\r').any(|(offset, _)| !text[offset..].starts_with("\r\n")) {
        text = text.replace("\r\n", "\n").replace('\r', "\n").into();
    }
    Decoded { text, is_gzip: false, encoding: Encoding(encoding), is_lossy }
}

impl Decoded<'_> {
    /// The text without repeated byte order marks, padding and the end-of-file character of DOS.
    #[must_use]
    pub fn trimmed(&self) -> &str {
        self.text.trim_start_matches('\u{feff}').trim_end_matches(['\0', '\u{1a}'])
    }
}

fn decode_plain(
    bytes: &[u8],
    encoding: Option<Encoding>,
    bytes_max: usize,
) -> Result<Decoded<'_>, DecodeError> {
    if let Some(format) = binary_format(bytes) {
        return Err(DecodeError::Format(format));
    }

    // UTF-16 and ISO-2022-JP may pass for UTF-8, but have zero bytes or escapes.
    let is_utf8 = || str::from_utf8(bytes).is_ok_and(|text| !text.contains(['\0', '\u{1b}']));
    if bytes.len() > bytes_max && str::from_utf8(bytes).is_err() {
        return Err(DecodeError::TooLarge(bytes_max));
    }
    let encoding = encoding.or_else(|| declared_in_xml(bytes)).filter(|_| !is_utf8());
    let decoded = decode_lossy(bytes, encoding);

    let text = decoded.trimmed();
    if text.bytes().take(PREFIX_BYTES).any(|byte| byte == 0) {
        return Err(DecodeError::Binary);
    }
    if decoded.is_lossy {
        let line = line_at(text.as_bytes(), text.find('\u{fffd}').unwrap_or(0));
        return Err(DecodeError::Encoding { encoding: decoded.encoding, line });
    }
    Ok(decoded)
}

/// Names the unsupported binary format whose signature `bytes` have, if any.
fn binary_format(bytes: &[u8]) -> Option<&'static str> {
    let matches = |(offset, magic, _): &(usize, &[u8], _)| {
        bytes.get(*offset..).is_some_and(|rest| rest.starts_with(magic))
    };
    match bytes {
        [0x80, 2..=5, ..] => Some("a Python pickle"),
        [0xff, 0xfe, 0, 0, ..] | [0, 0, 0xfe, 0xff, ..] => Some("UTF-32 text"),
        _ => SIGNATURES.into_iter().find(matches).map(|(_, _, name)| name),
    }
}

/// The encoding in `<?xml … encoding="…"?>`. A declaration that is legible as ASCII is not UTF-16,
/// whatever it says.
fn declared_in_xml(bytes: &[u8]) -> Option<Encoding> {
    let declaration = bytes.strip_prefix(b"<?xml")?.utf8_chunks().next()?.valid();
    let (_, rest) = declaration.split_once("?>")?.0.split_once("encoding")?;
    let Encoding(encoding) = rest.split(['"', '\'']).nth(1)?.parse().ok()?;
    Some(Encoding(encoding.output_encoding()))
}

/// The number of the line that contains the byte at `offset`.
pub(super) fn line_at(bytes: &[u8], offset: usize) -> usize {
    bytes[..offset.min(bytes.len())].iter().filter(|byte| **byte == b'\n').count() + 1
}
