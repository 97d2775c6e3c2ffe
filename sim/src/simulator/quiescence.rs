//! Checks that a network has converged after faults have ended.

use std::collections::BTreeSet;
use std::time::Duration;

use gossip_protocol::{Node, NodeId, PeerState};

use super::member::{Life, Member};
use super::virtual_network::node_at;
use super::{Simulation, Violation};
use crate::topology::measure;

impl Simulation {
    /// Describes the first reason why the network has not converged, or returns `None` if it has.
    /// In a converged network, every live node:
    ///
    /// - is reachable;
    /// - has every message that its neighbours hold, and the same retained values;
    /// - has no incomplete message;
    /// - has an accurate view of its neighbours and, if it keeps a member table, of all members.
    #[doc(hidden)]
    #[must_use]
    pub fn unrest(&self) -> Option<String> {
        self.inaccurate_view()
            .or_else(|| self.apart())
            .or_else(|| self.lacking())
            .or_else(|| self.diverging_value())
            .or_else(|| self.incomplete_message())
            .or_else(|| self.inaccurate_table())
    }

    /// The totals of deliveries, of peers declared dead and of incarnations. At rest, none grows.
    pub(crate) fn activity(&self) -> [u64; 3] {
        let counters = self.counters();
        let incarnations = self.members.iter().map(|member| u64::from(member.incarnations));
        [counters.delivered, counters.peers_dead, incarnations.sum()]
    }

    /// Describes the first node that has only part of a message. Even if no peer can supply the
    /// rest, the node must eventually abandon the message.
    fn incomplete_message(&self) -> Option<String> {
        let is_fetching = |node: &Node| node.transport_status().incomplete_messages > 0;
        let member = self.alive().find(|member| member.node.as_deref().is_some_and(is_fetching))?;
        Some(format!("node {} has an incomplete message", member.id))
    }

    /// Describes the first message that a node lacks and a neighbour holds. In a connected network
    /// without evictions, `None` means that every node has every message.
    #[must_use]
    pub fn lacking(&self) -> Option<String> {
        self.lacking_up_to(self.elapsed())
    }

    /// Like [`Simulation::lacking`], for the messages sent up to the time `mark`.
    pub(crate) fn lacking_up_to(&self, mark: Duration) -> Option<String> {
        let checker = &self.checker;
        checker.sent.iter().filter(|(_, sent)| sent.at <= super::nanos(mark)).find_map(
            |(id, sent)| {
                let holds = |node: &u32| self.node(*node).is_some_and(|node| node.holds(*id));
                self.alive().filter(|member| !sent.is_received_by(member)).find_map(|member| {
                    if checker.observed.stored_at(member, *id).is_some() || holds(&member.id.0) {
                        return None;
                    }

                    let holder = self.neighbours(member.id.0).into_iter().find(holds)?;
                    // `undelivered` checks that the subscriber gets a gap instead.
                    if self.may_refuse(member, *id) {
                        return None;
                    }
                    Some(format!("node {} lacks {id}, which node {holder} holds", member.id))
                })
            },
        )
    }

    /// Describes the first node whose recorded state for a neighbour, such as alive or dead, does
    /// not match reality.
    fn inaccurate_view(&self) -> Option<String> {
        for member in self.alive() {
            for (peer, state) in links(member) {
                let is_up = self.member(peer).is_some_and(|peer| peer.life == Life::Up);
                let link_works = is_up && !self.is_broken(member.id, peer);
                let is_accurate = match state {
                    PeerState::Alive => link_works,
                    // A node with too few links keeps trying to join the peers that it knows of.
                    PeerState::Joining => !link_works && self.neighbours(member.id.0).len() < 2,
                    PeerState::Suspected => false,
                    PeerState::Dead => {
                        !is_up
                            || self.is_unreachable(member.id, peer)
                            || self.has_stale_address(member, peer)
                    }
                    // The node believes that the peer runs, but that the direct link is broken.
                    PeerState::Cut => {
                        (is_up && !link_works) || self.has_stale_address(member, peer)
                    }
                    // The link is gone; the peer may have come back elsewhere since.
                    PeerState::Removed => true,
                };

                let node = member.id.0;
                let peer = peer.0;
                if !is_accurate {
                    return Some(format!("node {node} considers node {peer} {state:?}"));
                }
                if state == PeerState::Alive && !self.linked(peer, node) {
                    return Some(format!(
                        "node {node} has node {peer} as a neighbour, but not the reverse"
                    ));
                }
            }
        }
        None
    }

    /// Whether a node knows a peer only at the address of another member that temporarily used the
    /// peer's number. The peer cannot be reached at that address.
    fn has_stale_address(&self, member: &Member, peer: NodeId) -> bool {
        let known = member.node.iter().flat_map(|node| node.peers()).find(|it| it.node == peer);
        let owner = known.and_then(|known| node_at(known.addr));
        owner.is_some_and(|owner| self.numbers_taken.contains(&(owner, peer)))
    }

    /// Whether neither a node nor any of its neighbours can ever get an answer from a peer.
    fn is_unreachable(&self, node: NodeId, peer: NodeId) -> bool {
        let mut probers = self.neighbours(node.0).into_iter().map(NodeId).chain([node]);
        probers.all(|prober| self.is_broken(prober, peer))
    }

    /// Whether the link between two nodes is broken in at least one direction.
    fn is_broken(&self, a: NodeId, b: NodeId) -> bool {
        [(a, b), (b, a)].iter().any(|link| self.network.broken.contains(link))
    }

    pub(super) fn member(&self, node: NodeId) -> Option<&Member> {
        self.members.get(node.0 as usize - 1)
    }

    /// Whether `node` has `peer` as a live neighbour.
    #[must_use]
    pub fn linked(&self, node: u32, peer: u32) -> bool {
        self.neighbours(node).contains(&peer)
    }

    /// The neighbours that a node considers alive.
    #[must_use]
    pub fn neighbours(&self, node: u32) -> Vec<u32> {
        let Some(member) = self.member(NodeId(node)) else { return Vec::new() };
        let alive = links(member).into_iter().filter(|(_, state)| *state == PeerState::Alive);
        alive.map(|(peer, _)| peer.0).collect()
    }

    /// The nodes that a node reaches over live links, including itself.
    pub(super) fn component(&self, node: u32) -> BTreeSet<u32> {
        let mut reached = BTreeSet::from([node]);
        let mut unvisited = vec![node];
        while let Some(next) = unvisited.pop() {
            unvisited
                .extend(self.neighbours(next).into_iter().filter(|peer| reached.insert(*peer)));
        }
        reached
    }

    /// The number of peers that a node still contacts: all except those that left.
    #[must_use]
    pub fn links(&self, node: u32) -> usize {
        let Some(member) = self.member(NodeId(node)) else { return 0 };
        links(member).iter().filter(|(_, state)| *state != PeerState::Removed).count()
    }

    /// Describes the first live node that is disconnected from the network, if any. A node is
    /// exempt if its links to all connected nodes are permanently broken.
    #[must_use]
    pub fn apart(&self) -> Option<String> {
        let adjacency_list = |member: &Member| {
            self.neighbours(member.id.0).into_iter().map(|peer| peer as usize - 1).collect()
        };
        let neighbours: Vec<Vec<usize>> = self.members.iter().map(adjacency_list).collect();
        let index = |member: &Member| member.id.0 as usize - 1;
        let hops = measure::hops(&neighbours, [index(self.alive().next()?)]);
        let is_reached = |member: &&Member| hops[index(member)].is_some();
        let has_working_link =
            |to: NodeId| self.alive().filter(is_reached).any(|it| !self.is_broken(it.id, to));
        let apart =
            self.alive().find(|member| !is_reached(member) && has_working_link(member.id))?;
        Some(format!("node {} is unreachable", apart.id))
    }

    /// Checks the invariants that are too expensive for every step: all stored paths, and the count
    /// of messages in flight.
    ///
    /// # Errors
    ///
    /// The first [`Violation`].
    #[doc(hidden)]
    pub fn check_paths(&mut self) -> Result<(), Violation> {
        let ids: Vec<_> = self.checker.sent.keys().copied().collect();
        for member in &self.members {
            self.checker.check_in_flight(self.at, member);
            ids.iter().for_each(|id| self.checker.check_paths(self.at, member, *id));
        }
        match &self.checker.violation {
            Some(violation) => Err(violation.clone()),
            None => Ok(()),
        }
    }
}

/// A node's peers and their states, according to that node.
fn links(member: &Member) -> Vec<(NodeId, PeerState)> {
    member.node.as_ref().map_or_else(Vec::new, |node| node.links())
}
