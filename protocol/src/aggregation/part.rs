//! One node's state in one aggregation.
//!
//! A node sends half of its mass to a partner and retransmits until it gets a reply. The partner
//! counts each half once and caches its reply, so lost or duplicated datagrams do not change the
//! total. With push-pull the reply is half of the partner's mass, which leaves both with the mean;
//! with push-sum it is empty.
//!
//! - A half that arrives within four rounds is counted.
//! - A half that arrives later, or finds the reply cache full, is returned in the reply.
//! - A half without a reply after eight rounds ([`TRIES`] attempts) is reclaimed by its sender.
//!
//! A node that dies therefore takes only its own mass with it. A half counts twice only if the
//! replies to some thirty attempts are all lost.
//!
//! For the minimum and maximum, mass is not split: both sides keep the more extreme value.

use std::collections::BTreeMap;
use std::time::Duration;

use super::Others;
use crate::datagram::frame::{Frame, Share, Step};
use crate::effects::Effects;
use crate::ids::{NodeId, Origin};
use crate::report::{Aggregate, AggregationId, AggregationInfo, AggregationTask, Mass, Mixing};
use crate::time::Monotonic;
use crate::time::timers::between;

/// How often a partner is asked for an answer within [`AggregationTask::answered_within`].
const TRIES: u32 = 64;
/// For so many rounds a node remembers the halves that it took in: for longer than anybody asks.
/// There is room for one of each possible partner in each of them.
const REMEMBERED: u32 = 16;
/// How long the result is kept once nobody asks for an answer any more.
const KEPT_FOR: Duration = Duration::from_secs(10);

/// The mass that one node has in one aggregation, and where it is with it.
#[derive(Debug)]
pub(super) struct Part {
    id: AggregationId,
    pub(super) task: AggregationTask,
    holds: Mass,
    /// With push-sum: halves of this round, which count from the next one on.
    came: Mass,
    /// The present round, and when it began. Once all are over, their number.
    round: u32,
    began: Monotonic,
    /// After how many it is over here.
    rounds: u32,
    /// When it is forgotten: not before it is over everywhere, or another node might begin it here
    /// anew.
    kept_until: Monotonic,
    /// When this node calls a partner, if it did not yet in this round.
    calls_at: Option<Monotonic>,
    /// Its mass when each round began.
    held: Vec<Mass>,
    /// Halves that were not answered yet, by the round in which they were given.
    given: BTreeMap<u32, Given>,
    /// Halves that came in lately, by sender and round, with the answers.
    taken: BTreeMap<(Origin, u32), Mass>,
    taken_max: usize,
}

/// A half on its way.
#[derive(Debug)]
struct Given {
    to: NodeId,
    half: Mass,
    tries: u32,
    again_at: Monotonic,
}

/// Two masses as one.
fn together(aggregate: Aggregate, a: Mass, b: Mass) -> Mass {
    let first = match aggregate {
        Aggregate::Average | Aggregate::Sum | Aggregate::Count => {
            return Mass { value: a.value + b.value, weight: a.weight + b.weight };
        }
        // No mass has no value.
        Aggregate::Min => b.weight == 0.0 || a.weight > 0.0 && a.value <= b.value,
        Aggregate::Max => b.weight == 0.0 || a.weight > 0.0 && a.value >= b.value,
    };
    if first { a } else { b }
}

impl Part {
    /// Begins in this round with the node's value.
    pub(super) fn new(
        fx: &mut Effects,
        (id, task): (AggregationId, AggregationTask),
        value: f64,
        round: u32,
    ) -> Self {
        let holds = task.aggregate.mass(value, id.starter == fx.me());
        let mut part = Self {
            id,
            task,
            holds,
            came: Mass::default(),
            round,
            began: fx.now,
            rounds: task.rounds,
            kept_until: fx.now
                + task.round() * task.rounds.saturating_sub(round)
                + task.answered_within()
                + KEPT_FOR,
            calls_at: None,
            // As if it had been there from the start: nobody took any of it.
            held: vec![holds; round as usize],
            given: BTreeMap::new(),
            taken: BTreeMap::new(),
            taken_max: (fx.config.limits.neighbours_max + fx.config.directory.len())
                .saturating_mul(REMEMBERED as usize),
        };
        part.begin(fx, round, fx.now);
        part
    }

    fn is_over(&self) -> bool {
        self.round >= self.rounds
    }

    /// A round begins, or the time after the last one.
    fn begin(&mut self, fx: &mut Effects, round: u32, at: Monotonic) {
        let came = std::mem::take(&mut self.came);
        self.holds = together(self.task.aggregate, self.holds, came);
        self.held.resize(round as usize + 1, self.holds);
        (self.round, self.began) = (round, at);
        self.taken.retain(|(_, given_in), _| *given_in + REMEMBERED > round);
        let wait = match self.task.mixing {
            Mixing::PushPull => between(&mut fx.rng, Duration::ZERO, self.task.round()),
            Mixing::PushSum => Duration::ZERO,
        };
        self.calls_at = (!self.is_over()).then(|| at + wait);
    }

    /// Begins the rounds whose time has come.
    fn keep_up(&mut self, fx: &mut Effects) {
        while !self.is_over() && self.began + self.task.round() <= fx.now {
            self.begin(fx, self.round + 1, self.began + self.task.round());
        }
    }

    /// Calls nobody any more. It still answers.
    pub(super) fn end(&mut self) {
        self.rounds = self.rounds.min(self.round);
        self.calls_at = None;
        self.holds = together(self.task.aggregate, self.holds, std::mem::take(&mut self.came));
    }

    /// Adds mass to what this node holds. False if the sum would be no number: somebody cheats.
    fn add(&mut self, mass: Mass) -> bool {
        let is_counted_later = self.task.mixing == Mixing::PushSum && !self.is_over();
        let to = if is_counted_later { &mut self.came } else { &mut self.holds };
        let sum = together(self.task.aggregate, *to, mass);
        if sum.is_sound() {
            *to = sum;
        }
        sum.is_sound()
    }

    /// Takes half of what this node holds out, to give it away.
    fn halve(&mut self) -> Mass {
        let Mass { value, weight } = self.holds;
        if !matches!(self.task.aggregate, Aggregate::Min | Aggregate::Max) {
            self.holds = Mass { value: value / 2.0, weight: weight / 2.0 };
        }
        self.holds
    }

    /// A frame of this aggregation without mass.
    pub(super) fn share(&self, step: Step) -> Share {
        let (id, task, round) = (self.id, self.task, self.round);
        Share { id, task, round, step, given_in: 0, mass: Mass::default() }
    }

    pub(super) fn on_share(&mut self, fx: &mut Effects, from: Origin, share: &Share) {
        self.keep_up(fx);
        // The node that is ahead sets the pace, so that all are in one round.
        if share.round > self.round && !self.is_over() {
            self.begin(fx, share.round, fx.now);
        }
        match share.step {
            Step::Start => {}
            Step::Half => {
                let (given_in, mass) = (share.given_in, self.take_in(fx.now, from, share));
                let answer = Share { given_in, mass, ..self.share(Step::Answer) };
                fx.send(from.node, &Frame::Share(answer));
            }
            Step::Answer => {
                let is_from = |given: &Given| given.to == from.node;
                if self.given.get(&share.given_in).is_some_and(is_from) && self.add(share.mass) {
                    self.given.remove(&share.given_in);
                }
            }
        }
    }

    /// Takes in a half, if it did not before. Gives the mass that answers it.
    fn take_in(&mut self, now: Monotonic, from: Origin, share: &Share) -> Mass {
        if let Some(answer) = self.taken.get(&(from, share.given_in)) {
            return *answer;
        }
        let rounds_since = self.round.saturating_sub(share.given_in);
        let age = now.since(self.began) + self.task.round() * rounds_since;
        // Its sender goes on asking for as long again, and will hear that it counts.
        if age > self.task.answered_within() / 2 || self.taken.len() >= self.taken_max {
            return share.mass;
        }
        let answers = self.task.mixing == Mixing::PushPull;
        let answer = if answers { self.halve() } else { Mass::default() };
        if !self.add(share.mass) {
            self.add(answer);
            return share.mass;
        }
        self.taken.insert((from, share.given_in), answer);
        answer
    }

    /// Does what is due.
    pub(super) fn tick(&mut self, fx: &mut Effects, others: &dyn Others) {
        self.keep_up(fx);
        if self.calls_at.take_if(|at| *at <= fx.now).is_some()
            && let Some(to) = others.draw(&mut fx.rng)
        {
            let given = Given { to, half: self.halve(), tries: 0, again_at: fx.now };
            self.given.insert(self.round, given);
        }
        let interval = self.task.answered_within() / TRIES;
        let (mut back, half) = (Vec::new(), self.share(Step::Half));
        self.given.retain(|given_in, given| {
            if given.again_at > fx.now {
                return true;
            }
            if given.tries == TRIES {
                back.push(given.half);
                return false;
            }
            given.tries += 1;
            given.again_at = fx.now + interval;
            let half = Share { given_in: *given_in, mass: given.half, ..half };
            fx.send(given.to, &Frame::Share(half));
            true
        });
        for half in back {
            self.add(half);
        }
    }

    /// When something is due next.
    pub(super) fn due(&self) -> Monotonic {
        let ends = if self.is_over() { self.kept_until } else { self.began + self.task.round() };
        let again = self.given.values().map(|given| given.again_at);
        again.chain(self.calls_at).fold(ends, Monotonic::min)
    }

    pub(super) fn is_forgotten(&self, now: Monotonic) -> bool {
        self.is_over() && self.kept_until <= now
    }

    pub(super) fn progress(&self) -> AggregationInfo {
        AggregationInfo {
            held: self.held.clone(),
            holds: together(self.task.aggregate, self.holds, self.came),
            under_way: self.given.len() as u64,
        }
    }
}
