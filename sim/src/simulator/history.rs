//! The simulated history of a node: segments in memory, behind a slow disk.
//!
//! A write takes the disk's latency, and a crash loses it or leaves it unreported. Only a few blocks can be
//! loaded in that time.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Range, RangeInclusive};
use std::time::Duration;

use gossip_protocol::history::{
    Block, BlockTopics, Fetched, HistorySize, LoadError, PageJob, Run, Runs, Segments, unpack,
};
use gossip_protocol::{Filter, MessageId, Node, Now};

use super::disk::Disk;
use super::nanos;

/// A segment is full at this fraction of the history's limit.
const SEGMENTS: usize = 10;
const LOADS_PER_LATENCY: u32 = 8;

/// A node's history on disk; see [`Application::history`](super::Application::history). Not a stable API.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HistorySettings {
    /// The size above which the oldest segments are dropped.
    pub bytes_max: usize,
    /// The time that a write or a few loads take.
    pub latency: Duration,
}

#[derive(Debug, Default)]
struct Segment {
    is_fetched: bool,
    /// The packed messages of each write. A damaged block is empty.
    blocks: Vec<Vec<u8>>,
    index: Runs,
    topics: Vec<BlockTopics>,
    bytes: usize,
}

#[derive(Debug)]
struct Write {
    ends_at: u64,
    /// The node's store when the write began.
    disk: Disk,
    end: u64,
    messages: Vec<u8>,
    fetched: Vec<u8>,
}

#[derive(Debug)]
pub(super) struct History {
    settings: HistorySettings,
    /// The size for which its disk has room.
    disk_bytes: usize,
    /// Whether a limit has changed since the last write began.
    has_new_limit: bool,
    segments: BTreeMap<u64, Segment>,
    last_segment: u64,
    /// The index after the last message from the store, and the store's revision then.
    end: u64,
    revision: u64,
    write: Option<Write>,
    jobs: Vec<PageJob>,
    /// The loads that are left until `ready_at`.
    loads: Cell<u32>,
    ready_at: u64,
    /// Whether the next write of fetched messages fails.
    pub(super) fails_fetched_write: bool,
    /// When it loads no page for other nodes.
    pub(super) stall: Range<u64>,
    /// Since when it has had each message that can be read.
    pub(super) since: BTreeMap<MessageId, u64>,
    /// All messages that it has had, those that it has dropped, and those that were damaged.
    pub(super) ever: BTreeSet<MessageId>,
    pub(super) dropped: BTreeSet<MessageId>,
    pub(super) damaged: BTreeSet<MessageId>,
    /// What it has dropped since its limit last grew.
    pub(super) beyond_limit: BTreeSet<MessageId>,
    /// When the last write began, and the periods in which messages arrived that were evicted before a write.
    written_at: u64,
    pub(super) lags: Vec<RangeInclusive<u64>>,
    /// When a crash or a new disk last lost messages that the node had stored.
    pub(super) lost_writes_at: u64,
}

impl History {
    pub(super) fn new(settings: HistorySettings, at: u64) -> Self {
        Self {
            settings,
            disk_bytes: usize::MAX,
            has_new_limit: false,
            segments: BTreeMap::new(),
            last_segment: 0,
            end: 0,
            revision: 0,
            write: None,
            jobs: Vec::new(),
            loads: Cell::new(LOADS_PER_LATENCY),
            ready_at: 0,
            fails_fetched_write: false,
            stall: 0..0,
            since: BTreeMap::new(),
            ever: BTreeSet::new(),
            dropped: BTreeSet::new(),
            damaged: BTreeSet::new(),
            beyond_limit: BTreeSet::new(),
            written_at: 0,
            lags: Vec::new(),
            lost_writes_at: at,
        }
    }

    /// Returns the size above which the oldest segments are dropped.
    pub(super) fn limit(&self) -> usize {
        self.settings.bytes_max.min(self.disk_bytes)
    }

    /// Whether the disk, and not the option, sets that.
    pub(super) fn is_disk_short(&self) -> bool {
        self.disk_bytes < self.settings.bytes_max
    }

    /// Changes the option, the room on the disk, or both.
    pub(super) fn set_limits(&mut self, bytes_max: Option<usize>, disk_bytes: Option<usize>) {
        let before = self.limit();
        self.settings.bytes_max = bytes_max.unwrap_or(self.settings.bytes_max);
        self.disk_bytes = disk_bytes.unwrap_or(self.disk_bytes);

        self.has_new_limit = true;
        if self.limit() > before {
            self.beyond_limit.clear();
        }
    }

    /// When its node has to run next.
    pub(super) fn due(&self) -> Option<u64> {
        let is_loading = self.loads.get() < LOADS_PER_LATENCY || !self.jobs.is_empty();
        self.write
            .iter()
            .map(|write| write.ends_at)
            .chain(is_loading.then_some(self.ready_at))
            .min()
    }

    /// Makes the node run again soon, as after a load.
    pub(super) fn wake(&self) {
        self.loads.update(|loads| loads.min(LOADS_PER_LATENCY - 1));
    }

    /// Tells a node that has just been restored what its history has.
    pub(super) fn on_start(&mut self, node: &mut Node, now: Now) {
        for (number, segment) in &self.segments {
            node.on_history_gained(now, segment.index.moved_to(*number), false);
        }
        self.report(node);
    }

    /// Ends the write in progress if it is half done, and loses it otherwise. A graceful stop saves all.
    pub(super) fn on_stop(&mut self, at: u64, node: &mut Node, disk: &mut Disk, is_graceful: bool) {
        self.jobs.clear();
        if !is_graceful {
            self.lost_writes_at = at;
        }
        let half = nanos(self.settings.latency) / 2;
        if let Some(write) = self.write.take().filter(|it| is_graceful || it.ends_at <= at + half) {
            self.apply(at, write, disk, |_, _| ());
        }
        if is_graceful {
            let write = self.begin_write(at, node, disk);
            self.apply(at, write, disk, |_, _| ());
        }
    }

    /// Does what a driver's storage threads do.
    pub(super) fn drive(&mut self, at: u64, now: Now, node: &mut Node, disk: &mut Disk) {
        if self.has_new_limit {
            node.report_history_size(self.size());
        }
        if let Some(write) = self.write.take_if(|write| write.ends_at <= at) {
            if !write.fetched.is_empty() && std::mem::take(&mut self.fails_fetched_write) {
                node.report_storage(Err("the disk has failed".into()));
                self.report(node);
                self.write = Some(self.begin_write(at, node, disk));
                return;
            }

            node.report_storage(Ok(()));
            self.apply(at, write, disk, |runs, is_fetched| {
                node.on_history_gained(now, runs, is_fetched)
            });
            self.trim(at, node);
            self.report(node);
        }
        let has_news = node.stored().end > self.end || node.store_revision() != self.revision;
        if self.write.is_none() && (has_news || self.has_new_limit || node.has_fetched()) {
            let mut write = self.begin_write(at, node, disk);
            write.fetched = Fetched::pack(node.take_fetched(now));
            self.write = Some(write);
        }

        if self.ready_at <= at {
            self.loads.set(LOADS_PER_LATENCY);
            self.ready_at = at + nanos(self.settings.latency);
            for mut job in std::mem::take(&mut self.jobs) {
                // A page that is cut short is continued by the next.
                let _ = job.run(self);
                node.on_page_job(now, job);
            }
        }
        if !self.stall.contains(&at) {
            self.jobs.extend(std::iter::from_fn(|| node.next_page_job()));
        }
    }

    fn report(&self, node: &mut Node) {
        node.report_history_size(self.size());
        node.on_write_ended(self.end);
    }

    fn size(&self) -> HistorySize {
        HistorySize {
            bytes: self.bytes() as u64,
            bytes_max: self.limit() as u64,
            configured_bytes_max: self.settings.bytes_max as u64,
        }
    }

    pub(super) fn bytes(&self) -> usize {
        self.segments.values().map(|segment| segment.bytes).sum()
    }

    fn begin_write(&mut self, at: u64, node: &mut Node, disk: &Disk) -> Write {
        let mut messages = Vec::new();
        let first = self.end.max(node.stored().start);
        let last_written_at = std::mem::replace(&mut self.written_at, at);
        self.lags.extend((self.end < first).then_some(last_written_at..=at));
        self.has_new_limit = false;

        let end = node.pack_messages(first, usize::MAX, usize::MAX, &mut messages);
        let mut disk = disk.clone();
        disk.save(node, at);

        self.revision = node.store_revision();
        Write {
            ends_at: at + nanos(self.settings.latency),
            disk,
            end,
            messages,
            fetched: Vec::new(),
        }
    }

    fn apply(
        &mut self,
        at: u64,
        write: Write,
        disk: &mut Disk,
        mut on_runs: impl FnMut(Vec<Run>, bool),
    ) {
        let members = std::mem::take(&mut disk.members);
        *disk = write.disk;
        disk.members = members;
        self.end = write.end;

        let segment_bytes = self.limit() / SEGMENTS;
        for (mut packed, is_fetched) in [(&write.messages[..], false), (&write.fetched, true)] {
            while let Some(last) =
                unpack(packed).take_while(|it| it.start < segment_bytes / 4).last()
            {
                let block;
                (block, packed) = packed.split_at(last.end);
                on_runs(self.append(at, block, is_fetched), is_fetched);
            }
        }
    }

    fn append(&mut self, at: u64, block: &[u8], is_fetched: bool) -> Vec<Run> {
        let open = self.segments.iter().rev().find(|(_, it)| it.is_fetched == is_fetched);
        let open = open.filter(|(_, segment)| segment.bytes < self.limit() / SEGMENTS);
        let number = open.map_or(self.last_segment + 1, |(number, _)| *number);
        self.last_segment = self.last_segment.max(number);

        let runs = Runs::of(block);
        let segment =
            self.segments.entry(number).or_insert(Segment { is_fetched, ..Segment::default() });
        segment.index.extend(runs.moved_to(segment.blocks.len() as u64));
        segment.topics.push(BlockTopics::of(block));
        segment.blocks.push(block.to_vec());
        segment.bytes += block.len();

        for id in runs.iter().flat_map(Run::ids) {
            self.since.entry(id).or_insert(at);
            self.ever.insert(id);
        }
        runs.moved_to(number).collect()
    }

    /// Drops segments in the order of a real history.
    fn trim(&mut self, at: u64, node: &mut Node) {
        while self.bytes() > self.limit() {
            let from_store = self.segments.iter().find(|(_, segment)| !segment.is_fetched);
            let candidates = self.segments.iter().filter(|(_, it)| it.is_fetched).chain(from_store);
            let oldest =
                candidates.min_by_key(|(_, it)| it.index.iter().map(|run| run.last_stamp).max());
            let Some((&number, segment)) = oldest else { break };

            self.dropped.extend(segment.index.iter().flat_map(Run::ids));
            self.beyond_limit.extend(segment.index.iter().flat_map(Run::ids));
            self.segments.remove(&number);
            node.on_segment_dropped(number);
            self.recount(at);
        }
    }

    /// Makes a block unreadable. `choice` selects it.
    pub(super) fn damage(&mut self, at: u64, choice: usize) {
        let mut blocks = Vec::from_iter(self.segments.values_mut().flat_map(|it| &mut it.blocks));
        if let Some(index) = choice.checked_rem(blocks.len()) {
            self.damaged.extend(Runs::of(blocks[index]).iter().flat_map(Run::ids));
            blocks[index].clear();
            self.recount(at);
        }
    }

    fn recount(&mut self, at: u64) {
        let blocks = self.segments.values().flat_map(|segment| &segment.blocks);
        let ids =
            blocks.flat_map(|block| Vec::from_iter(Runs::of(block).iter().flat_map(Run::ids)));
        self.since = ids.map(|id| (id, self.since.get(&id).copied().unwrap_or(at))).collect();
    }
}

impl Segments for History {
    fn find(&self, segment: u64, id: MessageId) -> Result<Option<Run>, LoadError> {
        Ok(self.segments.get(&segment).ok_or(LoadError::Dropped)?.index.find(id))
    }

    fn may_match(&self, segment: u64, block: u64, filter: Filter<'_>) -> bool {
        self.segments.get(&segment).is_none_or(|it| it.topics[block as usize].may_match(filter))
    }

    fn load(&self, segment: u64, block: u64) -> Result<Block, LoadError> {
        let bytes = &self.segments.get(&segment).ok_or(LoadError::Dropped)?.blocks[block as usize];
        self.loads.set(self.loads.get().checked_sub(1).ok_or(LoadError::Unavailable)?);
        Ok(Block::new(bytes.clone(), std::slice::from_ref(&(0..bytes.len()))))
    }
}
