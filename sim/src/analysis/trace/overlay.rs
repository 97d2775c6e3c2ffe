//! The current overlay graph, assembled from the neighbour lists of its nodes.
//!
//! A *planned* link is one of the configured topology, as opposed to one that the nodes created.

use std::collections::{BTreeMap, BTreeSet};

use gossip_protocol::{NodeId, Path, PeerState};
use petgraph::unionfind::UnionFind;
use schemars::JsonSchema;
use serde::Serialize;

use super::faults::Faults;
use super::observation::{NodeState, Said as NodeReply};
use crate::topology::measure::hops;

/// The state of a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum LinkState {
    /// In use.
    Alive,
    /// In use, but one end is waiting for a reply from the other.
    Suspected,
    /// One end is down or has been declared dead by the other.
    Lost,
    /// Blocked by a partition or by total loss, or found by its ends to carry no traffic.
    Cut,
}

impl LinkState {
    /// Whether the link carries messages.
    pub(super) fn is_in_use(self) -> bool {
        matches!(self, Self::Alive | Self::Suspected)
    }
}

/// A link between two nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Link {
    /// The end with the lower number.
    pub u: NodeId,
    /// The end with the higher number.
    pub v: NodeId,
    /// The state of the link.
    pub state: LinkState,
    /// Whether the link is part of the configured topology rather than created by the nodes.
    #[serde(skip)]
    pub planned: bool,
    /// Whether both ends are alive and at least one considers the link in use. A fault may still
    /// block it.
    #[serde(skip)]
    pub used: bool,
    /// Whether the link is in use and one end suspects the other or has declared it dead.
    #[serde(skip)]
    pub suspected: bool,
    /// Whether a fault rule applies to it in at least one direction.
    #[serde(skip)]
    pub faulty: bool,
}

impl Link {
    /// Whether the link carries messages.
    #[must_use]
    pub fn is_in_use(&self) -> bool {
        self.state.is_in_use()
    }

    /// Whether the link carries messages and was created by the nodes themselves.
    #[must_use]
    pub fn is_made(&self) -> bool {
        self.is_in_use() && !self.planned
    }
}

/// All nodes, and the links between them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Overlay {
    /// The nodes, sorted by number.
    pub nodes: Vec<(NodeId, NodeState)>,
    /// All reported or planned links, in ascending order. An end may be missing from `nodes` if it
    /// was started manually on another host.
    pub links: Vec<Link>,
    /// The adjacency lists of the links in use, as indices into `nodes`.
    pub(super) adjacent: Vec<Vec<usize>>,
}

impl Overlay {
    /// Combines the planned links with those the nodes report. `replies` must be sorted by node
    /// number. A link reported by only one end counts, since the other may not have replied.
    #[must_use]
    pub fn of(replies: &[NodeReply], planned: &[(u32, u32)], faults: &Faults) -> Self {
        let nodes: Vec<_> = replies.iter().map(|reply| (reply.node, reply.state)).collect();
        let ordered = |a: NodeId, b: NodeId| (a.min(b), a.max(b));
        let planned = planned.iter().map(|(a, b)| ordered(NodeId(*a), NodeId(*b)));
        let planned: BTreeSet<(NodeId, NodeId)> = planned.collect();

        let mut reported: BTreeMap<(NodeId, NodeId), Vec<PeerState>> =
            planned.iter().map(|ends| (*ends, Vec::new())).collect();
        for reply in replies {
            for peer in &reply.peers {
                reported.entry(ordered(reply.node, peer.node)).or_default().push(peer.state);
            }
        }

        let mut overlay = Self { adjacent: vec![Vec::new(); nodes.len()], nodes, links: vec![] };
        for (ends, states) in reported {
            let planned = planned.contains(&ends);
            if planned || states.iter().any(|state| *state != PeerState::Removed) {
                overlay.add(ends, &states, planned, faults);
            }
        }
        overlay
    }

    /// Classifies and adds a link, given the state that each replying end `reported` for the other.
    fn add(
        &mut self,
        ends: (NodeId, NodeId),
        reported: &[PeerState],
        planned: bool,
        faults: &Faults,
    ) {
        use PeerState::{Alive, Cut, Dead, Joining, Suspected};
        let any_reports =
            |wanted: &[PeerState]| wanted.iter().any(|wanted| reported.contains(wanted));

        let (u, v) = ends;
        let indices = (self.place(u), self.place(v));
        // A node that is not in `nodes` runs on another host, and is assumed to be alive.
        let is_member =
            |index: Option<usize>| index.is_none_or(|index| self.nodes[index].1.lives());
        let both_members = is_member(indices.0) && is_member(indices.1);
        let used = both_members && any_reports(&[Joining, Alive, Suspected]);

        let state = match () {
            () if !both_members => LinkState::Lost,
            () if faults.cut(u.0, v.0) => LinkState::Cut,
            // One end that reports the link as alive is enough, because it may have noticed a
            // recovery before the other end.
            () if any_reports(&[Alive]) && !any_reports(&[Suspected]) => LinkState::Alive,
            // This includes a link that is still joining: a planned link carries messages before
            // its handshake confirms it.
            () if used => LinkState::Suspected,
            () if any_reports(&[Cut]) => LinkState::Cut,
            () => LinkState::Lost,
        };

        let suspected = used && any_reports(&[Suspected, Dead, Cut]);
        let faulty = faults.affect(u.0, v.0);
        self.links.push(Link { u, v, state, planned, used, suspected, faulty });

        if state.is_in_use()
            && let (Some(u), Some(v)) = indices
        {
            self.adjacent[u].push(v);
            self.adjacent[v].push(u);
        }
    }

    /// The links to display: those that are planned or that the nodes consider in use.
    pub fn shown(&self) -> impl Iterator<Item = &Link> {
        self.links.iter().filter(|link| link.planned || link.used)
    }

    /// Returns the index of a node in `nodes`.
    pub fn place(&self, node: NodeId) -> Option<usize> {
        self.nodes.binary_search_by_key(&node, |(node, _)| *node).ok()
    }

    /// The distance in hops from the nearest node in `from` to each of `nodes`, over links in use.
    /// `None` for unreachable nodes.
    pub fn distances(&self, from: &[NodeId]) -> Vec<Option<u32>> {
        hops(&self.adjacent, from.iter().filter_map(|node| self.place(*node)))
    }

    /// Whether each of `nodes` would be reachable from `from` if no link were cut.
    pub(super) fn reachable_without_cuts(&self, from: &[NodeId]) -> Vec<bool> {
        let mut adjacent = self.adjacent.clone();
        for link in self.links.iter().filter(|link| link.state == LinkState::Cut) {
            if let (Some(u), Some(v)) = (self.place(link.u), self.place(link.v)) {
                adjacent[u].push(v);
                adjacent[v].push(u);
            }
        }
        let hops = hops(&adjacent, from.iter().filter_map(|node| self.place(*node)));
        hops.iter().map(Option::is_some).collect()
    }

    /// Whether the last hop of a path is a link in use. True if the path does not record that hop.
    pub(super) fn is_last_step_in_use(&self, path: &Path) -> bool {
        let [.., Some(from), Some(to)] = path.as_slice() else { return true };
        let (Some(from), Some(to)) = (self.place(*from), self.place(*to)) else { return false };
        // Search the shorter list: a hub may have thousands of links, and a leaf has one.
        let (lower_degree, other) = match self.adjacent[from].len() < self.adjacent[to].len() {
            true => (from, to),
            false => (to, from),
        };
        self.adjacent[lower_degree].contains(&other)
    }

    /// The number of connected components among responding nodes, over links in use.
    pub fn components(&self) -> usize {
        let is_up = |index: &usize| self.nodes[*index].1 == NodeState::Up;
        let mut joined = UnionFind::<usize>::new(self.nodes.len());
        let mut components = (0..self.nodes.len()).filter(is_up).count();
        for link in self.links.iter().filter(|link| link.state.is_in_use()) {
            let ends = (self.place(link.u).filter(is_up), self.place(link.v).filter(is_up));
            if let (Some(u), Some(v)) = ends {
                let has_merged = joined.union(u, v);
                components -= usize::from(has_merged);
            }
        }
        components
    }
}

#[cfg(test)]
mod tests {
    use gossip_protocol::{Effect, FaultRule, NodeRanges};

    use super::super::testing::{ring, said as reply, state};
    use super::*;

    #[test]
    fn lists_each_link_once() {
        let overlay =
            Overlay::of(&[reply(1, None, &[2]), reply(2, None, &[1])], &[], &Faults::default());
        let links: Vec<_> = overlay.links.iter().map(|link| (link.u.0, link.v.0)).collect();
        assert_eq!(links, [(1, 2)]);
        assert_eq!(overlay.links[0].state, LinkState::Alive);
    }

    #[test]
    fn classifies_lost_and_cut_links() {
        let mut nodes = ring(6, 1);
        nodes[2] = state(reply(3, None, &[]), NodeState::Down);
        let cut: Vec<NodeRanges> = vec![vec![(1, 4)], vec![(5, 5)]];
        let overlay =
            Overlay::of(&nodes, &[], &Faults { partitions: vec![cut], ..Faults::default() });
        let states: Vec<_> =
            overlay.links.iter().map(|link| (link.u.0, link.v.0, link.state)).collect();
        assert_eq!(
            states,
            [
                (1, 2, LinkState::Alive),
                (1, 6, LinkState::Alive),
                (2, 3, LinkState::Lost),
                (3, 4, LinkState::Lost),
                (4, 5, LinkState::Cut),
                (5, 6, LinkState::Alive),
            ]
        );
        let distances = overlay.distances(&[NodeId(1)]);
        assert_eq!(distances, [Some(0), Some(1), None, None, Some(2), Some(1)]);
    }

    #[test]
    fn total_loss_both_ways_cuts_link() {
        let lose = |from: u32, loss| FaultRule {
            from: vec![(from, from)],
            to: Vec::new(),
            effect: Effect { loss, ..Effect::default() },
        };
        let link_state = |rules: &[FaultRule]| {
            let replies = [reply(1, None, &[2]), reply(2, None, &[1])];
            let faults = Faults { rules: rules.to_vec(), ..Faults::default() };
            Overlay::of(&replies, &[], &faults).links[0].state
        };
        assert_eq!(link_state(&[lose(1, 1.0), lose(2, 1.0)]), LinkState::Cut);
        assert_eq!(link_state(&[lose(1, 1.0)]), LinkState::Alive, "the reverse direction works");
        assert_eq!(link_state(&[lose(1, 0.9), lose(2, 1.0)]), LinkState::Alive);
    }

    #[test]
    fn cut_if_both_ends_report_it() {
        let state_and_suspected = |states: [PeerState; 2]| {
            let mut nodes = [reply(1, None, &[2]), reply(2, None, &[1])];
            for (node, state) in nodes.iter_mut().zip(states) {
                node.peers[0].state = state;
            }
            let link = Overlay::of(&nodes, &[], &Faults::default()).links[0];
            (link.state, link.suspected)
        };
        assert_eq!(state_and_suspected([PeerState::Cut, PeerState::Cut]), (LinkState::Cut, false));
        // One end detects the cut before the other.
        assert_eq!(
            state_and_suspected([PeerState::Cut, PeerState::Alive]),
            (LinkState::Alive, true)
        );
    }

    #[test]
    fn unconfirmed_link_is_in_use() {
        let mut nodes = [reply(1, None, &[2]), reply(2, None, &[1])];
        for node in &mut nodes {
            node.peers[0].state = PeerState::Joining;
        }
        let overlay = Overlay::of(&nodes, &[], &Faults::default());
        assert_eq!(overlay.links[0].state, LinkState::Suspected);
    }
}
