//! A source's *offer*: what its catalogue lists and this node lacks.

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::time::Duration;

use super::download::{Download, Tokens};
use crate::broadcast::history::HistorySize;
use crate::broadcast::ledger::Ledger;
use crate::datagram::history::{Catalogue, REQUEST_RANGES_MAX, Wanted};
use crate::datagram::transfer::Chunk;
use crate::effects::Effects;
use crate::ids::set::{IdRange, IdSet};
use crate::ids::{NodeId, Origin};
use crate::time::Monotonic;

/// Oldest first.
#[derive(Clone, Debug, Default)]
pub(super) struct Offer(VecDeque<IdRange>);

impl Offer {
    /// Lists what the node lacks of a catalogue, whether or not its history has room for that.
    fn new(me: Origin, ledger: &Ledger, catalogue: &Catalogue) -> Self {
        let beyond_repair = catalogue.ranges.iter().filter_map(|&(ids, is_held)| {
            if !is_held && ids.origin != me {
                return Some(ids);
            }
            // Repair fetches what the source holds, unless this node is done with it or its neighbours lack it.
            let entry = ledger.entry(ids.origin)?;
            let last = entry.complete_up_to().max(entry.evicted);
            IdRange::spanning(ids.origin, 1, last)?.common_with(ids)
        });
        Self(beyond_repair.flat_map(|ids| ledger.lacking(ids)).collect())
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn ranges(&self) -> impl ExactSizeIterator<Item = IdRange> {
        self.0.iter().copied()
    }

    /// Removes its oldest ranges, and returns the request for what the node still lacks of them.
    pub(super) fn take_request(&mut self, ledger: &Ledger) -> Option<Wanted> {
        while !self.is_empty() {
            let mut front = Self(self.0.drain(..self.0.len().min(REQUEST_RANGES_MAX)).collect());
            front.update(ledger);
            // A range may have split. The next turn has the rest.
            front.0.truncate(REQUEST_RANGES_MAX);
            if !front.is_empty() {
                return Some(Wanted::Messages(front.0.into()));
            }
        }
        None
    }

    /// Removes what the node has got since, what is too large, and what precedes a message that it has dropped.
    pub(super) fn update(&mut self, ledger: &Ledger) {
        self.0 = self.0.iter().flat_map(|ids| ledger.lacking(*ids)).collect();
        if let Some(history) = &ledger.history {
            self.strike(&history.dropped);
            self.strike(&history.oversize);
        }
    }

    pub(super) fn strike(&mut self, struck: &IdSet) {
        if !struck.is_empty() {
            self.0 = self.0.iter().flat_map(|ids| struck.ids().missing_in(*ids)).collect();
        }
    }
}

/// What a comparison has found.
pub(super) struct Compared {
    pub(super) asked_at: Monotonic,
    pub(super) offer: Offer,
    /// How many older messages the source has, for which this history has no room. `None` while it has room.
    pub(super) excluded: Option<u64>,
}

/// Gets a source's catalogue, as far back as this history's limit reaches.
///
/// A full history first gets the whole catalogue, to find out whether the source reaches further back.
#[derive(Debug)]
pub(super) struct Comparison {
    pub(super) download: Download,
    asked_at: Monotonic,
    step: Step,
}

#[derive(Debug)]
enum Step {
    Whole,
    /// With what the node lacks of the whole catalogue, if it has asked for that.
    Fitting(Option<Offer>),
}

impl Comparison {
    pub(super) fn begin(
        fx: &mut Effects,
        tokens: &mut Tokens,
        ledger: &Ledger,
        peer: NodeId,
        addr: Option<SocketAddr>,
        age_max: Option<Duration>,
    ) -> Self {
        let (step, bytes_max) = match ledger.history_has_room(&fx.config.limits) {
            true => (Step::Fitting(None), history_bytes_max(ledger)),
            false => (Step::Whole, u64::MAX),
        };
        let age_max_ms = age_max.map(|age| u64::try_from(age.as_millis()).unwrap_or(u64::MAX));

        let wanted = Wanted::Catalogue { bytes_max, age_max_ms };
        Self { download: Download::begin(fx, tokens, peer, addr, wanted), asked_at: fx.now, step }
    }

    /// Returns the result once it is complete.
    pub(super) fn on_chunk(
        &mut self,
        fx: &mut Effects,
        tokens: &mut Tokens,
        ledger: &Ledger,
        chunk: &Chunk<'_>,
    ) -> Option<Compared> {
        self.download.on_chunk(fx.now, chunk);
        let catalogue = self.download.take_pages(fx).first()?.catalogue();
        let offer = Offer::new(fx.me(), ledger, &catalogue);

        let excluded = match &mut self.step {
            Step::Whole if offer.is_empty() => Some(0),
            Step::Whole => {
                self.ask_for_fitting(fx, tokens, ledger);
                self.step = Step::Fitting(Some(offer));
                return None;
            }
            Step::Fitting(whole) => whole.take().map(|it| excluded(ledger, it, &catalogue, &offer)),
        };
        Some(Compared { asked_at: self.asked_at, offer, excluded })
    }

    fn ask_for_fitting(&mut self, fx: &mut Effects, tokens: &mut Tokens, ledger: &Ledger) {
        if let Wanted::Catalogue { age_max_ms, .. } = *self.download.wanted() {
            let wanted = Wanted::Catalogue { bytes_max: history_bytes_max(ledger), age_max_ms };
            self.download.restart(fx, tokens, wanted);
        }
    }
}

/// Counts what the node lacks of a `whole` catalogue and will not fetch, given the `fitting` one and its `offer`.
///
/// Histories with equal limits differ by a segment, so that much does not count. The fitting catalogue therefore has
/// up to one segment more than the limit. But if that is a large part of this history, it counts after all.
fn excluded(ledger: &Ledger, mut whole: Offer, fitting: &Catalogue, offer: &Offer) -> u64 {
    let Some(history) = &ledger.history else { return 0 };
    whole.strike(&fitting.ranges.iter().map(|(ids, _)| *ids).collect());
    let older = IdSet::from_iter(whole.0).count();

    let dropped = offer.0.iter().flat_map(|ids| history.dropped.ids().common_with(*ids));
    let dropped = dropped.collect::<IdSet>().count();
    let is_notable = older > 0 || dropped > HistorySize::notable_part(history.on_disk.count());
    if is_notable { older.saturating_add(dropped) } else { 0 }
}

fn history_bytes_max(ledger: &Ledger) -> u64 {
    ledger.history.as_ref().map_or(0, |history| history.size.bytes_max)
}
