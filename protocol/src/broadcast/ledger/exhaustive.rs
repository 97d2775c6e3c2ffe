//! Checks the ledger against an oracle that forgets nothing, for every short sequence of inputs.
//! `testing::forgetting` does the same for two nodes that exchange listings.

use std::collections::{HashSet, VecDeque};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;

use super::*;

const TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, Debug)]
enum Input {
    Copy(MessageId),
    /// A peer names an id whose message it has evicted.
    Named(MessageId),
    /// The oldest stored message expires.
    Evict,
    Timeout,
}

/// A rule that the model breaks on purpose.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Fault {
    RefusesWhenFull,
    ForgetsStoredSender,
}

/// A ledger, the store that drives it, and the oracle. Sets of ids are bits; see [`bit`].
#[derive(Clone, Default)]
struct Model {
    ledger: Ledger,
    limit: usize,
    fault: Option<Fault>,
    now: Monotonic,
    stored: VecDeque<MessageId>,
    existing: u128,
    delivered: u128,
    reported: u128,
    /// The highest stamp of any copy.
    latest: u64,
}

/// All senders have the same incarnation, so that the horizon covers as much as it can.
fn id(sender: u32, sequence: u64) -> MessageId {
    MessageId::new(sender, 1, sequence)
}

fn stamp(id: MessageId) -> u64 {
    id.sequence * 8 + u64::from(id.origin.node.0)
}

fn bit(id: MessageId) -> u128 {
    1 << stamp(id)
}

fn bits(first: u64, last: MessageId) -> u128 {
    (first..=last.sequence).map(|sequence| bit(MessageId { sequence, ..last })).sum()
}

fn ensure(condition: bool, violation: &'static str) -> Result<(), &'static str> {
    condition.then_some(()).ok_or(violation)
}

impl Model {
    fn apply(&mut self, input: Input) -> Result<(), &'static str> {
        match input {
            Input::Copy(id) => self.on_copy(id)?,
            Input::Named(id) => {
                self.existing |= bits(1, id);
                self.ledger.expect(self.now, &[IdRange::one(id)]);
            }
            Input::Evict => self.evict_down_to(self.stored.len().saturating_sub(1)),
            Input::Timeout => {
                self.now = self.now + TIMEOUT;
                self.ledger.tick(self.now, TIMEOUT, Duration::MAX, |_| None, |_| false);
            }
        }
        if self.fault == Some(Fault::ForgetsStoredSender) && !self.ledger.fits(self.limit) {
            let oldest = self.ledger.entries().min_by_key(|(_, entry)| entry.version).unwrap().0;
            self.ledger.forget(oldest);
        }
        self.ledger.make_room(self.limit, id(99, 1).origin);
        for gap in self.ledger.gaps.iter_mut().flat_map(|gaps| gaps.reports.drain(..)) {
            self.reported |= bits(gap.first.sequence, gap.last);
        }
        let ledger = &self.ledger;
        let is_kept = |id: &MessageId| {
            let listed = ledger.listed(*id, None).next().map(|range| range.first_id());
            ledger.find(*id) == Lookup::Held(Slot(stamp(*id))) && listed == Some(*id)
        };
        ensure(self.stored.iter().all(is_kept), "a message outlives its id")?;
        ensure(self.reported & !self.existing == 0, "a gap names an id that does not exist")?;
        let holes: usize = ledger.entries().map(|(_, entry)| entry.holes()).sum();
        ensure(holes == ledger.holes && ledger.fits(self.limit), "the capacity is exceeded")
    }

    fn on_copy(&mut self, id: MessageId) -> Result<(), &'static str> {
        let (is_fresh, ledger) = (stamp(id) > self.latest, &mut self.ledger);
        (self.existing, self.latest) = (self.existing | bits(1, id), self.latest.max(stamp(id)));
        let is_full = self.fault == Some(Fault::RefusesWhenFull) && ledger.len() >= self.limit;
        if ledger.find(id) == Lookup::Unknown {
            if ledger.is_behind_horizon(id.origin, stamp(id)) || is_full {
                ledger.refuse(self.now, id, stamp(id));
            } else {
                ensure(self.delivered & bit(id) == 0, "a message comes twice")?;
                ledger.insert(self.now, IdRange::one(id), Slot(stamp(id)), stamp(id));
                self.delivered |= bit(id);
                self.stored.push_back(id);
                self.evict_down_to(self.limit / 2);
            }
        }
        ensure(!is_fresh || self.delivered & bit(id) != 0, "a fresh id is refused")
    }

    fn evict_down_to(&mut self, len: usize) {
        for id in self.stored.drain(..self.stored.len().saturating_sub(len)) {
            self.ledger.evict(IdRange::one(id), Date::default());
        }
    }

    /// Checks what must hold from any state on.
    fn check_future(mut self) -> Result<(), &'static str> {
        self.apply(Input::Copy(id(7, 15)))?;
        self.apply(Input::Timeout)?;
        self.apply(Input::Timeout)?;
        ensure(self.existing == self.delivered | self.reported, "an id is lost without a gap")
    }

    /// Identifies the state. Of the versions, only the order matters.
    fn key(&self) -> u64 {
        let (ledger, mut hasher) = (&self.ledger, DefaultHasher::new());
        let mut entries: Vec<_> = ledger.entries().collect();
        entries.sort_by_key(|(_, entry)| entry.version);
        for (origin, it) in entries {
            (origin, it.known.ranges(), it.highest, it.given_up, it.horizon).hash(&mut hasher);
        }
        let timers = ledger.gaps.iter().flat_map(|gaps| &gaps.timers);
        timers.for_each(|timer| (timer.origin, timer.up_to).hash(&mut hasher));
        let horizon = ledger.horizon().map(|it| (it.stamp, it.incarnations.ranges()));
        (horizon, ledger.listed(id(0, 0), None).count(), &self.stored).hash(&mut hasher);
        (self.existing, self.delivered, self.reported, self.latest).hash(&mut hasher);
        hasher.finish()
    }
}

/// Tries every sequence of up to `depth` inputs about these senders and sequence numbers. Returns
/// the first violation with the inputs that cause it.
fn explore(
    (senders, sequences): (u32, &[u64]),
    limit: usize,
    depth: usize,
    fault: Option<Fault>,
) -> Result<(), (&'static str, Vec<Input>)> {
    let ids = (1..=senders).flat_map(|sender| sequences.iter().map(move |it| id(sender, *it)));
    let inputs = ids.flat_map(|id| [Input::Copy(id), Input::Named(id)]);
    let inputs: Vec<Input> = inputs.chain([Input::Evict, Input::Timeout]).collect();
    let mut queue = VecDeque::from([(Model { limit, fault, ..Model::default() }, Vec::new())]);
    let mut seen = HashSet::new();
    while let Some((model, before)) = queue.pop_front() {
        for input in &inputs {
            let (mut next, path) = (model.clone(), || [&before[..], &[*input]].concat());
            next.apply(*input).map_err(|violation| (violation, path()))?;
            if seen.insert(next.key()) {
                queue.extend((before.len() + 1 < depth).then(|| (next.clone(), path())));
                next.check_future().map_err(|violation| (violation, path()))?;
            }
        }
    }
    Ok(())
}

const THREE_BY_THREE: (u32, &[u64]) = (3, &[1, 2, 3]);

#[test]
fn short_histories() {
    explore(THREE_BY_THREE, 2, 3, None).unwrap();
}

#[test]
#[ignore = "slow"]
fn three_senders_with_three_ids() {
    (2..=4).for_each(|limit| explore(THREE_BY_THREE, limit, 5, None).unwrap());
}

#[test]
#[ignore = "slow"]
fn more_senders_than_any_capacity() {
    (2..=4).for_each(|limit| explore((5, &[1]), limit, 6, None).unwrap());
}

#[test]
#[ignore = "slow"]
fn more_holes_than_any_capacity() {
    (2..=4).for_each(|limit| explore((1, &[1, 2, 3, 5, 7, 9, 11]), limit, 6, None).unwrap());
}

#[test]
#[ignore = "slow"]
fn breaking_either_rule_is_noticed() {
    let violation = |fault| explore(THREE_BY_THREE, 2, 4, Some(fault)).unwrap_err().0;
    assert_eq!(violation(Fault::RefusesWhenFull), "a fresh id is refused");
    assert_eq!(violation(Fault::ForgetsStoredSender), "a message outlives its id");
}
