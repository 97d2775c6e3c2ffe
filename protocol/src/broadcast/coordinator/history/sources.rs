//! The members that may have a history, and which of them a [round](super::round) has yet to hear from.
//!
//! Members are asked directly, because every neighbour may be new or have no disk. A probe finds out whether
//! one has a history. A silent one is awaited as in a [partition](super::super::gaps), unless it is known to
//! have none.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use crate::broadcast::coordinator::{Presence, Reachability};
use crate::broadcast::links::Links;
use crate::datagram::frame::Frame;
use crate::effects::Effects;
use crate::ids::{NodeId, PeerAddr};
use crate::time::Monotonic;

/// A round asks further members until this many have a history, or have yet to answer.
const HISTORIES_MAX: usize = 64;
/// The most members that it asks in all. Each takes a place in the table of sessions.
const MEMBERS_MAX: usize = 256;
/// Subscriptions wait this long for a history that answers but sends nothing, and for a node that cannot
/// fetch.
pub(super) const STALL_MAX: Duration = Duration::from_secs(300);
/// The probes to a silent member slow down from the first interval to the second.
const PROBE_INTERVAL_MIN: Duration = Duration::from_millis(100);
const PROBE_INTERVAL_MAX: Duration = Duration::from_secs(2);

/// What a round depends on.
pub(super) struct Conditions<'a> {
    pub(super) can_fetch: bool,
    pub(super) gap_timeout: Duration,
    pub(super) partition_wait: Duration,
    pub(super) age_max: Option<Duration>,
    pub(super) links: &'a Links,
    pub(super) members: Option<&'a dyn Reachability>,
}

impl Conditions<'_> {
    pub(super) fn presence(&self, node: NodeId) -> Presence {
        match self.members {
            Some(members) => members.presence(node),
            None if self.links.to(node).is_some() => Presence::Linked,
            None => Presence::Ended,
        }
    }

    fn is_reachable(&self, node: NodeId) -> bool {
        matches!(self.presence(node), Presence::Linked | Presence::Listed)
    }

    /// Returns the address of a member that is no neighbour. A node may have forgotten it as a contact.
    pub(super) fn address(&self, node: NodeId) -> Option<PeerAddr> {
        self.members.filter(|_| self.links.to(node).is_none())?.address(node)
    }

    /// The time in which a member answers, and saves what it has received.
    pub(super) fn reaction(&self) -> Duration {
        self.gap_timeout / 5
    }
}

#[derive(Debug, Default)]
pub(super) struct Sources(BTreeMap<NodeId, Source>);

#[derive(Debug)]
struct Source {
    /// `None` once this round is done with it.
    question: Option<Question>,
    is_reachable: bool,
    /// Its last answer, if it has given one.
    has_history: Option<bool>,
}

#[derive(Debug)]
struct Question {
    /// Since when the member has been asked in vain, also in earlier rounds.
    since: Monotonic,
    probed_at: Option<Monotonic>,
    /// When it answered that it has a history. The first to answer is the nearest.
    answered_at: Option<Monotonic>,
    /// Whether its history has stalled for so long that this round does not try it again.
    has_stalled: bool,
}

impl Question {
    fn new(since: Monotonic) -> Self {
        Self { since, probed_at: None, answered_at: None, has_stalled: false }
    }
}

impl Source {
    fn may_have_history(&self) -> bool {
        self.has_history != Some(false)
    }

    /// Returns until when its answer is awaited. `is_seeking` says whether subscriptions wait too.
    fn deadline(
        &self,
        presence: Presence,
        conditions: &Conditions<'_>,
        is_seeking: bool,
    ) -> Option<Monotonic> {
        let since = self.question.as_ref()?.since;
        let may_have_sought = is_seeking && self.may_have_history();
        let absence = if may_have_sought { conditions.partition_wait } else { Duration::ZERO };
        // By then, a member that has just failed has its verdict.
        let answer = conditions.gap_timeout * 2;

        match presence {
            Presence::Linked | Presence::Listed if self.has_history == Some(true) => {
                Some(since + STALL_MAX)
            }
            Presence::Linked | Presence::Listed => Some(since + answer),
            // It may be this node that was away, so each is at least asked.
            Presence::Unreachable(lost_at) => {
                Some((lost_at.min(since) + absence).max(since + absence.min(answer)))
            }
            Presence::Unknown => Some(since + absence),
            Presence::Ended => None,
        }
    }
}

impl Sources {
    /// Asks every member again.
    pub(super) fn begin_round(&mut self, now: Monotonic) {
        for source in self.0.values_mut() {
            let since = source.question.as_ref().map_or(now, |question| question.since);
            source.question = Some(Question::new(since));
        }
    }

    /// Ends the round, because nothing is missing. A member that is not asked is not silent.
    pub(super) fn forget_questions(&mut self) {
        self.0.values_mut().for_each(|source| source.question = None);
    }

    /// Follows the membership. A member that has joined or returned is asked afresh.
    pub(super) fn update(&mut self, fx: &Effects, conditions: &Conditions<'_>) {
        let now = fx.now;
        self.0.retain(|node, source| {
            let presence = conditions.presence(*node);
            let is_reachable = conditions.is_reachable(*node);
            if is_reachable && !source.is_reachable {
                source.question = Some(Question::new(now));
            }
            source.is_reachable = is_reachable;

            let is_listed = !matches!(presence, Presence::Ended | Presence::Unknown);
            is_listed || source.deadline(presence, conditions, true) > Some(now)
        });

        // Each node begins after its own number, or a large cluster would ask the same few members.
        let mut others = conditions.members.map(Reachability::others).unwrap_or_default();
        others.sort_unstable_by_key(|node| node.0.wrapping_sub(fx.config.node.0));

        let mut histories = self.0.values().filter(|source| source.may_have_history()).count();
        for node in conditions.links.alive().map(|link| link.node).chain(others) {
            let is_full = histories >= HISTORIES_MAX || self.0.len() >= MEMBERS_MAX;
            let is_reachable = conditions.is_reachable(node);
            if self.0.contains_key(&node) || (is_full && !is_reachable) {
                continue;
            }

            if is_full {
                let is_linked = |node| conditions.presence(node) == Presence::Linked;
                let gives_way = |other: &NodeId, source: &mut Source| {
                    let is_useless = !source.may_have_history() && !is_linked(*other);
                    !source.is_reachable || (is_useless && is_linked(node))
                };
                let Some((_, removed)) = self.0.extract_if(.., gives_way).next() else { break };
                histories -= usize::from(removed.may_have_history());
            }

            let question = Some(Question::new(now));
            self.0.insert(node, Source { question, is_reachable, has_history: None });
            histories += 1;
        }
    }

    /// Probes the silent members, and returns since when those that are still awaited have been silent.
    /// The others get one probe in each round, and more only while subscriptions wait.
    pub(super) fn probe(
        &mut self,
        fx: &mut Effects,
        conditions: &Conditions<'_>,
        is_seeking: bool,
    ) -> Vec<Monotonic> {
        let mut awaited = Vec::new();
        for (&node, source) in &mut self.0 {
            let is_awaited =
                source.deadline(conditions.presence(node), conditions, is_seeking) > Some(fx.now);
            let Some(question) =
                source.question.as_mut().filter(|it| it.answered_at.is_none() && !it.has_stalled)
            else {
                continue;
            };
            awaited.extend(is_awaited.then_some(question.since));

            let interval =
                (fx.now.since(question.since) / 4).clamp(PROBE_INTERVAL_MIN, PROBE_INTERVAL_MAX);
            let is_due = |at| (is_awaited || is_seeking) && fx.now.since(at) >= interval;
            if question.probed_at.is_none_or(is_due) {
                question.probed_at = Some(fx.now);
                send_probe(fx, conditions, node);
            }
        }
        awaited
    }

    /// Returns whether the answer was to an open question.
    pub(super) fn on_answer(&mut self, now: Monotonic, from: NodeId, has_history: bool) -> bool {
        let Some(source) = self.0.get_mut(&from) else { return false };
        let Some(question) = source.question.as_mut().filter(|it| !it.has_stalled) else {
            return false;
        };

        question.answered_at.get_or_insert(now);
        source.has_history = Some(has_history);
        source.question.take_if(|_| !has_history);
        true
    }

    /// Returns the history to download from next.
    pub(super) fn nearest(&self) -> Option<NodeId> {
        let answered_at = |source: &Source| source.question.as_ref()?.answered_at;
        let answered = self.0.iter().filter_map(|(node, it)| Some((answered_at(it)?, *node)));
        answered.min().map(|(_, node)| node)
    }

    pub(super) fn on_compared(&mut self, node: NodeId) {
        self.0.entry(node).and_modify(|source| source.question = None);
    }

    /// Asks a member again whose download has failed. It has not stalled before `fetched_at`: until then it
    /// was sending, or waiting for its turn.
    pub(super) fn on_failed(&mut self, now: Monotonic, node: NodeId, fetched_at: Monotonic) {
        if let Some(question) = self.0.get_mut(&node).and_then(|source| source.question.as_mut()) {
            let since = question.since.max(fetched_at);
            *question =
                Question { has_stalled: now.since(since) >= STALL_MAX, ..Question::new(since) };
        }
    }
}

fn send_probe(fx: &mut Effects, conditions: &Conditions<'_>, to: NodeId) {
    // A probe on its sender's own behalf asks for the capabilities. Its address is not used.
    let me = PeerAddr { node: fx.config.node, addr: SocketAddr::from((Ipv4Addr::UNSPECIFIED, 0)) };
    let probe = Frame::Probe { on_behalf_of: Some(me) };

    match conditions.address(to) {
        Some(address) => fx.send_to(address, &probe),
        None => fx.send(to, &probe),
    }
}
