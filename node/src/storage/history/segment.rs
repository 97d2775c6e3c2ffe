//! The names of segments, and the writing of one.

use std::io;

use super::frame::{HEADER_BYTES, Header};
use crate::storage::volume::{Mode, Volume, VolumeFile};

/// Zeros are written ahead of shorter commits, so that a sync changes none of the file system's metadata.
const SHORT_COMMIT_BYTES: usize = 16 << 10;
const AHEAD_BYTES: u64 = 256 << 10;
/// They are written a page at a time. A longer write makes Linux cache them as one large folio, all of which
/// each commit would dirty.
const ZEROS: [u8; 4_096] = [0; _];

/// Where the messages of a segment come from. Each has segments of its own, so that old history does not
/// keep newer messages company when it is dropped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Source {
    /// The node's store, in the order of their indexes.
    Store,
    /// Another node's history.
    Fetch,
}

/// A rising number, 31 random bits, and one bit for the [`Source`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct SegmentId(pub(super) u64);

impl SegmentId {
    pub(super) fn after(last: Option<Self>, source: Source) -> io::Result<Self> {
        let number = last.map_or(0, |last| last.0 >> 32) + 1;
        // With the highest bit set, zeros never look like the start of a frame.
        let salt = u32::from_le_bytes(crate::key::random()?) & !1 | 1 << 31;
        Ok(Self(number << 32 | u64::from(salt) | u64::from(source == Source::Fetch)))
    }

    /// Returns the id in the name of a segment or of its index.
    pub(super) fn of_file(name: &str) -> Option<Self> {
        let id = Self(u64::from_str_radix(name.get(..16)?, 16).ok()?);
        (name == id.name() || name == id.index_name()).then_some(id)
    }

    pub(super) fn source(self) -> Source {
        if self.0 & 1 == 0 { Source::Store } else { Source::Fetch }
    }

    pub(super) fn salt(self) -> [u8; 4] {
        (self.0 as u32).to_le_bytes()
    }

    pub(super) fn name(self) -> String {
        format!("{:016x}.log", self.0)
    }

    pub(super) fn index_name(self) -> String {
        format!("{:016x}.index", self.0)
    }

    pub(super) fn read(self, volume: &dyn Volume) -> io::Result<Vec<u8>> {
        volume.open(&self.name(), Mode::Read)?.read(0, u32::MAX as usize)
    }
}

/// A segment that is not sealed yet.
#[derive(Debug)]
pub(super) struct Writer {
    id: SegmentId,
    /// Opened by the first change, so that a directory that is refused stays as it is.
    file: Option<Box<dyn VolumeFile>>,
    /// The offset and the index after the last commit.
    len: u32,
    end: u64,
    /// An upper bound on the file's length.
    file_bytes: u64,
    /// Whether all commits are synced, and only an end mark and zeros follow. If not, it can only be sealed.
    is_clean: bool,
}

impl Writer {
    pub(super) fn new(id: SegmentId) -> Self {
        Self { id, file: None, len: 0, end: 0, file_bytes: 0, is_clean: true }
    }

    /// Takes over a segment from an earlier start.
    pub(super) fn recovered(id: SegmentId, len: u32, end: u64, file_bytes: u64) -> Self {
        Self { id, file: None, len, end, file_bytes, is_clean: false }
    }

    pub(super) fn len(&self) -> u32 {
        self.len
    }

    pub(super) fn file_bytes(&self) -> u64 {
        self.file_bytes
    }

    pub(super) fn is_clean(&self) -> bool {
        self.is_clean
    }

    /// Writes one frame for each body and its first index, and syncs them. `end` is the index after them.
    /// The file is expected to grow to `planned_bytes`.
    pub(super) fn commit(
        &mut self,
        volume: &dyn Volume,
        frames: &[(u64, &[u8])],
        end: u64,
        planned_bytes: u64,
    ) -> io::Result<()> {
        self.is_clean = false;
        let file = open(&mut self.file, volume, self.id)?;
        let bytes: usize = frames.iter().map(|(_, body)| HEADER_BYTES + body.len()).sum();
        let marked = u64::from(self.len) + (bytes + HEADER_BYTES) as u64;

        if marked > self.file_bytes {
            let ahead = if bytes < SHORT_COMMIT_BYTES { AHEAD_BYTES } else { 0 };
            self.file_bytes = planned_bytes.clamp(marked, marked + ahead);
            for offset in (marked..self.file_bytes).step_by(ZEROS.len()) {
                file.write(offset, &ZEROS[..ZEROS.len().min((self.file_bytes - offset) as usize)])?;
            }
        }

        let mut offset = self.len;
        for &(first, body) in frames {
            let header = Header { offset, synced: self.len, first };
            file.write(offset.into(), &header.encode(self.id, body))?;
            file.write(u64::from(offset) + HEADER_BYTES as u64, body)?;
            offset += (HEADER_BYTES + body.len()) as u32;
        }
        file.sync()?;
        if self.len == 0 {
            volume.sync()?;
        }

        (self.len, self.end) = (offset, end);
        // The commit stands without its mark.
        self.is_clean = mark(file, self.id, self.len, self.end).is_ok();
        Ok(())
    }

    /// Ends the file with a synced end mark.
    pub(super) fn seal(&mut self, volume: &dyn Volume) -> io::Result<()> {
        let file = open(&mut self.file, volume, self.id)?;
        let was_clean = std::mem::take(&mut self.is_clean);

        // This removes a failed commit. It comes first, because the syncs may fail as that did.
        let file_bytes = u64::from(self.len) + HEADER_BYTES as u64;
        file.set_len(file_bytes)?;
        self.file_bytes = file_bytes;

        // The mark says that all before it is synced, so it must not overtake that.
        if !was_clean {
            file.sync()?;
            volume.sync()?;
            mark(file, self.id, self.len, self.end)?;
        }
        file.sync()
    }
}

fn open<'a>(
    file: &'a mut Option<Box<dyn VolumeFile>>,
    volume: &dyn Volume,
    id: SegmentId,
) -> io::Result<&'a dyn VolumeFile> {
    let opened = file.take().map_or_else(|| volume.open(&id.name(), Mode::Write), Ok)?;
    Ok(&**file.insert(opened))
}

fn mark(file: &dyn VolumeFile, id: SegmentId, len: u32, end: u64) -> io::Result<()> {
    file.write(len.into(), &Header { offset: len, synced: len, first: end }.encode(id, &[]))
}
