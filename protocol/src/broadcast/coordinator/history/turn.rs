//! A *turn*: the time in which one source sends the messages of its offer, oldest first.
//!
//! Sources take turns, so that a slow one is found out and replaced.

use std::time::Duration;

use super::conditions::Conditions;
use super::download::{Download, Tokens};
use super::fetched::Fetched;
use super::offer::Offer;
use super::source::Source;
use crate::broadcast::ledger::Ledger;
use crate::datagram::history::Wanted;
use crate::effects::Effects;
use crate::ids::NodeId;
use crate::ids::set::{IdRange, IdSet};
use crate::time::Monotonic;

/// A turn ends at the first page after this time.
const LENGTH: Duration = Duration::from_secs(10);

#[derive(Debug)]
pub(super) struct Turn {
    pub(super) download: Download,
    unrequested: Offer,
    began: Monotonic,
    bytes: u64,
    last_page_at: Option<Monotonic>,
    /// The requested ids that the source has gone past. Those that are not on disk were too large, had
    /// expired or were not sent.
    passed: IdSet,
}

impl Turn {
    /// Returns `None` if the node lacks nothing of the offer.
    pub(super) fn begin(
        fx: &mut Effects,
        tokens: &mut Tokens,
        ledger: &Ledger,
        node: NodeId,
        mut offer: Offer,
        conditions: &Conditions<'_>,
    ) -> Option<Self> {
        let wanted = offer.take_request(ledger)?;
        Some(Self {
            download: Download::begin(fx, tokens, node, conditions.address(node), wanted),
            unrequested: offer,
            began: fx.now,
            bytes: 0,
            last_page_at: None,
            passed: IdSet::default(),
        })
    }

    pub(super) fn source(&self) -> NodeId {
        self.download.peer
    }

    fn requested(&self) -> &[IdRange] {
        match self.download.wanted() {
            Wanted::Messages(ids) => ids,
            Wanted::Catalogue { .. } => &[],
        }
    }

    pub(super) fn take_fetched(&mut self, fx: &mut Effects) -> Vec<Fetched> {
        let pages = self.download.take_pages(fx);
        if !pages.is_empty() {
            self.bytes += pages.iter().map(|page| page.body().len() as u64).sum::<u64>();
            self.last_page_at = Some(fx.now);
        }
        pages.into_iter().map(|page| Fetched::new(fx, page, self.requested())).collect()
    }

    /// Call this when fetched messages are on disk. A source sends each sender's messages in order.
    pub(super) fn on_saved(&mut self, ids: IdRange) {
        let Some(up_to) = IdRange::spanning(ids.origin, 1, ids.first + ids.more) else { return };
        let of_sender = self.requested().iter().filter(|it| it.origin == ids.origin);
        let passed = Vec::from_iter(of_sender.filter_map(|it| it.common_with(up_to)));
        self.passed.extend(passed);
    }

    /// Call this when all pages of a request are on disk. Makes the next request, if there is one.
    pub(super) fn on_request_saved(
        &mut self,
        fx: &mut Effects,
        tokens: &mut Tokens,
        ledger: &Ledger,
    ) {
        self.passed.extend(self.requested().to_vec());
        if let Some(wanted) = self.unrequested.take_request(ledger) {
            self.download.restart(fx, tokens, wanted);
        }
    }

    /// Takes the ids that the source has gone past.
    pub(super) fn take_passed(&mut self) -> IdSet {
        std::mem::take(&mut self.passed)
    }

    /// Whether it has lasted long enough. It is also over once the source has to send its catalogue, so that
    /// no gap waits for the rest of the turn.
    pub(super) fn is_over(&self, source: &Source) -> bool {
        self.last_page_at.is_some_and(|at| at.since(self.began) >= LENGTH || source.owes_answer(at))
    }

    /// Returns its bytes per second, and begins to measure anew.
    pub(super) fn take_rate(&mut self, now: Monotonic) -> u64 {
        let seconds = now.since(std::mem::replace(&mut self.began, now)).as_secs_f64();
        self.last_page_at = None;
        (std::mem::take(&mut self.bytes) as f64 / seconds) as u64
    }
}
