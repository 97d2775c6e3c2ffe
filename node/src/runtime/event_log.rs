//! Emits a node's events through `tracing`. Payloads are never logged.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use gossip_protocol::{Event, Node, NodeId};
use tracing::{Level, enabled, info, warn};

use super::LimitAdvice;

#[derive(Debug, Default)]
pub(super) struct EventLog {
    /// The peers' addresses at the last event, because the node forgets a dropped peer at once.
    addrs: BTreeMap<NodeId, SocketAddr>,
    /// Whether the node was ready at the last check; `None` before the first.
    was_ready: Option<bool>,
}

impl EventLog {
    /// Logs the events of one flush.
    pub(super) fn on_events(&mut self, node: &Node, events: &[Event]) {
        let is_message =
            |event: &Event| matches!(event, Event::Accepted { .. } | Event::Delivered { .. });
        // Avoid listing the peers if nothing would be logged. Message events never are.
        if events.iter().all(is_message) || !enabled!(Level::WARN) {
            return;
        }
        let current = node.peers().into_iter().map(|peer| (peer.node, peer.addr)).collect();
        let before = std::mem::replace(&mut self.addrs, current);
        for event in events {
            log(event, &|peer| self.addrs.get(&peer).or(before.get(&peer)).copied());
        }
        self.check_readiness(node);
    }

    /// Logs a change of [`Node::is_ready`].
    pub(super) fn check_readiness(&mut self, node: &Node) {
        let is_ready = node.is_ready();
        match (self.was_ready.replace(is_ready), is_ready) {
            _ if node.is_leaving() => {}
            (Some(false), true) => info!("the node is ready"),
            (Some(true), false) => warn!("the node is not ready: no neighbour is alive"),
            _ => {}
        }
    }
}

fn log(event: &Event, addr_of: &dyn Fn(NodeId) -> Option<SocketAddr>) {
    // Logs at `$level`, with the peer's number and address as fields.
    macro_rules! log_peer {
        ($level:ident, $node:ident, $($rest:tt)*) => {
            $level!(peer = $node.0, addr = addr_of($node).map(tracing::field::display), $($rest)*)
        };
    }
    match *event {
        Event::Accepted { .. } | Event::Delivered { .. } | Event::MessageStuck { .. } => {}
        Event::PeerAlive { node } => log_peer!(info, node, "a neighbour is alive"),
        Event::PeerSuspected { node } => log_peer!(info, node, "a neighbour is silent"),
        Event::PeerDead { node } => log_peer!(warn, node, "declared a neighbour dead"),
        Event::PeerLeft { node } => log_peer!(info, node, "a neighbour left"),
        Event::LinkMade { node } => log_peer!(info, node, "adding a link"),
        Event::LinkDropped { node } => log_peer!(info, node, "dropped a link"),
        Event::LinkBroken { node } => {
            log_peer!(warn, node, "dropped the link to a peer that is alive but unreachable");
        }
        Event::LimitHit { ref limit } => {
            let advice = LimitAdvice::of(limit);
            let meaning = advice.map(|advice| advice.meaning);
            let action = advice.map(|advice| advice.action);
            warn!(%limit, meaning, action, "reached a limit");
        }
        Event::IncarnationRaised { before, known, now } => warn!(
            before,
            known, now, "raised the incarnation, because the clock was wrong at one of the starts"
        ),
        Event::NumberTaken { addr } => warn!(%addr, "an older node has the same number"),
        Event::OtherKey { addr } => {
            warn!(%addr, "ignoring a node that has a different key or cluster label")
        }
    }
}
