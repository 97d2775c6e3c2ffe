//! Push-pull with the median counter (Karp, Schindelhauer, Shenker, Vöcking 2000, section 3).
//!
//! In each round every node contacts one random partner, and the two exchange their active
//! messages. Counters detect when most nodes have a message, without knowing the network's size.
//!
//! - `counter`: the maximum count, and the number of final rounds after it. Use a little more than
//!   log log n.
//! - `round`: the round length. Allow a few RTTs.
//!
//! A message's count starts at 1 and increases after a round in which most partners had an equal or
//! higher count. A node enters the final rounds when its count exceeds the maximum, or when it
//! meets a node that has entered or finished them.

use std::collections::BTreeMap;
use std::time::Duration;

use super::choice::{Entry, Parameter, Values, millis};
use super::rounds::Rounds;
use super::{Act, CopyKind, Messages, Moment, Strategy, Turn};
use crate::config::RoundPhase;
use crate::datagram::frame::{ABOUT_MAX, About, Signal};
use crate::ids::MessageId;
use crate::ids::link::LinkId;
use crate::time::Monotonic;

/// With 3 a thousand nodes are reached in nearly all runs, and ten thousand. A round is a choice of
/// this program.
pub(super) const ENTRY: Entry = Entry {
    name: "push-pull",
    parameters: &[
        Parameter { name: "counter", default: 3, values: Values::Numbers(1, 100) },
        Parameter { name: "round", default: 100, values: Values::Times(1, 60_000) },
    ],
    reconcile: None,
    make: |values, phase| {
        Box::new(PushPull {
            highest: values[0],
            rounds: Rounds::new(millis(values[1]), phase, true),
            round: millis(values[1]),
            spread: BTreeMap::new(),
        })
    },
};

/// No message is spread by one node for longer: a million nodes are reached in fewer rounds.
/// Counters alone may take for ever where so many messages are spread at a time that partners
/// cannot name them all.
const ROUNDS_MAX: u32 = 20;

#[derive(Debug)]
struct PushPull {
    highest: u32,
    rounds: Rounds,
    round: Duration,
    /// The messages that this node spreads.
    spread: BTreeMap<MessageId, Count>,
}

/// How far this node has counted for a message.
#[derive(Debug)]
struct Count {
    /// From 1 on; above the highest count it goes on until the last rounds are over.
    count: u32,
    /// How many more partners had counted as far in this round than had not.
    ahead: i32,
    /// Whether some partner was in its last rounds.
    met_last: bool,
    /// It came in this round: this node is none of those that spread it before the next.
    is_fresh: bool,
    /// The rounds since it came.
    rounds: u32,
}

impl PushPull {
    fn begin(&mut self, turn: &mut Turn<'_>) {
        // Where nodes have no round in common, a message is passed on to whoever calls.
        let is_fresh = self.rounds.phase == RoundPhase::Aligned;
        let count = Count { count: 1, ahead: 0, met_last: false, is_fresh, rounds: 0 };
        self.spread.insert(turn.id, count);
    }

    /// Draws the conclusions from the last round. False once a message is no longer spread.
    fn count(&self, count: &mut Count) -> bool {
        let (is_fresh, ahead) =
            (std::mem::take(&mut count.is_fresh), std::mem::take(&mut count.ahead));
        if count.count > self.highest {
            count.count += 1;
        } else if std::mem::take(&mut count.met_last) {
            count.count = self.highest + 1;
        } else if !is_fresh && ahead > 0 {
            count.count += 1;
        }
        count.rounds += 1;
        count.count <= 2 * self.highest && count.rounds < ROUNDS_MAX
    }

    /// All that this node spreads goes to a partner. Gives how far it has counted.
    fn send(&self, to: LinkId, acts: &mut Vec<(MessageId, Act)>) -> Vec<About> {
        let all = || self.spread.iter().filter(|(_, count)| !count.is_fresh);
        acts.extend(all().map(|(id, _)| (*id, Act::Copy(to))));
        all().map(|(id, count)| About { id: *id, value: count.count }).take(ABOUT_MAX).collect()
    }

    /// What a caller spreads, and this node has spread long enough.
    fn is_over(&self, messages: &dyn Messages, theirs: &[About]) -> Vec<About> {
        let is_over = |id: &MessageId| messages.is_known(*id) && !self.spread.contains_key(id);
        let over = theirs.iter().map(|their| their.id).filter(is_over);
        over.map(|id| About { id, value: self.highest + 1 }).collect()
    }

    /// Compares with how far a partner has counted; messages that it did not name it does not
    /// spread.
    fn compare(&mut self, theirs: &[About]) {
        for (id, count) in &mut self.spread {
            let their = theirs.iter().find(|their| their.id == *id).map_or(0, |their| their.value);
            count.met_last |= their > self.highest;
            count.ahead += if their >= count.count { 1 } else { -1 };
        }
    }
}

impl Strategy for PushPull {
    fn on_publish(&mut self, mut turn: Turn<'_>) {
        self.begin(&mut turn);
    }

    fn on_copy(&mut self, mut turn: Turn<'_>, _from: LinkId, kind: CopyKind) {
        if kind == CopyKind::First {
            self.begin(&mut turn);
        }
    }

    fn on_signal(&mut self, moment: Moment<'_>, from: LinkId, signal: Signal, about: &[About]) {
        if signal == Signal::Call {
            let mut counts = self.is_over(moment.messages, about);
            counts.extend(self.send(from, moment.acts));
            counts.truncate(ABOUT_MAX);
            moment.signals.push((from, Signal::Answer, counts));
        }
        self.compare(about);
    }

    fn on_timer(&mut self, moment: Moment<'_>) {
        if !self.rounds.begin(moment.now.monotonic) {
            return;
        }
        let mut spread = std::mem::take(&mut self.spread);
        spread.retain(|id, count| self.count(count) && moment.messages.is_held(*id));
        self.spread = spread;
        if let Some(partner) = moment.partners.draw(moment.rng) {
            let counts = self.send(partner, moment.acts);
            moment.signals.push((partner, Signal::Call, counts));
        }
        self.rounds.go_on(moment.now, moment.rng);
    }

    fn deadline(&self) -> Option<Monotonic> {
        self.rounds.next
    }

    fn is_spreading(&self) -> bool {
        !self.spread.is_empty()
    }

    fn calls_at_rest(&self) -> bool {
        true
    }

    fn pauses(&self) -> Duration {
        self.round * ROUNDS_MAX
    }
}

#[cfg(test)]
mod tests {
    use super::super::ideal::{courses, mean};
    use super::*;

    /// Karp et al. 2000 give log₃ n + log₂ ln n rounds, here 9.1, and n ln ln n copies but for a
    /// factor.
    #[test]
    fn a_thousand_nodes_are_reached_in_nine_rounds() {
        // Where rounds begin at any time, a message goes more than one step in each.
        for (phase, rounds) in [(RoundPhase::Aligned, 8.5..9.7), (RoundPhase::Random, 5.2..7.2)] {
            let courses = courses("push-pull", 1_000, phase, 40);
            let everywhere = courses.iter().filter(|course| course.reached == 1_000).count();
            let (last, _) = mean(&courses, |course| course.last_round as f64);
            let (copies, _) = mean(&courses, |course| course.copies as f64 / 1_000.0);
            println!(
                "{phase:?}: {everywhere} of 40 everywhere, {last} rounds, {copies} copies a node"
            );
            assert!(everywhere >= 39, "{everywhere}");
            assert!(rounds.contains(&last), "{last}");
            assert!((10.0..16.0).contains(&copies), "{copies}");
        }
    }
}
