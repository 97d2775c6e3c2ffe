//! Finds failed members that had no surviving neighbour to report them.
//!
//! The members form a ring in order of number, and a node's *successor* is the next live member on
//! that ring. In a *roll call*, a node probes its successor. It does so after every failure in the
//! cluster, when the successor changes, and once a minute.
//!
//! If the successor does not answer, the node declares it failed and starts another *round* for the
//! next 8 members, then for the next 64, and so on. Each round probes at most 8 members, and the
//! roll call ends at the first member that answers. Even a node that is cut off alone thus covers
//! the whole table in a few rounds.
//!
//! Declaring a member failed attaches a *verdict* to its record. Readers are still *shown* the
//! member as alive for a grace period. A live member that not even a neighbour can probe, for
//! example behind NAT, overrides the verdict within that period.

use std::collections::BTreeSet;
use std::time::Duration;

use super::MemberTable;
use super::merge::Evidence;
use super::record::Record;
use crate::datagram::frame::Frame;
use crate::effects::Effects;
use crate::ids::link::LinkState;
use crate::ids::{Incarnation, NodeId, PeerAddr};
use crate::time::{Monotonic, timers};

/// The mean time between roll calls while nothing changes.
const INTERVAL: Duration = Duration::from_secs(60);
/// The mean time until the next roll call if the successor did not answer. It is longer because a
/// wrong verdict is expensive: both the verdict and its override reach every node.
const INTERVAL_AFTER_SILENCE: Duration = Duration::from_secs(600);
/// The most members that one round probes, and the factor by which rounds grow.
const PROBED_MAX: usize = 8;
/// After this many probes, each further one is also made through a neighbour.
const DIRECT_PROBES: u32 = 2;

/// The schedule of roll calls, and the state of the one in progress.
#[derive(Debug, Default)]
pub(super) struct RollCall {
    /// When the next roll call or probe is due.
    next: Monotonic,
    /// The first member after this node that is shown as alive.
    successor: Option<NodeId>,
    /// The round in progress, if any.
    round: Option<Round>,
    /// Whether another roll call was requested during this one.
    is_requested: bool,
    /// The successor that last failed to answer, with its incarnation, and when.
    last_silent: Option<((NodeId, Incarnation), Monotonic)>,
}

/// One round of a roll call.
#[derive(Debug)]
struct Round {
    /// How many members are declared failed if none of `probed` answers.
    width: usize,
    /// The members that this round probes, in ring order.
    probed: Vec<NodeId>,
    /// Those of `probed` that a neighbour has heard from.
    vouched: BTreeSet<NodeId>,
    began: Monotonic,
    /// How many times the members have been probed in this round.
    attempts: u32,
}

impl MemberTable {
    /// Schedules a roll call within `suspect_after`. The delay gives a successor that is joining
    /// time to find neighbours, which then monitor it.
    pub(super) fn request_roll_call(&mut self, fx: &Effects) {
        let roll_call = &mut self.roll_call;
        roll_call.is_requested = true;
        if roll_call.round.is_none() {
            roll_call.next = roll_call.next.min(fx.now + fx.config.timing.suspect_after);
        }
        self.due.at(roll_call.next);
    }

    /// Requests a roll call if the successor has changed.
    pub(super) fn update_successor(&mut self, fx: &Effects) {
        let mut others = self.records.after(self.me).map(|record| record.node);
        let successor = others.find(|node| self.records.is_shown_alive(*node));
        drop(others);
        if std::mem::replace(&mut self.roll_call.successor, successor) != successor {
            self.request_roll_call(fx);
        }
    }

    /// Starts or continues a roll call, if one is due.
    pub(super) fn tick_roll_call(&mut self, fx: &mut Effects) {
        // If the member that last failed to answer is the successor again, it has overridden its
        // verdict. It is alive but cannot be probed, and would fail every roll call, so probe it at
        // most once per `INTERVAL`.
        if let Some((silent, at)) = self.roll_call.last_silent
            && self.roll_call.round.is_none()
            && self.first_successor() == Some(silent)
        {
            self.roll_call.next = self.roll_call.next.max(at + INTERVAL);
        }

        if self.roll_call.next <= fx.now {
            let round = self.roll_call.round.take().unwrap_or_else(|| {
                self.roll_call.is_requested = false;
                self.new_round(fx, 1)
            });
            self.continue_round(fx, round);
        }
        self.due.at(self.roll_call.next);
    }

    /// The members that have no verdict, in ring order starting after this node.
    fn successors(&self) -> impl Iterator<Item = NodeId> {
        self.records.after(self.me).filter(|record| record.is_alive()).map(|record| record.node)
    }

    fn first_successor(&self) -> Option<(NodeId, Incarnation)> {
        let record = self.records.get(self.successors().next()?)?;
        Some((record.node, record.incarnation))
    }

    fn new_round(&self, fx: &Effects, width: usize) -> Round {
        let probed = self.successors().take(width.min(PROBED_MAX)).collect();
        Round { width, probed, vouched: BTreeSet::new(), began: fx.now, attempts: 0 }
    }

    /// Takes the next step of a round: ends the roll call if the successor has answered, probes
    /// again if attempts remain, and otherwise declares the silent members failed.
    fn continue_round(&mut self, fx: &mut Effects, mut round: Round) {
        let has_answered = |node: &NodeId| {
            round.vouched.contains(node)
                || self.peers.get(node).is_some_and(|peer| {
                    let is_live_neighbour =
                        peer.link == Some(LinkState::Alive) && peer.has_table == Some(true);
                    is_live_neighbour || peer.heard_at >= Some(round.began)
                })
        };
        // Stop at the first member that answers, because it is responsible for those after it.
        let silent: Vec<NodeId> =
            round.probed.iter().copied().take_while(|node| !has_answered(node)).collect();

        // The round is obsolete if the successor is not among the probed members, because a member
        // has since joined or overridden its verdict.
        let is_obsolete = self.successors().next().is_none_or(|it| !round.probed.contains(&it));
        if silent.is_empty() || is_obsolete {
            // A wider round starts only after the successor has failed to answer.
            let was_silent = round.width > 1;
            return self.end_roll_call(fx, was_silent);
        }

        if round.attempts < fx.config.timing.probes {
            silent.iter().for_each(|node| self.probe(fx, *node, round.attempts));
            round.attempts += 1;
            // A handshake, a key exchange and the probe take up to three RTTs. A retry within that
            // time would repeat them all. Later ones are spread further apart on slow paths too.
            let rtt = fx.sessions.overall_rtt().smoothed().unwrap_or_default();
            let wait = if round.attempts == 1 { rtt * 3 } else { rtt / 3 };
            self.roll_call.next = fx.now + fx.config.timing.probe_interval + wait;
            self.roll_call.round = Some(round);
            return;
        }

        // Without a live neighbour, this node may be the one that is cut off, so the verdicts below
        // are suspect.
        self.has_isolated_verdicts |=
            self.peers.values().all(|it| it.link != Some(LinkState::Alive));
        if round.width == 1 {
            self.roll_call.last_silent = self.first_successor().map(|silent| (silent, fx.now));
        }
        silent.iter().for_each(|node| self.declare_failed(fx, *node, Evidence::Weak));

        if silent.len() < round.probed.len() {
            // The successor was silent, but a later member answered.
            let was_silent = true;
            return self.end_roll_call(fx, was_silent);
        }

        // No probed member answered, so the rest of the round's width is declared failed without a
        // probe. That is unsafe if some nodes keep no table: the verdict might not reach a live
        // member behind them, which then could not override it.
        let unprobed = if self.records.has_border() { 0 } else { round.width - silent.len() };
        for node in self.successors().take(unprobed).collect::<Vec<_>>() {
            self.declare_failed(fx, node, Evidence::Weak);
        }

        let next = self.new_round(fx, round.width.saturating_mul(PROBED_MAX));
        self.continue_round(fx, next);
    }

    /// Probes a member by requesting its fingerprint.
    fn probe(&self, fx: &mut Effects, node: NodeId, attempt: u32) {
        let Some(&Record { addr: Some(addr), .. }) = self.records.get(node) else { return };
        let target = PeerAddr { node, addr };
        let is_request = true;
        let (kind, body) = self.fingerprint(fx, node, is_request).encode();
        fx.send_to(target, &Frame::Extension { kind, body: &body });
        // Also probe through a neighbour, but only if all nodes keep a table. The neighbour's vouch
        // shows that the node is running, not that it still keeps a table. If it has restarted
        // without one, vouches would keep the record of its earlier run alive.
        if attempt >= DIRECT_PROBES && !self.records.has_border() {
            let alive = self.peers.iter().filter(|(_, peer)| peer.link == Some(LinkState::Alive));
            if let Some((helper, _)) = alive.cycle().nth(attempt as usize) {
                fx.send(*helper, &Frame::ProbeFor { target });
            }
        }
    }

    /// Handles a neighbour's report that it has just heard from a member.
    pub(crate) fn on_vouch(&mut self, node: NodeId) {
        if let Some(round) = self.roll_call.round.as_mut().filter(|it| it.probed.contains(&node)) {
            round.vouched.insert(node);
        }
    }

    /// Schedules the next roll call. `was_silent` says that the successor did not answer this one.
    fn end_roll_call(&mut self, fx: &mut Effects, was_silent: bool) {
        let interval = if was_silent { INTERVAL_AFTER_SILENCE } else { INTERVAL };
        let wait = timers::between(&mut fx.rng, interval * 3 / 4, interval * 5 / 4);
        self.roll_call.next = fx.now + wait;
        if self.roll_call.is_requested {
            self.request_roll_call(fx);
        }
    }
}
