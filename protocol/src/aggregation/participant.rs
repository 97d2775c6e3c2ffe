//! One node's state in one aggregation.
//!
//! A node's *mass* is a value and a weight, whose ratio is its estimate of the result. The result
//! is right only if the total mass of all nodes stays constant.
//!
//! A node sends half of its mass to a partner and retransmits until it gets a reply. That portion
//! is called a *half*. The partner counts each half once and caches its reply, so lost or
//! duplicated datagrams do not change the total. With push-pull the reply is half of the partner's
//! mass, which leaves both with the mean; with push-sum it is empty.
//!
//! - A half that arrives within four rounds is counted.
//! - A half that arrives later, or finds the reply cache full, is returned in the reply.
//! - A half without a reply after eight rounds ([`ATTEMPTS_MAX`] attempts) is reclaimed by its
//!   sender.
//!
//! A node that dies therefore takes only its own mass with it. A half is counted twice only if the
//! partner accepts it and the sender also reclaims it. The partner accepts it only during the first
//! four of the eight rounds, so the replies to the remaining thirty or so would all have to be
//! lost.
//!
//! For the minimum and maximum, mass is not split: both sides keep the more extreme value.
//!
//! A half is identified by its sender and by `given_in`, the round in which it was first sent.

use std::collections::BTreeMap;
use std::time::Duration;

use super::AggregationPeers;
use crate::datagram::frame::{Frame, Share, Step};
use crate::effects::Effects;
use crate::ids::{NodeId, Origin};
use crate::report::{Aggregate, AggregationId, AggregationInfo, AggregationTask, Mass, Mixing};
use crate::time::Monotonic;
use crate::time::timers::between;

/// The number of times a half is sent within the reply timeout,
/// [`AggregationTask::answered_within`].
const ATTEMPTS_MAX: u32 = 64;
/// The number of rounds for which a reply is cached, which is longer than any sender retransmits.
const REPLY_CACHE_ROUNDS: u32 = 16;
/// How long the result is kept after the last retransmissions have ended.
const RESULT_RETENTION: Duration = Duration::from_secs(10);

/// One node's mass and progress in one aggregation.
#[derive(Debug)]
pub(super) struct Participant {
    id: AggregationId,
    pub(super) task: AggregationTask,
    mass: Mass,
    /// With push-sum, the halves received in this round. They are added when the next round begins.
    received: Mass,
    /// The current round. It equals `rounds` once the aggregation is over.
    round: u32,
    /// When the current round began.
    began: Monotonic,
    /// The number of rounds that this node runs, which [`Participant::end`] may reduce.
    rounds: u32,
    /// When this state expires. The aggregation must be over everywhere by then, or another node
    /// could restart it here.
    kept_until: Monotonic,
    /// When to send this round's half. `None` once it is sent.
    send_at: Option<Monotonic>,
    /// The mass at the start of each round.
    history: Vec<Mass>,
    /// Halves that await a reply, by the round in which they were sent.
    sent: BTreeMap<u32, SentHalf>,
    /// The reply cache: the replies to recent halves, by sender and round.
    replies: BTreeMap<(Origin, u32), Mass>,
    /// The capacity of the reply cache: one reply per possible partner and cached round.
    replies_max: usize,
}

/// A half that awaits a reply.
#[derive(Debug)]
struct SentHalf {
    to: NodeId,
    half: Mass,
    tries: u32,
    retry_at: Monotonic,
}

/// Combines two masses: adds them, or keeps the more extreme one for a minimum or maximum.
fn combine(aggregate: Aggregate, a: Mass, b: Mass) -> Mass {
    let keeps_a = match aggregate {
        Aggregate::Average | Aggregate::Sum | Aggregate::Count => {
            return Mass { value: a.value + b.value, weight: a.weight + b.weight };
        }
        // A mass with zero weight has no value.
        Aggregate::Min => b.weight == 0.0 || (a.weight > 0.0 && a.value <= b.value),
        Aggregate::Max => b.weight == 0.0 || (a.weight > 0.0 && a.value >= b.value),
    };
    if keeps_a { a } else { b }
}

impl Participant {
    /// Joins the aggregation at `round` with the node's value.
    pub(super) fn new(
        fx: &mut Effects,
        id: AggregationId,
        task: AggregationTask,
        value: f64,
        round: u32,
    ) -> Self {
        let mass = task.aggregate.mass(value, id.starter == fx.me());
        let mut participant = Self {
            id,
            task,
            mass,
            received: Mass::default(),
            round,
            began: fx.now,
            rounds: task.rounds,
            kept_until: fx.now
                + task.round() * task.rounds.saturating_sub(round)
                + task.answered_within()
                + RESULT_RETENTION,
            send_at: None,
            // A late joiner exchanged nothing in earlier rounds, so it held its initial mass.
            history: vec![mass; round as usize],
            sent: BTreeMap::new(),
            replies: BTreeMap::new(),
            replies_max: (fx.config.limits.neighbours_max + fx.config.directory.len())
                .saturating_mul(REPLY_CACHE_ROUNDS as usize),
        };
        participant.begin(fx, round, fx.now);
        participant
    }

    fn is_over(&self) -> bool {
        self.round >= self.rounds
    }

    /// Begins a round, or the final state if `round` is past the last one.
    fn begin(&mut self, fx: &mut Effects, round: u32, began: Monotonic) {
        let received = std::mem::take(&mut self.received);
        self.mass = combine(self.task.aggregate, self.mass, received);
        self.history.resize(round as usize + 1, self.mass);
        self.round = round;
        self.began = began;
        self.replies.retain(|(_, given_in), _| *given_in + REPLY_CACHE_ROUNDS > round);
        // Push-pull sends at a random time within the round, and push-sum at its start.
        let wait = match self.task.mixing {
            Mixing::PushPull => between(&mut fx.rng, Duration::ZERO, self.task.round()),
            Mixing::PushSum => Duration::ZERO,
        };
        self.send_at = (!self.is_over()).then(|| began + wait);
    }

    /// Begins every round that is due.
    fn advance_rounds(&mut self, fx: &mut Effects) {
        while !self.is_over() && self.began + self.task.round() <= fx.now {
            self.begin(fx, self.round + 1, self.began + self.task.round());
        }
    }

    /// Stops initiating exchanges. The node still replies to other nodes.
    pub(super) fn end(&mut self) {
        self.rounds = self.rounds.min(self.round);
        self.send_at = None;
        self.mass = combine(self.task.aggregate, self.mass, std::mem::take(&mut self.received));
    }

    /// Adds to this node's mass. Returns false and adds nothing if the sum would be invalid, which
    /// only a dishonest peer can cause.
    fn add(&mut self, mass: Mass) -> bool {
        let is_counted_later = self.task.mixing == Mixing::PushSum && !self.is_over();
        let total = if is_counted_later { &mut self.received } else { &mut self.mass };
        let sum = combine(self.task.aggregate, *total, mass);
        if sum.is_valid() {
            *total = sum;
        }
        sum.is_valid()
    }

    /// Halves this node's mass, and returns the other half for a partner. For a minimum or maximum,
    /// the mass stays whole and a copy is returned.
    fn halve(&mut self) -> Mass {
        let Mass { value, weight } = self.mass;
        if !matches!(self.task.aggregate, Aggregate::Min | Aggregate::Max) {
            self.mass = Mass { value: value / 2.0, weight: weight / 2.0 };
        }
        self.mass
    }

    /// Returns a frame of this aggregation that carries no mass.
    pub(super) fn share(&self, step: Step) -> Share {
        let id = self.id;
        let task = self.task;
        let round = self.round;
        Share { id, task, round, step, given_in: 0, mass: Mass::default() }
    }

    /// Handles a frame of this aggregation: replies to a half, or adds the mass of a reply.
    pub(super) fn on_share(&mut self, fx: &mut Effects, from: Origin, share: &Share) {
        self.advance_rounds(fx);
        // Catch up with a node that is ahead, so that all nodes are in the same round.
        if share.round > self.round && !self.is_over() {
            self.begin(fx, share.round, fx.now);
        }

        match share.step {
            Step::Start => {}
            Step::Half => {
                let given_in = share.given_in;
                let mass = self.on_half(fx.now, from, share);
                let answer = Share { given_in, mass, ..self.share(Step::Answer) };
                fx.send(from.node, &Frame::Share(answer));
            }
            Step::Answer => {
                let is_awaited =
                    self.sent.get(&share.given_in).is_some_and(|sent| sent.to == from.node);
                if is_awaited && self.add(share.mass) {
                    self.sent.remove(&share.given_in);
                }
            }
        }
    }

    /// Counts a half unless it is a duplicate, and returns the mass for the reply.
    fn on_half(&mut self, now: Monotonic, from: Origin, share: &Share) -> Mass {
        if let Some(answer) = self.replies.get(&(from, share.given_in)) {
            return *answer;
        }

        let rounds_since = self.round.saturating_sub(share.given_in);
        let age = now.since(self.began) + self.task.round() * rounds_since;
        // Accept the mass only in the first half of the retransmission period, which leaves the
        // rest for a reply to get through. Otherwise return it to the sender.
        if age > self.task.answered_within() / 2 || self.replies.len() >= self.replies_max {
            return share.mass;
        }

        let is_push_pull = self.task.mixing == Mixing::PushPull;
        let answer = if is_push_pull { self.halve() } else { Mass::default() };
        if !self.add(share.mass) {
            // Undo the exchange: take back this node's half, and return the sender's.
            self.add(answer);
            return share.mass;
        }

        self.replies.insert((from, share.given_in), answer);
        answer
    }

    /// Advances the round, sends this round's half, and retransmits or reclaims unanswered halves.
    pub(super) fn tick(&mut self, fx: &mut Effects, peers: &dyn AggregationPeers) {
        self.advance_rounds(fx);

        if self.send_at.take_if(|at| *at <= fx.now).is_some()
            && let Some(to) = peers.draw(&mut fx.rng)
        {
            let sent = SentHalf { to, half: self.halve(), tries: 0, retry_at: fx.now };
            self.sent.insert(self.round, sent);
        }

        let interval = self.task.answered_within() / ATTEMPTS_MAX;
        let template = self.share(Step::Half);
        let mut reclaimed = Vec::new();
        self.sent.retain(|given_in, sent| {
            if sent.retry_at > fx.now {
                return true;
            }
            if sent.tries == ATTEMPTS_MAX {
                reclaimed.push(sent.half);
                return false;
            }
            sent.tries += 1;
            sent.retry_at = fx.now + interval;
            let half = Share { given_in: *given_in, mass: sent.half, ..template };
            fx.send(sent.to, &Frame::Share(half));
            true
        });

        for half in reclaimed {
            self.add(half);
        }
    }

    /// The next deadline.
    pub(super) fn due(&self) -> Monotonic {
        let ends = if self.is_over() { self.kept_until } else { self.began + self.task.round() };
        let retries = self.sent.values().map(|sent| sent.retry_at);
        retries.chain(self.send_at).fold(ends, Monotonic::min)
    }

    pub(super) fn is_expired(&self, now: Monotonic) -> bool {
        self.is_over() && self.kept_until <= now
    }

    pub(super) fn progress(&self) -> AggregationInfo {
        AggregationInfo {
            held: self.history.clone(),
            holds: combine(self.task.aggregate, self.mass, self.received),
            under_way: self.sent.len() as u64,
        }
    }
}
