//! The handover: a stopping node passes its messages on, and reports those that may be lost.
//!
//! The node probes its neighbours for the messages that they are not known to have, and serves
//! their requests as usual. It also tells them that it is stopping. A neighbour that keeps running
//! answers with the messages that it [keeps](Verdict::Kept), and is their *keeper*: it is
//! responsible for them from then on. A message may be lost if
//!
//! - a neighbour or a missing member may lack it, and no neighbour keeps it; or
//! - it originated here, and no peer has stored it.
//!
//! A message that every peer already has needs no keeper, so a whole network can stop at once.
//!
//! The messages to hand over are called *covered*. A *lost* peer is a former neighbour that was
//! declared dead, or any other member that is missing. A *receipt* is the frame with which a peer says that it is stopping, or that it
//! keeps or refuses messages.
//!
//! A neighbour that is stopping keeps nothing. Messages that arrive during the handover are left to
//! their sender, unless that is stopping too. A node stops at once if it has no neighbour and was
//! given no peer and no other seed node, or if repair is off, because nothing is acknowledged then.

use std::collections::BTreeMap;
use std::time::Duration;

use super::watch::{PROBE_INTERVAL_MAX, PROBE_INTERVAL_MIN};
use super::{LOST_MAX, receipts};
use crate::broadcast::links::{LinkRecord, Links};
use crate::broadcast::store::{Slot, Store};
use crate::broadcast::transport::form::withheld;
use crate::datagram::extension::Verdict;
use crate::datagram::frame::Frame;
use crate::effects::Effects;
use crate::ids::link::{Link, LinkId, LinkState};
use crate::ids::set::{IdRange, IdSet};
use crate::ids::{MessageId, NodeId};
use crate::report::PeerState;
use crate::time::Monotonic;

/// The most ranges in one probe, and the most that one answer adds to a set.
const RANGES_MAX: usize = 1_024;
/// If no neighbour keeps its messages, a stopping node waits for a link that is still joining. It
/// waits for the longer of this time and this many round trips. The link may replace a neighbour
/// that has left, and lead to a node that lacks messages. But it may also lead to a node that has
/// just stopped, so the handover does not fail if the link stays silent.
const JOINING_WAIT_MIN: Duration = Duration::from_millis(500);
const JOINING_ROUND_TRIPS: u32 = 8;

/// What is needed to work out which messages a peer has: the link under which its acknowledgements
/// are recorded, and what its anti-entropy summaries have shown.
#[derive(Clone, Copy, Debug)]
pub(super) struct Evidence {
    pub(super) node: NodeId,
    link: LinkId,
    /// The peer knows all messages that arrived here before this time.
    known_before: Monotonic,
}

impl Evidence {
    pub(super) fn of(record: &LinkRecord) -> Self {
        Self { node: record.link.node, link: record.link.id, known_before: record.known_before }
    }

    /// Returns the stored messages that the peer has stored or refused.
    fn known(&self, store: &Store) -> IdSet {
        let mut unknown = IdSet::default();
        let recent = store.newest_first().take_while(|it| it.arrived >= self.known_before);
        for record in recent.filter(|record| !record.is_settled_on(self.link)) {
            unknown.insert(record.id);
        }
        without(store.held().iter(), &unknown).collect()
    }
}

/// A member that is missing.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Absent {
    pub(crate) node: NodeId,
    /// It has had all messages that are older than this. `None` if it may lack any.
    pub(crate) absent_for: Option<Duration>,
}

/// Returns the stored messages that were sent before any of these members went missing.
fn sent_before_absence(now: Monotonic, store: &Store, missing: &[Absent]) -> IdSet {
    let Some(longest) = missing.iter().map(|it| it.absent_for.unwrap_or(Duration::MAX)).max()
    else {
        return IdSet::default();
    };

    let is_older = |slot: Slot| store.age(slot, now) > Some(longest);
    let older = store.records_from(0).filter(|(slot, _)| is_older(*slot));
    older.map(|(_, record)| IdRange::one(record.id)).collect()
}

/// What is known about the peer on one link.
#[derive(Debug, Default)]
struct Peer {
    link: LinkId,
    /// The messages that the peer does not need: it has stored or refused them, or cannot receive
    /// them.
    known: IdSet,
    /// The messages that the peer has refused or evicted, or cannot receive.
    refused: IdSet,
    /// The messages that the peer has taken responsibility for.
    kept: IdSet,
    is_stopping: bool,
    /// Whether the peer was a neighbour, went silent, and has not been alive since.
    is_lost: bool,
}

/// The state of a node that is stopping.
#[derive(Debug)]
pub(super) struct Handover {
    /// The messages to hand over: those stored when the handover began, and those that stopping
    /// neighbours name. Later arrivals are left to the neighbour that sent them, because a steady
    /// stream would otherwise never let the node stop.
    covered: IdSet,
    /// The messages that originated here and that no peer had stored when the handover began.
    own: IdSet,
    /// The messages that any peer has reported as stored since then.
    own_stored: IdSet,
    /// The neighbours, and the peers that were lost.
    peers: BTreeMap<NodeId, Peer>,
    /// When the handover began or a link was last requested.
    joining_since: Monotonic,
    /// When to probe next; `None` once the node has left.
    probe_at: Option<Monotonic>,
    /// The time between probes, which doubles.
    interval: Duration,
    /// The total number of ranges in the peers' answers as of the last probe.
    answered_ranges: usize,
}

impl Handover {
    pub(super) fn new(
        fx: &Effects,
        store: &Store,
        links: &Links,
        lost: &[Evidence],
        missing: &[Absent],
    ) -> Self {
        let peer =
            |it: &Evidence| Peer { link: it.link, known: it.known(store), ..Peer::default() };
        let linked = links.iter().map(Evidence::of).map(|it| (it.node, peer(&it)));
        let lost = lost.iter().map(|it| (it.node, Peer { is_lost: true, ..peer(it) }));

        // The evidence about a present or former neighbour is more exact.
        let sent_before = sent_before_absence(fx.now, store, missing);
        let has_no_link =
            |it: &&Absent| !links.to(it.node).is_some_and(LinkRecord::is_retained_for);
        let missing = missing.iter().filter(has_no_link).take(LOST_MAX).map(|member| {
            (member.node, Peer { is_lost: true, known: sent_before.clone(), ..Peer::default() })
        });

        Self {
            covered: store.held().iter().filter(|it| fx.may_forward(it.first_id())).collect(),
            own: receipts::unshared(store).map(IdRange::one).collect(),
            own_stored: IdSet::default(),
            peers: linked.chain(missing).chain(lost).collect(),
            joining_since: fx.now,
            probe_at: Some(fx.now),
            interval: PROBE_INTERVAL_MIN,
            answered_ranges: 0,
        }
    }

    /// Covers a message that the node accepts although it is stopping.
    pub(super) fn on_accepted(&mut self, id: MessageId) {
        self.covered.insert(id);
        self.own.insert(id);
    }

    /// Handles a link that is new or has changed its state.
    pub(super) fn on_link(&mut self, now: Monotonic, link: Link) {
        // What is known about a peer is discarded if it was lost and is alive again, or if it has a
        // new link.
        let is_replaced = |peer: &Peer| match peer.is_lost {
            true => link.state == LinkState::Alive,
            false => peer.link != link.id,
        };
        if self.peers.get(&link.node).is_none_or(is_replaced) {
            self.peers.insert(link.node, Peer { link: link.id, ..Peer::default() });
            self.joining_since = now;
        }
        if self.probe_at.is_some() {
            self.probe_at = Some(now);
        }
        self.interval = PROBE_INTERVAL_MIN;
    }

    /// Handles the end of a link. A lost peer stays in `peers`, because it may lack messages. Any
    /// other peer is removed.
    pub(super) fn on_link_down(&mut self, node: NodeId, is_lost: bool) {
        if let Some(peer) = self.peers.get_mut(&node) {
            peer.is_lost |= is_lost;
            if !peer.is_lost {
                self.peers.remove(&node);
            }
        }
    }

    /// Handles a peer's acknowledgement.
    pub(super) fn on_got(&mut self, store: &Store, from: NodeId, ids: &[IdRange]) {
        self.own_stored.extend(stored_among(store, ids));
        let Some(peer) = self.peers.get_mut(&from) else { return };
        peer.known.extend(stored_among(store, ids));
    }

    pub(super) fn on_receipt(
        &mut self,
        fx: &Effects,
        store: &Store,
        from: NodeId,
        verdict: Verdict,
        ids: &[IdRange],
    ) {
        if verdict != Verdict::Refused {
            self.own_stored.extend(stored_among(store, ids));
        }
        if verdict == Verdict::Stopping {
            // Also cover the messages that are still being fetched from that peer.
            let room = fx.config.limits.ledger_max().saturating_sub(self.covered.ranges());
            let ids = ids.iter().copied().filter(|it| fx.may_forward(it.first_id()));
            self.covered.extend(ids.take(room));
        }

        let Some(peer) = self.peers.get_mut(&from) else { return };
        peer.known.extend(stored_among(store, ids));
        match verdict {
            Verdict::Refused => peer.refused.extend(stored_among(store, ids)),
            Verdict::Kept => peer.kept.extend(stored_among(store, ids)),
            Verdict::Stopping => peer.is_stopping = true,
        }
    }

    /// Stops probing, because the node has sent `Leave` to its neighbours.
    pub(super) fn on_leave(&mut self) {
        self.probe_at = None;
    }

    pub(super) fn deadline(&self) -> Option<Monotonic> {
        self.probe_at
    }

    /// Sends the probes if they are due.
    pub(super) fn tick(&mut self, fx: &mut Effects, store: &Store, links: &Links) {
        if self.probe_at.is_none_or(|at| fx.now < at) {
            return;
        }

        // A probe holds at most `RANGES_MAX` ranges, so a store with many senders needs many
        // probes. Do not back off while the answers keep adding many ranges.
        let answered_ranges: usize =
            self.peers.values().map(|peer| peer.known.ranges() + peer.kept.ranges()).sum();
        if answered_ranges >= self.answered_ranges + RANGES_MAX / 2 {
            self.interval = PROBE_INTERVAL_MIN;
        }
        self.answered_ranges = answered_ranges;

        let mut interval = self.interval;
        for node in links.alive().map(|link| link.node) {
            interval = interval.max(fx.sessions.likely_rtt(node).smoothed().unwrap_or_default());
            self.probe(fx, store, node);
        }

        self.probe_at = Some(fx.now + interval);
        self.interval = (self.interval * 2).min(PROBE_INTERVAL_MAX);
    }

    /// Asks one neighbour to keep the messages, and probes it for those that it may lack.
    fn probe(&mut self, fx: &mut Effects, store: &Store, node: NodeId) {
        // Messages that cannot be sent to this peer count as refused.
        let withheld = withheld(fx, store).unwrap_or_default();
        let Some(peer) = self.peers.get_mut(&node) else { return };
        peer.known.extend(withheld.ids().iter());
        peer.refused.extend(withheld.ids().iter());

        let peer = &self.peers[&node];
        let unkept = without(without(self.covered(store), &peer.kept), &peer.refused);
        let unkept: Vec<IdRange> = unkept.take(RANGES_MAX).collect();
        let own = without(self.unshared(store), &peer.refused);
        let probed_ids: IdSet = own.chain(self.lacking(store, node)).take(RANGES_MAX).collect();

        fx.send_receipt(node, Verdict::Stopping, unkept);

        if !probed_ids.is_empty() {
            fx.counters.haves_sent += 1;
            fx.send_timestamp(node);
            fx.send_ids(node, Frame::Have, probed_ids.ids().iter().collect());
        }
    }

    /// Returns whether waiting longer would help no neighbour and save no message. `state_of`
    /// returns a peer's state according to membership.
    pub(super) fn is_done(
        &self,
        now: Monotonic,
        rtt: Duration,
        store: &Store,
        links: &Links,
        state_of: &dyn Fn(NodeId) -> Option<PeerState>,
    ) -> bool {
        if links.alive().any(|link| self.lacking(store, link.node).next().is_some()) {
            return false;
        }
        let is_joining = links.iter().any(|record| record.link.state == LinkState::Joining)
            && now.since(self.joining_since) < JOINING_WAIT_MIN.max(rtt * JOINING_ROUND_TRIPS);
        if is_joining && without(self.covered(store), &self.kept(links)).next().is_some() {
            return false;
        }
        self.at_risk(store, links, state_of).next().is_none()
    }

    /// Returns the messages that may be lost if the node stops now. Ranges may overlap.
    pub(super) fn at_risk<'a>(
        &'a self,
        store: &'a Store,
        links: &'a Links,
        state_of: &'a dyn Fn(NodeId) -> Option<PeerState>,
    ) -> impl Iterator<Item = IdRange> {
        self.unshared(store).chain(self.unkept(store, links, state_of).map(|(_, ids)| ids))
    }

    /// Returns the messages that a peer may lack and that no neighbour keeps, ordered by peer.
    pub(super) fn unkept<'a>(
        &'a self,
        store: &'a Store,
        links: &'a Links,
        state_of: &'a dyn Fn(NodeId) -> Option<PeerState>,
    ) -> impl Iterator<Item = (NodeId, IdRange)> {
        let kept = self.kept(links);
        let is_relevant = move |(node, peer): &(&NodeId, &Peer)| match peer.is_lost {
            true => is_still_lost(state_of(**node)),
            // Flow control retains nothing for a neighbour that does not hear this node. Such a
            // neighbour still counts here for as long as membership lists it as alive.
            false => {
                links.to(**node).is_some_and(LinkRecord::is_retained_for)
                    || state_of(**node) == Some(PeerState::Alive)
            }
        };

        let relevant_peers = self.peers.iter().filter(is_relevant);
        let lacking = relevant_peers
            .flat_map(move |(&node, _)| self.lacking(store, node).map(move |ids| (node, ids)));
        lacking.flat_map(move |(node, ids)| {
            kept.ids().missing_in(ids).map(|ids| (node, ids)).collect::<Vec<_>>()
        })
    }

    /// Returns the messages to hand over that are still stored.
    fn covered<'a>(&'a self, store: &'a Store) -> impl Iterator<Item = IdRange> {
        self.covered.ids().iter().flat_map(|range| store.held().common_with(range))
    }

    /// Returns the stored messages that originated here and that no peer has stored.
    fn unshared<'a>(&'a self, store: &'a Store) -> impl Iterator<Item = IdRange> {
        without(self.own.ids().iter(), &self.own_stored).flat_map(|it| store.held().common_with(it))
    }

    /// Returns the covered messages that a peer may lack.
    fn lacking<'a>(&'a self, store: &'a Store, node: NodeId) -> impl Iterator<Item = IdRange> {
        let peer = self.peers.get(&node).into_iter();
        peer.flat_map(move |peer| without(self.covered(store), &peer.known))
    }

    /// Returns the messages that live neighbours have taken over, unless these are stopping too.
    fn kept(&self, links: &Links) -> IdSet {
        let peers = links.alive().filter_map(|link| self.peers.get(&link.node));
        peers.filter(|peer| !peer.is_stopping).flat_map(|peer| peer.kept.ids().iter()).collect()
    }
}

/// Returns whether a neighbour that was once lost is still treated as dead in this state.
///
/// The peer stops counting as lost only if it has left, is alive but its link was cut, or is
/// unknown to membership. A joining or suspected peer may be a dead one that this node tries to
/// rejoin because it is isolated. A live peer stays lost until its new link is confirmed.
fn is_still_lost(state: Option<PeerState>) -> bool {
    state.is_some_and(|state| !matches!(state, PeerState::Cut | PeerState::Removed))
}

/// Returns the parts of `ranges` that are not in `set`.
fn without(ranges: impl Iterator<Item = IdRange>, set: &IdSet) -> impl Iterator<Item = IdRange> {
    ranges.flat_map(|range| set.ids().missing_in(range))
}

/// Returns the stored messages among `ids`. Ignoring the rest bounds the memory that a peer can use.
pub(super) fn stored_among<'a>(
    store: &'a Store,
    ids: &'a [IdRange],
) -> impl Iterator<Item = IdRange> {
    ids.iter().flat_map(|range| store.held().common_with(*range)).take(RANGES_MAX)
}
