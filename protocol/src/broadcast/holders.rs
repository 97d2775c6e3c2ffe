//! Knows which peers hold a message: for confirmed sends ([`receipts`]), for a node that was cut off
//! ([`only_copies`]), and for one that is stopping ([`handover`]).

pub(crate) use handover::Absent;
use handover::{Evidence, Handover};
pub(crate) use only_copies::OnlyCopies;
use receipts::Receipts;
use replicas::Context;

use super::links::Links;
use super::store::{AckLevel, Record, Store};
use super::transport::Transport;
use crate::datagram::extension::Verdict;
use crate::datagram::frame::Frame;
use crate::effects::Effects;
use crate::ids::link::{LinkChange, LinkState, Sender};
use crate::ids::set::{IdRange, IdSet};
use crate::ids::{MessageId, NodeId};
use crate::report::PeerState;
use crate::time::Monotonic;

mod handover;
mod only_copies;
mod receipts;
mod replicas;
mod watch;

/// The most lost neighbours that a handover considers, and the most other missing members. Beyond that,
/// the oldest neighbour is forgotten.
const LOST_MAX: usize = 256;

#[derive(Debug, Default)]
pub(crate) struct Holders {
    receipts: Option<Box<Receipts>>,
    handover: Option<Box<Handover>>,
    /// The former neighbours that were declared dead, oldest first, with what they are known to
    /// have.
    lost: Vec<Evidence>,
    /// An index into the store. Each of this node's own messages before it has been stored or
    /// refused by some peer.
    own_settled_before: u64,
    /// When a neighbour last came or went.
    neighbours_changed_at: Monotonic,
}

impl Holders {
    /// Returns whether the driver has lately asked for replicas.
    pub(crate) fn counts_replicas(&self) -> bool {
        self.receipts.is_some()
    }

    /// Returns the state of confirmed sends, and the context that its methods need.
    pub(crate) fn receipts<'a>(
        &mut self,
        fx: &Effects,
        store: &'a Store,
        links: &'a Links,
    ) -> (&mut Receipts, Context<'a>) {
        let neighbours_changed_at = self.neighbours_changed_at;
        let cx = Context { me: fx.config.node, store, links, neighbours_changed_at };
        (self.receipts.get_or_insert_default(), cx)
    }

    /// Passes a peer's acknowledgement of stored messages to the receipts and the handover.
    pub(super) fn on_got(
        &mut self,
        fx: &Effects,
        store: &Store,
        links: &Links,
        from: NodeId,
        ids: &[IdRange],
    ) {
        if self.counts_replicas() {
            let (receipts, cx) = self.receipts(fx, store, links);
            receipts.on_got(cx, from, ids);
        }
        if let Some(handover) = &mut self.handover {
            handover.on_got(store, from, ids);
        }
    }

    /// Handles a summary which shows that a peer knows all messages that arrived here earlier than
    /// `before`. Knowing a message does not imply storing it, so the peer is probed for this node's
    /// own messages that no peer has acknowledged or refused yet, unless they are still in flight.
    pub(super) fn on_equal_summary(
        &mut self,
        fx: &mut Effects,
        store: &Store,
        links: &mut Links,
        from: Sender,
        before: Monotonic,
    ) {
        let Some(link) = links.get_mut(from.link) else { return };
        link.known_before = link.known_before.max(before);

        let is_unsettled = |it: &&Record| it.is_unshared() && it.ack_level == AckLevel::None;
        // Skip the messages that are settled or evicted, so that each is scanned only once.
        let first = store.records_from(self.own_settled_before).find(|(_, it)| is_unsettled(it));
        self.own_settled_before = first.map_or(store.messages.end, |(slot, _)| slot.0);

        let rest = store.records_from(self.own_settled_before).map(|(_, record)| record);
        let known_to_peer = rest.take_while(|record| record.arrived < before);
        let unsettled =
            known_to_peer.filter(is_unsettled).filter(|record| !record.awaits_ack_from(from.link));
        let ids: Vec<MessageId> =
            unsettled.take(receipts::IDS_MAX).map(|record| record.id).collect();

        if !ids.is_empty() {
            fx.counters.haves_sent += 1;
            fx.send_timed(from.node, Frame::Have, ids);
        }
    }

    pub(super) fn on_accepted(&mut self, id: MessageId) {
        if let Some(handover) = &mut self.handover {
            handover.on_accepted(id);
        }
    }

    pub(crate) fn on_leave(&mut self) {
        if let Some(handover) = &mut self.handover {
            handover.on_leave();
        }
    }

    /// Forgets the replicas that a change puts in doubt, because a holder that restarts loses its
    /// messages. Any new neighbour may be such a holder, whose old link has yet to time out.
    fn recount_replicas(&mut self, now: Monotonic, links: &Links, change: LinkChange) {
        let gone = match change {
            LinkChange::Up(link) if links.to(link.node).is_some() => return,
            LinkChange::Up(_) => None,
            LinkChange::Down(node) | LinkChange::Gone(node) => Some(node),
        };

        if gone.is_none_or(|node| links.to(node).is_some()) {
            self.neighbours_changed_at = now;
        }
        if let Some(receipts) = &mut self.receipts {
            receipts.replicas.retain(|peer| gone.is_some_and(|node| node != peer));
        }
    }

    /// Tracks the peers that a handover has to consider. Call it before the change is applied.
    pub(super) fn on_link_change(&mut self, fx: &Effects, links: &Links, change: LinkChange) {
        self.recount_replicas(fx.now, links, change);

        match change {
            LinkChange::Up(link) => {
                if link.state == LinkState::Alive {
                    self.lost.retain(|lost| lost.node != link.node);
                }
                if let Some(handover) = &mut self.handover {
                    handover.on_link(fx.now, link);
                }
            }
            LinkChange::Down(node) | LinkChange::Gone(node) => {
                let Some(record) = links.to(node) else { return };

                // A neighbour that is gone counts as lost if messages were being retained for it.
                // Any other, such as one that never joined, counts only if there was a session with
                // it, because otherwise it may not exist.
                let exists_and_is_not_yet_lost = || {
                    let mut lost = self.lost.iter();
                    fx.sessions.incarnation_of(node).is_some() && lost.all(|it| it.node != node)
                };
                let is_lost = change == LinkChange::Gone(node)
                    && (record.is_retained_for() || exists_and_is_not_yet_lost());

                if is_lost {
                    let lost = &mut self.lost;
                    if lost.len() == LOST_MAX {
                        lost.remove(0);
                    }
                    lost.push(Evidence::of(record));
                }

                if let Some(handover) = &mut self.handover {
                    handover.on_link_down(node, is_lost);
                }
            }
        }
    }

    /// Starts the handover, unless it has begun already.
    pub(crate) fn hand_over(
        &mut self,
        fx: &mut Effects,
        store: &Store,
        links: &Links,
        missing: &[Absent],
    ) {
        // Probe now, because the node may leave before its next tick.
        let new = || Box::new(Handover::new(fx, store, links, &self.lost, missing));
        self.handover.get_or_insert_with(new).tick(fx, store, links);
    }

    /// Returns whether a handover has begun and is complete.
    pub(crate) fn is_handed_over(
        &self,
        fx: &Effects,
        store: &Store,
        links: &Links,
        now: Monotonic,
        state_of: &dyn Fn(NodeId) -> Option<PeerState>,
    ) -> bool {
        let rtt = fx.sessions.overall_rtt().smoothed().unwrap_or_default();
        self.handover.as_ref().is_some_and(|it| it.is_done(now, rtt, store, links, state_of))
    }

    /// Returns the messages that may be lost if the node stops now.
    pub(crate) fn at_risk(
        &self,
        store: &Store,
        links: &Links,
        state_of: &dyn Fn(NodeId) -> Option<PeerState>,
    ) -> IdSet {
        match self.handover.as_ref() {
            Some(handover) => handover.at_risk(store, links, state_of).collect(),
            None => receipts::unshared(store).map(IdRange::one).collect(),
        }
    }

    /// Returns the peers that may lack a message that no neighbour keeps.
    pub(crate) fn unserved(
        &self,
        store: &Store,
        links: &Links,
        state_of: &dyn Fn(NodeId) -> Option<PeerState>,
    ) -> Vec<NodeId> {
        let unkept = self.handover.as_ref().map(|it| it.unkept(store, links, state_of));
        let mut nodes: Vec<_> = unkept.into_iter().flatten().map(|(node, _)| node).collect();
        nodes.dedup();
        nodes
    }

    /// Handles a peer's receipt. A stopping peer is told which of its messages this node keeps,
    /// unless this node is stopping too.
    pub(super) fn on_receipt(
        &mut self,
        fx: &mut Effects,
        store: &Store,
        from: NodeId,
        verdict: Verdict,
        ids: &[IdRange],
        is_leaving: bool,
    ) {
        if let Some(handover) = &mut self.handover {
            handover.on_receipt(fx, store, from, verdict, ids);
        } else if verdict == Verdict::Stopping && !is_leaving {
            let kept =
                handover::stored_among(store, ids).filter(|it| fx.may_forward(it.first_id()));
            fx.send_receipt(from, Verdict::Kept, kept.collect());
        }
    }

    pub(super) fn tick(&mut self, fx: &mut Effects, store: &Store, links: &Links) {
        if let Some(handover) = &mut self.handover {
            handover.tick(fx, store, links);
        }
        if self.counts_replicas() {
            let (receipts, cx) = self.receipts(fx, store, links);
            if !receipts.tick(fx, cx) {
                self.receipts = None;
            }
        }
    }

    pub(super) fn deadline(&self) -> Option<Monotonic> {
        let receipts = self.receipts.as_deref().and_then(Receipts::deadline);
        Monotonic::earliest([receipts, self.handover.as_deref().and_then(Handover::deadline)])
    }
}

/// Releases a batch of spared messages that no live neighbour still needs, and probes for the next.
/// One that none could take may be the only copy, and waits for a new neighbour, unless the history keeps it.
/// After a long absence, the neighbours decline the messages that they once had and have evicted since.
pub(super) fn pass_on_spared(
    fx: &mut Effects,
    store: &mut Store,
    links: &Links,
    transport: &Transport,
) {
    if store.spared().next().is_none() || links.alive().next().is_none() {
        return;
    }

    let is_settled = |record: &Record| links.alive().all(|link| record.is_settled_on(link.id));
    let history = store.ledger.history.as_deref();
    let is_on_disk =
        |record: &Record| history.is_some_and(|it| it.on_disk.ids().contains(record.id));
    let settled = store.spared().take(receipts::IDS_MAX).filter(|(_, record)| {
        !links.may_lack(record)
            && (!record.is_unshared() || (is_settled(record) && is_on_disk(record)))
            && !transport.is_uploading_to_others(record.id, fx.config.node)
    });
    for slot in Vec::from_iter(settled.map(|(slot, _)| slot)) {
        store.release(slot);
    }

    let waiting = store.spared().take(receipts::IDS_MAX);
    let waiting = waiting.take_while(|(_, record)| is_settled(record) && record.is_unshared());
    if let Some((slot, _)) = waiting.last() {
        store.rotate_spared(slot);
    }

    let next = store.spared().take(receipts::IDS_MAX).map(|(_, record)| record);
    probe_unsettled(fx, links, &Vec::from_iter(next));
}

/// Asks each live neighbour for those of the messages that it has not answered for.
fn probe_unsettled(fx: &mut Effects, links: &Links, records: &[&Record]) {
    for link in links.alive() {
        let unsettled = records.iter().filter(|record| !record.is_settled_on(link.id));
        let ids: Vec<MessageId> = unsettled.map(|record| record.id).collect();
        if !ids.is_empty() {
            fx.counters.haves_sent += 1;
            fx.send_timed(link.node, Frame::Have, ids);
        }
    }
}
