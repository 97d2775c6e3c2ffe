//! Fetches all that one member's history has and this one lacks: first its catalogue, and then the
//! messages, oldest first.
//!
//! A page is acknowledged when the driver takes it, so the disk sets the pace.

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::time::Duration;

use super::sources::Conditions;
use crate::broadcast::history::{Saved, pack, unpack};
use crate::broadcast::store::Store;
use crate::broadcast::transport::chunk_set::ChunkSet;
use crate::datagram::annotation::Annotation;
use crate::datagram::codec;
use crate::datagram::extension::Extension;
use crate::datagram::frame::Rumor;
use crate::datagram::history::{
    Catalogue, PAGE_BYTES_MAX, PageHeader, PageId, REQUEST_RANGES_MAX, WINDOW_BYTES, WantHistory,
    Wanted,
};
use crate::datagram::transfer::{CHUNK_BYTES, Chunk, ChunkRange};
use crate::effects::Effects;
use crate::ids::set::{IdRange, IdSet};
use crate::ids::{MessageId, NodeId};
use crate::time::{Monotonic, Wall};

/// The request is repeated this often, or once per RTT, because it or its acknowledgement may be lost.
const REPEAT_INTERVAL: Duration = Duration::from_millis(200);
/// A source that sends nothing for a gap timeout, and at least this long, is replaced.
const SILENCE_MIN: Duration = Duration::from_secs(5);
/// The most pages that arrive at a time. An honest source has fewer bytes in flight than they can hold.
const PAGES_MAX: usize = 4_096;

/// Messages from another history, which the driver has to add to its own. Not a stable API.
#[derive(Debug)]
pub struct Fetched {
    page: Vec<u8>,
    /// Where the packed messages begin.
    start: usize,
    /// The source's clock and this node's.
    sent_at: Wall,
    received_at: Wall,
    requested: Vec<IdRange>,
    payload_bytes_max: usize,
}

impl Fetched {
    fn messages(&self) -> impl Iterator<Item = Saved<'_>> {
        let packed = &self.page[self.start..];
        let messages = unpack(packed).filter_map(|range| Saved::decode(&packed[range]));
        messages
            .filter(|it| self.requested.iter().any(|ids| ids.overlaps(IdRange::one(it.rumor.id))))
    }

    /// Iterates over the messages that exceed this node's limit, and so are not saved.
    pub(super) fn oversize(&self) -> impl Iterator<Item = MessageId> {
        let messages = (self.page.len() > self.payload_bytes_max).then(|| self.messages());
        let rumors = messages.into_iter().flatten().map(|message| message.rumor);
        rumors.filter(|rumor| rumor.payload.len() > self.payload_bytes_max).map(|rumor| rumor.id)
    }

    /// Returns the messages of these pages, packed as they are to be saved.
    #[must_use]
    pub fn pack(pages: Vec<Self>) -> Vec<u8> {
        // The allocator keeps what a growing buffer leaves behind. The eighth is for the ages.
        let bytes: usize = pages.iter().map(|it| it.page.len()).sum();
        let mut packed = Vec::with_capacity(bytes + bytes / 8);
        pages.into_iter().for_each(|page| page.pack_into(&mut packed));
        packed
    }

    fn pack_into(&self, to: &mut Vec<u8>) {
        for message in self.messages() {
            let Rumor { payload, annotation, .. } = message.rumor;
            if payload.len() > self.payload_bytes_max {
                continue;
            }

            // Only the age can be compared between hosts. The path is of no use here.
            let aged = Annotation::with_age(annotation, message.age(self.sent_at));
            let annotation = aged.as_deref().unwrap_or(annotation);
            let rumor = Rumor { annotation, hops: 0, path: &[], ..message.rumor };
            pack(to, |to| Saved { rumor, received_at: self.received_at, flags: 0 }.encode(to));
        }
    }
}

#[derive(Debug)]
struct Arriving {
    bytes: Vec<u8>,
    missing: ChunkSet,
}

#[derive(Debug)]
pub(super) struct Download {
    pub(super) peer: NodeId,
    /// `None` for a neighbour.
    addr: Option<SocketAddr>,
    /// `None` once the download has ended.
    request: Option<WantHistory>,
    pages: BTreeMap<u32, Arriving>,
    /// All that the catalogue has offered, and the part that is not requested yet.
    wanted: IdSet,
    unrequested: VecDeque<IdRange>,
    requested_at: Monotonic,
    progress_at: Monotonic,
}

impl Download {
    pub(super) fn begin(
        fx: &mut Effects,
        peer: NodeId,
        last_token: &mut u64,
        bytes_max: u64,
        conditions: &Conditions<'_>,
    ) -> Self {
        let mut download = Self {
            peer,
            addr: conditions.address(peer).map(|peer| peer.addr),
            request: None,
            pages: BTreeMap::new(),
            wanted: IdSet::default(),
            unrequested: VecDeque::new(),
            requested_at: fx.now,
            progress_at: fx.now,
        };
        let age_max_ms =
            conditions.age_max.map(|age| u64::try_from(age.as_millis()).unwrap_or(u64::MAX));
        download.open(fx, last_token, Wanted::Catalogue { bytes_max, age_max_ms });
        download
    }

    pub(super) fn has_ended(&self) -> bool {
        self.request.is_none()
    }

    pub(super) fn wanted(&self) -> &IdSet {
        &self.wanted
    }

    /// Whether the next page is complete.
    pub(super) fn has_page(&self) -> bool {
        let next = self.request.as_ref().and_then(|request| self.pages.get(&request.next_page));
        next.is_some_and(|page| page.missing.is_empty())
    }

    /// Repeats the request if that is due. Returns false if the source has been silent for too long.
    pub(super) fn keep_alive(&mut self, fx: &mut Effects, gap_timeout: Duration) -> bool {
        if self.has_page() {
            self.progress_at = fx.now;
        }

        let rtt = fx.sessions.rtt(self.peer).smoothed().unwrap_or_default();
        if fx.now.since(self.requested_at) >= REPEAT_INTERVAL.max(rtt) {
            self.send_request(fx);
        }
        fx.now.since(self.progress_at) < gap_timeout.max(SILENCE_MIN)
    }

    pub(super) fn on_chunk(
        &mut self,
        fx: &mut Effects,
        store: &Store,
        chunk: &Chunk<'_>,
        last_token: &mut u64,
    ) {
        let Some(page) = PageId::of(chunk.id).and_then(|id| self.page_mut(id)) else { return };
        let start = chunk.index as usize * CHUNK_BYTES;
        let end = start + chunk.bytes.len();
        let is_whole = end == page.bytes.len() || end.is_multiple_of(CHUNK_BYTES);
        let Some(place) = page.bytes.get_mut(start..end).filter(|_| is_whole) else { return };

        place.copy_from_slice(chunk.bytes);
        (chunk.index..end.div_ceil(CHUNK_BYTES) as u32)
            .for_each(|index| _ = page.missing.remove(index));
        let is_complete = page.missing.is_empty();
        self.progress_at = fx.now;

        if is_complete {
            self.advance(fx, store, last_token, None);
        }
    }

    /// Returns the page that a chunk belongs to, unless that is not expected or there is no room.
    fn page_mut(&mut self, id: PageId) -> Option<&mut Arriving> {
        self.request.as_ref().filter(|it| it.token == id.token && it.next_page <= id.number)?;
        let bytes = id.bytes as usize;

        if !self.pages.contains_key(&id.number) {
            let used: usize = self.pages.values().map(|page| page.bytes.len()).sum();
            if used + bytes > WINDOW_BYTES + PAGE_BYTES_MAX || self.pages.len() >= PAGES_MAX {
                return None;
            }
            let count = bytes.div_ceil(CHUNK_BYTES) as u32;
            let missing = ChunkSet::of(count, &[ChunkRange { first: 0, count }]);
            self.pages.insert(id.number, Arriving { bytes: vec![0; bytes], missing });
        }
        self.pages.get_mut(&id.number)
    }

    pub(super) fn take_pages(
        &mut self,
        fx: &mut Effects,
        store: &Store,
        last_token: &mut u64,
    ) -> Vec<Fetched> {
        let mut taken = Vec::new();
        self.advance(fx, store, last_token, Some(&mut taken));
        taken
    }

    /// Deals with the complete pages at the front. Those with messages stay, unless they are `taken`.
    fn advance(
        &mut self,
        fx: &mut Effects,
        store: &Store,
        last_token: &mut u64,
        mut taken: Option<&mut Vec<Fetched>>,
    ) {
        let mut has_advanced = false;
        while self.has_page()
            && let Some(request) = &mut self.request
            && let Some(entry) = self.pages.first_entry()
        {
            let bytes = &entry.get().bytes;
            let invalid = (PageHeader { is_last: true, wall: Wall(0) }, bytes.len());
            let (header, start) = codec::decode_prefix(bytes).unwrap_or(invalid);

            match (&request.wanted, &mut taken) {
                (Wanted::Catalogue { .. }, _) => {
                    let catalogue =
                        codec::decode(&entry.remove().bytes[start..]).unwrap_or_default();
                    self.on_catalogue(fx, store, &catalogue);
                }
                (Wanted::Messages(_), _) if start == bytes.len() => drop(entry.remove()),
                (Wanted::Messages(_), None) => break,
                (Wanted::Messages(ids), Some(taken)) => taken.push(Fetched {
                    page: entry.remove().bytes,
                    start,
                    sent_at: header.wall,
                    received_at: fx.wall,
                    requested: ids.clone(),
                    payload_bytes_max: fx.config.limits.message_bytes_max(),
                }),
            }

            self.request.iter_mut().for_each(|it| it.next_page = it.next_page.saturating_add(1));
            has_advanced = !header.is_last;
            if header.is_last {
                self.request_next(fx, last_token);
            }
        }

        if has_advanced {
            self.send_request(fx);
        }
    }

    fn on_catalogue(&mut self, fx: &Effects, store: &Store, catalogue: &Catalogue) {
        let ledger = &store.ledger;
        let Some(history) = &ledger.history else { return };

        for &(ids, is_held) in catalogue.ranges.iter().filter(|(ids, _)| ids.last().is_some()) {
            // Repair fetches what the source holds, unless this node is done with it or its neighbours lack it.
            let last = match is_held || ids.origin == fx.me() {
                true => {
                    ledger.entry(ids.origin).map_or(0, |it| it.complete_up_to().max(it.evicted))
                }
                false => u64::MAX,
            };
            let ids = IdRange::spanning(ids.origin, 1, last).and_then(|it| it.common_with(ids));

            let lacking = ids.into_iter().flat_map(|ids| history.on_disk.ids().missing_in(ids));
            let lacking = lacking.flat_map(|ids| history.declined.ids().missing_in(ids));
            let lacking = lacking.flat_map(|ids| history.writing.ids().missing_in(ids));
            self.unrequested.extend(lacking.flat_map(|ids| ledger.held().missing_in(ids)));
        }
        self.wanted = self.unrequested.iter().copied().collect();
    }

    /// Opens the next stream, or ends the download.
    fn request_next(&mut self, fx: &mut Effects, last_token: &mut u64) {
        let count = self.unrequested.len().min(REQUEST_RANGES_MAX);
        if count > 0 {
            let ids = self.unrequested.drain(..count).collect();
            self.open(fx, last_token, Wanted::Messages(ids));
        } else {
            // The last acknowledgement lets the source free its pages.
            self.send_request(fx);
            self.request = None;
            self.pages.clear();
        }
    }

    fn open(&mut self, fx: &mut Effects, last_token: &mut u64, wanted: Wanted) {
        *last_token += 1;
        self.request = Some(WantHistory { token: *last_token, next_page: 0, wanted });
        self.pages.clear();
        self.progress_at = fx.now;
        self.send_request(fx);
    }

    fn send_request(&mut self, fx: &mut Effects) {
        if let Some(request) = self.request.clone() {
            self.requested_at = fx.now;
            fx.send_repair_at(self.peer, self.addr, &Extension::WantHistory(request));
        }
    }
}
