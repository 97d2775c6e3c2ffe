//! The index of a segment: which *block* has each message. A block is the frames that are read at once.
//!
//! A sealed segment has its index in a file of three frames: a summary, which is all that a start reads, the
//! blocks with their runs, and the topics of each block. Release 0.3.0 neither writes nor reads the third. The file
//! is never synced, because [`Index::scan`] rebuilds it.

use std::io;
use std::ops::Range;

use gossip_protocol::history::{BlockTopics, Runs, unpack};
use gossip_protocol::{Filter, codec};

use super::SegmentId;
use super::frame::{self, Frame, HEADER_BYTES, Header};
use crate::storage::volume::{Mode, Volume};

/// A block, and a frame, ends with the message that reaches this size.
pub(super) const BLOCK_BYTES: usize = 256 << 10;
/// What a run takes in memory.
const RUN_BYTES: usize = 130;

#[derive(Clone, Debug, Default)]
pub(super) struct Index {
    /// The offset of each block.
    blocks: Vec<u32>,
    /// The topics of each block. It is empty if the file had none.
    topics: Vec<BlockTopics>,
    /// Their places are blocks.
    pub(super) runs: Runs,
    /// The offset after the last frame.
    pub(super) len: u32,
    /// The index after that of the last message.
    pub(super) end: u64,
}

/// What a segment has, without where.
#[derive(Debug)]
pub(super) struct Summary {
    /// As in [`Index`].
    pub(super) len: u32,
    pub(super) end: u64,
    /// Their place is the segment.
    pub(super) runs: Runs,
}

/// The result of reading a whole segment.
#[derive(Debug)]
pub(super) struct Scan {
    pub(super) frames: Vec<Frame>,
    /// The offset and the index after all that is known to have been written, even if it is damaged.
    pub(super) len: u32,
    pub(super) end: u64,
    pub(super) is_damaged: bool,
    /// Whether the remains of an unfinished commit follow, or the file has no room for an end mark.
    pub(super) is_torn: bool,
}

impl Scan {
    /// Bad bytes are damage if a later frame says that they had been synced. Otherwise the segment ends there.
    pub(super) fn of(segment: SegmentId, bytes: &[u8]) -> Self {
        let intact = Vec::from_iter(frame::intact(segment, 0, bytes));
        let synced = intact.iter().map(|frame| frame.header.synced).max().unwrap_or(0);
        let mut scan =
            Self { frames: Vec::new(), len: 0, end: 0, is_damaged: false, is_torn: false };
        let mut used = 0;

        for frame in intact {
            if frame.header.offset != scan.len {
                if scan.len >= synced {
                    break;
                }
                scan.is_damaged = true;
            }

            used = frame.body.end;
            scan.end = frame.header.first + unpack(&bytes[frame.body.clone()]).count() as u64;
            if frame.body.is_empty() {
                scan.len = frame.header.offset;
            } else {
                scan.len = used as u32;
                scan.frames.push(frame);
            }
        }

        scan.is_torn = bytes[used..].iter().any(|byte| *byte != 0)
            || bytes.len() < scan.len as usize + HEADER_BYTES;
        scan
    }

    pub(super) fn index(&self, bytes: &[u8]) -> Index {
        let mut index = Index::default();
        for Frame { header, body } in &self.frames {
            let body = &bytes[body.clone()];
            index.add(header.offset, &Runs::of(body), &BlockTopics::of(body));
        }
        Index { len: self.len, end: self.end, ..index }
    }
}

impl Index {
    /// Rebuilds the index of a segment.
    pub(super) fn scan(volume: &dyn Volume, segment: SegmentId) -> io::Result<Self> {
        let bytes = segment.read(volume)?;
        Ok(Scan::of(segment, &bytes).index(&bytes))
    }

    /// Adds the frame at `offset`.
    pub(super) fn add(&mut self, offset: u32, runs: &Runs, topics: &BlockTopics) {
        if self.blocks.last().is_none_or(|start| (offset - start) as usize >= BLOCK_BYTES) {
            self.blocks.push(offset);
            self.topics.push(BlockTopics::default());
        }

        let block = self.blocks.len() - 1;
        self.runs.extend(runs.moved_to(block as u64));
        self.topics[block].add(topics);
    }

    pub(super) fn may_match(&self, block: u64, filter: Filter<'_>) -> bool {
        self.topics.get(block as usize).is_none_or(|topics| topics.may_match(filter))
    }

    /// Returns about how much memory it takes.
    pub(super) fn bytes(&self) -> usize {
        self.runs.iter().count() * RUN_BYTES
            + self.topics.iter().map(BlockTopics::bytes).sum::<usize>()
    }

    pub(super) fn block(&self, number: u64) -> Option<Range<u32>> {
        let mut offsets = self.blocks.get(usize::try_from(number).ok()?..)?.iter().copied();
        Some(offsets.next()?..offsets.next().unwrap_or(self.len))
    }

    pub(super) fn summary(&self, segment: SegmentId) -> Summary {
        let mut runs = Runs::default();
        runs.extend(self.runs.moved_to(segment.0));
        Summary { len: self.len, end: self.end, runs }
    }

    /// Writes the index file, and returns its length.
    pub(super) fn save(&self, volume: &dyn Volume, segment: SegmentId) -> io::Result<u64> {
        let details = [codec::encode(&self.blocks), self.runs.encode()].concat();
        let mut topics = Vec::new();
        self.topics.iter().for_each(|block| codec::encode_into(block, &mut topics));

        let mut bytes = Vec::new();
        for body in [self.summary(segment).runs.encode(), details, topics] {
            let header = Header { offset: bytes.len() as u32, synced: self.len, first: self.end };
            bytes.extend(header.encode(segment, &body));
            bytes.extend(body);
        }

        let file = volume.open(&segment.index_name(), Mode::Write)?;
        file.set_len(0)?;
        file.write(0, &bytes)?;
        Ok(bytes.len() as u64)
    }

    /// Returns `None` unless the index file is readable and intact.
    pub(super) fn load(volume: &dyn Volume, segment: SegmentId) -> Option<Self> {
        let bytes =
            volume.open(&segment.index_name(), Mode::Read).ok()?.read(0, usize::MAX).ok()?;
        let mut frames = frame::intact(segment, 0, &bytes);
        let (summary, Frame { header, body }) = (frames.next()?, frames.next()?);
        if summary.header.offset > 0 || header.offset as usize != summary.body.end {
            return None;
        }

        let (blocks, used) = codec::decode_prefix(&bytes[body.clone()]).ok()?;
        let runs = Runs::decode(&bytes[body][used..])?;
        let topics = frames.next().map_or(Some(Vec::new()), |it| decode_topics(&bytes[it.body]))?;
        Some(Self { blocks, topics, runs, len: header.synced, end: header.first })
    }
}

fn decode_topics(mut bytes: &[u8]) -> Option<Vec<BlockTopics>> {
    let mut blocks = Vec::new();
    while !bytes.is_empty() {
        let (topics, used) = codec::decode_prefix(bytes).ok()?;
        blocks.push(topics);
        bytes = &bytes[used..];
    }
    Some(blocks)
}

impl Summary {
    /// Returns `None` unless the start of the index file is readable and intact.
    pub(super) fn load(volume: &dyn Volume, segment: SegmentId) -> Option<Self> {
        let file = volume.open(&segment.index_name(), Mode::Read).ok()?;
        let bytes = file.read(0, frame::stated_bytes(&file.read(0, HEADER_BYTES).ok()?)?).ok()?;
        let frame = frame::intact(segment, 0, &bytes).next().filter(|it| it.header.offset == 0)?;
        let runs = Runs::decode(&bytes[frame.body])?;
        Some(Self { len: frame.header.synced, end: frame.header.first, runs })
    }
}
