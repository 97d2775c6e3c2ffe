//! Rumor mongering (Demers et al. 1987, section 1.4): a node spreads a message to random partners
//! in rounds, and stops once its contacts are mostly needless.
//!
//! - `mode`: `push` sends active messages to one random partner per round; `pull` polls one, even
//!   when idle; `push-pull` does both.
//! - `feedback`: with `yes`, partners report whether a message was new, and a round counts only if
//!   it was new to none. With `no`, every round with a contact counts.
//! - `stop`, `k`: `counter` stops after `k` counted rounds; `coin` stops after each with
//!   probability 1/`k`.
//! - `digest`: with `yes`, a pull lists recently seen messages, which are then not sent.
//! - `round`: the round length. Allow a few RTTs.
//!
//! With aligned rounds this follows the paper: a node acts on what it knew at the start of the
//! round, and a useful round resets the count. Otherwise a partner answers from its current state
//! and useful rounds leave the count unchanged. The fraction s of nodes never reached then solves s
//! = e^(−(k+1)(1−s)).

use std::collections::BTreeMap;
use std::time::Duration;

use super::{
    ABOUT_MAX, About, Context, CopyKind, Factory, LinkId, Message, MessageId, Monotonic, Rng,
    Rounds, Signal, SignalKind, Strategy,
};

/// The defaults are the first line of the paper's first table: push, feedback, counter, k = 1. A
/// round is a choice of this program.
pub(super) fn factory() -> Factory {
    let summary =
        "rumor mongering: contact a node each round until a stop rule applies (Demers et al. 1987)";
    Factory::new("mongering", summary, |settings| {
        let ms = Duration::from_millis;
        let modes = [("push", (true, false)), ("pull", (false, true)), ("push-pull", (true, true))];
        let (pushes, pulls) = settings.choice("mode", modes);
        // A node that pulls needs no message to begin.
        let rounds = if pulls { Rounds::starting_at_once } else { Rounds::new };
        Mongering {
            pushes,
            pulls,
            by_coin: settings.choice("stop", [("counter", false), ("coin", true)]),
            feedback: settings.boolean("feedback", true),
            digest: settings.boolean("digest", false),
            k: settings.integer("k", 1, 1..=1_000),
            rounds: rounds(
                settings.duration("round", ms(100), ms(1)..=ms(60_000)),
                settings.round_phase(),
            ),
            news: BTreeMap::new(),
        }
    })
}

/// Most who ever hear of a message by themselves do within as many rounds: the last of a thousand
/// nodes after 17, or 32 with a coin.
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
    /// The messages that this node spreads; with digests, all that it heard of lately.
    news: BTreeMap<MessageId, Interest>,
}

/// The interest in one message.
#[derive(Debug, Default)]
struct Interest {
    /// The rounds that counted so far.
    counted: u32,
    /// Whether it was news to some partner in this round, and whether some partner had it, or may
    /// have.
    useful: bool,
    needless: bool,
    /// It came in this round, which other nodes have as well. It is passed on from the next one on.
    is_fresh: bool,
    is_over: bool,
    /// The rounds since it came.
    rounds: u32,
}

impl Interest {
    fn is_spread(&self) -> bool {
        !self.is_fresh && !self.is_over
    }
}

impl Mongering {
    fn begin(&mut self, cx: &mut Context<'_>, id: MessageId) {
        let is_fresh = self.rounds.are_aligned();
        self.news.insert(id, Interest { is_fresh, ..Interest::default() });
        self.rounds.wake(cx);
    }

    /// Draws the conclusions from the last round; says whether the interest in a message lasts.
    fn lasts(&self, interest: &mut Interest, rng: &mut Rng<'_>) -> bool {
        interest.is_fresh = false;
        interest.rounds += 1;
        let useful = std::mem::take(&mut interest.useful);
        let needless = std::mem::take(&mut interest.needless);
        if useful && self.rounds.are_aligned() {
            interest.counted = 0;
        }
        // Where nobody answers, no round would ever count.
        if useful || (!needless && interest.rounds < 2 * ROUNDS_MAX) {
            return true;
        }
        interest.counted += 1;
        if self.by_coin { rng.below(self.k as usize) > 0 } else { interest.counted < self.k }
    }

    /// The messages that a call names: with digests, the newest that this node has, as many as fit.
    fn known(&self) -> Vec<About> {
        if !self.digest {
            return Vec::new();
        }
        let mut known: Vec<_> = self.news.iter().map(|(id, it)| (it.rounds, *id)).collect();
        known.sort_unstable();
        known.into_iter().take(ABOUT_MAX).map(|(_, id)| About::from(id)).collect()
    }

    /// Sends a partner what this node spreads, but for what the partner is known to have.
    fn send(&mut self, cx: &mut Context<'_>, to: LinkId, known: &[About]) {
        for (id, interest) in self.news.iter_mut().filter(|(_, interest)| interest.is_spread()) {
            if known.iter().any(|known| known.id == *id) {
                interest.needless = true;
                continue;
            }
            interest.needless |= !self.feedback;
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
        let is_news = kind == CopyKind::First
            || (self.rounds.are_aligned() && message.age() <= self.rounds.elapsed(cx));
        if self.feedback {
            let feedback = if is_news { SignalKind::NEWS } else { SignalKind::KNOWN };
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
            return self.send(cx, from, signal.about());
        }
        for id in signal.ids() {
            let Some(interest) = self.news.get_mut(&id) else { continue };
            interest.useful |= signal.kind() == SignalKind::NEWS;
            interest.needless |= signal.kind() == SignalKind::KNOWN;
        }
    }

    fn on_timer(&mut self, cx: &mut Context<'_>) {
        if !self.rounds.begin(cx) {
            return;
        }
        let mut news = std::mem::take(&mut self.news);
        news.retain(|id, interest| {
            interest.is_over |= !self.lasts(interest, cx.rng());
            let is_told = !interest.is_over || (self.digest && interest.rounds < 2 * ROUNDS_MAX);
            is_told && cx.is_stored(*id)
        });
        self.news = news;
        if let Some(partner) = cx.random_link() {
            // Before the copies, which may reach the limit on actions.
            if self.pulls {
                cx.signal_list(partner, SignalKind::CALL, &self.known());
            }
            if self.pushes {
                self.send(cx, partner, &[]);
            }
        }
        if self.pulls || !self.news.is_empty() {
            self.rounds.repeat(cx);
        }
    }

    fn deadline(&self) -> Option<Monotonic> {
        self.rounds.deadline()
    }

    fn is_spreading(&self) -> bool {
        self.news.values().any(|interest| !interest.is_over)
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
    use super::super::ideal::{Course, courses, mean};
    use crate::config::RoundPhase;

    const NODES: f64 = 1_000.0;

    fn residue(course: &Course) -> f64 {
        1.0 - course.reached as f64 / NODES
    }

    /// Holds a mean over runs to a number of three digits that was had in another way. Chance
    /// exceeds four standard errors once in 15,000 times, and the seeds are fixed.
    fn assert_near(what: &str, (mean, error): (f64, f64), expected: f64) {
        println!("{what}: {mean:.5} ± {error:.5}, expected {expected}");
        let most = 4.0 * error + expected * 0.005;
        assert!((mean - expected).abs() <= most, "{what}: {mean} ± {error}, not {expected}");
    }

    /// Demers et al. 1987: tables 1 to 3, as an independent program gave them by the same rules.
    #[test]
    fn it_does_what_was_published_where_nodes_have_the_same_rounds() {
        for (parameters, s, m, last) in [
            ("k=1", 0.174, 1.75, 16.8),
            ("k=2", 0.0369, 3.30, 16.9),
            ("k=3", 0.0107, 4.53, 17.3),
            ("stop=coin,feedback=no,k=2", 0.202, 1.60, 32.9),
            ("stop=coin,feedback=no,k=3", 0.0597, 2.83, 31.3),
            ("mode=pull,k=1", 0.0318, 2.70, 17.6),
            ("mode=pull,k=2", 0.000581, 4.49, 15.2),
        ] {
            let strategy = format!("mongering:{parameters}");
            let courses = courses(&strategy, 1_000, RoundPhase::Aligned, 40);
            assert_near(&format!("{parameters}, residue"), mean(&courses, residue), s);
            let traffic = mean(&courses, |course| course.copies as f64 / NODES);
            assert_near(&format!("{parameters}, traffic"), traffic, m);
            let last_round = mean(&courses, |course| course.last_round as f64);
            assert_near(&format!("{parameters}, last round"), last_round, last);
        }
    }

    #[test]
    fn without_common_rounds_the_share_that_never_hears_solves_an_equation() {
        for k in 1..=3 {
            let strategy = format!("mongering:k={k}");
            let expected = (0..1_000).fold(0.1, |s: f64, _| (-f64::from(k + 1) * (1.0 - s)).exp());
            let courses = courses(&strategy, 1_000, RoundPhase::Random, 60);
            assert_near(&strategy, mean(&courses, residue), expected);
        }
    }

    #[test]
    fn with_a_digest_no_copy_is_needless() {
        for phase in [RoundPhase::Aligned, RoundPhase::Random] {
            for course in courses("mongering:mode=pull,digest=yes,k=4", 1_000, phase, 5) {
                assert_eq!(course.copies, course.reached - 1);
                assert!(course.reached >= 998, "{}", course.reached);
            }
        }
    }
}
