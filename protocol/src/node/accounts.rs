//! What a node says of itself, its neighbours and its messages. Asking changes nothing.

use std::time::Duration;

use super::Node;
use crate::ids::{MessageId, NodeId};
use crate::membership::peers::Peer;
use crate::report::{Holding, MessageInfo, MessagePage, MessageQuery, PeerInfo, Status};

impl Node {
    /// A page of messages; see [`MessageQuery`]. Asking marks nothing as shown.
    #[must_use]
    pub fn messages(&self, query: &MessageQuery) -> MessagePage {
        self.broadcast.store.page(query, self.fx.config.node)
    }

    /// One message, as this node has it; `None` if it is not held.
    #[must_use]
    pub fn message(&self, id: MessageId) -> Option<MessageInfo> {
        self.broadcast.store.info(id, self.fx.config.node)
    }

    /// What this node can say of one message.
    #[must_use]
    pub fn holding(&self, id: MessageId) -> Holding {
        match self.message(id) {
            Some(info) => Holding::Held(Box::new(info), self.broadcast.sent(id)),
            None if self.broadcast.store.knows(id) => Holding::Gone,
            None => Holding::Unknown,
        }
    }

    /// The ids known of messages with this number at this node: one for each of its starts that sent
    /// as many.
    #[must_use]
    pub fn numbered(&self, node: NodeId, sequence: u64) -> Vec<MessageId> {
        let ranges = self.broadcast.store.known().iter().filter(|range| range.origin.node == node);
        let ids = ranges.filter_map(|range| {
            let beyond_first = sequence.checked_sub(range.first)?;
            (beyond_first <= range.more).then_some(MessageId { origin: range.origin, sequence })
        });
        ids.collect()
    }

    /// The neighbours, past ones included.
    #[must_use]
    pub fn peers(&self) -> Vec<PeerInfo> {
        let (links, timing) = (&self.broadcast.links, &self.fx.config.timing);
        let info = |peer: &Peer| {
            let link = links.to(peer.addr.node);
            let micros = |time: Duration| u64::try_from(time.as_micros()).unwrap_or(u64::MAX);
            let ack_rtt = link.map(|link| link.in_flight.rtt.ack).unwrap_or_default();
            Some(PeerInfo {
                node: peer.addr.node,
                addr: peer.addr.addr,
                state: peer.state()?,
                neighbours: peer.neighbours.to_vec(),
                in_flight: link.map_or(0, |link| link.in_flight.messages),
                ack_time_us: ack_rtt.smoothed().map(micros),
                ack_variation_us: ack_rtt.smoothed().map(|_| micros(ack_rtt.variation())),
                ack_timeout_us: link.map_or(0, |link| micros(links.ack_timeout(link, timing))),
                asked_in_vain: link.map_or(0, |link| link.in_flight.spurious_probes()),
            })
        };
        self.membership.peers.iter().filter_map(info).collect()
    }

    /// Whether datagrams got lost here of late. Then [`Node::deadline`] is about a round trip away, and worth an exact timer.
    #[must_use]
    pub fn sees_losses(&self) -> bool {
        self.broadcast.links.watched > 0
    }

    /// Whether it has yet to send a copy: one that it was asked for, or that its strategy has in mind.
    #[must_use]
    pub fn owes_copies(&self) -> bool {
        self.broadcast.recovery.replies.is_pending() || self.broadcast.strategy.is_spreading()
    }

    /// The node's account of itself.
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
            retained_bytes: broadcast.store.bytes as u64,
            known_messages: broadcast.store.account.count,
            missing: broadcast.recovery.repair.missing(),
            owes_copies: self.owes_copies(),
            limits: (*fx.config.limits).clone(),
            counters: fx.counters.clone(),
        }
    }
}
