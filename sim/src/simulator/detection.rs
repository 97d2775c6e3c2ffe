//! Compares what the nodes' failure detectors report with what really happened.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use gossip_protocol::{Event, NodeId, PeerState};

use super::member::{Life, Member};
use crate::analysis::accounting::Detection;

/// The crashes and accusations so far.
#[derive(Debug, Default)]
pub(super) struct Detections {
    /// Each crash, by its member and that member's start count.
    crashes: BTreeMap<(NodeId, u32), Crash>,
    false_suspicions: u64,
    false_deaths: u64,
}

#[derive(Debug)]
struct Crash {
    at: u64,
    /// The node's neighbours at that time that have not declared it dead.
    unaware: BTreeSet<NodeId>,
    /// When the first and the latest of the others did.
    first_at: Option<u64>,
    last_at: Option<u64>,
}

fn member(members: &[Member], node: NodeId) -> Option<&Member> {
    members.get((node.0 as usize).checked_sub(1)?)
}

/// Whether `watcher` runs and takes `node` for a neighbour.
fn watches(members: &[Member], watcher: NodeId, node: NodeId) -> bool {
    let watcher = member(members, watcher).filter(|it| it.life == Life::Up);
    let belief = watcher.and_then(|it| it.node.as_ref()?.belief_about(node));
    matches!(belief, Some((PeerState::Alive | PeerState::Suspected, _)))
}

impl Crash {
    fn is_undetected(&self, members: &[Member], node: NodeId) -> bool {
        self.unaware.iter().any(|watcher| watches(members, *watcher, node))
    }
}

impl Detections {
    /// Call this before the node is removed from `victim`.
    pub(super) fn on_crash(&mut self, at: u64, members: &[Member], victim: &Member) {
        let peers = victim.node.iter().flat_map(|node| node.links()).map(|(peer, _)| peer);
        let unaware = peers.filter(|peer| watches(members, *peer, victim.id)).collect();
        let crash = Crash { at, unaware, first_at: None, last_at: None };
        self.crashes.insert((victim.id, victim.starts), crash);
    }

    /// Call this before a member starts. Whoever has not noticed its last crash now never will.
    pub(super) fn on_start(&mut self, members: &[Member], starting: &Member) {
        if let Some(crash) = self.crashes.get_mut(&(starting.id, starting.starts)) {
            crash.last_at = crash.last_at.filter(|_| !crash.is_undetected(members, starting.id));
            crash.unaware.clear();
        }
    }

    pub(super) fn on_event(&mut self, at: u64, members: &[Member], by: &Member, event: &Event) {
        let (node, false_ones, is_death) = match *event {
            Event::PeerSuspected { node } => (node, &mut self.false_suspicions, false),
            Event::PeerDead { node } => (node, &mut self.false_deaths, true),
            _ => return,
        };
        let Some(accused) = member(members, node) else { return };

        if accused.is_alive() {
            // The accuser may not have heard of a restart, and is then right about the crash.
            let known = by.node.as_ref().and_then(|it| it.belief_about(node)).map_or(0, |it| it.1);
            *false_ones += u64::from(known == 0 || known == accused.incarnation);
        } else if let Some(crash) = self.crashes.get_mut(&(node, accused.starts))
            && is_death
            && crash.unaware.remove(&by.id)
        {
            crash.first_at = crash.first_at.or(Some(at));
            crash.last_at = Some(at);
        }
    }

    /// The crashes that a running neighbour has yet to notice.
    fn pending(&self, members: &[Member]) -> impl Iterator<Item = &Crash> {
        let all = self.crashes.iter();
        all.filter_map(|((node, _), crash)| crash.is_undetected(members, *node).then_some(crash))
    }

    pub(super) fn is_complete(&self, members: &[Member]) -> bool {
        self.pending(members).next().is_none()
    }

    /// A mean is unknown while one of its times is outstanding, as it would lack the longest.
    pub(super) fn result(&self, members: &[Member]) -> Detection {
        let mean = |time: fn(&Crash) -> Option<u64>| {
            let times = self.crashes.values().filter_map(|it| Some(time(it)? - it.at));
            let count = times.clone().count() as u32;
            times.map(Duration::from_nanos).sum::<Duration>().checked_div(count)
        };
        let has_all_firsts = self.pending(members).all(|crash| crash.first_at.is_some());
        Detection {
            first: mean(|it| it.first_at).filter(|_| has_all_firsts),
            last: mean(|it| it.last_at).filter(|_| self.is_complete(members)),
            false_suspicions: self.false_suspicions,
            false_deaths: self.false_deaths,
            undetected_crashes: self.crashes.values().filter(|it| it.first_at.is_none()).count()
                as u64,
        }
    }
}
