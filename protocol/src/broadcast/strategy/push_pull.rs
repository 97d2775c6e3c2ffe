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

use super::{
    ABOUT_MAX, About, Context, CopyKind, Factory, LinkId, Message, MessageId, Monotonic, Rounds,
    Signal, SignalKind, Strategy,
};

/// With 3 a thousand nodes are reached in nearly all runs, and ten thousand. A round is a choice of
/// this program.
pub(super) fn factory() -> Factory {
    let summary =
        "exchange rumors both ways each round, until a counter expires (Karp et al. 2000)";
    Factory::new("push-pull", summary, |settings| {
        let ms = Duration::from_millis;
        PushPull {
            highest: settings.integer("counter", 3, 1..=100),
            rounds: Rounds::starting_at_once(
                settings.duration("round", ms(100), ms(1)..=ms(60_000)),
                settings.round_phase(),
            ),
            spread: BTreeMap::new(),
        }
    })
}

/// No message is spread by one node for longer: a million nodes are reached in fewer rounds.
/// Counters alone may take for ever where so many messages are spread at a time that partners
/// cannot name them all.
const ROUNDS_MAX: u32 = 20;

#[derive(Debug)]
struct PushPull {
    highest: u32,
    rounds: Rounds,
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
    fn begin(&mut self, id: MessageId) {
        // Where nodes have no round in common, a message is passed on to whoever calls.
        let is_fresh = self.rounds.are_aligned();
        let count = Count { count: 1, ahead: 0, met_last: false, is_fresh, rounds: 0 };
        self.spread.insert(id, count);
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
    fn send(&self, cx: &mut Context<'_>, to: LinkId) -> Vec<About> {
        let all = || self.spread.iter().filter(|(_, count)| !count.is_fresh);
        all().for_each(|(id, _)| cx.send_copy(to, *id));
        all().map(|(id, count)| About { id: *id, value: count.count }).take(ABOUT_MAX).collect()
    }

    /// What a caller spreads, and this node has spread long enough.
    fn is_over(&self, cx: &Context<'_>, theirs: &[About]) -> Vec<About> {
        let is_over = |id: &MessageId| cx.is_known(*id) && !self.spread.contains_key(id);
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
            let mut counts = self.is_over(cx, signal.about());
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
        spread.retain(|id, count| self.count(count) && cx.is_stored(*id));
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
    use super::super::ideal::{courses, mean};
    use crate::config::RoundPhase;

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
