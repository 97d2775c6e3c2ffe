//! Decides whether the node has caught up. Probes, followers, retained values and the member table
//! all use this one answer.
//!
//! **Being caught up is inherited.** A node that starts, was cut off or was suspended tells its
//! peers that it is catching up, and those that have caught up answer. Such a neighbour is a
//! *voucher*. The node has caught up once it has compared its ids, values and members with a
//! voucher after that answer, and has fetched all that it lacked.
//!
//! A group without a voucher may be a new cluster, or a few fresh nodes that have found each other
//! first. Each node matches all its neighbours once, because any of them may be a running member
//! that was cut off, and waits for as long as running members would need to find it. That wait
//! begins again whenever a node of the group *has a lead*: it hears from a node that has caught up,
//! or is still fetching the messages, values or members that its neighbours had.

use std::collections::BTreeMap;
use std::time::Duration;

use super::Broadcast;
use crate::broadcast::ledger::Slot;
use crate::datagram::extension::{CatchingUp, CaughtUp, Extension, HEADS};
use crate::datagram::frame::{Frame, Summary};
use crate::effects::Effects;
use crate::ids::NodeId;
use crate::ids::link::{Link, LinkChange, LinkState};
use crate::time::Monotonic;

/// Subscriptions wait for the node's history at most this long, to yield it in stamp order.
const HISTORY_WAIT_MAX: Duration = Duration::from_secs(5);
/// A node's own fetching is a lead for at most this long, so that one host behind a broken path
/// cannot hold a whole cluster back.
const FETCHING_LEAD_MAX: Duration = Duration::from_secs(60);
/// A fresh neighbour introduces itself within this time. One that is still no member after it has a
/// table to fetch. That tables differ would be no such sign: they do whenever nodes keep joining.
const INTRODUCTION_TIME: Duration = Duration::from_secs(2);
/// A lead that is this much newer than the last is passed on without waiting for a heartbeat.
const LEAD_STEP: Duration = Duration::from_secs(2);

#[derive(Debug, Default)]
pub(crate) struct CatchUp {
    state: State,
    /// Whether the node has ever had a voucher or been caught up, and so knows the highest stamp.
    pub(crate) knows_stamps: bool,
    /// When the node first began to catch up.
    first_began: Option<Monotonic>,
    /// The store's index when it had first caught up with a neighbour.
    history_end: Option<u64>,
}

#[derive(Debug, Default)]
enum State {
    #[default]
    CutOff,
    /// The node names no other, but running members may name it, and find it by this time.
    Unpolled(Monotonic),
    /// The node is the whole cluster.
    Alone,
    CatchingUp(Box<Attempt>),
    CaughtUp,
}

#[derive(Debug, Default)]
struct Attempt {
    /// Answers echo this time, so one that predates the attempt does not count.
    began: Monotonic,
    /// The latest lead of any node of the group, and the latest that was passed on at once.
    lead_at: Option<Monotonic>,
    announced: Option<Monotonic>,
    /// When the wait for running members ends, unless it has.
    waits_until: Option<Monotonic>,
    /// Whether the node has been the whole cluster, so that its wait counts from its start.
    was_alone: bool,
    neighbours: BTreeMap<NodeId, Neighbour>,
}

#[derive(Debug, Default)]
struct Neighbour {
    /// When its own attempt began, if it waits for an answer.
    asked: Option<Monotonic>,
    /// If it is a voucher, the version of its heads when it said so.
    vouched: Option<u64>,
    /// Only a comparison from this time on counts.
    since: Monotonic,
    is_compared: bool,
    /// When it was first heard, until the node has once had all that it had.
    unmatched_since: Option<Monotonic>,
}

/// What the other layers know about the node's place in the cluster.
pub(crate) struct Surroundings<'a> {
    /// Whether there are, or may be, members that the node cannot reach.
    pub(crate) is_cut_off: bool,
    /// Whether it has no neighbour, not even a dead one.
    pub(crate) is_alone: bool,
    /// Whether the whole network has just been launched together.
    pub(crate) is_launching: bool,
    /// How long running members may need to find it.
    pub(crate) discovery_time: Duration,
    /// When they will have polled it since its start, if it is their seed.
    pub(crate) polled_by: Monotonic,
    /// Whether it has had all the members that a neighbour knew at some time.
    pub(crate) has_members_of: &'a dyn Fn(NodeId, Monotonic) -> bool,
    /// Whether its member table lacks a neighbour that keeps one too.
    pub(crate) lacks_member: &'a dyn Fn(NodeId) -> bool,
}

impl CatchUp {
    pub(crate) fn is_done(&self) -> bool {
        matches!(self.state, State::Alone | State::CaughtUp)
    }

    /// Returns whether the node has caught up with a neighbour.
    pub(crate) fn is_linked_and_done(&self) -> bool {
        matches!(self.state, State::CaughtUp)
    }

    pub(super) fn deadline(&self, now: Monotonic) -> Option<Monotonic> {
        let until = match &self.state {
            State::Unpolled(until) => Some(*until),
            State::CatchingUp(attempt) => attempt.waits_until,
            _ => None,
        };
        until.filter(|until| now < *until)
    }

    /// Starts over, because the node may have missed anything.
    pub(crate) fn restart(&mut self) {
        self.state = State::CutOff;
    }

    /// Returns whether a repaired message was fetched while the node first caught up.
    pub(crate) fn is_history(&self, slot: Slot) -> bool {
        self.history_end.is_none_or(|end| slot.0 < end)
    }

    /// Handles a message that has not arrived, but no longer counts as missing. A listing in
    /// progress may already have passed it, so a new one is needed.
    pub(super) fn compare_again(&mut self, now: Monotonic) {
        if let State::CatchingUp(attempt) = &mut self.state {
            attempt
                .neighbours
                .values_mut()
                .for_each(|it| (it.since, it.is_compared) = (now, false));
        }
    }

    /// Tells a peer that the node is catching up, if it is.
    pub(crate) fn ask(&self, fx: &mut Effects, to: NodeId) {
        if let State::CatchingUp(attempt) = &self.state {
            attempt.ask(fx, to);
        }
    }
}

impl Attempt {
    fn ask(&self, fx: &mut Effects, to: NodeId) {
        let lead_age_ms = self.lead_at.map(|at| fx.now.since(at).as_millis() as u64);
        if fx.supports_or_probes(to, HEADS) {
            send(fx, to, &Extension::CatchingUp(CatchingUp { began: self.began, lead_age_ms }));
        }
    }

    fn neighbour(&mut self, now: Monotonic, node: NodeId) -> &mut Neighbour {
        self.neighbours
            .entry(node)
            .or_insert(Neighbour { since: self.began, ..Neighbour::new(now) })
    }
}

impl Neighbour {
    fn new(now: Monotonic) -> Self {
        Self { since: now, unmatched_since: Some(now), ..Self::default() }
    }
}

fn send(fx: &mut Effects, to: NodeId, extension: &Extension) {
    let (kind, body) = extension.encode();
    fx.send(to, &Frame::Extension { kind, body: &body });
}

impl Broadcast {
    /// Advances the catch-up. Call this after each flush of broadcast. Returns the neighbours for
    /// which the node has just vouched, which need its summaries.
    pub(crate) fn update_catch_up(
        &mut self,
        fx: &mut Effects,
        it: &Surroundings<'_>,
    ) -> Vec<NodeId> {
        let mut vouched_for = Vec::new();
        self.catch_up.state = match std::mem::take(&mut self.catch_up.state) {
            _ if it.is_cut_off => State::CutOff,
            _ if it.is_alone && fx.now < it.polled_by && self.catch_up.history_end.is_none() => {
                State::Unpolled(it.polled_by)
            }
            _ if it.is_alone => State::Alone,
            state @ (State::Unpolled(_) | State::Alone) if self.links.alive().next().is_none() => {
                state
            }
            _ if self.links.alive().next().is_none() => State::CutOff,
            // There is nothing to fetch, or no way to fetch it.
            _ if it.is_launching || !fx.config.spreading.repair => State::CaughtUp,
            State::CaughtUp => State::CaughtUp,
            before @ (State::CutOff | State::Unpolled(_) | State::Alone) => {
                let was_alone = !matches!(before, State::CutOff);
                let attempt = Attempt { began: fx.now, was_alone, ..Attempt::default() };
                self.links.alive().for_each(|link| attempt.ask(fx, link.node));
                self.catch_up.first_began.get_or_insert(fx.now);
                State::CatchingUp(Box::new(attempt))
            }
            State::CatchingUp(mut attempt) => match self.advance(fx, &mut attempt, it) {
                false => State::CatchingUp(attempt),
                true => {
                    let asked =
                        attempt.neighbours.iter().filter_map(|(to, it)| Some((*to, it.asked?)));
                    for (to, began) in asked {
                        self.vouch(fx, to, began);
                        vouched_for.push(to);
                    }
                    State::CaughtUp
                }
            },
        };
        self.update_sparing(&fx.config);
        self.catch_up.knows_stamps |= self.catch_up.is_done();
        if self.catch_up.is_linked_and_done() {
            self.catch_up.history_end.get_or_insert(self.store.messages.end);
        }
        vouched_for
    }

    /// Updates the attempt's leads, and returns whether it has succeeded.
    fn advance(&self, fx: &mut Effects, attempt: &mut Attempt, it: &Surroundings<'_>) -> bool {
        let (now, heads, is_fetching) = (fx.now, &self.anti_entropy.heads, self.is_fetching());
        let (mut has_matched, mut has_voucher) = (false, false);
        for (node, neighbour) in &mut attempt.neighbours {
            let matches = !is_fetching
                && neighbour.is_compared
                && heads.is_settled(*node, neighbour.vouched)
                && (it.has_members_of)(*node, neighbour.since);
            if matches && neighbour.vouched.is_some() {
                return true;
            }
            neighbour.unmatched_since.take_if(|_| matches);
            has_matched |= matches;
            has_voucher |= neighbour.vouched.is_some();
        }
        let is_new = |link: Link| {
            attempt.neighbours.get(&link.node).is_none_or(|it| it.unmatched_since.is_some())
        };
        let is_first_fetch =
            now.since(attempt.began) < FETCHING_LEAD_MAX && self.links.alive().any(is_new);
        let unmatched = || {
            attempt.neighbours.iter().filter_map(|(node, it)| Some((*node, it.unmatched_since?)))
        };
        let awaits_match = is_first_fetch && unmatched().next().is_some();
        let is_fetching_members = unmatched()
            .any(|(node, at)| now.since(at) >= INTRODUCTION_TIME && (it.lacks_member)(node));
        if has_voucher || (is_first_fetch && (is_fetching || is_fetching_members)) {
            attempt.lead_at = Some(now);
        }
        if attempt.lead_at > attempt.announced.map(|at| at + LEAD_STEP) {
            attempt.announced = attempt.lead_at;
            self.links.alive().for_each(|link| attempt.ask(fx, link.node));
        }
        let until =
            if attempt.was_alone { it.polled_by } else { attempt.began + it.discovery_time };
        let until = attempt.lead_at.map_or(until, |at| until.max(at + it.discovery_time));
        attempt.waits_until = (now < until).then_some(until);
        has_matched && !awaits_match && !has_voucher && attempt.waits_until.is_none()
    }

    fn is_fetching(&self) -> bool {
        self.recovery.repair.is_waiting() || self.missing() > 0
    }

    /// Returns whether subscriptions have to wait for the node's history.
    pub(crate) fn holds_subscriptions(&self, now: Monotonic) -> bool {
        self.catch_up.history_end.is_none()
            && self.catch_up.first_began.is_some_and(|began| now.since(began) < HISTORY_WAIT_MAX)
            && self.is_fetching()
    }

    /// Notices the loss of a live neighbour. Call this before `change` is applied.
    pub(super) fn check_isolation(&mut self, change: LinkChange) {
        let (LinkChange::Up(Link { node, .. }) | LinkChange::Down(node) | LinkChange::Gone(node)) =
            change;
        // The links are scanned only if a live one ends, or a hub would take quadratic time to start.
        let is_alive = matches!(change, LinkChange::Up(Link { state: LinkState::Alive, .. }));
        if is_alive || !self.is_live_neighbour(node) {
            return;
        }
        if self.links.alive().all(|link| link.node == node) {
            self.catch_up.restart();
        } else if let State::CatchingUp(attempt) = &mut self.catch_up.state {
            attempt.neighbours.remove(&node);
        }
    }

    fn is_live_neighbour(&self, node: NodeId) -> bool {
        self.links.to(node).is_some_and(|it| it.link.state == LinkState::Alive)
    }

    fn vouch(&self, fx: &mut Effects, to: NodeId, began: Monotonic) {
        let stamp = self.stamps.floor.max(self.stamps.extrapolate(fx.now));
        send(fx, to, &Extension::CaughtUp(CaughtUp { began, stamp, store: self.store.summary() }));
    }

    /// Handles a peer that is catching up. Returns whether it needs this node's summaries.
    pub(crate) fn on_catching_up(
        &mut self,
        fx: &mut Effects,
        from: NodeId,
        frame: CatchingUp,
    ) -> bool {
        let is_neighbour = self.is_live_neighbour(from);
        if !fx.is_relaying {
            // It supplies nothing, so it vouches for nobody.
            return false;
        }
        if self.catch_up.is_linked_and_done() {
            self.vouch(fx, from, frame.began);
            return is_neighbour;
        }
        if let State::CatchingUp(attempt) = &mut self.catch_up.state {
            // Without the time in transit, a lead could go back and forth for ever.
            let rtt = fx.sessions.likely_rtt(from).smoothed().unwrap_or_default();
            let lead_at = frame.lead_age_ms.map(|age| fx.now - Duration::from_millis(age) - rtt);
            attempt.lead_at = attempt.lead_at.max(lead_at);
            if is_neighbour {
                let neighbour = attempt.neighbour(fx.now, from);
                (neighbour.asked, neighbour.vouched) = (Some(frame.began), None);
            }
        }
        false
    }

    /// Handles the answer of a peer that has caught up.
    pub(super) fn on_caught_up(&mut self, fx: &mut Effects, from: NodeId, frame: CaughtUp) {
        let is_neighbour = self.is_live_neighbour(from);
        let State::CatchingUp(attempt) = &mut self.catch_up.state else { return };
        if frame.began != attempt.began {
            return;
        }
        (attempt.lead_at, self.catch_up.knows_stamps) = (Some(fx.now), true);
        self.stamps.observe(fx.now, frame.stamp);
        if is_neighbour {
            let (neighbour, vouched) = (attempt.neighbour(fx.now, from), Some(frame.store.version));
            if neighbour.vouched.is_none() {
                *neighbour = Neighbour { vouched, ..Neighbour::new(fx.now) };
            }
            if frame.store != Default::default() {
                self.on_extension(fx, from, &Extension::StoreSummary(frame.store));
            }
        }
    }

    /// Handles the end of a comparison of ids with `from` that began at `began`. A summary may be
    /// the whole comparison. Under a stream with loss no summary may ever match, so a whole listing
    /// counts too.
    pub(super) fn on_compared(
        &mut self,
        fx: &Effects,
        from: NodeId,
        summary: &Summary,
        began: Monotonic,
    ) {
        let is_complete = self.is_live_neighbour(from) && !self.anti_entropy.is_listing(from);
        if let (State::CatchingUp(attempt), true) = (&mut self.catch_up.state, is_complete) {
            // A summary leaves recent ids out, and at first these may be ones that the node missed.
            let neighbour = attempt.neighbour(fx.now, from);
            let is_settled = fx.now.since(neighbour.since) >= fx.config.timing.recent_window * 2;
            let mut unknown =
                summary.recent.iter().flat_map(|it| self.store.known().missing_in(*it));
            neighbour.is_compared |=
                began >= neighbour.since && (is_settled || unknown.next().is_none());
        }
    }
}
