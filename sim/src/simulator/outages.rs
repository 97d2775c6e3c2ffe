//! Which members the scenario has taken away from each other, and what that means for gaps.
//!
//! A node must wait through a partition for a confirmed message, and must not wait after one crash.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use gossip_protocol::members::State;
use gossip_protocol::{MessageId, NodeId, NodeOptions};

use super::member::{Life, Member};
use super::observed::GRACE;
use super::{Checks, Simulation, nanos};

/// delivery.md: "60 gap timeouts, or 5 minutes by default".
const PARTITION_TIMEOUTS: u32 = 60;
/// protocol.md: "Verdicts can take up to 20 s".
const VERDICTS_MAX: Duration = Duration::from_secs(20);

#[derive(Debug, Default)]
pub(super) struct Outages {
    /// For each member with a table and each other one, since when their direct path has not worked.
    impaired: BTreeMap<(NodeId, NodeId), u64>,
    /// For each such member, whose paths have ever been impaired, and from when.
    losses: BTreeMap<NodeId, BTreeSet<(NodeId, u64)>>,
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

fn partition_wait(options: &NodeOptions) -> Duration {
    options.partition_wait.unwrap_or(options.gap_timeout.saturating_mul(PARTITION_TIMEOUTS))
}

impl Simulation {
    /// Call this after the scenario has changed a path or a member's life.
    pub(super) fn observe_outages(&mut self) {
        if self.checker.checks != Checks::All || self.at == 0 {
            return;
        }

        let mut outages = std::mem::take(&mut self.checker.outages);
        let impaired = std::mem::take(&mut outages.impaired);
        let separated = std::mem::take(&mut outages.separated);
        for member in self.alive() {
            let Some(Ok(table)) = member.node.as_ref().map(|node| node.member_table()) else {
                continue;
            };
            let side = self.side_of(member);

            for other in self.members.iter().filter(|other| !matches!(other.life, Life::Waiting)) {
                let pair = (member.id, other.id);
                if other.id != member.id && !self.path_works(member.id, other.id) {
                    let since = impaired.get(&pair).copied().unwrap_or(self.at);
                    outages.impaired.insert(pair, since);
                    outages.losses.entry(member.id).or_default().insert((other.id, since));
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

    /// Returns a holder of a confirmed message that `member` has lost together with the sender, if it
    /// therefore has to wait. It cannot tell a crash from a partition. Once they are back, they get one
    /// gap timeout to answer.
    pub(super) fn separated_holder(&self, member: &Member, id: MessageId) -> Option<NodeId> {
        let Outages { separated, confirmed, .. } = &self.checker.outages;
        let observed = &self.checker.observed;
        let options = member.node.as_ref()?.options();
        let timeout = options.gap_timeout;
        if !confirmed.contains(&id)
            || !self.config.spreading.repair
            || timeout < NodeOptions::default().gap_timeout
            || observed.has_any_evicted_from(id)
        {
            return None;
        }

        let separated_at = |other: NodeId| {
            let separation = separated.get(&(member.id, other))?;
            let is_same_start = self.member(other)?.starts == separation.starts;
            let is_recent = separation.healed_at.is_none_or(|at| self.at < at + nanos(timeout));
            (separation.is_noticeable && is_same_start && is_recent).then_some(separation.at)
        };
        let since = separated_at(id.origin.node)?;
        let lasted = Duration::from_nanos(self.at - since);
        // The gap timer may have been running at the fault, and its last search with it.
        let wait = partition_wait(options).saturating_sub(timeout * 2);
        if !(GRACE..wait).contains(&lasted) {
            return None;
        }

        let mut holders = observed.holders(id).map(|(holder, _)| holder);
        holders.find(|holder| *holder != id.origin.node && separated_at(*holder) == Some(since))
    }

    /// Whether a member may be waiting for a partition to heal: it cannot reach the sender, nor another
    /// member that was there at about the time of the send, and that it did not lose alone.
    pub(super) fn may_wait_for_partition(&self, member: &Member, id: MessageId) -> bool {
        let Some(sent) = self.checker.sent.get(&id) else { return false };
        if member.node.as_ref().is_some_and(|node| partition_wait(node.options()).is_zero()) {
            return false;
        }

        let pairs = (member.id, NodeId(0))..=(member.id, NodeId(u32::MAX));
        let Outages { impaired, losses, separated, .. } = &self.checker.outages;

        // A member behind a lossy path is usually still there until it crashes or is cut off.
        let standing = separated.range(pairs.clone()).filter(|(_, it)| it.healed_at.is_none());
        let separations = standing.map(|(&(_, other), it)| (other, it.at));
        let impairments = impaired.range(pairs).map(|(&(_, other), &since)| (other, since));

        let has_lost_another = impairments.chain(separations.clone()).any(|(other, since)| {
            let earlier = losses.get(&member.id).into_iter().flatten().copied();
            other != id.origin.node
                && since + nanos(VERDICTS_MAX) >= sent.at
                && earlier
                    .chain(separations.clone())
                    .any(|(third, at)| third != other && at.abs_diff(since) <= nanos(VERDICTS_MAX))
        });

        let reaches_sender = self.path_works(member.id, id.origin.node)
            && self
                .member(id.origin.node)
                .is_some_and(|sender| sender.incarnation == id.origin.incarnation);
        has_lost_another && !reaches_sender
    }
}
