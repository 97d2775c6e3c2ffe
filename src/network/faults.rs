//! Faults put on a network while it runs.
//!
//! The record remembers what was asked for, the nodes apply the rules that follow from it. A
//! node that is started later begins with them; one that was paused gets them as it goes on.
//!
//! It also remembers when each fault was in force, and when nodes were paused or gone: pictures of
//! messages show the network as it was when they spread.

use std::num::NonZeroUsize;

use gossip_node::control::Request;
use gossip_node::runtime::clock;
use gossip_protocol::{Effect, FaultRule, NodeId, NodeRanges, StrategyChoice, Wall};
use gossip_sim::topology::file::Particulars;
use gossip_sim::topology::file::link_traits::LinkTraits;
use serde::{Deserialize, Serialize};

use super::{Error, NodeRecord, Record, StateDir};

/// The most faults in force at a time: each costs every datagram a look.
pub const FAULTS_MAX: usize = 64;

/// The most troubles that are remembered, some 100 KB of them.
pub const TROUBLES_MAX: usize = 1_000;

/// Something that was the matter with a network.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Matter {
    /// A fault was in force.
    Fault(Fault),
    /// A node was paused.
    Paused(NodeId),
    /// A node was not there: not added yet, or killed by `kill-node` and not started again yet. Of one that ends by
    /// itself only the moment is known at which it was started again.
    Down(NodeId),
    /// The same after `remove-node`.
    Removed(NodeId),
}

/// A matter, and when it was so: surely throughout this time, and maybe for a moment before and after,
/// as nodes hear of a fault one after the other.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Trouble {
    /// What was the matter.
    pub matter: Matter,
    /// Since when.
    pub from: Wall,
    /// Until when; `None` where it lasts.
    pub until: Option<Wall>,
}

/// The troubles of a network, as far as they came from commands.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct History {
    /// Those that last, and those that are over, by their beginning.
    pub troubles: Vec<Trouble>,
    /// Some that were over by then have been forgotten.
    pub forgotten: Wall,
    /// The strategies that messages were spread by before the present one, each with when it was replaced.
    #[serde(default)]
    pub strategies: Vec<(Wall, StrategyChoice)>,
}

impl History {
    /// Begins a trouble now; for a node, it takes the place of another.
    pub(super) fn begin(&mut self, matter: Matter) {
        let from = clock::now().wall;
        if let Some(node) = matter.node() {
            self.end_of(node, from);
        }
        self.add(Trouble::of(matter, from));
    }

    /// Adds a trouble. Where there are too many, the one that ended first is forgotten.
    pub(super) fn add(&mut self, trouble: Trouble) {
        self.troubles.push(trouble);
        let ended = |at: &usize| self.troubles[*at].until;
        let oldest = (0..self.troubles.len()).filter(|at| ended(at).is_some()).min_by_key(ended);
        if let Some(oldest) = oldest.filter(|_| self.troubles.len() > TROUBLES_MAX) {
            self.forgotten = self.troubles.remove(oldest).until.unwrap_or_default();
        }
    }

    /// Ends those troubles that last and are meant.
    pub(super) fn end(&mut self, at: Wall, is_meant: impl Fn(&Matter) -> bool) {
        let lasting = self.troubles.iter_mut().filter(|trouble| trouble.until.is_none());
        for trouble in lasting.filter(|trouble| is_meant(&trouble.matter)) {
            trouble.until = Some(at);
        }
    }

    /// Whether a node is gone by now, as far as commands did it.
    pub(super) fn is_gone(&self, node: NodeId) -> bool {
        let gone = [Matter::Down(node), Matter::Removed(node)];
        self.troubles.iter().any(|it| it.until.is_none() && gone.contains(&it.matter))
    }

    /// Ends whatever was the matter with a node itself.
    pub(super) fn end_of(&mut self, node: NodeId, at: Wall) {
        self.end(at, |matter| matter.node() == Some(node));
    }
}

impl Trouble {
    /// One that lasts.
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

/// One fault, as it was asked for.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Fault {
    /// Datagrams from some nodes to some others are mistreated.
    Effect(FaultRule),
    /// Nothing passes between these groups of nodes, either way. A node in none of them is cut
    /// off from nobody.
    Partition(Vec<NodeRanges>),
}

impl Fault {
    /// The rules that make nodes do it.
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
    /// The rules of all faults in force.
    #[must_use]
    pub fn fault_rules(&self) -> Vec<FaultRule> {
        self.faults.iter().flat_map(Fault::rules).collect()
    }

    /// The rules for all that nodes send: the traits of their links, which last, and the faults in force.
    pub(super) fn sending_rules(&self) -> Vec<FaultRule> {
        [link_rules(&self.particulars), self.fault_rules()].concat()
    }
}

/// The rules that a node has to know: few, even where each link has traits of its own.
pub(super) fn of_sender(rules: &[FaultRule], node: NodeId) -> Vec<FaultRule> {
    rules.iter().filter(|rule| rule.concerns_sender(node)).cloned().collect()
}

/// The traits of links, as rules for their ends: one for all neighbours of a node whose links are alike.
pub(super) fn link_rules(particulars: &Particulars) -> Vec<FaultRule> {
    let mut rules: Vec<FaultRule> = Vec::new();
    let mut both_ways: Vec<(u32, u32, LinkTraits)> = Vec::new();
    for ((a, b), traits) in &particulars.links {
        both_ways.extend([(*a, *b, *traits), (*b, *a, *traits)]);
    }
    both_ways.sort_by_key(|(from, to, _)| (*from, *to));
    for (from, to, LinkTraits { latency, jitter, loss, bandwidth }) in both_ways {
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
    /// Puts a fault on a network, beside those that are in force. Returns all of them, and the
    /// nodes that should have heard of it and did not.
    ///
    /// # Errors
    ///
    /// If the network does not run, the fault names nodes that it does not have, or there are
    /// [`FAULTS_MAX`] already. Nothing changed then.
    pub fn inject_fault(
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

    /// Takes all faults from a network, or the one of this number, from 1. Returns those taken away, and the nodes that
    /// should have heard of it and did not.
    ///
    /// # Errors
    ///
    /// If the network does not run, has no fault of this number, or its state cannot be changed.
    pub fn heal(
        &self,
        name: &str,
        number: Option<NonZeroUsize>,
    ) -> Result<(Vec<Fault>, Vec<NodeId>), Error> {
        // The nodes are told even where no faults were known: one may have missed the last time.
        self.change_faults(name, |record| {
            let now = clock::now().wall;
            let Some(number) = number else {
                record.history.end(now, |matter| matches!(matter, Matter::Fault(_)));
                return Ok(std::mem::take(&mut record.faults));
            };
            if number.get() > record.faults.len() {
                return Err(Error::UnknownFault(number, record.faults.len()));
            }
            let fault = record.faults.remove(number.get() - 1);
            let matter = Matter::Fault(fault.clone());
            // Another one that is just like it may go on.
            let mut lasting = record.history.troubles.iter_mut().filter(|it| it.until.is_none());
            if let Some(trouble) = lasting.find(|trouble| trouble.matter == matter) {
                trouble.until = Some(now);
            }
            Ok(vec![fault])
        })
    }

    fn change_faults(
        &self,
        name: &str,
        change: impl FnOnce(&mut Record) -> Result<Vec<Fault>, Error>,
    ) -> Result<(Vec<Fault>, Vec<NodeId>), Error> {
        let (dir, _lock, mut record) = self.lock_running(name)?;
        let before = record.faults.len();
        let faults = change(&mut record)?;
        // Before any node is told, so that `heal` finds the fault if something fails from here on.
        dir.write(&record)?;
        let rules = record.sending_rules();
        let nodes = record.nodes.iter().filter(|node| record.is_running(node));
        let question = |node: &NodeRecord| {
            (node.node, node.addr, Request::SetFaults(of_sender(&rules, node.node)))
        };
        let deaf = record.tell_each(nodes.map(question).collect());
        if let Some(new) = faults.get(before) {
            record.history.begin(Matter::Fault(new.clone()));
            // Without it, the fault is in force all the same, and nobody knows since when.
            let _ = dir.write(&record);
        }
        Ok((faults, deaf))
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::super::test_support::{Helper, TempDir, record, remember};
    use super::*;

    fn partition(groups: &[&[(u32, u32)]]) -> Fault {
        Fault::Partition(groups.iter().map(|group| group.to_vec()).collect())
    }

    #[test]
    fn a_partition_drops_everything_between_its_groups_and_nothing_within() {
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
    fn links_that_are_alike_share_a_rule_of_each_end() {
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
    fn faults_are_remembered_until_they_are_healed() {
        let temp = TempDir::new();
        let state = temp.state();
        // It is paused, so nobody expects it to answer.
        let (one, two) = (Helper::cat(), Helper::cat());
        remember(&state, &record("default", &[one.process(), two.process()]));
        state.pause_node("default", NodeId(1)).unwrap();
        state.pause_node("default", NodeId(2)).unwrap();
        let loss = Effect { loss: 0.1, ..Effect::default() };
        let rule = FaultRule { from: vec![], to: vec![(2, 2)], effect: loss };
        let (faults, deaf) = state.inject_fault("default", Fault::Effect(rule)).unwrap();
        assert_eq!((faults.len(), deaf.len()), (1, 0));
        let cut = partition(&[&[(1, 1)], &[(2, 2)]]);
        let (faults, _) = state.inject_fault("default", cut.clone()).unwrap();
        assert_eq!(state.load("default").unwrap().faults, faults);
        assert_eq!(state.load("default").unwrap().fault_rules().len(), 3);
        let lasts = |state: &StateDir| {
            let history = state.load("default").unwrap().history;
            history.troubles.iter().map(|trouble| trouble.until.is_none()).collect::<Vec<_>>()
        };
        assert_eq!(lasts(&state), [true; 4], "two nodes are paused, and two faults in force");
        let second = NonZeroUsize::new(2);
        let (healed, _) = state.heal("default", second).unwrap();
        assert_eq!((healed, lasts(&state)), (vec![cut.clone()], vec![true, true, true, false]));
        let unknown = state.heal("default", second);
        assert!(matches!(unknown, Err(Error::UnknownFault(_, 1))), "{unknown:?}");
        let (healed, _) = state.heal("default", None).unwrap();
        assert_eq!(healed, faults[..1]);
        assert_eq!(lasts(&state), [true, true, false, false]);
        assert!(state.load("default").unwrap().faults.is_empty());
        for _ in 0..FAULTS_MAX {
            state.inject_fault("default", cut.clone()).unwrap();
        }
        let more = state.inject_fault("default", cut);
        assert!(matches!(more, Err(Error::TooManyFaults(_))), "{more:?}");
    }

    #[test]
    fn of_too_many_troubles_the_one_that_ended_first_is_forgotten() {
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
    fn a_fault_between_nodes_that_are_not_there_changes_nothing() {
        let temp = TempDir::new();
        let state = temp.state();
        let helper = Helper::cat();
        remember(&state, &record("default", &[helper.process()]));
        let unknown = state.inject_fault("default", partition(&[&[(1, 1)], &[(2, 2)]]));
        assert!(matches!(unknown, Err(Error::UnknownNode(NodeId(2), _))), "{unknown:?}");
        assert!(state.load("default").unwrap().faults.is_empty());
    }

    #[test]
    fn a_node_that_does_not_answer_is_named() {
        let temp = TempDir::new();
        let state = temp.state();
        let helper = Helper::cat();
        remember(&state, &record("default", &[helper.process()]));
        let (_, deaf) = state.heal("default", None).unwrap();
        assert_eq!(deaf, [NodeId(1)]);
    }
}
