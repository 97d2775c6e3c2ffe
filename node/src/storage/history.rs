//! The *history*: the node's messages in segment files, which outlast their eviction from memory.
//!
//! A commit appends [frames](frame) to one [`segment`], and syncs once. A full segment is *sealed*, and gets an
//! [`index`]. So is one that a failure or an earlier start has left, so nothing is ever written behind the
//! remains of a commit. The oldest segments are dropped as [`room`] requires, except those from which the next
//! start would fill the node's store.

mod bulk;
mod frame;
mod index;
mod reader;
mod recovery;
mod room;
mod segment;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::time::Duration;

use gossip_protocol::Wall;
use gossip_protocol::history::{BlockTopics, Run, Runs, unpack};

pub(super) use self::bulk::BulkWriter;
use self::frame::HEADER_BYTES;
use self::index::{BLOCK_BYTES, Index};
pub(crate) use self::reader::HistoryReader;
use self::room::Room;
use self::segment::{SegmentId, Source, Writer};
use super::volume::{Volume, ignoring};

/// With a retention age, a segment spans this fraction of it, and at least [`SPAN_MIN`].
const SPANS: u32 = 8;
const SPAN_MIN: Duration = Duration::from_secs(1);

/// Messages of the store with their indexes, in that order.
pub(super) type Indexed = Vec<(u64, Vec<u8>)>;

/// What is to be dropped, apart from what exceeds the limit on size.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Upkeep {
    pub(crate) now: Wall,
    pub(crate) age_max: Option<Duration>,
    /// How many of the oldest segments are unwanted.
    pub(crate) excess_segments: usize,
}

/// What has happened to the history, and its state afterwards.
#[derive(Debug, Default)]
pub(crate) struct Changes {
    /// The runs that it has gained, each with its segment as its place.
    pub(crate) runs: Vec<Run>,
    pub(crate) fetched_runs: Vec<Run>,
    pub(crate) dropped: Vec<u64>,
    /// The index after the last message from the store.
    pub(crate) end: u64,
    pub(crate) bytes: u64,
    pub(crate) bytes_max: u64,
    pub(crate) configured_bytes_max: u64,
    /// Pruning up to this index would let a segment be dropped.
    pub(crate) blocked_until: Option<u64>,
    /// When the next segment expires that is not blocked in that way.
    pub(crate) expires_at: Option<Wall>,
}

#[derive(Debug, Default)]
struct Segment {
    /// The length of its files.
    bytes: u64,
    /// The index after its last message from the store.
    end: u64,
    /// When its oldest and its newest message were sent.
    oldest: Option<Wall>,
    newest: Wall,
    last_stamp: u64,
    /// `None` once it is sealed.
    writer: Option<Writer>,
}

impl Segment {
    fn add(&mut self, id: SegmentId, runs: &Runs, end: u64) {
        self.oldest = runs.iter().map(|run| run.oldest).chain(self.oldest).min();
        self.newest = runs.iter().map(|run| run.newest).fold(self.newest, Wall::max);
        self.last_stamp = runs.iter().map(|run| run.last_stamp).fold(self.last_stamp, u64::max);
        self.end = if id.source() == Source::Store { end } else { 0 };
    }
}

/// The body of a frame that is about to be written.
struct Part<'a> {
    first: u64,
    end: u64,
    body: &'a [u8],
    runs: Runs,
    topics: BlockTopics,
}

#[derive(Debug)]
pub(super) struct History {
    volume: Arc<dyn Volume>,
    reader: HistoryReader,
    segments: BTreeMap<SegmentId, Segment>,
    last: Option<SegmentId>,
    /// The indexes of the messages that the next start needs.
    first: u64,
    end: u64,
    room: Room,
    upkeep: Upkeep,
    changes: Changes,
    /// Files that are still to be removed.
    litter: Vec<String>,
}

impl History {
    /// Returns a history without segments, whose next message has the index `first`.
    pub(super) fn empty(volume: Arc<dyn Volume>, first: u64) -> Self {
        Self {
            reader: HistoryReader::new(Arc::clone(&volume)),
            volume,
            segments: BTreeMap::new(),
            last: None,
            first,
            end: first,
            room: Room::default(),
            upkeep: Upkeep::default(),
            changes: Changes::default(),
            litter: Vec::new(),
        }
    }

    pub(super) fn reader(&self) -> HistoryReader {
        self.reader.clone()
    }

    pub(super) fn end(&self) -> u64 {
        self.end
    }

    /// Returns a number that changes whenever a segment is begun.
    pub(super) fn newest_segment(&self) -> Option<u64> {
        self.last.map(|id| id.0)
    }

    pub(super) fn set_limit(&mut self, bytes_max: u64) {
        self.room.configure(bytes_max);
    }

    pub(super) fn log_size(&self) {
        self.room.log(self.bytes());
    }

    /// Records that the next start needs no message below this index.
    pub(super) fn on_pruned(&mut self, below: u64) {
        self.first = self.first.max(below);
        self.end = self.end.max(below);
    }

    pub(super) fn take_changes(&mut self) -> Changes {
        let mut changes = std::mem::take(&mut self.changes);
        (changes.end, changes.bytes, changes.bytes_max) =
            (self.end, self.bytes(), self.room.limit());
        changes.configured_bytes_max = self.room.configured();

        if let Some(age) = self.upkeep.age_max {
            let times = self.segments.values().map(|it| (it.newest + age, it.end <= self.first));
            let times = times.filter(|(time, is_free)| *is_free || *time > self.upkeep.now);
            changes.expires_at = times.map(|(time, _)| time).min();
        }
        changes
    }

    fn bytes(&self) -> u64 {
        self.segments.values().map(|segment| segment.bytes).sum()
    }
}

/// Writing.
impl History {
    /// Appends packed messages of the store, from the index `first` on. Those that it has are skipped, so
    /// a call that has failed can be repeated.
    pub(super) fn append(&mut self, first: u64, packed: &[u8]) -> io::Result<()> {
        if first > self.end && !packed.is_empty() {
            let reason = "the batch does not continue the stored messages";
            return Err(io::Error::new(ErrorKind::InvalidInput, reason));
        }
        let known = unpack(packed).take(self.end.saturating_sub(first) as usize).last();
        self.write(Source::Store, self.end, &packed[known.map_or(0, |last| last.end)..])
    }

    /// Appends packed messages from another history.
    pub(super) fn append_fetched(&mut self, packed: &[u8]) -> io::Result<()> {
        self.write(Source::Fetch, 0, packed)
    }

    /// Seals the segments that a failure or an earlier start has left.
    pub(super) fn repair(&mut self) -> io::Result<()> {
        self.seal_where(|_, writer| !writer.is_clean())
    }

    pub(super) fn close(&mut self) -> io::Result<()> {
        self.seal_where(|_, _| true)
    }

    fn write(&mut self, source: Source, first: u64, packed: &[u8]) -> io::Result<()> {
        let planned = self.room.segment_bytes(self.bytes() + packed.len() as u64);
        let parts = split(first, packed, BLOCK_BYTES.min(planned as usize));
        let mut parts = &parts[..];

        while let Some(next) = parts.first() {
            let (id, len) = self.segment_for(source, next, planned)?;
            let mut room = planned.saturating_sub(len.into());
            let fits = |part: &&Part<'_>| {
                let was_free = room > 0;
                room = room.saturating_sub(part.body.len() as u64);
                was_free
            };
            let (now, later) = parts.split_at(parts.iter().take_while(fits).count());
            if let Err(error) = self.commit(id, now, planned) {
                // After a failed sync, Linux keeps the pages as if they were saved. They must be gone
                // before a restart can read them. If this fails too, the next write repeats it.
                let _ = self.repair();
                return Err(error);
            }
            parts = later;
        }
        Ok(())
    }

    /// Returns the segment that is to take `part`, and its length, which is below `planned`.
    fn segment_for(
        &mut self,
        source: Source,
        part: &Part<'_>,
        planned: u64,
    ) -> io::Result<(SegmentId, u32)> {
        let newest = part.runs.iter().map(|run| run.newest).max().unwrap_or_default();
        let span_max = self.upkeep.age_max.map_or(Duration::MAX, |age| SPAN_MIN.max(age / SPANS));
        let open = self.segments.iter().rev().find(|(id, _)| id.source() == source);
        if let Some((id, segment @ Segment { writer: Some(writer), .. })) = open
            && writer.is_clean()
            && u64::from(writer.len()) < planned
            && segment.oldest.is_none_or(|oldest| newest.since(oldest) <= span_max)
        {
            return Ok((*id, writer.len()));
        }

        self.seal_where(|id, _| id.source() == source)?;
        let id = *self.last.insert(SegmentId::after(self.last, source)?);
        self.segments.insert(id, Segment { writer: Some(Writer::new(id)), ..Segment::default() });
        self.reader.insert(id, Some(Index::default()));
        Ok((id, 0))
    }

    fn commit(&mut self, id: SegmentId, parts: &[Part<'_>], planned: u64) -> io::Result<()> {
        let (Some(segment), Some(Part { end, .. })) = (self.segments.get_mut(&id), parts.last())
        else {
            return Ok(());
        };
        let Some(writer) = &mut segment.writer else { return Ok(()) };

        let mut offset = writer.len();
        let frames = Vec::from_iter(parts.iter().map(|part| (part.first, part.body)));
        let result = writer.commit(&*self.volume, &frames, *end, planned);
        segment.bytes = writer.file_bytes();
        result?;
        self.room.on_written((writer.len() - offset).into());

        self.reader.update(id, |index| {
            for part in parts {
                index.add(offset, &part.runs, &part.topics);
                offset += (HEADER_BYTES + part.body.len()) as u32;
            }
            (index.len, index.end) = (offset, *end);
        });
        let mut runs = Runs::default();
        runs.extend(parts.iter().flat_map(|part| part.runs.moved_to(id.0)));
        segment.add(id, &runs, *end);

        match id.source() {
            Source::Store => {
                self.changes.runs.extend(runs.iter());
                self.end = *end;
            }
            Source::Fetch => self.changes.fetched_runs.extend(runs.iter()),
        }
        Ok(())
    }

    fn seal_where(&mut self, is_meant: impl Fn(SegmentId, &Writer) -> bool) -> io::Result<()> {
        let open = self.segments.iter().filter_map(|(id, it)| Some((*id, it.writer.as_ref()?)));
        let meant = open.filter(|(id, writer)| is_meant(*id, writer));

        for (id, is_empty) in Vec::from_iter(meant.map(|(id, it)| (id, it.len() == 0))) {
            if is_empty {
                // Frames of its failed commit must not come back with a crash.
                self.remove_file(&id.name())?;
                self.volume.sync()?;
                self.drop_segment(id);
            } else if let Some(segment) = self.segments.get_mut(&id)
                && let Some(writer) = &mut segment.writer
            {
                writer.seal(&*self.volume)?;
                // Without its file, the index is rebuilt when it is needed.
                let saved = self.reader.on_sealed(id).map(|index| index.save(&*self.volume, id));
                segment.bytes = writer.file_bytes() + saved.and_then(Result::ok).unwrap_or(0);
                segment.writer = None;
            }
        }
        Ok(())
    }
}

/// Dropping.
impl History {
    /// Drops what has expired or is unwanted, and makes room for `incoming` bytes.
    pub(super) fn trim(&mut self, upkeep: Upkeep, incoming: u64) -> io::Result<()> {
        self.upkeep = upkeep;
        self.room.measure(self.bytes(), self.volume.space()?);

        if let Some(age) = upkeep.age_max {
            let expired = self.segments.iter().filter(|(_, it)| it.newest + age <= upkeep.now);
            for id in Vec::from_iter(expired.map(|(id, _)| *id)) {
                if self.may_drop(id) {
                    self.shrink_by(id);
                }
            }
        }
        for _ in 0..upkeep.excess_segments {
            let Some(id) = self.oldest() else { break };
            self.shrink_by(id);
        }
        while self.bytes() + incoming > self.room.limit()
            && let Some(id) = self.oldest()
        {
            self.room.on_limit_reached();
            self.drop_segment(id);
        }

        self.sweep()
    }

    /// Drops a full segment's worth because the disk is full, or more if `incoming` bytes need that. Returns
    /// whether it has removed any file.
    pub(super) fn free_space(&mut self, incoming: u64) -> bool {
        let before = self.bytes();
        let wanted = self.room.segment_bytes(before).max(2 * incoming);
        while self.room.debt() < wanted
            && let Some(id) = self.oldest()
        {
            let bytes = self.shrink_by(id);
            self.room.on_borrowed(bytes);
        }

        if self.bytes() < before {
            tracing::warn!("the disk is full, so the oldest part of the history is dropped");
        }
        !self.litter.is_empty() && self.sweep().is_ok()
    }

    /// Returns the segment to drop next. Those from the store go in their order.
    fn oldest(&mut self) -> Option<SegmentId> {
        let from_store = self.segments.keys().copied().find(|id| id.source() == Source::Store);
        let from_store = from_store.filter(|id| self.may_drop(*id));
        let fetched = self.segments.keys().copied().filter(|id| id.source() == Source::Fetch);
        fetched.chain(from_store).min_by_key(|id| self.segments[id].last_stamp)
    }

    fn may_drop(&mut self, id: SegmentId) -> bool {
        let end = self.segments[&id].end;
        if end > self.first {
            self.changes.blocked_until = self.changes.blocked_until.into_iter().chain([end]).min();
        }
        end <= self.first
    }

    fn shrink_by(&mut self, id: SegmentId) -> u64 {
        let bytes = self.drop_segment(id);
        self.room.on_shrunk(bytes);
        bytes
    }

    /// Forgets a segment, and returns the bytes that [`History::sweep`] will free.
    fn drop_segment(&mut self, id: SegmentId) -> u64 {
        self.reader.remove(id);
        self.changes.dropped.push(id.0);
        self.litter.extend([id.index_name(), id.name()]);
        self.segments.remove(&id).map_or(0, |segment| segment.bytes)
    }

    fn sweep(&mut self) -> io::Result<()> {
        while let Some(name) = self.litter.last() {
            self.remove_file(name)?;
            self.litter.pop();
        }
        Ok(())
    }

    fn remove_file(&self, name: &str) -> io::Result<()> {
        ignoring(ErrorKind::NotFound, self.volume.remove(name))
    }
}

/// Returns whether a history would give a file this name.
pub(super) fn is_own_file(name: &str) -> bool {
    SegmentId::of_file(name).is_some()
}

/// Divides packed messages into parts that each end with the message that reaches `bytes_max`.
fn split(mut first: u64, mut packed: &[u8], bytes_max: usize) -> Vec<Part<'_>> {
    let mut parts = Vec::new();
    loop {
        let (mut count, mut len) = (0, 0);
        for message in unpack(packed) {
            (count, len) = (count + 1, message.end);
            if len >= bytes_max {
                break;
            }
        }
        if count == 0 {
            return parts;
        }

        let body;
        (body, packed) = packed.split_at(len);
        let (runs, topics) = (Runs::of(body), BlockTopics::of(body));
        parts.push(Part { first, end: first + count, body, runs, topics });
        first += count;
    }
}
