//! Which counters of a session were seen: each datagram counts once.
//!
//! A ring of bits, as in RFC 6479: the highest counter so far, and for the last thousand or so
//! whether each was seen. Late ones count, and a counter below the ring does not. Beside that a
//! floor rises with time, so that datagrams that were recorded and never arrived cannot be saved up
//! for later.

use std::time::Duration;

use crate::time::Monotonic;

/// A datagram that was overtaken does not count any more after one to two times this.
const OVERTAKEN_MAX: Duration = Duration::from_secs(2);

const WORDS: u64 = 16;
/// One word of the ring is always being reused.
const COUNTERS: u64 = (WORDS - 1) * 64;

/// A bit for each of the latest counters.
type Ring = [u64; WORDS as usize];

/// A datagram that was overtaken has later gaps wait for this many times as many datagrams.
const REORDERING_FACTOR: u64 = 4;

/// What a counter shows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Noted {
    /// It is the highest so far.
    pub(super) is_newest: bool,
    /// How many datagrams before it were lost, as is known since it is here.
    pub(super) lost: u64,
    /// It was taken for lost itself.
    pub(super) was_lost: bool,
}

/// The counters seen in one session.
#[derive(Debug, Default)]
pub(super) struct ReplayWindow {
    /// One more than the highest counter seen; 0 before the first.
    top: u64,
    /// `None` while no counter was left out: most sessions lose nothing for long.
    gaps: Option<Box<Gaps>>,
}

/// Which counters below the top were left out.
#[derive(Debug)]
struct Gaps {
    seen: Ring,
    /// Gaps below this counter were judged. Those before the first one seen are nobody's loss: this
    /// node may not have been there.
    judged: u64,
    /// A gap is a loss once more later datagrams than this are here: none, until the path reorders
    /// (RFC 8985, section 6.2).
    reordering: u16,
    /// No counter below counts.
    floor: u64,
    /// The next floor, and the time at which it was the top.
    mark: u64,
    marked: Monotonic,
}

impl ReplayWindow {
    /// Whether nothing was seen yet.
    pub(super) fn is_unused(&self) -> bool {
        self.top == 0
    }

    /// Whether a datagram with this counter would count now.
    pub(super) fn admits(&self, counter: u64, now: Monotonic) -> bool {
        if counter >= self.top {
            // The last number of all has no successor.
            return counter != u64::MAX;
        }
        let is_open =
            |gaps: &Gaps| counter >= gaps.floor_at(now, self.top) && gaps.is_missing(counter);
        self.top - counter <= COUNTERS && self.gaps.as_deref().is_some_and(is_open)
    }

    /// Notes a counter that is admitted.
    pub(super) fn note(&mut self, counter: u64, now: Monotonic) -> Noted {
        let top = self.top;
        self.top = top.max(counter + 1);
        if self.gaps.is_none() && counter == top {
            return Noted { is_newest: true, lost: 0, was_lost: false };
        }
        let gaps = self.gaps.get_or_insert_with(|| Box::new(Gaps::first(top, counter, now)));
        gaps.note(top, counter, now)
    }
}

impl Gaps {
    /// All counters below `top` were seen, and now a later one comes.
    fn first(top: u64, counter: u64, now: Monotonic) -> Self {
        let mut seen = [0; WORDS as usize];
        for counter in top.saturating_sub(COUNTERS)..top {
            seen[Self::word(counter)] |= Self::bit(counter);
        }
        let judged = if top == 0 { counter } else { top };
        Self { seen, judged, reordering: 0, floor: 0, mark: counter, marked: now }
    }

    /// Whether a counter within the ring was left out.
    fn is_missing(&self, counter: u64) -> bool {
        self.seen[Self::word(counter)] & Self::bit(counter) == 0
    }

    /// Counters below were overtaken two to four seconds ago, whether others came since or not.
    fn floor_at(&self, now: Monotonic, top: u64) -> u64 {
        match now.since(self.marked) {
            since if since >= OVERTAKEN_MAX * 2 => top,
            since if since >= OVERTAKEN_MAX => self.mark,
            _ => self.floor,
        }
    }

    /// Notes a counter; `top` is the one before it came.
    fn note(&mut self, top: u64, counter: u64, now: Monotonic) -> Noted {
        if now.since(self.marked) >= OVERTAKEN_MAX {
            // Periods follow each other without a gap, or a silence would add to their length.
            let ended = self.marked + OVERTAKEN_MAX;
            let marked = if now.since(ended) < OVERTAKEN_MAX { ended } else { now };
            (self.floor, self.mark, self.marked) = (self.floor_at(now, top), top, marked);
            self.reordering -= self.reordering / 8;
        }
        let is_newest = counter >= top;
        if is_newest {
            // The words between the highest counter so far and this one are of counters long ago.
            let before = top.saturating_sub(1) / 64;
            for word in 1..=(counter / 64 - before).min(WORDS) {
                self.seen[((before + word) % WORDS) as usize] = 0;
            }
        } else {
            let reordering = ((top - counter) * REORDERING_FACTOR).min(COUNTERS / 2);
            self.reordering = self.reordering.max(reordering as u16);
        }
        self.seen[Self::word(counter)] |= Self::bit(counter);
        let (top, was_lost) = (top.max(counter + 1), counter < self.judged);
        let from = self.judged.max(top.saturating_sub(COUNTERS));
        self.judged = from.max((top - 1).saturating_sub(self.reordering.into()));
        let lost = (from..self.judged).filter(|counter| self.is_missing(*counter)).count() as u64;
        Noted { is_newest, lost, was_lost }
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

    fn arrives(window: &mut ReplayWindow, counter: u64, ms: u64) -> bool {
        let now = START + Duration::from_millis(ms);
        let admitted = window.admits(counter, now);
        if admitted {
            window.note(counter, now);
            assert!(!window.admits(counter, now), "{counter} counts again");
        }
        admitted
    }

    #[test]
    fn each_counter_counts_once_in_any_order() {
        let mut window = ReplayWindow::default();
        for counter in [0, 1, 5, 3, 2, 4, 900, 6, 899] {
            assert!(arrives(&mut window, counter, 0), "{counter}");
        }
        for counter in [0, 5, 900, 899] {
            assert!(!arrives(&mut window, counter, 0), "{counter}");
        }
    }

    #[test]
    fn a_gap_is_a_loss_at_once_until_the_path_reorders() {
        let mut window = ReplayWindow::default();
        let mut lost = |counter| window.note(counter, START).lost;
        // What was sent before the first that came is nobody's loss.
        assert_eq!([7, 8, 9].map(&mut lost), [0; 3]);
        assert_eq!([12, 14].map(&mut lost), [2, 1]);
        // 13 was only late. So is 15, and 17 never comes.
        assert_eq!([13, 16, 18, 19, 15].map(&mut lost), [0; 5]);
        assert_eq!((20..=37).map(&mut lost).sum::<u64>(), 0);
        assert_eq!([38, 39].map(&mut lost), [1, 0]);
        assert!(lost(1_000_020) <= COUNTERS, "no more than the ring has room for");
    }

    #[test]
    fn counters_below_the_ring_do_not_count() {
        let mut window = ReplayWindow::default();
        assert!(arrives(&mut window, 10_000, 0));
        assert!(!arrives(&mut window, 10_000 - COUNTERS, 0));
        assert!(arrives(&mut window, 10_001 - COUNTERS, 0));
    }

    #[test]
    fn the_end_of_numbers_is_no_special_place() {
        let mut window = ReplayWindow::default();
        assert!(arrives(&mut window, 7, 0));
        assert!(arrives(&mut window, 1 << 63, 0));
        assert!(arrives(&mut window, u64::MAX - 1, 0));
        assert!(arrives(&mut window, u64::MAX - 3, 0));
        assert!(!arrives(&mut window, u64::MAX, 0) && !arrives(&mut window, 7, 0));
    }

    #[test]
    fn what_was_overtaken_two_to_four_seconds_ago_does_not_count() {
        let mut window = ReplayWindow::default();
        // Counters 10, 20, 30, … each 100 ms; those between are lost on the way, or kept back.
        for step in 1..=60 {
            assert!(arrives(&mut window, step * 10, step * 100));
        }
        let now = 60 * 100;
        assert!(arrives(&mut window, 60 * 10 - 19 * 10 - 5, now), "overtaken 2 s ago");
        assert!(!arrives(&mut window, 60 * 10 - 40 * 10 - 5, now), "overtaken 4 s ago");
    }

    #[test]
    fn a_silence_makes_no_counter_count_later() {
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
        /// A datagram after a silence had those before it count for six seconds.
        #[test]
        fn a_gap_stays_open_for_two_to_four_seconds(pauses in prop::collection::vec(0u64..5_000, 1..20)) {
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

        /// As a set of all counters seen would decide, within the ring.
        #[test]
        fn the_ring_agrees_with_a_set(steps in prop::collection::vec((0u64..3, 0u64..1_500), 1..300)) {
            let (mut window, mut seen) = (ReplayWindow::default(), BTreeSet::new());
            for (way, by) in steps {
                let top = seen.last().map_or(0, |last| last + 1);
                let counter = if way == 0 { top + by } else { top.saturating_sub(1 + by) };
                let near = seen.last().is_none_or(|last| counter + COUNTERS > *last);
                prop_assert_eq!(arrives(&mut window, counter, 0), near && !seen.contains(&counter));
                if near {
                    seen.insert(counter);
                }
            }
        }
    }
}
