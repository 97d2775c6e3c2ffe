//! Dates: the send times of messages, which a node remembers after it has evicted them.

use std::time::Duration;

use crate::time::{Monotonic, Now, Wall};

/// When a message was sent. The earlier messages of its sender are at least as old.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Date {
    /// The message's sequence number; 0 if there is none.
    pub(crate) sequence: u64,
    /// The send time by the sender's wall clock.
    pub(crate) sent_at: Wall,
    /// The send time on this node's monotonic clock, derived from the message's age. The message
    /// may be older than that.
    pub(super) moment: Moment,
}

/// An instant on this node's monotonic clock, in nanoseconds. It is negative if it precedes that
/// clock's epoch.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Moment(i64);

impl Moment {
    /// Returns the instant that is `age` before `now`.
    pub(crate) fn before(now: Monotonic, age: Duration) -> Self {
        let now = i64::try_from(now.0).unwrap_or(i64::MAX);
        Self(now - i64::try_from(age.as_nanos()).unwrap_or(i64::MAX))
    }

    fn age_ns(self, now: Monotonic) -> u64 {
        Self::before(now, Duration::ZERO).0.saturating_sub(self.0).try_into().unwrap_or(0)
    }
}

impl Date {
    pub(crate) fn new(sequence: u64, sent_at: Wall, now: Monotonic, age: Duration) -> Self {
        Self { sequence, sent_at, moment: Moment::before(now, age) }
    }

    pub(crate) fn age_ms(&self, now: Monotonic) -> u64 {
        self.moment.age_ns(now) / 1_000_000
    }

    /// Replaces this date with `other` if that belongs to a later message, or gives an earlier time
    /// for the same message.
    pub(crate) fn update(&mut self, other: Self) {
        let is_later_message = other.sequence > self.sequence;
        let is_earlier_date = other.sequence == self.sequence && other.moment < self.moment;
        if is_later_message || is_earlier_date {
            *self = other;
        }
    }

    /// Returns whether the message was sent before `start`.
    ///
    /// The age decides, because the sender's wall clock may be wrong. But the age is too high if
    /// the clock of a node that stored the message jumped while that node was down. So a message
    /// whose wall-clock send time lies between `start` and `now` counts as not sent before `start`.
    pub(crate) fn is_before(&self, start: Moment, now: Now) -> bool {
        let start_wall = Wall(now.wall.0.saturating_sub(start.age_ns(now.monotonic)));
        self.moment < start && !(start_wall..=now.wall).contains(&self.sent_at)
    }
}
