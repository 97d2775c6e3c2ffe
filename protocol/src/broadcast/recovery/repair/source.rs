//! A peer as a source of missing messages: its offers, its response time and its request window.

use std::time::Duration;

use crate::config::Timing;
use crate::ids::set::IdSet;
use crate::time::Monotonic;

/// The repair state for one peer, which need not be a neighbour.
#[derive(Debug, Default)]
pub(crate) struct Source {
    /// The messages that the peer holds and this node lacks, not yet requested.
    pub(crate) offers: IdSet,
    /// The number of outstanding requests.
    pub(crate) asked: usize,
    /// When the latest request that the peer has answered was sent.
    pub(crate) answered: Monotonic,
    /// The peer's response time, biased towards the recent minimum.
    pub(crate) answer_time: Duration,
    pub(crate) window: RequestWindow,
}

impl Source {
    /// Returns the request timeout: twice the recent response time, so that a busy peer is not
    /// asked twice for a message, and at least `answer_timeout`.
    pub(crate) fn want_wait(&self, answer_timeout: Duration, timing: &Timing) -> Duration {
        // Many messages may have to wait there for the next interval of replies.
        let are_many = self.offers_many(MANY.saturating_sub(self.asked));
        let pause = if are_many { timing.repair_reply_interval } else { Duration::ZERO };
        (answer_timeout + pause).max(self.answer_time * 2).min(WANT_WAIT_MAX)
    }

    /// Returns whether at least `messages` are on offer, in at most that many steps.
    pub(crate) fn offers_many(&self, messages: usize) -> bool {
        let ranges = self.offers.ids().iter().take(messages);
        let offered =
            ranges.fold(0, |sum: u64, range| sum.saturating_add(range.more).saturating_add(1));
        offered >= messages as u64
    }
}

/// The maximum request timeout.
pub(super) const WANT_WAIT_MAX: Duration = Duration::from_secs(2);

/// A request for this many messages may exceed what a peer sends in one interval.
const MANY: usize = 16;

/// The minimum window. Without it, a path with 40% random loss would carry almost nothing.
const WINDOW_BYTES_MIN: usize = 32 << 10;
/// The window is doubled for one round trip in this many, to probe for bandwidth.
const ROUNDS: u8 = 8;
/// The window in messages until their size is known.
const MESSAGES_AT_FIRST: usize = 4;
const MESSAGE_BYTES_ASSUMED: usize = 1 << 10;

/// Congestion control for repair: how much is requested from a peer at a time.
///
/// Like BBR (Cardwell et al. 2016), it follows the delivery rate and not loss, because some paths
/// lose packets at any load. The window is the recent maximum rate times the recent minimum RTT,
/// which includes almost no queueing. It is doubled for one round trip in eight. If more arrives
/// then, the window grows; if not, the excess would only be queued or lost.
#[derive(Debug)]
pub(crate) struct RequestWindow {
    /// The bandwidth-delay product in bytes: the current estimate, and the maximum since its
    /// update.
    best: usize,
    best_since: usize,
    /// The minimum RTT, in the same two forms.
    shortest: Duration,
    shortest_since: Duration,
    /// The bytes received in this round trip, its start, and the rounds since the last doubling.
    arrived: usize,
    began: Monotonic,
    rounds: u8,
    /// The smoothed message size, or 0 if unknown.
    message_bytes: usize,
}

impl Default for RequestWindow {
    fn default() -> Self {
        Self {
            best: WINDOW_BYTES_MIN,
            best_since: 0,
            shortest: Duration::MAX,
            shortest_since: Duration::MAX,
            arrived: 0,
            began: Monotonic::default(),
            rounds: 0,
            message_bytes: 0,
        }
    }
}

impl RequestWindow {
    /// Returns the window in messages, from 1 to `most`.
    pub(crate) fn messages(&self, most: usize) -> usize {
        let bytes = if self.rounds == 0 { self.best * 2 } else { self.best };
        let messages = bytes.checked_div(self.message_bytes).unwrap_or(MESSAGES_AT_FIRST);
        messages.min(most).max(1)
    }

    /// Assumes small messages until a size is known, so that an unanswered first request does not
    /// keep the window at its initial size.
    pub(crate) fn assume_length(&mut self) {
        if self.message_bytes == 0 {
            self.message_bytes = MESSAGE_BYTES_ASSUMED;
        }
    }

    /// Records a reply of `bytes` to a request that was sent at `asked`.
    pub(crate) fn on_arrival(&mut self, now: Monotonic, asked: Monotonic, bytes: usize) {
        let before = if self.message_bytes == 0 { bytes } else { self.message_bytes };
        self.message_bytes = (before * 7 + bytes).div_ceil(8);
        // It was asked for after the round trip had begun, so that is over.
        if asked >= self.began {
            self.end_round(now);
        }
        self.arrived += bytes;
    }

    fn end_round(&mut self, now: Monotonic) {
        let took = now.since(self.began).max(Duration::from_nanos(1));
        self.began = now;
        self.shortest = self.shortest.min(took);
        self.shortest_since = self.shortest_since.min(took);
        let rate = std::mem::take(&mut self.arrived) as f64 / took.as_secs_f64();
        let arrived = (rate * self.shortest.as_secs_f64()) as usize;
        if arrived > self.best {
            (self.best, self.best_since, self.rounds) = (arrived, 0, 0);
            return;
        }
        self.best_since = self.best_since.max(arrived);
        self.rounds += 1;
        if self.rounds == ROUNDS {
            self.best = std::mem::take(&mut self.best_since).max(WINDOW_BYTES_MIN);
            self.shortest = std::mem::replace(&mut self.shortest_since, Duration::MAX);
            self.rounds = 0;
        }
    }
}
