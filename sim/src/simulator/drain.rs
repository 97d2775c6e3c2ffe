//! Checks that a graceful shutdown never loses a message without reporting it.
//!
//! Once a send is confirmed, the message must be delivered, reported to subscribers as a gap, or
//! reported as possibly lost by a node that shuts down. The checks in
//! [`subscriber`](super::subscriber) cover the first two while some node stores the message. This
//! module covers the third, at the end of a handover.

use std::collections::BTreeSet;

use gossip_protocol::members::State;
use gossip_protocol::{MessageId, Node, NodeId, PeerState};

use super::Simulation;
use super::member::{Life, Member};

/// The record of one node's handover.
#[derive(Debug)]
pub(super) struct Drain {
    /// The messages that the node stored when the handover began.
    held: Vec<MessageId>,
    /// The nodes that were down or stopping when the handover began, each with its start count so
    /// that a restarted node no longer matches.
    unavailable: BTreeSet<(NodeId, u32)>,
    /// The messages that the node reports as possibly lost, once it has decided to leave.
    reported_lost: Option<BTreeSet<MessageId>>,
    /// The members that its table listed as failed when the handover began.
    failed: Vec<NodeId>,
    /// The node's peers when it decided to leave.
    peers: Vec<(NodeId, PeerState)>,
}

impl Drain {
    pub(super) fn new<'a>(
        node: Option<&Node>,
        held: Vec<MessageId>,
        unavailable: impl Iterator<Item = &'a Member>,
    ) -> Self {
        let members = node.and_then(|it| it.member_table().ok()).unwrap_or_default().members;
        Self {
            failed: members
                .iter()
                .filter(|it| it.state == State::Failed)
                .map(|it| it.node)
                .collect(),
            held,
            unavailable: unavailable.map(|it| (it.id, it.starts)).collect(),
            reported_lost: None,
            peers: Vec::new(),
        }
    }

    /// Records what the node reports, just before it leaves.
    pub(super) fn on_leave(&mut self, node: &Node) {
        self.reported_lost = Some(node.unshared().collect());
        self.peers = node.links();
    }

    /// Whether the handover has ended, so that it can be checked.
    pub(super) fn is_over(&self) -> bool {
        self.reported_lost.is_some()
    }

    /// Checks every message in `held` that a running peer lacks. The leaving node must have
    /// reported the message as possibly lost, unless a node that was not stopping when the handover
    /// began has stored it. That node is then responsible for passing it on.
    ///
    /// A peer counts only if it is in `peers_seen`, which lists the peers that the leaving node has
    /// ever seen alive. So does any failed member that was cut off when the message was sent. Evicted messages are exempt, and so is a node that does not relay.
    /// The leaving node is `members[index]`.
    pub(super) fn check(
        &self,
        simulation: &Simulation,
        index: usize,
        peers_seen: &BTreeSet<NodeId>,
    ) -> Result<(), String> {
        let members = &simulation.members;
        let observed = &simulation.checker.observed;
        let Some(reported_lost) = &self.reported_lost else { return Ok(()) };
        let Some(node) = &members[index].node else { return Ok(()) };

        let member = |id: NodeId| &members[id.0 as usize - 1];
        // A peer that is really up counts even if the leaving node considers it dead.
        let is_running_peer = |(peer, state): &&(NodeId, PeerState)| {
            matches!(state, PeerState::Alive | PeerState::Dead)
                && peers_seen.contains(peer)
                && member(*peer).life == Life::Up
        };
        let is_available = |id: NodeId| !self.unavailable.contains(&(id, member(id).starts));

        let unreported =
            self.held.iter().copied().filter(|id| node.holds(*id) && !reported_lost.contains(id));
        for id in unreported {
            let lacks_message = |peer: NodeId| {
                observed.holders(id).all(|(_, number)| number != peer)
                    && !(observed.given_up_at(member(peer), id).is_some()
                        && simulation.may_refuse(member(peer), id))
            };

            let is_cut_off = |other: &&NodeId| {
                let since = simulation.checker.outages.separated_since(members[index].id, **other);
                since.is_some_and(|at| at < simulation.checker.sent[&id].at)
                    && member(**other).life == Life::Up
            };
            let neighbours = self.peers.iter().filter(is_running_peer).map(|(peer, _)| *peer);
            let mut running_peers =
                neighbours.chain(self.failed.iter().filter(is_cut_off).copied());
            if members[index].is_relaying
                && !observed.holders(id).any(|(holder, _)| is_available(holder))
                && let Some(peer) = running_peers.find(|peer| lacks_message(*peer))
            {
                return Err(format!("stops without naming {id}, which node {peer} lacks"));
            }
        }
        Ok(())
    }
}
