//! The members that may have a history: finds them, asks them for their catalogues, and sums up the answers.
//!
//! Members are asked directly, because every neighbour may be new or have no disk. A probe finds out whether
//! one has a history, and whether an absent one is back.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use super::conditions::Conditions;
use super::download::Tokens;
use super::offer::Comparison;
use super::source::{Census, Source};
use crate::broadcast::coordinator::{Presence, Reachability};
use crate::broadcast::ledger::Ledger;
use crate::datagram::frame::Frame;
use crate::datagram::history::CATALOGUE_RANGES_MAX;
use crate::datagram::transfer::Chunk;
use crate::effects::Effects;
use crate::ids::set::IdSet;
use crate::ids::{NodeId, PeerAddr};

/// Further members are asked until this many have a history, or have yet to answer.
const HISTORIES_MAX: usize = 64;
/// The most members that are asked in all. Each takes a place in the table of sessions.
const MEMBERS_MAX: usize = 256;
/// The most catalogues that arrive at a time.
const COMPARISONS_MAX: usize = 8;

#[derive(Debug, Default)]
pub(super) struct Sources {
    members: BTreeMap<NodeId, Source>,
    pub(super) tokens: Tokens,
}

/// Following the members.
impl Sources {
    pub(super) fn get_mut(&mut self, node: NodeId) -> Option<&mut Source> {
        self.members.get_mut(&node)
    }

    pub(super) fn iter_mut(&mut self) -> impl Iterator<Item = &mut Source> {
        self.members.values_mut()
    }

    /// Follows the membership, and removes from the offers what is no longer lacking.
    pub(super) fn update(
        &mut self,
        fx: &Effects,
        ledger: &mut Ledger,
        conditions: &Conditions<'_>,
    ) {
        let Some(history) = &mut ledger.history else { return };
        self.members.retain(|node, source| {
            source.update(fx.now, conditions.presence(*node), &mut history.lost, conditions)
        });
        if fx.config.spreading.repair {
            self.add_new(fx, conditions);
        }

        let has_room = ledger.history_has_room(&fx.config.limits);
        for source in self.members.values_mut() {
            source.offer.update(ledger);
            source.excluded.take_if(|_| has_room);
            source.rest_if_done();
        }
    }

    fn add_new(&mut self, fx: &Effects, conditions: &Conditions<'_>) {
        // Each node begins after its own number, or a large cluster would ask the same few members.
        let mut others = conditions.members.map(Reachability::others).unwrap_or_default();
        others.sort_unstable_by_key(|node| node.0.wrapping_sub(fx.config.node.0));

        let mut histories = self.members.values().filter(|it| it.may_have_history).count();
        for node in conditions.links.alive().map(|link| link.node).chain(others) {
            let is_full = histories >= HISTORIES_MAX || self.members.len() >= MEMBERS_MAX;
            let presence = conditions.presence(node);
            if self.members.contains_key(&node) || (is_full && !presence.is_reachable()) {
                continue;
            }

            if is_full {
                let is_linked = |node| conditions.presence(node) == Presence::Linked;
                let gives_way = |other: &NodeId, source: &mut Source| {
                    let is_useless = !source.may_have_history && !is_linked(*other);
                    let is_gone = !source.is_reachable() && source.offer.is_empty();
                    is_gone || (is_useless && is_linked(node))
                };
                let Some((_, removed)) = self.members.extract_if(.., gives_way).next() else {
                    break;
                };
                histories -= usize::from(removed.may_have_history);
            }

            self.members.insert(node, Source::new(fx.now, presence, conditions));
            histories += 1;
        }
    }
}

/// Asking them.
impl Sources {
    /// Makes every source send a new catalogue.
    pub(super) fn begin_round(&mut self) {
        self.iter_mut().for_each(|source| source.is_stale = source.may_have_history);
    }

    pub(super) fn probe(&mut self, fx: &mut Effects, census: Census, conditions: &Conditions<'_>) {
        for (node, source) in &mut self.members {
            if source.take_probe(census) {
                send_probe(fx, *node, conditions.address(*node));
            }
        }
    }

    /// Requests the catalogues that are due, and gives up those that do not come. A member sends one stream
    /// at a time, so the one that is `busy` with messages has to wait.
    pub(super) fn compare(
        &mut self,
        fx: &mut Effects,
        ledger: &Ledger,
        busy: Option<NodeId>,
        census: Census,
        conditions: &Conditions<'_>,
    ) {
        for source in self.members.values_mut() {
            let silence = source.comparison.as_mut().map(|it| it.download.keep_alive(fx));
            if let Some(silence) = silence.filter(|it| *it >= conditions.answer_time()) {
                source.on_stalled(fx.now, silence, conditions);
            }
        }

        // To bound the memory, further sources wait while the present ones offer very many ranges.
        let present = self.members.values().filter(|it| !it.is_absent() && it.rate != Some(0));
        if present.map(|it| it.offer.ranges().len()).sum::<usize>() > CATALOGUE_RANGES_MAX {
            return;
        }

        let (now, is_full) = (fx.now, !ledger.history_has_room(&fx.config.limits));
        let is_due = |source: &Source| {
            let owes = source.owes_answer(now) || (is_full && source.excluded.is_none());
            source.is_due_again(now, conditions.saving_time()) || (owes && source.counts(census))
        };
        let running = self.members.values().filter(|it| it.comparison.is_some()).count();
        let idle = self.members.iter_mut().filter(|(node, it)| {
            it.may_have_history
                && !it.is_absent()
                && it.comparison.is_none()
                && Some(**node) != busy
        });

        for (node, source) in idle.filter(|(_, it)| is_due(it)).take(COMPARISONS_MAX - running) {
            let (addr, tokens) = (conditions.address(*node), &mut self.tokens);
            let age_max = conditions.age_max;
            source.comparison = Some(Comparison::begin(fx, tokens, ledger, *node, addr, age_max));
            source.is_stale = false;
        }
    }

    /// Returns whether the chunk has completed a comparison.
    pub(super) fn on_chunk(
        &mut self,
        fx: &mut Effects,
        ledger: &mut Ledger,
        from: NodeId,
        chunk: &Chunk<'_>,
    ) -> bool {
        let Some(source) = self.members.get_mut(&from) else { return false };
        let comparison = source.comparison.as_mut();
        let Some(compared) =
            comparison.and_then(|it| it.on_chunk(fx, &mut self.tokens, ledger, chunk))
        else {
            return false;
        };

        if ledger.history_has_room(&fx.config.limits) {
            ledger.history.iter_mut().for_each(|it| it.reach_back_to(compared.offer.ranges()));
        }
        source.on_compared(compared);
        source.offer.update(ledger);
        true
    }

    /// Returns the source whose turn is next: the nearest untried one, or else the fastest.
    pub(super) fn best(&self, fx: &Effects) -> Option<NodeId> {
        let offering =
            self.members.iter().filter(|(_, it)| !it.is_absent() && !it.offer.is_empty());
        let best = offering.max_by_key(|(node, source)| {
            let rtt = fx.sessions.rtt(**node).smoothed().unwrap_or(Duration::MAX);
            (source.rate.unwrap_or(u64::MAX), Reverse(rtt))
        });
        best.map(|(node, _)| *node)
    }
}

/// Summing up.
impl Sources {
    fn counting(&self, census: Census) -> impl Iterator<Item = (NodeId, &Source)> {
        self.members.iter().filter(move |(_, it)| it.counts(census)).map(|(node, it)| (*node, it))
    }

    /// Returns the offers of the sources that count.
    pub(super) fn offered(&self, census: Census) -> IdSet {
        self.counting(census).flat_map(|(_, it)| it.offer.ranges()).collect()
    }

    pub(super) fn have_answered(&self, census: Census) -> bool {
        self.counting(census).all(|(_, source)| source.has_answered())
    }

    /// Iterates over the sources that count, and owe an answer or have an offer.
    pub(super) fn awaited(&self, census: Census) -> impl Iterator<Item = (NodeId, &Source)> {
        self.counting(census).filter(|(_, source)| source.is_awaited())
    }

    /// Returns how many of those are absent.
    pub(super) fn absent(&self, census: Census) -> usize {
        self.awaited(census).filter(|(_, source)| source.is_absent()).count()
    }

    /// Whether anything is left to ask for, or to fetch.
    pub(super) fn have_work(&self, census: Census) -> bool {
        self.members.values().any(|source| {
            source.is_stale
                || source.comparison.is_some()
                || !source.offer.is_empty()
                || (source.counts(census) && !source.has_answered())
        })
    }

    /// Whether all sources that count have answered in the latest round.
    pub(super) fn are_current(&self, census: Census) -> bool {
        self.counting(census)
            .all(|(_, it)| !it.is_stale && !it.is_absent() && it.comparison.is_none())
    }

    /// Whether all sources that count are compared, and nothing is on offer. If the history is full, their
    /// comparisons must also show what it excludes.
    pub(super) fn are_exhausted(&self, census: Census, is_full: bool) -> bool {
        let is_compared = |source: &Source| {
            source.is_listed() && (source.excluded.is_some() || source.is_absent() || !is_full)
        };
        self.counting(census).all(|(_, source)| is_compared(source))
            && self.members.values().all(|source| source.offer.is_empty())
    }

    /// Returns the number of ranges in all offers.
    pub(super) fn ranges(&self) -> usize {
        self.members.values().map(|source| source.offer.ranges().len()).sum()
    }

    /// Returns the offers of all sources.
    pub(super) fn all_offers(&self) -> IdSet {
        self.members.values().flat_map(|source| source.offer.ranges()).collect()
    }

    /// Returns the most older messages that one source has, and for which this history has no room.
    pub(super) fn excluded(&self) -> u64 {
        self.members.values().filter_map(|source| source.excluded).max().unwrap_or(0)
    }
}

fn send_probe(fx: &mut Effects, node: NodeId, addr: Option<SocketAddr>) {
    // A probe on its sender's own behalf asks for the capabilities. Its address is not used.
    let me = PeerAddr { node: fx.config.node, addr: SocketAddr::from((Ipv4Addr::UNSPECIFIED, 0)) };
    let probe = Frame::Probe { on_behalf_of: Some(me) };

    match addr {
        Some(addr) => fx.send_to(PeerAddr { node, addr }, &probe),
        None => fx.send(node, &probe),
    }
}
