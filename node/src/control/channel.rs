//! The byte stream of a control connection, authenticated with keys from the handshake.
//!
//! Each direction is a series of *records*: a length, that many bytes, and a tag. The tag covers the
//! bytes and the record's number, so whatever carries the connection cannot insert, change, repeat
//! or reorder anything. A [Unix socket](super::unix) needs no records, because nothing else carries it.

use std::fmt;
use std::io::{self, ErrorKind, IoSlice, Read, Write};
use std::ops::Range;

use constant_time_eq::constant_time_eq;

use super::socket::Socket;

const LENGTH_BYTES: usize = 4;
const TAG_BYTES: usize = 16;
/// The most data in one record, which the receiver buffers until it has checked the tag.
const DATA_BYTES_MAX: usize = 64 << 10;

/// A control connection.
///
/// A `read` reads from the socket at most once, and fails with `Interrupted` if that completes no
/// record. A peer that trickles bytes therefore cannot evade the caller's deadline.
pub(super) struct Channel<S = Socket> {
    pub(super) socket: S,
    records: Option<Box<Records>>,
}

struct Records {
    outgoing: Direction,
    incoming: Direction,
    /// The latest incoming record.
    buffer: Vec<u8>,
    /// How many bytes of an incomplete record have arrived.
    filled: usize,
    /// The part of `buffer` that is authenticated and not yet read.
    unread: Range<usize>,
}

struct Direction {
    key: [u8; 32],
    /// The number of the next record.
    number: u64,
}

impl<S> Channel<S> {
    /// Authenticates all further bytes with these keys.
    pub(super) fn new(socket: S, outgoing: [u8; 32], incoming: [u8; 32]) -> Self {
        let [outgoing, incoming] = [outgoing, incoming].map(|key| Direction { key, number: 0 });
        let records = Records { outgoing, incoming, buffer: Vec::new(), filled: 0, unread: 0..0 };
        Self { socket, records: Some(Box::new(records)) }
    }

    /// Uses a socket that no other user can reach.
    pub(super) fn private(socket: S) -> Self {
        Self { socket, records: None }
    }
}

impl<S: Read> Read for Channel<S> {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        let Some(records) = &mut self.records else { return self.socket.read(out) };
        if records.unread.is_empty() {
            records.receive(&mut self.socket)?;
        }
        let count = (&records.buffer[records.unread.clone()]).read(out)?;
        records.unread.start += count;
        Ok(count)
    }
}

impl<S: Write> Write for Channel<S> {
    fn write(&mut self, data: &[u8]) -> io::Result<usize> {
        self.write_vectored(&[IoSlice::new(data)])
    }

    fn write_vectored(&mut self, parts: &[IoSlice<'_>]) -> io::Result<usize> {
        let Some(records) = &mut self.records else { return self.socket.write_vectored(parts) };
        let length = parts.iter().map(|part| part.len()).sum::<usize>().min(DATA_BYTES_MAX);
        if length == 0 {
            return Ok(0);
        }

        let end = LENGTH_BYTES + length;
        let mut record = Vec::with_capacity(end + TAG_BYTES);
        record.extend((length as u32).to_le_bytes());
        for part in parts {
            record.extend_from_slice(&part[..part.len().min(end - record.len())]);
        }
        record.extend(records.outgoing.next_tag(&record[LENGTH_BYTES..]));
        self.socket.write_all(&record).map(|()| length)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.socket.flush()
    }
}

/// Omits the keys.
impl fmt::Debug for Channel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.socket.fmt(f)
    }
}

impl Records {
    /// Reads more of a record, and checks it once it is complete. At the end of the stream, `unread`
    /// stays empty.
    fn receive(&mut self, socket: &mut impl Read) -> io::Result<()> {
        let end = self.expected_bytes()?;
        self.buffer.resize(end.max(self.buffer.len()), 0);
        match socket.read(&mut self.buffer[self.filled..end])? {
            0 => return Ok(()),
            count => self.filled += count,
        }
        if self.filled < self.expected_bytes()? {
            return Err(ErrorKind::Interrupted.into());
        }

        let data = LENGTH_BYTES..end - TAG_BYTES;
        let tag = self.incoming.next_tag(&self.buffer[data.clone()]);
        if !constant_time_eq(&tag, &self.buffer[data.end..end]) {
            return Err(ErrorKind::InvalidData.into());
        }

        self.filled = 0;
        self.unread = data;
        Ok(())
    }

    /// The size of the incoming record, as far as it is known.
    fn expected_bytes(&self) -> io::Result<usize> {
        match self.buffer[..self.filled].first_chunk().map(|it| u32::from_le_bytes(*it) as usize) {
            None => Ok(LENGTH_BYTES),
            Some(length @ 1..=DATA_BYTES_MAX) => Ok(LENGTH_BYTES + length + TAG_BYTES),
            Some(_) => Err(ErrorKind::InvalidData.into()),
        }
    }
}

impl Direction {
    fn next_tag(&mut self, data: &[u8]) -> [u8; TAG_BYTES] {
        // The data comes first, because BLAKE3 is fastest on aligned chunks.
        let mut hasher = blake3::Hasher::new_keyed(&self.key);
        let hash = hasher.update(data).update(&self.number.to_le_bytes()).finalize();
        self.number += 1;
        std::array::from_fn(|index| hash.as_bytes()[index])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn written(parts: &[&[u8]]) -> Vec<u8> {
        let mut channel = Channel::new(Vec::new(), [1; 32], [2; 32]);
        parts.iter().for_each(|part| channel.write_all(part).unwrap());
        channel.socket
    }

    /// The data that the other end reads before the stream ends or fails.
    fn accepted(socket: impl Read) -> Vec<u8> {
        let (mut channel, mut data) = (Channel::new(socket, [2; 32], [1; 32]), Vec::new());
        let _ = channel.read_to_end(&mut data);
        data
    }

    #[test]
    fn carries_any_length_in_any_segments() {
        let long = vec![7; 2 * DATA_BYTES_MAX + 1];
        let parts = [b"one", &long[..], b"two"];
        let bytes = written(&parts);
        for split in 0..30 {
            assert!(accepted(bytes[..split].chain(&bytes[split..])) == parts.concat(), "{split}");
        }
    }

    #[test]
    fn joins_parts_up_to_a_full_record() {
        let long = vec![7; DATA_BYTES_MAX];
        let parts = [b"one", &long[..], b"two"];
        let mut channel = Channel::new(Vec::new(), [1; 32], [2; 32]);
        assert_eq!(channel.write_vectored(&parts.map(IoSlice::new)).unwrap(), DATA_BYTES_MAX);
        assert!(accepted(&channel.socket[..]) == parts.concat()[..DATA_BYTES_MAX]);
    }

    #[test]
    fn rejects_changed_repeated_and_skipped_records() {
        let bytes = written(&[b"one", b"two"]);
        let (first, second) = bytes.split_at(bytes.len() / 2);
        assert_eq!(accepted(first.chain(first).chain(second)), b"one");
        assert_eq!(accepted(second), b"");
        for index in first.len()..bytes.len() {
            let mut changed = bytes.clone();
            changed[index] ^= 1;
            assert_eq!(accepted(&changed[..]), b"one", "{index}");
            assert_eq!(accepted(&bytes[..index]), b"one", "{index}");
        }
    }

    #[test]
    fn records_match_docs() {
        let tag = blake3::keyed_hash(&[1; 32], b"two\x01\0\0\0\0\0\0\0");
        let second = [b"\x03\0\0\0two", &tag.as_bytes()[..16]].concat();
        assert!(written(&[b"one", b"two"]).ends_with(&second));
    }
}
