//! Leaves the needless relays out of a fast stream.
//!
//! Say A streams to its neighbours B and C, at one site. B's copies for C would all be duplicates, so B *skips*
//! the neighbours of the peer that sent it the message. A lone message is always flooded, and so is a stream
//! while packets are lost, because a duplicate then saves a repair.
//!
//! A's link to C may fail, though, and flow control must not lose sight of C. So B later *offers* C the skipped
//! messages, in ranges. Only the last of a sender's is put in flight: C requests them in order, so it
//! acknowledges that one once it has all. A request also makes B flood again.

use std::collections::BTreeMap;
use std::time::Duration;

use super::IDS_PER_FRAME_MAX;
use super::probes::Probes;
use crate::broadcast::copies::{Ack, Copies};
use crate::broadcast::links::Links;
use crate::broadcast::store::{Mark, Slot, Store};
use crate::broadcast::transport::form::IN_PARTS_BYTES_MAX;
use crate::datagram::frame::{Frame, Rumor};
use crate::effects::Effects;
use crate::ids::NodeId;
use crate::ids::link::LinkId;
use crate::ids::set::{IdRange, IdSet};
use crate::time::Monotonic;

/// A stream is fast if this many messages have arrived within this time.
const STREAM_MESSAGES: u64 = 256;
const STREAM_TIME: Duration = Duration::from_millis(64);
/// After a loss or a request, messages are flooded for this long.
const FLOOD_FOR: Duration = Duration::from_millis(500);
/// The neighbours' lists of links are read this often.
const REFRESH_INTERVAL: Duration = Duration::from_millis(100);
/// The newest 1/16 of the retention is not offered, because the sender may have that much in flight.
const NOT_OFFERED_DIVISOR: u64 = 16;
/// It is offered too once nothing has been skipped for this long, because the sender may have crashed.
const PAUSE: Duration = Duration::from_millis(20);
/// An offer covers at most this fraction of the retention.
const OFFER_DIVISOR: u64 = 64;

/// Allocated with the first fast stream.
#[derive(Debug, Default)]
pub(crate) struct Skips {
    /// For each link, the others that lead to neighbours of its peer, in order. All are within this site.
    covered: BTreeMap<LinkId, Vec<LinkId>>,
    refreshed_at: Monotonic,
    is_outdated: bool,
    floods_until: Monotonic,
    /// The messages that have not been offered, of which those before `skipped_end` may have been skipped.
    not_offered: Mark,
    skipped_end: u64,
    skipped_at: Monotonic,
}

/// Whether a stream is fast once `ahead` more messages are stored at this instant.
fn is_fast(fx: &Effects, store: &Store, ahead: usize) -> bool {
    let earlier = (store.messages.end + ahead as u64).checked_sub(STREAM_MESSAGES);
    let earlier = earlier.and_then(|slot| store.messages.get(Slot(slot)));
    earlier.is_some_and(|record| fx.now.since(record.arrived) < STREAM_TIME)
}

/// Returns how many of the next `count` messages come before a stream turns fast, or all if it does not
/// turn among them. A run ends there, so that it acts like its single messages.
pub(in crate::broadcast) fn count_alike(fx: &Effects, store: &Store, count: usize) -> usize {
    let is_too_small = (fx.config.limits.messages_max as u64) < STREAM_MESSAGES;
    if count == 1 || is_too_small || is_fast(fx, store, 0) || !is_fast(fx, store, count - 1) {
        return count;
    }
    (1..count).find(|ahead| is_fast(fx, store, *ahead)).unwrap_or(count)
}

/// Whether messages that begin with this copy may be skipped, because they belong to a fast stream.
pub(in crate::broadcast) fn is_in_stream(fx: &Effects, store: &Store, rumor: &Rumor<'_>) -> bool {
    is_fast(fx, store, 0)
        && fx.config.spreading.repair
        && fx.config.directory.is_empty()
        && rumor.relays == 1
        && !rumor.repaired
        && rumor.payload.len() <= IN_PARTS_BYTES_MAX
        && !store.is_arriving(rumor.id)
}

/// Whether this node sends a fast stream of which no copy comes back, so that it burdens no relay.
pub(in crate::broadcast) fn is_unrelayed(fx: &Effects, store: &Store) -> bool {
    let acknowledged = store.maybe_in_flight().first.checked_sub(STREAM_MESSAGES);
    acknowledged.and_then(|slot| store.messages.get(Slot(slot))).is_some_and(|record| {
        record.copies_received == 0 && fx.now.since(record.arrived) < STREAM_TIME
    })
}

impl Skips {
    pub(in crate::broadcast) fn new(now: Monotonic, links: &Links) -> Self {
        let mut skips = Self { is_outdated: true, ..Self::default() };
        if links.has_recent_loss() {
            skips.flood(now);
        }
        skips
    }

    pub(in crate::broadcast) fn flood(&mut self, now: Monotonic) {
        self.floods_until = now + FLOOD_FOR;
    }

    /// Marks the links that get no copy of a run of `count` messages, which is about to be stored.
    pub(in crate::broadcast) fn skip(
        &mut self,
        now: Monotonic,
        store: &Store,
        (from, count): (LinkId, usize),
        copies: &mut Copies,
    ) {
        self.is_outdated |= now.since(self.refreshed_at) > REFRESH_INTERVAL;
        let Some(covered) = self.covered.get(&from).filter(|_| self.floods_until <= now) else {
            return;
        };

        covered.iter().for_each(|link| copies.on(*link).ack = Ack::Skipped);
        if self.skipped_end <= self.not_offered.first {
            self.not_offered = store.next();
        }
        (self.skipped_end, self.skipped_at) = (store.messages.end + count as u64, now);
    }

    pub(super) fn deadline(&self) -> Option<Monotonic> {
        (self.not_offered.first < self.skipped_end).then(|| self.skipped_at + PAUSE)
    }

    /// Reads the neighbours of each peer, if that is due.
    pub(crate) fn refresh<I: Iterator<Item = NodeId>>(
        &mut self,
        fx: &Effects,
        links: &Links,
        neighbours_of: impl Fn(NodeId) -> I,
    ) {
        if !std::mem::take(&mut self.is_outdated) {
            return;
        }
        self.refreshed_at = fx.now;

        let is_near = |node: &NodeId| fx.sessions.rtt(*node).is_near();
        let covered = links.alive().filter(|link| is_near(&link.node)).map(|link| {
            let shared = neighbours_of(link.node).filter(|node| *node != link.node).filter(is_near);
            let mut shared = Vec::from_iter(
                shared
                    .filter_map(|node| Some(links.to(node).filter(|it| it.is_awaited())?.link.id)),
            );
            shared.sort_unstable();
            (link.id, shared)
        });
        self.covered = covered.filter(|(_, shared)| !shared.is_empty()).collect();
    }

    /// Offers the oldest skipped messages, once enough newer ones have arrived or the stream pauses.
    pub(super) fn offer(
        &mut self,
        fx: &mut Effects,
        store: &mut Store,
        links: &mut Links,
        probes: &mut Probes,
    ) {
        while let Some(deadline) = self.deadline() {
            let backlog = store.extend_to_newest(self.not_offered);
            // A run may have been cut short.
            self.skipped_end = self.skipped_end.min(backlog.end);
            let count = backlog.end - backlog.first;
            let count = match deadline <= fx.now {
                true => count,
                false
                    if store.exceeds_fraction(&fx.config.limits, backlog, NOT_OFFERED_DIVISOR) =>
                {
                    count.div_ceil(OFFER_DIVISOR / NOT_OFFERED_DIVISOR)
                }
                false => return,
            };

            let end = backlog.first + count.min(IDS_PER_FRAME_MAX as u64);
            self.not_offered = store.suffix_from(backlog, end);

            for (link, ids) in skipped(store, backlog.first, end) {
                offer(fx, store, links, probes, link, &ids);
            }
            // Flow control has passed these messages as acknowledged.
            store.rescan_in_flight_from(backlog);
        }
    }
}

/// Returns the messages in these slots that each link has skipped, and whose peer is not known to have them.
fn skipped(store: &Store, first: u64, end: u64) -> BTreeMap<LinkId, IdSet> {
    let mut skipped = BTreeMap::<LinkId, IdSet>::new();
    let mut records = store.messages.iter_from(Slot(first)).take((end - first) as usize).peekable();

    while let Some(record) = records.next() {
        let mut ids = IdRange::one(record.id);
        while records
            .next_if(|next| {
                (next.id.origin, next.id.sequence - 1) == (ids.origin, ids.first + ids.more)
                    && next.copies == record.copies
            })
            .is_some()
        {
            ids.more += 1;
        }

        for copies in record.copies.iter().filter(|copies| copies.ack == Ack::Skipped) {
            skipped.entry(copies.link).or_default().extend([ids]);
        }
    }
    skipped
}

fn offer(
    fx: &mut Effects,
    store: &mut Store,
    links: &mut Links,
    probes: &mut Probes,
    link: LinkId,
    ids: &IdSet,
) {
    let Some(link) = links.get(link).filter(|it| it.is_awaited()).map(|it| it.link) else { return };
    let ranges = Vec::from_iter(ids.ids().iter());
    let senders = ranges.chunk_by(|a, b| a.origin == b.origin);
    let last_ids = Vec::from_iter(senders.filter_map(|ranges| ranges.last()?.last_id()));

    let mut bytes = 0;
    for id in &last_ids {
        store.update(*id, |record| {
            record.copies.on(link.id).ack = Ack::Offered;
            record.copied = fx.now;
            bytes += record.in_flight_bytes();
        });
    }
    probes.on_offered(fx, store, links, link, &last_ids, bytes);
    fx.send_timestamp(link.node);
    fx.send_ids(link.node, Frame::Have, ranges);
}
