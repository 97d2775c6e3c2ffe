//! Push-pull with the median counter (Karp, Schindelhauer, Shenker, Vöcking 2000, section 3).
//!
//! In each round every node contacts one random partner, and the two exchange their active
//! messages. Counters detect when most nodes have a message, without knowing the network's size.
//!
//! - `counter`: the maximum count, and the number of final rounds after it. Use a little more than
//!   log log n.
//! - `round`: the round length. Allow at least two RTTs.
//!
//! A message's count starts at 1 and increases after a round in which most partners had an equal or
//! higher count. A node enters the final rounds when its count exceeds the maximum, or when it
//! meets a node that has entered or finished them.
//!
//! A contact is a `CALL` signal and its `ANSWER`, each of which lists the counts of its sender's
//! messages. Rounds are *aligned* if all nodes begin them together.

use std::collections::BTreeMap;
use std::time::Duration;

use super::{
    ABOUT_MAX, About, Context, CopyKind, Factory, LinkId, Message, MessageId, Monotonic, Rounds,
    Signal, SignalKind, Strategy,
};

/// The default counter of 3 reaches all of 1,000 or 10,000 nodes in nearly every run. The paper
/// gives no round length.
pub(super) fn factory() -> Factory {
    let summary =
        "exchange rumors both ways each round, until a counter expires (Karp et al. 2000)";
    Factory::new("push-pull", summary, |settings| PushPull {
        count_max: settings.about("count at which a rumor is old").integer("counter", 3, 1..=100),
        rounds: Rounds::starting_at_once(settings.round(), settings.round_phase()),
        spread: BTreeMap::new(),
    })
}

/// The most rounds for which a node spreads a message, which is enough for a million nodes.
/// Counters alone may never expire if more messages are active than one signal can list.
const ROUNDS_MAX: u32 = 20;

#[derive(Debug)]
struct PushPull {
    count_max: u32,
    rounds: Rounds,
    /// The messages that this node spreads.
    spread: BTreeMap<MessageId, MedianCounter>,
}

/// The median counter of one message.
#[derive(Debug)]
struct MedianCounter {
    /// Starts at 1. Above the maximum, it counts the final rounds.
    count: u32,
    /// This round's partners with an equal or higher count, minus those with a lower one.
    partners_ahead: i32,
    /// Whether a partner was in its final rounds.
    met_final: bool,
    /// Whether the message arrived in the current aligned round. If so, spreading starts in the
    /// next round.
    is_fresh: bool,
    /// The number of rounds since the message arrived.
    rounds: u32,
}

impl PushPull {
    fn begin(&mut self, id: MessageId) {
        // Without aligned rounds, a new message is spread immediately.
        let is_fresh = self.rounds.are_aligned();
        let counter =
            MedianCounter { count: 1, partners_ahead: 0, met_final: false, is_fresh, rounds: 0 };
        self.spread.insert(id, counter);
    }

    /// Updates a counter at the end of a round. Returns whether to keep spreading.
    fn end_round(&self, counter: &mut MedianCounter) -> bool {
        let is_fresh = std::mem::take(&mut counter.is_fresh);
        let partners_ahead = std::mem::take(&mut counter.partners_ahead);
        if counter.count > self.count_max {
            counter.count += 1;
        } else if std::mem::take(&mut counter.met_final) {
            counter.count = self.count_max + 1;
        } else if !is_fresh && partners_ahead > 0 {
            counter.count += 1;
        }
        counter.rounds += 1;
        // The final rounds take the count from `count_max + 1` to twice `count_max`.
        counter.count <= 2 * self.count_max && counter.rounds < ROUNDS_MAX
    }

    /// Sends all active messages to a partner, and returns their counts.
    fn send(&self, cx: &mut Context<'_>, to: LinkId) -> Vec<About> {
        let all = || self.spread.iter().filter(|(_, counter)| !counter.is_fresh);
        all().for_each(|(id, _)| cx.send_copy(to, *id));
        all().map(|(id, counter)| About { id: *id, value: counter.count }).take(ABOUT_MAX).collect()
    }

    /// Returns the caller's messages that this node has finished spreading, marked as final.
    fn finished(&self, cx: &Context<'_>, theirs: &[About]) -> Vec<About> {
        let is_finished = |id: &MessageId| cx.is_known(*id) && !self.spread.contains_key(id);
        let finished = theirs.iter().map(|their| their.id).filter(is_finished);
        finished.map(|id| About { id, value: self.count_max + 1 }).collect()
    }

    /// Compares the counters with a partner's. A message that the partner does not list counts as 0
    /// there.
    fn compare(&mut self, theirs: &[About]) {
        for (id, counter) in &mut self.spread {
            let their_count =
                theirs.iter().find(|about| about.id == *id).map_or(0, |about| about.value);
            counter.met_final |= their_count > self.count_max;
            counter.partners_ahead += if their_count >= counter.count { 1 } else { -1 };
        }
    }
}

impl Strategy for PushPull {
    fn on_publish(&mut self, _cx: &mut Context<'_>, message: &Message<'_>) {
        self.begin(message.id());
    }

    fn on_copy(&mut self, _: &mut Context<'_>, message: &Message<'_>, _: LinkId, kind: CopyKind) {
        if kind == CopyKind::First {
            self.begin(message.id());
        }
    }

    fn on_signal(&mut self, cx: &mut Context<'_>, from: LinkId, signal: &Signal<'_>) {
        if signal.kind() == SignalKind::CALL {
            let mut counts = self.finished(cx, signal.about());
            counts.extend(self.send(cx, from));
            counts.truncate(ABOUT_MAX);
            cx.signal_list(from, SignalKind::ANSWER, &counts);
        }
        self.compare(signal.about());
    }

    fn on_timer(&mut self, cx: &mut Context<'_>) {
        if !self.rounds.begin(cx) {
            return;
        }
        let mut spread = std::mem::take(&mut self.spread);
        spread.retain(|id, counter| self.end_round(counter) && cx.is_stored(*id));
        self.spread = spread;
        if let Some(partner) = cx.random_link() {
            let counts = self.send(cx, partner);
            cx.signal_list(partner, SignalKind::CALL, &counts);
        }
        self.rounds.repeat(cx);
    }

    fn deadline(&self) -> Option<Monotonic> {
        self.rounds.deadline()
    }

    fn is_spreading(&self) -> bool {
        !self.spread.is_empty()
    }

    fn max_delay(&self) -> Duration {
        self.rounds.length() * ROUNDS_MAX
    }

    fn polls_when_idle(&self) -> bool {
        true
    }
}

#[cfg(test)]
mod tests {
    use super::super::ideal::{mean, outcomes};
    use crate::config::RoundPhase;

    /// Karp et al. 2000 give log₃ n + log₂ ln n rounds, here 9.1, and n ln ln n copies up to a
    /// constant factor.
    #[test]
    #[ignore = "slow"]
    fn rounds_match_karp_model() {
        // With unaligned rounds, a message can travel several hops per round.
        for (phase, rounds) in [(RoundPhase::Aligned, 8.5..9.7), (RoundPhase::Random, 5.2..7.2)] {
            let outcomes = outcomes("push-pull", 1_000, phase, 40);
            let everywhere = outcomes.iter().filter(|outcome| outcome.reached == 1_000).count();
            let (last, _) = mean(&outcomes, |outcome| outcome.last_round as f64);
            let (copies, _) = mean(&outcomes, |outcome| outcome.copies as f64 / 1_000.0);
            println!(
                "{phase:?}: {everywhere} of 40 everywhere, {last} rounds, {copies} copies a node"
            );
            assert!(everywhere >= 39, "{everywhere}");
            assert!(rounds.contains(&last), "{last}");
            assert!((10.0..16.0).contains(&copies), "{copies}");
        }
    }
}
