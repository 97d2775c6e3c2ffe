//! Anti-entropy: finds missing messages by comparing ids with peers.
//!
//! Each heartbeat carries a [`Summary`] with the additive [`Checksum`] of all known ids. Messages
//! in transit must not look like a difference, so recent ids are listed individually instead, and
//! the receiver also leaves its own latest arrivals out of the comparison.
//!
//! A node that sees a difference sends a *listing* of its id ranges, one page at a time
//! ([`Frame::Ranges`]). The peer answers with the ids that it holds beyond these
//! ([`Frame::Offer`]), and records the ones that it lacks itself. [`Repair`] then requests the
//! messages.
//!
//! **Each difference is listed once.** After the last page it is remembered as *agreed*. Checksums
//! are additive, so it stays the same however many messages both sides receive afterwards, and
//! changes only if one side gets a message that the other had. No message counts twice, so listings
//! end, even with a peer that remembers more senders than this node can. An agreement is withdrawn
//! if a message that its listing found is abandoned.
//!
//! The peer is a neighbour, or a *shuffle partner*: a non-neighbour that membership contacts to
//! exchange addresses. A listing names each id as *held* if its message can be fetched from the
//! listing node, and otherwise as *gone*.
//!
//! Some differences never go away: if A evicted 8.1 before B joined, their summaries always differ
//! by that id. Ids are also listed again when a sender that was no longer listed gets a stored
//! message.

use std::collections::{BTreeMap, VecDeque, vec_deque};
use std::time::Duration;

use dates::Dates;
use heads::Heads;

use super::downloads::Downloads;
use super::links::Links;
use super::recovery::repair::{Offered, Repair};
use super::recovery::replies::TRANSIT_TIME_MAX;
use super::store::Store;
use super::strategy::Instance;
use super::transport::form;
use crate::datagram::frame::{Frame, Offer, Page, Ranges, Summary};
use crate::datagram::outbox::FRAME_BYTES_MAX;
use crate::effects::Effects;
use crate::ids::link::LinkId;
use crate::ids::set::{self, Checksum, IdRange, IdSet};
use crate::ids::{MessageId, NodeId};
use crate::time::Monotonic;

mod dates;
mod early_values;
pub(super) mod heads;

/// The most ranges in one listing, offer, or list of recent ids: about 5 KB. A listing holds two
/// such lists, and fits a datagram even if every number in it takes its full length (28 bytes).
const RANGES_PER_FRAME_MAX: usize = 1_000;
/// The most bytes of a list of ranges sent to another host. With 80 bytes reserved for two
/// checksums and the page bounds, a frame with two lists fits one packet on any network path, so
/// anti-entropy works even if fragments are dropped.
const REMOTE_LIST_BYTES_MAX: usize = (FRAME_BYTES_MAX - 80) / 2;
/// The maximum number of known ids examined for the recent list of a summary.
const RECENT_IDS_MAX: usize = 65_536;
/// Batching extends a message's presumed transit time by this many batch intervals.
const BATCHED_HOPS: u32 = 8;
/// A message may take this many hops to reach a peer that is not a neighbour.
const DETOUR_HOPS: u32 = 64;
/// The most time allowed for those hops. It delays repair between the parts of a split overlay.
const DETOUR_TIME_MAX: Duration = Duration::from_secs(30);
/// The most ranges that a listing collects, unless the ledger holds more.
const COLLECTED_MAX: usize = 1 << 17;
/// A message that the strategy expects from one peer is fetched from any after this long.
const DEFERRED_MAX: Duration = Duration::from_secs(4);
/// The most holes that are requested from one such range.
const HOLES_MAX: usize = 64;
/// The fewest messages that count as a backlog.
const BACKLOG_MIN: usize = 32;
/// Where the first page begins.
const START: MessageId =
    MessageId { origin: crate::ids::Origin { node: NodeId(0), incarnation: 0 }, sequence: 0 };

/// The anti-entropy state of one node.
#[derive(Debug, Default)]
pub(crate) struct AntiEntropy {
    /// Recently relayed ids and their arrival times, oldest first.
    recent: VecDeque<(Monotonic, MessageId)>,
    /// The peers whose ids have differed from this node's. Usually empty.
    comparisons: BTreeMap<NodeId, Comparison>,
    /// Set when either side lacked a message, so that the next heartbeat and summary come sooner.
    pub(crate) found_difference: bool,
    pub(crate) dates: Dates,
    pub(super) heads: Heads,
}

/// The state of the comparison with one peer.
#[derive(Debug, Default)]
struct Comparison {
    /// The difference between the checksums that the last listing has dealt with.
    agreed: Checksum,
    /// The ledger's count of relistings. `agreed` does not cover the ids of later ones.
    relistings: u64,
    listing: Option<Listing>,
    /// Whether messages that a listing found may still be on their way.
    is_fetching: bool,
    /// The offers of the current listing, if [`AntiEntropy::list_all`] has asked for them.
    collected: Option<IdSet>,
}

/// A listing that this node is sending, whose current page awaits its answer.
#[derive(Clone, Copy, Debug)]
struct Listing {
    /// The id at which the current page begins.
    first: MessageId,
    /// After this time, the next summary causes the page to be sent again.
    resend_after: Monotonic,
    /// The difference to agree on after the last page. It is computed when the first page is
    /// answered, because a difference computed later can include ids that arrived after their page
    /// was compared. `None` until then, or if the agreement was withdrawn.
    difference: Option<Checksum>,
    began: Monotonic,
}

impl Listing {
    fn new(now: Monotonic) -> Self {
        Self { first: START, resend_after: now, difference: None, began: now }
    }
}

/// What anti-entropy borrows from the coordinator to handle one input.
pub(super) struct Context<'a> {
    pub(super) fx: &'a mut Effects,
    pub(super) store: &'a mut Store,
    pub(super) links: &'a Links,
    pub(super) strategy: &'a Instance,
    pub(super) repair: &'a mut Repair,
    pub(super) downloads: Option<&'a mut Downloads>,
}

impl Context<'_> {
    /// Returns how long an id is listed as recent to `peer`: twice the time that a message may take
    /// between the two nodes. The peer may get the message one such time later, and then treats it
    /// as in transit for another.
    fn recent_window(&self, peer: NodeId) -> Duration {
        let window = recent_window(self.fx, self.links, self.strategy);
        let is_neighbour = self.links.to(peer).is_some();
        if is_neighbour { window } else { window.max(detour_time(self.fx, self.links) * 2) }
    }

    /// Returns the `ranges` of a peer that the node acts on. It hears of senders that it may have
    /// forgotten only from its neighbours. Each new shuffle partner that remembers more senders would
    /// otherwise cause the same requests and gaps again.
    fn relevant(&self, from: NodeId, ranges: &[IdRange]) -> Vec<IdRange> {
        let ledger = &self.store.ledger;
        let is_neighbour = self.links.to(from).is_some();
        let ranges = ranges.iter().copied();
        ranges.filter(|range| is_neighbour || !ledger.may_have_forgotten(range.origin)).collect()
    }

    /// Returns the checksum of a peer's recent ids whose senders this node may have forgotten. They
    /// are either in transit or in its own checksum, so a difference is read in both ways.
    fn forgotten_recent(&self, theirs: &Summary) -> Checksum {
        let ledger = &self.store.ledger;
        let ranges = theirs.recent.iter().filter(|range| {
            range.last().is_some()
                && ledger.may_have_forgotten(range.origin)
                && ledger.entry(range.origin).is_none()
        });
        let ids = ranges.flat_map(|range| range.ids()).take(RECENT_IDS_MAX);
        ids.map(Checksum::of).fold(Checksum::default(), Checksum::plus)
    }

    /// Returns whether messages that `from` holds are left to the strategy, because it expects them
    /// from another peer and their sender's earlier ones keep arriving. They then count as supplied.
    pub(super) fn defer_offer(&mut self, from: NodeId, range: &IdRange) -> bool {
        let link = self.links.to(from).map_or(LinkId::NONE, |record| record.link.id);
        let now = self.fx.now;
        let ledger = &mut self.store.ledger;
        let is_deferred =
            range.last_id().is_some_and(|id| self.strategy.handlers.is_coming(id, link, now))
                && ledger.stalled_since(range.origin).is_none_or(|at| now.since(at) < DEFERRED_MAX);
        if is_deferred {
            ledger.on_supplied(*range);
        }
        is_deferred
    }

    /// Returns whether many messages are known to be on their way to or from a peer. A difference is
    /// no news then, and faster heartbeats would only take bandwidth from them.
    fn has_backlog(&self, peer: NodeId) -> bool {
        self.links.to(peer).is_some_and(|link| link.in_flight.messages as usize >= BACKLOG_MIN)
            || self.repair.sources.get(&peer).is_some_and(|it| it.offers_at_least(BACKLOG_MIN))
    }

    fn add_offers(&mut self, from: NodeId, ranges: &[IdRange]) -> Offered {
        let mut offers = Vec::new();
        if let Some(downloads) = &mut self.downloads {
            ranges.iter().for_each(|range| downloads.on_have(from, *range));
        }

        for range in self.relevant(from, ranges) {
            if !self.defer_offer(from, &range) {
                offers.push(range);
                continue;
            }

            // A new parent sends the end of the range, but not the holes before that.
            let holes = Vec::from_iter(self.store.known().missing_in(range).take(HOLES_MAX));
            offers.extend(holes.into_iter().filter(|hole| !self.defer_offer(from, hole)));
        }

        self.repair.add_offers(self.fx, self.store, from, &offers)
    }
}

impl AntiEntropy {
    /// Records that a message is in transit to the neighbours.
    pub(super) fn on_relayed(
        &mut self,
        fx: &Effects,
        links: &Links,
        strategy: &Instance,
        ids: IdRange,
    ) {
        self.expire_recent(fx, links, strategy);
        // Usually one message is in transit at a time, so start with room for one.
        self.recent.reserve_exact(usize::from(self.recent.capacity() == 0));
        self.recent.extend(ids.ids().map(|id| (fx.now, id)));
    }

    /// Forgets what was compared with a peer that is gone, or whose link has begun or ended.
    pub(super) fn reset(&mut self, node: NodeId) {
        self.comparisons.remove(&node);
        self.heads.on_link_down(node);
    }

    /// Starts or continues a listing that begins no earlier than `from`, and collects its offers.
    /// Unlike others, it does not wait until earlier offers are fetched, which a stream can prevent.
    pub(super) fn list_all(&mut self, cx: &mut Context<'_>, to: NodeId, from: Monotonic) {
        let comparison = self.comparisons.entry(to).or_default();
        // An older listing is not replaced at its first page, whose answer would pass for the new one's.
        let continues = |listing: &Listing| {
            listing.first == START || (listing.began >= from && comparison.collected.is_some())
        };
        let listing = comparison.listing.filter(continues).unwrap_or(Listing::new(cx.fx.now));
        if listing.first == START {
            comparison.collected = Some(IdSet::default());
        }
        if listing.resend_after <= cx.fx.now {
            self.list_ranges(cx, to, listing);
        }
    }

    /// Compares all ids with all peers again, until nothing is left to fetch.
    pub(super) fn forget_agreements(&mut self) {
        self.comparisons.retain(|_, comparison| comparison.collected.is_some());
        self.comparisons.values_mut().for_each(|comparison| comparison.is_fetching = true);
        self.on_abandoned();
        self.found_difference = true;
    }

    /// Withdraws the agreements that may hide a message which repair has abandoned.
    pub(super) fn on_abandoned(&mut self) {
        for comparison in self.comparisons.values_mut().filter(|it| it.is_fetching) {
            comparison.agreed = Checksum::default();
            comparison.listing.iter_mut().for_each(|listing| listing.difference = None);
        }
    }

    /// Sends a summary to each of `to`. Periodic summaries, which accompany heartbeats, are exempt
    /// from the limit on control bytes per flush.
    pub(super) fn send_summaries(
        &mut self,
        cx: &mut Context<'_>,
        to: &[NodeId],
        is_periodic: bool,
    ) {
        if !cx.fx.config.spreading.repair {
            return;
        }

        cx.fx.counters.summaries_sent += to.len() as u64;
        to.iter().for_each(|node| self.heads.send_summary(cx, *node));

        // Peers with the same list limit and recent window share one summary.
        let class = |node: NodeId| (list_bytes_max(cx.fx, node), cx.recent_window(node));
        let mut peers: Vec<_> = to.iter().map(|node| (class(*node), *node)).collect();
        peers.sort_by_key(|(class, _)| *class);

        for peers in peers.chunk_by(|(a, _), (b, _)| a == b) {
            let ((list_bytes_max, _), peer) = peers[0];
            // A summary alone has one list, where a listing has two.
            let summary = Frame::Summary(self.summary(cx, peer, list_bytes_max.saturating_mul(2)));
            if is_periodic {
                let summary = cx.fx.outbox.encode(&summary);
                peers.iter().for_each(|(_, node)| cx.fx.outbox.put(*node, summary));
            } else {
                peers.iter().for_each(|(_, node)| cx.fx.send(*node, &summary));
            }
        }
    }

    /// Builds the summary of the ids known here, for the peer `to`.
    fn summary(&mut self, cx: &Context<'_>, to: NodeId, list_bytes_max: usize) -> Summary {
        self.expire_recent(cx.fx, cx.links, cx.strategy);
        let recent = self.arrived_since(cx.fx.now - cx.recent_window(to));
        let mut recent = set::to_ranges(recent.map(|(_, id)| *id).collect());
        // Ids that do not fit stay in the checksum. At worst the peer sees them as a difference,
        // which costs a listing.
        recent.truncate(set::count_fitting(&recent, list_bytes_max).min(RANGES_PER_FRAME_MAX));
        // Each id is reported once, so subtract the listed ones from the checksum.
        let listed = recent.iter().flat_map(|range| range.ids());
        let checksum =
            listed.fold(cx.store.ledger.checksum, |rest, id| rest.minus(Checksum::of(id)));
        Summary { checksum, recent }
    }

    /// Returns the checksum of the ids that only the peer knows, minus that of the ids that only
    /// this node knows. The result is zero if both know the same ids.
    ///
    /// Also returns a time: messages that arrived here at that time or later may have been left out
    /// of the comparison.
    fn difference(
        &self,
        cx: &Context<'_>,
        from: NodeId,
        theirs: &Summary,
    ) -> (Checksum, Monotonic) {
        // First, exclude the ids that the peer listed as recent instead of counting them.
        let listed = theirs.recent.iter().flat_map(|range| cx.store.known().known_in(*range));
        let mut mine = listed
            .take(RECENT_IDS_MAX)
            .fold(cx.store.ledger.checksum, |rest, id| rest.minus(Checksum::of(id)));

        // Second, exclude our latest arrivals, which may still be in transit to the peer, newest
        // first. Stop once both agree: the peer may treat ids as recent for a shorter time, and
        // then already counts the remaining ones in its checksum.
        let transit_time = cx.recent_window(from) / 2;
        let mut excluded_from = cx.fx.now;
        for (arrived, id) in self.arrived_since(cx.fx.now - transit_time).rev() {
            if mine == theirs.checksum {
                break;
            }
            if !contains_id(&theirs.recent, *id) {
                mine = mine.minus(Checksum::of(*id));
                excluded_from = *arrived;
            }
        }

        (theirs.checksum.minus(mine), excluded_from)
    }

    /// Compares a peer's summary with the local ids, and starts a listing if they differ.
    /// If they are equal, the peer knows all messages that arrived here before the returned time.
    pub(super) fn on_summary(
        &mut self,
        cx: &mut Context<'_>,
        from: NodeId,
        summary: &Summary,
    ) -> Option<Monotonic> {
        let (difference, known_before) = self.difference(cx, from, summary);
        if difference == Checksum::default() {
            self.comparisons.remove(&from);
            return Some(known_before);
        }

        let comparison = self.comparisons.entry(from).or_default();
        comparison.is_fetching &= cx.repair.is_fetching_from(from) || cx.repair.is_waiting();
        if comparison.listing.is_none() && comparison.relistings != cx.store.ledger.relistings() {
            comparison.relistings = cx.store.ledger.relistings();
            comparison.agreed = Checksum::default();
        }

        let Comparison { agreed, listing, .. } = *comparison;
        cx.fx.counters.summaries_differing += u64::from(difference != agreed);
        if cx.repair.is_fetching_from(from) {
            // Fetch offered messages before listing, because they may be the whole difference.
            return None;
        }

        if let Some(listing) = listing {
            if listing.resend_after <= cx.fx.now {
                self.list_ranges(cx, from, listing);
            }
        } else if difference != agreed && difference.plus(cx.forgotten_recent(summary)) != agreed {
            self.list_ranges(cx, from, Listing::new(cx.fx.now));
        }

        None
    }

    /// Sends a peer the current page of a listing.
    fn list_ranges(&mut self, cx: &mut Context<'_>, to: NodeId, listing: Listing) {
        let list_bytes_max = list_bytes_max(cx.fx, to);
        let (page, mut held, mut gone) = page_of_ranges(cx.store, listing.first, list_bytes_max);
        // What a peer cannot get here counts as evicted, so that it does not ask again and again.
        if let Some(withheld) = form::withheld(cx.fx, cx.store) {
            gone.extend(held.iter().flat_map(|range| withheld.ids().common_with(*range)));
            held = held.iter().flat_map(|range| withheld.ids().missing_in(*range)).collect();
        }
        let evicted = gone.clone();
        let summary = self.summary(cx, to, list_bytes_max);
        let rtt = cx.fx.sessions.rtt(to).smoothed().unwrap_or_default().min(TRANSIT_TIME_MAX);
        let resend_after = cx.fx.now + cx.fx.config.timing.listing_timeout.max(rtt * 3 / 2);
        self.comparisons.entry(to).or_default().listing = Some(Listing { resend_after, ..listing });
        cx.fx.counters.ranges_sent += 1;
        cx.fx.send(to, &Frame::Ranges(Box::new(Ranges { summary, page, held, gone })));
        cx.send_dates(to, &evicted);
    }

    /// Answers a peer's listing with an offer.
    pub(super) fn on_ranges(&mut self, cx: &mut Context<'_>, from: NodeId, theirs: &Ranges) {
        let had_backlog = cx.has_backlog(from);

        // First, record what the peer holds and this node lacks. Ids that may have been forgotten do not count.
        let wanting = cx.add_offers(from, &theirs.held).has_missed_any;

        // Evicted ids count as listed, because the peer would not accept their messages again.
        let mut listed: IdSet = theirs.held.iter().chain(&theirs.gone).copied().collect();
        // So do the messages that cannot be sent to this peer, so that they are not offered.
        for range in
            form::withheld(cx.fx, cx.store).iter().flat_map(|withheld| withheld.ids().iter())
        {
            listed.insert_range(range.origin, range.first, range.first + range.more);
        }

        // Second, find what this node holds within the page and the peer did not list. If those
        // ranges do not all fit the answer, the answer's page ends early, and the peer's listing
        // continues from there.
        let held = cx.store.held().between(theirs.page.first, theirs.page.end);
        let mut held: Vec<IdRange> = held
            .flat_map(|range| listed.ids().missing_in(range))
            .take(RANGES_PER_FRAME_MAX + 1)
            .collect();
        let list_bytes_max = list_bytes_max(cx.fx, from);
        let fitting = set::count_fitting(&held, list_bytes_max).min(RANGES_PER_FRAME_MAX);
        let end = held.get(fitting).map(|range| range.first_id()).or(theirs.page.end);
        held.truncate(fitting);

        // Third, find the evicted messages that the peer never saw, so that it can report the gap.
        // If this frame is lost, the node's own listing names them.
        let known = cx.store.ledger.listed(theirs.page.first, theirs.page.end);
        let not_listed_by_peer = known.flat_map(|range| listed.ids().missing_in(range));
        let gone = not_listed_by_peer.flat_map(|range| cx.store.held().missing_in(range));
        let mut gone: Vec<IdRange> = gone.take(RANGES_PER_FRAME_MAX).collect();
        gone.truncate(set::count_fitting(&gone, list_bytes_max));

        if (wanting || !held.is_empty()) && !had_backlog {
            self.on_difference(cx, from, wanting);
        }

        let summary = self.summary(cx, from, list_bytes_max);
        let offer = Offer { summary, page: Page { end, ..theirs.page }, wanting, held };
        cx.fx.send(from, &Frame::Offer(Box::new(offer)));
        cx.fx.send_ids(from, Frame::Lacks, gone.clone());
        cx.send_dates(from, &gone);

        // A request for these would otherwise count as a supply until its retry is refused.
        cx.repair.on_lacks(cx.fx, cx.store, cx.links, from, &theirs.gone);
        cx.on_evicted(from, &theirs.gone);
    }

    /// Handles the answer to a listing. If that ends one of [`AntiEntropy::list_all`], returns when it
    /// began and all that the peer offered.
    pub(super) fn on_offer(
        &mut self,
        cx: &mut Context<'_>,
        from: NodeId,
        offer: &Offer,
    ) -> Option<(Monotonic, IdSet)> {
        let mut result = None;
        let had_backlog = cx.has_backlog(from);
        let Offered { lacks_any, has_missed_any, postponed } = cx.add_offers(from, &offer.held);
        if (lacks_any || offer.wanting) && !had_backlog {
            self.on_difference(cx, from, has_missed_any);
        }

        let first_difference = (offer.page.first == START).then(|| {
            self.difference(cx, from, &offer.summary).0.plus(cx.forgotten_recent(&offer.summary))
        });

        // An unsolicited answer, or a late one to another page, only adds offers.
        if let Some(comparison) = self.comparisons.get_mut(&from)
            && let Some(mut listing) = comparison.listing.take_if(|it| it.first == offer.page.first)
        {
            listing.difference = first_difference.or(listing.difference);
            // What is left to the strategy has to be found again if that fails.
            listing
                .difference
                .take_if(|_| offer.held.iter().any(|range| cx.defer_offer(from, range)));
            comparison.is_fetching |= lacks_any;

            let ranges_max = cx.fx.config.limits.ledger_max().max(COLLECTED_MAX);
            comparison.collected.iter_mut().for_each(|ids| ids.extend(offer.held.iter().copied()));
            comparison.collected.take_if(|ids| ids.ranges() > ranges_max);

            if let Some(first) = postponed {
                // The listing goes on with the first summary after the offers have been fetched.
                comparison.listing = Some(Listing { first, resend_after: cx.fx.now, ..listing });
            } else if let Some(first) = offer.page.end.filter(|next| *next > listing.first) {
                // A page must advance, or the same page would be listed for ever.
                self.list_ranges(cx, from, Listing { first, ..listing });
            } else {
                comparison.agreed = listing.difference.unwrap_or(comparison.agreed);
                result = comparison.collected.take().map(|ids| (listing.began, ids));
            }
        }

        result
    }

    /// Makes the next heartbeats come sooner, so that their summaries check the result of a repair.
    /// Only neighbours get heartbeats, so a message that only a shuffle partner lacks does not
    /// speed them up.
    fn on_difference(&mut self, cx: &Context<'_>, peer: NodeId, is_missing_here: bool) {
        self.found_difference |= is_missing_here || cx.links.to(peer).is_some();
    }

    /// Iterates over the recent ids that arrived at `start` or later, oldest first.
    fn arrived_since(&self, start: Monotonic) -> vec_deque::Iter<'_, (Monotonic, MessageId)> {
        self.recent.range(self.recent.partition_point(|(arrived, _)| *arrived < start)..)
    }

    /// Drops the ids that are no longer recent for any peer.
    fn expire_recent(&mut self, fx: &Effects, links: &Links, strategy: &Instance) {
        let start = fx.now - recent_window(fx, links, strategy).max(detour_time(fx, links) * 2);
        // Also limit the count, since age alone does not bound memory at high message rates.
        while self.recent.front().is_some_and(|(arrived, _)| *arrived < start)
            || self.recent.len() > RECENT_IDS_MAX / 2
        {
            self.recent.pop_front();
        }
    }
}

/// Returns how long a message may be in transit before its absence counts as a difference.
fn recent_window(fx: &Effects, links: &Links, strategy: &Instance) -> Duration {
    // On a large ring with slow links, a message takes seconds to reach everyone and as long to
    // come back. So allow for the measured acknowledgement time, unless a recent loss has made it
    // unreliable.
    let ack_time = links.ack_time.timeout(Duration::ZERO).unwrap_or_default();
    let ack_time = if links.has_recent_loss() { Duration::ZERO } else { ack_time };
    // A summary that crosses a copy arrives one RTT after the copy left.
    let timing = &fx.config.timing;
    let default_crossing_time =
        if links.has_recent_loss() { Duration::ZERO } else { timing.ack_timeout_max };
    let crossing_time =
        fx.sessions.overall_rtt().smoothed().map_or(default_crossing_time, |rtt| rtt * 2);
    let window_min = timing.recent_window + strategy.max_delay() + fx.batch_time() * BATCHED_HOPS;
    window_min.max(ack_time.max(crossing_time).min(TRANSIT_TIME_MAX))
}

/// Returns how long a message may take to reach a node that is not a neighbour. A shuffle partner
/// can be on the far side of a ring, where fetching a message that is on its way only adds traffic.
/// If this node has seen a loss, the result is zero: the message may not be on its way at all.
fn detour_time(fx: &Effects, links: &Links) -> Duration {
    let rtt = fx.sessions.overall_rtt().smoothed().filter(|_| !links.has_recent_loss());
    (rtt.unwrap_or_default() / 2 * DETOUR_HOPS).min(DETOUR_TIME_MAX)
}

/// Returns the page from `first` that fits one frame, with its stored and its evicted ranges.
fn page_of_ranges(
    store: &Store,
    first: MessageId,
    list_bytes_max: usize,
) -> (Page, Vec<IdRange>, Vec<IdRange>) {
    let mut held = Vec::new();
    let mut gone = Vec::new();
    let mut bytes = 0;

    for range in store.ledger.listed(first, None) {
        // A known range splits into stored and evicted parts. Sort them by sequence number, so that
        // a page can end between any two.
        let mut parts: Vec<(u64, bool, IdRange)> = Vec::new();
        let offered = store.held();
        // Take one extra part to find where the next page begins.
        let one_more = RANGES_PER_FRAME_MAX + 1;
        parts.extend(offered.common_with(range).take(one_more).map(|r| (r.first, true, r)));
        parts.extend(offered.missing_in(range).take(one_more).map(|r| (r.first, false, r)));
        parts.sort_unstable_by_key(|(first, ..)| *first);

        for (sequence, is_held, part) in parts {
            bytes += part.encoded_bytes();
            if held.len() + gone.len() >= RANGES_PER_FRAME_MAX || bytes > list_bytes_max {
                // The page is full, and ends just before the first part that is left out.
                let end = Some(MessageId { origin: range.origin, sequence });
                return (Page { first, end }, held, gone);
            }
            if is_held { held.push(part) } else { gone.push(part) }
        }
    }

    (Page { first, end: None }, held, gone)
}

/// Returns the most bytes of each list in a frame to the peer `to`.
fn list_bytes_max(fx: &Effects, to: NodeId) -> usize {
    if fx.is_loopback(to) { usize::MAX } else { REMOTE_LIST_BYTES_MAX }
}

/// Returns whether sorted `ranges` contain `id`. Unsorted ranges from a faulty peer cause only an
/// unnecessary listing.
fn contains_id(ranges: &[IdRange], id: MessageId) -> bool {
    // Only the last range that begins at or before `id` can contain it.
    let index =
        ranges.partition_point(|range| (range.origin, range.first) <= (id.origin, id.sequence));
    index.checked_sub(1).is_some_and(|index| {
        let range = ranges[index];
        range.origin == id.origin && range.last().is_some_and(|last| id.sequence <= last)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::network::TestNetwork;

    const SECOND: Duration = Duration::from_secs(1);

    fn is_summary(frames: &[Frame<'_>]) -> bool {
        frames.iter().any(|frame| matches!(frame, Frame::Summary(_)))
    }

    /// Node 3 joins after 3,000 messages were sent. It fetches each once, and relays none.
    #[test]
    fn catch_up_fetches_once_without_relaying() {
        let mut network = TestNetwork::with_links(3, &[(1, 2)]);
        for _ in 0..3_000 {
            network.send(1, "banana");
        }
        network.run(SECOND * 3);
        let sent = network.count(|c| c.rumors_sent);
        network.start(3, 2, &[1, 2]);
        network.run(SECOND * 10);
        assert_eq!(network.stored_count(3), 3_000);
        let counters = network.node(3).status().counters;
        assert_eq!(counters.rumors_received, 3_000, "each from one neighbour");
        assert_eq!(counters.rumors_sent, 0, "not relayed");
        assert_eq!(network.count(|c| c.rumors_sent), sent);
        assert_eq!(network.node(3).status().missing, 0);
    }

    /// The nodes send 500 messages a second without loss. Summaries cross the messages in transit,
    /// but never differ.
    #[test]
    fn ignores_messages_in_transit() {
        let mut network = TestNetwork::ring(6);
        network.run(SECOND * 3);
        for turn in 0..2_000 {
            network.send(turn % 6 + 1, "banana");
            network.run(SECOND / 500);
        }
        network.run(SECOND * 3);
        assert_eq!(network.count(|c| c.summaries_differing), 0);
        assert!(network.count(|c| c.summaries_sent) > 30);
    }

    /// Node 3 joins after 90 of 100 messages were evicted everywhere. It can never learn all ids
    /// from copies, but the listings stop once the difference is agreed.
    #[test]
    fn evicted_difference_is_not_relisted() {
        let mut network =
            TestNetwork::with(3, &[(1, 2)], |config| config.limits_mut().messages_max = 10);
        for _ in 0..100 {
            network.send(1, "banana");
        }
        network.run(SECOND * 5);
        network.start(3, 2, &[1, 2]);
        network.run(SECOND * 10);
        assert_eq!(network.stored_count(3), 10);
        let before = network.count(|c| c.ranges_sent);
        network.run(SECOND * 60);
        assert_eq!(network.count(|c| c.ranges_sent), before);
        // New messages do not disturb that agreement.
        for _ in 0..5 {
            network.send(2, "apple");
            network.run(SECOND * 3);
        }
        assert_eq!(network.count(|c| c.ranges_sent), before);
    }

    /// After a difference is agreed, node 2 offers a message that it cannot supply. Node 1 requests
    /// it once, and starts no new listing.
    #[test]
    fn declined_request_causes_no_listing() {
        let mut network = TestNetwork::with_links(2, &[(1, 2)]);
        network.refuse(2, MessageId::new(8, 1, 1));
        network.run(SECOND * 10);
        let listings = network.count(|c| c.ranges_sent);
        assert!(listings > 0, "the difference is agreed");
        network.feed(1, 2, &[Frame::Have(vec![IdRange::one(MessageId::new(9, 1, 1))])]);
        network.run(SECOND * 10);
        assert_eq!(network.count(|c| c.wants_sent), 1);
        assert_eq!(network.count(|c| c.ranges_sent), listings);
    }

    /// Node 2 misses 10 of 10,010 messages. Finding and fetching them takes under 5 KB.
    #[test]
    fn small_difference_costs_few_bytes() {
        let mut network = TestNetwork::with_links(2, &[(1, 2)]);
        network.run(SECOND);
        for _ in 0..5_000 {
            network.send(1, "banana");
            network.send(2, "banana");
        }
        network.run(SECOND * 5);
        network.filter = Box::new(|_, _, _| false);
        for _ in 0..10 {
            network.send(1, "apple");
        }
        network.run(SECOND);
        network.sent.clear();
        // Clear the in-flight state, so that only summaries can reveal the difference.
        let links = network.node(1).broadcast.links.iter_mut();
        links.for_each(|record| record.in_flight = Default::default());
        network.filter = Box::new(|_, _, _| true);
        network.run(SECOND * 5);
        assert_eq!(network.stored_count(2), 10_010);
        let bytes: usize = network.sent.iter().map(|(_, _, bytes)| bytes).sum();
        assert!(bytes < 5_000, "{bytes}");
    }

    /// The nodes differ in one refused id among 4,000 ranges, which take several pages to list.
    #[test]
    fn paginates_many_ranges() {
        let mut network = TestNetwork::with_links(2, &[(1, 2)]);
        network.run(SECOND);
        network.filter = Box::new(|_, _, frames| is_summary(frames));
        // Every other id: as many ranges as there are ids.
        for sequence in 1..=4_000 {
            let id = MessageId::new(9, 1, sequence * 2);
            network.refuse(1, id);
            if sequence != 2_500 {
                network.refuse(2, id);
            }
        }
        network.send(1, "banana");
        network.filter = Box::new(|_, _, _| true);
        network.run(SECOND * 20);
        assert_eq!(network.stored_count(2), 1);
        let before = network.count(|c| c.ranges_sent);
        assert!(before >= 3, "{before}");
        network.run(SECOND * 20);
        assert_eq!(network.count(|c| c.ranges_sent), before, "agreed after the last page");
    }

    #[test]
    fn range_lookup_is_exact() {
        let ids = [1, 2, 3, 7, 9].map(|sequence| MessageId::new(1, 1, sequence)).to_vec();
        let ranges = set::to_ranges(ids);
        let listed = |sequence| contains_id(&ranges, MessageId::new(1, 1, sequence));
        assert_eq!((0..=10).filter(|s| listed(*s)).collect::<Vec<_>>(), vec![1, 2, 3, 7, 9]);
        assert!(!contains_id(&ranges, MessageId::new(1, 2, 1)));
    }
}
