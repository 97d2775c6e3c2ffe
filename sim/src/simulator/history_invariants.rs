//! The invariants of nodes that keep a history: no gap that a reachable history could fill, no wait for a
//! message that none has, and no history that claims to be whole while it is not.

use std::time::Duration;

use gossip_protocol::{Gap, MessageId, NodeId};

use super::allowances::Allowance;
use super::history::History;
use super::member::{Life, Member};
use super::outages::partition_wait;
use super::{Simulation, nanos};

/// A history is reachable once a path to it has worked for this long, in which two members find each other.
const REACHABLE_AFTER: Duration = Duration::from_secs(10);
/// How long a history must have had a message. It may itself have been fetching when it was asked.
const HELD_FOR: Duration = Duration::from_secs(2);
/// What a message takes in a history besides its payload, at most.
const OVERHEAD_BYTES: usize = 100;

impl Simulation {
    /// Makes a block of a node's history unreadable. `choice` selects it.
    #[doc(hidden)]
    pub fn damage_history(&mut self, node: u32, choice: usize) {
        self.members[node as usize - 1]
            .history
            .iter_mut()
            .for_each(|it| it.damage(self.at, choice));
    }

    /// Makes a node's next write of fetched messages fail.
    #[doc(hidden)]
    pub fn fail_history_write(&mut self, node: u32) {
        self.members[node as usize - 1]
            .history
            .iter_mut()
            .for_each(|it| it.fails_fetched_write = true);
    }

    /// Makes a node send no history to others for this long, although it answers them.
    #[doc(hidden)]
    pub fn stall_history(&mut self, node: u32, time: Duration) {
        let until = self.at + nanos(time);
        self.members[node as usize - 1].history.iter_mut().for_each(|it| it.stall = self.at..until);
    }

    /// Sets the option that limits a node's history.
    #[doc(hidden)]
    pub fn limit_history(&mut self, node: u32, bytes_max: usize) {
        let history = &mut self.members[node as usize - 1].history;
        history.iter_mut().for_each(|it| it.set_limits(Some(bytes_max), None));
        self.ask(node, |_, _| ());
    }

    /// Sets how large a history fits on a node's disk.
    #[doc(hidden)]
    pub fn resize_disk(&mut self, node: u32, bytes: usize) {
        let history = &mut self.members[node as usize - 1].history;
        history.iter_mut().for_each(|it| it.set_limits(None, Some(bytes)));
        self.ask(node, |_, _| ());
    }

    /// Describes a node that has not got the history of all others, or is wrong about whether it has.
    #[doc(hidden)]
    #[must_use]
    pub fn partial_history(&self) -> Option<String> {
        self.alive().find_map(|member| {
            let (node, history) = member.node.as_ref().zip(member.history.as_ref())?;
            let is_whole = node.statistics().get("is_history_whole") == Some(1);
            let others = Vec::from_iter(self.alive().filter_map(|other| other.history.as_ref()));
            let longest = others.iter().map(|other| other.bytes()).max().unwrap_or(0);

            // Histories differ by a segment at each end, and by what they have twice.
            let is_full = history.is_disk_short() && history.bytes() >= history.limit() * 4 / 5;
            if is_whole && is_full && longest > history.limit() * 3 / 2 {
                return Some(format!("the disk of node {} is too small to be whole", member.id));
            }
            let has_dropped = |id| history.dropped.contains(id) && !history.since.contains_key(id);
            let is_shorter = longest > history.limit()
                || others.iter().any(|other| other.since.keys().any(has_dropped));
            if !is_whole && !(is_full && is_shorter) {
                return Some(format!("the history of node {} is not whole", member.id));
            }

            // A node finds damage only when it reads.
            let is_lacking = |id: &&MessageId| {
                !history.since.contains_key(id)
                    && !history.damaged.contains(id)
                    && !node.holds(**id)
            };
            let mut lacking = self.checker.sent.keys().filter(is_lacking);
            let (id, holder) =
                lacking.find_map(|id| Some((id, self.history_holder(member, *id)?)))?;
            Some(format!("the history of node {} lacks {id}, which node {holder} has", member.id))
        })
    }

    /// Records since when each member with a history has been able to reach each other one.
    pub(super) fn observe_histories(&mut self) {
        let with_histories =
            || self.members.iter().filter(|it| it.history.is_some()).map(|it| it.id);
        let pairs = with_histories().flat_map(|a| with_histories().map(move |b| (a, b)));
        let working = Vec::from_iter(pairs.filter(|(a, b)| a != b && self.path_works(*a, *b)));

        let observed = &mut self.checker.observed;
        let mut known = std::mem::take(&mut observed.reachable_since);
        observed.reachable_since = working
            .into_iter()
            .map(|pair| (pair, known.remove(&pair).unwrap_or(self.at)))
            .collect();

        for (pair, since) in known {
            if since + nanos(REACHABLE_AFTER) <= self.at {
                observed.parted_at.insert(pair, self.at);
            }
        }
    }

    /// Finds a history that has a message, and that a member with one of its own has lost sight of while it was
    /// running. The member has to wait for that, whether it has crashed, is cut off or has left.
    pub(super) fn absent_history_holder(&self, member: &Member, id: MessageId) -> Option<NodeId> {
        let own = member.history.as_ref()?;
        let observed = &self.checker.observed;
        let wait = nanos(partition_wait(&self.node_options));

        let had_it = |other: &&Member| {
            let Some(history) = &other.history else { return false };
            let parted_at = observed.parted_at.get(&(member.id, other.id));
            history.since.get(&id).zip(parted_at).is_some_and(|(since, parted_at)| {
                // A source is already absent while it sends no requested page.
                let has_stalled = history.stall.contains(parted_at);
                let absent_from = if has_stalled { history.stall.start } else { *parted_at };
                since + nanos(REACHABLE_AFTER) <= *parted_at
                    && observed.started_at(member) < *parted_at
                    && self.at < absent_from + wait
            })
        };
        let holder = self.members.iter().find(had_it)?;
        let is_too_old =
            self.allowances.grant(Allowance::OlderThanHistory, self.would_drop(own, id));
        (!is_too_old).then_some(holder.id)
    }

    /// Finds a reachable history from which a member with one of its own should get a message.
    pub(super) fn history_holder(&self, member: &Member, id: MessageId) -> Option<NodeId> {
        let own = member.history.as_ref()?;
        let has_lasted =
            |since: Option<&u64>, time| since.is_some_and(|it| it + nanos(time) <= self.at);
        let supplies = |other: &&Member| {
            let reachable_since = self.checker.observed.reachable_since.get(&(member.id, other.id));
            other.history.as_ref().is_some_and(|it| has_lasted(it.since.get(&id), HELD_FOR))
                && has_lasted(reachable_since, REACHABLE_AFTER)
                && self.path_works(member.id, other.id)
        };

        let holder = self.members.iter().find(supplies)?;
        let is_too_old =
            self.allowances.grant(Allowance::OlderThanHistory, self.would_drop(own, id));
        (!is_too_old).then_some(holder.id)
    }

    /// Whether a history has dropped this message or a later one at its present limit, or the later ones would
    /// fill it.
    fn would_drop(&self, history: &History, id: MessageId) -> bool {
        let sent = &self.checker.sent;
        let later = sent.values().filter(|other| other.at >= sent[&id].at);
        history.beyond_limit.range(id..).next().is_some_and(|it| it.origin == id.origin)
            || later.map(|it| it.bytes + OVERHEAD_BYTES).sum::<usize>() > history.limit() * 4 / 5
    }

    /// Checks a gap that the subscriber of a member with a history has read.
    pub(super) fn check_read_with_history(
        &self,
        member: &Member,
        history: &History,
        gap: &Gap,
    ) -> Result<(), String> {
        let observed = &self.checker.observed;
        for (&id, _) in self.checker.sent.range(gap.first..=gap.last) {
            let holder =
                self.history_holder(member, id).or_else(|| self.absent_history_holder(member, id));
            let error = match holder {
                _ if history.since.contains_key(&id) => format!("its history has {id}"),
                Some(holder) => format!("the history of node {holder} has {id}"),
                None if history.dropped.contains(&id) || history.damaged.contains(&id) => continue,
                None if self.was_too_slow_for(member, history, id) => continue,
                None if observed.stored_at(member, id).is_some() => {
                    format!("it has stored {id}, and its disk had time to save that")
                }
                None if observed.given_up_at(member, id).is_some() => continue,
                None if self.may_refuse(member, id) => continue,
                None => format!("has not given up {id}"),
            };
            return Err(format!("read a gap of {gap}, but {error}"));
        }
        Ok(())
    }

    /// Whether a message that a member has stored may have been evicted, or lost in a crash, before a write.
    fn was_too_slow_for(&self, member: &Member, history: &History, id: MessageId) -> bool {
        let observed = &self.checker.observed;
        match observed.stored_at(member, id) {
            Some(at) => history.lags.iter().any(|lag| lag.contains(&at)),
            None => {
                let lagged_until = history.lags.last().map_or(0, |lag| *lag.end());
                observed.has_ever_stored(member, id)
                    && self.checker.sent[&id].at <= history.lost_writes_at.max(lagged_until)
            }
        }
    }

    /// Whether a member with a history may still get a message from there, or from another one.
    pub(super) fn may_await_history(&self, member: &Member, id: MessageId) -> bool {
        let may_supply = |other: &Member| {
            let is_unknown = other.life != Life::Waiting && !self.path_works(member.id, other.id);
            is_unknown
                || other.history.as_ref().is_some_and(|history| history.since.contains_key(&id))
        };
        let is_catching_up =
            member.node.as_ref().is_some_and(|node| node.catch_up_wait().is_some());
        member.history.is_some() && (is_catching_up || self.members.iter().any(may_supply))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::simulator::{Action, Application, HistorySettings, Options};
    use crate::topology::{self, Kind};

    /// Judges a gap that node 2 might report, since a correct node reports no wrong one.
    #[test]
    fn objects_to_a_gap_that_a_reachable_history_could_fill() {
        let graph = topology::build(Kind::Line, 2, 1).unwrap().0;
        let mut simulation = Simulation::waiting(Options::new(&graph, 1));
        let history =
            Some(HistorySettings { bytes_max: 10_000, latency: Duration::from_millis(1) });
        for node in [1, 2] {
            simulation.set_application(node, Application { history, ..Application::default() });
            simulation.start(node);
        }

        let id = simulation.send(1, "a message", 1).unwrap();
        simulation.run_for(HELD_FOR).unwrap();
        let mut judge = |action| {
            simulation.act(&action);
            simulation.run_for(REACHABLE_AFTER).unwrap();
            simulation.history_holder(&simulation.members[1], id)
        };
        assert_eq!(judge(Action::Heal), Some(NodeId(1)));
        assert_eq!(judge(Action::Partition(vec![(2, 2)])), None);
    }
}
