//! Fault injection between a node and the network, without root privileges.
//!
//! The driver passes each flush through [`Faults`], which drops, delays, duplicates or corrupts
//! datagrams without the node's knowledge. Processes and the simulator share this code. Without
//! rules it does no work.

use std::collections::BTreeMap;
use std::num::NonZeroU64;
use std::ops::Range;
use std::time::Duration;

use rand::rngs::Xoshiro256PlusPlus;
use rand::{Rng, RngExt, SeedableRng};
use serde::{Deserialize, Serialize};

use crate::config::Config;
use crate::datagram::outbox::Outputs;
use crate::ids::{NodeId, PeerAddr};
use crate::time::Monotonic;
use crate::time::timers;

/// A set of nodes as inclusive ranges of numbers. An empty list means all nodes.
pub type NodeRanges = Vec<(u32, u32)>;

/// A fault that applies to datagrams from one set of nodes to another.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct FaultRule {
    /// The senders it applies to.
    pub from: NodeRanges,
    /// The receivers it applies to.
    pub to: NodeRanges,
    /// The fault to apply.
    pub effect: Effect,
}

/// The faults applied to a datagram. Probabilities range from 0 to 1.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Effect {
    /// The probability of dropping it.
    pub loss: f64,
    /// A fixed delay.
    pub delay: Duration,
    /// The maximum additional delay, drawn uniformly.
    pub jitter: Duration,
    /// The probability of sending it twice.
    pub duplicate: f64,
    /// The probability of delaying it by [`REORDER_HOLD`], so that others overtake it.
    pub reorder: f64,
    /// The probability of flipping one bit.
    pub corrupt: f64,
    /// The rate limit per receiver in bits per second, or `None` for no limit; see [`LinkQueue`].
    pub bandwidth: Option<NonZeroU64>,
}

/// A tail-drop FIFO queue for one direction of a rate-limited link. It holds up to 250 ms of
/// traffic and counts only UDP payload bytes.
#[derive(Debug, Default)]
pub struct LinkQueue {
    empty_at: Monotonic,
}

/// The maximum queueing delay, about an intercontinental RTT. Beyond it, datagrams are dropped.
const QUEUED_MAX: Duration = Duration::from_millis(250);

impl LinkQueue {
    /// Enqueues a datagram and returns the time until its last bit is sent, or `None` if the queue
    /// is full and it is dropped.
    pub fn add(&mut self, now: Monotonic, bytes: usize, bandwidth: NonZeroU64) -> Option<Duration> {
        let queue_delay = self.empty_at.since(now);
        if queue_delay > QUEUED_MAX {
            return None;
        }
        let bits = (bytes as u64).saturating_mul(8);
        let send_time = Duration::from_nanos(bits.saturating_mul(1_000_000_000) / bandwidth);
        self.empty_at = now + queue_delay + send_time;
        Some(queue_delay + send_time)
    }
}

/// The additional delay of a reordered datagram.
pub const REORDER_HOLD: Duration = Duration::from_millis(10);

impl FaultRule {
    /// Returns whether the rule applies to datagrams from `node`.
    #[must_use]
    pub fn concerns_sender(&self, node: NodeId) -> bool {
        covers(&self.from, node)
    }

    /// Returns whether the rule applies to datagrams to `node`.
    #[must_use]
    pub fn concerns_receiver(&self, node: NodeId) -> bool {
        covers(&self.to, node)
    }
}

/// Returns whether `ranges` contain `node`. An empty list contains every node.
fn covers(ranges: &[(u32, u32)], node: NodeId) -> bool {
    ranges.is_empty() || ranges.iter().any(|(first, last)| (*first..=*last).contains(&node.0))
}

/// The outcome for a datagram that is not dropped.
#[derive(Debug, PartialEq, Eq)]
pub struct Decision {
    /// The number of copies to deliver.
    pub copies: u8,
    /// The injected delay.
    pub delay: Duration,
    /// The corrupted bytes, if the datagram was corrupted.
    pub changed: Option<Vec<u8>>,
    /// The lowest rate limit that applies. Time in its [`LinkQueue`] adds to the delay.
    pub bandwidth: Option<NonZeroU64>,
}

/// Draws the outcome of applying `effects` to a datagram in order. Returns `None` if it is dropped.
pub fn decide(
    effects: impl Iterator<Item = Effect>,
    bytes: &[u8],
    rng: &mut impl Rng,
) -> Option<Decision> {
    let mut decided = Decision { copies: 1, delay: Duration::ZERO, changed: None, bandwidth: None };
    for Effect { loss, delay, jitter, duplicate, reorder, corrupt, bandwidth } in effects {
        if happens(loss, rng) {
            return None;
        }

        decided.bandwidth = decided.bandwidth.into_iter().chain(bandwidth).min();
        // The delays of several rules add up.
        let added_delay = delay.saturating_add(timers::between(rng, Duration::ZERO, jitter));
        decided.delay = decided.delay.saturating_add(added_delay);
        if happens(reorder, rng) {
            decided.delay = decided.delay.saturating_add(REORDER_HOLD);
        }

        if decided.copies == 1 && happens(duplicate, rng) {
            decided.copies = 2;
        }
        if happens(corrupt, rng) && !bytes.is_empty() {
            let changed = decided.changed.get_or_insert_with(|| bytes.to_vec());
            let index = timers::below(rng, changed.len());
            changed[index] ^= 1 << rng.random_range(0..8);
        }
    }
    Some(decided)
}

/// The faults applied to one flush; pass them to [`Node::count_faults`](crate::Node::count_faults).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FaultCounts {
    /// Datagrams dropped, delayed, duplicated or corrupted.
    pub applied: u64,
    /// Datagrams dropped because too many were already delayed.
    pub overflowed: u64,
}

/// One node's fault injector: its rules and its delayed datagrams.
///
/// Call [`Faults::treat`] after each flush and at [`Faults::deadline`], then send what remains.
#[derive(Debug)]
pub struct Faults {
    node: NodeId,
    rules: Vec<FaultRule>,
    /// The delayed datagrams, keyed by their due time and sequence number.
    held: BTreeMap<(Monotonic, u64), (PeerAddr, Vec<u8>)>,
    held_max: usize,
    /// The queue of each rate-limited receiver.
    queues: BTreeMap<NodeId, LinkQueue>,
    /// A sequence number that preserves the order of datagrams that are due at the same time.
    sequence: u64,
    rng: Xoshiro256PlusPlus,
}

impl Faults {
    /// Creates an injector without rules. It derives its RNG from `config.seed` and holds up to
    /// [`Limits::delayed_datagrams_max`](crate::Limits::delayed_datagrams_max) datagrams.
    #[must_use]
    pub fn new(config: &Config) -> Self {
        // Derive another seed, so that the injector's random sequence differs from the node's.
        let rng = Xoshiro256PlusPlus::seed_from_u64(config.seed.rotate_left(32) ^ 1);
        Self {
            node: config.node,
            rules: Vec::new(),
            held: BTreeMap::new(),
            held_max: config.limits.delayed_datagrams_max,
            queues: BTreeMap::new(),
            sequence: 0,
            rng,
        }
    }

    /// Replaces the rules, ignoring those for other senders. Already delayed datagrams are
    /// unaffected.
    pub fn set(&mut self, rules: &[FaultRule]) {
        let mine = rules.iter().filter(|rule| rule.concerns_sender(self.node));
        self.rules = mine.cloned().collect();
    }

    /// Returns the active rules.
    #[must_use]
    pub fn rules(&self) -> &[FaultRule] {
        &self.rules
    }

    /// Returns whether any datagram is being delayed.
    #[must_use]
    pub fn holds_any(&self) -> bool {
        !self.held.is_empty()
    }

    /// Returns when the next delayed datagram is due.
    #[must_use]
    pub fn deadline(&self) -> Option<Monotonic> {
        self.held.first_key_value().map(|((at, _), _)| *at)
    }

    /// Applies the rules to the datagrams in `out`, and prepends delayed ones that are now due.
    ///
    /// Clear the datagrams before the next flush, or faults are applied to them twice.
    pub fn treat(&mut self, now: Monotonic, out: &mut Outputs) -> FaultCounts {
        let mut counts = FaultCounts::default();
        if self.rules.is_empty() && self.held.is_empty() {
            return counts;
        }

        // Delayed datagrams that are due go first, and the rules do not apply to them again.
        let pending = std::mem::take(&mut out.datagrams);
        while let Some(first) = self.held.first_entry().filter(|first| first.key().0 <= now) {
            let (to, bytes) = first.remove();
            out.push(to, &bytes);
        }

        for (to, range) in pending {
            let offset = range.start;
            let delay = self.apply_rules(now, to, range, out, &mut counts);
            if let Some(observer) = &mut out.observer {
                observer.set_delay(offset, delay);
            }
        }
        counts
    }

    /// Applies the rules to the datagram at `range` of `out.bytes`: drops it, delays it or adds it
    /// back to `out`. Returns its delay, or `None` if it will not arrive intact.
    fn apply_rules(
        &mut self,
        now: Monotonic,
        to: PeerAddr,
        range: Range<usize>,
        out: &mut Outputs,
        counts: &mut FaultCounts,
    ) -> Option<Duration> {
        let rules = self.rules.iter().filter(|rule| rule.concerns_receiver(to.node));
        let bytes = &out.bytes[range.clone()];
        let decided = decide(rules.map(|rule| rule.effect), bytes, &mut self.rng);
        let Some(Decision { copies, mut delay, changed, bandwidth }) = decided else {
            counts.applied += 1;
            return None;
        };

        if let Some(bandwidth) = bandwidth {
            let queue = self.queues.entry(to.node).or_default();
            let Some(queued) = queue.add(now, bytes.len(), bandwidth) else {
                counts.applied += 1;
                return None;
            };
            delay = delay.saturating_add(queued);
        }
        counts.applied += u64::from(copies > 1 || !delay.is_zero() || changed.is_some());

        let overflowed_before = counts.overflowed;
        for _ in 0..copies {
            if delay.is_zero() {
                match &changed {
                    Some(changed) => out.push(to, changed),
                    None => out.datagrams.push((to, range.clone())),
                }
            } else if self.held.len() >= self.held_max {
                counts.overflowed += 1;
            } else {
                self.sequence += 1;
                // A delayed datagram outlives the buffer of this flush, so it is copied.
                let bytes = changed.clone().unwrap_or_else(|| out.bytes[range.clone()].into());
                self.held.insert((now + delay, self.sequence), (to, bytes));
            }
        }

        let is_sent = counts.overflowed - overflowed_before < u64::from(copies);
        (is_sent && changed.is_none()).then_some(delay)
    }
}

/// Returns true with this probability. A probability of 0 does not advance the RNG.
fn happens(probability: f64, rng: &mut impl Rng) -> bool {
    probability > 0.0 && rng.random_bool(probability.min(1.0))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// An injector for node 1 that has no rules and can delay three datagrams.
    fn empty() -> Faults {
        let mut config = Config::new(NodeId(1), crate::testing::start(1), crate::Key([7; 32]), 1);
        config.limits_mut().delayed_datagrams_max = 3;
        Faults::new(&config)
    }

    /// An injector that applies `effect` to datagrams for nodes 2 to 4.
    fn injector(effect: Effect) -> Faults {
        let mut injector = empty();
        injector.set(&[FaultRule { from: vec![], to: vec![(2, 4)], effect }]);
        injector
    }

    /// A receiver for which [`treat`] adds no datagram, so that only delayed ones come out.
    const NO_DATAGRAM: u32 = 0;

    /// Passes one datagram for node `to` through the injector, and returns the output.
    fn treat(injector: &mut Faults, to: u32, now: Monotonic) -> (Vec<Vec<u8>>, FaultCounts) {
        let mut out = Outputs::default();
        let addr = ([127, 0, 0, 1], 7000).into();
        if to != NO_DATAGRAM {
            out.push(PeerAddr { node: NodeId(to), addr }, b"datagram");
        }
        let counts = injector.treat(now, &mut out);
        (out.datagrams().map(|(_, bytes)| bytes.to_vec()).collect(), counts)
    }

    const START: Monotonic = Monotonic(0);

    #[test]
    fn loss_applies_to_matching_receivers() {
        let mut injector = injector(Effect { loss: 0.2, ..Effect::default() });
        let lost = (0..10_000).filter(|_| treat(&mut injector, 3, START).0.is_empty()).count();
        assert!((1_800..2_200).contains(&lost), "{lost}");
        assert!((0..100).all(|_| treat(&mut injector, 5, START).0.len() == 1));
    }

    #[test]
    fn ignores_rules_for_other_senders() {
        let mut injector = empty();
        let effect = Effect { loss: 1.0, ..Effect::default() };
        injector.set(&[FaultRule { from: vec![(2, 9)], to: vec![], effect }]);
        assert!(injector.rules().is_empty());
        assert_eq!(
            treat(&mut injector, 2, START),
            (vec![b"datagram".to_vec()], FaultCounts::default())
        );
    }

    #[test]
    fn delay_respects_deadline_and_limit() {
        let delay = Duration::from_millis(50);
        let mut injector = injector(Effect { delay, ..Effect::default() });
        for _ in 0..3 {
            let counts = FaultCounts { applied: 1, overflowed: 0 };
            assert_eq!(treat(&mut injector, 2, START), (vec![], counts));
        }
        assert_eq!(treat(&mut injector, 2, START).1.overflowed, 1);
        assert_eq!(injector.deadline(), Some(START + delay));
        injector.set(&[]);
        assert_eq!(
            treat(&mut injector, NO_DATAGRAM, START).0.len(),
            0,
            "clearing rules keeps delays"
        );
        assert_eq!(treat(&mut injector, NO_DATAGRAM, START + delay).0.len(), 3);
        assert!(!injector.holds_any());
    }

    #[test]
    fn duplicates_and_corrupts() {
        let mut injector = injector(Effect { duplicate: 1.0, corrupt: 1.0, ..Effect::default() });
        let (sent, _) = treat(&mut injector, 2, START);
        assert_eq!(sent.len(), 2);
        assert_eq!(sent[0], sent[1]);
        let flipped: u32 = sent[0].iter().zip(b"datagram").map(|(a, b)| (a ^ b).count_ones()).sum();
        assert_eq!(flipped, 1);
    }

    #[test]
    fn rate_limit_queues_then_drops() {
        // Eight bytes take 200 ms, so the third datagram for node 2 finds 400 ms queued and is
        // dropped. Node 3 has its own queue.
        let mut injector =
            injector(Effect { bandwidth: NonZeroU64::new(320), ..Effect::default() });
        for to in [2, 2, 2, 3] {
            assert_eq!(
                treat(&mut injector, to, START).1,
                FaultCounts { applied: 1, overflowed: 0 }
            );
        }
        let sent_at = |millis| {
            treat(&mut injector, NO_DATAGRAM, START + Duration::from_millis(millis)).0.len()
        };
        assert_eq!([199, 200, 399, 400, 1_000].map(sent_at), [0, 2, 0, 1, 0]);
    }
}
