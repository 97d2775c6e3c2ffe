//! The members of a cluster, on this host and on others.
//!
//! Local nodes are asked on their control ports. If they have peers that are not local, one of them
//! runs a survey, which collects an answer from every member that it can reach.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use gossip_protocol::{
    Answer, MemberInfo, MemberState, NodeId, PeerInfo, PeerState, Query, QueryResult,
    SecurityStatus, Survey,
};
use gossip_sim::analysis::trace::NodeState;

use super::query::NodeAnswer;
use super::{CONTROL_TIMEOUT, NodeRecord, Record};

mod control;
mod dead;
mod name_cache;

/// How long a member may stay silent in a survey, unless the user chooses otherwise.
pub(crate) const SURVEY_TIMEOUT: Duration = Duration::from_secs(2);

/// The maximum number of surveys for one view. It takes several if the local nodes are in different
/// components.
const SURVEYS_MAX: usize = 4;

/// Node names, by number.
pub(crate) type Names = BTreeMap<NodeId, String>;

/// What is known about the members of a cluster. The default has no members, and stands for a
/// network that exists on this host only.
#[derive(Clone, Debug, Default)]
pub(crate) struct Cluster {
    members: BTreeMap<NodeId, Member>,
    /// Whether the network may have nodes on other hosts.
    is_cluster: bool,
    /// Whether a survey failed or reached a limit.
    pub(crate) truncated: bool,
}

/// One member of a [`Cluster`].
#[derive(Clone, Debug)]
pub(crate) struct Member {
    pub(crate) node: NodeId,
    pub(crate) addr: Option<SocketAddr>,
    /// Whether it is in this host's record.
    pub(crate) is_local: bool,
    pub(crate) state: MemberState,
    /// Its description of itself; `None` unless it is alive.
    pub(crate) info: Option<MemberInfo>,
    /// The name under which its neighbours knew it, if it is dead.
    last_name: Option<String>,
    /// Its neighbours; `None` if it did not answer.
    pub(crate) peers: Option<Vec<PeerInfo>>,
    /// The answer of a remote member.
    pub(crate) remote: Option<RemoteAnswer>,
}

/// A remote member's answer to a survey.
#[derive(Clone, Debug)]
pub(crate) struct RemoteAnswer {
    pub(crate) result: QueryResult,
    pub(crate) rtt: Duration,
    /// How far its clock is ahead of this host's, give or take half of `rtt`.
    pub(crate) clock_offset_ns: i64,
}

/// A local or remote node, and its answer to a query.
#[derive(Clone, Debug)]
pub(crate) struct Observed<T> {
    pub(crate) node: NodeId,
    pub(crate) state: NodeState,
    pub(crate) answer: Option<T>,
}

impl Cluster {
    /// Asks every member of a cluster. Has no members if the network is not a cluster.
    pub(crate) fn query(record: &Record, query: Query, timeout: Duration) -> Self {
        Self::local(record, CONTROL_TIMEOUT).with_remote(record, query, timeout)
    }

    /// Lists the members of any network, cluster or not.
    pub(crate) fn list(record: &Record, timeout: Duration) -> Self {
        let described = control::describe_all(record, CONTROL_TIMEOUT.max(timeout));
        Self::of_descriptions(record, described).with_remote(record, Query::Security, timeout)
    }

    /// Returns the keys and the encryption of the members in a [`Cluster::list`] that report them.
    pub(crate) fn security(&self, record: &Record) -> BTreeMap<NodeId, SecurityStatus> {
        let answering = self.members().filter(|member| member.is_local && member.info.is_some());
        let local = record
            .query_each(answering.filter_map(|member| record.find(member.node).ok()), |client| {
                client.security_status().map(Some)
            });
        let remote = self.remote().filter_map(|member| match member.result()? {
            QueryResult::Security(status) => Some((member.node, status.clone())),
            _ => None,
        });
        remote.chain(local).collect()
    }

    /// Asks only the local nodes of a cluster. Has no members if the network is not a cluster.
    pub(crate) fn local(record: &Record, timeout: Duration) -> Self {
        if record.kind.is_some() && !control::has_names(record, timeout) {
            return Self::default();
        }
        Self::of_descriptions(record, control::describe_all(record, timeout))
    }

    fn of_descriptions(record: &Record, mut described: BTreeMap<NodeId, MemberInfo>) -> Self {
        let member = |node: &NodeRecord| {
            let (state, peers, info) = match described.remove(&node.node) {
                Some(info) => (MemberState::Alive, Some(info.peers.clone()), Some(info)),
                None if record.is_up(node) => (MemberState::NoAnswer, None, None),
                None => (MemberState::Dead, None, None),
            };
            let addr = info.as_ref().and_then(|info| info.advertised).or(Some(node.addr));
            let member = Member::unanswered(node.node, addr, state);
            (node.node, Member { is_local: true, info, peers, ..member })
        };

        let members = record.nodes.iter().filter(|node| !node.removed).map(member).collect();
        let mut cluster = Self { members, is_cluster: false, truncated: false };
        cluster.is_cluster = record.kind.is_none() || !cluster.names().is_empty();
        cluster
    }

    /// Adds the remote members to a view of the local ones.
    pub(crate) fn with_remote(mut self, record: &Record, query: Query, timeout: Duration) -> Self {
        let mut surveyed = BTreeSet::new();
        let mut surveys = 0;
        let gateways: Vec<NodeId> = self.gateways(record).map(|member| member.node).collect();
        for &node in &gateways {
            if surveyed.contains(&node) {
                continue;
            }
            surveys += 1;
            let survey = || control::survey(record, node, query, timeout);
            match (surveys <= SURVEYS_MAX).then(survey).flatten() {
                Some(survey) => self.add_survey(survey, &mut surveyed),
                None => self.truncated = true,
            }
        }

        self.add_unasked_peers(record, |member| {
            gateways.contains(&member.node) && !surveyed.contains(&member.node)
        });
        self.name_dead(record, gateways.iter().copied().find(|it| surveyed.contains(it)), timeout);
        self
    }

    /// The local nodes that have remote peers.
    fn gateways(&self, record: &Record) -> impl Iterator<Item = &Member> {
        let is_remote = |peer: &PeerInfo| match record.find(peer.node) {
            // The number of a node that exited here may be in use elsewhere.
            Ok(local) => self.is_cluster && peer.state == PeerState::Alive && !record.is_up(local),
            Err(_) => peer.state != PeerState::Removed,
        };
        let local = self.members().filter(|member| member.is_local);
        local.filter(move |member| member.peers.iter().flatten().any(is_remote))
    }

    /// Whether any local node has a remote peer.
    pub(crate) fn extends_beyond(&self, record: &Record) -> bool {
        self.gateways(record).next().is_some()
    }

    /// Merges a survey, and adds the local nodes that answered it to `surveyed`.
    fn add_survey(&mut self, survey: Survey, surveyed: &mut BTreeSet<NodeId>) {
        self.truncated |= survey.truncated;
        for found in survey.members {
            let has_answered = found.answer.is_some();
            match self.members.get_mut(&found.node) {
                Some(known) if known.is_local && known.state != MemberState::Dead => {
                    surveyed.extend(has_answered.then_some(found.node));
                    if known.addr.is_some_and(|addr| addr.ip().is_unspecified()) {
                        known.addr = found.addr.or(known.addr);
                    }
                }
                Some(known) if known.info.is_some() || !has_answered => {}
                _ => {
                    let member = Member::unanswered(found.node, found.addr, found.state);
                    self.members.insert(found.node, member.with_answer(found.answer));
                }
            }
        }
    }

    /// Adds the peers that no survey has asked: those of the members for which `is_unsurveyed`
    /// holds, and those that a node is meant to have but has never reached.
    fn add_unasked_peers(&mut self, record: &Record, is_unsurveyed: impl Fn(&Member) -> bool) {
        let mut unasked = Vec::new();
        for member in self.members() {
            let fixed = record.find(member.node).map_or(&[][..], |local| &local.peers);
            for peer in member.peers.iter().flatten() {
                let state = match peer.state {
                    _ if record.find(peer.node).is_ok() => continue,
                    PeerState::Removed => continue,
                    PeerState::Dead if is_unsurveyed(member) => MemberState::Dead,
                    _ if is_unsurveyed(member) => MemberState::NoAnswer,
                    PeerState::Joining if member.is_cut_off() || fixed.contains(&peer.node) => {
                        MemberState::NoAnswer
                    }
                    _ => continue,
                };
                unasked.push(Member::unanswered(peer.node, Some(peer.addr), state));
            }
        }

        for member in unasked {
            self.members.entry(member.node).or_insert(member);
        }
    }

    /// Gives all views the same members. A member that a view lacks is added as unanswered.
    pub(crate) fn align(views: &mut [Self]) {
        let remote = views.iter().flat_map(Self::remote);
        let all: BTreeMap<_, _> = remote.map(|member| (member.node, member.addr)).collect();
        for view in views {
            for (&node, &addr) in &all {
                let missing = || Member::unanswered(node, addr, MemberState::NoAnswer);
                view.members.entry(node).or_insert_with(missing);
            }
        }
    }

    /// Whether the network may have nodes on other hosts.
    pub(crate) fn is_cluster(&self) -> bool {
        self.is_cluster
    }

    /// All members, in order of number.
    pub(crate) fn members(&self) -> impl Iterator<Item = &Member> {
        self.members.values()
    }

    /// The members that are not in this host's record.
    pub(crate) fn remote(&self) -> impl Iterator<Item = &Member> {
        self.members().filter(|member| !member.is_local)
    }

    pub(crate) fn get(&self, node: NodeId) -> Option<&Member> {
        self.members.get(&node)
    }

    pub(crate) fn get_remote(&self, node: NodeId) -> Option<&Member> {
        self.get(node).filter(|member| !member.is_local)
    }

    /// The known names of the members.
    pub(crate) fn names(&self) -> Names {
        self.members().filter_map(|member| Some((member.node, member.name()?.to_owned()))).collect()
    }

    /// The members that may be running but did not answer. A remote member that was declared dead
    /// is one of them, because it may be behind a partition with any number of others.
    pub(crate) fn unanswered(&self) -> impl Iterator<Item = &Member> {
        let has_exited = |member: &Member| member.is_local && member.state == MemberState::Dead;
        self.members().filter(move |member| member.peers.is_none() && !has_exited(member))
    }

    /// The members that have seeds or peers, but no live neighbour.
    pub(crate) fn cut_off(&self) -> impl Iterator<Item = &Member> {
        self.members().filter(|member| self.is_cluster && member.is_cut_off())
    }

    /// Whether every member is accounted for.
    pub(crate) fn is_complete(&self) -> bool {
        !self.truncated && self.unanswered().chain(self.cut_off()).next().is_none()
    }

    /// Removes the peers that are not members: those that left, and those still being contacted.
    pub(crate) fn retain_members(&self, peers: &mut Vec<PeerInfo>) {
        if self.is_cluster {
            peers.retain(|peer| self.members.contains_key(&peer.node));
        }
    }

    /// Combines the local nodes' answers with those of the remote members, in order of number.
    pub(crate) fn merge<T>(
        &self,
        local: Vec<NodeAnswer<'_, T>>,
        answer_of: impl Fn(&Member) -> Option<T>,
    ) -> Vec<Observed<T>> {
        let local = local.into_iter().filter(|node| self.get_remote(node.record.node).is_none());
        let local = local.map(|NodeAnswer { record, state, answer }| Observed {
            node: record.node,
            state,
            answer,
        });
        let remote = self.remote().map(|member| Observed {
            node: member.node,
            state: member.node_state(),
            answer: answer_of(member),
        });

        let mut nodes: Vec<Observed<T>> = local.chain(remote).collect();
        // This sorts only the keys, so every `T` shares its code.
        nodes.sort_by_cached_key(|node| node.node);
        nodes
    }
}

impl Member {
    fn unanswered(node: NodeId, addr: Option<SocketAddr>, state: MemberState) -> Self {
        Self {
            node,
            addr,
            is_local: false,
            state,
            info: None,
            last_name: None,
            peers: None,
            remote: None,
        }
    }

    fn with_answer(self, answer: Option<Answer>) -> Self {
        let Some(Answer { info, result, rtt, clock_offset_ns, .. }) = answer else { return self };
        let remote = Some(RemoteAnswer { result, rtt, clock_offset_ns });
        Self { peers: Some(info.peers.clone()), info: Some(info), remote, ..self }
    }

    pub(crate) fn name(&self) -> Option<&str> {
        self.info.as_ref().map_or(&self.last_name, |info| &info.name).as_deref()
    }

    fn is_cut_off(&self) -> bool {
        self.info.as_ref().is_some_and(|info| info.cut_off)
    }

    /// The state of a remote member, in the terms used for local nodes.
    pub(crate) fn node_state(&self) -> NodeState {
        match self.state {
            MemberState::Alive => NodeState::Up,
            MemberState::Dead => NodeState::Down,
            _ => NodeState::Silent,
        }
    }

    /// A remote member's result for the survey's query.
    pub(crate) fn result(&self) -> Option<&QueryResult> {
        self.remote.as_ref().map(|answer| &answer.result)
    }

    /// A remote member's result for [`Query::Status`].
    pub(crate) fn status(&self) -> Option<&gossip_protocol::Status> {
        match self.result()? {
            QueryResult::Status(status) => Some(status),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use gossip_protocol::testing::start;
    use gossip_protocol::{Config, Key, Node};
    use gossip_sim::analysis::trace::testing::said;

    use super::*;
    use crate::network::ProcessId;

    /// A view through node 1, which has these peers and whose survey has failed.
    fn without_a_survey(peers: &[(u32, PeerState)]) -> Cluster {
        let node = NodeRecord {
            node: NodeId(1),
            addr: ([127, 0, 0, 1], 7001).into(),
            incarnation: 1,
            process: ProcessId { pid: 0, started: 0 },
            removed: false,
            peers: Vec::new(),
        };
        let record = Record { nodes: vec![node], ..Record::new("default", Key([7; 32])) };
        let peer = |&(node, state): &(u32, PeerState)| PeerInfo {
            state,
            ..said(1, None, &[node]).peers.remove(0)
        };
        let now = gossip_node::runtime::clock::now();
        let mut info =
            Node::new(&Config::new(NodeId(1), start(1), record.key, 1), now).member_info();
        info.peers = peers.iter().map(peer).collect();

        let mut cluster = Cluster::of_descriptions(&record, [(NodeId(1), info)].into());
        cluster.add_unasked_peers(&record, |_| true);
        cluster
    }

    #[test]
    fn failed_survey_gives_a_partial_view_only_if_there_are_remote_peers() {
        assert!(without_a_survey(&[(2, PeerState::Removed)]).is_complete());
        let cluster = without_a_survey(&[(2, PeerState::Alive), (3, PeerState::Dead)]);
        let unanswered: Vec<_> = cluster.unanswered().map(|it| (it.node.0, it.state)).collect();
        assert_eq!(unanswered, [(2, MemberState::NoAnswer), (3, MemberState::Dead)]);
        assert!(!cluster.is_complete());
    }
}
