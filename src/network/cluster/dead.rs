//! What the other members know about those that were declared dead.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use gossip_protocol::{MemberState, NodeId, PeerInfo, PeerState, Query, QueryResult};
use gossip_sim::analysis::trace::Trace;

use super::{Cluster, Member, control};
use crate::network::Record;

impl Cluster {
    /// Whether this view is certain to list every member. Unlike [`Cluster::is_complete`], this
    /// allows for dead members whose last known neighbours are all listed or have left.
    ///
    /// A crash looks like a partition. But if there is a partition, then either all nodes on its
    /// far side are listed as dead, or one of those listed has an unlisted neighbour.
    pub(crate) fn lists_all_members(&self) -> bool {
        let reports = || self.members().flat_map(|member| member.peers.iter().flatten());
        let with_state = |state| reports().filter(move |peer: &&PeerInfo| peer.state == state);
        let left: BTreeSet<NodeId> = with_state(PeerState::Removed).map(|it| it.node).collect();
        let mut last_neighbours: BTreeMap<NodeId, Vec<NodeId>> = BTreeMap::new();
        for peer in with_state(PeerState::Dead).filter(|peer| !peer.neighbours.is_empty()) {
            let neighbours = peer.neighbours.iter().map(|it| it.node);
            last_neighbours.entry(peer.node).or_default().extend(neighbours);
        }

        let is_known = |node: &NodeId| self.members.contains_key(node) || left.contains(node);
        let has_only_known_neighbours = |member: &Member| {
            member.state == MemberState::Dead
                && last_neighbours.get(&member.node).is_some_and(|it| it.iter().all(is_known))
        };

        // A sole seed does not report itself as cut off when it has lost all its neighbours.
        let has_live_link = with_state(PeerState::Alive).next().is_some();
        !self.truncated
            && self.cut_off().next().is_none()
            && self.unanswered().all(|member| has_live_link && has_only_known_neighbours(member))
    }

    /// Removes the metrics of a trace that this view cannot know.
    pub(in crate::network) fn without_unknowns(&self, trace: Trace) -> Trace {
        if self.is_complete() {
            return trace;
        }
        let coverage = trace.figures.coverage;
        let times = trace.figures.time_to_us;
        let mut trace = trace.of_partial_view();
        // The cost stays unknown: a member that was declared dead may have sent any number of
        // copies behind a partition.
        if self.lists_all_members() {
            trace.figures.coverage = coverage;
            trace.figures.time_to_us = times;
        }
        trace
    }

    /// Asks for the names of the dead remote members through `gateway`, if there are any.
    pub(super) fn name_dead(
        &mut self,
        record: &Record,
        gateway: Option<NodeId>,
        timeout: Duration,
    ) {
        let is_dead = |member: &Member| !member.is_local && member.state == MemberState::Dead;
        let gateway = gateway.filter(|_| self.members().any(is_dead));
        let survey = gateway.and_then(|it| control::survey(record, it, Query::PeerNames, timeout));
        let answers = survey.into_iter().flat_map(|it| it.members).filter_map(|it| it.answer);
        for answer in answers {
            let QueryResult::PeerNames(names) = answer.result else { continue };
            for (node, name) in names {
                if let Some(member) = self.members.get_mut(&node).filter(|it| is_dead(it)) {
                    member.last_name = Some(name);
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use gossip_protocol::PeerAddr;
    use gossip_sim::analysis::trace::NodeState;
    use gossip_sim::analysis::trace::testing::{held, said, state, trace};

    use super::*;

    /// A view in which nodes 1 and 2 are linked, node 3 is in `state` and had these neighbours, and
    /// node 4 has left.
    fn view(state: MemberState, neighbours: &[u32]) -> Cluster {
        let peer = |node, state| PeerInfo { state, ..said(1, None, &[node]).peers.remove(0) };
        let mut lost = peer(3, PeerState::Dead);
        let addr = lost.addr;
        lost.neighbours =
            neighbours.iter().map(|it| PeerAddr { node: NodeId(*it), addr }).collect();
        let alive = |node, peers| Member {
            peers: Some(peers),
            ..Member::unanswered(NodeId(node), None, MemberState::Alive)
        };
        let members = [
            alive(1, vec![peer(2, PeerState::Alive), lost]),
            alive(2, vec![peer(1, PeerState::Alive), peer(4, PeerState::Removed)]),
            Member::unanswered(NodeId(3), None, state),
        ];
        let members = members.into_iter().map(|member| (member.node, member)).collect();
        Cluster { members, is_cluster: true, truncated: false }
    }

    #[test]
    fn dead_member_needs_known_neighbours() {
        assert!(view(MemberState::Dead, &[1, 2, 4]).lists_all_members());
        assert!(!view(MemberState::Dead, &[1, 5]).lists_all_members());
        assert!(!view(MemberState::Dead, &[]).lists_all_members());
        assert!(!view(MemberState::NoAnswer, &[1, 2]).lists_all_members());
        assert!(!Cluster { truncated: true, ..view(MemberState::Dead, &[1]) }.lists_all_members());
    }

    #[test]
    fn dead_member_makes_the_cost_incomplete() {
        let dead = state(said(3, None, &[]), NodeState::Down);
        let measured = trace(vec![held(1, &[1], 2, &[2]), held(2, &[1, 2], 1, &[1]), dead]);
        for (neighbours, is_coverage_known) in [([1, 2], true), ([1, 5], false)] {
            let shown = view(MemberState::Dead, &neighbours).without_unknowns(measured.clone());
            let figures = &shown.figures;
            assert_eq!((figures.copies.value, figures.bytes.value), (3.0, 120.0));
            assert!(!figures.all_told && !shown.sent_known);
            assert_eq!((figures.copies.theory, figures.relative_message_redundancy), (None, None));
            assert_eq!((figures.coverage.have, figures.coverage.unknown), (2, 1));
            assert_eq!(figures.coverage.all_known, is_coverage_known);
            assert_eq!(figures.time_to_us.p50.is_some(), is_coverage_known);
        }
    }
}
