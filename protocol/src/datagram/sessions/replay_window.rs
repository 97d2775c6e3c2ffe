//! Replay protection: accepts each counter of a session at most once.
//!
//! The window is a ring bitmap, as in RFC 6479. It holds the highest counter so far and one bit for
//! each of the 960 counters up to it. A late counter is accepted if it is within the ring and its
//! bit is clear. In addition, counters below a *floor* are rejected. The floor rises with time, so
//! that an attacker cannot withhold datagrams and deliver them much later.
//!
//! The window also detects lost datagrams for the statistics. A *gap* is a missing counter below
//! the highest.

use std::time::Duration;

use crate::time::Monotonic;

/// A missing counter expires one to two of these periods after a later one arrives.
const FLOOR_PERIOD: Duration = Duration::from_secs(2);

/// The number of 64-bit words in the ring.
const WORDS: u64 = 16;
/// The number of counters that the ring covers. One word does not count, because it is partly
/// filled and is cleared on reuse.
const COUNTERS: u64 = (WORDS - 1) * 64;

/// A bit for each of the latest counters.
type Ring = [u64; WORDS as usize];

/// After reordering, the loss threshold becomes this multiple of the observed reordering distance.
const REORDERING_FACTOR: u64 = 4;

/// The result of recording a counter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Receipt {
    /// Whether it is the highest counter so far.
    pub(super) is_newest: bool,
    /// The number of earlier datagrams that are now declared lost.
    pub(super) lost: u64,
    /// Whether this datagram had been declared lost.
    pub(super) was_lost: bool,
}

/// The counters seen in one session.
#[derive(Debug, Default)]
pub(super) struct ReplayWindow {
    /// One more than the highest counter seen; 0 before the first.
    top: u64,
    /// Allocated at the first gap. Most sessions go a long time without loss.
    gaps: Option<Box<Gaps>>,
}

/// Tracks the missing counters below the highest.
#[derive(Debug)]
struct Gaps {
    seen: Ring,
    /// Loss detection has processed all counters below this. Those before the first one received
    /// are not losses, because this node may not have been running.
    checked_below: u64,
    /// The loss threshold: a gap is declared lost once more than this many later datagrams have
    /// arrived. It is 0 until the path reorders datagrams (RFC 8985, section 6.2).
    loss_threshold: u16,
    /// Counters below this are rejected.
    floor: u64,
    /// The next floor, which is the value of `top` at the start of this period.
    next_floor: u64,
    /// When this period started.
    period_start: Monotonic,
}

impl ReplayWindow {
    /// Whether no counter has been recorded yet.
    pub(super) fn is_unused(&self) -> bool {
        self.top == 0
    }

    /// Returns whether this counter would be accepted now.
    pub(super) fn admits(&self, counter: u64, now: Monotonic) -> bool {
        if counter >= self.top {
            // `top` could not represent the successor of `u64::MAX`.
            return counter != u64::MAX;
        }
        let is_awaited =
            |gaps: &Gaps| counter >= gaps.floor_at(now, self.top) && gaps.is_missing(counter);
        self.top - counter <= COUNTERS && self.gaps.as_deref().is_some_and(is_awaited)
    }

    /// Records a counter that [`ReplayWindow::admits`].
    pub(super) fn record(&mut self, counter: u64, now: Monotonic) -> Receipt {
        let top = self.top;
        self.top = top.max(counter + 1);
        if self.gaps.is_none() && counter == top {
            return Receipt { is_newest: true, lost: 0, was_lost: false };
        }
        let gaps = self.gaps.get_or_insert_with(|| Box::new(Gaps::first(top, counter, now)));
        gaps.record(top, counter, now)
    }
}

impl Gaps {
    /// Creates the state for the first gap: everything below `top` has arrived, and `counter` is
    /// higher.
    fn first(top: u64, counter: u64, now: Monotonic) -> Self {
        let mut seen = [0; WORDS as usize];
        for counter in top.saturating_sub(COUNTERS)..top {
            seen[Self::word(counter)] |= Self::bit(counter);
        }
        let checked_below = if top == 0 { counter } else { top };
        Self {
            seen,
            checked_below,
            loss_threshold: 0,
            floor: 0,
            next_floor: counter,
            period_start: now,
        }
    }

    /// Whether a counter within the ring is missing.
    fn is_missing(&self, counter: u64) -> bool {
        self.seen[Self::word(counter)] & Self::bit(counter) == 0
    }

    /// Returns the current floor. The floor rises above a missing counter two to four seconds after
    /// a later counter arrived, even if nothing else arrives.
    fn floor_at(&self, now: Monotonic, top: u64) -> u64 {
        match now.since(self.period_start) {
            since if since >= FLOOR_PERIOD * 2 => top,
            since if since >= FLOOR_PERIOD => self.next_floor,
            _ => self.floor,
        }
    }

    /// Records a counter. `top` is the value from before its arrival.
    fn record(&mut self, top: u64, counter: u64, now: Monotonic) -> Receipt {
        if now.since(self.period_start) >= FLOOR_PERIOD {
            // Start the next period where the last one ended, or a silence would lengthen it.
            let ended = self.period_start + FLOOR_PERIOD;
            let period_start = if now.since(ended) < FLOOR_PERIOD { ended } else { now };
            self.floor = self.floor_at(now, top);
            self.next_floor = top;
            self.period_start = period_start;
            // Let the loss threshold decay, in case the path has stopped reordering.
            self.loss_threshold -= self.loss_threshold / 8;
        }

        let is_newest = counter >= top;
        if is_newest {
            // Clear the words that the ring reuses between the previous highest counter and this
            // one.
            let previous_word = top.saturating_sub(1) / 64;
            for word in 1..=(counter / 64 - previous_word).min(WORDS) {
                self.seen[((previous_word + word) % WORDS) as usize] = 0;
            }
        } else {
            let threshold = ((top - counter) * REORDERING_FACTOR).min(COUNTERS / 2);
            self.loss_threshold = self.loss_threshold.max(threshold as u16);
        }
        self.seen[Self::word(counter)] |= Self::bit(counter);
        let was_lost = counter < self.checked_below;

        // Declare lost the gaps that are now more than `loss_threshold` below the highest counter.
        let top = top.max(counter + 1);
        let from = self.checked_below.max(top.saturating_sub(COUNTERS));
        self.checked_below = from.max((top - 1).saturating_sub(self.loss_threshold.into()));
        let lost =
            (from..self.checked_below).filter(|counter| self.is_missing(*counter)).count() as u64;
        Receipt { is_newest, lost, was_lost }
    }

    fn word(counter: u64) -> usize {
        (counter / 64 % WORDS) as usize
    }

    fn bit(counter: u64) -> u64 {
        1 << (counter % 64)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    const START: Monotonic = Monotonic(5_000_000_000);

    /// Offers a counter `ms` milliseconds after the start, and returns whether it was accepted.
    fn arrives(window: &mut ReplayWindow, counter: u64, ms: u64) -> bool {
        let now = START + Duration::from_millis(ms);
        let admitted = window.admits(counter, now);
        if admitted {
            window.record(counter, now);
            assert!(!window.admits(counter, now), "{counter} accepted twice");
        }
        admitted
    }

    #[test]
    fn accepts_each_counter_once() {
        let mut window = ReplayWindow::default();
        for counter in [0, 1, 5, 3, 2, 4, 900, 6, 899] {
            assert!(arrives(&mut window, counter, 0), "{counter}");
        }
        for counter in [0, 5, 900, 899] {
            assert!(!arrives(&mut window, counter, 0), "{counter}");
        }
    }

    #[test]
    fn loss_threshold_adapts_to_reordering() {
        let mut window = ReplayWindow::default();
        let mut lost = |counter| window.record(counter, START).lost;
        // Counters before the first one received are not losses.
        assert_eq!([7, 8, 9].map(&mut lost), [0; 3]);
        assert_eq!([12, 14].map(&mut lost), [2, 1]);
        // 13 and 15 are only late, and 17 is lost.
        assert_eq!([13, 16, 18, 19, 15].map(&mut lost), [0; 5]);
        // 15 came five counters late, so 17 counts as lost only after 4 × 5 later ones.
        assert_eq!((20..=37).map(&mut lost).sum::<u64>(), 0);
        assert_eq!([38, 39].map(&mut lost), [1, 0]);
        assert!(lost(1_000_020) <= COUNTERS, "bounded by the ring size");
    }

    #[test]
    fn rejects_counters_below_ring() {
        let mut window = ReplayWindow::default();
        assert!(arrives(&mut window, 10_000, 0));
        assert!(!arrives(&mut window, 10_000 - COUNTERS, 0));
        assert!(arrives(&mut window, 10_001 - COUNTERS, 0));
    }

    #[test]
    fn handles_counters_near_maximum() {
        let mut window = ReplayWindow::default();
        assert!(arrives(&mut window, 7, 0));
        assert!(arrives(&mut window, 1 << 63, 0));
        assert!(arrives(&mut window, u64::MAX - 1, 0));
        assert!(arrives(&mut window, u64::MAX - 3, 0));
        assert!(!arrives(&mut window, u64::MAX, 0) && !arrives(&mut window, 7, 0));
    }

    #[test]
    fn rejects_long_overtaken_counters() {
        let mut window = ReplayWindow::default();
        // Counters 10, 20, 30, … arrive 100 ms apart. Those in between are lost or withheld.
        for step in 1..=60 {
            assert!(arrives(&mut window, step * 10, step * 100));
        }
        // It is now 6 s. Counter 410 arrived at 4.1 s, and counter 200 at 2 s.
        let now = 60 * 100;
        assert!(arrives(&mut window, 405, now), "overtaken 2 s ago");
        assert!(!arrives(&mut window, 195, now), "overtaken 4 s ago");
    }

    /// Counter 90 is overtaken at 910 ms, and the peer falls silent at 1 s. The gap is still open a
    /// second after it appeared, but expires within 4 s although nothing else arrives.
    #[test]
    fn floor_rises_during_silence() {
        for silent in [3_999, 3_600_000] {
            let mut window = ReplayWindow::default();
            for counter in (0..100).filter(|counter| *counter != 90) {
                assert!(arrives(&mut window, counter, counter * 10));
            }
            assert!(window.admits(90, START + Duration::from_millis(1_900)));
            assert!(!arrives(&mut window, 90, 1_000 + silent), "after {silent} ms");
            assert!(arrives(&mut window, 100, 1_000 + silent));
        }
    }

    proptest! {
        /// A silence must not extend the time for which a gap is accepted.
        #[test]
        fn gaps_expire_within_bounds(pauses in prop::collection::vec(0u64..5_000, 1..20)) {
            let (mut window, mut gaps, mut ms) = (ReplayWindow::default(), Vec::new(), 0);
            for (gap, pause) in (0..).step_by(2).zip(pauses) {
                arrives(&mut window, gap + 1, ms);
                gaps.push((gap, ms));
                ms += pause;
                for (gap, since) in &gaps {
                    let is_open = window.admits(*gap, START + Duration::from_millis(ms));
                    let is_right = if is_open { ms - since < 4_000 } else { ms - since >= 2_000 };
                    prop_assert!(is_right, "{gap} after {} ms", ms - since);
                }
            }
        }

        /// Within the ring, the window must agree with a set of all counters seen.
        #[test]
        fn ring_matches_set_model(steps in prop::collection::vec((0u64..3, 0u64..1_500), 1..300)) {
            let (mut window, mut seen) = (ReplayWindow::default(), BTreeSet::new());
            for (direction, by) in steps {
                let top = seen.last().map_or(0, |last| last + 1);
                let counter = if direction == 0 { top + by } else { top.saturating_sub(1 + by) };
                let is_in_ring = seen.last().is_none_or(|last| counter + COUNTERS > *last);
                let is_acceptable = is_in_ring && !seen.contains(&counter);
                prop_assert_eq!(arrives(&mut window, counter, 0), is_acceptable);
                if is_in_ring {
                    seen.insert(counter);
                }
            }
        }
    }
}
