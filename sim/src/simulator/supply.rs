//! Decides whether a node could have got a message, and checks its gaps and waits against that.
//!
//! A link *works* from when both its ends list each other as alive, until one removes it, stops or
//! pauses, or the scenario makes it lose datagrams. Neither a full queue nor a node's belief that
//! its peer has failed ends that: load must only make delivery slower.

use std::cell::LazyCell;
use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use gossip_protocol::{FaultRule, Gap, MessageId, NodeId, PeerState};

use super::allowances::{Allowance, working_loss_max};
use super::invariants::Sent;
use super::member::{Life, Member};
use super::subscriber::Subscriber;
use super::{Simulation, nanos};

impl Simulation {
    /// Checks that a gap which a node has just reported is neither early nor needless.
    pub(super) fn check_reported(&self, member: &Member, gap: &Gap) -> Result<(), String> {
        let mut messages = self.checker.sent.range(gap.first..=gap.last);
        let is_costly = LazyCell::new(|| self.may_give_up_early(member, gap.last));
        messages.try_for_each(|(id, _)| self.check_given_up(member, *id, || *is_costly))
    }

    /// A hole `is_costly` if the messages behind it no longer fit, or have expired.
    fn check_given_up(
        &self,
        member: &Member,
        id: MessageId,
        is_costly: impl Fn() -> bool,
    ) -> Result<(), String> {
        let sent = &self.checker.sent[&id];
        let observed = &self.checker.observed;
        // A client can tell a node of its earlier start's messages, which its next one then names.
        let is_told = |(own, other): &(&MessageId, &Sent)| {
            own.origin.node == member.number
                && other.predecessor.is_some_and(|it| it.origin == id.origin && id <= it)
        };
        let told_at = self.checker.sent.iter().find(is_told).map_or(self.at, |(_, it)| it.at);
        let known_at = observed.could_know_at(member, sent.at).unwrap_or(self.at).min(told_at);
        let waited = Duration::from_nanos(self.at - known_at);

        let error = if waited < gap_timeout(member) && !is_costly() {
            format!("gave up {id} after at most {waited:?}")
        } else if let Some(holder) = self.history_holder(member, id) {
            format!("gave up {id}, which the history of node {holder} has")
        } else if let Some(holder) = self.absent_history_holder(member, id) {
            format!("gave up {id}, which the history of the absent node {holder} has")
        } else if let Some(holder) = self.separated_holder(member, id).filter(|_| !is_costly()) {
            format!("gave up {id}, although its holder, node {holder}, was unreachable")
        } else {
            match self.supplier(member, id) {
                Ok(_) if is_costly() => return Ok(()),
                Ok(holder) => format!("gave up {id}, which node {holder} could supply"),
                Err(allowance) => {
                    self.allowances.grant(allowance, true);
                    return Ok(());
                }
            }
        };

        if self.may_refuse(member, id) || self.may_stop_awaiting(member, id) {
            Ok(())
        } else {
            Err(error)
        }
    }

    /// Checks that a subscriber's gap has only messages that its node has given up, or has evicted
    /// before it could yield them.
    pub(super) fn check_read(
        &self,
        member: &Member,
        subscriber: &Subscriber,
        gap: &Gap,
    ) -> Result<(), String> {
        if let Some(history) = &member.history {
            return self.check_read_with_history(member, history, gap);
        }

        for (&id, _) in self.checker.sent.range(gap.first..=gap.last) {
            if self.checker.observed.given_up_at(member, id).is_none()
                && !self.may_evict_unread(member, subscriber.reading_since, id)
                && !self.may_refuse(member, id)
            {
                return Err(format!("read a gap of {gap}, but has not given up {id}"));
            }
        }
        Ok(())
    }

    /// Checks that a node counts the new messages in its subscriber's gaps, and nothing for history.
    pub(super) fn check_alert(
        &mut self,
        subscriber: &mut Subscriber,
        index: usize,
    ) -> Result<(), String> {
        let gaps = std::mem::take(&mut subscriber.gaps);
        let Some(node) = self.members[index].node.as_mut().filter(|_| !gaps.is_empty()) else {
            return Ok(());
        };

        let added = subscriber.count_losses(node);
        let counted = node.delivery_status().gap_messages;
        let member = &self.members[index];
        let observed = &self.checker.observed;
        let mut lost = gaps.iter().flat_map(|gap| self.checker.sent.range(gap.first..=gap.last));

        // A clock that has jumped makes a message seem older.
        let since = subscriber.reading_since.max(observed.restored_after_jump_at);
        let new = lost.clone().filter(|(_, sent)| Some(sent.at) > since).count();
        if counted < new as u64 {
            return Err(format!("counts {counted} lost messages, but its subscriber lost {new}"));
        }

        let is_history = |(id, sent): (&MessageId, &Sent)| {
            sent.at < observed.started_at(member)
                && !observed.has_ever_stored(member, *id)
                && self.refusal(member, *id).is_none()
        };
        if added > 0 && subscriber.is_from_beginning && lost.all(is_history) {
            return Err(format!("counts {added} messages from before its start as lost"));
        }
        Ok(())
    }

    /// Finds a node that has held a message, with a path of working links to `member`, for the last
    /// gap timeout and for long enough to make that known along the path.
    pub(super) fn supplier(&self, member: &Member, id: MessageId) -> Result<NodeId, Allowance> {
        if !self.config.spreading.repair || !self.members.iter().any(|other| other.holds(id)) {
            return Err(Allowance::NoHolder);
        }

        let observed = &self.checker.observed;
        let mut obstacle = Allowance::NoWorkingPath;
        let mut seen = BTreeSet::from([member.id]);
        // The end of each path, since when all of it has worked, and how long news takes on it.
        let mut paths = VecDeque::from([(member, 0, Duration::ZERO)]);

        while let Some((near, since, delay)) = paths.pop_front() {
            for (far, link_since) in self.working_links(near) {
                let since = link_since.max(since);
                let delay = delay + self.exchange_time(near.id, far.id);
                let has_lasted = |since| since + nanos(delay.max(gap_timeout(member))) <= self.at;
                if !has_lasted(since) || !seen.insert(far.id) {
                    continue;
                }

                let is_gone =
                    || observed.has_ever_stored(far, id) || self.refusal(far, id).is_some();
                let is_willing = far.is_relaying || far.number == id.origin.node;
                if !is_willing || (!far.holds(id) && is_gone()) {
                    obstacle = Allowance::BlockedPath;
                } else if far.holds(id) && observed.stored_at(far, id).is_none_or(has_lasted) {
                    return Ok(far.id);
                } else {
                    paths.push_back((far, since, delay));
                }
            }
        }
        Err(obstacle)
    }

    /// Whether a member lacks a message that may still arrive, however bad the path to its holder
    /// is, or has no neighbour to ask.
    pub(super) fn may_arrive(&self, member: &Member, id: MessageId) -> bool {
        if member.holds(id) {
            return false;
        }
        let mut unseen: Vec<_> = self.alive().filter(|other| other.life == Life::Up).collect();
        let mut reached = vec![member];
        while let Some(near) = reached.pop() {
            if near.holds(id) {
                return true;
            }
            reached.extend(unseen.extract_if(.., |far| self.loss(far.id, near.id) < 1.0));
        }
        self.neighbours(member.id.0).is_empty()
    }

    /// Returns when a member last dealt with an earlier message of the same sender, or the present if
    /// one may still arrive. After a restore from a backup, those can lie before a resumed cursor.
    ///
    /// protocol.md, of the wait for a gap: "or from when its sender's earlier messages are dealt
    /// with".
    pub(super) fn turn_began_at(&self, member: &Member, id: MessageId) -> u64 {
        let observed = &self.checker.observed;
        let earlier = self.checker.sent.range(MessageId { sequence: 0, ..id }..id);
        let ends = earlier.filter_map(|(id, _)| {
            let ended_at = observed.wait_ended_at(member, *id);
            ended_at.or_else(|| self.may_arrive(member, *id).then_some(self.at))
        });
        ends.max().unwrap_or(0)
    }

    /// Records which links work at the end of the member at `index`.
    pub(super) fn observe_links(&mut self, index: usize) {
        let member = &self.members[index];
        let mut links = member.node.as_ref().map(|node| node.links()).unwrap_or_default();
        links.retain(|(peer, state)| {
            *state != PeerState::Removed && self.path_works(member.id, *peer)
        });
        self.checker.observed.on_links(self.at, member.id, &links);
    }

    /// Iterates over the other ends of a member's working links, and since when each has worked.
    pub(super) fn working_links(&self, near: &Member) -> impl Iterator<Item = (&Member, u64)> {
        let observed = &self.checker.observed;
        let resumed_at = |node| self.checker.resumed.get(&node).copied().unwrap_or(0);
        self.members.iter().filter_map(move |far| {
            let since =
                observed.linked_at(near.id, far.id)?.max(observed.linked_at(far.id, near.id)?);
            let since = since.max(resumed_at(near.id)).max(resumed_at(far.id));
            self.path_works(near.id, far.id).then_some((far, since))
        })
    }

    /// Whether the scenario lets two nodes exchange datagrams at present.
    pub(super) fn path_works(&self, a: NodeId, b: NodeId) -> bool {
        let is_running = |node: NodeId| {
            let is_ambiguous = |&(taker, number): &(NodeId, NodeId)| {
                let is_taken = self.members[taker.0 as usize - 1].number == number;
                is_taken && (node == taker || node == number)
            };
            self.member(node).is_some_and(|member| member.life == Life::Up && !member.leaving)
                && !self.numbers_taken.iter().any(is_ambiguous)
        };
        is_running(a)
            && is_running(b)
            && self.loss(a, b).max(self.loss(b, a)) <= working_loss_max(&self.node_options)
    }

    /// The fraction of datagrams that the scenario's faults destroy in one direction.
    pub(super) fn loss(&self, from: NodeId, to: NodeId) -> f64 {
        if self.network.is_cut(from, to) {
            return 1.0;
        }
        let rules = self.network.rules.iter().chain(&self.node_faults);
        let losses = rules
            .filter(|rule| applies(rule, from, to))
            .flat_map(|rule| [rule.effect.loss, rule.effect.corrupt])
            .chain(self.network.link(from, to).map(|link| link.loss))
            .chain(self.paths.as_ref().map(|paths| paths.loss()));
        1.0 - losses.map(|loss| 1.0 - loss).product::<f64>()
    }

    /// The time for a heartbeat and two round trips on a link, without queueing.
    fn exchange_time(&self, a: NodeId, b: NodeId) -> Duration {
        let one_way = |from, to| {
            let (latency, jitter) = self.network.latency_and_jitter(from, to);
            let rules = self.node_faults.iter().filter(|rule| applies(rule, from, to));
            let injected = rules.map(|rule| rule.effect.delay + rule.effect.jitter);
            let hosts = self.paths.iter().map(|paths| paths.delay(from) + paths.delay(to));
            latency + jitter + self.node_options.batch + injected.chain(hosts).sum()
        };
        self.config.timing.summary_interval_min + (one_way(a, b) + one_way(b, a)) * 2
    }
}

fn applies(rule: &FaultRule, from: NodeId, to: NodeId) -> bool {
    rule.concerns_sender(from) && rule.concerns_receiver(to)
}

/// The gap timeout that a member was given. The RTT and the strategy can only extend it.
fn gap_timeout(member: &Member) -> Duration {
    member.node.as_ref().map_or(Duration::ZERO, |node| node.options().gap_timeout)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::simulator::{Action, Options};
    use crate::topology::{self, Kind};

    /// Judges a gap that node 3 might report, since a correct node reports no wrong one.
    #[test]
    fn rejects_early_and_needless_gaps() {
        let graph = topology::build(Kind::Line, 3, 1).unwrap().0;
        let mut simulation = Simulation::new(Options::new(&graph, 1));
        let id = simulation.send(1, "a message", 1).unwrap();
        let mut judge = |action, seconds| {
            simulation.act(&action);
            simulation.run_for(Duration::from_secs(seconds)).unwrap();
            simulation.check_given_up(&simulation.members[2], id, || false)
        };
        assert!(judge(Action::Heal, 4).unwrap_err().contains("after at most"));
        assert!(judge(Action::Heal, 4).unwrap_err().contains("node 2 could supply"));
        assert_eq!(judge(Action::Partition(vec![(3, 3)]), 2), Ok(()));
        assert_eq!(judge(Action::Heal, 3), Ok(()), "the path failed during the wait");
        assert!(judge(Action::Heal, 10).is_err());
    }
}
