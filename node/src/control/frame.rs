//! Length-prefixed frames over a stream.

use std::io::{self, ErrorKind, IoSlice, Read, Write};

use gossip_protocol::codec;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::FRAME_BYTES_MAX;

/// The size of the length prefix, a little-endian `u32`.
const PREFIX_BYTES: usize = 4;
/// A frame's buffer grows by at most this much before the data has arrived.
const READ_BYTES_MAX: usize = 128 << 10;
/// A buffer that has grown beyond this is not used again. It holds a subscription's full batch.
const KEPT_BYTES_MAX: usize = 2 << 20;

/// Reads one frame, allocating only as data arrives.
///
/// # Errors
///
/// Returns `UnexpectedEof` if the stream ended between frames, and `InvalidData` if the frame is
/// too long, malformed or truncated. Other I/O errors pass through; a timeout is `WouldBlock` or
/// `TimedOut`. The stream is unusable after any error.
pub fn read<T: DeserializeOwned>(from: &mut impl Read) -> io::Result<T> {
    read_up_to(from, FRAME_BYTES_MAX)
}

/// Like [`read`], but rejects frames longer than `bytes_max`.
///
/// # Errors
///
/// The same as [`read`].
pub(super) fn read_up_to<T: DeserializeOwned>(
    from: &mut impl Read,
    bytes_max: u32,
) -> io::Result<T> {
    codec::decode(read_into(from, bytes_max, &mut Vec::new())?)
        .map_err(|_| ErrorKind::InvalidData.into())
}

/// Like [`read_up_to`], without decoding. A `buffer` that is used again need not be zeroed again.
pub(super) fn read_into<'a>(
    from: &mut impl Read,
    bytes_max: u32,
    buffer: &'a mut Vec<u8>,
) -> io::Result<&'a [u8]> {
    // `read_to_end` retries after a signal, so suspending the process (Ctrl-Z) loses nothing.
    let mut bytes = Vec::new();
    from.take(PREFIX_BYTES as u64).read_to_end(&mut bytes)?;
    let length = match bytes.first_chunk() {
        Some(length) => u32::from_le_bytes(*length),
        None if bytes.is_empty() => return Err(ErrorKind::UnexpectedEof.into()),
        None => return Err(ErrorKind::InvalidData.into()),
    };
    if length > bytes_max {
        return Err(ErrorKind::InvalidData.into());
    }

    if buffer.len() > KEPT_BYTES_MAX {
        *buffer = Vec::new();
    }
    let length = length as usize;
    for start in (0..length).step_by(READ_BYTES_MAX) {
        let end = length.min(start + READ_BYTES_MAX);
        buffer.resize(buffer.len().max(end), 0);
        from.read_exact(&mut buffer[start..end]).map_err(|error| match error.kind() {
            ErrorKind::UnexpectedEof => ErrorKind::InvalidData.into(),
            _ => error,
        })?;
    }
    Ok(&buffer[..length])
}

/// Writes one frame from a single buffer.
///
/// # Errors
///
/// Returns `InvalidInput` if the value exceeds [`FRAME_BYTES_MAX`], or any I/O error.
pub fn write<T: Serialize>(to: &mut impl Write, value: &T) -> io::Result<()> {
    write_all(to, std::slice::from_ref(value))
}

/// Writes several frames from a single buffer.
///
/// # Errors
///
/// The same as [`write()`]. If any value is too long, nothing is written.
pub(super) fn write_all<T: Serialize>(to: &mut impl Write, values: &[T]) -> io::Result<()> {
    write_up_to(to, values, FRAME_BYTES_MAX)
}

/// Like [`write_all`], with another limit for each frame.
pub(super) fn write_up_to<T: Serialize>(
    to: &mut impl Write,
    values: &[T],
    bytes_max: u32,
) -> io::Result<()> {
    let mut bytes = Vec::new();
    for value in values {
        let start = bytes.len();
        bytes.extend_from_slice(&[0; PREFIX_BYTES]);
        codec::encode_into(value, &mut bytes);
        let prefix = length_prefix(bytes.len() - start - PREFIX_BYTES, bytes_max)?;
        bytes[start..start + PREFIX_BYTES].copy_from_slice(&prefix);
    }
    to.write_all(&bytes)
}

/// Like [`write_up_to`], for one frame whose encoding is given in parts.
pub(super) fn write_parts(to: &mut impl Write, parts: &[&[u8]], bytes_max: u32) -> io::Result<()> {
    let prefix = length_prefix(parts.iter().map(|part| part.len()).sum(), bytes_max)?;
    let mut slices = vec![IoSlice::new(&prefix)];
    slices.extend(parts.iter().map(|part| IoSlice::new(part)));

    let mut rest = &mut slices[..];
    while !rest.is_empty() {
        match to.write_vectored(rest) {
            Ok(0) => return Err(ErrorKind::WriteZero.into()),
            Ok(written) => IoSlice::advance_slices(&mut rest, written),
            Err(error) if error.kind() == ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

fn length_prefix(length: usize, bytes_max: u32) -> io::Result<[u8; PREFIX_BYTES]> {
    match u32::try_from(length) {
        Ok(length) if length <= bytes_max => Ok(length.to_le_bytes()),
        _ => Err(io::Error::new(ErrorKind::InvalidInput, TooLongError)),
    }
}

#[derive(Debug, thiserror::Error)]
#[error("frame too long")]
struct TooLongError;

/// Whether a write failed because of the frame's length. Sockets report `InvalidInput` too.
pub(super) fn is_too_long(error: &io::Error) -> bool {
    error.get_ref().is_some_and(|inner| inner.is::<TooLongError>())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn error_kind(from: &mut impl Read) -> ErrorKind {
        read::<String>(from).unwrap_err().kind()
    }

    #[test]
    fn distinguishes_end_of_stream_from_truncation() {
        let mut bytes = Vec::new();
        write(&mut bytes, &"banana".to_string()).unwrap();
        let mut stream = &bytes[..];
        assert_eq!(read::<String>(&mut stream).unwrap(), "banana");
        assert_eq!(error_kind(&mut stream), ErrorKind::UnexpectedEof);
        for end in 1..bytes.len() {
            assert_eq!(error_kind(&mut &bytes[..end]), ErrorKind::InvalidData, "{end}");
        }
    }

    /// A stream in which every other read is interrupted.
    struct Interrupted<'a> {
        bytes: &'a [u8],
        was_interrupted: bool,
    }

    impl Read for Interrupted<'_> {
        fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
            self.was_interrupted = !self.was_interrupted;
            if self.was_interrupted {
                Err(ErrorKind::Interrupted.into())
            } else {
                self.bytes.read(buffer)
            }
        }
    }

    #[test]
    fn retries_interrupted_reads() {
        let mut bytes = Vec::new();
        write(&mut bytes, &"banana".to_string()).unwrap();
        let mut stream = Interrupted { bytes: &bytes, was_interrupted: false };
        assert_eq!(read::<String>(&mut stream).unwrap(), "banana");
    }

    #[test]
    fn reused_buffer_yields_only_its_frame() {
        let mut buffer = Vec::new();
        for (byte, length) in (1..).zip([5, READ_BYTES_MAX + 1, 3, 0, KEPT_BYTES_MAX + 1, 2]) {
            let (frame, mut stream) = (vec![byte; length], Vec::new());
            write_parts(&mut stream, &[&frame], u32::MAX).unwrap();
            assert!(read_into(&mut &stream[..], u32::MAX, &mut buffer).unwrap() == frame);
        }
        assert!(buffer.capacity() < READ_BYTES_MAX);
    }

    /// A stream that takes three bytes at a time, and in which every other write is interrupted.
    #[derive(Default)]
    struct Narrow {
        bytes: Vec<u8>,
        was_interrupted: bool,
    }

    impl Write for Narrow {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            self.was_interrupted = !self.was_interrupted;
            if self.was_interrupted {
                return Err(ErrorKind::Interrupted.into());
            }
            self.bytes.write(&bytes[..bytes.len().min(3)])
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn parts_survive_short_and_interrupted_writes() {
        let mut stream = Narrow::default();
        write_parts(&mut stream, &[b"", b"b", b"", b"anana", b""], u32::MAX).unwrap();
        assert_eq!(stream.bytes, b"\x06\0\0\0banana");
    }

    #[test]
    fn rejects_oversized_frames() {
        let claim = (FRAME_BYTES_MAX + 1).to_le_bytes();
        assert_eq!(error_kind(&mut &claim[..]), ErrorKind::InvalidData);
        let long = "x".repeat(FRAME_BYTES_MAX as usize + 1);
        assert!(write(&mut Vec::new(), &long).is_err());
        let parts: [&[u8]; 2] = [b"ba", b"nana"];
        assert!(write_parts(&mut Vec::new(), &parts, 6).is_ok());
        assert!(write_parts(&mut Vec::new(), &parts, 5).is_err());
    }
}
