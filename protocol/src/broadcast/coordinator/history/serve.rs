//! Answers the members that fetch from this node's history. Each has one stream of pages at a time.
//!
//! The driver loads a page apart from the node, as a [`PageJob`].

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::broadcast::history::{
    History, LoadError, Loss, Replay, Run, Saved, Segments, Sink, Taken, pack,
};
use crate::broadcast::store::Store;
use crate::broadcast::transport::Transport;
use crate::datagram::codec;
use crate::datagram::history::{
    CATALOGUE_RANGES_MAX, Catalogue, PAGE_BYTES, PageHeader, PageId, WINDOW_BYTES, WantHistory,
    Wanted,
};
use crate::effects::Effects;
use crate::ids::set::{IdRange, IdSet};
use crate::ids::topic::Filter;
use crate::ids::{Incarnation, MessageId, NodeId, Origin};
use crate::time::{Monotonic, Wall};

/// The most streams that have not ended. A further member gets no answer, and asks again.
const STREAMS_MAX: usize = 64;
/// All streams share this many windows.
const WINDOWS: usize = 4;
/// The most unacknowledged pages of a stream, however short they are.
const PAGES_MAX: usize = 32;
/// A stream ends after this long without a request.
const SILENCE_MAX: Duration = Duration::from_secs(30);

/// The loading of one page. Not a stable API.
#[derive(Debug)]
pub struct PageJob {
    peer: NodeId,
    stream: StreamId,
    replay: Replay,
    expiry: Wall,
    page: Page,
}

impl PageJob {
    /// Reads the page from the disk.
    ///
    /// # Errors
    ///
    /// Fails with [`LoadError::Unavailable`] if `segments` does. The job may be handed back all the same.
    pub fn run(&mut self, segments: &dyn Segments) -> Result<(), LoadError> {
        self.replay.read(segments, self.expiry, &mut self.page)
    }

    pub(super) fn take_losses(&mut self) -> impl Iterator<Item = Loss> {
        self.replay.losses.drain(..)
    }
}

#[derive(Debug)]
struct Page {
    bytes: Vec<u8>,
    /// The last message of each sender.
    reached: BTreeMap<Origin, u64>,
}

impl Page {
    fn new(header: PageHeader) -> Self {
        let mut bytes = codec::encode(&header);
        if !header.is_last {
            // The last message takes a page beyond its size, which would double the buffer.
            bytes.reserve_exact(PAGE_BYTES + PAGE_BYTES / 16);
        }
        Self { bytes, reached: BTreeMap::new() }
    }
}

impl Sink for Page {
    fn is_full(&self) -> bool {
        self.bytes.len() >= PAGE_BYTES
    }

    fn filter(&self) -> Option<Filter<'_>> {
        None
    }

    fn skip(&mut self, _: &Run, _: MessageId, _: bool) -> bool {
        false
    }

    fn take(&mut self, message: &Saved<'_>, bytes: &[u8]) -> Taken {
        pack(&mut self.bytes, |to| to.extend_from_slice(bytes));
        self.reached.insert(message.rumor.id.origin, message.rumor.id.sequence);
        Taken::Yes
    }
}

/// The member's incarnation and its token.
type StreamId = (Incarnation, u64);

#[derive(Debug, Default)]
struct Stream {
    id: StreamId,
    /// What is left to load; `None` once the last page is made.
    remaining: Option<IdSet>,
    replay: Replay,
    is_loading: bool,
    /// The unacknowledged pages.
    pages: BTreeMap<u32, Vec<u8>>,
    next_page: u32,
    heard_at: Monotonic,
}

impl Stream {
    fn page_id(&self, number: u32, page: &[u8]) -> MessageId {
        PageId { token: self.id.1, number, bytes: page.len() as u32 }.id()
    }

    fn send(&mut self, fx: &Effects, transport: &mut Transport, to: NodeId, page: Vec<u8>) {
        transport.send_history(fx, to, self.page_id(self.next_page, &page), page.len());
        self.pages.insert(self.next_page, page);
        self.next_page += 1;
    }

    fn has_ended(&self) -> bool {
        self.remaining.is_none() && !self.is_loading && self.pages.is_empty()
    }

    fn needs_page(&self, window: usize) -> bool {
        self.remaining.is_some()
            && !self.is_loading
            && self.pages.len() < PAGES_MAX
            && self.pages.values().map(Vec::len).sum::<usize>() < window
    }
}

#[derive(Debug, Default)]
pub(in crate::broadcast) struct Streams(BTreeMap<NodeId, Stream>);

impl Streams {
    /// Returns a page that `to` has yet to acknowledge.
    pub(in crate::broadcast) fn page(&self, to: NodeId, id: PageId) -> Option<&[u8]> {
        let stream = self.0.get(&to).filter(|stream| stream.id.1 == id.token)?;
        stream.pages.get(&id.number).map(Vec::as_slice).filter(|it| it.len() == id.bytes as usize)
    }

    pub(in crate::broadcast) fn expire(&mut self, now: Monotonic) {
        self.0.retain(|_, stream| now.since(stream.heard_at) < SILENCE_MAX);
    }

    /// `catalogue` takes the limits of a request for one.
    pub(super) fn on_request(
        &mut self,
        fx: &Effects,
        transport: &mut Transport,
        from: NodeId,
        request: &WantHistory,
        catalogue: impl FnOnce(u64, Option<Duration>) -> Catalogue,
    ) {
        if self.0.len() == STREAMS_MAX && !self.0.contains_key(&from) {
            self.0.retain(|_, stream| !stream.has_ended());
        }

        let id = (fx.sessions.incarnation_of(from).unwrap_or(0), request.token);
        let is_new = self.0.get(&from).map_or(self.0.len() < STREAMS_MAX, |stream| stream.id < id);

        // The rest of a stream that this node has forgotten cannot be numbered.
        if is_new && request.next_page == 0 {
            let mut stream = Stream { id, ..Stream::default() };
            match request.wanted {
                Wanted::Messages(ref ids) => stream.remaining = Some(ids.iter().copied().collect()),
                Wanted::Catalogue { bytes_max, age_max_ms } => {
                    let catalogue = catalogue(bytes_max, age_max_ms.map(Duration::from_millis));
                    let page =
                        codec::encode(&(PageHeader { is_last: true, wall: fx.wall }, catalogue));
                    stream.send(fx, transport, from, page);
                }
            }
            self.0.insert(from, stream);
        }

        if let Some(stream) = self.0.get_mut(&from).filter(|stream| stream.id == id) {
            stream.heard_at = fx.now;
            stream.pages.retain(|number, _| *number >= request.next_page);
        }
    }

    pub(super) fn next_job(
        &mut self,
        now: Wall,
        expiry: Wall,
        history: &History,
    ) -> Option<PageJob> {
        let active = self.0.values().filter(|stream| stream.remaining.is_some()).count();
        let window = WINDOW_BYTES * WINDOWS / active.max(WINDOWS);
        let (peer, stream) = self.0.iter_mut().find(|(_, stream)| stream.needs_page(window))?;

        if stream.replay.has_ended() {
            let remaining = stream.remaining.iter().flat_map(|remaining| remaining.ids().iter());
            let on_disk = remaining.flat_map(|ids| history.on_disk.ids().common_with(ids));
            let mut senders = BTreeSet::new();
            let first = on_disk.filter(|ids| senders.insert(ids.origin));
            stream.replay = Replay::new(first.filter_map(|ids| history.lead(ids)).collect());
        }

        let is_last = stream.replay.has_ended();
        stream.remaining.take_if(|_| is_last);
        stream.is_loading = true;
        let page = Page::new(PageHeader { is_last, wall: now });
        let replay = std::mem::take(&mut stream.replay);
        Some(PageJob { peer: *peer, stream: stream.id, replay, expiry, page })
    }

    pub(super) fn on_job(&mut self, fx: &Effects, transport: &mut Transport, job: PageJob) {
        let PageJob { peer, stream: id, replay, page, .. } = job;
        let Some(stream) = self.0.get_mut(&peer).filter(|stream| stream.id == id) else { return };
        stream.is_loading = false;
        stream.replay = replay;

        if let Some(remaining) = &mut stream.remaining {
            let sent =
                page.reached.iter().filter_map(|(it, last)| IdRange::spanning(*it, 1, *last));
            sent.for_each(|ids| remaining.subtract(ids));
        }
        if !page.reached.is_empty() || stream.remaining.is_none() {
            stream.send(fx, transport, peer, page.bytes);
        }
    }
}

/// Lists the newest segments that a history of `bytes_max` would keep.
pub(super) fn catalogue(
    fx: &Effects,
    store: &Store,
    bytes_max: u64,
    age_max: Option<Duration>,
) -> Catalogue {
    let Some(history) = &store.ledger.history else { return Catalogue::default() };
    let expiry = age_max.map(|age| fx.wall - age).unwrap_or_default();

    let mut segments = BTreeMap::<u64, (u64, u64)>::new();
    for run in history.runs.iter() {
        let (newest, bytes) = segments.entry(run.place).or_default();
        *newest = run.last_stamp.max(*newest);
        *bytes += run.bytes;
    }
    let mut segments = Vec::from_iter(segments);
    segments.sort_unstable_by_key(|(segment, (newest, _))| Reverse((*newest, *segment)));

    let mut room = Some(bytes_max);
    let fitting = segments.into_iter().map_while(|(segment, (_, bytes))| {
        room = room?.checked_sub(bytes);
        Some(segment)
    });
    let fitting = BTreeSet::from_iter(fitting);
    let runs =
        history.runs.iter().filter(|run| fitting.contains(&run.place) && run.newest >= expiry);
    let offered: IdSet = runs.map(|run| run.ids).collect();

    let mut ranges = Vec::new();
    for ids in offered.ids().iter() {
        ranges.extend(store.held().missing_in(ids).map(|ids| (ids, false)));
        ranges.extend(store.held().common_with(ids).map(|ids| (ids, true)));
    }
    ranges.sort_by_cached_key(|(ids, _)| history.run_from(ids.first_id()).map(|it| it.first_stamp));
    ranges.drain(..ranges.len().saturating_sub(CATALOGUE_RANGES_MAX));
    Catalogue { ranges }
}
