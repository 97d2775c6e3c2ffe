//! Turns the bytes of a file into UTF-8 text: decompression, encodings and line ends.

use std::borrow::Cow;

use encoding_rs::{DecoderResult, UTF_8, UTF_16BE, UTF_16LE, WINDOWS_1252};
use flate2::{Decompress, FlushDecompress, Status};

use super::error::{ImportError, line_at};
use super::limits::{BYTES_MAX, Limit, STREAM_BYTES_MAX};
use super::notice::Warning;
use super::options::Encoding;

/// How much of a file is examined to recognise binary data and UTF-16 without a byte order mark.
const PREFIX_BYTES: usize = 1024;
/// How much is decompressed or converted between checks of the size limit.
const CHUNK_BYTES: usize = 1 << 16;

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
pub(super) struct Decoded<'a> {
    text: Cow<'a, str>,
    pub(super) is_gzip: bool,
    /// The name of the encoding, unless it is UTF-8.
    pub(super) encoding: Option<&'static str>,
    /// If the encoding was guessed, the first line that is not UTF-8.
    guessed_at: Option<usize>,
}

/// Decodes a file. Lines of the result end in `\n` or `\r\n`.
///
/// The encoding is the first of these that applies:
///
/// 1. that of a byte order mark;
/// 2. the `given` one;
/// 3. UTF-16, if the zero bytes suggest it;
/// 4. UTF-8.
///
/// If that selects UTF-8 and the text is invalid, the encoding in an XML declaration is used, or
/// else windows-1252 as a guess. Invalid UTF-8 is an error only if UTF-8 was `given`.
pub(super) fn decode(bytes: &[u8], given: Option<Encoding>) -> Result<Decoded<'_>, ImportError> {
    if bytes.len() > BYTES_MAX {
        return Err(Limit::Bytes.into());
    }

    let is_gzip = bytes.starts_with(b"\x1f\x8b");
    let bytes = if is_gzip { Cow::Owned(decompress(bytes)?) } else { Cow::Borrowed(bytes) };
    if let Some(format) = binary_format(&bytes) {
        return Err(ImportError::Unsupported(format.into()));
    }

    let marked = encoding_rs::Encoding::for_bom(&bytes).map(|(encoding, _)| encoding);
    let known = marked.or(given.map(|given| given.0)).or_else(|| unmarked_utf16(&bytes));
    let is_utf16 = known.is_some_and(|known| known == UTF_16LE || known == UTF_16BE);

    // Zero bytes indicate binary data, except at the end, where some programs add them as padding.
    let content_len =
        bytes.iter().rposition(|byte| *byte != 0).map_or(bytes.len(), |last| last + 1);
    if !is_utf16 && bytes[..content_len.min(PREFIX_BYTES)].contains(&0) {
        return Err(ImportError::Unsupported("binary data".into()));
    }

    let (text, encoding, guessed_at) = match known.filter(|known| *known != UTF_8) {
        Some(known) => (transcode(&bytes, known)?.into(), known, None),
        None => match utf8(bytes) {
            Ok(text) => (text, UTF_8, None),
            Err((bytes, offset)) => {
                let line = line_at(&bytes, offset);
                if given == Some(Encoding(UTF_8)) {
                    return Err(ImportError::Encoding { encoding: UTF_8.name(), line });
                }
                match declared_in_xml(&bytes) {
                    Some(declared) => (transcode(&bytes, declared)?.into(), declared, None),
                    None => (decode_with_fallback(&bytes)?.into(), WINDOWS_1252, Some(line)),
                }
            }
        },
    };

    let encoding = (encoding != UTF_8).then(|| encoding.name());
    Ok(Decoded { text: with_line_feeds(text)?, is_gzip, encoding, guessed_at })
}

impl Decoded<'_> {
    /// The text without byte order mark, padding and the end-of-file character of DOS.
    pub(super) fn text(&self) -> &str {
        self.text.trim_start_matches('\u{feff}').trim_end_matches(['\0', '\u{1a}'])
    }

    /// Checks a guess of windows-1252 against the decoded node ids. Returns a warning if the guess
    /// is plausible, an error if it is not, and `None` if nothing was guessed.
    ///
    /// Western names have isolated accented letters. Text in another script, when misread as
    /// windows-1252, has long runs of them or no ASCII letters at all.
    pub(super) fn check_guess<'i>(
        &self,
        mut ids: impl Iterator<Item = &'i str>,
    ) -> Result<Option<Warning>, ImportError> {
        let Some(line) = self.guessed_at else { return Ok(None) };
        let is_garbled = |id: &str| {
            let is_latin1_supplement = |c: char| ('\u{80}'..='\u{ff}').contains(&c);
            let runs = id.split(|c| !is_latin1_supplement(c)).map(|run| run.chars().count());
            let longest_run = runs.max().unwrap_or(0);
            longest_run > 2 || (longest_run > 0 && !id.contains(|c: char| c.is_ascii_alphabetic()))
        };
        if ids.any(is_garbled) {
            return Err(ImportError::Encoding { encoding: UTF_8.name(), line });
        }
        Ok(Some(Warning::GuessedEncoding))
    }
}

/// Decompresses all members of a gzip file.
fn decompress(mut bytes: &[u8]) -> Result<Vec<u8>, ImportError> {
    // The largest window of DEFLATE, 32 KiB.
    const WINDOW_BITS: u8 = 15;

    let mut plain = Vec::new();
    let mut chunk = vec![0; CHUNK_BYTES];
    let mut member = Decompress::new_gzip(WINDOW_BITS);
    loop {
        let in_before = member.total_in();
        let out_before = member.total_out();
        let status = member.decompress(bytes, &mut chunk, FlushDecompress::None);
        let status = status.map_err(|error| ImportError::Gzip(error.to_string()))?;
        let read = (member.total_in() - in_before) as usize;
        let written = (member.total_out() - out_before) as usize;

        if plain.len() + written > STREAM_BYTES_MAX {
            return Err(Limit::StreamBytes.into());
        }
        plain.extend_from_slice(&chunk[..written]);
        bytes = &bytes[read..];

        match status {
            Status::StreamEnd if bytes.iter().all(|padding| *padding == 0) => return Ok(plain),
            Status::StreamEnd => member = Decompress::new_gzip(WINDOW_BITS),
            _ if read + written == 0 => return Err(ImportError::Gzip("it is truncated".into())),
            _ => {}
        }
    }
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

/// Recognises UTF-16 without a byte order mark: the zero bytes of its ASCII characters are all at
/// even offsets or all at odd ones.
fn unmarked_utf16(bytes: &[u8]) -> Option<&'static encoding_rs::Encoding> {
    let units = || bytes[..bytes.len().min(PREFIX_BYTES)].chunks_exact(2);
    let is_text = |byte: u8| byte.is_ascii_graphic() || byte.is_ascii_whitespace();
    // `low` is the offset of the low byte in a code unit. Over an eighth of the units must be
    // ASCII.
    let fits = |low: usize| {
        let ascii = units().filter(|unit| is_text(unit[low]) && unit[1 - low] == 0).count();
        let has_controls = units().any(|unit| unit[1 - low] == 0 && unit[low] < b'\t');
        ascii * 8 > units().count() && !has_controls
    };

    if fits(0) {
        Some(UTF_16LE)
    } else if fits(1) {
        Some(UTF_16BE)
    } else {
        None
    }
}

/// The encoding in `<?xml … encoding="…"?>`. Ignores UTF-8 and UTF-16, which the bytes have already
/// ruled out.
fn declared_in_xml(bytes: &[u8]) -> Option<&'static encoding_rs::Encoding> {
    let declaration = bytes.strip_prefix(b"<?xml")?.utf8_chunks().next()?.valid();
    let (_, rest) = declaration.split_once("?>")?.0.split_once("encoding")?;
    let Encoding(encoding) = rest.split(['"', '\'']).nth(1)?.parse().ok()?;
    // The output encoding of UTF-16 is UTF-8, so one comparison excludes both.
    (encoding.output_encoding() != UTF_8).then_some(encoding)
}

/// Validates UTF-8 without copying. An error holds the bytes and the first invalid offset.
fn utf8(bytes: Cow<'_, [u8]>) -> Result<Cow<'_, str>, (Cow<'_, [u8]>, usize)> {
    match bytes {
        Cow::Borrowed(slice) => {
            str::from_utf8(slice).map(Cow::Borrowed).map_err(|error| (bytes, error.valid_up_to()))
        }
        Cow::Owned(vector) => String::from_utf8(vector).map(Cow::Owned).map_err(|error| {
            let offset = error.utf8_error().valid_up_to();
            (error.into_bytes().into(), offset)
        }),
    }
}

/// Converts `bytes` from `encoding` to UTF-8. Fails at the first invalid sequence.
fn transcode(
    mut bytes: &[u8],
    encoding: &'static encoding_rs::Encoding,
) -> Result<String, ImportError> {
    let mut decoder = encoding.new_decoder_with_bom_removal();
    let mut text = String::new();
    let mut chunk = String::with_capacity(CHUNK_BYTES);
    loop {
        chunk.clear();
        let is_last_input = true;
        let (result, read) =
            decoder.decode_to_string_without_replacement(bytes, &mut chunk, is_last_input);
        bytes = &bytes[read..];
        append(&mut text, &chunk)?;

        match result {
            DecoderResult::InputEmpty => return Ok(text),
            DecoderResult::OutputFull => {}
            DecoderResult::Malformed(..) => {
                let line = line_at(text.as_bytes(), text.len());
                return Err(ImportError::Encoding { encoding: encoding.name(), line });
            }
        }
    }
}

/// Keeps valid UTF-8 and reads all other bytes as windows-1252. Using replacement characters
/// instead could merge distinct node names.
fn decode_with_fallback(bytes: &[u8]) -> Result<String, Limit> {
    if bytes.len() > STREAM_BYTES_MAX {
        return Err(Limit::StreamBytes);
    }
    let all: Vec<u8> = (0..=u8::MAX).collect();
    let table: Vec<char> = WINDOWS_1252.decode_without_bom_handling(&all).0.chars().collect();
    let mut text = String::new();
    for chunk in bytes.utf8_chunks() {
        append(&mut text, chunk.valid())?;
        text.extend(chunk.invalid().iter().map(|byte| table[usize::from(*byte)]));
    }
    Ok(text)
}

fn append(text: &mut String, more: &str) -> Result<(), Limit> {
    if text.len() + more.len() > STREAM_BYTES_MAX {
        return Err(Limit::StreamBytes);
    }
    text.push_str(more);
    Ok(())
}

/// Replaces each `\r` that is not part of `\r\n` with `\n`, except at the very end of the text.
fn with_line_feeds(text: Cow<'_, str>) -> Result<Cow<'_, str>, Limit> {
    // Whether the `\r` at `offset` is followed by something other than `\n`.
    let is_alone =
        |bytes: &[u8], offset: usize| bytes.get(offset + 1).is_some_and(|next| *next != b'\n');
    if !text.match_indices('\r').any(|(offset, _)| is_alone(text.as_bytes(), offset)) {
        return Ok(text);
    }
    if text.len() > STREAM_BYTES_MAX {
        return Err(Limit::StreamBytes);
    }

    let mut bytes = text.into_owned().into_bytes();
    for offset in 0..bytes.len() {
        if bytes[offset] == b'\r' && is_alone(&bytes, offset) {
            bytes[offset] = b'\n';
        }
    }
    Ok(String::from_utf8(bytes).expect("ASCII was replaced with ASCII").into())
}
