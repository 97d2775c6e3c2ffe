//! Checks that a node is caught up when it should be, and only then.

use gossip_protocol::{Connectivity, MessageId, Node, NodeId};

use super::Simulation;
use super::member::Member;
use super::virtual_network::node_at;

impl Simulation {
    /// Describes a node with neighbours that is not caught up, or is so below its minimum of members.
    /// A node need not be caught up while a neighbour holds a value that is too large for it.
    pub(crate) fn wrong_connectivity(&self) -> Option<String> {
        self.living().into_iter().find_map(|me| {
            let node = self.node(me).filter(|_| !self.neighbours(me).is_empty())?;
            let members_min = node.options().min_members;
            let has_members = members_min <= 1 || self.component(me).len() >= members_min;
            match (node.catch_up_wait(), has_members) {
                (Some(_), true) if self.refuses_neighbours_value(me) => None,
                (Some(wait), true) => Some(format!("node {me} has not caught up, and is {wait}")),
                (None, false) => Some(format!("node {me} is caught up with too few members")),
                _ => None,
            }
        })
    }

    fn refuses_neighbours_value(&self, me: u32) -> bool {
        let Some(member) = self.member(NodeId(me)) else { return false };
        let neighbours = self.neighbours(me).into_iter().filter_map(|peer| self.node(peer));
        neighbours.flat_map(Node::retained_ids).any(|id| self.is_refused_value(member, id))
    }

    /// Whether a message is too large for a member, and the member has no newer value on its topic.
    fn is_refused_value(&self, member: &Member, id: MessageId) -> bool {
        let mut own = member.node.iter().flat_map(|node| node.retained_ids());
        self.checker.sent.get(&id).is_some_and(|sent| sent.is_too_large_for(member))
            && !own.any(|other| self.replaces(other, id))
    }

    /// Whether a message is the last write to its topic, and too large for a member.
    fn is_refused_last_write(&self, member: &Member, id: MessageId) -> bool {
        let sent = &self.checker.sent;
        sent[&id].effect.is_some()
            && sent[&id].is_too_large_for(member)
            && !sent.keys().any(|other| self.replaces(*other, id))
    }

    /// Whether `new` is a later write to the topic of the value `old`.
    fn replaces(&self, new: MessageId, old: MessageId) -> bool {
        let sent = &self.checker.sent;
        sent.get(&new).zip(sent.get(&old)).is_some_and(|(write, value)| {
            write.effect.is_some()
                && write.topic == value.topic
                && (write.stamp_time, new) > (value.stamp_time, old)
        })
    }

    /// Checks a member after a step. If it has just caught up, it must have all that one of its
    /// neighbours has held since `behind_since`, which this keeps up to date.
    pub(super) fn check_caught_up(
        &self,
        member: &Member,
        has_disk: bool,
        behind_since: &mut Option<u64>,
    ) -> Result<(), String> {
        let Some(node) = &member.node else { return Ok(()) };
        if node.connectivity() != Connectivity::CaughtUp {
            behind_since.get_or_insert(self.at);
            return Ok(());
        }
        let Some(since) = behind_since.take() else { return Ok(()) };

        let observed = &self.checker.observed;
        // Until the node hears of a restart, its neighbour is the crashed process, whose answer may
        // still arrive.
        let is_unnoticed = |peer: &Member| {
            let crashed = peer.node.as_ref().and(peer.dead.as_ref());
            crashed.is_some_and(|it| {
                it.knows_stamps() && node.incarnation_of(peer.number) == Some(it.incarnation())
            })
        };

        let lacks_of = |peer: &Member| {
            let has_crashed = is_unnoticed(peer);
            let is_owed = |id: &MessageId| {
                let (voucher, stored_at) = if has_crashed {
                    (&peer.dead, observed.stored_before_restart_at(peer, *id))
                } else {
                    (&peer.node, observed.stored_at(peer, *id))
                };
                stored_at.is_some_and(|at| at < since)
                    && voucher
                        .as_ref()
                        .is_some_and(|peer| peer.holds(*id) && peer.options().relaying)
            };
            let is_lacking = |id: &MessageId| {
                let is_in_history = member.history.as_ref().is_some_and(|it| it.ever.contains(id));
                let may_be_restored =
                    is_in_history || (has_disk && observed.has_ever_stored(member, *id));
                observed.stored_at(member, *id).is_none()
                    && !may_be_restored
                    && (self.is_refused_last_write(member, *id) || !self.may_refuse(member, *id))
            };
            self.checker.sent.keys().copied().filter(is_owed).find(is_lacking)
        };

        let neighbours = self.neighbours(member.id.0);
        // Two members may run under one number, so the address decides which is the neighbour.
        let peers = node.peers().into_iter().filter(|peer| neighbours.contains(&peer.node.0));
        let hosts = Vec::from_iter(peers.filter_map(|peer| node_at(peer.addr)));
        let peers = self.members.iter().filter(|peer| hosts.contains(&peer.id));

        // A fresh neighbour has nothing to owe, so it counts only if all are fresh.
        let is_fresh = |peer: &&Member| {
            !is_unnoticed(peer) && peer.node.as_ref().is_some_and(|node| !node.knows_stamps())
        };
        let (fresh, others): (Vec<_>, Vec<_>) = peers.partition(is_fresh);
        let peers = if others.is_empty() { fresh } else { others };

        let lacking: Option<Vec<_>> = peers.into_iter().map(lacks_of).collect();
        match lacking.as_deref() {
            Some([id, ..]) if self.config.spreading.repair => {
                Err(format!("is caught up too early, without {id}"))
            }
            _ => Ok(()),
        }
    }
}
