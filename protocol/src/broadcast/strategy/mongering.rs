//! Rumor mongering (Demers et al. 1987, section 1.4): a node spreads a message to random partners
//! in rounds, and stops once its contacts are mostly redundant.
//!
//! - `mode`: `push` sends active messages to a round's partners; `pull` polls them, even when idle;
//!   `push-pull` does both.
//! - `fanout`: how many distinct partners a node draws for each round.
//! - `feedback`: with `yes`, partners report whether a message was new, and a round counts only if
//!   it was new to none. With `no`, every round with a contact counts.
//! - `stop`, `k`: `counter` stops after `k` counted rounds; `coin` stops after each with
//!   probability 1/`k`.
//! - `digest`: with `yes`, a pull lists recently seen messages, which are then not sent.
//! - `round`: the round length. Allow at least two RTTs.
//!
//! A round is *useful* if the message was new to a partner. If rounds are *aligned*, so that all
//! nodes begin them together, this follows the paper: a node acts on what it knew at the start of
//! the round, and a useful round resets the count. Otherwise a partner answers from its current
//! state and useful rounds leave the count unchanged. The *residue* s, the fraction of nodes never
//! reached, then solves `s = e^(−(k+1)(1−s))`.

use std::collections::BTreeMap;
use std::time::Duration;

use super::{
    ABOUT_MAX, About, Context, CopyKind, Factory, LinkId, Message, MessageId, Monotonic, Rng,
    Rounds, Signal, SignalKind, Strategy,
};

/// The defaults are the first row of the paper's table 1: push, feedback, counter, k = 1. The paper
/// gives no round length.
pub(super) fn factory() -> Factory {
    let summary =
        "rumor mongering: contact a node each round until a stop rule applies (Demers et al. 1987)";
    Factory::new("mongering", summary, |settings| {
        // Each mode maps to whether the node pushes and whether it pulls.
        let modes = [("push", (true, false)), ("pull", (false, true)), ("push-pull", (true, true))];
        let (pushes, pulls) =
            settings.about("send news, ask for it, or both").choice("mode", modes);
        // A pulling node starts its rounds even without a message.
        let new_rounds = if pulls { Rounds::starting_at_once } else { Rounds::new };

        Mongering {
            pushes,
            pulls,
            by_coin: settings
                .about("after k rounds, or with probability 1/k")
                .choice("stop", [("counter", false), ("coin", true)]),
            feedback: settings.about("count only redundant rounds").boolean("feedback", true),
            digest: settings.about("requests list what a node has").boolean("digest", false),
            k: settings.about("rounds until a node stops").integer("k", 1, 1..=1_000),
            rounds: new_rounds(settings.round(), settings.round_phase()),
            fanout: settings.about("partners per round").added_integer("fanout", 1, 1..=1_000),
            rumors: BTreeMap::new(),
        }
    })
}

/// Most deliveries happen within this many rounds. With 1,000 nodes, the last one takes about 17
/// rounds, or 32 with `stop=coin`.
const ROUNDS_MAX: u32 = 20;

#[derive(Debug)]
struct Mongering {
    pushes: bool,
    pulls: bool,
    by_coin: bool,
    feedback: bool,
    digest: bool,
    k: u32,
    rounds: Rounds,
    /// The number of partners per round, or all if there are fewer.
    fanout: u32,
    /// The messages being spread. With digests, also those that recently stopped.
    rumors: BTreeMap<MessageId, RumorState>,
}

/// The spreading state of one message.
#[derive(Debug, Default)]
struct RumorState {
    /// The rounds counted towards the stop rule.
    counted: u32,
    /// Whether any contact in this round was useful, and whether any was redundant. Without
    /// feedback, every contact is presumed redundant.
    useful: bool,
    redundant: bool,
    /// Whether the message arrived in the current aligned round. If so, spreading starts in the
    /// next round.
    is_fresh: bool,
    is_stopped: bool,
    /// The number of rounds since the message arrived.
    rounds: u32,
}

impl RumorState {
    fn is_active(&self) -> bool {
        !self.is_fresh && !self.is_stopped
    }
}

impl Mongering {
    fn begin(&mut self, cx: &mut Context<'_>, id: MessageId) {
        let is_fresh = self.rounds.are_aligned();
        self.rumors.insert(id, RumorState { is_fresh, ..RumorState::default() });
        self.rounds.wake(cx);
    }

    /// Applies the stop rule at the end of a round. Returns whether to keep spreading; with
    /// `stop=coin`, that has probability 1 − 1/`k` after a counted round.
    fn end_round(&self, state: &mut RumorState, rng: &mut Rng<'_>) -> bool {
        state.is_fresh = false;
        state.rounds += 1;
        let useful = std::mem::take(&mut state.useful);
        let redundant = std::mem::take(&mut state.redundant);
        if useful && self.rounds.are_aligned() {
            state.counted = 0;
        }
        // A useful round never counts towards stopping. A round without any feedback counts only
        // once the message is old, so that a node that gets no answers still stops.
        if useful || (!redundant && state.rounds < 2 * ROUNDS_MAX) {
            return true;
        }
        state.counted += 1;
        if self.by_coin { rng.below(self.k as usize) > 0 } else { state.counted < self.k }
    }

    /// Returns the digest for a pull: the newest messages that fit, or none if digests are off.
    fn known(&self) -> Vec<About> {
        if !self.digest {
            return Vec::new();
        }
        let mut known: Vec<_> = self.rumors.iter().map(|(id, it)| (it.rounds, *id)).collect();
        known.sort_unstable();
        known.into_iter().take(ABOUT_MAX).map(|(_, id)| About::from(id)).collect()
    }

    /// Sends the active messages to a partner, except those in `known`.
    fn send(&mut self, cx: &mut Context<'_>, to: LinkId, known: &[About]) {
        for (id, state) in self.rumors.iter_mut().filter(|(_, state)| state.is_active()) {
            if known.iter().any(|known| known.id == *id) {
                state.redundant = true;
                continue;
            }
            state.redundant |= !self.feedback;
            cx.send_copy(to, *id);
        }
    }
}

impl Strategy for Mongering {
    fn on_publish(&mut self, cx: &mut Context<'_>, message: &Message<'_>) {
        self.begin(cx, message.id());
    }

    fn on_copy(
        &mut self,
        cx: &mut Context<'_>,
        message: &Message<'_>,
        from: LinkId,
        kind: CopyKind,
    ) {
        // In aligned rounds, a node answers from what it knew at the start of the round.
        let is_new = kind == CopyKind::First
            || (self.rounds.are_aligned() && message.age() <= self.rounds.elapsed(cx));
        if self.feedback {
            let feedback = if is_new { SignalKind::NEWS } else { SignalKind::KNOWN };
            cx.signal(from, feedback, message.id());
        }
        if kind == CopyKind::First {
            self.begin(cx, message.id());
        }
    }

    fn on_stale_copy(&mut self, cx: &mut Context<'_>, id: MessageId, from: LinkId) {
        if self.feedback {
            cx.signal(from, SignalKind::KNOWN, id);
        }
    }

    fn on_signal(&mut self, cx: &mut Context<'_>, from: LinkId, signal: &Signal<'_>) {
        if signal.kind() == SignalKind::CALL {
            // A call is a partner's pull, and carries its digest.
            return self.send(cx, from, signal.about());
        }
        for id in signal.ids() {
            let Some(state) = self.rumors.get_mut(&id) else { continue };
            state.useful |= signal.kind() == SignalKind::NEWS;
            state.redundant |= signal.kind() == SignalKind::KNOWN;
        }
    }

    fn on_timer(&mut self, cx: &mut Context<'_>) {
        if !self.rounds.begin(cx) {
            return;
        }

        let mut rumors = std::mem::take(&mut self.rumors);
        rumors.retain(|id, state| {
            state.is_stopped |= !self.end_round(state, cx.rng());
            let is_kept = !state.is_stopped || (self.digest && state.rounds < 2 * ROUNDS_MAX);
            is_kept && cx.is_stored(*id)
        });
        self.rumors = rumors;

        let partners = cx.random_links(self.fanout as usize);
        // Pull first, because the copies may exhaust the limit on actions.
        if self.pulls {
            let known = self.known();
            for &partner in &partners {
                cx.signal_list(partner, SignalKind::CALL, &known);
            }
        }
        if self.pushes {
            for &partner in &partners {
                self.send(cx, partner, &[]);
            }
        }

        if self.pulls || !self.rumors.is_empty() {
            self.rounds.repeat(cx);
        }
    }

    fn deadline(&self) -> Option<Monotonic> {
        self.rounds.deadline()
    }

    fn is_spreading(&self) -> bool {
        self.rumors.values().any(|state| !state.is_stopped)
    }

    fn max_delay(&self) -> Duration {
        self.rounds.length() * ROUNDS_MAX
    }

    fn polls_when_idle(&self) -> bool {
        self.pulls
    }
}

#[cfg(test)]
mod tests {
    use super::super::ideal::{Outcome, mean, outcomes};
    use crate::config::RoundPhase;

    const NODES: f64 = 1_000.0;

    fn residue(outcome: &Outcome) -> f64 {
        1.0 - outcome.reached as f64 / NODES
    }

    /// Checks a mean against an independent three-digit value. The tolerance is 0.5% for its
    /// rounding, plus four standard errors. A random error exceeds four standard errors once in
    /// 15,000 trials, and the seeds are fixed.
    fn assert_near(what: &str, (mean, error): (f64, f64), expected: f64) {
        println!("{what}: {mean:.5} ± {error:.5}, expected {expected}");
        let tolerance = 4.0 * error + expected * 0.005;
        assert!((mean - expected).abs() <= tolerance, "{what}: {mean} ± {error}, not {expected}");
    }

    /// Demers et al. 1987: tables 1 to 3, as reproduced by an independent simulation.
    #[test]
    #[ignore = "slow"]
    fn aligned_rounds_match_demers() {
        // Each row: the parameters, the residue, the copies per node, and the last round.
        for (parameters, expected_residue, expected_copies, expected_last_round) in [
            ("k=1", 0.174, 1.75, 16.8),
            ("k=2", 0.0369, 3.30, 16.9),
            ("k=3", 0.0107, 4.53, 17.3),
            ("stop=coin,feedback=no,k=2", 0.202, 1.60, 32.9),
            ("stop=coin,feedback=no,k=3", 0.0597, 2.83, 31.3),
            ("mode=pull,k=1", 0.0318, 2.70, 17.6),
            ("mode=pull,k=2", 0.000581, 4.49, 15.2),
        ] {
            let strategy = format!("mongering:{parameters}");
            let outcomes = outcomes(&strategy, 1_000, RoundPhase::Aligned, 40);
            assert_near(
                &format!("{parameters}, residue"),
                mean(&outcomes, residue),
                expected_residue,
            );
            let traffic = mean(&outcomes, |outcome| outcome.copies as f64 / NODES);
            assert_near(&format!("{parameters}, traffic"), traffic, expected_copies);
            let last_round = mean(&outcomes, |outcome| outcome.last_round as f64);
            assert_near(&format!("{parameters}, last round"), last_round, expected_last_round);
        }
    }

    #[test]
    #[ignore = "slow"]
    fn unaligned_residue_matches_equation() {
        for k in 1..=3 {
            let strategy = format!("mongering:k={k}");
            // Solve the equation in the module documentation by fixed-point iteration.
            let expected = (0..1_000).fold(0.1, |s: f64, _| (-f64::from(k + 1) * (1.0 - s)).exp());
            let outcomes = outcomes(&strategy, 1_000, RoundPhase::Random, 60);
            assert_near(&strategy, mean(&outcomes, residue), expected);
        }
    }

    /// A fanout above the number of nodes reaches them all in one round.
    #[test]
    fn partners_of_a_round_are_distinct() {
        for mode in ["push", "pull", "push-pull"] {
            let strategy = format!("mongering:mode={mode},fanout=1000,feedback=no,k=2");
            let outcome = outcomes(&strategy, 50, RoundPhase::Aligned, 1)[0];
            assert_eq!((outcome.reached, outcome.last_round), (50, 1), "{mode}");
        }
    }

    #[test]
    #[ignore = "slow"]
    fn digest_avoids_redundant_copies() {
        for phase in [RoundPhase::Aligned, RoundPhase::Random] {
            for outcome in outcomes("mongering:mode=pull,digest=yes,k=4", 1_000, phase, 5) {
                assert_eq!(outcome.copies, outcome.reached - 1);
                assert!(outcome.reached >= 998, "{}", outcome.reached);
            }
        }
    }
}
