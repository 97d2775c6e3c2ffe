//! Finds failed members that had no surviving neighbour to report them.
//!
//! Each node is responsible for the members that follow it in order of number, up to the next one
//! that is alive. It probes its *successor* after every failure in the cluster, when the successor
//! changes, and once a minute. If that gets no answer, it declares the member failed and goes on
//! with eight times as many. Even a node that is cut off alone thus covers the whole table in a few
//! rounds. A member that not even a neighbour can probe, as behind NAT, overrides the verdict in
//! time.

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
/// The same if the successor did not answer, because a verdict and its override reach every node.
const INTERVAL_AFTER_SILENCE: Duration = Duration::from_secs(600);
/// The most members that one round probes, and the factor by which rounds grow.
const PROBED_MAX: usize = 8;
/// After this many probes, each further one is also made through a neighbour.
const DIRECT_PROBES: u32 = 2;

#[derive(Debug, Default)]
pub(super) struct RollCall {
    /// When the next roll call or probe is due.
    next: Monotonic,
    /// The first member after this node that is shown as alive.
    successor: Option<NodeId>,
    round: Option<Round>,
    /// Whether another roll call was requested during this one.
    is_requested: bool,
    /// The successor that last failed to answer, with its incarnation, and when.
    last_silent: Option<((NodeId, Incarnation), Monotonic)>,
}

#[derive(Debug)]
struct Round {
    /// How many members are declared failed if none of `probed` answers.
    width: usize,
    probed: Vec<NodeId>,
    /// Those of `probed` that a neighbour has heard from.
    vouched: BTreeSet<NodeId>,
    began: Monotonic,
    probes: u32,
}

impl MemberTable {
    /// Schedules a roll call. The delay lets a joining successor find neighbours that watch it.
    pub(super) fn request_roll_call(&mut self, fx: &Effects) {
        let roll_call = &mut self.roll_call;
        roll_call.is_requested = true;
        roll_call.next = roll_call.next.min(fx.now + fx.config.timing.suspect_after);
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

    pub(super) fn tick_roll_call(&mut self, fx: &mut Effects) {
        // A successor that overrode its verdict cannot be probed, and would fail every roll call.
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

    /// The members after this node that have no verdict yet.
    fn successors(&self) -> impl Iterator<Item = NodeId> {
        self.records.after(self.me).filter(|record| record.is_alive()).map(|record| record.node)
    }

    fn first_successor(&self) -> Option<(NodeId, Incarnation)> {
        let record = self.records.get(self.successors().next()?)?;
        Some((record.node, record.incarnation))
    }

    fn new_round(&self, fx: &Effects, width: usize) -> Round {
        let probed = self.successors().take(width.min(PROBED_MAX)).collect();
        Round { width, probed, vouched: BTreeSet::new(), began: fx.now, probes: 0 }
    }

    fn continue_round(&mut self, fx: &mut Effects, mut round: Round) {
        let has_answered = |node: &NodeId| {
            round.vouched.contains(node)
                || self.peers.get(node).is_some_and(|peer| {
                    let is_watched =
                        peer.link == Some(LinkState::Alive) && peer.has_table == Some(true);
                    is_watched || peer.heard_at >= Some(round.began)
                })
        };
        // Those after the first that answers are its responsibility.
        let silent: Vec<NodeId> =
            round.probed.iter().copied().take_while(|node| !has_answered(node)).collect();
        // If the first successor is another one now, it has joined or overridden its verdict.
        let is_obsolete = self.successors().next().is_none_or(|it| !round.probed.contains(&it));
        if silent.is_empty() || is_obsolete {
            return self.end_roll_call(fx, round.width > 1);
        }
        if round.probes < fx.config.timing.probes {
            silent.iter().for_each(|node| self.probe(fx, *node, round.probes));
            round.probes += 1;
            // A handshake, a key exchange and the probe take up to three RTTs.
            let rtt = fx.sessions.overall_rtt().smoothed().unwrap_or_default();
            self.roll_call.next = fx.now + fx.config.timing.probe_interval + rtt / 2;
            self.roll_call.round = Some(round);
            return;
        }
        self.has_lone_verdicts |= self.peers.values().all(|it| it.link != Some(LinkState::Alive));
        if round.width == 1 {
            self.roll_call.last_silent = self.first_successor().map(|silent| (silent, fx.now));
        }
        silent.iter().for_each(|node| self.declare_failed(fx, *node, Evidence::Weak));
        if silent.len() < round.probed.len() {
            return self.end_roll_call(fx, true);
        }
        // A verdict may not reach a member behind nodes without a table, so it must be probed.
        let unprobed = if self.records.has_border() { 0 } else { round.width - silent.len() };
        for node in self.successors().take(unprobed).collect::<Vec<_>>() {
            self.declare_failed(fx, node, Evidence::Weak);
        }
        let next = self.new_round(fx, round.width.saturating_mul(PROBED_MAX));
        self.continue_round(fx, next);
    }

    /// Asks a member for its fingerprint. Its record shows that it understands the frame.
    fn probe(&self, fx: &mut Effects, node: NodeId, attempt: u32) {
        let Some(&Record { addr: Some(addr), .. }) = self.records.get(node) else { return };
        let (target, (kind, body)) =
            (PeerAddr { node, addr }, self.fingerprint(fx, node, true).encode());
        fx.send_to(target, &Frame::Extension { kind, body: &body });
        // A vouch does not show that the member still keeps a table, so beside nodes without one,
        // its record could outlive its run.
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

    fn end_roll_call(&mut self, fx: &mut Effects, was_silent: bool) {
        let interval = if was_silent { INTERVAL_AFTER_SILENCE } else { INTERVAL };
        let wait = timers::between(&mut fx.rng, interval * 3 / 4, interval * 5 / 4);
        self.roll_call.next = fx.now + wait;
        if self.roll_call.is_requested {
            self.request_roll_call(fx);
        }
    }
}
