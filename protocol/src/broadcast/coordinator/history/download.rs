//! Receives one stream of pages from a member's history: its catalogue, or the messages of one request.
//!
//! A page is acknowledged when it is taken, so the disk sets the pace.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use super::fetched::Page;
use crate::broadcast::transport::chunk_set::ChunkSet;
use crate::datagram::extension::Extension;
use crate::datagram::history::{PAGE_BYTES_MAX, PageId, WINDOW_BYTES, WantHistory, Wanted};
use crate::datagram::transfer::{CHUNK_BYTES, Chunk, ChunkRange};
use crate::effects::Effects;
use crate::ids::NodeId;
use crate::time::Monotonic;

/// The request is repeated this often, or once per RTT, because it or its acknowledgement may be lost.
const REPEAT_INTERVAL: Duration = Duration::from_millis(200);
/// The most pages that arrive at a time. An honest source has fewer bytes in flight than they can hold.
const PAGES_MAX: usize = 4_096;

/// Numbers this node's streams. A member takes only a higher token for a new stream.
#[derive(Debug, Default)]
pub(super) struct Tokens(u64);

impl Tokens {
    fn request(&mut self, wanted: Wanted) -> WantHistory {
        self.0 += 1;
        WantHistory { token: self.0, next_page: 0, wanted }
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
    request: WantHistory,
    pages: BTreeMap<u32, Arriving>,
    has_ended: bool,
    requested_at: Monotonic,
    progress_at: Monotonic,
}

impl Download {
    pub(super) fn begin(
        fx: &mut Effects,
        tokens: &mut Tokens,
        peer: NodeId,
        addr: Option<SocketAddr>,
        wanted: Wanted,
    ) -> Self {
        let mut download = Self {
            peer,
            addr,
            request: tokens.request(wanted),
            pages: BTreeMap::new(),
            has_ended: false,
            requested_at: fx.now,
            progress_at: fx.now,
        };
        download.send_request(fx);
        download
    }

    /// Replaces the stream with another from the same member.
    pub(super) fn restart(&mut self, fx: &mut Effects, tokens: &mut Tokens, wanted: Wanted) {
        *self = Self::begin(fx, tokens, self.peer, self.addr, wanted);
    }

    /// Stops the member from sending the rest of its window, by a request for nothing.
    pub(super) fn cancel(mut self, fx: &mut Effects, tokens: &mut Tokens) {
        if !self.has_ended {
            self.restart(fx, tokens, Wanted::Messages(Vec::new()));
        }
    }

    pub(super) fn wanted(&self) -> &Wanted {
        &self.request.wanted
    }

    /// Whether the last page has been taken.
    pub(super) fn has_ended(&self) -> bool {
        self.has_ended
    }

    /// Whether the next page is complete.
    pub(super) fn has_page(&self) -> bool {
        self.pages.get(&self.request.next_page).is_some_and(|page| page.missing.is_empty())
    }

    /// Repeats the request if that is due, and returns for how long the member has sent nothing.
    pub(super) fn keep_alive(&mut self, fx: &mut Effects) -> Duration {
        if self.has_page() || self.has_ended {
            self.progress_at = fx.now;
        }

        let rtt = fx.sessions.rtt(self.peer).smoothed().unwrap_or_default();
        if !self.has_ended && fx.now.since(self.requested_at) >= REPEAT_INTERVAL.max(rtt) {
            self.send_request(fx);
        }
        fx.now.since(self.progress_at)
    }

    pub(super) fn on_chunk(&mut self, now: Monotonic, chunk: &Chunk<'_>) {
        let Some(page) = PageId::of(chunk.id).and_then(|id| self.page_mut(id)) else { return };
        let start = chunk.index as usize * CHUNK_BYTES;
        let end = start + chunk.bytes.len();
        let is_whole = end == page.bytes.len() || end.is_multiple_of(CHUNK_BYTES);
        let Some(place) = page.bytes.get_mut(start..end).filter(|_| is_whole) else { return };

        place.copy_from_slice(chunk.bytes);
        (chunk.index..end.div_ceil(CHUNK_BYTES) as u32)
            .for_each(|index| _ = page.missing.remove(index));
        self.progress_at = now;
    }

    /// Takes the complete pages at the front, and acknowledges them.
    pub(super) fn take_pages(&mut self, fx: &mut Effects) -> Vec<Page> {
        let mut pages = Vec::new();
        while self.has_page()
            && let Some(arrived) = self.pages.remove(&self.request.next_page)
        {
            let page = pages.push_mut(Page::new(arrived.bytes));
            self.request.next_page = self.request.next_page.saturating_add(1);
            if page.header.is_last {
                self.has_ended = true;
                self.pages.clear();
            }
        }

        if !pages.is_empty() {
            self.progress_at = fx.now;
            self.send_request(fx);
        }
        pages
    }

    /// Returns the page that a chunk belongs to, unless that is not expected or there is no room.
    fn page_mut(&mut self, id: PageId) -> Option<&mut Arriving> {
        if self.has_ended || id.token != self.request.token || id.number < self.request.next_page {
            return None;
        }

        if !self.pages.contains_key(&id.number) {
            let bytes = id.bytes as usize;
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

    fn send_request(&mut self, fx: &mut Effects) {
        self.requested_at = fx.now;
        fx.send_repair_at(self.peer, self.addr, &Extension::WantHistory(self.request.clone()));
    }
}
