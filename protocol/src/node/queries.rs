//! Read-only queries about a node, its neighbours and its messages.

use std::ops::Range;
use std::time::Duration;

use super::Node;
use crate::broadcast::Broadcast;
use crate::broadcast::store::Slot;
use crate::ids::set::IdRange;
use crate::ids::{MessageId, NodeId};
use crate::membership::peers::Peer;
use crate::report::observation::Arrival;
use crate::report::traffic::TrafficCounters;
use crate::report::{Holding, MessageInfo, MessagePage, MessageQuery, PeerInfo, PeerState, Status};
use crate::time::Monotonic;

/// A node's own state for the link to a neighbour.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct LinkBelief {
    /// The neighbour.
    pub peer: NodeId,
    /// From the neighbour's last sign of life until it is suspected.
    pub suspicion_timer: Range<Monotonic>,
    /// Whether the strategy has learned to send no copies on the link.
    pub is_lazy: bool,
}

impl Node {
    /// Returns one page of the stored messages that match `query`, without marking them as read.
    #[must_use]
    pub fn messages(&self, query: &MessageQuery) -> MessagePage {
        self.broadcast.store.page(query, self.fx.config.node)
    }

    /// Returns a stored message, or `None` if it is unknown or was evicted.
    #[must_use]
    pub fn message(&self, id: MessageId) -> Option<MessageInfo> {
        self.broadcast.store.info(id, self.fx.config.node)
    }

    /// Returns whether a message is stored, gone or unknown, with its details if it is stored.
    #[must_use]
    pub fn holding(&self, id: MessageId) -> Holding {
        match self.message(id) {
            Some(info) => Holding::Held(Box::new(info), self.broadcast.sent(id)),
            None if self.broadcast.store.knows(id) => Holding::Gone,
            None => Holding::Unknown,
        }
    }

    /// Returns the known ids with this origin node and sequence number.
    ///
    /// There is one for each incarnation of `node` whose message with that number is known here.
    #[must_use]
    pub fn numbered(&self, node: NodeId, sequence: u64) -> Vec<MessageId> {
        let has_number =
            |range: &IdRange| sequence >= range.first && sequence - range.first <= range.more;

        let known = self.broadcast.store.known();
        known
            .iter()
            .filter(|range| range.origin.node == node && has_number(range))
            .map(|range| MessageId { origin: range.origin, sequence })
            .collect()
    }

    /// Returns the messages stored from index `from` on, limited to the newest `count_max`, and the
    /// index to pass as `from` next time. Not a stable API.
    #[doc(hidden)]
    #[must_use]
    pub fn arrivals(&self, from: u64, count_max: u64) -> (Vec<Arrival>, u64) {
        let messages = &self.broadcast.store.messages;
        let first_of_newest = messages.end.saturating_sub(count_max);
        let first = from.max(messages.first).max(first_of_newest);

        let arrivals = (first..messages.end)
            .filter_map(|index| messages.get(Slot(index)))
            .map(|record| record.arrival(self.fx.config.node))
            .collect();
        (arrivals, messages.end)
    }

    /// Returns the current and former neighbours.
    #[must_use]
    pub fn peers(&self) -> Vec<PeerInfo> {
        self.membership.peers.iter().filter_map(|peer| self.peer_info(peer)).collect()
    }

    /// Describes `peer`, if it is a current or former neighbour.
    fn peer_info(&self, peer: &Peer) -> Option<PeerInfo> {
        let state = peer.state()?;
        let neighbours = peer.reported_neighbours.as_deref().unwrap_or(&peer.neighbours);

        let links = &self.broadcast.links;
        let link = links.to(peer.addr.node);
        let ack_rtt = link.map(|link| link.in_flight.ack_time).unwrap_or_default();
        let micros = |time: Duration| u64::try_from(time.as_micros()).unwrap_or(u64::MAX);

        Some(PeerInfo {
            node: peer.addr.node,
            addr: peer.addr.addr,
            state,
            neighbours: neighbours.to_vec(),
            in_flight: link.map_or(0, |link| link.in_flight.messages),
            ack_time_us: ack_rtt.smoothed().map(micros),
            ack_variation_us: ack_rtt.smoothed().map(|_| micros(ack_rtt.variation())),
            ack_timeout_us: link.map_or(0, |link| micros(links.ack_timeout(&self.fx, link))),
            asked_in_vain: link.map_or(0, |link| link.in_flight.spurious_probes()),
        })
    }

    /// Returns the state of each current and former neighbour; cheaper than [`Node::peers`].
    /// Not a stable API.
    #[doc(hidden)]
    #[must_use]
    pub fn links(&self) -> Vec<(NodeId, PeerState)> {
        let known = self.membership.peers.iter();
        known.filter_map(|peer| Some((peer.addr.node, peer.state()?))).collect()
    }

    /// Returns the state of each link in use. Whether one is lazy can depend on the `message`;
    /// without one, none is. Not a stable API.
    #[doc(hidden)]
    #[must_use]
    pub fn link_beliefs(&self, message: Option<MessageId>) -> Vec<LinkBelief> {
        let strategy = &self.broadcast.strategy.handlers;
        let message = message.filter(|_| strategy.learns_routes());

        let belief = |peer: &Peer| LinkBelief {
            peer: peer.addr.node,
            suspicion_timer: peer.suspicion_timer(&self.fx),
            is_lazy: message.is_some_and(|id| !strategy.is_eager(id, peer.link)),
        };
        self.membership.peers.iter().filter(|peer| peer.is_linked()).map(belief).collect()
    }

    /// Returns whether datagrams were lost recently, congestion control is pacing, or batched
    /// messages are waiting to be sent.
    ///
    /// If so, [`Node::deadline`] is about one RTT away, and a precise timer speeds up recovery.
    #[must_use]
    pub fn sees_losses(&self) -> bool {
        let has_recent_loss = self.broadcast.links.watched > 0;
        has_recent_loss
            || self.broadcast.transport.deadline().is_some()
            || self.fx.batch_deadline().is_some()
    }

    /// Returns whether copies are still to be sent, as replies to requests, by the strategy or in a
    /// batch.
    #[must_use]
    pub fn owes_copies(&self) -> bool {
        let Broadcast { recovery, strategy, transport, .. } = &self.broadcast;
        recovery.replies.is_pending()
            || strategy.handlers.is_spreading()
            || transport.is_sending()
            || self.fx.batch_deadline().is_some()
    }

    /// Returns the datagrams sent since the node started, by purpose.
    #[must_use]
    pub fn traffic(&self) -> TrafficCounters {
        self.fx.traffic.split(&self.fx.counters)
    }

    /// Returns a snapshot of the node's state, limits and counters.
    #[must_use]
    pub fn status(&self) -> Status {
        let Self { fx, membership, broadcast, .. } = self;
        Status {
            node: fx.config.node,
            incarnation: fx.config.start.incarnation,
            peers: self.peers(),
            sample: membership.sample.list.to_vec(),
            known_nodes: membership.known_nodes(fx.config.node),
            value: self.aggregation.value,
            messages: broadcast.store.len() as u64,
            unread: broadcast.store.unread,
            retained_bytes: broadcast.store.bytes() as u64,
            known_messages: broadcast.store.ledger.checksum.count,
            missing: broadcast.missing(),
            owes_copies: self.owes_copies(),
            limits: (*fx.config.limits).clone(),
            counters: fx.counters.clone(),
        }
    }
}
