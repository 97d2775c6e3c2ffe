//! Checks that a network has converged after faults have ended.
//!
//! A *member* is the simulated machine that a node runs on. A node *offers* a message if
//! anti-entropy advertises the message to its peers. A node records the ids that it knows as a
//! limited number of *id ranges*, and must refuse a message that would need one range too many.
//!
//! A *retained value* is the newest message sent with the retain flag on a topic.

use std::time::Duration;

use gossip_protocol::{MessageId, Node, NodeId, PeerState};

use super::invariants::Sent;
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
    #[must_use]
    pub fn unrest(&self) -> Option<String> {
        self.inaccurate_view()
            .or_else(|| self.apart())
            .or_else(|| self.lacking())
            .or_else(|| self.diverging_value())
            .or_else(|| self.incomplete_message())
            .or_else(|| self.inaccurate_table())
    }

    /// Whether a node raised its incarnation less than `time` ago.
    pub(crate) fn has_raised_incarnation_within(&self, time: Duration) -> bool {
        self.last_raise_at.is_some_and(|at| Duration::from_nanos(self.at - at) < time)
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
        // Whether a member has a message, or has a valid reason not to have it.
        let is_satisfied = |sent: &Sent, id, member: &Member| {
            let knows = || member.node.as_ref().is_some_and(|node| node.knows(id));
            let is_too_long = sent.bytes > member.message_bytes_max;
            // A node may refuse a message that is as old as those it has forgotten, or a message
            // for which it has no id range left. `undelivered` checks that it then reports a gap.
            let refuses = |node: &Node| {
                node.is_behind_horizon(id, sent.stamp_time) || node.is_blocked_by_holes(id)
            };
            // If a neighbour refused a new retained value as too long, it keeps offering the
            // previous value, however old that is. A node that has the new value refuses the
            // previous one once it has expired.
            let refused_old_value = |node: &Node| {
                let age = Duration::from_nanos(self.at - sent.at);
                let is_expired = node.options().retention_age.is_some_and(|max| age > max);
                is_expired && node.knows(id) && self.is_superseded(node, id)
            };
            // A silent member emits no delivery events, and no member delivers a message that is
            // too long for it. In both cases, knowing the id is enough.
            sent.is_received_by(member)
                || ((member.is_silent || is_too_long) && knows())
                || member.node.as_deref().is_some_and(refuses)
                || member.node.as_deref().is_some_and(refused_old_value)
        };
        self.checker.sent.iter().find_map(|(id, sent)| {
            self.alive().filter(|member| !is_satisfied(sent, *id, member)).find_map(|member| {
                let can_supply = |holder: &u32| {
                    self.node(*holder).is_some_and(|holder| {
                        let is_blocked = |node| is_blocked_at_start_of_run(node, holder, *id);
                        holder.offers(*id) && !member.node.as_deref().is_some_and(is_blocked)
                    })
                };
                let holder = self.neighbours(member.id.0).into_iter().find(can_supply)?;
                Some(format!("node {} lacks {id}, which node {holder} holds", member.id))
            })
        })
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
                let (node, peer) = (member.id.0, peer.0);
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

    fn member(&self, node: NodeId) -> Option<&Member> {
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
    pub fn check_paths(&mut self) -> Result<(), Violation> {
        let ids: Vec<_> = self.checker.sent.keys().copied().collect();
        for member in &self.members {
            self.checker.check_in_flight(self.at, member);
            self.checker.check_accepted_once(self.at, member);
            ids.iter().for_each(|id| self.checker.check_paths(self.at, member, *id));
        }
        match &self.checker.violation {
            Some(violation) => Err(violation.clone()),
            None => Ok(()),
        }
    }
}

/// Whether `node` cannot fetch `id` from `holder` because it must refuse an earlier message.
///
/// Consider the consecutive messages just before `id` that `node` lacks and `holder` offers.
/// Messages are fetched in order, so if `node` has no id range left for the first of them, it gets
/// none of them.
fn is_blocked_at_start_of_run(node: &Node, holder: &Node, id: MessageId) -> bool {
    let earlier = (1..id.sequence).rev().map(|sequence| MessageId { sequence, ..id });
    let first = earlier.take_while(|id| holder.offers(*id) && !node.knows(*id)).last();
    first.is_some_and(|first| node.is_blocked_by_holes(first))
}

/// A node's peers and their states, according to that node.
fn links(member: &Member) -> Vec<(NodeId, PeerState)> {
    member.node.as_ref().map_or_else(Vec::new, |node| node.links())
}
