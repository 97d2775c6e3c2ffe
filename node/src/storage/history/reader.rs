//! Reads the history on any thread, while it is being written.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::sync::{Arc, Mutex};

use gossip_protocol::history::{Block, LoadError, Run, Segments};
use gossip_protocol::{Filter, MessageId};
use rustix::io::Errno;

use super::index::Index;
use super::{SegmentId, frame};
use crate::storage::volume::{Mode, Volume};
use crate::sync::lock;

/// The indexes of sealed segments stay in memory up to this size.
const CACHED_BYTES_MAX: usize = 16 << 20;

/// A handle for reading a node's history.
#[derive(Clone, Debug)]
pub(crate) struct HistoryReader {
    volume: Arc<dyn Volume>,
    indexes: Arc<Mutex<Indexes>>,
}

#[derive(Debug, Default)]
struct Indexes {
    /// Every segment, with its index if that is in memory.
    segments: BTreeMap<SegmentId, Option<Index>>,
    /// The sealed ones among those, oldest first, with their sizes.
    cached: VecDeque<(SegmentId, usize)>,
}

impl Indexes {
    /// Lets a segment's index leave memory once others need the room.
    fn release(&mut self, segment: SegmentId) {
        let Some(Some(index)) = self.segments.get(&segment) else { return };
        let bytes = index.bytes();
        while self.cached.iter().map(|(_, bytes)| bytes).sum::<usize>() + bytes > CACHED_BYTES_MAX
            && let Some((oldest, _)) = self.cached.pop_front()
        {
            self.segments.entry(oldest).and_modify(|index| *index = None);
        }
        self.cached.push_back((segment, bytes));
    }
}

/// The writer's side.
impl HistoryReader {
    pub(super) fn new(volume: Arc<dyn Volume>) -> Self {
        Self { volume, indexes: Arc::default() }
    }

    /// Adds a segment. One that is not sealed has its `index` in memory.
    pub(super) fn insert(&self, segment: SegmentId, index: Option<Index>) {
        lock(&self.indexes).segments.insert(segment, index);
    }

    pub(super) fn update(&self, segment: SegmentId, change: impl FnOnce(&mut Index)) {
        if let Some(Some(index)) = lock(&self.indexes).segments.get_mut(&segment) {
            change(index);
        }
    }

    /// Returns the index of a segment that has just been sealed.
    pub(super) fn on_sealed(&self, segment: SegmentId) -> Option<Index> {
        let mut indexes = lock(&self.indexes);
        indexes.release(segment);
        indexes.segments.get(&segment)?.clone()
    }

    pub(super) fn remove(&self, segment: SegmentId) {
        let mut indexes = lock(&self.indexes);
        indexes.segments.remove(&segment);
        indexes.cached.retain(|(other, _)| *other != segment);
    }
}

impl HistoryReader {
    fn with_index<T>(
        &self,
        segment: SegmentId,
        read: impl FnOnce(&Index) -> T,
    ) -> Result<T, LoadError> {
        if let Some(index) = lock(&self.indexes).segments.get(&segment).ok_or(LoadError::Dropped)? {
            return Ok(read(index));
        }

        let volume = &*self.volume;
        let index = Index::load(volume, segment).map_or_else(|| Index::scan(volume, segment), Ok);
        let index = index.map_err(|error| self.classify(segment, &error))?;
        let result = read(&index);

        let mut indexes = lock(&self.indexes);
        if let Some(place @ None) = indexes.segments.get_mut(&segment) {
            *place = Some(index);
            indexes.release(segment);
        }
        Ok(result)
    }

    fn classify(&self, segment: SegmentId, error: &io::Error) -> LoadError {
        let passing = [Errno::MFILE, Errno::NFILE, Errno::NOMEM, Errno::AGAIN];
        if !lock(&self.indexes).segments.contains_key(&segment) {
            LoadError::Dropped
        } else if Errno::from_io_error(error).is_some_and(|errno| passing.contains(&errno)) {
            LoadError::Unavailable
        } else {
            tracing::error!("cannot read {} of the history: {error}", segment.name());
            LoadError::Damaged
        }
    }
}

impl Segments for HistoryReader {
    fn find(&self, segment: u64, id: MessageId) -> Result<Option<Run>, LoadError> {
        self.with_index(SegmentId(segment), |index| index.runs.find(id))
    }

    fn may_match(&self, segment: u64, block: u64, filter: Filter<'_>) -> bool {
        // Loading the block reports any error.
        self.with_index(SegmentId(segment), |index| index.may_match(block, filter)).unwrap_or(true)
    }

    fn load(&self, segment: u64, block: u64) -> Result<Block, LoadError> {
        let segment = SegmentId(segment);
        let place = self.with_index(segment, |it| it.block(block))?.ok_or(LoadError::Damaged)?;
        let file = self.volume.open(&segment.name(), Mode::Read);
        let bytes = file.and_then(|file| file.read(place.start.into(), place.len()));
        let bytes = bytes.map_err(|error| self.classify(segment, &error))?;

        let parts = Vec::from_iter(frame::intact(segment, place.start, &bytes).map(|it| it.body));
        if parts.iter().map(|body| frame::HEADER_BYTES + body.len()).sum::<usize>() < place.len() {
            tracing::error!(
                "{} of the history is damaged after byte {}",
                segment.name(),
                place.start
            );
        }
        Ok(Block::new(bytes, &parts))
    }
}
