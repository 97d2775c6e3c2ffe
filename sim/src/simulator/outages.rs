//! Which members the scenario has taken away from each other, and what that means for gaps.
//!
//! A gap must wait while the sender or a replica is unreachable, and must not wait if nobody is.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use gossip_protocol::members::State;
use gossip_protocol::{MessageId, NodeId, NodeOptions, Origin};

use super::member::{Life, Member};
use super::observed::GRACE;
use super::{Checks, Simulation, nanos};

/// `NodeOptions::partition_wait`: "`None`, the default, means 60 gap timeouts".
const PARTITION_TIMEOUTS: u32 = 60;
/// protocol.md: "Verdicts can take up to 20 s", which is this many times the default `suspect_after`.
const VERDICT_FACTOR: u32 = 10;

#[derive(Debug, Default)]
pub(super) struct Outages {
    /// The pairs of a member with a table and another one whose direct path does not work.
    impaired: BTreeSet<(NodeId, NodeId)>,
    /// Those of them in which an operator has forgotten the other member.
    forgotten: BTreeSet<(NodeId, NodeId)>,
    /// Since when each crashed member has been down.
    crashed_at: BTreeMap<NodeId, u64>,
    /// For each member that has left, whether all running members could hear of that.
    left: BTreeMap<NodeId, bool>,
    /// The pairs for which no chain of running members connects the two in both directions, and the
    /// last such separation of the others.
    separated: BTreeMap<(NodeId, NodeId), Separation>,
    /// The messages whose senders have been told of a replica.
    pub(super) confirmed: BTreeSet<MessageId>,
}

#[derive(Clone, Copy, Debug)]
struct Separation {
    at: u64,
    /// Whether the member listed the other as alive, and its side had a link to it.
    is_noticeable: bool,
    /// The other's starts until then.
    starts: u32,
    healed_at: Option<u64>,
}

pub(super) fn partition_wait(options: &NodeOptions) -> Duration {
    options.partition_wait.unwrap_or(options.gap_timeout.saturating_mul(PARTITION_TIMEOUTS))
}

impl Outages {
    /// What a member could notice ends with its process. Its next start is observed anew.
    pub(super) fn on_ended(&mut self, member: NodeId) {
        self.separated.retain(|(observer, _), _| *observer != member);
    }

    /// Since when nothing has connected two members, if that is still so.
    pub(super) fn separated_since(&self, member: NodeId, other: NodeId) -> Option<u64> {
        self.separated.get(&(member, other)).filter(|it| it.healed_at.is_none()).map(|it| it.at)
    }
}

impl Simulation {
    /// Call this after the scenario has changed a path or a member's life.
    pub(super) fn observe_outages(&mut self) {
        if self.checker.checks != Checks::All || self.at == 0 {
            return;
        }

        self.observe_histories();
        let mut outages = std::mem::take(&mut self.checker.outages);
        outages.left.retain(|node, _| self.member(*node).is_some_and(|it| it.life == Life::Left));
        for gone in self.members.iter().filter(|member| member.life == Life::Left) {
            let is_heard =
                |other: &Member| other.life == Life::Up && self.loss(gone.id, other.id) == 0.0;
            outages.left.entry(gone.id).or_insert_with(|| self.alive().all(is_heard));
        }

        let crashed = self.members.iter().filter(|member| member.life == Life::Crashed);
        let since = |node| outages.crashed_at.get(&node).copied().unwrap_or(self.at);
        outages.crashed_at = crashed.map(|member| (member.id, since(member.id))).collect();

        outages.impaired.clear();
        let separated = std::mem::take(&mut outages.separated);
        for member in self.alive() {
            let Some(Ok(table)) = member.node.as_ref().map(|node| node.member_table()) else {
                continue;
            };
            let side = self.side_of(member);

            for other in self.members.iter().filter(|other| !matches!(other.life, Life::Waiting)) {
                let pair = (member.id, other.id);
                if other.id != member.id && !self.path_works(member.id, other.id) {
                    outages.impaired.insert(pair);
                }

                let before = separated.get(&pair).copied();
                if side.contains(&other.id) {
                    let heal = |it: Separation| Separation {
                        healed_at: it.healed_at.or(Some(self.at)),
                        ..it
                    };
                    outages.separated.extend(before.map(|it| (pair, heal(it))));
                } else if other.life != Life::Left {
                    let is_listed = table
                        .members
                        .iter()
                        .any(|it| it.node == other.id && it.state == State::Alive);
                    let is_linked = side
                        .iter()
                        .any(|near| self.checker.observed.linked_at(*near, other.id).is_some());
                    let new = Separation {
                        at: self.at,
                        is_noticeable: is_listed && is_linked,
                        starts: other.starts,
                        healed_at: None,
                    };
                    let standing = before.filter(|it| it.healed_at.is_none());
                    outages.separated.insert(pair, standing.unwrap_or(new));
                }
            }
        }

        outages.forgotten.retain(|pair| outages.impaired.contains(pair));
        self.checker.outages = outages;
    }

    /// The running members with which `member` can exchange any datagrams, directly or through others.
    fn side_of(&self, member: &Member) -> Vec<NodeId> {
        let others =
            self.members.iter().filter(|other| other.life == Life::Up && other.id != member.id);
        let mut unseen: Vec<NodeId> = others.map(|other| other.id).collect();
        let mut side = vec![member.id];

        let mut index = 0;
        while let Some(&near) = side.get(index) {
            side.extend(
                unseen.extract_if(.., |far| self.loss(near, *far).max(self.loss(*far, near)) < 1.0),
            );
            index += 1;
        }
        side
    }

    /// Has a node forget a member, as an operator would. Nobody has to wait for that member any more.
    pub fn forget_member(&mut self, node: u32, member: u32) {
        if self.ask(node, |node, now| node.forget_member(now, NodeId(member))) == Some(Ok(())) {
            let informed = self.side_of(&self.members[node as usize - 1]);
            self.checker
                .outages
                .forgotten
                .extend(informed.into_iter().map(|it| (it, NodeId(member))));

            let separations = self.checker.outages.separated.iter_mut();
            for (_, separation) in separations.filter(|((_, other), _)| other.0 == member) {
                separation.is_noticeable = false;
            }
        }
    }

    /// Returns the sender of a message, or a replica in its place, if `member` has lost it and therefore
    /// has to wait. It cannot tell a crash from a partition. One that is back gets a gap timeout to answer.
    pub(super) fn separated_holder(&self, member: &Member, id: MessageId) -> Option<NodeId> {
        let Outages { separated, confirmed, .. } = &self.checker.outages;
        let observed = &self.checker.observed;
        let options = member.node.as_ref()?.options();
        let timeout = options.gap_timeout;
        if !self.config.spreading.repair
            || timeout < NodeOptions::default().gap_timeout
            || self.has_any_evicted_from(id)
        {
            return None;
        }

        // The gap timer may have been running at the fault, and its last search with it.
        let wait = partition_wait(options).saturating_sub(timeout * 2);
        let is_awaited = |other: &NodeId| {
            separated.get(&(member.id, *other)).is_some_and(|separation| {
                separation.is_noticeable
                    && self.member(*other).is_some_and(|it| it.starts == separation.starts)
                    && separation.healed_at.is_none_or(|at| self.at < at + nanos(timeout))
                    && (GRACE..wait).contains(&Duration::from_nanos(self.at - separation.at))
            })
        };

        let has_replicas = confirmed.contains(&id) && self.has_ended(id.origin);
        let holders = observed.holders(id).map(|(holder, _)| holder);
        holders.filter(|holder| *holder == id.origin.node || has_replicas).find(is_awaited)
    }

    /// Whether any member has evicted this message or a later one of its sender, also since its last audit.
    fn has_any_evicted_from(&self, id: MessageId) -> bool {
        let observed = &self.checker.observed;
        let mut later = self.checker.sent.range(id..=MessageId { sequence: u64::MAX, ..id });
        let has_evicted =
            |member: &Member, id| observed.stored_at(member, id).is_some() && !member.holds(id);

        observed.has_any_evicted_from(id)
            || later.any(|(id, _)| self.alive().any(|member| has_evicted(member, *id)))
    }

    /// Whether a member may be waiting for a partition to heal: it cannot reach the start that sent the
    /// message, and some member has vanished without a word. That member must not have been forgotten, or
    /// have been down for longer than a wait lasts with this gap `timeout`.
    pub(super) fn may_wait_for_partition(
        &self,
        member: &Member,
        id: MessageId,
        timeout: Duration,
    ) -> bool {
        let Outages { impaired, left, forgotten, crashed_at, .. } = &self.checker.outages;
        let mut out_of_reach =
            impaired.range((member.id, NodeId(0))..=(member.id, NodeId(u32::MAX)));

        let configured = self.node_options.partition_wait;
        let wait = configured.unwrap_or(timeout.saturating_mul(PARTITION_TIMEOUTS))
            + self.checker.suspect_after * VERDICT_FACTOR;
        let may_return = |pair @ (_, other): &(NodeId, NodeId)| {
            left.get(other) != Some(&true)
                && !forgotten.contains(pair)
                && crashed_at.get(other).is_none_or(|at| Duration::from_nanos(self.at - at) < wait)
        };

        waits_for_partitions(member)
            && (self.has_ended(id.origin) || !self.path_works(member.id, id.origin.node))
            && out_of_reach.any(may_return)
    }

    fn has_ended(&self, origin: Origin) -> bool {
        let is_running = |it: &Member| it.is_alive() && it.incarnation == origin.incarnation;
        !self.member(origin.node).is_some_and(is_running)
    }
}

fn waits_for_partitions(member: &Member) -> bool {
    let options = member.node.as_ref().map(|node| node.options());
    options.is_some_and(|it| it.member_table == Some(true) && !partition_wait(it).is_zero())
}
