//! Sends survey answers page by page. An answer longer than one page is cached as a *snapshot*, so
//! that all its pages come from the same encoding even if the node's state changes meanwhile.

use std::collections::VecDeque;
use std::time::Duration;

use super::{ANSWER_BYTES_MAX, BURST_PAGES, send_response};
use crate::datagram::extension::{Outcome, PAGE_BYTES, Page, Request};
use crate::effects::Effects;
use crate::ids::{NodeId, PeerAddr};
use crate::time::Monotonic;

/// The maximum number of cached answers. If one is evicted, its transfer starts again.
const CACHED_MAX: usize = 16;
/// How long an answer stays cached after it was last requested.
const CACHED_FOR: Duration = Duration::from_secs(5);

#[derive(Debug, Default)]
pub(super) struct Responder {
    /// The cached answers, least recently requested first.
    cache: VecDeque<Snapshot>,
    /// The number of the latest snapshot.
    snapshots: u64,
}

/// An encoded answer to one survey.
#[derive(Debug)]
struct Snapshot {
    /// The surveying node and its survey id.
    survey: (NodeId, u64),
    number: u64,
    bytes: Vec<u8>,
    expires: Monotonic,
}

impl Responder {
    /// Sends the requested pages if the answer is cached, and returns whether it is.
    pub(super) fn respond_from_cache(
        &mut self,
        fx: &mut Effects,
        to: PeerAddr,
        request: &Request,
    ) -> bool {
        let index = self.cache.iter().position(|snapshot| snapshot.survey == survey_of(request));
        let Some(snapshot) = index.and_then(|index| self.cache.remove(index)) else { return false };
        self.send_pages(fx, to, request, snapshot, request.offset as usize);
        true
    }

    /// Sends the first pages of a new answer.
    pub(super) fn respond(
        &mut self,
        fx: &mut Effects,
        to: PeerAddr,
        request: &Request,
        bytes: Vec<u8>,
    ) {
        if bytes.len() > ANSWER_BYTES_MAX {
            return send_response(fx, to, &request.envelope, Outcome::Unsupported(fx.config.node));
        }
        self.snapshots += 1;
        let survey = survey_of(request);
        let snapshot = Snapshot { survey, number: self.snapshots, bytes, expires: fx.now };
        self.send_pages(fx, to, request, snapshot, 0);
    }

    /// Sends a burst of pages starting at byte `offset`, and caches the snapshot if it has several
    /// pages.
    fn send_pages(
        &mut self,
        fx: &mut Effects,
        to: PeerAddr,
        request: &Request,
        snapshot: Snapshot,
        offset: usize,
    ) {
        let length = snapshot.bytes.len();
        for start in (offset..length).step_by(PAGE_BYTES).take(BURST_PAGES) {
            let page = Page {
                wall: fx.wall,
                snapshot: snapshot.number,
                length: length as u32,
                offset: start as u32,
                bytes: snapshot.bytes[start..length.min(start + PAGE_BYTES)].to_vec(),
            };
            send_response(fx, to, &request.envelope, Outcome::Page(page));
        }

        if length > PAGE_BYTES {
            if self.cache.len() == CACHED_MAX {
                self.cache.pop_front();
            }
            self.cache.push_back(Snapshot { expires: fx.now + CACHED_FOR, ..snapshot });
        }
    }

    pub(super) fn deadline(&self) -> Option<Monotonic> {
        self.cache.front().map(|snapshot| snapshot.expires)
    }

    pub(super) fn expire(&mut self, now: Monotonic) {
        self.cache.retain(|snapshot| snapshot.expires > now);
    }
}

fn survey_of(request: &Request) -> (NodeId, u64) {
    (request.envelope.route[0], request.envelope.survey)
}
