//! Fault injection for running networks.
//!
//! The record stores the requested faults, and the nodes apply the rules derived from them. A node
//! started later gets the rules at startup; a paused node gets them when it resumes.
//!
//! The record also stores when each fault was active and when nodes were paused or down, so that a
//! trace can show the network as it was when the message spread.

use std::collections::BTreeMap;
use std::num::NonZeroUsize;

use gossip_node::control::Request;
use gossip_node::runtime::clock;
use gossip_protocol::{Effect, FaultRule, NodeId, NodeRanges, StrategyChoice, Wall};
use gossip_sim::topology::file::Particulars;
use gossip_sim::topology::file::link_traits::LinkTraits;
use serde::{Deserialize, Serialize};

use super::{Error, NodeRecord, Record, StateDir};

/// The maximum number of active faults. Every datagram is checked against each of them.
pub(crate) const FAULTS_MAX: usize = 64;

/// The maximum number of incidents in a [`History`], about 100 KB.
pub(crate) const TROUBLES_MAX: usize = 1_000;

/// The kind of an incident.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Matter {
    /// A fault was active.
    Fault(Fault),
    /// A node was paused.
    Paused(NodeId),
    /// A node was not yet added, or was killed by `kill-node` and not yet restarted. For a node
    /// that exited on its own, only the restart time is known.
    Down(NodeId),
    /// A node was removed by `remove-node` and not yet restarted.
    Removed(NodeId),
}

/// An incident and its period. Nodes are updated one after another, so a fault may also have
/// applied briefly before and after this period.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Trouble {
    /// What happened.
    pub matter: Matter,
    /// The start time.
    pub from: Wall,
    /// The end time; `None` while the incident is ongoing.
    pub until: Option<Wall>,
}

/// The incidents that commands caused in a network.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct History {
    /// Ongoing and past incidents, sorted by start time.
    pub troubles: Vec<Trouble>,
    /// Incidents that ended by this time may have been discarded.
    pub forgotten: Wall,
    /// Earlier strategies, each with the time at which it was replaced.
    #[serde(default, deserialize_with = "super::state::strategies::history")]
    pub strategies: Vec<(Wall, StrategyChoice)>,
}

impl History {
    /// Starts an incident now, replacing any ongoing incident of the same node.
    pub(super) fn begin(&mut self, matter: Matter) {
        let from = clock::now().wall;
        if let Some(node) = matter.node() {
            self.end_of(node, from);
        }
        self.add(Trouble::of(matter, from));
    }

    /// Adds an incident. At the limit, discards the one that ended first.
    pub(super) fn add(&mut self, trouble: Trouble) {
        self.troubles.push(trouble);
        let ended = |at: &usize| self.troubles[*at].until;
        let oldest = (0..self.troubles.len()).filter(|at| ended(at).is_some()).min_by_key(ended);
        if let Some(oldest) = oldest.filter(|_| self.troubles.len() > TROUBLES_MAX) {
            self.forgotten = self.troubles.remove(oldest).until.unwrap_or_default();
        }
    }

    /// Ends the ongoing incidents that match.
    pub(super) fn end(&mut self, at: Wall, is_match: impl Fn(&Matter) -> bool) {
        let ongoing = self.troubles.iter_mut().filter(|trouble| trouble.until.is_none());
        for trouble in ongoing.filter(|trouble| is_match(&trouble.matter)) {
            trouble.until = Some(at);
        }
    }

    /// Whether a command has killed or removed the node.
    pub(super) fn is_gone(&self, node: NodeId) -> bool {
        let gone = [Matter::Down(node), Matter::Removed(node)];
        self.troubles.iter().any(|it| it.until.is_none() && gone.contains(&it.matter))
    }

    /// Ends the node's ongoing incident, if any.
    pub(super) fn end_of(&mut self, node: NodeId, at: Wall) {
        self.end(at, |matter| matter.node() == Some(node));
    }
}

impl Trouble {
    /// An ongoing incident.
    pub(super) fn of(matter: Matter, from: Wall) -> Self {
        Self { matter, from, until: None }
    }
}

impl Matter {
    /// The node that it is about.
    fn node(&self) -> Option<NodeId> {
        match self {
            Self::Fault(_) => None,
            Self::Paused(node) | Self::Down(node) | Self::Removed(node) => Some(*node),
        }
    }
}

/// A fault as the user requested it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Fault {
    /// Applies an effect, such as loss or delay, to datagrams between two sets of nodes.
    Effect(FaultRule),
    /// Drops all datagrams between these groups, in both directions. Nodes in no group are
    /// unaffected.
    Partition(Vec<NodeRanges>),
}

impl Fault {
    /// The rules that implement this fault.
    fn rules(&self) -> Vec<FaultRule> {
        let groups = match self {
            Self::Effect(rule) => return vec![rule.clone()],
            Self::Partition(groups) => groups,
        };
        let effect = Effect { loss: 1.0, ..Effect::default() };
        let rule = |(at, group): (usize, &NodeRanges)| {
            let others = groups.iter().enumerate().filter(|(other, _)| *other != at);
            let to = others.flat_map(|(_, group)| group.iter().copied()).collect();
            FaultRule { from: group.clone(), to, effect }
        };
        groups.iter().enumerate().map(rule).collect()
    }

    /// All ranges of nodes that it names.
    fn ranges(&self) -> Vec<(u32, u32)> {
        match self {
            Self::Effect(rule) => rule.from.iter().chain(&rule.to).copied().collect(),
            Self::Partition(groups) => groups.iter().flatten().copied().collect(),
        }
    }
}

impl Record {
    /// Returns the rules of all active faults.
    #[must_use]
    pub(crate) fn fault_rules(&self) -> Vec<FaultRule> {
        self.faults.iter().flat_map(Fault::rules).collect()
    }

    /// Removes the fault at this index, and ends its incident.
    fn remove_fault(&mut self, index: usize) -> Fault {
        let fault = self.faults.remove(index);
        let matter = Matter::Fault(fault.clone());
        // An identical fault may remain active.
        let mut ongoing = self.history.troubles.iter_mut().filter(|it| it.until.is_none());
        if let Some(trouble) = ongoing.find(|trouble| trouble.matter == matter) {
            trouble.until = Some(clock::now().wall);
        }
        fault
    }

    /// The rules for outgoing datagrams: permanent link properties and active faults.
    pub(super) fn sending_rules(&self) -> Vec<FaultRule> {
        [link_rules(&self.particulars), self.fault_rules()].concat()
    }
}

/// The rules that apply to one node, which are few even if every link has its own properties.
pub(super) fn of_sender(rules: &[FaultRule], node: NodeId) -> Vec<FaultRule> {
    rules.iter().filter(|rule| rule.concerns_sender(node)).cloned().collect()
}

/// Converts link properties to rules, with one rule for all links of a node that are alike.
pub(super) fn link_rules(particulars: &Particulars) -> Vec<FaultRule> {
    let mut rules: Vec<FaultRule> = Vec::new();
    let links = || particulars.links.iter().copied();
    // A direction that has properties of its own replaces those of the opposite one.
    let opposite = links().map(|((a, b), properties)| ((b, a), properties));
    let both_ways: BTreeMap<(u32, u32), LinkTraits> = opposite.chain(links()).collect();

    for ((from, to), LinkTraits { latency, jitter, loss, bandwidth }) in both_ways {
        let delay = latency.unwrap_or_default();
        let effect = Effect { loss, delay, jitter, bandwidth, ..Effect::default() };
        let of_sender = rules.iter_mut().rev().take_while(|rule| rule.from == [(from, from)]);
        match of_sender.into_iter().find(|rule| rule.effect == effect) {
            Some(rule) => rule.to.push((to, to)),
            None => rules.push(FaultRule { from: vec![(from, from)], to: vec![(to, to)], effect }),
        }
    }
    rules
}

impl StateDir {
    /// Adds a fault. Returns all active faults and the nodes that did not acknowledge the change.
    ///
    /// # Errors
    ///
    /// Fails without changing anything if the network is not running, the fault names unknown
    /// nodes, or [`FAULTS_MAX`] faults are already active.
    pub(crate) fn inject_fault(
        &self,
        name: &str,
        fault: Fault,
    ) -> Result<(Vec<Fault>, Vec<NodeId>), Error> {
        self.change_faults(name, |record| {
            for (first, last) in fault.ranges() {
                record.find(NodeId(first))?;
                record.find(NodeId(last))?;
            }
            if record.faults.len() >= FAULTS_MAX {
                return Err(Error::TooManyFaults(record.name.clone()));
            }
            record.faults.push(fault);
            Ok(record.faults.clone())
        })
    }

    /// Removes all faults, or the one with this 1-based number. Returns the removed faults and the
    /// nodes that did not acknowledge the change.
    ///
    /// # Errors
    ///
    /// Fails if the network is not running, the fault does not exist or the state cannot be
    /// written.
    pub(crate) fn heal(
        &self,
        name: &str,
        number: Option<NonZeroUsize>,
    ) -> Result<(Vec<Fault>, Vec<NodeId>), Error> {
        // Update the nodes even if no fault is recorded: one may have missed the previous update.
        self.change_faults(name, |record| {
            let Some(number) = number else {
                let now = clock::now().wall;
                record.history.end(now, |matter| matches!(matter, Matter::Fault(_)));
                return Ok(std::mem::take(&mut record.faults));
            };
            if number.get() > record.faults.len() {
                return Err(Error::UnknownFault(number, record.faults.len()));
            }
            Ok(vec![record.remove_fault(number.get() - 1)])
        })
    }

    /// Removes the first fault that equals `fault`, if there is one.
    pub(crate) fn heal_one(&self, name: &str, fault: &Fault) -> Result<(), Error> {
        let remove = |record: &mut Record| {
            let index = record.faults.iter().position(|other| other == fault);
            Ok(index.map(|index| record.remove_fault(index)).into_iter().collect())
        };
        self.change_faults(name, remove).map(drop)
    }

    fn change_faults(
        &self,
        name: &str,
        change: impl FnOnce(&mut Record) -> Result<Vec<Fault>, Error>,
    ) -> Result<(Vec<Fault>, Vec<NodeId>), Error> {
        let (dir, _lock, mut record) = self.lock_running(name)?;
        let before = record.faults.len();
        let faults = change(&mut record)?;
        // Write the record first, so that `heal` finds the fault if a later step fails.
        dir.write(&record)?;

        let rules = record.sending_rules();
        let nodes = record.nodes.iter().filter(|node| record.is_running(node));
        let request = |node: &NodeRecord| {
            (node.node, node.addr, Request::SetFaults(of_sender(&rules, node.node)))
        };
        let unacknowledged = record.send_each(nodes.map(request).collect());

        if let Some(new) = faults.get(before) {
            record.history.begin(Matter::Fault(new.clone()));
            // If this fails, the fault is still active and only its start time is lost.
            let _ = dir.write(&record);
        }
        Ok((faults, unacknowledged))
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;
    use std::time::Duration;

    use super::super::test_support::{Helper, TempDir, record, write_record};
    use super::*;

    fn partition(groups: &[&[(u32, u32)]]) -> Fault {
        Fault::Partition(groups.iter().map(|group| group.to_vec()).collect())
    }

    #[test]
    fn partition_drops_only_traffic_between_groups() {
        let fault = partition(&[&[(1, 2)], &[(3, 3), (5, 6)], &[(9, 9)]]);
        let rules: Vec<_> = fault.rules().into_iter().map(|rule| (rule.from, rule.to)).collect();
        assert_eq!(
            rules,
            [
                (vec![(1, 2)], vec![(3, 3), (5, 6), (9, 9)]),
                (vec![(3, 3), (5, 6)], vec![(1, 2), (9, 9)]),
                (vec![(9, 9)], vec![(1, 2), (3, 3), (5, 6)]),
            ]
        );
        assert!(fault.rules().iter().all(|rule| rule.effect.loss >= 1.0));
    }

    #[test]
    fn identical_links_share_a_rule_per_sender() {
        let slow = LinkTraits { latency: Some(Duration::from_millis(5)), ..Default::default() };
        let lossy = LinkTraits { loss: 0.1, ..LinkTraits::default() };
        let links = vec![((1, 2), slow), ((1, 3), lossy), ((1, 4), slow)];
        let rules = link_rules(&Particulars { links, ..Particulars::default() });
        let shown = |rule: &FaultRule| (rule.from[0].0, rule.to.clone(), rule.effect.loss);
        assert_eq!(
            rules.iter().map(shown).collect::<Vec<_>>(),
            [
                (1, vec![(2, 2), (4, 4)], 0.0),
                (1, vec![(3, 3)], 0.1),
                (2, vec![(1, 1)], 0.0),
                (3, vec![(1, 1)], 0.1),
                (4, vec![(1, 1)], 0.0),
            ]
        );
        assert_eq!(rules[0].effect.delay, Duration::from_millis(5));
    }

    #[test]
    fn faults_are_recorded_until_healed() {
        let temp = TempDir::new();
        let state = temp.state();
        // Both nodes are paused, so no acknowledgement is expected.
        let (one, two) = (Helper::idle(), Helper::idle());
        write_record(&state, &record("default", &[one.process(), two.process()]));
        state.pause_node("default", NodeId(1)).unwrap();
        state.pause_node("default", NodeId(2)).unwrap();
        let loss = Effect { loss: 0.1, ..Effect::default() };
        let rule = FaultRule { from: vec![], to: vec![(2, 2)], effect: loss };
        let (faults, unacknowledged) = state.inject_fault("default", Fault::Effect(rule)).unwrap();
        assert_eq!((faults.len(), unacknowledged.len()), (1, 0));
        let cut = partition(&[&[(1, 1)], &[(2, 2)]]);
        let (faults, _) = state.inject_fault("default", cut.clone()).unwrap();
        assert_eq!(state.load("default").unwrap().faults, faults);
        assert_eq!(state.load("default").unwrap().fault_rules().len(), 3);
        let ongoing_flags = |state: &StateDir| {
            let history = state.load("default").unwrap().history;
            history.troubles.iter().map(|trouble| trouble.until.is_none()).collect::<Vec<_>>()
        };
        assert_eq!(
            ongoing_flags(&state),
            [true; 4],
            "two nodes are paused, and two faults in force"
        );
        let second = NonZeroUsize::new(2);
        let (healed, _) = state.heal("default", second).unwrap();
        assert_eq!(
            (healed, ongoing_flags(&state)),
            (vec![cut.clone()], vec![true, true, true, false])
        );
        let unknown = state.heal("default", second);
        assert_matches!(unknown, Err(Error::UnknownFault(_, 1)), "{unknown:?}");
        let (healed, _) = state.heal("default", None).unwrap();
        assert_eq!(healed, faults[..1]);
        assert_eq!(ongoing_flags(&state), [true, true, false, false]);
        assert!(state.load("default").unwrap().faults.is_empty());
        for _ in 0..FAULTS_MAX {
            state.inject_fault("default", cut.clone()).unwrap();
        }
        let more = state.inject_fault("default", cut);
        assert_matches!(more, Err(Error::TooManyFaults(_)), "{more:?}");
    }

    #[test]
    fn full_history_discards_the_earliest_ended_incident() {
        let mut history = History::default();
        history.begin(Matter::Down(NodeId(1)));
        for at in 1..=TROUBLES_MAX as u64 + 1 {
            history.begin(Matter::Paused(NodeId(2)));
            history.end_of(NodeId(2), Wall(at));
        }
        assert_eq!(history.troubles.len(), TROUBLES_MAX);
        assert_eq!(history.troubles[0].matter, Matter::Down(NodeId(1)), "it lasts");
        assert_eq!((history.forgotten, history.troubles[1].until), (Wall(2), Some(Wall(3))));
    }

    #[test]
    fn rejects_a_fault_with_unknown_nodes() {
        let temp = TempDir::new();
        let state = temp.state();
        let helper = Helper::idle();
        write_record(&state, &record("default", &[helper.process()]));
        let unknown = state.inject_fault("default", partition(&[&[(1, 1)], &[(2, 2)]]));
        assert_matches!(unknown, Err(Error::UnknownNode(NodeId(2), _)), "{unknown:?}");
        assert!(state.load("default").unwrap().faults.is_empty());
    }

    #[test]
    fn lists_unresponsive_nodes() {
        let temp = TempDir::new();
        let state = temp.state();
        let helper = Helper::idle();
        write_record(&state, &record("default", &[helper.process()]));
        let (_, unacknowledged) = state.heal("default", None).unwrap();
        assert_eq!(unacknowledged, [NodeId(1)]);
    }
}
