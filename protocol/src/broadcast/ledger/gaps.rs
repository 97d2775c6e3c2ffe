//! Decides when a missing message is given up and reported as a gap.
//!
//! A gap is a timeout, not a verdict. Its ids stay unknown, so the node still accepts and relays
//! their messages if they turn up.
//!
//! **The timeout runs only while nobody can supply the message.** Each sender with awaited messages
//! has one timer of half the timeout. The messages that were awaited at its start are *quiet*, as far
//! as the first one that was *supplied* meanwhile: some node showed that it can still be had. Those
//! that are quiet twice in a row are given up. If none is quiet, the timer starts again at once.
//!
//! The caller may *postpone* a sender's gaps. Its timer goes on, so they follow as soon as that ends.
//!
//! A peer *offers* a message by naming its id. It may evict the message afterwards, so an offer
//! supplies it for only half a timeout without progress, and the node then searches. The search
//! also goes to that peer if it is no neighbour. If the node awaits more senders than fit in one
//! search, an offer stands until its request is refused or abandoned, which can delay a gap.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use super::history::NO_IDS;
use super::successors::Successors;
use super::{Entry, Ledger};
use crate::ids::set::IdRange;
use crate::ids::{MessageId, Origin};
use crate::report::delivery::Gap;
use crate::time::Monotonic;

/// The maximum number of gap reports queued for the driver. Older ones are dropped but counted.
const REPORTS_MAX: usize = 1_024;
/// This many senders always fit in the packet of a search.
const SENDERS_PER_SEARCH: usize = 32;

#[derive(Clone, Debug, Default)]
pub(crate) struct Gaps {
    /// One for each sender with awaited messages, oldest first.
    pub(super) timers: VecDeque<Timer>,
    /// The lowest sequence number of each such sender that was supplied since its timer started.
    pub(super) supplied: BTreeMap<Origin, u64>,
    pub(crate) reports: VecDeque<Gap>,
    /// The gaps that have yet to be counted as misses or not.
    pub(crate) unjudged: Vec<IdRange>,
    /// During a restore, the ids that an earlier start had given up.
    pub(crate) saved: Vec<IdRange>,
    /// For each wait that has ended, the first sequence number and the last id that it held back.
    released: Vec<(u64, MessageId)>,
    pub(super) successors: Successors,
    /// The totals of reported gaps, and of their messages that arrived later.
    pub(crate) count: u64,
    pub(crate) late: u64,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Timer {
    pub(super) origin: Origin,
    /// Not a deadline, because the timeout varies with the RTT, and its current value applies.
    started: Monotonic,
    /// The highest sequence number that was known to exist at the start.
    pub(super) up_to: u64,
    /// The last sequence number that was quiet during the previous timer.
    was_quiet: u64,
    /// The last sequence number that has been quiet for a whole timeout.
    timed_out: u64,
    /// Since when the first awaited message has been quiet.
    quiet_since: Monotonic,
    /// The lowest sequence number that was awaited then, and since when it has made no progress.
    first: u64,
    stalled_since: Monotonic,
}

/// A sender whose messages nobody has supplied `since` this time.
#[derive(Clone, Copy, Debug)]
pub(crate) struct QuietSender {
    pub(crate) origin: Origin,
    /// The sequence number of the first of them.
    pub(crate) first: u64,
    pub(crate) since: Monotonic,
    pub(crate) has_timed_out: bool,
}

impl Timer {
    fn ids(&self) -> IdRange {
        IdRange { origin: self.origin, first: self.first, more: self.up_to - self.first }
    }
}

impl Gaps {
    pub(super) fn report(&mut self, ids: IdRange) {
        let gap = Gap::new(ids.origin, ids.first, ids.first + ids.more);
        self.count += 1;
        self.unjudged.push(ids);
        if self.reports.len() == REPORTS_MAX {
            self.reports.pop_front();
        }
        self.reports.push_back(gap);
    }
}

impl Ledger {
    /// Returns the highest id of each sender that may have awaited messages.
    pub(crate) fn last_awaited(&self) -> Vec<MessageId> {
        let origins = self.timers().map(|timer| timer.origin);
        origins
            .filter_map(|origin| Some(MessageId { origin, sequence: self.entry(origin)?.highest }))
            .collect()
    }

    /// Returns the last sequence number that has been quiet since a timer started.
    fn quiet_up_to(&self, timer: &Timer) -> u64 {
        let supplied = self.gaps.as_ref().and_then(|gaps| gaps.supplied.get(&timer.origin));
        supplied.map_or(timer.up_to, |sequence| timer.up_to.min(sequence - 1))
    }

    /// Iterates over the senders that have quiet messages which no peer is known to have evicted.
    pub(crate) fn quiet_senders(&self) -> impl Iterator<Item = QuietSender> {
        self.timers().filter_map(|timer| {
            let origin = timer.origin;
            let after_evicted = self.last_evicted(origin).checked_add(1)?;
            let ids = self.awaited(origin, after_evicted, self.quiet_up_to(timer)).next()?;

            Some(QuietSender {
                origin,
                first: ids.first,
                since: timer.quiet_since,
                has_timed_out: ids.first <= timer.timed_out,
            })
        })
    }

    /// Returns the last sequence number that this node or a peer is known to have evicted, or 0.
    pub(crate) fn last_evicted(&self, origin: Origin) -> u64 {
        self.entry(origin).map_or(0, |entry| entry.evicted)
    }

    fn timers(&self) -> impl Iterator<Item = &Timer> {
        self.gaps.iter().flat_map(|gaps| &gaps.timers)
    }

    /// Returns whether subscriptions have to wait before they can read a message.
    pub(crate) fn holds_back(&self, id: MessageId) -> bool {
        self.awaits_up_to(id) || self.successors_of(id.origin).any(|(it, _)| it <= id)
    }

    /// Returns the highest sequence number of a sender that no wait holds back.
    pub(crate) fn readable_up_to(&self, origin: Origin) -> u64 {
        let complete = self.entry(origin).map_or(0, Entry::complete_up_to);
        self.successors_of(origin).next().map_or(complete, |(id, _)| complete.min(id.sequence - 1))
    }

    /// Notes that a message which was held back is readable, with those after it, if that is so.
    pub(super) fn note_released(&mut self, first: MessageId) {
        let last = MessageId { sequence: self.readable_up_to(first.origin), ..first };
        if first <= last {
            self.gaps.get_or_insert_default().released.push((first.sequence, last));
        }
    }

    pub(crate) fn has_released(&self) -> bool {
        self.gaps.as_ref().is_some_and(|gaps| !gaps.released.is_empty())
    }

    /// Takes [`Gaps::released`].
    pub(crate) fn take_released(&mut self) -> Vec<(u64, MessageId)> {
        self.gaps.as_mut().map(|gaps| std::mem::take(&mut gaps.released)).unwrap_or_default()
    }

    /// Returns whether this message or an earlier one of its sender is awaited.
    pub(crate) fn awaits_up_to(&self, id: MessageId) -> bool {
        self.awaited(id.origin, 1, id.sequence).next().is_some()
    }

    /// Returns the number of gaps that have been reported.
    pub(crate) fn gap_count(&self) -> u64 {
        self.gaps.as_ref().map_or(0, |gaps| gaps.count)
    }

    /// Returns when the oldest running gap timer started.
    pub(crate) fn waiting_since(&self) -> Option<Monotonic> {
        Some(self.gaps.as_ref()?.timers.front()?.started)
    }

    /// Returns whether every round of a search can name all senders with awaited messages.
    pub(crate) fn awaits_few_senders(&self) -> bool {
        self.gaps.as_ref().is_none_or(|gaps| gaps.timers.len() <= SENDERS_PER_SEARCH)
    }

    /// Returns since when a sender's first awaited message has made no progress.
    pub(crate) fn stalled_since(&self, origin: Origin) -> Option<Monotonic> {
        Some(self.gaps.as_ref()?.timers.iter().find(|timer| timer.origin == origin)?.stalled_since)
    }

    /// Returns the ids that the timers cover, if their wait began by `latest`.
    pub(crate) fn timed_ranges(&self, latest: Monotonic) -> Vec<IdRange> {
        self.timers().filter(|timer| timer.quiet_since <= latest).map(Timer::ids).collect()
    }

    /// Returns the awaited ids in `range` that precede the first supplied one.
    pub(crate) fn unsupplied(&self, range: IdRange) -> impl Iterator<Item = IdRange> {
        let supplied = self.gaps.as_ref().and_then(|gaps| gaps.supplied.get(&range.origin));
        let last = supplied.map_or(u64::MAX, |sequence| sequence - 1);
        self.awaited(range.origin, range.first, last.min(range.first + range.more))
    }

    /// Notes that the messages of a valid range can still be had.
    pub(crate) fn on_supplied(&mut self, range: IdRange) {
        let first = self.unsupplied(range).next();
        if let (Some(gaps), Some(ids)) = (&mut self.gaps, first) {
            gaps.supplied.insert(ids.origin, ids.first);
        }
    }

    /// Gives up on the messages that have timed out, and restarts the timers of supplied ones. This
    /// scans all timers.
    ///
    /// Being supplied stops counting if a sender's
    /// first awaited message makes no progress for `stall_max`. `progress_at` returns when a part of
    /// a message last arrived. `is_postponed` spares a sender's messages that no peer has evicted.
    pub(crate) fn tick(
        &mut self,
        now: Monotonic,
        timeout: Duration,
        stall_max: Duration,
        progress_at: impl Fn(MessageId) -> Option<Monotonic>,
        is_postponed: impl Fn(Origin) -> bool,
    ) {
        let Some(gaps) = &mut self.gaps else { return };
        let mut timers = std::mem::take(&mut gaps.timers);

        timers.retain(|timer| {
            let Timer { origin, first, .. } = *timer;
            let id = timer.ids().first_id();
            let stalled_since = timer.stalled_since.max(progress_at(id).unwrap_or_default());
            if now.since(stalled_since) >= stall_max && !self.known().contains(id) {
                self.gaps.get_or_insert_default().supplied.remove(&origin);
            }

            let is_running =
                now < timer.started + timeout / 2 && self.unsupplied(timer.ids()).next().is_some();
            let quiet = self.quiet_up_to(timer);
            let timed_out = if is_running {
                quiet.min(timer.timed_out)
            } else if now < timer.started + timeout {
                quiet.min(timer.was_quiet)
            } else {
                quiet
            };

            let evicted = self.last_evicted(origin);
            self.give_up(
                origin,
                if is_postponed(origin) { timed_out.min(evicted) } else { timed_out },
            );
            if is_running {
                return true;
            }

            self.gaps.get_or_insert_default().supplied.remove(&origin);
            if let Some(next) = self.start_timer(now, origin) {
                next.was_quiet = quiet;
                next.timed_out = timed_out;
                if next.first <= quiet.min(timer.was_quiet) {
                    next.quiet_since = timer.quiet_since;
                } else if next.first <= quiet {
                    next.quiet_since = timer.started;
                }
                if next.first == first {
                    next.stalled_since = stalled_since;
                }
            }
            false
        });

        let gaps = self.gaps.get_or_insert_default();
        timers.append(&mut gaps.timers);
        gaps.timers = timers;
    }

    /// Starts a sender's timer, if any of its messages is awaited.
    pub(super) fn start_timer(&mut self, started: Monotonic, origin: Origin) -> Option<&mut Timer> {
        let first = self.awaited(origin, 1, u64::MAX).next().map(|range| range.first);
        let entry = self.entries.get_mut(origin)?;
        entry.has_timer = first.is_some();

        let timer = Timer {
            origin,
            started,
            up_to: entry.highest,
            was_quiet: 0,
            timed_out: 0,
            quiet_since: started,
            first: first?,
            stalled_since: started,
        };

        let timers = &mut self.gaps.get_or_insert_default().timers;
        timers.push_back(timer);
        timers.back_mut()
    }

    /// Reports a sender's awaited messages up to sequence number `last` as gaps.
    pub(crate) fn give_up(&mut self, origin: Origin, last: u64) {
        for ids in self.awaited(origin, 1, last).collect::<Vec<_>>() {
            self.change(origin, |entry| entry.given_up = ids.first + ids.more);
            self.report_given_up(ids);
        }
    }

    /// Gives up all that holds a message back, also among its sender's predecessors.
    pub(crate) fn give_up_before(&mut self, id: MessageId) {
        self.history.iter_mut().for_each(|history| history.has_given_up_early = true);
        let mut ids = vec![id];
        while let Some(id) = ids.pop() {
            let waits = self.successors_of(id.origin).take_while(|(successor, _)| *successor <= id);
            ids.extend(waits.map(|(_, predecessor)| predecessor));
            self.give_up(id.origin, id.sequence);
        }
    }

    /// Returns the ids that were reported as gaps and are still missing.
    pub(crate) fn given_up(&self) -> impl Iterator<Item = IdRange> {
        let ranges = self.entries().filter_map(|(origin, entry)| {
            Some(IdRange { origin, first: 1, more: entry.given_up.checked_sub(1)? })
        });
        let unreported = self.history.as_ref().map_or(&NO_IDS, |history| &history.unreported);
        let missing = ranges.flat_map(|range| self.known().missing_in(range));
        missing.flat_map(|range| unreported.ids().missing_in(range))
    }

    /// Gives up the [saved](Gaps::saved) ids again, without a report. That stops at a message that is
    /// not restored yet. If it never reached the disk, it can still be fetched.
    pub(crate) fn restore_given_up(&mut self) {
        let mut saved = std::mem::take(&mut self.gaps.get_or_insert_default().saved);
        saved.sort_unstable_by_key(IdRange::first_id);
        saved.retain(|ids| {
            let is_next = ids.first - 1 <= self.entry(ids.origin).map_or(0, Entry::complete_up_to);
            if is_next {
                self.change(ids.origin, |entry| {
                    entry.given_up = entry.given_up.max(ids.first + ids.more);
                    entry.highest = entry.highest.max(entry.given_up);
                });
            }
            !is_next
        });
        self.gaps.get_or_insert_default().saved = saved;
    }

    /// Returns a sender's awaited ids from sequence number `first` to `last`.
    pub(crate) fn awaited(
        &self,
        origin: Origin,
        first: u64,
        last: u64,
    ) -> impl Iterator<Item = IdRange> {
        let range = self.entry(origin).and_then(|entry| {
            let first = entry.given_up.checked_add(1)?.max(first);
            Some(IdRange { origin, first, more: last.min(entry.highest).checked_sub(first)? })
        });
        range.into_iter().flat_map(|range| self.known().missing_in(range))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Message 2 is supplied once, just after the timer of message 1 has started.
    #[test]
    fn stale_offer_costs_half_a_timeout() {
        let (mut ledger, second) = (Ledger::default(), Duration::from_secs(1));
        let ids = IdRange::one(MessageId::new(1, 1, 2));
        ledger.expect(Monotonic(0), &[ids]);
        ledger.on_supplied(ids);
        let given_up = [1, 2, 3, 4, 5, 6].map(|seconds| {
            ledger.tick(
                Monotonic(0) + second * seconds,
                second * 4,
                Duration::MAX,
                |_| None,
                |_| false,
            );
            ledger.entry(ids.origin).unwrap().given_up
        });
        assert_eq!(given_up, [0, 0, 0, 1, 1, 2]);
    }
}
