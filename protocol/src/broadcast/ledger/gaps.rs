//! Decides when a missing message is given up and reported as a gap.
//!
//! A gap is a timeout, not a verdict. Its ids stay unknown, so the node still accepts and relays
//! their messages if they turn up.

use std::collections::VecDeque;
use std::time::Duration;

use super::Ledger;
use crate::ids::Origin;
use crate::ids::set::IdRange;
use crate::report::delivery::Gap;
use crate::time::Monotonic;

/// A message that is being fetched is given up after this many timeouts.
const TIMEOUTS_MAX: u8 = 60;
/// The maximum number of gap reports queued for the driver. Older ones are dropped but counted.
const REPORTS_MAX: usize = 1_024;

#[derive(Clone, Debug, Default)]
pub(crate) struct Gaps {
    /// One for each sender with awaited messages, oldest first.
    pub(super) timers: VecDeque<Timer>,
    pub(crate) reports: VecDeque<Gap>,
    /// The totals of reported gaps, of the messages in them, and of such messages that arrived
    /// later.
    pub(crate) count: u64,
    pub(crate) messages: u64,
    pub(crate) late: u64,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Timer {
    pub(super) origin: Origin,
    /// Not a deadline, because the timeout varies with the RTT, and its current value applies.
    started: Monotonic,
    /// The highest sequence number that was known to exist at the start.
    pub(super) up_to: u64,
    /// The lowest sequence number that was awaited then, and how many timeouts it had outlasted.
    first: u64,
    timeouts: u8,
}

impl Gaps {
    pub(super) fn report(&mut self, ids: IdRange) {
        let gap = Gap::new(ids.origin, ids.first, ids.first + ids.more);
        self.count += 1;
        self.messages = self.messages.saturating_add(gap.count());
        if self.reports.len() == REPORTS_MAX {
            self.reports.pop_front();
        }
        self.reports.push_back(gap);
    }
}

impl Ledger {
    /// Returns whether a missing message has neither arrived nor become a gap yet.
    pub(crate) fn awaits_any(&self) -> bool {
        let mut timers = self.gaps.iter().flat_map(|gaps| &gaps.timers);
        timers.any(|timer| self.entry(timer.origin).is_some_and(|entry| entry.awaits_any()))
    }

    /// Returns when the oldest running gap timer started.
    pub(crate) fn waiting_since(&self) -> Option<Monotonic> {
        Some(self.gaps.as_ref()?.timers.front()?.started)
    }

    /// Gives up on the messages that have timed out. `first_fetching` returns the lowest sequence
    /// number in a range that may still arrive.
    pub(crate) fn tick(
        &mut self,
        now: Monotonic,
        timeout: Duration,
        first_fetching: impl Fn(IdRange) -> Option<u64>,
    ) {
        while self.waiting_since().is_some_and(|since| since + timeout <= now)
            && let Some(timer) = self.gaps.as_mut().and_then(|gaps| gaps.timers.pop_front())
        {
            let (Timer { origin, up_to, first, .. }, timeouts) = (timer, timer.timeouts + 1);
            let fetching = self.awaited(origin, up_to).find_map(&first_fetching);
            let fetching = fetching.filter(|it| *it != first || timeouts < TIMEOUTS_MAX);
            self.give_up(origin, fetching.map_or(up_to, |sequence| sequence - 1));
            if let Some(next) = self.start_timer(now, origin).filter(|next| next.first == first) {
                next.timeouts = timeouts;
            }
        }
    }

    /// Starts a sender's timer, if any of its messages is awaited.
    pub(super) fn start_timer(&mut self, started: Monotonic, origin: Origin) -> Option<&mut Timer> {
        let first = self.awaited(origin, u64::MAX).next().map(|range| range.first);
        let entry = self.entries.get_mut(origin)?;
        entry.has_timer = first.is_some();
        let timer = Timer { origin, started, up_to: entry.highest, first: first?, timeouts: 0 };
        let timers = &mut self.gaps.get_or_insert_default().timers;
        timers.push_back(timer);
        timers.back_mut()
    }

    /// Reports a sender's awaited messages up to sequence number `last` as gaps.
    pub(super) fn give_up(&mut self, origin: Origin, last: u64) {
        for ids in self.awaited(origin, last).collect::<Vec<_>>() {
            self.change(origin, |entry| entry.given_up = ids.first + ids.more);
            self.gaps.get_or_insert_default().report(ids);
        }
    }

    /// Returns a sender's awaited ids up to sequence number `last`.
    fn awaited(&self, origin: Origin, last: u64) -> impl Iterator<Item = IdRange> {
        let range = self.entry(origin).and_then(|entry| {
            let first = entry.given_up.checked_add(1)?;
            Some(IdRange { origin, first, more: last.min(entry.highest).checked_sub(first)? })
        });
        range.into_iter().flat_map(|range| self.known().missing_in(range))
    }
}
